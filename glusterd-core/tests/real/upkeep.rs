//! What an administrator need not look after: files that contradict each other and mounts that lack a server are named,
//! volumes find their disks, and the configuration is saved.

use super::field::{Backend, Field, Plan, SETTLE};
use super::operators::{TOKEN, ask, finds, is_well_once_healed};
use super::sandbox::{Kind, Sandbox};
use std::time::Duration;

/// Codes that `glusterd health` names.
fn named(machine: &Sandbox, code: &str) -> bool {
    machine.sh("glusterd health").out.contains(&format!(" {code}, since "))
}

/// Each brick gets a change while the other one is down, and nothing is healed between them.
#[test]
fn files_in_split_brain_are_named_until_one_copy_is_chosen() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v replica 2 node1:/srv/b/a node1:/srv/b/b force");
    let off = ["self-heal-daemon", "data-self-heal", "metadata-self-heal", "entry-self-heal"]
        .map(|option| format!("cluster.{option} off"));
    sandbox.must(&format!("volume set v {}", off.join(" ")));
    sandbox.must("volume start v");
    let first = "mount -t glusterfs node1:/v /mnt/m && echo zero > /mnt/m/both; umount /mnt/m";
    assert_eq!(sandbox.sh(first).exit, 0);
    let write_without = |brick: &str, text: &str| {
        sandbox.sh(&format!("kill -9 $(pgrep -f 'glusterfsd.*brick-name /srv/b/{brick}')"));
        assert_eq!(sandbox.sh("mount -t glusterfs node1:/v /mnt/m").exit, 0);
        let script = format!(
            "cd /mnt/m && echo {text} > both && echo {text} > twice && cd / && umount /mnt/m"
        );
        assert_eq!(sandbox.sh(&script).exit, 0);
        sandbox.must("volume start v force");
        sandbox.until("both run", SETTLE, |s| s.sh("pgrep -xc glusterfsd").out == "2\n");
    };
    write_without("b", "one");
    write_without("a", "other");
    sandbox.until("split-brain", SETTLE, |sandbox| named(sandbox, "split-brain"));
    let told = sandbox.sh("glusterd health").out;
    let remedy = "volume heal v split-brain source-brick";
    assert!(told.contains(" files of v are in split-brain") && told.contains(remedy), "{told}");
    let listed = sandbox.must("volume heal v info split-brain");
    assert!(listed.lines().any(|line| line == "/both"), "{listed}");
    // The other one was made twice: it is its folder that is listed.
    for file in ["/both", "/twice"] {
        sandbox.must(&format!("{remedy} node1:/srv/b/b {file}"));
    }
    for option in off {
        sandbox.must(&format!("volume reset v {}", option.trim_end_matches(" off")));
    }
    is_well_once_healed(&sandbox);
    let read = sandbox.sh("mount -t glusterfs node1:/v /mnt/m && cat /mnt/m/both /mnt/m/twice");
    assert_eq!(read.out, "other\nother\n", "{read:?}");
    sandbox.sh("umount /mnt/m");
}

#[test]
fn a_mount_that_lacks_a_server_is_named() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    field.must(1, "volume start v");
    assert_eq!(field.client.sh("ip route add blackhole 10.9.3.2/32").exit, 0);
    field.mount("v");
    // What the mount has written lacks a copy meanwhile.
    field.until("the finding", SETTLE, |field| named(field.node(2), "client-lacks-brick"));
    let told = field.node(2).sh("glusterd health").out;
    assert!(
        told.contains("on 1 of its clients have no connection to the brick node3:/srv/b/v"),
        "{told}"
    );
    assert_eq!(field.client.sh("ip route del blackhole 10.9.3.2/32").exit, 0);
    // Until then it writes what has to be healed.
    field.until("the mount is back", SETTLE, |field| !named(field.node(2), "client-lacks-brick"));
    is_well_once_healed(field.node(2));
}

#[test]
fn a_volume_of_a_size_finds_its_disks() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    for (node, zone) in [(1, "left"), (2, "left"), (3, "right")] {
        let tokens =
            format!("umask 077; mkdir -p /run/tls; echo change alice {TOKEN} > /run/tls/tokens");
        assert_eq!(field.node(node).sh(&tokens).exit, 0);
        field.configure(
            node,
            &format!(
                "[http]\\ntoken_file = \"/run/tls/tokens\"\\n[bricks]\\nroots = \"/srv/b\"\\nzone = \"{zone}\"\\n"
            ),
        );
        field.start(node);
    }
    field.must(1, "peer probe node2");
    field.must(1, "peer probe node3");
    field.until("all are connected", SETTLE, |field| (1..=3).all(|n| field.connected(n) == 2));
    let post = |body: &str| ask(field.node(1), TOKEN, &["POST", "/api/v1/volumes", body]);
    let (status, text) = post(r#"{"name": "v", "size": 9e18, "replica": 2}"#);
    assert!(status == 400 || status == 409, "{status} {text}");
    let (status, text) = post(r#"{"name": "v", "size": 9e15, "replica": 2}"#);
    assert!(status == 409 && text.contains("no room for 2 copies"), "{status} {text}");
    let (status, text) = post(r#"{"name": "v", "size": 16777216, "replica": 2}"#);
    assert!(status == 200 && text.contains(r#""host":"node3""#), "{status} {text}");
    field.must(2, "volume start v");
    field.mount("v");
    assert_eq!(field.client.sh("echo 1 > /mnt/m/f && cat /mnt/m/f").out, "1\n");
    field.until("the trend of both bricks", SETTLE, |field| {
        let (_, text) = ask(field.node(1), "", &["GET", "/api/v1/volumes/v/trend"]);
        text.matches(r#""brick":"node"#).count() == 2
    });
}

/// The store and the files are lost; the saved configuration is not.
#[test]
fn the_configuration_is_saved_and_comes_back() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v node1:/srv/b/v force");
    let folder = "/var/lib/glusterd/coordination";
    let saved = format!("grep -l volume.v {folder}/dumps/*.json");
    sandbox.until("a copy", SETTLE, |sandbox| sandbox.sh(&saved).exit == 0);
    let file = sandbox.sh(&saved).out.trim().to_owned();
    assert_eq!(sandbox.sh(&format!("stat -c %a {file}")).out, "600\n");
    sandbox.end("TERM");
    let lose = format!("cp {file} /run/copy && rm -r {folder} /var/lib/glusterd/vols");
    assert_eq!(sandbox.sh(&lose).exit, 0);
    let restored = sandbox.sh("glusterd coordinator restore /run/copy local: --json");
    assert!(restored.exit == 0 && restored.out.contains("\"records\": "), "{restored:?}");
    sandbox.start();
    sandbox.until("the volume", SETTLE, |sandbox| sandbox.gluster("volume info v").exit == 0);
    sandbox.must("volume start v");
}

/// The daemons that look for bit rot have nothing to do there.
#[test]
fn a_node_without_bricks_is_well_with_bitrot_detection() {
    let field = Field::pool(Plan::of(Backend::Local, 2), 2);
    field.must(1, "volume create v node1:/srv/b/v");
    field.must(1, "volume start v");
    field.must(1, "volume bitrot v enable");
    let runs = |node| field.node(node).sh("pgrep -fc 'process-name (bitd|scrub)$'").out;
    assert_eq!([1, 2].map(runs), ["2\n", "0\n"]);
    let has_volfile =
        |node| field.node(node).sh("test -e /var/lib/glusterd/bitd/bitd-server.vol").exit == 0;
    assert_eq!([1, 2].map(has_volfile), [true, false]);
    field.must(1, "volume bitrot v scrub pause");
    field.must(1, "volume bitrot v scrub resume");
    assert!(field.must(1, "volume info v").contains("features.scrub: Active"));
    finds(field.node(2), &["no-third-voter"], 0);
    let log = field.node(2).sh("grep -h 'service failed' /var/log/glusterfs/glusterd.log").out;
    assert_eq!(log, "");
}

/// Connections that have just ended do not keep it from the next brick.
#[test]
fn one_port_is_enough_for_a_brick() {
    let sandbox = Sandbox::new(Kind::Ours);
    let range =
        "--xlator-option management.base-port=49300 --xlator-option management.max-port=49300";
    let started = sandbox.sh(&format!("glusterd {range} --pid-file=/run/glusterd.pid"));
    assert_eq!(started.exit, 0, "{started:?}");
    sandbox.must("volume create v node1:/srv/b/v force");
    sandbox.must("volume start v");
    let mounted = sandbox.sh("mount -t glusterfs node1:/v /mnt/m && echo x > /mnt/m/f");
    assert_eq!(mounted.exit, 0, "{mounted:?}");
    for _ in 0..5 {
        sandbox.must("volume stop v");
        sandbox.must("volume start v");
        sandbox.until("the mount is back", SETTLE, |s| s.sh("cat /mnt/m/f").out == "x\n");
    }
    sandbox.sh("umount /mnt/m");
}

/// A program that uses the volume through libgfapi.
const PROGRAM: &str = "
import ctypes, os, time
api = ctypes.CDLL('libgfapi.so.0')
api.glfs_new.restype = ctypes.c_void_p
volume = ctypes.c_void_p(api.glfs_new(b'v'))
assert api.glfs_set_volfile_server(volume, b'tcp', b'localhost', 24007) == 0
assert api.glfs_init(volume) == 0
open('/run/program', 'w').write(str(os.getpid()))
time.sleep(80)
";

#[test]
fn a_client_dumps_its_state_by_the_name_of_its_host() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v node1:/srv/b/v force");
    sandbox.must("volume start v");
    std::fs::write(sandbox.path("/run/program.py"), PROGRAM).unwrap();
    let mut program = sandbox.spawn("exec /usr/bin/python3 /run/program.py");
    sandbox.until("the program runs", SETTLE, |s| s.sh("[ -s /run/program ]").exit == 0);
    let pid = sandbox.read("/run/program");
    sandbox.must(&format!("volume statedump v client localhost:{pid}"));
    let dump = format!("ls /run/gluster/*{pid}.dump.*");
    sandbox.until("the dump", Duration::from_secs(20), |sandbox| sandbox.sh(&dump).exit == 0);
    program.kill().ok();
    program.wait().ok();
}

/// A disk that is mounted late: with `nofail`, over iSCSI, or unlocked by hand.
#[test]
fn a_brick_whose_disk_comes_late_needs_no_command() {
    let sandbox = Sandbox::started(Kind::Ours);
    let mount = "mkdir -p /srv/disk /srv/b/d && mount --bind /srv/disk /srv/b/d";
    assert_eq!(sandbox.sh(mount).exit, 0);
    sandbox.must("volume create v node1:/srv/b/d/v force");
    sandbox.must("volume start v");
    sandbox.end("KILL");
    let cut = "kill -9 $(pgrep -x glusterfsd); while pgrep -x glusterfsd; do sleep 0.1; done; umount /srv/b/d";
    assert_eq!(sandbox.sh(cut).exit, 0);
    sandbox.start();
    sandbox.until("the brick fails", SETTLE, |sandbox| {
        sandbox.read("/var/log/glusterfs/glusterd.log").contains("brick not started")
    });
    std::thread::sleep(Duration::from_secs(6));
    assert_eq!(sandbox.sh(mount).exit, 0);
    sandbox.until("the brick is up", Duration::from_secs(30), |sandbox| {
        sandbox.must("volume status v --xml").contains("<status>1</status>")
    });
}

/// Whatever a command of ours says, a program can read it; also that something is wrong.
#[test]
fn programs_read_what_our_commands_say() {
    let sandbox = Sandbox::started(Kind::Ours);
    let told = |line: &str, exit: i32, key: &str| {
        let done = sandbox.sh(&format!(
            "glusterd {line} --json > /run/told; exit=$?; python3 -m json.tool /run/told > /run/read && exit $exit"
        ));
        let text = sandbox.read("/run/told");
        assert!(done.exit == exit && text.contains(key), "{line}: {done:?} {text}");
    };
    sandbox.must("volume create v node1:/srv/b/v force");
    sandbox.until("somebody has looked", SETTLE, |s| s.sh("glusterd health").exit == 0);
    told("health", 0, "\"findings\"");
    told("check", 0, "\"findings\"");
    told("history", 0, "\"revision\"");
    told("undo 1", 1, "\"error\"");
    told("node rename nobody other", 1, "\"error\"");
    told("node replace nobody other", 1, "\"error\"");
    told("coordinator status", 0, "\"servers\"");
    told("coordinator check", 0, "\"peers\"");
    told("coordinator dump local:", 0, "\"records\"");
    told("coordinator dump local: /run/d", 0, "\"file\"");
    told("coordinator keep", 0, "\"text\"");
    told("coordinator copy local: local:", 1, "\"error\"");
    told("coordinator begin", 0, "\"text\"");
    told("coordinator renew-authority", 0, "\"text\"");
    sandbox.end("TERM");
    told("health", 3, "\"error\"");
    told("coordinator force-new-quorum", 1, "\"error\"");
}

/// Each node waits for its self-heal daemon when a volume starts.
#[test]
fn bricks_stop_while_their_start_still_waits_for_a_service_that_hangs() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    for volume in ["other", "v"] {
        field.must(1, &format!("volume create {volume} replica 3 node{{1,2,3}}:/srv/b/{volume}"));
    }
    field.must(1, "volume start other");
    assert_eq!(field.node(3).sh("pkill -STOP -f '[g]lustershd'").exit, 0);
    let runs = |field: &Field| field.node(3).sh("pgrep -f '[b]rick-name /srv/b/v'").exit == 0;
    std::thread::scope(|scope| {
        let start = scope.spawn(|| field.gluster(1, "volume start v"));
        field.until("the brick runs", SETTLE, runs);
        scope.spawn(|| field.gluster(2, "volume stop v"));
        field.until("the brick has ended", SETTLE, |field| !runs(field));
        let has_waited = start.is_finished();
        field.node(3).sh("pkill -CONT -f '[g]lustershd'");
        assert!(!has_waited, "the brick has ended only after the wait for the service");
    });
}
