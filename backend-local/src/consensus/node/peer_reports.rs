//! Reports about their logs that a started member gets from the others before it votes; see `voting.rs`.

use super::RaftNode;
use crate::consensus::peer_protocol::{PeerRequest, PeerResponse, TrafficClass};
use crate::consensus::raft_types::MemberInfo;
use crate::consensus::voting_note::MemberReport;
use coord_api::Health;
use futures_util::future::join_all;
use std::io;
use std::sync::Weak;
use std::time::Duration;

/// How long a member may take to report.
pub(super) const REPORT_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause before a member that does not answer is asked again: the first, doubled up to the second.
const RETRY_PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(1));
/// While there are changes, the folder's marker is replaced this often.
const MARKER_PERIOD: Duration = Duration::from_secs(5);

/// Asks these members until all have reported, or there is a leader and this folder is no copy.
pub async fn run(node: Weak<RaftNode>, others: Vec<u64>) {
    join_all(others.into_iter().map(|id| ask_until_reported(node.clone(), id))).await;
}

async fn ask_until_reported(node: Weak<RaftNode>, id: u64) {
    let mut pause = RETRY_PAUSES.0;
    loop {
        let Some(node) = node.upgrade().filter(|node| !node.is_stopping()) else { return };
        if *node.health().borrow() == Health::Ok && !node.voting.is_copied() {
            return;
        }
        // The core knows its members a little after its start.
        if let Some(member) = node.member(id)
            && let Some(report) = node.ask_for_report(id, &member).await
        {
            if node.voting.record(id, report) {
                node.write_note().await;
            }
            return;
        }
        drop(node);
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(RETRY_PAUSES.1);
    }
}

/// Replaces the folder's marker when something has changed, but not too often.
pub async fn keep_marker_fresh(node: Weak<RaftNode>) {
    let Some(mut applied) = node.upgrade().map(|node| node.applied.revision()) else { return };
    while applied.changed().await.is_ok() {
        let Some(node) = node.upgrade().filter(|node| !node.is_stopping()) else { return };
        // A sole voter with a follower needs it too: it asks that one only if its folder is a copy.
        let has_others = node.members().len() > 1;
        let renewed = if has_others { node.voting.renew_marker().await } else { Ok(()) };
        drop(node);
        if let Err(error) = renewed {
            tracing::debug!(%error, "replacing the marker of the store's folder");
        }
        tokio::time::sleep(MARKER_PERIOD).await;
    }
}

impl RaftNode {
    pub(super) async fn ask_for_report(
        &self,
        id: u64,
        member: &MemberInfo,
    ) -> Option<MemberReport> {
        let asked = self
            .transport
            .call(id, member, TrafficClass::Reports, PeerRequest::Report, REPORT_TIMEOUT)
            .await;
        match asked {
            Ok(PeerResponse::Report(report)) => Some(report),
            _ => None,
        }
    }

    /// A note that cannot be written is no error: the member asks again after a restart.
    pub(super) async fn write_note(&self) {
        if let Err(error) = self.voting.write().await {
            tracing::debug!(%error, "the note about votes");
        }
    }

    /// Gets the entries that a sole voter has lost and its followers still have. Returns whether all of them have
    /// answered.
    ///
    /// # Errors
    /// Something cannot be written.
    pub(super) async fn recover_lost_entries(
        &self,
        followers: &[(u64, MemberInfo)],
    ) -> io::Result<bool> {
        let mut all = true;
        for (id, member) in followers {
            match self.ask_for_report(*id, member).await {
                Some(report) => self.recover_from(*id, member, &report).await?,
                None => all = false,
            }
        }
        Ok(all)
    }
}
