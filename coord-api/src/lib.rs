//! The `Coordinator`: what a coordination service must do for a cluster, and nothing of how.
//!
//! A backend implements [`Backend`], [`Coordinator`] and [`Session`]; everything else (cached
//! view, receipts, election) is written once over these three. What a method promises is a list of
//! numbered statements in its documentation, under "Contract". A mark such as (W15) in a comment,
//! here and in the backends, cites one of them; the conformance suite has a case for each.
//!
//! | marks | stand at |
//! |---|---|
//! | G, C | [`Coordinator`]: calls, closing, cancellation |
//! | K | [`Key`] |
//! | R | [`Coordinator::get_many`]: all reads |
//! | T | [`Txn`] |
//! | W | [`Coordinator::watch`] |
//! | S | [`Session`] |
//! | E | [`Leadership`] |
//! | X | [`Error`] |
//! | H | [`Health`] |
//! | A | [`Backend`]: credentials and certificates |
//!
//! No backend is named here and no product: keys, values and times only.

mod backend;
mod carried;
mod connect;
mod coordinator;
mod entry;
mod error;
mod feed;
#[cfg(feature = "tls")]
mod handshake;
mod heartbeat;
mod hub;
mod late;
mod limits;
mod lookup;
pub mod mem;
mod names;
mod recipes;
mod revision;
mod root_port;
mod session;
mod switchable;
mod txn;
mod url;
mod watch;
mod worker;

pub use backend::{Backend, OpenOpts};
pub use carried::CarriedRecords;
pub use connect::{connect_to_any, connect_to_any_from_root_port};
pub use coordinator::{
    ClusterId, Coordinator, CoordinatorExt, Health, Info, Member, ServerProblem, Shortage,
    check_cluster_size, if_declared,
};
pub use entry::{Consistency, Entry, ReadOpts, Snapshot};
pub use error::{Effect, Error, ErrorKind, Retry};
pub use feed::{Feed, FeedSignal, FeedStream, feed};
#[cfg(feature = "tls")]
pub use handshake::{check_identity, connect_with_tls, tls_or};
pub use heartbeat::{RequestTime, SessionService, SessionThread};
pub use hub::{Hub, Hubs, SNAPSHOT_TIMEOUT, SpaceWatch, Ticket, Wants};
pub use late::late;
pub use limits::Limits;
pub use lookup::{
    LastAddresses, addresses_if_slow, changed_addresses, last_addresses, last_socket_addresses,
    recall_addresses, resolve,
};
pub use names::{Key, Prefix, SessionId, Space, SpaceKind, escape, unescape};
pub use recipes::{
    Follow, IdempotencyRecords, Leadership, PrefixImage, PrefixView, Resolved, ViewDiff,
};
pub use revision::{Revision, SeenRevision, Version};
pub use root_port::{connect_from_root_port, is_root_port};
pub use session::{Session, SessionOpts, SessionState};
pub use switchable::SwitchableCoordinator;
pub use txn::{Compare, Op, Txn, TxnOutcome};
pub use url::{ServiceCredentials, ServiceUrl, TlsFiles, without_parameters};
pub use watch::{Change, LostReason, WatchEvent, WatchOpts};
pub use worker::{Worker, time_asleep};

/// Every call's answer; the error says whether an effect is possible.
pub type Result<T> = std::result::Result<T, Error>;

/// A boxed stream that may move between threads.
pub type BoxStream<T> = std::pin::Pin<Box<dyn futures_core::Stream<Item = T> + Send + 'static>>;
