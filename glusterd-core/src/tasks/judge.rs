//! The elected node judges how the pool is, and writes it down for all.

use super::split_brain::SplitBrainLook;
use crate::health::{
    KeylessMember, LateSnapshot, MisplacedMember, NodeReport, PoolFacts, PoolHealth, ServerFacts,
    Symptom, findings, median_clock_s,
};
use crate::host::Host;
use crate::membership::OwnStore;
use crate::model::{Kind, NodeId, VolumeName};
use crate::store::keys::{HEALTH, REPORTS, node_of};
use crate::store::{Freshness, Store, View};
use coord_api::{
    CoordinatorExt, Key, Leadership, Prefix, PrefixImage, PrefixView, ReadOpts, SpaceKind, Txn,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

/// Written at least so often: who reads it sees that somebody looks, and compares clocks.
const INTERVAL: Duration = Duration::from_secs(60);
/// Several changes come together.
const PAUSE: Duration = Duration::from_millis(200);
/// Of findings, to all nodes together.
const SENT_BYTES_PER_S: f64 = 250_000.0;
const PAUSE_MAX: Duration = Duration::from_secs(10);
const VIEW_TIMEOUT: Duration = Duration::from_secs(10);

/// What the elected node finds out by itself, beside what nodes register.
#[derive(Debug, Default)]
pub struct LeaderObservations {
    pub late: watch::Sender<Vec<LateSnapshot>>,
    pub split_brain: SplitBrainLook,
    /// Names of servers of the coordination service that take no connections.
    pub silent_servers: watch::Sender<Vec<String>>,
    pub misplaced: watch::Sender<Vec<MisplacedMember>>,
    pub lagging: watch::Sender<BTreeSet<NodeId>>,
}

/// Returns when the coordinator's watch has ended, or nothing can be written for now.
///
/// # Errors
/// What the coordinator says.
pub async fn judge(
    store: &Store,
    host: &dyn Host,
    leadership: &Leadership,
    observed: &LeaderObservations,
    own_store: Option<&dyn OwnStore>,
) -> coord_api::Result<()> {
    let coordinator = store.coordinator();
    let key = Key::new(&HEALTH, &store.pool().0.to_string())?;
    let (reports, mut last) = (open_reports(store).await?, last_written(store, &key).await?);
    let (mut changes, mut views) = (reports.follow(), store.subscribe());
    let (mut late, mut silent) = (observed.late.subscribe(), observed.silent_servers.subscribe());
    let mut contradicting = observed.split_brain.found();
    let mut misplaced = observed.misplaced.subscribe();
    let mut lagging = observed.lagging.subscribe();
    loop {
        let view = views.borrow_and_update().view.clone();
        let (now, mut pause) = (host.unix_time_s(), PAUSE);
        if view.freshness == Freshness::Current {
            let service = coordinator.info();
            let reports = read(&reports.image(), &view);
            observed.split_brain.want(healing(&view, &reports));
            let (late, split_brain) =
                (late.borrow_and_update().clone(), contradicting.borrow_and_update().clone());
            let without_key = without_key(own_store, &view).await?;
            let silent = silent.borrow_and_update().clone();
            let misplaced = misplaced.borrow_and_update().clone();
            let lagging = lagging.borrow_and_update().clone();
            let facts = PoolFacts {
                view: &view,
                reports: &reports,
                built_in_store: service.backend == "local",
                in_memory: service.in_memory,
                servers: ServerFacts::of(&service, &silent),
                late: &late,
                split_brain: &split_brain,
                without_key: &without_key,
                misplaced: &misplaced,
                lagging: &lagging,
                with_stock: &store.stock_members.names(&view),
            };
            let found = findings(facts);
            let health = PoolHealth {
                pool_clock_ahead_s: median_clock_s(&reports),
                ..PoolHealth::new(now, view.own_name(), found, &last)
            };
            let is_old = now.abs_diff(last.at) >= INTERVAL.as_secs();
            if is_old || (&health.findings, health.more) != (&last.findings, last.more) {
                let value = serde_json::to_vec(&health).expect("texts and numbers");
                pause = pause_after(value.len(), view.alive.len());
                let txn = leadership.guard(Txn::new().put(&key, value));
                if coordinator.txn(txn).await?.committed().is_none() {
                    return Ok(());
                }
                last = health;
            }
        }
        tokio::select! {
            change = changes.next() => if change.is_none() { return Ok(()) },
            changed = views.changed() => if changed.is_err() { return Ok(()) },
            _ = late.changed() => {}
            _ = silent.changed() => {}
            _ = contradicting.changed() => {}
            _ = misplaced.changed() => {}
            _ = lagging.changed() => {}
            () = sleep(INTERVAL) => {}
        }
        sleep(pause).await;
    }
}

/// Every node is sent all findings at each write. When many nodes come back one after the other, those of the absent ones
/// would be sent anew five times a second.
fn pause_after(bytes: usize, nodes: usize) -> Duration {
    Duration::from_secs_f64(bytes as f64 * nodes as f64 / SENT_BYTES_PER_S).clamp(PAUSE, PAUSE_MAX)
}

async fn open_reports(store: &Store) -> coord_api::Result<PrefixView> {
    // The service may be one that a daemon without this space has begun.
    store.coordinator().ensure_space(&REPORTS, SpaceKind::Ephemeral).await?;
    let all = Prefix::new(&REPORTS, &format!("{}.", store.pool().0))?;
    PrefixView::open(store.coordinator(), &all, VIEW_TIMEOUT).await
}

async fn last_written(store: &Store, key: &Key) -> coord_api::Result<PoolHealth> {
    store.coordinator().ensure_space(&HEALTH, SpaceKind::Persistent).await?;
    let (known, _) = store.coordinator().get(key, ReadOpts::default()).await?;
    Ok(known.and_then(|entry| serde_json::from_slice(&entry.value).ok()).unwrap_or_default())
}

async fn without_key(
    own: Option<&dyn OwnStore>,
    view: &View,
) -> coord_api::Result<Vec<KeylessMember>> {
    match own.filter(|_| view.others().next().is_some()) {
        Some(own) => Ok(KeylessMember::all(&own.admitted().await?, view)),
        None => Ok(Vec::new()),
    }
}

/// Volumes whose copies may contradict each other: files of theirs wait to be healed.
fn healing(view: &View, reports: &BTreeMap<NodeId, NodeReport>) -> BTreeSet<VolumeName> {
    let symptoms = reports.values().flat_map(|report| &report.symptoms);
    let waiting = symptoms.filter_map(|symptom| match symptom {
        Symptom::ToHeal { volume, .. } => view.volumes.get(volume.as_str()),
        _ => None,
    });
    let mirrored =
        waiting.filter(|volume| volume.is_started() && volume.layout.kind == Kind::Replicate);
    mirrored.map(|volume| volume.name.clone()).collect()
}

/// What members register; one that cannot be read says nothing.
fn read(image: &PrefixImage, view: &View) -> BTreeMap<NodeId, NodeReport> {
    let is_member = |node: &NodeId| *node == view.me || view.peers.contains_key(node);
    let read = |entry: &coord_api::Entry| {
        let node = node_of(&entry.key).filter(is_member)?;
        Some((node, serde_json::from_slice(&entry.value).ok()?))
    };
    image.entries().filter_map(read).collect()
}
