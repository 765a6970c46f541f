//! A node's membership in the built-in store while its daemon runs: alone in a store of its own, or with others.
//!
//! The daemon has one handle for good, a [`SwitchableCoordinator`]; the store behind it is exchanged when the node joins or
//! leaves a pool. A node that is alone listens nowhere; it begins to when it invites the first other node. While its
//! store cannot be opened, because no master answers or its disk fails, this is tried again and again.

mod address;
mod authorities;
mod problem;
mod reopen;

pub use problem::StoreProblem;

use crate::consensus::directory::{remove_if_there, storage_error};
use crate::membership::carried;
use crate::membership::config::LocalConfig;
use crate::membership::exchange::{self, JOINED, REMOVED};
use crate::membership::members::StoreMember;
use crate::membership::pool_file::{Invitation, PoolFile};
use crate::membership::store::{LocalStore, StoreRoute};
use address::{check_admitted, read_address};
use coord_api::{
    CarriedRecords, Coordinator, Error, ErrorKind, Health, Result, SwitchableCoordinator,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, Notify, watch};

/// How long one attempt to open the store waits for masters; then the next one begins.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3600);
/// The same for the masters of a pool that has just invited this node.
const JOIN_TIMEOUT: Duration = Duration::from_secs(15);

/// The membership; clones are the same.
///
/// Changes run to their end, also when nobody waits for them any more.
#[derive(Clone, Debug)]
pub struct StoreMembership(Arc<MembershipCore>);

#[derive(Debug)]
struct MembershipCore {
    config: LocalConfig,
    /// The node's name in the next store that it opens.
    name: parking_lot::Mutex<String>,
    coordinator: Arc<SwitchableCoordinator>,
    /// `None` while it cannot be opened.
    store: Mutex<Option<LocalStore>>,
    /// Why it could not be opened the last time.
    failure: parking_lot::Mutex<Option<Error>>,
    /// Ends the present attempt to open it, since the directory holds another one.
    look_again: Arc<Notify>,
}

/// Runs a change to its end, also when the caller's future is dropped.
async fn finish<T: Send + 'static>(
    change: impl Future<Output = Result<T>> + Send + 'static,
) -> Result<T> {
    let done = tokio::spawn(change).await;
    done.map_err(|error| Error::unknown(ErrorKind::Internal).because(error))?
}

impl StoreMembership {
    /// Opens the store that the directory of `config` holds. `config.listen`, and `config.address` unless it is empty, are
    /// for when there are other nodes. Waits for masters for `patience` at most, if enough of them are there. While the
    /// store cannot be used, the handle's calls fail with `Unavailable`, and [`StoreMembership::problem`] says why.
    ///
    /// # Errors
    /// `Unsupported`: the configuration is wrong.
    pub async fn open(config: LocalConfig, patience: Duration) -> Result<StoreMembership> {
        let membership = StoreMembership(Arc::new(MembershipCore {
            name: parking_lot::Mutex::new(config.name.clone()),
            config,
            coordinator: SwitchableCoordinator::new("local"),
            store: Mutex::default(),
            failure: parking_lot::Mutex::default(),
            look_again: Arc::default(),
        }));
        match membership.open_if_alone().await {
            Ok(true) => {}
            Ok(false) => {
                let health = membership.0.coordinator.health();
                membership.keep_opening();
                // Without them the node begins, too.
                tokio::time::timeout(patience, membership.masters_answer(health)).await.ok();
            }
            Err(error) if matches!(error.kind, ErrorKind::Unsupported(_)) => return Err(error),
            Err(error) => {
                tracing::error!(
                    "the built-in store cannot be opened, which is tried again: {error}"
                );
                *membership.0.failure.lock() = Some(error);
                membership.keep_opening();
            }
        }
        Ok(membership)
    }

    /// Completes when the masters serve, or when too few of them are there to wait for.
    async fn masters_answer(&self, mut health: watch::Receiver<Health>) {
        loop {
            let now = health.borrow_and_update().clone();
            let lacks_masters = match self.0.store.lock().await.as_ref().map(|store| &store.route) {
                Some(StoreRoute::Masters(client)) => client.lacks_masters(),
                _ => false,
            };
            let is_hopeless = matches!(now, Health::Degraded { .. }) && lacks_masters;
            if now == Health::Ok || is_hopeless || health.changed().await.is_err() {
                return;
            }
        }
    }

    /// The handle that stays the same whatever store the node is in.
    pub fn handle(&self) -> Arc<dyn Coordinator> {
        self.0.coordinator.clone()
    }

    /// The request with which this node asks for an invitation; nothing in it is secret.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn request(&self) -> Result<String> {
        LocalStore::request(&self.0.config)
    }

    /// An invitation into this node's store, as text, for the node `name` that has made the `request`. `host` is where that
    /// node reaches this one.
    ///
    /// # Errors
    /// As [`LocalStore::invite`]; or the address cannot be listened on.
    pub async fn invite(&self, host: &str, name: &str, request: &str) -> Result<String> {
        let this = self.clone();
        let (host, name, request) = (host.to_owned(), name.to_owned(), request.to_owned());
        finish(async move {
            let mut current = this.0.store.lock().await;
            let store = current.as_ref().ok_or_else(not_open)?;
            if !store.is_listening() {
                this.begin_to_listen(&mut current, &host).await?;
            }
            let store = current.as_ref().ok_or_else(not_open)?;
            let invitation = store.invite(&name, &request).await?;
            Ok(this.with_own_address(store, invitation, &host).to_text())
        })
        .await
    }

    /// Opens the store of a node that was alone again, this time with a listener.
    async fn begin_to_listen(&self, current: &mut Option<LocalStore>, host: &str) -> Result<()> {
        self.record_address(host)?;
        let config = self.pool_config()?;
        self.0.coordinator.detach().await;
        if let Some(store) = current.take() {
            store.shut_down().await;
        }
        self.attach_or_keep_opening(current, LocalStore::open(&config).await).await
    }

    /// Joins the pool that the invitation is from, and takes the `carried` records along. `host` is where others reach this
    /// node.
    ///
    /// # Errors
    /// `PermissionDenied` if something in the present store would be lost, or `carried` is out of date, and others before that is left: the node is where
    /// it was. Later ones: it goes on trying to reach the new masters.
    pub async fn join(&self, invitation: &str, host: &str, carried: CarriedRecords) -> Result<()> {
        let (this, host) = (self.clone(), host.to_owned());
        let invitation = Invitation::parse(invitation)?;
        finish(async move {
            check_admitted(&this.pool_config()?, &invitation).await?;
            let mut current = this.0.store.lock().await;
            let store = current.clone().ok_or_else(not_open)?;
            carried::check_beforehand(&carried, &store).await?;
            // From here on nobody can write to the present store, so that what is checked stays true.
            this.0.coordinator.detach().await;
            let left = async {
                carried::check_complete(&carried, &store).await?;
                if !store.has_others().await? {
                    return Ok(());
                }
                let leave = store.clone().leave_with_key();
                match carried.unchanged {
                    Some(_) => carried::leave_with(&carried, &store, leave).await,
                    None => leave.await,
                }
            };
            if let Err(error) = left.await {
                this.0.coordinator.attach(store.handle()).await?;
                return Err(error);
            }
            store.shut_down().await;
            current.take();
            drop(store);
            let joined = async {
                this.forget_address()?;
                this.record_address(&host)?;
                let mut config = this.pool_config()?;
                config.open.connect_timeout = JOIN_TIMEOUT;
                let store = LocalStore::join(&config, &invitation).await?;
                carried::write_to(&carried, &store).await?;
                Ok::<_, Error>(store)
            };
            this.attach_or_keep_opening(&mut current, joined.await).await
        })
        .await
    }

    /// Leaves the pool for a new store of its own, and takes the `carried` records along. `false`: the node was alone.
    ///
    /// # Errors
    /// As [`LocalStore::leave`], or `PermissionDenied` as for [`StoreMembership::join`]: the node is where it was.
    pub async fn leave(&self, carried: CarriedRecords) -> Result<bool> {
        let this = self.clone();
        finish(async move {
            let mut current = this.0.store.lock().await;
            let store = current.clone().ok_or_else(not_open)?;
            if !store.has_others().await? {
                return Ok(false);
            }
            carried::check_beforehand(&carried, &store).await?;
            this.0.coordinator.detach().await;
            let left = async {
                carried::check_complete(&carried, &store).await?;
                carried::leave_with(&carried, &store, store.clone().leave()).await
            };
            if let Err(error) = left.await {
                this.0.coordinator.attach(store.handle()).await?;
                return Err(error);
            }
            current.take();
            drop(store);
            let opened = async {
                this.forget_address()?;
                let store = LocalStore::open(&this.present_config()?).await?;
                carried::write_to(&carried, &store).await?;
                Ok::<_, Error>(store)
            };
            this.attach_or_keep_opening(&mut current, opened.await).await?;
            Ok(true)
        })
        .await
    }

    /// Gives up a pool that this node was invited into and whose masters do not answer. The node goes on as one that was
    /// removed from its pool.
    ///
    /// # Errors
    /// A file cannot be written: nothing has changed.
    pub async fn abandon(&self) -> Result<()> {
        let this = self.clone();
        finish(async move {
            let mut current = this.0.store.lock().await;
            exchange::decide_for_none(&this.0.config.dir).map_err(storage_error)?;
            let Some(store) = current.take() else {
                this.0.look_again.notify_one();
                return Ok(());
            };
            this.0.coordinator.detach().await;
            store.shut_down().await;
            this.keep_opening();
            Ok(())
        })
        .await
    }

    /// Whether the node was removed from a pool while it was away, and its daemon has no pool of its own yet.
    pub fn was_removed(&self) -> bool {
        self.0.config.dir.join(REMOVED).exists()
    }

    /// The daemon has a pool of its own.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn forget_removal(&self) -> Result<()> {
        self.forget_address()?;
        remove_if_there(&self.0.config.dir.join(REMOVED)).map_err(storage_error)
    }

    /// Gives the node another name from the next store on: of two nodes with one name, each would replace the other.
    pub fn rename(&self, name: &str) {
        name.clone_into(&mut self.0.name.lock());
    }

    /// Whether the node was invited into its store, and has not founded it.
    pub fn is_guest(&self) -> bool {
        self.0.config.dir.join(JOINED).exists()
    }

    /// Whether this node is a master, and its disk works.
    pub async fn keeps_data(&self) -> bool {
        let store = self.store().await;
        store.is_ok_and(|store| {
            store.votes() && store.node().is_some_and(|node| node.failure().is_none())
        })
    }

    /// See [`LocalStore::members`].
    ///
    /// # Errors
    /// The store cannot be read; `Unavailable` while it is not open.
    pub async fn members(&self) -> Result<Vec<StoreMember>> {
        self.store().await?.members().await
    }

    /// See [`LocalStore::admitted`].
    ///
    /// # Errors
    /// The store cannot be read; `Unavailable` while it is not open.
    pub async fn admitted(&self) -> Result<BTreeMap<String, u64>> {
        let store = self.store().await?;
        match store.is_listening() {
            true => store.admitted().await,
            // Nobody can connect; and as the only master it may still go by a name that it had before.
            false => Ok(BTreeMap::from([(store.config.name.clone(), 0)])),
        }
    }

    /// See [`LocalStore::knows_key_of`].
    ///
    /// # Errors
    /// The store cannot be read; `Unavailable` while it is not open.
    pub async fn knows_key_of(&self, name: &str) -> Result<bool> {
        self.store().await?.knows_key_of(name).await
    }

    /// See [`LocalStore::renew_authority`].
    ///
    /// # Errors
    /// The store cannot be written; `Unavailable` while it is not open.
    pub async fn renew_authority(&self) -> Result<()> {
        let store = self.store().await?;
        finish(async move { store.renew_authority().await }).await
    }

    /// See [`LocalStore::remove`].
    ///
    /// # Errors
    /// The errors of [`LocalStore::remove`], and `Unavailable` while the store is not open.
    pub async fn remove(&self, name: &str) -> Result<()> {
        let (store, name) = (self.store().await?, name.to_owned());
        finish(async move { store.remove(&name).await }).await
    }

    /// See [`LocalStore::set_masters`].
    ///
    /// # Errors
    /// The errors of [`LocalStore::set_masters`], and `Unavailable` while the store is not open.
    pub async fn set_masters(&self, names: &[String]) -> Result<()> {
        let (store, names) = (self.store().await?, names.to_vec());
        finish(async move {
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            store.set_masters(&names).await
        })
        .await
    }

    /// Stops everything and releases the directory.
    pub async fn shut_down(&self) {
        self.0.coordinator.close().await.ok();
        if let Some(store) = self.0.store.lock().await.take() {
            store.shut_down().await;
        }
    }

    async fn store(&self) -> Result<LocalStore> {
        self.0.store.lock().await.clone().ok_or_else(not_open)
    }

    /// The configuration for what the directory holds now.
    fn present_config(&self) -> Result<LocalConfig> {
        let config = &self.0.config;
        if PoolFile::read(&config.dir).map_err(storage_error)?.is_some() {
            return self.pool_config();
        }
        Ok(LocalConfig { listen: None, name: self.0.name.lock().clone(), ..config.clone() })
    }

    /// The configuration of a node with others.
    fn pool_config(&self) -> Result<LocalConfig> {
        let mut config = LocalConfig { name: self.0.name.lock().clone(), ..self.0.config.clone() };
        if config.address.is_empty() {
            config.address = read_address(&config)?;
        }
        config.open.connect_timeout = OPEN_TIMEOUT;
        Ok(config)
    }
}

fn not_open() -> Error {
    Error::none(ErrorKind::Unavailable).because("the pool does not answer")
}
