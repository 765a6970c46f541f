//! Bricks whose shared process has crashed when another brick left it.
//!
//! A brick that has ended stays down, since somebody may have ended it on purpose. Here the stop of one brick has ended the others, so they
//! are started again. Seen on 11.1, in `changelog`, 0.1 seconds after the process had answered the request to stop.

use super::crash_report::has_crashed;
use super::record::{BrickKey, Detach, Running, State};
use super::supervisor::Supervisor;
use std::time::Duration;
use tokio::time::Instant;

/// A crash within this time after a stop counts as its consequence. It includes the writing of a core file.
const CRASH_TIME: Duration = Duration::from_secs(60);

impl Supervisor {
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
