//! A daemon that was found in the coordination service: what it has, and what it takes to move its node into a pool.

use super::response::FoundDaemon;
use crate::membership::{self, Registered};
use crate::model::NodeId;
use crate::rpc::join::LookRsp;
use crate::store::keys::{self, RecordKind};
use crate::store::{Adoption, Pool, Store};
use coord_api::{Key, Version};
use std::net::IpAddr;

/// What a daemon elsewhere says of itself, enough to refuse it.
pub(super) fn told(node: NodeId, about: &LookRsp) -> FoundDaemon {
    FoundDaemon {
        node: node.0,
        op_version_max: about.op_version_max,
        peers: about.peers as usize,
        volumes: about.volumes as usize,
        ..FoundDaemon::default()
    }
}

/// The daemons that run with this uuid.
pub(super) async fn look_for(store: &Store, node: NodeId) -> coord_api::Result<Vec<FoundDaemon>> {
    look_at(store, membership::registered_as(store.coordinator(), node).await?).await
}

/// The daemons at these addresses.
pub(super) async fn look(
    store: &Store,
    addresses: &[IpAddr],
) -> coord_api::Result<Vec<FoundDaemon>> {
    look_at(store, membership::registered_at(store.coordinator(), addresses).await?).await
}

/// The daemon that has answered as `node` at `at`, with those at the other `addresses` of its name. Empty until it has
/// announced itself.
pub(super) async fn look_for_answering(
    store: &Store,
    (node, at): (NodeId, IpAddr),
    addresses: &[IpAddr],
) -> coord_api::Result<Vec<FoundDaemon>> {
    let mut there = membership::registered_at(store.coordinator(), addresses).await?;
    // The session of a daemon that has ended lasts for a while, and the machine may have another uuid by now.
    there.retain(|one| one.node() == node || !one.addresses.contains(&at));
    let found = look_at(store, there).await?;
    if found.iter().any(|one| one.node() == node) {
        return Ok(found);
    }
    // A daemon behind an address translation does not know the address that it was named by.
    look_for(store, node).await
}

/// A node that is no member of anything yet is left out.
async fn look_at(store: &Store, all: Vec<Registered>) -> coord_api::Result<Vec<FoundDaemon>> {
    let mut found = Vec::new();
    for registered in all {
        let node = registered.node();
        let Some((pool, member)) = store.place_of(node).await? else { continue };
        let listed = store.sample_records(pool, node).await?;
        let of_kind = |kind: RecordKind| listed.iter().filter(move |e| pool.holds(&e.key) == kind);
        found.push(FoundDaemon {
            node: node.0,
            pool: pool.0,
            op_version_max: registered.op_version_max,
            member: member.0,
            peers: of_kind(RecordKind::Peer).filter(|e| e.key != pool.peer(node)).count(),
            volumes: of_kind(RecordKind::Volume).count(),
            records: listed.iter().map(|e| (e.key.name().to_owned(), e.version.0)).collect(),
        });
    }
    Ok(found)
}

impl FoundDaemon {
    pub fn node(&self) -> NodeId {
        NodeId(self.node)
    }

    /// What it takes to move the node; `None`: a record's name is none of this daemon's.
    pub fn adoption(&self) -> Option<Adoption> {
        let leaf = |(name, version): &(String, [u64; 3])| {
            Some((Key::new(&keys::CONFIG, name).ok()?, Version(*version)))
        };
        Some(Adoption {
            node: self.node(),
            member: Some(Version(self.member)),
            from: Pool(self.pool),
            leaves: self.records.iter().map(leaf).collect::<Option<_>>()?,
        })
    }
}
