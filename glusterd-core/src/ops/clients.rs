//! What a node's listeners know of the processes that get their volfiles there.

use crate::supervise::ports::ConnectionId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// A connected process, and the volfile that it has got.
#[derive(Debug)]
pub struct ConnectedClient {
    pub connection: ConnectionId,
    pub id: String,
    /// The process's address. `None` for the unix socket.
    pub from: Option<IpAddr>,
    /// The address of this machine to which it has connected. `None` for the unix socket.
    pub called: Option<IpAddr>,
    /// It is one of root's on this machine.
    pub is_root: bool,
}

/// How many connections the mounts of one volume have to a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MountConnections {
    pub at_daemon: usize,
    /// By their paths, of the bricks that answer.
    pub at_bricks: BTreeMap<String, usize>,
}

/// Facts that only the listeners know.
#[async_trait::async_trait]
pub trait Clients: std::fmt::Debug + Send + Sync + 'static {
    /// A connected client of the volume below the op-version, as `HOST:ID` and its version.
    fn older_than(&self, volume: &str, op_version: u32) -> Option<(String, u32)>;

    /// One for each connected process that has got a volfile.
    fn volfiles(&self) -> Vec<ConnectedClient>;

    /// Those of these connections that carry nothing any more. It takes up to two seconds.
    async fn silent(&self, among: &[ConnectionId]) -> Vec<ConnectionId>;

    /// Asks the clients at these addresses for a state dump; the one with process `pid` writes it.
    fn dump_state(&self, volume: &str, at: &[IpAddr], pid: u32);
}
