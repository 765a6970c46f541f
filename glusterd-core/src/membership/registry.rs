//! What every running daemon says of itself to the whole ensemble, whatever its pool: how a probe
//! finds the daemon behind a host name.

use crate::host::{Host, installed_release};
use crate::model::NodeId;
use crate::store::keys::REGISTRY;
use crate::store::{Pool, PoolMembership};
use coord_api::{Coordinator, CoordinatorExt, Entry, Key, Prefix, ReadOpts};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use uuid::Uuid;

/// Entries read at a time.
const PAGE: usize = 256;
/// The system UUID of SMBIOS. A hypervisor gives a copy of a machine another one, and a restart keeps it.
const SYSTEM_UUID: &str = "/sys/class/dmi/id/product_uuid";
const SYSTEM_UUID_BYTES_MAX: u64 = 64;

/// One running daemon.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registered {
    node: Uuid,
    pool: Uuid,
    /// Where it can be reached from elsewhere; loopback only if it was bound to that.
    pub addresses: Vec<IpAddr>,
    /// `None`: the machine has none, or a former build has written this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    system_uuid: Option<Uuid>,
    pub op_version_max: u32,
    /// Of the program, for people.
    pub version: String,
}

impl Registered {
    pub async fn of(
        host: &dyn Host,
        bind_address: Option<&str>,
        place: PoolMembership,
    ) -> Registered {
        Registered {
            node: place.node.0,
            pool: place.pool.0,
            addresses: addresses(host, bind_address).await,
            system_uuid: system_uuid(host).await,
            op_version_max: installed_release(host).await.op_version_max(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
        }
    }

    pub fn node(&self) -> NodeId {
        NodeId(self.node)
    }

    pub fn pool(&self) -> Pool {
        Pool(self.pool)
    }

    /// Without link-local addresses, which come and go with every container.
    pub fn routed_addresses(&self) -> Vec<IpAddr> {
        self.addresses.iter().copied().filter(is_routed).collect()
    }

    /// Whether the daemon runs on the machine that has the addresses `all`, which may have got or lost some since it was announced.
    /// One address in common is not enough: a bridge for containers has the same one on every machine.
    pub fn is_on_machine(&self, all: &[IpAddr]) -> bool {
        let has_others = |one: &[IpAddr], other: &[IpAddr]| {
            one.iter().any(|at| is_routed(at) && !other.contains(at))
        };
        self.is_at_any(all)
            && !(has_others(&self.addresses, all) && has_others(all, &self.addresses))
    }

    /// Whether the daemon is known to run on another machine than the one with this system UUID, whatever their addresses are.
    pub(super) fn has_other_system(&self, system_uuid: Option<Uuid>) -> bool {
        self.system_uuid.zip(system_uuid).is_some_and(|(one, other)| one != other)
    }

    pub fn is_at_any(&self, addresses: &[IpAddr]) -> bool {
        self.addresses.iter().any(|own| addresses.contains(own))
    }

    pub(super) fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("text and numbers")
    }

    fn places(&self) -> BTreeSet<IpAddr> {
        self.addresses.iter().copied().collect()
    }
}

fn is_routed(address: &IpAddr) -> bool {
    !matches!(address, IpAddr::V6(at) if at.is_unicast_link_local())
}

pub(super) async fn system_uuid(host: &dyn Host) -> Option<Uuid> {
    Uuid::try_parse(host.text_of(SYSTEM_UUID, SYSTEM_UUID_BYTES_MAX).await.trim()).ok()
}

/// Where this node can be reached from elsewhere.
pub async fn addresses(host: &dyn Host, bind_address: Option<&str>) -> Vec<IpAddr> {
    let found = match bind_address {
        Some(bound) => host.addresses(bound).await,
        None => host.own_addresses(),
    };
    found.unwrap_or_else(|error| {
        tracing::warn!(%error, "the addresses of this node are not known");
        Vec::new()
    })
}

/// The daemons that run with this uuid: one, unless a machine was copied.
///
/// # Errors
/// Something cannot be read.
pub async fn registered_as(
    coordinator: &Arc<dyn Coordinator>,
    node: NodeId,
) -> coord_api::Result<Vec<Registered>> {
    Ok(machines(&announcements(coordinator, node).await?))
}

/// What daemons with this uuid have announced.
///
/// # Errors
/// Something cannot be read.
pub async fn announcements(
    coordinator: &Arc<dyn Coordinator>,
    node: NodeId,
) -> coord_api::Result<Vec<Entry>> {
    let prefix = Prefix::new(&REGISTRY, &node.to_string()).expect("a uuid");
    Ok(coordinator.list(&prefix, ReadOpts::default()).await?.entries)
}

/// The machines that have announced themselves so, each once.
pub fn machines(announced: &[Entry]) -> Vec<Registered> {
    let mut found: Vec<Registered> = Vec::new();
    for entry in announced {
        let Ok(one) = serde_json::from_slice::<Registered>(&entry.value) else { continue };
        // After a power cut the former session of a machine may not have ended yet.
        if found
            .iter()
            .all(|it| it.places() != one.places() || it.has_other_system(one.system_uuid))
        {
            found.push(one);
        }
    }
    found
}

/// The daemons that run at one of the addresses, each once.
///
/// # Errors
/// Something cannot be read.
pub async fn registered_at(
    coordinator: &Arc<dyn Coordinator>,
    addresses: &[IpAddr],
) -> coord_api::Result<Vec<Registered>> {
    let all = registered(coordinator).await?.into_iter();
    Ok(all.filter(|one| one.is_at_any(addresses)).collect())
}

/// All running daemons, each once.
///
/// # Errors
/// Something cannot be read.
pub async fn registered(coordinator: &Arc<dyn Coordinator>) -> coord_api::Result<Vec<Registered>> {
    let mut found = BTreeMap::new();
    let mut after: Option<Key> = None;
    loop {
        let all = Prefix::all(&REGISTRY);
        let page = coordinator.list_page(&all, after.as_ref(), PAGE, ReadOpts::default()).await?;
        let (snapshot, more) = page;
        for entry in &snapshot.entries {
            let Ok(one) = serde_json::from_slice::<Registered>(&entry.value) else { continue };
            found.insert(one.node, one);
        }
        after = snapshot.entries.last().map(|entry| entry.key.clone());
        if !more || after.is_none() {
            return Ok(found.into_values().collect());
        }
    }
}
