//! Processes that an earlier daemon left and the view does not want.
//!
//! One is ended if its volume was deleted or its brick taken out. Where nothing proves that, it serves
//! clients on, and the log says how to end it.

use super::brick::adopted;
use super::disk_reads::DISK_TIMEOUT;
use super::record::{Running, State};
use super::supervisor::Supervisor;
use crate::host::{Dirs, Process, VOLUME_ID};
use crate::model::{Brick, Volume, VolumeId};
use crate::store::View;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StrayFate {
    /// It is the volume's, or of a kind that is looked after elsewhere.
    Leave,
    End,
    /// Why it is unwanted is not known.
    Warn(&'static str),
}

/// `folder`: the name of the volume that it was started for; `path`: of the brick, if it is one; `marked`: the volume that the brick's
/// directory belongs to.
fn fate(
    view: &View,
    dirs: &Dirs,
    folder: &str,
    pid_file: &str,
    process: Option<&Process>,
    path: Option<&str>,
    marked: Option<VolumeId>,
) -> StrayFate {
    let Some(volume) = view.volume(folder) else {
        let was_deleted = match marked {
            Some(id) => view.deleted.has(id, folder),
            None => view.deleted.has_name(folder),
        };
        return match process {
            _ if was_deleted => StrayFate::End,
            Some(_) => StrayFate::Warn("there is no record of its volume, nor of the deletion"),
            None => StrayFate::Leave,
        };
    };
    let mut bricks = volume.bricks.iter();
    match bricks.find(|brick| dirs.brick_pid_file(volume, brick) == pid_file) {
        Some(brick) if brick.node == view.me => StrayFate::Leave,
        _ if path.is_none() => StrayFate::Leave,
        Some(_) => StrayFate::Warn("its volume has it as a brick of a node with another uuid"),
        // It runs since its node had another name.
        None if is_own(volume, path, view) => StrayFate::Leave,
        None if is_another(volume, marked, view) => {
            StrayFate::Warn("it belongs to another volume of the same name")
        }
        None => StrayFate::End,
    }
}

fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

fn is_own(volume: &Volume, path: Option<&str>, view: &View) -> bool {
    volume.local_bricks(view.me).any(|(_, brick)| path == Some(&*brick.path))
}

fn is_another(volume: &Volume, marked: Option<VolumeId>, view: &View) -> bool {
    marked.is_some_and(|id| id != volume.id && !view.deleted.has(id, volume.name.as_str()))
}

impl Supervisor {
    /// Looks for them once, and only with a current view: on a stale one something might be missing
    /// that is there.
    pub(super) async fn end_strays(&self, view: &View) {
        for (folder, pid_file) in self.pid_files().await {
            self.judge(view, &folder, &pid_file).await;
        }
    }

    /// Of all volumes: the name of the folder, and the path of the file.
    async fn pid_files(&self) -> Vec<(String, String)> {
        self.pid_files_below(&format!("{}/vols", self.host.dirs().run), |_| true).await
    }

    /// In those folders of `run` that count.
    async fn pid_files_below(&self, run: &str, counts: fn(&str) -> bool) -> Vec<(String, String)> {
        let (folders, mut found) = (self.host.list(run).await.unwrap_or_default(), Vec::new());
        for folder in folders.iter().filter(|it| counts(it)) {
            let files = self.host.list(&format!("{run}/{folder}")).await.unwrap_or_default();
            let files = files.iter().filter(|name| name.ends_with(".pid"));
            found.extend(files.map(|file| (folder.clone(), format!("{run}/{folder}/{file}"))));
        }
        found
    }

    /// Those that were there before this daemon started a brick.
    pub(super) async fn first_pid_files(&self) -> &[(String, String)] {
        self.first_pid_files.get_or_init(|| self.pid_files()).await
    }

    /// Where the live shared processes from before this daemon listen. Each keeps the socket of the brick that it was started for,
    /// also after that brick has left and multiplexing was switched off.
    pub(super) async fn sockets_of_shared_processes(&self) -> Vec<String> {
        let find = async || {
            let pid_files = self.first_pid_files().await.iter();
            let found = join_all(pid_files.map(|(_, file)| self.host.process_of(file))).await;
            let found = found.iter().flatten().filter_map(adopted).filter(|it| it.is_multiplexing);
            BTreeMap::from_iter(found.map(|it| (it.pid, it))).into_values().collect()
        };
        let mut sockets = Vec::new();
        for process in self.first_shared.get_or_init(find).await {
            if !self.host.exited(&process.reference(), Some(Duration::ZERO)).await {
                sockets.push(process.socket.clone());
            }
        }
        sockets
    }

    /// Whether a live process from before this daemon listens there.
    pub(super) async fn is_socket_of_former_process(&self, socket: &str) -> bool {
        for (_, pid_file) in self.first_pid_files().await {
            if self.running_of(pid_file, socket.to_owned()).await.is_some() {
                return true;
            }
        }
        false
    }

    /// Two processes on one folder share no locks.
    ///
    /// # Errors
    /// A process from before this daemon serves the brick under another name of its volume.
    pub(super) async fn refuse_served(&self, brick: &Brick, pid_file: &str) -> Result<(), String> {
        for (folder, other) in self.first_pid_files().await {
            if other != pid_file
                && file_name(other) == file_name(pid_file)
                && let Some(Process { pid, .. }) = self.process_of_brick(other, brick).await
            {
                return Err(format!(
                    "process {pid} serves this folder as a brick of volume {folder}"
                ));
            }
        }
        Ok(())
    }

    /// Takes a brick that goes on under another name of its volume out of a shared process, which has the bricks of other
    /// volumes too. `false`: it is no such brick.
    async fn detach_renamed(&self, view: &View, pid_file: &str, process: &Process) -> bool {
        let Some(running) = adopted(process).filter(|_| process.has("--brick-mux")) else {
            return false;
        };
        for volume in view.volumes.values() {
            for (_, brick) in volume.local_bricks(view.me) {
                let now = self.host.dirs().brick_pid_file(volume, brick);
                // The same folder may have become a brick of a new volume, and run in this process.
                if file_name(&now) != file_name(pid_file)
                    || self.process_of_brick(pid_file, brick).await.is_none()
                    || self.process_of_brick(&now, brick).await.is_some()
                {
                    continue;
                }
                let _pause = self.prepare_detach(view, Some(&volume.name), &running).await;
                match self.terminate(&brick.path, &running, false).await {
                    Ok(()) => self.unlink(pid_file).await,
                    Err(err) => tracing::error!(pid_file, err, "a brick that nothing wants stays"),
                }
                return true;
            }
        }
        false
    }

    /// Whether a pid file names this shared process for a brick that has not been stopped. This daemon may have yet to adopt it.
    pub(super) async fn has_other_bricks(&self, process: &Running) -> bool {
        if !process.is_multiplexing {
            return false;
        }
        let mut files: Vec<String> = self.pid_files().await.into_iter().map(|it| it.1).collect();
        files.extend(self.pid_files_of_snapshots().await);
        let is_stopped = |file: &String| {
            let bricks = self.bricks.lock();
            bricks.values().any(|it| it.pid_file == *file && it.state == State::Stopped)
        };
        for file in files {
            let is_named =
                self.host.process_of(&file).await.is_some_and(|it| it.pid == process.pid);
            if is_named && !is_stopped(&file) {
                return true;
            }
        }
        false
    }

    pub(super) async fn pid_files_of_snapshots(&self) -> Vec<String> {
        let (run, mut found) = (format!("{}/snaps", self.host.dirs().run), Vec::new());
        for name in self.host.list(&run).await.unwrap_or_default() {
            // Folders of other names are mounts, whose disks may hang.
            let is_id = |folder: &str| VolumeId::parse(folder).is_some();
            let below = self.pid_files_below(&format!("{run}/{name}"), is_id).await;
            found.extend(below.into_iter().map(|(_, file)| file));
        }
        found
    }

    /// Ends a brick that an earlier daemon has started, and removes its pid file. A shared process is never signalled: the brick at
    /// `path` is taken out of it, and with its last brick it ends itself.
    ///
    /// # Errors
    /// A text for the log.
    pub(super) async fn end_left_brick(
        &self,
        view: &View,
        pid_file: &str,
        path: Option<&str>,
    ) -> Result<(), String> {
        let process = self.host.process_of(pid_file).await;
        let running = process.as_ref().and_then(adopted);
        let Some(shared) = running.filter(|it| it.is_multiplexing) else {
            // It may have been started with another run directory.
            let own = process.as_ref().filter(|it| it.has_pid_file(pid_file));
            let marker = own.and_then(|it| it.option("-p")).unwrap_or(pid_file);
            return self.end_by_pid_file(pid_file, marker).await;
        };
        match path {
            Some(path) => {
                let _pause = self.prepare_detach(view, None, &shared).await;
                self.terminate(path, &shared, false).await?;
            }
            None => tracing::warn!(
                pid_file,
                pid = shared.pid,
                "a shared process may still serve the folder of this brick"
            ),
        }
        self.unlink(pid_file).await;
        Ok(())
    }

    /// The path of the brick that the process runs under this pid file. A shared one is told only that of its first brick.
    async fn path_of(&self, process: &Process, pid_file: &str) -> Option<String> {
        if process.has_pid_file(pid_file) {
            // The daemons of a volume have this option too, with a name that is no path.
            process.option("--brick-name").filter(|it| it.starts_with('/')).map(str::to_owned)
        } else if process.has("--brick-mux") {
            self.host.open_brick(process.pid, pid_file).await
        } else {
            None
        }
    }

    /// The id of the volume that the folder belongs to, if it has one. `None`: its disk does not answer.
    async fn read_mark(&self, path: &str) -> Option<Option<VolumeId>> {
        let (host, folder) = (self.host.clone(), path.to_owned());
        let read = async move { host.xattr(&folder, VOLUME_ID).await.ok() };
        let marked = self.disk_reads.within(path.to_owned(), DISK_TIMEOUT, read).await?;
        Some(marked.and_then(|id| uuid::Uuid::from_slice(&id).ok()).map(VolumeId))
    }

    async fn judge(&self, view: &View, folder: &str, pid_file: &str) {
        let process = self.host.process_of(pid_file).await;
        let path = match &process {
            Some(process) => self.path_of(process, pid_file).await,
            None => None,
        };
        let path = path.as_deref();
        let fate =
            |marked| fate(view, self.host.dirs(), folder, pid_file, process.as_ref(), path, marked);
        let fate = match (fate(None), path) {
            (StrayFate::Leave, _) => StrayFate::Leave,
            (unmarked, None) => unmarked,
            (_, Some(path)) => {
                self.read_mark(path).await.map_or(StrayFate::Warn("its disk does not answer"), fate)
            }
        };
        match fate {
            StrayFate::Leave => {}
            StrayFate::Warn(why) => {
                let pid = process.as_ref().map_or(0, |process| process.pid);
                tracing::warn!(
                    volume = folder,
                    path,
                    "a process runs that this node does not know, and runs on: {why}. If nobody uses it, \
                     end it with 'kill {pid}'"
                );
            }
            StrayFate::End => {
                tracing::warn!(
                    pid_file,
                    "its volume was deleted or renamed, or the brick taken out"
                );
                if let Some(process) = &process
                    && self.detach_renamed(view, pid_file, process).await
                {
                    return;
                }
                // The folder may be another volume's by now.
                let mut wanted = view.volumes.values().flat_map(|it| it.local_bricks(view.me));
                let is_wanted = wanted.any(|(_, brick)| path == Some(&*brick.path));
                let path = path.filter(|_| !is_wanted);
                if let Err(err) = self.end_left_brick(view, pid_file, path).await {
                    tracing::error!(pid_file, err, "a process that nothing wants stays");
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample::{self, volume};

    /// What becomes of the process of brick `/b` of the volume `v` that is marked as that volume's.
    fn check(change: impl FnOnce(&mut View), expected: &str) {
        let dirs = Dirs::default();
        let v = volume("v", &["/b"]);
        let pid_file = dirs.brick_pid_file(&v, &v.bricks[0]);
        let args = ["glusterfsd", "-p", &pid_file, "--brick-name", "/b"].map(str::to_owned);
        let process = Process { pid: 7, args: args.to_vec() };
        let mut view = sample::view(vec![]);
        change(&mut view);
        let fate = fate(&view, &dirs, "v", &pid_file, Some(&process), Some("/b"), Some(v.id));
        assert!(format!("{fate:?}").starts_with(expected), "{fate:?} and not {expected}");
    }

    fn with(view: &mut View, volume: Volume) {
        std::sync::Arc::make_mut(&mut view.volumes).insert(volume.name.clone(), volume.into());
    }

    #[test]
    fn only_what_is_known_to_be_gone_is_ended() {
        check(|_| {}, "Warn");
        check(
            |view| {
                let v = volume("v", &[]);
                let marker = view.deleted.with([(v.id, &v.name)].into_iter());
                view.deleted.read(&marker);
            },
            "End",
        );
        check(|view| with(view, volume("v", &["/b"])), "Leave");
        check(|view| with(view, volume("v", &["/other"])), "End");
        check(
            |view| {
                let mut v = volume("v", &["/b"]);
                v.bricks[0].host = "new".to_owned();
                with(view, v);
            },
            "Leave",
        );
        check(
            |view| {
                let mut v = volume("v", &["/b"]);
                v.bricks[0].node = sample::OTHER;
                with(view, v);
            },
            "Warn",
        );
        let another = VolumeId(uuid::Uuid::from_u128(99));
        check(|view| with(view, Volume { id: another, ..volume("v", &["/other"]) }), "Warn");
    }
}
