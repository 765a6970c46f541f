//! The nodes of a pool that is moved: which ones run, and which ones a store has as its members.

use super::{TXN_RECORDS, TransferError, listed};
use crate::model::NodeId;
use crate::store::keys::{ALIVE, MEMBERS, Pool, member, node_of};
use crate::store::records::{self, MemberRecord};
use coord_api::{Coordinator, Entry, Prefix, SpaceKind, Txn, TxnOutcome};
use std::collections::BTreeSet;

/// Nodes whose daemons are announced in a store: those of the pool, and of `nodes` also those that are in another one there.
///
/// # Errors
/// The records cannot be listed.
pub async fn alive(
    store: &dyn Coordinator,
    pool: Pool,
    nodes: &BTreeSet<NodeId>,
) -> coord_api::Result<BTreeSet<NodeId>> {
    let found = listed(store, &Prefix::all(&ALIVE)).await?;
    let (keys, of_pool) = (found.entries.iter().map(|entry| &entry.key), pool.alive_prefix());
    let nodes = keys
        .filter_map(|key| node_of(key).filter(|node| of_pool.matches(key) || nodes.contains(node)));
    Ok(nodes.collect())
}

/// Has the nodes belong to the pool, whichever the store has them in from a former time: their daemons go by that.
///
/// # Errors
/// The errors of a write to the store.
pub async fn set_members(
    store: &dyn Coordinator,
    pool: Pool,
    nodes: &BTreeSet<NodeId>,
) -> coord_api::Result<()> {
    store.ensure_space(&MEMBERS, SpaceKind::Persistent).await?;
    let record = records::encode(&MemberRecord { pool });
    let nodes: Vec<NodeId> = nodes.iter().copied().collect();
    for some in nodes.chunks(TXN_RECORDS) {
        let put = |txn: Txn, node: &NodeId| txn.put(&member(*node), record.clone());
        store.txn(some.iter().fold(Txn::new(), put)).await?;
    }
    Ok(())
}

/// Takes the nodes out of the pool that the store has in it from a former time, and that are not among `nodes`: they were detached
/// in another service since.
///
/// # Errors
/// The errors of reads and writes; [`TransferError::Moving`] if such a node's record changes meanwhile.
pub async fn forget_other_members(
    store: &dyn Coordinator,
    pool: Pool,
    nodes: &BTreeSet<NodeId>,
) -> Result<(), TransferError> {
    let is_former = |entry: &&Entry| {
        records::decode::<MemberRecord>(&entry.value).is_ok_and(|it| it.pool == pool)
            && nodes.iter().all(|node| member(*node) != entry.key)
    };
    for entry in listed(store, &Prefix::all(&MEMBERS)).await?.entries.iter().filter(is_former) {
        let delete = Txn::new().version(&entry.key, entry.version).delete(&entry.key);
        if let TxnOutcome::Conflict { .. } = store.txn(delete).await? {
            return Err(TransferError::Moving);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use coord_api::OpenOpts;
    use coord_api::mem::Mem;
    use std::time::Duration;
    use uuid::Uuid;

    #[tokio::test(start_paused = true)]
    async fn a_member_whose_record_changes_meanwhile_is_not_taken_for_forgotten() {
        let (mem, pool) = (Mem::new(), Pool(Uuid::from_u128(1)));
        let [slow, other] = [0, 1].map(|client| mem.open("a", client, &OpenOpts::default()));
        let former = BTreeSet::from([NodeId(Uuid::from_u128(2))]);
        mem.delay(0, Duration::from_millis(100));
        let rewrite = async {
            loop {
                set_members(&*other, pool, &former).await.unwrap();
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let staying = BTreeSet::new();
        tokio::select! {
            biased;
            () = rewrite => {}
            outcome = forget_other_members(&*slow, pool, &staying) => {
                assert!(matches!(outcome, Err(TransferError::Moving)), "{outcome:?}");
            }
        }
    }
}
