//! Acts on the moves of `shd`.

use super::crash_report::has_crashed;
use super::launch::LaunchContext;
use super::notices::HEALER;
use super::process_client::ProcessCall;
use super::record::{Running, State};
use super::retry_pause::ServiceAttempt;
use super::service::topology;
use super::service_work::{END_BOUND, VOLFILE_BYTES_MAX};
use super::serving::Failure;
use super::shd::{self, ShdMove, ShdRecord};
use super::supervisor::Supervisor;
use crate::host::{OperatorEvent, ProcessRef};
use crate::model::VolumeName;
use crate::rpc::Dict;
use crate::rpc::brick::BrickProc;
use crate::store::View;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const CALL_BOUND: Duration = Duration::from_secs(30);
const LAUNCH_TRIES: usize = 3;
const LAUNCH_PAUSE: Duration = Duration::from_millis(500);

impl Supervisor {
    pub(super) async fn converge_shd(
        self: &Arc<Supervisor>,
        view: &View,
        attempt: ServiceAttempt,
    ) -> Vec<Failure> {
        let mut failures = Vec::new();
        let (mut texts, mut shapes) = (BTreeMap::new(), BTreeMap::new());
        for volume in view.volumes.values().filter(|volume| shd::is_served(volume)) {
            let volfile = self.host.dirs().shd_volfile(&volume.name);
            match self.host.read(&volfile, VOLFILE_BYTES_MAX).await {
                Ok(text) => {
                    shapes.insert(volume.name.clone(), topology(&text));
                    texts.insert(volume.name.clone(), text);
                }
                Err(err) => {
                    // The process heals on with the volfile that it has.
                    let shape = self.served_shape(&volume.name);
                    shapes.extend(shape.map(|shape| (volume.name.clone(), shape)));
                    let text = format!("{volfile}: {err}");
                    failures.push(Failure { volume: Some(volume.name.clone()), text });
                }
            }
        }
        self.heal_after_changes(view);
        let stamp = shd::served_stamp(view);
        // Under another stamp it is to be started, so its former end does not count any more.
        let is_due = |it: &&mut ShdRecord| it.state == State::Dead && it.stamp != stamp;
        self.shd.lock().iter_mut().filter(is_due).for_each(|it| it.served.clear());
        let decide = || VecDeque::from(shd::decide(&shapes, &stamp, self.shd.lock().as_ref()));
        let (mut moves, mut is_renewed) = (decide(), false);
        while let Some(step) = moves.pop_front() {
            let (volume, begun) = (step.volume().cloned(), Instant::now());
            let is_call = matches!(step, ShdMove::Attach(_) | ShdMove::Detach(_));
            let Err(text) = self.perform_shd(view, step, &texts).await else { continue };
            if attempt == ServiceAttempt::First {
                tracing::error!(?volume, text, "self-heal daemon");
            }
            // A process that hangs heals nothing, and would keep all volumes with copies from starting.
            if is_call
                && begun.elapsed() >= CALL_BOUND
                && !is_renewed
                && self.stop_shd().await.is_ok()
            {
                (moves, is_renewed) = (decide(), true);
                continue;
            }
            if attempt == ServiceAttempt::First {
                self.host.tell_operators(&OperatorEvent::ServiceFailed(HEALER));
            }
            failures.push(Failure { volume, text });
        }
        let mut record = self.shd.lock();
        let record = record.get_or_insert_with(|| ShdRecord {
            state: State::Stopped,
            served: BTreeMap::new(),
            stamp: Vec::new(),
        });
        record.stamp = stamp;
        failures
    }

    /// Starts it again if it has crashed: no copy on this node is healed meanwhile. One that somebody has ended stays down, as in stock.
    /// Returns whether it was tried.
    pub(super) async fn restart_shd(self: &Arc<Supervisor>, view: &Arc<View>) -> bool {
        let is_dead = || self.shd.lock().as_ref().is_some_and(|it| it.state == State::Dead);
        let log = self.host.dirs().shd_log();
        if !is_dead() || !has_crashed(&*self.host, &log).await {
            return false;
        }
        let restart = async {
            let view = self.serving.newest().unwrap_or_else(|| view.clone());
            if !is_dead() || !self.shd_restarts.lock().admit(Instant::now()) {
                return false;
            }
            tracing::warn!(log, "the self-heal daemon has crashed, and is started again");
            self.shd.lock().iter_mut().for_each(|record| record.state = State::Stopped);
            let begun = Instant::now();
            if !self.converge_shd(&view, ServiceAttempt::First).await.is_empty() {
                self.service_retry.lock().plan(begun);
            }
            true
        };
        self.serving.alone(restart).await
    }

    async fn perform_shd(
        self: &Arc<Supervisor>,
        view: &View,
        step: ShdMove,
        texts: &BTreeMap<VolumeName, Vec<u8>>,
    ) -> Result<(), String> {
        match step {
            ShdMove::EndOld => self.end_old_shd(view).await,
            ShdMove::Launch(name) => self.launch_shd_alone(view, &name, texts).await,
            ShdMove::Attach(name) => self.attach_shd(&name, texts).await,
            ShdMove::Detach(name) => self.detach_shd(&name).await,
            ShdMove::Stop => self.stop_shd().await,
        }
    }

    /// A process of the daemon before this one may know volumes that are gone, and none that are new.
    async fn end_old_shd(&self, view: &View) -> Result<(), String> {
        for volume in view.volumes.keys() {
            self.end_by_pid_file(&self.host.dirs().shd_pid_file(volume), "glustershd").await?;
            // Stock's daemon can leave one without a pid file.
            let socket = self.host.dirs().shd_socket(volume, view.me);
            if let Some(pid) = self.process_client.listener(&socket).await {
                self.end_process(&ProcessRef { pid, marker: "glustershd".to_owned() }).await?;
            }
        }
        // Both may be gone, as after `rm -r /run/gluster`.
        let own = shd::node_option(view.me);
        for process in self.host.processes_named("glusterfs").await {
            if process.has(&own) && process.has("glustershd") {
                let old = ProcessRef { pid: process.pid, marker: "glustershd".to_owned() };
                self.end_process(&old).await?;
            }
        }
        Ok(())
    }

    /// A daemon that was killed while it started one leaves a process that nobody knows until it has
    /// its pid file, and that lets no other one up.
    async fn launch_shd_alone(
        self: &Arc<Supervisor>,
        view: &View,
        name: &VolumeName,
        texts: &BTreeMap<VolumeName, Vec<u8>>,
    ) -> Result<(), String> {
        for _ in 1..LAUNCH_TRIES {
            let Err(text) = self.launch_shd(view, name, texts).await else { return Ok(()) };
            tracing::warn!(%name, text, "self-heal daemon, trying again");
            tokio::time::sleep(LAUNCH_PAUSE).await;
            self.end_old_shd(view).await?;
        }
        self.launch_shd(view, name, texts).await
    }

    async fn launch_shd(
        self: &Arc<Supervisor>,
        view: &View,
        name: &VolumeName,
        texts: &BTreeMap<VolumeName, Vec<u8>>,
    ) -> Result<(), String> {
        let dirs = self.host.dirs();
        self.make_shd_folder(name).await?;
        let cx = LaunchContext { settings: &self.settings, dirs, view };
        let pid_file = dirs.shd_pid_file(name);
        let socket = dirs.shd_socket(name, view.me);
        let outcome = self.launch_on_socket(&shd::command(cx, name), &pid_file, socket).await;
        let (state, served) = match &outcome {
            Ok(running) => {
                let shape = texts.get(name).map_or(0, |text| topology(text));
                (State::Running(running.clone()), BTreeMap::from([(name.clone(), shape)]))
            }
            Err(_) => (State::Dead, BTreeMap::new()),
        };
        *self.shd.lock() = Some(ShdRecord { state, served, stamp: Vec::new() });
        self.processes_changed();
        let running = outcome?;
        self.host.tell_operators(&OperatorEvent::ServiceConnected(HEALER));
        self.watch(running);
        Ok(())
    }

    async fn make_shd_folder(&self, name: &VolumeName) -> Result<(), String> {
        self.make_folder(&format!("{}/shd/{name}", self.host.dirs().run)).await
    }

    async fn attach_shd(
        &self,
        name: &VolumeName,
        texts: &BTreeMap<VolumeName, Vec<u8>>,
    ) -> Result<(), String> {
        let text = texts.get(name).ok_or("it has no volfile")?;
        let running = self.running_shd().ok_or("it does not run")?;
        self.make_shd_folder(name).await?;
        let mut call = shd_call(BrickProc::SVC_ATTACH, name);
        call.input = text.clone();
        // The daemon itself writes its pid there.
        call.dict.set_str("pidfile", self.host.dirs().shd_pid_file(name));
        self.call_until_up(&running, call).await?;
        if let Some(record) = self.shd.lock().as_mut() {
            record.served.insert(name.clone(), topology(text));
        }
        self.processes_changed();
        Ok(())
    }

    async fn detach_shd(&self, name: &VolumeName) -> Result<(), String> {
        let running = self.running_shd().ok_or("it does not run")?;
        let call = shd_call(BrickProc::SVC_DETACH, name);
        match self.process_client.call(&running.socket, call).await {
            Ok(answer) if answer.op_ret == 0 => {}
            Ok(answer) => return Err(format!("detach answers {}", answer.op_ret)),
            Err(err) => return Err(format!("detach: {err}")),
        }
        if let Some(record) = self.shd.lock().as_mut() {
            record.served.remove(name);
        }
        self.unlink(&self.host.dirs().shd_pid_file(name)).await;
        self.processes_changed();
        Ok(())
    }

    async fn stop_shd(&self) -> Result<(), String> {
        let Some(running) = self.running_shd() else { return Ok(()) };
        let served: Vec<VolumeName> = match self.shd.lock().as_mut() {
            Some(record) => {
                record.state = State::Stopped;
                std::mem::take(&mut record.served).into_keys().collect()
            }
            None => Vec::new(),
        };
        self.end_process_within(&running.reference(), END_BOUND).await?;
        for name in served {
            self.unlink(&self.host.dirs().shd_pid_file(&name)).await;
        }
        self.unlink(&running.socket).await;
        self.processes_changed();
        Ok(())
    }

    /// Of the volfile with which the running process has the volume.
    fn served_shape(&self, volume: &VolumeName) -> Option<u64> {
        let record = self.shd.lock();
        record.as_ref().filter(|it| it.state.running().is_some())?.served.get(volume).copied()
    }

    pub(super) fn running_shd(&self) -> Option<Running> {
        self.shd.lock().as_ref()?.state.running().cloned()
    }
}

fn shd_call(procedure: BrickProc, volume: &VolumeName) -> ProcessCall {
    ProcessCall::new(procedure, &format!("shd/{volume}"), Dict::new(), CALL_BOUND)
}

impl ShdMove {
    fn volume(&self) -> Option<&VolumeName> {
        match self {
            ShdMove::Launch(name) | ShdMove::Attach(name) | ShdMove::Detach(name) => Some(name),
            ShdMove::EndOld | ShdMove::Stop => None,
        }
    }
}
