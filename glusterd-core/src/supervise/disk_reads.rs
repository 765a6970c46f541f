//! Reads of disks that may never end, as when a storage network is lost. Whoever serves several volumes must not wait for one.
//!
//! Such a read keeps its thread, so no further one is begun for the same disk until it has ended; [`DiskReads::at_place`] makes rare exceptions.

use crate::host::{BrickUsage, Host};
use crate::model::{Brick, Volume};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};

/// Long enough, by a guess, for a disk that has spun down.
pub const DISK_TIMEOUT: Duration = Duration::from_secs(15);

/// Reads of [`DiskReads::own_file`] at a time. Each has a thread, and none is overdue in the first seconds after a disk has failed.
const FILE_READS_MAX: usize = 32;

#[derive(Debug)]
pub struct DiskReads {
    /// The reads that are overdue, and since when, by a name for the disk.
    overdue: Mutex<HashMap<String, (AbortHandle, Instant)>>,
    file_reads: Arc<Semaphore>,
}

impl Default for DiskReads {
    fn default() -> DiskReads {
        DiskReads {
            overdue: Mutex::default(),
            file_reads: Arc::new(Semaphore::new(FILE_READS_MAX)),
        }
    }
}

/// Another one after a forced start or `reset-brick`: a disk may have been mounted in the place of one that never answers.
pub fn disk_of(volume: &Volume, brick: &Brick) -> String {
    format!("{} {} {}", volume.id, volume.epoch_of(brick), brick.path)
}

/// For people.
pub fn no_answer(brick: &Brick) -> String {
    format!("The disk of brick {} does not answer", brick.path)
}

impl DiskReads {
    /// `None`: `read` has not ended within `bound`, or an earlier one has not yet.
    pub async fn within<T: Send + 'static>(
        &self,
        disk: String,
        bound: Duration,
        read: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        if self.overdue_since(&disk).is_some() {
            return None;
        }
        let mut task = tokio::spawn(read);
        let Ok(ended) = timeout(bound, &mut task).await else {
            self.overdue.lock().insert(disk, (task.abort_handle(), Instant::now()));
            return None;
        };
        ended.ok()
    }

    fn overdue_since(&self, disk: &str) -> Option<Instant> {
        let mut overdue = self.overdue.lock();
        overdue.retain(|_, (task, _)| !task.is_finished());
        Some(overdue.get(disk)?.1)
    }

    /// As [`DiskReads::within`], where nothing tells that another disk was mounted in the place of one that never answers. So it is tried
    /// again after one minute, after two, after four, and so on.
    pub async fn at_place<T: Send + 'static>(
        &self,
        place: String,
        bound: Duration,
        read: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let minutes = self.overdue_since(&place).map_or(0, |since| since.elapsed().as_secs() / 60);
        let disk = match minutes.checked_ilog2() {
            Some(attempt) => format!("{attempt} {place}"),
            None => place,
        };
        self.within(disk, bound, read).await
    }

    /// The space of the file system that has `path`. `None` as of [`DiskReads::at_place`].
    pub async fn usage(
        &self,
        host: &Arc<dyn Host>,
        path: &str,
        bound: Duration,
    ) -> Option<io::Result<BrickUsage>> {
        let (disk, host, path) = (format!("usage {path}"), host.clone(), path.to_owned());
        self.at_place(disk, bound, async move { host.brick_usage(&path, 0).await }).await
    }

    /// A file in the working directory, of `bytes_max` at most.
    ///
    /// # Errors
    /// Those of the read; `TimedOut` where [`DiskReads::at_place`] has no answer.
    pub async fn own_file(
        &self,
        host: &Arc<dyn Host>,
        path: &str,
        bytes_max: u64,
        bound: Duration,
    ) -> io::Result<Vec<u8>> {
        let (disk, host, path) = (host.dirs().work.clone(), host.clone(), path.to_owned());
        let file_reads = self.file_reads.clone();
        let read = async move {
            let _permit = file_reads.acquire().await.map_err(io::Error::other)?;
            host.read(&path, bytes_max).await
        };
        self.at_place(disk, bound, read).await.ok_or(io::ErrorKind::TimedOut)?
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::oneshot;

    #[tokio::test(start_paused = true)]
    async fn a_disk_is_not_read_again_while_a_read_of_it_is_overdue() {
        let (reads, (answer, answered)) = (DiskReads::default(), oneshot::channel::<()>());
        let quick = async |disk: &str| reads.within(disk.into(), DISK_TIMEOUT, async { 1 }).await;
        assert_eq!(reads.within("/a".into(), DISK_TIMEOUT, answered).await, None);
        assert_eq!(quick("/a").await, None);
        assert_eq!(quick("/b").await, Some(1));
        drop(answer);
        tokio::time::sleep(DISK_TIMEOUT).await;
        assert_eq!(quick("/a").await, Some(1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_place_whose_read_never_ends_is_tried_again_ever_more_seldom() {
        let reads = DiskReads::default();
        let hang =
            async || reads.at_place("/a".into(), DISK_TIMEOUT, std::future::pending::<()>()).await;
        let quick = async || reads.at_place("/a".into(), DISK_TIMEOUT, async { 1 }).await;
        for minutes in [1, 1, 2] {
            assert_eq!((hang().await, quick().await), (None, None));
            tokio::time::sleep(Duration::from_mins(minutes)).await;
            assert_eq!(quick().await, Some(1));
        }
    }
}
