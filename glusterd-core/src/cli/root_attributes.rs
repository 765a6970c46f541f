//! Gives the roots of new sets what the volume's root has: owner, mode, access lists, users' attributes and limits of quota.
//!
//! Clients heal none of these reliably, also under stock's daemon. Users whom an access list admits are refused on the new bricks, and lists
//! and limits leave with the last old set. If the second set's root has another owner or mode than the first one's, clients set all roots to
//! 0:0 and mode 000: they take these from a root with a layout, and a single set has none.
//! Facts: xlators/cluster/dht/src/dht-common.c:1441, dht-selfheal.c:762 and :1963 (v10.3).

use super::bricks::PlacedBrick;
use super::common::{PRE_VALIDATION, all_done};
use crate::model::{Brick, Refusal, Volume};
use crate::ops::{GetRootAttributes, NodeError, PlanContext, SetRootAttributes};

/// Where nodes of a former build cannot take part, the roots stay as they are, and the log says so.
///
/// # Errors
/// A new root does not take the owner or the mode.
pub async fn copy_root_attributes(
    cx: &PlanContext<'_>,
    volume: &Volume,
    placed: &[PlacedBrick],
) -> Result<(), Refusal> {
    let warn = || tracing::warn!(volume = %volume.name, "new bricks may lack the owner, mode and access lists of the volume's root");
    let Some(attributes) = of_oldest_set(cx, volume).await else {
        warn();
        return Ok(());
    };
    let set = |brick: &PlacedBrick| {
        (
            brick.node,
            SetRootAttributes { path: brick.spec.path.clone(), attributes: attributes.clone() },
        )
    };
    let mut done = cx.ask_each(placed.iter().map(set).collect()).await;
    done.retain(|(_, it)| !it.as_ref().is_err_and(NodeError::is_of_older_build));
    if done.len() < placed.len() {
        warn();
    }
    all_done(cx.view, done, PRE_VALIDATION).map(drop)
}

/// As an encoded dict: what most bricks have of the first set that answers. Sets that stock's daemon has added lack some of it.
async fn of_oldest_set(cx: &PlanContext<'_>, volume: &Volume) -> Option<Vec<u8>> {
    for set in volume.bricks.chunks(volume.layout.leaf()) {
        let up = set.iter().filter(|brick| cx.view.alive.contains(&brick.node));
        let look = |brick: &Brick| {
            (brick.node, GetRootAttributes { path: brick.path.clone(), volume_id: volume.id.0 })
        };
        let found = cx.ask_each(up.map(look).collect()).await;
        let found: Vec<Vec<u8>> =
            found.into_iter().filter_map(|(_, it)| Some(it.ok()?.encode())).collect();
        let count = |one: &&Vec<u8>| found.iter().filter(|other| other == one).count();
        if let Some(usual) = found.iter().rev().max_by_key(count) {
            return Some(usual.clone());
        }
    }
    None
}
