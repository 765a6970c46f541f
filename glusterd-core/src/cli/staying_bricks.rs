//! Mounts that reach the bricks which leave a volume, and not those which stay: a firewall often passes only the ports
//! that bricks had when it was set up. Stock's daemon never looks.

use super::brick_mounts::{BrickMounts, CONNECT_TIME, NAMED_MAX, NEW_BRICK_TIME, PAUSE};
use super::common::set_of;
use super::missing_mounts::FORCE_FOR_COMMIT;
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
    let (mut mounts, begun) = (BrickMounts::of_volume(cx, volume), Instant::now());
    loop {
        mounts.look(cx, volume).await;
        let Some((brick, machines)) = unreached_set(volume, positions, &mounts.found) else {
            return Ok(());
        };
        if begun.elapsed() >= CONNECT_TIME {
            return Err(Refusal::staged(format!(
                "Mounts of {name} on {} seem to have no connection to the brick {}, and would be without its files, or fail, once the \
                 removed bricks have ended. Let them reach it at the port that 'gluster volume status {name}' shows. {FORCE_FOR_COMMIT}",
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

/// Waits up to 10 seconds until the mounts of the bricks at `positions` are at the running bricks of their sets too. A mount that has yet
/// to reach the brick of the last change would lose its quorum with these.
pub async fn await_mounts_at_sets(cx: &PlanContext<'_>, volume: &Volume, positions: &[usize]) {
    if !volume.is_started() || volume.layout.leaf() == 1 {
        return;
    }
    let set = |at: usize| set_of(volume, at).map(|(_, brick)| brick);
    let (mut mounts, begun) = (BrickMounts::of_sets(cx, volume, positions), Instant::now());
    while begun.elapsed() < NEW_BRICK_TIME {
        mounts.look(cx, volume).await;
        let count = |brick: &Brick| Some(mounts.found.get(&brick.node)?.get(&brick.path)?.len());
        let is_missed =
            |at: &usize| set(*at).filter_map(count).any(|it| Some(it) < count(&volume.bricks[*at]));
        if !positions.iter().any(is_missed) {
            return;
        }
        tokio::time::sleep(PAUSE).await;
    }
    tracing::warn!(volume = %volume.name, "some mounts do not reach all bricks that stay, and may lose their quorum");
}

/// The ids of the running bricks that lack a mount of the one at `at`, as behind a firewall. A client that is just connecting or leaving
/// does not count, since the bricks are asked twice.
pub async fn bricks_lacking_mounts(
    cx: &PlanContext<'_>,
    volume: &Volume,
    at: usize,
) -> BTreeSet<String> {
    let mut mounts = BrickMounts::of_sets(cx, volume, &[at]);
    mounts.look(cx, volume).await;
    let first = lacking_mounts(volume, at, &mounts.found);
    if first.is_empty() {
        return first;
    }
    tokio::time::sleep(PAUSE).await;
    mounts.look(cx, volume).await;
    &first & &lacking_mounts(volume, at, &mounts.found)
}

/// A brick sees the containers of its own node without their address translation. So only an address counts that a further brick sees
/// too, or that of a mount while the brick has none; and each one that this brick alone sees makes up for one.
fn lacking_mounts(
    volume: &Volume,
    at: usize,
    found: &BTreeMap<NodeId, MountsByBrick>,
) -> BTreeSet<String> {
    let mounts = |brick: &Brick| found.get(&brick.node)?.get(&brick.path);
    let Some(leaving) = mounts(&volume.bricks[at]) else { return BTreeSet::new() };
    let staying = set_of(volume, at).filter(|(it, _)| *it != at);
    let staying = Vec::from_iter(staying.filter_map(|(_, it)| Some((&it.id, mounts(it)?))));
    let is_shared = |address: &String| staying.iter().any(|(_, it)| it.contains(address));
    let is_unique = |address: &&String| {
        !leaving.contains(*address)
            && staying.iter().filter(|(_, it)| it.contains(*address)).count() == 1
    };
    // Loopback addresses, and those of containers, are the same on each node. So a brick lacks none if no other one has more machines.
    let count = |own: &BTreeSet<String>| own.iter().filter(|it| !is_unique(it)).count();
    let most = staying.iter().map(|(_, it)| count(it)).fold(leaving.len(), usize::max);
    let lacks = |own: &BTreeSet<String>| {
        let lacking = leaving.difference(own).filter(|it| own.is_empty() || is_shared(it));
        own.len() < most && lacking.count() > own.iter().filter(is_unique).count()
    };
    staying.iter().filter(|(_, own)| lacks(own)).map(|(id, _)| (*id).clone()).collect()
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

    #[test]
    fn a_brick_lacks_a_mount_that_two_others_have() {
        let check = |seen: [&str; 3], want: usize| {
            let volume = crate::supervise::sample::numbered(&["/a", "/b", "/c"]);
            let mut volume = Volume { layout: Layout { replica: 3, ..volume.layout }, ..volume };
            volume.layout.kind = Kind::Replicate;
            let row = |(brick, seen): (&Brick, &str)| {
                (brick.path.clone(), seen.split_whitespace().map(str::to_owned).collect())
            };
            let found =
                [(volume.bricks[0].node, volume.bricks.iter().zip(seen).map(row).collect())].into();
            assert_eq!(lacking_mounts(&volume, 0, &found).len(), want, "{seen:?}");
        };
        check(["x y", "x y", "x"], 1);
        check(["x", "x", ""], 1);
        check(["x", "", ""], 2);
        check(["x", "x y", "y"], 1);
        // Containers on the node of the first brick, and on that of the last one.
        check(["c1 c2", "node", "node"], 0);
        check(["node", "node", "c1"], 0);
        check(["c1 c2 n3", "n1 n3", "n1 c3"], 0);
        // Each node has a mount, and its own name at a loopback address.
        check(["lo n2 n3", "n1 lo n3", "n1 n2 lo"], 0);
        check(["lo n2 n3", "n1 lo n3", "n1 n2 lo c"], 0);
        check(["lo n2 n3 x", "n1 lo n3 x", "n1 n2 lo"], 1);
    }
}
