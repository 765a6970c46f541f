//! Bricks that have another host in a node's files than in the coordination service: administrators give a pool other names or
//! addresses by editing the files.
//!
//! Pure. See docs/decisions/0171.

use crate::model::{Brick, HostRename, Volume, VolumeName, VolumeSnapshot};
use crate::store::{Edit, View};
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

/// Whether somebody has edited the hosts of a volume that may have mounts. These would get the names at once, and the other nodes'
/// files too, where a script that goes from node to node would edit them again.
pub(super) fn is_readdressed_while_started(files: &Volume, there: &Volume) -> bool {
    there.is_started() && files.version == there.version && !renamed_hosts(there, files).is_empty()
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
