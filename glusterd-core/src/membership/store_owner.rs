//! Whose built-in store the working directory holds.
//!
//! A usual recipe rebuilds a node from a neighbour's working directory, with its own uuid written into `glusterd.info`. The store in
//! that copy has the neighbour's key and vote: a node that used it would take them from the neighbour.

use crate::host::{Host, STORE_FOLDER};
use crate::model::NodeId;
use uuid::Uuid;

const BYTES_MAX: u64 = 64;

fn path(host: &dyn Host) -> String {
    format!("{}/{STORE_FOLDER}/owner", host.dirs().work)
}

/// `None`: there is no store, or it does not say.
///
/// # Errors
/// The file is there and cannot be read.
pub async fn store_owner(host: &dyn Host) -> std::io::Result<Option<NodeId>> {
    let text = host.text_if_there(&path(host), BYTES_MAX).await?;
    Ok(Uuid::try_parse(text.trim()).ok().map(NodeId))
}

/// Does nothing where there is no store. A store whose owner cannot be written down names none.
pub async fn note_store_owner(host: &dyn Host, node: NodeId) {
    if store_owner(host).await.is_ok_and(|it| it == Some(node)) {
        return;
    }
    // Without hyphens, so that replacing a uuid in all files leaves this one.
    let text = format!("{}\n", node.0.simple());
    if let Err(error) = host.write_synced(&path(host), text.as_bytes()).await {
        tracing::debug!(%error, "the store's owner is not written down");
        drop(host.unlink(&path(host)).await);
    }
}
