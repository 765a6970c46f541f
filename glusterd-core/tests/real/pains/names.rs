//! Row 12: a node gets another name and another address while clients write.

use std::time::Duration;

use super::super::field::{Backend, Field, Plan, SETTLE};
use super::super::sandbox::assert_within;
use super::super::writer::Writer;

const NODES: [usize; 3] = [1, 2, 3];

/// By stock's commands: the new name is made known by `peer probe`, and each brick moves to it in its
/// place by `reset-brick`. Then the old name may go, and the address change.
#[test]
fn pain_12_a_node_is_renamed_and_readdressed_under_io() {
    let field = Field::pool(Plan { session_ttl_s: 4, ..Plan::of(Backend::Local, 3) }, 3);
    let bricks: Vec<String> =
        (0..2).flat_map(|set| NODES.map(|node| format!("node{node}:/srv/b/{set}"))).collect();
    field.must(1, &format!("volume create v replica 3 {}", bricks.join(" ")));
    field.must(1, "volume set v network.ping-timeout 4");
    // A write has once waited 42 s, which is how long bricks keep a silent client at the former address, and its locks.
    field.must(1, "volume set v server.tcp-user-timeout 4 server.keepalive-time 2");
    field.must(1, "volume start v");
    field.agree(&NODES).unwrap();
    field.mount("v");
    let writer = Writer::begin(&field.client);

    field.must(1, "peer probe other2");
    for set in 0..2 {
        let (old, new) = (format!("node2:/srv/b/{set}"), format!("other2:/srv/b/{set}"));
        field.must(3, &format!("volume reset-brick v {old} start"));
        field.must(3, &format!("volume reset-brick v {old} {new} commit force"));
        healed(&field, set);
    }
    for node in NODES {
        let info = field.must(node, "volume info v");
        assert!(info.contains("other2:/srv/b/1") && !info.contains("node2:"), "{info}");
        let old = field.node(node).sh("grep -rl 'node2' /var/lib/glusterd/vols/v | grep vol$");
        assert_eq!(old.out, "", "volfiles of node{node} with the old name");
    }
    let errors = Writer::errors(&field.client);
    assert!(errors.is_empty(), "{errors}");

    // The machine moves to another address; names lead there from now on.
    field.readdress(2, "10.9.2.7");
    field.until("connected under the new address", SETTLE, |field| {
        NODES.into_iter().all(|node| field.connected(node) == 2)
    });
    changes(&field, 2);
    field.until("all of one mind", SETTLE, |field| field.connected(2) == 2);
    healed(&field, 0);
    let (rounds, longest) = writer.end(&field.client);
    println!("{rounds} rounds, the longest {longest:?}");
    assert_within(Duration::from_secs(30), longest, || "a round of the writer".to_owned());
}

/// The first node is known by its address to the store when others come, unless its name leads there. An administrator who
/// uses addresses has names for nobody but that one.
#[test]
fn pain_12_the_first_of_two_nodes_is_readdressed() {
    for second in ["node2", "10.9.2.2"] {
        let field = Field::new(Plan { session_ttl_s: 4, ..Plan::of(Backend::Local, 2) });
        [1, 2].into_iter().for_each(|node| field.start(node));
        field.must(1, &format!("peer probe {second}"));
        field.must(1, "volume create v replica 2 node1:/srv/b/v node2:/srv/b/v force");
        field.must(1, "volume start v");
        field.agree(&[1, 2]).unwrap();

        field.readdress(1, "10.9.1.7");
        field.node(1).end("TERM");
        field.start(1);
        field.until("connected under the new address", SETTLE, |field| {
            [1, 2].into_iter().all(|node| field.connected(node) == 1)
        });
        changes(&field, 2);
        field.agree(&[1, 2]).unwrap();
        let address = "cat /var/lib/glusterd/coordination/local/address";
        field.until("the store knows its name", SETTLE, |field| {
            field.node(1).sh(address).out == "node1:24007"
        });
    }
}

/// A site gets other addresses: all machines come up with theirs.
#[test]
fn pain_12_all_nodes_are_readdressed_at_once() {
    let field = Field::pool(Plan { session_ttl_s: 4, ..Plan::of(Backend::Local, 3) }, 3);
    let bricks = NODES.map(|node| format!("node{node}:/srv/b/v")).join(" ");
    field.must(1, &format!("volume create v replica 3 {bricks}"));
    field.must(1, "volume start v");
    field.agree(&NODES).unwrap();
    for node in NODES {
        field.cut_power(node);
        field.readdress(node, &format!("10.9.{node}.7"));
    }
    field.each(&NODES, |node| field.start(node));
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    NODES.into_iter().for_each(|node| changes(&field, node));
}

/// A node is shown as connected by its session from the former address, too, and takes changes only with a new one.
fn changes(field: &Field, node: usize) {
    field.until("a change under the new address", SETTLE, |field| {
        field.gluster(node, &format!("volume set v user.mark moved{node}")).exit == 0
    });
}

fn healed(field: &Field, set: usize) {
    field.until("healed", SETTLE, |field| {
        NODES.into_iter().all(|node| {
            let index = format!("ls /srv/b/{set}/.glusterfs/indices/xattrop | grep -vc xattrop-");
            field.node(node).sh(&index).out == "0\n"
        })
    });
}
