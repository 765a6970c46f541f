//! Firewalls that are closed one way, or towards the coordination service alone, and names that lead nowhere: a node runs and serves,
//! and hears of no change.

use super::field::{Backend, CLIENT, Field, Plan, SETTLE, address};
use super::findings::{OWN_DISK, Thaw};
use super::forming::bricks;
use super::network::{hold, silent_name_server};
use super::sandbox::{Kind, Sandbox};
use super::writer::Writer;

pub fn leader(field: &Field) -> usize {
    let mut found = None;
    field.until("a leader", SETTLE, |field| {
        let status = field.node(2).sh("glusterd coordinator status").out;
        let leads = |node: &usize| {
            status
                .lines()
                .any(|line| line.contains(&format!("node{node} ")) && line.contains("leader"))
        };
        found = field.all().find(leads);
        found.is_some()
    });
    found.unwrap()
}

/// First the node that has founded the store, whose daemon uses its own master directly; then another one.
#[test]
fn all_nodes_follow_the_pool_while_nobody_reaches_its_leader() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    for round in 1..=2 {
        let closed = leader(&field);
        field.close_port_of(closed, 24007);
        for node in field.all().filter(|node| *node != closed).chain([closed]) {
            let mark = format!("{round}-{node}");
            let set = format!("volume set v user.mark {mark}");
            field.until(&set, SETTLE, |field| {
                field.gluster(node, &set).exit == 0
                    && field
                        .all()
                        .all(|other| field.gluster(other, "volume info v").out.contains(&mark))
            });
        }
        field.until("its master is named", SETTLE, |field| {
            field.node(2).sh("glusterd health").out.contains("master-unreached")
        });
        field.heal();
        field.until("all is well", SETTLE, |field| field.node(2).sh("glusterd health").exit == 0);
    }
}

pub fn under_server_quorum(backend: Backend) -> Field {
    let field = Field::pool(Plan::of(backend, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume set v cluster.server-quorum-type server");
    field.must(1, "volume start v");
    field.mount("v");
    field
}

fn empty_hosts_files(field: &Field) {
    let forget = "echo 127.0.0.1 localhost > /run/hosts";
    field.all().for_each(|node| assert_eq!(field.node(node).sh(forget).exit, 0));
}

#[test]
fn a_leader_is_elected_while_the_name_server_hangs() {
    let field = under_server_quorum(Backend::Local);
    let (lost, ran) = (leader(&field), bricks(&field));
    empty_hosts_files(&field);
    let servers: Vec<_> = field.all().map(|node| silent_name_server(field.node(node))).collect();
    let writer = Writer::begin(&field.client);
    field.kill(lost);
    let set = "volume set v user.mark after";
    field.until(set, SETTLE, |field| field.gluster(lost % 3 + 1, set).exit == 0);
    assert_eq!(bricks(&field), ran);
    writer.end(&field.client);
    for mut server in servers {
        server.kill().ok();
        server.wait().ok();
    }
}

/// `first_count_s`: by then the first count has ended, which decides.
fn bricks_run_on_without_the_service(field: &Field, first_count_s: u64) {
    let (ran, writer) = (bricks(field), Writer::begin(&field.client));
    field.cut_off_service();
    field.until("all count who is in reach", SETTLE, |field| {
        let log = |node| field.node(node).read("/var/log/glusterfs/glusterd.log");
        field.all().all(|node| log(node).contains("counting the members in reach"))
    });
    std::thread::sleep(std::time::Duration::from_secs(first_count_s));
    assert_eq!(bricks(field), ran);
    writer.end(&field.client);
}

#[test]
fn members_count_for_server_quorum_without_names_and_without_the_service() {
    let field = under_server_quorum(Backend::Etcd);
    empty_hosts_files(&field);
    bricks_run_on_without_the_service(&field, 6);
}

/// As with a record for all names of a domain. Nobody has the address that it gives, and a count waits five seconds for it.
#[test]
fn members_count_for_server_quorum_while_their_names_lead_elsewhere() {
    let field = under_server_quorum(Backend::Etcd);
    let wrong = "printf '127.0.0.1 localhost\\n192.0.2.1 node1 node2 node3\\n' > /run/hosts";
    field.all().for_each(|node| assert_eq!(field.node(node).sh(wrong).exit, 0));
    bricks_run_on_without_the_service(&field, 9);
}

/// The store of the node that comes first still has the sessions of the others.
#[test]
fn no_brick_starts_without_server_quorum_after_a_power_cut() {
    let field = under_server_quorum(Backend::Local);
    field.each(&[1, 2, 3], |node| field.cut_power(node));
    let has_brick = |node: usize| field.node(node).sh("pgrep -x glusterfsd").exit == 0;
    field.start(2);
    field.until("it has counted", SETTLE, |field| {
        assert!(!has_brick(2), "{}", field.logs());
        field
            .node(2)
            .read("/var/log/glusterfs/glusterd.log")
            .contains("counting the members in reach")
    });
    field.start(3);
    field.until("two have their bricks", SETTLE, |_| has_brick(2) && has_brick(3));
}

/// Mounts that get their volfiles there would miss the files on new bricks.
#[test]
fn no_brick_is_added_while_a_member_runs_without_the_service() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume start v");
    field.close_port_from(3, 2379);
    let add = "volume add-brick v node2:/srv/b/v force";
    // Its session lasts for some seconds, and has ended by the second time.
    for _ in 0..2 {
        let refused = field.gluster(1, add);
        assert!(
            refused.exit != 0 && refused.err.contains("runs on node3 without a session"),
            "{refused:?}"
        );
        field.until("its session has ended", SETTLE, |field| field.connected(1) == 1);
    }
    field.kill(3);
    field.must(1, add);
}

#[test]
fn a_long_session_does_not_hide_that_a_member_has_lost_the_service() {
    let field = Field::pool(Plan { session_ttl_s: 120, ..Plan::of(Backend::Etcd, 3) }, 3);
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume start v");
    field.close_port_from(3, 2379);
    let refused = field.gluster(1, "volume add-brick v node2:/srv/b/v force");
    assert!(refused.exit != 0 && refused.err.contains("runs on node3 without"), "{refused:?}");
    assert!(!field.must(1, "volume info v").contains("node2:"));
}

/// The third node has no brick of the mounted volume, and is the mount's server of volfiles. It keeps its session.
#[test]
fn a_node_whose_working_directory_is_frozen_hides_no_brick_from_its_mounts() {
    let field = Field::new(Plan::of(Backend::Etcd, 3));
    let (work, node) = ("/var/lib/glusterd", field.node(3));
    let own_disk = format!("{OWN_DISK} && cp -a {work}/. /mnt/m && mount --bind /mnt/m {work}");
    assert_eq!(node.sh(&own_disk).exit, 0);
    field.each(&[1, 2, 3], |node| field.start(node));
    field.await_other_service();
    field.form_pool(3);
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume create w node3:/srv/b/w force");
    // For that, each node looks at a folder in its working directory at every change.
    field.must(1, "volume set v diagnostics.stats-dump-interval 5");
    ["v", "w"].iter().for_each(|name| drop(field.must(1, &format!("volume start {name}"))));
    field.agree(&[1, 2, 3]).unwrap();
    assert_eq!(field.client.sh("glusterfs -s node3 --volfile-id v /mnt/m").exit, 0);
    let thaw = Thaw(node);
    assert_eq!(node.sh("fsfreeze --freeze /mnt/m").exit, 0);
    field.must(1, "volume add-brick v node2:/srv/b/v force");
    field.client.until("the mount knows the brick", SETTLE, |it| {
        it.sh("grep -q 'remote-host node2' /mnt/m/.meta/graphs/active/volfile").exit == 0
    });
    let told = field.gluster(1, "volume stop w");
    assert!(told.exit != 0 && told.err.contains("takes no writes"), "{told:?}");
    let told = field.gluster(1, "volume add-brick v node2:/srv/b/more force");
    assert!(told.exit != 0 && told.err.contains("for its disk"), "{told:?}");
    field.node(1).until("it is named", SETTLE, |it| {
        it.sh("glusterd health").out.contains("workdir-unusable")
    });
    drop(thaw);
    node.until("it follows", SETTLE, |it| it.sh("pgrep -x glusterfsd").exit != 0);
}

/// To the pool, a server of volfiles that is frozen, or cut off both ways, looks like one that is dead.
#[test]
fn no_file_moves_to_a_brick_that_a_mount_has_not_heard_of() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume start v");
    let mount = |server: &str| {
        assert_eq!(
            field.client.sh(&format!("glusterfs -s {server} --volfile-id v /mnt/m")).exit,
            0
        );
    };
    let readable = || field.client.sh("cat /mnt/m/f* | wc -l").out;
    mount("node3");
    assert_eq!(field.client.sh("for n in $(seq 40); do echo x > /mnt/m/f$n; done").exit, 0);
    assert_eq!(field.node(3).sh("kill -STOP $(cat /run/glusterd.pid)").exit, 0);
    field.until("it is away", SETTLE, |field| field.connected(1) == 1);
    let is_refused = |line: &str, advice: &str| {
        let refused = field.gluster(1, line).err;
        let parts = ["no connection to a glusterd", "node3", advice];
        assert!(parts.iter().all(|part| refused.contains(part)), "{refused}");
    };
    // A machine that the bricks would not let in has fetched the volfile, and so has a user of a node.
    field.must(1, &format!("volume set v auth.allow {}", address(CLIENT)));
    let fetch = "held = connect('node1')\nheld.sendall(record(HANDSHAKE, 2, getspec('v')))\nassert answer(held)";
    hold(field.node(2), fetch);
    let as_user = fetch.replace("node1", "127.0.0.1");
    hold(field.node(1), &format!("os.seteuid(65534)\n{as_user}\nos.seteuid(0)"));
    is_refused("volume add-brick v node2:/srv/b/v force", "Its machine is up");
    // Beside root's mount on that node, the node counts once.
    assert_eq!(field.node(1).sh("mount -t glusterfs localhost:/v /mnt/m").exit, 0);
    is_refused("volume add-brick v node2:/srv/b/v force", "Its machine is up");
    assert_eq!(field.node(1).sh("umount /mnt/m").exit, 0);
    field.must(1, "volume reset v auth.allow");
    for node in [1, 2] {
        field.node(node).sh("kill $(cat /run/holds)");
    }
    field.close_port_of(3, 24007);
    std::thread::scope(|scope| {
        scope.spawn(|| is_refused("volume add-brick v node2:/srv/b/v", "'force' goes on"));
        // A brick that is silent for a while has not lost its mounts.
        field.node(1).sh("sleep 11; pkill -STOP -x glusterfsd; sleep 4; pkill -CONT -x glusterfsd");
    });
    field.must(1, "volume add-brick v node2:/srv/b/v force");
    let lines = ["volume rebalance v start", "volume remove-brick v node1:/srv/b/v start"];
    for line in lines {
        let refused = field.gluster(1, line);
        let is_named = refused.err.contains("no connection to the brick node2:/srv/b/v");
        assert!(refused.exit != 0 && is_named, "{refused:?}");
    }
    assert_eq!(readable(), "40\n");
    assert_eq!(field.client.sh("umount /mnt/m").exit, 0);
    mount("node1");
    // Mounts that have a daemon hold up nothing, by whatever way they reach it.
    assert_eq!(field.node(2).sh("mount -t glusterfs localhost:/v /mnt/m").exit, 0);
    let other = field.gluster(1, "volume add-brick v node2:/srv/b/v/inside").err;
    assert!(other.contains("/srv/b/v/inside"), "{other}");
    field.must(1, lines[1]);
    field.until("the files have moved", SETTLE, |field| {
        field.gluster(1, "volume remove-brick v node1:/srv/b/v status").out.contains("completed")
    });
    assert_eq!(readable(), "40\n");
}

/// The mount keeps its daemon, and the clients' firewall does not pass the new brick.
#[test]
fn no_removal_is_committed_while_a_mount_reaches_only_the_leaving_brick() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node1:/srv/b/v force");
    field.must(1, "volume start v");
    let write = "glusterfs -s node1 --volfile-id v /mnt/m && for n in $(seq 40); do echo x > /mnt/m/f$n; done";
    assert_eq!(field.client.sh(write).exit, 0);
    field.cut_off_from_client(2);
    field.must(1, "volume add-brick v node2:/srv/b/v force");
    let remove = |step: &str| format!("volume remove-brick v node1:/srv/b/v {step}");
    field.must(1, &remove("start"));
    field.until("the files have moved", SETTLE, |field| {
        field.gluster(1, &remove("status")).out.contains("completed")
    });
    let refused = std::thread::scope(|scope| {
        // A brick that is silent for a while has not got the mount meanwhile.
        scope.spawn(|| {
            field
                .node(2)
                .sh("sleep 6; pkill -STOP -x glusterfsd; sleep 4; pkill -CONT -x glusterfsd")
        });
        field.gluster(1, &remove("commit"))
    });
    let is_named = refused.err.contains("no connection to the brick node2:/srv/b/v");
    assert!(refused.exit != 0 && is_named, "{refused:?}");
    field.heal();
    field.must_soon(1, &remove("commit"));
    field.until("the mount has its files", SETTLE, |field| {
        field.client.sh("cat /mnt/m/f* | wc -l").out == "40\n"
    });
}

#[test]
fn no_brick_is_replaced_that_a_mount_would_go_on_writing_to() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    assert_eq!(field.client.sh("mount -t glusterfs node3:/v /mnt/m").exit, 0);
    let writer = Writer::begin(&field.client);
    assert_eq!(field.node(3).sh("kill -STOP $(cat /run/glusterd.pid)").exit, 0);
    field.until("it is away", SETTLE, |field| field.connected(1) == 1);
    let replace = "volume replace-brick v node3:/srv/b/v node1:/srv/b/new commit force";
    let refused = field.gluster(1, replace);
    assert!(refused.exit != 0 && refused.err.contains("may still run"), "{refused:?}");
    // The mount goes on to another daemon.
    field.kill(3);
    field.must(1, replace);
    writer.end(&field.client);
}

/// The node's session ends while the command waits for it.
#[test]
fn no_brick_is_added_past_a_mount_whose_daemon_has_just_frozen() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create v node{1,2}:/srv/b/v force");
    field.must(1, "volume start v");
    assert_eq!(field.client.sh("mount -t glusterfs node3:/v /mnt/m && touch /mnt/m/a").exit, 0);
    assert_eq!(field.node(3).sh("kill -STOP $(cat /run/glusterd.pid)").exit, 0);
    let refused = field.gluster(1, "volume add-brick v node1:/srv/b/new force");
    assert!(refused.exit != 0 && refused.err.contains("node3"), "{refused:?}");
}

#[test]
fn a_stop_of_the_volume_does_not_hide_a_mount_that_would_miss_new_bricks() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node{1,2}:/srv/b/v force");
    field.must(1, "volume start v");
    assert_eq!(field.client.sh("mount -t glusterfs node3:/v /mnt/m && touch /mnt/m/a").exit, 0);
    assert_eq!(field.node(3).sh("kill -STOP $(cat /run/glusterd.pid)").exit, 0);
    field.until("it is away", SETTLE, |field| field.connected(1) == 1);
    field.must(1, "volume stop v");
    let add = "volume add-brick v node1:/srv/b/new force";
    let refused = field.gluster(1, add);
    assert!(refused.exit != 0 && refused.err.contains("start v first"), "{refused:?}");
    let refused = field.node(1).sh(&format!("gluster volume start v && gluster {add}"));
    assert!(refused.exit != 0 && refused.err.contains("seem to have no connection"), "{refused:?}");
}

#[test]
fn a_mount_with_a_second_process_holds_up_no_rebalance() {
    let node = Sandbox::started(Kind::Ours);
    node.must("volume create v node1:/srv/b/one force");
    node.must("volume start v");
    assert_eq!(node.sh("mount -t glusterfs -o auto_unmount node1:/v /mnt/m").exit, 0);
    node.must("volume add-brick v node1:/srv/b/two force");
    node.must("volume rebalance v start");
}

/// The new brick turns such a mount away until the rebalance has made its folder. The rebalance waits for it in vain, and goes on.
#[test]
fn a_mount_of_a_folder_prevents_no_rebalance() {
    let node = Sandbox::started(Kind::Ours);
    node.must("volume create v node1:/srv/b/one force");
    node.must("volume start v");
    let mounts = "mount -t glusterfs node1:/v /mnt/m && mkdir /mnt/m/sub && umount /mnt/m && mount -t glusterfs node1:/v/sub /mnt/m";
    assert_eq!(node.sh(mounts).exit, 0);
    node.must("volume add-brick v node1:/srv/b/two force");
    node.must("volume rebalance v start");
}

#[test]
fn a_daemon_that_starts_without_names_ends_no_brick() {
    let field = under_server_quorum(Backend::Local);
    let (ran, writer) = (bricks(&field), Writer::begin(&field.client));
    empty_hosts_files(&field);
    field.all().for_each(|node| field.kill(node));
    field.each(&[1, 2, 3], |node| field.start(node));
    let set = "volume set v user.mark after";
    field.until(set, SETTLE, |field| field.gluster(1, set).exit == 0);
    field.agree(&[1, 2, 3]).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    assert_eq!(bricks(&field), ran);
    writer.end(&field.client);
}

/// As with jumbo frames on the nodes and not on one port of the switch.
#[test]
fn changes_go_on_while_large_packets_to_the_leader_are_dropped() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    let leader = leader(&field);
    let other = leader % 3 + 1;
    // Virtual links pass bundles of segments whatever their size.
    let unbundled = "ip link set eth0 gso_max_segs 1";
    field.all().for_each(|node| assert_eq!(field.node(node).sh(unbundled).exit, 0));
    let narrowed = field.node(leader).sh(&format!(
        "ip link set eth0 mtu 1280 && ip route change default via 10.9.{leader}.1 advmss 1460"
    ));
    assert_eq!(narrowed.exit, 0, "{narrowed:?}");
    field.must(other, "volume create v replica 3 node{1,2,3}:/srv/b/v{1,2,3,4,5,6} force");
    field.agree(&[1, 2, 3]).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
}

/// Heartbeats are small, so the node keeps its session.
#[test]
fn a_member_that_gets_no_large_packets_is_named() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2}:/srv/b/v{1,2,3} force");
    field.drop_large_packets(3, true);
    field.node(1).sh("timeout 2 gluster volume set v user.a b");
    let is_named = |field: &Field| field.node(1).sh("glusterd health").out.contains("node-lagging");
    field.until("it is named", SETTLE, is_named);
    assert!(
        field.node(1).sh("glusterd health").out.contains("node3 is connected and does not get")
    );
    field.drop_large_packets(3, false);
    field.until("it has caught up", SETTLE, |field| !is_named(field));
    field.agree(&[1, 2, 3]).unwrap();
}

/// Only the way from the coordination service drops them, so the node passes the checks before a change, and misses the change.
#[test]
fn a_member_that_gets_no_changes_gives_mounts_no_former_bricks() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create v node1:/srv/b/v{1,2,3,4,5,6,7,8} force");
    field.must(1, "volume start v");
    let mounts = || {
        let mount = "mount -t glusterfs node3:/v /mnt/m && umount /mnt/m";
        field.client.sh(mount).exit == 0
    };
    assert!(mounts());
    field.drop_large_packets_of_service(3, true);
    field.node(1).sh("timeout 5 gluster volume add-brick v node2:/srv/b/v force");
    field.until("it is added", SETTLE, |field| field.must(1, "volume info v").contains("node2"));
    field.until("mounts are refused", SETTLE, |_| !mounts());
    field.drop_large_packets_of_service(3, false);
    field.until("it has caught up", SETTLE, |_| mounts());
}
