//! Acts on the moves of `brick`: adopts, spawns, stops; sees processes end.
//!
//! Every wait is bounded. A volume's moves run under its own lock, launches of all volumes share a
//! small number of places. Volfiles are on disk before, and served while, a launcher is waited for.

use super::brick::{self, Move};
use super::launch::LaunchContext;
use super::process_client::ProcessCall;
use super::process_memory;
use super::record::{BrickKey, BrickRecord, Running, State, bricks_of};
use super::service::has_bitrot;
use super::sharing::StartingBrick;
use super::supervisor::Supervisor;
use crate::host::OperatorEvent;
use crate::model::{Brick, Volume, VolumeName};
use crate::rpc::Dict;
use crate::rpc::brick::BrickProc;
use crate::rpc::client::CallError;
use crate::store::View;
use std::sync::Arc;
use std::time::Duration;

const TERMINATE_BOUND: Duration = Duration::from_secs(10);
/// A process that has closed its socket is gone by then.
const EXIT_BOUND: Duration = Duration::from_secs(1);

impl Supervisor {
    /// Brings the bricks of one volume in line. Returns what failed.
    pub(super) async fn converge_bricks(
        self: &Arc<Supervisor>,
        view: &View,
        name: &VolumeName,
    ) -> Vec<String> {
        let _turn = self.turns.take(name).await;
        let moves = brick::plan(view, &view.blocked(), &self.bricks.lock(), name);
        let (starts, others): (Vec<_>, Vec<_>) =
            moves.into_iter().partition(|step| matches!(step, Move::Start(_)));
        let mut failures = Vec::new();
        // Before anything starts on them. What a deactivated snapshot had is unmounted below.
        failures.push(self.mount_bricks(view, name).await);
        if others.iter().any(|step| self.leaves_shared_process(view, step)) {
            self.end_workers(view, name).await;
        }
        // Stops side by side as well: each waits for a process to end.
        let stops = others.into_iter().map(|step| self.perform(view, step));
        failures.extend(futures_util::future::join_all(stops).await);
        failures.push(self.unmount_bricks(view, name).await);
        if brick::multiplexed(view) {
            // One after another: the second brick goes into the process of the first.
            for step in starts {
                let _one = self.multiplexing.lock().await;
                failures.push(self.perform(view, step).await);
            }
        } else {
            let starts = starts.into_iter().map(|step| self.perform(view, step));
            failures.extend(futures_util::future::join_all(starts).await);
        }
        failures.into_iter().filter_map(Result::err).collect()
    }

    pub(super) async fn perform(
        self: &Arc<Supervisor>,
        view: &View,
        step: Move,
    ) -> Result<(), String> {
        match step {
            Move::Forget(key) => drop(self.bricks.lock().remove(&key)),
            Move::Renew(key, epoch) => self.change_brick(&key, |record| record.epoch = epoch),
            Move::Rename(key) => self.rename_brick(view, &key).await,
            Move::Stop(key) => self.stop_brick(view, &key).await?,
            Move::Start(key) => {
                let Some((volume, brick)) = key.find(view) else { return Ok(()) };
                let _starting = StartingBrick { sharing: &self.sharing, key: &key };
                let outcome = self.start_brick(view, volume, brick, &key).await;
                outcome.inspect_err(|why| self.start_failed(volume, brick, &key, why))?;
            }
        }
        Ok(())
    }

    /// Changes the record of a brick, if it has one.
    pub(super) fn change_brick(&self, key: &BrickKey, change: impl FnOnce(&mut BrickRecord)) {
        if let Some(record) = self.bricks.lock().get_mut(key) {
            change(record);
        }
    }

    pub(super) fn record_brick(
        &self,
        volume: &Volume,
        brick: &Brick,
        key: &BrickKey,
        state: State,
    ) {
        let record = BrickRecord {
            volume_id: volume.id,
            host: brick.host.clone(),
            pid_file: self.host.dirs().brick_pid_file(volume, brick),
            epoch: volume.epoch_of(brick),
            state,
            since: tokio::time::Instant::now(),
            retry: None,
            is_retired: false,
        };
        self.bricks.lock().insert(key.clone(), record);
        self.processes_changed();
    }

    /// Adopts, attaches or spawns; on success the record says Running.
    async fn start_brick(
        self: &Arc<Supervisor>,
        view: &View,
        volume: &Volume,
        brick: &Brick,
        key: &BrickKey,
    ) -> Result<(), String> {
        self.want_attach(&brick.path, true);
        self.finish_stop(&brick.path).await?;
        self.await_former_attach(volume, brick).await?;
        let unmarked = self.check_mark(view, volume, brick).await?;
        let pid_file = self.host.dirs().brick_pid_file(volume, brick);
        let running = match (self.running_brick(volume, brick).await, &unmarked) {
            // It serves its clients whether or not its folder can be read at this moment.
            (Some(running), _) => {
                self.let_writers_go(volume, brick, &running).await;
                self.link_former_name(view, volume, brick).await;
                self.note_adoption(volume, brick, running.pid).await;
                running
            }
            (None, Some(why)) => return Err(why.clone()),
            (None, None) => {
                self.first_quorum.refuse_unconfirmed(&*self.host, view, volume).await?;
                self.refuse_replaced(volume, brick).await?;
                self.refuse_served(brick, &pid_file).await?;
                self.refuse_swapped(volume, brick).await?;
                // A folder in memory may be there in its place, which a forced start has marked.
                self.mount_brick(view, volume, brick).await?;
                self.make_folder(&self.host.dirs().bricks_run(volume)).await?;
                self.close_statistics(view).await;
                let running = match self.attach_brick(view, volume, brick, &pid_file).await? {
                    Some(running) => running,
                    None => self.spawn_brick(view, volume, brick, &pid_file).await?,
                };
                if volume.snapshot.is_none() {
                    self.note_start(volume, brick, running.pid).await;
                }
                running
            }
        };
        if let Err(err) = self.ports.enter(&brick.path, running.port) {
            tracing::warn!(path = brick.path, %err, "clients will not find a brick");
        }
        if running.is_multiplexing {
            self.note_process(volume, brick, &running).await;
        }
        if let Some(why) = unmarked {
            tracing::error!(path = brick.path, why, "a brick runs, and could not be started again");
        } else if let Some(volume) = view.volumes.get(&volume.name) {
            // The bricks of snapshots are never written.
            self.note_brick_id(volume.clone(), brick);
        }
        if has_bitrot(volume) && volume.snapshot.is_none() && self.bricks.lock().contains_key(key) {
            self.outdate_scrubber();
        }
        self.record_brick(volume, brick, key, State::Running(running.clone()));
        self.notify_of_brick(OperatorEvent::BrickConnected, key, &brick.host);
        self.watch(running);
        Ok(())
    }

    /// The process that runs this brick already, from before this daemon started.
    async fn running_brick(&self, volume: &Volume, brick: &Brick) -> Option<Running> {
        let pid_file = self.host.dirs().brick_pid_file(volume, brick);
        // Later a process may lack its pid file because it starts or ends.
        self.unnamed_processes().await;
        let process = match self.process_of_brick(&pid_file, brick).await {
            Some(process) => process,
            None => match self.process_of_former_name(volume, brick, &pid_file).await {
                Some(process) => process,
                None => self.process_without_pid_file(volume, brick, &pid_file).await?,
            },
        };
        let running = brick::adopted(&process)?;
        tracing::info!(path = brick.path, pid = running.pid, "discovered already-running brick");
        Some(running)
    }

    async fn spawn_brick(
        self: &Arc<Supervisor>,
        view: &View,
        volume: &Volume,
        brick: &Brick,
        pid_file: &str,
    ) -> Result<Running, String> {
        let dirs = self.host.dirs();
        let cx = LaunchContext { settings: &self.settings, dirs, view };
        let shared = self.sockets_of_shared_processes().await;
        let socket = brick::free_socket(dirs, volume, brick, &self.bricks.lock(), &shared);
        // A process that has ended keeps its socket for as long as one of its threads waits for a disk, and the new one would not start.
        self.unlink(&socket).await;
        let make = |port| brick::command(cx, volume, brick, (&socket, port));
        let (process, port) = self.launch_on_port(make, pid_file).await?;
        Ok(Running { pid: process.pid, port, socket, is_multiplexing: brick::multiplexed(view) })
    }

    pub(super) async fn stop_brick(
        self: &Arc<Supervisor>,
        view: &View,
        key: &BrickKey,
    ) -> Result<(), String> {
        let known = self.bricks.lock().get(key).cloned();
        let Some(record) = known else { return self.stop_stray(view, key).await };
        if let Some(running) = record.state.running() {
            // Recorded first: whoever sees the process end now knows that it was meant to.
            let others = {
                let mut bricks = self.bricks.lock();
                if let Some(record) = bricks.get_mut(key) {
                    record.state = State::Stopped;
                }
                bricks_of(&bricks, running)
            };
            self.ports.purge(&key.path, running.port);
            if others > 0 {
                self.note_detach(&record.pid_file).await;
            }
            let outcome = self.end_brick(view, key, running, others).await;
            if let Err(why) = &outcome {
                self.notify_of_brick(OperatorEvent::BrickStopFailed, key, &record.host);
                match running.is_multiplexing {
                    true => self.note_unanswered_stop(key, running, &record.pid_file, why),
                    false => self.change_brick(key, |it| {
                        it.state = record_after_failed_stop(&it.state, running)
                    }),
                }
                return outcome;
            }
        } else {
            self.want_attach(&key.path, false);
            self.finish_stop(&key.path).await?;
            // Somebody may have started it by hand.
            self.end_unrecorded(view, key).await?;
            if record.state == State::Dead {
                self.end_attached_late(view, key, &record.pid_file).await?;
            }
            self.change_brick(key, |record| record.state = State::Stopped);
        }
        self.processes_changed();
        self.unlink(&record.pid_file).await;
        Ok(())
    }

    /// Ends one brick: the process, or in a shared process this brick alone.
    async fn end_brick(
        &self,
        view: &View,
        key: &BrickKey,
        running: &Running,
        others: usize,
    ) -> Result<(), String> {
        let graceful = brick::graceful(view);
        let is_shared = others > 0 || self.has_other_bricks(running).await;
        // A process that can be shared ends itself with its last brick: it alone knows of one that is being attached.
        if is_shared || graceful || running.is_multiplexing {
            // Bricks that are recorded as stopped may still be leaving the process.
            let pause = if is_shared || running.is_multiplexing {
                self.prepare_detach(view, Some(&key.volume), running).await
            } else {
                self.reload_before_detach(view, running).await;
                None
            };
            let answered = self.terminate(&key.path, running, graceful).await;
            drop(pause);
            match answered {
                Ok(()) if is_shared => return Ok(()),
                Ok(()) if self.host.exited(&running.reference(), Some(TERMINATE_BOUND)).await => {
                    return Ok(());
                }
                Ok(()) if self.has_other_bricks(running).await => return Ok(()),
                Ok(()) => {}
                // A brick that has left side by side with this one may have ended the process.
                Err(why) if is_shared => {
                    let has_ended = self.host.exited(&running.reference(), Some(EXIT_BOUND)).await;
                    return if has_ended { Ok(()) } else { Err(why) };
                }
                Err(why) => tracing::warn!(path = key.path, why, "no graceful end"),
            }
        }
        self.end_process(&running.reference()).await
    }

    pub(super) async fn terminate(
        &self,
        path: &str,
        process: &Running,
        graceful: bool,
    ) -> Result<(), String> {
        process_memory::note_leaving(&*self.host, path, process.pid).await;
        if process.is_multiplexing {
            // The brick's volfile may be on its way. The process would take it for a new graph once the brick has left.
            tokio::time::sleep(super::reload::LOADING).await;
        }
        let (procedure, nothing) = (BrickProc::TERMINATE, Dict::new());
        let mut call = ProcessCall::new(procedure, path, nothing, TERMINATE_BOUND);
        if graceful {
            call.dict.set_str("cluster.brick-graceful-cleanup", "enable");
        }
        match self.process_client.call(&process.socket, call).await {
            Ok(answer) if answer.op_ret == 0 => Ok(()),
            Ok(answer) => Err(format!("{path}: TERMINATE answers {}", answer.op_ret)),
            // It may be gone before its answer is read.
            Err(CallError::Disconnected) => Ok(()),
            Err(err) => Err(format!("{path}: TERMINATE: {err}")),
        }
    }

    /// A brick that should not run and of which nothing is known: it may be from before this daemon.
    async fn stop_stray(self: &Arc<Supervisor>, view: &View, key: &BrickKey) -> Result<(), String> {
        let Some((volume, brick)) = key.find(view) else { return Ok(()) };
        self.ports.expect_no_more(&brick.path);
        let waited = match self.refuse_unanswered_attach(&brick.path) {
            Ok(()) => self.await_former_attach(volume, brick).await,
            unanswered => unanswered,
        };
        self.want_attach(&brick.path, false);
        waited?;
        self.end_unrecorded(view, key).await?;
        self.unlink(&self.host.dirs().brick_pid_file(volume, brick)).await;
        self.record_brick(volume, brick, key, State::Stopped);
        Ok(())
    }

    /// Ends the brick if a process that is not recorded as its own serves it.
    async fn end_unrecorded(&self, view: &View, key: &BrickKey) -> Result<(), String> {
        let Some((volume, brick)) = key.find(view) else { return Ok(()) };
        match self.running_brick(volume, brick).await {
            // A shared process may carry bricks that stay, so it is never killed; with its last brick it ends itself.
            Some(running) if running.is_multiplexing => {
                let _pause = self.prepare_detach(view, Some(&key.volume), &running).await;
                match self.terminate(&key.path, &running, false).await {
                    Err(_)
                        if self.host.exited(&running.reference(), Some(TERMINATE_BOUND)).await =>
                    {
                        Ok(())
                    }
                    outcome => outcome,
                }
            }
            Some(running) => self.end_process(&running.reference()).await,
            None => Ok(()),
        }
    }
}

/// Still running as far as we know, unless it was seen to end meanwhile.
fn record_after_failed_stop(now: &State, running: &Running) -> State {
    match now {
        State::Stopped => State::Running(running.clone()),
        other => other.clone(),
    }
}
