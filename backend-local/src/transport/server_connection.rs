//! The listening end of a connection: calls side by side, and streams that wait for their consumers.
//!
//! What a caller can make this end hold is bounded: pending calls by number and bytes, streams by number, events by
//! window. Further calls are refused as `Overloaded`; a violation of the protocol ends the connection.

use crate::consensus::node::RaftNode;
use crate::consensus::peer_protocol::{ErrorForm, ErrorKindForm, transfer_timeout};
use crate::handle::MasterAccess;
use crate::transport::admission::{ListenerIdentity, is_secret, touches_secrets};
use crate::transport::credentials::CallerIdentity;
use crate::transport::dial::{ByteStream, MessageHalves};
use crate::transport::frames::{MessageReader, MessageWriter};
use crate::transport::keyring;
use crate::transport::own_records::own_space;
use crate::transport::protocol::{
    ClientMessage, EventForm, Hello, MESSAGE_MAX, Purpose, REQUEST_MAX, ServerMessage,
    StoreRequest, StoreResponse, WINDOW, WatchForm,
};
use crate::transport::silence::LastHeard;
use coord_api::{OpenOpts, Prefix, Revision, WatchOpts};
use replicated_state::StoreHandle;
use replicated_state::codec::read_message;
use replicated_state::local_watch::{LocalWatch, weight};
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::{AbortHandle, JoinSet};
use tokio_util::sync::CancellationToken;

/// Messages that wait to be sent.
const SEND_QUEUE: usize = 64;
const CALLS_MAX: usize = 1024;
const CALL_BYTES_MAX: usize = 32 << 20;
const STREAMS_MAX: usize = 4096;
/// A connection on which nothing arrives for so long is closed; clients ping far more often.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);
/// A caller's pings wait behind its long message, so it gets a pong this often while the message arrives.
const PONG_PAUSE: Duration = Duration::from_millis(250);
/// How long it may take to send what is buffered, which is a frame at most beside the message itself.
const SEND_TIMEOUT: Duration = Duration::from_secs(90);
/// About how many bytes of events, and how many events, are sent in one message.
const BATCH_BYTES: usize = 256 << 10;
const BATCH_EVENTS: usize = 512;
/// No call runs longer, whatever time its caller gives it.
const CALL_TIMEOUT_MAX: Duration = Duration::from_secs(120);
/// How long a stream waits to learn of a space that only other members know.
const NEW_SPACE_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves a caller that was admitted, until either end closes the connection or the caller is no member any more.
pub async fn serve(
    node: Arc<RaftNode>,
    identity: &ListenerIdentity,
    hello: Hello,
    caller: CallerIdentity,
    (reader, writer): MessageHalves,
) {
    let (out, queue) = mpsc::channel(SEND_QUEUE);
    let stopped = node.child_token();
    let (identity, call_bytes) = (identity.clone(), AtomicUsize::new(0));
    let peer = Arc::new(ConnectedPeer { node, identity, hello, caller, out, call_bytes });
    let serving =
        ServerConnection { peer: peer.clone(), tasks: JoinSet::new(), streams: HashMap::new() };
    let last_heard = LastHeard::now();
    let ended = tokio::select! {
        read = serving.read(reader, &last_heard) => read,
        () = last_heard.silence(SILENCE_TIMEOUT) => Err(io::ErrorKind::TimedOut.into()),
        written = write(writer, queue) => written,
        () = peer.send_status() => Ok(()),
        () = peer.removed() => Err(io::Error::other("the caller is no member any more")),
        () = stopped.cancelled() => Ok(()),
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "a connection to the store ended");
    }
}

async fn write(
    mut writer: MessageWriter<Box<dyn ByteStream>>,
    mut queue: mpsc::Receiver<ServerMessage>,
) -> io::Result<()> {
    loop {
        let message = match queue.try_recv() {
            Ok(message) => message,
            Err(_) => {
                in_time(0, writer.flush()).await?;
                let Some(message) = queue.recv().await else { return Ok(()) };
                message
            }
        };
        let bytes = postcard::to_vec(&message).map_err(io::Error::other)?;
        in_time(bytes.len(), writer.message(bytes, || ())).await?;
    }
}

/// Gives up a caller that receives too slowly.
async fn in_time<T>(bytes: usize, writing: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let limit = SEND_TIMEOUT + transfer_timeout(bytes);
    tokio::time::timeout(limit, writing).await.map_err(|_| io::ErrorKind::TimedOut)?
}

/// The caller, and the member that serves it.
struct ConnectedPeer {
    node: Arc<RaftNode>,
    identity: ListenerIdentity,
    hello: Hello,
    caller: CallerIdentity,
    out: mpsc::Sender<ServerMessage>,
    /// Bytes of pending calls.
    call_bytes: AtomicUsize,
}

struct ServerConnection {
    peer: Arc<ConnectedPeer>,
    /// Calls and streams; they end with the connection.
    tasks: JoinSet<()>,
    /// Each stream's task, and the batches that it may send.
    streams: HashMap<u64, (AbortHandle, Arc<Semaphore>)>,
}

impl ServerConnection {
    async fn read(
        mut self,
        mut reader: MessageReader<Box<dyn ByteStream>>,
        last_heard: &LastHeard,
    ) -> io::Result<()> {
        let is_master = self.peer.hello.purpose == Purpose::Raft;
        let limit = if is_master { MESSAGE_MAX } else { REQUEST_MAX };
        loop {
            let mut next_pong = Instant::now() + PONG_PAUSE;
            let arriving = || {
                last_heard.mark();
                if Instant::now() >= next_pong {
                    next_pong = Instant::now() + PONG_PAUSE;
                    self.peer.pong();
                }
            };
            let Some(message) = reader.message(limit, arriving).await? else { return Ok(()) };
            last_heard.mark();
            while self.tasks.try_join_next().is_some() {}
            match read_message(&message)? {
                ClientMessage::Call { id, request } => self.call(id, request, message.len()).await,
                ClientMessage::Watch { id, watch } => self.watch(id, watch)?,
                ClientMessage::Credit { id, batches } => {
                    if let Some((_, window)) = self.streams.get(&id) {
                        window.add_permits((batches as usize).min(WINDOW as usize));
                        if window.available_permits() > WINDOW as usize {
                            return Err(io::Error::other("more credit than was used"));
                        }
                    }
                }
                ClientMessage::Unwatch { id } => {
                    if let Some((task, _)) = self.streams.remove(&id) {
                        task.abort();
                    }
                }
                ClientMessage::Ping => self.peer.pong(),
            }
        }
    }

    async fn call(&mut self, id: u64, request: StoreRequest, bytes: usize) {
        let peer = self.peer.clone();
        let calls = self.tasks.len().saturating_sub(self.streams.len());
        let is_crowded = peer.hello.purpose != Purpose::Raft
            && (calls >= CALLS_MAX || peer.call_bytes.load(Ordering::SeqCst) > CALL_BYTES_MAX);
        if is_crowded {
            let response = StoreResponse::Refused(refusal(ErrorKindForm::Overloaded));
            return peer.send(ServerMessage::Response { id, response }).await;
        }
        let call = PendingRequest::new(peer, bytes);
        self.tasks.spawn(async move {
            let response = call.peer.respond(request).await;
            call.peer.send(ServerMessage::Response { id, response }).await;
        });
    }

    fn watch(&mut self, id: u64, form: WatchForm) -> io::Result<()> {
        if self.peer.hello.purpose != Purpose::Client || self.streams.len() >= STREAMS_MAX {
            return Err(io::Error::other("more streams than one connection may have"));
        }
        // The former stream would go on uncounted.
        if self.streams.contains_key(&id) {
            return Err(io::Error::other("a stream has this id already"));
        }
        let window = Arc::new(Semaphore::new(WINDOW as usize));
        if is_secret(form.prefix.space()) {
            return Err(io::Error::other("what only masters may read"));
        }
        let stream = send_events(self.peer.clone(), id, form, window.clone());
        let task = self.tasks.spawn(stream);
        self.streams.insert(id, (task, window));
        Ok(())
    }
}

/// A call's share of the pending bytes, until it is dropped.
struct PendingRequest {
    peer: Arc<ConnectedPeer>,
    bytes: usize,
}

impl PendingRequest {
    fn new(peer: Arc<ConnectedPeer>, bytes: usize) -> PendingRequest {
        peer.call_bytes.fetch_add(bytes, Ordering::SeqCst);
        PendingRequest { peer, bytes }
    }
}

impl Drop for PendingRequest {
    fn drop(&mut self) {
        self.peer.call_bytes.fetch_sub(self.bytes, Ordering::SeqCst);
    }
}

async fn send_events(peer: Arc<ConnectedPeer>, id: u64, form: WatchForm, window: Arc<Semaphore>) {
    peer.prepare_watch(&form.prefix, form.floor, form.start_after.unwrap_or(0)).await;
    let opts = WatchOpts {
        start_after: form.start_after.map(Revision),
        keys_only: form.keys_only,
        progress_every: form.progress_ms.map(|ms| Duration::from_millis(ms.max(10))),
        buffer: form.buffer.map(|buffer| buffer as usize),
    };
    let applied = peer.node.applied.clone();
    let mut watch = LocalWatch::new(applied, form.prefix, opts, CancellationToken::new());
    loop {
        // Changes are read only when they can be sent: for a slow consumer they are merged meanwhile.
        let Ok(permit) = window.acquire().await else { return };
        permit.forget();
        let Some(first) = watch.next().await else { return };
        let mut bytes = weight(&first);
        let mut events = vec![EventForm::from(&first)];
        while bytes < BATCH_BYTES && events.len() < BATCH_EVENTS {
            let Some(event) = watch.ready() else { break };
            bytes += weight(&event);
            events.push((&event).into());
        }
        peer.send(ServerMessage::Events { id, events }).await;
    }
}

impl ConnectedPeer {
    async fn send(&self, message: ServerMessage) {
        // An error means that the connection is ending.
        self.out.send(message).await.ok();
    }

    fn pong(&self) {
        // The messages of a full queue show as well that this end is alive.
        self.out.try_send(ServerMessage::Pong).ok();
    }

    /// Waits until a stream can begin: this member has the revisions that the client has seen, and knows the space
    /// if any member does.
    async fn prepare_watch(&self, prefix: &Prefix, floor: u64, start_after: u64) {
        let far = Instant::now() + Duration::from_secs(3600);
        self.node.wait_applied(floor, far).await.ok();
        let is_behind = {
            let state = self.node.applied.state.read();
            state.kind(prefix.space()).is_none() || state.applied < start_after
        };
        if is_behind {
            let deadline = Instant::now() + NEW_SPACE_TIMEOUT;
            if let Ok(index) = self.node.read_index(deadline).await {
                self.node.wait_applied(index, deadline).await.ok();
            }
        }
    }

    async fn respond(&self, request: StoreRequest) -> StoreResponse {
        match (self.hello.purpose, request) {
            // A member that has lost its disk has another id, and must not answer for the one that it was: it would
            // vote twice, and be taken to have the data of that one.
            (Purpose::Raft, StoreRequest::Peer { to, request })
                if to == self.node.identity.node =>
            {
                StoreResponse::Peer(self.node.serve(request).await)
            }
            (Purpose::Client, request) if !touches_secrets(&request) => {
                self.respond_to_client(request).await
            }
            _ => StoreResponse::Refused(refusal(ErrorKindForm::PermissionDenied)),
        }
    }

    async fn respond_to_client(&self, request: StoreRequest) -> StoreResponse {
        let store: &dyn MasterAccess = &*self.node;
        match request {
            StoreRequest::Propose { command, timeout_ms } => {
                let done = store.execute((*command.0).clone(), until(timeout_ms)).await;
                StoreResponse::Proposed(form(done))
            }
            StoreRequest::Read { keys, freshness, timeout_ms } => {
                let read = store.read(&keys, freshness, until(timeout_ms)).await;
                StoreResponse::Read(form(read.map(|snapshot| (snapshot, false).into())))
            }
            StoreRequest::List { prefix, after, limit, freshness, timeout_ms } => {
                let limit = usize::try_from(limit).unwrap_or(usize::MAX);
                let page =
                    store.list(&prefix, after.as_ref(), limit, freshness, until(timeout_ms)).await;
                StoreResponse::Read(form(page.map(Into::into)))
            }
            StoreRequest::Heartbeat { session, timeout_ms } => {
                let done = store.heartbeat(session, until(timeout_ms)).await;
                StoreResponse::HeartbeatDone(form(done))
            }
            StoreRequest::LoggedHeartbeat { session, timeout_ms } => {
                let done = self.node.log_heartbeat(session, until(timeout_ms)).await;
                StoreResponse::HeartbeatDone(form(done))
            }
            StoreRequest::Admit { node, member, voter } => {
                StoreResponse::Changed(form(store.admit(node, member, voter).await))
            }
            StoreRequest::Dismiss { node } => {
                StoreResponse::Changed(form(store.dismiss(node).await))
            }
            StoreRequest::Certify => {
                let key = self.caller.key;
                let is_known = keyring::member(&self.node.applied.state.read(), &key).is_some();
                let name = (!is_known).then_some(self.hello.name.as_str());
                let former = self.identity.former_secret.as_ref();
                let done = keyring::issue(&self.handle(), name, &key, former).await;
                StoreResponse::Certified(form(done))
            }
            StoreRequest::Enroll { name, key } => {
                let former = self.identity.former_secret.as_ref();
                let done = keyring::issue(&self.handle(), Some(&name), &key, former).await;
                StoreResponse::Certified(form(done))
            }
            StoreRequest::RenewAuthority => {
                let cluster = self.node.cluster_status();
                StoreResponse::Changed(form(keyring::renew(&self.handle(), &cluster).await))
            }
            StoreRequest::Peer { .. } => {
                StoreResponse::Refused(refusal(ErrorKindForm::PermissionDenied))
            }
        }
    }

    fn handle(&self) -> StoreHandle {
        StoreHandle::new(self.node.clone(), &OpenOpts::default())
    }

    /// Completes when the caller is no member any more.
    async fn removed(&self) {
        let mut changes = self.node.applied.space_changes(&own_space());
        loop {
            if keyring::is_removed(&self.node.applied.state.read(), &self.caller.key) {
                return;
            }
            if changes.changed().await.is_err() {
                std::future::pending().await
            }
        }
    }

    /// Sends the cluster's status, at first and whenever it changes; never completes.
    async fn send_status(&self) {
        let mut health = self.node.health();
        let mut sent = None;
        loop {
            let mut leadership = self.node.leadership();
            health.mark_unchanged();
            let status = self.node.cluster_status();
            if sent.as_ref() != Some(&status) {
                self.send(ServerMessage::Status(status.clone())).await;
                sent = Some(status);
            }
            tokio::select! {
                changed = health.changed() => if changed.is_err() { return },
                () = leadership.changed() => {}
            }
        }
    }
}

fn until(timeout_ms: u64) -> Instant {
    Instant::now() + Duration::from_millis(timeout_ms).min(CALL_TIMEOUT_MAX)
}

fn form<T>(done: coord_api::Result<T>) -> Result<T, ErrorForm> {
    done.map_err(|error| (&error).into())
}

fn refusal(kind: ErrorKindForm) -> ErrorForm {
    ErrorForm { kind, unknown: false, detail: String::new() }
}
