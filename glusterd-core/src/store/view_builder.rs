//! Folds the coordinator's entries into the cluster view.
//!
//! Pure. A record that cannot be read keeps its predecessor, if there is one, and is reported. Nobody may act on such a view: the record
//! would count as old or as deleted.

use super::generation::{Generation, LastChange, NodeChange};
use super::keys::{Pool, RecordKind};
use super::records::{self, Record, RecordError};
use super::view::{Freshness, View};
use crate::model::{
    Global, NodeId, Peer, Progress, UnownedBricks, Volume, VolumeId, VolumeName, VolumeSnapshot,
};
use coord_api::{Change, Entry, Key, Revision, Version};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use uuid::Uuid;

/// The view under construction, with what guards need to know.
#[derive(Clone, Debug)]
pub struct ViewBuilder {
    pool: Pool,
    view: View,
    versions: Arc<HashMap<Key, Version>>,
    /// Volume names and peer ids by key, to undo them when the key goes.
    names: HashMap<Key, String>,
    /// The last sweep that each volume's record, and the volume in the view, holds.
    levels: BTreeMap<VolumeName, (u64, u64)>,
    generation: Generation,
    /// The revision of the pool's last change.
    changed: u64,
    /// That of each node's last change.
    changed_by: HashMap<Uuid, u64>,
    /// Of volumes, snapshots, peers and the pool's options, with the reasons.
    unreadable: BTreeMap<Key, String>,
}

/// A view and the versions it was read at: what a guarded change is built from.
#[derive(Clone, Debug)]
pub struct VersionedView {
    pub view: Arc<View>,
    pub versions: Arc<HashMap<Key, Version>>,
    /// Of the record that says this node belongs to the pool: a node that was moved elsewhere
    /// changes nothing here any more. `None`: not known.
    pub member: Option<Version>,
    /// Volumes whose record lacks sweeps that the view shows.
    pub behind: Arc<BTreeSet<VolumeName>>,
    /// Whose view it is.
    pub pool: Pool,
    pub last_change: LastChange,
}

impl ViewBuilder {
    pub fn new(pool: Pool, me: NodeId) -> ViewBuilder {
        ViewBuilder {
            pool,
            view: View::alone(me),
            versions: Arc::default(),
            names: HashMap::new(),
            levels: BTreeMap::new(),
            generation: Generation::default(),
            changed: 0,
            changed_by: HashMap::new(),
            unreadable: BTreeMap::new(),
        }
    }

    pub fn generation(&self) -> &Generation {
        &self.generation
    }

    /// The revision of the pool's last change, 0 before the first.
    pub fn last_change(&self) -> u64 {
        self.changed
    }

    /// The revision of the last change that `node` has made, 0 for none.
    pub fn last_change_of(&self, node: Uuid) -> u64 {
        self.changed_by.get(&node).copied().unwrap_or(0)
    }

    /// The first record that the view needs and lacks, and why it cannot be read.
    pub fn first_unreadable(&self) -> Option<(&Key, &String)> {
        self.unreadable.first_key_value()
    }

    /// Starts again from nothing, as at a snapshot.
    pub fn clear(&mut self) {
        *self = ViewBuilder::new(self.pool, self.view.me);
    }

    /// # Errors
    /// The record is unreadable; the view is as before. So is the key's version in it: this node cannot change what it
    /// does not know.
    pub fn put(&mut self, entry: &Entry) -> Result<(), RecordError> {
        use RecordKind::{Global, Peer, Snapshot, Volume};
        self.unreadable.remove(&entry.key);
        self.read_in(entry).inspect_err(|error| {
            if matches!(self.pool.holds(&entry.key), Volume | Snapshot | Peer | Global) {
                self.unreadable.insert(entry.key.clone(), error.to_string());
            }
        })
    }

    fn read_in(&mut self, entry: &Entry) -> Result<(), RecordError> {
        match self.pool.holds(&entry.key) {
            RecordKind::Volume => {
                let (volume, swept) = records::decode_volume(&entry.value)?;
                let name = volume.name.clone();
                self.names.insert(entry.key.clone(), name.to_string());
                Arc::make_mut(&mut self.view.volumes).insert(name.clone(), Arc::new(volume));
                self.levels.insert(name.clone(), (swept, swept));
                self.take_in(&name);
            }
            RecordKind::Peer => {
                let peer: Peer = read(entry)?;
                self.names.insert(entry.key.clone(), peer.id.to_string());
                Arc::make_mut(&mut self.view.peers).insert(peer.id, peer);
            }
            RecordKind::Global => {
                self.view.global = Arc::new(read(entry)?);
                let names: Vec<VolumeName> = self.levels.keys().cloned().collect();
                names.iter().for_each(|name| self.take_in(name));
            }
            RecordKind::Progress => {
                let progress: Progress = read(entry)?;
                self.names.insert(entry.key.clone(), progress.task.to_string());
                let key = (progress.task, progress.node);
                self.view.progress.insert(key, progress);
            }
            RecordKind::Snapshot => {
                let snapshot: VolumeSnapshot = read(entry)?;
                self.names.insert(entry.key.clone(), snapshot.name.to_string());
                let snapshots = Arc::make_mut(&mut self.view.snapshots);
                snapshots.insert(snapshot.name.clone(), Arc::new(snapshot));
            }
            RecordKind::Unowned => {
                let unowned: UnownedBricks = read(entry)?;
                let all = Arc::make_mut(&mut self.view.unowned);
                all.insert(unowned.id, Arc::new(unowned));
            }
            RecordKind::Bricks => self.view.deleted.read(&entry.value),
            RecordKind::Other if entry.key == self.pool.changed() => {
                self.changed = entry.modified.0;
            }
            RecordKind::Other if entry.key == self.pool.generation() => {
                self.generation = read(entry).unwrap_or_default();
            }
            RecordKind::Other => {
                let node = self.pool.writer_of(&entry.key);
                self.changed_by.extend(node.map(|node| (node.0, entry.modified.0)));
            }
        }
        Arc::make_mut(&mut self.versions).insert(entry.key.clone(), entry.version);
        Ok(())
    }

    /// Takes in the changes of one revision.
    pub fn change(&mut self, changes: &[Change], mut unreadable: impl FnMut(&Entry, RecordError)) {
        let is_volume = |key: &Key| self.pool.holds(key) == RecordKind::Volume;
        let deleted = changes.iter().filter_map(|change| match change {
            Change::Delete { key } if is_volume(key) => self.names.get(key),
            _ => None,
        });
        let gone: Vec<(VolumeId, VolumeName)> = deleted
            .filter_map(|name| self.view.volumes.get(name.as_str()))
            .map(|volume| (volume.id, volume.name.clone()))
            .collect();
        for change in changes {
            match change {
                Change::Put(entry) => {
                    // Daemons of former builds do not write down what they delete.
                    if self.pool.holds(&entry.key) == RecordKind::Bricks && entry.value == "{}" {
                        self.view.deleted.add(gone.iter().map(|(id, name)| (*id, name)));
                    }
                    if let Err(error) = self.put(entry) {
                        unreadable(entry, error);
                    }
                }
                Change::Delete { key } => self.delete(key),
            }
        }
    }

    pub fn delete(&mut self, key: &Key) {
        Arc::make_mut(&mut self.versions).remove(key);
        self.unreadable.remove(key);
        let name = self.names.remove(key);
        match (self.pool.holds(key), name) {
            (RecordKind::Volume, Some(name)) => {
                Arc::make_mut(&mut self.view.volumes).remove(name.as_str());
                self.levels.remove(name.as_str());
            }
            (RecordKind::Peer, Some(id)) => {
                if let Some(id) = NodeId::parse(&id) {
                    Arc::make_mut(&mut self.view.peers).remove(&id);
                }
            }
            (RecordKind::Progress, Some(task)) => {
                let known = |(task, node): &(Uuid, NodeId)| self.pool.progress(*task, *node);
                self.view.progress.retain(|at, _| at.0.to_string() != task || known(at) != *key);
            }
            (RecordKind::Snapshot, Some(name)) => {
                Arc::make_mut(&mut self.view.snapshots).remove(name.as_str());
            }
            // Of given up ones the record with the other name is there already.
            (RecordKind::Unowned, _) => {
                let pool = self.pool;
                let all = Arc::make_mut(&mut self.view.unowned);
                all.retain(|_, unowned| pool.unowned(unowned) != *key);
            }
            (RecordKind::Global, _) => self.view.global = Arc::new(Global::default()),
            _ => {}
        }
    }

    /// Puts on top of a volume what the pool has swept since its record was written.
    fn take_in(&mut self, name: &VolumeName) {
        let global = &self.view.global;
        let Some((_, level)) = self.levels.get_mut(name) else { return };
        // Before the map is touched: views share it.
        if *level >= global.swept {
            return;
        }
        if let Some(volume) = Arc::make_mut(&mut self.view.volumes).get_mut(name) {
            let mut after = Volume::clone(volume);
            if crate::options::take_in(&mut after, *level, &global.sweeps) {
                *volume = Arc::new(after);
            }
            *level = global.swept;
        }
    }

    /// Who is up, this node in any case.
    pub fn set_alive(&mut self, alive: BTreeSet<NodeId>, me: NodeId) {
        self.view.me = me;
        self.view.alive = alive;
        self.view.alive.insert(me);
    }

    /// Only members are up: a node that has yet to leave, or to arrive, is none.
    pub fn versioned_view(
        &self,
        revision: Revision,
        freshness: Freshness,
        member: Option<Version>,
    ) -> VersionedView {
        let mut view = self.view.clone();
        let (me, peers) = (view.me, &view.peers);
        view.alive.retain(|node| *node == me || peers.contains_key(node));
        view.revision = revision.0;
        view.freshness = freshness;
        let behind = |(name, (record, _)): (&VolumeName, &(u64, u64))| {
            let lacks = view.global.sweeps.iter().any(|sweep| sweep.number > *record);
            lacks.then(|| name.clone())
        };
        let behind = match view.global.sweeps.is_empty() {
            true => BTreeSet::new(),
            false => self.levels.iter().filter_map(behind).collect(),
        };
        let by = self.changed_by.iter().max_by_key(|(_, revision)| **revision);
        VersionedView {
            last_change: LastChange {
                generation: self.generation.is,
                revision: self.changed,
                forced: self.generation.forced_count(),
                by: by.map(|(node, revision)| NodeChange { node: *node, revision: *revision }),
                own_store: None,
            },
            behind: Arc::new(behind),
            view: Arc::new(view),
            versions: self.versions.clone(),
            member,
            pool: self.pool,
        }
    }
}

fn read<T: Record>(entry: &Entry) -> Result<T, RecordError> {
    records::decode(&entry.value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample;

    const POOL: Pool = Pool(Uuid::nil());

    fn entry(key: Key, value: impl Into<bytes::Bytes>, at: u64) -> Entry {
        let (version, created, modified) = (Version([at; 3]), Revision(1), Revision(at));
        Entry { key, value: value.into(), version, created, modified, owner: None }
    }

    fn with_volume() -> (ViewBuilder, Volume, Key) {
        let volume = sample::volume("v", &["/b"]);
        let key = POOL.volume(&volume.name);
        let mut builder = ViewBuilder::new(POOL, sample::ME);
        builder.put(&entry(key.clone(), records::encode_volume(&volume, 0), 1)).unwrap();
        (builder, volume, key)
    }

    /// A change that is guarded by what this node knows must fail then, instead of undoing a newer daemon's.
    #[test]
    fn what_cannot_be_read_cannot_be_changed() {
        let (mut builder, volume, key) = with_volume();
        builder.put(&entry(key.clone(), r#"{"format":99}"#, 2)).unwrap_err();
        assert_eq!(builder.versions.get(&key), Some(&Version([1; 3])));
        assert!(builder.view.volumes.contains_key(&volume.name));
    }

    /// Former builds leave an empty marker when they delete a volume.
    #[test]
    fn a_deletion_by_a_former_build_is_one() {
        for (marker, is_known) in [("{}", true), (r#"{"deleted":[[1,2]]}"#, false)] {
            let (mut builder, volume, key) = with_volume();
            let marker = Change::Put(entry(POOL.bricks(), marker, 2));
            builder.change(&[Change::Delete { key }, marker], |_, error| panic!("{error}"));
            assert!(!builder.view.volumes.contains_key(&volume.name));
            assert_eq!(builder.view.deleted.has(volume.id, volume.name.as_str()), is_known);
        }
    }
}
