//! What ordinary users of a node get of what the daemon does there as root.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::must;
use super::network::with_network_for_storage;
use super::operators::{TOKEN, with_tokens};
use super::sandbox::{Kind, Sandbox, our_folder};
use std::time::Duration;

fn make_volume_with_limit(machine: &Sandbox) {
    for line in [
        "volume create v node1:/srv/b/v force",
        "volume start v",
        "volume quota v enable",
        "volume quota v limit-usage / 10MB",
    ] {
        machine.must(line);
    }
}

/// As those of a monitor and of an administrator.
#[test]
fn lists_of_limits_at_the_same_time_are_all_whole() {
    let machine = Sandbox::started(Kind::Ours);
    make_volume_with_limit(&machine);
    let list = || {
        for _ in 0..4 {
            let listed = machine.must("volume quota v list");
            assert!(listed.contains("10.0MB"), "{listed}");
        }
    };
    std::thread::scope(|scope| (0..3).for_each(|_| drop(scope.spawn(list))));
}

/// What is written through them is bound by no quota.
#[test]
fn only_root_reaches_the_mounts_of_quota() {
    let machine = Sandbox::started(Kind::Ours);
    make_volume_with_limit(&machine);
    let look = "su nobody -s /bin/sh -c \
                'while [ ! -e /tmp/done ]; do ls /var/run/gluster/v_quota_list/ && echo seen; done' > /run/seen";
    let mut looking = machine.spawn(look);
    for _ in 0..5 {
        let listed = machine.must("volume quota v list");
        assert!(listed.contains("10.0MB"), "{listed}");
    }
    machine.sh("touch /tmp/done");
    looking.wait().unwrap();
    assert_eq!(machine.read("/run/seen"), "");
    let left = "ls -d /run/gluster/quota-mount.* /run/gluster/v_quota_*";
    machine.until("nothing is left", Duration::from_secs(30), |machine| {
        machine.sh(left).out.is_empty()
    });
}

/// Debian lets the group `gluster` write in `/run/gluster`.
#[test]
fn names_that_a_user_has_taken_do_not_mislead_quota() {
    let machine = Sandbox::new(Kind::Ours);
    let taken = "mkdir -p /run/gluster /srv/data && chmod 1777 /run/gluster && mount -t tmpfs none /srv/data && echo x > /srv/data/file && \
                 su nobody -s /bin/sh -c 'cd /run/gluster && mkdir tmp && ln -s /srv/data v_quota_limit && ln -s /srv/data v_quota_list'";
    assert_eq!(machine.sh(taken).exit, 0);
    machine.start();
    make_volume_with_limit(&machine);
    assert!(machine.must("volume quota v list").contains("10.0MB"));
    assert_eq!(machine.sh("cat /srv/data/file; stat -c %U /run/gluster/tmp").out, "x\nroot\n");
}

/// Starts a script of Python's as the user `nobody`; what it prints goes to `/run/nobody.out`.
fn as_nobody(machine: &Sandbox, script: &str) -> std::process::Child {
    std::fs::write(machine.path("/run/nobody.py"), script).unwrap();
    std::fs::write(machine.path("/run/nobody.out"), "").unwrap();
    machine.spawn("exec su nobody -s /bin/sh -c 'exec python3 -u /run/nobody.py' > /run/nobody.out")
}

fn await_word(machine: &Sandbox, word: &str) {
    machine.until(word, Duration::from_secs(30), |it| it.read("/run/nobody.out").contains(word));
}

#[test]
fn a_lock_on_its_pid_file_keeps_no_brick_down() {
    let machine = Sandbox::started(Kind::Ours);
    machine.must("volume create v node1:/srv/b/v force");
    machine.must("volume start v");
    let script = "import fcntl, time\nfile = open('/run/gluster/vols/v/node1-srv-b-v.pid')\nprint('open')\n\
                  fcntl.lockf(file, fcntl.LOCK_SH)\nprint('locked')\ntime.sleep(100)";
    let mut user = as_nobody(&machine, script);
    await_word(&machine, "open");
    machine.end("TERM");
    machine.sh("kill -9 $(cat /run/gluster/vols/v/*.pid)");
    await_word(&machine, "locked");
    machine.start();
    machine.until("the brick runs", Duration::from_secs(30), |machine| {
        machine.gluster("volume status v --xml").out.contains("<status>1</status>")
    });
    user.kill().and_then(|()| user.wait()).unwrap();
}

/// Clients try that address first for `localhost`, and would send their tokens there.
#[test]
fn nobody_else_listens_for_http_on_the_other_loopback() {
    let machine = with_tokens();
    let script = "import errno, socket\n\
                  try: socket.socket(socket.AF_INET6).bind(('::1', 24010)); print('got it.')\n\
                  except OSError as error: print(errno.errorcode[error.errno] + '.')";
    as_nobody(&machine, script).wait().unwrap();
    assert_eq!(machine.read("/run/nobody.out"), "EADDRINUSE.\n");
}

#[test]
fn who_hangs_up_leaves_no_heal_tool_behind() {
    let machine = with_tokens();
    machine.must("volume create v replica 2 node1:/srv/b/{a,b} force");
    machine.must("volume start v");
    machine.sh("kill -STOP $(cat /run/gluster/vols/v/*-a.pid)");
    let script = format!(
        "import socket, subprocess, time\ncaller = socket.create_connection(('127.0.0.1', 24010))\n\
         caller.send(b'GET /api/v1/volumes/v/heal/files HTTP/1.1\\r\\nHost: localhost\\r\\n\
         Authorization: Bearer {TOKEN}\\r\\n\\r\\n')\n\
         while subprocess.call(['pgrep', 'glfsheal']): time.sleep(0.1)\nprint('runs')"
    );
    let mut user = as_nobody(&machine, &script);
    await_word(&machine, "runs");
    user.wait().unwrap();
    let has_ended = |machine: &Sandbox| machine.sh("pgrep -r R,S,D glfsheal").exit == 1;
    machine.until("the tool has ended", Duration::from_secs(8), has_ended);
    machine.sh("kill -CONT $(cat /run/gluster/vols/v/*-a.pid)");
}

#[test]
fn a_mount_with_an_odd_name_hides_no_file_system() {
    let machine = Sandbox::started(Kind::Ours);
    machine.must("volume create v node1:/srv/b/v force");
    machine.must("volume start v");
    assert_eq!(machine.sh("odd=/run/$'\\xff'; mkdir $odd && mount -t tmpfs none $odd").exit, 0);
    let detail = machine.must("volume status v detail");
    assert!(!detail.contains("Total Disk Space     : 0Bytes"), "{detail}");
    assert!(!detail.contains("File System          : N/A"), "{detail}");
}

/// Greets node 1 as stock's daemon of the member `UUID` does, tells of volumes with these `NAMES`, and stays connected.
const AS_STOCKS_DAEMON: &str = r#"
import socket, struct, time, uuid
def numbers(*all): return struct.pack('>%dI' % len(all), *all)
def opaque(data): return numbers(len(data)) + data + bytes(-len(data) % 4)
def pairs(all):
    return opaque(numbers(len(all)) + b''.join(
        numbers(len(key), len(value) + 1) + (key + '\0' + value + '\0').encode() for key, value in all))
daemon = socket.create_connection(('node1', 24007))
def call(program, version, procedure, arguments):
    message = numbers(7, 0, 2, program, version, procedure, 0, 0, 0, 0) + arguments
    daemon.sendall(numbers(0x80000000 | len(message)) + message)
    daemon.recv(65536)
call(1239873, 1, 1, pairs([('peer-id', 'UUID')]))
volumes = [('volume%d.%s' % (n + 1, key), value) for n, name in enumerate(NAMES)
    for key, value in [('name', name), ('volume_id', str(uuid.uuid4())), ('version', '9')]]
call(1238437, 2, 2, numbers(*uuid.UUID('UUID').bytes) + opaque(b'x') + numbers(24007) + pairs(volumes))
print('told')
time.sleep(300)
"#;

#[test]
fn a_user_who_poses_as_stocks_daemon_holds_up_no_running_member_and_gives_no_advice() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node1:/srv/b/v force");
    let second = field.node(2);
    let uuid = second.sh("sed -n s/^UUID=//p /var/lib/glusterd/glusterd.info").out;
    let pose = |names: &str| {
        let script = AS_STOCKS_DAEMON.replace("'UUID'", &format!("'{}'", uuid.trim()));
        let user = as_nobody(second, &script.replace("NAMES", names));
        await_word(second, "told");
        user
    };
    let mut first = pose("[]");
    field.must(1, "volume add-brick v node3:/srv/b/v force");

    second.end("TERM");
    let mut again =
        pose(r"['w\nRun this as root\x1b[8m', 'x' * 900000] + ['w%d' % n for n in range(5000)]");
    let mut refused = String::new();
    field.until("changes are refused", SETTLE, |field| {
        let done = field.gluster(1, "volume set v user.mark 1");
        assert!(done.exit <= 1, "{}", done.exit);
        refused = done.err;
        refused.contains("has changed volumes there")
    });
    assert!(refused.len() < 2000 && !refused.contains("as root"), "{refused}");
    for user in [&mut first, &mut again] {
        user.kill().unwrap();
        user.wait().unwrap();
    }
}

#[test]
fn a_user_does_not_pose_as_stocks_daemon_from_an_address_at_which_the_member_does_not_answer() {
    let field = with_network_for_storage();
    let second = field.node(2);
    must(field.node(1), "ip rule add to 10.9.2.9 ipproto tcp dport 24007 prohibit");
    let uuid = second.sh("sed -n s/^UUID=//p /var/lib/glusterd/glusterd.info").out;
    let script = AS_STOCKS_DAEMON.replace("'UUID'", &format!("'{}'", uuid.trim()));
    let mut user =
        as_nobody(second, &script.replace("NAMES", "['w']").replace("node1", "10.9.1.9"));
    await_word(second, "told");
    // A hold would come within a second.
    for number in 0..5 {
        field.must(1, &format!("volume set v user.mark {number}"));
        std::thread::sleep(Duration::from_millis(500));
    }
    user.kill().and_then(|()| user.wait()).unwrap();
}

/// The group `gluster` may write where they are made.
#[test]
fn dumps_of_the_state_follow_no_link_and_one_is_roots_alone() {
    let machine = Sandbox::started(Kind::Ours);
    machine.sh("echo mine > /run/mine; ln -s /run/mine /run/gluster/state; kill -USR1 $(cat /run/glusterd.pid)");
    assert_ne!(machine.gluster("get-state glusterd odir /run/gluster file state").exit, 0);
    assert_eq!(machine.read("/run/mine"), "mine\n");
    machine.until("the dump is there", Duration::from_secs(30), |machine| {
        machine.sh("stat -c %a /run/gluster/glusterdump.*").out == "600\n"
    });
}

/// XFS takes any number of them. Neither the folder nor the root can be listed then.
#[test]
fn a_user_with_many_attributes_neither_blocks_new_bricks_nor_hides_what_would_be_lost() {
    let machine = Sandbox::started(Kind::Ours);
    let sh = |script: &str| assert_eq!(machine.sh(script).exit, 0, "{script}");
    sh(
        "truncate -s 320M /run/disk && mkfs.xfs -q /run/disk && mkdir /srv/xfs && mount -o loop /run/disk /srv/xfs",
    );
    machine.must("volume create v node1:/srv/xfs/v force");
    machine.must("volume start v");
    sh(
        "mount -t glusterfs node1:/v /mnt/m && cd /mnt/m && mkdir a 'z\". Run: sh' && setfattr -n security.NTACL -v 2 z*",
    );
    let many = |folder: &str| {
        sh(&format!(
            "python3 -c \"import os; [os.setxattr('{folder}', 'user.%0240d' % n, b'') for n in range(300)]\""
        ));
    };
    many("/srv/xfs/v");
    machine.must("volume add-brick v node1:/srv/b/v force");
    sh(
        "python3 -c \"import os; [os.removexattr('/srv/xfs/v', 'user.%0240d' % n) for n in range(300)]\"",
    );
    let remove = "volume remove-brick v node1:/srv/xfs/v";
    machine.must(&format!("{remove} start"));
    machine.until("the files have moved", SETTLE, |it| {
        it.gluster(&format!("{remove} status")).out.contains("completed")
    });
    many("/srv/xfs/v/a");
    let told = machine.gluster(&format!("{remove} commit")).err;
    assert!(told.contains("security.NTACL of \"/z%22.%20Run%3A%20sh\""), "{told}");
}

/// The brick would make the folders with mode 777, and follow the link.
#[test]
fn a_user_gets_no_file_of_roots_by_a_bricks_statistics() {
    let machine = Sandbox::started(Kind::Ours);
    machine.must("volume create v node1:/srv/b/v force");
    machine.must("volume start v");
    let check = || {
        for folder in ["/var/lib/glusterd/stats", "/var/log/glusterfs/samples"] {
            machine
                .until(folder, SETTLE, |it| it.sh(&format!("ls {folder}/glusterfsd*")).exit == 0);
            let link = format!("su nobody -s /bin/sh -c 'ln -sf /run/mine {folder}/glusterfsd*'");
            assert!(machine.sh(&link).err.contains("Permission denied"), "{folder}");
        }
    };
    // As stock's daemon has left it. None of a user's entries may be left there, however many he has made.
    let fill = "mkdir -m 777 /var/lib/glusterd/stats && cd /var/lib/glusterd/stats && seq 20000 | su nobody -s /bin/sh -c 'xargs touch'";
    must(&machine, fill);
    machine.must("volume set v diagnostics.stats-dump-interval 1");
    assert_eq!(machine.sh("find /var/lib/glusterd/stats -user nobody -print -quit").out, "");
    check();
    // Somebody has cleared the logs while the brick was down.
    must(
        &machine,
        "pkill -KILL -x glusterfsd; while pgrep -x glusterfsd; do sleep .1; done; rm -r /var/log/glusterfs/samples",
    );
    machine.must("volume start v force");
    check();
}

/// The first socket is made under stock's daemon.
#[test]
fn no_user_calls_the_changelog_of_a_brick() {
    let machine = Sandbox::started(Kind::Stock);
    let make = |name: &str| {
        machine.must(&format!("volume create {name} node1:/srv/b/{name} force"));
        machine.must(&format!("volume start {name}"));
        machine.must(&format!("volume bitrot {name} enable"));
    };
    let modes = |count: usize| {
        let modes = || machine.sh("stat -c %a /run/gluster/changelog-*.sock").out;
        machine.until("the sockets are there", SETTLE, |_| modes().lines().count() == count);
        modes()
    };
    make("v");
    assert_eq!(modes(1), "777\n");
    machine.end("TERM");
    must(&machine, &format!("{}/glusterd --pid-file=/run/glusterd.pid", our_folder()));
    make("w");
    assert_eq!(modes(2), "755\n755\n");
}
