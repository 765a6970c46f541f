//! Says that this node is up, to its pool and to the ensemble, for as long as its session lives.
//!
//! Losing the session stops nothing here: bricks run on, and a new session is taken. The session
//! is shown to whoever writes under it.

use super::clones::{advice, elsewhere, elsewhere_before};
use super::identity::IdentityFiles;
use super::own_store::is_free;
use super::registry::{Registered, addresses};
use crate::host::Host;
use crate::model::NodeId;
use crate::store::keys::{ALIVE, REGISTRY};
use crate::store::{HoldCause, PoolMembership, Store};
use coord_api::{ErrorKind, Health, Key, Session, SessionOpts, Txn};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

/// Between attempts to get a session; the coordinator paces its own reconnects.
const RETRY: Duration = Duration::from_secs(1);
const RETRY_LEAST: Duration = Duration::from_millis(20);
/// Between two looks at the machine's addresses.
pub const ADDRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The session under which this node is announced; `None` between two.
pub type Announced = watch::Sender<Option<Arc<dyn Session>>>;

/// How a node is announced.
#[derive(Clone, Debug)]
pub struct Announcement {
    pub store: Arc<Store>,
    pub host: Arc<dyn Host>,
    pub identity: Arc<IdentityFiles>,
    pub bind_address: Option<String>,
    pub ttl: Duration,
}

impl Announcement {
    /// Runs until `stop`, then ends the session so that others see the node go at once.
    pub async fn keep_up(self, shown: Arc<Announced>, stop: CancellationToken) {
        let mut places = self.store.membership();
        let mut said = false;
        while !stop.is_cancelled() {
            let place = *places.borrow_and_update();
            tokio::select! {
                is_alone = self.is_alone(place.node) => if !is_alone {
                    // Until it is restarted: when the other machine boots, this one must not take its place.
                    return stop.cancelled().await;
                },
                () = stop.cancelled() => return,
            }
            self.identity.follow(&self.host, &self.store, place).await;
            let mut health = self.store.coordinator().health();
            health.mark_unchanged();
            let opts = SessionOpts { ttl: self.ttl, name: place.node.to_string() };
            match self.store.coordinator().session(opts).await {
                Ok(session) => {
                    said = false;
                    let end = tokio::select! {
                        end = self.hold(&session, place, &shown, &stop) => end,
                        Ok(()) = places.changed() => true,
                    };
                    shown.send_replace(None);
                    if end {
                        let _ = timeout(RETRY, session.close()).await;
                        continue;
                    }
                }
                Err(error) if error.kind == ErrorKind::Closed => return,
                // An outage that lasts is told with its reason elsewhere; other errors once.
                Err(error)
                    if error.kind != ErrorKind::Unavailable
                        && !std::mem::replace(&mut said, true) =>
                {
                    tracing::warn!(%error, "no session with the coordination service");
                }
                Err(error) => tracing::debug!(%error, "still no session"),
            }
            tokio::select! {
                () = pause(&mut health) => {}
                () = stop.cancelled() => {}
            }
        }
    }

    /// Whether no other machine is announced as this member of a pool: one that was copied would get its requests. What this
    /// machine has announced under a former address ends by itself. A copy that has no pool yet can still be given a uuid of
    /// its own.
    async fn is_alone(&self, node: NodeId) -> bool {
        let (mut until, mut health) = (None, self.store.coordinator().health());
        let view = self.store.followed().borrow().view.clone();
        if is_free(&view) {
            return true;
        }
        loop {
            let here = addresses(&*self.host, self.bind_address.as_deref()).await;
            let looked = elsewhere(self.store.coordinator(), node, &*self.host, &here).await;
            // No session ends during an outage, and each gets its whole time anew afterwards.
            if looked.is_err() || health.has_changed().unwrap_or(false) {
                until = None;
            }
            health.mark_unchanged();
            let found = match looked {
                Ok(found) => found,
                Err(error) if error.kind == ErrorKind::Closed => return true,
                // Nothing can be announced either, and who is there is not known before the service answers.
                Err(error) => {
                    tracing::debug!(%error, "not known whether another machine runs with this uuid");
                    pause(&mut health).await;
                    continue;
                }
            };
            if found.is_empty() {
                self.store.set_hold(HoldCause::Copy, None);
                return true;
            }
            let why = advice(&found);
            if Instant::now() >= *until.get_or_insert_with(|| Instant::now() + self.ttl * 2) {
                tracing::error!(%node, "{why}. This one serves its volumes, and takes no part in the pool");
                return false;
            }
            self.store.set_hold(HoldCause::Copy, Some(why.into()));
            sleep(RETRY).await;
        }
    }

    /// Whether another machine has been announced as this member since [`Announcement::is_alone`] has looked. `None`: not known.
    async fn is_late(
        &self,
        session: &Arc<dyn Session>,
        node: NodeId,
        here: &[IpAddr],
    ) -> Option<bool> {
        if is_free(&self.store.followed().borrow().view) {
            return Some(false);
        }
        let coordinator = self.store.coordinator();
        let found = elsewhere_before(coordinator, node, &*self.host, here, session.id()).await;
        let unknown = |error: &_| tracing::debug!(%error, "this node is announced anew");
        Some(!found.inspect_err(unknown).ok()?.is_empty())
    }

    /// Announces this node for as long as the session lives. Whether the session is to be closed.
    async fn hold(
        &self,
        session: &Arc<dyn Session>,
        place: PoolMembership,
        shown: &Announced,
        stop: &CancellationToken,
    ) -> bool {
        let about = Registered::of(&*self.host, self.bind_address.as_deref(), place).await;
        let here = about.addresses.clone();
        let alive = Key::ephemeral(&ALIVE, &place.pool.alive_name(place.node), session.id(), 0);
        let name = place.node.to_string();
        let registered = Key::ephemeral(&REGISTRY, &name, session.id(), 0);
        let (Ok(alive), Ok(registered)) = (alive, registered) else {
            tracing::error!("this node cannot be announced");
            return false;
        };
        let txn =
            Txn::new().put_ephemeral(&alive, "{}").put_ephemeral(&registered, about.to_json());
        if let Err(error) = session.txn(txn).await {
            tracing::warn!(%error, "this node could not be announced");
            return false;
        }
        match self.is_late(session, place.node, &here).await {
            Some(false) => {}
            Some(true) => return true,
            None => return false,
        }
        shown.send_replace(Some(session.clone()));
        let mut states = session.state();
        tokio::select! {
            lost = states.wait_for(|state| state.is_lost()) => {
                drop(lost);
                tracing::info!("the session with the coordination service has ended");
            }
            () = self.follow_addresses(session, &registered, about) => {}
            () = stop.cancelled() => {}
        }
        stop.is_cancelled()
    }

    /// Registers the machine's addresses anew when they change, as with a further network or a floating address: others tell
    /// a member from a copy by them. Never completes.
    async fn follow_addresses(&self, session: &Arc<dyn Session>, key: &Key, mut about: Registered) {
        if self.bind_address.is_some() {
            return std::future::pending().await;
        }
        let mut written = Some(about.routed_addresses());
        loop {
            sleep(ADDRESS_INTERVAL).await;
            let Ok(addresses) = self.host.own_addresses() else { continue };
            about.addresses = addresses;
            let now = Some(about.routed_addresses());
            if now != written {
                written = match session.txn(Txn::new().put_ephemeral(key, about.to_json())).await {
                    Ok(_) => now,
                    // The write may have been applied.
                    Err(error) => {
                        tracing::debug!(%error, "the new addresses are not registered yet");
                        None
                    }
                };
            }
        }
    }
}

/// Another store, or the same again, may be there at once.
async fn pause(health: &mut watch::Receiver<Health>) {
    sleep(RETRY_LEAST).await;
    drop(timeout(RETRY, health.changed()).await);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::fake::FakeHost;
    use crate::membership::Identity;
    use crate::store::{Edit, Pool};
    use crate::supervise::sample::{self, ME};
    use coord_api::{Revision, mem::Mem};

    const TTL: Duration = Duration::from_secs(10);

    /// The node has another address since a power cut, and the service goes away once more while it waits for its former session.
    #[tokio::test(start_paused = true)]
    async fn a_session_that_an_outage_has_kept_is_not_taken_for_a_copy() {
        let (mem, pool) = (Mem::new(), Pool(uuid::Uuid::from_u128(1)));
        let store = Store::open(mem.connect("a"), pool, sample::view(vec![]));
        let versioned = store.followed_to(Revision(0), TTL).await.unwrap();
        let volume = Edit::PutVolume(Box::new(sample::volume("v", &["/b"])));
        let revision = store.commit(&versioned, &[volume]).await.unwrap();
        store.followed_to(revision, TTL).await.unwrap();

        let host = Arc::new(FakeHost::new(1));
        let mut former = Registered::of(&*host, None, PoolMembership { node: ME, pool }).await;
        former.addresses = vec![[198, 51, 100, 7].into()];
        let opts = SessionOpts { ttl: TTL, name: ME.to_string() };
        let session = store.coordinator().session(opts).await.unwrap();
        let key = Key::ephemeral(&REGISTRY, &ME.to_string(), session.id(), 0).unwrap();
        session.txn(Txn::new().put_ephemeral(&key, former.to_json())).await.unwrap();

        let outage = async {
            sleep(TTL / 2).await;
            assert!(!store.holds().is_empty());
            mem.stop();
            sleep(TTL * 3).await;
            mem.start();
            sleep(TTL / 2).await;
            mem.expire(session.id());
        };
        let identity = Identity::of(ME, pool, None);
        let identity = Arc::new(IdentityFiles::new(identity));
        let node =
            Announcement { store: store.clone(), host, identity, bind_address: None, ttl: TTL };
        assert!(tokio::join!(node.is_alone(ME), outage).0);
    }
}
