//! Which pools a store has records of.

use super::{followed, listed};
use crate::store::keys::{CONFIG, Pool, RecordKind};
use coord_api::{Coordinator, Prefix, ReadOpts, Result, Snapshot, WatchOpts, if_declared};
use std::collections::BTreeMap;
use uuid::Uuid;

/// The pools that have records in a store, and whether each is in use: has volumes, or more than one peer.
///
/// # Errors
/// The records cannot be listed.
pub async fn pools(store: &dyn Coordinator) -> Result<BTreeMap<Uuid, bool>> {
    Ok(counted(&listed(store, &Prefix::all(&CONFIG)).await?))
}

/// As [`pools`], for a daemon that follows one of them: etcd and ZooKeeper do not send it the records again.
///
/// # Errors
/// The records cannot be watched.
pub async fn followed_pools(store: &dyn Coordinator) -> Result<BTreeMap<Uuid, bool>> {
    let opts = WatchOpts { keys_only: true, ..WatchOpts::default() };
    Ok(counted(&followed::snapshot(store, Prefix::all(&CONFIG), opts).await?))
}

/// Whether the store has a record of the pool. It reads one at most.
///
/// # Errors
/// The errors of a read.
pub async fn has_pool(store: &dyn Coordinator, pool: Pool) -> Result<bool> {
    let first = store.list_page(&pool.prefix(), None, 1, ReadOpts::default()).await;
    Ok(!if_declared(first)?.0.entries.is_empty())
}

fn counted(found: &Snapshot) -> BTreeMap<Uuid, bool> {
    let mut counts: BTreeMap<Uuid, (usize, usize)> = BTreeMap::new();
    for key in found.entries.iter().map(|entry| &entry.key) {
        let pool = key.name().split_once('.').and_then(|(pool, _)| Uuid::try_parse(pool).ok());
        let Some(pool) = pool else { continue };
        let (volumes, peers) = counts.entry(pool).or_default();
        match Pool(pool).holds(key) {
            RecordKind::Volume => *volumes += 1,
            RecordKind::Peer => *peers += 1,
            _ => {}
        }
    }
    counts.into_iter().map(|(pool, (volumes, peers))| (pool, volumes > 0 || peers > 1)).collect()
}
