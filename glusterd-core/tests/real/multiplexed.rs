//! A process that carries bricks of several volumes: none of them suffers from what is done to another one.

use super::field::{Backend, Field, Plan, SETTLE};
use super::findings::{OWN_DISK, Thaw};
use super::former_bricks::{must, refused};
use super::forming::bricks;
use super::network;
use super::sandbox::{Kind, Sandbox, our_folder};
use super::unreadable::is_online;
use super::writer::Writer;
use std::time::Duration;

fn make(field: &Field, name: &str) {
    field.must(1, &format!("volume create {name} node{{1,2,3}}:/srv/b/{name} force"));
    field.must(1, &format!("volume start {name}"));
}

/// Three nodes, each with one process for these distributed volumes.
fn multiplexed(volumes: &[&str]) -> Field {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume set all cluster.brick-multiplex on");
    volumes.iter().for_each(|name| make(&field, name));
    assert_eq!(process_counts(&field), [1; 3]);
    field
}

fn process_counts(field: &Field) -> Vec<usize> {
    field.each(&[1, 2, 3], |node| field.node(node).sh("pgrep -x glusterfsd").out.lines().count())
}

/// [`Field::agree`] counts a process for each brick.
fn await_pool(field: &Field) {
    field.until("all are connected", SETTLE, |it| it.all().all(|node| it.connected(node) == 2));
}

fn change(field: &Field, volume: &str, count: usize) {
    field.must(1, &format!("volume set {volume} performance.io-thread-count {count}"));
    // Bricks load it after the command has answered, and free what has left in the background.
    std::thread::sleep(Duration::from_secs(2));
}

/// The shared process would tell clients the id of the deleted volume.
#[test]
fn a_volume_on_former_multiplexed_bricks_shows_all_files() {
    let field = multiplexed(&["other", "v"]);
    field.mount("v");
    must(&field.client, "for n in $(seq 30); do echo $n > /mnt/m/f$n; done; umount /mnt/m");
    field.must(1, "volume stop v");
    field.must(1, "volume delete v");
    field.kill(2);
    field.start(2);
    field.agree(&[1, 2, 3]).unwrap();
    make(&field, "v");
    for _ in 0..6 {
        field.mount("v");
        assert_eq!(field.client.sh("ls /mnt/m | grep -c ^f; umount /mnt/m").out, "30\n");
    }
    assert_eq!(process_counts(&field), [2; 3]);
}

/// The process of GlusterFS 11 would crash at the last change.
#[test]
fn a_volume_that_was_changed_last_leaves_its_process() {
    let field = multiplexed(&["v", "leaving", "other"]);
    field.mount("v");
    let (writer, ran) = (Writer::begin(&field.client), bricks(&field));
    change(&field, "leaving", 8);
    field.must(1, "volume stop leaving");
    field.must(1, "volume delete leaving");
    (8..11).for_each(|count| change(&field, "other", count));
    assert_eq!(bricks(&field), ran);
    writer.end(&field.client);
}

/// The daemon takes the brick out at its start, before it has adopted the others.
#[test]
fn a_brick_that_was_changed_last_leaves_while_its_daemon_is_away() {
    let field = multiplexed(&["v", "leaving", "other"]);
    field.mount("v");
    let writer = Writer::begin(&field.client);
    let pid = || field.node(3).sh("pgrep -x glusterfsd").out;
    let ran = pid();
    change(&field, "leaving", 8);
    field.kill(3);
    field.until("node3 is missed", SETTLE, |field| field.connected(1) == 1);
    field.must(1, "volume remove-brick leaving node3:/srv/b/leaving force");
    field.start(3);
    field.until("the brick has left", SETTLE, |field| {
        field.node(3).sh("ls /run/gluster/vols/leaving/*.pid").exit != 0
    });
    field.until("node3 is back", SETTLE, |field| field.connected(1) == 2);
    (8..12).for_each(|count| change(&field, "other", count));
    assert_eq!(pid(), ran);
    writer.end(&field.client);
}

#[test]
fn root_is_squashed_on_its_own_volume_alone() {
    let field = multiplexed(&["v", "squashed"]);
    field.mount("v");
    let writer = Writer::begin(&field.client);
    let set = "volume set squashed server.root-squash on";
    refused(&field, set, "share a process with those of v");
    for line in [
        "volume stop squashed",
        set,
        "volume start squashed",
        "volume set v performance.io-thread-count 8",
    ] {
        field.must(1, line);
    }
    must(
        &field.client,
        "mkdir /mnt/s && mount -t glusterfs node1:/squashed /mnt/s && ! touch /mnt/s/of-root",
    );
    field.must(1, "volume reset squashed server.root-squash");
    field
        .until("root may write", SETTLE, |field| field.client.sh("touch /mnt/s/of-root").exit == 0);
    writer.end(&field.client);
}

/// The option has no effect on a process that runs.
#[test]
fn an_encrypted_volume_goes_into_no_process_that_listens_without_tls() {
    let field = multiplexed(&["a", "b"]);
    for node in field.all() {
        must(
            field.node(node),
            "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=n -keyout /run/key -out /run/pem 2> /dev/null",
        );
    }
    for volume in ["a", "b"] {
        let files = "ssl.own-cert /run/pem ssl.private-key /run/key ssl.ca-list /run/pem";
        field.must(1, &format!("volume set {volume} {files} server.ssl on"));
    }
    field.must(1, "volume stop b");
    field.must(1, "volume start b");
    assert_eq!(process_counts(&field), [2; 3]);
}

/// GlusterFS 11 did so by itself at a `reset-brick … start`. A process that somebody has killed stays down.
#[test]
fn bricks_come_back_whose_process_crashes_when_another_one_leaves_it() {
    let field = super::unreadable::with_shared_process(&["other", "v"]);
    let is_online =
        |node| super::unreadable::is_online(field.node(node), &format!("v node{node}:/srv/b/v"));
    field.must(1, "volume stop other");
    assert_eq!(field.node(2).sh("pkill -KILL -x glusterfsd").exit, 0);
    field.node(3).crash("^/usr/sbin/glusterfsd ");
    field.until("the crash is seen", SETTLE, |field| {
        field.node(3).sh("grep -q 'brick died' /var/log/glusterfs/glusterd.log").exit == 0
    });
    field.until("the brick is back", SETTLE, |_| is_online(3));
    assert!(!is_online(2));
}

/// How many processes of the node have the brick of that volume open.
fn servers_of(field: &Field, node: usize, volume: &str) -> usize {
    let open = format!(
        "for pid in $(pgrep -x glusterfsd); do ls -l /proc/$pid/fd | grep -m1 /srv/b/{volume}; done"
    );
    field.node(node).sh(&open).out.lines().count()
}

/// The process takes the brick when it goes on, and nobody would know of that.
#[test]
fn a_brick_gets_no_second_process_while_a_shared_one_stalls() {
    let field = multiplexed(&["v"]);
    let stalled = [2, 3].map(|node| field.node(node).sh("pgrep -x glusterfsd").out);
    let signal =
        |node: usize, name| must(field.node(node), &format!("kill -{name} {}", stalled[node - 2]));
    let volumes = [(2, "stays"), (3, "goes")];
    for (node, volume) in volumes {
        field.must(1, &format!("volume create {volume} node{node}:/srv/b/{volume} force"));
        signal(node, "STOP");
    }
    field.each(&[2, 3], |node| {
        let _fails = field.gluster(node, &format!("volume start {} force", volumes[node - 2].1));
        let told = "grep -E 'attach failed|has not answered' /var/log/glusterfs/glusterd.log";
        field.until("the wait is over", SETTLE, |it| it.node(node).sh(told).exit == 0);
    });
    let _fails = field.gluster(1, "volume stop goes force");
    field.must(1, "volume create next node2:/srv/b/next force");
    field.must(1, "volume start next");
    assert_eq!([servers_of(&field, 2, "stays"), servers_of(&field, 2, "next")], [0, 1]);

    [2, 3].into_iter().for_each(|node| signal(node, "CONT"));
    field.until("the brick is adopted", SETTLE, |it| {
        is_online(it.node(2), "stays node2:/srv/b/stays")
    });
    assert_eq!(servers_of(&field, 2, "stays"), 1);
    field.until("the stopped brick has left", SETTLE, |it| {
        let late = it.node(3).sh("grep 'late attach has ended' /var/log/glusterfs/glusterd.log");
        late.exit == 0 && servers_of(it, 3, "goes") == 0
    });
}

/// On 11 a brick that stays has to load its volfile before another one leaves. `frozen` is the first of these by name.
#[test]
fn a_brick_leaves_a_process_beside_one_whose_disk_is_frozen() {
    let field = multiplexed(&["stays", "v"]);
    let node = field.node(1);
    must(node, OWN_DISK);
    field.must(1, "volume create frozen node1:/srv/b/disk/b force");
    field.must(1, "volume start frozen");
    field.mount("stays");
    let _thaw = Thaw(node);
    must(node, "fsfreeze --freeze /mnt/m");
    field.must(1, "volume stop v");
    let write = "umount /mnt/m && mount -t glusterfs node2:/stays /mnt/m && for n in $(seq 20); do echo $n > /mnt/m/f$n || exit; done";
    let written = field.client.sh_within(std::time::Duration::from_secs(30), write);
    assert_eq!(written.exit, 0, "{written:?}");
}

/// The shared process would wait for that disk with a lock that all its clients need.
#[test]
fn a_brick_on_a_frozen_disk_keeps_no_client_from_the_other_volumes() {
    let field = multiplexed(&["v"]);
    let node = field.node(1);
    must(node, OWN_DISK);
    field.must(1, "volume create frozen node1:/srv/b/disk/b force");
    field.must(1, "volume start frozen");
    assert_eq!(process_counts(&field), [1; 3]);
    field.must(1, "volume stop frozen");
    let thaw = Thaw(node);
    must(node, "fsfreeze --freeze /mnt/m");
    let mut start = node.spawn("gluster volume start frozen force");
    field.until("a brick waits for the disk", SETTLE, |_| {
        node.sh("ps -eLo stat,args | grep -q -E '^D.*(glusterfsd|glusterd-probe)'").exit == 0
    });
    let write = "mount -t glusterfs node2:/v /mnt/m && for n in $(seq 20); do echo $n > /mnt/m/f$n || exit; done";
    let written = field.client.sh_within(std::time::Duration::from_secs(30), write);
    assert_eq!(written.exit, 0, "{written:?}");
    start.wait().unwrap();
    make(&field, "next");
    drop(thaw);
    field.until("the brick runs", SETTLE, |_| is_online(node, "frozen node1:/srv/b/disk/b"));
    assert_eq!(process_counts(&field), [1; 3]);
}

/// With bitrot detection a shared process keeps what is left of a brick, and signs that in whenever it connects again.
#[test]
fn clients_get_the_port_of_the_process_that_has_the_brick_now() {
    let field = multiplexed(&["a", "m", "z"]);
    for name in ["a", "m", "z"] {
        field.must(1, &format!("volume bitrot {name} enable"));
    }
    std::thread::sleep(Duration::from_secs(8));
    for name in ["a", "z"] {
        field.must(1, &format!("volume stop {name}"));
        field.must(1, &format!("volume set {name} performance.io-thread-count 8"));
        field.must(1, &format!("volume start {name}"));
    }
    let ask = "print([port_of(f'node{n}', f'/srv/b/{v}') for n in (1, 2, 3) for v in 'amz'])";
    let ports = network::must(&field.client, ask);
    assert!(!ports.contains(" 0,"), "a brick is down: {ports}\n{}", field.logs());
    field.each(&[1, 2, 3], |node| {
        field.kill(node);
        field.start(node);
    });
    await_pool(&field);
    // The processes connect every three seconds.
    std::thread::sleep(Duration::from_secs(6));
    assert_eq!(network::must(&field.client, ask), ports);
}

/// On 11 the process crashed at a third of the stops while the bitrot daemon was still connected to the brick.
#[test]
fn bricks_with_bitrot_detection_leave_a_process_without_ending_it() {
    let volumes = ["a", "b", "c", "d", "e", "v"];
    let field = multiplexed(&volumes);
    // Two bricks leave at once.
    field.must(1, "volume add-brick b node{1,2,3}:/srv/b/b2 force");
    for name in volumes {
        field.must(1, &format!("volume bitrot {name} enable"));
    }
    field.mount("v");
    let (ran, writer) = (bricks(&field), Writer::begin(&field.client));
    let stops = ["a", "b", "c", "d"].map(|name| format!("volume stop {name}"));
    for stop in
        stops.iter().map(String::as_str).chain(["volume reset-brick e node2:/srv/b/e start"])
    {
        // The bitrot daemon connects to a brick's changelog some seconds after its start.
        std::thread::sleep(Duration::from_secs(6));
        field.must(1, stop);
    }
    writer.end(&field.client);
    assert_eq!(bricks(&field), ran);
    let signers =
        field.each(&[1, 2, 3], |node| field.node(node).sh("pgrep -fc 'process-name [b]itd'").out);
    assert_eq!(signers, ["1\n"; 3]);
}

/// The process goes on asking for the volfile of such a brick, and would build a second server from a changed one.
#[test]
fn a_process_gets_no_volfile_of_a_brick_with_bitrot_detection_that_has_left_it() {
    let field = multiplexed(&["a", "v", "z"]);
    for name in ["a", "v", "z"] {
        field.must(1, &format!("volume bitrot {name} enable"));
    }
    field.mount("v");
    let writer = Writer::begin(&field.client);
    // The bitrot daemon connects to a brick's changelog some seconds after its start.
    std::thread::sleep(Duration::from_secs(6));
    for name in ["a", "z"] {
        field.must(1, &format!("volume stop {name}"));
        change(&field, name, 8);
    }
    field.must(1, "volume start a");
    field.kill(2);
    field.start(2);
    await_pool(&field);
    field.must_soon(2, "volume set a features.read-only on");
    must(&field.client, "mkdir /run/a && mount -t glusterfs node1:/a /run/a");
    field.client.until("the new processes have their volfiles", SETTLE, |it| {
        it.sh("for n in $(seq 30); do mktemp -p /run/a; done").out.is_empty()
    });
    writer.end(&field.client);
    let new_graphs =
        "grep -h -E 'binding to .* failed|signal received' /var/log/glusterfs/bricks/*";
    for node in field.all().map(|node| field.node(node)) {
        let logs = "cd /var/log/glusterfs; tail -n 80 glusterd.log; grep -B40 -E 'binding to|signal received' bricks/*";
        assert_eq!(node.sh(new_graphs).out, "", "{}", node.sh(logs).out);
    }
}

/// The process listens at the socket of the brick that it was started for.
#[test]
fn a_brick_that_has_left_a_shared_process_does_not_take_its_socket() {
    let field = multiplexed(&["a", "b", "c"]);
    field.must(1, "volume set all cluster.brick-multiplex off");
    field.must(1, "volume stop a");
    // The other bricks are found only when the daemon has counted its peers.
    for name in ["b", "c"] {
        field.must(1, &format!("volume set {name} cluster.server-quorum-type server"));
    }
    field.must(1, "volume start a");
    field.each(&[1, 2, 3], |node| field.kill(node));
    field.node(2).end_process("/run/gluster/vols/a/node2-srv-b-a.pid", "KILL");
    field.start(2);
    field.until("the brick runs again", SETTLE, |it| {
        servers_of(it, 2, "a") > 0 && process_counts(it)[1] == 2
    });
    field.each(&[1, 3], |node| field.start(node));
    await_pool(&field);
    let sockets =
        field.node(2).sh("pgrep -ax glusterfsd | grep -o -- '-S [^ ]*' | sort | uniq -d").out;
    assert_eq!(sockets, "");
    field.must_soon(1, "volume set c user.mark 1");
    field.must(1, "volume stop b");
    field.until("the brick has left", SETTLE, |it| servers_of(it, 2, "b") == 0);
}

#[test]
fn a_brick_gets_no_second_process_if_its_daemon_restarts_beside_one_that_stalls() {
    let field = multiplexed(&["v"]);
    let (node, log) = (field.node(2), "/var/log/glusterfs/glusterd.log");
    let stalled = node.sh("pgrep -x glusterfsd").out;
    field.must(1, "volume create w node2:/srv/b/w force");
    must(node, &format!("kill -STOP {stalled}"));
    std::thread::scope(|scope| {
        scope.spawn(|| field.gluster(1, "volume start w force"));
        node.until("the process is asked", SETTLE, |it| {
            it.sh("ss -xlH | awk '$3 > 0' | grep -q gluster").exit == 0
                && it.sh("grep -qs ' w$' /run/gluster/multiplexed/brick-*").exit == 0
        });
        std::thread::sleep(Duration::from_secs(3));
        field.kill(2);
    });
    // Otherwise it gets a process of its own only if it is started before the other brick is found.
    field.until("the change", SETTLE, |it| {
        it.gluster(1, "volume set all cluster.brick-multiplex off").exit == 0
    });
    field.start(2);
    field.until("the brick waits, or runs", SETTLE, |it| {
        node.read(log).contains("was asked to serve this brick too") || servers_of(it, 2, "w") > 0
    });
    assert_eq!(servers_of(&field, 2, "w"), 0);
    must(node, &format!("kill -CONT {stalled}"));
    field.until("the brick is adopted", SETTLE, |_| is_online(node, "w node2:/srv/b/w"));
    assert_eq!(servers_of(&field, 2, "w"), 1);
}

/// Stock's files do not say where such a brick really lies. Asking the process costs a second for each brick.
#[test]
fn bricks_below_a_link_are_adopted_without_a_question() {
    let machine = Sandbox::started(Kind::Stock);
    must(&machine, "mkdir -p /srv/b/real && ln -s real /srv/b/link");
    machine.must("volume set all cluster.brick-multiplex on");
    for name in ["v", "w"] {
        machine.must(&format!("volume create {name} node1:/srv/b/link/{name} force"));
        machine.must(&format!("volume start {name}"));
    }
    for _ in 0..2 {
        machine.end("TERM");
        must(&machine, &format!("{}/glusterd --pid-file=/run/glusterd.pid", our_folder()));
        for brick in ["v node1:/srv/b/link/v", "w node1:/srv/b/link/w"] {
            machine.until(brick, SETTLE, |it| is_online(it, brick));
        }
    }
    assert_eq!(machine.sh("grep -r no-brick /var/log/glusterfs/bricks").out, "");
}
