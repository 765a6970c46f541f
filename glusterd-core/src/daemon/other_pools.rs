//! Nodes of a backup that belong to another pool of the same coordination service by now.
//!
//! A restore makes the backup's nodes members of its pool. The other pool would lose such a node for good, with its bricks.

use super::backup::has_bricks_on;
use crate::model::NodeId;
use crate::store::Pool;
use crate::store::transfer::{Records, pool_of, pools};
use anyhow::ensure;
use coord_api::Coordinator;
use std::collections::{BTreeMap, BTreeSet};

/// Takes those out of `records` that were detached since, by `gone`, and have no bricks in them. Returns their names.
///
/// # Errors
/// The service cannot be read; or, without `force`, another node would be taken from its pool.
pub async fn leave_in_other_pools(
    store: &dyn Coordinator,
    records: &mut Records,
    gone: &BTreeSet<NodeId>,
    force: bool,
) -> anyhow::Result<Vec<String>> {
    let (nodes, in_use) = (records.nodes(), pools(store).await?);
    let mut by_pool: BTreeMap<uuid::Uuid, Vec<NodeId>> = BTreeMap::new();
    for node in nodes.keys() {
        let other = pool_of(store, *node).await?.filter(|pool| *pool != records.pool);
        if let Some(Pool(other)) = other.filter(|pool| in_use.get(&pool.0) == Some(&true)) {
            by_pool.entry(other).or_default().push(*node);
        }
    }
    let mut left = Vec::new();
    for (other, found) in by_pool {
        let members = Records::read(store, Pool(other)).await?.nodes();
        // Nodes that have lost their files may have formed a pool anew, which the backup is to replace.
        let has_strangers = members.keys().any(|node| !nodes.contains_key(node));
        for node in found.into_iter().filter(|node| members.contains_key(node)) {
            let name = nodes[&node].first().cloned().unwrap_or_else(|| node.to_string());
            if gone.contains(&node) && !has_bricks_on(records, node) {
                records.values.remove(records.pool.peer(node).name());
                left.push(name);
                continue;
            }
            ensure!(
                force || !(has_strangers || gone.contains(&node)),
                "nothing has been changed. The node {name} of the backup belongs to the pool {other} of this service now, which \
                 would lose it and its bricks. Use a later backup, or detach it there. If that pool is not used any more, \
                 --force takes the node"
            );
        }
    }
    Ok(left)
}
