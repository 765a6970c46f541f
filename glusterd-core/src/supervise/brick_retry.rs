//! Bricks that have not come up under their volume's present start: their disk may come later than the daemon (`nofail`,
//! iSCSI, unlocked by hand), or the name service that knows the node. They are tried again, with growing pauses. A brick that
//! ran and has ended is none of them: it stays down until the next start, as in stock, unless somebody starts it by hand, or
//! another brick's stop has crashed its process (`detach_crashes`).

use super::brick::{self, Move};
use super::record::{BrickKey, BrickRecord, BrickRecords, BrickRetry, State};
use super::retry_pause::retry_pause;
use super::service::has_bitrot;
use super::supervisor::Supervisor;
use crate::host::{OperatorEvent, in_own_task};
use crate::model::{Brick, Volume, VolumeName};
use crate::store::View;
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Between a brick's end and the change that puts another one in its place.
pub(super) const REPLACED_MAX: Duration = Duration::from_secs(60);

fn next_retry(before: Option<&BrickRetry>, why: &str, now: Instant) -> BrickRetry {
    let failures = before.map_or(0, |before| before.failures) + 1;
    let pause = retry_pause(failures);
    BrickRetry { failures, again: now + pause, why: why.to_owned(), is_suspended: false }
}

impl BrickRecord {
    pub(super) fn retry_later(&mut self, why: &str) {
        self.retry = Some(next_retry(None, why, Instant::now()));
    }
}

fn is_due(record: &BrickRecord, now: Instant) -> bool {
    record.state == State::Dead && record.retry.as_ref().is_some_and(|retry| retry.again <= now)
}

/// The bricks of a volume to try again: those that would start if nothing was known of them.
fn due(view: &View, records: &BrickRecords, name: &VolumeName, now: Instant) -> Vec<Move> {
    let is_due = |key: &BrickKey| records.get(key).is_some_and(|record| is_due(record, now));
    let others = records.iter().filter(|(key, _)| !is_due(key));
    let others = others.map(|(key, record)| (key.clone(), record.clone())).collect();
    let mut moves = brick::plan(view, &view.blocked(), &others, name);
    moves.retain(|step| matches!(step, Move::Start(key) if is_due(key)));
    moves
}

impl Supervisor {
    /// Stops a brick whose place another one takes; if that comes to nothing it starts again by itself.
    ///
    /// # Errors
    /// A text for the log.
    pub async fn suspend_brick(
        self: &Arc<Supervisor>,
        view: &View,
        volume: &VolumeName,
        path: &str,
    ) -> Result<(), String> {
        let turn = self.turns.take(volume).await;
        // An administrator has stopped it, and may be pulling its disk.
        if self.is_retired(path) {
            return Ok(());
        }
        let suspend = |record: &mut BrickRecord| {
            let again = Instant::now() + REPLACED_MAX;
            let retry = BrickRetry { failures: 0, again, why: String::new(), is_suspended: true };
            (record.retry, record.is_retired) = (Some(retry), false);
        };
        self.take_down(turn, view, BrickKey::new(volume, path), suspend).await
    }

    /// The suspended brick's next try is due as soon as it has stopped.
    pub async fn resume_brick(self: &Arc<Supervisor>, volume: &VolumeName, path: &str) {
        let (supervisor, key) = (self.clone(), BrickKey::new(volume, path));
        in_own_task(async move {
            // Turns are given in order, so this does not undo a later suspension.
            let _turn = supervisor.turns.take(&key.volume).await;
            if let Some(record) = supervisor.bricks.lock().get_mut(&key)
                && let Some(retry) = &mut record.retry
            {
                (retry.again, retry.is_suspended) = (Instant::now(), false);
            }
        })
        .await;
    }

    pub fn has_suspended_bricks(&self) -> bool {
        self.bricks.lock().values().any(|it| it.retry.as_ref().is_some_and(|it| it.is_suspended))
    }

    /// Their time begins anew, while it is not known whether others have taken their places. One that ran again would answer for its
    /// successor, and healing would forget what that one lacks.
    pub fn postpone_suspended_bricks(&self) {
        let mut bricks = self.bricks.lock();
        let retries = bricks.values_mut().filter_map(|it| it.retry.as_mut());
        retries
            .filter(|it| it.is_suspended)
            .for_each(|it| it.again = Instant::now() + REPLACED_MAX);
    }

    /// Operators hear of it once, and again when the reason is another one.
    pub(super) fn start_failed(&self, volume: &Volume, brick: &Brick, key: &BrickKey, why: &str) {
        let epoch = volume.epoch_of(brick);
        let before = self.bricks.lock().get(key).filter(|record| record.epoch == epoch).cloned();
        let before = before.and_then(|record| record.retry);
        let retry = next_retry(before.as_ref(), why, Instant::now());
        self.ports.expect_no_more(&brick.path);
        self.record_brick(volume, brick, key, State::Dead);
        self.change_brick(key, |record| record.retry = Some(retry));
        if before.is_none_or(|before| before.why != why) {
            tracing::error!(volume = %key.volume, path = key.path, why, "brick not started");
            self.notify_of_brick(OperatorEvent::BrickStartFailed, key, &brick.host);
        }
    }

    /// For whoever looks now and then. What is wanted is asked when it is the volume's turn. Returns the volumes of which
    /// bricks have come up.
    pub async fn retry_bricks(
        self: &Arc<Supervisor>,
        wanted: impl Fn() -> Arc<View>,
    ) -> Vec<VolumeName> {
        let now = Instant::now();
        let names: BTreeSet<VolumeName> = {
            let bricks = self.bricks.lock();
            let due = bricks.iter().filter(|(_, record)| is_due(record, now));
            due.map(|(key, _)| key.volume.clone()).collect()
        };
        // Side by side, since a mount of one volume may wait for its disk.
        let retry = async |name: VolumeName| {
            let _turn = self.turns.take(&name).await;
            let view = wanted();
            let moves = due(&view, &self.bricks.lock(), &name, now);
            if !moves.is_empty()
                && let Err(why) = self.mount_bricks(&view, &name).await
            {
                tracing::debug!(volume = %name, why, "what its bricks lie on is not there yet");
            }
            let mut is_up = false;
            for step in moves {
                let _one = self.multiplexing.lock().await;
                is_up |= self.perform(&view, step).await.is_ok();
            }
            is_up.then_some(name)
        };
        let came_up =
            Vec::from_iter(join_all(names.into_iter().map(retry)).await.into_iter().flatten());
        if came_up.iter().any(|name| wanted().volumes.get(name).is_some_and(|it| has_bitrot(it))) {
            self.serve(wanted()).await;
        }
        came_up
    }
}
