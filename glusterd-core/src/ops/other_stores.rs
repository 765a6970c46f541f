//! Members that have been in this node's built-in store, and take changes in another one of the same pool: a backup was restored
//! on two nodes, or both were forced to go on. Nothing says which one counts, so neither is changed.

use super::node::LocalNode;
use super::request::NodeRequest;
use super::response::NodeResponse;
use crate::model::{NodeId, Peer};
use crate::store::{Freshness, HoldCause, View};
use coord_api::Health;
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// Between two looks at members without a session. One that is on its way to this store has come by the second one.
const LOOK: Duration = Duration::from_secs(5);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

impl LocalNode {
    /// The pool and the built-in store in which this node could make changes now.
    pub(super) fn working_store(&self) -> Option<(Uuid, Uuid)> {
        let followed = self.store.followed().borrow().clone();
        let works = self.own_store.is_some()
            && followed.view.freshness == Freshness::Current
            && self.store.away_for().is_none();
        let cluster = Uuid::from_bytes(self.store.coordinator().info().cluster_id.0);
        (works && followed.view.others().next().is_some()).then_some((followed.pool.0, cluster))
    }

    async fn is_in_other_store(&self, view: &View, peer: &Peer) -> bool {
        let (Some(own), Some((pool, cluster))) = (&self.own_store, self.working_store()) else {
            return false;
        };
        let request = serde_json::to_string(&NodeRequest::GetMachine).expect("a word");
        let answer = self.member_client.ask(view.me, peer, request, ANSWER_TIMEOUT).await;
        let Some(NodeResponse::Machine(facts)) =
            answer.ok().and_then(|text| serde_json::from_str(&text).ok())
        else {
            return false;
        };
        // Those who have begun apart and never met are brought together by a change: `coordinator begin`.
        facts.store.is_some_and(|there| there.0 == pool && there.1 != cluster)
            && own.knows_key_of(peer.id).await.unwrap_or(false)
    }
}

/// Runs until the store is closed.
pub async fn hold_beside_other_stores(local: Arc<LocalNode>) {
    let (store, mut before) = (&local.store, BTreeSet::new());
    while store.health_of_service() != Health::Closed {
        tokio::time::sleep(LOOK).await;
        let view = store.followed().borrow().view.clone();
        let absent = view.others().filter(|peer| !view.alive.contains(&peer.id));
        let looks =
            absent.map(async |peer| local.is_in_other_store(&view, peer).await.then_some(peer.id));
        let found: BTreeSet<NodeId> = join_all(looks).await.into_iter().flatten().collect();
        let names =
            view.others().filter(|peer| found.contains(&peer.id) && before.contains(&peer.id));
        let names: Vec<&str> =
            names.filter_map(|peer| peer.hostnames.first()).map(String::as_str).collect();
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

fn why_held(names: &str) -> String {
    format!(
        "The pool has two built-in stores, this node's and that of {names}, as after a restore on two nodes. Volumes go on as this \
         node knows them, and nothing can be changed here. On all nodes of the store that is not to count: stop glusterd, move \
         coordination/local below the working directory away, and start it. Then probe each of them from a node of the other store."
    )
}
