//! Hook scripts: the folders that they are in, and the queue that runs the ones after an operation. What a command gives
//! them is in `ops/command_hooks.rs`.
//!
//! Facts: xlators/mgmt/glusterd/src/glusterd-hooks.c:40-560 (v10.3). Scripts call `gluster`, so
//! nobody may run them while the command service is blocked.

use super::Host;
use super::shortage::{ResourceShortage, outlast_shortage, outlast_shortage_of, unless_short};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tracing::Instrument;

/// Post scripts that may wait: one event each. A script that takes its full time for each of them
/// would hold the queue for days; past this the newest is dropped with an error in the log.
const QUEUE_MAX: usize = 4096;
/// The packaged scripts wait for mounts and for other nodes, minutes at most.
pub(super) const SCRIPT_BOUND: Duration = Duration::from_secs(600);
/// Scripts of one folder that are run; more than that is no folder of hooks.
const SCRIPTS_MAX: usize = 256;
/// The events that have folders, made at start.
pub const EVENTS: &[&str] = &[
    "create",
    "delete",
    "start",
    "stop",
    "add-brick",
    "remove-brick",
    "set",
    "reset",
    GSYNC_CREATE,
];

/// Its scripts carry the pool's keys to another site, for the node that has the command. To others they are
/// called with these words.
pub const GSYNC_CREATE: &str = "gsync-create";
const NOT_HERE: &str = "This argument will stop the hooks script";

/// Stands among the arguments of a command's hooks for the one that each node fills in for itself.
pub const NODE_ARGUMENT: &str = "is_originator";
/// Begins the last argument of some events. Each node puts its own working directory there.
pub const WORKDIR_ARGUMENT: &str = "--gd-workdir=";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Pre,
    Post,
}

impl Phase {
    pub fn text(self) -> &'static str {
        match self {
            Phase::Pre => "pre",
            Phase::Post => "post",
        }
    }
}

/// The scripts of one event and phase, and their arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HookRun {
    pub event: &'static str,
    pub phase: Phase,
    pub args: Vec<String>,
}

impl HookRun {
    /// With [`NODE_ARGUMENT`] filled in: whether the command was given here, and the node's name in the
    /// pool. `work` is its working directory, in which scripts look up the volume's options.
    pub fn on_node(mut self, is_originator: bool, name: &str, work: &str) -> HookRun {
        if let Some(last) = self.args.last_mut().filter(|it| it.starts_with(WORKDIR_ARGUMENT)) {
            *last = format!("{WORKDIR_ARGUMENT}{work}");
        }
        if self.event == GSYNC_CREATE && !is_originator {
            self.args.truncate(1);
            self.args.push(NOT_HERE.to_owned());
        }
        for argument in self.args.iter_mut().filter(|argument| *argument == NODE_ARGUMENT) {
            let originator = u8::from(is_originator);
            *argument = format!("{NODE_ARGUMENT}={originator},local_node_hostname={name}");
        }
        self
    }
}

/// Whether this machine has scripts for that phase of the event.
pub async fn has_scripts(host: &dyn Host, event: &str, phase: Phase) -> bool {
    let names = host.list(&host.dirs().hooks(event, phase.text())).await;
    names.unwrap_or_default().iter().any(|name| is_script(name))
}

/// Whether a file of the folder is run: `S…`, but nothing a package manager left.
fn is_script(name: &str) -> bool {
    name.starts_with('S') && !name.ends_with(".rpmsave") && !name.ends_with(".rpmnew")
}

/// Post scripts run here, in order, after the command has been answered.
#[derive(Clone, Debug)]
pub struct HookQueue {
    host: Arc<dyn Host>,
    queue: mpsc::Sender<QueuedHooks>,
}

#[derive(Debug)]
enum QueuedHooks {
    Due(HookRun),
    /// `pre` scripts that go on after their command has stopped waiting. Later `post` scripts must not overtake them.
    Running(JoinHandle<()>),
}

/// Puts scripts into the queue that still run when it is dropped.
struct AwaitedHooks<'q>(&'q HookQueue, Option<JoinHandle<()>>);

impl Drop for AwaitedHooks<'_> {
    fn drop(&mut self) {
        if let Some(running) = self.1.take() {
            tracing::warn!("pre hook scripts go on though their command has stopped waiting");
            let _full_or_closed = self.0.queue.try_send(QueuedHooks::Running(running));
        }
    }
}

impl HookQueue {
    /// Starts the worker; it ends when the last handle is gone and the queue is empty.
    pub fn start(host: Arc<dyn Host>) -> HookQueue {
        let (queue, mut runs) = mpsc::channel(QUEUE_MAX);
        let hooks = HookQueue { host: host.clone(), queue };
        tokio::spawn(async move {
            while let Some(run) = runs.recv().await {
                match run {
                    QueuedHooks::Due(run) => host.run_hooks(&run).await,
                    QueuedHooks::Running(running) => drop(running.await),
                }
            }
        });
        hooks
    }

    /// Runs `pre` scripts at once, and all of them, also when the caller stops waiting.
    pub async fn run_now(&self, run: HookRun) {
        let host = self.host.clone();
        let running = tokio::spawn(async move { host.run_hooks(&run).await }.in_current_span());
        let mut awaited = AwaitedHooks(self, Some(running));
        if let Some(running) = &mut awaited.1 {
            drop(running.await);
        }
        awaited.1 = None;
    }

    pub fn push(&self, run: HookRun) {
        if let Err(err) = self.queue.try_send(QueuedHooks::Due(run)) {
            tracing::error!(%err, "hook scripts are not run");
        }
    }
}

/// Names of the folder's scripts in byte order. No folder, no scripts.
fn scripts(folder: &str) -> Result<Vec<String>, ResourceShortage> {
    let mut names = unless_short(super::files::list(folder))?.unwrap_or_default();
    names.retain(|name| is_script(name));
    names.truncate(SCRIPTS_MAX);
    Ok(names)
}

/// Runs those in `folder` one after the other, and logs how each has ended.
pub(super) async fn run_scripts(folder: String, run: &HookRun, env: &[(String, String)]) {
    let listed = folder.clone();
    for name in outlast_shortage(move || scripts(&listed)).await {
        let script =
            super::process::Command::new(format!("{folder}/{name}")).args(run.args.iter().cloned());
        // Stock's words, for whoever waits for them in the log.
        let said = format!("script: {} {}", script.program, script.args.join(" "));
        match outlast_shortage_of(|| async {
            unless_short(super::process::run(&script, env, SCRIPT_BOUND).await)
        })
        .await
        {
            Ok(exit) if exit.is_success() => tracing::info!("Ran {said}"),
            Ok(exit) => tracing::error!(?exit, "Failed to execute {said}"),
            Err(err) => tracing::error!(%err, "Failed to execute {said}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_says_which_it_is() {
        let args = ["--volname=all", NODE_ARGUMENT, "--gd-workdir=/other"].map(str::to_owned);
        let run = HookRun { event: "set", phase: Phase::Post, args: args.to_vec() };
        assert_eq!(
            run.on_node(true, "n1", "/own").args,
            ["--volname=all", "is_originator=1,local_node_hostname=n1", "--gd-workdir=/own"]
        );
    }

    #[test]
    fn scripts() {
        let check = |name, want| assert_eq!(is_script(name), want, "{name}");
        check("S10x.sh", true);
        check("s10x.sh", false);
        check("K10x.sh", false);
        check("S10x.sh.rpmsave", false);
        check("S10x.sh.rpmnew", false);
    }
}
