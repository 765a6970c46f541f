//! Mounts that reach the bricks which leave a volume, and not those to which the files have moved: a firewall often passes only the ports
//! that bricks had when it was set up. Stock's daemon never looks.

use super::common::holders;
use super::missing_mounts::{CONNECT_TIME, NAMED_MAX, PAUSE, mounts_at_bricks};
use crate::health::MountsByBrick;
use crate::model::{Brick, NodeId, Refusal, Volume};
use crate::ops::PlanContext;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

/// For `remove-brick … commit` of the whole sets at `positions`. Waits up to 15 seconds.
///
/// # Errors
/// Mounts of the leaving bricks have no connection to any brick of a set that stays.
pub async fn refuse_unreached_sets(
    cx: &PlanContext<'_>,
    volume: &Volume,
    positions: &[usize],
) -> Result<(), Refusal> {
    if !volume.is_started() {
        return Ok(());
    }
    let (mut nodes, begun) = (holders(cx.view, volume), Instant::now());
    loop {
        let found = mounts_at_bricks(cx, volume, &mut nodes).await;
        let Some((brick, machines)) = unreached_set(volume, positions, &found) else {
            return Ok(());
        };
        if begun.elapsed() >= CONNECT_TIME {
            return Err(Refusal::staged(format!(
                "Mounts of {name} on {} seem to have no connection to the brick {}, and would be without its files, or fail, once the \
                 removed bricks have ended. Let them reach it at the port that 'gluster volume status {name}' shows. 'force' in the \
                 place of 'commit' goes on without them.",
                machines.join(", "),
                brick.spec(),
                name = volume.name,
            )));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// The first brick of a staying set, and addresses of the leaving bricks' mounts that it lacks. A set passes if it does not answer, or if a brick of it has as many machines as any that leaves.
///
/// A brick sees the containers of its own node without their address translation. So an address counts only if bricks on two nodes see it,
/// or if the set has no mount at all; and each one that the set sees and no leaving brick does makes up for one.
fn unreached_set<'a>(
    volume: &'a Volume,
    positions: &[usize],
    found: &'a BTreeMap<NodeId, MountsByBrick>,
) -> Option<(&'a Brick, Vec<&'a str>)> {
    let mounts = |brick: &Brick| found.get(&brick.node)?.get(&brick.path);
    let leaving = positions.iter().filter_map(|at| mounts(&volume.bricks[*at]));
    let most = leaving.clone().map(BTreeSet::len).max()?;
    let leaving = BTreeSet::from_iter(leaving.flatten());
    let is_shared = |address: &String| {
        found.values().filter(|node| node.values().any(|it| it.contains(address))).count() > 1
    };
    let leaf = volume.layout.leaf();
    let sets = volume.bricks.chunks(leaf).enumerate();
    sets.filter(|(set, _)| !positions.contains(&(set * leaf))).find_map(|(_, set)| {
        set.iter().filter_map(mounts).map(BTreeSet::len).max().filter(|count| *count < most)?;
        let there = BTreeSet::from_iter(set.iter().filter_map(mounts).flatten());
        let lacking = leaving.difference(&there).filter(|it| there.is_empty() || is_shared(it));
        let lacking = Vec::from_iter(lacking.map(|it| it.as_str()));
        (lacking.len() > there.difference(&leaving).count())
            .then(|| (&set[0], lacking.into_iter().take(NAMED_MAX).collect()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Kind, Layout};
    use crate::supervise::sample::volume;
    use uuid::Uuid;

    /// Two sets, of which the first leaves; each brick has a node of its own. `machines`: a letter for each at each brick, `-` for a brick
    /// that does not answer.
    fn check(machines: &[&str], want: &[&str]) {
        let replica = machines.len() / 2;
        let layout = Layout { kind: Kind::Replicate, replica: replica as _, ..Layout::DISTRIBUTE };
        let mut volume = Volume { layout, ..volume("v", &["/0", "/1", "/2", "/3"][..2 * replica]) };
        volume.bricks.iter_mut().for_each(|brick| brick.node = NodeId(Uuid::new_v4()));
        let answer = |(brick, seen): (&Brick, &&str)| {
            (brick.node, [(brick.path.clone(), seen.chars().map(String::from).collect())].into())
        };
        let answers = volume.bricks.iter().zip(machines).filter(|(_, it)| **it != "-");
        let found = answers.map(answer).collect();
        let unreached = unreached_set(&volume, &Vec::from_iter(0..replica), &found);
        assert_eq!(unreached.map(|it| it.1).unwrap_or_default(), want, "{machines:?}");
    }

    #[test]
    fn a_set_is_unreached_by_machines_at_none_of_its_bricks() {
        check(&["ab", "ab", "a", "a"], &["b"]);
        check(&["a", ""], &["a"]);
        check(&["a", "", "", "-"], &["a"]);
        check(&["ab", "ab", "a", "b"], &[]);
        check(&["ab", "ab", "-", "-"], &[]);
        check(&["ab", "ab", "cd", "cd"], &[]);
    }

    /// `c` and `d` are containers on the node `n` of the first brick.
    #[test]
    fn containers_neither_count_as_missing_nor_hide_a_machine() {
        check(&["cd", "n"], &[]);
        check(&["cm", "nc", "nm", "nm"], &[]);
        check(&["cn", "n"], &[]);
        check(&["cd", "n", "n", "n"], &[]);
        check(&["cx", "nx", "c", "n"], &["x"]);
    }
}
