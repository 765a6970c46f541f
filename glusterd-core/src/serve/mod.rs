//! Serving: sockets, connections, and a file per RPC program.
//!
//! The transport half (`listener`, `connection`, `registry`, `budget`, `dispatch`, `dump`) knows no
//! volume: it takes records in, finds the [`Program`] and carries its answer back. The other files
//! are programs: each turns bodies into calls of the modules above. A new program is a file and a row
//! in the tables that the daemon hands to its listeners.
//!
//! Bounds, so that no peer can take the daemon down: records, records under way, calls under way
//! per connection, source and program, connections per source and listener, bytes held per source and
//! listener, and the time a record, a first call or a write may take. `admission` divides them, `origin`
//! says who is who.

pub mod admission;
pub mod budget;
pub mod cli;
pub mod commands;
pub mod connection;
pub mod dispatch;
pub mod dump;
pub mod foreign_address;
pub mod handshake;
pub mod join;
pub mod keepalive;
pub mod listener;
mod logins;
pub mod operators;
pub mod origin;
pub mod ping;
pub mod portmap;
pub mod precondition;
pub mod registry;
pub mod rename_node;
pub mod replace_node;
pub mod specs;
pub mod statedump;
pub mod stock_peers;
pub mod tables;
pub mod undo;
mod undo_renaming;
pub mod unused_bricks;
mod volfile_rules;

pub use commands::{CommandDone, CommandLog, Commands, GivenCommand};
pub use dispatch::{Narrowed, Program, Reject, Table};
pub use listener::{Listener, ListenerService, TcpEndpoint};
pub use origin::Origin;
pub use precondition::{CHANGED_MEANWHILE, VolumeTag};
pub use registry::{ClientFacts, Connection, ConnectionPeer, Connections};

use std::time::Duration;

/// What a connection may use. The same for all of one listener.
#[derive(Debug, Clone, Copy)]
pub struct ListenerLimits {
    /// One record, in bytes.
    pub record_bytes: usize,
    /// The same from a member, by the programs of daemons: stock's send each other all volumes in one record.
    pub member_record_bytes: usize,
    /// From the first byte of a record to its last.
    pub record_time: Duration,
    /// From connecting to the first whole record; without one a connection is of no use to anybody. Root's processes on
    /// this machine may stay silent: the snapshot daemon has a connection on which it only listens. A client on a
    /// busy machine takes 20 s, and a mount does not try its server again.
    pub first_record_time: Duration,
    /// For writing one record, from when its turn comes.
    pub write_time: Duration,
    /// Calls of one connection whose answer is not written yet, and calls under way of one foreign
    /// source. More stay unread.
    pub calls: usize,
    /// Connections of one listener, and how many of them one foreign source may have.
    pub connections: usize,
    pub of_one_source: usize,
    /// That all connections of the listener together may hold, in each direction.
    pub bytes: usize,
}

impl ListenerLimits {
    /// For the network. What is asked there is short: paths, names and numbers. `open_files`: how many
    /// the process may have; half of them are for connections.
    pub fn tcp(open_files: usize) -> ListenerLimits {
        let connections = open_files / 2;
        ListenerLimits {
            record_bytes: 64 << 10,
            member_record_bytes: 16 << 20,
            connections,
            of_one_source: connections / 2,
            bytes: 256 << 20,
            ..ListenerLimits::default()
        }
    }
}

/// For the unix socket, where commands come from.
impl Default for ListenerLimits {
    fn default() -> ListenerLimits {
        ListenerLimits {
            record_bytes: crate::rpc::record::RECORD_BYTES_MAX,
            member_record_bytes: crate::rpc::record::RECORD_BYTES_MAX,
            record_time: Duration::from_secs(60),
            first_record_time: Duration::from_secs(120),
            write_time: Duration::from_secs(60),
            // Stock's rpc.outstanding-rpc-limit.
            calls: 64,
            connections: 4096,
            of_one_source: 4096,
            bytes: 512 << 20,
        }
    }
}

#[cfg(test)]
mod tests;
