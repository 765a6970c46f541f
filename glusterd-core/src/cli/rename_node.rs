//! `glusterd node rename OLD NEW`: whatever names the node OLD names it NEW, in one change.
//!
//! A command of our own: stock's daemon keeps the name of a brick for life. Processes of bricks run on
//! (`supervise/renamed.rs`); clients get volfiles with the new name, and connect by it before they leave the old
//! connections.

use super::common::{CommandArgs, STAGING, blamed, shown_host};
use super::hosts::why_not_found;
use super::table::{CommandRow, row};
use crate::model::{
    Global, HostRename, NodeId, Peer, Refusal, SweepChange, Volume, VolumeSnapshot,
};
use crate::ops::{Access, Commit, FindMember, LocateHosts, Operation, PlanContext};
use crate::options::{FAMILY, fit_one_change, rename_master};
use crate::rpc::Dict;
use crate::store::{Edit, View};
use async_trait::async_trait;
use std::net::IpAddr;
use std::sync::Arc;

/// Of whose volumes one change has room for the records.
const SNAPSHOTS_MAX: usize = 40;
const HOST_BYTES_MAX: usize = 253;

pub static RENAME_NODE: CommandRow = row!(0, "RENAME_NODE", RenameNode);

pub struct RenameNode {
    old: String,
    new: String,
    /// Otherwise it is only said what would change.
    yes: bool,
}

impl RenameNode {
    pub fn parse(dict: &Dict) -> Result<RenameNode, Refusal> {
        let args = CommandArgs(dict);
        let old = args.text("old", "No name of a node")?;
        let new = args.text("new", "No new name")?;
        if !is_host(&new) {
            return Err(Refusal::staged(format!("'{new}' is neither a host name nor an address")));
        }
        if leads_to_itself(&new) {
            return Err(Refusal::staged(format!(
                "Every machine is {new} to itself: peers and clients would not find {old} by it"
            )));
        }
        Ok(RenameNode { old, new, yes: dict.str("yes") == Some("1") })
    }

    /// Pure.
    fn plan(&self, view: &View) -> Result<HostRename, Refusal> {
        let RenameNode { old, new, .. } = self;
        let no = |text: String| Err(Refusal::staged(text));
        let Some(node) = node_called(view, old) else {
            return no(format!("No node is called {old}: 'gluster pool list' names them"));
        };
        if old == new {
            return no(format!("{old} is called so already"));
        }
        if node_called(view, new).is_some_and(|other| other != node) {
            return no(format!("{new} is another node of the pool"));
        }
        let rename = HostRename { node: node.0, from: old.clone(), to: new.clone() };
        let is_meant = |volume: &&Arc<Volume>| renamed(volume, &rename).is_some();
        if let Some(volume) = view.volumes.values().find(|v| v.is_moving() && is_meant(v)) {
            let name = &volume.name;
            let task = match volume.open_removal() {
                Some(removal) => format!("remove-brick {name} {}", removal.bricks.join(" ")),
                None => format!("rebalance {name}"),
            };
            return no(format!(
                "Files of {name} are being moved: wait for that to end, or 'gluster volume {task} stop'"
            ));
        }
        let snapshots = view.snapshot_volumes().filter(is_meant).count();
        if snapshots > SNAPSHOTS_MAX {
            return no(format!(
                "{snapshots} snapshots have bricks on {old}, and one change has room for {SNAPSHOTS_MAX}: \
                 'gluster snapshot delete' takes old ones away"
            ));
        }
        if let Some(peer) = view.others().find(|peer| !view.alive.contains(&peer.id)) {
            let away = shown_host(view, peer.id);
            return no(format!(
                "{away} is away: whether {new} leads to {old} from there is not known. Start its glusterd, or \
                 take it out of the pool first"
            ));
        }
        Ok(rename)
    }

    /// Daemons take an address of either family, and clients only one of their volume's; an IPv6 address in a name's place goes with both.
    fn check_family(&self, volumes: &[Volume], addresses: &[IpAddr]) -> Result<(), Refusal> {
        let lacks_address = |volume: &&Volume| match volume.options.value(FAMILY) {
            Some("inet6") => !addresses.iter().any(IpAddr::is_ipv6),
            Some("inet") => !self.new.contains(':') && !addresses.iter().any(IpAddr::is_ipv4),
            _ => false,
        };
        let Some(volume) = volumes.iter().find(lacks_address) else { return Ok(()) };
        Err(Refusal::staged(format!(
            "{} has no address of the family {}, which the clients of {} use: they would lose the bricks of {}",
            self.new,
            volume.options.value(FAMILY).unwrap_or_default(),
            volume.name,
            self.old
        )))
    }

    /// Every node has to find the right one under the name.
    async fn check_name(&self, cx: &PlanContext<'_>, node: NodeId) -> Result<(), Refusal> {
        let question = FindMember { host: self.new.clone() };
        for (at, found) in cx.ask_all(cx.alive(), question).await {
            let Some(why) = why_not_found(cx.view, node, &found) else { continue };
            return Err(Refusal::staged(format!(
                "{} does not find {} under the name {}: {why}. Enter the name in DNS, or in /etc/hosts of all \
                 nodes and clients, first",
                shown_host(cx.view, at),
                self.old,
                self.new
            )));
        }
        Ok(())
    }
}

/// What goes into volfiles and names of files.
fn is_host(name: &str) -> bool {
    let is_word = |part: &str| {
        let is_sign = |sign: char| sign.is_ascii_alphanumeric() || "-_".contains(sign);
        !part.is_empty() && !part.starts_with('-') && part.chars().all(is_sign)
    };
    // `127.1` is an address to those who look it up.
    let is_number = name.chars().all(|sign| sign.is_ascii_digit() || sign == '.');
    let is_name = name.len() <= HOST_BYTES_MAX && !is_number && name.split('.').all(is_word);
    name.parse::<IpAddr>().is_ok() || is_name
}

fn leads_to_itself(host: &str) -> bool {
    if let Ok(ip) = host.parse::<IpAddr>() {
        let ip = ip.to_canonical();
        return ip.is_loopback() || ip.is_unspecified();
    }
    let host = host.to_ascii_lowercase();
    let is_usual = ["localhost", "ip6-localhost", "ip6-loopback"].contains(&&*host);
    is_usual || host.starts_with("localhost.") || host.ends_with(".localhost")
}

/// By the pool, or by a brick.
fn node_called(view: &View, name: &str) -> Option<NodeId> {
    let of_pool = view.peer_called(name).map(|peer| peer.id);
    let volumes = || view.volumes.values().chain(view.snapshot_volumes());
    let mut bricks = volumes().flat_map(|volume| &volume.bricks);
    of_pool.or_else(|| {
        bricks.find(|brick| brick.host.eq_ignore_ascii_case(name)).map(|brick| brick.node)
    })
}

/// `None`: the volume has not had the name.
fn renamed(volume: &Volume, rename: &HostRename) -> Option<Volume> {
    let mut after = volume.clone();
    after.version += 1;
    rename.apply(&mut after).then_some(after)
}

/// Pure.
fn commit(view: &View, rename: HostRename) -> Commit {
    let mut edits = Vec::new();
    if let Some(peer) = view.peers.get(&NodeId(rename.node)) {
        let hostnames = rename.names(&peer.hostnames);
        if hostnames != peer.hostnames {
            edits.push(Edit::PutPeer(Peer { hostnames, ..peer.clone() }));
        }
    }
    for snapshot in view.snapshots.values() {
        let volume = renamed(&snapshot.volume, &rename).map(Arc::new);
        edits.extend(volume.map(|volume| {
            Edit::PutSnapshot(Box::new(VolumeSnapshot { volume, ..(**snapshot).clone() }))
        }));
    }
    let volumes: Vec<Volume> =
        view.volumes.values().filter_map(|volume| renamed(volume, &rename)).collect();
    let converge = volumes.iter().map(|volume| volume.name.clone()).collect();
    let mut global = rename_master(&view.global, &rename);
    if !fit_one_change(&volumes) {
        let global = global.get_or_insert_with(|| Global::clone(&view.global));
        global.sweep(SweepChange::Rename(rename));
    } else {
        edits.extend(volumes.into_iter().map(|volume| Edit::PutVolume(Box::new(volume))));
    }
    edits.extend(global.map(Edit::PutGlobal));
    Commit { edits, converge, ..Commit::default() }
}

#[async_trait]
impl Operation for RenameNode {
    fn access(&self) -> Access {
        Access::change_if(self.yes, "peers")
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let rename = self.plan(cx.view)?;
        self.check_name(cx, NodeId(rename.node)).await?;
        let volumes: Vec<Volume> =
            cx.view.volumes.values().filter_map(|volume| renamed(volume, &rename)).collect();
        for (at, found) in
            cx.ask_all(cx.alive(), LocateHosts { hosts: vec![self.new.clone()] }).await
        {
            let found = found.map_err(|error| blamed(cx.view, at, &error, STAGING))?;
            let addresses = found.iter().flat_map(|host| &host.addresses);
            self.check_family(
                &volumes,
                &addresses.filter_map(|it| it.parse().ok()).collect::<Vec<_>>(),
            )?;
        }
        let named = |volume: &Volume| {
            volume.bricks.iter().filter(|b| b.node.0 == rename.node && b.host == rename.to).count()
        };
        reply.set_int("bricks", volumes.iter().map(named).sum::<usize>() as u64);
        let names: Vec<&str> = volumes.iter().map(|volume| volume.name.as_str()).collect();
        reply.set_str("volumes", names.join(" "));
        Ok(self.yes.then(|| commit(cx.view, rename)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ThinArbiter;
    use crate::ops::scripted::ScriptedNodes;
    use crate::ops::{NodeRequest, NodeResponse};
    use crate::options::MASTERS;
    use crate::supervise::sample::{ME, OTHER, view, volume, with_other};

    fn pool() -> View {
        let mut copied = volume("v", &["/a", "/b"]);
        copied.bricks[1].node = OTHER;
        copied.bricks[1].host = "other".to_owned();
        let mut pool = with_other(view(vec![copied, volume("w", &["/c"])]));
        pool.alive.insert(OTHER);
        Arc::make_mut(&mut pool.global).options.set(MASTERS, "other, h");
        pool
    }

    fn run(view: &View, names: [&str; 2], found: NodeId) -> Result<Commit, Refusal> {
        let nodes = ScriptedNodes::new(|_, request| match request {
            NodeRequest::Locate(_) => NodeResponse::Located(Vec::new()),
            _ => NodeResponse::Text(found.to_string()),
        });
        let [old, new] = names;
        let request: Dict = [("old", old), ("new", new), ("yes", "1")].into_iter().collect();
        let done = nodes.run(&RenameNode::parse(&request)?, view, &mut Dict::new());
        done.map(|commit| commit.expect("it changes something"))
    }

    fn hosts(volume: &Volume) -> Vec<&str> {
        volume.bricks.iter().map(|brick| brick.host.as_str()).collect()
    }

    #[test]
    fn the_pool_its_bricks_and_its_masters_get_the_name_in_one_change() {
        let commit = run(&pool(), ["other", "new.example"], OTHER).unwrap();
        let [Edit::PutPeer(peer), Edit::PutVolume(v), Edit::PutGlobal(global)] = &commit.edits[..]
        else {
            panic!("{:?}", commit.edits)
        };
        assert_eq!(peer.hostnames, ["new.example"]);
        assert_eq!(
            (hosts(v), v.version),
            (vec!["h", "new.example"], pool().volumes["v"].version + 1)
        );
        assert_eq!(global.options.value(MASTERS), Some("new.example,h"));
    }

    #[test]
    fn the_former_name_counts_in_any_case() {
        let mut pool = pool();
        let volume = Arc::make_mut(&mut pool.volumes).get_mut("v").unwrap();
        Arc::make_mut(volume).bricks[1].host = "Other".to_owned();
        let commit = run(&pool, ["other", "new"], OTHER).unwrap();
        let [_, Edit::PutVolume(v), _] = &commit.edits[..] else { panic!("{:?}", commit.edits) };
        assert_eq!(hosts(v), ["h", "new"]);
    }

    #[test]
    fn more_volumes_than_a_change_has_room_for_are_swept() {
        let names: Vec<String> =
            (0..=crate::options::RECORDS_MAX).map(|n| format!("v{n}")).collect();
        let all = view(names.iter().map(|name| volume(name, &["/a"])).collect());
        let commit = run(&all, ["h", "new"], ME).unwrap();
        let [Edit::PutGlobal(global)] = &commit.edits[..] else { panic!("{:?}", commit.edits) };
        let mut swept = Volume::clone(&all.volumes["v7"]);
        assert!(crate::options::take_in(&mut swept, 0, &global.sweeps));
        assert_eq!((hosts(&swept), swept.version), (vec!["new"], all.volumes["v7"].version + 1));
        assert_eq!(commit.converge.len(), names.len());
    }

    #[test]
    fn the_new_name_has_an_address_that_clients_use() {
        let is_taken = |family: &str, new: &str, address: &str| {
            let mut volume = volume("v", &["/a"]);
            volume.options.set(FAMILY, family);
            let rename = RenameNode { old: "h".into(), new: new.into(), yes: true };
            rename.check_family(&[volume], &[address.parse().unwrap()]).is_ok()
        };
        assert!(!is_taken("inet6", "new", "10.0.0.1") && !is_taken("inet", "new", "fd00::1"));
        assert!(is_taken("inet6", "new", "fd00::1") && is_taken("inet", "new", "10.0.0.1"));
        assert!(is_taken("inet", "fd00::1", "fd00::1"));
    }

    #[test]
    fn a_thin_arbiter_at_the_node_gets_the_name() {
        let mut arbitrated = volume("v", &["/a", "/b"]);
        let arbiter = |host: &str| ThinArbiter { host: host.to_owned(), path: "/t".to_owned() };
        arbitrated.thin_arbiter = Some(arbiter("other"));
        let mut pool = with_other(view(vec![arbitrated]));
        pool.alive.insert(OTHER);
        let commit = run(&pool, ["other", "new"], OTHER).unwrap();
        let [Edit::PutPeer(_), Edit::PutVolume(v)] = &commit.edits[..] else {
            panic!("{:?}", commit.edits)
        };
        assert_eq!((&v.thin_arbiter, hosts(v)), (&Some(arbiter("new")), vec!["h", "h"]));
    }

    #[test]
    fn a_name_that_does_not_fit_is_refused_with_the_reason() {
        let refused = |view: &View, names: [&str; 2], found, part: &str| {
            let text = run(view, names, found).unwrap_err().text;
            assert!(text.contains(part), "{text}");
        };
        refused(&pool(), ["nobody", "new"], OTHER, "No node is called nobody");
        refused(&pool(), ["other", "other"], OTHER, "already");
        refused(&pool(), ["other", "h"], OTHER, "another node");
        refused(&pool(), ["other", "new"], ME, "it leads to localhost");
        refused(&pool(), ["other", "new"], NodeId::fresh(), "not of this pool");
        for name in ["", "a/b", "a b", "-a", "a..b", "a\nb", "127.1"] {
            refused(&pool(), ["other", name], OTHER, "neither a host name");
        }
        let alone = view(vec![volume("v", &["/a"])]);
        for name in ["localhost", "LocalHost.localdomain", "127.0.1.1", "::1", "::ffff:127.0.0.1"] {
            refused(&alone, ["h", name], ME, "to itself");
        }
        let mut away = pool();
        away.alive.remove(&OTHER);
        refused(&away, ["other", "new"], OTHER, "other is away");
    }
}
