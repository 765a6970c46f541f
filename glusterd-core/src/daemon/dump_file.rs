//! Files with a pool's records.

use anyhow::ensure;
use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Bytes a dump may have. Each snapshot has its volume's bricks and quota limits, and a volume may have hundreds.
const DUMP_MAX: u64 = 2 << 30;

/// Passwords of volumes are in it, so it is for root alone; a file that was there stays whole
/// until the new one is.
///
/// # Errors
/// It cannot be written.
pub fn save(path: &Path, text: &str) -> std::io::Result<()> {
    let mut fresh = path.as_os_str().to_owned();
    fresh.push(".new");
    // One left over keeps whatever mode it has, so it must not be written to.
    match fs::remove_file(&fresh) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&fresh)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(&fresh, path)
}

/// # Errors
/// It cannot be read, or is no dump by its length.
pub fn load(path: &Path) -> anyhow::Result<String> {
    let mut text = String::new();
    fs::File::open(path)?.take(DUMP_MAX + 1).read_to_string(&mut text)?;
    ensure!(text.len() as u64 <= DUMP_MAX, "longer than {DUMP_MAX} bytes");
    Ok(text)
}
