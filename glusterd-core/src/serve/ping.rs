//! Finds the connections that a firewall, or a machine's end, has cut without a word. The kernel keeps them for up to 42 seconds.
//!
//! Clients answer no callback, so the acknowledgement of TCP counts. They ignore the procedure `NULL`.
//! Facts: rpc/rpc-lib/src/rpc-clnt.c:626 (v11.1).

use super::registry::Connection;
use crate::host::tcp_sockets;
use crate::rpc::callback::CallbackProc;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A lost packet is sent again three times within it.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Linux delays an acknowledgement by 40 ms.
const PAUSE: Duration = Duration::from_millis(50);

/// Those of `connections` from other machines that end, or acknowledge nothing, within two seconds.
pub async fn silent_connections(mut connections: Vec<Connection>) -> Vec<Connection> {
    connections.retain(|it| it.peer().ip().is_some_and(|ip| Some(ip) != it.called()));
    connections.iter().for_each(|it| it.push(CallbackProc::NULL, b""));
    let until = Instant::now() + ANSWER_TIMEOUT;
    while connections.iter().any(|it| !it.is_closed()) && Instant::now() < until {
        sleep(PAUSE).await;
        let unsent: Vec<bool> = connections.iter().map(Connection::has_waiting_callbacks).collect();
        let (acknowledged, mut unsent) = (acknowledged_peers().await, unsent.into_iter());
        connections.retain(|it| {
            let has_answered = it.peer().address().is_some_and(|at| acknowledged.contains(&at));
            unsent.next() == Some(true) || !has_answered
        });
    }
    connections
}

/// The other ends of the connections on which nothing is under way.
async fn acknowledged_peers() -> BTreeSet<SocketAddr> {
    let sockets =
        tokio::task::spawn_blocking(tcp_sockets).await.unwrap_or_else(|it| Err(it.into()));
    let sockets =
        sockets.inspect_err(|error| tracing::warn!(%error, "TCP sockets cannot be listed"));
    let idle = sockets.into_iter().flatten().filter(|it| it.unacknowledged_bytes == 0);
    idle.filter(|it| it.is_established).map(|it| it.remote).collect()
}
