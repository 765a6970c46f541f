//! Which machines have mounts at a volume's bricks, for checks that look several times.

use super::common::{holders, set_of};
use crate::health::MountsByBrick;
use crate::model::{NodeId, Volume};
use crate::ops::{FindMounts, PlanContext};
use std::collections::BTreeMap;
use std::time::Duration;

/// Mounts that have just heard of a brick, or have lost one, connect within this time.
pub const CONNECT_TIME: Duration = Duration::from_secs(15);
/// A mount tries every three seconds to reach a brick.
pub const NEW_BRICK_TIME: Duration = Duration::from_secs(10);
/// Between two looks.
pub const PAUSE: Duration = Duration::from_millis(500);
/// A refusal names so many machines.
pub const NAMED_MAX: usize = 5;

/// The last answer of each brick. It stands while the brick or its node is silent: a busy brick has not lost its mounts.
#[derive(Debug)]
pub struct BrickMounts {
    /// A node that has not answered is not asked again, since each further look would wait as long for it.
    answering: Vec<NodeId>,
    pub found: BTreeMap<NodeId, MountsByBrick>,
}

impl BrickMounts {
    /// Of all bricks whose nodes are up. Nothing is known before the first look.
    pub fn of_volume(cx: &PlanContext<'_>, volume: &Volume) -> BrickMounts {
        BrickMounts { answering: holders(cx.view, volume), found: BTreeMap::new() }
    }

    /// Asks only the nodes of those sets that have the bricks at `positions`.
    pub fn of_sets(cx: &PlanContext<'_>, volume: &Volume, positions: &[usize]) -> BrickMounts {
        let bricks = || positions.iter().flat_map(|at| set_of(volume, *at));
        let mut mounts = BrickMounts::of_volume(cx, volume);
        mounts.answering.retain(|node| bricks().any(|(_, brick)| brick.node == *node));
        mounts
    }

    /// Asks the bricks once more.
    pub async fn look(&mut self, cx: &PlanContext<'_>, volume: &Volume) {
        let request = FindMounts { volume: volume.name.to_string() };
        for (node, answer) in cx.ask_all(self.answering.clone(), request).await {
            match answer {
                Ok(bricks) => self.found.entry(node).or_default().extend(bricks),
                Err(_) => self.answering.retain(|it| *it != node),
            }
        }
    }

    /// For checks that set the bricks' answers against what the daemons say now, or that `force` does not pass.
    pub fn forget_silent_nodes(&mut self) {
        self.found.retain(|node, _| self.answering.contains(node));
    }
}
