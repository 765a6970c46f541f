//! Marks new copies as empty, so that none of them is ever taken for the truth.
//!
//! The new copy's root is marked dirty, and the other copies remember that it lacks everything. Both happen before the change
//! that brings it in, through a mount that knows the new brick already and finds it down.
//!
//! Facts: glusterd-utils.c `glusterd_handle_replicate_brick_ops`; afr-inode-write.c:1104-1260 (v10.3).

use super::node::{LocalNode, unwritable};
use super::node_locks::{GLUSTERFS, MOUNT_BOUND, make_mount_folder, unmount};
use super::request::BlameEmpty;
use crate::host::{Command, Host, in_own_task};
use crate::model::Refusal;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// The lock behind it is contended by clients at most.
const BLAME_BOUND: Duration = Duration::from_secs(30);
/// `GF_CLIENT_PID_ADD_REPLICA_MOUNT`: only a client with this number may blame a copy.
const CLIENT_PID: i32 = -12;
const DIRTY: &str = "trusted.afr.dirty";
/// Data, metadata and entry counters, big-endian: one entry operation is open.
const ENTRY_DIRTY: [u8; 12] = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1];
/// Set on the root and removed again, for the sake of the change alone.
const TRANSIENT: &str = "trusted.glusterd.new-copy";

pub const NOT_BLAMED: &str = "The other copies cannot be told that the new brick lacks their files. A copy of each set has to run, and \
                          this node has to be able to mount the volume.";

impl LocalNode {
    pub(super) async fn mark_empty(&self, paths: &[String]) -> Result<(), Refusal> {
        for path in paths {
            let marked = async {
                self.host.set_xattr(path, DIRTY, &ENTRY_DIRTY).await?;
                self.host.flush_folder(path).await
            };
            marked.await.map_err(|error| {
                let why = crate::host::reason(&error);
                Refusal::staged(format!("Failed to set {DIRTY} on brick {path}, reason: {why}"))
            })?;
        }
        Ok(())
    }

    pub(super) async fn blame_empty(&self, asked: &BlameEmpty) -> Result<(), Refusal> {
        let (dirs, what) = (self.host.dirs(), command_of(asked));
        let folder = format!("{}/coordination", dirs.work);
        let path = format!("{folder}/{what}-{}.vol", Uuid::new_v4());
        let written = async {
            self.host.make_dirs(&folder).await?;
            // The volume's password is in it.
            self.host.write_file(&path, 0o600, asked.volfile.as_bytes()).await
        };
        written.await.map_err(unwritable)?;
        let client = Command::new(GLUSTERFS)
            .args(["--volfile", &path, &format!("--client-pid={CLIENT_PID}")])
            // If a killed daemon leaves the mount behind, it does not count as one of a user.
            .args(["--process-name", what])
            .args(["-l", &format!("{}/{}-{what}-mount.log", dirs.log, asked.volume)]);
        // In a task of its own: whoever gives up on the response must not leave a mount behind.
        let (host, asked) = (self.host.clone(), asked.clone());
        let work = in_own_task(async move {
            let done = blame(&host, client, &asked).await;
            let _kept_is_harmless = host.unlink(&path).await;
            done
        });
        work.await.map_err(Refusal::staged)
    }
}

fn command_of(asked: &BlameEmpty) -> &'static str {
    if asked.replaced { "replace-brick" } else { "add-brick" }
}

async fn blame(host: &Arc<dyn Host>, client: Command, asked: &BlameEmpty) -> Result<(), String> {
    let mount = make_mount_folder(host, "/tmp/mnt")
        .await
        .map_err(|error| format!("Creating a directory for a maintenance mount failed: {error}"))?;
    let outcome = match host.run(&client.arg(&mount), MOUNT_BOUND).await {
        Ok(exit) if exit.is_success() => blame_through(host, &mount, asked).await,
        outcome => {
            tracing::error!(?outcome, "the client that marks new bricks did not mount");
            Err("Failed to mount the volume to mark its new bricks.".to_owned())
        }
    };
    unmount(host, &mount).await;
    outcome
}

async fn blame_through(
    host: &Arc<dyn Host>,
    mount: &str,
    asked: &BlameEmpty,
) -> Result<(), String> {
    let name = format!("trusted.{}", command_of(asked));
    for id in &asked.ids {
        let value = format!("0x{}00", hex::encode(id));
        setfattr(host, &["-n", &name, "-v", &value, mount]).await?;
    }
    if asked.has_thin_arbiter && !asked.ids.is_empty() {
        tell_thin_arbiter(host, mount, &asked.volume).await;
    }
    Ok(())
}

/// The blame does not reach a thin arbiter, which takes no attributes either. But clients tell it of each ordinary change that a copy misses.
/// Unless it knows, the empty copy serves alone when the other one is down, and has that one noted as behind at its first change.
///
/// Bricks have to be replaceable without the thin arbiter, so a failure is only logged.
async fn tell_thin_arbiter(host: &Arc<dyn Host>, mount: &str, volume: &str) {
    let told = setfattr(host, &["-n", TRANSIENT, "-v", "1", mount]).await;
    if told.is_err() {
        tracing::warn!(volume, "the thin arbiter may not know that the new brick is empty");
    }
    let _kept_is_harmless = setfattr(host, &["-x", TRANSIENT, mount]).await;
}

/// Another process does it: a thread that waits for the mount would keep the daemon from ending, and its store locked.
async fn setfattr(host: &Arc<dyn Host>, args: &[&str]) -> Result<(), String> {
    let set = Command::new("/usr/bin/setfattr").args(args.iter().copied());
    // `run` waits for a process that it has killed, and this one ends only when the mount is torn away.
    match tokio::time::timeout(BLAME_BOUND, host.run(&set, 2 * BLAME_BOUND)).await {
        Ok(Ok(exit)) if exit.is_success() => Ok(()),
        Ok(Ok(exit)) => {
            tracing::error!(?args, ?exit, "a step of marking new bricks has failed");
            Err(NOT_BLAMED.to_owned())
        }
        Ok(Err(error)) => {
            let why = crate::host::reason(&error);
            Err(format!("Marking the new bricks needs /usr/bin/setfattr: {why}"))
        }
        Err(_) => Err("Marking the new bricks timed out.".to_owned()),
    }
}
