//! `volume remove-brick … start|commit|force`; status and stop are in `rebalance`.
//!
//! Facts: glusterd-brick-ops.c:640-830 (handler), 1590-2025 (staging), 2270-2590 (commit) (v10.3).

use super::absent_daemons::refuse_late_first_set;
use super::common::{
    self, CommandArgs, PRE_VALIDATION, PoolStatus, STAGING, blamed, handler_volume,
};
use super::compression::refuse_compression;
use super::corrupted_files::refuse_last_intact;
use super::folder_attributes::refuse_lost_attributes;
use super::hosts::find_bricks;
use super::last_copy::{refuse_last_copies, refuse_quorum_of_fewer, status_of_sets};
use super::missing_mounts::{
    FORCE_GOES_ON, await_stranded_mounts, refuse_cut_off_mounts, refuse_missing_mounts,
    refuse_mounts_of_absent_member,
};
use super::motion::{new_task, refuse_possible_task, refuse_unfit_clients};
use super::remove_layout::{Leaving, layout_after, leaving};
use super::replication::{refuse_renumbered_locks, refuse_while_replicating};
use super::staying_bricks::{await_mounts_at_sets, refuse_unreached_sets};
use super::thin_arbiter::refuse_lost_votes;
use super::unmoved_files::refuse_unmoved_files;
use crate::model::{
    Brick, Counts, DefragStatus, Kind, LookupDepth, NodeId, Progress, Refusal, Task, TaskKind,
    Volume,
};
use crate::ops::{Access, CommandHooks, Commit, GetStatus, NodeError, Operation, PlanContext};
use crate::options::set_client_threads;
use crate::rpc::Dict;
use crate::store::{Edit, View};
use async_trait::async_trait;
use std::collections::BTreeSet;
use uuid::Uuid;

/// Follows stock's refusal beside a session that runs. The bricks that stay do not log the files that were moved to them.
const CHANGELOG_LEAVES: &str = "\nChanges that have not been sent yet leave with the bricks, and never reach the other site. Let each session run until \
    'config checkpoint now' has completed before you stop it.";
/// The pool's op-version from which stock removes bricks in the phases that have these words.
const PRE_VALIDATED_SINCE: u32 = 80_000;
/// Bricks in one request; the CLI's own word limit is far below.
const BRICKS_MAX: usize = 65_536;

/// `gf1_op_commands` as far as it comes here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RemovalAction {
    Start,
    Commit,
    Force,
}

/// REMOVE_BRICK.
pub struct RemoveBrick {
    volume: String,
    action: RemovalAction,
    /// As typed.
    bricks: Vec<String>,
    replica: Option<u32>,
}

impl RemoveBrick {
    pub fn parse(dict: &Dict) -> Result<RemoveBrick, Refusal> {
        let args = CommandArgs(dict);
        let volume = args.volname()?;
        let count: usize = args.number("count", "Unable to get brick count")?;
        let action = match args.number("command", "Unable to get cmd ccommand")? {
            1u32 => RemovalAction::Start,
            2 => RemovalAction::Commit,
            5 => RemovalAction::Force,
            _ => return Err(Refusal::staged("no remove-brick command issued")),
        };
        if !(1..=BRICKS_MAX).contains(&count) {
            return Err(Refusal::handler("Operation failed"));
        }
        let brick = |n: usize| {
            let key = format!("brick{n}");
            args.text(&key, &format!("Unable to get {key}"))
        };
        let bricks = (1..=count).map(brick).collect::<Result<_, _>>()?;
        Ok(RemoveBrick { volume, action, bricks, replica: dict.int("replica-count") })
    }

    /// `leaving`: a replica count that the volume has already reduces nothing.
    fn check_start(&self, volume: &Volume, leaving: &Leaving) -> Result<(), Refusal> {
        let no = |text: String| Err(Refusal::staged(text));
        let name = &volume.name;
        if volume.layout.kind == Kind::Replicate && leaving.replica.is_some() {
            return no("Migration of data is not needed when reducing replica count. Use the \
                       'force' option"
                .to_owned());
        }
        if !volume.is_started() {
            return no(format!(
                "Volume {name} needs to be started before remove-brick (you can use 'force' or \
                 'commit' to override this behavior)"
            ));
        }
        if volume.task.as_ref().is_some_and(Task::is_open_removal) {
            return no(format!(
                "An earlier remove-brick task exists for volume {name}. Either commit it or stop \
                 it before starting a new task."
            ));
        }
        if volume.is_moving() {
            return no("Rebalance is in progress. Please retry after completion".to_owned());
        }
        // Stock's daemon takes the command.
        match volume.own_placement() {
            Some(key) => no(format!(
                "With {key} mounts would go on making files on the bricks that leave, and these would be lost. First: gluster \
                 volume reset {name} {key}"
            )),
            None => Ok(()),
        }
    }

    fn check_commit(&self, view: &View, volume: &Volume, leaving: &Leaving) -> Result<(), Refusal> {
        let no = |text: &str| Err(Refusal::staged(text));
        let task = volume.task.as_ref().filter(|task| !task.over);
        let status = task.map(|task| how_it_ended(view, volume, task));
        // A mark that outlived its task says nothing about the brick's files.
        let removal = task.filter(|task| task.is_open_removal());
        let mut named = self.bricks.iter().zip(&leaving.positions);
        let undrained =
            named.find(|(_, at)| removal.is_none() || !volume.bricks[**at].decommissioned);
        match task {
            Some(task) if task.is_open_removal() && task.is_running() => {
                return no("use 'force' option as migration is in progress");
            }
            // How the removal of other bricks has ended is no reason to force these out.
            Some(_) if removal.is_some() && undrained.is_some() => {}
            Some(_) if status == Some(DefragStatus::Failed) => {
                return no("use 'force' option as migration has failed");
            }
            Some(task) if status == Some(DefragStatus::Complete) && left_files(view, task) => {
                return no(
                    "use 'force' option as migration of some files might have been skipped \
                           or has failed",
                );
            }
            _ => {}
        }
        if let Some((text, _)) = undrained {
            return no(&format!("Brick {text} is not decommissioned. Use start or force option"));
        }
        // 'volume stop force' has ended it, or it never began on the brick's node.
        match removal.is_some() && status != Some(DefragStatus::Complete) {
            true => no("use 'force' option as migration has failed"),
            false => Ok(()),
        }
    }

    /// All of them must run, or their files cannot be read.
    async fn check_bricks(
        &self,
        cx: &PlanContext<'_>,
        volume: &Volume,
        leaving: &Leaving,
    ) -> Result<(), Refusal> {
        let request = GetStatus { volume: self.volume.clone(), detail: false };
        let responses = cx.ask_all(common::holders(cx.view, volume), request).await;
        for (node, response) in &responses {
            if let Err(error @ NodeError::Refused { .. }) = response {
                let is_new = cx.view.op_version() >= PRE_VALIDATED_SINCE;
                let words = if is_new { PRE_VALIDATION } else { STAGING };
                return Err(blamed(cx.view, *node, error, words));
            }
        }
        let status = PoolStatus::of(responses);
        for (text, at) in self.bricks.iter().zip(&leaving.positions) {
            let brick = &volume.bricks[*at];
            refuse_absent_node(cx.view, brick, text)?;
            if status.is_online(brick) != Some(true) {
                return Err(Refusal::staged(format!(
                    "Found stopped brick {text}. Use force option to remove the offline brick"
                )));
            }
        }
        Ok(())
    }

    fn start(&self, cx: &PlanContext<'_>, volume: &Volume, leaving: &Leaving) -> Volume {
        let mut after = volume.clone();
        for at in &leaving.positions {
            after.bricks[*at].decommissioned = true;
        }
        let spec = |at: &usize| volume.bricks[*at].spec().to_string();
        let bricks = leaving.positions.iter().map(spec).collect();
        after.task = Some(new_task(cx, TaskKind::RemoveBrick, 5, bricks));
        after
    }

    fn remove(&self, view: &View, volume: &Volume, leaving: &Leaving) -> Volume {
        let mut after = volume.clone();
        let mut at = 0;
        after.bricks.retain(|_| {
            at += 1;
            !leaving.positions.contains(&(at - 1))
        });
        after.set_layout(layout_after(volume, leaving.replica));
        let is_leaving = |spec: &String| {
            after.bricks.iter().any(|b| b.decommissioned && b.spec().to_string() == *spec)
        };
        after.task = volume.task.as_ref().map(|task| {
            let mut bricks = task.bricks.clone();
            bricks.retain(is_leaving);
            // Files of the other bricks that are to go still move, or have been left there.
            match task.is_open_removal() && !bricks.is_empty() {
                true => Task { bricks, ..task.clone() },
                false => ended(task),
            }
        });
        let has_no_target = after.bricks.iter().all(|brick| brick.decommissioned);
        // The other nodes of a set do not move the share of one that drops out.
        let loses_share =
            leaving.replica.is_some() && !unrecorded_nodes(view, volume, &after).is_empty();
        if has_no_target || loses_share {
            after.stop_removal();
        }
        after
    }
}

/// The nodes without a record that work on the open removal of `volume`, and not on that of `other`. None unless both have one.
fn unrecorded_nodes(view: &View, volume: &Volume, other: &Volume) -> BTreeSet<NodeId> {
    let Some((task, of_other)) = volume.open_removal().zip(other.open_removal()) else {
        return BTreeSet::new();
    };
    let mut nodes = &volume.nodes_of_task(task) - &other.nodes_of_task(of_other);
    nodes.retain(|node| !view.progress.contains_key(&(task.id, *node)));
    nodes
}

/// Nobody can see which files a brick still has whose node is away. `text`: the brick as it was typed.
fn refuse_absent_node(view: &View, brick: &Brick, text: &str) -> Result<(), Refusal> {
    if view.alive.contains(&brick.node) {
        return Ok(());
    }
    let is_member = brick.node == view.me || view.peers.contains_key(&brick.node);
    let state = if is_member { "down" } else { "not in cluster" };
    Err(Refusal::staged(format!("Host node of the brick {text} is {state}")))
}

/// Traces of a task that a removal put an end to, whatever it was: counters gone, the state as it
/// was, and after the next removal none.
fn ended(task: &Task) -> Task {
    let again = task.over && task.bricks.is_empty() && task.id.is_nil();
    let status = match task.status {
        _ if again => DefragStatus::NotStarted,
        DefragStatus::Started => DefragStatus::Complete,
        status => status,
    };
    Task { id: Uuid::nil(), status, bricks: vec![], over: true, ..task.clone() }
}

/// After a brick was replaced, only the nodes' own records still say how a removal had ended.
fn how_it_ended(view: &View, volume: &Volume, task: &Task) -> DefragStatus {
    use DefragStatus::{Complete, Failed, ResetByReplace, ResetByReset};
    if !task.is_open_removal() || !matches!(task.status, ResetByReplace | ResetByReset) {
        return task.status;
    }
    let has_ended = |node| view.progress.contains_key(&(task.id, node));
    let all_ended = volume.nodes_of_task(task).into_iter().all(has_ended);
    match all_ended && progress_of(view, task.id).all(|progress| progress.status == Complete) {
        true => Complete,
        false => Failed,
    }
}

/// Records that keep how a removal has ended when the change to `after` puts leaving bricks on other nodes. A node that gets some has
/// nothing to move if the removal is complete, and one that loses them without a record has not moved its share.
pub(super) fn carried_progress(view: &View, before: &Volume, after: &Volume) -> Vec<Edit> {
    let Some(task) = before.open_removal() else { return Vec::new() };
    let (nodes, status) = match how_it_ended(view, before, task) {
        DefragStatus::Complete => (unrecorded_nodes(view, after, before), DefragStatus::Complete),
        _ => (unrecorded_nodes(view, before, after), DefragStatus::Failed),
    };
    let record = |node| Progress { task: task.id, node, status, counts: Counts::default() };
    nodes.into_iter().map(record).map(Edit::PutProgress).collect()
}

fn left_files(view: &View, task: &Task) -> bool {
    progress_of(view, task.id).any(|p| p.counts.failures > 0 || p.counts.skipped > 0)
}

fn progress_of(view: &View, task: Uuid) -> impl Iterator<Item = &Progress> {
    view.progress.values().filter(move |progress| progress.task == task)
}

#[async_trait]
impl Operation for RemoveBrick {
    fn access(&self) -> Access {
        Access::Change(self.volume.clone())
    }

    fn locks(&self) -> Vec<String> {
        vec![self.volume.clone()]
    }

    fn moves_files(&self) -> bool {
        true
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let volume = handler_volume(cx.view, &self.volume)?;
        let found = find_bricks(cx, volume, &self.bricks).await?;
        let leaving = leaving(volume, &self.bricks, self.replica, &found)?;
        if leaving.positions.len() == volume.bricks.len() {
            let text = "Deleting all the bricks of the volume is not allowed";
            return Err(Refusal::staged(text));
        }
        if self.action != RemovalAction::Start {
            await_stranded_mounts(cx, volume).await;
        }
        let mut after = match self.action {
            RemovalAction::Start => {
                self.check_start(volume, &leaving)?;
                refuse_compression(volume)?;
                refuse_possible_task(cx, volume).await?;
                refuse_unfit_clients(cx, volume, "remove-brick").await?;
                self.check_bricks(cx, volume, &leaving).await?;
                refuse_late_first_set(cx, volume).await?;
                let after = self.start(cx, volume, &leaving);
                refuse_missing_mounts(cx, &after, "").await?;
                // That may have waited for half a minute.
                self.check_bricks(cx, volume, &leaving).await?;
                after
            }
            RemovalAction::Commit => {
                refuse_while_replicating(volume)
                    .map_err(|no| Refusal::staged(no.text + CHANGELOG_LEAVES))?;
                self.check_commit(cx.view, volume, &leaving)?;
                for (text, at) in self.bricks.iter().zip(&leaving.positions) {
                    refuse_absent_node(cx.view, &volume.bricks[*at], text)?;
                }
                refuse_losses(cx, volume, &leaving.positions).await?;
                refuse_lost_votes(cx, volume, &leaving.positions).await?;
                self.remove(cx.view, volume, &leaving)
            }
            RemovalAction::Force => {
                refuse_renumbered_locks(volume, &leaving.positions)?;
                refuse_cut_off_mounts(cx, volume, None).await?;
                await_mounts_at_sets(cx, volume, &leaving.positions).await;
                let status = status_of_sets(cx, volume, &leaving.positions).await?;
                refuse_last_copies(cx, volume, &status, &leaving.positions).await?;
                refuse_last_intact(cx, volume, &status, &leaving.positions).await?;
                refuse_lost_votes(cx, volume, &leaving.positions).await?;
                let mut after = self.remove(cx.view, volume, &leaving);
                refuse_quorum_of_fewer(cx, volume, &after, &status).await?;
                if after.layout.leaf() == volume.layout.leaf() {
                    after.need_folder_lookup(LookupDepth::All);
                }
                after
            }
        };
        common::put_id(cx.view, &self.volume, reply);
        let with_task = if self.action == RemovalAction::Start { &after } else { &**volume };
        if let Some(task) = with_task.task.as_ref().filter(|task| !task.over) {
            reply.set_str("remove-brick-id", task.id.to_string());
        }
        if after.layout.kind != Kind::Replicate {
            set_client_threads(&mut after, true, cx.view.op_version());
        }
        let hooks = Some(CommandHooks::plain("remove-brick", &volume.name));
        Ok(Some(Commit { hooks, ..Commit::next_version(after) }))
    }
}

/// For `commit`: the bricks at `positions` have what no other has, or mounts would be left without their files.
async fn refuse_losses(
    cx: &PlanContext<'_>,
    volume: &Volume,
    positions: &[usize],
) -> Result<(), Refusal> {
    // Mounts that are waited for can still put files on the leaving bricks. The way around these refusals would switch
    // the checks for such files off, so they come last.
    let of_mounts = async {
        refuse_cut_off_mounts(cx, volume, Some(FORCE_GOES_ON)).await?;
        refuse_mounts_of_absent_member(cx, volume).await?;
        refuse_unreached_sets(cx, volume, positions).await
    };
    let of_mounts = of_mounts.await;
    refuse_unmoved_files(cx, volume, positions).await?;
    refuse_lost_attributes(cx, volume, positions).await?;
    of_mounts
}
