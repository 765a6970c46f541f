//! A node's part in moving bricks and data: how far a rebalance is, a brick retired, what a brick holds.
//!
//! Facts: glusterd-utils.c `glusterd_defrag_volume_status_update` (v10.3).

use super::node::{LocalNode, no_such_volume};
use super::request::{
    CallService, FindConflict, FindLackingAttribute, FindLackingNames, FindOpenFile, FindPresent,
    FindUnhealed, GetFragmentVersions, ListEntries, ResumeBrick, RetireBrick, SuspendBrick,
};
use super::response::RebalanceState;
use crate::host::{EntryPage, FragmentVersions, VolumeIdCheck};
use crate::model::{Counts, DefragStatus, Refusal, Task, Volume, VolumeName};
use crate::rpc::Dict;
use crate::rpc::brick::BrickProc;
use crate::store::View;
use crate::supervise::{COMMAND_STATUS, COMMAND_STOP, ObservedRebalance, task_of};
use std::collections::BTreeSet;
use std::io::ErrorKind::{NotADirectory, NotFound};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// A process that moves a large file answers late.
const CALL_BOUND: Duration = Duration::from_secs(30);
/// A daemon has found its processes, or started one, a moment after it is there.
const FIND_BOUND: Duration = Duration::from_secs(10);

impl LocalNode {
    pub(super) async fn retire_brick(&self, asked: &RetireBrick) -> Result<(), Refusal> {
        let volume = VolumeName::parse(&asked.volume).ok_or_else(no_such_volume)?;
        if let Some(warning) = &asked.warning
            && !self.supervisor.confirm_stop(&volume, &asked.path)
        {
            return Err(Refusal::staged(warning));
        }
        let retired = self.supervisor.retire_brick(&self.store.view(), &volume, &asked.path).await;
        retired.map_err(Refusal::staged)
    }

    pub(super) async fn suspend_brick(&self, asked: &SuspendBrick) -> Result<(), Refusal> {
        let volume = VolumeName::parse(&asked.volume).ok_or_else(no_such_volume)?;
        let view = self.store.view();
        let suspended = self.supervisor.suspend_brick(&view, &volume, &asked.path).await;
        suspended.map_err(Refusal::staged)
    }

    pub(super) async fn resume_brick(&self, asked: &ResumeBrick) -> Result<(), Refusal> {
        let volume = VolumeName::parse(&asked.volume).ok_or_else(no_such_volume)?;
        self.supervisor.resume_brick(&volume, &asked.path).await;
        self.start_late_bricks().await;
        Ok(())
    }

    /// Starts the bricks whose next try is due.
    pub async fn start_late_bricks(&self) {
        const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
        if self.supervisor.has_suspended_bricks()
            && self.store.caught_up(CATCH_UP_TIMEOUT).await.is_none()
        {
            self.supervisor.postpone_suspended_bricks();
        }
        let wanted = || self.converger.with_kept(&self.store.view());
        for volume in self.supervisor.retry_bricks(wanted).await {
            self.converger.write_ports(&volume, &wanted()).await;
        }
    }

    /// Asks each rebalance process of this node for its counts, which the supervisor keeps.
    pub async fn refresh_task_counts(&self) {
        for (volume, observed) in self.supervisor.rebalances() {
            if observed.process.is_some() {
                let _deleted_meanwhile = self.rebalance(volume.as_str(), false).await;
            }
        }
    }

    pub(super) async fn rebalance(
        &self,
        volume: &str,
        stop: bool,
    ) -> Result<RebalanceState, Refusal> {
        let (view, found) = self.found_process(volume).await;
        let volume = view.volume(volume).ok_or_else(no_such_volume)?;
        let Some(task) = &volume.task else { return Ok(RebalanceState::default()) };
        if found != ProcessFound::Here {
            return Ok(self.last_known(&view, volume, task).await);
        }
        let mut input = Dict::new();
        input.set_int("rebalance-command", if stop { COMMAND_STOP } else { COMMAND_STATUS });
        let call = CallService {
            service: "rebalance".to_owned(),
            volume: volume.name.to_string(),
            procedure: BrickProc::XLATOR_DEFRAG.0,
            name: format!("{}-dht", volume.name),
            input: input.encode(),
        };
        match self.call_service(&call, Instant::now() + CALL_BOUND).await {
            Ok(report) => {
                let mut now = RebalanceState::read(&report);
                // The task ends with its process: who reads "completed" can commit.
                let is_through = DefragStatus::from_code(now.status).is_some_and(|s| s.is_final());
                if is_through && !stop && task.is_running() {
                    now.status = DefragStatus::Started.code();
                }
                let counts = Some(now.counts);
                now.counts = self.supervisor.count(view.me, &volume.name, task.id, counts).await;
                Ok(now)
            }
            Err(why) => {
                tracing::debug!(volume = %volume.name, why = why.text, "the rebalance process did not answer");
                Ok(self.last_known(&view, volume, task).await)
            }
        }
    }

    /// A daemon that has just come up answers before it has found the process that an earlier one
    /// started, or while it starts one: that is waited for.
    async fn found_process(&self, volume: &str) -> (Arc<View>, ProcessFound) {
        let mut changes = self.supervisor.changes();
        let until = Instant::now() + FIND_BOUND;
        loop {
            changes.mark_unchanged();
            let view = self.store.view();
            let found = match view.volume(volume) {
                Some(volume) => {
                    find(&view, volume, self.supervisor.rebalance(&volume.name).as_ref())
                }
                None => ProcessFound::Nowhere,
            };
            let waited = found == ProcessFound::NotYet
                && tokio::time::timeout_at(until, changes.changed()).await.is_ok_and(|c| c.is_ok());
            if !waited {
                return (view, found);
            }
        }
    }

    async fn last_known(&self, view: &View, volume: &Volume, task: &Task) -> RebalanceState {
        let counted = self.supervisor.count(view.me, &volume.name, task.id, None).await;
        last_known(view, volume, task, counted)
    }

    pub(super) fn expect_bricks(&self, paths: &[String]) {
        self.supervisor.ports().expect(paths);
    }

    /// The gfid of the file.
    pub(super) async fn find_unhealed(
        &self,
        asked: &FindUnhealed,
    ) -> Result<Option<String>, Refusal> {
        if self.supervisor.is_retired(&asked.path) {
            return Ok(None);
        }
        let found = self.host.unhealed_file(&asked.path, &asked.ids).await;
        let gfid = found.map_err(|error| Refusal::staged(crate::host::reason(&error)))?;
        Ok(gfid.map(|gfid| gfid.to_string()))
    }

    pub(super) async fn find_lacking_names(
        &self,
        asked: &FindLackingNames,
    ) -> Result<BTreeSet<String>, Refusal> {
        let found = self.host.lacking_names(&asked.path, &asked.ids).await;
        found.map_err(|error| Refusal::staged(crate::host::reason(&error)))
    }

    pub(super) async fn find_corrupted(&self, brick: &str) -> Result<BTreeSet<String>, Refusal> {
        let found = self.host.corrupted_files(brick).await;
        let gfids = found.map_err(|error| Refusal::staged(crate::host::reason(&error)))?;
        Ok(gfids.iter().map(ToString::to_string).collect())
    }

    pub(super) async fn find_rebalance(&self, volume: &str) -> Result<Option<String>, Refusal> {
        let view = self.store.view();
        let volume = view.volume(volume).ok_or_else(no_such_volume)?;
        Ok(self
            .supervisor
            .running_rebalance(&view, &volume.name)
            .await
            .map(|it| it.pid.to_string()))
    }

    pub(super) async fn find_any_file(&self, brick: &str) -> Result<Option<String>, Refusal> {
        let found = self.host.file_of_volume(brick, None).await;
        found.map_err(|error| Refusal::staged(crate::host::reason(&error)))
    }

    pub(super) async fn list_entries(&self, asked: &ListEntries) -> Result<EntryPage, Refusal> {
        let page = self.host.entries_after(&asked.path, &asked.after).await;
        page.map_err(|error| Refusal::staged(crate::host::reason(&error)))
    }

    /// # Errors
    /// The brick cannot be read, or its disk is not mounted.
    pub(super) async fn find_conflict(
        &self,
        asked: &FindConflict,
    ) -> Result<Option<String>, Refusal> {
        if let Some(id) = asked.volume_id
            && let VolumeIdCheck::Missing(why) | VolumeIdCheck::Other(why) =
                self.host.check_volume_id(&asked.path, id.as_bytes()).await
        {
            return Err(Refusal::staged(why));
        }
        let found = self.host.first_conflict(&asked.path, &asked.entries).await;
        found.map_err(|error| Refusal::staged(crate::host::reason(&error)))
    }

    pub(super) async fn find_present(
        &self,
        asked: &FindPresent,
    ) -> Result<BTreeSet<String>, Refusal> {
        let found = self.host.present_entries(&asked.path, &asked.entries).await;
        found.map_err(|error| Refusal::staged(crate::host::reason(&error)))
    }

    pub(super) async fn find_lacking_attribute(
        &self,
        asked: &FindLackingAttribute,
    ) -> Result<Option<String>, Refusal> {
        let found = self.host.first_lacking_attribute(&asked.path, &asked.folders).await;
        found.map_err(|error| Refusal::staged(crate::host::reason(&error)))
    }

    /// # Errors
    /// The brick cannot be read, or its disk is not mounted.
    pub(super) async fn find_shard(&self, brick: &str) -> Result<Option<String>, Refusal> {
        // It lists deleted files, and stays when the last shard has gone.
        let list = Some(".remove_me");
        let found = match self.host.file_of_volume(&format!("{brick}/.shard"), list).await {
            // Without sharding a client can make a file of that name.
            Err(error) if matches!(error.kind(), NotFound | NotADirectory) => {
                self.host.xattr(brick, crate::host::VOLUME_ID).await.map(|_| None)
            }
            found => found,
        };
        found.map_err(|error| Refusal::staged(crate::host::reason(&error)))
    }

    pub(super) async fn fragment_versions(
        &self,
        asked: &GetFragmentVersions,
    ) -> Result<FragmentVersions, Refusal> {
        let found = self.host.fragment_versions(&asked.path, asked.gfids.clone()).await;
        found.map_err(|error| Refusal::staged(crate::host::reason(&error)))
    }

    /// Looks again and again for half a second: a busy client has each of its files open for a moment only.
    pub(super) async fn find_open_file(&self, asked: &FindOpenFile) -> Option<String> {
        const LOOKS: u32 = 50;
        const PAUSE: Duration = Duration::from_millis(10);
        let view = self.store.view();
        let process = self.supervisor.brick(&view.volume(&asked.volume)?.name, &asked.path)?;
        for _ in 0..LOOKS {
            if let Some(file) = self.host.open_file(process.pid, &asked.path).await {
                return Some(file);
            }
            tokio::time::sleep(PAUSE).await;
        }
        None
    }
}

/// Where the process is that works on a volume's task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProcessFound {
    Here,
    /// It has to be started, or to be found again.
    NotYet,
    /// It is through, or has nothing to do here.
    Nowhere,
}

/// `observed`: what is known of the volume's process, which may work on another task.
fn find(view: &View, volume: &Volume, observed: Option<&ObservedRebalance>) -> ProcessFound {
    let Some(task) = &volume.task else { return ProcessFound::Nowhere };
    let is_through = view.progress.contains_key(&(task.id, view.me));
    match observed.filter(|observed| observed.task == task.id) {
        Some(observed) if observed.process.is_some() => ProcessFound::Here,
        Some(observed) if observed.launching => ProcessFound::NotYet,
        Some(_) => ProcessFound::Nowhere,
        None if task_of(volume, view.me).is_some() && !is_through => ProcessFound::NotYet,
        None => ProcessFound::Nowhere,
    }
}

/// Without a process to ask: how it ended here, else what the task says and the node has `counted`.
fn last_known(view: &View, volume: &Volume, task: &Task, counted: Counts) -> RebalanceState {
    let node = view.me;
    let reset = [DefragStatus::ResetByReplace, DefragStatus::ResetByReset].contains(&task.status);
    match view.progress.get(&(task.id, node)) {
        Some(here) if !reset => RebalanceState::new(here.status, here.counts),
        Some(here) => RebalanceState::new(task.status, here.counts),
        None if volume.nodes_of_task(task).contains(&node) => {
            RebalanceState::new(task.status, counted)
        }
        None => RebalanceState::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Progress, TaskKind};
    use crate::supervise::Running;
    use crate::supervise::sample;
    use uuid::Uuid;

    const TASK: Uuid = Uuid::from_u128(7);

    fn pool(status: DefragStatus) -> View {
        let (id, kind, bricks) = (TASK, TaskKind::Rebalance, vec![]);
        let task = Task { id, kind, command: 1, commit_hash: 1, status, bricks, over: false };
        let volume = Volume { task: Some(task), ..sample::volume("v", &["/a"]) };
        sample::view(vec![volume])
    }

    fn counts(files: u64) -> Counts {
        Counts { files, ..Counts::default() }
    }

    fn ended_here(view: &mut View, files: u64) {
        let (task, node) = (TASK, view.me);
        let ended = Progress { task, node, status: DefragStatus::Complete, counts: counts(files) };
        view.progress.insert((task, node), ended);
    }

    #[test]
    fn what_a_process_says() {
        let said: Dict = [
            ("status", "3"),
            ("files", "7"),
            ("size", "1024"),
            ("lookups", "9"),
            ("run-time", "1.500000"),
            ("time-left", "0"),
        ]
        .into_iter()
        .collect();
        let got = RebalanceState::read(&said);
        let Counts { files, bytes, scanned, .. } = got.counts;
        assert_eq!((got.status, files, bytes, scanned), (3, 7, 1024, 9));
        assert_eq!(RebalanceState::new(DefragStatus::Complete, got.counts), got);
        let odd: Dict = [("status", "x"), ("run-time", "nan")].into_iter().collect();
        assert_eq!(RebalanceState::read(&odd), RebalanceState::default());
    }

    /// `observed`: the task of the process that is known, whether it is being launched, and runs.
    fn check_found(view: &View, observed: Option<(Uuid, bool, bool)>, want: ProcessFound) {
        let observed = observed.map(|(task, launching, runs)| ObservedRebalance {
            task,
            process: runs.then(|| Running {
                pid: 7,
                port: 0,
                socket: "/s".into(),
                is_multiplexing: false,
            }),
            launching,
            adopted: false,
            has_not_started: false,
        });
        let volume = view.volume("v").unwrap();
        assert_eq!(find(view, volume, observed.as_ref()), want);
    }

    /// The process of the task before is not asked for this one.
    #[test]
    fn a_process_that_is_wanted_and_not_known_is_waited_for() {
        let mut view = pool(DefragStatus::Started);
        let other = Uuid::from_u128(8);
        check_found(&view, None, ProcessFound::NotYet);
        check_found(&view, Some((other, false, true)), ProcessFound::NotYet);
        check_found(&view, Some((TASK, true, false)), ProcessFound::NotYet);
        check_found(&view, Some((TASK, false, true)), ProcessFound::Here);
        check_found(&view, Some((TASK, false, false)), ProcessFound::Nowhere);
        check_found(&pool(DefragStatus::Stopped), None, ProcessFound::Nowhere);
        check_found(&pool(DefragStatus::Stopped), Some((TASK, false, true)), ProcessFound::Here);
        ended_here(&mut view, 3);
        check_found(&view, None, ProcessFound::Nowhere);
    }

    #[test]
    fn without_a_process_the_row_says_how_it_ended_else_the_tally_how_far_it_was() {
        let mut view = pool(DefragStatus::Started);
        let said = |view: &View| {
            let volume = view.volume("v").unwrap();
            last_known(view, volume, volume.task.as_ref().unwrap(), counts(5))
        };
        assert_eq!(said(&view), RebalanceState::new(DefragStatus::Started, counts(5)));
        ended_here(&mut view, 9);
        assert_eq!(said(&view), RebalanceState::new(DefragStatus::Complete, counts(9)));
    }
}
