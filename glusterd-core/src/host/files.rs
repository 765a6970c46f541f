//! Whole files, read and written by blocking calls.

use std::fs::{File, Metadata, OpenOptions, Permissions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::time::UNIX_EPOCH;

/// The kernel's own bound (XATTR_SIZE_MAX).
const XATTR_BYTES_MAX: usize = 64 << 10;
/// Entries of one folder that are listed; ours hold one per volume or brick.
const ENTRIES_MAX: usize = 100_000;

/// The names in a folder, in byte order.
pub(super) fn list(path: &str) -> io::Result<Vec<String>> {
    let entries = std::fs::read_dir(path)?.take(ENTRIES_MAX);
    let mut names =
        Vec::from_iter(entries.filter_map(|it| it.ok()?.file_name().into_string().ok()));
    names.sort_unstable();
    Ok(names)
}

/// The inode's number and its time of birth in nanoseconds; where the file system has no such times, its own id instead.
pub(super) fn identity(path: &str) -> io::Result<String> {
    let about = std::fs::metadata(path)?;
    Ok(match about.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok()) {
        Some(born) => format!("{} {}", about.ino(), born.as_nanos()),
        None => format!("{} {}", about.ino(), rustix::fs::statvfs(path)?.f_fsid),
    })
}

pub(super) async fn lstat_dir(path: &str) -> io::Result<()> {
    match tokio::fs::symlink_metadata(path).await?.is_dir() {
        true => Ok(()),
        false => Err(io::Error::from_raw_os_error(nix::libc::ENOTDIR)),
    }
}

pub(super) async fn is_same_folder(one: &str, other: &str) -> io::Result<bool> {
    let (one, other) = (tokio::fs::metadata(one).await?, tokio::fs::metadata(other).await?);
    Ok((one.dev(), one.ino()) == (other.dev(), other.ino()))
}

pub(super) fn unmount_lazily(path: &str) -> io::Result<()> {
    use rustix::mount::{UnmountFlags, unmount};
    Ok(unmount(path, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW)?)
}

/// Follows no link at the end of the path.
pub(super) fn xattr(path: &str, name: &str) -> io::Result<Vec<u8>> {
    let mut value = vec![0; XATTR_BYTES_MAX];
    let length = rustix::fs::lgetxattr(path, name, value.as_mut_slice())?;
    value.truncate(length);
    Ok(value)
}

/// Whether nobody but root, or the user that this process runs as, can read or change a file.
pub fn is_roots_alone(about: &Metadata) -> bool {
    let is_owner = about.uid() == 0 || about.uid() == nix::unistd::geteuid().as_raw();
    is_owner && about.mode() & 0o077 == 0
}

pub(super) async fn link_of_root(path: &str) -> io::Result<String> {
    if tokio::fs::symlink_metadata(path).await?.uid() != 0 {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    Ok(tokio::fs::read_link(path).await?.display().to_string())
}

/// Removes a folder with all that is in it, on its own file system; one that is not there is fine. Users of a volume can nest
/// folders deeper than `std::fs::remove_dir_all` has stack for, so `rm` does it.
pub(super) fn remove_tree(path: &str) -> io::Result<()> {
    let arguments = ["-rf", "--one-file-system", "--", path];
    let done = std::process::Command::new("/bin/rm").args(arguments).env("LC_ALL", "C").output()?;
    let said = String::from_utf8_lossy(&done.stderr);
    // The reason stands behind a path of any length.
    let why = said.lines().next().and_then(|line| line.rsplit(": ").next());
    match done.status.success() {
        true => Ok(()),
        false => Err(io::Error::other(why.unwrap_or("rm was ended").to_owned())),
    }
}

/// Has `fill` write `PATH.tmp`, and renames that. No link leads the text elsewhere, and no pipe makes the daemon wait.
fn write_beside(
    path: &str,
    mode: u32,
    fill: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    let (beside, flags) = (format!("{path}.tmp"), nix::libc::O_NOFOLLOW | nix::libc::O_NONBLOCK);
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(mode).custom_flags(flags);
    let written = fill(&mut options.open(&beside)?).and_then(|()| std::fs::rename(&beside, path));
    // Parts of dumps, each of which has another name, would keep a full disk full.
    written.inspect_err(|_| drop(std::fs::remove_file(&beside)))
}

/// Writes in place, and through no link: others may have been first with the name.
pub(super) fn overwrite(path: &str, bytes: &[u8], mode: u32) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(mode);
    options.custom_flags(nix::libc::O_NOFOLLOW | nix::libc::O_NONBLOCK).open(path)?.write_all(bytes)
}

/// A reader sees the old or the new text.
pub(super) fn replace(path: &str, bytes: &[u8]) -> io::Result<()> {
    write_beside(path, 0o666, |file| file.write_all(bytes))
}

/// Also through links. A pipe does not make the daemon wait.
pub(super) fn read(path: &str, bytes_max: u64) -> io::Result<Vec<u8>> {
    let file = OpenOptions::new().read(true).custom_flags(nix::libc::O_NONBLOCK).open(path)?;
    let mut bytes = Vec::new();
    file.take(bytes_max + 1).read_to_end(&mut bytes)?;
    match bytes.len() as u64 > bytes_max {
        true => Err(io::Error::new(io::ErrorKind::FileTooLarge, path)),
        false => Ok(bytes),
    }
}

pub(super) fn read_part(path: &str, offset: u64, bytes_max: u64) -> io::Result<(u64, Vec<u8>)> {
    let mut file = OpenOptions::new().read(true).custom_flags(nix::libc::O_NONBLOCK).open(path)?;
    let (length, mut bytes) = (file.metadata()?.len(), Vec::new());
    file.seek(SeekFrom::Start(offset))?;
    file.take(bytes_max).read_to_end(&mut bytes)?;
    Ok((length, bytes))
}

/// Whatever the power does, the file has the old text or the new one.
pub(super) fn replace_synced(path: &str, bytes: &[u8]) -> io::Result<()> {
    write_beside(path, 0o666, |file| file.write_all(bytes).and_then(|()| file.sync_all()))?;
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
    write_beside(path, 0o600, |file| {
        file.write_all(bytes)?;
        file.set_permissions(Permissions::from_mode(mode & 0o777))?;
        file.sync_all()
    })
}

/// Runs blocking work on a thread of its own.
pub(super) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        // The runtime ends, and drops the caller.
        Err(error) if error.is_cancelled() => std::future::pending().await,
        done => done.expect("blocking work does not panic"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn a_tree_of_any_depth_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        let [tree, next] = ["tree", "next"].map(|name| dir.path().join(name));
        std::fs::create_dir(&tree).unwrap();
        for _ in 0..20_000 {
            std::fs::create_dir(&next).unwrap();
            std::fs::rename(&tree, next.join("a")).unwrap();
            std::fs::rename(&next, &tree).unwrap();
        }
        (0..2).for_each(|_| remove_tree(tree.to_str().unwrap()).unwrap());
        assert!(!tree.exists());
    }

    #[test]
    fn links_and_pipes_lead_nowhere() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name).display().to_string();
        std::os::unix::fs::symlink(path("victim"), path("a.tmp")).unwrap();
        replace(&path("a"), b"x").unwrap_err();
        replace_synced(&path("a"), b"x").unwrap_err();
        write_with_mode(&path("a"), 0o600, b"x").unwrap_err();
        assert!(!Path::new(&path("victim")).exists());
        nix::unistd::mkfifo(path("pipe").as_str(), nix::sys::stat::Mode::S_IRWXU).unwrap();
        assert_eq!(read(&path("pipe"), 9).unwrap(), b"");
    }

    #[test]
    fn a_write_that_fails_leaves_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a").display().to_string();
        write_beside(&path, 0o600, |_| Err(io::ErrorKind::StorageFull.into())).unwrap_err();
        assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0);
    }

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
