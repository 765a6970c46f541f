//! Folders that come back to a volume with the files of their time as a brick.

use super::field::{Backend, Field, Plan, SETTLE};
use super::sandbox::Sandbox;
use super::writer::Writer;

const VOUCH: &str = "touch /srv/b/v/.glusterfs-files-are-current";

#[track_caller]
pub fn must(machine: &Sandbox, script: &str) {
    let done = machine.sh(script);
    assert_eq!(done.exit, 0, "{script}: {done:?}");
}

#[track_caller]
pub fn refused(field: &Field, line: &str, words: &str) {
    let done = field.gluster(1, line);
    assert!(done.exit != 0 && done.err.contains(words), "{line}: {done:?}");
}

/// Stops a brick that has files which no other one has. `brick`: `VOLUME HOST:PATH`.
#[track_caller]
pub fn stop_needed(field: &Field, brick: &str) {
    let line = format!("volume reset-brick {brick} start");
    refused(field, &line, "no other brick serves in full");
    field.must(2, &line);
}

pub fn with_mounted(create: &str) -> Field {
    with_mounted_in(Field::pool(Plan::of(Backend::Local, 3), 3), create)
}

/// `create` makes the volume `v`, which is then started and mounted.
pub fn with_mounted_in(field: Field, create: &str) -> Field {
    field.must(1, create);
    field.must(1, "volume start v");
    field.mount("v");
    field
}

/// What the script prints in a mount of `v` that has nothing in its caches. It has to succeed.
#[track_caller]
pub fn in_new_mount(field: &Field, script: &str) -> String {
    field.must_mount(&format!(
        "umount /mnt/m; mount -t glusterfs node1:/v /mnt/m && mountpoint -q /mnt/m && (cd /mnt/m && {script}) && umount /mnt/m"
    ))
}

pub fn delete(field: &Field) {
    must(&field.client, "umount /mnt/m");
    field.must(1, "volume stop v");
    field.must(1, "volume delete v");
}

/// Stock takes it, and clients list those names twice and read either file.
#[test]
fn a_brick_that_was_forced_out_comes_back_unless_its_files_were_written_anew() {
    let field = with_mounted("volume create v node{1,2,3}:/srv/b/v force");
    let write = "mkdir -p /mnt/m/d && for n in $(seq 30); do echo $n > /mnt/m/d/$n; done";
    let count = |field: &Field| field.client.sh("ls /mnt/m/d | wc -l").out;
    let take_out = || {
        field.must(1, "volume remove-brick v node3:/srv/b/v force");
        field.until("its files are missed", SETTLE, |field| count(field) != "30\n");
    };
    let add = "volume add-brick v node3:/srv/b/v force";
    must(&field.client, write);
    take_out();
    field.must(1, add);
    field.until("its files are back", SETTLE, |field| count(field) == "30\n");

    take_out();
    must(&field.client, &format!("umount /mnt/m && mount -t glusterfs node1:/v /mnt/m && {write}"));
    let writer = Writer::begin(&field.client);
    refused(&field, add, "has another file or folder of that name");
    writer.end(&field.client);
    field.kill(2);
    field.until("node2 is missed", SETTLE, |field| field.connected(1) == 1);
    refused(&field, add, "holds files from its time as a brick");
    field.start(2);
    field.agree(&[1, 2, 3]).unwrap();
    delete(&field);
    let create = "volume create v node{1,2,3}:/srv/b/v force";
    refused(&field, create, "has another file or folder of that name");
    must(field.node(3), VOUCH);
    field.must(1, create);
}

#[test]
fn a_set_comes_back_with_all_of_its_copies_or_empty() {
    let field = with_mounted("volume create v replica 3 node{1,2,3}:/srv/b/v force");
    delete(&field);
    must(field.node(2), "rm -r /srv/b/v");
    field.must(1, "volume create w replica 3 node{1,2,3}:/srv/b/w force");
    refused(&field, "volume add-brick w node{1,2,3}:/srv/b/v force", "not all bricks of its set");
}

/// Stock takes the bricks, and what is noted of the copy that is behind then blames a sound one, or none.
#[test]
fn a_copy_that_is_behind_comes_back_under_its_former_id_alone() {
    let field = with_mounted("volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume reset-brick v node3:/srv/b/v start");
    must(&field.client, "echo y > /mnt/m/probe");
    delete(&field);
    let create = |name: &str, nodes: &str| {
        format!("volume create {name} replica 3 node{{{nodes}}}:/srv/b/v force")
    };
    let behind = "node3:/srv/b/v seems to lack changes";
    refused(&field, &create("v", "3,2,1"), behind);
    refused(&field, &create("w", "1,2,3"), behind);
    let note = "/srv/b/v/.glusterfs/brick_id";
    field.each(&[1, 2, 3], |node| must(field.node(node), &format!("mv {note} {note}.aside")));
    refused(&field, &create("v", "3,2,1"), behind);
    field.each(&[1, 2, 3], |node| must(field.node(node), &format!("mv {note}.aside {note}")));
    // A link to itself stands for a file that cannot be read.
    let gfid = "abcd0000-0000-4000-8000-000000000000";
    let marked =
        format!("cd /srv/b/v/.glusterfs && touch indices/xattrop/{gfid} && mkdir -p ab/cd");
    must(field.node(1), &format!("{marked} && ln -s {gfid} ab/cd/{gfid}"));
    let unknown = "not known whether node2:/srv/b/v lacks changes that node1:/srv/b/v has";
    refused(&field, "volume create w replica 2 node{1,2}:/srv/b/v force", unknown);
    must(field.node(1), &format!("cd /srv/b/v/.glusterfs && rm {{indices/xattrop,ab/cd}}/{gfid}"));
    field.must(1, &create("v", "1,2,3"));
    field.must(1, "volume set v performance.readdir-ahead off");
    field.must(1, "volume reset v performance.readdir-ahead");
    refused(
        &field,
        "volume set v cluster.granular-entry-heal on",
        "the copy on node3 lacks changes",
    );
    assert!(!field.must(1, "volume info v").contains("granular-entry-heal"));
    field.must(1, "volume start v");
    field.until("it is healed", SETTLE, |field| {
        field.gluster(1, "volume heal v");
        field.node(3).sh("cat /srv/b/v/probe").out == "y\n"
    });
}

#[test]
fn no_set_with_shards_is_added_to_a_volume_without_sharding() {
    let field = with_mounted("volume create v node2:/srv/b/v force");
    field.must(1, "volume set v features.shard on features.shard-block-size 4MB");
    let remount = "umount /mnt/m && mount -t glusterfs node1:/v /mnt/m";
    must(&field.client, &format!("{remount} && head -c 10M /dev/zero > /mnt/m/large"));
    delete(&field);
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume start v");
    refused(&field, "volume add-brick v node2:/srv/b/v force", "node2:/srv/b/v has shards");
    field.must(1, "volume add-brick v node3:/srv/b/v force");
}

#[test]
fn bricks_with_shards_start_with_sharding_alone() {
    let create = "volume create v replica 3 node{1,2,3}:/srv/b/v force";
    let field = with_mounted(create);
    field.must(1, "volume set v features.shard on features.shard-block-size 4MB");
    let mount = "mount -t glusterfs node1:/v /mnt/m";
    must(
        &field.client,
        &format!("umount /mnt/m && {mount} && head -c 10M /dev/zero > /mnt/m/large"),
    );
    delete(&field);
    field.must(1, create);
    for start in ["volume start v", "volume start v force"] {
        refused(&field, start, "First: gluster volume set v features.shard on");
    }
    let on_each = |script: &str| {
        field.each(&[1, 2, 3], |node| must(field.node(node), &format!("cd /srv/b/v && {script}")))
    };
    // A link to itself stands for a folder that cannot be read.
    on_each("mv .shard ../aside && ln -s .shard .shard");
    refused(&field, "volume start v", "It is not known whether");
    on_each("rm .shard && mv ../aside .shard");
    field.must(1, "volume stop v force");
    refused(&field, "volume start v", "First: gluster volume set v features.shard on");
    field.must(1, "volume set v features.shard on");
    field.must(1, "volume start v");
    assert_eq!(field.client.sh(&format!("{mount} && cat /mnt/m/large | wc -c")).out, "10485760\n");
}

#[test]
fn a_second_brick_of_a_set_is_not_stopped_under_a_mount_without_a_warning() {
    let field = with_mounted("volume create v replica 3 node{1,2,3}:/srv/b/v force");
    let writer = Writer::begin(&field.client);
    field.must(1, "volume reset-brick v node1:/srv/b/v start");
    refused(&field, "volume reset-brick v node2:/srv/b/v start", "its set has no quorum");
    writer.end(&field.client);
}

/// What an administrator says of the age of files may be true of the wrong ones too.
#[test]
fn no_brick_is_reset_to_the_fragments_of_another_or_to_an_arbiters_files() {
    let kinds = [
        ("disperse 3 redundancy 1", "from its time as brick 3 of a set"),
        ("replica 3 arbiter 1", "like an arbiter"),
    ];
    for (kind, why) in kinds {
        let field = with_mounted(&format!("volume create v {kind} node{{1,2,3}}:/srv/b/v force"));
        must(&field.client, "seq 3000 > /mnt/m/f && umount /mnt/m");
        field.must(1, "volume reset-brick v node2:/srv/b/v start");
        must(field.node(2), "rm -r /srv/b/v");
        field.node(3).copy_folder("/srv/b/v", field.node(2), "/srv/b/v");
        must(field.node(2), VOUCH);
        refused(&field, "volume reset-brick v node2:/srv/b/v node2:/srv/b/v commit force", why);
    }
}
