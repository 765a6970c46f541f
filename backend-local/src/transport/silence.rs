//! How either end of a connection finds out that the other one is silent.

use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// When something last arrived from the other end.
#[derive(Debug)]
pub struct LastHeard(Mutex<Instant>);

impl LastHeard {
    pub fn now() -> LastHeard {
        LastHeard(Mutex::new(Instant::now()))
    }

    pub fn mark(&self) {
        *self.0.lock() = Instant::now();
    }

    /// Completes when nothing has arrived for `timeout`.
    pub async fn silence(&self, timeout: Duration) {
        loop {
            let end = *self.0.lock() + timeout;
            if end <= Instant::now() {
                return;
            }
            tokio::time::sleep_until(end.into()).await;
        }
    }
}
