//! Commands that ask the running processes of all nodes.

use super::field::{Backend, Field, Plan, SETTLE};

/// Hosts whose bricks `volume status` shows.
fn shown(field: &Field, node: usize, volume: &str) -> Vec<String> {
    let xml = field.must(node, &format!("volume status {volume} --xml"));
    assert!(xml.trim_end().ends_with("</cliOutput>"), "{xml}");
    let host =
        |line: &str| line.trim().strip_circumfix("<hostname>", "</hostname>").map(str::to_owned);
    xml.lines().filter_map(host).filter(|host| host.starts_with("node")).collect()
}

fn every_daemon_shows_its_memory(field: &Field) {
    let text = field.must(1, "volume status v shd mem");
    assert_eq!(text.matches("Arena").count(), 4, "{text}");
}

/// A node whose scrubber has died is left out, as in stock.
fn scrubbers_that_run_answer(field: &Field) {
    field.must(1, "volume bitrot v enable");
    let nodes = |field: &Field| {
        let told = field.gluster(1, "volume bitrot v scrub status");
        (told.exit == 0).then(|| told.out.matches("\nNode: ").count())
    };
    field.until("all scrub", SETTLE, |field| nodes(field) == Some(4));
    assert_eq!(field.node(2).sh("kill -9 $(cat /run/gluster/scrub/scrub.pid)").exit, 0);
    field.until("one has died", SETTLE, |field| nodes(field) == Some(3));
}

/// Two of three masters are gone: nothing can be written any more, and nodes that are up know of each other all the
/// same.
#[test]
fn nodes_are_asked_without_the_coordination_service() {
    let field = Field::pool(Plan::of(Backend::Local, 4), 4);
    field.must(1, "volume set all cluster.coordination-masters node1,node2,node3");
    field.must(1, "volume create v replica 2 node{1,2,3,4}:/srv/b/v");
    field.must(1, "volume start v");
    field.until("all run", SETTLE, |field| shown(field, 1, "v").len() == 4);
    field.must(1, "volume profile v start");
    every_daemon_shows_its_memory(&field);
    scrubbers_that_run_answer(&field);
    // A self-heal daemon learns the port of a brick from the daemon of the brick's node.
    field.until("self-heal daemons reach all bricks", SETTLE, |field| {
        field.gluster(1, "volume heal v").exit == 0
    });
    field.kill(2);
    field.kill(3);
    // At once, and when the others are known to be gone.
    for _ in 0..2 {
        for node in [1, 4] {
            assert_eq!(shown(&field, node, "v"), ["node1", "node4"], "{}", field.logs());
            let counted = field.must(node, "volume profile v info");
            assert_eq!(counted.matches("Brick: node").count(), 2, "{counted}\n{}", field.logs());
            field.must(node, "volume heal v");
        }
        field.until("the service is away", SETTLE, |field| {
            let refused = field.gluster(1, "volume set v user.a b");
            refused.err.contains("The coordination service cannot be")
        });
    }
}

/// The node's session outlives its daemon by ten seconds.
#[test]
fn commands_right_after_another_daemon_was_killed_do_without_it() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    for volume in ["a", "b", "c", "d"] {
        field.must(1, &format!("volume create {volume} replica 3 node{{1,2,3}}:/srv/b/{volume}"));
        field.must(1, &format!("volume start {volume}"));
    }
    field.must(1, "volume quota d enable");
    field.must(1, "volume bitrot d enable");
    field.must_soon(1, "volume bitrot d scrub status");
    let commands = [
        "volume set a cluster.halo-enabled no",
        "volume start b force",
        "volume barrier c enable",
        "volume quota d limit-usage / 1GB",
        "volume bitrot d scrub status",
    ];
    field.kill(3);
    let failed = std::thread::scope(|scope| {
        let given = commands.map(|line| scope.spawn(|| field.gluster(1, line)));
        Vec::from_iter(given.into_iter().map(|it| it.join().unwrap()).filter(|it| it.exit != 0))
    });
    assert!(failed.is_empty(), "{failed:?}");
}

/// Stock's daemon answers in the same way.
#[test]
fn a_brick_whose_node_is_away_and_a_volume_that_is_missing_give_errors() {
    let field = Field::pool(Plan::of(Backend::Etcd, 2), 2);
    field.must(1, "volume create v node{1,2}:/srv/b/v");
    field.must(1, "volume start v");
    field.must(1, "volume sync node2 v");
    let synced = field.gluster(1, "volume sync node2 none").err;
    field.node(2).end("TERM");
    let status = field.gluster(1, "volume status v node2:/srv/b/v");
    let missing =
        "volume sync: failed: Staging failed on node2. Error: Volume none does not exist\n";
    assert_eq!((status.exit, &*status.out, &*synced), (2, "", missing));
    let xml = field.must(1, "volume status v node2:/srv/b/v --xml");
    assert!(xml.ends_with("</cliOutput>\n") && !xml.contains("nodeCount"), "{xml}");
}
