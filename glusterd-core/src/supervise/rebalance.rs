//! The rebalance process: one per volume and node while the volume's task runs.
//!
//! Pure. A task is worked on once per node: a process that has ended, well or not, is not started
//! again for the same task, unless `tasks/tracker.rs` finds that its end says nothing. What it achieved is reported by the process itself and kept elsewhere.
//! Over tasks leave their process to itself once it is asked_to_stop: it finishes the file it moves.
//!
//! Facts: xlators/mgmt/glusterd/src/glusterd-rebalance.c:94-345, glusterd-utils.c:9546 (v10.3).

use super::launch::{GLUSTERFS, LaunchContext};
use super::record::State;
use crate::host::Command;
use crate::model::{NodeId, Task, Volume, server_port};
use uuid::Uuid;

/// `rebalance-command` of XLATOR_DEFRAG that makes the process end.
pub const COMMAND_STOP: u32 = 2;
/// Likewise, that makes it tell how far it is.
pub const COMMAND_STATUS: u32 = 3;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RebalanceRecord {
    pub task: Uuid,
    pub state: State,
    /// It knows that its work is no longer wanted.
    pub asked_to_stop: bool,
    /// It was started and has not been seen yet.
    pub launching: bool,
    /// An earlier daemon started it: its last words may have gone there.
    pub adopted: bool,
    /// It is not there because its launch has failed.
    pub has_not_started: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RebalanceMove {
    /// Ends what runs for this volume, known or left by an earlier daemon, and waits for that.
    End,
    /// Asks it to stop after the file it moves.
    AskToStop,
    /// Takes over what runs, else starts.
    Start,
    Forget,
}

/// The task this node works on now.
pub fn task_of(volume: &Volume, me: NodeId) -> Option<&Task> {
    let task = volume.task.as_ref().filter(|task| task.is_running())?;
    (volume.is_started() && volume.nodes_of_task(task).contains(&me)).then_some(task)
}

/// `is_finished`: whether the pool knows that this node is through with a task.
pub fn decide(
    volume: Option<&Volume>,
    me: NodeId,
    record: Option<&RebalanceRecord>,
    is_finished: impl Fn(Uuid) -> bool,
) -> Vec<RebalanceMove> {
    use RebalanceMove::*;
    let runs = record.is_some_and(|record| record.state.running().is_some());
    let Some(volume) = volume else {
        return match record {
            None => vec![],
            Some(_) if runs => vec![End, Forget],
            Some(_) => vec![Forget],
        };
    };
    match (task_of(volume, me), record) {
        (Some(task), Some(record)) if record.task == task.id => vec![],
        (Some(task), None) if is_finished(task.id) => vec![],
        (Some(_), None) => vec![Start],
        (Some(_), Some(_)) => vec![End, Start],
        (None, Some(record)) if runs && !record.asked_to_stop => vec![AskToStop],
        // An earlier daemon may have left one.
        (None, None) if volume.task.is_some() => vec![AskToStop],
        (None, _) => vec![],
    }
}

pub fn command(cx: LaunchContext<'_>, volume: &Volume, task: &Task) -> Command {
    let LaunchContext { dirs, view, .. } = cx;
    let name = &volume.name;
    let memory = volume.options.flag("config.memory-accounting") == Some(true);
    // `missed_folders.rs` needs lines of that level.
    let level = volume.options.value("diagnostics.client-log-level").map(str::to_ascii_uppercase);
    let is_quiet = level.is_some_and(|it| !["INFO", "DEBUG", "TRACE"].contains(&&*it));
    cx.program(GLUSTERFS, &format!("valgrind-{name}-rebalance.log"))
        .args(["-s", cx.server(), "--volfile-id", &format!("rebalance/{name}")])
        .args(server_port())
        .xlator_options(["*dht.use-readdirp=no", "*dht.lookup-unhashed=yes"])
        .xlator_options(["*dht.assert-no-child-down=yes", "*dht.readdir-optimize=on"])
        .args(["--process-name", "rebalance"])
        .xlator_options([format!("*dht.rebalance-cmd={}", task.command)])
        .xlator_options([format!("*dht.node-uuid={}", view.me)])
        .xlator_options([format!("*dht.commit-hash={}", task.commit_hash)])
        .xlator_options(volume.suspends_lookup_optimize().then_some("*dht.lookup-optimize=off"))
        .xlator_options(is_quiet.then(|| format!("{name}.log-level=INFO")))
        .args(["--socket-file", &dirs.rebalance_socket(name, view.me)])
        .args(["--pid-file", &dirs.rebalance_pid_file(name, view.me)])
        .args(["-l", &dirs.rebalance_log(name)])
        .args(memory.then_some("--mem-accounting"))
        .args(cx.localtime())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::Dirs;
    use crate::model::{DefragStatus, TaskKind};
    use crate::supervise::LaunchSettings;
    use crate::supervise::record::Running;
    use crate::supervise::sample::{ME, OTHER, view, volume};

    fn task(id: u128, kind: TaskKind) -> Task {
        let status = DefragStatus::Started;
        let id = Uuid::from_u128(id);
        let bricks = vec!["h:/a".into()];
        Task { id, kind, command: 1, commit_hash: 77, status, bricks, over: false }
    }

    /// `change` shapes a volume with bricks `/a`, `/b` and task 1; `known`: task and state recorded.
    fn check(
        change: impl FnOnce(&mut Volume),
        known: Option<(u128, bool)>,
        want: &[RebalanceMove],
    ) {
        let mut v = volume("v", &["/a", "/b"]);
        v.task = Some(task(1, TaskKind::Rebalance));
        change(&mut v);
        let record = known.map(|(id, runs)| RebalanceRecord {
            task: Uuid::from_u128(id),
            state: match runs {
                true => State::Running(Running {
                    pid: 7,
                    port: 0,
                    socket: "/s".into(),
                    is_multiplexing: false,
                }),
                false => State::Dead,
            },
            asked_to_stop: false,
            launching: false,
            adopted: false,
            has_not_started: false,
        });
        let finished = |id| id == Uuid::from_u128(9);
        assert_eq!(decide(Some(&v), ME, record.as_ref(), finished), want);
    }

    #[test]
    fn a_task_is_worked_on_once() {
        use RebalanceMove::*;
        check(|_| (), None, &[Start]);
        check(|_| (), Some((1, true)), &[]);
        check(|_| (), Some((1, false)), &[]);
        check(|_| (), Some((5, false)), &[End, Start]);
        check(|v| v.task = Some(task(9, TaskKind::Rebalance)), None, &[]);
    }

    #[test]
    fn what_is_over_ends() {
        use RebalanceMove::*;
        let stopped = |v: &mut Volume| v.task.as_mut().unwrap().status = DefragStatus::Stopped;
        check(stopped, Some((1, true)), &[AskToStop]);
        check(stopped, Some((1, false)), &[]);
        check(stopped, None, &[AskToStop]);
        check(|v| v.task.as_mut().unwrap().over = true, Some((1, true)), &[AskToStop]);
        check(|v| v.task = None, None, &[]);
        let record = RebalanceRecord {
            task: Uuid::from_u128(1),
            state: State::Dead,
            asked_to_stop: false,
            launching: false,
            adopted: false,
            has_not_started: false,
        };
        assert_eq!(decide(None, ME, Some(&record), |_| false), [Forget]);
    }

    #[test]
    fn nodes_without_concerned_bricks_do_nothing() {
        use RebalanceMove::*;
        check(|v| v.bricks.iter_mut().for_each(|b| b.node = OTHER), None, &[AskToStop]);
        check(|v| v.task = Some(task(1, TaskKind::RemoveBrick)), None, &[Start]);
        let elsewhere = |v: &mut Volume| {
            v.task = Some(Task { bricks: vec!["h:/c".into()], ..task(1, TaskKind::RemoveBrick) });
        };
        check(elsewhere, None, &[AskToStop]);
    }

    /// As a stock daemon was seen to start it.
    #[test]
    fn the_command_line_is_stocks_but_for_lookup_optimize() {
        let (settings, dirs, pool) = (LaunchSettings::default(), Dirs::default(), view(vec![]));
        let cx = LaunchContext { settings: &settings, dirs: &dirs, view: &pool };
        let mut v = volume("v1", &["/a"]);
        let has_more = |v: &Volume| {
            let args = command(cx, v, &task(1, TaskKind::Rebalance)).args;
            args.iter().any(|arg| arg == "*dht.lookup-optimize=off")
        };
        assert!(has_more(&v));
        v.options.set("cluster.lookup-optimize", "on");
        let mut spread = v.clone();
        spread.bricks.push(crate::supervise::sample::brick(OTHER, "/a"));
        assert!(has_more(&spread));
        spread.options.set("user.lookup-optimize-in-rebalance", "on");
        assert!(!has_more(&spread));
        let command = command(cx, &v, &task(1, TaskKind::Rebalance));
        let want = "/usr/sbin/glusterfs -s localhost --volfile-id rebalance/v1 \
                    --xlator-option *dht.use-readdirp=no --xlator-option *dht.lookup-unhashed=yes \
                    --xlator-option *dht.assert-no-child-down=yes \
                    --xlator-option *dht.readdir-optimize=on --process-name rebalance \
                    --xlator-option *dht.rebalance-cmd=1 --xlator-option \
                    *dht.node-uuid=00000000-0000-0000-0000-000000000001 \
                    --xlator-option *dht.commit-hash=77 --socket-file SOCKET \
                    --pid-file /var/lib/glusterd/vols/v1/rebalance/\
                    00000000-0000-0000-0000-000000000001.pid \
                    -l /var/log/glusterfs/v1-rebalance.log";
        let want = want.replace("SOCKET", &dirs.rebalance_socket(&v.name, pool.me));
        assert_eq!(format!("{} {}", command.program, command.args.join(" ")), want);
    }
}
