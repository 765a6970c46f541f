//! Why a node's store cannot be used, for administrators.

use super::StoreMembership;
use crate::membership::pool_file::PoolFile;
use crate::transport::client::NO_MASTER;
use coord_api::{Coordinator, Error, Health};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreProblem {
    /// For people.
    pub why: String,
    /// Whether the store needs more masters, or a decision to go on without them.
    pub is_missing_masters: bool,
}

impl StoreMembership {
    /// Whether this node keeps the data, and the leader does not reach it. The store can be used through the other masters.
    pub fn is_unreached(&self) -> bool {
        let store = self.0.store.try_lock().ok();
        let node = store.as_ref().and_then(|store| store.as_ref()?.node());
        node.is_some_and(|node| *node.unreached().borrow())
    }

    /// Why this node does not keep the data though it should, with the remedy. The store can be used through the other masters.
    pub fn data_problem(&self) -> Option<String> {
        self.0.store.try_lock().ok()?.as_ref()?.data_problem.lock().clone()
    }

    /// What to do if the other masters have gone on without changes that this node's data have. The store can be used through them.
    pub fn divergence(&self) -> Option<String> {
        self.0.store.try_lock().ok()?.as_ref()?.node()?.divergence()
    }

    /// Why the store cannot be used; `None` while it can.
    pub fn problem(&self) -> Option<StoreProblem> {
        let lacking =
            self.data_problem().map(|why| format!(". This node's master does not run: {why}"));
        let missing = |why: String| {
            let why = why + lacking.as_deref().unwrap_or_default();
            Some(StoreProblem { why, is_missing_masters: true })
        };
        let own = |why: String| Some(StoreProblem { why, is_missing_masters: false });
        let dir = &self.0.config.dir;
        let store = self.0.store.try_lock().ok();
        let node = store.as_ref().and_then(|store| store.as_ref()?.node());
        // The store can be read nevertheless, so its health does not show this.
        if node.as_ref().is_some_and(|node| node.disk.is_full()) {
            return own(format!("the disk under {} is full", dir.display()));
        }
        match &*self.0.coordinator.health().borrow() {
            Health::Ok | Health::Closed => return None,
            Health::Degraded { why, .. } => return missing(why.clone()),
            Health::Unreachable { .. } => {}
        }
        if let Some(why) = node.and_then(|node| node.failure()) {
            return own(why);
        }
        let pool = PoolFile::read(dir).ok().flatten();
        // If other masters do not answer, nothing is wrong with the directory.
        let is_own = |error: &Error| error.detail.as_deref() != Some(NO_MASTER) || pool.is_none();
        if let Some(error) = self.0.failure.lock().clone().filter(is_own) {
            let why = error.detail.as_deref().map_or_else(|| error.kind.to_string(), str::to_owned);
            return own(format!("the store in {} cannot be used: {why}", dir.display()));
        }
        missing(format!("no master answers: {}", pool?.masters.join(", ")))
    }
}
