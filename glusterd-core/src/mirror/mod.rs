//! The tree under the working directory: the configuration in stock's own files.
//!
//! Written one way, from the cluster view; hook scripts, tools and upstream's tests read it. The
//! daemon itself believes it only while the coordinator is out of reach, to keep serving volfiles
//! and keep bricks up. It is also the way back: a stock daemon can start on it.
//! `text` and `parse` are pure, `tree` and `load` are the drivers.

mod backups;
mod beside_info;
mod copies;
mod disk;
mod keep;
mod load;
mod note;
pub mod parse;
mod pool_files;
pub mod quota;
pub mod replication;
mod snapshots;
pub mod text;
mod tree;
mod volfiles;
mod write_clock;

pub use backups::OutOfBackup;
pub use beside_info::{ChangedBesideInfo, beside_info};
pub use load::Loaded;
pub use note::{Changed, ChangedSnapshot, Changes, names_digest, options_state, volume_state};
pub use tree::{Damage, Mirror, Observed, Report};
pub use write_clock::{WRITE_LATE, WriteClock};
