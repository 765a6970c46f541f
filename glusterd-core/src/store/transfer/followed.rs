//! Reads the records that a daemon follows from its watch of them.
//!
//! The backends for etcd and ZooKeeper keep a copy of each watched space, from which a further watch begins. A listing would fetch all
//! values again, and on ZooKeeper every later request of the daemon waits behind them, also after the listing was given up.

use coord_api::{
    Coordinator, ErrorKind, Prefix, Result, SNAPSHOT_TIMEOUT, Snapshot, WatchEvent, WatchOpts,
};
use futures_util::StreamExt;
use tokio::time::timeout;

/// The entries below `prefix` as of one revision, which is no older than any that the handle has shown.
///
/// # Errors
/// `Timeout` after [`SNAPSHOT_TIMEOUT`], or what has ended the watch.
pub(super) async fn snapshot(
    store: &dyn Coordinator,
    prefix: Prefix,
    opts: WatchOpts,
) -> Result<Snapshot> {
    let (mut events, mut entries) = (store.watch(prefix, opts), Vec::new());
    let arrived = async move {
        loop {
            match events.next().await.ok_or(ErrorKind::Closed)? {
                WatchEvent::Snapshot { entries: part, .. } => entries.extend(part),
                WatchEvent::Synced { revision, .. } => return Ok(Snapshot { entries, revision }),
                WatchEvent::Lost { .. } => entries.clear(),
                WatchEvent::Changes { .. } | WatchEvent::Progress { .. } => {}
                WatchEvent::Closed(error) => return Err(error),
            }
        }
    };
    timeout(SNAPSHOT_TIMEOUT, arrived).await.map_err(|_| ErrorKind::Timeout)?
}
