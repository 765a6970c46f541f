//! Which nodes belong to a store and what each of them does in it: founding, inviting, joining, leaving, and who is a
//! master.

mod carried;
mod config;
mod exchange;
mod forced;
#[cfg(test)]
mod former_pool_tests;
mod maintenance;
mod masters;
mod members;
mod next_store;
mod offline;
mod open;
mod original;
pub mod pool_file;
mod repeat;
mod start;
mod store;
mod store_membership;
mod votes;

pub use config::{KnownMasters, LocalConfig};
pub use exchange::is_store_file;
pub use forced::{
    ForcedStore, force_new_quorum, is_known_to_others, is_sole_master, preview_new_quorum,
};
pub use members::StoreMember;
pub use offline::offline;
pub use open::LocalBackend;
pub use pool_file::Invitation;
pub use store::LocalStore;
pub use store_membership::{StoreMembership, StoreProblem};
