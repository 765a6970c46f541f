//! Who is up, when the coordination service does not say: counted by this node itself.
//!
//! A node whose session is gone, as the others see it too by then, may be cut off from the pool, or
//! the service may be down for all. Where there is a session and too few members have one for server
//! quorum, the others may run stock's daemon, or be on their way to the service. The node finds out as
//! stock does: by how many members it can reach. See docs/decisions/0052 and 0076. Whoever has the address of a member
//! that is gone, and is another node or none, does not count for long. Where the end of a certificate may keep a daemon from saying
//! who it is, the count is uncertain, and no brick ends for it (decision 0178).

use super::alive::Announced;
use super::member_client::{MemberClient, Unanswered};
use super::members::Members;
use crate::host::{Contact, Host};
use crate::model::{NodeId, Peer, daemon_port};
use crate::store::{ReachablePeers, Store, View};
use coord_api::Health;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Beyond the end of the session: a leader is chosen, a connection made anew.
const GRACE: Duration = Duration::from_secs(3);
/// The others hear of the service's return later than this node, and need a session as well. Whom it
/// reached just before is not gone meanwhile: bricks would stop for nothing.
const RETURN: Duration = Duration::from_secs(15);
const PAUSE: Duration = Duration::from_secs(2);
/// Members that are tried at a time.
const DIALS_MAX: usize = 64;
/// A machine that refuses connections is in reach, and its daemon may be about to start: an
/// administrator exchanges or restarts one after the other in less. Programs that watch a pool give
/// stock's daemon 45 seconds to end bricks without quorum (upstream's `quorum-validation.t`).
const EXCHANGE: Duration = Duration::from_secs(30);

/// Bricks end once all counts have been too low for a session's time, or for this if sessions last longer. With the usual session that is
/// some 30 seconds after a cut: stock's daemon bears a switch that restarts in 20, and clients give a brick up after 42.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// Between questions to a member which node it is: pools have hundreds.
const ASK_AGAIN: Duration = Duration::from_secs(20);
/// Less than a question's time-outs: a daemon that is frozen takes connections and says nothing, while its bricks run on.
const SPEECHLESS: Duration = Duration::from_secs(4);

/// Runs until the store is closed. `ttl`: of the daemons' sessions.
pub async fn track_reachable_peers(
    store: Arc<Store>,
    host: Arc<dyn Host>,
    member_client: Arc<dyn MemberClient>,
    members: Arc<Members>,
    announced: Arc<Announced>,
    ttl: Duration,
) {
    let silence = ttl.min(SILENCE_MAX);
    let ways = Ways { host, member_client, members };
    let mut session = announced.subscribe();
    let mut views = store.subscribe();
    let health = store.coordinator().health();
    let mut counted = Reached::default();
    while *health.borrow() != Health::Closed {
        // A count that stays would end bricks at once when sessions are too few the next time.
        if session.borrow().is_some() && !lacks_sessions(&store.view()) {
            counted = Reached::default();
            store.forget_reachable_peers();
        }
        let has_session = tokio::select! {
            biased;
            lost = session.wait_for(Option::is_none) => lost.map(|_| false).ok(),
            few = views.wait_for(|versioned| lacks_sessions(&versioned.view)) => few.map(|_| true).ok(),
        };
        let Some(has_session) = has_session else { return };
        if has_session {
            count(&store, &ways, &mut counted, false, silence).await;
            let enough = views.wait_for(|versioned| !lacks_sessions(&versioned.view));
            drop(timeout(PAUSE, enough).await);
            continue;
        }
        if timeout(GRACE, session.wait_for(Option::is_some)).await.is_ok() {
            continue;
        }
        tracing::warn!("no session with the coordination service: counting the members in reach");
        while session.borrow().is_none() && *health.borrow() != Health::Closed {
            let count_and_pause = async {
                count(&store, &ways, &mut counted, true, silence).await;
                tokio::time::sleep(PAUSE).await;
            };
            // Dials that were sent before the session came back tell of the outage, and would end bricks after it.
            tokio::select! {
                biased;
                _ = session.wait_for(Option::is_some) => {}
                () = count_and_pause => {}
            }
        }
        let missed = store.stop_counting();
        tokio::select! {
            _ = timeout(RETURN, session.wait_for(Option::is_none)) => {}
            () = confirm(&store, &ways, &counted.answerers, missed) => {}
        }
        counted = Reached::default();
        store.forget_reachable_peers();
    }
}

fn lacks_sessions(view: &View) -> bool {
    !view.is_server_quorum(&view.alive) && view.under_server_quorum().next().is_some()
}

async fn count(
    store: &Store,
    ways: &Ways,
    counted: &mut Reached,
    are_all: bool,
    silence: Duration,
) {
    let view = store.view();
    let dials: Vec<_> = view
        .others()
        .map(|peer| contact(ways.clone(), counted.answerers.clone(), peer.clone()))
        .collect();
    let found = stream::iter(dials).buffer_unordered(DIALS_MAX).collect::<BTreeMap<_, _>>().await;
    // The last count stands: this node's own shortage says nothing of the others.
    if found.values().any(|contact| *contact == Contact::Untried) {
        return;
    }
    let (mut up, mut perhaps) = counted.count(&found, Instant::now());
    up.insert(view.me);
    perhaps.extend(&up);
    perhaps.extend(counted.answerers.untrusted(&found));
    let has_quorum = view.is_server_quorum(&up);
    let has_lasted = counted.lacks_quorum_for(has_quorum, Instant::now()) >= silence;
    let are_certain = has_quorum || (has_lasted && !view.is_server_quorum(&perhaps));
    store.count(ReachablePeers { up, are_certain, are_all, ..ReachablePeers::default() });
}

/// Tries the members that were out of reach until each answers; never completes. If this node was the one that was cut off,
/// they take no new session, and only an answer shows that their old one is in use.
async fn confirm(store: &Store, ways: &Ways, answerers: &Arc<Answerers>, mut missed: Vec<Peer>) {
    loop {
        let dial = |peer| contact(ways.clone(), answerers.clone(), peer);
        let dials: Vec<_> = missed.iter().cloned().map(dial).collect();
        let mut dials = stream::iter(dials).buffer_unordered(DIALS_MAX);
        while let Some((node, contact)) = dials.next().await {
            if contact.address().is_some() {
                store.confirm_peer(node);
                missed.retain(|peer| peer.id != node);
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// The best of what became of all the peer's names.
async fn contact(ways: Ways, answerers: Arc<Answerers>, peer: Peer) -> (NodeId, Contact) {
    let dials = peer.hostnames.iter().map(|name| ways.host.contact(name, daemon_port()));
    let as_before = at_former_address(&ways, &answerers, &peer);
    let (found, as_before) = tokio::join!(join_all(dials), as_before);
    let found = found.into_iter().map(|it| answerers.judge(&ways.member_client, peer.id, it));
    (peer.id, found.chain(as_before).max().unwrap_or(Contact::Silent))
}

/// A name service that gives wrong answers must not end bricks. Anybody may have a former address by now, so only the member's uuid
/// counts there. A daemon that has just started, or is of a former build, may take five seconds to say it.
async fn at_former_address(ways: &Ways, answerers: &Answerers, peer: &Peer) -> Option<Contact> {
    let ask = async |at: IpAddr| {
        ways.host.contact(&at.to_string(), daemon_port()).await.address()?;
        match ways.member_client.node_at(at).await {
            Ok(node) => (node == Some(peer.id)).then_some(Contact::Accepted(at)),
            Err(Unanswered::Untrusted(why)) => Some(answerers.note_untrusted(peer.id, at, &why)),
            Err(_) => None,
        }
    };
    let former = ways.members.former_addresses(peer).await;
    join_all(former.into_iter().map(ask)).await.into_iter().flatten().max()
}

/// How members are reached.
#[derive(Clone)]
struct Ways {
    host: Arc<dyn Host>,
    member_client: Arc<dyn MemberClient>,
    members: Arc<Members>,
}

/// What is behind addresses of members that take connections.
#[derive(Default)]
struct Answerers(Mutex<BTreeMap<(NodeId, IpAddr), Answerer>>);

#[derive(Clone, Copy)]
struct Answerer {
    asked: Instant,
    found: Contact,
    /// Certificates have kept it from answering.
    is_untrusted: bool,
}

impl Answerers {
    /// Whoever takes connections is the member until he has answered: a daemon that knows nothing yet lets others wait
    /// for seconds.
    fn judge(
        self: &Arc<Answerers>,
        client: &Arc<dyn MemberClient>,
        peer: NodeId,
        contact: Contact,
    ) -> Contact {
        let Contact::Accepted(at) = contact else { return contact };
        let mut all = self.0.lock();
        let known = all.get(&(peer, at)).copied();
        if known.is_none_or(|it| it.asked.elapsed() >= it.pause()) {
            let asked = Instant::now();
            let meanwhile = known.unwrap_or(Answerer::new(contact, false));
            all.insert((peer, at), Answerer { asked, ..meanwhile });
            let (answerers, client) = (self.clone(), client.clone());
            tokio::spawn(async move {
                let answerer = meanwhile.ask_again(&*client, peer, at).await;
                answerers.0.lock().insert((peer, at), answerer);
            });
        }
        known.map_or(contact, |it| it.found)
    }

    /// For an address that is asked at each count. Returns what it counts as.
    fn note_untrusted(&self, peer: NodeId, at: IpAddr, why: &str) -> Contact {
        let mut all = self.0.lock();
        let is_noted = |it: &Answerer| it.is_untrusted && it.asked.elapsed() < ASK_AGAIN;
        if !all.get(&(peer, at)).is_some_and(is_noted) {
            log_untrusted(peer, at, why);
            all.insert((peer, at), Answerer::new(Contact::Refused, true));
        }
        Contact::Refused
    }

    /// The members among `found` that may be there, for all that certificates let this node know.
    fn untrusted(&self, found: &BTreeMap<NodeId, Contact>) -> Vec<NodeId> {
        let all = self.0.lock();
        // An address that takes no connections any more is not asked again.
        let is_recent = |it: &Answerer| it.asked.elapsed() < ASK_AGAIN + EXCHANGE;
        let untrusted = all.iter().filter(|(_, it)| it.is_untrusted && is_recent(it));
        let nodes = untrusted.map(|((node, _), _)| *node);
        nodes.filter(|node| found.get(node) == Some(&Contact::Refused)).collect()
    }
}

impl Answerer {
    fn new(found: Contact, is_untrusted: bool) -> Answerer {
        Answerer { asked: Instant::now(), found, is_untrusted }
    }

    /// Until the next question. One that has failed may have met a daemon that ended, and bricks end if its successor is missed for long.
    fn pause(&self) -> Duration {
        if self.found == Contact::Refused && !self.is_untrusted { PAUSE } else { ASK_AGAIN }
    }

    async fn ask_again(self, client: &dyn MemberClient, peer: NodeId, at: IpAddr) -> Answerer {
        let begun = Instant::now();
        let said = client.node_at(at).await;
        let found = match &said {
            Ok(node) if node.is_none_or(|node| node == peer) => Contact::Accepted(at),
            Ok(_) => Contact::Silent,
            Err(_) if begun.elapsed() >= SPEECHLESS => Contact::Accepted(at),
            // Its daemon may be about to start.
            Err(_) => Contact::Refused,
        };
        let is_untrusted = matches!(said, Err(Unanswered::Untrusted(_)));
        if let Err(Unanswered::Untrusted(why)) = said {
            log_untrusted(peer, at, &why);
        } else if found != Contact::Accepted(at) && found != self.found {
            tracing::warn!(%peer, %at, "another node, or none, answers at this member's address: it does not count for quorum");
        }
        Answerer { asked: begun, found, is_untrusted }
    }
}

fn log_untrusted(peer: NodeId, at: IpAddr, why: &str) {
    tracing::error!(%peer, %at, why, "certificates keep this node from knowing who is at this member's address: no brick ends for that. 'glusterd check' on both nodes examines them");
}

/// Counts one after the other.
#[derive(Default)]
struct Reached {
    last: Option<BTreeSet<NodeId>>,
    refused_since: BTreeMap<NodeId, Instant>,
    without_quorum_since: Option<Instant>,
    answerers: Arc<Answerers>,
}

impl Reached {
    /// For how long all counts have been too low for server quorum, this one included.
    fn lacks_quorum_for(&mut self, has_quorum: bool, now: Instant) -> Duration {
        self.without_quorum_since = self.without_quorum_since.or(Some(now)).filter(|_| !has_quorum);
        self.without_quorum_since.map_or(Duration::ZERO, |since| now - since)
    }

    /// Who is up, and who may be about to be. One that was missed once is not gone yet. The first count
    /// is taken as it is.
    fn count(
        &mut self,
        found: &BTreeMap<NodeId, Contact>,
        now: Instant,
    ) -> (BTreeSet<NodeId>, BTreeSet<NodeId>) {
        let reached = found.iter().filter(|at| at.1.address().is_some());
        let reached: BTreeSet<NodeId> = reached.map(|at| *at.0).collect();
        let refused = found.iter().filter(|at| *at.1 == Contact::Refused);
        let refused: BTreeSet<NodeId> = refused.map(|at| *at.0).collect();
        self.refused_since.retain(|node, _| refused.contains(node));
        let is_new = |node: &NodeId| {
            now.duration_since(*self.refused_since.entry(*node).or_insert(now)) < EXCHANGE
        };
        let perhaps = refused.iter().copied().filter(is_new).collect();
        let before = self.last.replace(reached.clone()).unwrap_or_default();
        (&reached | &before, perhaps)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::fake::FakeHost;
    use crate::model::PeerState;
    use crate::store::{Edit, Freshness, Pool, keys::ALIVE};
    use crate::supervise::sample::{ME, OTHER};
    use async_trait::async_trait;
    use coord_api::{Key, Revision, Session, SessionOpts, Txn, mem::Mem};
    use tokio::time::sleep;

    /// Says this of whoever is asked, after a while.
    #[derive(Debug)]
    struct Says(Result<Option<NodeId>, Unanswered>, Duration);

    #[async_trait]
    impl MemberClient for Says {
        async fn ask(
            &self,
            _: &View,
            _: &Peer,
            _: String,
            _: Duration,
        ) -> Result<String, Unanswered> {
            Err(Unanswered::Away)
        }

        async fn node_at(&self, _: IpAddr) -> Result<Option<NodeId>, Unanswered> {
            tokio::time::sleep(self.1).await;
            self.0.clone()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn another_one_at_a_members_address_is_not_that_member() {
        let peer = NodeId::fresh();
        let accepted = Contact::Accepted([192, 0, 2, 1].into());
        let check = async |says, after_s, want| {
            let says = Says(says, Duration::from_secs(after_s));
            let (answerers, client) = (Arc::new(Answerers::default()), Arc::new(says));
            let client: Arc<dyn MemberClient> = client;
            let judge = || answerers.judge(&client, peer, accepted);
            assert_eq!(judge(), accepted, "nobody has been asked yet");
            tokio::time::sleep(ASK_AGAIN - PAUSE).await;
            assert_eq!(judge(), want);
        };
        check(Ok(Some(peer)), 0, accepted).await;
        check(Ok(Some(NodeId::fresh())), 0, Contact::Silent).await;
        check(Err(Unanswered::Away), 0, Contact::Refused).await;
        // Stock's daemon does not say, and a frozen one says nothing.
        check(Ok(None), 0, accepted).await;
        check(Err(Unanswered::Away), 10, accepted).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_question_is_repeated_at_the_next_count() {
        let accepted = Contact::Accepted([192, 0, 2, 1].into());
        let after = async |failures: usize| {
            let answerers = Arc::new(Answerers::default());
            let mut found = accepted;
            for count in 0..failures + 2 {
                let says = if count < failures { Err(Unanswered::Away) } else { Ok(Some(OTHER)) };
                let client: Arc<dyn MemberClient> = Arc::new(Says(says, PAUSE / 100));
                found = answerers.judge(&client, OTHER, accepted);
                sleep(PAUSE).await;
            }
            found
        };
        assert_eq!(after(1).await, accepted);
        assert_eq!(after(3).await, accepted);
    }

    #[tokio::test(start_paused = true)]
    async fn certificates_that_hide_a_member_leave_the_count_uncertain() {
        for (says, are_certain) in [
            (Unanswered::Untrusted("expired".into()), false),
            (Unanswered::Failed("closed".into()), true),
        ] {
            let (hostnames, state) = (vec!["other".to_owned()], PeerState::Befriended);
            let store =
                Store::open(Mem::new().connect("a"), Pool(uuid::Uuid::nil()), View::alone(ME));
            let versioned = store.followed_to(Revision(0), RETURN).await.unwrap();
            let peer = Edit::PutPeer(Peer { id: OTHER, hostnames, state });
            store.commit(&versioned, &[peer]).await.unwrap();
            let host = Arc::new(FakeHost::new(1));
            host.add_reachable("other");
            let members = Arc::new(Members::new(store.clone(), host.clone()));
            let client = Arc::new(Says(Err(says), Duration::ZERO));
            let session = Arc::new(Announced::new(None));
            tokio::spawn(track_reachable_peers(
                store.clone(),
                host,
                client,
                members,
                session,
                SILENCE_MAX,
            ));
            sleep(EXCHANGE * 10).await;
            let view = store.view();
            assert_eq!((view.has_server_quorum(), view.counted), (false, are_certain));
        }
    }

    /// Tries a member whose name has led to another address before. Only that one takes connections.
    async fn contact_with_moved(says: Says, answerers: &Arc<Answerers>) -> Contact {
        let (hostnames, state) = (vec!["192.0.2.2".to_owned()], PeerState::Befriended);
        let peer = Peer { id: OTHER, hostnames, state };
        let store = Store::open(Mem::new().connect("a"), Pool(uuid::Uuid::nil()), View::alone(ME));
        let host = Arc::new(FakeHost::new(1));
        host.add_reachable("192.0.2.1");
        let members = Arc::new(Members::new(store, host.clone()));
        for last in [1, 2] {
            members.note_resolved(peer.hostnames[0].clone(), &[[192, 0, 2, last].into()]);
        }
        let ways = Ways { host, member_client: Arc::new(says), members };
        contact(ways, answerers.clone(), peer).await.1
    }

    #[tokio::test(start_paused = true)]
    async fn at_a_former_address_only_the_members_uuid_counts() {
        for (says, counts) in [(Some(OTHER), true), (Some(ME), false), (None, false)] {
            let slowly = Says(Ok(says), Duration::from_secs(5));
            let found = contact_with_moved(slowly, &Arc::default()).await;
            assert_eq!(found.address().is_some(), counts, "{says:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn certificates_that_hide_a_member_at_its_former_address_leave_the_count_uncertain() {
        for (says, is_untrusted) in [
            (Unanswered::Untrusted("expired".into()), true),
            (Unanswered::Failed("closed".into()), false),
        ] {
            let answerers = Arc::new(Answerers::default());
            let found = contact_with_moved(Says(Err(says), Duration::ZERO), &answerers).await;
            assert_eq!(found.address(), None);
            assert_eq!(answerers.untrusted(&[(OTHER, found)].into()) == [OTHER], is_untrusted);
        }
    }

    async fn announce(store: &Store, node: NodeId) -> Arc<dyn Session> {
        let opts = SessionOpts { ttl: Duration::from_secs(20), name: node.to_string() };
        let session = store.coordinator().session(opts).await.unwrap();
        let key = Key::ephemeral(&ALIVE, &store.pool().alive_name(node), session.id(), 0).unwrap();
        session.txn(Txn::new().put_ephemeral(&key, "{}")).await.unwrap();
        session
    }

    /// Sessions do not end during an outage. Bricks were started on the word of one, and were ended again a moment later.
    #[tokio::test(start_paused = true)]
    async fn a_session_from_before_an_outage_does_not_bring_a_member_back() {
        for takes_new_session in [true, false] {
            let pool = Pool(uuid::Uuid::from_u128(1));
            let store = Store::open(Mem::new().connect("a"), pool, View::alone(ME));
            let versioned = store.followed_to(Revision(0), RETURN).await.unwrap();
            let (hostnames, state) = (vec!["other".to_owned()], PeerState::Befriended);
            let peer = Edit::PutPeer(Peer { id: OTHER, hostnames, state });
            store.commit(&versioned, &[peer]).await.unwrap();
            let (own, _old) = (announce(&store, ME).await, announce(&store, OTHER).await);
            let announced = Arc::new(Announced::new(Some(own.clone())));
            let host = Arc::new(FakeHost::new(1));
            let client = Arc::new(Says(Ok(Some(OTHER)), Duration::ZERO));
            let (shared, session) = (store.clone(), announced.clone());
            let members = Arc::new(Members::new(store.clone(), host.clone()));
            tokio::spawn(track_reachable_peers(
                shared,
                host.clone(),
                client,
                members,
                session,
                SILENCE_MAX,
            ));
            let check = async |after, freshness, has_quorum| {
                sleep(after).await;
                let view = store.view();
                assert_eq!((view.freshness, view.has_server_quorum()), (freshness, has_quorum));
            };
            check(PAUSE, Freshness::Current, true).await;
            announced.send_replace(None);
            check(GRACE + PAUSE, Freshness::Stale, false).await;
            announced.send_replace(Some(own));
            check(PAUSE, Freshness::Current, false).await;
            let mut _new = None;
            match takes_new_session {
                true => _new = Some(announce(&store, OTHER).await),
                // It was this node that was cut off.
                false => host.add_reachable("other"),
            }
            check(PAUSE * 2, Freshness::Current, true).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_count_is_forgotten_when_the_others_come_between_two_sessions() {
        let pool = Pool(uuid::Uuid::from_u128(1));
        let store = Store::open(Mem::new().connect("a"), pool, View::alone(ME));
        let versioned = store.followed_to(Revision(0), RETURN).await.unwrap();
        let peer =
            Peer { id: OTHER, hostnames: vec!["other".into()], state: PeerState::Befriended };
        let mut volume = crate::supervise::sample::volume("v", &["/b"]);
        volume.options.set("cluster.server-quorum-type", "server");
        store
            .commit(&versioned, &[Edit::PutPeer(peer), Edit::PutVolume(volume.into())])
            .await
            .unwrap();
        let own = announce(&store, ME).await;
        let announced = Arc::new(Announced::new(Some(own.clone())));
        let host = Arc::new(FakeHost::new(1));
        let client = Arc::new(Says(Ok(Some(OTHER)), Duration::ZERO));
        let members = Arc::new(Members::new(store.clone(), host.clone()));
        let (shared, session) = (store.clone(), announced.clone());
        tokio::spawn(track_reachable_peers(shared, host, client, members, session, SILENCE_MAX));
        sleep(SILENCE_MAX * 2 + PAUSE / 2).await;
        assert!(store.view().counted && !store.view().has_server_quorum());

        announced.send_replace(None);
        sleep(PAUSE).await;
        let other = announce(&store, OTHER).await;
        sleep(PAUSE / 4).await;
        announced.send_replace(Some(own));
        sleep(EXCHANGE).await;
        other.close().await.unwrap();
        sleep(PAUSE / 4).await;
        assert!(!store.view().counted && !store.view().has_server_quorum());
    }

    #[test]
    fn a_member_that_was_missed_once_is_not_gone_yet() {
        let nodes = [NodeId::fresh(), NodeId::fresh(), NodeId::fresh()];
        let set = |some: &[usize]| some.iter().map(|n| nodes[*n]).collect::<BTreeSet<_>>();
        let (mut counted, begun) = (Reached::default(), Instant::now());
        let accepted = Contact::Accepted([192, 0, 2, 1].into());
        let mut check = |at_s: u64, reached: &[usize], refused: &[usize], up: &[usize], perhaps| {
            let reached = set(reached).into_iter().map(|node| (node, accepted));
            let refused = set(refused).into_iter().map(|node| (node, Contact::Refused));
            let found = reached.chain(refused).collect();
            let now = begun + Duration::from_secs(at_s);
            assert_eq!(counted.count(&found, now), (set(up), set(perhaps)), "at {at_s} s");
        };
        check(0, &[0, 1, 2], &[], &[0, 1, 2], &[]);
        check(2, &[0, 1], &[], &[0, 1, 2], &[]);
        check(4, &[0], &[], &[0, 1], &[]);
        check(6, &[0], &[1], &[0], &[1]);
        check(30, &[0, 2], &[1], &[0, 2], &[1]);
        check(36, &[0, 2], &[1], &[0, 2], &[]);
        // It was back meanwhile.
        check(40, &[0, 1], &[], &[0, 1, 2], &[]);
        check(42, &[0], &[1], &[0, 1], &[1]);
    }
}
