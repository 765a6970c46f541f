//! A node that has begun its pool without the others, and gives that up for one of them.

use super::apart;
use super::invite::cause;
use super::join_responder::{JoinResponder, NOT_BUILT_IN, check_host_name};
use super::own_store::{carried_records, is_free};
use super::visit::{refuse_absent, refuse_stock, visit_of, visits_of};
use crate::model::NodeId;
use crate::rpc::join::{BEGUN_WITH_OTHERS, FAILED, JoinReq, LookReq, VolumesRsp};
use crate::store::{Freshness, HoldCause, Readiness, View};
use std::net::SocketAddr;
use std::sync::Arc;

/// What an administrator can do about it; it is shown on the node that asks.
const KNOWS_ASKER: &str = "this node has been in its store before, so its address proves nothing there: to give that \
                           store up, stop glusterd there, move /var/lib/glusterd/coordination/local away, and start it";

const WITH_OTHERS: &str = "it has a pool with other nodes";

impl JoinResponder {
    /// What this node has, for a member of its pool that has begun as well.
    pub async fn volumes(&self, asked: &LookReq, from: Option<SocketAddr>) -> VolumesRsp {
        match self.apart_from(&asked.node, from).await {
            Ok((view, asker)) => {
                VolumesRsp { configuration: apart::write(&view, asker), ..VolumesRsp::default() }
            }
            Err(op_errstr) if op_errstr == WITH_OTHERS => {
                VolumesRsp { op_ret: BEGUN_WITH_OTHERS, op_errstr, ..VolumesRsp::default() }
            }
            Err(op_errstr) if op_errstr == KNOWS_ASKER && self.is_ready_with_others() => {
                let configuration = self.store.pool().0.to_string();
                VolumesRsp { op_ret: BEGUN_WITH_OTHERS, op_errstr, configuration }
            }
            Err(op_errstr) => VolumesRsp { op_ret: FAILED, op_errstr, ..VolumesRsp::default() },
        }
    }

    fn is_ready_with_others(&self) -> bool {
        self.is_ready() && self.store.view().alive.len() > 1
    }

    /// Leaves its store, in which it is alone or held. Its volumes are in the other one already, or count there as
    /// they are; its bricks run on.
    ///
    /// # Errors
    /// Why it stays.
    pub async fn rejoin(&self, asked: &JoinReq, from: Option<SocketAddr>) -> Result<(), String> {
        // First, so that the node leaves no other store than the one that is looked at.
        let cluster = self.store.coordinator().info().cluster_id;
        let apart = self.apart_from(&asked.node, from).await;
        // Only here: members ask for the volumes of each other whenever one has no session for a moment.
        if apart.as_ref().is_err_and(|why| why == KNOWS_ASKER) {
            tracing::warn!(
                node = asked.node,
                ?from,
                "asked to give up its store by somebody at the address of a node that has had a key there"
            );
        }
        let (view, asker) = apart?;
        check_host_name(&asked.host)?;
        // The short look before would pass over stock's daemon while that is kept busy.
        let inviter = visit_of(&self.host, &self.calling_end, &view, asker).await;
        refuse_stock(inviter.as_slice(), asker)?;
        refuse_absent(inviter.as_slice(), asker)?;
        let own = self.own.as_ref().ok_or("it has no built-in store")?;
        tracing::warn!(
            from = asked.node,
            "this node gives up the pool that it has begun without the others"
        );
        let mut carried = carried_records(cluster, *self.store.membership().borrow(), &view.global);
        carried.must_be_empty.clear();
        own.join(&asked.invitation, &asked.host, carried).await.map_err(|error| {
            tracing::error!(%error, "this node has not come to the others");
            cause(&error)
        })?;
        self.store.set_hold(HoldCause::BegunApart, None);
        Ok(())
    }

    /// The configuration of this node and who asks, if it is alone in its store though its pool has other members, and
    /// root asks from the address of one of them that has never been in that store. Of one that has been there an address
    /// proves nothing (decision 57): somebody else may have taken it while the node is away.
    async fn apart_from(
        &self,
        node: &str,
        from: Option<SocketAddr>,
    ) -> Result<(Arc<View>, NodeId), String> {
        let own = self.own.as_ref().ok_or(NOT_BUILT_IN)?;
        let (view, there) = (self.store.view(), self.store.followed().borrow().view.clone());
        // One that has a configuration from before the pool was formed is held. So is one whose pool is changed elsewhere, which
        // keeps its store.
        let is_held = matches!(*self.store.readiness().borrow(), Readiness::Held(_))
            && self.store.holds().is_empty();
        let has_begun =
            self.store.is_ready_but_for(HoldCause::BegunApart) || (is_held && !is_free(&there));
        if !has_begun || there.freshness != Freshness::Current {
            return Err("it has no configuration that it could change now".to_owned());
        }
        let asker = self.peer_at(&view, node, from).await?;
        if own.knows_key_of(asker).await.map_err(|error| error.to_string())? {
            return Err(KNOWS_ASKER.to_owned());
        }
        let members = own.members().await.map_err(|error| error.to_string())?;
        // Some nodes of the pool may have an older store together, and are held for it.
        if !is_held && members.iter().any(|member| *member != view.me) {
            return Err(WITH_OTHERS.to_owned());
        }
        let found = visits_of(&self.host, &self.calling_end, &view, |node| *node == asker).await;
        refuse_stock(&found, asker)?;
        Ok((view, asker))
    }
}
