//! This node's part in snapshots: what its bricks lie on, writers that wait, and the snapshots of its bricks.
//!
//! A command that dies leaves nothing behind: writers go on by themselves, and what it had begun to make is on
//! record as nobody's (`unowned`).

use super::node::{LocalNode, no_such_volume};
use super::request::{GetSnapshotSpace, HoldWrites, PlanSnapshot, TakeSnapshot};
use super::response::{BrickSpace, NodeStatus, PlannedBrick};
use super::snapshot_work::SnapshotWork;
use crate::host::{BrickPlace, Host, driver_of, in_own_task, plan_snapshot, snapshot_under};
use crate::model::{Brick, Refusal, Volume, is_in_snapshot_mounts};
use crate::store::View;
use crate::supervise::{BarrierError, Supervisor};
use futures_util::future::join_all;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// Writers never wait longer than this for a snapshot, whatever becomes of the command: clients would notice.
/// Bricks that no daemon looks after any more let them go on after two minutes.
const HOLD_MAX: Duration = Duration::from_secs(30);
/// An event takes milliseconds, and a busy machine its time.
const VIEW_TIMEOUT: Duration = Duration::from_secs(10);

impl LocalNode {
    pub(super) async fn plan_snapshot(
        &self,
        asked: &PlanSnapshot,
    ) -> Result<Vec<PlannedBrick>, Refusal> {
        let view = self.store.view();
        let volume = view.any_volume(&asked.volume).ok_or_else(no_such_volume)?;
        self.supervisor.await_known_bricks(&view, &asked.volume).await;
        let status = NodeStatus::observed(&self.supervisor, &view, &asked.volume);
        let plan = async |(index, brick): (usize, &Brick)| {
            let name = format!("{}_{index}", asked.name);
            let planned =
                plan_snapshot(&*self.host, &brick.path, &name).await.map_err(Refusal::staged)?;
            // Before release 11 the bricks of a snapshot have to be marked as its own.
            let planned = planned
                .filter(|it| view.release.keeps_marks_in_snapshots() || !it.mount.is_read_only());
            let runs = status.brick(brick).is_some_and(|row| row.online);
            Ok(PlannedBrick::new(&brick.path, runs, planned))
        };
        let planned = join_all(volume.local_bricks(view.me).map(plan)).await;
        planned.into_iter().collect()
    }

    fn held_bricks(&self, snapshot: Uuid, volume: Arc<Volume>) -> HeldBricks {
        let paths = volume.local_bricks(self.me()).map(|(_, brick)| brick.path.clone()).collect();
        let (work, supervisor) = (self.snapshot_work.clone(), self.supervisor.clone());
        HeldBricks { work, supervisor, snapshot, volume, paths }
    }

    /// For a daemon that is about to end: bricks would hold writes back for two minutes. The snapshots that are under way fail.
    pub async fn let_all_writers_go(&self) {
        self.snapshot_work.is_closed.store(true, Ordering::SeqCst);
        let view = self.store.view();
        let let_go = async |(snapshot, id)| {
            let volume = view.volumes.values().find(|it| it.id == id)?;
            Some(self.held_bricks(snapshot, volume.clone()).let_go().await)
        };
        join_all(self.snapshot_work.all_held().into_iter().map(let_go)).await;
    }

    /// Has the volume's writers wait, or go on. That they went on too early is found out at the end.
    pub(super) async fn hold_writes(&self, asked: &HoldWrites) -> Result<(), Refusal> {
        let view = self.store.view();
        let volume = view.volume(&asked.volume).cloned().ok_or_else(no_such_volume)?;
        let held = self.held_bricks(asked.snapshot, volume);
        match asked.on {
            true => held.hold().await.map_err(Refusal::staged),
            false => {
                let in_time = in_own_task(async move { held.let_go().await }).await;
                self.finish_snapshots(asked.snapshot).await;
                let late = || Refusal::staged("Writes could not be held back long enough");
                in_time.then_some(()).ok_or_else(late)
            }
        }
    }

    pub(super) async fn take_snapshots(&self, asked: &TakeSnapshot) -> Result<(), Refusal> {
        let unknown = || Refusal::staged("The snapshot is not known here");
        // The view may be a little behind who asks.
        let is_there = |view: &View| view.unowned.contains_key(&asked.id);
        self.store.shows(Instant::now() + VIEW_TIMEOUT, is_there).await;
        if !is_there(&self.store.view()) {
            return Err(unknown());
        }
        let turn = self.snapshot_work.turns.take(&asked.id).await;
        let view = self.store.view();
        let unowned = view.unowned.get(&asked.id).filter(|unowned| unowned.maker.is_some());
        let unowned = unowned.ok_or_else(unknown)?;
        let source = view.any_volume(&asked.volume).ok_or_else(no_such_volume)?;
        let pairs = source.bricks.iter().zip(&unowned.bricks);
        let own = pairs.filter(|(_, copy)| copy.node == view.me);
        let own: Vec<(String, Brick)> =
            own.map(|(brick, copy)| (brick.path.clone(), copy.clone())).collect();
        let host = self.host.clone();
        // In a task of its own: whoever gives up on the response must not remove what is still to come.
        let taken = tokio::spawn(async move {
            let taken = join_all(own.iter().map(|(path, copy)| take(&*host, path, copy))).await;
            drop(turn);
            taken.into_iter().collect::<Result<(), String>>()
        });
        let taken = taken.await.unwrap_or_else(|error| Err(error.to_string()));
        taken.map_err(Refusal::staged)?;
        if !self.snapshot_work.is_held(asked.id) {
            self.finish_snapshots(asked.id).await;
        }
        Ok(())
    }

    async fn finish_snapshots(&self, id: Uuid) {
        let view = self.store.view();
        let Some(unowned) = view.unowned.get(&id) else { return };
        let own = unowned.bricks.iter().filter(|brick| brick.node == view.me);
        let finish = async |brick: &Brick| {
            let Some(mount) = &brick.mount else { return };
            if let Ok(driver) = driver_of(&*self.host, mount) {
                driver.finish(&*self.host, mount).await;
            }
        };
        join_all(own.map(finish)).await;
    }

    /// The file system of a snapshot, a clone or a restored volume is removed with that, also when the daemon has not mounted it.
    /// `path`: as it was given. One that names the daemon's own mount is judged by the command, which knows whose brick it is.
    pub(super) async fn refuse_place_on_snapshot(
        &self,
        path: &str,
        place: &BrickPlace,
    ) -> Result<(), Refusal> {
        if is_in_snapshot_mounts(path) {
            return Ok(());
        }
        let view = self.store.view();
        let of_volumes =
            view.volumes.values().chain(view.snapshot_volumes()).flat_map(|it| &it.bricks);
        let bricks = of_volumes.chain(view.unowned.values().flat_map(|it| &it.bricks));
        let own = Vec::from_iter(bricks.filter(|brick| brick.node == view.me));
        match snapshot_under(&*self.host, &[&place.real_path], &own)
            .await
            .map_err(Refusal::staged)?
        {
            None => Ok(()),
            Some((_, brick)) => Err(Refusal::staged(format!(
                "{path} would lie on the file system of a snapshot, and be deleted with the brick {}. To use its files, copy them, or \
                 take a snapshot of that file system by hand",
                brick.spec()
            ))),
        }
    }

    pub(super) async fn snapshot_space(
        &self,
        asked: &GetSnapshotSpace,
    ) -> Result<Vec<BrickSpace>, Refusal> {
        let view = self.store.view();
        let volume = view.any_volume(&asked.volume).ok_or_else(no_such_volume)?;
        let bricks = Vec::from_iter(volume.local_bricks(view.me).map(|(_, brick)| brick.clone()));
        // A driver may mount something for its look and has to unmount it, also if the caller has hung up. With the turn such
        // callers leave one look behind at most.
        let (host, turn) = (self.host.clone(), self.snapshot_work.looks.take(&volume.id.0).await);
        let look = in_own_task(async move {
            let _turn = turn;
            join_all(bricks.iter().map(|brick| space_of(&*host, brick))).await
        });
        Ok(look.await.into_iter().flatten().collect())
    }
}

async fn space_of(host: &dyn Host, brick: &Brick) -> Option<BrickSpace> {
    let mount = brick.mount.as_ref()?;
    let space = driver_of(host, mount).ok()?.space(host, mount).await;
    let (group, used, size) = (space.group, space.used, space.size);
    Some(BrickSpace { path: brick.path.clone(), group, used, size })
}

async fn take(host: &dyn Host, path: &str, copy: &Brick) -> Result<(), String> {
    let Some(mount) = &copy.mount else { return Ok(()) };
    let place = host.real_path(path).await.map_err(|error| format!("{path}: {error}"))?;
    let from = place.strip_suffix(copy.mount_dir.trim_end_matches('/'));
    let from = from.ok_or_else(|| format!("{path} has another place now"))?;
    let from = if from.is_empty() { "/" } else { from };
    driver_of(host, mount)?.take(host, from, mount).await
}

/// This node's bricks of a volume, and the snapshot that writers wait for.
#[derive(Clone)]
struct HeldBricks {
    work: Arc<SnapshotWork>,
    supervisor: Arc<Supervisor>,
    snapshot: Uuid,
    volume: Arc<Volume>,
    paths: Vec<String>,
}

impl HeldBricks {
    /// # Errors
    /// A brick does not do it. Whoever asked lets writers go on.
    async fn hold(self) -> Result<(), String> {
        // Bricks are told one thing at a time, so that they end up as the last one who asked wants them.
        let _turn = self.work.turns.take(&self.volume.id.0).await;
        let since = self.work.hold(self.snapshot, self.volume.id);
        // First of all, and in a task of its own: whoever asked may be gone at any moment.
        tokio::spawn(self.clone().let_go_in_the_end());
        match since {
            // After the note above, so that a daemon that ends either finds the note or is seen here.
            _ if self.work.is_closed.load(Ordering::SeqCst) => {
                Err("glusterd is stopping".to_owned())
            }
            None => {
                let tell = async |path: &String| {
                    self.supervisor.set_barrier(&self.volume, path, true).await
                };
                let told = join_all(self.paths.iter().map(tell)).await;
                told.into_iter().collect::<Result<(), _>>().map_err(|why| why.to_string())?;
                self.work.confirm(self.snapshot);
                Ok(())
            }
            Some(since) if since.elapsed() < HOLD_MAX => Ok(()),
            Some(_) => Err("Other snapshots of the volume are being taken: try again".to_owned()),
        }
    }

    async fn let_go_in_the_end(self) {
        tokio::time::sleep(HOLD_MAX).await;
        if self.work.is_held(self.snapshot) {
            tracing::warn!(volume = %self.volume.name, "writers waited for a snapshot, and go on");
            self.let_go().await;
        }
    }

    /// Whether writers have waited until now. Bricks that cannot be told let them go on by themselves.
    async fn let_go(&self) -> bool {
        let _turn = self.work.turns.take(&self.volume.id.0).await;
        let (mut in_time, may_go) = self.work.release(self.snapshot, self.volume.id);
        if may_go {
            let tell =
                async |path: &String| self.supervisor.set_barrier(&self.volume, path, false).await;
            let told = join_all(self.paths.iter().map(tell)).await;
            for why in told.into_iter().filter_map(Result::err) {
                tracing::warn!(volume = %self.volume.name, %why, "a barrier was not lifted as usual");
                in_time &= !matches!(why, BarrierError::Refused { .. });
            }
        }
        in_time
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::BrickFs;
    use crate::host::fake::FakeHost;
    use crate::rpc::brick::BrickAnswer;
    use crate::rpc::client::CallError;
    use crate::supervise::ports::Ports;
    use crate::supervise::{LaunchSettings, ProcessCall, ProcessClient, sample};
    use async_trait::async_trait;

    #[derive(Debug)]
    struct SilentProcesses;

    #[async_trait]
    impl ProcessClient for SilentProcesses {
        async fn listener(&self, _socket: &str) -> Option<i32> {
            None
        }

        async fn call(&self, _: &str, _: ProcessCall) -> Result<BrickAnswer, CallError> {
            std::future::pending().await
        }
    }

    /// It was given by a node that led the pool's upkeep, and does so no more.
    #[tokio::test(start_paused = true)]
    async fn writers_go_on_though_the_command_was_dropped_half_way() {
        let host = Arc::new(FakeHost::new(1));
        let volume = sample::volume("v", &["/bricks/a"]);
        host.fs.mkdir("/bricks/a", 0o755).unwrap();
        let mark = volume.id.0.as_bytes();
        host.fs.set_xattr("/bricks/a", "trusted.glusterfs.volume-id", mark, true).unwrap();
        let settings = LaunchSettings { ports: 50000..=50009, ..LaunchSettings::default() };
        let supervisor =
            Supervisor::new(host, Arc::new(SilentProcesses), Ports::default(), settings);
        let view = Arc::new(sample::view(vec![volume.clone()]));
        assert!(supervisor.converge(view, &[]).await.is_empty());
        let held = HeldBricks {
            work: Arc::default(),
            supervisor,
            snapshot: Uuid::from_u128(5),
            volume: Arc::new(volume),
            paths: vec!["/bricks/a".into()],
        };
        let dropped = tokio::time::timeout(Duration::from_secs(1), held.clone().hold()).await;
        assert!(dropped.is_err() && held.work.is_held(held.snapshot));
        tokio::time::sleep(HOLD_MAX).await;
        assert!(!held.work.is_held(held.snapshot));
    }
}
