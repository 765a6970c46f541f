//! What the built-in store offers beside handles: its members. There are two ways to it, through the member in this
//! process and over a connection to a master.

mod member_access;

use crate::consensus::raft_types::{ClusterStatus, MemberInfo, MemberStatus};
use async_trait::async_trait;
use coord_api::{ClusterId, Info, Limits, Member, Result};
use replicated_state::StoreAccess;
use std::time::Duration;

/// The contract's limits; sessions may be shorter and longer lived than elsewhere.
const LIMITS: Limits =
    Limits { ttl: (Duration::from_secs(2), Duration::from_secs(3600)), ..Limits::CONTRACT };

/// One way to the store and to its members.
#[async_trait]
pub trait MasterAccess: StoreAccess {
    /// The cluster and its members, as last heard.
    fn status(&self) -> ClusterStatus;

    /// Completes when [`MasterAccess::status`] may have changed.
    async fn status_changed(&self);

    /// Takes a running, empty member in, or notes a known one's new name and address.
    ///
    /// # Errors
    /// `Unavailable` if there is no leader or the new member cannot be reached; the change may be half done
    /// then, and is finished by asking again.
    async fn admit(&self, node: u64, member: MemberInfo, votes: bool) -> Result<()>;

    /// Removes a member.
    ///
    /// # Errors
    /// As [`MasterAccess::admit`].
    async fn dismiss(&self, node: u64) -> Result<()>;
}

/// The cluster as its handles show it.
pub fn info(status: &ClusterStatus) -> Info {
    let member = |member: &MemberStatus| Member {
        name: member.info.name.clone(),
        address: Some(member.info.address.clone()).filter(|address| !address.is_empty()),
        leader: status.leader.map(|leader| leader == member.node),
        problem: None,
    };
    Info {
        backend: "local",
        cluster_id: ClusterId(status.cluster),
        server_version: env!("CARGO_PKG_VERSION").to_owned(),
        members: status.voters().map(member).collect(),
        limits: LIMITS,
        in_memory: false,
        shortage: None,
    }
}
