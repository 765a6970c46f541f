//! Tracks the volumes' tasks on this node: writes down how they end, and keeps the pool's records whole.
//!
//! Listens to the rebalance processes (their reports and their ends) and writes what `closing` finds
//! due. A report that was lost costs no more than a wrong cause: a process that is gone has ended.

use super::closing::{Seen, due};
use crate::model::{Counts, DefragStatus, NodeId, Volume, VolumeName};
use crate::ops::RebalanceState;
use crate::rpc::Dict;
use crate::store::{CommitError, Edit, Freshness, Store, View};
use crate::supervise::Supervisor;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;
use uuid::Uuid;

/// The last report and the end of its process reach us on different ways.
const LAST_WORDS: Duration = Duration::from_secs(2);
/// Pause after a change that was not made; a newer view comes sooner as a rule.
const RETRY: Duration = Duration::from_secs(1);
/// The view shows our own change within milliseconds.
const OWN_CHANGE: Duration = Duration::from_secs(5);
/// A process that finds bricks down fails at once. When all nodes start together they are down for so long at most.
const OTHERS_START: Duration = Duration::from_secs(300);
/// A process has reached its bricks by then, or goes on without them.
const CONNECT_TIME: Duration = Duration::from_secs(15);
/// How often a task is repeated whose process may have passed over folders.
const REPEATS_MAX: u8 = 3;
/// Records in one change, well below the limits of every coordinator.
const EDITS_MAX: usize = 20;

#[derive(Debug)]
pub struct TaskTracker {
    store: Arc<Store>,
    supervisor: Arc<Supervisor>,
    reports: HashMap<VolumeName, LastReport>,
    /// The tasks that there were when this daemon started, and when that was.
    inherited: HashSet<Uuid>,
    begun: Instant,
}

#[derive(Clone, Copy, Debug)]
struct LastReport {
    task: Uuid,
    status: DefragStatus,
    counts: Counts,
    gone_since: Option<Instant>,
    /// What it said may have been said to an earlier daemon.
    adopted: bool,
    /// It could not be launched, or has failed before it saw a file, while this node or others may still be starting.
    was_early: bool,
    /// Until when such a failure does not count. No command has made sure that all daemons are up when this daemon launches a process by itself.
    early_until: Option<Instant>,
    /// When its log is looked at for `missed_folders`, unless it is through before.
    judge_at: Option<Instant>,
    /// It may pass over folders.
    missed_folders: bool,
    /// How often the task was repeated for that.
    repeats: u8,
    /// When the next one of these processes is launched.
    repeat_at: Option<Instant>,
}

/// A process that reaches its sets around the end of a second is repeated too. Launches in another third of the second each do not all meet that.
fn time_of_repeat(repeats: u8) -> Instant {
    let past_ms = u64::from(chrono::Utc::now().timestamp_subsec_millis() % 1000);
    Instant::now() + Duration::from_millis((1000 + u64::from(repeats) * 333 - past_ms) % 1000)
}

impl LastReport {
    fn is_early(&self) -> bool {
        self.early_until.is_some_and(|until| Instant::now() < until)
    }

    /// Whether the end of the process says nothing of how the task ends.
    fn is_inconclusive(&self) -> bool {
        self.adopted || self.was_early || self.missed_folders && self.repeats < REPEATS_MAX
    }

    async fn judge_folders(&mut self, supervisor: &Supervisor, volume: &Volume) {
        self.judge_at = None;
        if !self.missed_folders && supervisor.may_have_missed_folders(volume).await {
            self.missed_folders = true;
            let (volume, repeats) = (&volume.name, self.repeats);
            tracing::warn!(%volume, repeats, "the rebalance process has reached the first set late, and may pass over folders");
        }
    }

    fn is_gone(&self) -> bool {
        self.gone_since.is_some_and(|since| since.elapsed() >= LAST_WORDS)
    }
}

impl TaskTracker {
    pub fn new(store: Arc<Store>, supervisor: Arc<Supervisor>) -> TaskTracker {
        let view = store.view();
        let tasks = view.volumes.values().filter_map(|volume| volume.task.as_ref());
        let inherited = tasks.map(|task| task.id).collect();
        TaskTracker { store, supervisor, reports: HashMap::new(), inherited, begun: Instant::now() }
    }

    /// Until the process of the daemon ends. `reports`: what rebalance processes say.
    pub async fn run(mut self, mut reports: mpsc::Receiver<Dict>) {
        let (mut views, mut changes) = (self.store.subscribe(), self.supervisor.changes());
        loop {
            self.look();
            let again = self.activate(&reports).await;
            let later = async {
                match again {
                    Some(at) => tokio::time::sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                report = reports.recv() => match report {
                    Some(report) => {
                        self.look();
                        self.hear(&report).await;
                    }
                    None => return,
                },
                changed = views.changed() => if changed.is_err() { return },
                changed = changes.changed() => if changed.is_err() { return },
                () = later => {}
            }
        }
    }

    /// Takes in which processes run, and for which tasks.
    fn look(&mut self) {
        let running = self.supervisor.rebalances();
        self.reports.retain(|name, _| running.iter().any(|(known, _)| known == name));
        for (name, observed) in running {
            let fresh = LastReport {
                task: observed.task,
                status: DefragStatus::Started,
                counts: Counts::default(),
                gone_since: None,
                adopted: observed.adopted,
                was_early: false,
                early_until: self
                    .inherited
                    .contains(&observed.task)
                    .then(|| self.begun + OTHERS_START),
                judge_at: Some(Instant::now() + CONNECT_TIME),
                missed_folders: false,
                repeats: 0,
                repeat_at: None,
            };
            let last = self.reports.entry(name).or_insert(fresh);
            if last.task != observed.task {
                *last = fresh;
            }
            last.adopted = observed.adopted;
            if observed.has_not_started {
                last.was_early = last.is_early();
            }
            match observed.process.is_some() || observed.launching {
                true => last.gone_since = None,
                false => drop(last.gone_since.get_or_insert_with(Instant::now)),
            }
        }
    }

    /// `volname` is the id that the process fetched its volfile with.
    async fn hear(&mut self, report: &Dict) {
        let name = report
            .str("volname")
            .and_then(|id| VolumeName::parse(id.strip_prefix("rebalance/").unwrap_or(id)));
        let last = name.as_ref().and_then(|name| self.reports.get_mut(name));
        let (Some(name), Some(last)) = (&name, last) else {
            return tracing::debug!("a report of a rebalance that is not known");
        };
        let now = RebalanceState::read(report);
        let has_failed_at_once =
            now.status == DefragStatus::Failed.code() && now.counts.scanned == 0;
        last.was_early = has_failed_at_once && last.is_early();
        if last.was_early {
            return tracing::info!(volume = %name, "the rebalance process does not reach all bricks yet");
        }
        let view = self.store.view();
        last.counts = self.supervisor.count(view.me, name, last.task, Some(now.counts)).await;
        let volume = view.volumes.get(name).filter(|it| it.is_moving());
        if let Some(volume) = volume.filter(|_| now.status == DefragStatus::Complete.code()) {
            last.judge_folders(&self.supervisor, volume).await;
        }
        // An earlier daemon may have interrupted it.
        let was_interrupted = last.adopted && now.status == DefragStatus::Stopped.code();
        let is_repeated = was_interrupted || last.missed_folders && last.repeats < REPEATS_MAX;
        if is_repeated && volume.is_some() {
            last.status = DefragStatus::Started;
            return;
        }
        // The removal of bricks is not committed then.
        let has_failed = last.missed_folders && last.repeats >= REPEATS_MAX;
        last.counts.failures = last.counts.failures.saturating_add(has_failed.into());
        last.status = DefragStatus::from_code(now.status).unwrap_or(last.status);
        tracing::info!(volume = %name, status = ?last.status, "the rebalance process reports");
    }

    fn seen(&self, volume: &Volume) -> Option<Seen> {
        let last = self.reports.get(&volume.name)?;
        let LastReport { task, status, counts, .. } = *last;
        let has_ended = last.gone_since.is_some();
        let is_silent = last.is_gone() && !last.is_inconclusive();
        Some(Seen { task, status, counts, has_ended, is_silent })
    }

    /// How a task ended that an earlier daemon's process worked on is not known: it goes on where
    /// that one was, which takes no longer than looking if nothing is left to do.
    async fn resume(&mut self, view: &Arc<View>) {
        for (name, last) in &mut self.reports {
            let task = view.volumes.get(name).and_then(|volume| volume.task.as_ref());
            let due = task.is_some_and(|task| task.id == last.task && task.is_running())
                && !view.progress.contains_key(&(last.task, view.me));
            if due && last.is_inconclusive() && last.is_gone() && !last.status.is_final() {
                if last.missed_folders
                    && *last.repeat_at.get_or_insert_with(|| time_of_repeat(last.repeats))
                        > Instant::now()
                {
                    continue;
                }
                last.repeat_at = None;
                tracing::info!(volume = %name, "the rebalance process has not finished; once more");
                if std::mem::take(&mut last.missed_folders) && last.repeats < REPEATS_MAX {
                    last.repeats += 1;
                    last.early_until = Some(Instant::now() + OTHERS_START);
                }
                last.judge_at = Some(Instant::now() + CONNECT_TIME);
                // The next one may end before it is seen to run.
                (last.was_early, last.adopted, last.gone_since) = (false, false, None);
                if let Err(error) = self.supervisor.resume_rebalance(view, name).await {
                    tracing::error!(volume = %name, error, "rebalance process");
                }
            }
        }
    }

    /// Ends processes that may pass over folders early, since they can take days. [`TaskTracker::resume`] starts others.
    async fn interrupt(&mut self, view: &View) {
        for (name, last) in &mut self.reports {
            let has_task =
                |it: &&Arc<Volume>| it.task.as_ref().is_some_and(|it| it.id == last.task);
            let volume = view.volumes.get(name).filter(has_task).filter(|it| it.is_moving());
            last.missed_folders &= volume.is_some();
            let is_due = last.judge_at.take_if(|at| *at <= Instant::now()).is_some();
            let Some(volume) = volume.filter(|_| is_due) else { continue };
            last.judge_folders(&self.supervisor, volume).await;
            if last.missed_folders && last.repeats < REPEATS_MAX {
                self.supervisor.interrupt_rebalance(view, name).await;
            }
        }
    }

    /// Of a process that has gone without a word what it said on the way counts.
    async fn recall(&mut self, me: NodeId) {
        let silent = |last: &LastReport| last.is_gone() && !last.status.is_final();
        for (name, last) in self.reports.iter_mut().filter(|(_, last)| silent(last)) {
            last.counts = self.supervisor.count(me, name, last.task, None).await;
        }
    }

    /// Writes what is due. When to look again, if not woken before. `unheard`: reports that wait.
    async fn activate(&mut self, unheard: &mpsc::Receiver<Dict>) -> Option<Instant> {
        let versioned = self.store.versioned_view();
        if versioned.view.freshness == Freshness::Stale {
            return None;
        }
        let begun = Instant::now();
        self.resume(&versioned.view).await;
        self.interrupt(&versioned.view).await;
        self.recall(versioned.view.me).await;
        // A process whose report waits would pass for one that has ended without a word.
        if !unheard.is_empty() {
            return Some(Instant::now());
        }
        let edits: Vec<Edit> = due(&versioned.view, |volume| self.seen(volume));
        let Some(some) = edits.chunks(EDITS_MAX).next() else { return self.next_look(begun) };
        match self.store.commit(&versioned, some).await {
            Ok(revision) => {
                let _shown_or_late = self.store.wait_for(revision, OWN_CHANGE).await;
                Some(Instant::now())
            }
            Err(CommitError::Conflict) => Some(Instant::now() + RETRY),
            Err(error) => {
                tracing::warn!(%error, "the end of a task is not written yet");
                Some(Instant::now() + RETRY)
            }
        }
    }

    /// When the next process that ended without last words is given up, a log is looked at, or a process is repeated.
    fn next_look(&self, after: Instant) -> Option<Instant> {
        let due = |last: &LastReport| {
            [last.gone_since.map(|at| at + LAST_WORDS), last.judge_at, last.repeat_at]
        };
        self.reports.values().flat_map(due).flatten().filter(|at| *at > after).min()
    }
}
