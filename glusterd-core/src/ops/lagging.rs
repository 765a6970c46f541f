//! Members that keep their sessions and get no changes, as behind a link that drops large packets. They cannot register that themselves,
//! so the elected node asks them directly.

use super::node::LocalNode;
use crate::model::NodeId;
use coord_api::Revision;
use futures_util::{StreamExt, stream};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// A member that lacks a change after this time is named.
const LAG_MAX: Duration = Duration::from_secs(20);
/// Such a member answers late if it is of a former build: it tries the coordination service first.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// Members that are asked at a time.
const LOOKS_MAX: usize = 16;

impl LocalNode {
    /// Tells `found` of such members, until it is dropped. Nobody is asked while all have had the pool's last change.
    pub async fn look_for_lagging(&self, found: &watch::Sender<BTreeSet<NodeId>>) {
        found.send_replace(BTreeSet::new());
        let mut had_by_all = None;
        loop {
            let last_change = self.store.last_change(ANSWER_TIMEOUT).await.ok();
            sleep(LAG_MAX).await;
            let Some(change) = last_change.filter(|it| had_by_all != Some(*it)) else { continue };
            let view = self.store.view();
            let others = view.alive.iter().copied().filter(|node| *node != view.me);
            let looks = stream::iter(others.collect::<Vec<_>>())
                .map(|node| async move { (node, self.lacks(node, change).await) });
            let answers: Vec<_> = looks.buffered(LOOKS_MAX).collect().await;
            let lagging = answers.iter().filter(|(_, lacks)| *lacks == Some(true));
            let lagging: BTreeSet<NodeId> = lagging.map(|(node, _)| *node).collect();
            had_by_all = answers.iter().all(|(_, lacks)| *lacks == Some(false)).then_some(change);
            found.send_if_modified(|known| std::mem::replace(known, lagging) != *known);
        }
    }

    /// `None`: the member does not answer. One that waits for a decision says so itself.
    async fn lacks(&self, node: NodeId, change: Revision) -> Option<bool> {
        let facts = self.facts_of(node, Instant::now() + ANSWER_TIMEOUT).await?;
        Some(!facts.is_held && facts.revision < change.0)
    }
}
