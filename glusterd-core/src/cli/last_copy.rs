//! Bricks that must not leave their set of copies, because those that stay cannot stand in for them.
//!
//! Stock's daemon does not look. An administrator who gives up what a brick has stops it first.

use super::common::PoolStatus;
use crate::model::{Brick, Kind, NodeId, Refusal, Volume};
use crate::ops::{FindUnhealed, GetStatus, PlanContext};

/// A brick with data that leaves, and those with data of its set that stay.
struct Handover<'a> {
    leaving: &'a Brick,
    staying: Vec<&'a Brick>,
}

/// `positions`: of the bricks that leave. Of one that does not answer nothing is known, and it may leave.
///
/// # Errors
/// One of them is the last of its set that runs, or has files that none of the others has in full.
pub async fn refuse_last_copies(
    cx: &PlanContext<'_>,
    volume: &Volume,
    positions: &[usize],
) -> Result<(), Refusal> {
    let handovers = handovers(volume, positions);
    if handovers.is_empty() {
        return Ok(());
    }
    let has_brick = |node: &NodeId| volume.bricks.iter().any(|brick| brick.node == *node);
    let nodes = cx.alive().into_iter().filter(has_brick).collect();
    let asked = GetStatus { volume: volume.name.to_string(), detail: false };
    let status = PoolStatus::of(cx.ask_all(nodes, asked).await);
    for Handover { leaving, staying } in &handovers {
        let Some(runs) = status.is_online(leaving) else { continue };
        if volume.is_started() && !runs {
            continue;
        }
        let others: Vec<String> = staying.iter().map(|brick| brick.spec().to_string()).collect();
        let others = others.join(", ");
        if runs && staying.iter().all(|brick| status.is_online(brick) != Some(true)) {
            let why = format!(
                "is the only copy that is known to run. These are down, or their glusterd is: {others}"
            );
            return Err(refusal(volume, leaving, &why));
        }
        let ids = staying.iter().map(|brick| brick.id.clone()).collect();
        let asked = FindUnhealed { path: leaving.path.clone(), ids };
        match cx.ask(leaving.node, asked).await {
            Ok(None) => {}
            Ok(Some(gfid)) => {
                let why =
                    format!("has files that are not healed on {others} yet, as <gfid:{gfid}>");
                return Err(refusal(volume, leaving, &why));
            }
            Err(error) => {
                let (brick, why) = (leaving.spec(), error.text());
                tracing::warn!(%brick, why, "it is not known whether other copies have this brick's files");
            }
        }
    }
    Ok(())
}

/// Whole sets that leave hand nothing over.
fn handovers<'a>(volume: &'a Volume, positions: &[usize]) -> Vec<Handover<'a>> {
    let layout = &volume.layout;
    let has_data = |at: &usize| layout.kind == Kind::Replicate && !layout.is_arbiter(*at);
    let handover = |at: usize| {
        let first = at / layout.leaf() * layout.leaf();
        let set = (first..first + layout.leaf()).filter(has_data);
        let staying = set.filter(|other| !positions.contains(other));
        let staying = staying.filter_map(|other| volume.bricks.get(other)).collect();
        Handover { leaving: &volume.bricks[at], staying }
    };
    let all = positions.iter().copied().filter(has_data).map(handover);
    all.filter(|handover| !handover.staying.is_empty()).collect()
}

fn refusal(volume: &Volume, leaving: &Brick, why: &str) -> Refusal {
    let (name, brick) = (&volume.name, leaving.spec());
    Refusal::staged(format!(
        "Brick {brick} {why}. Start all bricks (gluster volume start {name} force) and wait until 'gluster volume heal \
         {name} info' lists nothing; files in split-brain need your decision. To give up what only this brick has, stop \
         it while the volume is started: gluster volume reset-brick {name} {brick} start"
    ))
}
