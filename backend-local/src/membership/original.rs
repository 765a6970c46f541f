//! A copy of a master's machine has that master's id and key. Its member must not run beside the original: it would give the
//! pool its own address, confirm entries under the same id, or be elected with changes that were made on other copies.

use crate::consensus::node::copy_advice;
use crate::consensus::peer_protocol::{PeerRequest, PeerResponse};
use crate::membership::store::{LocalStore, StoreRoute};
use crate::transport::StoreConnection;
use crate::transport::protocol::{Purpose, StoreRequest, StoreResponse};
use coord_api::Health;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// For a connection between distant sites, and again for the answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Between two looks while the member has no quorum or hears of no leader, as that of a copy.
const LOOK_PAUSE: Duration = Duration::from_secs(2);
/// Longest wait for the health of one member: the process may have started another one meanwhile.
const MEMBER_PAUSE: Duration = Duration::from_secs(30);

impl LocalStore {
    /// The recorded address of this process's member, if another process answers there with its id. The only voter of a store
    /// asks before it leads (`consensus/node/single_voter.rs`).
    pub(super) async fn original(&self) -> Option<String> {
        // A store that has other voters, or another address than before, is opened with this route.
        let StoreRoute::Masters(client) = &self.route else { return None };
        let (node, dial) = (client.own_master()?, client.dial());
        let to = node.identity.node;
        let address = self.access().status().member(to)?.info.address.clone();
        let connection =
            StoreConnection::dial(dial, &address, Purpose::Raft, ANSWER_TIMEOUT).await.ok()?;
        let request = StoreRequest::Peer { to, request: PeerRequest::Incarnation };
        let StoreResponse::Peer(PeerResponse::Incarnation(there)) =
            connection.call(request, ANSWER_TIMEOUT).await.ok()?
        else {
            return None;
        };
        let is_same = self.node().is_some_and(|now| Arc::ptr_eq(&now, &node));
        (is_same && there != node.incarnation).then_some(address)
    }

    /// Completes when [`LocalStore::original`] has found one.
    pub(super) async fn found_original(&self) -> String {
        loop {
            if let Some(address) = self.original().await {
                return address;
            }
            sleep(LOOK_PAUSE).await;
            self.member_has_trouble().await;
        }
    }

    async fn member_has_trouble(&self) {
        loop {
            let Some(mut health) = self.node().map(|node| node.health()) else {
                sleep(MEMBER_PAUSE).await;
                continue;
            };
            let trouble = health.wait_for(|now| *now != Health::Ok);
            if timeout(MEMBER_PAUSE, trouble).await.is_ok() {
                return;
            }
        }
    }

    /// Ends this process's member; the node goes on as a client of the masters.
    pub(super) async fn give_way_to(&self, original: &str) {
        let why = copy_advice(original);
        tracing::error!("this node does not keep the data of the store: {why}");
        *self.data_problem.lock() = Some(why);
        if let StoreRoute::Masters(client) = &self.route
            && let Some(node) = client.own_master()
        {
            client.set_own_master(None);
            node.shut_down().await;
        }
    }
}
