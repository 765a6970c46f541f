//! Changes of the pool's records, as the model has them.

use super::generation::Generation;
use super::keys::Pool;
use crate::model::{
    FileState, Global, NodeId, Peer, Progress, SnapshotName, UnownedBricks, Volume, VolumeId,
    VolumeName, VolumeSnapshot,
};
use coord_api::{Key, Version};
use uuid::Uuid;

/// One record's new state.
#[derive(Clone, Debug, PartialEq)]
pub enum Edit {
    /// Creates or replaces the volume of that name. `version` of the volume is the caller's.
    PutVolume(Box<Volume>),
    DeleteVolume(VolumeName),
    /// The same without its bricks' snapshots, which stay: files say that the volume is gone, and nobody here has deleted it.
    ForgetVolume(VolumeName),
    /// The service has no such volume, and it counts as deleted: nodes that know it give it up.
    NoteDeleted(VolumeId, VolumeName),
    PutGlobal(Global),
    /// As its files say, and which state of them that is.
    TakeVolume(Box<Volume>, FileState),
    TakeGlobal(Global, FileState),
    PutGeneration(Generation),
    PutPeer(Peer),
    DeletePeer(NodeId),
    PutProgress(Progress),
    DeleteProgress {
        task: Uuid,
        node: NodeId,
    },
    PutSnapshot(Box<VolumeSnapshot>),
    /// As its files say.
    TakeSnapshot(Box<VolumeSnapshot>),
    /// A snapshot in a node's files that is not of this pool: it counts as taken over, and is not.
    RefuseSnapshot(Box<VolumeSnapshot>),
    DeleteSnapshot(SnapshotName),
    /// The same without its bricks' snapshots: another daemon has removed them, or restored a volume from them.
    ForgetSnapshot(SnapshotName),
    PutUnowned(UnownedBricks),
    DeleteUnowned(UnownedBricks),
    /// Brick snapshots that a command has made are a volume's now, unless they were given up meanwhile.
    OwnBricks(Uuid),
    /// Takes a node into the pool that is alone in its own, or in none yet; its peer record is an
    /// edit of its own.
    Adopt(Adoption),
    /// Sends a member without bricks away, to be alone with these pool-wide settings.
    Release {
        node: NodeId,
        to: Pool,
        global: Global,
    },
}

/// What whoever adopts a node has read of it: nothing of that may have moved since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Adoption {
    pub node: NodeId,
    /// Version of the node's member record, if it has one.
    pub member: Option<Version>,
    /// The pool it leaves, if it is in one, and every record of it: they go.
    pub from: Pool,
    pub leaves: Vec<(Key, Version)>,
}
