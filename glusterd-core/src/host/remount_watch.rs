//! Finds out when a path leads to another folder because something was mounted or unmounted. No disk is read.

use super::mount_table::{INFO_TABLE, InfoLine, info_lines, is_unmounted, place_text, read_table};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io;
use std::time::Duration;

/// The mounts of the moment in which it was made.
#[derive(Debug)]
pub struct RemountWatch {
    /// The kernel tells whoever has the table open of each change.
    table: File,
    first: Vec<InfoLine>,
}

/// A path that leads elsewhere than at first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Remounted {
    pub path: String,
    /// Its file system was taken away, and not covered by another one.
    pub is_unmounted: bool,
    /// Where it leads now.
    place: String,
}

impl Remounted {
    /// Whether the path still leads there.
    ///
    /// # Errors
    /// The mount table cannot be read.
    pub fn lasts(&self) -> io::Result<bool> {
        Ok(place_text(&mounts()?, &self.path) == self.place)
    }
}

fn mounts() -> io::Result<Vec<InfoLine>> {
    Ok(info_lines(&read_table(INFO_TABLE)?))
}

impl RemountWatch {
    /// # Errors
    /// The mount table cannot be read.
    pub fn new() -> io::Result<RemountWatch> {
        Ok(RemountWatch { table: File::open(INFO_TABLE)?, first: mounts()? })
    }

    /// Blocks. Returns whether any mount has come, gone or changed since the last call.
    ///
    /// # Errors
    /// What poll(2) gave.
    pub fn await_change(&mut self, bound: Duration) -> io::Result<bool> {
        let bound = Timespec::try_from(bound).map_err(io::Error::other)?;
        match poll(&mut [PollFd::new(&self.table, PollFlags::PRI)], Some(&bound)) {
            Err(Errno::INTR) => Ok(false),
            ready => Ok(ready? > 0),
        }
    }

    /// The first of `paths` that leads elsewhere than at first. They have no symbolic links.
    ///
    /// # Errors
    /// The mount table cannot be read.
    pub fn first_remounted(&self, paths: &[String]) -> io::Result<Option<Remounted>> {
        let find = |now: Vec<InfoLine>| {
            paths.iter().find_map(|path| {
                let place = place_text(&now, path);
                let is_unmounted = is_unmounted(&self.first, &now, path);
                (place != place_text(&self.first, path)).then(|| Remounted {
                    path: path.clone(),
                    is_unmounted,
                    place,
                })
            })
        };
        // Kernels before 5.8 can leave lines out of a table that changes while it is read.
        match find(mounts()?) {
            Some(_) => Ok(find(mounts()?)),
            None => Ok(None),
        }
    }
}
