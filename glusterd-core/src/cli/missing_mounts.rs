//! Mounts that would not hear of a new brick, or have not: files that are made there or move there are gone for them.
//!
//! A member that seems to be off may be frozen or cut off, and its clients stay with it and hear of no new brick. So the bricks
//! are asked who is connected, and while a member is away a missing mount is a reason to refuse. At other times it is one only if no daemon
//! serves it: a mount of a folder reaches a new brick only after the rebalance, and behind NAT one machine may count as two. Stock's daemon never looks.

use super::absent_daemons::{first_without_daemon, names_of_away, refuse_unseen_mounts};
use super::brick_mounts::{BrickMounts, CONNECT_TIME, NAMED_MAX, NEW_BRICK_TIME, PAUSE};
use super::common::PoolStatus;
use super::hosts::HostTable;
use super::relayed_mounts::RelayedMounts;
use super::restarted::await_returning_mounts;
use crate::health::MountsByBrick;
use crate::model::{Brick, NodeId, Refusal, Volume};
use crate::ops::{ContactHost, FindServed, FindStranded, NodeError, OTHER_NETWORK, PlanContext};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// A mount notices within this time that its server's address has moved to another machine, and connects anew.
const RECONNECT_TIME: Duration = Duration::from_secs(30);
/// Mounts, bricks and daemons give up a connection within this time on which nothing arrives any more.
const SILENCE_TIME: Duration = Duration::from_secs(45);

pub const FORCE_GOES_ON: &str = "'force' goes on without them.";
pub const FORCE_FOR_COMMIT: &str = "'force' in the place of 'commit' goes on without them.";

/// A set of bricks at which fewer machines have mounts than at another one.
#[derive(Debug, PartialEq)]
struct MissedSet<'a> {
    first_brick: &'a Brick,
    /// Addresses that the other set has seen. Of a machine with several, more than one may be there.
    machines: Vec<&'a str>,
}

/// `after`: the volume with the marks of the bricks that are to leave, to which no file moves. `way_around`: a sentence, or nothing.
/// Waits up to 30 seconds for mounts that reach no brick of a set.
///
/// # Errors
/// Some machines with mounts reach no brick of a set: for 15 seconds while a member is away, or for longer and no daemon serves them.
pub async fn refuse_missing_mounts(
    cx: &PlanContext<'_>,
    after: &Volume,
    way_around: &str,
) -> Result<(), Refusal> {
    let (away, mut mounts) = (names_of_away(cx).next(), BrickMounts::of_volume(cx, after));
    let (name, begun) = (&after.name, Instant::now());
    loop {
        mounts.look(cx, after).await;
        mounts.forget_silent_nodes();
        let Some(MissedSet { first_brick, machines }) = missed_set(after, &mounts.found) else {
            return Ok(());
        };
        if away.is_none() && cx.begun.elapsed() >= RECONNECT_TIME {
            if let Some(machines) = without_server(cx, after).await {
                return Err(Refusal::staged(format!(
                    "Mounts of {name} on {machines} seem to have no connection to a glusterd, nor to the brick {}, and would not see \
                     the files that move there. Let them reach their server of volfiles at its port again, or mount anew.{way_around}",
                    first_brick.spec()
                )));
            }
            tracing::warn!(volume = %name, ?machines, brick = %first_brick.spec(), "mounts may not see the files that move there");
            return Ok(());
        }
        if let Some(away) = away.filter(|_| begun.elapsed() >= CONNECT_TIME) {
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

/// Waits up to 45 seconds for mounts whose connection to their server of volfiles is silent, or goes to an address that it has given up.
/// They hear of no change of bricks until their keepalives have told them so.
pub async fn await_stranded_mounts(cx: &PlanContext<'_>, volume: &Volume) {
    if !volume.is_started() {
        return;
    }
    let (mut nodes, begun) = (cx.alive(), Instant::now());
    while begun.elapsed() < SILENCE_TIME {
        let found = cx.ask_all(nodes, FindStranded { volume: volume.name.to_string() }).await;
        let has_some = |(node, at): (NodeId, Result<BTreeSet<String>, _>)| {
            at.is_ok_and(|at| !at.is_empty()).then_some(node)
        };
        nodes = found.into_iter().filter_map(has_some).collect();
        if nodes.is_empty() {
            return;
        }
        tokio::time::sleep(PAUSE).await;
    }
    tracing::warn!(volume = %volume.name, ?nodes, "mounts that these nodes do not reach may not hear of the change");
}

/// Waits for mounts that no daemon serves: ten seconds, and if there is a `way_around` until the command is 45 seconds old. Those of a member
/// that is away do not come back in that time. `way_around`: the sentence that ends a refusal; `None` if the command goes on regardless.
///
/// # Errors
/// All members are there, and some mounts have a connection to none of them.
pub async fn refuse_cut_off_mounts(
    cx: &PlanContext<'_>,
    volume: &Volume,
    way_around: Option<&str>,
) -> Result<(), Refusal> {
    if !volume.is_started() || names_of_away(cx).next().is_some() {
        return Ok(());
    }
    let left =
        way_around.map_or(Duration::ZERO, |_| SILENCE_TIME.saturating_sub(cx.begun.elapsed()));
    let found = lasting(cx, volume, left.max(NEW_BRICK_TIME), surely_unserved).await;
    let Some(machines) = found else { return Ok(()) };
    let Some(way_around) = way_around else {
        tracing::warn!(volume = %volume.name, machines, "mounts may not hear of the change of bricks");
        return Ok(());
    };
    Err(Refusal::staged(format!(
        "Mounts of {} on {machines} seem to have no connection to a glusterd, and would not hear of this change: they would miss \
         files, fail, or leave a new copy without what they write. Let them reach their server of volfiles at its port again, or \
         mount anew. {way_around}",
        volume.name
    )))
}

/// Sites give `force` for other reasons all the time, so it skips this check only if no absent member's machine answers.
///
/// # Errors
/// A member is away, and there are mounts that no daemon here serves.
pub async fn refuse_mounts_without_server(
    cx: &PlanContext<'_>,
    volume: &Volume,
    force: bool,
) -> Result<(), Refusal> {
    refuse_unseen_mounts(cx, volume, force).await?;
    let Some(first) = names_of_away(cx).next().filter(|_| volume.is_started()) else {
        return Ok(());
    };
    let Some(machines) = without_server(cx, volume).await else { return Ok(()) };
    let (away, way_around) = match first_without_daemon(cx).await {
        Some(host) => (host, "Its machine is up, so 'force' does not go on either."),
        None if force => {
            tracing::warn!(volume = %volume.name, machines, "mounts may not hear of the new bricks");
            return Ok(());
        }
        None => (first.clone(), FORCE_GOES_ON),
    };
    Err(Refusal::staged(format!(
        "Mounts of {} on {machines} seem to have no connection to a glusterd that is in the pool now, and would not hear of the new \
         bricks: they would miss files, or leave a new copy without what they write. They may get their volfiles from {away}, \
         which is away: bring glusterd back there, or mount from another node. {way_around}",
        volume.name
    )))
}

/// For `remove-brick … commit`, after which a mount that still has the removed bricks cannot make folders.
///
/// # Errors
/// A member is away, and there are mounts that no daemon here serves.
pub async fn refuse_mounts_of_absent_member(
    cx: &PlanContext<'_>,
    volume: &Volume,
) -> Result<(), Refusal> {
    refuse_unseen_mounts(cx, volume, false).await?;
    let Some(away) = names_of_away(cx).next().filter(|_| volume.is_started()) else {
        return Ok(());
    };
    let Some(machines) = without_server(cx, volume).await else { return Ok(()) };
    Err(Refusal::staged(format!(
        "Mounts of {} on {machines} seem to have no connection to a glusterd that is in the pool now, and would fail once the \
         bricks have ended. They may get their volfiles from {away}, which is away: bring glusterd back there, or mount from \
         another node. {FORCE_FOR_COMMIT}",
        volume.name
    )))
}

/// Before `old` is replaced: such mounts would be left with one copy less. A brick that is down has to be replaceable, and they do without it already.
pub async fn refuse_mounts_without_daemon(
    cx: &PlanContext<'_>,
    volume: &Volume,
    old: &Brick,
) -> Result<(), Refusal> {
    if !cx.view.alive.contains(&old.node) {
        return Ok(());
    }
    let status = PoolStatus::ask(cx, vec![old.node], volume.name.as_str(), false).await;
    if !status.is_ok_and(|status| status.is_online(old) == Some(true)) {
        return Ok(());
    }
    let (name, brick) = (&volume.name, old.spec());
    let way_around = format!(
        "To go on all the same, stop the brick first: gluster volume reset-brick {name} {brick} start"
    );
    refuse_cut_off_mounts(cx, volume, Some(&way_around)).await
}

/// A brick runs on without its daemon. Mounts that go on writing to it note nothing for the brick in its place.
///
/// # Errors
/// The daemon of `old` is away, its machine answers, and there are mounts that no daemon here serves.
pub async fn refuse_mounts_of_old_brick(
    cx: &PlanContext<'_>,
    volume: &Volume,
    old: &Brick,
) -> Result<(), Refusal> {
    if cx.view.alive.contains(&old.node) || !volume.is_started() {
        return Ok(());
    }
    let Ok(Some(host)) = cx.ask_here(ContactHost { host: old.host.clone() }).await else {
        return Ok(());
    };
    let Some(machines) = without_server(cx, volume).await else { return Ok(()) };
    Err(Refusal::staged(format!(
        "{host} is up and its glusterd is away, so the brick {} may still run. Mounts of {} on {machines} seem to have no connection to a \
         glusterd that is in the pool now: they would go on writing there, and the new brick would never get it. Bring glusterd \
         back on {host}, switch that machine off, or mount from another node.",
        old.spec(),
        volume.name
    )))
}

/// Some addresses, if for 15 seconds more machines have mounts at a brick than get the volume's volfile from the daemons that are here.
async fn without_server(cx: &PlanContext<'_>, volume: &Volume) -> Option<String> {
    lasting(cx, volume, CONNECT_TIME, unserved).await
}

/// Gets the mounts at the bricks, and whom the daemons serve.
type FindUnserved =
    for<'a> fn(&'a BTreeMap<NodeId, MountsByBrick>, &BTreeSet<String>) -> Vec<&'a str>;

/// The addresses that `find` names last, if it names some for all of `time`.
async fn lasting(
    cx: &PlanContext<'_>,
    volume: &Volume,
    time: Duration,
    find: FindUnserved,
) -> Option<String> {
    await_returning_mounts(cx, volume).await;
    let (mut at_bricks, begun) = (BrickMounts::of_volume(cx, volume), Instant::now());
    let (mut relayed, mut located) = (RelayedMounts::default(), HostTable::default());
    loop {
        at_bricks.look(cx, volume).await;
        at_bricks.forget_silent_nodes();
        let mounts = &at_bricks.found;
        if mounts.values().flat_map(BTreeMap::values).all(BTreeSet::is_empty) {
            return None;
        }
        let served = cx.ask_all(cx.alive(), FindServed { volume: volume.name.to_string() }).await;
        // A daemon of a former build may serve any of them. One that does not answer tells its mounts nothing either.
        if served.iter().any(|(_, it)| it.as_ref().is_err_and(NodeError::is_of_older_build)) {
            return None;
        }
        let mut served = served.into_iter().filter_map(|(_, it)| it.ok()).flatten().collect();
        if volume.restricts_clients() {
            drop_strangers(&mut served, mounts);
        }
        count_members_once(cx, volume, &mut served, &mut located).await;
        let machines = find(mounts, &served);
        if machines.is_empty() || relayed.look(cx, volume, mounts).await {
            return None;
        }
        if begun.elapsed() >= time {
            let of_members = addresses_of_members(cx, volume, &served, &mut located).await;
            return Some(named(machines, &of_members.into_values().flatten().collect()));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Anybody may fetch a volfile, and would count in place of a mount that has none. So only addresses stay that a brick has let in,
/// and root's clients on the nodes, which are noted by their uuids, and clients that may reach the bricks from another address.
fn drop_strangers(served: &mut BTreeSet<String>, mounts: &BTreeMap<NodeId, MountsByBrick>) {
    let is_let_in =
        |at: &String| mounts.values().flat_map(BTreeMap::values).any(|it| it.contains(at));
    let elsewhere = BTreeSet::from_iter(
        served.iter().filter_map(|at| Some(at.strip_suffix(OTHER_NETWORK)?.to_owned())),
    );
    served.retain(|at| NodeId::parse(at).is_some() || is_let_in(at) || elsewhere.contains(at));
}

/// A node that is served under its uuid and under an address, as for a second mount or a user's fetch, would count in place of a
/// machine that is cut off. `located`: the names that earlier calls have resolved.
async fn count_members_once(
    cx: &PlanContext<'_>,
    volume: &Volume,
    served: &mut BTreeSet<String>,
    located: &mut HostTable,
) {
    if served.iter().all(|it| NodeId::parse(it).is_some()) {
        return;
    }
    for (node, own) in addresses_of_members(cx, volume, served, located).await {
        if own.iter().any(|it| served.contains(it)) {
            served.remove(&node.to_string());
        }
    }
}

/// Of the nodes that are `served` under their uuids.
async fn addresses_of_members(
    cx: &PlanContext<'_>,
    volume: &Volume,
    served: &BTreeSet<String>,
    located: &mut HostTable,
) -> BTreeMap<NodeId, Vec<String>> {
    let members = Vec::from_iter(served.iter().filter_map(|it| NodeId::parse(it)));
    if members.is_empty() {
        return BTreeMap::new();
    }
    let names = |node: NodeId| {
        let of_peer = cx.view.peers.get(&node).into_iter().flat_map(|it| &it.hostnames);
        of_peer.chain(volume.local_bricks(node).map(|(_, brick)| &brick.host))
    };
    let hosts = members.iter().flat_map(|it| names(*it)).cloned().collect();
    if let Err(refusal) = located.add(cx, hosts).await {
        tracing::warn!(why = %refusal.text, "names of members are not resolved: a mount that lacks its daemon may be missed");
    }
    let addresses = |node: NodeId| {
        let own = names(node).filter_map(|name| located.host(name));
        (node, own.flat_map(|host| &host.addresses).cloned().collect())
    };
    members.into_iter().map(addresses).collect()
}

/// Some of the `machines`, without those that are known to be `served` if any others are left.
fn named(mut machines: Vec<&str>, served: &BTreeSet<String>) -> String {
    if machines.iter().any(|it| !served.contains(*it)) {
        machines.retain(|it| !served.contains(*it));
    }
    machines.truncate(NAMED_MAX);
    machines.join(", ")
}

/// Addresses at the busiest brick that no daemon has seen, if that brick has more machines than are `served`. The numbers decide,
/// since a machine may reach daemon and brick from different addresses.
fn unserved<'a>(
    mounts: &'a BTreeMap<NodeId, MountsByBrick>,
    served: &BTreeSet<String>,
) -> Vec<&'a str> {
    let most = mounts.values().flat_map(BTreeMap::values).max_by_key(|machines| machines.len());
    let most = most.filter(|machines| machines.len() > served.len()).into_iter().flatten();
    most.filter(|at| !served.contains(*at)).map(String::as_str).collect()
}

/// As [`unserved`], where a wrong answer would refuse commands in a sound pool. It names none if a daemon sees an address that no brick
/// does, as that of a proxy, and leaves out those that some bricks do not see, as that of a container on a brick's node.
fn surely_unserved<'a>(
    mounts: &'a BTreeMap<NodeId, MountsByBrick>,
    served: &BTreeSet<String>,
) -> Vec<&'a str> {
    let bricks = || mounts.values().flat_map(BTreeMap::values).filter(|it| !it.is_empty());
    let is_comparable =
        |at: &String| NodeId::parse(at).is_some() || bricks().any(|it| it.contains(at));
    let at_all =
        bricks().next().into_iter().flatten().filter(|at| bricks().all(|it| it.contains(*at)));
    if !served.iter().all(is_comparable) || at_all.clone().count() <= served.len() {
        return Vec::new();
    }
    at_all.filter(|at| !served.contains(*at)).map(String::as_str).collect()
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

    /// A letter for each machine.
    fn check_unserved(find: FindUnserved, at_bricks: [&str; 2], served: &str, want: &[&str]) {
        let set = |letters: &str| letters.chars().map(String::from).collect();
        let bricks = ["/0", "/1"].map(String::from).into_iter().zip(at_bricks.map(set));
        assert_eq!(find(&[(ME, bricks.collect())].into(), &set(served)), want);
    }

    #[test]
    fn machines_are_without_a_server_only_if_the_daemons_have_fewer() {
        let check =
            |at_bricks, served, want: &[&str]| check_unserved(unserved, at_bricks, served, want);
        check(["ab", "ab"], "ab", &[]);
        check(["a", "ab"], "a", &["b"]);
        check(["ab", "cd"], "ef", &[]);
        check(["", ""], "", &[]);
    }

    #[test]
    fn in_a_whole_pool_only_addresses_count_that_bricks_and_daemons_see_alike() {
        let check = |at_bricks, served, want: &[&str]| {
            check_unserved(surely_unserved, at_bricks, served, want)
        };
        check(["ab", "ab"], "a", &["b"]);
        check(["", "a"], "", &["a"]);
        check(["ab", "ab"], "ab", &[]);
        check(["abc", "abc"], "p", &[]);
        check(["ac", "a"], "a", &[]);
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
