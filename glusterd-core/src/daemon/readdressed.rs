//! Bricks that have another host in a node's files than in the coordination service: administrators give a pool other names or
//! addresses by editing the files.
//!
//! Pure. See docs/decisions/0171.

use crate::model::{Brick, HostRename, Volume, VolumeName, VolumeSnapshot};
use crate::store::{Edit, View};
use std::collections::BTreeSet;
use std::sync::Arc;

/// What makes the hosts of `after` of those of `before`, for the bricks that both states of one volume have.
pub(super) fn renamed_hosts(before: &Volume, after: &Volume) -> Vec<HostRename> {
    let rename = |old: &Brick| {
        let new = after.bricks.iter().find(|it| (it.node, &it.path) == (old.node, &old.path))?;
        let (from, to) = (old.host.clone(), new.host.clone());
        (from != to).then_some(HostRename { node: old.node.0, from, to })
    };
    let mut renames = Vec::new();
    for rename in before.bricks.iter().filter(|_| before.id == after.id).filter_map(rename) {
        renames.extend((!renames.contains(&rename)).then_some(rename));
    }
    renames
}

/// Whether the hosts were edited by hand: a command raises the version.
pub(super) fn is_readdressed(files: &Volume, there: &Volume) -> bool {
    files.version == there.version && !renamed_hosts(there, files).is_empty()
}

/// Whether that was done to a volume that may have mounts. These would get the names at once. So would the other nodes' files, where a
/// script that goes from node to node would edit them again: the other volumes wait as well.
pub(super) fn is_readdressed_in_use(files: &View, there: &View) -> bool {
    let mut started = there.volumes.values().filter(|it| it.is_started());
    started.any(|it| files.volumes.get(&it.name).is_some_and(|own| is_readdressed(own, it)))
}

/// The snapshots of the volume with the new names: a restore would bring the former ones back.
pub(super) fn renamed_snapshots(view: &View, of: &VolumeName, renames: &[HostRename]) -> Vec<Edit> {
    let renamed = |snapshot: &Arc<VolumeSnapshot>| {
        let mut volume = Volume::clone(&snapshot.volume);
        let applied = renames.iter().filter(|rename| rename.apply(&mut volume)).count();
        volume.version += 1;
        let after = VolumeSnapshot { volume: Arc::new(volume), ..VolumeSnapshot::clone(snapshot) };
        (applied > 0).then(|| Edit::PutSnapshot(Box::new(after)))
    };
    view.snapshots.values().filter(|it| it.parent() == of).filter_map(renamed).collect()
}

/// Takes out the new names of snapshots that another daemon has deleted or made anew. A change writes no record twice.
pub(super) fn drop_superseded_renames(edits: &mut Vec<Edit>) {
    let replaced = BTreeSet::from_iter(edits.iter().filter_map(|edit| match edit {
        Edit::TakeSnapshot(snapshot) => Some(snapshot.name.clone()),
        Edit::ForgetSnapshot(name) => Some(name.clone()),
        _ => None,
    }));
    edits.retain(|edit| !matches!(edit, Edit::PutSnapshot(it) if replaced.contains(&it.name)));
}
