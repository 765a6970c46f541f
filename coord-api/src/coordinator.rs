//! What every backend gives, and the conveniences over it.
//!
//! The trait has no defaults, so that a wrapper cannot forget a method; what can be said in its
//! own terms is in [`CoordinatorExt`].

use crate::entry::{Entry, ReadOpts, Snapshot};
use crate::error::{Error, ErrorKind, Retry};
use crate::limits::Limits;
use crate::names::{Key, Prefix, Space, SpaceKind};
use crate::revision::Revision;
use crate::session::{Session, SessionOpts};
use crate::txn::{Txn, TxnOutcome};
use crate::watch::{WatchEvent, WatchOpts};
use crate::{BoxStream, Result};
use async_trait::async_trait;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// One handle on one namespace of one cluster.
///
/// ```
/// use coord_api::{Key, Prefix, ReadOpts, Space, SpaceKind, Txn, WatchEvent, WatchOpts};
/// use coord_api::{CoordinatorExt, TxnOutcome, mem::Mem};
/// use futures_util::StreamExt;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> coord_api::Result<()> {
/// let coordinator = Mem::new().connect("pool");
/// let volumes = Space::new("volumes")?;
/// coordinator.ensure_space(&volumes, SpaceKind::Persistent).await?;
/// let key = Key::new(&volumes, "v0")?;
///
/// // A watch begins with the present state.
/// let mut events = coordinator.watch(Prefix::all(&volumes), WatchOpts::default());
/// assert!(matches!(events.next().await, Some(WatchEvent::Snapshot { .. })));
/// assert!(matches!(events.next().await, Some(WatchEvent::Synced { .. })));
///
/// // Compares and operations take effect together or not at all.
/// let create = Txn::new().absent(&key).put(&key, "created");
/// assert!(coordinator.txn(create.clone()).await?.committed().is_some());
/// assert!(matches!(coordinator.txn(create).await?, TxnOutcome::Conflict { failed: Some(0) }));
///
/// // Whoever has read an entry can replace exactly that one.
/// let (entry, _) = coordinator.get(&key, ReadOpts::default()).await?;
/// let entry = entry.expect("just created");
/// coordinator.txn(Txn::new().unchanged(&entry).put(&key, "started")).await?;
/// assert!(matches!(events.next().await, Some(WatchEvent::Changes { .. })));
/// # Ok(())
/// # }
/// ```
#[doc = include_str!("../contract/handles.md")]
#[async_trait]
pub trait Coordinator: Send + Sync + fmt::Debug + 'static {
    /// What this is. Never blocks.
    fn info(&self) -> Info;

    /// The present health and all to come; never blocks (H1). `Closed` is the last.
    fn health(&self) -> watch::Receiver<Health>;

    /// Declares a space; repeating it is harmless, also in parallel (K5).
    ///
    /// # Errors
    /// `WrongSpaceKind` if it exists with the other kind.
    async fn ensure_space(&self, space: &Space, kind: SpaceKind) -> Result<()>;

    /// The keys that exist among these, in key order, all as of one revision (R5, R6).
    ///
    /// Without keys it still gives a revision: linearizable, that is a barrier.
    ///
    /// # Errors
    /// Effect None always (X4). `FutureRevision`, `UnknownSpace`, `Timeout`, `Unavailable`, ...
    #[doc = include_str!("../contract/reads.md")]
    async fn get_many(&self, keys: &[Key], opts: ReadOpts) -> Result<Snapshot>;

    /// Up to `limit` keys of the prefix after `after`, and whether there are more. Each page is
    /// one state, two pages need not be the same one (R9). `usize::MAX`: all of them.
    async fn list_page(
        &self,
        prefix: &Prefix,
        after: Option<&Key>,
        limit: usize,
        opts: ReadOpts,
    ) -> Result<(Snapshot, bool)>;

    /// All operations at one revision, or none. What a transaction promises stands at [`Txn`].
    ///
    /// # Errors
    /// Effect None: certainly nothing was written. Effect Unknown: find out through
    /// receipts, never by repeating (X3).
    async fn txn(&self, txn: Txn) -> Result<TxnOutcome>;

    /// Starts at once and reports everything, errors too, as events.
    #[doc = include_str!("../contract/watches.md")]
    fn watch(&self, prefix: Prefix, opts: WatchOpts) -> BoxStream<WatchEvent>;

    /// Completes once the servers know the session (S1).
    async fn session(&self, opts: SessionOpts) -> Result<Arc<dyn Session>>;

    /// Ends everything the handle has started (G3, G5). Sessions end too.
    async fn close(&self) -> Result<()>;
}

/// What a cluster and its backend are, for decisions, status pages and logs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Info {
    /// The scheme of its URL.
    pub backend: &'static str,
    /// The same for all handles of one cluster, for ever (G6).
    pub cluster_id: ClusterId,
    pub server_version: String,
    /// As far as known; may be empty while disconnected.
    pub members: Vec<Member>,
    pub limits: Limits,
    /// Whether the servers write nothing to disks: all is lost when all of them have stopped.
    pub in_memory: bool,
    /// Set while the service is on its way to refusing changes for lack of room.
    pub shortage: Option<Shortage>,
}

/// Two texts for people, in the words of the service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortage {
    pub reason: String,
    pub remedy: String,
}

impl Info {
    /// Of a service that has not answered: nothing is known but what it is called, and the contract.
    pub fn unknown(backend: &'static str) -> Info {
        Info {
            backend,
            cluster_id: ClusterId([0; 16]),
            server_version: String::new(),
            members: Vec::new(),
            limits: Limits::CONTRACT,
            in_memory: false,
            shortage: None,
        }
    }
}

/// One server of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// As the cluster calls it.
    pub name: String,
    /// `host:port` where clients reach it, if that is known.
    pub address: Option<String>,
    /// `None` where it cannot be told.
    pub leader: Option<bool>,
    /// Why it does not serve, if the backend has found that out.
    pub problem: Option<ServerProblem>,
}

/// What is wrong with a server that may well take connections. `Display` ends a sentence about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
pub enum ServerProblem {
    #[display("does not answer")]
    Silent,
    #[display("is cut off from a majority of the servers")]
    NoQuorum,
    /// It was set up or restored by itself, or the address is wrong.
    #[display("is not of the same cluster as the others")]
    OtherCluster,
}

/// Refuses a server whose cluster has fewer than half as many `members` as the address names servers. The others could
/// be a cluster without it, and both would take changes.
///
/// # Errors
/// `Unavailable`, with a sentence for people.
pub fn check_cluster_size(members: usize, named: usize) -> Result<()> {
    if members * 2 >= named {
        return Ok(());
    }
    Err(crate::Error::none(crate::ErrorKind::Unavailable).because(format!(
        "the address names {named} servers, and one of them is in a cluster of {members}: let it join the others, or \
         name only its cluster's servers"
    )))
}

/// Drawn once per cluster.
#[derive(Clone, Copy, PartialEq, Eq, Hash, derive_more::Debug)]
#[debug("ClusterId({self})")]
pub struct ClusterId(pub [u8; 16]);

/// How the cluster looks from here.
#[doc = include_str!("../contract/health.md")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Health {
    Ok,
    /// A server answers but linearizable reads fail (H2), or this client is refused: its password,
    /// its certificate, its rights.
    Degraded {
        since: Instant,
        why: String,
    },
    Unreachable {
        since: Instant,
    },
    Closed,
}

impl Health {
    /// What an attempt that failed with `error` says, if it goes on so since `since`: a service that
    /// refuses is there, and its reason is known.
    pub fn after(error: &Error, since: Instant) -> Health {
        match error.retry() {
            Retry::SameHandle => Health::Unreachable { since },
            _ => Health::Degraded { since, why: error.to_string() },
        }
    }

    /// Tells whoever looks at `shown` that this is the health of `service`. `since` stays for as long as
    /// the kind of health does, and nothing comes after `Closed`.
    pub fn show(self, shown: &watch::Sender<Health>, service: &str) {
        shown.send_if_modified(|was| {
            if let (Health::Degraded { why, .. }, Health::Degraded { why: newer, .. }) =
                (&mut *was, &self)
            {
                let is_news = why != newer;
                why.clone_from(newer);
                return is_news;
            }
            let same = std::mem::discriminant(was) == std::mem::discriminant(&self);
            if same || *was == Health::Closed {
                return false;
            }
            tracing::info!(was = ?was, now = ?self, "health of {service}");
            *was = self;
            true
        });
    }
}

/// Conveniences in terms of [`Coordinator`], implemented for all of them.
///
/// ```
/// use coord_api::{CoordinatorExt, Prefix, ReadOpts, Space, SpaceKind, mem::Mem};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> coord_api::Result<()> {
/// let coordinator = Mem::new().connect("pool");
/// let volumes = Space::new("volumes")?;
/// coordinator.ensure_space(&volumes, SpaceKind::Persistent).await?;
/// let all = coordinator.list(&Prefix::all(&volumes), ReadOpts::default()).await?;
/// assert_eq!(all.entries, []);
/// # Ok(())
/// # }
/// ```
#[async_trait]
pub trait CoordinatorExt: Coordinator {
    /// One key, and the revision at which that was so (R1).
    async fn get(&self, key: &Key, opts: ReadOpts) -> Result<(Option<Entry>, Revision)> {
        let mut found = self.get_many(std::slice::from_ref(key), opts).await?;
        Ok((found.entries.pop(), found.revision))
    }

    /// All keys of a prefix as of one revision (R5).
    async fn list(&self, prefix: &Prefix, opts: ReadOpts) -> Result<Snapshot> {
        Ok(self.list_page(prefix, None, usize::MAX, opts).await?.0)
    }

    /// A revision not older than any transaction that completed before the call.
    async fn barrier(&self, timeout: Option<Duration>) -> Result<Revision> {
        let opts = ReadOpts { timeout, ..ReadOpts::default() };
        Ok(self.get_many(&[], opts).await?.revision)
    }
}

impl<C: Coordinator + ?Sized> CoordinatorExt for C {}

/// What was read of a space that nobody may have declared yet: there is nothing in it then.
///
/// # Errors
/// All others of the read.
pub fn if_declared<T: Default>(read: Result<T>) -> Result<T> {
    match read {
        Err(error) if error.kind == ErrorKind::UnknownSpace => Ok(T::default()),
        read => read,
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}
