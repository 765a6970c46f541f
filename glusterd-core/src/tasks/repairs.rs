//! What GlusterFS's processes lose while they run, and get back: the signers of bricks, and services for which writes wait.
//!
//! Every node looks after its own.

use crate::ops::LocalNode;
use crate::supervise::Connectors;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Between two looks at the processes.
const LOOK: Duration = Duration::from_secs(2);
/// After a start of a service: it may die again at once.
const RESTART_PAUSE: Duration = Duration::from_secs(10);

/// Runs for ever.
pub async fn keep_signers(node: Arc<LocalNode>) {
    loop {
        sleep(LOOK).await;
        node.supervisor.restart_signers(&node.converger.with_kept(&node.store.view())).await;
    }
}

/// Runs for ever.
pub async fn prefer_connectors(node: Arc<LocalNode>) {
    let mut connectors = Connectors::default();
    loop {
        sleep(LOOK / 2).await;
        connectors
            .prefer_new(&node.supervisor, &node.converger.with_kept(&node.store.view()))
            .await;
    }
}

/// Runs for ever.
pub async fn keep_services(node: Arc<LocalNode>) {
    loop {
        sleep(LOOK).await;
        if node.supervisor.restart_services(&node.converger.with_kept(&node.store.view())).await {
            sleep(RESTART_PAUSE).await;
        }
    }
}
