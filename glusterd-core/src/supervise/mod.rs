//! Which processes should run on this node, and what is done until they do.
//!
//! What is wanted comes from the view alone; what is, from records of what this daemon started or
//! found. Pure functions compare (`brick`, `service`, `shd`), drivers act (`brick_work`,
//! `service_work`). A process that has died stays down until a change of the volume, a forced start or a
//! new daemon, as in stock. The exceptions are monitors of geo-replication (`replication`), services for which
//! writes wait, and bricks that have not come up yet (`brick_retry`).
//!
//! Facts: xlators/mgmt/glusterd/src/glusterd-utils.c:2077-2712, :6267-7070, glusterd-svc-mgmt.c,
//! glusterd-shd-svc.c, glusterd-svc-helper.c (v10.3).

mod attach;
mod barrier;
mod bitrot_pause;
mod brick;
mod brick_ends;
mod brick_retry;
mod brick_work;
mod connectors;
mod counters;
mod counting;
mod crash_report;
mod detach_crashes;
mod disk_reads;
mod early_stops;
mod first_quorum;
mod folder_history;
mod index_heal;
mod launch;
mod lost_disk;
mod missed_folders;
mod mounts;
mod neighbours;
mod newer_volumes;
mod notices;
mod outdated_work;
pub mod ports;
mod process_client;
mod process_memory;
mod process_work;
mod proxies;
mod rebalance;
mod rebalance_work;
mod record;
mod reload;
mod renamed;
mod replication;
mod replication_silence;
mod replication_status;
mod replication_trouble;
mod replication_work;
mod retired;
mod retry_pause;
mod rsync;
#[cfg(test)]
pub(crate) mod sample;
mod service;
mod service_work;
mod serving;
mod session_trouble;
mod sharing;
mod shd;
mod shd_work;
mod signer_work;
mod signers;
mod start_notes;
mod statistics;
mod strays;
mod supervisor;
mod swapped;
mod turns;
mod unanswered_stops;
mod unnamed;
mod volume_notes;

pub use barrier::BarrierError;
pub use connectors::Connectors;
pub use disk_reads::{DISK_TIMEOUT, DiskReads, disk_of};
pub use folder_history::forget_folders;
pub use launch::{LaunchSettings, ValgrindTool};
pub use lost_disk::{LOST_DISK, lost_disk};
pub use newer_volumes::{MemberVolumes, VolumeBricks};
pub use process_client::{ProcessCall, ProcessClient, SocketClient};
pub use process_memory::former_processes;
pub use rebalance::{COMMAND_STATUS, COMMAND_STOP, task_of};
pub use record::{BrickKey, Running};
pub use reload::volfile_ending;
pub use replication_status::{BrickWorker, WorkerReport};
pub use replication_trouble::TroubledSession;
pub use service::{
    BITD, QUOTAD, SCRUB, SELF_HEAL, SERVICES, SNAPD, ServiceKind, daemons_of, self_heal_enabled,
    service_log,
};
pub use serving::Failure;
pub use session_trouble::SessionTrouble;
pub use start_notes::FixedAtStart;
pub use supervisor::{CallFailed, DeadProcess, ObservedRebalance, Supervisor};
pub use swapped::swapped_with;
pub use turns::Turns;
