//! Snapshots that another daemon has made, switched or deleted while it ran on this node, against those of the coordination service.

use super::changes::{Compared, Comparison};
use super::decision::risk_line;
use crate::boot::Side;
use crate::mirror::{ChangedSnapshot, Changes};
use crate::model::{Volume, VolumeName, VolumeSnapshot};
use crate::store::{Edit, View};
use coord_api::Result;
use std::sync::Arc;

/// What becomes of one.
#[derive(Debug, PartialEq, Eq)]
enum SnapshotVerdict {
    Keep,
    Take,
    Forget,
    /// Two snapshots have the name, or a backup may lack it.
    Undecided,
}

/// By ids; `there`: in the service. `was_taken`: this one has been there, and was deleted since.
fn judge(changed: &ChangedSnapshot, there: Option<uuid::Uuid>, was_taken: bool) -> SnapshotVerdict {
    match (changed.was, changed.now, there) {
        (_, now, there) if now == there => SnapshotVerdict::Keep,
        (_, Some(_), _) if was_taken => SnapshotVerdict::Keep,
        (_, Some(_), None) => SnapshotVerdict::Take,
        (was, Some(_), there) if was == there => SnapshotVerdict::Take,
        (_, Some(_), Some(_)) => SnapshotVerdict::Undecided,
        (was, None, there) if was == there || was.is_none() => SnapshotVerdict::Forget,
        (_, None, _) => SnapshotVerdict::Keep,
    }
}

impl Comparison<'_> {
    pub(super) async fn snapshots(&self, changes: &Changes, found: &mut Compared) -> Result<()> {
        for changed in &changes.snapshots {
            let name = &changed.name;
            let there = self.versioned.view.snapshots.get(name);
            let files = self.files.snapshots.get(name);
            let was_taken = match files {
                Some(files) => {
                    self.backups.snapshots.contains(name) || self.was_taken(files).await?
                }
                None => false,
            };
            let verdict = judge(changed, there.map(|there| there.id), was_taken);
            let is_doubtful = verdict == SnapshotVerdict::Forget
                && (self.backups.may_lack_snapshots
                    || self.has_lost_peers
                    || changed.was.is_none());
            let verdict = match (verdict, self.decided) {
                (_, None) if is_doubtful => SnapshotVerdict::Undecided,
                (_, Some(Side::Service)) if is_doubtful => SnapshotVerdict::Keep,
                (SnapshotVerdict::Undecided, Some(Side::Files)) => SnapshotVerdict::Take,
                (SnapshotVerdict::Undecided, Some(Side::Service)) => SnapshotVerdict::Keep,
                (verdict, _) => verdict,
            };
            match (verdict, files) {
                // A restore finds its volume by name, and would give it the files of another one.
                (SnapshotVerdict::Take, Some(files)) if self.is_volume_left_out(files, found) => {
                    let refused = Edit::RefuseSnapshot(Box::new(VolumeSnapshot::clone(files)));
                    found.edits.extend(self.decided.map(|_| refused));
                }
                (SnapshotVerdict::Take, Some(files)) => {
                    tracing::info!(%name, "a snapshot that another glusterd has made is taken over");
                    found.edits.push(Edit::TakeSnapshot(Box::new(VolumeSnapshot::clone(files))));
                }
                (SnapshotVerdict::Forget, _) => {
                    tracing::info!(%name, "a snapshot was deleted by another glusterd");
                    found.edits.push(Edit::ForgetSnapshot(name.clone()));
                }
                (SnapshotVerdict::Undecided, None) => found.undecided.push(format!(
                    "snapshot {name}\n  this node's files lack it: another glusterd has deleted it, or they come out of a backup{}",
                    risk_line(Side::Files, "takes the snapshot from all nodes")
                )),
                (SnapshotVerdict::Undecided, _) => found.undecided.push(format!(
                    "snapshot {name}\n  this node's files have another one of this name than the coordination service"
                )),
                _ => {}
            }
        }
        if self.decided == Some(Side::Files) {
            let lost = lost_snapshots(self.files, &self.versioned.view, changes);
            found.edits.extend(lost.map(|it| Edit::TakeSnapshot(Box::new((**it).clone()))));
        }
        Ok(())
    }

    /// Whether the files have the snapshot's volume, and the pool neither has that very one nor takes it over now.
    fn is_volume_left_out(&self, snapshot: &VolumeSnapshot, found: &Compared) -> bool {
        self.files.volumes.get(snapshot.parent()).is_some_and(|volume| {
            let is_taken =
                |edit: &Edit| matches!(edit, Edit::TakeVolume(it, _) if it.id == volume.id);
            self.versioned.view.volumes.values().all(|known| known.id != volume.id)
                && !found.edits.iter().any(is_taken)
        })
    }

    async fn was_taken(&self, files: &Arc<VolumeSnapshot>) -> Result<bool> {
        let taken = self.taken(&self.versioned.pool.taken(&files.volume.name)).await?;
        Ok(taken.is_some_and(|taken| taken.id == files.id))
    }
}

/// Snapshots that another daemon has activated or deactivated, which raises the version of their volume. A node that is merely behind
/// has a lower one.
pub(super) fn switched_snapshots(files: &View, there: &View) -> Vec<Edit> {
    let switched = |known: &Arc<VolumeSnapshot>| {
        let own = &files.snapshots.get(&known.name).filter(|own| own.id == known.id)?.volume;
        (own.version > known.volume.version).then(|| {
            let mut volume = Volume::clone(&known.volume);
            (volume.status, volume.version) = (own.status, own.version);
            volume.start_epoch += u64::from(own.is_started());
            let volume = Arc::new(volume);
            Edit::PutSnapshot(Box::new(VolumeSnapshot { volume, ..VolumeSnapshot::clone(known) }))
        })
    };
    there.snapshots.values().filter_map(switched).collect()
}

/// Those of volumes that the service has an earlier state of, and which it therefore does not know.
fn lost_snapshots<'a>(
    files: &'a View,
    there: &'a View,
    changes: &'a Changes,
) -> impl Iterator<Item = &'a Arc<VolumeSnapshot>> {
    let is_set_back = |volume: &VolumeName| {
        changes.volumes.iter().any(|it| it.what == *volume && it.is_set_back())
    };
    files.snapshots.values().filter(move |snapshot| {
        !there.snapshots.contains_key(&snapshot.name)
            && !changes.snapshots.iter().any(|it| it.name == snapshot.name)
            && is_set_back(snapshot.parent())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mirror::Changed;
    use crate::model::{FileState, SnapshotName};
    use crate::supervise::sample;
    use uuid::Uuid;

    #[test]
    fn what_only_the_files_have_changed_counts() {
        let check = |was: u128, now: u128, there: u128, was_taken: bool, want: SnapshotVerdict| {
            // 0: there is none.
            let id = |number: u128| (number > 0).then(|| Uuid::from_u128(number));
            let name = SnapshotName::parse("s").unwrap();
            let changed = ChangedSnapshot { name, was: id(was), now: id(now) };
            assert_eq!(judge(&changed, id(there), was_taken), want, "{was} {now} {there}");
        };
        check(0, 1, 0, false, SnapshotVerdict::Take);
        check(0, 1, 0, true, SnapshotVerdict::Keep);
        check(0, 1, 1, true, SnapshotVerdict::Keep);
        check(0, 1, 2, false, SnapshotVerdict::Undecided);
        // Deleted, and another one was made.
        check(1, 2, 1, false, SnapshotVerdict::Take);
        // A backup with the one that had the name before.
        check(2, 1, 2, true, SnapshotVerdict::Keep);
        check(1, 2, 3, false, SnapshotVerdict::Undecided);
        check(1, 0, 1, false, SnapshotVerdict::Forget);
        check(1, 0, 0, false, SnapshotVerdict::Keep);
        check(1, 0, 2, false, SnapshotVerdict::Keep);
    }
    #[test]
    fn a_set_back_volume_keeps_its_snapshots() {
        let view = |snapshots: &[&str]| {
            let mut view = sample::view(vec![]);
            let made = snapshots.iter().map(|name| Arc::new(sample::snapshot(name, "v")));
            view.snapshots = Arc::new(made.map(|it| (it.name.clone(), it)).collect());
            view
        };
        let check = |was: u32, there: &[&str], changed: &[&str], want: &[&str]| {
            let state = |version| FileState { id: Uuid::nil(), version, digest: 1 };
            let volume = VolumeName::parse("v").unwrap();
            let name = |name: &&str| SnapshotName::parse(name).unwrap();
            let changed = changed.iter().map(name);
            let changes = Changes {
                volumes: vec![Changed { what: volume, was: Some(state(was)), now: Some(state(2)) }],
                snapshots: changed
                    .map(|name| ChangedSnapshot { name, was: None, now: None })
                    .collect(),
                ..Changes::default()
            };
            let (files, there) = (view(&["s", "t"]), view(there));
            let found = lost_snapshots(&files, &there, &changes).map(|it| it.name.as_str());
            assert_eq!(found.collect::<Vec<_>>(), want);
        };
        check(2, &["s"], &[], &["t"]);
        check(2, &[], &["t"], &["s"]);
        check(1, &[], &[], &[]);
    }
}
