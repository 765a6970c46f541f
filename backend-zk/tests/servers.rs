//! What only real servers of ZooKeeper show: failover, silence, credentials, TLS, figures.

use backend_zk::ZooKeeper;
use conformance::servers::{Cluster, ZooKeeperOpts};
use coord_api::*;
use futures_util::StreamExt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

async fn open(url: &str) -> Arc<dyn Coordinator> {
    ZooKeeper.open(url, OpenOpts::default()).await.unwrap()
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
    let cluster = Cluster::zookeeper(1, &ZooKeeperOpts::default()).unwrap();
    let url = format!("zk://{}/a", cluster.hosts());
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
    let mut cluster = Cluster::zookeeper(3, &ZooKeeperOpts::default()).unwrap();
    let c = open(&format!("zk://{}", cluster.hosts())).await;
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
    // The leader too: one election, and only the write under way is in doubt.
    cluster.restart(follower).unwrap();
    let leader = cluster.leader().unwrap();
    cluster.kill(leader);
    let begun = Instant::now();
    let mut failed = 0;
    for i in 0..100 {
        let txn = Txn::new().put(&key(&format!("k{i}")), "w");
        failed += usize::from(c.txn(txn).await.is_err());
    }
    assert!(failed <= 1, "{failed} of 100 failed");
    println!("100 writes over the death of the leader: {:?}", begun.elapsed());
}

#[tokio::test]
async fn a_frozen_server_hangs_neither_watch_nor_session() {
    let cluster = Cluster::zookeeper(3, &ZooKeeperOpts::default()).unwrap();
    let addresses = cluster.addresses();
    let follower = (0..3).find(|at| Some(*at) != cluster.leader()).unwrap();
    let writer = open(&format!("zk://{}", cluster.hosts())).await;
    writer.ensure_space(&space(), SpaceKind::Persistent).await.unwrap();
    // This handle is on the follower first.
    let single = format!("zk://{}", addresses[follower]);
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

#[tokio::test]
async fn an_idle_watch_lives_on() {
    let cluster = Cluster::zookeeper(1, &ZooKeeperOpts::default()).unwrap();
    let c = open(&format!("zk://{}", cluster.hosts())).await;
    c.ensure_space(&space(), SpaceKind::Persistent).await.unwrap();
    let mut watch = c.watch(Prefix::all(&space()), WatchOpts::default());
    while !matches!(next(&mut watch).await, WatchEvent::Synced { .. }) {}
    let quiet = timeout(Duration::from_secs(15), watch.next()).await;
    assert!(quiet.is_err(), "an idle watch says nothing: {quiet:?}");
    put(&*c, "k", "v").await;
    assert!(matches!(next(&mut watch).await, WatchEvent::Changes { .. }));
}

#[tokio::test]
async fn a_space_that_is_deleted_and_made_again_at_once_is_named() {
    let cluster = Cluster::zookeeper(1, &ZooKeeperOpts::default()).unwrap();
    let c = open(&format!("zk://{}/a", cluster.hosts())).await;
    c.ensure_space(&space(), SpaceKind::Persistent).await.unwrap();
    let by_hand = zookeeper_client::Client::connect(&cluster.hosts()).await.unwrap();
    let (path, mut health) = ("/a/-/config", c.health());
    let (kind, _) = by_hand.get_data(path).await.unwrap();
    let options =
        zookeeper_client::CreateMode::Persistent.with_acls(zookeeper_client::Acls::anyone_all());
    // One transaction does both, so no look finds it missing. The handle may not have seen it yet, so that is repeated.
    let renew = async {
        loop {
            let mut both = by_hand.new_multi_writer();
            both.add_delete(path, None).unwrap();
            both.add_create(path, &kind, &options).unwrap();
            both.commit().await.unwrap();
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    };
    let is_named = |it: &Health| matches!(it, Health::Degraded { why, .. } if why.contains("config was deleted"));
    tokio::select! {
        named = timeout(Duration::from_secs(20), health.wait_for(is_named)) => drop(named.unwrap().unwrap()),
        () = renew => {}
    }
}

/// The address of a link to `server` over which about 60 kB a second come back.
async fn narrow_link(server: SocketAddr) -> SocketAddr {
    async fn relay(client: TcpStream, server: SocketAddr) -> std::io::Result<()> {
        let (mut requests, mut to_client) = client.into_split();
        let (mut answers, mut to_server) = TcpStream::connect(server).await?.into_split();
        tokio::spawn(async move { tokio::io::copy(&mut requests, &mut to_server).await });
        let mut buffer = [0; 6000];
        while let length @ 1.. = answers.read(&mut buffer).await? {
            to_client.write_all(&buffer[..length]).await?;
            tokio::time::sleep(Duration::from_millis(length as u64 / 60)).await;
        }
        Ok(())
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay(client, server));
        }
    });
    address
}

/// The watch would otherwise read its whole space again, over the link that is too narrow already.
#[tokio::test]
async fn a_watch_lives_on_behind_a_long_answer() {
    let cluster = Cluster::zookeeper(1, &ZooKeeperOpts::default()).unwrap();
    let writer = open(&format!("zk://{}", cluster.hosts())).await;
    let watched = Space::new("watched").unwrap();
    for space in [&space(), &watched] {
        writer.ensure_space(space, SpaceKind::Persistent).await.unwrap();
    }
    put(&*writer, "long", &"x".repeat(500_000)).await;
    let c = open(&format!("zk://{}", narrow_link(cluster.addresses()[0]).await)).await;
    let opts = WatchOpts { progress_every: Some(Duration::from_millis(200)), ..Default::default() };
    let mut watch = c.watch(Prefix::all(&watched), opts);
    while !matches!(next(&mut watch).await, WatchEvent::Synced { .. }) {}
    c.get(&key("long"), ReadOpts::default().within(Duration::from_secs(60))).await.unwrap();
    let after = put(&*writer, "k", "v").await;
    loop {
        match next(&mut watch).await {
            WatchEvent::Progress { revision } if revision >= after => break,
            WatchEvent::Progress { .. } => {}
            other => panic!("{other:?}"),
        }
    }
}

/// Each event is one state, which the revisions of the writes tell.
#[tokio::test(flavor = "multi_thread")]
async fn a_watch_keeps_up_with_writers_of_new_keys() {
    let cluster = Cluster::zookeeper(1, &ZooKeeperOpts::default()).unwrap();
    let url = format!("zk://{}", cluster.hosts());
    let (writer, watcher) = (open(&url).await, open(&url).await);
    writer.ensure_space(&space(), SpaceKind::Persistent).await.unwrap();
    let mut watch = watcher.watch(Prefix::all(&space()), WatchOpts::default());
    while !matches!(next(&mut watch).await, WatchEvent::Synced { .. }) {}
    let (stop, stopped) = tokio::sync::watch::channel(false);
    let writers = [0, 1, 2, 3].map(|n| {
        let (writer, stopped) = (writer.clone(), stopped.clone());
        tokio::spawn(async move {
            let mut written = Vec::new();
            while !*stopped.borrow() {
                written.push(put(&*writer, &format!("k{n}-{}", written.len()), "v").await);
            }
            written
        })
    });
    let (mut keys, mut states) = (0, Vec::new());
    while states.len() < 30 {
        match next(&mut watch).await {
            WatchEvent::Changes { revision, changes } => {
                keys += changes.len();
                states.push((revision, keys));
            }
            other => panic!("{other:?} after {states:?}"),
        }
    }
    stop.send_replace(true);
    let written = futures_util::future::try_join_all(writers).await.unwrap().concat();
    for (revision, keys) in states {
        assert_eq!(written.iter().filter(|at| **at <= revision).count(), keys, "at {revision:?}");
    }
}

/// The server has all keys, the identity among them, and would confirm changes that the others never see.
#[tokio::test]
async fn a_server_that_has_become_a_cluster_of_its_own_is_named_and_not_used() {
    let mut cluster = Cluster::zookeeper(3, &ZooKeeperOpts::default()).unwrap();
    let url = format!("zk://{}/a", cluster.hosts());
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
    assert!(ZooKeeper.open(&url, OpenOpts::default()).await.is_err());
}
