//! The machine itself.

use super::brick_dir::{
    BrickReady, MarkBrick, PrepareBrick, StartBrick, VolumeIdCheck, check, check_start,
    check_volume_id, flush_mark, mark_for_good, unmark, write_probe,
};
use super::brick_place::{BrickPlace, place, refuse_snapshot_file_system};
use super::error_text::reason;
use super::event::{EVENTS_PORT, RejectionPace};
use super::files::{self, blocking};
use super::folders_of_root::{make_folder_of_root, renew_folder_of_root};
use super::fs::RealFs;
use super::fs_detail::FsLooks;
use super::proc_files::open_paths;
use super::shortage::{outlast_shortage, outlast_shortage_of, unless_short};
use super::{
    BrickUsage, Command, Contact, Dirs, Exit, FsDetail, HookRun, Host, OperatorEvent, Process,
    ProcessRef, ProcessUsage, Signal, SnapshotDriver, process, process_group,
};
use async_trait::async_trait;
use std::future::ready;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use uuid::Uuid;

#[derive(Debug)]
pub struct RealHost {
    dirs: Dirs,
    env: Vec<(String, String)>,
    rejections: RejectionPace,
    looks: FsLooks,
    /// Whether the daemon listens on IPv6: so do its peers.
    pub has_inet6: bool,
}

impl RealHost {
    pub fn new(dirs: Dirs) -> RealHost {
        let env = dirs.environment();
        RealHost {
            dirs,
            env,
            rejections: RejectionPace::new(Instant::now()),
            looks: FsLooks::default(),
            has_inet6: false,
        }
    }
}

#[async_trait]
impl Host for RealHost {
    fn dirs(&self) -> &Dirs {
        &self.dirs
    }

    async fn check_brick(&self, ask: &PrepareBrick) -> Result<BrickPlace, String> {
        let ask = ask.clone();
        blocking(move || {
            let warning = check(&RealFs, &ask)?;
            let place = place(&ask.path).map_err(|err| {
                let (host, path, why) = (&ask.host, &ask.path, reason(&err));
                format!("Failed to examine brick {host}:{path}. Reason : {why}")
            })?;
            refuse_snapshot_file_system(&ask.path, &place)?;
            Ok(BrickPlace { warning, ..place })
        })
        .await
    }

    async fn mark_brick(&self, ask: &MarkBrick) -> Result<(), String> {
        let ask = ask.clone();
        blocking(move || mark_for_good(&ask)).await
    }

    async fn unmark_brick(&self, path: &str, volume_id: Uuid) -> Result<(), String> {
        let path = path.to_owned();
        blocking(move || unmark(&RealFs, &path, volume_id)).await
    }

    async fn check_brick_start(&self, ask: &StartBrick) -> Result<BrickReady, String> {
        let ask = ask.clone();
        blocking(move || {
            let mark = check_volume_id(&RealFs, &ask.path, ask.volume_id.as_bytes());
            let ready = check_start(&RealFs, &ask)?;
            if mark != VolumeIdCheck::Ours && ready == BrickReady::Yes {
                flush_mark(&ask.path);
            }
            Ok(ready)
        })
        .await
    }

    async fn check_volume_id(&self, path: &str, volume: &[u8; 16]) -> VolumeIdCheck {
        let (path, volume) = (path.to_owned(), *volume);
        blocking(move || check_volume_id(&RealFs, &path, &volume)).await
    }

    async fn real_path(&self, path: &str) -> io::Result<String> {
        let path = path.to_owned();
        blocking(move || files::real_path(&path)).await
    }

    async fn link_of_root(&self, path: &str) -> io::Result<String> {
        files::link_of_root(path).await
    }

    async fn is_directory(&self, path: &str) -> bool {
        tokio::fs::metadata(path).await.is_ok_and(|found| found.is_dir())
    }

    async fn fs_detail(&self, path: &str) -> io::Result<FsDetail> {
        self.looks.at(path).await
    }

    async fn brick_usage(&self, path: &str, to_heal_max: usize) -> io::Result<BrickUsage> {
        let path = path.to_owned();
        blocking(move || super::usage::brick_usage(&path, to_heal_max)).await
    }

    async fn free_pid_file(&self, pid_file: &str) -> io::Result<bool> {
        let path = pid_file.to_owned();
        blocking(move || super::pid_lock::free_pid_file(&path)).await
    }

    async fn process_usage(&self, pid: i32) -> Option<ProcessUsage> {
        blocking(move || super::usage::process_usage(pid)).await
    }

    async fn threads(&self, pid: i32, name: &'static str) -> Option<Vec<i32>> {
        outlast_shortage(move || super::usage::threads(pid, name)).await
    }

    async fn read(&self, path: &str, bytes_max: u64) -> io::Result<Vec<u8>> {
        let path = path.to_owned();
        outlast_shortage(move || unless_short(files::read(&path, bytes_max))).await
    }

    async fn mount_table(&self, path: &'static str) -> io::Result<String> {
        blocking(move || super::mount_table::read_table(path)).await
    }

    async fn read_part(
        &self,
        path: &str,
        offset: u64,
        bytes_max: u64,
    ) -> io::Result<(u64, Vec<u8>)> {
        let path = path.to_owned();
        outlast_shortage(move || unless_short(files::read_part(&path, offset, bytes_max))).await
    }

    async fn write(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
        let (path, bytes) = (path.to_owned(), bytes.to_owned());
        blocking(move || files::replace(&path, &bytes)).await
    }

    async fn write_synced(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
        let (path, bytes) = (path.to_owned(), bytes.to_owned());
        blocking(move || files::replace_synced(&path, &bytes)).await
    }

    async fn list(&self, path: &str) -> io::Result<Vec<String>> {
        let path = path.to_owned();
        outlast_shortage(move || unless_short(files::list(&path))).await
    }

    async fn make_dirs(&self, path: &str) -> io::Result<()> {
        tokio::fs::create_dir_all(path).await
    }

    async fn make_folder_of_root(&self, path: &str) -> io::Result<()> {
        let path = path.to_owned();
        blocking(move || make_folder_of_root(path.as_ref())).await
    }

    async fn renew_folder_of_root(&self, path: &str) -> io::Result<()> {
        let path = path.to_owned();
        blocking(move || renew_folder_of_root(path.as_ref())).await
    }

    async fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        tokio::fs::rename(from, to).await
    }

    async fn unlink(&self, path: &str) -> io::Result<()> {
        match tokio::fs::remove_file(path).await {
            Err(err) if err.kind() == io::ErrorKind::NotFound => Ok(()),
            outcome => outcome,
        }
    }

    async fn run(&self, command: &Command, bound: Duration) -> io::Result<Exit> {
        process::run(command, &self.env, bound).await
    }

    async fn spawn(&self, command: &Command) -> io::Result<()> {
        process::spawn(command, &self.env)
    }

    async fn process_of(&self, pid_file: &str) -> Option<Process> {
        let pid_file = pid_file.to_owned();
        outlast_shortage(move || process::look_by_pid_file(&pid_file)).await
    }

    async fn signal(&self, target: &ProcessRef, signal: Signal) -> io::Result<bool> {
        outlast_shortage_of(|| ready(unless_short(process::signal(target, signal)))).await
    }

    async fn exited(&self, target: &ProcessRef, bound: Option<Duration>) -> bool {
        process::exited(target, bound).await
    }

    async fn signal_group(&self, group: &ProcessRef, signal: Signal) -> io::Result<bool> {
        let group = group.clone();
        outlast_shortage(move || unless_short(process_group::signal(&group, signal))).await
    }

    async fn group_ended(&self, group: &ProcessRef, bound: Duration) -> bool {
        process_group::ended(group, bound).await
    }

    async fn processes_named(&self, program: &'static str) -> Vec<Process> {
        super::lost_pid_files::find_processes(program, &self.dirs().work).await
    }

    async fn holds_open(&self, pid: i32, path: &str) -> bool {
        let path = path.to_owned();
        outlast_shortage(move || Ok(open_paths(pid)?.any(|it| it.as_os_str() == &*path))).await
    }

    async fn open_brick(&self, pid: i32, pid_file: &str) -> Option<String> {
        let pid_file = pid_file.to_owned();
        outlast_shortage(move || super::open_files::open_brick(pid, &pid_file)).await
    }

    async fn open_file(&self, pid: i32, brick: &str) -> Option<String> {
        let brick = brick.to_owned();
        outlast_shortage(move || super::open_files::open_file(pid, &brick)).await
    }

    async fn loaded_files(&self, pid: i32) -> super::LoadedFiles {
        outlast_shortage(move || super::loaded_files::loaded_files(pid)).await
    }

    async fn client_mounts(&self) -> Vec<super::ClientMount> {
        outlast_shortage(super::client_mounts::client_mounts).await
    }

    fn has_pid(&self, pid: i32) -> bool {
        process::has_pid(pid)
    }

    fn port_is_free(&self, port: u16) -> bool {
        super::port_reservation::is_free(port)
    }

    fn random(&self) -> u64 {
        uuid::Uuid::new_v4().as_u64_pair().0
    }

    fn unix_time_s(&self) -> u64 {
        SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
    }

    async fn is_local(&self, host: &str) -> io::Result<bool> {
        super::address::is_local(host).await
    }

    async fn contact(&self, host: &str, port: u16) -> Contact {
        super::address::contact(host, port, self.has_inet6).await
    }

    async fn addresses(&self, host: &str) -> io::Result<Vec<std::net::IpAddr>> {
        super::address::addresses(host).await
    }

    async fn last_addresses(&self, host: &str) -> io::Result<Vec<std::net::IpAddr>> {
        super::address::last_addresses(host).await
    }

    fn own_addresses(&self) -> io::Result<Vec<std::net::IpAddr>> {
        super::address::reachable()
    }

    async fn address_towards(&self, target: std::net::IpAddr) -> io::Result<std::net::IpAddr> {
        super::address::towards(target).await
    }

    async fn name_of(&self, address: std::net::IpAddr) -> Option<String> {
        super::address::name_of(address, &self.env).await
    }

    async fn run_hooks(&self, run: &HookRun) {
        super::hooks::run_scripts(self.dirs.hooks(run.event, run.phase.text()), run, &self.env)
            .await;
    }

    fn tell_operators(&self, event: &OperatorEvent) {
        if !self.rejections.admits(event, Instant::now()) {
            return tracing::debug!(?event, "operators have heard of many of these");
        }
        if let Err(error) = event.send(self.unix_time_s(), EVENTS_PORT) {
            tracing::debug!(%error, ?event, "an event is not sent");
        }
    }

    async fn unmount_lazily(&self, path: &str) -> io::Result<()> {
        let path = path.to_owned();
        blocking(move || files::unmount_lazily(&path)).await
    }

    async fn check_dir(&self, path: &str) -> io::Result<()> {
        tokio::fs::read_dir(path).await.map(drop)
    }

    async fn probe_disk(&self, path: &str) {
        if let Err(error) = self.run(&write_probe(path), Duration::MAX).await {
            tracing::warn!(path, %error, "a brick's disk is taken to answer, since dd cannot be run");
        }
    }

    async fn folder_identity(&self, path: &str) -> io::Result<String> {
        let path = path.to_owned();
        blocking(move || files::identity(&path)).await
    }

    async fn lstat_dir(&self, path: &str) -> io::Result<()> {
        files::lstat_dir(path).await
    }

    async fn is_same_folder(&self, one: &str, other: &str) -> io::Result<bool> {
        files::is_same_folder(one, other).await
    }

    async fn overwrite(&self, path: &str, bytes: &[u8], mode: u32) -> io::Result<()> {
        let (path, bytes) = (path.to_owned(), bytes.to_owned());
        blocking(move || files::overwrite(&path, &bytes, mode)).await
    }

    async fn make_temp_dir(&self, prefix: &str) -> io::Result<String> {
        let template = format!("{prefix}XXXXXX");
        blocking(move || Ok(nix::unistd::mkdtemp(template.as_str())?.display().to_string())).await
    }

    async fn remove_empty_dir(&self, path: &str) -> io::Result<()> {
        tokio::fs::remove_dir(path).await
    }

    async fn output(
        &self,
        command: &Command,
        bound: Duration,
        bytes_max: u64,
    ) -> io::Result<(Exit, Vec<u8>)> {
        process::run_and_read(command, &self.env, bound, bytes_max).await
    }

    async fn read_secret(&self, path: &str, bytes_max: u64) -> io::Result<(bool, Vec<u8>)> {
        let path = path.to_owned();
        let read = blocking(move || files::read_regular(&path, bytes_max)).await;
        read.map(|(about, bytes)| (files::is_roots_alone(&about), bytes))
    }

    async fn read_file(&self, path: &str, bytes_max: u64) -> io::Result<(u32, Vec<u8>)> {
        let path = path.to_owned();
        blocking(move || files::read_with_mode(&path, bytes_max)).await
    }

    async fn write_file(&self, path: &str, mode: u32, bytes: &[u8]) -> io::Result<()> {
        let (path, bytes) = (path.to_owned(), bytes.to_owned());
        blocking(move || files::write_with_mode(&path, mode, &bytes)).await
    }

    async fn remove_tree(&self, path: &str) -> io::Result<()> {
        let path = path.to_owned();
        blocking(move || files::remove_tree(&path)).await
    }

    async fn xattr(&self, path: &str, name: &str) -> io::Result<Vec<u8>> {
        let (path, name) = (path.to_owned(), name.to_owned());
        blocking(move || files::xattr(&path, &name)).await
    }

    async fn set_xattr(&self, path: &str, name: &str, value: &[u8]) -> io::Result<()> {
        let (path, name, value) = (path.to_owned(), name.to_owned(), value.to_owned());
        let flags = rustix::fs::XattrFlags::empty();
        blocking(move || Ok(rustix::fs::lsetxattr(path, name, &value, flags)?)).await
    }

    async fn remove_xattr(&self, path: &str, name: &str) -> io::Result<()> {
        let (path, name) = (path.to_owned(), name.to_owned());
        blocking(move || Ok(rustix::fs::lremovexattr(path, name)?)).await
    }

    fn snapshot_drivers(&self) -> Vec<Arc<dyn SnapshotDriver>> {
        super::snapshot::drivers()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::test_children::{await_closed, write_script};
    use crate::host::{HookQueue, Phase};

    fn host_in(dir: &std::path::Path) -> RealHost {
        let root = dir.to_str().unwrap();
        let sub = |name: &str| format!("{root}/{name}");
        RealHost::new(Dirs { work: sub("lib"), run: sub("run"), log: sub("log") })
    }

    #[tokio::test]
    async fn hooks_run_in_order_with_arguments_and_environment() {
        let dir = tempfile::tempdir().unwrap();
        let host = host_in(dir.path());
        let folder = host.dirs().hooks("stop", "post");
        std::fs::create_dir_all(&folder).unwrap();
        let out = dir.path().join("out");
        let script = |name: &str, mode: u32, exit: i32| {
            let path = format!("{folder}/{name}");
            let out = out.display();
            let text =
                format!("#!/bin/sh\necho {name} $* $GLUSTERD_WORKDIR $PWD >> {out}\nexit {exit}\n");
            write_script(path.as_ref(), mode, &text);
        };
        script("S20b", 0o755, 0);
        script("S10a", 0o755, 1);
        script("S15x", 0o644, 0);
        script("K05", 0o755, 0);
        let work = host.dirs().work.clone();
        let queue = HookQueue::start(Arc::new(host));
        let args = ["--volname=v", "--last=yes"].map(str::to_owned).to_vec();
        queue.push(HookRun { event: "stop", phase: Phase::Post, args });
        let want =
            format!("S10a --volname=v --last=yes {work} /\nS20b --volname=v --last=yes {work} /\n");
        for _ in 0..1000 {
            tokio::time::sleep(Duration::from_millis(20)).await;
            if std::fs::read_to_string(&out).is_ok_and(|text| text == want) {
                return;
            }
        }
        panic!("{:?}", std::fs::read_to_string(&out));
    }

    #[tokio::test]
    async fn files() {
        let dir = tempfile::tempdir().unwrap();
        let host = host_in(dir.path());
        let path = format!("{}/f", dir.path().display());
        host.write(&path, b"abc").await.unwrap();
        assert_eq!(host.read(&path, 3).await.unwrap(), b"abc");
        assert!(host.read(&path, 2).await.is_err());
        host.unlink(&path).await.unwrap();
        host.unlink(&path).await.unwrap();
        assert!(host.read(&path, 2).await.is_err());
    }

    #[test]
    fn a_port_in_use_is_not_free() {
        let host = RealHost::new(Dirs::default());
        let taken = std::net::TcpListener::bind("0.0.0.0:0").unwrap();
        let port = taken.local_addr().unwrap().port();
        assert!(!host.port_is_free(port));
        let client = std::net::TcpStream::connect(("127.0.0.1", port)).unwrap();
        let (connection, _) = taken.accept().unwrap();
        // The end that closes first waits for late packets.
        drop((connection, client));
        drop(taken);
        await_closed("the port of a connection that has ended", || host.port_is_free(port));
    }

    /// Only root may set trusted attributes, and not on every file system.
    #[tokio::test]
    async fn a_directory_becomes_a_brick_or_says_why_not() {
        let dir = tempfile::tempdir().unwrap();
        let path = format!("{}/b", dir.path().display());
        let ask = PrepareBrick {
            volume: "v".into(),
            host: "h".into(),
            path: path.clone(),
            force: true,
            ignore_partition: false,
            refuses_root_device: false,
            by_mount_table: false,
        };
        let host = host_in(dir.path());
        let volume_id = Uuid::from_u128(5);
        match host.check_brick(&ask).await {
            Ok(place) => {
                let (host_name, path) = (ask.host.clone(), path.clone());
                let mark = MarkBrick { volume_id, host: host_name, path, force: false };
                host.mark_brick(&mark).await.unwrap();
                let path = mark.path;
                assert_eq!(place.real_path, path);
                assert!(path.ends_with(&place.mount_dir));
                let ours = host.check_volume_id(&path, volume_id.as_bytes()).await;
                assert_eq!(ours, VolumeIdCheck::Ours);
            }
            Err(text) => {
                assert!(text.contains("Glusterfs is not supported on brick"), "{text}");
                assert!(!std::path::Path::new(&path).exists());
            }
        }
    }
}
