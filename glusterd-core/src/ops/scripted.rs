//! Nodes that respond from a script: commands run on them in tests and fuzz targets.

use super::command::{Commit, NodeInfo, NodeRequests, Operation, PlanContext};
use super::request::NodeRequest;
use super::response::NodeResponse;
use crate::model::{NodeId, Refusal};
use crate::rpc::Dict;
use crate::store::View;
use async_trait::async_trait;
use futures_util::FutureExt;
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// The id that commands draw first.
pub const FRESH: Uuid = Uuid::from_u128(9);

type Script<'a> = dyn Fn(NodeId, &NodeRequest) -> NodeResponse + Send + Sync + 'a;

/// Responds at once, and notes what it was asked.
pub struct ScriptedNodes<'a> {
    script: Box<Script<'a>>,
    asked: Mutex<Vec<(NodeId, NodeRequest)>>,
}

impl<'a> ScriptedNodes<'a> {
    pub fn new(
        script: impl Fn(NodeId, &NodeRequest) -> NodeResponse + Send + Sync + 'a,
    ) -> ScriptedNodes<'a> {
        ScriptedNodes { script: Box::new(script), asked: Mutex::default() }
    }

    /// No node is there.
    pub fn silent() -> ScriptedNodes<'static> {
        ScriptedNodes::new(|_, _| NodeResponse::Silent("gone".into()))
    }

    pub fn asked(&self) -> Vec<(NodeId, NodeRequest)> {
        self.asked.lock().clone()
    }

    /// Lets a command decide; `reply` receives the results.
    ///
    /// # Errors
    /// The command's refusal.
    pub fn run(
        &self,
        op: &dyn Operation,
        view: &View,
        reply: &mut Dict,
    ) -> Result<Option<Commit>, Refusal> {
        let (node, until) = (NodeInfo::sample(), Instant::now() + Duration::from_secs(1));
        let cx = PlanContext::new(view, &node, [FRESH; 4], self, until);
        op.run(&cx, reply).now_or_never().expect("a script responds at once")
    }
}

#[async_trait]
impl NodeRequests for ScriptedNodes<'_> {
    async fn send(&self, requests: &[(NodeId, NodeRequest)], _: Instant) -> Vec<NodeResponse> {
        self.asked.lock().extend_from_slice(requests);
        requests.iter().map(|(node, request)| (self.script)(*node, request)).collect()
    }
}

impl NodeInfo {
    /// A daemon on the built-in store with stock's folders.
    pub fn sample() -> NodeInfo {
        NodeInfo {
            workdir: "/var/lib/glusterd".into(),
            rundir: "/run/gluster".into(),
            logdir: "/var/log/glusterfs".into(),
            bind_address: None,
            address_family: None,
            base_port: 49152,
            built_in_store: true,
            service_hosts: Vec::new(),
        }
    }
}

/// What is heard of a node that does not know the request.
pub fn of_older_build() -> NodeResponse {
    NodeResponse::Silent(super::response::OLDER_BUILD.to_owned())
}
