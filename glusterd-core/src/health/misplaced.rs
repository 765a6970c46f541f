//! Members that have a session, and run somewhere else than their name leads to. The pool shows them as connected, and
//! clients do not reach their bricks: the machine has moved, or a copy of it has started while it is off.

use super::finding::{Finding, Severity, finding};
use crate::host::Host;
use crate::membership::{MemberClient, Registered, registered};
use crate::model::{NodeId, Peer, daemon_port};
use crate::store::{Store, View};
use futures_util::{StreamExt, stream};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

/// Between two looks at all members while none comes or goes.
const LOOK_INTERVAL: Duration = Duration::from_secs(60);
/// Members come in groups; and one that was not found is looked for again after this time, before it is named.
const LOOK_DELAY: Duration = Duration::from_secs(3);
/// Members that are looked for at a time.
const LOOKS_MAX: usize = 16;

/// A member, and a name of it that does not lead to its daemon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MisplacedMember {
    name: String,
    leads_to: Vec<IpAddr>,
    runs_at: Vec<IpAddr>,
    has_bricks: bool,
}

impl MisplacedMember {
    pub(super) fn finding(&self) -> Finding {
        let listed =
            |all: &[IpAddr]| all.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(", ");
        let (name, leads_to, runs_at) = (&self.name, listed(&self.leads_to), listed(&self.runs_at));
        let reason = format!(
            "The member {name} runs at {runs_at}, and its name leads to {leads_to}, where it does not answer: clients do not \
             reach it"
        );
        let remedy = format!(
            "If the machine at {runs_at} should have {leads_to} too, bring that interface up. If it is a copy of {name}, stop \
             glusterd there and remove what /var/lib/glusterd holds. If \
             {name} has moved there, let its name lead there on all nodes and clients, or give it another one: 'glusterd node \
             rename {name} NEW'"
        );
        let severity = if self.has_bricks { Severity::Error } else { Severity::Warning };
        finding("node-misplaced", severity, name, reason, remedy)
    }
}

/// Tells `found` of the members that this node does not find by their names, until it is dropped.
pub async fn look_for_members(
    store: &Store,
    host: &dyn Host,
    client: &dyn MemberClient,
    found: &watch::Sender<Vec<MisplacedMember>>,
) {
    let (mut views, mut before) = (store.subscribe(), Vec::new());
    found.send_replace(Vec::new());
    loop {
        sleep(LOOK_DELAY).await;
        let view = store.view();
        // A service that does not answer says nothing of where members run: what was found stays.
        let Ok(now) = misplaced_members(store, host, client, &view).await else { continue };
        let lasting: Vec<_> = now.iter().filter(|it| before.contains(*it)).cloned().collect();
        let is_confirmed = lasting.len() == now.len();
        found.send_if_modified(|known| std::mem::replace(known, lasting) != *known);
        before = now;
        if is_confirmed {
            let changed =
                views.wait_for(|now| now.view.alive != view.alive || now.view.peers != view.peers);
            drop(tokio::time::timeout(LOOK_INTERVAL, changed).await);
        }
    }
}

async fn misplaced_members(
    store: &Store,
    host: &dyn Host,
    client: &dyn MemberClient,
    view: &View,
) -> coord_api::Result<Vec<MisplacedMember>> {
    if view.others().next().is_none() {
        return Ok(Vec::new());
    }
    let daemons = registered(store.coordinator()).await?;
    let looks = stream::iter(daemons).map(|daemon| misplaced(host, client, view, daemon));
    Ok(looks.buffered(LOOKS_MAX).filter_map(std::future::ready).collect().await)
}

/// Clients call a member by the names in its bricks, and each of these has to lead to it. Of a member without bricks one
/// name is enough.
async fn misplaced(
    host: &dyn Host,
    client: &dyn MemberClient,
    view: &View,
    daemon: Registered,
) -> Option<MisplacedMember> {
    let node = daemon.node();
    let peer: &Peer = view.peers.get(&node).filter(|_| view.alive.contains(&node))?;
    let bricks = view.volumes.values().flat_map(|volume| volume.local_bricks(node));
    let mut names: BTreeSet<&String> = bricks.map(|(_, brick)| &brick.host).collect();
    let has_bricks = !names.is_empty();
    if !has_bricks {
        names.extend(&peer.hostnames);
    }
    let mut first = None;
    for name in names {
        // A name that this node cannot resolve may be one that clients know.
        let leads_to = host.addresses(name).await.unwrap_or_default();
        // Debian's installer gives a machine's own name an address of the loopback.
        let is_there = |at: &IpAddr| at.is_loopback() || daemon.addresses.contains(at);
        let is_found = leads_to.is_empty()
            || leads_to.iter().any(is_there)
            || answers_at(host, client, (node, name)).await;
        if is_found && !has_bricks {
            return None;
        }
        if !is_found {
            let (name, runs_at) = (name.clone(), daemon.routed_addresses());
            first.get_or_insert(MisplacedMember { name, leads_to, runs_at, has_bricks });
        }
    }
    first
}

/// The address may be a translated one, or one that the member has got since it registered.
async fn answers_at(
    host: &dyn Host,
    client: &dyn MemberClient,
    (node, name): (NodeId, &str),
) -> bool {
    match host.contact(name, daemon_port()).await.address() {
        Some(at) => client.node_at(at).await == Ok(Some(node)),
        None => false,
    }
}
