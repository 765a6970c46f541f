//! Takes nodes out of the built-in store that are no members of the pool any more.
//!
//! `peer detach` does that too, after its commit and in the daemon that was asked. If that daemon ends in between, the
//! key of the detached node would go on opening the store, and a master that is gone would go on counting.

use super::own_store::{OwnStore, is_free};
use crate::model::NodeId;
use crate::store::keys::{self, RecordKind};
use crate::store::{MemberRecord, Store, View, records};
use coord_api::{CoordinatorExt, Error, ErrorKind, ReadOpts, Result};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::sleep;

/// A node that is being probed is in the store before it is a member. That takes seconds; one that is not taken in goes
/// by itself after a minute (`own_store_return.rs`).
const PATIENCE: Duration = Duration::from_secs(90);
/// Between two rounds.
const LOOK_AGAIN: Duration = Duration::from_secs(60);
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs for ever.
pub async fn keep_former_members_out(store: &Store, own: &dyn OwnStore) {
    loop {
        if let Err(error) = remove_former_members(store, own, PATIENCE).await {
            tracing::debug!(%error, "former members are not looked for yet");
        }
        sleep(LOOK_AGAIN).await;
    }
}

/// Removes who is no member now and will be none after `patience`; nobody has to be waited for if all are members.
///
/// # Errors
/// The store cannot be read or changed.
pub async fn remove_former_members(
    store: &Store,
    own: &dyn OwnStore,
    patience: Duration,
) -> Result<()> {
    let before = others_in_store(store, own).await?;
    if before.is_empty() {
        return Ok(());
    }
    sleep(patience).await;
    let now = others_in_store(store, own).await?;
    // One that has left meanwhile and was invited again has another number.
    for (node, _) in before.iter().filter(|(node, number)| now.get(node) == Some(number)) {
        if !is_in_use(store, *node).await? {
            tracing::warn!(%node, "a node that is no member of the pool is removed from its store");
            own.remove(*node).await?;
        }
    }
    Ok(())
}

async fn others_in_store(store: &Store, own: &dyn OwnStore) -> Result<BTreeMap<NodeId, u64>> {
    // Read first: whoever is taken in meanwhile is a member in the view.
    let admitted = own.admitted().await?;
    match store.caught_up(READ_TIMEOUT).await {
        Some(now) => Ok(not_members(&now.view, admitted, own.has_joined())),
        None => Err(Error::none(ErrorKind::Unavailable)
            .because("this node does not know at present who is a member")),
    }
}

/// `is_guest`: this node was invited into the store.
fn not_members(
    view: &View,
    mut admitted: BTreeMap<NodeId, u64>,
    is_guest: bool,
) -> BTreeMap<NodeId, u64> {
    // A guest without peers and volumes has yet to be taken into the pool whose store it is, or was sent away from there. And
    // where this node has another name in the store than in the pool, others may have, too.
    let is_host = !is_guest || !is_free(view);
    if !is_host || !admitted.contains_key(&view.me) {
        return BTreeMap::new();
    }
    admitted.retain(|node, _| *node != view.me && !view.peers.contains_key(node));
    admitted
}

/// Whether the node's own record says that it belongs to this pool, or to another one that has nodes or volumes. Whoever
/// is detached is in an empty pool of its own by the same change.
async fn is_in_use(store: &Store, node: NodeId) -> Result<bool> {
    let coordinator = store.coordinator();
    let (entry, _) = coordinator.get(&keys::member(node), ReadOpts::linearizable()).await?;
    let Some(entry) = entry else { return Ok(false) };
    let pool = match records::decode::<MemberRecord>(&entry.value) {
        Ok(said) if said.pool != store.pool() => said.pool,
        _ => return Ok(true),
    };
    let has = store.sample_records(pool, node).await?;
    let counts = |kind| matches!(kind, RecordKind::Peer | RecordKind::Volume);
    Ok(has.iter().any(|entry| counts(pool.holds(&entry.key))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Peer, PeerState};
    use crate::supervise::sample;
    use std::sync::Arc;
    use uuid::Uuid;

    fn node(number: u128) -> NodeId {
        NodeId(Uuid::from_u128(number))
    }

    /// This node is 1.
    fn check(members: &[u128], admitted: &[u128], is_guest: bool, expected: &[u128]) {
        let mut view = View::alone(node(1));
        for id in members.iter().copied().map(node) {
            let peer = Peer { id, hostnames: vec![], state: PeerState::Befriended };
            Arc::make_mut(&mut view.peers).insert(id, peer);
        }
        let admitted = admitted.iter().map(|number| (node(*number), 7)).collect();
        let found = not_members(&view, admitted, is_guest);
        let found: Vec<u128> = found.keys().map(|node| node.0.as_u128()).collect();
        assert_eq!(found, expected, "{members:?}");
    }

    #[test]
    fn former_members_are_told_from_hosts() {
        check(&[1, 2], &[1, 2, 3], false, &[3]);
        check(&[1, 2], &[1, 2, 3], true, &[3]);
        check(&[1, 2, 3], &[1, 2], false, &[]);
        check(&[], &[1, 3], false, &[3]);
        // In the store of those who have invited it.
        check(&[], &[1, 3], true, &[]);
        // Its uuid was reset.
        check(&[], &[3], false, &[]);
    }

    /// It stays in that store, so nobody else would remove the key of the peer that it has detached.
    #[test]
    fn the_last_node_with_volumes_removes_former_members_though_it_was_invited() {
        let view = sample::view(vec![sample::volume("v", &["/b"])]);
        let admitted = BTreeMap::from([(sample::ME, 7), (sample::OTHER, 8)]);
        assert_eq!(not_members(&view, admitted, true), BTreeMap::from([(sample::OTHER, 8)]));
    }
}
