//! Three nodes: a snapshot shows one moment of all of them, and what a node missed is done when it returns.

use super::{copies, make_bricks};
use crate::field::{Backend, CLIENT, Field, Plan, SETTLE, address};
use crate::network::must;
use crate::operators::finds;

const NODES: [usize; 3] = [1, 2, 3];

/// A pool of three with a started volume of three copies on btrfs, mounted on the client.
fn field() -> Field {
    field_on(Backend::Local)
}

fn field_on(backend: Backend) -> Field {
    let field = Field::pool(Plan::of(backend, 3), 3);
    field.each(&NODES, |node| make_bricks(field.node(node)));
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b1/brick");
    field.must(1, "volume start v");
    field.until("three bricks online", SETTLE, |field| {
        field.gluster(1, "volume status v").out.matches(" Y ").count() >= 6
    });
    field.mount("v");
    field
}

fn copies_on(field: &Field, node: usize) -> usize {
    copies(field.node(node)).len()
}

/// Two counters, the second written and flushed after the first: no snapshot has the second one ahead.
#[test]
fn a_snapshot_shows_one_moment() {
    const COUNTERS: &str = "import os\n\
        def write(name, number):\n \
            with open('/mnt/m/' + name, 'r+') as file:\n  \
                file.write('%09d' % number); file.flush(); os.fsync(file.fileno())\n\
        for name in 'ab': open('/mnt/m/' + name, 'w').write('%09d' % 0)\n\
        number = 0\n\
        while not os.path.exists('/run/enough'):\n \
            number += 1; write('a', number); write('b', number)\n";
    let field = field();
    std::fs::write(field.client.path("/run/counters.py"), COUNTERS).unwrap();
    field.client.spawn("exec setsid python3 /run/counters.py &").wait().unwrap();
    field.until("both counters count", SETTLE, |field| {
        field.client.sh("grep -q '[1-9]' /mnt/m/b").exit == 0
    });
    let tries = 10;
    for number in 0..tries {
        field.must(number % 3 + 1, &format!("snapshot create s{number} v no-timestamp"));
    }
    field.client.sh("touch /run/enough");
    let mut last = -1;
    for number in 0..tries {
        field.must(1, &format!("snapshot activate s{number}"));
        let mut seen = Vec::new();
        for node in NODES {
            let read = "cat /run/gluster/snaps/*/brick*/brick/a; echo; cat /run/gluster/snaps/*/brick*/brick/b";
            let read = field.node(node).sh(read).out;
            let counts: Vec<i64> = read.lines().map(|line| line.parse().unwrap()).collect();
            assert!(counts[0] - counts[1] <= 1 && counts[1] <= counts[0], "node{node}: {counts:?}");
            assert!(counts[0] >= last, "node{node}: {counts:?} after {last}");
            seen.push(counts[0]);
        }
        // A write that was not yet acknowledged may be on some of the bricks alone.
        last = *seen.iter().max().unwrap();
        assert!(seen.iter().all(|count| last - count <= 1), "s{number}: {seen:?}");
        field.must(2, &format!("snapshot delete s{number}"));
    }
    assert!(last > 0);
    for node in NODES {
        assert_eq!(copies_on(&field, node), 0, "node{node}");
    }
}

/// With stock's daemon the clone's copies get other ids, and none is known to be behind any more.
#[test]
fn only_a_healed_snapshot_is_cloned() {
    let field = field();
    field.must(1, "volume set v cluster.self-heal-daemon off");
    field.must(1, "volume reset-brick v node3:/srv/b1/brick start");
    super::must(&field.client, "echo y > /mnt/m/probe && umount /mnt/m");
    field.must(1, "volume start v force");
    let clone = |name: &str| {
        field.must(1, &format!("snapshot create {name} v no-timestamp"));
        field.must(1, &format!("snapshot activate {name}"));
        field.gluster(1, &format!("snapshot clone c {name}"))
    };
    let refused = clone("s");
    assert!(refused.err.contains("the copy on node3 lacks changes"), "{refused:?}");
    let read = "mount -t glusterfs node3:/snaps/s/v /mnt/m && cat /mnt/m/probe";
    assert_eq!(super::must(&field.client, read).out, "y\n");
    field.must(1, "volume set v cluster.self-heal-daemon on");
    field.until("it is healed", SETTLE, |field| {
        field.gluster(1, "volume heal v");
        field.must(1, "volume heal v info").matches("entries: 0").count() == 3
    });
    assert_eq!(clone("t").exit, 0);
}

#[test]
fn what_a_node_missed_is_done_when_it_returns() {
    let field = field();
    field.client.sh("echo one > /mnt/m/file");
    for name in ["gone", "kept", "back"] {
        field.must(1, &format!("snapshot create {name} v no-timestamp"));
    }
    field.client.sh("echo two > /mnt/m/file; umount /mnt/m");
    field.must(1, "volume stop v");
    // Its bricks run on where the daemon dies, on what are the volume's once it is restored.
    field.must(1, "snapshot activate back");
    field.kill(3);
    field.until("node3 missed", SETTLE, |field| field.connected(1) == 1);
    let down = field.gluster(1, "snapshot create late v no-timestamp");
    assert!(down.exit == 1, "{down:?}");
    field.must(1, "snapshot delete gone");
    field.must(1, "snapshot restore back");
    field.must(1, "snapshot activate kept");
    assert_eq!([1, 2, 3].map(|node| copies_on(&field, node)), [2, 2, 3]);
    field.start(3);
    field.until("node3 has caught up", SETTLE, |field| {
        let status = field.gluster(2, "snapshot status kept").out;
        copies_on(field, 3) == 2 && status.matches("Brick Running     :   Yes").count() == 3
    });
    for node in NODES {
        assert_eq!(field.must(node, "snapshot list"), "kept\n");
    }
    field.must(3, "volume start v");
    field.until("bricks", SETTLE, |field| {
        field.gluster(1, "volume status v").out.matches(" Y ").count() >= 6
    });
    let bricks = "pgrep -f 'glusterfs[d].*brick-name /run/gluster/snaps/' | wc -l";
    assert_eq!([1, 2, 3].map(|node| field.node(node).sh(bricks).out), ["2\n"; 3]);
    field.mount("v");
    assert_eq!(field.client.sh("cat /mnt/m/file").out, "one\n");
}

/// With stock's daemon the clone and the restored volume let everybody in.
#[test]
fn a_snapshot_does_not_open_what_was_closed_after_it() {
    let field = field();
    super::must(&field.client, "umount /mnt/m");
    field.must(1, "snapshot create s v no-timestamp");
    field.must(1, "snapshot activate s");
    field.must(1, &format!("volume set v auth.reject {}", address(CLIENT)));
    field.must(1, "volume set v server.allow-insecure off client.bind-insecure off");
    finds(field.node(1), &["snapshot-open"], 1);
    field.must(1, "snapshot clone c s");
    field.must(1, "volume stop v");
    field.must(1, "snapshot restore s");
    for volume in ["v", "c"] {
        field.must(1, &format!("volume start {volume}"));
        assert!(field.must(1, &format!("volume info {volume}")).contains("allow-insecure: off"));
        let read = format!("mount -t glusterfs node1:/{volume} /mnt/m && cat /mnt/m/probe");
        assert_ne!(field.client.sh(&read).exit, 0, "{volume}");
        assert_eq!(
            super::must(
                field.node(2),
                &format!("{} && umount /mnt/m", read.replace("node1", "localhost"))
            )
            .out,
            "x\n"
        );
    }
}

#[test]
fn no_volume_is_restored_whose_brick_still_takes_writes() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    make_bricks(field.node(3));
    field.must(1, "volume create v node3:/srv/b1/brick");
    field.must(1, "volume start v");
    super::must(&field.client, "mount -t glusterfs node3:/v /mnt/m");
    field.must(1, "snapshot create s v no-timestamp");
    super::must(field.node(3), "kill -STOP $(cat /run/glusterd.pid)");
    field.until("it is away", SETTLE, |field| field.connected(1) == 1);
    field.must(1, "volume stop v");
    let refused = field.gluster(1, "snapshot restore s");
    super::must(&field.client, "echo late > /mnt/m/late");
    assert!(refused.exit != 0 && refused.err.contains("may still run"), "{refused:?}");
    field.cut_off(3);
    field.must(1, "snapshot restore s");
}

#[test]
fn a_snapshot_opens_nothing_that_its_volume_keeps_closed() {
    let field = field();
    field.must(1, &format!("volume set v auth.allow {}", address(CLIENT)));
    field.must(1, "volume create gluster_shared_storage replica 3 node{1,2,3}:/srv/b2/brick");
    field.must(1, "volume start gluster_shared_storage");
    field.must(1, "snapshot create s v no-timestamp");
    field.must(1, "snapshot create shared gluster_shared_storage no-timestamp");
    let without_login = "text = volfile('node1', '/snaps/s/v')\nassert 'protocol/client' in text and 'password' not in text";
    must(field.node(2), without_login);
    field.must(1, "snapshot activate s");
    must(field.node(2), without_login);

    field.must(1, "snapshot activate shared");
    let mount = "mkdir /mnt/s && mount -t glusterfs node1:/snaps/shared/gluster_shared_storage /mnt/s && mountpoint /mnt/s";
    assert_ne!(field.client.sh(mount).exit, 0);
    assert_eq!(field.node(1).sh(mount).exit, 0);

    let login = || field.node(1).sh("grep ^password= /var/lib/glusterd/vols/v/info").out;
    let before = login();
    assert_eq!(field.client.sh("umount /mnt/m").exit, 0);
    field.must(1, "volume stop v");
    field.must(1, "snapshot restore s");
    assert_eq!(login(), before);
}

/// The files are those of a node that was away while stock's daemons restored the snapshot.
#[test]
fn a_snapshot_that_was_restored_does_not_come_back_from_a_nodes_files() {
    let field = field();
    field.must(1, "snapshot create s v no-timestamp");
    field.must(1, "snapshot activate s");
    super::must(field.node(3), "cp -a /var/lib/glusterd/snaps/s /run/s");
    super::must(&field.client, "umount /mnt/m");
    field.must(1, "volume stop v");
    field.must(1, "snapshot restore s");
    field.must(1, "volume start v");
    field.node(3).end("TERM");
    super::must(field.node(3), "cp -a /run/s /var/lib/glusterd/snaps/s");
    field.start(3);
    field.until("node3 takes part", SETTLE, |field| {
        field.gluster(3, "volume set v user.mark 3").exit == 0
    });
    for node in NODES {
        assert_eq!(field.must(node, "snapshot list"), "No snapshots present\n");
    }
}

#[test]
fn subvolumes_are_closed_to_users_and_stay_while_they_are_mounted() {
    let field = field();
    let node = field.node(2);
    field.must(1, "snapshot create s v no-timestamp");
    let read = |path: &str| node.sh(&format!("runuser -u nobody -- cat {path}/brick/probe")).out;
    let subvolume = format!("/run/top/{}", copies(node)[0]);
    assert_eq!([read("/run/top/b1"), read(&subvolume)], ["x\n", ""]);

    super::must(node, &format!("mkdir /run/kept && mount --bind {subvolume}/brick /run/kept"));
    field.must(1, "snapshot delete s");
    assert_eq!(NODES.map(|node| copies_on(&field, node)), [0, 1, 0]);
    assert_eq!(super::must(node, "cat /run/kept/probe && umount /run/kept").out, "x\n");
    // A daemon tries again each minute, and when it starts.
    node.end("TERM");
    field.start(2);
    field.until("it is removed", SETTLE, |field| copies_on(field, 2) == 0);
}

fn exchange_files(field: &Field, script: &str) {
    field.each(&NODES, |node| {
        field.node(node).end("TERM");
        super::must(field.node(node), &format!("cd /var/lib/glusterd && {script}"));
    });
}

/// The files are changed as by stock's daemon, which has no snapshots on btrfs.
#[test]
fn snapshots_stay_as_another_daemon_has_switched_them() {
    let field = field();
    for line in ["create on v no-timestamp", "create off v no-timestamp", "activate off"] {
        field.must(1, &format!("snapshot {line}"));
    }
    let switch = |name, status| {
        format!(
            "sed -i 's/^status=.*/status={status}/; s/^version=.*/version=9/' snaps/{name}/*/info"
        )
    };
    exchange_files(&field, &format!("{} && {}", switch("on", 1), switch("off", 2)));
    field.each(&NODES, |node| field.start(node));
    for node in NODES {
        let line = format!("volume set v user.mark {node}");
        field.until(&line, SETTLE, |it| it.gluster(node, &line).exit == 0);
    }
    let is_active = |name| field.must(3, &format!("snapshot info {name}")).contains("Started");
    assert_eq!(["on", "off"].map(is_active), [true, false]);
    super::must(&field.client, "umount /mnt/m");
    super::mount(&field.client, "snaps/on/v");
}

/// By the usual recipe the new installation gets its former uuid and the files of its peers.
#[test]
fn a_pool_that_a_node_without_volumes_has_begun_gets_the_snapshots_and_the_op_version() {
    let field = field();
    field.must(1, "snapshot create s v no-timestamp");
    let op_version = field.must(1, "volume get all cluster.op-version");
    field.agree(&NODES).unwrap();
    exchange_files(&field, "rm -r coordination/local");
    field.cut_power(1);
    let anew = "cd /var/lib/glusterd && rm -r vols snaps options coordination && sed -i '/^UUID=/!d' glusterd.info";
    super::must(field.node(1), anew);
    field.start(1);
    field.until("node1 begins", SETTLE, |it| {
        it.node(1).sh("glusterd coordinator begin --yes").exit == 0
    });
    field.each(&[2, 3], |node| field.start(node));
    for node in [2, 3] {
        let line = format!("volume set v user.mark {node}");
        field.until(&line, SETTLE, |it| it.gluster(node, &line).exit == 0);
    }
    let found = ["snapshot list", "volume get all cluster.op-version"].map(|it| field.must(2, it));
    assert_eq!(found, ["s\n".to_owned(), op_version]);
}

/// The package was purged, and another daemon has made one snapshot and deleted the other.
#[test]
fn snapshots_are_compared_with_etcd_without_a_note_of_what_was_written() {
    let field = field_on(Backend::Etcd);
    field.must(1, "snapshot create made v no-timestamp");
    field.agree(&NODES).unwrap();
    field.each(&NODES, |node| {
        super::must(field.node(node), "cp -a /var/lib/glusterd/snaps/made /run")
    });
    field.must(1, "snapshot delete made");
    field.must(1, "snapshot create gone v no-timestamp");
    field.agree(&NODES).unwrap();
    exchange_files(&field, "rm -r coordination snaps/gone && cp -r /run/made snaps");
    field.each(&NODES, |node| field.start(node));
    field.node(1).until("it asks", SETTLE, |it| {
        it.sh("glusterd coordinator keep").err.contains("snapshot gone")
    });
    super::must(field.node(1), "glusterd coordinator keep files --yes --force");
    field.agree(&NODES).unwrap();
    assert_eq!(field.must(3, "snapshot list"), "made\n");
}
