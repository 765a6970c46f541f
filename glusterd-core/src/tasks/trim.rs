//! The elected node keeps the history from growing for ever.

use crate::store::Store;
use crate::store::history::entries;
use coord_api::{Entry, Leadership, Txn};
use std::time::Duration;
use tokio::time::sleep;

/// Entries that are kept.
const KEPT: usize = 1000;
/// So many more may come together before the oldest go.
const SLACK: usize = 100;
/// Between two looks, if anything has changed.
const INTERVAL: Duration = Duration::from_secs(60);
/// In one change.
const DELETES_MAX: usize = 50;

/// Runs while nothing goes wrong.
///
/// # Errors
/// What the coordinator says.
pub async fn trim(store: &Store, leadership: &Leadership) -> coord_api::Result<()> {
    let mut seen = None;
    loop {
        let revision = store.view().revision;
        if seen.replace(revision) != Some(revision) {
            let mut found = entries(store.coordinator(), store.pool()).await?;
            // Their names go by the nodes' clocks, and `undo` relies on the latest ones.
            found.sort_by_key(|entry| entry.created);
            for some in oldest(&found).chunks(DELETES_MAX) {
                let txn = some.iter().fold(Txn::new(), |txn, entry| txn.delete(&entry.key));
                if store.coordinator().txn(leadership.guard(txn)).await?.committed().is_none() {
                    return Ok(());
                }
            }
        }
        sleep(INTERVAL).await;
    }
}

/// Those that go: none until there are some more than are kept.
fn oldest(found: &[Entry]) -> &[Entry] {
    match found.len() > KEPT + SLACK {
        true => &found[..found.len() - KEPT],
        false => &[],
    }
}
