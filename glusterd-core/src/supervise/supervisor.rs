//! Owns this node's processes as far as they are wanted or not: brings them in line, looks, calls.

use super::bitrot_pause::BitrotPause;
use super::counters::TaskCounters;
use super::disk_reads::DiskReads;
use super::first_quorum::FirstQuorum;
use super::launch::LaunchSettings;
use super::newer_volumes::NewerVolumes;
use super::ports::{EXPECTED_POLL, Ports};
use super::process_client::{ProcessCall, ProcessClient};
use super::rebalance::RebalanceRecord;
use super::record::{
    BrickKey, BrickRecord, BrickRecords, Detach, Running, State, UnansweredAttach, WatchedVolumes,
};
use super::replication::{MonitorRecord, SessionKey};
use super::retry_pause::ServiceRetry;
use super::service::{SELF_HEAL, SERVICES, ServiceKey, ServiceKind, ServiceRecord, daemons_of};
use super::serving::{Failure, Serving};
use super::sharing::Sharing;
use super::shd::{ShdRecord, ShdRestarts};
use super::signers::SignerRecord;
use super::turns::Turns;
use crate::host::{Host, Process};
use crate::model::{Volume, VolumeName};
use crate::rpc::Dict;
use crate::rpc::brick::{BrickAnswer, BrickProc};
use crate::rpc::client::CallError;
use crate::store::{Freshness, View};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, watch};
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

/// Launchers at a time: each is a program start and a handshake with us, mostly waiting.
const LAUNCHES_MAX: usize = 8;
/// Bounds what nobody waits for any more: whoever calls has a shorter limit of its own.
const CALL_TIMEOUT: Duration = Duration::from_secs(3600);
/// Finding a brick that runs takes milliseconds, unless its disk hangs.
const FIND_TIMEOUT: Duration = Duration::from_secs(3);

/// What works, or worked, on a volume's task here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedRebalance {
    pub task: Uuid,
    /// While it runs.
    pub process: Option<Running>,
    /// It was started and has not been seen yet.
    pub launching: bool,
    /// An earlier daemon started it: its last report may have gone there.
    pub adopted: bool,
    /// It is not there because its launch has failed.
    pub has_not_started: bool,
}

/// Something that should run here, and has ended by itself or could not be started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeadProcess {
    /// With the reason, if it could not be started.
    Brick(BrickKey, Option<String>),
    /// By the name of its row, and its volume if it serves one alone.
    Service(&'static str, Option<String>),
}

#[derive(Debug, thiserror::Error)]
pub enum CallFailed {
    #[error("{0} does not run")]
    NotRunning(String),
    #[error("the call into {who} failed")]
    Call {
        who: String,
        #[source]
        source: CallError,
    },
}

#[derive(Debug)]
pub struct Supervisor {
    pub(super) host: Arc<dyn Host>,
    pub(super) process_client: Arc<dyn ProcessClient>,
    pub(super) ports: Ports,
    pub(super) settings: LaunchSettings,
    pub(super) bricks: Mutex<BrickRecords>,
    pub(super) services: Mutex<BTreeMap<ServiceKey, ServiceRecord>>,
    pub(super) shd: Mutex<Option<ShdRecord>>,
    pub(super) shd_restarts: Mutex<ShdRestarts>,
    pub(super) healing: Mutex<WatchedVolumes>,
    pub(super) rebalances: Mutex<BTreeMap<VolumeName, RebalanceRecord>>,
    /// In bytes, when this daemon last launched a rebalance process of the volume.
    pub(super) rebalance_log_lengths: Mutex<BTreeMap<VolumeName, u64>>,
    pub(super) monitors: Mutex<BTreeMap<SessionKey, MonitorRecord>>,
    /// Held while they are written down.
    pub(super) counters: tokio::sync::Mutex<BTreeMap<VolumeName, TaskCounters>>,
    /// Whether processes of volumes that are gone have been looked for.
    strays_ended: AtomicBool,
    /// The pid files that were there before this daemon started a brick, each with the name of its folder.
    pub(super) first_pid_files: tokio::sync::OnceCell<Vec<(String, String)>>,
    /// The shared processes that they named.
    pub(super) first_shared: tokio::sync::OnceCell<Vec<Running>>,
    /// The processes of bricks that no pid file named then.
    pub(super) first_unnamed: tokio::sync::OnceCell<Vec<Process>>,
    /// The paths of their bricks that have got a pid file since. One that lacks it again was stopped.
    pub(super) named_again: Mutex<BTreeSet<String>>,
    pub(super) first_quorum: FirstQuorum,
    pub(super) signers: Mutex<HashMap<Running, SignerRecord>>,
    pub(super) disk_reads: DiskReads,
    /// The process and the pid file of each such brick, by its path.
    pub(super) unanswered_stops: Mutex<HashMap<String, (Running, String)>>,
    /// By the brick's path.
    pub(super) unanswered_attaches: Mutex<HashMap<String, UnansweredAttach>>,
    /// When the stop of a brick was refused with a warning.
    pub(super) warned_stops: Mutex<BTreeMap<BrickKey, tokio::time::Instant>>,
    /// The last time that a brick has left a shared process, by its pid.
    pub(super) detaches: Mutex<HashMap<i32, Detach>>,
    /// A folder is mounted or unmounted by one task at a time: a snapshot and the volume that is restored from it have the same.
    pub(super) mounting: Turns<String>,
    /// The paths of the bricks that hold writes back.
    pub(super) barriers: Mutex<HashSet<String>>,
    pub(super) launching: Semaphore,
    pub(super) launching_ports: Mutex<BTreeSet<u16>>,
    /// Held while a brick looks for a process to share.
    pub(super) multiplexing: tokio::sync::Mutex<()>,
    /// Locked before `bricks` and `unanswered_attaches`.
    pub(super) sharing: Mutex<Sharing>,
    /// A process, known by its pid, is made to load a volfile for one leaving brick at a time; and when that began last.
    pub(super) reloading: Turns<i32>,
    pub(super) reloaded: Mutex<HashMap<i32, tokio::time::Instant>>,
    pub(super) serving: Serving,
    /// The version at which each of their volumes has grown.
    pub(super) held_proxies: Mutex<BTreeMap<VolumeName, u32>>,
    pub(super) bitrot_pause: BitrotPause,
    pub(super) service_retry: Mutex<ServiceRetry>,
    pub(super) watched: Mutex<HashSet<Running>>,
    pub(super) tasks: Mutex<Vec<AbortOnDropHandle<()>>>,
    /// A volume's processes are changed by one task at a time.
    pub(super) turns: Turns<VolumeName>,
    pub newer_volumes: NewerVolumes,
    changed: watch::Sender<u64>,
}

impl Supervisor {
    /// Must be called inside a runtime. Nothing runs until the first [`Supervisor::converge`].
    pub fn new(
        host: Arc<dyn Host>,
        process_client: Arc<dyn ProcessClient>,
        ports: Ports,
        settings: LaunchSettings,
    ) -> Arc<Supervisor> {
        let supervisor = Arc::new(Supervisor {
            host,
            process_client,
            ports,
            settings,
            bricks: Mutex::default(),
            services: Mutex::default(),
            shd: Mutex::default(),
            shd_restarts: Mutex::default(),
            healing: Mutex::default(),
            rebalances: Mutex::default(),
            rebalance_log_lengths: Mutex::default(),
            monitors: Mutex::default(),
            counters: tokio::sync::Mutex::default(),
            strays_ended: AtomicBool::new(false),
            first_pid_files: Default::default(),
            first_shared: Default::default(),
            first_unnamed: Default::default(),
            named_again: Mutex::default(),
            first_quorum: FirstQuorum::default(),
            signers: Mutex::default(),
            disk_reads: DiskReads::default(),
            unanswered_stops: Mutex::default(),
            unanswered_attaches: Mutex::default(),
            warned_stops: Mutex::default(),
            detaches: Mutex::default(),
            mounting: Turns::default(),
            barriers: Mutex::default(),
            launching: Semaphore::new(LAUNCHES_MAX),
            launching_ports: Mutex::default(),
            multiplexing: tokio::sync::Mutex::default(),
            sharing: Mutex::default(),
            reloading: Turns::default(),
            reloaded: Mutex::default(),
            serving: Serving::default(),
            held_proxies: Mutex::default(),
            bitrot_pause: BitrotPause::default(),
            service_retry: Mutex::default(),
            watched: Mutex::default(),
            tasks: Mutex::default(),
            turns: Turns::default(),
            newer_volumes: NewerVolumes::default(),
            changed: watch::Sender::new(0),
        });
        let follower = tokio::spawn(Supervisor::follow_ports(Arc::downgrade(&supervisor)));
        supervisor.tasks.lock().push(AbortOnDropHandle::new(follower));
        supervisor
    }

    pub(super) fn processes_changed(&self) {
        self.changed.send_modify(|count| *count += 1);
    }

    /// Starts and stops processes until they match `view`, for `volumes` or, if empty, for all that
    /// are in the view or known here. Returns what failed.
    ///
    /// Volfiles must be on disk, and GETSPEC, SIGNIN and the brick's volfile-id served, before this is
    /// called. Bounded by the launches and stops of one volume; volumes go side by side. Calls for the
    /// same volume take turns; later ones must come with the same or a newer view.
    pub async fn converge(
        self: &Arc<Self>,
        view: Arc<View>,
        volumes: &[VolumeName],
    ) -> Vec<Failure> {
        let mut failures = self.converge_volumes(&view, volumes).await;
        failures.extend(self.serve(view).await.iter().cloned());
        failures
    }

    /// The same without the services.
    pub(super) async fn converge_volumes(
        self: &Arc<Self>,
        view: &Arc<View>,
        volumes: &[VolumeName],
    ) -> Vec<Failure> {
        if view.freshness == Freshness::Current && !self.strays_ended.swap(true, Ordering::Relaxed)
        {
            self.end_strays(view).await;
            self.end_stray_monitors(view).await;
            super::folder_history::FolderHistory::prune(&*self.host, view).await;
        }
        let names: BTreeSet<VolumeName> = match volumes {
            [] => {
                let known = self.bricks.lock();
                let moving = self.rebalances.lock();
                let known = known.keys().map(|key| &key.volume).chain(moving.keys());
                view.volumes.keys().chain(known).cloned().collect()
            }
            some => some.iter().cloned().collect(),
        };
        let each = names.into_iter().map(async |name| {
            // Workers follow a brick's changelog as the bitrot daemon does, so they end first (`detach_crashes`). The second call tells of failures.
            if view.volumes.get(&name).is_some_and(|it| !it.is_started() && it.is_replicating()) {
                self.converge_sessions(view, &name).await;
            }
            let mut failures = self.converge_bricks(view, &name).await;
            failures.extend(self.converge_rebalance(view, &name).await);
            failures.extend(self.converge_sessions(view, &name).await);
            failures.into_iter().map(|text| Failure { volume: Some(name.clone()), text }).collect()
        });
        let failures: Vec<Vec<Failure>> = futures_util::future::join_all(each).await;
        failures.concat()
    }

    /// From now on the daemons that serve several volumes go by this view, whichever one [`Supervisor::converge`] was called with. Its
    /// volfiles must be on disk.
    pub fn set_newest_view(&self, view: Arc<View>) {
        self.serving.set_newest(view);
    }

    /// Whether this daemon was told to speak IPv6 alone.
    pub fn speaks_inet6(&self) -> bool {
        self.settings.address_family.as_deref() == Some("inet6")
    }

    pub fn ports(&self) -> &Ports {
        &self.ports
    }

    /// The running process of one brick. The kernel is asked too, since a daemon that was frozen gets requests before it has noted an end.
    pub fn brick(&self, volume: &VolumeName, path: &str) -> Option<Running> {
        let noted = self.bricks.lock().get(&BrickKey::new(volume, path))?.state.running().cloned();
        noted.filter(|process| self.host.has_pid(process.pid))
    }

    /// Waits up to three seconds while this node has bricks of the volume that it expects, and has neither found nor tried to start yet.
    /// Right after the daemon's start they would pass for down.
    pub async fn await_known_bricks(&self, view: &View, volume: &str) {
        let Some(volume) = view.any_volume(volume) else { return };
        let is_unknown = |path: &str| {
            self.ports.is_expected(path)
                && !self.bricks.lock().contains_key(&BrickKey::new(&volume.name, path))
        };
        let until = tokio::time::Instant::now() + FIND_TIMEOUT;
        while volume.local_bricks(view.me).any(|(_, brick)| is_unknown(&brick.path))
            && tokio::time::Instant::now() < until
        {
            tokio::time::sleep(EXPECTED_POLL).await;
        }
    }

    /// Of the volume's brick that is known to run for the longest time.
    pub fn running_since(&self, volume: &str) -> Option<tokio::time::Instant> {
        let bricks = self.bricks.lock();
        let own = bricks.iter().filter(|(key, _)| key.volume.as_str() == volume);
        own.filter_map(|(_, it)| it.state.running().map(|_| it.since)).min()
    }

    /// The services that `volume status` lists for this volume, in its order.
    pub fn services(&self, volume: &Volume) -> Vec<(&'static ServiceKind, Option<Running>)> {
        let listed = daemons_of(volume).filter(|kind| !kind.title.is_empty());
        listed.map(|kind| (kind, self.service(kind.name, &volume.name))).collect()
    }

    /// The rebalance process of a volume, running or ended.
    pub fn rebalance(&self, volume: &VolumeName) -> Option<ObservedRebalance> {
        let record = self.rebalances.lock().get(volume)?.clone();
        let process = record.state.running().cloned();
        let RebalanceRecord { task, launching, adopted, has_not_started, .. } = record;
        Some(ObservedRebalance { task, process, launching, adopted, has_not_started })
    }

    /// Every rebalance process, running or ended, that this daemon has acted on.
    pub fn rebalances(&self) -> Vec<(VolumeName, ObservedRebalance)> {
        let names: Vec<VolumeName> = self.rebalances.lock().keys().cloned().collect();
        names.into_iter().filter_map(|name| Some((name.clone(), self.rebalance(&name)?))).collect()
    }

    /// The running process of a service: `rebalance`, or a name of the table. Volume daemons are looked up by
    /// volume.
    pub fn service(&self, name: &str, volume: &VolumeName) -> Option<Running> {
        if name == "rebalance" {
            return self.rebalance(volume)?.process;
        }
        if name == SELF_HEAL.name {
            let shd = self.shd.lock();
            let record = shd.as_ref().filter(|record| record.served.contains_key(volume))?;
            return record.state.running().cloned();
        }
        let kind = SERVICES.into_iter().find(|kind| kind.name == name)?;
        let services = self.services.lock();
        let own = services.get(&(kind.name, volume.as_str().to_owned()));
        let record = own.or_else(|| services.get(&(kind.name, String::new())))?;
        record.state.running().cloned()
    }

    /// Everything that should run here and does not, until something is done about it.
    pub fn dead(&self) -> Vec<DeadProcess> {
        let mut dead: Vec<DeadProcess> = {
            let bricks = self.bricks.lock();
            let ended = bricks.iter().filter(|(_, record)| record.state == State::Dead);
            let why = |record: &BrickRecord| {
                Some(record.retry.as_ref()?.why.clone()).filter(|why| !why.is_empty())
            };
            ended.map(|(key, record)| DeadProcess::Brick(key.clone(), why(record))).collect()
        };
        let services = self.services.lock();
        let ended = services.iter().filter(|(_, record)| record.state == State::Dead);
        dead.extend(ended.map(|((name, volume), _)| {
            DeadProcess::Service(name, Some(volume.clone()).filter(|volume| !volume.is_empty()))
        }));
        let healer = self.shd.lock();
        if healer.as_ref().is_some_and(|record| record.state == State::Dead) {
            dead.push(DeadProcess::Service(SELF_HEAL.name, None));
        }
        dead
    }

    /// Calls a process as found by [`Supervisor::brick`] or [`Supervisor::service`]; `who` names it in errors.
    ///
    /// # Errors
    /// [`CallFailed`]; a process's "no" is an answer.
    pub async fn call(
        &self,
        process: Option<Running>,
        who: &str,
        procedure: BrickProc,
        name: &str,
        input: Dict,
    ) -> Result<BrickAnswer, CallFailed> {
        let process = process.ok_or_else(|| CallFailed::NotRunning(who.to_owned()))?;
        let call = ProcessCall::new(procedure, name, input, CALL_TIMEOUT);
        let answer = self.process_client.call(&process.socket, call).await;
        answer.map_err(|source| CallFailed::Call { who: who.to_owned(), source })
    }

    /// Counts changes of what runs.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }
}

#[cfg(test)]
#[path = "supervisor_tests.rs"]
mod tests;
