//! Which pool a node belongs to, whether it is alone there, and which of its files the pool has taken over.

use super::keys::{self, Pool};
use super::live::Store;
use super::records::{self, MemberRecord};
use crate::model::{FileState, NodeId};
use coord_api::{Coordinator, CoordinatorExt, Entry, Key, ReadOpts, Result, Version, if_declared};

/// The pool that the node belongs to in a store.
///
/// # Errors
/// The errors of a read from the store.
pub async fn pool_of(store: &dyn Coordinator, node: NodeId) -> Result<Option<Pool>> {
    let (entry, _) = if_declared(store.get(&keys::member(node), ReadOpts::default()).await)?;
    Ok(entry.and_then(|entry| records::decode::<MemberRecord>(&entry.value).ok()).map(|it| it.pool))
}

/// The state of a node's files that the pool has taken over last for a record; `key` is from [`Pool::taken`] or [`Pool::taken_options`].
///
/// # Errors
/// The errors of a read from the store.
pub async fn taken_state(store: &dyn Coordinator, key: &Key) -> Result<Option<FileState>> {
    let (entry, _) = store.get(key, ReadOpts::default()).await?;
    Ok(entry.and_then(|entry| records::decode(&entry.value).ok()))
}

impl Store {
    /// Where a node belongs, by the record that says so.
    ///
    /// # Errors
    /// As of reading.
    pub async fn place_of(&self, node: NodeId) -> Result<Option<(Pool, Version)>> {
        let (entry, _) = self.coordinator().get(&keys::member(node), ReadOpts::default()).await?;
        Ok(entry.and_then(|entry| {
            let member = records::decode::<MemberRecord>(&entry.value).ok()?;
            Some((member.pool, entry.version))
        }))
    }

    /// Whether this node's record is later than the pool's generation. A copy or a restore writes those of all members before that.
    ///
    /// # Errors
    /// As of reading.
    pub async fn has_come_by_itself(&self) -> Result<bool> {
        let modified = async |key| -> Result<_> {
            Ok(self.coordinator().get(&key, ReadOpts::default()).await?.0.map(|it| it.modified))
        };
        Ok(modified(keys::member(self.view().me)).await?
            > modified(self.pool().generation()).await?)
    }

    /// All records of a pool that has no volume and no member but `node`. Of any other pool it may be only some that show this:
    /// all of them would not pass a narrow link in time. Those of what was taken over are left out: they outlive their volumes and
    /// snapshots, and would not fit into the change that takes the node out of the pool.
    ///
    /// # Errors
    /// As of reading.
    pub async fn sample_records(&self, pool: Pool, node: NodeId) -> Result<Vec<Entry>> {
        let (coordinator, opts) = (self.coordinator(), ReadOpts::default());
        let (peers, _) = coordinator.list_page(&pool.peers_prefix(), None, 2, opts).await?;
        if peers.entries.iter().any(|entry| entry.key != pool.peer(node)) {
            return Ok(peers.entries);
        }
        let (volumes, _) = coordinator.list_page(&pool.volumes_prefix(), None, 1, opts).await?;
        if !volumes.entries.is_empty() {
            return Ok(volumes.entries);
        }
        let mut records = coordinator.list(&pool.prefix(), opts).await?.entries;
        records.retain(|entry| !pool.is_taken(&entry.key));
        Ok(records)
    }
}
