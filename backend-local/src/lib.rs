//! The built-in store: a `Coordinator` that needs no other service, kept by Raft on the nodes' own disks.
//!
//! A node that is alone has a store of its own. It can invite others, which join its store; up to five of the nodes are
//! masters, which keep the data and vote, and the others are their clients. A change is on the disks of a majority of
//! the masters before it is acknowledged.
//!
//! The replicated data, and how commands change them, are in the crate `replicated-state`, as is the `Coordinator`.
//! Each module here uses only those above it:
//!
//! | module | holds |
//! |---|---|
//! | `consensus` | one member of the Raft cluster: log, state machine, elections, requests to other members |
//! | `handle` | either way to the store, for handles: the member in this process, or a connection |
//! | `transport` | connections between nodes: TLS, who may connect, listener, client |
//! | `membership` | which nodes belong to the store; [`StoreMembership`] is what a daemon uses |
//!
//! The directory (mode 0700), `dir` of [`LocalConfig`]:
//!
//! | file | holds |
//! |---|---|
//! | `pool` | cluster, certificates and masters, once there has been more than one node |
//! | `key` | the node's private key, which never leaves the directory |
//! | `known-keys` | the public keys of members and of removed nodes, as last seen in the store |
//! | `joined` | nothing; there if the node was invited into its store |
//! | `removed` | nothing; there after the node was removed from its pool while it was away |
//! | `address` | where others reach the node, unless its configuration says |
//! | `lock` | nothing; locked by the process that uses the directory |
//! | `marker` | nothing; a copy of the directory has another file there, see `consensus/marker.rs` |
//! | `store.redb` | log, vote, marks, and the ids of cluster and member, drawn at creation |
//! | `snapshot` | the last snapshot, replaced by rename; `snapshot.new` while one is written |
//! | `offline/` | a copy for reading while no daemon runs, removed after use |
//! | `next/`, `before/` | another store that is to be put in place, and the one that was replaced, see `membership/exchange.rs` |
//!
//! A node that loses its directory comes back as another member: it has forgotten its votes, and must not vote again
//! under the same id.

mod consensus;
#[doc(hidden)]
pub mod decoders;
mod handle;
mod membership;
mod transport;

pub use consensus::config::ElectionTiming;
pub use consensus::disk::DiskFaults;
pub use membership::{
    ForcedStore, Invitation, KnownMasters, LocalBackend, LocalConfig, LocalStore, StoreMember,
    StoreMembership, StoreProblem, force_new_quorum, is_known_to_others, is_sole_master,
    is_store_file, offline, preview_new_quorum,
};
pub use transport::shared_port::SharedPort;
