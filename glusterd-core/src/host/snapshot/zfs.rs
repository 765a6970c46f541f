//! Snapshots that the daemon of GlusterFS 11 has taken on ZFS. They are served and destroyed here; no new ones are taken.
//!
//! ZFS mounts them by itself, as it does the datasets of volumes that were cloned or restored from them.
//!
//! Facts: glusterd-zfs-snapshot.c (v11.1); the calls as that daemon made them to a stand-in for zfs(8).

use super::mounts::{must, said};
use super::{PlannedSnapshot, SnapshotDriver, SnapshotSpace};
use crate::host::Host;
use crate::model::{BrickMount, ZFS, ZFS_SNAPSHOTS};
use async_trait::async_trait;
use std::io::ErrorKind;

const PROGRAM: &str = "/sbin/zfs";

#[derive(Debug)]
pub(super) struct Zfs;

/// The dataset and the name of a snapshot. `None`: it is gone, or is the dataset of a volume.
async fn find<'a>(
    host: &dyn Host,
    what: &'a BrickMount,
) -> Result<Option<(String, &'a str)>, String> {
    let Some((folder, name)) = what.device.split_once(ZFS_SNAPSHOTS) else { return Ok(None) };
    match host.list(&format!("{folder}{ZFS_SNAPSHOTS}")).await {
        Ok(names) if !names.iter().any(|it| it == name) => return Ok(None),
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return Err(format!("the dataset of {folder} is not mounted"));
        }
        Err(error) => return Err(format!("{folder}: {error}")),
    }
    let dataset = said(host, PROGRAM, &["list", "-Ho", "name", &format!("{folder}/")]).await;
    let dataset = dataset.ok_or_else(|| format!("'{PROGRAM} list {folder}' fails"))?;
    Ok(Some((dataset.trim().to_owned(), name)))
}

#[async_trait]
impl SnapshotDriver for Zfs {
    fn name(&self) -> &'static str {
        ZFS
    }

    async fn plan(
        &self,
        _: &dyn Host,
        _: &str,
        _: &str,
    ) -> Result<Option<PlannedSnapshot>, String> {
        Ok(None)
    }

    async fn take(&self, _: &dyn Host, _: &str, _: &BrickMount) -> Result<(), String> {
        Err("this glusterd takes no snapshots on ZFS".to_owned())
    }

    async fn finish(&self, _: &dyn Host, _: &BrickMount) {}

    async fn mount(&self, _: &dyn Host, _: &BrickMount, _: &str) -> Result<(), String> {
        Ok(())
    }

    async fn unmount(&self, _: &dyn Host, _: &str) -> Result<(), String> {
        Ok(())
    }

    /// The dataset of a volume stays, as with stock.
    async fn remove(&self, host: &dyn Host, what: &BrickMount) -> Result<(), String> {
        let Some((dataset, name)) = find(host, what).await? else { return Ok(()) };
        must(host, PROGRAM, &["destroy", &format!("{dataset}@{name}")]).await
    }

    async fn space(&self, host: &dyn Host, what: &BrickMount) -> SnapshotSpace {
        let Ok(Some((group, _))) = find(host, what).await else { return SnapshotSpace::default() };
        SnapshotSpace { group, used: Some("-".to_owned()), size: Some("-".to_owned()) }
    }
}
