//! Acts on the moves of `rebalance`.

use super::counters::TaskCounters;
use super::launch::LaunchContext;
use super::process_client::ProcessCall;
use super::process_work::LAUNCH_BOUND;
use super::rebalance::{self, COMMAND_STOP, RebalanceMove, RebalanceRecord};
use super::record::{Running, State};
use super::supervisor::Supervisor;
use crate::host::{Exit, OperatorEvent};
use crate::model::{Task, Volume, VolumeName};
use crate::rpc::Dict;
use crate::rpc::brick::BrickProc;
use crate::store::View;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// It finishes the file it moves before it ends.
const STOP_BOUND: Duration = Duration::from_secs(10);

/// What a process says when it is asked to stop. Facts: dht-rebalance.c:4685 (v10.3), 4658 (v11.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StopAnswer {
    /// After the files that it moves.
    Stops,
    /// Its answer has no status. It waits for bricks, forgets the call, and would begin when they are there; or it is exiting.
    NotBegun,
    /// It is about to end, or hangs.
    Silent,
}

impl Supervisor {
    pub(super) async fn converge_rebalance(
        self: &Arc<Supervisor>,
        view: &View,
        name: &VolumeName,
    ) -> Vec<String> {
        let _turn = self.turns.take(name).await;
        let volume = view.volumes.get(name);
        let moves = rebalance::decide(
            volume.map(AsRef::as_ref),
            view.me,
            self.rebalances.lock().get(name),
            |task| view.progress.contains_key(&(task, view.me)),
        );
        let mut failures = Vec::new();
        for step in moves {
            let outcome = match (step, volume) {
                (RebalanceMove::Start, Some(volume)) => self.start_rebalance(view, volume).await,
                (RebalanceMove::End, _) => self.end_rebalance(view, name).await,
                (RebalanceMove::AskToStop, Some(volume)) => {
                    self.ask_rebalance_to_stop(view, volume).await
                }
                (RebalanceMove::Start | RebalanceMove::AskToStop, None) => Ok(()),
                (RebalanceMove::Forget, _) => {
                    self.rebalances.lock().remove(name);
                    self.rebalance_log_lengths.lock().remove(name);
                    self.counters.lock().await.remove(name);
                    Ok(())
                }
            };
            failures.extend(outcome.err());
        }
        failures
    }

    async fn start_rebalance(
        self: &Arc<Supervisor>,
        view: &View,
        volume: &Volume,
    ) -> Result<(), String> {
        let Some(task) = rebalance::task_of(volume, view.me) else { return Ok(()) };
        if view.is_from_files() && self.running_rebalance(view, &volume.name).await.is_none() {
            tracing::info!(volume = %volume.name, "files move again once the coordination service has confirmed the task");
            return Ok(());
        }
        // Known before it runs: a short one says that it is through before we have seen its number.
        let launching = RebalanceRecord {
            task: task.id,
            state: State::Stopped,
            asked_to_stop: false,
            launching: true,
            adopted: false,
            has_not_started: false,
        };
        let before = self.rebalances.lock().insert(volume.name.clone(), launching.clone());
        let is_told = before.is_some_and(|it| it.task == task.id && it.has_not_started);
        self.processes_changed();
        let left = self.running_rebalance(view, &volume.name).await;
        let adopted = left.is_some();
        let found = match left {
            Some(running) => Ok(Some(running)),
            // It has ended in this moment.
            None if view.is_from_files() => Ok(None),
            None => self.launch_rebalance(view, volume, task).await,
        };
        let state = match &found {
            Ok(Some(running)) => State::Running(running.clone()),
            Ok(None) | Err(_) => State::Dead,
        };
        let has_not_started = found.is_err();
        let record =
            RebalanceRecord { state, launching: false, adopted, has_not_started, ..launching };
        self.rebalances.lock().insert(volume.name.clone(), record);
        self.processes_changed();
        if has_not_started && !is_told {
            self.host.tell_operators(&OperatorEvent::RebalanceStartFailed(volume.name.clone()));
        }
        if let Some(running) = found? {
            self.watch(running);
        }
        Ok(())
    }

    /// Starts the process of a running task once more, if the one that was here is gone.
    ///
    /// # Errors
    /// A text for the log.
    pub async fn resume_rebalance(
        self: &Arc<Supervisor>,
        view: &View,
        name: &VolumeName,
    ) -> Result<(), String> {
        let _turn = self.turns.take(name).await;
        let is_gone =
            |record: &RebalanceRecord| !record.launching && record.state.running().is_none();
        let is_left = self.rebalances.lock().get(name).is_some_and(is_gone);
        match view.volumes.get(name) {
            Some(volume) if is_left => self.start_rebalance(view, volume).await,
            _ => Ok(()),
        }
    }

    /// The process, or `None` when it is through already: with few files it takes less time than
    /// a look at it.
    async fn launch_rebalance(
        &self,
        view: &View,
        volume: &Volume,
        task: &Task,
    ) -> Result<Option<Running>, String> {
        let (name, dirs) = (&volume.name, self.host.dirs());
        self.make_folder(&format!("{}/rebalance", dirs.volume(name))).await?;
        self.unlink(&dirs.rebalance_pid_file(name, view.me)).await;
        self.counted(view.me, name, task.id, TaskCounters::next_process).await;
        self.note_rebalance_log(volume).await;
        let cx = LaunchContext { settings: &self.settings, dirs, view };
        let command = rebalance::command(cx, volume, task);
        let _place = self.launching.acquire().await.expect("never closed");
        let exit = self.host.run(&command, LAUNCH_BOUND).await;
        match exit.map_err(|err| format!("{}: {err}", command.program))? {
            Exit::Code(0) => Ok(self.running_rebalance(view, name).await),
            exit => Err(format!("the rebalance process of {name} did not start: {exit:?}")),
        }
    }

    /// By its pid file, so also one that this daemon has not adopted.
    pub async fn running_rebalance(&self, view: &View, name: &VolumeName) -> Option<Running> {
        let dirs = self.host.dirs();
        let pid_file = dirs.rebalance_pid_file(name, view.me);
        self.running_of(&pid_file, dirs.rebalance_socket(name, view.me)).await
    }

    /// Asked to stop between two files, and left alone if it does.
    async fn ask_rebalance_to_stop(
        self: &Arc<Supervisor>,
        view: &View,
        volume: &Volume,
    ) -> Result<(), String> {
        let Some(running) = self.running_rebalance(view, &volume.name).await else {
            return Ok(());
        };
        let task = volume.task.as_ref().map_or(Uuid::nil(), |task| task.id);
        {
            let mut records = self.rebalances.lock();
            let state = State::Running(running.clone());
            let found = RebalanceRecord {
                task,
                state,
                asked_to_stop: true,
                launching: false,
                adopted: true,
                has_not_started: false,
            };
            records.entry(volume.name.clone()).or_insert(found).asked_to_stop = true;
        }
        self.watch(running.clone());
        match self.call_to_stop(&running, &volume.name).await {
            StopAnswer::Stops => Ok(()),
            StopAnswer::Silent
                if self.host.exited(&running.reference(), Some(STOP_BOUND)).await =>
            {
                Ok(())
            }
            StopAnswer::Silent | StopAnswer::NotBegun => {
                self.end_process(&running.reference()).await
            }
        }
    }

    /// Asks the process, if one runs, to end after the files that it moves. Its task may go on with another one.
    pub async fn interrupt_rebalance(&self, view: &View, name: &VolumeName) {
        if let Some(running) = self.running_rebalance(view, name).await {
            self.call_to_stop(&running, name).await;
        }
    }

    async fn call_to_stop(&self, running: &Running, name: &VolumeName) -> StopAnswer {
        let mut input = Dict::new();
        input.set_int("rebalance-command", COMMAND_STOP);
        let dht = format!("{name}-dht");
        let call = ProcessCall::new(BrickProc::XLATOR_DEFRAG, &dht, input, STOP_BOUND);
        match self.process_client.call(&running.socket, call).await {
            Ok(answer) if answer.output.int::<i32>("status").is_some() => StopAnswer::Stops,
            Ok(_) => StopAnswer::NotBegun,
            Err(_) => StopAnswer::Silent,
        }
    }

    /// Asked to end first: it stops between two files.
    async fn end_rebalance(&self, view: &View, name: &VolumeName) -> Result<(), String> {
        let known = {
            let mut records = self.rebalances.lock();
            let record = records.get_mut(name);
            record.and_then(|record| match std::mem::replace(&mut record.state, State::Stopped) {
                State::Running(running) => Some(running),
                _ => None,
            })
        };
        let running = match known {
            Some(running) => Some(running),
            None => self.running_rebalance(view, name).await,
        };
        let Some(running) = running else { return Ok(()) };
        let told = self.call_to_stop(&running, name).await == StopAnswer::Stops;
        if !(told && self.host.exited(&running.reference(), Some(STOP_BOUND)).await) {
            self.end_process(&running.reference()).await?;
        }
        self.unlink(&self.host.dirs().rebalance_pid_file(name, view.me)).await;
        self.processes_changed();
        Ok(())
    }

    pub(super) fn rebalance_ended(&self, process: &Running) {
        for (name, record) in self.rebalances.lock().iter_mut() {
            if record.state.running() == Some(process) {
                tracing::info!(volume = %name, pid = process.pid, "rebalance process ended");
                record.state = State::Dead;
            }
        }
    }
}
