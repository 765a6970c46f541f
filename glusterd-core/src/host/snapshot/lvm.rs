//! Bricks on thin logical volumes: a snapshot is a logical volume `ID_N` of the same group.
//!
//! Facts: glusterd-snapshot.c:3700-3790, 4630-4870, glusterd-snapshot-utils.c:2560-2720 (v10.3); the calls as
//! recorded.

use super::super::mount_table::PlaceOnDevice;
use super::mounts::{bound_folder, mount, mount_of_path, must, must_within, said, unmount};
use super::{PlannedSnapshot, SnapshotDriver, SnapshotSpace};
use crate::host::Host;
use crate::host::brick_dir::mount_dir;
use crate::model::BrickMount;
use async_trait::async_trait;
use std::time::Duration;

const LVS: &str = "/sbin/lvs";
/// LVM suspends a device while it changes it, for as long as the disk needs to take what waits. If it is killed meanwhile, the
/// device stays so, and the brick on it hangs.
const CHANGE_BOUND: Duration = Duration::from_secs(3600);
const LVCREATE: &str = "/sbin/lvcreate";

const NO_PROGRAMS: &str = "LVM commands not found, snapshot functionality is disabled";
/// Longest labels.
const XFS_LABEL: usize = 12;
const EXT_LABEL: usize = 16;

#[derive(Debug)]
pub(super) struct ThinLvm;

/// Beside its origin a file system of XFS is refused for having the same id.
fn mount_options(snapshot: &BrickMount) -> String {
    let has_it = snapshot.options.split(',').any(|option| option == "nouuid");
    match snapshot.fs_name == "xfs" && !has_it {
        true => format!("{},nouuid", snapshot.options),
        false => snapshot.options.clone(),
    }
}

/// If the folder cannot be listed, the call of a program tells what is wrong.
async fn lacks_programs(host: &dyn Host) -> bool {
    match host.list("/sbin").await {
        Ok(names) => !names.iter().any(|name| name == "lvcreate"),
        Err(error) => error.kind() == std::io::ErrorKind::NotFound,
    }
}

/// The volume group of a thin volume; `None`: the device is none.
async fn group_of_thin(host: &dyn Host, device: &str) -> Option<String> {
    let args = ["--noheadings", "-o", "vg_name,pool_lv", device];
    let text = said(host, LVS, &args).await?;
    thin_group(&text).map(str::to_owned)
}

/// The second word of the line is the pool, which other volumes have not.
fn thin_group(line: &str) -> Option<&str> {
    let mut words = line.split_whitespace();
    words.next().filter(|_| words.next().is_some())
}

/// Group, used part in per cent and size, of a line of `lvs`.
fn space(line: &str) -> Option<SnapshotSpace> {
    let mut fields = line.trim().split(':');
    let (group, used, size) = (fields.next()?, fields.next()?, fields.next()?);
    let some = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    Some(SnapshotSpace { group: group.to_owned(), used: some(used), size: some(size) })
}

/// Whether the volume group has it. A look that fails is an error, and no proof that it has gone.
async fn is_there(host: &dyn Host, device: &str) -> Result<bool, String> {
    let place = device.strip_prefix("/dev/").and_then(|place| place.split_once('/'));
    let (group, name) = place.ok_or_else(|| format!("{device} is no logical volume"))?;
    let listed = said(host, LVS, &["--noheadings", "-o", "lv_name", group]).await;
    let listed = listed.ok_or_else(|| format!("'{LVS} {group}' fails"))?;
    Ok(listed.lines().any(|line| line.trim() == name))
}

/// With the path of its device, which files of GlusterFS 11 lack: its volume group is that of its origin.
async fn with_device(host: &dyn Host, what: &BrickMount) -> Result<BrickMount, String> {
    if what.device.starts_with('/') {
        return Ok(what.clone());
    }
    let (name, origin) = (&what.device, &what.origin);
    let real = host.real_path(origin).await.map_err(|error| format!("{origin}: {error}"))?;
    let group = match mount_of_path(host, &real).await {
        Some(mounted) => group_of_thin(host, &mounted.device).await,
        None => None,
    };
    let unknown = || format!("The volume group of {name} is not known: {origin} lies in none");
    let device = format!("/dev/{}/{name}", group.ok_or_else(unknown)?);
    Ok(BrickMount { device, ..what.clone() })
}

/// Two file systems with one label: a mount by label would take either.
async fn relabel(host: &dyn Host, snapshot: &BrickMount) {
    let name = snapshot.device.rsplit('/').next().unwrap_or_default();
    let end = |length: usize| &name[name.len().saturating_sub(length)..];
    let device = snapshot.device.as_str();
    let done = match snapshot.fs_name.as_str() {
        "xfs" => must(host, "/usr/sbin/xfs_admin", &["-L", end(XFS_LABEL), device]).await,
        "ext2" | "ext3" | "ext4" => {
            must(host, "/sbin/tune2fs", &["-L", end(EXT_LABEL), device]).await
        }
        _ => Ok(()),
    };
    if let Err(why) = done {
        tracing::warn!(device, why, "a snapshot has the label of its brick's file system");
    }
}

#[async_trait]
impl SnapshotDriver for ThinLvm {
    fn name(&self) -> &'static str {
        "lvm"
    }

    async fn plan(
        &self,
        host: &dyn Host,
        path: &str,
        name: &str,
    ) -> Result<Option<PlannedSnapshot>, String> {
        let real = host.real_path(path).await.map_err(|error| format!("{path}: {error}"))?;
        let Some(mounted) = mount_of_path(host, &real).await else { return Ok(None) };
        if !mounted.device.starts_with("/dev/") {
            return Ok(None);
        }
        if mounted.device.starts_with("/dev/mapper/") && lacks_programs(host).await {
            return Err(NO_PROGRAMS.to_owned());
        }
        let Some(group) = group_of_thin(host, &mounted.device).await else { return Ok(None) };
        if let Some(folder) = bound_folder(host, &mounted.dir).await? {
            return Err(format!(
                "{path} lies in a bind mount of the folder {folder} of {}, and a snapshot would have its files in another place. \
                 While the volume is stopped, put a symbolic link to that folder in the place of {}",
                mounted.device, mounted.dir
            ));
        }
        let mount = BrickMount {
            driver: self.name().to_owned(),
            device: format!("/dev/{group}/{name}"),
            fs_name: mounted.fs_name,
            options: mounted.options,
            origin: String::new(),
        };
        Ok(Some(PlannedSnapshot { mount, mount_dir: mount_dir(&real, &mounted.dir) }))
    }

    async fn take(&self, host: &dyn Host, from: &str, to: &BrickMount) -> Result<(), String> {
        let to = &with_device(host, to).await?;
        let origin = mount_of_path(host, from).await.ok_or_else(|| format!("{from}: no mount"))?;
        let args = ["-s", &origin.device, "--setactivationskip", "n", "--name", &to.device];
        // Writers wait: whether one of that name is there is only looked at when it is in the way.
        match must_within(host, LVCREATE, &args, CHANGE_BOUND).await {
            Ok(()) => Ok(()),
            Err(_) => {
                self.remove(host, to).await?;
                must_within(host, LVCREATE, &args, CHANGE_BOUND).await
            }
        }
    }

    async fn mount(&self, host: &dyn Host, what: &BrickMount, folder: &str) -> Result<(), String> {
        let what = &with_device(host, what).await?;
        mount(host, what, &mount_options(what), folder).await
    }

    async fn unmount(&self, host: &dyn Host, folder: &str) -> Result<(), String> {
        unmount(host, folder).await
    }

    async fn finish(&self, host: &dyn Host, what: &BrickMount) {
        if let Ok(what) = with_device(host, what).await {
            relabel(host, &what).await;
        }
    }

    async fn remove(&self, host: &dyn Host, what: &BrickMount) -> Result<(), String> {
        let what = with_device(host, what).await?;
        match is_there(host, &what.device).await? {
            true => must_within(host, "/sbin/lvremove", &["-f", &what.device], CHANGE_BOUND).await,
            false => Ok(()),
        }
    }

    /// The mount table has `/dev/mapper/GROUP-NAME`, with each hyphen in the two doubled.
    fn contains(&self, what: &BrickMount, place: &PlaceOnDevice) -> bool {
        let mapped = what.device.replace('-', "--");
        match mapped.strip_prefix("/dev/") {
            Some(both) => place.device == format!("/dev/mapper/{}", both.replace('/', "-")),
            None => place.device.ends_with(&format!("-{mapped}")),
        }
    }

    async fn space(&self, host: &dyn Host, what: &BrickMount) -> SnapshotSpace {
        let Ok(what) = with_device(host, what).await else { return SnapshotSpace::default() };
        let args = ["--noheading", "-o", "vg_name,data_percent,lv_size", "--separator", ":"];
        let text = said(host, LVS, &[&[what.device.as_str()], &args[..]].concat()).await;
        text.as_deref().and_then(space).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::fake::{FakeHost, Faults};

    /// On this machine programs say nothing, or fail.
    #[tokio::test]
    async fn only_what_is_seen_to_be_missing_is_gone() {
        let host = FakeHost::new(1);
        let snapshot = BrickMount {
            driver: "lvm".into(),
            device: "/dev/vg/ab_0".into(),
            fs_name: "xfs".into(),
            options: "rw".into(),
            origin: String::new(),
        };
        assert_eq!(ThinLvm.remove(&host, &snapshot).await, Ok(()));
        host.set_faults(Faults { next_exits: [5].into(), ..Faults::default() });
        assert_eq!(ThinLvm.remove(&host, &snapshot).await, Err(format!("'{LVS} vg' fails")));
    }

    #[tokio::test]
    async fn missing_programs_are_named() {
        let host = FakeHost::new(1);
        let check = async |device: &str, want| {
            let table = format!("{device} /bricks xfs rw 0 0\n");
            host.write("/proc/self/mounts", table.as_bytes()).await.unwrap();
            assert_eq!(ThinLvm.plan(&host, "/bricks", "ab_0").await, want);
        };
        check("/dev/mapper/vg-b1", Err(NO_PROGRAMS.to_owned())).await;
        check("/dev/sda1", Ok(None)).await;
        host.write(LVCREATE, b"").await.unwrap();
        check("/dev/mapper/vg-b1", Ok(None)).await;
    }

    #[test]
    fn only_thin_volumes_have_a_pool() {
        assert_eq!(thin_group("  vg1 pool\n"), Some("vg1"));
        assert_eq!(thin_group("  vg1     \n"), None);
        assert_eq!(thin_group(""), None);
    }

    #[test]
    fn lines_of_lvs() {
        let found = space("  vg1:1.25:1.00g\n").unwrap();
        assert_eq!((found.group.as_str(), found.used.as_deref()), ("vg1", Some("1.25")));
        assert_eq!(found.size.as_deref(), Some("1.00g"));
        assert_eq!(space("vg1::1.00g").unwrap().used, None);
        assert_eq!(space(""), None);
    }

    #[test]
    fn a_second_file_system_of_the_same_id_is_mounted() {
        let of = |fs_name: &str, options: &str| {
            mount_options(&BrickMount {
                driver: "lvm".into(),
                device: "/dev/vg/a_0".into(),
                fs_name: fs_name.into(),
                options: options.into(),
                origin: String::new(),
            })
        };
        assert_eq!(of("xfs", "rw"), "rw,nouuid");
        assert_eq!(of("xfs", "rw,nouuid,x"), "rw,nouuid,x");
        assert_eq!(of("ext4", "rw"), "rw");
    }
}
