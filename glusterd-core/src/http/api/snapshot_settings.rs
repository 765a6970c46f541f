//! How many snapshots there may be, and what happens to new and old ones, as 'gluster snapshot config'.

use super::answers::{PoolToChange, find};
use super::input::{Body, Bounded, Enabled};
use crate::cli::{SNAPSHOT_SETTINGS, SnapshotLimits};
use crate::http::context::HttpContext;
use crate::http::problem::{JsonResult, Problem, Problems};
use crate::model::{VolumeName, boolean};
use crate::serve::GivenCommand;
use crate::store::View;
use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

#[derive(Debug, Serialize, ToSchema)]
pub struct ShownSnapshotSettings {
    /// No volume has more snapshots.
    hard_limit: u32,
    /// Above this share of its limit a volume loses its oldest snapshot, with `auto_delete`.
    soft_limit_percent: u32,
    auto_delete: bool,
    activate_on_create: bool,
    /// The limit in effect for each volume.
    volume_limits: BTreeMap<String, u64>,
}

impl ShownSnapshotSettings {
    fn of(view: &View) -> ShownSnapshotSettings {
        let [hard, soft, auto_delete, activate] = SNAPSHOT_SETTINGS
            .map(|(key, _, default)| view.global.options.value(key).unwrap_or(default));
        let limits = view
            .volumes
            .iter()
            .map(|(name, volume)| (name.to_string(), SnapshotLimits::of(view, volume).hard));
        ShownSnapshotSettings {
            hard_limit: hard.parse().unwrap_or_default(),
            soft_limit_percent: soft.parse().unwrap_or_default(),
            auto_delete: boolean(auto_delete) == Some(true),
            activate_on_create: boolean(activate) == Some(true),
            volume_limits: limits.collect(),
        }
    }
}

/// The limits and switches of snapshots
#[utoipa::path(get, path = "/snapshot-settings", tag = "snapshots", operation_id = "show_snapshot_settings",
    responses((status = 200, body = ShownSnapshotSettings, description = "The settings"), Problems))]
pub async fn show(State(context): State<HttpContext>) -> Json<ShownSnapshotSettings> {
    Json(ShownSnapshotSettings::of(&context.store.view()))
}

/// What is left out stays as it is.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WantedSnapshotSettings {
    #[schema(value_type = Option<u32>, minimum = 1, maximum = 256)]
    hard_limit: Option<Bounded<1, 256>>,
    /// `hard_limit` is for this volume instead of the pool. No other field goes with it.
    volume: Option<String>,
    #[schema(value_type = Option<u32>, minimum = 1, maximum = 100)]
    soft_limit_percent: Option<Bounded<1, 100>>,
    auto_delete: Option<bool>,
    activate_on_create: Option<bool>,
}

/// Change limits and switches of snapshots, one after the other
#[utoipa::path(patch, path = "/snapshot-settings", tag = "snapshots", operation_id = "configure_snapshots",
    request_body = WantedSnapshotSettings,
    responses((status = 200, body = ShownSnapshotSettings, description = "The settings after the change"), Problems))]
pub async fn configure(
    pool: PoolToChange,
    Body(wanted): Body<WantedSnapshotSettings>,
) -> JsonResult<ShownSnapshotSettings> {
    if let Some(name) = &wanted.volume {
        find(&pool.context, &VolumeName::parse(name).ok_or_else(|| Problem::no_volume(name))?)?;
        let WantedSnapshotSettings { soft_limit_percent, auto_delete, activate_on_create, .. } =
            &wanted;
        if soft_limit_percent.is_some() || auto_delete.or(*activate_on_create).is_some() {
            return Err(Problem::conflict(
                "with a volume goes 'hard_limit' alone: the other settings are for all volumes",
            ));
        }
    }
    let now = ShownSnapshotSettings::of(&pool.context.store.view());
    // The command refuses to set a switch to what it is already.
    let switch = |wanted: Option<bool>, now: bool| {
        wanted.filter(|wanted| *wanted != now).map(|enabled| Enabled { enabled }.verb().to_owned())
    };
    let values = [
        (wanted.volume, wanted.hard_limit.map(|limit| limit.to_string())),
        (None, wanted.soft_limit_percent.map(|percent| percent.to_string())),
        (None, switch(wanted.auto_delete, now.auto_delete)),
        (None, switch(wanted.activate_on_create, now.activate_on_create)),
    ];
    let mut commands = Vec::new();
    for ((key, verb, _), (volume, value)) in SNAPSHOT_SETTINGS.into_iter().zip(values) {
        let Some(value) = value else { continue };
        let typed = volume.as_ref().map_or(verb.to_owned(), |name| format!("{name} {verb}"));
        commands
            .push(GivenCommand::snapshot_config(key, &typed, &value).with_some("volname", volume));
    }
    pool.give_each(commands).await?;
    Ok(show(State(pool.context)).await)
}
