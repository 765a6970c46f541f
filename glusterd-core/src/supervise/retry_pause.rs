//! How long a brick or a service that has not come up waits for its next try.

use std::time::Duration;
use tokio::time::Instant;

const FIRST_PAUSE: Duration = Duration::from_secs(5);
const LONGEST_PAUSE: Duration = Duration::from_secs(300);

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
    /// A try that is planned already keeps its time.
    pub fn plan(&mut self, now: Instant) {
        self.again.get_or_insert(now + retry_pause(self.tries + 1));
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
