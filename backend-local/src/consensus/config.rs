//! How a member runs, and the settings of the Raft crate that follow from it.

use crate::consensus::disk::DiskFaults;
use coord_api::ClusterId;
use openraft::{Config, SnapshotPolicy};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

#[derive(Clone, Debug)]
pub struct MemberConfig {
    pub dir: PathBuf,
    /// For people.
    pub name: String,
    /// `host:port` under which other members reach it; may be empty while it is alone.
    pub address: String,
    /// The cluster that an empty directory belongs to from then on; `None` draws a new id.
    pub cluster: Option<ClusterId>,
    /// Whether an empty directory waits to be taken into a cluster, instead of founding one.
    pub join: bool,
    /// Log entries between two snapshots.
    pub snapshot_every: u64,
    /// How long to wait for another process to release the directory.
    pub lock_timeout: Duration,
    pub timing: ElectionTiming,
    /// Whether others will connect to it.
    pub listens: bool,
    /// For tests only.
    pub faults: DiskFaults,
}

/// Times of elections among several members; a lone member has none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ElectionTiming {
    pub heartbeat_ms: u64,
    /// The shortest and the longest time without a heartbeat after which a member stands for election.
    pub election_ms: (u64, u64),
}

impl Default for ElectionTiming {
    fn default() -> ElectionTiming {
        ElectionTiming { heartbeat_ms: 150, election_ms: (900, 1800) }
    }
}

impl ElectionTiming {
    /// How long a member waits for the answer to a heartbeat or to a request for a vote. Masters need a shorter round trip.
    pub fn answer_timeout(&self) -> Duration {
        Duration::from_millis(self.election_ms.0.saturating_sub(1))
    }
}

impl MemberConfig {
    /// The Raft crate's settings for a member of this cluster. The log keeps a fifth of `snapshot_every`
    /// entries behind a snapshot, for members that lag.
    ///
    /// # Errors
    /// What is wrong with the times.
    pub fn raft(&self, cluster: ClusterId) -> Result<Arc<Config>, String> {
        let config = Config {
            cluster_name: cluster.to_string(),
            // The crate waits no longer than this for an answer. `node/heartbeats.rs` sends them more often.
            heartbeat_interval: self.timing.answer_timeout().as_millis() as u64,
            election_timeout_min: self.timing.election_ms.0,
            election_timeout_max: self.timing.election_ms.1,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_every),
            max_in_snapshot_log_to_keep: self.snapshot_every / 5,
            replication_lag_threshold: self.snapshot_every + self.snapshot_every / 5,
            install_snapshot_timeout: 30_000,
            max_payload_entries: 512,
            // A sole voter must not elect itself before it has asked its followers. See `RaftNode::set_timers`.
            enable_tick: false,
            enable_elect: false,
            enable_pre_vote: Some(true),
            // A restarted leader has to be elected again: an entry of its new term then commits what was not
            // acknowledged before.
            enable_leader_restore: Some(false),
            // A follower that was restored from a backup gets the missing entries again. `voting.rs` sees to it
            // that it votes for no log that lacks what it had confirmed.
            allow_log_reversion: Some(true),
            ..Config::default()
        };
        config.validate().map(Arc::new).map_err(|error| error.to_string())
    }
}
