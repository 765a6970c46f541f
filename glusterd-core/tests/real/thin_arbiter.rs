//! Volumes with a thin arbiter, which runs on a machine without a daemon, while their bricks change.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::refused;
use super::operators::finds;
use super::snapshots::make_bricks;
use super::writer::Writer;

const THIN_ARBITER: &str = "mkdir -p /srv/b/ta/.glusterfs/indices && \
    sed s,/mnt/thin-arbiter,/srv/b/ta,g /etc/glusterfs/thin-arbiter.vol > /run/ta.vol && \
    glusterfsd --volfile-id ta -f /run/ta.vol -p /run/ta.pid -l /var/log/glusterfs/ta.log --brick-port 24007 \
    --xlator-option ta-server.transport.socket.listen-port=24007";
const FILES: &str = "for i in $(seq 20); do";

fn start_thin_arbiter(field: &Field) {
    let started = field.node(4).sh(THIN_ARBITER);
    assert_eq!(started.exit, 0, "{started:?}");
}

/// Three nodes with the mounted volume `v`, in whose folder `d` each file says `old`.
fn filled(bricks: &str) -> Field {
    filled_on(Field::new(Plan::of(Backend::Local, 4)), bricks)
}

fn filled_on(field: Field, bricks: &str) -> Field {
    (1..=3).for_each(|node| field.start(node));
    field.await_other_service();
    field.must(1, "peer probe node2");
    field.must(1, "peer probe node3");
    start_thin_arbiter(&field);
    field.must(
        1,
        &format!("volume create v replica 2 thin-arbiter 1 {bricks} node4:/srv/b/ta force"),
    );
    field.must(1, "volume start v");
    let mounted = field.client.sh("mount -t glusterfs node1:/v /mnt/m && mkdir /mnt/m/d");
    assert_eq!(mounted.exit, 0, "{mounted:?}");
    write(&field, "old");
    field
}

fn write(field: &Field, text: &str) {
    let done = field.client.sh(&format!("{FILES} echo {text} > /mnt/m/d/$i || exit; done; sync"));
    assert_eq!(done.exit, 0, "{done:?}");
}

fn all_say(field: &Field, text: &str) {
    let read = field.client.sh(&format!("{FILES} cat /mnt/m/d/$i; done"));
    assert_eq!(read.out, format!("{text}\n").repeat(20), "{read:?}");
}

pub fn heal(field: &Field, bricks: usize) {
    field.until("all is healed", SETTLE, |field| {
        let _not_up_yet = field.gluster(1, "volume heal v");
        field.gluster(1, "volume heal v info").out.matches("Number of entries: 0\n").count()
            == bricks
    });
}

/// With stock's daemon clients take the third brick for the thin arbiter: it stays empty, and the loss of one brick stops the volume.
#[test]
fn a_third_copy_takes_the_thin_arbiters_place() {
    let field = filled("node{1,2}:/srv/b/v");
    let writer = Writer::begin(&field.client);
    field.must(1, "volume add-brick v replica 3 node3:/srv/b/v force");
    assert!(!field.must(1, "volume info v").contains("Thin-arbiter"));
    heal(&field, 3);
    assert_eq!(field.node(3).read("/srv/b/v/d/20"), "old\n");
    field.must(1, "volume reset-brick v node1:/srv/b/v start");
    all_say(&field, "old");
    writer.end(&field.client);
}

/// With stock's daemon clients take the thin arbiter for a brick, and do not find their files.
#[test]
fn a_single_copy_has_no_thin_arbiter() {
    let field = filled("node{1,2}:/srv/b/v");
    field.node(4).sh("kill -KILL $(cat /run/ta.pid)");
    finds(field.node(1), &["thin-arbiter-away", "thin-arbiter-away"], 1);
    let replace = "volume replace-brick v node2:/srv/b/v node2:/srv/b/w commit force";
    refused(&field, replace, "The thin arbiter does not answer at node4:24007");
    start_thin_arbiter(&field);
    finds(field.node(1), &[], 0);

    field.must(1, "volume remove-brick v replica 1 node2:/srv/b/v force");
    assert_eq!(field.client.sh("umount /mnt/m && mount -t glusterfs node1:/v /mnt/m").exit, 0);
    all_say(&field, "old");
    assert_eq!(field.client.sh("ls /mnt/m").out, "d\n");
}

/// The group `virt` sets that quorum. With stock's daemon mounts fail until the new brick is healed.
#[test]
fn a_thin_arbiter_is_no_part_of_the_clients_quorum() {
    let field = filled("node{1,2}:/srv/b/v");
    field.must(1, "volume set v cluster.quorum-type auto");
    let replace = "volume replace-brick v node1:/srv/b/v node1:/srv/b/w commit force";
    refused(&field, replace, "its set has no quorum");
    let stop = "volume reset-brick v node1:/srv/b/v start";
    refused(&field, stop, "its set has no quorum");
    field.must(1, stop);
    field.until("the mount fails, as the refusals have said", SETTLE, |field| {
        field.client.sh("echo new > /mnt/m/d/1 && sync /mnt/m/d/1").exit != 0
    });
}

/// The next command confirms all that the refusal has named.
#[test]
fn a_silent_thin_arbiter_hides_no_lost_quorum() {
    let field = filled("node{1,2}:/srv/b/v");
    field.must(1, "volume set v cluster.quorum-type auto");
    field.node(4).end_process("/run/ta.pid", "KILL");
    let said = field.gluster(1, "volume reset-brick v node1:/srv/b/v start").err;
    assert!(said.contains("does not answer") && said.contains("has no quorum"), "{said}");
}

/// With stock's daemon the removal succeeds, and clients read `old` when the good copy is down.
#[test]
fn a_set_leaves_when_the_sets_behind_it_are_healed() {
    let field = filled("node{1,2}:/srv/b/a node{2,3}:/srv/b/v");
    let remove = "volume remove-brick v node{1,2}:/srv/b/a";
    field.must(1, &format!("{remove} start"));
    field.until("the files have moved", SETTLE, |field| {
        field.must(1, &format!("{remove} status")).matches("completed").count() == 2
    });
    let is_refused = |why: &str| {
        for action in ["commit", "force"] {
            let done = field.gluster(1, &format!("{remove} {action}"));
            assert!(done.exit != 0 && done.err.contains(why), "{done:?}");
        }
    };
    field.must(1, "volume set v cluster.self-heal-daemon off");
    field.node(3).sh("kill -KILL $(cat /run/gluster/vols/v/*-v.pid)");
    write(&field, "new");
    is_refused("the thin arbiter would not know");
    field.must(1, "volume start v force");
    is_refused("has files that are not healed on node3:/srv/b/v");

    field.must(1, "volume set v cluster.self-heal-daemon on");
    heal(&field, 4);
    field.must(1, &format!("{remove} commit"));
    all_say(&field, "new");
}

/// The thin arbiter's file is in no snapshot, so nothing would keep clients from the old copy after a restore.
#[test]
fn a_snapshot_is_taken_when_the_copies_are_healed() {
    let field = Field::new(Plan::of(Backend::Local, 4));
    (1..=2).for_each(|node| make_bricks(field.node(node)));
    let field = filled_on(field, "node{1,2}:/srv/b1/brick");
    field.must(1, "volume set v cluster.self-heal-daemon off");
    field.node(2).sh("kill -KILL $(cat /run/gluster/vols/v/*-brick.pid)");
    write(&field, "new");
    field.must(1, "volume start v force");
    refused(&field, "snapshot create s v", "the copy on node2 lacks changes");
    field.must(1, "volume set v cluster.self-heal-daemon on");
    let is_up = r"grep -q '^child_up\[1\] = 1' /mnt/m/.meta/graphs/active/v-replicate-0/private";
    field.until("the mount has both copies", SETTLE, |field| field.client.sh(is_up).exit == 0);
    heal(&field, 2);
    let writer = Writer::begin(&field.client);
    field.must(1, "snapshot create s v");
    writer.end(&field.client);
}

/// With stock's daemon the empty brick serves alone: the volume seems empty, and a new file makes the whole copy the one that is behind.
#[test]
fn an_empty_copy_does_not_serve_alone() {
    let field = filled("node{1,2}:/srv/b/v");
    assert_eq!(field.client.sh("umount /mnt/m").exit, 0);
    field.must(1, "volume set v cluster.self-heal-daemon off");
    // With it a mount writes the root's times at once, at which GlusterFS's client can crash. That would pass for a refusal.
    field.must(1, "volume set v features.ctime off");
    field.must(1, "volume replace-brick v node2:/srv/b/v node3:/srv/b/v commit force");
    field.node(1).sh("kill -KILL $(cat /run/gluster/vols/v/*-v.pid)");
    for access in ["ls /mnt/m", "echo new > /mnt/m/new"] {
        let done = field.client.sh(&format!("mount -t glusterfs node1:/v /mnt/m && {access}"));
        assert_ne!(done.exit, 0, "{access}: {done:?}");
        field.client.sh("umount /mnt/m");
    }

    field.must(1, "volume start v force");
    field.must(1, "volume set v cluster.self-heal-daemon on");
    heal(&field, 2);
    field.until("the thin arbiter has forgotten it", SETTLE, |field| {
        let _not_up_yet = field.gluster(1, "volume heal v");
        let marks = field.node(4).sh("getfattr -d -m afr -e hex /srv/b/ta/trusted.afr.*").out;
        marks.lines().filter_map(|it| it.split_once("=0x")).all(|(_, it)| it == "0".repeat(24))
    });
    assert!(!field.node(1).sh("getfattr -m . /srv/b/v").out.contains("new-copy"));
    field.node(1).sh("kill -KILL $(cat /run/gluster/vols/v/*-v.pid)");
    assert_eq!(field.client.sh("mount -t glusterfs node1:/v /mnt/m").exit, 0);
    all_say(&field, "old");
}
