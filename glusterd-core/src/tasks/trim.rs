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
/// Between two looks at the pool's last change.
const INTERVAL: Duration = Duration::from_secs(60);
/// In one change.
const DELETES_MAX: usize = 50;

/// How many entries the history had after the last trimming. Counting them fetches their values, so it is repeated only when needed.
#[derive(Clone, Copy)]
struct Count {
    entries: usize,
    /// The revision of the pool's last change before the read.
    changed: u64,
}

impl Count {
    /// Each entry comes with a change, which has a revision of its own. An earlier revision is one of a service that was set back.
    fn may_be_too_many(self, changed: u64) -> bool {
        let room = (KEPT + SLACK).saturating_sub(self.entries) as u64;
        changed.checked_sub(self.changed).is_none_or(|added_max| added_max > room)
    }
}

/// Runs while nothing goes wrong.
///
/// # Errors
/// What the coordinator says.
pub async fn trim(store: &Store, leadership: &Leadership) -> coord_api::Result<()> {
    let mut counted: Option<Count> = None;
    loop {
        let changed = store.versioned_view().last_change.revision;
        if counted.is_none_or(|count| count.may_be_too_many(changed)) {
            let mut found = entries(store.coordinator(), store.pool()).await?;
            // Their names go by the nodes' clocks, and `undo` relies on the latest ones.
            found.sort_by_key(|entry| entry.created);
            for some in oldest(&found).chunks(DELETES_MAX) {
                let txn = some.iter().fold(Txn::new(), |txn, entry| txn.delete(&entry.key));
                if store.coordinator().txn(leadership.guard(txn)).await?.committed().is_none() {
                    return Ok(());
                }
            }
            counted = Some(Count { entries: found.len() - oldest(&found).len(), changed });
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_is_read_again_only_when_it_may_have_too_many_entries() {
        let count = Count { entries: KEPT, changed: 5000 };
        let is_read = [5000, 5100, 5101, 4999].map(|changed| count.may_be_too_many(changed));
        assert_eq!(is_read, [false, false, true, true]);
    }
}
