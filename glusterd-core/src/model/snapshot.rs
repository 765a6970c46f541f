//! Snapshots of volumes, and brick snapshots that no volume has.

use super::brick::Brick;
use super::names::{NodeId, SnapshotName, VolumeName};
use super::volume::{SweptVolume, Volume};
use serde::de::{Deserializer, Error};
use serde::{Deserialize, Serialize, Serializer};
use std::sync::Arc;
use uuid::Uuid;

/// A snapshot of a volume: a volume of its own, started while the snapshot is active.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeSnapshot {
    #[serde(rename = "snapshot")]
    pub name: SnapshotName,
    #[serde(rename = "snapshot_id")]
    pub id: Uuid,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Since 1970.
    pub created_ms: u64,
    /// Whether its bricks tell clients the parent's id, as under stock's daemon of 11, and not their own. All have to tell the
    /// same one, whatever release and daemon has started them: clients drop the others (decision 0133).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tells_parent_id: bool,
    /// Its name is its id, in hexadecimal without hyphens.
    #[serde(serialize_with = "write_volume", deserialize_with = "read_volume")]
    pub volume: Arc<Volume>,
}

fn write_volume<S: Serializer>(volume: &Arc<Volume>, to: S) -> Result<S::Ok, S::Error> {
    SweptVolume { volume: &**volume, swept: 0 }.serialize(to)
}

fn read_volume<'de, D: Deserializer<'de>>(from: D) -> Result<Arc<Volume>, D::Error> {
    match SweptVolume::<Volume>::deserialize(from)?.volume {
        volume if volume.snapshot.is_none() => Err(D::Error::custom("it is no snapshot's")),
        volume => Ok(Arc::new(volume)),
    }
}

impl VolumeSnapshot {
    /// The volume that it was taken of.
    pub fn parent(&self) -> &VolumeName {
        self.volume.snapshot.as_ref().map_or(&self.volume.name, |of| &of.parent)
    }

    pub fn is_active(&self) -> bool {
        self.volume.is_started()
    }
}

/// Brick snapshots that no volume has: those that a command is making, those that are to be removed, and those
/// that hold files which may be nowhere else. Each node removes its own, whenever it can.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnownedBricks {
    pub id: Uuid,
    /// The node whose command is making them; `None`: they are to be removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maker: Option<NodeId>,
    /// The volume that was deleted, or has other bricks or fewer now: they stay until an administrator deletes them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_by: Option<VolumeName>,
    /// An administrator has given up a volume's files on them, by `snapshot restore` or `brick delete`. Else a node keeps those that
    /// it knows as a volume's: a former state of the pool can list them as a snapshot's, or as being made.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub discards_files: bool,
    pub bricks: Vec<Brick>,
}

impl UnownedBricks {
    /// Bricks that are to be removed.
    pub fn new(id: Uuid, bricks: Vec<Brick>) -> UnownedBricks {
        UnownedBricks { id, maker: None, left_by: None, discards_files: false, bricks }
    }

    pub fn are_to_go(&self) -> bool {
        self.maker.is_none() && self.left_by.is_none()
    }

    pub fn are_on(&self, node: NodeId) -> bool {
        self.bricks.iter().any(|brick| brick.node == node)
    }

    /// Without those of a node; `None`: none is left.
    pub fn without(&self, node: NodeId) -> Option<UnownedBricks> {
        let mut left = self.clone();
        left.bricks.retain(|brick| brick.node != node);
        (!left.bricks.is_empty()).then_some(left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_left_to_remove() {
        let node = |number| NodeId(Uuid::from_u128(number));
        let bricks = [1, 2, 1].map(|number| Brick::new(node(number), "h", "/b")).to_vec();
        let all = UnownedBricks::new(Uuid::nil(), bricks);
        let left = all.without(node(1)).unwrap();
        assert!(!left.are_on(node(1)) && left.are_on(node(2)));
        assert_eq!(left.without(node(2)), None);
    }
}
