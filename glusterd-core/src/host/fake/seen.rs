//! What tests see of a machine in memory, and do to it.

use super::super::{Command, HookRun, OperatorEvent, Process, Signal};
use super::FakeHost;
use super::made_up::brick_port;

impl FakeHost {
    pub fn add_local(&self, host: &str) {
        self.state.lock().local.insert(host.to_owned());
    }

    /// From now on that machine takes connections.
    pub fn add_reachable(&self, host: &str) {
        self.state.lock().reachable.insert(host.to_owned());
    }

    /// Ends a process as `kill -9` from outside would: its pid file stays.
    pub fn kill(&self, pid: i32) {
        let mut state = self.state.lock();
        if let Some(process) = state.processes.remove(&pid) {
            if let Some(port) = brick_port(&process) {
                state.ports.remove(&port);
            }
            state.open.retain(|(owner, _)| *owner != pid);
        }
        drop(state);
        self.changed.send_modify(|count| *count += 1);
    }

    pub fn occupy_port(&self, port: u16) {
        self.state.lock().ports.insert(port);
    }

    /// A process opened a path (a brick that was attached to it).
    pub fn open_path(&self, pid: i32, path: &str) {
        self.state.lock().open.insert((pid, path.to_owned()));
    }

    /// While held, programs that somebody waits for do not start.
    pub fn hold(&self, held: bool) {
        self.held.send_replace(held);
    }

    /// Every program started so far, waited for or not.
    pub fn launched(&self) -> Vec<Command> {
        self.state.lock().launched.clone()
    }

    pub fn signals(&self) -> Vec<(i32, Signal)> {
        self.state.lock().signals.clone()
    }

    pub fn hooks(&self) -> Vec<HookRun> {
        self.state.lock().hooks.clone()
    }

    pub fn processes(&self) -> Vec<Process> {
        self.state.lock().processes.values().cloned().collect()
    }

    pub fn has_file(&self, path: &str) -> bool {
        self.state.lock().files.contains_key(path)
    }

    /// What operators were told so far.
    pub fn events(&self) -> Vec<OperatorEvent> {
        self.state.lock().events.clone()
    }
}
