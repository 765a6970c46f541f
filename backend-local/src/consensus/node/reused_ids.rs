//! Entries that have the same id and another content. Raft compares ids alone, since a leader gives none twice.
//!
//! One does if its machine goes on from a snapshot of its memory, or if it is elected for the same term again after its disk was set back.
//! So a member compares its log with that of each new leader, and of one that says less is committed than before; and it compares
//! entries that it is sent once more. See decision 0163.

use super::RaftNode;
use super::peer_reports::REPORT_TIMEOUT;
use crate::consensus::checksums::{
    COMPARED_ENTRIES_MAX, Checksum, LogChecksums, checksum, checksums_upto, first_reused,
};
use crate::consensus::log::RaftLog;
use crate::consensus::network;
use crate::consensus::peer_protocol::{PeerRequest, PeerResponse, TrafficClass};
use crate::consensus::raft_types::{EntryForm, LeaderId, LogId, LogIdForm, MemberInfo, Vote};
use parking_lot::Mutex;
use std::io;
use std::sync::Weak;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Between two comparisons with one leader. A heartbeat that entries have overtaken says as well that less is committed.
const COMPARISON_PAUSE: Duration = Duration::from_secs(3);
/// A leader of an older build never answers.
const ATTEMPTS: usize = 4;
/// Between the attempts for which a former leader waits. Its connections are dead if it comes out of a snapshot.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// What a member knows of how its log relates to the leader's.
#[derive(Debug, Default)]
pub struct LogComparison {
    /// The leader to compare with, and when that was last asked for.
    requested: watch::Sender<Option<(Vote, Instant)>>,
    /// The latest leader whose messages need not wait for the comparison any more.
    admitted: watch::Sender<Option<LeaderId>>,
    /// A leader that was set back, and the index of the first entry that it lacks.
    refused: Mutex<Option<(LeaderId, u64)>>,
}

impl LogComparison {
    pub(super) fn requests(&self) -> watch::Receiver<Option<(Vote, Instant)>> {
        self.requested.subscribe()
    }

    fn request(&self, leader: Vote, is_doubted: bool) {
        // A comparison for which messages wait is not begun anew.
        let is_doubted = is_doubted && *self.admitted.borrow() >= Some(leader.leader_id);
        self.requested.send_if_modified(|known| {
            let is_due = known.is_none_or(|(vote, at)| match vote.leader_id == leader.leader_id {
                true => is_doubted && at.elapsed() >= COMPARISON_PAUSE,
                false => vote.leader_id < leader.leader_id,
            });
            if is_due {
                *known = Some((leader, Instant::now()));
            }
            is_due
        });
    }

    fn admit(&self, leader: &Vote) {
        self.admitted.send_replace(Some(leader.leader_id));
    }

    /// Whether the candidate is the leader that was set back, with a log that ends with an entry from then.
    pub(super) fn refuses(&self, candidate: &Vote, last: LogId) -> bool {
        let is_its_own = last.leader_id.node_id == candidate.leader_id.node_id;
        is_its_own && self.refused.lock().is_some_and(|(id, _)| id == last.leader_id)
    }

    /// The index of the first entry that the leader lacks, if it is refused for that.
    pub(super) fn lacking_at(&self, leader: &Vote) -> Option<u64> {
        self.refused.lock().filter(|(id, _)| *id == leader.leader_id).map(|(_, at)| at)
    }
}

/// Makes the comparisons that are asked for, until the node is gone. That with a later leader ends the one before.
pub async fn run(node: Weak<RaftNode>, mut requests: watch::Receiver<Option<(Vote, Instant)>>) {
    loop {
        let leader = requests.borrow_and_update().map(|(leader, _)| leader);
        let compare = async {
            if let Some(leader) = leader {
                compare_with(&node, leader).await;
            }
            std::future::pending().await
        };
        tokio::select! {
            () = compare => {}
            changed = requests.changed() => if changed.is_err() { return },
        }
    }
}

async fn compare_with(node: &Weak<RaftNode>, leader: Vote) {
    let running = || node.upgrade().filter(|node| !node.is_stopping());
    let Some(first) = running() else { return };
    let Some(OwnLog { upto, has_unconfirmed }) = first.prepare_comparison(leader).await else {
        return first.comparison.admit(&leader);
    };
    drop(first);
    for attempt in 1..=ATTEMPTS {
        let Some(node) = running() else { return };
        let is_done = node.compare_once(leader, upto).await.is_some() || attempt == ATTEMPTS;
        if is_done || !has_unconfirmed {
            node.comparison.admit(&leader);
        }
        if is_done {
            return;
        }
        drop(node);
        tokio::time::sleep(if has_unconfirmed { RETRY_PAUSE } else { COMPARISON_PAUSE }).await;
    }
}

/// A member's log as it was before a leader's messages were taken.
struct OwnLog {
    /// The index up to which it is compared.
    upto: u64,
    /// It ends with entries that the member has written as a leader, and that the next leader's messages would commit.
    has_unconfirmed: bool,
}

fn index(id: Option<LogId>) -> Option<u64> {
    id.map(|id| id.index)
}

impl RaftNode {
    /// Looks at a leader's message before the Raft core gets it.
    ///
    /// # Errors
    /// The leader was set back, or the log cannot be read.
    pub(super) async fn check_contents(
        &self,
        leader: Vote,
        commit: Option<LogId>,
        entries: &[EntryForm],
    ) -> Result<(), String> {
        let log = self.voting.log().map_err(|error| error.to_string())?;
        self.comparison.request(leader, index(commit) < index(log.committed()));
        let mut admitted = self.comparison.admitted.subscribe();
        let admission = admitted.wait_for(|it| *it >= Some(leader.leader_id));
        let is_admitted = self.stopping.run_until_cancelled(admission).await.is_some();
        if !is_admitted {
            return Err("the member has stopped".to_owned());
        }
        // The Raft core would confirm such an entry, and it cannot be compared. A message that is merely late is sent again.
        let is_too_old = |id: LogId| {
            id.leader_id == leader.leader_id
                && index(commit) < Some(id.index)
                && Some(id.index) <= index(log.purged())
        };
        if entries.iter().any(|entry| is_too_old(entry.id.into())) {
            return Err("the leader's entries are older than this member's snapshot".to_owned());
        }
        let last = index(log.last());
        let repeated = entries.iter().take_while(|entry| Some(entry.id.index) <= last);
        let repeated: io::Result<Vec<Checksum>> = repeated.map(checksum).collect();
        let reused = repeated.and_then(|repeated| first_reused(&log, &repeated));
        if let Some(own) = reused.map_err(|error| error.to_string())? {
            self.resolve(&log, leader, own).await;
        }
        let Some(at) = self.comparison.lacking_at(&leader) else { return Ok(()) };
        if index(commit) >= Some(at) {
            self.diverge(at).await;
        }
        self.mark_without_quorum();
        Err(format!("the leader was set back: it lacks change {at}"))
    }

    /// `None`: the log is empty. Most voters admit the leader at once, since changes wait for them.
    async fn prepare_comparison(&self, leader: Vote) -> Option<OwnLog> {
        let log = self.voting.log().ok()?;
        let has_led = log.last()?.leader_id.node_id == self.identity.node;
        if has_led {
            // From here on it writes no more entries of its own.
            self.hear_of(leader, None).await;
        }
        let (last, committed) = (log.last()?.index, index(log.committed()).unwrap_or(0));
        let has_unconfirmed = has_led && last > committed;
        if self.is_voter() && !has_unconfirmed {
            self.comparison.admit(&leader);
        }
        let upto = if has_led { last.min(committed + COMPARED_ENTRIES_MAX / 2) } else { last };
        Some(OwnLog { upto, has_unconfirmed })
    }

    /// `None`: the leader has not answered as such.
    async fn compare_once(&self, leader: Vote, upto: u64) -> Option<()> {
        let (id, log) = (leader.leader_id.node_id, self.voting.log().ok()?);
        let committed = log.committed();
        let told = self.ask_for_checksums(id, &self.member(id)?, upto).await?;
        told.leader.filter(|vote| Vote::from(*vote).leader_id == leader.leader_id)?;
        let end = told.last.map_or(0, |last| last.index + 1);
        let lacking = committed.filter(|it| it.index >= end).map(|it| LogId { index: end, ..it });
        let reused = self.on_log(move |log| first_reused(log, &told.entries)).await.ok()?;
        // A later leader has committed entries that this one need not have.
        if let Some(own) = reused.or(lacking).filter(|_| !self.voting.is_outdated(&leader)) {
            self.resolve(&log, leader, own).await;
        }
        Some(())
    }

    /// The leader lacks the entry `own`, or has another one with its id.
    async fn resolve(&self, log: &RaftLog, leader: Vote, own: LogId) {
        let (at, unconfirmed) = (own.index, index(log.committed()).map_or(0, |it| it + 1));
        if own.leader_id.node_id == self.identity.node && at >= unconfirmed {
            tracing::warn!(
                "this machine was set back while it led the store: its unconfirmed changes from {unconfirmed} on are dropped"
            );
            // The core drops its entries from one on that the leader names with another id. The first that differs may not have been compared.
            let other = LogId { leader_id: leader.leader_id, index: unconfirmed };
            self.hear_of(leader, Some(other)).await;
        } else if own.leader_id == leader.leader_id {
            let mut refused = self.comparison.refused.lock();
            if refused.is_none_or(|(id, _)| id != leader.leader_id) {
                tracing::warn!(
                    "the leader of the store was set back, and lacks change {at}. This node takes no changes from it"
                );
                *refused = Some((leader.leader_id, at));
            }
        } else {
            self.diverge(at).await;
        }
    }

    /// Gives the Raft core a heartbeat of the leader that commits nothing.
    async fn hear_of(&self, leader: Vote, prev: Option<LogId>) {
        let (vote, prev) = ((&leader).into(), prev.as_ref().map(LogIdForm::from));
        let heartbeat = PeerRequest::Append { vote, prev, entries: Vec::new(), commit: None };
        network::serve(&self.raft, heartbeat).await;
    }

    fn is_voter(&self) -> bool {
        self.members().iter().any(|it| it.node == self.identity.node && it.votes)
    }

    /// Whether a member is known to have other entries under the ids of this one's last, up to the index `upto`.
    pub(super) async fn has_reused_ids(&self, id: u64, member: &MemberInfo, upto: u64) -> bool {
        let Some(told) = self.ask_for_checksums(id, member, upto).await else { return false };
        let reused = self.on_log(move |log| first_reused(log, &told.entries)).await;
        reused.is_ok_and(|it| it.is_some())
    }

    async fn ask_for_checksums(
        &self,
        id: u64,
        member: &MemberInfo,
        upto: u64,
    ) -> Option<LogChecksums> {
        let request = PeerRequest::Checksums { upto };
        let asked = self.transport.call(id, member, TrafficClass::Reports, request, REPORT_TIMEOUT);
        match asked.await {
            Ok(PeerResponse::Checksums(told)) => Some(told),
            _ => None,
        }
    }

    pub(super) async fn own_checksums(&self, upto: u64) -> PeerResponse {
        let read = self.on_log(move |log| Ok((log.last(), checksums_upto(log, upto)?))).await;
        match read {
            Ok((last, entries)) => PeerResponse::Checksums(LogChecksums {
                leader: self.leads().then(|| self.own_vote()),
                last: last.as_ref().map(LogIdForm::from),
                entries,
            }),
            Err(error) => PeerResponse::Failed(error.to_string()),
        }
    }

    /// Reads on a thread that heartbeats do not need.
    async fn on_log<T: Send + 'static>(
        &self,
        read: impl FnOnce(&RaftLog) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let log = self.voting.log()?;
        tokio::task::spawn_blocking(move || read(&log)).await.map_err(io::Error::other)?
    }
}
