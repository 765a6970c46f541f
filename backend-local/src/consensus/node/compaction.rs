//! The log and the snapshot that stands for its beginning.

use crate::consensus::raft_types::LogId;
use crate::consensus::state_machine::Raft;
use coord_api::{Error, ErrorKind, Result};
use openraft::async_runtime::watch::WatchReceiver;
use tokio::sync::watch;

/// Takes a snapshot whenever the log has grown by many bytes, and removes the entries that the snapshot before it
/// covers. The Raft crate does so after many entries only. Ends with the log.
pub async fn keep_log_small(raft: Raft, mut grown: watch::Receiver<u64>) {
    let mut covered = None;
    while grown.changed().await.is_ok() {
        if let Some(upto) = covered {
            raft.trigger().purge_log(upto).await.ok();
        }
        covered = raft.data_metrics().borrow_watched().last_applied.map(|id| id.index);
        if raft.trigger().snapshot().await.is_err() {
            return;
        }
    }
}

/// Checks that the snapshot has all entries that the log has no more.
pub fn check_complete(purged: Option<LogId>, snapshot: Option<LogId>) -> Result<()> {
    if purged <= snapshot {
        return Ok(());
    }
    let index = |id: Option<LogId>| id.map_or(0, |id| id.index);
    let text = format!(
        "the log begins after entry {}, the snapshot ends at {}",
        index(purged),
        index(snapshot)
    );
    Err(Error::none(ErrorKind::Corrupt).because(text))
}
