//! `volume list`, `volume info`.
//!
//! Facts: cli-rpc-ops.c:715; glusterd-handler.c:358 (v10.3); the order of keys is the sender's
//! insertion order, which the CLI shows for options (newest first).

use super::common::CommandArgs;
use crate::model::{Refusal, Volume, errno};
use crate::ops::{Commit, Operation, PlanContext};
use crate::rpc::Dict;
use crate::store::View;
use async_trait::async_trait;

/// LIST_VOLUME.
pub struct ListVolumes;

#[async_trait]
impl Operation for ListVolumes {
    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        for (i, name) in cx.view.volumes.keys().enumerate() {
            reply.set_str(format!("volume{i}"), name.as_str());
        }
        reply.set_int("count", cx.view.volumes.len() as u64);
        Ok(None)
    }
}

/// GET_VOLUME: one by name, or the one that follows a name.
pub enum VolumeInfo {
    One(String),
    After(Option<String>),
}

impl VolumeInfo {
    pub fn parse(args: &Dict) -> Result<VolumeInfo, Refusal> {
        let flags: u32 = CommandArgs(args).number("flags", "Unable to get flags")?;
        match flags {
            2 => Ok(VolumeInfo::One(CommandArgs(args).volname()?)),
            3 => Ok(VolumeInfo::After(args.str("volname").map(str::to_owned))),
            _ => Ok(VolumeInfo::After(None)),
        }
    }
}

#[async_trait]
impl Operation for VolumeInfo {
    /// The CLI asks for the volumes one by one.
    fn is_continuation(&self) -> bool {
        matches!(self, VolumeInfo::After(Some(_)))
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let view = cx.view;
        *reply = Dict::new();
        let found = match self {
            VolumeInfo::One(name) => view.volume(name),
            VolumeInfo::After(None) => view.volumes.values().next(),
            VolumeInfo::After(Some(name)) => {
                view.volumes.values().find(|v| v.name.as_str() > name.as_str())
            }
        };
        if let Some(volume) = found {
            describe(view, volume, "volume0.", reply);
        }
        reply.set_int("count", u32::from(found.is_some()));
        match (self, found) {
            (VolumeInfo::One(_), None) => {
                Err(Refusal::handler("Volume does not exist").with_errno(errno::NO_VOLUME))
            }
            _ => Ok(None),
        }
    }
}

/// The CLI makes "Distributed-Replicate" and the like of type and counts.
fn describe(view: &View, volume: &Volume, prefix: &str, reply: &mut Dict) {
    let layout = &volume.layout;
    let mut int = |key: &str, value: u64| reply.set_int(format!("{prefix}{key}"), value);
    int("type", layout.kind.code().into());
    int("status", volume.status.code().into());
    int("brick_count", volume.bricks.len() as u64);
    let subvolumes = layout.subvolumes(volume.bricks.len());
    let counted = if view.release.counts_subvolumes() { subvolumes } else { layout.leaf() };
    int("dist_count", counted as u64);
    int("replica_count", layout.replica.into());
    int("disperse_count", layout.disperse.into());
    int("redundancy_count", layout.redundancy.into());
    int("arbiter_count", layout.arbiter.into());
    int("transport", volume.transport.code().into());
    int("thin_arbiter_count", layout.thin_arbiter.into());
    let mut text = |key: &str, value: &str| reply.set_str(format!("{prefix}{key}"), value);
    text("name", volume.name.as_str());
    text("volume_id", &volume.id.to_string());
    let rebalance = volume.task.as_ref().map_or(0, |task| task.command);
    reply.set_int(format!("{prefix}rebalance"), rebalance);
    let snapshots = view.snapshots_of(Some(volume.name.as_str())).len();
    reply.set_int(format!("{prefix}snap_count"), snapshots as u64);
    for (i, brick) in volume.bricks.iter().enumerate() {
        let n = i + 1;
        reply.set_str(format!("{prefix}brick{n}"), brick.spec().to_string());
        reply.set_str(format!("{prefix}brick{n}.uuid"), brick.node.to_string());
        if layout.is_arbiter(i) {
            reply.set_int(format!("{prefix}brick{n}.isArbiter"), 1u32);
        }
    }
    if let Some(ta) = &volume.thin_arbiter {
        reply.set_str(format!("{prefix}thin_arbiter_brick"), format!("{}:{}", ta.host, ta.path));
    }
    let shown = shown_options(view, volume);
    for (key, value) in &shown {
        reply.set_str(format!("{prefix}option.{key}"), value);
    }
    reply.set_int(format!("{prefix}opt_count"), shown.len() as u64);
}

/// The volume's own options, then the pool's; without what never shows.
/// Source: glusterd-handler.c:358-560 (v10.3).
fn shown_options<'a>(view: &'a View, volume: &'a Volume) -> Vec<(&'a str, &'a str)> {
    let own = volume
        .options
        .iter()
        .filter(|(key, _)| *key != "features.limit-usage" && *key != "features.soft-limit");
    let global = view.global.options.iter().filter(|(key, _)| {
        *key != "global-option-version"
            && !key.starts_with("snap-max-")
            && !volume.options.contains(key)
    });
    own.chain(global).collect()
}
