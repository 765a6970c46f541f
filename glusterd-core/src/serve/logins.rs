//! Which clients get a volume's login with its volfile, besides those of root on this machine.
//!
//! Other users of this machine have its address and not its rights. They get the volfile with the login only
//! where the bricks would turn their programs away without it, as they do with stock: a virtual machine that
//! runs as a user of its own has to find its disk. The same goes for other members that have the volume mounted: their mounts come here when their
//! own daemon restarts, and without the login they would unmount themselves at the next change.

use super::registry::Connection;
use super::specs::MirrorSpecs;
use super::volfile_rules::{is_open_to, is_open_to_all};
use crate::membership::AddressOwner;
use crate::model::Volume;
use crate::options::{admits_to_directory, directory_host_names};
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use tracing::warn;

/// For finding out from which of its addresses this machine reaches the bricks, and where a name of `auth.allow` leads.
const WAYS_TIMEOUT: Duration = Duration::from_secs(5);

impl MirrorSpecs {
    /// For the client `from` on another machine, at the address `ip`. A connection that has got the login keeps it: bricks that
    /// have just started do not list its mount yet.
    pub(super) async fn member_needs_login(
        &self,
        volume: &Arc<Volume>,
        from: &Connection,
        ip: IpAddr,
    ) -> bool {
        if is_open_to_all(volume) {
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
        if !is_open_to(volume, ip) && !self.is_of_pool(ip).await {
            return false;
        }
        let mut shut_out = Vec::new();
        for address in std::iter::once(ip).chain((self.other_addresses)(ip)) {
            // A mount of a directory needs no login, which would open all others.
            if !is_open_to(volume, address) && !self.has_directory_for(volume, address).await {
                shut_out.push(address);
            }
        }
        // In doubt a mount that writes must not end; a snapshot has none, and most of the time no brick that could answer.
        let in_doubt = shut_out.contains(&ip) && volume.snapshot.is_none();
        // Guests and containers have a member's address too, so there has to be a mount.
        !shut_out.is_empty() && (self.has_mount)(volume.clone(), shut_out).await.unwrap_or(in_doubt)
    }

    /// A name that is not resolved in time leads nowhere.
    pub(super) async fn leads_to(&self, name: &str, ip: IpAddr) -> bool {
        let found = timeout(WAYS_TIMEOUT, self.host.addresses(name)).await;
        matches!(found, Ok(Ok(addresses)) if addresses.contains(&ip))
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

    /// Whether all bricks let clients of this machine in without the volume's login.
    pub(super) async fn is_admitted(&self, volume: &Volume) -> bool {
        if is_open_to_all(volume) {
            return true;
        }
        let hosts: BTreeSet<&str> = volume.bricks.iter().map(|brick| &*brick.host).collect();
        let found = async {
            for host in hosts {
                for brick in self.host.addresses(host).await? {
                    // Where no way leads no client goes.
                    let Ok(own) = self.host.address_towards(brick).await else { continue };
                    if !is_open_to(volume, own) {
                        return Ok(false);
                    }
                }
            }
            io::Result::Ok(true)
        };
        matches!(timeout(WAYS_TIMEOUT, found).await, Ok(Ok(true)))
    }

    /// Whether `auth.allow` lets the client into a directory.
    async fn has_directory_for(&self, volume: &Volume, client: IpAddr) -> bool {
        let allow = volume.options.value("auth.allow").unwrap_or_default();
        let lookups: Vec<_> =
            directory_host_names(allow).map(|name| self.leads_to(name, client)).collect();
        admits_to_directory(allow, client) || join_all(lookups).await.contains(&true)
    }
}
