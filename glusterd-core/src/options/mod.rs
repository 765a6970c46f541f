//! What can be set on a volume or on the pool, and what follows from it.
//!
//! Data (`table`) and pure functions of volumes and options. No I/O, no translator graphs
//! (`volgen`); what needs the host or a graph comes in as a value or a closure.

mod address;
mod apply;
mod client_quorum;
mod conversions;
mod creation;
mod facts;
mod feature;
mod ganesha;
mod get;
mod help;
mod lookup;
mod map;
mod node;
pub mod number;
mod of_data;
mod of_process;
mod opt;
mod other_commands;
mod own;
mod pair_text;
mod pattern;
mod pool_keys;
mod protection;
mod reset;
mod rule;
mod running;
mod set;
mod starting;
mod sweep;
mod table;
mod unmapped;
mod user_translator;
mod value;

pub use address::{admits, admits_to_directory, directory_host_names, host_names};
pub use apply::{OptionChange, apply_set, switch_ganesha};
pub use client_quorum::{has_client_quorum, refuse_unreachable_quorum, takes_writes};
pub use conversions::check_conversion;
pub use creation::{refresh_op_versions, set_client_threads, set_creation_defaults};
pub use facts::{NodeFacts, OldClient};
pub use feature::{disable_bitrot, disable_quota, enable_bitrot, enable_inode_quota, enable_quota};
pub use ganesha::{EXPORTED, end_export, ganesha_is_on, is_exported};
pub use get::{Values, all_of_pool, all_of_volume, one_of_pool, one_of_volume};
pub use help::{escape_xml, help_text, help_xml};
pub use map::OptionMap;
pub use node::{TranslatorNode, check_nodes};
pub use of_data::{
    COMPRESSION, binding_options_apart, changes_expressions, is_bound_to_data, is_needed_by_files,
    layout_attribute, note_former_expressions, own_binding_options, rehashed_names,
    renamed_attribute, storage_rules, with_stale_attributes,
};
pub use of_process::{is_apart, process_options_apart};
pub use opt::{Declared, Opt, Range, Reset, Rule, Scope, Value};
pub use own::{MASTERS, OWN, PROMISED, is_own_key, master_names, rename_master};
pub use pattern::fits as fits_pattern;
pub use pool_keys::MAX_OP_VERSION;
pub use protection::{is_of_protection, keep_protection, lacking_protection};
pub use reset::{FAMILY, GRANULAR, ResetChange, ResetRequest, reset};
pub use running::{end_kept_values, may_crash, refuse_crash};
pub use set::{Graphs, Needs, PoolOptions, Set, Target, stage_set};
pub use starting::{start_faults, unfit_choices};
#[cfg(test)]
pub use sweep::RECORDS_MAX;
pub use sweep::{fit_one_change, take_in};
pub use table::TABLE;
pub use user_translator::user_translator;
pub use value::check_value;
