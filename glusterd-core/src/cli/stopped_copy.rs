//! `reset-brick … start`: stops a brick, but is refused once if the brick has files that no other one has in full, or mounts need it, or
//! that is not known.
//!
//! The brick is emptied next, and stock's daemon does not look. The command is also the way to give such files up, and the way to stop a brick
//! whose disk has failed. So a failed disk is no reason to refuse, and the command goes on when it is given again (decisions 0153 and 0177).

use super::common::{PRE_VALIDATION, PoolStatus, blamed_for_effect, set_of};
use super::corrupted_files::find_last_intact;
use super::last_copy::{
    find_lost_quorum, find_needed_fragment, find_silent_thin_arbiter, status_of_sets,
};
use super::new_copies::{copies_that_count, empty_copies, without_given_up};
use super::staying_bricks::await_mounts_at_sets;
use crate::host::TOO_MANY_UNHEALED;
use crate::model::{Brick, Kind, Refusal, Volume};
use crate::ops::{FindUnhealed, GetBrickRoot, LocateHosts, NodeError, PlanContext, RetireBrick};
use std::time::Duration;
use tokio::time::timeout;

/// A disk that has failed may never answer.
const LOOK_BOUND: Duration = Duration::from_secs(3);
/// A daemon that has just started takes up to three seconds to say which of its bricks run.
const STATUS_BOUND: Duration = Duration::from_secs(5);
/// For the files that wait to be healed, which may be many.
const INDEX_BOUND: Duration = Duration::from_secs(12);
const TOO_SLOW: &str = "the look at it takes too long";
/// The looks at the set wait for mounts that come back, and for a thin arbiter whose machine is off.
const SET_BOUND: Duration = Duration::from_secs(12);

/// For the brick at position `at`.
///
/// # Errors
/// Its node is away, it may be needed and this is the first command for it, or it does not stop.
pub async fn stop_for_reset(
    cx: &PlanContext<'_>,
    volume: &Volume,
    at: usize,
) -> Result<(), Refusal> {
    let brick = &volume.bricks[at];
    // Bricks outlive their daemon and its session, and after a success somebody pulls the disk.
    if !cx.view.alive.contains(&brick.node) {
        return Err(Refusal::handler(format!("{},is not connected at the moment.", brick.host)));
    }
    await_mounts_at_sets(cx, volume, &[at]).await;
    let warning = warning(cx, volume, at).await;
    let retire = RetireBrick { volume: volume.name.to_string(), path: brick.path.clone(), warning };
    let retired = cx.ask(brick.node, retire).await;
    let what_now = format!(
        "The brick may have been stopped all the same, which 'gluster volume status {0}' shows. 'gluster volume start {0} force' starts it again",
        volume.name
    );
    retired
        .map_err(|error| blamed_for_effect(cx.view, brick.node, &error, PRE_VALIDATION, &what_now))
}

/// It names all harm, since the next command confirms it all. `None`: none was found.
async fn warning(cx: &PlanContext<'_>, volume: &Volume, at: usize) -> Option<String> {
    if volume.layout.kind == Kind::Distribute {
        return None;
    }
    let status = within(STATUS_BOUND, status_of_sets(cx, volume, &[at])).await;
    let status = status.as_ref();
    let (only_copy, in_set) = tokio::join!(
        find_only_copy(cx, volume, status, at),
        find_harm_to_set(cx, volume, status, at)
    );
    let harm = Vec::from_iter(only_copy.into_iter().chain(in_set)).join(". ");
    (!harm.is_empty()).then(|| format!("{harm}. To stop it all the same, give this command again"))
}

/// Sentences on what the set would lack, or that this is not known. `status`: `None` if the bricks were slow to answer. They are asked again
/// then, since a node that is slow may have a brick that is down.
async fn find_harm_to_set(
    cx: &PlanContext<'_>,
    volume: &Volume,
    status: Option<&PoolStatus>,
    at: usize,
) -> Vec<String> {
    let late = match status {
        Some(_) => None,
        None => within(SET_BOUND, status_of_sets(cx, volume, &[at])).await,
    };
    let (status, brick) = (status.or(late.as_ref()), &volume.bricks[at]);
    let (mut harm, is_known) = match status {
        Some(status) => look_at_set(cx, volume, status, at).await,
        None => (Vec::new(), false),
    };
    if !is_known && !has_failed_disk(cx, volume, status, brick, TOO_SLOW).await {
        harm.push(format!(
            "Without brick {} mounts may fail and files may be lost: a node or a brick does not answer, or cannot be read. 'glusterd health' tells what is wrong there",
            brick.spec()
        ));
    }
    harm
}

/// Sentences on what the set would lack, and whether all looks have come to their end.
async fn look_at_set(
    cx: &PlanContext<'_>,
    volume: &Volume,
    status: &PoolStatus,
    at: usize,
) -> (Vec<String>, bool) {
    let positions = [at];
    let (corrupted, thin_arbiter, quorum) = tokio::join!(
        within(SET_BOUND, find_last_intact(cx, volume, status, &positions)),
        timeout(SET_BOUND, find_silent_thin_arbiter(cx, volume, status, &volume.bricks[at])),
        timeout(SET_BOUND, find_lost_quorum(cx, volume, status, at))
    );
    let corrupted = corrupted.map(|found| found.map(|(_, harm)| harm));
    let looks = [corrupted, thin_arbiter.ok(), quorum.ok()];
    let is_known = looks.iter().all(Option::is_some);
    (looks.into_iter().flatten().flatten().collect(), is_known)
}

/// Sentences that name a file which waits to be healed from this brick alone, or say that there may be one. `status`: `None` if the bricks have not answered.
async fn find_only_copy(
    cx: &PlanContext<'_>,
    volume: &Volume,
    status: Option<&PoolStatus>,
    at: usize,
) -> Option<String> {
    let (name, brick) = (&volume.name, &volume.bricks[at]);
    let look = async {
        match volume.layout.kind {
            Kind::Disperse => needed_fragment(cx, volume, status, at).await,
            _ => unhealed_file(cx, volume, status, at).await.map_err(|it| it.text().to_owned()),
        }
    };
    let found = timeout(INDEX_BOUND, look).await;
    let harm = match found.unwrap_or_else(|_| Err(TOO_SLOW.to_owned())) {
        Ok(gfid) => format!("has files that no other brick serves in full, as <gfid:{}>", gfid?),
        Err(why) if has_failed_disk(cx, volume, status, brick, &why).await => {
            tracing::warn!(brick = %brick.spec(), why, "it is not known whether other bricks have this one's files");
            return None;
        }
        Err(why) => format!("may have files that no other brick serves in full ({why})"),
    };
    let brick = brick.spec();
    Some(format!(
        "Brick {brick} {harm}: they fail while it is stopped, and are lost if it is emptied. Start all bricks, and wait until \
         'gluster volume heal {name} info' lists nothing"
    ))
}

/// After a look at the brick has failed with `why`. A brick ends itself at an error of its disk, and runs on if that hangs.
async fn has_failed_disk(
    cx: &PlanContext<'_>,
    volume: &Volume,
    status: Option<&PoolStatus>,
    brick: &Brick,
    why: &str,
) -> bool {
    let is_down = status.is_some_and(|it| it.is_online(brick) == Some(false));
    let may_be_backlog = why == TOO_SLOW || why.contains(TOO_MANY_UNHEALED);
    let root =
        cx.ask(brick.node, GetBrickRoot { path: brick.path.clone(), volume_id: volume.id.0 });
    // This needs no disk. A node that is only slow to answer may have a sound one.
    let answers = within_bound(cx.ask(brick.node, LocateHosts { hosts: Vec::new() }));
    is_down && !may_be_backlog
        || matches!(tokio::join!(within_bound(root), answers), (None, Some(_)))
}

/// The gfid of a file that cannot be read without the brick. Bricks that were slow to answer are asked again.
async fn needed_fragment(
    cx: &PlanContext<'_>,
    volume: &Volume,
    status: Option<&PoolStatus>,
    at: usize,
) -> Result<Option<String>, String> {
    let status = match status {
        Some(status) => status,
        None => &status_of_sets(cx, volume, &[at]).await.map_err(|_| "its node does not answer")?,
    };
    let found = find_needed_fragment(cx, volume, status, at).await;
    Ok(found.map_err(|error| error.text().to_owned())?.map(|gfid| gfid.to_string()))
}

/// The gfid of a file that all other copies with data lack, or have in an earlier state.
async fn unhealed_file(
    cx: &PlanContext<'_>,
    volume: &Volume,
    status: Option<&PoolStatus>,
    at: usize,
) -> Result<Option<String>, NodeError> {
    let brick = &volume.bricks[at];
    // The brick is looked at also if the others do not answer.
    let empty = match status {
        Some(status) => within_bound(empty_copies(cx, volume, status, &[at])).await,
        None => None,
    };
    let runs = |brick| status.is_some_and(|it| it.is_online(brick) == Some(true));
    // A copy that is down may have been stopped to be emptied as well.
    let counts = |(it, other): &(usize, _)| {
        *it != at && !volume.layout.is_arbiter(*it) && (runs(*other) || !runs(brick))
    };
    let others = set_of(volume, at).filter(counts).map(|(_, it)| it).collect();
    let others = without_given_up(cx, volume, status, others).await;
    let others = Vec::from_iter(others.iter().map(|it| it.id.as_str()));
    let ids = copies_that_count(&empty.unwrap_or_default(), &brick.id, &others);
    cx.ask(brick.node, FindUnhealed { path: brick.path.clone(), ids }).await
}

async fn within_bound<T, E>(look: impl Future<Output = Result<T, E>>) -> Option<T> {
    within(LOOK_BOUND, look).await
}

/// `None`: the look has failed, or took too long, which the log says.
async fn within<T, E>(bound: Duration, look: impl Future<Output = Result<T, E>>) -> Option<T> {
    let found = timeout(bound, look).await.ok().and_then(Result::ok);
    if found.is_none() {
        tracing::warn!("a look at the bricks for reset-brick has failed or took too long");
    }
    found
}
