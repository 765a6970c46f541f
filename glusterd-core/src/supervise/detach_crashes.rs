//! A shared process can crash when a brick leaves it: what prevents that, and what becomes of its other bricks.
//!
//! Two threads free the brick's `changelog` at once if the bitrot daemon is still connected to it; by the source, a worker of replication
//! does the same. See docs/decisions/0175.
//! Facts: xlators/features/changelog/src/changelog.c:2016-2052 (v11.1).
//!
//! A brick that has ended stays down, since somebody may have ended it on purpose. After such a crash the stop of one brick has ended the
//! others, so they are started again.

use super::brick::{Move, multiplexed};
use super::crash_report::has_crashed;
use super::record::{BrickKey, Detach, Running, State};
use super::replication::{LocalSession, MonitorState};
use super::service::{BITD, ServiceInstance, has_bitrot, wanted};
use super::supervisor::Supervisor;
use crate::model::VolumeName;
use crate::store::View;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::RwLockReadGuard;
use tokio::time::Instant;

/// A crash within this time after a stop counts as its consequence. It includes the writing of a core file.
const CRASH_TIME: Duration = Duration::from_secs(60);
/// Longest wait for the start of the bitrot daemon. That queues behind other services, and the time of a suspended brick runs meanwhile.
const RESUME_TIME: Duration = Duration::from_secs(5);

const BITROT_DAEMON: ServiceInstance<'static> = ServiceInstance { kind: &BITD, volume: None };

impl Supervisor {
    /// To be called before a brick is asked to leave a process that goes on. `volume` is the brick's, where that is known.
    /// The bitrot daemon stays down until the result is dropped. Afterwards [`Supervisor::converge`] or
    /// [`Supervisor::resume_bitrot_daemon`] has to start it again.
    pub(super) async fn prepare_detach(
        &self,
        view: &View,
        volume: Option<&VolumeName>,
        process: &Running,
    ) -> Option<RwLockReadGuard<'_, ()>> {
        // The first look spares all other bricks the wait for the bitrot daemon. One that is recorded as stopped may still be ending.
        let pause = match self.may_be_followed(view, volume) {
            true => Some(self.bitrot_pause.begin(self.end_bitrot_daemon(view, volume)).await),
            false => None,
        };
        self.reload_before_detach(view, process).await;
        // The waits above may have used up the time in which a crash counts.
        if let Some(detach) = self.detaches.lock().get_mut(&process.pid) {
            detach.at = Instant::now();
        }
        pause
    }

    async fn end_bitrot_daemon(&self, view: &View, volume: Option<&VolumeName>) {
        // One that has not started could be tried again meanwhile.
        let may_run = self
            .service_record(BITROT_DAEMON)
            .is_none_or(|it| it.state.running().is_some() || it.has_not_started);
        if may_run
            && self.may_be_followed(view, volume)
            && let Err(why) = self.end_service(view, BITROT_DAEMON).await
        {
            tracing::warn!(why, "the bitrot daemon has not ended before a brick leaves");
        }
    }

    /// Whether the move may take a brick from a process that goes on. A brick without a record may run from before this daemon.
    pub(super) fn leaves_shared_process(&self, view: &View, step: &Move) -> bool {
        let Move::Stop(key) = step else { return false };
        match self.bricks.lock().get(key) {
            // It may have been attached late.
            Some(record) if record.state == State::Dead => multiplexed(view),
            Some(record) => record.state.running().is_some_and(|it| it.is_multiplexing),
            None => multiplexed(view),
        }
    }

    /// Ends the volume's monitors with their workers, which follow the changelogs of its bricks. To be called in the
    /// volume's turn. The next look at the sessions starts those again that are wanted. Failures are logged.
    pub(super) async fn end_workers(&self, view: &View, name: &VolumeName) {
        let Some(volume) = view.volumes.get(name) else { return };
        for local in LocalSession::all(volume, view.me) {
            let known = self.monitors.lock().get(&local.key()).cloned();
            let mut record = match known {
                Some(record) => record,
                None => self.found_monitor(local, local.session.state).await,
            };
            let Some(pid) = record.running().map(|it| it.pid) else { continue };
            record.state = MonitorState::Stopped;
            self.monitors.lock().insert(local.key(), record);
            if let Err(why) = self.end_monitor(name, &local.session.secondary, Some(pid)).await {
                tracing::warn!(why, "workers of replication have not ended before a brick leaves");
            }
        }
    }

    /// Starts the bitrot daemon if [`Supervisor::prepare_detach`] has ended it, or has kept it from being brought in line. Failures are logged.
    /// After five seconds that goes on in the background.
    pub(super) async fn resume_bitrot_daemon(self: &Arc<Supervisor>, view: Arc<View>) {
        let view = self.serving.newest().unwrap_or(view);
        let is_stopped =
            self.service_record(BITROT_DAEMON).is_some_and(|it| it.state == State::Stopped);
        if is_stopped && !wanted(&view, BITROT_DAEMON).is_empty() || self.bitrot_pause.is_owed() {
            let supervisor = self.clone();
            let served = tokio::spawn(async move { supervisor.serve(view).await });
            let _goes_on = tokio::time::timeout(RESUME_TIME, served).await;
        }
    }

    /// Whether the bitrot daemon may be connected to a brick of the volume. One that a former daemon has left, or that has a volume
    /// too many, is about to be replaced anyway.
    fn may_be_followed(&self, view: &View, volume: Option<&VolumeName>) -> bool {
        let Some(record) = self.service_record(BITROT_DAEMON) else { return true };
        // The caller's view may be an earlier one than that by which the services go.
        let wanted = wanted(self.serving.newest().as_deref().unwrap_or(view), BITROT_DAEMON);
        let volume = volume.and_then(|name| view.volumes.get(name));
        volume.is_some_and(|it| has_bitrot(it))
            || record.stamp.iter().any(|(id, ..)| wanted.iter().all(|(it, ..)| it != id))
    }

    /// To be called before the brick of `pid_file` is asked to leave its process.
    pub(super) async fn note_detach(&self, pid_file: &str) {
        let Some(process) = self.host.process_of(pid_file).await else { return };
        let Some(log) = process.option("-l").map(str::to_owned) else { return };
        self.detaches.lock().insert(process.pid, Detach { at: Instant::now(), log });
    }

    /// `dead`: the bricks that have ended with the process.
    pub(super) async fn retry_after_crash(&self, process: &Running, dead: &[BrickKey]) {
        let detach = self.detaches.lock().remove(&process.pid);
        let detach = detach.filter(|it| it.at.elapsed() < CRASH_TIME && !dead.is_empty());
        let Some(Detach { log, .. }) = detach else { return };
        if !has_crashed(&*self.host, &log).await {
            return;
        }
        tracing::error!(
            pid = process.pid,
            log,
            "a shared process has crashed after a brick has left it: its other bricks are started again"
        );
        for key in dead {
            self.change_brick(key, |record| {
                if record.state == State::Dead && !record.is_retired {
                    record.retry_later("its process has crashed when another brick left it");
                }
            });
        }
    }
}
