//! From what nodes register, and from the configuration, to findings.
//!
//! Pure. A finding's remedy is what makes it go: tests do what it says. A new finding is a function here and
//! its row in `findings`; a symptom of a node, a variant in `report.rs` and an arm in `symptoms.rs`.

use super::clients::ClientRange;
use super::finding::{Finding, Severity, TAKE_BRICKS, finding, of_volume};
use super::keyless::KeylessMember;
use super::misplaced::MisplacedMember;
use super::report::NodeReport;
use super::risks::{misread_settings, open_snapshot, risky_options, unreadable_options};
use super::servers::ServerFacts;
use super::symptoms::of_symptom;
use crate::model::{
    Brick, DefragStatus, NodeId, Peer, SCHEDULE, UnownedBricks, Volume, VolumeName,
};
use crate::store::View;
use std::collections::{BTreeMap, BTreeSet};

/// Clocks that differ by more confuse logs, locks and certificates.
pub const CLOCK_AHEAD_MAX_S: u64 = 2;

/// What is judged.
#[derive(Clone, Copy, Debug)]
pub struct PoolFacts<'a> {
    pub view: &'a View,
    pub reports: &'a BTreeMap<NodeId, NodeReport>,
    /// Whether the nodes keep the coordination service themselves.
    pub built_in_store: bool,
    /// Whether the service writes nothing to disks.
    pub in_memory: bool,
    pub servers: ServerFacts<'a>,
    pub late: &'a [LateSnapshot],
    /// Files whose copies contradict each other.
    pub split_brain: &'a BTreeMap<VolumeName, u64>,
    pub without_key: &'a [KeylessMember],
    pub misplaced: &'a [MisplacedMember],
    /// Members that have not got a change of the pool for long.
    pub lagging: &'a BTreeSet<NodeId>,
    /// Names of the members that run stock's daemon.
    pub with_stock: &'a [String],
}

/// A snapshot that is due by a volume's schedule, and could not be taken.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LateSnapshot {
    pub volume: String,
    /// Before the time of its making.
    pub name: String,
    pub why: String,
}

/// In no order, and without the time.
pub fn findings(facts: PoolFacts<'_>) -> Vec<Finding> {
    let mut found = Vec::new();
    let has_stock = |node: NodeId| facts.with_stock.contains(&name_of(facts.view, node));
    found.extend(facts.with_stock.iter().map(|name| not_exchanged(name)));
    let others = facts.view.others().filter(|peer| !has_stock(peer.id));
    found.extend(others.filter_map(|peer| node_away(facts.view, peer)));
    let median_s = median_clock_s(facts.reports);
    for (node, report) in facts.reports {
        let name = name_of(facts.view, *node);
        found.extend(report.symptoms.iter().filter_map(|symptom| of_symptom(&name, symptom)));
        found.extend(clock_apart(&name, report.clock_ahead_s.saturating_sub(median_s)));
    }
    let without_key = facts.without_key.iter().filter(|it| !has_stock(it.node));
    found.extend(without_key.map(|it| it.finding(&name_of(facts.view, it.node))));
    found.extend(facts.misplaced.iter().map(MisplacedMember::finding));
    let lagging = facts.lagging.intersection(&facts.view.alive);
    found.extend(lagging.map(|node| node_lagging(&name_of(facts.view, *node))));
    found.extend(match facts.built_in_store {
        true => facts.servers.lost_masters(facts.view, |node| name_of(facts.view, node)),
        false => facts.servers.lost_servers(),
    });
    found.extend(server_quorum_lost(facts.view));
    found.extend(no_third_voter(facts));
    found.extend(facts.in_memory.then(kept_in_memory));
    found.extend(facts.servers.filling());
    found.extend(releases_differ(facts));
    found.extend(encryption_differs(facts));
    found.extend(op_version_behind(facts));
    found.extend(facts.late.iter().map(schedule_late));
    found.extend(facts.view.unowned.values().flat_map(|left| unused_bricks(facts.view, left)));
    found.extend(
        facts.split_brain.iter().map(|(volume, files)| split_brain(volume.as_str(), *files)),
    );
    found.extend(facts.view.snapshots.values().filter_map(|it| open_snapshot(facts.view, it)));
    for volume in facts.view.volumes.values() {
        found.extend(risky_options(volume).chain(unreadable_options(volume)));
        found.extend(misread_settings(volume));
        found.extend(task_failed(volume));
        found.extend(mounts_missing(volume, facts.reports));
    }
    found
}

fn server_quorum_lost(view: &View) -> Vec<Finding> {
    let blocked = view.blocked();
    let lost =
        blocked.iter().filter_map(|name| view.volumes.get(name)).filter(|it| it.is_started());
    let told = |name: &str| {
        let reason = format!(
            "Too few nodes are up for the server quorum of {name}, so its bricks are ended"
        );
        let remedy = format!(
            "Bring the missing nodes back. If they do not run elsewhere, 'gluster volume set {name} \
             cluster.server-quorum-type none' lets the bricks start without them"
        );
        of_volume(name, finding("server-quorum-lost", Severity::Error, name, reason, remedy))
    };
    lost.map(|volume| told(volume.name.as_str())).collect()
}

fn name_of(view: &View, node: NodeId) -> String {
    let known = view.peers.get(&node).and_then(|peer| peer.hostnames.first());
    match known {
        Some(name) => name.clone(),
        // It is alone, and nobody has a name for it.
        None if node == view.me => "this node".to_owned(),
        None => node.to_string(),
    }
}

fn not_exchanged(name: &str) -> Finding {
    let reason =
        format!("The glusterd of GlusterFS runs on {name}: changes do not reach that node");
    let remedy = format!(
        "Install the package of this glusterd on {name}, or go back to that of GlusterFS on all nodes"
    );
    finding("node-not-exchanged", Severity::Error, name, reason, remedy)
}

fn node_lagging(name: &str) -> Finding {
    let reason = format!(
        "{name} is connected and does not get the pool's changes: it serves former volfiles, and commands wait for it"
    );
    let remedy = format!(
        "'glusterd coordinator status' on {name} says how it reaches the coordination service. If small packets get through and large \
         ones do not ('ping -M do -s SIZE {name}'), put the MTU of its link right. Until then stop glusterd there: commands no longer wait, and its bricks run on"
    );
    finding("node-lagging", Severity::Error, name, reason, remedy)
}

fn node_away(view: &View, peer: &Peer) -> Option<Finding> {
    if view.alive.contains(&peer.id) {
        return None;
    }
    let name = name_of(view, peer.id);
    let has_bricks =
        view.volumes.values().any(|volume| volume.local_bricks(peer.id).next().is_some());
    let severity = if has_bricks { Severity::Error } else { Severity::Warning };
    if let Some(now) = view.peer_called(&name).filter(|now| view.alive.contains(&now.id)) {
        let reason = format!(
            "{name} is a member twice: it runs as {}, and {} is away. It may have been installed anew",
            now.id, peer.id
        );
        let remedy = format!(
            "'gluster peer detach {name} force' takes the one out that is away, once it has no bricks ({TAKE_BRICKS})"
        );
        return Some(finding("node-away", severity, &name, reason, remedy));
    }
    let reason =
        format!("{name} is away: its glusterd has no session with the coordination service");
    let remedy = format!(
        "See whether the machine is up and start the daemon there: 'systemctl start glusterd'. If it \
         runs, 'glusterd coordinator status' there says why it does not reach the service; the daemon of GlusterFS itself \
         never does. If it was installed anew with its former uuid: 'gluster peer probe {name}'. If {name} will not come \
         back, take its bricks away ({TAKE_BRICKS}) and take it out: 'gluster peer detach {name} force'"
    );
    Some(finding("node-away", severity, &name, reason, remedy))
}

fn task_failed(volume: &Volume) -> Option<Finding> {
    let task = volume.task.as_ref().filter(|it| it.status == DefragStatus::Failed && !it.over)?;
    let name = volume.name.as_str();
    let (reason, command, again) = match task.is_open_removal() {
        true => (
            format!("The removal of bricks of {name} has failed: they may still have files"),
            format!("gluster volume remove-brick {name} {}", task.bricks.join(" ")),
            "'stop' in the place of 'status' ends it, and 'start' then begins anew",
        ),
        false => (
            format!("The rebalance of {name} has failed: files may not be spread over all bricks"),
            format!("gluster volume rebalance {name}"),
            "'start' in the place of 'status' begins anew",
        ),
    };
    let remedy = format!(
        "'{command} status' names the nodes, and {name}-rebalance.log there says why; {again}"
    );
    Some(of_volume(name, finding("task-failed", Severity::Warning, name, reason, remedy)))
}

fn split_brain(volume: &str, files: u64) -> Finding {
    let reason = format!(
        "{files} files of {volume} are in split-brain: their copies were written apart from each other, and \
         nobody can open them"
    );
    let remedy = format!(
        "'gluster volume heal {volume} info split-brain' lists them, and 'gluster volume heal {volume} \
         split-brain source-brick HOST:/BRICK FILE' keeps the copy of the brick that is named; of a folder that \
         is listed FILE is what cannot be opened in it"
    );
    of_volume(volume, finding("split-brain", Severity::Error, volume, reason, remedy))
}

/// Bricks that some mounts do not reach. A brick that does not run is another finding.
fn mounts_missing(volume: &Volume, reports: &BTreeMap<NodeId, NodeReport>) -> Vec<Finding> {
    let counted = volume.bricks.iter().filter_map(|brick| {
        let name = brick.spec().to_string();
        let range = *reports.get(&brick.node)?.clients.get(&name)?;
        Some((name, range))
    });
    let counted: Vec<(String, ClientRange)> = counted.collect();
    let most = counted.iter().map(|(_, range)| range.least).max().unwrap_or(0);
    let lacking = counted.iter().filter(|(_, range)| range.most < most);
    lacking
        .map(|(brick, range)| mount_lacks(volume.name.as_str(), brick, most - range.most))
        .collect()
}

fn mount_lacks(volume: &str, brick: &str, machines: u32) -> Finding {
    let reason = format!(
        "Mounts of {volume} on {machines} of its clients have no connection to the brick {brick}, and have one \
         to others: what they write lacks a copy, or they miss files"
    );
    let remedy = format!(
        "'gluster volume status {volume} clients' names who is connected to which brick; those that are \
         missing at {brick} have to reach its host and port, then they connect by themselves. If they do \
         reach it, they have not heard of the brick, since their server of volfiles is away or cut off: mount anew there. A mount of \
         a folder connects after 'gluster volume rebalance {volume} fix-layout start'"
    );
    of_volume(volume, finding("client-lacks-brick", Severity::Warning, brick, reason, remedy))
}

/// The clock that most nodes agree with, against that of the elected node; of two in the middle the one nearer to that.
pub fn median_clock_s(reports: &BTreeMap<NodeId, NodeReport>) -> i64 {
    let mut ahead: Vec<i64> = reports.values().map(|report| report.clock_ahead_s).collect();
    ahead.sort_unstable();
    let middle = [ahead.len().saturating_sub(1) / 2, ahead.len() / 2].map(|at| ahead.get(at));
    middle.into_iter().flatten().copied().min_by_key(|ahead| ahead.unsigned_abs()).unwrap_or(0)
}

/// `seconds`: how far the node's clock is ahead.
fn clock_apart(name: &str, seconds: i64) -> Option<Finding> {
    if seconds.unsigned_abs() <= CLOCK_AHEAD_MAX_S {
        return None;
    }
    let side = if seconds > 0 { "ahead of" } else { "behind" };
    let seconds = seconds.unsigned_abs();
    let reason = format!("The clock of {name} is {seconds} s {side} the other nodes'");
    let remedy = format!(
        "Let all nodes get their time from the same servers: 'timedatectl set-ntp true' on {name}"
    );
    Some(finding("clock-apart", Severity::Warning, name, reason, remedy))
}

fn no_third_voter(facts: PoolFacts<'_>) -> Option<Finding> {
    if !facts.built_in_store || facts.view.others().count() != 1 {
        return None;
    }
    let reason = "Of two nodes one alone keeps the configuration: while it is away nothing can be changed, \
                  though volumes are served";
    let remedy = "Take a third node in, with 'gluster peer probe NAME'; it needs no bricks";
    Some(finding("no-third-voter", Severity::Notice, "", reason.to_owned(), remedy.to_owned()))
}

fn kept_in_memory() -> Finding {
    let reason = "The coordination service keeps the configuration in memory alone: when all of its servers have \
                  stopped, it has none";
    let remedy = "Move the pool to a service that writes to disks, with 'glusterd coordinator copy'. Until then \
                  copies are made every ten minutes, for 'glusterd coordinator restore', on the node that does the \
                  pool's upkeep";
    let [reason, remedy] = [reason, remedy].map(str::to_owned);
    finding("service-in-memory", Severity::Warning, "", reason, remedy)
}

fn releases_differ(facts: PoolFacts<'_>) -> Option<Finding> {
    let releases: BTreeSet<&str> =
        facts.reports.values().map(|report| report.release.as_str()).collect();
    if releases.len() < 2 {
        return None;
    }
    let each = facts
        .reports
        .iter()
        .map(|(node, report)| format!("{} has {}", name_of(facts.view, *node), report.release));
    let reason = format!(
        "The nodes run different releases of GlusterFS: {}",
        each.collect::<Vec<_>>().join(", ")
    );
    let remedy =
        "Install the same release of GlusterFS on all nodes, one after the other".to_owned();
    Some(finding("releases-differ", Severity::Warning, "", reason, remedy))
}

/// With etcd or ZooKeeper such nodes are members all the same.
fn encryption_differs(facts: PoolFacts<'_>) -> Option<Finding> {
    let names = |is_encrypted| {
        let nodes = facts.reports.iter().filter(|(_, it)| it.is_encrypted == Some(is_encrypted));
        Vec::from_iter(nodes.map(|(node, _)| name_of(facts.view, *node))).join(", ")
    };
    let (with, without) = (names(true), names(false));
    let reason = format!(
        "Management is encrypted on {with}, and not on {without}. Mounts and self-heal daemons of one side find no brick of the \
         other, and the nodes without encryption ask for no certificate"
    );
    let remedy = "Create /var/lib/glusterd/secure-access on all nodes or on none, and restart glusterd and its bricks where that has \
                  changed".to_owned();
    let differs = !with.is_empty() && !without.is_empty();
    differs.then(|| finding("encryption-differs", Severity::Error, "", reason, remedy))
}

fn op_version_behind(facts: PoolFacts<'_>) -> Option<Finding> {
    let is_complete = facts.reports.len() > facts.view.others().count();
    let possible = facts.reports.values().map(|report| report.op_version_max).min()?;
    let now = facts.view.op_version();
    if !is_complete || possible <= now {
        return None;
    }
    let reason = format!("All nodes understand op-version {possible}, and the pool is at {now}");
    let remedy = format!(
        "When all clients are up to date as well: 'gluster volume set all cluster.op-version {possible}'"
    );
    Some(finding("op-version-behind", Severity::Notice, "", reason, remedy))
}

fn schedule_late(late: &LateSnapshot) -> Finding {
    let LateSnapshot { volume, name, why } = late;
    let reason = format!("The snapshot {name} of {volume} is due and cannot be taken: {why}");
    let remedy = format!(
        "Once the reason has gone it is taken by itself, within two minutes. 'gluster volume set {volume} {SCHEDULE} \
         off' takes no more snapshots"
    );
    of_volume(volume, finding("schedule-late", Severity::Warning, name, reason, remedy))
}

/// What is left where a volume that came out of a snapshot was deleted, or has got other bricks.
fn unused_bricks(view: &View, left: &UnownedBricks) -> Vec<Finding> {
    let Some(volume) = &left.left_by else { return Vec::new() };
    let one = |brick: &Brick| {
        // The daemon does not mount it again after a reboot.
        let device = brick.mount.as_ref().map(|it| format!(" (on {}, {})", it.device, it.options));
        let (device, brick) = (device.unwrap_or_default(), brick.spec().to_string());
        let reason =
            format!("{brick} is no brick of {volume} any more, and still has its files{device}");
        let remedy = format!(
            "When its files are not needed any more: 'glusterd brick delete {brick} --yes'. That deletes its whole file \
             system, so make no other brick there. If {volume} was not deleted, wait until it has nothing to heal \
             ('gluster volume heal {volume} info') and lacks no files"
        );
        let volume = volume.as_str();
        of_volume(volume, finding("brick-unused", Severity::Notice, &brick, reason, remedy))
    };
    left.bricks.iter().filter(|brick| !view.is_used(brick)).map(one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::Symptom;
    use crate::supervise::sample::{ME, OTHER, view, volume, with_other};

    fn report(symptoms: &[Symptom]) -> NodeReport {
        NodeReport {
            release: "10.3".to_owned(),
            op_version_max: 100_000,
            symptoms: symptoms.to_vec(),
            ..NodeReport::default()
        }
    }

    /// `want`: codes with what they are about.
    fn check(view: &View, reports: &[(NodeId, NodeReport)], want: &[(&str, &str)]) {
        let reports = reports.iter().cloned().collect();
        let split_brain = BTreeMap::new();
        let found = findings(PoolFacts {
            view,
            reports: &reports,
            built_in_store: true,
            in_memory: false,
            servers: ServerFacts::default(),
            late: &[],
            split_brain: &split_brain,
            without_key: &[],
            with_stock: &[],
            misplaced: &[],
            lagging: const { &BTreeSet::new() },
        });
        let mut shown: Vec<(&str, &str)> =
            found.iter().map(|finding| (&*finding.code, &*finding.about)).collect();
        shown.sort_unstable();
        assert_eq!(shown, want);
        assert!(found.iter().all(|f| !f.reason.is_empty() && !f.remedy.is_empty()));
    }

    #[test]
    fn one_node_that_is_well_has_none() {
        check(&view(vec![volume("v", &["/a"])]), &[(ME, report(&[]))], &[]);
    }

    #[test]
    fn a_task_that_has_failed_is_named_until_it_is_over() {
        use crate::model::{Task, TaskKind};
        let named: &[_] = &[("task-failed", "v")];
        let cases = [
            (TaskKind::Rebalance, DefragStatus::Failed, false, named),
            (TaskKind::RemoveBrick, DefragStatus::Failed, false, named),
            (TaskKind::RemoveBrick, DefragStatus::Failed, true, &[]),
            (TaskKind::Rebalance, DefragStatus::Complete, false, &[]),
        ];
        for (kind, status, over, want) in cases {
            let (id, bricks) = (uuid::Uuid::nil(), Vec::new());
            let task = Some(Task { id, kind, command: 1, commit_hash: 0, status, bricks, over });
            check(&view(vec![Volume { task, ..volume("v", &["/a"]) }]), &[(ME, report(&[]))], want);
        }
    }

    #[test]
    fn a_service_in_memory_alone_is_named() {
        let (view, reports, split_brain) = (view(vec![]), BTreeMap::new(), BTreeMap::new());
        let facts = |in_memory| PoolFacts {
            view: &view,
            reports: &reports,
            built_in_store: false,
            without_key: &[],
            with_stock: &[],
            misplaced: &[],
            lagging: const { &BTreeSet::new() },
            in_memory,
            servers: ServerFacts::default(),
            late: &[],
            split_brain: &split_brain,
        };
        assert_eq!(findings(facts(false)), []);
        let found = findings(facts(true));
        assert_eq!(
            found.iter().map(|found| &*found.code).collect::<Vec<_>>(),
            ["service-in-memory"]
        );
    }

    #[test]
    fn a_member_without_a_session_is_away() {
        let mut pool = with_other(view(vec![]));
        check(&pool, &[(ME, report(&[]))], &[("no-third-voter", ""), ("node-away", "other")]);
        pool.alive.insert(OTHER);
        check(&pool, &[(ME, report(&[]))], &[("no-third-voter", "")]);
    }

    /// The daemon may run, and be cut off from the service alone.
    #[test]
    fn who_is_away_can_be_asked_why() {
        let pool = with_other(view(vec![]));
        let away = node_away(&pool, &pool.peers[&OTHER]).unwrap();
        let asked = "If it runs, 'glusterd coordinator status' there says why";
        assert!(away.remedy.contains(asked), "{}", away.remedy);
    }

    #[test]
    fn what_a_node_registers_becomes_a_finding_of_its_volume() {
        let (volume, brick) = ("v".to_owned(), "h:/a".to_owned());
        let symptoms = [
            Symptom::BrickDown { volume: volume.clone(), brick: brick.clone(), why: None },
            Symptom::BrickSilent { volume: volume.clone(), brick: brick.clone() },
            Symptom::FullDisk { volume: volume.clone(), brick: brick.clone(), percent: 96 },
            Symptom::FewInodes { volume: volume.clone(), brick: brick.clone(), percent: 91 },
            Symptom::ToHeal { volume, brick, files: 3 },
            Symptom::CertificateEnds { file: "/c".to_owned(), days: -1 },
            Symptom::ReplicationTrouble {
                volume: "v".into(),
                secondary: "h::s".into(),
                why: "Host unknown".into(),
                remedy: "x".into(),
            },
            Symptom::Other,
        ];
        let reports = [(ME, report(&symptoms))];
        let want = [
            ("brick-down", "h:/a"),
            ("certificate-ends", "/c on this node"),
            ("disk-full", "h:/a"),
            ("disk-silent", "h:/a"),
            ("heal-waits", "h:/a"),
            ("inodes-few", "h:/a"),
            ("replication-trouble", "v h::s on this node"),
        ];
        check(&view(vec![]), &reports, &want);
    }

    #[test]
    fn the_elected_node_is_named_when_its_clock_is_the_odd_one() {
        let behind = |clock_ahead_s| NodeReport { clock_ahead_s, ..report(&[]) };
        let third = NodeId(uuid::Uuid::from_u128(33));
        let reports = [(ME, behind(0)), (OTHER, behind(-600)), (third, behind(-601))];
        check(&view(vec![]), &reports, &[("clock-apart", "this node")]);
    }

    #[test]
    fn nodes_that_do_not_fit_together_are_named() {
        let mut pool = with_other(view(vec![]));
        pool.alive.insert(OTHER);
        let newer = NodeReport { release: "11.1".into(), op_version_max: 110_000, ..report(&[]) };
        let late = NodeReport { clock_ahead_s: -30, ..newer.clone() };
        let own = |code| (code, "");
        check(
            &pool,
            &[(ME, report(&[])), (OTHER, newer.clone())],
            &["no-third-voter", "releases-differ"].map(own),
        );
        check(
            &pool,
            &[(ME, newer), (OTHER, late)],
            &[("clock-apart", "other"), own("no-third-voter"), own("op-version-behind")],
        );
    }

    #[test]
    fn a_late_snapshot_says_why() {
        let [volume, name, why] = ["v", "v_hourly", "a brick is down"].map(str::to_owned);
        let found = schedule_late(&LateSnapshot { volume, name, why });
        assert_eq!(&*found.code, "schedule-late");
        assert!(found.reason.ends_with("a brick is down"), "{}", found.reason);
    }

    #[test]
    fn a_brick_that_was_replaced_is_named_until_it_is_deleted() {
        let mut pool = view(vec![volume("v", &["/a"])]);
        let (id, bricks) = (uuid::Uuid::from_u128(1), vec![Brick::new(ME, "h", "/old")]);
        let left_by = Some(crate::supervise::sample::name("v"));
        let left = UnownedBricks { left_by, ..UnownedBricks::new(id, bricks) };
        std::sync::Arc::make_mut(&mut pool.unowned).insert(id, left.clone().into());
        check(&pool, &[], &[("brick-unused", "h:/old")]);
        // Somebody has put it back.
        let back = View { volumes: view(vec![volume("w", &["/old"])]).volumes, ..pool.clone() };
        check(&back, &[], &[]);
        let to_go = UnownedBricks { left_by: None, ..left };
        std::sync::Arc::make_mut(&mut pool.unowned).insert(id, to_go.into());
        check(&pool, &[], &[]);
    }

    #[test]
    fn a_brick_with_fewer_mounts_than_others_lacks_some() {
        let pool = view(vec![volume("v", &["/a", "/b", "/c"])]);
        let told = |of_b: (u32, u32)| {
            let range = |(least, most)| ClientRange { least, most };
            let clients = [("h:/a", (2, 3)), ("h:/b", of_b), ("h:/c", (0, 2))];
            let clients = clients.map(|(brick, counts)| (brick.to_owned(), range(counts)));
            [(ME, NodeReport { clients: clients.into_iter().collect(), ..report(&[]) })]
        };
        check(&pool, &told((1, 1)), &[("client-lacks-brick", "h:/b")]);
        // One that has just come, or gone, lacks nothing.
        check(&pool, &told((1, 2)), &[]);
    }

    #[test]
    fn files_in_split_brain_are_an_error() {
        let found = split_brain("v", 2);
        assert_eq!((&*found.about, found.severity), ("v", Severity::Error));
    }

    #[test]
    fn options_that_put_data_at_risk_are_named() {
        let mut risky = volume("v", &["/a", "/b", "/c"]);
        risky.options.set("cluster.quorum-type", "none");
        risky.options.set("cluster.ensure-durability", "off");
        let named = [
            ("option-risky", "v cluster.ensure-durability"),
            ("option-risky", "v cluster.quorum-type"),
        ];
        check(&view(vec![risky.clone()]), &[], &named);
        risky.options.set("cluster.quorum-type", "auto");
        risky.options.set("cluster.ensure-durability", "on");
        check(&view(vec![risky]), &[], &[]);
    }
}
