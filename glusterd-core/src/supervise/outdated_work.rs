//! What this node does not do for a volume that another member knows in a later version.

use super::supervisor::Supervisor;
use crate::model::{Brick, NodeId, Volume};

impl Supervisor {
    /// Why clients get no volfile of the volume here, as a sentence. `None`: they do.
    pub async fn why_outdated(&self, me: NodeId, volume: &Volume) -> Option<String> {
        let (name, newer) = self.newer_volumes.after(volume).await?;
        let runs =
            |brick: &Brick| brick.node == me && self.brick(&volume.name, &brick.path).is_some();
        let difference = match newer.forbids(volume, runs) {
            true => "other bricks".to_owned(),
            false => format!("another {}", newer.changed_rule(volume)?),
        };
        Some(format!("{name} has a later version of {} with {difference}.", volume.name))
    }

    /// # Errors
    /// A member has a later version of the volume without the brick.
    pub(super) async fn refuse_replaced(
        &self,
        volume: &Volume,
        brick: &Brick,
    ) -> Result<(), String> {
        match self.newer_volumes.after(volume).await {
            Some((name, newer)) if !newer.has(brick) => Err(format!(
                "{name} has a later version of {} without this brick. It starts once this node follows the pool again, if the pool has it.",
                volume.name
            )),
            _ => Ok(()),
        }
    }
}
