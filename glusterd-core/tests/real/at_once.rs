//! Commands that change bricks, given on two nodes at the same time as by a playbook, or right after each other as by a script.

use super::field::{Backend, Field, Plan, SETTLE};
use super::writer::Writer;

#[test]
fn changes_of_bricks_on_two_nodes_harm_neither_mounts_nor_marks() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let writer = Writer::begin(&field.client);
    let replace = |node: usize| {
        let bricks = format!("node{node}:/srv/b/v node{node}:/srv/b/new");
        field.gluster(node, &format!("volume replace-brick v {bricks} commit force"))
    };
    let replaced = field.each(&[1, 2], replace);
    assert!(replaced.iter().any(|done| done.exit == 0), "{replaced:?}");
    writer.end(&field.client);

    // Without 'force', the command that comes second takes back the marks that it has set.
    for node in field.all() {
        assert_eq!(field.node(node).sh("mkdir -p /srv/disk && mount -t tmpfs x /srv/disk").exit, 0);
    }
    let add = "volume add-brick v node{1,2,3}:/srv/disk/v";
    let added = field.each(&[1, 2], |node| field.gluster(node, add));
    assert_eq!(added.iter().filter(|done| done.exit == 0).count(), 1, "{added:?}");
    for node in field.all() {
        let mark = field.node(node).sh("getfattr -n trusted.glusterfs.volume-id /srv/disk/v");
        assert_eq!(mark.exit, 0, "node{node}: {mark:?}");
    }
}

/// With the former build each command counted on the other one's brick, and both were stopped.
#[test]
fn two_bricks_of_a_set_are_not_stopped_for_a_reset_at_once() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let writer = Writer::begin(&field.client);
    let stop = |node: usize| {
        field.gluster(node, &format!("volume reset-brick v node{node}:/srv/b/v start"))
    };
    let done = field.each(&[1, 2], stop);
    assert_eq!(done.iter().filter(|it| it.exit == 0).count(), 1, "{done:?}");
    assert!(done.iter().any(|it| it.err.contains("no quorum")), "{done:?}");
    writer.end(&field.client);
}

/// The mount tries only every three seconds to reach the brick that has come back.
#[test]
fn bricks_that_are_reset_in_a_row_leave_mounts_their_quorum() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let writer = Writer::begin_fast(&field.client);
    // A file that is made while a brick is down needs the other two until it is healed.
    field.until("all files exist", SETTLE, |field| Writer::rounds(&field.client).0 > 40);
    field.must(1, "volume reset-brick v node1:/srv/b/v start");
    field.must(1, "volume reset-brick v node1:/srv/b/v node1:/srv/b/v commit force");
    // Until its root is healed, the first brick may lack files for all that the daemon knows.
    let stop = "volume reset-brick v node2:/srv/b/v start";
    let first = field.gluster(1, stop);
    if first.exit != 0 {
        assert!(first.err.contains("Another copy lacks files"), "{first:?}");
        field.must(1, stop);
    }
    writer.end(&field.client);
}

/// The request reaches the frozen daemon's machine. The news of its withdrawal does not, since the machine is cut off by then.
#[test]
fn a_daemon_that_was_frozen_stops_no_brick_for_a_command_that_has_failed() {
    let field = Field::pool(Plan { session_ttl_s: 120, ..Plan::of(Backend::Etcd, 3) }, 3);
    field.must(1, "volume create v node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    let node = field.node(3);
    let brick = node.sh("pgrep -x glusterfsd").out;
    node.sh("kill -STOP $(cat /run/glusterd.pid)");
    let reset = std::thread::scope(|scope| {
        let line = "volume reset-brick v node3:/srv/b/v start";
        let reset = scope.spawn(|| field.gluster(1, line));
        node.sh("sleep 3");
        field.cut_off(3);
        field.node(1).end("TERM");
        reset.join().unwrap()
    });
    assert_ne!(reset.exit, 0, "{reset:?}");
    field.start(1);
    node.sh("kill -CONT $(cat /run/glusterd.pid)");
    field.heal();
    node.until("the request is dropped", SETTLE, |node| {
        node.sh("grep -q 'is not carried out' /var/log/glusterfs/glusterd.log").exit == 0
    });
    field.agree(&[1, 2, 3]).unwrap();
    assert_eq!(node.sh("pgrep -x glusterfsd").out, brick, "{}", field.logs());
}
