//! Replication of volumes to other sites, as 'gluster volume geo-replication'.

use super::answers::{PoolToChange, VolumeToChange, VolumeToRead};
use super::input::{Body, Bounded, IfMatch, word};
use crate::cli::{
    OUTPUT, REPLICATION_KEYS, REPLICATION_WORKERS, ShownWorker, replication_form as form,
};
use crate::http::problem::{JsonResult, Problems};
use crate::model::{ReplicationSession, Volume, VolumeName};
use crate::rpc::cli::CliProc;
use crate::serve::GivenCommand;
use axum::Json;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

#[derive(Debug, Serialize, ToSchema)]
pub struct ShownSession {
    /// `[USER@]HOST::VOLUME`.
    secondary: String,
    /// `Created`, `Started`, `Paused` or `Stopped`.
    state: &'static str,
    /// Those that differ from the installed defaults.
    settings: BTreeMap<String, String>,
}

fn sessions(volume: &Volume) -> Json<Vec<ShownSession>> {
    let shown = |session: &ReplicationSession| ShownSession {
        secondary: session.secondary.to_string(),
        state: session.state.text(),
        settings: session.settings.iter().cloned().collect(),
    };
    Json(volume.sessions.iter().map(shown).collect())
}

fn given(name: &VolumeName, secondary: &str, form: u32, words: &str) -> GivenCommand {
    let words = format!("{secondary} {words}");
    let given = GivenCommand::on_volume(CliProc::GSYNC_SET, "geo-replication", name, &words);
    given.with("secondary", secondary).with("type", form)
}

async fn change(
    volume: &VolumeToChange,
    commands: Vec<GivenCommand>,
) -> JsonResult<Vec<ShownSession>> {
    volume.give_each(commands).await?;
    Ok(sessions(&*volume.find()?))
}

/// Have all nodes make their ssh keys, as 'gluster system:: execute gsec_create'; the answer has the public ones
#[utoipa::path(post, path = "/replication-keys", tag = "replication", operation_id = "create_replication_keys",
    responses((status = 200, body = Vec<String>, description = "The public keys"), Problems))]
pub async fn keys(pool: PoolToChange) -> JsonResult<Vec<String>> {
    let words = "system:: execute gsec_create".to_owned();
    let reply = pool.give(&GivenCommand::own(&REPLICATION_KEYS, words, &[])).await?;
    Ok(Json(reply.str(OUTPUT).unwrap_or_default().lines().map(str::to_owned).collect()))
}

/// The sessions of a volume
#[utoipa::path(get, path = "/volumes/{name}/replication", tag = "replication", operation_id = "list_sessions",
    params(("name" = String, Path)),
    responses((status = 200, body = Vec<ShownSession>, description = "The sessions"), Problems))]
pub async fn list(read: VolumeToRead) -> Json<Vec<ShownSession>> {
    sessions(&read.volume)
}

/// How far each brick has been replicated, as 'status detail'
#[utoipa::path(get, path = "/volumes/{name}/replication/workers", tag = "replication", operation_id = "list_workers",
    params(("name" = String, Path)),
    responses((status = 200, body = Vec<ShownWorker>, description = "The workers of all sessions"), Problems))]
pub async fn workers(read: VolumeToRead) -> JsonResult<Vec<ShownWorker>> {
    let words = format!("volume geo-replication {} status detail", read.volume.name);
    read.look_json(&REPLICATION_WORKERS, words, OUTPUT).await
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ReplicationAction {
    Create,
    Start,
    Stop,
    Pause,
    Resume,
    Delete,
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SessionSwitch {
    /// `[USER@]HOST::VOLUME`.
    secondary: String,
    action: ReplicationAction,
    #[serde(default)]
    force: bool,
    /// With `create`: send the nodes' public keys to the other site, by the ssh login of this node's root.
    #[serde(default)]
    push_pem: bool,
    /// With `create`: do not look at the other site first.
    #[serde(default)]
    no_verify: bool,
    /// With `create`.
    #[schema(value_type = Option<u32>, minimum = 1, maximum = 65535)]
    ssh_port: Option<Bounded<1, 65535>>,
    /// With `delete`: a new session between the same volumes copies everything again.
    #[serde(default)]
    reset_sync_time: bool,
}

/// Create, start, stop, pause, resume or delete a session
#[utoipa::path(post, path = "/volumes/{name}/replication", tag = "replication", operation_id = "switch_session",
    params(("name" = String, Path), IfMatch), request_body = SessionSwitch,
    responses((status = 200, body = Vec<ShownSession>, description = "The volume's sessions after the change"), Problems))]
pub async fn switch(
    volume: VolumeToChange,
    Body(wanted): Body<SessionSwitch>,
) -> JsonResult<Vec<ShownSession>> {
    let form = match wanted.action {
        ReplicationAction::Create => form::CREATE,
        ReplicationAction::Start => form::START,
        ReplicationAction::Stop => form::STOP,
        ReplicationAction::Pause => form::PAUSE,
        ReplicationAction::Resume => form::RESUME,
        ReplicationAction::Delete => form::DELETE,
    };
    let flags = [
        ("push_pem", wanted.push_pem),
        ("no_verify", wanted.no_verify),
        ("reset-sync-time", wanted.reset_sync_time),
        ("force", wanted.force),
    ];
    let flags = flags.iter().filter(|(_, is_set)| *is_set).map(|(key, _)| *key);
    let mut words = word(wanted.action);
    words.extend(wanted.ssh_port.map(|port| format!(" ssh-port {port}")));
    words.extend(flags.clone().map(|key| format!(" {}", key.replace('_', "-"))));
    let command =
        given(&volume.name, &wanted.secondary, form, &words).with_some("ssh_port", wanted.ssh_port);
    change(&volume, vec![flags.fold(command, |command, key| command.with(key, 1))]).await
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WantedSessionSettings {
    /// `[USER@]HOST::VOLUME`.
    secondary: String,
    /// `null` resets a setting. A `checkpoint` is in seconds since 1970.
    settings: BTreeMap<String, Option<String>>,
}

/// Change settings of a session, one after the other, as 'config'
#[utoipa::path(patch, path = "/volumes/{name}/replication", tag = "replication", operation_id = "configure_session",
    params(("name" = String, Path), IfMatch), request_body = WantedSessionSettings,
    responses((status = 200, body = Vec<ShownSession>, description = "The volume's sessions after the change"), Problems))]
pub async fn configure(
    volume: VolumeToChange,
    Body(WantedSessionSettings { secondary, settings }): Body<WantedSessionSettings>,
) -> JsonResult<Vec<ShownSession>> {
    let commands = settings.into_iter().map(|(key, value)| {
        let (operation, words) = match &value {
            Some(value) => ("set", format!("config {key} {value}")),
            None => ("del", format!("config !{key}")),
        };
        given(&volume.name, &secondary, form::CONFIG, &words)
            .with("subop", operation)
            .with("op_name", key)
            .with_some("op_value", value)
    });
    change(&volume, commands.collect()).await
}
