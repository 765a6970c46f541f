//! Lets one command at a time change the bricks of a volume, or take a path, in the whole pool.
//!
//! Such a command stops, marks and blames bricks before its commit, and the commit's guards do not cover that. Each command writes
//! one key that is bound to its node's session and lists what it locks. It waits for the older keys that list some of the same,
//! so no two commands wait for each other. See decision 0142.

use super::refusals::busy;
use crate::model::{NodeId, Refusal};
use crate::store::Store;
use crate::store::keys::{BRICK_LOCKS, node_of};
use coord_api::{CoordinatorExt, Entry, ErrorKind, Key, ReadOpts, Session, SpaceKind, Txn};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use xxhash_rust::xxh64::xxh64;

/// Between two looks at who waits.
const LOOK_PAUSE: Duration = Duration::from_millis(100);
/// Between two deletions of a key.
const RELEASE_PAUSE: Duration = Duration::from_secs(2);
/// For so long a key is deleted again and again whose writing has got no answer: it may still be written.
const LATE_WRITE_MAX: Duration = Duration::from_secs(600);

/// Hashes of names, so that a key is short however long the paths are.
type LockedNames = BTreeSet<u64>;

/// Dropping it gives the lock up.
pub(super) struct BrickLock {
    /// Whether the key is known to have been written.
    is_written: watch::Sender<bool>,
}

impl BrickLock {
    /// Waits for the commands that came earlier and lock one of `names`. The inner error: they have not ended by `until`.
    ///
    /// `number`: tells this command from the others of the session.
    ///
    /// # Errors
    /// Those of the coordination service.
    pub async fn acquire(
        store: &Store,
        session: Arc<dyn Session>,
        (names, number): (&[String], u64),
        until: Instant,
    ) -> coord_api::Result<Result<BrickLock, Refusal>> {
        let (coordinator, pool) = (store.coordinator(), store.pool());
        let key = pool.brick_lock(store.view().me, session.id(), number);
        let names: LockedNames = names.iter().map(|name| xxh64(name.as_bytes(), 0)).collect();
        let value = serde_json::to_vec(&names).expect("numbers only");
        coordinator.ensure_space(&BRICK_LOCKS, SpaceKind::Ephemeral).await?;
        let lock = BrickLock { is_written: watch::Sender::new(false) };
        tokio::spawn(release(session.clone(), key.clone(), lock.is_written.subscribe()));
        session.txn(Txn::new().put_ephemeral(&key, value)).await?;
        lock.is_written.send_replace(true);
        loop {
            let all = coordinator.list(&pool.brick_locks(), ReadOpts::default()).await?.entries;
            let own = all.iter().find(|entry| entry.key == key).ok_or(ErrorKind::SessionLost)?;
            match all.iter().find(|other| is_in_the_way(other, own, &names)) {
                None => return Ok(Ok(lock)),
                Some(other) if Instant::now() >= until => {
                    return Ok(Err(held_at(store, node_of(&other.key))));
                }
                Some(_) => sleep(LOOK_PAUSE).await,
            }
        }
    }
}

/// Keys of this node's other sessions do not count: they are those of a daemon that has died.
fn is_in_the_way(other: &Entry, own: &Entry, names: &LockedNames) -> bool {
    let is_left = other.key.stem() == own.key.stem() && other.key.session() != own.key.session();
    let is_older = (other.created, &other.key) < (own.created, &own.key);
    let theirs = serde_json::from_slice::<LockedNames>(&other.value);
    is_older && !is_left && !theirs.is_ok_and(|theirs| theirs.is_disjoint(names))
}

fn held_at(store: &Store, node: Option<NodeId>) -> Refusal {
    let view = store.view();
    let host = node.and_then(|node| view.peers.get(&node)?.hostnames.first());
    let mut refusal = busy();
    refusal.text += &format!(" A command on {} changes bricks.", host.map_or("localhost", |it| it));
    refusal
}

/// Deletes the key once the lock is dropped. One that stayed would keep other commands waiting for as long as the session lasts.
async fn release(session: Arc<dyn Session>, key: Key, mut is_written: watch::Receiver<bool>) {
    while is_written.changed().await.is_ok() {}
    let late = if *is_written.borrow() { Duration::ZERO } else { LATE_WRITE_MAX };
    let until = Instant::now() + late;
    while !session.state().borrow().is_lost() {
        match session.txn(Txn::new().delete(&key)).await {
            Ok(_) if Instant::now() >= until => return,
            Ok(_) => {}
            Err(error) => tracing::debug!(%error, "a lock on bricks is not given up yet"),
        }
        sleep(RELEASE_PAUSE).await;
    }
}
