//! Changes of options that running mounts and bricks do not follow, or do not survive. New ones would start well with them.
//!
//! Pure. Facts: `reconfigure` of each translator (v10.3, v11.1).

use super::number;
use super::of_data::{EXTRA_REGEX, IO_URING};
use crate::model::{Refusal, Volume};

const IO_CACHE: &str = "performance.io-cache";

/// Options whose last value a process keeps if its volfile only leaves them out, each with a value that has no effect.
const KEPT_WHEN_ABSENT: [(&str, &str); 3] = [
    // Mounts would put files where later mounts do not look for them (dht-shared.c:313).
    (EXTRA_REGEX, "none"),
    // Mounts would go on asking one set alone, while checks of new expressions take them to ask all (dht-shared.c:428).
    ("cluster.lookup-unhashed", "on"),
    // Bricks would delete files there for good (trash.c:2328).
    ("features.trash-eliminate-path", "/.trashcan"),
];

/// Gives such options that a reset takes away the value without effect; mounts outlive a stop of their volume. A second reset removes it,
/// unless a member `is_away`, whose processes may not have got it.
pub fn end_kept_values(before: &Volume, after: &mut Volume, is_away: bool) {
    for (key, without_effect) in KEPT_WHEN_ABSENT {
        let is_needed = before.options.value(key).is_some_and(|it| is_away || it != without_effect);
        if !after.is_new() && is_needed && !after.options.contains(key) {
            after.options.set(key, without_effect);
        }
    }
}

/// # Errors
/// Mounts or bricks that run would crash.
pub fn refuse_crash(before: &Volume, after: &Volume) -> Result<(), Refusal> {
    let is_cached = [before, after].iter().all(|it| it.options.is_on(IO_CACHE));
    if is_cached && !before.is_new() && highest_priority(after) > highest_priority(before) {
        return Err(Refusal::staged(format!(
            "Mounts of {} that run could crash with a cache priority above {}. Switch {IO_CACHE} off, set the priorities, and switch \
             it on again when all mounts have logged that they switched to a new graph",
            after.name,
            highest_priority(before)
        )));
    }
    // A brick frees its ring, and frees or uses it again at each later change (posix-io-uring.c:607).
    if after.is_started() && before.options.is_on(IO_URING) && !after.options.is_on(IO_URING) {
        return Err(Refusal::staged(format!(
            "Bricks that run could crash after {IO_URING} is switched off. Stop volume {} first",
            after.name
        )));
    }
    Ok(())
}

/// Whether [`refuse_crash`] would refuse to give the volume the value of `key` that `other` has.
pub fn may_crash(volume: &Volume, other: &Volume, key: &str) -> bool {
    let mut after = volume.clone();
    other.options.value(key).into_iter().for_each(|value| after.options.set(key, value));
    refuse_crash(volume, &after).is_err()
}

/// A mount makes a list for each priority up to this one when it starts, and no further ones (io-cache.c:1685, 1805).
fn highest_priority(volume: &Volume) -> i64 {
    let entries = volume.options.value("performance.cache-priority").unwrap_or_default().split(',');
    entries.filter_map(|entry| number::integer(entry.split(':').nth(1)?)).fold(1, i64::max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample;

    fn volume(options: &str) -> Volume {
        let mut volume = sample::volume("v", &["/a"]);
        let pairs = options.split_whitespace().filter_map(|it| it.split_once('='));
        pairs.for_each(|(key, value)| volume.options.set(key, value));
        volume
    }

    #[test]
    fn changes_that_crash_a_process_are_refused() {
        let is_refused =
            |before: &str, after: &str| refuse_crash(&volume(before), &volume(after)).is_err();
        let cached = |list: &str| format!("{IO_CACHE}=on performance.cache-priority={list}");
        assert!(is_refused(&cached("*:1"), &cached("*.a:1,*.b:2")));
        assert!(!is_refused(&cached("*:3"), &cached("*.a:2")));
        assert!(!is_refused("", &cached("*:9")));
        let (now, saved) = (volume(&cached("*:1")), volume(&cached("*:9")));
        assert!(
            may_crash(&now, &saved, "performance.cache-priority")
                && !may_crash(&now, &saved, IO_CACHE)
        );
        assert!(is_refused("storage.linux-io_uring=on", ""));
        assert!(!is_refused("", "storage.linux-io_uring=on"));
    }
}
