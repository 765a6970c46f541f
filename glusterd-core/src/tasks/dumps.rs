//! Copies of the pool's configuration on the disk of the node that leads its upkeep, for
//! `glusterd coordinator restore`.
//!
//! Each node that leads keeps its own: the one whose disk is lost may have been the only one that had any.

use crate::host::Host;
use crate::store::transfer::Records;
use crate::store::{Pool, Store};
use coord_api::Retry;
use std::io;
use std::time::Duration;
use tokio::time::sleep;

/// Whoever has just been elected has better things to do.
const FIRST: Duration = Duration::from_secs(10);
/// Between two looks at the clock.
const LOOK: Duration = Duration::from_secs(60);
/// After a copy that could not be written; the log says so each time.
const AGAIN: Duration = Duration::from_secs(1800);
/// A service that writes nothing to disks is copied at least so often, whatever the settings say.
const EVERY_IN_MEMORY: Duration = Duration::from_secs(600);
/// The records hold passwords.
const MODE: u32 = 0o600;
const BYTES_MAX: u64 = 1 << 30;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DumpSchedule {
    /// Below the working directory unless it begins with a slash; empty: no copies.
    pub folder: String,
    pub every: Duration,
    /// The newest so many stay.
    pub kept: usize,
}

impl Default for DumpSchedule {
    fn default() -> DumpSchedule {
        let every = Duration::from_secs(24 * 60 * 60);
        DumpSchedule { folder: "coordination/dumps".to_owned(), every, kept: 14 }
    }
}

impl DumpSchedule {
    /// What is done where the copies are all that lasts.
    fn in_memory(&self) -> DumpSchedule {
        let default = DumpSchedule::default();
        DumpSchedule {
            folder: if self.folder.is_empty() { default.folder } else { self.folder.clone() },
            every: self.every.min(EVERY_IN_MEMORY),
            kept: self.kept,
        }
    }
}

/// Until it is dropped.
pub async fn keep_dumps(store: &Store, host: &dyn Host, schedule: &DumpSchedule) {
    let schedule = &match store.coordinator().info().in_memory {
        true => schedule.in_memory(),
        false => schedule.clone(),
    };
    if schedule.folder.is_empty() {
        return std::future::pending().await;
    }
    let folder = match schedule.folder.starts_with('/') {
        true => schedule.folder.clone(),
        false => format!("{}/{}", host.dirs().work, schedule.folder),
    };
    sleep(FIRST).await;
    loop {
        let pause = match dump_if_due(store, host, schedule, &folder).await {
            Ok(()) => LOOK,
            Err(error) => {
                tracing::warn!(%error, folder, "the configuration is not copied to this disk");
                AGAIN
            }
        };
        sleep(pause).await;
    }
}

async fn dump_if_due(
    store: &Store,
    host: &dyn Host,
    schedule: &DumpSchedule,
    folder: &str,
) -> io::Result<()> {
    let (pool, now) = (store.pool(), host.unix_time_s());
    let names = match host.list(folder).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        names => names?,
    };
    let times = times(&names, pool, now);
    if !is_due(&times, now, schedule.every) {
        return Ok(());
    }
    let records = match Records::read_followed(&**store.coordinator(), pool).await {
        Ok(records) => records,
        // The pool is told in other ways that its service is away.
        Err(error) if error.retry() == Retry::SameHandle => return Ok(()),
        Err(error) => return Err(io::Error::other(error)),
    };
    // A node that was never used has nothing to lose.
    if records.values.is_empty() {
        return Ok(());
    }
    let (text, path) = (records.to_json(), |at: u64| format!("{folder}/{}", name(pool, at)));
    if let Some(last) = times.last() {
        // What has not changed drives no former state out; its name says until when it was so.
        let same = host.read(&path(*last), BYTES_MAX).await.is_ok_and(|old| old == text.as_bytes());
        if same {
            return host.rename(&path(*last), &path(now)).await;
        }
    }
    host.make_dirs(folder).await?;
    host.write_file(&path(now), MODE, text.as_bytes()).await?;
    for at in surplus(&times, schedule.kept) {
        host.unlink(&path(*at)).await?;
    }
    Ok(())
}

fn name(pool: Pool, at: u64) -> String {
    format!("{}-{at}.json", pool.0)
}

/// Of the pool's own copies, the oldest first. Other files are somebody else's. A copy from the future is one from
/// before the clock was set right, and counts as older than all others: as the newest it would make a further one
/// due at every look.
fn times(names: &[String], pool: Pool, now: u64) -> Vec<u64> {
    let time = |file: &String| {
        let at = file.strip_suffix(".json")?.rsplit_once('-')?.1.parse().ok()?;
        (*file == name(pool, at)).then_some(at)
    };
    let mut times: Vec<u64> = names.iter().filter_map(time).collect();
    times.sort_unstable_by_key(|at| (*at <= now, *at));
    times
}

/// What goes when there is a new one.
fn surplus(times: &[u64], kept: usize) -> &[u64] {
    let stay = kept.saturating_sub(1).min(times.len());
    &times[..times.len() - stay]
}

fn is_due(times: &[u64], now: u64, every: Duration) -> bool {
    let age = times.last().and_then(|last| now.checked_sub(*last));
    age.is_none_or(|age| age >= every.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_files_are_left_alone() {
        let pool = Pool(uuid::Uuid::from_u128(1));
        let other = Pool(uuid::Uuid::from_u128(2));
        let names = [name(pool, 20), name(other, 30), name(pool, 9), "notes-7.json".to_owned()];
        assert_eq!(times(&names, pool, 50), [9, 20]);
    }

    #[test]
    fn a_copy_from_the_future_drives_no_other_out() {
        let pool = Pool(uuid::Uuid::from_u128(1));
        let names = [5000, 800, 900, 990].map(|at| name(pool, at));
        let times = times(&names, pool, 1000);
        assert_eq!(surplus(&times, 4), [5000]);
        assert!(!is_due(&times, 1000, Duration::from_secs(100)));
    }

    #[test]
    fn nobody_switches_off_the_copies_of_a_service_in_memory() {
        let none = DumpSchedule { folder: String::new(), ..DumpSchedule::default() };
        let kept = DumpSchedule { every: EVERY_IN_MEMORY, ..DumpSchedule::default() };
        assert_eq!(none.in_memory(), kept);
        let often = DumpSchedule { folder: "/x".into(), every: Duration::from_secs(60), kept: 3 };
        assert_eq!(often.in_memory(), often);
    }

    #[test]
    fn the_newest_stay() {
        assert_eq!(surplus(&[1, 2, 3], 3), [1]);
        assert!(surplus(&[1, 2], 3).is_empty());
        assert_eq!(surplus(&[1, 2], 0), [1, 2]);
    }

    #[test]
    fn one_is_due_when_the_last_is_old() {
        let day = Duration::from_secs(100);
        let due = |times: &[u64]| is_due(times, 1000, day);
        assert_eq!(
            (due(&[]), due(&[900]), due(&[100, 901]), due(&[2000])),
            (true, true, false, true)
        );
    }
}
