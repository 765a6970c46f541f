//! Quota's crawl over this node's bricks, which makes the marker translator see each file once.
//!
//! It goes on by itself, nobody waits for it. A brick that does not answer is tried again while this daemon runs. The mounts lie in hidden
//! folders, as those of `node_quota`.
//!
//! Facts: glusterd-quota.c:250-480 (v10.3).

use super::node::LocalNode;
use super::node_locks::{GLUSTERFS, MOUNT_BOUND, make_mount_folder, remove_mount_folder, unmount};
use crate::host::{Command, Host};
use crate::model::{Brick, Volume, VolumeName, strip_dash_path};
use crate::store::{Store, VersionedView};
use crate::supervise::{Supervisor, Turns, server_port};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// Processes follow a change within seconds; a crawl without them would count nothing.
const CHANGE_BOUND: Duration = Duration::from_secs(60);
/// Between two looks whether a brick that was not visited runs.
const LOOK_PAUSE: Duration = Duration::from_secs(5);
/// The pause doubles with each visit that fails though the brick runs, up to this.
const LONGEST_PAUSE: Duration = Duration::from_secs(600);
/// Tells translators that this client is quota's crawl (glusterfs.h).
const CRAWL_CLIENT: &str = "-100";

/// Ends the crawl whose number stands in the file. The file outlasts the crawl and boots, so the process has to name it in its environment.
const END: &str = r#"p=$(cat "$0" 2>/dev/null) && [ "$p" -gt 1 ] && grep -qzxF "QUOTA_CRAWL=$0" /proc/$p/environ && kill -9 "$p"; rm -f "$0""#;

/// From inside the mount, which ends with its last user: this shell turned into `find`.
const CRAWL: &str = r#"cd "$0" || { /bin/umount -l "$0"; rmdir "$0" "${0%/*}"; exit 1; }; echo $$ >"$1"; export QUOTA_CRAWL="$1"; /bin/umount -l "$0"; rmdir "$0" "${0%/*}"; shift; exec /usr/bin/find . -exec "$@" {} ';'"#;

impl LocalNode {
    /// Waits for the change it belongs to, then sets off one visit a brick.
    pub(super) fn crawl(&self, volume: Arc<Volume>, enabled: bool) {
        let crawl = QuotaCrawl {
            host: self.host.clone(),
            store: self.store.clone(),
            supervisor: self.supervisor.clone(),
            turns: self.quota_turns.clone(),
            server: self.volfile_server(),
            name: volume.name.clone(),
            enabled,
        };
        let mut progress = self.converger.progress();
        tokio::spawn(async move {
            let (mut views, names) = (crawl.store.subscribe(), [crawl.name.clone()]);
            let ready = async {
                let revision = views
                    .wait_for(|it| crawl.is_wanted(it))
                    .await
                    .map(|it| it.view.revision)
                    .ok()?;
                progress.wait_for(|p| p.reached(revision, &names)).await.ok().map(drop)
            };
            if tokio::time::timeout(CHANGE_BOUND, ready).await.ok().flatten().is_none() {
                tracing::warn!(name = %crawl.name, "the volume's processes are late: its files are visited anyway");
            }
            crawl.visit_all(&volume).await;
        });
    }
}

/// What one `quota enable` or `disable` has left to do here.
struct QuotaCrawl {
    host: Arc<dyn Host>,
    store: Arc<Store>,
    supervisor: Arc<Supervisor>,
    turns: Arc<Turns<String>>,
    server: String,
    name: VolumeName,
    enabled: bool,
}

impl QuotaCrawl {
    fn is_wanted(&self, versioned: &VersionedView) -> bool {
        let volume = versioned.view.volumes.get(&self.name);
        volume.is_none_or(|it| (it.options.flag("features.quota") == Some(true)) == self.enabled)
    }

    /// Until each brick that `asked` has here is being visited, or has left the volume.
    async fn visit_all(&self, asked: &Volume) {
        let (name, me) = (&self.name, self.store.view().me);
        let mut left: Vec<&str> = asked.local_bricks(me).map(|(_, it)| it.path.as_str()).collect();
        for path in left.iter().filter(|path| self.supervisor.brick(name, path).is_none()) {
            tracing::warn!(
                path,
                "quota visits this brick's files once it runs, unless this daemon ends before that"
            );
        }
        let mut pause = LOOK_PAUSE;
        loop {
            let turn = self.turns.take(&self.host.dirs().volume(name)).await;
            for path in std::mem::take(&mut left) {
                let now = self.store.versioned_view();
                // A late clean-up would end the count of a quota that is on again.
                if !self.is_wanted(&now) {
                    return tracing::info!(%name, "quota is not as that command has wanted it: no more files are visited");
                }
                let Some(volume) = now.view.volumes.get(name).filter(|it| it.id == asked.id) else {
                    return;
                };
                let Some((_, brick)) = volume.local_bricks(me).find(|(_, it)| it.path == path)
                else {
                    continue;
                };
                if self.supervisor.brick(name, path).is_none() {
                    left.push(path);
                } else if let Err(error) =
                    crawl_brick(&self.host, &self.server, volume, brick, self.enabled).await
                {
                    tracing::warn!(path, %error, "quota's visit of a brick failed, and is tried again");
                    pause = (pause * 2).min(LONGEST_PAUSE);
                    left.push(path);
                }
            }
            drop(turn);
            if left.is_empty() {
                return;
            }
            tokio::time::sleep(pause).await;
        }
    }
}

async fn crawl_brick(
    host: &Arc<dyn Host>,
    server: &str,
    volume: &Volume,
    brick: &Brick,
    enabled: bool,
) -> io::Result<()> {
    let dirs = host.dirs();
    let stem = strip_dash_path(&brick.path);
    let logs = format!("{}/quota_crawl", dirs.log);
    let pids = |kind: &str| format!("{}/run/quota/{kind}", dirs.volume(&volume.name));
    let (temporary, own) = (dirs.temporary(), if enabled { "enable" } else { "disable" });
    host.make_folder_of_root(&temporary).await?;
    for dir in [&logs, &pids(own)] {
        host.make_dirs(dir).await?;
    }
    // A clean-up that went on would remove `trusted.pgfid` from files that are counted already. Without it a brick that has restarted
    // finds no limit for a file that a client has kept open.
    for kind in ["enable", "disable"] {
        let pid_file = format!("{}/{stem}.pid", pids(kind));
        host.run(&Command::new("/bin/sh").args(["-c", END, &pid_file]), MOUNT_BOUND).await?;
    }
    let mount = make_mount_folder(host, &format!("{temporary}/mnt")).await?;
    let id = format!("client_per_brick/{}.client.{}.{stem}.vol", volume.name, brick.host);
    // A listing with attributes begins the count of an empty root, and counts only files that the brick has met since its start.
    // So the kernel keeps nothing of it, and each file is looked up as well.
    let options: &[&str] = match enabled {
        true => &["--use-readdirp=yes", "--entry-timeout=0", "--attribute-timeout=0"],
        false => &["--use-readdirp=no"],
    };
    let client = Command::new(GLUSTERFS)
        .args(["-s", server, "--volfile-id", &id, "--client-pid", CRAWL_CLIENT])
        .args(options.iter().copied())
        // It reaches one brick alone, and must not count as a mount that lacks the others.
        .args(["--process-name", "quota-crawl"])
        .args(server_port())
        .args(["-l", &format!("{logs}/{stem}.log"), &mount]);
    let exit = host.run(&client, MOUNT_BOUND).await?;
    if !exit.is_success() {
        remove_mount_folder(host, &mount).await;
        return Err(io::Error::other(format!("the client ended with {exit:?}")));
    }
    // The client mounts also without its brick. Another process asks: a thread that waits for a mount would keep the daemon from ending.
    let look = Command::new("/usr/bin/stat").arg(&mount);
    let answer = host.run(&look, MOUNT_BOUND).await;
    if !answer.as_ref().is_ok_and(|exit| exit.is_success()) {
        unmount(host, &mount).await;
        return Err(io::Error::other(format!("the brick does not answer: {answer:?}")));
    }
    let visit: &[&str] = match enabled {
        true => &["/usr/bin/stat"],
        false => &["/usr/bin/setfattr", "-n", "glusterfs.quota-xattr-cleanup", "-v", "1"],
    };
    let pid_file = format!("{}/{stem}.pid", pids(own));
    let find = Command::new("/bin/sh").args(["-c", CRAWL, &mount, &pid_file]);
    host.spawn(&find.args(visit.iter().copied())).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crawls_pid_file_ends_no_other_process() {
        let folder = tempfile::tempdir().unwrap();
        let (pid_file, stranger) = (folder.path().join("pid"), folder.path().join("find"));
        std::os::unix::fs::symlink("/bin/sleep", &stranger).unwrap();
        let is_ended = |crawl_of: &std::path::Path| {
            let mut sleeper = std::process::Command::new(&stranger);
            let mut child = sleeper.arg("60").env("QUOTA_CRAWL", crawl_of).spawn().unwrap();
            // The kernel shows a new program's environment a moment after `spawn` has returned.
            let environment = format!("/proc/{}/environ", child.id());
            while !String::from_utf8_lossy(&std::fs::read(&environment).unwrap())
                .contains("QUOTA_CRAWL=")
            {
                std::thread::sleep(Duration::from_millis(1));
            }
            std::fs::write(&pid_file, child.id().to_string()).unwrap();
            std::process::Command::new("/bin/sh")
                .args(["-c", END])
                .arg(&pid_file)
                .status()
                .unwrap();
            let pid = rustix::process::Pid::from_child(&child);
            rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
            std::os::unix::process::ExitStatusExt::signal(&child.wait().unwrap()) == Some(9)
        };
        assert!(is_ended(&pid_file));
        assert!(!is_ended(&folder.path().join("other")));
    }
}
