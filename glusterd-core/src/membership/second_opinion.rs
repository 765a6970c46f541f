//! A member that has lost its store knows its peers by their addresses alone, and somebody may have taken that of one which is
//! away. So it follows no invitation from another store than the one in which a running peer has it as a member.

use super::join_responder::JoinResponder;
use super::own_store::OwnStore;
use super::visit::{refuse_absent, refuse_stock, visits};
use crate::model::NodeId;
use crate::rpc::join::{JoinReq, LookReq};
use futures_util::future::join_all;
use std::collections::BTreeSet;

impl JoinResponder {
    /// The authorities of this node's store as JSON, if who asks is a member there. Every handshake shows them.
    pub fn authorities(&self, asked: &LookReq) -> String {
        let view = self.store.followed().borrow().view.clone();
        let is_member = NodeId::parse(&asked.node).is_some_and(|id| view.peers.contains_key(&id));
        let own = self.own.as_ref().filter(|_| is_member);
        serde_json::to_string(&own.map(|own| own.authorities()).unwrap_or_default()).expect("texts")
    }

    /// # Errors
    /// The peer that seems to invite runs stock's daemon; a peer of this node's files has it as a member of another store, or stops
    /// answering; or it is no invitation.
    pub(super) async fn refuse_contradicted(
        &self,
        own: &dyn OwnStore,
        asked: &JoinReq,
    ) -> Result<(), String> {
        // A peer without a quorum, which is the usual state now, takes seconds to answer.
        let found = visits(&self.host, &self.calling_end, &self.files).await;
        let inviter = NodeId::parse(&asked.node).ok_or("it does not say its uuid")?;
        refuse_stock(&found, inviter)?;
        let invited: BTreeSet<String> =
            own.authorities_in(&asked.invitation).map_err(|error| error.to_string())?;
        let opinions = found.iter().map(async |found| {
            let known = found.remote.as_ref()?.authorities(self.files.me).await;
            Some((found.peer.name.as_str(), known))
        });
        let opinions: Vec<_> = join_all(opinions).await.into_iter().flatten().collect();
        let contradicts = |known: &BTreeSet<String>| !known.is_empty() && !invited.is_subset(known);
        let others = opinions.iter().filter(|(_, known)| known.as_ref().is_some_and(contradicts));
        let others: Vec<&str> = others.map(|(name, _)| *name).collect();
        if others.is_empty() {
            return match opinions.iter().find(|(_, known)| known.is_none()) {
                Some((name, _)) => Err(format!(
                    "its peer {name} runs, and has not said which store it is in. Try again"
                )),
                None => refuse_absent(&found, inviter),
            };
        }
        let names = others.join(", ");
        Err(format!(
            "it is a member of another store, says {names}. If that store counts, probe it from {names}. If it is a former one, as \
             after a move that was missed: on {names}, stop glusterd, move coordination/local below the working directory away, and \
             start it. Then probe again"
        ))
    }
}
