//! Acts on the moves of `replication`: starts, pauses and ends monitors, and keeps their sessions' files.
//!
//! A node without bricks of the volume has the files alone, as in stock.

use super::process_work::LAUNCH_BOUND;
use super::record::Running;
use super::replication::{
    LocalSession, MonitorMove, MonitorRecord, MonitorSetup, MonitorState, SessionKey, command,
    conf_file, decide, monitor_group, wanted,
};
use super::session_trouble::SessionTrouble;
use super::supervisor::Supervisor;
use crate::host::{Dirs, Process, Signal};
use crate::mirror::replication::{
    as_files_say, conf, is_same_conf, note, note_of_folder, note_path,
};
use crate::model::{ReplicationSession, ReplicationState, SecondaryVolume, Volume, VolumeName};
use crate::store::View;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Workers end their mounts and connections first; those that are killed leave them behind.
const TERM_BOUND: Duration = Duration::from_secs(10);
const KILL_BOUND: Duration = Duration::from_secs(5);
/// The launcher ends before its daemon has written its number down.
const APPEARS: Duration = Duration::from_secs(10);
const LOOK: Duration = Duration::from_millis(50);
const FILE_BYTES_MAX: u64 = 1 << 20;

impl Supervisor {
    /// Brings the sessions of one volume in line. Returns what failed.
    pub(super) async fn converge_sessions(
        self: &Arc<Supervisor>,
        view: &View,
        name: &VolumeName,
    ) -> Vec<String> {
        let _turn = self.turns.take(name).await;
        self.put_sessions_in_line(view, name).await
    }

    /// For whoever looks now and then: monitors that have died are due again some time. What is wanted is asked
    /// when it is the volume's turn.
    pub async fn tend_sessions(self: &Arc<Supervisor>, wanted: impl Fn() -> Arc<View>) {
        let view = wanted();
        for name in view.volumes.values().filter(|one| one.is_replicating()).map(|one| &one.name) {
            let _turn = self.turns.take(name).await;
            for why in self.put_sessions_in_line(&wanted(), name).await {
                tracing::warn!(volume = %name, why, "geo-replication");
            }
        }
    }

    async fn put_sessions_in_line(
        self: &Arc<Supervisor>,
        view: &View,
        name: &VolumeName,
    ) -> Vec<String> {
        let volume = view.volumes.get(name);
        let sessions = volume.map_or(&[][..], |volume| &volume.sessions);
        let is_there = |folder: &String| {
            sessions.iter().any(|session| session.secondary.folder(name) == *folder)
        };
        let known: Vec<SessionKey> = self.monitors.lock().keys().cloned().collect();
        let is_gone = |(of, folder): &SessionKey| of == name && !is_there(folder);
        let gone: Vec<SessionKey> = known.into_iter().filter(is_gone).collect();
        let mut failures = Vec::new();
        for key in gone {
            failures.extend(self.forget_session(&key).await.err());
        }
        let Some(volume) = volume else { return failures };
        for local in LocalSession::all(volume, view.me) {
            if !view.is_from_files() || self.has_wanted_monitor(local).await {
                failures.extend(self.converge_session(view, local).await.err());
            }
        }
        failures
    }

    /// Whether the session is active, and this daemon has found its monitor or finds it now. Only such a session is looked after by the
    /// word of the node's files: it has been writing to the other site all along.
    async fn has_wanted_monitor(&self, local: LocalSession<'_>) -> bool {
        let is_known = self.monitors.lock().contains_key(&local.key());
        local.session.state.is_active()
            && (is_known || self.has_monitor(local.volume, local.session).await)
    }

    async fn converge_session(
        self: &Arc<Supervisor>,
        view: &View,
        local: LocalSession<'_>,
    ) -> Result<(), String> {
        let LocalSession { volume, session, me } = local;
        let (key, wanted) = (local.key(), wanted(volume, session, me));
        let known = self.monitors.lock().get(&key).cloned();
        let is_known = known.is_some();
        let mut record = match known {
            Some(record) => record,
            None => self.found_monitor(local, wanted).await,
        };
        let setup = MonitorSetup::wanted(volume, session, me);
        let step = decide(wanted, &setup, session.starts, &record, Instant::now());
        if matches!(step, MonitorMove::Stop | MonitorMove::Replace) {
            // First, so that its end is none that surprises.
            let ending = record.running().cloned();
            record.state = MonitorState::Stopped;
            // The next workers may have other settings, and are not faulty before they have failed.
            record.trouble.take_if(|it| *it == SessionTrouble::WorkersFail);
            self.monitors.lock().insert(key.clone(), record.clone());
            self.end_monitor(&volume.name, &session.secondary, ending.map(|one| one.pid)).await?;
        }
        let written = self.write_session(view, local).await;
        // A signal needs no files, and the command says success also where the disk is full.
        if !matches!(step, MonitorMove::Pause | MonitorMove::Resume) {
            written.clone()?;
        }
        let failed = match step {
            MonitorMove::Start | MonitorMove::Replace => {
                (record.setup, record.secondary) = (setup, session.secondary.clone());
                match self.start_monitor(local).await {
                    Ok(process) => {
                        let since = Instant::now();
                        record.state = MonitorState::Running { process, is_paused: false, since };
                        None
                    }
                    Err(why) => {
                        record.fail(Instant::now());
                        Some(why)
                    }
                }
            }
            MonitorMove::Pause => self.pause(&mut record, true).await.err(),
            MonitorMove::Resume => self.pause(&mut record, false).await.err(),
            MonitorMove::Nothing | MonitorMove::Stop => None,
        };
        record.starts = session.starts;
        let running = record.running().cloned();
        match self.monitors.lock().entry(key) {
            // It may have ended meanwhile.
            Entry::Occupied(mut known) if step == MonitorMove::Nothing && is_known => {
                known.get_mut().starts = session.starts;
            }
            Entry::Occupied(mut known) => drop(known.insert(record)),
            Entry::Vacant(place) => drop(place.insert(record)),
        }
        if step != MonitorMove::Nothing {
            self.processes_changed();
        }
        running.into_iter().for_each(|process| self.watch(process));
        self.write_state(local).await?;
        // The note has the former state too. If another daemon went back to that, it would pass for unchanged.
        if written.is_ok() && !view.is_from_files() {
            self.note_session(local).await?;
        }
        failed.map_or(written, Err)
    }

    async fn write_session(&self, view: &View, local: LocalSession<'_>) -> Result<(), String> {
        // The files may be another daemon's. Once they are noted, a restart would not compare them with the service.
        if !view.is_from_files() {
            self.note_session(local).await?;
        }
        self.write_conf(local).await
    }

    /// One that a former daemon has started, ours or stock's.
    pub(super) async fn found_monitor(
        &self,
        local: LocalSession<'_>,
        wanted: ReplicationState,
    ) -> MonitorRecord {
        let LocalSession { volume, session, .. } = local;
        let conf_file = conf_file(self.host.dirs(), volume, session);
        let mut record = MonitorRecord::stopped(&session.secondary);
        let pid_file = Dirs::monitor_pid_file(&volume.name, &session.secondary);
        let Some(process) = self.monitor_of(&pid_file, &conf_file).await else {
            if wanted != ReplicationState::Started
                && !self.host.text_of(&pid_file, FILE_BYTES_MAX).await.is_empty()
            {
                record.state = MonitorState::Dead { again: Instant::now() };
            }
            return record;
        };
        let conf = self.host.text_of(&conf_file, FILE_BYTES_MAX).await;
        let id = self.value_at_start(&pid_file, process.pid, &session.remote_id.to_string()).await;
        record.setup = MonitorSetup::found(&process, &conf, id);
        let process = Running::portless(process.pid, conf_file);
        // Whether it is paused cannot be told: it is told once more what it is to do.
        let is_paused = wanted == ReplicationState::Started;
        record.state = MonitorState::Running { process, is_paused, since: Instant::now() };
        record
    }

    /// Whether the session's monitor runs here, also if this daemon has yet to find it.
    pub async fn has_monitor(&self, volume: &Volume, session: &ReplicationSession) -> bool {
        let pid_file = Dirs::monitor_pid_file(&volume.name, &session.secondary);
        self.monitor_of(&pid_file, &conf_file(self.host.dirs(), volume, session)).await.is_some()
    }

    /// Ends the monitors of sessions that were deleted while no daemon ran here. They would go on writing to the other site.
    pub(super) async fn end_stray_monitors(&self, view: &View) {
        let files = self.host.list(Dirs::monitor_pid_folder()).await.unwrap_or_default();
        for file in files.iter().filter(|it| it.starts_with("gsyncd-") && it.ends_with(".pid")) {
            let pid_file = format!("{}/{file}", Dirs::monitor_pid_folder());
            let Some(process) = self.host.process_of(&pid_file).await else { continue };
            let primary =
                process.args.iter().find_map(|it| VolumeName::parse(it.strip_prefix(':')?));
            let secondary = process.args.iter().find_map(|it| SecondaryVolume::parse(it));
            let Some((primary, secondary)) = primary.zip(secondary) else { continue };
            let folder = secondary.folder(&primary);
            let is_gone = match view.volumes.get(&primary) {
                Some(volume) => {
                    volume.sessions.iter().all(|it| it.secondary.folder(&primary) != folder)
                }
                None => view.deleted.has_name(primary.as_str()),
            };
            // One that only stock's daemon has known may be lacking in the pool by mistake.
            let note = note_of_folder(&self.host.dirs().work, &folder);
            if is_gone && self.host.read(&note, FILE_BYTES_MAX).await.is_ok() {
                tracing::warn!(%primary, %secondary, "the monitor of a session that was deleted is ended");
                if let Err(why) = self.end_monitor(&primary, &secondary, Some(process.pid)).await {
                    tracing::error!(why, "a process that nothing wants stays");
                }
            }
        }
    }

    async fn monitor_of(&self, pid_file: &str, conf_file: &str) -> Option<Process> {
        self.host.process_of(pid_file).await.filter(|process| process.has(conf_file))
    }

    async fn start_monitor(&self, local: LocalSession<'_>) -> Result<Running, String> {
        let LocalSession { volume, session, me } = local;
        // Workers work on when their monitor has died, and there can be one for a brick.
        self.end_monitor(&volume.name, &session.secondary, None).await?;
        let dirs = self.host.dirs();
        let mut command = command(dirs, volume, session, me);
        if self.speaks_inet6() {
            command.args.insert(0, "--inet6".to_owned());
        }
        let log =
            format!("{}/geo-replication/{}", dirs.log, session.secondary.folder(&volume.name));
        // The monitor writes its logs as root, and its settings name programs. Users may write beside both folders, or could once
        // (`geo-replication-log-group`, `gluster-mountbroker setup`).
        let sessions = format!("{}/geo-replication", dirs.work);
        let sessions = self.host.real_path(&sessions).await.unwrap_or(sessions);
        for folder in [&log, &sessions, &local.folder(dirs)] {
            self.host.make_folder_of_root(folder).await.map_err(|error| {
                format!("The monitor of {} is not started: {folder}: {error}", session.secondary)
            })?;
        }
        // Settings that others could write to have just been renamed, and without any the monitor would go by the defaults.
        self.write_conf(local).await?;
        let _place = self.launching.acquire().await.expect("never closed");
        let exit = self.host.run(&command, LAUNCH_BOUND).await;
        let exit = exit.map_err(|error| format!("{}: {error}", command.program))?;
        let silent = || format!("The monitor of {} did not start; see {log}", session.secondary);
        if !exit.is_success() {
            return Err(silent());
        }
        let conf_file = conf_file(dirs, volume, session);
        let pid_file = Dirs::monitor_pid_file(&volume.name, &session.secondary);
        let until = Instant::now() + APPEARS;
        loop {
            if let Some(process) = self.monitor_of(&pid_file, &conf_file).await {
                let id = session.remote_id.to_string();
                self.note_value_at_start(&pid_file, process.pid, &id).await;
                return Ok(Running::portless(process.pid, conf_file));
            }
            if Instant::now() >= until {
                return Err(silent());
            }
            sleep(LOOK).await;
        }
    }

    /// Ends the group of a monitor, or of what one has left whose number is in its file.
    pub(super) async fn end_monitor(
        &self,
        primary: &VolumeName,
        secondary: &SecondaryVolume,
        pid: Option<i32>,
    ) -> Result<(), String> {
        let pid_file = Dirs::monitor_pid_file(primary, secondary);
        let noted = self.host.text_of(&pid_file, 64).await.trim().parse::<i32>().ok();
        let Some(pid) = pid.or(noted) else { return Ok(()) };
        let group = monitor_group(pid, secondary);
        let text = |error: std::io::Error| format!("The monitor of {secondary}: {error}");
        if self.host.signal_group(&group, Signal::Term).await.map_err(text)? {
            // One that is paused hears of it only then.
            self.host.signal_group(&group, Signal::Continue).await.map_err(text)?;
            if !self.host.group_ended(&group, TERM_BOUND).await {
                tracing::warn!(%secondary, pid, "geo-replication does not end on TERM, killing it");
                self.host.signal_group(&group, Signal::Kill).await.map_err(text)?;
                if !self.host.group_ended(&group, KILL_BOUND).await {
                    return Err(format!("The monitor of {secondary} cannot be killed"));
                }
            }
        }
        self.unlink(&pid_file).await;
        Ok(())
    }

    async fn pause(&self, record: &mut MonitorRecord, on: bool) -> Result<(), String> {
        let MonitorState::Running { process, is_paused, .. } = &mut record.state else {
            return Ok(());
        };
        let group = monitor_group(process.pid, &record.secondary);
        let signal = if on { Signal::Stop } else { Signal::Continue };
        let signalled = self.host.signal_group(&group, signal).await;
        signalled.map_err(|error| format!("The monitor of {}: {error}", record.secondary))?;
        *is_paused = on;
        Ok(())
    }

    /// So that the next start sees whether another daemon has changed the session.
    async fn note_session(&self, local: LocalSession<'_>) -> Result<(), String> {
        let LocalSession { volume, session, .. } = local;
        let dirs = self.host.dirs();
        let read = async |path: String| self.host.text_of(&path, FILE_BYTES_MAX).await;
        let status = read(format!("{}/monitor.status", local.folder(dirs))).await;
        let conf = read(conf_file(dirs, volume, session)).await;
        let now = as_files_say(session, &status, &conf);
        let text = note(session, now.as_ref().unwrap_or(session));
        let path = note_path(&dirs.work, volume, session);
        if read(path.clone()).await == text {
            return Ok(());
        }
        let made = self.host.make_dirs(&format!("{}/coordination/sessions", dirs.work)).await;
        made.map_err(|error| format!("{path}: {error}"))?;
        let written = self.host.write_synced(&path, text.as_bytes()).await;
        written.map_err(|error| format!("{path}: {error}"))
    }

    /// Workers read it while they run, and their monitor has a line of its own in it. It is flushed, since an empty one means the
    /// default settings.
    async fn write_conf(&self, local: LocalSession<'_>) -> Result<(), String> {
        let LocalSession { volume, session, .. } = local;
        let path = conf_file(self.host.dirs(), volume, session);
        let now = self.host.read(&path, FILE_BYTES_MAX).await;
        let text = conf(volume, session);
        if now.is_ok_and(|now| is_same_conf(&String::from_utf8_lossy(&now), &text)) {
            return Ok(());
        }
        self.make_folder(&local.folder(self.host.dirs())).await?;
        let written = self.host.write_synced(&path, text.as_bytes()).await;
        written.map_err(|error| format!("{path}: {error}"))
    }

    async fn write_state(&self, local: LocalSession<'_>) -> Result<(), String> {
        let path = format!("{}/monitor.status", local.folder(self.host.dirs()));
        let text = local.session.state.text().as_bytes();
        if self.host.read(&path, FILE_BYTES_MAX).await.is_ok_and(|now| now == text) {
            return Ok(());
        }
        let written = self.host.write_file(&path, 0o600, text).await;
        written.map_err(|error| format!("{path}: {error}"))
    }

    /// It was deleted, or its volume was.
    async fn forget_session(&self, (primary, folder): &SessionKey) -> Result<(), String> {
        let key = (primary.clone(), folder.clone());
        let Some(record) = self.monitors.lock().get(&key).cloned() else { return Ok(()) };
        let running = record.running().map(|process| process.pid);
        self.monitors.lock().insert(key.clone(), MonitorRecord::stopped(&record.secondary));
        self.end_monitor(primary, &record.secondary, running).await?;
        let files = self.host.dirs().session(primary, &record.secondary);
        for path in [files, Dirs::session_changes(primary, &record.secondary)] {
            let removed = self.host.remove_tree(&path).await;
            removed.map_err(|error| format!("{path}: {error}"))?;
        }
        self.unlink(&note_of_folder(&self.host.dirs().work, folder)).await;
        self.monitors.lock().remove(&key);
        Ok(())
    }

    pub(super) fn monitor_ended(&self, process: &Running) {
        for ((primary, _), record) in self.monitors.lock().iter_mut() {
            if record.running() == Some(process) {
                record.fail(Instant::now());
                let (secondary, pid) = (&record.secondary, process.pid);
                tracing::error!(%primary, %secondary, pid, "the monitor of geo-replication has ended");
            }
        }
    }
}

#[cfg(test)]
#[path = "replication_tests.rs"]
mod tests;
