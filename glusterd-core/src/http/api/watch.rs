//! Changes of the pool as server-sent events: first how everything is, then what has changed.
//!
//! An event's id is its revision and a hash of what no revision counts: nodes and findings. Who comes back with the last
//! one it has heard (`Last-Event-ID`) gets everything again if something has changed since, and nothing if not.

use super::model::{NodeInfoRow, ShownVolume, nodes};
use crate::health::PoolHealth;
use crate::http::access::{Caller, ShownToken};
use crate::http::context::HttpContext;
use crate::http::problem::Problems;
use crate::store::{Freshness, VersionedView, View};
use axum::Extension;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use futures_util::Stream;
use parking_lot::Mutex;
use serde::Serialize;
use std::collections::HashMap;
use std::convert::Infallible;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use utoipa::ToSchema;

/// For more of them others give way; browsers come back by themselves.
const WATCHERS_MAX: usize = 64;
/// Changes that come together are one event.
const PAUSE: Duration = Duration::from_millis(100);

/// In the order in which they came.
static WATCHERS: Mutex<Vec<(Caller, CancellationToken)>> = Mutex::new(Vec::new());

/// A watcher's place, until it is dropped or somebody else needs it.
struct WatchPlace(CancellationToken);

impl WatchPlace {
    /// If need be that of the oldest watcher of the caller with the most.
    fn take(caller: Caller) -> WatchPlace {
        let mut watchers = WATCHERS.lock();
        if watchers.len() >= WATCHERS_MAX {
            let gives = oldest_of_most(&watchers);
            watchers.remove(gives).1.cancel();
        }
        let end = CancellationToken::new();
        watchers.push((caller, end.clone()));
        WatchPlace(end)
    }
}

/// The place of the first watcher whose caller has as many as any.
fn oldest_of_most(watchers: &[(Caller, CancellationToken)]) -> usize {
    let mut counts: HashMap<&Caller, usize> = HashMap::new();
    watchers.iter().for_each(|(caller, _)| *counts.entry(caller).or_default() += 1);
    let most = counts.values().max().copied();
    watchers.iter().position(|(caller, _)| counts.get(caller).copied() == most).unwrap_or(0)
}

impl Drop for WatchPlace {
    fn drop(&mut self) {
        self.0.cancel();
        WATCHERS.lock().retain(|(_, end)| !end.is_cancelled());
    }
}

/// What has changed. Parts that have not are null.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct PoolChange {
    revision: u64,
    /// This is everything: what is not in it is gone.
    complete: bool,
    volumes: Vec<ShownVolume>,
    /// Names of volumes that are gone.
    deleted: Vec<String>,
    nodes: Option<Vec<NodeInfoRow>>,
    health: Option<PoolHealth>,
}

struct PoolWatcher {
    context: HttpContext,
    views: watch::Receiver<VersionedView>,
    judged: watch::Receiver<Arc<PoolHealth>>,
    /// What was told last; `None`: nothing yet.
    told: Option<(Arc<View>, PoolHealth)>,
    place: WatchPlace,
    token: ShownToken,
}

/// Changes as they happen, as server-sent events of type PoolChange
#[utoipa::path(get, path = "/watch", tag = "pool", operation_id = "watch",
    params(("Last-Event-ID" = Option<String>, Header, description = "The id of the event heard last")),
    responses((status = 200, body = PoolChange, content_type = "text/event-stream", description = "A stream that stays open"), Problems))]
pub async fn watch(
    State(context): State<HttpContext>,
    Extension(caller): Extension<Caller>,
    Extension(token): Extension<ShownToken>,
    headers: HeaderMap,
) -> Sse<impl Stream<Item = Result<Event, Infallible>>> {
    let place = WatchPlace::take(caller);
    let heard = headers.get("last-event-id").and_then(|id| id.to_str().ok());
    let (view, health) = (context.store.view(), context.pool_health());
    // What this node has read from its files may have changed without a revision.
    let is_known =
        view.freshness == Freshness::Current && heard == Some(&*event_id(&view, &health));
    let told = is_known.then_some((view, health));
    let (views, judged) = (context.store.subscribe(), context.health.subscribe());
    let watcher = PoolWatcher { context, views, judged, told, place, token };
    let events = futures_util::stream::unfold(watcher, |mut watcher| async move {
        let change = watcher.next().await?;
        let id = watcher.told.as_ref().map(|(view, health)| event_id(view, health));
        let event = Event::default().id(id.unwrap_or_default()).json_data(change);
        Some((Ok(event.unwrap_or_default()), watcher))
    });
    Sse::new(events).keep_alive(KeepAlive::default())
}

/// Of what is told: a revision alone does not count who is up, nor what was found.
fn event_id(view: &View, health: &PoolHealth) -> String {
    let uncounted = (nodes(view), &health.findings, health.more, health.at == 0);
    let mut hasher = DefaultHasher::new();
    serde_json::to_vec(&uncounted).expect("texts and numbers").hash(&mut hasher);
    format!("{}-{:016x}", view.revision, hasher.finish())
}

impl PoolWatcher {
    /// `None`: the daemon stops, somebody else needs the place, or the token was taken back.
    async fn next(&mut self) -> Option<PoolChange> {
        loop {
            let view = self.views.borrow_and_update().view.clone();
            self.judged.mark_unchanged();
            let health = self.context.pool_health();
            let change =
                change(self.told.as_ref().map(|(old, told)| (&**old, told)), &view, &health);
            self.told = Some((view, health));
            if change.is_some() {
                return if self.token.still_holds().await { change } else { None };
            }
            tokio::select! {
                changed = self.views.changed() => changed.ok()?,
                changed = self.judged.changed() => changed.ok()?,
                () = self.place.0.cancelled() => return None,
            }
            sleep(PAUSE).await;
        }
    }
}

/// From what was told to what is now; `None`: nothing that anybody would see.
fn change(
    told: Option<(&View, &PoolHealth)>,
    view: &View,
    health: &PoolHealth,
) -> Option<PoolChange> {
    let Some((old, told)) = told else {
        return Some(PoolChange {
            revision: view.revision,
            complete: true,
            volumes: view.volumes.values().map(|volume| ShownVolume::of(volume)).collect(),
            deleted: Vec::new(),
            nodes: Some(nodes(view)),
            health: Some(health.clone()),
        });
    };
    let is_same = |name, volume| {
        let known = old.volumes.get(name);
        known.is_some_and(|known| Arc::ptr_eq(known, volume) || known == volume)
    };
    let changed = view.volumes.iter().filter(|(name, volume)| !is_same(*name, *volume));
    let gone = old.volumes.keys().filter(|name| !view.volumes.contains_key(*name));
    let nodes_now = nodes(view);
    let change = PoolChange {
        revision: view.revision,
        complete: false,
        volumes: changed.map(|(_, volume)| ShownVolume::of(volume)).collect(),
        deleted: gone.map(ToString::to_string).collect(),
        nodes: (nodes(old) != nodes_now).then_some(nodes_now),
        health: (!is_same_health(told, health)).then(|| health.clone()),
    };
    let is_empty = change.volumes.is_empty()
        && change.deleted.is_empty()
        && change.nodes.is_none()
        && change.health.is_none();
    (!is_empty).then_some(change)
}

/// That somebody looks for the first time is news, too; that he has looked again is none.
fn is_same_health(told: &PoolHealth, now: &PoolHealth) -> bool {
    (&told.findings, told.more, told.at == 0) == (&now.findings, now.more, now.at == 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::Finding;
    use crate::supervise::sample::{OTHER, view, volume, with_other};

    /// A connection that is lost for a moment hides neither a node's end nor a finding.
    #[test]
    fn what_no_revision_counts_is_another_event() {
        let (old, well) = (with_other(view(vec![])), PoolHealth::default());
        let mut up = old.clone();
        up.alive.insert(OTHER);
        let ill = PoolHealth { findings: vec![Finding::default()], ..PoolHealth::default() };
        let id = event_id(&old, &well);
        assert_eq!(id, event_id(&old.clone(), &well));
        assert!(id != event_id(&up, &well) && id != event_id(&old, &ill));
    }

    #[test]
    fn only_what_has_changed_is_told() {
        let well = PoolHealth::default();
        let old = with_other(view(vec![volume("a", &["/a"]), volume("b", &["/b"])]));
        let all = change(None, &old, &well).unwrap();
        assert!(all.complete && all.volumes.len() == 2 && all.nodes.is_some());
        let later = View { revision: 9, ..old.clone() };
        assert!(change(Some((&old, &well)), &later, &well).is_none());
        let worse = PoolHealth { more: 1, ..well.clone() };
        assert!(change(Some((&old, &well)), &later, &worse).is_some());
        let mut set = volume("a", &["/a"]);
        set.options.set("k", "v");
        let mut now = with_other(view(vec![set]));
        now.alive.insert(OTHER);
        let told = change(Some((&old, &well)), &now, &well).unwrap();
        let names: Vec<&str> = told.volumes.iter().map(|volume| &*volume.name).collect();
        assert_eq!((names, told.deleted), (vec!["a"], vec!["b".to_owned()]));
        assert!(told.nodes.is_some() && told.health.is_none() && !told.complete);
        let judged = PoolHealth { at: 7, ..PoolHealth::default() };
        assert!(change(Some((&old, &well)), &old, &judged).unwrap().health.is_some());
        let again = PoolHealth { at: 8, ..PoolHealth::default() };
        assert!(change(Some((&old, &judged)), &old, &again).is_none());
        let ill = PoolHealth { findings: vec![Finding::default()], ..PoolHealth::default() };
        assert!(change(Some((&old, &well)), &old, &ill).unwrap().health.is_some());
    }
}
