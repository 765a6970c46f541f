//! `snaps/`: a folder for each snapshot, with the files of its volume as below `vols/`.
//!
//! Folders that this daemon has not written are left alone.

use super::backups::snapshot_digest;
use super::disk::{self, Names};
use super::load::load_volume;
use super::note::Note;
use super::parse;
use super::text;
use super::tree::{Mirror, Observed, Report};
use crate::model::{SnapshotName, Volume, VolumeId, VolumeName, VolumeSnapshot, hashed_if_long};
use crate::store::View;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Of a snapshot with another status than "in use". Facts: glusterd-store.c:3327, :4726 (v10.3).
const UNFINISHED: &str = "stock's daemon was stopped while it made, deleted or restored this snapshot, and it is left out. Move the folder out \
    of snaps: stock's daemon would remove its bricks, or not start once its volume is deleted. Its devices stay: after a restore that was \
    cut short they have the volume's files";

impl Mirror {
    pub(super) fn snapshot_folder(&self, name: &SnapshotName) -> PathBuf {
        self.work.join("snaps").join(name.as_str())
    }

    /// What the files tell, whoever wrote them; of a snapshot that is not whole nothing.
    pub(super) fn load_snapshots(&self, note: &Note, view: &mut View, report: &mut Report) {
        let folders = disk::names(&self.work.join("snaps"));
        let mut names = Vec::from_iter(folders.iter().filter_map(|it| SnapshotName::parse(it)));
        // Only its folder has a snapshot's name. That of a copy mostly has something added.
        names.sort_by_key(|name| (!note.snapshots.contains(name), name.as_str().len()));
        let mut originals = BTreeMap::new();
        for name in names {
            let dir = self.snapshot_folder(&name);
            if !dir.is_dir() {
                // A list of stock's.
                continue;
            }
            let loaded =
                load_snapshot(&dir, &name).and_then(|it| it.ok_or_else(|| UNFINISHED.to_owned()));
            let Some(snapshot) = report.note(&dir, loaded) else {
                continue;
            };
            let original = originals.entry(snapshot.id).or_insert_with(|| name.clone());
            if *original == name {
                Arc::make_mut(&mut view.snapshots).insert(name, Arc::new(snapshot));
            } else {
                tracing::warn!(
                    "snaps/{name} is taken for a copy of snaps/{original}, and for no snapshot. Move it out of snaps"
                );
            }
        }
    }

    /// `written`: what the files say, as far as that is known.
    pub(super) fn snapshots(
        &self,
        note: &mut Note,
        written: Option<&View>,
        view: &View,
        observed: impl Fn(&Volume) -> Observed,
        report: &mut Report,
    ) {
        let written = written.filter(|old| old.op_version() == view.op_version());
        if written.is_some_and(|old| Arc::ptr_eq(&old.snapshots, &view.snapshots)) {
            return;
        }
        let names: BTreeSet<SnapshotName> = view.snapshots.keys().cloned().collect();
        let mut known = &note.snapshots | &names;
        if written.is_none() {
            for name in self.deleted_snapshots(&known) {
                tracing::warn!(%name, "the files of a deleted snapshot have come back, and are removed");
                known.insert(name);
            }
        }
        // Noted before a folder is made and after one has gone, so that a crash between forgets none.
        self.note_snapshots(note, known.clone(), report);
        let damage = report.damage.len();
        let before = |name| written.and_then(|old| old.snapshots.get(name));
        for (name, snapshot) in view.snapshots.iter() {
            if before(name).is_none_or(|before| !Arc::ptr_eq(before, snapshot)) {
                self.snapshot(view, snapshot, &observed(&snapshot.volume), report);
            }
        }
        // Ids are those of what is written: by them the next start tells what somebody else has changed.
        if report.damage.len() == damage {
            let ids = view.snapshots.iter().map(|(name, it)| (name.clone(), it.id));
            note.snapshot_ids = ids.collect();
            let is_new = |it: &&Arc<VolumeSnapshot>| {
                written
                    .and_then(|old| old.snapshots.get(&it.name))
                    .is_none_or(|old| old.id != it.id)
            };
            let digests = view.snapshots.values().filter(is_new).map(|it| snapshot_digest(it.id));
            self.add_written_states(&Vec::from_iter(digests), written.is_none());
        }
        let gone = known.difference(&names);
        let left = gone.filter(|name| !self.discard_snapshot(name, report)).cloned().collect();
        self.note_snapshots(note, &names | &left, report);
    }

    /// Folders beside the `known` ones that a backup has brought back after this daemon had removed them.
    fn deleted_snapshots(&self, known: &BTreeSet<SnapshotName>) -> Vec<SnapshotName> {
        let is_written = self.is_snapshot_written();
        let is_deleted = |name: &SnapshotName| {
            let loaded = load_snapshot(&self.snapshot_folder(name), name);
            loaded.ok().flatten().is_some_and(|snapshot| is_written(snapshot.id))
        };
        let folders = disk::names(&self.work.join("snaps"));
        let names = folders.iter().filter_map(|name| SnapshotName::parse(name));
        names.filter(|name| !known.contains(name) && is_deleted(name)).collect()
    }

    fn note_snapshots(&self, note: &mut Note, names: BTreeSet<SnapshotName>, report: &mut Report) {
        note.snapshots = names;
        // Left alone if it says so already.
        self.write_note(note, report);
    }

    fn snapshot(
        &self,
        view: &View,
        snapshot: &VolumeSnapshot,
        observed: &Observed,
        report: &mut Report,
    ) {
        let dir = self.snapshot_folder(&snapshot.name);
        self.put(&dir.join("info"), &text::snapshot(snapshot, view.release), report);
        // Nobody has to hear of new volfiles: whoever uses them comes with the bricks.
        let mut own = Report::default();
        self.volume(view, &snapshot.volume, observed, &mut own);
        report.damage.extend(own.damage);
        // Of an earlier snapshot of the same name. Stock's daemon keeps files of replication sessions there too.
        let keep: Names = ["info", snapshot.volume.name.as_str()].map(str::to_owned).into();
        let is_of_volume = |name: &&String| VolumeId::parse(name).is_some();
        for name in disk::names(&dir).difference(&keep).filter(is_of_volume) {
            report.note(&dir.join(name), fs::remove_dir_all(dir.join(name)));
        }
    }

    /// Whether there is no such folder any more.
    fn discard_snapshot(&self, name: &SnapshotName, report: &mut Report) -> bool {
        let dir = self.snapshot_folder(name);
        let target = self
            .work
            .join("trash")
            .join(format!("snap-{}.deleted", hashed_if_long(name.as_str(), 242)));
        report.note(&dir, disk::move_to_trash(&dir, &target)).is_some()
    }
}

fn load_snapshot(dir: &Path, name: &SnapshotName) -> Result<Option<VolumeSnapshot>, String> {
    let info = disk::read_named(&dir.join("info"))?;
    let folders = disk::names(dir).into_iter().filter(|name| dir.join(name).is_dir());
    let volume = folders.filter_map(|name| VolumeName::parse(&name)).next();
    let volume = volume.ok_or("it has no volume")?;
    let folder = dir.join(volume.as_str());
    let (files, _) = load_volume(&folder, &volume)?;
    let snapshot = parse::snapshot(name, &info, files, &disk::read_named(&folder.join("info"))?);
    snapshot.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Brick, BrickMount, SnapshotOf};
    use crate::store::Freshness;
    use crate::supervise::sample;
    use uuid::Uuid;

    fn view() -> View {
        let mount = BrickMount {
            driver: "btrfs".into(),
            device: "/dev/x".into(),
            fs_name: "btrfs".into(),
            options: "rw,subvol=/ab_0".into(),
            origin: String::new(),
        };
        let path = "/run/gluster/snaps/ab/brick1/b";
        let brick =
            Brick { mount: Some(mount), mount_dir: "/b".into(), ..sample::brick(sample::ME, path) };
        let name = SnapshotName::parse("s").unwrap();
        let of = SnapshotOf { snapshot: name.clone(), parent: sample::name("v") };
        let volume =
            Volume { bricks: vec![brick], snapshot: Some(of), ..sample::volume("ab", &[]) };
        let snapshot = VolumeSnapshot {
            name: name.clone(),
            id: Uuid::from_u128(7),
            description: Some("before".into()),
            created_ms: 1_700_000_000_000,
            tells_parent_id: false,
            volume: Arc::new(volume),
        };
        let mut view = sample::view(vec![sample::volume("v", &["/b"])]);
        view.freshness = Freshness::Current;
        Arc::make_mut(&mut view.snapshots).insert(name, Arc::new(snapshot));
        view
    }

    #[test]
    fn snapshots_are_read_back_and_only_known_ones_go() {
        let dir = tempfile::tempdir().unwrap();
        let mirror = Mirror::new(dir.path(), None);
        let apply = |old: Option<&View>, new: &View| {
            let report = mirror.apply(old, new, |_| Observed::default());
            assert_eq!(report.damage, []);
        };
        let (with, foreign) = (view(), dir.path().join("snaps/foreign"));
        fs::create_dir_all(&foreign).unwrap();
        apply(None, &with);
        let loaded = mirror.load(sample::ME).view;
        let shown = |view: &View| {
            let snapshot = view.snapshots.values().next().unwrap();
            let bricks = snapshot.volume.bricks.clone();
            let of = snapshot.volume.snapshot.clone();
            (snapshot.id, snapshot.description.clone(), snapshot.created_ms, bricks, of)
        };
        assert_eq!(shown(&loaded), shown(&with));
        let without = View { snapshots: Arc::default(), ..with.clone() };
        apply(Some(&with), &without);
        assert!(foreign.is_dir() && !dir.path().join("snaps/s").exists());
    }
}
