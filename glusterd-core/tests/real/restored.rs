//! Machines whose /var/lib/glusterd is restored from a backup, or fails: nothing that was confirmed vanishes, and
//! the other nodes' store is used meanwhile.

use super::field::{Backend, Field, Plan, SETTLE};
use std::time::Duration;

/// A file that the daemon renames or removes meanwhile makes a copy fail.
const SAVE: &str = "for n in $(seq 20); do rm -rf /srv/saved && cp -a /var/lib/glusterd /srv/saved && break; sleep 0.2; false; done";
const RESTORE: &str = "rm -rf /var/lib/glusterd/* && cp -a /srv/saved/. /var/lib/glusterd/";

fn field() -> Field {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node1:/srv/v1 node2:/srv/v2 node3:/srv/v3 force");
    field.must(1, "volume start v");
    field
}

fn run(field: &Field, node: usize, script: &str) {
    let done = field.node(node).sh(script);
    assert_eq!(done.exit, 0, "node{node}: {script}: {done:?}");
}

/// A change, as soon as it is possible.
fn set(field: &Field, node: usize, option: &str) {
    field.until(&format!("{option} through node{node}"), SETTLE, |field| {
        field.gluster(node, &format!("volume set v user.{option} yes")).exit == 0
    });
}

fn all_see(field: &Field, options: &[String]) {
    for node in field.all() {
        field.until(&format!("node{node} shows all of {options:?}"), SETTLE, |field| {
            let info = field.gluster(node, "volume info v").out;
            options.iter().all(|option| info.contains(&format!("user.{option}: yes\n")))
        });
    }
}

/// Two of three machines are set back together; the third has what they lack.
#[test]
fn a_majority_restored_from_backups_loses_nothing() {
    let field = field();
    for node in [2, 3] {
        run(&field, node, SAVE);
    }
    let mut options: Vec<String> = (0..10).map(|n| format!("k{n}")).collect();
    for option in &options {
        set(&field, 1, option);
    }
    for node in [2, 3] {
        field.kill(node);
        run(&field, node, RESTORE);
    }
    for node in [2, 3] {
        field.start(node);
    }
    set(&field, 1, "after");
    options.push("after".into());
    all_see(&field, &options);
    for node in field.all() {
        field.kill(node);
    }
    for node in [3, 2, 1] {
        field.start(node);
    }
    for node in field.all() {
        set(&field, node, &format!("restarted{node}"));
        options.push(format!("restarted{node}"));
    }
    all_see(&field, &options);
}

/// A restored master and one that was away would be a majority without the last changes.
#[test]
fn a_restored_master_waits_for_those_who_know() {
    let field = field();
    field.kill(3);
    field.until("node3 is missed", SETTLE, |field| field.connected(1) == 1);
    run(&field, 2, SAVE);
    set(&field, 1, "new");
    field.must(1, "volume create new1 node1:/srv/n1 node2:/srv/n2 force");
    field.must(1, "volume start new1");
    let brick = "ps -C glusterfsd -o pid=,args= | awk '/new1/ { print $1 }'";
    let pid = field.node(2).sh(brick).out;
    assert!(!pid.trim().is_empty());
    for node in [1, 2] {
        field.kill(node);
    }
    run(&field, 2, RESTORE);
    for node in [2, 3] {
        field.start(node);
    }
    field.until("node2 says what it is", SETTLE, |field| {
        let refused = field.gluster(2, "volume set v user.lost yes");
        assert_ne!(refused.exit, 0, "{refused:?}");
        refused.err.contains("is a copy")
    });
    field.start(1);
    for node in field.all() {
        set(&field, node, &format!("through{node}"));
    }
    all_see(&field, &["new".into(), "through1".into(), "through3".into()]);
    for node in field.all() {
        assert!(field.must(node, "volume info new1").contains("Status: Started"));
    }
    assert_eq!(field.node(2).sh(brick).out, pid, "the brick ran on");
}

/// The file system of a master turns read-only, as ext4 does after an error.
#[test]
fn a_master_with_a_read_only_disk_follows_the_others() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    let mount = "truncate -s 200M /srv/disk && mkfs.ext4 -q /srv/disk && mkdir /srv/keep && \
                 cp -a /var/lib/glusterd/. /srv/keep && \
                 mount -o loop,errors=remount-ro /srv/disk /var/lib/glusterd && \
                 cp -a /srv/keep/. /var/lib/glusterd/";
    run(&field, 1, mount);
    for node in field.all() {
        field.start(node);
    }
    for node in [2, 3] {
        field.must(1, &format!("peer probe node{node}"));
    }
    field.until("all connected", SETTLE, |field| field.all().all(|n| field.connected(n) == 2));
    field.must(1, "volume create v node2:/srv/v2 node3:/srv/v3 force");
    field.await_masters();
    set(&field, 1, "before");
    let fail = "echo test > /sys/fs/ext4/$(basename $(findmnt -no SOURCE /var/lib/glusterd | tail -n 1))/trigger_fs_error";
    run(&field, 1, fail);
    set(&field, 2, "meanwhile");
    field.until("node1 shows it", SETTLE, |field| {
        field.gluster(1, "volume info v").out.contains("user.meanwhile: yes")
    });
    set(&field, 1, "through1");
    all_see(&field, &["before".into(), "meanwhile".into(), "through1".into()]);
    let log = "/var/log/glusterfs/glusterd.log";
    let named =
        field.node(1).sh(&format!("grep -c 'the disk under .*Read-only file system' {log}"));
    assert_ne!(named.out.trim(), "0", "{}", field.logs());
    let size = || field.node(1).read(log).len();
    let before = size();
    std::thread::sleep(Duration::from_secs(10));
    assert!(size() - before < 5000, "{}", field.logs());
}
