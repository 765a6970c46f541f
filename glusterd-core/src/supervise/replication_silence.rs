//! Bricks that do not tell their worker of changes, though it is connected and its status is fine.
//!
//! A brick of 10.3 may lose its worker's registration as that starts; a new start of the session helps, since the
//! worker reads then what it has missed. Seen by what the brick has written down and nobody has fetched.
//!
//! Facts: `changelogs/htime/HTIME.*` of a brick lists its changelogs, each name ending with a zero; those without
//! changes are called `changelog` (features/changelog, v10.3).

use super::disk_reads::disk_of;
use super::replication::LocalSession;
use super::session_trouble::SessionTrouble;
use super::supervisor::Supervisor;
use crate::host::{Command, Dirs, Host};
use crate::model::{Brick, strip_dash_path};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Changes are fetched within seconds. So long nothing may come before a session is started anew.
const PATIENCE: Duration = Duration::from_secs(60);
const BOUND: Duration = Duration::from_secs(5);
/// Some dozens of names.
const END_BYTES: u64 = 8192;

impl Supervisor {
    /// Starts the session's monitor anew if a brick has been silent for too long.
    pub(super) async fn end_silence(&self, local: LocalSession<'_>) {
        let (volume, key) = (local.volume, &local.key());
        let mut is_silent = false;
        for (_, brick) in volume.local_bricks(local.me) {
            is_silent |= self.is_silent(local, brick).await;
        }
        let since = {
            let mut monitors = self.monitors.lock();
            let Some(record) = monitors.get_mut(key) else { return };
            record.unheard = is_silent.then(|| record.unheard.unwrap_or_else(Instant::now));
            record.unheard
        };
        if since.is_none_or(|since| since.elapsed() < PATIENCE) {
            return;
        }
        self.note_trouble(local, Some(SessionTrouble::Unheard));
        let _turn = self.turns.take(&volume.name).await;
        let running = {
            let mut monitors = self.monitors.lock();
            let Some(record) = monitors.get_mut(key) else { return };
            let running = record.running().cloned();
            record.unheard = None;
            // Its end is no riddle.
            record.examined = Some(Instant::now());
            // After a pause that grows, should it not help.
            record.fail(Instant::now());
            running
        };
        let pid = running.map(|process| process.pid);
        if let Err(why) = self.end_monitor(&volume.name, &local.session.secondary, pid).await {
            tracing::warn!(why, "geo-replication");
        }
    }

    async fn is_silent(&self, local: LocalSession<'_>, brick: &Brick) -> bool {
        let report = self.worker_report(local, &brick.path).await;
        if report.worker_status != "Active" || report.crawl_status != "Changelog Crawl" {
            return false;
        }
        let changes = Dirs::session_changes(&local.volume.name, &local.session.secondary);
        let fetched = format!("{changes}/{}/.processing", strip_dash_path(&brick.path));
        // It works on some, and that may take its time.
        if self.host.list(&fetched).await.is_ok_and(|names| !names.is_empty()) {
            return false;
        }
        let read = end_of_list(self.host.clone(), brick.path.clone());
        let end = self
            .disk_reads
            .within(format!("changes of {}", disk_of(local.volume, brick)), BOUND, read)
            .await;
        end.flatten().is_some_and(|end| has_unfetched(&end, report.last_synced))
    }
}

/// The last bytes of the brick's newest list of changelogs.
async fn end_of_list(host: Arc<dyn Host>, brick: String) -> Option<Vec<u8>> {
    let folder = format!("{brick}/.glusterfs/changelogs/htime");
    let names = host.list(&folder).await.ok()?;
    let newest = format!("{folder}/{}", names.iter().rfind(|name| name.starts_with("HTIME."))?);
    let tail = Command::new("tail").args(["-c", &END_BYTES.to_string(), &newest]);
    Some(host.output(&tail, BOUND, END_BYTES).await.ok()?.1)
}

/// Whether the list of changelogs ends with one that the worker has not worked on. For one that it has, it notes the
/// second before the changelog's end as `last_synced`.
fn has_unfetched(end: &[u8], last_synced: u64) -> bool {
    last_change(end).is_some_and(|at| at.saturating_sub(1) > last_synced)
}

/// When the last changelog with changes ended.
fn last_change(end: &[u8]) -> Option<u64> {
    let names = end.rsplit(|byte| *byte == 0).filter_map(|name| std::str::from_utf8(name).ok());
    let mut times = names.filter_map(|name| name.rsplit('/').next()?.strip_prefix("CHANGELOG."));
    times.next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_right_after_the_last_fetched_one_counts() {
        let end = b"/b/CHANGELOG.1700000007\0/b/changelog.1700000009\0";
        assert!(has_unfetched(end, 1_700_000_005));
        assert!(!has_unfetched(end, 1_700_000_006));
    }

    #[test]
    fn the_last_changelog_with_changes() {
        let check = |end: &[u8], want| assert_eq!(last_change(end), want);
        let end =
            b"7/CHANGELOG.17\0/b/2026/12/CHANGELOG.1700000007\0/b/2026/12/changelog.1700000009\0";
        check(end, Some(1_700_000_007));
        check(b"/b/changelog.1700000009\0", None);
        check(b"", None);
    }
}
