//! The folders a daemon finds when it starts; which, and with what rights, is a table.
//!
//! Facts: glusterd.c:1477-1800 (v10.3).

use crate::model::{BTRFS_MOUNTS, SNAPSHOT_MOUNTS};
use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileTypeExt, MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

use super::settings::Settings;
use crate::host::{HOOK_EVENTS, claim_folder, limit_new_entries, make_folder_of_root};

/// Of a folder with many users: each removes and renames what is his own.
const STICKY: u32 = 0o1000;

/// Below the log directory.
const LOGS: &[&str] = &["", "bricks", "geo-replication", "geo-replication-secondaries/mbr"];
/// Below the working directory.
const WORK: &[&str] = &[
    "",
    "vols",
    "snaps",
    "peers",
    "bitd",
    "scrub",
    "glustershd",
    "quotad",
    "groups",
    "geo-replication",
    // `glusterfind` puts its keys there, and Debian's package leaves it out.
    "glusterfind/.keys",
];
/// Below the run directory.
const RUN: &[&str] =
    &["", "vols", "bitd", "scrub", "quotad", "shd", "tmp", "multiplexed", "services"];
/// Fixed paths, whatever the settings say (processes.md 18, trap 1 of stock).
const FIXED: &[&str] = &["/var/run/gluster", "/var/lib/glusterd/ss_brick"];
/// Where snapshots are mounted; the first two are the same folder, unless `/var/run` is one of its own.
const SNAPSHOTS: [&str; 3] = [SNAPSHOT_MOUNTS, "/var/run/gluster/snaps", BTRFS_MOUNTS];

/// Debian's packages let the group `gluster` write there, for what its members dump.
const RUN_FOLDERS: [&str; 2] = ["/run/gluster", "/var/run/gluster"];

/// Whether a daemon, this one or stock's, has run with this working directory.
pub fn has_node(workdir: &Path) -> bool {
    workdir.join("glusterd.info").exists()
}

/// Makes what is missing. `can_lack_logs`: the daemon runs without folders for logs, too.
///
/// # Errors
/// The first folder that cannot be made, with the reason.
pub fn create(settings: &Settings, can_lack_logs: bool) -> Result<(), String> {
    for path in RUN_FOLDERS {
        if let Err(error) = guard(Path::new(path)) {
            tracing::warn!(path, %error, "others can exchange what lies there");
        }
    }
    for path in wanted(settings) {
        match make(&path) {
            Err(error) if can_lack_logs && path.starts_with(&settings.logdir) => {
                tracing::warn!("{error}");
            }
            made => made?,
        }
    }
    for path in RUN_FOLDERS {
        if let Err(error) = close_sockets(Path::new(path)) {
            tracing::warn!(path, %error, "users may be able to call the changelogs of bricks there");
        }
    }
    // `gluster-mountbroker setup` lets a group write there, and the settings of sessions name programs that root runs.
    let sessions = settings.workdir.join("geo-replication");
    if let Err(error) = make_folder_of_root(&sessions) {
        tracing::warn!(path = %sessions.display(), %error, "others may be able to exchange what lies there");
    }
    SNAPSHOTS.iter().try_for_each(|path| make_private(Path::new(path)))
}

/// Whoever may write there adds entries of his own, and does not exchange those that root trusts: pid files, sockets, folders.
/// What somebody else has put in the place of a folder is renamed.
fn guard(path: &Path) -> io::Result<()> {
    let Ok(found) = fs::metadata(path) else { return Ok(()) };
    if found.uid() != 0 {
        chown(path, Some(0), None)?;
    }
    if found.mode() & 0o022 != 0 && found.mode() & STICKY == 0 {
        fs::set_permissions(path, Permissions::from_mode(found.mode() & 0o777 | STICKY))?;
    }
    let names = RUN.iter().chain(&["snaps", "btrfs"]).filter(|name| !name.is_empty());
    // What a user has done to one name must not leave the others to him.
    let claims = names.map(|name| claim_folder(&path.join(name)));
    Vec::from_iter(claims).into_iter().collect()
}

/// A brick that runs has the umask 0 when it makes the socket of its changelog, and whoever calls there can keep it from telling
/// replication and the signer of changes.
///
/// Facts: xlators/features/changelog/src/changelog.c:2519, changelog-ev-handle.c:178 (v10.3).
fn close_sockets(folder: &Path) -> io::Result<()> {
    let limited = limit_new_entries(folder);
    for entry in fs::read_dir(folder)?.flatten() {
        // Nobody else can exchange an entry of root's here.
        let is_open = |it: fs::Metadata| {
            it.uid() == 0 && it.file_type().is_socket() && it.mode() & 0o022 != 0
        };
        if entry.file_name().to_string_lossy().starts_with("changelog-")
            && entry.metadata().is_ok_and(is_open)
        {
            fs::set_permissions(entry.path(), Permissions::from_mode(0o755))?;
        }
    }
    limited
}

/// For root alone: a snapshot shows what lay below folders that others could not enter. Stock's daemon has left it open.
fn make_private(path: &Path) -> Result<(), String> {
    make(path)?;
    let closed = fs::symlink_metadata(path).and_then(|found| match found.uid() {
        0 => fs::set_permissions(path, Permissions::from_mode(0o700)),
        _ => Err(io::Error::other("it is not root's")),
    });
    closed.map_err(|error| {
        format!("directory {} cannot be closed to others: {error}", path.display())
    })
}

fn wanted(settings: &Settings) -> Vec<PathBuf> {
    // Through its components a path loses the slash that joining "" leaves behind.
    let path = |root: &Path, name: &str| root.join(name).components().collect::<PathBuf>();
    let below =
        |root: &Path, names: &[&str]| names.iter().map(|name| path(root, name)).collect::<Vec<_>>();
    let hooks = settings.workdir.join("hooks/1");
    let hooks =
        HOOK_EVENTS.iter().flat_map(|op| [hooks.join(op).join("pre"), hooks.join(op).join("post")]);
    let mut all = below(&settings.logdir, LOGS);
    all.extend(below(&settings.workdir, WORK));
    all.extend(hooks);
    all.extend(below(&settings.rundir, RUN));
    all.extend(settings.sockfile.parent().map(Path::to_path_buf));
    all.extend(FIXED.iter().map(PathBuf::from));
    all
}

fn make(path: &Path) -> Result<(), String> {
    let made = DirBuilder::new().recursive(true).mode(0o755).create(path);
    made.map_err(|error| format!("directory {} cannot be made: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::super::args::Args;
    use super::super::settings::{self, Sources};
    use super::*;

    #[test]
    fn the_list_covers_what_stock_makes() {
        let all = wanted(&settings::merge(&Args::default(), Sources::default()).unwrap());
        for path in [
            "/var/lib/glusterd/hooks/1/gsync-create/post",
            "/var/lib/glusterd/vols",
            "/var/log/glusterfs/bricks",
            "/var/run/gluster/quotad",
        ] {
            assert!(all.contains(&PathBuf::from(path)), "{path}");
        }
    }

    #[test]
    fn snapshots_are_closed_to_others_wherever_they_are_found() {
        let dir = tempfile::tempdir().unwrap();
        let snaps = dir.path().join("snaps");
        make(&snaps).unwrap();
        make_private(&snaps).unwrap();
        assert_eq!(fs::metadata(&snaps).unwrap().permissions().mode() & 0o777, 0o700);
    }

    /// As a package lets a group write there, and a member of it has been quicker than the daemon.
    #[test]
    fn what_others_may_write_holds_nothing_that_they_exchange() {
        let dir = tempfile::tempdir().unwrap();
        let (run, victim) = (dir.path().join("run"), dir.path().join("victim"));
        for folder in [&run, &victim, &run.join("quotad")] {
            make(folder).unwrap();
        }
        fs::set_permissions(&run, Permissions::from_mode(0o775)).unwrap();
        let planted = ["vols", "shd", "btrfs"].map(|name| run.join(name));
        planted.iter().for_each(|link| std::os::unix::fs::symlink(&victim, link).unwrap());
        guard(&run).unwrap();
        assert_eq!(fs::metadata(&run).unwrap().mode() & 0o7777, 0o1775);
        assert!(
            planted.iter().all(|link| fs::symlink_metadata(link).unwrap().is_dir()),
            "set aside"
        );
        // One that was missing is not left for others to make.
        assert!(run.join("snaps").is_dir());
        let entries = fs::read_dir(&run).unwrap().count();
        guard(&run).unwrap();
        assert_eq!(fs::read_dir(&run).unwrap().count(), entries);
    }

    #[test]
    fn a_users_mount_keeps_no_name_for_him() {
        let dir = tempfile::tempdir().unwrap();
        let planted = dir.path().join("vols");
        make(&planted).unwrap();
        chown(&planted, Some(12345), None).unwrap();
        crate::host::with_mounts_of_a_user(&[&planted], || guard(dir.path()).unwrap());
        assert_eq!(planted.metadata().unwrap().uid(), 0);
    }

    #[test]
    fn a_file_in_the_way_is_named() {
        let error = make(Path::new("/dev/null/x")).unwrap_err();
        assert!(error.contains("/dev/null/x"), "{error}");
    }
}
