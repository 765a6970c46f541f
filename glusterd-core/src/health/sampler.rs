//! Looks at this node's bricks and processes now and then, so that whoever wants figures has them without
//! waiting for a disk.
//!
//! A disk that does not answer holds up its own bricks alone: they are asked again once it has.

use super::certificates::{CertificateEnds, OwnCertificate, certificate_ends};
use super::mounts::{MountWatch, NodeMount, disconnected, of_removed_version};
use super::stalls::{BrickCheck, StallWatch};
use super::trend::Trends;
use super::workdir;
use crate::host::{BrickUsage, Host, LoadedFiles, ProcessUsage};
use crate::mirror::WriteClock;
use crate::model::{Counts, ReplicationState, VolumeName, daemon_port};
use crate::store::{Store, View};
use crate::supervise::{
    BrickKey, BrickWorker, DiskReads, FixedAtStart, Running, Supervisor, daemons_of, disk_of,
    swapped_with, task_of,
};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

/// Between two looks: as often as figures are scraped.
const INTERVAL: Duration = Duration::from_secs(15);
/// After a change of what runs here.
const SOON: Duration = Duration::from_secs(1);
/// A disk that takes longer does not answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Bricks that are asked at the same time; each takes a thread while its disk is slow.
const SIDE_BY_SIDE: usize = 8;
/// More files to heal than this are not counted.
const TO_HEAL_MAX: usize = 100_000;

/// What was seen last.
#[derive(Clone, Debug, Default)]
pub struct NodeSample {
    pub bricks: BTreeMap<BrickKey, BrickUsage>,
    /// Bricks whose disk does not answer, or gives errors while they run.
    pub silent: BTreeSet<BrickKey>,
    /// Bricks that run, and whose health check is overdue.
    pub stalled: BTreeSet<BrickKey>,
    /// Bricks that run with the files of another one, each with its `HOST:PATH`.
    pub swapped: Vec<(BrickKey, String)>,
    /// Bricks that run with another encryption than their volume's options ask for.
    pub former_encryption: Vec<BrickKey>,
    /// Bricks that run with other translators than their volfiles have.
    pub former_translators: Vec<BrickKey>,
    /// Bricks that ask for their volfiles by a name that does not lead here any more, each with that name.
    pub lost_names: Vec<(BrickKey, String)>,
    /// Bricks whose files to heal become more and more.
    pub heal_grows: BTreeSet<BrickKey>,
    /// What this node has counted for the last task of each volume.
    pub tasks: BTreeMap<VolumeName, Counts>,
    /// Of replication sessions that are started.
    pub workers: Vec<SampledWorker>,
    /// By the number of the process.
    pub processes: BTreeMap<i32, ProcessUsage>,
    pub disconnected_mounts: Vec<NodeMount>,
    /// The processes of bricks and services that run a GlusterFS which has been updated since.
    pub former_programs: Vec<i32>,
    /// Mounts whose version of GlusterFS is not installed any more.
    pub former_mounts: Vec<NodeMount>,
    /// Started volumes with bricks here whose thin arbiter takes no connection, each with its `HOST:PORT`.
    pub thin_arbiters_away: Vec<(String, String)>,
    pub certificates: CertificateEnds,
    /// Why nothing can be written in the working directory, as the end of a sentence about its disk.
    pub workdir_trouble: Option<String>,
}

#[derive(Clone, Debug)]
pub struct SampledWorker {
    pub volume: VolumeName,
    /// The volume at the other site.
    pub secondary: String,
    pub worker: BrickWorker,
}

#[derive(Debug)]
pub struct Sampler {
    store: Arc<Store>,
    host: Arc<dyn Host>,
    supervisor: Arc<Supervisor>,
    /// Files of the daemon's own certificates.
    certificates: Vec<OwnCertificate>,
    trends: Arc<Trends>,
    write_clock: WriteClock,
    note_reads: DiskReads,
    latest: watch::Sender<Arc<NodeSample>>,
}

type PendingAnswers = BTreeMap<BrickKey, PendingAnswer>;

#[derive(Debug)]
struct PendingAnswer {
    /// How often the brick had been given another disk. The answer of a former one may never come.
    resets: u64,
    usage: UsageLook,
}

type UsageLook = JoinHandle<io::Result<BrickUsage>>;

impl Sampler {
    pub fn new(
        store: Arc<Store>,
        host: Arc<dyn Host>,
        supervisor: Arc<Supervisor>,
        certificates: Vec<OwnCertificate>,
        trends: Arc<Trends>,
        write_clock: WriteClock,
    ) -> Arc<Sampler> {
        let latest = watch::Sender::default();
        let note_reads = DiskReads::default();
        Arc::new(Sampler {
            store,
            host,
            supervisor,
            certificates,
            trends,
            write_clock,
            note_reads,
            latest,
        })
    }

    /// Never waits.
    pub fn latest(&self) -> Arc<NodeSample> {
        self.latest.borrow().clone()
    }

    pub fn subscribe(&self) -> watch::Receiver<Arc<NodeSample>> {
        self.latest.subscribe()
    }

    /// Until the daemon ends.
    pub async fn run(self: Arc<Sampler>) {
        let mut changes = self.supervisor.changes();
        let (mut asked, mut workdir) = (PendingAnswers::new(), None);
        let (mut stalls, mut mounts) = (StallWatch::default(), MountWatch::default());
        loop {
            changes.mark_unchanged();
            let view = self.store.view();
            let (bricks, silent) = self.bricks(&view, &mut asked).await;
            let stalled = stalls.note(self.checks(&view, &bricks), Instant::now());
            let own: BTreeSet<BrickKey> = own_bricks(&view).collect();
            self.trends.note(self.host.unix_time_s(), &bricks, |key| own.contains(key));
            let processes = self.processes(&view).await;
            let certificates = self.certificates(&view).await;
            let growing =
                bricks.iter().filter(|(key, now)| self.trends.heal_grows(key, now.to_heal));
            let heal_grows = growing.map(|(key, _)| key.clone()).collect();
            let (tasks, workers) = (self.tasks(&view).await, self.workers(&view).await);
            let workdir_trouble = self.workdir_trouble(&mut workdir).await;
            let mounted = self.host.client_mounts().await;
            let disconnected_mounts = mounts
                .note(disconnected(&*self.host, &view, mounted.clone()).await, Instant::now());
            let sample = NodeSample {
                former_encryption: self
                    .supervisor
                    .with_former(FixedAtStart::Encryption, &view)
                    .await,
                former_translators: self
                    .supervisor
                    .with_former(FixedAtStart::Translators, &view)
                    .await,
                lost_names: self.supervisor.with_lost_name(&view).await,
                swapped: self.swapped(&view, &bricks).await,
                former_programs: self.with_former_programs(processes.keys().copied()).await,
                bricks,
                silent,
                stalled,
                heal_grows,
                tasks,
                workers,
                processes,
                disconnected_mounts,
                former_mounts: of_removed_version(&*self.host, &view, mounted).await,
                thin_arbiters_away: self.thin_arbiters_away(&view).await,
                certificates,
                workdir_trouble,
            };
            self.latest.send_replace(Arc::new(sample));
            tokio::select! {
                () = sleep(INTERVAL) => {}
                changed = changes.changed() => match changed {
                    Ok(()) => sleep(SOON).await,
                    Err(_) => return,
                }
            }
        }
    }

    /// `asked`: what has not been answered yet.
    async fn bricks(
        &self,
        view: &View,
        asked: &mut PendingAnswers,
    ) -> (BTreeMap<BrickKey, BrickUsage>, BTreeSet<BrickKey>) {
        let (mut found, mut silent) = (BTreeMap::new(), BTreeSet::new());
        let keys: Vec<(BrickKey, u64)> = numbered_bricks(view).collect();
        for some in keys.chunks(SIDE_BY_SIDE) {
            for (key, resets) in some {
                if asked.get(key).is_none_or(|pending| pending.resets != *resets) {
                    let pending = PendingAnswer { resets: *resets, usage: self.ask(&key.path) };
                    asked.insert(key.clone(), pending);
                }
            }
            for (key, _) in some {
                let Some(mut answer) = asked.remove(key) else { continue };
                match timeout(ANSWER_TIMEOUT, &mut answer.usage).await {
                    Ok(Ok(Ok(usage))) => drop(found.insert(key.clone(), usage)),
                    // One that is down says so as the reason. Of one that runs nobody would know what it has to heal.
                    Ok(Ok(Err(error)))
                        if error.kind() != io::ErrorKind::NotFound
                            && self.supervisor.brick(&key.volume, &key.path).is_some() =>
                    {
                        silent.insert(key.clone());
                    }
                    Ok(_) => {}
                    Err(_) => {
                        silent.insert(key.clone());
                        asked.insert(key.clone(), answer);
                    }
                }
            }
        }
        asked.retain(|key, _| silent.contains(key));
        (found, silent)
    }

    fn checks(
        &self,
        view: &View,
        bricks: &BTreeMap<BrickKey, BrickUsage>,
    ) -> Vec<(BrickKey, BrickCheck)> {
        let check = |(key, usage): (&BrickKey, &BrickUsage)| {
            let running = self.supervisor.brick(&key.volume, &key.path)?;
            let volume = view.volumes.get(&key.volume)?;
            Some((key.clone(), BrickCheck::of(volume, running.pid, usage.checked_at)?))
        };
        bricks.iter().filter_map(check).collect()
    }

    /// Among `bricks`, whose disks have just answered. One that is down says so as the reason.
    async fn swapped(
        &self,
        view: &View,
        bricks: &BTreeMap<BrickKey, BrickUsage>,
    ) -> Vec<(BrickKey, String)> {
        let mut found = Vec::new();
        let runs = |key: &&BrickKey| self.supervisor.brick(&key.volume, &key.path).is_some();
        for key in bricks.keys().filter(runs) {
            let Some((volume, (_, brick))) = view.volumes.get(&key.volume).zip(key.find(view))
            else {
                continue;
            };
            let disk = disk_of(volume, brick);
            let (host, volume, own) = (self.host.clone(), volume.clone(), brick.clone());
            let read = async move { swapped_with(&*host, &volume, &own).await.ok()? };
            let other = self.note_reads.within(disk, ANSWER_TIMEOUT, read).await;
            found.extend(other.flatten().map(|other| (key.clone(), other)));
        }
        found
    }

    /// `pending`: an earlier look that has no answer yet.
    async fn workdir_trouble(&self, pending: &mut Option<UsageLook>) -> Option<String> {
        if self.write_clock.is_stalled() {
            return Some("takes no writes".to_owned());
        }
        let mut look = pending.take().unwrap_or_else(|| self.ask(&self.host.dirs().work));
        let Ok(answer) = timeout(ANSWER_TIMEOUT, &mut look).await else {
            *pending = Some(look);
            return Some("does not answer".to_owned());
        };
        workdir::trouble(answer.ok()?)
    }

    fn ask(&self, path: &str) -> UsageLook {
        let (host, path) = (self.host.clone(), path.to_owned());
        tokio::spawn(async move { host.brick_usage(&path, TO_HEAL_MAX).await })
    }

    async fn processes(&self, view: &View) -> BTreeMap<i32, ProcessUsage> {
        let bricks =
            own_bricks(view).filter_map(|key| self.supervisor.brick(&key.volume, &key.path));
        let services = self.services(view);
        let pids: BTreeSet<i32> =
            bricks.chain(services).map(|running| running.pid).chain([own_pid()]).collect();
        let mut found = BTreeMap::new();
        for pid in pids {
            found.extend(self.host.process_usage(pid).await.map(|usage| (pid, usage)));
        }
        found
    }

    /// Among `pids`. Reading what a process has loaded waits for its memory, which a disk that hangs may have locked.
    async fn with_former_programs(&self, pids: impl Iterator<Item = i32>) -> Vec<i32> {
        let mut found = Vec::new();
        for pid in pids.filter(|pid| *pid != own_pid()) {
            let host = self.host.clone();
            let read = async move { host.loaded_files(pid).await };
            let loaded =
                self.note_reads.within(format!("process {pid}"), ANSWER_TIMEOUT, read).await;
            found.extend(loaded.is_some_and(|it| it != LoadedFiles::Installed).then_some(pid));
        }
        found
    }

    async fn tasks(&self, view: &View) -> BTreeMap<VolumeName, Counts> {
        let mut found = BTreeMap::new();
        for volume in view.volumes.values() {
            let Some(task) = volume.task.as_ref().filter(|task| !task.over) else { continue };
            let counts = match view.progress.get(&(task.id, view.me)) {
                Some(ended) => ended.counts,
                None if task_of(volume, view.me).is_none() => continue,
                None => self.supervisor.count(view.me, &volume.name, task.id, None).await,
            };
            found.insert(volume.name.clone(), counts);
        }
        found
    }

    async fn workers(&self, view: &View) -> Vec<SampledWorker> {
        let mut found = Vec::new();
        for volume in view.started().filter(|volume| volume.is_replicating()) {
            let sampled = |worker: BrickWorker| {
                let session = volume.sessions.iter().find(|one| one.number == worker.session)?;
                let (volume, secondary) = (volume.name.clone(), session.secondary.to_string());
                let is_started = session.state == ReplicationState::Started;
                is_started.then_some(SampledWorker { volume, secondary, worker })
            };
            found.extend(
                self.supervisor.workers(view, volume).await.into_iter().filter_map(sampled),
            );
        }
        found
    }

    async fn thin_arbiters_away(&self, view: &View) -> Vec<(String, String)> {
        let mut served: BTreeMap<(&str, u16), Vec<&VolumeName>> = BTreeMap::new();
        for volume in view.started().filter(|it| it.local_bricks(view.me).next().is_some()) {
            let Some(place) = volume.thin_arbiter_address(daemon_port()) else { continue };
            served.entry(place).or_default().push(&volume.name);
        }
        let mut away = Vec::new();
        for ((host, port), volumes) in served {
            if self.host.contact(host, port).await.address().is_none() {
                away.extend(
                    volumes.iter().map(|name| (name.to_string(), format!("{host}:{port}"))),
                );
            }
        }
        away
    }

    /// Options can name files on a disk that does not answer. What was seen last counts meanwhile.
    async fn certificates(&self, view: &Arc<View>) -> CertificateEnds {
        let read = certificate_ends(self.host.clone(), view.clone(), self.certificates.clone());
        let found = self.note_reads.within("certificates".into(), ANSWER_TIMEOUT, read).await;
        found.unwrap_or_else(|| self.latest().certificates.clone())
    }

    fn services<'a>(&'a self, view: &'a View) -> impl Iterator<Item = Running> + 'a {
        view.started().flat_map(|volume| {
            daemons_of(volume).filter_map(|kind| self.supervisor.service(kind.name, &volume.name))
        })
    }
}

/// Of this daemon.
pub fn own_pid() -> i32 {
    std::process::id().cast_signed()
}

/// Bricks of this node, of every volume.
pub fn own_bricks(view: &View) -> impl Iterator<Item = BrickKey> + '_ {
    numbered_bricks(view).map(|(key, _)| key)
}

/// The same, with how often each was given another disk.
fn numbered_bricks(view: &View) -> impl Iterator<Item = (BrickKey, u64)> + '_ {
    view.volumes.values().flat_map(|volume| {
        let bricks = volume.local_bricks(view.me);
        bricks.map(|(_, brick)| (BrickKey::new(&volume.name, &brick.path), brick.resets))
    })
}
