//! The bricks of a volume: how they are, and other ones in their place.

use super::answers::{VolumeAnswer, VolumeResult, VolumeToChange, VolumeToRead};
use super::input::{Body, IfMatch};
use super::model::{BrickName, BrickState, joined};
use crate::cli::{TREND, VOLUME_TREND, status_flag};
use crate::health::BrickTrend;
use crate::http::problem::{JsonResult, Problems};
use crate::model::Brick;
use crate::rpc::cli::CliProc;
use crate::serve::GivenCommand;
use axum::Json;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// `gf_xl_afr_op_t`: how many files wait.
const HEAL_COUNT: u32 = 8;

/// The bricks of a started volume, as their nodes see them
#[utoipa::path(get, path = "/volumes/{name}/status", tag = "bricks", operation_id = "brick_status",
    params(("name" = String, Path)),
    responses((status = 200, body = Vec<BrickState>, description = "The state of each brick"), Problems))]
pub async fn status(read: VolumeToRead) -> JsonResult<Vec<BrickState>> {
    let volume = &read.volume;
    let given = GivenCommand::on_volume(CliProc::STATUS_VOLUME, "status", &volume.name, "detail");
    let reply = read.pool.look(&given.with("cmd", status_flag::DETAIL)).await?;
    let state = |(at, brick): (usize, &Brick)| {
        let number = |field: &str| reply.int::<i64>(&format!("brick{at}.{field}"));
        let counted = |field: &str| number(field).and_then(|value| u64::try_from(value).ok());
        BrickState {
            host: brick.host.clone(),
            path: brick.path.clone(),
            online: number("status").map(|status| status == 1),
            pid: number("pid").and_then(|pid| u32::try_from(pid).ok()),
            port: number("port").and_then(|port| u16::try_from(port).ok()).filter(|port| *port > 0),
            total: counted("total"),
            free: counted("free"),
        }
    };
    Ok(Json(volume.bricks.iter().enumerate().map(state).collect()))
}

/// Space and files to heal of its bricks over the last hours, as far as their daemons have run
#[utoipa::path(get, path = "/volumes/{name}/trend", tag = "bricks", operation_id = "brick_trend",
    params(("name" = String, Path)),
    responses((status = 200, body = Vec<BrickTrend>, description = "The samples of each brick"), Problems))]
pub async fn trend(read: VolumeToRead) -> JsonResult<Vec<BrickTrend>> {
    read.look_json(&VOLUME_TREND, format!("volume trend {}", read.volume.name), TREND).await
}

/// What other copies of a brick lack.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct HealBacklog {
    host: String,
    path: String,
    /// `null`: its self-heal daemon does not tell.
    files: Option<u64>,
}

/// How many files of a replicated volume wait to be healed, as 'gluster volume heal ... statistics heal-count'
#[utoipa::path(get, path = "/volumes/{name}/heal", tag = "bricks", operation_id = "heal_backlog",
    params(("name" = String, Path)),
    responses((status = 200, body = Vec<HealBacklog>, description = "The count of each brick"), Problems))]
pub async fn backlog(read: VolumeToRead) -> JsonResult<Vec<HealBacklog>> {
    let (volume, words) = (&read.volume, "statistics heal-count");
    let given = GivenCommand::on_volume(CliProc::HEAL_VOLUME, "heal", &volume.name, words);
    let reply = read.pool.look(&given.with("heal-op", HEAL_COUNT)).await?;
    let row = |(at, brick): (usize, &Brick)| HealBacklog {
        host: brick.host.clone(),
        path: brick.path.clone(),
        files: reply.int(&format!("{at}-hardlinks")),
    };
    Ok(Json(volume.bricks.iter().enumerate().map(row).collect()))
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MoreBricks {
    /// `HOST:/PATH`, in the order of the subvolumes.
    #[schema(min_items = 1)]
    bricks: Vec<BrickName>,
    /// Copies of each file from now on, if that is to change.
    #[serde(default, deserialize_with = "super::input::count")]
    #[schema(maximum = 1000)]
    replica: Option<u32>,
    #[serde(default)]
    force: bool,
}

/// Add bricks, as 'gluster volume add-brick'
#[utoipa::path(post, path = "/volumes/{name}/bricks", tag = "bricks", operation_id = "add_bricks",
    params(("name" = String, Path), IfMatch),
    request_body = MoreBricks,
    responses(VolumeAnswer, Problems))]
pub async fn add(volume: VolumeToChange, Body(more): Body<MoreBricks>) -> VolumeResult {
    let name = &volume.name;
    let all = joined(&more.bricks);
    let count = more.bricks.len().to_string();
    let force = if more.force { "1" } else { "0" };
    let pairs = [("volname", name.as_str()), ("count", &count), ("bricks", &all), ("force", force)];
    let replica = more.replica.map(|count| format!(" replica {count}")).unwrap_or_default();
    let last = if more.force { " force" } else { "" };
    let words = format!("volume add-brick {name}{replica} {all}{last}");
    let given = GivenCommand::new(CliProc::ADD_BRICK, words, &pairs);
    volume.change(given.with_some("replica-count", more.replica)).await
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OtherBrick {
    /// The brick that goes, `HOST:/PATH`.
    old: BrickName,
    /// The one that takes its place; it is healed by itself.
    new: BrickName,
}

/// Put another brick in one's place, as 'gluster volume replace-brick ... commit force'
#[utoipa::path(post, path = "/volumes/{name}/replace-brick", tag = "bricks", operation_id = "replace_brick",
    params(("name" = String, Path), IfMatch),
    request_body = OtherBrick,
    responses(VolumeAnswer, Problems))]
pub async fn replace(volume: VolumeToChange, Body(other): Body<OtherBrick>) -> VolumeResult {
    volume.change(GivenCommand::replacing(volume.name.as_str(), &other.old.0, &other.new.0)).await
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DiskExchange {
    /// The brick ends, and its disk can be taken away.
    Start,
    /// Another disk is mounted in its place: the brick runs again, and is filled.
    Commit,
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BrickOnOtherDisk {
    /// `HOST:/PATH`.
    brick: BrickName,
    action: DiskExchange,
    /// With `commit`: also in the root file system, on a mount point itself, or with another brick's files.
    #[serde(default)]
    force: bool,
}

/// Give a brick another disk at the same place, as 'gluster volume reset-brick'
///
/// `start` is refused once for a brick with files that no other brick serves in full. Do not repeat it without reading the reason: the second
/// request within five minutes stops the brick.
#[utoipa::path(post, path = "/volumes/{name}/reset-brick", tag = "bricks", operation_id = "reset_brick",
    params(("name" = String, Path), IfMatch),
    request_body = BrickOnOtherDisk,
    responses(VolumeAnswer, Problems))]
pub async fn reset(
    volume: VolumeToChange,
    Body(BrickOnOtherDisk { brick, action, force }): Body<BrickOnOtherDisk>,
) -> VolumeResult {
    let (name, brick) = (&volume.name, brick.0.as_str());
    let (operation, tail) = match action {
        DiskExchange::Start => ("GF_RESET_OP_START", "start".to_owned()),
        DiskExchange::Commit if force => {
            ("GF_RESET_OP_COMMIT_FORCE", format!("{brick} commit force"))
        }
        DiskExchange::Commit => ("GF_RESET_OP_COMMIT", format!("{brick} commit")),
    };
    let words = format!("{brick} {tail}");
    let given = GivenCommand::on_volume(CliProc::RESET_BRICK, "reset-brick", name, &words);
    let given = given.with("operation", operation).with("src-brick", brick);
    volume.change(given.with("dst-brick", brick)).await
}
