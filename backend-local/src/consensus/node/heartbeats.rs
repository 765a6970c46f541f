//! The leader's heartbeats.
//!
//! The Raft crate has one setting for the pause between two heartbeats and for the wait for an answer. Masters at distant sites need a
//! long wait, and followers that return need a short pause. So the crate is given the wait, and the heartbeats are triggered here.

use super::RaftNode;
use super::membership::LeadershipChanges;
use std::sync::Weak;
use std::time::Duration;

/// Runs until the node stops or is gone. It has no timer unless this member leads others.
pub async fn run(node: Weak<RaftNode>, mut changes: LeadershipChanges) {
    loop {
        let Some(node) = node.upgrade().filter(|node| !node.is_stopping()) else { return };
        let is_followed = node.leads() && node.members().len() > 1;
        let (raft, pause) = (node.raft.clone(), Duration::from_millis(node.timing.heartbeat_ms));
        drop(node);
        if !is_followed {
            changes.changed().await;
        } else if raft.trigger().heartbeat().await.is_ok() {
            tokio::time::sleep(pause).await;
        } else {
            return;
        }
    }
}
