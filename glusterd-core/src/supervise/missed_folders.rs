//! Whether a rebalance process may have passed over folders without counting a failure.
//!
//! It lists folders from one set alone: the first of those that it has reached in the earliest second. A set that was added lacks the
//! folders that nobody has looked up since, and the first set of a volume is its oldest one. Only the log tells when a set was reached.
//! Facts: xlators/cluster/dht/src/dht-helper.c:862, dht-common.c:6827 (v10.3; the same in v11.1).

use super::supervisor::Supervisor;
use crate::model::{Brick, Volume};
use chrono::{NaiveDateTime, TimeDelta};
use std::collections::BTreeMap;

/// So much of a process's log is read. If its work begins later than that, nothing is known.
const LOG_BYTES_MAX: u64 = 8 << 20;
/// A set counts as reached a moment after its line in the log, which may be in the next second.
const NOTICE_TIME: TimeDelta = TimeDelta::milliseconds(20);
/// If the work begins so long after a set was reached, the process has waited for a silent brick.
const SILENCE_TIME: TimeDelta = TimeDelta::seconds(2);
/// In the line with which the work begins, once all sets have answered or been given up.
const BEGINS: &str = "gf_defrag_start_crawl using commit hash";

/// Whether another set was reached before the first one. `log`: what one process has written. Where that does not tell, it was not.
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
    let is_sooner = |other: &Vec<Option<NaiveDateTime>>| {
        let Some(at) = other.iter().flatten().max() else { return false };
        let has_waited =
            first.contains(&None) && !other.contains(&None) && begun - *at >= SILENCE_TIME;
        has_waited
            || at < reached
                && at.and_utc().timestamp() < (*reached + NOTICE_TIME).and_utc().timestamp()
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
    /// Before the volume's rebalance process is launched.
    pub(super) async fn note_rebalance_log(&self, volume: &Volume) {
        let found = self.host.read_part(&self.host.dirs().rebalance_log(&volume.name), 0, 0).await;
        self.rebalance_logs
            .lock()
            .insert(volume.name.clone(), found.map_or(0, |(length, _)| length));
    }

    /// Of the last rebalance process that this daemon has launched for the volume.
    pub async fn may_have_missed_folders(&self, volume: &Volume) -> bool {
        let Some(offset) = self.rebalance_logs.lock().get(&volume.name).copied() else {
            return false;
        };
        let log = self.host.dirs().rebalance_log(&volume.name);
        let found = self.host.read_part(&log, offset, LOG_BYTES_MAX).await;
        found.is_ok_and(|(_, log)| is_first_set_late(volume, &String::from_utf8_lossy(&log)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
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

    #[test]
    fn whole_seconds_decide_which_set_is_listed() {
        check("18.100 18.900 18.000 18.050 18.910", false);
        check("18.100 19.001 18.990 18.995 19.010", true);
        check("18.100 19.001 18.990 19.000 19.010", false);
        check("18.100 18.999 18.500 18.600 19.010", true);
        check("20.100 - 18.500 - 20.110", true);
        check("- - - - -", false);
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
