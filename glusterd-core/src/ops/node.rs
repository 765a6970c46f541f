//! This node as commands see it: its bricks' directories and its processes.

use super::clients::Clients;
use super::converge::Converger;
use super::departures::Departures;
use super::marks::{Marks, refuse_taken};
use super::request::{CallBrick, CallService, CheckBricks, MarkBricks};
use super::response::{BrickStatus, CheckedBricks, NodeStatus, ServiceRow};
use super::roots::RootSettings;
use super::service_calls::with_short_client_names;
use super::snapshot_work::SnapshotWork;
use super::speed::test_speed;
use crate::health::Trends;
use crate::host::{BrickPlace, HookQueue, Host, MarkBrick, PrepareBrick, StartBrick};
use crate::membership::{CallingEnd, JoinRoles, MemberClient, OwnStore};
use crate::model::{Brick, BrickRef, NodeId, Refusal, Volume, VolumeName, errno};
use crate::rpc::Dict;
use crate::rpc::brick::{BrickAnswer, BrickProc};
use crate::store::{Store, View};
use crate::supervise::{CallFailed, DiskReads, Running, Supervisor, Turns};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

#[derive(Debug)]
pub struct LocalNode {
    pub store: Arc<Store>,
    pub host: Arc<dyn Host>,
    pub supervisor: Arc<Supervisor>,
    pub converger: Arc<Converger>,
    pub hooks: HookQueue,
    pub clients: Arc<dyn Clients>,
    pub marks: Arc<Marks>,
    pub departures: Arc<Departures>,
    pub snapshot_work: Arc<SnapshotWork>,
    /// For quota's mounts and crawls, by the path that they use.
    pub quota_turns: Arc<Turns<String>>,
    /// The requests for a volume's volfile that come at the same time share one look.
    pub mount_looks: Arc<Turns<VolumeName, Option<MountLook>>>,
    /// For requests that are polled, and look at a disk which may hang.
    pub disk_reads: DiskReads,
    pub roots: RootSettings,
    pub trends: Arc<Trends>,
    /// With a bind address only that one is this node, as for several daemons on one machine.
    pub bind_address: Option<String>,
    /// The built-in store, if that is the coordination service.
    pub own_store: Option<Arc<dyn OwnStore>>,
    pub join_roles: Arc<JoinRoles>,
    pub calling_end: CallingEnd,
    /// Calls to other daemons at their port.
    pub member_client: Arc<dyn MemberClient>,
}

/// What the bricks of a volume have said of their mounts.
#[derive(Debug)]
pub struct MountLook {
    pub(super) begun: Instant,
    /// Addresses. `None`: no brick has answered.
    pub(super) machines: Option<BTreeSet<String>>,
}

/// One read, which waits for an election at worst.
pub(super) const CATCH_UP: Duration = Duration::from_secs(2);
/// An event takes milliseconds, and a busy machine its time.
const VIEW_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn no_such_volume() -> Refusal {
    Refusal::staged("no such volume")
}

impl LocalNode {
    pub(super) fn me(&self) -> NodeId {
        self.store.view().me
    }

    pub(super) async fn check_bricks(&self, asked: &CheckBricks) -> Result<CheckedBricks, Refusal> {
        self.marks.cleaned_up().await;
        if !asked.compared
            && let Some(places) = self.overlaps(&asked.bricks, asked.instead_of.as_deref()).await
        {
            return Ok(CheckedBricks::Overlap(places));
        }
        self.refuse_aliases(asked).await?;
        let (mut checked, mut in_doubt) = (Vec::with_capacity(asked.bricks.len()), BTreeMap::new());
        for (host, path) in &asked.bricks {
            if !in_doubt.contains_key(host) {
                let for_sender = asked.addresses.get(host).map_or(&[][..], Vec::as_slice);
                in_doubt.insert(host, !self.is_surely_me(host, for_sender).await);
            }
            self.supervisor.finish_stop(path).await.map_err(Refusal::staged)?;
            let brick = PrepareBrick {
                volume: asked.volume.clone(),
                host: host.clone(),
                path: path.clone(),
                force: asked.force,
                ignore_partition: asked.any_device,
                refuses_root_device: asked.refuses_root_device,
                by_mount_table: self.store.view().release.has_mount_table_checks(),
            };
            let mut place = self.host.check_brick(&brick).await.map_err(Refusal::staged)?;
            self.refuse_place_on_snapshot(path, &place).await?;
            self.compare_with_own_copy(&asked.volume, path, &mut place).await?;
            checked.push(BrickPlace { is_host_in_doubt: in_doubt[host], ..place });
        }
        Ok(CheckedBricks::Fit(checked))
    }

    /// Where the bricks lie, if one of them meets another one.
    async fn overlaps(
        &self,
        bricks: &[(String, String)],
        instead_of: Option<&str>,
    ) -> Option<Vec<String>> {
        let mut places = Vec::with_capacity(bricks.len());
        for (_, path) in bricks {
            let place = self.host.real_path(path).await;
            places.push(place.unwrap_or_else(|_| path.clone()));
        }
        let view = self.store.view();
        let instead_of = instead_of.map(|path| BrickRef { node: view.me, path: path.to_owned() });
        let here: Vec<_> = places.iter().map(|place| (view.me, place.as_str())).collect();
        view.in_the_way(&here, instead_of.as_ref()).map(|_| places)
    }

    pub(super) async fn mark_bricks(
        &self,
        asked: &MarkBricks,
        until: Instant,
    ) -> Result<(), Refusal> {
        let MarkBricks { volume_id, bricks, force } = asked;
        self.marks.cleaned_up().await;
        // Read again after a crash, a request may be older than the end of its volume.
        let volume = self.await_volume(*volume_id).await;
        let volume = volume.ok_or_else(|| Refusal::staged("The volume is not known here"))?;
        let paths: Vec<&str> = bricks.iter().map(|(_, path)| path.as_str()).collect();
        let local: Vec<&str> =
            volume.local_bricks(self.me()).map(|(_, brick)| brick.path.as_str()).collect();
        let has_all = paths.iter().all(|path| local.contains(path));
        let noted = self.marks.write(*volume_id, &paths, has_all, until).await;
        noted.map_err(unwritable)?;
        if !has_all {
            self.catch_up().await;
            refuse_taken(&self.store.view(), *volume_id, &paths)?;
        }
        for (host, path) in bricks {
            let (volume_id, host, path) = (*volume_id, host.clone(), path.clone());
            let mark = MarkBrick { volume_id, host, path, force: *force };
            self.host.mark_brick(&mark).await.map_err(Refusal::staged)?;
            if !local.contains(&mark.path.as_str()) {
                crate::supervise::forget_folders(&*self.host, &volume, &mark.path).await;
            }
        }
        if self.volume_of(*volume_id).is_none() {
            // Taken back meanwhile, and looked for before the last mark was set.
            self.unmark_bricks(*volume_id, bricks).await;
        }
        Ok(())
    }

    fn volume_of(&self, id: Uuid) -> Option<Arc<Volume>> {
        self.store.view().volumes.values().find(|volume| volume.id.0 == id).cloned()
    }

    /// Bricks are marked for volumes that exist; the view may be a little behind who asks.
    async fn await_volume(&self, id: Uuid) -> Option<Arc<Volume>> {
        let is_there = |view: &View| view.volumes.values().any(|volume| volume.id.0 == id);
        self.store.shows(Instant::now() + VIEW_TIMEOUT, is_there).await;
        self.volume_of(id)
    }

    pub(super) async fn unmark_bricks(&self, volume_id: Uuid, bricks: &[(String, String)]) {
        // Who is still marking them looks for the volume afterwards, and must not find it.
        self.catch_up().await;
        for (_, path) in bricks {
            self.restore_root(volume_id, path).await;
            if let Err(text) = self.host.unmark_brick(path, volume_id).await {
                tracing::warn!(path, text, "a brick mark of a volume that is not to be stays");
            }
        }
        self.marks.forget(volume_id).await;
    }

    pub(super) fn keep_marks(&self, volumes: &[VolumeName]) {
        let view = self.store.view();
        for volume in volumes.iter().filter_map(|name| view.volumes.get(name)) {
            self.marks.has_converged(volume.id.0);
        }
    }

    pub(super) async fn check_start(&self, volume: &str, force: bool) -> Result<(), Refusal> {
        let view = self.store.view();
        let volume = view.volume(volume).ok_or_else(no_such_volume)?;
        if let Some(why) = self.converger.refuse_start(&volume.name) {
            return Err(Refusal::staged(why));
        }
        for (_, brick) in volume.local_bricks(self.me()).filter(|(_, b)| b.snap_status >= 0) {
            // A crash between create's commit and its marks leaves a volume without them.
            let is_first = volume.start_epoch == 0;
            let start = StartBrick {
                volume: volume.name.to_string(),
                volume_id: volume.id.0,
                host: brick.host.clone(),
                path: brick.path.clone(),
                mount_dir: brick.mount_dir.clone(),
                force,
                is_first,
            };
            self.host.check_brick_start(&start).await.map_err(Refusal::staged)?;
            self.refuse_hidden_shards(volume, brick, force).await?;
        }
        Ok(())
    }

    pub(super) async fn status(&self, volume: &str, detail: bool) -> NodeStatus {
        self.supervisor.await_known_bricks(&self.store.view(), volume).await;
        let mut status = NodeStatus::observed(&self.supervisor, &self.store.view(), volume);
        if detail {
            for row in &mut status.bricks {
                row.detail = self.host.fs_detail(&row.path).await.ok();
            }
        }
        status
    }

    pub(super) async fn call_brick(
        &self,
        asked: &CallBrick,
        until: Instant,
    ) -> Result<Dict, Refusal> {
        let CallBrick { volume, path, procedure, name, input } = asked;
        let volume = VolumeName::parse(volume).ok_or_else(no_such_volume)?;
        let mut input = Dict::decode_or_empty(input).unwrap_or_default();
        let process = self.supervisor.brick(&volume, path);
        if process.is_some() {
            test_speed(&*self.host, path, &mut input, until).await;
        }
        let call = self.supervisor.call(process, path, BrickProc(*procedure), name, input);
        answer(tokio::time::timeout_at(until, call).await).map(with_short_client_names)
    }

    pub(super) async fn call_service(
        &self,
        asked: &CallService,
        until: Instant,
    ) -> Result<Dict, Refusal> {
        let CallService { service, volume, procedure, name, .. } = asked;
        let volume = VolumeName::parse(volume).ok_or_else(no_such_volume)?;
        let input = asked.checked_input()?;
        let process = self.supervisor.service(service, &volume);
        let call = self.supervisor.call(process, service, BrickProc(*procedure), name, input);
        answer(tokio::time::timeout_at(until, call).await)
    }
}

pub(super) fn unwritable(error: std::io::Error) -> Refusal {
    Refusal::staged(format!("The working directory cannot be written: {error}"))
}

/// What a process answered, perhaps an empty "no", or why there is no answer. `BRICK_DOWN` is the number of one
/// that does not run.
fn answer(
    called: Result<Result<BrickAnswer, CallFailed>, tokio::time::error::Elapsed>,
) -> Result<Dict, Refusal> {
    match called {
        Err(_) => Err(Refusal::staged("the process did not answer in time")),
        Ok(Err(failed @ CallFailed::NotRunning(_))) => {
            Err(Refusal::staged(failed.to_string()).with_errno(errno::BRICK_DOWN))
        }
        Ok(Err(failed)) => Err(Refusal::staged(failed.to_string())),
        Ok(Ok(answer)) if answer.op_ret < 0 => Err(Refusal::staged(answer.op_errstr)),
        Ok(Ok(answer)) => Ok(answer.output),
    }
}

impl NodeStatus {
    /// The rows of a volume's processes on this node.
    pub fn observed(supervisor: &Supervisor, view: &View, volume: &str) -> NodeStatus {
        let Some(volume) = view.any_volume(volume) else { return NodeStatus::default() };
        let pid = |process: &Running| u32::try_from(process.pid).ok();
        let brick = |(_, brick): (usize, &Brick)| {
            let process = supervisor.brick(&volume.name, &brick.path);
            let online = process
                .as_ref()
                .is_some_and(|process| supervisor.ports().carries(&brick.path, process.port));
            BrickStatus {
                path: brick.path.clone(),
                port: process.as_ref().map_or(0, |process| process.port),
                pid: process.as_ref().filter(|_| online).and_then(pid),
                online,
                detail: None,
            }
        };
        let service =
            |(kind, process): (&crate::supervise::ServiceKind, Option<Running>)| ServiceRow {
                title: kind.title.to_owned(),
                port: process.as_ref().map_or(0, |process| process.port),
                pid: process.as_ref().and_then(pid),
                online: process.is_some(),
            };
        NodeStatus {
            bricks: volume.local_bricks(view.me).map(brick).collect(),
            services: supervisor.services(volume).into_iter().map(service).collect(),
        }
    }
}
