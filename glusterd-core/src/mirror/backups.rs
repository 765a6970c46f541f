//! Tells files out of a backup from those that another daemon has written since: both differ from what this daemon wrote last.
//!
//! A backup that was restored with its times is known by them, one without them by a state that this daemon has written before.
//! See docs/decisions/0070.

use super::beside_info::ChangedBesideInfo;
use super::disk;
use super::note::{Changed, ChangedSnapshot, Changes, NOTE, names_digest};
use super::quota;
use super::tree::Mirror;
use crate::model::{NodeId, Peer, SnapshotName, Volume, VolumeName};
use crate::store::View;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use uuid::Uuid;
use xxhash_rust::xxh64::xxh64;

/// A line for each state of a volume, of a peer or of the pool's options, and for each snapshot, that this daemon has written: its digest.
const WRITTEN: &str = "coordination/written";
/// The older half goes then; 30,000 states stay.
const WRITTEN_BYTES_MAX: u64 = 1 << 20;
/// Times that differ by at most this many milliseconds are those of one write or of one copy.
const SAME_TIME_MS: i64 = 1000;

fn line(digest: u64) -> String {
    format!("{digest:016x}\n")
}

pub(super) fn snapshot_digest(id: Uuid) -> u64 {
    xxh64(id.as_bytes(), 0)
}

pub(super) fn peer_digest(peer: &Peer) -> u64 {
    xxh64(peer.id.0.as_bytes(), names_digest(peer))
}

/// Of a file, in milliseconds since 1970.
#[derive(Clone, Copy, Debug)]
struct FileTimes {
    /// A copy can keep it.
    modified: i64,
    /// Of the inode: no copy keeps it.
    changed: i64,
    /// `None`: the file system does not say.
    created: Option<i64>,
}

impl FileTimes {
    fn of(path: &Path) -> Option<FileTimes> {
        let meta = fs::metadata(path).ok()?;
        let ms = |seconds: i64, nanos: i64| {
            seconds.saturating_mul(1000).saturating_add(nanos / 1_000_000)
        };
        let modified = ms(meta.mtime(), meta.mtime_nsec());
        let created = meta.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        let created = created.and_then(|since| i64::try_from(since.as_millis()).ok());
        Some(FileTimes { modified, changed: ms(meta.ctime(), meta.ctime_nsec()), created })
    }
}

fn is_later(a: i64, b: i64) -> bool {
    a.saturating_sub(b) > SAME_TIME_MS
}

/// Whether no other daemon has written a file since it was restored. `noted`: when this daemon wrote last. `is_unchanged`: the file
/// has a state that this daemon has written, and nothing says that stock's daemon has run.
fn is_backup(file: FileTimes, noted: i64, is_unchanged: bool) -> bool {
    // A daemon under a clock that was set back writes files with early times too, but they are no copies.
    is_unchanged || (file.modified <= noted && is_later(file.changed, file.modified))
}

/// Whether a daemon can have taken something out of the folder since `noted`. It changes the folder's time by that, and never
/// replaces the folder. A restore replaces it, or sets its time back. `None`: it is gone.
fn allows_deletion(folder: Option<FileTimes>, noted: i64) -> bool {
    folder.is_some_and(|it| it.modified >= noted && it.created.is_none_or(|at| at <= noted))
}

/// When files of one volume were modified.
#[derive(Clone, Copy, Debug)]
struct FolderTimes {
    info: i64,
    quota_cksum: Option<i64>,
    quota_conf: Option<i64>,
    latest_volfile: Option<i64>,
}

impl FolderTimes {
    fn of(folder: &Path) -> Option<FolderTimes> {
        let modified = |name: &str| FileTimes::of(&folder.join(name)).map(|it| it.modified);
        let volfiles = disk::names(folder).into_iter().filter(|name| name.ends_with(".vol"));
        let latest_volfile = volfiles.filter_map(|name| modified(&name)).max();
        Some(FolderTimes {
            info: modified("info")?,
            quota_cksum: modified(quota::CKSUM),
            quota_conf: modified(quota::CONF),
            latest_volfile,
        })
    }

    /// At its start stock's daemon writes `quota.cksum`, and the `info` of a started volume, again; it leaves `quota.conf` alone, and
    /// the volfiles but for an upgrade. This daemon keeps no `quota.cksum` while quota is off. A copy without times writes all files at about the same time,
    /// and none before the note.
    ///
    /// Source: seen on 10.3 and 11.1.
    fn show_start_of_stock(self, noted: i64, has_quota: bool) -> bool {
        let mut left_alone = [self.quota_conf, self.latest_volfile].into_iter().flatten();
        let is_copy = has_quota && !left_alone.any(|it| it < noted || is_later(self.info, it));
        self.info > noted && self.quota_cksum.is_some_and(|it| it > noted) && !is_copy
    }
}

/// Whether all `files` were restored with times from before the file `note` was written.
pub(super) fn are_restored(files: &[PathBuf], note: &Path) -> bool {
    let is_restored = |file| {
        let times = FileTimes::of(file).zip(FileTimes::of(note));
        times.is_some_and(|(file, note)| is_backup(file, note.modified, false))
    };
    files.iter().all(|file| is_restored(file))
}

/// Of the files that do not say what this daemon wrote last.
#[derive(Clone, Debug, Default)]
pub struct OutOfBackup {
    pub volumes: BTreeSet<VolumeName>,
    pub has_options: bool,
    /// Snapshots that the pool has deleted since.
    pub snapshots: BTreeSet<SnapshotName>,
    /// Peers with names that they had before, or that were detached since.
    pub peers: BTreeSet<NodeId>,
    /// Volumes are missing, and a backup from before their time may be the reason.
    pub may_lack_volumes: bool,
    /// If snapshots are missing, a backup from before their time may be the reason.
    pub may_lack_snapshots: bool,
}

impl Mirror {
    /// `files`, `beside`: as they were loaded with the `changes`. `noted_names`: [`names_digest`] of each peer as it was written last.
    pub(super) fn out_of_backup(
        &self,
        changes: &Changes,
        files: &View,
        beside: &BTreeMap<VolumeName, ChangedBesideInfo>,
        noted_names: &BTreeMap<NodeId, u64>,
    ) -> OutOfBackup {
        let Some(note) = FileTimes::of(&self.work.join(NOTE)) else {
            return OutOfBackup::default();
        };
        let written = LazyCell::new(|| self.written_states());
        let is_restored = |file: &Path, is_unchanged: bool| {
            FileTimes::of(file).is_some_and(|it| is_backup(it, note.modified, is_unchanged))
        };
        let is_written = |digest: u64| written.contains(&line(digest));
        let volume = |Changed { what: name, now, .. }: &Changed<VolumeName>| {
            let volume = files.volumes.get(name)?;
            let of_info = (*now)?.digest ^ beside.get(name)?.digest(volume);
            let is_unchanged = is_written(of_info) && !self.was_served_by_stock(volume);
            is_restored(&self.folder(name).join("info"), is_unchanged).then(|| name.clone())
        };
        let options = changes.options.as_ref().and_then(|it| it.now);
        let snapshot = |ChangedSnapshot { name, now, .. }: &ChangedSnapshot| {
            let is_unchanged = is_written(snapshot_digest((*now)?));
            is_restored(&self.snapshot_folder(name).join("info"), is_unchanged)
                .then(|| name.clone())
        };
        // Stock's daemon may have probed a detached node again. It leaves traces in volumes alone.
        let may_have_run = LazyCell::new(|| {
            files.volumes.is_empty()
                || files.volumes.values().any(|it| self.was_served_in_place(it))
        });
        let is_former = |peer: &&Peer| {
            noted_names.get(&peer.id) != Some(&names_digest(peer))
                && is_written(peer_digest(peer))
                && is_restored(&self.work.join(format!("peers/{}", peer.id)), !*may_have_run)
        };
        let volumes: BTreeSet<VolumeName> = changes.volumes.iter().filter_map(volume).collect();
        let may_lack_volumes = changes.volumes.iter().any(|it| it.now.is_none())
            && (!volumes.is_empty() || !self.can_stock_have_deleted(changes, files, note.modified));
        let snapshots: BTreeSet<SnapshotName> =
            changes.snapshots.iter().filter_map(snapshot).collect();
        let may_lack_snapshots = may_lack_volumes
            || !volumes.is_empty()
            || !snapshots.is_empty()
            || !allows_deletion(FileTimes::of(&self.work.join("snaps")), note.modified);
        OutOfBackup {
            volumes,
            snapshots,
            peers: files.others().filter(is_former).map(|peer| peer.id).collect(),
            may_lack_volumes,
            may_lack_snapshots,
            has_options: options
                .is_some_and(|it| is_restored(&self.work.join("options"), is_written(it.digest))),
        }
    }

    /// Whether the volumes that are left look as they do when stock's daemon has deleted another one since `noted`.
    fn can_stock_have_deleted(&self, changes: &Changes, files: &View, noted: i64) -> bool {
        let is_new = |name: &VolumeName| {
            changes.volumes.iter().any(|it| it.what == *name && it.was.is_none())
        };
        let known: Vec<&Volume> =
            files.volumes.values().filter(|it| !is_new(&it.name)).map(|it| &**it).collect();
        let is_replaced = |volume: &&Volume| {
            let created = FileTimes::of(&self.folder(&volume.name)).and_then(|it| it.created);
            created.is_some_and(|at| is_later(at, noted))
        };
        // With quota its traces can look like a copy.
        let must_show_start =
            known.iter().any(|it| it.is_started() && !it.options.is_on("features.quota"));
        !files.volumes.is_empty()
            && allows_deletion(FileTimes::of(&self.work.join("vols")), noted)
            && (known.is_empty() || !known.iter().all(is_replaced))
            && (!must_show_start
                || files.volumes.values().any(|volume| self.was_served_by_stock(volume)))
    }

    /// Whether stock's daemon has served the volume, and `vols` was not replaced since the note. A copy without times
    /// brings the traces of an earlier start along.
    pub(super) fn was_served_in_place(&self, volume: &Volume) -> bool {
        let note = FileTimes::of(&self.work.join(NOTE));
        let created = FileTimes::of(&self.work.join("vols")).and_then(|it| it.created);
        let is_replaced = created.zip(note).is_some_and(|(at, note)| at > note.modified);
        !is_replaced && self.was_served_by_stock(volume)
    }

    /// Whether this daemon has ever written that snapshot, for each id that is asked about.
    pub(super) fn is_snapshot_written(&self) -> impl Fn(Uuid) -> bool {
        let written = self.written_states();
        move |id| written.contains(&line(snapshot_digest(id)))
    }

    /// Whether stock's daemon has started on the volume's files since this one wrote last. `volume`: as they say.
    pub(super) fn was_served_by_stock(&self, volume: &Volume) -> bool {
        let note = FileTimes::of(&self.work.join(NOTE));
        let times = FolderTimes::of(&self.folder(&volume.name)).zip(note);
        let has_quota = volume.options.is_on("features.quota");
        times.is_some_and(|(folder, note)| folder.show_start_of_stock(note.modified, has_quota))
    }

    /// Empty if the file cannot be read: a former build has kept none.
    fn written_states(&self) -> String {
        fs::read_to_string(self.work.join(WRITTEN)).unwrap_or_default()
    }

    /// Not flushed: for a state that is missing an administrator may be asked. `is_start`: most of the states are listed already.
    pub(super) fn add_written_states(&self, digests: &[u64], is_start: bool) {
        if !digests.is_empty()
            && let Err(error) = self.append_states(digests, is_start)
        {
            tracing::debug!(%error, "a backup of these files may not be known as one");
        }
    }

    fn append_states(&self, digests: &[u64], is_start: bool) -> io::Result<()> {
        let listed = if is_start { self.written_states() } else { String::new() };
        let lines = digests.iter().copied().map(line).filter(|it| !listed.contains(it));
        let path = self.work.join(WRITTEN);
        let mut file = fs::OpenOptions::new().append(true).create(true).open(&path)?;
        file.write_all(lines.collect::<String>().as_bytes())?;
        if file.metadata()?.len() > WRITTEN_BYTES_MAX {
            let all = fs::read(&path)?;
            fs::write(&path, &all[all.len() / 2..])?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOTED: i64 = 50_000;

    #[test]
    fn a_backup_is_known_by_its_times_or_by_its_state() {
        let cases = [
            ("restored with its times", 10_000, 90_000, false, true),
            ("restored without times", 90_000, 90_000, true, true),
            ("changed by stock", 90_000, 90_000, false, false),
            ("changed by stock under an early clock", 10_000, 10_020, false, false),
        ];
        for (what, modified, changed, is_unchanged, expected) in cases {
            assert_eq!(
                is_backup(FileTimes { modified, changed, created: None }, NOTED, is_unchanged),
                expected,
                "{what}"
            );
        }
    }

    #[test]
    fn a_deletion_leaves_the_folder_around_it_in_its_place() {
        for (what, modified, created, expected) in [
            ("a deletion", 90_000, Some(5_000), true),
            ("the same where the time of creation is not known", 90_000, None, true),
            ("cp -r", 90_000, Some(90_000), false),
            ("rsync -a --delete, or mv", 10_000, Some(5_000), false),
        ] {
            let folder = FileTimes { modified, changed: 90_000, created };
            assert_eq!(allows_deletion(Some(folder), NOTED), expected, "{what}");
        }
    }

    #[test]
    fn a_start_of_stocks_daemon_is_told_from_a_copy() {
        let cases = [
            ("a start", 90_000, Some(89_900), 5_000, false, true),
            ("a start with quota", 90_000, Some(89_900), 5_000, true, true),
            ("the same right after the last change", 50_300, Some(50_200), 49_900, true, true),
            (
                "a copy of all right after the last change",
                50_300,
                Some(50_200),
                50_100,
                true,
                false,
            ),
            ("a start, and volfiles made anew", 90_000, Some(89_900), 95_000, false, true),
            ("a copy of info alone", 90_000, None, 5_000, false, false),
            ("the same with quota", 90_000, Some(5_000), 5_000, true, false),
            ("a copy of all with quota", 90_000, Some(89_900), 89_950, true, false),
            ("a start, and then a restore with times", 10_000, Some(89_900), 5_000, false, false),
        ];
        for (what, info, quota_cksum, volfile, has_quota, expected) in cases {
            let (quota_conf, latest_volfile) = (has_quota.then_some(volfile), Some(volfile));
            let times = FolderTimes { info, quota_cksum, quota_conf, latest_volfile };
            assert_eq!(times.show_start_of_stock(NOTED, has_quota), expected, "{what}");
        }
        let [quota_cksum, quota_conf, latest_volfile] = [89_900, 5_000, 95_000].map(Some);
        let upgraded = FolderTimes { info: 90_000, quota_cksum, quota_conf, latest_volfile };
        assert!(upgraded.show_start_of_stock(NOTED, true));
    }

    #[test]
    fn the_list_of_written_states_keeps_its_later_half() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("coordination")).unwrap();
        let mirror = Mirror::new(dir.path(), None);
        mirror.add_written_states(&Vec::from_iter(0..70_000), false);
        let listed = mirror.written_states();
        assert!(!listed.contains(&line(30_000)) && listed.contains(&line(40_000)));
        mirror.add_written_states(&[69_999], true);
        assert_eq!(mirror.written_states(), listed);
    }
}
