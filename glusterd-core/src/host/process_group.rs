//! Groups of processes: a monitor of geo-replication, its workers, and what those have started.
//!
//! Workers may outlive their monitor, so a group is known by its number and by a GlusterFS program in it. The
//! number is nobody else's as long as one is left.

use super::files::blocking;
use super::proc_files::{ids_in, read_start};
use super::process::{ProcessRef, Signal, look};
use super::shortage::ResourceShortage;
use rustix::process::{Pid, kill_process_group};
use std::io;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Between two looks at a group that is to end.
const LOOK: Duration = Duration::from_millis(50);
/// The first fields of `/proc/PID/stat` name the group.
const STAT_BYTES_MAX: u64 = 4096;

/// Whether a GlusterFS program that lives and has the marker is in the group.
fn is_there(group: &ProcessRef) -> Result<bool, ResourceShortage> {
    for pid in ids_in("/proc")? {
        if group_of(pid)? == Some(group.pid)
            && look(pid)?.is_some_and(|it| it.args.iter().any(|arg| arg.contains(&group.marker)))
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The third word behind the program's name, which stands in brackets and may hold anything.
fn group_of(pid: i32) -> Result<Option<i32>, ResourceShortage> {
    let stat = read_start(&format!("/proc/{pid}/stat"), STAT_BYTES_MAX)?;
    let stat = String::from_utf8_lossy(&stat);
    Ok(stat.rsplit_once(')').and_then(|(_, rest)| rest.split_whitespace().nth(2)?.parse().ok()))
}

pub(super) fn signal(group: &ProcessRef, signal: Signal) -> io::Result<bool> {
    let Some(leader) = Pid::from_raw(group.pid).filter(|_| group.pid > 1) else { return Ok(false) };
    if !is_there(group)? {
        return Ok(false);
    }
    match kill_process_group(leader, signal.raw()) {
        Ok(()) => Ok(true),
        Err(rustix::io::Errno::SRCH) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn ended(group: &ProcessRef, bound: Duration) -> bool {
    let until = Instant::now() + bound;
    loop {
        let looked_for = group.clone();
        let left = blocking(move || is_there(&looked_for)).await.unwrap_or(true);
        if !left || Instant::now() >= until {
            return !left;
        }
        sleep(LOOK).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::process::CommandExt;
    use std::process::{Command, Stdio};

    /// The leader has gone, and its worker has not heard of it.
    #[tokio::test]
    async fn what_a_leader_has_left_is_found_and_ended() {
        let mut worker = Command::new("/bin/sh")
            .arg0("gsyncd.py")
            .args(["-c", "read line", "node3::sv"])
            .stdin(Stdio::piped())
            .process_group(0)
            .spawn()
            .unwrap();
        let group = ProcessRef { pid: worker.id().cast_signed(), marker: "node3::sv".into() };
        while !is_there(&group).unwrap() {
            sleep(LOOK).await;
        }
        assert!(!ended(&group, Duration::from_millis(60)).await);
        let other = ProcessRef { marker: "node4::sv".into(), ..group.clone() };
        assert!(!signal(&other, Signal::Kill).unwrap(), "somebody else has the number");
        assert!(signal(&group, Signal::Kill).unwrap());
        assert!(ended(&group, Duration::from_secs(20)).await);
        assert!(!signal(&group, Signal::Kill).unwrap());
        worker.wait().unwrap();
    }
}
