//! Reads of `/proc`. A process that has ended gives nothing; only a shortage is an error. Facts: proc(5).

use super::shortage::{ResourceShortage, unless_short};
use std::fs::{self, DirEntry, File};
use std::io::Read;
use std::path::PathBuf;

/// The kernel keeps 15 bytes of a name, and adds a line break.
const NAME_BYTES_MAX: u64 = 64;

/// The first bytes of a file; none if it cannot be read for a reason of its own.
pub(super) fn read_start(path: &str, bytes_max: u64) -> Result<Vec<u8>, ResourceShortage> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|it| it.take(bytes_max).read_to_end(&mut bytes));
    Ok(unless_short(read)?.map(|_| bytes).unwrap_or_default())
}

fn entries(folder: &str) -> Result<impl Iterator<Item = DirEntry> + use<>, ResourceShortage> {
    Ok(unless_short(fs::read_dir(folder))?.into_iter().flatten().flatten())
}

/// The processes in `/proc`, or the threads in `/proc/PID/task`.
pub(super) fn ids_in(folder: &str) -> Result<Vec<i32>, ResourceShortage> {
    Ok(entries(folder)?.filter_map(|it| it.file_name().to_str()?.parse().ok()).collect())
}

/// Those of [`ids_in`] that have this name. Unlike a process's arguments, its name is read without a wait for its memory.
pub(super) fn ids_named(folder: &str, name: &str) -> Result<Vec<i32>, ResourceShortage> {
    let mut named = Vec::new();
    for id in ids_in(folder)? {
        let own = read_start(&format!("{folder}/{id}/comm"), NAME_BYTES_MAX)?;
        named.extend((own.trim_ascii_end() == name.as_bytes()).then_some(id));
    }
    Ok(named)
}

/// What a process has open, as the kernel names it.
pub(super) fn open_paths(pid: i32) -> Result<impl Iterator<Item = PathBuf>, ResourceShortage> {
    Ok(entries(&format!("/proc/{pid}/fd"))?.filter_map(|it| fs::read_link(it.path()).ok()))
}
