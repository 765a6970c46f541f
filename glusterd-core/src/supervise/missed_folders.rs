//! Whether a rebalance process may have passed over folders without counting a failure.
//!
//! It lists folders from one set alone: the first of those that it has reached in the earliest second. A set that was added lacks the
//! folders that nobody has looked up since, and the first set of a volume is its oldest one. Only the log tells when a set was reached.
//! Facts: xlators/cluster/dht/src/dht-helper.c:862, dht-common.c:6827 (v10.3; the same in v11.1).

use super::crash_report::STARTS;
use super::supervisor::Supervisor;
use crate::host::Host;
use crate::model::{Brick, Volume};
use chrono::{NaiveDateTime, TimeDelta};
use std::collections::BTreeMap;
use std::io;

/// The log is read backwards in parts. Of a process that has written more than all of them hold, nothing is known.
const PART_BYTES: u64 = 2 << 20;
const PARTS_MAX: usize = 32;
/// On a busy machine a set counts as reached so much later than its line in the log, though before the work begins.
const NOTICE_TIME: TimeDelta = TimeDelta::milliseconds(250);
/// The clock that the process takes the seconds from is behind that of its log by a tick of the kernel.
const TICK: TimeDelta = TimeDelta::milliseconds(10);
/// If the work begins so long after a set was reached, the process has waited for a silent brick.
const SILENCE_TIME: TimeDelta = TimeDelta::seconds(2);
/// In the line with which the work begins, once all sets have answered or been given up.
const BEGINS: &str = "gf_defrag_start_crawl using commit hash";

/// Whether another set may count as reached before the first one, by what a process has logged. Where that does not tell, none does.
fn is_first_set_late(volume: &Volume, log: &str) -> bool {
    let Some(begun) = log.lines().find(|line| line.contains(BEGINS)).and_then(time_of) else {
        return false;
    };
    let mut connected = BTreeMap::new();
    for (id, time) in log.lines().take_while(|line| !line.contains(BEGINS)).filter_map(connection) {
        connected.entry(id).or_insert(time);
    }
    // A set counts when all its bricks have answered. Of one that has refused, the log has no such line.
    let times =
        |set: &[Brick]| Vec::from_iter(set.iter().map(|it| connected.get(&*it.id).copied()));
    let sets = Vec::from_iter(volume.bricks.chunks(volume.layout.leaf()).map(times));
    let Some((first, others)) = sets.split_first() else { return false };
    let Some(reached) = first.iter().flatten().max() else { return false };
    let latest_second = begun.min(*reached + NOTICE_TIME).and_utc().timestamp();
    let is_sooner = |other: &Vec<Option<NaiveDateTime>>| {
        let Some(at) = other.iter().flatten().max() else { return false };
        let has_waited =
            first.contains(&None) && !other.contains(&None) && begun - *at >= SILENCE_TIME;
        has_waited || (*at - TICK).and_utc().timestamp() < latest_second
    };
    others.iter().any(is_sooner)
}

/// Of a line like `[2027-01-01 04:05:18.774707 +0000] I …`.
fn time_of(line: &str) -> Option<NaiveDateTime> {
    Some(NaiveDateTime::parse_and_remainder(line, "[%F %T%.f").ok()?.0)
}

/// The id of the brick and the time, of a line with `0-v-client-1: Connected, attached to remote volume`.
fn connection(line: &str) -> Option<(&str, NaiveDateTime)> {
    let (before, _) = line.split_once(": Connected, attached")?;
    Some((before.rsplit_once(" 0-")?.1, time_of(line)?))
}

impl Supervisor {
    /// Before a rebalance process is launched.
    pub(super) async fn note_rebalance_log(&self, volume: &Volume) {
        let read = self.host.read_part(&self.host.dirs().rebalance_log(&volume.name), 0, 0).await;
        let mut lengths = self.rebalance_log_lengths.lock();
        match read {
            Ok((length, _)) => lengths.insert(volume.name.clone(), length),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                lengths.insert(volume.name.clone(), 0)
            }
            Err(_) => lengths.remove(&volume.name),
        };
    }

    /// Of the volume's last rebalance process on this node. If its start cannot be found in its log, the daemon's log says so.
    pub async fn may_have_missed_folders(&self, volume: &Volume) -> bool {
        let log = self.host.dirs().rebalance_log(&volume.name);
        let launched_at = self.rebalance_log_lengths.lock().get(&volume.name).copied();
        match from_start(&*self.host, &log, launched_at).await {
            Ok(lines) => is_first_set_late(volume, &lines),
            Err(error) => {
                tracing::warn!(log, %error, "it is not known whether the rebalance process sees all folders");
                false
            }
        }
    }
}

/// The first lines of the process that was launched when its log had `length` bytes. Later lines name folders, whose names can pose as
/// another start. So the last start is searched for only if another daemon has launched the process, or the log was rotated.
async fn from_start(host: &dyn Host, log: &str, length: Option<u64>) -> io::Result<String> {
    if let Some(length) = length {
        let (_, part) = host.read_part(log, length, PART_BYTES).await?;
        if let Some((_, lines)) = String::from_utf8_lossy(&part).split_once(STARTS) {
            return Ok(lines.to_owned());
        }
    }
    from_last_start(host, log).await
}

/// The first lines of the last process in a log.
async fn from_last_start(host: &dyn Host, log: &str) -> io::Result<String> {
    let (mut end, _) = host.read_part(log, 0, 0).await?;
    for _ in 0..PARTS_MAX {
        let begin = end.saturating_sub(PART_BYTES);
        // Parts overlap, so that the lines which follow a start are whole.
        let (_, part) = host.read_part(log, begin, 2 * PART_BYTES).await?;
        if let Some((_, lines)) = String::from_utf8_lossy(&part).rsplit_once(STARTS) {
            return Ok(lines.to_owned());
        }
        if begin == 0 {
            break;
        }
        end = begin;
    }
    Err(io::Error::other("its start is not in the log"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::fake::FakeHost;
    use crate::supervise::sample::volume;
    use std::collections::BTreeSet;

    /// Two sets of two copies. `times`: the second in which each brick was reached, or `-`; then that in which the work began.
    fn check(times: &str, is_late: bool) {
        let mut volume = volume("v", &["/a", "/b"]);
        volume.bricks.extend(volume.bricks.clone());
        volume.bricks.iter_mut().enumerate().for_each(|(at, it)| it.id = format!("v-client-{at}"));
        let line = |(at, time)| match at {
            4 => format!(
                "[2027-01-01 04:05:{time} +0000] I [dht-rebalance.c:4304] 0-v-dht: {BEGINS} 7\n"
            ),
            _ => format!(
                "[2027-01-01 04:05:{time} +0000] I [MSGID: 114046] [client-handshake.c:856:client_setvolume_cbk] 0-v-client-{at}: \
                 Connected, attached to remote volume [{{conn-name=v-client-{at}}}]\n"
            ),
        };
        let lines =
            BTreeSet::from_iter(times.split(' ').enumerate().filter(|it| it.1 != "-").map(line));
        assert_eq!(is_first_set_late(&volume, &String::from_iter(lines)), is_late, "{times}");
    }

    #[tokio::test]
    async fn the_last_start_is_found_in_a_long_log() {
        let (host, work) = (FakeHost::new(1), "x".repeat(5 << 20));
        let check = async |log: String, want: Option<&str>| {
            host.write("/log", log.as_bytes()).await.unwrap();
            let found = from_last_start(&host, "/log").await.ok();
            assert_eq!(found.as_ref().map(|it| &it[..5]), want);
        };
        check(format!("{STARTS} old\n{work}{STARTS} new\n{work}"), Some(" new\n")).await;
        check(work, None).await;
    }

    #[test]
    fn whole_seconds_decide_which_set_is_listed() {
        check("18.100 18.900 18.020 18.050 18.910", false);
        check("18.100 19.001 18.990 18.995 19.010", true);
        check("18.100 19.021 18.990 19.020 19.030", false);
        check("18.100 18.999 18.500 18.600 19.010", true);
        check("20.100 - 18.500 - 20.110", true);
        check("- - - - -", false);
    }

    #[test]
    fn a_set_may_count_for_another_second_than_its_line_says() {
        // By the process's clock the second set was reached in second 18.
        check("18.100 19.006 18.990 19.002 19.010", true);
        // The thread of the first set may have waited for a processor, also if it has logged first.
        check("18.100 18.900 18.500 18.600 19.050", true);
        check("18.100 18.900 18.500 18.950 19.050", true);
        check("18.100 18.200 18.500 18.600 19.050", false);
    }

    #[test]
    fn a_brick_that_is_silent_holds_its_set_up_and_one_that_refuses_does_not() {
        check("18.100 - 18.500 18.600 28.100", true);
        check("18.100 - 18.500 - 28.100", false);
        check("18.100 - 18.500 18.600 18.610", false);
        // It has come back.
        check("18.100 50.000 18.500 18.600 18.610", false);
    }
}
