//! A volume is started, stopped and healed.

use super::answers::{PoolToChange, VolumeAnswer, VolumeResult, VolumeToChange, find};
use super::input::{IfMatch, Named, QueryPart};
use crate::http::problem::{Problem, Problems};
use crate::rpc::cli::CliProc;
use crate::serve::GivenCommand;
use axum::http::StatusCode;
use serde::Deserialize;
use utoipa::IntoParams;

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct HowToChange {
    /// As 'force' of the `gluster` command.
    #[serde(default)]
    #[param(required = false)]
    pub force: bool,
}

/// Start a volume; with force also bricks of it that are down
#[utoipa::path(post, path = "/volumes/{name}/start", tag = "volumes", operation_id = "start_volume",
    params(("name" = String, Path), HowToChange, IfMatch),
    responses(VolumeAnswer, Problems))]
pub async fn start(volume: VolumeToChange, QueryPart(how): QueryPart<HowToChange>) -> VolumeResult {
    let given = GivenCommand::of_volume(CliProc::START_VOLUME, "start", volume.name.as_str());
    volume.change(given.forced(how.force)).await
}

/// Stop a volume: its clients lose it
#[utoipa::path(post, path = "/volumes/{name}/stop", tag = "volumes", operation_id = "stop_volume",
    params(("name" = String, Path), HowToChange, IfMatch),
    responses(VolumeAnswer, Problems))]
pub async fn stop(volume: VolumeToChange, QueryPart(how): QueryPart<HowToChange>) -> VolumeResult {
    let given = GivenCommand::of_volume(CliProc::STOP_VOLUME, "stop", volume.name.as_str());
    volume.change(given.forced(how.force)).await
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct HowToHeal {
    /// Look at every file, not only at those that are known to lack something.
    #[serde(default)]
    #[param(required = false)]
    full: bool,
}

/// Begin to heal; how much is left is to be had at the same path
#[utoipa::path(post, path = "/volumes/{name}/heal", tag = "volumes", operation_id = "heal_volume",
    params(("name" = String, Path), HowToHeal),
    responses((status = 202, description = "It has begun"), Problems))]
pub async fn heal(
    pool: PoolToChange,
    Named(name): Named,
    QueryPart(how): QueryPart<HowToHeal>,
) -> Result<StatusCode, Problem> {
    find(&pool.context, &name)?;
    let (operation, tail) = if how.full { (2u32, " full") } else { (1, "") };
    let words = format!("volume heal {name}{tail}");
    let given = GivenCommand::new(CliProc::HEAL_VOLUME, words, &[("volname", name.as_str())]);
    pool.give(&given.with("heal-op", operation)).await?;
    Ok(StatusCode::ACCEPTED)
}
