//! Waiting, with a bound, until the view shows something.

use super::live::Store;
use super::view::{Freshness, View};
use super::view_builder::VersionedView;
use coord_api::Revision;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

impl Store {
    /// Waits until a view with a live watch, at `revision` or later, is published.
    pub async fn wait_for(&self, revision: Revision, at_most: Duration) -> Option<VersionedView> {
        reached(self.subscribe(), revision, at_most).await
    }

    /// Completes with the reason once this node is held; no later view is published then.
    pub async fn held(&self) -> String {
        let mut readiness = self.readiness();
        let held = readiness.wait_for(|it| it.why_held().is_some()).await;
        held.expect("the store has the sender").why_held().unwrap_or_default()
    }

    /// What the service has, at `revision` or later, whether or not this node goes by it yet.
    pub async fn followed_to(
        &self,
        revision: Revision,
        at_most: Duration,
    ) -> Option<VersionedView> {
        reached(self.followed(), revision, at_most).await
    }

    /// Waits for a view that `is_so`, current or not; `false`: none has come by `until`.
    pub async fn shows(&self, until: Instant, is_so: impl Fn(&View) -> bool) -> bool {
        let mut views = self.subscribe();
        timeout_at(until, views.wait_for(|versioned| is_so(&versioned.view))).await.is_ok()
    }
}

async fn reached(
    mut views: watch::Receiver<VersionedView>,
    revision: Revision,
    at_most: Duration,
) -> Option<VersionedView> {
    let is_there =
        |view: &View| view.freshness == Freshness::Current && view.revision >= revision.0;
    Some(timeout(at_most, views.wait_for(|now| is_there(&now.view))).await.ok()?.ok()?.clone())
}
