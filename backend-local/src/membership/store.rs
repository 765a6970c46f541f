//! The store of a node: which way its handles take, and what that is used for beside handles.

use crate::consensus::disk::DiskFaults;
use crate::consensus::node::RaftNode;
use crate::handle::MasterAccess;
use crate::membership::config::{KnownMasters, LocalConfig};
use crate::transport::client::MasterClient;
use crate::transport::dial::DialConfig;
use crate::transport::peer_pool::PeerPool;
use coord_api::{ClusterId, Coordinator, Error, ErrorKind, OpenOpts, Result, SessionId};
use replicated_state::StoreHandle;
use replicated_state::command::StoreCommand;
use std::sync::{Arc, OnceLock};
use std::time::Instant;
use tokio_util::sync::CancellationToken;

/// A node's store. Its handles outlive it; maintenance of the pool (`maintenance.rs`) runs until it is shut down or the
/// last clone of this value is dropped.
#[derive(Clone, Debug)]
pub struct LocalStore {
    pub(super) route: StoreRoute,
    pub(super) config: Arc<LocalConfig>,
    pub(super) maintenance: Arc<OnceLock<MaintenanceGuard>>,
    /// Held while the node leaves the pool, and while maintenance enters it among the members: never both at once.
    pub(super) own_entry: Arc<tokio::sync::Mutex<()>>,
    /// Where others reach this node, if that has changed since the store was opened.
    pub(super) new_address: Arc<parking_lot::Mutex<Option<String>>>,
    /// Why this node does not keep the data though it should, as maintenance has found last.
    pub(super) data_problem: Arc<parking_lot::Mutex<Option<String>>>,
}

/// Ends a store's maintenance task when it is dropped.
#[derive(Debug)]
pub(super) struct MaintenanceGuard {
    /// Tells the task to end.
    pub over: CancellationToken,
    /// Tells that it has ended.
    pub ended: CancellationToken,
}

impl Drop for MaintenanceGuard {
    fn drop(&mut self) {
        self.over.cancel();
    }
}

/// The way that a node's handles take to the store.
#[derive(Clone, Debug)]
pub enum StoreRoute {
    /// Through the member in this process: the node is alone, or has founded the store.
    Member { node: Arc<RaftNode>, peers: Arc<PeerPool> },
    /// Through connections to the masters. If this process has a master, too, its handles do not depend on that one.
    Masters(Arc<MasterClient>),
}

impl StoreRoute {
    pub fn access(&self) -> Arc<dyn MasterAccess> {
        match self {
            StoreRoute::Member { node, .. } => node.clone(),
            StoreRoute::Masters(client) => client.clone(),
        }
    }

    /// Returns this route again for as long as somebody uses it.
    pub fn downgrade(&self) -> Box<dyn Fn() -> Option<StoreRoute> + Send + Sync> {
        match self {
            StoreRoute::Member { node, peers } => {
                let (node, peers) = (Arc::downgrade(node), Arc::downgrade(peers));
                Box::new(move || {
                    let node = node.upgrade().filter(|node| !node.is_stopping())?;
                    Some(StoreRoute::Member { node, peers: peers.upgrade()? })
                })
            }
            StoreRoute::Masters(client) => {
                let client = Arc::downgrade(client);
                let is_open = |client: &Arc<MasterClient>| !client.is_closed();
                Box::new(move || client.upgrade().filter(is_open).map(StoreRoute::Masters))
            }
        }
    }
}

impl LocalStore {
    /// A new handle, independent of all others.
    pub fn handle(&self) -> Arc<dyn Coordinator> {
        Arc::new(StoreHandle::new(self.access(), &self.config.open))
    }

    pub(super) fn access(&self) -> Arc<dyn MasterAccess> {
        self.route.access()
    }

    /// The member in this process, if there is one.
    pub(super) fn node(&self) -> Option<Arc<RaftNode>> {
        match &self.route {
            StoreRoute::Member { node, .. } => Some(node.clone()),
            StoreRoute::Masters(client) => client.own_master(),
        }
    }

    /// Whether other nodes can connect to this one.
    pub(super) fn is_listening(&self) -> bool {
        !matches!(&self.route, StoreRoute::Member { node, .. } if node.address().is_none())
    }

    /// How this node connects to others; `None` while it is alone.
    pub(super) fn dial(&self) -> Option<&DialConfig> {
        match &self.route {
            StoreRoute::Member { peers, .. } => peers.dial(),
            StoreRoute::Masters(client) => Some(client.dial()),
        }
    }

    /// Where the masters are, as far as this node knows now.
    pub(super) fn known_masters(&self) -> KnownMasters {
        let status = self.access().status();
        let addresses = status.voters().map(|master| master.info.address.clone());
        let addresses = addresses.filter(|at| !at.is_empty()).collect();
        KnownMasters { cluster: ClusterId(status.cluster), addresses }
    }

    /// Stops everything and releases the directory, whether there are handles or not.
    pub async fn shut_down(&self) {
        // The task writes files of this pool and starts members. The directory may belong to another store afterwards.
        if let Some(maintenance) = self.maintenance.get() {
            maintenance.over.cancel();
            maintenance.ended.cancelled().await;
        }
        let node = self.node();
        if let StoreRoute::Masters(client) = &self.route {
            client.close();
        }
        if let Some(node) = node {
            node.shut_down().await;
        }
    }

    /// Completes when the directory has to be opened again. `None`: the store was shut down.
    pub(super) fn outdated(&self) -> impl Future<Output = Option<ReopenReason>> + Send + use<> {
        let stopped = self.access().stopped();
        let reopen = self.dial().map(|dial| dial.cluster_end.reopen().clone());
        let member = match &self.route {
            StoreRoute::Member { node, .. } => Some((node.disk.failure(), Arc::downgrade(node))),
            StoreRoute::Masters(_) => None,
        };
        let unreached = match &self.route {
            StoreRoute::Member { node, .. } => Some(node.unreached()),
            StoreRoute::Masters(_) => None,
        };
        let not_reached = async move {
            if let Some(mut unreached) = unreached
                && unreached.wait_for(|unreached| *unreached).await.is_ok()
            {
                return;
            }
            std::future::pending().await
        };
        let diverged = divergence_of(match &self.route {
            StoreRoute::Member { node, .. } => Some(node),
            StoreRoute::Masters(_) => None,
        });
        let ended = async move {
            match reopen {
                Some(reopen) => reopen.cancelled().await,
                None => std::future::pending().await,
            }
        };
        let failed = async move {
            if let Some((mut failure, node)) = member {
                let has_failed = failure.wait_for(Option::is_some).await.is_ok();
                if has_failed && node.upgrade().is_some_and(|node| !node.is_alone()) {
                    return;
                }
            }
            std::future::pending().await
        };
        async move {
            tokio::select! {
                () = stopped.cancelled() => None,
                () = ended => Some(ReopenReason::ClusterEnded),
                () = failed => Some(ReopenReason::DiskFailed),
                () = not_reached => Some(ReopenReason::NotReached),
                () = diverged => Some(ReopenReason::NotReached),
            }
        }
    }
}

/// Completes when the member finds that the others have gone on without its changes; never if it has known that before.
fn divergence_of(node: Option<&Arc<RaftNode>>) -> impl Future<Output = ()> + use<> {
    let node = node.filter(|node| node.divergence().is_none());
    let watched = node.map(|node| (RaftNode::health(node), Arc::downgrade(node)));
    async move {
        if let Some((mut health, node)) = watched {
            while health.changed().await.is_ok() {
                if node.upgrade().is_some_and(|node| node.divergence().is_some()) {
                    return;
                }
            }
        }
        std::future::pending().await
    }
}

/// Why a store that runs is closed, and its directory opened again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReopenReason {
    /// The cluster has ended for this node.
    ClusterEnded,
    /// The disk fails, and other nodes have the data.
    DiskFailed,
    /// The member of this process gets or takes no entries, and the handles have no way to the other masters.
    NotReached,
}

/// For tests.
#[doc(hidden)]
impl LocalStore {
    /// Takes a snapshot now.
    ///
    /// # Errors
    /// `Unavailable` if the member has stopped.
    pub async fn snapshot(&self) -> Result<()> {
        match self.node() {
            Some(node) => node.snapshot().await,
            None => Ok(()),
        }
    }

    /// Forgets the history of changes.
    pub fn compact(&self) {
        if let Some(node) = self.node() {
            let mut state = node.applied.state.write();
            let now = state.applied;
            state.history.compact(now);
        }
    }

    /// Another client of the same pool, which uses no masters but these.
    ///
    /// # Errors
    /// As [`LocalStore::open`]; `Unsupported` for a store that is alone.
    pub async fn client_through(
        &self,
        masters: Vec<String>,
        opts: &OpenOpts,
    ) -> Result<Arc<dyn Coordinator>> {
        let StoreRoute::Masters(client) = &self.route else {
            return Err(Error::none(ErrorKind::Unsupported("clients of a store that is alone")));
        };
        let dial = DialConfig { silence_timeout: opts.detect, ..client.dial().clone() };
        let client = MasterClient::open(dial, masters, opts.connect_timeout, false).await?;
        Ok(Arc::new(StoreHandle::new(client, opts)))
    }

    pub fn inject(&self, faults: DiskFaults) {
        if let Some(node) = self.node() {
            node.disk.inject(faults);
        }
    }

    /// Ends a session as if its holder sent no heartbeats.
    ///
    /// # Errors
    /// The store cannot be written.
    pub async fn expire(&self, session: SessionId) -> Result<()> {
        let deadline = Instant::now() + self.config.open.request_timeout;
        let end = StoreCommand::CloseSession { id: session.0 };
        self.access().execute(end, deadline).await.map(drop)
    }
}
