//! Who is up: announcements of running daemons, folded from their watch.
//!
//! Pure. What an announcement says is of no interest here, only that it is there.

use super::keys::Pool;
use crate::model::NodeId;
use coord_api::{Change, Key, WatchEvent};
use std::collections::{BTreeSet, HashSet};

/// Announcements of running daemons.
#[derive(Default)]
pub struct Present {
    names: HashSet<Key>,
    /// The announcements that were there during the last outage.
    before_outage: HashSet<Key>,
    /// `false` while the stream has a gap.
    pub synced: bool,
    /// Parts of a snapshot are coming in.
    beginning: bool,
}

impl Present {
    pub fn fold(&mut self, event: WatchEvent) {
        match event {
            WatchEvent::Snapshot { entries, .. } => {
                if !std::mem::replace(&mut self.beginning, true) {
                    self.names.clear();
                }
                self.synced = false;
                self.names.extend(entries.into_iter().map(|entry| entry.key));
            }
            // Resumed, what was known before the gap still holds.
            WatchEvent::Synced { .. } => {
                self.beginning = false;
                self.synced = true;
            }
            WatchEvent::Changes { changes, .. } => {
                for change in changes {
                    match change {
                        Change::Put(entry) => self.names.insert(entry.key),
                        Change::Delete { key } => self.names.remove(&key),
                    };
                }
            }
            WatchEvent::Progress { .. } => {}
            WatchEvent::Lost { .. } | WatchEvent::Closed(_) => {
                self.beginning = false;
                self.synced = false;
            }
        }
    }

    /// Notes that this node has no session with the coordination service now.
    pub fn note_outage(&mut self) {
        self.before_outage.clone_from(&self.names);
    }

    /// A node is up as long as one of its sessions is.
    pub fn nodes(&self, pool: Pool) -> BTreeSet<NodeId> {
        nodes_of(pool, self.names.iter())
    }

    /// The nodes whose sessions are all from before the last outage.
    pub fn with_old_sessions(&self, pool: Pool) -> BTreeSet<NodeId> {
        &self.nodes(pool) - &nodes_of(pool, self.names.difference(&self.before_outage))
    }
}

/// An announcement is called `POOL.NODE@session-counter`.
fn nodes_of<'a>(pool: Pool, keys: impl Iterator<Item = &'a Key>) -> BTreeSet<NodeId> {
    let pool = format!("{}.", pool.0);
    let id = |name: &str| NodeId::parse(name.strip_prefix(&pool)?.split('@').next()?);
    keys.filter_map(|key| id(key.name())).collect()
}
