//! Quota on this node: limits set through short-lived mounts.
//!
//! Whoever writes through quota's own client is bound by no quota and no lock, so no other user may get there: the mounts
//! lie in hidden folders, and where stock has them is a link for root's CLI.
//!
//! Attributes of limits are written through a client, so that every brick gets them.
//!
//! Facts: glusterd-quota.c:780-850 and 1160-1260 (limits), 1770-1850 (ids), 1930-2020
//! (mounts) (v10.3).

use super::node::{LocalNode, no_such_volume};
use super::node_locks::{GLUSTERFS, MOUNT_BOUND, make_mount_folder, remove_mount_folder};
use super::quota::{QuotaStep, QuotaUsage, limit_attribute};
use super::quota_usage::read_all;
use crate::host::{Command, Host, ProcessRef, Signal, in_own_task, reason};
use crate::model::{Refusal, Volume, VolumeName, errno, server_port};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// Past this the mount's client is killed, which ends the call.
const CALL_BOUND: Duration = Duration::from_secs(60);
/// The CLI reads thousands of limits in less.
const LIST_BOUND: Duration = Duration::from_secs(600);
/// The next list waits so long for one that is being read: a CLI that was killed never unmounts.
const LIST_TURN: Duration = Duration::from_secs(5);
const NO_ANSWER: &str = "The volume did not answer in time";
/// Begins the names of hidden folders.
const HIDDEN: &str = "quota-mount.";

/// The purpose of the mount through which the daemon itself reads limits.
const USAGE: &str = "usage";

/// Tells translators that this client is quota's own (glusterfs.h).
const MOUNT_CLIENT: &str = "-5";

/// The attribute: both numbers big-endian.
fn limit_bytes(hard: i64, soft: i64) -> [u8; 16] {
    ((u128::from(hard.cast_unsigned()) << 64) | u128::from(soft.cast_unsigned())).to_be_bytes()
}

/// The soft limit in an attribute; -1 (the volume's default) where there is none.
fn soft_of(found: io::Result<Vec<u8>>) -> io::Result<i64> {
    match found {
        Ok(bytes) => {
            let soft = bytes.get(8..16).and_then(|part| part.try_into().ok());
            Ok(soft.map_or(-1, i64::from_be_bytes))
        }
        Err(error) if error.raw_os_error() == Some(nix::libc::ENODATA) => Ok(-1),
        Err(error) => Err(error),
    }
}

impl LocalNode {
    /// Text for the steps that tell something.
    pub(super) async fn change_quota(
        &self,
        volume: &str,
        step: &QuotaStep,
    ) -> Result<Option<String>, Refusal> {
        let view = self.store.view();
        let volume = view.volume(volume).cloned().ok_or_else(no_such_volume)?;
        match step {
            QuotaStep::Gfids { path } => return Ok(Some(self.gfids(&volume, path).await)),
            QuotaStep::MountForList => self.mount_for_list(&volume.name).await?,
            QuotaStep::SetLimit { .. } | QuotaStep::RemoveLimit { .. } => {
                self.change_limit(&volume.name, step.clone()).await?;
            }
            // `count_quotas` sees the change by itself. Nodes of former builds need the request.
            QuotaStep::Crawl { enabled: true } => {}
            QuotaStep::Crawl { enabled: false } => self.clean_up_quota(&volume),
            QuotaStep::EndMounts => {
                for purpose in ["limit", "list", USAGE] {
                    end_mount(&self.host, &quota_mount_dir(&self.host, &volume.name, purpose))
                        .await;
                }
            }
        }
        Ok(None)
    }

    async fn gfids(&self, volume: &Volume, path: &str) -> String {
        let mut ids = String::new();
        for (_, brick) in volume.local_bricks(self.me()) {
            let dir = format!("{}{path}", brick.path);
            if self.host.lstat_dir(&dir).await.is_err() {
                continue;
            }
            let found = self.host.xattr(&dir, "trusted.gfid").await;
            if let Some(id) = found.ok().and_then(|bytes| uuid::Uuid::from_slice(&bytes).ok()) {
                ids.push_str(&format!("{id}\n"));
            }
        }
        ids
    }

    pub(super) fn volfile_server(&self) -> String {
        self.bind_address.clone().unwrap_or_else(|| "localhost".to_owned())
    }

    /// The CLI unmounts what it has read the limits from, and cannot remove the rest: that is done here. All lists of a volume find
    /// their mounts at one place, so the next one waits for that.
    async fn mount_for_list(&self, volume: &VolumeName) -> Result<(), Refusal> {
        let (host, turns) = (self.host.clone(), self.quota_turns.clone());
        let (server, volume) = (self.volfile_server(), volume.clone());
        let turn = turns.take(&quota_mount_dir(&host, &volume, "list")).await;
        in_own_task(async move {
            let dir = quota_mount(&host, &server, &volume, "list").await?;
            let hidden = host.link_of_root(&dir).await.unwrap_or_default();
            let client = client_of(&host, &dir).await;
            tokio::spawn(async move {
                let mut ended = pin!(await_client(&*host, client));
                let _turn = match tokio::time::timeout(LIST_TURN, &mut ended).await {
                    Ok(()) => turn,
                    Err(_) => {
                        drop(turn);
                        ended.await;
                        turns.take(&dir).await
                    }
                };
                // A later command may have mounted anew.
                if host.link_of_root(&dir).await.is_ok_and(|now| now == hidden) {
                    end_mount(&host, &dir).await;
                }
            });
            Ok(())
        })
        .await
    }

    pub(super) async fn quota_usage(&self, volume: &str) -> Result<Vec<QuotaUsage>, Refusal> {
        /// Readers share one mount point for each volume, and those that hang up must not pile up mounts.
        static READER: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
        let volume = self.store.view().volume(volume).cloned().ok_or_else(no_such_volume)?;
        let (host, server, turn) = (self.host.clone(), self.volfile_server(), READER.lock().await);
        in_own_task(async move {
            let dir = quota_mount(&host, &server, &volume.name, USAGE).await?;
            let read =
                tokio::time::timeout(CALL_BOUND, read_all(&*host, &dir, &volume.quota.limits))
                    .await;
            if read.is_err() {
                kill_client(&host, &dir).await;
            }
            end_mount(&host, &dir).await;
            drop(turn);
            read.unwrap_or_else(|_| Err(NO_ANSWER.into())).map_err(Refusal::staged)
        })
        .await
    }

    async fn change_limit(&self, volume: &VolumeName, step: QuotaStep) -> Result<(), Refusal> {
        let (host, server, volume) = (self.host.clone(), self.volfile_server(), volume.clone());
        let turn = self.quota_turns.take(&quota_mount_dir(&host, &volume, "limit")).await;
        // Whoever gives up on the response must not leave a mount behind, nor a limit that the volume does not list.
        let (has_caller, _caller) = tokio::sync::oneshot::channel::<()>();
        in_own_task(async move {
            let _turn = turn;
            let dir = quota_mount(&host, &server, &volume, "limit").await?;
            let changed = match has_caller.is_closed() {
                true => None,
                false => tokio::time::timeout(CALL_BOUND, change(&host, &dir, &step)).await.ok(),
            };
            if changed.is_none() {
                kill_client(&host, &dir).await;
            }
            end_mount(&host, &dir).await;
            let late = || Refusal::staged(NO_ANSWER).with_errno(errno::OUTCOME_UNKNOWN);
            changed.ok_or_else(late)?.map_err(Refusal::staged)
        })
        .await
    }
}

fn quota_mount_dir(host: &Arc<dyn Host>, volume: &VolumeName, purpose: &str) -> String {
    format!("{}/{volume}_quota_{purpose}", host.dirs().run)
}

/// In a folder of root's: others may write beside `dir`, and the client follows a link in the place of its pid file.
fn mount_pid_file(host: &Arc<dyn Host>, dir: &str) -> String {
    let name = dir.rsplit_once('/').map_or(dir, |(_, name)| name);
    format!("{}/{name}.pid", host.dirs().temporary())
}

/// Mounts the volume for the purpose, and returns quota's place for it, which leads there.
async fn quota_mount(
    host: &Arc<dyn Host>,
    server: &str,
    volume: &VolumeName,
    purpose: &str,
) -> Result<String, Refusal> {
    let dirs = host.dirs();
    let dir = quota_mount_dir(host, volume, purpose);
    let pid_file = mount_pid_file(host, &dir);
    // What an earlier command has left there.
    end_mount(host, &dir).await;
    let failed = |what: &dyn std::fmt::Debug| {
        tracing::warn!(?what, dir, "quota's mount failed");
        Refusal::staged("Failed to start aux mount")
    };
    host.make_folder_of_root(&dirs.temporary()).await.map_err(|error| failed(&error))?;
    let hidden = make_mount_folder(host, &format!("{}/{HIDDEN}", dirs.run)).await;
    let hidden = hidden.map_err(|error| failed(&error))?;
    let link = Command::new("/bin/ln").args(["-sfnT", &hidden, &dir]);
    match host.run(&link, MOUNT_BOUND).await {
        Ok(exit) if exit.is_success() => {}
        outcome => {
            remove_mount_folder(host, &hidden).await;
            return Err(failed(&outcome));
        }
    }
    let log = format!("{}/quota-mount-{volume}.log", dirs.log);
    let command = Command::new(GLUSTERFS)
        .args(["--volfile-server", server, "--volfile-id", volume.as_str(), "-l", &log])
        .args(server_port())
        .args((purpose == USAGE).then_some("--aux-gfid-mount"))
        .args(["-p", &pid_file, "--client-pid", MOUNT_CLIENT, &hidden]);
    match host.run(&command, MOUNT_BOUND).await {
        Ok(exit) if exit.is_success() => {}
        outcome => {
            kill_client(host, &dir).await;
            end_mount(host, &dir).await;
            return Err(failed(&outcome));
        }
    }
    // Ready when it answers.
    match tokio::time::timeout(MOUNT_BOUND, host.lstat_dir(&hidden)).await {
        Ok(Ok(())) => Ok(dir),
        outcome => {
            kill_client(host, &dir).await;
            end_mount(host, &dir).await;
            Err(failed(&outcome))
        }
    }
}

async fn change(host: &Arc<dyn Host>, mount: &str, ask: &QuotaStep) -> Result<(), String> {
    let (QuotaStep::SetLimit { path, objects, .. } | QuotaStep::RemoveLimit { path, objects, .. }) =
        ask
    else {
        return Ok(());
    };
    let (dir, key) = (format!("{mount}{}", canonical(path)), limit_attribute(*objects));
    let lost =
        |e: io::Error| format!("Failed to find the directory {dir}. Reason : {}", reason(&e));
    host.lstat_dir(&dir).await.map_err(lost)?;
    match ask {
        QuotaStep::SetLimit { hard, soft, .. } => {
            let soft = match soft {
                Some(soft) => *soft,
                None => soft_of(host.xattr(&dir, key).await).map_err(|error| {
                    let why = reason(&error);
                    format!("Failed to get the xattr {key} from {dir}. Reason : {why}")
                })?,
            };
            host.set_xattr(&dir, key, &limit_bytes(*hard, soft)).await.map_err(|error| {
                format!("setxattr of {key} failed on {dir}. Reason : {}", reason(&error))
            })
        }
        QuotaStep::RemoveLimit { listed, .. } => match host.remove_xattr(&dir, key).await {
            Err(error) if *listed && error.raw_os_error() == Some(nix::libc::ENODATA) => Ok(()),
            Err(error) => Err(format!("removexattr failed on {dir}. Reason : {}", reason(&error))),
            Ok(()) => Ok(()),
        },
        _ => Ok(()),
    }
}

/// One slash between names, none at the end.
fn canonical(path: &str) -> String {
    let names: Vec<&str> = path.split('/').filter(|name| !name.is_empty()).collect();
    format!("/{}", names.join("/"))
}

/// For a mount that does not answer. Unmounting ends no call that waits in it, so its client and the caller's thread would stay.
async fn kill_client(host: &Arc<dyn Host>, dir: &str) {
    if let Some(client) = client_of(host, dir).await {
        kill(&**host, &client).await;
    }
}

/// It is known by its hidden folder, since the number in its pid file may have gone to another program of GlusterFS.
async fn client_of(host: &Arc<dyn Host>, dir: &str) -> Option<ProcessRef> {
    let process = host.process_of(&mount_pid_file(host, dir)).await?;
    let marker = process.args.into_iter().find(|it| it.contains(&format!("/{HIDDEN}")))?;
    Some(ProcessRef { pid: process.pid, marker })
}

async fn kill(host: &dyn Host, client: &ProcessRef) {
    if let Err(error) = host.signal(client, Signal::Kill).await {
        tracing::warn!(%error, pid = client.pid, "the client of quota's mount is not ended");
    }
}

/// Removes a mount with its hidden folder and the link at `dir` that leads there. Former builds have mounted at `dir`.
async fn end_mount(host: &Arc<dyn Host>, dir: &str) {
    let hidden = host.link_of_root(dir).await.ok().filter(|it| it.contains(&format!("/{HIDDEN}")));
    let _not_mounted_is_fine = host.unmount_lazily(hidden.as_deref().unwrap_or(dir)).await;
    if host.unlink(dir).await.is_err() {
        let _not_empty_is_fine = host.remove_empty_dir(dir).await;
    }
    if let Some(hidden) = hidden {
        remove_mount_folder(host, &hidden).await;
    }
    let _not_there_is_fine = host.unlink(&mount_pid_file(host, dir)).await;
}

/// Until the process of a list's mount has ended. It is killed when the CLI has had its time.
async fn await_client(host: &dyn Host, client: Option<ProcessRef>) {
    let Some(client) = client else { return tokio::time::sleep(LIST_BOUND).await };
    if !host.exited(&client, Some(LIST_BOUND)).await {
        kill(host, &client).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_hold_both_limits() {
        let bytes = limit_bytes(10 << 20, 70);
        assert_eq!(bytes, [0, 0, 0, 0, 0, 0xa0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 70]);
        assert_eq!(soft_of(Ok(bytes.to_vec())).unwrap(), 70);
        assert_eq!(soft_of(Ok(limit_bytes(1, -1).to_vec())).unwrap(), -1);
        assert_eq!(soft_of(Ok(vec![1])).unwrap(), -1);
        let none = io::Error::from_raw_os_error(nix::libc::ENODATA);
        assert_eq!(soft_of(Err(none)).unwrap(), -1);
    }

    #[test]
    fn paths() {
        let check = |path: &str, want: &str| assert_eq!(canonical(path), want);
        check("/", "/");
        check("//a//b/", "/a/b");
    }
}
