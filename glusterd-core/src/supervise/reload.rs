//! Makes a brick load its volfile again though nothing in it has changed: for its signer, and before another brick leaves its process.
//!
//! A process of GlusterFS 11 keeps pointers into the brick that has loaded a volfile last. If that brick leaves, the process crashes at the next
//! change of any of its bricks. Facts: xlators/protocol/server/src/server.c, `server_reconfigure` (v11.1); GlusterFS's issue 3600.

use super::disk_reads::{DISK_TIMEOUT, disk_of};
use super::record::{BrickKey, Running};
use super::service::has_bitrot;
use super::supervisor::Supervisor;
use crate::host::{Host, Signal};
use crate::model::{Brick, Volume};
use crate::options::process_options_apart;
use crate::store::View;
use std::io;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Of the bricks that stay, and the time that each has.
const DISKS_TRIED_MAX: usize = 4;
const DISK_LOOK_TIMEOUT: Duration = Duration::from_secs(3);
/// For a process to ask for its volfiles, of which it may have hundreds.
const FETCH_BOUND: Duration = Duration::from_secs(5);
const LOOK: Duration = Duration::from_millis(20);
/// A process does not say when it has loaded what it was given.
pub(super) const LOADING: Duration = Duration::from_millis(300);

/// It is there from the request to load the volfile until the brick fetches that.
fn awaited_mark(host: &dyn Host, volume: &Volume, brick: &Brick) -> String {
    host.dirs().brick_reload_mark(volume, brick) + "-awaited"
}

async fn has_empty_line(host: &dyn Host, volume: &Volume, brick: &Brick) -> bool {
    host.read(&host.dirs().brick_reload_mark(volume, brick), 0).await.is_ok()
}

/// What is put behind the volfile of a brick of this node that is being fetched: nothing, or an empty line, which makes it another text for the brick.
pub async fn volfile_ending(host: &dyn Host, volume: &Volume, brick: &Brick) -> &'static [u8] {
    let awaited = awaited_mark(host, volume, brick);
    if host.read(&awaited, 0).await.is_ok()
        && let Err(error) = host.unlink(&awaited).await
    {
        tracing::warn!(%error, "{awaited} stays");
    }
    if has_empty_line(host, volume, brick).await { b"\n" } else { b"" }
}

/// A stop waits for its turn for less than this.
const FORGOTTEN: Duration = Duration::from_secs(600);

impl Supervisor {
    /// Returns without waiting for it.
    pub(super) async fn reload_brick(
        &self,
        volume: &Volume,
        brick: &Brick,
        process: &Running,
    ) -> io::Result<()> {
        let mark = self.host.dirs().brick_reload_mark(volume, brick);
        match has_empty_line(&*self.host, volume, brick).await {
            false => self.host.write(&mark, b"").await?,
            true => self.host.unlink(&mark).await?,
        }
        self.host.write(&awaited_mark(&*self.host, volume, brick), b"").await?;
        self.host.signal(&process.reference(), Signal::Hup).await.map(drop)
    }

    /// For a brick that is about to be attached: the process reads its file from the disk, and would load it again at the next fetch.
    pub(super) async fn forget_reloads(&self, volume: &Volume, brick: &Brick) {
        self.unlink(&self.host.dirs().brick_reload_mark(volume, brick)).await;
    }

    /// Makes a brick that stays in the process the last one to have loaded its volfile. The one that leaves must not be recorded as running.
    pub(super) async fn reload_before_detach(&self, view: &View, process: &Running) {
        if !view.release.keeps_pointers_into_bricks() {
            return;
        }
        let asked = Instant::now();
        let _turn = self.reloading.take(&process.pid).await;
        // One reload does for all bricks that were waiting when it began.
        if self.reloaded.lock().get(&process.pid).is_some_and(|begun| *begun > asked) {
            return;
        }
        self.reloaded.lock().retain(|_, begun| begun.elapsed() < FORGOTTEN);
        self.reloaded.lock().insert(process.pid, Instant::now());
        let Some((volume, brick)) = self.staying_brick(view, process).await else { return };
        let awaited = awaited_mark(&*self.host, volume, brick);
        let fetched = async {
            self.reload_brick(volume, brick, process).await?;
            while self.host.read(&awaited, 0).await.is_ok() {
                sleep(LOOK).await;
            }
            io::Result::Ok(())
        };
        match timeout(FETCH_BOUND, fetched).await.unwrap_or_else(|late| Err(late.into())) {
            Ok(()) => sleep(LOADING).await,
            Err(error) => {
                tracing::warn!(%error, path = brick.path, "a brick has not fetched its volfile before another one leaves")
            }
        }
    }

    /// A brick that this daemon has yet to adopt goes by its pid file.
    async fn carried_bricks<'v>(
        &self,
        view: &'v View,
        process: &Running,
    ) -> Vec<(&'v Volume, &'v Brick)> {
        let mut carried = Vec::new();
        for volume in view.volumes.values().chain(view.snapshot_volumes()) {
            for (_, brick) in volume.local_bricks(view.me) {
                let key = BrickKey::new(&volume.name, &brick.path);
                let recorded =
                    self.bricks.lock().get(&key).map(|it| it.state.running() == Some(process));
                let is_carried = match recorded {
                    Some(is_carried) => is_carried,
                    None if !volume.is_started() => false,
                    None => {
                        let pid_file = self.host.dirs().brick_pid_file(volume, brick);
                        self.host
                            .process_of(&pid_file)
                            .await
                            .is_some_and(|it| it.pid == process.pid)
                    }
                };
                carried.extend(is_carried.then_some((&**volume, brick)));
            }
        }
        carried
    }

    /// A process that loads the volfile of a brick whose disk hangs serves none of its bricks after a while.
    async fn first_that_answers<'v>(
        &self,
        bricks: &[(&'v Volume, &'v Brick)],
    ) -> Option<(&'v Volume, &'v Brick)> {
        let tried = &bricks[..bricks.len().min(DISKS_TRIED_MAX)];
        for (at, (volume, brick)) in tried.iter().enumerate() {
            let (host, path) = (self.host.clone(), brick.path.clone());
            let is_written = volume.snapshot.is_none();
            let look = async move {
                drop(host.brick_usage(&path, 1).await);
                // A frozen disk answers that, and so may one that hangs, from the cache.
                if is_written {
                    host.probe_disk(&path).await;
                }
            };
            let disk = format!("usage of {}", disk_of(volume, brick));
            // The last one's disk may only be busy, and no other brick is left to load its volfile.
            let bound = if at + 1 == tried.len() { DISK_TIMEOUT } else { DISK_LOOK_TIMEOUT };
            if self.disk_reads.within(disk, bound, look).await.is_some() {
                return Some((volume, brick));
            }
        }
        if let Some((_, first)) = tried.first() {
            tracing::warn!(
                path = first.path,
                "the disks of the bricks that stay in a process do not answer, and it can crash at a later change: restart its bricks"
            );
        }
        None
    }

    /// One without bitrot detection if there is one: loading a volfile can cost a process a signer. `None` too if that would change what
    /// the process applies to the other volumes.
    async fn staying_brick<'v>(
        &self,
        view: &'v View,
        process: &Running,
    ) -> Option<(&'v Volume, &'v Brick)> {
        let (mut staying, blocked) = (self.carried_bricks(view, process).await, view.blocked());
        staying.retain(|(volume, _)| volume.is_started() && !blocked.contains(&volume.name));
        staying.sort_by_cached_key(|(volume, brick)| {
            (self.has_barrier(&brick.path), has_bitrot(volume))
        });
        let chosen = self.first_that_answers(&staying).await?;
        let apart: Vec<&str> = staying
            .iter()
            .flat_map(|(volume, _)| process_options_apart(volume, chosen.0))
            .collect();
        if let Some(key) = apart.first() {
            tracing::warn!(
                pid = process.pid,
                "volumes of one process have different values of {key}: stop and start them"
            );
        }
        apart.is_empty().then_some(chosen)
    }
}
