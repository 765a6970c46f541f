//! Bricks whose pid files are gone, as after `rm -r /run/gluster`. Each would get a second process, and the two share no locks.

use super::Host;
use super::files::blocking;
use super::proc_files::ids_named;
use super::process::{Process, look, look_by_pid_file};
use super::shortage::{ResourceShortage, outlast_shortage, outlast_shortage_of, unless_short};
use futures_util::future::join_all;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;
use tokio::time::timeout;

/// Reading a process's arguments can wait for the disk on which it hangs.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);

impl Process {
    /// Whether it was started with this pid file of a volume, in whatever run directory.
    pub fn has_pid_file(&self, pid_file: &str) -> bool {
        self.has_pid_file_beside(pid_file)
            && self
                .option("-p")
                .is_some_and(|own| Path::new(own).file_name() == Path::new(pid_file).file_name())
    }

    /// The same for any file in the folder of this one.
    pub fn has_pid_file_beside(&self, pid_file: &str) -> bool {
        let folders = |file| Path::new(file).components().rev().skip(1).take(2);
        self.option("-p").is_some_and(|own| folders(own).eq(folders(pid_file)))
    }
}

/// Writes these files again. To be called before anybody looks for bricks. Shared processes do not tell which bricks they have, so they are left
/// to the supervisor, as those of another run directory are.
pub async fn restore_pid_files(host: &dyn Host) {
    let run = &host.dirs().run;
    let look = |process: Process| {
        let run = run.clone();
        search(move || lost_file(&run, &process).map(|file| Some((file?, process.pid))))
    };
    let processes = find_processes("glusterfsd", folder_of(run)).await;
    for (pid_file, pid) in join_all(processes.into_iter().map(look)).await.into_iter().flatten() {
        restore_pid_file(host, &pid_file, pid).await;
    }
}

/// Writes one such file, and logs that.
pub async fn restore_pid_file(host: &dyn Host, pid_file: &str, pid: i32) {
    tracing::warn!(
        pid_file,
        pid,
        "a brick runs without its pid file, which is written again. If its socket is gone too, it answers no command until its restart"
    );
    let written = async {
        host.make_dirs(folder_of(pid_file)).await?;
        host.write(pid_file, format!("{pid}\n").as_bytes()).await
    };
    if let Err(error) = written.await {
        tracing::error!(pid_file, pid, %error, "a brick may get a second process");
    }
}

/// Root's processes of `program` that see the same `folder` as this one. Each is looked at by itself, so one that hangs hides no other.
pub(super) async fn find_processes(program: &'static str, folder: &str) -> Vec<Process> {
    let look_at = |pid| {
        let folder = folder.to_owned();
        search(move || Ok(look(pid)?.filter(|_| sees_same_folder(pid, &folder))))
    };
    let ids = outlast_shortage(move || ids_named("/proc", program)).await;
    join_all(ids.into_iter().map(look_at)).await.into_iter().flatten().collect()
}

async fn search<T: Send + 'static>(
    find: impl FnOnce() -> Result<Option<T>, ResourceShortage> + Clone + Send + 'static,
) -> Option<T> {
    let once = move || {
        let found = timeout(SEARCH_TIMEOUT, blocking(find.clone()));
        async move {
            found.await.unwrap_or_else(|_| {
                tracing::warn!(
                    "a process does not show its arguments, so it is not found without its pid file"
                );
                Ok(None)
            })
        }
    };
    outlast_shortage_of(once).await
}

fn folder_of(file: &str) -> &str {
    file.rsplit_once('/').map_or(file, |(folder, _)| folder)
}

/// The path of the pid file that the process lacks.
fn lost_file(run: &str, process: &Process) -> Result<Option<String>, ResourceShortage> {
    let Some(file) = process.option("-p").filter(|it| Path::new(it).starts_with(run)) else {
        return Ok(None);
    };
    let is_lost = process.has("--brick-port")
        && !process.has("--brick-mux")
        && file.ends_with(".pid")
        && !file.contains("/../")
        && fs::symlink_metadata(file).is_err()
        && !is_named_in(folder_of(file), process.pid)?;
    Ok(is_lost.then(|| file.to_owned()))
}

/// A pid file has another name once its node has one.
fn is_named_in(folder: &str, pid: i32) -> Result<bool, ResourceShortage> {
    for entry in unless_short(fs::read_dir(folder))?.into_iter().flatten().flatten() {
        if let Some(file) = entry.path().to_str().filter(|it| it.ends_with(".pid"))
            && look_by_pid_file(file)?.is_some_and(|it| it.pid == pid)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// A brick in a container has the same paths, and another daemon.
fn sees_same_folder(pid: i32, folder: &str) -> bool {
    let Ok(folder) = fs::canonicalize(folder) else { return false };
    let id = |path: &Path| fs::metadata(path).ok().map(|it| (it.dev(), it.ino()));
    let there = format!("/proc/{pid}/root{}", folder.display());
    id(Path::new(&there)).is_some_and(|there| Some(there) == id(&folder))
}
