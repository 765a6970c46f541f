//! Connections to the other masters: one for each member and class of traffic, opened when it is needed.
//!
//! An attempt to connect goes on when the call that began it has given up: it takes several round trips, and a heartbeat waits for one.
//! After a failed attempt there is a short pause before the next one, unless the member's address has changed.

use crate::consensus::peer_protocol::{
    LostContact, PeerCallError, PeerRequest, PeerResponse, PeerTransport, TrafficClass,
};
use crate::consensus::raft_types::MemberInfo;
use crate::transport::connection::StoreConnection;
use crate::transport::dial::{DialConfig, DialError, HANDSHAKE_TIMEOUT};
use crate::transport::protocol::{Purpose, StoreRequest, StoreResponse};
use async_trait::async_trait;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime};

/// How long a call waits for a connection. Another member may lead by then.
const CONNECTION_WAIT: Duration = Duration::from_secs(2);
/// Pause after a failed attempt.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The address, and the connection to it. An attempt to connect holds the lock.
type SharedPeerConnection = (String, Arc<tokio::sync::Mutex<PeerConnection>>);

#[derive(Default, derive_more::Debug)]
#[debug("PeerPool({} connections)", self.connections.lock().len())]
pub struct PeerPool {
    dial: OnceLock<DialConfig>,
    connections: Mutex<HashMap<(u64, TrafficClass), SharedPeerConnection>>,
    lost_contacts: Arc<LostContacts>,
}

/// The members that were not reached the last time.
#[derive(Default)]
struct LostContacts(Mutex<HashMap<u64, LostContact>>);

impl LostContacts {
    /// Keeps the time of the first call that did not reach the member.
    fn record(&self, of: u64) {
        let now = LostContact { since: Instant::now(), time: SystemTime::now() };
        self.0.lock().entry(of).or_insert(now);
    }

    fn forget(&self, of: u64) {
        self.0.lock().remove(&of);
    }
}

#[derive(Default)]
struct PeerConnection {
    connected: Option<Arc<StoreConnection>>,
    failed: Option<(Instant, String)>,
}

impl PeerPool {
    /// Allows connections from now on; before, every call is `NotSent`.
    pub fn open(&self, dial: DialConfig) {
        // It is opened once, by whoever made it.
        self.dial.set(dial).ok();
    }

    pub fn dial(&self) -> Option<&DialConfig> {
        self.dial.get()
    }

    fn shared_connection(
        &self,
        to: u64,
        class: TrafficClass,
        address: &str,
    ) -> Arc<tokio::sync::Mutex<PeerConnection>> {
        let mut connections = self.connections.lock();
        let known = connections.entry((to, class)).or_default();
        if known.0 != address {
            *known = (address.to_owned(), Arc::default());
        }
        known.1.clone()
    }

    async fn connected(
        &self,
        to: u64,
        member: &MemberInfo,
        class: TrafficClass,
    ) -> Result<Arc<StoreConnection>, PeerCallError> {
        let address = member.address.as_str();
        let not_sent = |why: String| PeerCallError::NotSent(format!("{address}: {why}"));
        let dial = self.dial.get().ok_or_else(|| not_sent("not listening yet".into()))?;
        let mut connection = self.shared_connection(to, class, address).lock_owned().await;
        if let Some(connected) =
            connection.connected.as_ref().filter(|connected| !connected.is_over())
        {
            return Ok(connected.clone());
        }
        if let Some((at, why)) = &connection.failed
            && at.elapsed() < RETRY_PAUSE
        {
            return Err(not_sent(why.clone()));
        }
        dial.expect_member(address, &member.name);
        let (dial, address, lost_contacts) =
            (dial.clone(), address.to_owned(), self.lost_contacts.clone());
        let dialing = tokio::spawn(async move {
            let connected = connection.connect(dial, address).await;
            match connected {
                Ok(_) => lost_contacts.forget(to),
                Err(_) => lost_contacts.record(to),
            }
            connected
        });
        dialing.await.map_err(|error| error.to_string()).flatten().map_err(not_sent)
    }
}

impl PeerConnection {
    async fn connect(
        &mut self,
        dial: DialConfig,
        address: String,
    ) -> Result<Arc<StoreConnection>, String> {
        match StoreConnection::dial(&dial, &address, Purpose::Raft, HANDSHAKE_TIMEOUT).await {
            Ok(connected) => {
                self.failed = None;
                Ok(self.connected.insert(Arc::new(connected)).clone())
            }
            Err(refused) => {
                if let DialError::Ended(report) = refused {
                    // Asking the others takes longer than a call may.
                    tokio::spawn(
                        async move { dial.cluster_end.check(&dial, &address, report).await },
                    );
                }
                self.failed = Some((Instant::now(), refused.to_string()));
                Err(refused.to_string())
            }
        }
    }
}

#[async_trait]
impl PeerTransport for PeerPool {
    async fn call(
        &self,
        to: u64,
        member: &MemberInfo,
        class: TrafficClass,
        request: PeerRequest,
        timeout: Duration,
    ) -> Result<PeerResponse, PeerCallError> {
        let deadline = Instant::now() + timeout;
        let dialing = self.connected(to, member, class);
        let connected = match tokio::time::timeout(timeout.min(CONNECTION_WAIT), dialing).await {
            Ok(connected) => connected?,
            Err(_) => {
                // A machine that is down does not even refuse the connection.
                self.lost_contacts.record(to);
                return Err(PeerCallError::NotSent(format!("{}: no connection", member.address)));
            }
        };
        let left = deadline.saturating_duration_since(Instant::now());
        match connected.call(StoreRequest::Peer { to, request }, left).await? {
            StoreResponse::Peer(reply) => {
                self.lost_contacts.forget(to);
                Ok(reply)
            }
            StoreResponse::Refused(_) => {
                connected.end();
                self.dial.get().inspect(|dial| dial.reject(&member.address));
                self.lost_contacts.record(to);
                Err(PeerCallError::NotSent("another member listens there by now".to_owned()))
            }
            other => Err(PeerCallError::Lost(format!("an answer to another question: {other:?}"))),
        }
    }

    fn lost_contact(&self, of: u64) -> Option<LostContact> {
        self.lost_contacts.0.lock().get(&of).copied()
    }
}
