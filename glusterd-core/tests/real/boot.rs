//! The program itself: arguments, exit statuses, pid files, signals, the log; against stock's where it says something.

use std::time::{Duration, Instant};

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::must;
use super::sandbox::{Done, Kind, Sandbox, assert_within};
use super::writer::Writer;

/// Command lines that end at once: same exit status, same first line on either stream.
const ENDING: &[&str] = &[
    "--version",
    "-V",
    "--no-d --versi",
    "--print-logdir",
    "--print-statedumpdir",
    "--print-xlatordir",
    "--print-libexecdir",
    "--nonsense",
    "-h",
    "--debug=1",
    "--help=x",
    "--print-logdir=1",
    "--mem-accounting",
    "--log-level=BOGUS",
    "-L_DEBUG_",
    "-L debug -V",
    "--xlator-option foo",
    "--xlator-option foo.bar",
    "--xlator-option foo=bar",
    "--xlator-option management.x=",
    "--xlator-option .a=b -V",
    "--log-buf-size=x",
    "--log-buf-size=-1",
    "--log-flush-timeout=x",
    "--logger=foo",
    "--log-format=foo",
    "--secure-mgmt=maybe",
    "--secure-mgmt -V",
    "--global-threading=x",
    "--volfile-server-port=x",
    "--oom-score-adj=99999",
    "--mac-compat=zz",
    "--client-pid=x",
    "--direct-io-mode=x",
    "--event-history=xx",
    "--io-engine=foo -V",
    "--read-only --worm --acl --selinux --fuse-mountopts=x --dump-fuse x --process-name x -V",
];

/// Command lines that fail later or say it in words of their own: same exit status.
const FAILING: &[&str] = &[
    "-p",
    "-L",
    "--log-level",
    "--log -V",
    "a b -V",
    "a -N",
    "-e /nonexistent",
    "--pid-file=/nonexistent/d/p",
    "-f /nonexistent.vol",
    "--xlator-option management.working-directory=/dev/null/x",
    "--xlator-option management.transport.socket.listen-port=foo",
];

fn first_line(done: &Done) -> String {
    let line = |text: &str| text.lines().next().unwrap_or_default().to_owned();
    format!("{} | {} | {}", done.exit, line(&done.out), line(&done.err))
}

#[test]
fn arguments_are_taken_as_stock_takes_them() {
    let (stock, ours) = (Sandbox::new(Kind::Stock), Sandbox::new(Kind::Ours));
    let mut faults = Vec::new();
    for line in ENDING {
        let script = format!("glusterd {line}");
        let (want, got) = (first_line(&stock.sh(&script)), first_line(&ours.sh(&script)));
        if want != got {
            faults.push(format!("glusterd {line}\n  stock: {want}\n  ours:  {got}"));
        }
    }
    for line in FAILING {
        let script = format!("glusterd {line}");
        let (want, got) = (stock.sh(&script).exit, ours.sh(&script).exit);
        if want != got {
            faults.push(format!("glusterd {line}\n  stock: {want}\n  ours:  {got}"));
        }
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

#[test]
fn the_parent_leaves_when_the_cli_can_connect() {
    let sandbox = Sandbox::new(Kind::Ours);
    let begin = Instant::now();
    let done = sandbox.sh("glusterd -p /run/glusterd.pid && gluster volume list; cat /run/glusterd.pid /proc/$(cat /run/glusterd.pid)/comm");
    let took = begin.elapsed();
    assert_eq!(done.exit, 0, "{done:?}\n{}", sandbox.log_tail());
    assert!(done.out.ends_with("\nglusterd\n"), "{done:?}");
    // The CLI alone takes about 80 ms; a debug build is several times slower than a release.
    assert_within(Duration::from_secs(3), took, || "the start".to_owned());
}

#[test]
fn a_signal_is_the_exit_status() {
    let sandbox = Sandbox::new(Kind::Ours);
    for (signal, status) in [("TERM", 15), ("INT", 2)] {
        let script = format!(
            "glusterd -N -p /run/n.pid & pid=$!; for i in $(seq 200); do [ -s /run/n.pid ] && break; sleep 0.02; done; \
             [ $(cat /run/n.pid) = $pid ] || exit 99; rm /run/n.pid; kill -{signal} $pid; wait $pid"
        );
        // A script in the background ignores INT unless told otherwise; job control tells it.
        let done = sandbox.sh(&format!("set -m; {script}"));
        assert_eq!(done.exit, status, "{signal}: {done:?}\n{}", sandbox.log_tail());
    }
}

#[test]
fn hangup_opens_the_log_anew() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.sh("mv /var/log/glusterfs/glusterd.log /var/log/glusterfs/old; kill -HUP $(cat /run/glusterd.pid)");
    let fresh = sandbox.path("/var/log/glusterfs/glusterd.log");
    sandbox.until("a new log", Duration::from_secs(5), |_| fresh.exists());
    sandbox.end("TERM");
    assert!(
        sandbox
            .read("/var/log/glusterfs/glusterd.log")
            .contains("received signum (15), shutting down")
    );
    assert!(sandbox.read("/var/log/glusterfs/old").contains("] I [MSGID: 100030] ["));
}

#[test]
fn a_failed_start_is_explained_by_the_parent() {
    let sandbox = Sandbox::new(Kind::Ours);
    for (line, want) in [
        ("glusterd --xlator-option management.working-directory=/dev/null/x", "/dev/null/x"),
        ("GLUSTERD_COORDINATOR__URLL=x glusterd", "GLUSTERD_COORDINATOR__URLL"),
        (
            "printf '[network]\\nlisten_prt = 1\\n' > /etc/glusterfs/glusterd.toml; glusterd",
            "listen_prt",
        ),
    ] {
        let done = sandbox.sh(&format!("mount -t tmpfs tmpfs /etc/glusterfs; {line}; code=$?; umount /etc/glusterfs; exit $code"));
        assert!(done.exit == 1 && done.err.contains(want), "{line}: {done:?}");
    }
}

/// The disk with the logs may be full, broken or read-only; volumes are served all the same.
#[test]
fn a_node_with_volumes_starts_without_its_log() {
    let sandbox = Sandbox::new(Kind::Ours);
    let without_log = "mount -t tmpfs -o ro tmpfs /var/log/glusterfs";
    let done = sandbox
        .sh(&format!("{without_log}; glusterd; code=$?; umount /var/log/glusterfs; exit $code"));
    assert!(done.exit == 1 && done.err.contains("cannot be"), "a new node: {done:?}");
    sandbox.start();
    sandbox.must("volume create v node1:/srv/b/v force");
    sandbox.end("TERM");
    assert_eq!(sandbox.sh(without_log).exit, 0);
    sandbox.start();
    assert_eq!(sandbox.must("volume list"), "v\n");
    // Commands are noted once that can be done again.
    assert_eq!(sandbox.sh("umount /var/log/glusterfs").exit, 0);
    sandbox.must("volume set v user.mark x");
    assert!(
        sandbox.read("/var/log/glusterfs/cmd_history.log").contains("volume set v user.mark x")
    );
}

/// A second daemon must not steal the first one's socket or port.
#[test]
fn a_second_daemon_is_refused() {
    let sandbox = Sandbox::started(Kind::Ours);
    let done = sandbox.sh("timeout 20 glusterd");
    assert!(done.exit == 1 && !done.err.is_empty(), "{done:?}");
    sandbox.must("volume list");
}

/// The upstream test clusters kill a daemon and start it again without a pause.
#[test]
fn it_starts_while_its_predecessor_is_still_dying() {
    let sandbox = Sandbox::started(Kind::Ours);
    for _ in 0..5 {
        let done = sandbox.sh("kill -9 $(cat /run/glusterd.pid); glusterd -p /run/glusterd.pid && gluster volume list");
        assert_eq!(done.exit, 0, "{done:?}\n{}", sandbox.log_tail());
    }
}

/// As a child of a killed daemon does between fork and exec.
#[test]
fn it_starts_while_its_socket_is_held_for_a_moment() {
    let sandbox = Sandbox::new(Kind::Ours);
    let held =
        std::os::unix::net::UnixListener::bind(sandbox.path("/run/glusterd.socket")).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| sandbox.start());
        // The daemon has found the socket in use.
        drop(held.accept().unwrap());
        std::thread::sleep(Duration::from_millis(200));
        drop(held);
    });
    sandbox.must("volume list");
}

/// What `Type=notify` of the unit waits for.
#[test]
fn the_service_manager_is_told() {
    let sandbox = Sandbox::new(Kind::Ours);
    let socket = std::os::unix::net::UnixDatagram::bind(sandbox.path("/run/notify")).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    let mut daemon =
        sandbox.spawn("NOTIFY_SOCKET=/run/notify exec glusterd -N -p /run/glusterd.pid");
    let mut text = [0; 64];
    let length = socket.recv(&mut text).unwrap();
    assert_eq!(&text[..length], b"READY=1\n");
    sandbox.must("volume list");
    sandbox.end("TERM");
    assert_eq!(daemon.wait().unwrap().code(), Some(15));
}

/// Package scripts of RPM systems run this between the old daemon and the new one.
#[test]
fn an_upgrade_writes_volfiles_and_ends() {
    for kind in [Kind::Stock, Kind::Ours] {
        let sandbox = Sandbox::started(kind);
        sandbox.must("volume create v node1:/srv/b/v force");
        let volfile = "/var/lib/glusterd/vols/v/v.tcp-fuse.vol";
        let written = sandbox.read(volfile);
        let beside = sandbox.sh("timeout 20 glusterd --xlator-option '*.upgrade=on' -N");
        assert_eq!(beside.exit, 1, "{kind:?}, beside a running daemon: {beside:?}");
        sandbox.end("TERM");
        let done = sandbox.sh(&format!(
            "echo old > {volfile}; timeout 20 glusterd --xlator-option '*.upgrade=on' -N"
        ));
        assert_eq!(done.exit, 15, "{kind:?}: {done:?}");
        assert_eq!(sandbox.read(volfile), written, "{kind:?}");
        sandbox.start();
        assert_eq!(sandbox.must("volume list"), "v\n");
    }
}

#[test]
fn the_log_follows_the_pools_time_option() {
    let sandbox = Sandbox::new(Kind::Ours);
    let started = sandbox.sh("TZ=XYZ-9 glusterd --pid-file=/run/glusterd.pid");
    assert_eq!(started.exit, 0, "{started:?}");
    let last = |sandbox: &Sandbox, offset: &str| {
        let log = sandbox.read("/var/log/glusterfs/glusterd.log");
        log.lines().last().is_some_and(|line| line.contains(offset))
    };
    for (value, offset) in [("enable", " +0900] "), ("disable", " +0000] ")] {
        sandbox.must(&format!("volume set all cluster.localtime-logging {value}"));
        sandbox.until(value, Duration::from_secs(20), |sandbox| {
            // Refusals are logged.
            sandbox.gluster("volume start nosuch");
            last(sandbox, offset)
        });
    }
}

#[test]
fn a_starter_opens_no_file_to_users_and_blocks_no_signal() {
    let node = Sandbox::new(Kind::Ours);
    let start = "umask 000; env --block-signal=TERM glusterd --pid-file=/run/glusterd.pid";
    assert_eq!(node.sh(start).exit, 0);
    node.must("volume create v node1:/srv/b/v force");
    node.must("volume start v");
    let open = "find /var/lib/glusterd /run/gluster/vols /run/glusterd.pid ! -type l -perm -o+w";
    assert_eq!(node.sh(open).out, "");
    node.end("TERM");
}

/// Stock's daemon starts a second process, and the first one serves on after the volume's stop.
#[test]
fn a_brick_without_its_pid_file_gets_no_second_process() {
    let node = Sandbox::started(Kind::Ours);
    node.must("volume create v node1:/srv/b/v force");
    node.must("volume start v");
    let bricks = || node.sh("pgrep -x glusterfsd").out;
    let first = bricks();
    for lost in ["/run/gluster/vols/v", "/run/gluster/*"] {
        node.end("KILL");
        assert_eq!(node.sh(&format!("rm -rf {lost}")).exit, 0);
        node.start();
        node.must("volume start v force");
        assert_eq!(bricks(), first, "{lost}");
    }
    // The name of its socket is free now.
    let pose = "s=$(pgrep -a glusterfsd | sed 's/.* -S //; s/ .*//'); chmod 1777 ${s%/*}
        timeout 30 setpriv --reuid=65534 /usr/bin/python3 -c \"import socket; s = socket.socket(1); s.bind('$s'); s.listen()
while not s.accept()[0].recv(1): pass
open('$s.asked', 'w')\" > /dev/null 2>&1 &
        until [ -S $s ]; do sleep 0.05; done; gluster volume status v clients; [ ! -e $s.asked ]";
    assert_eq!(node.sh(pose).exit, 0, "a user is asked in the brick's place");
    let written = node.sh("mount -t glusterfs node1:/v /mnt/m && echo x > /mnt/m/f");
    assert_eq!(written.exit, 0, "{written:?}");
    node.must("volume stop v");
    assert_eq!(bricks(), "");
}

/// The pid files of the bricks `v` and `w` on node1 are out of sight after each of `changes`, or have another spelling.
fn check_bricks_are_found(is_multiplexed: &str, changes: &[&str]) {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, &format!("volume set all cluster.brick-multiplex {is_multiplexed}"));
    for name in ["v", "w"] {
        field.must(1, &format!("volume create {name} node{{1,2,3}}:/srv/b/{name} force"));
        field.must(1, &format!("volume start {name}"));
    }
    field.mount("v");
    let (node, writer) = (field.node(1), Writer::begin(&field.client));
    let bricks = || node.sh("pgrep -x glusterfsd").out;
    let first = bricks();
    let found =
        || node.read("/var/log/glusterfs/glusterd.log").matches("already-running brick").count();
    for change in changes {
        field.kill(1);
        must(node, change);
        let found_before = found();
        field.start(1);
        for name in ["v", "w"] {
            let start = format!("volume start {name} force");
            field.until(&start, SETTLE, |field| field.gluster(1, &start).exit == 0);
        }
        assert_eq!((bricks(), found()), (first.clone(), found_before + 2), "{change}");
    }
    field.must(1, "volume stop w");
    field.must(1, "volume start w");
    writer.end(&field.client);
    must(&field.client, "umount /mnt/m && mount -t glusterfs node1:/w /mnt/m");
    must(&field.client, "for n in $(seq 30); do touch /mnt/m/$n || exit; done");
    field.must(1, "volume stop v");
    field.must(1, "volume stop w");
    field.until("all bricks have ended", SETTLE, |_| bricks().is_empty());
}

fn with_run_directory(folder: &str) -> String {
    let file = "/etc/glusterfs/glusterd.vol";
    format!("sed -i '/run-directory/d; /^end-volume/i option run-directory {folder}' {file}")
}

#[test]
fn bricks_get_no_second_process_with_another_run_directory() {
    check_bricks_are_found(
        "off",
        &[&with_run_directory("/run/gluster/"), &with_run_directory("/run/other")],
    );
}

#[test]
fn multiplexed_bricks_without_pid_files_get_no_second_process() {
    let of_one = ["v", "w"].map(|name| format!("rm -r /run/gluster/vols/{name}"));
    check_bricks_are_found(
        "on",
        &[&of_one[0], &of_one[1], "rm -r /run/gluster/vols", &with_run_directory("/run/other")],
    );
}

/// Stock's daemon would list the volume again.
#[test]
fn a_deleted_volume_leaves_files_that_lie_on_another_file_system() {
    let node = Sandbox::new(Kind::Ours);
    must(&node, "mkdir -p /var/lib/glusterd/vols && mount -t tmpfs none /var/lib/glusterd/vols");
    node.start();
    node.must("volume create v node1:/srv/b/v force");
    node.must("volume delete v");
    node.until("its files are gone", SETTLE, |it| !it.path("/var/lib/glusterd/vols/v").exists());
}
