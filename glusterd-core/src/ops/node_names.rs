//! Where host names lead from this node: to itself, to a member, or elsewhere.

use super::node::LocalNode;
use super::probe_refusals::name_of_other;
use super::response::HostFacts;
use crate::membership;
use crate::model::{NodeId, Refusal, daemon_port};
use futures_util::future::join_all;
use std::net::IpAddr;

impl LocalNode {
    pub(super) async fn locate(&self, hosts: &[String]) -> Vec<HostFacts> {
        let look_up = async |name: &String| {
            let addresses = self.host.addresses(name).await.unwrap_or_default();
            let addresses = addresses.iter().map(ToString::to_string).collect();
            HostFacts { name: name.clone(), is_me: self.is_me(name).await, addresses }
        };
        join_all(hosts.iter().map(look_up)).await
    }

    async fn is_me(&self, name: &str) -> bool {
        let others: Vec<String> =
            self.store.view().others().flat_map(|peer| peer.hostnames.clone()).collect();
        if others.iter().any(|known| known == name) {
            return false;
        }
        match &self.bind_address {
            Some(mine) if mine == name => true,
            _ => self.host.is_local(name).await.unwrap_or(false),
        }
    }

    /// Whether the name leads to an address of this machine, here and at the node for which it leads to `for_sender`. One of the
    /// loopback counts only for a name that the pool has for this node: Debian gives it to the machine's own name, and a copied
    /// `/etc/hosts` to another machine's.
    pub(super) async fn is_surely_me(&self, name: &str, for_sender: &[String]) -> bool {
        let here = self.host.addresses(name).await.unwrap_or_default();
        let own = self.host.own_addresses().unwrap_or_default();
        let view = self.store.view();
        let is_my_name = view.peers_called(name).any(|peer| peer.id == view.me);
        let is_mine = |at: IpAddr| if at.is_loopback() { is_my_name } else { own.contains(&at) };
        let mut there = for_sender.iter().filter_map(|at| at.parse().ok());
        here.into_iter().any(is_mine) && (for_sender.is_empty() || there.any(is_mine))
    }

    /// A member that runs may be noted with a name, or an address, that another machine has by now. That one is not "already in
    /// peer list".
    pub(super) async fn refuse_name_of_member(
        &self,
        name: &str,
        at: IpAddr,
    ) -> Result<(), Refusal> {
        let view = self.store.view();
        let Some(member) = view.peer_called(name).filter(|peer| view.alive.contains(&peer.id))
        else {
            return Ok(());
        };
        match self.node_at(at).await {
            Some(found) if view.peers_called(name).all(|peer| peer.id != found) => {
                Err(Refusal::staged(name_of_other(name, member, found)))
            }
            _ => Ok(()),
        }
    }

    /// The node that a name leads to from here, by its uuid.
    ///
    /// # Errors
    /// It leads nowhere, or to none that runs this daemon.
    pub(super) async fn find_member(&self, name: &str) -> Result<String, Refusal> {
        let addresses = self.host.addresses(name).await.unwrap_or_default();
        let Some(first) = addresses.first() else {
            return Err(Refusal::staged("it cannot be resolved"));
        };
        let me = self.store.view().me;
        if self.is_bound_to(name, &addresses).await {
            return Ok(me.to_string());
        }
        let Some(at) = self.host.contact(name, daemon_port()).await.address() else {
            return Err(Refusal::staged(format!("nobody answers at {first}:{}", daemon_port())));
        };
        // The daemon's own word comes first: an announcement may be that of a daemon that has ended, or of another
        // machine with the same address on a network of its own.
        if let Some(node) = self.node_at(at).await {
            return Ok(node.to_string());
        }
        match membership::registered_at(self.store.coordinator(), &addresses).await.as_deref() {
            Ok([one]) => Ok(one.node().to_string()),
            _ => Err(Refusal::staged(format!("no glusterd of this pool answers at {at}"))),
        }
    }

    /// Who the daemon at an address says it is.
    pub(super) async fn node_at(&self, at: IpAddr) -> Option<NodeId> {
        self.member_client.node_at(at).await.ok()?.filter(|node| !node.0.is_nil())
    }

    pub(super) async fn is_bound_to(&self, name: &str, addresses: &[IpAddr]) -> bool {
        let Some(mine) = &self.bind_address else {
            return self.host.is_local(name).await.unwrap_or(false);
        };
        let own = self.host.addresses(mine).await.unwrap_or_default();
        mine == name || addresses.iter().any(|address| own.contains(address))
    }
}
