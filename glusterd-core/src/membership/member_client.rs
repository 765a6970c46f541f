//! Questions to another member's daemon at its port, whatever has become of the coordination service.
//!
//! The daemon that is asked knows the caller by its address and a port of root's, and by its certificate where
//! management is encrypted.

use super::invite::{CallingEnd, RemoteDaemon};
use crate::host::{Contact, Host};
use crate::model::{NodeId, Peer, daemon_port};
use crate::rpc::join::{AskReq, TextRsp};
use crate::rpc::{CallError, Xdr};
use crate::store::View;
use async_trait::async_trait;
use futures_util::future::select_ok;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use uuid::Uuid;

/// Why a daemon has not answered that does not know such questions. Stock's is one of them.
pub const ANSWERS_NO_MEMBER: &str =
    "it runs a former build of glusterd, which answers only by the coordination service";

/// Why a member has not answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unanswered {
    /// No daemon takes connections there.
    Away,
    /// One does, or may; the text says what went wrong.
    Failed(String),
    /// One does, and a certificate of one of the two may have ended. The text says what is known of it.
    Untrusted(String),
}

#[async_trait]
pub trait MemberClient: fmt::Debug + Send + Sync + 'static {
    /// What `peer` answers to a request, both as JSON. The node of `view` asks, and waits for `patience` at most.
    async fn ask(
        &self,
        view: &View,
        peer: &Peer,
        request: String,
        patience: Duration,
    ) -> Result<String, Unanswered>;

    /// Which node is at an address where somebody takes connections. `None`: a daemon that does not say, as stock's.
    async fn node_at(&self, at: IpAddr) -> Result<Option<NodeId>, Unanswered>;
}

/// Calls daemons at their port, by the names that the pool has for them.
#[derive(Debug)]
pub struct PeerPort {
    pub host: Arc<dyn Host>,
    pub here: CallingEnd,
}

impl PeerPort {
    async fn connect_to(
        &self,
        here: &CallingEnd,
        peer: NodeId,
        name: &str,
    ) -> Result<RemoteDaemon, Unanswered> {
        let Contact::Accepted(address) = self.host.contact(name, daemon_port()).await else {
            return Err(Unanswered::Away);
        };
        match RemoteDaemon::identify(address, here).await {
            Ok(Some(found)) if found.node() == Some(peer) => Ok(found),
            Ok(Some(_)) => Err(Unanswered::Failed(format!("another node is at {name}"))),
            Ok(None) => Err(Unanswered::Failed(ANSWERS_NO_MEMBER.to_owned())),
            Err(error) => Err(Unanswered::Failed(error.to_string())),
        }
    }

    /// By the name that leads there first. A former one may lead to another node by now.
    async fn connect(&self, view: &View, peer: &Peer) -> Result<RemoteDaemon, Unanswered> {
        if peer.hostnames.is_empty() {
            return Err(Unanswered::Failed("no name of it is known".to_owned()));
        }
        let here = self.here.known_as_in(view);
        let way = |name| Box::pin(self.connect_to(&here, peer.id, name));
        let ways = peer.hostnames.iter().map(String::as_str).map(way);
        select_ok(ways).await.map(|(found, _)| found)
    }
}

#[async_trait]
impl MemberClient for PeerPort {
    async fn ask(
        &self,
        view: &View,
        peer: &Peer,
        request: String,
        patience: Duration,
    ) -> Result<String, Unanswered> {
        let begun = Instant::now();
        let found = timeout(patience, self.connect(view, peer)).await;
        let found = found.unwrap_or(Err(Unanswered::Away))?;
        let left = patience.saturating_sub(begun.elapsed());
        let asked = AskReq {
            node: view.me.to_string(),
            addressee: peer.id.to_string(),
            left_ms: u32::try_from(left.as_millis()).unwrap_or(u32::MAX),
            request,
        };
        let answer = found.ask(&asked, left).await.map_err(|error| match error {
            CallError::Refused(_) => Unanswered::Failed(ANSWERS_NO_MEMBER.to_owned()),
            _ => Unanswered::Failed(error.to_string()),
        })?;
        match TextRsp::from_bytes(&answer) {
            Ok(TextRsp { op_ret: 0, text, .. }) => Ok(text),
            Ok(refused) => Err(Unanswered::Failed(refused.op_errstr)),
            Err(error) => Err(Unanswered::Failed(error.to_string())),
        }
    }

    async fn node_at(&self, at: IpAddr) -> Result<Option<NodeId>, Unanswered> {
        let found = RemoteDaemon::identify(at, &self.here).await;
        let found = found.map_err(|error| match (error, &self.here.tls) {
            (CallError::Connect(why), Some(tls)) if tls.may_fail_for_dates(&why) => {
                Unanswered::Untrusted(why.to_string())
            }
            // It has shown a certificate that counts here. With TLS 1.3 it judges this node's only after the handshake is over here.
            (CallError::Disconnected, Some(_)) => Unanswered::Untrusted(
                "it hangs up, and may refuse this node's certificate".to_owned(),
            ),
            (error, _) => Unanswered::Failed(error.to_string()),
        })?;
        Ok(found.map(|found| found.node().unwrap_or(NodeId(Uuid::nil()))))
    }
}
