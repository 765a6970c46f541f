//! Keys of messages that nobody reads any more, deleted many in one change.

use crate::store::Store;
use coord_api::{ErrorKind, Key, Retry, Txn};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// In one change.
const AT_ONCE: usize = 64;
/// Those that wait to be deleted; the others go with their writer's session.
const WAITING_MAX: usize = 4096;
/// Messages to all are read by nodes that are not waited for.
const AGE_MIN: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

pub(super) struct ExpiredKeys(mpsc::Sender<(Instant, Key)>);

impl ExpiredKeys {
    pub fn new(store: Arc<Store>) -> ExpiredKeys {
        let (expired, waiting) = mpsc::channel(WAITING_MAX);
        tokio::spawn(delete(store, waiting));
        ExpiredKeys(expired)
    }

    /// After a while.
    pub fn delete(&self, keys: impl Iterator<Item = Key>) {
        for key in keys {
            let _full = self.0.try_send((Instant::now(), key));
        }
    }
}

async fn delete(store: Arc<Store>, mut waiting: mpsc::Receiver<(Instant, Key)>) {
    let mut some = Vec::new();
    while waiting.recv_many(&mut some, AT_ONCE).await > 0 {
        if let Some((last, _)) = some.last() {
            tokio::time::sleep_until(*last + AGE_MIN).await;
        }
        some.sort_unstable_by(|(_, one), (_, other)| one.cmp(other));
        some.dedup_by(|(_, one), (_, other)| one == other);
        let txn = some.drain(..).fold(Txn::new(), |txn, (_, key)| txn.delete(&key));
        // A daemon that starts would carry out the requests that have stayed.
        while let Err(error) = store.coordinator().txn(txn.clone()).await {
            tracing::debug!(%error, "old messages are not deleted");
            if error.retry() != Retry::SameHandle && error.kind != ErrorKind::StorageFull {
                break;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{Pool, View};
    use crate::supervise::sample::ME;
    use coord_api::mem::{Mem, TxnFault};
    use coord_api::{CoordinatorExt, OpenOpts, ReadOpts, Space, SpaceKind};

    #[tokio::test(start_paused = true)]
    async fn a_deletion_that_is_lost_is_repeated() {
        let mem = Mem::new();
        let coordinator = mem.open("a", 0, &OpenOpts::default());
        let space = Space::new("messages").unwrap();
        let key = Key::new(&space, "m").unwrap();
        coordinator.ensure_space(&space, SpaceKind::Persistent).await.unwrap();
        coordinator.txn(Txn::new().put(&key, "")).await.unwrap();
        let store = Store::open(coordinator.clone(), Pool(uuid::Uuid::nil()), View::alone(ME));
        mem.fail_next_txns(0, [TxnFault::RequestLost]);
        let expired = ExpiredKeys::new(store);
        expired.delete([key.clone()].into_iter());
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(coordinator.get(&key, ReadOpts::default()).await.unwrap().0, None);
    }
}
