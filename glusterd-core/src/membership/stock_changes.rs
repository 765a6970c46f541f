//! Members that are back at stock's daemon and have changed volumes there. A node that was off meanwhile finds its files and
//! the coordination service in agreement; if it made changes as well, the pool would have two configurations.

use super::member_client::MemberClient;
use super::members::Members;
use crate::model::{NodeId, VolumeName, quoted};
use crate::store::{Freshness, HoldCause, Readiness, StockVolume, Store, View};
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// Between looks at which daemon such a member runs.
const LOOK_AGAIN: Duration = Duration::from_secs(5);
/// Of the list of volumes in a refusal.
const NAMES_BYTES_MAX: usize = 512;

/// Changes nothing on this node from the time such a member has told of its volumes until it uses the coordination service.
/// Where that is the built-in store (`invites`), this daemon's answer there is enough: a node that holds invites nobody.
/// Users of a member can say what stock's daemon says, so the member's own port is asked as well.
pub async fn hold_for_stock_changes(
    store: Arc<Store>,
    client: Arc<dyn MemberClient>,
    known: Arc<Members>,
    invites: bool,
) {
    // The views that are acted on change with the node's readiness as well.
    let (mut views, mut told) = (store.subscribe(), store.stock_members.volumes());
    loop {
        views.mark_unchanged();
        let members = told.borrow_and_update().clone();
        let view = store.followed().borrow().view.clone();
        for (node, told) in &members {
            let is_held = store.holds().contains(&HoldCause::StockMember(*node));
            if !is_held && why_held(&view, *node, &told.volumes).is_none() {
                // Each question is a line in the log of stock's daemon.
                continue;
            }
            let has_ours = runs_ours(&*client, &known, *node, told.at).await;
            // The last session of a node that was exchanged may not have ended yet.
            let uses_service =
                view.alive.contains(node) && (has_ours || !store.stock_members.is_connected(*node));
            judge(&store, &view, *node, &told.volumes, uses_service || (has_ours && invites));
        }
        let open = tokio::select! {
            changed = views.changed() => changed,
            changed = told.changed() => changed,
            () = tokio::time::sleep(LOOK_AGAIN), if !members.is_empty() => Ok(()),
        };
        if open.is_err() {
            return;
        }
    }
}

/// Asks the ports of members that have a session and are connected as stock's daemon is. Either they were exchanged just now, or
/// one of their users poses as that daemon. Runs until the store is closed.
pub async fn confirm_stock_members(
    store: Arc<Store>,
    client: Arc<dyn MemberClient>,
    known: Arc<Members>,
) {
    let (mut views, mut connections) = (store.subscribe(), store.stock_members.connections());
    loop {
        let view = views.borrow_and_update().view.clone();
        let mut doubtful: BTreeMap<NodeId, IpAddr> =
            connections.borrow_and_update().values().copied().collect();
        doubtful.retain(|node, _| view.alive.contains(node));
        let mut exchanged = BTreeSet::new();
        for (node, at) in &doubtful {
            if !runs_ours(&*client, &known, *node, *at).await {
                exchanged.insert(*node);
            }
        }
        store.stock_members.set_exchanged(exchanged);
        let open = tokio::select! {
            changed = views.changed() => changed,
            changed = connections.changed() => changed,
            () = tokio::time::sleep(LOOK_AGAIN), if !doubtful.is_empty() => Ok(()),
        };
        if open.is_err() {
            return;
        }
    }
}

/// `at`: the address from which somebody has spoken as the member. A user can choose one at which its daemon does not listen.
async fn runs_ours(client: &dyn MemberClient, known: &Members, member: NodeId, at: IpAddr) -> bool {
    if matches!(client.node_at(at).await, Ok(Some(_))) {
        return true;
    }
    let found = join_all(known.other_addresses(at).into_iter().map(|at| client.node_at(at))).await;
    found.iter().any(|it| matches!(it, Ok(Some(node)) if *node == member))
}

fn judge(store: &Store, view: &View, node: NodeId, volumes: &[StockVolume], is_back: bool) {
    let cause = HoldCause::StockMember(node);
    let is_held = store.holds().contains(&cause);
    // What the files say may not be in the service yet.
    if view.freshness != Freshness::Current
        || (!is_held && *store.readiness().borrow() != Readiness::Ready)
    {
        return;
    }
    let is_over = is_back || !view.peers.contains_key(&node);
    let why = if is_over { None } else { why_held(view, node, volumes) };
    if why.is_some() != is_held {
        match &why {
            Some(why) => tracing::warn!("{why}"),
            None => {
                tracing::warn!(%node, "its volumes are not later than those of the pool any more")
            }
        }
        store.set_hold(cause, why.map(Into::into));
    }
    if is_over {
        store.stock_members.set_volumes(node, None);
    }
}

/// Why nothing is changed here: some of the member's volumes are later than those of the pool.
fn why_held(view: &View, node: NodeId, volumes: &[StockVolume]) -> Option<String> {
    let is_later = |there: &&StockVolume| match view.volumes.values().find(|it| it.id == there.id) {
        Some(here) => here.version < there.version,
        None => !view.deleted.has(there.id, there.name.as_str()),
    };
    // A user of the member may have made up a name, and administrators read this as advice.
    let is_named = |there: &&StockVolume| VolumeName::parse(&there.name).is_some();
    let later = volumes.iter().filter(is_named).filter(is_later);
    let later: Vec<&str> = later.map(|it| it.name.as_str()).collect();
    let name = view.peers.get(&node)?.hostnames.first()?;
    (!later.is_empty()).then(|| {
        format!(
            "{name} runs the glusterd of GlusterFS and has changed volumes there ({}). Volumes go on as this node knows them, and \
             nothing can be changed here: install this glusterd on {name} again, or remove it here too.",
            quoted(&later.join(", "), NAMES_BYTES_MAX)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::VolumeId;
    use crate::supervise::sample;
    use uuid::Uuid;

    #[test]
    fn later_volumes_of_a_member_with_stocks_daemon_count() {
        let mut volume = sample::volume("v", &["/b"]);
        volume.version = 5;
        let id = volume.id;
        let view = sample::with_other(sample::view(vec![volume]));
        let check = |id: VolumeId, version: u32, is_held: bool| {
            let there =
                StockVolume { name: "told".into(), id, version, bricks: Vec::new(), options: None };
            let why = why_held(&view, sample::OTHER, &[there]);
            assert_eq!(why.is_some_and(|why| why.contains("(told)")), is_held, "{id:?} {version}");
        };
        check(id, 4, false);
        check(id, 5, false);
        check(id, 6, true);
        check(VolumeId(Uuid::from_u128(77)), 1, true);
    }
}
