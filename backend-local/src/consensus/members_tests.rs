//! Several members in one process, over a switchboard that can cut them apart.

use crate::consensus::config::{ElectionTiming, MemberConfig};
use crate::consensus::disk::DiskFaults;
use crate::consensus::node::RaftNode;
use crate::consensus::peer_protocol::{
    AppendReply, LostContact, OTHER_HISTORY, PeerCallError, PeerRequest, PeerResponse,
    PeerTransport, TrafficClass,
};
use crate::consensus::raft_types::{EntryForm, LogIdForm, MemberInfo, PayloadForm, VoteForm};
use async_trait::async_trait;
use coord_api::{
    Coordinator, CoordinatorExt, ErrorKind, Health, Key, OpenOpts, Prefix, ReadOpts, SessionOpts,
    Space, SpaceKind, Txn, WatchEvent, WatchOpts,
};
use futures_util::StreamExt;
use openraft::ChangeMembers;
use parking_lot::Mutex;
use replicated_state::StoreHandle;
use replicated_state::command::{Proposal, StoreCommand};
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const SOON: Duration = Duration::from_secs(20);

/// Who can be reached; calls travel through the bytes of their wire form.
#[derive(Debug, Default)]
struct Switchboard {
    nodes: Mutex<HashMap<u64, Weak<RaftNode>>>,
    cut_off: Mutex<HashSet<u64>>,
    /// How long lost entries are under way.
    recovery_delay: Mutex<Duration>,
}

#[derive(Debug)]
struct CuttableTransport {
    board: Arc<Switchboard>,
    from: Arc<Mutex<Option<u64>>>,
}

#[async_trait]
impl PeerTransport for CuttableTransport {
    async fn call(
        &self,
        to: u64,
        _member: &MemberInfo,
        _class: TrafficClass,
        request: PeerRequest,
        timeout: Duration,
    ) -> Result<PeerResponse, PeerCallError> {
        let from = *self.from.lock();
        let open = || {
            let cut = self.board.cut_off.lock();
            !cut.contains(&to) && from.is_none_or(|from| !cut.contains(&from))
        };
        let node = self.board.nodes.lock().get(&to).and_then(Weak::upgrade);
        let Some(node) = node.filter(|_| open()) else {
            tokio::time::sleep(Duration::from_millis(5)).await;
            return Err(PeerCallError::NotSent("no way there".into()));
        };
        if matches!(request, PeerRequest::EntriesAfter { .. }) {
            let delay = *self.board.recovery_delay.lock();
            tokio::time::sleep(delay).await;
        }
        let bytes = postcard::to_vec(&request).expect("every request can be written");
        let request = postcard::from_bytes(&bytes).expect("and read");
        let served = tokio::time::timeout(timeout, node.serve(request)).await;
        let reply = served.map_err(|_| PeerCallError::Lost("no answer".into()))?;
        if !open() {
            return Err(PeerCallError::Lost("cut meanwhile".into()));
        }
        let bytes = postcard::to_vec(&reply).expect("every reply can be written");
        Ok(postcard::from_bytes(&bytes).expect("and read"))
    }

    fn lost_contact(&self, _of: u64) -> Option<LostContact> {
        None
    }
}

struct TestCluster {
    dir: TempDir,
    board: Arc<Switchboard>,
    nodes: Vec<Arc<RaftNode>>,
    timing: ElectionTiming,
}

impl TestCluster {
    fn config(&self, n: usize, cluster: Option<coord_api::ClusterId>) -> MemberConfig {
        MemberConfig {
            dir: self.dir.path().join(format!("m{n}")),
            name: format!("m{n}"),
            address: String::new(),
            join: cluster.is_some(),
            cluster,
            snapshot_every: 50,
            lock_timeout: Duration::from_secs(2),
            timing: self.timing,
            listens: false,
            faults: DiskFaults::default(),
        }
    }

    async fn open_member(&self, n: usize, cluster: Option<coord_api::ClusterId>) -> Arc<RaftNode> {
        let from = Arc::new(Mutex::new(None));
        let transport = CuttableTransport { board: self.board.clone(), from: from.clone() };
        let config = self.config(n, cluster);
        let node = RaftNode::open(&config, Arc::new(transport)).await.unwrap();
        *from.lock() = Some(node.identity.node);
        self.board.nodes.lock().insert(node.identity.node, Arc::downgrade(&node));
        node
    }

    /// A founder and others that it takes in one after the other.
    async fn start(members: usize) -> TestCluster {
        let dir = tempfile::tempdir().unwrap();
        let timing = ElectionTiming { heartbeat_ms: 100, election_ms: (800, 1600) };
        let mut cluster = TestCluster { dir, board: Arc::default(), nodes: Vec::new(), timing };
        let founder = cluster.open_member(0, None).await;
        cluster.nodes.push(founder.clone());
        for n in 1..members {
            let node = cluster.open_member(n, Some(founder.identity.cluster_id())).await;
            let member = MemberInfo { name: format!("m{n}"), address: String::new() };
            founder.admit_member(node.identity.node, member, true).await.unwrap();
            cluster.nodes.push(node);
        }
        let c = cluster.handle(0);
        c.ensure_space(&space("config"), SpaceKind::Persistent).await.unwrap();
        c.ensure_space(&space("alive"), SpaceKind::Ephemeral).await.unwrap();
        cluster
    }

    fn handle(&self, n: usize) -> Arc<dyn Coordinator> {
        Arc::new(StoreHandle::new(self.nodes[n].clone(), &OpenOpts::default()))
    }

    fn cut(&self, n: usize) {
        self.board.cut_off.lock().insert(self.nodes[n].identity.node);
    }

    fn heal(&self) {
        self.board.cut_off.lock().clear();
    }

    /// The one all of these members agree to follow.
    async fn leader_among(&self, among: &[usize]) -> usize {
        let deadline = Instant::now() + SOON;
        loop {
            let leaders: HashSet<_> = among.iter().map(|n| self.nodes[*n].leader()).collect();
            let leader = leaders.iter().next().copied().flatten();
            let found = among.iter().find(|n| Some(self.nodes[**n].identity.node) == leader);
            if let (1, Some(found)) = (leaders.len(), found) {
                return *found;
            }
            assert!(Instant::now() < deadline, "no leader among {among:?}: {leaders:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn stop(&mut self) {
        for node in self.nodes.drain(..) {
            node.shut_down().await;
        }
    }

    async fn restart(&mut self, n: usize) {
        self.nodes.remove(n).shut_down().await;
        let node = self.open_member(n, None).await;
        self.nodes.insert(n, node);
    }
}

fn space(name: &str) -> Space {
    Space::new(name).unwrap()
}

fn key(name: &str) -> Key {
    Key::new(&space("config"), name).unwrap()
}

async fn put(c: &Arc<dyn Coordinator>, name: &str, value: &str) {
    c.txn(Txn::new().put(&key(name), value.to_owned())).await.unwrap();
}

async fn value(c: &Arc<dyn Coordinator>, name: &str, opts: ReadOpts) -> Option<String> {
    let entry = c.get(&key(name), opts).await.unwrap().0?;
    Some(String::from_utf8(entry.value.to_vec()).unwrap())
}

/// Through any member: what one handle was told, all others see, and oneself in any mode.
#[tokio::test(flavor = "multi_thread")]
async fn every_member_serves() {
    let mut cluster = TestCluster::start(3).await;
    let all: Vec<_> = (0..3).map(|n| cluster.handle(n)).collect();
    for round in 0..20 {
        let (writer, reader) = (&all[round % 3], &all[(round + 1) % 3]);
        let text = format!("{round}");
        put(writer, "a", &text).await;
        assert_eq!(value(writer, "a", ReadOpts::session()).await.as_ref(), Some(&text));
        assert_eq!(value(reader, "a", ReadOpts::linearizable()).await, Some(text));
    }
    let members = all[1].info().members;
    assert_eq!(members.len(), 3);
    assert_eq!(members.iter().filter(|m| m.leader == Some(true)).count(), 1);
    cluster.stop().await;
}

/// The leader is cut off: the others go on, it says that it cannot, and comes back in line.
#[tokio::test(flavor = "multi_thread")]
async fn a_cut_leader_is_replaced_and_knows_it() {
    let mut cluster = TestCluster::start(3).await;
    let old = cluster.leader_among(&[0, 1, 2]).await;
    let rest: Vec<usize> = (0..3).filter(|n| *n != old).collect();
    let (cut, other) = (cluster.handle(old), cluster.handle(rest[0]));
    put(&cut, "a", "1").await;
    let mut watch = cut.watch(Prefix::all(&space("config")), WatchOpts::default());
    while !matches!(watch.next().await.unwrap(), WatchEvent::Synced { .. }) {}

    cluster.cut(old);
    cluster.leader_among(&rest).await;
    put(&other, "a", "2").await;
    let within = |ms| ReadOpts::linearizable().within(Duration::from_millis(ms));
    let blind = cut.get(&key("a"), within(1500)).await.unwrap_err();
    let told = matches!(blind.kind, ErrorKind::Unavailable | ErrorKind::Timeout);
    assert!(told && !blind.is_unknown(), "{blind}");
    let mut health = cut.health();
    let degraded = health.wait_for(|health| matches!(health, Health::Degraded { .. }));
    tokio::time::timeout(SOON, degraded).await.expect("reads fail").unwrap();
    let stale = cut.get(&key("a"), ReadOpts::session()).await.unwrap().0.unwrap();
    assert_eq!(stale.value, "1", "what it has, it shows to who asks for no more");

    cluster.heal();
    let mut health = cut.health();
    tokio::time::timeout(SOON, health.wait_for(|h| *h == Health::Ok)).await.unwrap().unwrap();
    assert_eq!(value(&cut, "a", ReadOpts::linearizable()).await.as_deref(), Some("2"));
    match tokio::time::timeout(SOON, watch.next()).await.unwrap().unwrap() {
        WatchEvent::Changes { changes, .. } => assert_eq!(changes.len(), 1),
        other => panic!("{other:?}"),
    }
    cluster.stop().await;
}

/// The switchboard tells of no lost contact, as with a machine that is frozen.
#[tokio::test(flavor = "multi_thread")]
async fn no_vote_is_taken_that_the_majority_needs() {
    let mut cluster = TestCluster::start(3).await;
    let leader = cluster.leader_among(&[0, 1, 2]).await;
    let (away, needed) = ((leader + 1) % 3, cluster.nodes[(leader + 2) % 3].identity.node);
    cluster.cut(away);
    let refused = tokio::time::timeout(SOON, cluster.nodes[leader].retire(needed)).await.unwrap();
    assert!(refused.unwrap_err().to_string().contains("do not answer"));
    put(&cluster.handle(leader), "k", "still").await;
    cluster.heal();
    cluster.stop().await;
}

/// Who asked for a change of the voters goes away between its two steps.
#[tokio::test(flavor = "multi_thread")]
async fn an_abandoned_change_of_voters_is_finished() {
    let mut cluster = TestCluster::start(3).await;
    let leader = cluster.leader_among(&[0, 1, 2]).await;
    let (stays, goes) = ((leader + 1) % 3, cluster.nodes[(leader + 2) % 3].identity.node);
    // Without this member the first step cannot be committed.
    cluster.cut(stays);
    let retiring =
        cluster.nodes[leader].change_members(ChangeMembers::RemoveVoters([goes].into()), true);
    tokio::time::timeout(Duration::from_millis(500), retiring).await.unwrap_err();
    cluster.heal();
    let deadline = Instant::now() + SOON;
    while cluster.nodes[stays].members().iter().any(|member| member.node == goes && member.votes) {
        assert!(Instant::now() < deadline, "not within {SOON:?}: the member still votes");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    cluster.stop().await;
}

/// A member that was away for longer than the log reaches back gets a snapshot.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_far_behind_gets_a_snapshot() {
    let mut cluster = TestCluster::start(3).await;
    let leader = cluster.leader_among(&[0, 1, 2]).await;
    let away = (leader + 1) % 3;
    let (c, behind) = (cluster.handle(leader), cluster.handle(away));
    cluster.cut(away);
    for n in 0..200 {
        put(&c, &format!("k{}", n % 7), &format!("{n}")).await;
    }
    cluster.heal();
    let revision = c.barrier(None).await.unwrap();
    let fresh = ReadOpts::not_older_than(revision).within(SOON);
    let all = Prefix::all(&space("config"));
    let (there, here) = (behind.list(&all, fresh).await.unwrap(), c.list(&all, fresh).await);
    assert_eq!(there.entries, here.unwrap().entries);
    let states = |n: usize| {
        let state = cluster.nodes[n].applied.state.read();
        let entries: Vec<_> = state.range(&all, None).cloned().collect();
        (state.kind(all.space()).map(|kind| format!("{kind:?}")), entries)
    };
    assert_eq!(states(leader), states(away));
    cluster.stop().await;
}

/// Sessions outlive their leader, and end when nobody beats for them any more.
#[tokio::test(flavor = "multi_thread")]
async fn a_session_outlives_a_change_of_leader() {
    let mut cluster = TestCluster::start(3).await;
    let leader = cluster.leader_among(&[0, 1, 2]).await;
    let rest: Vec<usize> = (0..3).filter(|n| *n != leader).collect();
    let (holder, witness) = (cluster.handle(rest[0]), cluster.handle(rest[1]));
    let opts = SessionOpts { ttl: Duration::from_secs(8), name: "t".into() };
    let session = holder.session(opts).await.unwrap();
    let mine = Key::ephemeral(&space("alive"), "n", session.id(), 0).unwrap();
    session.txn(Txn::new().put_ephemeral(&mine, "x")).await.unwrap();
    cluster.cut(leader);
    cluster.leader_among(&rest).await;
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert!(session.state().borrow().valid_until().is_some(), "it beats through the new leader");
    let is_there =
        || async { witness.get(&mine, ReadOpts::linearizable()).await.unwrap().0.is_some() };
    assert!(is_there().await);
    let valid = session.state().borrow().valid_until().unwrap();
    // The holder is cut off too, so one of three is left: heal the old leader for a quorum.
    cluster.heal();
    cluster.cut(rest[0]);
    let mut state = session.state();
    tokio::time::timeout(SOON, state.wait_for(|s| s.is_lost())).await.unwrap().unwrap();
    assert!(Instant::now() + Duration::from_millis(50) >= valid);
    let deadline = Instant::now() + SOON;
    while is_there().await {
        assert!(Instant::now() < deadline, "its keys never went");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(Instant::now() >= valid, "gone before the holder could know");
    cluster.heal();
    cluster.stop().await;
}

/// All off, all on: nothing is lost; then back to one member, which idles again.
#[tokio::test(flavor = "multi_thread")]
async fn all_restart_and_shrink_to_one() {
    let mut cluster = TestCluster::start(3).await;
    put(&cluster.handle(0), "a", "1").await;
    cluster.stop().await;
    for n in [2, 0, 1] {
        let node = cluster.open_member(n, None).await;
        cluster.nodes.push(node);
    }
    let leader = cluster.leader_among(&[0, 1, 2]).await;
    let c = cluster.handle(leader);
    assert_eq!(value(&c, "a", ReadOpts::linearizable()).await.as_deref(), Some("1"));
    for n in (0..3).filter(|n| *n != leader) {
        let id = cluster.nodes[n].identity.node;
        cluster.nodes[leader].remove_member(id).await.unwrap();
    }
    assert!(cluster.nodes[leader].is_alone());
    put(&c, "a", "2").await;
    assert_eq!(c.info().members.len(), 1);
    cluster.stop().await;
}

/// A snapshot of the disk keeps the very files, so only the follower's report tells that the folder is old.
#[tokio::test(flavor = "multi_thread")]
async fn a_sole_voter_that_was_set_back_waits_for_entries_that_come_slowly() {
    let mut cluster = TestCluster::start(1).await;
    let follower = cluster.open_member(1, Some(cluster.nodes[0].identity.cluster_id())).await;
    let member = MemberInfo { name: "m1".into(), address: String::new() };
    cluster.nodes[0].admit_member(follower.identity.node, member, false).await.unwrap();
    cluster.nodes[0].forget_boot();
    cluster.stop().await;
    let (folder, saved) = (cluster.config(0, None).dir, cluster.dir.path().join("saved"));
    std::fs::rename(&folder, &saved).unwrap();
    let copied = std::process::Command::new("cp").arg("-a").args([&saved, &folder]).status();
    assert!(copied.unwrap().success());
    cluster.nodes = vec![cluster.open_member(0, None).await, follower.clone()];
    put(&cluster.handle(0), "a", "later").await;
    assert!(value(&cluster.handle(1), "a", ReadOpts::linearizable()).await.is_some());

    cluster.nodes.remove(0).shut_down().await;
    std::fs::remove_dir_all(&folder).unwrap();
    std::fs::rename(&saved, &folder).unwrap();
    *cluster.board.recovery_delay.lock() = Duration::from_secs(3);
    cluster.nodes = vec![cluster.open_member(0, None).await, follower];
    let mut health = cluster.nodes[0].health();
    tokio::time::timeout(SOON, health.wait_for(|it| *it == Health::Ok)).await.unwrap().unwrap();
    let found = value(&cluster.handle(0), "a", ReadOpts::linearizable()).await;
    assert_eq!(found.as_deref(), Some("later"));
    cluster.stop().await;
}

/// Who has just started need not wait for its election timeout.
#[tokio::test(flavor = "multi_thread")]
async fn all_restart_and_serve_at_once() {
    let mut cluster = TestCluster::start(3).await;
    put(&cluster.handle(0), "a", "1").await;
    cluster.stop().await;
    cluster.timing.election_ms = (60_000, 120_000);
    for n in 0..3 {
        let node = cluster.open_member(n, None).await;
        cluster.nodes.push(node);
    }
    let soon = ReadOpts::linearizable().within(SOON);
    assert_eq!(value(&cluster.handle(1), "a", soon).await.as_deref(), Some("1"));
    cluster.stop().await;
}

/// The others have renewed the former leader's lease at their start, and wait for its end.
#[tokio::test(flavor = "multi_thread")]
async fn all_restart_but_the_leader_and_serve() {
    let mut cluster = TestCluster::start(3).await;
    put(&cluster.handle(0), "a", "1").await;
    let leader = cluster.leader_among(&[0, 1, 2]).await;
    cluster.stop().await;
    for n in (0..3).filter(|n| *n != leader) {
        let node = cluster.open_member(n, None).await;
        cluster.nodes.push(node);
    }
    let soon = ReadOpts::linearizable().within(SOON);
    assert_eq!(value(&cluster.handle(0), "a", soon).await.as_deref(), Some("1"));
    put(&cluster.handle(1), "a", "2").await;
    cluster.stop().await;
}

/// What waits for a change looks up addresses and reads the store.
#[tokio::test(flavor = "multi_thread")]
async fn heartbeats_and_entries_are_no_change_of_the_leader() {
    let mut cluster = TestCluster::start(3).await;
    let leader = cluster.leader_among(&[0, 1, 2]).await;
    let follower = (leader + 1) % 3;
    put(&cluster.handle(leader), "a", "1").await;
    assert!(value(&cluster.handle(follower), "a", ReadOpts::linearizable()).await.is_some());
    let (term, mut changes) =
        (cluster.nodes[follower].term(), cluster.nodes[follower].leadership());
    put(&cluster.handle(leader), "a", "2").await;
    let changed = tokio::time::timeout(Duration::from_millis(500), changes.changed()).await;
    // On a busy machine there may be an election.
    assert!(changed.is_err() || cluster.nodes[follower].term() != term);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_is_left_with_the_only_vote_leads() {
    let mut cluster = TestCluster::start(2).await;
    let leader = cluster.leader_among(&[0, 1]).await;
    let (retiring, left) = (&cluster.nodes[leader], &cluster.nodes[1 - leader]);
    retiring.retire(retiring.identity.node).await.unwrap();
    let mut changes = left.leadership();
    let leads = async {
        while !left.leads() {
            changes.changed().await;
        }
    };
    tokio::time::timeout(SOON, leads).await.expect("the only voter leads");
    put(&cluster.handle(leader), "a", "1").await;
    cluster.stop().await;
}

/// One that has just started and hears of no leader yet does not unseat the one that there is.
#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_member_leaves_the_leader() {
    let mut cluster = TestCluster::start(3).await;
    let leader = cluster.leader_among(&[0, 1, 2]).await;
    let term = cluster.nodes[leader].term();
    for _ in 0..5 {
        let other = (leader + 1) % 3;
        cluster.restart(other).await;
        tokio::time::sleep(Duration::from_millis(200)).await;
        let soon = ReadOpts::linearizable().within(SOON);
        assert_eq!(value(&cluster.handle(other), "a", soon).await, None);
    }
    assert_eq!(
        (cluster.nodes[leader].term(), cluster.leader_among(&[0, 1, 2]).await),
        (term, leader)
    );
    cluster.stop().await;
}

/// A leader that was cut off sends its own entries once more when it returns. They contradict what was
/// confirmed without it, and say nothing about who is right.
#[tokio::test(flavor = "multi_thread")]
async fn an_outdated_leader_sets_nobody_apart() {
    let mut cluster = TestCluster::start(3).await;
    let c = cluster.handle(0);
    c.ensure_space(&space("config"), SpaceKind::Persistent).await.unwrap();
    put(&c, "a", "1").await;
    cluster.leader_among(&[0, 1, 2]).await;
    let id = LogIdForm { term: 0, node: 1, index: 2 };
    let request = PeerRequest::Append {
        vote: VoteForm { term: 0, node: 1, committed: true },
        prev: None,
        entries: vec![EntryForm { id, payload: PayloadForm::Blank }],
        commit: None,
    };
    for node in &cluster.nodes {
        // It may have taken itself for alone before it was taken in.
        drop(node.health().wait_for(|health| *health == Health::Ok).await.unwrap());
        let reply = node.serve(request.clone()).await;
        let told = matches!(reply, PeerResponse::Append(AppendReply::HigherVote(_)));
        assert!(told, "{reply:?}");
        assert_eq!(*node.health().borrow(), Health::Ok);
    }
    put(&c, "a", "2").await;
    cluster.stop().await;
}

/// The Raft crate cannot be copied with its memory. So these tests speak for a leader that is cut off, with the ids that it will give itself.
async fn next_id(leader: &RaftNode) -> (VoteForm, LogIdForm, LogIdForm) {
    let PeerResponse::Report(report) = leader.serve(PeerRequest::Report).await else {
        panic!("no report")
    };
    let last = report.last.unwrap();
    (report.vote.unwrap(), last, LogIdForm { index: last.index + 1, ..last })
}

fn entry(id: LogIdForm, value: &str) -> EntryForm {
    let ops = Txn::new().put(&key("a"), value.to_owned()).ops;
    let command = StoreCommand::Txn { session: None, compares: Vec::new(), ops };
    EntryForm { id, payload: PayloadForm::StoreCommand(Proposal(Arc::new(command))) }
}

/// Three masters whose followers have an entry that their leader, which is cut off, has forgotten. Returns the leader.
async fn with_a_forgotten_entry() -> (TestCluster, usize, Vec<usize>) {
    let cluster = TestCluster::start(3).await;
    let leader = cluster.leader_among(&[0, 1, 2]).await;
    let rest: Vec<usize> = (0..3).filter(|n| *n != leader).collect();
    put(&cluster.handle(leader), "a", "common").await;
    for n in &rest {
        value(&cluster.handle(*n), "a", ReadOpts::linearizable()).await;
    }
    cluster.cut(leader);
    let (vote, last, id) = next_id(&cluster.nodes[leader]).await;
    let entries = vec![entry(id, "confirmed")];
    let request = PeerRequest::Append { vote, prev: Some(last), entries, commit: Some(id) };
    for n in &rest {
        let reply = cluster.nodes[*n].serve(request.clone()).await;
        assert!(matches!(reply, PeerResponse::Append(AppendReply::Success)), "{reply:?}");
    }
    (cluster, leader, rest)
}

/// The leader writes an entry with the id of the one that it has forgotten.
async fn write_over(cluster: &TestCluster, leader: usize) {
    let change = Txn::new().put(&key("a"), "unconfirmed").within(Duration::from_millis(100));
    cluster.handle(leader).txn(change).await.unwrap_err();
}

async fn all_have_what_was_confirmed(mut cluster: TestCluster) {
    let deadline = Instant::now() + SOON;
    let change = || Txn::new().put(&key("b"), "later");
    while cluster.handle(0).txn(change()).await.is_err() {
        assert!(Instant::now() < deadline, "no change is taken");
    }
    for n in 0..3 {
        let found = value(&cluster.handle(n), "a", ReadOpts::linearizable().within(SOON)).await;
        assert_eq!(found.as_deref(), Some("confirmed"), "at {n}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_was_set_back_and_replaced_drops_what_it_has_written_since() {
    let (cluster, leader, rest) = with_a_forgotten_entry().await;
    write_over(&cluster, leader).await;
    cluster.leader_among(&rest).await;
    cluster.heal();
    all_have_what_was_confirmed(cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_was_set_back_is_replaced() {
    let (cluster, leader, _) = with_a_forgotten_entry().await;
    write_over(&cluster, leader).await;
    cluster.heal();
    all_have_what_was_confirmed(cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_was_set_back_is_replaced_before_it_writes() {
    let (cluster, _, rest) = with_a_forgotten_entry().await;
    cluster.heal();
    cluster.leader_among(&rest).await;
    all_have_what_was_confirmed(cluster).await;
}

#[track_caller]
fn assert_refused(reply: &PeerResponse, part: &str) {
    assert!(matches!(reply, PeerResponse::Failed(why) if why.contains(part)), "{reply:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_was_set_back_gets_its_way_by_no_snapshot_and_no_election() {
    let (mut cluster, leader, rest) = with_a_forgotten_entry().await;
    rest.iter().for_each(|n| cluster.cut(*n));
    let (vote, last, id) = next_id(&cluster.nodes[leader]).await;
    let (follower, entries) = (cluster.nodes[rest[0]].clone(), vec![entry(id, "unconfirmed")]);
    let again = PeerRequest::Append { vote, prev: Some(last), entries, commit: Some(last) };
    assert_refused(&follower.serve(again).await, "set back");
    let snapshot = PeerRequest::Snapshot { vote, image: bytes::Bytes::new() };
    assert_refused(&follower.serve(snapshot).await, OTHER_HISTORY);
    let other = cluster.nodes[rest[1]].identity.node;
    for (node, is_granted) in [(vote.node, false), (other, true)] {
        let vote = VoteForm { term: vote.term + 1, node, committed: false };
        let asked = PeerRequest::Vote { vote, last: Some(id), transfer: true, pre: false };
        let reply = follower.serve(asked).await;
        assert!(
            matches!(reply, PeerResponse::Vote { granted, .. } if granted == is_granted),
            "{reply:?}"
        );
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_entry_is_confirmed_whose_id_has_gone_into_a_snapshot() {
    let mut cluster = TestCluster::start(3).await;
    let leader = cluster.leader_among(&[0, 1, 2]).await;
    let (vote, last, id) = next_id(&cluster.nodes[leader]).await;
    let (follower, deadline) = (cluster.nodes[(leader + 1) % 3].clone(), Instant::now() + SOON);
    let kept = async || follower.serve(PeerRequest::EntriesAfter { after: Some(last) }).await;
    while !matches!(kept().await, PeerResponse::FullSnapshot(_)) {
        assert!(Instant::now() < deadline, "not within {SOON:?}: the log is purged");
        put(&cluster.handle(leader), "a", "confirmed").await;
    }
    let entries = vec![entry(id, "unconfirmed")];
    let again = PeerRequest::Append { vote, prev: Some(last), entries, commit: Some(last) };
    assert_refused(&follower.serve(again).await, "older than this member's snapshot");
    cluster.stop().await;
}
