//! What the workers of a volume's sessions say of themselves, in files beside the sessions'.
//!
//! Facts: `gsyncdstatus.py` (v10.3), and the files as recorded.

use super::disk_reads::DISK_TIMEOUT;
use super::replication::{LocalSession, SessionKey};
use super::session_trouble::SessionTrouble;
use super::supervisor::Supervisor;
use crate::model::Volume;
use crate::store::View;
use serde::{Deserialize, Serialize};
use std::io::ErrorKind;
use std::time::Duration;
use tokio::time::sleep;

const FILE_BYTES_MAX: u64 = 64 << 10;
/// Between looks at whether a working directory that hangs answers again.
const READ_PAUSE: Duration = Duration::from_secs(1);
/// What stands where nothing is known.
const NONE: &str = "N/A";
const FAULTY: &str = "Faulty";
const INITIALIZING: &str = "Initializing...";

/// The file of a worker; times in seconds since 1970, 0 for none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WorkerReport {
    pub secondary_node: String,
    pub worker_status: String,
    pub crawl_status: String,
    pub last_synced: u64,
    pub entry: u64,
    pub data: u64,
    pub meta: u64,
    pub failures: u64,
    pub checkpoint_completed: String,
    pub checkpoint_time: u64,
    pub checkpoint_completion_time: u64,
}

impl Default for WorkerReport {
    fn default() -> WorkerReport {
        WorkerReport {
            secondary_node: NONE.to_owned(),
            worker_status: NONE.to_owned(),
            crawl_status: NONE.to_owned(),
            last_synced: 0,
            entry: 0,
            data: 0,
            meta: 0,
            failures: 0,
            checkpoint_completed: NONE.to_owned(),
            checkpoint_time: 0,
            checkpoint_completion_time: 0,
        }
    }
}

impl WorkerReport {
    /// `has_failed`: the session's workers have failed before. One that fails at each start says `Initializing...` in between.
    pub(super) fn is_faulty(&self, has_failed: bool) -> bool {
        self.worker_status == FAULTY || (has_failed && self.worker_status == INITIALIZING)
    }
}

/// A brick's part in a session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BrickWorker {
    /// The session's number.
    pub session: u32,
    pub brick: String,
    /// The brick's host, for daemons of former builds. Those send their machine's name.
    pub node: String,
    /// Whether the session's monitor runs.
    pub runs: bool,
    /// Why it does not get on, as far as that is known.
    pub trouble: Option<String>,
    pub report: WorkerReport,
}

impl BrickWorker {
    /// Its state while volume and session are started. Stock's daemon says `Stopped` without a monitor, and GlusterFS's scheduler
    /// takes a checkpoint for complete if no worker is active and none is faulty.
    pub fn state(&self) -> &str {
        let has_failed = self.trouble.as_deref() == Some(SessionTrouble::WorkersFail.words());
        match self.runs && !self.report.is_faulty(has_failed) {
            true => &self.report.worker_status,
            false => FAULTY,
        }
    }
}

impl Supervisor {
    /// Of the bricks on this node, in the order of sessions and bricks.
    pub async fn workers(&self, view: &View, volume: &Volume) -> Vec<BrickWorker> {
        let mut found = Vec::new();
        for local in LocalSession::all(volume, view.me) {
            let (runs, trouble) = self.monitor_seen(&local.key());
            for (_, brick) in volume.local_bricks(view.me) {
                found.push(BrickWorker {
                    session: local.session.number,
                    brick: brick.path.clone(),
                    node: brick.host.clone(),
                    runs,
                    trouble: trouble.clone(),
                    report: self.worker_report(local, &brick.path).await,
                });
            }
        }
        found
    }

    fn monitor_seen(&self, key: &SessionKey) -> (bool, Option<String>) {
        let monitors = self.monitors.lock();
        let Some(record) = monitors.get(key) else { return (false, None) };
        (record.running().is_some(), record.trouble.map(|trouble| trouble.words().to_owned()))
    }

    /// Waits for as long as the working directory hangs. An empty report would be neither active nor faulty, which GlusterFS's scheduler
    /// takes for a complete checkpoint.
    pub(super) async fn worker_report(&self, local: LocalSession<'_>, brick: &str) -> WorkerReport {
        let folder = local.folder(self.host.dirs());
        let path = format!("{folder}/brick_{}.status", quoted_path(brick));
        loop {
            match self.disk_reads.own_file(&self.host, &path, FILE_BYTES_MAX, DISK_TIMEOUT).await {
                Err(error) if error.kind() == ErrorKind::TimedOut => sleep(READ_PAUSE).await,
                text => {
                    return serde_json::from_slice(&text.unwrap_or_default()).unwrap_or_default();
                }
            }
        }
    }
}

/// As in the query of a URL.
fn quoted_path(path: &str) -> String {
    let quoted = |byte: u8| match byte {
        b' ' => "+".to_owned(),
        b'_' | b'.' | b'-' | b'~' => char::from(byte).to_string(),
        byte if byte.is_ascii_alphanumeric() => char::from(byte).to_string(),
        byte => format!("%{byte:02X}"),
    };
    path.bytes().map(quoted).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_texts_of_workers_files() {
        assert_eq!(quoted_path("/mnt/a b/ü_1.x"), "%2Fmnt%2Fa+b%2F%C3%BC_1.x");
        let text = r#"{"secondary_node": "", "worker_status": "Active", "last_synced": 7,
            "last_synced_entry": 0, "crawl_status": "Changelog Crawl", "entry": 0, "data": 0,
            "meta": 0, "failures": 0, "checkpoint_completed": "No", "checkpoint_time": 0,
            "checkpoint_completion_time": 0}"#;
        let report: WorkerReport = serde_json::from_str(text).unwrap();
        assert_eq!((&*report.worker_status, report.last_synced), ("Active", 7));
    }
}
