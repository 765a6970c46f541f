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
use tokio::time::{Instant, sleep, timeout};

/// A daemon that has just started, or is of a former build, waits up to five seconds for the coordination service before it says who it is.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// A daemon that has started, or has seen the service come back, has a session sooner.
const SESSION_TIMEOUT: Duration = Duration::from_secs(9);
/// For a daemon that has just started to compare its files. One that takes longer counts as held.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(12);
const PAUSE: Duration = Duration::from_millis(200);

impl PoolNodes {
    /// # Errors
    /// There are such members; the text names them.
    pub(super) async fn refuse_beside_members_behind(
        &self,
        view: &View,
        until: Instant,
    ) -> Result<(), Refusal> {
        let absent = view.others().map(|peer| peer.id).filter(|node| !view.alive.contains(node));
        let alive: Vec<NodeId> = view.alive.iter().copied().collect();
        let ((mut held, silent), mut cut_off) =
            tokio::join!(self.held_and_silent(&alive, until), async {
                self.without_session(self.running(absent.collect(), until).await).await
            });
        // A member that has lost the coordination service keeps its session for as long as `session_ttl_s` says. One that was
        // just being restarted answers the second time.
        let silent = self.running(silent, until).await;
        let _asked_again_either_way = self.without_session(silent.clone()).await;
        let (held_too, still_silent) = self.held_and_silent(&silent, until).await;
        held.extend(held_too);
        cut_off.extend(still_silent);
        let (nodes, state, advice) = match (held.is_empty(), cut_off.is_empty()) {
            (true, true) => return Ok(()),
            (false, _) => (
                held,
                "and waits for a decision, or for its disk",
                "'glusterd health' says which, unless it has just started",
            ),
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

    /// Of `nodes`: those that go by another state than the coordination service has, and those that do not answer through it.
    async fn held_and_silent(
        &self,
        nodes: &[NodeId],
        until: Instant,
    ) -> (Vec<NodeId>, Vec<NodeId>) {
        let requests: Vec<_> = nodes.iter().map(|node| (*node, NodeRequest::GetMachine)).collect();
        let is_comparing =
            |it: &NodeResponse| matches!(it, NodeResponse::Machine(facts) if facts.is_comparing);
        let begun = Instant::now();
        let responses = loop {
            let responses = self.send(&requests, until.min(Instant::now() + ANSWER_TIMEOUT)).await;
            if begun.elapsed() >= COMPARE_TIMEOUT || !responses.iter().any(is_comparing) {
                break responses;
            }
            sleep(PAUSE).await;
        };
        let (mut held, mut silent) = (Vec::new(), Vec::new());
        for (node, response) in nodes.iter().zip(responses) {
            match response {
                NodeResponse::Machine(facts) if facts.is_held || facts.is_comparing => {
                    held.push(*node)
                }
                NodeResponse::Silent(_) if *node != self.local.me() => silent.push(*node),
                _ => {}
            }
        }
        (held, silent)
    }

    /// Those of `nodes` whose daemons answer at their port.
    async fn running(&self, nodes: Vec<NodeId>, until: Instant) -> Vec<NodeId> {
        let until = until.min(Instant::now() + ANSWER_TIMEOUT);
        let looks = nodes
            .into_iter()
            .map(async |node| self.local.facts_of(node, until).await.map(|_| node));
        join_all(looks).await.into_iter().flatten().collect()
    }

    /// Those of `running` that have no session. One that has just started is waited for.
    async fn without_session(&self, mut running: Vec<NodeId>) -> Vec<NodeId> {
        let mut views = self.local.store.subscribe();
        let are_all_back = views.wait_for(|now| {
            running.retain(|node| !now.view.alive.contains(node));
            running.is_empty()
        });
        drop(timeout(SESSION_TIMEOUT, are_all_back).await);
        running
    }
}
