//! Reads of disks that may never end, as when a storage network is lost. Whoever serves several volumes must not wait for one.
//!
//! Such a read keeps its thread, so no further one is begun for the same disk until it has ended.

use crate::host::{BrickUsage, Host};
use crate::model::{Brick, Volume};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::AbortHandle;
use tokio::time::timeout;

/// Long enough, by a guess, for a disk that has spun down.
pub const DISK_TIMEOUT: Duration = Duration::from_secs(15);

/// The reads that are overdue, by a name for the disk.
#[derive(Debug, Default)]
pub struct DiskReads(Mutex<HashMap<String, AbortHandle>>);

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
        self.0.lock().retain(|_, overdue| !overdue.is_finished());
        if self.0.lock().contains_key(&disk) {
            return None;
        }
        let mut task = tokio::spawn(read);
        let Ok(ended) = timeout(bound, &mut task).await else {
            self.0.lock().insert(disk, task.abort_handle());
            return None;
        };
        ended.ok()
    }

    /// The space of the file system that has `path`. `None` as of [`DiskReads::within`].
    pub async fn usage(
        &self,
        host: &Arc<dyn Host>,
        path: &str,
        bound: Duration,
    ) -> Option<io::Result<BrickUsage>> {
        let (disk, host, path) = (format!("usage {path}"), host.clone(), path.to_owned());
        self.within(disk, bound, async move { host.brick_usage(&path, 0).await }).await
    }

    /// A file in the working directory, of `bytes_max` at most.
    ///
    /// # Errors
    /// Those of the read; `TimedOut` where [`DiskReads::within`] has no answer.
    pub async fn own_file(
        &self,
        host: &Arc<dyn Host>,
        path: &str,
        bytes_max: u64,
        bound: Duration,
    ) -> io::Result<Vec<u8>> {
        let (disk, host, path) = (host.dirs().work.clone(), host.clone(), path.to_owned());
        let read = async move { host.read(&path, bytes_max).await };
        self.within(disk, bound, read).await.ok_or(io::ErrorKind::TimedOut)?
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
}
