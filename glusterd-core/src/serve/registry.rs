//! Who is connected, what is known of them, and calls down their connections.
//!
//! Callbacks carry no news, only "look again", so a peer that has one of a kind waiting needs no
//! second. A peer that lets many pile up is closed; it looks again when it comes back.
//!
//! Facts: wire order and xids of callbacks, rpc/rpc-lib/src/rpcsvc.c:1066 (v10.3); what is kept of a
//! client, xlators/mgmt/glusterd/src/glusterd-handshake.c:896-990.

use super::origin::{Origin, OtherEnd};
use crate::host::Host;
use crate::model::Credentials;
use crate::rpc::callback::CallbackProc;
use crate::supervise::Turns;
use crate::supervise::ports::ConnectionId;
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tokio::sync::{Notify, OwnedMutexGuard};
use tokio_util::sync::CancellationToken;

/// Different callbacks that may wait for one peer.
const CALLBACKS_MAX: usize = 64;

/// Where a connection comes from; shown as stock writes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum ConnectionPeer {
    /// The unix socket: this machine, and trusted.
    #[display("")]
    Unix,
    #[display("{}:{}", _0.ip(), _0.port())]
    Tcp(SocketAddr),
}

impl ConnectionPeer {
    /// `None` for the unix socket.
    pub fn address(&self) -> Option<SocketAddr> {
        match self {
            ConnectionPeer::Unix => None,
            ConnectionPeer::Tcp(address) => {
                Some(SocketAddr::new(address.ip().to_canonical(), address.port()))
            }
        }
    }

    pub fn ip(&self) -> Option<IpAddr> {
        self.address().map(|address| address.ip())
    }
}

/// What a peer said of itself when it fetched a volfile.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientFacts {
    /// The key of the last volfile that it was given, without one leading slash; `None` before that.
    pub volname: Option<String>,
    pub min_op_version: i32,
    pub max_op_version: i32,
}

impl Default for ClientFacts {
    fn default() -> ClientFacts {
        ClientFacts { volname: None, min_op_version: 1, max_op_version: 1 }
    }
}

/// One accepted connection. Clones are the same connection.
#[derive(Debug, Clone)]
pub struct Connection(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    id: ConnectionId,
    peer: ConnectionPeer,
    other_end: OtherEnd,
    facts: Mutex<ClientFacts>,
    /// The last login that it was given as a client on another member.
    login: Mutex<Option<Credentials>>,
    /// By the key of the volfile that is being fetched.
    fetches: Turns<String>,
    /// By pid, for the processes that were looked at: whether it holds the other end.
    holders: Mutex<BTreeMap<i32, bool>>,
    has_spoken: AtomicBool,
    callbacks: Mutex<VecDeque<(CallbackProc, Vec<u8>)>>,
    called: Notify,
    closing: CancellationToken,
}

impl Connection {
    pub fn new(
        id: ConnectionId,
        peer: ConnectionPeer,
        other_end: impl Into<OtherEnd>,
    ) -> Connection {
        Connection(Arc::new(Inner {
            id,
            peer,
            other_end: other_end.into(),
            facts: Mutex::default(),
            login: Mutex::default(),
            fetches: Turns::default(),
            holders: Mutex::default(),
            has_spoken: AtomicBool::new(false),
            callbacks: Mutex::default(),
            called: Notify::new(),
            closing: CancellationToken::new(),
        }))
    }

    pub fn id(&self) -> ConnectionId {
        self.0.id
    }

    pub fn peer(&self) -> ConnectionPeer {
        self.0.peer
    }

    pub fn origin(&self) -> Origin {
        self.0.other_end.origin
    }

    /// The user of this machine who has connected. `None`: it was another machine, or the kernel does not tell.
    pub fn user(&self) -> Option<u32> {
        self.0.other_end.user
    }

    /// Whether it comes from this machine, also where the kernel names no user.
    pub fn is_here(&self) -> bool {
        self.0.other_end.is_here || self.user().is_some()
    }

    /// The address of this machine to which it has connected. `None` for the unix socket.
    pub fn called(&self) -> Option<IpAddr> {
        self.0.other_end.called
    }

    /// Whether that process of this machine holds the other end; `false` also where the kernel does not tell. A process is looked at once,
    /// since it may have many thousand descriptors.
    pub async fn is_from_process(&self, host: &dyn Host, pid: i32) -> bool {
        let Some(socket) = self.0.other_end.socket else { return false };
        if let Some(known) = self.0.holders.lock().get(&pid) {
            return *known;
        }
        let holds = host.holds_open(pid, &format!("socket:[{socket}]")).await;
        self.0.holders.lock().insert(pid, holds);
        holds
    }

    pub fn facts(&self) -> ClientFacts {
        self.0.facts.lock().clone()
    }

    pub fn set_facts(&self, facts: ClientFacts) {
        *self.0.facts.lock() = facts;
    }

    pub(super) fn knows(&self, login: &Credentials) -> bool {
        self.0.login.lock().as_ref() == Some(login)
    }

    pub(super) fn note_known(&self, login: &Credentials) {
        *self.0.login.lock() = Some(login.clone());
    }

    /// Waits until its earlier requests for that volfile have their answers. A process keeps the text that comes last.
    pub(super) async fn turn_to_fetch(&self, key: &str) -> OwnedMutexGuard<()> {
        self.0.fetches.take(&key.to_owned()).await
    }

    /// Whether it is one of root's processes on this machine that has sent nothing. The snapshot daemon hears of
    /// changes on such a connection, and asks on another one.
    pub fn only_listens(&self) -> bool {
        self.origin() == Origin::Own && !self.0.has_spoken.load(Ordering::Relaxed)
    }

    pub(super) fn note_bytes(&self) {
        self.0.has_spoken.store(true, Ordering::Relaxed);
    }

    /// Queues a callback; the same one waiting already is enough.
    pub fn push(&self, procedure: CallbackProc, body: &[u8]) {
        let mut waiting = self.0.callbacks.lock();
        if waiting.iter().any(|(known, bytes)| *known == procedure && bytes == body) {
            return;
        }
        if waiting.len() == CALLBACKS_MAX {
            self.close();
            return;
        }
        waiting.push_back((procedure, body.to_vec()));
        self.0.called.notify_one();
    }

    /// The next callback to write; waits for one.
    pub async fn next_callback(&self) -> (CallbackProc, Vec<u8>) {
        loop {
            if let Some(callback) = self.0.callbacks.lock().pop_front() {
                return callback;
            }
            self.0.called.notified().await;
        }
    }

    pub(super) fn has_waiting_callbacks(&self) -> bool {
        !self.0.callbacks.lock().is_empty()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.0.closing.is_cancelled()
    }

    /// Ends the connection soon.
    pub fn close(&self) {
        self.0.closing.cancel();
    }

    /// Waits until the connection ends.
    pub async fn closed(&self) {
        self.0.closing.cancelled().await;
    }
}

/// All connections of the daemon, whichever listener took them.
#[derive(Debug, Default)]
pub struct Connections {
    open: Mutex<BTreeMap<u64, Connection>>,
    last_id: AtomicU64,
}

impl Connections {
    /// Everyone connected now, oldest first.
    pub fn list(&self) -> Vec<Connection> {
        self.open.lock().values().cloned().collect()
    }

    /// Calls those that `chosen` picks; how many they were.
    pub fn push_to(
        &self,
        procedure: CallbackProc,
        body: &[u8],
        chosen: impl Fn(&Connection) -> bool,
    ) -> usize {
        let chosen: Vec<_> = self.list().into_iter().filter(chosen).collect();
        chosen.iter().for_each(|connection| connection.push(procedure, body));
        chosen.len()
    }

    /// Ends every connection, for the daemon's own end.
    pub fn close_all(&self) {
        self.list().iter().for_each(Connection::close);
    }

    /// Takes in somebody who is connected from now on.
    pub fn enter(&self, peer: ConnectionPeer, other_end: impl Into<OtherEnd>) -> Connection {
        let id = self.last_id.fetch_add(1, Ordering::Relaxed) + 1;
        let connection = Connection::new(ConnectionId(id), peer, other_end);
        self.open.lock().insert(id, connection.clone());
        connection
    }

    pub(super) fn leave(&self, connection: &Connection) {
        connection.close();
        self.open.lock().remove(&connection.id().0);
    }
}
