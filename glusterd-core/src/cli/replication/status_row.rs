//! One brick's row of `volume geo-replication status`, and of `get-state`.
//!
//! Pure, but for the time zone. Facts: `gsyncdstatus.py`, `gf_gsync_status_t` in libglusterfs (v10.3).

use crate::model::{Brick, ReplicationSession, ReplicationState, Volume};
use crate::supervise::{BrickWorker, SessionTrouble};
use chrono::{DateTime, Local};

const NONE: &str = "N/A";
const ACTIVE: &str = "Active";
/// Stock has no row for a node that is away, and its tools put in one with this word. With any other they take a checkpoint for
/// complete without that brick's files.
const OFFLINE: &str = "Offline";
const NODE_SILENT: &str = "No news from node";
/// Bytes of each text on the wire, and of the brick's path.
const TEXT_BYTES: usize = 255;
const PATH_BYTES: usize = 4096;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusRow {
    pub node: String,
    pub primary: String,
    pub brick: String,
    pub secondary_user: String,
    pub secondary: String,
    pub secondary_node: String,
    pub status: String,
    pub crawl_status: String,
    pub last_synced: ShownTime,
    /// Entries, data, metadata, failures.
    pub counts: [String; 4],
    pub checkpoint_time: ShownTime,
    pub checkpoint_completed: String,
    pub checkpoint_completion_time: ShownTime,
    pub brick_host_uuid: String,
    pub key: String,
    /// The whole value in the volume's `info`.
    pub session: String,
}

/// In the node's time zone, and in UTC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShownTime {
    pub local: String,
    pub utc: String,
    pub unix_time_s: Option<u64>,
}

impl ShownTime {
    /// 0 is none.
    fn of(unix_time_s: u64) -> ShownTime {
        const FORM: &str = "%Y-%m-%d %H:%M:%S";
        let time = i64::try_from(unix_time_s).ok().filter(|time| *time > 0);
        match time.and_then(|time| DateTime::from_timestamp(time, 0)) {
            Some(time) => ShownTime {
                local: time.with_timezone(&Local).format(FORM).to_string(),
                utc: time.format(FORM).to_string(),
                unix_time_s: Some(unix_time_s),
            },
            None => ShownTime { local: NONE.to_owned(), utc: NONE.to_owned(), unix_time_s: None },
        }
    }
}

impl StatusRow {
    /// `worker`: what its node says, if it does. `secondary`: as typed, or as a URL.
    pub fn new(
        volume: &Volume,
        session: &ReplicationSession,
        brick: &Brick,
        worker: Option<&BrickWorker>,
        secondary: &str,
    ) -> StatusRow {
        let trouble = Some(NODE_SILENT.to_owned());
        let unheard = BrickWorker { trouble, ..BrickWorker::default() };
        let status =
            worker.map_or_else(|| OFFLINE.to_owned(), |worker| status(volume, session, worker));
        let worker = worker.unwrap_or(&unheard);
        let report = &worker.report;
        let is_active = status == ACTIVE;
        let if_active = |text: &str| if is_active { text.to_owned() } else { NONE.to_owned() };
        let time_if_active = |time: u64| ShownTime::of(if is_active { time } else { 0 });
        let checkpoint = SessionCheckpoint::of(session, worker);
        let counts = [report.entry, report.data, report.meta, report.failures];
        let has_node = is_active || status == "Passive";
        // Stock has nothing to say there, and scripts look at the word before it.
        let trouble = worker.trouble.clone().filter(|_| session.state == ReplicationState::Started);
        StatusRow {
            // GlusterFS's scheduler finds the rows of bricks by it.
            node: brick.host.clone(),
            primary: volume.name.to_string(),
            brick: brick.path.clone(),
            secondary_user: session.secondary.login().to_owned(),
            secondary: secondary.to_owned(),
            secondary_node: if has_node { report.secondary_node.clone() } else { NONE.to_owned() },
            crawl_status: match trouble {
                // Workers that lose files seem well; every other trouble is over once they work.
                Some(trouble) if !has_node || SessionTrouble::goes_unnoticed(&trouble) => trouble,
                _ => if_active(&report.crawl_status),
            },
            last_synced: time_if_active(report.last_synced),
            counts: counts.map(|count| if_active(&count.to_string())),
            checkpoint_time: time_if_active(checkpoint.time),
            checkpoint_completed: if_active(checkpoint.completed),
            checkpoint_completion_time: match (is_active, ShownTime::of(checkpoint.completion)) {
                (true, time) => time,
                (false, time) => ShownTime { utc: NONE.to_owned(), ..time },
            },
            brick_host_uuid: brick.node.to_string(),
            key: format!("secondary{}", session.number),
            session: session.info_text(),
            status,
        }
    }

    /// As the CLI reads it: texts of fixed length, filled with zeros.
    pub fn to_bytes(&self) -> Vec<u8> {
        let [entry, data, meta, failures] = &self.counts;
        let rest = [
            &self.secondary_user,
            &self.secondary,
            &self.secondary_node,
            &self.status,
            &self.crawl_status,
            &self.last_synced.local,
            &self.last_synced.utc,
            entry,
            data,
            meta,
            failures,
            &self.checkpoint_time.local,
            &self.checkpoint_time.utc,
            &self.checkpoint_completed,
            &self.checkpoint_completion_time.local,
            &self.checkpoint_completion_time.utc,
            &self.brick_host_uuid,
            &self.key,
            &self.session,
        ];
        let mut out = Vec::with_capacity(PATH_BYTES + 21 * TEXT_BYTES);
        put(&mut out, &self.node, TEXT_BYTES);
        put(&mut out, &self.primary, TEXT_BYTES);
        put(&mut out, &self.brick, PATH_BYTES);
        rest.into_iter().for_each(|text| put(&mut out, text, TEXT_BYTES));
        out
    }
}

fn put(out: &mut Vec<u8>, text: &str, length: usize) {
    // The last byte ends it.
    let text = &text.as_bytes()[..text.len().min(length - 1)];
    out.extend_from_slice(text);
    out.resize(out.len() + length - text.len(), 0);
}

/// The state that was asked for, unless it is to run: then that of the worker.
fn status(volume: &Volume, session: &ReplicationSession, worker: &BrickWorker) -> String {
    match session.state {
        ReplicationState::Started if volume.is_started() => worker.state().to_owned(),
        ReplicationState::Started => ReplicationState::Stopped.text().to_owned(),
        state => state.text().to_owned(),
    }
}

struct SessionCheckpoint {
    time: u64,
    completed: &'static str,
    completion: u64,
}

impl SessionCheckpoint {
    /// What the worker has noted may be of an earlier one.
    fn of(session: &ReplicationSession, worker: &BrickWorker) -> SessionCheckpoint {
        let report = &worker.report;
        let time = session.setting("checkpoint").and_then(|text| text.parse().ok()).unwrap_or(0);
        let (completed, completion) = match time {
            0 => (NONE, 0),
            time if time == report.checkpoint_time => {
                let is_reached = report.checkpoint_completed == "Yes";
                (if is_reached { "Yes" } else { "No" }, report.checkpoint_completion_time)
            }
            time if time <= report.last_synced => ("Yes", report.last_synced),
            _ => ("No", 0),
        };
        SessionCheckpoint { time, completed, completion }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::WorkerReport;
    use crate::supervise::sample;

    fn row(change: impl FnOnce(&mut ReplicationSession, &mut BrickWorker)) -> StatusRow {
        let volume = sample::volume("gv", &["/mnt/bricks/g"]);
        let mut session = sample::session("node3::sv");
        session.state = ReplicationState::Started;
        let report = WorkerReport {
            secondary_node: String::new(),
            worker_status: ACTIVE.into(),
            crawl_status: "Changelog Crawl".into(),
            last_synced: 1_700_000_000,
            ..WorkerReport::default()
        };
        let mut worker = BrickWorker { runs: true, report, ..BrickWorker::default() };
        change(&mut session, &mut worker);
        StatusRow::new(&volume, &session, &volume.bricks[0], Some(&worker), "node3::sv")
    }

    #[test]
    fn words_of_each_state() {
        let check = |change: fn(&mut ReplicationSession, &mut BrickWorker), want: [&str; 4]| {
            let row = row(change);
            let utc = row.last_synced.utc.as_str();
            assert_eq!([&*row.status, &*row.crawl_status, utc, &*row.secondary_node], want);
        };
        check(|_, _| {}, ["Active", "Changelog Crawl", "2023-11-14 22:13:20", ""]);
        check(|_, one| one.report.worker_status = "Passive".into(), ["Passive", NONE, NONE, ""]);
        check(|one, _| one.state = ReplicationState::Paused, ["Paused", NONE, NONE, NONE]);
        check(|one, _| one.state = ReplicationState::Created, ["Created", NONE, NONE, NONE]);
        check(|_, one| one.runs = false, ["Faulty", NONE, NONE, NONE]);
        check(
            |_, one| {
                one.report.worker_status = "Initializing...".into();
                one.trouble = Some("See gsyncd.log".into());
            },
            ["Faulty", "See gsyncd.log", NONE, NONE],
        );
        check(
            |_, one| {
                one.report.worker_status = "Faulty".into();
                one.trouble = Some("SSH key not accepted".into());
            },
            ["Faulty", "SSH key not accepted", NONE, NONE],
        );
        check(
            |_, one| one.trouble = Some("Files may arrive empty".into()),
            ["Active", "Files may arrive empty", "2023-11-14 22:13:20", ""],
        );
        check(
            |_, one| one.trouble = Some("Clock is off".into()),
            ["Active", "Clock is off", "2023-11-14 22:13:20", ""],
        );
    }

    #[test]
    fn a_node_that_is_away_has_not_stopped_its_session() {
        let volume = sample::volume("gv", &["/mnt/bricks/g"]);
        let mut session = sample::session("node3::sv");
        session.state = ReplicationState::Started;
        let row = StatusRow::new(&volume, &session, &volume.bricks[0], None, "node3::sv");
        assert_eq!([row.status, row.crawl_status], ["Offline", "No news from node"]);
    }

    #[test]
    fn a_checkpoint_is_reached_when_everything_before_it_has_arrived() {
        let check = |at: &str, status: &'static str, want: [&str; 3]| {
            let row = row(|session, worker| {
                session.set("checkpoint", Some(at));
                worker.report.worker_status = status.into();
            });
            let (time, done) = (row.checkpoint_time.utc, row.checkpoint_completion_time.utc);
            assert_eq!([&*time, &*row.checkpoint_completed, &*done], want);
        };
        let (before, at) = ("2023-11-14 22:13:10", "2023-11-14 22:13:20");
        check("1699999990", ACTIVE, [before, "Yes", at]);
        check("1700000001", ACTIVE, ["2023-11-14 22:13:21", "No", NONE]);
        check("1699999990", "Passive", [NONE, NONE, NONE]);
    }

    #[test]
    fn the_clis_record() {
        let bytes = row(|_, _| {}).to_bytes();
        assert_eq!(bytes.len(), 9451);
        let text = |at: usize| {
            let end = bytes[at..].iter().position(|byte| *byte == 0).unwrap();
            std::str::from_utf8(&bytes[at..at + end]).unwrap()
        };
        assert_eq!((text(255), text(510), text(510 + 4096)), ("gv", "/mnt/bricks/g", "root"));
        assert_eq!(text(9451 - 510), "secondary1");
    }
}
