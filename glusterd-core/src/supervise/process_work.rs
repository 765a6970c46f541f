//! One process: launched, ended, watched to its end. Which, and when, is decided elsewhere.

use super::ports::allocate;
use super::process_client::ProcessCall;
use super::record::Running;
use super::supervisor::Supervisor;
use crate::host::{Command, Exit, Process, ProcessRef, Signal};
use crate::rpc::client::CallError;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio_util::task::AbortOnDropHandle;

/// A launcher returns when its daemon has its volfile and has signed in: under a second, minutes on
/// a machine out of memory. The CLI gives up after two.
pub const LAUNCH_BOUND: Duration = Duration::from_secs(60);
/// Stock's, one second apart.
const CALL_TRIES: usize = 15;
/// Ports tried for one launch; each failure means that somebody else took one in between.
const PORT_TRIES: usize = 16;
/// A brick ends within milliseconds of TERM unless its file system hangs. Killing one that still
/// answers clients would be worse than waiting.
const STOP_BOUND: Duration = Duration::from_secs(30);
/// Nothing survives KILL but a process stuck in the kernel, and waiting longer does not free it.
const KILL_BOUND: Duration = Duration::from_secs(5);

impl Supervisor {
    /// Launches a daemon on a free port; another one if somebody was faster.
    pub(super) async fn launch_on_port(
        &self,
        make: impl Fn(u16) -> Command,
        pid_file: &str,
    ) -> Result<(Process, u16), String> {
        for _ in 0..PORT_TRIES {
            let reserved = self
                .reserve_port()
                .ok_or("All the ports in the range are exhausted, can't start brick")?;
            match self.launch(&make(reserved.port), pid_file).await? {
                Launched::Up(process) => return Ok((process, reserved.port)),
                Launched::PortTaken => tracing::warn!(port = reserved.port, "port taken meanwhile"),
            }
        }
        Err(format!("no port was free in {PORT_TRIES} tries"))
    }

    /// For a process that listens on `socket` alone.
    pub(super) async fn launch_on_socket(
        &self,
        command: &Command,
        pid_file: &str,
        socket: String,
    ) -> Result<Running, String> {
        match self.launch(command, pid_file).await? {
            Launched::Up(process) => Ok(Running::portless(process.pid, socket)),
            Launched::PortTaken => Err("its socket is taken".to_owned()),
        }
    }

    pub(super) async fn make_folder(&self, folder: &str) -> Result<(), String> {
        self.host.make_dirs(folder).await.map_err(|err| format!("{folder}: {err}"))
    }

    fn reserve_port(&self) -> Option<Reserved<'_>> {
        let mut launching = self.launching_ports.lock();
        let free = |port| !launching.contains(&port) && self.host.port_is_free(port);
        let port = allocate(self.settings.ports.clone(), self.host.random(), free)?;
        launching.insert(port);
        Some(Reserved { port, launching: &self.launching_ports })
    }

    /// Runs a launcher to its end and finds the daemon it left.
    async fn launch(&self, command: &Command, pid_file: &str) -> Result<Launched, String> {
        let _place = self.launching.acquire().await.expect("never closed");
        tracing::debug!(program = command.program, args = command.args.join(" "), "launching");
        match self.host.free_pid_file(pid_file).await {
            Ok(false) => {}
            Ok(true) => {
                tracing::warn!(pid_file, "somebody held a lock on the pid file: it is replaced")
            }
            Err(err) => tracing::warn!(pid_file, %err, "locks on the pid file are not known"),
        }
        let exit = self.host.run(command, LAUNCH_BOUND).await;
        match exit.map_err(|err| format!("{}: {err}", command.program))? {
            Exit::Code(0) => match self.host.process_of(pid_file).await {
                Some(process) => Ok(Launched::Up(process)),
                None => Err(format!("the daemon of {pid_file} ended at once")),
            },
            Exit::Code(nix::libc::EADDRINUSE) => Ok(Launched::PortTaken),
            Exit::TimedOut => {
                // The launcher is gone, what it forked may be there, waiting for its volfile.
                if let Some(process) = self.host.process_of(pid_file).await {
                    let target = ProcessRef { pid: process.pid, marker: pid_file.to_owned() };
                    let _ended = self.host.signal(&target, Signal::Kill).await;
                }
                Err(format!("{} did not come up within {LAUNCH_BOUND:?}", command.program))
            }
            Exit::Code(code) => Err(format!("{} ended with status {code}", command.program)),
            Exit::Signal(signal) => Err(format!("{} ended by signal {signal}", command.program)),
        }
    }

    /// The live process of a pid file, if it is the one that listens at this socket.
    pub(super) async fn running_of(&self, pid_file: &str, socket: String) -> Option<Running> {
        let process = self.host.process_of(pid_file).await?;
        let port = process.option("--brick-port").and_then(|port| port.parse().ok());
        let (pid, port) = (process.pid, port.unwrap_or(0));
        process.has(&socket).then_some(Running { pid, port, socket, is_multiplexing: false })
    }

    /// Makes a call that the process has to carry out; one just started may not listen yet.
    pub(super) async fn call_until_up(
        &self,
        process: &Running,
        call: ProcessCall,
    ) -> Result<(), String> {
        for _ in 0..CALL_TRIES {
            match self.process_client.call(&process.socket, call.clone()).await {
                Ok(answer) if answer.op_ret == 0 => return Ok(()),
                Ok(answer) => return Err(format!("{} answers {}", call.name, answer.op_ret)),
                Err(CallError::Connect(_)) => tokio::time::sleep(Duration::from_secs(1)).await,
                Err(err) => return Err(format!("{}: {err}", call.name)),
            }
        }
        Err("it does not listen".into())
    }

    /// TERM, and KILL if that does not help.
    pub(super) async fn end_process(&self, target: &ProcessRef) -> Result<(), String> {
        self.end_process_within(target, STOP_BOUND).await
    }

    /// The same for a process that keeps no data, and has only `bound` to end.
    pub(super) async fn end_process_within(
        &self,
        target: &ProcessRef,
        bound: Duration,
    ) -> Result<(), String> {
        let text = |err: std::io::Error| format!("process {}: {err}", target.pid);
        if !self.host.signal(target, Signal::Term).await.map_err(text)? {
            return Ok(());
        }
        if self.host.exited(target, Some(bound)).await {
            return Ok(());
        }
        tracing::error!(pid = target.pid, "does not end on TERM within {bound:?}, killing it");
        self.host.signal(target, Signal::Kill).await.map_err(text)?;
        match self.host.exited(target, Some(KILL_BOUND)).await {
            true => Ok(()),
            false => Err(format!("process {} cannot be killed", target.pid)),
        }
    }

    pub(super) async fn unlink(&self, path: &str) {
        if let Err(err) = self.host.unlink(path).await {
            tracing::warn!(path, %err, "a file stays");
        }
    }

    /// Waits for the end of a process, once per process.
    pub(super) fn watch(self: &Arc<Supervisor>, process: Running) {
        if !self.watched.lock().insert(process.clone()) {
            return;
        }
        let (host, supervisor) = (self.host.clone(), Arc::downgrade(self));
        let task = tokio::spawn(async move {
            host.exited(&process.reference(), None).await;
            if let Some(supervisor) = Weak::upgrade(&supervisor) {
                supervisor.watched.lock().remove(&process);
                supervisor.process_ended(&process);
            }
        });
        self.keep(task);
    }

    /// Lets a task go on for as long as the supervisor is there.
    pub(super) fn keep(&self, task: JoinHandle<()>) {
        let mut tasks = self.tasks.lock();
        tasks.retain(|task| !task.is_finished());
        tasks.push(AbortOnDropHandle::new(task));
    }
}

enum Launched {
    Up(Process),
    PortTaken,
}

/// A port nobody else is launched on meanwhile.
struct Reserved<'a> {
    port: u16,
    launching: &'a parking_lot::Mutex<BTreeSet<u16>>,
}

impl Drop for Reserved<'_> {
    fn drop(&mut self) {
        self.launching.lock().remove(&self.port);
    }
}
