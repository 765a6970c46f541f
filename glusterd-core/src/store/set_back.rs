//! A coordination service that was restored from a backup of its own has an earlier state of the pool.
//!
//! It lacks members, options, volumes and deletions then, and nothing in its records says so. Its revisions do: that of
//! the pool's last change is lower than one that the node has seen, or that of one node's last change is. See docs/decisions/0130. After a restore by this daemon, or a
//! forced quorum, the generation's record says which changes are lacking. See docs/decisions/0138.

use super::history::RESERVED_OPS;
use super::keys::node_of;
use super::live::Store;
use super::readiness::{HoldCause, Readiness};
use super::view_builder::{VersionedView, ViewBuilder};
use crate::model::NodeId;
use coord_api::{CoordinatorExt, ReadOpts, Txn};
use std::time::Duration;

const HELD: &str = "The coordination service was set back to an earlier state of the pool, or is a copy that has gone on from one. \
                    Volumes go on as this node knows them, and nothing can be changed here. Restart glusterd on all nodes: then 'glusterd \
                    coordinator keep' on one of them shows the differences, and decides.";
const LACKS_UNVERSIONED: &str = "The pool was restored, or forced to go on, without changes that this node knows: its options, \
                                 limits of quota, replication sessions or snapshots differ. Volumes go on as this node knows them, and nothing can be \
                                 changed here. Restart glusterd here: then 'glusterd coordinator keep' shows the differences, and decides.";

impl Store {
    /// Whether the service's revisions never go back by themselves. A master of the built-in store that has just started
    /// may be behind.
    pub fn has_steady_revisions(&self) -> bool {
        self.coordinator().info().backend != "local"
    }

    /// The change, with the record that says who has made it if there is room: a change is never refused for that.
    pub(super) fn with_writer(&self, txn: Txn) -> Txn {
        let has_room = txn.ops.len() + RESERVED_OPS < self.coordinator().info().limits.txn_ops;
        match has_room && self.has_steady_revisions() {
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
        if records.generation().lacks_unversioned(&next.view, seen_last, &seen.view) {
            self.hold_until_restart(LACKS_UNVERSIONED);
        }
    }

    pub(super) fn hold_as_set_back(&self) {
        if self.has_steady_revisions() {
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
