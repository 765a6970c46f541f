//! Links between distant sites, narrow ones, and a name service that answers late.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::must;
use super::forming::bricks;
use super::lost_settings::named;
use super::one_way::{leader, under_server_quorum};
use super::sandbox::Sandbox;
use super::writer::Writer;
use std::time::Duration;

fn await_change(field: &Field, node: usize, mark: &str) {
    let set = format!("volume set v user.mark {mark}");
    field.until(&set, SETTLE, |field| field.gluster(node, &set).exit == 0);
}

#[test]
fn masters_on_three_continents_take_changes_and_replace_their_leader() {
    let field = under_server_quorum(Backend::Local);
    let (lost, ran, writer) = (leader(&field), bricks(&field), Writer::begin(&field.client));
    field.delay(&[(1, 2), (1, 3), (2, 3)], Duration::from_millis(300));
    await_change(&field, lost, "far");
    field.kill(lost);
    await_change(&field, lost % 3 + 1, "without");
    // Its session does not end while elections go on.
    field.until("it is away", SETTLE, |field| field.connected(lost % 3 + 1) == 1);
    field.start(lost);
    await_change(&field, lost, "back");
    assert_eq!(bricks(&field), ran);
    writer.end(&field.client);
}

#[test]
fn a_leader_behind_a_congested_link_is_replaced() {
    let field = under_server_quorum(Backend::Local);
    let (slow, writer) = (leader(&field), Writer::begin(&field.client));
    let others = [slow % 3 + 1, (slow + 1) % 3 + 1];
    field.delay(&others.map(|other| (slow, other)), Duration::from_millis(1200));
    field.until("another one leads", SETTLE, |field| leader(field) != slow);
    await_change(&field, others[0], "near");
    writer.end(&field.client);
}

/// In a second, for a node that needs the records.
const NARROW_KILOBITS: u32 = 512;
/// The same for a master, which needs the log. That is some times as long.
const MASTER_KILOBITS: u32 = 1536;

/// Adds about a megabyte of records, and at last the volume `last`.
fn grow(field: &Field) {
    let done = field.node(1).sh(
        "set -e; for n in {1..40}; do
           gluster --mode=script volume create v$n node1:/srv/b/v$n force
           gluster --mode=script volume set v$n $(for key in {1..24}; do echo user.$key $(printf %01000d $key); done)
         done; gluster --mode=script volume create last node1:/srv/b/last force",
    );
    assert_eq!(done.exit, 0, "{done:?}");
}

fn await_caught_up(field: &Field, node: usize) {
    let set = "volume set last user.mark here";
    field.until(set, SETTLE, |field| field.gluster(node, set).exit == 0);
    assert_eq!(field.must(node, "volume list").lines().filter(|it| *it != "mounted").count(), 41);
    field.until("it is connected", SETTLE, |field| field.connected(1) == field.all().count() - 1);
}

/// The records and their history take longer than other reads may.
fn check_all_is_read(field: &Field, node: usize) {
    // `dump` asks for this too. The daemon's later requests would wait behind the records, if it read them for it.
    field.until("the status names the pool", SETTLE, |field| {
        field.node(node).sh("glusterd coordinator status").out.contains("Pools:")
    });
    must(field.node(node), &format!("glusterd coordinator dump {} /run/dump", named(field)));
    let history = field.node(node).sh("glusterd history last");
    assert!(history.out.contains("user.mark"), "{history:?}\n{}", field.logs());
}

/// The last node's daemon comes back, while a mount writes to its brick over the same link.
fn check_node_catches_up_behind_a_narrow_link(
    backend: Backend,
    nodes: usize,
    kilobits: u32,
) -> Field {
    let field = Field::pool(Plan::of(backend, nodes), nodes);
    field.must(
        1,
        &format!("volume create mounted replica {nodes} node{{1..{nodes}}}:/srv/b/mounted force"),
    );
    field.must(1, "volume start mounted");
    field.mount("mounted");
    let writer = Writer::begin(&field.client);
    field.kill(nodes);
    grow(&field);
    field.narrow(nodes, kilobits);
    field.start(nodes);
    await_caught_up(&field, nodes);
    writer.end(&field.client);
    field
}

#[test]
fn a_master_catches_up_behind_a_narrow_link() {
    let field = check_node_catches_up_behind_a_narrow_link(Backend::Local, 3, MASTER_KILOBITS);
    // Its daemon may have used another master. The quorum needs its own copy now.
    field.kill(2);
    let set = "volume set last user.mark again";
    field.until(set, SETTLE, |field| field.gluster(1, set).exit == 0);
}

#[test]
fn a_client_catches_up_behind_a_narrow_link() {
    check_node_catches_up_behind_a_narrow_link(Backend::Local, 4, NARROW_KILOBITS);
}

#[test]
fn a_node_catches_up_with_etcd_behind_a_narrow_link() {
    let field = check_node_catches_up_behind_a_narrow_link(Backend::Etcd, 2, NARROW_KILOBITS);
    // To know who has that name, it need not read the whole pool again.
    field.must(2, "peer probe other1");
    check_all_is_read(&field, 2);
}

#[test]
fn a_node_catches_up_with_zookeeper_behind_a_narrow_link() {
    let field = check_node_catches_up_behind_a_narrow_link(Backend::ZooKeeper, 2, NARROW_KILOBITS);
    // To know who has that name, it need not read the whole pool again.
    field.must(2, "peer probe other1");
    check_all_is_read(&field, 2);
}

#[test]
fn a_node_joins_behind_a_narrow_link() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 2);
    grow(&field);
    field.narrow(3, NARROW_KILOBITS);
    field.must(1, "peer probe node3");
    await_caught_up(&field, 3);
    field.await_masters();
}

/// Answers from the machine's former file of hosts, each question after `sys.argv[1]` seconds.
const NAME_SERVER: &str = r"
import os, socket, sys, threading
known = {name: line.split()[0] for line in open('/run/hosts') for name in line.split()[1:]}
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(('127.0.0.1', 53))
if os.fork(): sys.exit()
os.setsid()
while True:
    asked, caller = server.recvfrom(512)
    end = asked.index(0, 12) + 5
    address = asked[end - 3] == 1 and known.get(asked[13:end - 5].decode())
    record = bytes.fromhex('c00c 0001 0001 00000000 0004') + socket.inet_aton(address) if address else b''
    answer = asked[:2] + bytes([0x81, 0x80, 0, 1, 0, bool(address), 0, 0, 0, 0]) + asked[12:end] + record
    threading.Timer(float(sys.argv[1]), server.sendto, [answer, caller]).start()
";

/// From now on each lookup of another machine's name takes so long, as when the first name server is dead.
pub fn slow_down_names(machine: &Sandbox, seconds: u32) {
    std::fs::write(machine.path("/run/names.py"), NAME_SERVER).unwrap();
    must(
        machine,
        &format!(
            "set -e; /usr/bin/python3 /run/names.py {seconds} > /dev/null 2>&1
             own=$(grep -w -e localhost -e $(hostname) /run/hosts); echo \"$own\" > /run/hosts
             printf 'nameserver 127.0.0.1\\noptions timeout:20\\n' > /run/resolv.conf; mount --bind /run/resolv.conf /etc/resolv.conf"
        ),
    );
}

fn check_service_is_reached_by_name(backend: Backend) {
    let field = Field::new(Plan::of(backend, 1));
    let node = field.node(1);
    must(
        node,
        &format!("sed -i s/{}/center/ /etc/glusterfs/glusterd.toml", field.service_address()),
    );
    slow_down_names(node, 6);
    field.start(1);
    let create = "volume create v node1:/srv/b/v force";
    field.until(create, SETTLE, |field| field.gluster(1, create).exit == 0);
}

#[test]
fn etcd_is_reached_by_a_name_that_takes_long() {
    check_service_is_reached_by_name(Backend::Etcd);
}

#[test]
fn zookeeper_is_reached_by_a_name_that_takes_long() {
    check_service_is_reached_by_name(Backend::ZooKeeper);
}

/// The fourth node keeps no data, so the fifth one is given the masters by their names.
#[test]
fn a_node_whose_lookups_take_long_joins_by_a_node_that_is_no_master() {
    let field = Field::pool(Plan::of(Backend::Local, 5), 4);
    slow_down_names(field.node(5), 6);
    field.must(4, "peer probe node5");
}
