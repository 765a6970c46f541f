//! A node as another one finds it that would like to take it in: what it says of itself, and how it
//! follows an invitation.

use super::bootstrap::BootstrapState;
use super::invite::{CallingEnd, RemoteDaemon, cause};
use super::join_roles::{IN_OTHER_PROBE, JoinRole, JoinRoles, keep_until_adoption};
use super::members::Members;
use super::missing::NO_MEMBER;
use super::own_store::{OwnStore, carried_while_alone, is_free};
use super::own_store_return::settled_view;
use super::visit::{refuse_stock, visits_of};
use crate::host::{Host, OperatorEvent};
use crate::model::{NodeId, Peer, daemon_port};
use crate::rpc::join::{
    FAILED, JoinReq, JoinRsp, LookReq, LookRsp, NEEDS_ADMINISTRATOR, RequestRsp,
};
use crate::store::{Freshness, Readiness, Store, View};
use coord_api::is_root_port;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// A daemon that has just started may need that long to know its own pool.
const READY: Duration = Duration::from_secs(5);

/// The longest name that the DNS allows.
const HOST_BYTES_MAX: usize = 255;

pub(super) const NOT_BUILT_IN: &str = "the coordination service is not the built-in store";
const NO_SUCH_PEER: &str = "it knows no such member at this address";
/// An address stands for a member only if root speaks there.
const NOT_FROM_ROOT: &str = "it was asked from a port that any user can take, as former builds of glusterd do: \
                             install its build of glusterd here as well, or run the command there";

/// Whether it can be written down as the name or address at which others reach this node.
pub(super) fn check_host_name(text: &str) -> Result<(), &'static str> {
    let is_name = (1..=HOST_BYTES_MAX).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_graphic());
    is_name.then_some(()).ok_or("the name under which it is invited is no name of a host")
}

/// Answers for this node.
#[derive(Debug)]
pub struct JoinResponder {
    pub store: Arc<Store>,
    /// `None`: a coordination service that nobody is invited to.
    pub own: Option<Arc<dyn OwnStore>>,
    pub host: Arc<dyn Host>,
    pub members: Arc<Members>,
    pub calling_end: CallingEnd,
    /// What this node's files said when it started.
    pub files: Arc<View>,
    pub bootstrap_state: Arc<BootstrapState>,
    pub roles: Arc<JoinRoles>,
    /// When the daemon began to answer.
    pub started: Instant,
}

impl JoinResponder {
    /// Members ask for the identity before each direct question, and these matter most while the coordination service is away. So they
    /// wait only for a daemon that has just started: its files may be out of date, or be found not to count.
    pub async fn look(&self, asked: &LookReq) -> LookRsp {
        let since = if asked.is_for_identity() { self.started } else { Instant::now() };
        let versioned = settled_view(&self.store, self.own.as_deref(), since).await;
        let count = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
        LookRsp {
            node: versioned.view.me.to_string(),
            op_version_max: versioned.view.release.op_version_max(),
            ready: u32::from(
                versioned.view.freshness == Freshness::Current
                    && (self.own.is_some() || self.is_ready()),
            ),
            invitable: u32::from(self.own.is_some()),
            peers: count(versioned.view.others().count()),
            volumes: count(versioned.view.volumes.len()),
        }
    }

    /// What this node hands over to be invited.
    pub fn request(&self) -> RequestRsp {
        let no =
            |text: String| RequestRsp { op_ret: FAILED, op_errstr: text, ..Default::default() };
        match self.own.as_ref().map(|own| own.request()) {
            Some(Ok(request)) => RequestRsp { request, ..RequestRsp::default() },
            Some(Err(error)) => no(error.to_string()),
            None => no(NOT_BUILT_IN.to_owned()),
        }
    }

    /// A member of the files says that it is in a store of its own. Nothing is handed to who says so:
    /// whoever is found at the member's own address, with its uuid, alone and empty, is invited as by
    /// a probe. That is good for members that have never been in the store, as after a takeover from
    /// stock. One that has been there must show the key it had, or an administrator lets it in.
    pub async fn request_invitation(&self, asked: &LookReq) -> JoinRsp {
        match self.fetch(&asked.node).await {
            Ok(None) => JoinRsp::default(),
            Ok(Some(name)) => {
                let text = format!(
                    "this node has been a member and has lost its key; 'gluster peer probe {name}' \
                     on a member lets it in again"
                );
                tracing::warn!(
                    node = asked.node,
                    text,
                    "a node at a member's address is not let in"
                );
                JoinRsp { op_ret: NEEDS_ADMINISTRATOR, op_errstr: text }
            }
            Err(text) => {
                tracing::info!(node = asked.node, text, "a member that asks to be fetched is not");
                JoinRsp { op_ret: FAILED, op_errstr: text }
            }
        }
    }

    /// The member's name if only an administrator can let it in.
    async fn fetch(&self, node: &str) -> Result<Option<String>, String> {
        let own = self.own.as_ref().ok_or(NOT_BUILT_IN)?;
        let view = self.store.view();
        let lost = NodeId::parse(node).and_then(|id| view.others().find(|peer| peer.id == id));
        let lost = lost.ok_or(NO_MEMBER)?;
        if !self.is_ready() {
            return Err("this node has yet to take over what is on disk".to_owned());
        }
        if view.freshness != Freshness::Current || view.alive.contains(&lost.id) {
            return Err("it is here".to_owned());
        }
        if own.knows_key_of(lost.id).await.map_err(|error| error.to_string())? {
            return Ok(lost.hostnames.first().cloned());
        }
        let _turn = self.members.turn_for_stranger().await;
        for name in &lost.hostnames {
            let at = self.host.contact(name, daemon_port()).await.address();
            let Some(at) = at else { continue };
            let met = RemoteDaemon::connect_to(at, view.me, &self.calling_end).await;
            let Ok(Some(remote)) = met else { continue };
            if remote.node() != Some(lost.id) || !remote.is_free() {
                continue;
            }
            let mine = self.address_towards(at).await?;
            let brought = remote.bring(&**own, view.me, &mine, name).await;
            return brought.map(|()| None).map_err(|error| error.to_string());
        }
        Err("it is not found where this pool knows it to be".to_owned())
    }

    /// Where another node reaches this one.
    pub(super) async fn address_towards(&self, other: IpAddr) -> Result<String, String> {
        let mine = self.calling_end.address_towards(&*self.host, other).await;
        mine.map_err(|error| error.to_string())
    }

    pub(super) fn is_ready(&self) -> bool {
        *self.store.readiness().borrow() == Readiness::Ready
    }

    /// A node that was detached while it was down finds that out in the first seconds after its start.
    async fn becomes_ready(&self) -> bool {
        let mut readiness = self.store.readiness();
        drop(timeout(READY, readiness.wait_for(|now| *now != Readiness::Comparing)).await);
        self.is_ready()
    }

    /// The peer of this uuid, if `view` names it and root asks from its address.
    pub(super) async fn peer_at(
        &self,
        view: &View,
        node: &str,
        from: Option<SocketAddr>,
    ) -> Result<NodeId, &'static str> {
        let from = from.ok_or(NO_SUCH_PEER)?;
        if !is_root_port(from.port()) {
            return Err(NOT_FROM_ROOT);
        }
        let peer = NodeId::parse(node).and_then(|id| view.others().find(|peer| peer.id == id));
        let peer = peer.ok_or(NO_SUCH_PEER)?;
        // It may call from the address of its bricks (`CallingEnd::known_as_in`).
        let hostnames = view.names_of(peer.id).into_iter().cloned().collect();
        match self.members.is_at(&Peer { hostnames, ..peer.clone() }, from.ip()).await {
            true => Ok(peer.id),
            false => Err(NO_SUCH_PEER),
        }
    }

    /// Whether a member of the pool asks, as far as this node can tell without the coordination service.
    ///
    /// # Errors
    /// It is none, or does not speak for root.
    pub async fn check_member(
        &self,
        node: &str,
        from: Option<SocketAddr>,
    ) -> Result<(), &'static str> {
        match self.peer_at(&self.store.view(), node, from).await {
            // By a way that no name of it leads to.
            Err(NO_SUCH_PEER) if from.is_some_and(|from| self.members.are_at(from.ip())) => Ok(()),
            known => known.map(drop),
        }
    }

    /// Gives this node's vote to one that would like to begin the pool that both have in their files.
    ///
    /// # Errors
    /// Why it does not.
    pub async fn vote(&self, asked: &LookReq, from: Option<SocketAddr>) -> Result<(), String> {
        let candidate = NodeId::parse(&asked.node).ok_or("it does not say its uuid")?;
        let is_alone = || {
            let view = self.store.followed().borrow().view.clone();
            let is_alone = view.freshness == Freshness::Current && is_free(&view);
            is_alone.then_some(()).ok_or_else(|| "it is in a pool that has begun".to_owned())
        };
        is_alone()?;
        self.may_have_vote(&asked.node, from).await?;
        let found = visits_of(&self.host, &self.calling_end, &self.files, |it| *it == candidate);
        refuse_stock(&found.await, candidate)?;
        match self.bootstrap_state.vote.give(candidate).await {
            // The vote has waited if the node was on its way to a pool.
            Ok(given_to) if given_to == candidate => is_alone(),
            Ok(other) => Err(format!("it has voted for {other}")),
            Err(error) => Err(format!("it cannot write down its vote: {error}")),
        }
    }

    /// For the node that has it, from that one's own address.
    ///
    /// # Errors
    /// It may still have the vote.
    pub async fn take_vote_back(
        &self,
        asked: &LookReq,
        from: Option<SocketAddr>,
    ) -> Result<(), String> {
        let Some(candidate) = NodeId::parse(&asked.node) else { return Ok(()) };
        let vote = &self.bootstrap_state.vote;
        if vote.given_to().await.map_err(|error| error.to_string())? != Some(candidate) {
            return Ok(());
        }
        self.may_have_vote(&asked.node, from).await?;
        vote.take_back(candidate).await.map_err(|error| error.to_string())
    }

    fn tell_of_stranger(&self, from: Option<SocketAddr>) {
        let from = from.map(|from| from.ip().to_string()).unwrap_or_default();
        self.host.tell_operators(&OperatorEvent::PeerRejected(from));
    }

    /// One that has lost its files as well knows nobody.
    async fn may_have_vote(
        &self,
        node: &str,
        from: Option<SocketAddr>,
    ) -> Result<(), &'static str> {
        match self.peer_at(&self.files, node, from).await {
            Err(NO_SUCH_PEER) if self.files.others().next().is_none() => Ok(()),
            known => known.map(drop),
        }
    }

    /// `from`: the address that the call came from.
    ///
    /// # Errors
    /// Why the invitation was not followed.
    pub async fn join(&self, asked: &JoinReq, from: Option<SocketAddr>) -> Result<(), String> {
        let own = self.own.as_ref().ok_or(NOT_BUILT_IN)?;
        // Until it is ready only its own peers may take it, and they are known by where they are.
        let is_let_in = self.is_ready()
            || self.peer_at(&self.files, &asked.node, from).await.is_ok()
            || self.becomes_ready().await;
        if !is_let_in {
            tracing::warn!(
                ?from,
                "an invitation that is from none of this node's peers is refused"
            );
            self.tell_of_stranger(from);
            return Err("it has yet to take over what is on disk".to_owned());
        }
        let as_guest = || self.roles.take(JoinRole::Guest).ok_or(format!("it {IN_OTHER_PROBE}"));
        let _role = as_guest()?;
        let versioned = settled_view(&self.store, Some(&**own), Instant::now()).await;
        // Another invitation may have been followed meanwhile. The node still looks alone then, and would leave that store again.
        as_guest()?;
        if versioned.view.freshness != Freshness::Current || !is_free(&versioned.view) {
            self.tell_of_stranger(from);
            return Err("it is not alone and empty".to_owned());
        }
        check_host_name(&asked.host)?;
        // Before anybody else is waited for: whoever invites can make that last until another pool has taken this node in.
        let place = *self.store.membership().borrow();
        let carried = carried_while_alone(&self.store, place, &versioned.view.global).await;
        let carried = carried.map_err(|error| cause(&error))?;
        if !self.is_ready()
            && let Err(why) = self.refuse_contradicted(&**own, asked).await
        {
            tracing::warn!(?from, "an invitation is refused: {why}");
            self.tell_of_stranger(from);
            return Err(why);
        }
        tracing::info!(from = asked.node, "invited into a pool's store");
        own.join(&asked.invitation, &asked.host, carried).await.map_err(|error| {
            tracing::error!(%error, "an invitation was not followed");
            cause(&error)
        })?;
        keep_until_adoption(self.roles.arrive(), self.store.clone());
        Ok(())
    }
}
