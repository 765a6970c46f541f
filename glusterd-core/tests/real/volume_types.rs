//! Changes of bricks in volumes with an arbiter or with fragments, where rules for plain copies do not fit.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::{delete, must, refused, stop_needed, with_mounted};

const DISPERSED: &str = "volume create v disperse 3 redundancy 1 node{1,2,3}:/srv/b/v force";
const COPIES: &str = "volume create v replica 3 node{1,2,3}:/srv/b/v force";

fn await_bricks(field: &Field, nodes: &[usize]) {
    field.until("the bricks run", SETTLE, |field| {
        let status = |node| field.gluster(1, &format!("volume status v node{node}:/srv/b/v"));
        nodes.iter().all(|node| status(node).out.contains(" Y "))
    });
}

/// Without the arbiter clients would read the old contents from node1.
#[test]
fn an_arbiter_stays_that_alone_knows_a_copy_to_be_behind() {
    let field = with_mounted("volume create v replica 3 arbiter 1 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume heal v disable");
    field.must(1, "volume reset-brick v node1:/srv/b/v start");
    must(&field.client, "echo y > /mnt/m/probe && umount /mnt/m");
    field.must(1, "volume start v force");
    stop_needed(&field, "v node2:/srv/b/v");
    let replace = "volume replace-brick v node3:/srv/b/v node3:/srv/b/w commit force";
    for command in ["volume remove-brick v replica 2 node3:/srv/b/v force", replace] {
        refused(&field, command, "not healed on node1:/srv/b/v yet");
    }
    field.must(1, "volume start v force");
    await_bricks(&field, &[1, 2]);
    field.must(1, replace);
    // The daemon's own mount has a name, so that one which is left behind does not count as a user's.
    let named =
        "grep -q -e '--process-name replace-brick' /var/log/glusterfs/v-replace-brick-mount.log";
    assert!(field.all().any(|node| field.node(node).sh(named).exit == 0));
}

#[test]
fn old_fragments_do_not_come_back() {
    let field = with_mounted(DISPERSED);
    must(&field.client, "umount /mnt/m");
    field.must(1, "volume replace-brick v node3:/srv/b/v node3:/srv/b/w commit force");
    let back = "volume replace-brick v node3:/srv/b/w node3:/srv/b/v commit force";
    refused(&field, back, "files would be lost with the next brick");
    must(field.node(3), "touch /srv/b/v/.glusterfs-files-are-current");
    field.must(1, back);
}

#[test]
fn fragments_and_whole_files_are_not_taken_for_each_other() {
    let field = with_mounted(DISPERSED);
    delete(&field);
    refused(&field, COPIES, "would take them for whole files");
    refused(&field, "volume create v node1:/srv/b/v force", "would take them for whole files");
    field.each(&[1, 2, 3], |node| must(field.node(node), "rm -r /srv/b/v"));
    field.must(1, COPIES);
    field.must(1, "volume start v");
    field.mount("v");
    delete(&field);
    refused(&field, DISPERSED, "would take them for fragments");
    field.must(1, COPIES);
}

#[test]
fn a_brick_stays_that_writers_of_fragments_need_for_their_quorum() {
    let field = with_mounted(DISPERSED);
    field.must(1, "volume set v disperse.quorum-count 3");
    let replace = "volume replace-brick v node3:/srv/b/v node3:/srv/b/w commit force";
    refused(&field, replace, "gluster volume reset v disperse.quorum-count");
    field.must(1, "volume reset v disperse.quorum-count");
    field.must(1, replace);
}

/// The quota daemon of GlusterFS 11 would crash at lookups in any volume but its first.
#[test]
fn quota_of_two_volumes_is_counted_by_one_process() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    for volume in ["a", "v"] {
        field.must(1, &format!("volume create {volume} replica 3 node{{1,2,3}}:/srv/b/{volume}"));
        field.must(1, &format!("volume start {volume}"));
        for line in ["enable", "soft-timeout 0", "hard-timeout 0"] {
            field.must(1, &format!("volume quota {volume} {line}"));
        }
        let limit = format!("volume quota {volume} limit-usage / 20MB");
        field.until(&limit, SETTLE, |field| field.gluster(1, &limit).exit == 0);
    }
    field.mount("v");
    let daemons =
        || field.each(&[1, 2, 3], |node| field.node(node).sh("pgrep -f 'gluster/quota[d] '").out);
    let ran = daemons();
    must(
        &field.client,
        "for n in $(seq 100); do mkdir /mnt/m/d$n && echo x > /mnt/m/d$n/f || exit; done",
    );
    let full = field.client.sh("dd if=/dev/zero of=/mnt/m/large bs=1M count=60 oflag=sync");
    assert!(full.err.contains("quota exceeded"), "{full:?}");
    assert!(field.must(2, "volume quota v list").contains("20.0MB"));
    assert_eq!(daemons(), ran);
}
