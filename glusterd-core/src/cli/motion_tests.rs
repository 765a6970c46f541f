//! Refusals and replies of the commands that move bricks, run on a pool of two nodes (tests only).
//!
//! Texts and their order: glusterd-brick-ops.c, glusterd-rebalance.c, glusterd-replace-brick.c (v10.3).

use super::add_brick::AddBrick;
use super::rebalance::Defrag;
use super::remove_brick::RemoveBrick;
use super::replace_brick::ReplaceBrick;
use super::stop::StopVolume;
use crate::host::{BrickEntry, BrickPlace, EntryPage};
use crate::model::{
    Brick, BrickMount, Counts, DefragStatus, Kind, Layout, NodeId, Peer, PeerState, Progress,
    Refusal, Status, Task, TaskKind, Volume, VolumeId, VolumeName,
};
use crate::ops::scripted::{FRESH, ScriptedNodes, of_older_build};
use crate::ops::{
    AwaitClients, BrickStatus, HostFacts, LocateHosts, NodeRequest, NodeResponse, NodeStatus,
    Operation, RebalanceState, RetireBrick,
};
use crate::options::NodeFacts;
use crate::rpc::Dict;
use crate::store::{Edit, View};
use futures_util::FutureExt;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

fn node(number: u128) -> NodeId {
    NodeId(Uuid::from_u128(number))
}

/// Bricks `/b0`, `/b1`, ... in turn on `h1` (this node) and `h2`; the volume runs.
fn pool(layout: Layout, bricks: usize, change: impl FnOnce(&mut Volume)) -> View {
    let brick = |at: usize| Brick {
        id: format!("v-client-{at}"),
        ..Brick::new(node(1 + at as u128 % 2), format!("h{}", 1 + at % 2), format!("/b{at}"))
    };
    let (name, id) = (VolumeName::parse("v").unwrap(), VolumeId(Uuid::from_u128(3)));
    let new = Volume::new(name, id, layout, (0..bricks).map(brick).collect());
    let mut volume = Volume { status: Status::Started, start_epoch: 1, ..new };
    change(&mut volume);
    let mut view = View::alone(node(1));
    for number in [1, 2] {
        let (id, hostnames) = (node(number), vec![format!("h{number}")]);
        Arc::make_mut(&mut view.peers)
            .insert(id, Peer { id, hostnames, state: PeerState::Befriended });
    }
    view.alive = [node(1), node(2)].into();
    Arc::make_mut(&mut view.volumes).insert(volume.name.clone(), Arc::new(volume));
    view
}

fn task(kind: TaskKind, status: DefragStatus) -> impl FnOnce(&mut Volume) {
    move |volume| {
        let leaving = kind == TaskKind::RemoveBrick;
        volume.bricks[0].decommissioned = leaving;
        let bricks = if leaving { vec!["h1:/b0".into()] } else { vec![] };
        let (id, command, commit_hash, over) = (FRESH, 1, 7, false);
        volume.task = Some(Task { id, kind, command, commit_hash, status, bricks, over });
    }
}

fn replicated(replica: u32) -> Layout {
    Layout { kind: Kind::Replicate, replica, ..Layout::DISTRIBUTE }
}

fn request(pairs: &[(&str, &str)]) -> Dict {
    let mut request: Dict = pairs.iter().copied().collect();
    request.set_str("volname", "v");
    request
}

/// Nodes on which all is well. Host `hN` has the address 10.0.0.N.
fn respond(_: NodeId, request: &NodeRequest) -> NodeResponse {
    let host = |name: &String| {
        let number = name.trim_start_matches("10.0.0.").trim_start_matches('h');
        let addresses = vec![format!("10.0.0.{number}")];
        HostFacts { name: name.clone(), is_me: number == "1", addresses }
    };
    let online = |at| BrickStatus { path: format!("/b{at}"), online: true, ..Default::default() };
    let fit = |(_, path): &(String, String)| BrickPlace {
        real_path: path.clone(),
        mount_dir: "/".into(),
        fsid: 1,
        ..BrickPlace::default()
    };
    match request {
        NodeRequest::Locate(asked) => NodeResponse::Located(asked.hosts.iter().map(host).collect()),
        NodeRequest::Status(_) => NodeResponse::Status(NodeStatus {
            bricks: (0..6).map(online).collect(),
            services: vec![],
        }),
        NodeRequest::OptionFacts(_) => NodeResponse::OptionFacts(NodeFacts::default()),
        NodeRequest::CheckBricks(asked) => {
            NodeResponse::Bricks(asked.bricks.iter().map(fit).collect())
        }
        NodeRequest::Rebalance(_) => NodeResponse::Moving(RebalanceState::default()),
        NodeRequest::GetBrickRoot(_) => NodeResponse::Root(Default::default()),
        NodeRequest::ListEntries(_) => NodeResponse::Entries(Default::default()),
        _ => NodeResponse::Done,
    }
}

fn commit_on(
    nodes: &ScriptedNodes<'_>,
    op: &dyn Operation,
    view: &View,
) -> Result<Option<Volume>, (String, i32)> {
    let commit = nodes.run(op, view, &mut Dict::new());
    let commit = commit.map_err(|Refusal { text, errno, .. }| (text, errno))?;
    Ok(commit.map(|commit| match &commit.edits[..] {
        [Edit::PutVolume(volume)] => (**volume).clone(),
        other => panic!("{other:?}"),
    }))
}

fn check(op: &dyn Operation, view: &View, text: &str, errno: i32) {
    let refused = commit_on(&ScriptedNodes::new(respond), op, view).map(|_| "success");
    assert_eq!(refused, Err((text.to_owned(), errno)));
}

fn committed(op: &dyn Operation, view: &View) -> Volume {
    commit_on(&ScriptedNodes::new(respond), op, view).unwrap().expect("a change")
}

const STAGED: i32 = 30800;

fn remove(action: &str, bricks: &[&str]) -> RemoveBrick {
    let mut dict = request(&[("command", action)]);
    dict.set_int("count", bricks.len() as u32);
    for (at, brick) in bricks.iter().enumerate() {
        dict.set_str(format!("brick{}", at + 1), brick);
    }
    RemoveBrick::parse(&dict).unwrap()
}

#[test]
fn removals_that_may_not_start() {
    let start = remove("1", &["h1:/b0"]);
    let plain = |change: fn(&mut Volume)| pool(Layout::DISTRIBUTE, 4, change);
    check(
        &start,
        &plain(|v| v.status = Status::Stopped),
        "Volume v needs to be started before remove-brick (you can use 'force' or 'commit' to \
         override this behavior)",
        STAGED,
    );
    check(
        &start,
        &plain(|v| v.options.set("cluster.nufa", "enabled")),
        "With cluster.nufa mounts would go on making files on the bricks that leave, and these would be lost. First: gluster \
         volume reset v cluster.nufa",
        STAGED,
    );
    let removing = pool(Layout::DISTRIBUTE, 4, task(TaskKind::RemoveBrick, DefragStatus::Complete));
    check(
        &start,
        &removing,
        "An earlier remove-brick task exists for volume v. Either commit it or stop it before \
         starting a new task.",
        STAGED,
    );
    let moving = pool(Layout::DISTRIBUTE, 4, task(TaskKind::Rebalance, DefragStatus::Started));
    check(&start, &moving, "Rebalance is in progress. Please retry after completion", STAGED);
    check(
        &remove("1", &["h1:/b0", "h2:/b1", "h1:/b2", "h2:/b3"]),
        &plain(|_| ()),
        "Deleting all the bricks of the volume is not allowed",
        STAGED,
    );
    check(&remove("1", &["h1:/b9"]), &plain(|_| ()), "Incorrect brick h1:/b9 for volume v", 0);
    let set = pool(replicated(2), 2, |_| ());
    check(
        &start,
        &set,
        "Removing bricks from replicate configuration is not allowed without reducing replica \
         count explicitly.",
        0,
    );
}

/// By another name than the brick was given by, as long as it leads to the same node.
#[test]
fn a_brick_is_found_by_its_nodes_address() {
    let view = pool(Layout::DISTRIBUTE, 4, |_| ());
    let named = remove("5", &["10.0.0.2:/b1"]);
    let nodes = ScriptedNodes::new(respond);
    let after = commit_on(&nodes, &named, &view).unwrap().unwrap();
    assert_eq!(after.bricks.len(), 3);
    let locate = |host: &str| (node(1), LocateHosts { hosts: vec![host.into()] }.into());
    let stranded = |at| (node(at), crate::ops::FindStranded { volume: "v".into() }.into());
    let mounts = |at| (node(at), crate::ops::FindMounts { volume: "v".into() }.into());
    assert_eq!(
        nodes.asked(),
        [locate("10.0.0.2"), locate("h2"), stranded(1), stranded(2), mounts(1), mounts(2)]
    );
    let elsewhere = ScriptedNodes::new(|node, request| match respond(node, request) {
        NodeResponse::Located(mut hosts) if hosts[0].name == "h2" => {
            hosts[0].addresses = vec!["10.0.0.3".into()];
            NodeResponse::Located(hosts)
        }
        response => response,
    });
    let refused = commit_on(&elsewhere, &named, &view).err();
    assert_eq!(refused, Some(("Incorrect brick 10.0.0.2:/b1 for volume v".to_owned(), 0)));
}

/// A replica count that the volume has already reduces nothing: files are moved, as without it. With
/// 'force' instead they would be lost.
#[test]
fn a_removal_with_the_present_replica_count_moves_files() {
    let view = pool(replicated(2), 4, |_| ());
    let with = |replica: &str, bricks: &[&str]| {
        let mut dict = request(&[("command", "1"), ("replica-count", replica)]);
        dict.set_int("count", bricks.len() as u32);
        for (at, brick) in bricks.iter().enumerate() {
            dict.set_str(format!("brick{}", at + 1), brick);
        }
        RemoveBrick::parse(&dict).unwrap()
    };
    let after = committed(&with("2", &["h1:/b2", "h2:/b3"]), &view);
    let leaving: Vec<bool> = after.bricks.iter().map(|brick| brick.decommissioned).collect();
    assert_eq!(leaving, [false, false, true, true]);
    let reduced = with("1", &["h2:/b1", "h2:/b3"]);
    let text =
        "Migration of data is not needed when reducing replica count. Use the 'force' option";
    check(&reduced, &view, text, STAGED);
}

#[test]
fn removals_that_may_not_be_committed() {
    let commit = remove("2", &["h1:/b0"]);
    let removing = |status| pool(Layout::DISTRIBUTE, 4, task(TaskKind::RemoveBrick, status));
    check(
        &commit,
        &pool(Layout::DISTRIBUTE, 4, |_| ()),
        "Brick h1:/b0 is not decommissioned. Use start or force option",
        STAGED,
    );
    check(
        &commit,
        &removing(DefragStatus::Started),
        "use 'force' option as migration is in progress",
        STAGED,
    );
    check(
        &commit,
        &removing(DefragStatus::Failed),
        "use 'force' option as migration has failed",
        STAGED,
    );
    let mut skipped = removing(DefragStatus::Complete);
    let counts = Counts { skipped: 1, ..Counts::default() };
    let row = Progress { task: FRESH, node: node(1), status: DefragStatus::Complete, counts };
    skipped.progress.insert((FRESH, node(1)), row);
    check(
        &commit,
        &skipped,
        "use 'force' option as migration of some files might have been skipped or has failed",
        STAGED,
    );
    let undrained = "Brick h2:/b1 is not decommissioned. Use start or force option";
    check(&remove("2", &["h2:/b1"]), &skipped, undrained, STAGED);
    let mut away = View { me: node(2), ..removing(DefragStatus::Complete) };
    away.alive.remove(&node(1));
    check(&commit, &away, "Host node of the brick h1:/b0 is down", STAGED);
    let after = committed(&commit, &removing(DefragStatus::Complete));
    let left: Vec<&str> = after.bricks.iter().map(|brick| brick.path.as_str()).collect();
    assert_eq!(left, ["/b1", "/b2", "/b3"]);
    assert!(after.task.is_some_and(|task| task.over && task.id.is_nil()));
    committed(&remove("5", &["h1:/b0"]), &removing(DefragStatus::Started));
}

/// What was ended before its files had moved does not lose them.
#[test]
fn removals_that_were_cut_short_are_not_committed() {
    for status in [DefragStatus::Stopped, DefragStatus::NotStarted] {
        let view = pool(Layout::DISTRIBUTE, 4, task(TaskKind::RemoveBrick, status));
        let text = "use 'force' option as migration has failed";
        check(&remove("2", &["h1:/b0"]), &view, text, STAGED);
    }
    let moving = pool(Layout::DISTRIBUTE, 4, task(TaskKind::RemoveBrick, DefragStatus::Started));
    let stop = StopVolume::parse(&request(&[])).unwrap();
    check(&stop, &moving, "rebalance session is in progress for the volume 'v'", STAGED);
}

/// One of two leaving bricks is lost, and forced out: files still move off the other one, or are left on it.
#[test]
fn a_removal_goes_on_with_its_other_bricks() {
    use DefragStatus::*;
    let failed = "use 'force' option as migration has failed";
    let skipped =
        "use 'force' option as migration of some files might have been skipped or has failed";
    let running = "use 'force' option as migration is in progress";
    for (status, text) in
        [(Started, running), (Failed, failed), (Stopped, failed), (Complete, skipped)]
    {
        let mut view = pool(Layout::DISTRIBUTE, 4, |volume| {
            task(TaskKind::RemoveBrick, status)(volume);
            volume.bricks[1].decommissioned = true;
            volume.task.as_mut().unwrap().bricks.push("h2:/b1".into());
        });
        let counts = Counts { skipped: 1, ..Counts::default() };
        let row = Progress { task: FRESH, node: node(2), status, counts };
        view.progress.insert((FRESH, node(2)), row);
        let after = committed(&remove("5", &["h1:/b0"]), &view);
        let task = after.task.as_ref().unwrap();
        assert!(task.is_open_removal() && task.bricks == ["h2:/b1"], "{task:?}");
        assert_eq!((task.id, task.status), (FRESH, status));
        Arc::make_mut(&mut view.volumes).insert(after.name.clone(), Arc::new(after));
        check(&remove("2", &["h2:/b1"]), &view, text, STAGED);
    }
}

/// Stock forgets a removal of which a brick was forced out, and leaves the others marked.
#[test]
fn a_mark_without_a_removal_is_no_reason_to_drop_a_brick() {
    let marked = pool(Layout::DISTRIBUTE, 4, |volume| volume.bricks[0].decommissioned = true);
    let text = "Brick h1:/b0 is not decommissioned. Use start or force option";
    check(&remove("2", &["h1:/b0"]), &marked, text, STAGED);
    committed(&remove("1", &["h1:/b0"]), &marked);
}

/// How the removal had ended is forgotten when a brick is replaced.
#[test]
fn a_replaced_brick_does_not_make_a_failed_removal_good() {
    let view = pool(replicated(2), 6, |volume| {
        task(TaskKind::RemoveBrick, DefragStatus::Failed)(volume);
        volume.bricks[1].decommissioned = true;
    });
    let mut later = view.clone();
    let after = committed(&replace("GF_REPLACE_OP_COMMIT_FORCE", "h1:/b4", "h1:/new"), &view);
    Arc::make_mut(&mut later.volumes).insert(after.name.clone(), Arc::new(after));
    let text = "use 'force' option as migration has failed";
    check(&remove("2", &["h1:/b0", "h2:/b1"]), &later, text, STAGED);
}

/// `h1:/b0` and `h2:/b1` were to be emptied, which has ended with `status` on both nodes. `h3` has no bricks.
fn with_leaving_set(status: DefragStatus) -> View {
    let mut view = pool(replicated(2), 4, |volume| {
        task(TaskKind::RemoveBrick, status)(volume);
        volume.options.set("cluster.quorum-type", "none");
        volume.bricks[1].decommissioned = true;
        volume.task.as_mut().unwrap().bricks.push("h2:/b1".into());
    });
    for node in [node(1), node(2)] {
        let counts = Counts::default();
        view.progress.insert((FRESH, node), Progress { task: FRESH, node, status, counts });
    }
    let (id, hostnames) = (node(3), vec!["h3".to_owned()]);
    Arc::make_mut(&mut view.peers).insert(id, Peer { id, hostnames, state: PeerState::Befriended });
    view.alive.insert(id);
    view
}

fn apply(op: &dyn Operation, view: &mut View) {
    let commit = ScriptedNodes::new(respond).run(op, view, &mut Dict::new()).unwrap().unwrap();
    for edit in commit.edits {
        match edit {
            Edit::PutVolume(it) => {
                Arc::make_mut(&mut view.volumes).insert(it.name.clone(), Arc::from(it));
            }
            Edit::PutProgress(it) => drop(view.progress.insert((it.task, it.node), it)),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_brick_that_gets_into_a_leaving_set_leaves_with_it() {
    let commit = |status, ops: &[&dyn Operation], leaving: &[&str]| {
        let mut view = with_leaving_set(status);
        ops.iter().for_each(|op| apply(*op, &mut view));
        let after = view.volume("v").unwrap();
        let marked = after.bricks.iter().filter(|it| it.decommissioned);
        assert_eq!(Vec::from_iter(marked.map(|it| it.spec().to_string())), leaving);
        assert_eq!(after.open_removal().unwrap().bricks, leaving);
        commit_on(&ScriptedNodes::new(respond), &remove("2", leaving), &view).err().map(|it| it.0)
    };
    let by = |old, new| replace("GF_REPLACE_OP_COMMIT_FORCE", old, new);
    let (moved, leaving) = (by("h2:/b1", "h3:/new"), ["h1:/b0", "h3:/new"]);
    assert_eq!(commit(DefragStatus::Complete, &[&moved], &leaving), None);
    let failed = commit(DefragStatus::Failed, &[&moved], &leaving);
    assert_eq!(failed.unwrap(), "use 'force' option as migration has failed");

    let mut copies =
        request(&[("count", "2"), ("bricks", " h3:/c0 h3:/c1"), ("replica-count", "3")]);
    copies.set_int("force", 1u32);
    let (copies, leaving) = (AddBrick::parse(&copies).unwrap(), ["h1:/b0", "h2:/b1", "h3:/c0"]);
    assert_eq!(commit(DefragStatus::Complete, &[&copies], &leaving), None);
    assert_eq!(
        commit(DefragStatus::Complete, &[&copies, &by("h2:/b3", "h2:/new")], &leaving),
        None
    );
}

#[test]
fn a_node_that_has_moved_nothing_is_not_forgotten_with_its_leaving_brick() {
    let mut view = with_leaving_set(DefragStatus::Failed);
    view.progress.remove(&(FRESH, node(2)));
    view.progress.values_mut().for_each(|it| it.status = DefragStatus::Complete);
    apply(&replace("GF_REPLACE_OP_COMMIT_FORCE", "h2:/b1", "h1:/new"), &mut view);
    let text = "use 'force' option as migration has failed";
    check(&remove("2", &["h1:/b0", "h1:/new"]), &view, text, STAGED);
}

#[test]
fn a_removal_that_cannot_move_all_files_any_more_is_stopped() {
    let is_stopped = |op: RemoveBrick, view: &View| {
        let after = committed(&op, view);
        after.open_removal().is_none() && after.bricks.iter().all(|brick| !brick.decommissioned)
    };
    let view = with_leaving_set(DefragStatus::Complete);
    assert!(is_stopped(remove("5", &["h1:/b2", "h2:/b3"]), &view), "no set stays");
    let fewer_copies = || {
        let pairs = [("command", "5"), ("count", "2"), ("replica-count", "1")];
        let bricks = [("brick1", "h2:/b1"), ("brick2", "h2:/b3")];
        RemoveBrick::parse(&request(&[&pairs[..], &bricks].concat())).unwrap()
    };
    assert!(!is_stopped(fewer_copies(), &view));
    let mut view = with_leaving_set(DefragStatus::Started);
    view.progress.remove(&(FRESH, node(2)));
    assert!(is_stopped(fewer_copies(), &view), "h2 has not moved its share");
}

/// The nodes' records still say how it had ended, on every node and for every file.
#[test]
fn a_good_removal_stays_good_when_another_brick_is_replaced() {
    use DefragStatus::{Complete, Failed, ResetByReplace, ResetByReset};
    let failed = "use 'force' option as migration has failed";
    let skipped =
        "use 'force' option as migration of some files might have been skipped or has failed";
    let check = |status, ends: &[(DefragStatus, u64)], want: Option<&str>| {
        let mut view = pool(replicated(2), 6, |volume| {
            task(TaskKind::RemoveBrick, status)(volume);
            volume.bricks[1].decommissioned = true;
            volume.task.as_mut().unwrap().bricks.push("h2:/b1".into());
        });
        for (number, (status, skipped)) in (1..).zip(ends) {
            let counts = Counts { skipped: *skipped, ..Counts::default() };
            let row = Progress { task: FRESH, node: node(number), status: *status, counts };
            view.progress.insert((FRESH, node(number)), row);
        }
        let commit = remove("2", &["h1:/b0", "h2:/b1"]);
        let refused = commit_on(&ScriptedNodes::new(respond), &commit, &view).err();
        assert_eq!(refused.map(|(text, _)| text).as_deref(), want, "{status:?} {ends:?}");
    };
    for status in [ResetByReplace, ResetByReset] {
        check(status, &[(Complete, 0), (Complete, 0)], None);
        check(status, &[(Complete, 0), (Complete, 1)], Some(skipped));
        check(status, &[(Complete, 0), (Failed, 0)], Some(failed));
        check(status, &[(Complete, 0)], Some(failed));
    }
}

/// A copy that is not there now serves old data when it comes back, and the new one none.
#[test]
fn no_copy_is_added_while_one_is_away() {
    let mut view = pool(replicated(2), 2, |_| ());
    view.alive.remove(&node(2));
    let nodes = ScriptedNodes::new(|node, request| match request {
        NodeRequest::Status(_) if node.0 == Uuid::from_u128(2) => NodeResponse::Silent("".into()),
        _ => respond(node, request),
    });
    let refused = commit_on(&nodes, &copy("h3", "3", false), &view).err();
    let text = "Brick /b1 is down, changing replica count needs all the bricks to be up to avoid \
                data loss";
    assert_eq!(refused, Some((text.to_owned(), STAGED)));
    // Who forces it knows that.
    let forced = commit_on(&nodes, &copy("h1", "3", true), &view).unwrap().unwrap();
    assert_eq!(forced.layout.replica, 3);
}

/// A copy more, on `host`.
fn copy(host: &str, replica: &str, force: bool) -> AddBrick {
    let brick = format!(" {host}:/new");
    let mut dict = request(&[("count", "1"), ("bricks", &brick), ("replica-count", replica)]);
    dict.set_int("force", u32::from(force));
    AddBrick::parse(&dict).unwrap()
}

/// A count that the volume has already adds whole subvolumes; a higher one a brick to each.
#[test]
fn the_number_of_new_bricks_follows_from_the_counts() {
    let refused = |replica: &str, layout: Layout, bricks: usize, text: &str| {
        check(&copy("h1", replica, true), &pool(layout, bricks, |_| ()), text, 0);
    };
    refused("2", replicated(2), 4, "Incorrect number of bricks supplied 1 with count 2");
    let arbiters = "Incorrect number of bricks (1) supplied for replica count (3): the subvolumes \
                    need 2.";
    refused("3", replicated(2), 4, arbiters);
    let fits = committed(&copy("h1", "3", true), &pool(replicated(2), 2, |_| ()));
    assert_eq!((fits.bricks.len(), fits.layout.replica), (3, 3));
}

#[test]
fn copies_that_may_not_be_added() {
    let refused = |op: &AddBrick, layout: Layout, status: Status, text: &str| {
        let view = pool(layout, layout.leaf(), |volume| volume.status = status);
        check(op, &view, text, STAGED);
    };
    let down = "Brick /b0 is down, changing replica count needs all the bricks to be up to avoid \
                data loss";
    for status in [Status::Created, Status::Stopped] {
        refused(&copy("h2", "2", false), Layout::DISTRIBUTE, status, down);
    }
    refused(&copy("h3", "3", false), replicated(2), Status::Created, down);
    let crowded = "Multiple bricks of a replicate volume are present on the same server. This setup \
                   is not optimal. Bricks should be on different nodes to have best fault tolerant \
                   configuration. Use 'force' at the end of the command if you want to override \
                   this behavior. ";
    refused(&copy("h2", "3", false), replicated(2), Status::Created, crowded);
    let stopped = " Volume must not be in stopped state when replica-count needs to  be increased.";
    refused(&copy("h3", "3", true), replicated(2), Status::Stopped, stopped);
    // With force a plain volume that is stopped takes a copy.
    let plain = pool(Layout::DISTRIBUTE, 1, |volume| volume.status = Status::Stopped);
    assert_eq!(committed(&copy("h2", "2", true), &plain).layout.replica, 2);
}

fn defrag(action: &str) -> Defrag {
    Defrag::parse(&request(&[("rebalance-command", action)])).unwrap()
}

#[test]
fn rebalances_that_may_not_start() {
    let plain = |change: fn(&mut Volume)| pool(Layout::DISTRIBUTE, 2, change);
    for layout in [Layout::DISTRIBUTE, replicated(2)] {
        check(
            &defrag("1"),
            &pool(layout, layout.leaf(), |_| ()),
            "Volume v is not a distribute volume or contains only 1 brick.\nNot performing \
             rebalance",
            STAGED,
        );
    }
    check(
        &defrag("4"),
        &plain(|v| v.status = Status::Created),
        "Volume v needs to be started to perform rebalance",
        STAGED,
    );
    check(&defrag("3"), &plain(|_| ()), "Rebalance not started for volume v.", STAGED);
    check(&defrag("2"), &plain(|_| ()), "Rebalance not started for volume v.", STAGED);
    let moving = pool(Layout::DISTRIBUTE, 2, task(TaskKind::Rebalance, DefragStatus::Started));
    check(&defrag("1"), &moving, "Rebalance on v is already started", STAGED);
    let removing = pool(Layout::DISTRIBUTE, 2, task(TaskKind::RemoveBrick, DefragStatus::Complete));
    let text = "A remove-brick task on volume v is not yet committed. Either commit or stop the \
                remove-brick task.";
    check(&defrag("5"), &removing, text, STAGED);
}

/// Files that move to bricks which a client does not know are lost from its sight.
#[test]
fn a_rebalance_starts_when_clients_have_a_daemon() {
    let plain = pool(Layout::DISTRIBUTE, 2, |_| ());
    for (action, before, mounts) in [("1", 2, 2), ("4", 2, 0), ("5", 0, 0)] {
        // Nobody responds: not knowing of old clients is no reason to wait for them.
        let nodes = ScriptedNodes::silent();
        assert!(commit_on(&nodes, &defrag(action), &plain).unwrap().is_some(), "{action}");
        let asked = nodes.asked();
        assert_eq!(asked.len(), before + 1 + mounts, "{action}");
        assert_eq!(asked[before], (node(1), AwaitClients.into()));
    }
}

#[test]
fn status_of_a_removal_is_asked_by_its_bricks() {
    let typed = |brick: &str| {
        let pairs =
            [("rebalance-command", "3"), ("cmd-str", "volume remove-brick v"), ("brick1", brick)];
        Defrag::parse(&request(&pairs)).unwrap()
    };
    let plain = pool(Layout::DISTRIBUTE, 2, |_| ());
    check(&typed("h1:/b0"), &plain, "remove-brick not started for volume v.", STAGED);
    let removing = pool(Layout::DISTRIBUTE, 2, task(TaskKind::RemoveBrick, DefragStatus::Started));
    check(&typed("h2:/b1"), &removing, "Incorrect brick for volume v", STAGED);
    let nodes = ScriptedNodes::new(respond);
    assert_eq!(commit_on(&nodes, &typed("h1:/b0"), &removing), Ok(None));
    assert_eq!(nodes.asked().len(), 2);
}

/// This node comes last, and its row is `localhost`; a fix of the layout has states of its own.
#[test]
fn a_table_has_a_row_for_each_node() {
    let nodes = ScriptedNodes::new(|at, _| {
        let files = if at == node(1) { 5 } else { 7 };
        let counts = Counts { files, ..Counts::default() };
        NodeResponse::Moving(RebalanceState::new(DefragStatus::Complete, counts))
    });
    let fixing = pool(Layout::DISTRIBUTE, 2, task(TaskKind::FixLayout, DefragStatus::Started));
    let mut reply = Dict::new();
    nodes.run(&defrag("3"), &fixing, &mut reply).unwrap();
    let text = |key: &str| reply.str(key).unwrap_or_default().to_owned();
    assert_eq!(text("rebalance-id"), FRESH.to_string());
    assert_eq!(reply.int::<u32>("count"), Some(2));
    assert_eq!((text("node-name-1"), reply.int::<u64>("files-1")), ("h2".into(), Some(7)));
    assert_eq!((text("node-name-2"), reply.int::<u64>("files-2")), ("localhost".into(), Some(5)));
    assert_eq!(reply.int::<u32>("status-1"), Some(7));
}

fn replace(operation: &str, source: &str, target: &str) -> ReplaceBrick {
    let pairs = [("operation", operation), ("src-brick", source), ("dst-brick", target)];
    ReplaceBrick::parse(&request(&pairs)).unwrap()
}

/// Nodes on which only the bricks at these positions run.
fn with_running(running: &[usize]) -> ScriptedNodes<'_> {
    let online = |at| BrickStatus { path: format!("/b{at}"), online: true, ..Default::default() };
    ScriptedNodes::new(move |at, asked| match asked {
        NodeRequest::Status(_) => NodeResponse::Status(NodeStatus {
            bricks: running.iter().map(online).collect(),
            services: vec![],
        }),
        _ => respond(at, asked),
    })
}

#[tokio::test]
async fn a_brick_is_replaced_only_while_others_can_heal_it() {
    let op = replace("GF_REPLACE_OP_COMMIT_FORCE", "h1:/b0", "h2:/new");
    let check = |view: &View, running: &[usize], down: Option<&str>| {
        let nodes = with_running(running);
        let refusal = commit_on(&nodes, &op, view).err().map(|(text, _)| text);
        let named = refusal.as_deref().and_then(|text| text.split_once("is: ")?.1.split_once(". "));
        assert_eq!(named.map(|(bricks, _)| bricks), down, "{running:?}: {refusal:?}");
        let stops = |(_, asked): &(_, NodeRequest)| matches!(asked, NodeRequest::SuspendBrick(_));
        assert!(down.is_none() || !nodes.asked().iter().any(stops));
    };
    let mut pairs = pool(replicated(2), 4, |_| ());
    check(&pairs, &[1], None);
    check(&pairs, &[0, 2, 3], Some("h2:/b1"));
    check(&pairs, &[2, 3], Some("h2:/b1"));
    pairs.alive.remove(&node(2));
    let op_here = replace("GF_REPLACE_OP_COMMIT_FORCE", "h1:/b0", "h1:/new");
    assert!(commit_on(&with_running(&[0, 1]), &op_here, &pairs).is_err(), "its node is away");

    check(&pool(replicated(3), 3, |_| ()), &[2], None);
    check(&pool(Layout { arbiter: 1, ..replicated(3) }, 3, |_| ()), &[0, 2], Some("h2:/b1"));
    let layout = Layout { kind: Kind::Disperse, disperse: 3, redundancy: 1, ..Layout::DISTRIBUTE };
    let dispersed = pool(layout, 3, |_| ());
    check(&dispersed, &[0, 1, 2], None);
    check(&dispersed, &[0, 1], Some("h1:/b2"));
    check(&dispersed, &[1], None);
}

/// Where the daemon's own mount is gone the path is in memory.
#[test]
fn a_brick_out_of_a_snapshot_is_reset_on_its_file_system_alone() {
    let op = replace("GF_RESET_OP_COMMIT_FORCE", "h1:/b0", "h1:/b0");
    let mounted = |mount_dir: &str| {
        pool(replicated(2), 2, |volume| {
            let mount = BrickMount {
                driver: "btrfs".into(),
                device: "UUID=1".into(),
                fs_name: "btrfs".into(),
                options: "subvol=/ab_0".into(),
                origin: String::new(),
            };
            volume.bricks[0].mount = Some(mount);
            volume.bricks[0].mount_dir = mount_dir.into();
        })
    };
    let nodes = with_running(&[1]);
    let reset = commit_on(&nodes, &op, &mounted("/")).unwrap().unwrap();
    assert!(reset.bricks[0].mount.is_some() && reset.bricks[0].resets == 1);
    let (text, _) = commit_on(&nodes, &op, &mounted("/b0")).unwrap_err();
    let way = "gluster volume replace-brick v h1:/b0 HOST:/PATH commit force";
    assert!(text.contains("is not mounted") && text.ends_with(way), "{text}");
}

/// Tools and upstream's `granular-esh/replace-brick.t` read the marks, and expect stock's count of one.
#[test]
fn a_new_brick_is_blamed_once_when_the_old_one_has_stopped() {
    let op = replace("GF_REPLACE_OP_COMMIT_FORCE", "h1:/b0", "h2:/new");
    let nodes = ScriptedNodes::new(respond);
    commit_on(&nodes, &op, &pool(replicated(2), 2, |_| ())).unwrap();
    let step = |(_, request)| match request {
        NodeRequest::BlameEmpty(blame) => Some(format!("blame {:?}", blame.ids)),
        NodeRequest::SuspendBrick(brick) => Some(format!("stop {}", brick.path)),
        _ => None,
    };
    let steps: Vec<String> = nodes.asked().into_iter().filter_map(step).collect();
    assert_eq!(steps, ["blame []", "stop /b0", r#"blame ["v-client-0"]"#]);
}

#[test]
fn bricks_that_may_not_be_replaced() {
    let op = replace("GF_REPLACE_OP_COMMIT_FORCE", "h1:/b0", "h2:/new");
    let set = |change: fn(&mut Volume)| pool(replicated(2), 4, change);
    check(&op, &set(|v| v.status = Status::Stopped), "volume: v is not started", 0);
    let moving = pool(replicated(2), 4, task(TaskKind::Rebalance, DefragStatus::Started));
    check(&op, &moving, "Volume name v rebalance is in progress. Please retry after completion", 0);
    check(
        &op,
        &pool(Layout::DISTRIBUTE, 4, |_| ()),
        "replace-brick is not permitted on distribute only volumes. Please use add-brick and \
         remove-brick operations instead.",
        0,
    );
    let unknown = replace("GF_RESET_OP_START", "h1:/b9", "h1:/b9");
    check(&unknown, &set(|_| ()), "brick: h1:/b9 does not exist in volume: v", 0);
    let mut none = set(|_| ());
    Arc::make_mut(&mut none.volumes).clear();
    check(&op, &none, "Volume v does not exist", 0);
    assert!(ReplaceBrick::parse(&request(&[("operation", "GF_REPLACE_OP_START")])).is_err());
}

/// Stock has two ways to ask nodes, with other words each. `create` is in `bricks.rs`.
#[test]
fn a_node_that_refuses_is_named_in_stocks_words() {
    let marked = "/new is already part of a volume";
    let nodes = ScriptedNodes::new(|at, asked| match asked {
        NodeRequest::CheckBricks(_) if at == node(2) => {
            NodeResponse::Refused { text: marked.into(), errno: STAGED }
        }
        _ => respond(at, asked),
    });
    let refused = |op: &dyn Operation, view: &View| commit_on(&nodes, op, view).unwrap_err().0;
    let want = format!("Pre Validation failed on h2. {marked}");
    let add = AddBrick::parse(&request(&[("count", "1"), ("bricks", "h2:/new")])).unwrap();
    assert_eq!(refused(&add, &pool(Layout::DISTRIBUTE, 2, |_| ())), want);
    let replace = replace("GF_REPLACE_OP_COMMIT_FORCE", "h1:/b0", "h2:/new");
    assert_eq!(refused(&replace, &pool(replicated(2), 2, |_| ())), want);
}

/// A reset that is cut off must not leave an empty brick that starts and that nobody heals.
#[test]
fn a_brick_is_not_marked_for_a_reset_before_the_others_blame_it() {
    let op = replace("GF_RESET_OP_COMMIT_FORCE", "h1:/b0", "h1:/b0");
    let nodes = ScriptedNodes::new(|node, request| match request {
        NodeRequest::Status(_) => {
            let runs = BrickStatus { path: "/b1".into(), online: true, ..Default::default() };
            NodeResponse::Status(NodeStatus { bricks: vec![runs], services: vec![] })
        }
        NodeRequest::BlameEmpty(_) => NodeResponse::Refused { text: "cut".into(), errno: 0 },
        NodeRequest::MarkBricks(_) => panic!("marked first"),
        _ => respond(node, request),
    });
    let (text, _) = commit_on(&nodes, &op, &pool(replicated(2), 2, |_| {})).unwrap_err();
    assert!(text.contains("cut"), "{text}");
}

#[test]
fn a_new_set_whose_root_cannot_be_prepared_needs_force() {
    let nodes = ScriptedNodes::new(|node, asked| match asked {
        NodeRequest::SetRootAttributes(_) => of_older_build(),
        _ => respond(node, asked),
    });
    let view = pool(Layout::DISTRIBUTE, 2, |_| ());
    let add = |force: &str| {
        let add = request(&[("count", "1"), ("bricks", "h2:/new"), ("force", force)]);
        commit_on(&nodes, &AddBrick::parse(&add).unwrap(), &view)
    };
    assert!(add("0").unwrap_err().0.contains("runs a former build"));
    assert_eq!(add("1").unwrap().unwrap().bricks.len(), 3);
}

/// Moves that were cut off leave files on both sets.
#[test]
fn a_file_that_has_not_moved_is_found_behind_many_that_have() {
    let file = |n| BrickEntry { path: format!("f{n}"), folder: None, attributes: Vec::new() };
    let nodes = ScriptedNodes::new(|node, asked| match asked {
        NodeRequest::ListEntries(_) => NodeResponse::Entries(EntryPage {
            entries: (0..250).map(file).collect(),
            ..EntryPage::default()
        }),
        NodeRequest::FindPresent(look) => {
            let paths = look.entries.iter().map(|it| it.path.clone());
            NodeResponse::Machines(paths.filter(|it| it != "f249").collect())
        }
        _ => respond(node, asked),
    });
    let view = pool(Layout::DISTRIBUTE, 4, task(TaskKind::RemoveBrick, DefragStatus::Complete));
    let (text, _) = commit_on(&nodes, &remove("2", &["h1:/b0"]), &view).unwrap_err();
    assert!(text.contains("have not been moved") && text.contains("/f249"), "{text}");
}

/// The leaving brick has two pages, each with a file and a folder. Bricks that stay have what is on the first page, and of the second
/// one all but `lacking`. `/b2` is silent for longer than a listing may take.
fn with_second_page(lacking: &'static str) -> ScriptedNodes<'static> {
    let page = |number: &str| {
        let file = BrickEntry { path: format!("file{number}"), folder: None, attributes: vec![] };
        let (path, attributes) = (format!("folder{number}"), vec!["security.NTACL".to_owned()]);
        vec![file, BrickEntry { path, folder: Some(FRESH), attributes }]
    };
    let silence = || {
        tokio::time::advance(Duration::from_secs(15)).now_or_never();
        NodeResponse::Silent("no answer".into())
    };
    ScriptedNodes::new(move |node, asked| match asked {
        NodeRequest::ListEntries(it) => NodeResponse::Entries(EntryPage {
            entries: page(if it.after.is_empty() { "1" } else { "2" }),
            last: it.after.is_empty().then(|| "folder1".into()),
            has_gaps: false,
        }),
        NodeRequest::FindPresent(it) if it.path == "/b2" => silence(),
        NodeRequest::FindLackingAttribute(it) if it.path == "/b2" => silence(),
        NodeRequest::FindPresent(look) => {
            let paths = look.entries.iter().map(|it| it.path.clone());
            NodeResponse::Machines(paths.filter(|it| it != lacking).collect())
        }
        NodeRequest::FindLackingAttribute(look) if look.folders[0].path == lacking => {
            NodeResponse::Text(format!("security.NTACL of {lacking}"))
        }
        _ => respond(node, asked),
    })
}

#[tokio::test(start_paused = true)]
async fn a_silent_brick_that_stays_does_not_use_up_the_time_of_the_listing() {
    let leaving = ["h1:/b0", "h2:/b1"];
    let view = pool(replicated(2), 4, |volume| {
        task(TaskKind::RemoveBrick, DefragStatus::Complete)(volume);
        volume.bricks[1].decommissioned = true;
        volume.task.as_mut().unwrap().bricks = leaving.map(Into::into).into();
    });
    let commit = |lacking| commit_on(&with_second_page(lacking), &remove("2", &leaving), &view);
    commit("nothing").unwrap();
    for lacking in ["file2", "folder2"] {
        let (text, _) = commit(lacking).expect_err(lacking);
        assert!(text.contains(lacking), "{text}");
    }
}

#[tokio::test]
async fn attributes_do_not_leave_uncompared_while_the_set_that_stays_is_away() {
    let mut view = pool(Layout::DISTRIBUTE, 2, task(TaskKind::RemoveBrick, DefragStatus::Complete));
    view.alive.remove(&node(2));
    let commit = |attributes: &'static [&str]| {
        let attributes = move || attributes.iter().map(|it| (*it).to_owned()).collect();
        let folder =
            move || BrickEntry { path: "d".into(), folder: Some(FRESH), attributes: attributes() };
        let nodes = ScriptedNodes::new(move |node, asked| match asked {
            NodeRequest::ListEntries(_) => {
                NodeResponse::Entries(EntryPage { entries: vec![folder()], ..EntryPage::default() })
            }
            _ => respond(node, asked),
        });
        commit_on(&nodes, &remove("2", &["h1:/b0"]), &view)
    };
    commit(&[]).unwrap();
    let (text, _) = commit(&["security.NTACL"]).unwrap_err();
    assert!(text.contains("h2:/b1") && text.contains("'force'"), "{text}");
}

#[test]
fn a_set_that_cannot_be_read_does_not_leave_by_commit() {
    let view = pool(Layout::DISTRIBUTE, 4, task(TaskKind::RemoveBrick, DefragStatus::Complete));
    for is_mounted in [false, true] {
        let failure = || NodeResponse::Refused { text: "Input/output error".into(), errno: 5 };
        let nodes = ScriptedNodes::new(move |node, asked| match asked {
            NodeRequest::GetBrickRoot(it) if !is_mounted && it.path == "/b0" => failure(),
            NodeRequest::ListEntries(_) if is_mounted => failure(),
            _ => respond(node, asked),
        });
        let (text, _) = commit_on(&nodes, &remove("2", &["h1:/b0"]), &view).unwrap_err();
        assert!(text.starts_with("It is not known whether all files") && text.contains("h1:/b0"));
    }
}

#[test]
fn other_bricks_of_a_leaving_set_stand_in_for_one_that_cannot_be_read() {
    let commit = |layout, unmounted: &'static [&str], unlisted: &'static [&str]| {
        let failure = || NodeResponse::Refused { text: "Input/output error".into(), errno: 5 };
        let nodes = ScriptedNodes::new(move |node, asked| match asked {
            NodeRequest::GetBrickRoot(it) if unmounted.contains(&&*it.path) => failure(),
            NodeRequest::ListEntries(it) if unlisted.contains(&&*it.path) => failure(),
            NodeRequest::FindUnhealed(it) if it.path == "/b0" => failure(),
            _ => respond(node, asked),
        });
        let leaving = ["h1:/b0", "h2:/b1", "h1:/b2"];
        let view = pool(layout, 6, |volume| {
            task(TaskKind::RemoveBrick, DefragStatus::Complete)(volume);
            volume.bricks[..3].iter_mut().for_each(|it| it.decommissioned = true);
            volume.task.as_mut().unwrap().bricks = leaving.map(Into::into).into();
        });
        let refusal = commit_on(&nodes, &remove("2", &leaving), &view).err();
        refusal
            .inspect(|(text, _)| assert!(text.starts_with("It is not known"), "{text}"))
            .is_none()
    };
    assert!(commit(replicated(3), &["/b0"], &["/b1"]));
    assert!(!commit(replicated(3), &["/b0"], &["/b1", "/b2"]));
    assert!(!commit(replicated(3), &[], &["/b0"]), "whom it blames is not known either");
    let dispersed =
        Layout { kind: Kind::Disperse, disperse: 3, redundancy: 1, ..Layout::DISTRIBUTE };
    assert!(commit(dispersed, &["/b0"], &[]) && commit(dispersed, &[], &["/b1"]));
    assert!(!commit(dispersed, &["/b0", "/b1"], &[]) && !commit(dispersed, &["/b0"], &["/b2"]));
}

/// It may know that the copy which stays is empty.
#[test]
fn no_copy_leaves_while_one_that_runs_does_not_show_its_root() {
    let nodes = ScriptedNodes::new(|at, asked| match asked {
        NodeRequest::GetBrickRoot(_) if at == node(2) => NodeResponse::Silent("no answer".into()),
        NodeRequest::MarkBricks(_) => panic!("the checks have passed"),
        _ => respond(at, asked),
    });
    let op = replace("GF_REPLACE_OP_COMMIT_FORCE", "h1:/b0", "h1:/new");
    let (text, _) = commit_on(&nodes, &op, &pool(replicated(3), 3, |_| ())).unwrap_err();
    assert!(text.starts_with("The brick h2:/b1 could not be asked"), "{text}");
}

/// Bricks `/b0`, which leaves and whose look at what waits to be healed fails with `why`, and `/b1`.
fn with_unexamined_copy(runs: bool, why: &str) -> ScriptedNodes<'_> {
    ScriptedNodes::new(move |at, asked| match (asked, respond(at, asked)) {
        (NodeRequest::FindUnhealed(_), _) => NodeResponse::Refused { text: why.into(), errno: 5 },
        (NodeRequest::GetBrickRoot(it), _) if it.path == "/b0" && why == FAILED_DISK => {
            NodeResponse::Refused { text: why.into(), errno: 5 }
        }
        (_, NodeResponse::Status(mut status)) => {
            status.bricks[0].online = runs;
            NodeResponse::Status(status)
        }
        (NodeRequest::RetireBrick(RetireBrick { warning: Some(text), .. }), _) => {
            NodeResponse::Refused { text: text.clone(), errno: 0 }
        }
        (_, response) => response,
    })
}

const BACKLOG: &str = "more than 100000 files wait to be healed";
const BAD_FILE: &str = "Structure needs cleaning";
const FAILED_DISK: &str = "Input/output error";

#[test]
fn a_copy_that_is_down_stays_if_it_has_too_much_to_heal_for_a_look() {
    let mut dict = request(&[("command", "5"), ("replica-count", "1"), ("brick1", "h1:/b0")]);
    dict.set_int("count", 1);
    let (op, view) = (RemoveBrick::parse(&dict).unwrap(), pool(replicated(2), 2, |_| ()));
    commit_on(&with_unexamined_copy(false, FAILED_DISK), &op, &view).unwrap();
    let (text, _) = commit_on(&with_unexamined_copy(false, BACKLOG), &op, &view).unwrap_err();
    assert!(text.contains(BACKLOG), "{text}");
}

/// The brick is emptied next.
#[tokio::test]
async fn a_brick_that_cannot_be_examined_is_stopped_at_once_only_if_its_disk_has_failed() {
    let op = replace("GF_RESET_OP_START", "h1:/b0", "h1:/b0");
    let view = pool(replicated(3), 3, |it| it.options.set("cluster.quorum-type", "none"));
    for (runs, why, is_refused) in [
        (false, FAILED_DISK, false),
        (true, FAILED_DISK, false),
        (false, BAD_FILE, false),
        (true, BAD_FILE, true),
        (false, BACKLOG, true),
    ] {
        let refusal = commit_on(&with_unexamined_copy(runs, why), &op, &view).err();
        assert_eq!(refusal.is_some(), is_refused, "{runs} {why}: {refusal:?}");
        assert!(refusal.is_none_or(|(text, _)| text.contains(why) && text.contains("again")));
    }
}

#[tokio::test]
async fn a_brick_is_not_stopped_unwarned_beside_one_whose_corrupted_files_are_not_known() {
    let nodes = ScriptedNodes::new(|node, asked| match asked {
        NodeRequest::FindCorrupted(it) if it.path == "/b1" => {
            NodeResponse::Silent("no answer".into())
        }
        NodeRequest::FindCorrupted(_) => NodeResponse::Machines(Default::default()),
        NodeRequest::RetireBrick(RetireBrick { warning: Some(text), .. }) => {
            NodeResponse::Refused { text: text.clone(), errno: 0 }
        }
        _ => respond(node, asked),
    });
    let op = replace("GF_RESET_OP_START", "h1:/b0", "h1:/b0");
    let view = |key, value| {
        pool(replicated(3), 3, |it| {
            it.options.set("cluster.quorum-type", "none");
            it.options.set(key, value);
        })
    };
    commit_on(&nodes, &op, &view("user.mark", "1")).unwrap();
    let (text, _) = commit_on(&nodes, &op, &view("features.bitrot", "on")).unwrap_err();
    assert!(text.contains("files may be lost"), "{text}");
}

#[tokio::test]
async fn a_silent_node_does_not_pass_for_a_failed_disk() {
    let nodes = ScriptedNodes::new(|node, asked| match asked {
        NodeRequest::FindUnhealed(_) | NodeRequest::GetBrickRoot(_) | NodeRequest::Locate(_) => {
            NodeResponse::Silent("no answer".into())
        }
        NodeRequest::RetireBrick(asked) => {
            NodeResponse::Refused { text: asked.warning.clone().unwrap_or_default(), errno: 0 }
        }
        _ => respond(node, asked),
    });
    let view = pool(replicated(3), 3, |it| it.options.set("cluster.quorum-type", "none"));
    let op = replace("GF_RESET_OP_START", "h1:/b0", "h1:/b0");
    let (text, _) = commit_on(&nodes, &op, &view).unwrap_err();
    assert!(text.contains("may have files that no other brick serves"), "{text}");
}

#[test]
fn a_brick_whose_node_falls_silent_at_its_stop_may_be_down() {
    let op = replace("GF_RESET_OP_START", "h2:/b1", "h2:/b1");
    let nodes = ScriptedNodes::new(|node, request| match request {
        NodeRequest::RetireBrick(_) => NodeResponse::Silent("gone".into()),
        _ => respond(node, request),
    });
    let refused =
        nodes.run(&op, &pool(Layout::DISTRIBUTE, 2, |_| {}), &mut Dict::new()).unwrap_err();
    assert!(refused.text.contains("may have been stopped"), "{refused:?}");
    assert_eq!(refused.errno, crate::model::errno::OUTCOME_UNKNOWN);
}
