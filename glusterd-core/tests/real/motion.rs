//! Bricks in motion with real processes: nothing that was in the volume is missing afterwards.

use std::time::Duration;

use super::field::{Backend, CLIENT, FLOATING, Field, Plan, SETTLE};
use super::former_bricks::{must, refused, stop_needed, with_mounted, with_mounted_in};
use super::sandbox::{Kind, Sandbox};
use super::writer::Writer;

/// A few small files, on a machine that may be busy.
const MOVED: Duration = Duration::from_secs(60);

const SUMS: &str = "cd /mnt/m && find . -type f -print0 | sort -z | xargs -0 sha256sum";

fn filled(create: &str) -> Sandbox {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must(create);
    sandbox.must("volume start v");
    let mounted = sandbox.sh("mount -t glusterfs node1:/v /mnt/m");
    assert_eq!(mounted.exit, 0, "{mounted:?}");
    let script = "mkdir /mnt/m/d && for i in $(seq 40); do \
                  head -c $((i * 1000)) /dev/urandom > /mnt/m/d/file$i; done; sync -f /mnt/m";
    let done = sandbox.sh(script);
    assert_eq!(done.exit, 0, "{done:?}");
    sandbox
}

fn bricks(sandbox: &Sandbox) -> String {
    let info = sandbox.must("volume info v");
    let of_brick = |line: &&str| line.starts_with("Brick") && line.contains("/srv");
    info.lines()
        .filter(of_brick)
        .filter_map(|line| line.split(' ').nth(1))
        .collect::<Vec<_>>()
        .join(" ")
}

/// Names of the data files in a brick: what is not a mark of where a file went.
fn left_in(sandbox: &Sandbox, brick: &str) -> String {
    sandbox.sh(&format!("find {brick}/d -type f ! -perm 1000 -printf '%f '")).out
}

/// The daemon restarts while files move: the task goes on and its end is known.
#[test]
fn a_removed_bricks_files_move_to_the_others() {
    let bricks_of_v = "node1:/srv/b/a node1:/srv/b/b node1:/srv/b/c";
    let sandbox = filled(&format!("volume create v {bricks_of_v} force"));
    let before = sandbox.sh(SUMS);
    assert_ne!(left_in(&sandbox, "/srv/b/b"), "", "nothing to move");

    let leaving = "volume remove-brick v node1:/srv/b/b";
    let started = sandbox.must(&format!("{leaving} start"));
    let id = started.lines().find_map(|line| line.strip_prefix("ID: ")).expect("a task id");
    sandbox.end("KILL");
    sandbox.start();
    sandbox.until("the files have moved", MOVED, |sandbox| {
        let status = sandbox.gluster(&format!("{leaving} status --xml")).out;
        assert!(!status.contains("<statusStr>failed"), "{status}");
        status.contains(id) && status.contains("<statusStr>completed</statusStr>")
    });
    let tasks = sandbox.must("volume status v tasks");
    assert!(tasks.contains(id) && tasks.contains("completed"), "{tasks}");
    super::operators::measures(&sandbox, r#"glusterd_rebalance_scanned_files{volume="v"}"#);
    sandbox.must(&format!("{leaving} commit"));

    assert_eq!(bricks(&sandbox), "node1:/srv/b/a node1:/srv/b/c");
    assert_eq!(left_in(&sandbox, "/srv/b/b"), "");
    assert_eq!(sandbox.sh(SUMS), before);
    assert!(!sandbox.must("volume status v tasks").contains(id));
}

#[test]
fn a_removal_is_over_when_the_last_set_that_stays_is_forced_out() {
    let sandbox = filled("volume create v node1:/srv/b/a node1:/srv/b/b force");
    sandbox.must("volume remove-brick v node1:/srv/b/a start");
    sandbox.must("volume remove-brick v node1:/srv/b/b force");
    let tasks = sandbox.must("volume status v tasks");
    assert!(tasks.contains("There are no active volume tasks"), "{tasks}");
    sandbox.until("its process has ended", MOVED, |it| it.sh("pgrep -f '[r]ebalance/v'").exit == 1);
    sandbox.must("volume add-brick v node1:/srv/b/c force");
    sandbox.must("volume rebalance v start");
}

/// Its node has died between the end of the removal and the commit.
#[test]
fn a_removal_is_committed_after_a_leaving_brick_was_replaced() {
    let create = "volume create v replica 2 node{1,2}:/srv/b/v node{1,3}:/srv/b/w force";
    let field = with_mounted_in(Field::pool(Plan::of(Backend::Etcd, 4), 4), create);
    must(&field.client, "mkdir /mnt/m/d && for i in $(seq 40); do echo $i > /mnt/m/d/f$i; done");
    field.must(1, "volume remove-brick v node{1,3}:/srv/b/w start");
    field.until("the files have moved", MOVED, |it| {
        it.must(1, "volume status v tasks").contains("completed")
    });
    field.cut_power(3);
    field.until("the brick is replaced", 2 * SETTLE, |it| {
        it.gluster(1, "volume replace-brick v node{3,4}:/srv/b/w commit force").exit == 0
    });
    let tasks = field.must(1, "volume status v tasks");
    assert!(tasks.contains("node4:/srv/b/w") && !tasks.contains("node3"), "{tasks}");
    field.must(1, "volume remove-brick v node{1,4}:/srv/b/w status");
    field.until("the commit is taken", 2 * SETTLE, |it| {
        let told = it.gluster(1, "volume remove-brick v node{1,4}:/srv/b/w commit");
        assert!(!told.err.contains("force' option") && !told.err.contains("decomm"), "{told:?}");
        told.exit == 0
    });
    assert_eq!(field.client.sh("cat /mnt/m/d/f* | wc -l").out, "40\n");
}

#[test]
fn a_replaced_brick_is_healed() {
    let sandbox =
        filled("volume create v replica 3 node1:/srv/b/a node1:/srv/b/b node1:/srv/b/c force");
    let before = sandbox.sh(SUMS);
    sandbox.must("volume replace-brick v node1:/srv/b/b node1:/srv/b/new commit force");
    assert_eq!(bricks(&sandbox), "node1:/srv/b/a node1:/srv/b/new node1:/srv/b/c");
    let whole = |brick: &str| {
        format!(
            "cd {brick} && find . -path ./.glusterfs -prune -o -type f -print0 | sort -z | xargs -0 sha256sum"
        )
    };
    let wanted = sandbox.sh(&whole("/srv/b/a"));
    sandbox.until("the new brick holds everything", MOVED, |sandbox| {
        // What a lookup or the first crawl of the self-heal daemon starts; asked for again because
        // the daemon may not have reached the new brick yet.
        let _not_up_yet = sandbox.gluster("volume heal v");
        sandbox.sh(&whole("/srv/b/new")) == wanted
    });
    assert_eq!(sandbox.sh(SUMS), before);
    // The new copy can stand in for the others.
    let alone =
        "for brick in a c; do kill -9 $(cat /run/gluster/vols/v/node1-srv-b-$brick.pid); done";
    assert_eq!(sandbox.sh(alone).exit, 0);
    assert_eq!(sandbox.sh("sha256sum /srv/b/new/d/file7 | cut -c1-64").exit, 0);
}

/// Stock's daemon says that it has failed, and has taken the brick out all the same.
#[test]
fn the_last_running_copy_is_not_replaced() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 2 node{2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    field.must(1, "volume reset-brick v node3:/srv/b/v start");
    assert_eq!(field.client.sh("echo text > /mnt/m/file").exit, 0);

    let replace = "volume replace-brick v node2:/srv/b/v node1:/srv/b/v commit force";
    let told = field.gluster(1, replace);
    assert!(told.exit != 0 && told.err.contains("glusterd is: node3:/srv/b/v."), "{told:?}");
    assert_eq!(field.client.sh("echo more >> /mnt/m/file && cat /mnt/m/file").out, "text\nmore\n");

    field.must(1, "volume start v force");
    field.until("the other copy is healed", MOVED, |field| {
        let _not_up_yet = field.gluster(1, "volume heal v");
        field.node(3).sh("cat /srv/b/v/file").out == "text\nmore\n"
            && field.gluster(1, "volume heal v info").out.matches("Number of entries: 0\n").count()
                == 2
    });
    field.must(1, replace);
}

/// Stock takes the brick with force, heals nothing, and clients read the files as they were when it left.
#[test]
fn a_brick_with_former_files_does_not_come_back_as_a_copy() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    assert_eq!(field.client.sh("touch /mnt/m/.glusterfs-files-are-current").exit, 0);
    field.must(1, "volume remove-brick v replica 2 node3:/srv/b/v force");
    let refused = |command: &str| {
        let done = field.gluster(1, command);
        let is_named =
            ["probe\" is one", "current\" is one"].iter().any(|it| done.err.contains(it));
        let told = done.err.contains("node3:/srv/b/v holds files") && is_named;
        assert!(done.exit != 0 && told, "{done:?}");
    };
    let add = "volume add-brick v replica 3 node3:/srv/b/v force";
    refused(add);
    refused("volume replace-brick v node2:/srv/b/v node3:/srv/b/v commit force");
    assert!(!field.must(2, "volume info v").contains("node3:"));

    // The administrator's word counts, and once; the client's has not.
    let vouch = "f=/srv/b/v/.glusterfs-files-are-current; rm $f && touch $f";
    assert_eq!(field.node(3).sh(vouch).exit, 0);
    field.must(1, add);
    field.must(1, "volume remove-brick v replica 2 node3:/srv/b/v force");
    refused(add);
    assert_eq!(field.node(3).sh("cd /srv/b/v && rm -rf * .glusterfs-files-are-current").exit, 0);
    let told = field.gluster(1, add).err;
    assert!(told.contains("Run 'rm -r /srv/b/v/.glusterfs' there"), "{told}");
    let told = field.gluster(1, "volume add-brick v node3:/srv/b/v node2:/srv/b/w force").err;
    assert!(told.contains("Run 'rm -r /srv/b/v/.glusterfs' there"), "{told}");
    assert_eq!(field.node(3).sh("rm -r /srv/b/v/.glusterfs").exit, 0);
    field.must(1, add);
}

/// One copy of three is no quorum for the graph that the mount has until it has heard of the change.
#[test]
fn three_copies_become_one_under_a_mount_that_is_slow_to_hear_of_it() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let writer = Writer::begin_fast(&field.client);
    field.close_port_from(CLIENT, 24007);
    std::thread::scope(|scope| {
        scope.spawn(|| field.must(1, "volume remove-brick v replica 1 node{2,3}:/srv/b/v force"));
        std::thread::sleep(Duration::from_millis(500));
        field.heal();
    });
    assert_eq!(field.node(2).sh("pgrep -c glusterfsd").out, "0\n");
    writer.end(&field.client);
}

/// One copy of three is no quorum, and a client that finds no port asks again after three seconds.
/// No file is open meanwhile: GlusterFS's client loses those that most copies lack, with stock's daemon too.
#[test]
fn one_brick_becomes_three_copies_under_a_mount_that_makes_folders() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let changing = "n=0; until [ -e /run/stop ]; do mkdir /mnt/m/d$((n += 1)); sleep 0.05; done 2> /run/errors";
    let mut changing = field.client.spawn(changing);
    field.must(1, "volume add-brick v replica 3 node{2,3}:/srv/b/v force");
    field.until("the new copies have the first file", MOVED, |field| {
        let _not_up_yet = field.gluster(1, "volume heal v");
        [2, 3].iter().all(|node| field.node(*node).sh("cat /srv/b/v/probe").out == "x\n")
    });
    field.until("the mount makes folders on all copies", MOVED, |field| {
        let next = "sleep 1; cd /srv/b/v; ls -d d* | wc -l";
        let counts = [0, 1].map(|_| field.node(3).sh(next).out);
        counts[0] != counts[1]
    });
    field.client.sh("touch /run/stop");
    changing.wait().unwrap();
    assert_eq!(field.client.read("/run/errors"), "");
}

/// With stock's daemon the command succeeds, and the writer ends with `Bad file descriptor`.
#[test]
fn files_that_are_open_survive_the_way_from_one_brick_to_three_copies() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node2:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let add = "volume add-brick v replica 3 node{1,3}:/srv/b/v force";
    let listing = "mkdir /mnt/m/d; exec 3< /mnt/m/d; touch /run/open; until [ -e /run/close ]; do sleep 0.05; done";
    let mut listing = field.client.spawn(listing);
    field.until("the folder is open", MOVED, |field| field.client.path("/run/open").exists());
    let refused = field.gluster(1, add);
    assert!(refused.exit != 0 && refused.err.contains("open, such as /d."), "{refused:?}");
    field.client.sh("touch /run/close");
    listing.wait().unwrap();

    let writing = "exec 3>> /mnt/m/log; until [ -e /run/stop ]; do echo line >&3; sleep 0.05; done 2> /run/errors";
    let mut writing = field.client.spawn(writing);
    let is_written = |node: usize| {
        field.until("the file grows on the brick", MOVED, |field| {
            let _not_up_yet = field.gluster(1, "volume heal v");
            let sizes = [0, 1].map(|_| field.node(node).sh("sleep 0.5; wc -l < /srv/b/v/log").out);
            !sizes[0].is_empty() && sizes[0] != sizes[1]
        });
    };
    is_written(2);
    let refused = field.gluster(1, add);
    assert!(refused.exit != 0 && refused.err.contains("open, such as /log."), "{refused:?}");

    field.must(1, "volume set v cluster.quorum-type none");
    field.must(1, add);
    is_written(1);
    is_written(3);
    field.must(1, "volume reset v cluster.quorum-type");
    is_written(3);
    field.client.sh("touch /run/stop");
    writing.wait().unwrap();
    assert_eq!(field.client.read("/run/errors"), "");
}

/// Stock's daemon takes the brick out, and clients read what the others have.
#[test]
fn a_copy_that_the_others_cannot_stand_in_for_stays() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 2 node{2,3}:/srv/b/v force");
    for healing in ["self-heal-daemon", "data-self-heal", "entry-self-heal", "metadata-self-heal"] {
        field.must(1, &format!("volume set v cluster.{healing} off"));
    }
    field.must(1, "volume start v");
    field.mount("v");
    let refused = |command: &str, why: &str| {
        let done = field.gluster(1, command);
        assert!(done.exit != 0 && done.err.contains(why), "{done:?}");
    };
    let remove = "volume remove-brick v replica 1 node2:/srv/b/v force";
    field.must(1, "volume reset-brick v node3:/srv/b/v start");
    assert_eq!(field.client.sh("echo newer | dd of=/mnt/m/probe conv=fsync").exit, 0);
    refused(remove, "is the only copy that is known to run");

    field.must(1, "volume start v force");
    let unhealed = "has files that are not healed on node3:/srv/b/v";
    refused(remove, unhealed);
    refused("volume replace-brick v node2:/srv/b/v node1:/srv/b/v commit force", unhealed);
    field.must(1, "volume stop v");
    refused(remove, unhealed);

    // A brick that has crashed can be started again.
    field.must(1, "volume start v");
    assert_eq!(field.node(2).sh("pkill -KILL -x glusterfsd").exit, 0);
    field.until("it is down", SETTLE, |field| {
        field.must(1, "volume status v node2:/srv/b/v --xml").contains("<status>0</status>")
    });
    refused(remove, unhealed);
    stop_needed(&field, "v node2:/srv/b/v");
    field.must(1, remove);
}

/// Twenty folders with a file each are on node2 alone. Its brick answers the first rebalance processes, as many as `times`, four seconds
/// after the new brick.
fn with_late_old_brick(times: usize, options: &str) -> Field {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node2:/srv/b/v force");
    field.must(1, &format!("volume set v diagnostics.client-log-level ERROR {options}"));
    field.must(1, "volume start v");
    field.mount("v");
    let fill = "for n in $(seq 20); do mkdir -p /mnt/m/d$n/e && echo $n > /mnt/m/d$n/e/f || exit; done; umount /mnt/m";
    assert_eq!(field.client.sh(fill).exit, 0);
    field.must(1, "volume add-brick v node1:/srv/b/v force");
    let pause = format!(
        "echo >> /run/launches; if [ $(wc -l < /run/launches) -le {times} ]; then brick=$(cat /run/gluster/vols/v/node*.pid); \
         reached() {{ grep -s 'v-client-1: Connected' /var/log/glusterfs/v-rebalance.log | wc -l; }}; before=$(reached); \
         kill -STOP $brick; (for n in $(seq 50); do [ $(reached) -gt $before ] && break; sleep 0.2; done; \
         sleep 4; kill -CONT $brick) > /dev/null 2>&1 & fi"
    );
    field.node(2).intercept("/usr/sbin/glusterfsd", "rebalance/v", &pause);
    field
}

fn await_removal(field: &Field) {
    field.until("it is through", 2 * SETTLE, |field| {
        field.gluster(1, "volume remove-brick v node2:/srv/b/v status").out.contains("completed")
    });
}

/// Stock's daemon says `completed`, and takes the commit.
#[test]
fn all_folders_are_moved_though_the_old_brick_answers_after_the_new_one() {
    let field = with_late_old_brick(1, "");
    field.must(1, "volume remove-brick v node2:/srv/b/v start");
    await_removal(&field);
    let log = field
        .node(2)
        .sh("grep -E 'Started|Connected|commit hash| E ' /var/log/glusterfs/v-rebalance.log");
    assert_eq!(field.node(1).sh("cat /srv/b/v/d*/e/f | wc -l").out, "20\n", "{}", log.out);
    field.must(1, "volume remove-brick v node2:/srv/b/v commit");
}

/// A process that starts does not find the bricks of a node whose daemon is away.
#[test]
fn a_removal_that_is_repeated_outlasts_the_restart_of_another_daemon() {
    let field = with_late_old_brick(1, "");
    field.must(1, "volume remove-brick v node2:/srv/b/v start");
    let second = field.node(2);
    second.until("the first process has reached the new brick", SETTLE, |it| {
        it.sh("grep -q 'v-client-1: Connected' /var/log/glusterfs/v-rebalance.log").exit == 0
    });
    field.node(1).end("TERM");
    field.until("another process has ended", SETTLE, |field| {
        let status = field.gluster(2, "volume remove-brick v node2:/srv/b/v status").out;
        assert!(!status.contains("failed"), "{status}");
        status.contains("completed") || second.sh("test $(wc -l < /run/launches) -ge 3").exit == 0
    });
    field.start(1);
    await_removal(&field);
    assert_eq!(field.node(1).sh("cat /srv/b/v/d*/e/f | wc -l").out, "20\n");
}

#[test]
fn a_failure_is_counted_if_all_processes_may_have_passed_over_folders() {
    let field = with_late_old_brick(9, "");
    field.must(1, "volume remove-brick v node2:/srv/b/v start");
    await_removal(&field);
    assert_eq!(field.node(2).sh("wc -l < /run/launches").out, "4\n");
    let refused = field.gluster(1, "volume remove-brick v node2:/srv/b/v commit");
    assert!(refused.err.contains("might have been skipped"), "{refused:?}");
}

/// Each file takes half a second to move.
#[test]
fn a_process_that_passes_over_folders_does_not_run_to_its_end() {
    let slow = "delay-gen posix delay-gen.enable unlink delay-gen.delay-percentage 100 delay-gen.delay-duration 500000";
    let field = with_late_old_brick(1, slow);
    let fill = "mount -t glusterfs node1:/v /mnt/m && for n in $(seq 150); do echo $n > /mnt/m/f$n || exit; done; umount /mnt/m";
    assert_eq!(field.client.sh(fill).exit, 0);
    field.must(1, "volume remove-brick v node2:/srv/b/v start");
    let second = field.node(2);
    second.until("another one is launched", SETTLE, |it| {
        it.sh("test $(wc -l < /run/launches) -ge 2").exit == 0
    });
    assert_ne!(second.sh("find /srv/b/v -maxdepth 1 -name 'f*' ! -perm 1000").out, "");
    field.must(1, "volume set v delay-gen.delay-duration 1");
    await_removal(&field);
    assert_eq!(field.node(1).sh("cat /srv/b/v/f* /srv/b/v/d*/e/f | wc -l").out, "170\n");
    field.must(1, "volume remove-brick v node2:/srv/b/v commit");
}

/// Such a process answers the call to stop, and begins all the same when its last set has answered.
#[test]
fn a_process_that_waits_for_a_brick_moves_no_file_after_its_stop() {
    let sandbox = filled("volume create v node1:/srv/b/{a,b} force");
    let brick = "$(cat /run/gluster/vols/v/node1-srv-b-b.pid)";
    sandbox.intercept("/usr/sbin/glusterfsd", "rebalance/v", &format!("kill -STOP {brick}"));
    let before = left_in(&sandbox, "/srv/b/b");
    sandbox.must("volume remove-brick v node1:/srv/b/b start");
    sandbox.until("the process has reached the other brick", SETTLE, |it| {
        it.sh("grep -q 'v-client-0: Connected' /var/log/glusterfs/v-rebalance.log").exit == 0
    });
    sandbox.must("volume remove-brick v node1:/srv/b/b stop");
    must(&sandbox, &format!("kill -CONT {brick}"));
    sandbox.until("it has ended", SETTLE, |it| it.sh("pgrep -f 'rebalance/[v]'").exit != 0);
    let log = sandbox.sh("cat /var/log/glusterfs/v-rebalance.log").out;
    assert_eq!(left_in(&sandbox, "/srv/b/b"), before, "{log}");
    assert!(!log.contains("gf_defrag_start_crawl"), "{log}");
}

#[test]
fn no_files_are_moved_while_a_machine_of_the_first_set_is_silent() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 2 node{2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let fill = "for n in $(seq 20); do mkdir -p /mnt/m/d$n/e || exit; done; umount /mnt/m";
    assert_eq!(field.client.sh(fill).exit, 0);
    field.must(1, "volume add-brick v node{1,2}:/srv/b/new force");
    let fix_layout = || {
        let started = field.gluster(1, "volume rebalance v fix-layout start");
        field.until("it is through", SETTLE, |field| {
            !field.gluster(1, "volume rebalance v status").out.contains("in progress")
        });
        (started.err, field.node(1).sh("ls -d /srv/b/new/d*/e | wc -l").out)
    };
    field.cut_off(3);
    field.until("it is away", SETTLE, |field| field.connected(1) == 1);
    let (refusal, folders) = fix_layout();
    assert!(refusal.contains("node3:/srv/b/v does not answer"), "{refusal} {folders}");
    field.heal();
    field.until("it is back", SETTLE, |field| field.connected(1) == 2);
    assert_eq!(fix_layout().1, "20\n");
}

#[test]
fn a_stopped_volume_keeps_the_copies_that_it_needs_at_its_start() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume set v cluster.quorum-type auto");
    field.must(1, "volume start v");
    field.mount("v");
    field.must(1, "volume stop v");
    assert_eq!(field.node(1).sh("mv /srv/b/v /srv/b/lost").exit, 0);
    for (bricks, why) in [("1 node{2,3}", "is the only copy"), ("2 node3", "would have no quorum")]
    {
        let refused =
            field.gluster(1, &format!("volume remove-brick v replica {bricks}:/srv/b/v force"));
        assert!(refused.exit != 0 && refused.err.contains(why), "{refused:?}");
    }
    field.must(1, "volume remove-brick v replica 2 node1:/srv/b/v force");
    field.must(1, "volume start v");
    field
        .until("the mount reads", SETTLE, |field| field.client.sh("cat /mnt/m/probe").out == "x\n");
}

/// Stock's daemon replaces the brick, and healing then deletes the files of which too few fragments are left.
#[test]
fn a_brick_with_fragments_that_are_needed_stays() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v disperse 3 redundancy 1 node{1..3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let replace = |node: usize| {
        format!("volume replace-brick v node{node}:/srv/b/v node{node}:/srv/b/w commit force")
    };
    let is_refused = |node: usize| {
        let done = field.gluster(1, &replace(node));
        assert!(done.exit != 0 && done.err.contains("has fragments without which"), "{done:?}");
    };
    let heal = || {
        field.must(1, "volume heal v enable");
        field.until("all is healed", SETTLE, |field| {
            let _not_up_yet =
                ["v full", "v"].map(|how| field.gluster(1, &format!("volume heal {how}")));
            let has_all = |node: usize| {
                field
                    .node(node)
                    .sh("test -s /srv/b/w/d/20 -o ! -e /srv/b/w/.glusterfs/indices")
                    .exit
                    == 0
            };
            field.all().all(has_all)
                && field
                    .gluster(1, "volume heal v info")
                    .out
                    .matches("Number of entries: 0\n")
                    .count()
                    == 3
        });
    };
    field.must(1, "volume heal v disable");
    field.must(1, "volume set v disperse.background-heals 0");
    field.must(1, "volume reset-brick v node2:/srv/b/v start");
    let write =
        "mkdir /mnt/m/d && for i in $(seq 20); do echo $i > /mnt/m/d/$i; done && umount /mnt/m";
    assert_eq!(field.client.sh(write).exit, 0);
    field.must(1, "volume start v force");
    is_refused(1);

    // The brick that is behind may go. Its successor is empty, which no index says.
    field.must(1, &replace(2));
    is_refused(1);
    heal();
    field.must(1, "volume heal v disable");
    field.must(1, &replace(1));
    is_refused(3);
    heal();

    field.mount("v");
    let writer = Writer::begin(&field.client);
    field.must(1, &replace(3));
    heal();
    assert_eq!(field.client.sh("cat /mnt/m/d/* | wc -l").out, "20\n");
    writer.end(&field.client);
}

/// Stock's daemon has the node with the highest uuid crawl, which finds nothing if its own brick is the empty one.
#[test]
fn a_full_heal_of_fragments_crawls_on_every_node() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v disperse 3 redundancy 1 node{1..3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.until("all have crawled", SETTLE, |field| {
        let _not_up_yet = field.gluster(1, "volume heal v full");
        let log = |node| field.node(node).read("/var/log/glusterfs/glustershd.log");
        field.all().all(|node| log(node).contains("starting full sweep"))
    });
}

/// Of each set one brick is behind and another one is down: the one that is to leave serves what the first lacks.
#[test]
fn a_brick_that_is_down_stands_in_for_none() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    let kinds = [
        ("e", "disperse 6 redundancy 2 node{1..3}:/srv/b/e{,2}", "has fragments without which"),
        ("r", "replica 3 node{1..3}:/srv/b/r", "not healed on node2:/srv/b/r yet"),
    ];
    for (name, bricks, why) in kinds {
        field.must(1, &format!("volume create {name} {bricks} force"));
        field.must(1, &format!("volume start {name}"));
        field.must(1, &format!("volume heal {name} disable"));
        field.mount(name);
        field.must(1, &format!("volume reset-brick {name} node2:/srv/b/{name} start"));
        assert_eq!(field.client.sh("echo new > /mnt/m/f && umount /mnt/m").exit, 0);
        field.must(1, &format!("volume start {name} force"));
        field.must(1, &format!("volume reset-brick {name} node3:/srv/b/{name} start"));
        let replace = format!(
            "volume replace-brick {name} node1:/srv/b/{name} node1:/srv/b/new{name} commit force"
        );
        let done = field.gluster(1, &replace);
        assert!(done.exit != 0 && done.err.contains(why), "{done:?}");
        stop_needed(&field, &format!("{name} node1:/srv/b/{name}"));
    }
}

/// The usual way to move a volume. A new copy is marked at the root of the others alone, which is a folder.
#[test]
fn bricks_leave_when_their_new_copy_is_healed() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 2 node{1,2}:/srv/b/v force");
    field.must(1, "volume set v cluster.self-heal-daemon off");
    field.must(1, "volume start v");
    field.mount("v");
    assert_eq!(field.client.sh("umount /mnt/m").exit, 0);
    field.must(1, "volume add-brick v replica 3 node3:/srv/b/v");
    let remove = "volume remove-brick v replica 1 node{1,2}:/srv/b/v force";
    let told = field.gluster(1, remove);
    assert!(told.exit != 0 && told.err.contains("not healed on node3:/srv/b/v"), "{told:?}");

    field.must(1, "volume set v cluster.self-heal-daemon on");
    field.until("the former bricks may go", MOVED, |field| {
        let _not_up_yet = field.gluster(1, "volume heal v");
        field.gluster(1, remove).exit == 0
    });
    assert_eq!(field.node(3).read("/srv/b/v/probe"), "x\n");
}

/// Each node has one port for bricks, but for node1.
#[test]
fn a_set_whose_bricks_do_not_start_is_taken_out_before_mounts_hear_of_it() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    for node in [2, 3] {
        let one_port = "sed 's/option max-port.*/option max-port 49152/' /etc/glusterfs/glusterd.vol > /run/glusterd.vol && \
                        mount --bind /run/glusterd.vol /etc/glusterfs/glusterd.vol";
        assert_eq!(field.node(node).sh(one_port).exit, 0);
    }
    field.all().for_each(|node| field.start(node));
    field.form_pool(3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let writer = Writer::begin(&field.client);
    for bricks in ["node{1,2,3}:/srv/b/more", "node1:/srv/b/more{1,2,3} node{1,2,3}:/srv/b/more4"] {
        let refused = field.gluster(1, &format!("volume add-brick v {bricks} force"));
        assert!(refused.exit != 0 && refused.err.contains("ports in the range"), "{refused:?}");
        assert!(!field.must(2, "volume info v").contains("more"));
        assert_eq!(field.node(1).sh("pgrep -c glusterfsd").out, "1\n");
    }
    let made = field
        .client
        .sh("set -e; for n in $(seq 20); do mkdir /mnt/m/d$n; echo x > /mnt/m/new$n; done");
    assert_eq!(made.exit, 0, "{made:?}");
    // A copy stays, since mounts have heard of it at once.
    let refused =
        field.gluster(1, "volume replace-brick v node1:/srv/b/v node2:/srv/b/other commit force");
    assert!(
        refused.exit != 0 && refused.err.contains("do not run: node2:/srv/b/other"),
        "{refused:?}"
    );
    field.until("health says why", SETTLE, |field| {
        field.node(1).sh("glusterd health").out.contains("ports in the range")
    });
    writer.end(&field.client);
}

/// Nothing would say that the new copies are empty.
#[test]
fn files_of_a_volume_that_does_not_run_get_no_empty_copies() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node3:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    assert_eq!(field.client.sh("mkdir /mnt/m/d && echo x > /mnt/m/d/f && umount /mnt/m").exit, 0);
    field.must(1, "volume stop v");
    let refused = |line: &str| {
        let done = field.gluster(1, line);
        assert!(done.exit != 0 && done.err.contains("healing could delete"), "{line}: {done:?}");
    };
    let add = "volume add-brick v replica 3 node{1,2}:/srv/b/v force";
    refused(add);
    field.must(1, "volume delete v");
    refused("volume create v replica 3 node{1,2,3}:/srv/b/v force");
    refused("volume create v disperse 3 node{1,2,3}:/srv/b/v force");
    assert_eq!(field.node(3).sh("touch /srv/b/v/.glusterfs-files-are-current").exit, 0);
    refused("volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume create v node3:/srv/b/v force");
    refused(add);
    field.must(1, "volume start v");
    field.must(1, add);
    field.until("the copies have the file", SETTLE, |field| {
        field.all().all(|node| field.node(node).sh("cat /srv/b/v/d/f").out == "x\n")
    });
    // Empty bricks can get copies at any time, as with stock.
    field.must(1, "volume create w node3:/srv/b/w force");
    field.must(1, "volume add-brick w replica 3 node{1,2}:/srv/b/w force");
    // Of several nodes that refuse, the one with the command is heard.
    field.must(1, "volume delete w");
    for node in field.all() {
        let used = field.gluster(node, "volume create w replica 3 node{1,2,3}:/srv/b/w").err;
        assert_eq!(used, "volume create: w: failed: /srv/b/w is already part of a volume\n");
    }
}

/// With stock's daemon the copy keeps old contents, and a new mount of the dispersed volume lists nothing.
#[test]
fn a_brick_that_was_emptied_in_place_is_healed() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    let node = field.node(3);
    let reset = |volume: &str, script: &str| {
        let brick = format!("node3:/srv/b/{volume}");
        field.must(1, &format!("volume reset-brick {volume} {brick} start"));
        assert_eq!(node.sh(&format!("cd /srv/b && {script}")).exit, 0);
        field.gluster(1, &format!("volume reset-brick {volume} {brick} {brick} commit force"))
    };
    let is_healed = |volume: &str| {
        field.until("it is healed", SETTLE, |field| {
            let _not_up_yet = field.gluster(1, &format!("volume heal {volume}"));
            node.sh(&format!("test -s /srv/b/{volume}/probe")).exit == 0
        });
    };
    field.must(1, "volume create e disperse 3 node{1,2,3}:/srv/b/e force");
    field.must(1, "volume start e");
    field.mount("e");
    assert_eq!(field.client.sh("touch /mnt/m/.hidden").exit, 0);
    // A client raises the root's version a second after its change.
    node.until("the root has a version", SETTLE, |node| {
        node.sh("getfattr -e hex -n trusted.ec.version /srv/b/e | grep '=0x0\\{15\\}[1-9]'").exit
            == 0
    });
    assert_eq!(field.client.sh("umount /mnt/m").exit, 0);
    assert_eq!(reset("e", "rm -r e/*").exit, 0);
    is_healed("e");

    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    assert_eq!(field.client.sh("touch /mnt/m/.hidden").exit, 0);
    // The links of the folder that ran last are as good as its files were.
    assert_eq!(reset("v", "cp -a v old && rm -r v/*").exit, 0);
    is_healed("v");
    let told = reset("v", "rm -r v old/* && mv old v").err;
    assert!(told.contains("(\".hidden\" is one)"), "{told}");
    // Nor is that folder taken for a new set, or beside full ones for a new volume.
    assert_eq!(field.client.sh("umount /mnt/m").exit, 0);
    field.must(1, "volume remove-brick v replica 2 node3:/srv/b/v force");
    let told = field.gluster(1, "volume add-brick v node3:/srv/b/v node2:/srv/b/w force").err;
    assert!(told.contains("(\".hidden\" is one)"), "{told}");
    field.must(1, "volume stop v");
    field.must(1, "volume delete v");
    let told = field.gluster(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force").err;
    assert!(told.contains("healing could delete"), "{told}");
}

/// Of two copies the first one is the quorum. With stock's daemon the mount fails until the new one is healed.
#[test]
fn a_copy_that_mounts_need_for_their_quorum_is_not_replaced() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 2 node{1,2}:/srv/b/v force");
    field.must(1, "volume set v cluster.quorum-type auto");
    field.must(1, "volume start v");
    field.mount("v");
    let writer = Writer::begin(&field.client);
    let replace = "volume replace-brick v node1:/srv/b/v node3:/srv/b/v commit force";
    let told = field.gluster(1, replace);
    assert!(told.exit != 0 && told.err.contains("its set has no quorum"), "{told:?}");
    field.must(1, "volume set v cluster.quorum-type none");
    field.must(1, replace);
    writer.end(&field.client);

    // Of three copies one is off with its machine.
    assert_eq!(field.client.sh("umount /mnt/m").exit, 0);
    field.must(1, "volume create w replica 3 node{1,2,3}:/srv/b/w force");
    field.must(1, "volume start w");
    field.mount("w");
    field.cut_off(3);
    field.until("it is away", SETTLE, |field| field.connected(1) == 1);
    let told =
        field.gluster(1, "volume replace-brick w node2:/srv/b/w node2:/srv/b/new commit force");
    assert!(told.exit != 0 && told.err.contains("its set has no quorum"), "{told:?}");
}

/// Stock takes the bricks, and clients read empty files.
#[test]
fn a_former_arbiter_becomes_no_full_copy_of_a_new_volume() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    let create = "volume create v replica 3 arbiter 1 node{1,2,3}:/srv/b/v force";
    field.must(1, create);
    field.must(1, "volume start v");
    field.mount("v");
    assert_eq!(field.client.sh("umount /mnt/m").exit, 0);
    field.must(1, "volume stop v");
    field.must(1, "volume delete v");
    for bricks in ["node{1,2,3}:/srv/b/v", "arbiter 1 node{3,2,1}:/srv/b/v"] {
        let told = field.gluster(1, &format!("volume create v replica 3 {bricks} force"));
        assert!(told.err.contains("node3:/srv/b/v seems to have only empty files"), "{told:?}");
    }
    field.must(1, create);
    field.must(1, "volume start v");
    let read = field.client.sh("mount -t glusterfs node1:/v /mnt/m && cat /mnt/m/probe");
    assert_eq!(read.out, "x\n");

    // Nor of the same volume, though nothing was written since it left.
    field.must(1, "volume remove-brick v replica 2 node3:/srv/b/v force");
    assert_eq!(field.node(3).sh("touch /srv/b/v/.glusterfs-files-are-current").exit, 0);
    for command in [
        "add-brick v replica 3 node3:/srv/b/v",
        "replace-brick v node2:/srv/b/v node3:/srv/b/v commit",
    ] {
        let told = field.gluster(1, &format!("volume {command} force"));
        assert!(told.err.contains("node3:/srv/b/v seems to have only empty files"), "{told:?}");
    }
    field.must(1, "volume add-brick v replica 3 arbiter 1 node3:/srv/b/v force");
}

/// Of two copies with a quorum of type `auto`, the first one has to run.
#[test]
fn no_copy_is_removed_that_mounts_need_for_their_quorum() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume set v cluster.quorum-type auto");
    field.must(1, "volume start v");
    field.mount("v");
    field.must(1, "volume reset-brick v node1:/srv/b/v start");
    let remove = "volume remove-brick v replica 2 node3:/srv/b/v force";
    let refused = field.gluster(1, remove);
    assert!(refused.err.contains("would have no quorum"), "{refused:?}");
    // A brick that is slow to list its mounts may have some.
    field.node(2).sh("pkill -STOP -x glusterfsd");
    let refused = field.gluster(1, remove);
    field.node(2).sh("pkill -CONT -x glusterfsd");
    assert!(refused.err.contains("would have no quorum"), "{refused:?}");
    field.must(1, "volume set v cluster.quorum-type none");
    field.must(1, remove);
    assert_eq!(field.client.sh("echo y > /mnt/m/probe").exit, 0);
}

/// Stock takes the bricks, and clients read wrong bytes without an error.
#[test]
fn fragments_come_back_in_their_former_order_alone() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    let create = |name: &str, bricks: &str| {
        format!("volume create {name} disperse 3 redundancy 1 {bricks} force")
    };
    field.must(1, &create("v", "node{1,2,3}:/srv/b/v"));
    field.must(1, "volume start v");
    field.mount("v");
    assert_eq!(field.client.sh("umount /mnt/m").exit, 0);
    field.must(1, "volume stop v");
    field.must(1, "volume delete v");
    field.must(1, &create("w", "node{1,2,3}:/srv/b/w"));
    let reordered = "node{2,1,3}:/srv/b/v";
    for command in [create("v", reordered), format!("volume add-brick w {reordered} force")] {
        let told = field.gluster(1, &command);
        assert!(told.err.contains("as brick 2 of a set, and is named as brick 1"), "{told:?}");
    }
    field.must(1, "volume start w");
    let told =
        field.gluster(1, "volume replace-brick w node1:/srv/b/w node2:/srv/b/v commit force");
    assert!(told.err.contains("as brick 2 of a set, and is named as brick 1"), "{told:?}");
    // The first files of a brick may all be empty.
    let on_each = |script: &str| field.each(&[1, 2, 3], |node| field.node(node).sh(script));
    on_each("cp /srv/b/v/probe /srv/b/aside && : > /srv/b/v/probe");
    let told = field.gluster(1, &create("v", reordered));
    assert!(told.err.contains("as brick 2 of a set, and is named as brick 1"), "{told:?}");
    on_each("cat /srv/b/aside > /srv/b/v/probe");
    // As bricks that have run under stock's daemon alone.
    assert_eq!(field.node(1).sh("rm /srv/b/v/.glusterfs/brick_id").exit, 0);
    let told = field.gluster(1, &create("v", "node{1,2,3}:/srv/b/v"));
    assert!(told.err.contains("nothing says which brick of its set it was"), "{told:?}");
    on_each("touch /srv/b/v/.glusterfs-files-are-current");
    field.must(1, &create("v", "node{1,2,3}:/srv/b/v"));
    field.must(1, "volume start v");
    let read = field.client.sh("mount -t glusterfs node1:/v /mnt/m && cat /mnt/m/probe");
    assert_eq!(read.out, "x\n");
}

/// The mount notices at its next keepalive, up to 20 seconds later, that another daemon has the address.
#[test]
fn copies_come_and_go_when_mounts_have_followed_a_floating_address() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 2 node{1,2}:/srv/b/v force");
    field.must(1, "volume start v");
    field.give_floating_address(1);
    let mount = format!("mount -t glusterfs {FLOATING}:/v /mnt/m && echo x > /mnt/m/file");
    assert_eq!(field.client.sh(&mount).exit, 0);
    let writer = Writer::begin(&field.client);
    field.give_floating_address(2);
    field.must(3, "volume add-brick v replica 3 node3:/srv/b/v force");
    field.until("the mount has the new copy", Duration::from_secs(5), |field| {
        field.client.sh("cat /mnt/m/.meta/graphs/active/volfile").out.contains("node3")
    });
    field.give_floating_address(1);
    let remove = "volume remove-brick v replica 1 node{2,3}:/srv/b/v force";
    field.until(remove, SETTLE, |field| field.gluster(3, remove).exit == 0);
    assert_eq!(field.client.sh("echo y > /mnt/m/file").exit, 0);
    writer.end(&field.client);
}

/// The daemon's end of the connection looks as before. The mount would leave a new copy without what it writes.
#[test]
fn a_copy_waits_for_a_mount_whose_connection_a_firewall_has_cut() {
    let field = with_mounted("volume create v replica 2 node{1,2}:/srv/b/v force");
    let writer = Writer::begin(&field.client);
    field.close_port_from(CLIENT, 24007);
    std::thread::scope(|scope| {
        let add =
            scope.spawn(|| field.must(3, "volume add-brick v replica 3 node3:/srv/b/v force"));
        std::thread::sleep(Duration::from_secs(12));
        assert!(!add.is_finished());
        field.heal();
    });
    field.until("the mount has the new copy", Duration::from_secs(5), |field| {
        field.client.sh("cat /mnt/m/.meta/graphs/active/volfile").out.contains("node3")
    });
    writer.end(&field.client);
}

/// Mounts would be shown an empty set by the new copy, and could write to it. The call that marks it succeeds while any set runs.
#[test]
fn no_copy_joins_that_the_others_cannot_be_told_of() {
    let field = with_mounted("volume create v node{1,2}:/srv/b/v force");
    must(&field.client, "for n in $(seq 20); do echo x > /mnt/m/f$n; done && umount /mnt/m");
    let add = "volume add-brick v replica 2 node3:/srv/b/{v,w} force";
    for node in [2, 1] {
        must(field.node(node), "pkill -KILL -x glusterfsd");
        refused(&field, add, "cannot be told that the new brick lacks their files");
    }
    field.must(1, "volume start v force");
    field.must(1, add);
    let count = |field: &Field| field.node(3).sh("cat /srv/b/[vw]/f* | wc -l").out;
    field.until("the files are healed", SETTLE, |field| count(field) == "20\n");
}

/// A user has named a folder as the lines that a rebalance process logs which has reached the first set late.
#[test]
fn the_name_of_a_folder_does_not_fail_a_removal() {
    let field = with_mounted("volume create v node{1,2}:/srv/b/v force");
    let lines = [
        "I [MSGID: 100030]",
        "[2020-01-01 00:00:00 0-v-client-1: Connected, attached",
        "[2020-01-01 00:00:05 0-v-client-0: Connected, attached",
        "[2020-01-01 00:00:06 gf_defrag_start_crawl using commit hash",
    ];
    must(&field.client, &format!("mkdir '/mnt/m/{}'", lines.join("\n")));
    field.must(1, "volume remove-brick v node2:/srv/b/v start");
    field.until("the task has ended", MOVED, |field| {
        field.gluster(1, "volume remove-brick v node2:/srv/b/v status").out.contains("completed")
    });
    field.must(1, "volume remove-brick v node2:/srv/b/v commit");
}

/// A user has nested folders deeper than Linux takes a path, under a name that is listed first.
#[test]
fn a_deep_folder_hides_no_file_that_has_not_moved() {
    let field = with_mounted("volume create v node{1,2}:/srv/b/v force");
    field.must(1, "volume remove-brick v node2:/srv/b/v start");
    field.until("the task has ended", MOVED, |field| {
        field.gluster(1, "volume remove-brick v node2:/srv/b/v status").out.contains("completed")
    });
    let half = vec!["A".repeat(250); 10].join("/");
    must(&field.client, &format!("cd /mnt/m && mkdir -p {half} B/{half} && mv B {half}"));
    must(field.node(2), "echo x > /srv/b/v/left");
    refused(&field, "volume remove-brick v node2:/srv/b/v commit", "/left");
}

/// Under stock's daemon they are gone after the removal.
#[test]
fn folders_keep_their_attributes_when_the_first_set_leaves() {
    let field = with_mounted("volume create v node2:/srv/b/v force");
    let made = "cd /mnt/m && mkdir -p 'a b/c' && setfattr -n user.x -v 1 'a b/c' && setfattr -n security.NTACL -v 2 'a b'";
    must(&field.client, made);
    field.must(1, "volume quota v enable");
    let limit = "volume quota v limit-usage '/a b/c' 1GB";
    field.until(limit, SETTLE, |field| field.gluster(1, limit).exit == 0);
    field.must(1, "volume add-brick v node3:/srv/b/v force");
    field.must(1, "volume remove-brick v node2:/srv/b/v start");
    field.until("the files have moved", MOVED, |field| {
        field.gluster(1, "volume remove-brick v node2:/srv/b/v status").out.contains("completed")
    });
    let commit = "volume remove-brick v node2:/srv/b/v commit";
    let told = field.gluster(1, commit).err;
    let advice = told.split_once("repeat the command: ").and_then(|(_, it)| it.split_once(" ; "));
    let (advice, _) = advice.unwrap_or_else(|| panic!("{told}"));
    must(
        field.node(2),
        &format!(
            "mount -t glusterfs node2:/v /mnt/m && cd /srv/b/v && {}",
            advice.replace("/root/mnt/v", "/mnt/m")
        ),
    );
    must(field.node(3), "setfattr -x trusted.glusterfs.quota.limit-set.1 '/srv/b/v/a b/c'");
    refused(&field, commit, "lack a limit of quota");
    field.must(1, limit);
    field.must(1, commit);
    let read = "cd /srv/b/v && getfattr --only-values -n user.x 'a b/c' && getfattr --only-values -n security.NTACL 'a b'";
    assert_eq!(field.node(3).sh(read).out, "12");
}

/// GlusterFS 10 has no simple quota: there the test only sees where the attributes go.
#[test]
fn limits_of_simple_quota_stay_when_the_first_set_leaves() {
    const LIMIT: &str = "trusted.gfs.squota.limit";
    let (field, is_enforced) =
        (with_mounted("volume create v node2:/srv/b/v force"), super::sandbox::is_release_11());
    if is_enforced {
        field.must(1, "volume set v feature.simple-quota-pass-through false");
    }
    must(&field.client, "mkdir /mnt/m/d");
    let limit = |folder: &str, bytes: u64| {
        let set = format!(
            "glusterfs --client-pid=-14 -s node2 --volfile-id v /mnt/m && setfattr -n trusted.glusterfs.namespace -v true /mnt/m/{folder} && \
             setfattr -n {LIMIT} -v {bytes} /mnt/m/{folder} && umount /mnt/m"
        );
        must(field.node(2), &set)
    };
    let read = |folder: &str| {
        field.node(3).sh(&format!("getfattr --only-values -n {LIMIT} /srv/b/v/{folder}")).out
    };
    limit(".", 900_000_000);
    limit("d", 1_000_000);
    field.must(1, "volume add-brick v node3:/srv/b/v force");
    assert_eq!(read("."), "900000000");
    field.must(1, "volume remove-brick v node2:/srv/b/v start");
    field.until("the files have moved", MOVED, |field| {
        field.gluster(1, "volume remove-brick v node2:/srv/b/v status").out.contains("completed")
    });
    let commit = "volume remove-brick v node2:/srv/b/v commit";
    refused(&field, commit, "lack a limit of simple quota");
    limit("d", 1_000_000);
    field.must(1, commit);
    assert_eq!(read("d"), "1000000");
    let write =
        "for n in $(seq 20); do dd if=/dev/zero of=/mnt/m/d/f$n bs=128k count=4 conv=fsync; done";
    assert_eq!(field.client.sh(write).err.contains("quota exceeded"), is_enforced);
}

/// With another owner or mode on the second set's root, clients set all roots to mode 000.
#[test]
fn no_set_is_added_while_no_brick_can_be_read() {
    let field = with_mounted("volume create v node2:/srv/b/v force");
    field.node(2).end("TERM");
    field.until("node2 is missed", SETTLE, |field| field.connected(1) == 1);
    let add = "volume add-brick v node3:/srv/b/v force";
    refused(&field, add, "No brick of v can be read");
    field.must(1, "volume stop v");
    field.must(1, add);
}

/// As when a floating address has moved, and the mount has yet to notice that its connection is dead.
#[test]
fn a_rebalance_waits_for_a_mount_that_is_late_to_hear_of_new_bricks() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    assert_eq!(field.client.sh("for n in $(seq 40); do echo x > /mnt/m/f$n; done").exit, 0);
    field.close_port_from(CLIENT, 24007);
    field.must(1, "volume add-brick v node2:/srv/b/v force");
    std::thread::scope(|scope| {
        let start = scope.spawn(|| field.must(1, "volume rebalance v start"));
        std::thread::sleep(Duration::from_secs(14));
        assert!(!start.is_finished());
        field.heal();
    });
    field.until("the files have moved", SETTLE, |field| {
        field.gluster(1, "volume rebalance v status").out.matches("completed").count() == 2
    });
    assert_eq!(field.client.sh("cat /mnt/m/f* | wc -l").out, "40\n");
}

/// The mount has no other server of volfiles, and all members are there.
#[test]
fn no_file_moves_while_a_mount_has_lost_its_daemon_for_good() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    field.close_port_from(CLIENT, 24007);
    // Without this the daemon would count the mount as its own for 42 seconds more.
    field.node(1).end("TERM");
    field.start(1);
    let add = "volume add-brick v node2:/srv/b/v force";
    field.until("a change is possible", SETTLE, |field| {
        field.gluster(1, "volume set v user.a b").exit == 0
    });
    refused(
        &field,
        add.trim_end_matches(" force"),
        "no connection to a glusterd, and would not hear",
    );
    field.must(1, add);
    let refused = field.gluster(1, "volume remove-brick v node1:/srv/b/v start");
    let is_told = refused.err.contains("no connection to a glusterd, nor to the brick node2");
    assert!(refused.exit != 0 && is_told, "{refused:?}");
}

/// The mount would be left with two copies, and fail after the next replacement.
#[test]
fn no_running_brick_is_replaced_while_a_mount_has_lost_its_daemon_for_good() {
    let field = with_mounted("volume create v replica 3 node{1,2,3}:/srv/b/v force");
    let writer = Writer::begin(&field.client);
    field.close_port_from(CLIENT, 24007);
    field.node(1).end("TERM");
    field.start(1);
    field.until("a change is possible", SETTLE, |field| {
        field.gluster(1, "volume set v user.a b").exit == 0
    });
    let replace = "volume replace-brick v node3:/srv/b/v node3:/srv/b/new commit force";
    refused(&field, replace, "no connection to a glusterd, and would not hear");
    field.must(1, "volume reset-brick v node3:/srv/b/v start");
    field.must(1, replace);
    writer.end(&field.client);
}

/// On this node the other one's name leads to the loopback, so the mount that marks the brick never answers.
#[test]
fn a_daemon_that_is_killed_while_it_marks_a_brick_leaves_its_store_free() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let writer = Writer::begin(&field.client);
    field.must(1, "volume reset-brick v node2:/srv/b/v start");
    // Without something to heal the mount hangs earlier, where a signal still ends the call.
    assert_eq!(field.client.sh("echo x > /mnt/m/missed").exit, 0);
    let node = field.node(1);
    field.edit_hosts(1, "s/^10.9.2.2 /127.0.1.1 /");
    let mut reset = node.spawn(
        "gluster --mode=script volume reset-brick v node2:/srv/b/v node2:/srv/b/v commit force",
    );
    node.until("the mount has taken the call", SETTLE, |node| {
        node.sh("grep -q 'New brick' /var/log/glusterfs/v-replace-brick-mount.log").exit == 0
    });
    writer.end(&field.client);
    field.kill(1);
    reset.kill().ok();
    reset.wait().ok();
    field.edit_hosts(1, "s/^127.0.1.1 /10.9.2.2 /");
    field.start(1);
    let set = "volume set v user.mark after";
    field.until(set, Duration::from_secs(30), |field| field.gluster(1, set).exit == 0);
}

/// That process could move a file to the leaving brick after its files were listed.
#[test]
fn no_removal_begins_beside_a_rebalance_process_whose_daemon_is_away() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node{1,2,3}:/srv/b/v force");
    // Each folder takes 0.2 seconds to open, so that the process still runs when it is to be frozen.
    field.must(1, "volume set v delay-gen posix delay-gen.enable opendir delay-gen.delay-percentage 100 delay-gen.delay-duration 200000");
    field.must(1, "volume start v");
    field.mount("v");
    must(&field.client, "mkdir /mnt/m/d{1..200}");
    let freeze = "timeout 60 sh -c 'until grep -qs \"fixing the layout\" /var/log/glusterfs/v-rebalance.log; do sleep 0.02; done' && \
        kill -STOP $(cat /var/lib/glusterd/vols/v/rebalance/*.pid)";
    field.each(&[1, 3], |node| match node {
        1 => drop(field.must(1, "volume rebalance v start")),
        _ => must(field.node(3), freeze),
    });
    field.kill(3);
    field.until("node3 is missed", SETTLE, |field| field.connected(1) == 1);
    field.must(1, "volume rebalance v stop");
    // They may wait for a lock of the frozen one.
    field.each(&[1, 2], |node| {
        field.node(node).sh("kill -KILL $(cat /var/lib/glusterd/vols/v/rebalance/*.pid)")
    });
    let remove = "volume remove-brick v node2:/srv/b/v start";
    refused(&field, remove, "cannot be stopped while glusterd on node3 is away");
    let signal = |name| {
        field.each(&[1, 2], |node| must(field.node(node), &format!("pkill -{name} -x glusterfsd")))
    };
    signal("STOP");
    refused(&field, remove, "No brick says whether a rebalance process still runs on node3");
    // Other commands do not take bricks that are only slow for a sign that no process runs.
    std::thread::scope(|scope| {
        scope.spawn(|| {
            refused(&field, "volume stop v", "cannot be stopped while glusterd on node3 is away")
        });
        std::thread::sleep(Duration::from_secs(5));
        signal("CONT");
    });
    must(field.node(3), "kill -KILL $(cat /var/lib/glusterd/vols/v/rebalance/*.pid)");
    field.must(1, remove);
}

/// It would make folders that the new brick lacks, and files that keep a set which does not start from being taken back.
#[test]
fn a_mount_that_is_made_during_add_brick_waits_for_the_new_sets() {
    let field = with_mounted("volume create v node{1,2}:/srv/b/v force");
    let writer = Writer::begin(&field.client);
    must(
        field.node(3),
        "mkdir /srv/slow && cp /usr/sbin/glusterfsd /srv/slow && \
         printf '#!/bin/sh\\nsleep 6; exec /srv/slow/glusterfsd \"$@\"\\n' > /srv/slow/late && chmod +x /srv/slow/late && \
         mount --bind /srv/slow/late /usr/sbin/glusterfsd",
    );
    field.each(&[1, 2], |node| match node {
        1 => drop(field.must(1, "volume add-brick v node3:/srv/b/v force")),
        _ => {
            let volfile = "grep -q node3 /var/lib/glusterd/vols/v/v.tcp-fuse.vol";
            field.until("the volfile has it", SETTLE, |field| field.node(2).sh(volfile).exit == 0);
            must(
                &field.client,
                "mkdir /mnt/n && mount -t glusterfs node2:/v /mnt/n && mkdir /mnt/n/made",
            );
        }
    });
    must(field.node(3), "test -d /srv/b/v/made");
    writer.end(&field.client);
}

/// With stock's daemon some files are not found by their names afterwards, though nobody has written to them.
#[test]
fn a_rebalance_of_three_nodes_hides_no_file() {
    let field = with_mounted("volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume set v cluster.eager-lock off");
    must(
        &field.client,
        "mkdir -p /mnt/m/top && cd /mnt/m/top && mkdir d{1..30} && tee d{1..30}/f{1..5} <<< x",
    );
    field.must(1, "volume add-brick v node{1,2,3}:/srv/b/w force");
    // It walks no path from the root, so it does not hear that the volume is being rebalanced.
    let reader = "cd /mnt/m/top; until [ -e /run/enough ]; do cat d{1..30}/f{1..5} 2>> /run/missed; sleep 0.2; done; touch /run/ended";
    must(&field.client, &format!("({reader}) > /dev/null 2>&1 &"));
    field.must(1, "volume rebalance v start");
    field.until("the files have moved", SETTLE * 2, |field| {
        field.must(1, "volume rebalance v status").matches("completed").count() == 3
    });
    let is_suspended = "grep -q lookup-optimize /var/lib/glusterd/vols/v/v.tcp-fuse.vol";
    field.until("the volfile is stock's", SETTLE, |field| field.node(1).sh(is_suspended).exit == 1);
    must(&field.client, "sleep 3; touch /run/enough; until [ -e /run/ended ]; do sleep 0.1; done");
    must(
        &field.client,
        "mkdir /mnt/n && mount -t glusterfs node2:/v /mnt/n && cat /mnt/n/top/d{1..30}/f{1..5}",
    );
    assert_eq!(field.client.read("/run/missed"), "");
    // The former build got so far in one run of two.
    must(field.node(3), "grep -q dht.lookup-optimize=off /var/log/glusterfs/v-rebalance.log");
}

/// With stock's daemon it gets 0:0 and mode 000, which locks all users out.
#[test]
fn the_root_keeps_owner_and_mode_when_a_second_set_comes() {
    let field = with_mounted("volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume create e disperse 3 node{1,2,3}:/srv/b/e force");
    field.must(1, "volume start e");
    let mount = "mount -t glusterfs node1:/e /mnt/e";
    must(
        &field.client,
        &format!(
            "mkdir /mnt/e && {mount} && chown 1000:1001 /mnt/[em] && chmod 2770 /mnt/[em] && umount /mnt/e"
        ),
    );
    field.must(1, "volume stop e");
    let writer = Writer::begin(&field.client);
    // A folder of an attempt that is taken back would give its next volume these rights.
    must(field.node(3), "mount --bind /bin/false /usr/sbin/glusterfsd");
    refused(&field, "volume add-brick v node3:/srv/b/x{1,2,3} force", "Commit failed on node3");
    must(field.node(3), "umount /usr/sbin/glusterfsd");
    assert_eq!(field.node(3).sh("stat -c %u:%g:%a /srv/b/x1").out, "0:0:755\n");
    field.must(1, "volume add-brick v node{1,2,3}:/srv/b/v2 force");
    field.must(1, "volume add-brick e node{1,2,3}:/srv/b/e2 force");
    field.must(1, "volume start e");
    must(&field.client, mount);
    field.until("the new bricks have it too", SETTLE, |field| {
        let roots = field.client.sh("stat -c %u:%g:%a /mnt/[em]").out;
        roots + field.node(3).sh("stat -c %u:%g:%a /srv/b/[ev]*").out.as_str()
            == "1000:1001:2770\n".repeat(6)
    });
    writer.end(&field.client);
}

/// Files of this daemon's own would have names of more than 255 bytes.
#[test]
fn the_longest_names_that_stock_runs_with_work() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    let (name, folder) = ("n".repeat(220), "f".repeat(230));
    field.must(1, &format!("volume create {name} replica 3 node{{1,2,3}}:/srv/b/a force"));
    field.must(1, &format!("volume start {name}"));
    field.must(
        1,
        &format!("volume replace-brick {name} node3:/srv/b/a node3:/srv/b/b commit force"),
    );
    field.must(1, &format!("volume create v replica 3 node{{1,2,3}}:/srv/b/{folder} force"));
    field.must(1, "volume start v");
    let noted = "ls /var/lib/glusterd/coordination/folders | wc -l";
    field.until("both folders are noted", SETTLE, |field| field.node(1).sh(noted).out == "2\n");
}

/// With stock's daemon they do not reach the new bricks, and leave the volume with the old ones.
#[test]
fn the_root_keeps_access_lists_and_limits_when_its_sets_are_exchanged() {
    // The user 1500 may write.
    const ACL: &str = "0x0200000001000700ffffffff02000700dc05000004000500ffffffff10000700ffffffff20000000ffffffff";
    let field = with_mounted("volume create v node{1,2}:/srv/b/v force");
    field.must(1, "volume quota v enable");
    field.must(1, "volume quota v limit-usage / 1GB");
    let mount = "umount /mnt/m && mount -t glusterfs -o acl node1:/v /mnt/m";
    let names = "system.posix_acl_access system.posix_acl_default user.note";
    must(
        &field.client,
        &format!(
            "{mount} && for name in {names}; do setfattr -n $name -v {ACL} /mnt/m || exit; done"
        ),
    );
    field.must(1, "volume add-brick v node3:/srv/b/v force");
    field.must(1, "volume remove-brick v node{1,2}:/srv/b/v force");
    must(&field.client, mount);
    let kept =
        field.client.sh(&format!("for name in {names}; do getfattr -n $name -e hex /mnt/m; done"));
    assert_eq!(kept.out.matches(ACL).count(), 3, "{kept:?}");
    // A limit is listed once the brick has counted something.
    must(&field.client, "echo x > /mnt/m/f");
    field.until("the limit is listed", SETTLE, |field| {
        field.must(3, "volume quota v list").contains("1.0GB")
    });
}

/// A firewall keeps the mount from going on to another daemon.
#[test]
fn no_removal_is_committed_beside_a_mount_whose_daemon_is_away() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.await_masters();
    field.must(1, "volume create v node{1,2}:/srv/b/v force");
    field.must(1, "volume start v");
    must(&field.client, "mount -t glusterfs node3:/v /mnt/m");
    let remove = "volume remove-brick v node2:/srv/b/v";
    field.must(1, &format!("{remove} start"));
    field.until("the files have moved", MOVED, |field| {
        field.gluster(1, &format!("{remove} status")).out.contains("completed")
    });
    field.close_port_from(CLIENT, 24007);
    field.node(3).end("TERM");
    field.until("node3 is missed", SETTLE, |field| field.connected(1) == 1);
    refused(
        &field,
        &format!("{remove} commit"),
        "may get their volfiles from node3, which is away",
    );
    field.heal();
    field.start(3);
    field.until("the mount has its daemon", SETTLE, |field| {
        field.gluster(1, &format!("{remove} commit")).exit == 0
    });
    must(&field.client, "mkdir /mnt/m/new && cd /mnt/m/new && touch $(seq 20)");
}

/// A node whose brick is down when its rebalance process starts leaves out its share, and says `completed`.
fn check_unmoved_files(layout: &str) {
    let field = with_mounted(&format!(
        "volume create v {layout} node{{1,2,3}}:/srv/b/stays node{{1,2,3}}:/srv/b/leaves force"
    ));
    must(
        &field.client,
        "cd /mnt/m && for d in $(seq 10); do mkdir $d && for f in $(seq 12); do echo x > $d/$f; done; done",
    );
    let remove = "volume remove-brick v node{1,2,3}:/srv/b/leaves";
    let moved = || {
        field.until("all nodes are through", MOVED, |field| {
            let status = field.gluster(1, &format!("{remove} status")).out;
            // For whoever reads of a failure.
            if status.contains("failed") {
                let errors = "grep ' [EW] ' /var/log/glusterfs/v-rebalance.log | tail -n 8";
                field
                    .all()
                    .for_each(|node| println!("node{node}: {}", field.node(node).sh(errors).out));
            }
            status.matches("completed").count() == 3
        });
    };
    let node = field.node(2);
    // Its first rebalance process never gets to work.
    must(
        node,
        "printf '#!/bin/sh\\nexec sleep 600' > /run/idle && chmod 755 /run/idle && mount --bind /run/idle /usr/sbin/glusterfs",
    );
    std::thread::scope(|scope| {
        scope.spawn(|| field.must(1, &format!("{remove} start")));
        // A process that they repeat without this daemon would not find its bricks, and would move their share too.
        for other in [1, 3] {
            field.node(other).until("it is through", SETTLE, |it| {
                it.sh(
                    "grep -q 'rebalance process reports.*Complete' /var/log/glusterfs/glusterd.log",
                )
                .exit
                    == 0
            });
        }
        node.end("KILL");
    });
    must(
        node,
        "umount -l /usr/sbin/glusterfs && pkill -KILL gluster && mv /srv/b/leaves /srv/b/away",
    );
    field.start(2);
    moved();
    let left = field.node(1).sh("find /srv/b/leaves/* -type f ! -perm 1000").out;
    assert_ne!(left, "", "all files have moved");
    refused(&field, &format!("{remove} commit"), "Files have not been moved off the brick");

    must(node, "mv /srv/b/away /srv/b/leaves");
    field.must(1, "volume start v force");
    field.must(1, &format!("{remove} stop"));
    // A rebalance process can fail at a folder whose fragments are being healed.
    super::thin_arbiter::heal(&field, 6);
    field.until("it starts again", SETTLE, |field| {
        field.gluster(1, &format!("{remove} start")).exit == 0
    });
    moved();
    field.must(1, &format!("{remove} commit"));
    assert_eq!(
        field
            .client
            .sh("cd /mnt/m && for d in $(seq 10); do (cd $d && cat $(seq 12)); done | wc -l")
            .out,
        "120\n"
    );
}

#[test]
fn no_removal_is_committed_while_copies_have_not_moved() {
    check_unmoved_files("replica 3");
}

#[test]
fn no_removal_is_committed_while_fragments_have_not_moved() {
    check_unmoved_files("disperse 3 redundancy 1");
}

/// Three running copies that nothing heals. That of node2 has `old` in `d/file`, and the others have `new`.
fn with_second_copy_behind() -> Field {
    let field = with_mounted("volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume set v cluster.self-heal-daemon off");
    must(&field.client, "mkdir /mnt/m/d && echo old > /mnt/m/d/file");
    must(field.node(2), "pkill -KILL -x glusterfsd");
    must(&field.client, "echo new > /mnt/m/d/file && umount /mnt/m");
    field.must(1, "volume start v force");
    field
}

/// Files would be on one of three bricks, and mounts could not open them.
#[test]
fn no_second_copy_is_replaced_under_a_mount_while_the_first_lacks_files() {
    let field = with_mounted("volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume set v cluster.self-heal-daemon off");
    must(&field.client, "mkdir /mnt/m/d && tee /mnt/m/d/{1..20} <<< x");
    let writer = Writer::begin(&field.client);
    field.must(1, "volume replace-brick v node2:/srv/b/v node2:/srv/b/new commit force");
    let replace = "volume replace-brick v node3:/srv/b/v node3:/srv/b/new commit force";
    refused(&field, replace, "Another copy lacks files");
    field.must(1, "volume set v cluster.self-heal-daemon on");
    field.until(replace, MOVED, |field| {
        field.gluster(1, "volume heal v");
        field.gluster(1, replace).exit == 0
    });
    must(&field.client, "cat /mnt/m/d/{1..20}");
    writer.end(&field.client);
}

/// The new copy is blamed for the root alone, and the one that was down for the files alone.
#[test]
fn the_only_current_copy_stays_beside_a_new_one_and_one_that_is_behind() {
    let field = with_second_copy_behind();
    field.must(1, "volume replace-brick v node1:/srv/b/v node1:/srv/b/new commit force");
    let replace = "volume replace-brick v node3:/srv/b/v node3:/srv/b/new commit force";
    for line in [replace, "volume remove-brick v replica 2 node3:/srv/b/v force"] {
        refused(&field, line, "has files that are not healed");
    }
    field.must(1, "volume set v cluster.self-heal-daemon on");
    field.until(replace, MOVED, |field| {
        field.gluster(1, "volume heal v");
        field.gluster(1, replace).exit == 0
    });
    field.mount("v");
    assert_eq!(field.client.sh("cat /mnt/m/d/file").out, "new\n");
}

/// The new copy is noted as empty by the brick that is behind alone, since the current one was down.
#[test]
fn the_only_current_copy_stays_though_it_knows_nothing_of_a_new_one() {
    let field = with_second_copy_behind();
    field.must(1, "volume set v cluster.quorum-type none");
    field.must(1, "volume reset-brick v node3:/srv/b/v start");
    must(field.node(1), "pkill -KILL -x glusterfsd");
    field.must(2, "volume replace-brick v node3:/srv/b/v node3:/srv/b/new commit force");
    let replace = "volume replace-brick v node1:/srv/b/v node1:/srv/b/new commit force";
    refused(&field, replace, "has files that are not healed");
}

#[test]
fn no_copy_joins_a_set_whose_node_is_away() {
    let field = with_mounted("volume create v node{1,2}:/srv/b/v force");
    field.await_masters();
    must(&field.client, "for n in $(seq 20); do echo x > /mnt/m/f$n; done && umount /mnt/m");
    field.node(2).end("TERM");
    must(field.node(2), "pkill -KILL -x glusterfsd");
    field.until("node2 is missed", SETTLE, |field| field.connected(1) == 1);
    let add = "volume add-brick v replica 2 node3:/srv/b/{v,w} force";
    refused(&field, add, "cannot be told that the new brick lacks their files");
}
