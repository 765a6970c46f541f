//! The only voter of its store: it elects itself, after it has made sure that its followers have no newer data.

use super::{RaftNode, fatal_error};
use crate::consensus::raft_types::MemberInfo;
use coord_api::{Error, ErrorKind, Result};
use openraft::{ReadPolicy, ServerState};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// How long its start waits for followers.
const FOLLOWERS_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause before followers that do not answer are asked again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl RaftNode {
    /// Leads when its followers have said what they have, or have had time to: a file system that was set back without a boot shows
    /// no sign of it. If its folder is a copy, it waits for them.
    ///
    /// # Errors
    /// The Raft core has stopped.
    pub(super) async fn lead_alone(
        self: &Arc<Self>,
        followers: Vec<(u64, MemberInfo)>,
    ) -> Result<()> {
        if !followers.is_empty() {
            let answered =
                tokio::time::timeout(FOLLOWERS_TIMEOUT, self.has_recovered(&followers)).await;
            if answered != Ok(true) && self.voting.is_copied() {
                self.mark_without_quorum();
                self.spawn(lead_later(Arc::downgrade(self), followers));
                return Ok(());
            }
        }
        self.lead_now().await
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
        match node.lead_now().await {
            Ok(()) => {
                node.raft.runtime_config().tick(true);
                return node.mark_healthy();
            }
            Err(error) => tracing::warn!(%error, "the only master of the store"),
        }
    }
}
