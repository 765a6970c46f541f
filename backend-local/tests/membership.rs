//! A node's place: alone, into another's store by an invitation, back, and through restarts.

mod memberships;

use backend_local::StoreMembership;
use coord_api::{
    CarriedRecords, CoordinatorExt, ErrorKind, Health, Prefix, ReadOpts, SpaceKind, Txn,
    WatchEvent, WatchOpts,
};
use futures_util::StreamExt;
use memberships::{
    SOON, carried, config, free_port, invited, key, masters, members, opened, put, space, value,
};
use std::time::{Duration, Instant};

/// Asks again as long as a change of the leader comes between.
async fn leaves(membership: &StoreMembership, n: u8, remaining: &StoreMembership) {
    let deadline = Instant::now() + SOON;
    loop {
        let leaving = membership.leave(carried(membership, &format!("n{n}")));
        match tokio::time::timeout(SOON, leaving).await.expect("an answer in time") {
            Ok(left) => {
                assert!(left, "it was not alone");
                break;
            }
            Err(error) => assert!(Instant::now() < deadline, "{error}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(!remaining.knows_key_of(&format!("n{n}")).await.unwrap(), "its key counts no more");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_life_in_a_pool_and_out_of_it() {
    let dir = tempfile::tempdir().unwrap();
    let port = free_port();
    let configs: Vec<_> = (1..=3).map(|n| config(dir.path(), n, port)).collect();
    let mut memberships = Vec::new();
    for config in &configs {
        memberships.push(opened(config).await);
    }
    // Alone nobody listens; a port that is taken is told, and the store is there all the same.
    let taken = std::net::TcpListener::bind(("127.1.2.1", port)).unwrap();
    let request = memberships[1].request().unwrap();
    memberships[0].invite("127.1.2.1", "n2", &request).await.unwrap_err();
    drop(taken);
    put(&memberships[0].handle(), "alone-still").await;
    let (one, two) = (memberships[0].handle(), memberships[1].handle());
    put(&one, "shared").await;
    put(&two, "n2.own").await;
    let mut watch = two.watch(Prefix::all(&space()), WatchOpts::default());
    while !matches!(watch.next().await.unwrap(), WatchEvent::Synced { .. }) {}

    // Not if there is something to lose.
    put(&two, "n2.volume").await;
    let text = memberships[0].invite("127.1.2.1", "n2", &request).await.unwrap();
    let refused =
        memberships[1].join(&text, "127.1.2.2", carried(&memberships[1], "n2")).await.unwrap_err();
    assert_eq!(refused.kind, ErrorKind::PermissionDenied, "{refused}");
    assert!(value(&two, "n2.volume").await.is_some(), "it is where it was");
    two.txn(Txn::new().delete(&key("n2.volume"))).await.unwrap();

    invited(&memberships[0], &memberships[1], 2).await;
    assert!(memberships[1].is_guest() && !memberships[0].is_guest());
    assert_eq!(value(&two, "shared").await.as_deref(), Some(&b"x"[..]));
    assert_eq!(value(&one, "n2.own").await.as_deref(), Some(&b"kept"[..]));
    // The stream says that it is elsewhere, and then what is there.
    let mut lost = false;
    loop {
        match tokio::time::timeout(SOON, watch.next()).await.unwrap().unwrap() {
            WatchEvent::Lost { .. } => lost = true,
            WatchEvent::Snapshot { entries, .. }
                if lost && entries.iter().any(|entry| entry.key == key("shared")) =>
            {
                break;
            }
            _ => {}
        }
    }
    invited(&memberships[1], &memberships[2], 3).await;
    masters(&memberships[0], 3).await;
    put(&memberships[2].handle(), "from-three").await;
    assert!(value(&one, "from-three").await.is_some());

    // All off, and on again in another order: each waits behind its handle for the others.
    for membership in memberships.drain(..) {
        membership.shut_down().await;
    }
    let third = StoreMembership::open(configs[2].clone(), Duration::from_millis(50)).await.unwrap();
    let mut health = third.handle().health();
    let away = health.wait_for(|health| *health != Health::Ok);
    drop(tokio::time::timeout(SOON, away).await.expect("it notices").unwrap());
    let late = Txn::new().put(&key("a"), "x").within(Duration::from_millis(100));
    assert!(third.handle().txn(late).await.is_err());
    let first = opened(&configs[0]).await;
    assert!(value(&third.handle(), "from-three").await.is_some());
    let second = opened(&configs[1]).await;
    masters(&first, 3).await;

    // The founder goes, then another: what is left is the pool's.
    leaves(&first, 1, &second).await;
    assert!(value(&first.handle(), "shared").await.is_none());
    assert_eq!(value(&first.handle(), "n1.own").await.as_deref(), Some(&b"kept"[..]));
    assert!(!first.leave(carried(&first, "n1")).await.unwrap(), "it is alone");
    members(&second, 2).await;
    masters(&second, 1).await;
    leaves(&second, 2, &third).await;
    members(&third, 1).await;
    masters(&third, 1).await;
    put(&third.handle(), "alone").await;
    assert!(value(&third.handle(), "shared").await.is_some());

    // And back, once more.
    invited(&third, &first, 1).await;
    assert!(value(&first.handle(), "alone").await.is_some());
    members(&third, 2).await;
    // A dead one is taken out by the others.
    invited(&third, &second, 2).await;
    masters(&third, 3).await;
    // Masters are listed before their votes are committed.
    put(&third.handle(), "admitted").await;
    first.shut_down().await;
    third.remove("n1").await.unwrap();
    members(&third, 2).await;
    put(&second.handle(), "end").await;
    for membership in [second, third] {
        membership.shut_down().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_renamed_becomes_a_master_under_its_new_name() {
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    let mut all = vec![opened(&config(dir.path(), 1, port)).await];
    for n in 2..=4 {
        all.push(opened(&config(dir.path(), n, port)).await);
        invited(&all[0], all.last().unwrap(), n).await;
    }
    members(&all[0], 4).await;
    masters(&all[0], 3).await;
    // Another spelling of its address.
    all[3].change_host("127.1.2.04").await.unwrap();
    all[0].set_masters(&["n1", "n2", "n3", "n4"].map(str::to_owned)).await.unwrap();
    masters(&all[0], 4).await;
    let found = all[0].members().await.unwrap();
    assert!(found.iter().any(|it| it.address == format!("127.1.2.04:{port}")), "{found:?}");
    for membership in all {
        membership.shut_down().await;
    }
}

/// Of two nodes the second may be away, and has everything; the one that votes may leave it to it.
#[tokio::test(flavor = "multi_thread")]
async fn the_second_of_two_follows() {
    let dir = tempfile::tempdir().unwrap();
    let port = free_port();
    let configs: Vec<_> = (1..=2).map(|n| config(dir.path(), n, port)).collect();
    let (first, second) = (opened(&configs[0]).await, opened(&configs[1]).await);
    invited(&first, &second, 2).await;
    members(&first, 2).await;
    masters(&first, 1).await;
    put(&first.handle(), "both").await;
    second.shut_down().await;
    put(&first.handle(), "one").await;
    first.shut_down().await;
    let first = opened(&configs[0]).await;
    put(&first.handle(), "one-again").await;
    let second = opened(&configs[1]).await;
    assert!(value(&second.handle(), "one-again").await.is_some());
    leaves(&first, 1, &second).await;
    members(&second, 1).await;
    masters(&second, 1).await;
    assert!(value(&second.handle(), "one-again").await.is_some());
    put(&second.handle(), "alone").await;
    for membership in [first, second] {
        membership.shut_down().await;
    }
}

/// Anybody can send an invitation, and with it the address of whatever accepts connections.
#[tokio::test(flavor = "multi_thread")]
async fn an_invitation_that_no_master_stands_for_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let port = free_port();
    let [one, two] = [1, 2].map(|n| config(dir.path(), n, port));
    let (host, guest) = (opened(&one).await, opened(&two).await);
    put(&guest.handle(), "n2.own").await;
    let text = host.invite("127.1.2.1", "n2", &guest.request().unwrap()).await.unwrap();
    host.shut_down().await;
    let listener = std::net::TcpListener::bind(("127.1.2.1", port)).unwrap();
    let refused = guest.join(&text, "elsewhere", carried(&guest, "n2")).await.unwrap_err();
    assert_eq!(refused.kind, ErrorKind::Unavailable, "{refused}");
    drop(listener);
    assert!(value(&guest.handle(), "n2.own").await.is_some() && !guest.is_guest());
    // The real one can still invite it.
    let host = opened(&one).await;
    invited(&host, &guest, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pool_that_never_answers_can_be_left() {
    let dir = tempfile::tempdir().unwrap();
    let port = free_port();
    let [one, two] = [1, 2].map(|n| config(dir.path(), n, port));
    let (host, guest) = (opened(&one).await, opened(&two).await);
    invited(&host, &guest, 2).await;
    guest.shut_down().await;
    host.shut_down().await;
    let guest = StoreMembership::open(two, Duration::from_millis(50)).await.unwrap();
    guest.abandon().await.unwrap();
    let alone = async {
        while !guest.was_removed() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(SOON, alone).await.unwrap();
    while guest.handle().ensure_space(&space(), SpaceKind::Persistent).await.is_err() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    put(&guest.handle(), "own").await;
    guest.forget_removal().unwrap();
    // With another key, and where the next pool's nodes reach it.
    let host = opened(&one).await;
    invited(&host, &guest, 2).await;
}

/// Whoever invites can hold the node up between its decision and its going.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_does_not_leave_what_it_has_got_since_it_decided_to() {
    let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
    let pool = opened(&config(dir.path(), 1, port)).await;
    let node = opened(&config(dir.path(), 2, port)).await;
    let stranger = opened(&config(dir.path(), 3, port)).await;
    let invitation = stranger.invite("127.1.2.3", "n2", &node.request().unwrap()).await.unwrap();
    let stays = async |carried: CarriedRecords| {
        let joined = node.join(&invitation, "127.1.2.2", carried.clone()).await;
        for refused in [joined.unwrap_err(), node.leave(carried).await.unwrap_err()] {
            assert!(refused.to_string().contains("another pool meanwhile"), "{refused}");
        }
        assert!(pool.knows_key_of("n2").await.unwrap());
        assert!(value(&node.handle(), "n2.own").await.is_some());
    };
    let before_it_came = carried(&node, "n2");
    invited(&pool, &node, 2).await;
    stays(before_it_came).await;

    let own = node.handle().get(&key("n2.own"), ReadOpts::linearizable()).await.unwrap().0.unwrap();
    let unchanged = Some((own.key, own.version));
    let before_it_was_taken_in = CarriedRecords { unchanged, ..carried(&node, "n2") };
    put(&pool.handle(), "n2.own").await;
    stays(before_it_was_taken_in).await;
}
