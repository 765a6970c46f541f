//! How the daemon comes up and goes down: arguments, configuration, logging, daemonising, signals, limits.
//!
//! Knows nothing of volumes, RPC or coordination; what it hands on is [`Settings`] and a [`Lifecycle`].
//! A new setting is a field in `file_settings.rs`, its default in `settings.rs` and a commented line in
//! `packaging/glusterd.toml` (a test holds the three together).

mod args;
mod backup_settings;
mod brick_settings;
mod cmd_history;
mod command_once;
mod coordinator_args;
mod coordinator_settings;
mod daemonise;
mod directories;
mod file_settings;
mod fork;
mod http_settings;
mod lifecycle;
mod limits;
mod log_level;
mod log_line;
mod log_repeats;
mod log_sink;
mod log_target;
mod logging;
mod operator_args;
mod option_table;
mod pages;
mod remounts;
mod reserve;
mod settings;
mod signals;
mod start;
mod unit_settings;
mod usage;
mod valid_settings;
pub mod volfile;

pub use args::{Args, Invocation, XlatorOption, parse};
pub use cmd_history::CmdHistory;
pub use command_once::{CommandOnce, CommandOutput};
pub use coordinator_args::{CoordinatorCommand, RestoreFlags, Side};
pub use coordinator_settings::CoordinatorSettings;
pub use directories::has_node;
pub use http_settings::HttpSettings;
pub use lifecycle::{Lifecycle, Ready, show};
pub use limits::open_files;
pub use log_level::LogLevel;
pub use log_line::stamp;
pub use log_target::{LogFormat, LogTarget, Logger};
pub use logging::LogControl;
pub use operator_args::{BrickCommand, NodeCommand, OperatorCommand};
pub use settings::Settings;
pub use start::start;
pub use usage::UsageError;
