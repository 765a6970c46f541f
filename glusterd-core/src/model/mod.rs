//! What the daemon talks about: volumes, bricks, peers, names, versions.
//!
//! Parsed types only: no I/O and no clock. What is stored is stored in the order of its fields, and `store` says
//! where; texts live in `mirror`.

mod brick;
mod counters;
mod file_operations;
mod file_state;
mod folder_lookup;
mod latin1;
mod layout;
mod names;
mod op_version;
mod option_list;
mod pace;
mod peer;
mod quota;
mod quoted;
mod refusal;
mod release;
mod rename;
mod replication;
mod schedule;
mod snapshot;
mod snapshot_origin;
mod task;
mod two_states;
mod volume;
mod word;

pub use brick::{
    BTRFS_MOUNTS, Brick, BrickRef, BrickSpec, ROOT_GFID, SNAPSHOT_MOUNTS, below_snapshot_mounts,
    is_in_snapshot_mounts, overlaps,
};
pub use counters::{COUNTER_MAX, FILE_COUNTER_MAX};
pub use file_operations::FILE_OPERATIONS;
pub use file_state::FileState;
pub use folder_lookup::{FolderLookup, LookupDepth};
pub use latin1::utf8_or_latin1;
pub use layout::{Kind, Layout};
pub use names::{
    NodeId, SHARED_STORAGE, SnapshotName, VolumeId, VolumeName, dash_path, hashed_if_long,
    strip_dash_path,
};
pub use op_version::{OP_VERSION_10, OP_VERSION_11, OP_VERSION_MAX, OP_VERSION_MIN};
pub use option_list::{OptionList, boolean};
pub use pace::Pace;
pub use peer::{
    DAEMON_PORT, Global, Peer, PeerState, Sweep, SweepChange, daemon_port, server_port,
    set_daemon_port,
};
pub use quota::{LimitKind, QUOTA_LIMITS_MAX, QuotaLimit, QuotaList};
pub use quoted::quoted;
pub use refusal::{CONFIRMATION_TIME, Refusal, errno};
pub use release::Release;
pub use rename::HostRename;
pub use replication::{ReplicationSession, ReplicationState, SecondaryVolume, is_misread_switch};
pub use schedule::{SCHEDULE, SCHEDULED, SnapshotInterval, SnapshotSchedule};
pub use snapshot::{UnownedBricks, VolumeSnapshot};
pub use snapshot_origin::{BrickMount, SnapshotOf, ZFS, ZFS_SNAPSHOTS};
pub use task::{Counts, DefragStatus, Progress, Task, TaskKind};
pub use two_states::effects_on_bricks;
pub use volume::{
    Credentials, MISSED_VERSIONS_MAX, NUFA, OPTIMIZE_IN_REBALANCE, RESTART_BY_HAND, SHARDING,
    SWITCH, Status, SweptVolume, ThinArbiter, Transport, Volume,
};
pub use word::is_volfile_word;
