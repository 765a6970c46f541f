//! Long work: files move between bricks, or off those that go. It is begun here, looked after, and ended.

use super::answers::{PoolToRead, VolumeToChange, location};
use super::input::{Body, IfMatch, Part};
use super::model::{BrickName, NodeWork, TaskInfo, TaskProgress, joined, word};
use crate::http::context::HttpContext;
use crate::http::problem::{JsonResult, Problem, Problems};
use crate::model::{DefragStatus, Progress, Task, TaskKind, Volume, VolumeName};
use crate::rpc::Dict;
use crate::rpc::cli::CliProc;
use crate::serve::GivenCommand;
use crate::store::View;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{AppendHeaders, IntoResponse, Response};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;
use uuid::Uuid;

/// `gf_cli_defrag_type`.
mod motion {
    pub const START: u32 = 1;
    pub const STOP: u32 = 2;
    pub const STATUS: u32 = 3;
    pub const FIX_LAYOUT: u32 = 4;
}

/// What a status says of a fix of the layout is so much higher.
const FIX_LAYOUT_STATUS: u32 = 4;

#[derive(Clone, Copy, Debug, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Rebalancing {
    Start,
    FixLayout,
    Stop,
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WhichRebalance {
    action: Rebalancing,
}

/// Spread files over the bricks, or stop that
#[utoipa::path(post, path = "/volumes/{name}/rebalance", tag = "tasks", operation_id = "rebalance",
    params(("name" = String, Path), IfMatch), request_body = WhichRebalance,
    responses((status = 202, body = Option<TaskInfo>, description = "The task, 'Location' leads to it; or null where nothing is left to do"), Problems))]
pub async fn rebalance(
    volume: VolumeToChange,
    Body(which): Body<WhichRebalance>,
) -> Result<Response, Problem> {
    let name = &volume.name;
    let (code, tail) = match which.action {
        Rebalancing::Start => (motion::START, "start"),
        Rebalancing::Stop => (motion::STOP, "stop"),
        Rebalancing::FixLayout => (motion::FIX_LAYOUT, "fix-layout start"),
    };
    volume.give(moving(name, format!("volume rebalance {name} {tail}"), code)).await?;
    begun(&volume)
}

fn moving(name: &VolumeName, words: String, code: u32) -> GivenCommand {
    let given = GivenCommand::new(CliProc::DEFRAG_VOLUME, words, &[("volname", name.as_str())]);
    given.with("rebalance-command", code)
}

fn begun(changed: &VolumeToChange) -> Result<Response, Problem> {
    let task = TaskInfo::of(&*changed.find()?);
    let location = AppendHeaders(task.as_ref().map(|task| location(task.id)));
    Ok((StatusCode::ACCEPTED, location, Json(task)).into_response())
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum BrickRemoval {
    /// Files begin to move to the bricks that stay.
    Start,
    /// They stay where they are, and so do the bricks.
    Stop,
    /// The bricks go, once their files have moved.
    Commit,
    /// The bricks go at once, with the files that are on them alone.
    Force,
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FewerBricks {
    /// `HOST:/PATH`, whole subvolumes; or of each subvolume some, with `replica`.
    #[schema(min_items = 1)]
    bricks: Vec<BrickName>,
    action: BrickRemoval,
    /// Copies of each file from now on, if that is to change. Goes with `force`.
    #[serde(default, deserialize_with = "super::input::count")]
    #[schema(maximum = 1000)]
    replica: Option<u32>,
}

/// Take bricks away, as 'gluster volume remove-brick'
#[utoipa::path(post, path = "/volumes/{name}/remove-brick", tag = "tasks", operation_id = "remove_bricks",
    params(("name" = String, Path), IfMatch), request_body = FewerBricks,
    responses((status = 202, body = Option<TaskInfo>, description = "The task, 'Location' leads to it; or null where nothing is left to do"), Problems))]
pub async fn remove_bricks(
    volume: VolumeToChange,
    Body(fewer): Body<FewerBricks>,
) -> Result<Response, Problem> {
    if fewer.bricks.is_empty() {
        return Err(Problem::conflict("no bricks are named"));
    }
    let name = &volume.name;
    let (code, tail) = match fewer.action {
        BrickRemoval::Start => (1u32, "start"),
        BrickRemoval::Commit => (2, "commit"),
        BrickRemoval::Force => (5, "force"),
        BrickRemoval::Stop => (0, "stop"),
    };
    let replica = fewer.replica.map(|count| format!(" replica {count}")).unwrap_or_default();
    let words = format!("volume remove-brick {name}{replica} {} {tail}", joined(&fewer.bricks));
    let mut given = match fewer.action {
        BrickRemoval::Stop => moving(name, words, motion::STOP),
        BrickRemoval::Start | BrickRemoval::Commit | BrickRemoval::Force => {
            let pairs = [("volname", name.as_str())];
            GivenCommand::new(CliProc::REMOVE_BRICK, words, &pairs).with("command", code)
        }
    };
    given = given.with("count", fewer.bricks.len());
    for (number, brick) in (1..).zip(&fewer.bricks) {
        given = given.with(&format!("brick{number}"), &brick.0);
    }
    volume.give(given.with_some("replica-count", fewer.replica)).await?;
    begun(&volume)
}

/// Long work, running or ended last: one of each volume
#[utoipa::path(get, path = "/tasks", tag = "tasks", operation_id = "list_tasks",
    responses((status = 200, body = Vec<TaskInfo>, description = "The tasks"), Problems))]
pub async fn list(State(context): State<HttpContext>) -> Json<Vec<TaskInfo>> {
    let view = context.store.view();
    Json(view.volumes.values().filter_map(|volume| TaskInfo::of(volume)).collect())
}

/// How far a task is, node by node
#[utoipa::path(get, path = "/tasks/{id}", tag = "tasks", operation_id = "show_task",
    params(("id" = Uuid, Path)),
    responses((status = 200, body = TaskProgress, description = "The task and its counters"), Problems))]
pub async fn show(pool: PoolToRead, Part(id): Part<Uuid>) -> JsonResult<TaskProgress> {
    let view = pool.context.store.view();
    let is_it = |volume: &&Arc<Volume>| volume.task.as_ref().is_some_and(|task| task.id == id);
    let volume = view.volumes.values().find(is_it);
    let found =
        volume.and_then(|volume| Some((volume, volume.task.as_ref()?, TaskInfo::of(volume)?)));
    let missing = || Problem::new(StatusCode::NOT_FOUND, format!("There is no task {id} any more"));
    let (volume, task, shown) = found.ok_or_else(missing)?;
    let nodes = match task.over || !volume.is_started() {
        // Nobody is asked of it any more.
        true => ended(&view, task),
        false => {
            let typed = match task.kind {
                TaskKind::RemoveBrick => "remove-brick",
                TaskKind::Rebalance | TaskKind::FixLayout => "rebalance",
            };
            let words = format!("volume {typed} {} status", volume.name);
            working(&pool.look(&moving(&volume.name, words, motion::STATUS)).await?)
        }
    };
    Ok(Json(TaskProgress { task: shown, nodes }))
}

fn ended(view: &View, task: &Task) -> Vec<NodeWork> {
    let of_task = view.progress.values().filter(|progress| progress.task == task.id);
    let row = |Progress { node, status, counts, .. }: &Progress| NodeWork {
        node: node.0,
        status: word(*status),
        files: counts.files,
        bytes: counts.bytes,
        scanned: counts.scanned,
        failures: counts.failures,
        skipped: counts.skipped,
        seconds: counts.seconds,
    };
    of_task.map(row).collect()
}

/// The rows of a status.
fn working(reply: &Dict) -> Vec<NodeWork> {
    let row = |number: usize| {
        let count = |field: &str| reply.int(&format!("{field}-{number}")).unwrap_or(0);
        let code: u32 = reply.int(&format!("status-{number}"))?;
        let status = DefragStatus::from_code(code);
        let of_layout = || DefragStatus::from_code(code.checked_sub(FIX_LAYOUT_STATUS)?);
        let seconds = reply.str(&format!("run-time-{number}")).and_then(|text| text.parse().ok());
        Some(NodeWork {
            node: reply.uuid(&format!("node-uuid-{number}"))?,
            status: word(status.or_else(of_layout)?),
            files: count("files"),
            bytes: count("size"),
            scanned: count("lookups"),
            failures: count("failures"),
            skipped: count("skipped"),
            seconds: seconds.unwrap_or(0.0),
        })
    };
    let most: usize = reply.int("count").unwrap_or(0);
    (1..=most).filter_map(row).collect()
}
