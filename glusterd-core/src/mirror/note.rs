//! A note of what this daemon has written into the tree: the next start sees by it what another
//! daemon, or somebody by hand, has changed since.
//!
//! Pure. Every state is noted before its file is written, beside the one before it, so a crash leaves
//! one of the two. Peers are noted once their files are there.

mod lines;

use super::beside_info::{self, quota_text};
use super::text;
use crate::model::{
    FileState, Global, NodeId, Peer, QuotaList, Release, SnapshotName, Volume, VolumeName,
};
use crate::options::OptionMap;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;
use xxhash_rust::xxh64::xxh64;

/// Below the working directory.
pub(super) const NOTE: &str = "coordination/mirror.info";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Written {
    state: FileState,
    /// Digest of the state before.
    before: u64,
}

impl Written {
    fn next(before: Option<Written>, state: FileState) -> Written {
        match before {
            Some(before) if before.state.digest == state.digest => before,
            before => Written { state, before: before.map_or(0, |before| before.state.digest) },
        }
    }

    fn is(&self, found: &FileState) -> bool {
        found.digest == self.state.digest || found.digest == self.before
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Note {
    /// Volumes whose folders are ours.
    pub own: BTreeSet<VolumeName>,
    /// The same of snapshots.
    pub snapshots: BTreeSet<SnapshotName>,
    pub peers: BTreeSet<NodeId>,
    /// [`names_digest`] of each peer.
    pub names: BTreeMap<NodeId, u64>,
    /// [`Global::without_vote`].
    pub without_vote: BTreeSet<NodeId>,
    pub trash: u64,
    pub has_trash_mark: bool,
    /// Volumes that go on as they were known, against the service's word.
    pub kept: BTreeSet<VolumeName>,
    /// Folders of others that are copies of a deleted volume's, with its id.
    pub copies: BTreeMap<VolumeName, Uuid>,
    /// Which they are, as far as this build has written them.
    pub snapshot_ids: BTreeMap<SnapshotName, Uuid>,
    /// The last task of each volume that has had one.
    pub tasks: BTreeMap<VolumeName, Uuid>,
    volumes: BTreeMap<VolumeName, Written>,
    /// Digests of the lists of limits: the last one, and the one before.
    quotas: BTreeMap<VolumeName, (u64, u64)>,
    options: Option<Written>,
}

/// The tree as it was found.
#[derive(Clone, Debug, Default)]
pub(super) struct Found {
    pub volumes: BTreeMap<VolumeName, FileState>,
    /// Volumes that cannot be read.
    pub damaged: BTreeSet<VolumeName>,
    /// Volumes in the state before the last one, which stock's daemon has served since: no crash has left them so.
    pub served_as_before: BTreeSet<VolumeName>,
    pub options: Option<FileState>,
    pub peers: BTreeSet<NodeId>,
    /// Those of them that are not `Peer in Cluster`.
    pub unbefriended: Vec<NodeId>,
    pub snapshots: BTreeMap<SnapshotName, Uuid>,
    pub trash: u64,
    pub is_trash_made_by_stock: bool,
}

/// A file that does not say what this daemon has written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changed<T> {
    pub what: T,
    /// As it was written; `None`: by others only.
    pub was: Option<FileState>,
    /// `None`: deleted as daemons do it, not lost.
    pub now: Option<FileState>,
}

impl<T> Changed<T> {
    /// Nobody has changed it, and yet the service has an earlier state, or none.
    pub fn is_set_back(&self) -> bool {
        self.now.is_some() && self.was == self.now
    }
}

/// A snapshot that another daemon has made or deleted, by its id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangedSnapshot {
    pub name: SnapshotName,
    /// `None`: this daemon has written none of that name.
    pub was: Option<Uuid>,
    pub now: Option<Uuid>,
}

/// What has changed in the tree since this daemon wrote it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    pub volumes: Vec<Changed<VolumeName>>,
    pub options: Option<Changed<()>>,
    pub snapshots: Vec<ChangedSnapshot>,
    /// Peers that this daemon has not written.
    pub joined: Vec<NodeId>,
    /// Peers that the files named and do not name any more.
    pub left: Vec<NodeId>,
    /// Peers that another daemon has not as `Peer in Cluster`.
    pub unbefriended: Vec<NodeId>,
    /// They name none of those that they named, and have none of the volumes.
    pub is_detached: bool,
    /// They have lost peers and all of the volumes, and have other peers or volumes: the node has begun a life outside of the pool.
    pub is_of_other_pool: bool,
}

/// Of the volume's `info` as this daemon writes it.
pub fn volume_state(volume: &Volume, op_version: u32) -> FileState {
    state_of_volume(volume.id.0, volume.version, &text::info(volume, op_version))
}

/// Of the file `options` as this daemon writes it.
pub fn options_state(global: &Global) -> FileState {
    state_of_options(global.version, &text::options(global))
}

/// Of a peer's names, in their order.
pub fn names_digest(peer: &Peer) -> u64 {
    xxh64(peer.hostnames.join("\n").as_bytes(), 0)
}

/// Lines that only some releases write do not count: `version` among the others tells of a change.
pub(super) fn state_of_volume(id: Uuid, version: u32, info: &str) -> FileState {
    let narrowest = OptionMap::of(Release::NARROWEST);
    let key = |line: &str| line.split_once("=").map_or("", |(key, _)| key).to_owned();
    let is_of_all = |key: &str| narrowest.knows(key) && !text::SNAPSHOT_KEYS.contains(&key);
    let lines = info.lines().filter(|line| is_of_all(&key(line)));
    FileState { id, version, digest: digest(lines) }
}

pub(super) fn state_of_options(version: u32, text: &str) -> FileState {
    FileState { id: Uuid::nil(), version, digest: digest(text.lines()) }
}

fn digest<'t>(lines: impl Iterator<Item = &'t str>) -> u64 {
    let mut lines: Vec<&str> = lines.collect();
    lines.sort_unstable();
    xxh64(lines.join("\n").as_bytes(), 0)
}

impl Note {
    /// Of folders that are ours, without a word on what was written there.
    pub fn without_states(own: BTreeSet<VolumeName>) -> Note {
        Note { own, ..Note::default() }
    }

    /// What is about to be written. Returns its digest.
    pub fn expect_volume(&mut self, volume: &Volume, op_version: u32) -> u64 {
        let state = volume_state(volume, op_version);
        let written = Written::next(self.volumes.get(&volume.name).copied(), state);
        self.volumes.insert(volume.name.clone(), written);
        match &volume.task {
            Some(task) => self.tasks.insert(volume.name.clone(), task.id),
            None => self.tasks.remove(&volume.name),
        };
        let quota = beside_info::digest(&quota_text(volume));
        let noted = self.quotas.entry(volume.name.clone()).or_insert((quota, quota));
        if noted.0 != quota {
            *noted = (quota, noted.0);
        }
        state.digest
    }

    /// Of the volume that this daemon has written under that name.
    pub fn volume_id(&self, name: &VolumeName) -> Option<Uuid> {
        self.volumes.get(name).map(|written| written.state.id)
    }

    /// Whether this daemon has written that state of the volume, and one more after it.
    pub fn is_state_before(&self, name: &VolumeName, found: &FileState) -> bool {
        self.volumes.get(name).is_some_and(|it| it.is(found) && it.state.digest != found.digest)
    }

    /// Whether others have changed its limits. Removing all of them leaves a version; a list without one was lost.
    /// The list before the last one is this daemon's, left by a crash, unless stock's daemon has run since (`is_by_stock`).
    pub fn has_other_quota(&self, volume: &Volume, is_by_stock: impl Fn() -> bool) -> bool {
        if volume.options.is_on("features.quota") && volume.quota == QuotaList::default() {
            return false;
        }
        let now = beside_info::digest(&quota_text(volume));
        let noted = self.quotas.get(&volume.name);
        noted.is_some_and(|(last, before)| now != *last && (now != *before || is_by_stock()))
    }

    fn changed_snapshots(&self, found: &Found) -> Vec<ChangedSnapshot> {
        let mut changed = Vec::new();
        for (name, now) in &found.snapshots {
            let was = self.snapshot_ids.get(name).copied();
            if was != Some(*now) && (was.is_some() || !self.snapshots.contains(name)) {
                changed.push(ChangedSnapshot { name: name.clone(), was, now: Some(*now) });
            }
        }
        let gone =
            self.snapshot_ids.iter().filter(|(name, _)| !found.snapshots.contains_key(*name));
        let gone = gone.filter(|_| self.has_deletions(found));
        changed.extend(gone.map(|(name, was)| ChangedSnapshot {
            name: name.clone(),
            was: Some(*was),
            now: None,
        }));
        // A daemon that kept no states knows nothing of snapshots either.
        changed.retain(|_| self.options.is_some());
        changed
    }

    /// Returns their digest.
    pub fn expect_options(&mut self, global: &Global) -> u64 {
        let state = options_state(global);
        self.options = Some(Written::next(self.options, state));
        state.digest
    }

    /// Folders that are not ours any more are gone.
    pub fn own_only(&mut self, names: BTreeSet<VolumeName>) {
        self.volumes.retain(|name, _| names.contains(name));
        self.quotas.retain(|name, _| names.contains(name));
        self.tasks.retain(|name, _| names.contains(name));
        self.own = names;
    }

    pub fn changes(&self, found: &Found) -> Changes {
        let was_deleted = self.has_deletions(found);
        let mut volumes = Vec::new();
        for (name, now) in &found.volumes {
            match self.volumes.get(name) {
                Some(written) if written.is(now) && !found.served_as_before.contains(name) => {
                    let (was, now) = (Some(*now), Some(*now));
                    let kept = self.kept.contains(name);
                    volumes.extend(kept.then(|| Changed { what: name.clone(), was, now }));
                }
                // Noted by a daemon that kept no states.
                None if self.own.contains(name) => {}
                written => volumes.push(Changed {
                    what: name.clone(),
                    was: written.map(|written| written.state),
                    now: Some(*now),
                }),
            }
        }
        for (name, written) in self.volumes.iter().filter(|_| was_deleted) {
            if !found.volumes.contains_key(name) && !found.damaged.contains(name) {
                let was = Some(written.state);
                volumes.push(Changed { what: name.clone(), was, now: None });
            }
        }
        let options = match (self.options, found.options) {
            (Some(written), Some(now)) if !written.is(&now) => {
                Some(Changed { what: (), was: Some(written.state), now: Some(now) })
            }
            _ => None,
        };
        let left: Vec<NodeId> = self.peers.difference(&found.peers).copied().collect();
        // A node that is detached loses all volumes; one that has detached the others keeps its own.
        let has_own = self.own.iter().any(|name| found.volumes.contains_key(name));
        let is_detached = !self.peers.is_empty() && left.len() == self.peers.len() && !has_own;
        // A daemon that kept no states kept no peers.
        let joined = found.peers.difference(&self.peers).filter(|_| self.options.is_some());
        // A detached peer leaves `peers` before its file is removed, and `names` after that.
        let joined = Vec::from_iter(joined.filter(|it| !self.names.contains_key(it)).copied());
        let has_others = !joined.is_empty() || !found.volumes.is_empty();
        let is_former = |(name, now): (&VolumeName, &FileState)| {
            self.own.contains(name) && self.volumes.get(name).is_none_or(|it| it.state.id == now.id)
        };
        let is_of_other_pool =
            !left.is_empty() && has_others && !found.volumes.iter().any(is_former);
        let snapshots = self.changed_snapshots(found);
        let mut unbefriended = found.unbefriended.clone();
        unbefriended.retain(|peer| !self.without_vote.contains(peer));
        Changes {
            volumes,
            options,
            snapshots,
            joined,
            left,
            unbefriended,
            is_detached,
            is_of_other_pool,
        }
    }

    /// Whether another daemon has deleted volumes: stock's removes the folder `trash` then, with the mark in it. A folder of
    /// another time comes out of a backup.
    fn has_deletions(&self, found: &Found) -> bool {
        self.trash != 0 && (found.trash == 0 || self.has_trash_mark && found.is_trash_made_by_stock)
    }

    /// Volumes that the tree does not tell of, though nobody is known to have deleted them.
    /// `has_other_cause`: the node was detached, or a backup may lack them.
    pub fn lost(&self, found: &Found, has_other_cause: bool) -> BTreeSet<VolumeName> {
        let are_deleted =
            self.has_deletions(found) && !found.volumes.is_empty() && !has_other_cause;
        let missing = self.own.iter().filter(|name| !found.volumes.contains_key(*name));
        missing.filter(|_| !are_deleted).chain(&found.damaged).cloned().collect()
    }

    /// Volumes of which a former build has noted the name alone.
    pub fn without_state(&self) -> BTreeSet<VolumeName> {
        self.own.iter().filter(|name| !self.volumes.contains_key(*name)).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{LimitKind, QuotaLimit};
    use crate::supervise::sample::volume as sample;

    fn found(volumes: &[&Volume], trash: u64) -> Found {
        let state = |volume: &&Volume| (volume.name.clone(), volume_state(volume, 1));
        Found { volumes: volumes.iter().map(state).collect(), trash, ..Found::default() }
    }

    fn at(version: u32) -> Volume {
        Volume { version, ..sample("v", &["/b"]) }
    }

    fn noted() -> Note {
        let mut note = Note { own: [at(1).name].into(), trash: 5, ..Note::default() };
        note.expect_volume(&at(7), 1);
        note.expect_volume(&at(8), 1);
        note.expect_options(&Global::default());
        note.peers.insert(NodeId(Uuid::from_u128(4)));
        note.names.insert(NodeId(Uuid::from_u128(4)), 0xab);
        assert_eq!(Note::parse(&note.text()), note);
        note
    }

    #[test]
    fn what_others_wrote_is_told() {
        let note = noted();
        let check = |volumes: &[&Volume], trash: u64, want: &[(Option<u32>, Option<u32>)]| {
            let version = |state: Option<FileState>| state.map(|state| state.version);
            let changes = note.changes(&found(volumes, trash)).volumes;
            let changes: Vec<_> =
                changes.iter().map(|c| (version(c.was), version(c.now))).collect();
            assert_eq!(changes, want);
        };
        check(&[&at(8)], 5, &[]);
        // A crash came between the note and the file.
        check(&[&at(7)], 5, &[]);
        check(&[&at(9)], 5, &[(Some(8), Some(9))]);
        check(&[&at(8), &sample("w", &["/w"])], 5, &[(None, Some(sample("w", &[]).version))]);
        // Files that are lost were not deleted by a daemon.
        check(&[], 5, &[]);
        check(&[], 6, &[]);
        check(&[], 0, &[(Some(8), None)]);
    }

    #[test]
    fn a_volume_that_was_kept_is_told_though_nobody_has_changed_it() {
        let note = Note { kept: [at(8).name].into(), ..noted() };
        assert_eq!(Note::parse(&note.text()), note);
        let changes = note.changes(&found(&[&at(8)], 5)).volumes;
        assert!(changes.len() == 1 && changes[0].is_set_back(), "{changes:?}");
    }

    #[test]
    fn a_line_that_a_release_leaves_out_is_no_change() {
        let mut volume = at(8);
        volume.options.set("nfs.disable", "on");
        assert_eq!(noted().changes(&found(&[&volume], 5)).volumes, []);
        volume.options.set("user.mark", "1");
        assert_eq!(noted().changes(&found(&[&volume], 5)).volumes.len(), 1);
    }

    #[test]
    fn the_file_of_a_peer_whose_removal_was_cut_short_is_no_probe() {
        let [leaving, new] = [4, 5].map(|id| NodeId(Uuid::from_u128(id)));
        let note = Note { peers: BTreeSet::new(), without_vote: [leaving].into(), ..noted() };
        assert_eq!(Note::parse(&note.text()), note);
        let found = Found { peers: [leaving, new].into(), ..found(&[&at(8)], 5) };
        assert_eq!(note.changes(&found).joined, [new]);
    }

    #[test]
    fn a_note_of_names_alone_knows_no_changes() {
        let note = Note::parse("volume=v\nx\nwritten=v 1\n");
        assert_eq!(note.changes(&found(&[&at(9)], 6)), Changes::default());
    }

    #[test]
    fn lost_volumes_are_not_deleted_ones() {
        let (note, v, w) = (noted(), at(8), sample("w", &["/w"]));
        let check = |found: &Found, is_detached: bool, want: &[&VolumeName]| {
            assert!(note.lost(found, is_detached).iter().eq(want.iter().copied()), "{found:?}");
        };
        check(&found(&[&v], 5), false, &[]);
        check(&found(&[&w], 5), false, &[&v.name]);
        check(&found(&[&w], 0), false, &[]);
        check(&found(&[&w], 0), true, &[&v.name]);
        check(&found(&[], 0), false, &[&v.name]);
        let damaged = Found { damaged: [v.name.clone()].into(), ..found(&[&w], 0) };
        check(&damaged, false, &[&v.name]);
    }

    #[test]
    fn limits_that_others_have_set_are_told() {
        let limited = |gfids: &[u128]| {
            let mut volume = at(8);
            volume.options.set("features.quota", "on");
            let limit =
                |gfid: &u128| QuotaLimit { gfid: Uuid::from_u128(*gfid), kind: LimitKind::Usage };
            volume.quota = QuotaList { version: 4, limits: gfids.iter().map(limit).collect() };
            volume
        };
        let mut note = noted();
        assert!(!Note::default().has_other_quota(&limited(&[1]), || true), "a former build");
        note.expect_volume(&limited(&[1, 2]), 1);
        note.expect_volume(&limited(&[1, 2, 3]), 1);
        assert_eq!(Note::parse(&note.text()), note);
        for (gfids, is_other) in
            [(&[2, 1][..], false), (&[3, 2, 1], false), (&[1], true), (&[], true)]
        {
            assert_eq!(note.has_other_quota(&limited(gfids), || false), is_other, "{gfids:?}");
        }
        assert!(note.has_other_quota(&limited(&[2, 1]), || true));
        assert!(!note.has_other_quota(&limited(&[3, 2, 1]), || true));
        assert!(
            !note.has_other_quota(&Volume { quota: QuotaList::default(), ..limited(&[]) }, || true)
        );
    }

    #[test]
    fn snapshots_that_others_have_made_or_deleted_are_told() {
        let name = |text: &str| SnapshotName::parse(text).unwrap();
        let id = Uuid::from_u128;
        let ids = |all: &[(&str, u128)]| -> BTreeMap<SnapshotName, Uuid> {
            all.iter().map(|(text, number)| (name(text), id(*number))).collect()
        };
        let mut note = noted();
        note.snapshot_ids = ids(&[("s", 1), ("t", 2)]);
        note.snapshots = [name("s"), name("t"), name("old")].into();
        assert_eq!(Note::parse(&note.text()), note);
        let check =
            |all: &[(&str, u128)], trash: u64, want: &[(&str, Option<u128>, Option<u128>)]| {
                let found = Found { snapshots: ids(all), ..found(&[&at(8)], trash) };
                let want = want.iter().map(|(text, was, now)| ChangedSnapshot {
                    name: name(text),
                    was: was.map(id),
                    now: now.map(id),
                });
                assert_eq!(note.changes(&found).snapshots, want.collect::<Vec<_>>(), "{all:?}");
            };
        check(&[("s", 1), ("t", 2), ("old", 3)], 5, &[]);
        check(&[("s", 1), ("t", 4), ("u", 5)], 5, &[("t", Some(2), Some(4)), ("u", None, Some(5))]);
        // Lost, or deleted.
        check(&[("s", 1)], 5, &[]);
        check(&[("s", 1)], 0, &[("t", Some(2), None)]);
    }

    #[test]
    fn peers_that_left() {
        for (volumes, is_detached) in [(&[][..], true), (&[&at(8)], false)] {
            let changes = noted().changes(&found(volumes, 5));
            assert_eq!((changes.is_detached, changes.left.len()), (is_detached, 1));
        }
    }
}
