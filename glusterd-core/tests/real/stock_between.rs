//! Stock's daemon runs for a while on nodes that had ours, and makes changes: they are there when ours
//! is back.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::with_mounted;
use super::sandbox::{Kind, STOCK, Sandbox};
use super::writer::Writer;

const NODES: [usize; 3] = [1, 2, 3];

fn bricks(machine: &Sandbox) -> String {
    machine.sh("pgrep -x glusterfsd | sort -n").out
}

/// Ends our daemons and starts stock's.
fn exchange_for_stock(field: &Field) {
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    for node in NODES {
        let started = field.node(node).sh(STOCK);
        assert_eq!(started.exit, 0, "{started:?}");
    }
    field.until("stock's are connected", SETTLE, |field| {
        NODES.into_iter().all(|node| field.connected(node) == 2)
    });
}

/// On a busy machine stock's daemon can fail to tell its self-heal daemon, when all nodes have the bricks already.
fn add_under_stock(field: &Field, node: usize, bricks: &str) {
    let added = field.gluster(node, &format!("volume add-brick a {bricks}"));
    assert!(added.exit == 0 || added.err.contains("Post commit failed"), "{added:?}");
}

fn exchange_for_ours(field: &Field) {
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    field.each(&NODES, |node| field.start(node));
}

fn on_all(field: &Field, script: &str) {
    field.each(&NODES, |node| assert_eq!(field.node(node).sh(script).exit, 0));
}

fn on_each_node(path: &str) -> String {
    NODES.map(|node| format!("node{node}:{path}")).join(" ")
}

#[test]
fn one_node_keeps_what_stock_has_changed() {
    let node = Sandbox::started(Kind::Ours);
    node.must("volume create a node1:/srv/b/a force");
    node.must("volume start a");
    node.must("volume create gone node1:/srv/b/gone force");
    node.must("volume quota a enable");
    node.must("volume quota a limit-usage / 1GB");
    node.end("TERM");

    assert_eq!(node.sh(STOCK).exit, 0);
    node.must("volume create b node1:/srv/b/b force");
    node.must("volume start b");
    node.must("volume set a user.mark stock");
    node.must("volume set all cluster.server-quorum-ratio 73%");
    node.must("volume delete gone");
    // Stock's daemon leaves this when it deletes a snapshot of a volume with a replication session.
    assert_eq!(
        node.sh("mkdir -p /var/lib/glusterd/trash/snap-x.deleted/geo-replication/s").exit,
        0
    );
    // That leaves the volume's `info` as it is.
    assert_eq!(
        node.sh("mkdir /run/a && mount -t glusterfs node1:/a /run/a && mkdir /run/a/d").exit,
        0
    );
    node.until("stock's own mount has found the brick", SETTLE, |node| {
        node.gluster("volume quota a limit-usage /d 10MB").exit == 0
    });
    let mounted = node.sh("mount -t glusterfs node1:/b /mnt/m && echo text > /mnt/m/file");
    assert_eq!(mounted.exit, 0, "{mounted:?}");
    let ran = bricks(&node);
    node.end("TERM");

    for _ in 0..2 {
        node.start();
        assert_eq!(node.must("volume list"), "a\nb\n", "{}", node.log_tail());
        assert!(node.must("volume info a").contains("user.mark: stock"));
        let limits = node.quota_limits("a");
        assert!(limits.contains("\n/d ") && limits.contains("10.0MB"), "{limits}");
        assert!(node.must("volume get all cluster.server-quorum-ratio").contains("73%"));
        node.must("volume set b user.mark ours");
        assert_eq!(node.sh("cat /mnt/m/file").out, "text\n");
        assert_eq!(bricks(&node), ran, "bricks run on");
        node.end("TERM");
    }
}

/// The list is then the one that this daemon has written before its last one, as after a crash in the middle of a change.
#[test]
fn a_limit_that_stock_has_set_again_is_listed() {
    let node = Sandbox::started(Kind::Ours);
    node.must("volume create a node1:/srv/b/a force");
    node.must("volume start a");
    assert_eq!(node.sh("mount -t glusterfs node1:/a /mnt/m && mkdir /mnt/m/d").exit, 0);
    for command in ["enable", "limit-usage / 1GB", "limit-usage /d 10MB", "remove /d"] {
        node.must(&format!("volume quota a {command}"));
    }
    node.end("TERM");
    assert_eq!(node.sh(STOCK).exit, 0);
    node.until("stock's own mount has found the brick", SETTLE, |node| {
        node.gluster("volume quota a limit-usage /d 10MB").exit == 0
    });
    node.end("TERM");
    node.start();
    let limits = node.quota_limits("a");
    assert!(limits.contains("\n/d "), "{limits}");
}

/// The same brick path on each node, and a client that writes all the time.
#[test]
fn a_pool_keeps_what_stock_has_changed() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, &format!("volume create a replica 3 {}", on_each_node("/srv/b/a")));
    field.must(1, "volume start a");
    field.must(1, &format!("volume create gone replica 3 {}", on_each_node("/srv/b/gone")));
    field.mount("a");
    let writer = Writer::begin(&field.client);

    exchange_for_stock(&field);
    add_under_stock(&field, 1, &on_each_node("/srv/b/a2"));
    field.must(2, &format!("volume create b replica 3 {}", on_each_node("/srv/b/b")));
    field.must(2, "volume start b");
    field.must(3, "volume delete gone");
    let files =
        "mkdir /mnt/m/d && for n in $(seq 40); do echo $n > /mnt/m/d/$n; done; ls /mnt/m/d | wc -l";
    field.until("clients know the new bricks", SETTLE, |field| {
        field.client.sh("getfattr -n trusted.glusterfs.pathinfo /mnt/m 2>&1").out.contains("a2")
    });
    assert_eq!(field.client.sh(files).out, "40\n");
    let ran = field.each(&NODES, |node| bricks(field.node(node)));

    exchange_for_ours(&field);
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    assert_eq!(field.must(3, "volume list"), "a\nb\n");
    assert!(field.must(3, "volume info a").contains("Number of Bricks: 2 x 3 = 6"));
    assert_eq!(field.each(&NODES, |node| bricks(field.node(node))), ran, "bricks run on");
    let fresh = "mkdir /mnt/new && mount -t glusterfs node2:/a /mnt/new && ls /mnt/new/d | wc -l";
    assert_eq!(field.client.sh(fresh).out, "40\n", "{}", field.logs());
    for node in NODES {
        field.must(node, &format!("volume set b user.mark {node}"));
    }
    let (rounds, longest) = writer.end(&field.client);
    println!("{rounds} rounds, the longest took {longest:?}");
}

/// Stock's daemon changes a volume on one node, ours the same one on the others.
#[test]
fn changes_on_both_sides_are_decided_by_an_administrator() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, &format!("volume create a replica 3 {}", on_each_node("/srv/b/a")));
    field.must(1, "volume start a");
    field.mount("a");
    let writer = Writer::begin(&field.client);
    let ran = field.each(&NODES, |node| bricks(field.node(node)));
    for side in ["service", "files"] {
        field.node(3).end("TERM");
        // Stock's daemon that sees the others is told that they take no changes from it.
        field.close_port_from(3, 24007);
        assert_eq!(field.node(3).sh(STOCK).exit, 0);
        field.must(3, &format!("volume set a user.mark files-{side}"));
        // The store may be electing a leader in the place of node3.
        let set = format!("volume set a user.mark service-{side}");
        field.until(&set, SETTLE, |field| field.gluster(1, &set).exit == 0);
        field.node(3).end("TERM");
        field.heal();
        field.start(3);

        field.until("it asks", SETTLE, |field| {
            let refused = field.gluster(3, "volume set a user.other x");
            assert_ne!(refused.exit, 0, "{refused:?}");
            format!("{}{}", refused.out, refused.err).contains("coordinator keep")
        });
        let shown = field.node(3).sh("glusterd coordinator keep");
        assert_eq!(shown.exit, 1, "{shown:?}");
        for mark in ["files", "service"] {
            assert!(shown.err.contains(&format!("user.mark={mark}-{side}")), "{shown:?}");
        }
        assert!(field.must(3, "volume info a").contains(&format!("user.mark: files-{side}")));
        assert!(field.must(1, "volume info a").contains(&format!("user.mark: service-{side}")));

        let decided = field.node(3).sh(&format!("glusterd coordinator keep {side} --yes"));
        assert_eq!(decided.out, "Done.\n", "{decided:?}\n{}", field.logs());
        field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
        assert!(field.must(2, "volume info a").contains(&format!("user.mark: {side}-{side}")));
        field.must(3, "volume set a user.other x");
        assert_eq!(field.each(&NODES, |node| bricks(field.node(node))), ran, "bricks run on");
    }
    writer.end(&field.client);
}

/// Nodes that had ours, each for itself or in a pool, and that stock's daemon has brought together.
#[test]
fn nodes_that_stock_has_probed_are_members() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 2);
    field.must(1, "volume create a replica 2 node1:/srv/b/a node2:/srv/b/a force");
    field.must(1, "volume start a");
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    NODES.iter().for_each(|node| assert_eq!(field.node(*node).sh(STOCK).exit, 0));
    field.must(1, "peer probe node3");
    field.until("stock's are connected", SETTLE, |field| {
        NODES.into_iter().all(|node| field.connected(node) == 2)
    });
    add_under_stock(&field, 3, "replica 3 node3:/srv/b/a force");
    let ran = field.each(&NODES, |node| bricks(field.node(node)));
    exchange_for_ours(&field);
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    field.must(3, "volume set a user.mark 3");
    assert!(field.must(1, "volume info a").contains("node3:/srv/b/a"));
    assert_eq!(field.each(&NODES, |node| bricks(field.node(node))), ran, "bricks run on");
}

/// A node has used ours alone before stock's daemon took it into a pool, and is the last to be exchanged
/// back: the others have begun.
#[test]
fn an_old_store_does_not_split_the_pool() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    field.start(1);
    field.must(1, "volume create a node1:/srv/b/a force");
    field.must(1, "volume start a");
    field.node(1).end("TERM");
    NODES.iter().for_each(|node| assert_eq!(field.node(*node).sh(STOCK).exit, 0));
    for node in [2, 3] {
        field.must(1, &format!("peer probe node{node}"));
    }
    field.until("stock's are connected", SETTLE, |field| {
        NODES.into_iter().all(|node| field.connected(node) == 2)
    });
    add_under_stock(&field, 1, "replica 3 node2:/srv/b/a node3:/srv/b/a force");
    let ran = field.each(&NODES, |node| bricks(field.node(node)));
    for node in [2, 3, 1] {
        field.node(node).end("TERM");
        field.start(node);
        if node == 3 {
            field.until("two of three begin", SETTLE, |field| {
                field.gluster(3, "volume set a user.mark begun").exit == 0
            });
        }
    }
    let refused = field.gluster(1, "volume set a user.other x");
    let told = format!("{}{}", refused.out, refused.err);
    assert!(refused.exit != 0 && told.contains("coordinator begin"), "{refused:?}");
    // Node 2 may be on its way to node 3; then it says so, and what has begun apart.
    let begin = || field.node(2).sh("glusterd coordinator begin --yes");
    let mut done = begin();
    if done.out.contains("has come to others") {
        assert!(done.out.contains("node1 has begun apart"), "{done:?}");
        done = begin();
    }
    assert_eq!(done.exit, 0, "{done:?}\n{}", field.logs());
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{done:?}\n{}", field.logs()));
    assert!(field.must(1, "volume info a").contains("user.mark: begun"));
    field.must(1, "volume set a user.mark 1");
    assert_eq!(field.each(&NODES, |node| bricks(field.node(node))), ran, "bricks run on");
}

/// The same with two nodes that have an old store together, while the other three are a majority.
#[test]
fn an_old_store_of_two_does_not_split_the_pool() {
    let all = [1, 2, 3, 4, 5];
    let field = Field::new(Plan::of(Backend::Local, 5));
    [1, 2].iter().for_each(|node| field.start(*node));
    field.must(1, "peer probe node2");
    field.must(1, "volume create a replica 2 node1:/srv/b/a node2:/srv/b/a force");
    field.must(1, "volume start a");
    [1, 2].iter().for_each(|node| field.node(*node).end("TERM"));
    all.iter().for_each(|node| assert_eq!(field.node(*node).sh(STOCK).exit, 0));
    for node in [3, 4, 5] {
        field.must(1, &format!("peer probe node{node}"));
    }
    field.until("stock's are connected", SETTLE, |field| {
        all.into_iter().all(|node| field.connected(node) == 4)
    });
    field.must(1, "volume set a user.mark stock");
    let ran = field.each(&[1, 2], |node| bricks(field.node(node)));
    all.iter().for_each(|node| field.node(*node).end("TERM"));
    [3, 4, 5].iter().for_each(|node| field.start(*node));
    field.until("three of five begin", SETTLE, |field| {
        field.gluster(3, "volume set a user.mark begun").exit == 0
    });
    field.until("the three are together", SETTLE, |field| {
        [3, 4, 5].into_iter().all(|node| field.connected(node) == 2)
    });
    [1, 2].iter().for_each(|node| field.start(*node));
    for node in [1, 2] {
        let refused = field.gluster(node, "volume set a user.other x");
        let told = format!("{}{}", refused.out, refused.err);
        assert!(refused.exit != 0 && told.contains("coordinator begin"), "{refused:?}");
    }
    let done = field.node(3).sh("glusterd coordinator begin --yes");
    assert_eq!(done.exit, 0, "{done:?}\n{}", field.logs());
    field.agree(&all).unwrap_or_else(|why| panic!("{why}\n{done:?}\n{}", field.logs()));
    assert!(field.must(1, "volume info a").contains("user.mark: begun"));
    assert_eq!(field.each(&[1, 2], |node| bricks(field.node(node))), ran, "bricks run on");
}

/// The third node is away while a limit is set, which leaves the volume's version as it is. Then stock's daemon sets another
/// one there. It comes back first, so it is elected.
#[test]
fn a_node_that_has_missed_a_limit_is_asked_about_and_holds_up_no_upkeep() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, &format!("volume create a replica 3 {}", on_each_node("/srv/b/a")));
    field.must(1, "volume start a");
    // Stock's daemon is going to reach its own brick alone.
    field.must(1, "volume set a cluster.quorum-type none");
    field.must(1, "volume quota a enable");
    field.mount("a");
    assert_eq!(field.client.sh("mkdir /mnt/m/ours /mnt/m/stocks").exit, 0);
    let limit = |node: usize, folder: &str| {
        field.until("the limit is set", SETTLE, |field| {
            field.gluster(node, &format!("volume quota a limit-usage /{folder} 10MB")).exit == 0
        });
    };
    field.agree(&NODES).unwrap();
    field.node(3).end("TERM");
    limit(1, "ours");
    [1, 2].into_iter().for_each(|node| field.node(node).end("TERM"));
    assert_eq!(field.node(3).sh(STOCK).exit, 0);
    limit(3, "stocks");
    field.node(3).end("TERM");

    field.start(3);
    field.until("it asks", SETTLE, |field| {
        field.node(3).sh("glusterd coordinator status").out.contains("coordinator keep")
    });
    field.each(&[1, 2], |node| field.start(node));
    field.until("the limit is there", SETTLE, |field| {
        field.gluster(1, "volume quota a list").out.contains("/ours")
    });
    field.node(2).sh("pkill -9 -x glusterfsd");
    field.until("the dead brick is named", SETTLE, |field| {
        field.node(1).sh("glusterd health").out.contains("brick-down")
    });
}

/// The way back is the backup from before the installation, so stock's daemon counts on from a low version.
#[test]
fn bricks_that_stock_has_added_to_a_backup_are_not_given_up() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, &format!("volume create a replica 3 {}", on_each_node("/srv/b/a")));
    field.must(1, "volume start a");
    field.mount("a");
    let writer = Writer::begin(&field.client);
    on_all(&field, "tar cf /run/backup.tar -C /var/lib/glusterd vols");
    (0..6).for_each(|n| drop(field.must(1, &format!("volume set a user.mark {n}"))));
    field.agree(&NODES).unwrap();
    on_all(&field, "tar xf /run/backup.tar -C /var/lib/glusterd");
    exchange_for_stock(&field);
    add_under_stock(&field, 1, &on_each_node("/srv/b/a2"));
    let ran = field.each(&NODES, |node| bricks(field.node(node)));

    // Stock's daemon leaves self-heal daemons without pid files now and then.
    on_all(&field, "rm -f /run/gluster/shd/a/a-shd.pid");
    exchange_for_ours(&field);
    field.until("it is asked", SETTLE, |field| {
        field.node(1).sh("glusterd coordinator keep").err.contains("takes node1:/srv/b/a2")
    });
    // The question outlasts a restart.
    exchange_for_ours(&field);
    let kept = field.node(1).sh("glusterd coordinator keep files --yes");
    assert_eq!(kept.out, "Done.\n", "{kept:?}");
    for node in NODES {
        let set = format!("volume set a user.mark {node}");
        field.until(&set, SETTLE, |field| field.gluster(node, &set).exit == 0);
        assert!(field.must(node, "volume info a").contains("2 x 3 = 6"));
    }
    assert_eq!(field.each(&NODES, |node| bricks(field.node(node))), ran, "bricks run on");
    field.until("all is up", SETTLE, |field| !field.must(1, "volume status a").contains(" N "));
    writer.end(&field.client);
}

/// Stock's daemon changes nothing, and serves a brick that the later configuration has taken out.
#[test]
fn bricks_that_stock_has_served_from_a_backup_are_not_given_up() {
    stock_serves_a_backup(|_| (), |_| ());
}

/// An upgrade of GlusterFS makes the volfiles anew, so that most files are as new as those of a copy.
#[test]
fn a_served_backup_is_known_with_quota_and_new_volfiles() {
    stock_serves_a_backup(
        |field| drop(field.must(1, "volume quota a enable")),
        |field| on_all(field, "touch /var/lib/glusterd/vols/a/*.vol"),
    );
}

fn stock_serves_a_backup(before_backup: fn(&Field), under_stock: fn(&Field)) {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, &format!("volume create a {}", on_each_node("/srv/b/a")));
    field.must(1, "volume start a");
    before_backup(&field);
    field.agree(&NODES).unwrap();
    on_all(&field, "tar cf /run/backup.tar -C /var/lib/glusterd vols");
    field.must(1, "volume remove-brick a node3:/srv/b/a force");
    field.until("the brick has ended", SETTLE, |field| bricks(field.node(3)).is_empty());
    field.agree(&NODES).unwrap();
    // Stock's start is told from a copy by more than a second between the files.
    on_all(&field, "sleep 1.1 && tar xf /run/backup.tar -C /var/lib/glusterd");
    exchange_for_stock(&field);
    field.until("all is up", SETTLE, |field| {
        let status = field.must(1, "volume status a");
        status.lines().filter(|it| it.starts_with("Brick") && it.contains(" Y ")).count() == 3
    });
    field.mount("a");
    let made = field.client.sh("mkdir /mnt/m/d && cd /mnt/m/d && touch $(seq 40)");
    assert_eq!(made.exit, 0, "{made:?}");
    let ran = field.each(&NODES, |node| bricks(field.node(node)));
    under_stock(&field);

    exchange_for_ours(&field);
    for node in NODES {
        field.until("it is asked", SETTLE, |field| {
            field.node(node).sh("glusterd coordinator keep").err.contains("takes node3:/srv/b/a")
        });
    }
    let kept = field.node(1).sh("glusterd coordinator keep files --yes");
    assert_eq!(kept.out, "Done.\n", "{kept:?}");
    field.agree(&NODES).unwrap();
    assert_eq!(field.each(&NODES, |node| bricks(field.node(node))), ran, "bricks run on");
    assert_eq!(field.client.sh("ls /mnt/m/d | wc -l").out, "40\n");
}

/// Stock's daemon gives it another socket than this one does.
#[test]
fn a_proxy_of_stock_is_adopted() {
    let sandbox = Sandbox::new(Kind::Ours);
    assert_eq!(sandbox.sh(STOCK).exit, 0);
    sandbox.must("volume create v node1:/srv/b/v force");
    sandbox.must("volume set v config.gfproxyd on");
    sandbox.must("volume start v");
    let proxy = || sandbox.sh("pgrep -f 'volfile-id gfproxyd/[v]'").out;
    // Until it has gone into the background it leads no session, and has another pid.
    sandbox.until("it runs", SETTLE, |_| {
        let pids = proxy();
        pids.lines().count() == 1 && sandbox.sh(&format!("ps -o stat= -p {pids}")).out.contains('s')
    });
    let before = proxy();
    sandbox.end("TERM");
    sandbox.start();
    sandbox.must("volume set v user.mark 1");
    assert_eq!(proxy(), before);
    sandbox.must("volume stop v");
    sandbox.until("it has ended", SETTLE, |_| proxy().is_empty());
}

/// No other daemon has run, so nothing is to be asked, though only the backup has the volume started.
#[test]
fn a_backup_that_no_daemon_has_changed_is_written_anew() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, &format!("volume create a replica 3 {}", on_each_node("/srv/b/a")));
    field.must(1, "volume start a");
    field.agree(&NODES).unwrap();
    let node = field.node(3);
    node.copy_folder("/var/lib/glusterd/vols", node, "/run/backup");
    field.must(1, "volume stop a");
    (0..3).for_each(|n| drop(field.must(1, &format!("volume set a user.mark {n}"))));
    // The first copies are known by their state. The last one is known by its times: a former build, or another node, has written it.
    for restore in [
        "cp /run/backup/a/info vols/a",
        "rm -r vols && cp -r /run/backup vols",
        "sleep 1.1 && true > coordination/written && rm -r vols && cp -a /run/backup vols",
    ] {
        field.agree(&NODES).unwrap();
        node.end("TERM");
        let script = format!("cd /var/lib/glusterd && {restore}");
        assert_eq!(node.sh(&script).exit, 0);
        field.start(3);
        let set = "volume set a user.mark after";
        field.until(restore, SETTLE, |field| field.gluster(3, set).exit == 0);
        assert!(node.must("volume info a").contains("Status: Stopped"));
        assert_eq!(bricks(node), "");
    }
}

/// One node gets its files from before a volume was made anew, and then from before that volume existed.
#[test]
fn one_nodes_backup_takes_no_volume_from_the_pool() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    let node = field.node(3);
    let make = |name: &str, path: &str, backup: &str| {
        field.must(1, &format!("volume create {name} replica 3 {}", on_each_node(path)));
        field.must(1, &format!("volume start {name}"));
        field.agree(&NODES).unwrap();
        node.copy_folder("/var/lib/glusterd/vols", node, &format!("/run/{backup}"));
    };
    make("other", "/srv/b/other", "without");
    make("a", "/srv/b/former", "former");
    field.must(1, "volume stop a");
    field.must(1, "volume delete a");
    make("a", "/srv/b/a", "unused");
    field.mount("a");
    let writer = Writer::begin(&field.client);
    let info = field.must(1, "volume info a");
    let own_bricks = |node| field.node(node).sh("pgrep -f 'brick-name /srv/b/[a] '").out;
    let ran = field.each(&NODES, own_bricks);
    // A backup from the time of stock's daemon has no `trash`.
    for (restore, is_asked) in [
        ("rm -r vols && cp -a /run/former vols", false),
        ("rm -r vols trash && cp -r /run/without vols", true),
    ] {
        field.agree(&NODES).unwrap();
        node.end("TERM");
        assert_eq!(node.sh(&format!("cd /var/lib/glusterd && {restore}")).exit, 0);
        field.start(3);
        if is_asked {
            field.until("it asks", SETTLE, |_| {
                assert_eq!(field.must(1, "volume info a"), info, "{restore}");
                node.sh("glusterd coordinator keep").err.contains("volume a")
            });
            assert_ne!(node.sh("glusterd coordinator keep files --yes").exit, 0);
            assert_eq!(node.sh("glusterd coordinator keep service --yes").exit, 0);
        }
        let set = "volume set other user.mark after";
        field.until(restore, SETTLE, |field| field.gluster(3, set).exit == 0);
        assert_eq!(field.each(&NODES, |at| field.must(at, "volume info a")), [info.as_str(); 3]);
        assert_eq!(field.each(&NODES, own_bricks), ran, "{restore}\n{}", field.logs());
    }
    writer.end(&field.client);
}

/// Two nodes have tried this daemon, and the package is purged on the one that was no master.
#[test]
fn a_former_store_takes_no_changes_beside_the_pool_that_has_begun_anew() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 2);
    field.must(1, "volume create a replica 2 node{1,2}:/srv/b/a force");
    field.must(1, "volume start a");
    field.mount("a");
    let writer = Writer::begin(&field.client);
    for node in NODES {
        field.node(node).end("TERM");
        let purge = if node == 1 { "true" } else { "rm -r /var/lib/glusterd/coordination" };
        assert_eq!(field.node(node).sh(&format!("{purge} && {STOCK}")).exit, 0);
    }
    field.until("the third is in", SETTLE, |field| {
        field.gluster(2, "peer probe node3").exit == 0
            && NODES.into_iter().all(|node| field.connected(node) == 2)
    });
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    field.each(&[2, 3], |node| field.start(node));
    let set = |node: usize| field.must_soon(node, &format!("volume set a user.mark {node}"));
    // The third node has to have come to the second one, or it may go to the first.
    [2, 3].into_iter().for_each(set);
    field.start(1);
    field.until("it is told what to do", SETTLE, |field| {
        field.gluster(1, "volume start a force").err.contains("coordination/local")
    });
    set(3);
    field.node(1).end("TERM");
    assert_eq!(field.node(1).sh("mv /var/lib/glusterd/coordination/local /run").exit, 0);
    field.start(1);
    set(1);
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    writer.end(&field.client);
}

/// The new store has one master, so the node that is left has no quorum in one of the two rounds.
#[test]
fn a_former_store_is_not_forced_beside_a_new_one_without_quorum() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create a replica 3 node{1,2,3}:/srv/b/a force");
    field.agree(&NODES).unwrap();
    field.each(&NODES, |node| field.node(node).end("TERM"));
    field.each(&[2, 3], |node| field.node(node).sh("rm -r /var/lib/glusterd/coordination"));
    field.each(&[2, 3], |node| field.start(node));
    for (down, left) in [(2, 3), (3, 2)] {
        let set = format!("volume set a user.mark {down}");
        [down, left].into_iter().for_each(|node| field.must_soon(node, &set));
        field.kill(down);
        // The node has noticed the loss of its master when this returns.
        field.gluster(left, &set);
        let forced = field.node(1).sh("glusterd coordinator force-new-quorum --yes");
        assert!(forced.exit == 1 && forced.err.contains(&format!("node{left}")), "{forced:?}");
        field.start(down);
    }
}

/// Two nodes have a store each, and both would let the third one in. Peers are tried in the order of their uuids.
#[test]
fn a_node_goes_to_the_one_that_has_its_vote() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create a replica 3 node{1,2,3}:/srv/b/a force");
    field.agree(&NODES).unwrap();
    let uuid =
        |node: usize| field.node(node).sh("sed -n s/^UUID=//p /var/lib/glusterd/glusterd.info").out;
    let elected = if uuid(1) > uuid(2) { 1 } else { 2 };
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    field.each(&NODES, |node| field.node(node).sh("rm -r /var/lib/glusterd/coordination"));
    // The other one has the lower uuid, and goes on at its second start.
    let other = 3 - elected;
    for node in [other, elected] {
        field.node(other).end("TERM");
        field.start(node);
        field.until("it begins", SETTLE, |field| {
            field.node(node).sh("glusterd coordinator begin --yes");
            field.gluster(node, &format!("volume set a user.mark {node}")).exit == 0
        });
    }
    field.start(other);
    let folder = "/var/lib/glusterd/coordination";
    let vote = format!("mkdir -p {folder} && echo {} > {folder}/vote", uuid(elected).trim());
    assert_eq!(field.node(3).sh(&vote).exit, 0);
    field.start(3);
    field.until("it has come to the elected one", SETTLE, |field| {
        field.must(3, "volume info a").contains(&format!("user.mark: {elected}"))
    });
}

#[test]
fn a_volume_that_stock_has_started_first_takes_no_empty_folder_for_its_brick() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, &format!("volume create a replica 3 {}", on_each_node("/srv/b/a")));
    exchange_for_stock(&field);
    field.must(1, "volume start a");
    field.mount("a");
    assert_eq!(field.client.sh("echo x > /mnt/m/f; umount /mnt/m").exit, 0);
    exchange_for_ours(&field);
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    field.must_soon(1, "volume set a user.mark 1");
    field.must(1, "volume stop a");
    assert_eq!(field.node(2).sh("rm -r /srv/b/a && mkdir /srv/b/a").exit, 0);
    let said = field.gluster(1, "volume start a");
    assert!(said.exit != 0 && said.err.contains("node2"), "{said:?}");
    assert_ne!(field.node(2).sh("getfattr -n trusted.glusterfs.volume-id /srv/b/a").exit, 0);
}

#[test]
fn a_rebalance_that_stock_has_stopped_does_not_start_again() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, &format!("volume create a {}", on_each_node("/srv/b/a")));
    field.must(1, "volume set a debug.delay-gen posix delay-gen.delay-percentage 100 delay-gen.enable setxattr");
    // A rebalance sets several attributes of the root folder, so it outlasts the exchange also on a busy machine.
    field.must(1, "volume set a delay-gen.delay-duration 5000000");
    field.must(1, "volume start a");
    field.must(1, "volume rebalance a start");
    let runs = |it: &Field| {
        it.gluster(1, "volume rebalance a status").out.matches("in progress").count() == NODES.len()
    };
    field.until("it runs", SETTLE, runs);
    exchange_for_stock(&field);
    field.until("it runs under stock", SETTLE, runs);
    field.until("it is stopped", SETTLE, |it| it.gluster(1, "volume rebalance a stop").exit == 0);
    let moving = "pgrep -f 'process-name [r]ebalance'";
    field.until("the processes have ended", SETTLE, |it| {
        it.all().all(|node| it.node(node).sh(moving).exit != 0)
    });
    let forgotten = "grep -q ^rebalance-id=0000 /var/lib/glusterd/vols/a/node_state.info";
    field.until("stock has forgotten it", SETTLE, |it| {
        it.all().all(|node| it.node(node).sh(forgotten).exit == 0)
    });
    exchange_for_ours(&field);
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    field.must_soon(2, "volume set a user.mark 1");
    assert!(field.all().all(|node| field.node(node).sh(moving).exit != 0));
    let status = field.gluster(3, "volume rebalance a status");
    assert!(status.err.contains("not started"), "{status:?}\n{}", field.logs());
}

/// Two nodes go back to earlier files, which stock's daemon changes, and begin the pool anew. The third one has another change under the
/// same version, which this daemon has written.
#[test]
fn a_node_that_has_come_over_asks_again_after_a_restart() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, &format!("volume create a replica 3 {}", on_each_node("/srv/b/a")));
    field.agree(&NODES).unwrap();
    on_all(&field, "cp -a /var/lib/glusterd/vols /run/earlier");
    field.must(1, &format!("volume add-brick a {}", on_each_node("/srv/b/a2")));
    field.agree(&NODES).unwrap();
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    let purge = "cd /var/lib/glusterd && rm -r coordination vols && cp -a /run/earlier vols";
    field.each(&[1, 2], |node| {
        assert_eq!(field.node(node).sh(&format!("{purge} && {STOCK}")).exit, 0)
    });
    field.until("stock's are connected", SETTLE, |it| it.connected(1) == 1 && it.connected(2) == 1);
    field.must_soon(1, "volume set a user.mark stock");
    field.each(&[1, 2], |node| field.node(node).end("TERM"));
    field.each(&[1, 2], |node| field.start(node));
    [1, 2]
        .into_iter()
        .for_each(|node| field.must_soon(node, "volume set all cluster.server-quorum-ratio 60%"));
    let third = field.node(3);
    assert_eq!(third.sh("rm -r /var/lib/glusterd/coordination/local").exit, 0);
    for _ in 0..2 {
        field.start(3);
        third.until("it asks", SETTLE, |it| {
            it.sh("glusterd coordinator keep").err.contains("/srv/b/a2")
        });
        third.end("TERM");
        assert_eq!(third.sh("rm /var/lib/glusterd/coordination/undecided").exit, 0);
    }
    field.start(3);
    third.until("it takes the answer", SETTLE, |it| {
        it.sh("glusterd coordinator keep files --yes").exit == 0
    });
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    assert!(field.must(1, "volume info a").contains("2 x 3"));
}

/// Stock's daemon raises the version everywhere, and then sets a limit without the first node, which returns first. The second node's
/// brick has another file system by then.
#[test]
fn a_node_that_returns_later_adds_its_limits_and_its_file_system() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, &format!("volume create a replica 3 {}", on_each_node("/srv/b/a")));
    field.must(1, "volume start a");
    field.must(1, "volume quota a enable");
    field.mount("a");
    assert_eq!(field.client.sh("mkdir /mnt/m/d").exit, 0);
    let run =
        |node: usize, line: &str| field.until(line, SETTLE, |it| it.gluster(node, line).exit == 0);
    exchange_for_stock(&field);
    run(1, "volume set a user.mark stock");
    field.node(1).end("TERM");
    run(2, "volume quota a limit-usage /d 10MB");
    field.each(&[2, 3], |node| field.node(node).end("TERM"));
    let file = "/var/lib/glusterd/vols/a/bricks/node2:-srv-b-a";
    assert_eq!(
        field.node(2).sh(&format!("sed -i 's/^brick-fsid=.*/brick-fsid=4711/' {file}")).exit,
        0
    );
    for node in NODES {
        field.start(node);
        run(node, "volume set all cluster.server-quorum-ratio 60%");
    }
    field.until("the limit is listed", SETTLE, |it| {
        it.gluster(1, "volume quota a list").out.contains("\n/d ")
    });
    field.must(1, "volume set a user.mark ours");
    assert!(field.node(2).read(file).contains("brick-fsid=4711"));
}

/// Stock's daemons add their peers to `auth.allow` at `replace-brick`, each other ones.
#[test]
fn no_node_is_held_for_the_names_that_stock_adds_to_the_allowed_clients() {
    let field = with_mounted("volume create v replica 3 node{1,2,3}:/srv/b/v");
    field.must(1, "volume set v auth.allow 10.*");
    let writer = Writer::begin(&field.client);
    exchange_for_stock(&field);
    field.must_soon(1, "volume replace-brick v node2:/srv/b/v node2:/srv/b/new commit force");
    let list = |node| field.node(node).sh("grep ^auth.allow /var/lib/glusterd/vols/v/info").out;
    assert_ne!(list(1), list(2));
    exchange_for_ours(&field);
    for node in NODES {
        field.must_soon(node, &format!("volume set v user.by {node}"));
    }
    assert!(list(1).contains("=10.*,") && NODES.map(list) == [(); 3].map(|()| list(1)));
    writer.end(&field.client);
}

/// Stock's daemon crashes when it writes a line of 4 KiB.
#[test]
fn stock_starts_with_the_longest_option_that_is_taken() {
    let node = Sandbox::started(Kind::Ours);
    node.must("volume create a node1:/srv/b/a force");
    node.must("volume start a");
    let set = |bytes: &usize| node.gluster(&format!("volume set a user.a {}", "x".repeat(*bytes)));
    let longest = [8000, 4085, 4084].iter().find(|bytes| set(bytes).exit == 0).unwrap();
    node.end("TERM");
    assert_eq!(node.sh(STOCK).exit, 0);
    node.must("volume set a user.b 1");
    assert!(node.must("volume info a").contains(&"x".repeat(*longest)));
}
