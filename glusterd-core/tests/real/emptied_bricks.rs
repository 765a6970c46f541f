//! Bricks that lack what the others have: folders, files, or the owner and mode of the root.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::{delete, in_new_mount, must, refused, with_mounted};
use super::writer::Writer;

/// Of the folders of [`fill`].
const OWNERS: &str = "stat -c %u:%g:%a -- */s */s/.. | sort -u";

fn empty_and_reset(field: &Field, node: usize) {
    let brick = format!("node{node}:/srv/b/v");
    field.must_soon(1, &format!("volume reset-brick v {brick} start"));
    must(field.node(node), "rm -r /srv/b/v");
    field.must(1, &format!("volume reset-brick v {brick} {brick} commit force"));
}

fn fill(field: &Field) {
    must(
        &field.client,
        "cd /mnt/m && for d in $(seq 20) 'a b' -c; do mkdir -p -- \"$d/s\" && \
         for f in $(seq 5); do echo x | tee -- \"$d/$f\" > \"$d/s/$f\"; done; done && chown -R 7:8 ./* && chmod -R o= ./*",
    );
}

/// Waits until the daemons have made so many `lookups`, and a new mount lists all folders of [`fill`], and reads so many files.
#[track_caller]
fn await_listing(field: &Field, lookups: usize, files: usize) {
    assert!(files > 0);
    let seen = "find . -type d -name s | wc -l; find . -type f -name '?' -exec cat {} + | wc -l";
    // A mount that looks a folder up before the daemon does, and once more, could take its owner away.
    field.until("the folders are looked up", SETTLE, |field| {
        let log = |node| field.node(node).read("/var/log/glusterfs/glusterd.log");
        field.all().map(|node| log(node).matches("folders are looked up").count()).sum::<usize>()
            >= lookups
    });
    field.until("all folders and files are listed", SETTLE, |field| {
        in_new_mount(field, seen) == format!("22\n{files}\n")
    });
    field.until("the lookup is over", SETTLE, |field| {
        let left = "pgrep -f '[l]ost-folders'; ls -d /run/gluster/tmp/mnt*";
        field.all().all(|node| field.node(node).sh(left).out.is_empty())
    });
    assert_eq!(in_new_mount(field, OWNERS), "7:8:750\n");
}

/// In `/srv/b/v` of these nodes.
fn files_on(field: &Field, nodes: &[usize]) -> usize {
    let count = |node: &usize| {
        field.node(*node).sh("find /srv/b/v/* -type f -name '?' -size +0 | wc -l").out
    };
    nodes.iter().map(|node| count(node).trim().parse::<usize>().unwrap()).sum()
}

/// Clients list a folder from the brick that its name hashes to, and a rebalance lists folders from the first brick.
#[test]
fn files_of_other_bricks_are_listed_after_a_brick_without_copies_was_emptied() {
    let field = with_mounted("volume create v node{1,2,3}:/srv/b/v force");
    fill(&field);
    must(&field.client, "setfattr -n user.kept -v 1 /mnt/m");
    empty_and_reset(&field, 1);
    await_listing(&field, 1, files_on(&field, &[2, 3]));
    assert_eq!(field.node(1).sh("getfattr --only-values -n user.kept /srv/b/v").out, "1");

    // No folder is made while a brick is down, so the next daemon has to go on.
    field.must(1, "volume reset-brick v node3:/srv/b/v start");
    empty_and_reset(&field, 2);
    field.kill(1);
    field.start(1);
    field.must_soon(1, "volume start v force");
    await_listing(&field, 2, files_on(&field, &[3]));
}

/// The root of a single set has no layout, and gets one over both.
#[test]
fn folders_stay_listed_and_keep_their_owners_when_a_volume_gets_its_second_set() {
    let field = with_mounted("volume create v replica 3 node{1,2,3}:/srv/b/v force");
    fill(&field);
    let writer = Writer::begin(&field.client);
    field.must(2, "volume add-brick v node{1,2,3}:/srv/b/w force");
    field.until("the running mount lists them", SETTLE, |field| {
        field.node(3).sh("ls /srv/b/w | grep -c '^[0-9]*$'").out == "20\n"
            && field.client.sh("find /mnt/m -type d -name s | wc -l").out == "22\n"
    });
    // It is a client's second lookup that takes the owner and the mode away.
    for _ in 0..3 {
        let seen = field.client.sh(&format!("sleep 1.1; cd /mnt/m && {OWNERS}"));
        assert_eq!(seen.out, "7:8:750\n");
    }
    writer.end(&field.client);
    await_listing(&field, 1, 220);
}

/// As the daemon advises for a lost disk; and then with the former bricks beside an empty one.
#[test]
fn files_that_stay_are_listed_when_an_empty_brick_takes_the_place_of_a_lost_one() {
    let field = with_mounted("volume create v node{1,2,3}:/srv/b/v force");
    fill(&field);
    field.must(1, "volume reset-brick v node3:/srv/b/v start");
    field.must(1, "volume add-brick v node3:/srv/b/w force");
    field.must(1, "volume remove-brick v node3:/srv/b/v force");
    await_listing(&field, 1, files_on(&field, &[1, 2]));

    field.mount("v");
    delete(&field);
    field.must(1, "volume create v node3:/srv/b/x node1:/srv/b/v force");
    field.must(1, "volume start v");
    await_listing(&field, 2, files_on(&field, &[1]));
}

#[test]
fn files_of_other_sets_are_listed_after_all_fragments_of_one_were_lost() {
    let field =
        with_mounted("volume create v disperse 3 node{1,2,3}:/srv/b/w node{1,2,3}:/srv/b/v force");
    fill(&field);
    must(&field.client, "umount /mnt/m");
    let lost = files_on(&field, &[1]);
    for node in field.all() {
        field.must_soon(1, &format!("volume reset-brick v node{node}:/srv/b/v start"));
    }
    field.all().for_each(|node| empty_and_reset(&field, node));
    await_listing(&field, 1, 220 - lost);
}

/// With stock's daemon the first mount sets all roots to 0:0 and mode 000.
#[test]
fn a_new_volume_can_be_entered_though_its_folders_differ_in_owner_or_mode() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    must(field.node(1), "install -d -o 1000 -g 1001 /srv/b/v");
    must(field.node(3), "install -d -m 750 /srv/b/v");
    let create = "volume create v node{1,2,3}:/srv/b/v";
    refused(&field, create, "node1:/srv/b/v has 1000:1001 and 755, node2:/srv/b/v has 0:0 and 755");
    field.must(1, &format!("{create} force"));
    field.must(1, "volume start v");
    field.mount("v");
    assert_eq!(in_new_mount(&field, "stat -c %u:%g:%a ."), "1000:1001:755\n");
}

/// As after the advice for a corrupted file. A crawl finds only what its own brick has.
#[test]
fn a_full_heal_brings_files_back_to_each_copy() {
    let field = with_mounted("volume create v replica 3 node{1,2,3}:/srv/b/v force");
    must(&field.client, "cd /mnt/m && for n in 1 2 3; do mkdir $n && echo $n > $n/f; done");
    must(&field.client, "umount /mnt/m");
    for node in field.all() {
        must(field.node(node), &format!("find /srv/b/v -samefile /srv/b/v/{node}/f | xargs rm"));
    }
    field.until("each brick has all files", SETTLE, |field| {
        let _not_up_yet = field.gluster(1, "volume heal v full");
        field.all().all(|node| field.node(node).sh("cat /srv/b/v/*/f").out == "1\n2\n3\n")
    });
}

/// Nothing was written meanwhile, so no brick has noted that the other one lacks something.
#[test]
fn a_copy_that_was_stopped_to_be_emptied_stands_in_for_no_brick_that_is_down() {
    let field = with_mounted("volume create v replica 2 node{1,2}:/srv/b/v force");
    must(&field.client, "echo x > /mnt/m/f && umount /mnt/m");
    field.until("nothing waits to be healed", SETTLE, |field| {
        field.gluster(1, "volume heal v info").out.matches("Number of entries: 0").count() == 2
    });
    field.must(1, "volume reset-brick v node1:/srv/b/v start");
    must(field.node(2), "pkill -KILL -x glusterfsd");
    field.until("no brick runs", SETTLE, |field| {
        field.must(1, "volume status v node2:/srv/b/v --xml").contains("<status>0</status>")
    });
    let remove = "volume remove-brick v replica 1 node2:/srv/b/v force";
    refused(&field, remove, "has files that are not healed on node1:/srv/b/v yet");
    refused(&field, "volume reset-brick v node2:/srv/b/v start", "no other brick serves in full");
    // The next daemon does not know why the brick is down.
    field.kill(1);
    must(field.node(1), "rm -r /srv/b/v");
    field.start(1);
    field.until("its node answers", SETTLE, |field| {
        field.gluster(2, "volume status v node1:/srv/b/v --xml").out.contains("<status>0</status>")
    });
    let done = field.gluster(2, remove);
    assert!(done.exit != 0 && done.err.contains("has files that are not healed"), "{done:?}");
}
