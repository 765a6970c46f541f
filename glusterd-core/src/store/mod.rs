//! The coordinator as the daemon sees it: keys, records, the cluster view, guarded changes.

mod abandoned;
mod counting;
mod deleted;
mod edit;
mod follow;
mod generation;
mod guard;
pub mod history;
pub mod keys;
mod live;
mod outage_causes;
mod parts;
mod place;
mod present;
mod reachable_peers;
mod readiness;
pub mod records;
#[cfg(test)]
mod records_tests;
mod set_back;
mod stock_members;
pub mod transfer;
mod view;
mod view_builder;
mod waiting;

pub use abandoned::abandoned;
pub use deleted::Deleted;
pub use edit::{Adoption, Edit};
pub use generation::{Generation, GenerationId, LastChange, Outdated};
pub use guard::guarded;
pub use keys::Pool;
pub use live::{CommitError, PoolMembership, Store};
pub use place::{pool_of, taken_state};
pub use reachable_peers::ReachablePeers;
pub use readiness::{HoldCause, Readiness};
pub use records::MemberRecord;
pub use stock_members::{StockMembers, StockVolume, StockVolumes};
pub use view::{Freshness, View};
pub use view_builder::VersionedView;
