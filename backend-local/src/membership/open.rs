//! Opening the store of a directory, joining another node's store, and leaving it.
//!
//! | the directory has | the node |
//! |---|---|
//! | nothing | founds a store, and is alone in it |
//! | `store.redb`, and no other masters in `pool` | is alone, or has founded the store |
//! | `store.redb`, and other masters in `pool` | is a master, and a client of all masters |
//! | only `pool` | is a client |

use crate::consensus::directory::{StoreDirectory, remove_if_there, replace_file, storage_error};
use crate::membership::config::LocalConfig;
use crate::membership::exchange::{self, JOINED};
use crate::membership::maintenance;
use crate::membership::members::StoreMember;
use crate::membership::next_store::NextStore;
use crate::membership::pool_file::{Invitation, PoolFile};
use crate::membership::start::{dial_config, read_pool, start_founder, start_master_if_usable};
use crate::membership::store::{LocalStore, StoreRoute};
use crate::transport::client::MasterClient;
use crate::transport::credentials::NodeCredentials;
use crate::transport::keys::{KEY_FILE, NodeKey};
use async_trait::async_trait;
use coord_api::{Backend, Coordinator, Error, ErrorKind, OpenOpts, Result};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// How long a store that was left may take to release its directory.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns what runs on a directory, for as long as it does. Locked while the directory is being opened.
type RunningStore =
    Arc<tokio::sync::Mutex<Option<Box<dyn Fn() -> Option<StoreRoute> + Send + Sync>>>>;

/// The directories that this process has open.
static RUNNING: LazyLock<Mutex<HashMap<PathBuf, RunningStore>>> = LazyLock::new(Mutex::default);

fn running_store(path: PathBuf) -> RunningStore {
    let mut running = RUNNING.lock();
    running.retain(|_, store| {
        let is_running = store
            .try_lock()
            .map_or(true, |route| route.as_ref().is_some_and(|upgrade| upgrade().is_some()));
        is_running || Arc::strong_count(store) > 1
    });
    running.entry(path).or_default().clone()
}

/// The backend behind `local:` URLs.
#[derive(Clone, Copy, Debug, Default)]
pub struct LocalBackend;

#[async_trait]
impl Backend for LocalBackend {
    fn schemes(&self) -> &'static [&'static str] {
        &["local"]
    }

    async fn open(&self, url: &str, opts: OpenOpts) -> Result<Arc<dyn Coordinator>> {
        let config = LocalConfig { open: opts, ..LocalConfig::parse(url)? };
        let opening = LocalStore::open(&config);
        match tokio::time::timeout(config.open.connect_timeout, opening).await {
            Ok(store) => Ok(store?.handle()),
            Err(_) => Err(Error::none(ErrorKind::Timeout)
                .because(format!("opening {}", config.dir.display()))),
        }
    }
}

impl LocalStore {
    /// Opens the directory, or uses what this process already runs on it.
    ///
    /// # Errors
    /// `Unavailable` while another process has the directory, or no master of its pool answers;
    /// `Corrupt`; `StorageFull`.
    pub async fn open(config: &LocalConfig) -> Result<LocalStore> {
        let path = std::path::absolute(&config.dir).unwrap_or_else(|_| config.dir.clone());
        let running = running_store(path);
        let mut running = running.lock().await;
        let route = match running.as_ref().and_then(|upgrade| upgrade()) {
            Some(route) => route,
            None => {
                let route = open_directory(config).await?;
                *running = Some(route.downgrade());
                route
            }
        };
        drop(running);
        let config = Arc::new(config.clone());
        let store = LocalStore {
            route,
            config,
            maintenance: Arc::default(),
            own_entry: Arc::default(),
            new_address: Arc::default(),
            data_problem: Arc::default(),
        };
        if store.config.listen.is_some() {
            maintenance::start(&store);
        }
        Ok(store)
    }

    /// Joins the pool that the invitation is from. Nobody may have the directory open; the store that it holds is lost,
    /// so the caller has made sure that it has no data of value.
    ///
    /// # Errors
    /// `Unavailable` if no master answers or the directory is in use; `PermissionDenied` if the
    /// invitation is for another node's key.
    pub async fn join(config: &LocalConfig, invitation: &Invitation) -> Result<LocalStore> {
        let lock = StoreDirectory::new(&config.dir).lock(config.lock_timeout).await?;
        let key = NodeKey::load_or_draw(&config.dir).map_err(storage_error)?;
        let pool = &invitation.0;
        if NodeCredentials::new(key, &pool.certificates).is_err() {
            let text = "the invitation is for another node's key";
            return Err(Error::none(ErrorKind::PermissionDenied).because(text));
        }
        // In this order a crash leaves an empty directory at worst.
        exchange::clear(&config.dir).map_err(storage_error)?;
        replace_file(&config.dir, JOINED, b"").map_err(storage_error)?;
        pool.write(&config.dir).map_err(storage_error)?;
        drop(lock);
        LocalStore::open(config).await
    }

    /// Leaves the pool: the next opening of the directory founds a new store. All handles are closed.
    ///
    /// # Errors
    /// The store cannot be written, and nothing is changed here; `Unsupported` for a pool of one node.
    pub async fn leave(self) -> Result<()> {
        let key = self.config.dir.join(KEY_FILE);
        self.leave_with_key().await?;
        // Each pool gets another key.
        remove_if_there(&key).map_err(storage_error)
    }

    /// The same, for a node that keeps its key because it has an invitation to another pool for it.
    ///
    /// # Errors
    /// As [`LocalStore::leave`].
    pub(super) async fn leave_with_key(self) -> Result<()> {
        let is_other = |member: &StoreMember| member.name != self.config.name;
        if !self.members().await?.iter().any(is_other) {
            return Err(Error::none(ErrorKind::Unsupported("leaving a pool of one node")));
        }
        let _leaving = self.own_entry.lock().await;
        let expect_removal = |is_expected| {
            if let Some(dial) = self.dial() {
                dial.cluster_end.expect_removal(is_expected);
            }
        };
        expect_removal(true);
        if let Err(error) = self.remove(&self.config.name).await {
            // Otherwise the others would take it for one that keeps no data.
            self.record_own_node().await.ok();
            // The others may remove this node now, and it has to go on alone then.
            expect_removal(false);
            return Err(error);
        }
        self.shut_down().await;
        let _lock = StoreDirectory::new(&self.config.dir).lock(RELEASE_TIMEOUT).await?;
        exchange::clear(&self.config.dir).map_err(storage_error)
    }
}

/// Boxed, since each crate that awaits an `async fn` compiles it again with all that it awaits: here that is the whole of Raft.
#[inline(never)]
fn open_directory(config: &LocalConfig) -> BoxFuture<'_, Result<StoreRoute>> {
    Box::pin(route_of_directory(config))
}

async fn route_of_directory(config: &LocalConfig) -> Result<StoreRoute> {
    finish_exchange(config).await?;
    let cluster_end = NextStore::for_dir(config.dir.clone());
    let Some(pool) = pool_elsewhere(config)? else {
        forget_pool_without_store(config).await?;
        let (node, peers) = start_founder(config, &cluster_end).await?;
        return Ok(StoreRoute::Member { node, peers });
    };
    let dial = dial_config(config, &pool, &cluster_end)?;
    let mut own_problem = None;
    let node = match StoreDirectory::new(&config.dir).store().exists() {
        true => match start_master_if_usable(config, &pool, dial.clone()).await? {
            Ok(node) => Some(node),
            Err(why) => {
                tracing::error!(
                    "this node uses the other masters' store and does not keep its data: {why}"
                );
                own_problem = Some(why);
                None
            }
        },
        false => None,
    };
    let mut masters = pool.masters;
    if let Some(own) = node.as_ref().and_then(|node| node.address()) {
        masters.retain(|at| *at != own);
        masters.insert(0, own);
    }
    match MasterClient::open(dial, masters, config.open.connect_timeout, true).await {
        Ok(client) => {
            client.set_own_master(node);
            Ok(StoreRoute::Masters(client))
        }
        Err(error) => {
            if let Some(node) = node {
                node.shut_down().await;
            }
            // The others may lack just this master, so what keeps it from running is what has to be told.
            Err(match own_problem.filter(|_| error.kind == ErrorKind::Unavailable) {
                Some(why) => {
                    Error::none(error.kind).because(format!("{why}, and no other master answers"))
                }
                None => error,
            })
        }
    }
}

/// The only master has nobody from whom it could get its store back. It begins anew, as a node that has lost the whole directory.
async fn forget_pool_without_store(config: &LocalConfig) -> Result<()> {
    let directory = StoreDirectory::new(&config.dir);
    let has_store = || directory.has_store().map_err(storage_error);
    if read_pool(config)?.is_none() || has_store()? {
        return Ok(());
    }
    let _lock = directory.lock(config.lock_timeout).await?;
    if has_store()? {
        return Ok(());
    }
    directory.put_orphan_aside().map_err(storage_error)?;
    tracing::warn!("this node was the only master, and its store is gone: it begins a new one");
    exchange::clear(&config.dir).map_err(storage_error)
}

/// Puts the store in place that the directory was decided to have, if it was.
///
/// # Errors
/// The file system's; `Unavailable` while another process has the directory.
pub async fn finish_exchange(config: &LocalConfig) -> Result<()> {
    if !exchange::is_decided(&config.dir) {
        return Ok(());
    }
    let _lock = StoreDirectory::new(&config.dir).lock(config.lock_timeout).await?;
    if exchange::finish(&config.dir).map_err(storage_error)? {
        tracing::info!(
            "this node now uses the store of its pool; its former store is kept in {}",
            config.dir.join("before").display()
        );
    }
    Ok(())
}

/// Whether opening the directory needs no other node.
///
/// # Errors
/// The directory cannot be read.
pub fn is_alone(config: &LocalConfig) -> Result<bool> {
    pool_elsewhere(config).map(|pool| pool.is_none())
}

/// The directory's pool, if other nodes are needed to use it.
fn pool_elsewhere(config: &LocalConfig) -> Result<Option<PoolFile>> {
    let has_others = |pool: &PoolFile| pool.masters.iter().any(|at| *at != config.address);
    Ok(read_pool(config)?.filter(has_others))
}
