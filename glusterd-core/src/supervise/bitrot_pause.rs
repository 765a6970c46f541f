//! Keeps the bitrot daemon down while bricks leave shared processes, which could crash otherwise (`detach_crashes`).
//!
//! It is apart from the lock of all services: a brick that is to stop must not wait for a service that hangs, and those must not wait for a
//! process that is slow to let its brick go.

use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};

#[derive(Debug, Default)]
pub(super) struct BitrotPause {
    /// Read by each brick that leaves, written while the daemon is brought in line.
    leaving: RwLock<()>,
    /// Held while the daemon is ended, so that a second brick waits until that is over.
    ending: Mutex<()>,
    is_owed: AtomicBool,
}

impl BitrotPause {
    /// Runs `end`, which ends the daemon. It is not brought in line until the result is dropped.
    pub async fn begin(&self, end: impl Future<Output = ()>) -> RwLockReadGuard<'_, ()> {
        let pause = self.leaving.read().await;
        let _ending = self.ending.lock().await;
        end.await;
        pause
    }

    /// To be held while the daemon is brought in line. `None`: a brick is leaving, and whoever stops that has to make up for it.
    pub fn exclude(&self) -> Option<RwLockWriteGuard<'_, ()>> {
        // Set first, since the last brick may leave, and its task look at it, right after the try.
        self.is_owed.store(true, Ordering::SeqCst);
        self.leaving.try_write().ok().inspect(|_| self.is_owed.store(false, Ordering::SeqCst))
    }

    /// Whether the daemon was passed over when the services were last brought in line.
    pub fn is_owed(&self) -> bool {
        self.is_owed.load(Ordering::SeqCst)
    }
}
