//! Folders in which root trusts what it finds, though others could write there before. All calls block.

use super::files::list;
use nix::libc::EACCES;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::mount::{UnmountFlags, unmount};
use std::ffi::OsStr;
use std::fs::{DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use uuid::Uuid;
use uuid::fmt::Hyphenated;

/// How the name of an entry begins that others could write to. A uuid follows, and the beginning of its former name.
const RENAMED: &str = "not-roots.";
const KEPT_NAME_BYTES_MAX: usize = 200;
/// Twice as many as `fusermount` lets users have by default.
const USER_MOUNTS_MAX: usize = 2000;
/// Tries at making a folder whose name a user takes each time.
const CLAIMS_MAX: usize = 1000;
/// The bits of a mode that let the group and all others write.
const OPEN: u32 = 0o022;
/// The sticky bit, which has no effect on a folder that is closed. There it says that entries of others may be left.
const UNFINISHED: u32 = 0o1000;

/// Where others can write, they may have been there first, with a link.
pub(super) fn is_folder_of_root(path: &Path) -> io::Result<bool> {
    let about = std::fs::symlink_metadata(path)?;
    Ok(about.is_dir() && about.uid() == 0)
}

/// A folder in which root alone writes. If others could, they cannot any more, and what they have put there is renamed.
///
/// # Errors
/// `PermissionDenied` if there is a link, or something of another user, in its place. Others: an entry cannot be renamed, which the next
/// call tries again.
pub fn make_folder_of_root(path: &Path) -> io::Result<()> {
    past_mounts_of_users(path, || close(path))
}

/// Makes a folder of root's in a sticky one. A name that is only looked at, and found missing, can be taken before root makes it.
///
/// # Errors
/// It cannot be made, or what somebody else has put there cannot be renamed.
pub fn claim_folder(folder: &Path) -> io::Result<()> {
    past_mounts_of_users(folder, || claim(folder))
}

fn claim(folder: &Path) -> io::Result<()> {
    for _ in 0..CLAIMS_MAX {
        let step = match std::fs::symlink_metadata(folder) {
            Ok(found) if found.uid() == 0 && !found.is_symlink() => return Ok(()),
            Ok(_) => rename_aside(folder),
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Err(_) => DirBuilder::new().mode(0o755).create(folder),
        };
        // Somebody has made or removed his entry since the look.
        if let Err(error) = step
            && !matches!(error.kind(), io::ErrorKind::AlreadyExists | io::ErrorKind::NotFound)
        {
            return Err(error);
        }
    }
    Err(io::Error::other(format!("somebody makes {} again and again", folder.display())))
}

/// Does `work` on `path`, and again while it fails for a file system that a user has mounted there. Whoever may write to a folder can do
/// that with FUSE. Root is then refused even a look at the path, and would trust the folder below once he has unmounted it.
///
/// # Errors
/// The last one of `work`.
pub(super) fn past_mounts_of_users(
    path: &Path,
    work: impl Fn() -> io::Result<()>,
) -> io::Result<()> {
    let is_hidden =
        || std::fs::symlink_metadata(path).is_err_and(|it| it.raw_os_error() == Some(EACCES));
    for _ in 0..USER_MOUNTS_MAX {
        let outcome = work();
        if outcome.is_ok()
            || !is_hidden()
            || unmount(path, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW).is_err()
        {
            return outcome;
        }
        tracing::warn!(path = %path.display(), "a user's mount in a place of root's is detached");
    }
    work()
}

fn close(path: &Path) -> io::Result<()> {
    // On a frozen file system `mkdir` waits also for a folder that is there.
    if std::fs::symlink_metadata(path).is_err() {
        match DirBuilder::new().mode(0o755).create(path) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
            _ => {}
        }
    }
    if !is_folder_of_root(path)? {
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, "it is no folder of root's"));
    }
    let mode = std::fs::metadata(path)?.mode() & 0o7777;
    if mode & (OPEN | UNFINISHED) == 0 {
        return Ok(());
    }
    std::fs::set_permissions(path, Permissions::from_mode(mode & !OPEN | UNFINISHED))?;
    let mut entries = std::fs::read_dir(path)?.collect::<io::Result<Vec<_>>>()?;
    // A user can mount something on an entry, which then gives errors or hangs. Links cannot be mounted on, and go first.
    entries.sort_by_key(|entry| !entry.file_type().is_ok_and(|it| it.is_symlink()));
    // Some callers go on after an error, so that must not leave other entries as they are.
    let outcomes = Vec::from_iter(
        entries.iter().map(|it| past_mounts_of_users(&it.path(), || rename_if_of_others(it))),
    );
    // A call at the same time may have renamed an entry.
    let is_gone =
        |it: &io::Result<()>| it.as_ref().is_err_and(|it| it.kind() == io::ErrorKind::NotFound);
    outcomes.into_iter().filter(|it| !is_gone(it)).collect::<io::Result<()>>()?;
    std::fs::set_permissions(path, Permissions::from_mode(mode & !(OPEN | UNFINISHED)))
}

/// As [`make_folder_of_root`], for a folder of which no entry is needed. If others could write in it, an empty one takes its place in
/// one step, however many entries they have made. A mount point cannot be exchanged, so its entries are renamed.
///
/// # Errors
/// Those of [`make_folder_of_root`].
pub(super) fn renew_folder_of_root(path: &Path) -> io::Result<()> {
    past_mounts_of_users(path, || {
        let is_open = match std::fs::symlink_metadata(path) {
            Ok(it) => it.is_dir() && it.uid() == 0 && it.mode() & OPEN != 0,
            Err(error) if error.kind() == io::ErrorKind::NotFound => false,
            Err(error) => return Err(error),
        };
        if is_open && let Err(error) = exchange_for_empty(path) {
            tracing::warn!(path = %path.display(), %error, "a folder that others can write to is not exchanged");
        }
        close(path)
    })
}

/// The folder is never missing: a brick would make it again, open to all.
fn exchange_for_empty(path: &Path) -> io::Result<()> {
    let aside = aside_of(path);
    DirBuilder::new().mode(0o755).create(&aside)?;
    if let Err(error) = renameat_with(CWD, path, CWD, &aside, RenameFlags::EXCHANGE) {
        std::fs::remove_dir(&aside)?;
        return Err(error.into());
    }
    log_renamed(path, &aside);
    std::fs::set_permissions(&aside, Permissions::from_mode(0o700))
}

fn rename_if_of_others(entry: &std::fs::DirEntry) -> io::Result<()> {
    // Others can also move something of root's here that they may write to.
    let about = entry.metadata()?;
    if about.uid() == 0 && (about.is_symlink() || about.mode() & OPEN == 0) {
        return Ok(());
    }
    rename_aside(&entry.path())
}

/// Gives an entry that others have made, or can write to, a name that no program looks for.
///
/// # Errors
/// Those of the renaming.
pub(super) fn rename_aside(entry: &Path) -> io::Result<()> {
    let aside = aside_of(entry);
    std::fs::rename(entry, &aside).map(|()| log_renamed(entry, &aside))
}

fn aside_of(entry: &Path) -> PathBuf {
    let name = entry.file_name().unwrap_or_default();
    entry.with_file_name(format!("{RENAMED}{}{}", Uuid::new_v4(), ending(name)))
}

fn log_renamed(entry: &Path, aside: &Path) {
    tracing::warn!(entry = %entry.display(), aside = %aside.display(), "others have made it or can write to it, so it is renamed");
}

/// Where [`make_folder_of_root`] has put an entry that was at `path`, if it has.
pub fn renamed_entry(path: &Path) -> Option<PathBuf> {
    let (folder, ending) = (path.parent()?, ending(path.file_name()?));
    let is_it = |name: &String| {
        let rest = name.strip_prefix(RENAMED);
        rest.and_then(|rest| rest.get(Hyphenated::LENGTH..)) == Some(&ending)
    };
    Some(folder.join(list(folder.to_str()?).ok()?.into_iter().find(is_it)?))
}

/// What a renamed entry keeps of its name. Nobody may prevent the renaming by a name that is too long.
fn ending(name: &OsStr) -> String {
    let name = name.to_string_lossy();
    let fits = |(at, it): &(usize, char)| at + it.len_utf8() <= KEPT_NAME_BYTES_MAX;
    format!(".{}", String::from_iter(name.char_indices().take_while(fits).map(|(_, it)| it)))
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use std::fs::File;

    /// Runs `test` with a mount table of its own, in which a user has mounted a file system of FUSE on each of the `folders`.
    pub fn with_mounts_of_a_user(folders: &[&Path], test: impl FnOnce() + Send) {
        use nix::mount::{MsFlags, mount};
        use std::os::fd::AsRawFd;
        let run = || {
            nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNS).unwrap();
            mount(
                None::<&str>,
                "/",
                None::<&str>,
                MsFlags::MS_REC | MsFlags::MS_PRIVATE,
                None::<&str>,
            )
            .unwrap();
            for folder in folders {
                let device =
                    std::fs::File::options().read(true).write(true).open("/dev/fuse").unwrap();
                let options = format!(
                    "fd={},rootmode=40000,user_id=12345,group_id=12345",
                    device.as_raw_fd()
                );
                mount(Some("user"), *folder, Some("fuse"), MsFlags::empty(), Some(&*options))
                    .unwrap();
            }
            test();
        };
        std::thread::scope(|scope| drop(scope.spawn(run)));
    }

    /// As `gluster-mountbroker setup` leaves the folder of replication, and a member of its group has been there.
    #[test]
    fn a_folder_of_root_holds_nothing_of_others() {
        let dir = tempfile::tempdir().unwrap();
        let [own, planted, moved] = ["own", "session", "logs"].map(|name| dir.path().join(name));
        for (folder, mode) in [(&own, 0o755), (&planted, 0o755), (&moved, 0o770)] {
            std::fs::create_dir(folder).unwrap();
            std::fs::set_permissions(folder, Permissions::from_mode(mode)).unwrap();
        }
        std::os::unix::fs::chown(&planted, Some(12345), None).unwrap();
        std::fs::set_permissions(&dir, Permissions::from_mode(0o770)).unwrap();
        make_folder_of_root(dir.path()).unwrap();
        assert_eq!(std::fs::metadata(&dir).unwrap().mode() & 0o7777, 0o750);
        assert_eq!((own.exists(), planted.exists(), moved.exists()), (true, false, false));
    }

    /// A flag of the entry prevents the renaming. A crash in the middle of the first call leaves the same state.
    #[test]
    fn an_entry_that_could_not_be_renamed_is_renamed_at_the_next_call() {
        use rustix::fs::{IFlags, ioctl_getflags, ioctl_setflags};
        let dir = tempfile::tempdir().unwrap();
        let planted = dir.path().join("session");
        std::fs::create_dir(&planted).unwrap();
        std::os::unix::fs::chown(&planted, Some(12345), None).unwrap();
        std::fs::set_permissions(&dir, Permissions::from_mode(0o770)).unwrap();
        let opened = File::open(&planted).unwrap();
        let flags = ioctl_getflags(&opened).unwrap();
        ioctl_setflags(&opened, flags | IFlags::IMMUTABLE).unwrap();
        let first = make_folder_of_root(dir.path());
        ioctl_setflags(&opened, flags).unwrap();
        first.unwrap_err();
        make_folder_of_root(dir.path()).unwrap();
        assert!(!planted.exists());
        assert_eq!(std::fs::metadata(&dir).unwrap().mode() & 0o7777, 0o750);
    }

    #[test]
    fn an_open_folder_is_exchanged_with_all_that_is_in_it() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("stats");
        renew_folder_of_root(&folder).unwrap();
        std::fs::write(folder.join("file"), "").unwrap();
        renew_folder_of_root(&folder).unwrap();
        assert!(folder.join("file").exists());

        std::fs::set_permissions(&folder, Permissions::from_mode(0o777)).unwrap();
        renew_folder_of_root(&folder).unwrap();
        let mode = |path: &Path| path.metadata().unwrap().mode() & 0o7777;
        assert_eq!((mode(&folder) & OPEN, folder.read_dir().unwrap().count()), (0, 0));
        let former = renamed_entry(&folder).unwrap();
        assert_eq!((mode(&former), former.join("file").exists()), (0o700, true));
    }

    #[test]
    fn a_users_mount_keeps_no_folder_open_and_no_entry_in_its_place() {
        for make in [make_folder_of_root, renew_folder_of_root] {
            let dir = tempfile::tempdir().unwrap();
            let [folder, planted] = ["open", "open/planted"].map(|name| dir.path().join(name));
            std::fs::create_dir_all(&planted).unwrap();
            std::os::unix::fs::chown(&planted, Some(12345), None).unwrap();
            std::fs::set_permissions(&folder, Permissions::from_mode(0o777)).unwrap();
            with_mounts_of_a_user(&[&planted, &folder], || make(&folder).unwrap());
            assert_eq!((folder.metadata().unwrap().mode() & OPEN, planted.exists()), (0, false));
        }
    }
}
