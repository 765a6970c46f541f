//! `volume log rotate`, `statedump`, `barrier`, `clear-locks`: commands to running bricks.
//!
//! Facts: glusterd-log-ops.c, glusterd-volume-ops.c:1721-1850, 2554-2990; glusterd-brick-ops.c:2598
//! (v10.3).

use super::common::{
    self, CommandArgs, STAGING, all_done, answered, blamed_for_effect, some_holders, started,
};
use super::hosts::find_brick;
use crate::model::{Brick, NodeId, Refusal, boolean};
use crate::ops::{
    Access, CallBrick, ClearLocks, Commit, DumpState, NodeError, Operation, PlanContext, RotateLog,
};
use crate::rpc::Dict;
use crate::rpc::brick::BrickProc;
use async_trait::async_trait;

pub const BARRIER: &str = "features.barrier";
/// What a brick says whose barrier is as it is asked to be.
const UNCHANGED: &str = "Failed to reconfigure barrier.";

/// LOG_ROTATE.
pub struct LogRotate {
    volume: String,
    brick: Option<String>,
}

impl LogRotate {
    pub fn parse(dict: &Dict) -> Result<LogRotate, Refusal> {
        let brick = dict.str("brick").map(str::to_owned);
        Ok(LogRotate { volume: CommandArgs(dict).volname()?, brick })
    }
}

#[async_trait]
impl Operation for LogRotate {
    fn access(&self) -> Access {
        Access::Exclusive(self.volume.clone())
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let volume = started(cx.view, &self.volume, "needs to be started before log rotate.")?;
        let brick = match &self.brick {
            None => None,
            Some(text) => {
                let wrong = || format!("Incorrect brick {text} for volume {}", self.volume);
                let at = find_brick(cx, volume, text).await?;
                let brick = &volume.bricks[at.ok_or_else(|| Refusal::staged(wrong()))?];
                Some((brick.host.clone(), brick.path.clone()))
            }
        };
        let rotate = RotateLog { volume: self.volume.clone(), brick };
        let rotated = cx.ask_all(some_holders(cx.view, volume)?, rotate).await;
        all_done(cx.view, rotated, STAGING)?;
        common::put_id(cx.view, &self.volume, reply);
        Ok(None)
    }
}

/// STATEDUMP_VOLUME.
impl DumpState {
    pub fn parse(dict: &Dict) -> Result<DumpState, Refusal> {
        let args = CommandArgs(dict);
        Ok(DumpState {
            volume: args.volname()?,
            options: args.text("options", "Unable to get options")?,
            count: args.number("option_cnt", "Unable to get option count")?,
        })
    }
}

#[async_trait]
impl Operation for DumpState {
    fn access(&self) -> Access {
        Access::Exclusive(self.volume.clone())
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let volume = started(cx.view, &self.volume, "is not in the started state")?;
        let quotad = self.options.contains("quotad");
        if quotad && !volume.options.is_on("features.quota") {
            let text = format!("Quota is not enabled on volume {}", self.volume);
            return Err(Refusal::staged(text));
        }
        all_done(cx.view, cx.ask_all(cx.alive(), self.clone()).await, STAGING)?;
        common::put_id(cx.view, &self.volume, reply);
        Ok(None)
    }
}

/// CLRLOCKS_VOLUME.
impl ClearLocks {
    pub fn parse(dict: &Dict) -> Result<ClearLocks, Refusal> {
        let args = CommandArgs(dict);
        Ok(ClearLocks {
            volume: args.volname()?,
            path: args.text("path", "Failed to get path")?,
            kind: args.text("kind", "Failed to get kind")?,
            lock_type: args.text("type", "Failed to get type")?,
            opts: dict.str("opts").unwrap_or("").to_owned(),
        })
    }
}

#[async_trait]
impl Operation for ClearLocks {
    fn access(&self) -> Access {
        Access::Exclusive(self.volume.clone())
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let volume = common::volume(cx.view, &self.volume)?;
        if !volume.is_started() {
            return Err(Refusal::staged("Couldn't get port numbers of local bricks"));
        }
        let what_now = "The locks may still be cleared. Look for them in a statedump before you repeat the command, which would clear those of \
                        their next holder";
        let summary = cx.ask_here(self.clone()).await;
        let summary = summary
            .map_err(|error| blamed_for_effect(cx.view, cx.view.me, &error, STAGING, what_now))?;
        common::put_id(cx.view, &self.volume, reply);
        reply.set_str("lk-summary", summary);
        Ok(None)
    }
}

/// BARRIER_VOLUME.
pub struct Barrier {
    volume: String,
    value: String,
}

impl Barrier {
    pub fn parse(dict: &Dict) -> Result<Barrier, Refusal> {
        Ok(Barrier {
            volume: CommandArgs(dict).volname()?,
            value: CommandArgs(dict).text("barrier", "Unable to get barrier option")?,
        })
    }
}

#[async_trait]
impl Operation for Barrier {
    fn access(&self) -> Access {
        Access::Change(self.volume.clone())
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let volume = started(cx.view, &self.volume, "is not started")?;
        let mut input = Dict::new();
        input.set_str("volname", volume.name.as_str());
        input.set_str("barrier", &self.value);
        input.set_str("vol-id", volume.id.to_string());
        let call =
            |brick: &Brick| (brick.node, CallBrick::new(volume, brick, BrickProc::BARRIER, &input));
        let reached = volume.bricks.iter().filter(|brick| cx.view.alive.contains(&brick.node));
        let calls: Vec<(NodeId, CallBrick)> = reached.map(call).collect();
        let mut responses = cx.ask_each(calls).await;
        // Bricks refuse the value that they have, so the command cannot be planned again without a node that has gone meanwhile.
        responses.retain(|(_, it)| !it.as_ref().is_err_and(NodeError::is_gone));
        // A brick lifts its barrier by itself after a while, and at a snapshot. The option would raise it at each start and reload.
        if volume.options.is_on(BARRIER) && boolean(&self.value) == Some(false) {
            responses.retain(
                |(_, it)| !matches!(it, Err(NodeError::Refused { text, .. }) if text == UNCHANGED),
            );
        }
        answered(responses, UNCHANGED)?;
        common::put_id(cx.view, &self.volume, reply);
        let mut after = volume.clone();
        after.options.set(BARRIER, &self.value);
        crate::options::refresh_op_versions(&mut after, cx.view.options());
        Ok(Some(Commit::next_version(after)))
    }
}
