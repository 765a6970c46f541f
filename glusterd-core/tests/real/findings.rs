//! Findings that take more than a command to provoke: each goes with the remedy that it names.

#[path = "../../../backend-doozer/tests/service/mod.rs"]
#[allow(dead_code, reason = "the backend's own tests use the rest")]
mod doozer;

use super::field::{Backend, Field, Plan, SETTLE};
use super::operators::{ask, finds, is_well_once_healed};
use super::sandbox::{Kind, Sandbox};
use super::service::{configure, own_settings};
use nix::sched::{CloneFlags, setns};
use serde_json::Value;

/// Puts an empty file system in the place of a brick's disk.
const EXCHANGE: &str =
    "umount -l /srv/b/disk && mount -t tmpfs tmpfs /srv/b/disk && mkdir /srv/b/disk/v";

/// A daemon whose clock is as many seconds off as stand in `/run/off`. With libfaketime's fix for monotonic clocks the timers
/// of the processes that it starts would never sleep.
pub const WITH_OWN_CLOCK: &str = "echo +0 > /run/off; \
    LD_PRELOAD=$(ls /usr/lib/*/faketime/libfaketimeMT.so.1) FAKETIME_TIMESTAMP_FILE=/run/off FAKETIME_NO_CACHE=1 \
    FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_FORCE_MONOTONIC_FIX=0 glusterd --pid-file=/run/glusterd.pid";

/// The elected node tells the time when it writes what it has found.
#[test]
fn a_clock_that_is_off_is_named_until_it_is_set() {
    let field = Field::new(Plan::of(Backend::Local, 2));
    field.start(1);
    let started = field.node(2).sh(WITH_OWN_CLOCK);
    assert_eq!(started.exit, 0, "{started:?}");
    field.must(1, "peer probe node2");
    field.must(1, "volume create v node1:/srv/b/v");
    let (risky, usual) = (["no-third-voter", "option-risky"], ["no-third-voter"]);
    let tell = || {
        for _ in 0..2 {
            field.must(1, "volume set v cluster.ensure-durability off");
            field.until("it is written", SETTLE, |field| names(field.node(1), &risky));
            field.must(1, "volume reset v cluster.ensure-durability");
            field.until("it is written", SETTLE, |field| !names(field.node(1), &risky[1..]));
        }
    };
    finds(field.node(1), &usual, 0);
    assert_eq!(field.node(2).sh("echo +30 > /run/off").exit, 0);
    tell();
    finds(field.node(1), &["clock-apart", "no-third-voter"], 1);
    let told = field.node(1).sh("glusterd health").out;
    // It is compared with that of the node that looks after the pool, and of two each may be the one.
    let says = |node: &str, side: &str| told.contains(node) && told.contains(side);
    let is_named = says("The clock of node2 is ", " s ahead of")
        || says("The clock of node1 is ", " s behind the");
    assert!(is_named, "{told}");
    assert_eq!(field.node(2).sh("echo +0 > /run/off").exit, 0);
    tell();
    finds(field.node(1), &usual, 0);
}

fn names(machine: &Sandbox, codes: &[&str]) -> bool {
    let told = machine.sh("glusterd health").out;
    codes.iter().all(|code| told.contains(&format!(" {code}, since ")))
}

/// The translators lie in a folder of the test's own, in which files are exchanged as by a package.
#[test]
fn bricks_and_mounts_that_outlive_their_programs_are_named() {
    let node = Sandbox::new(Kind::Ours);
    let run = |script: &str| {
        let folder = "set -e; cd $(dirname $(ls -d /usr/lib/*/glusterfs/*/xlator | tail -1))";
        let done = node.sh(&format!("{folder}; {script}"));
        assert_eq!(done.exit, 0, "{done:?}");
    };
    run("cp -a xlator /mnt/xlator && mount --bind /mnt/xlator xlator");
    node.start();
    node.must("volume create v node1:/srv/b/v force");
    node.must("volume start v");
    run("mount -t glusterfs node1:/v /mnt/m");
    finds(&node, &[], 0);
    run("cp -a xlator/storage/posix.so xlator/new && mv xlator/new xlator/storage/posix.so");
    finds(&node, &["program-outdated"], 1);
    run("umount /mnt/m");
    node.must("volume stop v");
    node.must("volume start v");
    run("mount -t glusterfs node1:/v /mnt/m");
    finds(&node, &[], 0);
    run("rm xlator/mount/fuse.so");
    finds(&node, &["mount-outdated"], 1);
    run("umount /mnt/m");
    finds(&node, &[], 0);
}

/// The release is that of the newest translators that are installed.
#[test]
fn nodes_with_different_releases_are_named_until_they_have_the_same() {
    let field = Field::new(Plan::of(Backend::Local, 2));
    let other = "folder=$(ls -d /usr/lib/*-linux-gnu/glusterfs); mkdir -p /run/lib/new /run/lib/work; \
                 mount -t overlay -o lowerdir=$folder,upperdir=/run/lib/new,workdir=/run/lib/work overlay $folder && \
                 mkdir -p $folder/10.99/rpc-transport && touch $folder/10.99/rpc-transport/socket.so";
    assert_eq!(field.node(2).sh(other).exit, 0);
    field.all().for_each(|node| field.start(node));
    field.must(1, "peer probe node2");
    finds(field.node(1), &["releases-differ", "no-third-voter"], 1);
    let told = field.node(1).sh("glusterd health").out;
    assert!(told.contains("node2 has 10.99"), "{told}");
    field.node(2).end("TERM");
    assert_eq!(field.node(2).sh("rm -r /usr/lib/*-linux-gnu/glusterfs/10.99").exit, 0);
    field.start(2);
    finds(field.node(1), &["no-third-voter"], 0);
}

/// A mount whose server says nothing any more is like a disk that hangs: whoever asks it waits for ever.
#[test]
fn a_disk_that_does_not_answer_is_exchanged() {
    let sandbox = Sandbox::started(Kind::Ours);
    assert_eq!(sandbox.sh("mkdir /srv/b/disk").exit, 0);
    sandbox.must("volume create far node1:/srv/b/far");
    sandbox.must("volume start far");
    sandbox.must("volume create v replica 2 node1:/srv/b/disk/v node1:/srv/b/v force");
    sandbox.must("volume start v");
    let hang = "mount -t glusterfs node1:/far /srv/b/disk && mkdir /srv/b/disk/v && \
                kill -STOP $(pgrep -f 'glusterfs .*/srv/b/disk$')";
    assert_eq!(sandbox.sh(hang).exit, 0);
    finds(&sandbox, &["disk-silent"], 2);
    let remedy = "volume reset-brick v node1:/srv/b/disk/v start";
    let told = sandbox.sh("glusterd health").out;
    assert!(told.contains(&format!("'gluster {remedy}'")), "{told}");
    sandbox.must(remedy);
    assert_eq!(sandbox.sh(EXCHANGE).exit, 0);
    let brick = "node1:/srv/b/disk/v";
    sandbox.must(&format!("volume reset-brick v {brick} {brick} commit force"));
    finds(&sandbox, &[], 0);
}

/// Mounts a file system that can be frozen at `/srv/b/disk`, and at `/mnt/m` too.
pub const OWN_DISK: &str = "cd /srv/b && truncate -s 320M image && mkfs.xfs -q image && mkdir disk && mount -o loop image disk && mount --bind disk /mnt/m";

/// A file system that stays frozen keeps its loop device and its writers beyond the sandbox.
pub struct Thaw<'a>(pub &'a Sandbox);

impl Drop for Thaw<'_> {
    fn drop(&mut self) {
        self.0.sh("fsfreeze --unfreeze /mnt/m");
    }
}

/// The first brick of `v` has a file system of its own, which is also mounted at `/mnt/m`, and frozen.
fn freeze_a_brick(sandbox: &Sandbox) -> Thaw<'_> {
    assert_eq!(sandbox.sh(OWN_DISK).exit, 0);
    sandbox.must("volume create v replica 2 node1:/srv/b/disk/v node1:/srv/b/v force");
    sandbox.must("volume set v storage.health-check-interval 1");
    sandbox.must("volume start v");
    let thaw = Thaw(sandbox);
    assert_eq!(sandbox.sh("fsfreeze --freeze /mnt/m").exit, 0);
    thaw
}

#[test]
fn a_disk_is_exchanged_while_threads_of_the_former_process_wait_for_it() {
    let sandbox = Sandbox::started(Kind::Ours);
    let _thaw = freeze_a_brick(&sandbox);
    sandbox.until("a thread waits", SETTLE, |it| {
        it.sh("ps -eLo stat,comm | grep -q '^D.*glfs_posixhc'").exit == 0
    });
    let brick = "node1:/srv/b/disk/v";
    sandbox.must(&format!("volume reset-brick v {brick} start"));
    assert_eq!(sandbox.sh(EXCHANGE).exit, 0);
    sandbox.must(&format!("volume reset-brick v {brick} {brick} commit force"));
}

#[test]
fn a_frozen_disk_is_named_until_it_is_thawed() {
    let sandbox = Sandbox::started(Kind::Ours);
    let thaw = freeze_a_brick(&sandbox);
    finds(&sandbox, &["brick-stalled"], 2);
    let told = sandbox.sh("glusterd health").out;
    assert!(told.contains("node1:/srv/b/disk/v") && !told.contains("node1:/srv/b/v"), "{told}");
    // A daemon that starts raises the counters of its bricks, and has to end all the same.
    let counter = || sandbox.sh("cat /srv/b/v/.glusterfs/rollback_counter").out;
    sandbox.end("TERM");
    let before = counter();
    sandbox.start();
    let limit = std::time::Duration::from_secs(60);
    sandbox.until("the other brick's counter is raised", limit, |_| counter() != before);
    sandbox.end("TERM");
    sandbox.start();
    drop(thaw);
    finds(&sandbox, &[], 0);
}

#[test]
fn a_dispersed_file_that_is_being_written_waits_for_no_heal() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v disperse 3 node1:/srv/b/{a,b,c} force");
    sandbox.must("volume start v");
    assert_eq!(sandbox.sh("mount -t glusterfs node1:/v /mnt/m").exit, 0);
    let mut writer =
        sandbox.spawn("while [ ! -e /run/enough ]; do echo more; sleep 0.2; done > /mnt/m/log");
    // Bricks are looked at every 15 s.
    for _ in 0..35 {
        assert!(!names(&sandbox, &["heal-waits"]));
        std::thread::sleep(std::time::Duration::from_secs(1));
    }
    sandbox.sh("kill -9 $(pgrep -f 'glusterfsd.*brick-name /srv/b/c')");
    // Each brick has a finding of its own, and they come one after the other or at once.
    sandbox.until("a heal waits", SETTLE, |it| names(it, &["brick-down", "heal-waits"]));
    sandbox.sh("touch /run/enough");
    writer.wait().unwrap();
    sandbox.must("volume start v force");
    is_well_once_healed(&sandbox);
}

/// A pool of stock's is taken over while one of its nodes is off.
#[test]
fn a_member_without_a_key_is_named_until_it_comes() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    let stock = "/usr/sbin/glusterd --pid-file=/run/glusterd.pid";
    field.each(&[1, 2, 3], |node| assert_eq!(field.node(node).sh(stock).exit, 0));
    field.form_pool(3);
    field.each(&[1, 2, 3], |node| field.node(node).end("TERM"));
    field.each(&[1, 2], |node| field.start(node));
    field.until("never-joined", SETTLE, |field| names(field.node(1), &["never-joined"]));
    assert!(field.node(1).sh("glusterd health").out.contains("Start glusterd on node3"));
    field.start(3);
    finds(field.node(1), &[], 0);
}

#[test]
fn a_service_without_disks_is_named_until_the_pool_has_moved() {
    let sandbox = own_settings();
    let network = std::fs::File::open(sandbox.network()).unwrap();
    let servers = std::thread::spawn(|| {
        setns(network, CloneFlags::CLONE_NEWNET).unwrap();
        doozer::start()
    });
    let servers = servers.join().unwrap();
    let url = servers.direct_url("gluster");
    configure(&sandbox, &url);
    sandbox.start();
    finds(&sandbox, &["service-in-memory"], 1);
    sandbox.must("volume create v node1:/srv/b/v");
    sandbox.end("TERM");
    let copied = sandbox.sh(&format!("glusterd coordinator copy {url} local:"));
    assert_eq!(copied.exit, 0, "{copied:?}");
    configure(&sandbox, "local:");
    sandbox.start();
    finds(&sandbox, &[], 0);
    sandbox.must("volume start v");
}

#[test]
fn a_lost_server_of_etcd_is_named_until_it_is_back() {
    let sandbox = own_settings();
    let start = |n: u8| {
        let (clients, peers) =
            (format!("http://127.0.0.{n}:2379"), format!("http://127.0.0.{n}:2380"));
        let all = "e1=http://127.0.0.1:2380,e2=http://127.0.0.2:2380,e3=http://127.0.0.3:2380";
        let done = sandbox.sh(&format!(
            "setsid etcd --name e{n} --data-dir /run/e{n} --listen-client-urls {clients} --advertise-client-urls \
             {clients} --listen-peer-urls {peers} --initial-advertise-peer-urls {peers} --initial-cluster {all} \
             >> /run/service.log 2>&1 & echo $! > /run/e{n}.pid"
        ));
        assert_eq!(done.exit, 0, "{done:?}");
    };
    (1..=3).for_each(start);
    configure(&sandbox, "etcd://127.0.0.1:2379,127.0.0.2:2379,127.0.0.3:2379");
    sandbox.start();
    finds(&sandbox, &[], 0);
    assert_eq!(sandbox.sh("kill -9 $(cat /run/e3.pid)").exit, 0);
    finds(&sandbox, &["server-lost"], 1);
    let told = sandbox.sh("glusterd health").out;
    assert!(told.contains("2 of 3 are left") && told.contains("Start the server e3"), "{told}");
    start(3);
    finds(&sandbox, &[], 0);
}

/// The daemon's clock is set forward, five minutes at a time.
#[test]
fn a_backlog_that_grows_is_named_until_it_is_healed() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v replica 2 node1:/srv/b/a node1:/srv/b/b force");
    sandbox.must("volume start v");
    assert_eq!(sandbox.sh("mount -t glusterfs node1:/v /mnt/m").exit, 0);
    sandbox.end("TERM");
    assert_eq!(sandbox.sh(WITH_OWN_CLOCK).exit, 0);
    finds(&sandbox, &[], 0);
    sandbox.sh("kill -9 $(pgrep -f 'glusterfsd.*brick-name /srv/b/b')");
    let last_backlog = |machine: &Sandbox| {
        let (_, text) = ask(machine, "", &["GET", "/api/v1/volumes/v/trend"]);
        let trend: Value = serde_json::from_str(&text).ok()?;
        trend[0]["to_heal"].as_array()?.last()?.as_u64()
    };
    for step in 1..=3 {
        assert!(!names(&sandbox, &["heal-grows"]), "after {} points", step - 1);
        let more = format!("for i in $(seq 10); do echo $i > /mnt/m/{step}-$i || exit 1; done");
        assert_eq!(sandbox.sh(&format!("{more}; echo +{} > /run/off", step * 310)).exit, 0);
        sandbox.until("the next point", SETTLE, |it| last_backlog(it) >= Some(step * 10));
    }
    finds(&sandbox, &["brick-down", "heal-grows", "heal-waits"], 2);
    sandbox.must("volume start v force");
    is_well_once_healed(&sandbox);
}

#[test]
fn a_leader_with_a_full_disk_is_named_and_holds_up_nobody() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    let work = "/var/lib/glusterd";
    let small = format!(
        "cp -a {work} /run/w && mount -t tmpfs -o size=16m tmpfs {work} && cp -a /run/w/. {work}"
    );
    assert_eq!(field.node(1).sh(&small).exit, 0);
    (1..=3).for_each(|node| field.start(node));
    field.must(1, "peer probe node2");
    field.must(1, "peer probe node3");
    field.await_masters();
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    finds(field.node(2), &[], 0);
    field.node(1).sh(&format!("cat /dev/zero > {work}/filler"));
    for mark in 0..30 {
        field.until("a change", SETTLE, |field| {
            field.gluster(2, &format!("volume set v user.mark {mark}")).exit == 0
        });
    }
    finds(field.node(2), &["workdir-unusable"], 2);
    assert_eq!(field.node(1).sh(&format!("rm {work}/filler")).exit, 0);
    finds(field.node(2), &[], 0);
}
