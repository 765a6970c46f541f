//! Opening the store that the directory holds: at once for a node that is alone, else again and again until its masters
//! answer and its disk works.

use super::{MembershipCore, StoreMembership};
use crate::membership::config::{KnownMasters, LocalConfig};
use crate::membership::open::{finish_exchange, is_alone};
use crate::membership::pool_file::PoolFile;
use crate::membership::store::{LocalStore, ReopenReason};
use coord_api::{Error, ErrorKind, Result};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Pause after an attempt has failed.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl StoreMembership {
    /// Opens the store of a node that is alone; `false`: it is not.
    pub(super) async fn open_if_alone(&self) -> Result<bool> {
        finish_exchange(&self.0.config).await?;
        let config = self.present_config()?;
        if !is_alone(&config)? {
            return Ok(false);
        }
        let store = LocalStore::open(&config).await?;
        self.attach(&mut *self.0.store.lock().await, store).await?;
        Ok(true)
    }

    /// Puts this store behind the handle, until it is outdated.
    async fn attach(&self, current: &mut Option<LocalStore>, store: LocalStore) -> Result<()> {
        self.0.coordinator.attach(store.handle()).await?;
        let (stopped, outdated) = (store.access().stopped(), store.outdated());
        tokio::spawn(replace_when_outdated(Arc::downgrade(&self.0), stopped, outdated));
        *current = Some(store);
        Ok(())
    }

    /// Uses the store if it was opened, and goes on trying if not.
    pub(super) async fn attach_or_keep_opening(
        &self,
        current: &mut Option<LocalStore>,
        opened: Result<LocalStore>,
    ) -> Result<()> {
        let attached = match opened {
            Ok(store) => self.attach(current, store).await,
            Err(error) => Err(error),
        };
        if attached.as_ref().is_err_and(|error| error.kind != ErrorKind::Closed) {
            self.keep_opening();
        }
        attached
    }

    /// Opens whatever the directory holds by then, until that works.
    pub(super) fn keep_opening(&self) {
        self.keep_opening_with(None, false);
    }

    fn keep_opening_with(&self, last_seen: Option<KnownMasters>, expects_pool: bool) {
        tokio::spawn(open_until_it_works(Arc::downgrade(&self.0), last_seen, expects_pool));
    }
}

/// A failed disk is unmounted to be repaired. In the empty folder below it a second store would be founded.
fn check_pool_is_there(config: LocalConfig) -> Result<LocalConfig> {
    match PoolFile::read(&config.dir) {
        Ok(None) => Err(Error::none(ErrorKind::Corrupt).because(
            "its files have gone after its disk failed. Mount that disk again; if it is lost, restart glusterd, and \
             run 'gluster peer probe' for this node on another one",
        )),
        _ => Ok(config),
    }
}

/// `expects_pool`: no store is founded.
async fn open_until_it_works(
    membership: Weak<MembershipCore>,
    last_seen: Option<KnownMasters>,
    expects_pool: bool,
) {
    let current = || membership.upgrade().map(StoreMembership);
    let mut logged = current().and_then(|this| Some(this.0.failure.lock().as_ref()?.kind.clone()));
    loop {
        let Some((config, look_again)) =
            current().map(|this| (this.present_config(), this.0.look_again.clone()))
        else {
            return;
        };
        let config = config.map(|config| LocalConfig { last_seen: last_seen.clone(), ..config });
        let config = if expects_pool { config.and_then(check_pool_is_there) } else { config };
        let opened = match config {
            Ok(config) => tokio::select! {
                opened = LocalStore::open(&config) => opened,
                () = look_again.notified() => continue,
            },
            Err(error) => Err(error),
        };
        let Some(this) = current() else { return };
        match opened {
            Ok(store) => {
                let mut current = this.0.store.lock().await;
                match this.attach(&mut current, store).await {
                    Ok(()) => {
                        this.0.failure.lock().take();
                        return;
                    }
                    Err(error) if error.kind == ErrorKind::Closed => return,
                    Err(error) => tracing::warn!(%error, "the pool's store"),
                }
            }
            Err(error) => {
                // Each kind of error is logged once.
                if logged.replace(error.kind.clone()) != Some(error.kind.clone()) {
                    tracing::warn!(%error, "waiting for the pool's store");
                }
                *this.0.failure.lock() = Some(error);
            }
        }
        drop(this);
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Closes a store when it is outdated, and opens what the directory holds then.
async fn replace_when_outdated(
    membership: Weak<MembershipCore>,
    stopped: CancellationToken,
    outdated: impl Future<Output = Option<ReopenReason>> + Send,
) {
    let Some(reason) = outdated.await else { return };
    let Some(this) = membership.upgrade().map(StoreMembership) else { return };
    let mut current = this.0.store.lock().await;
    if stopped.is_cancelled() {
        // The node has left the store meanwhile.
        return;
    }
    this.0.coordinator.detach().await;
    let last_seen = current.as_ref().map(LocalStore::known_masters);
    if let Some(store) = current.take() {
        store.shut_down().await;
    }
    this.keep_opening_with(last_seen, reason == ReopenReason::DiskFailed);
}
