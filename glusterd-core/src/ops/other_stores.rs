//! Members that have been in this node's built-in store, and take changes in another one of the same pool: a backup was restored
//! on two nodes, or both were forced to go on. Nothing says which one counts, so neither is changed. Beside members that have
//! begun the pool anew under another id, only a minority holds still. Members that have a session in another etcd or
//! ZooKeeper are found in the same way.

use super::node::LocalNode;
use crate::model::NodeId;
use crate::store::{Freshness, HoldCause, View};
use coord_api::Health;
use futures_util::{FutureExt, StreamExt, stream};
use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// Between two looks at members without a session. One that is on its way to this store has come by the second one.
const LOOK: Duration = Duration::from_secs(5);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// For a read of the sessions, which is part of an answer.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// A member that was found in another service counts as there for so long: it, or either service, may only be slow.
const SILENCE_MAX: Duration = Duration::from_secs(20);
/// Members that are asked at a time.
const LOOKS_MAX: usize = 32;

/// Members, each with the id of its store.
type OtherStores = BTreeMap<NodeId, Uuid>;

impl LocalNode {
    /// The pool and the built-in store in which this node could make changes now.
    pub(super) fn working_store(&self) -> Option<(Uuid, Uuid)> {
        let followed = self.store.followed().borrow().clone();
        let works = self.own_store.is_some()
            && followed.view.freshness == Freshness::Current
            && self.store.away_for().is_none();
        (works && followed.view.others().next().is_some())
            .then_some((followed.pool.0, self.cluster()))
    }

    /// The pool that this node could change now in a service that is not built in, but for members in another one. The service is
    /// asked for this node's session, since one that has ended may not have been noticed yet.
    pub(super) async fn pool_with_session(&self) -> Option<Uuid> {
        let is_in_use =
            self.own_store.is_none() && self.store.is_ready_but_for(HoldCause::OtherStore);
        let has_session =
            is_in_use && self.store.has_session(self.store.view().me, READ_TIMEOUT).await?;
        has_session.then(|| self.store.pool().0)
    }

    /// The id of the service in which a member has a session, if it has none in this node's. A copy has the id of its original.
    /// In a service with another id the member may have begun the pool under another id too.
    async fn other_service_of(&self, node: NodeId) -> Option<Uuid> {
        let facts = self.facts_of(node, Instant::now() + ANSWER_TIMEOUT).await?;
        let is_same_pool = facts.pool_with_session? == self.pool_with_session().await?;
        let is_apart = (is_same_pool || facts.cluster != Some(self.cluster()))
            && !self.store.has_session(node, READ_TIMEOUT).await?;
        facts.cluster.filter(|_| is_apart)
    }

    /// The id of the coordination service that this node uses, whether that works or not.
    pub(super) fn cluster(&self) -> Uuid {
        Uuid::from_bytes(self.store.coordinator().info().cluster_id.0)
    }

    /// The other store of the pool in which a member without a session is. `known`: that in which it was found before.
    async fn other_store_of(&self, view: &View, node: NodeId, known: Option<Uuid>) -> Option<Uuid> {
        let Some(own) = &self.own_store else { return self.other_service_of(node).await };
        let Some((pool, cluster)) = self.working_store() else { return known };
        // A member that is down, or whose store has no quorum just now, may have made changes there and may make more.
        let Some(facts) = self.facts_of(node, Instant::now() + ANSWER_TIMEOUT).await else {
            return known;
        };
        if known.is_some() && facts.cluster == known {
            return known;
        }
        // Members that have lost their records begin the pool under another id. If they are the majority, this store is a former one.
        let is_minority = 2 * view.alive.len() <= view.others().count() + 1;
        let is_of_pool = |there: &(Uuid, Uuid)| there.0 == pool || is_minority;
        let (_, other) = facts.store.filter(|there| is_of_pool(there) && there.1 != cluster)?;
        // Those who have begun apart and never met are brought together by a change: `coordinator begin`.
        own.knows_key_of(node).await.unwrap_or(false).then_some(other)
    }

    /// Members without a session that are in another store, each with its id. `held`: those for which this node holds.
    async fn members_elsewhere(&self, view: &View, held: &OtherStores) -> OtherStores {
        let absent = view.others().map(|peer| peer.id).filter(|node| !view.alive.contains(node));
        let looks = stream::iter(absent.collect::<Vec<NodeId>>()).map(|node| {
            self.other_store_of(view, node, held.get(&node).copied())
                .map(move |it| Some((node, it?)))
        });
        looks.buffered(LOOKS_MAX).filter_map(ready).collect().await
    }
}

/// Runs until the store is closed.
pub async fn hold_beside_other_stores(local: Arc<LocalNode>) {
    let (store, mut before, mut held) = (&local.store, OtherStores::new(), OtherStores::new());
    let mut last_found = Instant::now();
    while store.health_of_service() != Health::Closed {
        tokio::time::sleep(LOOK).await;
        let view = store.followed().borrow().view.clone();
        let mut found = local.members_elsewhere(&view, &held).await;
        if found.keys().any(|node| before.contains_key(node)) {
            last_found = Instant::now();
        } else if local.own_store.is_none() && last_found.elapsed() < SILENCE_MAX {
            found.extend(held.iter().filter(|(node, _)| !view.alive.contains(node)));
        }
        held.clone_from(&found);
        held.retain(|node, _| before.contains_key(node));
        let names = view.others().filter(|peer| held.contains_key(&peer.id));
        let names: Vec<&str> =
            names.filter_map(|peer| peer.hostnames.first()).map(String::as_str).collect();
        let why_held = if local.own_store.is_some() { two_built_in_stores } else { two_services };
        let why = (!names.is_empty()).then(|| why_held(&names.join(", ")));
        let is_held = store.holds().contains(&HoldCause::OtherStore);
        match &why {
            Some(why) if !is_held => tracing::error!("{why}"),
            None if is_held => tracing::warn!("no member has another store of the pool any more"),
            _ => {}
        }
        if is_held || why.is_some() {
            store.set_hold(HoldCause::OtherStore, why.map(Into::into));
        }
        before = found;
    }
}

fn two_built_in_stores(names: &str) -> String {
    format!(
        "The pool has two built-in stores, this node's and that of {names}, as after a restore on two nodes, or a purge on some. Volumes go on as this \
         node knows them, and nothing can be changed here. On all nodes of the store that is not to count: stop glusterd, move \
         coordination/local below the working directory away, and start it. Then probe each of them from a node of the other store; \
         'glusterd coordinator keep' on the first of them shows what differs, and decides. \
         If {names} will not come back, restart glusterd here."
    )
}

fn two_services(names: &str) -> String {
    format!(
        "The pool is kept in two coordination services, this node's and that of {names}, as after a move with the former server still \
         running, or with servers that do not form one cluster. Volumes go on as this node knows them, and nothing can be changed here. Stop the servers that are not to count. On the \
         nodes that have used them, see that '[coordinator] url' leads to the others, and restart glusterd. Where both were changed, \
         'glusterd coordinator keep' then shows the differences, and decides."
    )
}
