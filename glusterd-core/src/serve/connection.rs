//! One connection: records in, each call in a task of its own, records out.
//!
//! Two loops share the stream: one reads and hands calls out, one writes answers (in whatever order
//! they come) and callbacks. Either one ending ends the connection; calls under way are finished,
//! their answers dropped. Works on any stream, encrypted or not.
//!
//! A call holds a slot of its connection until its answer is written, so a peer that does not read
//! is soon not read either.

use super::ListenerLimits;
use super::admission::{ConnectionSlot, Shares};
use super::budget::{Budget, Charge, Exhausted};
use super::dispatch::{CallTarget, Reject, Table};
use super::dump;
use super::origin::Origin;
use super::registry::{Connection, Connections};
use crate::rpc::callback::{self, CallbackProc};
use crate::rpc::header::{Call, Outcome, RPC_VERSION, Reply, RpcMessage, called_program};
use crate::rpc::record::{self, FramingError, LongRecords, RecordCodec};
use crate::rpc::{ProgramId, XdrError};
use bytes::{Buf, Bytes, BytesMut};
use futures_util::FutureExt;
use futures_util::future::select;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::codec::Decoder;
use tracing::{debug, error};

/// Least room in the buffer before a read.
const READ_BYTES: usize = 2 << 10;

/// Answers handed to the writer; more wait in their tasks.
const ANSWERS_MAX: usize = 16;

/// How long an answer that is not read may keep others for the same address waiting: users of a machine share it with its mounts.
const DELAY_MAX: Duration = Duration::from_secs(2);

/// Whoever has something to ask has done so by then.
const FIRST_WORD: Duration = Duration::from_secs(1);

/// By these stock's daemons send each other all volumes at once, and ours name all bricks of one.
const OF_DAEMONS: [ProgramId; 4] =
    [ProgramId::FRIEND, ProgramId::MGMT, ProgramId::MGMT_V3, ProgramId::JOIN];

/// Why a connection was ended from our side.
#[derive(Debug, thiserror::Error)]
enum ConnectionEnd {
    #[error("cannot read the stream")]
    Record(#[from] FramingError),
    #[error("a record without an RPC header")]
    Header(#[from] XdrError),
    #[error("a record did not arrive within {0:?}")]
    SlowReading(Duration),
    #[error("an answer could not be written within {0:?}")]
    SlowWriting(Duration),
    #[error(transparent)]
    Memory(#[from] Exhausted),
}

/// A record to be written, and what is held until it is.
struct Answer {
    record: Vec<u8>,
    /// Since when it takes room that others may wait for: who reads one answer now and then keeps none of the rest for long.
    since: Instant,
    _slot: Option<OwnedSemaphorePermit>,
    _charge: Charge,
}

/// Serves a stream until it ends.
pub async fn serve<S: AsyncRead + AsyncWrite>(
    stream: S,
    place: &ConnectionSlot,
    table: Arc<Table>,
    connections: Arc<Connections>,
    limits: ListenerLimits,
) {
    let peer = place.peer;
    let connection = connections.enter(peer, place.other_end);
    let _leave = Leave { connection: &connection, connections: &connections, table: &table };
    let (input, output) = tokio::io::split(stream);
    let (answers, to_write) = mpsc::channel(ANSWERS_MAX);
    let budget = place.shares.answers.clone();
    let desk = RecordReceiver {
        connection: connection.clone(),
        shares: place.shares.clone(),
        answers,
        slots: Arc::new(Semaphore::new(limits.calls)),
        table: table.clone(),
    };
    let ended = tokio::select! {
        ended = read(input, desk, place, &limits) => ended,
        ended = write(output, to_write, (&connection, &budget), limits.write_time) => ended,
        () = catch_up(&connection) => Ok(()),
        () = connection.closed() => Ok(()),
    };
    if let Err(end) = ended {
        debug!(%peer, reason = %describe(&end), "connection ended");
    }
}

/// Tells a connection that only listens to look at the snapshots, which may have changed while it was taken in.
/// Never returns.
async fn catch_up(connection: &Connection) {
    sleep(FIRST_WORD).await;
    if connection.only_listens() && connection.peer().ip().is_some() {
        connection.push(CallbackProc::GET_SNAPS, b"");
    }
    std::future::pending().await
}

/// Takes the connection off the books, however it ended.
struct Leave<'a> {
    connection: &'a Connection,
    connections: &'a Connections,
    table: &'a Table,
}

impl Drop for Leave<'_> {
    fn drop(&mut self) {
        self.connections.leave(self.connection);
        self.table.programs().for_each(|program| program.disconnected(self.connection));
    }
}

fn describe(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

async fn read(
    mut input: impl AsyncRead + Unpin,
    desk: RecordReceiver,
    place: &ConnectionSlot,
    limits: &ListenerLimits,
) -> Result<(), ConnectionEnd> {
    let mut codec = RecordCodec::new(limits.record_bytes);
    if place.other_end.origin == Origin::Member {
        codec = codec.with_long(LongRecords {
            limit: limits.member_record_bytes,
            are: |head| called_program(head).is_some_and(|program| OF_DAEMONS.contains(&program)),
        });
    }
    let mut buffer = BytesMut::new();
    let mut held = Charge::default();
    let first = match place.other_end.origin {
        Origin::Foreign | Origin::Member => Some(limits.first_record_time),
        Origin::Own => None,
    };
    let mut deadline = first.map(|first| (Instant::now() + first, first));
    let mut is_silent = true;
    loop {
        while let Some(record) = codec.decode(&mut buffer)? {
            if std::mem::take(&mut is_silent) {
                place.has_spoken();
            }
            let requests = &desk.shares.requests;
            let bytes = requests.decoded(record.len());
            let unread = buffer.len() + codec.gathered_bytes();
            requests.raise(&mut held, unread + bytes)?;
            let charge = held.split(bytes);
            desk.take(record, charge).await?;
            deadline = None;
        }
        let unfinished = buffer.len() + codec.gathered_bytes();
        held.lower(unfinished);
        if buffer.is_empty() {
            // Lets go of what a long record needed.
            buffer = BytesMut::new();
        }
        if (unfinished > 0 || codec.is_inside()) && deadline.is_none() {
            deadline = Some((Instant::now() + limits.record_time, limits.record_time));
        }
        buffer.reserve(READ_BYTES);
        let reading = input.read_buf(&mut buffer);
        let count = match deadline {
            None => reading.await,
            Some((at, allowed)) => {
                timeout_at(at, reading).await.map_err(|_| ConnectionEnd::SlowReading(allowed))?
            }
        };
        if count.map_err(FramingError::Io)? == 0 {
            return match unfinished {
                0 => Ok(()),
                _ => Err(FramingError::Cut.into()),
            };
        }
        desk.connection.note_bytes();
        desk.shares.requests.raise(&mut held, buffer.len() + codec.gathered_bytes())?;
    }
}

async fn write(
    mut output: impl AsyncWrite + Unpin,
    mut answers: mpsc::Receiver<Answer>,
    (connection, budget): (&Connection, &Budget),
    allowed: Duration,
) -> Result<(), ConnectionEnd> {
    let mut xid = 0u32;
    loop {
        let answer = tokio::select! {
            biased;
            answer = answers.recv() => match answer {
                Some(answer) => answer,
                None => return Ok(()),
            },
            (procedure, body) = connection.next_callback() => {
                xid = xid.wrapping_add(1);
                let record = callback::record(xid, procedure, &body);
                Answer { record, since: Instant::now(), _slot: None, _charge: Charge::default() }
            }
        };
        let mark = record::mark(answer.record.len()).to_be_bytes();
        let mut bytes = Buf::chain(&mark[..], &answer.record[..]);
        let writing = async {
            output.write_all_buf(&mut bytes).await?;
            output.flush().await
        };
        let written = tokio::select! {
            biased;
            written = timeout_at(answer.since + allowed, writing) => written,
            () = delays_others(budget) => return Err(ConnectionEnd::SlowWriting(DELAY_MAX)),
        };
        let written = written.map_err(|_| ConnectionEnd::SlowWriting(allowed))?;
        written.map_err(FramingError::Io)?;
    }
}

/// Completes when an answer has not been read for a while, and others for the same address wait for room.
async fn delays_others(budget: &Budget) {
    loop {
        sleep(DELAY_MAX).await;
        if budget.has_waiters() {
            return;
        }
    }
}

/// Where the reader hands its records in.
struct RecordReceiver {
    connection: Connection,
    shares: Arc<Shares>,
    answers: mpsc::Sender<Answer>,
    slots: Arc<Semaphore>,
    table: Arc<Table>,
}

impl RecordReceiver {
    /// Answers at once what can be, starts a task for the rest. Waits while the connection has as
    /// many calls under way as it may.
    async fn take(&self, record: Bytes, charge: Charge) -> Result<(), ConnectionEnd> {
        let (call, arguments) = match RpcMessage::decode(record)? {
            RpcMessage::Call(call, arguments) => (call, arguments),
            RpcMessage::ForeignCall { xid } => {
                let outcome = Outcome::RpcMismatch { low: RPC_VERSION, high: RPC_VERSION };
                self.answer(Reply { xid, outcome }.record(b"")).await;
                return Ok(());
            }
            // We never ask on this stream: callbacks are not answered.
            RpcMessage::Reply(..) => return Ok(()),
        };
        match self.table.target(&self.connection, &call) {
            Ok(CallTarget::Program(row)) => {
                let program = row.program.clone();
                let origin = self.connection.origin();
                let gate = row.gate(origin).clone();
                let commands = row.is_remote_command(origin).then(|| self.shares.commands.clone());
                let Shares { calls, queued_commands, .. } = &*self.shares;
                let turns = if commands.is_some() { queued_commands } else { calls };
                let slot = self.slots.clone().acquire_owned().await.expect("it is never closed");
                let source_turn = turns.clone().acquire_owned().await.expect("it is never closed");
                let (connection, answers) = (self.connection.clone(), self.answers.clone());
                let shares = self.shares.clone();
                tokio::spawn(async move {
                    let turns = async {
                        // The source's own first: meanwhile others have the rest.
                        let of_source = match &commands {
                            Some(commands) => Some(commands.acquire().await),
                            None => None,
                        };
                        (of_source, gate.acquire().await)
                    };
                    let turns = tokio::select! {
                        // Heard although the caller has gone: a rebalance process says that it is
                        // through, and ends.
                        biased;
                        turns = turns => turns,
                        () = connection.closed() => return,
                    };
                    let begun = Instant::now();
                    let results = program.call(&connection, call.procedure, arguments);
                    let record = settle(&call, AssertUnwindSafe(results).catch_unwind().await);
                    let took = begun.elapsed();
                    let resting = async {
                        if commands.is_some() {
                            tokio::time::sleep(took).await;
                        }
                        drop(turns);
                    };
                    let sending = async {
                        let charged = shares.answers.wait(record.len()).await;
                        // Until then the question stands for the answer: neither is held for nothing.
                        drop((charge, source_turn));
                        let since = Instant::now();
                        let answer = Answer { record, since, _slot: Some(slot), _charge: charged };
                        let _caller_gone = answers.send(answer).await;
                    };
                    let (sending, closed) = (pin!(sending), pin!(connection.closed()));
                    tokio::join!(resting, select(sending, closed));
                });
            }
            Ok(CallTarget::Dump) => {
                let results = dump::answer(&self.table, call.procedure, &arguments);
                self.answer(reply(&call, results)).await;
            }
            Err(outcome) => self.answer(Reply { xid: call.xid, outcome }.record(b"")).await,
        }
        Ok(())
    }

    async fn answer(&self, record: Vec<u8>) {
        let (since, _charge) = (Instant::now(), Charge::default());
        let answer = Answer { record, since, _slot: None, _charge };
        let _writer_gone = self.answers.send(answer).await;
    }
}

fn reply(call: &Call, results: Result<Vec<u8>, Reject>) -> Vec<u8> {
    let xid = call.xid;
    match results {
        Ok(results) => Reply { xid, outcome: Outcome::Success }.record(&results),
        Err(reject) => Reply { xid, outcome: reject.into() }.record(b""),
    }
}

/// As [`reply`], where a program that panicked has failed at this call and no other.
fn settle(call: &Call, results: std::thread::Result<Result<Vec<u8>, Reject>>) -> Vec<u8> {
    let results = results.unwrap_or_else(|_panic| {
        let (program, procedure) = (call.program.number, call.procedure);
        error!(program, procedure, "a call failed by a fault in the daemon");
        Err(Reject::SystemError)
    });
    reply(call, results)
}
