//! Which machines have mounts at this node's bricks, and which get their volfiles here.

use super::clients::{ConnectedClient, MountConnections};
use super::node::{LocalNode, MountLook, no_such_volume};
use super::request::FindMounts;
use crate::health::{MountsByBrick, mount_count, mounting_machines, rebalancing_machines};
use crate::model::{Brick, NodeId, Refusal, Volume};
use crate::volgen::{Spec, VolfileTarget, lookup};
use futures_util::future::{join_all, try_join_all};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Behind the address of a client that has called this daemon at another address than that of its bricks.
pub const OTHER_NETWORK: &str = " on another network";
/// Nodes with bricks that are asked for a machine's mounts: a mount is connected to all bricks.
const ASKED_MAX: usize = 4;
/// A brick has two seconds of it.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// A node's answer about a volume whose bricks run there, and may only be busy.
pub const BRICKS_SILENT: &str = "No brick of the volume answers";
const NO_BRICK_RUNS: &str = "No brick of the volume runs";

impl LocalNode {
    /// Whether a brick of the volume has a mount from one of these addresses. `None`: no brick answers.
    ///
    /// Those who ask at the same time share one look: a flood of requests for volfiles must not keep the bricks from answering.
    pub async fn has_mount_from(&self, volume: &Volume, addresses: &[IpAddr]) -> Option<bool> {
        let asked = Instant::now();
        let mut last = self.mount_looks.take(&volume.name).await;
        if last.as_ref().is_none_or(|look| look.begun < asked) {
            let begun = Instant::now();
            *last = Some(MountLook { begun, machines: self.machines_with_mounts(volume).await });
        }
        let machines = last.as_ref().and_then(|look| look.machines.as_ref());
        if machines.is_none() {
            tracing::warn!(volume = %volume.name, ?addresses, "no brick says whether it has that mount");
        }
        machines.map(|all| addresses.iter().any(|it| all.contains(&it.to_canonical().to_string())))
    }

    async fn machines_with_mounts(&self, volume: &Volume) -> Option<BTreeSet<String>> {
        let (view, name) = (self.store.view(), volume.name.as_str());
        let holders: BTreeSet<NodeId> = volume.bricks.iter().map(|brick| brick.node).collect();
        let mut holders = Vec::from_iter(holders);
        holders.sort_by_key(|node| (*node != view.me, !view.alive.contains(node)));
        let (request, until) =
            (FindMounts { volume: name.to_owned() }.into(), Instant::now() + ANSWER_TIMEOUT);
        let ask = async |node: NodeId| match node == view.me {
            true => self.find_mounts(name).await.ok(),
            false => self.ask_directly(node, &request, until).await.read().ok(),
        };
        let asked =
            holders.into_iter().take(ASKED_MAX).map(|node| timeout(ANSWER_TIMEOUT, ask(node)));
        let answers = join_all(asked).await.into_iter().flatten().flatten();
        answers.flat_map(MountsByBrick::into_values).reduce(|all, more| &all | &more)
    }

    pub(super) async fn find_mounts(&self, volume: &str) -> Result<MountsByBrick, Refusal> {
        let view = self.store.view();
        let volume = view.any_volume(volume).ok_or_else(no_such_volume)?;
        let asked = volume.local_bricks(view.me).map(async |(_, brick)| {
            Some((brick.path.clone(), mounting_machines(&self.supervisor, volume, brick).await?))
        });
        Ok(join_all(asked).await.into_iter().flatten().collect())
    }

    pub(super) async fn count_mounts(&self, name: &str) -> Result<MountConnections, Refusal> {
        let view = self.store.view();
        let volume = view.any_volume(name).ok_or_else(no_such_volume)?;
        let asked = volume.local_bricks(view.me).map(async |(_, brick)| {
            Some((brick.path.clone(), mount_count(&self.supervisor, volume, brick).await?))
        });
        let at_bricks = join_all(asked).await.into_iter().flatten().collect();
        let (_, reached) = self.stranded_and_reached(name).await;
        Ok(MountConnections { at_daemon: reached.len(), at_bricks })
    }

    pub(super) fn running_time(&self, volume: &str) -> Result<Duration, Refusal> {
        let since = self.supervisor.running_since(volume);
        since.map(|it| it.elapsed()).ok_or_else(|| Refusal::staged(NO_BRICK_RUNS))
    }

    /// Addresses of the machines whose rebalance processes are connected to a brick of the volume here.
    pub(super) async fn find_rebalancing(&self, volume: &str) -> Result<BTreeSet<String>, Refusal> {
        let view = self.store.view();
        let volume = view.volume(volume).ok_or_else(no_such_volume)?;
        let asked = volume
            .local_bricks(view.me)
            .map(|(_, brick)| rebalancing_machines(&self.supervisor, volume, brick));
        let answers = Vec::from_iter(join_all(asked).await.into_iter().flatten());
        if answers.is_empty() {
            let runs = self.supervisor.running_since(volume.name.as_str()).is_some();
            return Err(Refusal::staged(if runs { BRICKS_SILENT } else { NO_BRICK_RUNS }));
        }
        Ok(answers.into_iter().flatten().collect())
    }

    /// Addresses, and this node's uuid for clients that come by its socket or by loopback. Of a volume that restricts its clients,
    /// an address is there once more with [`OTHER_NETWORK`] behind it if the bricks may see that client at another one.
    pub(super) async fn find_served(&self, volume: &str) -> BTreeSet<String> {
        let view = self.store.view();
        let is_restricted = view.volume(volume).is_some_and(|it| it.restricts_clients());
        let own = self.host.own_addresses().unwrap_or_default();
        let of_bricks = match view.volume(volume).filter(|_| is_restricted) {
            Some(volume) => self.addresses_of_bricks(volume).await,
            None => None,
        };
        let is_elsewhere = |client: &ConnectedClient| {
            of_bricks
                .as_ref()
                .zip(client.called)
                .is_some_and(|(bricks, called)| !bricks.contains(&called.to_canonical()))
        };
        let names = |client: ConnectedClient| match client.from.filter(|at| !at.is_loopback()) {
            Some(at) if is_elsewhere(&client) => {
                vec![at.to_string(), format!("{at}{OTHER_NETWORK}")]
            }
            Some(at) => vec![at.to_string()],
            // Any user can fetch a volfile. Under these names he counts only if a brick has let this machine in.
            None if is_restricted && !client.is_root => own.iter().map(IpAddr::to_string).collect(),
            None => vec![view.me.to_string()],
        };
        let (_, reached) = self.stranded_and_reached(volume).await;
        reached.into_iter().flat_map(names).collect()
    }

    /// Those at which clients call the volume's bricks on this node. Without bricks it has none, if other nodes' bricks go by second names.
    /// `None`: nothing points to a second network.
    async fn addresses_of_bricks(&self, volume: &Volume) -> Option<BTreeSet<IpAddr>> {
        let view = self.store.view();
        let hosts = BTreeSet::from_iter(volume.local_bricks(view.me).map(|(_, it)| &it.host));
        if hosts.is_empty() {
            let has_second_name = |brick: &Brick| {
                view.peers
                    .get(&brick.node)
                    .is_some_and(|it| it.hostnames.first() != Some(&brick.host))
            };
            return volume.bricks.iter().all(has_second_name).then(BTreeSet::new);
        }
        let found = try_join_all(hosts.into_iter().map(|host| self.host.addresses(host)));
        let found = timeout(ANSWER_TIMEOUT, found).await.ok()?.ok()?.into_iter().flatten();
        let found = found.map(|it| it.to_canonical()).filter(|it| !it.is_loopback());
        Some(BTreeSet::from_iter(found)).filter(|it| !it.is_empty())
    }

    /// Addresses of the volume's clients that are connected and hear nothing from this daemon.
    pub(super) async fn find_stranded(&self, volume: &str) -> BTreeSet<String> {
        let (stranded, _) = self.stranded_and_reached(volume).await;
        stranded.into_iter().filter_map(|it| Some(it.from?.to_string())).collect()
    }

    /// A client is stranded if this machine has given up the address that it has connected to, or its connection is silent.
    async fn stranded_and_reached(
        &self,
        volume: &str,
    ) -> (Vec<ConnectedClient>, Vec<ConnectedClient>) {
        let (own, clients) = (self.host.own_addresses().unwrap_or_default(), self.served(volume));
        let silent =
            self.clients.silent(&Vec::from_iter(clients.iter().map(|it| it.connection))).await;
        clients
            .into_iter()
            .partition(|it| is_at_former_address(it, &own) || silent.contains(&it.connection))
    }

    fn served(&self, volume: &str) -> Vec<ConnectedClient> {
        let view = self.store.view();
        let is_client = |it: &ConnectedClient| match lookup(&view.volumes, &it.id, true) {
            Some(VolfileTarget::Volume {
                volume: of,
                spec: Spec::Client { .. } | Spec::Gfproxyd,
                ..
            }) => of.name.as_str() == volume,
            _ => false,
        };
        self.clients.volfiles().into_iter().filter(is_client).collect()
    }
}

/// `own`: this machine's addresses; none if they are not known.
fn is_at_former_address(client: &ConnectedClient, own: &[IpAddr]) -> bool {
    client.called.is_some_and(|at| !at.is_loopback() && !own.is_empty() && !own.contains(&at))
}
