//! Single bricks of a started volume that a command stops, as `reset-brick start` does.

use super::record::{BrickKey, BrickRecord, State};
use super::supervisor::Supervisor;
use crate::host::in_own_task;
use crate::model::{CONFIRMATION_TIME, VolumeName};
use crate::store::View;
use std::sync::Arc;
use tokio::sync::OwnedMutexGuard;

impl Supervisor {
    /// Stops one brick of a started volume; it stays down until its epoch grows, or the daemon is
    /// a new one.
    ///
    /// # Errors
    /// A text for the log.
    pub async fn retire_brick(
        self: &Arc<Supervisor>,
        view: &View,
        volume: &VolumeName,
        path: &str,
    ) -> Result<(), String> {
        let turn = self.turns.take(volume).await;
        let retire = |record: &mut BrickRecord| (record.retry, record.is_retired) = (None, true);
        self.take_down(turn, view, BrickKey::new(volume, path), retire).await
    }

    /// Stops a brick in its volume's turn, and has `note` record when it starts again. A stop that was broken off would leave a
    /// brick that is neither tried again nor named as down.
    pub(super) async fn take_down(
        self: &Arc<Supervisor>,
        turn: OwnedMutexGuard<()>,
        view: &View,
        key: BrickKey,
        note: impl FnOnce(&mut BrickRecord) + Send + 'static,
    ) -> Result<(), String> {
        let (supervisor, view) = (self.clone(), view.clone());
        in_own_task(async move {
            let stopped = supervisor.stop_brick(&view, &key).await;
            if stopped.is_ok() {
                supervisor.change_brick(&key, |record| {
                    record.state = State::Dead;
                    note(record);
                });
            }
            drop(turn);
            supervisor.resume_bitrot_daemon(Arc::new(view)).await;
            stopped
        })
        .await
    }

    /// Notes that an administrator is warned of the brick's stop, unless that has just happened: then it is confirmed.
    pub fn confirm_stop(&self, volume: &VolumeName, path: &str) -> bool {
        let mut warned = self.warned_stops.lock();
        warned.retain(|_, at| at.elapsed() < CONFIRMATION_TIME);
        let key = BrickKey::new(volume, path);
        let is_confirmed = warned.remove(&key).is_some();
        if !is_confirmed {
            warned.insert(key, tokio::time::Instant::now());
        }
        is_confirmed
    }

    /// Whether the brick is down because [`Supervisor::retire_brick`] has stopped it.
    pub fn is_retired(&self, path: &str) -> bool {
        let bricks = self.bricks.lock();
        let mut at_path = bricks.iter().filter(|(key, _)| key.path == path);
        at_path.any(|(_, record)| record.is_retired && record.state == State::Dead)
    }
}
