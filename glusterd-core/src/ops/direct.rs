//! Requests that only look, from daemon to daemon: while the coordination service is away it carries no messages,
//! and users want to know most of all how their bricks are. What anybody on the network may ask always goes this way.

use super::command::NodeRequests;
use super::node::LocalNode;
use super::patience::TIME_MAX;
use super::pool_nodes::PoolNodes;
use super::request::{AskRebalance, NodeRequest};
use super::response::{GONE, NodeResponse, UNASKED};
use super::silence::{bounded, silent};
use crate::membership::Unanswered;
use crate::model::NodeId;
use crate::rpc::Dict;
use crate::rpc::brick::BrickProc;
use async_trait::async_trait;
use futures_util::future::join_all;
use std::time::Duration;
use tokio::time::Instant;

/// Calls into bricks, and into helper daemons, that change no configuration and stop nothing.
const BRICK_LOOKS: &[BrickProc] = &[BrickProc::XLATOR_INFO, BrickProc::STATUS];
const SERVICE_LOOKS: &[BrickProc] =
    &[BrickProc::XLATOR_OP, BrickProc::NODE_STATUS, BrickProc::NODE_BITROT];

/// The longest response other than a dict. Those that list the bricks of volumes are the longest.
const LIST_BYTES_MAX: usize = 8 << 20;

impl NodeRequest {
    /// Whether a member may also ask it that is known by its address alone.
    pub fn only_looks(&self) -> bool {
        let is_look = |looks: &[BrickProc], procedure: u32, input: &[u8]| {
            // A test of speed writes a file, as large as the caller likes.
            let writes = Dict::decode_or_empty(input).is_ok_and(|input| input.contains("blk-cnt"));
            looks.contains(&BrickProc(procedure)) && !writes
        };
        match self {
            NodeRequest::Status(_)
            | NodeRequest::GetMachine
            | NodeRequest::FindMounts(_)
            | NodeRequest::NewerVolumes(_)
            | NodeRequest::SnapshotSpace(_)
            | NodeRequest::Trend(_)
            | NodeRequest::Workers(_)
            | NodeRequest::Rebalance(AskRebalance { stop: false, .. }) => true,
            // Other questions name paths, which the answer would tell of.
            NodeRequest::OptionFacts(asked) => {
                asked.volume.is_none()
                    && asked.directories.is_empty()
                    && asked.translators.is_empty()
            }
            NodeRequest::BrickOp(call) => is_look(BRICK_LOOKS, call.procedure, &call.input),
            NodeRequest::ServiceOp(call) => is_look(SERVICE_LOOKS, call.procedure, &call.input),
            _ => false,
        }
    }
}

impl LocalNode {
    /// The response to a request of another member, both as JSON.
    ///
    /// # Errors
    /// It is not to be asked this way.
    pub async fn respond_to_peer(
        &self,
        request: &str,
        patience: Duration,
    ) -> Result<String, &'static str> {
        let request: NodeRequest = serde_json::from_str(request)
            .map_err(|_| "it runs an older glusterd, which does not know the request")?;
        if !request.only_looks() {
            return Err("it does not do that without the coordination service");
        }
        let until = Instant::now() + patience.min(TIME_MAX);
        let response = self.respond_within(&request, until).await;
        Ok(serde_json::to_string(&response).expect("text, numbers and lists"))
    }

    pub(super) async fn ask_directly(
        &self,
        node: NodeId,
        request: &NodeRequest,
        until: Instant,
    ) -> NodeResponse {
        let view = self.store.view();
        let Some(peer) = view.peers.get(&node) else { return silent(node, GONE) };
        let text = serde_json::to_string(request).expect("text, numbers and lists");
        let patience = bounded(request, until).saturating_duration_since(Instant::now());
        let failed = |why: &str| silent(node, &format!("{UNASKED}: {why}"));
        match self.member_client.ask(&view, peer, text, patience).await {
            Ok(text) => read_response(&text).unwrap_or_else(failed),
            Err(Unanswered::Away) => silent(node, GONE),
            Err(Unanswered::Failed(why) | Unanswered::Untrusted(why)) => failed(&why),
        }
    }
}

/// Whoever has a member's address can answer. A dict takes less memory than its text, and a list of empty strings eight times as much.
fn read_response(text: &str) -> Result<NodeResponse, &'static str> {
    if text.len() > LIST_BYTES_MAX && !text.starts_with(r#"{"Dict":"#) {
        return Err("its answer is too long");
    }
    serde_json::from_str(text).map_err(|_| "its answer cannot be read")
}

/// Asks other nodes without the coordination service. That keeps former revisions of all messages, so whoever can
/// cause messages without end can fill it.
pub(super) struct DirectNodes<'a>(pub &'a PoolNodes);

#[async_trait]
impl NodeRequests for DirectNodes<'_> {
    async fn send(&self, requests: &[(NodeId, NodeRequest)], until: Instant) -> Vec<NodeResponse> {
        let DirectNodes(nodes) = *self;
        let ask = requests.iter().map(|(node, request)| async move {
            match *node == nodes.local.me() {
                true => nodes.local.respond_within(request, until).await,
                false => nodes.local.ask_directly(*node, request, until).await,
            }
        });
        join_all(ask).await
    }
}

impl PoolNodes {
    /// By the coordination service; what only looks goes directly where that carries nothing.
    pub(super) async fn ask_others(
        &self,
        asks: &[(NodeId, &NodeRequest)],
        until: Instant,
    ) -> Vec<NodeResponse> {
        let is_away = || self.local.store.away_for().is_some();
        let mut responses = match is_away() && asks.iter().all(|(_, ask)| ask.only_looks()) {
            true => asks.iter().map(|(node, _)| silent(*node, UNASKED)).collect(),
            false => self.mailbox.ask(asks, until).await,
        };
        let is_open = |response: &NodeResponse| match response {
            NodeResponse::Silent(why) => why.contains(UNASKED) || is_away() && !why.ends_with(GONE),
            _ => false,
        };
        let again = asks.iter().zip(&mut responses);
        let again = again.filter(|((_, ask), response)| ask.only_looks() && is_open(response));
        let again = again.map(async |((node, ask), response)| {
            *response = self.local.ask_directly(*node, ask, until).await;
        });
        join_all(again).await;
        responses
    }
}

#[cfg(test)]
mod tests {
    use super::super::request::{
        CallBrick, CallService, ChangeIdentity, GetOptionFacts, GetStatus, GetTrend,
    };
    use super::*;
    use uuid::Uuid;

    #[test]
    fn only_a_dict_may_be_long() {
        let read =
            |sent: NodeResponse| read_response(&serde_json::to_string(&sent).unwrap()).is_ok();
        assert!(read(NodeResponse::Dict(vec![200; LIST_BYTES_MAX / 4])));
        assert!(read(NodeResponse::Places(vec![String::new(); 9])));
        assert!(!read(NodeResponse::Places(vec!["x".repeat(LIST_BYTES_MAX)])));
    }

    #[test]
    fn what_changes_something_needs_the_coordination_service() {
        let check = |request: NodeRequest, looks: bool| {
            assert_eq!(request.only_looks(), looks, "{request:?}");
        };
        let brick = |procedure: BrickProc| CallBrick {
            volume: "v".into(),
            path: "/b".into(),
            procedure: procedure.0,
            name: String::new(),
            input: vec![],
        };
        let service = |procedure: BrickProc| CallService {
            service: "glustershd".into(),
            volume: "v".into(),
            procedure: procedure.0,
            name: String::new(),
            input: vec![],
        };
        check(GetStatus { volume: "v".into(), detail: true }.into(), true);
        check(AskRebalance { volume: "v".into(), stop: false }.into(), true);
        check(AskRebalance { volume: "v".into(), stop: true }.into(), false);
        check(brick(BrickProc::XLATOR_INFO).into(), true);
        let speed: Dict = [("top-op", "7"), ("blk-cnt", "1")].into_iter().collect();
        let test = CallBrick { input: speed.encode(), ..brick(BrickProc::XLATOR_INFO) };
        check(test.into(), false);
        check(brick(BrickProc::TERMINATE).into(), false);
        check(brick(BrickProc::BARRIER).into(), false);
        check(brick(BrickProc::NODE_STATUS).into(), false);
        check(service(BrickProc::STATUS).into(), false);
        check(service(BrickProc::XLATOR_OP).into(), true);
        check(service(BrickProc::SVC_DETACH).into(), false);
        check(GetTrend { volume: "v".into() }.into(), true);
        let facts = |directories: &[&str]| GetOptionFacts {
            volume: None,
            directories: directories.iter().map(ToString::to_string).collect(),
            trash_dir: None,
            client_op_version: None,
            translators: vec![],
            mounts: false,
        };
        check(facts(&[]).into(), true);
        check(facts(&["/root/x"]).into(), false);
        check(ChangeIdentity { node: Uuid::nil() }.into(), false);
    }
}
