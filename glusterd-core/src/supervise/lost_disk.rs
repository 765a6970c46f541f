//! The advice for a brick whose disk may be lost.

use crate::model::{Brick, Kind, SnapshotOf, Volume};

/// Said of a brick that no start can help; answers with these words are shown.
pub const LOST_DISK: &str = "its disk was lost";

/// What to do where a brick's folder, its mark or its mount is gone.
pub fn lost_disk(volume: &Volume, brick: &Brick) -> String {
    let (name, spec) = (&volume.name, brick.spec());
    if let Some(SnapshotOf { snapshot, .. }) = &volume.snapshot {
        return format!(
            "If {LOST_DISK}, the snapshot's other bricks still have their files. Only if these are not needed: gluster snapshot delete {snapshot}"
        );
    }
    let instead = match (&brick.mount, volume.layout.kind) {
        (None, _) => {
            return format!(
                "If its file system is not mounted, mount it and start the volume with `force' again. If \
                 {LOST_DISK}, give the brick an empty one: gluster volume reset-brick {name} {spec} start, then \
                 gluster volume reset-brick {name} {spec} {spec} commit"
            );
        }
        (Some(_), Kind::Distribute) => format!(
            "gluster volume add-brick {name} HOST:/PATH, then gluster volume remove-brick {name} {spec} force"
        ),
        (Some(_), _) => {
            format!("gluster volume replace-brick {name} {spec} HOST:/PATH commit force")
        }
    };
    format!(
        "The brick came out of a snapshot, and its file system is mounted by glusterd. If the disk is back, \
         start the volume with `force' again. If {LOST_DISK}, put a brick on another disk in its place: {instead}"
    )
}
