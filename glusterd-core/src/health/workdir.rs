//! What the usage of its file system says of the daemon's working directory.
//!
//! Pure.

use crate::host::BrickUsage;
use std::io;

/// With less room the working directory counts as full.
const WORKDIR_BYTES_MIN: u64 = 1 << 20;
const WORKDIR_INODES_MIN: u64 = 20;

/// Why it cannot be written, as words that follow "the disk".
pub(super) fn trouble(usage: io::Result<BrickUsage>) -> Option<String> {
    match usage {
        Ok(usage) if usage.is_read_only => Some("is read-only".to_owned()),
        Ok(usage) => is_full(&usage).then(|| "is full".to_owned()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => Some(format!("fails: {error}")),
    }
}

/// Whether the working directory lacks room for a change.
fn is_full(usage: &BrickUsage) -> bool {
    usage.total_bytes > 0 && usage.free_bytes < WORKDIR_BYTES_MIN
        || usage.total_inodes > 0 && usage.free_inodes < WORKDIR_INODES_MIN
}
