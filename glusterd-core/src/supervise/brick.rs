//! Bricks: which should run, in which process, with which command line.
//!
//! Pure. A start is acted on once: a brick that dies under a start epoch this node has acted on stays
//! dead until the epoch grows (start force) or the daemon is new.
//!
//! Facts: xlators/mgmt/glusterd/src/glusterd-utils.c:2077-2385 (command line), :2430-2495 and
//! :6267-6495 (multiplexing), :6934-7070 (restart) (v10.3).

use super::launch::{GLUSTERFSD, LaunchContext};
use super::record::{BrickKey, BrickRecords, Running, State, bricks_of};
use crate::host::{Command, Dirs, Process};
use crate::model::{Brick, OptionList, Volume, VolumeName, server_port, strip_dash_path};
use crate::store::View;
use std::collections::BTreeSet;

/// `cluster.max-bricks-per-process` where it is not set; 0 is no limit.
const MUX_BRICKS_MAX: usize = 250;

/// What to do about one brick.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Move {
    Stop(BrickKey),
    /// The record of a brick that is no longer of this node.
    Forget(BrickKey),
    /// Runs already under this newer start.
    Renew(BrickKey, u64),
    /// Its node has another name than when it was started.
    Rename(BrickKey),
    /// Adopt it if it runs, else attach or spawn it.
    Start(BrickKey),
}

/// Moves for one volume, stops first. `blocked`: volumes without server quorum.
pub fn plan(
    view: &View,
    blocked: &BTreeSet<VolumeName>,
    records: &BrickRecords,
    name: &VolumeName,
) -> Vec<Move> {
    let volume = view.any_volume(name.as_str());
    let wanted = |volume: &Volume, brick: &Brick| {
        volume.is_started() && brick.snap_status != -1 && brick.node == view.me
    };
    let (mut stops, mut starts) = (Vec::new(), Vec::new());
    for (key, record) in records.iter().filter(|(key, _)| key.volume == *name) {
        let still = volume.filter(|volume| volume.id == record.volume_id).is_some_and(|volume| {
            volume.local_bricks(view.me).any(|(_, brick)| brick.path == key.path)
        });
        if !still {
            if record.state != State::Stopped {
                stops.push(Move::Stop(key.clone()));
            }
            stops.push(Move::Forget(key.clone()));
        }
    }
    for (_, brick) in volume.iter().flat_map(|volume| volume.local_bricks(view.me)) {
        let volume = volume.expect("its bricks are looked at");
        let key = BrickKey::new(name, &brick.path);
        let record = records.get(&key).filter(|record| record.volume_id == volume.id);
        let epoch = volume.epoch_of(brick);
        let (wanted, blocked) = (wanted(volume, brick), blocked.contains(name));
        if wanted && blocked && !view.counted {
            continue;
        }
        if wanted && !blocked && record.is_some_and(|record| record.host != brick.host) {
            stops.push(Move::Rename(key.clone()));
        }
        match (wanted && !blocked, record.map(|record| (&record.state, record.epoch))) {
            (true, None | Some((State::Stopped, _))) => starts.push(Move::Start(key)),
            (true, Some((State::Dead, acted))) if epoch > acted => starts.push(Move::Start(key)),
            (true, Some((State::Running(_), acted))) if epoch != acted => {
                starts.push(Move::Renew(key, epoch));
            }
            (true, Some(_)) | (false, Some((State::Stopped, _))) => {}
            // Without a record too: it may run from before this daemon.
            (false, _) => stops.push(Move::Stop(key)),
        }
    }
    stops.extend(starts);
    stops
}

/// Where a new process for this brick listens: at stock's place, unless a process that was started for
/// the brick is still there for others. `shared`: the sockets of such processes that may have no record yet.
pub fn free_socket(
    dirs: &Dirs,
    volume: &Volume,
    brick: &Brick,
    records: &BrickRecords,
    shared: &[String],
) -> String {
    let is_taken = |socket: &String| {
        let mut processes = records.values().filter_map(|record| record.state.running());
        processes.any(|process| process.socket == *socket) || shared.contains(socket)
    };
    let usual = dirs.brick_socket(volume, brick);
    let mut spare = (1..).map(|number| dirs.spare_brick_socket(volume, brick, number));
    match is_taken(&usual) {
        true => {
            spare.find(|socket| !is_taken(socket)).expect("there are more names than processes")
        }
        false => usual,
    }
}

pub fn command(
    cx: LaunchContext<'_>,
    volume: &Volume,
    brick: &Brick,
    (socket, port): (&str, u16),
) -> Command {
    let LaunchContext { settings, dirs, view } = cx;
    let flag = |key: &str| volume.options.flag(key) == Some(true);
    let name = &volume.name;
    let (me, path) = (view.me, &brick.path);
    let valgrind_log = format!("bricks/valgrind-{name}-{}.log", strip_dash_path(path));
    let (address, family) = (settings.bind_address.as_ref(), settings.address_family.as_ref());
    cx.program(GLUSTERFSD, &valgrind_log)
        .args(["-s", &brick.host, "--volfile-id", &Dirs::brick_volfile_id(volume, brick)])
        .args(server_port())
        .args(["-p", &dirs.brick_pid_file(volume, brick), "-S", socket])
        .args(["--brick-name", path, "-l", &dirs.brick_log(path)])
        .xlator_options([format!("*-posix.glusterd-uuid={me}")])
        .args(["--process-name", "brick"])
        .xlator_options(with_parent_id(view, volume, path))
        .args(cx.localtime())
        .args(["--brick-port", &port.to_string()])
        .args(flag("config.global-threading").then_some("--global-threading"))
        .args(cx.io_engine())
        .args(settings.syslog.then_some("--logger=syslog"))
        .xlator_options([format!("{name}-server.listen-port={port}")])
        .xlator_options(address.map(|address| format!("transport.socket.bind-address={address}")))
        .xlator_options(family.map(|family| format!("transport.address-family={family}")))
        .args(flag("config.memory-accounting").then_some("--mem-accounting"))
        .args(multiplexed(view).then_some("--brick-mux"))
}

/// For a snapshot's brick that goes by its parent's id. With that mark it may lie where nothing can be written.
fn with_parent_id(view: &View, volume: &Volume, path: &str) -> Vec<String> {
    let (mark, told) = (view.mark_of(volume), view.told_id_of(volume));
    let mut options = Vec::new();
    if mark != volume.id {
        options.push(format!("*-posix.volume-id={mark}"));
        options.extend(
            ["*-posix.health-check-interval=0", "*-changelog.changelog=off"].map(String::from),
        );
    }
    options.extend((told != volume.id).then(|| format!("{path}.volume-id={told}")));
    options
}

/// Whether a live process is this brick's: launched for it, or multiplexed and holding it open.
///
/// Under another name of its node it had another pid file, beside this one.
pub fn is_adoptable(process: &Process, pid_file: &str, path: &str, holds_open: bool) -> bool {
    let launched_for_it =
        process.has_pid_file_beside(pid_file) && process.option("--brick-name") == Some(path);
    match process.has("--brick-mux") {
        // The brick it was launched for may have been detached since.
        true => holds_open,
        false => launched_for_it,
    }
}

/// The live process as a record; `None` if its command line tells no port or socket.
pub fn adopted(process: &Process) -> Option<Running> {
    let port = process.option("--brick-port")?.split(',').next()?.parse().ok()?;
    let (socket, is_multiplexing) = (process.option("-S")?.to_owned(), process.has("--brick-mux"));
    Some(Running { pid: process.pid, port, socket, is_multiplexing })
}

pub fn multiplexed(view: &View) -> bool {
    view.global.options.flag("cluster.brick-multiplex") == Some(true)
}

/// Whether bricks are asked to end instead of being told by a signal.
pub fn graceful(view: &View) -> bool {
    view.global.options.flag("cluster.brick-graceful-cleanup") == Some(true)
}

fn mux_limit(view: &View) -> usize {
    let set = view.global.options.value("cluster.max-bricks-per-process");
    match set.and_then(|text| text.parse().ok()).unwrap_or(MUX_BRICKS_MAX) {
        0 => usize::MAX,
        limit => limit,
    }
}

/// A running brick whose process may carry this one too: first of the same volume, then of others
/// with equal options. `unfit`: processes that must not. `may_change`: whether a volume is about to get other options.
pub fn companion(
    view: &View,
    volume: &Volume,
    path: &str,
    records: &BrickRecords,
    unfit: &BTreeSet<i32>,
    may_change: impl Fn(&Volume) -> bool,
) -> Option<(BrickKey, Running)> {
    // Another id for clients is told on the command line, for that brick alone.
    if !multiplexed(view) || view.told_id_of(volume) != volume.id {
        return None;
    }
    let limit = mux_limit(view);
    let in_volume = |other: &Volume| {
        other.local_bricks(view.me).find_map(|(_, brick)| {
            let key = BrickKey::new(&other.name, &brick.path);
            let record = records.get(&key).filter(|record| record.volume_id == other.id)?;
            // One from before multiplexing was switched on has no place for a second brick.
            let running = record.state.running().filter(|running| running.is_multiplexing)?;
            let fits = bricks_of(records, running) < limit
                && !unfit.contains(&running.pid)
                && !(other.id == volume.id && brick.path == path);
            fits.then(|| (key, running.clone()))
        })
    };
    let others = view
        .volumes
        .values()
        // Another mark is told on the command line, for all bricks of a process.
        .filter(|_| view.mark_of(volume) == volume.id)
        .filter(|other| {
            other.id != volume.id && other.is_shared_storage() == volume.is_shared_storage()
        })
        .filter(|other| !may_change(volume) && !may_change(other))
        .filter(|other| agree(&other.options, &volume.options));
    in_volume(volume).or_else(|| others.into_iter().find_map(|other| in_volume(other)))
}

/// Equal, apart from options that a shared process handles per brick.
fn agree(a: &OptionList, b: &OptionList) -> bool {
    let covered = |a: &OptionList, b: &OptionList| {
        a.iter()
            .filter(|(key, _)| !is_harmless(key))
            .all(|(key, value)| b.value(key) == Some(value))
    };
    covered(a, b) && covered(b, a)
}

fn is_harmless(key: &str) -> bool {
    key.contains("auth")
        || key.ends_with("event-threads")
        || key.contains("diagnostics.brick-log")
        || key.contains("diagnostics.client-log")
        || key.starts_with("user.")
}

#[cfg(test)]
#[path = "brick_tests.rs"]
mod tests;
