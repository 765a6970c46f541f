//! The bound on numbers that count changes, such as versions, where they come from another node or from a backup.
//!
//! A counter that overflows makes a later state look like an earlier one, and stock's files hold no more than a signed 32-bit number.

use super::{Global, Volume};

/// What stock's files hold, and so the most that a backup can have.
pub const FILE_COUNTER_MAX: u32 = i32::MAX.cast_unsigned();
/// The most that is taken from another node. It leaves room for 16 million changes.
pub const COUNTER_MAX: u32 = FILE_COUNTER_MAX - (1 << 24);

impl Volume {
    /// # Errors
    /// A sentence that names a counter above `max`.
    pub fn check_counters(&self, max: u32) -> Result<(), String> {
        let own = [
            ("version", self.version.into()),
            ("quota_version", self.quota_version.into()),
            ("version of quota", self.quota.version.into()),
            ("start_epoch", self.start_epoch),
        ];
        let resets = self.bricks.iter().map(|it| ("resets of a brick", it.resets));
        let starts = self.sessions.iter().map(|it| ("starts of a session", it.starts));
        check(&format!("volume {}", self.name), max, own.into_iter().chain(resets).chain(starts))
    }
}

impl Global {
    /// # Errors
    /// A sentence that names a counter above `max`.
    pub fn check_counters(&self, max: u32) -> Result<(), String> {
        check("the pool", max, [("version", self.version.into()), ("swept", self.swept)])
    }
}

fn check<'a>(
    owner: &str,
    max: u32,
    counters: impl IntoIterator<Item = (&'a str, u64)>,
) -> Result<(), String> {
    match counters.into_iter().find(|(_, value)| *value > max.into()) {
        Some((name, value)) => {
            Err(format!("{owner} has {value} as its {name}, which is more than {max}"))
        }
        None => Ok(()),
    }
}
