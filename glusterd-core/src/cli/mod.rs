//! The commands of the stock `gluster` program: a file per family, a row per command.
//!
//! A command parses its dict, decides on one change and writes the reply; `ops` drives it. One of stock's has a row
//! in `table`; for one of our own see CONTRIBUTING.md.

mod absent_daemons;
mod add_brick;
mod address_family;
mod bitrot;
mod brick_mounts;
mod brick_needs;
mod brick_translators;
mod bricks;
mod client_work;
mod common;
mod compression;
mod conflicting_files;
mod corrupted_files;
mod create;
mod delete;
mod detach;
mod exports;
mod flush;
mod folder_attributes;
mod former_bricks;
mod ganesha;
mod get;
mod graphs;
mod heal;
mod hosts;
mod info;
mod last_copy;
mod leaving_sets;
mod masters;
mod missing_mounts;
mod motion;
#[cfg(test)]
mod motion_tests;
mod new_copies;
mod option_checks;
mod options_in_motion;
pub mod peers;
mod placing;
mod probe;
mod quota;
mod rebalance;
mod rehashed_files;
mod relayed_mounts;
mod remove_brick;
mod remove_layout;
mod rename_node;
mod replace_brick;
mod replacement_marks;
mod replication;
mod replication_workers;
mod reset;
mod restarted;
mod root_attributes;
mod second_names;
mod second_set;
mod set;
mod shards;
mod shared_process;
mod small;
mod snapshot;
mod stale_attributes;
mod start;
mod state;
mod state_text;
mod stats;
mod status;
mod status_rows;
mod staying_bricks;
mod stop;
mod stopped_copy;
mod sync;
mod system;
mod table;
mod thin_arbiter;
#[cfg(test)]
mod transcripts;
mod trend;
mod unhealed;
mod unmoved_files;
mod unreached;
mod upkeep;
mod wish;

pub use bitrot::op as bitrot_form;
pub use client_work::{HEAL_TOOL, OUTPUT, QUOTA_USAGE, REPLICATION_KEYS};
pub use detach::why_service_needs;
pub use heal::{IF_HEALED, op as heal_form};
pub use hosts::refuse_unknown_host;
pub use quota::form as quota_form;
pub use rename_node::RENAME_NODE;
pub use replace_brick::REFUSES_ROOT_DEVICE;
pub use replication::form as replication_form;
pub use replication_workers::{REPLICATION_WORKERS, ShownWorker};
pub use snapshot::{
    AUTO_DELETE, SNAPSHOT_SETTINGS, SnapshotLimits, auto_deleted, form as snapshot_form,
};
pub use status::{flag as status_flag, refuse_costly_status};
pub use table::{CommandRow, ROWS, row};
pub use trend::{TREND, VOLUME_TREND};
pub use upkeep::BARRIER;
pub use wish::WISH_VOLUME;
