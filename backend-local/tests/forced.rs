//! The majority is lost for good: a node is forced to go on alone, and the others come over to it
//! when they return, whatever they have.

mod memberships;

use backend_local::{
    LocalConfig, StoreMembership, force_new_quorum, is_known_to_others, offline, preview_new_quorum,
};
use coord_api::{Coordinator, CoordinatorExt, ErrorKind, ReadOpts, Txn};
use memberships::{SOON, config, free_port, invited, key, masters, members, opened, put, value};
use std::sync::Arc;
use std::time::{Duration, Instant};

struct Pool {
    dir: tempfile::TempDir,
    port: u16,
    memberships: Vec<Option<StoreMembership>>,
}

impl Pool {
    async fn start(nodes: u8) -> Pool {
        let dir = tempfile::tempdir().unwrap();
        let mut pool = Pool { dir, port: free_port(), memberships: Vec::new() };
        for n in 1..=nodes {
            let membership = opened(&pool.config(n)).await;
            if n > 1 {
                invited(pool.membership(1), &membership, n).await;
            }
            pool.memberships.push(Some(membership));
            members(pool.membership(1), n.into()).await;
        }
        pool
    }

    fn config(&self, n: u8) -> LocalConfig {
        config(self.dir.path(), n, self.port)
    }

    fn path(&self, n: u8) -> std::path::PathBuf {
        self.config(n).dir
    }

    fn membership(&self, n: u8) -> &StoreMembership {
        self.memberships[usize::from(n) - 1].as_ref().expect("it runs")
    }

    fn handle(&self, n: u8) -> Arc<dyn Coordinator> {
        self.membership(n).handle()
    }

    async fn stop(&mut self, n: u8) {
        let membership = self.memberships[usize::from(n) - 1].take().expect("it ran");
        membership.shut_down().await;
    }

    async fn open(&mut self, n: u8) {
        let membership =
            StoreMembership::open(self.config(n), Duration::from_millis(200)).await.unwrap();
        self.memberships[usize::from(n) - 1] = Some(membership);
    }

    /// They are listed before the change of the voters is committed. That has two entries, and the next write follows both.
    async fn await_masters(&self, count: usize) {
        masters(self.membership(1), count).await;
        put(&self.handle(1), "admitted").await;
    }

    /// Stops a master when its directory has the key. A change is committed before all masters have it, and so is a master's own vote.
    async fn stop_with(&mut self, n: u8, name: &str) {
        let deadline = Instant::now() + SOON;
        loop {
            self.stop(n).await;
            match offline(&self.config(n)).await {
                Ok(at_rest) => {
                    let found = at_rest.get(&key(name), ReadOpts::linearizable()).await;
                    at_rest.close().await.unwrap();
                    if found.is_ok_and(|(entry, _)| entry.is_some()) {
                        return;
                    }
                }
                // It has no data yet.
                Err(error) => assert!(matches!(error.kind, ErrorKind::Unsupported(_)), "{error}"),
            }
            assert!(Instant::now() < deadline, "not within {SOON:?}: n{n} has {name}");
            self.open(n).await;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Stops both of two when the second has everything that the first has.
    async fn follows(&mut self) {
        let deadline = Instant::now() + 2 * SOON;
        // Only a directory at rest tells what it has.
        for pause in (1..).map(Duration::from_secs) {
            tokio::time::sleep(pause).await;
            for n in [2, 1] {
                self.stop(n).await;
            }
            let (first, second) = (
                preview_new_quorum(&self.config(1)).await,
                preview_new_quorum(&self.config(2)).await,
            );
            let first = first.unwrap();
            if second.as_ref().is_ok_and(|second| second.changes == first.changes) {
                return;
            }
            assert!(Instant::now() < deadline, "{first:?} {second:?}");
            for n in [1, 2] {
                self.open(n).await;
            }
            masters(self.membership(1), 1).await;
        }
    }

    /// All that run see the same value under the key.
    async fn agree(&self, key: &str) {
        for membership in self.memberships.iter().flatten() {
            let deadline = Instant::now() + SOON;
            while value(&membership.handle(), key).await.is_none() {
                assert!(Instant::now() < deadline, "{membership:?} does not know {key}");
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    }

    async fn end(mut self) {
        for n in 1..=self.memberships.len() {
            if self.memberships[n - 1].is_some() {
                self.stop(n as u8).await;
            }
        }
    }
}

async fn refused(config: &LocalConfig, kind: impl Fn(&ErrorKind) -> bool, text: &str) {
    let config = LocalConfig { lock_timeout: Duration::ZERO, ..config.clone() };
    for done in [preview_new_quorum(&config).await, force_new_quorum(&config).await] {
        let error = done.unwrap_err();
        assert!(kind(&error.kind) && error.to_string().contains(text), "{error}");
    }
}

/// Of two: the master is lost, the follower goes on; the master returns with what it had.
#[tokio::test(flavor = "multi_thread")]
async fn the_follower_of_two_goes_on() {
    let mut pool = Pool::start(2).await;
    put(&pool.handle(2), "before").await;
    while !pool.path(2).join("store.redb").exists() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let in_use = |kind: &ErrorKind| *kind == ErrorKind::Unavailable;
    refused(&pool.config(2), in_use, "in use by another process").await;
    pool.follows().await;
    let denied = |kind: &ErrorKind| *kind == ErrorKind::PermissionDenied;
    pool.open(1).await;
    refused(&pool.config(2), denied, "nothing has to be forced").await;
    pool.stop(1).await;
    // What is restored into the store of the only master reaches the others, too.
    for (n, is_known) in [(1, true), (2, true), (9, false)] {
        assert_eq!(is_known_to_others(&pool.config(n)).await.unwrap(), is_known, "{n}");
    }
    let sole = force_new_quorum(&pool.config(1)).await.unwrap();
    assert!(sole.is_sole && sole.voted, "{sole:?}");
    let done = force_new_quorum(&pool.config(2)).await.unwrap();
    assert!(!done.is_sole && !done.voted && done.reached.is_empty(), "{done:?}");
    assert_eq!((done.members.len(), done.me.as_str()), (2, "n2"), "{done:?}");
    pool.open(2).await;
    assert!(value(&pool.handle(2), "before").await.is_some());
    put(&pool.handle(2), "alone").await;

    // Its old store has its quorum: the one vote. It gives way all the same.
    pool.open(1).await;
    pool.agree("alone").await;
    members(pool.membership(1), 2).await;
    put(&pool.handle(1), "together").await;
    pool.agree("together").await;
    assert!(pool.path(1).join("before/store.redb").exists(), "what it had is kept");
    for n in [1, 2] {
        pool.stop(n).await;
    }
    for n in [1, 2] {
        pool.open(n).await;
    }
    pool.agree("together").await;
    pool.end().await;
}

/// It answers at its address, and can give no vote.
#[tokio::test(flavor = "multi_thread")]
async fn a_master_whose_store_was_emptied_makes_no_majority() {
    let mut pool = Pool::start(3).await;
    pool.await_masters(3).await;
    put(&pool.handle(3), "before").await;
    // Without its store the second node knows the masters by this file alone.
    let (deadline, third) = (Instant::now() + SOON, pool.config(3).address);
    while !String::from_utf8_lossy(&std::fs::read(pool.path(2).join("pool")).unwrap())
        .contains(&third)
    {
        assert!(Instant::now() < deadline, "the third master is not written down");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    pool.stop_with(3, "before").await;
    for n in [1, 2] {
        pool.stop(n).await;
    }
    std::fs::write(pool.path(2).join("store.redb"), "").unwrap();
    pool.open(2).await;
    let deadline = Instant::now() + SOON;
    while preview_new_quorum(&pool.config(3)).await.unwrap().reached.is_empty() {
        assert!(Instant::now() < deadline, "the emptied master does not answer");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    force_new_quorum(&pool.config(3)).await.unwrap();
    pool.open(3).await;
    pool.agree("before").await;
    pool.end().await;
}

/// Of three masters two are lost; a client and, later, both masters at once come over.
#[tokio::test(flavor = "multi_thread")]
async fn one_of_three_goes_on_and_all_come_over() {
    let mut pool = Pool::start(4).await;
    pool.await_masters(3).await;
    put(&pool.handle(4), "before").await;
    pool.stop_with(3, "before").await;
    let denied = |kind: &ErrorKind| *kind == ErrorKind::PermissionDenied;
    refused(&pool.config(3), denied, "nothing has to be forced").await;
    let no_data = |kind: &ErrorKind| matches!(kind, ErrorKind::Unsupported(_));
    pool.stop(2).await;
    // One of the others is up: with this one it is a majority.
    let deadline = Instant::now() + SOON;
    // It knows that it has no leader before it knows whom it does not reach.
    let why = loop {
        let why = pool.membership(1).problem().map(|problem| problem.why).unwrap_or_default();
        if why.contains("2 of 3 masters are needed, missing: 127.1.2.") {
            break why;
        }
        assert!(Instant::now() < deadline, "the master alone says {why:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    assert!(why.contains("not reached since 20"), "{why}");
    refused(&pool.config(3), denied, "which is a majority: start glusterd").await;

    pool.stop(1).await;
    // Without its daemons the pool can be read, not changed.
    let at_rest = offline(&pool.config(3)).await.unwrap();
    assert!(value(&at_rest, "before").await.is_some());
    let denied = at_rest.txn(Txn::new().put(&key("x"), "y")).await.unwrap_err();
    assert_eq!(denied.kind, ErrorKind::PermissionDenied, "{denied}");
    at_rest.close().await.unwrap();
    drop(at_rest);
    assert!(!pool.path(3).join("offline").exists());
    refused(&pool.config(4), |k| no_data(k) || *k == ErrorKind::Unavailable, "").await;
    let done = force_new_quorum(&pool.config(3)).await.unwrap();
    assert!(done.voted && !done.is_sole, "{done:?}");
    // A store with one vote can be changed, too.
    let at_rest = offline(&pool.config(3)).await.unwrap();
    put(&at_rest, "at-rest").await;
    at_rest.close().await.unwrap();
    drop(at_rest);
    pool.open(3).await;
    for key in ["before", "at-rest"] {
        assert!(value(&pool.handle(3), key).await.is_some(), "{key}");
    }
    put(&pool.handle(3), "alone").await;
    // It has not been stopped since.
    pool.agree("alone").await;
    put(&pool.handle(4), "client").await;

    pool.open(1).await;
    pool.open(2).await;
    pool.agree("client").await;
    for n in 1..=4 {
        masters(pool.membership(n), 3).await;
        members(pool.membership(n), 4).await;
    }
    put(&pool.handle(2), "together").await;
    pool.agree("together").await;
    pool.end().await;
}

/// A member was removed and the authority renewed while two others were off. Whoever has that member's disk forces its
/// store to go on, and gets neither of them.
#[tokio::test(flavor = "multi_thread")]
async fn the_store_of_a_removed_member_takes_nobody_over() {
    let mut pool = Pool::start(6).await;
    pool.await_masters(5).await;
    put(&pool.handle(6), "before").await;
    // The last of them keeps no data.
    for n in [6, 5, 1] {
        pool.stop(n).await;
    }
    put(&pool.handle(2), "without").await;
    pool.membership(2).remove("n1").await.unwrap();
    pool.membership(2).renew_authority().await.unwrap();
    put(&pool.handle(2), "renewed").await;
    force_new_quorum(&pool.config(1)).await.unwrap();
    pool.open(1).await;
    put(&pool.handle(1), "stolen").await;

    for n in [5, 6] {
        pool.open(n).await;
        // Its masters are tried all the time.
        for _ in 0..20 {
            assert!(value(&pool.handle(n), "renewed").await.is_some(), "n{n} is elsewhere");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        assert!(!pool.path(n).join("before").exists(), "n{n} has kept its store");
    }
    pool.stop(1).await;
    put(&pool.handle(5), "together").await;
    pool.agree("together").await;
    pool.end().await;
}

/// What has nothing to force, or nothing to force it with.
#[tokio::test(flavor = "multi_thread")]
async fn not_everything_can_be_forced() {
    let dir = tempfile::tempdir().unwrap();
    let unsupported = |kind: &ErrorKind| matches!(kind, ErrorKind::Unsupported(_));
    let nothing = config(dir.path(), 9, 1);
    refused(&nothing, unsupported, "no store is there").await;
    let mut pool = Pool::start(1).await;
    pool.stop(1).await;
    let config = LocalConfig { listen: None, ..pool.config(1) };
    refused(&config, unsupported, "never had other nodes").await;
    pool.end().await;
}

/// The first of two nodes would be the only master. If it is away, the other one has to be.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_leaves_beside_a_dead_master_does_not_take_the_quorum_along() {
    for (dead, remover) in [(1, 2), (2, 1)] {
        let mut pool = Pool::start(3).await;
        pool.await_masters(3).await;
        put(&pool.handle(1), "before").await;
        pool.stop(dead).await;
        put(&pool.handle(remover), "without-one").await;
        pool.membership(remover).remove("n3").await.unwrap();
        pool.stop(3).await;
        put(&pool.handle(remover), "alone").await;
        pool.open(dead).await;
        pool.agree("alone").await;
        pool.end().await;
    }
}

/// With its vote the first node would need it for every change.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_the_leader_cannot_call_gets_no_vote() {
    let mut pool = Pool::start(2).await;
    pool.stop(2).await;
    let closed = LocalConfig { address: format!("127.1.2.99:{}", pool.port), ..pool.config(3) };
    let third = opened(&closed).await;
    invited(pool.membership(1), &third, 3).await;
    for turn in 0..20 {
        put(&pool.handle(1), &format!("turn{turn}")).await;
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    masters(pool.membership(1), 1).await;
    third.shut_down().await;
    pool.end().await;
}
