//! `volume rebalance …`, and `volume remove-brick … status|stop`: one procedure.
//!
//! Facts: glusterd-rebalance.c:433-1330; glusterd-op-sm.c:4665-4750 (fix-layout in replies);
//! glusterd-utils.c `glusterd_volume_rebalance_use_rsp_dict` (order of nodes) (v10.3).

use super::absent_daemons::refuse_late_first_set;
use super::common::{self, CommandArgs, shown_host};
use super::compression::refuse_compression;
use super::hosts::find_bricks;
use super::missing_mounts::refuse_missing_mounts;
use super::motion::{new_task, refuse_former_task, refuse_unfit_clients};
use crate::model::{DefragStatus, NodeId, Refusal, Task, TaskKind, Volume};
use crate::ops::{
    Access, AskRebalance, AwaitClients, Commit, Operation, PlanContext, RebalanceState,
};
use crate::rpc::Dict;
use crate::store::View;
use async_trait::async_trait;
use std::collections::BTreeMap;

/// `gf_cli_defrag_type` as far as it can be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RebalanceAction {
    /// With the number that was sent, which the processes are given too.
    Start(TaskKind, u32),
    Stop,
    Status,
}

/// The number of `start force`.
const START_FORCE: u32 = 5;

/// From here on this node is the last one in replies, not the first.
const OWN_ROW_LAST: u32 = 60_000;

/// DEFRAG_VOLUME.
pub struct Defrag {
    volume: String,
    action: RebalanceAction,
    /// Typed as `remove-brick`, about these bricks.
    removal: Option<Vec<String>>,
}

impl Defrag {
    pub fn parse(dict: &Dict) -> Result<Defrag, Refusal> {
        let args = CommandArgs(dict);
        let volume = args.text("volname", "Failed to get volume name")?;
        let code: u32 = args.number("rebalance-command", "Failed to get command")?;
        let action = match code {
            1 | START_FORCE => RebalanceAction::Start(TaskKind::Rebalance, code),
            2 => RebalanceAction::Stop,
            3 => RebalanceAction::Status,
            4 => RebalanceAction::Start(TaskKind::FixLayout, code),
            _ => return Err(Refusal::handler("Operation failed")),
        };
        let bricks = (1..).map_while(|n| dict.str(&format!("brick{n}"))).map(str::to_owned);
        let typed = dict.str("cmd-str").is_some_and(|text| text.contains("remove-brick"));
        Ok(Defrag { volume, action, removal: typed.then(|| bricks.collect()) })
    }

    fn check(&self, volume: &Volume, leaving: &[bool]) -> Result<(), Refusal> {
        let no = |text: String| Err(Refusal::staged(text));
        let name = &volume.name;
        if volume.bricks.len() <= volume.layout.leaf() {
            return no(format!(
                "Volume {name} is not a distribute volume or contains only 1 brick.\nNot \
                 performing rebalance"
            ));
        }
        if !volume.is_started() {
            return no(format!("Volume {name} needs to be started to perform rebalance"));
        }
        match self.action {
            RebalanceAction::Stop | RebalanceAction::Status => self.check_task(volume, leaving),
            RebalanceAction::Start(..) => Ok(()),
        }
    }

    fn check_start(&self, volume: &Volume) -> Result<(), Refusal> {
        let name = &volume.name;
        if volume.task.as_ref().is_some_and(Task::is_open_removal) {
            return Err(Refusal::staged(format!(
                "A remove-brick task on volume {name} is not yet committed. Either commit or stop \
                 the remove-brick task."
            )));
        }
        if volume.is_moving() {
            return Err(Refusal::staged(format!("Rebalance on {name} is already started")));
        }
        Ok(())
    }

    fn check_task(&self, volume: &Volume, leaving: &[bool]) -> Result<(), Refusal> {
        let name = &volume.name;
        let task = volume.task.as_ref().filter(|task| !task.over);
        let removes = task.is_some_and(|task| task.kind == TaskKind::RemoveBrick);
        match &self.removal {
            None if task.is_none() || removes => {
                Err(Refusal::staged(format!("Rebalance not started for volume {name}.")))
            }
            Some(_) if !removes => {
                Err(Refusal::staged(format!("remove-brick not started for volume {name}.")))
            }
            Some(_) if !leaving.iter().all(|leaves| *leaves) => {
                Err(Refusal::staged(format!("Incorrect brick for volume {name}")))
            }
            _ => Ok(()),
        }
    }

    /// The processes have been asked to stop; here their end becomes what the pool wants.
    fn stop(&self, volume: &Volume, rows: &NodeRows) -> Volume {
        let mut after = volume.clone();
        let mut marked = false;
        for brick in &mut after.bricks {
            marked |= std::mem::take(&mut brick.decommissioned);
        }
        after.version += u32::from(marked);
        let ends: Vec<DefragStatus> = rows
            .values()
            .filter_map(|row| DefragStatus::from_code(row.status))
            .filter(|status| status.is_final())
            .collect();
        if let Some(task) = &mut after.task {
            task.over = true;
            if task.status == DefragStatus::Started {
                task.status = match DefragStatus::of_all(&ends) {
                    DefragStatus::NotStarted => DefragStatus::Stopped,
                    status => status,
                };
            }
        }
        after
    }
}

type NodeRows = BTreeMap<NodeId, RebalanceState>;

#[async_trait]
impl Operation for Defrag {
    fn access(&self) -> Access {
        Access::change_if(self.action != RebalanceAction::Status, &self.volume)
    }

    fn moves_files(&self) -> bool {
        matches!(self.action, RebalanceAction::Start(..))
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let volume = common::volume(cx.view, &self.volume)?;
        let removed = self.removal.as_deref().unwrap_or_default();
        let known = find_bricks(cx, volume, removed).await?;
        let leaving = known.into_iter();
        let leaving = leaving.map(|at| at.is_some_and(|at| volume.bricks[at].decommissioned));
        self.check(volume, &leaving.collect::<Vec<bool>>())?;
        let mut rows = None;
        let after = match self.action {
            RebalanceAction::Start(kind, command) => {
                if command != START_FORCE {
                    refuse_unfit_clients(cx, volume, "rebalance").await?;
                }
                self.check_start(volume)?;
                if kind == TaskKind::Rebalance {
                    refuse_compression(volume)?;
                }
                // The new process would take the place of that one in the middle of a file.
                refuse_former_task(cx, volume).await?;
                refuse_late_first_set(cx, volume).await?;
                // Files that move to bricks which a client does not know are lost from its sight.
                let _late_at_worst = cx.ask_here(AwaitClients).await;
                if command != START_FORCE && kind == TaskKind::Rebalance {
                    refuse_missing_mounts(cx, volume, " 'start force' goes on without them.")
                        .await?;
                }
                let task = Some(new_task(cx, kind, command, vec![]));
                Some(Volume { task, ..Volume::clone(volume) })
            }
            RebalanceAction::Stop | RebalanceAction::Status => {
                let stop = self.action == RebalanceAction::Stop;
                let request = AskRebalance { volume: self.volume.clone(), stop };
                let found = cx.ask_all(cx.alive(), request).await;
                common::refuse_unasked(cx.view, &found)?;
                let found: NodeRows =
                    found.into_iter().filter_map(|(node, row)| Some((node, row.ok()?))).collect();
                let after = stop.then(|| self.stop(volume, &found));
                rows = Some(found);
                after
            }
        };
        common::put_id(cx.view, &self.volume, reply);
        if let Some(task) = after.as_ref().unwrap_or(volume).task.as_ref() {
            let key = match task.kind {
                TaskKind::RemoveBrick => "remove-brick-id",
                TaskKind::Rebalance | TaskKind::FixLayout => "rebalance-id",
            };
            reply.set_str(key, task.id.to_string());
            if let Some(rows) = rows {
                table(cx.view, &rows, task, reply);
            }
        }
        Ok(after.map(Commit::volume))
    }
}

/// A row for each node that answered; one that did not leaves its number unused.
fn table(view: &View, rows: &NodeRows, task: &Task, reply: &mut Dict) {
    let mut count = 0;
    for (i, node) in in_order(view).into_iter().enumerate() {
        let Some(row) = rows.get(&node) else { continue };
        count = i + 1;
        let mut int = |key: &str, value: u64| reply.set_int(format!("{key}-{count}"), value);
        int("files", row.counts.files);
        int("size", row.counts.bytes);
        int("lookups", row.counts.scanned);
        int("failures", row.counts.failures);
        int("skipped", row.counts.skipped);
        int("time-left", row.seconds_left);
        // Shown as a fix of the layout: 5 to 8 for 1 to 4.
        let fixes = task.kind == TaskKind::FixLayout && (1..=4).contains(&row.status);
        int("status", u64::from(row.status) + if fixes { 4 } else { 0 });
        reply.set_double(format!("run-time-{count}"), row.counts.seconds);
        reply.set_str(format!("node-uuid-{count}"), node.to_string());
        reply.set_str(format!("node-name-{count}"), shown_host(view, node));
    }
    reply.set_int("count", count as u64);
}

fn in_order(view: &View) -> Vec<NodeId> {
    let mut nodes: Vec<NodeId> = view.others().map(|peer| peer.id).collect();
    let at = if view.op_version() < OWN_ROW_LAST { 0 } else { nodes.len() };
    nodes.insert(at, view.me);
    nodes
}
