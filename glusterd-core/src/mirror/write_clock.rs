//! How long a writer of the files has been waiting for the disk. One that is frozen gives no error, and still answers reads.
//!
//! The clock begins anew with each file, so that many files or slow filters are not taken for such a disk.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// From then on the files do not count as those of the view. A file is written in milliseconds.
pub const WRITE_LATE: Duration = Duration::from_secs(1);
/// From then on the disk counts as one that takes no writes. A command waits 60 seconds for a node.
const WRITE_STALLED: Duration = Duration::from_secs(40);

/// Clones share it. It is for one writer at a time.
#[derive(Clone, Debug, Default)]
pub struct WriteClock(Arc<Mutex<Option<Instant>>>);

impl WriteClock {
    /// Runs while `write` does.
    pub fn during<T>(&self, write: impl FnOnce() -> T) -> T {
        *self.0.lock() = Some(Instant::now());
        let done = write();
        *self.0.lock() = None;
        done
    }

    /// Stands still while the writer does `work` that is not the disk's, and begins anew then.
    pub(super) fn without<T>(&self, work: impl FnOnce() -> T) -> T {
        let before = self.0.lock().take();
        let done = work();
        *self.0.lock() = before.map(|_| Instant::now());
        done
    }

    /// The writer is through with a file.
    pub(super) fn restart(&self) {
        self.without(|| ());
    }

    pub fn is_late(&self) -> bool {
        self.has_run_for(WRITE_LATE)
    }

    pub fn is_stalled(&self) -> bool {
        self.has_run_for(WRITE_STALLED)
    }

    /// Completes within a second of the time at which it is stalled.
    pub async fn stalled(&self) {
        while !self.is_stalled() {
            tokio::time::sleep(WRITE_LATE).await;
        }
    }

    fn has_run_for(&self, time: Duration) -> bool {
        self.0.lock().is_some_and(|begun| begun.elapsed() >= time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_wait_for_one_file_counts() {
        let clock = WriteClock::default();
        clock.during(|| {
            clock.without(|| assert!(!clock.has_run_for(Duration::ZERO)));
            std::thread::sleep(WRITE_LATE);
            assert!(clock.is_late());
        });
        clock.restart();
        assert!(!clock.has_run_for(Duration::ZERO));
    }
}
