//! Pools of several nodes that come to the built-in store: out of stock's daemons, whose package was
//! exchanged, and from etcd. Bricks and a mount notice nothing.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::{must, refused};
use super::sandbox::{Kind, Sandbox, assert_within, our_folder};
use super::writer::Writer;
use std::time::{Duration, Instant};

const NODES: [usize; 3] = [1, 2, 3];

/// A running volume over all nodes, mounted.
pub fn with_volume(field: &Field) {
    field.must(1, "volume create a replica 3 node1:/srv/b/a node2:/srv/b/a node3:/srv/b/a");
    field.must(2, "volume start a");
    field.must(3, "volume set a user.mark before");
    field.mount("a");
}

pub fn bricks(field: &Field) -> Vec<String> {
    field.each(&NODES, |node| field.node(node).sh("pgrep -x glusterfsd").out)
}

/// One pool, with what it had and what it ran; it can be changed from everywhere, and starts as
/// usual from now on.
pub fn is_one_pool(field: &Field, ran: &[String]) {
    let agreed = || field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    agreed();
    assert!(field.must(2, "volume info a").contains("user.mark: before"));
    for node in NODES {
        field.must(node, &format!("volume set a user.mark {node}"));
        let used = field.client.sh(&format!("echo {node} > /mnt/m/f && cat /mnt/m/f"));
        assert_eq!(used.out, format!("{node}\n"), "{used:?}");
    }
    let pools = field.each(&NODES, |node| {
        field.node(node).sh("grep ^pool= /var/lib/glusterd/coordination/pool.info").out
    });
    assert!(pools.iter().all(|pool| *pool == pools[0]), "{pools:?}");
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    field.each(&NODES, |node| field.start(node));
    agreed();
    assert!(field.must(1, "volume info a").contains("user.mark: 3"));
    assert_eq!(bricks(field), ran, "bricks run on");
}

/// Three daemons of stock's, with a volume.
pub fn stock() -> Field {
    let field = Field::new(Plan::of(Backend::Local, 3));
    start_stock(&field);
    with_volume(&field);
    field
}

/// The same after the third node has lost its power, and its brick was replaced.
fn stock_with_third_replaced() -> Field {
    let field = stock();
    field.cut_power(3);
    let replace = "volume replace-brick a node3:/srv/b/a node1:/srv/b/new commit force";
    field.until(replace, SETTLE, |field| field.gluster(1, replace).exit == 0);
    field
}

pub fn start_stock(field: &Field) {
    for node in NODES {
        let started = field.node(node).sh("/usr/sbin/glusterd --pid-file=/run/glusterd.pid");
        assert_eq!(started.exit, 0, "{started:?}");
    }
    for node in [2, 3] {
        field.must(1, &format!("peer probe node{node}"));
    }
    field.until("stock's are connected", SETTLE, |field| {
        NODES.into_iter().all(|node| field.connected(node) == 2)
    });
}

#[test]
fn a_pool_of_stock_comes_over_at_once() {
    let field = stock();
    let (ran, uuid) = (bricks(&field), field.must(3, "system:: uuid get"));
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    field.each(&NODES, |node| field.start(node));
    is_one_pool(&field, &ran);
    assert_eq!(field.must(3, "system:: uuid get"), uuid);
}

/// Stock's files name the file systems of the node's own bricks alone. Those of node 3 name none, as of an old pool.
#[test]
fn a_volume_keeps_its_size() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    start_stock(&field);
    for node in NODES {
        let disks = "for disk in a b; do mkdir /srv/b/$disk && mount -t tmpfs -o size=100M disk /srv/b/$disk || exit; done";
        assert_eq!(field.node(node).sh(disks).exit, 0);
    }
    field.must(1, "volume create v node{1..3}:/srv/b/{a/1,b/1,b/2} force");
    field.must(1, "volume start v");
    field.mount("v");
    let has_its_size = |when: &str| {
        for node in NODES {
            let counts = format!(
                "grep -h shared-brick-count /var/lib/glusterd/vols/v/v.node{node}.* | tr -dc 0-9"
            );
            assert_eq!(field.node(node).sh(&counts).out, "122", "node{node} {when}");
        }
        let size = field.client.sh("df -m --output=size /mnt/m | tail -n 1 | tr -dc 0-9").out;
        assert_eq!(size, "600", "{when}");
    };
    let exchange = |mark: &str| {
        for node in NODES {
            field.node(node).end("TERM");
            field.start(node);
        }
        field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
        for node in NODES {
            field.must(node, &format!("volume set v user.mark {mark}"));
        }
        has_its_size(mark);
    };
    field.until("all bricks count", SETTLE, |field| {
        field.client.sh("df -m /mnt/m").out.contains(" 600 ")
    });
    let forget = "sed -i s/^brick-fsid=.*/brick-fsid=0/ /var/lib/glusterd/vols/v/bricks/*";
    assert_eq!(field.node(3).sh(forget).exit, 0);
    exchange("taken-over");
    exchange("restarted");
}

/// The first of them finds stock's beside it, which know nothing of it.
#[test]
fn a_pool_of_stock_comes_over_node_by_node() {
    let field = stock();
    let ran = bricks(&field);
    for node in [2, 1, 3] {
        field.node(node).end("TERM");
        field.start(node);
        assert!(field.must(node, "volume info a").contains("user.mark: before"));
    }
    is_one_pool(&field, &ran);
}

#[test]
fn a_pool_moves_from_etcd_to_the_built_in_store() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    with_volume(&field);
    let ran = bricks(&field);
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    let from = "sed -n 's/^url = \"\\(.*\\)\"/\\1/p' /etc/glusterfs/glusterd.toml";
    let copied = field.node(2).sh(&format!("glusterd coordinator copy $({from}) local:"));
    assert!(copied.out.contains("compared: equal"), "{copied:?}");
    for node in NODES {
        let changed = "sed -i 's/^url = .*/url = \"local:\"/' /etc/glusterfs/glusterd.toml";
        assert_eq!(field.node(node).sh(changed).exit, 0);
    }
    // The one with the copy first, the others come to it.
    field.start(2);
    field.each(&[1, 3], |node| field.start(node));
    is_one_pool(&field, &ran);
}

/// The pool has moved to etcd and was changed there; then all nodes lose the setting that names it.
#[test]
fn a_pool_does_not_go_back_to_a_store_that_it_has_left() {
    let field = Field::new(Plan::of(Backend::Etcd, 3));
    let choose = |url: &str| {
        let change = format!("sed -i 's|^url = .*|url = \"{url}\"|' /etc/glusterfs/glusterd.toml");
        NODES.iter().for_each(|node| assert_eq!(field.node(*node).sh(&change).exit, 0));
    };
    let url =
        field.node(1).sh("sed -n 's/^url = \"\\(.*\\)\"/\\1/p' /etc/glusterfs/glusterd.toml").out;
    let url = url.trim();
    choose("local:");
    field.each(&NODES, |node| field.start(node));
    for node in [2, 3] {
        field.must(1, &format!("peer probe node{node}"));
    }
    with_volume(&field);
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    let copied = field.node(1).sh(&format!("glusterd coordinator copy local: {url}"));
    assert!(copied.out.contains("compared: equal"), "{copied:?}");
    choose(url);
    field.each(&NODES, |node| field.start(node));
    let create = "volume create b replica 3 node1:/srv/b/b node2:/srv/b/b node3:/srv/b/b";
    field.until(create, SETTLE, |field| field.gluster(1, create).exit == 0);
    field.must(2, "volume start b");
    let ran = bricks(&field);

    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    choose("local:");
    field.each(&NODES, |node| field.start(node));
    for node in NODES {
        field.until("a change refused for the right reason", SETTLE, |field| {
            let refused = field.gluster(node, "volume set b user.mark x");
            refused.exit != 0 && refused.err.contains("coordinator keep")
        });
        assert_eq!(field.must(node, "volume list"), "a\nb\n");
    }
    assert_eq!(bricks(&field), ran, "bricks run on");

    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    choose(url);
    field.each(&NODES, |node| field.start(node));
    is_one_pool(&field, &ran);
}

/// Two bricks of stock's pool are being removed. The first node is through, the second has most of its files still.
#[test]
fn a_removal_that_is_through_on_one_node_goes_on_on_the_other() {
    let field = Field::new(Plan::of(Backend::Etcd, 3));
    start_stock(&field);
    field.must(1, "volume create v node{1,2,3}:/srv/b/v");
    field.must(1, "volume start v");
    field.mount("v");
    let listed = || field.client.sh("ls /mnt/m | wc -l").out;
    field.client.sh("cd /mnt/m && for n in $(seq 900); do echo $n > $n; done");
    let first = field.node(1).sh("cd /srv/b/v && echo *").out;
    field.client.sh(&format!("cd /mnt/m && rm {first}"));
    let files = listed();
    let all = field.node(2).sh("ls /srv/b/v | wc -l").out;
    let mut hold = field.node(2).spawn(&format!(
        "renice -n -20 $$; cd /srv/b/v; until set -- *; [ $# -lt {} ]; do sleep 0.01; done; pkill -STOP -x glusterfs",
        all.trim()
    ));
    let removal = "volume remove-brick v node{1,2}:/srv/b/v";
    field.must(1, &format!("{removal} start"));
    field.until("the first node is through", SETTLE, |field| {
        field.node(1).read("/var/lib/glusterd/vols/v/node_state.info").contains("\nstatus=3\n")
    });
    hold.wait().unwrap();
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    field.node(2).sh("pkill -KILL -x glusterfs");
    assert_ne!(field.node(2).sh("ls /srv/b/v").out, "", "the second node was too fast");

    let runs =
        || field.node(1).sh("grep -c 'Started running' /var/log/glusterfs/v-rebalance.log").out;
    let runs_before = runs();

    [1, 2].into_iter().for_each(|node| field.start(node));
    // The files go to the third node, whose brick nobody finds without its daemon.
    field.until("an attempt that is too early", SETTLE, |field| {
        let log = field.node(2).read("/var/log/glusterfs/glusterd.log");
        log.contains("does not reach all bricks")
            || field.must(1, &format!("{removal} status")).contains("completed")
    });
    field.start(3);
    let commit = format!("{removal} commit");
    field.until(&commit, SETTLE, |field| field.gluster(1, &commit).exit == 0);
    assert_eq!(field.node(3).sh("find /srv/b/v/* -size +0 | wc -l").out, files);
    assert_eq!(runs(), runs_before, "the first node does not begin again");
}

/// A rebalance of stock's pool that lasts for minutes, on the nodes in `with_bricks`.
fn with_slow_rebalance(with_bricks: &[usize], kind: &str) -> Field {
    let field = Field::new(Plan::of(Backend::Etcd, 3));
    start_stock(&field);
    let bricks = Vec::from_iter(with_bricks.iter().map(|node| format!("node{node}:/srv/b/v")));
    field.must(1, &format!("volume create v {}", bricks.join(" ")));
    field.must(1, "volume set v debug.delay-gen posix delay-gen.delay-percentage 100 delay-gen.enable setxattr");
    field.must(1, "volume set v delay-gen.delay-duration 5000000");
    field.must(1, "volume start v");
    field.must(2, &format!("volume rebalance v {kind}"));
    field.until("it runs", SETTLE, |it| {
        it.gluster(2, "volume rebalance v status").out.matches("in progress").count()
            == with_bricks.len()
    });
    field
}

/// Exchanges the daemons. The first node's files begin the pool.
fn take_over_from_first(field: &Field, running: &[usize]) {
    running.iter().for_each(|node| field.node(*node).end("TERM"));
    field.start(1);
    field.must_soon(1, "volume set all cluster.server-quorum-ratio 51%");
    field.each(&[2, 3], |node| field.start(node));
    NODES.iter().for_each(|node| field.must_soon(*node, &format!("volume set v user.mark {node}")));
}

/// The files of the first node, which was off at the stop, say that it runs.
#[test]
fn a_rebalance_that_one_node_has_not_seen_stopped_does_not_start_on_the_others() {
    let field = with_slow_rebalance(&NODES, "start");
    field.kill(1);
    must(field.node(1), "pkill -KILL -f 'process-name [r]ebalance'");
    field.must_soon(2, "volume rebalance v stop");
    let forgotten = "grep -q ^rebalance-id=0000 /var/lib/glusterd/vols/v/node_state.info && ! pgrep -f 'process-name [r]ebalance'";
    field.until("the others have forgotten it", SETTLE, |it| {
        [2, 3].iter().all(|node| it.node(*node).sh(forgotten).exit == 0)
    });
    let runs = || {
        field.each(&[2, 3], |node| {
            field.node(node).sh("grep -c 'Started running' /var/log/glusterfs/v-rebalance.log").out
        })
    };
    let before = runs();
    take_over_from_first(&field, &[2, 3]);
    field.until("it has ended", SETTLE, |it| {
        let status = it.gluster(1, "volume rebalance v status");
        status.exit == 0 && !status.out.contains("in progress")
    });
    assert_eq!(runs(), before);
    assert_eq!(field.must(1, "volume rebalance v status").matches("stopped").count(), 2);
}

/// Its files have the task without a command, with which a process would idle for ever.
#[test]
fn a_node_without_bricks_gives_a_rebalance_no_command() {
    let field = with_slow_rebalance(&[2, 3], "fix-layout start");
    field.each(&[2, 3], |node| field.kill(node));
    field.each(&[2, 3], |node| must(field.node(node), "pkill -KILL -f 'process-name [r]ebalance'"));
    take_over_from_first(&field, &[1]);
    let commands = "grep -o 'rebalance-cmd=[0-9]*' /var/log/glusterfs/v-rebalance.log";
    field.until("it runs again", SETTLE, |it| it.node(2).sh(commands).out.lines().count() > 1);
    assert_eq!(field.node(2).sh(&format!("{commands} | sort -u")).out, "rebalance-cmd=4\n");
}

/// Stock's daemon tells a mount from `localhost` of other nodes, which that mount cannot reach; it never comes back.
#[test]
fn a_mount_that_loses_its_daemon_at_the_exchange_is_named() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    start_stock(&field);
    field.must(1, "volume create d node1:/srv/b/d node2:/srv/b/d");
    field.must(1, "volume start d");
    let mount = "mount -t glusterfs localhost:/d /mnt/m";
    assert_eq!(field.node(2).sh(&format!("{mount} && touch /mnt/m/f{{1..30}}")).exit, 0);
    let checked = field.node(2).sh("glusterd check 2>&1");
    assert!(checked.exit == 1 && checked.out.contains("mount it again after the"), "{checked:?}");
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    field.each(&NODES, |node| field.start(node));
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    // Without force it is refused for this mount too.
    field.must(1, "volume add-brick d node3:/srv/b/d force");
    let refused = field.gluster(1, "volume rebalance d start");
    assert!(refused.exit != 0 && refused.err.contains("/mnt/m on node2"), "{refused:?}");
    let is_named = |field: &Field| field.node(3).sh("glusterd health 2>&1").out.contains("/mnt/m");
    field.until("the finding", SETTLE, is_named);

    assert_eq!(field.node(2).sh(&format!("umount /mnt/m && {mount}")).exit, 0);
    assert!(!field.node(2).sh("glusterd check 2>&1").out.contains("/mnt/m"));
    field.must(1, "volume rebalance d start");
    field.until("the files have moved", SETTLE, |field| {
        field.must(1, "volume rebalance d status").matches("completed").count() == 3
    });
    assert_eq!(field.node(2).sh("cat /mnt/m/f{1..30}").exit, 0);
    field.until("the finding is gone", SETTLE, |field| !is_named(field));
}

/// They have `--brick-name` among their arguments, as bricks do.
#[test]
fn the_daemons_of_a_volume_run_on() {
    let field = stock();
    field.must(1, "volume set a features.uss on");
    field.must(1, "volume set a config.gfproxyd on");
    // A process that has yet to go into the background leads no session, and will have another pid.
    field.until("all run", SETTLE, |field| {
        NODES.into_iter().all(|node| {
            let states = field.node(node).sh("ps -C glusterfsd -o stat=").out;
            states.lines().count() == 3 && states.lines().all(|it| it.contains('s'))
        })
    });
    let ran = bricks(&field);
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    field.each(&NODES, |node| field.start(node));
    is_one_pool(&field, &ran);
}

/// Its clients would go on with the former bricks, miss the files that move, and make them a second time.
#[test]
fn no_files_move_while_a_member_runs_stocks_daemon() {
    let field = stock();
    field.must(1, "volume create e node{1,2}:/srv/b/e");
    field.must(1, "volume start e");
    for node in [1, 2] {
        field.node(node).end("TERM");
        field.start(node);
    }
    field.until("node3 is known to run stock's daemon", SETTLE, |field| {
        let is_ready = field.gluster(1, "volume set e user.a b").exit == 0;
        is_ready
            && field.gluster(1, "volume create x node3:/srv/b/x").err.contains("exchange it there")
    });
    field.until("health says what is left to do", SETTLE, |field| {
        let told = field.node(1).sh("glusterd health").out;
        told.contains("Install the package of this glusterd on node3")
            && !told.contains("peer detach")
    });
    let add = "volume add-brick e node{1,2}:/srv/b/more";
    for command in
        [add, "volume rebalance e start force", "volume remove-brick e node2:/srv/b/e start"]
    {
        let done = field.gluster(1, command);
        assert!(done.exit != 0 && done.err.contains("runs on node3: its clients"), "{done:?}");
    }
    field.node(3).end("TERM");
    field.start(3);
    field.agree(&NODES).unwrap();
    field.must(1, add);
}

/// Old releases did not note a brick's node, and stock's daemon adds it only to volumes that it starts.
#[test]
fn a_volume_that_cannot_be_read_is_named_until_it_is_mended() {
    let node = Sandbox::started(Kind::Stock);
    node.must("volume create old node1:/srv/b/old force");
    node.end("TERM");
    let file = "/var/lib/glusterd/vols/old/bricks/node1:-srv-b-old";
    assert_eq!(node.sh(&format!("sed -i /^uuid=/d {file}")).exit, 0);
    let ours = format!("{}/glusterd", our_folder());
    let start = || assert_eq!(node.sh(&format!("{ours} --pid-file=/run/glusterd.pid")).exit, 0);
    let health = |node: &Sandbox| node.sh(&format!("{ours} health"));
    start();
    node.until("it is named", SETTLE, |node| health(node).out.contains("lacks the volume old"));
    // A power cut has emptied the note of which folders are the daemon's.
    node.end("TERM");
    must(&node, "f=$(find /var/lib/glusterd -name mirror.info); test -s $f && truncate -s 0 $f");
    start();
    node.until("a change", SETTLE, |it| {
        it.gluster("volume create new node1:/srv/b/new force").exit == 0
    });
    node.until("it is named", SETTLE, |node| health(node).out.contains("lacks the volume old"));
    node.end("TERM");
    let mend = format!("sed -n s/^UUID=/uuid=/p /var/lib/glusterd/glusterd.info >> {file}");
    assert_eq!(node.sh(&mend).exit, 0);
    start();
    node.must("volume start old");
    node.until("all is well", SETTLE, |node| health(node).exit == 0);
}

/// node1 would begin a pool of its own with all volumes, and delete the files of its peers.
#[test]
fn no_pool_begins_on_a_node_whose_peers_cannot_be_read() {
    let field = stock();
    let (ran, writer) = (bricks(&field), Writer::begin(&field.client));
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    let peers = "/var/lib/glusterd/peers";
    must(field.node(1), &format!("cp -a {peers} /run/kept && truncate -s 0 {peers}/*"));
    field.start(1);
    field.until("it is held", SETTLE, |it| {
        it.gluster(1, "volume set a user.mark alone").err.contains("would lack what it says")
    });
    assert_eq!(field.node(1).sh(&format!("ls {peers} | wc -l")).out, "2\n");
    field.node(1).end("TERM");
    must(field.node(1), &format!("cp -a /run/kept/* {peers}"));
    field.each(&NODES, |node| field.start(node));
    is_one_pool(&field, &ran);
    writer.end(&field.client);
}

/// node1 comes first, and would begin the pool with the highest op-version of its release.
#[test]
fn no_pool_begins_on_a_node_that_has_lost_its_op_version() {
    let field = Field::new(Plan::of(Backend::Etcd, 3));
    let info = "/var/lib/glusterd/glusterd.info";
    for node in NODES {
        let text =
            format!("UUID={node}d0f3f6e-27b5-4c1b-9f62-4ff9f4e0d0aa\\noperating-version=90000\\n");
        must(field.node(node), &format!("printf '{text}' > {info}"));
    }
    start_stock(&field);
    with_volume(&field);
    let (ran, writer) = (bricks(&field), Writer::begin(&field.client));
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    must(field.node(1), &format!(": > {info}"));
    field.start(1);
    field.until("it is held, or has begun", SETTLE, |it| {
        let told = it.gluster(1, "volume set a user.other 0");
        told.exit == 0 || told.err.contains("has lost the pool's op-version")
    });
    field.each(&[2, 3], |node| field.start(node));
    field.must_soon(1, "volume set a user.other 1");
    let shown = field.must(2, "volume get all cluster.op-version");
    assert!(shown.contains("90000"), "{shown}");
    is_one_pool(&field, &ran);
    writer.end(&field.client);
}

/// The two others begin the pool, and know of it.
#[test]
fn a_node_with_a_damaged_file_of_a_peer_joins_the_others() {
    let field = stock();
    let ran = bricks(&field);
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    must(field.node(1), "truncate -s 0 $(grep -l node3 /var/lib/glusterd/peers/*)");
    field.each(&NODES, |node| field.start(node));
    is_one_pool(&field, &ran);
}

/// node3 has not heard of the new brick, and has counted its version higher by options.
#[test]
fn a_rejected_peer_takes_no_brick_out_of_a_volume() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    start_stock(&field);
    let stock =
        |node: usize| field.node(node).sh("/usr/sbin/glusterd --pid-file=/run/glusterd.pid");
    let set = |node: usize, volume: &str, count: usize| {
        field.must_soon(node, &format!("volume set {volume} performance.io-thread-count {count}"));
    };
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume start v");
    field.must(1, "volume create x node1:/srv/b/x force");
    field.node(3).end("TERM");
    set(1, "x", 8);
    [1, 2].iter().for_each(|node| field.node(*node).end("TERM"));
    stock(3);
    set(3, "x", 9);
    field.each(&[1, 2], stock);
    field.until("node3 is rejected", SETTLE, |field| {
        let shown = field.each(&NODES, |node| field.gluster(node, "peer status").out);
        shown.iter().map(|it| it.matches("Rejected (Connected)").count()).eq([1, 1, 2])
            && shown[0].contains("in Cluster (Connected)")
    });
    field.must(1, "volume add-brick v node2:/srv/b/v force");
    (10..13).for_each(|count| set(3, "v", count));
    let ran = bricks(&field);
    assert!(
        field.node(1).sh("glusterd check 2>&1").out.contains("node3: stock's daemon has it as")
    );

    for node in [1, 2] {
        field.node(node).end("TERM");
        field.start(node);
    }
    field.until("stock's daemon has forgotten the rejections", SETTLE, |field| {
        field.node(3).sh("grep state=6 /var/lib/glusterd/peers/*").exit == 1
    });
    field.node(3).end("TERM");
    field.start(3);
    field.until("node3 asks", SETTLE, |field| {
        field.node(3).sh("glusterd coordinator keep").err.contains("takes node2:/srv/b/v out")
    });
    assert_eq!(field.node(3).sh("glusterd coordinator keep service --yes").out, "Done.\n");
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    assert!(field.must(3, "volume info v").contains("node2:/srv/b/v"));
    assert_eq!(bricks(&field), ran, "bricks run on");
    assert!(!field.node(3).sh("glusterd check 2>&1").out.contains("Rejected"));
}

/// Without a rejection the versions say which files are the later ones.
#[test]
fn a_node_that_missed_a_replacement_under_stock_follows_the_pool() {
    let field = stock_with_third_replaced();
    [1, 2].iter().for_each(|node| field.node(*node).end("TERM"));
    field.each(&[1, 2], |node| field.start(node));
    field.until("a pool", SETTLE, |field| {
        field.gluster(1, "volume set a user.mark after").exit == 0
    });
    field.start(3);
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    assert_eq!(field.node(3).sh("pgrep -c glusterfsd").out, "0\n");
}

/// The others still run stock's daemon, and tell of the later version when they connect.
#[test]
fn a_node_that_missed_a_replacement_serves_no_former_brick_beside_stocks_daemons() {
    let field = stock_with_third_replaced();
    field.start(3);
    field.node(3).until("it says why", SETTLE, |it| {
        it.read("/var/log/glusterfs/glusterd.log")
            .contains("has a later version of a without this brick")
    });
    assert_eq!(field.node(3).sh("pgrep -c glusterfsd").out, "0\n");
}

/// A mount with the former volfile would see the first shard of each file alone.
#[test]
fn a_node_that_missed_sharding_hands_out_no_former_volfile_beside_stocks_daemons() {
    let field = stock();
    field.must(1, "volume create plain node3:/srv/b/plain force");
    field.must(1, "volume start plain");
    field.cut_power(3);
    for set in ["volume set a features.shard on", "volume set plain performance.quick-read off"] {
        field.until(set, SETTLE, |field| field.gluster(1, set).exit == 0);
    }
    let begun = Instant::now();
    field.start(3);
    let is_mounted = field.client.sh("umount /mnt/m; mount -t glusterfs node3:/a /mnt/m").exit == 0;
    if is_mounted {
        // Volfiles wait six seconds for the members, and stock's daemons call every three.
        assert_within(Duration::from_secs(6), begun.elapsed(), || "a member's call".into());
    }
    assert!(!is_mounted);
    let log = field.node(3).read("/var/log/glusterfs/glusterd.log");
    assert!(log.contains("has a later version of a with another features.shard"), "{log}");
    field.must_mount("mount -t glusterfs node3:/plain /mnt/m");
}

/// Adds limits to the list of a volume, the same ones on each node.
fn add_quota_limits(node: &Sandbox, volume: &str, count: usize) {
    let limits =
        format!("b''.join(hashlib.md5(b'%d' % n).digest() + bytes([1]) for n in range({count}))");
    let script = format!("import hashlib, sys; sys.stdout.buffer.write({limits})");
    must(node, &format!("python3 -c \"{script}\" >> /var/lib/glusterd/vols/{volume}/quota.conf"));
}

#[test]
fn a_site_with_latin1_in_its_files_comes_over() {
    let field = stock();
    field.must(1, "volume set a user.room $'B\\xfcro'");
    let (ran, writer) = (bricks(&field), Writer::begin(&field.client));
    for node in NODES {
        field.node(node).end("TERM");
        must(
            field.node(node),
            "f=/etc/glusterfs/glusterd.vol; { printf '# ge\\xe4ndert\\n'; cat $f; } > /run/vol && mount --bind /run/vol $f",
        );
    }
    field.each(&NODES, |node| field.start(node));
    is_one_pool(&field, &ran);
    assert!(field.must(2, "volume info a").contains("user.room: Büro"));
    refused(&field, "volume set a user.a 1 $'user.gr\\xf6sse' 2", "is not UTF-8");
    writer.end(&field.client);
}

/// `vi` has left its file among those of the bricks.
#[test]
fn files_that_were_edited_by_hand_come_over() {
    let field = stock();
    let (ran, writer) = (bricks(&field), Writer::begin(&field.client));
    let edit = "cd /var/lib/glusterd && printf '\\xff' > vols/a/bricks/.node1.swp && sed -i s/^hostname1/hostname2/ peers/* && \
        printf 'performance.io-thread-count=%s\\n' 7 9 >> vols/a/info";
    for node in NODES {
        field.node(node).end("TERM");
        must(field.node(node), edit);
    }
    field.each(&NODES, |node| field.start(node));
    is_one_pool(&field, &ran);
    field.must(1, "volume set a performance.io-thread-count 11");
    must(field.node(2), "grep -q 'thread-count 11' /var/lib/glusterd/vols/a/a.node2.srv-b-a.vol");
    writer.end(&field.client);
}

/// Its record fits only when it is compressed.
#[test]
fn a_volume_with_18000_quota_limits_comes_over() {
    let field = stock();
    field.must(1, "volume quota a enable");
    let (ran, writer) = (bricks(&field), Writer::begin(&field.client));
    for node in NODES {
        field.node(node).end("TERM");
        add_quota_limits(field.node(node), "a", 18_000);
    }
    let list = |node| field.node(node).sh("md5sum /var/lib/glusterd/vols/a/quota.conf").out;
    let before = list(1);
    field.each(&NODES, |node| field.start(node));
    is_one_pool(&field, &ran);
    assert_eq!(field.each(&NODES, list), [before.as_str(); 3]);
    writer.end(&field.client);
}

/// The first attempt has written the volume `a` when it meets the one that is too large.
#[test]
fn a_takeover_that_was_given_up_keeps_nothing_old() {
    let node = Sandbox::started(Kind::Stock);
    for line in [
        "create a node1:/srv/b/a force",
        "create z node1:/srv/b/z force",
        "start a",
        "quota a enable",
        "start z",
        "quota z enable",
    ] {
        node.must(&format!("volume {line}"));
    }
    node.end("TERM");
    add_quota_limits(&node, "z", 30_000);
    let ours = format!("{}/glusterd", our_folder());
    let start = |daemon: &str| must(&node, &format!("{daemon} --pid-file=/run/glusterd.pid"));
    start(&ours);
    node.until("changes are refused", SETTLE, |node| {
        node.sh("gluster volume set a user.mark 1").err.contains("'glusterd check' names")
    });
    must(&node, &format!("{ours} check 2>&1 | grep -q 'Volume z is too large'"));
    node.end("TERM");
    start("/usr/sbin/glusterd");
    node.must("volume set a user.mark since");
    node.must("volume quota a limit-usage / 1GB");
    node.must("volume quota z disable");
    node.end("TERM");
    start(&ours);
    node.until("it takes changes", SETTLE, |node| {
        node.sh("gluster volume set z user.mark 1").exit == 0
    });
    assert!(node.must("volume info a").contains("user.mark: since"));
    assert!(node.quota_limits("a").contains("1.0GB"));
}

/// Stock's daemons have changed a volume on both sides of a cut, to the same version, and are exchanged before they meet again.
#[test]
fn of_two_states_with_one_version_neither_takes_bricks_out_unasked() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    start_stock(&field);
    field.must(1, "volume create v node3:/srv/b/v force");
    let run =
        |node: usize, line: &str| field.until(line, SETTLE, |it| it.gluster(node, line).exit == 0);
    field.node(3).end("TERM");
    run(1, "volume set v performance.io-thread-count 8");
    field.each(&[1, 2], |node| field.node(node).end("TERM"));
    field.node(3).sh("/usr/sbin/glusterd --pid-file=/run/glusterd.pid");
    run(3, "volume add-brick v node3:/srv/b/more force");
    field.node(3).end("TERM");
    field.each(&[1, 2], |node| field.start(node));
    run(1, "volume set all cluster.server-quorum-ratio 60%");
    field.start(3);
    field.node(3).until("it asks", SETTLE, |it| {
        it.sh("glusterd coordinator keep").err.contains("takes node3:/srv/b/more out")
    });
    assert_eq!(field.node(3).sh("glusterd coordinator keep files --yes").out, "Done.\n");
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    assert!(field.must(1, "volume info v").contains("node3:/srv/b/more"));
}
