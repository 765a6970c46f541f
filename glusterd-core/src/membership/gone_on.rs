//! Members that go on without a node: they use another coordination service, or have begun their pool anew. A node whose
//! store has no quorum would split the pool if it was forced to go on as well; one that has its quorum holds still while a
//! member changes the pool elsewhere.

use super::apart_hold::ApartHold;
use super::invite::{BegunApart, CallingEnd};
use super::missing::{Presence, reason};
use super::own_store::OwnStore;
use super::visit::{Visited, visit_of, visits, visits_of};
use crate::host::Host;
use crate::model::NodeId;
use crate::store::{Freshness, HoldCause, Store, View};
use coord_api::Health;
use futures_util::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Between two looks at the others, while masters are missing.
const LOOK: Duration = Duration::from_secs(5);
/// Nodes that have all started have a store again within so many looks.
const LOOKS_TO_COME_TOGETHER: usize = 3;
const APART: &str = "glusterd answers on all nodes, and they do not come together in their store. If the settings give the store \
                     an address or a port of its own, see that the nodes reach each other there. If the logs say that \
                     the store is damaged on all: stop glusterd everywhere, move coordination/local below the working \
                     directory away on each node, and start them. They go on with what their files say. If other nodes can change the \
                     pool, they have begun it anew, as after a purge of the package: do the same on this node alone.";

/// A sentence for each of them.
pub async fn gone_on(host: &Arc<dyn Host>, here: &CallingEnd, view: &View) -> Vec<String> {
    let mut told = Vec::new();
    for Visited { peer, remote, .. } in visits(host, here, view).await {
        match (&peer.presence, remote) {
            (Presence::OtherService, _) => told.push(reason(&peer)),
            // A member without a quorum looks alike, but has not begun apart from this node.
            (Presence::Begun, Some(remote))
                if remote.begun_apart(view.me).await == Some(BegunApart::ReadyToCome) =>
            {
                let name = &peer.name;
                told.push(format!(
                    "{name} has begun the pool without this node. If the missing masters will not come back, this node's store is a former \
                     one: stop glusterd here, move coordination/local below the working directory away and start it, and this node comes \
                     over to {name}."
                ));
            }
            _ => {}
        }
    }
    told
}

/// Names of those among the `masters` of this node's store, which are called by their uuids, that run with another store of
/// the pool; the same address may also have gone to a stranger.
pub async fn in_other_store(
    host: &Arc<dyn Host>,
    here: &CallingEnd,
    view: &View,
    masters: &[String],
) -> Vec<String> {
    // Each is waited for: a daemon whose store has no quorum does not answer at once.
    let masters = masters.iter().filter_map(|uuid| NodeId::parse(uuid));
    let found = join_all(masters.map(|node| visit_of(host, here, view, node))).await;
    let running = found.into_iter().flatten().filter(|found| found.remote.is_some());
    running.map(|found| found.peer.name).collect()
}

/// Peers whose daemons run with a built-in store.
pub async fn running_peers(host: &Arc<dyn Host>, here: &CallingEnd, view: &View) -> Vec<String> {
    let found = visits(host, here, view).await.into_iter();
    let running = found.filter(|found| found.remote.is_some());
    let mut names: Vec<String> = running.map(|found| found.peer.name).collect();
    names.sort();
    names
}

/// Why this node changes nothing though its store has a quorum: the pool is changed elsewhere.
fn why_held(found: &[Visited]) -> Option<(NodeId, String)> {
    let peer = &found.iter().find(|found| found.has_moved)?.peer;
    let (told, name) = (reason(peer), &peer.name);
    let why = format!(
        "{told} The pool is changed there. Volumes go on as this node knows them, and nothing can be changed here. If the \
         built-in store is the right one, stop glusterd on {name} and restart it here."
    );
    Some((peer.node, why))
}

/// Whether a member for which this node is held uses its store again, or is none of its pool. One that does not answer may still
/// have changed the pool, and its last session may not have ended yet.
fn is_back(node: NodeId, view: &View, found: &[Visited]) -> bool {
    let is_here = |it: &Visited| it.peer.node == node && it.remote.is_some();
    !view.peers.contains_key(&node) || found.iter().any(is_here)
}

/// Looks for them whenever `own` lacks masters, for those who ask why, or members are missing in it. Runs until the store is
/// closed.
pub async fn look_for_others(
    store: Arc<Store>,
    own: Arc<dyn OwnStore>,
    host: Arc<dyn Host>,
    here: CallingEnd,
) {
    let (mut looks_with_all, mut apart_hold) = (0, ApartHold::default());
    while *store.coordinator().health().borrow() != Health::Closed {
        let mut told = match own.trouble() {
            Some(_) => gone_on(&host, &here, &store.view()).await,
            None => {
                // What is shown while the node is held does not follow the store.
                let view = store.followed().borrow().view.clone();
                if view.freshness == Freshness::Current {
                    let found = look_for_moved(&store, &host, &here, &view, false).await;
                    apart_hold.update(&store, &*own, &view, &found).await;
                }
                Vec::new()
            }
        };
        let (view, is_unexplained) = (store.view(), told.is_empty() && own.trouble().is_some());
        let others = view.others().count();
        let are_all_there = is_unexplained
            && store.away_for().is_some()
            && others > 0
            && running_peers(&host, &here, &view).await.len() == others;
        looks_with_all = if are_all_there { looks_with_all + 1 } else { 0 };
        told.extend((looks_with_all >= LOOKS_TO_COME_TOGETHER).then(|| APART.to_owned()));
        store.outage_causes.set_elsewhere(&told);
        sleep(LOOK).await;
    }
}

/// At the start: holds this node while a member changes the pool elsewhere; `view` is that of the service. Whether it is held.
pub async fn hold_if_moved(
    store: &Store,
    host: &Arc<dyn Host>,
    here: &CallingEnd,
    view: &View,
) -> bool {
    look_for_moved(store, host, here, view, true).await;
    store.holds().into_iter().any(|cause| member_elsewhere(cause).is_some())
}

/// Holds this node while a member changes the pool elsewhere, and returns the members that were asked. At the start these are all, later
/// those without a session: of former ones some may be left at the start.
async fn look_for_moved(
    store: &Store,
    host: &Arc<dyn Host>,
    here: &CallingEnd,
    view: &View,
    is_start: bool,
) -> Vec<Visited> {
    let held: Vec<NodeId> = store.holds().into_iter().filter_map(member_elsewhere).collect();
    let is_meant = |node: &NodeId| {
        (is_start && held.is_empty()) || held.contains(node) || !view.alive.contains(node)
    };
    let found = visits_of(host, here, view, is_meant).await;
    if let Some((node, why)) = why_held(&found) {
        if !held.contains(&node) {
            tracing::warn!("{why}");
        }
        store.set_hold(HoldCause::OtherService(node), Some(why.into()));
    }
    for node in held.iter().filter(|node| is_back(**node, view, &found)) {
        tracing::warn!(%node, "it does not use another coordination service any more");
        store.set_hold(HoldCause::OtherService(*node), None);
    }
    found
}

fn member_elsewhere(cause: HoldCause) -> Option<NodeId> {
    match cause {
        HoldCause::OtherService(node) => Some(node),
        HoldCause::StockMember(_)
        | HoldCause::BegunApart
        | HoldCause::Copy
        | HoldCause::SetBack
        | HoldCause::Unreadable
        | HoldCause::OtherStore => None,
    }
}
