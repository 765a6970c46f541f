//! Files of the tree: written whole or not at all, removed when nothing names them.
//!
//! Knows paths and bytes, nothing of volumes. Files are 0600 as stock's, folders 0755.

use crate::model::utf8_or_latin1;
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// File names in one folder.
pub(super) type Names = BTreeSet<String>;

/// Longest file that is read back.
const BYTES_MAX: u64 = 64 << 20;

/// Makes the file say `text`; whether it did not before. Missing folders are made.
pub(super) fn put(path: &Path, text: impl AsRef<[u8]>) -> io::Result<bool> {
    replace(path, text.as_ref(), |_| Ok(()))
}

/// The same, and a power cut leaves the former text or the new one.
pub(super) fn put_whole(path: &Path, text: impl AsRef<[u8]>) -> io::Result<bool> {
    replace(path, text.as_ref(), fs::File::sync_data)
}

/// The same, and the file survives a power cut from here on.
pub(super) fn put_synced(path: &Path, text: impl AsRef<[u8]>) -> io::Result<bool> {
    let changed = replace(path, text.as_ref(), fs::File::sync_all)?;
    if changed {
        sync(path.parent().unwrap_or(path))?;
    }
    Ok(changed)
}

/// Flushes a file, or the names in a folder. Gone already is fine.
pub(super) fn sync(path: &Path) -> io::Result<()> {
    match fs::File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        opened => opened?.sync_all(),
    }
}

fn replace(
    path: &Path,
    text: &[u8],
    before_rename: impl FnOnce(&fs::File) -> io::Result<()>,
) -> io::Result<bool> {
    let same = fs::metadata(path)
        .is_ok_and(|meta| meta.is_file() && meta.len() == text.len() as u64)
        && fs::read(path).is_ok_and(|old| old == text);
    if same {
        return Ok(false);
    }
    let beside = beside(path);
    let open = || {
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true).mode(0o600).open(&beside)
    };
    let mut file = match open() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            make(path.parent().unwrap_or(path))?;
            open()?
        }
        opened => opened?,
    };
    let written = file
        .write_all(text)
        .and_then(|()| before_rename(&file))
        .and_then(|()| fs::rename(&beside, path));
    if written.is_err() {
        let _ = fs::remove_file(&beside);
    }
    written.map(|()| true)
}

/// `NAME.tmp` in the same folder.
fn beside(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".tmp");
    PathBuf::from(name)
}

pub(super) fn make(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o755).create(dir)
}

/// Whether there was one.
pub(super) fn remove(path: &Path) -> io::Result<bool> {
    match fs::remove_file(path) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Names in a folder that are text; none if there is no folder. Half-written files are left out.
pub(super) fn names(dir: &Path) -> Names {
    all_names(dir).filter(|name| !name.ends_with(".tmp")).collect()
}

/// Fails where [`names`] leaves out some of a folder that is there.
pub(super) fn check_listing(dir: &Path) -> io::Result<()> {
    match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        entries => entries?.try_for_each(|entry| entry.map(drop)),
    }
}

/// Those that [`names`] leaves out.
pub(super) fn half_written(dir: &Path) -> impl Iterator<Item = String> {
    all_names(dir).filter(|name| name.ends_with(".tmp"))
}

fn all_names(dir: &Path) -> impl Iterator<Item = String> + use<> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok())
}

/// Removes files that `ours` tells and `keep` does not; whether there were any. Folders are somebody else's, and stay.
///
/// # Errors
/// Of the first file that stays. The others are removed all the same.
pub(super) fn sweep(dir: &Path, keep: &Names, ours: impl Fn(&str) -> bool) -> io::Result<bool> {
    let left = names(dir).into_iter().filter(|name| ours(name) && !keep.contains(name));
    let files = left.map(|name| dir.join(name)).filter(|path| !path.is_dir());
    let removed = Vec::from_iter(files.map(|path| remove(&path)));
    removed.into_iter().try_fold(false, |any, removed| Ok(removed? || any))
}

/// Moves a folder to `target` in the trash, where [`clear`] removes it. Gone already is fine.
pub(super) fn move_to_trash(dir: &Path, target: &Path) -> io::Result<()> {
    if fs::symlink_metadata(dir).is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
        return Ok(());
    }
    make(target.parent().unwrap_or(target))?;
    if fs::symlink_metadata(target).is_ok() {
        fs::remove_dir_all(target)?;
    }
    match fs::rename(dir, target) {
        // Without `info` no daemon takes the rest for a volume or a snapshot.
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
            remove(&dir.join("info"))?;
            fs::remove_dir_all(dir)
        }
        moved => moved,
    }
}

/// Removes everything that [`move_to_trash`] has put there, also before a crash.
pub(super) fn clear(trash: &Path) -> io::Result<()> {
    for name in names(trash).iter().filter(|name| name.ends_with(".deleted")) {
        fs::remove_dir_all(trash.join(name))?;
    }
    Ok(())
}

/// A whole file as text. An empty one is none: a power cut left it.
///
/// # Errors
/// Also for one that is too long, or is not UTF-8 elsewhere than in free text.
pub(super) fn read(path: &Path) -> io::Result<String> {
    let bytes = match String::from_utf8(read_bytes(path)?) {
        Ok(text) => return Ok(text),
        Err(error) => error.into_bytes(),
    };
    let is_readable = |line: &[u8]| str::from_utf8(line).is_ok() || is_free_text(line);
    if let Some(at) = bytes.split(|byte| *byte == b'\n').position(|line| !is_readable(line)) {
        return Err(io::Error::other(format!("line {} is not UTF-8", at + 1)));
    }
    tracing::warn!(path = %path.display(), "text that is not UTF-8 is read as Latin-1");
    Ok(utf8_or_latin1(&bytes))
}

/// A snapshot's description, or an option that no translator reads. In a path or a name another byte would mean something else.
fn is_free_text(line: &[u8]) -> bool {
    line.starts_with(b"desc=") || line.starts_with(b"user.") && !line.starts_with(b"user.xlator.")
}

/// As [`read`], with an error that names the file.
pub(super) fn read_named(path: &Path) -> Result<String, String> {
    read(path).map_err(|error| format!("{}: {error}", path.display()))
}

/// # Errors
/// Also for a file that is too long.
pub(super) fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let length = fs::File::open(path)?.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if length as u64 > BYTES_MAX {
        return Err(io::Error::other("longer than any file of this kind"));
    }
    if length == 0 {
        return Err(io::Error::new(io::ErrorKind::NotFound, "the file is empty"));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_free_text_may_be_latin1() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read_as = |bytes: &[u8]| {
            fs::write(file.path(), bytes).unwrap();
            read(file.path()).unwrap_or_else(|error| error.to_string())
        };
        assert_eq!(read_as(b"status=2\ndesc=vor \xc4nderung\n"), "status=2\ndesc=vor Änderung\n");
        assert_eq!(read_as(b"user.a=\xfc\npath=/srv/\xfc\n"), "line 2 is not UTF-8");
    }

    #[test]
    fn a_file_is_written_once_and_with_its_folder() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a/b");
        assert!(put(&path, "x").unwrap());
        assert!(!put(&path, "x").unwrap());
        assert!(put(&path, "y").unwrap());
        assert_eq!(read(&path).unwrap(), "y");
        assert_eq!(names(&dir.path().join("a")).len(), 1);
    }

    #[test]
    fn a_failed_write_leaves_the_old_text_and_no_rest() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("b");
        fs::create_dir(&path).unwrap();
        assert!(put(&path, "x").is_err());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
