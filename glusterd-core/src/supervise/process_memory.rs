//! What a multiplexing process keeps from its bricks for as long as it runs, so that a later brick with other values needs another process.
//!
//! - The first volume id that it has seen at a path. It tells that to every client of a later brick there, whom the other bricks then refuse.
//! - How it listens. Its first brick decides for all whether connections are encrypted, and with which files.
//!
//! An empty file `PID.VALUE` in a folder for each of these says it, in memory as the processes are.
//! A process does not tell which bricks it has either, so a file for each brick names its process, in case the pid file is lost.
//! Facts: xlators/protocol/server/src/server.c:1535-1557, server-handshake.c:412-425 (v10.3).

use super::start_notes::encryption_of;
use crate::host::{Host, Process};
use crate::model::{Brick, Volume, strip_dash_path};
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use xxhash_rust::xxh64::xxh64;

const NOTE_BYTES_MAX: u64 = 512;
/// Before a pid, in the name of a file among those of a path: the brick has left that process. The file is empty, or says when the brick
/// was asked to, in seconds since 1970.
const LEFT: &str = "left-";
/// For so long after that the brick counts as gone though its pid file still names the process.
const LEAVING_S: u64 = 30;

fn top(host: &dyn Host) -> String {
    format!("{}/multiplexed", host.dirs().run)
}

fn path_folder(host: &dyn Host, path: &str) -> String {
    format!("{}/paths/{}", top(host), strip_dash_path(path))
}

/// The folders, each with the value that the brick at `path` needs there.
fn needs(host: &dyn Host, volume: &Volume, path: &str) -> [(String, String); 2] {
    [
        (path_folder(host, path), volume.id.to_string()),
        (format!("{}/listeners", top(host)), encryption_of(volume)),
    ]
}

/// The file that says `PID VOLUME-ID VOLUME` of the brick at `path`.
fn brick_note(host: &dyn Host, path: &str) -> String {
    format!("{}/brick-{:016x}", top(host), xxh64(path.as_bytes(), 0))
}

fn left_note(host: &dyn Host, path: &str, pid: i32) -> String {
    format!("{}/{LEFT}{pid}", path_folder(host, path))
}

/// Notes that the process `pid` carries the volume's brick at `path`.
pub(super) async fn note(host: &dyn Host, volume: &Volume, path: &str, pid: i32) -> io::Result<()> {
    host.make_folder_of_root(&top(host)).await?;
    host.unlink(&left_note(host, path, pid)).await?;
    for (folder, value) in needs(host, volume, path) {
        host.make_dirs(&folder).await?;
        host.write(&format!("{folder}/{pid}.{value}"), b"").await?;
    }
    let text = format!("{pid} {} {}", volume.id, volume.name);
    host.write(&brick_note(host, path), text.as_bytes()).await
}

/// To be called before the brick at `path` is asked to leave the process `pid`.
pub(super) async fn note_leaving(host: &dyn Host, path: &str, pid: i32) {
    write_left_note(host, path, pid, &host.unix_time_s().to_string()).await;
}

/// To be called when the brick at `path` has left the process `pid` by itself, and when the process has not taken it.
pub(super) async fn note_left(host: &dyn Host, path: &str, pid: i32) {
    write_left_note(host, path, pid, "").await;
}

async fn is_leaving(host: &dyn Host, path: &str, pid: i32) -> bool {
    let since = host.text_of(&left_note(host, path, pid), NOTE_BYTES_MAX).await.parse::<u64>();
    since.is_ok_and(|since| since.abs_diff(host.unix_time_s()) < LEAVING_S)
}

async fn write_left_note(host: &dyn Host, path: &str, pid: i32, text: &str) {
    forget_brick(host, path).await;
    match host.write(&left_note(host, path, pid), text.as_bytes()).await {
        // Only the paths of shared processes have a folder.
        Err(error) if error.kind() != ErrorKind::NotFound => {
            tracing::warn!(path, %error, "a process may go on getting the volfile of a brick that has left it");
        }
        _ => {}
    }
}

/// The brick at `path` is in no shared process any more.
pub(super) async fn forget_brick(host: &dyn Host, path: &str) {
    if let Err(error) = host.unlink(&brick_note(host, path)).await {
        tracing::warn!(path, %error, "a brick that leaves its process is still noted there");
    }
}

/// For the brick of a snapshot that is removed: no later one has its path, and a schedule of snapshots would fill the run directory.
pub(super) async fn forget_path(host: &dyn Host, path: &str) {
    forget_brick(host, path).await;
    if let Err(error) = host.remove_tree(&path_folder(host, path)).await {
        tracing::warn!(path, %error, "the processes of a brick that is no more are still noted");
    }
}

/// The process that has got the volume's brick at `path`, if it runs and the brick has not left it under this daemon.
pub(super) async fn noted_process(host: &dyn Host, volume: &Volume, path: &str) -> Option<Process> {
    let note = brick_note(host, path);
    let text = host.text_of(&note, NOTE_BYTES_MAX).await;
    text.strip_suffix(&format!(" {} {}", volume.id, volume.name))?;
    host.process_of(&note).await
}

/// The shared processes that the brick has left. They may have ended. None if the notes cannot be read.
pub async fn former_processes(host: &dyn Host, volume: &Volume, brick: &Brick) -> BTreeSet<i32> {
    let names = host.list(&path_folder(host, &brick.path)).await.unwrap_or_default();
    let mut pids: BTreeSet<i32> =
        names.iter().filter_map(|name| name.strip_prefix(LEFT)?.parse().ok()).collect();
    // The process may have kept the brick, or stock's daemon may have attached it there again.
    if !pids.is_empty()
        && let Some(present) = host.process_of(&host.dirs().brick_pid_file(volume, brick)).await
        && !is_leaving(host, &brick.path, present.pid).await
    {
        pids.remove(&present.pid);
    }
    pids
}

/// The processes that keep other values than the volume's brick at `path` needs. They may have ended.
pub(super) async fn unfit_for(
    host: &dyn Host,
    volume: &Volume,
    path: &str,
) -> io::Result<BTreeSet<i32>> {
    let mut unfit = BTreeSet::new();
    for (folder, value) in needs(host, volume, path) {
        let names = match host.list(&folder).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            names => names?,
        };
        let others =
            names.iter().filter_map(|name| name.split_once('.')).filter(|it| it.1 != value);
        unfit.extend(others.filter_map(|(pid, _)| pid.parse::<i32>().ok()));
    }
    Ok(unfit)
}
