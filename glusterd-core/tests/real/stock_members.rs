//! A pool goes back to stock's daemon, nodes are detached and probed there, and ours is installed again with what it had left.

use super::arrival::{start_stock, with_volume};
use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::must;
use super::lost_records::change;
use super::sandbox::STOCK;
use super::writer::Writer;
use std::thread::sleep;
use std::time::Duration;

fn bricks(field: &Field, nodes: &[usize]) -> Vec<String> {
    field.each(nodes, |node| field.node(node).sh("pgrep -x glusterfsd | sort -n").out)
}

/// Of the `nodes`, the first `members` are a pool with the mounted volume `a` on `holders`, under server quorum. All run stock's daemon.
fn back_at_stock(backend: Backend, nodes: usize, members: usize, holders: &str) -> Field {
    let field = Field::pool(Plan { session_ttl_s: 4, ..Plan::of(backend, nodes) }, members);
    let copies = holders.split(',').count();
    field.must(1, &format!("volume create a replica {copies} node{{{holders}}}:/srv/b/a force"));
    field.must(1, "volume set a cluster.server-quorum-type server");
    field.must(1, "volume start a");
    field.agree(&Vec::from_iter(1..=members)).unwrap();
    field.all().for_each(|node| field.node(node).end("TERM"));
    field.all().for_each(|node| must(field.node(node), STOCK));
    field.until("stock's are connected", SETTLE, |field| {
        (1..=members).all(|node| field.connected(node) == members - 1)
    });
    field.mount("a");
    field
}

/// All are frozen first: one of stock's daemons ends its bricks at once when it sees too many others go.
fn install_ours(field: &Field, nodes: &[usize]) {
    field.each(nodes, |node| must(field.node(node), "kill -STOP $(cat /run/glusterd.pid)"));
    field.each(nodes, |node| {
        field.node(node).end("KILL");
        field.start(node);
    });
}

fn is_asked(field: &Field, node: usize, about: &str) {
    field
        .node(node)
        .until(about, SETTLE, |it| it.sh("glusterd coordinator keep 2>&1").out.contains(about));
}

/// The third node is dead, and a fourth one has taken its place.
#[test]
fn server_quorum_does_not_wait_for_a_node_that_stock_has_detached() {
    let field = back_at_stock(Backend::Etcd, 4, 3, "1,2,3");
    field.cut_power(3);
    let replace = "volume replace-brick a node3:/srv/b/a node4:/srv/b/a commit force";
    ["peer probe node4", replace, "peer detach node3 force"]
        .iter()
        .for_each(|it| change(&field, 1, it));
    [1, 2, 4].iter().for_each(|node| install_ours(&field, &[*node]));
    change(&field, 4, "volume set a user.mark 4");
    let ran = bricks(&field, &[1, 2]);
    assert!(ran.iter().all(|it| !it.is_empty()));
    field.cut_off(4);
    sleep(Duration::from_secs(45));
    assert_eq!(bricks(&field, &[1, 2]), ran, "{}", field.logs());
    field.must(1, "peer detach node3 force");
}

/// The built-in store still has the fourth node as removed, which has never heard of that.
#[test]
fn a_node_that_stock_has_probed_again_keeps_its_bricks() {
    let all = [1, 2, 3, 4];
    let field = Field::pool(Plan { session_ttl_s: 4, ..Plan::of(Backend::Local, 4) }, 4);
    field.must(1, "volume create a replica 3 node{1,2,3}:/srv/b/a force");
    field.must(1, "volume start a");
    field.agree(&all).unwrap();
    field.node(4).end("TERM");
    change(&field, 1, "peer detach node4 force");
    field.each(&[1, 2, 3], |node| field.node(node).end("TERM"));
    field.all().for_each(|node| must(field.node(node), STOCK));
    change(&field, 1, "peer probe node4");
    field.until("stock's are connected", SETTLE, |it| it.all().all(|node| it.connected(node) == 3));
    change(&field, 1, "volume create w node4:/srv/b/w force");
    change(&field, 1, "volume start w");
    field.mount("w");
    let (ran, writer) = (bricks(&field, &[4]), Writer::begin(&field.client));
    install_ours(&field, &[1, 2, 3]);
    change(&field, 1, "volume set a user.mark 1");
    install_ours(&field, &[4]);
    field.until("the fourth node takes changes", SETTLE, |field| {
        assert_eq!(bricks(field, &[4]), ran, "{}", field.logs());
        field.gluster(4, "volume set w user.mark 4").exit == 0
    });
    field.agree(&all).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    writer.end(&field.client);
}

/// Two machines that are long gone are in the files as `Peer Rejected` and `Accepted peer request`. The last start is without etcd.
#[test]
fn server_quorum_does_not_wait_for_peers_that_stock_did_not_count() {
    let field = Field::new(Plan { session_ttl_s: 4, ..Plan::of(Backend::Etcd, 3) });
    start_stock(&field);
    with_volume(&field);
    field.must(1, "volume set a cluster.server-quorum-type server");
    let leftovers = "for state in 4 6; do id=00000000-0000-4000-8000-00000000000$state; \
        printf 'uuid=%s\\nstate=%s\\nhostname1=client\\n' $id $state > /var/lib/glusterd/peers/$id; done";
    field.all().for_each(|node| must(field.node(node), leftovers));
    let ran = bricks(&field, &[1, 2]);
    install_ours(&field, &[1, 2, 3]);
    change(&field, 1, "volume set a user.mark 1");
    field.cut_power(3);
    field.cut_off_service();
    field.node(1).end("TERM");
    field.start(1);
    sleep(Duration::from_secs(55));
    assert_eq!(bricks(&field, &[1, 2]), ran, "{}", field.logs());

    // Back at stock's daemon, two nodes are a quorum as before.
    [1, 2].iter().for_each(|node| field.cut_power(*node));
    [1, 2].iter().for_each(|node| must(field.node(*node), STOCK));
    // A brick is two processes until it has loaded its volfile.
    let is_started =
        r#"pid=$(pgrep -x glusterfsd) && [ "$pid" = "$(cat /run/gluster/vols/a/*.pid)" ]"#;
    field.until("stock's start their bricks", SETTLE, |field| {
        [1, 2].iter().all(|node| field.node(*node).sh(is_started).exit == 0)
    });
    let ran = bricks(&field, &[1, 2]);
    sleep(Duration::from_secs(10));
    assert_eq!(bricks(&field, &[1, 2]), ran);
}

/// The third node has no brick, was rejected, and is off while the others run this daemon.
#[test]
fn stock_takes_up_a_peer_again_that_had_no_vote() {
    let field = Field::new(Plan::of(Backend::Etcd, 3));
    start_stock(&field);
    field.all().for_each(|node| field.node(node).end("TERM"));
    let reject = "cd /var/lib/glusterd/peers && sed -i s/^state=3/state=6/ $(grep -l =node3 *)";
    [1, 2].iter().for_each(|node| must(field.node(*node), reject));
    field.each(&[1, 2], |node| field.start(node));
    for node in [1, 2] {
        field.node(node).until("its file is written", SETTLE, |it| {
            it.sh("grep -q state=6 /var/lib/glusterd/peers/*").exit != 0
        });
    }
    [1, 2].iter().for_each(|node| field.node(*node).end("TERM"));
    field.all().for_each(|node| must(field.node(node), STOCK));
    field.until("all are members", SETTLE, |field| {
        field.all().all(|node| {
            field.must(node, "peer status").matches("Peer in Cluster (Connected)").count() == 2
        })
    });
}

/// The built-in store still has the second node's last session.
#[test]
fn a_pool_that_stock_has_shrunk_to_one_node_keeps_its_brick() {
    let field = back_at_stock(Backend::Local, 2, 2, "1,2");
    change(&field, 1, "volume remove-brick a replica 1 node2:/srv/b/a force");
    change(&field, 1, "peer detach node2");
    field.cut_off(2);
    let (ran, writer) = (bricks(&field, &[1]), Writer::begin(&field.client));
    install_ours(&field, &[1]);
    sleep(Duration::from_secs(40));
    assert_eq!(bricks(&field, &[1]), ran, "{}", field.logs());
    writer.end(&field.client);
}

/// The nodes `apart` were detached, and have made a volume called `own`. They are asked, and then detached once more; one that waits
/// for another is restarted meanwhile.
fn check_apart(backend: Backend, apart: &[usize], own: &str) {
    let nodes = 2 + apart.len();
    let field = back_at_stock(backend, nodes, nodes, "1,2");
    apart.iter().for_each(|node| change(&field, 1, &format!("peer detach node{node}")));
    apart[1..].iter().for_each(|node| change(&field, 3, &format!("peer probe node{node}")));
    let places = String::from_iter(apart.iter().map(|node| format!(" node{node}:/srv/b/a")));
    change(&field, 3, &format!("volume create {own}{places} force"));
    change(&field, 3, &format!("volume start {own}"));
    let all = Vec::from_iter(field.all());
    let (ran, writer) = (bricks(&field, &all), Writer::begin(&field.client));
    install_ours(&field, &all);
    apart.iter().for_each(|node| is_asked(&field, *node, "lets both go on apart"));
    for node in apart {
        change(&field, 1, &format!("peer detach node{node} force"));
        if apart.last() != Some(node) {
            is_asked(&field, *node, "in another pool");
            field.node(*node).end("TERM");
            field.start(*node);
        }
    }
    change(&field, 1, "volume set a user.mark 1");
    change(&field, 3, &format!("volume set {own} user.mark 3"));
    for (members, volume, brick) in [(&[1, 2][..], "a", "node2:"), (apart, own, "node3:")] {
        field.agree(members).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
        assert_eq!(field.must(members[0], "volume list"), format!("{volume}\n"));
        assert!(field.must(members[0], "volume info").contains(brick));
    }
    assert_eq!(bricks(&field, &all), ran);
    writer.end(&field.client);
}

#[test]
fn detached_nodes_that_have_formed_a_pool_delete_no_volume() {
    check_apart(Backend::Etcd, &[3, 4], "w");
}

#[test]
fn a_detached_nodes_volume_does_not_replace_one_of_its_name() {
    check_apart(Backend::Local, &[3], "a");
}

/// The third node was detached, and has made a pool with the fourth one. It is to be a member of the first pool again.
#[test]
fn volumes_that_keep_service_has_left_out_stay_out_after_a_restart() {
    let field = back_at_stock(Backend::Etcd, 4, 3, "1,2");
    change(&field, 1, "peer detach node3");
    ["peer probe node4", "volume create w node4:/srv/b/w force", "volume start w"]
        .iter()
        .for_each(|it| change(&field, 3, it));
    field.cut_power(4);
    install_ours(&field, &[1, 2, 3]);
    is_asked(&field, 3, "keep service");
    must(field.node(3), "glusterd coordinator keep service --yes --force");
    field.agree(&[1, 2, 3]).unwrap();
    field.node(3).end("TERM");
    field.start(3);
    change(&field, 3, "volume set a user.mark 3");
    assert_eq!(field.must(1, "volume list"), "a\n");
}

/// The third node has gone into a pool with the fourth one, where a volume has the name of the former pool's.
fn with_node_in_other_pool(backend: Backend) -> Field {
    let field = back_at_stock(backend, 4, 3, "1,2");
    change(&field, 1, "peer detach node3");
    let create = "volume create a node{3,4}:/srv/b/a force";
    ["peer probe node3", create, "volume start a"].iter().for_each(|it| change(&field, 4, it));
    install_ours(&field, &[1, 2]);
    change(&field, 1, "volume set a user.mark 1");
    field
}

fn other_pool_works(field: &Field, ran: &[String]) {
    change(field, 3, "volume set a user.mark 3");
    field.agree(&[3, 4]).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    assert!(field.must(3, "volume info a").contains("node3:/srv/b/a"));
    assert_eq!(bricks(field, &[3, 4]), ran);
    assert!(field.must(1, "volume info a").contains("user.mark: 1"));
}

/// The log of the former pool advises the detach.
fn check_detach_first(backend: Backend) {
    let field = with_node_in_other_pool(backend);
    let ran = bricks(&field, &[3, 4]);
    let ratio = "all cluster.server-quorum-ratio";
    for (node, percent) in [(1, 51), (1, 52), (1, 53), (4, 47)] {
        change(&field, node, &format!("volume set {ratio} {percent}%"));
    }
    change(&field, 1, "peer detach node3 force");
    install_ours(&field, &[3]);
    install_ours(&field, &[4]);
    other_pool_works(&field, &ran);
    assert!(field.must(4, &format!("volume get {ratio}")).contains("47%"));
}

#[test]
fn a_node_that_is_detached_from_the_built_in_store_keeps_its_new_pool() {
    check_detach_first(Backend::Local);
}

#[test]
fn a_node_that_is_detached_in_etcd_keeps_its_new_pool() {
    check_detach_first(Backend::Etcd);
}

#[test]
fn a_detach_takes_no_node_out_of_the_pool_that_has_claimed_it() {
    let field = with_node_in_other_pool(Backend::Etcd);
    let ran = bricks(&field, &[3, 4]);
    install_ours(&field, &[4]);
    is_asked(&field, 4, "keep files");
    must(field.node(4), "glusterd coordinator keep files --yes --force");
    field.must(1, "peer detach node3 force");
    install_ours(&field, &[3]);
    other_pool_works(&field, &ran);
}
