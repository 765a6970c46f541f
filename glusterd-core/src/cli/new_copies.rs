//! Copies that have joined their set empty, and whose root is not healed yet. Only the bricks that ran at that moment have noted it.
//!
//! The notes of a brick that is down do not count: they stay when the copy is healed by another one.

use super::common::{PoolStatus, unanswered};
use crate::host::BrickRoot;
use crate::model::{Brick, Refusal, Volume};
use crate::ops::{FindLackingNames, GetBrickRoot, NodeError, PlanContext};
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::timeout;

/// The disk of a brick that is down may never answer.
const ROOT_BOUND: Duration = Duration::from_secs(3);

/// What the root of a running brick notes.
pub struct EmptyCopies<'v> {
    /// The id of the brick.
    noted_by: &'v str,
    leaves: bool,
    ids: Vec<String>,
}

/// `positions`: of the bricks that leave. `status`: of their sets.
///
/// # Errors
/// The node of a brick that runs does not respond.
pub async fn empty_copies<'v>(
    cx: &PlanContext<'_>,
    volume: &'v Volume,
    status: &PoolStatus,
    positions: &[usize],
) -> Result<Vec<EmptyCopies<'v>>, Refusal> {
    let leaf = volume.layout.leaf();
    let counts = |(at, brick): &(usize, &Brick)| {
        positions.iter().any(|it| it / leaf == at / leaf) && status.is_online(brick) == Some(true)
    };
    let asked = Vec::from_iter(volume.bricks.iter().enumerate().filter(counts));
    let looks = asked
        .iter()
        .map(|(_, it)| (it.node, GetBrickRoot { path: it.path.clone(), volume_id: volume.id.0 }));
    let roots = cx.ask_each(looks.collect()).await;
    for ((_, brick), (_, root)) in asked.iter().zip(&roots) {
        if let Some(error) = root.as_ref().err().filter(|it| it.is_silence()) {
            return Err(unanswered(brick, error, ""));
        }
    }
    let notes = asked.into_iter().zip(roots).filter_map(|((at, brick), (_, root))| {
        Some(EmptyCopies {
            noted_by: &brick.id,
            leaves: positions.contains(&at),
            ids: root.ok()?.empty?,
        })
    });
    Ok(notes.collect())
}

/// Of these copies, those that may have the volume's files: they run, or their node does not say that `reset-brick` has stopped them or that
/// their folder is gone. No other brick notes such a loss.
pub async fn without_given_up<'v>(
    cx: &PlanContext<'_>,
    volume: &Volume,
    status: Option<&PoolStatus>,
    copies: Vec<&'v Brick>,
) -> Vec<&'v Brick> {
    let kept = copies.into_iter().map(async |copy| {
        if status.is_none_or(|it| it.is_online(copy) != Some(false)) {
            return Some(copy);
        }
        let look = GetBrickRoot { path: copy.path.clone(), volume_id: volume.id.0 };
        match timeout(ROOT_BOUND, cx.ask(copy.node, look)).await {
            Ok(Ok(BrickRoot { is_retired: true, .. }) | Err(NodeError::Refused { .. })) => None,
            _ => Some(copy),
        }
    });
    join_all(kept).await.into_iter().flatten().collect()
}

/// `running`: bricks of one set. The ids of those that lack names which another one has, as a new copy does until all folders are healed.
pub async fn lacking_names(cx: &PlanContext<'_>, running: &[&Brick]) -> BTreeSet<String> {
    let look = |brick: &&Brick| {
        let others = running.iter().filter(|it| it.id != brick.id).map(|it| it.id.clone());
        (brick.node, FindLackingNames { path: brick.path.clone(), ids: others.collect() })
    };
    let found = cx.ask_each(running.iter().map(look).collect()).await;
    found.into_iter().filter_map(|(_, it)| it.ok()).flatten().collect()
}

/// Of the ids `serving`, those of the copies of which one must have each file of the brick `leaving`. None: all are empty.
pub fn copies_that_count(
    notes: &[EmptyCopies<'_>],
    leaving: &str,
    serving: &[&str],
) -> Vec<String> {
    let notes_of =
        |id: &str| Vec::from_iter(notes.iter().filter(|it| it.ids.iter().any(|it| it == id)));
    // Nothing would heal it once the bricks that know have left.
    let is_forgotten = |id: &&&str| {
        let notes = notes_of(id);
        notes.iter().all(|it| it.leaves) && notes.iter().any(|it| it.noted_by == leaving)
    };
    if let Some(id) = serving.iter().find(is_forgotten) {
        return vec![(*id).to_owned()];
    }
    serving.iter().filter(|id| notes_of(id).is_empty()).map(|id| (*id).to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Brick `a` leaves, and `b` and `c` stay. `empty`: a letter for each copy that each of the three notes as empty.
    fn check(empty: [&str; 3], want: &str) {
        let note = |(noted_by, ids): (&'static str, &str)| EmptyCopies {
            noted_by,
            leaves: noted_by == "a",
            ids: ids.chars().map(String::from).collect(),
        };
        let notes = Vec::from_iter(["a", "b", "c"].into_iter().zip(empty).map(note));
        assert_eq!(copies_that_count(&notes, "a", &["b", "c"]).concat(), want, "{empty:?}");
    }

    #[test]
    fn an_empty_copy_stands_in_for_none_and_stays_noted() {
        check(["", "", ""], "bc");
        check(["", "a", "a"], "bc");
        check(["c", "c", ""], "b");
        check(["", "c", ""], "b");
        check(["b", "", ""], "b");
        check(["", "c", "b"], "");
    }
}
