//! The GlusterFS release whose programs are installed on a node.
//!
//! It decides what is this node's own: the volfiles of its bricks, its files, what its `gluster` command
//! expects. What the pool may do follows from the op-version instead: nodes of two releases can be in one
//! pool. Nothing else compares releases: options have `since` and `until` in their table, translators of
//! bricks a condition in theirs.
//!
//! Facts: 10.3 and 11.1 as they run.

use super::op_version::{OP_VERSION_10, OP_VERSION_11};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, derive_more::Display)]
#[display("{}.{}", self.major, self.minor)]
pub struct Release {
    /// 10 of `10.3`.
    pub major: u32,
    /// 3 of `10.3`.
    pub minor: u32,
    /// Built with gNFS; distributions leave it out.
    pub has_nfs_server: bool,
}

impl Default for Release {
    fn default() -> Release {
        Release { major: 10, minor: 3, has_nfs_server: false }
    }
}

impl Release {
    /// What it knows all releases know.
    pub const NARROWEST: Release = Release { major: 11, minor: 1, has_nfs_server: false };

    /// The newest release whose differences this daemon knows; later ones are treated like it.
    pub const NEWEST_KNOWN: u32 = 11;

    /// Whether stock's daemon finds the device of a snapshot's brick by the brick that it was taken of.
    pub fn notes_snapshot_origins(self) -> bool {
        self.major >= 11
    }

    /// Whether the bricks of a snapshot keep the mark of the volume that it was taken of: on ZFS they cannot be written.
    pub fn keeps_marks_in_snapshots(self) -> bool {
        self.major >= 11
    }

    /// Whether texts about options name the range of their values.
    pub fn shows_ranges(self) -> bool {
        self.major >= 11
    }

    /// Whether `client.send-gids` reaches clients.
    pub fn sends_groups_as_set(self) -> bool {
        self.major >= 11
    }

    /// Whether the command line expects in `dist_count` how many subvolumes there are, not how many bricks
    /// each of them has.
    pub fn counts_subvolumes(self) -> bool {
        self.major >= 11
    }

    /// Whether a peer goes by the name that it was probed by last, not by the first one.
    pub fn shows_latest_name(self) -> bool {
        self.major >= 11
    }

    /// Whether the mount table says what a mount point is, and not the numbers of devices.
    pub fn has_mount_table_checks(self) -> bool {
        self.major >= 11
    }

    /// Whether the quota daemon's inodes have room for the translators of its first volume alone.
    pub fn sizes_inodes_by_first_volume(self) -> bool {
        self.major >= 11
    }

    /// Whether a shared process keeps pointers into the brick that has loaded a volfile last.
    pub fn keeps_pointers_into_bricks(self) -> bool {
        self.major >= 11
    }

    /// Whether bricks store wrong contents of what mounts write with `network.compression`. Seen on 11.1, and not on 10.3.
    pub fn corrupts_compressed_writes(self) -> bool {
        self.major >= 11
    }

    /// The highest op-version of a pool in which its programs can take part. 11.0 says the one of 10.
    pub fn op_version_max(self) -> u32 {
        match (self.major, self.minor) {
            (..=10, _) | (11, 0) => OP_VERSION_10,
            _ => OP_VERSION_11,
        }
    }
}
