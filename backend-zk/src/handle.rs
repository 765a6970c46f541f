//! The handle: each method of the Coordinator is handed to the module that does it.

use crate::client::{SharedClient, first};
use crate::conn::{Conn, ZkAccess};
use crate::core::{ZkCore, found};
use crate::follow::follow;
use crate::layout::ZkLayout;
use crate::probe::{SHORT_PATIENCE, probe};
use crate::resources::ZkResources;
use crate::session::{ZkSession, wanted};
use async_trait::async_trait;
use coord_api::{
    BoxStream, Coordinator, Error, ErrorKind, Health, Hubs, Info, Key, Member, OpenOpts, Prefix,
    ReadOpts, Result, Session, SessionOpts, SessionThread, Snapshot, Space, SpaceKind, Txn,
    TxnOutcome, WatchEvent, WatchOpts, Worker,
};
use futures_util::StreamExt;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// How often members and version are looked up again.
const INFO_EVERY: Duration = Duration::from_secs(10);
/// Longest wait for a server to tell of itself.
const INFO_TIMEOUT: Duration = Duration::from_secs(3);
/// Longest wait for sessions to end with their handle.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Between two attempts to open a session.
const RETRY: Duration = Duration::from_millis(100);

#[derive(derive_more::Debug)]
#[debug("ZkHandle({})", self.info().cluster_id)]
pub(crate) struct ZkHandle {
    core: Arc<ZkCore>,
    owner: Arc<ZkResources>,
}

impl ZkHandle {
    pub async fn open(access: ZkAccess, layout: ZkLayout, opts: OpenOpts) -> Result<ZkHandle> {
        let worker = Worker::start("zookeeper")?;
        let sessions = SessionThread::start("zookeeper-sessions")?;
        let (client, driver) = SharedClient::new(access, layout);
        let opening = {
            let client = client.clone();
            // The crate drives a client on the runtime it is made in.
            worker.spawn(async move {
                let conn = first(&client.access).await?;
                let (cluster, witness) = found(&conn, &client).await?;
                conn.settle(&client.access, &client.layout, "").await?;
                Ok((conn, cluster, witness))
            })
        };
        let (conn, cluster, witness) = timeout(opts.connect_timeout * 2, opening)
            .await
            .map_err(|_| ErrorKind::Unavailable)?
            .map_err(|_| ErrorKind::Internal)?
            .map_err(|error| refusal(error, &client.access))?;
        check_features(&conn, &client.layout, opts.connect_timeout).await?;
        client.adopt(conn, witness);
        worker.spawn(driver.run());
        let core = Arc::new(ZkCore::new(client.clone(), opts));
        core.learn_spaces().await?;
        let (server_version, members) = look_up(&client.access, SHORT_PATIENCE).await;
        let info = Info {
            backend: "zk",
            cluster_id: cluster,
            server_version,
            members,
            limits: crate::LIMITS,
            in_memory: false,
            shortage: None,
        };
        let runtime = worker.handle().clone();
        let (hubs, info) = (Hubs::default(), Mutex::new(info));
        let owner = Arc::new(ZkResources { client: client.clone(), worker, sessions, hubs, info });
        let weak = Arc::downgrade(&owner);
        let access = client.access.clone();
        runtime.spawn(async move {
            loop {
                sleep(INFO_EVERY).await;
                let (version, members) = look_up(&access, INFO_TIMEOUT).await;
                let Some(owner) = weak.upgrade() else { return };
                let mut info = owner.info.lock();
                info.members = members;
                if !version.is_empty() {
                    info.server_version = version;
                }
            }
        });
        Ok(ZkHandle { core, owner })
    }

    /// What does the work, unless the handle is closed.
    fn open_core(&self) -> Result<&Arc<ZkCore>> {
        if self.core.client.is_closed() { Err(ErrorKind::Closed.into()) } else { Ok(&self.core) }
    }
}

/// Version and servers, as far as they can be told.
async fn look_up(access: &ZkAccess, patience: Duration) -> (String, Vec<Member>) {
    let files = access.login.read().ok().and_then(|login| login.files);
    probe(&access.hosts, files.as_ref(), patience).await
}

#[async_trait]
impl Coordinator for ZkHandle {
    fn info(&self) -> Info {
        self.owner.info.lock().clone()
    }

    fn health(&self) -> watch::Receiver<Health> {
        self.core.client.health()
    }

    async fn ensure_space(&self, space: &Space, kind: SpaceKind) -> Result<()> {
        self.open_core()?.ensure_space(space, kind).await
    }

    async fn get_many(&self, keys: &[Key], opts: ReadOpts) -> Result<Snapshot> {
        self.open_core()?.get_many(keys, opts).await
    }

    async fn list_page(
        &self,
        prefix: &Prefix,
        after: Option<&Key>,
        limit: usize,
        opts: ReadOpts,
    ) -> Result<(Snapshot, bool)> {
        self.open_core()?.list_page(prefix, after, limit, opts).await
    }

    async fn txn(&self, txn: Txn) -> Result<TxnOutcome> {
        self.open_core()?.txn(txn, None).await
    }

    fn watch(&self, prefix: Prefix, opts: WatchOpts) -> BoxStream<WatchEvent> {
        if let Err(error) = self.open_core() {
            return futures_util::stream::iter([WatchEvent::Closed(error)]).boxed();
        }
        let floor = self.core.seen.get().max(opts.start_after.unwrap_or_default());
        let (core, owner) = (self.core.clone(), self.owner.clone());
        let stream = self.owner.hubs.open(prefix, &opts, floor, |space, hub| {
            self.owner.worker.spawn(follow(core, space, hub));
        });
        // The stream goes on when the handle is dropped.
        let keep = move |event| {
            let _keep = &owner;
            event
        };
        stream.map(keep).boxed()
    }

    async fn session(&self, opts: SessionOpts) -> Result<Arc<dyn Session>> {
        let (ttl, core) = (wanted(&opts), self.open_core()?.clone());
        let note: String = opts.name.chars().take(200).collect();
        let connecting = async move { connect(&core, ttl, &note).await };
        // The client crate drives a client on the runtime it is made in.
        let connecting = self.owner.sessions.runtime().spawn(connecting);
        let conn = connecting.await.map_err(|_| ErrorKind::Closed)??;
        let (session, opened) = ZkSession::new(self.core.clone(), conn, self.owner.clone(), ttl)?;
        let (id, ttl) = (session.id, session.ttl);
        Ok(self.owner.sessions.keep_alive(session, id, ttl, opened))
    }

    async fn close(&self) -> Result<()> {
        // Sessions end with their handle.
        self.owner.sessions.stop(CLOSE_TIMEOUT).await;
        self.core.client.close();
        self.owner.hubs.close(&ErrorKind::Closed.into());
        self.owner.worker.stop().await;
        Ok(())
    }
}

/// A new ZooKeeper session, tried until the request timeout: the last outage may just be over
/// (S12). An attempt that fails leaves at most a session without keys, which ends by itself.
async fn connect(core: &ZkCore, ttl: Duration, note: &str) -> Result<Conn> {
    let deadline = core.deadline(None);
    loop {
        let attempt = async {
            let conn = Conn::open(&core.client.access, ttl).await?;
            conn.settle(&core.client.access, &core.client.layout, note).await?;
            Ok::<_, Error>(conn)
        };
        match timeout_at(deadline, attempt).await {
            Ok(Err(error)) if error.kind == ErrorKind::Unavailable => {
                if Instant::now() + RETRY >= deadline || core.client.is_closed() {
                    return Err(error);
                }
                sleep(RETRY).await;
            }
            Ok(other) => return other,
            Err(_) => return Err(ErrorKind::Timeout.into()),
        }
    }
}

/// The digest scheme accepts everybody; a wrong password shows when the nodes do not open.
fn refusal(error: Error, access: &ZkAccess) -> Error {
    match error.kind {
        ErrorKind::PermissionDenied if access.login.has_user => {
            Error { kind: ErrorKind::Unauthenticated, ..error }
        }
        _ => error,
    }
}

/// Multi-reads and persistent watches came with 3.6.
async fn check_features(conn: &Conn, layout: &ZkLayout, limit: Duration) -> Result<()> {
    let id = layout.id();
    let asking = async {
        let mut reader = conn.client.new_multi_reader();
        reader.add_get_data(&id)?;
        reader.commit().await?;
        conn.client.watch(&id, zookeeper_client::AddWatchMode::PersistentRecursive).await?;
        Ok::<_, zookeeper_client::Error>(())
    };
    match timeout(limit, asking).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(raw)) => Err(crate::fault::of_read(&raw)),
        Err(_) => Err(ErrorKind::Unavailable.into()),
    }
}
