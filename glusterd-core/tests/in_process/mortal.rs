//! A machine and a coordinator whose daemon dies at a chosen call.
//!
//! Every call is counted while the fuse is armed. The one that is one too many, and every call
//! after it, never begins and never ends: to the world, the process is gone.

use async_trait::async_trait;
use coord_api::{
    BoxStream, Coordinator, CoordinatorExt, ErrorKind, Health, Info, Key, Op, Prefix, ReadOpts,
    Session, SessionId, SessionOpts, SessionState, Snapshot, Space, SpaceKind, Txn, TxnOutcome,
    WatchEvent, WatchOpts,
};
use futures_util::StreamExt;
use glusterd_core::host::fake::FakeHost;
use glusterd_core::host::{
    BrickEntry, BrickFiles, BrickPlace, BrickReady, BrickRoot, BrickUsage, ClientMount, Command,
    Contact, Dirs, EntryPage, Exit, FragmentVersions, FsDetail, HookRun, Host, MarkBrick,
    MetadataMarks, OperatorEvent, PlannedSnapshot, PrepareBrick, Process, ProcessRef, ProcessUsage,
    RootAttributes, Signal, SnapshotDriver, SnapshotSpace, StartBrick, VolumeIdCheck,
};
use glusterd_core::membership::{MemberClient, Unanswered};
use glusterd_core::model::{BrickMount, NodeId, Peer};
use glusterd_core::rpc::Dict;
use glusterd_core::rpc::brick::{BrickAnswer, BrickProc};
use glusterd_core::rpc::client::CallError;
use glusterd_core::store::keys::{CONFIG, REGISTRY, RESPONSES};
use glusterd_core::supervise::{ProcessCall, ProcessClient};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use uuid::Uuid;

/// No daemon here listens anywhere.
#[derive(Debug)]
pub struct NoPeers;

#[async_trait]
impl MemberClient for NoPeers {
    async fn ask(
        &self,
        _: &glusterd_core::store::View,
        _: &Peer,
        _: String,
        _: Duration,
    ) -> Result<String, Unanswered> {
        Err(Unanswered::Away)
    }

    async fn node_at(&self, _: IpAddr) -> Result<Option<NodeId>, Unanswered> {
        Ok(None)
    }
}

/// Counts calls; burns down once.
#[derive(Debug)]
pub struct Fuse {
    state: Mutex<State>,
    dead: watch::Sender<bool>,
}

#[derive(Debug, Default)]
struct State {
    armed: bool,
    /// Calls that still begin; `None`: all.
    left: Option<usize>,
    calls: Vec<&'static str>,
}

impl Fuse {
    pub fn new() -> Arc<Fuse> {
        Arc::new(Fuse { state: Default::default(), dead: watch::Sender::new(false) })
    }

    /// Counts from now on, and lets `left` calls through.
    pub fn arm(&self, left: Option<usize>) {
        *self.state.lock() = State { armed: true, left, calls: Vec::new() };
    }

    /// What was called since.
    pub fn calls(&self) -> Vec<&'static str> {
        self.state.lock().calls.clone()
    }

    pub async fn burnt(&self) {
        let mut dead = self.dead.subscribe();
        dead.wait_for(|dead| *dead).await.unwrap();
    }

    async fn call(&self, name: &'static str) {
        let lives = {
            let mut state = self.state.lock();
            let lives = !*self.dead.borrow() && state.left != Some(0);
            if state.armed && lives {
                state.calls.push(name);
                state.left = state.left.map(|left| left - 1);
            }
            lives
        };
        if !lives {
            self.dead.send_replace(true);
            std::future::pending::<()>().await;
        }
    }
}

/// The fake machine; the working directory is a real folder, as the mirror writes there.
#[derive(Debug)]
pub struct MortalHost {
    pub host: Arc<FakeHost>,
    pub fuse: Arc<Fuse>,
    pub dirs: Dirs,
    pub spoiled: Arc<Mutex<Option<&'static str>>>,
}

impl MortalHost {
    fn on_disk(&self, path: &str) -> bool {
        path.starts_with(&self.dirs.work)
    }
}

macro_rules! through {
    ($($name:ident(&self $(, $arg:ident: $kind:ty)*) -> $result:ty;)*) => {
        #[async_trait]
        impl Host for MortalHost {
            fn dirs(&self) -> &Dirs { &self.dirs }
            fn port_is_free(&self, port: u16) -> bool { self.host.port_is_free(port) }
            fn has_pid(&self, pid: i32) -> bool { self.host.has_pid(pid) }
            fn random(&self) -> u64 { self.host.random() }
            fn unix_time_s(&self) -> u64 { self.host.unix_time_s() }
            fn tell_operators(&self, event: &OperatorEvent) { self.host.tell_operators(event) }
            fn own_addresses(&self) -> io::Result<Vec<IpAddr>> { self.host.own_addresses() }

            fn snapshot_drivers(&self) -> Vec<Arc<dyn SnapshotDriver>> {
                let mortal = |driver| MortalDriver { driver, fuse: self.fuse.clone() };
                let drivers = self.host.snapshot_drivers().into_iter();
                drivers.map(|driver| Arc::new(mortal(driver)) as Arc<dyn SnapshotDriver>).collect()
            }

            async fn read(&self, path: &str, bytes_max: u64) -> io::Result<Vec<u8>> {
                self.fuse.call("read").await;
                match self.on_disk(path) {
                    true => std::fs::read(path),
                    false => self.host.read(path, bytes_max).await,
                }
            }

            async fn write(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
                self.fuse.call("write").await;
                match self.on_disk(path) {
                    true => std::fs::write(path, bytes),
                    false => self.host.write(path, bytes).await,
                }
            }

            async fn write_synced(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
                self.write(path, bytes).await
            }

            async fn list(&self, path: &str) -> io::Result<Vec<String>> {
                self.fuse.call("list").await;
                if !self.on_disk(path) {
                    return self.host.list(path).await;
                }
                let names = std::fs::read_dir(path)?;
                Ok(names.map(|name| name.unwrap().file_name().into_string().unwrap()).collect())
            }

            async fn make_dirs(&self, path: &str) -> io::Result<()> {
                self.fuse.call("make_dirs").await;
                match self.on_disk(path) {
                    true => std::fs::create_dir_all(path),
                    false => self.host.make_dirs(path).await,
                }
            }

            async fn unlink(&self, path: &str) -> io::Result<()> {
                self.fuse.call("unlink").await;
                match self.on_disk(path) {
                    true => std::fs::remove_file(path).or(Ok(())),
                    false => self.host.unlink(path).await,
                }
            }

            async fn mark_brick(&self, mark: &MarkBrick) -> Result<(), String> {
                self.fuse.call("mark_brick").await;
                match *self.spoiled.lock() == Some(mark.path.as_str()) {
                    true => Err("No mark can be set".to_owned()),
                    false => Ok(()),
                }?;
                self.host.mark_brick(mark).await
            }

            async fn free_pid_file(&self, pid_file: &str) -> io::Result<bool> {
                self.host.free_pid_file(pid_file).await
            }

            async fn brick_usage(&self, path: &str, most: usize) -> io::Result<BrickUsage> {
                self.host.brick_usage(path, most).await
            }

            async fn process_usage(&self, pid: i32) -> Option<ProcessUsage> {
                self.host.process_usage(pid).await
            }

            async fn threads(&self, pid: i32, name: &'static str) -> Option<Vec<i32>> {
                self.host.threads(pid, name).await
            }

            /// Waiting changes nothing, and a daemon always waits for its processes.
            async fn exited(&self, target: &ProcessRef, bound: Option<Duration>) -> bool {
                self.host.exited(target, bound).await
            }

            $(async fn $name(&self $(, $arg: $kind)*) -> $result {
                self.fuse.call(stringify!($name)).await;
                self.host.$name($($arg),*).await
            })*
        }
    };
}

through! {
    check_brick(&self, ask: &PrepareBrick) -> Result<BrickPlace, String>;
    unmark_brick(&self, path: &str, volume_id: Uuid) -> Result<(), String>;
    check_brick_start(&self, ask: &StartBrick) -> Result<BrickReady, String>;
    check_volume_id(&self, path: &str, volume: &[u8; 16]) -> VolumeIdCheck;
    read_part(&self, path: &str, offset: u64, most: u64) -> io::Result<(u64, Vec<u8>)>;
    real_path(&self, path: &str) -> io::Result<String>;
    link_of_root(&self, path: &str) -> io::Result<String>;
    is_directory(&self, path: &str) -> bool;
    fs_detail(&self, path: &str) -> io::Result<FsDetail>;
    rename(&self, from: &str, to: &str) -> io::Result<()>;
    make_folder_of_root(&self, path: &str) -> io::Result<()>;
    renew_folder_of_root(&self, path: &str) -> io::Result<()>;
    read_secret(&self, path: &str, bytes_max: u64) -> io::Result<(bool, Vec<u8>)>;
    run(&self, command: &Command, bound: Duration) -> io::Result<Exit>;
    spawn(&self, command: &Command) -> io::Result<()>;
    process_of(&self, pid_file: &str) -> Option<Process>;
    signal(&self, target: &ProcessRef, signal: Signal) -> io::Result<bool>;
    signal_group(&self, group: &ProcessRef, signal: Signal) -> io::Result<bool>;
    group_ended(&self, group: &ProcessRef, bound: Duration) -> bool;
    processes_named(&self, program: &'static str) -> Vec<Process>;
    holds_open(&self, pid: i32, path: &str) -> bool;
    open_brick(&self, pid: i32, pid_file: &str) -> Option<String>;
    open_file(&self, pid: i32, brick: &str) -> Option<String>;
    loaded_files(&self, pid: i32) -> glusterd_core::host::LoadedFiles;
    client_mounts(&self) -> Vec<ClientMount>;
    is_local(&self, host: &str) -> io::Result<bool>;
    addresses(&self, host: &str) -> io::Result<Vec<IpAddr>>;
    name_of(&self, address: IpAddr) -> Option<String>;
    contact(&self, host: &str, port: u16) -> Contact;
    address_towards(&self, target: IpAddr) -> io::Result<IpAddr>;
    run_hooks(&self, run: &HookRun) -> ();
    unmount_lazily(&self, path: &str) -> io::Result<()>;
    check_dir(&self, path: &str) -> io::Result<()>;
    overwrite(&self, path: &str, bytes: &[u8], mode: u32) -> io::Result<()>;
    make_temp_dir(&self, prefix: &str) -> io::Result<String>;
    remove_empty_dir(&self, path: &str) -> io::Result<()>;
    remove_tree(&self, path: &str) -> io::Result<()>;
    output(&self, command: &Command, bound: Duration, bytes_max: u64) -> io::Result<(Exit, Vec<u8>)>;
    read_file(&self, path: &str, bytes_max: u64) -> io::Result<(u32, Vec<u8>)>;
    write_file(&self, path: &str, mode: u32, bytes: &[u8]) -> io::Result<()>;
    mount_table(&self, path: &'static str) -> io::Result<String>;
    xattr(&self, path: &str, name: &str) -> io::Result<Vec<u8>>;
    set_xattr(&self, path: &str, name: &str, value: &[u8]) -> io::Result<()>;
    remove_xattr(&self, path: &str, name: &str) -> io::Result<()>;
    lstat_dir(&self, path: &str) -> io::Result<()>;
    is_same_folder(&self, one: &str, other: &str) -> io::Result<bool>;
    folder_identity(&self, path: &str) -> io::Result<String>;
    probe_disk(&self, path: &str) -> ();
}

#[async_trait]
impl BrickFiles for MortalHost {
    async fn file_of_volume(&self, at: &str, but: Option<&str>) -> io::Result<Option<String>> {
        self.host.file_of_volume(at, but).await
    }

    async fn entries_after(&self, brick: &str, after: &str) -> io::Result<EntryPage> {
        self.host.entries_after(brick, after).await
    }

    async fn first_conflict(&self, brick: &str, of: &[BrickEntry]) -> io::Result<Option<String>> {
        self.host.first_conflict(brick, of).await
    }

    async fn present_entries(
        &self,
        brick: &str,
        of: &[BrickEntry],
    ) -> io::Result<BTreeSet<String>> {
        self.host.present_entries(brick, of).await
    }

    async fn first_lacking_attribute(
        &self,
        brick: &str,
        of: &[BrickEntry],
    ) -> io::Result<Option<String>> {
        self.host.first_lacking_attribute(brick, of).await
    }

    async fn lacking_names(&self, path: &str, ids: &[String]) -> io::Result<BTreeSet<String>> {
        self.host.lacking_names(path, ids).await
    }

    async fn unhealed_file(&self, path: &str, ids: &[String]) -> io::Result<Option<Uuid>> {
        self.host.unhealed_file(path, ids).await
    }

    async fn corrupted_files(&self, path: &str) -> io::Result<BTreeSet<Uuid>> {
        self.host.corrupted_files(path).await
    }

    async fn fragment_versions(
        &self,
        path: &str,
        gfids: Option<Vec<Uuid>>,
    ) -> io::Result<FragmentVersions> {
        self.host.fragment_versions(path, gfids).await
    }

    async fn brick_root(&self, path: &str, volume_id: Uuid) -> io::Result<BrickRoot> {
        self.host.brick_root(path, volume_id).await
    }

    async fn flush_folder(&self, path: &str) -> io::Result<()> {
        self.host.flush_folder(path).await
    }

    async fn mark_metadata_set(&self, marks: &MetadataMarks) -> io::Result<()> {
        self.host.mark_metadata_set(marks).await
    }

    async fn replace_root(
        &self,
        path: &str,
        volume_id: Uuid,
        to: &RootAttributes,
    ) -> io::Result<RootAttributes> {
        self.host.replace_root(path, volume_id, to).await
    }
}

#[derive(Debug)]
struct MortalDriver {
    driver: Arc<dyn SnapshotDriver>,
    fuse: Arc<Fuse>,
}

#[async_trait]
impl SnapshotDriver for MortalDriver {
    fn name(&self) -> &'static str {
        self.driver.name()
    }

    async fn plan(
        &self,
        host: &dyn Host,
        path: &str,
        name: &str,
    ) -> Result<Option<PlannedSnapshot>, String> {
        self.driver.plan(host, path, name).await
    }

    async fn take(&self, host: &dyn Host, from: &str, to: &BrickMount) -> Result<(), String> {
        self.fuse.call("take").await;
        self.driver.take(host, from, to).await
    }

    async fn finish(&self, host: &dyn Host, what: &BrickMount) {
        self.driver.finish(host, what).await;
    }

    async fn mount(&self, host: &dyn Host, what: &BrickMount, folder: &str) -> Result<(), String> {
        self.fuse.call("mount").await;
        self.driver.mount(host, what, folder).await
    }

    async fn unmount(&self, host: &dyn Host, folder: &str) -> Result<(), String> {
        self.fuse.call("unmount").await;
        self.driver.unmount(host, folder).await
    }

    async fn remove(&self, host: &dyn Host, what: &BrickMount) -> Result<(), String> {
        self.fuse.call("remove").await;
        self.driver.remove(host, what).await
    }

    async fn space(&self, host: &dyn Host, what: &BrickMount) -> SnapshotSpace {
        self.driver.space(host, what).await
    }
}

/// Processes answer every call with success.
#[derive(Debug)]
pub struct MortalLines {
    pub host: Arc<FakeHost>,
    pub fuse: Arc<Fuse>,
}

#[async_trait]
impl ProcessClient for MortalLines {
    async fn listener(&self, _socket: &str) -> Option<i32> {
        None
    }

    async fn call(&self, socket: &str, call: ProcessCall) -> Result<BrickAnswer, CallError> {
        self.fuse.call("call").await;
        let found = self.host.processes().into_iter().find(|process| process.has(socket));
        let Some(process) = found else {
            return Err(CallError::Connect(io::ErrorKind::ConnectionRefused.into()));
        };
        if call.procedure == BrickProc::SVC_ATTACH {
            let text = format!("{}\n", process.pid);
            self.host.write(call.dict.str("pidfile").unwrap(), text.as_bytes()).await.unwrap();
        }
        let (op_errstr, mut output) = (String::new(), Dict::new());
        // A rebalance process that has begun answers a stop with the status "stopped", and finishes its files.
        let command = Dict::decode(&call.input).ok().and_then(|it| it.int("rebalance-command"));
        if command == Some(2u32) {
            output.set_int("status", 2);
        }
        Ok(BrickAnswer { op_ret: 0, op_errno: 0, op_errstr, output })
    }
}

/// A coordinator's handle; its watches run on, as nobody is left to act on them.
#[derive(Debug)]
pub struct MortalCoordinator {
    pub inner: Arc<dyn Coordinator>,
    pub fuse: Arc<Fuse>,
    pub faults: Arc<ServiceFaults>,
}

/// What goes wrong between one node and a service that works.
#[derive(Debug, Default)]
pub struct ServiceFaults {
    /// Who is announced cannot be read, though all else works.
    pub registry_away: AtomicBool,
    /// At its next response the node takes its session for lost, while the service keeps it.
    pub gives_up_session: AtomicBool,
    /// A read of this key waits until somebody has written it, and watches that begin tell of each change a second late.
    pub overtaking_read: Mutex<Option<Key>>,
    /// Watches tell of no change of the configuration meanwhile, though reads show it.
    pub holds_changes: AtomicBool,
}

#[async_trait]
impl Coordinator for MortalCoordinator {
    fn info(&self) -> Info {
        self.inner.info()
    }

    fn health(&self) -> watch::Receiver<Health> {
        self.inner.health()
    }

    async fn ensure_space(&self, space: &Space, kind: SpaceKind) -> coord_api::Result<()> {
        self.fuse.call("ensure_space").await;
        self.inner.ensure_space(space, kind).await
    }

    async fn get_many(&self, keys: &[Key], opts: ReadOpts) -> coord_api::Result<Snapshot> {
        self.fuse.call("get_many").await;
        let awaited = self.faults.overtaking_read.lock().clone().filter(|key| keys.contains(key));
        if let Some(key) = awaited {
            while self.inner.get(&key, opts).await?.0.is_none() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
        self.inner.get_many(keys, opts).await
    }

    async fn list_page(
        &self,
        prefix: &Prefix,
        after: Option<&Key>,
        limit: usize,
        opts: ReadOpts,
    ) -> coord_api::Result<(Snapshot, bool)> {
        self.fuse.call("list_page").await;
        if *prefix.space() == *REGISTRY && self.faults.registry_away.load(Ordering::Relaxed) {
            return Err(ErrorKind::Unavailable.into());
        }
        self.inner.list_page(prefix, after, limit, opts).await
    }

    /// Two places to die: before it arrives, and before its answer does.
    async fn txn(&self, txn: Txn) -> coord_api::Result<TxnOutcome> {
        self.fuse.call("txn").await;
        let outcome = self.inner.txn(txn).await;
        self.fuse.call("answer of txn").await;
        outcome
    }

    fn watch(&self, prefix: Prefix, opts: WatchOpts) -> BoxStream<WatchEvent> {
        let (faults, is_of_config) = (self.faults.clone(), *prefix.space() == *CONFIG);
        let is_late = faults.overtaking_read.lock().is_some();
        Box::pin(self.inner.watch(prefix, opts).then(move |event| {
            let (faults, is_change) = (faults.clone(), matches!(event, WatchEvent::Changes { .. }));
            async move {
                if is_change && is_late {
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
                while is_change && is_of_config && faults.holds_changes.load(Ordering::Relaxed) {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                event
            }
        }))
    }

    async fn session(&self, opts: SessionOpts) -> coord_api::Result<Arc<dyn Session>> {
        self.fuse.call("session").await;
        let inner = self.inner.session(opts).await?;
        let mut states = inner.state();
        let state = watch::Sender::new(*states.borrow_and_update());
        let shown = state.clone();
        tokio::spawn(async move {
            while states.changed().await.is_ok() && !shown.borrow().is_lost() {
                shown.send_replace(*states.borrow_and_update());
            }
        });
        Ok(Arc::new(MortalSession { inner, state, faults: self.faults.clone() }))
    }

    async fn close(&self) -> coord_api::Result<()> {
        self.inner.close().await
    }
}

#[derive(Debug)]
struct MortalSession {
    inner: Arc<dyn Session>,
    state: watch::Sender<SessionState>,
    faults: Arc<ServiceFaults>,
}

#[async_trait]
impl Session for MortalSession {
    fn id(&self) -> SessionId {
        self.inner.id()
    }

    fn ttl(&self) -> Duration {
        self.inner.ttl()
    }

    fn state(&self) -> watch::Receiver<SessionState> {
        self.state.subscribe()
    }

    async fn txn(&self, txn: Txn) -> coord_api::Result<TxnOutcome> {
        let is_response =
            |op: &Op| matches!(op, Op::PutEphemeral { key, .. } if *key.space() == *RESPONSES);
        if txn.ops.iter().any(is_response)
            && self.faults.gives_up_session.swap(false, Ordering::Relaxed)
        {
            self.state.send_replace(SessionState::Lost);
            // The service keeps a session for as long as somebody holds it.
            std::mem::forget(self.inner.clone());
            return Err(ErrorKind::SessionLost.into());
        }
        self.inner.txn(txn).await
    }

    async fn close(&self) -> coord_api::Result<()> {
        self.inner.close().await
    }
}
