//! Quota's crawl over this node's bricks, which makes the marker translator see each file once.
//!
//! It goes on by itself, nobody waits for it. A brick whose files have yet to be counted has a note in the volume's folder, which only a
//! crawl that came through removes; so a count is begun anew after the end of its brick, daemon or machine. The clean-up after `disable`
//! is started once. The mounts lie in hidden folders, as those of `node_quota`.
//!
//! Facts: glusterd-quota.c:250-480 (v10.3).

use super::converge::Converger;
use super::node::LocalNode;
use super::node_locks::{GLUSTERFS, MOUNT_BOUND, make_mount_folder, remove_mount_folder, unmount};
use crate::host::{Command, Host};
use crate::model::{Brick, Volume, VolumeName, hashed_if_long, server_port, strip_dash_path};
use crate::store::{Store, View};
use crate::supervise::{Supervisor, Turns};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// Processes follow a change within seconds; a crawl without them would count nothing.
const CHANGE_BOUND: Duration = Duration::from_secs(60);
/// A brick that has run on without its daemon asks for its volfile within this time after the daemon's start.
const RECONNECT_TIME: Duration = Duration::from_secs(10);
/// Between two looks at a brick that is down, or at a crawl that runs.
const LOOK_PAUSE: Duration = Duration::from_secs(5);
/// The pause doubles with each crawl that fails or has to be repeated, up to this.
const LONGEST_PAUSE: Duration = Duration::from_secs(600);
/// Between two looks whether a crawl has written its pid file.
const PID_PAUSE: Duration = Duration::from_millis(20);
const PID_BYTES_MAX: u64 = 32;
/// Leaves room for the ending of a file that is being written.
const NAME_BYTES_MAX: usize = 240;
/// Tells translators that this client is quota's crawl (glusterfs.h).
const CRAWL_CLIENT: &str = "-100";

/// Succeeds if the crawl runs whose number stands in the file. The file outlasts the crawl and boots, so the process has to name it in its
/// environment.
const RUNS: &str = r#"p=$(cat "$0" 2>/dev/null) && [ "$p" -gt 1 ] && grep -qzxF "QUOTA_CRAWL=$0" /proc/$p/environ"#;
/// Follows [`RUNS`]. A crawl leads its process group.
const END: &str = r#"&& kill -9 "-$p"; rm -f "$0""#;

/// Runs `find` from inside the mount, which ends with its last user. Arguments: the mount, the brick's pid file, the note, the program for
/// each file. `find` can take a brick that has gone for empty folders, so the note goes only if no look has missed the brick, if that has not
/// been started since, and if it answers.
const CRAWL: &str = r#"cd "$0"; failed=$?; /bin/umount -l "$0"; rmdir "$0" "${0%/*}"; [ $failed = 0 ] && echo $$ >"$QUOTA_CRAWL" || exit
export LC_ALL=C; brick=$1 note=$2; shift 2; started=$(stat -c '%i %y' "$brick")
missed=$({ /usr/bin/find . -exec "$@" {} ';' >/dev/null; [ $? -le 1 ] || echo is not connected; } 2>&1 | grep -c 'is not connected$')
[ "$missed" = 0 ] && stat -f . && [ "$(stat -c '%i %y' "$brick")" = "$started" ] && rm -f "$note""#;

/// Whether the bricks have to count the files that they had `before`.
fn begins_count(before: &Volume, now: &Volume) -> bool {
    let is_new = |key| now.options.is_on(key) && !before.options.is_on(key);
    let is_enabled = match now.restored_from_snap != before.restored_from_snap {
        // The bricks of a snapshot bring their counts with them. A node that was down, or has missed a start too, may have missed an `enable`.
        true => now.quota_version > before.quota_version || now.start_epoch != before.start_epoch,
        false => {
            now.quota_version != before.quota_version
                || is_new("features.quota")
                || is_new("features.inode-quota")
        }
    };
    now.id == before.id && now.options.is_on("features.quota") && is_enabled
}

/// Counts files wherever quota is enabled, also if this node was away then, and takes up the counts that an earlier run has left.
/// `files`: what this node's files have said at its start.
pub async fn count_quotas(local: Arc<LocalNode>, files: Arc<View>) {
    let reconnected = Instant::now() + RECONNECT_TIME;
    for volume in files.volumes.values().filter(|it| it.options.is_on("features.quota")) {
        tokio::spawn(local.quota_crawl(volume, true).count(reconnected));
    }
    let (mut views, mut known) = (local.store.subscribe(), files.volumes.clone());
    loop {
        let view = views.borrow_and_update().view.clone();
        let view = local.converger.with_kept(&view);
        for (name, now) in view.volumes.iter() {
            if known.get(name).is_some_and(|before| begins_count(before, now)) {
                // Bricks that this daemon has not started itself may not know of quota yet.
                let had_bricks = files.volumes.get(name).is_some_and(|it| it.is_started());
                let begin = if had_bricks { reconnected } else { Instant::now() };
                let crawl = local.quota_crawl(now, true);
                tokio::spawn(async move {
                    crawl.note_bricks().await;
                    crawl.count(begin).await;
                });
            }
        }
        known = view.volumes.clone();
        if views.changed().await.is_err() {
            return;
        }
    }
}

impl LocalNode {
    /// Removes quota's attributes from the files here, once the view has quota off.
    pub(super) fn clean_up_quota(&self, volume: &Arc<Volume>) {
        tokio::spawn(self.quota_crawl(volume, false).clean_up());
    }

    fn quota_crawl(&self, volume: &Arc<Volume>, enabled: bool) -> QuotaCrawl {
        QuotaCrawl {
            host: self.host.clone(),
            store: self.store.clone(),
            supervisor: self.supervisor.clone(),
            turns: self.quota_turns.clone(),
            converger: self.converger.clone(),
            server: self.volfile_server(),
            asked: volume.clone(),
            enabled,
        }
    }
}

/// What one `quota enable` or `disable` has left to do here.
struct QuotaCrawl {
    host: Arc<dyn Host>,
    store: Arc<Store>,
    supervisor: Arc<Supervisor>,
    turns: Arc<Turns<String>>,
    converger: Arc<Converger>,
    server: String,
    /// The volume at that time.
    asked: Arc<Volume>,
    enabled: bool,
}

impl QuotaCrawl {
    fn is_wanted(&self, view: &View) -> bool {
        let volume = view.volumes.get(&self.asked.name);
        volume.is_none_or(|it| it.options.is_on("features.quota") == self.enabled)
    }

    /// Volume and brick as they are now, unless the brick has left or quota has been switched again. Its host may have another name.
    fn current(&self, brick: &Brick) -> Option<(Arc<Volume>, Brick)> {
        let view = self.converger.with_kept(&self.store.view());
        let volume = view.volumes.get(&self.asked.name).filter(|it| it.id == self.asked.id)?;
        let (_, brick) = volume.local_bricks(view.me).find(|(_, it)| it.path == brick.path)?;
        self.is_wanted(&view).then(|| (volume.clone(), brick.clone()))
    }

    fn bricks(&self) -> impl Iterator<Item = &Brick> {
        self.asked.local_bricks(self.store.view().me).map(|(_, brick)| brick)
    }

    async fn take_turn(&self) -> impl Sized {
        self.turns.take(&self.host.dirs().volume(&self.asked.name)).await
    }

    async fn note_bricks(&self) {
        for brick in self.bricks() {
            let mut pause = LOOK_PAUSE;
            while self.current(brick).is_some()
                && let Err(error) = self.note(brick).await
            {
                tracing::error!(path = brick.path, %error, "quota's count of a brick cannot begin, and is tried again");
                sleep(pause).await;
                pause = (pause * 2).min(LONGEST_PAUSE);
            }
        }
    }

    /// An earlier crawl is ended first, since it would remove the note.
    async fn note(&self, brick: &Brick) -> io::Result<()> {
        let (_turn, host, name) = (self.take_turn().await, &*self.host, &self.asked.name);
        end_crawls(host, name, brick).await?;
        host.make_dirs(&folder(host, name, UNCOUNTED)).await?;
        host.write_synced(&note_of(host, name, brick), b"").await
    }

    /// Until no brick has a note. Two of these for one volume take turns, and see each other's crawls.
    async fn count(self, begin: Instant) {
        sleep_until(begin).await;
        let (mut pause, mut begun) = (LOOK_PAUSE, BTreeSet::new());
        loop {
            let (mut is_over, mut has_failed) = (true, false);
            for brick in self.bricks() {
                let visit = self.visit(brick).await;
                is_over &= visit == Visit::NotWanted;
                has_failed |=
                    visit == Visit::Failed || visit == Visit::Begun && !begun.insert(&brick.path);
            }
            if is_over {
                return;
            }
            if has_failed {
                pause = (pause * 2).min(LONGEST_PAUSE);
            }
            sleep(if has_failed { pause } else { LOOK_PAUSE }).await;
        }
    }

    /// Until each brick is being visited.
    async fn clean_up(self) {
        let mut views = self.store.subscribe();
        let _late_at_worst =
            timeout(CHANGE_BOUND, views.wait_for(|it| self.is_wanted(&it.view))).await.is_ok();
        let (mut left, mut pause) = (Vec::from_iter(self.bricks()), LOOK_PAUSE);
        loop {
            for brick in std::mem::take(&mut left) {
                match self.visit(brick).await {
                    Visit::NotWanted | Visit::Begun => continue,
                    Visit::Failed => pause = (pause * 2).min(LONGEST_PAUSE),
                    Visit::Waits => {}
                }
                left.push(brick);
            }
            if left.is_empty() {
                return;
            }
            sleep(pause).await;
        }
    }

    /// Whether the volume's processes have followed the view in time.
    async fn await_processes(&self) -> bool {
        let (revision, names) = (self.store.view().revision, [self.asked.name.clone()]);
        let mut progress = self.converger.progress();
        let has_followed =
            timeout(CHANGE_BOUND, progress.wait_for(|it| it.reached(revision, &names)))
                .await
                .is_ok();
        if !has_followed {
            tracing::warn!(name = %self.asked.name, "quota's crawl waits for the volume's processes");
        }
        has_followed
    }

    async fn visit(&self, brick: &Brick) -> Visit {
        let (host, name, path) = (&self.host, &self.asked.name, &brick.path);
        let is_counted = async || {
            let is_missing = |error: io::Error| error.kind() == io::ErrorKind::NotFound;
            self.enabled
                && host.read(&note_of(&**host, name, brick), 0).await.is_err_and(is_missing)
        };
        if is_counted().await {
            return Visit::NotWanted;
        }
        if !self.await_processes().await {
            return Visit::Waits;
        }
        let _turn = self.take_turn().await;
        // A late clean-up would end the count of a quota that is on again.
        let Some((volume, brick)) = &self.current(brick) else { return Visit::NotWanted };
        let is_down = self.supervisor.brick(name, path).is_none();
        // The note is read once more, since a crawl may have come through in the meantime.
        if is_down || self.enabled && is_counting(&**host, name, brick).await || is_counted().await
        {
            return Visit::Waits;
        }
        match crawl_brick(host, &self.server, volume, brick, self.enabled).await {
            Ok(()) => {
                tracing::info!(path, self.enabled, "quota visits the files of a brick");
                Visit::Begun
            }
            Err(error) => {
                tracing::warn!(path, %error, "quota's visit of a brick failed, and is tried again");
                Visit::Failed
            }
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Visit {
    /// The brick is counted or has left the volume, or quota has been switched again.
    NotWanted,
    /// The brick is down or late, or its crawl runs.
    Waits,
    Begun,
    Failed,
}

/// Folders for pid files, as stock's, and for notes.
const ENABLE: &str = "enable";
const DISABLE: &str = "disable";
const UNCOUNTED: &str = "uncounted";

fn folder(host: &dyn Host, volume: &VolumeName, kind: &str) -> String {
    format!("{}/run/quota/{kind}", host.dirs().volume(volume))
}

fn pid_file_of(host: &dyn Host, volume: &VolumeName, kind: &str, brick: &Brick) -> String {
    format!("{}/{}.pid", folder(host, volume, kind), strip_dash_path(&brick.path))
}

fn note_of(host: &dyn Host, volume: &VolumeName, brick: &Brick) -> String {
    let name = hashed_if_long(&strip_dash_path(&brick.path), NAME_BYTES_MAX);
    format!("{}/{name}", folder(host, volume, UNCOUNTED))
}

/// Also where that is not known: a crawl that is begun anew at each look would never end.
async fn is_counting(host: &dyn Host, volume: &VolumeName, brick: &Brick) -> bool {
    let look =
        Command::new("/bin/sh").args(["-c", RUNS, &pid_file_of(host, volume, ENABLE, brick)]);
    !host.run(&look, MOUNT_BOUND).await.is_ok_and(|exit| !exit.is_success())
}

/// A clean-up that went on would remove `trusted.pgfid` from files that are counted already. Without it a brick that has restarted
/// finds no limit for a file that a client has kept open.
async fn end_crawls(host: &dyn Host, volume: &VolumeName, brick: &Brick) -> io::Result<()> {
    for kind in [ENABLE, DISABLE] {
        let end =
            ["-c".to_owned(), format!("{RUNS} {END}"), pid_file_of(host, volume, kind, brick)];
        host.run(&Command::new("/bin/sh").args(end), MOUNT_BOUND).await?;
    }
    Ok(())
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
    let (temporary, own) = (dirs.temporary(), if enabled { ENABLE } else { DISABLE });
    host.make_folder_of_root(&temporary).await?;
    for dir in [&logs, &folder(&**host, &volume.name, own)] {
        host.make_dirs(dir).await?;
    }
    end_crawls(&**host, &volume.name, brick).await?;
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
    let pid_file = pid_file_of(&**host, &volume.name, own, brick);
    let named = format!("QUOTA_CRAWL={pid_file}");
    let note = if enabled { note_of(&**host, &volume.name, brick) } else { String::new() };
    let find = Command::new("/usr/bin/env").args([&named, "/bin/sh", "-c", CRAWL, &mount]);
    let find = find.args([dirs.brick_pid_file(volume, brick), note]);
    host.spawn(&find.args(visit.iter().copied())).await?;
    // Whoever has the next turn knows the crawl by that file.
    let named = async {
        while host.text_of(&pid_file, PID_BYTES_MAX).await.is_empty() {
            sleep(PID_PAUSE).await;
        }
    };
    timeout(MOUNT_BOUND, named)
        .await
        .map_err(|_| io::Error::other(format!("{pid_file} was not written")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node that was off sees all commands as one change, after which the version of quota may be the one that it knows.
    #[test]
    fn files_are_counted_if_quota_may_have_been_enabled_since_a_restore() {
        let mut before = crate::supervise::sample::volume("v", &["/b"]);
        before.options.set("features.quota", "on");
        let restored = Volume { restored_from_snap: uuid::Uuid::from_u128(5), ..before.clone() };
        assert!(!begins_count(&before, &restored), "the snapshot has its counts");
        let started = Volume { start_epoch: before.start_epoch + 1, ..restored.clone() };
        assert!(!begins_count(&restored, &started));
        assert!(begins_count(&before, &started));
    }

    #[test]
    fn a_crawls_pid_file_ends_no_other_process() {
        let folder = tempfile::tempdir().unwrap();
        let (pid_file, stranger) = (folder.path().join("pid"), folder.path().join("find"));
        std::os::unix::fs::symlink("/bin/sleep", &stranger).unwrap();
        let is_ended = |crawl_of: &std::path::Path| {
            let mut sleeper = std::process::Command::new(&stranger);
            std::os::unix::process::CommandExt::process_group(&mut sleeper, 0);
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
                .args(["-c", &format!("{RUNS} {END}")])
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
