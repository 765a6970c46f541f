//! What bricks and processes use of this machine: room of a file system, entries that wait to be healed,
//! memory and processor time.
//!
//! Looking changes nothing. Facts: a dispersed volume links a file into the heal index also while it is written; proc(5).

use super::heal_index::{indexed, path_of};
use super::proc_files::ids_named;
use super::quarantine::corrupted_files;
use super::shortage::ResourceShortage;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::time::{Duration, SystemTime};
use uuid::Uuid;

/// A running brick writes it at the interval of `storage.health-check-interval`.
const HEALTH_CHECK: &str = ".glusterfs/health_check";
/// Of a dispersed file: two big-endian counters of changes that were begun and have not reached all bricks.
const DISPERSE_DIRTY: &str = "trusted.ec.dirty";
/// A client keeps that mark for a second after its last write, unless `disperse.eager-lock-timeout` says otherwise. Healing
/// sets the same mark, and is hidden for so many seconds: far less than `node replace` waits.
const WRITE_LOCK_MAX_S: u64 = 5;
/// Further files of the index count without a look at them.
const EXAMINED_MAX: usize = 1000;
/// Of the times in `/proc/PID/stat`: the same on all Linux systems, whatever the kernel counts in.
const TICKS_IN_SECOND: u64 = 100;

/// A brick's file system, in bytes and inodes, and its own backlog.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BrickUsage {
    pub total_bytes: u64,
    pub free_bytes: u64,
    /// 0 where the file system has no fixed number.
    pub total_inodes: u64,
    pub free_inodes: u64,
    /// Files of which another brick lacks something, counted up to a limit.
    pub to_heal: u64,
    /// Files that the scrubber has found corrupted, counted up to 1,000.
    pub corrupted: u64,
    pub is_read_only: bool,
    /// When the brick's process has last written its health check.
    pub checked_at: Option<SystemTime>,
}

/// A process since it has begun.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ProcessUsage {
    pub resident_bytes: u64,
    pub virtual_bytes: u64,
    pub processor: Duration,
    pub age: Duration,
}

pub(super) fn brick_usage(path: &str, to_heal_max: usize) -> io::Result<BrickUsage> {
    let space = rustix::fs::statvfs(path)?;
    let files = indexed(path)?.flatten().enumerate();
    let waiting = files.filter(|(at, gfid)| *at >= EXAMINED_MAX || !is_being_written(path, *gfid));
    let to_heal = waiting.take(to_heal_max).count() as u64;
    Ok(BrickUsage {
        total_bytes: space.f_blocks.saturating_mul(space.f_frsize),
        free_bytes: space.f_bfree.saturating_mul(space.f_frsize),
        total_inodes: space.f_files,
        free_inodes: space.f_ffree,
        to_heal,
        corrupted: corrupted_files(path).map_or(0, |found| found.len() as u64),
        is_read_only: space.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY),
        checked_at: std::fs::metadata(format!("{path}/{HEALTH_CHECK}"))
            .and_then(|it| it.modified())
            .ok(),
    })
}

/// Whether a dispersed file is in the index for the change that is under way, and for no earlier one.
fn is_being_written(brick: &str, gfid: Uuid) -> bool {
    let file = path_of(brick, gfid);
    let mut dirty = [0u8; 16];
    if rustix::fs::getxattr(&file, DISPERSE_DIRTY, &mut dirty[..]) != Ok(dirty.len()) {
        return false;
    }
    let counters = u128::from_be_bytes(dirty);
    let now_s = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().cast_signed();
    let is_recent = |file: std::fs::Metadata| file.ctime().abs_diff(now_s) <= WRITE_LOCK_MAX_S;
    counters >> 64 <= 1 && counters as u64 <= 1 && std::fs::metadata(&file).is_ok_and(is_recent)
}

/// `None`: it has ended.
pub(super) fn process_usage(pid: i32) -> Option<ProcessUsage> {
    let read = |name: &str| std::fs::read_to_string(format!("/proc/{name}")).ok();
    let uptime = read("uptime")?;
    usage_of(&read(&format!("{pid}/stat"))?, &read(&format!("{pid}/status"))?, &uptime)
}

/// `None`: the process has ended.
pub(super) fn threads(pid: i32, name: &str) -> Result<Option<Vec<i32>>, ResourceShortage> {
    let folder = format!("/proc/{pid}/task");
    let threads = ids_named(&folder, name)?;
    Ok(std::path::Path::new(&folder).exists().then_some(threads))
}

fn usage_of(stat: &str, status: &str, uptime: &str) -> Option<ProcessUsage> {
    // The program's name is in brackets and may hold anything.
    let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();
    let ticks = |field: usize| fields.get(field - 3)?.parse::<u64>().ok();
    let time = |ticks: u64| Duration::from_millis(ticks * 1000 / TICKS_IN_SECOND);
    let bytes = |key: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(key))?;
        Some(line.split_whitespace().next()?.parse::<u64>().ok()? << 10)
    };
    let up: f64 = uptime.split(' ').next()?.parse().ok()?;
    let up = Duration::try_from_secs_f64(up).ok()?;
    Some(ProcessUsage {
        resident_bytes: bytes("VmRSS:")?,
        virtual_bytes: bytes("VmSize:")?,
        processor: time(ticks(14)?.saturating_add(ticks(15)?)),
        age: up.saturating_sub(time(ticks(22)?)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::heal_index::INDEX;

    #[test]
    fn a_process_is_read_whatever_it_is_called() {
        let stat = "7 (a) b (c)) S 1 7 7 0 -1 4194560 1 0 0 0 150 50 0 0 20 0 9 0 30000 1 2 3";
        let status = "Name:\tx\nVmSize:\t    2048 kB\nVmRSS:\t    1024 kB\n";
        let want = ProcessUsage {
            resident_bytes: 1 << 20,
            virtual_bytes: 2 << 20,
            processor: Duration::from_secs(2),
            age: Duration::from_secs(100),
        };
        assert_eq!(usage_of(stat, status, "400.00 1.00\n"), Some(want));
        for cut in 0..stat.len() {
            let _ = usage_of(&stat[..cut], status, "400.00 1.00\n");
        }
        assert!(process_usage(std::process::id().cast_signed()).is_some());
        assert_eq!(process_usage(-1), None);
    }

    #[test]
    fn what_waits_to_be_healed_is_counted_up_to_a_limit() {
        let brick = tempfile::tempdir().unwrap();
        let path = brick.path().to_str().unwrap();
        assert_eq!(brick_usage(path, 10).unwrap().to_heal, 0);
        let index = brick.path().join(INDEX);
        std::fs::create_dir_all(&index).unwrap();
        std::fs::write(index.join(format!("xattrop-{}", Uuid::new_v4())), "").unwrap();
        for _ in 0..5 {
            std::fs::write(index.join(Uuid::new_v4().to_string()), "").unwrap();
        }
        let usage = brick_usage(path, 10).unwrap();
        assert!(usage.total_bytes >= usage.free_bytes && usage.total_bytes > 0);
        assert_eq!((usage.to_heal, brick_usage(path, 3).unwrap().to_heal), (5, 3));
        assert!(brick_usage("/no/such/brick", 1).is_err());
    }
}
