//! Quota: limits of directories, and how much of them is used. Its time-outs are options of the volume.

use super::answers::{VolumeAnswer, VolumeResult, VolumeToChange, VolumeToRead, json_in};
use super::input::{Body, Bounded, FilePath, IfMatch, WithToken};
use crate::cli::{OUTPUT, QUOTA_USAGE, quota_form as form};
use crate::http::problem::{JsonResult, Problems};
use crate::ops::QuotaUsage;
use crate::rpc::cli::CliProc;
use crate::serve::GivenCommand;
use serde::Deserialize;
use utoipa::ToSchema;

#[derive(Debug, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum QuotaAction {
    Enable,
    /// Count files and directories too, on a volume whose quota is older than that ability.
    EnableObjects,
    /// All limits are deleted.
    Disable,
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct QuotaSwitch {
    action: QuotaAction,
}

/// Turn quota on or off, as 'gluster volume quota ... enable'
#[utoipa::path(post, path = "/volumes/{name}/quota", tag = "quota", operation_id = "switch_quota",
    params(("name" = String, Path), IfMatch), request_body = QuotaSwitch,
    responses(VolumeAnswer, Problems))]
pub async fn switch(
    volume: VolumeToChange,
    Body(QuotaSwitch { action }): Body<QuotaSwitch>,
) -> VolumeResult {
    let (form, noun, verb) = match action {
        QuotaAction::Enable => (form::ENABLE, "quota", "enable"),
        QuotaAction::EnableObjects => (form::ENABLE_OBJECTS, "inode-quota", "enable"),
        QuotaAction::Disable => (form::DISABLE, "quota", "disable"),
    };
    let given = GivenCommand::on_volume(CliProc::QUOTA, noun, &volume.name, verb);
    volume.change(given.with("type", form)).await
}

/// All limits and their use, as 'gluster volume quota ... list' and 'list-objects'
#[utoipa::path(get, path = "/volumes/{name}/quota/limits", tag = "quota", operation_id = "list_quota_limits",
    params(("name" = String, Path)), security(("token" = [])),
    responses((status = 200, body = Vec<QuotaUsage>, description = "The limits"), Problems))]
pub async fn list(_: WithToken, read: VolumeToRead) -> JsonResult<Vec<QuotaUsage>> {
    let name = read.volume.name.as_str();
    let given =
        GivenCommand::own(&QUOTA_USAGE, format!("volume quota {name} list"), &[("volname", name)]);
    json_in(&read.pool.look_here(&given).await?, OUTPUT)
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WantedLimit {
    /// A directory of the volume.
    path: FilePath,
    /// The limit counts files and directories instead of bytes.
    #[serde(default)]
    objects: bool,
    /// `null` removes the limit.
    #[serde(deserialize_with = "super::input::size")]
    #[schema(required, minimum = 1, maximum = 9007199254740992u64)]
    hard: Option<u64>,
    /// Above this share of `hard` bricks log warnings. Left out, it stays as it is.
    #[schema(value_type = Option<u32>, minimum = 1, maximum = 100)]
    soft_percent: Option<Bounded<1, 100>>,
}

/// Set or remove the limit of a directory, as 'gluster volume quota ... limit-usage'
#[utoipa::path(post, path = "/volumes/{name}/quota/limits", tag = "quota", operation_id = "set_quota_limit",
    params(("name" = String, Path), IfMatch), request_body = WantedLimit,
    responses(VolumeAnswer, Problems))]
pub async fn limit(
    volume: VolumeToChange,
    Body(WantedLimit { path, objects, hard, soft_percent }): Body<WantedLimit>,
) -> VolumeResult {
    let soft = soft_percent.map(|percent| format!(" {percent}")).unwrap_or_default();
    let (form, words) = match (hard, objects) {
        (Some(hard), false) => (form::LIMIT_USAGE, format!("limit-usage {path} {hard}{soft}")),
        (Some(hard), true) => (form::LIMIT_OBJECTS, format!("limit-objects {path} {hard}{soft}")),
        (None, false) => (form::REMOVE, format!("remove {path}")),
        (None, true) => (form::REMOVE_OBJECTS, format!("remove-objects {path}")),
    };
    let given = GivenCommand::on_volume(CliProc::QUOTA, "quota", &volume.name, &words)
        .with("type", form)
        .with("path", path.inside_volume()?)
        .with_some("hard-limit", hard)
        .with_some("soft-limit", soft_percent);
    volume.change(given).await
}
