//! What others have changed of a volume in files beside its `info`: stock's daemon leaves `info` as it is when it limits a
//! directory, or starts and stops a replication session.
//!
//! Pure. These files are compared with notes of their own (`note`, `replication`), so that builds which kept none ask nobody.

use crate::model::{ReplicationSession, ReplicationState, Volume};
use std::collections::BTreeSet;
use xxhash_rust::xxh64::xxh64;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangedBesideInfo {
    /// The list of directories with limits.
    pub quota: bool,
    /// Numbers of sessions whose state or settings are not what this daemon has written.
    pub sessions: BTreeSet<u32>,
    /// Numbers of those that are.
    pub unchanged: BTreeSet<u32>,
    /// Numbers of those whose `gsyncd.conf` is emptied or cannot be read, and which this daemon has never written.
    pub lost: BTreeSet<u32>,
    /// The volume has sessions, and its files show that stock's daemon has run.
    pub is_by_stock: bool,
}

impl ChangedBesideInfo {
    /// A line for each thing that has changed, as this state of the volume has it.
    pub fn text(&self, volume: &Volume) -> String {
        let mut text = String::new();
        if self.quota {
            text += &quota_text(volume);
        }
        for session in volume.sessions.iter().filter(|it| self.sessions.contains(&it.number)) {
            text += &session_text(session);
        }
        text
    }

    /// 0 if nothing has changed; the same on every node that has these files.
    pub fn digest(&self, volume: &Volume) -> u64 {
        match self.quota || !self.sessions.is_empty() {
            true => digest(&self.text(volume)),
            false => 0,
        }
    }

    /// Whether changed files have the session as started, though stock's daemon has not run. They may come out of a backup.
    pub(super) fn is_started_without_stock(&self, session: &ReplicationSession) -> bool {
        !self.is_by_stock
            && self.sessions.contains(&session.number)
            && session.state == ReplicationState::Started
    }

    /// Whether such a session of the `files` does not run `there`. The other site may be in use by now.
    pub fn may_revive_session(&self, files: &Volume, there: &Volume) -> bool {
        let is_idle = |own| {
            let mut known = there.sessions.iter();
            known.any(|it| it.is_same_session(own) && it.state != ReplicationState::Started)
        };
        files.sessions.iter().any(|own| self.is_started_without_stock(own) && is_idle(own))
    }

    /// The sessions of the `files` whose settings are lost and not known `there`. With the default settings a session could delete files at
    /// the other site.
    pub fn without_settings<'v>(
        &self,
        files: &'v Volume,
        there: Option<&Volume>,
    ) -> Vec<&'v ReplicationSession> {
        let is_known =
            |own| there.is_some_and(|it| it.sessions.iter().any(|it| it.is_same_session(own)));
        files
            .sessions
            .iter()
            .filter(|own| self.lost.contains(&own.number) && !is_known(own))
            .collect()
    }

    /// The sessions of a volume that is taken over from the files: of those that nobody has changed there the service knows more.
    pub fn keep_sessions(&self, taken: &mut Volume, there: &Volume) {
        for session in &mut taken.sessions {
            let known = there.sessions.iter().find(|known| known.is_same_session(session));
            let Some(known) = known else { continue };
            if self.unchanged.contains(&session.number) {
                session.clone_from(known);
            } else {
                session.complete_from(known);
                session.starts = known.starts + 1;
            }
        }
    }
}

/// A line for each limit of quota and each replication session: the volume's `info` does not tell of their changes.
pub fn beside_info(volume: &Volume) -> String {
    quota_text(volume) + &volume.sessions.iter().map(session_text).collect::<String>()
}

pub(super) fn digest(text: &str) -> u64 {
    xxh64(text.as_bytes(), 0)
}

/// Without the order and the version, which say nothing.
pub(super) fn quota_text(volume: &Volume) -> String {
    let is_on = volume.options.is_on("features.quota");
    let limits = volume.quota.limits.iter().filter(|_| is_on);
    let lines: BTreeSet<String> =
        limits.map(|limit| format!("limit={} {:?}\n", limit.gfid, limit.kind)).collect();
    lines.into_iter().collect()
}

pub(super) fn session_text(session: &ReplicationSession) -> String {
    session.summary() + "\n"
}
