//! Upkeep on this node: dumps, logs, state files, facts behind option checks.
//!
//! Facts: glusterd-utils.c:8915-9205 (statedump), glusterd-log-ops.c (log rotate) (v10.3).

use super::node::{LocalNode, no_such_volume};
use super::request::{DumpState, GetOptionFacts, RotateLog, WriteState};
use super::response::NodeStatus;
use crate::health::stay_disconnected;
use crate::host::{
    Dirs, ProcessRef, SHARED_STORAGE_BRICK, Signal, has_rdma, has_user_translator, reason,
};
use crate::membership;
use crate::model::{Brick, NodeId, Refusal, SHARED_STORAGE, Volume, overlaps};
use crate::options::{NodeFacts, OldClient};
use crate::store::View;
use crate::supervise::DISK_TIMEOUT;
use std::net::IpAddr;
use std::time::Duration;
use uuid::Uuid;

/// Bricks read the options file when the signal reaches them.
const DUMP_TIME: Duration = Duration::from_secs(1);

/// `glusterd_state_20261122_205532`, in local time.
fn state_file_name(unix_time_s: u64) -> String {
    let at = i64::try_from(unix_time_s).ok().and_then(|s| chrono::DateTime::from_timestamp(s, 0));
    let at = at.unwrap_or_default().with_timezone(&chrono::Local);
    at.format("glusterd_state_%Y%m%d_%H%M%S").to_string()
}

/// Where the shared storage gets its bricks, which is emptied first.
///
/// # Errors
/// A volume has a brick there.
pub fn shared_storage_folder(view: &View, workdir: &str) -> Result<String, Refusal> {
    let folder = format!("{workdir}/{SHARED_STORAGE_BRICK}");
    let is_there =
        |brick: &Brick| overlaps(&brick.path, &folder) || overlaps(brick.place(), &folder);
    match view.volumes.values().find(|it| it.bricks.iter().any(is_there)) {
        Some(volume) => Err(Refusal::staged(format!(
            "Volume {} has a brick in {folder}, which the shared storage would empty. Move that brick first.",
            volume.name
        ))),
        None => Ok(folder),
    }
}

impl LocalNode {
    /// Stock does so as well: the packaged script makes the volume anew in the same place.
    pub(super) async fn clear_shared_storage(&self) -> Result<(), Refusal> {
        // Also one that the store has lost, and whose bricks run on.
        let view = self.converger.with_kept(&self.store.view());
        if view.volume(SHARED_STORAGE).is_some() {
            let text = format!("Shared storage volume({SHARED_STORAGE}) already exists.");
            return Err(Refusal::staged(text));
        }
        let brick = shared_storage_folder(&view, &self.host.dirs().work)?;
        self.host.remove_tree(&brick).await.map_err(|error| {
            let why = reason(&error);
            Refusal::staged(format!(
                "Failed to remove shared storage brick({brick}). Reason: {why}"
            ))
        })
    }

    /// The process that serves a local brick, if it runs.
    async fn brick_process(&self, volume: &Volume, brick: &Brick) -> Option<ProcessRef> {
        let pid_file = self.host.dirs().brick_pid_file(volume, brick);
        let process = self.host.process_of(&pid_file).await?;
        let marker = process.option("-S").or(process.option("--brick-name"))?.to_owned();
        Some(ProcessRef { pid: process.pid, marker })
    }

    pub(super) async fn dump_state(&self, asked: &DumpState) -> Result<(), Refusal> {
        let DumpState { volume, options, count } = asked;
        let view = self.store.view();
        let volume = view.volume(volume).ok_or_else(no_such_volume)?;
        let words: Vec<&str> = options.split_ascii_whitespace().collect();
        if let ["client", host, pid, ..] = words[..] {
            let found = self.host.addresses(host).await.unwrap_or_default();
            let found: Vec<IpAddr> = found.iter().map(IpAddr::to_canonical).collect();
            if let Ok(pid) = pid.parse() {
                self.clients.dump_state(volume.name.as_str(), &found, pid);
            }
            return Ok(());
        }
        if words.contains(&"quotad") {
            let pid_file = format!("{}/quotad/quotad.pid", self.host.dirs().run);
            if let Some(process) = self.host.process_of(&pid_file).await {
                let marker = "gluster/quotad".to_owned();
                self.dump(ProcessRef { pid: process.pid, marker }, &words, *count).await;
            }
            return Ok(());
        }
        for (_, brick) in volume.local_bricks(self.me()) {
            if let Some(process) = self.brick_process(volume, brick).await {
                self.dump(process, &words, *count).await;
            }
        }
        Ok(())
    }

    async fn dump(&self, process: ProcessRef, words: &[&str], count: u32) {
        let path = Dirs::statedump_options(process.pid);
        if count > 0 {
            let text: String = words.iter().map(|word| format!("{word}=yes\n")).collect();
            if let Err(error) = self.host.write(&path, text.as_bytes()).await {
                tracing::warn!(path, %error, "the dump's options are not written");
            }
        }
        if let Err(error) = self.host.signal(&process, Signal::Usr1).await {
            tracing::warn!(pid = process.pid, %error, "no state dump");
        }
        tokio::time::sleep(DUMP_TIME).await;
        if count > 0 {
            let _gone_is_fine = self.host.unlink(&path).await;
        }
    }

    pub(super) async fn write_state(&self, asked: &WriteState) -> Result<String, Refusal> {
        use std::io::ErrorKind;
        let (dir, file, text) = (&*asked.dir, asked.file.as_deref(), &*asked.text);
        let (host, folder) = (self.host.clone(), dir.to_owned());
        let check = async move { host.check_dir(&folder).await };
        let checked = self.disk_reads.at_place(format!("folder {dir}"), DISK_TIMEOUT, check).await;
        checked.unwrap_or_else(|| Err(ErrorKind::TimedOut.into())).map_err(|error| {
            Refusal::staged(match error.kind() {
                ErrorKind::NotFound => format!("Output directory {dir} does not exist."),
                ErrorKind::NotADirectory => {
                    format!("Output directory does not exist. {dir} points to a file.")
                }
                _ => format!("Output directory {dir} cannot be used: {error}"),
            })
        })?;
        let file = file.map_or_else(|| state_file_name(self.host.unix_time_s()), str::to_owned);
        let slash = if dir.ends_with('/') { "" } else { "/" };
        let path = format!("{dir}{slash}{file}");
        let (host, file, text) = (self.host.clone(), path.clone(), text.to_owned());
        let write = async move { host.overwrite(&file, text.as_bytes(), 0o666).await };
        let written = self.disk_reads.at_place(format!("folder {dir}"), DISK_TIMEOUT, write).await;
        written.unwrap_or_else(|| Err(ErrorKind::TimedOut.into())).map_err(|error| {
            tracing::warn!(path, %error, "the state is not written");
            Refusal::staged(format!("Failed to open file at {path}"))
        })?;
        Ok(path)
    }

    pub(super) async fn change_identity(&self, node: Uuid) -> Result<(), Refusal> {
        let (node, op_version) = (NodeId(node), self.store.view().op_version());
        membership::write_identity(&*self.host, node, op_version).await.map_err(|error| {
            tracing::error!(%error, "the new uuid is not written");
            Refusal::staged("uuid reset failed")
        })?;
        if let Some(own) = &self.own_store {
            own.rename(node);
            membership::note_store_owner(&*self.host, node).await;
        }
        self.store.rename_node(node);
        Ok(())
    }

    /// `only`: host and path of one brick.
    pub(super) async fn rotate_log(&self, asked: &RotateLog) -> Result<(), Refusal> {
        let (view, only) = (self.store.view(), asked.brick.as_ref());
        let volume = view.volume(&asked.volume).ok_or_else(no_such_volume)?;
        let stamp = self.host.unix_time_s();
        for (_, brick) in volume.local_bricks(self.me()) {
            if only.is_some_and(|(host, path)| *host != brick.host || *path != brick.path) {
                continue;
            }
            let log = self.host.dirs().brick_log(&brick.path);
            let rotated = format!("{log}.{stamp}");
            // A command in the same second, as from another node's cron, would put an empty log in the place of the whole one.
            if self.host.read_part(&rotated, 0, 0).await.is_err()
                && let Err(error) = self.host.rename(&log, &rotated).await
            {
                tracing::warn!(log, %error, "log not rotated");
            }
            let Some(process) = self.brick_process(volume, brick).await else { continue };
            self.host.signal(&process, Signal::Hup).await.map_err(|error| {
                let path = &brick.path;
                Refusal::staged(format!("{path} was not told to reopen its log: {error}"))
            })?;
        }
        Ok(())
    }

    /// 0 where the kernel does not say.
    async fn memory_bytes(&self) -> u64 {
        let text = self.host.text_of("/proc/meminfo", 1 << 16).await;
        let total = text.lines().find_map(|line| line.strip_circumfix("MemTotal:", "kB"));
        total.and_then(|kib| kib.trim().parse::<u64>().ok()).map_or(0, |kib| kib << 10)
    }

    pub(super) async fn option_facts(&self, asked: &GetOptionFacts) -> NodeFacts {
        let GetOptionFacts {
            volume,
            directories,
            trash_dir,
            client_op_version,
            translators,
            mounts,
        } = asked;
        let view = self.store.view();
        let volume = volume.as_deref().and_then(|name| view.volume(name));
        let mut facts = NodeFacts {
            cores: std::thread::available_parallelism().map_or(1, |n| n.get() as u32),
            op_version_max: view.release.op_version_max(),
            memory_bytes: self.memory_bytes().await,
            ..NodeFacts::default()
        };
        for path in directories {
            if self.host.is_directory(path).await {
                facts.directories.push(path.clone());
            }
        }
        let hook = format!(
            "{}/hooks/1/set/post/S32gluster_enable_shared_storage.sh",
            self.host.dirs().work
        );
        let script = self.disk_reads.own_file(&self.host, &hook, 1 << 20, DISK_TIMEOUT).await;
        if script.is_err_and(|error| error.kind() != std::io::ErrorKind::TimedOut) {
            facts.shared_storage_hook_missing = Some(hook);
        }
        let may_have_bricks = volume.is_none_or(|v| v.local_bricks(self.me()).next().is_some());
        facts.lacks_rdma = may_have_bricks && !has_rdma(&*self.host).await;
        for name in translators.iter().filter(|_| may_have_bricks) {
            if !has_user_translator(&*self.host, name).await {
                facts.missing_translators.push(name.clone());
            }
        }
        let Some(volume) = volume else { return facts };
        if let Some(dir) = trash_dir {
            for (_, brick) in volume.local_bricks(self.me()) {
                let path = format!("{}/{}", brick.path, dir.trim_start_matches('/'));
                facts.trash_dir_exists |= self.host.is_directory(&path).await;
            }
        }
        if volume.is_started() {
            let status = NodeStatus::observed(&self.supervisor, &view, volume.name.as_str());
            facts.brick_down = status.bricks.iter().any(|row| !row.online);
        }
        if *mounts {
            let found = stay_disconnected(&*self.host, &view, Some(volume.name.as_str())).await;
            facts.disconnected_mount =
                found.into_iter().next().map(|mount| (mount.folder, mount.pid));
        }
        if let Some(needed) = client_op_version {
            let older = self.clients.older_than(volume.name.as_str(), *needed);
            facts.old_client = older.map(|(client, op_version)| OldClient {
                identifier: client,
                op_version_max: op_version,
            });
        }
        facts
    }
}
