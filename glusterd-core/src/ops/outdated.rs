//! A node that may have missed changes asks the other members directly which bricks and options its volumes have by now.

use super::node::LocalNode;
use super::request::FindNewerVolumes;
use crate::membership::ANSWERS_NO_MEMBER;
use crate::model::{NodeId, Peer, Refusal, Volume, daemon_port};
use crate::options::storage_rules;
use crate::store::{Freshness, Readiness, StockVolume, View};
use crate::supervise::{MemberVolumes, VolumeBricks};
use coord_api::Health;
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use uuid::Uuid;

const LOOK: Duration = Duration::from_secs(5);
/// After a boot, bricks and mounts wait this long for machines that do not answer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1500);
/// They wait this long for a daemon that takes connections: it may be busy, or starting too. Bricks have to start within the
/// eight seconds for which clients wait for their ports.
const SLOW_ANSWER_TIMEOUT: Duration = Duration::from_secs(6);
/// The last part of [`ANSWER_TIMEOUT`], in which the machine of a silent member may take a connection.
const CONTACT_TIMEOUT: Duration = Duration::from_millis(750);
/// Members that are asked in one look: while the coordination service is away, all nodes ask.
const ASKED_MAX: usize = 8;
/// Whoever has a member's address can answer. Within this time a node comes over to a forced store, or is held for another one.
const OUTVOTED_AFTER: Duration = Duration::from_secs(20);

/// A forced quorum and a restore raise a version above those of changes that it does not have.
fn comes_after(volume: &Volume, known: u32) -> bool {
    volume.version > known && !volume.lacks(known)
}

impl LocalNode {
    /// # Errors
    /// This node is held, so nobody knows yet whether its configuration counts. What it has answered before stands.
    pub(super) fn newer_volumes(
        &self,
        asked: &FindNewerVolumes,
    ) -> Result<Vec<VolumeBricks>, Refusal> {
        if asked.unless_in == Some(self.cluster()) {
            return Ok(Vec::new());
        }
        if self.is_held() {
            return Err(Refusal::staged("This node does not follow the pool's configuration"));
        }
        let view = self.converger.with_kept(&self.store.view());
        let newer = view
            .volumes
            .values()
            .filter(|it| asked.versions.get(&it.id.0).is_some_and(|known| comes_after(it, *known)));
        Ok(newer.map(|volume| VolumeBricks::of(volume)).collect())
    }

    /// The volumes in which the coordination service has replaced bricks of `view`. A copy that stays down does no harm, whichever
    /// side counts in the end; other differences wait for the takeover or an administrator.
    fn replaced_in_service(&self, view: &View) -> MemberVolumes {
        let service = self.store.followed().borrow().view.clone();
        let replaced = view.volumes.values().filter_map(|here| {
            let there =
                service.volumes.get(&here.name).filter(|it| comes_after(it, here.version))?;
            VolumeBricks::with_replacements(here, there)
        });
        MemberVolumes { name: "The coordination service".to_owned(), volumes: replaced.collect() }
    }

    pub(super) fn is_held(&self) -> bool {
        self.store.readiness().borrow().why_held().is_some()
    }

    fn follows_service(&self) -> bool {
        *self.store.readiness().borrow() == Readiness::Ready && self.store.away_for().is_none()
    }

    /// Whether the member has been in this node's built-in store, and so may have gone on in another one. Its session there says
    /// nothing: at a start it may be left from before.
    async fn may_have_left(&self, node: NodeId) -> bool {
        let Some(own) = &self.own_store else { return false };
        own.knows_key_of(node).await.unwrap_or(true)
    }

    /// The answers of the members whose turn it is in this `round`. Those with a brick in a volume come first.
    async fn ask_for_newer(
        &self,
        view: &View,
        follows: bool,
        is_lagging: bool,
        round: usize,
    ) -> BTreeMap<NodeId, MemberVolumes> {
        let mut peers: Vec<&Peer> = view.others().filter(|_| !view.volumes.is_empty()).collect();
        let holders: BTreeSet<NodeId> =
            view.volumes.values().flat_map(|it| &it.bricks).map(|it| it.node).collect();
        peers.sort_by_key(|peer| !holders.contains(&peer.id));
        let versions = view.volumes.values().map(|volume| (volume.id.0, volume.version)).collect();
        // What differs within one coordination service is found by the takeover, which asks an administrator where it has to.
        let unless_in = (self.store.away_for().is_none() && !is_lagging).then(|| self.cluster());
        let request = FindNewerVolumes { versions, unless_in }.into();
        // Bricks start after the first round, and what runs is not ended for a later answer.
        let until = Instant::now() + if round == 0 { SLOW_ANSWER_TIMEOUT } else { ANSWER_TIMEOUT };
        let ask = async |peer: &Peer| {
            let volumes = match follows && !self.may_have_left(peer.id).await {
                true => Vec::new(),
                false => match self.ask_directly(peer.id, &request, until).await.read() {
                    Ok(volumes) => volumes,
                    Err(error) if error.text().ends_with(ANSWERS_NO_MEMBER) => {
                        self.told_by_stock(view, peer).await?
                    }
                    Err(_) => return None,
                },
            };
            Some((peer.id, MemberVolumes { name: peer.hostnames.first()?.clone(), volumes }))
        };
        let first = round.wrapping_mul(ASKED_MAX).checked_rem(peers.len()).unwrap_or(0);
        peers.rotate_left(first);
        let asked = peers.into_iter().take(ASKED_MAX).map(async |peer| {
            tokio::select! {
                biased;
                answer = timeout_at(until, ask(peer)) => answer.ok()?,
                false = self.takes_connections(peer) => None,
            }
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// The later volumes of a member that runs stock's daemon, which answers no question and tells what it has when it connects. It
    /// tries that every three seconds, so this waits until the caller gives up. Users of a member can say the same, so it is
    /// only for a member at whose port this daemon does not answer.
    async fn told_by_stock(&self, view: &View, peer: &Peer) -> Option<Vec<VolumeBricks>> {
        let mut members = self.store.stock_members.volumes();
        let told = members.wait_for(|told| told.contains_key(&peer.id)).await.ok()?;
        let later = told[&peer.id].volumes.iter().filter(|there| {
            let mut here = view.volumes.values();
            !there.bricks.is_empty()
                && here.any(|it| it.id == there.id && it.version < there.version)
        });
        let bricks = |it: &StockVolume| VolumeBricks {
            id: it.id.0,
            version: it.version,
            bricks: it.bricks.clone(),
            storage_rules: it.options.as_ref().map(storage_rules),
        };
        Some(later.map(bricks).collect())
    }

    /// Says so within [`ANSWER_TIMEOUT`]. It begins with a pause, so that members that answer at once get no second connection.
    async fn takes_connections(&self, peer: &Peer) -> bool {
        sleep(ANSWER_TIMEOUT - CONTACT_TIMEOUT).await;
        let contacts = peer.hostnames.iter().map(async |name| {
            let contact = timeout(CONTACT_TIMEOUT, self.host.contact(name, daemon_port())).await;
            contact.is_ok_and(|it| it.address().is_some())
        });
        join_all(contacts).await.contains(&true)
    }
}

/// Whether a node follows the pool at the moment.
#[derive(Clone, Copy)]
struct OwnPosition<'a> {
    view: &'a View,
    /// The id of the coordination service, if the node follows it.
    followed_service: Option<Uuid>,
    is_held: bool,
}

/// What the members have said of later versions. One that has stopped answering has still had them.
#[derive(Default)]
struct MemberAnswers {
    /// Under this node's own id: what the coordination service has.
    known: BTreeMap<NodeId, MemberVolumes>,
    /// The coordination service that the node has followed last, and whether it was held since.
    followed: Option<Uuid>,
    was_held: bool,
    /// Since when it follows together with more than half of the members.
    with_majority_since: Option<Instant>,
}

impl MemberAnswers {
    /// Forgets the answers that do not count any more before it decides.
    fn should_ask(&mut self, now: OwnPosition<'_>, at: Instant) -> bool {
        let OwnPosition { view, followed_service, is_held } = now;
        // A member that knows a later version works in another store. Its session here is an old one, and does not count.
        let agreeing = view
            .others()
            .filter(|it| view.alive.contains(&it.id) && !self.known.contains_key(&it.id));
        let has_majority =
            followed_service.is_some() && 2 * (agreeing.count() + 1) > view.others().count() + 1;
        self.with_majority_since = has_majority.then(|| self.with_majority_since.unwrap_or(at));
        let is_outvoted =
            self.with_majority_since.is_some_and(|since| at - since >= OUTVOTED_AFTER);
        // An administrator has decided for this node, or it has come into another store.
        let is_decided = followed_service.is_some()
            && (self.was_held || self.followed.is_some_and(|id| Some(id) != followed_service));
        let counts = |node: &NodeId| !is_outvoted && !is_decided && view.peers.contains_key(node);
        self.known.retain(|node, _| *node == view.me || counts(node));
        self.was_held = is_held || self.was_held && followed_service.is_none();
        self.followed = followed_service.or(self.followed);
        followed_service.is_none() || is_decided || !self.known.is_empty()
    }
}

/// Runs until the store is closed. A node that follows its coordination service asks at its start, and then only while somebody
/// has a later version.
pub async fn watch_for_newer_volumes(local: Arc<LocalNode>) {
    let (mut answers, mut was_stale) = (MemberAnswers::default(), false);
    for round in 0.. {
        let view = local.converger.with_kept(&local.store.view());
        // The service answers and no change arrives, as behind a link that drops large packets.
        let is_stale = local.follows_service() && local.store.view().freshness == Freshness::Stale;
        let is_lagging = std::mem::replace(&mut was_stale, is_stale) && is_stale;
        let followed_service = (local.follows_service() && !is_lagging).then(|| local.cluster());
        let before = answers.known.clone();
        let position = OwnPosition { view: &view, followed_service, is_held: local.is_held() };
        if answers.should_ask(position, Instant::now()) || round == 0 {
            let follows = followed_service.is_some();
            answers.known.extend(local.ask_for_newer(&view, follows, is_lagging, round).await);
            answers.known.insert(view.me, local.replaced_in_service(&view));
            answers.known.retain(|_, member| !member.volumes.is_empty());
        }
        local.supervisor.newer_volumes.set(answers.known.clone());
        if answers.known != before && !answers.known.is_empty() {
            // Clients that have their volfile from here ask again, and are sent on to their other servers.
            local.converger.announce_to_clients();
        }
        sleep(LOOK).await;
        if local.store.health_of_service() == Health::Closed {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample::{ME, OTHER, view};

    const THIRD: NodeId = NodeId(Uuid::from_u128(0x3333));

    /// Of three members, `OTHER` has named a later version. A look each ten seconds: `f` follows, `n` follows another service,
    /// `h` is held, `-` has no service.
    fn is_believed(alive: &[NodeId], looks: &str) -> bool {
        let mut view = view(vec![]);
        let peer = |id: NodeId| (id, Peer { id, hostnames: Vec::new(), state: Default::default() });
        view.peers = Arc::new([ME, OTHER, THIRD].map(peer).into());
        view.alive = alive.iter().copied().chain([ME]).collect();
        let said = MemberVolumes { name: "h".to_owned(), volumes: Vec::new() };
        let mut answers = MemberAnswers { known: [(OTHER, said)].into(), ..Default::default() };
        let begun = Instant::now();
        for (look, n) in looks.chars().zip(0..) {
            let followed_service = "fn".find(look).map(|at| Uuid::from_u128(at as u128));
            let at = begun + Duration::from_secs(10 * n);
            answers.should_ask(
                OwnPosition { view: &view, followed_service, is_held: look == 'h' },
                at,
            );
        }
        !answers.known.is_empty()
    }

    #[test]
    fn a_member_is_believed_until_it_is_outvoted_or_somebody_has_decided() {
        assert!(is_believed(&[], "-fffff-fff"));
        assert!(is_believed(&[OTHER], "fffff"));
        assert!(is_believed(&[THIRD], "ff") && !is_believed(&[THIRD], "fff"));
        assert!(is_believed(&[THIRD], "ffhhhh"));
        assert!(!is_believed(&[], "h-f") && !is_believed(&[], "f-n"));
    }
}
