//! The dialing end of a connection: many calls and streams at once. It ends when the other end is silent.
//!
//! A call that was not sent when its time is over is never sent. When the connection ends, every call ends with a
//! [`PeerCallError`], and every stream ends. Nothing is tried again here.

use crate::consensus::peer_protocol::PeerCallError;
use crate::consensus::raft_types::ClusterStatus;
use crate::transport::dial::{ByteStream, DialConfig, DialError, HANDSHAKE_TIMEOUT, timed_out};
use crate::transport::frames::{MessageReader, MessageWriter};
use crate::transport::protocol::{
    ClientMessage, EventForm, MESSAGE_MAX, Purpose, ServerMessage, StoreRequest, StoreResponse,
    WINDOW, WatchForm,
};
use crate::transport::silence::LastHeard;
use parking_lot::Mutex;
use replicated_state::codec::read_message;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

/// Messages that wait to be sent.
const SEND_QUEUE: usize = 256;

/// The stages of a queued message.
const QUEUED: u8 = 0;
const WRITTEN: u8 = 1;
const GIVEN_UP: u8 = 2;

/// One connection; it ends with its last owner.
#[derive(Debug)]
pub struct StoreConnection {
    inner: Arc<ConnectionCore>,
    out: mpsc::Sender<QueuedMessage>,
    control: mpsc::UnboundedSender<ClientMessage>,
}

#[derive(Debug)]
struct ConnectionCore {
    /// Where it leads, for logs.
    address: String,
    over: CancellationToken,
    calls: Mutex<HashMap<u64, oneshot::Sender<StoreResponse>>>,
    streams: Mutex<HashMap<u64, mpsc::Sender<Vec<EventForm>>>>,
    next: AtomicU64,
    status: watch::Sender<ClusterStatus>,
    last_heard: LastHeard,
}

#[derive(Debug)]
struct QueuedMessage {
    message: ClientMessage,
    stage: Arc<AtomicU8>,
}

impl From<ClientMessage> for QueuedMessage {
    fn from(message: ClientMessage) -> QueuedMessage {
        QueuedMessage { message, stage: Arc::new(AtomicU8::new(QUEUED)) }
    }
}

/// Messages that wait to be sent; those about streams go first.
struct SendQueue {
    calls: mpsc::Receiver<QueuedMessage>,
    controls: mpsc::UnboundedReceiver<ClientMessage>,
}

impl SendQueue {
    fn ready(&mut self) -> Option<QueuedMessage> {
        let control = self.controls.try_recv().ok().map(QueuedMessage::from);
        control.or_else(|| self.calls.try_recv().ok())
    }

    async fn next(&mut self) -> Option<QueuedMessage> {
        tokio::select! {
            biased;
            Some(message) = self.controls.recv() => Some(message.into()),
            message = self.calls.recv() => message,
        }
    }
}

/// A stream's events; dropping it ends the stream at the other end.
#[derive(Debug)]
pub struct EventBatches {
    id: u64,
    from: mpsc::Receiver<Vec<EventForm>>,
    inner: Arc<ConnectionCore>,
    control: mpsc::UnboundedSender<ClientMessage>,
}

impl StoreConnection {
    /// Connects, and waits for the other end's status.
    ///
    /// # Errors
    /// [`DialError`], within `limit`.
    pub async fn dial(
        dial: &DialConfig,
        address: &str,
        purpose: Purpose,
        limit: Duration,
    ) -> Result<StoreConnection, DialError> {
        let deadline = Instant::now() + limit.min(HANDSHAKE_TIMEOUT);
        let (reader, writer) = dial.connect(address, purpose, deadline).await?;
        let (out, calls) = mpsc::channel(SEND_QUEUE);
        // Bounded by the number of streams: each can confirm one window of batches.
        let (control, controls) = mpsc::unbounded_channel();
        let inner = Arc::new(ConnectionCore {
            address: address.to_owned(),
            over: CancellationToken::new(),
            calls: Mutex::default(),
            streams: Mutex::default(),
            next: AtomicU64::new(1),
            status: watch::Sender::default(),
            last_heard: LastHeard::now(),
        });
        let mut status = inner.status.subscribe();
        tokio::spawn(inner.clone().run(
            reader,
            writer,
            SendQueue { calls, controls },
            dial.silence_timeout,
        ));
        let connection = StoreConnection { inner, out, control };
        let received = tokio::time::timeout_at(deadline.into(), status.changed()).await;
        received.map_err(|_| timed_out())?.map_err(|_| timed_out())?;
        if connection.is_over() {
            return Err(timed_out());
        }
        Ok(connection)
    }

    pub fn address(&self) -> &str {
        &self.inner.address
    }

    pub fn status(&self) -> watch::Receiver<ClusterStatus> {
        self.inner.status.subscribe()
    }

    pub fn is_over(&self) -> bool {
        self.inner.over.is_cancelled()
    }

    /// Completes when the connection has ended.
    pub async fn over(&self) {
        self.inner.over.cancelled().await;
    }

    /// Ends it now.
    pub fn end(&self) {
        self.inner.over.cancel();
    }

    /// Sends a request, and waits for the response for `limit` at most.
    ///
    /// # Errors
    /// `NotSent`: the other end has not got the request and will not. `Lost`: it may have.
    pub async fn call(
        &self,
        request: StoreRequest,
        limit: Duration,
    ) -> Result<StoreResponse, PeerCallError> {
        let id = self.inner.next.fetch_add(1, Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        let stage = Arc::new(AtomicU8::new(QUEUED));
        let call = PendingCall { inner: &self.inner, id, stage: stage.clone() };
        self.inner.calls.lock().insert(id, answer);
        let talking = async {
            let message = QueuedMessage { message: ClientMessage::Call { id, request }, stage };
            self.out.send(message).await.ok()?;
            answered.await.ok()
        };
        let why = tokio::select! {
            answer = talking => match answer {
                Some(answer) => return Ok(answer),
                None => "the connection has ended",
            },
            () = self.inner.over.cancelled() => "the connection has ended",
            () = tokio::time::sleep(limit) => "no answer in time",
        };
        let why = format!("{}: {why}", self.inner.address);
        Err(if call.give_up() { PeerCallError::NotSent(why) } else { PeerCallError::Lost(why) })
    }

    /// Starts a stream.
    pub fn watch(&self, watch: WatchForm) -> EventBatches {
        let id = self.inner.next.fetch_add(1, Ordering::Relaxed);
        let (to, from) = mpsc::channel(WINDOW as usize);
        if !self.is_over() {
            self.inner.streams.lock().insert(id, to);
        }
        let events =
            EventBatches { id, from, inner: self.inner.clone(), control: self.control.clone() };
        events.send(ClientMessage::Watch { id, watch });
        events
    }
}

impl Drop for StoreConnection {
    fn drop(&mut self) {
        self.end();
    }
}

/// A call's entry in the table, which is removed when the call's future is dropped.
struct PendingCall<'a> {
    inner: &'a ConnectionCore,
    id: u64,
    stage: Arc<AtomicU8>,
}

impl PendingCall<'_> {
    /// Takes the request back if it was not sent yet; returns whether that worked.
    fn give_up(&self) -> bool {
        let done =
            self.stage.compare_exchange(QUEUED, GIVEN_UP, Ordering::SeqCst, Ordering::SeqCst);
        done.is_ok() || self.stage.load(Ordering::SeqCst) == GIVEN_UP
    }
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        self.inner.calls.lock().remove(&self.id);
        self.give_up();
    }
}

impl EventBatches {
    /// The next batch; `None` when the connection has ended.
    pub async fn next(&mut self) -> Option<Vec<EventForm>> {
        let batch = tokio::select! {
            biased;
            batch = self.from.recv() => batch?,
            () = self.inner.over.cancelled() => return None,
        };
        self.send(ClientMessage::Credit { id: self.id, batches: 1 });
        Some(batch)
    }

    fn send(&self, message: ClientMessage) {
        // An error means that the connection has ended.
        self.control.send(message).ok();
    }
}

impl Drop for EventBatches {
    fn drop(&mut self) {
        self.inner.streams.lock().remove(&self.id);
        self.send(ClientMessage::Unwatch { id: self.id });
    }
}

impl ConnectionCore {
    async fn run(
        self: Arc<Self>,
        reader: MessageReader<Box<dyn ByteStream>>,
        writer: MessageWriter<Box<dyn ByteStream>>,
        outbox: SendQueue,
        silence_timeout: Duration,
    ) {
        let ended = tokio::select! {
            read = self.read(reader) => read,
            written = self.write(writer, outbox, silence_timeout / 3) => written,
            () = self.last_heard.silence(silence_timeout) => Err(io::ErrorKind::TimedOut.into()),
            () = self.over.cancelled() => Ok(()),
        };
        if let Err(error) = ended {
            tracing::debug!(address = %self.address, %error, "connection to a master ended");
        }
        self.over.cancel();
        self.calls.lock().clear();
        self.streams.lock().clear();
    }

    async fn read(&self, mut reader: MessageReader<Box<dyn ByteStream>>) -> io::Result<()> {
        while let Some(message) = reader.message(MESSAGE_MAX, || self.last_heard.mark()).await? {
            self.last_heard.mark();
            match read_message(&message)? {
                ServerMessage::Response { id, response } => {
                    if let Some(call) = self.calls.lock().remove(&id) {
                        call.send(response).ok();
                    }
                }
                ServerMessage::Events { id, events } => {
                    let stream = self.streams.lock().get(&id).cloned();
                    // No stream: it was just ended here. A full one: the other end has ignored the window.
                    if let Some(Err(mpsc::error::TrySendError::Full(_))) =
                        stream.map(|stream| stream.try_send(events))
                    {
                        return Err(io::Error::other("more events than were asked for"));
                    }
                }
                ServerMessage::Pong => {}
                ServerMessage::Status(status) => drop(self.status.send_replace(status)),
            }
        }
        Ok(())
    }

    async fn write(
        &self,
        mut writer: MessageWriter<Box<dyn ByteStream>>,
        mut outbox: SendQueue,
        ping_every: Duration,
    ) -> io::Result<()> {
        loop {
            let message = match outbox.ready() {
                Some(message) => Some(message),
                None => {
                    writer.flush().await?;
                    tokio::select! {
                        message = outbox.next() => message,
                        () = tokio::time::sleep(ping_every) => Some(QueuedMessage::from(ClientMessage::Ping)),
                    }
                }
            };
            let Some(QueuedMessage { message, stage }) = message else { return Ok(()) };
            // The caller may have given up meanwhile.
            let is_wanted =
                stage.compare_exchange(QUEUED, WRITTEN, Ordering::SeqCst, Ordering::SeqCst).is_ok();
            if is_wanted {
                let bytes = postcard::to_vec(&message).map_err(io::Error::other)?;
                // An end that receives a long message is alive, too.
                writer.message(bytes, || self.last_heard.mark()).await?;
            }
        }
    }
}
