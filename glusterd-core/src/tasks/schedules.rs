//! Takes the snapshots that volumes ask for by `user.snapshots`, and deletes those that are too many.
//!
//! For whoever leads the pool's upkeep, so that no node is special. What has been taken is seen from the snapshots
//! themselves: a leader that is new goes on where the last one was.

use crate::cli::{ROWS, SnapshotLimits, auto_deleted};
use crate::health::LateSnapshot;
use crate::host::{Host, OperatorEvent};
use crate::model::{
    Refusal, SCHEDULE, SCHEDULED, SnapshotName, SnapshotSchedule, Volume, VolumeName,
    VolumeSnapshot,
};
use crate::ops::{Conditional, Engine};
use crate::rpc::Dict;
use crate::store::View;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

/// Between two looks at the clock.
const LOOK: Duration = Duration::from_secs(20);
const CLOCKS_APART_S: u64 = 60;
/// What has failed is tried again after this: a brick may be up by then.
const AGAIN: Duration = Duration::from_secs(60);

const SNAP: u32 = 39;
const CREATE: u32 = 1;
const DELETE: u32 = 2;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum ScheduledWork {
    /// Volume, and the snapshot's name before the time of its making.
    Take(String, String),
    Delete(SnapshotName),
}

impl ScheduledWork {
    /// As the CLI would ask for it.
    fn request(&self) -> Dict {
        let mut request = Dict::new();
        match self {
            ScheduledWork::Take(volume, name) => {
                request.set_int("type", CREATE);
                request.set_str("snapname", name);
                request.set_str("volname1", volume);
                request.set_str("description", SCHEDULED);
            }
            ScheduledWork::Delete(name) => {
                request.set_int("type", DELETE);
                request.set_str("snapname", name.as_str());
            }
        }
        request
    }
}

fn schedule_of(volume: &Volume) -> Option<SnapshotSchedule> {
    SnapshotSchedule::parse(volume.options.value(SCHEDULE)?).ok().filter(|_| volume.is_started())
}

/// Whether a schedule has taken it under `name`, which is that of [`ScheduledWork::Take`].
fn is_taken_as(snapshot: &VolumeSnapshot, name: &str) -> bool {
    snapshot.name.as_str().starts_with(&format!("{name}_GMT-"))
        && snapshot.description.as_deref() == Some(SCHEDULED)
}

/// What a volume's schedule asks for now.
fn due(view: &View, volume: &Volume, now_s: u64) -> Vec<ScheduledWork> {
    let Some(schedule) = schedule_of(volume) else { return Vec::new() };
    let all = view.snapshots_of(Some(volume.name.as_str()));
    let most = usize::try_from(SnapshotLimits::of(view, volume).hard).unwrap_or(usize::MAX);
    let (mut work, mut count) = (Vec::new(), all.len());
    for (interval, kept) in schedule.iter() {
        let name = format!("{}_{interval}", volume.name);
        let mut taken: Vec<_> = all.iter().filter(|one| is_taken_as(one, &name)).collect();
        // One from the future is from before the clock was set right. As the newest it would drive out what is taken now,
        // which would be due again at once.
        let until = (now_s + CLOCKS_APART_S) * 1000;
        taken.sort_by_key(|one| one.created_ms <= until);
        let surplus = taken.len().saturating_sub(kept);
        let old = taken[..surplus].iter().map(|one| ScheduledWork::Delete(one.name.clone()));
        work.extend(old);
        count -= surplus;
        let present = interval.begin_s(now_s) * 1000..=until;
        if !taken.iter().any(|one| present.contains(&one.created_ms)) {
            // At the volume's limit the oldest one makes room, but never the last: taking the next one may fail.
            // Above the limit it would make none.
            if let [oldest, _, ..] = &taken[surplus..]
                && count == most
            {
                work.push(ScheduledWork::Delete(oldest.name.clone()));
                count -= 1;
            }
            count += usize::from(count < most);
            work.push(ScheduledWork::Take(volume.name.to_string(), name));
        }
    }
    work
}

/// For a snapshot that is due.
///
/// # Errors
/// `auto-delete` leaves less than one for each interval, and would delete one that is due again at once. Snapshots would be taken
/// without end, and none be older than a minute.
fn refuse_endless_takes(view: &View, volume: &Volume, now_s: u64) -> Result<(), Refusal> {
    let Some((schedule, oldest)) = schedule_of(volume).zip(auto_deleted(view, volume)) else {
        return Ok(());
    };
    let (soft, intervals) = (SnapshotLimits::of(view, volume).soft, schedule.iter().count());
    let is_present = schedule.iter().any(|(interval, _)| {
        is_taken_as(oldest, &format!("{}_{interval}", volume.name))
            && oldest.created_ms >= interval.begin_s(now_s) * 1000
    });
    if !is_present || soft >= intervals as u64 {
        return Ok(());
    }
    Err(Refusal::staged(format!(
        "The schedule needs {intervals} snapshots, and auto-delete keeps {soft}. Raise the limits: gluster snapshot config"
    )))
}

/// What has failed: when it was tried last, and why.
type FailedWork = HashMap<ScheduledWork, (Instant, String)>;

/// Snapshots that are due and could not be taken.
fn late(failed: &FailedWork) -> Vec<LateSnapshot> {
    let one = |(work, (_, why)): (&ScheduledWork, &(Instant, String))| match work {
        ScheduledWork::Take(volume, name) => {
            Some(LateSnapshot { volume: volume.clone(), name: name.clone(), why: why.clone() })
        }
        ScheduledWork::Delete(_) => None,
    };
    let mut late: Vec<LateSnapshot> = failed.iter().filter_map(one).collect();
    late.sort_unstable();
    late
}

/// Runs for ever, while this node leads. `tell`: which ones are late.
pub(super) async fn keep_schedules(
    engine: &Arc<Engine>,
    host: &Arc<dyn Host>,
    tell: &watch::Sender<Vec<LateSnapshot>>,
) {
    let mut failed = FailedWork::new();
    loop {
        sleep(LOOK).await;
        let (view, now_s) = (engine.store().view(), host.unix_time_s());
        let each = view.volumes.values().flat_map(|volume| {
            due(&view, volume, now_s).into_iter().map(|work| (volume.name.clone(), work))
        });
        let due: Vec<_> = each.collect();
        failed.retain(|work, _| due.iter().any(|(_, it)| it == work));
        for (volume, work) in due {
            let before = failed.get(&work);
            if before.is_some_and(|(at, _)| at.elapsed() < AGAIN) {
                continue;
            }
            // In a task of its own: who leads no more must not leave a command half-way, and writers waiting.
            let (engine, one, host_now) = (engine.clone(), work.clone(), host.clone());
            let done =
                tokio::spawn(async move { run(&engine, &*host_now, &volume, &one).await }).await;
            let done = done.unwrap_or_else(|error| Err(error.to_string()));
            let Some(done) = done.transpose() else {
                failed.remove(&work);
                continue;
            };
            let is_known = before.is_some_and(|(_, known)| done.as_ref().err() == Some(known));
            if let Some(event) = news(&work, &done).filter(|_| !is_known) {
                host.tell_operators(&event);
            }
            match done {
                Ok(_) => drop(failed.remove(&work)),
                Err(why) => {
                    if !is_known {
                        tracing::warn!(?work, why, "a snapshot by schedule");
                    }
                    failed.insert(work, (Instant::now(), why));
                }
            }
        }
        let late = late(&failed);
        tell.send_if_modified(|told| {
            let is_new = *told != late;
            *told = late;
            is_new
        });
    }
}

/// What the CLI tells operators when somebody types the command.
fn news(work: &ScheduledWork, done: &Result<Dict, String>) -> Option<OperatorEvent> {
    let id = |reply: &Dict| Uuid::parse_str(reply.str("snapuuid")?).ok();
    Some(match (work, done) {
        (ScheduledWork::Take(volume, _), Ok(reply)) => OperatorEvent::SnapshotCreated {
            snapshot: SnapshotName::parse(reply.str("snapname")?)?,
            volume: VolumeName::parse(volume)?,
            id: id(reply)?,
        },
        (ScheduledWork::Take(volume, name), Err(why)) => OperatorEvent::SnapshotCreateFailed {
            snapshot: name.clone(),
            volume: VolumeName::parse(volume)?,
            why: why.clone(),
        },
        (ScheduledWork::Delete(name), Ok(reply)) => {
            OperatorEvent::SnapshotDeleted(name.clone(), id(reply)?)
        }
        (ScheduledWork::Delete(_), Err(_)) => return None,
    })
}

/// The reply, as the CLI would get it. `None`: the work is not due any more. Earlier work can take minutes, in which an administrator
/// changes the schedule or a former leader finishes the same snapshot.
async fn run(
    engine: &Engine,
    host: &dyn Host,
    volume: &VolumeName,
    work: &ScheduledWork,
) -> Result<Option<Dict>, String> {
    let request = work.request();
    let row = ROWS.iter().find(|row| row.procedure == SNAP).ok_or("there are no snapshots")?;
    let operation = (row.parse)(&request).map_err(|refusal| refusal.text)?;
    let not_due = Refusal::staged("The schedule does not ask for it any more");
    let condition = |view: &View| {
        let now_s = host.unix_time_s();
        let volume = view.volumes.get(volume).filter(|it| due(view, it, now_s).contains(work));
        let volume = volume.ok_or_else(|| not_due.clone())?;
        match work {
            ScheduledWork::Take(..) => refuse_endless_takes(view, volume, now_s),
            ScheduledWork::Delete(_) => Ok(()),
        }
    };
    let mut reply = request.clone();
    match engine.run(&Conditional { operation, condition }, &mut reply).await {
        Ok(_) => Ok(Some(reply)),
        Err(refusal) if refusal == not_due => Ok(None),
        Err(refusal) => Err(refusal.text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::AUTO_DELETE;
    use crate::supervise::sample;

    const HOUR_S: u64 = 3600;
    /// Wednesday, 2026-12-23 12:34:56.
    const NOW_S: u64 = 1_798_029_296;

    /// `taken`: names, and how many seconds ago.
    fn check(schedule: &str, taken: &[(&str, u64)], want: &[&str]) {
        check_below(256, schedule, taken, want);
    }

    /// Makes it in the view.
    fn take(view: &mut View, name: &str, at_s: u64) {
        let description = Some(SCHEDULED.to_owned());
        let snapshot =
            VolumeSnapshot { created_ms: at_s * 1000, description, ..sample::snapshot(name, "v") };
        Arc::make_mut(&mut view.snapshots).insert(snapshot.name.clone(), Arc::new(snapshot));
    }

    fn scheduled(schedule: &str) -> Volume {
        let mut volume = sample::volume("v", &["/b"]);
        volume.options.set(SCHEDULE, schedule);
        volume
    }

    /// Those that are there were taken at these times: one more is taken, and then none at this time.
    fn check_clock(now_s: u64, taken_s: &[u64], left_s: &[u64]) {
        let (volume, mut view) = (scheduled("hourly=2"), View::alone(sample::ME));
        let name = |at: u64| format!("v_hourly_GMT-{at}");
        taken_s.iter().for_each(|at| take(&mut view, &name(*at), *at));
        for _ in 0..9 {
            for work in due(&view, &volume, now_s) {
                match work {
                    ScheduledWork::Take(..) => take(&mut view, &name(now_s), now_s),
                    ScheduledWork::Delete(name) => {
                        drop(Arc::make_mut(&mut view.snapshots).remove(&name))
                    }
                }
            }
        }
        let left = view.snapshots_of(None).into_iter().map(|one| one.created_ms / 1000);
        assert!(left.eq(left_s.iter().copied()), "at {now_s}: {:?}", view.snapshots.keys());
        assert_eq!(due(&view, &volume, now_s), [], "at {now_s}");
    }

    #[test]
    fn a_wrong_clock_makes_no_snapshots_come_and_go() {
        const YEAR_S: u64 = 365 * 24 * HOUR_S;
        // The battery is empty.
        check_clock(9, &[NOW_S - 2 * HOUR_S, NOW_S - HOUR_S], &[9, NOW_S - HOUR_S]);
        // It was ahead for a while.
        let ahead = [NOW_S + YEAR_S, NOW_S + YEAR_S + HOUR_S];
        check_clock(NOW_S, &ahead, &[NOW_S, ahead[1]]);
    }

    /// `most`: snapshots that the volume may have.
    fn check_below(most: u64, schedule: &str, taken: &[(&str, u64)], want: &[&str]) {
        let mut volume = scheduled(schedule);
        volume.snap_max_hard_limit = most;
        let mut view = View::alone(sample::ME);
        for (name, ago_s) in taken {
            take(&mut view, &format!("{name}_GMT-{ago_s}"), NOW_S - ago_s);
        }
        let shown = |work: ScheduledWork| match work {
            ScheduledWork::Take(_, name) => format!("+{name}"),
            ScheduledWork::Delete(name) => format!("-{name}"),
        };
        let due: Vec<String> = due(&view, &volume, NOW_S).into_iter().map(shown).collect();
        assert_eq!(due, want, "{schedule} {taken:?}");
    }

    #[test]
    fn one_is_taken_in_each_interval_and_the_newest_are_kept() {
        check("hourly=2,daily=1", &[], &["+v_hourly", "+v_daily"]);
        check("hourly=2", &[("v_hourly", 60)], &[]);
        check("hourly=2", &[("v_hourly", HOUR_S)], &["+v_hourly"]);
        check("daily=2", &[("v_daily", 12 * HOUR_S)], &[]);
        check("hourly=2", &[("v_daily", 60), ("mine", 9)], &["+v_hourly"]);
        let three = [("v_hourly", 60), ("v_hourly", HOUR_S), ("v_hourly", 2 * HOUR_S)];
        check("hourly=2", &three, &["-v_hourly_GMT-7200"]);
        check("nonsense", &[], &[]);
    }

    /// `gluster snapshot create v_daily v` gives such names.
    #[test]
    fn snapshots_that_were_taken_by_hand_stay() {
        let mut view = View::alone(sample::ME);
        for day in 1..4 {
            let snapshot = Arc::new(sample::snapshot(&format!("v_daily_GMT-{day}"), "v"));
            Arc::make_mut(&mut view.snapshots).insert(snapshot.name.clone(), snapshot);
        }
        let take = ScheduledWork::Take("v".into(), "v_daily".into());
        assert_eq!(take.request().str("description"), Some(SCHEDULED));
        assert_eq!(due(&view, &scheduled("daily=1"), NOW_S), [take]);
    }

    #[test]
    fn at_the_limit_the_oldest_makes_room() {
        let hours = |ago: &[u64]| -> Vec<(&str, u64)> {
            ago.iter().map(|hours| ("v_hourly", hours * HOUR_S)).collect()
        };
        check_below(3, "hourly=9", &hours(&[3, 2]), &["+v_hourly"]);
        check_below(3, "hourly=9", &hours(&[3, 2, 1]), &["-v_hourly_GMT-10800", "+v_hourly"]);
        check_below(3, "hourly=9", &hours(&[3, 2, 0]), &[]);
        // What is too many goes in any case, and is room enough.
        check_below(3, "hourly=2", &hours(&[3, 2, 1]), &["-v_hourly_GMT-10800", "+v_hourly"]);
        let others = [("mine", 9), ("mine_too", 8), ("v_hourly", HOUR_S)];
        check_below(3, "hourly=9", &others, &["+v_hourly"]);
        // Of the two that are due the first one has taken the last place.
        let two = [("v_hourly", 2 * HOUR_S), ("v_daily", 49 * HOUR_S), ("v_daily", 25 * HOUR_S)];
        let want = ["+v_hourly", "-v_daily_GMT-176400", "+v_daily"];
        check_below(4, "hourly=9,daily=9", &two, &want);
    }

    #[test]
    fn above_the_limit_none_is_deleted_in_vain() {
        let hours = [1, 2, 3, 4].map(|hours| ("v_hourly", hours * HOUR_S));
        check_below(3, "hourly=9", &hours, &["+v_hourly"]);
        // One that cannot be taken needs no room.
        let two = [("v_hourly", 2 * HOUR_S), ("v_daily", 49 * HOUR_S), ("v_daily", 25 * HOUR_S)];
        check_below(3, "hourly=9,daily=9", &two, &["+v_hourly", "-v_daily_GMT-176400", "+v_daily"]);
    }

    #[test]
    fn schedule_and_auto_delete_do_not_undo_each_other() {
        let is_refused = |hard: u64, taken: &[(&str, u64)]| {
            let mut volume = scheduled("hourly=1,daily=1");
            volume.snap_max_hard_limit = hard;
            let mut view = sample::with_global(View::alone(sample::ME), AUTO_DELETE, "enable");
            for (name, ago_s) in taken {
                take(&mut view, &format!("{name}_GMT-{ago_s}"), NOW_S - ago_s);
            }
            refuse_endless_takes(&view, &volume, NOW_S).is_err()
        };
        assert!(is_refused(2, &[("v_hourly", 60)]));
        assert!(!is_refused(2, &[("v_hourly", HOUR_S)]));
        assert!(!is_refused(3, &[("v_daily", 2 * HOUR_S), ("v_hourly", HOUR_S)]));
    }

    #[test]
    fn operators_hear_of_scheduled_snapshots() {
        let take = ScheduledWork::Take("v".into(), "v_hourly".into());
        let id = Uuid::from_u128(5);
        let reply = [("snapname", "v_hourly_GMT-1".to_owned()), ("snapuuid", id.to_string())];
        let (snapshot, volume) =
            (SnapshotName::parse("v_hourly_GMT-1").unwrap(), sample::name("v"));
        let reply = Ok(reply.into_iter().collect());
        let created = OperatorEvent::SnapshotCreated { snapshot: snapshot.clone(), volume, id };
        assert_eq!(news(&take, &reply), Some(created));
        let deleted = news(&ScheduledWork::Delete(snapshot.clone()), &reply);
        assert_eq!(deleted, Some(OperatorEvent::SnapshotDeleted(snapshot, id)));
        let failed = news(&take, &Err("a brick is down".into()));
        assert!(matches!(failed, Some(OperatorEvent::SnapshotCreateFailed { .. })), "{failed:?}");
    }

    #[test]
    fn what_could_not_be_taken_is_late() {
        let take = ScheduledWork::Take("v".into(), "v_hourly".into());
        let delete = ScheduledWork::Delete(SnapshotName::parse("s").unwrap());
        let failed = [take, delete].map(|work| (work, (Instant::now(), "a brick is down".into())));
        let late = late(&failed.into_iter().collect());
        let named: Vec<_> = late.iter().map(|one| (&*one.volume, &*one.name, &*one.why)).collect();
        assert_eq!(named, [("v", "v_hourly", "a brick is down")]);
    }
}
