//! The only voter of its store: it elects itself, after it has made sure that its followers have no newer data.

use super::membership::LeadershipChanges;
use super::{RaftNode, fatal_error};
use crate::consensus::peer_protocol::{PeerRequest, PeerResponse, TrafficClass};
use crate::consensus::raft_types::MemberInfo;
use coord_api::{Error, ErrorKind, Result};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{ReadPolicy, ServerState};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// How long its start waits for followers.
const FOLLOWERS_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause before followers that do not answer are asked again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// What to tell people if another process answers as this member at `original`.
pub fn copy_advice(original: &str) -> String {
    format!(
        "another machine answers at {original} as the same member of the store, so one is a copy of the other. Stop glusterd \
         on the copy and remove what /var/lib/glusterd holds there. Then restart glusterd on the other one"
    )
}

impl RaftNode {
    /// Leads when its followers have said what they have, or have had time to: a file system that was set back without a boot shows
    /// no sign of it. If its folder is a copy, it waits for them. It does not lead if its original answers now.
    ///
    /// # Errors
    /// The Raft core has stopped.
    pub(super) async fn lead_alone(
        self: &Arc<Self>,
        followers: Vec<(u64, MemberInfo)>,
    ) -> Result<()> {
        if !followers.is_empty() {
            let recovered = tokio::time::timeout(FOLLOWERS_TIMEOUT, self.has_recovered(&followers));
            let (answered, has_original) = tokio::join!(recovered, self.finds_original());
            if has_original {
                return Ok(());
            }
            if answered != Ok(true) && self.voting.is_copied() {
                self.mark_without_quorum();
                self.spawn(lead_later(Arc::downgrade(self), followers));
                return Ok(());
            }
        }
        self.lead_now().await
    }

    /// Whether another process answers as this member at its recorded address. The member has no quorum from then on.
    async fn finds_original(&self) -> bool {
        let id = self.identity.node;
        let recorded = self.raft.with_raft_state(move |state| {
            state.membership_state.effective().get_node(&id).cloned()
        });
        let Ok(Some(own)) = recorded.await else { return false };
        let request = PeerRequest::Incarnation;
        let call = self.transport.call(id, &own, TrafficClass::Reports, request, FOLLOWERS_TIMEOUT);
        match tokio::time::timeout(FOLLOWERS_TIMEOUT, call).await {
            Ok(Ok(PeerResponse::Incarnation(there))) if there != self.incarnation => {
                tracing::error!("{}", copy_advice(self.original.get_or_init(|| own.address)));
                self.mark_without_quorum();
                true
            }
            _ => false,
        }
    }

    fn is_sole_voter_by_commit(&self) -> bool {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config == metrics.committed_membership_config
            && metrics.membership_config.voter_ids().eq([self.identity.node])
    }

    #[cfg(test)]
    pub fn forget_boot(&self) {
        self.voting.forget_boot();
    }

    async fn has_recovered(&self, followers: &[(u64, MemberInfo)]) -> bool {
        match self.recover_lost_entries(followers).await {
            Ok(answered) => answered,
            Err(error) => {
                tracing::warn!(%error, "getting lost changes back from a follower");
                false
            }
        }
    }

    async fn lead_now(&self) -> Result<()> {
        self.raft.trigger().elect(false).await.map_err(|fatal| fatal_error(&fatal))?;
        let ready = self.raft.wait(Some(Duration::from_secs(10)));
        let ready = ready.state(ServerState::Leader, "the lone member leads").await;
        ready.map_err(|error| Error::none(ErrorKind::Unavailable).because(error))?;
        let read = self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await;
        read.map_err(|error| Error::none(ErrorKind::Unavailable).because(error))?;
        self.alone.store(true, Ordering::SeqCst);
        if self.voting.trust_folder() {
            tracing::info!("the store's folder is taken as it is: nobody else has more");
            self.write_note().await;
        }
        Ok(())
    }
}

async fn lead_later(node: Weak<RaftNode>, followers: Vec<(u64, MemberInfo)>) {
    loop {
        tokio::time::sleep(RETRY_PAUSE).await;
        let Some(node) = node.upgrade().filter(|node| !node.is_stopping()) else { return };
        if !node.has_recovered(&followers).await {
            continue;
        }
        if node.finds_original().await {
            return;
        }
        match node.lead_now().await {
            Ok(()) => {
                node.set_timers(true);
                return node.mark_healthy();
            }
            Err(error) => tracing::warn!(%error, "the only master of the store"),
        }
    }
}

/// A follower that becomes the only voter takes the lead. Else a member without a vote would go on leading, and the store would pause
/// when that one stops. A member that starts as the only voter is left to [`RaftNode::lead_alone`].
pub async fn lead_when_left_alone(
    node: Weak<RaftNode>,
    mut changes: LeadershipChanges,
    mut has_had_others: bool,
) {
    loop {
        changes.changed().await;
        let Some(node) = node.upgrade().filter(|node| !node.is_stopping()) else { return };
        has_had_others |= node.raft.voter_ids().any(|id| id != node.identity.node);
        if has_had_others && node.is_sole_voter_by_commit() && !node.voting.is_copied() {
            has_had_others = false;
            if !node.leads() && node.raft.trigger().elect(false).await.is_err() {
                return;
            }
        }
    }
}
