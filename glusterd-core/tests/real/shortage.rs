//! The daemon has no file descriptors for a while. What it cannot look at meanwhile has not gone.

use super::field::SETTLE;
use super::former_bricks::{must, with_mounted};
use super::forming::bricks;
use super::unreadable::{is_online, with_shared_process};
use super::writer::Writer;
use glusterd_core::host::{
    Dirs, FormerContents, HookRun, Host, Phase, PrepareBrick, ProcessRef, RealHost, Signal,
    VolfileFilters,
};
use std::fs::File;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Waits for a line. It has the name of a monitor of replication, a group of its own, and `folder` open.
fn stand_in(folder: &str) -> std::process::Child {
    let mut shell = Command::new("/bin/sh");
    shell.arg0("gsyncd.py").args(["-c", "exec 3< \"$0\"; read line", folder]);
    let child = shell.stdin(Stdio::piped()).process_group(0).spawn().unwrap();
    while std::fs::read_link(format!("/proc/{}/fd/3", child.id())).is_err() {
        std::thread::sleep(Duration::from_millis(5));
    }
    child
}

/// Other tests need their descriptors, so this runs the test `name` again in a process that has few. `false`: this is that process.
fn passes_alone(name: &str) -> bool {
    const ALONE: &str = "HAS_FEW_DESCRIPTORS";
    if std::env::var_os(ALONE).is_some() {
        return false;
    }
    let mut again = Command::new("prlimit");
    again.arg("--nofile=64").arg(std::env::current_exe().unwrap()).env(ALONE, "1");
    let said = again.arg(name).output().unwrap().stdout;
    let said = String::from_utf8_lossy(&said);
    assert!(said.contains("ok. 1 passed"), "{said}");
    true
}

fn all_descriptors() -> Vec<File> {
    std::iter::from_fn(|| File::open("/").ok()).collect()
}

/// Bricks would be started a second time, and monitors forgotten while they write to the other site.
#[tokio::test]
async fn every_look_at_a_process_outlasts_a_shortage() {
    if passes_alone("every_look_at_a_process_outlasts") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().to_str().unwrap();
    let above = dir.path().parent().unwrap().to_str().unwrap();
    let mut child = stand_in(folder);
    let (host, pid) = (RealHost::new(Dirs::default()), child.id().cast_signed());
    let pid_file = format!("{folder}/h{}.pid", folder.replace('/', "-"));
    std::fs::write(&pid_file, format!("{pid}\n")).unwrap();
    let (host, target) = (&host as &dyn Host, ProcessRef { pid, marker: folder.to_owned() });

    let all = all_descriptors();
    let found = tokio::join!(
        async { ("pid file", host.process_of(&pid_file).await.is_some()) },
        async { ("open folder", host.holds_open(pid, folder).await) },
        async { ("open brick", host.open_brick(pid, &pid_file).await.is_some()) },
        async { ("open file", host.open_file(pid, above).await.is_some()) },
        async { ("threads", host.threads(pid, "sh").await == Some(vec![pid])) },
        async { ("signal", host.signal(&target, Signal::Continue).await.unwrap_or(false)) },
        async { ("group", host.signal_group(&target, Signal::Continue).await.unwrap_or(false)) },
        async { ("group lives", !host.group_ended(&target, Duration::from_millis(60)).await) },
        async { ("text", !host.text_of(&pid_file, 64).await.is_empty()) },
        async { ("list", host.list(folder).await.is_ok()) },
        async {
            tokio::time::sleep(Duration::from_secs(6)).await;
            drop(all);
        },
    );
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(!format!("{found:?}").contains("false"), "{found:?}");
}

/// A volfile would lack what the site's filter adds, and a share would not be exported.
#[tokio::test]
async fn filters_and_hook_scripts_outlast_a_shortage() {
    if passes_alone("filters_and_hook_scripts_outlast") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let work = dir.path().to_str().unwrap();
    let script = format!(
        "cd {work} && mkdir -p filters hooks/1/stop/post && echo 'echo filtered >> $1' > filters/f && \
         printf '#!/bin/sh\\ntouch {work}/ran' > hooks/1/stop/post/S1 && chmod +x filters/f hooks/1/stop/post/S1"
    );
    assert!(Command::new("sh").args(["-c", &script]).status().unwrap().success());
    let host = RealHost::new(Dirs { work: work.to_owned(), ..Dirs::default() });
    let filters = VolfileFilters::in_folder(dir.path().join("filters"));

    let all = all_descriptors();
    let filtered = std::thread::spawn(move || filters.apply("/a.vol".as_ref(), "text\n".into()));
    let run = HookRun { event: "stop", phase: Phase::Post, args: Vec::new() };
    tokio::join!(host.run_hooks(&run), async {
        // A folder can be listed with fewer of them than a program needs for its start.
        for one in all {
            tokio::time::sleep(Duration::from_millis(150)).await;
            drop(one);
        }
    });
    let found = (filtered.join().unwrap(), dir.path().join("ran").exists());
    assert_eq!(found, ("text\nfiltered\n".to_owned(), true));
}

/// Healing would link its old contents to their names again.
#[tokio::test]
async fn a_brick_that_was_emptied_does_not_look_new_in_a_shortage() {
    if passes_alone("does_not_look_new_in_a_shortage") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(dir.path().join(".glusterfs/ab/cd")).unwrap();
    std::fs::write(dir.path().join(".glusterfs/ab/cd/abcd"), "old").unwrap();
    let ask = PrepareBrick {
        volume: "v".into(),
        host: "h".into(),
        path: dir.path().display().to_string(),
        force: true,
        ignore_partition: false,
        refuses_root_device: false,
        by_mount_table: false,
    };
    let (host, mut all) = (RealHost::new(Dirs::default()), all_descriptors());
    let place = loop {
        match host.check_brick(&ask).await {
            Ok(place) => break place,
            Err(why) => drop(all.pop().expect(&why)),
        }
    };
    assert_eq!(place.contents, FormerContents::Links);
}

#[test]
fn bricks_of_a_shared_process_are_adopted_after_a_shortage() {
    let field = with_shared_process(&["a", "v"]);
    field.mount("v");
    let (writer, ran, node) = (Writer::begin(&field.client), bricks(&field), field.node(3));
    node.end("TERM");
    let mut starved = node.spawn(
        "exec strace -f -o /run/trace -P /proc/$(pgrep -x glusterfsd)/fd -e trace=openat -e inject=openat:error=EMFILE:when=1..3 \
         glusterd --pid-file=/run/glusterd.pid > /dev/null 2>&1",
    );
    node.until("a look fails", SETTLE, |it| it.sh("grep INJECTED /run/trace").exit == 0);
    node.until("both are adopted", SETTLE, |it| {
        is_online(it, "a node3:/srv/b/a") && is_online(it, "v node3:/srv/b/v")
    });
    must(node, "pkill -KILL -x strace");
    starved.wait().unwrap();
    assert_eq!(bricks(&field), ran);
    writer.end(&field.client);
}

#[test]
fn a_mount_over_the_working_directory_is_noticed_after_a_shortage() {
    let field = with_mounted("volume create v replica 3 node{1,2,3}:/srv/b/v");
    must(
        field.node(3),
        "set -e; sleep 2; pid=$(cat /run/glusterd.pid); usual=$(prlimit -p $pid -n -o SOFT --noheadings --raw); \
         prlimit -p $pid --nofile=3:; mount -t tmpfs none /mnt; sleep 1; prlimit -p $pid --nofile=$usual:; \
         mount -t tmpfs none /var/lib/glusterd",
    );
    field.until("the daemon waits for its files", SETTLE, |it| {
        it.node(3).sh("grep 'files are no longer at' /var/log/glusterfs/glusterd.log").exit == 0
    });
}

/// As when the machine is short of memory while the daemon restarts. The former build healed nothing there until the next change.
#[test]
fn services_that_could_not_be_started_come_later() {
    let field = with_mounted("volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume bitrot v enable");
    let (node, ran, writer) = (field.node(2), bricks(&field), Writer::begin(&field.client));
    must(node, "touch /run/short");
    node.intercept("/usr/sbin/glusterfsd", "-id", "[ ! -e /run/short ] || exit 1");
    node.end("KILL");
    field.start(2);
    node.until("all have failed", SETTLE, |it| {
        it.read("/var/log/glusterfs/glusterd.log").contains("service failed [{service=scrub}")
    });
    must(node, "rm /run/short");
    node.until("they run", SETTLE, |it| {
        let status = it.gluster("volume status v").out;
        status.lines().filter(|it| it.contains("Daemon on localhost") && it.contains(" Y ")).count()
            == 3
    });
    assert_eq!(bricks(&field), ran);
    writer.end(&field.client);
}

/// The former build took the brick for a stranger from then on, and it got no option any more.
#[test]
fn a_brick_that_connects_in_a_shortage_gets_later_options() {
    let field = with_mounted("volume create v node1:/srv/b/v force");
    let node = field.node(1);
    let mut starved = node.spawn(
        "exec strace -f -o /run/trace -p $(cat /run/glusterd.pid) -e trace=socket,openat -e inject=socket,openat:error=EMFILE",
    );
    node.until("strace is there", SETTLE, |it| {
        it.sh("! grep -q 'TracerPid:.0' /proc/$(cat /run/glusterd.pid)/task/*/status").exit == 0
    });
    // The brick connects again after three seconds.
    must(node, "ss -K \"sport = :24007 and src 10.9.1.2 and dst 10.9.1.2\" | grep -q 24007");
    node.until("its look fails", SETTLE, |it| {
        it.sh("grep -q 'net/tcp.*INJECTED' /run/trace").exit == 0
    });
    must(node, "pkill -KILL -x strace");
    starved.wait().unwrap();
    field.must_soon(1, "volume set v storage.create-mask 0640");
    field.until("the brick has the option", SETTLE, |field| {
        field.client.sh("cd /mnt/m && rm -f f && touch f && stat -c %a f").out == "640\n"
    });
}

/// The former build recorded the removal as failed for good.
#[test]
fn a_removal_goes_on_whose_process_cannot_be_launched_right_after_a_start() {
    let field = with_mounted("volume create v node{1,2,3}:/srv/b/v force");
    must(&field.client, "for n in $(seq 60); do echo $n > /mnt/m/f$n || exit; done");
    let (node, leaving) = (field.node(2), "volume remove-brick v node2:/srv/b/v");
    // The first process cannot get through, since its brick is frozen. The next two do not start.
    let brick = "$(cat /run/gluster/vols/v/node*.pid)";
    let first = format!(
        "echo >> /run/launches; case $(wc -l < /run/launches) in 1) kill -STOP {brick};; 2|3) exit 1;; esac"
    );
    node.intercept("/usr/sbin/glusterfsd", "rebalance/v", &first);
    field.must(1, &format!("{leaving} start"));
    node.end("KILL");
    must(node, &format!("pkill -KILL -f 'process-name [r]ebalance' && kill -CONT {brick}"));
    field.start(2);
    field.until("it has ended", SETTLE, |field| {
        let status = field.gluster(1, &format!("{leaving} status")).out;
        assert!(!status.contains("failed"), "{status}");
        status.contains("completed")
    });
    assert_eq!(node.sh("find /srv/b/v -maxdepth 1 -name 'f*' ! -perm 1000").out, "");
    assert_eq!(field.client.sh("cat /mnt/m/f* | wc -l").out, "60\n");
}
