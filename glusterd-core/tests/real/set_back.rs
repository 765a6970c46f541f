//! A coordination service that is restored from a backup of its own, or is full: nothing is undone, and it is said.

use super::field::{Backend, Field, Plan, SETTLE, address};
use super::forming::bricks;
use super::lost_records::change;
use super::operators::finds;
use super::sandbox::{Kind, Sandbox};
use super::service::{ETCD, ETCD_WITH_LIMIT};
use super::writer::Writer;
use serde_json::{Value, json};

const NODES: [usize; 3] = [1, 2, 3];

/// After the backup a node joins, one volume grows, another is deleted, and an option of the pool is set.
fn changed_after_a_backup(backend: Backend, data: &str) -> Field {
    let field = Field::pool(Plan::of(backend, 3), 2);
    for volume in ["v", "gone"] {
        field.must(1, &format!("volume create {volume} node1:/srv/b/{volume}"));
        field.must(1, &format!("volume start {volume}"));
    }
    field.with_service_stopped(&format!("cp -a {data} /run/backup"));
    for change in [
        "peer probe node3",
        "volume add-brick v node3:/srv/b/v",
        "volume stop gone",
        "volume delete gone",
        "volume set all cluster.server-quorum-ratio 60%",
    ] {
        field.until(change, SETTLE, |field| field.gluster(1, change).exit == 0);
    }
    field.agree(&NODES).unwrap();
    field
}

fn goes_by_the_later_state(field: &Field, ran: &[String]) {
    for node in NODES {
        assert_eq!(field.must(node, "volume list"), "v\n", "node{node}");
        assert!(field.must(node, "volume info v").contains("node3:/srv/b/v"), "node{node}");
        assert!(field.must(node, "volume get all cluster.server-quorum-ratio").contains("60"));
        assert!(field.must(node, "peer status").contains("Number of Peers: 2"), "node{node}");
    }
    assert_eq!(bricks(field), ran);
}

/// As the README says, without a pause.
fn files_are_kept(field: &Field, ran: &[String]) {
    field.each(&NODES, |node| field.start(node));
    let kept = field.node(1).sh("glusterd coordinator keep files --yes");
    assert_eq!(kept.out, "Done.\n", "{kept:?}\n{}", field.logs());
    field.agree(&NODES).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
    for node in NODES {
        let set = format!("volume set v user.mark {node}");
        field.until(&set, SETTLE, |field| field.gluster(node, &set).exit == 0);
    }
    goes_by_the_later_state(field, ran);
    finds(field.node(2), &[], 0);
}

#[test]
fn etcd_is_set_back_under_running_daemons() {
    let field = changed_after_a_backup(Backend::Etcd, "/run/etcd");
    let ran = bricks(&field);
    field.with_service_stopped("rm -r /run/etcd && mv /run/backup /run/etcd");
    for node in NODES {
        field.until("health tells", SETTLE, |field| {
            field.node(node).sh("glusterd health").out.contains("was set back")
        });
        let refused = field.gluster(node, "volume start v force");
        assert!(refused.exit != 0 && refused.err.contains("coordinator keep"), "{refused:?}");
    }
    goes_by_the_later_state(&field, &ran);
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    files_are_kept(&field, &ran);
}

#[test]
fn zookeeper_is_set_back_while_the_daemons_are_stopped() {
    let field = changed_after_a_backup(Backend::ZooKeeper, "/run/zk/data");
    let ran = bricks(&field);
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    field.with_service_stopped("rm -r /run/zk/data && mv /run/backup /run/zk/data");
    files_are_kept(&field, &ran);
}

/// As when the service has moved by a copy of its folder, and a node has used the former server for a while. The versions and
/// revisions of the other copy are the higher ones.
fn node3_comes_from_another_copy(backend: Backend, data: &str, runs: bool) {
    let field = Field::pool(Plan::of(backend, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let writer = Writer::begin(&field.client);
    let set = |node: usize, option: &str| {
        let line = format!("volume set v {option}");
        field.until(&line, SETTLE, |field| field.gluster(node, &line).exit == 0);
    };
    field.node(3).end("TERM");
    field.with_service_stopped(&format!("cp -a {data} /run/former"));
    (0..20).for_each(|n| set(1, &format!("user.mark {n}")));
    [1, 2].iter().for_each(|node| field.node(*node).end("TERM"));
    field.with_service_stopped(&format!("mv {data} /run/later && mv /run/former {data}"));
    field.start(3);
    set(3, "user.only here");
    if !runs {
        field.node(3).end("TERM");
    }
    field.with_service_stopped(&format!("rm -r {data} && mv /run/later {data}"));
    field.each(if runs { &[1, 2] } else { &NODES }, |node| field.start(node));
    field.until("health tells", SETTLE, |field| {
        field.node(3).sh("glusterd health").out.contains("is a copy that has gone on")
    });
    assert!(field.must(3, "volume info v").contains("user.only: here"));
    field.node(3).end("TERM");
    field.start(3);
    let kept = field.node(3).sh("glusterd coordinator keep files --yes");
    assert_eq!(kept.out, "Done.\n", "{kept:?}\n{}", field.logs());
    for node in NODES {
        set(node, "user.mark after");
        assert!(field.must(node, "volume info v").contains("user.only: here"));
    }
    writer.end(&field.client);
}

/// The service has moved by a copy of its folder, and the settings of one node still name the former server.
#[test]
fn two_copies_of_etcd_take_no_changes() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let (writer, ran) = (Writer::begin(&field.client), bricks(&field));
    let center = field.center.as_ref().unwrap();
    field.kill(3);
    field.with_service_stopped("cp -a /run/etcd /run/former");
    let former = "setsid etcd --data-dir /run/former --listen-client-urls http://0.0.0.0:3379 \
                  --advertise-client-urls http://0.0.0.0:3379 --listen-peer-urls http://127.0.0.1:3380 \
                  > /dev/null 2>&1 & echo $! > /run/former.pid";
    assert_eq!(center.sh(former).exit, 0);
    assert_eq!(field.node(3).sh("sed -i s/:2379/:3379/ /etc/glusterfs/glusterd.toml").exit, 0);
    field.start(3);
    for (node, other) in [(1, "node3"), (3, "node1")] {
        field.until("health tells", SETTLE, |field| {
            field.node(node).sh("glusterd health").out.contains("two coordination services")
        });
        field.until("changes are refused", SETTLE, |field| {
            let refused = field.gluster(node, "volume start v force").err;
            refused.contains("two coordination services") && refused.contains(other)
        });
    }
    // The other service is too slow for one look, which ends no hold.
    center.sh("kill -STOP $(cat /run/former.pid); sleep 8; kill -CONT $(cat /run/former.pid)");
    let log = field.node(1).read("/var/log/glusterfs/glusterd.log");
    assert!(!log.contains("no member has another store"), "{log}");

    assert_eq!(center.sh("kill -9 $(cat /run/former.pid)").exit, 0);
    field.node(3).end("TERM");
    field.configure(3, "");
    field.start(3);
    // A command may have been carried out on either side before they had found each other.
    field.node(3).sh("glusterd coordinator keep service --yes");
    for node in NODES {
        let set = format!("volume set v user.mark {node}");
        field.until(&set, SETTLE, |field| field.gluster(node, &set).exit == 0);
    }
    assert_eq!(bricks(&field), ran);
    writer.end(&field.client);
}

#[test]
fn a_running_node_keeps_what_another_copy_of_etcd_lacks() {
    node3_comes_from_another_copy(Backend::Etcd, "/run/etcd", true);
}

#[test]
fn a_starting_node_keeps_what_another_copy_of_zookeeper_lacks() {
    node3_comes_from_another_copy(Backend::ZooKeeper, "/run/zk/data", false);
}

#[test]
fn the_earlier_state_counts_on_all_nodes_if_that_is_the_answer() {
    let field = changed_after_a_backup(Backend::Etcd, "/run/etcd");
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    field.with_service_stopped("rm -r /run/etcd && mv /run/backup /run/etcd");
    field.each(&NODES, |node| field.start(node));
    field.until("the node that joined since is not asked", SETTLE, |field| {
        field.node(3).sh("glusterd health").out.contains("on a node that was a member then")
    });
    let refused = field.node(1).sh("glusterd coordinator keep service --yes");
    let is_told =
        refused.err.contains("takes node3:/srv/b/v out") && refused.err.contains("--force");
    assert!(refused.exit != 0 && is_told, "{refused:?}");
    assert!(field.must(1, "volume info v").contains("node3:/srv/b/v"));
    assert_eq!(field.node(1).sh("glusterd coordinator keep service --yes --force").out, "Done.\n");
    for node in [2, 1] {
        let set = format!("volume set v user.mark {node}");
        field.until(&set, SETTLE, |field| field.gluster(node, &set).exit == 0);
        assert_eq!(field.must(node, "volume list"), "gone\nv\n");
        assert!(field.must(node, "volume get all cluster.server-quorum-ratio").contains("51"));
    }
    field.until("that node is alone", SETTLE, |field| {
        field.must(3, "peer status").contains("Peers: 0")
    });
}

#[test]
fn the_earlier_volume_of_a_name_is_served_if_that_is_the_answer() {
    let field = Field::pool(Plan::of(Backend::Etcd, 2), 2);
    let make = |folder: &str| {
        change(&field, 1, &format!("volume create v node{{1,2}}:/srv/b/{folder} force"));
        change(&field, 1, "volume start v");
    };
    make("earlier");
    field.with_service_stopped("cp -a /run/etcd /run/backup");
    ["volume stop v", "volume delete v"].iter().for_each(|it| change(&field, 1, it));
    make("later");
    field.agree(&[1, 2]).unwrap();
    field.all().for_each(|node| field.node(node).end("TERM"));
    field.with_service_stopped("rm -r /run/etcd && mv /run/backup /run/etcd");
    field.each(&[1, 2], |node| field.start(node));
    let told = field.node(1).sh("glusterd coordinator keep service --yes").err;
    assert!(told.contains("'keep service' ends the volume's bricks"), "{told}");
    assert_eq!(field.node(1).sh("glusterd coordinator keep service --yes --force").out, "Done.\n");
    for node in field.all() {
        field.node(node).until("the later volume's brick ends", SETTLE, |it| {
            it.sh("pgrep -f 'brick-name /srv/b/[l]ater'").exit != 0
        });
        assert!(field.must(node, "volume info v").contains("/srv/b/earlier"));
    }
}

/// The node's files do not say that the brick has replaced another one.
#[test]
fn a_replaced_disk_is_not_served_in_the_new_ones_place_while_etcd_is_away() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    let node = field.node(3);
    let is_noted = "cat /var/lib/glusterd/coordination/folders/*-$folder | grep -q .";
    node.until("it has run", SETTLE, |it| it.sh(&format!("folder=v; {is_noted}")).exit == 0);
    change(&field, 1, "volume replace-brick v node3:/srv/b/v node3:/srv/b/new commit force");
    node.until("it has run", SETTLE, |it| it.sh(&format!("folder=new; {is_noted}")).exit == 0);
    field.cut_power(3);
    field.cut_off_service();
    assert_eq!(node.sh("cd /srv/b && mv new t && mv v new").exit, 0);
    field.start(3);
    node.until("it is named", SETTLE, |it| it.log_tail().contains("has the files of the brick"));
    assert_eq!(node.sh("pgrep -c glusterfsd").out, "0\n");
}

/// The backup gets a last record that etcd refuses, so the restore ends after the volume is written.
#[test]
fn a_restore_that_is_cut_off_takes_nothing_back_in_silence() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let (writer, ran) = (Writer::begin(&field.client), bricks(&field));
    let (node, center) = (field.node(1), field.center.as_ref().unwrap());
    let url = ETCD.url_at(&field.service_address());
    assert_eq!(node.sh(&format!("glusterd coordinator dump {url} /run/dump")).exit, 0);
    let mut dump: Value = serde_json::from_str(&node.sh("cat /run/dump").out).unwrap();
    let key = format!("{}.zzz", dump["pool"].as_str().unwrap());
    dump["records"].as_array_mut().unwrap().push(json!({"key": key, "value": "x".repeat(400_000)}));
    std::fs::write(node.path("/run/too-large"), dump.to_string()).unwrap();
    node.end("TERM");
    field.must(2, "volume set all cluster.server-quorum-ratio 60%");
    [2, 3].iter().for_each(|node| field.node(*node).end("TERM"));
    ETCD.kill(center);
    ETCD_WITH_LIMIT.start_at(center, &field.service_address());
    let restore = |file| node.sh(&format!("glusterd coordinator restore --replace {file} {url}"));
    assert_ne!(restore("/run/too-large").exit, 0);
    assert!(node.sh(&format!("glusterd coordinator dump {url}")).err.contains("has not finished"));

    let is_asked = |node: usize, why: &str| {
        field.until(why, SETTLE, |field| field.node(node).sh("glusterd health").out.contains(why));
    };
    let has_kept_the_ratio = |node: usize| {
        assert!(field.must(node, "volume get all cluster.server-quorum-ratio").contains("60"));
    };
    field.each(&[1, 2], |node| field.start(node));
    [1, 2].iter().for_each(|node| is_asked(*node, "has not finished"));
    has_kept_the_ratio(2);
    // The node that has missed the change cannot decide on it.
    assert_eq!(node.sh("glusterd coordinator keep service --yes").out, "Done.\n");
    is_asked(2, "had missed changes");
    has_kept_the_ratio(2);
    assert_eq!(field.node(2).sh("glusterd coordinator keep files --yes").out, "Done.\n");
    field.start(3);
    for node in NODES {
        let set = format!("volume set v user.mark {node}");
        field.until(&set, SETTLE, |field| field.gluster(node, &set).exit == 0);
        has_kept_the_ratio(node);
    }
    assert_eq!(bricks(&field), ran);
    writer.end(&field.client);
}

#[test]
fn an_etcd_that_is_full_is_not_said_to_take_changes() {
    let sandbox = ETCD.sandbox();
    sandbox.sh("ETCD_QUOTA_BACKEND_BYTES=2000000 setsid etcd --data-dir /run/etcd > /run/service.log 2>&1 &");
    sandbox.start();
    let says = |text: &'static str| {
        move |it: &Sandbox| it.sh("glusterd coordinator status").out.contains(text)
    };
    sandbox.until("changes are possible", SETTLE, says("Changes: possible"));
    sandbox.sh("for n in $(seq 50); do head -c 300000 /dev/zero | tr '\\0' x | ETCDCTL_API=3 etcdctl put junk 2>&1 | grep 'space exceeded' && break; done");
    sandbox.until("the status tells", SETTLE, says("It takes no writes"));
    // A daemon that starts now never gets through the comparison of its files.
    sandbox.end("TERM");
    sandbox.start();
    sandbox.until("it still tells", SETTLE, says("It takes no writes"));
}

/// As by the snapshot of a virtual machine: all of the brick is as it was, so no other copy blames it.
#[test]
fn a_brick_that_was_set_back_is_named_until_it_is_emptied() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let (node, file) = (field.node(3), "/srv/b/v/.glusterfs/rollback_counter");
    // A start raises the counter, which spares the test five minutes.
    let restart = || {
        node.end("TERM");
        let before = node.sh(&format!("cat {file}")).out;
        field.start(3);
        field.until("it is raised", SETTLE, |_| node.sh(&format!("cat {file}")).out != before);
    };
    restart();
    assert_eq!(node.sh("cp -a /srv/b/v /srv/b/before").exit, 0);
    assert_eq!(field.client.sh("echo y > /mnt/m/probe").exit, 0);
    restart();
    field.must(3, "volume set v user.mark noted");
    field.cut_power(3);
    assert_eq!(node.sh("rm -r /srv/b/v && mv /srv/b/before /srv/b/v").exit, 0);
    field.start(3);
    let told = |field: &Field| field.node(1).sh("glusterd health").out;
    field.until("it is named", SETTLE, |field| {
        told(field).contains("The brick node3:/srv/b/v of v was set back")
    });
    assert_eq!(told(&field).matches("brick-set-back").count(), 1);

    field.must(1, "volume reset-brick v node3:/srv/b/v start");
    let reset = "volume reset-brick v node3:/srv/b/v node3:/srv/b/v commit force";
    let refused = field.gluster(1, reset);
    assert!(refused.err.contains("was set back to an earlier state"), "{refused:?}");
    assert_eq!(node.sh(&format!("rm {file} && mkdir {file}")).exit, 0);
    let refused = field.gluster(1, reset);
    assert!(refused.err.contains("rollback_counter cannot be read"), "{refused:?}");
    assert_eq!(node.sh("mv /srv/b/v /srv/b/aside").exit, 0);
    field.must(1, reset);
    field.until("it is healed", SETTLE, |field| {
        node.sh("cat /srv/b/v/probe").out == "y\n" && !told(field).contains("brick-set-back")
    });
}

/// As after a boot with `/dev/sdX` in `/etc/fstab`.
#[test]
fn disks_in_each_others_place_are_not_served() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/a node{1,2,3}:/srv/b/b force");
    field.must(1, "volume start v");
    field.mount("v");
    assert_eq!(field.client.sh("mkdir /mnt/m/on-each-brick").exit, 0);
    let writer = Writer::begin(&field.client);
    let node = field.node(3);
    let swap = || assert_eq!(node.sh("cd /srv/b && mv a t && mv b a && mv t b").exit, 0);
    field.cut_power(3);
    swap();
    field.start(3);
    field.until("they are named", SETTLE, |field| {
        field
            .node(1)
            .sh("glusterd health")
            .out
            .contains("/srv/b/a has the files of the brick node3:/srv/b/b")
    });
    assert_eq!(node.sh("pgrep -c glusterfsd").out, "0\n");
    swap();
    field.must(1, "volume start v force");
    assert_eq!(node.sh("pgrep -c glusterfsd").out, "2\n");
    // As if another daemon had started them swapped.
    let note =
        "cd /srv/b && cp a/.glusterfs/brick_id /srv/id && cp b/.glusterfs/brick_id a/.glusterfs";
    assert_eq!(node.sh(note).exit, 0);
    field.until("it is named", SETTLE, |field| {
        field.node(1).sh("glusterd health").out.contains("brick-swapped")
    });
    assert_eq!(node.sh("cp /srv/id /srv/b/a/.glusterfs/brick_id").exit, 0);

    // The first disk dies, the second one comes up in its place, and the brick that looks empty is replaced.
    field.cut_power(3);
    assert_eq!(node.sh("cd /srv/b && rm -r a && mv b a && mkdir b").exit, 0);
    field.start(3);
    let replace = "volume replace-brick v node3:/srv/b/b node3:/srv/b/new commit force";
    field.until(replace, SETTLE, |field| field.gluster(1, replace).exit == 0);
    field.gluster(1, "volume start v force");
    assert_eq!(node.sh("pgrep -fc 'brick-name /srv/b/[a]'").out, "0\n");
    assert_eq!(node.sh("rm -r /srv/b/a").exit, 0);
    field.must(1, "volume reset-brick v node3:/srv/b/a node3:/srv/b/a commit force");
    assert_eq!(node.sh("pgrep -c glusterfsd").out, "2\n");

    // A disk that was replaced comes up in the new one's place.
    field.until("it has files", SETTLE, |_| !node.sh("ls /srv/b/new").out.is_empty());
    let replace = "volume replace-brick v node3:/srv/b/new node3:/srv/b/newer commit force";
    field.until(replace, SETTLE, |field| field.gluster(1, replace).exit == 0);
    field.cut_power(3);
    assert_eq!(node.sh("cd /srv/b && mv newer t && mv new newer").exit, 0);
    field.start(3);
    field.until("it is named", SETTLE, |field| {
        field
            .node(1)
            .sh("glusterd health")
            .out
            .contains("/srv/b/newer has the files of the brick node3:/srv/b/new,")
    });
    writer.end(&field.client);
}

/// The disk of a removed brick is still in the machine.
#[test]
fn a_removed_disk_is_not_served_in_the_place_of_one_that_stays() {
    let node = Sandbox::started(Kind::Ours);
    node.must("volume create v replica 2 node1:/srv/b/{a,b} force");
    node.must("volume start v");
    let is_noted =
        "grep -q . /srv/b/a/.glusterfs/brick_id && grep -q . /srv/b/b/.glusterfs/brick_id";
    node.until("both have run", SETTLE, |node| node.sh(is_noted).exit == 0);
    node.must("volume remove-brick v replica 1 node1:/srv/b/b force");
    let restart = |between: &str| {
        node.must("volume stop v");
        assert_eq!(node.sh(between).exit, 0);
        node.gluster("volume start v")
    };
    let swap = "cd /srv/b && mv a t && mv b a && mv t b";
    let refused = restart(swap);
    assert!(refused.err.contains("node1:/srv/b/b, which was removed"), "{refused:?}");
    assert_eq!(node.sh("pgrep -c glusterfsd").out, "0\n");
    assert_eq!(node.sh(swap).exit, 0);
    node.must("volume start v force");
    // At another path it comes back on purpose.
    assert_eq!(node.sh("mv /srv/b/b /srv/b/c").exit, 0);
    node.must("volume add-brick v node1:/srv/b/c force");
    assert_eq!(restart("true").exit, 0);
    assert_eq!(node.sh("pgrep -c glusterfsd").out, "2\n");
    // Also at one where another folder has run.
    node.until("it has run", SETTLE, |node| {
        node.sh("grep -q /srv/b/c /srv/b/c/.glusterfs/brick_id").exit == 0
    });
    node.must("volume add-brick v node1:/srv/b/d force");
    node.until("it has run", SETTLE, |node| node.path("/srv/b/d/.glusterfs/brick_id").exists());
    node.must("volume remove-brick v node1:/srv/b/{c,d} force");
    node.until("they have ended", SETTLE, |node| node.sh("pgrep -c glusterfsd").out == "1\n");
    assert_eq!(node.sh("cd /srv/b && mv d former && mv c d").exit, 0);
    node.must("volume add-brick v node1:/srv/b/d force");
    assert_eq!(node.sh("pgrep -c glusterfsd").out, "2\n");
}

/// A new disk has got the removed one's path.
#[test]
fn a_removed_disk_is_not_served_beside_a_new_brick_at_its_path() {
    let node = Sandbox::started(Kind::Ours);
    let have_run = |node: &Sandbox| {
        node.sh("ls /var/lib/glusterd/coordination/folders | grep -c -- '-[ab]$'").out == "2\n"
    };
    node.must("volume create v node1:/srv/b/{a,b} force");
    node.must("volume start v");
    node.until("both have run", SETTLE, have_run);
    node.must("volume remove-brick v node1:/srv/b/b force");
    node.until("it has ended", SETTLE, |node| node.sh("pgrep -c glusterfsd").out == "1\n");
    assert_eq!(node.sh("mv /srv/b/b /srv/b/removed").exit, 0);
    node.must("volume add-brick v node1:/srv/b/b force");
    node.until("the new one has run", SETTLE, have_run);
    let swap = |other: &str| {
        assert_eq!(
            node.sh(&format!("cd /srv/b && mv a t && mv {other} a && mv t {other}")).exit,
            0
        );
    };
    node.must("volume stop v");
    swap("removed");
    let refused = node.gluster("volume start v");
    assert!(refused.err.contains("node1:/srv/b/b, which was removed"), "{refused:?}");
    // The volume's own bricks still stand in for each other.
    swap("removed");
    swap("b");
    node.must("volume start v force");
    assert_eq!(node.sh("pgrep -c glusterfsd").out, "2\n");
}

/// A machine has got the address of one that is off, and both have the same brick path.
#[test]
fn no_brick_is_served_at_the_address_of_another_one() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let writer = Writer::begin(&field.client);
    field.cut_power(3);
    field.lend_address(3, 2, true);
    let asked = format!("Clients ask at {} for the brick /srv/b/v", address(3));
    let at_brick = format!("ss -Htnp state established src {} | grep -c glusterfsd", address(3));
    field.until("clients have come to that address", SETTLE, |field| {
        assert_eq!(field.node(2).sh(&at_brick).out, "0\n", "one brick counts as two copies");
        field.node(2).log_tail().contains(&asked)
    });
    assert_eq!(field.client.sh("echo later | timeout 20 tee /mnt/m/probe").exit, 0);
    field.lend_address(3, 2, false);
    field.start(3);
    field.until("the third copy is healed", SETTLE, |field| {
        field.gluster(1, "volume heal v");
        field.node(3).sh("cat /srv/b/v/probe").out == "later\n"
    });
    writer.end(&field.client);
}

const WORKDIR: &str = "/var/lib/glusterd";

/// In a pool of two, the only master's file system has a snapshot from before two changes. Such a snapshot keeps the very files.
fn master_with_a_snapshot() -> Field {
    let field = Field::pool(Plan::of(Backend::Local, 2), 2);
    field.must(1, "volume create v replica 2 node{1,2}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let follower_has = |mark: &str| {
        field.must(1, &format!("volume set v user.mark {mark}"));
        let look = format!("grep -qa {mark} {WORKDIR}/coordination/local/store.redb");
        field.until("the follower has it", SETTLE, |field| field.node(2).sh(&look).exit == 0);
    };
    follower_has("earlier-mark");
    field.node(1).end("TERM");
    let snapshot = format!("cd {WORKDIR} && mkdir .saved && mv * .saved && cp -a .saved/* .");
    assert_eq!(field.node(1).sh(&snapshot).exit, 0);
    field.start(1);
    field.agree(&[1, 2]).unwrap();
    field.must(1, "volume set all cluster.server-quorum-ratio 60%");
    follower_has("later-mark");
    field.kill(1);
    let set_back = format!("cd {WORKDIR} && rm -r * && mv .saved/* . && rmdir .saved");
    assert_eq!(field.node(1).sh(&set_back).exit, 0);
    field
}

fn has_later_changes(field: &Field, node: usize) -> bool {
    field.gluster(node, "volume info v").out.contains("later-mark")
        && field.gluster(node, "volume get all cluster.server-quorum-ratio").out.contains("60")
}

#[test]
fn a_master_that_was_set_back_without_a_boot_gets_its_changes_back() {
    let field = master_with_a_snapshot();
    let writer = Writer::begin(&field.client);
    field.start(1);
    field.until("it has them", SETTLE, |field| has_later_changes(field, 1));
    field.agree(&[1, 2]).unwrap();
    writer.end(&field.client);
}

/// It leads in the same term as before, as one does that goes on from a snapshot of its memory.
#[test]
fn a_master_that_has_gone_on_from_an_earlier_state_is_not_followed() {
    let field = master_with_a_snapshot();
    let bricks = || field.each(&[1, 2], |node| field.node(node).sh("pgrep -x glusterfsd").out);
    let (writer, ran) = (Writer::begin(&field.client), bricks());
    let signal = |name: &str| field.node(2).sh(&format!("pkill -{name} -x glusterd"));
    signal("STOP");
    field.start(1);
    signal("CONT");
    let says = |part: &str| {
        field.until(part, SETTLE, |field| field.node(2).sh("glusterd health").out.contains(part));
    };
    says("was set back");
    assert!(has_later_changes(&field, 2));
    for node in [1, 2] {
        field.node(node).end("TERM");
        field.start(node);
    }
    let kept = field.node(2).sh("glusterd coordinator keep files --yes");
    assert_eq!(kept.out, "Done.\n", "{kept:?}\n{}", field.logs());
    field.until("the master has them", SETTLE, |field| has_later_changes(field, 1));
    says("store-diverged");
    field.node(2).end("TERM");
    let aside = format!("mv {WORKDIR}/coordination/local/store.redb /run");
    assert_eq!(field.node(2).sh(&aside).exit, 0);
    field.start(2);
    field.until("a change", SETTLE, |field| {
        field.gluster(2, "volume set v user.a new-mark").exit == 0
    });
    let look = format!("grep -qa new-mark {WORKDIR}/coordination/local/store.redb");
    field.until("it follows again", SETTLE, |field| field.node(2).sh(&look).exit == 0);
    assert_eq!(bricks(), ran);
    writer.end(&field.client);
}

/// As when all copies are restored from the backup of one.
#[test]
fn a_copy_of_another_brick_of_the_set_is_served() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node1:/srv/b/v node3:/srv/b/{v,w} force");
    field.must(1, "volume start v");
    field.mount("v");
    assert_eq!(field.client.sh("echo kept > /mnt/m/file").exit, 0);
    field.must(1, "volume stop v");
    assert_eq!(
        field.node(3).sh("cd /srv/b && test -s v/.glusterfs/brick_id && rm -r w && cp -a v w").exit,
        0
    );
    field.must(1, "volume start v");
    assert_eq!(field.node(3).sh("pgrep -c glusterfsd").out, "2\n");
}

/// As when the old disk is still in the machine, and comes up first after a boot.
#[test]
fn a_disk_that_was_replaced_at_its_path_is_not_served_again() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    let writer = Writer::begin(&field.client);
    let node = field.node(3);
    let is_healed = |_: &Field| node.sh("cat /srv/b/v/probe").out == "y\n";
    let reset = "volume reset-brick v node3:/srv/b/v node3:/srv/b/v commit force";
    let boot_with = |script: &str| {
        field.cut_power(3);
        assert_eq!(node.sh(&format!("cd /srv/b && {script}")).exit, 0);
        field.start(3);
    };
    field.must(1, "volume reset-brick v node3:/srv/b/v start");
    assert_eq!(node.sh("mv /srv/b/v /srv/b/old").exit, 0);
    assert_eq!(field.client.sh("echo y > /mnt/m/probe").exit, 0);
    field.must(1, reset);
    field.until("the new disk is healed", SETTLE, is_healed);

    boot_with("mv v new && mv old v");
    field.until("it is named", SETTLE, |field| {
        field.node(1).sh("glusterd health").out.contains("a disk that another one has replaced")
    });
    field.gluster(1, "volume start v force");
    assert_eq!(node.sh("pgrep -c glusterfsd").out, "0\n");
    boot_with("mv v old && mv new v");
    field.until("the new disk runs", SETTLE, |_| node.sh("pgrep -c glusterfsd").out == "1\n");

    // The new disk fails, and the old one is used again. Healing would link the files that 'rm' has left to their names.
    boot_with("rm -r v && mv old v && rm -r v/*");
    field.until("it is named", SETTLE, |field| {
        field.node(1).sh("glusterd health").out.contains("still in its folder .glusterfs")
    });
    assert_eq!(node.sh("rm -r /srv/b/v").exit, 0);
    field.must(1, reset);
    field.until("the old disk is healed", SETTLE, is_healed);
    boot_with("true");
    field.until("it runs", SETTLE, |_| node.sh("pgrep -c glusterfsd").out == "1\n");
    writer.end(&field.client);
}

/// Nothing notes on the other copies what a brick has missed that was no part of the volume.
#[test]
fn a_removed_copy_does_not_come_back_unannounced() {
    let field = Field::pool(Plan::of(Backend::Etcd, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    field.must(1, "volume start v");
    field.mount("v");
    assert_eq!(field.client.sh("echo former > /mnt/m/f").exit, 0);
    field.with_service_stopped("cp -a /run/etcd /run/backup");
    let remove = "volume remove-brick v replica 2 node3:/srv/b/v force";
    field.until(remove, SETTLE, |field| field.gluster(1, remove).exit == 0);
    field.agree(&NODES).unwrap();
    NODES.iter().for_each(|node| field.node(*node).end("TERM"));
    field.with_service_stopped("rm -r /run/etcd && mv /run/backup /run/etcd");
    field.each(&NODES, |node| field.start(node));
    assert_eq!(field.client.sh("echo later > /mnt/m/f").exit, 0);
    let refused = field.node(1).sh("glusterd coordinator keep service --yes");
    let is_told = refused.err.contains("'keep service' has node3:/srv/b/v among the copies");
    assert!(refused.exit != 0 && is_told, "{refused:?}");
    assert_eq!(field.node(1).sh("glusterd coordinator keep files --yes --force").out, "Done.\n");
    field.agree(&NODES).unwrap();
    assert!(!field.must(3, "volume info v").contains("node3:"));
    assert_eq!(field.client.sh("cat /mnt/m/f").out, "later\n");
}
