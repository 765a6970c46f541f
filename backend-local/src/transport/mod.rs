//! The store's connections: listening and dialing, who may connect, and the two ends of the protocol.
//!
//! Nothing here decides who belongs to the pool; it is looked up in the store (`keyring.rs`).

mod admission;
pub mod client;
mod connection;
pub mod credentials;
pub mod dial;
pub mod frames;
pub mod host_names;
pub mod keyring;
pub mod keys;
pub mod listener;
pub mod own_records;
pub mod peer_pool;
pub mod protocol;
mod server_connection;
pub mod shared_port;
mod silence;

pub use connection::StoreConnection;
pub use dial::DialError;
