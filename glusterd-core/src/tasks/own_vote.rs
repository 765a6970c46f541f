//! A node that takes part in the pool counts for server quorum again, whatever stock's daemon or a lost file has said of it.

use crate::model::Global;
use crate::store::{Edit, Freshness, Store, VersionedView};
use std::sync::Arc;
use std::time::Duration;

/// After each attempt: the view has to follow, or the service to come back.
const PAUSE: Duration = Duration::from_secs(1);

/// Takes this node out of [`Global::without_vote`] whenever it is there. Runs until the daemon ends.
pub async fn keep_own_vote(store: Arc<Store>) {
    let mut views = store.subscribe();
    let is_due = |VersionedView { view, .. }: &VersionedView| {
        view.freshness == Freshness::Current && view.global.without_vote.contains(&view.me)
    };
    while let Ok(versioned) = views.wait_for(is_due).await.map(|it| it.clone()) {
        let mut global = Global::clone(&versioned.view.global);
        global.without_vote.remove(&versioned.view.me);
        if let Err(error) = store.commit(&versioned, &[Edit::PutGlobal(global)]).await {
            tracing::debug!(%error, "this node is still noted as one without a vote");
        }
        tokio::time::sleep(PAUSE).await;
    }
}
