//! `volume profile` and `volume top`: one procedure, counters kept by the bricks.
//!
//! Facts: glusterd-op-sm.c:1937-2040, 3254-3340, `glusterd_bricks_select_profile_volume`;
//! glusterd-utils.c `glusterd_profile_volume_brick_rsp` (v10.3).

use super::common::{self, CommandArgs, PoolStatus, some_holders};
use super::hosts::find_brick;
use crate::model::{Brick, NodeId, Refusal, Volume};
use crate::ops::{Access, CLI_LONG_TIMEOUT, CallBrick, Commit, Operation, PlanContext};
use crate::rpc::Dict;
use crate::rpc::brick::BrickProc;
use async_trait::async_trait;
use std::time::Duration;

/// What profiling is made of: two options of io-stats.
const COUNTERS: [&str; 2] = ["diagnostics.latency-measurement", "diagnostics.count-fop-hits"];

/// The pool's op-version from which a refusal has a number of its own.
const NUMBERED_SINCE: u32 = 60_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StatsForm {
    Start,
    Stop,
    Info,
    Top,
}

/// PROFILE_VOLUME.
pub struct Stats {
    volume: String,
    form: StatsForm,
    brick: Option<String>,
    request: Dict,
}

impl Stats {
    pub fn parse(dict: &Dict) -> Result<Stats, Refusal> {
        let form = match CommandArgs(dict).number::<u32>("op", "Volume profile op get failed")? {
            1 => StatsForm::Start,
            2 => StatsForm::Stop,
            3 => StatsForm::Info,
            4 => StatsForm::Top,
            other => return Err(Refusal::handler(format!("Invalid profile op: {other}"))),
        };
        Ok(Stats {
            volume: CommandArgs(dict).volname()?,
            form,
            brick: dict.str("brick").map(str::to_owned),
            request: dict.clone(),
        })
    }

    /// Whether it turns the counters on or off, instead of reading them.
    fn is_switch(&self) -> bool {
        matches!(self.form, StatsForm::Start | StatsForm::Stop)
    }

    fn check(&self, volume: &Volume) -> Result<(), Refusal> {
        let on = is_profiled(volume);
        let no = |text: String| Err(Refusal::staged(text));
        match self.form {
            StatsForm::Start if on => {
                no(format!("Profile on Volume {} is already started", volume.name))
            }
            StatsForm::Stop | StatsForm::Info if !on => {
                no(format!("Profile on Volume {} is not started", volume.name))
            }
            StatsForm::Info | StatsForm::Top if !volume.is_started() => {
                no(format!("Volume {} is not started.", volume.name))
            }
            _ => Ok(()),
        }
    }

    fn commit(&self, volume: &Volume) -> Commit {
        let mut after = volume.clone();
        for key in COUNTERS {
            match self.form {
                StatsForm::Start => after.options.set(key, "on"),
                _ => drop(after.options.remove(key)),
            }
        }
        Commit::next_version(after)
    }

    /// What the running bricks have counted.
    async fn read(
        &self,
        cx: &PlanContext<'_>,
        volume: &Volume,
        reply: &mut Dict,
    ) -> Result<(), Refusal> {
        let bricks: Vec<&Brick> = match &self.brick {
            Some(wanted) if self.form == StatsForm::Top => {
                let at = find_brick(cx, volume, wanted).await?;
                vec![&volume.bricks[at.ok_or_else(brick_ops_failed)?]]
            }
            _ => volume.bricks.iter().collect(),
        };
        let nodes = some_holders(cx.view, volume)?;
        let status = PoolStatus::ask(cx, nodes, &self.volume, false).await?;
        let online = bricks.into_iter().filter(|brick| status.is_online(brick) == Some(true));
        let online: Vec<&Brick> = online.collect();
        let mut input = self.request.clone();
        input.set_str("vol-id", volume.id.to_string());
        let call = |brick: &&Brick| {
            (brick.node, CallBrick::new(volume, brick, BrickProc::XLATOR_INFO, &input))
        };
        let calls: Vec<(NodeId, CallBrick)> = online.iter().map(call).collect();
        let responses = cx.ask_each(calls).await;
        for (i, (brick, (_, counters))) in online.into_iter().zip(responses).enumerate() {
            let (count, counters) = (i + 1, counters.map_err(|_| brick_ops_failed())?);
            reply.set_str(format!("{count}-brick"), brick.spec().to_string());
            reply.set_all(&format!("{count}-"), &counters);
            reply.set_int("count", count as u64);
        }
        Ok(())
    }

    async fn plan(
        &self,
        cx: &PlanContext<'_>,
        reply: &mut Dict,
    ) -> Result<Option<Commit>, Refusal> {
        let volume = common::volume(cx.view, &self.volume)?;
        self.check(volume)?;
        reply.set_str("vol-id", volume.id.to_string());
        if self.is_switch() {
            return Ok(Some(self.commit(volume)));
        }
        self.read(cx, volume, reply).await?;
        Ok(None)
    }
}

pub fn is_profiled(volume: &Volume) -> bool {
    COUNTERS.iter().all(|key| volume.options.is_on(key))
}

fn brick_ops_failed() -> Refusal {
    Refusal::staged("Brick ops failed on localhost. Please check log file for details")
}

#[async_trait]
impl Operation for Stats {
    fn patience(&self) -> Duration {
        CLI_LONG_TIMEOUT
    }

    fn access(&self) -> Access {
        Access::change_if(self.is_switch(), &self.volume)
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let numberless = cx.view.op_version() < NUMBERED_SINCE;
        let planned = self.plan(cx, reply).await;
        if planned.is_err() && self.form == StatsForm::Info {
            // Without it the CLI prints no XML.
            reply.set_int("count", 0u64);
        }
        planned.map_err(|no| if numberless { no.with_errno(0) } else { no })
    }
}
