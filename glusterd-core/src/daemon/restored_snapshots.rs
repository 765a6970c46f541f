//! Snapshots that a node's files still have though they were restored: their bricks are a volume's by now.
//!
//! Pure. A node that was away during `snapshot restore` under stock's daemon has such files. The snapshot's processes would serve the
//! volume's folders beside its own.

use crate::model::{Brick, BrickRef, Volume, VolumeSnapshot};
use crate::store::{Edit, View};
use std::collections::{BTreeMap, BTreeSet};

/// `edits` without such snapshots, and with edits that forget those which `view` has.
pub fn without_restored(view: &View, edits: &[Edit]) -> Vec<Edit> {
    let mut volumes: BTreeMap<_, &Volume> =
        view.volumes.iter().map(|(name, volume)| (name, &**volume)).collect();
    let mut untouched: BTreeMap<_, _> = view.snapshots.iter().collect();
    for edit in edits {
        match edit {
            Edit::PutVolume(it) | Edit::TakeVolume(it, _) => drop(volumes.insert(&it.name, it)),
            Edit::DeleteVolume(name) | Edit::ForgetVolume(name) => drop(volumes.remove(name)),
            Edit::DeleteSnapshot(name) | Edit::ForgetSnapshot(name) => drop(untouched.remove(name)),
            _ => {}
        }
    }
    let in_use: BTreeSet<BrickRef> =
        volumes.values().flat_map(|volume| &volume.bricks).map(Brick::reference).collect();
    let is_restored = |snapshot: &VolumeSnapshot| {
        let is_so = snapshot.volume.bricks.iter().any(|brick| in_use.contains(&brick.reference()));
        if is_so {
            tracing::warn!(name = %snapshot.name, "a snapshot is left out: it was restored, and its bricks are a volume's");
        }
        is_so
    };
    let mut kept = Vec::with_capacity(edits.len());
    for edit in edits {
        if let Edit::PutSnapshot(snapshot) | Edit::TakeSnapshot(snapshot) = edit {
            if is_restored(snapshot) {
                continue;
            }
            untouched.remove(&snapshot.name);
        }
        kept.push(edit.clone());
    }
    // They come first, since the last edit of a takeover says that it is complete.
    let forgotten = untouched.into_iter().filter(|(_, snapshot)| is_restored(snapshot));
    forgotten.map(|(name, _)| Edit::ForgetSnapshot(name.clone())).chain(kept).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample;
    use std::sync::Arc;

    #[test]
    fn a_snapshot_on_a_volumes_bricks_goes_whichever_comes_first() {
        let mut snapshot = sample::snapshot("s", "v");
        Arc::make_mut(&mut snapshot.volume).bricks = vec![sample::brick(sample::ME, "/snap")];
        let (before, after) = (sample::volume("v", &["/b"]), sample::volume("v", &["/snap"]));
        let take = [Edit::TakeSnapshot(Box::new(snapshot.clone()))];
        assert!(without_restored(&sample::view(vec![after.clone()]), &take).is_empty());
        let mut view = sample::view(vec![before]);
        assert_eq!(without_restored(&view, &take).len(), 1);

        Arc::make_mut(&mut view.snapshots).insert(snapshot.name.clone(), Arc::new(snapshot));
        assert!(without_restored(&view, &[]).is_empty());
        let edits = without_restored(&view, &[Edit::PutVolume(Box::new(after))]);
        assert!(matches!(edits[..], [Edit::ForgetSnapshot(_), Edit::PutVolume(_)]), "{edits:?}");
    }
}
