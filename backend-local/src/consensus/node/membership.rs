//! Who the members are, who leads, and changes of both.

use super::RaftNode;
use super::requests::{LEADER_PAUSE, left};
use crate::consensus::peer_protocol::{PeerRequest, PeerResponse};
use crate::consensus::raft_types::{ClusterStatus, MemberInfo, MemberStatus, Types};
use coord_api::{Error, ErrorKind, Health, Result};
use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::WatchReceiverOf;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// How long a change of the members may take.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long the removal of a voter waits until the others can do without it.
const MAJORITY_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a removed leader waits for the outcome of a change: nobody may be left to tell it.
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a leader that has given up its vote waits for the only voter to take over.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);

impl RaftNode {
    /// Signals changes of the leader and of the members from now on; does not keep the member running.
    pub fn leadership(&self) -> LeadershipChanges {
        let mut metrics = self.raft.server_metrics();
        // A new receiver takes everything since the start for a change.
        let seen = without_heartbeat(&metrics.borrow_and_update());
        LeadershipChanges { metrics, seen }
    }

    pub fn members(&self) -> Vec<MemberStatus> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let voters: BTreeSet<u64> = metrics.membership_config.voter_ids().collect();
        let status = |(id, info): (&u64, &MemberInfo)| MemberStatus {
            node: *id,
            info: info.clone(),
            votes: voters.contains(id),
        };
        metrics.membership_config.nodes().map(status).collect()
    }

    pub(super) fn member(&self, id: u64) -> Option<MemberInfo> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.get_node(&id).cloned()
    }

    pub fn cluster_status(&self) -> ClusterStatus {
        let problem = match &*self.health.borrow() {
            Health::Ok => None,
            Health::Degraded { why, .. } => Some(why.clone()),
            Health::Unreachable { .. } | Health::Closed => Some("the store has stopped".into()),
        };
        ClusterStatus {
            cluster: self.identity.cluster,
            node: self.identity.node,
            problem,
            leader: self.leader(),
            members: self.members(),
        }
    }

    /// Takes in a running, empty member of this cluster's id, as a voter or as one that only follows; of a known
    /// one, records its new name and address. The same change removes a member that has the same name under another
    /// id: its data were lost. Works through any member.
    ///
    /// # Errors
    /// `Unavailable` if there is no leader or the new member cannot be reached; the change may be half done then,
    /// and is finished by asking again.
    pub async fn admit_member(&self, id: u64, member: MemberInfo, voter: bool) -> Result<()> {
        self.change(PeerRequest::Admit { node: id, member, voter }).await
    }

    /// Removes a member. A leader that removes itself goes last, and follows nobody afterwards.
    ///
    /// # Errors
    /// As [`RaftNode::admit_member`].
    pub async fn remove_member(&self, id: u64) -> Result<()> {
        self.change(PeerRequest::Dismiss { node: id }).await
    }

    /// Asks the leader for a change until it is made; a change that was made before does nothing.
    async fn change(&self, request: PeerRequest) -> Result<()> {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        loop {
            if self.leads() {
                let done = match request.clone() {
                    PeerRequest::Admit { node, member, voter } => {
                        self.admit_here(node, member, voter).await
                    }
                    PeerRequest::Dismiss { node } => self.dismiss_here(node).await,
                    _ => Err(Error::none(ErrorKind::Internal)),
                };
                // A leader that removes itself leads no more: the next one finishes the change.
                if done.is_ok() || self.leads() || left(deadline).is_zero() {
                    return done;
                }
                self.pause_for_leader(deadline).await?;
                continue;
            }
            if let Some(leader) = self.leader() {
                let asked = self.ask_leader(Some(leader), request.clone(), deadline, false).await?;
                if let Some(PeerResponse::Changed(answer)) = asked {
                    let done = answer.map_err(Error::from);
                    // A leader that has given up its vote meanwhile refuses what the next one can do.
                    let is_refused = done.as_ref().is_err_and(|error| !error.is_unknown());
                    if !is_refused || self.leader().is_none_or(|now| now == leader) {
                        return done;
                    }
                }
            } else if self.is_done_elsewhere(&request, deadline).await? {
                return Ok(());
            }
            self.pause_for_leader(deadline).await?;
        }
    }

    fn is_member(&self) -> bool {
        self.member(self.identity.node).is_some()
    }

    /// No leader speaks with a member that was removed. Any of the masters may lead, and has the change then.
    async fn is_done_elsewhere(&self, request: &PeerRequest, deadline: Instant) -> Result<bool> {
        if self.is_member() {
            return Ok(false);
        }
        for master in self.members().iter().filter(|member| member.votes) {
            let asked =
                self.ask_leader(Some(master.node), request.clone(), deadline, false).await?;
            if let Some(PeerResponse::Changed(Ok(()))) = asked {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) async fn admit_here(&self, id: u64, member: MemberInfo, voter: bool) -> Result<()> {
        let before = self.members();
        let known = before.iter().find(|known| known.node == id);
        if known.is_some_and(|known| known.info == member && known.votes >= voter) {
            return Ok(());
        }
        if let Some(known) = known
            && known.info != member
        {
            let nodes = BTreeMap::from([(id, member.clone())]);
            self.change_members(ChangeMembers::SetNodes(nodes), true).await?;
            if known.votes >= voter {
                return Ok(());
            }
        }
        // Others may commit from here on. To take oneself for alone after that would give wrong reads.
        self.alone.store(false, Ordering::SeqCst);
        self.set_timers(true);
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        // One that asks again and again for a vote must not fill the log.
        while known.is_none()
            && let Err(error) = self.raft.add_learner(id, member.clone(), voter).await
        {
            self.pause_for_change(error, deadline).await?;
        }
        let is_replaced = |old: &&MemberStatus| {
            old.node != id && !member.name.is_empty() && old.info.name == member.name
        };
        let replaced: BTreeSet<u64> =
            before.iter().filter(is_replaced).map(|old| old.node).collect();
        if !replaced.is_empty() {
            tracing::info!(name = %member.name, new = id, old = ?replaced, "a member is replaced");
        }
        if voter || !replaced.is_empty() {
            self.change_voters(voter.then_some(id), &replaced, false).await?;
        }
        self.forget_learners(&replaced).await
    }

    pub(super) async fn dismiss_here(&self, id: u64) -> Result<()> {
        let gone = BTreeSet::from([id]);
        let voters: BTreeSet<u64> = self.raft.voter_ids().collect();
        if voters.contains(&id) {
            // Meanwhile the leader takes the vote from masters that are away, if the pool needs fewer now.
            let deadline = Instant::now() + MAJORITY_TIMEOUT;
            while let Err(error) = self.change_voters(None, &gone, false).await {
                if error.is_unknown() || left(deadline).is_zero() || !self.leads() {
                    return Err(error);
                }
                tokio::time::sleep(LEADER_PAUSE).await;
            }
        }
        self.forget_learners(&gone).await?;
        let me = self.identity.node;
        // Read from the core itself: its metrics may lag behind.
        let left = self.raft.with_raft_state(|state| {
            let members = state.membership_state.effective();
            members.nodes().map(|(id, _)| *id).collect::<Vec<u64>>()
        });
        if left.await.is_ok_and(|left| left == [me]) {
            self.set_timers(false);
            self.alone.store(true, Ordering::SeqCst);
        }
        Ok(())
    }

    /// Gives a vote to a member that follows. Only the leader can do this.
    ///
    /// # Errors
    /// `Unavailable` if the voters would have no majority within reach then.
    pub async fn promote(&self, id: u64) -> Result<()> {
        self.change_voters(Some(id), &BTreeSet::new(), true).await
    }

    /// Takes the vote from a voter, which follows the others from then on. Only the leader can do this.
    ///
    /// # Errors
    /// `Unavailable` if the voters that would be left have no majority within reach.
    pub async fn retire(&self, id: u64) -> Result<()> {
        self.change_voters(None, &BTreeSet::from([id]), true).await?;
        if id == self.identity.node {
            let _ = tokio::time::timeout(HANDOVER_TIMEOUT, self.sole_voter_takes_over()).await;
        }
        Ok(())
    }

    /// A voter that is left alone stands for election at once. A write that this member took until then would have an unknown outcome.
    async fn sole_voter_takes_over(&self) {
        // From the core itself: its metrics may lag behind.
        let voters =
            self.raft.with_raft_state(|it| it.membership_state.effective().voter_ids().count());
        let is_one_left = voters.await.is_ok_and(|voters| voters == 1);
        let mut changes = self.leadership();
        while is_one_left && self.leads() {
            changes.changed().await;
        }
    }

    /// Removes those of these members that are left without a vote.
    async fn forget_learners(&self, ids: &BTreeSet<u64>) -> Result<()> {
        let members = self.members();
        let left = members.iter().filter(|member| ids.contains(&member.node) && !member.votes);
        let left: BTreeSet<u64> = left.map(|member| member.node).collect();
        if left.is_empty() {
            return Ok(());
        }
        self.change_members(ChangeMembers::RemoveNodes(left), false).await
    }

    pub(in crate::consensus) async fn change_members(
        &self,
        change: ChangeMembers<u64, MemberInfo>,
        retain: bool,
    ) -> Result<()> {
        let _under_way = self.changing_members.read().await;
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        loop {
            let changed = tokio::select! {
                changed = self.raft.change_membership(change.clone(), retain) => changed,
                () = self.hears_no_outcome() => {
                    let text = "this node was removed, and does not hear whether that is final";
                    return Err(Error::unknown(ErrorKind::Unavailable).because(text));
                }
            };
            match changed {
                Ok(_) => return Ok(()),
                Err(error) => self.pause_for_change(error, deadline).await?,
            }
        }
    }

    /// Returns when this node has removed itself and leads no more: the next leader does not send it the log, so a change
    /// that was not committed before would wait for ever.
    async fn hears_no_outcome(&self) {
        let mut changes = self.leadership();
        while self.leads() || self.is_member() {
            changes.changed().await;
        }
        tokio::time::sleep(OUTCOME_TIMEOUT).await;
    }

    /// Waits before a change is tried again: the quorum may be slow, or another change may not be finished.
    async fn pause_for_change(
        &self,
        error: RaftError<Types, ClientWriteError<Types>>,
        deadline: Instant,
    ) -> Result<()> {
        let other = error.forward_to_leader().and_then(|to| to.leader_id);
        let led_elsewhere = other.is_some_and(|leader| leader != self.identity.node);
        // One that has removed itself never leads again, and hears of no other leader.
        let is_removed = error.forward_to_leader().is_some() && !self.is_member();
        let hopeless =
            led_elsewhere || is_removed || error.fatal().is_some() || left(deadline).is_zero();
        if hopeless {
            return Err(Error::unknown(ErrorKind::Unavailable).because(error));
        }
        tokio::time::sleep(LEADER_PAUSE).await;
        Ok(())
    }
}

/// See [`RaftNode::leadership`].
pub struct LeadershipChanges {
    metrics: WatchReceiverOf<Types, RaftServerMetrics<Types>>,
    seen: RaftServerMetrics<Types>,
}

impl LeadershipChanges {
    pub async fn changed(&mut self) {
        while self.metrics.changed().await.is_ok() {
            let now = without_heartbeat(&self.metrics.borrow_and_update());
            if now != self.seen {
                self.seen = now;
                return;
            }
        }
        std::future::pending().await
    }
}

/// A follower's metrics hold the time of the leader's last message, which is no change of the leader or of the members.
fn without_heartbeat(metrics: &RaftServerMetrics<Types>) -> RaftServerMetrics<Types> {
    RaftServerMetrics { last_leader_contact: None, ..metrics.clone() }
}
