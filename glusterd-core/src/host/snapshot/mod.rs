//! Snapshots of single bricks, made by whatever the bricks lie on: a driver for each kind.
//!
//! A driver makes a file system of its own out of a brick's, at once and for any number of bricks at the same
//! time; who serves it, and when writers wait, is decided elsewhere. A new driver is a file here and a row in
//! `drivers`.

mod btrfs;
mod lvm;
mod mounts;
mod zfs;

pub use btrfs::close_former_snapshot;

use super::Host;
use super::mount_table::{PlaceOnDevice, info_lines, place_on_device};
use crate::model::{Brick, BrickMount};
use async_trait::async_trait;
use std::fmt;
use std::sync::Arc;

/// Where a snapshot of a brick will lie.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedSnapshot {
    pub mount: BrickMount,
    /// The brick's path inside, with a leading slash.
    pub mount_dir: String,
}

/// What `snapshot status` shows of a brick; `None` where a driver cannot say.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotSpace {
    /// The volume group, or what stands in its place; empty: there is no such snapshot.
    pub group: String,
    /// Of the size, in per cent.
    pub used: Option<String>,
    pub size: Option<String>,
}

/// Makes snapshots of bricks. Texts in errors go to users as they stand.
///
/// Every method is harmless to do twice: a daemon that was killed does not know how far it has come.
#[async_trait]
pub trait SnapshotDriver: fmt::Debug + Send + Sync + 'static {
    /// As it stands in [`BrickMount::driver`].
    fn name(&self) -> &'static str;

    /// Where a snapshot called `name` of the brick at `path` will lie. `None`: the brick lies on nothing that
    /// this driver knows.
    ///
    /// # Errors
    /// It does, in a way that no snapshot can be taken of; the text says what helps.
    async fn plan(
        &self,
        host: &dyn Host,
        path: &str,
        name: &str,
    ) -> Result<Option<PlannedSnapshot>, String>;

    /// Takes the snapshot of the file system at `from`. One of the same name that is there is replaced.
    async fn take(&self, host: &dyn Host, from: &str, to: &BrickMount) -> Result<(), String>;

    /// What can wait until writers go on.
    async fn finish(&self, host: &dyn Host, what: &BrickMount);

    async fn mount(&self, host: &dyn Host, what: &BrickMount, folder: &str) -> Result<(), String>;

    async fn unmount(&self, host: &dyn Host, folder: &str) -> Result<(), String>;

    /// Removes an unmounted snapshot for good.
    async fn remove(&self, host: &dyn Host, what: &BrickMount) -> Result<(), String>;

    async fn space(&self, host: &dyn Host, what: &BrickMount) -> SnapshotSpace;

    /// Whether `place` would be removed with `what`. A driver needs this if others than the daemon can mount its snapshots.
    fn contains(&self, _what: &BrickMount, _place: &PlaceOnDevice) -> bool {
        false
    }
}

/// In the order in which a brick is offered to them.
pub(super) fn drivers() -> Vec<Arc<dyn SnapshotDriver>> {
    vec![Arc::new(btrfs::Btrfs), Arc::new(lvm::ThinLvm), Arc::new(zfs::Zfs)]
}

/// # Errors
/// Another build has made it, with a driver that this one lacks.
pub fn driver_of(host: &dyn Host, mount: &BrickMount) -> Result<Arc<dyn SnapshotDriver>, String> {
    let drivers = host.snapshot_drivers();
    let found = drivers.into_iter().find(|driver| driver.name() == mount.driver);
    found.ok_or_else(|| format!("this glusterd has no driver '{}' for snapshots", mount.driver))
}

/// The index of the first of `paths` that lies on the file system of one of the brick snapshots `bricks`, by whatever mount, with that brick. The
/// paths have no symbolic links. No disk is read.
///
/// # Errors
/// The mount table cannot be read.
pub async fn snapshot_under<'a>(
    host: &dyn Host,
    paths: &[&str],
    bricks: &[&'a Brick],
) -> Result<Option<(usize, &'a Brick)>, String> {
    let with_driver = |brick: &&'a Brick| {
        let mount = brick.mount.as_ref()?;
        Some((*brick, mount, driver_of(host, mount).ok()?))
    };
    let bricks = Vec::from_iter(bricks.iter().filter_map(with_driver));
    if bricks.is_empty() {
        return Ok(None);
    }
    let mounts = info_lines(&mounts::read_info(host).await?);
    Ok(paths.iter().enumerate().find_map(|(index, path)| {
        let place = place_on_device(&mounts, path)?;
        let (brick, ..) =
            bricks.iter().find(|(_, mount, driver)| driver.contains(mount, &place))?;
        Some((index, *brick))
    }))
}

/// # Errors
/// As [`SnapshotDriver::plan`].
pub async fn plan_snapshot(
    host: &dyn Host,
    path: &str,
    name: &str,
) -> Result<Option<PlannedSnapshot>, String> {
    for driver in host.snapshot_drivers() {
        if let Some(planned) = driver.plan(host, path, name).await? {
            return Ok(Some(planned));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_is_known_by_whatever_mount() {
        let mounts = info_lines(
            "1 0 8:1 / / rw - ext4 /dev/sda rw\n2 1 0:40 / /top rw shared:1 - btrfs /dev/sdb rw\n\
             3 1 0:40 /gluster-snapshots/a_0 /second rw - btrfs /dev/sdb rw\n4 1 253:3 / /thin rw - xfs /dev/mapper/my--vg-a_0 rw\n",
        );
        let (btrfs, lvm) = ("rw,subvol=/gluster-snapshots/a_0", "rw");
        for (driver, device, options, path, want) in [
            ("btrfs", "UUID=1", btrfs, "/top/gluster-snapshots/a_0/brick", true),
            ("btrfs", "UUID=1", btrfs, "/second/other", true),
            ("btrfs", "UUID=1", btrfs, "/top/gluster-snapshots/a_01/brick", false),
            ("btrfs", "UUID=1", btrfs, "/top/brick", false),
            ("btrfs", "UUID=1", "rw,subvol=/a_0", "/top/a_0/brick", true),
            ("btrfs", "UUID=1", "rw,subvol=/a_0", "/second/brick", true),
            ("lvm", "/dev/my-vg/a_0", lvm, "/thin/brick", true),
            ("lvm", "a_0", lvm, "/thin/brick", true),
            ("lvm", "/dev/vg/a_0", lvm, "/thin/brick", false),
            ("lvm", "/dev/my-vg/a_0", lvm, "/thinner/brick", false),
        ] {
            let [driver, device, options] = [driver, device, options].map(str::to_owned);
            let mount = BrickMount {
                driver,
                device,
                options,
                fs_name: String::new(),
                origin: String::new(),
            };
            let driver = drivers().into_iter().find(|it| it.name() == mount.driver).unwrap();
            assert_eq!(
                driver.contains(&mount, &place_on_device(&mounts, path).unwrap()),
                want,
                "{mount:?} {path}"
            );
        }
    }
}
