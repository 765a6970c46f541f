//! What a node finds out about another one before it takes it into the pool.
//!
//! Facts: glusterd-handler.c:1068-1180 (v10.3): a bind address alone decides who this node is.

use super::found_daemon::{look, look_for, look_for_answering, told};
use super::node::LocalNode;
use super::probe_refusals::{not_joined, other_uuid, same_uuid};
use super::request::AwaitGone;
use super::response::{FoundDaemon, PeerCandidate};
use crate::membership::{self, IN_OTHER_PROBE, JoinRole, OwnStore, RemoteDaemon};
use crate::model::{NodeId, Refusal, daemon_port};
use crate::rpc::join::LookRsp;
use crate::store::View;
use crate::store::keys::{self, RecordKind};
use coord_api::{ErrorKind, Txn};
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// `GF_PROBE_SAME_UUID` of stock's answers.
const SAME_UUID: i32 = 5;
/// A node that was told that it moved is seen by then, or is not well.
const ARRIVAL: Duration = Duration::from_secs(10);
/// A node that was sent away has left the store by then.
const DEPARTURE: Duration = Duration::from_secs(20);
/// So long before a command gives up, it is told that a node has not left.
const ANSWER_TIME: Duration = Duration::from_millis(500);
/// How the failure of a `peer detach` begins that has been committed.
pub const STILL_NEEDED: &str = "The peer is detached, but the built-in store may still need it";
/// A daemon that has just started, or was just detached, has announced itself by then.
const ANNOUNCEMENT: Duration = Duration::from_secs(5);
const LOOK_AGAIN: Duration = Duration::from_millis(50);
/// The first pause while an invited node is on its way, which mostly takes a few of them. Pauses grow to [`LOOK_AGAIN`].
const LOOK_AGAIN_FIRST: Duration = Duration::from_millis(2);

/// Takes a detached node out of the built-in store. `may_go`: it runs, and has some time to leave by itself. The error says why it is still there.
async fn take_out(
    own: &dyn OwnStore,
    node: NodeId,
    may_go: bool,
    until: Instant,
) -> Result<(), String> {
    // Half of the time that is left stays for the removal.
    let gone_by =
        Instant::now() + DEPARTURE.min(until.saturating_duration_since(Instant::now()) / 2);
    while may_go && Instant::now() < gone_by {
        match own.members().await {
            // The key is the last that it takes along.
            Ok(members) if !members.contains(&node) => {
                if own.knows_key_of(node).await.is_ok_and(|knows| !knows) {
                    return Ok(());
                }
            }
            Ok(_) => {}
            Err(error) => tracing::debug!(%error, "who is in the store is not known now"),
        }
        tokio::time::sleep(LOOK_AGAIN).await;
    }
    let Err(error) = own.remove(node).await else { return Ok(()) };
    match may_go && own.members().await.is_ok_and(|members| !members.contains(&node)) {
        true => tracing::warn!(%node, %error, "a former member's key may count for some minutes"),
        false => return Err(membership::cause(&error)),
    }
    Ok(())
}

impl LocalNode {
    pub(super) async fn find_peer(&self, name: &str) -> Result<PeerCandidate, Refusal> {
        match self.look_for_peer(name).await {
            // A member that has just got the address has not registered it yet, and looks like a copy of itself.
            Err(refusal)
                if refusal.errno == SAME_UUID && self.store.view().others().next().is_some() =>
            {
                tokio::time::sleep(membership::ADDRESS_INTERVAL * 3 / 2).await;
                self.look_for_peer(name).await
            }
            found => found,
        }
    }

    async fn look_for_peer(&self, name: &str) -> Result<PeerCandidate, Refusal> {
        let mut candidate = PeerCandidate::default();
        let addresses = self.host.addresses(name).await.unwrap_or_default();
        candidate.addresses = addresses.iter().map(ToString::to_string).collect();
        candidate.is_me = self.is_bound_to(name, &addresses).await;
        if candidate.is_me || addresses.is_empty() {
            return Ok(candidate);
        }
        let Some(at) = self.host.contact(name, daemon_port()).await.address() else {
            return Ok(candidate);
        };
        self.refuse_name_of_member(name, at).await?;
        candidate.reached = true;
        candidate.my_address = self.calling_end.address_towards(&*self.host, at).await.ok();
        let mine = candidate.my_address.as_ref().filter(|_| self.bind_address.is_none());
        if let Some(mine) = mine.and_then(|mine| mine.parse().ok()) {
            candidate.my_name = self.host.name_of(mine).await;
        }
        let looked = match &self.own_store {
            None => self.look_or_ask(at, &addresses).await.map(Looked::Found),
            Some(own) => self.look_or_invite(&**own, (name, at), &addresses, &candidate).await,
        };
        match looked.map_err(|error| self.not_found(name, &error))? {
            Looked::Found(found) => {
                if let Some(text) = self.is_copy(name, &found, &addresses).await {
                    return Err(Refusal::staged(text).with_errno(SAME_UUID));
                }
                candidate.found = found;
                self.part_from_copied_pool(&mut candidate.found);
            }
            Looked::Rejoined => candidate.has_rejoined = true,
            Looked::Unfit(refusal) => return Err(refusal),
        }
        Ok(candidate)
    }

    /// Why a daemon could not be looked up, or brought here.
    fn not_found(&self, name: &str, error: &coord_api::Error) -> Refusal {
        if error.kind == ErrorKind::Unauthenticated && error.detail.is_some() {
            return Refusal::staged(membership::cause(error));
        }
        tracing::warn!(%error, name, "a node could not be looked up, or brought here");
        if self.store.away_for().is_none() {
            return Refusal::staged(not_joined(name, &membership::cause(error)));
        }
        let own = self.own_store.as_ref().and_then(|own| own.trouble());
        let why = own.or_else(|| self.store.refusal());
        let why = why.map(|why| format!(" {why}.")).unwrap_or_default();
        Refusal::staged(format!("The coordination service cannot be reached.{why}"))
    }

    /// Asks the daemon at `at` who it is, and finds that one in a shared service. One that does not say is found by
    /// its addresses alone.
    async fn look_or_ask(
        &self,
        at: IpAddr,
        addresses: &[IpAddr],
    ) -> coord_api::Result<Vec<FoundDaemon>> {
        let Some(node) = self.node_at(at).await else {
            return look(&self.store, addresses).await;
        };
        let until = Instant::now() + ANNOUNCEMENT;
        loop {
            let found = look_for_answering(&self.store, (node, at), addresses).await?;
            if !found.is_empty() || Instant::now() >= until {
                return Ok(found);
            }
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }

    /// Finds the daemon in the store, or brings it there if it can come. One that cannot is told
    /// of as far as it says why.
    async fn look_or_invite(
        &self,
        own: &dyn OwnStore,
        (name, at): (&str, IpAddr),
        addresses: &[IpAddr],
        candidate: &PeerCandidate,
    ) -> coord_api::Result<Looked> {
        let here = own.members().await?;
        let mut found = look(&self.store, addresses).await?;
        // One that has gone may still be announced for a while.
        found.retain(|found| here.contains(&found.node()));
        let view = self.store.view();
        // A machine that was installed anew may be a member twice. The one that answers is meant.
        let called = Vec::from_iter(view.peers_called(name).filter(|peer| peer.id != view.me));
        let called_with = |node: NodeId| called.iter().copied().find(|peer| peer.id == node);
        let here = &self.calling_end;
        if called.iter().any(|peer| view.alive.contains(&peer.id)) || !found.is_empty() {
            // What is known of it may be of before it lost its store: then it is alone.
            let met = RemoteDaemon::connect_to(at, view.me, here).await.ok().flatten();
            let lost = met
                .filter(RemoteDaemon::is_free)
                .and_then(|it| Some((called_with(it.node()?)?, it)));
            let (Some((peer, remote)), Some(mine)) = (lost, &candidate.my_address) else {
                return Ok(Looked::Found(found));
            };
            self.forget_former_place(peer.id).await?;
            remote.bring(own, view.me, mine, name).await?;
            self.await_peer(peer.id, Instant::now() + ARRIVAL).await;
            return look(&self.store, addresses).await.map(Looked::Found);
        }
        let Some(remote) = RemoteDaemon::connect_to(at, view.me, here).await? else {
            return unfit(format!(
                "{name} runs the glusterd of GlusterFS, or a former build of this one: install this one there \
                 first"
            ));
        };
        let Some(node) = remote.node() else {
            return unfit(format!("{name} does not say its uuid"));
        };
        let by_other_name = called.is_empty() && remote.is_free();
        let other_name = view.others().find(|peer| peer.id == node).filter(|_| by_other_name);
        if node == view.me || other_name.is_some() {
            let no = Refusal::staged(same_uuid(name, node, other_name)).with_errno(SAME_UUID);
            return Ok(Looked::Unfit(no));
        }
        // A member that has lost its store may come back, and nobody else under its name.
        if let Some(peer) = called.first().filter(|_| called_with(node).is_none()) {
            return unfit(other_uuid(&view, name, peer.id, node));
        }
        if self.has_rejoined(&remote, node, &view).await? {
            return Ok(Looked::Rejoined);
        }
        let about = &remote.about;
        let fits = about.op_version_max >= view.op_version() && node != view.me;
        if !remote.is_free() || !fits {
            return cannot_come(name, node, about);
        }
        let Some(mine) = &candidate.my_address else {
            return unfit(format!("There is no way to {name}"));
        };
        self.invite(own, &remote, node, (mine, name)).await
    }

    /// `mine`: where the `remote` daemon, which is `node`, reaches this one; `name`: where others reach it.
    async fn invite(
        &self,
        own: &dyn OwnStore,
        remote: &RemoteDaemon,
        node: NodeId,
        (mine, name): (&str, &str),
    ) -> coord_api::Result<Looked> {
        let view = self.store.view();
        // A node with peers or volumes follows no invitation anyway.
        let role = match membership::is_free(&view).then(|| self.join_roles.take(JoinRole::Inviter))
        {
            Some(None) => return unfit(format!("This node {IN_OTHER_PROBE}")),
            role => role.flatten(),
        };
        self.forget_former_place(node).await?;
        remote.bring(own, view.me, mine, name).await?;
        if view.peers.contains_key(&node) {
            self.await_peer(node, Instant::now() + ARRIVAL).await;
        }
        let looked = self.await_invited(name, node).await;
        if let Some(role) = role {
            membership::keep_until_adoption(role, self.store.clone());
        }
        looked
    }

    /// Until a daemon that has taken its invitation is found in the store.
    async fn await_invited(&self, name: &str, node: NodeId) -> coord_api::Result<Looked> {
        let (until, mut pause) = (Instant::now() + ARRIVAL, LOOK_AGAIN_FIRST);
        loop {
            let found = look_for(&self.store, node).await?;
            if !found.is_empty() {
                return Ok(Looked::Found(found));
            }
            if Instant::now() >= until {
                return unfit(format!(
                    "{name} was invited and has not come yet: its log says why; please try again"
                ));
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 5 / 4).min(LOOK_AGAIN);
        }
    }

    /// One that was taken out of a pool while it was away has a pool of its own in this store, where it never
    /// went: it would take that for being sent away again.
    async fn forget_former_place(&self, node: NodeId) -> coord_api::Result<()> {
        let (coordinator, key) = (self.store.coordinator(), keys::member(node));
        let place = self.store.place_of(node).await?;
        let Some((pool, version)) = place.filter(|(pool, _)| *pool != self.store.pool()) else {
            return Ok(());
        };
        let left = self.store.sample_records(pool, node).await?;
        let is_in_use = |kind: RecordKind| matches!(kind, RecordKind::Peer | RecordKind::Volume);
        if left.iter().any(|entry| is_in_use(pool.holds(&entry.key))) {
            return Ok(());
        }
        let txn = Txn::new().version(&key, version).delete(&key);
        let txn = left.iter().fold(txn, |txn, entry| txn.delete(&entry.key));
        coordinator.txn(txn).await.map(drop)
    }

    pub(super) async fn find_other_pool(&self, node: NodeId) -> Result<Option<String>, Refusal> {
        let place = self.store.place_of(node).await.map_err(|error| {
            let why = membership::cause(&error);
            Refusal::staged(format!("The coordination service cannot be read: {why}"))
        })?;
        Ok(place.filter(|(pool, _)| *pool != self.store.pool()).map(|(pool, _)| pool.0.to_string()))
    }

    /// On a shared service: whether a daemon found there has a uuid that another machine runs with.
    async fn is_copy(&self, name: &str, found: &[FoundDaemon], at: &[IpAddr]) -> Option<String> {
        let view = self.store.view();
        let known =
            found.iter().map(FoundDaemon::node).find(|node| view.peers.contains_key(node))?;
        let other = view.peers.get(&known).filter(|_| known != view.me);
        let running = membership::registered_as(self.store.coordinator(), known).await.ok()?;
        let is_copy = known == view.me || running.iter().any(|one| !one.is_at_any(at));
        is_copy.then(|| same_uuid(name, known, other))
    }

    /// A copied machine with a uuid of its own may still name the pool of the original, whose records
    /// are not its own.
    fn part_from_copied_pool(&self, found: &mut [FoundDaemon]) {
        let (view, pool) = (self.store.view(), self.store.pool());
        for one in found {
            if one.pool == pool.0 && !view.peers.contains_key(&one.node()) {
                (one.peers, one.volumes) = (0, 0);
                one.records.clear();
            }
        }
    }

    /// A node that has lost its store and got its uuid back is fetched by a member that knows it.
    async fn has_rejoined(
        &self,
        remote: &RemoteDaemon,
        node: NodeId,
        view: &View,
    ) -> coord_api::Result<bool> {
        let LookRsp { ready, invitable, peers, .. } = remote.about;
        if !membership::is_free(view) || (ready, invitable) != (1, 1) || peers == 0 {
            return Ok(false);
        }
        match remote.request_invitation(view.me).await {
            Err(error) if error.kind == ErrorKind::Unauthenticated => return Err(error),
            Err(error) => {
                tracing::debug!(%error, "this node is no member there");
                return Ok(false);
            }
            Ok(()) => {}
        }
        let is_there = |view: &View| view.others().any(|peer| peer.id == node);
        Ok(self.store.shows(Instant::now() + ARRIVAL, is_there).await)
    }

    /// A node that is up goes by itself; it is waited for, and taken out of the store if it stays.
    ///
    /// # Errors
    /// It is up and stays in the store, where it may be needed for the quorum.
    pub(super) async fn await_gone(
        &self,
        asked: &AwaitGone,
        until: Instant,
    ) -> Result<(), Refusal> {
        let (node, may_go) = (NodeId(asked.node), asked.may_go);
        let Some(own) = &self.own_store else { return Ok(()) };
        // The command would take this node's silence for success.
        let removal = timeout_at(until - ANSWER_TIME, take_out(&**own, node, may_go, until)).await;
        let Err(why) =
            removal.unwrap_or_else(|_| Err("the store has not answered in time".to_owned()))
        else {
            return Ok(());
        };
        tracing::warn!(%node, why, "a former member is still in the store of the pool");
        if !may_go {
            return Ok(());
        }
        Err(Refusal::staged(format!(
            "{STILL_NEEDED}: {why}. Leave it running until 'glusterd coordinator status' does not list it any more."
        )))
    }

    /// Returns once the node is seen in the pool, or after a while.
    pub(super) async fn await_peer(&self, node: NodeId, until: Instant) {
        let until = until.min(Instant::now() + ARRIVAL);
        if !self.store.shows(until, |view| view.alive.contains(&node)).await {
            tracing::warn!(%node, "a new member has not shown itself yet");
        }
    }
}

enum Looked {
    Found(Vec<FoundDaemon>),
    Rejoined,
    /// It cannot be taken in.
    Unfit(Refusal),
}

fn unfit(text: String) -> coord_api::Result<Looked> {
    Ok(Looked::Unfit(Refusal::staged(text)))
}

/// Of a daemon that is not free, or too old.
fn cannot_come(name: &str, node: NodeId, about: &LookRsp) -> coord_api::Result<Looked> {
    match (about.invitable, about.ready) {
        (1, 1) => Ok(Looked::Found(vec![told(node, about)])),
        (1, _) => unfit(format!(
            "{name} is not ready: its own store does not answer. Its log says why; please try again"
        )),
        _ => unfit(format!(
            "{name} uses another coordination service: both need the same 'url' in glusterd.toml"
        )),
    }
}
