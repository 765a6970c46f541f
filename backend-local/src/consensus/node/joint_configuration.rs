//! The leader finishes a change of the voters that nobody waits for any more.
//!
//! Raft changes voters in two steps, and the Raft crate takes the second one in the call that asked for the change. If
//! that call is dropped between them, or its leader dies, the joint configuration stays in force: it needs a majority of
//! the former voters too, so that three masters would not outlive the loss of one.

use super::RaftNode;
use super::membership::LeadershipChanges;
use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use std::collections::BTreeSet;
use std::sync::Weak;
use std::time::Duration;

/// Between two looks at a joint configuration. A call that is still there has usually finished by then.
const PAUSE: Duration = Duration::from_millis(200);

pub async fn finish_abandoned(node: Weak<RaftNode>, mut changes: LeadershipChanges) {
    loop {
        while node.upgrade().is_some_and(|node| node.leads_joint_configuration()) {
            tokio::time::sleep(PAUSE).await;
            let Some(node) = node.upgrade() else { return };
            let is_abandoned = node.changing_members.try_write().is_ok();
            if !is_abandoned || !node.leads_joint_configuration() {
                continue;
            }
            tracing::info!("a change of the store's masters was left half done, and is finished");
            // Any change leads to the newer set of voters. Who was to be removed stays without a vote.
            let nothing = ChangeMembers::AddVoterIds(BTreeSet::new());
            if let Err(error) = node.change_members(nothing, true).await {
                tracing::warn!(%error, "the change of the store's masters is not finished yet");
            }
        }
        changes.changed().await;
    }
}

impl RaftNode {
    fn leads_joint_configuration(&self) -> bool {
        let metrics = self.raft.server_metrics();
        let sets = metrics.borrow_watched().membership_config.membership().get_joint_config().len();
        sets > 1 && self.leads() && !self.is_stopping()
    }
}
