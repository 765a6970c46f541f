//! A coordination service that was restored from a backup of its own has an earlier state of the pool.
//!
//! It lacks members, options, volumes and deletions then, and nothing in its records says so. Its revisions do: that of
//! the pool's last change is lower than one that the node has seen, or that of one node's last change is. See docs/decisions/0130. After a restore by this daemon, or a
//! forced quorum, the generation's record says which changes are lacking. See docs/decisions/0138.
//! The built-in store goes back with the machines of its masters. See docs/decisions/0163.

use super::generation::LastChange;
use super::history::RESERVED_OPS;
use super::keys::{Pool, node_of};
use super::live::Store;
use super::readiness::{HoldCause, Readiness};
use super::transfer::generation;
use super::view_builder::{VersionedView, ViewBuilder};
use crate::model::NodeId;
use coord_api::{CoordinatorExt, Key, ReadOpts, Txn};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use uuid::Uuid;

/// Pause after a check that the store has not answered.
const CHECK_PAUSE: Duration = Duration::from_millis(500);

const HELD: &str = "The coordination service was set back to an earlier state of the pool, or is a copy that has gone on from one. \
                    Volumes go on as this node knows them, and nothing can be changed here. Restart glusterd on all nodes: then 'glusterd \
                    coordinator keep' on this one shows the differences, and decides.";
const LACKS_UNVERSIONED: &str = "The pool was restored, or forced to go on, without changes that this node knows: its options, \
                                 limits of quota, replication sessions or snapshots differ. Volumes go on as this node knows them, and nothing can be \
                                 changed here. Restart glusterd here: then 'glusterd coordinator keep' shows the differences, and decides.";
const LOST_RECORDS: &str = "Records of the pool have been deleted in the coordination service, and not by a glusterd. Volumes go on as \
                            this node knows them, and nothing can be changed here. Restart glusterd on one node, answer what 'glusterd \
                            coordinator keep' asks there, then restart it on the others.";

/// Whether members or the pool's options have gone without a change of the pool, which would have raised its revision. A node that is
/// alone and has no volumes gives up its pool when it is probed. Volumes that have gone are kept one by one (`ops/kept.rs`).
fn has_lost_records(seen: &VersionedView, next: &VersionedView) -> bool {
    let (pool, view) = (seen.pool, &seen.view);
    let is_in_use = view.others().next().is_some() || !view.volumes.is_empty();
    let is_lost = |key: Key| seen.versions.contains_key(&key) && !next.versions.contains_key(&key);
    let (before, now) = (&seen.last_change, &next.last_change);
    // Most views differ only in who is up, and share their versions.
    !Arc::ptr_eq(&seen.versions, &next.versions)
        && is_in_use
        && now.revision <= before.revision
        && now.generation.number <= before.generation.number
        && view.peers.keys().map(|node| pool.peer(*node)).chain([pool.global()]).any(is_lost)
}

/// Finds out after each gap in a watch whether the built-in store still has the last change that the node has followed. The watch
/// does not tell: it waits until the store has its revision again, and goes on from there.
pub(super) struct GapCheck {
    store: Arc<Store>,
    pool: Pool,
    /// The change that has yet to be found.
    sought: Option<LastChange>,
    /// It is kept here, so that it goes on when events of the watch come in between.
    running: Option<BoxFuture<'static, coord_api::Result<bool>>>,
}

impl GapCheck {
    /// The beginning of a watch is a gap too.
    pub(super) fn new(store: Arc<Store>, pool: Pool) -> GapCheck {
        let mut check = GapCheck { store, pool, sought: None, running: None };
        check.note_gap();
        check
    }

    pub(super) fn note_gap(&mut self) {
        let seen = self.store.followed().borrow().clone();
        let is_sought = seen.pool == self.pool && seen.last_change.own_store.is_some();
        self.sought = self.sought.or(is_sought.then_some(seen.last_change));
        self.begin(Duration::ZERO);
    }

    fn begin(&mut self, pause: Duration) {
        let (store, pool) = (self.store.clone(), self.pool);
        let check = async move |sought: LastChange| {
            if !pause.is_zero() {
                sleep(pause).await;
            }
            store.lacks_change(pool, &sought).await
        };
        self.running = self.sought.map(|sought| async move { check(sought).await }.boxed());
    }

    /// Whether the `records` that the watch has told may be followed. Masters without a quorum cannot be checked, so they count
    /// only for who is up.
    pub(super) fn permits_following(&self, records: &ViewBuilder) -> bool {
        self.sought.is_none_or(|sought| {
            sought.revision == records.last_change() && self.store.away_for().is_some()
        })
    }

    /// Completes when the answer of [`GapCheck::permits_following`] may have changed, and holds the node first if the change is lacking.
    /// It may be dropped.
    pub(super) async fn changed(&mut self) {
        let was_away = self.store.away_for().is_some();
        loop {
            let Some(running) = &mut self.running else { return std::future::pending().await };
            if let Ok(is_lacking) = running.await {
                if is_lacking {
                    self.store.hold_until_restart(HELD);
                }
                self.sought = None;
            }
            self.begin(CHECK_PAUSE);
            if self.sought.is_none() || self.store.away_for().is_some() != was_away {
                return;
            }
        }
    }
}

impl Store {
    /// The id of the built-in store; `None` with another service.
    pub fn own_store_id(&self) -> Option<Uuid> {
        let info = self.coordinator().info();
        (info.backend == "local").then(|| Uuid::from_bytes(info.cluster_id.0))
    }

    /// Whether the service was set back behind a change of `pool` that this node has `seen` there.
    ///
    /// # Errors
    /// The service cannot be read.
    pub async fn lacks_change(&self, pool: Pool, seen: &LastChange) -> coord_api::Result<bool> {
        let is_same_store = || self.own_store_id().is_none_or(|id| Some(id) == seen.own_store);
        if !is_same_store() {
            return Ok(false);
        }
        let modified = async |key: Option<Key>| -> coord_api::Result<u64> {
            let Some(key) = key else { return Ok(0) };
            let (entry, _) = self.coordinator().get(&key, ReadOpts::default()).await?;
            Ok(entry.map_or(0, |entry| entry.modified.0))
        };
        let (there, revision, of_its_node) = tokio::try_join!(
            generation(&**self.coordinator(), pool),
            modified(Some(pool.changed())),
            modified(seen.by.map(|by| pool.changed_by(NodeId(by.node)))),
        )?;
        let last = LastChange { revision, ..*seen };
        // Another generation is judged by itself: it may be that of a service which the pool has left.
        Ok(there.is == seen.generation
            && (last.is_before(seen) || last.is_apart_from(seen, of_its_node))
            && is_same_store())
    }

    /// The change, with the record that says who has made it if there is room: a change is never refused for that.
    pub(super) fn with_writer(&self, txn: Txn) -> Txn {
        let has_room = txn.ops.len() + RESERVED_OPS < self.coordinator().info().limits.txn_ops;
        match has_room {
            true => txn.put(&self.pool().changed_by(self.membership().borrow().node), "{}"),
            false => txn,
        }
    }

    /// Whether the service has a session of this member now; `None` if it does not say so within `at_most`.
    pub async fn has_session(&self, node: NodeId, at_most: Duration) -> Option<bool> {
        if self.away_for().is_some() {
            return None;
        }
        let opts = ReadOpts { timeout: Some(at_most), ..ReadOpts::default() };
        let sessions = self.coordinator().list(&self.pool().alive_prefix(), opts).await.ok()?;
        Some(sessions.entries.iter().any(|entry| node_of(&entry.key) == Some(node)))
    }

    /// Whether nothing else than this cause keeps the node from changing the configuration.
    pub fn is_ready_but_for(&self, cause: HoldCause) -> bool {
        let causes = self.readiness_causes.lock();
        causes.compared == Readiness::Ready && causes.holds.keys().all(|held| *held == cause)
    }

    /// Whether the service has records of the pool that this node cannot read.
    pub fn lacks_records(&self) -> bool {
        self.holds().contains(&HoldCause::Unreadable)
    }

    /// Whether this node has found the service set back since it started.
    pub fn is_set_back(&self) -> bool {
        self.holds().contains(&HoldCause::SetBack)
    }

    /// Holds the node if `next`, which is about to be published, lacks changes that the node has followed.
    pub(super) fn hold_if_lacking(&self, next: &VersionedView, records: &ViewBuilder) {
        let seen = self.followed().borrow().clone();
        if seen.pool != next.pool {
            return;
        }
        let (last, seen_last) = (&next.last_change, &seen.last_change);
        let of_its_node = seen_last.by.map_or(0, |by| records.last_change_of(by.node));
        if last.is_before(seen_last) || last.is_apart_from(seen_last, of_its_node) {
            self.hold_as_set_back();
        }
        if self.own_store_id().is_none() && has_lost_records(&seen, next) {
            self.hold_until_restart(LOST_RECORDS);
        }
        if let Some(url) = &records.generation().moved_to {
            self.hold_until_restart(&format!(
                "The pool's configuration has moved to {url} while this daemon ran. Volumes go on as this node knows them, and nothing \
                 can be changed here. Set '[coordinator] url' to that service, and restart glusterd."
            ));
        }
        if records.generation().lacks_unversioned(&next.view, seen_last, &seen.view) {
            self.hold_until_restart(LACKS_UNVERSIONED);
        }
    }

    /// For what a watch has told. With the built-in store that may be of another store, so [`GapCheck`] decides.
    pub(super) fn hold_as_set_back(&self) {
        if self.own_store_id().is_none() {
            self.hold_until_restart(HELD);
        }
    }

    /// Has to come before the earlier state is published. A node that still compares its files finds it by itself.
    fn hold_until_restart(&self, why: &str) {
        let has_compared = self.readiness_causes.lock().compared == Readiness::Ready;
        if has_compared && !self.is_set_back() {
            tracing::error!("{why}");
            self.set_hold(HoldCause::SetBack, Some(why.into()));
        }
    }
}
