use super::*;
use crate::host::fake::{FakeHost, Faults};
use crate::host::{Host, RealHost};
use crate::model::Volume;
use crate::store::{Freshness, View};
use crate::supervise::ports::Ports;
use crate::supervise::sample::{self, FakeProcessClient};
use crate::supervise::{LaunchSettings, Supervisor};

const FOLDER: &str = "/var/lib/glusterd/geo-replication/v_node3_sv";

/// A machine, a volume with a session, a supervisor.
struct ReplicatingNode {
    host: Arc<FakeHost>,
    supervisor: Arc<Supervisor>,
    volume: Volume,
}

impl ReplicatingNode {
    fn new() -> ReplicatingNode {
        let mut volume = sample::volume("v", &["/bricks/a"]);
        volume.sessions.push(sample::session("node3::sv"));
        ReplicatingNode::on(Arc::new(FakeHost::new(5)), volume)
    }

    fn on(host: Arc<FakeHost>, volume: Volume) -> ReplicatingNode {
        let client = Arc::new(FakeProcessClient::new(host.clone()));
        let settings = LaunchSettings::default();
        let supervisor = Supervisor::new(host.clone(), client, Ports::default(), settings);
        ReplicatingNode { host, supervisor, volume }
    }

    async fn converge(&self) -> Vec<String> {
        self.converge_as(Freshness::Current).await
    }

    async fn converge_as(&self, freshness: Freshness) -> Vec<String> {
        let view = Arc::new(View { freshness, ..sample::view(vec![self.volume.clone()]) });
        self.supervisor.converge_sessions(&view, &self.volume.name).await
    }

    async fn be(&mut self, state: ReplicationState) {
        self.volume.sessions[0].state = state;
        self.volume.sessions[0].starts += u64::from(state == ReplicationState::Started);
        assert_eq!(self.converge().await, [""; 0]);
    }

    /// Numbers of monitors that run.
    fn monitors(&self) -> Vec<i32> {
        let processes = self.host.processes().into_iter();
        processes.filter(|one| one.has("--monitor")).map(|one| one.pid).collect()
    }

    async fn file(&self, name: &str) -> String {
        let bytes = self.host.read(&format!("{FOLDER}/{name}"), 1000).await.unwrap();
        String::from_utf8(bytes).unwrap()
    }

    /// Signals since the last look.
    fn signals(&self, seen: &mut usize) -> Vec<Signal> {
        let all = self.host.signals();
        let new = all[*seen..].iter().map(|(_, signal)| *signal).collect();
        *seen = all.len();
        new
    }
}

#[tokio::test]
async fn a_life() {
    let (mut node, mut seen) = (ReplicatingNode::new(), 0);
    node.be(ReplicationState::Created).await;
    assert_eq!(
        (node.file("monitor.status").await, node.file("gsyncd.conf").await),
        ("Created".into(), String::new())
    );
    assert_eq!(node.monitors().len(), 0);

    node.be(ReplicationState::Started).await;
    let first = node.monitors();
    assert_eq!((first.len(), node.file("monitor.status").await), (1, "Started".into()));
    node.be(ReplicationState::Paused).await;
    assert_eq!((node.signals(&mut seen), node.monitors()), (vec![Signal::Stop], first.clone()));
    node.be(ReplicationState::Started).await;
    assert_eq!((node.signals(&mut seen), node.monitors()), (vec![Signal::Continue], first.clone()));

    node.volume.sessions[0].set("checkpoint", Some("1700000000"));
    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(node.monitors(), first, "it reads that while it runs");
    node.volume.sessions[0].set("sync-jobs", Some("5"));
    assert_eq!(node.converge().await, [""; 0]);
    assert!(node.monitors().len() == 1 && node.monitors() != first);
    assert!(node.file("gsyncd.conf").await.contains("sync-jobs = 5\n"));

    node.be(ReplicationState::Stopped).await;
    assert_eq!((node.monitors().len(), node.file("monitor.status").await), (0, "Stopped".into()));
    node.volume.sessions.clear();
    assert_eq!(node.converge().await, [""; 0]);
    assert_eq!(node.supervisor.monitors.lock().len(), 0);
}

#[tokio::test]
async fn a_new_daemon_leaves_a_monitor_alone() {
    let mut node = ReplicatingNode::new();
    node.be(ReplicationState::Started).await;
    let running = node.monitors();
    let next = ReplicatingNode::on(node.host.clone(), node.volume.clone());
    assert_eq!((next.converge().await.len(), next.monitors()), (0, running.clone()));
    let mut changed = node.volume.clone();
    changed.sessions[0].set("sync-jobs", Some("5"));
    let late = ReplicatingNode::on(node.host.clone(), changed);
    assert_eq!(late.converge().await.len(), 0);
    assert!(late.monitors().len() == 1 && late.monitors() != running, "it has missed a setting");
}

/// The session may have been stopped while the node was off, and the other site be in use.
#[tokio::test]
async fn files_alone_start_no_monitor() {
    let mut node = ReplicatingNode::new();
    node.volume.sessions[0].state = ReplicationState::Started;
    node.converge_as(Freshness::Stale).await;
    assert_eq!(node.monitors(), [0; 0]);
    node.converge().await;
    let next = ReplicatingNode::on(node.host.clone(), node.volume.clone());
    next.converge_as(Freshness::Stale).await;
    assert_eq!(
        (next.monitors().len(), next.supervisor.monitors.lock().len()),
        (1, 1),
        "it is adopted"
    );
    node.volume.sessions[0].state = ReplicationState::Stopped;
    node.converge_as(Freshness::Stale).await;
    assert_eq!(node.monitors().len(), 1, "nor do they end one");
}

/// Time moves by itself while nothing else happens.
#[tokio::test(start_paused = true)]
async fn a_monitor_that_dies_is_started_again_after_a_while() {
    let mut node = ReplicatingNode::new();
    node.be(ReplicationState::Started).await;
    let first = node.monitors()[0];
    let mut changes = node.supervisor.changes();
    node.host.kill(first);
    let key = (node.volume.name.clone(), "v_node3_sv".to_owned());
    let is_dead =
        |node: &ReplicatingNode| node.supervisor.monitors.lock()[&key].running().is_none();
    while !is_dead(&node) {
        changes.changed().await.unwrap();
    }
    let view = Arc::new(sample::view(vec![node.volume.clone()]));
    node.supervisor.tend_sessions(|| view.clone()).await;
    assert_eq!(node.monitors().len(), 0);
    sleep(Duration::from_secs(6)).await;
    node.supervisor.tend_sessions(|| view.clone()).await;
    assert_eq!(node.monitors().len(), 1);

    node.host.kill(node.monitors()[0]);
    while !is_dead(&node) {
        changes.changed().await.unwrap();
    }
    node.be(ReplicationState::Started).await;
    assert_eq!(node.monitors().len(), 1, "a forced start does not wait");
}

#[tokio::test]
async fn a_monitor_that_does_not_start_is_named() {
    let mut node = ReplicatingNode::new();
    node.host.set_faults(Faults { next_exits: [1].into(), ..Faults::default() });
    node.volume.sessions[0].state = ReplicationState::Started;
    let failed = node.converge().await;
    assert!(failed.len() == 1 && failed[0].contains("The monitor of node3::sv"), "{failed:?}");
}

#[tokio::test]
async fn a_clock_that_is_off_is_named() {
    let mut node = ReplicatingNode::new();
    node.volume.sessions[0].set("sync-method", Some("tarssh"));
    node.be(ReplicationState::Started).await;
    let view = sample::view(vec![node.volume.clone()]);
    let check = async |clock_ahead_s: i64, synced_ahead_s: u64, want: &[&str]| {
        let synced = node.host.unix_time_s() + synced_ahead_s;
        let report = format!(r#"{{"worker_status": "Active", "last_synced": {synced}}}"#);
        let path = format!("{FOLDER}/brick_%2Fbricks%2Fa.status");
        node.host.write(&path, report.as_bytes()).await.unwrap();
        node.supervisor.examine_sessions(&view, clock_ahead_s).await;
        let troubled = node.supervisor.troubled_sessions(&view);
        assert_eq!(troubled.iter().map(|one| one.why).collect::<Vec<_>>(), want);
    };
    check(3, 3, &[]).await;
    check(-60, 0, &["Clock is off"]).await;
    check(0, 0, &[]).await;
    // All clocks were set back, or that of a node alone in its pool.
    check(0, 3600, &["Clock is off"]).await;
    check(0, 0, &[]).await;
}

/// As without the meta volume: each worker connects, mounts the volume, and ends.
#[tokio::test]
async fn workers_that_fail_at_each_start_are_named_until_they_work() {
    let mut node = ReplicatingNode::new();
    node.volume.sessions[0].set("sync-method", Some("tarssh"));
    node.be(ReplicationState::Started).await;
    let view = sample::view(vec![node.volume.clone()]);
    let starting = "Initializing...";
    for (status, troubles) in [(starting, 0), ("Faulty", 1), (starting, 1), ("Passive", 0)] {
        let report = format!(r#"{{"worker_status": "{status}"}}"#);
        let path = format!("{FOLDER}/brick_%2Fbricks%2Fa.status");
        node.host.write(&path, report.as_bytes()).await.unwrap();
        node.supervisor.examine_sessions(&view, 0).await;
        assert_eq!(node.supervisor.troubled_sessions(&view).len(), troubles, "{status}");
    }
    let local = LocalSession::all(&view.volumes["v"], view.me).next().unwrap();
    node.supervisor.note_trouble(local, Some(SessionTrouble::WorkersFail));
    node.be(ReplicationState::Stopped).await;
    node.be(ReplicationState::Started).await;
    assert_eq!(node.supervisor.troubled_sessions(&view), [], "new workers have not failed yet");
}

#[tokio::test]
async fn workers_start_anew_when_the_volume_gets_its_second_set() {
    let mut node = ReplicatingNode::new();
    node.be(ReplicationState::Started).await;
    let mut monitors = node.monitors();
    for (path, is_replaced) in [("/bricks/b", true), ("/bricks/c", false)] {
        let mut brick = sample::volume("v", &[path]).bricks.remove(0);
        brick.node = sample::OTHER;
        node.volume.bricks.push(brick);
        assert_eq!(node.converge().await, [""; 0]);
        let before = std::mem::replace(&mut monitors, node.monitors());
        assert_eq!((monitors.len(), monitors != before), (1, is_replaced), "{path}");
    }
}

/// A monitor reads the id of the other volume once. By the former one its workers would take an empty volume for up to date.
#[tokio::test]
async fn workers_start_anew_for_another_volume_or_user_at_the_other_site() {
    let changes: [fn(&mut ReplicationSession); 3] = [
        |it| it.remote_id.0 = uuid::Uuid::from_u128(77),
        |it| it.secondary.user = Some("bob".to_owned()),
        |it| it.secondary.user = None,
    ];
    for is_restarted in [false, true] {
        let mut node = ReplicatingNode::new();
        node.be(ReplicationState::Started).await;
        for (at, change) in changes.iter().enumerate() {
            let before = node.monitors();
            change(&mut node.volume.sessions[0]);
            if is_restarted {
                node = ReplicatingNode::on(node.host.clone(), node.volume.clone());
            }
            assert_eq!(node.converge().await, [""; 0]);
            let after = node.monitors();
            assert!(after.len() == 1 && after != before, "{at} {is_restarted}: {after:?}");
            let next = ReplicatingNode::on(node.host.clone(), node.volume.clone());
            assert_eq!((next.converge().await.len(), next.monitors()), (0, after), "{at}");
        }
    }
}

#[tokio::test]
async fn a_session_that_has_got_another_user_is_paused() {
    let mut node = ReplicatingNode::new();
    node.volume.sessions[0].secondary.user = Some("alice".to_owned());
    node.be(ReplicationState::Started).await;
    node.be(ReplicationState::Stopped).await;
    node.volume.sessions[0].secondary.user = Some("bob".to_owned());
    node.be(ReplicationState::Started).await;
    let mut seen = node.host.signals().len();
    node.be(ReplicationState::Paused).await;
    assert_eq!(node.signals(&mut seen), [Signal::Stop]);
}

/// Its monitor writes logs as root, in a folder where a group of users may write.
#[tokio::test]
async fn nothing_is_logged_where_somebody_else_has_been_first() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let (work, log) = (path("work").display().to_string(), path("log").display().to_string());
    let host: Arc<dyn Host> = Arc::new(RealHost::new(Dirs { work, log, ..Dirs::default() }));
    let client = Arc::new(FakeProcessClient::new(Arc::new(FakeHost::new(5))));
    let supervisor = Supervisor::new(host, client, Ports::default(), LaunchSettings::default());
    let mut volume = sample::volume("v", &["/bricks/a"]);
    volume.sessions.push(sample::session("node3::sv"));
    volume.sessions[0].state = ReplicationState::Started;
    let view =
        Arc::new(View { freshness: Freshness::Current, ..sample::view(vec![volume.clone()]) });
    let start = async || supervisor.converge_sessions(&view, &volume.name).await.concat();

    let (folder, elsewhere) = (path("log/geo-replication/v_node3_sv"), path("elsewhere"));
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::create_dir(&elsewhere).unwrap();
    std::os::unix::fs::chown(&folder, Some(65534), None).unwrap();
    let why = start().await;
    assert!(why.contains("v_node3_sv: it is no folder of root's"), "{why}");
    std::fs::remove_dir(&folder).unwrap();
    std::os::unix::fs::symlink(&elsewhere, &folder).unwrap();
    // One that has failed is not due at once.
    supervisor.monitors.lock().clear();
    let why = start().await;
    assert!(why.contains("v_node3_sv: it is no folder of root's"), "{why}");
    assert_eq!(std::fs::read_dir(&elsewhere).unwrap().count(), 0);

    // The session's settings name programs that root runs.
    std::fs::remove_file(&folder).unwrap();
    std::os::unix::fs::chown(path("work/geo-replication/v_node3_sv"), Some(65534), None).unwrap();
    supervisor.monitors.lock().clear();
    let why = start().await;
    assert!(why.contains("work/geo-replication/v_node3_sv: it is no folder of root's"), "{why}");

    // As after a `chmod -R` for a user of replication. The monitor fails here, and has been given its settings.
    std::os::unix::fs::chown(path("work/geo-replication/v_node3_sv"), Some(0), None).unwrap();
    for name in ["", "v_node3_sv", "v_node3_sv/gsyncd.conf"] {
        let mode = std::os::unix::fs::PermissionsExt::from_mode(0o770);
        std::fs::set_permissions(path("work/geo-replication").join(name), mode).unwrap();
    }
    supervisor.monitors.lock().clear();
    start().await;
    let settings = path("work/geo-replication/v_node3_sv/gsyncd.conf").metadata().unwrap();
    assert_eq!(std::os::unix::fs::MetadataExt::mode(&settings) & 0o022, 0);
}

#[tokio::test(start_paused = true)]
async fn polls_of_the_status_leave_one_read_at_a_working_directory_that_hangs() {
    let node = ReplicatingNode::new();
    node.host.set_faults(Faults { hung_folder: Some(FOLDER), ..Faults::default() });
    let view = sample::view(vec![node.volume.clone()]);
    for _ in 0..3 {
        let poll = node.supervisor.workers(&view, &node.volume);
        tokio::time::timeout(std::time::Duration::from_secs(20), poll).await.unwrap_err();
    }
    assert_eq!(node.host.hung_calls(), 1);
}

#[tokio::test]
async fn the_next_daemon_ends_the_monitor_of_a_session_that_was_deleted_meanwhile() {
    let mut node = ReplicatingNode::new();
    node.be(ReplicationState::Started).await;
    let after_restart = async |volume: Volume| {
        let next = ReplicatingNode::on(node.host.clone(), volume.clone());
        let view = View { freshness: Freshness::Current, ..sample::view(vec![volume]) };
        next.supervisor.converge(Arc::new(view), &[]).await;
        next.monitors()
    };
    assert_eq!(after_restart(node.volume.clone()).await.len(), 1);
    assert_eq!(after_restart(Volume { sessions: vec![], ..node.volume.clone() }).await, [0; 0]);
}
