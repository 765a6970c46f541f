//! `get-state`: the daemon's state in a file, for tools.
//!
//! This node alone: its own processes are looked at, its members and volumes are the pool's. What the file says
//! is in `state_text`. Facts: glusterd-handler.c:5305-5890 (v10.3): refusals have op_errno 0.

use super::common::CommandArgs;
use super::state_text::{self, ProcessReports};
use crate::model::{Brick, Refusal};
use crate::ops::{
    AskRebalance, CallBrick, Commit, GetStatus, GetWorkers, Operation, PlanContext, WriteState,
};
use crate::rpc::Dict;
use crate::rpc::brick::BrickProc;
use async_trait::async_trait;

/// Where stock writes without `odir`, whatever the run directory is.
const DIR_DEFAULT: &str = "/var/run/gluster/";
const DETAIL: u32 = 1;
const VOLUME_OPTIONS: u32 = 2;

/// `GF_CLI_STATUS_CLIENTS`, cli1-xdr.x.
const CLIENTS: u32 = 0x2;

/// GET_STATE.
pub struct GetState {
    dir: String,
    file: Option<String>,
    form: u32,
}

impl GetState {
    pub fn parse(dict: &Dict) -> Result<GetState, Refusal> {
        Ok(GetState {
            dir: CommandArgs(dict).optional_text("odir")?.unwrap_or_else(|| DIR_DEFAULT.to_owned()),
            file: CommandArgs(dict).optional_text("filename")?,
            form: dict.int("getstate-cmd").unwrap_or(0),
        })
    }

    async fn look(&self, cx: &PlanContext<'_>) -> ProcessReports {
        let (me, mut reports) = (cx.view.me, ProcessReports::default());
        let status = |volume: String| (me, GetStatus { volume, detail: true });
        let names = cx.view.volumes.keys();
        let rows = cx.ask_each(names.clone().map(|name| status(name.to_string())).collect()).await;
        let rows =
            names.cloned().zip(rows).filter_map(|(name, (_, rows))| Some((name, rows.ok()?)));
        reports.status = rows.collect();
        for volume in cx.view.volumes.values().filter(|volume| !volume.sessions.is_empty()) {
            let workers = cx.ask_here(GetWorkers { volume: volume.name.to_string() }).await;
            reports.workers.extend(workers.ok().map(|workers| (volume.name.clone(), workers)));
        }
        for volume in cx.view.volumes.values().filter(|volume| volume.is_moving()) {
            let ask = AskRebalance { volume: volume.name.to_string(), stop: false };
            let now = cx.ask_here(ask).await;
            reports.moving.extend(now.ok().map(|now| (volume.name.clone(), now)));
        }
        if self.form != DETAIL {
            return reports;
        }
        let (mut places, mut calls) = (Vec::new(), Vec::new());
        for (name, volume) in cx.view.volumes.iter() {
            let rows = reports.status.get(name);
            let online = |brick: &Brick| {
                rows.and_then(|rows| rows.brick(brick)).is_some_and(|row| row.online)
            };
            for (_, brick) in volume.local_bricks(me).filter(|(_, brick)| online(brick)) {
                let mut input = Dict::new();
                input.set_str("brick-name", &brick.path);
                input.set_int("cmd", CLIENTS);
                input.set_str("volname", name.as_str());
                let call = CallBrick::new(volume, brick, BrickProc::STATUS, &input);
                calls.push((me, CallBrick { name: String::new(), ..call }));
                places.push((name.clone(), brick.path.clone()));
            }
        }
        let clients = places.into_iter().zip(cx.ask_each(calls).await);
        let clients = clients.filter_map(|(place, (_, clients))| Some((place, clients.ok()?)));
        reports.clients = clients.collect();
        reports
    }
}

#[async_trait]
impl Operation for GetState {
    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let text = match self.form {
            VOLUME_OPTIONS => state_text::options(cx.view),
            _ => state_text::state(cx.view, cx.node.base_port, &self.look(cx).await),
        };
        let (dir, file) = (self.dir.clone(), self.file.clone());
        let path = cx.ask_here(WriteState { dir, file, text }).await;
        reply.set_str("ofilepath", path.map_err(|error| Refusal::handler(error.text()))?);
        Ok(None)
    }
}
