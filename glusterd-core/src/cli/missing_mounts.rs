//! Mounts that have no connection to some bricks of their volume: files that move there are gone for them.
//!
//! A member that seems to be off may be frozen or cut off, and its clients stay with it and hear of no new brick. So while a member
//! is away the bricks are asked who is connected. At other times they are not: a mount of a folder reaches a new brick only after
//! the rebalance, and behind NAT one machine may count as two. Stock's daemon never looks.

use crate::health::MountsByBrick;
use crate::model::{Brick, NodeId, Refusal, Volume};
use crate::ops::{FindMounts, PlanContext};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// Mounts that have just heard of a brick, or have lost one, connect within this time.
const CONNECT_TIME: Duration = Duration::from_secs(15);
const PAUSE: Duration = Duration::from_millis(500);
/// A refusal names so many machines.
const NAMED_MAX: usize = 5;

/// A set of bricks at which fewer machines have mounts than at another one.
#[derive(Debug, PartialEq)]
struct MissedSet<'a> {
    first_brick: &'a Brick,
    /// Addresses that the other set has seen. Of a machine with several, more than one may be there.
    machines: Vec<&'a str>,
}

/// `after`: the volume with the marks of the bricks that are to leave, to which no file moves. `way_around`: a sentence, or nothing.
///
/// # Errors
/// A member is away, and some machines with mounts reach no brick of a set, for 15 seconds.
pub async fn refuse_missing_mounts(
    cx: &PlanContext<'_>,
    after: &Volume,
    way_around: &str,
) -> Result<(), Refusal> {
    let away = cx.view.others().find(|peer| !cx.view.alive.contains(&peer.id));
    let Some(away) = away.and_then(|peer| peer.hostnames.first()) else { return Ok(()) };
    let has_brick = |node: &NodeId| after.bricks.iter().any(|brick| brick.node == *node);
    let mut nodes: Vec<NodeId> = cx.alive().into_iter().filter(has_brick).collect();
    let (name, begun) = (&after.name, Instant::now());
    loop {
        let found = cx.ask_all(nodes.clone(), FindMounts { volume: name.to_string() }).await;
        let found: BTreeMap<NodeId, MountsByBrick> =
            found.into_iter().filter_map(|(node, it)| Some((node, it.ok()?))).collect();
        // Each further look would wait as long again for a node that does not answer.
        nodes.retain(|node| found.contains_key(node));
        let Some(MissedSet { first_brick, machines }) = missed_set(after, &found) else {
            return Ok(());
        };
        if begun.elapsed() >= CONNECT_TIME {
            return Err(Refusal::staged(format!(
                "Mounts of {name} on {} seem to have no connection to the brick {}, and would not see the files that move there. They \
                 may get their volfiles from {away}, which is away: bring glusterd back there, or mount from another node. A mount of a \
                 folder needs 'gluster volume rebalance {name} fix-layout start' instead. 'gluster volume status {name} clients' shows \
                 who is connected.{way_around}",
                machines.join(", "),
                first_brick.spec()
            )));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Machines are counted, not compared: one may reach each brick from another address. Of a set that does not answer nothing is known.
fn missed_set<'a>(
    volume: &'a Volume,
    found: &'a BTreeMap<NodeId, MountsByBrick>,
) -> Option<MissedSet<'a>> {
    let at_brick = |brick: &Brick| found.get(&brick.node)?.get(&brick.path);
    let at_set = |set: &'a [Brick]| {
        Some((&set[0], set.iter().filter_map(at_brick).max_by_key(|machines| machines.len())?))
    };
    let sets: Vec<(&Brick, &BTreeSet<String>)> =
        volume.bricks.chunks(volume.layout.leaf()).filter_map(at_set).collect();
    let most = sets.iter().map(|(_, machines)| *machines).max_by_key(|machines| machines.len())?;
    let (first_brick, there) =
        sets.iter().find(|(brick, there)| !brick.decommissioned && there.len() < most.len())?;
    let machines = most.difference(there).take(NAMED_MAX).map(String::as_str).collect();
    Some(MissedSet { first_brick, machines })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Kind, Layout};
    use crate::supervise::sample::{ME, volume};

    /// Two sets of two copies. `machines`: a letter for each at each brick, `-` for a brick that does not answer.
    fn check(machines: [&str; 4], leaving: bool, want: Option<(&str, &[&str])>) {
        let paths = ["/0", "/1", "/2", "/3"];
        let layout = Layout { kind: Kind::Replicate, replica: 2, ..Layout::DISTRIBUTE };
        let mut volume = Volume { layout, ..volume("v", &paths) };
        volume.bricks[2..].iter_mut().for_each(|brick| brick.decommissioned = leaving);
        let answers = paths.into_iter().zip(machines).filter(|(_, it)| *it != "-");
        let answers =
            answers.map(|(path, it)| (path.into(), it.chars().map(String::from).collect()));
        let found = [(ME, answers.collect())].into();
        let missed = missed_set(&volume, &found);
        assert_eq!(missed.as_ref().map(|it| (&*it.first_brick.path, &it.machines[..])), want);
    }

    #[test]
    fn a_set_is_missed_by_machines_that_reach_none_of_its_bricks() {
        check(["ab", "ab", "ab", "ab"], false, None);
        check(["ab", "ab", "a", "a"], false, Some(("/2", &["b"])));
        check(["", "-", "a", "a"], false, Some(("/0", &["a"])));
        check(["ab", "ab", "a", "ab"], false, None);
        check(["ab", "ab", "cd", "cd"], false, None);
        check(["ab", "ab", "-", "-"], false, None);
        check(["ab", "ab", "a", "a"], true, None);
    }
}
