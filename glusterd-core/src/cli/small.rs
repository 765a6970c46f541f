//! `system:: uuid get`, `system:: uuid reset`.
//!
//! Facts: glusterd-handler.c:1492-1590 (v10.3): refusals have op_errno 0.

use crate::model::Refusal;
use crate::ops::{Access, ChangeIdentity, Commit, Operation, PlanContext};
use crate::rpc::Dict;
use async_trait::async_trait;

/// UUID_GET.
pub struct UuidGet;

#[async_trait]
impl Operation for UuidGet {
    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        reply.set_str("uuid", cx.view.me.to_string());
        Ok(None)
    }
}

/// UUID_RESET. Only a node that shares nothing with anyone may become another one.
pub struct UuidReset;

#[async_trait]
impl Operation for UuidReset {
    /// One at a time: two would make the reply of one untrue.
    fn access(&self) -> Access {
        Access::Change("uuid reset".to_owned())
    }

    async fn run(&self, cx: &PlanContext<'_>, _: &mut Dict) -> Result<Option<Commit>, Refusal> {
        if !cx.view.volumes.is_empty() {
            return Err(Refusal::handler(
                "volumes are already present in the cluster. Resetting uuid is not allowed",
            ));
        }
        if cx.view.others().next().is_some() {
            return Err(Refusal::handler(
                "trusted storage pool has been already formed. Please detach this peer from the \
                 pool and reset its uuid.",
            ));
        }
        let changed = cx.ask_here(ChangeIdentity { node: cx.fresh[0] }).await;
        changed.map_err(|error| Refusal::handler(error.text()))?;
        Ok(None)
    }
}
