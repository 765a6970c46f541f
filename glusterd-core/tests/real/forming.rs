//! Nodes of one pool come together however they come: behind a closed port, one after the other
//! beside stock's daemons, told to begin alone, or after they have begun apart. The brick has the same
//! path on each node, and a client writes all the time.

use super::field::{Backend, Field, Plan, SETTLE};
use super::sandbox::assert_within;
use super::writer::Writer;
use std::time::{Duration, Instant};

const NODES: [usize; 3] = [1, 2, 3];
/// Commands that are refused do not wait for anybody.
const AT_ONCE: Duration = Duration::from_secs(10);

fn start_stock(field: &Field, node: usize) {
    let started = field.node(node).sh("/usr/sbin/glusterd --pid-file=/run/glusterd.pid");
    assert_eq!(started.exit, 0, "{started:?}");
}

fn stop(field: &Field) {
    field.each(&NODES, |node| field.node(node).end("TERM"));
}

/// A pool of stock's with a volume that a client writes to; `settings` are made before that.
fn stock(settings: &[&str]) -> (Field, Writer) {
    let field = Field::new(Plan::of(Backend::Local, 3));
    NODES.iter().for_each(|node| start_stock(&field, *node));
    for node in [2, 3] {
        field.must(1, &format!("peer probe node{node}"));
    }
    field.until("stock's are connected", SETTLE, |field| {
        NODES.into_iter().all(|node| field.connected(node) == 2)
    });
    field.must(1, "volume create a replica 3 node1:/srv/b/a node2:/srv/b/a node3:/srv/b/a");
    for setting in settings {
        field.must(1, &format!("volume set a {setting}"));
    }
    field.must(1, "volume start a");
    field.mount("a");
    let writer = Writer::begin(&field.client);
    (field, writer)
}

pub fn bricks(field: &Field) -> Vec<String> {
    field.each(&NODES, |node| field.node(node).sh("pgrep -x glusterfsd").out)
}

/// What is said when a change is refused; it comes soon.
fn refused(field: &Field, node: usize) -> String {
    let begun = Instant::now();
    let done = field.gluster(node, "volume set a user.refused yes");
    assert_ne!(done.exit, 0, "node{node}: {done:?}\n{}", field.logs());
    assert_within(AT_ONCE, begun.elapsed(), || format!("{done:?}"));
    done.err + done.out.as_str()
}

fn holds(field: &Field, nodes: &[usize], reason: &str) {
    for node in nodes {
        field.until("changes are refused with the reason", SETTLE, |field| {
            refused(field, *node).contains(reason)
        });
        assert!(field.must(*node, "volume info a").contains("Status: Started"));
    }
}

fn begin(field: &Field, node: usize) {
    let shown = field.node(node).sh("glusterd coordinator begin");
    assert!(shown.exit == 0 && shown.out.contains("--yes"), "{shown:?}");
    let done = field.node(node).sh("glusterd coordinator begin --yes");
    assert_eq!(done.exit, 0, "{done:?}\n{}", field.logs());
}

fn is_one_pool(field: &Field) {
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    for node in NODES {
        field.must(node, &format!("volume set a user.mark {node}"));
    }
}

#[test]
fn nobody_begins_alone_who_belongs_to_a_pool() {
    let (field, writer) = stock(&[]);
    let ran = bricks(&field);
    stop(&field);
    field.close_port(24007);
    field.each(&NODES, |node| field.start(node));
    holds(&field, &NODES, "does not answer at port 24007");
    // Opening the port is enough.
    field.heal();
    is_one_pool(&field);

    // Their stores are lost, and they are told to begin apart.
    stop(&field);
    field.each(&NODES, |node| field.node(node).sh("rm -r /var/lib/glusterd/coordination"));
    field.close_port(24007);
    field.each(&NODES, |node| field.start(node));
    holds(&field, &NODES, "does not answer at port 24007");
    NODES.iter().for_each(|node| begin(&field, *node));
    for node in NODES {
        field.must(node, &format!("volume set a user.from{node} 1"));
    }
    field.must(3, "volume create b node3:/srv/b/b");
    field.heal();
    let shown = field.node(2).sh("glusterd coordinator begin").out;
    assert!(shown.contains("volume a") && shown.contains("volume b"), "{shown}");
    begin(&field, 2);
    is_one_pool(&field);
    let info = field.must(1, "volume info");
    assert!(info.contains("user.from2: 1") && !info.contains("user.from1"), "{info}");
    assert!(info.contains("Volume Name: b"), "{info}");
    assert_eq!(bricks(&field), ran, "bricks run on\n{}", field.logs());
    writer.end(&field.client);
}

/// Without the option, sharded files would be read cut short.
#[test]
fn what_data_depend_on_is_not_given_up_when_nodes_come_together() {
    let (field, writer) = stock(&[]);
    stop(&field);
    field.close_port(24007);
    field.each(&NODES, |node| field.start(node));
    field.each(&NODES, |node| begin(&field, node));
    field.must(1, "volume set a features.shard on");
    field.must(3, "volume set a auth.reject 192.0.2.1");
    field.must(3, "volume set all cluster.server-quorum-ratio 30");
    field.heal();
    field.until("the others are found", SETTLE, |field| {
        let shown = field.node(2).sh("glusterd coordinator begin");
        (shown.out + shown.err.as_str()).matches("has begun apart from").count() == 2
    });
    let done = field.node(2).sh("glusterd coordinator begin --yes");
    assert!(done.exit != 0 && done.err.contains("changes features.shard"), "{done:?}");
    assert!(done.err.contains("only on node3: auth.reject=192.0.2.1"), "{done:?}");
    assert!(done.err.contains("changes cluster.server-quorum-ratio"), "{done:?}");

    field.must(2, "volume set a features.shard on");
    let done = field.node(2).sh("glusterd coordinator begin");
    assert!(!(done.out + done.err.as_str()).contains("features.shard"));
    let done = field.node(2).sh("glusterd coordinator begin --yes --force");
    assert_eq!(done.exit, 0, "{done:?}");
    is_one_pool(&field);
    assert!(field.must(1, "volume info a").contains("features.shard: on"));
    writer.end(&field.client);
}

/// Until then a node that has begun apart takes changes.
fn is_held_soon(field: &Field, node: usize) {
    field.until("it is held", SETTLE, |field| {
        let done = field.gluster(node, "volume set a user.apart 1");
        done.err.contains("and others have begun the pool apart from this node")
    });
}

#[test]
fn a_node_that_begins_beside_a_store_without_its_master_is_held_and_brought_back() {
    let (field, writer) = stock(&[]);
    let ran = bricks(&field);
    let exchange = |node: usize| {
        field.node(node).end("TERM");
        field.start(node);
    };
    [1, 2].into_iter().for_each(exchange);
    [1, 2].into_iter().for_each(|node| field.must_soon(node, "volume set a user.two 1"));
    let status = |node: usize| field.node(node).sh("glusterd coordinator status").out;
    let master = if status(1).contains("(node1:24007), leader") { 1 } else { 2 };
    field.cut_off_from_nodes(master);
    field.until("the store is missed", SETTLE, |_| status(3 - master).contains("Changes: refused"));
    exchange(3);
    let done = field.node(3).sh("glusterd coordinator begin --yes");
    assert!(done.exit != 0 && done.err.contains("force-new-quorum"), "{done:?}");
    let done = field.node(3).sh("glusterd coordinator begin --yes --force");
    assert_eq!(done.exit, 0, "{done:?}");
    field.must(3, "volume create b node3:/srv/b/b");
    field.heal();
    is_held_soon(&field, 3);
    begin(&field, master);
    is_one_pool(&field);
    let info = field.must(3, "volume info");
    assert!(info.contains("user.two") && info.contains("Volume Name: b"), "{info}");
    assert_eq!(bricks(&field), ran, "bricks run on\n{}", field.logs());
    writer.end(&field.client);
}

/// It cannot be told from a stranger who has taken the member's address.
#[test]
fn begin_gives_the_place_of_a_member_with_a_key_to_nobody() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create a replica 3 node{1,2,3}:/srv/b/a");
    field.must(1, "volume start a");
    field.mount("a");
    let (writer, ran) = (Writer::begin(&field.client), bricks(&field));
    let restart_without = |folder: &str| {
        field.node(3).end("TERM");
        assert_eq!(field.node(3).sh(&format!("rm -r /var/lib/glusterd/{folder}")).exit, 0);
        field.start(3);
    };
    field.agree(&NODES).unwrap();
    field.cut_off_from_nodes(3);
    restart_without("coordination");
    begin(&field, 3);
    field.must(3, "volume create b node3:/srv/b/b");
    field.until("node3 is missed", SETTLE, |field| field.connected(1) == 1);
    field.heal();
    let done = field.node(1).sh("glusterd coordinator begin --yes --force");
    assert!(done.exit != 0 && done.err.contains("'gluster peer probe node3' here"), "{done:?}");
    assert_eq!(field.must(1, "volume list").trim(), "a");
    is_held_soon(&field, 3);

    restart_without("coordination/local");
    field.must_soon(1, "peer probe node3");
    field.until("its files are compared", SETTLE, |field| {
        field.node(3).sh("glusterd coordinator keep files --yes");
        field.gluster(3, "volume set b user.back 1").exit == 0
    });
    is_one_pool(&field);
    assert_eq!(bricks(&field), ran, "bricks run on\n{}", field.logs());
    writer.end(&field.client);
}

/// The state of the node with the lowest uuid would count, unasked.
#[test]
fn a_node_that_lacks_a_volume_does_not_choose_between_two_states_of_it() {
    let (field, writer) = stock(&[]);
    field.must(2, "volume create b node{2,3}:/srv/b/b");
    stop(&field);
    assert_eq!(field.node(1).sh("rm -r /var/lib/glusterd/vols/b").exit, 0);
    field.close_port(24007);
    field.each(&NODES, |node| field.start(node));
    field.each(&NODES, |node| begin(&field, node));
    field.each(&[2, 3], |node| field.must(node, &format!("volume set b user.from{node} 1")));
    field.heal();
    field.until("the others are found", SETTLE, |field| {
        let shown = field.node(1).sh("glusterd coordinator begin");
        (shown.out + shown.err.as_str()).matches("has begun apart from").count() == 2
    });
    let done = field.node(1).sh("glusterd coordinator begin --yes");
    assert!(done.exit != 0 && done.err.contains("volume b: the others"), "{done:?}");
    begin(&field, 3);
    is_one_pool(&field);
    let info = field.must(1, "volume info b");
    assert!(info.contains("user.from3") && !info.contains("user.from2"), "{info}");
    writer.end(&field.client);
}

/// The former uuid comes first wherever members are listed.
#[test]
fn of_two_members_with_one_name_the_one_that_runs_is_probed_and_gets_bricks() {
    const FORMER: &str = "00000000-0000-4000-8000-000000000001";
    let field = Field::new(Plan::of(Backend::Local, 3));
    NODES.iter().for_each(|node| start_stock(&field, *node));
    field.must(1, "peer probe node2");
    field.must(1, "peer probe node3");
    field.until("stock's are connected", SETTLE, |field| {
        NODES.into_iter().all(|node| field.connected(node) == 2)
    });
    stop(&field);
    let twin = format!(
        "printf 'uuid={FORMER}\\nstate=3\\nhostname1=node3\\n' > /var/lib/glusterd/peers/{FORMER}"
    );
    field.each(&NODES, |node| assert_eq!(field.node(node).sh(&twin).exit, 0));
    field.each(&NODES, |node| field.start(node));
    let is_up = |field: &Field| {
        field.gluster(3, "volume set all cluster.localtime-logging disable").exit == 0
            && field.connected(1) == 2
    };
    field.until("the pool has begun", SETTLE, is_up);

    field.node(3).end("TERM");
    assert_eq!(field.node(3).sh("rm -r /var/lib/glusterd/coordination/local").exit, 0);
    field.until("its session has ended", SETTLE, |field| field.connected(1) == 1);
    field.start(3);
    field.until("it is back", SETTLE, |field| {
        let said = field.gluster(1, "peer probe node3");
        assert!(!said.err.contains(FORMER), "{said:?}");
        is_up(field)
    });

    let address = field.node(1).sh("getent ahostsv4 node3 | awk 'NR == 1 { printf $1 }'").out;
    field.must(1, &format!("volume create v {address}:/srv/b/v force"));
    field.must(1, &format!("peer detach {address} force"));
    assert!(!field.must(1, "pool list").contains(FORMER));
}

/// With server quorum, stock's daemons stop their bricks when they lose too many of their peers, and
/// so do ours.
#[test]
fn clients_do_not_notice_an_exchange_with_server_quorum() {
    let (field, writer) = stock(&["group virt"]);
    assert!(field.must(1, "volume info a").contains("cluster.server-quorum-type: server"));
    let ran = bricks(&field);
    let sees = |field: &Field, node: usize, peers: usize| {
        field
            .until("stock's daemon sees its peers", SETTLE, |field| field.connected(node) == peers);
    };
    field.node(2).end("TERM");
    field.start(2);
    holds(&field, &[2], "node1 runs the glusterd of GlusterFS");
    sees(&field, 1, 2);
    sees(&field, 3, 2);
    let text = refused(&field, 3);
    assert!(text.contains("Run the command there"), "{text}");
    assert!(!field.must(1, "volume info a").contains("user.refused"));
    for node in [1, 3] {
        field.node(node).end("TERM");
        field.start(node);
        if node == 1 {
            sees(&field, 3, 2);
        }
    }
    is_one_pool(&field);
    assert_eq!(bricks(&field), ran, "bricks run on\n{}", field.logs());
    // And back again.
    let order = [3, 1, 2];
    for (at, node) in order.into_iter().enumerate() {
        field.node(node).end("TERM");
        start_stock(&field, node);
        // Stock's daemons may not lose the next one before they have this one back.
        order[..=at].iter().for_each(|node| sees(&field, *node, 2));
    }
    assert_eq!(bricks(&field), ran, "bricks run on\n{}", field.logs());
    let (rounds, longest) = writer.end(&field.client);
    println!("{rounds} rounds, the longest {longest:?}");
}

/// All daemons are stopped by hand, one after the other, and started with another service.
#[test]
fn clients_do_not_notice_a_move_to_zookeeper_with_server_quorum() {
    let field = Field::new(Plan::of(Backend::ZooKeeper, 3));
    let settings = "/etc/glusterfs/glusterd.toml";
    let url = field.node(1).sh(&format!("sed -n 's/^url = \"\\(.*\\)\"/\\1/p' {settings}")).out;
    let use_url = |url: &str| {
        for node in NODES {
            let change = format!("sed -i 's|^url = .*|url = \"{url}\"|' {settings}");
            assert_eq!(field.node(node).sh(&change).exit, 0);
        }
    };
    use_url("local:");
    NODES.iter().for_each(|node| field.start(*node));
    for node in [2, 3] {
        field.must(1, &format!("peer probe node{node}"));
    }
    field.must(1, "volume create a replica 3 node1:/srv/b/a node2:/srv/b/a node3:/srv/b/a");
    field.must(1, "volume set a cluster.server-quorum-type server");
    field.must(1, "volume start a");
    field.mount("a");
    let writer = Writer::begin(&field.client);
    let ran = bricks(&field);
    field.await_masters();
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    let copied = field.node(3).sh(&format!("glusterd coordinator copy local: {}", url.trim()));
    assert_eq!(copied.exit, 0, "{copied:?}");
    use_url(url.trim());
    NODES.iter().for_each(|node| field.start(*node));
    is_one_pool(&field);
    assert_eq!(bricks(&field), ran, "bricks run on\n{}", field.logs());
    writer.end(&field.client);
}
