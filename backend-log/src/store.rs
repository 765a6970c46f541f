//! The log as `replicated-state` wants it, and how it is opened.

use crate::core::{LogConnection, LogCore};
use crate::driver::{Creation, LogDriver};
use crate::follower::LogFollower;
use crate::items::{CLUSTER, ItemNames, cluster_mark};
use crate::liveness;
use crate::watch::LogWatch;
use async_trait::async_trait;
use bytes::Bytes;
use coord_api::{
    BoxStream, ClusterId, Coordinator, Error, ErrorKind, Health, Info, Key, Limits, OpenOpts,
    Prefix, Result, Retry, SeenRevision, SessionId, Snapshot, WatchEvent, WatchOpts, Worker,
};
use futures_util::future::BoxFuture;
use replicated_state::command::{CommandReply, StoreCommand};
use replicated_state::{ReadFreshness, StoreAccess, StoreHandle};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The contract's limits; sessions may live longer than elsewhere.
const LIMITS: Limits =
    Limits { ttl: (Duration::from_secs(4), Duration::from_secs(3600)), ..Limits::CONTRACT };
/// Bytes that a namespace's name may have.
const NAMESPACE_MAX: usize = 100;
/// Between two attempts to open a handle.
const OPEN_EVERY: Duration = Duration::from_millis(200);

/// A handle's copy of the data, and the thread that keeps it up to date.
#[derive(Debug)]
struct LogStore {
    core: Arc<LogCore>,
    worker: Worker,
}

/// With its last owner everything of it ends.
impl Drop for LogStore {
    fn drop(&mut self) {
        self.core.closed.cancel();
    }
}

/// The namespace that the path of a URL names: one segment at most.
///
/// # Errors
/// `Unsupported`.
pub fn shared_name(path: &[String]) -> Result<String> {
    match path {
        [] => Ok("main".to_owned()),
        [one] if one.len() <= NAMESPACE_MAX => Ok(one.clone()),
        _ => Err(ErrorKind::Unsupported("a path of more than one segment, or of 100 bytes").into()),
    }
}

/// Opens a handle on the log of a namespace.
///
/// # Errors
/// The driver's, `Corrupt`, `Incompatible`, `ClusterReplaced`. The service has to answer within the connect timeout;
/// reading the log takes as long as it is, and ends when the service falls silent.
pub async fn open(
    driver: Arc<dyn LogDriver>,
    namespace: String,
    opts: &OpenOpts,
) -> Result<Arc<dyn Coordinator>> {
    let store = open_store(driver, namespace, opts).await?;
    Ok(Arc::new(StoreHandle::new(Arc::new(store), opts)))
}

/// For tests: ends a session as if its holder sent no beats, if the namespace has it.
///
/// # Errors
/// As [`open`]; the log cannot be written.
#[doc(hidden)]
pub async fn end_session(
    driver: Arc<dyn LogDriver>,
    namespace: String,
    session: SessionId,
    opts: &OpenOpts,
) -> Result<()> {
    let store = open_store(driver, namespace, opts).await?;
    let end = StoreCommand::CloseSession { id: session.0 };
    store.execute(end, Instant::now() + opts.request_timeout).await.map(drop)
}

async fn open_store(
    driver: Arc<dyn LogDriver>,
    namespace: String,
    opts: &OpenOpts,
) -> Result<LogStore> {
    let worker = Worker::start("coord-log")?;
    let opening = worker.spawn(begin_in_time(driver, namespace, opts.clone()));
    let core = opening.await.map_err(|error| Error::none(ErrorKind::Internal).because(error))??;
    Ok(LogStore { core, worker })
}

/// Tries until the time for connecting is over: a service that answers may still be choosing its leader, or healing.
async fn begin_in_time(
    driver: Arc<dyn LogDriver>,
    namespace: String,
    opts: OpenOpts,
) -> Result<Arc<LogCore>> {
    let deadline = Instant::now() + opts.connect_timeout;
    loop {
        match begin(driver.clone(), &namespace, opts.detect, deadline).await {
            Err(error) if error.retry() == Retry::SameHandle => {
                tokio::time::sleep(OPEN_EVERY).await;
                if Instant::now() + OPEN_EVERY >= deadline {
                    return Err(error);
                }
            }
            done => return done,
        }
    }
}

/// Reads the log, and starts the handle's tasks.
async fn begin(
    driver: Arc<dyn LogDriver>,
    namespace: &str,
    detect: Duration,
    deadline: Instant,
) -> Result<Arc<LogCore>> {
    let late = |_| Error::none(ErrorKind::Unavailable).because("no answer in time");
    let finding = tokio::time::timeout_at(deadline.into(), find_cluster(&*driver));
    let cluster = finding.await.map_err(late)??;
    let core = Arc::new(LogCore {
        driver,
        names: ItemNames::new(namespace, cluster),
        cluster,
        cluster_mark: cluster_mark(cluster),
        writer: uuid::Uuid::new_v4().as_u64_pair().0,
        applied: Arc::default(),
        queue: Default::default(),
        connection: watch::Sender::new(LogConnection::Up),
        health: watch::Sender::new(Health::Ok),
        closed: CancellationToken::new(),
        detect,
        beats: Default::default(),
    });
    let follower = LogFollower::begin(core.clone()).await?;
    tokio::spawn(follower.run());
    tokio::spawn(liveness::watch_sessions(core.clone()));
    Ok(core)
}

/// The id of the cluster, which is drawn now if it has none.
async fn find_cluster(driver: &dyn LogDriver) -> Result<ClusterId> {
    let id = match driver.read(CLUSTER).await? {
        Some(id) => id,
        None => {
            let drawn = uuid::Uuid::new_v4().into_bytes();
            // Before the id, which takes it to the disks. That of an id which comes too late means nothing.
            driver.create(&cluster_mark(ClusterId(drawn)), Bytes::new()).await?;
            let drawn = Bytes::copy_from_slice(&drawn);
            match driver.create(CLUSTER, drawn.clone()).await? {
                Creation::Done => drawn,
                Creation::Exists => driver.read(CLUSTER).await?.unwrap_or_default(),
            }
        }
    };
    let corrupt = || Error::none(ErrorKind::Corrupt).because("the cluster's id");
    let id = ClusterId(id[..].try_into().map_err(|_| corrupt())?);
    let mark = cluster_mark(id);
    if !driver.exists(&mark).await? {
        driver.create(&mark, Bytes::new()).await?;
    }
    Ok(id)
}

#[async_trait]
impl StoreAccess for LogStore {
    fn info(&self) -> Info {
        let service = self.core.driver.describe();
        Info {
            backend: service.backend,
            cluster_id: self.core.cluster,
            server_version: service.version,
            members: service.members,
            limits: LIMITS,
            in_memory: service.in_memory,
            shortage: None,
        }
    }

    fn health(&self) -> watch::Receiver<Health> {
        self.core.health.subscribe()
    }

    fn stopped(&self) -> CancellationToken {
        self.core.closed.child_token()
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.worker.spawn(task);
    }

    async fn execute(&self, command: StoreCommand, deadline: Instant) -> Result<CommandReply> {
        let closes = match &command {
            StoreCommand::CloseSession { id } => Some(*id),
            _ => None,
        };
        let reply = self.core.queue.execute(command, deadline).await?;
        if let Some(session) = closes {
            let beats = self.core.beats.lock().remove(&session);
            if let Some(beats) = beats {
                let core = self.core.clone();
                self.worker.spawn(async move { liveness::forget(&core, session, beats) });
            }
        }
        Ok(reply)
    }

    async fn read(
        &self,
        keys: &[Key],
        freshness: ReadFreshness,
        deadline: Instant,
    ) -> Result<Snapshot> {
        self.refresh(freshness, deadline).await?;
        self.core.applied.read(keys)
    }

    async fn list(
        &self,
        prefix: &Prefix,
        after: Option<&Key>,
        limit: usize,
        freshness: ReadFreshness,
        deadline: Instant,
    ) -> Result<(Snapshot, bool)> {
        self.refresh(freshness, deadline).await?;
        self.core.applied.list(prefix, after, limit)
    }

    fn watch(
        self: Arc<Self>,
        prefix: Prefix,
        opts: WatchOpts,
        _seen: Arc<SeenRevision>,
        closed: CancellationToken,
    ) -> BoxStream<WatchEvent> {
        let watch = LogWatch::new(self.core.clone(), prefix, opts, closed);
        Box::pin(futures_util::stream::unfold(watch, |mut watch| async move {
            let event = watch.next().await?;
            Some((event, watch))
        }))
    }

    async fn heartbeat(&self, session: u64, deadline: Instant) -> Result<()> {
        let mut connection = self.core.connection.subscribe();
        let up = connection.wait_for(|now| *now == LogConnection::Up);
        let is_up = tokio::time::timeout_at(deadline.into(), up).await.is_ok();
        if !is_up {
            return Err(ErrorKind::Unavailable.into());
        }
        liveness::beat(&self.core, session, deadline).await
    }

    fn session_changes(&self) -> watch::Receiver<u64> {
        self.core.applied.session_changes()
    }

    fn has_ended(&self, session: u64, opened: u64) -> bool {
        let state = self.core.applied.state.read();
        state.applied >= opened && state.session(session).is_none()
    }

    fn is_reachable(&self) -> bool {
        *self.core.connection.borrow() == LogConnection::Up
    }

    fn handle_closed(&self) {
        self.core.closed.cancel();
    }
}

impl LogStore {
    /// Waits until the copy is recent enough for a read.
    async fn refresh(&self, freshness: ReadFreshness, deadline: Instant) -> Result<()> {
        let applied = || self.core.applied.state.read().applied;
        match freshness {
            ReadFreshness::Linearizable => self.core.queue.catch_up(deadline).await,
            // The handle has seen nothing that this copy had not. Who reads in a loop leaves others their turn.
            ReadFreshness::Reaches(_) => {
                tokio::task::yield_now().await;
                Ok(())
            }
            ReadFreshness::NotOlderThan(revision) if applied() >= revision => Ok(()),
            ReadFreshness::NotOlderThan(revision) => {
                self.core.queue.catch_up(deadline).await?;
                if applied() >= revision { Ok(()) } else { Err(ErrorKind::FutureRevision.into()) }
            }
        }
    }
}
