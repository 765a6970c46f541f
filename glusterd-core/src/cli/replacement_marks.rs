//! Marks a brick that takes another one's place as the volume's, and a copy as empty, in an order that a cut does no harm in.

use super::bricks::PlacedBrick;
use super::common::{PoolStatus, set_of, unanswered};
use super::flush::flush_request;
use super::motion::{BLAME_FOLDERS, blame_new, blame_request, mark_new};
use super::root_attributes::restore_root_attributes;
use crate::model::{Brick, Kind, Refusal, Volume};
use crate::ops::{LastStep, PlanContext, SuspendBrick};

/// For a brick that comes back where `old` was, which is stopped. `after`: the volume with it.
///
/// # Errors
/// A node refuses, or does not respond.
pub async fn mark_reset(
    cx: &PlanContext<'_>,
    after: &Volume,
    old: &Brick,
    placed: PlacedBrick,
    force: bool,
) -> Result<(), Refusal> {
    let is_copy = after.layout.kind == Kind::Replicate;
    if is_copy {
        // The volume has this brick already: once it is marked it can be started, also if this command is cut off.
        blame_new(cx, after, vec![old.id.clone()], true).await?;
    }
    mark_new(cx, after, std::slice::from_ref(&placed), is_copy, force).await?;
    if after.layout.leaf() == 1 {
        restore_root_attributes(cx, after, &placed).await;
    }
    Ok(())
}

/// For a brick in another place than `old`. While an old copy runs it answers for the new one: healing finds it whole, and forgets what
/// the new one lacks. If it cannot be stopped, this returns the commit's last step, which marks the new one once more. `look_again`
/// is asked when the old copy has stopped: the others may have missed writes while the new one was marked.
///
/// # Errors
/// A node refuses or does not respond, or `look_again` refuses.
pub async fn mark_replacement(
    cx: &PlanContext<'_>,
    after: &Volume,
    old: &Brick,
    placed: PlacedBrick,
    look_again: impl Future<Output = Result<(), Refusal>>,
) -> Result<Option<LastStep>, Refusal> {
    let (is_copy, new) = (after.layout.kind == Kind::Replicate, placed.spec.clone());
    mark_new(cx, after, &[placed], is_copy, true).await?;
    if !is_copy {
        return Ok(None);
    }
    let is_stopped = cx.view.alive.contains(&old.node) && {
        // A node that cannot mount refuses before a brick is stopped.
        blame_new(cx, after, vec![], true).await?;
        suspend(cx, after, old).await?
    };
    if is_stopped {
        look_again.await?;
    }
    blame_new(cx, after, vec![old.id.clone()], true).await?;
    if is_stopped {
        return Ok(None);
    }
    let text = format!(
        "The brick is replaced, but {new} may not be healed until you give 'gluster volume heal {} full'.",
        after.name
    );
    let request = blame_request(cx, after, vec![old.id.clone()], true)?.into();
    let sets = after.bricks.chunks(after.layout.leaf());
    let set = sets.filter(|set| set.iter().any(|brick| brick.id == old.id)).flatten();
    let copies = set.filter(|brick| brick.id != old.id && cx.view.alive.contains(&brick.node));
    let flushes = copies.map(|copy| (copy.node, flush_request(copy, &BLAME_FOLDERS).into()));
    Ok(Some(LastStep { request, text, flushes: flushes.collect() }))
}

/// Whether the brick at position `at` may be empty with nothing in its set that would heal it.
pub fn is_set_lost(volume: &Volume, at: usize, status: &PoolStatus) -> bool {
    match volume.layout.kind {
        Kind::Distribute => true,
        // A copy is replaced only beside one that runs.
        Kind::Replicate => false,
        Kind::Disperse => {
            let may_heal = |(other, brick): &(usize, &Brick)| {
                *other != at && status.is_online(brick) == Some(true)
            };
            set_of(volume, at).filter(may_heal).count() < volume.layout.needed_fragments()
        }
    }
}

/// Returns whether the brick has ended.
async fn suspend(cx: &PlanContext<'_>, volume: &Volume, old: &Brick) -> Result<bool, Refusal> {
    let suspend = SuspendBrick { volume: volume.name.to_string(), path: old.path.clone() };
    match cx.ask(old.node, suspend).await {
        Err(error) if error.is_silence() => Err(unanswered(old, &error, "")),
        Err(error) => {
            tracing::warn!(volume = %volume.name, why = error.text(), "the new brick is marked while the old one runs");
            Ok(false)
        }
        Ok(()) => Ok(true),
    }
}
