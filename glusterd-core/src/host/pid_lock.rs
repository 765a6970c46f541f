//! Pid files that somebody keeps a daemon from locking.
//!
//! GlusterFS's daemons take a write lock on their pid file, and end if they cannot. Everybody may read the file, and so
//! take a read lock on it as soon as it is free. Facts: fcntl(2).

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;

/// Puts an empty file that only root can open in the place of one with a read lock. Whether there was such a lock.
pub(super) fn free_pid_file(path: &str) -> io::Result<bool> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        opened => opened?,
    };
    let (l_type, l_whence) = (libc::F_WRLCK as libc::c_short, libc::SEEK_SET as libc::c_short);
    let mut lock = libc::flock { l_type, l_whence, l_start: 0, l_len: 0, l_pid: 0 };
    fcntl(&file, FcntlArg::F_GETLK(&mut lock))?;
    // A write lock is that of a daemon that runs, and keeps a second one away.
    if lock.l_type != libc::F_RDLCK as libc::c_short {
        return Ok(false);
    }
    std::fs::remove_file(path)?;
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path).map(|_| true)
}
