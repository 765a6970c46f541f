//! Brings this node in line with the pool's view: files first, then volfiles announced to clients, then
//! processes. Subvolumes that join a running volume are announced once they run (`held`).
//!
//! Takes no input but the view, so a restart, a missed event and a retry are one path. Volumes
//! converge side by side; one volume's changes in order.

use super::changed::{all_volumes, changed_volumes, on_disk};
use super::held::{HELD_MAX, Held, joined};
use super::kept::{CATCH_UP_TIME, KeptVolumes};
use super::late_files::{announce_while_late, write_timed};
use super::progress::NodeProgress;
use super::removed_bricks::RemovedBricks;
use crate::membership::is_free;
use crate::mirror::{Mirror, Observed, Report};
use crate::model::{Brick, Volume, VolumeName};
use crate::store::{Freshness, Store, VersionedView, View};
use crate::supervise::{SNAPD, Supervisor};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// Who reads volfiles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readers {
    /// The daemons of healing and bitrot detection. `supervise` gives them graphs of another shape, and they hear of new files after that.
    /// By exchanging its graph itself, a self-heal daemon stops half-way, and the others crash a brick that is switching detection on.
    Services,
    Others,
    /// Those who show snapshots: which ones are active has changed, not a volfile.
    SnapshotLists,
}

/// Has those of them that are connected fetch volfiles again.
pub type Announce = Box<dyn Fn(Readers) + Send + Sync>;

/// Between a change of the files and their flush.
const FLUSH: Duration = Duration::from_secs(1);
/// Files that could not be written are tried again after this.
const WRITE_AGAIN: Duration = Duration::from_secs(60);

#[derive(derive_more::Debug)]
#[debug("Converger")]
pub struct Converger {
    store: Arc<Store>,
    mirror: Mirror,
    supervisor: Arc<Supervisor>,
    announce: Announce,
    /// Whether [`Readers::Services`] have not heard of the newest volfiles yet.
    services_wait: AtomicBool,
    progress: watch::Sender<NodeProgress>,
    /// Volumes with a worker, and the newest view it has yet to act on.
    busy: parking_lot::Mutex<BTreeMap<VolumeName, Option<Arc<View>>>>,
    held: Held,
    removed: RemovedBricks,
    known: parking_lot::Mutex<KeptVolumes>,
    /// The mirror takes one writer at a time.
    writing: tokio::sync::Mutex<()>,
    /// Whether the files will be flushed soon.
    flushing: AtomicBool,
}

impl Converger {
    pub fn new(
        store: Arc<Store>,
        mirror: Mirror,
        supervisor: Arc<Supervisor>,
        announce: Announce,
    ) -> Arc<Converger> {
        Arc::new(Converger {
            store,
            mirror,
            supervisor,
            announce,
            services_wait: AtomicBool::new(false),
            progress: watch::Sender::default(),
            busy: Default::default(),
            held: Default::default(),
            removed: Default::default(),
            known: Default::default(),
            writing: Default::default(),
            flushing: Default::default(),
        })
    }

    pub fn progress(&self) -> watch::Receiver<NodeProgress> {
        self.progress.subscribe()
    }

    /// Whether nothing is under way for what has been written so far.
    pub fn is_idle(&self) -> bool {
        self.busy.lock().is_empty()
    }

    pub fn mirror(&self) -> &Mirror {
        &self.mirror
    }

    /// What the files of the last run say, before anything is followed.
    pub fn remember(&self, files: &View) {
        self.known.lock().remember(files);
    }

    /// This node was taken out of the pool that its files are of: its bricks were replaced or given up there, and serve
    /// nobody any more.
    pub fn forget_known(&self) {
        *self.known.lock() = KeptVolumes::default();
    }

    /// The view with volumes in it of which the store has lost the record.
    pub fn with_kept(&self, view: &Arc<View>) -> Arc<View> {
        self.known.lock().over(view, Instant::now())
    }

    fn to_act_on(self: &Arc<Self>, view: &Arc<View>) -> Arc<View> {
        let (view, kept) = self.known.lock().take_in(view, Instant::now());
        if !kept.is_empty() {
            tokio::spawn(self.clone().warn_of_kept(kept));
        }
        view
    }

    /// Not of what a master that catches up puts right by itself.
    async fn warn_of_kept(self: Arc<Self>, kept: Vec<VolumeName>) {
        tokio::time::sleep(CATCH_UP_TIME).await;
        let this = self.clone();
        drop(tokio::task::spawn_blocking(move || this.note_kept()).await);
        for name in kept {
            let warning = self.known.lock().warning(&name);
            if let Some(text) = warning {
                tracing::warn!("{text}");
            }
        }
    }

    /// The volumes that the store has not caught up with, and what is said of each.
    pub fn kept(&self) -> Vec<(String, String)> {
        let known = self.known.lock();
        let told = |name: VolumeName| Some((name.to_string(), known.warning(&name)?));
        known.lasting(Instant::now()).into_iter().filter_map(told).collect()
    }

    /// See [`KeptVolumes::refuse_start`].
    pub fn refuse_start(&self, name: &VolumeName) -> Option<String> {
        self.known.lock().refuse_start(name, Instant::now())
    }

    /// For the next start, to which the store's versions would say nothing.
    fn note_kept(&self) {
        let kept = self.known.lock().lasting(Instant::now());
        self.mirror.note_kept(kept);
    }

    /// Follows the view for ever. `first` is what the files on disk already say, if anything.
    pub async fn run(self: Arc<Self>, first: Option<Arc<View>>) {
        let mut views = self.store.subscribe();
        let mut last = first.clone();
        let mut written = first;
        let mut started = false;
        let (mut damaged, mut shared_pool) = (BTreeSet::new(), None);
        loop {
            let VersionedView { view, pool, .. } = views.borrow_and_update().clone();
            if view.freshness == Freshness::Current {
                // A node that was cut off hears of its detach before the changes that have taken its bricks away, and those never come.
                let has_left = shared_pool.is_some_and(|former| former != pool)
                    && is_free(&view)
                    && view.peers.is_empty();
                if has_left && self.store.own_store_id().is_none() {
                    self.known.lock().forget_followed();
                }
                shared_pool = view.others().next().map(|_| pool);
            }
            let view = self.to_act_on(&view);
            let changed = match (&last, started) {
                (Some(old), true) => &changed_volumes(old, &view) | &damaged,
                (old, _) => all_volumes(old.as_deref(), &view),
            };
            started = true;
            last.iter().for_each(|last| self.removed.note(last, &view));
            let report = self.write(written.clone(), &view, joined(last.as_deref(), &view)).await;
            let is_damaged = report.as_ref().is_none_or(|report| !report.damage.is_empty());
            damaged = report.as_ref().map_or(changed.clone(), |report| report.damaged.clone());
            if last.as_ref().is_some_and(|last| last.revision > view.revision) {
                // Another store counts anew: what was reached in the old one says nothing.
                self.progress.send_modify(|progress| progress.volumes.clear());
            }
            self.progress.send_modify(|progress| progress.begin(&view, &changed));
            written = on_disk(written, &view, report);
            if !changed.is_empty() {
                self.supervisor.set_newest_view(view.clone());
            }
            for volume in changed {
                self.bring_in_line(volume, view.clone());
            }
            last = Some(view);
            // A full disk has room again without a change of the pool.
            let again = if is_damaged { WRITE_AGAIN } else { Duration::MAX };
            if let Ok(Err(_)) = tokio::time::timeout(again, views.changed()).await {
                return;
            }
        }
    }

    /// Flushes what was written, once for all changes of a second; no command waits for it.
    fn flush_later(self: &Arc<Self>) {
        if self.flushing.swap(true, Ordering::Relaxed) {
            return;
        }
        let this = self.clone();
        tokio::spawn(async move {
            tokio::time::sleep(FLUSH).await;
            this.flushing.store(false, Ordering::Relaxed);
            let mirror = this.mirror.clone();
            if let Ok(Err(error)) = tokio::task::spawn_blocking(move || mirror.sync()).await {
                tracing::warn!(%error, "files are not flushed to the disk, or not removed from the trash");
            }
        });
    }

    /// Writes the files of the view, and announces them once they can be read. `None`: nobody knows which
    /// were written. `grown`: volumes, and their versions, whose new bricks have yet to start.
    async fn write(
        self: &Arc<Self>,
        old: Option<Arc<View>>,
        view: &Arc<View>,
        grown: BTreeMap<VolumeName, u32>,
    ) -> Option<Report> {
        let is_held = !grown.is_empty();
        let (this, new) = (self.clone(), view.clone());
        let write = move || {
            if new.freshness == Freshness::Current {
                this.note_kept();
            }
            this.mirror.apply(old.as_deref(), &new, |volume| this.observed(&new, volume))
        };
        let written = async {
            let _one_writer = self.writing.lock().await;
            grown.iter().for_each(|(volume, at)| self.supervisor.hold_proxy(volume, *at));
            self.held.add(grown);
            self.supervisor.close_statistics(view).await;
            write_timed(&self.mirror, write).await
        };
        let announce = || (self.announce)(Readers::Others);
        let unannounced = is_held.then_some(view.revision);
        let written = tokio::select! {
            written = written => written,
            never = announce_while_late(&self.store, &self.mirror, unannounced, announce) => match never {},
        };
        match written {
            Ok(report) => {
                self.after_writing(&report, is_held);
                Some(report)
            }
            // The daemon stops before it has begun; the next one writes them.
            Err(error) if error.is_cancelled() => None,
            Err(error) => {
                tracing::error!(%error, "the files of the configuration were not written");
                None
            }
        }
    }

    /// `is_held`: the files have new bricks that have yet to start.
    fn after_writing(self: &Arc<Self>, report: &Report, is_held: bool) {
        self.flush_later();
        for damage in &report.damage {
            tracing::error!(path = %damage.path.display(), reason = damage.reason, "file not written");
            self.supervisor.notify_of_unwritten(&damage.path);
        }
        if report.changed_volfiles() && !is_held {
            self.services_wait.store(true, Ordering::Relaxed);
            (self.announce)(Readers::Others);
        }
    }

    fn observed(&self, view: &View, volume: &Volume) -> Observed {
        let port = |(_, brick): (usize, &Brick)| {
            Some((brick.reference(), self.supervisor.brick(&volume.name, &brick.path)?.port))
        };
        let task = volume.task.as_ref();
        Observed {
            brick_ports: volume.local_bricks(view.me).filter_map(port).collect(),
            snapd_port: self.supervisor.service(SNAPD.name, &volume.name).map(|snapd| snapd.port),
            progress: task.and_then(|task| view.progress.get(&(task.id, view.me))).copied(),
        }
    }

    /// Hands the view to the volume's worker, starting one if there is none.
    fn bring_in_line(self: &Arc<Self>, volume: VolumeName, view: Arc<View>) {
        let mut busy = self.busy.lock();
        if let Some(waiting) = busy.get_mut(&volume) {
            *waiting = Some(view);
            return;
        }
        busy.insert(volume.clone(), None);
        tokio::spawn(self.clone().work(volume, view));
    }

    async fn work(self: Arc<Self>, volume: VolumeName, mut view: Arc<View>) {
        let mut of_early_stop = Vec::new();
        loop {
            self.removed.await_mounts(&self.supervisor, &view, &volume).await;
            let waiting = || self.busy.lock().get(&volume).cloned().flatten();
            let (mut failures, later) =
                self.supervisor.converge_before(view.clone(), &volume, waiting).await;
            failures.extend(std::mem::replace(&mut of_early_stop, later));
            if self.services_wait.swap(false, Ordering::Relaxed) {
                (self.announce)(Readers::Services);
            }
            let mut failure = None;
            for one in failures {
                let name = one.volume.as_ref().map_or("", |volume| volume.as_str());
                tracing::error!(volume = name, one.text, "processes are not as they should be");
                if failure.is_none() && one.volume.as_ref() == Some(&volume) {
                    failure = Some(one.text);
                }
            }
            self.write_ports(&volume, &view).await;
            self.announce_at_last(&volume, &view);
            let gone = view.any_volume(volume.as_str()).is_none();
            if !view.volumes.contains_key(&volume) {
                (self.announce)(Readers::SnapshotLists);
            }
            self.progress.send_modify(|progress| progress.finish(&volume, view.revision, failure));
            let mut busy = self.busy.lock();
            match busy.get_mut(&volume).and_then(Option::take) {
                Some(newer) => view = newer,
                None => {
                    busy.remove(&volume);
                    if gone {
                        self.forget_later(volume, view.revision);
                    }
                    return;
                }
            }
        }
    }

    /// The version at which a volume grew of whose new bricks clients do not know yet.
    pub fn held_at(&self, volume: &VolumeName) -> Option<u32> {
        self.held.version(volume)
    }

    /// The new bricks that the volume has had since `version` run, wherever they are.
    pub async fn announce_growth(&self, volume: &VolumeName, version: u32) {
        if self.held.release(volume, version) {
            (self.announce)(Readers::Others);
            (self.announce)(Readers::Services);
            self.supervisor.release_proxy(volume).await;
        }
    }

    /// Has all clients fetch their volfiles again.
    pub(super) fn announce_to_clients(&self) {
        (self.announce)(Readers::Others);
    }

    /// Should nobody else say that they run.
    fn announce_at_last(self: &Arc<Self>, volume: &VolumeName, view: &View) {
        let now = view.volumes.get(volume).map_or(u32::MAX, |volume| volume.version);
        let Some(version) = self.held.version(volume).filter(|at| *at <= now) else { return };
        let (this, volume) = (self.clone(), volume.clone());
        tokio::spawn(async move {
            tokio::time::sleep(HELD_MAX).await;
            this.announce_growth(&volume, version).await;
        });
    }

    /// Keeps the trace of a deleted volume long enough for whoever waits on it.
    fn forget_later(self: &Arc<Self>, volume: VolumeName, revision: u64) {
        let this = self.clone();
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_secs(300)).await;
            this.progress.send_if_modified(|progress| {
                let old = progress.volumes.get(&volume).is_some_and(|(at, _)| *at <= revision);
                old && progress.volumes.remove(&volume).is_some()
            });
        });
    }

    /// Clients of a restarted daemon find bricks by the stored ports.
    pub async fn write_ports(self: &Arc<Self>, volume: &VolumeName, view: &Arc<View>) {
        let _one_writer = self.writing.lock().await;
        // The newest view: one that this worker has yet to see may have taken the folder away.
        let newest = self.with_kept(&self.store.view());
        let Some(volume) = newest.any_volume(volume.as_str()).cloned() else { return };
        let (this, observed) = (self.clone(), self.observed(view, &volume));
        let release = view.release;
        let observe = move || this.mirror.observe(release, &volume, &observed);
        if let Ok(report) = write_timed(&self.mirror, observe).await {
            self.after_writing(&report, false);
        }
    }
}

#[cfg(test)]
#[path = "converge_tests.rs"]
mod tests;
