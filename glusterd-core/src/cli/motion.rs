//! What commands that bring, take or refill bricks share.
//!
//! A brick that joins a replica set is empty and must be known as such before clients see it: see
//! `ops/node_empty_copies.rs`. Facts: glusterd-rebalance.c, glusterd-utils.c:12190, :13470 (v10.3).

use super::bricks::PlacedBrick;
use super::common::{
    PRE_VALIDATION, PoolStatus, all_done, done_here, holders, shown_host, unanswered,
};
use super::flush::flush_on;
use super::graphs::facts;
use super::set::question;
use crate::health::NodeMount;
use crate::host::BrickRoot;
use crate::model::{Brick, DefragStatus, NodeId, Refusal, Task, TaskKind, Volume};
use crate::ops::{
    BRICKS_SILENT, BlameEmpty, ContactPort, ExpectBricks, FindRebalance, FindRebalancing,
    GetBrickRoot, GetOptionFacts, JoiningBricks, MarkBricks, MarkEmpty, NOT_BLAMED, NodeError,
    PlanContext,
};
use crate::options::{Needs, NodeFacts};
use crate::volgen::{Spec, Wire, graph};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// Op-version of GlusterFS 3.6.0: older clients lose data while files move.
const MOVES_SAFELY: u32 = 30_600;
/// A rebalance process that moves only small files has ended by then.
const TASK_END_TIME: Duration = Duration::from_secs(10);
/// A brick's root, and the index by which the self-heal daemon finds it.
pub const BLAME_FOLDERS: [&str; 2] = ["", "/.glusterfs/indices/xattrop"];
const PAUSE: Duration = Duration::from_millis(200);

/// Marks new bricks before they are committed: a started volume's nodes launch them as soon as they see them,
/// and refuse what is not marked.
///
/// `after`: the volume with them. `are_copies`: they join sets of copies, and [`blame_new`] is needed too.
pub async fn mark_new(
    cx: &PlanContext<'_>,
    after: &Volume,
    placed: &[PlacedBrick],
    are_copies: bool,
    force: bool,
) -> Result<(), Refusal> {
    let volume_id = after.id.0;
    let marks = by_node(placed).into_iter();
    let marks = marks.map(|(node, bricks)| (node, MarkBricks { volume_id, bricks, force }));
    let marks = cx.ask_each(marks.collect()).await;
    all_done(cx.view, marks, PRE_VALIDATION)?;
    if !are_copies {
        return Ok(());
    }
    let dirty = by_node(placed).into_iter().map(|(node, bricks)| {
        (node, MarkEmpty { paths: bricks.into_iter().map(|(_, path)| path).collect() })
    });
    let dirty = cx.ask_each(dirty.collect()).await;
    all_done(cx.view, dirty, PRE_VALIDATION)?;
    Ok(())
}

/// Has the copies that are whole remember that new ones lack everything. Each call counts their marks up by one.
///
/// `empty`: the ids of the new ones; without any, the volume is only mounted. `replaced`: they take the place of others.
pub async fn blame_new(
    cx: &PlanContext<'_>,
    after: &Volume,
    empty: Vec<String>,
    replaced: bool,
) -> Result<(), Refusal> {
    done_here(cx, blame_request(cx, after, empty.clone(), replaced)?).await?;
    refuse_unblamed(cx, after, &empty).await
}

/// What [`blame_new`] asks of this node.
///
/// # Errors
/// The volume has no valid graph.
pub fn blame_request(
    cx: &PlanContext<'_>,
    after: &Volume,
    ids: Vec<String>,
    replaced: bool,
) -> Result<BlameEmpty, Refusal> {
    let wire = Wire::first_of(after.transport);
    let client = graph(after, Spec::Client { trusted: true, wire }, &facts(cx));
    let volfile = client.map_err(|error| Refusal::staged(error.reason))?.text();
    let (volume, has_thin_arbiter) = (after.name.to_string(), after.thin_arbiter.is_some());
    Ok(BlameEmpty { volume, volfile, ids, has_thin_arbiter, replaced })
}

/// The mount says success if any set does, and sets without the new brick always do. So the roots of the other copies are looked at, and flushed.
async fn refuse_unblamed(
    cx: &PlanContext<'_>,
    after: &Volume,
    empty: &[String],
) -> Result<(), Refusal> {
    let check = async |set: &[Brick]| {
        let (new, copies): (Vec<&Brick>, Vec<&Brick>) =
            set.iter().partition(|it| empty.contains(&it.id));
        let copies =
            copies.into_iter().filter(|it| !new.is_empty() && cx.view.alive.contains(&it.node));
        let look =
            |it: &Brick| (it.node, GetBrickRoot { path: it.path.clone(), volume_id: after.id.0 });
        let roots = cx.ask_each(copies.clone().map(look).collect()).await;
        let noted =
            Vec::from_iter(roots.iter().filter_map(|(_, root)| root.as_ref().ok()?.empty.as_ref()));
        if let Some(brick) = new.first().filter(|_| noted.is_empty()) {
            for (copy, (_, root)) in copies.zip(&roots) {
                if let Some(error) = root.as_ref().err().filter(|it| it.is_silence()) {
                    return Err(unanswered(copy, error, ""));
                }
            }
            let can_be_read = |(_, root): &(_, Result<_, NodeError>)| {
                !matches!(root, Err(NodeError::Refused { .. }))
            };
            if !roots.iter().any(can_be_read) {
                return Err(Refusal::staged(format!(
                    "{NOT_BLAMED} No other copy of {} can be read. A set that is lost for good is taken out by 'remove-brick' with 'force'.",
                    brick.spec()
                )));
            }
            tracing::warn!(brick = %brick.spec(), "no other copy says whether it has noted this one as empty");
            return Ok(());
        }
        let is_noted = |brick: &&Brick| noted.iter().any(|ids| ids.contains(&brick.id));
        if !new.iter().all(is_noted) {
            return Err(Refusal::staged(NOT_BLAMED));
        }
        let lacks_mark = |root: &Result<BrickRoot, NodeError>| {
            let ids = root.as_ref().ok().and_then(|root| root.empty.as_ref());
            ids.is_some_and(|ids| !new.iter().all(|brick| ids.contains(&brick.id)))
        };
        let unmarked = copies.clone().zip(&roots).filter(|(_, (_, root))| lacks_mark(root));
        refuse_out_of_reach(cx, after, unmarked.map(|(copy, _)| copy).collect()).await?;
        let read = copies.zip(&roots).filter(|(_, (_, root))| root.is_ok());
        flush_on(cx, &Vec::from_iter(read.map(|(copy, _)| copy)), &BLAME_FOLDERS).await;
        Ok(())
    };
    let sets = after.bricks.chunks(after.layout.leaf()).map(check);
    futures_util::future::join_all(sets).await.into_iter().collect()
}

/// A copy that is down or full takes no mark, and that passes. One that runs where this node does not reach it may have files that the
/// marked copies lack: this node is on the other side of a partition.
async fn refuse_out_of_reach(
    cx: &PlanContext<'_>,
    volume: &Volume,
    unmarked: Vec<&Brick>,
) -> Result<(), Refusal> {
    for copy in unmarked {
        let status = PoolStatus::ask(cx, vec![copy.node], volume.name.as_str(), false).await?;
        let row = status.node(copy.node).and_then(|node| node.brick(copy));
        let Some(port) = row.filter(|row| row.online).map(|row| row.port) else { continue };
        if let Ok(None) = cx.ask_here(ContactPort { host: copy.host.clone(), port }).await {
            return Err(Refusal::staged(format!(
                "{NOT_BLAMED} Brick {} runs, and this node does not reach it at port {port}. Give the command on a node that reaches all copies.",
                copy.spec()
            )));
        }
    }
    Ok(())
}

/// Has clients wait for these bricks when they hear of them. Meanwhile they go on with the bricks that they have.
pub async fn expect_new(cx: &PlanContext<'_>, joining: &JoiningBricks) {
    let expected =
        joining.bricks().map(|it| (it.node, ExpectBricks { paths: vec![it.path.clone()] }));
    let _late_at_worst = cx.ask_each(expected.collect()).await;
}

/// Host and path of each node's bricks.
pub fn by_node(placed: &[PlacedBrick]) -> BTreeMap<NodeId, Vec<(String, String)>> {
    let mut groups: BTreeMap<_, Vec<(String, String)>> = BTreeMap::new();
    for brick in placed {
        let pair = (brick.spec.host.clone(), brick.spec.path.clone());
        groups.entry(brick.node).or_default().push(pair);
    }
    groups
}

/// Asks every living node for clients that cannot follow moving files: they are too old, or hear of no change.
///
/// # Errors
/// There is such a client; `starting` is what must not start.
pub async fn refuse_unfit_clients(
    cx: &PlanContext<'_>,
    volume: &Volume,
    starting: &str,
) -> Result<(), Refusal> {
    let needs = Needs { client_op_version: Some(MOVES_SAFELY), ..Needs::default() };
    let request = GetOptionFacts { mounts: true, ..question(Some(volume.name.to_string()), needs) };
    let facts = cx.ask_all(cx.alive(), request).await;
    for (node, facts) in &facts {
        if let Ok(NodeFacts { disconnected_mount: Some((folder, pid)), .. }) = facts {
            let mount =
                NodeMount { volume: volume.name.to_string(), folder: folder.clone(), pid: *pid };
            return Err(Refusal::staged(format!(
                "The mount {folder} on {} is connected to no glusterd and hears of no change. Starting {starting} \
                 in this state could lead to data loss. {} first.",
                shown_host(cx.view, *node),
                mount.remedy()
            )));
        }
    }
    let mut old = facts.into_iter().filter_map(|(_, facts)| facts.ok()?.old_client);
    match old.next() {
        None => Ok(()),
        // The last sentence is not stock's.
        Some(client) => Err(Refusal::staged(format!(
            "Volume {} has one or more connected clients of a version lower than \
             GlusterFS-v3.6.0. Starting {starting} in this state could lead to data loss.\nPlease \
             disconnect those clients before attempting this command again. One of them is {}.",
            volume.name, client.identifier
        ))),
    }
}

/// A process that was told to stop finishes the files that it is copying. One of them may arrive on a leaving brick after that brick's
/// own files were listed, and would leave the volume with it. A copy that joins meanwhile keeps the file's former place, and clients
/// read that one later. A snapshot, or a stop of the volume, would have the file twice. Waits up to 10 seconds.
///
/// # Errors
/// A process of the volume's last task still runs.
pub async fn refuse_former_task(cx: &PlanContext<'_>, volume: &Volume) -> Result<(), Refusal> {
    refuse_stopping_task(cx, volume).await?;
    refuse_task_without_daemon(cx, volume, false).await
}

/// The same for the start of a removal, which unlike a repair can wait until bricks answer.
///
/// # Errors
/// Also if a node of the last task is away, and no brick says whether its process runs.
pub async fn refuse_possible_task(cx: &PlanContext<'_>, volume: &Volume) -> Result<(), Refusal> {
    refuse_stopping_task(cx, volume).await?;
    refuse_task_without_daemon(cx, volume, true).await
}

async fn refuse_stopping_task(cx: &PlanContext<'_>, volume: &Volume) -> Result<(), Refusal> {
    let (mut nodes, begun) = (holders(cx.view, volume), Instant::now());
    let has_completed = |node: &NodeId| {
        let progress =
            volume.task.as_ref().and_then(|task| cx.view.progress.get(&(task.id, *node)));
        progress.is_some_and(|it| it.status == DefragStatus::Complete)
    };
    nodes.retain(|node| !has_completed(node));
    while volume.task.is_some() {
        let found = cx.ask_all(nodes, FindRebalance { volume: volume.name.to_string() }).await;
        // A daemon of a former build cannot tell.
        let may_run = |runs: &Result<Option<String>, NodeError>| match runs {
            Ok(pid) => pid.is_some(),
            Err(error) => !error.is_gone() && !error.is_of_older_build(),
        };
        let found: Vec<_> = found.into_iter().filter(|(_, runs)| may_run(runs)).collect();
        let Some((node, runs)) = found.first() else { break };
        if begun.elapsed() >= TASK_END_TIME {
            let host = shown_host(cx.view, *node);
            return Err(Refusal::staged(match runs {
                // The third sentence is not stock's.
                Ok(pid) => format!(
                    "Rebalance is in progress. Please retry after completion. Process {} on {host} has yet to finish the files that it moves. If it hangs at a brick that has failed, end it.",
                    pid.as_deref().unwrap_or_default()
                ),
                Err(error) => {
                    format!("{host} does not say whether it still moves files ({})", error.text())
                }
            }));
        }
        nodes = found.iter().map(|(node, _)| *node).collect();
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

/// A process whose daemon is away is not told to stop. It is connected to all bricks, so the other nodes can tell it from a machine that is
/// off. Waits up to 10 seconds, also for a first answer of bricks that run. `must_know`: the silence of all bricks does not pass.
async fn refuse_task_without_daemon(
    cx: &PlanContext<'_>,
    volume: &Volume,
    must_know: bool,
) -> Result<(), Refusal> {
    let away = volume.bricks.iter().filter(|brick| !cx.view.alive.contains(&brick.node));
    let away =
        Vec::from_iter(BTreeSet::from_iter(away.map(|brick| brick.host.as_str()))).join(", ");
    if away.is_empty() {
        return Ok(());
    }
    let (request, begun) = (FindRebalancing { volume: volume.name.to_string() }, Instant::now());
    // The last answers stand while all bricks are silent.
    let mut found = Vec::new();
    loop {
        let now = cx.ask_all(holders(cx.view, volume), request.clone()).await;
        let may_answer = now
            .iter()
            .any(|(_, it)| it.as_ref().is_err_and(|it| it.text().contains(BRICKS_SILENT)));
        let now = Vec::from_iter(now.into_iter().filter_map(|(_, it)| it.ok()));
        if !now.is_empty() {
            found = now;
        }
        let (is_unknown, is_late) =
            (found.is_empty() && volume.task.is_some(), begun.elapsed() >= TASK_END_TIME);
        let text = match found.iter().flatten().next() {
            // The first two sentences are stock's.
            Some(address) => format!(
                "Rebalance is in progress. Please retry after completion. A rebalance process at {address} is connected to the bricks, and \
                 cannot be stopped while glusterd on {away} is away. Bring that back, or end the process. Bricks forget a machine that \
                 is off within a minute."
            ),
            None if is_unknown && (must_know || may_answer && !is_late) => format!(
                "No brick says whether a rebalance process still runs on {away}, whose glusterd is away. It could move files to the \
                 bricks that leave. Bring that glusterd back, or repeat the command when a brick answers on a node with this build."
            ),
            None if is_unknown && may_answer => {
                tracing::warn!(volume = %volume.name, away, "no brick says whether a rebalance process runs there");
                return Ok(());
            }
            None => return Ok(()),
        };
        if is_late {
            return Err(Refusal::staged(text));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// A task that begins now; the arguments are its fields.
pub fn new_task(cx: &PlanContext<'_>, kind: TaskKind, command: u32, bricks: Vec<String>) -> Task {
    // Layouts of this run carry it: not 0 and not 1, which mean none and invalid.
    let commit_hash = (cx.fresh[1].as_u128() as u32) | 0x100;
    let status = DefragStatus::Started;
    Task { id: cx.fresh[0], kind, command, commit_hash, status, bricks, over: false }
}
