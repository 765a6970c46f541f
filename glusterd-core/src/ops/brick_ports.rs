//! Asks a member at which ports its bricks run, for `membership/partition.rs`.

use super::mailbox::Mailbox;
use super::request::GetStatus;
use super::response::NodeStatus;
use crate::membership::BrickPorts;
use crate::store::Store;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Volumes that a member is asked about.
const VOLUMES_MAX: usize = 3;

/// One port for each of the first started volumes that have bricks there.
pub fn brick_ports(store: Arc<Store>, mailbox: Arc<Mailbox>) -> BrickPorts {
    Arc::new(move |node| {
        let (view, mailbox) = (store.view(), mailbox.clone());
        Box::pin(async move {
            let volumes = view.started().filter(|it| it.local_bricks(node).next().is_some());
            let request = |name: String| GetStatus { volume: name, detail: false }.into();
            let requests =
                Vec::from_iter(volumes.take(VOLUMES_MAX).map(|it| request(it.name.to_string())));
            let asks = Vec::from_iter(requests.iter().map(|request| (node, request)));
            let responses = mailbox.ask(&asks, Instant::now() + ANSWER_TIMEOUT).await;
            let said = responses.into_iter().filter_map(|it| it.read::<NodeStatus>().ok());
            said.filter_map(|it| Some(it.bricks.iter().find(|it| it.online)?.port)).collect()
        })
    })
}
