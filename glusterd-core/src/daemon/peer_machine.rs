//! Asks the daemon of another member about its machine, for `glusterd check` and `glusterd coordinator status`.

use super::machine::machine;
use super::security::calling_end;
use crate::boot::Settings;
use crate::membership::{MemberClient, PeerPort};
use crate::model::{NodeId, Peer};
use crate::ops::{GetMachine, MachineFacts, NodeRequest, NodeResponse};
use crate::store::View;
use std::sync::Arc;
use std::time::Duration;

/// Longest wait for one member's answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(8);
/// Members that are asked at the same time: each connection takes one of root's few ports.
pub const ASKED_AT_ONCE_MAX: usize = 64;

/// # Errors
/// Management is to be encrypted, and stock's certificates cannot be used.
pub fn peer_port(settings: &Settings) -> anyhow::Result<PeerPort> {
    Ok(PeerPort { host: Arc::new(machine(settings)), here: calling_end(settings)? })
}

/// `None`: the member does not answer, or runs a daemon that does not know the request.
pub async fn machine_of(client: &PeerPort, me: NodeId, peer: &Peer) -> Option<MachineFacts> {
    let request = serde_json::to_string(&NodeRequest::from(GetMachine)).ok()?;
    let response = client.ask(&View::alone(me), peer, request, ANSWER_TIMEOUT).await.ok()?;
    serde_json::from_str::<NodeResponse>(&response).ok()?.read().ok()
}
