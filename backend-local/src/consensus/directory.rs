//! The store's directory: its lock, its identity, and how files in it are replaced.

use coord_api::{ClusterId, Error, ErrorKind, Result};
use serde::{Deserialize, Serialize};
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// The cluster and the member that the directory belongs to. The member's id is drawn once for each directory:
/// a member that has lost its directory has forgotten its votes, and must not vote again under the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreIdentity {
    pub cluster: [u8; 16],
    pub node: u64,
}

impl StoreIdentity {
    /// A new node, of a new cluster or of that one.
    pub fn draw(cluster: Option<ClusterId>) -> StoreIdentity {
        let cluster = cluster.map_or_else(|| *Uuid::new_v4().as_bytes(), |id| id.0);
        StoreIdentity { cluster, node: random_id() }
    }

    pub fn cluster_id(&self) -> ClusterId {
        ClusterId(self.cluster)
    }
}

/// A random number that is not 0 and fits a signed integer.
pub fn random_id() -> u64 {
    // The highest bits of this half are fixed, and not all are 0.
    Uuid::new_v4().as_u64_pair().1 >> 1
}

pub struct StoreDirectory {
    dir: PathBuf,
}

impl StoreDirectory {
    pub fn new(dir: &Path) -> StoreDirectory {
        StoreDirectory { dir: dir.to_owned() }
    }

    pub fn store(&self) -> PathBuf {
        self.dir.join("store.redb")
    }

    /// A file of no bytes, as the repair of a file system can leave, is no store.
    ///
    /// # Errors
    /// The file system's.
    pub fn has_store(&self) -> io::Result<bool> {
        match fs::metadata(self.store()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            found => Ok(found?.len() > 0),
        }
    }

    /// Renames a snapshot that has no log: it belongs to a store that somebody has moved away.
    ///
    /// # Errors
    /// The file system's.
    pub fn put_orphan_aside(&self) -> io::Result<()> {
        let snapshot = self.dir.join("snapshot");
        if self.has_store()? || !snapshot.exists() {
            return Ok(());
        }
        fs::rename(snapshot, self.dir.join("snapshot.orphan"))?;
        File::open(&self.dir)?.sync_all()
    }

    /// Whether files can be written in the directory.
    ///
    /// # Errors
    /// The file system's if not.
    pub fn check(&self) -> io::Result<()> {
        // An empty file takes no room.
        replace_file(&self.dir, "probe", &[0; 4096])?;
        remove_if_there(&self.dir.join("probe"))
    }

    /// Makes the directory if it is missing and locks it; waits for another process that may be ending.
    ///
    /// # Errors
    /// `Unavailable` while another process holds the lock.
    pub async fn lock(&self, timeout: Duration) -> Result<File> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.dir).map_err(storage_error)?;
        let path = self.dir.join("lock");
        let file = File::options().write(true).create(true).truncate(false).open(path);
        let file = file.map_err(storage_error)?;
        let deadline = Instant::now() + timeout;
        loop {
            match file.try_lock() {
                Ok(()) => return Ok(file),
                Err(TryLockError::Error(error)) => return Err(storage_error(error)),
                Err(TryLockError::WouldBlock) if Instant::now() < deadline => {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
                Err(TryLockError::WouldBlock) => {
                    let text = format!("{} is in use by another process", self.dir.display());
                    return Err(Error::none(ErrorKind::Unavailable).because(text));
                }
            }
        }
    }
}

/// Replaces a small file as a whole: after a crash it has the old content or the new one. Only its owner can
/// read it.
///
/// # Errors
/// The file system's; the file has the old content.
pub fn replace_file(dir: &Path, name: &str, content: &[u8]) -> io::Result<()> {
    let aside = dir.join(format!("{name}.new"));
    // One left over may have any mode.
    remove_if_there(&aside)?;
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(&aside)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(&aside, dir.join(name))?;
    File::open(dir)?.sync_all()
}

/// # Errors
/// The file system's, except for a file that does not exist.
pub fn remove_if_there(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// An error of the file system, as a caller of the store can act on it.
pub fn storage_error(error: io::Error) -> Error {
    let kind = match error.kind() {
        io::ErrorKind::InvalidData => ErrorKind::Corrupt,
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => ErrorKind::StorageFull,
        io::ErrorKind::PermissionDenied => ErrorKind::PermissionDenied,
        io::ErrorKind::Unsupported => ErrorKind::Incompatible,
        _ => ErrorKind::Unavailable,
    };
    Error::none(kind).because(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_replaced_as_a_whole() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("f.new"), "left over by a crash").unwrap();
        replace_file(dir.path(), "f", b"one").unwrap();
        replace_file(dir.path(), "f", b"two").unwrap();
        assert_eq!(fs::read(dir.path().join("f")).unwrap(), b"two");
        let mode = |path: &Path| {
            let found = fs::metadata(path).unwrap().permissions();
            std::os::unix::fs::PermissionsExt::mode(&found) & 0o777
        };
        assert_eq!(mode(&dir.path().join("f")), 0o600);
        assert!(!dir.path().join("f.new").exists());
        // What cannot be written leaves what was there.
        fs::create_dir(dir.path().join("f.new")).unwrap();
        replace_file(dir.path(), "f", b"three").unwrap_err();
        assert_eq!(fs::read(dir.path().join("f")).unwrap(), b"two");
    }

    #[tokio::test]
    async fn a_directory_has_one_holder() {
        let dir = tempfile::tempdir().unwrap();
        let layout = StoreDirectory::new(&dir.path().join("deep/store"));
        let held = layout.lock(Duration::ZERO).await.unwrap();
        let error = layout.lock(Duration::ZERO).await.unwrap_err();
        assert_eq!(error.kind, ErrorKind::Unavailable);
        assert!(error.to_string().contains("in use by another process"), "{error}");
        drop(held);
        layout.lock(Duration::ZERO).await.unwrap();
    }
}
