//! Decides which candidates get this member's vote: none whose log lacks committed entries.
//!
//! Raft assumes that disks forget nothing. A folder that was restored from a backup, or a machine that was set
//! back to a snapshot, lacks entries that the member has confirmed, and a majority of such members could elect a
//! leader without them. So a member that has started first asks the other masters for a report
//! (`node/peer_reports.rs`), and votes for no log that ends before an entry which it then knows to be committed:
//! a legitimate leader has all of those. A member whose folder is a copy (`marker.rs`) does not vote until enough
//! others have reported, or a leader has sent it everything. See decision 0061.

use crate::consensus::log::RaftLog;
use crate::consensus::marker::FolderMarker;
use crate::consensus::raft_types::{LogId, LogIdForm, Vote, VoteForm};
use crate::consensus::voting_note::{MemberReport, VotingNote};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// How long a started member waits for reports of the other masters before it votes without them.
const REPORT_TIMEOUT: Duration = Duration::from_millis(500);
/// The same after a boot of the machine: others may be booting as well, and any may have been set back.
const REPORT_TIMEOUT_AT_BOOT: Duration = Duration::from_secs(10);
/// How long after that only the longest reported log gets the vote, although its end may not be committed.
const LONGEST_LOG_PREFERENCE: Duration = Duration::from_secs(5);

pub struct Voting {
    me: u64,
    dir: PathBuf,
    /// `None` once the member stops: the log's thread ends with its last owner.
    log: Mutex<Option<RaftLog>>,
    state: Mutex<VotingState>,
    /// Held while the note is written.
    writing: tokio::sync::Mutex<()>,
    /// Held while the folder's marker is replaced.
    marking: tokio::sync::Mutex<()>,
    changes: watch::Sender<u64>,
}

#[derive(Debug)]
struct VotingState {
    note: VotingNote,
    started_at: Instant,
    report_timeout: Duration,
    /// The voters of every configuration in force; `None` until they are known.
    configs: Option<Vec<BTreeSet<u64>>>,
    reports: BTreeMap<u64, MemberReport>,
    /// The folder counts as a copy only for what another member has reported.
    is_distrusted: bool,
}

impl Voting {
    /// Finds out whether the folder is a copy, and replaces its marker.
    ///
    /// # Errors
    /// Something cannot be written.
    pub async fn open(dir: &Path, me: u64, log: RaftLog) -> io::Result<Arc<Voting>> {
        let mut note = log.note().unwrap_or_default();
        let found = FolderMarker::find(dir)?;
        let in_place = found.filter(|found| note.markers.iter().any(|known| known.is(found)));
        if in_place.is_none() && !note.markers.is_empty() && !note.copied {
            tracing::warn!(
                dir = %dir.display(),
                "the store's folder is a copy (restored or moved): it may lack the latest changes. If this \
                 node's bricks were set back too, they are not healed by themselves: see 'A node was restored' in the documentation"
            );
            note.copied = true;
        }
        note.markers = in_place.into_iter().collect();
        let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
        // Where `/proc` hides the id, each start may be the first after a boot.
        let rebooted = boot.is_empty() || (!note.boot.is_empty() && note.boot != boot);
        note.boot = boot;
        let state = VotingState {
            note,
            started_at: Instant::now(),
            report_timeout: if rebooted { REPORT_TIMEOUT_AT_BOOT } else { REPORT_TIMEOUT },
            configs: None,
            reports: BTreeMap::new(),
            is_distrusted: false,
        };
        let voting = Voting {
            me,
            dir: dir.to_owned(),
            log: Mutex::new(Some(log)),
            state: Mutex::new(state),
            writing: tokio::sync::Mutex::default(),
            marking: tokio::sync::Mutex::default(),
            changes: watch::Sender::default(),
        };
        voting.renew_marker().await?;
        if voting.state.lock().note.diverged_at.is_some() {
            tracing::error!("{}", voting.problem().unwrap_or_default());
        }
        Ok(Arc::new(voting))
    }

    /// Writes the note for the last time; afterwards nothing is written into the folder.
    pub async fn close(&self) {
        let _no_marker = self.marking.lock().await;
        if let Err(error) = self.write().await {
            tracing::debug!(%error, "the note about votes");
        }
        self.release();
    }

    /// Drops the log.
    pub fn release(&self) {
        self.log.lock().take();
    }

    /// The member's log.
    ///
    /// # Errors
    /// The member has stopped.
    pub fn log(&self) -> io::Result<RaftLog> {
        self.log.lock().clone().ok_or_else(|| io::Error::other("the member has stopped"))
    }

    /// Replaces the folder's marker.
    ///
    /// # Errors
    /// The marker cannot be written; the old one is in place then.
    pub async fn renew_marker(&self) -> io::Result<()> {
        let _one_by_one = self.marking.lock().await;
        self.log()?;
        let dir = self.dir.clone();
        let prepare =
            move || Ok::<_, io::Error>((FolderMarker::find(&dir)?, FolderMarker::prepare(&dir)?));
        let prepared = tokio::task::spawn_blocking(prepare).await;
        let (in_place, marker) = prepared.map_err(io::Error::other)??;
        {
            // After a crash the folder may have either of them.
            let markers = &mut self.state.lock().note.markers;
            markers.retain(|known| in_place.is_some_and(|found| known.is(&found)));
            markers.push(marker);
        }
        self.write().await?;
        let dir = self.dir.clone();
        tokio::task::spawn_blocking(move || FolderMarker::place(&dir))
            .await
            .map_err(io::Error::other)?
    }

    /// Writes the note as it is now.
    ///
    /// # Errors
    /// Something cannot be written.
    pub async fn write(&self) -> io::Result<()> {
        let _one_by_one = self.writing.lock().await;
        let note = self.state.lock().note.clone();
        self.log()?.keep_note(note).await
    }

    /// Allows votes from now on, now that the voters of all configurations in force are known.
    pub fn begin(&self, configs: Vec<BTreeSet<u64>>) {
        self.state.lock().configs = Some(configs);
        self.changes.send_modify(|count| *count += 1);
    }

    /// This member's own report.
    pub fn report(&self, vote: Option<VoteForm>) -> Option<MemberReport> {
        let log = self.log().ok()?;
        let form = |id: Option<LogId>| id.as_ref().map(LogIdForm::from);
        let copied = self.state.lock().note.copied;
        Some(MemberReport {
            committed: form(log.committed()),
            last: form(log.last()),
            vote,
            copied,
        })
    }

    /// Takes another master's report. Returns whether the note has to be written.
    pub fn record(&self, from: u64, report: MemberReport) -> bool {
        let own = self.log().ok().and_then(|log| log.last());
        let changed = self.state.lock().record(self.me, own, from, report);
        self.changes.send_modify(|count| *count += 1);
        changed
    }

    /// Completes when all masters have reported, or have been waited for long enough.
    pub async fn wait_for_reports(&self) {
        let mut changes = self.changes.subscribe();
        loop {
            let until = {
                let state = self.state.lock();
                if state.have_all_answered(self.me) {
                    return;
                }
                state.started_at + state.report_timeout
            };
            tokio::select! {
                changed = changes.changed() => if changed.is_err() { return },
                () = tokio::time::sleep_until(until.into()) => return,
            }
        }
    }

    /// Whether a candidate with this vote, whose log ends with `last`, gets this member's vote.
    pub fn may_lead(&self, vote: &Vote, last: Option<LogId>) -> bool {
        self.state.lock().may_lead(self.me, vote, last, Instant::now())
    }

    /// Whether the folder is a copy that may lack committed entries.
    pub fn is_copied(&self) -> bool {
        self.state.lock().note.copied
    }

    /// Takes the folder for a copy, since another member has later entries. Returns whether the note has to be written.
    pub fn distrust_folder(&self) -> bool {
        let mut state = self.state.lock();
        let is_new = !std::mem::replace(&mut state.note.copied, true);
        state.is_distrusted |= is_new;
        is_new
    }

    /// Takes that back, unless the folder was a copy at the start. Returns whether the note has to be written.
    pub fn withdraw_distrust(&self) -> bool {
        let was_distrusted = std::mem::take(&mut self.state.lock().is_distrusted);
        was_distrusted && self.trust_folder()
    }

    /// The next start finds that the machine has booted.
    #[cfg(test)]
    pub fn forget_boot(&self) {
        self.state.lock().note.boot = "an earlier one".into();
    }

    /// Takes the folder for complete. Returns whether the note has to be written.
    pub fn trust_folder(&self) -> bool {
        std::mem::take(&mut self.state.lock().note.copied)
    }

    /// Records that a leader's entries up to `matched` are here. Returns whether the note has to be written.
    pub fn follow(&self, leader: &Vote, commit: Option<LogId>, matched: Option<LogId>) -> bool {
        let mut state = self.state.lock();
        // An entry that a leader has committed in its own term has all committed entries before it.
        let of_its_term = commit.is_some_and(|commit| commit.leader_id == leader.leader_id);
        if !state.note.copied || !of_its_term || matched < commit {
            return false;
        }
        tracing::info!("the store's folder has all changes again: this node votes as before");
        state.note.copied = false;
        true
    }

    /// Whether this member knows a later leader than the one with this vote.
    pub fn is_outdated(&self, leader: &Vote) -> bool {
        let order = |vote: &Vote| (vote.leader_id.term, vote.leader_id.node_id);
        let own = self.log().ok().and_then(|log| log.vote());
        own.is_some_and(|own| order(leader) < order(&own))
    }

    /// The first of a leader's entries that would replace another one which is committed here.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn contradicts(&self, ids: impl Iterator<Item = LogId>) -> io::Result<Option<u64>> {
        let log = self.log()?;
        let committed = log.committed().map(|id| id.index);
        for id in ids.take_while(|id| Some(id.index) <= committed) {
            if log.id_at(id.index)?.is_some_and(|own| own != id) {
                return Ok(Some(id.index));
            }
        }
        Ok(None)
    }

    /// Records that the others have gone on without this member's committed entries from `index` on. Returns
    /// whether that is new.
    pub fn mark_diverged(&self, index: u64) -> bool {
        let first = &mut self.state.lock().note.diverged_at;
        let is_new = first.is_none();
        *first = Some(first.map_or(index, |at| at.min(index)));
        is_new
    }

    pub fn is_diverged(&self) -> bool {
        self.state.lock().note.diverged_at.is_some()
    }

    /// Why this member does not vote, for people.
    pub fn problem(&self) -> Option<String> {
        let last = self.log().ok()?.last();
        self.state.lock().note.problem(&self.dir, last)
    }
}

impl VotingState {
    fn have_all_answered(&self, me: u64) -> bool {
        let Some(configs) = &self.configs else { return false };
        configs.iter().flatten().all(|id| *id == me || self.reports.contains_key(id))
    }

    /// Whether the members that have reported know every entry that this member can have confirmed: each majority
    /// with this member has one of them in it. Members whose folder is a copy do not count, unless all have
    /// reported: then nobody else is left to ask.
    fn know_enough(&self, me: u64) -> bool {
        let Some(configs) = &self.configs else { return false };
        let enough = |config: &BTreeSet<u64>| {
            let sound = |id: &&u64| self.reports.get(id).is_some_and(|report| !report.copied);
            let sound = config.iter().filter(|id| **id != me).filter(sound).count();
            sound > config.len() - (config.len() / 2 + 1)
        };
        self.have_all_answered(me) || configs.iter().all(enough)
    }

    fn record(&mut self, me: u64, own: Option<LogId>, from: u64, report: MemberReport) -> bool {
        let before = self.note.clone();
        self.raise_floor(report.committed, own);
        self.reports.insert(from, report);
        if self.note.copied && self.know_enough(me) {
            // Any of these entries may have been confirmed with this member's help.
            let last =
                self.reports.values().filter_map(|report| report.last.map(LogId::from)).max();
            self.raise_floor(last.as_ref().map(LogIdForm::from), own);
            let votes = self.reports.values().filter_map(|report| report.vote);
            self.note.vote = votes.max_by_key(|vote| (vote.term, vote.node));
            self.note.copied = false;
            tracing::info!("the other masters have reported what they have: this node votes again");
        }
        self.note != before
    }

    fn raise_floor(&mut self, to: Option<LogIdForm>, own: Option<LogId>) {
        let (floor, to) = (self.note.floor.map(LogId::from), to.map(LogId::from));
        if to > own && to > floor {
            self.note.floor = to.as_ref().map(LogIdForm::from);
        }
    }

    fn may_lead(&self, me: u64, vote: &Vote, last: Option<LogId>, now: Instant) -> bool {
        let note = &self.note;
        let age = now.duration_since(self.started_at);
        let is_informed = self.have_all_answered(me) || age >= self.report_timeout;
        if note.copied || note.diverged_at.is_some() || self.configs.is_none() || !is_informed {
            return false;
        }
        let given = note.vote.map(|vote| (vote.term, vote.node));
        let (term, node) = (vote.leader_id.term, vote.leader_id.node_id);
        let longest = self.reports.values().filter_map(|report| report.last.map(LogId::from)).max();
        let preferred = age >= self.report_timeout + LONGEST_LOG_PREFERENCE || last >= longest;
        preferred && last >= note.floor.map(LogId::from) && Some((term, node)) >= given
    }
}

#[cfg(test)]
#[path = "voting_tests.rs"]
mod tests;
