//! Three nodes with the same brick path on each, as most sites have it.

use super::field::{Backend, Field, Plan, SETTLE};

const NODES: [usize; 3] = [1, 2, 3];

/// A pool of three with a started volume of three copies, mounted on the client.
fn field() -> Field {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    field.must(1, "volume start v");
    field.until("three bricks online", SETTLE, |field| online(field) == 3);
    field.mount("v");
    field
}

fn online(field: &Field) -> usize {
    let status = field.gluster(1, "volume status v --xml").out;
    let rows = status.split("<node>").filter(|row| row.contains("<path>/srv/b/"));
    rows.filter(|row| row.contains("<status>1</status>")).count()
}

/// What the bricks say of themselves, one text a brick.
fn answers(field: &Field, node: usize, form: &str) -> Vec<String> {
    let text = field.must(node, &format!("volume status v {form}"));
    text.split("Brick : ").skip(1).map(str::to_owned).collect()
}

/// The node that probed the others is known by its name, as they are.
#[test]
fn the_prober_has_a_name() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    for node in [2, 3] {
        let status = field.must(node, "peer status");
        assert!(status.contains("Hostname: node1\n"), "node{node}: {status}");
    }
}

#[test]
fn every_brick_shows_what_it_answers() {
    let field = field();
    let forms = [
        ("clients", "Clients connected : "),
        ("mem", "Arena    : "),
        ("inode", "Active Inodes : "),
        ("callpool", "Pending calls: "),
    ];
    for (form, title) in forms {
        for node in NODES {
            let answers = answers(&field, node, form);
            assert_eq!(answers.len(), 3, "{form}: {answers:?}");
            for answer in &answers {
                assert!(answer.contains(title), "node{node}, {form}:\n{answer}");
                assert!(!answer.contains("connected : 0\n"), "node{node}, {form}:\n{answer}");
            }
        }
    }
    // In words it says nothing while no file is open.
    let files = field.must(3, "volume status v fd --xml");
    assert_eq!(files.matches("<fdStatus>").count(), 3, "{files}");
    let list = field.must(2, "volume status v client-list --xml");
    assert!(list.contains("<nodeCount>3</nodeCount>"), "{list}");
    // A brick may be named by its node's address.
    let one = field.must(1, "volume status v 10.9.3.2:/srv/b/v clients");
    assert!(one.contains("Brick : node3:/srv/b/v") && !one.contains("connected : 0\n"), "{one}");
}

/// A brick whose disk is gone: the start says what helps, and that does.
#[test]
fn a_lost_disk_is_told_with_the_way_out() {
    let field = field();
    let write = |name: &str| {
        let script = format!("for i in $(seq 30); do echo $i > /mnt/m/{name}$i || exit 1; done");
        assert_eq!(field.client.sh(&script).exit, 0);
    };
    write("a");
    field.node(2).sh("pkill -9 -x glusterfsd; rm -rf /srv/b/v");
    field.until("one brick down", SETTLE, |field| online(field) == 2);
    write("b");
    let told = field.gluster(1, "volume start v force");
    let way = "gluster volume reset-brick v node2:/srv/b/v";
    assert!(told.exit != 0 && told.err.contains(way), "{told:?}");
    field.node(2).sh("mkdir /srv/b/v");
    let told = field.gluster(1, "volume start v force");
    assert!(told.exit != 0 && told.err.contains(way), "an empty folder: {told:?}");
    field.must(1, "volume reset-brick v node2:/srv/b/v start");
    field.must(1, "volume reset-brick v node2:/srv/b/v node2:/srv/b/v commit force");
    let healed = |field: &Field| field.node(2).sh("cat /srv/b/v/[ab]* | wc -l").out == "60\n";
    field.until("healed", SETTLE, healed);
}

/// Self-heal daemons that meet a new brick at the same moment block each other, and look again
/// after ten minutes.
#[test]
fn a_new_brick_is_healed_soon() {
    let field = field();
    assert_eq!(field.client.sh("for i in $(seq 30); do echo $i > /mnt/m/f$i; done").exit, 0);
    let mut at = "v".to_owned();
    for round in 1..=super::dice::setting("HEAL_ROUNDS", 3) {
        let (old, new) = (at, format!("v{round}"));
        let commit =
            format!("volume replace-brick v node2:/srv/b/{old} node2:/srv/b/{new} commit force");
        field.must(3, &commit);
        let count = format!("cat /srv/b/{new}/f* 2> /dev/null | wc -l");
        field.until(&format!("round {round}"), SETTLE, |field| {
            field.node(2).sh(&count).out == "30\n"
        });
        at = new;
    }
}

/// The brick runs on without its daemon, so a success would be untrue.
#[test]
fn a_brick_is_not_said_to_be_stopped_while_its_daemon_is_away() {
    let field = field();
    field.node(2).end("TERM");
    field.until("the second is missed", SETTLE, |field| field.connected(1) == 1);
    let line = "volume reset-brick v node2:/srv/b/v start";
    let told = field.gluster(1, line);
    assert!(told.exit != 0 && told.err.contains("node2,is not connected"), "{told:?}");
    field.start(2);
    field.until("it is stopped", SETTLE, |field| field.gluster(1, line).exit == 0);
    assert_eq!(field.node(2).sh("pgrep -x glusterfsd").out, "");
}

/// Every node has the same `transport.socket.listen-port`, which is not stock's.
#[test]
fn a_pool_lives_on_another_port() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    for node in NODES {
        field.configure(node, "[network]\\nlisten_port = 24107\\n");
        field.start(node);
    }
    field.must(1, "peer probe node2");
    field.must(1, "peer probe node3");
    field.until("all connected", SETTLE, |field| {
        NODES.iter().all(|node| field.connected(*node) == 2)
    });
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    field.must(2, "volume start v");
    field.until("three bricks online", SETTLE, |field| online(field) == 3);
    let mounted = field.client.sh(
        "mount -t glusterfs -o server-port=24107 node1:/v /mnt/m && echo x > /mnt/m/f && cat /mnt/m/f",
    );
    assert_eq!(mounted.out, "x\n", "{mounted:?}\n{}", field.logs());
    let healed = |field: &Field| {
        let info = field.gluster(3, "volume heal v info").out;
        info.matches("Number of entries: 0").count() == 3
    };
    field.until("the self-heal daemons serve", SETTLE, healed);
    let refused = field.gluster(1, "volume set v features.uss on");
    assert!(refused.err.contains("listens at port 24007"), "{refused:?}");
}

/// As many nodes have it in their fstab.
#[test]
fn a_mount_from_localhost_hears_of_changes_after_its_daemon_has_restarted() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node2:/srv/b/v");
    field.must(1, "volume start v");
    assert_eq!(field.node(1).sh("mount -t glusterfs localhost:/v /mnt/m").exit, 0);
    field.node(1).end("TERM");
    field.until("the mount has lost its daemon", SETTLE, |field| {
        field.node(1).read("/var/log/glusterfs/mnt-m.log").contains("disconnected from remote-host")
    });
    field.start(1);
    let grow = "volume add-brick v node3:/srv/b/v";
    field.until(grow, SETTLE, |field| field.gluster(2, grow).exit == 0);
    field.until("the mount has the new brick", SETTLE, |field| {
        field.node(1).sh("ls /mnt/m; ls /mnt/m/.meta/graphs/active/").out.contains("v-client-1")
    });
}
