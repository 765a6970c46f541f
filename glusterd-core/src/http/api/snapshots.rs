//! Snapshots of volumes, as 'gluster snapshot' makes and uses them.

use super::answers::{PoolToChange, PoolToRead, VolumeAnswer, VolumeResult, find, shown};
use super::changes::HowToChange;
use super::input::{Body, ListPart, Part, QueryPart};
use super::model::ShownSnapshot;
use crate::cli::snapshot_form as form;
use crate::http::context::HttpContext;
use crate::http::problem::{JsonResult, Problem, Problems};
use crate::model::{SnapshotName, VolumeName, VolumeSnapshot};
use crate::rpc::cli::CliProc;
use crate::serve::GivenCommand;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// All snapshots, in the order of their names
#[utoipa::path(get, path = "/snapshots", tag = "snapshots", operation_id = "list_snapshots", params(ListPart),
    responses((status = 200, body = Vec<ShownSnapshot>, description = "The snapshots"), Problems))]
pub async fn list(
    State(context): State<HttpContext>,
    QueryPart(part): QueryPart<ListPart>,
) -> Json<Vec<ShownSnapshot>> {
    let view = context.store.view();
    Json(part.of(&view.snapshots).map(|snapshot| ShownSnapshot::of(snapshot)).collect())
}

fn known(context: &HttpContext, name: &str) -> Result<Arc<VolumeSnapshot>, Problem> {
    let missing = || Problem::new(StatusCode::NOT_FOUND, format!("Snapshot {name} does not exist"));
    context.store.view().snapshots.get(name).cloned().ok_or_else(missing)
}

fn given(form: u32, words: String, name: &str) -> GivenCommand {
    GivenCommand::new(CliProc::SNAP, words, &[("snapname", name)]).with("type", form)
}

fn shown_snapshot(context: &HttpContext, name: &str) -> JsonResult<ShownSnapshot> {
    known(context, name).map(|snapshot| Json(ShownSnapshot::of(&snapshot)))
}

/// One snapshot
#[utoipa::path(get, path = "/snapshots/{name}", tag = "snapshots", operation_id = "show_snapshot",
    params(("name" = String, Path)),
    responses((status = 200, body = ShownSnapshot, description = "The snapshot"), Problems))]
pub async fn show(
    State(context): State<HttpContext>,
    Part(name): Part<String>,
) -> JsonResult<ShownSnapshot> {
    shown_snapshot(&context, &name)
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewSnapshot {
    #[schema(min_length = 1, max_length = 255, pattern = "^[A-Za-z0-9_][A-Za-z0-9_.-]*$")]
    name: String,
    /// One that is started.
    #[schema(min_length = 1, max_length = 255, pattern = "^[A-Za-z0-9_][A-Za-z0-9_-]*$")]
    volume: String,
    #[serde(default)]
    #[schema(min_length = 1)]
    description: Option<String>,
}

/// Take a snapshot of a volume, on all of its bricks at one moment
#[utoipa::path(post, path = "/snapshots", tag = "snapshots", operation_id = "create_snapshot",
    request_body = NewSnapshot,
    responses((status = 200, body = ShownSnapshot, description = "The new snapshot"), Problems))]
pub async fn create(pool: PoolToChange, Body(new): Body<NewSnapshot>) -> JsonResult<ShownSnapshot> {
    let NewSnapshot { name, volume, description } = new;
    let wrong = |what: &str| Problem::malformed(format!("no name for a {what}"));
    SnapshotName::parse(&name).ok_or_else(|| wrong("snapshot"))?;
    find(&pool.context, &VolumeName::parse(&volume).ok_or_else(|| wrong("volume"))?)?;
    let words = format!("snapshot create {name} {volume} no-timestamp");
    let given = given(form::CREATE, words, &name).with("volname1", &volume).with("volcount", 1);
    let given = given.with("no-timestamp", "true").with_some("description", description);
    pool.give(&given).await?;
    shown_snapshot(&pool.context, &name)
}

/// Delete a snapshot
#[utoipa::path(delete, path = "/snapshots/{name}", tag = "snapshots", operation_id = "delete_snapshot",
    params(("name" = String, Path)),
    responses((status = 204, description = "It is gone"), Problems))]
pub async fn delete(pool: PoolToChange, Part(name): Part<String>) -> Result<StatusCode, Problem> {
    known(&pool.context, &name)?;
    pool.give(&given(form::DELETE, format!("snapshot delete {name}"), &name)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Let a snapshot be mounted; with force also bricks of it that are down
#[utoipa::path(post, path = "/snapshots/{name}/activate", tag = "snapshots", operation_id = "activate_snapshot",
    params(("name" = String, Path), HowToChange),
    responses((status = 200, body = ShownSnapshot, description = "The snapshot, activated"), Problems))]
pub async fn activate(
    pool: PoolToChange,
    Part(name): Part<String>,
    QueryPart(how): QueryPart<HowToChange>,
) -> JsonResult<ShownSnapshot> {
    known(&pool.context, &name)?;
    let given = given(form::ACTIVATE, format!("snapshot activate {name}"), &name).forced(how.force);
    pool.give(&given).await?;
    shown_snapshot(&pool.context, &name)
}

/// Let a snapshot not be mounted any more
#[utoipa::path(post, path = "/snapshots/{name}/deactivate", tag = "snapshots", operation_id = "deactivate_snapshot",
    params(("name" = String, Path)),
    responses((status = 200, body = ShownSnapshot, description = "The snapshot, deactivated"), Problems))]
pub async fn deactivate(pool: PoolToChange, Part(name): Part<String>) -> JsonResult<ShownSnapshot> {
    known(&pool.context, &name)?;
    pool.give(&given(form::DEACTIVATE, format!("snapshot deactivate {name}"), &name)).await?;
    shown_snapshot(&pool.context, &name)
}

/// Put a stopped volume back to what it was; the snapshot is gone then
#[utoipa::path(post, path = "/snapshots/{name}/restore", tag = "snapshots", operation_id = "restore_snapshot",
    params(("name" = String, Path)),
    responses(VolumeAnswer, Problems))]
pub async fn restore(pool: PoolToChange, Part(name): Part<String>) -> VolumeResult {
    let snapshot = known(&pool.context, &name)?;
    pool.give(&given(form::RESTORE, format!("snapshot restore {name}"), &name)).await?;
    shown(&pool.context, snapshot.parent())
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewClone {
    /// Of the volume that is made.
    #[schema(min_length = 1, max_length = 255, pattern = "^[A-Za-z0-9_][A-Za-z0-9_-]*$")]
    name: String,
}

/// Make a volume of an active snapshot
#[utoipa::path(post, path = "/snapshots/{name}/clone", tag = "snapshots", operation_id = "clone_snapshot",
    params(("name" = String, Path)), request_body = NewClone,
    responses(VolumeAnswer, Problems))]
pub async fn clone(
    pool: PoolToChange,
    Part(name): Part<String>,
    Body(new): Body<NewClone>,
) -> VolumeResult {
    known(&pool.context, &name)?;
    let wrong = || Problem::malformed("no name for a volume");
    let volume = VolumeName::parse(&new.name).ok_or_else(wrong)?;
    let given = given(form::CLONE, format!("snapshot clone {volume} {name}"), &name);
    pool.give(&given.with("clonename", &volume)).await?;
    shown(&pool.context, &volume)
}

#[derive(Debug, Serialize, ToSchema)]
pub struct SnapshotBrickState {
    brick: String,
    /// `null`: its node has not answered.
    online: Option<bool>,
    pid: Option<u32>,
    /// Of its logical volume, while the snapshot is active.
    used_percent: Option<f64>,
}

/// The bricks of a snapshot, as 'gluster snapshot status'
#[utoipa::path(get, path = "/snapshots/{name}/status", tag = "snapshots", operation_id = "snapshot_status",
    params(("name" = String, Path)),
    responses((status = 200, body = Vec<SnapshotBrickState>, description = "The state of each brick"), Problems))]
pub async fn status(
    pool: PoolToRead,
    Part(name): Part<String>,
) -> JsonResult<Vec<SnapshotBrickState>> {
    let snapshot = known(&pool.context, &name)?;
    let reply = pool.look(&given(form::STATUS, format!("snapshot status {name}"), &name)).await?;
    let bricks = snapshot.volume.bricks.iter().enumerate().map(|(index, brick)| {
        let key = |field| format!("status.snap0.vol0.brick{index}.{field}");
        SnapshotBrickState {
            brick: brick.spec().to_string(),
            online: reply.str(&key("status")).map(|status| status == "Yes"),
            pid: reply.int(&key("pid")),
            used_percent: reply.str(&key("data")).and_then(|text| text.trim().parse().ok()),
        }
    });
    Ok(Json(bricks.collect()))
}
