//! Brick snapshots that no volume has: claimed by a command that makes them, given up, removed.
//!
//! A command writes down what it is about to make before anything is made. The change that makes a snapshot
//! true takes that record away, and fails if somebody else has done so. Whoever finds that the command is no
//! more turns the record into one that each node cleans up by, when it can.

use super::node::LocalNode;
use super::request::RemoveUnowned;
use crate::host::in_own_task;
use crate::model::{Brick, Refusal, UnownedBricks, VolumeName};
use crate::store::records;
use crate::store::{CommitError, Edit, Store, VersionedView, View};
use coord_api::Revision;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;
use uuid::Uuid;

/// Nodes that clean up at the same time write the same record.
const TRIES: usize = 50;
const OWN_CHANGE: Duration = Duration::from_secs(5);
/// A conflict that no view explains is tried again.
const NEWER: Duration = Duration::from_millis(500);

/// Bricks that were not removed, each with the volume whose files it has.
type KeptBricks = Vec<(Brick, VolumeName)>;

/// From being made to being nobody's.
pub fn given_up(unowned: &UnownedBricks) -> [Edit; 2] {
    let left = UnownedBricks { maker: None, ..unowned.clone() };
    [Edit::DeleteUnowned(unowned.clone()), Edit::PutUnowned(left)]
}

impl LocalNode {
    /// Writes down what a command of this node is about to make.
    pub(super) async fn claim_bricks(&self, record: &[u8], until: Instant) -> Result<(), Refusal> {
        let claimed: UnownedBricks =
            records::decode(record).map_err(|error| Refusal::staged(error.to_string()))?;
        self.snapshot_work.begin(claimed.id, until);
        let claim = |_: &VersionedView| Some(vec![Edit::PutUnowned(claimed.clone())]);
        write(&self.store, claim).await.map_err(|error| Refusal::staged(error.to_string()))
    }

    /// What a command of this node was making is not to be.
    pub async fn give_up_bricks(&self, id: Uuid) {
        self.snapshot_work.end(id);
        let give_up = |versioned: &VersionedView| {
            let unowned = versioned.view.unowned.get(&id)?;
            unowned.maker.is_some().then(|| given_up(unowned).to_vec())
        };
        if let Err(error) = write(&self.store, give_up).await {
            tracing::warn!(%error, "what is left of a snapshot that was not made is removed later");
        }
    }

    /// Removes this node's part of what nobody has, and writes that down while others go on.
    pub(super) async fn remove_unowned(&self, asked: &RemoveUnowned) -> Result<(), Refusal> {
        drop(self.store.wait_for(Revision(asked.since), OWN_CHANGE).await);
        let (kept, turn) = self.remove_bricks(asked.id).await.map_err(Refusal::staged)?;
        tokio::spawn(write_removed(self.store.clone(), asked.id, kept, turn));
        Ok(())
    }

    /// The same, to the end.
    ///
    /// # Errors
    /// A text for the log.
    pub async fn clean_up(&self, id: Uuid) -> Result<(), String> {
        let (kept, turn) = self.remove_bricks(id).await?;
        write_removed(self.store.clone(), id, kept, turn).await;
        Ok(())
    }

    /// Returns the record's turn too, for writing down what was done.
    async fn remove_bricks(&self, id: Uuid) -> Result<(KeptBricks, OwnedMutexGuard<()>), String> {
        let turn = self.snapshot_work.turns.take(&id).await;
        let view = self.store.view();
        let unowned = view.unowned.get(&id).filter(|unowned| unowned.are_to_go());
        // A store that was set back may say so of bricks that this node serves.
        let served = self.converger.with_kept(&view);
        let volumes = || served.volumes.values().chain(served.snapshot_volumes());
        // Such a record outlasts the volume, whose bricks stay until an administrator deletes them.
        let unused = || view.unowned.values().filter(|it| it.left_by.is_some());
        let stays = |brick: &&Brick| {
            let of_volumes = volumes().flat_map(|volume| &volume.bricks);
            of_volumes.chain(unused().flat_map(|it| &it.bricks)).any(|own| brick.carries(own))
        };
        if let Some(brick) = unowned.and_then(|it| it.bricks.iter().find(stays)) {
            return Err(format!(
                "{} or its file system is or was a volume's, and stays",
                brick.spec()
            ));
        }
        let Some(unowned) = unowned.filter(|unowned| unowned.are_on(view.me)).cloned() else {
            return Ok((KeptBricks::new(), turn));
        };
        let (supervisor, view) = (self.supervisor.clone(), view.clone());
        // A driver may mount something for it and has to unmount that.
        in_own_task(async move { Ok((supervisor.remove_bricks(&view, &unowned).await?, turn)) })
            .await
    }
}

/// `_turn`: nobody removes anything before it is written down.
async fn write_removed(store: Arc<Store>, id: Uuid, kept: KeptBricks, _turn: OwnedMutexGuard<()>) {
    let record = |(brick, volume)| {
        let unused = UnownedBricks::new(Uuid::new_v4(), vec![brick]);
        Edit::PutUnowned(UnownedBricks { left_by: Some(volume), ..unused })
    };
    let kept = Vec::from_iter(kept.into_iter().map(record));
    let removed = |versioned: &VersionedView| {
        let me = versioned.view.me;
        let is_removed = |unowned: &&Arc<UnownedBricks>| unowned.are_to_go() && unowned.are_on(me);
        let unowned = versioned.view.unowned.get(&id).filter(is_removed)?;
        let rest = match unowned.without(me) {
            Some(left) => Edit::PutUnowned(left),
            None => Edit::DeleteUnowned((**unowned).clone()),
        };
        Some(Vec::from_iter(std::iter::once(rest).chain(kept.iter().cloned())))
    };
    if let Err(error) = write(&store, removed).await {
        tracing::warn!(%error, "that a snapshot's bricks are removed is not written down yet");
    }
}

/// A change decided on anew until it is made; `None`: there is nothing to do any more.
async fn write(
    store: &Store,
    decide: impl Fn(&VersionedView) -> Option<Vec<Edit>>,
) -> Result<(), CommitError> {
    for _ in 0..TRIES {
        let versioned = store.versioned_view();
        let Some(edits) = decide(&versioned) else { return Ok(()) };
        match store.commit(&versioned, &edits).await {
            Ok(revision) => {
                drop(store.wait_for(revision, OWN_CHANGE).await);
                return Ok(());
            }
            Err(CommitError::Conflict) => {
                let is_newer = |now: &View| now.revision > versioned.view.revision;
                store.shows(Instant::now() + NEWER, is_newer).await;
            }
            Err(error) => return Err(error),
        }
    }
    Err(CommitError::Conflict)
}
