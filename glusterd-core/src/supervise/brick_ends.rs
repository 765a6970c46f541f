//! Bricks whose process has ended, or that have left it, and those that somebody starts by hand.

use super::brick::adopted;
use super::ports::PortEvent;
use super::process_memory;
use super::record::{BrickKey, BrickRetry, Running, State};
use super::supervisor::Supervisor;
use crate::host::OperatorEvent;
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use tokio::sync::broadcast::error::RecvError;
use tokio::time::Instant;

pub(super) const PID_FILE_BYTES_MAX: u64 = 64;

impl Supervisor {
    /// Nothing is restarted, pid files stay: as in stock, a dead brick waits for a start. `detach_crashes` has the one exception.
    pub(super) fn process_ended(self: &Arc<Supervisor>, process: &Running) {
        let mut dead = Vec::new();
        for (key, record) in self.bricks.lock().iter_mut() {
            if record.state.running() == Some(process) {
                tracing::error!(volume = %key.volume, path = key.path, pid = process.pid, "brick died");
                record.state = State::Dead;
                self.ports.purge(&key.path, process.port);
                self.notify_of_brick(OperatorEvent::BrickDisconnected, key, &record.host);
                dead.push(key.clone());
            }
        }
        self.service_ended(process);
        self.rebalance_ended(process);
        self.monitor_ended(process);
        self.processes_changed();
        let (supervisor, process) = (self.clone(), process.clone());
        self.keep(tokio::spawn(async move {
            tokio::join!(
                supervisor.restore_pid_files(),
                supervisor.retry_after_crash(&process, &dead)
            );
        }));
    }

    /// A process takes the pid file away that it was started with. By then it may be that of a brick
    /// which has left the process and has one of its own.
    async fn restore_pid_files(&self) {
        let running = |key: &BrickKey| {
            let bricks = self.bricks.lock();
            let record = bricks.get(key)?;
            Some((record.pid_file.clone(), record.state.running()?.pid))
        };
        let lacking = async |key: &BrickKey| {
            let (pid_file, pid) = running(key)?;
            self.host.read(&pid_file, PID_FILE_BYTES_MAX).await.is_err().then_some((pid_file, pid))
        };
        let keys = Vec::from_iter(self.bricks.lock().keys().cloned());
        let mut found = Vec::new();
        for key in &keys {
            found.extend(lacking(key).await.map(|_| key));
        }
        let restore = async |key: &BrickKey| {
            // A stop of the brick may have removed the file just now.
            let _turn = self.turns.take(&key.volume).await;
            if let Some((pid_file, pid)) = lacking(key).await
                && let Err(err) = self.host.write(&pid_file, format!("{pid}\n").as_bytes()).await
            {
                tracing::warn!(pid_file, %err, "a running brick has no pid file");
            }
        };
        join_all(found.into_iter().map(restore)).await;
    }

    /// Follows sign-ins and sign-outs until the supervisor is gone.
    pub(super) async fn follow_ports(supervisor: Weak<Supervisor>) {
        let Some(mut events) = supervisor.upgrade().map(|supervisor| supervisor.ports.events())
        else {
            return;
        };
        loop {
            let event = events.recv().await;
            let Some(supervisor) = supervisor.upgrade() else { return };
            match event {
                Ok(PortEvent::SignedOut { name, port }) => supervisor.signed_out(&name, port).await,
                Ok(PortEvent::SignedIn { name, .. }) => supervisor.signed_in(&name).await,
                // The end of a process is seen anyway; only detached bricks could be missed.
                Err(RecvError::Lagged(missed)) => tracing::warn!(missed, "sign-outs were missed"),
                Err(RecvError::Closed) => return,
            }
        }
    }

    /// A dead brick that somebody has started by hand is due for another try, which adopts its process. One that `reset-brick` has stopped
    /// is not: the try would start it if that process has ended by then.
    async fn signed_in(&self, name: &str) {
        let dead = {
            let bricks = self.bricks.lock();
            let mut dead =
                bricks.iter().filter(|(_, it)| it.state == State::Dead && !it.is_retired);
            dead.find(|(key, _)| key.path == name)
                .map(|(key, it)| (key.clone(), it.pid_file.clone()))
        };
        let Some((key, pid_file)) = dead else { return };
        // The sign-in may be that of a process which has been killed since.
        let process = self.host.process_of(&pid_file).await;
        if process
            .is_some_and(|it| it.option("--brick-name") == Some(name) && adopted(&it).is_some())
        {
            let retry = BrickRetry {
                failures: 0,
                again: Instant::now(),
                why: String::new(),
                is_suspended: false,
            };
            self.change_brick(&key, |record| {
                if record.state == State::Dead {
                    record.retry = Some(retry);
                }
            });
        }
    }

    /// An orderly end, or a detach by somebody else: the brick is stopped and its pid file goes.
    async fn signed_out(&self, name: &str, port: u16) {
        let mut gone = BTreeSet::new();
        for (key, record) in self.bricks.lock().iter_mut() {
            let live = record.state.running().filter(|live| key.path == name && live.port == port);
            if let Some(pid) = live.map(|live| live.pid) {
                record.state = State::Dead;
                gone.insert((record.pid_file.clone(), pid));
            }
        }
        for (pid_file, pid) in gone {
            process_memory::note_left(&*self.host, name, pid).await;
            self.unlink(&pid_file).await;
            self.processes_changed();
        }
    }
}
