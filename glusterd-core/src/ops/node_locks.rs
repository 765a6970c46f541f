//! `volume clear-locks` on this node: a short-lived mount, one attribute read, and no trace left.
//!
//! The locks translator does the work when the attribute is read. Self-heal is off in the mount, or
//! it would queue behind the very locks that are to go.
//!
//! Facts: glusterd-volume-ops.c:2606-2990; xlators/features/locks/src/clear.h (v10.3).

use super::node::LocalNode;
use super::request::ClearLocks;
use crate::host::{Command, Host};
use crate::model::{Refusal, Volume, errno};
use crate::volgen::{Spec, Wire, file_name};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

pub(super) const GLUSTERFS: &str = "/usr/sbin/glusterfs";
/// The client ends when it is connected, or has given up.
pub(super) const MOUNT_BOUND: Duration = Duration::from_secs(45);
/// Past this the mount is torn away under the call.
const CLEAR_BOUND: Duration = Duration::from_secs(30);
const UNMOUNT_BOUND: Duration = Duration::from_secs(10);

const BROKEN_OFF: &str = "Clearing locks was broken off";

const NO_SELF_HEAL: [&str; 3] = [
    "*replicate*.data-self-heal=off",
    "*replicate*.metadata-self-heal=off",
    "*replicate*.entry-self-heal=off",
];

/// The attribute whose reading clears locks.
fn attribute(lock_type: &str, kind: &str, opts: &str) -> String {
    let opts = if opts.is_empty() { String::new() } else { format!(".{opts}") };
    format!("glusterfs.clrlk.t{lock_type}.k{kind}{opts}")
}

impl LocalNode {
    pub(super) async fn clear_locks(&self, asked: &ClearLocks) -> Result<String, Refusal> {
        let ClearLocks { volume, path, kind, lock_type, opts } = asked;
        let view = self.store.view();
        let unknown = || Refusal::staged(format!("Volume {volume} doesn't exist."));
        let volume = view.volume(volume).ok_or_else(unknown)?;
        let portless = || Refusal::staged("Couldn't get port numbers of local bricks");
        let command = self.locks_client(volume).ok_or_else(portless)?;
        // In a task of its own: whoever gives up on the response must not leave a mount behind.
        let (host, prefix) = (self.host.clone(), format!("/tmp/{}.", volume.name));
        let (path, attribute) = (path.clone(), attribute(lock_type, kind, opts));
        let (has_caller, _caller) = oneshot::channel();
        let work = tokio::spawn(async move {
            clear(&host, command, &prefix, (&path, &attribute), has_caller).await
        });
        work.await.unwrap_or_else(|_| Err(Refusal::staged(BROKEN_OFF)))
    }

    /// The client without its mount point; `None` if a local brick has no port.
    fn locks_client(&self, volume: &Volume) -> Option<Command> {
        let dirs = self.host.dirs();
        let trusted = Spec::Client { trusted: true, wire: Wire::of(volume.transport)[0] };
        let file = file_name(volume, trusted);
        let mut command = Command::new(GLUSTERFS)
            .args(["-f".to_owned(), format!("{}/{file}", dirs.volume_files(volume))])
            // If a killed daemon leaves the mount behind, it does not count as one of a user.
            .args(["--process-name", "clear-locks"])
            .args(["-l".to_owned(), format!("{}/{}-clearlocks-mnt.log", dirs.log, volume.name)]);
        if volume.options.flag("config.memory-accounting") == Some(true) {
            command = command.arg("--mem-accounting");
        }
        for (_, brick) in volume.local_bricks(self.me()) {
            let port = self.supervisor.brick(&volume.name, &brick.path)?.port;
            command = command.xlator_options([format!("{}.remote-port={port}", brick.id)]);
        }
        Some(command.xlator_options(NO_SELF_HEAL))
    }
}

/// `has_caller` is closed once the command has failed. Nothing is cleared then, since the locks may have other holders by now.
async fn clear(
    host: &Arc<dyn Host>,
    client: Command,
    prefix: &str,
    (path, attribute): (&str, &str),
    has_caller: oneshot::Sender<()>,
) -> Result<String, Refusal> {
    let made = make_mount_folder(host, prefix).await;
    let mount = made.map_err(|error| {
        tracing::warn!(%error, prefix, "no folder for a mount");
        Refusal::staged("Creating mount directory for clear-locks failed.")
    })?;
    let mounted = host.run(&client.arg(&mount), MOUNT_BOUND).await;
    let cleared = match mounted {
        _ if has_caller.is_closed() => Err(Refusal::staged(BROKEN_OFF)),
        Ok(exit) if exit.is_success() => read_attribute(host, &mount, path, attribute).await,
        outcome => {
            tracing::warn!(?outcome, "the client that clears locks did not mount");
            Err(Refusal::staged("Failed to mount clear-locks maintenance client."))
        }
    };
    unmount(host, &mount).await;
    cleared
}

async fn read_attribute(
    host: &Arc<dyn Host>,
    mount: &str,
    path: &str,
    attribute: &str,
) -> Result<String, Refusal> {
    let path = format!("{mount}/{path}");
    let failed = |reason: &str| {
        Refusal::staged(format!("clear-locks getxattr command failed. Reason: {reason}"))
    };
    match tokio::time::timeout(CLEAR_BOUND, host.xattr(&path, attribute)).await {
        Err(_) => Err(failed("Connection timed out").with_errno(errno::OUTCOME_UNKNOWN)),
        Ok(Err(error)) => Err(failed(&crate::host::reason(&error))),
        Ok(Ok(bytes)) => {
            let text = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
            Ok(String::from_utf8_lossy(text).into_owned())
        }
    }
}

/// By force first: that also frees a call that hangs in there.
pub(super) async fn unmount(host: &Arc<dyn Host>, mount: &str) {
    let command = Command::new("/bin/umount").args(["-f", mount]);
    match host.run(&command, UNMOUNT_BOUND).await {
        Ok(exit) if exit.is_success() => {}
        outcome => {
            tracing::debug!(?outcome, mount, "not unmounted");
            let _not_mounted_is_fine = host.unmount_lazily(mount).await;
        }
    }
    remove_mount_folder(host, mount).await;
}

/// A folder for a mount that is none of other users' business: it lies in one that they cannot enter, which a mount on
/// the folder itself would cover.
pub(super) async fn make_mount_folder(host: &Arc<dyn Host>, prefix: &str) -> io::Result<String> {
    let around = host.make_temp_dir(prefix).await?;
    host.make_temp_dir(&format!("{around}/")).await
}

pub(super) async fn remove_mount_folder(host: &Arc<dyn Host>, mount: &str) {
    let around = mount.rsplit_once('/').map_or(mount, |(around, _)| around);
    for folder in [mount, around] {
        if let Err(error) = host.remove_empty_dir(folder).await {
            tracing::warn!(%error, folder, "the folder of a maintenance mount stays");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::{Dirs, RealHost};
    use std::os::unix::fs::PermissionsExt;

    #[tokio::test]
    async fn other_users_do_not_get_to_a_maintenance_mount() {
        let dir = tempfile::tempdir().unwrap();
        let host: Arc<dyn Host> = Arc::new(RealHost::new(Dirs::default()));
        let prefix = format!("{}/v.", dir.path().display());
        let mount = make_mount_folder(&host, &prefix).await.unwrap();
        // As the root of a volume, which covers the folder's own mode.
        std::fs::set_permissions(&mount, PermissionsExt::from_mode(0o755)).unwrap();
        let around = std::path::Path::new(&mount).parent().unwrap();
        assert_ne!(around, dir.path());
        assert_eq!(around.metadata().unwrap().permissions().mode() & 0o777, 0o700);
        remove_mount_folder(&host, &mount).await;
        assert_eq!(dir.path().read_dir().unwrap().count(), 0);
    }

    #[test]
    fn attributes() {
        assert_eq!(attribute("posix", "all", ""), "glusterfs.clrlk.tposix.kall");
        assert_eq!(
            attribute("inode", "granted", "0,0-10"),
            "glusterfs.clrlk.tinode.kgranted.0,0-10"
        );
    }
}
