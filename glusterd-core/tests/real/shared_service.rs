//! With etcd or ZooKeeper a node's session says nothing of the other nodes: it may use another server than they do, be cut off from
//! them, or have missed that it was detached or that the pool has moved.

use super::arrival::{bricks, is_one_pool, start_stock, with_volume};
use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::must;
use super::lost_records::change;
use super::lost_settings::{choose, holds, named};
use super::network::hold;
use super::sandbox::STOCK;
use super::writer::Writer;
use std::thread::sleep;
use std::time::Duration;

const NODES: [usize; 3] = [1, 2, 3];

fn pool(backend: Backend) -> Field {
    let field = Field::pool(Plan { session_ttl_s: 4, ..Plan::of(backend, 3) }, 3);
    with_volume(&field);
    field
}

/// Starts an etcd that knows of no other one, beside the field's. Returns its URL.
fn second_etcd(field: &Field) -> String {
    let run = "setsid etcd --data-dir /run/second --listen-client-urls http://0.0.0.0:3379 \
               --advertise-client-urls http://0.0.0.0:3379 --listen-peer-urls http://127.0.0.1:3380 > /dev/null 2>&1 &";
    let center = field.center.as_ref().unwrap();
    must(center, run);
    center.until("it answers", SETTLE, |it| it.sh("curl -sf 127.0.0.1:3379/health").exit == 0);
    named(field).replace(":2379", ":3379")
}

/// Stock's daemons have made a pool. The third node's settings name another etcd; returns the URL that the others have.
fn stock_beside_two_services() -> (Field, String) {
    let field = Field::new(Plan::of(Backend::Etcd, 3));
    start_stock(&field);
    with_volume(&field);
    choose(&field, &[3], &second_etcd(&field));
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    let url = named(&field);
    (field, url)
}

fn bring_third_over(field: &Field, url: &str) {
    field.node(3).end("TERM");
    choose(field, &[3], url);
    field.start(3);
}

#[test]
fn a_takeover_does_not_begin_in_a_second_service() {
    let (field, url) = stock_beside_two_services();
    let (ran, writer) = (bricks(&field), Writer::begin(&field.client));
    field.each(&[1, 2], |node| field.start(node));
    change(&field, 1, "volume set a user.first 1");
    field.start(3);
    holds(&field, 3, &["keeps the pool in another coordination service", "one cluster"]);
    field.must(2, "volume set a user.second 2");
    bring_third_over(&field, &url);
    is_one_pool(&field, &ran);
    writer.end(&field.client);
}

#[test]
fn takeovers_in_two_services_stop_when_they_find_each_other() {
    let (field, url) = stock_beside_two_services();
    let (ran, writer) = (bricks(&field), Writer::begin(&field.client));
    field.cut_off_from_nodes(3);
    field.each(&NODES, |node| field.start(node));
    field.heal();
    for node in [1, 3] {
        field.until("changes are refused", SETTLE, |field| {
            field.gluster(node, "volume start a").err.contains("two coordination services")
        });
    }
    bring_third_over(&field, &url);
    change(&field, 1, "volume set a user.first 1");
    is_one_pool(&field, &ran);
    writer.end(&field.client);
}

/// The third node has no brick of the mounted volume, and decides between the two copies.
fn with_server_quorum() -> Field {
    let field = Field::pool(Plan { session_ttl_s: 4, ..Plan::of(Backend::Etcd, 3) }, 3);
    field.must(1, "volume create q replica 2 node{1,2}:/srv/b/q force");
    field.must(1, "volume set q cluster.server-quorum-type server");
    field.must(1, "volume start q");
    field.mount("q");
    field
}

#[test]
fn server_quorum_ends_a_brick_that_is_cut_off_from_the_nodes_alone() {
    let field = with_server_quorum();
    let (ran, writer) = (bricks(&field), Writer::begin(&field.client));
    field.close_port(24007);
    sleep(Duration::from_secs(45));
    assert_eq!(bricks(&field), ran, "the bricks reach each other\n{}", field.logs());
    field.heal();

    field.cut_off_from_nodes(2);
    field.until("the minority's brick ends", SETTLE, |field| bricks(field)[1].is_empty());
    sleep(Duration::from_secs(10));
    assert_eq!(bricks(&field), [ran[0].as_str(), "", ""], "{}", field.logs());
    assert_eq!(field.connected(1), 2, "it has its session");
    field.heal();
    field.until("it is back", SETTLE, |field| !bricks(field)[1].is_empty());
    assert_eq!(bricks(&field)[0], ran[0]);
    writer.end(&field.client);
}

/// The first node loses etcd during the partition, and its brick runs on beside the third node.
#[test]
fn a_brick_that_is_cut_off_stays_down_when_the_other_copys_node_loses_its_session() {
    let field = with_server_quorum();
    let ran = bricks(&field);
    field.cut_off_from_nodes(2);
    field.until("the minority's brick ends", SETTLE, |field| bricks(field)[1].is_empty());
    field.close_port_from(1, 2379);
    field.until("the session ends", SETTLE, |field| field.connected(2) == 1);
    sleep(Duration::from_secs(15));
    assert_eq!(bricks(&field), [ran[0].as_str(), "", ""], "{}", field.logs());
    field.heal();
    field.until("it is back", SETTLE, |field| !bricks(field)[1].is_empty());
}

const TAKE_PORTS: &str = "
import threading
held, targets = [], [('node1', 24007), ('node3', 24007), ('node1', port_of('node1', '/srv/b/q'))]
def take():
    while True:
        for host, port in targets:
            try:
                held.append(connect(host, port=port))
            except OSError:
                time.sleep(0.002)
threading.Thread(target=take, daemon=True).start()
";

/// The range of ports is narrowed, so that it takes few connections.
#[test]
fn a_user_who_takes_the_ports_towards_the_members_ends_no_brick() {
    let field = with_server_quorum();
    let ran = bricks(&field);
    must(field.node(2), "echo 40000 40099 > /proc/sys/net/ipv4/ip_local_port_range");
    hold(field.node(2), TAKE_PORTS);
    sleep(Duration::from_secs(50));
    assert_eq!(bricks(&field), ran, "{}", field.logs());
}

#[test]
fn a_node_that_is_cut_off_does_not_note_a_new_copy_on_its_own_one_alone() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create a replica 2 node{1,2}:/srv/b/a force");
    field.must(1, "volume start a");
    field.cut_off_from_nodes(2);
    let add = "volume add-brick a replica 3 node3:/srv/b/a force";
    let told = field.gluster(2, add);
    assert!(told.exit != 0 && told.err.contains("does not reach it"), "{told:?}");
    field.heal();
    change(&field, 2, add);
}

#[test]
fn a_daemon_that_ran_during_a_move_changes_nothing_in_the_former_service() {
    let field = pool(Backend::Etcd);
    let (url, ran, writer) = (named(&field), bricks(&field), Writer::begin(&field.client));
    field.close_port_from(3, 2379);
    field.each(&[1, 2], |node| field.node(node).end("TERM"));
    let copy = format!("glusterd coordinator copy {url} local:");
    field.node(1).until(&copy, SETTLE, |it| it.sh(&copy).exit == 0);
    field.heal();
    holds(&field, 3, &["has moved to local: while this daemon ran"]);
    choose(&field, &[1, 2], "local:");
    field.each(&[1, 2], |node| field.start(node));
    change(&field, 2, "volume set a user.moved 1");
    bring_third_over(&field, "local:");
    is_one_pool(&field, &ran);
    writer.end(&field.client);
}

/// The first node has missed a change, and is the one at which the move is given up.
#[test]
fn a_move_that_is_given_up_holds_no_other_node() {
    let field = pool(Backend::Etcd);
    let (url, ran) = (named(&field), bricks(&field));
    field.node(1).end("TERM");
    change(&field, 2, "volume set a user.missed 1");
    field.each(&[2, 3], |node| field.node(node).end("TERM"));
    must(field.node(2), &format!("glusterd coordinator copy {url} {}", second_etcd(&field)));
    field.start(1);
    must(field.node(1), "glusterd coordinator keep service --yes --force");
    change(&field, 1, "volume set a user.later 1");
    field.each(&[2, 3], |node| field.start(node));
    is_one_pool(&field, &ran);
}

fn replace_and_detach_third(field: &Field) {
    change(field, 1, "volume replace-brick a node3:/srv/b/a node1:/srv/b/new commit force");
    field.must(1, "peer detach node3 force");
}

fn third_is_alone(field: &Field) {
    field.until("it has no volume and no brick", SETTLE, |field| {
        field.gluster(3, "volume list").err.contains("No volumes") && bricks(field)[2].is_empty()
    });
    assert!(field.must(3, "peer status").contains("Number of Peers: 0"));
    field.must(1, "peer probe node3");
}

#[test]
fn a_node_that_was_detached_while_it_was_cut_off_gives_its_volumes_up() {
    let field = pool(Backend::ZooKeeper);
    let writer = Writer::begin(&field.client);
    field.node(3).sh("pkill -STOP -x glusterd; pkill -STOP -x glusterfsd");
    field.cut_off(3);
    field.until("it is away", SETTLE, |field| field.connected(1) == 1);
    replace_and_detach_third(&field);
    field.heal();
    field.node(3).sh("pkill -CONT -x glusterfsd; pkill -CONT -x glusterd");
    third_is_alone(&field);
    writer.end(&field.client);
}

#[test]
fn a_node_that_was_detached_while_it_was_off_does_not_follow_a_move() {
    let field = pool(Backend::Etcd);
    let (url, second) = (named(&field), second_etcd(&field));
    field.cut_power(3);
    replace_and_detach_third(&field);
    field.each(&[1, 2], |node| field.node(node).end("TERM"));
    must(field.node(1), &format!("glusterd coordinator copy {url} {second}"));
    choose(&field, &NODES, &second);
    field.each(&NODES, |node| field.start(node));
    third_is_alone(&field);
    assert_eq!(field.must(1, "volume list"), "a\n");
}

/// The service that the pool returns to has had the third node as a member. The second node misses the detach as well.
#[test]
fn a_node_that_was_detached_in_another_service_is_no_member_after_the_move_back() {
    move_back_without_third(|from, to| format!("glusterd coordinator copy --replace {from} {to}"));
}

#[test]
fn a_node_that_was_detached_in_another_service_is_no_member_after_a_restore_into_the_former() {
    move_back_without_third(|from, to| {
        format!(
            "rm -f /run/dump && glusterd coordinator dump {from} /run/dump && glusterd coordinator restore --replace --force /run/dump {to}"
        )
    });
}

/// `way_back`: the command for it, given both URLs.
fn move_back_without_third(way_back: fn(&str, &str) -> String) {
    let field = pool(Backend::Etcd);
    let (url, second) = (named(&field), second_etcd(&field));
    let relocate = |command: &str, to: &str| {
        field.node(1).end("TERM");
        must(field.node(1), command);
        choose(&field, &[1, 2], to);
        field.each(&[1, 2], |node| field.start(node));
    };
    field.cut_power(3);
    change(&field, 1, "volume replace-brick a node3:/srv/b/a node1:/srv/b/new commit force");
    field.node(2).end("TERM");
    relocate(&format!("glusterd coordinator copy {url} {second}"), &second);
    change(&field, 2, "volume set a user.there 1");
    field.node(2).end("TERM");
    field.must(1, "peer detach node3 force");
    relocate(&way_back(&second, &url), &url);
    change(&field, 2, "volume set a user.back 1");
    assert!(field.must(1, "peer status").contains("Number of Peers: 1"));
    field.start(3);
    third_is_alone(&field);
}

#[test]
fn a_folder_that_is_deleted_in_zookeeper_is_named() {
    let field = pool(Backend::ZooKeeper);
    let (ran, writer) = (bricks(&field), Writer::begin(&field.client));
    let on_folder = |verb: &str| {
        field.node(1).sh(&format!(
            "java -cp /usr/share/java/zookeeper.jar:/usr/share/java/commons-cli.jar org.apache.zookeeper.ZooKeeperMain \
             -server {}:2181 {verb} /gluster/-/answers",
            field.service_address()
        ))
    };
    // The deletion fails if a key comes or goes meanwhile, and its exit status does not always say so.
    field.until("the folder is gone", SETTLE, |_| {
        on_folder("deleteall");
        on_folder("stat").err.contains("Node does not exist")
    });
    for node in NODES {
        field.node(node).until("it says so", SETTLE, |it| {
            it.sh("glusterd coordinator status").out.contains("answers was deleted in ZooKeeper")
        });
    }
    holds(&field, 2, &["Restart glusterd on all nodes"]);
    field.each(&NODES, |node| field.node(node).end("TERM"));
    field.each(&NODES, |node| field.start(node));
    is_one_pool(&field, &ran);
    writer.end(&field.client);
}

/// The third node reaches the service alone, and answers all requests by that.
#[test]
fn bricks_that_mounts_cannot_reach_are_not_relied_on() {
    let field = pool(Backend::Etcd);
    field.must(1, "volume create two replica 2 node{1,3}:/srv/b/two force");
    field.must(1, "volume start two");
    field.cut_off_from_nodes(3);
    field.cut_off_from_client(3);
    // It writes to a file that all copies have, so that no name is missing on the third one.
    let remount =
        "umount -l /mnt/m && mount -t glusterfs node1:/a /mnt/m && echo x >> /mnt/m/probe";
    must(&field.client, remount);
    field.until("the third brick has lost the mount", SETTLE, |field| {
        !field.must(3, "volume status a node3:/srv/b/a clients").contains("10.9.200.")
    });
    for (line, part) in [
        ("reset-brick a node2:/srv/b/a start", "have no connection to another brick"),
        (
            "replace-brick a node2:/srv/b/a node2:/srv/b/new commit force",
            "have no connection to another brick",
        ),
        ("add-brick a node{1,2,3}:/srv/b/more", "Host node3 not connected"),
        ("add-brick two replica 3 node2:/srv/b/two", "Host node3 not connected"),
    ] {
        let told = field.gluster(1, &format!("volume {line}"));
        assert!(told.exit != 0 && told.err.contains(part), "{line}: {told:?}");
    }
    must(&field.client, "echo x >> /mnt/m/probe");
}

/// Of two copies the first one makes the quorum.
#[test]
fn no_copy_is_removed_that_mounts_need_beside_one_that_they_cannot_reach() {
    let field = pool(Backend::Etcd);
    field.must(1, "volume set a cluster.quorum-type auto");
    field.cut_off_from_client(1);
    must(
        &field.client,
        "umount -l /mnt/m && mount -t glusterfs node2:/a /mnt/m && echo x >> /mnt/m/probe",
    );
    field.until("the first brick has lost the mount", SETTLE, |field| {
        !field.must(1, "volume status a node1:/srv/b/a clients").contains("10.9.200.")
    });
    let told = field.gluster(2, "volume remove-brick a replica 2 node3:/srv/b/a force");
    assert!(told.exit != 0 && told.err.contains("no connection to one of them"), "{told:?}");
    must(&field.client, "echo x >> /mnt/m/probe");
    field.must(2, "volume remove-brick a replica 2 node1:/srv/b/a force");
    must(&field.client, "echo x >> /mnt/m/probe");
}

#[test]
fn a_node_with_a_brick_of_the_service_is_not_detached_unasked() {
    let field = Field::pool(Plan::of(Backend::Gluster, 4), 4);
    let told = field.gluster(1, "peer detach node2");
    assert!(told.exit != 0 && told.err.contains("brick of the coordination service"), "{told:?}");
    let replaced = field.node(1).sh("glusterd node replace node2 node4 --yes 2>&1").out;
    assert!(replaced.contains("brick of the coordination service"), "{replaced}");
    assert_eq!(field.connected(1), 3);
    field.node(3).end("TERM");
    field.until("it is away", SETTLE, |field| field.connected(1) == 2);
    let replaced = field.node(1).sh("glusterd node replace node3 node4 --yes 2>&1").out;
    assert!(replaced.contains("brick of the coordination service"), "{replaced}");
    field.start(3);
    change(&field, 1, "peer detach node4");
    change(&field, 1, "peer detach node2 force");
}

/// The pool notes each volume and snapshot that it has taken over, also after its deletion. A change has room for 100 records.
#[test]
fn a_node_that_has_taken_over_many_volumes_can_be_probed_once_they_are_deleted() {
    let field = Field::new(Plan::of(Backend::Etcd, 2));
    let each = |line: &str| {
        format!("for n in $(seq 100); do gluster --mode=script volume {line} || exit; done")
    };
    must(field.node(2), STOCK);
    must(field.node(2), &each("create v$n node2:/srv/b/v$n force"));
    field.node(2).end("TERM");
    field.each(&[1, 2], |node| field.start(node));
    field.await_other_service();
    must(field.node(2), &each("delete v$n"));
    field.must(1, "peer probe node2");
}
