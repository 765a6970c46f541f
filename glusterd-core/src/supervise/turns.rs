//! Work that is done by one task at a time for each name: of a volume, of a snapshot.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Weak};
use tokio::sync::OwnedMutexGuard;

/// A lock for each key, which is kept with its value while somebody holds it or waits for it.
#[derive(Debug)]
pub struct Turns<K, V = ()>(Mutex<HashMap<K, Weak<tokio::sync::Mutex<V>>>>);

impl<K, V> Default for Turns<K, V> {
    fn default() -> Turns<K, V> {
        Turns(Mutex::default())
    }
}

impl<K: Clone + Eq + Hash, V: Default> Turns<K, V> {
    /// Waits until those who came before with this key are through.
    pub async fn take(&self, key: &K) -> OwnedMutexGuard<V> {
        let lock = {
            let mut locks = self.0.lock();
            locks.retain(|_, lock| lock.strong_count() > 0);
            let lock = locks.get(key).and_then(Weak::upgrade).unwrap_or_default();
            locks.insert(key.clone(), Arc::downgrade(&lock));
            lock
        };
        lock.lock_owned().await
    }
}
