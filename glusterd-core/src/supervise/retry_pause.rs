//! How long a brick or a service that has not come up waits for its next try.

use std::time::Duration;
use tokio::time::Instant;

const FIRST_PAUSE: Duration = Duration::from_secs(5);
const LONGEST_PAUSE: Duration = Duration::from_secs(300);
/// Commands wait while services are tried. So a pause is this many times as long as a try that hangs.
const PAUSE_PER_TRY: u32 = 10;

/// Operators hear of a failure at the first one alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ServiceAttempt {
    First,
    Repeated,
}

/// After so many failures in a row, of which there is at least one.
pub(super) fn retry_pause(failures: u32) -> Duration {
    (FIRST_PAUSE * (1 << (failures - 1).min(10))).min(LONGEST_PAUSE)
}

/// When the services are brought in line again, since something of that has failed.
#[derive(Debug, Default)]
pub(super) struct ServiceRetry {
    /// The tries that were due since the last one that went well.
    tries: u32,
    again: Option<Instant>,
}

impl ServiceRetry {
    /// After a failed try that has `begun` then. One that is planned already keeps its time.
    pub fn plan(&mut self, begun: Instant) {
        let pause = retry_pause(self.tries + 1).max(begun.elapsed() * PAUSE_PER_TRY);
        self.again.get_or_insert(Instant::now() + pause);
    }

    /// Whether a try is due, which counts as made then.
    pub fn take_due(&mut self, now: Instant) -> bool {
        let is_due = self.again.take_if(|again| *again <= now).is_some();
        self.tries += u32::from(is_due);
        is_due
    }

    /// The pauses begin anew.
    pub fn succeed(&mut self) {
        self.tries = 0;
    }
}
