//! Members that reach each other one way alone, as behind a firewall. Raft does not notice that, since its messages all go from the leader.
//!
//! A leader that its followers cannot reach would commit changes of which their nodes hear nothing: they can renew no session and
//! confirm no read. One behind a slow link commits nothing, and its heartbeats prevent an election. Such followers refuse its entries for a while, and another one is elected.
//!
//! A follower that the leader cannot reach would renew its node's session and show it old data for ever. It says that it does not
//! serve, so that its node uses another master.

use super::RaftNode;
use super::membership::LeadershipChanges;
use crate::consensus::raft_types::{MemberInfo, MemberStatus, Vote};
use coord_api::Health;
use futures_util::future::join_all;
use parking_lot::Mutex;
use std::sync::Weak;
use std::time::{Duration, Instant};
use tokio::sync::watch;

pub(super) const NOT_REACHED: &str = "the leader of the store does not reach this node";

/// A leader is refused when it has been out of reach for so long, and has sent entries or heartbeats all the same.
const UNREACHED_MIN: Duration = Duration::from_secs(4);
const CALL_PAUSE: Duration = Duration::from_millis(500);
/// A leader sends a heartbeat in this time, also while it gets no answers.
const HEARD_WITHIN: Duration = Duration::from_millis(1500);
const LOOK_PAUSE: Duration = Duration::from_secs(1);
/// Followers begin at different moments. Their refusals have to overlap for longer than an election takes.
const REFUSAL_TIME: Duration = Duration::from_secs(15);
/// A follower counts as not reached when it has heard nothing in so many looks, one each [`LOOK_PAUSE`].
const SILENT_LOOKS_MIN: u32 = 5;

/// What a follower knows of who sends it entries.
#[derive(Debug, Default)]
pub struct LeaderContact {
    /// The member that has sent some last, and when.
    heard: Mutex<Option<(u64, Instant)>>,
    /// The member that is refused, and until when.
    refused: Mutex<Option<(u64, Instant)>>,
    /// The leader answers this member, and sends it nothing.
    unreached: watch::Sender<bool>,
}

impl LeaderContact {
    pub(super) fn hear(&self, leader: u64) {
        *self.heard.lock() = Some((leader, Instant::now()));
        self.set_unreached(false);
    }

    pub(super) fn is_unreached(&self) -> bool {
        *self.unreached.borrow()
    }

    fn set_unreached(&self, now: bool) {
        self.unreached.send_if_modified(|known| std::mem::replace(known, now) != now);
    }

    /// Whether the member gets no vote, and its entries are not taken.
    pub(super) fn refuses(&self, member: u64) -> bool {
        self.refused.lock().is_some_and(|(id, until)| id == member && Instant::now() < until)
    }

    fn sending(&self) -> Option<u64> {
        self.heard.lock().filter(|(_, at)| at.elapsed() < HEARD_WITHIN).map(|(id, _)| id)
    }
}

/// Looks at the leader while this member has no quorum.
pub async fn watch_leader(node: Weak<RaftNode>, mut health: watch::Receiver<Health>) {
    let mut unreached: Option<(u64, Instant)> = None;
    loop {
        if !is_degraded(&health.borrow()) {
            unreached = None;
        }
        if health.wait_for(is_degraded).await.is_err() {
            return;
        }
        tokio::time::sleep(CALL_PAUSE).await;
        let Some(node) = node.upgrade().filter(|node| !node.is_stopping()) else { return };
        let Some(leader) = node.unreached_leader().await else {
            unreached = None;
            continue;
        };
        unreached.take_if(|(id, _)| *id != leader);
        let (_, since) = *unreached.get_or_insert((leader, Instant::now()));
        if since.elapsed() >= UNREACHED_MIN && node.has_quorum_without(leader).await {
            let address = node.member(leader).map(|member| member.address).unwrap_or_default();
            tracing::warn!(
                "the leader of the store reaches this node, and does not answer in time at {address}: is there a firewall, or a slow link? It is \
                 refused, so that another one is elected"
            );
            *node.leader_contact.refused.lock() = Some((leader, Instant::now() + REFUSAL_TIME));
            unreached = None;
        }
    }
}

/// Finds out whether the leader reaches this member. One that is not reached may never hear who leads, so it asks all voters.
pub async fn watch_silence(node: Weak<RaftNode>, mut changes: LeadershipChanges) {
    let mut silent_looks = 0;
    loop {
        let Some(node) = node.upgrade().filter(|node| !node.is_stopping()) else { return };
        if node.leads() {
            node.leader_contact.set_unreached(false);
            drop(node);
            silent_looks = 0;
            changes.changed().await;
            continue;
        }
        let contact = &node.leader_contact;
        silent_looks = if contact.sending().is_some() { 0 } else { silent_looks + 1 };
        if silent_looks >= SILENT_LOOKS_MIN {
            let is_unreached = node.another_leads().await && contact.sending().is_none();
            if is_unreached && !contact.is_unreached() {
                tracing::warn!(
                    "{NOT_REACHED}: is there a firewall? This node uses the other masters meanwhile"
                );
                contact.set_unreached(true);
                node.mark_without_quorum();
            } else if !is_unreached && node.leader().is_none() {
                contact.set_unreached(false);
            }
        }
        drop(node);
        tokio::time::sleep(LOOK_PAUSE).await;
    }
}

fn is_degraded(health: &Health) -> bool {
    matches!(health, Health::Degraded { .. })
}

impl RaftNode {
    /// Says whether the leader answers this member and sends it nothing.
    pub fn unreached(&self) -> watch::Receiver<bool> {
        self.leader_contact.unreached.subscribe()
    }

    /// Whether another voter says that it leads, in this member's term or a later one.
    async fn another_leads(&self) -> bool {
        let members = self.members();
        let others = members.iter().filter(|it| it.votes && it.node != self.identity.node);
        let leads = async |other: &MemberStatus| {
            let report = self.ask_for_report(other.node, &other.info).await;
            report.and_then(|report| report.vote).map(Vote::from).is_some_and(|vote| {
                let leader = vote.leader_id;
                vote.committed && leader.node_id == other.node && leader.term >= self.term()
            })
        };
        join_all(others.map(leads)).await.contains(&true)
    }

    /// The member that sends entries to this one, if it does not answer a call in time.
    async fn unreached_leader(&self) -> Option<u64> {
        let leader = self.leader_contact.sending()?;
        let is_answered = self.answers_in_time(leader, &self.member(leader)?).await;
        (!is_answered && self.leader_contact.sending() == Some(leader)).then_some(leader)
    }

    /// With a margin: a leader whose heartbeats are answered just too late must not pass.
    async fn answers_in_time(&self, id: u64, member: &MemberInfo) -> bool {
        let asked = Instant::now();
        self.ask_for_report(id, member).await.is_some()
            && asked.elapsed() < self.timing.answer_timeout() * 3 / 4
    }

    /// Otherwise the slow link is this member's own, or the leader is needed, for example to commit its own new address.
    async fn has_quorum_without(&self, leader: u64) -> bool {
        let voters: Vec<_> = self.members().into_iter().filter(|member| member.votes).collect();
        let mut reached = 0;
        for voter in voters.iter().filter(|member| member.node != leader) {
            let is_own = voter.node == self.identity.node;
            reached += usize::from(is_own || self.answers_in_time(voter.node, &voter.info).await);
        }
        voters.iter().any(|member| member.node == self.identity.node) && reached > voters.len() / 2
    }
}
