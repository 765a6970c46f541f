//! Reads the tree back when there is nothing better.

use super::backups::OutOfBackup;
use super::beside_info::ChangedBesideInfo;
use super::disk;
use super::note::{Changed, Changes, Found, Note, state_of_options, state_of_volume};
use super::parse;
use super::quota;
use super::tree::{Damage, Mirror, Report};
use crate::model::{
    FileState, Global, NodeId, Peer, PeerState, ReplicationState, SnapshotName, Volume, VolumeId,
    VolumeName,
};
use crate::store::View;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use uuid::Uuid;

/// What the tree could still say.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// [`Freshness::Stale`](crate::store::Freshness::Stale); only this node alive.
    pub view: View,
    pub damage: Vec<Damage>,
    /// Of that, what a pool would lack for good if it began with these files: it is of peers, the pool's options, a session's
    /// settings, or this daemon's own volumes and snapshots, whose folders would be removed.
    pub damage_of_pool: Vec<Damage>,
    /// Against what this daemon wrote last.
    pub changes: Changes,
    /// Those of the changes that come out of a backup.
    pub backups: OutOfBackup,
    /// Of each volume that could be read.
    pub states: BTreeMap<VolumeName, FileState>,
    /// What others have changed of volumes beside that.
    pub beside: BTreeMap<VolumeName, ChangedBesideInfo>,
    /// [`names_digest`](super::names_digest) of each peer as this daemon wrote it last.
    pub written_names: BTreeMap<NodeId, u64>,
    /// Volumes that the files do not tell of, though nobody is known to have deleted them.
    pub lost: BTreeSet<VolumeName>,
    /// Volumes of another daemon whose files cannot be read, each with the reason.
    pub unreadable: Vec<(VolumeName, String)>,
    /// The peers that stock's daemon has as `Peer Rejected`. Their volumes and this node's have gone separate ways.
    pub rejected: Vec<NodeId>,
    /// Volumes that stock's daemon has served since this one wrote them, each with the task that it had then.
    pub served_by_stock: BTreeMap<VolumeName, Option<Uuid>>,
    /// Volumes of which a former build has not noted what it wrote.
    pub without_note: BTreeSet<VolumeName>,
    /// A power cut has emptied the note of what this daemon wrote last.
    pub is_note_lost: bool,
    /// There is one.
    pub has_note: bool,
}

const NODE_STATE: &str = "node_state.info";

impl Loaded {
    /// The volumes whose files another daemon has written since this one has; all of them if this one never has.
    pub fn written_by_others(&self) -> BTreeSet<VolumeName> {
        let is_changed = |name: &VolumeName| {
            let mut changed = self.changes.volumes.iter();
            changed.any(|it| it.what == *name && !it.is_set_back())
                && !self.backups.volumes.contains(name)
        };
        self.view
            .volumes
            .keys()
            .filter(|name| !self.has_note || is_changed(name))
            .cloned()
            .collect()
    }

    /// What the node serves until it has compared its files with the coordination service. No bricks start for a snapshot out of a
    /// backup, and no session runs that a backup may have brought back: the other site may be in use.
    pub fn view_to_serve(&self) -> View {
        let mut view = self.view.clone();
        Arc::make_mut(&mut view.snapshots).retain(|name, _| !self.backups.snapshots.contains(name));
        for (name, volume) in Arc::make_mut(&mut view.volumes) {
            let Some(beside) = self.beside.get(name).filter(|it| !it.sessions.is_empty()) else {
                continue;
            };
            let sessions = Arc::make_mut(volume).sessions.iter_mut();
            sessions
                .filter(|it| beside.is_started_without_stock(it))
                .for_each(|it| it.state = ReplicationState::Stopped);
        }
        view
    }

    /// Every volume as if this daemon had never written it.
    pub fn all_by_others(&self) -> Vec<Changed<VolumeName>> {
        let volume = |(name, now): (&VolumeName, &FileState)| Changed {
            what: name.clone(),
            was: None,
            now: Some(*now),
        };
        self.states.iter().map(volume).collect()
    }

    /// Of those, what `view` has in an earlier version, or neither has nor has seen deleted.
    pub fn later_than(&self, view: &View) -> Vec<Changed<VolumeName>> {
        let mut volumes = self.all_by_others();
        volumes.retain(|Changed { what: name, now, .. }| {
            let there = view.volumes.get(name);
            now.is_some_and(|now| match there.filter(|there| there.id.0 == now.id) {
                Some(there) => there.lacks(now.version),
                None => !view.deleted.has(VolumeId(now.id), name.as_str()),
            })
        });
        volumes
    }
}

impl Mirror {
    /// Reads the tree. What is damaged is left out and named; a folder that this daemon did not
    /// write is read too, so that a tree of stock's can be looked at.
    pub fn load(&self, me: NodeId) -> Loaded {
        let mut view = View { release: self.release, counted: false, ..View::alone(me) };
        let mut report = Report::default();
        let mut found = Found { trash: self.trash_time(), ..Found::default() };
        let (note, mut beside) = (self.read_note(), BTreeMap::new());
        view.global = Arc::new(self.load_options(&mut found, &mut report));
        let own =
            Peer { id: me, hostnames: vec!["localhost".into()], state: PeerState::Befriended };
        Arc::make_mut(&mut view.peers).insert(me, own);
        let rejected = self.load_peers(&mut view, &mut found, &mut report);
        let noted = note.without_vote.intersection(&found.peers);
        Arc::make_mut(&mut view.global).without_vote =
            noted.chain(&found.unbefriended).copied().collect();
        for name in self.volume_folders() {
            let dir = self.folder(&name);
            match report.note(&dir, load_volume(&dir, &name)) {
                Some((volume, _)) if self.is_copy(&note, &volume) => {}
                Some((mut volume, mut state)) => {
                    let mut changed = self.load_sessions(&mut volume, me, &mut report);
                    changed.quota =
                        note.has_other_quota(&volume, || self.was_served_in_place(&volume));
                    state.digest ^= changed.digest(&volume);
                    beside.insert(name.clone(), changed);
                    if note.is_state_before(&name, &state) && self.was_served_by_stock(&volume) {
                        found.served_as_before.insert(name.clone());
                    }
                    found.volumes.insert(name.clone(), state);
                    let text = disk::read(&dir.join(NODE_STATE)).unwrap_or_default();
                    let ended = parse::progress(&text, me).map(|it| ((it.task, me), it));
                    view.progress.extend(ended);
                    Arc::make_mut(&mut view.volumes).insert(name, Arc::new(volume));
                }
                None => drop(found.damaged.insert(name)),
            }
        }
        self.load_snapshots(&note, &mut view, &mut report);
        found.snapshots = self.snapshot_ids(&view, &note);
        self.keep_unlisted(&note, &mut found, &mut report);
        found.is_trash_made_by_stock = self.is_trash_made_by_stock(&view);
        let changes = note.changes(&found);
        let backups = self.out_of_backup(&changes, &view, &beside, &note.names);
        let lost = note.lost(&found, changes.is_detached || backups.may_lack_volumes);
        let without_note = note.without_state();
        let served_by_stock = self.served_by_stock(&view, &note, &backups);
        let (damage, states) = (report.damage, found.volumes);
        let foreign = found.damaged.difference(&note.own);
        let unreadable = foreign.filter_map(|name| self.why_unreadable(name, &damage)).collect();
        let (is_note_lost, has_note) = (self.is_note_lost(), self.has_note());
        Loaded {
            view,
            damage_of_pool: damage
                .iter()
                .filter(|it| self.is_of_pool(&it.path, &note))
                .cloned()
                .collect(),
            damage,
            changes,
            backups,
            states,
            beside,
            written_names: note.names,
            lost,
            unreadable,
            rejected,
            served_by_stock,
            without_note,
            is_note_lost,
            has_note,
        }
    }

    /// Those of the pool, with its op-version.
    fn load_options(&self, found: &mut Found, report: &mut Report) -> Global {
        let info = self.read("glusterd.info", report, parse::glusterd_info);
        let op_version = info.map_or(self.release.op_version_max(), |(_, op_version)| op_version);
        let global = self.read("options", report, |text| {
            let global = parse::options(text, op_version)?;
            found.options = Some(state_of_options(global.version, text));
            Ok(global)
        });
        global.unwrap_or(Global { op_version, ..Global::default() })
    }

    /// What a folder lacks that cannot be listed to its end has not been deleted.
    fn keep_unlisted(&self, note: &Note, found: &mut Found, report: &mut Report) {
        let mut is_unlisted = |name: &str| {
            let folder = self.work.join(name);
            report.note(&folder, disk::check_listing(&folder)).is_none()
        };
        if is_unlisted("vols") {
            let missing = note.own.iter().filter(|name| !found.volumes.contains_key(*name));
            found.damaged.extend(missing.cloned());
        }
        if is_unlisted("snaps") {
            for (name, id) in &note.snapshot_ids {
                found.snapshots.entry(name.clone()).or_insert(*id);
            }
        }
    }

    /// See [`Loaded::damage_of_pool`].
    fn is_of_pool(&self, damaged: &Path, note: &Note) -> bool {
        let place = |name: &str| self.work.join(name);
        let volumes = note.own.iter().map(|name| self.folder(name));
        let mut own = volumes.chain(note.snapshots.iter().map(|name| self.snapshot_folder(name)));
        ["peers", "options", "geo-replication"].iter().any(|it| damaged.starts_with(place(it)))
            || ["vols", "snaps"].iter().any(|it| damaged == place(it))
            || own.any(|it| it == damaged)
    }

    fn served_by_stock(
        &self,
        view: &View,
        note: &Note,
        backups: &OutOfBackup,
    ) -> BTreeMap<VolumeName, Option<Uuid>> {
        let is_served = |it: &&Arc<Volume>| {
            note.own.contains(&it.name)
                && !backups.volumes.contains(&it.name)
                && self.was_served_by_stock(it)
        };
        let served = view.volumes.values().filter(is_served);
        served.map(|it| (it.name.clone(), note.tasks.get(&it.name).copied())).collect()
    }

    /// Of the snapshots that are there. One whose files cannot be read has not been deleted.
    fn snapshot_ids(&self, loaded: &View, note: &Note) -> BTreeMap<SnapshotName, Uuid> {
        let folders = disk::names(&self.work.join("snaps"));
        let names = folders.iter().filter_map(|name| SnapshotName::parse(name));
        let noted = names.filter_map(|name| Some((name.clone(), *note.snapshot_ids.get(&name)?)));
        noted.chain(loaded.snapshots.iter().map(|(name, it)| (name.clone(), it.id))).collect()
    }

    /// `None` for a folder without `info`, as a deletion may leave.
    fn why_unreadable(&self, name: &VolumeName, damage: &[Damage]) -> Option<(VolumeName, String)> {
        let dir = self.folder(name);
        let found =
            damage.iter().find(|it| it.path == dir).filter(|_| dir.join("info").exists())?;
        Some((name.clone(), found.reason.clone()))
    }

    /// Returns those that are rejected.
    fn load_peers(&self, view: &mut View, found: &mut Found, report: &mut Report) -> Vec<NodeId> {
        let (mut rejected, folder) = (Vec::new(), self.work.join("peers"));
        report.note(&folder, disk::check_listing(&folder));
        for name in disk::names(&folder) {
            // As stock's daemon: a peer that has answered once has a file of its uuid's name. Others are left of a probe that
            // was broken off, or somebody's copies.
            let is_name =
                |id: &NodeId| !id.0.is_nil() && name.eq_ignore_ascii_case(&id.to_string());
            let Some(id) = NodeId::parse(&name).filter(is_name) else { continue };
            // `Mirror::read` takes an empty file for a missing one, but here its name tells of a peer.
            let read = disk::read(&folder.join(&name)).map_err(|error| error.to_string());
            let peer = read.and_then(|text| {
                let peer = parse::peer(&text).map_err(|error| error.to_string())?;
                rejected.extend(parse::is_rejected(&text).then_some(peer.id));
                found.unbefriended.extend((!parse::is_befriended(&text)).then_some(peer.id));
                Ok(peer)
            });
            let peer = report.note(&folder.join(&name), peer);
            // One that a power cut has emptied is no peer that was detached.
            found.peers.insert(peer.as_ref().map_or(id, |peer| peer.id));
            Arc::make_mut(&mut view.peers).extend(peer.map(|peer| (peer.id, peer)));
        }
        rejected
    }

    /// `None`: the file is missing, or damaged and reported.
    fn read<T>(
        &self,
        name: &str,
        report: &mut Report,
        take: impl FnOnce(&str) -> Result<T, parse::ParseError>,
    ) -> Option<T> {
        let path = self.work.join(name);
        match disk::read(&path) {
            Ok(text) => report.note(&path, take(&text)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => report.note(&path, Err(error)),
        }
    }
}

pub(super) fn load_volume(dir: &Path, name: &VolumeName) -> Result<(Volume, FileState), String> {
    let info = disk::read_named(&dir.join("info"))?;
    let mut bricks = BTreeMap::new();
    let folder = dir.join("bricks");
    // A brick's path may end as the name of a half-written file does.
    let files = disk::names(&folder).into_iter().chain(disk::half_written(&folder));
    // Editors leave files there too.
    let named: BTreeSet<&str> =
        info.lines().filter_map(|line| Some(line.split_once('=')?.1)).collect();
    for file in files.filter(|file| named.contains(file.as_str())) {
        let text = disk::read_named(&folder.join(&file))?;
        bricks.insert(file, text);
    }
    let state = disk::read(&dir.join(NODE_STATE)).ok();
    let volume = parse::volume(name, &info, &bricks, state.as_deref());
    // Progress of a task is not worth a volume.
    let volume = volume.or_else(|_| parse::volume(name, &info, &bricks, None));
    let mut volume = volume.map_err(|error| error.to_string())?;
    // While quota is on the file has a first line, unless a power cut has emptied it or has left zeros at its end.
    let has_quota = volume.options.is_on("features.quota");
    let conf = match disk::read_bytes(&dir.join(quota::CONF)) {
        Err(error) if has_quota && error.kind() != io::ErrorKind::NotFound => {
            return Err(format!("{}: {error}", dir.join(quota::CONF).display()));
        }
        conf => conf.ok(),
    };
    let is_cut = |conf: &[u8]| conf.ends_with(&[0]) && quota::parse(conf, "").is_err();
    if let Some(conf) = conf.filter(|conf| !is_cut(conf)) {
        let cksum = disk::read(&dir.join(quota::CKSUM)).unwrap_or_default();
        volume.quota = quota::parse(&conf, &cksum)
            .map_err(|wrong| format!("{}: {wrong}", dir.join(quota::CONF).display()))?;
    }
    let state = state_of_volume(volume.id.0, volume.version, &info);
    Ok((volume, state))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mirror::volume_state;
    use crate::supervise::sample;
    use uuid::Uuid;

    /// Stock leaves the first one when the node that it probes does not answer.
    #[test]
    fn leftovers_among_the_peers_are_no_members() {
        let dir = tempfile::tempdir().unwrap();
        let peers = dir.path().join("peers");
        std::fs::create_dir(&peers).unwrap();
        let (nil, one, two) = (Uuid::nil(), Uuid::from_u128(1), Uuid::from_u128(2));
        let file = |name: &str, id: Uuid, host: &str| {
            let text = format!("uuid={id}\nstate=0\nhostname1={host}\n");
            std::fs::write(peers.join(name), text).unwrap();
        };
        file("node9", nil, "node9");
        file(&nil.to_string(), nil, "node8");
        file(&one.to_string(), one, "node1");
        file(&format!("{two}.bak"), two, "node2");
        let loaded = Mirror::new(dir.path(), None).load(NodeId(Uuid::from_u128(7)));
        assert!(loaded.view.others().map(|peer| peer.id.0).eq([one]), "{:?}", loaded.view.peers);

        let view = View { freshness: crate::store::Freshness::Current, ..sample::view(vec![]) };
        let mirror = Mirror::new(dir.path(), None);
        assert_eq!(mirror.apply(None, &view, |_| Default::default()).damage, []);
        let left = Vec::from_iter(disk::names(&peers));
        assert_eq!(left, [format!("{two}.bak"), "node9".to_owned()], "they are somebody else's");
    }

    #[test]
    fn what_cannot_be_read_does_not_pass_for_empty() {
        let (dir, mirror, name) = written();
        let note = dir.path().join(crate::mirror::note::NOTE);
        let own = mirror.read_note().own;
        assert!(own.contains(&name) && mirror.load(sample::ME).view.volumes.contains_key(&name));
        std::fs::write(&note, [std::fs::read(&note).unwrap(), vec![0xff]].concat()).unwrap();
        assert_eq!(mirror.read_note().own, own);

        let _may_not_be_there = std::fs::remove_dir(dir.path().join("peers"));
        for file in [note, dir.path().join("peers"), mirror.folder(&name).join(quota::CONF)] {
            let _may_not_be_there = std::fs::remove_file(&file);
            std::os::unix::fs::symlink(&file, &file).unwrap();
        }
        let loaded = mirror.load(sample::ME);
        assert!(loaded.is_note_lost && loaded.lost.contains(&name));
        assert_eq!(loaded.damage_of_pool[0].path, dir.path().join("peers"));
    }

    /// A working directory in which this daemon has written the volume `v`, which has quota.
    fn written() -> (tempfile::TempDir, Mirror, VolumeName) {
        let dir = tempfile::tempdir().unwrap();
        let mirror = Mirror::new(dir.path(), None);
        let mut volume = sample::volume("v", &["/b"]);
        volume.options.set("features.quota", "on");
        let name = volume.name.clone();
        let view =
            View { freshness: crate::store::Freshness::Current, ..sample::view(vec![volume]) };
        assert_eq!(mirror.apply(None, &view, |_| Default::default()).damage, []);
        (dir, mirror, name)
    }

    #[test]
    fn zeros_in_the_list_of_limits_do_not_cost_the_volume() {
        let (_dir, mirror, name) = written();
        let path = mirror.folder(&name).join(quota::CONF);
        let header = std::fs::read(&path).unwrap();
        for conf in [vec![], vec![0; 60], [header, vec![0; 17]].concat()] {
            std::fs::write(&path, conf).unwrap();
            let loaded = mirror.load(sample::ME);
            assert!(loaded.view.volumes.contains_key(&name) && !loaded.beside[&name].quota);
        }
    }

    /// Stock's daemon removes the trash when it deletes anything.
    #[test]
    fn nothing_was_deleted_from_a_folder_that_cannot_be_listed() {
        let (dir, mirror, name) = written();
        let mut note = mirror.read_note();
        let snapshot = SnapshotName::parse("s").unwrap();
        note.snapshots.insert(snapshot.clone());
        note.snapshot_ids.insert(snapshot, Uuid::from_u128(5));
        mirror.write_note(&note, &mut Report::default());
        std::fs::remove_dir_all(dir.path().join("trash")).unwrap();
        assert_eq!(mirror.load(sample::ME).changes.snapshots.len(), 1);
        for folder in ["vols", "snaps"].map(|it| dir.path().join(it)) {
            let _may_not_be_there = std::fs::remove_dir_all(&folder);
            std::os::unix::fs::symlink(&folder, &folder).unwrap();
        }
        let Loaded { changes, lost, damage, .. } = mirror.load(sample::ME);
        assert!(changes.volumes.is_empty() && changes.snapshots.is_empty(), "{changes:?}");
        assert!(lost.contains(&name) && damage.len() == 2, "{damage:?}");
    }

    #[test]
    fn volumes_that_others_lack_or_have_in_an_older_state() {
        let at = |name: &str, version: u32| Volume { version, ..sample::volume(name, &["/b"]) };
        let files = sample::view(vec![at("new", 1), at("newer", 5), at("older", 2), at("same", 3)]);
        let state = |(name, volume): (&VolumeName, &Arc<Volume>)| {
            (name.clone(), volume_state(volume, files.op_version()))
        };
        let loaded = Loaded {
            served_by_stock: BTreeMap::new(),
            backups: OutOfBackup::default(),
            states: files.volumes.iter().map(state).collect(),
            beside: BTreeMap::new(),
            written_names: BTreeMap::new(),
            view: files.clone(),
            damage: Vec::new(),
            damage_of_pool: Vec::new(),
            changes: Changes::default(),
            lost: BTreeSet::new(),
            unreadable: Vec::new(),
            rejected: Vec::new(),
            without_note: BTreeSet::new(),
            is_note_lost: false,
            has_note: true,
        };
        let there = sample::view(vec![at("newer", 4), at("older", 3), at("same", 3)]);
        let later = loaded.later_than(&there);
        assert!(later.iter().map(|later| later.what.as_str()).eq(["new", "newer"]), "{later:?}");
    }
}
