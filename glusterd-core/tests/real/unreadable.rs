//! What cannot be read, or gives no answer, does not count as absent, empty or healed.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::{must, with_mounted};
use super::operators::finds;
use super::sandbox::{Kind, Sandbox};
use super::writer::Writer;
use glusterd_core::host::{Command, Dirs, Exit, Host, RealHost};
use std::time::Duration;

fn brick_processes(machine: &Sandbox) -> String {
    machine.sh("pgrep -x glusterfsd").out
}

pub fn is_online(machine: &Sandbox, brick: &str) -> bool {
    machine.gluster(&format!("volume status {brick} --xml")).out.contains("<status>1</status>")
}

fn with_mounted_copies() -> Field {
    with_mounted("volume create v replica 3 node{1,2,3}:/srv/b/v force")
}

#[test]
fn a_stop_ends_bricks_that_have_lost_their_mark_or_were_started_by_hand() {
    let field = with_mounted_copies();
    let writer = Writer::begin(&field.client);
    let (unmarked, by_hand) = (field.node(3), field.node(2));
    let ran = brick_processes(unmarked);
    assert_eq!(unmarked.sh("setfattr -x trusted.glusterfs.volume-id /srv/b/v").exit, 0);
    field.kill(3);
    field.start(3);
    unmarked.until("the brick is adopted", SETTLE, |it| is_online(it, "v node3:/srv/b/v"));
    assert_eq!(brick_processes(unmarked), ran);
    writer.end(&field.client);

    let end = "cp /proc/$(pgrep -x glusterfsd)/cmdline /run/words && pkill -KILL -x glusterfsd";
    let restart = || {
        assert_eq!(by_hand.sh(end).exit, 0);
        by_hand.until("the brick is down", SETTLE, |it| !is_online(it, "v node2:/srv/b/v"));
        assert_eq!(by_hand.sh("xargs -0 env < /run/words > /dev/null 2>&1").exit, 0);
    };
    restart();
    by_hand.until("the brick is adopted", SETTLE, |it| is_online(it, "v node2:/srv/b/v"));
    // The stop mostly comes before the adoption.
    restart();
    field.must(1, "volume stop v");
    field.all().for_each(|node| assert_eq!(brick_processes(field.node(node)), "", "node{node}"));
}

/// Covers the brick of volume `a` with a mount of FUSE that nobody serves.
pub const HANG: &str = "exec 3<> /dev/fuse && mount -i -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0 none /srv/b/a && \
                    { setsid sleep 600 > /dev/null 2>&1 & echo $! > /run/disk.pid; }";

#[test]
fn a_disk_that_hangs_holds_up_no_other_volume() {
    let field = with_shared_process(&["a", "v"]);
    field.mount("v");
    let (writer, node) = (Writer::begin(&field.client), field.node(3));
    node.end("TERM");
    assert_eq!(node.sh(&format!("pkill -KILL -x glusterfsd; {HANG}")).exit, 0);
    field.start(3);
    node.until("the other brick runs", SETTLE, |it| is_online(it, "v node3:/srv/b/v"));
    assert_eq!(node.sh("kill $(cat /run/disk.pid) && umount -l /srv/b/a").exit, 0);
    node.until("the brick runs", SETTLE, |it| is_online(it, "a node3:/srv/b/a"));
    writer.end(&field.client);
}

#[test]
fn a_self_heal_daemon_that_hangs_is_replaced_when_a_volume_starts() {
    let field = with_mounted_copies();
    field.must(1, "volume create w replica 3 node{1,2,3}:/srv/b/w force");
    let (writer, node) = (Writer::begin(&field.client), field.node(3));
    let healer = || node.sh("pgrep -f 'process-name glustersh[d]'").out;
    let hung = healer();
    assert_eq!(node.sh(&format!("kill -STOP {hung}")).exit, 0);
    field.must(1, "volume start w");
    let now = healer();
    assert!(now.lines().count() == 1 && now != hung, "{now}");
    assert_eq!(node.sh("cat /run/gluster/shd/[vw]/*.pid | sort -u").out, now);
    writer.end(&field.client);
}

/// One that somebody has killed afterwards stays down.
#[test]
fn a_self_heal_daemon_that_crashes_is_started_again() {
    let field = with_mounted_copies();
    field.must(1, "volume create w replica 3 node{1,2,3}:/srv/b/w force");
    field.must(1, "volume start w");
    let (writer, node) = (Writer::begin(&field.client), field.node(3));
    let healer = || node.sh("pgrep -f 'process-name glustersh[d]'").out;
    let crashed = healer();
    node.crash("process-name glustersh[d]");
    node.until("another one heals both volumes", SETTLE, |node| {
        let now = healer();
        ![&*crashed, ""].contains(&&*now)
            && node.sh("cat /run/gluster/shd/[vw]/*.pid").out == now.repeat(2)
    });
    field.until("it answers", SETTLE, |field| field.gluster(3, "volume heal w").exit == 0);
    must(node, &format!("kill -KILL {}", healer()));
    // Longer than the pause after a restart.
    std::thread::sleep(Duration::from_secs(15));
    assert_eq!(healer(), "");
    writer.end(&field.client);
}

#[test]
fn a_stop_that_takes_long_ends_no_daemon_of_a_volume_that_was_started_meanwhile() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create slow node1:/srv/b/slow force");
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start slow");
    let node = field.node(1);
    let frozen = brick_processes(node);
    assert_eq!(node.sh(&format!("kill -STOP {frozen}")).exit, 0);
    let daemons = || node.sh("pgrep -f 'process-name (glustersh[d]|quota[d])'").out;
    std::thread::scope(|scope| {
        let stop = scope.spawn(|| field.must(2, "volume stop slow"));
        node.until("the stop is made", SETTLE, |it| {
            it.gluster("volume info slow").out.contains("Stopped")
        });
        field.must(3, "volume start v");
        field.must(3, "volume quota v enable");
        let ran = daemons();
        assert!(!stop.is_finished() && ran.lines().count() == 2, "{ran}");
        node.sh(&format!("kill -CONT {frozen}"));
        stop.join().unwrap();
        assert_eq!(daemons(), ran);
    });
}

pub fn with_shared_process(volumes: &[&str]) -> Field {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume set all cluster.brick-multiplex on");
    for volume in volumes {
        field.must(
            1,
            &format!("volume create {volume} replica 3 node{{1,2,3}}:/srv/b/{volume} force"),
        );
        field.must(1, &format!("volume start {volume}"));
    }
    field
}

/// The process stops it when it goes on, and lives on for the other volume.
#[test]
fn a_brick_comes_up_that_was_stopped_and_started_while_its_process_was_frozen() {
    let field = with_shared_process(&["other", "v"]);
    let node = field.node(3);
    assert_eq!(node.sh("pkill -STOP -x glusterfsd").exit, 0);
    field.must(1, "volume stop v");
    field.must(1, "volume start v force");
    assert_eq!(node.sh("pkill -CONT -x glusterfsd").exit, 0);
    field.mount("v");
    // What it has missed may wait for the next round of healing, so each look is at a new file.
    node.until("it gets what is written", SETTLE, |it| {
        let name =
            field.client.sh("cd /mnt/m && name=$(mktemp -p .) && echo x > $name && echo $name").out;
        !name.is_empty() && it.sh(&format!("cd /srv/b/v && cat {name}")).out == "x\n"
    });
}

/// On 11 a brick that stays loads its volfile before another one leaves the process.
#[test]
fn a_brick_leaves_a_process_beside_one_whose_disk_hangs() {
    let field = with_shared_process(&["a", "other", "v"]);
    let node = field.node(3);
    assert_eq!(node.sh(HANG).exit, 0);
    field.must(1, "volume stop v");
    field.must(1, "volume start v");
    node.until("it is back", SETTLE, |it| is_online(it, "v node3:/srv/b/v"));
    assert_ne!(node.sh("grep 'TERMINATE: no answer' /var/log/glusterfs/glusterd.log").exit, 0);
}

#[test]
fn a_shared_process_that_does_not_answer_is_not_killed_for_one_brick() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume set all cluster.brick-multiplex on");
    for volume in ["stays", "stops"] {
        field.must(1, &format!("volume create {volume} node{{1,2,3}}:/srv/b/{volume} force"));
        field.must(1, &format!("volume start {volume}"));
    }
    let node = field.node(3);
    let ran = brick_processes(node);
    node.end("TERM");
    field.until("it is away", SETTLE, |field| field.connected(1) == 1);
    field.must(1, "volume stop stops");
    assert_eq!(node.sh("pkill -STOP -x glusterfsd").exit, 0);
    field.start(3);
    // A TERM waits until the process goes on.
    node.until("the daemon has given up", SETTLE, |it| {
        let is_told = "grep -q '/srv/b/stops: TERMINATE' /var/log/glusterfs/glusterd.log";
        it.sh(is_told).exit == 0 || brick_processes(it).is_empty()
    });
    node.sh("pkill -CONT -x glusterfsd");
    node.until("the other brick is up", SETTLE, |it| is_online(it, "stays node3:/srv/b/stays"));
    assert_eq!(brick_processes(node), ran);
}

/// A folder is found by its gfid through one link for each level, of which the kernel follows 40.
#[test]
fn a_copy_stays_whose_unhealed_folder_cannot_be_examined() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v replica 2 node1:/srv/b/{a,b} force");
    sandbox.must("volume set v cluster.self-heal-daemon off");
    sandbox.must("volume start v");
    let deep = format!("/mnt/m/{}", "d/".repeat(45));
    assert_eq!(
        sandbox.sh(&format!("mount -t glusterfs node1:/v /mnt/m && mkdir -p {deep}")).exit,
        0
    );
    sandbox.must("volume reset-brick v node1:/srv/b/b start");
    assert_eq!(sandbox.sh(&format!("mkdir {deep}new && umount /mnt/m")).exit, 0);
    sandbox.must("volume start v force");
    let removed = sandbox.gluster("volume remove-brick v replica 1 node1:/srv/b/a force");
    assert!(removed.err.contains("may have files that no other copy has"), "{removed:?}");
}

#[test]
fn a_brick_that_cannot_say_which_one_it_is_stays_down() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v replica 2 node1:/srv/b/{a,b} force");
    sandbox.must("volume start v");
    let note = "/srv/b/a/.glusterfs/brick_id";
    sandbox.until("it is noted", SETTLE, |it| it.sh(&format!("test -s {note}")).exit == 0);
    sandbox.must("volume stop v");
    assert_eq!(sandbox.sh(&format!("rm {note} && ln -s brick_id {note}")).exit, 0);
    sandbox.gluster("volume start v force");
    assert!(!is_online(&sandbox, "v node1:/srv/b/a") && is_online(&sandbox, "v node1:/srv/b/b"));
    sandbox.until("it is named", SETTLE, |it| {
        it.sh("glusterd health").out.contains("brick_id cannot be read")
    });
    assert_eq!(sandbox.sh(&format!("rm {note}")).exit, 0);
    sandbox.must("volume start v force");
    finds(&sandbox, &[], 0);
}

#[test]
fn a_list_of_limits_that_a_power_cut_has_emptied_is_written_again() {
    let field = with_mounted_copies();
    field.must(1, "volume quota v enable");
    for folder in ["a", "b"] {
        assert_eq!(field.client.sh(&format!("mkdir /mnt/m/{folder}")).exit, 0);
        field.must(1, &format!("volume quota v limit-usage /{folder} 1GB"));
    }
    let conf = "/var/lib/glusterd/vols/v/quota.conf";
    let sum = |node: usize| field.node(node).sh(&format!("cksum {conf}")).out;
    let whole = sum(1);
    field.until("all have the list", SETTLE, |_| sum(3) == whole);
    field.cut_power(3);
    assert_eq!(field.node(3).sh(&format!("truncate -s 0 {conf}")).exit, 0);
    field.start(3);
    field.until("it is written again", SETTLE, |_| sum(3) == whole);
    field.must(3, "volume set v user.a b");
    assert_eq!(sum(1), whole);
}

#[test]
fn a_master_whose_store_is_damaged_is_named_until_it_has_another_one() {
    let field = with_mounted_copies();
    let writer = Writer::begin(&field.client);
    let store = "/var/lib/glusterd/coordination/local/store.redb";
    field.node(3).end("TERM");
    let damage = format!("head -c 100000 /dev/zero | tr '\\0' x > {store}");
    assert_eq!(field.node(3).sh(&damage).exit, 0);
    field.start(3);
    finds(field.node(1), &["store-damaged"], 2);
    let remedy = format!("mv {store} {store}.damaged");
    assert!(field.node(1).sh("glusterd health").out.contains(&remedy));
    assert_eq!(field.node(3).sh(&remedy).exit, 0);
    finds(field.node(1), &[], 0);
    field.await_masters();
    field.kill(2);
    field.until("two masters take a change", SETTLE, |field| {
        field.gluster(1, "volume set v user.a b").exit == 0
    });
    writer.end(&field.client);
}

/// As `mount` or `lvcreate` does on a disk that does not answer.
#[tokio::test]
async fn a_program_that_cannot_be_killed_is_not_waited_for() {
    let machine = Sandbox::new(Kind::Ours);
    let frozen = "truncate -s 320M /run/disk && mkfs.xfs -q /run/disk && mount -o loop /run/disk /mnt/m && fsfreeze -f /mnt/m";
    assert_eq!(machine.sh(frozen).exit, 0);
    let write = Command::new("/bin/mkdir").arg(machine.path("/mnt/m/new").to_str().unwrap());
    let host = RealHost::new(Dirs::default());
    let ended = tokio::time::timeout(SETTLE, host.run(&write, Duration::from_secs(2))).await;
    machine.sh("fsfreeze -u /mnt/m");
    assert!(matches!(ended, Ok(Ok(Exit::TimedOut))), "{ended:?}");
}

/// Its brick runs on, and would answer for the new one.
#[test]
fn a_brick_is_not_replaced_whose_daemon_freezes_as_the_command_begins() {
    let field = with_mounted_copies();
    field.await_masters();
    let writer = Writer::begin(&field.client);
    let replace = "volume replace-brick v node3:/srv/b/v node2:/srv/b/new commit force";
    assert_eq!(field.node(3).sh("pkill -STOP -x glusterd").exit, 0);
    let said = field.gluster(1, replace);
    assert_eq!(field.node(3).sh("pkill -CONT -x glusterd").exit, 0);
    assert!(said.err.contains("The brick node3:/srv/b/v could not be asked"), "{said:?}");
    field.until("it is back", SETTLE, |field| field.connected(1) == 2);
    field.until(replace, SETTLE, |field| field.gluster(1, replace).exit == 0);
    writer.end(&field.client);
}

/// The brick answers pings, so the client would wait for it as long as the call takes.
#[test]
fn a_limit_on_a_volume_that_hangs_leaves_no_client_behind() {
    let field = Field::pool(Plan::of(Backend::Local, 1), 1);
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume start v");
    field.must(1, "volume quota v enable");
    // The first mount writes the root's layout, which would be delayed too.
    field.must(1, "volume quota v limit-usage / 2GB");
    let delay = "delay-gen.delay-percentage 100 delay-gen.delay-duration 900000000";
    field.must(1, "volume stop v");
    field.must(1, &format!("volume set v debug.delay-gen posix delay-gen.enable setxattr {delay}"));
    field.must(1, "volume start v");
    let said = field.gluster(1, "volume quota v limit-usage / 1GB");
    assert!(said.err.contains("The volume did not answer in time"), "{said:?}");
    field
        .node(1)
        .until("its client has ended", SETTLE, |it| it.sh("pgrep -f 'quota-moun[t]'").exit == 1);
}

/// The daemon is frozen for longer than the first looks at the mounts and at the bricks wait together, and keeps its session.
#[test]
fn a_brick_is_not_stopped_unwarned_beside_a_node_that_is_slow_to_answer() {
    let field = Field::pool(Plan { session_ttl_s: 60, ..Plan::of(Backend::Etcd, 3) }, 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let (slow, ran) = (field.node(3), brick_processes(field.node(1)));
    must(slow, "pkill -KILL -x glusterfsd; pkill -STOP -x glusterd");
    let said = std::thread::scope(|scope| {
        scope.spawn(|| must(slow, "sleep 21; pkill -CONT -x glusterd"));
        field.gluster(1, "volume reset-brick v node1:/srv/b/v start")
    });
    assert!(said.err.contains("its set has no quorum"), "{said:?}\n{}", field.node(1).log_tail());
    assert_eq!(brick_processes(field.node(1)), ran);
}

/// The daemon is frozen for longer than all looks wait together, and keeps its session.
#[test]
fn a_brick_is_not_stopped_unwarned_beside_a_node_that_does_not_answer() {
    let field = Field::pool(Plan { session_ttl_s: 60, ..Plan::of(Backend::Etcd, 3) }, 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let (writer, ran) = (Writer::begin(&field.client), brick_processes(field.node(1)));
    must(field.node(3), "pkill -STOP -x glusterd; pkill -KILL -x glusterfsd");
    let said = field.gluster(1, "volume reset-brick v node1:/srv/b/v start");
    must(field.node(3), "pkill -CONT -x glusterd");
    assert!(said.err.contains("give this command again"), "{said:?}");
    assert_eq!(brick_processes(field.node(1)), ran);
    writer.end(&field.client);
}

/// Healing finds the old brick whole, and forgets what was noted for the new one. That takes a run of it in the moment of the commit, so
/// the test clears the note itself.
#[test]
fn a_brick_that_runs_without_its_daemon_is_replaced_by_one_that_is_healed() {
    let field = with_mounted("volume create v replica 2 node{2,3}:/srv/b/v force");
    must(&field.client, "mkdir /mnt/m/d && echo old > /mnt/m/d/f && umount /mnt/m");
    field.await_masters();
    field.kill(3);
    field.until("node3 is missed", SETTLE, |field| field.connected(1) == 1);
    let node = field.node(2);
    node.intercept(
        "/usr/sbin/glusterfsd",
        "/srv/b/new",
        "setfattr -x trusted.afr.v-client-1 /srv/b/v && touch /run/cleared",
    );
    field.must(1, "volume replace-brick v node3:/srv/b/v node2:/srv/b/new commit force");
    assert!(node.path("/run/cleared").exists());
    node.until("the new brick is healed", SETTLE, |it| it.sh("cat /srv/b/new/d/f").out == "old\n");
}

/// No other master has the store, and the other node follows the one that is gone.
#[test]
fn the_master_of_two_comes_back_by_the_advice_for_a_damaged_store() {
    let field = Field::pool(Plan::of(Backend::Local, 2), 2);
    field.must(1, "volume create v node{1,2}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let writer = Writer::begin(&field.client);
    field.kill(1);
    must(
        field.node(1),
        "cd /var/lib/glusterd/coordination/local && mv store.redb store.redb.damaged",
    );
    field.start(1);
    field.node(2).end("TERM");
    must(field.node(2), "mv /var/lib/glusterd/coordination/local /var/lib/glusterd/former");
    field.start(2);
    let set = "volume set v performance.io-cache off";
    field.until(set, SETTLE, |field| field.gluster(1, set).exit == 0);
    field.agree(&[1, 2]).unwrap();
    assert!(field.must(2, "volume info v").contains("performance.io-cache: off"));
    writer.end(&field.client);
}

/// The brick runs on, and it alone may know what has to be healed.
#[test]
fn a_brick_whose_list_of_unhealed_files_cannot_be_read_is_named() {
    let field = with_mounted_copies();
    let index = "cd /srv/b/v/.glusterfs/indices";
    must(field.node(3), &format!("{index} && mv xattrop kept && touch xattrop"));
    finds(field.node(1), &["disk-silent"], 2);
    must(field.node(3), &format!("{index} && rm xattrop && mv kept xattrop"));
    finds(field.node(1), &[], 0);
}
