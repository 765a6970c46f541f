//! A site's programs that change each volfile before it is used.
//!
//! A filter gets the path of a volfile and changes that file. Here it gets a copy, whose path ends with the whole path of the
//! volfile: so no client is ever served a text that the filters have not finished.
//!
//! Facts: the folder, and that a filter's failure stops nothing, glusterd-volgen.c:925 (v10.3).

use super::shortage::block_in_shortage;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tracing::{error, warn};

/// Longest run of one filter on one volfile.
const FILTER_TIMEOUT: Duration = Duration::from_secs(20);
/// A filter that has timed out is left out for so long: a change of a volume writes many volfiles, and waits for all.
const LEFT_OUT_FOR: Duration = Duration::from_secs(600);

/// The programs of one folder, as they are at each use. The default has none.
#[derive(Clone, Debug)]
pub struct VolfileFilters {
    /// All clones share it.
    folder: Arc<Mutex<Option<PathBuf>>>,
    timeout: Duration,
    timed_out: Arc<Mutex<HashMap<PathBuf, Instant>>>,
}

impl Default for VolfileFilters {
    fn default() -> VolfileFilters {
        let (folder, timed_out) = Default::default();
        VolfileFilters { folder, timeout: FILTER_TIMEOUT, timed_out }
    }
}

impl VolfileFilters {
    pub fn in_folder(folder: impl Into<PathBuf>) -> VolfileFilters {
        VolfileFilters { folder: Arc::new(Mutex::new(Some(folder.into()))), ..Self::default() }
    }

    /// These filters and their clones are those in the folder of `other` from now on, if it has one.
    pub fn replace_with(&self, other: &VolfileFilters) {
        let Some(folder) = other.folder.lock().clone() else { return };
        *self.folder.lock() = Some(folder);
    }

    /// The volfile at `path` after all filters, in the order of their names. It blocks, also while descriptors have run out. A filter that cannot be run or does not
    /// end changes nothing, and is named in the log.
    pub fn apply(&self, path: &Path, mut text: String) -> String {
        for program in self.programs() {
            match self.run(&program, path, &text) {
                Ok(changed) => text = changed,
                Err(error) => {
                    let (filter, volfile) = (program.display(), path.display());
                    error!(%filter, %volfile, %error, "a volfile lacks the changes of a filter");
                }
            }
        }
        text
    }

    fn programs(&self) -> Vec<PathBuf> {
        let is_program = |about: fs::Metadata| about.is_file() && about.mode() & 0o111 != 0;
        // Where there is no such folder, no descriptor is waited for.
        let folder = self.folder.lock().clone();
        let folder = folder.iter().filter(|folder| folder.is_dir());
        let entries =
            folder.flat_map(|it| block_in_shortage(|| fs::read_dir(it))).flatten().flatten();
        let mut paths: Vec<_> = entries.map(|entry| entry.path()).collect();
        paths.retain(|path| path.metadata().is_ok_and(is_program));
        paths.sort();
        paths
    }

    fn run(&self, program: &Path, path: &Path, text: &str) -> io::Result<String> {
        if self.timed_out.lock().get(program).is_some_and(|at| at.elapsed() < LEFT_OUT_FOR) {
            return Err(io::Error::other("it has timed out in the last ten minutes"));
        }
        // Where one disk is full, the other may have room.
        let (_folder, copy) = copy_below(&std::env::temp_dir(), path, text)
            .or_else(|_| copy_below(Path::new("/run"), path, text))?;
        // `timeout` ends the filter's children as well.
        let mut filter = Command::new("timeout");
        filter
            .args(["--signal=KILL", &self.timeout.as_secs().to_string()])
            .args([program, &copy])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        // The time is read first: a filter that was killed must not seem to have ended before its limit.
        let (begun, mut running) = block_in_shortage(|| Ok((Instant::now(), filter.spawn()?)))?;
        let status = running.wait()?;
        if !status.success() && begun.elapsed() >= self.timeout {
            self.timed_out.lock().insert(program.to_owned(), Instant::now());
            return Err(io::ErrorKind::TimedOut.into());
        }
        if !status.success() {
            warn!(filter = %program.display(), volfile = %path.display(), %status, "a filter has failed");
        }
        let changed = block_in_shortage(|| fs::read_to_string(&copy))?;
        if changed.trim().is_empty() {
            return Err(io::Error::other("it has left an empty file"));
        }
        Ok(changed)
    }
}

/// A private folder, since volfiles hold passwords, and the path of the copy in it.
fn copy_below(place: &Path, path: &Path, text: &str) -> io::Result<(TempDir, PathBuf)> {
    let private = fs::Permissions::from_mode(0o700);
    let folder =
        tempfile::Builder::new().prefix("filter").permissions(private).tempdir_in(place)?;
    let copy = folder.path().join(path.strip_prefix("/").unwrap_or(path));
    fs::create_dir_all(copy.parent().unwrap_or(&copy))?;
    block_in_shortage(|| fs::write(&copy, text))?;
    Ok((folder, copy))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::test_children::write_script;

    /// The filters with these names and shell commands, and their folder.
    fn filters(scripts: &[(&str, &str)]) -> (VolfileFilters, TempDir) {
        let folder = tempfile::tempdir().unwrap();
        for (name, script) in scripts {
            write_script(&folder.path().join(name), 0o755, &format!("#!/bin/sh\n{script}\n"));
        }
        (VolfileFilters::in_folder(folder.path()), folder)
    }

    #[test]
    fn filters_change_a_volfile_in_the_order_of_their_names() {
        let by_name = "case $1 in */w/vols/v/a.vol) echo second >> $1; esac; false";
        let (filters, folder) = filters(&[("2", by_name), ("1", "echo first >> $1")]);
        fs::write(folder.path().join("README"), "no program").unwrap();
        let apply = |path: &str| filters.apply(Path::new(path), "text\n".into());
        assert_eq!(apply("/w/vols/v/a.vol"), "text\nfirst\nsecond\n");
        assert_eq!(apply("/w/vols/v/b.vol"), "text\nfirst\n");
    }

    #[test]
    fn a_filter_that_destroys_the_file_changes_nothing() {
        let (filters, _folder) = filters(&[("1", "rm $1"), ("2", ": > $1")]);
        assert_eq!(filters.apply(Path::new("/a.vol"), "text\n".into()), "text\n");
    }

    #[test]
    fn a_filter_that_hangs_is_waited_for_once() {
        let (filters, folder) = filters(&[("1", "echo half > $1; echo >> $0.runs; sleep 600")]);
        let filters = VolfileFilters { timeout: Duration::from_secs(3), ..filters };
        for _ in 0..2 {
            assert_eq!(filters.apply(Path::new("/a.vol"), "text\n".into()), "text\n");
        }
        assert_eq!(fs::read_to_string(folder.path().join("1.runs")).unwrap(), "\n");
    }
}
