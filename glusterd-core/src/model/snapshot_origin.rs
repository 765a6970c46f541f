//! What a snapshot's volume and its bricks know of it.

use super::names::{SnapshotName, VolumeName};
use serde::{Deserialize, Serialize};

/// What a snapshot's volume knows of the snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "(SnapshotName, VolumeName)")]
pub struct SnapshotOf {
    pub snapshot: SnapshotName,
    /// The volume that it was taken of.
    pub parent: VolumeName,
}

impl From<SnapshotOf> for (SnapshotName, VolumeName) {
    fn from(of: SnapshotOf) -> (SnapshotName, VolumeName) {
        (of.snapshot, of.parent)
    }
}

/// Name of the file system, and of its driver.
pub const ZFS: &str = "zfs";
/// Where a dataset shows its snapshots.
pub const ZFS_SNAPSHOTS: &str = "/.zfs/snapshot/";

/// The file system that the daemon itself mounts for a brick: that of a brick's snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BrickMount {
    /// Name of the driver that has made it (`host::SnapshotDriver`).
    pub driver: String,
    /// On ZFS the folder in which the snapshot or the dataset is shown.
    pub device: String,
    pub fs_name: String,
    /// As of mount(8); on btrfs they name the subvolume.
    pub options: String,
    /// Path of the brick that was copied; empty where that is not known. GlusterFS 11 finds the device by it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub origin: String,
}

impl BrickMount {
    /// Whether it is on ZFS, which knows by itself where to mount it.
    pub fn is_zfs(&self) -> bool {
        self.driver == ZFS
    }

    /// Whether it cannot be written, so that a volume needs a copy of it.
    pub fn is_read_only(&self) -> bool {
        self.is_zfs() && self.device.contains(ZFS_SNAPSHOTS)
    }
}
