//! A built-in store that is not this node's is moved away. The last one is kept beside the store's folder, as `former`.
//!
//! A folder that cannot be renamed is copied and emptied: a mount point, one in the lower layer of an image, or one behind a link.
//! What else lies in it stays, since it may be a whole disk.

use backend_local::is_store_file;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

/// Tries to lock, as often as the store itself does for a daemon that is just ending.
const LOCK_TRIES: usize = 100;
const LOCK_PAUSE: Duration = Duration::from_millis(20);
const LOCK: &str = "lock";
/// Is in a folder that has been copied, until that is empty.
const COPIED: &str = "set-aside";
/// The daemon's own note in the folder (`membership/store_owner.rs`).
const OWNER: &str = "owner";

/// Whether [`set_aside`] was cut off, so that the folder may have only a part of a store.
pub fn is_being_set_aside(store: &Path) -> bool {
    store.join(COPIED).exists()
}

/// # Errors
/// As the system says. A store that another daemon has open stays, which is no error here.
pub async fn set_aside(store: &Path) -> io::Result<()> {
    let lock = match File::open(store.join(LOCK)) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    for _ in 0..LOCK_TRIES {
        if lock.try_lock().is_ok() {
            return move_away(store);
        }
        tokio::time::sleep(LOCK_PAUSE).await;
    }
    Ok(())
}

fn move_away(store: &Path) -> io::Result<()> {
    if !is_being_set_aside(store) {
        let former = store.with_file_name("former");
        match fs::remove_dir_all(&former) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        if !store.is_symlink() {
            match fs::rename(store, &former) {
                Err(error)
                    if matches!(
                        error.kind(),
                        ErrorKind::CrossesDevices | ErrorKind::ResourceBusy
                    ) => {}
                renamed => return renamed,
            }
        }
        copy_entries(store, store_files(store)?, &former)?;
        File::open(former.join(".."))?.sync_all()?;
        File::create(store.join(COPIED))?;
        File::open(store)?.sync_all()?;
    }
    for entry in store_files(store)? {
        match entry.file_type()?.is_dir() {
            true => fs::remove_dir_all(entry.path())?,
            false => fs::remove_file(entry.path())?,
        }
    }
    File::open(store)?.sync_all()?;
    fs::remove_file(store.join(COPIED))?;
    File::open(store)?.sync_all()
}

fn entries(folder: &Path) -> io::Result<Vec<fs::DirEntry>> {
    fs::read_dir(folder)?.collect()
}

fn store_files(store: &Path) -> io::Result<Vec<fs::DirEntry>> {
    let mut found = entries(store)?;
    found.retain(|it| {
        it.file_name().to_str().is_some_and(|name| name == OWNER || is_store_file(name))
    });
    Ok(found)
}

/// With the modes, since a store has keys. The copy is on the disk when this returns.
fn copy_entries(from: &Path, chosen: Vec<fs::DirEntry>, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    fs::set_permissions(to, fs::metadata(from)?.permissions())?;
    for entry in chosen {
        let (kind, copy) = (entry.file_type()?, to.join(entry.file_name()));
        if kind.is_dir() {
            copy_entries(&entry.path(), entries(&entry.path())?, &copy)?;
        } else if kind.is_file() {
            fs::copy(entry.path(), &copy)?;
            File::open(copy)?.sync_all()?;
        }
    }
    File::open(to)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_linked_store_is_copied_once_and_emptied() {
        let top = tempfile::tempdir().unwrap();
        let at = |name: &str| top.path().join(name);
        fs::create_dir_all(at("disk/before")).unwrap();
        std::os::unix::fs::symlink(at("disk"), at("local")).unwrap();
        for name in ["disk/lock", "disk/other", "disk/key", "disk/before/1"] {
            fs::write(at(name), name).unwrap();
        }
        for is_cut_off in [false, true] {
            if is_cut_off {
                fs::write(at("disk/key"), "the rest").unwrap();
                fs::write(at("disk").join(COPIED), "").unwrap();
            }
            set_aside(&at("local")).await.unwrap();
            assert!(at("local").is_symlink());
            assert_eq!(fs::read_dir(at("disk")).unwrap().count(), 2);
            assert!(at("disk/other").exists());
            assert_eq!(fs::read_to_string(at("former/key")).unwrap(), "disk/key");
            assert_eq!(fs::read_to_string(at("former/before/1")).unwrap(), "disk/before/1");
        }
    }
}
