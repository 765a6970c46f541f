//! For harnesses whose service keeps sessions by namespace: where a session that is to expire may be.

use coord_api::Coordinator;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

/// The namespaces of the handles that are open.
#[derive(Debug, Default)]
pub struct OpenNamespaces(Mutex<Vec<(String, Weak<dyn Coordinator>)>>);

impl OpenNamespaces {
    /// Notes a handle that was just opened, and forgets those that were dropped.
    pub fn note(&self, namespace: &str, handle: &Arc<dyn Coordinator>) {
        let mut open = self.0.lock();
        open.retain(|(_, handle)| handle.strong_count() > 0);
        open.push((namespace.to_owned(), Arc::downgrade(handle)));
    }

    pub fn names(&self) -> BTreeSet<String> {
        self.0.lock().iter().map(|(namespace, _)| namespace.clone()).collect()
    }
}
