//! Bricks on btrfs: a snapshot is a subvolume `ID_N` of the same file system, in a folder at its top that root alone can enter. Former builds
//! have made them at the top itself: those are moved, and a link keeps their recorded path valid.
//!
//! What is copied is the subvolume that the brick lies in. Subvolumes inside a brick would be empty in the copy,
//! so there must be none. File systems go by their UUID: names of disks change from one boot to the next.

use super::super::mount_table::{MountLine, PlaceOnDevice};
use super::mounts::{
    TAKE_BOUND, find_mount, mount, mount_hidden, mount_of_path, must, must_within, said, unmount,
};
use super::{PlannedSnapshot, SnapshotDriver, SnapshotSpace};
use crate::host::Host;
use crate::host::brick_dir::mount_dir;
use crate::host::brick_entries::shown_name;
use crate::model::{BTRFS_MOUNTS, BrickMount};
use async_trait::async_trait;
use std::io::ErrorKind;
use std::path::Path;

const BTRFS: &str = "btrfs";
/// Users can reach the top where it is mounted, and snapshots show what lay in closed folders.
const SNAPSHOTS: &str = "gluster-snapshots";
/// For a brick that has none.
const NEW_SUBVOLUME: &str = "gluster-brick";

#[derive(Debug)]
pub(super) struct Btrfs;

/// Without those that name a subvolume.
fn common_options(options: &str) -> String {
    let names_one =
        |option: &&str| option.starts_with("subvol=") || option.starts_with("subvolid=");
    options.split(',').filter(|option| !names_one(option)).collect::<Vec<_>>().join(",")
}

/// Path of the subvolume from the top of the file system.
fn subvolume(snapshot: &BrickMount) -> Result<&str, String> {
    let named = snapshot.options.split(',').find_map(|option| option.strip_prefix("subvol=/"));
    let is_ours = |path: &&str| match path.split_once('/').unwrap_or((SNAPSHOTS, path)) {
        (SNAPSHOTS, name) => !name.is_empty() && !name.contains('/'),
        _ => false,
    };
    let named = named.filter(is_ours);
    named.ok_or_else(|| format!("'{}' names no subvolume", snapshot.options))
}

/// The folder at or above `path` that is a subvolume; the mount itself always is one.
async fn root_of(host: &dyn Host, path: &str, mounted_at: &str) -> String {
    let mut folder = path;
    while folder != mounted_at && folder.len() > mounted_at.len() {
        if said(host, BTRFS, &["subvolume", "show", folder]).await.is_some() {
            return folder.to_owned();
        }
        folder = folder.rfind('/').map_or("/", |at| &folder[..at.max(1)]);
    }
    mounted_at.to_owned()
}

/// Path of a subvolume from the top of the file system, which itself is nothing; as `subvolume show` begins.
fn from_top(shown: &str) -> &str {
    shown.lines().next().unwrap_or_default().trim().trim_matches('/')
}

/// The first subvolume inside the brick, as a path in it. `shown`: of the root, `listed`: below it.
fn nested<'t>(shown: &str, listed: &'t str, mount_dir: &str) -> Option<&'t str> {
    let brick = format!("{}{mount_dir}", from_top(shown));
    let brick = brick.trim_matches('/');
    let inside = |path: &'t str| match brick {
        "" => Some(path),
        brick => path.strip_prefix(brick)?.strip_prefix('/'),
    };
    listed.lines().find_map(|line| inside(line.split_once(" path ")?.1))
}

/// Whether a subvolume below the root is the brick, or has it. The root was taken wrongly then, and the brick would be empty in its snapshot.
fn is_in_lower_subvolume(shown: &str, listed: &str, mount_dir: &str) -> bool {
    let brick = format!("{}{mount_dir}", from_top(shown));
    let mut below = listed.lines().filter_map(|line| Some(line.split_once(" path ")?.1));
    below.any(|path| Path::new(brick.trim_matches('/')).starts_with(path))
}

/// In what `filesystem show` says.
fn uuid(shown: &str) -> Option<&str> {
    shown.split_once(" uuid: ")?.1.split_ascii_whitespace().next()
}

/// Takes away what a daemon has left that was killed. `own`: how the folders of this one begin.
async fn unmount_left(host: &dyn Host, own: &str) {
    for name in host.list(BTRFS_MOUNTS).await.unwrap_or_default() {
        let folder = format!("{BTRFS_MOUNTS}/{name}");
        if !folder.starts_with(own) && unmount(host, &folder).await.is_ok() {
            let _next_time = host.remove_empty_dir(&folder).await;
        }
    }
}

/// Does something with the top of the file system, which nobody else sees mounted for long. Each time in a folder
/// of its own: whoever is through unmounts it.
async fn at_top<T>(
    host: &dyn Host,
    snapshot: &BrickMount,
    act: impl AsyncFnOnce(&str) -> Result<T, String>,
) -> Result<T, String> {
    let own = format!("{BTRFS_MOUNTS}/{}.", std::process::id());
    unmount_left(host, &own).await;
    host.make_dirs(BTRFS_MOUNTS).await.map_err(|error| format!("{BTRFS_MOUNTS}: {error}"))?;
    let folder =
        host.make_temp_dir(&own).await.map_err(|error| format!("{BTRFS_MOUNTS}: {error}"))?;
    mount_hidden(host, snapshot, "subvolid=5", &folder).await?;
    let done = act(&folder).await;
    unmount(host, &folder).await?;
    if let Err(error) = host.remove_empty_dir(&folder).await {
        tracing::warn!(folder, %error, "an empty folder stays");
    }
    done
}

/// Whether it is there; a look that fails is an error, and no proof that it has gone.
async fn is_there(host: &dyn Host, path: &str) -> Result<bool, String> {
    match host.lstat_dir(path).await {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(format!("{path}: {error}")),
    }
}

async fn delete(host: &dyn Host, path: &str) -> Result<(), String> {
    match is_there(host, path).await? {
        true => must(host, BTRFS, &["subvolume", "delete", path]).await,
        false => Ok(()),
    }
}

/// The path of the subvolume `name` in the closed folder, wherever it was made.
fn closed_path(name: &str) -> String {
    format!("{SNAPSHOTS}/{}", name.rsplit('/').next().unwrap_or(name))
}

async fn make_closed_folder(host: &dyn Host, top: &str, device: &str) -> Result<(), String> {
    let folder = format!("{top}/{SNAPSHOTS}");
    let made = host.make_folder_of_root(&folder).await;
    made.map_err(|error| format!("{SNAPSHOTS} at the top of {device}: {error}"))?;
    must(host, "/bin/chmod", &["700", &folder]).await
}

/// Moves a brick snapshot that a former build has made at the top of a btrfs into the closed folder. Its mounts go on; a new one fails for a
/// moment. Other snapshots are left alone.
///
/// # Errors
/// A text for the log. The next call finishes what this one has begun.
pub async fn close_former_snapshot(host: &dyn Host, what: &BrickMount) -> Result<(), String> {
    let Some(name) = subvolume(what).ok().filter(|it| what.driver == BTRFS && !it.contains('/'))
    else {
        return Ok(());
    };
    let closed = closed_path(name);
    let close = async |top: &str| {
        let (from, to) = (format!("{top}/{name}"), format!("{top}/{closed}"));
        if host.link_of_root(&from).await.is_ok() {
            return Ok(());
        }
        if is_there(host, &from).await? {
            make_closed_folder(host, top, &what.device).await?;
            host.rename(&from, &to).await.map_err(|error| format!("{name}: {error}"))?;
        }
        match is_there(host, &to).await? {
            true => must(host, "/bin/ln", &["-sT", &closed, &from]).await,
            false => Ok(()),
        }
    };
    at_top(host, what, close).await
}

fn too_much(path: &str) -> String {
    format!(
        "{path} lies in the btrfs subvolume of the system, all of which would be in the snapshot. Give the brick \
         a subvolume of its own, while the volume is stopped: btrfs subvolume create {path}.new && \
         cp -a --reflink=always {path}/. {path}.new && mv {path} {path}.old && mv {path}.new {path}"
    )
}

/// Its snapshots would lie inside the brick, for clients to see. `inside`: a subvolume that is there already.
fn no_subvolume(mounted: &MountLine, inside: Option<&str>) -> String {
    let MountLine { device, dir, .. } = mounted;
    // It may be the one that was made for the brick.
    let others = inside.filter(|inside| *inside != NEW_SUBVOLUME).map(shown_name);
    let others = others
        .map(|inside| format!(". {dir}/{inside} is a subvolume too, and does not come along"));
    let others = others.unwrap_or_default();
    format!(
        "{dir} is the top of a btrfs file system, where its snapshots would lie, inside the brick. Give the brick a \
         subvolume, while the volume is stopped: btrfs subvolume snapshot {dir} {dir}/{NEW_SUBVOLUME} && umount {dir} && \
         mount -o subvol={NEW_SUBVOLUME} {device} {dir}, and write subvol={NEW_SUBVOLUME} into /etc/fstab{others}"
    )
}

/// A user may have chosen the name `inside`, so only a plain one goes into a command.
fn too_little(path: &str, inside: &str) -> String {
    let shown = shown_name(inside);
    let found = format!(
        "{path}/{shown} is a btrfs subvolume, which would be empty in the snapshot. Make a folder of it, while the volume is stopped"
    );
    match shown == inside {
        true => format!(
            "{found}: mv {path}/{inside} {path}.old && cp -a --reflink=always {path}.old {path}/{inside}"
        ),
        false => format!("{found}. Its name is shown percent-encoded"),
    }
}

#[async_trait]
impl SnapshotDriver for Btrfs {
    fn name(&self) -> &'static str {
        BTRFS
    }

    async fn plan(
        &self,
        host: &dyn Host,
        path: &str,
        name: &str,
    ) -> Result<Option<PlannedSnapshot>, String> {
        let real = host.real_path(path).await.map_err(|error| format!("{path}: {error}"))?;
        let mounted = mount_of_path(host, &real).await.filter(|mounted| mounted.fs_name == BTRFS);
        let Some(mounted) = mounted else { return Ok(None) };
        let root = root_of(host, &real, &mounted.dir).await;
        if root == "/" {
            return Err(too_much(path));
        }
        let mount_dir = mount_dir(&real, &root);
        let shown = said(host, BTRFS, &["subvolume", "show", &root]).await;
        let shown = shown.ok_or_else(|| {
            format!("'btrfs subvolume show {root}' fails: btrfs-progs is not installed, or that is a bind mount of a folder that is no subvolume")
        })?;
        let listed = said(host, BTRFS, &["subvolume", "list", "-o", &root]).await;
        let listed = listed.ok_or_else(|| format!("'btrfs subvolume list -o {root}' fails"))?;
        if is_in_lower_subvolume(&shown, &listed, &mount_dir) {
            return Err(format!("'btrfs subvolume show' has failed for the subvolume of {path}"));
        }
        let inside = nested(&shown, &listed, &mount_dir);
        if from_top(&shown).is_empty() && mount_dir == "/" {
            return Err(no_subvolume(&mounted, inside));
        }
        if let Some(inside) = inside {
            return Err(too_little(path, inside));
        }
        let whole = said(host, BTRFS, &["filesystem", "show", &mounted.dir]).await;
        let uuid = whole.as_deref().and_then(uuid);
        let uuid = uuid.ok_or_else(|| format!("'btrfs filesystem show {}' fails", mounted.dir))?;
        let mount = BrickMount {
            driver: BTRFS.to_owned(),
            device: format!("UUID={uuid}"),
            fs_name: BTRFS.to_owned(),
            options: format!("{},subvol=/{SNAPSHOTS}/{name}", common_options(&mounted.options)),
            origin: String::new(),
        };
        Ok(Some(PlannedSnapshot { mount, mount_dir }))
    }

    async fn take(&self, host: &dyn Host, from: &str, to: &BrickMount) -> Result<(), String> {
        let name = subvolume(to)?;
        at_top(host, to, async |top| {
            let path = format!("{top}/{name}");
            make_closed_folder(host, top, &to.device).await?;
            delete(host, &path).await?;
            must_within(host, BTRFS, &["subvolume", "snapshot", from, &path], TAKE_BOUND).await
        })
        .await
    }

    async fn finish(&self, _: &dyn Host, _: &BrickMount) {}

    async fn mount(&self, host: &dyn Host, what: &BrickMount, folder: &str) -> Result<(), String> {
        mount(host, what, &what.options, folder).await
    }

    async fn unmount(&self, host: &dyn Host, folder: &str) -> Result<(), String> {
        unmount(host, folder).await
    }

    async fn remove(&self, host: &dyn Host, what: &BrickMount) -> Result<(), String> {
        let name = subvolume(what)?;
        let closed = closed_path(name);
        // Linux deletes a subvolume that is mounted, with the files that somebody has put there.
        let is_part = |option: &str| {
            let path = option.strip_prefix("subvol=/").map(Path::new);
            path.is_some_and(|path| path.starts_with(name) || path.starts_with(&closed))
        };
        if let Some(line) = find_mount(host, |line| line.options.split(',').any(is_part)).await? {
            return Err(format!("the subvolume {name} is mounted at {}", line.dir));
        }
        at_top(host, what, async |top| {
            let recorded = format!("{top}/{name}");
            // In this order a subvolume is found that is moved meanwhile.
            match host.link_of_root(&recorded).await {
                Ok(_) => {
                    host.unlink(&recorded).await.map_err(|error| format!("{name}: {error}"))?
                }
                Err(_) => delete(host, &recorded).await?,
            }
            delete(host, &format!("{top}/{closed}")).await
        })
        .await
    }

    /// The name has the snapshot's id, so the device needs no look.
    fn contains(&self, what: &BrickMount, place: &PlaceOnDevice) -> bool {
        let is_above = |path: &str| place.path.starts_with(format!("/{path}"));
        subvolume(what).is_ok_and(|name| is_above(name) || is_above(&closed_path(name)))
    }

    /// All subvolumes share the space.
    async fn space(&self, host: &dyn Host, what: &BrickMount) -> SnapshotSpace {
        let Ok(name) = subvolume(what) else { return SnapshotSpace::default() };
        // With the dot a link is followed.
        let look = async |top: &str| match is_there(host, &format!("{top}/{name}/.")).await? {
            true => Ok(mount_of_path(host, top).await),
            false => Ok(None),
        };
        match at_top(host, what, look).await {
            Ok(Some(top)) => SnapshotSpace { group: top.device, used: None, size: None },
            _ => SnapshotSpace::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::BrickFs;
    use crate::host::fake::{FakeHost, Faults};

    fn of(options: &str) -> BrickMount {
        BrickMount {
            driver: BTRFS.into(),
            device: "UUID=1".into(),
            fs_name: BTRFS.into(),
            options: options.into(),
            origin: String::new(),
        }
    }

    #[test]
    fn options_name_one_subvolume() {
        let options = "rw,relatime,space_cache=v2,subvolid=257,subvol=/b1";
        assert_eq!(common_options(options), "rw,relatime,space_cache=v2");
        assert_eq!(subvolume(&of("rw,subvol=/ab_0")), Ok("ab_0"));
        assert_eq!(subvolume(&of("subvol=/gluster-snapshots/a_0")), Ok("gluster-snapshots/a_0"));
        for bad in ["rw", "subvol=/", "subvol=/a/b", "subvol=/gluster-snapshots/"] {
            assert!(subvolume(&of(bad)).is_err(), "{bad}");
        }
    }

    #[test]
    fn subvolumes_inside_a_brick_are_found() {
        let listed = "ID 258 gen 9 top level 257 path b1/brick/in side\n\
                      ID 259 gen 9 top level 257 path b1/beside\n";
        assert_eq!(nested("b1\n\tName: b1\n", listed, "/brick"), Some("in side"));
        assert_eq!(nested("b1\n", listed, "/bric"), None);
        assert_eq!(nested("/\n", "ID 1 gen 1 top level 5 path x_0\n", "/brick"), None);
        assert_eq!(nested("/\n", "ID 1 gen 1 top level 5 path brick/x\n", "/brick"), Some("x"));
        assert_eq!(nested("b1\n", listed, "/"), Some("brick/in side"));
        assert_eq!(nested("/\n", "ID 1 gen 1 top level 5 path x_0\n", "/"), Some("x_0"));
    }

    #[test]
    fn a_root_above_the_bricks_subvolume_is_noticed() {
        let listed = "ID 258 gen 9 top level 257 path data/b1\n";
        for (mount_dir, want) in [("/b1", true), ("/b1/brick", true), ("/b10", false), ("/", false)]
        {
            assert_eq!(is_in_lower_subvolume("data\n", listed, mount_dir), want, "{mount_dir}");
        }
    }

    #[test]
    fn file_systems_are_known_by_their_uuid() {
        let shown = "Label: none  uuid: d4042479-7440-4507-9b6d-d7a4da3b249b\n\tTotal devices 1 FS bytes used 1\n";
        assert_eq!(uuid(shown), Some("d4042479-7440-4507-9b6d-d7a4da3b249b"));
        assert_eq!(uuid("ERROR: not a valid btrfs filesystem\n"), None);
    }

    /// A machine on which every program succeeds, and no disk has the subvolume.
    async fn machine() -> FakeHost {
        let host = FakeHost::new(1);
        host.write("/proc/self/mounts", b"").await.unwrap();
        for folder in ["/run", "/run/gluster", BTRFS_MOUNTS] {
            host.fs.mkdir(folder, 0o755).unwrap();
        }
        host
    }

    /// Whoever is through first would unmount it under the other one, which then finds nothing.
    #[tokio::test]
    async fn each_call_mounts_the_top_for_itself() {
        let (host, mount) = (machine().await, of("rw,subvol=/ab_0"));
        let folder = async |top: &str| Ok(top.to_owned());
        let (a, b) = tokio::join!(at_top(&host, &mount, folder), at_top(&host, &mount, folder));
        assert_ne!(a.unwrap(), b.unwrap());
        assert_eq!(host.fs.remove_empty_dir(BTRFS_MOUNTS).map_err(|error| error.kind()), Ok(()));
    }

    #[tokio::test]
    async fn only_what_is_seen_to_be_missing_is_gone() {
        let (host, mount) = (machine().await, of("rw,subvol=/ab_0"));
        assert_eq!(Btrfs.remove(&host, &mount).await, Ok(()));
        host.set_faults(Faults { next_exits: [32].into(), ..Faults::default() });
        assert!(Btrfs.remove(&host, &mount).await.is_err());
        host.unlink("/proc/self/mounts").await.unwrap();
        assert!(Btrfs.remove(&host, &mount).await.is_err(), "it may be mounted");
    }
}
