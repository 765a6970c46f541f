//! A member's health: whether its reads are linearizable, and which masters are missing if they are not.

use super::RaftNode;
use super::one_way::NOT_REACHED;
use crate::consensus::peer_protocol::LostContact;
use crate::consensus::raft_types::{MemberStatus, Types};
use chrono::{DateTime, Utc};
use coord_api::{Error, ErrorKind, Health};
use openraft::errors::Fatal;
use std::sync::Weak;
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::watch;

impl RaftNode {
    /// Records that linearizable reads work. A member that gets no entries learns which one to wait for, and waits in vain.
    pub fn mark_healthy(&self) {
        if self.leader_contact.is_unreached() || self.voting.is_diverged() {
            return;
        }
        self.health.send_if_modified(|health| {
            let was = matches!(health, Health::Degraded { .. });
            if was {
                *health = Health::Ok;
            }
            was
        });
    }

    /// Records that linearizable reads fail, and which masters are missing.
    pub fn mark_without_quorum(&self) {
        let now = self.missing_quorum();
        self.health.send_if_modified(|health| {
            let next = match &health {
                Health::Ok => Health::Degraded { since: Instant::now(), why: now },
                Health::Degraded { since, why } if *why != now => {
                    Health::Degraded { since: *since, why: now }
                }
                _ => return false,
            };
            *health = next;
            true
        });
    }

    /// Records that the Raft core has stopped for good, and returns the error for the caller.
    pub(super) fn broken(&self, fatal: &Fatal<Types>) -> Error {
        if self.stopping.is_cancelled() {
            return Error::unknown(ErrorKind::Closed);
        }
        self.health.send_if_modified(|health| {
            let was_ok = !matches!(health, Health::Unreachable { .. } | Health::Closed);
            if was_ok {
                *health = Health::Unreachable { since: Instant::now() };
            }
            was_ok
        });
        Error::unknown(ErrorKind::Unavailable).because(fatal)
    }

    /// For people, if the others have gone on without changes that this member has confirmed.
    pub fn divergence(&self) -> Option<String> {
        self.voting.is_diverged().then(|| self.voting.problem()).flatten()
    }

    /// Since when a member has not been reached; `None` if it was reached the last time.
    pub fn lost_contact(&self, of: u64) -> Option<LostContact> {
        // A member calls its own address only to find a copy of itself.
        self.transport.lost_contact(of).filter(|_| of != self.identity.node)
    }

    /// Which masters are missing for a quorum, for people.
    fn missing_quorum(&self) -> String {
        if let Some(original) = self.original.get() {
            return super::copy_advice(original);
        }
        if let Some(why) = self.voting.problem() {
            return why;
        }
        if self.leader_contact.is_unreached() {
            return NOT_REACHED.to_owned();
        }
        let me = self.identity.node;
        let voters: Vec<MemberStatus> =
            self.members().into_iter().filter(|member| member.votes).collect();
        let silent = voters.iter().filter(|member| member.node != me).filter_map(|member| {
            let since = utc(self.lost_contact(member.node)?.time);
            Some(format!("{} (not reached since {since})", member.info.address))
        });
        let silent: Vec<String> = silent.collect();
        let (needed, all) = (voters.len() / 2 + 1, voters.len());
        match silent.is_empty() {
            true => format!(
                "no quorum: {needed} of {all} masters have to agree on a leader, over links with a round trip below 0.5 s"
            ),
            false => {
                let silent = silent.join(", ");
                format!("no quorum: {needed} of {all} masters are needed, missing: {silent}")
            }
        }
    }
}

/// How long a member without a quorum tries a linearizable read, and the pause before it tries again.
const READ_TIMEOUT: Duration = Duration::from_millis(1500);
const READ_PAUSE: Duration = Duration::from_millis(200);

/// Tries linearizable reads while the member has no quorum, to find out when it has one again: the leader that it
/// knows may be gone, so only a response tells.
pub async fn watch_for_quorum(node: Weak<RaftNode>, mut health: watch::Receiver<Health>) {
    loop {
        let degraded = |health: &Health| matches!(health, Health::Degraded { .. });
        if health.wait_for(degraded).await.is_err() {
            return;
        }
        let Some(node) = node.upgrade().filter(|node| !node.is_stopping()) else { return };
        match node.read_index(Instant::now() + READ_TIMEOUT).await {
            Ok(_) => node.mark_healthy(),
            Err(_) => node.mark_without_quorum(),
        }
        drop(node);
        tokio::time::sleep(READ_PAUSE).await;
    }
}

/// `2026-01-31 23:59:59 UTC`.
fn utc(time: SystemTime) -> String {
    DateTime::<Utc>::from(time).format("%Y-%m-%d %H:%M:%S UTC").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_shown_in_utc() {
        let check = |s: u64, text: &str| {
            assert_eq!(utc(SystemTime::UNIX_EPOCH + Duration::from_secs(s)), text);
        };
        check(0, "1970-01-01 00:00:00 UTC");
        check(951_827_696, "2000-02-29 12:34:56 UTC");
        check(1_735_689_599, "2024-12-31 23:59:59 UTC");
        check(4_107_542_400, "2100-03-01 00:00:00 UTC");
    }
}
