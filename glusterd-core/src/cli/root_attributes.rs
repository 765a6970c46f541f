//! Gives the roots of new sets what the volume's root has: owner, mode, access lists, users' attributes and limits of quota.
//!
//! Clients heal none of these reliably, also under stock's daemon. Users whom an access list admits are refused on the new bricks, and lists
//! and limits leave with the last old set. If the second set's root has another owner or mode than the first one's, clients set all roots to
//! 0:0 and mode 000: they take these from a root with a layout, and a single set has none.
//! Facts: xlators/cluster/dht/src/dht-common.c:1441, dht-selfheal.c:762 and :1963 (v10.3).

use super::bricks::PlacedBrick;
use super::common::{PRE_VALIDATION, all_done};
use super::former_bricks::has_former_contents;
use crate::host::{BrickRoot, RootAttributes};
use crate::model::{Brick, NodeId, Refusal, Volume};
use crate::ops::{GetBrickRoot, NodeError, PlanContext, SetRootAttributes};

/// A disk or a node may have failed.
const ASKED_SETS_MAX: usize = 8;
/// A disk that has failed may never answer.
const RESTORE_BOUND: std::time::Duration = std::time::Duration::from_secs(10);
const MAY_LACK: &str = "new bricks may lack the owner, mode and access lists of the volume's root";

/// # Errors
/// No old brick tells them, or a new root does not take them.
pub async fn copy_root_attributes(
    cx: &PlanContext<'_>,
    volume: &Volume,
    placed: &[PlacedBrick],
    force: bool,
) -> Result<(), Refusal> {
    let attributes = match of_oldest_set(cx, volume).await {
        Ok(Some(attributes)) => attributes,
        Ok(None) => return beside_former_build(volume, force),
        // Otherwise a lost node or disk could be given up only by deleting the volume, and its snapshots before that.
        Err(_) if force && !volume.is_started() => {
            tracing::warn!(volume = %volume.name, "{MAY_LACK}");
            return Ok(());
        }
        Err(refusal) => return Err(refusal),
    };
    let set = |brick| set_request(volume, brick, &attributes);
    let mut done = cx.ask_each(placed.iter().map(set).collect()).await;
    done.retain(|(_, it)| !it.as_ref().is_err_and(NodeError::is_of_older_build));
    if done.len() < placed.len() {
        beside_former_build(volume, force)?;
    }
    all_done(cx.view, done, PRE_VALIDATION).map(drop)
}

fn set_request(
    volume: &Volume,
    brick: &PlacedBrick,
    attributes: &RootAttributes,
) -> (NodeId, SetRootAttributes) {
    let (path, attributes) = (brick.spec.path.clone(), attributes.clone());
    (brick.node, SetRootAttributes { path, volume_id: volume.id.0, attributes })
}

/// For a brick without copies that comes back where it was, and has the mark. A failure is only logged: the other disks may be lost too.
pub async fn restore_root_attributes(cx: &PlanContext<'_>, volume: &Volume, reset: &PlacedBrick) {
    let mut others = volume.clone();
    others.bricks.retain(|it| (it.node, &it.path) != (reset.node, &reset.spec.path));
    if has_former_contents(reset) || others.bricks.is_empty() {
        return;
    }
    let copy = copy_root_attributes(cx, &others, std::slice::from_ref(reset), true);
    if !matches!(tokio::time::timeout(RESTORE_BOUND, copy).await, Ok(Ok(()))) {
        tracing::warn!(volume = %volume.name, "{MAY_LACK}");
    }
}

/// For a new volume: what gives all roots one owner and mode, once they have the mark. They follow the first brick that holds former
/// files, else the first of all. Other bricks with former files stay as they are.
///
/// # Errors
/// They differ, and the command is not forced.
pub fn align_roots(
    volume: &Volume,
    placed: &[PlacedBrick],
    force: bool,
) -> Result<Vec<(NodeId, SetRootAttributes)>, Refusal> {
    let first = placed.iter().find(|it| has_former_contents(it)).or(placed.first());
    let first = first.filter(|_| placed.len() > volume.layout.leaf());
    let Some((first, wanted)) = first.and_then(|it| Some((it, it.checked.attributes.as_ref()?)))
    else {
        return Ok(Vec::new());
    };
    let shown = |it: &RootAttributes| format!("{}:{} and {:o}", it.uid, it.gid, it.mode);
    let found = placed.iter().filter(|it| !has_former_contents(it));
    let found = found.filter_map(|it| Some((it, shown(it.checked.attributes.as_ref()?))));
    let differing = Vec::from_iter(found.filter(|(_, has)| *has != shown(wanted)));
    if let Some((other, has)) = differing.first() {
        let (first, other) = (&first.spec, &other.spec);
        let found = format!(
            "The bricks differ in owner or mode: {first} has {}, {other} has {has}",
            shown(wanted)
        );
        if !force {
            return Err(Refusal::staged(format!(
                "{found}. Clients would close the volume's root to all users. Make them alike, or use 'force', which gives all what {first} has."
            )));
        }
        tracing::warn!(volume = %volume.name, "{found}. They get what {first} has");
    }
    Ok(differing.into_iter().map(|(brick, _)| set_request(volume, brick, wanted)).collect())
}

/// Nodes of a former build leave the roots as they are. That passes with `force`, but not for a second set, which could close the root.
fn beside_former_build(volume: &Volume, force: bool) -> Result<(), Refusal> {
    let has_sets = volume.bricks.len() > volume.layout.leaf();
    if force && has_sets {
        tracing::warn!(volume = %volume.name, "{MAY_LACK}");
        return Ok(());
    }
    Err(Refusal::staged(format!(
        "A node with a brick of {} runs a former build of glusterd, so the new bricks cannot be given the owner, mode and access \
         lists of its root, and users could be shut out of the volume. Upgrade that node first.{}",
        volume.name,
        if has_sets { " After 'force', set them again through a mount." } else { "" }
    )))
}

/// Of the oldest set that answers: those that stock's daemon has added lack some of it.
/// `None`: those that could tell run a former build.
async fn of_oldest_set(
    cx: &PlanContext<'_>,
    volume: &Volume,
) -> Result<Option<RootAttributes>, Refusal> {
    let is_up = |brick: &&Brick| cx.view.alive.contains(&brick.node);
    let sets = volume
        .bricks
        .chunks(volume.layout.leaf())
        .map(|set| Vec::from_iter(set.iter().filter(is_up)));
    let sets: Vec<_> = sets.filter(|set| !set.is_empty()).take(ASKED_SETS_MAX).collect();
    let look = |brick: &&Brick| {
        (brick.node, GetBrickRoot { path: brick.path.clone(), volume_id: volume.id.0 })
    };
    let answers = cx.ask_each(sets.iter().flatten().map(look).collect()).await;
    let has_former_build =
        answers.iter().any(|(_, it)| it.as_ref().is_err_and(NodeError::is_of_older_build));
    let mut answers = answers.into_iter();
    let found = sets.iter().find_map(|set| {
        let found = set.iter().zip(answers.by_ref());
        current(&Vec::from_iter(
            found.filter_map(|(brick, (_, root))| Some((brick.id.as_str(), root.ok()?))),
        ))
    });
    if found.is_none() && !has_former_build {
        return Err(Refusal::staged(format!(
            "No brick of {} can be read, so the new bricks cannot be given the owner, mode and access lists of its root, and users \
             could be shut out of the volume. Bring back a node with a brick of it, with that brick's disk. If all of them are \
             lost for good, stop the volume and use 'force'.",
            volume.name
        )));
    }
    Ok(found)
}

/// `roots`: of one set, with the ids of their bricks. What most of those have that no other one blames, or else most of all.
fn current(roots: &[(&str, BrickRoot)]) -> Option<RootAttributes> {
    let rank = |(id, root): &&(&str, BrickRoot)| {
        let is_blamed = roots.iter().any(|(_, other)| other.blamed.iter().any(|it| it == id));
        (!is_blamed, roots.iter().filter(|(_, other)| other.attributes == root.attributes).count())
    };
    Some(roots.iter().rev().max_by_key(rank)?.1.attributes.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn force_adds_no_second_set_beside_a_former_build() {
        let mut volume = crate::supervise::sample::volume("v", &["/a", "/b"]);
        assert!(beside_former_build(&volume, true).is_err());
        volume.bricks.extend(volume.bricks.clone());
        assert!(
            beside_former_build(&volume, true).is_ok()
                && beside_former_build(&volume, false).is_err()
        );
    }

    #[test]
    fn a_copy_that_is_behind_does_not_count() {
        let root = |mode, blamed: &[&str]| BrickRoot {
            attributes: RootAttributes { mode, ..RootAttributes::default() },
            blamed: blamed.iter().map(ToString::to_string).collect(),
            ..BrickRoot::default()
        };
        let mode = |roots: &[(&str, BrickRoot)]| current(roots).map(|it| it.mode);
        assert_eq!(mode(&[("a", root(1, &[])), ("b", root(2, &["a"]))]), Some(2));
        assert_eq!(mode(&[("a", root(1, &[])), ("b", root(2, &[])), ("c", root(2, &[]))]), Some(2));
        assert_eq!(mode(&[]), None);
    }
}
