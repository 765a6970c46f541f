//! Requests that must not be carried out when their command is over.
//!
//! A daemon that was frozen reads the messages of that time when it goes on, and a message does not say how old it is. Its sender deletes
//! it a second after the command has stopped waiting.

use super::ganesha::GaneshaStep;
use super::node::LocalNode;
use super::request::{HoldWrites, NodeRequest, StepGanesha};
use super::response::NodeResponse;
use crate::model::boolean;
use crate::rpc::Dict;
use crate::rpc::brick::BrickProc;
use coord_api::{CoordinatorExt, Key, ReadOpts, Retry};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Whether it ends or holds up something that clients use, or changes what a brick says of itself. What takes a request back is never late.
fn harms_when_late(request: &NodeRequest) -> bool {
    match request {
        NodeRequest::BrickOp(call) if call.procedure == BrickProc::BARRIER.0 => {
            let input = Dict::decode_or_empty(&call.input);
            input.is_ok_and(|input| input.str("barrier").and_then(boolean) == Some(true))
        }
        NodeRequest::Ganesha(StepGanesha { step }) => {
            matches!(step, GaneshaStep::Export { .. } | GaneshaStep::Service { .. })
        }
        NodeRequest::PreHooks(hooks) => hooks.event == "stop",
        NodeRequest::RetireBrick(_)
        | NodeRequest::SuspendBrick(_)
        | NodeRequest::MarkEmpty(_)
        | NodeRequest::ResetSyncTime(_)
        | NodeRequest::HoldWrites(HoldWrites { on: true, .. }) => true,
        _ => false,
    }
}

impl LocalNode {
    /// `message`: a key of the message that has brought the request.
    pub(super) async fn respond_unless_late(
        &self,
        request: &NodeRequest,
        message: &Key,
        until: Instant,
    ) -> NodeResponse {
        if harms_when_late(request)
            && let Err(why) = self.check_awaited(message, until).await
            && !self.is_owed(request).await
        {
            tracing::warn!(why, "a request of another node is not carried out");
            return NodeResponse::Silent(format!("This node has done nothing: {why}"));
        }
        self.respond_within(request, until).await
    }

    /// `volume stop` goes on without a node that is silent, whose scripts are still to run unless the volume is started by now.
    async fn is_owed(&self, request: &NodeRequest) -> bool {
        let NodeRequest::PreHooks(hooks) = request else { return false };
        self.catch_up().await;
        let view = self.store.view();
        let name = hooks.arguments.iter().find_map(|argument| argument.strip_prefix("--volname="));
        name.and_then(|name| view.volume(name)).is_none_or(|volume| !volume.is_started())
    }

    async fn check_awaited(&self, message: &Key, until: Instant) -> Result<(), String> {
        loop {
            match self.store.coordinator().get(message, ReadOpts::linearizable()).await {
                Ok((Some(_), _)) => return Ok(()),
                Ok((None, _)) => return Err("the command is over".to_owned()),
                Err(error) if error.retry() == Retry::SameHandle && Instant::now() < until => {
                    sleep(RETRY_PAUSE).await;
                }
                Err(error) => return Err(error.to_string()),
            }
        }
    }
}
