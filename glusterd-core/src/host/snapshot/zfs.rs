//! Bricks on ZFS. A snapshot is `DATASET@ID_N`, which ZFS itself shows below the dataset's folder `.zfs`, and which cannot be written.
//! A volume that is cloned or restored from one lies on a clone of it, the dataset `DATASET/ID_N`.
//!
//! Facts: glusterd-zfs-snapshot.c (v11.1), and what that daemon does on OpenZFS 2.1.

use super::mounts::{TAKE_BOUND, mount_of_path, must, must_within, said};
use super::{PlannedSnapshot, SnapshotDriver, SnapshotSpace};
use crate::host::brick_dir::mount_dir;
use crate::host::{Dirs, Host};
use crate::model::{BrickMount, ZFS, ZFS_SNAPSHOTS};
use async_trait::async_trait;
use std::io::ErrorKind;
use uuid::Uuid;

const PROGRAM: &str = "/sbin/zfs";
/// Value of `canmount` of a clone until a volume has it.
const UNUSED: &str = "noauto";

#[derive(Debug)]
pub(super) struct Zfs;

/// The id and the brick's index in `ID_N`.
fn split_name(name: &str) -> Option<(&str, usize)> {
    let (id, index) = name.split_once('_')?;
    Uuid::try_parse(id).ok().and(Some((id, index.parse().ok()?)))
}

/// The name of the clone that is mounted at a folder of [`Dirs::snapshot_mount`].
fn clone_name(folder: &str) -> Option<String> {
    let number: usize = folder.rsplit_once("/brick")?.1.parse().ok()?;
    Some(format!("{}_{}", Dirs::id_of_snapshot(folder)?, number.checked_sub(1)?))
}

/// The dataset below which clones are made: they inherit its properties. Clones of clones lie beside each other, because a name
/// has 255 bytes at most.
fn parent_of_clones(mut dataset: &str) -> &str {
    while let Some((above, _)) = dataset.rsplit_once('/').filter(|(_, it)| split_name(it).is_some())
    {
        dataset = above;
    }
    dataset
}

/// # Errors
/// None is mounted just there.
async fn dataset_at(host: &dyn Host, folder: &str) -> Result<String, String> {
    let folder = if folder.is_empty() { "/" } else { folder };
    let place = host.real_path(folder).await.unwrap_or_else(|_| folder.to_owned());
    if mount_of_path(host, &place).await.is_none_or(|it| it.dir != place) {
        return Err(format!("no dataset is mounted at {folder}"));
    }
    let dataset = said(host, PROGRAM, &["list", "-Ho", "name", &place]).await;
    dataset.map(|it| it.trim().to_owned()).ok_or_else(|| format!("'{PROGRAM} list {place}' fails"))
}

/// The dataset and the name of the snapshot that is shown at `folder`. `None`: it is gone, or that is no folder of a snapshot.
async fn snapshot_at<'a>(
    host: &dyn Host,
    folder: &'a str,
) -> Result<Option<(String, &'a str)>, String> {
    let Some((mounted_at, name)) = folder.split_once(ZFS_SNAPSHOTS) else { return Ok(None) };
    let dataset = dataset_at(host, mounted_at).await?;
    let names = host.list(&format!("{mounted_at}{ZFS_SNAPSHOTS}")).await;
    let names = names.map_err(|error| format!("{mounted_at}{ZFS_SNAPSHOTS}: {error}"))?;
    Ok(names.iter().any(|it| it == name).then_some((dataset, name)))
}

/// The dataset whose mount point is `folder`, mounted or not, and whether no volume has had it.
async fn clone_at(host: &dyn Host, folder: &str) -> Result<Option<(String, bool)>, String> {
    let args = ["list", "-H", "-t", "filesystem", "-o", "name,canmount,mountpoint"];
    let listed =
        said(host, PROGRAM, &args).await.ok_or_else(|| format!("'{PROGRAM} list' fails"))?;
    let at_folder = |line: &str| {
        let (name, canmount) = line.strip_suffix(folder)?.strip_suffix('\t')?.split_once('\t')?;
        Some((name.to_owned(), canmount == UNUSED))
    };
    Ok(listed.lines().find_map(at_folder))
}

#[async_trait]
impl SnapshotDriver for Zfs {
    fn name(&self) -> &'static str {
        ZFS
    }

    async fn plan(
        &self,
        host: &dyn Host,
        path: &str,
        name: &str,
    ) -> Result<Option<PlannedSnapshot>, String> {
        let Ok(place) = host.real_path(path).await else { return Ok(None) };
        let of_snapshot = place.split_once(ZFS_SNAPSHOTS);
        let mounted = mount_of_path(host, of_snapshot.map_or(&place, |(above, _)| above)).await;
        let Some(mounted) = mounted else { return Ok(None) };
        let dataset = match dataset_at(host, &mounted.dir).await {
            Ok(dataset) => dataset,
            Err(why) if mounted.fs_name == ZFS => {
                return Err(format!("{path} is on ZFS, and {why}"));
            }
            Err(_) => return Ok(None),
        };
        let snapshots = format!("{}{ZFS_SNAPSHOTS}", mounted.dir.trim_end_matches('/'));
        if host.list(&snapshots).await.is_err_and(|error| error.kind() == ErrorKind::NotFound) {
            return Err(format!(
                "{path} is on ZFS, and {snapshots} does not exist, where its snapshots would be shown. Mount all of the dataset \
                 {dataset} at {}, not a folder of it",
                mounted.dir
            ));
        }
        let (device, mount_dir) = match (of_snapshot, split_name(name)) {
            (None, _) => (format!("{snapshots}{name}"), mount_dir(&place, &mounted.dir)),
            (Some((_, inside)), Some((id, index))) => {
                let inside = inside.find('/').map_or("/", |at| &inside[at..]);
                (Dirs::snapshot_mount(id, index + 1), inside.to_owned())
            }
            (Some(_), None) => return Ok(None),
        };
        let (driver, fs_name, options) = (ZFS.to_owned(), ZFS.to_owned(), mounted.options);
        let mount = BrickMount { driver, device, fs_name, options, origin: String::new() };
        Ok(Some(PlannedSnapshot { mount, mount_dir }))
    }

    async fn take(&self, host: &dyn Host, from: &str, to: &BrickMount) -> Result<(), String> {
        self.remove(host, to).await?;
        if let Some((_, name)) = to.device.split_once(ZFS_SNAPSHOTS) {
            let dataset = dataset_at(host, from).await?;
            return must_within(
                host,
                PROGRAM,
                &["snapshot", &format!("{dataset}@{name}")],
                TAKE_BOUND,
            )
            .await;
        }
        let found = snapshot_at(host, from).await?.zip(clone_name(&to.device));
        let ((dataset, snapshot), name) = found.ok_or_else(|| format!("{from} is no snapshot"))?;
        let (unused, at) = (format!("canmount={UNUSED}"), format!("mountpoint={}", to.device));
        let (source, new) =
            (format!("{dataset}@{snapshot}"), format!("{}/{name}", parent_of_clones(&dataset)));
        must_within(host, PROGRAM, &["clone", "-o", &unused, "-o", &at, &source, &new], TAKE_BOUND)
            .await
    }

    async fn finish(&self, _: &dyn Host, _: &BrickMount) {}

    /// From then on ZFS mounts it at every boot, which stock's daemon relies on.
    async fn mount(&self, host: &dyn Host, _: &BrickMount, folder: &str) -> Result<(), String> {
        if dataset_at(host, folder).await.is_ok() {
            return Ok(());
        }
        let found = clone_at(host, folder).await?;
        let (dataset, _) =
            found.ok_or_else(|| format!("no dataset has the mount point {folder}"))?;
        must(host, PROGRAM, &["set", "canmount=on", &dataset]).await?;
        let mounted = must(host, PROGRAM, &["mount", &dataset]).await;
        // ZFS may have been first.
        dataset_at(host, folder).await.map(drop).or(mounted)
    }

    async fn unmount(&self, _: &dyn Host, _: &str) -> Result<(), String> {
        Ok(())
    }

    /// A snapshot that has clones goes with the last of them. A dataset that a volume has had stays, as with stock: later
    /// snapshots and their clones may depend on it.
    async fn remove(&self, host: &dyn Host, what: &BrickMount) -> Result<(), String> {
        if what.is_read_only() {
            let Some((dataset, name)) = snapshot_at(host, &what.device).await? else {
                return Ok(());
            };
            return must(host, PROGRAM, &["destroy", "-d", &format!("{dataset}@{name}")]).await;
        }
        let name = clone_name(&what.device).map(|name| format!("/{name}"));
        match clone_at(host, &what.device).await?.zip(name) {
            Some(((dataset, true), name)) if dataset.ends_with(&name) => {
                must(host, PROGRAM, &["destroy", &dataset]).await
            }
            _ => Ok(()),
        }
    }

    async fn space(&self, host: &dyn Host, what: &BrickMount) -> SnapshotSpace {
        let Ok(Some((group, _))) = snapshot_at(host, &what.device).await else {
            return SnapshotSpace::default();
        };
        SnapshotSpace { group, used: Some("-".to_owned()), size: Some("-".to_owned()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "0123456789abcdef0123456789abcdef";

    #[test]
    fn clones_are_called_after_their_folders_and_lie_beside_each_other() {
        assert_eq!(clone_name(&Dirs::snapshot_mount(ID, 3)), Some(format!("{ID}_2")));
        assert_eq!(clone_name(&Dirs::snapshot_mount(ID, 0)), None);
        assert_eq!(clone_name("/tank/brick1"), None);
        assert_eq!(parent_of_clones(&format!("tank/b_1/{ID}_0/{ID}_1")), "tank/b_1");
        assert_eq!(parent_of_clones("tank"), "tank");
    }
}
