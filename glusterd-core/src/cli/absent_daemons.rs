//! Members whose daemon is away. If their machine is up, their bricks and workers run on, and their mounts hear of no change.
//!
//! Nothing tells a machine that is cut off from one that is off. Stock's daemon never looks.

use crate::model::{Brick, Refusal, Status, Volume, daemon_port};
use crate::ops::{ContactHost, ContactPort, PlanContext};
use crate::options::takes_writes;
use std::collections::BTreeSet;

/// The first name of each member that is away.
pub fn names_of_away<'a>(cx: &PlanContext<'a>) -> impl Iterator<Item = &'a String> {
    let away = cx.view.others().filter(|peer| !cx.view.alive.contains(&peer.id));
    away.filter_map(|peer| peer.hostnames.first())
}

/// A member that is away while its machine answers.
pub async fn first_without_daemon(cx: &PlanContext<'_>) -> Option<String> {
    that_answer(cx, names_of_away(cx).collect()).await.into_iter().next()
}

async fn that_answer(cx: &PlanContext<'_>, hosts: BTreeSet<&String>) -> Vec<String> {
    let contact = |host: &String| (cx.view.me, ContactHost { host: host.clone() });
    let answers = cx.ask_each(hosts.into_iter().map(contact).collect()).await;
    answers.into_iter().filter_map(|(_, host)| host.ok()?).collect()
}

/// For a change of bricks. Mounts outlive a stop of their volume, and no brick lists them then.
///
/// # Errors
/// The volume is stopped, and a member is away whose machine answers. With `force` only if it takes connections at the daemon's port: mounts
/// stay with a daemon that is frozen, and go on to another one from a daemon that has ended.
pub async fn refuse_unseen_mounts(
    cx: &PlanContext<'_>,
    volume: &Volume,
    force: bool,
) -> Result<(), Refusal> {
    let found = match (volume.status, force) {
        (Status::Stopped, false) => first_without_daemon(cx).await,
        (Status::Stopped, true) => first_with_daemon(cx, names_of_away(cx)).await,
        _ => None,
    };
    let Some(host) = found else { return Ok(()) };
    Err(Refusal::staged(format!(
        "{host} is up and its glusterd is away. Mounts of {0} that get their volfiles there would not hear of this change, and miss \
         files. Bring glusterd back there, switch that machine off, or start {0} first, so that its bricks tell whether there are any.",
        volume.name
    )))
}

/// The first of these hosts at which something listens on the daemon's port.
pub(super) async fn first_with_daemon<'h>(
    cx: &PlanContext<'_>,
    hosts: impl IntoIterator<Item = &'h String>,
) -> Option<String> {
    let hosts = Vec::from_iter(hosts);
    let contact =
        |host: &&String| (cx.view.me, ContactPort { host: (*host).clone(), port: daemon_port() });
    let answers = cx.ask_each(hosts.iter().map(contact).collect()).await;
    let mut answers = hosts.into_iter().zip(answers);
    answers.find(|(_, (_, it))| matches!(it, Ok(Some(_)))).map(|(host, _)| host.clone())
}

/// For a command that gives up the bricks of a stopped volume.
///
/// # Errors
/// Enough bricks of a set to take writes are on machines that answer without their daemon, and have not heard of the stop.
pub async fn refuse_unstopped_sets(cx: &PlanContext<'_>, volume: &Volume) -> Result<(), Refusal> {
    let is_away = |brick: &Brick| !cx.view.alive.contains(&brick.node);
    let sets =
        volume.bricks.chunks(volume.layout.leaf()).filter(|set| takes_writes(volume, set, is_away));
    let up = that_answer(cx, hosts_of_away(cx, sets.clone().flatten())).await;
    let may_run = |brick: &Brick| up.contains(&brick.host);
    let mut unstopped = sets.filter(|set| takes_writes(volume, set, may_run)).flatten();
    let Some(brick) = unstopped.find(|it| may_run(it)) else { return Ok(()) };
    Err(Refusal::staged(format!(
        "{0} is up and its glusterd is away, so the brick {1} may still run and take writes, which would be lost. Bring glusterd back \
         on {0}, or switch that machine off.",
        brick.host,
        brick.spec()
    )))
}

/// For the start of a task. Its processes list folders from the set that they reach first (`supervise/missed_folders.rs`), and wait ten
/// seconds for a set with a machine that does not answer.
///
/// # Errors
/// The first set has such a machine, and another set has none.
pub async fn refuse_late_first_set(cx: &PlanContext<'_>, volume: &Volume) -> Result<(), Refusal> {
    let mut sets = volume.bricks.chunks(volume.layout.leaf());
    let first = sets.next().unwrap_or_default();
    if volume.layout.leaf() == 1
        || sets.len() == 0
        || first.iter().all(|it| cx.view.alive.contains(&it.node))
    {
        return Ok(());
    }
    let away = hosts_of_away(cx, &volume.bricks);
    let up = that_answer(cx, away.clone()).await;
    let is_silent = |brick: &Brick| away.contains(&brick.host) && !up.contains(&brick.host);
    let has_faster = sets.any(|set| !set.iter().any(is_silent));
    let Some(brick) = first.iter().find(|it| has_faster && is_silent(it)) else { return Ok(()) };
    Err(Refusal::staged(format!(
        "The machine of the brick {} does not answer. Files would be moved only out of those folders that a later set has already, and \
         no failure be counted. Bring it back, or replace the brick first.",
        brick.spec()
    )))
}

fn hosts_of_away<'b>(
    cx: &PlanContext<'_>,
    bricks: impl IntoIterator<Item = &'b Brick>,
) -> BTreeSet<&'b String> {
    let away = bricks.into_iter().filter(|it| !cx.view.alive.contains(&it.node));
    away.map(|it| &it.host).collect()
}
