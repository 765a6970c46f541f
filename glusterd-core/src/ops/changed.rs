//! What a node has to look at when the view has changed.
//!
//! Pure.

use crate::mirror::Report;
use crate::model::{VolumeName, VolumeSnapshot};
use crate::store::{Freshness, View};
use std::collections::BTreeSet;
use std::sync::Arc;

pub(super) fn all_volumes(old: Option<&View>, new: &View) -> BTreeSet<VolumeName> {
    let names = |view: &View| -> Vec<VolumeName> {
        let snapshots = view.snapshot_volumes().map(|volume| volume.name.clone());
        view.volumes.keys().cloned().chain(snapshots).collect()
    };
    old.into_iter().chain([new]).flat_map(names).collect()
}

/// Volumes that differ, came or went; all of them if something of the pool has changed.
pub(super) fn changed_volumes(old: &View, new: &View) -> BTreeSet<VolumeName> {
    let quorum = |view: &View| (view.counted, view.has_server_quorum());
    if old.global != new.global || old.freshness != new.freshness || quorum(old) != quorum(new) {
        return all_volumes(Some(old), new);
    }
    let differs = |name: &&VolumeName| match (old.volumes.get(*name), new.volumes.get(*name)) {
        (Some(a), Some(b)) => {
            let ended =
                |view: &View| Some(view.progress.contains_key(&(b.task.as_ref()?.id, view.me)));
            !Arc::ptr_eq(a, b) && a != b || ended(old) != ended(new)
        }
        _ => true,
    };
    let both = old.volumes.keys().chain(new.volumes.keys());
    let mut changed: BTreeSet<VolumeName> = both.filter(differs).cloned().collect();
    changed.extend(changed_snapshots(old, new));
    changed
}

/// Volumes of snapshots that differ, came or went.
fn changed_snapshots(old: &View, new: &View) -> Vec<VolumeName> {
    if Arc::ptr_eq(&old.snapshots, &new.snapshots) {
        return Vec::new();
    }
    let is_in = |view: &View, snapshot: &VolumeSnapshot| {
        let known = view.snapshots.get(&snapshot.name).map(|known| &known.volume);
        known.is_some_and(|known| Arc::ptr_eq(known, &snapshot.volume) || *known == snapshot.volume)
    };
    let gone = old.snapshots.values().filter(|snapshot| !is_in(new, snapshot));
    let came = new.snapshots.values().filter(|snapshot| !is_in(old, snapshot));
    gone.chain(came).map(|snapshot| snapshot.volume.name.clone()).collect()
}

/// What the files say after `seen`. A stale view is not written, and the next current one may share
/// its records: a change and the loss of the service, seen as one, would never reach the disk. What
/// could not be written is left out, so that it is tried again with the next view.
pub(super) fn on_disk(
    before: Option<Arc<View>>,
    seen: &Arc<View>,
    report: Option<Report>,
) -> Option<Arc<View>> {
    let report = report?;
    if seen.freshness == Freshness::Stale {
        return before;
    }
    if report.damage.is_empty() {
        return Some(seen.clone());
    }
    let mut rest = View { freshness: Freshness::Stale, ..(**seen).clone() };
    Arc::make_mut(&mut rest.volumes).retain(|name, _| !report.damaged.contains(name));
    Some(Arc::new(rest))
}
