//! How many connections there are at a time, and who gives way when there are no more.
//!
//! Everybody on the machine can connect, and hold what he has opened. So whoever comes gets a place in any case: of the
//! source with the most connections, that of the one which has asked nothing for the longest time. One whose token
//! was accepted for a change is left alone until it has its answer.

use crate::serve::admission::CallerGroup;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

#[derive(Debug)]
pub(super) struct ConnectionPlaces {
    free: Arc<Semaphore>,
    yielding: Mutex<Yielding>,
    /// Signalled whenever a connection may be ended again.
    may_end: Notify,
}

/// Connections that may be ended, in the order of their last requests.
#[derive(Debug, Default)]
struct Yielding {
    ends: BTreeMap<u64, (CallerGroup, CancellationToken)>,
    last: u64,
}

impl Yielding {
    /// Returns whether there was one.
    fn end_one(&mut self) -> bool {
        let of = |source| self.ends.values().filter(|(other, _)| *other == source).count();
        // Of equals the last one that is looked at.
        let giving = self.ends.iter().rev().max_by_key(|(_, (source, _))| of(*source));
        let giving = giving.map(|(number, _)| *number).and_then(|it| self.ends.remove(&it));
        giving.inspect(|(_, end)| end.cancel()).is_some()
    }
}

/// Of one connection; free again when dropped.
#[derive(Debug)]
pub(super) struct ConnectionPlace {
    places: Arc<ConnectionPlaces>,
    source: CallerGroup,
    end: CancellationToken,
    /// Its number among those that may be ended.
    number: Mutex<Option<u64>>,
    _permit: OwnedSemaphorePermit,
}

/// The place of a request's connection, for the check of its token. A request may outlast its connection.
#[derive(Clone, Debug)]
pub(super) struct RequestPlace(pub Weak<ConnectionPlace>);

impl RequestPlace {
    /// Keeps the connection until it has its answer. Returns `false` if it has been ended for another one.
    pub fn keep(&self) -> bool {
        self.0.upgrade().is_some_and(|place| {
            place.may_not_end();
            !place.end.is_cancelled()
        })
    }
}

impl ConnectionPlaces {
    pub fn new(count: usize) -> Arc<ConnectionPlaces> {
        let free = Arc::new(Semaphore::new(count));
        Arc::new(ConnectionPlaces { free, yielding: Mutex::default(), may_end: Notify::new() })
    }

    /// Waits for as long as everybody else is waiting for a change.
    pub async fn take(self: &Arc<ConnectionPlaces>, source: CallerGroup) -> ConnectionPlace {
        let make_room = async {
            while self.free.available_permits() == 0 && !self.yielding.lock().end_one() {
                self.may_end.notified().await;
            }
            std::future::pending().await
        };
        let permit = tokio::select! {
            biased;
            permit = self.free.clone().acquire_owned() => permit.expect("places are never closed"),
            never = make_room => never,
        };
        let place = ConnectionPlace {
            places: self.clone(),
            source,
            end: CancellationToken::new(),
            number: Mutex::default(),
            _permit: permit,
        };
        place.may_end();
        place
    }
}

impl ConnectionPlace {
    /// Somebody else needs the place.
    pub async fn is_taken(&self) {
        self.end.cancelled().await;
    }

    /// From now on it may be ended, after all others.
    pub fn may_end(&self) {
        self.may_not_end();
        let mut yielding = self.places.yielding.lock();
        yielding.last += 1;
        let number = yielding.last;
        yielding.ends.insert(number, (self.source, self.end.clone()));
        *self.number.lock() = Some(number);
        self.places.may_end.notify_one();
    }

    /// Until [`ConnectionPlace::may_end`].
    fn may_not_end(&self) {
        // The lock is given up first, since `may_end` takes the two in the other order.
        let number = self.number.lock().take();
        if let Some(number) = number {
            self.places.yielding.lock().ends.remove(&number);
        }
    }
}

impl Drop for ConnectionPlace {
    fn drop(&mut self) {
        self.may_not_end();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serve::{ConnectionPeer, Origin};
    use futures_util::FutureExt;

    #[tokio::test]
    async fn whoever_has_asked_nothing_for_longest_gives_way() {
        let places = ConnectionPlaces::new(3);
        let peer = ConnectionPeer::Tcp("10.0.0.1:1000".parse().unwrap());
        let one = CallerGroup::of(&peer, Origin::Foreign.into());
        let [changing, asking, idle] =
            [places.take(one).await, places.take(one).await, places.take(one).await];
        changing.may_not_end();
        asking.may_end();
        let is_ended = |place: &ConnectionPlace| place.is_taken().now_or_never().is_some();
        let mut next = Box::pin(places.take(one));
        assert!(next.as_mut().now_or_never().is_none());
        assert_eq!([&changing, &asking, &idle].map(is_ended), [false, false, true]);
        drop(idle);
        let next = next.await;
        drop(asking);
        let last = places.take(one).await;
        assert!(!is_ended(&changing) && !is_ended(&next) && !is_ended(&last));
        drop((changing, next, last));
        assert!(places.yielding.lock().ends.is_empty());
        assert_eq!(places.free.available_permits(), 3);
    }

    /// The listener accepts nobody while it waits.
    #[tokio::test]
    async fn a_connection_gives_way_as_soon_as_its_change_is_answered() {
        let places = ConnectionPlaces::new(1);
        let peer = ConnectionPeer::Tcp("10.0.0.1:1000".parse().unwrap());
        let one = CallerGroup::of(&peer, Origin::Foreign.into());
        let changing = Arc::new(places.take(one).await);
        let of_request = RequestPlace(Arc::downgrade(&changing));
        assert!(of_request.keep());
        let mut next = Box::pin(places.take(one));
        assert!(next.as_mut().now_or_never().is_none() && of_request.keep());
        changing.may_end();
        assert!(next.as_mut().now_or_never().is_none() && !of_request.keep());
        drop(changing);
        next.await;
    }
}
