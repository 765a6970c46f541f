//! A member whose disk stays full stops, if the others go on without it. A leader would refuse everybody's changes
//! otherwise, and a follower would show its node old data.
//!
//! It is treated as one whose disk has failed: its node uses the other masters, and it is started again when there is room.

use super::RaftNode;
use std::io;
use std::path::PathBuf;
use std::sync::Weak;
use std::time::Duration;

/// How long a member waits for room before it asks the others, and between two such questions.
const ROOM_TIMEOUT: Duration = Duration::from_secs(2);

/// `dir`: the member's directory.
pub async fn run(node: Weak<RaftNode>, dir: PathBuf) {
    let Some(mut full) = node.upgrade().map(|node| node.disk.full()) else { return };
    while full.wait_for(|full| *full).await.is_ok() {
        let last = node.upgrade().and_then(|node| node.voting.report(None)?.last);
        tokio::time::sleep(ROOM_TIMEOUT).await;
        let Some(node) = node.upgrade().filter(|node| !node.is_stopping()) else { return };
        let last = last.map_or(0, |last| last.index);
        if node.disk.is_full() && node.have_others_committed(last).await {
            node.disk.fail(&dir, &io::ErrorKind::StorageFull.into());
            // The write that waits fails by this, and Raft ends. A leader's heartbeats would keep the others from an election.
            return node.disk.close();
        }
    }
}

impl RaftNode {
    /// Whether the other voters are a quorum by themselves, and have committed the entry at `index`.
    async fn have_others_committed(&self, index: u64) -> bool {
        let voters: Vec<_> = self.members().into_iter().filter(|member| member.votes).collect();
        let mut reports = Vec::new();
        for other in voters.iter().filter(|member| member.node != self.identity.node) {
            reports.extend(self.ask_for_report(other.node, &other.info).await);
        }
        let committed = reports.iter().filter_map(|report| Some(report.committed?.index)).max();
        reports.len() > voters.len() / 2 && committed >= Some(index)
    }
}
