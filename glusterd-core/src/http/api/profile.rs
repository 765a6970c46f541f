//! What bricks count: file operations with their latencies, and the files that are used most.

use super::answers::{VolumeAnswer, VolumeResult, VolumeToChange, VolumeToRead};
use super::input::{Body, IfMatch, QueryPart, WithToken, word};
use crate::http::problem::{JsonResult, Problems};
use crate::model::{FILE_OPERATIONS, VolumeName};
use crate::rpc::Dict;
use crate::rpc::cli::CliProc;
use crate::serve::GivenCommand;
use axum::Json;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// `gf1_cli_stats_op` (cli1-xdr.x).
const START: u32 = 1;
const STOP: u32 = 2;
const INFO: u32 = 3;
const TOP: u32 = 4;
/// `gf1_cli_info_op` (cli1-xdr.x).
const CUMULATIVE: u32 = 3;
const CLEAR: u32 = 4;
/// A brick keeps no longer lists of files.
const TOP_FILES_MAX: u32 = 100;

fn given(noun: &str, name: &VolumeName, words: &str, numbers: &[(&str, u32)]) -> GivenCommand {
    let given = GivenCommand::on_volume(CliProc::PROFILE_VOLUME, noun, name, words);
    numbers.iter().fold(given, |given, (key, number)| given.with(key, number))
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ProfileAction {
    Start,
    Stop,
    /// Set the counters of operations to zero.
    Clear,
    /// Forget which files were used most.
    ClearTop,
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ProfileSwitch {
    action: ProfileAction,
}

/// Have bricks count file operations, or stop that, as 'gluster volume profile ... start'
#[utoipa::path(post, path = "/volumes/{name}/profile", tag = "diagnostics", operation_id = "switch_profile",
    params(("name" = String, Path), IfMatch), request_body = ProfileSwitch,
    responses(VolumeAnswer, Problems))]
pub async fn switch(
    volume: VolumeToChange,
    Body(ProfileSwitch { action }): Body<ProfileSwitch>,
) -> VolumeResult {
    let name = &volume.name;
    let command = match action {
        ProfileAction::Start => given("profile", name, "start", &[("op", START)]),
        ProfileAction::Stop => given("profile", name, "stop", &[("op", STOP)]),
        ProfileAction::Clear => {
            given("profile", name, "info clear", &[("op", INFO), ("info-op", CLEAR)])
        }
        ProfileAction::ClearTop => {
            given("top", name, "clear", &[("op", TOP), ("top-op", 0), ("clear-stats", 1)])
        }
    };
    volume.change(command).await
}

/// What a running brick has counted since it started, or since its counters were cleared.
#[derive(Debug, Serialize, ToSchema)]
pub struct BrickProfile {
    brick: String,
    seconds: u64,
    bytes_read: u64,
    bytes_written: u64,
    operations: Vec<OperationProfile>,
}

#[derive(Debug, Serialize, ToSchema)]
pub struct OperationProfile {
    /// `LOOKUP`, `WRITE` and so on.
    name: &'static str,
    calls: u64,
    /// `null` for operations that are not timed.
    mean_ns: Option<f64>,
    min_ns: Option<f64>,
    max_ns: Option<f64>,
}

/// The counters of all running bricks, as 'gluster volume profile ... info cumulative'
#[utoipa::path(get, path = "/volumes/{name}/profile", tag = "diagnostics", operation_id = "show_profile",
    params(("name" = String, Path)),
    responses((status = 200, body = Vec<BrickProfile>, description = "The counters of each brick"), Problems))]
pub async fn show(read: VolumeToRead) -> JsonResult<Vec<BrickProfile>> {
    let numbers = [("op", INFO), ("info-op", CUMULATIVE), ("peek", 1)];
    let reply =
        read.pool.look(&given("profile", &read.volume.name, "info cumulative", &numbers)).await?;
    Ok(Json((1..).map_while(|brick| brick_profile(&reply, brick)).collect()))
}

fn brick_profile(reply: &Dict, brick: usize) -> Option<BrickProfile> {
    // The cumulative counters are those of the interval with the number -1.
    let key = |field: &str| format!("{brick}--1-{field}");
    let operation = |(number, name)| {
        let latency = |kind| reply.str(&key(&format!("{number}-{kind}latency")))?.parse().ok();
        let calls = reply.int(&key(&format!("{number}-hits")))?;
        let [mean_ns, min_ns, max_ns] = ["avg", "min", "max"].map(latency);
        Some(OperationProfile { name, calls, mean_ns, min_ns, max_ns })
    };
    Some(BrickProfile {
        brick: reply.str(&format!("{brick}-brick"))?.to_owned(),
        seconds: reply.int(&key("duration")).unwrap_or(0),
        bytes_read: reply.int(&key("total-read")).unwrap_or(0),
        bytes_written: reply.int(&key("total-write")).unwrap_or(0),
        operations: FILE_OPERATIONS.split(' ').enumerate().filter_map(operation).collect(),
    })
}

// The numbers are those of `gf1_cli_top_op` (cli1-xdr.x).
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum TopOperation {
    #[default]
    Open = 1,
    Read,
    Write,
    Opendir,
    Readdir,
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct TopQuery {
    /// The operation whose calls are counted; `open` unless another is named.
    #[serde(default)]
    #[param(inline, required = false)]
    by: TopOperation,
}

#[derive(Debug, Serialize, ToSchema)]
pub struct TopFile {
    brick: String,
    path: String,
    calls: u64,
}

/// The hundred most used files of each running brick, as 'gluster volume top'
#[utoipa::path(get, path = "/volumes/{name}/top", tag = "diagnostics", operation_id = "top_files",
    params(("name" = String, Path), TopQuery), security(("token" = [])),
    responses((status = 200, body = Vec<TopFile>, description = "The files of all bricks"), Problems))]
pub async fn top(
    _: WithToken,
    QueryPart(TopQuery { by }): QueryPart<TopQuery>,
    read: VolumeToRead,
) -> JsonResult<Vec<TopFile>> {
    let numbers = [("op", TOP), ("top-op", by as u32), ("list-cnt", TOP_FILES_MAX)];
    let reply = read.pool.look(&given("top", &read.volume.name, &word(by), &numbers)).await?;
    let file = |brick: usize, rank: usize| {
        Some(TopFile {
            brick: reply.str(&format!("{brick}-brick"))?.to_owned(),
            path: reply.lossy_str(&format!("{brick}-filename-{rank}"))?.into_owned(),
            calls: reply.int(&format!("{brick}-value-{rank}"))?,
        })
    };
    let bricks = 1..=read.volume.bricks.len();
    Ok(Json(bricks.flat_map(|brick| (1..).map_while(move |rank| file(brick, rank))).collect()))
}
