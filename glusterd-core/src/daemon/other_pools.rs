//! Nodes of a backup that belong to another pool of the same coordination service by now.
//!
//! A restore makes the backup's nodes members of its pool. The other pool would lose such a node for good, with its bricks.

use super::backup::{has_bricks_on, volumes};
use crate::model::NodeId;
use crate::store::transfer::{Records, pools};
use crate::store::{Pool, pool_of};
use anyhow::ensure;
use coord_api::Coordinator;
use std::collections::{BTreeMap, BTreeSet};

/// Their names.
#[derive(Default)]
pub struct InOtherPools {
    /// They are left out of the restored pool.
    pub left: Vec<String>,
    /// The restore takes them: it was forced, or their pool has nothing else.
    pub taken: Vec<String>,
}

impl InOtherPools {
    /// Takes those out of `records` that were detached since, by `gone`, and have no bricks in them.
    ///
    /// # Errors
    /// The service cannot be read; or, without `force`, another node would be taken from its pool.
    pub async fn settle(
        store: &dyn Coordinator,
        records: &mut Records,
        gone: &BTreeSet<NodeId>,
        force: bool,
    ) -> anyhow::Result<InOtherPools> {
        let (nodes, in_use) = (records.nodes(), pools(store).await?);
        let bricks =
            BTreeMap::from_iter(volumes(records).into_iter().map(|(it, _)| (it.id, it.bricks)));
        let mut by_pool: BTreeMap<uuid::Uuid, Vec<NodeId>> = BTreeMap::new();
        for node in nodes.keys() {
            let other = pool_of(store, *node).await?.filter(|pool| *pool != records.pool);
            if let Some(Pool(other)) = other.filter(|pool| in_use.get(&pool.0) == Some(&true)) {
                by_pool.entry(other).or_default().push(*node);
            }
        }
        let mut settled = InOtherPools::default();
        for (other, found) in by_pool {
            let theirs = Records::read(store, Pool(other)).await?;
            let members = theirs.nodes();
            // Nodes that have lost their files may have formed a pool anew, which has nothing to lose.
            let has_own = members.keys().any(|node| !nodes.contains_key(node))
                || volumes(&theirs).iter().any(|(it, _)| bricks.get(&it.id) != Some(&it.bricks));
            for node in found.into_iter().filter(|node| members.contains_key(node)) {
                let name = nodes[&node].first().cloned().unwrap_or_else(|| node.to_string());
                if gone.contains(&node) && !has_bricks_on(records, node) {
                    records.values.remove(records.pool.peer(node).name());
                    settled.left.push(name);
                } else {
                    ensure!(
                        force || !(has_own || gone.contains(&node)),
                        "nothing has been changed. The node {name} of the backup belongs to the pool {other} of this service \
                         now, which would lose it and its bricks. Use a later backup, or detach it there. If that pool is not \
                         used any more, --force takes the node"
                    );
                    settled.taken.push(name);
                }
            }
        }
        Ok(settled)
    }

    /// A line for each.
    pub fn told(&self) -> String {
        let lines = |names: &[String], text: &str| {
            String::from_iter(
                names
                    .iter()
                    .map(|name| format!("node {name}: in another pool since the backup; {text}\n")),
            )
        };
        lines(&self.left, "it stays there")
            + lines(&self.taken, "that pool has lost it now").as_str()
    }
}
