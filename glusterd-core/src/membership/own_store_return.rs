//! Goes home: a node that was sent away, or was invited and never taken in, does not stay in the
//! store of others. One that was taken out while it was away begins anew.
//!
//! It looks at where it is whenever that changes; doing it twice is harmless.

use super::own_store::{OwnStore, carried_records, carried_while_alone, is_free};
use crate::store::{Freshness, Pool, PoolMembership, Store, VersionedView};
use coord_api::{CarriedRecords, Txn};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use uuid::Uuid;

/// Between invitation and being taken in there are a few round trips.
const TAKEN_IN: Duration = Duration::from_secs(60);
/// Whoever has invited a node and never answered since had no pool for it, or has none any more.
const NEVER_ANSWERED: Duration = Duration::from_secs(600);
/// A node's own record and the peers of its pool come one after the other.
const RECORDS: Duration = Duration::from_millis(300);
const RETRY: Duration = Duration::from_secs(1);
/// A node has gone to another store or pool by then, and its view has followed.
const SETTLING: Duration = Duration::from_secs(5);
const LOOK_AGAIN: Duration = Duration::from_millis(5);

/// Runs for ever. `was`: the pool this node was in when it started. `forget`: lets go of what it has had in a pool that has
/// taken it out.
pub async fn return_to_own_store(
    store: Arc<Store>,
    own: Arc<dyn OwnStore>,
    mut was: Pool,
    forget: impl Fn(),
) {
    let mut views = store.subscribe();
    loop {
        let versioned = views.borrow_and_update().clone();
        if own.was_removed() && versioned.view.freshness == Freshness::Current {
            forget();
            match settle_alone(&store, &*own).await {
                Ok(pool) => was = pool,
                Err(error) => {
                    tracing::warn!(%error, "this node has no pool of its own yet");
                    tokio::time::sleep(RETRY).await;
                }
            }
            continue;
        }
        if is_between_stores(&versioned) && own.has_joined() {
            let answered = |now: &VersionedView| !is_between_stores(now);
            let answered = tokio::time::timeout(NEVER_ANSWERED, views.wait_for(answered)).await;
            match answered.map(|seen| seen.is_ok()) {
                Ok(true) => {}
                Ok(false) => return,
                // A node that is held shows its files, whatever the store answers.
                Err(_) if !is_between_stores(&store.followed().borrow()) => {}
                Err(_) => abandon(&*own).await,
            }
            continue;
        }
        let pause = match look(&versioned, &mut was) {
            Look::Company => None,
            Look::SentAway => Some(RECORDS),
            Look::Alone if own.has_joined() => Some(TAKEN_IN),
            Look::Alone => None,
        };
        let Some(pause) = pause else {
            if !await_news(&mut views, &versioned).await {
                return;
            }
            continue;
        };
        let company = views.wait_for(|now| !is_free(&now.view) || now.pool != versioned.pool);
        if tokio::time::timeout(pause, company).await.is_ok() {
            continue;
        }
        let versioned = store.versioned_view();
        let place = *store.membership().borrow();
        let Some(carried) = if_surely_alone(&store, &versioned, place).await else {
            tokio::time::sleep(RETRY).await;
            continue;
        };
        match own.leave(carried).await {
            Ok(true) => tracing::info!("this node is alone in a store of its own"),
            Ok(false) => {}
            Err(error) => {
                tracing::warn!(%error, "this node cannot leave the store of its former pool yet");
                tokio::time::sleep(RETRY).await;
                continue;
            }
        }
        was = place.pool;
    }
}

/// Waits for another view than `seen`; `false`: the store is closed. A node that follows an invitation has joined a moment after it
/// has left its store, which no view tells if the masters do not answer. So that state is looked at again.
async fn await_news(views: &mut watch::Receiver<VersionedView>, seen: &VersionedView) -> bool {
    tokio::select! {
        changed = views.changed() => changed.is_ok(),
        () = tokio::time::sleep(RETRY), if is_between_stores(seen) => true,
    }
}

/// Whether the node has neither peers nor volumes, nor an answer of its store.
fn is_between_stores(seen: &VersionedView) -> bool {
    seen.view.freshness != Freshness::Current && is_free(&seen.view)
}

/// What the node takes along, if it is alone. Asks the store as well: leaving cannot be taken back, and the view may lag behind a probe.
async fn if_surely_alone(
    store: &Store,
    seen: &VersionedView,
    place: PoolMembership,
) -> Option<CarriedRecords> {
    if seen.view.freshness != Freshness::Current || !is_free(&seen.view) || seen.pool != place.pool
    {
        return None;
    }
    let carried = carried_while_alone(store, place, &seen.view.global).await.ok()?;
    carried.unchanged.is_some().then_some(carried)
}

async fn abandon(own: &dyn OwnStore) {
    match own.abandon().await {
        Ok(()) => tracing::warn!(
            "the pool that this node was invited into has not answered for ten minutes: it begins one of its \
             own, and can be probed again"
        ),
        Err(error) => {
            tracing::warn!(%error, "this node cannot leave a pool that does not answer");
            tokio::time::sleep(RETRY).await;
        }
    }
}

/// Begins a pool of its own in a store that holds nothing yet.
async fn settle_alone(store: &Store, own: &dyn OwnStore) -> coord_api::Result<Pool> {
    let pool = Pool(Uuid::new_v4());
    let (node, cluster) = (store.membership().borrow().node, store.coordinator().info().cluster_id);
    let carried = carried_records(cluster, PoolMembership { node, pool }, &store.view().global);
    let txn =
        carried.records.iter().fold(Txn::new(), |txn, (key, value)| txn.put(key, value.clone()));
    store.coordinator().txn(txn).await?;
    // Until the node has heard of its new pool, only the note of the removal says that its view does not count.
    let mut place = store.membership();
    drop(tokio::time::timeout(SETTLING, place.wait_for(|place| place.pool == pool)).await);
    own.forget_removal()?;
    tracing::info!("this node is alone in a pool of its own");
    Ok(pool)
}

/// The view, once it is that of this node's own pool; five seconds after `since`, the view as it is. A node that was detached first goes to a new
/// store, and begins a new pool there if it was down meanwhile: its view is out of date for a moment after each step.
pub async fn settled_view(
    store: &Store,
    own: Option<&dyn OwnStore>,
    since: Instant,
) -> VersionedView {
    let until = since + SETTLING;
    loop {
        // In this order, each look finds a step that the one before it has missed.
        let versioned = store.followed().borrow().clone();
        let is_on_its_way = own.is_some_and(|own| {
            own.was_removed() || is_free(&versioned.view) && store.away_for().is_some()
        });
        let is_current = versioned.view.freshness == Freshness::Current;
        if is_current && !is_on_its_way && versioned.pool == store.pool() || Instant::now() >= until
        {
            return versioned;
        }
        tokio::time::sleep(LOOK_AGAIN).await;
    }
}

enum Look {
    Company,
    /// Alone in another pool than the one it had company in.
    SentAway,
    Alone,
}

fn look(versioned: &VersionedView, was: &mut Pool) -> Look {
    match (versioned.view.freshness == Freshness::Current, is_free(&versioned.view)) {
        (false, _) => Look::Company,
        (true, false) => {
            *was = versioned.pool;
            Look::Company
        }
        (true, true) if versioned.pool != *was => Look::SentAway,
        (true, true) => Look::Alone,
    }
}
