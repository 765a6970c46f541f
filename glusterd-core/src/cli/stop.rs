//! `volume stop V [force]`.
//!
//! Facts: glusterd-volume-ops.c:1389-1470, 2477 (v10.3).

use super::common::{self, CommandArgs};
use super::exports::withdraw;
use super::motion::refuse_former_task;
use super::replication::refuse_while_replicating;
use crate::model::{NodeId, Refusal, Status, Volume};
use crate::ops::{
    Access, ChangeQuota, CommandHooks, Commit, NodeRequest, Operation, PlanContext, QuotaStep,
};
use crate::rpc::Dict;
use async_trait::async_trait;

/// STOP_VOLUME.
pub struct StopVolume {
    volume: String,
    force: bool,
}

impl StopVolume {
    pub fn parse(dict: &Dict) -> Result<StopVolume, Refusal> {
        let args = CommandArgs(dict);
        Ok(StopVolume { volume: args.volname()?, force: args.force() })
    }

    fn check(&self, volume: &Volume) -> Result<(), Refusal> {
        let name = &self.volume;
        if !volume.is_started() {
            return Err(Refusal::staged(format!("Volume {name} is not in the started state")));
        }
        refuse_while_replicating(volume)?;
        if volume.is_moving() {
            let text = format!("rebalance session is in progress for the volume '{name}'");
            return Err(Refusal::staged(text));
        }
        Ok(())
    }
}

#[async_trait]
impl Operation for StopVolume {
    fn access(&self) -> Access {
        Access::Change(self.volume.clone())
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let volume = common::volume(cx.view, &self.volume)?;
        if !self.force {
            self.check(volume)?;
            refuse_former_task(cx, volume).await?;
        }
        withdraw(cx, volume).await;
        common::put_id(cx.view, &self.volume, reply);
        let others = cx.view.started().any(|v| v.name != volume.name);
        let last = [!others && volume.is_started(), !others];
        let after = Volume { status: Status::Stopped, ..volume.as_ref().clone() };
        Ok(Some(Commit {
            first: end_quota_mounts(cx, volume),
            hooks: Some(CommandHooks::stop(&volume.name, last)),
            ..Commit::next_version(after)
        }))
    }
}

/// A mount that `quota list` left would hang without its bricks.
fn end_quota_mounts(cx: &PlanContext<'_>, volume: &Volume) -> Vec<(NodeId, NodeRequest)> {
    if !volume.options.is_on("features.quota") {
        return vec![];
    }
    let end = ChangeQuota { volume: volume.name.to_string(), ask: QuotaStep::EndMounts };
    cx.view.alive.iter().map(|node| (*node, end.clone().into())).collect()
}
