//! This node's identity: `glusterd.info`, and the pool in `coordination/pool.info`.
//!
//! As stock's daemon, a node writes down who it is when somebody first needs to know: machines that
//! are copied from an image that was started, but never used, each draw a uuid of their own.
//!
//! | `glusterd.info` | the node is |
//! |---|---|
//! | has a uuid | that one |
//! | missing, and there are no volumes and no peers | a new one |
//! | missing otherwise, empty or damaged | the one that `recovery` finds, or else a new one |
//!
//! Facts: glusterd-store.c:2057-2200, glusterd.c:141-200 (v10.3): a bare `UUID=` is no error.

use super::last_change;
use super::recovery::{self, value};
use super::store_owner::store_owner;
use crate::host::{Host, installed_release};
use crate::model::{NodeId, OP_VERSION_MAX, OP_VERSION_MIN};
use crate::store::{GenerationId, Pool, PoolMembership, Readiness, Store};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Mutex;
use uuid::Uuid;

const BYTES_MAX: u64 = 64 << 10;
/// In `pool.info`.
const SERVICE: &str = "url";
/// The key in `glusterd.info` of an op-version that only stands in for a lost one.
const ASSUMED: &str = "assumed-op-version";
/// Of a damaged file, this much is quoted.
const QUOTED_MAX: usize = 80;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    pub node: NodeId,
    pub pool: Pool,
    /// `operating-version` as the file says: an administrator may have changed it while the daemon
    /// was down. `None`: the file does not say.
    pub op_version: Option<u32>,
    /// Of the pool's configuration that the node has followed last.
    pub generation: Option<GenerationId>,
    /// The node begins: a store that its directory holds was of another node.
    pub is_new: bool,
    /// The pool and its generation as they were noted under another uuid, or under none. They count if the service has this node in that pool.
    pub unconfirmed_pool: Option<(Pool, Option<GenerationId>)>,
}

impl Identity {
    /// Of a node that has run before, and whose files say no op-version.
    pub fn of(node: NodeId, pool: Pool, generation: Option<GenerationId>) -> Identity {
        Identity { node, pool, op_version: None, generation, is_new: false, unconfirmed_pool: None }
    }
}

/// A file that says who the node is cannot be read or written.
#[derive(Debug, thiserror::Error)]
#[error("{path} cannot be used")]
pub struct IdentityError {
    path: String,
    source: io::Error,
}

/// Reads the identity. What is missing is recovered, or drawn and not written down yet.
///
/// # Errors
/// [`IdentityError`]: a file that is there cannot be read.
pub async fn load_or_create(host: &dyn Host) -> Result<Identity, IdentityError> {
    let info_path = info_path(host);
    let info = read(host, &info_path).await?;
    let noted = read(host, &pool_path(host)).await?;
    if let Some(text) = noted.as_deref().filter(|text| pool_in(text).is_none()) {
        let path = pool_path(host);
        tracing::warn!(
            path,
            text = quoted(text),
            "damaged; the coordination service says which pool this node is in"
        );
    }
    let noted_node = noted.as_deref().and_then(|text| node_in(text, "node"));
    let pool = noted.as_deref().and_then(pool_in);
    let generation = noted.as_deref().and_then(generation_in);
    let op_version = info.as_deref().and_then(op_version);
    let in_use = recovery::is_in_use(host).await;
    let followed = followed_pool(host).await.filter(|_| in_use && pool.is_none());

    if let Some(node) = info.as_deref().and_then(|text| node_in(text, "UUID")) {
        // A copied machine was given another uuid by hand. It is in the original's pool only if the service says so.
        let is_copy = noted_node.is_some_and(|noted| noted != node);
        let unconfirmed_pool =
            pool.filter(|_| is_copy && in_use).map(|pool| (pool, generation)).or(followed);
        let pool = pool.filter(|_| !is_copy).unwrap_or_else(fresh_pool);
        let generation = generation.filter(|_| !is_copy);
        let is_new = is_copy && !in_use;
        let identity = Identity { node, pool, op_version, generation, is_new, unconfirmed_pool };
        // Those notes stay until the service has said whether they count.
        if unconfirmed_pool.is_none() {
            IdentityFiles::new(identity).write(host, place(&identity)).await?;
        }
        return Ok(identity);
    }
    let is_damaged = info.as_deref().is_some_and(|text| value(text, "UUID") != Some(""));
    if let Some(text) = info.as_deref().filter(|_| is_damaged) {
        tracing::warn!(
            path = info_path,
            text = quoted(text),
            "there is no uuid of this node in it"
        );
    }
    if (in_use || is_damaged)
        && let Some(node) =
            recovery::find(host, noted_node.or(store_owner(host).await.ok().flatten())).await
    {
        let pool = pool.unwrap_or_else(fresh_pool);
        let identity =
            Identity { unconfirmed_pool: followed, ..Identity::of(node, pool, generation) };
        write_recovered(host, node).await?;
        if followed.is_none() {
            IdentityFiles::new(identity).write(host, place(&identity)).await?;
        }
        return Ok(identity);
    }
    let node = NodeId::fresh();
    if in_use {
        tracing::error!(
            %node,
            "{info_path} does not say who this node is, and nothing else does: it goes on under a new \
             uuid. Its bricks run on and are not started again. If you know the former uuid ('gluster \
             pool list' on another node), stop glusterd, write UUID=... into the file and start it"
        );
    }
    let pool = pool.filter(|_| in_use).unwrap_or_else(fresh_pool);
    let generation = generation.filter(|_| in_use);
    Ok(Identity { is_new: !in_use, ..Identity::of(node, pool, generation) })
}

/// The pool and the generation in the note of the last change, which does not say what node has written it.
async fn followed_pool(host: &dyn Host) -> Option<(Pool, Option<GenerationId>)> {
    let noted = last_change::read(host).await.inspect_err(|error| {
        tracing::warn!(%error, "coordination/last-change cannot be used: this start does not see whether the service was set back");
    });
    noted.ok()?.map(|(pool, change)| (pool, Some(change.generation)))
}

/// The uuid in `glusterd.info`.
pub async fn noted_node(host: &dyn Host) -> Option<NodeId> {
    node_in(&read(host, &info_path(host)).await.ok()??, "UUID")
}

/// The pool that the node was last in, as it has noted; `None` where nothing is noted or can be read.
pub async fn noted_pool(host: &dyn Host) -> Option<Pool> {
    match read(host, &pool_path(host)).await.ok().flatten().and_then(|text| pool_in(&text)) {
        Some(pool) => Some(pool),
        None => Some(last_change::read(host).await.ok()??.0),
    }
}

/// The URL of the coordination service that the node has used last, without parameters.
pub async fn noted_service(host: &dyn Host) -> Option<String> {
    value(&read(host, &pool_path(host)).await.ok()??, SERVICE).map(str::to_owned)
}

/// Writes down who this node is from now on.
///
/// # Errors
/// The file cannot be written.
pub async fn write_identity(
    host: &dyn Host,
    node: NodeId,
    op_version: u32,
) -> Result<(), IdentityError> {
    // As stock writes it.
    write(host, &info_path(host), &format!("UUID={node}\noperating-version={op_version}\n")).await
}

/// The op-version is lost with the file. The highest one stands in for it until the node follows its pool, and is marked: a further
/// start would take it for an administrator's, and raise the pool's for good.
async fn write_recovered(host: &dyn Host, node: NodeId) -> Result<(), IdentityError> {
    let assumed = installed_release(host).await.op_version_max();
    let text = format!("UUID={node}\noperating-version={assumed}\n{ASSUMED}={assumed}\n");
    write(host, &info_path(host), &text).await
}

/// Writes down who the node is, once that matters, and whenever it changes from then on.
#[derive(Debug)]
pub struct IdentityFiles {
    /// What the node was when it started.
    first: PoolMembership,
    written: Mutex<FoundIdentity>,
    expects_other_pool: AtomicBool,
}

/// What the files say.
#[derive(Debug)]
struct FoundIdentity {
    place: Option<PoolMembership>,
    /// And of which pool's configuration.
    generation: Option<(Pool, GenerationId)>,
    /// The service that has it; `None`: the one that the file names.
    service: Option<String>,
}

impl IdentityFiles {
    pub fn new(identity: Identity) -> IdentityFiles {
        let (pool, generation) =
            identity.unconfirmed_pool.unwrap_or((identity.pool, identity.generation));
        let generation = generation.map(|generation| (pool, generation));
        let written = FoundIdentity { place: None, generation, service: None };
        IdentityFiles {
            first: place(&identity),
            written: Mutex::new(written),
            expects_other_pool: AtomicBool::default(),
        }
    }

    /// Returns when the files say who the node is: before anybody else relies on it.
    ///
    /// # Errors
    /// They cannot be written.
    pub async fn write(&self, host: &dyn Host, now: PoolMembership) -> Result<(), IdentityError> {
        let mut written = self.written.lock().await;
        if written.place == Some(now) {
            return Ok(());
        }
        let known = read(host, &info_path(host)).await?;
        if known.as_deref().and_then(|text| node_in(text, "UUID")) != Some(now.node) {
            let op_version = installed_release(host).await.op_version_max();
            write_identity(host, now.node, op_version).await?;
        }
        // Without hyphens, so that replacing the uuid in all files of a copy leaves this one.
        let mut text = format!("pool={}\nnode={}\n", now.pool.0, now.node.0.simple());
        if let Some((_, followed)) = written.generation.filter(|(pool, _)| *pool == now.pool) {
            text += &format!("generation={} {}\n", followed.number, followed.id);
        }
        let path = pool_path(host);
        let noted = read(host, &path).await?;
        let service = written.service.as_deref();
        if let Some(url) = service.or_else(|| value(noted.as_deref()?, SERVICE)) {
            text += &format!("{SERVICE}={url}\n");
        }
        if noted.as_deref() != Some(&text) {
            let folder = format!("{}/coordination", host.dirs().work);
            let failed = |source| IdentityError { path: folder.clone(), source };
            host.make_dirs(&folder).await.map_err(failed)?;
            write(host, &path, &text).await?;
        }
        written.place = Some(now);
        Ok(())
    }

    /// The node goes by this generation of its pool's configuration from now on, as `service` has it: a URL without
    /// parameters.
    ///
    /// # Errors
    /// It cannot be written down.
    pub async fn follow_generation(
        &self,
        host: &dyn Host,
        now: PoolMembership,
        generation: GenerationId,
        service: &str,
    ) -> Result<(), IdentityError> {
        let is_written = {
            let mut written = self.written.lock().await;
            let followed = Some((now.pool, generation));
            if written.generation == followed && written.service.as_deref() == Some(service) {
                return Ok(());
            }
            written.generation = followed;
            written.service = Some(service.to_owned());
            written.place.take().is_some() || read(host, &pool_path(host)).await?.is_some()
        };
        // A node that nobody has needed to know yet writes it down with its uuid.
        if is_written { self.write(host, now).await } else { Ok(()) }
    }

    /// [`IdentityFiles::write`] of where `store` has the node. Another pool than that of the files waits until the node is ready in it:
    /// after a restart nothing would tell that the service may be the wrong one.
    ///
    /// # Errors
    /// They cannot be written.
    pub async fn write_place(&self, host: &dyn Host, store: &Store) -> Result<(), IdentityError> {
        let now = *store.membership().borrow();
        if self.is_in_doubt(store, now).await { Ok(()) } else { self.write(host, now).await }
    }

    /// The node asks the peers that its files name to fetch it, so the pool that it comes into is not in doubt. A restart has to know that
    /// it has come, and compare its files again.
    pub fn expect_other_pool(&self) {
        self.expects_other_pool.store(true, Ordering::Relaxed);
    }

    async fn is_in_doubt(&self, store: &Store, now: PoolMembership) -> bool {
        let is_ready = *store.readiness().borrow() == Readiness::Ready;
        !is_ready
            && !self.expects_other_pool.load(Ordering::Relaxed)
            && self.written.lock().await.generation.is_some_and(|(pool, _)| pool != now.pool)
    }

    /// Follows the node where others know it already: before it shows itself in another pool.
    pub async fn follow(&self, host: &Arc<dyn Host>, store: &Store, now: PoolMembership) {
        if now == self.first || self.is_in_doubt(store, now).await {
            return;
        }
        // Without the file the coordinator says at the next start where the node belongs.
        if let Err(error) = self.write(&**host, now).await {
            tracing::error!(%error, "the pool this node is in now is not written down");
        }
    }
}

fn place(identity: &Identity) -> PoolMembership {
    PoolMembership { node: identity.node, pool: identity.pool }
}

fn fresh_pool() -> Pool {
    Pool(Uuid::new_v4())
}

/// `None`: a file that was written by hand or recovered to say who the node is says nothing of the version.
fn op_version(text: &str) -> Option<u32> {
    let known = value(text, "operating-version").filter(|it| value(text, ASSUMED) != Some(it))?;
    let known = known.parse().unwrap_or(OP_VERSION_MIN);
    Some(known.clamp(OP_VERSION_MIN, OP_VERSION_MAX))
}

fn pool_in(text: &str) -> Option<Pool> {
    Uuid::try_parse(value(text, "pool")?).ok().map(Pool)
}

/// What this node has used last of the pool's configuration, for commands beside the daemon.
pub fn noted_generation(workdir: &Path, pool: Pool) -> Option<GenerationId> {
    let text = std::fs::read_to_string(workdir.join("coordination/pool.info")).ok()?;
    generation_in(&text).filter(|_| pool_in(&text) == Some(pool))
}

fn generation_in(text: &str) -> Option<GenerationId> {
    let (number, id) = value(text, "generation")?.split_once(' ')?;
    Some(GenerationId { number: number.parse().ok()?, id: Uuid::try_parse(id).ok()? })
}

fn node_in(text: &str, key: &str) -> Option<NodeId> {
    value(text, key).and_then(NodeId::parse)
}

fn quoted(text: &str) -> String {
    text.chars().take(QUOTED_MAX).collect::<String>().escape_debug().to_string()
}

fn info_path(host: &dyn Host) -> String {
    format!("{}/glusterd.info", host.dirs().work)
}

fn pool_path(host: &dyn Host) -> String {
    format!("{}/coordination/pool.info", host.dirs().work)
}

async fn read(host: &dyn Host, path: &str) -> Result<Option<String>, IdentityError> {
    match host.read(path, BYTES_MAX).await {
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
        Err(source) if source.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(IdentityError { path: path.to_owned(), source }),
    }
}

async fn write(host: &dyn Host, path: &str, text: &str) -> Result<(), IdentityError> {
    let failed = |source| IdentityError { path: path.to_owned(), source };
    host.write_synced(path, text.as_bytes()).await.map_err(failed)
}

#[cfg(test)]
#[path = "identity_tests.rs"]
mod tests;
