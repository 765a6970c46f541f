//! Files with a pool's records.

use anyhow::ensure;
use std::fs;
use std::io::{Read, Write};
use std::path::Path;

/// Bytes a dump may have. Each snapshot has its volume's bricks and quota limits, and a volume may have hundreds.
const DUMP_MAX: u64 = 2 << 30;

/// Passwords of volumes are in it, so it is for root alone; a file that was there stays whole
/// until the new one is.
///
/// # Errors
/// It cannot be written.
pub fn save(path: &Path, text: &str) -> std::io::Result<()> {
    let folder = path.parent().filter(|it| *it != Path::new("")).unwrap_or(Path::new("."));
    // Several nodes may save to one shared folder at the same time.
    let mut fresh = tempfile::Builder::new().prefix(".glusterd-dump.").tempfile_in(folder)?;
    fresh.write_all(text.as_bytes())?;
    fresh.as_file().sync_all()?;
    fresh.persist(path)?;
    fs::File::open(folder)?.sync_all()
}

/// [`save`] would replace a link, a device or a pipe, and write nothing to it.
///
/// # Errors
/// Something else than a regular file is at `path`.
pub fn refuse_special_file(path: &Path) -> anyhow::Result<()> {
    ensure!(
        fs::symlink_metadata(path).ok().is_none_or(|about| about.is_file()),
        "it is no regular file. Of a link name the target; without a file the dump is printed"
    );
    Ok(())
}

/// # Errors
/// It cannot be read, or is no dump by its length.
pub fn load(path: &Path) -> anyhow::Result<String> {
    let mut text = String::new();
    fs::File::open(path)?.take(DUMP_MAX + 1).read_to_string(&mut text)?;
    ensure!(text.len() as u64 <= DUMP_MAX, "longer than {DUMP_MAX} bytes");
    Ok(text)
}
