//! `cmd_history.log`: what administrators did, one line a command.
//!
//! Facts: libglusterfs/src/logging.c `gf_cmd_log`, glusterd-utils.c:10073 (v10.3):
//! `[2026-11-22 19:27:23.835692 +0000]  : volume start v1 : SUCCESS`, or `: FAILED : reason`.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;

use super::log_line::{LINE_BYTES_MAX, shorten, stamp};
use super::log_sink::append_to;
use crate::model::quoted;

/// The open file; clones share it.
#[derive(Clone, Debug)]
pub struct CmdHistory {
    path: PathBuf,
    /// `None`: it could not be opened yet.
    file: Arc<Mutex<Option<File>>>,
}

impl CmdHistory {
    /// Opens `LOG/cmd_history.log`, mode 0600, making it if there is none.
    ///
    /// # Errors
    /// What opening it gave; the daemon does not start then, as stock's.
    pub fn open(logdir: &Path) -> io::Result<CmdHistory> {
        let path = logdir.join("cmd_history.log");
        let file = append_to(&path)?;
        Ok(CmdHistory { path, file: Arc::new(Mutex::new(Some(file))) })
    }

    /// One that is opened with the first command.
    pub fn to_open(logdir: &Path) -> CmdHistory {
        CmdHistory { path: logdir.join("cmd_history.log"), file: Arc::default() }
    }

    /// Appends one line: `command` as the CLI sent it, and why it failed if it did, or what is to be said of its success.
    /// UTC as in stock.
    ///
    /// The command is on one line, whatever it holds; a reason may have several, as in stock. The file is followed by name: after a rotation the next line is in the new one.
    ///
    /// # Errors
    /// The line could not be written.
    pub fn record(&self, command: &str, outcome: Result<&str, &str>) -> io::Result<()> {
        let stamp = stamp(SystemTime::now(), false);
        let command = quoted(command, LINE_BYTES_MAX);
        let mut line = match outcome {
            Ok("") => format!("[{stamp}]  : {command} : SUCCESS"),
            Ok(told) => format!("[{stamp}]  : {command} : SUCCESS : {}", as_one_entry(told)),
            Err(reason) => format!("[{stamp}]  : {command} : FAILED : {}", as_one_entry(reason)),
        };
        shorten(&mut line, LINE_BYTES_MAX);
        line.push('\n');
        let mut file = self.file.lock();
        let mut open = match file.take().filter(|file| same_file(file, &self.path)) {
            Some(open) => open,
            None => append_to(&self.path)?,
        };
        // One write, so that lines of two daemons that share the file do not mix.
        let written = open.write_all(line.as_bytes());
        *file = Some(open);
        written
    }
}

/// The text's lines, of which none passes for another entry or controls a terminal.
fn as_one_entry(text: &str) -> String {
    let line = |line: &str| {
        let cells: Vec<String> =
            line.split('\t').map(|cell| quoted(cell, LINE_BYTES_MAX)).collect();
        cells.join("\t")
    };
    text.split('\n').map(line).collect::<Vec<_>>().join("\n").replace("\n[", "\n [")
}

fn same_file(file: &File, path: &Path) -> bool {
    match (file.metadata(), fs::metadata(path)) {
        (Ok(ours), Ok(named)) => (ours.dev(), ours.ino()) == (named.dev(), named.ino()),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn lines(path: &Path) -> Vec<String> {
        let text = fs::read_to_string(path).unwrap();
        text.lines().map(|line| line.split_once("+0000]").unwrap().1.to_owned()).collect()
    }

    #[test]
    fn one_line_a_command_in_stocks_form() {
        let dir = tempfile::tempdir().unwrap();
        let history = CmdHistory::open(dir.path()).unwrap();
        history.record("volume start v1", Ok("")).unwrap();
        history.record("volume start v2", Err("Volume v2 does not exist")).unwrap();
        history.record("peer probe h", Ok("Host h port 24007 already in peer list")).unwrap();
        let path = dir.path().join("cmd_history.log");
        assert_eq!(
            lines(&path),
            [
                "  : volume start v1 : SUCCESS",
                "  : volume start v2 : FAILED : Volume v2 does not exist",
                "  : peer probe h : SUCCESS : Host h port 24007 already in peer list"
            ]
        );
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn a_reason_does_not_write_an_entry_of_its_own() {
        assert_eq!(
            as_one_entry("no\n[2026] : x\x1b[8m\n\tusage"),
            "no\n [2026] : x\\u{1b}[8m\n\tusage"
        );
    }

    #[test]
    fn a_command_does_not_write_a_line_of_its_own() {
        let dir = tempfile::tempdir().unwrap();
        let history = CmdHistory::open(dir.path()).unwrap();
        let forged = "volume list\n[2026-01-01 00:00:00.000000 +0000]  : volume delete v";
        history.record(forged, Err("no such")).unwrap();
        let written = lines(&dir.path().join("cmd_history.log"));
        assert!(written[0].ends_with("volume delete v : FAILED : no such"), "{written:?}");
        assert_eq!(written.len(), 1);
    }

    #[test]
    fn it_survives_a_rotation_and_a_removal() {
        let dir = tempfile::tempdir().unwrap();
        let history = CmdHistory::open(dir.path()).unwrap();
        let path = dir.path().join("cmd_history.log");
        history.record("a", Ok("")).unwrap();
        fs::rename(&path, dir.path().join("old")).unwrap();
        history.record("b", Ok("")).unwrap();
        assert_eq!(
            (lines(&path), lines(&dir.path().join("old"))),
            (vec!["  : b : SUCCESS".into()], vec!["  : a : SUCCESS".into()])
        );
        fs::remove_file(&path).unwrap();
        history.record("c", Ok("")).unwrap();
        assert_eq!(lines(&path), ["  : c : SUCCESS"]);
    }
}
