//! Changes of bricks in volumes with an arbiter or with fragments, where rules for plain copies do not fit.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::{delete, must, refused, stop_needed, with_mounted};
use super::writer::Writer;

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

/// Both bricks are new processes by then, which have met none of the files.
#[test]
fn quota_counts_former_files_also_of_a_brick_that_was_down_at_enable() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node{1,2}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let write = "mkdir /mnt/m/d && for i in $(seq 20); do head -c 1M /dev/zero > /mnt/m/d/$i || exit; done; umount /mnt/m";
    assert_eq!(field.client.sh(write).exit, 0);
    field.must(1, "volume stop v");
    field.must(1, "volume start v");
    let end_brick = || {
        must(field.node(2), "pkill -9 -x glusterfsd");
        field.until("the brick is down", SETTLE, |it| {
            it.gluster(1, "volume status v node2:/srv/b/v").out.contains(" N ")
        });
    };
    end_brick();
    field.must(1, "volume quota v enable");
    refused(&field, "volume quota v limit-usage / 100MB", "Nothing has been changed");
    field.must(1, "volume start v force");
    field.must(1, "volume quota v limit-usage / 100MB");
    field.until("all files are counted", SETTLE, |it| {
        it.gluster(1, "volume quota v list").out.contains(" 20.0MB ")
    });
    field.until("no mount is left", SETTLE, |it| {
        it.node(2).sh("grep gluster/tmp /proc/mounts").exit != 0
    });

    end_brick();
    refused(&field, "volume quota v limit-usage / 200MB", "The other bricks have the change");
    field.must(1, "volume start v force");
    field.must(1, "volume quota v limit-usage / 200MB");
    let limit = "getfattr -n trusted.glusterfs.quota.limit-set.1 -e hex /srv/b/v";
    assert!(field.node(2).sh(limit).out.contains("=0x000000000c800000"));
}

/// The brick of node1 dies during its crawl, the daemon of node2 is away at `enable`, and node3 loses its power during its crawl.
#[test]
fn quota_counts_all_files_after_cuts() {
    let field = with_mounted(COPIES);
    must(
        &field.client,
        "mkdir /mnt/m/d && for i in $(seq 20); do head -c 1M /dev/zero > /mnt/m/d/$i || exit; done; umount /mnt/m",
    );
    field.must(1, "volume stop v");
    field.must(1, "volume start v");
    field.mount("v");
    let writer = Writer::begin(&field.client);
    let await_count = |node: usize| {
        let size = "getfattr -n trusted.glusterfs.quota.size.1 -e hex /srv/b/v/d";
        let notes = "ls /var/lib/glusterd/vols/v/run/quota/uncounted";
        field.until(&format!("node{node} has counted"), SETTLE, |it| {
            it.node(node).sh(size).out.contains("=0x0000000001400000")
                && it.node(node).sh(notes).out.is_empty()
        });
    };
    for node in [1, 3] {
        let slow = "touch /run/asked; until [ -e /run/go ]; do sleep 0.1; done";
        field.node(node).intercept("/usr/bin/stat", "./d/", slow);
    }
    field.node(2).end("TERM");
    field.until("quota is on", SETTLE, |it| it.gluster(1, "volume quota v enable").exit == 0);
    for node in [1, 3] {
        field.until("the crawl runs", SETTLE, |it| it.node(node).path("/run/asked").exists());
    }
    must(field.node(1), "pkill -9 -x glusterfsd; touch /run/go");
    field.until("the crawl has ended", SETTLE, |it| it.node(1).sh("pgrep -x find").exit != 0);
    field.start(2);
    await_count(2);
    field.must(1, "volume start v force");
    await_count(1);
    // The mount needs this brick for its quorum from now on.
    field.until("the mount is back", SETTLE, |it| {
        it.client.sh("grep -h '^connected = ' /mnt/m/.meta/graphs/active/v-client-0/private").out
            == "connected = 1\n"
    });
    field.cut_power(3);
    must(field.node(3), "touch /run/go");
    field.start(3);
    await_count(3);
    writer.end(&field.client);
}

/// Another fragment goes down while the new brick is marked.
#[test]
fn fragments_are_looked_at_again_after_a_slow_disk() {
    let field = with_mounted("volume create v disperse 3 redundancy 1 node{1,2,3}:/srv/b/v force");
    let delay = "-e trace=fsync -P /srv/b/new -e inject=fsync:delay_enter=5s";
    let trace = format!(
        "exec strace -f -o /run/trace {delay} -p $(cat /run/glusterd.pid) 2> /run/attached"
    );
    must(field.node(1), "mkdir /srv/b/new");
    let mut tracer = field.node(1).spawn(&trace);
    field.until("the disk is slow", SETTLE, |it| {
        it.node(1).sh("grep attached /run/attached").exit == 0
    });
    let replace = "volume replace-brick v node1:/srv/b/v node1:/srv/b/new commit force";
    let done = std::thread::scope(|scope| {
        let replacement = scope.spawn(|| field.gluster(3, replace));
        field.until("the brick is marked", SETTLE, |it| {
            it.node(1).path("/srv/b/new/.glusterfs").exists()
        });
        must(field.node(2), "pkill -9 -x glusterfsd");
        replacement.join().unwrap()
    });
    must(field.node(1), "pkill -x strace");
    tracer.wait().unwrap();
    assert!(done.exit != 0 && done.err.contains("node2:/srv/b/v"), "{done:?}");
    assert_eq!(field.client.sh("echo new > /mnt/m/f && cat /mnt/m/f").out, "new\n");
    field.must(1, "volume start v force");
    super::thin_arbiter::heal(&field, 3);
    field.until(replace, SETTLE, |it| it.gluster(1, replace).exit == 0);
}

/// The copy that is to stay misses a file while the command mounts the volume.
#[test]
fn the_old_copy_is_looked_at_again_when_it_has_stopped() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 2 node{1,2}:/srv/b/v force");
    field.must(1, "volume start v");
    field.must(1, "volume set v cluster.self-heal-daemon off network.ping-timeout 5");
    field.mount("v");
    let slow = "touch /run/asked; until [ -e /run/go ]; do sleep 0.1; done";
    field.node(1).intercept("/usr/sbin/glusterfsd", "client-pid", slow);
    let replace = "volume replace-brick v node1:/srv/b/v node3:/srv/b/v commit force";
    let done = std::thread::scope(|scope| {
        let replacement = scope.spawn(|| field.gluster(1, replace));
        field.until("the command mounts", SETTLE, |it| {
            it.node(1).sh("test -e /run/asked").exit == 0
        });
        must(field.node(2), "pkill -STOP -x glusterfsd");
        field.until("a file is written", SETTLE, |it| {
            it.client.sh("echo new | dd of=/mnt/m/f conv=fsync").exit == 0
        });
        must(field.node(2), "pkill -CONT -x glusterfsd");
        must(field.node(1), "touch /run/go");
        replacement.join().unwrap()
    });
    assert!(done.exit != 0 && done.err.contains("not healed on node2"), "{done:?}");
    await_bricks(&field, &[1, 2]);
    field.until("the file is read", SETTLE, |it| it.client.sh("cat /mnt/m/f").out == "new\n");
}

/// It would remove attributes that the new count has set, and limits would then not hold for open files.
#[test]
fn quotas_clean_up_ends_when_quota_is_enabled_again() {
    let field = with_mounted(COPIES);
    field.must(1, "volume quota v enable");
    field.node(2).intercept("/usr/bin/setfattr", "xattr-cleanup", "touch /run/asked; sleep 600");
    field.must(1, "volume quota v disable");
    field.until("the clean-up runs", SETTLE, |it| it.node(2).sh("test -e /run/asked").exit == 0);
    let cleans =
        |field: &Field| field.node(2).sh("pgrep -f '^/usr/bin/find.*xattr-cleanup'").exit == 0;
    assert!(cleans(&field));
    field.must(1, "volume quota v enable");
    field.until("the clean-up has ended", SETTLE, |it| !cleans(it));
}
