//! Machines that were copied, and have one uuid between them.

use super::registry::{Registered, addresses, announcements, machines, registered_as, system_uuid};
use crate::host::Host;
use crate::model::NodeId;
use crate::store::Store;
use crate::store::keys::REGISTRY;
use coord_api::{Coordinator, ErrorKind, Prefix, SessionId, WatchOpts};
use futures_util::StreamExt;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

const REOPEN: Duration = Duration::from_secs(1);

/// Addresses at which a daemon runs with this uuid, on another machine than `host`, whose addresses are `here`.
///
/// # Errors
/// Something cannot be read.
pub async fn elsewhere(
    coordinator: &Arc<dyn Coordinator>,
    node: NodeId,
    host: &dyn Host,
    here: &[IpAddr],
) -> coord_api::Result<Vec<IpAddr>> {
    Ok(others(&registered_as(coordinator, node).await?, here, system_uuid(host).await))
}

/// The same, of those that were announced before `session` has announced this one: of two machines that come at the same
/// moment one stays.
///
/// # Errors
/// Something cannot be read; the session has ended.
pub async fn elsewhere_before(
    coordinator: &Arc<dyn Coordinator>,
    node: NodeId,
    host: &dyn Host,
    here: &[IpAddr],
    session: SessionId,
) -> coord_api::Result<Vec<IpAddr>> {
    let mut announced = announcements(coordinator, node).await?;
    let own = announced.iter().find(|entry| entry.owner == Some(session));
    let own = own.ok_or(ErrorKind::SessionLost)?.created;
    announced.retain(|entry| entry.created < own);
    Ok(others(&machines(&announced), here, system_uuid(host).await))
}

/// Addresses at which another machine than `host` runs with this node's uuid.
///
/// # Errors
/// Something cannot be read.
pub async fn other_machines(
    store: &Store,
    host: &dyn Host,
    bind_address: Option<&str>,
) -> coord_api::Result<Vec<IpAddr>> {
    let node = store.membership().borrow().node;
    let registered = registered_as(store.coordinator(), node).await?;
    if registered.is_empty() {
        return Ok(Vec::new());
    }
    Ok(others(&registered, &addresses(host, bind_address).await, system_uuid(host).await))
}

/// A copy in a fenced network has its original's addresses, and reaches the service through an address translation.
fn others(registered: &[Registered], here: &[IpAddr], system_uuid: Option<Uuid>) -> Vec<IpAddr> {
    let elsewhere = registered.iter().filter(|one| !one.is_on_machine(here));
    let addresses = elsewhere.flat_map(|one| &one.addresses).filter(|at| !here.contains(at));
    let mut addresses: BTreeSet<IpAddr> = addresses.copied().collect();
    if addresses.is_empty() {
        let copies = registered.iter().filter(|one| one.has_other_system(system_uuid));
        addresses.extend(copies.flat_map(|one| &one.addresses));
    }
    addresses.into_iter().collect()
}

/// What to do about it.
pub fn advice(at: &[IpAddr]) -> String {
    let at: Vec<String> = at.iter().map(ToString::to_string).collect();
    format!(
        "another machine runs with this node's uuid, at {}: one is a copy of the other. Stop glusterd on the copy and \
         remove what /var/lib/glusterd holds there before it is started again. Then restart glusterd on the other one",
        at.join(", ")
    )
}

/// Says in the log, on each of them, that another machine runs with this node's uuid. `ttl`: of an
/// announcement whose daemon has gone.
pub async fn warn_of_clones(
    store: Arc<Store>,
    host: Arc<dyn Host>,
    bind_address: Option<String>,
    ttl: Duration,
) {
    let look = async |node| {
        let here = addresses(&*host, bind_address.as_deref()).await;
        // While the name service fails, this daemon would not know its own announcement.
        if here.is_empty() {
            return Vec::new();
        }
        elsewhere(store.coordinator(), node, &*host, &here).await.unwrap_or_default()
    };
    loop {
        let node = store.membership().borrow().node;
        let prefix = Prefix::new(&REGISTRY, &node.to_string()).expect("a uuid");
        let mut events = store.coordinator().watch(prefix, WatchOpts::default());
        let mut told = Vec::new();
        while events.next().await.is_some() && store.membership().borrow().node == node {
            // An announcement of this daemon's own, from before its address changed, has ended by then.
            let known = look(node).await;
            if known.is_empty() || known == told {
                continue;
            }
            tokio::time::sleep(ttl * 2).await;
            let still = look(node).await;
            if still == known {
                tracing::error!(%node, "{}", advice(&still));
                told = known;
            }
        }
        tokio::time::sleep(REOPEN).await;
    }
}
