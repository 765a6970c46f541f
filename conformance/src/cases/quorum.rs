//! Three servers of which some are cut off, stopped or gone: who may still believe what.

use crate::case::{
    CaseClient, cases, ephemeral, eventually, key, persistent, slack, steadily, within,
};
use crate::harness::Fault;
use crate::{CaseContext, Fold};
use coord_api::{
    Coordinator, CoordinatorExt, Effect, Error, ErrorKind, Key, Leadership, Prefix, ReadOpts,
    Session, SessionOpts, SessionState, Txn, TxnOutcome, WatchOpts,
};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A handle that reaches one server alone, and works there.
async fn pinned(cx: &CaseContext, server: usize) -> Result<CaseClient, Error> {
    let client = steadily(cx, || cx.open()).await?;
    cx.inject(Fault::PinClient(client.id, server)).await?;
    works(cx, &client).await;
    Ok(client)
}

/// A handle on a cluster that has found together after the last fault.
async fn open(cx: &CaseContext) -> Result<CaseClient, Error> {
    let client = steadily(cx, || cx.open()).await?;
    works(cx, &client).await;
    Ok(client)
}

async fn works(cx: &CaseContext, client: &CaseClient) {
    let answers = || async { client.barrier(Some(cx.timing.short)).await.is_ok() };
    eventually(cx.timing.detect + 5 * cx.timing.short, "the handle works", answers).await;
}

/// A session of somebody whom no fault shall reach: it outlives what servers need to find together.
async fn lasting(client: &CaseClient) -> Result<Arc<dyn Session>, Error> {
    client.session(long()).await
}

fn long() -> SessionOpts {
    SessionOpts { ttl: LONGEST, name: "lasting".into() }
}

/// As long as any service grants.
const LONGEST: Duration = Duration::from_secs(40);

/// Repeats a harmless transaction until it is answered: the server asked first may be the one that
/// is gone.
async fn decided(cx: &CaseContext, client: &CaseClient, txn: Txn) -> TxnOutcome {
    let mut last = None;
    let answer = async {
        loop {
            match client.txn(txn.clone()).await {
                Ok(outcome) => return outcome,
                Err(error) => last = Some(error),
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let limit = gone(cx) * slack();
    match tokio::time::timeout(limit, answer).await {
        Ok(outcome) => outcome,
        Err(_) => panic!("an answer: not within {limit:?}: {last:?}"),
    }
}

/// A new leader, and then the longest time a dead session's keys may stay.
fn gone(cx: &CaseContext) -> Duration {
    cx.death() + cx.timing.ttl
}

/// A server that leads and one that does not; any two where nobody tells. Where the leader alone answers clients it is
/// both.
async fn leader_and_follower(cx: &CaseContext) -> (usize, usize) {
    let leader = cx.leader().await.unwrap_or(0);
    match cx.leader_only() {
        true => (leader, leader),
        false => (leader, (leader + 1) % cx.servers()),
    }
}

fn alone(cx: &CaseContext, server: usize) -> Fault {
    let others = (0..cx.servers()).filter(|at| *at != server).collect();
    Fault::PartitionServers(vec![vec![server], others])
}

/// Two candidates, the first of whom leads through `server` alone and the second waits.
async fn contest(cx: &CaseContext, server: usize) -> Result<Contest, Error> {
    let (a, b) = (pinned(cx, server).await?, open(cx).await?);
    let (first, leads) = steadily(cx, || leading(cx, &a)).await?;
    let second = steadily(cx, || lasting(&b)).await?;
    let space = steadily(cx, || persistent(&b, "conf")).await?;
    let next = tokio::spawn(standing(b.c.clone(), second));
    let queue = steadily(cx, || ephemeral(&b, "elect")).await?;
    let mut line = Fold::new(&b, Prefix::all(&queue), gone(cx));
    line.until("both are in line", |fold| fold.state.len() == 2).await;
    Ok(Contest { a, b, leads, next, log: key(&space, "log"), _first: first })
}

/// Stands until it leads. Its own server may be the one that goes: whoever is told of an error stands
/// again, and whoever waits for servers longer than any session lasts does so with a new one.
async fn standing(
    c: Arc<dyn Coordinator>,
    mut session: Arc<dyn Session>,
) -> (Leadership, Arc<dyn Session>) {
    loop {
        if let Ok(leads) = Leadership::win(&c, &session, "boss").await {
            return (leads, session);
        }
        if session.state().borrow().is_lost()
            && let Ok(another) = c.session(long()).await
        {
            session = another;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn leading(
    cx: &CaseContext,
    a: &CaseClient,
) -> Result<(Arc<dyn Session>, Leadership), Error> {
    let session = cx.session(a).await?;
    let leads = within(gone(cx), "leadership", Leadership::win(&a.c, &session, "boss")).await?;
    Ok((session, leads))
}

struct Contest {
    a: CaseClient,
    b: CaseClient,
    leads: Leadership,
    next: tokio::task::JoinHandle<(Leadership, Arc<dyn Session>)>,
    log: Key,
    _first: Arc<dyn Session>,
}

impl Contest {
    /// When the second leads, the first can write nothing, and is told so once it is back.
    async fn second_takes_over(self, cx: &CaseContext) -> Result<(), Error> {
        let end = within(gone(cx), "the second leader", self.next).await;
        let (second, _session) = end.expect("no panic");
        let won = decided(cx, &self.b, second.guard(Txn::new().put(&self.log, "b"))).await;
        assert!(matches!(won, TxnOutcome::Committed { .. }), "{won:?}");
        let stale = self.leads.guard(Txn::new().put(&self.log, "a"));
        cx.heal().await?;
        works(cx, &self.a).await;
        let refused = decided(cx, &self.a, stale).await;
        assert!(matches!(refused, TxnOutcome::Conflict { .. }), "E1: {refused:?}");
        within(gone(cx), "E5: lost", self.leads.lost()).await;
        Ok(())
    }
}

cases! { quorum;
    [E1 E4 E5] needs [Partition Proxy ThreeServers] fn no_two_leaders_when_a_server_is_cut_off(cx) {
        for round in 0..2 {
            let (leader, follower) = leader_and_follower(&cx).await;
            let server = [follower, leader][round];
            let contest = contest(&cx, server).await?;
            cx.inject(alone(&cx, server)).await?;
            contest.second_takes_over(&cx).await?;
        }
    }

    [E1 E4 E5] needs [Pause Proxy ThreeServers] fn no_two_leaders_when_a_server_is_stopped(cx) {
        let (leader, _) = leader_and_follower(&cx).await;
        let contest = contest(&cx, leader).await?;
        cx.inject(Fault::PauseServer(leader)).await?;
        contest.second_takes_over(&cx).await?;
    }

    /// Whoever is on the smaller side is told nothing old as new, and writes nothing.
    [R12 X4 W4] needs [Partition Proxy ThreeServers] fn minority_server(cx) {
        let (_, follower) = leader_and_follower(&cx).await;
        let (client, other) = (pinned(&cx, follower).await?, open(&cx).await?);
        let space = steadily(&cx, || persistent(&other, "conf")).await?;
        let k = key(&space, "k");
        steadily(&cx, || other.txn(Txn::new().put(&k, "before"))).await?;
        let mut fold = Fold::with(&client, Prefix::all(&space), WatchOpts::default(), gone(&cx));
        fold.synced().await;
        cx.inject(alone(&cx, follower)).await?;
        let write = Txn::new().put(&k, "after");
        decided(&cx, &other, write).await;
        let opts = ReadOpts::default().within(cx.timing.short);
        match client.get(&k, opts).await {
            Err(error) => {
                assert!(matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Timeout), "{error}");
                assert_eq!(error.effect, Effect::None);
            }
            Ok(found) => panic!("R12: read without a quorum: {found:?}"),
        }
        let late = client.txn(Txn::new().put(&key(&space, "lone"), "v").within(cx.timing.short)).await;
        assert!(late.is_err(), "written without a quorum: {late:?}");
        cx.heal().await?;
        works(&cx, &client).await;
        fold.settle(&other).await?;
        assert_eq!(fold.state.get(&k).map(|entry| &*entry.value), Some(&b"after"[..]));
    }

    /// Neither the session nor what a watch has shown depends on the server it began with.
    [S4 S5 W4 R3] needs [Kill Proxy ThreeServers] fn moves_between_servers_and_never_back_in_time(cx) {
        let (holder, witness) = (open(&cx).await?, open(&cx).await?);
        let plain = steadily(&cx, || persistent(&witness, "conf")).await?;
        let live = steadily(&cx, || ephemeral(&witness, "alive")).await?;
        let session = steadily(&cx, || lasting(&holder)).await?;
        let mine = Key::ephemeral(&live, "n", session.id(), 0)?;
        steadily(&cx, || session.txn(Txn::new().put_ephemeral(&mine, "v"))).await?;
        let k = key(&plain, "k");
        let mut fold = Fold::new(&holder, Prefix::all(&plain), gone(&cx));
        let mut seen = steadily(&cx, || holder.get(&k, ReadOpts::session())).await?.1;
        for server in 0..cx.servers() {
            cx.inject(Fault::KillServer(server)).await?;
            decided(&cx, &witness, Txn::new().put(&k, server.to_string())).await;
            fold.settle(&witness).await?;
            works(&cx, &holder).await;
            let now = steadily(&cx, || holder.get(&k, ReadOpts::session())).await?.1;
            assert!(now >= seen, "R3: {now} after {seen}");
            seen = now;
            cx.heal().await?;
        }
        steadily(&cx, || session.txn(Txn::new())).await?;
        // Only the next heartbeat ends a suspension.
        let alive = || async { matches!(*session.state().borrow(), SessionState::Alive { .. }) };
        eventually(gone(&cx), "S5: alive", alive).await;
        let found = steadily(&cx, || witness.get(&mine, ReadOpts::default())).await?.0;
        assert!(found.is_some(), "S4");
    }

    [G2 R12 X4] needs [Kill ThreeServers] fn timeout_is_kept_without_quorum(cx) {
        let (client, space) = cx.start().await?;
        let k = key(&space, "k");
        for server in 0..cx.servers() / 2 + 1 {
            cx.inject(Fault::KillServer(server)).await?;
        }
        let asked = cx.timing.short / 4;
        for write in [true, false] {
            let begun = Instant::now();
            let error = if write {
                client.txn(Txn::new().put(&k, "v").within(asked)).await.err()
            } else {
                client.get(&k, ReadOpts::default().within(asked)).await.err()
            };
            let error = error.expect("too few are left to agree on anything");
            assert!(write || error.effect == Effect::None, "X4: {error}");
            let limit = asked + cx.timing.short;
            assert!(begun.elapsed() < limit, "G2: not within {limit:?}: {:?}", begun.elapsed());
        }
        cx.heal().await?;
        works(&cx, &client).await;
    }
}
