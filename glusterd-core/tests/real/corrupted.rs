//! Files that rot on a brick are found and named, and the bricks that have them intact stay.

use super::field::{Field, SETTLE};
use super::former_bricks::{must, refused, with_mounted};
use super::operators::finds;

/// Switches bitrot detection on, and writes the file `f`. Returns when the brick of node3 has signed it.
fn write_signed(field: &Field) {
    field.must(1, "volume bitrot v enable");
    field.must(1, "volume bitrot v signing-time 1");
    must(&field.client, "seq 3000 > /mnt/m/f");
    // The bitrot daemon may miss a file, and signs it at its next start, which another number of threads brings about.
    let signed = "for n in $(seq 20); do sleep 1; getfattr -n trusted.bit-rot.signature /srv/b/v/f && exit; done; exit 1";
    let is_signed = (5..9).any(|threads| {
        field.must(1, &format!("volume bitrot v signer-threads {threads}"));
        field.node(3).sh(signed).exit == 0
    });
    assert!(is_signed);
}

fn corrupt_and_scrub(field: &Field) {
    must(field.node(3), "printf XXXX | dd of=/srv/b/v/f bs=1 seek=100 conv=notrunc status=none");
    field.until("the scrubber has found it", SETTLE, |field| {
        field.gluster(1, "volume bitrot v scrub ondemand");
        field.node(3).sh("sleep 2; getfattr -n trusted.bit-rot.bad-file /srv/b/v/f").exit == 0
    });
}

#[test]
fn a_brick_that_was_started_again_is_scrubbed() {
    let field = with_mounted("volume create v replica 3 node{1,2,3}:/srv/b/v force");
    write_signed(&field);
    must(field.node(3), "pkill -KILL -x glusterfsd");
    finds(field.node(1), &["brick-down"], 2);
    field.must(1, "volume start v force");
    corrupt_and_scrub(&field);
}

#[test]
fn a_brick_stays_until_a_corrupted_fragment_of_another_one_is_healed() {
    let field = with_mounted("volume create v disperse 3 redundancy 1 node{1,2,3}:/srv/b/v force");
    write_signed(&field);
    corrupt_and_scrub(&field);
    let replace = "volume replace-brick v node2:/srv/b/v node2:/srv/b/new commit force";
    refused(&field, replace, "is needed for files that are corrupted on node3:/srv/b/v");
    let stop = "volume reset-brick v node2:/srv/b/v start";
    refused(&field, stop, "is needed for files that are corrupted on node3:/srv/b/v");
    finds(field.node(1), &["files-corrupted"], 2);
    must(field.node(3), "cd /srv/b/v/.glusterfs && mv quarantine kept && touch quarantine");
    refused(&field, replace, "not known which files are corrupted on node3:/srv/b/v");
    must(field.node(3), "cd /srv/b/v/.glusterfs && rm quarantine && mv kept quarantine");

    must(field.node(3), "find /srv/b/v -samefile /srv/b/v/f | xargs rm");
    field.until("it is healed", SETTLE, |field| {
        field.gluster(1, "volume heal v full");
        field.node(3).sh("sleep 2; test -s /srv/b/v/f").exit == 0
    });
    field.until(replace, SETTLE, |field| field.gluster(1, replace).exit == 0);
    must(&field.client, "umount /mnt/m");
    field.mount("v");
    must(&field.client, "seq 3000 | cmp - /mnt/m/f");
}
