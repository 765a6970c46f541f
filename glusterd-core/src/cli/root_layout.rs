//! Keeps owner and mode of a volume's root when its second set of bricks is added.
//!
//! Clients write no layout to the root of a single set. If the roots of two sets differ, they take owner and mode from one that has a layout,
//! and without any they set all roots to 0:0 and mode 000, also under stock's daemon.
//! Facts: xlators/cluster/dht/src/dht-common.c:1441, dht-selfheal.c:1963 (v10.3).

use crate::model::{Brick, Volume};
use crate::ops::{GetOwnerAndMode, PlanContext, SetFullLayout};

/// Gives the roots of the only set the layout that its other folders have, unless the new roots are like them. A node that fails is
/// logged: that of a dead brick has to be no obstacle.
pub async fn keep_root_owner(cx: &PlanContext<'_>, before: &Volume, after: &Volume) {
    let sets = |volume: &Volume| volume.layout.subvolumes(volume.bricks.len());
    if sets(before) != 1 || sets(after) == 1 {
        return;
    }
    let is_up = |brick: &&Brick| cx.view.alive.contains(&brick.node);
    let look = |brick: &Brick| (brick.node, GetOwnerAndMode { path: brick.path.clone() });
    let found = cx.ask_each(after.bricks.iter().filter(is_up).map(look).collect()).await;
    if found.windows(2).all(|pair| pair[0].1.is_ok() && pair[0].1 == pair[1].1) {
        return;
    }
    let set = |brick: &Brick| (brick.node, SetFullLayout { path: brick.path.clone() });
    for (node, done) in cx.ask_each(before.bricks.iter().map(set).collect()).await {
        if let Err(error) = done {
            tracing::warn!(%node, volume = %before.name, why = error.text(), "the volume's root may lose its owner and mode");
        }
    }
}
