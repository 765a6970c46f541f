//! Upkeep that nobody asks for by a command: every node looks at the view and does what is missing.
//!
//! An activity takes no input but the view and what it observes, and may run twice or on two nodes at
//! once without harm: every write is guarded by what it was decided from. What one node can do for all
//! is left to the elected one. Nothing here talks to users.

mod closing;
mod dumps;
mod former_snapshots;
mod installed;
mod judge;
mod late_bricks;
mod leader;
mod own_vote;
mod repairs;
mod rewriting;
mod schedules;
mod sessions;
mod split_brain;
mod task_counts;
mod tracker;
mod trim;
mod unowned;

pub use dumps::DumpSchedule;
pub use former_snapshots::close_former_snapshots;
pub use installed::follow_release;
pub use late_bricks::start_late_bricks;
pub use leader::lead_upkeep;
pub use own_vote::keep_own_vote;
pub use repairs::{keep_services, keep_signers, prefer_connectors};
pub use sessions::tend_sessions;
pub use task_counts::keep_task_counts;
pub use tracker::TaskTracker;
pub use unowned::remove_unowned;
