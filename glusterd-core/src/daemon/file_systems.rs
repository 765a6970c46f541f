//! The file systems of this node's bricks, where the pool has got the volume from the files of another node.
//!
//! Facts: stock's daemon writes `brick-fsid=0` for the bricks of other nodes, and looks at the disk for its own that have
//! none (glusterd-store.c:2610, v10.3).

use crate::host::{Host, VolumeIdCheck};
use crate::model::{Brick, Volume, VolumeName};
use crate::store::View;
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A disk that takes longer is asked again at the next start, if the service has no number for it.
const DISK_TIMEOUT: Duration = Duration::from_secs(2);

/// By the brick's path, for those that have none in the service (`there`) or in this node's `files`, or that another daemon may have reset:
/// as the files say, or else the disks. Administrators delete `brick-fsid` from the files after they have given a brick another disk.
pub(super) async fn unknown_fsids(
    host: &dyn Host,
    files: &View,
    there: &View,
    by_others: &BTreeSet<VolumeName>,
) -> BTreeMap<String, u64> {
    let bricks = there.volumes.values().flat_map(|volume| {
        let is_by_others = by_others.contains(&volume.name);
        let unknown = volume.local_bricks(there.me).filter(move |(_, it)| {
            // That of a brick out of a snapshot goes by its device, which the disk does not tell.
            let is_deleted = it.mount.is_none() && in_files(files, volume, it) == Some(0);
            it.fsid == 0 || is_by_others || is_deleted
        });
        unknown.map(move |(_, brick)| (volume, brick))
    });
    let mut looks = Vec::new();
    for (volume, brick) in bricks {
        looks.push(async move {
            let fsid = match in_files(files, volume, brick).filter(|fsid| *fsid != 0) {
                Some(fsid) => fsid,
                None => {
                    let look = tokio::time::timeout(DISK_TIMEOUT, on_disk(host, volume, brick));
                    let found = look.await.ok().flatten();
                    if found.is_none() && brick.fsid != 0 {
                        tracing::warn!(
                            path = brick.path,
                            "a brick cannot be examined, and keeps its former brick-fsid"
                        );
                    }
                    found?
                }
            };
            Some((brick.path.clone(), fsid))
        });
    }
    join_all(looks).await.into_iter().flatten().collect()
}

fn in_files(files: &View, volume: &Volume, brick: &Brick) -> Option<u64> {
    let own = files.volumes.get(&volume.name).filter(|own| own.id == volume.id)?;
    let own = own.bricks.iter().find(|own| own.reference() == brick.reference())?;
    Some(own.fsid)
}

async fn on_disk(host: &dyn Host, volume: &Volume, brick: &Brick) -> Option<u64> {
    // Without the volume's mark the brick's disk may not be mounted.
    let mark = host.check_volume_id(&brick.path, volume.id.0.as_bytes()).await;
    matches!(mark, VolumeIdCheck::Ours).then_some(())?;
    Some(host.fs_detail(&brick.path).await.ok()?.fsid)
}
