//! Replaces the store in a directory by another one, as a whole.
//!
//! The new files are prepared in a folder of their own, and one rename decides for them. If the process dies after
//! that, the next opening finishes the work. The replaced store is kept until another one with data is replaced:
//!
//! | folder | holds |
//! |---|---|
//! | `next.new` | files that are being prepared |
//! | `next` | files that are to be moved into the directory; an empty file `moved` if `before` is complete, and `discard` if `before` stays as it is |
//! | `before` | the replaced store, for administrators |

use crate::consensus::directory::{remove_if_there, replace_file};
use crate::transport::credentials::KNOWN_KEYS;
use crate::transport::keys::KEY_FILE;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// Empty; in the directory of a node that was invited into its store.
pub const JOINED: &str = "joined";
/// Empty; in the directory of a node that was removed from its pool while it was away, until its daemon has a pool of
/// its own.
pub const REMOVED: &str = "removed";
/// Only masters have it.
const DATA: &str = "store.redb";
/// The files of a store.
const NAMES: [&str; 6] = [DATA, "snapshot", "pool", KNOWN_KEYS, JOINED, REMOVED];
const PREPARED: &str = "next.new";
const DECIDED: &str = "next";
const BEFORE: &str = "before";
const MOVED: &str = "moved";
const DISCARD: &str = "discard";

/// Whether the store keeps a file or folder of this name in its directory. Its lock is none of them.
pub fn is_store_file(name: &str) -> bool {
    let name = name.strip_suffix(".new").unwrap_or(name);
    let beside =
        [KEY_FILE, DECIDED, BEFORE, "address", "marker", "offline", "probe", "snapshot.orphan"];
    NAMES.contains(&name) || beside.contains(&name)
}

/// Makes an empty folder for the new files.
///
/// # Errors
/// The file system's; nothing has changed.
pub fn prepare(dir: &Path) -> io::Result<PathBuf> {
    let aside = dir.join(PREPARED);
    empty(&aside)?;
    Ok(aside)
}

/// Decides for the prepared files. If the process dies meanwhile, the directory has either store as a whole.
///
/// # Errors
/// The file system's; nothing has changed.
pub fn decide(dir: &Path) -> io::Result<()> {
    // A node that goes over to a forced store may hear a moment later that it was removed from it.
    match !dir.join(DATA).try_exists()? && dir.join(BEFORE).join(DATA).try_exists()? {
        true => replace_file(&dir.join(PREPARED), DISCARD, b"")?,
        false => empty(&dir.join(BEFORE))?,
    }
    for entry in fs::read_dir(dir.join(PREPARED))? {
        File::open(entry?.path())?.sync_all()?;
    }
    sync(&dir.join(PREPARED))?;
    fs::rename(dir.join(PREPARED), dir.join(DECIDED))?;
    sync(dir)
}

/// Decides for an empty store, as after a removal from the pool.
///
/// # Errors
/// The file system's; nothing has changed.
pub fn decide_for_none(dir: &Path) -> io::Result<()> {
    if is_decided(dir) {
        return Ok(());
    }
    replace_file(&prepare(dir)?, REMOVED, b"")?;
    decide(dir)
}

/// Whether another store was decided for, and is not in place yet.
pub fn is_decided(dir: &Path) -> bool {
    dir.join(DECIDED).is_dir()
}

/// Puts the other store in place, or finishes that. Nobody may have the directory open. Returns whether there was
/// anything to do.
///
/// # Errors
/// The file system's; it can be tried again.
pub fn finish(dir: &Path) -> io::Result<bool> {
    let (next, before) = (dir.join(DECIDED), dir.join(BEFORE));
    if !next.try_exists()? {
        return Ok(false);
    }
    let is_moved = next.join(MOVED).try_exists()?;
    if !is_moved && names_in(&next)?.is_empty() {
        // A former build died while it removed the folder.
        fs::remove_dir_all(&next)?;
        return Ok(false);
    }
    if !is_moved {
        let is_discarded = next.join(DISCARD).try_exists()?;
        for name in names_in(dir)? {
            match is_discarded {
                true => fs::remove_file(dir.join(name))?,
                false => fs::rename(dir.join(name), before.join(name))?,
            }
        }
        sync(&before)?;
        sync(dir)?;
        File::create(next.join(MOVED))?.sync_all()?;
        sync(&next)?;
    }
    for name in names_in(&next)? {
        fs::rename(next.join(name), dir.join(name))?;
    }
    if dir.join(REMOVED).try_exists()? {
        // Known as that of a removed node: in the next pool this one has another.
        remove_if_there(&dir.join(KEY_FILE))?;
    }
    sync(dir)?;
    // In one step: the folder without `moved` would say that the present store has yet to be moved away.
    let done = dir.join(PREPARED);
    empty(&done)?;
    fs::rename(&next, &done)?;
    sync(dir)?;
    fs::remove_dir_all(&done)?;
    Ok(true)
}

/// Removes everything of a store from the directory, except for its lock and the node's key.
///
/// # Errors
/// The file system's.
pub fn clear(dir: &Path) -> io::Result<()> {
    for name in NAMES.iter().chain(&["store.redb.new", "snapshot.new", "pool.new"]) {
        remove_if_there(&dir.join(name))?;
    }
    sync(dir)
}

fn empty(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    DirBuilder::new().mode(0o700).create(folder)
}

/// The files of a store that are in the folder.
fn names_in(folder: &Path) -> io::Result<Vec<&'static str>> {
    let mut found = Vec::new();
    for name in NAMES {
        found.extend(folder.join(name).try_exists()?.then_some(name));
    }
    Ok(found)
}

fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(path: PathBuf) -> String {
        fs::read_to_string(path).unwrap_or_default()
    }

    fn decided() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for name in ["store.redb", "snapshot", "pool"] {
            fs::write(dir.path().join(name), "old").unwrap();
        }
        let next = prepare(dir.path()).unwrap();
        for name in ["pool", JOINED] {
            fs::write(next.join(name), "new").unwrap();
        }
        assert!(!finish(dir.path()).unwrap(), "not decided yet");
        decide(dir.path()).unwrap();
        dir
    }

    fn check(dir: &Path) {
        assert!(!is_decided(dir));
        for (name, now, before) in [
            ("store.redb", "", "old"),
            ("snapshot", "", "old"),
            ("pool", "new", "old"),
            (JOINED, "new", ""),
        ] {
            assert_eq!(text(dir.join(name)), now, "{name}");
            assert_eq!(text(dir.join(BEFORE).join(name)), before, "{name} before");
        }
    }

    #[test]
    fn everything_is_exchanged_and_the_old_is_kept() {
        let dir = decided();
        assert!(finish(dir.path()).unwrap());
        check(dir.path());
        assert!(!finish(dir.path()).unwrap());
        check(dir.path());
    }

    /// Every place at which a crash can leave it.
    #[test]
    fn a_crash_in_the_middle_is_made_up_for() {
        for moved_away in 0..=3 {
            let dir = decided();
            let path = dir.path();
            for name in NAMES.iter().take(moved_away) {
                fs::rename(path.join(name), path.join(BEFORE).join(name)).unwrap();
            }
            finish(path).unwrap();
            check(path);
        }
        for moved_in in 0..=2 {
            let dir = decided();
            let path = dir.path();
            for name in NAMES.iter().filter(|name| path.join(name).exists()) {
                fs::rename(path.join(name), path.join(BEFORE).join(name)).unwrap();
            }
            fs::write(path.join(DECIDED).join(MOVED), "").unwrap();
            for name in ["pool", JOINED].iter().take(moved_in) {
                fs::rename(path.join(DECIDED).join(name), path.join(name)).unwrap();
            }
            finish(path).unwrap();
            check(path);
        }
        let dir = decided();
        finish(dir.path()).unwrap();
        fs::create_dir(dir.path().join(DECIDED)).unwrap();
        assert!(!finish(dir.path()).unwrap(), "there is nothing to put in place");
        check(dir.path());
    }

    /// Nothing of one store is left among the files of another.
    #[test]
    fn the_last_store_with_data_is_kept() {
        for (data, kept) in [(None, ["old", "old", "old"]), (Some("new"), ["new", "", "new"])] {
            let dir = decided();
            finish(dir.path()).unwrap();
            data.into_iter().for_each(|data| fs::write(dir.path().join(DATA), data).unwrap());
            decide_for_none(dir.path()).unwrap();
            finish(dir.path()).unwrap();
            let left = Vec::from_iter(NAMES.into_iter().filter(|it| dir.path().join(it).exists()));
            assert_eq!(left, [REMOVED]);
            let before = |name| text(dir.path().join(BEFORE).join(name));
            assert_eq!([DATA, "snapshot", "pool"].map(before), kept);
        }
    }
}
