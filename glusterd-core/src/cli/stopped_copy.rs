//! `reset-brick … start`: stops a brick, but is refused once if the brick has files that no other one has in full.
//!
//! The brick is emptied next, and stock's daemon does not look. The command is also the way to give such files up, and the way to stop a brick
//! whose disk has failed. So only a file that was found counts, and the command goes on when it is given again (decision 0153).

use super::common::{PRE_VALIDATION, blamed};
use super::last_copy::{find_needed_fragment, set_of, status_of_sets};
use super::missing_mounts::await_mounts_at_sets;
use super::new_copies::{copies_that_count, empty_copies};
use crate::model::{Kind, Refusal, Volume};
use crate::ops::{FindUnhealed, PlanContext, RetireBrick};
use std::time::Duration;

/// A disk that has failed may never answer.
const LOOK_BOUND: Duration = Duration::from_secs(3);

/// For the brick at position `at`.
///
/// # Errors
/// Its node is away, it is needed and this is the first command for it, or it does not stop.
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
    retired.map_err(|error| blamed(cx.view, brick.node, &error, PRE_VALIDATION))
}

/// `None`: no such file was found.
async fn warning(cx: &PlanContext<'_>, volume: &Volume, at: usize) -> Option<String> {
    let gfid = match volume.layout.kind {
        Kind::Distribute => None,
        Kind::Replicate => unhealed_file(cx, volume, at).await,
        Kind::Disperse => {
            let status = within_bound(status_of_sets(cx, volume, &[at])).await?;
            within_bound(find_needed_fragment(cx, volume, &status, at))
                .await?
                .map(|it| it.to_string())
        }
    }?;
    let (name, brick) = (&volume.name, volume.bricks[at].spec());
    Some(format!(
        "Brick {brick} has files that no other brick serves in full, as <gfid:{gfid}>: they fail while it is stopped, and are lost if it is emptied. Start all bricks, and wait until \
         'gluster volume heal {name} info' lists nothing. To stop it all the same, give this command again"
    ))
}

/// The gfid of a file that all other copies with data lack, or have in an earlier state.
async fn unhealed_file(cx: &PlanContext<'_>, volume: &Volume, at: usize) -> Option<String> {
    let brick = &volume.bricks[at];
    // The brick is looked at also if the others do not answer.
    let status = within_bound(status_of_sets(cx, volume, &[at])).await;
    let empty = match &status {
        Some(status) => within_bound(empty_copies(cx, volume, status, &[at])).await,
        None => None,
    };
    let runs = |brick| status.as_ref().is_some_and(|it| it.is_online(brick) == Some(true));
    // A copy that is down may have been stopped to be emptied as well.
    let counts = |(it, other): &(usize, _)| {
        *it != at && !volume.layout.is_arbiter(*it) && (runs(*other) || !runs(brick))
    };
    let others = Vec::from_iter(set_of(volume, at).filter(counts).map(|(_, it)| it.id.as_str()));
    let ids = copies_that_count(&empty.unwrap_or_default(), &brick.id, &others);
    within_bound(cx.ask(brick.node, FindUnhealed { path: brick.path.clone(), ids })).await?
}

/// `None`: the look has failed, or took too long, which the log says.
async fn within_bound<T, E>(look: impl Future<Output = Result<T, E>>) -> Option<T> {
    let found = tokio::time::timeout(LOOK_BOUND, look).await.ok().and_then(Result::ok);
    if found.is_none() {
        tracing::warn!(
            "a look at the bricks has failed or took too long: reset-brick may stop a brick that is needed for healing"
        );
    }
    found
}
