//! How long the files have been waiting for a view. A disk that is frozen gives no error, and still answers reads.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// From then on the files do not count as those of the view. An ordinary change is written in milliseconds.
pub const WRITE_LATE: Duration = Duration::from_secs(1);
/// From then on the disk counts as one that takes no writes. A command waits 60 seconds for a node.
const WRITE_STALLED: Duration = Duration::from_secs(40);

/// Clones share it.
#[derive(Clone, Debug, Default)]
pub struct WriteClock(Arc<Mutex<Option<Instant>>>);

/// The clock runs until this is dropped.
#[derive(Debug)]
pub struct Writing(WriteClock);

impl WriteClock {
    /// For one writer at a time.
    pub fn start(&self) -> Writing {
        *self.0.lock() = Some(Instant::now());
        Writing(self.clone())
    }

    pub fn is_late(&self) -> bool {
        self.has_run_for(WRITE_LATE)
    }

    pub fn is_stalled(&self) -> bool {
        self.has_run_for(WRITE_STALLED)
    }

    /// Completes within a second of the time at which it is.
    pub async fn stalled(&self) {
        while !self.is_stalled() {
            tokio::time::sleep(WRITE_LATE).await;
        }
    }

    fn has_run_for(&self, time: Duration) -> bool {
        self.0.lock().is_some_and(|begun| begun.elapsed() >= time)
    }
}

impl Drop for Writing {
    fn drop(&mut self) {
        *self.0.0.lock() = None;
    }
}
