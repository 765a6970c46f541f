//! A node that comes over to the built-in store of its peers compares all of its files with the pool. That may take an
//! administrator's answer, so it has to know after a restart that it is not done.

use super::takeover::Takeover;
use crate::store::{Pool, Readiness};
use coord_api::{Error, Result};
use std::io::ErrorKind;
use uuid::Uuid;

const BYTES_MAX: u64 = 128;

impl Takeover {
    /// Before the node looks for its peers, which may take it out of this store at any moment.
    pub(super) async fn note_own_store(&self) {
        // It may have come over already, and find that the pool has yet to begin there.
        if self.came_from().await.is_ok_and(|it| it.is_none()) {
            let path = self.came_from_file();
            let text = format!("{} {}\n", self.store_id(), self.identity.pool.0);
            if let Err(error) = self.lineage.host.write_synced(&path, text.as_bytes()).await {
                tracing::warn!(path, %error, "not written: after a restart this node may not ask about its files again");
            }
        }
    }

    /// The pool that the node was in, if it has left the noted store since.
    ///
    /// # Errors
    /// The note is there and cannot be read. The node is held until it can be, or is gone.
    pub(super) async fn came_from(&self) -> Result<Option<Pool>> {
        if self.bootstrap.is_none() {
            return Ok(None);
        }
        let path = self.came_from_file();
        let noted = self.lineage.host.text_if_there(&path, BYTES_MAX).await.map_err(|error| {
            let why = format!(
                "{path} cannot be read ({error}), so it is not known whether this node's files were compared with the pool. \
                 Without that file what only they say may be dropped: copy the working directory before you remove it."
            );
            self.store.set_readiness(Readiness::held(why.clone()));
            Error::none(coord_api::ErrorKind::Internal).because(why)
        })?;
        let Some((store, pool)) = noted.trim().split_once(' ') else { return Ok(None) };
        Ok(Uuid::parse_str(pool).ok().filter(|_| store != self.store_id()).map(Pool))
    }

    /// The files are taken over.
    pub(super) async fn forget_noted_store(&self) {
        let path = self.came_from_file();
        match self.lineage.host.unlink(&path).await {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                tracing::warn!(path, %error, "not removed: the next start compares all files again");
            }
            _ => {}
        }
    }

    fn store_id(&self) -> String {
        self.store.coordinator().info().cluster_id.to_string()
    }

    fn came_from_file(&self) -> String {
        format!("{}/coordination/came-from", self.lineage.host.dirs().work)
    }
}
