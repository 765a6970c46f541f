//! Nodes with several addresses: of both families, or several on one network.

use super::arrival::{bricks, with_volume};
use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::must;
use super::lost_records::change;
use super::sandbox::STOCK;
use super::writer::Writer;

/// Two nodes on which stock's daemon has made a pool, and has ended.
fn former_pool_of_stock(field: &Field) {
    for node in [1, 2] {
        let started = field.node(node).sh(STOCK);
        assert_eq!(started.exit, 0, "{started:?}");
    }
    field.must(1, "peer probe node2");
    field.until("stock's are connected", SETTLE, |field| {
        [1, 2].into_iter().all(|node| field.connected(node) == 1)
    });
    [1, 2].into_iter().for_each(|node| field.node(node).end("TERM"));
}

/// Resolvers name IPv6 addresses first, and the daemons listen on IPv4 alone, as stock's do.
#[test]
fn names_may_lead_to_addresses_of_both_families() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    former_pool_of_stock(&field);
    field.add_inet6();
    let first = field.node(1).sh("getent ahosts node2").out;
    assert!(first.starts_with("fd00:"), "{first}");
    field.each(&[1, 2, 3], |node| field.start(node));
    field.agree(&[1, 2]).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    field.must(1, "peer probe node3");
    field.await_masters();
    field.must(3, "peer detach node2");
    field.drop_inet6();
    field.must(3, "peer probe node2");
    field.agree(&[1, 2, 3]).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    let checked = field.node(2).sh("glusterd check");
    assert!(checked.out.contains("2 peers found"), "{checked:?}");
}

/// Clients would reach one process as two bricks.
#[test]
fn a_node_at_a_dead_members_address_gets_no_brick_of_the_same_path() {
    let field = Field::pool(Plan::of(Backend::Local, 4), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.cut_power(3);
    field.until("node3 is missed", SETTLE, |field| field.connected(1) == 1);
    field.until("node4 joins", SETTLE, |field| field.gluster(1, "peer probe node4").exit == 0);
    field.edit_hosts(1, "s/^10.9.3.2 /10.9.4.2 /");
    let refused = field.gluster(1, "volume add-brick v node{1,2}:/srv/b/w node4:/srv/b/v force");
    assert!(refused.err.contains("for the brick node3:/srv/b/v as well"), "{refused:?}");
    field.must(1, "volume replace-brick v node3:/srv/b/v node4:/srv/b/v commit force");
}

/// The daemons listen on a second address of their network, and the system would call from the first one.
#[test]
fn a_pool_with_bind_addresses_is_taken_over() {
    let field = Field::new(Plan::of(Backend::Local, 2));
    for node in [1, 2] {
        let bound = field.node(node).sh(&format!(
            "set -e; ip addr add 10.9.{node}.3/24 dev eth0
             sed -E 's/^10.9.([12]).2 /10.9.\\1.3 /' /run/hosts > /run/h; cat /run/h > /run/hosts
             sed -i 's/^end-volume/option transport.socket.bind-address 10.9.{node}.3\\n&/' /etc/glusterfs/glusterd.vol"
        ));
        assert_eq!(bound.exit, 0, "{bound:?}");
    }
    former_pool_of_stock(&field);
    field.each(&[1, 2], |node| field.start(node));
    field.agree(&[1, 2]).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    field.until("a change", SETTLE, |field| {
        field.gluster(1, "volume set all cluster.server-quorum-ratio 51%").exit == 0
    });
}

/// As with Pacemaker's `IPsrcaddr`, a floating address of IPv6, or a temporary one. No name leads there.
fn call_from_another_address(field: &Field, node: usize) {
    must(
        field.node(node),
        &format!(
            "ip addr add 10.9.{node}.3/32 dev eth0 && ip route replace default via 10.9.{node}.1 src 10.9.{node}.3"
        ),
    );
}

#[test]
fn a_pool_whose_nodes_call_from_addresses_without_names_is_taken_over() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    field.all().for_each(|node| must(field.node(node), STOCK));
    for node in [2, 3] {
        field.must(1, &format!("peer probe node{node}"));
    }
    field.until("stock's are connected", SETTLE, |it| it.all().all(|node| it.connected(node) == 2));
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let writer = Writer::begin(&field.client);
    for node in field.all() {
        field.node(node).end("TERM");
        call_from_another_address(&field, node);
    }
    field.each(&[1, 2, 3], |node| field.start(node));
    for node in field.all() {
        let set = format!("volume set v user.a {node}");
        field.until(&set, SETTLE, |field| field.gluster(node, &set).exit == 0);
    }
    // Such an address may be another machine's tomorrow.
    field.await_masters();
    for node in field.all() {
        let shown = field.node(node).sh("glusterd coordinator status; gluster peer status").out;
        assert!(field.all().all(|it| !shown.contains(&format!("10.9.{it}.3"))), "{shown}");
    }
    writer.end(&field.client);
}

/// The first node has made its volume before it had peers, which know it by its first address alone.
#[test]
fn a_pool_is_taken_over_whose_bricks_are_at_an_address_that_no_peer_names() {
    let field = Field::new(Plan::of(Backend::Local, 2));
    field.all().for_each(|node| {
        must(field.node(node), &format!("ip addr add 10.9.{node}.3/24 dev eth0 && {STOCK}"))
    });
    field.must(1, "volume create v 10.9.1.3:/srv/b/v force");
    field.must(1, "peer probe node2");
    field.until("the volume is there", SETTLE, |it| it.must(2, "volume list") == "v\n");
    field.all().for_each(|node| field.node(node).end("TERM"));
    field.each(&[1, 2], |node| field.start(node));
    field.until("a change", SETTLE, |field| field.gluster(2, "volume set v user.a b").exit == 0);
    assert!(!field.logs().contains("no such member"), "{}", field.logs());
}

/// The questions of callers without rights go from daemon to daemon.
#[test]
fn members_answer_one_that_has_got_an_address_without_a_name() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    call_from_another_address(&field, 2);
    let shown = field.client.sh("gluster --remote-host=node2 volume status v");
    assert_eq!(shown.out.matches("Brick node").count(), 3, "{shown:?}");
}

/// The usual recipe for a pool that is known by its addresses: all files of volumes and peers are edited.
fn with_other_addresses(backend: Backend, nodes: usize) -> Field {
    let field = Field::new(Plan::of(backend, nodes));
    let all: Vec<usize> = field.all().collect();
    field.all().for_each(|node| field.start(node));
    field.await_other_service();
    for node in 2..=nodes {
        field.must(1, &format!("peer probe 10.9.{node}.2"));
    }
    field.await_masters();
    field.must(1, "volume create v replica 3 10.9.{1,2,3}.2:/srv/b/v");
    field.agree(&all).unwrap();
    field.all().for_each(|node| field.node(node).end("TERM"));
    let edit = r"cd /var/lib/glusterd; other='s/\(10\.9\.[1-4]\)\.2/\1.7/g'; find vols peers -type f -exec sed -i $other {} +; \
                 for file in $(find vols -name '*10.9.*'); do mv $file $(echo $file | sed $other); done";
    for node in field.all() {
        field.readdress(node, &format!("10.9.{node}.7"));
        assert_eq!(field.node(node).sh(edit).exit, 0);
    }
    field.each(&all, |node| field.start(node));
    field
}

fn works_at_the_other_addresses(field: &Field) {
    field.until("the volume starts", SETTLE, |field| field.gluster(1, "volume start v").exit == 0);
    for node in field.all() {
        field.until("the peers have their new addresses", SETTLE, |field| {
            let peers = field.must(node, "peer status");
            peers.matches(".7\n").count() == field.all().count() - 1 && !peers.contains(".2\n")
        });
    }
}

#[test]
fn addresses_that_are_edited_in_the_files_count() {
    works_at_the_other_addresses(&with_other_addresses(Backend::Etcd, 3));
}

/// A public script does this on one node after the other, beside mounts. Given twice, its edit makes names that lead nowhere.
#[test]
fn names_that_are_edited_node_by_node_wait_until_somebody_says_so() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    with_volume(&field);
    field.must(1, "volume create idle node{1,2,3}:/srv/b/idle force");
    field.agree(&[1, 2, 3]).unwrap();
    let name = "sed -E 's/node[1-3]$/& &.site/' /run/hosts > /run/h && cat /run/h > /run/hosts";
    field.all().map(|node| field.node(node)).chain([&field.client]).for_each(|it| must(it, name));
    let (ran, writer) = (bricks(&field), Writer::begin(&field.client));
    let edit = r"cd /var/lib/glusterd; other='s/node[1-3]/&.site/g'; find vols peers -type f -exec sed -i $other {} +; \
                 for file in $(find vols -name '*node[1-3]*'); do mv $file $(echo $file | sed $other); done";
    for node in field.all() {
        field.node(node).end("TERM");
        must(field.node(node), edit);
        field.start(node);
        field.node(node).until("it asks", SETTLE, |it| {
            it.sh("glusterd coordinator keep").err.contains("volume idle")
        });
    }
    let told = field.node(3).sh("glusterd coordinator keep files --yes 2>&1");
    assert!(told.exit != 0 && told.out.contains("glusterd node rename"), "{told:?}");
    must(field.node(3), "glusterd coordinator keep files --yes --force");
    field.all().for_each(|node| change(&field, node, &format!("volume set a user.mark {node}")));
    for shown in ["volume info", "pool list"].map(|line| field.must(1, line)) {
        assert!(shown.contains("node2.site") && !shown.contains(".site.site"), "{shown}");
    }
    assert_eq!(bricks(&field), ran);
    writer.end(&field.client);
}

/// The fourth node is no master, and has no brick that would tell it its own address.
#[test]
fn a_built_in_store_whose_nodes_have_all_moved_goes_on() {
    let field = with_other_addresses(Backend::Local, 4);
    works_at_the_other_addresses(&field);
    field.until("the store has the new addresses", SETTLE, |field| {
        let status = field.node(4).sh("glusterd coordinator status").out;
        status.contains(".7:24007") && !status.contains(".2:24007")
    });
    let all = [1, 2, 3, 4];
    field.each(&all, |node| field.node(node).end("TERM"));
    field.each(&all, |node| field.start(node));
    field.until("a change", SETTLE, |field| field.gluster(4, "volume set v user.a b").exit == 0);
}

/// As when a storage network, or a floating address, is added to a pool that runs.
#[test]
fn an_address_that_a_member_has_just_got_becomes_another_name_of_it() {
    let field = Field::pool(Plan::of(Backend::Local, 2), 2);
    let add = "ip addr add 10.9.2.7/24 dev $(ip -o route get 10.9.1.2 | cut -d' ' -f5)";
    assert_eq!(field.node(2).sh(add).exit, 0);
    assert!(field.must(1, "peer probe 10.9.2.7").contains("already in peer list"));
    // GlusterFS 11 shows the latest name first.
    let peers = field.must(1, "peer status");
    assert!(peers.contains("Other names:") && peers.contains("10.9.2.7"), "{peers}");
}

/// The pool keeps every name that it has been given for a member, and notes the first prober's address by itself.
#[test]
fn no_brick_gets_a_name_that_leads_to_another_machine() {
    let field = Field::pool(Plan::of(Backend::Local, 4), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    let refused = |node: usize, line: &str, part: &str| {
        let done = field.gluster(node, line);
        assert!(done.exit != 0 && done.err.contains(part), "{line}: {done:?}");
    };
    let hosts = |script: &str| field.edit_hosts(1, script);
    // On one node the name of a machine outside the pool leads to the loopback.
    hosts("s/^10.9.4.2 /127.0.1.1 /");
    refused(
        1,
        "volume create w node4:/srv/b/w force",
        "Host node4 is not in 'Peer in Cluster' state",
    );
    // Then to a member, for as long as a probe takes.
    hosts("s/^127.0.1.1 /10.9.3.2 /");
    assert!(field.must(1, "peer probe node4").contains("already in peer list"));
    hosts("s/^10.9.3.2 node4/10.9.4.2 node4/");
    let advice = "'glusterd node rename node4 node3 --yes'";
    // As on a Debian machine that has had that name.
    field.edit_hosts(3, "s/^10.9.4.2 /127.0.1.1 /");
    refused(1, "volume replace-brick v node2:/srv/b/v node4:/srv/b/w commit force", advice);
    refused(1, "peer probe node4", advice);
    field.edit_hosts(3, "s/^127.0.1.1 /10.9.4.2 /");
    assert_eq!(field.node(1).sh(advice.trim_matches('\'')).exit, 0);
    field.must(1, "peer probe node4");
    field.must(1, "volume create w node4:/srv/b/w force");
    assert_eq!(field.node(4).sh("test -d /srv/b/w").exit, 0);
    // A node's former address is refused, and its name on the loopback is not.
    field.readdress(1, "10.9.1.12");
    hosts("s/^10.9.1.12 /127.0.1.1 /");
    let create = "volume create x node1:/srv/b/x force";
    field.until(create, SETTLE, |field| field.gluster(2, create).exit == 0);
    refused(2, "volume create y 10.9.1.2:/srv/b/y force", "rename 10.9.1.2 node1");
}
