//! The servers: one connection each, used one at a time, and what to do when one fails.
//!
//! The client crate balances over all addresses and keeps choosing a dead one; so each address
//! gets a client of its own, calls stay on one that works and move on when it does not. Its
//! HTTP/2 keepalive cannot be had below etcd's limit of one ping each five seconds (the server
//! ends the connection); so each connection has a probe: a small read, whose silence breaks
//! everything that runs on the connection.

use crate::attempt::AttemptError;
use crate::channel::{EtcdAccess, EtcdChannel};
use crate::login::EtcdLogin;
use coord_api::{Error, ErrorKind, Health, Result, Retry};
use etcd_client::{Client, GetOptions, Txn, TxnResponse};
use parking_lot::Mutex;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

/// Longest answer taken from a server: a page of the largest values.
pub(crate) const ANSWER_MAX: usize = 96 << 20;

/// The service's name in the log.
const SERVICE: &str = "etcd";

pub(crate) struct ConnectionPool {
    access: EtcdAccess,
    runtime: Handle,
    slots: Vec<tokio::sync::Mutex<Option<Arc<EtcdChannel>>>>,
    current: AtomicUsize,
    health: watch::Sender<Health>,
    closed: watch::Sender<bool>,
    /// Last success of a call that needs the quorum.
    quorum_at: Mutex<Option<Instant>>,
}

/// What a call is, for the decision whether to repeat it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallKind {
    /// May be repeated anywhere.
    Read,
    /// A read that needs no quorum.
    Local,
    /// A read that may take minutes on a narrow link. It goes over the second connection, where no probe waits behind it.
    Snapshot,
    /// Repeated only when it certainly had no effect (X3).
    Write,
}

impl ConnectionPool {
    pub fn new(access: EtcdAccess, runtime: Handle) -> Arc<ConnectionPool> {
        let slots = access.login.endpoints.iter().map(|_| tokio::sync::Mutex::default()).collect();
        let start = std::process::id() as usize % access.login.endpoints.len();
        Arc::new(ConnectionPool {
            access,
            runtime,
            slots,
            current: AtomicUsize::new(start),
            health: watch::Sender::new(Health::Unreachable { since: std::time::Instant::now() }),
            closed: watch::Sender::new(false),
            quorum_at: Mutex::new(None),
        })
    }

    pub fn login(&self) -> &EtcdLogin {
        &self.access.login
    }

    pub fn detect(&self) -> Duration {
        self.access.detect
    }

    pub fn health(&self) -> &watch::Sender<Health> {
        &self.health
    }

    pub fn is_closed(&self) -> bool {
        *self.closed.borrow()
    }

    /// No server answers, or linearizable reads fail.
    fn has_outage(&self) -> bool {
        matches!(*self.health.borrow(), Health::Unreachable { .. } | Health::Degraded { .. })
    }

    /// Ends every call under way and refuses new ones.
    pub fn close(&self) {
        self.closed.send_replace(true);
        self.health.send_replace(Health::Closed);
    }

    /// Runs `op` on one server after the other, as `kind` allows, until `deadline`.
    ///
    /// `op` gets the connection to use and is called once for each attempt.
    pub async fn call<T, F, Fut>(&self, kind: CallKind, deadline: Instant, op: F) -> Result<T>
    where
        F: Fn(Client) -> Fut,
        Fut: Future<Output = std::result::Result<T, AttemptError>>,
    {
        let mut closed = self.closed.subscribe();
        let attempts = self.attempts(kind, deadline, op);
        tokio::select! {
            biased;
            _ = closed.wait_for(|closed| *closed) => Err(match kind {
                CallKind::Write => AttemptError::closed().of_write(),
                _ => ErrorKind::Closed.into(),
            }),
            result = attempts => result,
        }
    }

    /// Runs a transaction, as [`ConnectionPool::call`] does.
    pub async fn txn(&self, kind: CallKind, deadline: Instant, txn: &Txn) -> Result<TxnResponse> {
        let run = |client: Client| {
            let mut kv = client.kv_client().max_decoding_message_size(ANSWER_MAX);
            let txn = txn.clone();
            async move { kv.txn(txn).await.map_err(AttemptError::from) }
        };
        self.call(kind, deadline, run).await
    }

    async fn attempts<T, F, Fut>(&self, kind: CallKind, deadline: Instant, op: F) -> Result<T>
    where
        F: Fn(Client) -> Fut,
        Fut: Future<Output = std::result::Result<T, AttemptError>>,
    {
        let give_up = self.patience().min(deadline);
        let mut pause = Duration::from_millis(20);
        let mut refreshed = false;
        for tried in 1.. {
            let (connection, fault) = match self.attempt(kind, deadline, &op).await {
                Ok(done) => {
                    if kind != CallKind::Local {
                        *self.quorum_at.lock() = Some(Instant::now());
                    }
                    // Otherwise callers would be told of an outage until the next probe, although their calls work.
                    if matches!(kind, CallKind::Read | CallKind::Write) && self.has_outage() {
                        Health::Ok.show(&self.health, SERVICE);
                    }
                    return Ok(done);
                }
                Err(failed) => failed,
            };
            if fault.stale_token && fault.harmless && !refreshed {
                refreshed = true;
                if let Some(connection) = &connection {
                    connection.refresh(deadline).await;
                    continue;
                }
            }
            if !fault.elsewhere {
                // The next connection reads the password anew.
                if fault.kind == ErrorKind::Unauthenticated {
                    self.leave(connection).await;
                }
                return Err(finish(kind, fault));
            }
            self.leave(connection).await;
            let repeatable = kind != CallKind::Write || fault.harmless;
            let round_done = tried % self.slots.len() == 0;
            if !repeatable
                || Instant::now() >= deadline
                || (round_done && Instant::now() >= give_up)
            {
                return Err(finish(kind, fault));
            }
            if round_done {
                sleep_until((Instant::now() + pause).min(deadline)).await;
                pause = (pause * 2).min(Duration::from_millis(250));
            }
        }
        unreachable!("the loop ends by returning")
    }

    /// Until when a call goes round among servers that refuse it: an election or a restart is
    /// waited out, a known outage is not.
    fn patience(&self) -> Instant {
        let now = Instant::now();
        let detect = self.access.detect;
        // `health` follows a moment after a page of a snapshot that ends an outage.
        let was_answered = self.quorum_at.lock().is_some_and(|at| at.elapsed() < detect);
        match &*self.health.borrow() {
            Health::Unreachable { since } if since.elapsed() > detect && !was_answered => now,
            _ => now + detect,
        }
    }

    async fn attempt<T, F, Fut>(
        &self,
        kind: CallKind,
        deadline: Instant,
        op: &F,
    ) -> std::result::Result<T, (Option<Arc<EtcdChannel>>, AttemptError)>
    where
        F: Fn(Client) -> Fut,
        Fut: Future<Output = std::result::Result<T, AttemptError>>,
    {
        let at = self.current.load(Ordering::Relaxed);
        let connection = match timeout_at(deadline, self.connection()).await {
            Ok(Ok(connection)) => connection,
            Ok(Err(fault)) => return Err((None, fault)),
            Err(_) => {
                self.move_on(at);
                return Err((None, AttemptError::timeout().harmless()));
            }
        };
        let client = if matches!(kind, CallKind::Local | CallKind::Snapshot) {
            connection.local.clone()
        } else {
            connection.leading.clone()
        };
        // A read does not wait for one server while another may answer.
        let until = match kind {
            CallKind::Read | CallKind::Local if self.slots.len() > 1 => {
                deadline.min(Instant::now() + self.access.detect)
            }
            _ => deadline,
        };
        let result = tokio::select! {
            biased;
            result = op(client) => result,
            () = connection.broken() => Err(AttemptError::silence()),
            () = sleep_until(until) => Err(AttemptError::timeout()),
        };
        if result.is_ok() && kind != CallKind::Local {
            connection.note_answer();
        }
        result.map_err(|fault| (Some(connection), fault))
    }

    /// The connection in use; established now if there is none.
    pub async fn connection(&self) -> std::result::Result<Arc<EtcdChannel>, AttemptError> {
        let (at, mut slot) = loop {
            let at = self.current.load(Ordering::Relaxed);
            let slot = self.slots[at].lock().await;
            // Whoever held the lock may have given this server up.
            if self.current.load(Ordering::Relaxed) == at {
                break (at, slot);
            }
        };
        if let Some(connection) = slot.as_ref().filter(|connection| !connection.is_broken()) {
            return Ok(connection.clone());
        }
        match EtcdChannel::connect(at, &self.access, &self.runtime).await {
            Ok(connection) => Ok(slot.insert(connection).clone()),
            Err(fault) => {
                *slot = None;
                drop(slot);
                self.move_on(at);
                Err(fault)
            }
        }
    }

    /// Turns away from a connection that failed; what still runs on it may end in peace.
    pub async fn leave(&self, connection: Option<Arc<EtcdChannel>>) {
        let Some(connection) = connection else { return };
        let mut slot = self.slots[connection.at].lock().await;
        if slot.as_ref().is_some_and(|held| Arc::ptr_eq(held, &connection)) {
            *slot = None;
            drop(slot);
            self.move_on(connection.at);
        }
    }

    fn move_on(&self, from: usize) {
        let to = (from + 1) % self.slots.len();
        // Somebody else may have moved on already.
        let _ = self.current.compare_exchange(from, to, Ordering::Relaxed, Ordering::Relaxed);
    }

    /// Looks after `health` until the pool is closed (H1, H2).
    pub async fn watch_health(self: Arc<ConnectionPool>) {
        let every = self.access.detect / 4;
        let patience = self.access.detect * 3 / 5;
        loop {
            let fresh = self.quorum_at.lock().is_some_and(|at| at.elapsed() < every);
            let had_outage = self.has_outage();
            let now = if fresh { Health::Ok } else { self.probe(patience).await };
            if self.is_closed() {
                return;
            }
            // A probe that began in an outage knows less than the call that has ended that meanwhile.
            if !had_outage || self.has_outage() {
                now.show(&self.health, SERVICE);
            }
            sleep(every).await;
        }
    }

    async fn probe(&self, patience: Duration) -> Health {
        let since = std::time::Instant::now();
        let read = |serializable: bool| {
            let key = self.access.probe_key.clone();
            move |mut client: Client| {
                let mut options = GetOptions::new().with_count_only();
                if serializable {
                    options = options.with_serializable();
                }
                let key = key.clone();
                async move { client.get(key, Some(options)).await.map_err(AttemptError::from) }
            }
        };
        let until = Instant::now() + patience;
        let Err(error) = self.call(CallKind::Read, until, read(false)).await else {
            return Health::Ok;
        };
        if error.retry() != Retry::SameHandle {
            return Health::after(&error, since);
        }
        let until = Instant::now() + patience / 3;
        match self.call(CallKind::Local, until, read(true)).await {
            Ok(_) => Health::Degraded { since, why: error.to_string() },
            Err(_) => Health::Unreachable { since },
        }
    }
}

fn finish(kind: CallKind, fault: AttemptError) -> Error {
    if kind == CallKind::Write { fault.of_write() } else { fault.of_read() }
}
