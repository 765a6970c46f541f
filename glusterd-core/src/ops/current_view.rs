//! The view from which a command is planned, and how long it is waited for.

use super::command::{Access, Operation};
use super::engine::Engine;
use super::node::CATCH_UP;
use super::refusals::{behind, not_ready, unreachable};
use crate::membership::settled_view;
use crate::model::Refusal;
use crate::store::{Freshness, Readiness, VersionedView, View};
use coord_api::{Health, Revision};
use std::time::Duration;
use tokio::time::Instant;

/// Finding the other nodes of a pool and coming together with them takes less.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(45);
/// An event takes milliseconds.
const NEWER_VIEW_TIMEOUT: Duration = Duration::from_secs(5);
/// Losing a leader and finding another one takes less, on every service.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// A node has noticed within this time that the service is gone.
const OUTAGE_NOTICED: Duration = Duration::from_secs(8);

impl Engine {
    /// A view from which the configuration may be changed. A node that was detached while it was down is about to begin a new pool,
    /// and would leave the change behind in its former one.
    pub(super) async fn changeable(
        &self,
        versioned: VersionedView,
        until: Instant,
    ) -> Result<VersionedView, Refusal> {
        let versioned = self.writable(versioned, until).await?;
        let Some(own) = self.nodes.local.own_store.as_deref().filter(|own| own.was_removed())
        else {
            return Ok(versioned);
        };
        settled_view(&self.store, Some(own), Instant::now()).await;
        if own.was_removed() {
            return Err(not_ready());
        }
        self.writable(self.store.versioned_view(), until).await
    }

    /// A current view of a node that is ready. Reads may show all there is where nothing can be written any more.
    async fn writable(
        &self,
        mut versioned: VersionedView,
        until: Instant,
    ) -> Result<VersionedView, Refusal> {
        if self.waited_until_ready(until).await? {
            versioned = self.store.versioned_view();
        }
        if versioned.view.freshness == Freshness::Current && self.store.away_for().is_none() {
            return Ok(versioned);
        }
        let mut current = self.current_again(until).await;
        // The service may be back while the files are still compared with it, or have led to a hold.
        if current.is_none()
            && self.store.away_for().is_none()
            && self.waited_until_ready(until).await?
        {
            current = self.current_again(until).await;
        }
        current.ok_or_else(|| unreachable(self.away()))
    }

    /// `false`: the node was ready, or the coordination service is out of reach. Refuses the command if
    /// the configuration must not be changed.
    async fn waited_until_ready(&self, until: Instant) -> Result<bool, Refusal> {
        let mut readiness = self.store.readiness();
        let until = until.min(Instant::now() + COMPARISON_TIMEOUT);
        let mut waited = false;
        loop {
            match &*readiness.borrow_and_update() {
                Readiness::Ready => return Ok(waited),
                Readiness::Held(why) => return Err(Refusal::staged(why.to_string())),
                Readiness::Comparing if self.store.away_for().is_some() => return Ok(waited),
                Readiness::Comparing => waited = true,
            }
            if tokio::time::timeout_at(until, readiness.changed()).await.is_err() {
                let away = self.away();
                return Err(if away.why.is_some() { unreachable(away) } else { not_ready() });
            }
        }
    }

    /// `None`: the view that this node has is the newest that can be had.
    ///
    /// # Errors
    /// The command is a change, and the view lacks another one. A plan that finds nothing to commit has no guard that would show it.
    pub(super) async fn first_view(
        &self,
        op: &dyn Operation,
        until: Instant,
    ) -> Result<Option<VersionedView>, Refusal> {
        if op.is_continuation() {
            return Ok(None);
        }
        let newest = self.caught_up(until).await;
        let seems_well = || {
            self.store.away_for().is_none() && *self.store.readiness().borrow() == Readiness::Ready
        };
        if newest.is_some() || !seems_well() || !matches!(op.access(), Access::Change(_)) {
            return Ok(newest);
        }
        // The service may be going. A change that was sent now would have an unknown outcome, and be looked for for a minute.
        let patience = || until.saturating_duration_since(Instant::now()).min(OUTAGE_NOTICED);
        let Ok(last) = self.store.last_change(patience()).await else { return Ok(None) };
        match self.store.wait_for(last, patience()).await {
            None if seems_well() && self.store.view().revision < last.0 => Err(behind()),
            newest => Ok(newest),
        }
    }

    /// With what commands on other nodes have done. A service that cannot say is not waited for long.
    pub(super) async fn caught_up(&self, until: Instant) -> Option<VersionedView> {
        let left = until.saturating_duration_since(Instant::now());
        self.store.caught_up(left.min(CATCH_UP)).await
    }

    /// A service that has just gone may be choosing another leader; one that is away longer is not
    /// waited for.
    pub(super) async fn current_again(&self, until: Instant) -> Option<VersionedView> {
        let left = ELECTION_TIMEOUT.checked_sub(self.store.away_for().unwrap_or_default())?;
        let until = until.min(Instant::now() + left);
        let mut health = self.store.coordinator().health();
        let well = health.wait_for(|health| *health == Health::Ok);
        tokio::time::timeout_at(until, well).await.ok()?.ok()?;
        self.store.wait_for(Revision(0), until.saturating_duration_since(Instant::now())).await
    }

    /// Waits for the view that made a commit fail; its event may still be on the way. Not for long:
    /// a conflict that no view explains is tried again.
    pub(super) async fn newer_than(&self, versioned: &VersionedView, until: Instant) {
        let is_newer = |now: &View| now.revision > versioned.view.revision;
        let until = until.min(Instant::now() + NEWER_VIEW_TIMEOUT);
        let _either_way_the_plan_is_made_anew = self.store.shows(until, is_newer).await;
    }
}
