//! The priorities of `performance/io-cache`, which a mount cannot raise while it runs.
//!
//! Pure. The translator makes a list for each priority when it starts, and writes behind the last one for a higher priority that it gets later.
//!
//! Facts: xlators/performance/io-cache/src/io-cache.c:1685, 1805 (v10.3); the same in v11.1.

use super::number;
use crate::model::{Refusal, Volume};

const IO_CACHE: &str = "performance.io-cache";

/// The highest priority that the volume's mounts have a list for.
fn highest(volume: &Volume) -> i64 {
    let entries = volume.options.value("performance.cache-priority").unwrap_or_default().split(',');
    entries.filter_map(|entry| number::integer(entry.split(':').nth(1)?)).fold(1, i64::max)
}

/// # Errors
/// Mounts that run would get a higher priority than they have room for.
pub fn refuse_higher_priority(before: &Volume, after: &Volume) -> Result<(), Refusal> {
    let is_cached = [before, after].iter().all(|it| it.options.is_on(IO_CACHE));
    match is_cached && !before.is_new() && highest(after) > highest(before) {
        true => Err(Refusal::staged(format!(
            "Mounts of {} that run would crash with a cache priority above {}. Switch {IO_CACHE} off, set the priorities, and switch \
             it on again",
            after.name,
            highest(before)
        ))),
        false => Ok(()),
    }
}
