//! Which paths a multiplexing process has carried, and for which volumes.
//!
//! Such a process keeps the first volume id that it has seen at a path, also when that brick has left, and tells it to every client of a
//! later brick there. The other bricks then refuse that client, which misses their files. So a brick of another volume needs another process.
//!
//! An empty file `PID.VOLUME_ID` in a folder for each path says it, in memory as the processes are.
//! Facts: xlators/protocol/server/src/server.c:1535-1557, server-handshake.c:412-425 (v10.3).

use crate::host::Host;
use crate::model::{VolumeId, strip_dash_path};
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};

fn folder(host: &dyn Host, path: &str) -> String {
    format!("{}/carried/{}", host.dirs().run, strip_dash_path(path))
}

/// Notes that the process `pid` carries the brick at `path` for this volume.
pub(super) async fn note(
    host: &dyn Host,
    path: &str,
    volume: VolumeId,
    pid: i32,
) -> io::Result<()> {
    let folder = folder(host, path);
    host.make_folder_of_root(&format!("{}/carried", host.dirs().run)).await?;
    host.make_dirs(&folder).await?;
    host.write(&format!("{folder}/{pid}.{volume}"), b"").await
}

/// The processes that have carried a brick at `path` for another volume than this one. They may have ended.
pub(super) async fn for_other_volumes(
    host: &dyn Host,
    path: &str,
    volume: VolumeId,
) -> io::Result<BTreeSet<i32>> {
    let names = match host.list(&folder(host, path)).await {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        names => names?,
    };
    let of_other_volume = |name: &String| {
        let (pid, id) = name.split_once('.')?;
        pid.parse().ok().filter(|_| VolumeId::parse(id) != Some(volume))
    };
    Ok(names.iter().filter_map(of_other_volume).collect())
}
