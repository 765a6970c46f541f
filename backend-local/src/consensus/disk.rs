//! The file under the log, and what happens when its disk is full or fails.
//!
//! On a full disk a write is repeated until there is room or the store closes. This is done below the storage
//! engine, which would refuse all further work after an error. Meanwhile [`StoreDisk::full`] tells callers to
//! refuse new changes. A failed sync is never repeated: nobody knows what the kernel has dropped.

use parking_lot::{Condvar, Mutex};
use redb::{BackendError, StorageBackend};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Pause before a write to a full disk, or an open without a descriptor, is repeated.
const ROOM_RETRY: Duration = Duration::from_millis(200);

/// The state of the store's disk, and the faults that tests inject.
#[derive(Debug)]
pub struct StoreDisk {
    full: watch::Sender<bool>,
    /// Why nothing can be written any more, for people.
    failure: watch::Sender<Option<String>>,
    state: Mutex<DiskState>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct DiskState {
    /// Whether a full disk is waited for; not while the store is opened, which reports it.
    waits_for_room: bool,
    closing: bool,
    faults: DiskFaults,
}

/// Faults that tests inject.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskFaults {
    /// Every sync takes this much longer.
    pub sync_delay: Duration,
    /// Every write fails as on a full disk.
    pub full: bool,
    /// The disk is full after so many more writes.
    pub full_after_writes: Option<u32>,
    /// Every sync fails.
    pub sync_fails: bool,
}

impl DiskFaults {
    /// Counts the write.
    fn fails_write(&mut self) -> bool {
        let left = self.full_after_writes;
        self.full_after_writes = left.map(|left| left.saturating_sub(1));
        self.full || left == Some(0)
    }
}

impl StoreDisk {
    pub fn new() -> Arc<StoreDisk> {
        Arc::new(StoreDisk {
            full: watch::Sender::new(false),
            failure: watch::Sender::default(),
            state: Mutex::default(),
            changed: Condvar::new(),
        })
    }

    /// Whether writes are waiting for room.
    pub fn full(&self) -> watch::Receiver<bool> {
        self.full.subscribe()
    }

    pub fn is_full(&self) -> bool {
        *self.full.borrow()
    }

    /// Records that a file in `dir` could not be written: the member of this process cannot go on.
    pub fn fail(&self, dir: &Path, error: &io::Error) {
        if self.state.lock().closing {
            return;
        }
        self.failure.send_if_modified(|failure| {
            let is_first = failure.is_none();
            if is_first {
                let why = format!("the disk under {} fails: {error}", dir.display());
                tracing::error!("{why}");
                *failure = Some(why);
            }
            is_first
        });
    }

    /// Why nothing can be written any more; `None` while the disk works.
    pub fn failure(&self) -> watch::Receiver<Option<String>> {
        self.failure.subscribe()
    }

    /// From now on a write to a full disk waits for room instead of failing.
    pub fn wait_when_full(&self) {
        self.state.lock().waits_for_room = true;
    }

    /// Makes all writes that wait for room fail.
    pub fn close(&self) {
        self.state.lock().closing = true;
        self.changed.notify_all();
    }

    pub fn inject(&self, faults: DiskFaults) {
        self.state.lock().faults = faults;
        self.changed.notify_all();
    }

    /// Repeats `write` while it fails for lack of room.
    pub fn with_room<T>(&self, mut write: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        loop {
            let pretend = self.state.lock().faults.fails_write();
            let result = if pretend { Err(full_error()) } else { write() };
            match result {
                Err(error) if is_full(&error) => self.wait_for_room(error)?,
                other => {
                    self.full.send_if_modified(std::mem::take);
                    return other;
                }
            }
        }
    }

    fn wait_for_room(&self, error: io::Error) -> io::Result<()> {
        let mut state = self.state.lock();
        if !state.waits_for_room || state.closing {
            return Err(error);
        }
        if !self.full.send_replace(true) {
            tracing::error!(%error, "no room for the log: changes wait until there is some");
        }
        self.changed.wait_for(&mut state, ROOM_RETRY);
        Ok(())
    }

    /// Repeats `open` while the process has no descriptor or memory left, until the store closes: Raft ends at any error of its storage.
    pub fn with_descriptor<T>(&self, mut open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        let mut is_logged = false;
        loop {
            let error = match open() {
                Err(error) if is_shortage(&error) => error,
                other => return other,
            };
            let mut state = self.state.lock();
            if !state.waits_for_room || state.closing {
                return Err(error);
            }
            if !std::mem::replace(&mut is_logged, true) {
                tracing::error!(%error, "the store's snapshot waits until files can be opened again");
            }
            self.changed.wait_for(&mut state, ROOM_RETRY);
        }
    }

    /// Syncs the file's data.
    pub fn sync(&self, file: &File) -> io::Result<()> {
        let faults = self.state.lock().faults;
        if !faults.sync_delay.is_zero() {
            std::thread::sleep(faults.sync_delay);
        }
        if faults.sync_fails {
            return Err(io::Error::other("injected: sync failed"));
        }
        file.sync_data()
    }
}

/// Whether the error says that there is no room.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

fn is_shortage(error: &io::Error) -> bool {
    use rustix::io::Errno;
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM))
}

fn full_error() -> io::Error {
    io::Error::from(io::ErrorKind::StorageFull)
}

/// One file on that disk, as the storage engine uses it.
#[derive(Debug)]
pub struct DiskFile {
    pub file: File,
    pub disk: Arc<StoreDisk>,
}

impl DiskFile {
    /// Reserves the blocks, so that lack of room shows here and not in the middle of a commit.
    fn grow(&self, from: u64, to: u64) -> io::Result<()> {
        use rustix::fs::{FallocateFlags, fallocate};
        match fallocate(&self.file, FallocateFlags::empty(), from, to - from) {
            Err(rustix::io::Errno::OPNOTSUPP | rustix::io::Errno::NOSYS) => self.file.set_len(to),
            other => other.map_err(io::Error::from),
        }
    }
}

impl StorageBackend for DiskFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.file.metadata()?.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.file.read_exact_at(out, offset)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let now = self.len()?;
        if len <= now {
            return Ok(self.file.set_len(len)?);
        }
        Ok(self.disk.with_room(|| self.grow(now, len))?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.disk.sync(&self.file)?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.disk.with_room(|| self.file.write_all_at(data, offset))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_reported_while_opening_and_waited_for_later() {
        let disk = StoreDisk::new();
        disk.inject(DiskFaults { full: true, ..DiskFaults::default() });
        assert!(is_full(&disk.with_room(|| Ok(())).unwrap_err()));
        disk.wait_when_full();
        let writer = {
            let disk = disk.clone();
            std::thread::spawn(move || disk.with_room(|| Ok(7)))
        };
        while !disk.is_full() {
            std::thread::yield_now();
        }
        disk.inject(DiskFaults::default());
        assert_eq!(writer.join().unwrap().unwrap(), 7);
        assert!(!disk.is_full());
    }

    #[test]
    fn closing_ends_the_wait() {
        let disk = StoreDisk::new();
        disk.wait_when_full();
        disk.inject(DiskFaults { full: true, ..DiskFaults::default() });
        disk.close();
        assert!(disk.with_room(|| Ok(())).is_err());
    }
}
