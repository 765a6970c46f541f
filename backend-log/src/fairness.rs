//! A handle that writes all the time makes pauses for the others.
//!
//! Who has written the last record knows the next number, and everybody else has to read first. So it wins every race.

use std::time::{Duration, Instant};

/// Records of one handle in a row after which it pauses.
const STREAK_MAX: u32 = 32;
/// The pause, as a number of the handle's own writes: another one has to end a look, read, look for the end and write.
const PAUSE_WRITES: u32 = 4;
/// Writes that an outage has held up say nothing of what others need.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The records that a handle has written since its last pause, or the last one of another handle.
#[derive(Debug, Default)]
pub struct WriteStreak {
    records: u32,
    spent: Duration,
    paused_until: Option<Instant>,
}

impl WriteStreak {
    pub fn wrote(&mut self, begun: Instant, ended: Instant) {
        self.records += 1;
        self.spent += ended - begun;
        if self.records == STREAK_MAX {
            let pause = (self.spent * PAUSE_WRITES / STREAK_MAX).min(PAUSE_MAX);
            *self = WriteStreak { paused_until: Some(ended + pause), ..WriteStreak::default() };
        }
    }

    /// When the pause ends, if there is one now.
    pub fn pause_until(&self, now: Instant) -> Option<Instant> {
        self.paused_until.filter(|end| *end > now)
    }
}
