//! Members that run and serve volfiles, and do not follow the pool's configuration. Their clients would not hear of a change of
//! the bricks: they would miss files, and write others to the wrong bricks.

use super::command::NodeRequests;
use super::pool_nodes::PoolNodes;
use super::request::NodeRequest;
use super::response::NodeResponse;
use crate::model::{NodeId, Refusal};
use crate::store::View;
use futures_util::future::join_all;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// A daemon that does not reach the coordination service waits five seconds for it before it says who it is.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// A daemon that has started, or has seen the service come back, has a session sooner.
const SESSION_TIMEOUT: Duration = Duration::from_secs(4);

impl PoolNodes {
    /// # Errors
    /// There are such members; the text names them.
    pub(super) async fn refuse_beside_members_behind(
        &self,
        view: &View,
        until: Instant,
    ) -> Result<(), Refusal> {
        let until = until.min(Instant::now() + ANSWER_TIMEOUT);
        let (held, cut_off) =
            tokio::join!(self.held(view, until), self.without_session(view, until));
        let (nodes, state, advice) = match (held.is_empty(), cut_off.is_empty()) {
            (true, true) => return Ok(()),
            (false, _) => (held, "and waits for a decision", "'glusterd health' says which"),
            (true, false) => (
                cut_off,
                "without a session with the coordination service",
                "'glusterd check' there says why",
            ),
        };
        let name = |node: &NodeId| view.peers.get(node)?.hostnames.first().map(String::as_str);
        let names: Vec<&str> = nodes.iter().map(|node| name(node).unwrap_or("this node")).collect();
        Err(Refusal::staged(format!(
            "glusterd runs on {} {state}: its clients would not hear of this change, and miss files or write them to the wrong \
             bricks. {advice}. Put that right first, or stop glusterd there until it is.",
            names.join(", ")
        )))
    }

    /// Members with a session that go by another state than the coordination service has.
    async fn held(&self, view: &View, until: Instant) -> Vec<NodeId> {
        let requests: Vec<_> =
            view.alive.iter().map(|node| (*node, NodeRequest::GetMachine)).collect();
        let responses = view.alive.iter().zip(self.send(&requests, until).await);
        let held =
            responses.filter(|(_, it)| matches!(it, NodeResponse::Machine(facts) if facts.is_held));
        held.map(|(node, _)| *node).collect()
    }

    /// Members whose daemons answer and have no session. One that has just started is waited for.
    async fn without_session(&self, view: &View, until: Instant) -> Vec<NodeId> {
        let absent = view.others().filter(|peer| !view.alive.contains(&peer.id));
        let looks = absent.map(async |peer| {
            let response = self.ask_directly(peer.id, &NodeRequest::GetMachine, until).await;
            matches!(response, NodeResponse::Machine(_)).then_some(peer.id)
        });
        let mut running: Vec<NodeId> = join_all(looks).await.into_iter().flatten().collect();
        let mut views = self.local.store.subscribe();
        let are_all_back = views.wait_for(|now| {
            running.retain(|node| !now.view.alive.contains(node));
            running.is_empty()
        });
        drop(timeout(SESSION_TIMEOUT, are_all_back).await);
        running
    }
}
