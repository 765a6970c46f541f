//! A running member: log, state machine and Raft core on threads of their own, and what it does for handles in
//! this process and for other members.
//!
//! The threads are the member's own, so that a blocked caller cannot delay heartbeats (S16). A lone member sends no
//! heartbeats and has no timers: it uses no processor time while nobody uses it.

mod compaction;
mod early_election;
mod expiry;
mod full_disk;
mod health;
mod heartbeats;
mod joint_configuration;
mod membership;
mod one_way;
mod peer_reports;
mod raft_messages;
mod requests;
mod reused_ids;
mod single_voter;
mod voters;

pub use single_voter::copy_advice;

use crate::consensus::config::{ElectionTiming, MemberConfig};
use crate::consensus::directory::{StoreDirectory, StoreIdentity, random_id, storage_error};
use crate::consensus::disk::StoreDisk;
use crate::consensus::log::RaftLog;
use crate::consensus::network::PeerNetwork;
use crate::consensus::peer_protocol::PeerTransport;
use crate::consensus::raft_types::{MemberInfo, Types};
use crate::consensus::session_deadlines::SessionDeadlines;
use crate::consensus::state_machine::{Raft, StateMachine};
use crate::consensus::voting::Voting;
use coord_api::{Error, ErrorKind, Health, Result};
use futures_util::future::BoxFuture;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::Fatal;
use parking_lot::Mutex;
use replicated_state::applied::AppliedState;
use replicated_state::command::{SessionHome, StoreCommand};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// How long a member that stops may take to write its last note about votes.
const LAST_NOTE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a member that has stopped may take to release its directory.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(derive_more::Debug)]
#[debug("RaftNode({:x})", self.identity.node)]
pub struct RaftNode {
    pub identity: StoreIdentity,
    /// Drawn at each start.
    pub incarnation: u64,
    pub applied: Arc<AppliedState>,
    pub disk: Arc<StoreDisk>,
    raft: Raft,
    timing: ElectionTiming,
    voting: Arc<Voting>,
    transport: Arc<dyn PeerTransport>,
    deadlines: SessionDeadlines,
    leader_contact: one_way::LeaderContact,
    comparison: reused_ids::LogComparison,
    /// No other voter exists, or is about to: whatever is committed is applied here.
    alone: AtomicBool,
    /// Held for reading by each call that changes the members.
    changing_members: tokio::sync::RwLock<()>,
    /// Held from the check of new voters until they are committed.
    changing_voters: tokio::sync::Mutex<()>,
    health: watch::Sender<Health>,
    stopping: CancellationToken,
    /// The log's thread, which releases the directory when it ends.
    log_thread: Mutex<Option<JoinHandle<()>>>,
    runtime: Mutex<Option<OwnRuntime>>,
    /// Bytes of commands that callers wait for.
    pending_bytes: AtomicUsize,
    handle: tokio::runtime::Handle,
    /// `host:port` under which others reach it, once it listens.
    address: parking_lot::Mutex<Option<String>>,
    /// Where another process has answered as this member, which is the only voter.
    original: OnceLock<String>,
}

impl RaftNode {
    /// Opens the directory and starts the member; a lone one can serve when this returns.
    ///
    /// # Errors
    /// `Unavailable` while another process has the directory, `Corrupt`, `StorageFull`.
    // Boxed, so that Raft is not compiled again in each crate that awaits this.
    #[inline(never)]
    pub fn open(
        config: &MemberConfig,
        transport: Arc<dyn PeerTransport>,
    ) -> BoxFuture<'_, Result<Arc<RaftNode>>> {
        Box::pin(RaftNode::open_in_own_runtime(config, transport))
    }

    async fn open_in_own_runtime(
        config: &MemberConfig,
        transport: Arc<dyn PeerTransport>,
    ) -> Result<Arc<RaftNode>> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(if config.listens { 2 } else { 1 })
            .thread_name("coord-local")
            .enable_all()
            .build()
            .map_err(storage_error)?;
        let handle = runtime.handle().clone();
        let runtime = OwnRuntime(Some(runtime));
        let built = handle.spawn(RaftNode::build(config.clone(), transport, handle.clone())).await;
        let built = built.map_err(|_| Error::none(ErrorKind::Internal)).flatten();
        let node = Arc::new(built.map_err(|error| with_remedy(error, config))?);
        *node.runtime.lock() = Some(runtime);
        // Not earlier: only that task ends a wait for room, and a node that cannot open its member uses the other masters.
        node.disk.wait_when_full();
        node.spawn(full_disk::run(Arc::downgrade(&node), config.dir.clone()));
        let starting = node.clone();
        let started = handle.spawn(async move { starting.start().await }).await;
        started.map_err(|_| Error::none(ErrorKind::Internal)).flatten()?;
        Ok(node)
    }

    async fn build(
        config: MemberConfig,
        transport: Arc<dyn PeerTransport>,
        handle: tokio::runtime::Handle,
    ) -> Result<RaftNode> {
        let directory = StoreDirectory::new(&config.dir);
        let lock = Arc::new(directory.lock(config.lock_timeout).await?);
        let disk = StoreDisk::new();
        disk.inject(config.faults);
        directory.put_orphan_aside().map_err(storage_error)?;
        let identity = || Ok(StoreIdentity::draw(config.cluster));
        let opened = RaftLog::open(&directory.store(), lock.clone(), disk.clone(), identity);
        let (log, identity, log_thread) = opened.map_err(storage_error)?;
        let applied = Arc::new(AppliedState::default());
        let machine = StateMachine::open(&config.dir, lock, applied.clone(), disk.clone());
        let machine = machine.map_err(storage_error)?;
        let raft_config = config.raft(identity.cluster_id());
        let raft_config =
            raft_config.map_err(|why| Error::none(ErrorKind::Internal).because(why))?;
        compaction::check_complete(log.purged(), machine.snapshot_last())?;
        let is_new = log.is_empty();
        let grown = log.grown();
        let voting = Voting::open(&config.dir, identity.node, log.clone()).await;
        let voting = voting.map_err(storage_error)?;
        let network = PeerNetwork::new(transport.clone(), voting.clone());
        let members = network.members.clone();
        let raft = Raft::new(identity.node, raft_config, network, log, machine)
            .await
            .map_err(|error| Error::none(ErrorKind::Unavailable).because(error))?;
        members.get_or_init(|| raft.server_metrics());
        if is_new && !config.join {
            let own = MemberInfo { name: config.name.clone(), address: config.address.clone() };
            let members = BTreeMap::from([(identity.node, own)]);
            raft.initialize(members)
                .await
                .map_err(|error| Error::none(ErrorKind::Internal).because(error))?;
        }
        handle.spawn(compaction::keep_log_small(raft.clone(), grown));
        Ok(RaftNode {
            identity,
            incarnation: random_id(),
            applied,
            disk,
            raft,
            timing: config.timing,
            voting,
            transport,
            deadlines: SessionDeadlines::default(),
            leader_contact: Default::default(),
            comparison: Default::default(),
            alone: AtomicBool::new(false),
            changing_members: tokio::sync::RwLock::default(),
            changing_voters: tokio::sync::Mutex::default(),
            health: watch::Sender::new(Health::Ok),
            stopping: CancellationToken::new(),
            log_thread: Mutex::new(Some(log_thread)),
            runtime: Mutex::new(None),
            pending_bytes: AtomicUsize::new(0),
            handle,
            address: parking_lot::Mutex::default(),
            original: OnceLock::new(),
        })
    }

    /// A lone member elects itself at once; one of several starts the timers of elections.
    async fn start(self: Arc<Self>) -> Result<()> {
        let me = self.identity.node;
        // Read from the core itself: its metrics may lag behind a cluster that was founded just now.
        let members = self.raft.with_raft_state(move |state| {
            let members = state.membership_state.effective();
            let configs = members.membership().get_joint_config().clone();
            let others = members.nodes().filter(|(id, _)| **id != me);
            let others = others.map(|(id, member)| (*id, member.clone())).collect();
            (members.voter_ids().collect::<Vec<u64>>(), configs, others)
        });
        let members: (_, _, Vec<(u64, MemberInfo)>) =
            members.await.map_err(|fatal| fatal_error(&fatal))?;
        let (voters, configs, others) = members;
        let (is_sole_voter, is_followed) = (voters == [me], !others.is_empty());
        self.voting.begin(configs);
        self.spawn(reused_ids::run(Arc::downgrade(&self), self.comparison.requests()));
        if is_sole_voter {
            self.lead_alone(others).await?;
        }
        let is_alone = self.is_alone();
        // A sole voter sends heartbeats only if others follow it.
        if !is_sole_voter || (is_alone && is_followed) {
            self.set_timers(true);
        }
        if !is_sole_voter {
            self.mark_without_quorum();
            let others = voters.into_iter().filter(|id| *id != me).collect();
            self.spawn(peer_reports::run(Arc::downgrade(&self), others));
            self.spawn(early_election::run(Arc::downgrade(&self), self.incarnation));
        }
        self.spawn(heartbeats::run(Arc::downgrade(&self), self.leadership()));
        self.spawn(peer_reports::keep_marker_fresh(Arc::downgrade(&self)));
        self.spawn(joint_configuration::finish_abandoned(Arc::downgrade(&self), self.leadership()));
        self.spawn(health::watch_for_quorum(Arc::downgrade(&self), self.health.subscribe()));
        self.spawn(one_way::watch_leader(Arc::downgrade(&self), self.health.subscribe()));
        self.spawn(one_way::watch_silence(Arc::downgrade(&self), self.leadership()));
        let (node, changes) = (Arc::downgrade(&self), self.leadership());
        self.spawn(single_voter::lead_when_left_alone(node.clone(), changes, !is_sole_voter));
        self.spawn(expiry::run(node.clone(), self.stopping.clone()));
        if is_alone {
            self.end_orphaned_sessions().await;
        } else {
            self.spawn(async move {
                if let Some(node) = node.upgrade() {
                    node.end_orphaned_sessions().await;
                }
            });
        }
        Ok(())
    }

    /// Switches the Raft core's timers of heartbeats and of elections on or off.
    fn set_timers(&self, are_on: bool) {
        self.raft.runtime_config().tick(are_on);
        self.raft.runtime_config().elect(are_on);
    }

    /// Ends the sessions that were held in this process before its restart.
    async fn end_orphaned_sessions(&self) {
        let is_orphaned = |home: &SessionHome| {
            home.node == self.identity.node && home.incarnation != self.incarnation
        };
        let sessions: Vec<(u64, u64)> = {
            let state = self.applied.state.read();
            let orphaned =
                state.sessions().filter(|(_, s)| s.home.as_ref().is_some_and(is_orphaned));
            orphaned.map(|(id, session)| (id, session.epoch)).collect()
        };
        if !sessions.is_empty() {
            let deadline = Instant::now() + Duration::from_secs(5);
            let ended = self.propose(StoreCommand::Expire { sessions }, deadline).await;
            if let Err(error) = ended {
                tracing::info!(%error, "sessions of the last run end by their TTL");
            }
        }
    }

    pub fn spawn<F>(&self, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.handle.spawn(task);
    }

    pub fn health(&self) -> watch::Receiver<Health> {
        self.health.subscribe()
    }

    /// `host:port` under which others reach it; `None` while it does not listen.
    pub fn address(&self) -> Option<String> {
        self.address.lock().clone()
    }

    /// Records that it listens, which it does until it stops or its disk fails, or that it is reached under another
    /// address.
    pub fn set_address(&self, address: String) {
        *self.address.lock() = Some(address);
    }

    /// Why its disk cannot be used any more; `None` while it can.
    pub fn failure(&self) -> Option<String> {
        self.disk.failure().borrow().clone()
    }

    /// A token that is cancelled when the member stops.
    pub fn child_token(&self) -> CancellationToken {
        self.stopping.child_token()
    }

    pub fn is_alone(&self) -> bool {
        self.alone.load(Ordering::SeqCst)
    }

    /// The leader, as far as this member knows.
    pub fn leader(&self) -> Option<u64> {
        if self.is_alone() {
            return Some(self.identity.node);
        }
        self.raft.server_metrics().borrow_watched().current_leader
    }

    pub fn leads(&self) -> bool {
        self.leader() == Some(self.identity.node)
    }

    pub fn term(&self) -> u64 {
        self.raft.server_metrics().borrow_watched().vote.leader_id.term
    }

    /// Takes a snapshot now.
    pub async fn snapshot(&self) -> Result<()> {
        self.raft.trigger().snapshot().await.map_err(|fatal| fatal_error(&fatal))
    }

    /// Stops everything, and returns when the directory can be opened again.
    pub async fn shut_down(&self) {
        if !self.stopping.is_cancelled() {
            self.stopping.cancel();
            // The note records up to where entries are known to be committed.
            tokio::time::timeout(LAST_NOTE_TIMEOUT, self.voting.close()).await.ok();
            self.disk.close();
            self.health.send_replace(Health::Closed);
            self.raft.shutdown().await.ok();
            self.voting.release();
            drop(self.runtime.lock().take());
        }
        let thread = self.log_thread.lock().take();
        if let Some(thread) = thread {
            let joined = tokio::task::spawn_blocking(move || thread.join());
            tokio::time::timeout(RELEASE_TIMEOUT, joined).await.ok();
        }
    }

    pub fn is_stopping(&self) -> bool {
        self.stopping.is_cancelled()
    }
}

impl Drop for RaftNode {
    fn drop(&mut self) {
        self.stopping.cancel();
        self.disk.close();
        self.voting.release();
    }
}

/// A runtime that may be dropped on any thread, also on one of its own or of another runtime.
struct OwnRuntime(Option<Runtime>);

impl Drop for OwnRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

/// Adds to an error about damaged files what an administrator can do.
fn with_remedy(error: Error, config: &MemberConfig) -> Error {
    if error.kind != ErrorKind::Corrupt {
        return error;
    }
    let store = StoreDirectory::new(&config.dir).store();
    let (why, store) = (error.detail.as_deref().unwrap_or_default(), store.display());
    let dir = config.dir.display();
    let (from, then) = match config.join {
        true => ("the other nodes", String::new()),
        false => (
            "its own files",
            format!(
                ". In a pool of two, also stop glusterd on the other node, move {dir} away there, and start it"
            ),
        ),
    };
    let text = format!(
        "{why}. The way out: 'mv {store} {store}.damaged': glusterd then takes everything back from {from} by \
         itself{then}"
    );
    Error { detail: None, ..error }.because(text)
}

fn fatal_error(fatal: &Fatal<Types>) -> Error {
    Error::none(ErrorKind::Unavailable).because(fatal)
}
