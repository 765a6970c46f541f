//! Mounts volumes for ordinary users, as an administrator has listed: `system:: mount` and `umount`.
//!
//! For each user there is a folder of root's below the broker's, which he alone can enter: whoever can
//! exchange a mount point makes root mount and unmount elsewhere. Links in `mb_hive` lead there, by names that
//! only the user is told. Facts: glusterd-mountbroker.c (v10.3), and what stock's daemon was seen to make.

use super::access_list::open_to_user;
use super::files::blocking;
use super::folders_of_root::{is_folder_of_root, past_mounts_of_users, rename_aside};
use super::mount_rules::{MountRule, rules};
use super::{Command, Exit, Host};
use crate::model::server_port;
use nix::libc::{EACCES, EAGAIN, EINVAL, EIO, ENOENT, EPERM};
use nix::unistd::{Gid, Group, User, chown, mkdtemp};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;
use uuid::Uuid;

const GLUSTERFS: &str = "/usr/sbin/glusterfs";
const HIVE: &str = "mb_hive";
/// Before the number of a user. Stock's daemon has `userUID`, which belongs to the user: it finds its own again.
const MOUNTS: &str = "mounts";
const MOUNT_BOUND: Duration = Duration::from_secs(60);
/// Places of one user: root has a process for each.
const MOUNTS_MAX: usize = 16;
/// Behind the name of a place. The file outlasts the place: after a lazy unmount the process runs on while files are open.
const PID_FILE: &str = ".pid";
/// The user is root in the volume, and could make programs and devices there that are root's on this machine.
const MOUNT_OPTIONS: &str = "--fuse-mountopts=nosuid,nodev";
/// Arguments that the broker chooses itself.
const OWN_ARGUMENTS: [&str; 3] = ["log-file=", "pid-file=", "fuse-mountopts="];
/// `g+wx` and the sticky bit.
const SHARED_MODE: u32 = 0o1030;
/// Folders of logs that workers of ordinary users write to.
const LOGS: [&str; 3] =
    ["geo-replication", "geo-replication-secondaries", "geo-replication-secondaries/mbr"];
/// Written by gsyncd when the daemon asks it something, and by `gverify.sh`. A session's logs lie in a folder that is made
/// for root before its monitor starts.
const ROOTS_LOGS: [&str; 3] = [
    "geo-replication/cli.log",
    "geo-replication/gverify-primarymnt.log",
    "geo-replication/gverify-secondarymnt.log",
];

#[derive(Debug)]
pub struct MountBroker {
    host: Arc<dyn Host>,
    /// `None`: nothing is mounted for anybody.
    root: Option<PathBuf>,
    rules: BTreeMap<String, MountRule>,
    /// Places whose mounts are being started. Locked while places are counted.
    starting: tokio::sync::Mutex<Vec<Weak<MountPlace>>>,
    /// Links of mounts that are being ended, each by one process.
    ending: Mutex<BTreeSet<PathBuf>>,
}

/// `op_ret` and `op_errno` of a refusal.
pub type MountRefusal = (i32, i32);

fn refused(errno: i32) -> MountRefusal {
    (-1, errno)
}

impl MountBroker {
    /// `options`: of the management translator. What is wrong with them is in the log; then nothing is mounted.
    pub fn open(host: Arc<dyn Host>, options: &[(String, String)]) -> MountBroker {
        let value = |name: &str| {
            let of_name = options.iter().rev().find(|(key, _)| key == name);
            of_name.map(|(_, value)| value.as_str())
        };
        let logs = host.dirs().log.clone();
        if let Some(group) = value("geo-replication-log-group")
            && let Err(why) = share_logs(Path::new(&logs), group)
        {
            tracing::error!("geo-replication-log-group {group}: {why}");
        }
        let none = MountBroker {
            host: host.clone(),
            root: None,
            rules: BTreeMap::new(),
            starting: Default::default(),
            ending: Mutex::default(),
        };
        let Some(root) = value("mountbroker-root").map(PathBuf::from) else { return none };
        let ready =
            prepare(&root).map_err(|why| format!("mountbroker-root {}: {why}", root.display()));
        match ready.and_then(|()| rules(options, &logs)) {
            Ok(rules) => MountBroker { root: Some(root), rules, ..none },
            Err(why) => {
                tracing::error!("nothing is mounted for ordinary users: {why}");
                none
            }
        }
    }

    /// Where the volume is mounted. `caller`: the user who asks, for himself unless he is root; `is_served`: whether
    /// there is such a volume, and it is started.
    ///
    /// # Errors
    /// Stock's numbers. `EAGAIN`: the user has as many mounts as he may.
    pub async fn mount(
        &self,
        caller: u32,
        label: &str,
        arguments: &[String],
        is_served: impl Fn(&str) -> bool,
    ) -> Result<String, MountRefusal> {
        let (root, rule) = match (&self.root, self.rules.get(label)) {
            (Some(root), Some(rule)) => (root.clone(), rule),
            _ => return Err(refused(ENOENT)),
        };
        if !rule.admits(arguments) {
            return Err(refused(EPERM));
        }
        let value = |name: &str| arguments.iter().find_map(|one| one.strip_prefix(name));
        let (volume, user) = (value("volfile-id="), value("user-map-root="));
        let (Some(volume), Some(user)) = (volume, user) else { return Err(refused(EINVAL)) };
        let user = User::from_name(user).ok().flatten().ok_or_else(|| refused(EINVAL))?;
        if !acts_for(caller, user.uid.as_raw()) {
            return Err(refused(EPERM));
        }
        if !is_served(volume) {
            return Err(refused(ENOENT));
        }
        let place = self.new_place(root, user, label.to_owned()).await;
        let place = place.map_err(|error| refused(error.raw_os_error().unwrap_or(EIO)))?;
        // Root writes the log: where users can write, a link would lead it to any file.
        let log = format!("--log-file={}/mountbroker-{volume}.log", self.host.dirs().log);
        let is_users =
            |argument: &&String| !OWN_ARGUMENTS.iter().any(|own| argument.starts_with(own));
        let words = arguments.iter().filter(is_users).map(|argument| format!("--{argument}"));
        let target = place.folder.display().to_string();
        let own = [MOUNT_OPTIONS, &log, "-p", &format!("{target}{PID_FILE}"), &target];
        let command = Command::new(GLUSTERFS).args(words).args(server_port()).args(own);
        match self.host.run(&command, MOUNT_BOUND).await {
            Ok(Exit::Code(0)) => Ok(place.link.display().to_string()),
            outcome => {
                tracing::error!(?outcome, volume, "a volume is not mounted for an ordinary user");
                blocking(move || place.remove()).await;
                Err(refused(EIO))
            }
        }
    }

    /// `EAGAIN`: the user has as many as he may.
    async fn new_place(
        &self,
        root: PathBuf,
        user: User,
        label: String,
    ) -> io::Result<Arc<MountPlace>> {
        let mut starting = self.starting.lock().await;
        starting.retain(|place| place.strong_count() > 0);
        let parent = root.join(format!("{MOUNTS}{}", user.uid));
        let (mut used, mut unused) = (0, Vec::new());
        for folder in blocking(move || places_in(&parent)).await {
            let target = folder.display().to_string();
            let process = self.host.process_of(&format!("{target}{PID_FILE}")).await;
            let is_starting =
                starting.iter().filter_map(Weak::upgrade).any(|it| it.folder == folder);
            match is_starting || process.is_some_and(|process| process.has(&target)) {
                true => used += 1,
                false => unused.push(folder),
            }
        }
        let make = move || match used + remove_unused(&root, &unused) < MOUNTS_MAX {
            true => MountPlace::make(&root, &user, &label),
            false => Err(io::Error::from_raw_os_error(EAGAIN)),
        };
        let place = Arc::new(blocking(make).await?);
        starting.push(Arc::downgrade(&place));
        Ok(place)
    }

    /// # Errors
    /// Stock's numbers: how `umount` ended, or that the path is none of the broker's. `EPERM`: it is another user's.
    /// `EAGAIN`: it is being unmounted.
    pub async fn unmount(
        &self,
        caller: u32,
        path: &str,
        is_lazy: bool,
    ) -> Result<(), MountRefusal> {
        let (root, path) = (self.root.clone().ok_or(refused(EACCES))?, path.to_owned());
        let place = blocking(move || MountPlace::find(&root, &path)).await;
        let place = place.ok_or(refused(EACCES))?;
        if !acts_for(caller, place.user) {
            return Err(refused(EPERM));
        }
        if !self.ending.lock().insert(place.link.clone()) {
            return Err(refused(EAGAIN));
        }
        let ended = self.end(&place, is_lazy).await;
        self.ending.lock().remove(&place.link);
        ended?;
        blocking(move || place.remove()).await;
        Ok(())
    }

    async fn end(&self, place: &MountPlace, is_lazy: bool) -> Result<(), MountRefusal> {
        let target = place.folder.display().to_string();
        let command = Command::new("umount").args(is_lazy.then_some("-l")).arg(target);
        match self.host.run(&command, MOUNT_BOUND).await {
            Ok(Exit::Code(0)) => Ok(()),
            Ok(Exit::Code(code)) => Err((-code, 0)),
            _ => Err(refused(EIO)),
        }
    }
}

fn acts_for(caller: u32, user: u32) -> bool {
    caller == 0 || caller == user
}

/// The folders of a user's places, also of those of which the pid file alone is left.
fn places_in(parent: &Path) -> BTreeSet<PathBuf> {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    names.map(|name| parent.join(name.strip_suffix(PID_FILE).unwrap_or(&name))).collect()
}

/// Removes places without a process, as a crash leaves them. Returns how many stay since something is mounted there.
fn remove_unused(root: &Path, folders: &[PathBuf]) -> usize {
    let is_gone = |folder: &&PathBuf| match fs::remove_dir(folder) {
        Ok(()) => true,
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    };
    let gone: Vec<&PathBuf> = folders.iter().filter(is_gone).collect();
    let leads_to_one = |link: &PathBuf| {
        let target = fs::read_link(link).unwrap_or_default();
        target.strip_prefix("..").is_ok_and(|below| gone.contains(&&root.join(below)))
    };
    let links =
        fs::read_dir(root.join(HIVE)).into_iter().flatten().flatten().map(|entry| entry.path());
    let pid_files = gone.iter().map(|folder| format!("{}{PID_FILE}", folder.display()).into());
    for file in links.filter(leads_to_one).chain(pid_files) {
        let _may_be_gone = fs::remove_file(file);
    }
    folders.len() - gone.len()
}

#[derive(Debug)]
struct MountPlace {
    user: u32,
    folder: PathBuf,
    link: PathBuf,
}

impl MountPlace {
    fn make(root: &Path, user: &User, label: &str) -> io::Result<MountPlace> {
        let own = format!("{MOUNTS}{}", user.uid);
        let parent = root.join(&own);
        match fs::DirBuilder::new().mode(0o700).create(&parent) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
            _ => {}
        }
        if !is_folder_of_root(&parent)? {
            return Err(io::Error::from_raw_os_error(EACCES));
        }
        open_to_user(&parent, user)?;
        let folder = mkdtemp(&parent.join(format!("mtpt-{label}-XXXXXX")))?;
        let name = folder.file_name().unwrap_or_default();
        // Everybody can read the mount point's name in the list of mounts.
        let link = root.join(HIVE).join(format!("mnt{}", Uuid::new_v4().simple()));
        match symlink(Path::new("..").join(&own).join(name), &link) {
            Ok(()) => Ok(MountPlace { user: user.uid.as_raw(), folder, link }),
            Err(error) => {
                fs::remove_dir(&folder)?;
                Err(error)
            }
        }
    }

    /// By the path that its user was told. A path with anything behind the link's name would lead past the link.
    fn find(root: &Path, path: &str) -> Option<MountPlace> {
        let hive = root.join(HIVE);
        let name = path.strip_prefix(hive.to_str()?)?.strip_prefix('/')?;
        if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return None;
        }
        let link = hive.join(name);
        let target = fs::read_link(&link).ok()?;
        let (own, folder) = target.to_str()?.strip_prefix("../")?.split_once('/')?;
        let user = own.strip_prefix(MOUNTS)?.parse().ok()?;
        Some(MountPlace { user, folder: root.join(own).join(folder), link })
    }

    fn remove(&self) {
        for removed in [fs::remove_dir(&self.folder), fs::remove_file(&self.link)] {
            if let Err(error) = removed {
                tracing::warn!(%error, folder = %self.folder.display(), "a place for a mount stays");
            }
        }
    }
}

/// Nobody but root may exchange what lies on the way to the mounts.
fn prepare(root: &Path) -> Result<(), String> {
    for folder in root.ancestors() {
        let about = fs::symlink_metadata(folder).map_err(|error| error.to_string())?;
        let is_open = about.mode() & 0o022 != 0 && about.mode() & 0o1000 == 0;
        if !about.is_dir() || about.uid() != 0 || is_open {
            return Err(format!("{} is no folder that root alone can write to", folder.display()));
        }
    }
    let hive = root.join(HIVE);
    let made = match fs::create_dir(&hive) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => is_folder_of_root(&hive).and_then(|is_ours| match is_ours {
            true => fs::set_permissions(&hive, fs::Permissions::from_mode(0o711)),
            false => Err(io::Error::from_raw_os_error(EACCES)),
        }),
    };
    made.map_err(|error| format!("{}: {error}", hive.display()))
}

fn share_logs(logs: &Path, group: &str) -> Result<(), String> {
    let found = Group::from_name(group).map_err(|error| error.to_string())?;
    let found = found.ok_or("there is no such group")?;
    let at = |name: &str, work: &dyn Fn(&Path) -> io::Result<()>| {
        let path = logs.join(name);
        past_mounts_of_users(&path, || work(&path))
            .map_err(|error| format!("{}: {error}", path.display()))
    };
    let share = |name: &str| {
        at(name, &|folder| change_folder(folder, found.gid, |mode| mode | SHARED_MODE))
    };
    // The group can add nothing to the first folder until root's logs are there.
    let closed = at(LOGS[0], &|folder| change_folder(folder, found.gid, |mode| mode & !0o022));
    // What a user has done to one entry must not keep the others as they are.
    let first = closed.and_then(|()| {
        let kept = ROOTS_LOGS.map(|name| at(name, &|log| keep_for_root(log, found.gid)));
        kept.into_iter().collect::<Result<(), String>>().and_then(|()| share(LOGS[0]))
    });
    first.and(LOGS[1..].iter().try_for_each(|name| share(name)))
}

/// Gives a folder of root's to the group, with a changed mode. If others can write around it, the sticky bit must be set there, so
/// that they cannot exchange it after the look at its owner.
///
/// # Errors
/// It is not root's. Or it is not there, in which case anybody could still put a link in its place.
fn change_folder(folder: &Path, group: Gid, mode: fn(u32) -> u32) -> io::Result<()> {
    if fs::symlink_metadata(folder)?.uid() != 0 {
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, "it is not root's"));
    }
    chown(folder, None, Some(group))?;
    let changed = mode(fs::metadata(folder)?.mode());
    fs::set_permissions(folder, fs::Permissions::from_mode(changed & 0o7777))
}

/// Puts a file of root's where root writes a log beside the group: a link of theirs would lead it to any file. What
/// is root's, nobody else can take away there.
fn keep_for_root(path: &Path, group: Gid) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(about) if about.is_file() && about.uid() == 0 => return Ok(()),
        Ok(_) => rename_aside(path)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    let file = fs::OpenOptions::new().append(true).create_new(true).mode(0o660).open(path)?;
    std::os::unix::fs::fchown(file, None, Some(group.as_raw()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::fake::{FakeHost, Faults};

    const ARGUMENTS: [&str; 3] = ["user-map-root=nobody", "log-file=/l/shared/x", "volfile-id=sv"];

    fn broker(root: &Path, host: &Arc<FakeHost>) -> MountBroker {
        let option = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        let rule = option("mountbroker.l", "SUB(user-map-root=* volfile-id=* log-file=*)");
        let root = option("mountbroker-root", root.to_str().unwrap());
        MountBroker::open(host.clone(), &[root, rule])
    }

    fn names(folder: &Path) -> usize {
        fs::read_dir(folder).map_or(0, Iterator::count)
    }

    fn nobody() -> User {
        User::from_name("nobody").unwrap().unwrap()
    }

    /// Folders belong to groups, which only root can arrange.
    #[tokio::test]
    async fn a_mount_has_a_place_that_goes_with_it() {
        let dir = tempfile::tempdir().unwrap();
        let host = Arc::new(FakeHost::new(1));
        let broker = broker(dir.path(), &host);
        let arguments = ARGUMENTS.map(str::to_owned);
        let mount =
            |label: &'static str, served| broker.mount(0, label, &arguments, move |_| served);
        assert_eq!(mount("x", true).await, Err((-1, ENOENT)));
        assert_eq!(mount("l", false).await, Err((-1, ENOENT)));
        let link = mount("l", true).await.unwrap();
        let own = dir.path().join(format!("{MOUNTS}{}", nobody().uid));
        assert_eq!(fs::metadata(&own).unwrap().uid(), 0);
        assert!(fs::metadata(&link).unwrap().is_dir(), "{link}");
        let target = fs::canonicalize(&link).unwrap().display().to_string();
        let log = format!("--log-file={}/mountbroker-sv.log", host.dirs().log);
        let words =
            ["--user-map-root=nobody", "--volfile-id=sv", "--fuse-mountopts=nosuid,nodev", &log];
        let args = [&words[..], &["-p", &format!("{target}.pid"), &target]].concat().join(" ");
        assert_eq!(host.launched()[0].args.join(" "), args);

        for wrong in ["/mnt/m1", &format!("{link}/.."), &format!("{link}/"), &format!("{link}x")] {
            assert_eq!(broker.unmount(0, wrong, false).await, Err((-1, EACCES)), "{wrong}");
        }
        host.set_faults(Faults { next_exits: [32].into(), ..Faults::default() });
        assert_eq!(broker.unmount(0, &link, true).await, Err((-32, 0)));
        broker.unmount(0, &link, true).await.unwrap();
        assert_eq!((names(&own), names(&dir.path().join(HIVE))), (0, 0));

        host.set_faults(Faults { next_exits: [1].into(), ..Faults::default() });
        assert_eq!(mount("l", true).await, Err((-1, EIO)));
        assert_eq!((names(&own), names(&dir.path().join(HIVE))), (0, 0));
    }

    #[tokio::test]
    async fn users_mount_and_unmount_for_themselves() {
        let dir = tempfile::tempdir().unwrap();
        let broker = broker(dir.path(), &Arc::new(FakeHost::new(1)));
        let arguments = ARGUMENTS.map(str::to_owned);
        let (user, other) = (nobody().uid.as_raw(), 12345);
        assert_eq!(broker.mount(other, "l", &arguments, |_| true).await, Err((-1, EPERM)));
        let link = broker.mount(user, "l", &arguments, |_| true).await.unwrap();
        // Others see this one.
        let place = fs::read_link(&link).unwrap().display().to_string();
        let seen = place.rsplit('-').next().unwrap();
        assert!(!link.contains(seen), "{link} {place}");
        assert_eq!(broker.unmount(other, &link, true).await, Err((-1, EPERM)));
        broker.unmount(user, &link, true).await.unwrap();
    }

    /// Each is a process of root's.
    #[tokio::test]
    async fn a_user_has_so_many_mounts_and_no_more() {
        let dir = tempfile::tempdir().unwrap();
        let host = Arc::new(FakeHost::new(1));
        let broker = broker(dir.path(), &host);
        let (arguments, user) = (ARGUMENTS.map(str::to_owned), nobody().uid.as_raw());
        let mount = || broker.mount(user, "l", &arguments, |_| true);
        let mut links = Vec::new();
        for _ in 0..MOUNTS_MAX {
            links.push(mount().await.unwrap());
        }
        assert_eq!(mount().await, Err((-1, EAGAIN)));
        // As the first mount's process has written it.
        fs::write(host.launched()[0].option("-p").unwrap(), "").unwrap();
        broker.unmount(user, &links[0], true).await.unwrap();
        assert_eq!(mount().await, Err((-1, EAGAIN)), "its process runs on");
        host.processes().iter().for_each(|process| host.kill(process.pid));
        mount().await.unwrap();
        let own = dir.path().join(format!("{MOUNTS}{user}"));
        assert_eq!(
            (names(&own), names(&dir.path().join(HIVE))),
            (1, 1),
            "nothing stays of a crash"
        );
    }

    #[tokio::test]
    async fn others_must_not_write_on_the_way() {
        let dir = tempfile::tempdir().unwrap();
        let open = dir.path().join("open");
        fs::create_dir_all(open.join("root")).unwrap();
        fs::set_permissions(&open, fs::Permissions::from_mode(0o777)).unwrap();
        let broker = broker(&open.join("root"), &Arc::new(FakeHost::new(1)));
        let arguments = ARGUMENTS.map(str::to_owned);
        assert_eq!(broker.mount(0, "l", &arguments, |_| true).await, Err((-1, ENOENT)));
    }

    #[test]
    fn links_of_others_lead_root_nowhere() {
        let dir = tempfile::tempdir().unwrap();
        let elsewhere = dir.path().join("elsewhere");
        fs::DirBuilder::new().mode(0o700).create(&elsewhere).unwrap();
        let link = |at: &Path| {
            symlink(&elsewhere, at).unwrap();
            std::os::unix::fs::lchown(at, Some(nobody().uid.as_raw()), None).unwrap();
        };
        link(&dir.path().join(HIVE));
        prepare(dir.path()).unwrap_err();
        for name in &LOGS[..2] {
            fs::create_dir(dir.path().join(name)).unwrap();
        }
        link(&dir.path().join(LOGS[2]));
        share_logs(dir.path(), "root").unwrap_err();
        assert_eq!(fs::metadata(&elsewhere).unwrap().mode() & 0o7777, 0o700);

        fs::remove_file(dir.path().join(LOGS[2])).unwrap();
        fs::create_dir(dir.path().join(LOGS[2])).unwrap();
        let logs = ROOTS_LOGS.map(|name| dir.path().join(name));
        logs.iter().for_each(|log| fs::remove_file(log).unwrap());
        logs.iter().for_each(|log| link(log));
        share_logs(dir.path(), "root").unwrap();
        for about in logs.map(|log| fs::symlink_metadata(log).unwrap()) {
            assert!(about.is_file() && about.uid() == 0, "{about:?}");
        }
    }

    /// The folders of logs, and what lies in the place of the last one.
    fn logs_without_last_folder() -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        LOGS[..2].iter().for_each(|name| fs::create_dir(dir.path().join(name)).unwrap());
        let last = dir.path().join(LOGS[2]);
        (dir, last)
    }

    #[test]
    fn a_link_that_comes_and_goes_leads_root_nowhere() {
        let (dir, last) = logs_without_last_folder();
        let [elsewhere, aside] = ["elsewhere", "link"].map(|name| dir.path().join(name));
        fs::DirBuilder::new().mode(0o700).create(&elsewhere).unwrap();
        symlink(&elsewhere, &aside).unwrap();
        std::os::unix::fs::lchown(&aside, Some(nobody().uid.as_raw()), None).unwrap();
        std::thread::scope(|scope| {
            let starts =
                scope.spawn(|| (0..3000).for_each(|_| drop(share_logs(dir.path(), "root"))));
            while !starts.is_finished() {
                fs::rename(&aside, &last).unwrap();
                fs::rename(&last, &aside).unwrap();
            }
        });
        assert_eq!(fs::metadata(&elsewhere).unwrap().mode() & 0o7777, 0o700);
    }

    #[test]
    fn nothing_that_users_leave_in_the_folders_keeps_a_log_from_root() {
        let (dir, last) = logs_without_last_folder();
        let logs = ROOTS_LOGS.map(|name| dir.path().join(name));
        for folder in [&last, &logs[0]] {
            fs::create_dir(folder).unwrap();
            std::os::unix::fs::chown(folder, Some(nobody().uid.as_raw()), None).unwrap();
        }
        crate::host::with_mounts_of_a_user(&[&logs[0]], || {
            drop(share_logs(dir.path(), "root").unwrap_err())
        });
        for log in logs {
            assert!(
                fs::symlink_metadata(&log).is_ok_and(|it| it.is_file() && it.uid() == 0),
                "{log:?}"
            );
        }
    }
}
