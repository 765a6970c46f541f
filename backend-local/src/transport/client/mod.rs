//! The way to the store over the network: one connection to a master, and another one when that ends.
//!
//! All masters are tried, each when the one before has failed or takes long, and the first that serves is taken.
//! The client learns of new masters from the one that it is connected to, and leaves one that has lost its quorum
//! if another has not. This runs on a thread of its own (S16).

mod access;
mod remote_watch;

pub use access::changed;

use crate::consensus::node::RaftNode;
use crate::consensus::peer_protocol::{ErrorForm, PeerCallError};
use crate::consensus::raft_types::ClusterStatus;
use crate::transport::connection::StoreConnection;
use crate::transport::dial::{DialConfig, DialError, HANDSHAKE_TIMEOUT};
use crate::transport::protocol::{Purpose, StoreRequest, StoreResponse};
use coord_api::{Error, ErrorKind, Health, Result, Worker};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The detail of the error when no master was reached in time.
pub const NO_MASTER: &str = "no master answers";

/// How long one attempt to connect may take. While rounds fail for that, every other one has longer, for distant masters.
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause before the next master is tried while the attempts before are not decided.
const STAGGER: Duration = Duration::from_millis(150);
/// The same where the masters are given in order of preference.
const STAGGER_FIXED: Duration = Duration::from_secs(1);
/// Pause after all masters were tried: the first, doubled up to the second.
const ROUND_PAUSES: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(800));
/// Pause before a call is tried on the next connection.
const CALL_PAUSE: Duration = Duration::from_millis(5);

/// The connection to the masters that all handles of this process share.
#[derive(Debug)]
pub struct MasterClient {
    core: Arc<ClientCore>,
    worker: Worker,
    /// The master in this process, if there is one. It runs for as long as the client.
    own_master: Mutex<Option<Arc<RaftNode>>>,
}

#[derive(Debug)]
struct ClientCore {
    dial: DialConfig,
    connection: watch::Sender<ConnectionState>,
    /// Counts changes of `connection`.
    connection_changes: watch::Sender<u64>,
    /// The masters' addresses as last heard, the best first.
    masters: Mutex<Vec<String>>,
    /// Whether masters that are heard of are added.
    learns: bool,
    status: watch::Sender<ClusterStatus>,
    health: watch::Sender<Health>,
    closed: CancellationToken,
    /// Whether no more than half of the masters were reached the last time that none served.
    lacks_masters: AtomicBool,
}

#[derive(Clone, Debug)]
enum ConnectionState {
    Connected(Arc<StoreConnection>),
    Connecting,
    /// Every master refuses this node, for this reason.
    Refused(ErrorKind),
}

impl Drop for MasterClient {
    fn drop(&mut self) {
        self.core.closed.cancel();
    }
}

impl MasterClient {
    /// Connects to the first of these masters that serves. `learns`: whether it may go to other masters later.
    ///
    /// # Errors
    /// Within `limit`: `ClusterReplaced`, `Unauthenticated`, `Unavailable`.
    pub async fn open(
        dial: DialConfig,
        masters: Vec<String>,
        limit: Duration,
        learns: bool,
    ) -> Result<Arc<MasterClient>> {
        let worker = Worker::start("coord-remote")
            .map_err(|error| Error::none(ErrorKind::Internal).because(error))?;
        let since = Instant::now();
        let core = Arc::new(ClientCore {
            dial,
            connection: watch::Sender::new(ConnectionState::Connecting),
            connection_changes: watch::Sender::default(),
            masters: Mutex::new(masters),
            learns,
            status: watch::Sender::default(),
            health: watch::Sender::new(Health::Unreachable { since }),
            closed: CancellationToken::new(),
            lacks_masters: AtomicBool::new(false),
        });
        let running = core.clone();
        worker.spawn(async move {
            tokio::select! {
                () = running.stay_connected() => {}
                () = running.closed.cancelled() => {}
            }
            running.set_connection(ConnectionState::Connecting);
            running.health.send_replace(Health::Closed);
        });
        let client = MasterClient { core, worker, own_master: Mutex::new(None) };
        client.connection(since + limit).await?;
        Ok(Arc::new(client))
    }

    pub fn own_master(&self) -> Option<Arc<RaftNode>> {
        self.own_master.lock().clone()
    }

    /// Sets the master of this process, or none after it has stopped.
    pub fn set_own_master(&self, node: Option<Arc<RaftNode>>) {
        *self.own_master.lock() = node;
    }

    pub fn close(&self) {
        self.core.closed.cancel();
    }

    pub fn is_closed(&self) -> bool {
        self.core.closed.is_cancelled()
    }

    pub fn dial(&self) -> &DialConfig {
        &self.core.dial
    }

    /// Whether no more than half of the masters were reached the last time that none served.
    pub fn lacks_masters(&self) -> bool {
        self.core.lacks_masters.load(Ordering::SeqCst)
    }

    /// A connection, waited for until `deadline`.
    ///
    /// # Errors
    /// Effect None.
    async fn connection(&self, deadline: Instant) -> Result<Arc<StoreConnection>> {
        let mut state = self.core.connection.subscribe();
        let found = async {
            loop {
                match &*state.borrow_and_update() {
                    ConnectionState::Connected(connection) => return Ok(connection.clone()),
                    ConnectionState::Refused(kind) => return Err(Error::none(kind.clone())),
                    ConnectionState::Connecting => {}
                }
                if state.changed().await.is_err() {
                    return Err(Error::none(ErrorKind::Closed));
                }
            }
        };
        match tokio::time::timeout_at(deadline.into(), found).await {
            Ok(found) => found,
            Err(_) => Err(Error::none(ErrorKind::Unavailable).because(NO_MASTER)),
        }
    }

    /// Asks a master. `is_repeatable`: whether the request may be sent again when its response is lost. `request` is
    /// given the time that is left, in milliseconds; `expected` takes the result out of the response.
    ///
    /// # Errors
    /// The master's. The effect is Unknown if the request may have arrived and is not repeatable.
    pub async fn call<T>(
        &self,
        deadline: Instant,
        is_repeatable: bool,
        request: impl Fn(u64) -> StoreRequest,
        expected: fn(StoreResponse) -> Option<std::result::Result<T, ErrorForm>>,
    ) -> Result<T> {
        loop {
            let connection = self.connection(deadline).await?;
            let left = deadline.saturating_duration_since(Instant::now());
            let response = connection.call(request(left.as_millis() as u64), left).await;
            let is_late = Instant::now() >= deadline;
            let kind = if is_late { ErrorKind::Timeout } else { ErrorKind::Unavailable };
            match response {
                Ok(StoreResponse::Refused(refusal)) => return Err(refusal.into()),
                Ok(response) => {
                    let result = expected(response);
                    return result.ok_or(Error::unknown(ErrorKind::Internal))?.map_err(Error::from);
                }
                Err(PeerCallError::Lost(why)) if !is_repeatable => {
                    return Err(Error::unknown(kind).because(why));
                }
                Err(why) if is_late => return Err(Error::none(kind).because(why)),
                Err(_) => tokio::time::sleep(CALL_PAUSE).await,
            }
        }
    }
}

impl ClientCore {
    /// Connects to a master, and to another one whenever the connection ends.
    async fn stay_connected(&self) {
        let (mut pause, mut limit) = (ROUND_PAUSES.0, DIAL_TIMEOUT);
        loop {
            let begun = Instant::now();
            match self.try_masters(limit).await {
                Ok(connection) => {
                    (pause, limit) = (ROUND_PAUSES.0, DIAL_TIMEOUT);
                    self.use_connection(connection).await;
                }
                Err(state) => {
                    let was_too_short = limit == DIAL_TIMEOUT && begun.elapsed() >= limit;
                    limit = if was_too_short { HANDSHAKE_TIMEOUT } else { DIAL_TIMEOUT };
                    self.mark_unreachable();
                    self.set_connection(state);
                    tokio::time::sleep(pause).await;
                    pause = (pause * 2).min(ROUND_PAUSES.1);
                }
            }
        }
    }

    fn set_connection(&self, state: ConnectionState) {
        self.connection.send_replace(state);
        self.connection_changes.send_modify(|count| *count += 1);
    }

    fn mark_unreachable(&self) {
        self.health.send_if_modified(|health| {
            let is_new = !matches!(health, Health::Unreachable { .. });
            if is_new {
                *health = Health::Unreachable { since: Instant::now() };
            }
            is_new
        });
    }

    /// Uses this connection until it ends, or a better one if this master has lost its quorum.
    async fn use_connection(&self, mut connection: Arc<StoreConnection>) {
        self.set_connection(ConnectionState::Connected(connection.clone()));
        let mut status = connection.status();
        loop {
            let now = status.borrow_and_update().clone();
            self.learn(&connection, &now);
            let without_quorum = async {
                if now.problem.is_none() {
                    std::future::pending::<()>().await;
                }
                tokio::time::sleep(self.dial.silence_timeout).await;
            };
            tokio::select! {
                () = connection.over() => break,
                changed = status.changed() => if changed.is_err() { break },
                () = without_quorum => if let Ok(other) = self.try_masters(DIAL_TIMEOUT).await
                    && other.status().borrow().problem.is_none()
                {
                    connection = other;
                    status = connection.status();
                    self.set_connection(ConnectionState::Connected(connection.clone()));
                },
            }
        }
        connection.end();
        self.mark_unreachable();
        self.set_connection(ConnectionState::Connecting);
    }

    /// Takes a master's status for the cluster's.
    fn learn(&self, connection: &StoreConnection, now: &ClusterStatus) {
        self.health.send_if_modified(|health| {
            let next = match (&now.problem, &health) {
                (None, _) => Health::Ok,
                // The reason may have changed.
                (Some(why), Health::Degraded { since, .. }) => {
                    Health::Degraded { since: *since, why: why.clone() }
                }
                (Some(why), _) => Health::Degraded { since: Instant::now(), why: why.clone() },
            };
            let is_new = *health != next;
            *health = next;
            is_new
        });
        let mut masters = self.masters.lock();
        // Known addresses are kept: a master may be reached by another one than the members use.
        for address in now.voters().map(|member| &member.info.address) {
            if self.learns && !address.is_empty() && !masters.contains(address) {
                masters.push(address.clone());
            }
        }
        if let Some(at) = masters.iter().position(|known| known == connection.address()) {
            masters[..=at].rotate_right(1);
        }
        drop(masters);
        self.status.send_replace(now.clone());
    }

    /// Connects to the first master that serves, or to one without a quorum if there is no other. `Err`: none.
    async fn try_masters(
        &self,
        limit: Duration,
    ) -> std::result::Result<Arc<StoreConnection>, ConnectionState> {
        let masters = self.masters.lock().clone();
        let stagger = if self.learns { STAGGER } else { STAGGER_FIXED };
        let dial = async |address: &String| {
            let dialing = StoreConnection::dial(&self.dial, address, Purpose::Client, limit);
            (dialing.await, address.clone())
        };
        let (mut next, mut dialing) = (masters.iter(), FuturesUnordered::new());
        let (mut without_quorum, mut reached) = (None, 0);
        let (mut other_clusters, mut not_member, mut ended) = (0, 0, Vec::new());
        loop {
            dialing.extend(next.next().map(dial));
            let (dialed, address) = tokio::select! {
                Some(dialed) = dialing.next() => dialed,
                () = tokio::time::sleep(stagger), if next.len() > 0 => continue,
                else => break,
            };
            match dialed {
                Ok(connection) if connection.status().borrow().problem.is_none() => {
                    return Ok(Arc::new(connection));
                }
                Ok(connection) => {
                    reached += 1;
                    without_quorum.get_or_insert_with(|| Arc::new(connection));
                }
                Err(DialError::OtherCluster) => other_clusters += 1,
                Err(DialError::NotMember) => not_member += 1,
                Err(DialError::Ended(report)) => ended.push((address, report)),
                Err(DialError::Io(_) | DialError::Full) => {}
            }
        }
        // Only now, since one that serves this node knows better.
        for (address, report) in &ended {
            self.dial.cluster_end.check(&self.dial, address, *report).await;
        }
        if let Some((_, report)) = ended.first() {
            return Err(ConnectionState::Refused(report.error_kind()));
        }
        self.lacks_masters.store(reached * 2 <= masters.len(), Ordering::SeqCst);
        if reached == 0
            && self.learns
            && let Some(moved) = self.try_other_machines(&masters).await
        {
            return Ok(moved);
        }
        let is_majority = |count: usize| count * 2 > masters.len();
        without_quorum.ok_or(match () {
            () if is_majority(other_clusters) => {
                ConnectionState::Refused(ErrorKind::ClusterReplaced)
            }
            () if is_majority(not_member) => ConnectionState::Refused(ErrorKind::Unauthenticated),
            () => ConnectionState::Connecting,
        })
    }

    /// Connects to a master that serves on a machine which has moved. Refusals mean nothing: nobody is expected there.
    async fn try_other_machines(&self, masters: &[String]) -> Option<Arc<StoreConnection>> {
        let places = self.dial.host_names.other_places(masters);
        let dial = |place| StoreConnection::dial(&self.dial, place, Purpose::Client, DIAL_TIMEOUT);
        let mut dialing: FuturesUnordered<_> =
            places.iter().map(String::as_str).map(dial).collect();
        while let Some(dialed) = dialing.next().await {
            if let Ok(connection) = dialed
                && connection.status().borrow().problem.is_none()
            {
                return Some(Arc::new(connection));
            }
        }
        None
    }
}
