//! Which clients get a volume's login with its volfile, besides those of root on this machine.
//!
//! Other users of this machine have its address and not its rights. They get the volfile with the login only
//! where the bricks would turn their programs away without it, as they do with stock: a virtual machine that
//! runs as a user of its own has to find its disk. The same goes for other members that have the volume mounted: their mounts come here when their
//! own daemon restarts, and without the login they would unmount themselves at the next change.
//!
//! `auth.reject` counts only for the clients of a proxy: bricks turn a client away with the login too (xlators/protocol/server/src/authenticate.c:189, v10.3).

use super::registry::Connection;
use super::specs::MirrorSpecs;
use crate::membership::AddressOwner;
use crate::model::{Volume, daemon_port};
use crate::options::{admits, admits_to_directory, directory_host_names, host_names};
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use tracing::warn;

/// For finding out from which of its addresses this machine reaches the bricks, and where a name of `auth.allow` leads.
const WAYS_TIMEOUT: Duration = Duration::from_secs(5);

/// `None`: all clients.
fn allowed(volume: &Volume) -> Option<&str> {
    volume.options.client_list("auth.allow")
}

/// Whether the client is allowed by its address alone, wherever host names lead.
fn is_allowed(volume: &Volume, client: IpAddr) -> bool {
    admits(allowed(volume), None, client.to_canonical(), &Default::default())
}

impl MirrorSpecs {
    /// For the client `from` on another machine, at the address `ip`. A connection that has got the login keeps it: bricks that
    /// have just started do not list its mount yet.
    pub(super) async fn member_needs_login(
        &self,
        volume: &Arc<Volume>,
        from: &Connection,
        ip: IpAddr,
    ) -> bool {
        if allowed(volume).is_none() {
            return false;
        }
        let needs = from.knows(&volume.credentials) || self.has_mount_by_login(volume, ip).await;
        if needs {
            from.note_known(&volume.credentials);
        }
        needs
    }

    /// A member may reach the bricks from another address than this daemon, as on a network for storage.
    async fn has_mount_by_login(&self, volume: &Arc<Volume>, ip: IpAddr) -> bool {
        if !is_allowed(volume, ip) && !self.is_of_pool(ip).await {
            return false;
        }
        let mut shut_out = Vec::new();
        for address in std::iter::once(ip).chain((self.other_addresses)(ip)) {
            // A mount of a directory needs no login, which would open all others.
            if !is_allowed(volume, address) && !self.has_directory_for(volume, address).await {
                shut_out.push(address);
            }
        }
        // In doubt a mount that writes must not end; a snapshot has none, and most of the time no brick that could answer.
        let in_doubt = shut_out.contains(&ip) && volume.snapshot.is_none();
        // Guests and containers have a member's address too, so there has to be a mount.
        !shut_out.is_empty() && (self.has_mount)(volume.clone(), shut_out).await.unwrap_or(in_doubt)
    }

    /// `None`: the name is not resolved in time.
    pub(super) async fn leads_to(&self, name: &str, ip: IpAddr) -> Option<bool> {
        Some(timeout(WAYS_TIMEOUT, self.host.addresses(name)).await.ok()?.ok()?.contains(&ip))
    }

    /// Whether the asker is on a machine of the pool. In doubt it is not.
    async fn is_of_pool(&self, ip: IpAddr) -> bool {
        match (self.address_owner)(ip).await {
            AddressOwner::Member => true,
            AddressOwner::Foreign => false,
            AddressOwner::Unclear(member) => {
                warn!(
                    %ip,
                    member,
                    "a volfile with the pool's own login is kept from an address that may be this \
                     member's: its host name cannot be resolved here"
                );
                false
            }
        }
    }

    /// For the client `from` of a user of this machine. A connection that has got the login keeps it, also while names are not resolved.
    pub(super) async fn user_needs_login(&self, volume: &Volume, from: &Connection) -> bool {
        if allowed(volume).is_none() {
            return false;
        }
        let needs = from.knows(&volume.credentials) || !self.is_admitted(volume).await;
        if needs {
            from.note_known(&volume.credentials);
        }
        needs
    }

    /// Whether all bricks let clients of this machine in without the volume's login. Bricks whose address is not known count for
    /// nothing, or a user would only have to wait for a lookup to fail. Without any, one address of this machine has to be let in.
    async fn is_admitted(&self, volume: &Volume) -> bool {
        let (sources, is_unknown) = self.sources(volume).await;
        let admitted = join_all(sources.into_iter().map(|own| self.lets_in(volume, own))).await;
        if is_unknown { admitted.contains(&true) } else { !admitted.contains(&false) }
    }

    /// Whether `auth.reject` may turn clients of this machine away. A proxy would let them in with the login in its clients' volfile.
    pub(super) async fn is_rejected(&self, volume: &Volume) -> bool {
        let Some(reject) = volume.options.client_list("auth.reject") else { return false };
        let (sources, _) = self.sources(volume).await;
        // Every host name counts as this machine's, since other nodes may resolve it otherwise and a user can make a lookup here fail.
        let is_left = |own: &IpAddr| admits(None, Some(reject), own.to_canonical(), &[].into());
        sources.is_empty() || !sources.iter().all(is_left)
    }

    /// The addresses from which this machine reaches the bricks, and `false`; or all of its addresses and `true`, if no such way is known.
    async fn sources(&self, volume: &Volume) -> (BTreeSet<IpAddr>, bool) {
        let hosts: BTreeSet<&str> = volume.bricks.iter().map(|brick| &*brick.host).collect();
        let found = join_all(hosts.into_iter().map(|host| self.last_addresses(host))).await;
        let mut sources = BTreeSet::new();
        for brick in found.concat() {
            // Where no way leads no client goes.
            sources.extend(self.host.address_towards(brick).await);
        }
        let is_unknown = sources.is_empty();
        if is_unknown {
            sources.extend(self.host.own_addresses().unwrap_or_default());
            sources.retain(|it| !it.is_loopback());
        }
        (sources, is_unknown)
    }

    /// While the name is not resolved, the remembered address at which its daemon answers.
    async fn last_addresses(&self, host: &str) -> Vec<IpAddr> {
        match timeout(WAYS_TIMEOUT, self.host.addresses(host)).await {
            Ok(Ok(found)) => found,
            _ => Vec::from_iter(self.host.contact(host, daemon_port()).await.address()),
        }
    }

    /// Whether an address of this machine is allowed. Other nodes may resolve a name otherwise, and a client must not lose their
    /// bricks: so only a name that the pool has for this node can allow it.
    async fn lets_in(&self, volume: &Volume, own: IpAddr) -> bool {
        let (view, own, allow) = ((self.view)(), own.to_canonical(), allowed(volume));
        // The files have this node's names only in its bricks.
        let own_names = view.names_of(view.me);
        let is_own = |name: &&str| own_names.iter().any(|it| it == name);
        let names = Vec::from_iter(allow.into_iter().flat_map(host_names).filter(is_own));
        let lookups = Vec::from_iter(names.iter().map(|name| self.last_addresses(name)));
        let leads = join_all(lookups).await.into_iter().map(|found| found.contains(&own));
        admits(allow, None, own, &names.into_iter().zip(leads).collect())
    }

    /// Whether `auth.allow` lets the client into a directory.
    async fn has_directory_for(&self, volume: &Volume, client: IpAddr) -> bool {
        let allow = volume.options.value("auth.allow").unwrap_or_default();
        let lookups: Vec<_> =
            directory_host_names(allow).map(|name| self.leads_to(name, client)).collect();
        admits_to_directory(allow, client) || join_all(lookups).await.contains(&Some(true))
    }
}
