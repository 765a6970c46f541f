//! Bitrot detection: bricks sign their files, and scrubbers compare the files with the signatures.

use super::answers::{VolumeAnswer, VolumeResult, VolumeToChange, VolumeToRead, shown};
use super::input::{Body, Bounded, IfMatch, WithToken, word};
use crate::cli::bitrot_form as form;
use crate::http::problem::{JsonResult, Problems};
use crate::model::VolumeName;
use crate::rpc::cli::CliProc;
use crate::serve::GivenCommand;
use axum::Json;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

fn given(name: &VolumeName, form: u32, words: &str) -> GivenCommand {
    GivenCommand::on_volume(CliProc::BITROT, "bitrot", name, words).with("type", form)
}

/// What the scrubber of one node has found.
#[derive(Debug, Serialize, ToSchema)]
pub struct ScrubReport {
    node: Uuid,
    running: bool,
    scrubbed_files: u64,
    /// Files that have no signature yet.
    skipped_files: u64,
    /// When the last scrub ended, in the scrubber's words.
    last_scrub: Option<String>,
    last_scrub_seconds: u64,
    /// The id of each corrupted file, with its brick and path where the scrubber knows them.
    corrupted: Vec<String>,
}

/// What the scrubbers have found, as 'gluster volume bitrot ... scrub status'
#[utoipa::path(get, path = "/volumes/{name}/bitrot", tag = "bitrot", operation_id = "scrub_status",
    params(("name" = String, Path)), security(("token" = [])),
    responses((status = 200, body = Vec<ScrubReport>, description = "The report of each scrubber"), Problems))]
pub async fn status(_: WithToken, read: VolumeToRead) -> JsonResult<Vec<ScrubReport>> {
    let reply = read.pool.look(&given(&read.volume.name, form::STATUS, "scrub status")).await?;
    let report = |node: usize| {
        let text = |key: &str| reply.lossy_str(&format!("{key}-{node}")).map(String::from);
        let number = |key: &str| reply.int::<u64>(&format!("{key}-{node}")).unwrap_or(0);
        Some(ScrubReport {
            node: text("node-uuid")?.parse().ok()?,
            running: number("scrub-running") != 0,
            scrubbed_files: number("scrubbed-files"),
            skipped_files: number("unsigned-files"),
            last_scrub: text("last-scrub-time").filter(|time| !time.is_empty()),
            last_scrub_seconds: number("scrub-duration"),
            corrupted: (0..).map_while(|index| text(&format!("quarantine-{index}"))).collect(),
        })
    };
    Ok(Json((1..).map_while(report).collect()))
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum BitrotAction {
    Enable,
    Disable,
    Pause,
    Resume,
    /// Begin a scrub now.
    Scrub,
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BitrotSwitch {
    action: BitrotAction,
}

/// Turn bitrot detection on or off; pause, resume or begin scrubbing
#[utoipa::path(post, path = "/volumes/{name}/bitrot", tag = "bitrot", operation_id = "switch_bitrot",
    params(("name" = String, Path), IfMatch), request_body = BitrotSwitch,
    responses(VolumeAnswer, Problems))]
pub async fn switch(
    volume: VolumeToChange,
    Body(BitrotSwitch { action }): Body<BitrotSwitch>,
) -> VolumeResult {
    let name = &volume.name;
    let scrub = |form, how| given(name, form, &format!("scrub {how}")).with("scrub-value", how);
    let command = match action {
        BitrotAction::Enable => given(name, form::ENABLE, "enable"),
        BitrotAction::Disable => given(name, form::DISABLE, "disable"),
        BitrotAction::Pause => scrub(form::SCRUB, "pause"),
        BitrotAction::Resume => scrub(form::SCRUB, "resume"),
        BitrotAction::Scrub => scrub(form::ONDEMAND, "ondemand"),
    };
    volume.change(command).await
}

#[derive(Debug, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ScrubThrottle {
    Lazy,
    Normal,
    Aggressive,
}

#[derive(Debug, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ScrubFrequency {
    Hourly,
    Daily,
    Weekly,
    Biweekly,
    Monthly,
}

/// What is left out stays as it is.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BitrotSettings {
    scrub_throttle: Option<ScrubThrottle>,
    scrub_frequency: Option<ScrubFrequency>,
    /// How long a file has to be closed before it is signed.
    #[schema(value_type = Option<u32>, minimum = 1, maximum = 604800)]
    signing_seconds: Option<Bounded<1, 604_800>>,
    #[schema(value_type = Option<u32>, minimum = 1, maximum = 1000)]
    signer_threads: Option<Bounded<1, 1000>>,
}

/// Change how files are signed and scrubbed; the volume's options show the values
#[utoipa::path(patch, path = "/volumes/{name}/bitrot", tag = "bitrot", operation_id = "configure_bitrot",
    params(("name" = String, Path), IfMatch), request_body = BitrotSettings,
    responses(VolumeAnswer, Problems))]
pub async fn configure(volume: VolumeToChange, Body(wanted): Body<BitrotSettings>) -> VolumeResult {
    let seconds = wanted.signing_seconds.map(|seconds| seconds.to_string());
    let threads = wanted.signer_threads.map(|threads| threads.to_string());
    let frequency = wanted.scrub_frequency.map(word);
    let rows = [
        (form::THROTTLE, "scrub-throttle", "scrub-throttle-value", wanted.scrub_throttle.map(word)),
        (form::FREQUENCY, "scrub-frequency", "scrub-frequency-value", frequency),
        (form::SIGNING_TIME, "signing-time", "expiry-time", seconds),
        (form::SIGNER_THREADS, "signer-threads", "signer-threads", threads),
    ];
    let commands = rows.into_iter().filter_map(|(form, verb, key, value)| {
        value.map(|value| given(&volume.name, form, &format!("{verb} {value}")).with(key, value))
    });
    volume.give_each(commands.collect()).await?;
    shown(&volume.pool.context, &volume.name)
}
