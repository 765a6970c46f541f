//! Bricks whose shared process has not answered the request to stop them.
//!
//! It carries that out whenever it goes on, and says nothing then. So such a brick counts as down, and is stopped again before its next start.

use super::record::{BrickKey, Running, State};
use super::supervisor::Supervisor;
use std::time::Duration;

impl Supervisor {
    pub(super) fn note_unanswered_stop(
        &self,
        key: &BrickKey,
        process: &Running,
        pid_file: &str,
        why: &str,
    ) {
        self.unanswered_stops
            .lock()
            .insert(key.path.clone(), (process.clone(), pid_file.to_owned()));
        self.change_brick(key, |record| {
            record.state = State::Dead;
            record.retry_later(why);
        });
        self.processes_changed();
    }

    /// Asks for the stop again, if one of the brick at `path` is unanswered.
    ///
    /// # Errors
    /// The process still does not answer; or one has yet to answer the request to serve the brick.
    pub async fn finish_stop(&self, path: &str) -> Result<(), String> {
        self.refuse_unanswered_attach(path)?;
        let unanswered = self.unanswered_stops.lock().get(path).cloned();
        let Some((process, pid_file)) = unanswered else { return Ok(()) };
        if !self.host.exited(&process.reference(), Some(Duration::ZERO)).await {
            let stopped = self.terminate(path, &process, false).await;
            stopped.map_err(|why| {
                format!("Process {} has yet to stop this brick ({why})", process.pid)
            })?;
        }
        self.unlink(&pid_file).await;
        self.unanswered_stops.lock().remove(path);
        Ok(())
    }
}
