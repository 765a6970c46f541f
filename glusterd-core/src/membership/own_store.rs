//! A coordination service that the daemons keep themselves: nodes come into it and go, with pools.
//!
//! etcd and ZooKeeper are there whoever uses them; of the built-in store every node has its own
//! until it is invited into another's. Nothing here says how that is done.

use crate::model::{Global, NodeId, Peer};
use crate::store::MemberRecord;
use crate::store::records;
use crate::store::{PoolMembership, Store, View, keys};
use async_trait::async_trait;
use coord_api::{CarriedRecords, ClusterId, Error, ErrorKind, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// What a node carries from one store into another: where it belongs, and the settings of its pool.
pub fn carried_records(from: ClusterId, place: PoolMembership, global: &Global) -> CarriedRecords {
    let pool = place.pool;
    let member = records::encode(&MemberRecord { pool });
    CarriedRecords {
        from,
        unchanged: None,
        must_be_empty: vec![pool.volumes_prefix(), pool.peers_prefix()],
        records: vec![
            (keys::member(place.node), member.into()),
            (pool.global(), records::encode(global).into()),
        ],
    }
}

/// The same for a node that leaves only as long as no pool takes it in.
///
/// # Errors
/// One has; or the store cannot be read.
pub async fn carried_while_alone(
    store: &Store,
    place: PoolMembership,
    global: &Global,
) -> Result<CarriedRecords> {
    let carried = carried_records(store.coordinator().info().cluster_id, place, global);
    match store.place_of(place.node).await? {
        Some((pool, _)) if pool != place.pool => {
            Err(Error::none(ErrorKind::PermissionDenied).because("it is not alone and empty"))
        }
        found => {
            let unchanged = found.map(|(_, version)| (keys::member(place.node), version));
            Ok(CarriedRecords { unchanged, ..carried })
        }
    }
}

/// The way in and out; the coordinator's handle stays the same meanwhile.
///
/// Every call runs to its end, also when nobody waits for it any more.
#[async_trait]
pub trait OwnStore: fmt::Debug + Send + Sync + 'static {
    /// What this node hands over to be invited; nothing secret.
    ///
    /// # Errors
    /// It cannot be made.
    fn request(&self) -> Result<String>;

    /// An invitation, as text, for the node that made the request; `host`: where that one reaches
    /// this node. Another node that had come in under the same uuid is a member no more.
    ///
    /// # Errors
    /// The store cannot be changed, or this node cannot listen.
    async fn invite(&self, host: &str, node: NodeId, request: &str) -> Result<String>;

    /// The certificates of the authorities that this node trusts, as texts; none if it has always been alone.
    fn authorities(&self) -> BTreeSet<String>;

    /// The certificates of the authorities that a node would trust after following the invitation, as texts.
    ///
    /// # Errors
    /// It is no invitation.
    fn authorities_in(&self, invitation: &str) -> Result<BTreeSet<String>>;

    /// Whether the node has come into the store before, and has proven a key.
    ///
    /// # Errors
    /// The store cannot be read.
    async fn knows_key_of(&self, node: NodeId) -> Result<bool>;

    /// Exchanges the authority that signs the members' certificates.
    ///
    /// # Errors
    /// The store cannot be changed.
    async fn renew_authority(&self) -> Result<()>;

    /// Whether this node was taken out of a pool while it was away, and has yet to settle alone.
    fn was_removed(&self) -> bool;

    /// It has settled.
    ///
    /// # Errors
    /// It cannot be noted.
    fn forget_removal(&self) -> Result<()>;

    /// Goes where it is invited to; `host`: where others reach this node.
    ///
    /// # Errors
    /// `PermissionDenied` if there is something to lose, or the invitation is not good
    /// any more; those of the way there.
    async fn join(&self, invitation: &str, host: &str, carried: CarriedRecords) -> Result<()>;

    /// Is alone afterwards. `false`: it was.
    ///
    /// # Errors
    /// The store cannot be changed: nothing has happened.
    async fn leave(&self, carried: CarriedRecords) -> Result<bool>;

    /// Gives up a store that this node was invited into and that does not answer.
    ///
    /// # Errors
    /// It cannot be noted: nothing has happened.
    async fn abandon(&self) -> Result<()>;

    /// Takes another node out, one that will not go by itself.
    ///
    /// # Errors
    /// The store cannot be changed.
    async fn remove(&self, node: NodeId) -> Result<()>;

    /// Everyone in the store, this node included.
    ///
    /// # Errors
    /// The store cannot be read.
    async fn members(&self) -> Result<Vec<NodeId>>;

    /// Everyone whom the store lets in or counts, this node included, each with a number that is another one once the
    /// node was invited anew.
    ///
    /// # Errors
    /// The store cannot be read.
    async fn admitted(&self) -> Result<BTreeMap<NodeId, u64>>;

    /// Fixes who keeps the data; nobody: they are chosen.
    ///
    /// # Errors
    /// The store cannot be changed.
    async fn set_masters(&self, nodes: &[NodeId]) -> Result<()>;

    /// Why it cannot be used just now and what can be done, for people; `None` while it can.
    fn trouble(&self) -> Option<String>;

    /// Whether this node keeps the store's data, and the leader does not reach it.
    fn is_unreached(&self) -> bool;

    /// Why this node does not keep the store's data though it should, and what can be done, for people.
    fn data_problem(&self) -> Option<String>;

    /// What can be done if the other masters have gone on without changes that this node's data have, for people.
    fn divergence(&self) -> Option<String>;

    /// This node has another uuid, under which it comes into other stores.
    fn rename(&self, node: NodeId);

    /// Whether it was invited into the store, and has not founded it.
    fn has_joined(&self) -> bool;

    /// The name or address under which the other nodes of the store reach this one, unless the settings say it.
    fn host(&self) -> Option<String>;

    /// Names and addresses of each machine of the pool: its nodes are looked for there, too, once they are not found where the
    /// store has them.
    fn set_host_names(&self, peers: &[&Peer]);

    /// They reach it under another name from now on.
    ///
    /// # Errors
    /// The store cannot be changed: they use the former one.
    async fn change_host(&self, host: &str) -> Result<()>;
}

/// Whether nothing keeps the node from going to another store.
pub fn is_free(view: &View) -> bool {
    view.others().next().is_none() && view.volumes.is_empty()
}
