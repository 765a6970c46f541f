//! What each node of a pool does for the store by itself: it records its address, renews its certificates, and becomes a
//! master when it is chosen. The leader takes the vote from masters that are chosen no more (`votes`).
//!
//! A node compares what there is with what should be, and does what is missing: whenever something has changed, and
//! each half minute. Doing it twice is harmless.

use crate::consensus::directory::{StoreDirectory, storage_error};
use crate::consensus::node::RaftNode;
use crate::consensus::raft_types::{ClusterStatus, MemberInfo};
use crate::membership::masters::{choose_masters, followers};
use crate::membership::pool_file::PoolFile;
use crate::membership::start::start_master_if_usable;
use crate::membership::store::{LocalStore, MaintenanceGuard, StoreRoute};
use crate::transport::credentials::KnownKeys;
use crate::transport::keyring;
use crate::transport::own_records::{own_key, own_space};
use coord_api::{
    Coordinator, CoordinatorExt, Entry, ErrorKind, Prefix, ReadOpts, Result, SpaceKind, Txn,
    WatchOpts,
};
use futures_util::StreamExt;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// Pause between two rounds if nothing changes.
const ROUND_PERIOD: Duration = Duration::from_secs(30);
/// Pause after a round has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Pause after a change: others often follow at once.
const CHANGES_PAUSE: Duration = Duration::from_millis(20);
/// A former authority is trusted for at least so long, so that members get certificates of the new one meanwhile.
const FORMER_AUTHORITY_MIN: Duration = Duration::from_secs(60);

/// Runs until the store is shut down, or its last clone is dropped.
pub fn start(store: &LocalStore) {
    let (over, ended) = (CancellationToken::new(), CancellationToken::new());
    let maintenance = Maintenance {
        // Without the guard: the task must not keep itself running.
        store: LocalStore { maintenance: Arc::default(), ..store.clone() },
        c: store.handle(),
        absent_since: Mutex::default(),
        former_authority_since: Mutex::default(),
    };
    let task = {
        let (over, ended) = (over.clone(), ended.clone().drop_guard());
        async move {
            let _ended = ended;
            let store = maintenance.store.clone();
            tokio::select! {
                () = maintenance.run() => {}
                // Without maintenance no member is started again.
                original = store.found_original() => store.give_way_to(&original).await,
                () = over.cancelled() => {}
            }
        }
    };
    store.access().spawn(Box::pin(task));
    // Each store is opened once, and gets one guard.
    store.maintenance.set(MaintenanceGuard { over, ended }).ok();
}

pub(super) struct Maintenance {
    pub(super) store: LocalStore,
    pub(super) c: Arc<dyn Coordinator>,
    /// Since when nodes that should be masters have not become any.
    pub(super) absent_since: Mutex<HashMap<String, Instant>>,
    /// Since when a former authority is trusted beside the present one.
    former_authority_since: Mutex<Option<Instant>>,
}

impl Maintenance {
    async fn run(self) {
        // A master or follower with a new address gets no data before the others know it. And the space has to exist
        // before it can be watched.
        while self.update_address().await.is_err() || self.record_node().await.is_err() {
            self.restart_member().await;
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        let watch = || self.c.watch(Prefix::all(&own_space()), WatchOpts::default());
        let mut changes = watch();
        loop {
            let before = self.roles();
            let pause = match self.round().await {
                // Nothing tells of what has changed during the round.
                Ok(()) if self.roles() != before => Duration::ZERO,
                Ok(()) => ROUND_PERIOD.min(self.store.config.lost_after / 2),
                Err(error) => {
                    tracing::debug!(%error, "the pool's members are looked at again");
                    self.restart_member().await;
                    RETRY_PAUSE
                }
            };
            let access = self.store.access();
            tokio::select! {
                // A refusal ends the watch, and may pass: another machine may have answered at a master's address.
                event = changes.next() => if event.is_none() {
                    tokio::time::sleep(RETRY_PAUSE).await;
                    changes = watch();
                },
                // The store has no records of leaders and voters.
                () = access.status_changed() => {}
                () = tokio::time::sleep(pause) => {}
            }
            tokio::time::sleep(CHANGES_PAUSE).await;
        }
    }

    pub(super) fn name(&self) -> &str {
        &self.store.config.name
    }

    pub(super) fn status(&self) -> ClusterStatus {
        self.store.access().status()
    }

    /// Who leads, and where the masters are.
    fn roles(&self) -> (Option<u64>, Vec<String>) {
        (self.status().leader, self.store.known_masters().addresses)
    }

    /// The member in this process, if it leads.
    pub(super) fn leader(&self) -> Option<Arc<RaftNode>> {
        self.store.node().filter(|node| node.leads())
    }

    /// Tells the cluster this node's present address, if it keeps data.
    async fn update_address(&self) -> Result<()> {
        let Some(node) = self.store.node() else { return Ok(()) };
        match self.status().member(node.identity.node) {
            Some(member) => self.keep_data(member.votes).await,
            None => Ok(()),
        }
    }

    /// Records this node with its address and its key.
    async fn record_node(&self) -> Result<()> {
        let _stays = self.store.own_entry.try_lock().map_err(|_| ErrorKind::Unavailable)?;
        self.c.ensure_space(&own_space(), SpaceKind::Persistent).await?;
        if let Some(dial) = self.store.dial() {
            // Its name may be another one than the last time.
            keyring::enroll(&*self.c, self.name(), &dial.credentials.key()).await?;
        }
        let address = self.store.own_address().unwrap_or_else(|| self.store.config.address.clone());
        let key = own_key("node", self.name())?;
        let (recorded, _) = self.c.get(&key, ReadOpts::default()).await?;
        if recorded.is_some_and(|entry| entry.value == address.as_bytes()) {
            return Ok(());
        }
        self.c.txn(Txn::new().put(&key, address)).await.map(drop)
    }

    async fn round(&self) -> Result<()> {
        if let Err(error) = self.update_pool_file() {
            tracing::debug!(%error, "where the masters are is not written down");
        }
        self.update_certificates().await?;
        let nodes = self.records("node/").await?;
        let nodes: Vec<&str> = names(&nodes, "node/");
        let lost = self.records("lost/").await?;
        let lost: Vec<&str> = names(&lost, "lost/");
        let (chosen, _) = self.c.get(&own_key("wish", "masters")?, ReadOpts::default()).await?;
        let chosen = chosen.map(|entry| String::from_utf8_lossy(&entry.value).into_owned());
        let chosen: Vec<&str> = chosen.as_deref().unwrap_or_default().lines().collect();
        let status = self.status();
        let current: Vec<&str> = status.voters().map(|master| master.info.name.as_str()).collect();
        if lost.contains(&self.name()) {
            self.c.txn(Txn::new().delete(&own_key("lost", self.name())?)).await?;
        }
        let masters = choose_masters(&nodes, &current, &lost, &chosen);
        if self.mark_lost_master(&nodes, &masters, &lost).await? {
            // The mark begins the next round, which chooses anew.
            return Ok(());
        }
        self.retire_former_authority(&nodes).await?;
        let is_among = |names: &[String]| names.iter().any(|name| name == self.name());
        if is_among(&masters) {
            if !current.contains(&self.name()) {
                let count = masters.len();
                tracing::info!("this node becomes one of the {count} masters of the store");
            }
            self.keep_data(true).await?;
        } else if is_among(&followers(&nodes, &masters)) {
            self.keep_data(false).await?;
        } else {
            *self.store.data_problem.lock() = None;
        }
        self.promote_third_master(&masters).await?;
        self.retire_surplus_master(&masters, &lost).await
    }

    /// The store's own records of one kind, in the order in which they were created.
    async fn records(&self, kind: &str) -> Result<Vec<Entry>> {
        let prefix = Prefix::new(&own_space(), kind)?;
        let mut entries = self.c.list(&prefix, ReadOpts::default()).await?.entries;
        entries.sort_by_key(|entry| entry.created);
        Ok(entries)
    }

    /// Writes down where the masters are, for the next start.
    fn update_pool_file(&self) -> Result<()> {
        let dir = &self.store.config.dir;
        let masters = self.store.known_masters().addresses;
        match PoolFile::read(dir).map_err(storage_error)? {
            Some(pool) if pool.masters != masters && !masters.is_empty() => {
                PoolFile { masters, ..pool }.write(dir).map_err(storage_error)
            }
            _ => Ok(()),
        }
    }

    /// Gets certificates from the pool's authority if it is another one than this node has them from.
    async fn update_certificates(&self) -> Result<()> {
        let dir = &self.store.config.dir;
        let (Some(dial), Some(pool)) =
            (self.store.dial(), PoolFile::read(dir).map_err(storage_error)?)
        else {
            return Ok(());
        };
        let (members, removed) = keyring::known_keys(&*self.c).await?;
        if let Err(error) = dial.credentials.learn_for_good(KnownKeys { members, removed }, dir) {
            tracing::debug!(%error, "the members' keys are not written down yet");
        }
        let trusted = keyring::authorities(&*self.c).await?;
        if pool.certificates.authorities == trusted && pool.former_secret.is_none() {
            return Ok(());
        }
        let certificates = self.store.certificates(None).await?;
        dial.credentials.replace(&certificates)?;
        tracing::info!("this node has certificates from the pool's present authority");
        let pool = PoolFile { certificates, former_secret: None, ..pool };
        if let Err(error) = pool.write(dir) {
            tracing::debug!(%error, "new certificates are not written down yet");
        }
        Ok(())
    }

    /// The leader ends the trust in a former authority when every node has a key in the store, and those that are up had
    /// time to get new certificates.
    async fn retire_former_authority(&self, nodes: &[&str]) -> Result<()> {
        if self.leader().is_none() || keyring::authorities(&*self.c).await?.len() < 2 {
            *self.former_authority_since.lock() = None;
            return Ok(());
        }
        let since = *self.former_authority_since.lock().get_or_insert_with(Instant::now);
        if since.elapsed() < FORMER_AUTHORITY_MIN {
            return Ok(());
        }
        for name in nodes {
            if keyring::keys_of(&*self.c, name).await?.is_empty() {
                return Ok(());
            }
        }
        keyring::retire_former(&*self.c).await
    }

    /// Makes this node a master, or a follower if `votes` is false, and updates its name and address.
    async fn keep_data(&self, votes: bool) -> Result<()> {
        // The round of a node that leaves goes on: as the leader it hands its vote over.
        let Ok(_stays) = self.store.own_entry.try_lock() else { return Ok(()) };
        let Some(node) = self.own_member().await? else { return Ok(()) };
        let Some(address) = node.address() else { return Ok(()) };
        let info = MemberInfo { name: self.name().to_owned(), address };
        let id = node.identity.node;
        let status = self.status();
        let known = status.member(id);
        if known.is_some_and(|known| known.info == info && known.votes >= votes) {
            return Ok(());
        }
        if known.is_some_and(|known| known.info.address != info.address)
            && self.store.original().await.is_some()
        {
            return Err(ErrorKind::Unavailable.into());
        }
        if let Some(known) = known.filter(|known| known.info.name != info.name)
            && let Ok(key) = own_key("node", &known.info.name)
        {
            // The node has another name now.
            self.c.txn(Txn::new().delete(&key)).await?;
        }
        self.store.access().admit(id, info, votes).await
    }

    /// Starts a member that has stopped for its disk. It cannot wait for a round that succeeds: the quorum may lack just it.
    async fn restart_member(&self) {
        if StoreDirectory::new(&self.store.config.dir).store().exists()
            && let Err(error) = self.own_member().await
        {
            tracing::debug!(%error, "this node's member is not started yet");
        }
    }

    /// The member of this process, started if there is none. `None` while its disk or its data cannot be used.
    async fn own_member(&self) -> Result<Option<Arc<RaftNode>>> {
        let own = self.store.node().filter(|node| node.failure().is_none());
        let StoreRoute::Masters(client) = &self.store.route else { return Ok(own) };
        if own.is_some() {
            return Ok(own);
        }
        if let Some(failed) = client.own_master() {
            // The next round finds out whether the disk can be used again.
            client.set_own_master(None);
            failed.shut_down().await;
            return Ok(None);
        }
        let pool = PoolFile::read(&self.store.config.dir).map_err(storage_error)?;
        let pool = pool.ok_or(ErrorKind::Corrupt)?;
        let dial = client.dial().clone();
        match start_master_if_usable(&self.store.config, &pool, dial).await? {
            Ok(node) => {
                *self.store.data_problem.lock() = None;
                let name = self.name();
                tracing::info!(name, "this node keeps the data of the store from here on");
                client.set_own_master(Some(node.clone()));
                if let Some(address) = self.store.new_address.lock().clone() {
                    node.set_address(address);
                }
                Ok(Some(node))
            }
            Err(why) => {
                let before = self.store.data_problem.lock().replace(why.clone());
                if before.as_ref() != Some(&why) {
                    tracing::error!("this node cannot keep the data of the store: {why}");
                }
                Ok(None)
            }
        }
    }
}

fn names<'a>(records: &'a [Entry], kind: &str) -> Vec<&'a str> {
    records.iter().filter_map(|entry| entry.key.name().strip_prefix(kind)).collect()
}
