//! New bricks for a volume: whose they are, where they lie, whether they are fit.
//!
//! Shared by every command that brings bricks.
//! Facts: glusterd-volume-ops.c:864-1100, glusterd-utils.c:1405-1625, :8113, :14667 (v10.3).

use super::common::{Blame, blamed};
use super::hosts::{HostTable, confirm_host};
use super::second_names::refuse_second_names;
use crate::host::BrickPlace;
use crate::model::{
    Brick, BrickRef, BrickSpec, NodeId, PeerState, Refusal, is_in_snapshot_mounts, is_volfile_word,
    strip_dash_path,
};
use crate::ops::{CheckBricks, CheckedBricks, NodeError, PlanContext};
use crate::store::View;
use futures_util::future::try_join_all;
use std::collections::{BTreeMap, BTreeSet};

/// Longest name the file system takes (`_POSIX_PATH_MAX`, used by stock as the bound).
const NAME_BYTES_MAX: usize = 256;
const PATH_BYTES_MAX: usize = 4096;

/// A wanted brick that passed every check.
#[derive(Clone, Debug)]
pub struct PlacedBrick {
    pub node: NodeId,
    pub spec: BrickSpec,
    pub checked: BrickPlace,
}

impl PlacedBrick {
    /// `id`: name of the client translator.
    pub fn brick(&self, id: String) -> Brick {
        let BrickPlace { real_path, mount_dir, fsid, .. } = self.checked.clone();
        let BrickSpec { host, path } = self.spec.clone();
        Brick { id, real_path, mount_dir, fsid, ..Brick::new(self.node, host, path) }
    }
}

/// What only force made good, of the last brick that needed it: stays in a reply that says success.
pub fn overridden(placed: &[PlacedBrick]) -> Option<String> {
    placed.iter().rev().find_map(|brick| brick.checked.warning.clone())
}

/// The bricks of a request; `count` of them.
pub fn parse_bricks(text: &str, count: usize) -> Result<Vec<BrickSpec>, Refusal> {
    let wrong = || Refusal::handler("Operation failed");
    let bricks: Option<Vec<BrickSpec>> =
        text.split_ascii_whitespace().take(count).map(BrickSpec::parse).collect();
    bricks.filter(|bricks| bricks.len() == count && count > 0).ok_or_else(wrong)
}

/// How the caller wants its bricks checked.
#[derive(Clone, Copy, Debug)]
pub struct WantedBricks<'a> {
    pub volume: &'a str,
    pub bricks: &'a [BrickSpec],
    pub force: bool,
    /// Kind and size of a subvolume whose bricks should be on different nodes.
    pub spread: Option<(&'static str, usize)>,
    /// Hosts that carry copies already: none of the wanted bricks should be there either.
    pub beside: &'a [String],
    /// A brick that makes room for the wanted one; overlapping it is fine.
    pub instead_of: Option<&'a BrickRef>,
    /// A brick that leaves the volume with the same change.
    pub leaving: Option<&'a BrickRef>,
    /// The root file system will do.
    pub any_device: bool,
    /// The root file system will not do, also with `force`.
    pub refuses_root_device: bool,
    /// Around the name of a node that refuses.
    pub words: Blame,
}

impl<'a> WantedBricks<'a> {
    pub fn new(
        volume: &'a str,
        bricks: &'a [BrickSpec],
        force: bool,
        words: Blame,
    ) -> WantedBricks<'a> {
        let (spread, beside, instead_of, any_device) = (None, &[][..], None, false);
        WantedBricks {
            volume,
            bricks,
            force,
            spread,
            beside,
            instead_of,
            leaving: None,
            any_device,
            refuses_root_device: false,
            words,
        }
    }

    /// Looks the bricks' hosts up, and refuses bricks of one subvolume that share a host.
    pub async fn check_hosts(&self, cx: &PlanContext<'_>) -> Result<HostTable, Refusal> {
        // A path is a line of the volume's files.
        if self.bricks.iter().any(|brick| brick.path.contains(['\n', '\r'])) {
            return Err(Refusal::staged("The path of a brick must not have a line break"));
        }
        // Stock's CLI refuses these names itself; the HTTP API does not go through it.
        let is_loopback = |it: &&BrickSpec| {
            ["localhost", "127.0.0.1"].contains(&it.host.as_str()) || it.host.starts_with("0.")
        };
        if let Some(brick) =
            self.bricks.iter().find(is_loopback).filter(|_| self.instead_of.is_none())
        {
            return Err(Refusal::staged(format!(
                "Every machine is {} to itself: peers and clients would not find {brick}",
                brick.host
            )));
        }
        // The daemon mounts these file systems only while their own bricks are in a volume, and removes them afterwards.
        let is_inside = |brick: &&BrickSpec| is_in_snapshot_mounts(&brick.path);
        if let Some(brick) =
            self.bricks.iter().find(is_inside).filter(|_| self.instead_of.is_none())
        {
            return Err(Refusal::staged(format!(
                "Brick {brick} would lie on the file system of a snapshot, which belongs to the volume that it was made for. \
                 To use files that are there, copy them, or clone the snapshot"
            )));
        }
        let named = self.bricks.iter().map(|brick| &brick.host);
        let names: Vec<String> = named.chain(self.beside).cloned().collect();
        let hosts = HostTable::look_up(cx, &names).await?;
        if let (Some((kind, size)), false) = (self.spread, self.force) {
            self.check_spread(&hosts, kind, size)?;
        }
        Ok(hosts)
    }

    /// Bricks of one subvolume on one node lose together. Compared as stock does: inside each group of
    /// `size`, two hosts that share their first address.
    fn check_spread(&self, hosts: &HostTable, kind: &str, size: usize) -> Result<(), Refusal> {
        let crowded = self.bricks.chunks(size.max(1)).any(|group| {
            let pair = |i: usize| {
                group[i + 1..].iter().any(|other| hosts.are_same(&group[i].host, &other.host))
            };
            (0..group.len()).any(pair)
        });
        let is_beside =
            |brick: &BrickSpec| self.beside.iter().any(|host| hosts.are_same(&brick.host, host));
        if crowded || self.bricks.iter().any(is_beside) {
            return Err(Refusal::staged(format!(
                "Multiple bricks of a {kind} volume are present on the same server. This setup is not \
                 optimal. Bricks should be on different nodes to have best fault tolerant \
                 configuration. Use 'force' at the end of the command if you want to override this \
                 behavior. "
            )));
        }
        Ok(())
    }

    /// Finds the bricks' nodes and has them check the paths.
    pub async fn place(
        &self,
        cx: &PlanContext<'_>,
        hosts: &HostTable,
    ) -> Result<Vec<PlacedBrick>, Refusal> {
        let mut nodes = Vec::new();
        for brick in self.bricks {
            check_text(self.volume, brick)?;
            nodes.push(node_of(cx.view, hosts, brick)?);
        }
        self.check_file_names(cx.view, &nodes)?;
        let wanted = Vec::from_iter(self.bricks.iter().zip(nodes.iter().copied()));
        refuse_second_names(cx, self.volume, &wanted, self.leaving).await?;
        let mut found = BTreeMap::new();
        // Once more where a brick was in the way of something that has gone meanwhile.
        for compared in [false, true] {
            let asks = self.checks(hosts, &nodes, &found, compared);
            found.extend(cx.ask_each(asks).await);
            self.check_overlap(cx.view, &nodes, &found)?;
            if let Some(checked) = self.checked(cx.view, &nodes, &found)? {
                let placed = self.bricks.iter().zip(nodes).zip(checked);
                let brick = |((spec, node), checked): ((&BrickSpec, NodeId), BrickPlace)| {
                    PlacedBrick { node, spec: spec.clone(), checked }
                };
                let placed: Vec<PlacedBrick> = placed.map(brick).collect();
                confirm_hosts(cx, &placed).await?;
                return Ok(placed);
            }
        }
        Err(Refusal::staged("Operation failed"))
    }

    /// A brick's volfile, record and pid file have its path in their names, with `-` for `/`. Two bricks of a volume would
    /// overwrite each other's.
    fn check_file_names(&self, view: &View, nodes: &[NodeId]) -> Result<(), Refusal> {
        let known = view.volume(self.volume).into_iter().flat_map(|volume| &volume.bricks);
        let known = known.filter(|brick| self.leaving != Some(&brick.reference()));
        let known = known.map(|brick| (brick.node, brick.spec()));
        let count = known.clone().count();
        let wanted = nodes.iter().copied().zip(self.bricks.iter().cloned());
        let mut taken: BTreeMap<String, BrickSpec> = BTreeMap::new();
        for (at, (node, brick)) in known.chain(wanted).enumerate() {
            let (host, stem) = (&brick.host, strip_dash_path(&brick.path));
            for name in [
                format!("{host}.{stem}"),
                format!("{node}/{stem}"),
                format!("{node}:{host}-{stem}"),
            ] {
                // The same path twice is an overlap, which is told in other words.
                let other =
                    taken.insert(name, brick.clone()).filter(|other| other.path != brick.path);
                if let Some(other) = other.filter(|_| at >= count) {
                    return Err(Refusal::staged(format!(
                        "Bricks {other} and {brick} would have the same volume file, in whose name '/' becomes '-'. Choose \
                         another path."
                    )));
                }
            }
        }
        Ok(())
    }

    /// A request for each node whose bricks are not checked yet.
    fn checks(
        &self,
        hosts: &HostTable,
        nodes: &[NodeId],
        found: &Findings,
        compared: bool,
    ) -> Vec<(NodeId, CheckBricks)> {
        let open =
            |node: &NodeId| matches!(found.get(node), None | Some(Ok(CheckedBricks::Overlap(_))));
        let groups = self.by_node(nodes).into_iter().filter(|(node, _)| open(node));
        let check = |(node, group): (NodeId, Vec<(usize, &BrickSpec)>)| {
            let instead_of = self.instead_of.filter(|brick| brick.node == node);
            let known = group.iter().filter_map(|(_, brick)| hosts.host(&brick.host));
            let check = CheckBricks {
                addresses: known.map(|host| (host.name.clone(), host.addresses.clone())).collect(),
                volume: self.volume.to_owned(),
                bricks: group.iter().map(|(_, b)| (b.host.clone(), b.path.clone())).collect(),
                force: self.force,
                any_device: self.any_device,
                refuses_root_device: self.refuses_root_device,
                instead_of: instead_of.map(|brick| brick.path.clone()),
                compared,
            };
            (node, check)
        };
        groups.map(check).collect()
    }

    fn by_node(&self, nodes: &[NodeId]) -> BTreeMap<NodeId, Vec<(usize, &'a BrickSpec)>> {
        let mut groups: BTreeMap<NodeId, Vec<(usize, &BrickSpec)>> = BTreeMap::new();
        for (i, (brick, node)) in self.bricks.iter().zip(nodes).enumerate() {
            groups.entry(*node).or_default().push((i, brick));
        }
        groups
    }

    /// No brick may contain, equal or lie inside another one of its node.
    fn check_overlap(
        &self,
        view: &View,
        nodes: &[NodeId],
        found: &Findings,
    ) -> Result<(), Refusal> {
        let mut places: Vec<(usize, NodeId, &str)> = Vec::new();
        for (node, group) in self.by_node(nodes) {
            let real: Vec<&String> = match found.get(&node) {
                Some(Ok(CheckedBricks::Overlap(places))) => places.iter().collect(),
                Some(Ok(CheckedBricks::Fit(bricks))) => {
                    bricks.iter().map(|b| &b.real_path).collect()
                }
                _ => vec![],
            };
            places.extend(group.iter().zip(real).map(|((i, _), place)| (*i, node, place.as_str())));
        }
        places.sort_unstable_by_key(|(i, ..)| *i);
        let known: Vec<(NodeId, &str)> = places.iter().map(|(_, node, at)| (*node, *at)).collect();
        match view.in_the_way(&known, self.instead_of) {
            None => Ok(()),
            Some(at) => Err(Refusal::staged(format!(
                "Brick: {} not available. Brick may be containing or be contained by an existing \
                 brick.",
                self.bricks[places[at].0]
            ))),
        }
    }

    /// The nodes' findings, `None` where one has still to look.
    fn checked(
        &self,
        view: &View,
        nodes: &[NodeId],
        found: &Findings,
    ) -> Result<Option<Vec<BrickPlace>>, Refusal> {
        let mut checked: Vec<Option<BrickPlace>> = vec![None; self.bricks.len()];
        // Stock's daemon checks its own node's bricks first, and scripts match that refusal.
        let mut groups = Vec::from_iter(self.by_node(nodes));
        groups.sort_by_key(|(node, _)| *node != view.me);
        for (node, group) in groups {
            match found.get(&node) {
                Some(Ok(CheckedBricks::Fit(fit))) => {
                    for ((i, _), fit) in group.iter().zip(fit) {
                        checked[*i] = Some(fit.clone());
                    }
                }
                // Asked once: a node that has gone would be silent again.
                Some(Err(error)) => return Err(blamed(view, node, error, self.words)),
                _ => {}
            }
        }
        Ok(checked.into_iter().collect())
    }
}

async fn confirm_hosts(cx: &PlanContext<'_>, bricks: &[PlacedBrick]) -> Result<(), Refusal> {
    let in_doubt = bricks.iter().filter(|brick| brick.checked.is_host_in_doubt);
    let hosts: BTreeSet<(&str, NodeId)> =
        in_doubt.map(|brick| (&*brick.spec.host, brick.node)).collect();
    try_join_all(hosts.into_iter().map(|(host, node)| confirm_host(cx, host, node))).await.map(drop)
}

/// What each node said last of its bricks.
type Findings = BTreeMap<NodeId, Result<CheckedBricks, NodeError>>;

fn check_text(volume: &str, brick: &BrickSpec) -> Result<(), Refusal> {
    // Stock takes it, and the volume never starts.
    if !is_volfile_word(&brick.path) {
        return Err(Refusal::staged(format!(
            "brick path {brick} has a character that volume files cannot hold: a space, \", \\ or `"
        )));
    }
    let component = brick.path.split('/').map(str::len).max().unwrap_or(0);
    if brick.path.len() >= PATH_BYTES_MAX || component >= NAME_BYTES_MAX {
        return Err(Refusal::staged(format!("brick path {brick} is too long.")));
    }
    // The slash before the name counts in stock's comparison.
    let stem = strip_dash_path(&brick.path);
    let file = format!("/{volume}.{}.{stem}.vol", brick.host);
    if volume.len() >= NAME_BYTES_MAX || file.len() >= NAME_BYTES_MAX {
        return Err(Refusal::staged(format!(
            "Volume file path for volume {volume} and brick path {brick} is too long."
        )));
    }
    Ok(())
}

fn node_of(view: &View, hosts: &HostTable, brick: &BrickSpec) -> Result<NodeId, Refusal> {
    let no_member =
        || Refusal::staged(format!("Host {} is not in 'Peer in Cluster' state", brick.host));
    let node = hosts.node_at(view, &brick.host).ok_or_else(no_member)?;
    if node == view.me {
        return Ok(node);
    }
    if !view.alive.contains(&node) {
        return Err(Refusal::staged(format!("Host {} not connected", brick.host)));
    }
    match view.peers.get(&node).map(|peer| peer.state) {
        Some(PeerState::Befriended) => Ok(node),
        _ => Err(no_member()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::create::CreateVolume;
    use super::*;
    use crate::ops::scripted::ScriptedNodes;
    use crate::ops::{HostFacts, NodeRequest, NodeResponse};
    use crate::rpc::Dict;
    use crate::supervise::sample::{self, ME, OTHER};

    fn create() -> CreateVolume {
        let pairs = [
            ("volname", "v"),
            ("count", "2"),
            ("type", "0"),
            ("transport", "tcp"),
            ("bricks", " h1:/b other:/b"),
            ("force", "0"),
        ];
        CreateVolume::parse(&pairs.into_iter().collect()).unwrap()
    }

    /// Two bricks, one on this node; `other`: what the other node responds to a check, by whether the paths
    /// were compared.
    fn run(other: impl Fn(bool) -> NodeResponse + Send + Sync) -> (Result<usize, String>, usize) {
        let fact = |name: &String| HostFacts {
            name: name.clone(),
            is_me: name == "h1",
            addresses: vec![name.clone()],
        };
        let fit = BrickPlace {
            real_path: "/b".into(),
            mount_dir: "/b".into(),
            fsid: 1,
            ..BrickPlace::default()
        };
        let nodes = ScriptedNodes::new(|node, request| match request {
            NodeRequest::Locate(hosts) => {
                NodeResponse::Located(hosts.hosts.iter().map(fact).collect())
            }
            NodeRequest::CheckBricks(check) if node == OTHER => other(check.compared),
            _ => NodeResponse::Bricks(vec![fit.clone()]),
        });
        let mut view = sample::with_other(sample::view(vec![]));
        view.alive.insert(OTHER);
        assert_eq!(view.me, ME);
        let commit = nodes.run(&create(), &view, &mut Dict::new());
        let checks = nodes.asked();
        let checks = checks.iter().filter(|(_, one)| matches!(one, NodeRequest::CheckBricks(_)));
        let edits = commit.map(|commit| commit.unwrap().edits.len()).map_err(|no| no.text);
        (edits, checks.count())
    }

    /// A node that goes between two requests is named, and not asked again.
    #[test]
    fn a_node_that_goes_while_it_is_asked() {
        let gone = run(|_| NodeResponse::Silent("Node x is not connected any more".into()));
        let text = "Staging failed on other. Error: Node x is not connected any more";
        assert_eq!(gone, (Err(text.to_owned()), 2));
    }

    /// Where a node knows of a brick that has gone meanwhile it is asked to look all the same.
    #[test]
    fn a_node_behind_is_asked_again() {
        let behind = run(|compared| match compared {
            true => NodeResponse::Bricks(vec![BrickPlace {
                real_path: "/b".into(),
                mount_dir: "/b".into(),
                fsid: 1,
                ..BrickPlace::default()
            }]),
            false => NodeResponse::Places(vec!["/b".into()]),
        });
        assert_eq!(behind, (Ok(1), 3));
    }

    #[test]
    fn paths_that_fit_nowhere() {
        let brick = BrickSpec { host: "h".into(), path: "/a".into() };
        assert!(check_text("v", &brick).is_ok());
        let long = check_text(&"v".repeat(300), &brick).unwrap_err();
        assert!(long.text.starts_with("Volume file path for volume vvv"), "{}", long.text);
        let deep = BrickSpec { host: "h".into(), path: format!("/{}", "x".repeat(256)) };
        assert_eq!(
            check_text("v", &deep).unwrap_err().text,
            format!("brick path {deep} is too long.")
        );
        let quoted = BrickSpec { host: "h".into(), path: "/a\"b".into() };
        let text = check_text("v", &quoted).unwrap_err().text;
        assert!(text.starts_with("brick path h:/a\"b has a character"), "{text}");
    }
}
