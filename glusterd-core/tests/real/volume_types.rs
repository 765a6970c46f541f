//! Changes of bricks in volumes with an arbiter or with fragments, where rules for plain copies do not fit.

use super::field::{Field, SETTLE};
use super::former_bricks::{delete, must, refused, with_mounted};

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
    field.must(1, "volume reset-brick v node2:/srv/b/v start");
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
