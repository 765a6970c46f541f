//! Whose node a host name or address is, and which brick a user means by `HOST:PATH`.
//!
//! This node is asked to look names up. A node may have been probed by another name than a brick is given by;
//! then the names of the peers are looked up too. Facts: glusterd-utils.c `glusterd_hostname_to_uuid`,
//! `gd_peerinfo_find_from_hostname`, :1340-1530 `glusterd_volume_brickinfo_get_by_brick` (v10.3).

use super::common::shown_host;
use crate::model::{Brick, BrickSpec, NodeId, Refusal, Volume};
use crate::ops::{FindMember, HostFacts, LocateHosts, NodeError, PlanContext};
use crate::rpc::Dict;
use crate::store::View;
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Members that are asked where a name leads.
const WITNESSES_MAX: usize = 3;

/// What was found of each name.
#[derive(Debug, Default)]
pub struct HostTable {
    facts: BTreeMap<String, HostFacts>,
    /// Members that were found behind a name which has no address in common with theirs.
    met: BTreeMap<String, NodeId>,
}

impl HostTable {
    /// Looks the names up, as far as [`HostTable::node_at`] needs it for all of them.
    pub async fn look_up(cx: &PlanContext<'_>, hosts: &[String]) -> Result<HostTable, Refusal> {
        let mut table = HostTable::default();
        table.add(cx, hosts.to_vec()).await?;
        let is_unknown = |host: &String| {
            let exists = table.facts.get(host).is_some_and(|host| !host.addresses.is_empty());
            exists && table.node_at(cx.view, host).is_none()
        };
        if hosts.iter().any(is_unknown) {
            let peers = cx.view.others().flat_map(|peer| peer.hostnames.clone()).collect();
            table.add(cx, peers).await?;
            table.meet(cx, hosts).await;
        }
        Ok(table)
    }

    /// Finds out who is behind names that lead to none of the known addresses.
    async fn meet(&mut self, cx: &PlanContext<'_>, hosts: &[String]) {
        let unknown: BTreeSet<&String> = hosts
            .iter()
            .filter(|host| self.host(host).is_some_and(|host| !host.addresses.is_empty()))
            .filter(|host| self.node_at(cx.view, host).is_none())
            .collect();
        let ask = async |host: &String| {
            let found = cx.ask_here(FindMember { host: host.clone() }).await.ok()?;
            let node = NodeId::parse(&found).filter(|node| cx.view.peers.contains_key(node))?;
            Some((host.clone(), node))
        };
        let found = join_all(unknown.into_iter().map(ask)).await;
        self.met.extend(found.into_iter().flatten());
    }

    /// Looks up those of the names that the table lacks.
    ///
    /// # Errors
    /// This node does not answer.
    pub async fn add(
        &mut self,
        cx: &PlanContext<'_>,
        mut hosts: Vec<String>,
    ) -> Result<(), Refusal> {
        hosts.retain(|name| !self.facts.contains_key(name));
        hosts.sort_unstable();
        hosts.dedup();
        if !hosts.is_empty() {
            let found = cx.ask_here(LocateHosts { hosts }).await;
            let found = found.map_err(|error| Refusal::staged(error.text()))?;
            self.facts.extend(found.into_iter().map(|host| (host.name.clone(), host)));
        }
        Ok(())
    }

    pub fn host(&self, name: &str) -> Option<&HostFacts> {
        self.facts.get(name)
    }

    pub fn are_same(&self, one: &str, other: &str) -> bool {
        let facts = self.host(one).zip(self.host(other));
        facts.is_some_and(|(one, other)| one.addresses.iter().any(|a| other.addresses.contains(a)))
    }

    /// The member that the name leads to; of several, one that is up.
    pub fn node_at(&self, view: &View, host: &str) -> Option<NodeId> {
        self.nodes_at(view, host).into_iter().min_by_key(|node| !view.alive.contains(node))
    }

    /// All members that the name leads to: a machine that was installed anew may be a member twice.
    pub fn nodes_at(&self, view: &View, host: &str) -> Vec<NodeId> {
        let Some(here) = self.host(host) else { return Vec::new() };
        if here.is_me {
            return vec![view.me];
        }
        // Behind an address translation a node has none of the addresses that its own name leads to.
        let mut found = Vec::from_iter(view.peers_called(host).map(|peer| peer.id));
        if found.is_empty() {
            let leads_there =
                |name: &String| here.addresses.contains(name) || self.are_same(host, name);
            let there = view.others().filter(|peer| peer.hostnames.iter().any(leads_there));
            found.extend(there.map(|peer| peer.id));
        }
        if found.is_empty() {
            found.extend(self.met.get(host));
        }
        found
    }
}

/// Why an answer to [`FindMember`] is not `node`, as the end of a sentence.
pub fn why_not_found(
    view: &View,
    node: NodeId,
    found: &Result<String, NodeError>,
) -> Option<String> {
    Some(match found.as_ref().map(|found| NodeId::parse(found)) {
        Ok(Some(found)) if found == node => return None,
        Ok(Some(other)) if view.peers.contains_key(&other) || other == view.me => {
            format!("it leads to {}", shown_host(view, other))
        }
        Ok(_) => "it leads to a machine that is not of this pool".to_owned(),
        Err(error) => error.text().to_owned(),
    })
}

/// Asks other members whether `host` leads to `node`, which cannot tell: it may be behind an address translation, or the name
/// may be another machine's by now. Clients would never reach a brick of such a name.
///
/// # Errors
/// One of them finds another daemon there, or some answer and none of these finds this one.
pub async fn confirm_host(cx: &PlanContext<'_>, host: &str, node: NodeId) -> Result<(), Refusal> {
    let mut others: Vec<NodeId> = cx.alive().into_iter().filter(|it| *it != node).collect();
    // This node comes first, since it is sure to answer.
    others.sort_by_key(|it| *it != cx.view.me);
    others.truncate(WITNESSES_MAX);
    let answers = cx.ask_all(others, FindMember { host: host.to_owned() }).await;
    let is_found = answers.iter().any(|(_, found)| why_not_found(cx.view, node, found).is_none());
    let mut counting = answers.iter().filter(|(_, found)| match found {
        Ok(_) => true,
        Err(NodeError::Refused { .. }) => !is_found,
        Err(NodeError::NoResponse(_)) => false,
    });
    let Some((at, why)) =
        counting.find_map(|(at, found)| Some((at, why_not_found(cx.view, node, found)?)))
    else {
        if !is_found && !answers.is_empty() {
            tracing::warn!(
                host,
                "no other member has said whether this name leads to the brick's node"
            );
        }
        return Ok(());
    };
    let (at, taken_for) = (shown_host(cx.view, *at), shown_host(cx.view, node));
    Err(Refusal::staged(format!(
        "Host {host} is not in 'Peer in Cluster' state: it is taken for {taken_for}, and {at} does not find that node under \
         this name: {why}. {}",
        cx.view.peers.get(&node).map(|peer| peer.advice_on_wrong_name(host)).unwrap_or_default()
    )))
}

/// The places of bricks in the volume, by the host's name there or by the node that it leads to. Names that the
/// volume does not have are looked up.
///
/// # Errors
/// A name that the volume does not have fits several bricks, as of a machine that is a member twice.
pub async fn find_bricks(
    cx: &PlanContext<'_>,
    volume: &Volume,
    texts: &[String],
) -> Result<Vec<Option<usize>>, Refusal> {
    let specs: Vec<Option<BrickSpec>> = texts.iter().map(|text| BrickSpec::parse(text)).collect();
    let has_path = |spec: &&BrickSpec| volume.bricks.iter().any(|brick| brick.path == spec.path);
    let unknown = specs.iter().flatten().filter(|s| volume.position(&s.host, &s.path).is_none());
    let hosts: Vec<String> = unknown.filter(has_path).map(|spec| spec.host.clone()).collect();
    let hosts = HostTable::look_up(cx, &hosts).await?;
    let find = |spec: Option<BrickSpec>| {
        spec.map_or(Ok(None), |spec| position_of(cx.view, volume, &spec, &hosts))
    };
    specs.into_iter().map(find).collect()
}

fn position_of(
    view: &View,
    volume: &Volume,
    spec: &BrickSpec,
    hosts: &HostTable,
) -> Result<Option<usize>, Refusal> {
    if let Some(at) = volume.position(&spec.host, &spec.path) {
        return Ok(Some(at));
    }
    let nodes = hosts.nodes_at(view, &spec.host);
    let is_there = |(_, it): &(usize, &Brick)| nodes.contains(&it.node) && it.path == spec.path;
    match &Vec::from_iter(volume.bricks.iter().enumerate().filter(is_there))[..] {
        [] => Ok(None),
        [(at, _)] => Ok(Some(*at)),
        several => Err(Refusal::staged(format!(
            "{} leads to several members that have a brick at {}. Give one of {}",
            spec.host,
            spec.path,
            Vec::from_iter(several.iter().map(|(_, it)| it.spec().to_string())).join(", ")
        ))),
    }
}

/// The place of one brick; see [`find_bricks`].
pub async fn find_brick(
    cx: &PlanContext<'_>,
    volume: &Volume,
    text: &String,
) -> Result<Option<usize>, Refusal> {
    Ok(find_bricks(cx, volume, std::slice::from_ref(text)).await?.pop().flatten())
}

/// For callers on the network, who may be anybody: a name server can take long over a name that somebody has made up,
/// and others wait for their turn meanwhile.
///
/// # Errors
/// The request is about a brick on a host whose name is not the pool's.
pub fn refuse_unknown_host(view: &View, request: &Dict) -> Result<(), Refusal> {
    let Some(text) = request.str("brick") else { return Ok(()) };
    let Some(BrickSpec { host, .. }) = BrickSpec::parse(text) else { return Ok(()) };
    let mut peers = view.peers.values().flat_map(|peer| &peer.hostnames);
    let mut bricks = view.volumes.values().flat_map(|volume| &volume.bricks);
    if host.parse::<IpAddr>().is_ok()
        || peers.any(|known| *known == host)
        || bricks.any(|brick| brick.host == host)
    {
        return Ok(());
    }
    let volume = request.str("volname").unwrap_or_default();
    Err(Refusal::staged(format!("No brick {text} in volume {volume}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Peer, PeerState};
    use crate::ops::scripted::{FRESH, ScriptedNodes};
    use crate::ops::{NodeInfo, NodeRequest, NodeResponse};
    use crate::supervise::sample::{self, ME, OTHER};
    use futures_util::FutureExt;
    use std::sync::Arc;
    use std::time::Duration;
    use tokio::time::Instant;

    /// The machine has none of the addresses that its names lead to.
    #[test]
    fn a_node_behind_an_address_translation_knows_its_names() {
        let mut view = sample::with_other(sample::view(vec![]));
        let (id, hostnames) = (ME, vec!["mine".to_owned()]);
        let me = Peer { id, hostnames, state: PeerState::Befriended };
        Arc::make_mut(&mut view.peers).insert(ME, me);
        let fact = |name: &String| HostFacts {
            name: name.clone(),
            is_me: false,
            addresses: vec![format!("address of {name}")],
        };
        let nodes = ScriptedNodes::new(|_, request| match request {
            NodeRequest::Locate(asked) => {
                NodeResponse::Located(asked.hosts.iter().map(fact).collect())
            }
            NodeRequest::FindMember(asked) if asked.host == "alias" => {
                NodeResponse::Text(ME.to_string())
            }
            _ => NodeResponse::Text(NodeId::fresh().to_string()),
        });
        let (node, until) = (NodeInfo::sample(), Instant::now() + Duration::from_secs(1));
        let cx = PlanContext::new(&view, &node, [FRESH; 4], &nodes, until);
        let names = ["mine", "other", "alias", "stranger"].map(str::to_owned);
        let hosts = HostTable::look_up(&cx, &names).now_or_never().unwrap().unwrap();
        let found = names.each_ref().map(|name| hosts.node_at(&view, name));
        assert_eq!(found, [Some(ME), Some(OTHER), Some(ME), None]);
    }

    #[test]
    fn an_address_of_two_members_means_neither_of_their_bricks() {
        let mut view = sample::with_other(sample::view(vec![]));
        let mut volume = sample::volume("v", &["/b", "/b"]);
        for (brick, host) in volume.bricks.iter_mut().zip(["former", "present"]) {
            (brick.node, brick.host) = (NodeId::fresh(), host.to_owned());
            let hostnames = vec![host.to_owned(), "10.0.0.2".to_owned()];
            let peer = Peer { id: brick.node, hostnames, state: PeerState::Befriended };
            Arc::make_mut(&mut view.peers).insert(brick.node, peer);
        }
        let name = "10.0.0.2".to_owned();
        let facts = HostFacts { name: name.clone(), is_me: false, addresses: vec![name.clone()] };
        let hosts = HostTable { facts: [(name, facts)].into(), ..HostTable::default() };
        let find = |text| position_of(&view, &volume, &BrickSpec::parse(text).unwrap(), &hosts);
        assert_eq!(find("present:/b").unwrap(), Some(1));
        assert!(find("10.0.0.2:/b").unwrap_err().text.ends_with("former:/b, present:/b"));
    }

    #[test]
    fn only_members_that_answer_count_against_a_name() {
        let mut view = sample::with_other(sample::view(vec![]));
        view.alive.insert(OTHER);
        let is_confirmed = |answer: NodeResponse| {
            let nodes = ScriptedNodes::new(move |_, _| answer.clone());
            let (node, until) = (NodeInfo::sample(), Instant::now() + Duration::from_secs(1));
            let cx = PlanContext::new(&view, &node, [FRESH; 4], &nodes, until);
            confirm_host(&cx, "name", ME).now_or_never().unwrap().is_ok()
        };
        assert!(is_confirmed(NodeResponse::Text(ME.to_string())));
        assert!(is_confirmed(NodeResponse::Silent("gone".into())));
        assert!(!is_confirmed(NodeResponse::Text(OTHER.to_string())));
    }

    #[test]
    fn only_names_of_the_pool_are_looked_up_for_others() {
        let view = sample::with_other(sample::view(vec![sample::volume("v", &["/b"])]));
        let check = |brick: &str, is_known: bool| {
            let request: Dict = [("volname", "v"), ("brick", brick)].into_iter().collect();
            assert_eq!(refuse_unknown_host(&view, &request).is_ok(), is_known, "{brick}");
        };
        for brick in ["h:/b", "other:/b", "10.0.0.1:/b", "fe80::1:/b", "nonsense"] {
            check(brick, true);
        }
        check("1.slow.example:/b", false);
        check("h.:/b", false);
        assert!(refuse_unknown_host(&view, &Dict::new()).is_ok());
    }
}
