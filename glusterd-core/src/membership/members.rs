//! At which addresses the members of the pool are.
//!
//! Host names are looked up in the background, again from time to time, and what was found stays known while
//! the names cannot be resolved. A member may have addresses that no name of it leads to: each daemon writes
//! its own ones into the coordination service, and that list is read when a name has no address or an unknown address matters. What anybody on
//! the network can have looked up is looked up for few at a time.

use super::registry::registered;
use crate::host::Host;
use crate::model::{NodeId, Peer};
use crate::store::{Store, View};
use futures_util::StreamExt;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

/// Addresses behind names change seldom.
const LOOK_AGAIN: Duration = Duration::from_secs(300);
/// After a name that could not be resolved.
const RETRY: Duration = Duration::from_secs(15);
/// Names looked up at a time.
const LOOKUPS: usize = 8;
/// Callers of unknown addresses for whom names are looked up at a time.
const STRANGERS: usize = 2;
/// The registered addresses are read at most this often, however many ask; sooner where a member has come since.
const READ_AGAIN: Duration = Duration::from_secs(5);
const READ_BOUND: Duration = Duration::from_secs(3);

/// Whether a member is at an address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AddressOwner {
    Member,
    /// Of this member, which is up, no address is known.
    Unclear(String),
    Foreign,
}

#[derive(derive_more::Debug)]
#[debug("Members({resolved:?})")]
pub struct Members {
    store: Arc<Store>,
    host: Arc<dyn Host>,
    /// By host name, for members alone.
    resolved: Mutex<BTreeMap<String, BTreeSet<IpAddr>>>,
    /// What these names have led to before that. They prove nothing of a caller.
    former: Mutex<BTreeMap<String, BTreeSet<IpAddr>>>,
    /// What the members have registered.
    registered: Mutex<BTreeMap<NodeId, Vec<IpAddr>>>,
    /// When they were read, and the view's revision before.
    read: tokio::sync::Mutex<Option<(Instant, u64)>>,
    strangers: Semaphore,
}

impl Members {
    pub fn new(store: Arc<Store>, host: Arc<dyn Host>) -> Members {
        let (resolved, registered) = (Mutex::default(), Mutex::default());
        let (read, strangers) = (tokio::sync::Mutex::default(), Semaphore::new(STRANGERS));
        Members { store, host, resolved, former: Mutex::default(), registered, read, strangers }
    }

    /// By what is known now; asks nobody.
    pub fn are_at(&self, ip: IpAddr) -> bool {
        self.resolved.lock().values().any(|found| found.contains(&ip))
            || self.registered.lock().values().any(|own| own.contains(&ip))
    }

    /// The same, and whoever is not known is looked for where members register.
    pub async fn address_owner(&self, ip: IpAddr) -> AddressOwner {
        if self.are_at(ip) {
            return AddressOwner::Member;
        }
        self.read_registered().await;
        match self.without_address(&self.store.view()) {
            _ if self.are_at(ip) => AddressOwner::Member,
            Some(name) => AddressOwner::Unclear(name),
            None => AddressOwner::Foreign,
        }
    }

    /// Those of the one member that is known to be at `ip`, but for addresses that other nodes have too, as of a bridge for containers.
    pub fn other_addresses(&self, ip: IpAddr) -> BTreeSet<IpAddr> {
        let (view, own) = (self.store.view(), self.host.own_addresses().unwrap_or_default());
        let (resolved, registered) = (self.resolved.lock(), self.registered.lock());
        let of_peer = |peer: &Peer| -> BTreeSet<IpAddr> {
            let named = peer.hostnames.iter().filter_map(|name| resolved.get(name)).flatten();
            named.chain(registered.get(&peer.id).into_iter().flatten()).copied().collect()
        };
        let (there, others): (Vec<_>, Vec<_>) =
            view.others().map(of_peer).partition(|it| it.contains(&ip));
        let [addresses] = &there[..] else { return BTreeSet::new() };
        let is_shared = |at: &IpAddr| own.contains(at) || others.iter().any(|it| it.contains(at));
        addresses
            .iter()
            .copied()
            .filter(|at| *at != ip && !at.is_loopback() && !is_shared(at))
            .collect()
    }

    /// Whether a name of this peer leads to the address. Members are answered by what is known.
    pub async fn is_at(&self, peer: &Peer, ip: IpAddr) -> bool {
        let is_known = {
            let resolved = self.resolved.lock();
            let mut found = peer.hostnames.iter().filter_map(|name| resolved.get(name));
            found.any(|found| found.contains(&ip))
        };
        if is_known {
            return true;
        }
        let _turn = self.turn_for_stranger().await;
        for name in &peer.hostnames {
            if self.host.addresses(name).await.is_ok_and(|found| found.contains(&ip)) {
                return true;
            }
        }
        false
    }

    /// Addresses that the peer's names have led to, and do not lead to now. The member may have moved, or the name service be wrong.
    pub async fn former_addresses(&self, peer: &Peer) -> BTreeSet<IpAddr> {
        let mut known = BTreeSet::new();
        for by_name in [&self.resolved, &self.former] {
            let by_name = by_name.lock();
            known.extend(peer.hostnames.iter().filter_map(|name| by_name.get(name)).flatten());
        }
        if known.is_empty() {
            return known;
        }
        for name in &peer.hostnames {
            let now = coord_api::last_addresses(name).await.unwrap_or_default();
            known.retain(|known| now.iter().all(|now| now.to_canonical() != *known));
        }
        known
    }

    /// To be held while something is looked up, or called, because somebody unknown has asked.
    pub async fn turn_for_stranger(&self) -> SemaphorePermit<'_> {
        self.strangers.acquire().await.expect("turns are never closed")
    }

    fn without_address(&self, view: &View) -> Option<String> {
        let (resolved, registered) = (self.resolved.lock(), self.registered.lock());
        let is_unknown = |peer: &&Peer| {
            let found = peer.hostnames.iter().filter_map(|name| resolved.get(name));
            let own = registered.get(&peer.id);
            view.alive.contains(&peer.id)
                && found.flatten().next().is_none()
                && own.is_none_or(Vec::is_empty)
        };
        let unknown = view.others().find(is_unknown)?;
        Some(unknown.hostnames.first().cloned().unwrap_or_else(|| unknown.id.to_string()))
    }

    async fn read_registered(&self) {
        let mut read = self.read.lock().await;
        let view = self.store.view();
        // Whoever is up has registered in the same change.
        let may_be_there =
            |revision| revision != view.revision && self.without_address(&view).is_some();
        if read.is_some_and(|(at, seen)| at.elapsed() < READ_AGAIN && !may_be_there(seen)) {
            return;
        }
        let (coordinator, pool) = (self.store.coordinator(), self.store.pool());
        match timeout(READ_BOUND, registered(coordinator)).await {
            Ok(Ok(all)) => {
                let view = self.store.view();
                let is_member = |node| view.others().any(|peer| peer.id == node);
                let ours =
                    all.into_iter().filter(|one| one.pool() == pool && is_member(one.node()));
                let ours = ours.map(|one| (one.node(), one.addresses));
                self.registered.lock().extend(ours);
            }
            Ok(Err(error)) => tracing::debug!(%error, "the members' own addresses are not read"),
            Err(_) => tracing::debug!("the members' own addresses are not read in time"),
        }
        *read = Some((Instant::now(), view.revision));
    }

    /// Keeps the addresses behind the members' names known, for as long as the daemon runs.
    pub async fn keep(self: Arc<Members>) {
        let mut views = self.store.subscribe();
        loop {
            let view = views.borrow_and_update().view.clone();
            let (peers, is_restricted) = (view.peers.clone(), restricts_clients(&view));
            drop(view);
            let is_complete = self.look_up(&self.store.view()).await;
            // What was read once is kept up to date, or an address that a member has given up would go on counting.
            let has_some = !self.registered.lock().is_empty();
            if !is_complete || is_restricted || has_some {
                // They cannot be read any more when the coordination service is away, or the member whose mounts come here.
                self.read_registered().await;
            }
            let wait = if is_complete { LOOK_AGAIN } else { RETRY };
            // Most changes are none of the members.
            let changed = views.wait_for(|now| {
                now.view.peers != peers || restricts_clients(&now.view) != is_restricted
            });
            let changed = timeout(wait, changed).await.map(|changed| changed.is_ok());
            if changed == Ok(false) {
                return;
            }
        }
    }

    pub(super) fn note_resolved(&self, name: String, addresses: &[IpAddr]) {
        let now: BTreeSet<IpAddr> = addresses.iter().map(IpAddr::to_canonical).collect();
        let before = self.resolved.lock().insert(name.clone(), now.clone());
        self.former.lock().extend(before.filter(|it| *it != now).map(|it| (name, it)));
    }

    /// Whether every name was resolved.
    async fn look_up(&self, view: &View) -> bool {
        let names: BTreeSet<String> =
            view.others().flat_map(|peer| peer.hostnames.iter().cloned()).collect();
        self.resolved.lock().retain(|name, _| names.contains(name));
        self.former.lock().retain(|name, _| names.contains(name));
        self.registered.lock().retain(|node, _| view.peers.contains_key(node));
        let found = futures_util::stream::iter(names)
            .map(async |name| (self.host.addresses(&name).await, name))
            .buffer_unordered(LOOKUPS);
        let mut is_complete = true;
        futures_util::pin_mut!(found);
        while let Some((addresses, name)) = found.next().await {
            match addresses {
                Ok(addresses) => self.note_resolved(name, &addresses),
                Err(_what_is_known_stays) => is_complete = false,
            }
        }
        is_complete
    }
}

/// Whether some volume does: mounts of the members may need its login then, at any of their addresses.
fn restricts_clients(view: &View) -> bool {
    view.volumes.values().any(|it| it.restricts_clients())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::fake::FakeHost;
    use crate::membership::registry::Registered;
    use crate::model::PeerState;
    use crate::store::keys::{ALIVE, REGISTRY};
    use crate::store::{Edit, Pool, PoolMembership, VersionedView};
    use crate::supervise::sample::{ME, OTHER};
    use coord_api::mem::Mem;
    use coord_api::{Key, Revision, SessionOpts, Txn};
    use uuid::Uuid;

    #[tokio::test(start_paused = true)]
    async fn an_address_that_a_member_has_given_up_counts_no_more() {
        let (pool, patience) = (Pool(Uuid::from_u128(1)), Duration::from_secs(20));
        let coordinator = Mem::new().connect("a");
        let store = Store::open(coordinator.clone(), pool, View::alone(ME));
        let host = Arc::new(FakeHost::new(1));
        let session =
            coordinator.session(SessionOpts { ttl: patience, name: "b".into() }).await.unwrap();
        let about = Registered::of(&*host, Some("h2"), PoolMembership { node: OTHER, pool }).await;
        let key = Key::ephemeral(&REGISTRY, &OTHER.to_string(), session.id(), 0).unwrap();
        session
            .txn(Txn::new().put_ephemeral(&key, serde_json::to_vec(&about).unwrap()))
            .await
            .unwrap();
        let peer = Peer {
            id: OTHER,
            hostnames: vec!["10.0.0.2".to_owned()],
            state: PeerState::Befriended,
        };
        let versioned = store.followed_to(Revision(0), patience).await.unwrap();
        store.commit(&versioned, &[Edit::PutPeer(peer)]).await.unwrap();
        let (members, former) =
            (Arc::new(Members::new(store, host)), "192.0.2.99".parse().unwrap());
        members.registered.lock().insert(OTHER, vec![former]);
        tokio::spawn(members.clone().keep());
        tokio::time::sleep(2 * LOOK_AGAIN).await;
        assert!(!members.are_at(former));
    }

    /// A stranger has asked a moment before, when the node was none yet.
    #[tokio::test]
    async fn a_node_that_was_probed_just_now_has_its_addresses() {
        let (pool, patience) = (Pool(Uuid::from_u128(1)), Duration::from_secs(20));
        let coordinator = Mem::new().connect("a");
        let store = Store::open(coordinator.clone(), pool, View::alone(ME));
        let host = Arc::new(FakeHost::new(1));
        let members = Members::new(store.clone(), host.clone());
        let stranger = "192.0.2.99".parse().unwrap();
        assert_eq!(members.address_owner(stranger).await, AddressOwner::Foreign);

        let session =
            coordinator.session(SessionOpts { ttl: patience, name: "b".into() }).await.unwrap();
        let place = PoolMembership { node: OTHER, pool };
        let about = Registered::of(&*host, Some("h2"), place).await;
        let alive = Key::ephemeral(&ALIVE, &pool.alive_name(OTHER), session.id(), 0).unwrap();
        let registered = Key::ephemeral(&REGISTRY, &OTHER.to_string(), session.id(), 0).unwrap();
        let txn = Txn::new().put_ephemeral(&alive, "{}");
        let about = serde_json::to_vec(&about).unwrap();
        session.txn(txn.put_ephemeral(&registered, about)).await.unwrap();
        let versioned = store.followed_to(Revision(0), patience).await.unwrap();
        let (id, hostnames) = (OTHER, vec!["h2".to_owned()]);
        let peer = Peer { id, hostnames, state: PeerState::Befriended };
        store.commit(&versioned, &[Edit::PutPeer(peer)]).await.unwrap();
        let mut views = store.subscribe();
        let is_up = |versioned: &VersionedView| versioned.view.alive.contains(&OTHER);
        drop(timeout(patience, views.wait_for(is_up)).await.unwrap().unwrap());

        assert_eq!(members.address_owner(stranger).await, AddressOwner::Foreign);
    }
}
