//! Keeps the tree like the cluster view.
//!
//! Blocking; one caller at a time. A file is written only when it differs, beside its place and
//! then renamed over it, so a reader sees the old or the new text. Waiting for the disk slows every command, so
//! it is done only where a power cut would leave an empty file in the place of one that a start needs while the coordinator is away.
//! [`Mirror::sync`] flushes the rest of these behind the answer. Volfiles are never flushed: a start writes empty ones anew.
//!
//! Facts: processes.md 12 (layout, delete); libglusterfs/src/store.c (modes, rename) (v10.3).

use super::note::{NOTE, Note};
use super::quota;
use super::text;
use super::write_clock::WriteClock;
use crate::host::VolfileFilters;
use crate::model::{BrickRef, Progress, Release, Volume, VolumeName, daemon_port};
use crate::options::OptionMap;
use crate::store::{Freshness, View};
use crate::volgen::{self, Facts, ServiceVolfile, VolfileTarget};
use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::disk::{self, Names};

/// What this node knows of a volume's processes and the coordinator does not.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    pub brick_ports: HashMap<BrickRef, u16>,
    pub snapd_port: Option<u16>,
    /// How the volume's task ended on this node.
    pub progress: Option<Progress>,
}

/// A file that could not be written or understood; the others were.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    pub path: PathBuf,
    pub reason: String,
}

/// What a call changed on disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Volumes with a volfile that is new, different or gone.
    pub volumes: BTreeSet<VolumeName>,
    pub services: Vec<ServiceVolfile>,
    pub damage: Vec<Damage>,
    /// Volumes that some of the damage is in.
    pub damaged: BTreeSet<VolumeName>,
}

impl Damage {
    /// The start of a sentence that names these files, with the reason of the first one. `None`: there are none.
    pub fn describe(all: &[Damage]) -> Option<String> {
        const NAMED_MAX: usize = 20;
        let (first, others) = all.split_first()?;
        let mut text = format!("{} cannot be used ({})", first.path.display(), first.reason);
        text.extend(others.iter().take(NAMED_MAX).map(|it| format!(", nor {}", it.path.display())));
        if others.len() > NAMED_MAX {
            text += ", nor further ones that 'glusterd check' names";
        }
        Some(text)
    }
}

impl Report {
    /// Whether anyone must be told to fetch volfiles again.
    pub fn changed_volfiles(&self) -> bool {
        !self.volumes.is_empty() || !self.services.is_empty()
    }

    pub(super) fn note<T>(
        &mut self,
        path: &Path,
        done: Result<T, impl std::fmt::Display>,
    ) -> Option<T> {
        if let Err(error) = &done {
            self.damage.push(Damage { path: path.to_owned(), reason: error.to_string() });
        }
        done.ok()
    }
}

/// The tree of one working directory.
#[derive(Clone, Debug)]
pub struct Mirror {
    pub(super) work: PathBuf,
    bind_address: Option<String>,
    /// Of the programs on this node, for what is loaded.
    pub(super) release: Release,
    pub filters: VolfileFilters,
    /// Run by whoever writes views.
    pub write_clock: WriteClock,
    /// Written, and not flushed yet.
    unsynced: Arc<parking_lot::Mutex<BTreeSet<PathBuf>>>,
    /// Whether the last view could not be written as a whole.
    is_behind: Arc<AtomicBool>,
    /// Of what was written, once it was read.
    pub(super) note: Arc<parking_lot::Mutex<Option<Note>>>,
}

impl Mirror {
    /// `work`: the working directory; `bind_address`: the daemon's own, if it was given one.
    pub fn new(work: impl Into<PathBuf>, bind_address: Option<String>) -> Mirror {
        let (release, unsynced, note) = (Release::default(), Arc::default(), Arc::default());
        let (filters, is_behind, write_clock) = Default::default();
        Mirror {
            work: work.into(),
            bind_address,
            release,
            filters,
            write_clock,
            unsynced,
            is_behind,
            note,
        }
    }

    /// With this release's programs on the node.
    pub fn of_release(self, release: Release) -> Mirror {
        Mirror { release, ..self }
    }

    /// With the site's filters for all volfiles.
    pub fn with_filters(self, filters: VolfileFilters) -> Mirror {
        Mirror { filters, ..self }
    }

    /// The text of the volfile at `path` as the site's filters change it. It blocks while they run.
    pub fn filtered(&self, path: &Path, text: String) -> String {
        self.filters.apply(path, text)
    }

    pub fn workdir(&self) -> String {
        self.work.display().to_string()
    }

    /// What volgen needs to know of this node, for graphs like the ones written here.
    pub fn facts<'a>(&'a self, view: &View) -> Facts<'a> {
        Facts {
            me: view.me,
            release: view.release,
            op_version: view.op_version(),
            bind_address: self.bind_address.as_deref(),
            workdir: &self.work,
            daemon_port: daemon_port(),
        }
    }

    /// Brings the tree from `old` (`None`: whatever is there) to `new`. What a current `old` shares
    /// with it is not looked at: an earlier call has written it. A stale view changes nothing: it
    /// came from here.
    pub fn apply(
        &self,
        old: Option<&View>,
        new: &View,
        observed: impl Fn(&Volume) -> Observed,
    ) -> Report {
        let mut report = Report::default();
        if new.freshness == Freshness::Stale {
            return report;
        }
        let is_known =
            |old: &&View| old.freshness == Freshness::Current && old.release == new.release;
        let written = old.filter(is_known);
        let mut noted = self.note.lock();
        let note = noted.get_or_insert_with(|| self.read_note());
        let same_names = written.is_some_and(|old| old.volumes.keys().eq(new.volumes.keys()));
        self.note_copies(note, new, &mut report);
        let own = (!same_names).then(|| note.own.clone());
        if let Some(own) = &own {
            self.keep_names(note, own, new, &mut report);
        }
        let ours = |name: &VolumeName| own.as_ref().is_none_or(|own| own.contains(name));
        let same = |name: &VolumeName, volume: &Arc<Volume>| {
            old.filter(|old| old.op_version() == new.op_version() && old.release == new.release)
                .filter(|_| ours(name))
                .and_then(|old| old.volumes.get(name))
                .is_some_and(|before| Arc::ptr_eq(before, volume))
        };
        let changed: Vec<_> =
            new.volumes.iter().filter(|(name, volume)| !same(name, volume)).collect();
        self.expect(note, written, new, changed.iter().map(|(_, volume)| &***volume), &mut report);
        if changed.iter().any(|(name, _)| ours(name))
            || written.is_some_and(|old| old.global != new.global)
        {
            // The flush of a volume's `info` or of the pool's options would make the note's name last, and not its text.
            report.note(&self.work.join(NOTE), disk::sync(&self.work.join(NOTE)));
        }
        self.pool_files(written, new, &mut report);
        self.note_peers(note, new, written.is_none(), &mut report);
        if self.is_behind.load(Ordering::Relaxed) {
            // Clients may have volfiles that never reached the disk.
            report.volumes.extend(changed.iter().map(|(name, _)| (*name).clone()));
        }
        for (_, volume) in &changed {
            let before = report.damage.len();
            self.volume(new, volume, &observed(volume), &mut report);
            if report.damage.len() > before {
                report.damaged.insert(volume.name.clone());
            }
        }
        let names = own.is_some_and(|own| own.len() != new.volumes.len());
        self.snapshots(note, written, new, &observed, &mut report);
        if written.is_none() || names || !changed.is_empty() {
            self.services(new, &mut report);
        }
        self.set_behind(&report);
        report
    }

    /// Volfiles are made for whoever asks while some file could not be written.
    pub(super) fn set_behind(&self, report: &Report) {
        self.is_behind.store(!report.damage.is_empty(), Ordering::Relaxed);
    }

    /// The volfile as the view has it while its file cannot be written: on a full or frozen disk, for example. `None`: the file is right.
    pub fn unwritten(&self, view: &View, target: &VolfileTarget) -> Option<String> {
        let is_behind = self.is_behind.load(Ordering::Relaxed) || self.write_clock.is_late();
        is_behind.then(|| self.generated(view, target))?
    }

    /// The volfile as the view has it, before any filter. `None`: there is no such graph.
    pub fn generated(&self, view: &View, target: &VolfileTarget) -> Option<String> {
        let facts = self.facts(view);
        let graph = match target {
            VolfileTarget::Volume { volume, spec, .. } => volgen::graph(volume, *spec, &facts),
            VolfileTarget::Service(service) => {
                volgen::service_graph(&view.volumes, *service, &facts)
            }
        };
        graph.ok().map(|graph| graph.text())
    }

    /// Writes what depends on this node's processes, for one volume: ports and counters.
    pub fn observe(&self, release: Release, volume: &Volume, observed: &Observed) -> Report {
        let mut report = Report::default();
        self.state_files(release, volume, observed, &mut report);
        report
    }

    /// Flushes what a start depends on: each file, then each folder once. No other file of the file
    /// system, which may hold bricks as well. Then empties the trash.
    ///
    /// # Errors
    /// As fsync(2) and unlink(2).
    pub fn sync(&self) -> io::Result<()> {
        let files = std::mem::take(&mut *self.unsynced.lock());
        let mut folders = BTreeSet::new();
        for file in &files {
            disk::sync(file)?;
            let above =
                file.ancestors().skip(1).take_while(|folder| folder.starts_with(&self.work));
            folders.extend(above.map(Path::to_owned));
        }
        folders.iter().try_for_each(|folder| disk::sync(folder))?;
        self.empty_trash()
    }

    /// Writes a file that a start depends on.
    pub(super) fn put(&self, path: &Path, text: &str, report: &mut Report) {
        self.flush_later(path, disk::put(path, text), report);
    }

    /// The same for a file of a volume in `dir` without which that cannot be loaded. A power cut leaves the former state of a volume or
    /// the new one, and only a volume that is new may be lost.
    fn put_of_volume(&self, dir: &Path, name: &str, text: &str, report: &mut Report) {
        let path = dir.join(name);
        match dir.join("info").exists() {
            true => self.put_whole(&path, text, report),
            false => self.put(&path, text, report),
        }
    }

    pub(super) fn put_whole(&self, path: &Path, text: &str, report: &mut Report) {
        let done = disk::put_whole(path, text);
        self.flush_later(path, done, report);
    }

    /// `done`: whether the file or the folder was changed.
    pub(super) fn flush_later(&self, path: &Path, done: io::Result<bool>, report: &mut Report) {
        self.write_clock.restart();
        if report.note(path, done) == Some(true) {
            self.unsynced.lock().insert(path.to_owned());
        }
    }

    pub(super) fn volume(
        &self,
        view: &View,
        volume: &Volume,
        observed: &Observed,
        report: &mut Report,
    ) {
        self.state_files(view.release, volume, observed, report);
        // Before `info`: a node that starts with the former version asks for a later one (decision 0135), and one with the new version
        // hands out whatever volfiles it has.
        self.volfiles(view, volume, report);
        let dir = self.files_of(volume);
        let info = text::info_of(&known(view.release, volume), view.op_version(), view.release);
        let cksum = text::cksum(&info, view.op_version());
        self.put_of_volume(&dir, "info", &info, report);
        self.put(&dir.join("cksum"), &cksum, report);
        let done = disk::sweep(&dir.join("bricks"), &brick_files(volume), |_| true);
        report.note(&dir.join("bricks"), done);
        self.marker(volume, report);
        self.quota(view, volume, report);
    }

    /// Bricks' files before `info`, which names them.
    fn state_files(
        &self,
        release: Release,
        volume: &Volume,
        observed: &Observed,
        report: &mut Report,
    ) {
        let dir = self.files_of(volume);
        let mut put = |name: String, text: String| self.put_of_volume(&dir, &name, &text, report);
        for brick in &volume.bricks {
            let port = observed.brick_ports.get(&brick.reference()).copied().unwrap_or(0);
            let name = format!("bricks/{}", text::file_of(&brick.host, &brick.path));
            put(name, text::brick(brick, port, release));
        }
        if let Some(arbiter) = &volume.thin_arbiter {
            let name = format!("bricks/{}", text::file_of(&arbiter.host, &arbiter.path));
            put(name, text::thin_arbiter(volume, arbiter));
        }
        let progress = observed.progress.as_ref();
        let state = text::node_state(volume.task.as_ref(), progress);
        self.put(&dir.join("node_state.info"), &state, report);
        let port = observed.snapd_port.unwrap_or(0);
        self.put(&dir.join("snapd.info"), &text::snapd_info(port), report);
    }

    /// An empty file whose time tells geo-replication when it was set up: made once, kept as it is.
    fn marker(&self, volume: &Volume, report: &mut Report) {
        let path = self.files_of(volume).join("marker.tstamp");
        let wanted = volume.options.is_on("geo-replication.indexing");
        let done = match (wanted, path.exists()) {
            (true, false) => disk::put(&path, "").map(drop),
            (false, true) => fs::remove_file(&path),
            _ => Ok(()),
        };
        report.note(&path, done);
    }

    /// Quota's list while quota is on.
    fn quota(&self, view: &View, volume: &Volume, report: &mut Report) {
        let dir = self.files_of(volume);
        let on = volume.options.is_on("features.quota");
        let files = [
            (quota::CONF, quota::conf(&volume.quota, view.op_version())),
            (quota::CKSUM, quota::cksum(&volume.quota, view.op_version()).into_bytes()),
        ];
        for (name, bytes) in files {
            let path = dir.join(name);
            let done = if on { disk::put(&path, bytes) } else { disk::remove(&path) };
            self.flush_later(&path, done, report);
        }
    }

    /// Of a volume, or of a snapshot's.
    pub(super) fn files_of(&self, volume: &Volume) -> PathBuf {
        match &volume.snapshot {
            None => self.folder(&volume.name),
            Some(of) => self.snapshot_folder(&of.snapshot).join(volume.name.as_str()),
        }
    }

    pub(super) fn folder(&self, name: &VolumeName) -> PathBuf {
        self.work.join("vols").join(name.as_str())
    }
}

/// Without options that the installed release does not know. Its daemon drops them when it next writes
/// the file; until then nodes differ, and reject each other for it.
fn known(release: Release, volume: &Volume) -> Cow<'_, Volume> {
    let map = OptionMap::of(release);
    let keys = volume.options.iter().map(|(key, _)| key);
    let unknown: Vec<&str> = keys.filter(|key| !map.knows(key)).collect();
    if unknown.is_empty() {
        return Cow::Borrowed(volume);
    }
    let mut known = volume.clone();
    for key in unknown {
        known.options.remove(key);
    }
    Cow::Owned(known)
}

fn brick_files(volume: &Volume) -> Names {
    let bricks = volume.bricks.iter().map(|brick| text::file_of(&brick.host, &brick.path));
    let arbiter = volume.thin_arbiter.iter().map(|a| text::file_of(&a.host, &a.path));
    bricks.chain(arbiter).collect()
}
