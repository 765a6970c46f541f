//! What only real servers of etcd show: failover, silence, credentials, TLS, figures.

use backend_etcd::Etcd;
use conformance::servers::{Cluster, EtcdOpts};
use coord_api::*;
use futures_util::StreamExt;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::timeout;

async fn open(url: &str) -> Arc<dyn Coordinator> {
    Etcd.open(url, OpenOpts::default()).await.unwrap()
}

fn space() -> Space {
    Space::new("config").unwrap()
}

fn key(name: &str) -> Key {
    Key::new(&space(), name).unwrap()
}

async fn put(c: &dyn Coordinator, name: &str, value: &str) -> Revision {
    let txn = Txn::new().put(&key(name), value.to_owned());
    c.txn(txn).await.unwrap().committed().unwrap()
}

/// The next event, within what a busy machine may need.
async fn next(stream: &mut BoxStream<WatchEvent>) -> WatchEvent {
    timeout(Duration::from_secs(20), stream.next()).await.expect("an event").expect("no end")
}

#[tokio::test]
async fn basics() {
    let cluster = Cluster::etcd(1, &EtcdOpts::default()).unwrap();
    let url = format!("etcd://{}/a", cluster.hosts());
    let c = open(&url).await;
    c.ensure_space(&space(), SpaceKind::Persistent).await.unwrap();
    let mut watch = c.watch(Prefix::all(&space()), WatchOpts::default());
    assert!(matches!(next(&mut watch).await, WatchEvent::Snapshot { more: false, .. }));
    assert!(matches!(next(&mut watch).await, WatchEvent::Synced { .. }));
    let at = put(&*c, "k", "v").await;
    match next(&mut watch).await {
        WatchEvent::Changes { revision, changes } => {
            assert_eq!((revision, changes.len()), (at, 1));
        }
        other => panic!("{other:?}"),
    }
    let (entry, _) = c.get(&key("k"), ReadOpts::session()).await.unwrap();
    let entry = entry.unwrap();
    let stale = Txn::new().unchanged(&entry).put(&key("k"), "w");
    assert!(c.txn(stale.clone()).await.unwrap().committed().is_some());
    assert_eq!(c.txn(stale).await.unwrap(), TxnOutcome::Conflict { failed: Some(0) });

    let alive = Space::new("alive").unwrap();
    c.ensure_space(&alive, SpaceKind::Ephemeral).await.unwrap();
    let opts = SessionOpts { ttl: Duration::from_secs(4), name: "test".into() };
    let session = c.session(opts).await.unwrap();
    let mine = Key::ephemeral(&alive, "me", session.id(), 0).unwrap();
    session.txn(Txn::new().put_ephemeral(&mine, "x")).await.unwrap();
    let valid_until = session.state().borrow().valid_until().unwrap();
    assert!(valid_until > Instant::now() + Duration::from_secs(2));
    let (entry, _) = c.get(&mine, ReadOpts::default()).await.unwrap();
    assert_eq!(entry.unwrap().owner, Some(session.id()));
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert!(matches!(*session.state().borrow(), SessionState::Alive { .. }));
    session.close().await.unwrap();
    assert_eq!(c.get(&mine, ReadOpts::default()).await.unwrap().0, None);

    let late = c.watch(Prefix::all(&alive), WatchOpts::default());
    let opts = WatchOpts { progress_every: Some(Duration::from_millis(200)), ..Default::default() };
    let mut idle = c.watch(Prefix::all(&alive), opts);
    while !matches!(next(&mut idle).await, WatchEvent::Progress { .. }) {}
    drop(late);
    c.close().await.unwrap();
    assert_eq!(c.get(&mine, ReadOpts::default()).await.unwrap_err().kind, ErrorKind::Closed);
}

#[tokio::test]
async fn a_dead_server_fails_no_share_of_the_calls() {
    let mut cluster = Cluster::etcd(3, &EtcdOpts::default()).unwrap();
    let c = open(&format!("etcd://{}", cluster.hosts())).await;
    c.ensure_space(&space(), SpaceKind::Persistent).await.unwrap();
    let follower = (0..3).find(|at| Some(*at) != cluster.leader()).unwrap();
    cluster.kill(follower);
    let mut unknown = 0;
    for i in 0..300 {
        let txn = Txn::new().put(&key(&format!("k{i}")), "v");
        match c.txn(txn).await {
            Ok(_) => {}
            Err(error) if error.is_unknown() => unknown += 1,
            Err(error) => panic!("{error}"),
        }
        c.get(&key("k0"), ReadOpts::default()).await.unwrap();
    }
    assert!(unknown <= 1, "only what was under way may be in doubt: {unknown}");
    // The leader too. A write may end with its connection, and the next be handed on to the dead
    // leader by a follower that has not missed it yet; each server spoils one at most.
    cluster.restart(follower).unwrap();
    let leader = cluster.leader().unwrap();
    cluster.kill(leader);
    let begun = Instant::now();
    let mut failed = Vec::new();
    for i in 0..100 {
        let txn = Txn::new().put(&key(&format!("k{i}")), "w");
        failed.extend(c.txn(txn).await.err().map(|error| (i, begun.elapsed(), error)));
    }
    let in_doubt = failed.iter().all(|(_, _, error)| error.is_unknown());
    assert!(failed.len() <= cluster.addresses().len() && in_doubt, "{failed:?}");
    println!("100 writes over the death of the leader: {:?}", begun.elapsed());
}

#[tokio::test]
async fn a_frozen_server_hangs_neither_watch_nor_session() {
    let cluster = Cluster::etcd(3, &EtcdOpts::default()).unwrap();
    let addresses = cluster.addresses();
    let follower = (0..3).find(|at| Some(*at) != cluster.leader()).unwrap();
    let writer = open(&format!("etcd://{}", cluster.hosts())).await;
    writer.ensure_space(&space(), SpaceKind::Persistent).await.unwrap();
    // This handle is on the follower first.
    let single = format!("etcd://{}", addresses[follower]);
    let c = open(&single).await;
    let mut watch = c.watch(Prefix::all(&space()), WatchOpts::default());
    while !matches!(next(&mut watch).await, WatchEvent::Synced { .. }) {}
    let session =
        c.session(SessionOpts { ttl: Duration::from_secs(12), name: "s".into() }).await.unwrap();
    let mut states = session.state();
    cluster.pause(follower);
    let begun = Instant::now();
    assert!(matches!(next(&mut watch).await, WatchEvent::Lost { .. }));
    println!("watch lost after {:?}", begun.elapsed());
    assert!(begun.elapsed() < Duration::from_secs(5));
    let suspended = |s: &SessionState| matches!(s, SessionState::Suspended { .. });
    timeout(Duration::from_secs(5), states.wait_for(suspended)).await.unwrap().unwrap();
    println!("session suspended after {:?}", begun.elapsed());
    let read = c.get(&key("k"), ReadOpts::default().within(Duration::from_secs(2))).await;
    assert!(read.is_err() && begun.elapsed() < Duration::from_secs(8));
    let at = put(&*writer, "k", "v").await;
    cluster.resume(follower);
    loop {
        if let WatchEvent::Synced { revision, .. } = next(&mut watch).await {
            assert!(revision >= at);
            break;
        }
    }
    let alive = |s: &SessionState| matches!(s, SessionState::Alive { .. });
    timeout(Duration::from_secs(5), states.wait_for(alive)).await.unwrap().unwrap();
    println!("all well after {:?}", begun.elapsed());
}

/// The daemon refuses commands for as long as the health tells of a long outage.
#[tokio::test]
async fn the_first_answer_ends_an_outage() {
    let mut cluster = Cluster::etcd(1, &EtcdOpts::default()).unwrap();
    let c = open(&format!("etcd://{}", cluster.hosts())).await;
    c.ensure_space(&space(), SpaceKind::Persistent).await.unwrap();
    let mut health = c.health();
    let limit = Duration::from_secs(60);
    // The periodic probe may get the first answer by chance, but hardly three times.
    for _ in 0..3 {
        cluster.kill(0);
        let outage = health.wait_for(|now| matches!(now, Health::Unreachable { .. }));
        drop(timeout(limit, outage).await.unwrap().unwrap());
        // From then on a probe is refused at once, and a pause follows it.
        tokio::time::sleep(OpenOpts::default().detect).await;
        cluster.launch(0).unwrap();
        let answer = async { while c.get(&key("k"), ReadOpts::default()).await.is_err() {} };
        timeout(limit, answer).await.unwrap();
        assert_eq!(*health.borrow_and_update(), Health::Ok);
    }
}

#[tokio::test]
async fn an_idle_watch_lives_on() {
    let cluster = Cluster::etcd(1, &EtcdOpts::default()).unwrap();
    let c = open(&format!("etcd://{}", cluster.hosts())).await;
    c.ensure_space(&space(), SpaceKind::Persistent).await.unwrap();
    let mut watch = c.watch(Prefix::all(&space()), WatchOpts::default());
    while !matches!(next(&mut watch).await, WatchEvent::Synced { .. }) {}
    let quiet = timeout(Duration::from_secs(15), watch.next()).await;
    assert!(quiet.is_err(), "an idle watch says nothing: {quiet:?}");
    put(&*c, "k", "v").await;
    assert!(matches!(next(&mut watch).await, WatchEvent::Changes { .. }));
}

/// A proof compares the number of keys in the space's range with the watch's.
#[tokio::test]
async fn a_watch_lives_on_beside_a_key_of_somebody_else() {
    let cluster = Cluster::etcd(1, &EtcdOpts::default()).unwrap();
    let c = open(&format!("etcd://{}", cluster.hosts())).await;
    c.ensure_space(&space(), SpaceKind::Persistent).await.unwrap();
    let mut by_hand = etcd_client::Client::connect([cluster.hosts()], None).await.unwrap();
    by_hand.put(&b"/-/config/no key\xff"[..], "", None).await.unwrap();
    let opts = WatchOpts { progress_every: Some(Duration::from_millis(200)), ..Default::default() };
    let mut watch = c.watch(Prefix::all(&space()), opts);
    while !matches!(next(&mut watch).await, WatchEvent::Synced { .. }) {}
    let elsewhere = by_hand.put("/elsewhere", "", None).await.unwrap();
    let after = Revision(elsewhere.header().unwrap().revision().cast_unsigned());
    loop {
        match next(&mut watch).await {
            WatchEvent::Progress { revision } if revision >= after => break,
            WatchEvent::Progress { .. } => {}
            other => panic!("{other:?}"),
        }
    }
}

/// The server has all keys, the identity among them, and would confirm changes that the others never see.
#[tokio::test]
async fn a_server_that_has_become_a_cluster_of_its_own_is_named_and_not_used() {
    let mut cluster = Cluster::etcd(3, &EtcdOpts::default()).unwrap();
    let url = format!("etcd://{}/a", cluster.hosts());
    let c = open(&url).await;
    c.ensure_space(&space(), SpaceKind::Persistent).await.unwrap();
    put(&*c, "k", "v").await;
    let has = async |problem| {
        while !c.info().members.iter().any(|member| member.problem == Some(problem)) {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let limit = Duration::from_secs(60);
    cluster.pause(2);
    timeout(limit, has(ServerProblem::Silent)).await.expect("a frozen one is named");
    cluster.isolate(2).unwrap();
    timeout(limit, has(ServerProblem::OtherCluster)).await.expect("it is named");
    put(&*open(&url).await, "k", "w").await;
    for _ in 0..30 {
        put(&*c, "k", "x").await;
    }

    (0..2).for_each(|at| cluster.kill(at));
    assert!(c.txn(Txn::new().put(&key("k"), "lost")).await.is_err());
    assert!(Etcd.open(&url, OpenOpts::default()).await.is_err());
}

/// One key of half a megabyte is all that is stored.
#[tokio::test]
async fn former_values_that_fill_half_of_the_quota_are_told_until_they_are_compacted() {
    let cluster = Cluster::etcd(1, &EtcdOpts::default()).unwrap();
    let url = format!("etcd://{}/a", cluster.hosts());
    let (c, value) = (open(&url).await, "x".repeat(500 << 10));
    c.ensure_space(&space(), SpaceKind::Persistent).await.unwrap();
    assert_eq!(c.info().shortage, None);
    for _ in 0..2200 {
        put(&*c, "k", &value).await;
    }
    let becomes = async |is_short: bool| {
        while c.info().shortage.is_some() != is_short {
            // etcd counts when it writes.
            put(&*c, "k", "v").await;
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    timeout(Duration::from_secs(90), becomes(true)).await.expect("it is told");
    let mut client = etcd_client::Client::connect([cluster.hosts()], None).await.unwrap();
    let revision = client.status().await.unwrap().header().unwrap().revision();
    client.compact(revision, None).await.unwrap();
    timeout(Duration::from_secs(90), becomes(false)).await.expect("it ends");
}
