//! Whole files, read and written by blocking calls.

use std::fs::{DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

/// Whether nobody but root, or the user that this process runs as, can read or change a file.
pub fn is_roots_alone(about: &Metadata) -> bool {
    let is_owner = about.uid() == 0 || about.uid() == nix::unistd::geteuid().as_raw();
    is_owner && about.mode() & 0o077 == 0
}

/// Where others can write, they may have been there first, with a link.
pub(super) fn is_folder_of_root(path: &Path) -> io::Result<bool> {
    let about = std::fs::symlink_metadata(path)?;
    Ok(about.is_dir() && about.uid() == 0)
}

/// `PermissionDenied` if there is a link, or something of another user.
pub(super) fn make_folder_of_root(path: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(0o755).create(path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    match is_folder_of_root(path)? {
        true => Ok(()),
        false => Err(io::Error::new(io::ErrorKind::PermissionDenied, "it is no folder of root's")),
    }
}

/// Whatever the power does, the file has the old text or the new one.
pub(super) fn replace_synced(path: &str, bytes: &[u8]) -> io::Result<()> {
    let beside = format!("{path}.tmp");
    let mut file = File::create(&beside)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    std::fs::rename(&beside, path)?;
    let folder = std::path::Path::new(path).parent().unwrap_or(std::path::Path::new("/"));
    File::open(folder)?.sync_all()
}

/// What the system says of a file, and its text: both of the same file, whoever exchanges it meanwhile. A link, a folder
/// or a device is `InvalidInput`.
pub(super) fn read_regular(path: &str, bytes_max: u64) -> io::Result<(Metadata, Vec<u8>)> {
    // Nobody can make the daemon wait with a pipe.
    let flags = nix::libc::O_NOFOLLOW | nix::libc::O_NONBLOCK;
    let opened = OpenOptions::new().read(true).custom_flags(flags).open(path);
    let file = opened.map_err(|error| match error.raw_os_error() {
        Some(nix::libc::ELOOP) => io::ErrorKind::InvalidInput.into(),
        _ => error,
    })?;
    let about = file.metadata()?;
    if !about.is_file() {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    let mut bytes = Vec::new();
    file.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    Ok((about, bytes))
}

/// The file's mode and text.
pub(super) fn read_with_mode(path: &str, bytes_max: u64) -> io::Result<(u32, Vec<u8>)> {
    let (about, bytes) = read_regular(path, bytes_max)?;
    Ok((about.mode() & 0o777, bytes))
}

/// Without links; a path that does not exist comes back as it is.
pub(super) fn real_path(path: &str) -> io::Result<String> {
    match std::fs::canonicalize(path) {
        Ok(real) => real
            .into_os_string()
            .into_string()
            .map_err(|_| io::Error::new(io::ErrorKind::InvalidData, "the path is not UTF-8")),
        Err(err) if err.kind() == io::ErrorKind::NotFound => Ok(path.to_owned()),
        Err(err) => Err(err),
    }
}

/// A reader sees the old or the new text, and nobody whom the mode keeps out sees any.
pub(super) fn write_with_mode(path: &str, mode: u32, bytes: &[u8]) -> io::Result<()> {
    let beside = format!("{path}.tmp");
    let mut options = OpenOptions::new();
    let mut file = options.write(true).create(true).truncate(true).mode(0o600).open(&beside)?;
    file.write_all(bytes)?;
    file.set_permissions(Permissions::from_mode(mode & 0o777))?;
    file.sync_all()?;
    std::fs::rename(beside, path)
}

/// Runs blocking work on a thread of its own.
pub(super) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.expect("blocking work does not panic")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_has_the_mode_and_the_text() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name).display().to_string();
        write_with_mode(&path("a"), 0o640, b"abc").unwrap();
        assert_eq!(read_with_mode(&path("a"), 3).unwrap(), (0o640, b"abc".to_vec()));
        assert!(read_with_mode(&path("a"), 2).is_err());
        std::os::unix::fs::symlink(path("a"), path("b")).unwrap();
        assert_eq!(read_with_mode(&path("b"), 3).unwrap_err().kind(), io::ErrorKind::InvalidInput);
    }
}
