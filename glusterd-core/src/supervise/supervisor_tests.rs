use super::*;
use crate::host::fake::{FakeHost, Faults};
use crate::host::{BrickFs, Command, SnapshotDriver};
use crate::host::{MarkBrick, OperatorEvent, PrepareBrick, ServiceName, Signal};
use crate::model::{Brick, BrickMount, Counts, Status};
use crate::supervise::brick_retry::REPLACED_MAX;
use crate::supervise::sample::{FakeProcessClient, name, view, volume, with_global};

/// A machine, a pool, a supervisor.
struct SupervisedNode {
    host: Arc<FakeHost>,
    client: Arc<FakeProcessClient>,
    ports: Ports,
    supervisor: Arc<Supervisor>,
    view: View,
}

impl SupervisedNode {
    /// Volumes of this node alone; their directories are bricks already, their volfiles written.
    async fn new(volumes: Vec<Volume>) -> SupervisedNode {
        let host = Arc::new(FakeHost::new(3));
        for volume in &volumes {
            prepare(&host, volume).await;
        }
        SupervisedNode::on(host, view(volumes))
    }

    fn on(host: Arc<FakeHost>, view: View) -> SupervisedNode {
        let client = Arc::new(FakeProcessClient::new(host.clone()));
        let ports = Ports::default();
        let settings = LaunchSettings { ports: 50000..=50009, ..LaunchSettings::default() };
        let supervisor = Supervisor::new(host.clone(), client.clone(), ports.clone(), settings);
        SupervisedNode { host, client, ports, supervisor, view }
    }

    /// A new daemon on the same machine.
    fn restart(self) -> SupervisedNode {
        SupervisedNode::on(self.host.clone(), self.view.clone())
    }

    fn change(&mut self, text: &str, change: impl FnOnce(&mut Volume)) {
        let volume = Arc::make_mut(&mut self.view.volumes).get_mut(&name(text)).unwrap();
        change(Arc::make_mut(volume));
    }

    async fn converge(&self) -> Vec<String> {
        let failures = self.supervisor.converge(Arc::new(self.view.clone()), &[]).await;
        failures.into_iter().map(|failure| failure.text).collect()
    }

    /// `v:/a` for bricks and names of services, of what runs.
    fn running(&self) -> Vec<String> {
        let bricks = self.supervisor.bricks.lock();
        let up = bricks.iter().filter(|(_, record)| record.state.running().is_some());
        let mut rows: Vec<String> =
            up.map(|(brick, _)| format!("{}:{}", brick.volume, brick.path)).collect();
        drop(bricks);
        for volume in self.view.volumes.values() {
            let services = self.supervisor.services(volume).into_iter();
            let up = services.filter(|(_, process)| process.is_some());
            rows.extend(up.map(|(kind, _)| format!("{}:{}", volume.name, kind.name)));
        }
        rows
    }

    fn pid(&self, text: &str, path: &str) -> i32 {
        self.supervisor.brick(&name(text), path).unwrap().pid
    }

    /// Waits for the watcher to act on what the test did to a process.
    async fn until(&self, done: impl Fn(&SupervisedNode) -> bool) {
        let mut changes = self.supervisor.changes();
        let wait = async {
            while !done(self) {
                changes.changed().await.unwrap();
            }
        };
        tokio::time::timeout(Duration::from_secs(10), wait).await.expect("it happens");
    }
}

async fn prepare(host: &FakeHost, volume: &Volume) {
    for brick in &volume.bricks {
        let (host_name, path) = (brick.host.clone(), brick.path.clone());
        let ask = PrepareBrick {
            volume: volume.name.to_string(),
            host: host_name.clone(),
            path: path.clone(),
            force: true,
            ignore_partition: false,
            refuses_root_device: false,
            by_mount_table: false,
        };
        host.check_brick(&ask).await.unwrap();
        let mark = MarkBrick { volume_id: volume.id.0, host: host_name, path, force: true };
        host.mark_brick(&mark).await.unwrap();
    }
    let text = b"volume x\nend-volume\n";
    for file in ["quotad/quotad.vol", "bitd/bitd-server.vol", "scrub/scrub-server.vol"] {
        host.write(&format!("{}/{file}", host.dirs().work), text).await.unwrap();
    }
    host.write(&host.dirs().shd_volfile(&volume.name), text).await.unwrap();
}

#[tokio::test]
async fn a_life() {
    let mut node = SupervisedNode::new(vec![volume("v", &["/bricks/a", "/bricks/b"])]).await;
    assert_eq!(node.converge().await, [""; 0]);
    let all = ["v:/bricks/a", "v:/bricks/b", "v:glustershd"];
    assert_eq!(node.running(), all);
    let first = node.supervisor.brick(&name("v"), "/bricks/a").unwrap();
    assert_eq!(node.ports.port_of("/bricks/a"), Some(first.port));
    assert!(node.ports.carries("/bricks/a", first.port));

    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(node.supervisor.brick(&name("v"), "/bricks/a"), Some(first));
    assert_eq!(node.host.launched().len(), 3);

    node.change("v", |v| v.status = Status::Stopped);
    assert_eq!(node.converge().await, [""; 0]);
    assert!(node.running().is_empty() && node.host.processes().is_empty());
    assert!(!node.host.has_file("/var/run/gluster/vols/v/h-bricks-a.pid"));
    assert_eq!(node.ports.rows(), []);

    node.change("v", |v| (v.status, v.start_epoch) = (Status::Started, 2));
    node.converge().await;
    assert_eq!(node.running(), all);

    Arc::make_mut(&mut node.view.volumes).clear();
    assert_eq!(node.converge().await, [""; 0]);
    assert!(node.host.processes().is_empty());
    assert!(node.supervisor.bricks.lock().is_empty());
}

#[tokio::test]
async fn a_brick_that_dies_stays_dead_until_a_forced_start() {
    let mut node = SupervisedNode::new(vec![volume("v", &["/bricks/a"])]).await;
    node.converge().await;
    node.host.kill(node.pid("v", "/bricks/a"));
    node.until(|node| node.running().is_empty()).await;
    assert_eq!(node.ports.rows(), []);
    node.change("v", |v| v.version = 2);
    node.converge().await;
    assert!(node.running().is_empty(), "nothing is respawned");
    node.change("v", |v| v.start_epoch = 2);
    node.converge().await;
    assert_eq!(node.running(), ["v:/bricks/a"]);
}

/// No other task of the test runs between the two last lines.
#[tokio::test]
async fn a_dead_brick_does_not_pass_for_running_before_its_end_is_noted() {
    let node = SupervisedNode::new(vec![volume("v", &["/bricks/a"])]).await;
    node.converge().await;
    node.host.kill(node.pid("v", "/bricks/a"));
    assert_eq!(node.supervisor.brick(&name("v"), "/bricks/a"), None);
}

/// A brick whose disk is not there yet when the daemon starts.
#[tokio::test(start_paused = true)]
async fn a_brick_that_has_not_come_up_is_tried_again() {
    let node = SupervisedNode::new(vec![volume("v", &["/bricks/a"])]).await;
    node.host.set_faults(Faults { next_exits: [1, 1].into(), ..Faults::default() });
    assert_eq!(node.converge().await.len(), 1);
    assert_eq!(node.converge().await, [""; 0], "it is no failure of the next change");
    let retry = async |after_s: u64| {
        tokio::time::sleep(Duration::from_secs(after_s)).await;
        node.supervisor.retry_bricks(|| Arc::new(node.view.clone())).await;
        (node.host.launched().len(), node.running().len())
    };
    assert_eq!(retry(4).await, (1, 0));
    assert_eq!(retry(1).await, (2, 0));
    assert_eq!(retry(9).await, (2, 0));
    assert_eq!(retry(1).await, (3, 1));
    let events = node.host.events();
    let failed = events.iter().filter(|event| matches!(event, OperatorEvent::BrickStartFailed(..)));
    assert_eq!(failed.count(), 1);

    node.host.kill(node.pid("v", "/bricks/a"));
    node.until(|node| node.running().is_empty()).await;
    assert_eq!(retry(3600).await, (3, 0), "it ran");
}

#[tokio::test]
async fn a_new_daemon_keeps_bricks_and_replaces_services() {
    let node = SupervisedNode::new(vec![volume("v", &["/bricks/a", "/bricks/b"])]).await;
    node.converge().await;
    let brick = node.supervisor.brick(&name("v"), "/bricks/a").unwrap();
    let dead = node.pid("v", "/bricks/b");
    let shd = node.supervisor.service("glustershd", &name("v")).unwrap();
    node.host.kill(dead);

    let node = node.restart();
    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(node.supervisor.brick(&name("v"), "/bricks/a"), Some(brick.clone()));
    assert_eq!(node.ports.port_of("/bricks/a"), Some(brick.port));
    assert_ne!(node.pid("v", "/bricks/b"), dead);
    assert_ne!(node.supervisor.service("glustershd", &name("v")).unwrap().pid, shd.pid);
    assert_eq!(node.host.processes().len(), 3);
}

/// In the way of the first two is one that a daemon was starting when it was killed.
#[tokio::test(start_paused = true)]
async fn a_self_heal_daemon_that_ends_at_once_is_started_again() {
    let node = SupervisedNode::new(vec![volume("v", &["/bricks/a", "/bricks/b"])]).await;
    let next_exits = [0, 0, 1, 1].into();
    node.host.set_faults(Faults { next_exits, ..Faults::default() });
    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(node.running(), ["v:/bricks/a", "v:/bricks/b", "v:glustershd"]);
}

/// What runs once the services have been looked at for a minute, as `tasks::repairs` does.
async fn running_after_repairs(node: &SupervisedNode) -> Vec<String> {
    for _ in 0..30 {
        tokio::time::sleep(Duration::from_secs(2)).await;
        node.supervisor.restart_services(&Arc::new(node.view.clone())).await;
    }
    node.running()
}

#[tokio::test(start_paused = true)]
async fn services_that_did_not_start_are_tried_again_and_one_that_was_killed_is_not() {
    let mut node = SupervisedNode::new(vec![volume("v", &["/bricks/a", "/bricks/b"])]).await;
    node.converge().await;
    node.host.kill(node.supervisor.service("glustershd", &name("v")).unwrap().pid);
    node.until(|node| node.running().len() == 2).await;
    assert_eq!(running_after_repairs(&node).await.len(), 2, "somebody has ended it");

    node.change("v", |v| v.options.set("features.uss", "on"));
    node.change("v", |v| v.version += 1);
    node.host.write("/var/lib/glusterd/vols/v/v-snapd.vol", b"volume v").await.unwrap();
    node.host.set_faults(Faults { launch_fails_percent: 100, ..Faults::default() });
    assert_eq!(node.converge().await.len(), 2);
    assert_eq!(node.converge().await, [""; 0], "other commands do not fail for it");
    let (launched, told) = (node.host.launched().len(), node.host.events().len());
    assert_eq!(running_after_repairs(&node).await.len(), 2);
    assert!((4..=12).contains(&(node.host.launched().len() - launched)), "the pauses grow");
    assert_eq!(node.host.events().len(), told, "operators have heard of it once");
    node.host.set_faults(Faults::default());
    let running = running_after_repairs(&node).await;
    assert!(
        ["v:glustershd", "v:snapd"].iter().all(|it| running.contains(&it.to_string())),
        "{running:?}"
    );
}

/// As on a full disk. The daemon makes the volfile for whoever asks then, and writes under a limit wait for this service.
#[tokio::test(start_paused = true)]
async fn a_service_starts_though_its_volfile_was_not_written() {
    let mut node = SupervisedNode::new(vec![volume("v", &["/bricks/a"])]).await;
    node.converge().await;
    node.host.unlink("/var/lib/glusterd/quotad/quotad.vol").await.unwrap();
    node.change("v", |v| v.options.set("features.quota", "on"));
    node.converge().await;
    assert_eq!(running_after_repairs(&node).await, ["v:/bricks/a", "v:quotad"]);

    let running = node.host.processes();
    let mirror = crate::mirror::Mirror::new("/var/lib/glusterd", None);
    let target = crate::volgen::lookup(&node.view.volumes, "gluster/quotad", true).unwrap();
    let text = mirror.generated(&node.view, &target).unwrap();
    node.host.write("/var/lib/glusterd/quotad/quotad.vol", text.as_bytes()).await.unwrap();
    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(node.host.processes(), running, "it is not replaced when the file is there");
}

/// A proxy cannot load another graph, since its own port is taken.
#[tokio::test(start_paused = true)]
async fn a_new_daemon_replaces_a_proxy_that_was_started_with_another_graph() {
    let mut node = SupervisedNode::new(vec![volume("v", &["/bricks/a"])]).await;
    node.change("v", |v| v.options.set("config.gfproxyd", "on"));
    let mut pids = Vec::new();
    for text in ["volume v", "volume v\noption a b", "volume v\nvolume v-shard"] {
        node.host.write("/var/lib/glusterd/vols/v/v.gfproxyd.vol", text.as_bytes()).await.unwrap();
        node = node.restart();
        assert_eq!(node.converge().await, [""; 0]);
        pids.push(node.supervisor.service("gfproxyd", &name("v")).unwrap().pid);
        assert_eq!(node.host.processes().len(), 2);
    }
    assert!(pids[0] == pids[1] && pids[1] != pids[2], "{pids:?}");
}

/// It would write to bricks that the volume has given up, for all its clients.
#[tokio::test(start_paused = true)]
async fn no_proxy_starts_while_a_member_knows_other_bricks() {
    use crate::supervise::{MemberVolumes, VolumeBricks, sample};
    let mut node = SupervisedNode::new(vec![volume("v", &["/bricks/a"])]).await;
    node.change("v", |v| v.options.set("config.gfproxyd", "on"));
    node.host.write("/var/lib/glusterd/vols/v/v.gfproxyd.vol", b"volume v").await.unwrap();
    let later = Volume { version: 99, ..volume("v", &["/bricks/a", "/bricks/b"]) };
    let told = MemberVolumes { name: "node2".to_owned(), volumes: vec![VolumeBricks::of(&later)] };
    node.supervisor.newer_volumes.set([(sample::OTHER, told)].into());
    let failures = node.converge().await.concat();
    assert_eq!(node.supervisor.service("gfproxyd", &name("v")), None);
    assert!(failures.contains("node2 has a later version of v"), "{failures}");

    node.supervisor.newer_volumes.set([].into());
    running_after_repairs(&node).await;
    assert!(node.supervisor.service("gfproxyd", &name("v")).is_some());
}

#[tokio::test(start_paused = true)]
async fn a_volume_that_the_self_heal_daemon_did_not_take_is_offered_again() {
    let volumes =
        ["v", "w"].map(|it| volume(it, &[&format!("/bricks/{it}1"), &format!("/bricks/{it}2")]));
    let node = SupervisedNode::new(volumes.into()).await;
    *node.client.answer.lock() = -1;
    assert!(!node.converge().await.is_empty());
    *node.client.answer.lock() = 0;
    assert!(running_after_repairs(&node).await.contains(&"w:glustershd".to_owned()));
}

/// Stopped from another node while this daemon was away.
#[tokio::test]
async fn a_new_daemon_ends_what_should_not_run() {
    let mut node = SupervisedNode::new(vec![volume("v", &["/bricks/a", "/bricks/b"])]).await;
    node.change("v", |v| v.options.set("features.quota", "on"));
    node.converge().await;
    assert_eq!(node.host.processes().len(), 4);
    node.change("v", |v| v.status = Status::Stopped);
    let node = node.restart();
    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(node.host.processes(), []);
}

#[tokio::test]
async fn a_taken_port_is_not_the_end() {
    let node = SupervisedNode::new(vec![volume("v", &["/bricks/a"])]).await;
    let taken = nix::libc::EADDRINUSE;
    let next_exits = [taken, taken, 0].into();
    node.host.set_faults(Faults { next_exits, ..Faults::default() });
    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(node.running(), ["v:/bricks/a"]);
}

#[tokio::test]
async fn no_port_left_is_said() {
    let node = SupervisedNode::new(vec![volume("v", &["/bricks/a"])]).await;
    for port in 50000..=50009 {
        node.host.occupy_port(port);
    }
    let failures = node.converge().await;
    assert_eq!(failures, ["All the ports in the range are exhausted, can't start brick"]);
}

#[tokio::test]
async fn a_brick_that_does_not_start_is_reported_once() {
    let node = SupervisedNode::new(vec![volume("v", &["/bricks/a"])]).await;
    node.host.set_faults(Faults { next_exits: [1].into(), ..Faults::default() });
    assert_eq!(node.converge().await, ["/usr/sbin/glusterfsd ended with status 1"]);
    assert_eq!(node.converge().await, [""; 0]);
    assert!(node.running().is_empty());
}

#[tokio::test]
async fn a_foreign_directory_is_no_brick() {
    let mut node = SupervisedNode::new(vec![volume("v", &["/bricks/a"])]).await;
    node.change("v", |v| v.id = crate::model::VolumeId(uuid::Uuid::from_u128(5)));
    let failures = node.converge().await;
    assert!(failures[0].starts_with("Mismatching trusted.glusterfs.volume-id"), "{failures:?}");
    assert_eq!(node.host.launched(), []);
}

#[tokio::test(start_paused = true)]
async fn a_brick_that_ignores_term_is_killed_in_the_end() {
    let mut node = SupervisedNode::new(vec![volume("v", &["/bricks/a"])]).await;
    node.converge().await;
    let pid = node.pid("v", "/bricks/a");
    node.host.set_faults(Faults { ignores_term: true, ..Faults::default() });
    node.change("v", |v| v.status = Status::Stopped);
    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(node.host.signals(), [(pid, Signal::Term), (pid, Signal::Kill)]);
}

#[tokio::test]
async fn an_orderly_end_takes_the_pid_file_along() {
    let node = SupervisedNode::new(vec![volume("v", &["/bricks/a"])]).await;
    node.converge().await;
    let port = node.supervisor.brick(&name("v"), "/bricks/a").unwrap().port;
    tokio::task::yield_now().await;
    node.ports.sign_out("/bricks/a", port);
    let pid_file = "/var/run/gluster/vols/v/h-bricks-a.pid";
    node.until(|node| node.running().is_empty() && !node.host.has_file(pid_file)).await;
}

#[tokio::test(start_paused = true)]
async fn multiplexed_bricks_share_a_process_until_the_last() {
    let mut node = SupervisedNode::new(vec![
        volume("v", &["/bricks/a", "/bricks/b"]),
        volume("w", &["/bricks/c"]),
    ])
    .await;
    node.view = with_global(node.view, "cluster.brick-multiplex", "on");
    assert_eq!(node.converge().await, [""; 0]);
    let pid = node.pid("v", "/bricks/a");
    assert_eq!((node.pid("v", "/bricks/b"), node.pid("w", "/bricks/c")), (pid, pid));
    assert!(node.host.has_file("/var/run/gluster/vols/w/h-bricks-c.pid"));
    let attached = |path: &str| (BrickProc::ATTACH, format!("/var/lib/glusterd/vols/{path}.vol"));
    let mut calls = node.client.calls();
    calls.sort_by(|a, b| a.1.cmp(&b.1));
    assert_eq!(calls, [attached("v/v.h.bricks-b"), attached("w/w.h.bricks-c")]);

    node.change("v", |v| v.status = Status::Stopped);
    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(node.running(), ["w:/bricks/c"]);
    let mut ended: Vec<String> = node.client.calls().into_iter().map(|(_, name)| name).collect();
    ended.sort();
    assert_eq!(ended, ["/bricks/a", "/bricks/b"]);
    node.change("w", |w| w.status = Status::Stopped);
    node.converge().await;
    assert_eq!(node.host.processes(), []);
}

/// A volfile that was handed out a moment ago has to reach the process while that still has the brick.
#[tokio::test(start_paused = true)]
async fn a_shared_process_gets_no_volfile_of_a_brick_for_a_while_before_that_leaves() {
    let volumes = vec![volume("v", &["/bricks/a"]), volume("w", &["/bricks/c"])];
    let mut node = SupervisedNode::new(volumes).await;
    node.view = with_global(node.view, "cluster.brick-multiplex", "on");
    assert_eq!(node.converge().await, [""; 0]);
    let (pid, host) = (node.pid("v", "/bricks/a"), node.host.clone());
    let v = volume("v", &["/bricks/a"]);
    let refused = async || crate::supervise::former_processes(&*host, &v, &v.bricks[0]).await;
    assert!(refused().await.is_empty());
    node.client.calls();

    node.change("v", |v| v.status = Status::Stopped);
    let meanwhile = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        assert_eq!(node.client.calls(), []);
        assert!(host.has_file("/var/run/gluster/vols/v/h-bricks-a.pid"));
        assert_eq!(refused().await, [pid].into());
    };
    assert_eq!(tokio::join!(node.converge(), meanwhile).0, [""; 0]);
    assert_eq!(node.client.calls(), [(BrickProc::TERMINATE, "/bricks/a".to_owned())]);

    node.change("v", |v| (v.status, v.start_epoch) = (Status::Started, 2));
    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(node.pid("v", "/bricks/a"), pid);
    assert!(refused().await.is_empty());
}

#[tokio::test]
async fn a_brick_joins_no_process_that_calls_the_nodes_former_name() {
    let volumes = vec![volume("v", &["/bricks/a"]), volume("w", &["/bricks/c"])];
    let mut node = SupervisedNode::new(volumes).await;
    node.view = with_global(node.view, "cluster.brick-multiplex", "on");
    assert_eq!(node.converge().await, [""; 0]);
    let former = node.pid("v", "/bricks/a");
    for text in ["v", "w"] {
        node.change(text, |it| it.bricks[0].host = "new".into());
        prepare(&node.host, node.view.volume(text).unwrap()).await;
    }
    for text in ["v", "w"] {
        for status in [Status::Stopped, Status::Started] {
            node.change(text, |it| (it.status, it.start_epoch) = (status, it.start_epoch + 1));
            assert_eq!(node.converge().await, [""; 0]);
        }
    }
    assert_ne!(node.pid("v", "/bricks/a"), former);
    assert_eq!(node.pid("v", "/bricks/a"), node.pid("w", "/bricks/c"));
}

/// The next daemon stops one volume, or finds a brick gone, before it has adopted the other bricks of the process.
#[tokio::test]
async fn a_shared_process_is_not_ended_for_one_volume() {
    let changes: [fn(&mut Volume); 2] = [|v| v.status = Status::Stopped, |v| v.bricks.clear()];
    for (is_adopted, change) in [true, false].into_iter().zip(changes) {
        let mut node = SupervisedNode::new(vec![volume("v", &["/bricks/a"])]).await;
        node.view = with_global(node.view, "cluster.brick-multiplex", "on");
        node.converge().await;
        let w = volume("w", &["/bricks/c"]);
        prepare(&node.host, &w).await;
        Arc::make_mut(&mut node.view.volumes).insert(name("w"), Arc::new(w));
        node.converge().await;
        let pid = node.pid("w", "/bricks/c");
        assert_eq!(node.pid("v", "/bricks/a"), pid);

        let (mut node, only) = (node.restart(), [name("v")]);
        if is_adopted {
            node.supervisor.converge(Arc::new(node.view.clone()), &only).await;
            assert_eq!(node.pid("v", "/bricks/a"), pid);
        }
        node.change("v", change);
        node.view.freshness = Freshness::Current;
        node.supervisor.converge(Arc::new(node.view.clone()), &only).await;
        assert!(node.host.processes().iter().any(|process| process.pid == pid), "{is_adopted}");
        assert!(node.client.calls().contains(&(BrickProc::TERMINATE, "/bricks/a".to_owned())));
    }
}

#[tokio::test]
async fn one_dead_process_takes_all_its_bricks() {
    let mut node = SupervisedNode::new(vec![volume("v", &["/bricks/a", "/bricks/b"])]).await;
    node.view = with_global(node.view, "cluster.brick-multiplex", "on");
    node.converge().await;
    node.host.kill(node.pid("v", "/bricks/a"));
    node.until(|node| node.running() == ["v:glustershd"]).await;
}

#[tokio::test]
async fn a_failed_attach_gets_a_process_of_its_own() {
    let mut node =
        SupervisedNode::new(vec![volume("v", &["/bricks/a"]), volume("w", &["/bricks/c"])]).await;
    node.view = with_global(node.view, "cluster.brick-multiplex", "on");
    *node.client.answer.lock() = -1;
    assert_eq!(node.converge().await, [""; 0]);
    assert_ne!(node.pid("v", "/bricks/a"), node.pid("w", "/bricks/c"));
}

#[tokio::test]
async fn the_self_heal_daemon_takes_volumes_up_and_lets_them_go() {
    let mut node = SupervisedNode::new(vec![
        volume("v", &["/bricks/a", "/bricks/b"]),
        volume("w", &["/bricks/c", "/bricks/d"]),
    ])
    .await;
    assert_eq!(node.converge().await, [""; 0]);
    let shd =
        |node: &SupervisedNode, text: &str| node.supervisor.service("glustershd", &name(text));
    assert!(shd(&node, "v").is_some() && shd(&node, "v") == shd(&node, "w"));
    assert_eq!(node.client.calls(), [(BrickProc::SVC_ATTACH, "shd/w".to_owned())]);

    node.change("v", |v| v.status = Status::Stopped);
    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(node.client.calls(), [(BrickProc::SVC_DETACH, "shd/v".to_owned())]);
    assert!(shd(&node, "v").is_none() && shd(&node, "w").is_some());
    assert!(!node.host.has_file("/var/run/gluster/shd/v/v-shd.pid"));

    // Dead stays dead, until one of its volumes changes.
    node.host.kill(shd(&node, "w").unwrap().pid);
    node.until(|node| shd(node, "w").is_none()).await;
    node.converge().await;
    assert!(shd(&node, "w").is_none());
    node.change("w", |w| w.start_epoch = 2);
    node.converge().await;
    assert!(shd(&node, "w").is_some());
}

/// The process can crash if a worker still follows the changelog of the brick that leaves.
#[tokio::test(start_paused = true)]
async fn workers_end_before_a_loss_of_quorum_takes_their_brick_from_a_shared_process() {
    for is_multiplexed in [true, false] {
        let mut replicated = volume("v", &["/bricks/a"]);
        replicated.options.set("cluster.server-quorum-type", "server");
        let state = crate::model::ReplicationState::Started;
        let session = super::super::sample::session("node3::sv");
        replicated.sessions.push(crate::model::ReplicationSession { state, ..session });
        let mut node = SupervisedNode::new(vec![replicated, volume("w", &["/bricks/b"])]).await;
        let switch = if is_multiplexed { "on" } else { "off" };
        node.view = with_global(node.view.clone(), "cluster.brick-multiplex", switch);
        node.view.freshness = Freshness::Current;
        assert_eq!(node.converge().await, [""; 0]);
        let monitor = |node: &SupervisedNode| {
            node.host.processes().into_iter().find(|it| it.has("--monitor")).map(|it| it.pid)
        };
        let first = monitor(&node).unwrap();

        node.view = super::super::sample::with_other(node.view.clone());
        node.client.calls();
        let at_the_stop = async {
            while is_multiplexed
                && node.client.calls().iter().all(|it| it.0 != BrickProc::TERMINATE)
            {
                let is_leaving = node.supervisor.brick(&name("v"), "/bricks/a").is_none();
                assert!(!is_leaving || monitor(&node).is_none());
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        assert_eq!(tokio::join!(node.converge(), at_the_stop).0, [""; 0]);
        assert_eq!(node.running(), ["w:/bricks/b"]);
        // The session is still started, and its workers go on when the brick is back.
        assert_eq!(monitor(&node).unwrap() != first, is_multiplexed);
    }
}

#[tokio::test]
async fn services_follow_their_options() {
    let mut node = SupervisedNode::new(vec![volume("v", &["/bricks/a"])]).await;
    node.change("v", |v| {
        v.options.set("features.quota", "on");
        v.options.set("features.bitrot", "on");
    });
    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(node.running(), ["v:/bricks/a", "v:quotad", "v:bitd", "v:scrub"]);
    let quotad = node.supervisor.service("quotad", &name("v")).unwrap();
    // A volfile in another shape: the daemon is replaced.
    let volfile = "/var/lib/glusterd/quotad/quotad.vol";
    node.host.write(volfile, b"volume y\nend-volume\n").await.unwrap();
    node.converge().await;
    assert_ne!(node.supervisor.service("quotad", &name("v")).unwrap().pid, quotad.pid);
    node.change("v", |v| {
        v.options.remove("features.quota");
    });
    node.converge().await;
    assert_eq!(node.running(), ["v:/bricks/a", "v:bitd", "v:scrub"]);
    assert!(!node.host.has_file("/var/run/gluster/quotad/quotad.pid"));
}

#[tokio::test]
async fn processes_of_a_volume_deleted_meanwhile_end() {
    let mut node =
        SupervisedNode::new(vec![volume("v", &["/bricks/a"]), volume("w", &["/bricks/b"])]).await;
    node.converge().await;
    Arc::make_mut(&mut node.view.volumes).remove("v");
    let mut node = node.restart();
    node.converge().await;
    assert_eq!(node.host.processes().len(), 2, "a stale view proves nothing");
    let gone = volume("v", &[]);
    let marker = node.view.deleted.with([(gone.id, &gone.name)].into_iter());
    node.view.deleted.read(&marker);
    node.view.freshness = Freshness::Current;
    node.converge().await;
    assert_eq!(node.running(), ["w:/bricks/b"]);
    assert_eq!(node.host.processes().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_task_has_a_process_until_it_is_over() {
    use crate::model::{DefragStatus, Task, TaskKind};
    let mut node = SupervisedNode::new(vec![volume("v", &["/bricks/a"])]).await;
    let id = Uuid::from_u128(1);
    let status = DefragStatus::Started;
    let kind = TaskKind::Rebalance;
    let task = Task { id, kind, command: 1, commit_hash: 1, status, bricks: vec![], over: false };
    node.change("v", |v| v.task = Some(task));
    node.converge().await;
    assert_eq!(node.supervisor.rebalance(&name("v")), None, "the files may have former bricks");
    node.view.freshness = Freshness::Current;
    assert_eq!(node.converge().await, [""; 0]);
    let rebalance = |node: &SupervisedNode| node.supervisor.rebalance(&name("v")).unwrap();
    let first = rebalance(&node).process.unwrap();

    // A new daemon finds it; one that is through is not started again.
    let node = node.restart();
    node.converge().await;
    assert_eq!(rebalance(&node).process, Some(first.clone()));
    node.host.kill(first.pid);
    node.until(|node| rebalance(node).process.is_none()).await;
    node.converge().await;
    let gone = |adopted| ObservedRebalance {
        task: id,
        process: None,
        launching: false,
        adopted,
        has_not_started: false,
    };
    assert_eq!(rebalance(&node), gone(true));

    // Of the first process is known what it said; the next one counts from zero.
    let counted = async |node: &SupervisedNode, files: Option<u64>| {
        let said = files.map(|files| Counts { files, ..Counts::default() });
        node.supervisor.count(node.view.me, &name("v"), id, said).await.files
    };
    assert_eq!(counted(&node, Some(189)).await, 189);
    let node = node.restart();
    node.converge().await;
    assert_eq!(counted(&node, None).await, 189);
    let former = uuid::Uuid::new_v4();
    assert_eq!(node.supervisor.count(node.view.me, &name("v"), former, None).await.files, 0);
    assert_eq!(counted(&node, Some(2)).await, 191, "a look at another task has changed nothing");
    let again = rebalance(&node).process.unwrap();
    let mut node = node.restart();
    node.converge().await;
    assert_eq!(counted(&node, Some(5)).await, 194);
    node.host.kill(again.pid);
    node.until(|node| rebalance(node).process.is_none()).await;
    assert_eq!(rebalance(&node), gone(true));

    // What it said went to the old daemon: once more.
    node.supervisor.resume_rebalance(&Arc::new(node.view.clone()), &name("v")).await.unwrap();
    node.host.kill(rebalance(&node).process.unwrap().pid);
    node.until(|node| rebalance(node).process.is_none()).await;
    assert_eq!(rebalance(&node), gone(false));

    node.change("v", |v| v.task.as_mut().unwrap().id = Uuid::from_u128(2));
    node.converge().await;
    assert!(rebalance(&node).process.is_some());
    node.change("v", |v| v.task.as_mut().unwrap().status = DefragStatus::Stopped);
    let told = |node: &SupervisedNode| {
        let calls = node.client.calls();
        calls.iter().filter(|call| **call == (BrickProc::XLATOR_DEFRAG, "v-dht".to_owned())).count()
    };
    for times in [1, 0] {
        assert_eq!(node.converge().await, [""; 0]);
        assert_eq!(told(&node), times, "told once, and left to finish the file it moves");
    }
    node.change("v", |v| v.status = Status::Stopped);
    Arc::make_mut(&mut node.view.volumes).remove("v");
    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(node.host.processes(), [], "nothing outlives the volume");
}

/// As `reset-brick start` does; a daemon that starts brings it back, as in stock.
#[tokio::test(start_paused = true)]
async fn a_retired_brick_waits_for_its_reset() {
    let mut node = SupervisedNode::new(vec![volume("v", &["/bricks/a", "/bricks/b"])]).await;
    node.converge().await;
    node.supervisor.retire_brick(&node.view, &name("v"), "/bricks/a").await.unwrap();
    node.converge().await;
    assert_eq!(node.running(), ["v:/bricks/b", "v:glustershd"]);
    node.change("v", |v| v.bricks[0].resets += 1);
    node.converge().await;
    assert_eq!(node.running(), ["v:/bricks/a", "v:/bricks/b", "v:glustershd"]);
}

/// As `replace-brick` does, whose change may come to nothing.
#[tokio::test(start_paused = true)]
async fn a_suspended_brick_comes_back_unless_another_takes_its_place() {
    let node = SupervisedNode::new(vec![volume("v", &["/bricks/a", "/bricks/b"])]).await;
    node.converge().await;
    let suspend = async || {
        node.supervisor.suspend_brick(&node.view, &name("v"), "/bricks/a").await.unwrap();
        node.supervisor.retry_bricks(|| Arc::new(node.view.clone())).await;
        node.converge().await;
        assert_eq!(node.running(), ["v:/bricks/b", "v:glustershd"]);
    };
    let all = ["v:/bricks/a", "v:/bricks/b", "v:glustershd"];
    suspend().await;
    node.supervisor.resume_brick(&name("v"), "/bricks/a").await;
    node.supervisor.retry_bricks(|| Arc::new(node.view.clone())).await;
    assert_eq!(node.running(), all);

    suspend().await;
    tokio::time::sleep(REPLACED_MAX).await;
    assert!(node.supervisor.has_suspended_bricks());
    node.supervisor.postpone_suspended_bricks();
    node.supervisor.retry_bricks(|| Arc::new(node.view.clone())).await;
    assert_eq!(node.running(), all[1..], "the coordination service is away");
    tokio::time::sleep(REPLACED_MAX).await;
    node.supervisor.retry_bricks(|| Arc::new(node.view.clone())).await;
    assert_eq!(node.running(), all, "nobody said what became of the change");

    node.supervisor.retire_brick(&node.view, &name("v"), "/bricks/a").await.unwrap();
    suspend().await;
    node.supervisor.resume_brick(&name("v"), "/bricks/a").await;
    node.supervisor.retry_bricks(|| Arc::new(node.view.clone())).await;
    assert_eq!(node.running(), all[1..], "an administrator has stopped it");
}

/// The brick would start again by itself before the command has heard of its stop.
#[tokio::test(start_paused = true)]
async fn a_suspension_is_answered_while_the_start_of_the_bitrot_daemon_waits() {
    let mut node = SupervisedNode::new(vec![volume("v", &["/bricks/a", "/bricks/b"])]).await;
    Arc::make_mut(&mut node.view.global).options.set("cluster.brick-multiplex", "on");
    node.change("v", |v| v.options.set("features.bitrot", "on"));
    node.converge().await;
    node.host.set_faults(Faults { ignores_term: true, ..Faults::default() });
    let has_bitrot_daemon = || node.running().iter().any(|it| it == "v:bitd");
    let suspend = async {
        let v = name("v");
        let suspend = node.supervisor.suspend_brick(&node.view, &v, "/bricks/a");
        tokio::time::timeout(REPLACED_MAX / 2, suspend).await.unwrap().unwrap();
        assert!(!has_bitrot_daemon());
    };
    let other_service = async {
        tokio::time::sleep(Duration::from_millis(10)).await;
        node.supervisor.serving.alone(tokio::time::sleep(2 * REPLACED_MAX)).await;
    };
    tokio::join!(suspend, other_service);
    tokio::time::sleep(REPLACED_MAX).await;
    assert!(has_bitrot_daemon());
}

/// The command's time runs out while a brick is slow to end.
#[tokio::test(start_paused = true)]
async fn a_stop_that_nobody_waits_for_is_finished_and_can_be_taken_back() {
    let node = SupervisedNode::new(vec![volume("v", &["/bricks/a"])]).await;
    node.converge().await;
    let (all, v, patience) = (node.running(), name("v"), Duration::from_millis(10));
    node.host.set_faults(Faults { ignores_term: true, ..Faults::default() });
    let suspend = node.supervisor.suspend_brick(&node.view, &v, "/bricks/a");
    assert!(tokio::time::timeout(patience, suspend).await.is_err());
    let resume = async { node.supervisor.resume_brick(&v, "/bricks/a").await };
    let _given_up = tokio::time::timeout(patience, resume).await;
    tokio::time::sleep(REPLACED_MAX / 2).await;
    assert_eq!(node.supervisor.retry_bricks(|| Arc::new(node.view.clone())).await, [name("v")]);
    assert_eq!(node.running(), all);

    let retire = node.supervisor.retire_brick(&node.view, &v, "/bricks/a");
    assert!(tokio::time::timeout(patience, retire).await.is_err());
    tokio::time::sleep(REPLACED_MAX).await;
    assert!(node.supervisor.is_retired("/bricks/a"));
}

/// Whatever fails on the way: a forced start with a healthy machine brings everything up, and a stop
/// leaves nothing behind.
#[tokio::test(start_paused = true)]
async fn faults_leave_nothing_behind() {
    for seed in 0..20 {
        let volumes = vec![
            volume("v", &["/bricks/a", "/bricks/b", "/bricks/c"]),
            volume("w", &["/bricks/d"]),
        ];
        let host = Arc::new(FakeHost::new(seed));
        for volume in &volumes {
            prepare(&host, volume).await;
        }
        let mut node = SupervisedNode::on(host, view(volumes));
        node.host.set_faults(Faults { launch_fails_percent: 40, ..Faults::default() });
        node.converge().await;
        if seed % 2 == 0 {
            node = node.restart();
        }
        node.converge().await;
        node.host.set_faults(Faults::default());
        for text in ["v", "w"] {
            node.change(text, |v| (v.start_epoch, v.version) = (2, 2));
        }
        assert_eq!(node.converge().await, [""; 0], "seed {seed}");
        assert_eq!(node.running().len(), 5, "seed {seed}");
        for text in ["v", "w"] {
            node.change(text, |v| v.status = Status::Stopped);
        }
        assert_eq!(node.converge().await, [""; 0], "seed {seed}");
        assert_eq!(node.host.processes(), [], "seed {seed}");
    }
}

/// A stop is no news: whoever asked for it sends an event for the command.
#[tokio::test]
async fn operators_hear_of_processes_that_come_and_die() {
    let mut volume = volume("v", &["/bricks/a"]);
    volume.options.set("features.quota", "on");
    let mut node = SupervisedNode::new(vec![volume]).await;
    node.converge().await;
    let brick = crate::model::BrickSpec {
        host: node.view.volume("v").unwrap().bricks[0].host.clone(),
        path: "/bricks/a".into(),
    };
    let connected = OperatorEvent::BrickConnected(name("v"), brick.clone());
    let quotad = ServiceName { name: "quotad", volume: None };
    assert_eq!(
        node.host.events(),
        [connected.clone(), OperatorEvent::ServiceConnected(quotad.clone())]
    );
    let quotad_pid = node.supervisor.service("quotad", &name("v")).unwrap().pid;
    node.host.kill(node.pid("v", "/bricks/a"));
    node.until(|node| node.host.events().len() == 3).await;
    node.host.kill(quotad_pid);
    node.until(|node| node.host.events().len() == 4).await;
    let dead = [
        OperatorEvent::BrickDisconnected(name("v"), brick),
        OperatorEvent::ServiceDisconnected(quotad),
    ];
    assert_eq!(node.host.events()[2..], dead);
    node.change("v", |volume| volume.start_epoch += 1);
    node.converge().await;
    assert!(node.host.events()[4..].contains(&connected));
    let told = node.host.events().len();
    node.change("v", |volume| volume.status = Status::Stopped);
    node.converge().await;
    assert_eq!(node.host.events().len(), told);
}

/// A volume that was restored from snapshot `ab`, on a machine whose disk has that; or has it no more, and the
/// brick's folder is one in memory that a forced start has marked.
async fn restored(is_there: bool) -> SupervisedNode {
    let host = Arc::new(FakeHost::new(3));
    let mount = BrickMount {
        driver: "memory".into(),
        device: "ab_0".into(),
        fs_name: "memory".into(),
        options: "rw".into(),
        origin: String::new(),
    };
    if is_there {
        host.snapshots.take(&*host, "/bricks", &mount).await.unwrap();
    }
    let mut restored = volume("v", &["/run/gluster/snaps/ab/brick1/b"]);
    let brick = restored.bricks[0].clone();
    restored.bricks[0] = Brick { mount_dir: "/b".into(), mount: Some(mount), ..brick };
    let mut folder = String::new();
    for part in ["run", "gluster", "snaps", "ab", "brick1"] {
        folder = format!("{folder}/{part}");
        host.fs.mkdir(&folder, 0o755).unwrap();
    }
    prepare(&host, &restored).await;
    SupervisedNode::on(host, view(vec![restored]))
}

#[tokio::test]
async fn a_brick_whose_file_system_is_lost_does_not_start_in_memory() {
    let node = restored(true).await;
    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(node.running(), ["v:/run/gluster/snaps/ab/brick1/b"]);
    let node = restored(false).await;
    let failures = node.converge().await;
    assert!(failures[0].contains(crate::supervise::LOST_DISK), "{failures:?}");
    assert_eq!((node.running(), node.host.launched()), (vec![], vec![]));
}

/// The snapshot was active, and was restored while no daemon ran here.
#[tokio::test]
async fn a_restored_volume_has_no_process_of_the_snapshot_beside_its_own() {
    let node = restored(true).await;
    let path = "/run/gluster/snaps/ab/brick1/b";
    let pid_file = "/var/run/gluster/snaps/s1/ab/h-run-gluster-snaps-ab-brick1-b.pid";
    let old = Command::new("/usr/sbin/glusterfsd");
    let old = old.args(["-p", pid_file, "--brick-name", path]);
    node.host.run(&old, Duration::from_secs(1)).await.unwrap();
    assert_eq!(node.converge().await, [""; 0]);
    let processes = node.host.processes();
    assert_eq!(processes.len(), 1, "{processes:?}");
    assert!(!processes[0].has(pid_file));
}

/// The worker of a deactivated snapshot has waited for its brick to end, and goes on with the view from before the restore.
#[tokio::test]
async fn a_slow_snapshot_does_not_unmount_the_volume_that_was_restored_from_it() {
    let node = restored(true).await;
    let mut snapshot = crate::supervise::sample::snapshot("s1", "v");
    let inactive = Arc::make_mut(&mut snapshot.volume);
    (inactive.status, inactive.bricks) =
        (Status::Stopped, node.view.volumes[&name("v")].bricks.clone());
    let (own_name, mut former) = (inactive.name.clone(), view(vec![]));
    Arc::make_mut(&mut former.snapshots).insert(snapshot.name.clone(), Arc::new(snapshot));

    node.supervisor.set_newest_view(Arc::new(node.view.clone()));
    assert_eq!(node.converge().await, [""; 0]);
    node.supervisor.unmount_bricks(&former, &own_name).await.unwrap();
    assert!(node.host.fs.lstat("/run/gluster/snaps/ab/brick1/b").is_ok());
}

#[tokio::test]
async fn the_first_copies_of_a_volume_are_healed_on_request() {
    let mut node = SupervisedNode::new(vec![volume("v", &["/a"])]).await;
    node.converge().await;
    node.change("v", |single| *single = volume("v", &["/a", "/b"]));
    node.converge().await;
    assert!(node.supervisor.healing.lock()[&name("v")]._requests.is_some());
}

/// With the volumes `v` and `w`, whose bricks share a process.
async fn multiplexed(change: fn(&mut Volume)) -> SupervisedNode {
    let volumes = vec![volume("v", &["/bricks/a"]), volume("w", &["/bricks/c"])];
    let mut node = SupervisedNode::new(volumes).await;
    node.view = with_global(node.view, "cluster.brick-multiplex", "on");
    ["v", "w"].into_iter().for_each(|it| node.change(it, change));
    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(node.pid("v", "/bricks/a"), node.pid("w", "/bricks/c"));
    node.client.calls();
    node
}

#[tokio::test(start_paused = true)]
async fn a_brick_with_bitrot_detection_leaves_while_another_service_hangs() {
    let mut node = multiplexed(|v| v.options.set("features.bitrot", "on")).await;
    node.change("v", |v| v.status = Status::Stopped);
    let hang = node.supervisor.serving.alone(tokio::time::sleep(Duration::from_secs(60)));
    let meanwhile = async {
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(node.client.calls(), [(BrickProc::TERMINATE, "/bricks/a".to_owned())]);
    };
    tokio::join!(biased; hang, node.converge(), meanwhile);
}

/// It would connect to the brick, and the process could crash (`detach_crashes`).
#[tokio::test(start_paused = true)]
async fn no_change_of_another_volume_starts_the_bitrot_daemon_while_a_brick_leaves() {
    let node = multiplexed(|v| v.options.set("features.bitrot", "on")).await;
    let has_bitrot_daemon = || node.running().iter().any(|it| it == "v:bitd");
    let (v, w) = (name("v"), [name("w")]);
    let meanwhile = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        assert!(!has_bitrot_daemon());
        node.supervisor.converge(Arc::new(node.view.clone()), &w).await;
        assert!(node.client.calls().iter().all(|it| it.0 != BrickProc::TERMINATE));
        assert!(!has_bitrot_daemon());
    };
    tokio::join!(node.supervisor.suspend_brick(&node.view, &v, "/bricks/a"), meanwhile).0.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(has_bitrot_daemon());
}

/// Such a brick is recorded as dead until its next try finds it in the process.
#[tokio::test(start_paused = true)]
async fn a_brick_that_was_attached_late_leaves_its_process_with_its_volume() {
    let mut node = multiplexed(|_| ()).await;
    node.host.open_path(node.pid("v", "/bricks/a"), "/bricks/a");
    node.supervisor
        .change_brick(&BrickKey::new(&name("v"), "/bricks/a"), |it| it.state = State::Dead);
    node.change("v", |v| v.bricks.clear());
    assert_eq!(node.converge().await, [""; 0]);
    assert!(node.client.calls().contains(&(BrickProc::TERMINATE, "/bricks/a".to_owned())));
    assert!(node.supervisor.brick(&name("w"), "/bricks/c").is_some());
}

#[tokio::test(start_paused = true)]
async fn a_new_daemon_knows_which_volumes_share_a_process_before_it_has_adopted_them() {
    let node = multiplexed(|_| ()).await.restart();
    assert_eq!(node.supervisor.neighbours(&node.view, "v", None).await, ["w".to_owned()].into());
}

/// Stock's daemon makes a brick on a clone's file system too, where an administrator has mounted a folder of that.
#[tokio::test]
async fn a_volumes_former_file_system_stays_while_a_brick_that_may_lie_on_it_is_not_mounted() {
    let node = restored(true).await;
    let bricks = node.view.volumes[&name("v")].bricks.clone();
    let unowned = crate::model::UnownedBricks::new(Uuid::nil(), bricks);
    let unowned = crate::model::UnownedBricks { discards_files: true, ..unowned };
    let other = volume("w", &["/bricks/w"]);
    let now = Arc::new(view(vec![other.clone()]));
    let why = node.supervisor.remove_bricks(&now, &unowned).await.unwrap_err();
    assert!(why.contains("/bricks/w"), "{why}");
    assert_eq!(node.host.snapshots.names(), ["ab_0"]);
    prepare(&node.host, &other).await;
    node.supervisor.remove_bricks(&now, &unowned).await.unwrap();
    assert_eq!(node.host.snapshots.names(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_bitrot_daemon_that_was_passed_over_for_a_leaving_brick_is_started_afterwards() {
    let mut node = multiplexed(|v| v.options.set("features.bitrot", "on")).await;
    let bitrot_daemon = |node: &SupervisedNode| node.supervisor.service("bitd", &name("v"));
    node.host.kill(bitrot_daemon(&node).unwrap().pid);
    node.until(|node| bitrot_daemon(node).is_none()).await;
    node.change("w", |w| w.start_epoch += 1);
    let (view, v) = (Arc::new(node.view.clone()), name("v"));
    let process = node.supervisor.brick(&v, "/bricks/a").unwrap();
    let pause = node.supervisor.prepare_detach(&view, Some(&v), &process).await;
    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(bitrot_daemon(&node), None);
    drop(pause);
    node.supervisor.resume_bitrot_daemon(view).await;
    assert!(bitrot_daemon(&node).is_some());
}
