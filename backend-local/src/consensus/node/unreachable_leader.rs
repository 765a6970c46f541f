//! A leader that reaches its followers and that they cannot reach, as behind a firewall that is closed one way.
//!
//! Raft would keep it for ever, and it would commit changes of which the others' nodes hear nothing: they can renew no session
//! and confirm no read. So a follower that finds such a leader refuses its entries for a while, and another one is elected.

use super::RaftNode;
use coord_api::Health;
use parking_lot::Mutex;
use std::sync::Weak;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// A leader is refused when it has been out of reach for so long, and has sent entries or heartbeats all the same.
const UNREACHED_MIN: Duration = Duration::from_secs(4);
const CALL_PAUSE: Duration = Duration::from_millis(500);
/// A leader that works sends several heartbeats in this time.
const HEARD_WITHIN: Duration = Duration::from_secs(1);
/// Followers begin at different moments. Their refusals have to overlap for longer than an election takes.
const REFUSAL_TIME: Duration = Duration::from_secs(15);

/// What a follower knows of who sends it entries.
#[derive(Debug, Default)]
pub struct LeaderContact {
    /// The member that has sent some last, and when.
    heard: Mutex<Option<(u64, Instant)>>,
    /// The member that is refused, and until when.
    refused: Mutex<Option<(u64, Instant)>>,
}

impl LeaderContact {
    pub(super) fn hear(&self, leader: u64) {
        *self.heard.lock() = Some((leader, Instant::now()));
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
pub async fn run(node: Weak<RaftNode>, mut health: watch::Receiver<Health>) {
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
                "the leader of the store reaches this node, and takes no connection at {address}: is there a firewall? It is \
                 refused, so that another one is elected"
            );
            *node.leader_contact.refused.lock() = Some((leader, Instant::now() + REFUSAL_TIME));
            unreached = None;
        }
    }
}

fn is_degraded(health: &Health) -> bool {
    matches!(health, Health::Degraded { .. })
}

impl RaftNode {
    /// The member that sends entries to this one, if it does not answer a call.
    async fn unreached_leader(&self) -> Option<u64> {
        let leader = self.leader_contact.sending()?;
        let report = self.ask_for_report(leader, &self.member(leader)?).await;
        (report.is_none() && self.leader_contact.sending() == Some(leader)).then_some(leader)
    }

    /// Otherwise the leader is needed, for example to commit its own new address.
    async fn has_quorum_without(&self, leader: u64) -> bool {
        let voters: Vec<_> = self.members().into_iter().filter(|member| member.votes).collect();
        let mut reached = 0;
        for voter in voters.iter().filter(|member| member.node != leader) {
            let is_own = voter.node == self.identity.node;
            reached +=
                usize::from(is_own || self.ask_for_report(voter.node, &voter.info).await.is_some());
        }
        voters.iter().any(|member| member.node == self.identity.node) && reached > voters.len() / 2
    }
}
