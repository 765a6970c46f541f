//! The note `coordination/last-change`: the last change of its pool that this node has followed. It shows a service that was set back, and
//! names the pool if `pool.info` is damaged.

use crate::host::Host;
use crate::store::{LastChange, Pool};
use std::io;
use uuid::Uuid;

const BYTES_MAX: u64 = 1 << 10;

fn path(host: &dyn Host) -> String {
    format!("{}/coordination/last-change", host.dirs().work)
}

/// `None`: nothing is noted.
///
/// # Errors
/// The note is there, and cannot be read or is damaged.
pub(super) async fn read(host: &dyn Host) -> io::Result<Option<(Pool, LastChange)>> {
    let bytes = match host.read(&path(host), BYTES_MAX).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        bytes => bytes?,
    };
    let (pool, change) = serde_json::from_slice::<(Uuid, LastChange)>(&bytes)?;
    Ok(Some((Pool(pool), change)))
}

/// The last change of `pool` that this node has followed. `None`: the note is missing, damaged or of another pool.
pub async fn noted_change(host: &dyn Host, pool: Pool) -> Option<LastChange> {
    let (noted_pool, change) = read(host).await.ok()??;
    (noted_pool == pool).then_some(change)
}

/// Writes the note, and flushes it.
///
/// # Errors
/// It cannot be written; `NotFound` on a node that nobody knows yet, which has no folder for its notes.
pub async fn note_change(host: &dyn Host, pool: Pool, change: LastChange) -> io::Result<()> {
    let text = serde_json::to_vec(&(pool.0, change)).expect("numbers and ids");
    host.write_synced(&path(host), &text).await
}
