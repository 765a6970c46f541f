//! What nodes do when NFS-Ganesha is to export a volume, or no longer.
//!
//! Facts: xlators/mgmt/glusterd/src/glusterd-ganesha.c, glusterd-op-sm.c:1150, 1587, 2327,
//! glusterd-volume-ops.c:1443, 2529 (v10.3).

use super::common::{COMMIT, STAGING, all_done};
use crate::model::{NodeId, Refusal, Volume};
use crate::ops::{GaneshaStep, NodeRequest, PlanContext, StepGanesha, has_similar_export};
use crate::options::{OptionChange, ganesha_is_on, is_exported};

async fn at(cx: &PlanContext<'_>, node: NodeId, step: GaneshaStep) -> Result<(), Refusal> {
    all_done(cx.view, cx.ask_all(vec![node], StepGanesha { step }).await, COMMIT).map(drop)
}

/// Has this node do it.
pub async fn here(cx: &PlanContext<'_>, step: GaneshaStep) -> Result<(), Refusal> {
    at(cx, cx.view.me, step).await
}

/// Has one node of the cluster do it for all: this one, if there is none.
pub async fn in_cluster(cx: &PlanContext<'_>, step: GaneshaStep) -> Result<(), Refusal> {
    let find = StepGanesha { step: GaneshaStep::FindCluster };
    let asked = cx.ask_all(cx.alive(), find).await;
    let found = asked.iter().find_map(|(node, answer)| answer.is_ok().then_some(*node));
    at(cx, found.unwrap_or(cx.view.me), step).await
}

/// Has all nodes do it that are up.
pub async fn everywhere(cx: &PlanContext<'_>, step: GaneshaStep) -> Result<(), Refusal> {
    all_done(cx.view, cx.ask_all(cx.alive(), StepGanesha { step }).await, STAGING).map(drop)
}

/// Volumes whose export the change begins or ends, as they are after it.
fn changed<'c>(
    cx: &'c PlanContext<'_>,
    change: &'c OptionChange,
) -> impl Iterator<Item = (&'c Volume, bool)> {
    let is_exported = |volume: &Volume| is_exported(&cx.view.global, volume);
    change.volumes.iter().filter_map(move |after| {
        let before = is_exported(cx.view.volumes.get(&after.name)?);
        (before != is_exported(after)).then_some((after, !before))
    })
}

/// Begins and ends exports of volumes whose options are about to change.
///
/// # Errors
/// A node cannot do it: NFS clients would keep access that they are to lose, or get none.
pub async fn change_exports(cx: &PlanContext<'_>, change: &OptionChange) -> Result<(), Refusal> {
    for (after, on) in changed(cx, change) {
        let volume = after.name.to_string();
        if on {
            here(cx, GaneshaStep::WriteExport { volume: volume.clone(), on }).await?;
        }
        // A stopped volume is not exported; its start begins the export, by a hook script.
        if after.is_started() {
            everywhere(cx, GaneshaStep::Export { volume, on }).await?;
        }
    }
    Ok(())
}

/// For `ganesha.enable off` on a volume that has it off. A command whose daemon died may have left the export, and this repeats it.
/// Returns whether there was one.
///
/// # Errors
/// There is such an export, and its file stays.
pub async fn end_left_export(cx: &PlanContext<'_>, volume: &Volume) -> Result<bool, Refusal> {
    let (name, global) = (|| volume.name.to_string(), &cx.view.global);
    if ganesha_is_on(global).is_err()
        || is_exported(global, volume)
        || here(cx, GaneshaStep::FindExport { volume: name() }).await.is_err()
    {
        return Ok(false);
    }
    if let Err(refusal) = everywhere(cx, GaneshaStep::Follow { volume: name(), file: false }).await
    {
        tracing::warn!(refusal.text, "NFS-Ganesha may still export a volume until its next start");
    }
    here(cx, GaneshaStep::Follow { volume: name(), file: true }).await.map(|()| true)
}

/// Part of what a node says that cannot do what [`ended_exports`] has for it.
pub const EXPORT_STAYS: &str = "NFS-Ganesha export config";

/// What this node is to do after the change: NFS-Ganesha would find the exports at its next start.
pub fn ended_exports(cx: &PlanContext<'_>, change: &OptionChange) -> Vec<(NodeId, NodeRequest)> {
    let ended = changed(cx, change).filter(|(_, on)| !on);
    ended.map(|(after, _)| (cx.view.me, write_export(after, false))).collect()
}

/// The export's file is written, or goes.
pub fn write_export(volume: &Volume, on: bool) -> NodeRequest {
    StepGanesha { step: GaneshaStep::WriteExport { volume: volume.name.to_string(), on } }.into()
}

/// The same for a volume that is deleted.
pub fn deleted_export(cx: &PlanContext<'_>, volume: &Volume) -> Option<NodeRequest> {
    is_exported(&cx.view.global, volume).then(|| write_export(volume, false))
}

/// Ends the export of a volume that is about to stop; its start begins it again, by a hook script.
pub async fn withdraw(cx: &PlanContext<'_>, volume: &Volume) {
    if !volume.is_started() || !is_exported(&cx.view.global, volume) {
        return;
    }
    let step = GaneshaStep::Export { volume: volume.name.to_string(), on: false };
    if let Err(refusal) = everywhere(cx, step).await {
        tracing::warn!(refusal.text, "NFS-Ganesha may still export a volume that stops");
    }
}

/// What nodes do after the start of a volume whose export the hook script would take for running.
/// Facts: extras/hook-scripts/start/post/S31ganesha-start.sh (v10.3, v11.1).
pub fn export_after_start(cx: &PlanContext<'_>, volume: &Volume) -> Vec<(NodeId, NodeRequest)> {
    let is_missed =
        is_exported(&cx.view.global, volume) && has_similar_export(cx.view, volume.name.as_str());
    let step = GaneshaStep::Follow { volume: volume.name.to_string(), file: false };
    let nodes = cx.alive().into_iter().filter(|_| is_missed);
    nodes.map(|node| (node, StepGanesha { step: step.clone() }.into())).collect()
}
