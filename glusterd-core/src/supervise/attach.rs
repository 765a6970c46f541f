//! Puts a brick into a process that runs others.
//!
//! A process that stalls carries that out whenever it goes on. Until it has answered, the brick is neither started nor counted as stopped:
//! it would run twice, and the two share no locks.

use super::brick;
use super::brick_ends::PID_FILE_BYTES_MAX;
use super::disk_reads::{DISK_TIMEOUT, disk_of, no_answer};
use super::process_client::ProcessCall;
use super::process_memory;
use super::record::{BrickKey, Running, UnansweredAttach};
use super::supervisor::Supervisor;
use crate::model::{Brick, Volume};
use crate::rpc::Dict;
use crate::rpc::brick::BrickProc;
use crate::store::View;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

/// The process loads a graph before it answers.
const ATTACH_BOUND: Duration = Duration::from_secs(30);
/// A process that does not stall answers at once.
const FORMER_ATTACH_BOUND: Duration = Duration::from_secs(5);
/// No path: those of bricks begin with a slash.
const NO_BRICK: &str = "no-brick";
/// Stands for no bound. The wait ends with the process.
const LATE_BOUND: Duration = Duration::from_secs(365 * 24 * 3600);
const LOOK_PAUSE: Duration = Duration::from_secs(1);

fn unanswered(pid: i32) -> String {
    format!(
        "Process {pid} was asked to serve this brick too, and has not answered. The brick waits until that process goes on or has ended"
    )
}

impl Supervisor {
    /// `None`: the brick needs a process of its own.
    ///
    /// # Errors
    /// The brick's disk or the process has not answered in time.
    pub(super) async fn attach_brick(
        self: &Arc<Supervisor>,
        view: &View,
        volume: &Volume,
        brick: &Brick,
        pid_file: &str,
    ) -> Result<Option<Running>, String> {
        let Some(running) = self.process_to_share(view, volume, brick).await else {
            return Ok(None);
        };
        if !self.disk_takes_writes(volume, brick).await {
            return Err(no_answer(brick));
        }
        self.forget_reloads(volume, brick).await;
        let volfile = self.host.dirs().brick_volfile(volume, brick);
        let call = ProcessCall::new(BrickProc::ATTACH, &volfile, Dict::new(), LATE_BOUND);
        // First: the next daemon has to know whom this one has asked.
        self.note_process(volume, brick, &running).await;
        let (supervisor, process) = (self.clone(), running.clone());
        let mut answer =
            tokio::spawn(async move { supervisor.call_until_up(&process, call).await });
        let in_time = timeout(ATTACH_BOUND, &mut answer).await;
        if let Ok(Ok(Err(why))) = &in_time {
            tracing::warn!(path = brick.path, why, "attach failed, starting a process");
            process_memory::note_left(&*self.host, &brick.path, running.pid).await;
            return Ok(None);
        }
        self.name_in_pid_file(pid_file, &running).await;
        if let Ok(answered) = in_time {
            return answered.map(|_| Some(running)).map_err(|error| error.to_string());
        }
        if volume.snapshot.is_none() {
            self.note_start(volume, brick, running.pid).await;
        }
        Err(self.await_late_answer((volume, brick), running, pid_file, answer))
    }

    /// Waits for a process that a former daemon has asked to serve the brick, and that does not have it open.
    ///
    /// # Errors
    /// It does not answer, and may still carry that out.
    pub(super) async fn await_former_attach(
        self: &Arc<Supervisor>,
        volume: &Volume,
        brick: &Brick,
    ) -> Result<(), String> {
        if self.bricks.lock().contains_key(&BrickKey::new(&volume.name, &brick.path)) {
            return Ok(());
        }
        let noted = process_memory::noted_process(&*self.host, volume, &brick.path).await;
        let Some((process, running)) =
            noted.and_then(|it| Some((it.clone(), brick::adopted(&it)?)))
        else {
            return Ok(());
        };
        let pid_file = self.host.dirs().brick_pid_file(volume, brick);
        // Another daemon may have given the brick another process since.
        let is_elsewhere =
            self.host.process_of(&pid_file).await.is_some_and(|it| it.pid != running.pid);
        // Below a link this looks at the disk, which may hang.
        let is_open =
            async || timeout(FORMER_ATTACH_BOUND, self.has_open(&process, brick)).await == Ok(true);
        if !running.is_multiplexing || is_elsewhere || is_open().await {
            return Ok(());
        }
        let (supervisor, socket, own) = (self.clone(), running.socket.clone(), brick.clone());
        let mut answer = tokio::spawn(async move {
            // This call ends no brick, and waits for the lock that the process holds while it attaches one.
            let await_lock = async || {
                let call =
                    ProcessCall::new(BrickProc::TERMINATE, NO_BRICK, Dict::new(), LATE_BOUND);
                supervisor
                    .process_client
                    .call(&socket, call)
                    .await
                    .map_err(|error| error.to_string())
            };
            await_lock().await?;
            // The process may have read the two calls in another order, and be attaching the brick now.
            sleep(LOOK_PAUSE).await;
            await_lock().await?;
            let is_attached = supervisor.has_open(&process, &own).await;
            is_attached.then_some(()).ok_or_else(|| "the brick was not attached".to_owned())
        });
        if timeout(FORMER_ATTACH_BOUND, &mut answer).await.is_ok() {
            return Ok(());
        }
        self.name_in_pid_file(&pid_file, &running).await;
        Err(self.await_late_answer((volume, brick), running, &pid_file, answer))
    }

    /// What makes the brick look alive to tools that read pid files. After a late answer the brick is adopted by it.
    async fn name_in_pid_file(&self, pid_file: &str, process: &Running) {
        let text = format!("{}\n", process.pid);
        if let Err(err) = self.host.write(pid_file, text.as_bytes()).await {
            tracing::warn!(pid_file, %err, "an attached brick has no pid file");
        }
    }

    /// In the background. Returns why the brick does not start meanwhile.
    fn await_late_answer(
        self: &Arc<Supervisor>,
        (volume, brick): (&Volume, &Brick),
        running: Running,
        pid_file: &str,
        answer: JoinHandle<Result<(), String>>,
    ) -> String {
        let (key, pid) = (BrickKey::new(&volume.name, &brick.path), running.pid);
        self.unanswered_attaches.lock().insert(
            key.path.clone(),
            UnansweredAttach { volume: volume.name.clone(), pid, is_unwanted: false },
        );
        tokio::spawn(self.clone().take_late_answer(key, running, pid_file.to_owned(), answer));
        unanswered(pid)
    }

    /// A process writes to the disk of a further brick while it holds a lock that the clients of all its bricks need to connect.
    /// Facts: glusterfsd/src/glusterfsd-mgmt.c:1001, xlators/protocol/server/src/server-handshake.c:302 (v10.3).
    async fn disk_takes_writes(&self, volume: &Volume, brick: &Brick) -> bool {
        // The bricks of snapshots are never written.
        if volume.snapshot.is_some() {
            return true;
        }
        let (host, path) = (self.host.clone(), brick.path.clone());
        let write = async move { host.probe_disk(&path).await };
        let disk = format!("write {}", disk_of(volume, brick));
        self.disk_reads.within(disk, DISK_TIMEOUT, write).await.is_some()
    }

    /// Notes what a shared process keeps of a brick that it has had.
    pub(super) async fn note_process(&self, volume: &Volume, brick: &Brick, process: &Running) {
        if let Err(error) =
            process_memory::note(&*self.host, volume, &brick.path, process.pid).await
        {
            tracing::warn!(path = brick.path, %error, "the brick's process is not noted");
        }
    }

    async fn process_to_share(
        &self,
        view: &View,
        volume: &Volume,
        brick: &Brick,
    ) -> Option<Running> {
        if !brick::multiplexed(view) {
            return None;
        }
        let unfit = process_memory::unfit_for(&*self.host, volume, &brick.path).await;
        let warn =
            |error: &_| tracing::warn!(path = brick.path, %error, "a brick shares no process");
        let mut unfit = unfit.inspect_err(warn).ok()?;
        unfit.extend(self.unanswered_attaches.lock().values().map(|it| it.pid));
        loop {
            let (key, running) = self.choose_companion(view, volume, brick, &unfit)?;
            if !self.calls_former_name(view, &key).await {
                return Some(running);
            }
            unfit.insert(running.pid);
        }
    }

    /// Chooses and notes the choice in one step, so that [`Supervisor::neighbours`] either prevents it or sees it.
    fn choose_companion(
        &self,
        view: &View,
        volume: &Volume,
        brick: &Brick,
        unfit: &BTreeSet<i32>,
    ) -> Option<(BrickKey, Running)> {
        let (mut sharing, key) = (self.sharing.lock(), BrickKey::new(&volume.name, &brick.path));
        let may_change = |it: &Volume| sharing.may_change(it);
        let found =
            brick::companion(view, volume, &brick.path, &self.bricks.lock(), unfit, may_change);
        match &found {
            Some((_, running)) => sharing.attaching.insert(key, running.pid),
            None => sharing.attaching.remove(&key),
        };
        found
    }

    /// Makes the brick's next try due, which finds it in the process or not. One that was to be stopped meanwhile is taken out first.
    async fn take_late_answer(
        self: Arc<Supervisor>,
        key: BrickKey,
        process: Running,
        pid_file: String,
        mut answer: JoinHandle<Result<(), String>>,
    ) {
        let is_attached = tokio::select! {
            answered = &mut answer => matches!(answered, Ok(Ok(()))),
            () = self.await_end(&pid_file) => false,
        };
        answer.abort();
        tracing::info!(path = key.path, pid = process.pid, is_attached, "a late attach has ended");
        let turn = self.turns.take(&key.volume).await;
        let view = self.serving.newest();
        let is_unwanted =
            self.unanswered_attaches.lock().get(&key.path).is_some_and(|it| it.is_unwanted);
        if is_unwanted && is_attached {
            let _noted_for_the_next_try =
                self.detach(view.as_deref(), &key, &process, &pid_file).await;
        } else if !is_attached {
            process_memory::note_left(&*self.host, &key.path, process.pid).await;
            self.unlink(&pid_file).await;
        }
        self.unanswered_attaches.lock().remove(&key.path);
        self.change_brick(&key, |record| {
            if let Some(retry) = record.retry.as_mut().filter(|retry| !retry.is_suspended) {
                retry.again = Instant::now();
            }
        });
        drop(turn);
        if let Some(view) = view.filter(|_| is_unwanted && is_attached) {
            self.resume_bitrot_daemon(view).await;
        }
    }

    /// Takes a brick out of a process that has attached it late. `view`: `None` before the daemon has one.
    ///
    /// # Errors
    /// The process does not answer, which is noted for the brick's next start or stop.
    async fn detach(
        &self,
        view: Option<&View>,
        key: &BrickKey,
        process: &Running,
        pid_file: &str,
    ) -> Result<(), String> {
        self.note_detach(pid_file).await;
        let _pause = match view {
            Some(view) => self.prepare_detach(view, Some(&key.volume), process).await,
            None => None,
        };
        let outcome = self.terminate(&key.path, process, false).await;
        match &outcome {
            Ok(()) => self.unlink(pid_file).await,
            Err(why) => self.note_unanswered_stop(key, process, pid_file, why),
        }
        outcome
    }

    /// For a brick that has left its volume between a late answer and its next try, which would have found it in its process.
    ///
    /// # Errors
    /// The process keeps it.
    pub(super) async fn end_attached_late(
        &self,
        view: &View,
        key: &BrickKey,
        pid_file: &str,
    ) -> Result<(), String> {
        // The folder may be another volume's by now.
        let mut wanted = view
            .volumes
            .values()
            .chain(view.snapshot_volumes())
            .flat_map(|it| it.local_bricks(view.me));
        if wanted.any(|(_, brick)| brick.path == key.path) {
            return Ok(());
        }
        let Some(process) = self.host.process_of(pid_file).await else { return Ok(()) };
        let Some(running) = brick::adopted(&process).filter(|it| it.is_multiplexing) else {
            return Ok(());
        };
        // The pid file may be left from a process that has ended. Below a link this looks at the disk, which may hang.
        let gone = Brick::new(view.me, String::new(), key.path.clone());
        match timeout(FORMER_ATTACH_BOUND, self.has_open(&process, &gone)).await {
            Ok(false) => Ok(()),
            _ => self.detach(Some(view), key, &running, pid_file).await,
        }
    }

    /// A process that was killed keeps its socket, and is not reported as ended, while one of its threads waits for a disk.
    async fn await_end(&self, pid_file: &str) {
        let has_file = async || self.host.read(pid_file, PID_FILE_BYTES_MAX).await.is_ok();
        while self.host.process_of(pid_file).await.is_some() || !has_file().await {
            sleep(LOOK_PAUSE).await;
        }
    }

    /// If a process has yet to answer whether it serves the brick at `path`, this says whether the brick stays when it has.
    pub(super) fn want_attach(&self, path: &str, is_wanted: bool) {
        if let Some(attach) = self.unanswered_attaches.lock().get_mut(path) {
            attach.is_unwanted = !is_wanted;
        }
    }

    /// # Errors
    /// A process has yet to answer whether it serves the brick at `path`.
    pub(super) fn refuse_unanswered_attach(&self, path: &str) -> Result<(), String> {
        self.unanswered_attaches.lock().get(path).map_or(Ok(()), |it| Err(unanswered(it.pid)))
    }
}
