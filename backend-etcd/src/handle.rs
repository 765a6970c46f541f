//! The handle: each method of the Coordinator is handed to the module that does it.

use crate::channel::EtcdAccess;
use crate::core::EtcdCore;
use crate::follow::follow;
use crate::layout::EtcdLayout;
use crate::members::MemberWatch;
use crate::pool::ConnectionPool;
use crate::resources::EtcdResources;
use crate::session::EtcdSession;
use async_trait::async_trait;
use coord_api::{
    BoxStream, Coordinator, ErrorKind, Health, Hubs, Info, Key, OpenOpts, Prefix, ReadOpts, Result,
    Session, SessionOpts, SessionThread, Snapshot, Space, SpaceKind, Txn, TxnOutcome, WatchEvent,
    WatchOpts, Worker,
};
use futures_util::StreamExt;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// How often members and version are looked up again.
const INFO_EVERY: Duration = Duration::from_secs(10);

#[derive(derive_more::Debug)]
#[debug("EtcdHandle({})", self.core.cluster)]
pub(crate) struct EtcdHandle {
    core: Arc<EtcdCore>,
    owner: Arc<EtcdResources>,
}

impl EtcdHandle {
    pub async fn open(
        access: EtcdAccess,
        layout: EtcdLayout,
        opts: OpenOpts,
    ) -> Result<EtcdHandle> {
        let (worker, sessions) = (Worker::start("etcd")?, SessionThread::start("etcd-sessions")?);
        let heartbeats = ConnectionPool::new(access.clone(), sessions.runtime().clone());
        let pool = ConnectionPool::new(access, worker.handle().clone());
        let core = Arc::new(EtcdCore::open(pool.clone(), layout, opts).await?);
        pool.health().send_replace(Health::Ok);
        let mut watch = MemberWatch::new(pool.clone());
        watch.look_up(core.deadline(None)).await;
        let (server_version, members) = (watch.version.clone(), watch.members());
        let info = Info {
            backend: "etcd",
            cluster_id: core.cluster,
            server_version,
            members,
            limits: crate::LIMITS,
            in_memory: false,
            shortage: watch.shortage(),
        };
        let runtime = worker.handle().clone();
        let (hubs, info) = (Hubs::default(), Mutex::new(info));
        let owner = EtcdResources { pool: pool.clone(), worker, heartbeats, sessions, hubs, info };
        let owner = Arc::new(owner);
        runtime.spawn(pool.clone().watch_health());
        let weak = Arc::downgrade(&owner);
        runtime.spawn(async move {
            loop {
                sleep(INFO_EVERY).await;
                watch.look_up(Instant::now() + INFO_EVERY / 6).await;
                watch.ask_servers().await;
                let Some(owner) = weak.upgrade() else { return };
                let mut info = owner.info.lock();
                (info.server_version, info.members) = (watch.version.clone(), watch.members());
                info.shortage = watch.shortage();
            }
        });
        Ok(EtcdHandle { core, owner })
    }

    /// What does the work, unless the handle is closed.
    fn open_core(&self) -> Result<&Arc<EtcdCore>> {
        if self.core.pool.is_closed() { Err(ErrorKind::Closed.into()) } else { Ok(&self.core) }
    }
}

#[async_trait]
impl Coordinator for EtcdHandle {
    fn info(&self) -> Info {
        self.owner.info.lock().clone()
    }

    fn health(&self) -> watch::Receiver<Health> {
        self.core.pool.health().subscribe()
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
        let (core, owner) = (self.open_core()?.clone(), self.owner.clone());
        let (session, opened) = EtcdSession::open(core, owner, &opts).await?;
        let (id, ttl) = (session.author.id, session.ttl);
        Ok(self.owner.sessions.keep_alive(session, id, ttl, opened))
    }

    async fn close(&self) -> Result<()> {
        // Sessions end with their handle.
        self.owner.sessions.stop(self.core.opts.request_timeout).await;
        self.owner.heartbeats.close();
        self.core.pool.close();
        self.owner.hubs.close(&ErrorKind::Closed.into());
        self.owner.worker.stop().await;
        Ok(())
    }
}
