//! `peer detach HOST [force]`: sends a member without bricks away.
//!
//! It is alone afterwards in a pool of its own, with the settings it had; if it is down it learns
//! that when it comes back.
//!
//! Facts: glusterd-handler.c:1200-1340, :3986-4070 (v10.3); `gf1_cli_deprobe_resp` (cli1-xdr.x).

use super::common::CommandArgs;
use super::hosts::HostTable;
use super::peers::NO_QUORUM;
use crate::membership::{member, of_released, without_master};
use crate::model::{Brick, NodeId, PeerState, Refusal};
use crate::ops::{
    Access, AwaitGone, Commit, FindOtherPool, NodeError, NodeInfo, Operation, PlanContext,
    STILL_NEEDED, TellTime,
};
use crate::options::{MASTERS, master_names};
use crate::rpc::Dict;
use crate::store::{Edit, Pool, View};
use async_trait::async_trait;
use coord_api::last_addresses;
use futures_util::future::join_all;
use std::collections::BTreeSet;

mod code {
    pub const QUORUM: i32 = 5;
    pub const LOCALHOST: i32 = 1;
    pub const NOT_FRIEND: i32 = 2;
    pub const BRICK_EXISTS: i32 = 3;
    pub const FRIEND_DOWN: i32 = 4;
    pub const SNAPSHOT_EXISTS: i32 = 7;
}

/// DEPROBE.
pub struct DetachPeer {
    host: String,
    force: bool,
}

impl DetachPeer {
    pub fn parse(dict: &Dict) -> Result<DetachPeer, Refusal> {
        let host = CommandArgs(dict).text("hostname", "Failed to get hostname")?;
        Ok(DetachPeer { host, force: CommandArgs(dict).force() })
    }

    /// By a name, its uuid or an address. A machine that was installed anew may be a member twice: the one that is away is meant.
    fn named(&self, view: &View, hosts: &HostTable) -> Result<Option<NodeId>, Refusal> {
        let host = &self.host;
        let mut called: Vec<NodeId> = view.peers_called(host).map(|peer| peer.id).collect();
        if called.is_empty() {
            called = member(view, host).map_or_else(|| hosts.nodes_at(view, host), |it| vec![it]);
        }
        let away: Vec<&NodeId> = called.iter().filter(|node| !view.alive.contains(node)).collect();
        match (&called[..], &away[..]) {
            ([], _) => Ok(None),
            ([one], _) | (_, &[one]) => Ok(Some(*one)),
            _ => {
                let uuids: Vec<String> = called.iter().map(NodeId::to_string).collect();
                Err(Refusal::handler(format!(
                    "Several members are called {host}. Give the uuid of one in the place of the name: {}",
                    uuids.join(", ")
                )))
            }
        }
    }

    fn who(&self, view: &View, hosts: &HostTable) -> Result<NodeId, Refusal> {
        let host = &self.host;
        match self.named(view, hosts)? {
            Some(node) if node == view.me => {
                Err(Refusal::handler(format!("{host} is localhost")).with_errno(code::LOCALHOST))
            }
            Some(node) => Ok(node),
            None => Err(Refusal::handler(format!("{host} is not part of cluster"))
                .with_errno(code::NOT_FRIEND)),
        }
    }

    fn check(&self, view: &View, node: NodeId) -> Result<(), Refusal> {
        let well = |peer: &crate::model::Peer| {
            view.alive.contains(&peer.id) && peer.state == PeerState::Befriended
        };
        if !self.force && view.others().any(|peer| peer.id != node && !well(peer)) {
            let text = "One of the peers is probably down. Check with 'peer status'";
            return Err(Refusal::handler(text).with_errno(code::FRIEND_DOWN));
        }
        if let Some(text) = self.bricks_there(view, node) {
            return Err(Refusal::handler(text).with_errno(code::BRICK_EXISTS).with_ret(1));
        }
        if view.snapshot_volumes().flat_map(|volume| &volume.bricks).any(|b| b.node == node) {
            let text = format!(
                "{} is part of existing snapshot. Remove those snapshots before proceeding ",
                self.host
            );
            return Err(Refusal::handler(text).with_errno(code::SNAPSHOT_EXISTS).with_ret(1));
        }
        if !self.force && !view.blocked().is_empty() {
            return Err(Refusal::handler(NO_QUORUM).with_errno(code::QUORUM));
        }
        Ok(())
    }

    /// Stock's words, and what to do where its advice cannot be followed: a volume keeps its last brick.
    fn bricks_there(&self, view: &View, node: NodeId) -> Option<String> {
        let is_there = |brick: &Brick| brick.node == node;
        let mut volumes = view.volumes.values();
        if !volumes.clone().any(|volume| volume.bricks.iter().any(is_there)) {
            return None;
        }
        let mut text = format!(
            "Peer {} hosts one or more bricks. If the peer is in not recoverable state then use either \
             replace-brick or remove-brick command with force to remove all bricks from the peer and \
             attempt the peer detach again.",
            self.host
        );
        let whole =
            volumes.clone().find(|it| it.bricks.iter().all(is_there)).map(|it| (it, "there"));
        let lost = volumes
            .find(|it| it.bricks.iter().any(is_there) && view.is_out_of_reach(it))
            .map(|it| (it, "on nodes that are away"));
        if let Some((volume, place)) = whole.or(lost) {
            let name = &volume.name;
            text += &format!(
                " All bricks of volume {name} are {place}: if its files are not needed any more, \
                 'gluster volume delete {name}' removes it."
            );
        }
        Some(text)
    }
}

/// The built-in store would not let it go, and the pool could not be changed once its machine is switched off.
fn refuse_needed_master(
    view: &View,
    up: &BTreeSet<NodeId>,
    node: NodeId,
    host: &str,
) -> Result<(), Refusal> {
    let after = without_master(view, node);
    let named = after
        .as_ref()
        .unwrap_or(&view.global)
        .options
        .value(MASTERS)
        .into_iter()
        .flat_map(master_names);
    let mut staying =
        Vec::from_iter(named.filter_map(|name| member(view, name)).filter(|it| *it != node));
    let mut masters = staying.len();
    if staying.is_empty() {
        staying = view.others().map(|it| it.id).filter(|it| *it != node).chain([view.me]).collect();
        // The store takes one, three or five of them, and those that are up first.
        masters = [5, 3].into_iter().find(|count| *count <= staying.len()).unwrap_or(1);
    }
    if !up.contains(&node) || staying.iter().filter(|it| up.contains(it)).count() * 2 > masters {
        return Ok(());
    }
    Err(Refusal::handler(format!(
        "Without {host} too few nodes would be up to change the configuration. Start those that are down, or detach them first."
    ))
    .with_errno(code::FRIEND_DOWN))
}

/// Why a member should stay: its machine would be switched off next, and no other one can take over its part of the service. The URL may
/// have another name of it than the pool.
pub async fn why_service_needs(view: &View, site: &NodeInfo, node: NodeId) -> Option<String> {
    let host =
        view.peers.get(&node).filter(|_| !site.service_hosts.is_empty())?.hostnames.first()?;
    let [of_service, of_node] = [site.service_hosts.iter().collect(), view.names_of(node)];
    let (of_service, of_node) =
        tokio::join!(names_and_addresses(of_service), names_and_addresses(of_node));
    of_service.intersection(&of_node).next()?;
    Some(format!(
        "{host} has a brick of the coordination service, which no other node can take over. Move the pool to a service without it first, \
         by 'glusterd coordinator copy'; or give 'gluster peer detach {host} force', and keep its machine and its glusterd running unless they are lost"
    ))
}

async fn names_and_addresses(names: BTreeSet<&String>) -> BTreeSet<String> {
    let found = join_all(names.iter().map(|name| last_addresses(name))).await;
    let addresses = found.into_iter().flatten().flatten().filter(|it| !it.is_loopback());
    addresses.map(|it| it.to_string()).chain(names.into_iter().cloned()).collect()
}

/// Gives the node a pool of its own. `None`: stock's daemon or a restore has taken it into another pool of the service, which would
/// lose it with its bricks.
async fn release(cx: &PlanContext<'_>, node: NodeId) -> Result<Option<Edit>, Refusal> {
    if !cx.node.built_in_store && !cx.view.alive.contains(&node) {
        let found = cx.ask_here(FindOtherPool { node: node.0 }).await;
        if let Some(pool) = found.map_err(|error| Refusal::handler(error.text()))? {
            tracing::info!(%node, pool, "the node that is detached stays in its other pool");
            return Ok(None);
        }
    }
    Ok(Some(Edit::Release { node, to: Pool(cx.fresh[0]), global: of_released(cx.view) }))
}

#[async_trait]
impl Operation for DetachPeer {
    fn access(&self) -> Access {
        Access::Change("peers".to_owned())
    }

    async fn run(&self, cx: &PlanContext<'_>, _: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let hosts = HostTable::look_up(cx, std::slice::from_ref(&self.host)).await?;
        let node = self.who(cx.view, &hosts)?;
        self.check(cx.view, node)?;
        if let Some(why) = why_service_needs(cx.view, cx.node, node).await.filter(|_| !self.force) {
            return Err(Refusal::handler(why).with_errno(code::FRIEND_DOWN));
        }
        if cx.node.built_in_store && cx.view.alive.contains(&node) {
            // A node that has just died keeps its session for some seconds.
            let answers = cx.ask_all(cx.alive(), TellTime).await.into_iter();
            let up = answers.filter(|(_, it)| !it.as_ref().is_err_and(NodeError::is_silence));
            refuse_needed_master(cx.view, &up.map(|(node, _)| node).collect(), node, &self.host)?;
        }
        let mut edits = vec![Edit::DeletePeer(node)];
        edits.extend(release(cx, node).await?);
        let mut global = without_master(cx.view, node).unwrap_or_else(|| (*cx.view.global).clone());
        global.without_vote.remove(&node);
        edits.extend((global != *cx.view.global).then_some(Edit::PutGlobal(global)));
        let left = cx.view.others().filter(|peer| peer.id != node).count();
        if left == 0 && cx.view.peers.contains_key(&cx.view.me) {
            // Alone again: nobody needs a name for this node.
            edits.push(Edit::DeletePeer(cx.view.me));
        }
        let may_go = cx.view.alive.contains(&node);
        let then = vec![AwaitGone { node: node.0, may_go }.into()];
        Ok(Some(Commit { edits, then, fatal: Some(STILL_NEEDED), ..Commit::default() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample::{self, ME, OTHER};

    #[test]
    fn of_two_members_with_one_name_the_one_that_is_away_is_detached() {
        let twin = NodeId(uuid::Uuid::from_u128(77));
        let check = |host: &str, alive: &[NodeId], want: Option<NodeId>| {
            let mut view = sample::with_other(sample::view(vec![]));
            let peer = crate::model::Peer { id: twin, ..view.peers[&OTHER].clone() };
            std::sync::Arc::make_mut(&mut view.peers).insert(twin, peer);
            view.alive = alive.iter().copied().chain([ME]).collect();
            let found =
                DetachPeer { host: host.into(), force: true }.named(&view, &HostTable::default());
            assert_eq!(found.ok().flatten(), want, "{alive:?}");
            if let [up] = alive {
                assert_eq!(view.peer_called("other").unwrap().id, *up);
            }
        };
        check("other", &[OTHER], Some(twin));
        check("other", &[twin], Some(OTHER));
        check("other", &[], None);
        check(&twin.to_string(), &[], Some(twin));
    }

    #[test]
    fn no_node_leaves_that_the_quorum_of_the_others_needs() {
        // A letter for each node beside this one, `u` if it is up. The first of them leaves.
        let check = |others: &str, may_go: bool| {
            let mut view = sample::with_other(sample::view(vec![]));
            let like = std::sync::Arc::make_mut(&mut view.peers).remove(&OTHER).unwrap();
            let id = |at: usize| NodeId(uuid::Uuid::from_u128(100 + at as u128));
            for (at, state) in others.chars().enumerate() {
                let peer = crate::model::Peer { id: id(at), ..like.clone() };
                std::sync::Arc::make_mut(&mut view.peers).insert(peer.id, peer);
                view.alive.extend((state == 'u').then_some(id(at)));
            }
            assert_eq!(
                refuse_needed_master(&view, &view.alive, id(0), "h").is_ok(),
                may_go,
                "{others}"
            );
        };
        ["u", "ud", "uud", "uudd", "ddu", "uuudd"].iter().for_each(|it| check(it, true));
        ["udd", "uuddd"].iter().for_each(|it| check(it, false));
    }

    #[test]
    fn a_volume_that_is_there_alone_is_named() {
        let check = |nodes: [NodeId; 2], end: &str| {
            let mut volume = sample::volume("v", &["/a", "/b"]);
            volume.bricks.iter_mut().zip(nodes).for_each(|(brick, node)| brick.node = node);
            let view = sample::with_other(sample::view(vec![volume]));
            let detach = DetachPeer { host: "other".into(), force: true };
            let no = detach.check(&view, OTHER).unwrap_err();
            assert!(no.text.starts_with("Peer other hosts one or more bricks. If"), "{no:?}");
            assert!(no.text.ends_with(end), "{no:?}");
            assert_eq!((no.ret, no.errno), (1, code::BRICK_EXISTS));
        };
        check([ME, OTHER], "attempt the peer detach again.");
        check([OTHER, OTHER], "'gluster volume delete v' removes it.");
    }
}
