//! A node's part in giving new bricks what the volume's root has; `cli/root_attributes.rs` says why. The same for the folders below it is in `cli/second_set.rs`.

use super::node::LocalNode;
use super::request::{GetBrickRoot, SetRootAttributes};
use crate::host::{BrickRoot, MetadataMarks, in_own_task, reason};
use crate::model::Refusal;
use std::io::ErrorKind;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// Longest wait for the walk over a brick's folders, which goes on afterwards.
const WALK_BOUND: Duration = Duration::from_secs(20);
/// For so long after its end a walk counts. Folders are made meanwhile.
const WALK_VALIDITY: Duration = Duration::from_secs(3600);

impl LocalNode {
    /// # Errors
    /// The brick cannot be read, or its disk is not mounted.
    pub(super) async fn brick_root(&self, asked: &GetBrickRoot) -> Result<BrickRoot, Refusal> {
        let root = self.host.brick_root(&asked.path, asked.volume_id).await;
        let root = root.map_err(|error| Refusal::staged(reason(&error)))?;
        Ok(BrickRoot { is_retired: self.supervisor.is_retired(&asked.path), ..root })
    }

    /// # Errors
    /// The first folder that is there, and cannot be flushed.
    pub(super) async fn flush_folders(&self, paths: &[String]) -> Result<(), Refusal> {
        for path in paths {
            match self.host.flush_folder(path).await {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    return Err(Refusal::staged(reason(&error)));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// # Errors
    /// The folder lacks the volume's mark, or does not take the owner, the mode, an access list or a limit.
    pub(super) async fn set_root_attributes(
        &self,
        asked: &SetRootAttributes,
    ) -> Result<(), Refusal> {
        let SetRootAttributes { path, volume_id, attributes } = asked.clone();
        let turn = self.marks.root_turns.take(&path).await;
        let (host, marks) = (self.host.clone(), self.marks.clone());
        in_own_task(async move {
            let _turn = turn;
            let former = host.replace_root(&path, volume_id, &attributes).await.map_err(|error| {
                Refusal::staged(format!("{path} does not take the owner, mode and access lists of the volume's root: {}", reason(&error)))
            })?;
            marks.former_roots.lock().insert((volume_id, path), former);
            Ok(())
        })
        .await
    }

    /// `Some`: why not all folders are marked yet. Soon after a walk has come through, the next one only catches up, and need not end in time.
    ///
    /// # Errors
    /// The brick cannot be read or written.
    pub(super) async fn mark_metadata_set(
        &self,
        asked: &MetadataMarks,
    ) -> Result<Option<String>, Refusal> {
        let key = (asked.volume_id, asked.brick.clone());
        let is_walked =
            || self.marks.walked.lock().get(&key).is_some_and(|at| at.elapsed() < WALK_VALIDITY);
        // A walk that catches up may still run when the second set is there.
        let own = MetadataMarks { is_only_set: asked.is_only_set && !is_walked(), ..asked.clone() };
        let (host, marks) = (self.host.clone(), self.marks.clone());
        let walk = in_own_task(async move {
            let _turn = marks.walk_turns.take(&own.brick).await;
            let marked = host.mark_metadata_set(&own).await;
            tracing::info!(brick = own.brick, ?marked, "folders are prepared for a second set");
            marks.walked.lock().insert((own.volume_id, own.brick), Instant::now());
            marked
        });
        match tokio::time::timeout(WALK_BOUND, walk).await {
            Ok(marked) => marked.map(|()| None).map_err(|error| Refusal::staged(reason(&error))),
            Err(_) if is_walked() => Ok(None),
            Err(_) => {
                Ok(Some("its node is at it, and logs 'folders are prepared' at the end".to_owned()))
            }
        }
    }

    /// For a folder that does not become a brick after all, while it has the mark: its next volume must not get this one's rights.
    pub(super) async fn restore_root(&self, volume_id: Uuid, path: &String) {
        let key = (volume_id, path.clone());
        let _turn = self.marks.root_turns.take(path).await;
        let Some(former) = self.marks.former_roots.lock().get(&key).cloned() else { return };
        if let Err(error) = self.host.replace_root(path, volume_id, &former).await {
            tracing::warn!(path, %error, "a folder keeps the owner, mode and access lists of a volume that it is no brick of");
        }
        self.marks.former_roots.lock().remove(&key);
    }
}
