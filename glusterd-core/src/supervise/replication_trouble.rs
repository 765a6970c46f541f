//! Finds out why a session with another site does not get on, and names it: stock's status says `Faulty` alone.
//!
//! What `ssh` has against the session's own key is asked of `ssh`; workers leave it out of their logs.

use super::replication::{LocalSession, SessionKey};
use super::session_trouble::{SessionTrouble, complaint};
use super::supervisor::Supervisor;
use crate::host::Command;
use crate::model::ReplicationState;
use crate::store::View;
use std::time::Duration;
use tokio::time::Instant;

/// Between two looks at a session that does not get on.
const LOOK: Duration = Duration::from_secs(30);
/// Between two looks at rsync, which changes with the installed packages.
const LOOK_AT_RSYNC: Duration = Duration::from_secs(3600);
/// Seconds. Changes are dated by their changelog, and a brick begins a new one this often.
const CLOCK_OFF_MAX_S: u64 = 15;
const BOUND: Duration = Duration::from_secs(20);
const OUTPUT_BYTES_MAX: u64 = 4096;

/// A session of this node that does not replicate as it should.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TroubledSession {
    pub volume: String,
    pub secondary: String,
    pub why: &'static str,
    pub remedy: String,
}

impl Supervisor {
    /// Looks at all sessions that should run here, not too often. `clock_ahead_s`: this node's clock against the
    /// pool's.
    pub async fn examine_sessions(&self, view: &View, clock_ahead_s: i64) {
        let has_bricks = |local: &LocalSession| local.volume.local_bricks(view.me).next().is_some();
        let sessions: Vec<LocalSession> = started(view).filter(has_bricks).collect();
        for local in sessions {
            let is_failing = self.is_failing(local).await;
            let is_clock_off = clock_ahead_s.unsigned_abs() > CLOCK_OFF_MAX_S
                || self.has_synced_future(local).await;
            let trouble = match (is_failing, is_clock_off) {
                (true, _) => match self.trouble_of_login(local).await {
                    Some(Some(SessionTrouble::WorkersFail)) if is_clock_off => {
                        Some(Some(SessionTrouble::ClockOff))
                    }
                    found => found,
                },
                (false, true) => Some(Some(SessionTrouble::ClockOff)),
                (false, false) => self.trouble_of_sync(local).await,
            };
            if let Some(trouble) = trouble {
                self.note_trouble(local, trouble);
            }
            if !is_failing {
                self.end_silence(local).await;
            }
        }
    }

    async fn is_failing(&self, local: LocalSession<'_>) -> bool {
        let key = &local.key();
        let record = self.monitors.lock().get(key).cloned();
        if record.as_ref().is_some_and(|record| record.is_failing(Instant::now())) {
            return true;
        }
        let has_failed = record.is_some_and(|it| it.trouble == Some(SessionTrouble::WorkersFail));
        for (_, brick) in local.volume.local_bricks(local.me) {
            if self.worker_report(local, &brick.path).await.is_faulty(has_failed) {
                return true;
            }
        }
        false
    }

    /// Whether a worker has sent changes of a time that this node's clock has not reached.
    async fn has_synced_future(&self, local: LocalSession<'_>) -> bool {
        for (_, brick) in local.volume.local_bricks(local.me) {
            let synced = self.worker_report(local, &brick.path).await.last_synced;
            if synced.saturating_sub(self.host.unix_time_s()) > CLOCK_OFF_MAX_S {
                return true;
            }
        }
        false
    }

    /// Whether it is time, which it is not again soon.
    fn is_due(&self, key: &SessionKey, pause: Duration) -> bool {
        let mut monitors = self.monitors.lock();
        let Some(record) = monitors.get_mut(key) else { return false };
        let is_due = record.examined.is_none_or(|at| at.elapsed() >= pause);
        if is_due {
            record.examined = Some(Instant::now());
        }
        is_due
    }

    /// `None`: not looked at now.
    async fn trouble_of_login(&self, local: LocalSession<'_>) -> Option<Option<SessionTrouble>> {
        let (session, key) = (local.session, &local.key());
        if !self.is_due(key, LOOK) {
            return None;
        }
        // With another key or a jump host, what this login says would not be what the workers meet.
        if ["ssh-command", "ssh-options"].iter().any(|name| session.setting(name).is_some()) {
            return Some(Some(SessionTrouble::WorkersFail));
        }
        let secret = format!("{}/geo-replication/secret.pem", self.host.dirs().work);
        let port = session.setting("ssh-port").unwrap_or("22");
        let login = format!("{}@{}", session.secondary.login(), session.secondary.host);
        // What it complains of goes to standard error.
        let command = Command::new("sh")
            .args(["-c", r#"exec "$@" 2>&1"#, "sh", "ssh", "-n", "-oBatchMode=yes"])
            .args(["-oConnectTimeout=10", "-oStrictHostKeyChecking=no", "-i", &secret])
            .args(["-oIdentitiesOnly=yes", "-p", port, &login]);
        let said = self.host.output(&command, BOUND, OUTPUT_BYTES_MAX).await;
        let said = said.map(|(_, text)| text).unwrap_or_default();
        Some(Some(complaint(&String::from_utf8_lossy(&said))))
    }

    /// Of a session that seems well.
    async fn trouble_of_sync(&self, local: LocalSession<'_>) -> Option<Option<SessionTrouble>> {
        let (session, key) = (local.session, &local.key());
        let known = self.monitors.lock().get(key).and_then(|record| record.trouble);
        let is_by_rsync = session.setting("sync-method").is_none_or(|method| method == "rsync");
        match known {
            // It is over.
            Some(trouble) if trouble != SessionTrouble::LosesFiles || !is_by_rsync => {
                return Some(None);
            }
            _ if !is_by_rsync || !self.is_due(key, LOOK_AT_RSYNC) => return None,
            _ => {}
        }
        let port = session.setting("ssh-port").and_then(|port| port.parse().ok()).unwrap_or(22);
        let (user, host) = (session.secondary.login(), &session.secondary.host);
        let loses =
            self.why_not_rsync(user, host, port, session.secondary.volume.as_str()).await.is_some();
        Some(loses.then_some(SessionTrouble::LosesFiles))
    }

    pub(super) fn note_trouble(&self, local: LocalSession<'_>, trouble: Option<SessionTrouble>) {
        let LocalSession { volume, session, .. } = local;
        let before = match self.monitors.lock().get_mut(&local.key()) {
            Some(record) => record.note(trouble, Instant::now()),
            None => return,
        };
        if before == trouble {
            return;
        }
        let (name, secondary) = (&volume.name, &session.secondary);
        match trouble {
            Some(trouble) => {
                let (why, remedy) = (trouble.words(), trouble.remedy(volume, session));
                tracing::warn!(
                    "{name} is not replicated to {secondary} as it should be: {why}. {remedy}"
                );
            }
            None => tracing::info!("{name} is replicated to {secondary} again"),
        }
        self.processes_changed();
    }

    /// For whoever reports how this node is.
    pub fn troubled_sessions(&self, view: &View) -> Vec<TroubledSession> {
        let monitors = self.monitors.lock();
        let troubled = started(view).filter_map(|local| {
            let LocalSession { volume, session, .. } = local;
            let trouble = monitors.get(&local.key())?.trouble?;
            Some(TroubledSession {
                volume: volume.name.to_string(),
                secondary: session.secondary.to_string(),
                why: trouble.words(),
                remedy: trouble.remedy(volume, session),
            })
        });
        troubled.collect()
    }
}

/// Sessions that are started, of volumes that are.
fn started(view: &View) -> impl Iterator<Item = LocalSession<'_>> {
    let all = view.started().flat_map(|volume| LocalSession::all(volume, view.me));
    all.filter(|local| local.session.state == ReplicationState::Started)
}
