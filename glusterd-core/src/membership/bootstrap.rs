//! Nodes of one pool that find themselves each in a built-in store of its own: on their first start
//! with it. One of them begins the pool, the others have themselves fetched there.
//!
//! Whoever has begun a pool with this node in it is gone to. While nobody has, the nodes wait until a
//! majority of those that the files name is there; the one with the lowest uuid then asks for their
//! votes and begins. So no two parts of a pool begin, however long a node, a cable or a firewall takes.
//! An administrator may tell a node not to wait. See docs/decisions/0075.

use super::gone_on::hold_if_moved;
use super::invite::{CallingEnd, cause};
use super::missing::{self, NO_MEMBER, PeerPresence, Presence, is_candidate, majority_of};
use super::own_store::is_free;
use super::visit::{Visited, visits};
use super::vote::BeginVote;
use crate::host::Host;
use crate::model::NodeId;
use crate::store::{Readiness, Store, VersionedView, View};
use futures_util::future;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// Machines that start together find each other in less. Commands wait until then, and are refused
/// afterwards.
const STARTING: Duration = Duration::from_secs(6);
const AGAIN: Duration = Duration::from_millis(500);
/// Between attempts, once nodes have been missing for a while.
const AGAIN_LATER: Duration = Duration::from_secs(2);
/// The node with the lowest uuid may not find the others: so long after it, the next one asks for votes.
const TURN: Duration = Duration::from_secs(20);
/// A node that was fetched sees the others by then.
const ARRIVAL: Duration = Duration::from_secs(20);

/// What a node that waits for its peers shares with those who ask it something.
#[derive(Debug)]
pub struct BootstrapState {
    pub vote: BeginVote,
    /// Why it waits, for people; `None` when it does not.
    why: watch::Sender<Option<Arc<str>>>,
    /// The peers whose own store did not work at the last look.
    not_ready: Mutex<Vec<NodeId>>,
    /// Whether an administrator has told it to begin.
    told: watch::Sender<bool>,
}

impl BootstrapState {
    pub fn new(host: Arc<dyn Host>) -> BootstrapState {
        let (why, told) = (watch::Sender::default(), watch::Sender::default());
        BootstrapState { vote: BeginVote::new(host), why, not_ready: Mutex::default(), told }
    }

    pub fn why(&self) -> Option<Arc<str>> {
        self.why.borrow().clone()
    }

    pub(super) fn not_ready(&self) -> Vec<NodeId> {
        self.not_ready.lock().clone()
    }

    /// Does not wait any longer.
    pub fn begin(&self) {
        self.told.send_replace(true);
    }
}

/// When a node asks for votes, among those that wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BeginOrder {
    /// An administrator has chosen its files. Peers with a lower uuid may be waiting for such a choice.
    First,
    ByUuid,
    /// Stock's daemon had rejected most of the pool there, so its files are the least likely to count.
    Last,
}

#[derive(Debug)]
pub struct PoolBootstrap {
    pub store: Arc<Store>,
    pub host: Arc<dyn Host>,
    pub calling_end: CallingEnd,
    pub bootstrap_state: Arc<BootstrapState>,
}

impl PoolBootstrap {
    /// Waits for the peers that the files name. Whether this node has come to them; otherwise it is
    /// the one to begin.
    pub async fn run(&self, files: &View, order: BeginOrder) -> bool {
        let came = self.come_or_begin(files, order).await;
        if self.bootstrap_state.why.send_replace(None).is_some() {
            self.store.set_readiness(Readiness::Comparing);
        }
        came
    }

    /// Why this node cannot go on with its own store: of the `missing` peers, which are not in it, one has begun a pool with
    /// more nodes. `others`: how many this node's pool has.
    pub async fn begun_without(&self, missing: &View, others: usize) -> Option<String> {
        let found = visits(&self.host, &self.calling_end, missing).await;
        let begun = found.iter().find(|found| {
            let has = found.remote.as_ref().map_or(0, |it| it.about.peers as usize);
            // Of equal ones the one with the lowest uuid goes on.
            let is_first = has > others || (has == others && found.peer.node < missing.me);
            found.peer.presence == Presence::Begun && is_first
        })?;
        let name = &begun.peer.name;
        Some(format!(
            "{name} has begun the pool without this node, which has a configuration of its own. \
             Volumes go on as this node's files say, and nothing can be changed here: 'glusterd \
             coordinator begin' on {name} brings the nodes together."
        ))
    }

    /// Whether a peer has begun the pool in a built-in store, so that this node only has to come to it.
    pub async fn has_begun(&self, files: &View) -> bool {
        let found = visits(&self.host, &self.calling_end, files).await;
        found.iter().any(|found| found.peer.presence == Presence::Begun)
    }

    /// Whether a member changes the pool elsewhere, so that this node must not, though its store has a quorum.
    pub async fn is_changed_elsewhere(&self, view: &View) -> bool {
        hold_if_moved(&self.store, &self.host, &self.calling_end, view).await
    }

    async fn come_or_begin(&self, files: &View, order: BeginOrder) -> bool {
        let begun = Instant::now();
        let (mut turn, mut begun_elsewhere) = (begun, None);
        let mut told = self.bootstrap_state.told.subscribe();
        loop {
            // The answer to a request_invitation may be lost while the node is fetched.
            if self.has_company(files).await {
                return true;
            }
            let looked = Instant::now();
            let mut found = visits(&self.host, &self.calling_end, files).await;
            let is_patient = begun_elsewhere.is_none_or(|since: Instant| since.elapsed() < TURN);
            if self.comes_to_any(files, &mut found, is_patient).await {
                return true;
            }
            let has_begun = found.iter().any(|it| it.peer.presence == Presence::Begun);
            begun_elsewhere = has_begun.then(|| begun_elsewhere.unwrap_or_else(Instant::now));
            let presences = |found: &[Visited]| -> Vec<PeerPresence> {
                found.iter().map(|found| found.peer.clone()).collect()
            };
            let waiting = found.iter().filter(|it| it.peer.presence == Presence::Waits).count();
            if waiting + 1 < majority_of(found.len() + 1) {
                turn = Instant::now();
            }
            let passed = turn.elapsed().as_secs() / TURN.as_secs();
            let passed = match order {
                BeginOrder::First => usize::MAX,
                _ => usize::try_from(passed).unwrap_or(usize::MAX),
            };
            let lets_others = order == BeginOrder::Last && passed <= waiting;
            if lets_others || !is_candidate(files.me, &presences(&found), passed) {
                self.withdraw(files.me, &found).await;
            } else if self.is_elected(files.me, &mut found).await {
                tracing::info!("this node begins the pool that its files name");
                return false;
            }
            if *told.borrow() {
                tracing::warn!("this node begins without the missing ones, as it was told to");
                return false;
            }
            let mut views = self.store.followed();
            // It may have been fetched while it looked at the others.
            if self.has_company(files).await {
                return true;
            }
            // Silent machines take as long the next time.
            let is_late = begun.elapsed() + looked.elapsed() >= STARTING;
            self.say(&presences(&found), is_late);
            let pause = if is_late { AGAIN_LATER } else { AGAIN };
            tokio::select! {
                () = sleep(pause) => {}
                _ = told.wait_for(|told| *told) => {}
                _ = views.wait_for(|now| !is_free(&now.view)) => {}
            }
        }
    }

    fn say(&self, peers: &[PeerPresence], is_late: bool) {
        let not_ready = peers.iter().filter(|peer| peer.presence == Presence::NotReady);
        *self.bootstrap_state.not_ready.lock() = not_ready.map(|peer| peer.node).collect();
        let why: Arc<str> = missing::explain(peers).into();
        let is_news = self.bootstrap_state.why.send_if_modified(|said| {
            let is_news = said.as_ref() != Some(&why);
            *said = Some(why.clone());
            is_news
        });
        if is_late {
            if is_news || *self.store.readiness().borrow() == Readiness::Comparing {
                tracing::warn!("{}", why.replace('\n', " "));
            }
            self.store.set_readiness(Readiness::Held(why));
        }
    }

    /// The node that has this one's vote may have begun with it. While that node answers, and this one `is_patient`, it goes nowhere
    /// else: a former store would have a majority beside the new one.
    async fn comes_to_any(&self, files: &View, found: &mut [Visited], is_patient: bool) -> bool {
        let come = async move |voted_for: Option<NodeId>| {
            let answers =
                |node: &NodeId| found.iter().any(|it| it.peer.node == *node && it.remote.is_some());
            let only = voted_for.filter(|node| is_patient && answers(node));
            for found in found {
                if only.is_none_or(|node| node == found.peer.node)
                    && self.comes_to(files, found).await
                {
                    return true;
                }
            }
            false
        };
        self.bootstrap_state.vote.without_change(come).await
    }

    /// Has itself fetched by a peer that has begun.
    async fn comes_to(&self, files: &View, found: &mut Visited) -> bool {
        let Some(remote) = found.remote.as_ref() else { return false };
        if found.peer.presence != Presence::Begun {
            return false;
        }
        match remote.request_invitation(files.me).await {
            Ok(()) => self.arrived(files).await,
            Err(error) => {
                found.peer.presence = match cause(&error) {
                    why if why == NO_MEMBER => Presence::OtherPool(why),
                    why => Presence::NotLetIn(why),
                };
                false
            }
        }
    }

    /// Whether a majority has given this node its votes; otherwise it gives them back.
    async fn is_elected(&self, me: NodeId, found: &mut [Visited]) -> bool {
        match self.bootstrap_state.vote.give(me).await {
            Ok(given_to) if given_to == me => {}
            Ok(other) => {
                tracing::info!(%other, "this node has given its vote to another one");
                return false;
            }
            Err(error) => {
                tracing::error!(%error, "this node cannot vote for itself");
                return false;
            }
        }
        let members = found.len() + 1;
        let waits = |found: &&mut Visited| found.peer.presence == Presence::Waits;
        let asks = found.iter_mut().filter(waits).map(async |found| {
            let Some(remote) = found.remote.as_ref() else { return false };
            let Err(error) = remote.vote(me).await else { return true };
            found.peer.presence = Presence::NoVote(cause(&error));
            false
        });
        let votes = future::join_all(asks).await.into_iter().filter(|votes| *votes).count();
        if votes + 1 >= majority_of(members) {
            return true;
        }
        self.withdraw(me, found).await;
        false
    }

    /// Gives back all votes, so that another node may have them. Who does not hear of it still votes for
    /// this node, which then keeps its own vote as well and tries again.
    async fn withdraw(&self, me: NodeId, found: &[Visited]) {
        if !matches!(self.bootstrap_state.vote.given_to().await, Ok(Some(node)) if node == me) {
            return;
        }
        let voters = found.iter().filter_map(|found| found.remote.as_ref());
        let back = future::join_all(voters.map(|voter| voter.give_back_vote(me))).await;
        if back.iter().all(Result::is_ok)
            && let Err(error) = self.bootstrap_state.vote.take_back(me).await
        {
            tracing::error!(%error, "this node still votes for itself");
        }
    }

    /// Waits until a node that was fetched sees the others. Commands wait meanwhile, since nobody is missing any more.
    async fn arrived(&self, files: &View) -> bool {
        self.store.set_readiness(Readiness::Comparing);
        let mut views = self.store.followed();
        let there = async {
            while !self.has_company(files).await {
                drop(timeout(AGAIN, views.changed()).await);
            }
        };
        timeout(ARRIVAL, there).await.is_ok()
    }

    /// Whether this node is in a store with others. Whoever has begun knows no name of its own, and so has no record of a peer
    /// before this node has written it.
    async fn has_company(&self, files: &View) -> bool {
        // The view's pool counts, not the membership's: the view follows a move a moment later, and the caller goes on with it.
        let VersionedView { view, pool, .. } = self.store.followed().borrow().clone();
        if !is_free(&view) {
            return true;
        }
        for peer in files.others() {
            if matches!(self.store.place_of(peer.id).await, Ok(Some((place, _))) if place == pool) {
                return true;
            }
        }
        false
    }
}
