//! Who this node is, and which pool it belongs to.

mod alive;
mod apart;
mod apart_hold;
mod begin;
mod bootstrap;
mod clones;
mod former_members;
mod gone_on;
mod identity;
mod invite;
mod join_responder;
mod join_roles;
mod last_change;
mod masters;
mod member_client;
mod members;
mod missing;
mod outage;
mod own_name;
mod own_store;
mod own_store_return;
mod partition;
mod peer_news;
mod reachability;
mod recovery;
mod registry;
mod rejoin;
mod second_opinion;
mod service_admin;
mod stock_changes;
mod store_owner;
mod visit;
mod vote;

pub use alive::{ADDRESS_INTERVAL, Announced, Announcement};
pub use bootstrap::{BeginOrder, BootstrapState, PoolBootstrap};
pub use clones::{advice as copy_advice, other_machines, warn_of_clones};
pub use former_members::keep_former_members_out;
pub use gone_on::{gone_on, in_other_store, look_for_others, running_peers};
pub use identity::{
    Identity, IdentityError, IdentityFiles, load_or_create, noted_generation, noted_node,
    noted_pool, noted_service, write_identity,
};
pub use invite::{CallingEnd, RemoteDaemon, cause};
pub use join_responder::JoinResponder;
pub use join_roles::{IN_OTHER_PROBE, JoinRole, JoinRoles, keep_until_adoption};
pub use last_change::{note_change, noted_change};
pub use masters::{keep_masters, member, of_released, without as without_master};
pub use member_client::{ANSWERS_NO_MEMBER, MemberClient, PeerPort, Unanswered};
pub use members::{AddressOwner, Members};
pub use outage::{Trouble, tell_outages, trouble, trouble_of_own};
pub use own_name::follow_names;
pub use own_store::{OwnStore, carried_records, is_free};
pub use own_store_return::{return_to_own_store, settled_view};
pub use partition::{BrickPorts, PartitionWatch};
pub use peer_news::tell_of_peers;
pub use reachability::track_reachable_peers;
pub use registry::{Registered, registered, registered_as, registered_at};
pub use service_admin::{
    PoolMember, ServerStatus, ServiceAdmin, ServiceStatus, StoredPool, pools_in,
};
pub use stock_changes::{confirm_stock_members, hold_for_stock_changes};
pub use store_owner::{note_store_owner, store_owner};
pub use visit::visits_of;
