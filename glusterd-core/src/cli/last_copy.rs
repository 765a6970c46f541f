//! Bricks that must not leave their set of copies or fragments, because those that stay cannot stand in for them.
//!
//! Stock's daemon does not look. An administrator who gives up what a brick has stops it first, by `reset-brick … start`: one that
//! has crashed may be started again.

use super::common::{PoolStatus, set_of};
use super::new_copies::{copies_that_count, empty_copies, lacking_names, without_given_up};
use super::restarted::await_returning_mounts;
use super::staying_bricks::bricks_lacking_mounts;
use crate::host::{FragmentVersions, TOO_MANY_UNHEALED};
use crate::model::{Brick, Kind, Layout, NodeId, Refusal, Status, Volume, daemon_port};
use crate::ops::{
    ContactPort, FindMounts, FindUnhealed, GetFragmentVersions, GetStatus, NodeError, PlanContext,
    Responses,
};
use crate::options::{has_client_quorum, refuse_unreachable_quorum, takes_writes};
use std::collections::BTreeSet;
use std::time::Duration;
use uuid::Uuid;

/// Fragments of a file that is being written differ for a moment; those that are not healed differ at each look.
const LOOKS: usize = 3;
const PAUSE: Duration = Duration::from_millis(200);

/// A copy that leaves, and those with data of its set that stay.
struct Handover<'a> {
    leaving: &'a Brick,
    /// It has no data, and may be the last that knows which copies are behind.
    is_arbiter: bool,
    staying: Vec<&'a Brick>,
}

/// Which bricks run of the sets that hand files over, for the checks below; of a stopped volume, which would. `positions`: of the bricks
/// that leave.
///
/// # Errors
/// The node of one of them is in the pool and does not say.
pub async fn status_of_sets(
    cx: &PlanContext<'_>,
    volume: &Volume,
    positions: &[usize],
) -> Result<PoolStatus, Refusal> {
    let stays_in_part = |at: &usize| set_of(volume, *at).any(|(it, _)| !positions.contains(&it));
    let leaving: Vec<usize> = positions.iter().copied().filter(stays_in_part).collect();
    let bricks = Vec::from_iter(leaving.iter().flat_map(|at| set_of(volume, *at)).map(|it| it.1));
    let holders: BTreeSet<NodeId> = bricks.iter().map(|brick| brick.node).collect();
    let nodes = cx.alive().into_iter().filter(|node| holders.contains(node)).collect();
    let asked = GetStatus { volume: volume.name.to_string(), detail: false };
    let responses = cx.ask_all(nodes, asked).await;
    refuse_silent(volume, &leaving, &responses)?;
    let mut status = PoolStatus::of(responses);
    if volume.status == Status::Stopped {
        status.count_readable(cx, volume, bricks).await;
    }
    Ok(status)
}

/// A node that has gone meanwhile counts as one that is away.
fn refuse_silent<T>(
    volume: &Volume,
    leaving: &[usize],
    responses: &Responses<T>,
) -> Result<(), Refusal> {
    let with_data = leaving.iter().filter(|at| !volume.layout.is_arbiter(**at));
    for brick in with_data.map(|at| &volume.bricks[*at]) {
        if let Some((_, Err(error))) = responses.iter().find(|(node, _)| *node == brick.node)
            && !error.is_gone()
        {
            return Err(Refusal::staged(format!(
                "Brick {} may have files that no other brick has, and its node does not say ({}). 'glusterd health' tells what is \
                 wrong there. To give up what only this brick has, switch that machine off.",
                brick.spec(),
                error.text()
            )));
        }
    }
    Ok(())
}

/// `positions`: of the bricks that leave. Of one whose node is away, or that is down and cannot be read, nothing is known, and it
/// may leave.
///
/// # Errors
/// One of them is the last of its set that runs, has files that none of the others has in full, has too many to heal for a look, or runs and does not say.
pub async fn refuse_last_copies(
    cx: &PlanContext<'_>,
    volume: &Volume,
    status: &PoolStatus,
    positions: &[usize],
) -> Result<(), Refusal> {
    let handovers = handovers(volume, positions);
    if handovers.is_empty() {
        return Ok(());
    }
    let empty = empty_copies(cx, volume, status, positions).await?;
    for Handover { leaving, is_arbiter, staying } in &handovers {
        let Some(runs) = status.is_online(leaving) else { continue };
        let is_alone = staying.iter().all(|brick| status.is_online(brick) != Some(true));
        if runs && is_alone && !is_arbiter {
            let why = format!(
                "is the only copy that is known to run. These are down, or their glusterd is: {}",
                specs(staying)
            );
            return Err(refusal(volume, leaving, &why));
        }
        // A copy that is down serves nobody, and may never return.
        let serves = |brick: &&&Brick| !runs || is_alone || status.is_online(brick) == Some(true);
        let serving: Vec<&Brick> = staying.iter().filter(serves).copied().collect();
        let with_files = without_given_up(cx, volume, Some(status), serving.clone()).await;
        let ids = Vec::from_iter(with_files.iter().map(|brick| brick.id.as_str()));
        let ids = copies_that_count(&empty, &leaving.id, &ids);
        let asked = FindUnhealed { path: leaving.path.clone(), ids };
        match cx.ask(leaving.node, asked).await {
            Ok(None) => {}
            Ok(Some(gfid)) => {
                let why = format!(
                    "has files that are not healed on {} yet, as <gfid:{gfid}>",
                    specs(&serving)
                );
                return Err(refusal(volume, leaving, &why));
            }
            Err(error) if runs || error.text().contains(TOO_MANY_UNHEALED) => {
                let why = format!("may have files that no other copy has ({})", error.text());
                return Err(refusal(volume, leaving, &why));
            }
            Err(error) => {
                let (brick, why) = (leaving.spec(), error.text());
                tracing::warn!(%brick, why, "it is not known whether other copies have this brick's files");
            }
        }
    }
    Ok(())
}

/// For the brick at position `at`, which an empty one is to replace.
///
/// # Errors
/// It has mounts, and they could not write until the new one is healed.
pub async fn refuse_lost_quorum(
    cx: &PlanContext<'_>,
    volume: &Volume,
    status: &PoolStatus,
    at: usize,
) -> Result<(), Refusal> {
    let harm = match find_silent_thin_arbiter(cx, volume, status, &volume.bricks[at]).await {
        Some(harm) => Some(harm),
        None => find_lost_quorum(cx, volume, status, at).await,
    };
    let Some(harm) = harm else { return Ok(()) };
    let (name, brick) = (&volume.name, volume.bricks[at].spec());
    Err(Refusal::staged(format!(
        "{harm}. To go on all the same, stop the brick first, by giving this twice: gluster volume reset-brick {name} {brick} start"
    )))
}

/// Sentences that say why mounts could not write without the brick at position `at`, and what helps. `None`: they could, or there are none.
pub async fn find_lost_quorum(
    cx: &PlanContext<'_>,
    volume: &Volume,
    status: &PoolStatus,
    at: usize,
) -> Option<String> {
    let (leaf, leaving) = (volume.layout.leaf(), &volume.bricks[at]);
    let way_around = match volume.layout.kind {
        Kind::Distribute => return None,
        Kind::Replicate => format!("set {} cluster.quorum-type none", volume.name),
        Kind::Disperse => format!("reset {} disperse.quorum-count", volume.name),
    };
    let set = Vec::from_iter(set_of(volume, at).map(|(_, brick)| brick));
    // A brick runs on without its daemon, but the mounts' next graph does not find its port.
    let mut up: Vec<bool> = set.iter().map(|brick| status.is_online(brick) == Some(true)).collect();
    let has_quorum = |up: &[bool]| has_client_quorum(&volume.layout, &volume.options, up);
    let had_quorum = has_quorum(&up);
    // A file needs a quorum of the copies that have its name.
    let lacking = match volume.layout.kind == Kind::Replicate && had_quorum && up[at % leaf] {
        true => {
            let running = set.iter().zip(&up).filter(|(_, up)| **up).map(|(brick, _)| *brick);
            lacking_names(cx, &Vec::from_iter(running)).await
        }
        false => BTreeSet::new(),
    };
    let unreached = match had_quorum && up[at % leaf] && volume.is_started() {
        true => bricks_lacking_mounts(cx, volume, at).await,
        false => BTreeSet::new(),
    };
    up[at % leaf] = false;
    let lacks_bricks = !has_quorum(&up);
    up.iter_mut().zip(&set).for_each(|(up, brick)| *up &= !unreached.contains(&brick.id));
    let lacks_mounts = !has_quorum(&up);
    up.iter_mut().zip(&set).for_each(|(up, brick)| *up &= !lacking.contains(&brick.id));
    if !had_quorum || has_quorum(&up) || !has_mounts(cx, volume, leaving).await {
        return None;
    }
    let (name, brick) = (&volume.name, leaving.spec());
    let remedy = match (lacks_bricks, lacks_mounts) {
        (true, _) => format!(
            "Start the other nodes, their glusterd and their bricks (gluster volume start {name} force)"
        ),
        (_, true) => format!(
            "Some mounts have no connection to another brick of the set, as 'gluster volume status {name} clients' shows: let them reach it"
        ),
        _ => format!(
            "Another copy lacks files: wait until 'gluster volume heal {name} info' lists nothing"
        ),
    };
    Some(format!(
        "Without brick {brick} its set has no quorum, and mounts would fail until the new brick is healed. {remedy}, or do without a quorum until then: gluster volume {way_around}"
    ))
}

/// One of two copies serves only beside the thin arbiter.
pub async fn find_silent_thin_arbiter(
    cx: &PlanContext<'_>,
    volume: &Volume,
    status: &PoolStatus,
    leaving: &Brick,
) -> Option<String> {
    let runs = status.is_online(leaving) == Some(true);
    let (host, port) = volume.thin_arbiter_address(daemon_port()).filter(|_| runs)?;
    let accepts = cx.ask_here(ContactPort { host: host.to_owned(), port }).await;
    if accepts.is_ok_and(|accepts| accepts.is_some()) || !has_mounts(cx, volume, leaving).await {
        return None;
    }
    Some(format!(
        "The thin arbiter does not answer at {host}:{port}, and without brick {} mounts would fail until the new brick is healed. \
         Start the thin arbiter",
        leaving.spec()
    ))
}

/// For a removal that makes `after` of `volume`.
///
/// # Errors
/// A set with mounts has a quorum now, and those of its copies that stay, and that its mounts reach, have none; or they are too few ever to have one.
pub async fn refuse_quorum_of_fewer(
    cx: &PlanContext<'_>,
    volume: &Volume,
    after: &Volume,
    status: &PoolStatus,
) -> Result<(), Refusal> {
    if after.layout.leaf() == volume.layout.leaf() {
        return Ok(());
    }
    let runs = |brick: &Brick| status.is_online(brick) == Some(true);
    refuse_unreachable_quorum(volume, after)?;
    let name = &volume.name;
    let leaf = volume.layout.leaf();
    let sets = volume.bricks.chunks(leaf).zip(after.bricks.chunks(after.layout.leaf()));
    for (set, (now, then)) in sets.enumerate().filter(|(_, it)| takes_writes(volume, it.0, runs)) {
        let remedy = if takes_writes(after, then, runs) {
            let leaves = |it: &Brick| runs(it) && then.iter().all(|stays| stays.id != it.id);
            let Some(at) = now.iter().position(leaves) else { continue };
            let unreached = bricks_lacking_mounts(cx, volume, set * leaf + at).await;
            if takes_writes(after, then, |it| runs(it) && !unreached.contains(&it.id)) {
                continue;
            }
            format!(
                "Some mounts have no connection to one of them, as 'gluster volume status {name} clients' shows: let them reach it, or unmount"
            )
        } else {
            format!(
                "Start those that are down (gluster volume start {name} force), or do without a quorum: gluster volume set {name} cluster.quorum-type none"
            )
        };
        // A brick behind a firewall has no mounts while the others have some.
        let looks = now.iter().filter(|it| runs(it)).map(|it| has_mounts(cx, volume, it));
        if futures_util::future::join_all(looks).await.contains(&true) {
            return Err(Refusal::staged(format!(
                "The bricks {} would have no quorum, and mounts would fail. {remedy}",
                specs(&Vec::from_iter(then))
            )));
        }
    }
    Ok(())
}

/// For a brick that runs. If it or its node does not say, it may have some.
async fn has_mounts(cx: &PlanContext<'_>, volume: &Volume, brick: &Brick) -> bool {
    await_returning_mounts(cx, volume).await;
    let mounts = cx.ask(brick.node, FindMounts { volume: volume.name.to_string() }).await;
    !mounts.is_ok_and(|found| found.get(&brick.path).is_some_and(BTreeSet::is_empty))
}

/// The same as [`refuse_last_copies`] for the brick at position `at` of a dispersed volume. Of one that is down nothing is known, and it may leave.
///
/// # Errors
/// It has fragments of a file of which the others that run have too few, or does not say. Healing would delete those.
pub async fn refuse_needed_fragments(
    cx: &PlanContext<'_>,
    volume: &Volume,
    status: &PoolStatus,
    at: usize,
) -> Result<(), Refusal> {
    let why = match find_needed_fragment(cx, volume, status, at).await {
        Ok(None) => return Ok(()),
        Ok(Some(gfid)) => format!(
            "has fragments without which files cannot be read until they are healed, as <gfid:{gfid}>; a new brick that stays \
             empty needs 'gluster volume heal {} full'",
            volume.name
        ),
        Err(error) => format!("may have fragments that are needed ({})", error.text()),
    };
    Err(refusal(volume, &volume.bricks[at], &why))
}

/// The gfid of such a file.
pub(super) async fn find_needed_fragment(
    cx: &PlanContext<'_>,
    volume: &Volume,
    status: &PoolStatus,
    at: usize,
) -> Result<Option<Uuid>, NodeError> {
    let (layout, leaving) = (&volume.layout, &volume.bricks[at]);
    if layout.kind != Kind::Disperse {
        return Ok(None);
    }
    let runs = |brick: &Brick| status.is_online(brick) == Some(true);
    if !runs(leaving) {
        return Ok(None);
    }
    let set = set_of(volume, at).map(|(_, brick)| brick);
    let staying: Vec<&Brick> = set.filter(|it| it.id != leaving.id && runs(it)).collect();
    let ask = |brick: &Brick, gfids| {
        (brick.node, GetFragmentVersions { path: brick.path.clone(), gfids })
    };
    let mut suspects: Option<Vec<Uuid>> = None;
    for _ in 0..LOOKS {
        if suspects.is_some() {
            tokio::time::sleep(PAUSE).await;
        }
        let (node, asked) = ask(leaving, suspects);
        let own = cx.ask(node, asked).await?;
        let asked = staying.iter().map(|brick| ask(brick, Some(own.keys().copied().collect())));
        let answers = cx.ask_each(asked.collect()).await;
        let others: Vec<_> = answers.into_iter().filter_map(|(_, answer)| answer.ok()).collect();
        let needed = needed_fragments(&own, &others, layout);
        if needed.is_empty() {
            return Ok(None);
        }
        suspects = Some(needed);
    }
    Ok(suspects.into_iter().flatten().next())
}

/// The files of which `others`, the bricks of the set that run and answer, have too few fragments like those in `own`; but
/// not those that no brick which is down could make whole.
fn needed_fragments(
    own: &FragmentVersions,
    others: &[FragmentVersions],
    layout: &Layout,
) -> Vec<Uuid> {
    let enough = layout.needed_fragments();
    let is_needed = |(gfid, version): &(&Uuid, &String)| {
        let alike = others.iter().filter(|other| other.get(gfid) == Some(version)).count();
        alike < enough && others.len() - alike <= layout.redundancy as usize
    };
    own.iter().filter(is_needed).map(|(gfid, _)| *gfid).collect()
}

/// Whole sets that leave hand nothing over.
fn handovers<'a>(volume: &'a Volume, positions: &[usize]) -> Vec<Handover<'a>> {
    let layout = &volume.layout;
    let has_data = |at: &usize| layout.kind == Kind::Replicate && !layout.is_arbiter(*at);
    let handover = |at: usize| {
        let first = at / layout.leaf() * layout.leaf();
        let set = (first..first + layout.leaf()).filter(has_data);
        let staying = set.filter(|other| !positions.contains(other));
        let staying = staying.filter_map(|other| volume.bricks.get(other)).collect();
        Handover { leaving: &volume.bricks[at], is_arbiter: layout.is_arbiter(at), staying }
    };
    let all = positions.iter().copied().map(handover);
    all.filter(|handover| !handover.staying.is_empty()).collect()
}

fn specs(bricks: &[&Brick]) -> String {
    bricks.iter().map(|brick| brick.spec().to_string()).collect::<Vec<_>>().join(", ")
}

fn refusal(volume: &Volume, leaving: &Brick, why: &str) -> Refusal {
    let (name, brick) = (&volume.name, leaving.spec());
    Refusal::staged(format!(
        "Brick {brick} {why}. Start all bricks (gluster volume start {name} force) and wait until 'gluster volume heal \
         {name} info' lists nothing; files in split-brain need your decision. To give up what only this brick has, stop \
         it while the volume is started, by giving this twice: gluster volume reset-brick {name} {brick} start"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fragment_is_needed_if_it_is_the_last_that_makes_enough() {
        let brick = |version: &str| match version {
            "" => FragmentVersions::new(),
            _ => [(Uuid::nil(), version.to_owned())].into(),
        };
        let check = |others: &[&str], redundancy: u32, want: bool| {
            let layout = Layout { disperse: 3 * redundancy, redundancy, ..Layout::DISTRIBUTE };
            let versions: Vec<_> = others.iter().map(|version| brick(version)).collect();
            assert_eq!(
                needed_fragments(&brick("2"), &versions, &layout).len() == 1,
                want,
                "{others:?}"
            );
        };
        check(&["2", "2"], 1, false);
        check(&["2", "1"], 1, true);
        check(&["2", ""], 1, true);
        check(&["3", "3"], 1, false);
        check(&["", ""], 1, false);
        check(&["2", "2", "2", "2", "1"], 2, false);
        check(&["2", "2", "2", "", "1"], 2, true);
        // One brick is down.
        check(&["2", "2", "2", "2"], 2, false);
        check(&["2", "2", "2", "1"], 2, true);
        check(&["2", "2", "1", "1"], 2, true);
    }

    #[test]
    fn a_copy_stays_while_its_node_is_in_the_pool_and_does_not_answer() {
        use crate::ops::NodeError::NoResponse;
        use crate::supervise::sample::{self, ME, OTHER};
        let layout = Layout { kind: Kind::Replicate, replica: 3, arbiter: 1, ..Layout::DISTRIBUTE };
        let volume = Volume { layout, ..sample::volume("v", &["/a", "/b", "/c"]) };
        let is_refused = |at: usize, node: NodeId, why: &str| {
            let responses: Responses<()> = vec![(node, Err(NoResponse(why.to_owned())))];
            refuse_silent(&volume, &[at], &responses).is_err()
        };
        assert!(is_refused(0, ME, "does not answer"));
        assert!(!is_refused(0, ME, "is not connected any more"));
        assert!(!is_refused(0, OTHER, "does not answer"));
        assert!(!is_refused(2, ME, "does not answer"), "the arbiter");
    }
}
