//! Bricks with bitrot detection lose their signers at changes of their volfiles: they get them back, or are named.

use super::field::{Backend, Field, Plan, SETTLE};
use super::operators::finds;
use super::sandbox::{Kind, STOCK, Sandbox};
use super::writer::Writer;

/// Threads that sign files, in all processes of bricks.
fn signers(machine: &Sandbox) -> usize {
    let names =
        machine.sh("for pid in $(pgrep -x glusterfsd); do cat /proc/$pid/task/*/comm; done");
    names.out.matches("glfs_brssign").count()
}

/// Waits until a brick of the volume on the machine has loaded that value of `performance.io-thread-count`, and so many signers run.
fn await_signers(machine: &Sandbox, volume: &str, threads: u32, count: usize) {
    let dump = format!(
        "rm -f /run/gluster/*.dump.*; gluster volume statedump {volume} priv > /dev/null; cat /run/gluster/*.dump.*"
    );
    let loaded = format!("maximum_threads_count={threads}\n");
    machine.until("the brick has the change", SETTLE, |it| it.sh(&dump).out.contains(&loaded));
    machine.until("its signer runs", SETTLE, |it| signers(it) == count);
}

#[test]
fn files_are_signed_after_changes_and_restarts() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.must(1, "volume bitrot v enable");
    field.must(1, "volume bitrot v signing-time 1");
    field.mount("v");
    let writer = Writer::begin(&field.client);
    field.must(1, "volume set v performance.io-thread-count 11");
    field.all().for_each(|node| await_signers(field.node(node), "v", 11, 1));

    field.kill(3);
    field.must(1, "volume set v performance.io-thread-count 12");
    field.start(3);
    field.all().for_each(|node| await_signers(field.node(node), "v", 12, 1));
    field.must(1, "volume set v performance.io-thread-count 13");
    field.all().for_each(|node| await_signers(field.node(node), "v", 13, 1));

    assert_eq!(field.client.sh("echo text > /mnt/m/signed").exit, 0);
    let is_signed = "getfattr -n trusted.bit-rot.signature /srv/b/v/signed";
    let policies = "ps -eL -o cls=,comm= | grep clogecon";
    field
        .all()
        .for_each(|node| assert_eq!(field.node(node).sh(policies).out.trim(), "FF glfs_clogecon"));
    // With that priority one in a hundred of GlusterFS's bitrot daemons hears of no files from its start on.
    field.until("a copy is signed", SETTLE, |field| {
        field.all().any(|node| field.node(node).sh(is_signed).exit == 0)
    });
    field.must(1, "volume bitrot v scrub status");
    writer.end(&field.client);
}

/// Under stock's daemon the old bricks sign nothing from then on.
#[test]
fn a_shared_process_has_all_signers_after_add_brick() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume set all cluster.brick-multiplex on");
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.must(1, "volume bitrot v enable");
    field.until("the signers run", SETTLE, |field| {
        field.all().all(|node| signers(field.node(node)) == 1)
    });
    // The daemons have looked twice by then.
    std::thread::sleep(std::time::Duration::from_secs(8));
    field.must(1, "volume add-brick v node{1,2,3}:/srv/b/w force");
    // The old bricks have loaded their new volfiles by then.
    std::thread::sleep(std::time::Duration::from_secs(5));
    field.until("all signers run", SETTLE, |field| {
        field.all().all(|node| signers(field.node(node)) == 2)
    });
}

#[test]
fn a_shared_process_that_lacks_an_unknown_signer_is_named() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume set all cluster.brick-multiplex on");
    for volume in ["a", "b"] {
        sandbox.must(&format!("volume create {volume} node1:/srv/b/{volume} force"));
        sandbox.must(&format!("volume start {volume}"));
    }
    sandbox.must("volume bitrot a enable");
    sandbox.must("volume bitrot b enable");
    sandbox.until("both signers run", SETTLE, |it| signers(it) == 2);
    sandbox.end("TERM");
    assert_eq!(sandbox.sh(STOCK).exit, 0);
    sandbox.until("stock has the bricks", SETTLE, |it| {
        let shown = it.gluster("volume status").out;
        shown.lines().filter(|line| line.starts_with("Brick ") && line.contains(" Y ")).count() == 2
    });
    sandbox.must("volume set a performance.io-thread-count 11");
    await_signers(&sandbox, "a", 11, 1);
    sandbox.end("TERM");
    sandbox.start();
    finds(&sandbox, &["signer-missing", "signer-missing"], 1);
    assert_eq!(signers(&sandbox), 1, "the other one was not cancelled");

    sandbox.sh("while pkill -x glusterfsd; do sleep 0.2; done");
    sandbox.must("volume start a force");
    sandbox.must("volume start b force");
    finds(&sandbox, &[], 0);
    assert_eq!(signers(&sandbox), 2);
}

#[test]
fn no_value_keeps_the_signer_from_starting() {
    let machine = Sandbox::started(Kind::Ours);
    machine.must("volume create v node1:/srv/b/v force");
    machine.must("volume start v");
    let said = ["expiry-time -1", "signer-threads 0"]
        .map(|it| machine.gluster(&format!("volume set v features.{it}")));
    machine.must("volume bitrot v enable");
    machine.must("volume bitrot v signing-time 1");
    assert_eq!(machine.sh("mount -t glusterfs node1:/v /mnt/m && echo x > /mnt/m/f").exit, 0);
    machine.until("the file is signed", SETTLE, |it| {
        it.sh("getfattr -n trusted.bit-rot.signature /srv/b/v/f").exit == 0
    });
    assert!(said.iter().all(|it| it.err.contains("expected a number from")), "{said:?}");
}
