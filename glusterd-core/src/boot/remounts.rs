//! A file system that is mounted over the working directory, or taken from under it, while the daemon runs.
//!
//! What the daemon knows is of the former files then, and it would write that into the others: a node that has started before its disk
//! would replace the member's uuid. So the program begins anew in the same process, with no further write. Bricks run on, as at a crash.

use super::directories::has_node;
use super::lifecycle::{Lifecycle, show};
use super::settings::Settings;
use super::signals;
use crate::host::{RemountWatch, Remounted};
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// The variable in which the program that has begun anew finds a [`RestartNote`], as JSON.
const NOTE: &str = "REMOUNTED_UNDER_GLUSTERD";
/// The working directory, and the folders in it that say who the node is and what it has.
const WATCHED: [&str; 5] = ["", "vols", "peers", "coordination", "coordination/local"];
/// How soon a new node's first peer or volume is noticed.
const LOOK_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Serialize, Deserialize)]
struct RestartNote {
    /// Programs that the daemon starts inherit the note, and know by this that it is not theirs.
    pid: u32,
    remounted: Remounted,
    /// The former working directory had peers or volumes.
    was_used: bool,
    /// Where the process stood. A daemon in the foreground may have settings that name files from there.
    current_dir: Option<String>,
}

/// How the program was started.
#[derive(Debug)]
pub struct Restart {
    program: PathBuf,
    words: Vec<OsString>,
    /// The command line may name files from there.
    folder: Option<PathBuf>,
}

impl Restart {
    /// To be called before the process leaves its folder. `words`: with the program's name.
    pub fn new(words: &[OsString]) -> Restart {
        let program = std::env::current_exe().unwrap_or_default();
        Restart { program, words: words.to_vec(), folder: std::env::current_dir().ok() }
    }

    /// Returns only if it fails. The process stays the one that pid files and the service manager know, so it does not fork again.
    fn exec(&self, note: &str) -> io::Error {
        let run = |program: &Path| {
            let mut command = Command::new(program);
            if let Some((name, rest)) = self.words.split_first() {
                command.arg0(name);
                if !rest.iter().any(|word| word == "-N") {
                    command.arg("-N");
                }
                command.args(rest);
            }
            if let Some(folder) = self.folder.as_ref().filter(|folder| folder.is_dir()) {
                command.current_dir(folder);
            }
            command.env(NOTE, note).exec()
        };
        let _it_was_removed = run(&self.program);
        run(Path::new("/proc/self/exe"))
    }
}

fn watched(workdir: &Path) -> Vec<String> {
    let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    WATCHED.iter().map(|name| real(&real(workdir).join(name)).display().to_string()).collect()
}

fn has_entry(folder: &Path) -> bool {
    folder.read_dir().is_ok_and(|mut entries| entries.next().is_some())
}

fn is_used(workdir: &Path) -> bool {
    ["vols", "peers"].iter().any(|name| has_entry(&workdir.join(name)))
}

/// After a restart, says why. If a node's files are gone, this waits for them: what lies below a mount is empty or old, and the node would
/// be a new one or end later bricks.
///
/// # Errors
/// The process cannot change its folder, or how it takes signals.
pub fn await_files(workdir: &Path) -> io::Result<()> {
    let note = std::env::var(NOTE).ok().and_then(|text| serde_json::from_str(&text).ok());
    let own = note.filter(|note: &RestartNote| note.pid == std::process::id());
    let Some(RestartNote { remounted, was_used, current_dir, .. }) = own else { return Ok(()) };
    // A process that stands in a file system keeps it from being unmounted.
    std::env::set_current_dir("/")?;
    await_mount(workdir, &remounted, was_used)?;
    let _it_has_gone = current_dir.map(std::env::set_current_dir);
    Ok(())
}

fn await_mount(workdir: &Path, remounted: &Remounted, was_used: bool) -> io::Result<()> {
    let folder = &remounted.path;
    tracing::warn!(
        folder,
        "a file system was mounted or unmounted there, so glusterd has begun anew"
    );
    let mut mounts = repeated(RemountWatch::new);
    let has_files = || has_node(workdir) && has_entry(Path::new(folder));
    if !was_used || !remounted.is_unmounted && has_files() {
        return Ok(());
    }
    signals::outlast_harmless()?;
    let why = format!(
        "The node's files are no longer at {folder}. glusterd answers nobody until their file system is mounted there again; bricks run on. \
         To go on with what is there, or was copied there, restart glusterd."
    );
    tracing::error!(critical = true, "{why}");
    show(&why);
    while repeated(|| remounted.lasts()) || !has_files() {
        // Files that come without a mount may be half of a copy.
        while !repeated(|| mounts.await_change(LOOK_PAUSE)) {}
    }
    Ok(())
}

/// Watches in a thread of its own until the daemon stops. `mounts`: from before the working directory was read.
pub fn watch(settings: &Settings, mounts: RemountWatch, restart: Restart, lifecycle: Lifecycle) {
    let (workdir, has_parent) = (settings.workdir.clone(), !settings.foreground);
    let work = move || {
        let note = first_remounted(&workdir, mounts);
        if lifecycle.stop.is_cancelled() {
            return;
        }
        if has_parent {
            // The program that begins anew has no way to tell it, and it would wait for ever.
            let _it_has_gone = lifecycle.ready.signal();
        }
        let error = restart.exec(&serde_json::to_string(&note).unwrap_or_default());
        let folder = note.remounted.path;
        tracing::error!(critical = true, folder, %error, "another file system is there, and glusterd cannot begin anew");
        lifecycle.log.flush();
        std::process::exit(1);
    };
    if let Err(error) = std::thread::Builder::new().name("glusterd-mounts".into()).spawn(work) {
        not_watched(&error);
    }
}

pub fn not_watched(error: &io::Error) {
    tracing::warn!(%error, "mounts over the working directory are not noticed");
}

/// Waits for it.
fn first_remounted(workdir: &Path, mut mounts: RemountWatch) -> RestartNote {
    let (folders, mut was_used) = (watched(workdir), false);
    loop {
        // It counts only if the folder turns out to be the same afterwards.
        let is_used_now = was_used || is_used(workdir);
        if let Some(remounted) = repeated(|| mounts.first_remounted(&folders)) {
            let current_dir = std::env::current_dir().ok().and_then(|it| Some(it.to_str()?.into()));
            return RestartNote { pid: std::process::id(), remounted, was_used, current_dir };
        }
        was_used = is_used_now;
        while !repeated(|| mounts.await_change(LOOK_PAUSE)) && was_used {}
    }
}

/// The table was read at the first start, so a failure is one that passes, as a shortage of descriptors.
fn repeated<T>(mut look: impl FnMut() -> io::Result<T>) -> T {
    let mut is_logged = false;
    loop {
        match look() {
            Ok(found) => return found,
            Err(error) if !std::mem::replace(&mut is_logged, true) => {
                tracing::warn!(%error, "the mount table cannot be read, which is tried again")
            }
            Err(_) => {}
        }
        std::thread::sleep(LOOK_PAUSE);
    }
}
