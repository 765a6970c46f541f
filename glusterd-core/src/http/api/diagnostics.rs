//! Running bricks: their clients and inner tables, their logs, state dumps, locks and barrier.

use super::answers::{VolumeAnswer, VolumeResult, VolumeToChange, VolumeToRead};
use super::input::{Body, Enabled, FilePath, IfMatch, QueryPart, WithToken, word};
use crate::cli::status_flag as flag;
use crate::http::problem::{JsonResult, Problem, Problems};
use crate::rpc::Dict;
use crate::rpc::cli::CliProc;
use crate::serve::GivenCommand;
use axum::Json;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::{IntoParams, ToSchema};

async fn status(read: &VolumeToRead, form: &str, flag: u32) -> Result<Dict, Problem> {
    let given = GivenCommand::on_volume(CliProc::STATUS_VOLUME, "status", &read.volume.name, form);
    read.pool.look(&given.with("cmd", flag)).await
}

/// One connection to a brick.
#[derive(Debug, Serialize, ToSchema)]
pub struct BrickConnection {
    brick: String,
    /// The client's `ADDRESS:PORT`.
    address: String,
    /// `fuse`, `gfapi`, `glustershd` and so on.
    kind: Option<String>,
    /// What the brick has read from the connection, and written to it.
    bytes_read: u64,
    bytes_written: u64,
    op_version: Option<u32>,
}

/// Who is connected to which brick, as 'gluster volume status ... clients'
#[utoipa::path(get, path = "/volumes/{name}/clients", tag = "diagnostics", operation_id = "list_clients",
    params(("name" = String, Path)),
    responses((status = 200, body = Vec<BrickConnection>, description = "The connections of all bricks"), Problems))]
pub async fn clients(read: VolumeToRead) -> JsonResult<Vec<BrickConnection>> {
    let reply = status(&read, "clients", flag::CLIENTS).await?;
    let mut found = Vec::new();
    for (index, brick) in read.volume.bricks.iter().enumerate() {
        found.extend((0..).map_while(|client| {
            let key = |field| format!("brick{index}.client{client}.{field}");
            Some(BrickConnection {
                brick: brick.spec().to_string(),
                address: reply.str(&key("hostname"))?.to_owned(),
                kind: reply.lossy_str(&key("name")).map(String::from),
                bytes_read: reply.int(&key("bytesread")).unwrap_or(0),
                bytes_written: reply.int(&key("byteswrite")).unwrap_or(0),
                op_version: reply.int(&key("opversion")),
            })
        }));
    }
    Ok(Json(found))
}

#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum BrickTable {
    #[default]
    Mem,
    Inode,
    Fd,
    Callpool,
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct TableQuery {
    /// Memory (unless another is named), inodes, open files or pending calls.
    #[serde(default)]
    #[param(inline, required = false)]
    table: BrickTable,
}

#[derive(Debug, Serialize, ToSchema)]
pub struct BrickInternals {
    brick: String,
    /// The keys are the brick's own, and differ between releases of GlusterFS.
    values: BTreeMap<String, String>,
}

/// Inner tables of the bricks, as 'gluster volume status ... mem', 'inode', 'fd' and 'callpool'
#[utoipa::path(get, path = "/volumes/{name}/internals", tag = "diagnostics", operation_id = "brick_internals",
    params(("name" = String, Path), TableQuery), security(("token" = [])),
    responses((status = 200, body = Vec<BrickInternals>, description = "The table of each brick"), Problems))]
pub async fn internals(
    _: WithToken,
    QueryPart(TableQuery { table }): QueryPart<TableQuery>,
    read: VolumeToRead,
) -> JsonResult<Vec<BrickInternals>> {
    let flag = match table {
        BrickTable::Mem => flag::MEM,
        BrickTable::Inode => flag::INODE,
        BrickTable::Fd => flag::FD,
        BrickTable::Callpool => flag::CALLPOOL,
    };
    let reply = status(&read, &word(table), flag).await?;
    let bricks = read.volume.bricks.iter().enumerate().map(|(index, brick)| {
        let prefix = format!("brick{index}.");
        let values = reply.iter().filter_map(|(key, _)| {
            Some((key.strip_prefix(&prefix)?.to_owned(), reply.lossy_str(key)?.into_owned()))
        });
        BrickInternals { brick: brick.spec().to_string(), values: values.collect() }
    });
    Ok(Json(bricks.collect()))
}

/// Have all bricks begin new logs, as 'gluster volume log ... rotate'
#[utoipa::path(post, path = "/volumes/{name}/rotate-logs", tag = "diagnostics", operation_id = "rotate_logs",
    params(("name" = String, Path), IfMatch), responses(VolumeAnswer, Problems))]
pub async fn rotate_logs(volume: VolumeToChange) -> VolumeResult {
    volume.change(GivenCommand::on_volume(CliProc::LOG_ROTATE, "log", &volume.name, "rotate")).await
}

/// Have all bricks write their state into files on their nodes, as 'gluster volume statedump'
#[utoipa::path(post, path = "/volumes/{name}/statedump", tag = "diagnostics", operation_id = "dump_state",
    params(("name" = String, Path), IfMatch), responses(VolumeAnswer, Problems))]
pub async fn dump_state(volume: VolumeToChange) -> VolumeResult {
    let given =
        GivenCommand::on_volume(CliProc::STATEDUMP_VOLUME, "statedump", &volume.name, "all");
    volume.change(given.with("options", "all ").with("option_cnt", 1)).await
}

/// Have bricks hold back their answers to changes, or go on, as 'gluster volume barrier'
#[utoipa::path(post, path = "/volumes/{name}/barrier", tag = "diagnostics", operation_id = "switch_barrier",
    params(("name" = String, Path), IfMatch), request_body = Enabled,
    responses(VolumeAnswer, Problems))]
pub async fn barrier(volume: VolumeToChange, Body(wanted): Body<Enabled>) -> VolumeResult {
    let verb = wanted.verb();
    let given = GivenCommand::on_volume(CliProc::BARRIER_VOLUME, "barrier", &volume.name, verb);
    volume.change(given.with("barrier", verb)).await
}

#[derive(Debug, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FileLockState {
    Blocked,
    Granted,
    All,
}

#[derive(Debug, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FileLockKind {
    Inode,
    Entry,
    Posix,
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LocksToClear {
    path: FilePath,
    state: FileLockState,
    kind: FileLockKind,
    /// A range like `0,0-0`, or for `entry` a name in the directory. Left out: all.
    only: Option<String>,
}

/// Clear locks on a file, as 'gluster volume clear-locks'; the answer has what each brick says
#[utoipa::path(post, path = "/volumes/{name}/clear-locks", tag = "diagnostics", operation_id = "clear_locks",
    params(("name" = String, Path), IfMatch), request_body = LocksToClear,
    responses((status = 200, body = Vec<String>, description = "What each brick says"), Problems))]
pub async fn clear_locks(
    volume: VolumeToChange,
    Body(LocksToClear { path, state, kind, only }): Body<LocksToClear>,
) -> JsonResult<Vec<String>> {
    volume.find()?;
    let (state, kind) = (word(state), word(kind));
    let words = format!("{path} kind {state} {kind} {}", only.as_deref().unwrap_or_default());
    let (name, words) = (&volume.name, words.trim_end());
    let given = GivenCommand::on_volume(CliProc::CLRLOCKS_VOLUME, "clear-locks", name, words)
        .with("path", path.inside_volume()?)
        .with("kind", state)
        .with("type", kind)
        .with_some("opts", only);
    let reply = volume.give(given).await?;
    Ok(Json(reply.lossy_str("lk-summary").unwrap_or_default().lines().map(str::to_owned).collect()))
}
