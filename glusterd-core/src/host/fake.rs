//! A machine in memory: directories, files, processes and ports that obey, or fail as told.
//!
//! For tests of everything above this module. Nothing here may look at the real machine; chance
//! comes from the seed alone.

mod brick_files;
mod faults;
mod launched;
mod made_up;
mod mem_fs;
mod seen;
mod snapshots;
mod state;

use super::brick_dir::{check, check_start, check_volume_id, mark, mount_dir, mount_root, unmark};
use super::fs::BrickFs;
use super::{
    BrickPlace, BrickReady, BrickUsage, Command, Contact, Dirs, Exit, FsDetail, HookRun, Host,
    MarkBrick, OperatorEvent, PrepareBrick, Process, ProcessRef, ProcessUsage, Signal,
    SnapshotDriver, StartBrick, VolumeIdCheck,
};
use async_trait::async_trait;
pub use faults::{Faults, ROOMY};
use made_up::{absent, address_of, fs_detail, next};
pub use mem_fs::{MemFs, MemNode};
use parking_lot::Mutex;
pub use snapshots::MemSnapshots;
use state::FakeState;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use uuid::Uuid;

#[derive(Debug)]
pub struct FakeHost {
    dirs: Dirs,
    pub fs: MemFs,
    pub snapshots: MemSnapshots,
    state: Mutex<FakeState>,
    /// Counts changes of the process table.
    changed: watch::Sender<u64>,
    /// Whether programs wait before they start.
    held: watch::Sender<bool>,
}

#[async_trait]
impl Host for FakeHost {
    fn dirs(&self) -> &Dirs {
        &self.dirs
    }

    async fn check_brick(&self, ask: &PrepareBrick) -> Result<BrickPlace, String> {
        let warning = check(&self.fs, ask)?;
        let text = |err: io::Error| err.to_string();
        let root = mount_root(&self.fs, &ask.path).map_err(text)?;
        Ok(BrickPlace {
            real_path: ask.path.clone(),
            mount_dir: mount_dir(&ask.path, &root),
            fsid: self.fs.fsid(&ask.path).map_err(text)?,
            warning,
            ..BrickPlace::default()
        })
    }

    async fn mark_brick(&self, ask: &MarkBrick) -> Result<(), String> {
        mark(&self.fs, ask)
    }

    async fn unmark_brick(&self, path: &str, volume_id: Uuid) -> Result<(), String> {
        unmark(&self.fs, path, volume_id)
    }

    async fn check_brick_start(&self, ask: &StartBrick) -> Result<BrickReady, String> {
        check_start(&self.fs, ask)
    }

    async fn check_volume_id(&self, path: &str, volume: &[u8; 16]) -> VolumeIdCheck {
        check_volume_id(&self.fs, path, volume)
    }

    async fn real_path(&self, path: &str) -> io::Result<String> {
        Ok(path.to_owned())
    }

    async fn link_of_root(&self, _path: &str) -> io::Result<String> {
        Err(io::ErrorKind::InvalidInput.into())
    }

    async fn is_directory(&self, path: &str) -> bool {
        self.fs.lstat(path).is_ok_and(|found| found.is_dir)
    }

    async fn fs_detail(&self, path: &str) -> io::Result<FsDetail> {
        self.fs.device(path)?;
        Ok(fs_detail())
    }

    async fn brick_usage(&self, path: &str, _: usize) -> io::Result<BrickUsage> {
        self.fs.device(path)?;
        Ok(self.state.lock().faults.usage.get(path).copied().unwrap_or(ROOMY))
    }

    async fn free_pid_file(&self, _: &str) -> io::Result<bool> {
        Ok(false)
    }

    async fn process_usage(&self, pid: i32) -> Option<ProcessUsage> {
        self.state.lock().processes.contains_key(&pid).then(ProcessUsage::default)
    }

    async fn threads(&self, _: i32, _: &'static str) -> Option<Vec<i32>> {
        None
    }

    async fn mount_table(&self, path: &'static str) -> io::Result<String> {
        String::from_utf8(self.read(path, u64::MAX).await?).map_err(io::Error::other)
    }

    async fn read_part(&self, path: &str, offset: u64, most: u64) -> io::Result<(u64, Vec<u8>)> {
        let all = self.read(path, u64::MAX).await?;
        Ok((all.len() as u64, all.into_iter().skip(offset as usize).take(most as usize).collect()))
    }

    async fn read(&self, path: &str, bytes_max: u64) -> io::Result<Vec<u8>> {
        self.await_disk(path).await;
        let state = self.state.lock();
        let bytes = state.files.get(path).ok_or_else(absent)?;
        match bytes.len() as u64 > bytes_max {
            true => Err(io::Error::from_raw_os_error(nix::libc::EFBIG)),
            false => Ok(bytes.clone()),
        }
    }

    async fn write(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
        self.state.lock().files.insert(path.to_owned(), bytes.to_owned());
        Ok(())
    }

    async fn write_synced(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
        self.write(path, bytes).await
    }

    async fn list(&self, path: &str) -> io::Result<Vec<String>> {
        let below = format!("{path}/");
        let state = self.state.lock();
        let names = state.files.keys().filter_map(|file| file.strip_prefix(&below));
        let first = |name: &str| name.split('/').next().unwrap_or(name).to_owned();
        let names: BTreeSet<String> = names.map(first).collect();
        Ok(names.into_iter().collect())
    }

    async fn make_dirs(&self, _path: &str) -> io::Result<()> {
        Ok(())
    }

    async fn make_folder_of_root(&self, _path: &str) -> io::Result<()> {
        Ok(())
    }

    async fn renew_folder_of_root(&self, _path: &str) -> io::Result<()> {
        Ok(())
    }

    async fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.state.lock();
        let bytes = state.files.remove(from).ok_or_else(absent)?;
        state.files.insert(to.to_owned(), bytes);
        Ok(())
    }

    async fn unlink(&self, path: &str) -> io::Result<()> {
        self.state.lock().files.remove(path);
        Ok(())
    }

    async fn run(&self, command: &Command, _bound: Duration) -> io::Result<Exit> {
        tokio::task::yield_now().await;
        let mut held = self.held.subscribe();
        let _the_gate_lives_as_long_as_we = held.wait_for(|held| !held).await;
        Ok(self.launch(command))
    }

    async fn spawn(&self, command: &Command) -> io::Result<()> {
        self.launch(command);
        Ok(())
    }

    async fn process_of(&self, pid_file: &str) -> Option<Process> {
        let state = self.state.lock();
        let text = std::str::from_utf8(state.files.get(pid_file)?).ok()?;
        state.processes.get(&text.trim().parse().ok()?).cloned()
    }

    async fn signal(&self, target: &ProcessRef, signal: Signal) -> io::Result<bool> {
        if !self.is_alive(target) {
            return Ok(false);
        }
        let ignores_term = {
            let mut state = self.state.lock();
            state.signals.push((target.pid, signal));
            state.faults.ignores_term
        };
        if signal == Signal::Kill || (signal == Signal::Term && !ignores_term) {
            self.kill(target.pid);
        }
        Ok(true)
    }

    /// Each process is a group of its own.
    async fn signal_group(&self, group: &ProcessRef, signal: Signal) -> io::Result<bool> {
        let leader = self.state.lock().processes.get(&group.pid).cloned();
        let is_meant = |arg: &&String| arg.contains(&group.marker);
        let marker = leader.and_then(|one| one.args.iter().find(is_meant).cloned());
        let Some(marker) = marker else { return Ok(false) };
        self.signal(&ProcessRef { pid: group.pid, marker }, signal).await
    }

    async fn group_ended(&self, group: &ProcessRef, _bound: Duration) -> bool {
        !self.state.lock().processes.contains_key(&group.pid)
    }

    async fn exited(&self, target: &ProcessRef, bound: Option<Duration>) -> bool {
        let mut changes = self.changed.subscribe();
        let ended = changes.wait_for(|_| !self.is_alive(target));
        match bound {
            Some(bound) => tokio::time::timeout(bound, ended).await.is_ok(),
            None => ended.await.is_ok(),
        }
    }

    async fn processes_named(&self, program: &'static str) -> Vec<Process> {
        let is_named = |it: &&Process| it.args.first().is_some_and(|own| own.ends_with(program));
        self.state.lock().processes.values().filter(is_named).cloned().collect()
    }

    async fn holds_open(&self, pid: i32, path: &str) -> bool {
        self.state.lock().open.contains(&(pid, path.to_owned()))
    }

    async fn open_brick(&self, pid: i32, pid_file: &str) -> Option<String> {
        let open = self.state.lock().open.clone().into_iter().filter(|(owner, _)| *owner == pid);
        super::open_files::brick_of(pid_file, open.map(|(_, path)| path))
    }

    async fn open_file(&self, _: i32, _: &str) -> Option<String> {
        None
    }

    async fn loaded_files(&self, _: i32) -> super::LoadedFiles {
        super::LoadedFiles::Installed
    }

    async fn client_mounts(&self) -> Vec<super::ClientMount> {
        Vec::new()
    }

    fn has_pid(&self, pid: i32) -> bool {
        self.state.lock().processes.contains_key(&pid)
    }

    fn port_is_free(&self, port: u16) -> bool {
        !self.state.lock().ports.contains(&port)
    }

    fn random(&self) -> u64 {
        next(&mut self.state.lock().chance)
    }

    fn unix_time_s(&self) -> u64 {
        1_700_000_000
    }

    async fn is_local(&self, host: &str) -> io::Result<bool> {
        Ok(self.state.lock().local.contains(host))
    }

    async fn contact(&self, host: &str, _port: u16) -> Contact {
        let is_reachable = self.state.lock().reachable.contains(host);
        if is_reachable { Contact::Accepted(address_of(host)) } else { Contact::Silent }
    }

    fn own_addresses(&self) -> io::Result<Vec<std::net::IpAddr>> {
        Ok(self.state.lock().local.iter().map(|name| address_of(name)).collect())
    }

    async fn address_towards(&self, _target: std::net::IpAddr) -> io::Result<std::net::IpAddr> {
        self.own_addresses()?.first().copied().ok_or_else(absent)
    }

    async fn addresses(&self, host: &str) -> io::Result<Vec<std::net::IpAddr>> {
        self.look_up_name().map(|()| vec![address_of(host)])
    }

    async fn name_of(&self, _address: std::net::IpAddr) -> Option<String> {
        None
    }

    async fn run_hooks(&self, run: &HookRun) {
        self.state.lock().hooks.push(run.clone());
    }

    fn tell_operators(&self, event: &OperatorEvent) {
        self.state.lock().events.push(event.clone());
    }

    async fn unmount_lazily(&self, _path: &str) -> io::Result<()> {
        Ok(())
    }

    /// Files keep no folders here: what is no file is one.
    async fn check_dir(&self, path: &str) -> io::Result<()> {
        if self.has_file(path) { Err(nix::errno::Errno::ENOTDIR.into()) } else { Ok(()) }
    }

    async fn probe_disk(&self, _path: &str) {}

    async fn folder_identity(&self, path: &str) -> io::Result<String> {
        self.fs.lstat(path).map(|_| path.to_owned())
    }

    async fn is_same_folder(&self, one: &str, other: &str) -> io::Result<bool> {
        Ok(one == other)
    }

    async fn lstat_dir(&self, path: &str) -> io::Result<()> {
        self.fs.lstat(path)?.is_dir.then_some(()).ok_or(nix::errno::Errno::ENOTDIR.into())
    }

    async fn overwrite(&self, path: &str, bytes: &[u8], _mode: u32) -> io::Result<()> {
        self.await_disk(path).await;
        self.write(path, bytes).await
    }

    async fn make_temp_dir(&self, prefix: &str) -> io::Result<String> {
        let path = format!("{prefix}{:06x}", self.random() & 0xff_ffff);
        self.fs.mkdir(&path, 0o700)?;
        Ok(path)
    }

    async fn remove_empty_dir(&self, path: &str) -> io::Result<()> {
        self.fs.remove_empty_dir(path)
    }

    async fn output(
        &self,
        command: &Command,
        bound: Duration,
        _: u64,
    ) -> io::Result<(Exit, Vec<u8>)> {
        Ok((self.run(command, bound).await?, Vec::new()))
    }

    async fn read_secret(&self, path: &str, bytes_max: u64) -> io::Result<(bool, Vec<u8>)> {
        Ok((true, self.read(path, bytes_max).await?))
    }

    async fn read_file(&self, path: &str, bytes_max: u64) -> io::Result<(u32, Vec<u8>)> {
        Ok((0o600, self.read(path, bytes_max).await?))
    }

    async fn write_file(&self, path: &str, _mode: u32, bytes: &[u8]) -> io::Result<()> {
        self.write(path, bytes).await
    }

    async fn remove_tree(&self, path: &str) -> io::Result<()> {
        self.fs.remove_tree(path)
    }

    async fn xattr(&self, path: &str, name: &str) -> io::Result<Vec<u8>> {
        self.await_disk(path).await;
        let none = || io::Error::from_raw_os_error(nix::libc::ENODATA);
        self.fs.xattr(path, name)?.ok_or_else(none)
    }

    async fn set_xattr(&self, path: &str, name: &str, value: &[u8]) -> io::Result<()> {
        self.fs.set_xattr(path, name, value, false)
    }

    async fn remove_xattr(&self, path: &str, name: &str) -> io::Result<()> {
        self.fs.remove_xattr(path, name)
    }

    fn snapshot_drivers(&self) -> Vec<Arc<dyn SnapshotDriver>> {
        vec![Arc::new(self.snapshots.clone())]
    }
}

#[cfg(test)]
mod tests;
