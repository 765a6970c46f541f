//! What a service has to offer.

use async_trait::async_trait;
use bytes::Bytes;
use coord_api::{Member, Result};
use std::fmt;

/// Items with names, which are created once and never changed.
///
/// Names are up to 200 letters, digits, `-`, `_` and `.`; contents have up to 2 MiB, and many are empty. A future may
/// be dropped at any time; what it has sent may still take effect.
#[async_trait]
pub trait LogDriver: fmt::Debug + Send + Sync + 'static {
    /// What the service is, as far as known. Never blocks.
    fn describe(&self) -> ServiceDescription;

    /// Creates an item, unless there is one of this name. It is there with all of its content or not at all, and
    /// survives whatever the service promises to survive; one without content perhaps only once a later one with content
    /// was created.
    ///
    /// # Errors
    /// Effect Unknown unless it is certain that the item was not created and will not be. `StorageFull`, `Unavailable`,
    /// `Unauthenticated` and the like say what it is.
    async fn create(&self, name: &str, content: Bytes) -> Result<Creation>;

    /// The item's content, if there is one. Every item whose creation was completed before the call is found: a service
    /// that cannot tell gives an error.
    ///
    /// # Errors
    /// As [`LogDriver::create`], without effect.
    async fn read(&self, name: &str) -> Result<Option<Bytes>>;

    /// Whether [`LogDriver::read`] finds an item; for a service that can tell that faster.
    ///
    /// # Errors
    /// As [`LogDriver::read`].
    async fn exists(&self, name: &str) -> Result<bool> {
        Ok(self.read(name).await?.is_some())
    }

    /// Removes an item that nobody needs any more. It does no harm if it stays, or comes back.
    ///
    /// # Errors
    /// As [`LogDriver::read`].
    async fn remove(&self, name: &str) -> Result<()>;

    /// Wakes everybody who waits in [`LogDriver::announced`] with the same name, if the service can: there is a new
    /// record.
    async fn announce(&self, log: &str);

    /// Completes after an announcement. It may come too early, too often or never: everybody looks once a second
    /// besides.
    async fn announced(&self, log: &str);
}

/// Whether an item was created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Creation {
    Done,
    /// There is one of this name. Only reading it tells whose: of two that are created at once, this one may be kept.
    Exists,
}

/// What people are told about a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceDescription {
    /// The scheme of its URL.
    pub backend: &'static str,
    pub version: String,
    pub members: Vec<Member>,
    /// Whether all is lost when all servers have stopped.
    pub in_memory: bool,
}
