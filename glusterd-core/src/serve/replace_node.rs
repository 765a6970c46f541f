//! A node takes the place of another one, brick by brick: whoever asks again goes on where it stopped.
//!
//! Every step is a command as an administrator would give it, and is refused as such. The steps are found in
//! the view each time, so nothing has to be remembered.

use super::commands::{Commands, GivenCommand};
use crate::cli::{REFUSES_ROOT_DEVICE, why_service_needs};
use crate::health::{Finding, PoolHealth};
use crate::model::{Brick, Kind, Layout, NodeId, Refusal, SHARED_STORAGE, Volume, VolumeSnapshot};
use crate::store::View;
use crate::store::history::{ChangeAuthor, Difference, HistoryEntry};
use coord_api::last_addresses;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use utoipa::IntoParams;

/// What is done, and what is left to do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReplacement {
    /// The command that was given just now, as one would type it after `gluster`.
    pub done: Option<String>,
    pub left: Vec<String>,
    /// Why the old node stays a member when all of this is done, and what helps.
    pub obstacle: Option<String>,
    pub awaited: AwaitedBricks,
}

/// Bricks, `HOST:PATH`, of sets that have to be healed before the next step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AwaitedBricks {
    /// The old node is up and has a brick of the set, which may have the only good copy of a file.
    pub leaving: Vec<String>,
    /// The new node has a brick of the set, which is filled.
    pub joined: Vec<String>,
    /// For each set of `joined`, the bricks that it had before, with the first names of their nodes.
    #[serde(default)]
    pub sources: Vec<Vec<(String, String)>>,
}

impl AwaitedBricks {
    /// Why it is not known what is left to heal. What a new brick lacks is noted on the others of its set, and only their own nodes
    /// tell of it, while their disks answer.
    pub fn doubt<'f>(&self, health: &'f PoolHealth) -> Option<&'f Finding> {
        let found = |codes: [&str; 2], about: &str| {
            health.findings.iter().find(|it| codes.contains(&it.code.as_str()) && it.about == about)
        };
        let why_silent = |(brick, node): &(String, String)| {
            found(["brick-down", "disk-silent"], brick)
                .or_else(|| found(["node-away", "node-not-exchanged"], node))
        };
        let silent_set = self
            .sources
            .iter()
            .find(|set| !set.is_empty() && set.iter().all(|it| why_silent(it).is_some()));
        found(["coordination-away", "findings-outdated"], "")
            .or_else(|| why_silent(silent_set?.first()?))
    }
}

#[derive(Clone, Copy, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ReplaceFlags {
    /// Do it; otherwise it is only said what would be done.
    #[serde(default)]
    #[param(required = false)]
    pub yes: bool,
    /// Bricks may lie on the root file system of the new node.
    #[serde(default)]
    #[param(required = false)]
    pub force: bool,
}

impl Commands {
    /// Takes the next step; with `yes` off it only lists them.
    ///
    /// # Errors
    /// The node cannot be replaced, or the step is refused.
    pub async fn replace_node(
        &self,
        author: &ChangeAuthor,
        old: &str,
        new: &str,
        ReplaceFlags { yes, force }: ReplaceFlags,
    ) -> Result<NodeReplacement, Refusal> {
        let view = self.engine.store().view();
        let needed = match member(&view, old) {
            Some(node) => why_service_needs(&view, self.engine.node_info(), node).await,
            None => None,
        };
        let ReplacementPlan { mut steps, obstacle } = plan(&view, old, new, needed)?;
        refuse_other_network(&view, old, new).await?;
        // A name that is mistyped must not pass for that of a node that has been replaced: the node would be switched off next.
        if member(&view, old).is_none() && !was_detached(&self.history(None).await?, old) {
            return Err(no_member(old));
        }
        let mut done = None;
        if yes && !steps.is_empty() {
            let step = steps.remove(0);
            // A disk that is not mounted yet would leave the bricks there. That of the shared storage lies there by itself.
            let is_off_root = !force && step.request.str("volname") != Some(SHARED_STORAGE);
            let step = step.with_some(REFUSES_ROOT_DEVICE, is_off_root.then_some(1));
            self.give(author, &step).await?;
            // The same probe would be the next step for ever.
            if member(&self.engine.store().view(), new).is_none() {
                return Err(Refusal::staged(format!(
                    "No member is called {new} after its probe, as when that is this node. Give the name that 'gluster pool list' \
                     shows on another node"
                )));
            }
            done = Some(step.words);
        }
        let left = steps.into_iter().map(|step| step.words).collect();
        let awaited = awaited(&self.engine.store().view(), old, new);
        Ok(NodeReplacement { done, left, obstacle, awaited })
    }
}

#[derive(Debug, Default)]
struct ReplacementPlan {
    steps: Vec<GivenCommand>,
    obstacle: Option<String>,
}

fn member(view: &View, name: &str) -> Option<NodeId> {
    let is_named = |names: &[String]| names.iter().any(|known| known == name);
    view.peers.values().find(|peer| is_named(&peer.hostnames)).map(|peer| peer.id)
}

/// The new bricks go by the name `new`. Clients that reach the old ones on a network for storage may not reach that.
async fn refuse_other_network(view: &View, old: &str, new: &str) -> Result<(), Refusal> {
    let Some(from) = member(view, old) else { return Ok(()) };
    let bricks = view.volumes.values().flat_map(|volume| volume.local_bricks(from));
    let hosts = BTreeSet::from_iter(bricks.map(|(_, it)| it.host.as_str()).filter(|it| *it != old));
    for host in hosts {
        if let (Ok(named), Ok(of_bricks)) = tokio::join!(last_addresses(old), last_addresses(host))
            && !named.iter().any(|at| at.is_loopback() || of_bricks.contains(at))
        {
            return Err(Refusal::staged(format!(
                "Bricks of {old} go by {host}, which is another address of it, as on a network for storage. Give that name, and the one of \
                 {new} on the same network. If its bricks are on several, 'gluster volume replace-brick' puts each where you want it"
            )));
        }
    }
    Ok(())
}

fn no_member(name: &str) -> Refusal {
    Refusal::staged(format!("{name} is no member of the pool: 'gluster pool list' names them"))
}

fn was_detached(history: &[HistoryEntry], name: &str) -> bool {
    history.iter().any(|entry| {
        let is_typed = entry.author.command.split(' ').any(|word| word == name);
        let is_detach = |one: &&Difference| one.what == "peer" && one.after.is_none();
        let mut detached = entry.differences.iter().filter(is_detach);
        detached.any(|one| is_typed || one.before.as_deref() == Some(name))
    })
}

/// Pure. No steps are left when the old node is gone. `needed`: why the coordination service needs it.
fn plan(
    view: &View,
    old: &str,
    new: &str,
    needed: Option<String>,
) -> Result<ReplacementPlan, Refusal> {
    let no = |text: String| Err(Refusal::staged(text));

    if let Some(name) = [old, new].into_iter().find(|name| view.peers_called(name).count() > 1) {
        return no(format!(
            "Several members are called {name}, as 'gluster pool list' shows. Move the bricks of the one that is to go with \
             'gluster volume replace-brick', then 'gluster peer detach UUID force'"
        ));
    }
    let (from, to) = (member(view, old), member(view, new));
    let Some(from) = from else {
        return match to {
            Some(_) => Ok(ReplacementPlan::default()),
            None => Err(no_member(old)),
        };
    };
    if Some(from) == to {
        return no(format!("{old} and {new} are the same node"));
    }
    if from == view.me {
        return no(format!("{old} is this node: give the command on another one"));
    }
    let mut steps = Vec::from_iter(to.is_none().then(|| GivenCommand::probing(new)));
    for volume in view.volumes.values() {
        for (_, brick) in volume.local_bricks(from) {
            check_brick(volume, brick, old, new, to)?;
            steps.push(replaced(volume.name.as_str(), brick, new));
        }
    }
    let obstacle = obstacle(view, old, from).or(needed);
    steps.extend(obstacle.is_none().then(|| GivenCommand::detaching(old, true)));
    Ok(ReplacementPlan { steps, obstacle })
}

/// Whether the brick of the node `old` can be replaced by one on `new`, which is the member `to`.
fn check_brick(
    volume: &Volume,
    brick: &Brick,
    old: &str,
    new: &str,
    to: Option<NodeId>,
) -> Result<(), Refusal> {
    let no = |text: String| Err(Refusal::staged(text));
    if volume.layout.leaf() == 1 {
        return no(format!(
            "{} has files on {} alone. With {old} running: 'gluster volume add-brick {}' with a brick \
             of {new}, then 'gluster volume remove-brick' moves them",
            volume.name,
            brick.spec(),
            volume.name
        ));
    }
    if brick.mount.is_some() {
        return no(format!(
            "{} came out of a snapshot: 'gluster volume replace-brick' puts it where you want it",
            brick.spec()
        ));
    }
    if !is_whole_without(volume, brick.node) {
        return no(format!(
            "{} has files of which {old} alone keeps enough copies: 'gluster volume replace-brick' moves \
             its bricks one by one, each after the last one is healed",
            volume.name
        ));
    }
    if !volume.is_started() {
        return no(format!(
            "No brick of {0} can be replaced before 'gluster volume start {0} force'",
            volume.name
        ));
    }
    let Some(other) = unfit_neighbour(volume, brick, to) else { return Ok(()) };
    let has = if other.node == brick.node { "would get" } else { "has" };
    no(format!(
        "{new} {has} {} too, of the same set of {} as {}: both would be lost with one machine. 'gluster volume replace-brick' \
         puts the brick where you want it",
        other.spec(),
        volume.name,
        brick.spec()
    ))
}

/// A brick of the set that would share the machine `to` with `brick`, and must not. The answer is the same before each step.
///
/// A dispersed set may have as many bricks on a machine as it can lose, as with 4 + 2 on three nodes. They move one after the other, so
/// those on `to` that have replaced others are in nobody's way.
fn unfit_neighbour<'v>(volume: &'v Volume, brick: &Brick, to: Option<NodeId>) -> Option<&'v Brick> {
    let set = volume.bricks.chunks(volume.layout.leaf()).find(|set| set.contains(brick))?;
    let is_neighbour = |it: &&Brick| *it != brick && (it.node == brick.node || Some(it.node) == to);
    let mut neighbours = set.iter().filter(is_neighbour);
    let can_be_lost = neighbours.clone().count() < volume.layout.redundancy as usize;
    neighbours.find(|it| !can_be_lost || it.node != brick.node && it.resets == 0)
}

/// No member goes that has bricks of snapshots, or a thin arbiter.
fn obstacle(view: &View, old: &str, from: NodeId) -> Option<String> {
    let is_there = |it: &&Arc<VolumeSnapshot>| it.volume.local_bricks(from).next().is_some();
    if let Some(VolumeSnapshot { name, .. }) =
        view.snapshots.values().find(is_there).map(|it| &**it)
    {
        return Some(format!(
            "Snapshot {name} has bricks on {old}, which stays a member until 'gluster snapshot delete {name}'"
        ));
    }
    let has_thin_arbiter = |volume: &&Arc<Volume>| {
        volume.thin_arbiter.as_ref().is_some_and(|it| member(view, &it.host) == Some(from))
    };
    let name = &view.volumes.values().find(has_thin_arbiter)?.name;
    Some(format!(
        "The thin arbiter of {name} is on {old}, and no command moves it: keep that process running. 'gluster peer detach {old}' \
         takes the node out of the pool all the same"
    ))
}

/// Pure. A set that has lost a brick with the old node is not waited for: it cannot be healed before it has
/// another one. Nor does it wait for other sets, which may have files that nobody can heal.
fn awaited(view: &View, old: &str, new: &str) -> AwaitedBricks {
    let (from, to) = (member(view, old), member(view, new));
    let mut awaited = AwaitedBricks::default();
    for set in view.started().flat_map(|volume| volume.bricks.chunks(volume.layout.leaf())) {
        let names = set.iter().map(|brick| brick.spec().to_string());
        // One that has been put in another one's place.
        let is_new = |brick: &Brick| Some(brick.node) == to && brick.resets > 0;
        if set.iter().any(|brick| Some(brick.node) == from) {
            if !from.is_some_and(|node| view.alive.contains(&node)) {
                return AwaitedBricks::default();
            }
            awaited.leaving.extend(names);
        } else if set.iter().any(is_new) {
            awaited.joined.extend(names);
            let source = |brick: &Brick| {
                let node = view.peers.get(&brick.node).and_then(|peer| peer.hostnames.first());
                (brick.spec().to_string(), node.cloned().unwrap_or_default())
            };
            awaited.sources.push(set.iter().filter(|it| !is_new(it)).map(source).collect());
        }
    }
    awaited
}

/// Whether the other nodes have all files, so that the node's bricks can be given up at once.
fn is_whole_without(volume: &Volume, node: NodeId) -> bool {
    let Layout { kind, arbiter, redundancy, .. } = volume.layout;
    let is_elsewhere = |brick: &&Brick| brick.node != node;
    volume.bricks.chunks(volume.layout.leaf()).all(|set| match kind {
        Kind::Replicate => {
            set[..set.len().saturating_sub(arbiter as usize)].iter().any(|b| is_elsewhere(&b))
        }
        Kind::Disperse => {
            set.iter().filter(is_elsewhere).count() + redundancy as usize >= set.len()
        }
        Kind::Distribute => set.iter().all(|brick| is_elsewhere(&brick)),
    })
}

/// The same path on the new node.
fn replaced(volume: &str, brick: &Brick, new: &str) -> GivenCommand {
    GivenCommand::replacing(volume, &brick.spec().to_string(), &format!("{new}:{}", brick.path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Peer, PeerState, SnapshotName, ThinArbiter};
    use crate::supervise::sample::{OTHER, view, volume, with_other};

    fn check(old: &str, new: &str, layout: Option<Layout>, want: Result<&[&str], &str>) {
        let mut copied = volume("v", &["/a", "/b"]);
        copied.bricks[1].node = OTHER;
        copied.bricks[1].host = "other".to_owned();
        copied.layout = layout.unwrap_or(copied.layout);
        let view = with_other(view(vec![copied]));
        match (plan(&view, old, new, None), want) {
            (Ok(plan), Ok(want)) => {
                assert_eq!(plan.steps.iter().map(|step| &*step.words).collect::<Vec<_>>(), want);
            }
            (Err(no), Err(part)) => assert!(no.text.contains(part), "{}", no.text),
            (got, want) => panic!("{got:?}, not {want:?}"),
        }
    }

    #[tokio::test]
    async fn bricks_stay_on_their_network() {
        let mut copied = volume("v", &["/a", "/b"]);
        (copied.bricks[1].node, copied.bricks[1].host) = (OTHER, "10.1.0.2".to_owned());
        let mut view = with_other(view(vec![copied]));
        let names = ["10.0.0.2", "10.1.0.2"].map(String::from).into();
        Arc::make_mut(&mut view.peers).get_mut(&OTHER).unwrap().hostnames = names;
        let no = refuse_other_network(&view, "10.0.0.2", "new").await.unwrap_err();
        assert!(no.text.contains("go by 10.1.0.2"), "{no:?}");
        refuse_other_network(&view, "10.1.0.2", "new").await.unwrap();
    }

    #[test]
    fn bricks_move_one_by_one_before_the_node_goes() {
        let all = [
            "peer probe new",
            "volume replace-brick v other:/b new:/b commit force",
            "peer detach other force",
        ];
        check("other", "new", None, Ok(&all));
        check("gone", "other", None, Ok(&[]));
        check("gone", "new", None, Err("no member"));
        check("other", "other", None, Err("the same node"));
        check("other", "new", Some(Layout::DISTRIBUTE), Err("alone"));
        // The other brick is an arbiter's.
        let arbiter =
            Layout { kind: Kind::Replicate, replica: 2, arbiter: 1, ..Layout::DISTRIBUTE };
        check("other", "new", Some(arbiter), Ok(&all));
    }

    #[test]
    fn no_set_gets_two_bricks_on_one_machine_and_no_thin_arbiter_is_forgotten() {
        let mut copied = volume("v", &["/a", "/b"]);
        copied.bricks[1].node = OTHER;
        let mut view = with_other(view(vec![copied.clone()]));
        let (id, hostnames) = (view.me, vec!["h".to_owned()]);
        Arc::make_mut(&mut view.peers)
            .insert(id, Peer { id, hostnames, state: PeerState::Befriended });
        assert!(plan(&view, "other", "h", None).unwrap_err().text.contains("of the same set"));
        copied.thin_arbiter = Some(ThinArbiter { host: "other".into(), path: "/t".into() });
        Arc::make_mut(&mut view.volumes).insert(copied.name.clone(), Arc::new(copied));
        let plan = plan(&view, "other", "new", None).unwrap();
        assert!(plan.obstacle.unwrap().starts_with("The thin arbiter of v"));
    }

    #[test]
    fn bricks_of_one_set_are_all_moved_or_none() {
        let new = NodeId(uuid::Uuid::from_u128(3));
        // The last two bricks are on the old node, but for those that are on the new one with so many resets.
        let bricks_left = |layout: Layout, on_new: &[(usize, u64)]| {
            let mut v = volume("v", &["/a", "/b", "/c", "/d", "/e", "/f"][..layout.leaf()]);
            v.layout = layout;
            v.bricks.iter_mut().rev().take(2).for_each(|brick| brick.node = OTHER);
            for (at, resets) in on_new {
                (v.bricks[*at].node, v.bricks[*at].resets) = (new, *resets);
            }
            let mut view = with_other(view(vec![v]));
            let peer =
                Peer { id: new, hostnames: vec!["new".into()], state: PeerState::Befriended };
            Arc::make_mut(&mut view.peers).insert(new, peer);
            plan(&view, "other", "new", None).ok().map(|plan| plan.steps.len() - 1)
        };
        let dispersed =
            Layout { kind: Kind::Disperse, disperse: 6, redundancy: 2, ..Layout::DISTRIBUTE };
        assert_eq!(bricks_left(dispersed, &[]), Some(2));
        assert_eq!(bricks_left(dispersed, &[(4, 1)]), Some(1));
        assert_eq!(bricks_left(dispersed, &[(4, 0)]), None);
        assert_eq!(bricks_left(dispersed, &[(0, 1)]), None);
        let copies = Layout { kind: Kind::Replicate, replica: 3, ..Layout::DISTRIBUTE };
        assert_eq!(bricks_left(copies, &[]), None);
    }

    #[test]
    fn no_member_is_picked_of_two_that_have_one_name() {
        let mut view = with_other(view(vec![]));
        let id = NodeId(uuid::Uuid::from_u128(3));
        let twin = Peer { id, hostnames: vec!["other".to_owned()], state: PeerState::Befriended };
        Arc::make_mut(&mut view.peers).insert(id, twin);
        assert!(plan(&view, "other", "new", None).unwrap_err().text.starts_with("Several members"));
    }

    /// Snapshots are of no use on a dead node, but files are to have all their copies again.
    #[test]
    fn snapshots_keep_the_node_a_member_and_no_brick_where_it_is() {
        let mut copied = volume("v", &["/a", "/b"]);
        copied.bricks[1].node = OTHER;
        copied.bricks[1].host = "other".to_owned();
        let mut view = with_other(view(vec![copied.clone()]));
        let name = SnapshotName::parse("s").unwrap();
        let (id, volume) = (uuid::Uuid::nil(), Arc::new(copied));
        let snapshot = VolumeSnapshot {
            name: name.clone(),
            id,
            description: None,
            created_ms: 0,
            tells_parent_id: false,
            volume,
        };
        Arc::make_mut(&mut view.snapshots).insert(name, Arc::new(snapshot));
        let plan = plan(&view, "other", "new", None).unwrap();
        let words: Vec<&str> = plan.steps.iter().map(|step| &*step.words).collect();
        let replace = "volume replace-brick v other:/b new:/b commit force";
        assert_eq!(words, ["peer probe new", replace]);
        assert!(plan.obstacle.unwrap().ends_with("'gluster snapshot delete s'"));
    }

    #[test]
    fn a_stopped_volume_is_named_before_the_first_step() {
        let mut stopped = volume("v", &["/a", "/b"]);
        (stopped.bricks[1].node, stopped.status) = (OTHER, crate::model::Status::Stopped);
        let no = plan(&with_other(view(vec![stopped])), "other", "new", None).unwrap_err();
        assert!(no.text.ends_with("'gluster volume start v force'"), "{no:?}");
    }

    #[test]
    fn what_can_be_healed_is_waited_for() {
        let new = NodeId(uuid::Uuid::from_u128(3));
        let hostnames = vec!["new".to_owned()];
        let peer = Peer { id: new, hostnames, state: PeerState::Befriended };
        // The first volume has its new brick, the second one still that of the old node.
        let (mut v, mut w) = (volume("v", &["/a", "/b"]), volume("w", &["/c", "/d"]));
        (v.bricks[1].node, v.bricks[1].resets) = (new, 1);
        w.bricks[1].node = OTHER;
        let mut view = with_other(view(vec![v, w]));
        Arc::make_mut(&mut view.peers).insert(new, peer);
        let owned = |names: [&str; 2]| names.map(str::to_owned).to_vec();
        assert_eq!(
            awaited(&view, "other", "new"),
            AwaitedBricks::default(),
            "the old node is dead"
        );
        view.alive.insert(OTHER);
        let sources = awaited(&view, "other", "new").sources;
        assert!(
            matches!(&sources[..], [set] if set.len() == 1 && set[0].0 == "h:/a"),
            "{sources:?}"
        );
        let (leaving, joined) = (owned(["h:/c", "h:/d"]), owned(["h:/a", "h:/b"]));
        assert_eq!(awaited(&view, "other", "new"), AwaitedBricks { leaving, joined, sources });
    }

    #[test]
    fn one_former_brick_of_a_set_has_to_tell_what_is_left_to_heal() {
        let set = ["a", "b"].map(|node| (format!("{node}:/v"), node.to_owned())).to_vec();
        let awaited = AwaitedBricks { sources: vec![set], ..AwaitedBricks::default() };
        let is_in_doubt = |found: &[(&str, &str)]| {
            let finding = |(code, about): &(&str, &str)| Finding {
                code: (*code).into(),
                about: (*about).into(),
                ..Finding::default()
            };
            let findings = found.iter().map(finding).collect();
            awaited.doubt(&PoolHealth { findings, ..PoolHealth::default() }).is_some()
        };
        assert!(!is_in_doubt(&[("node-away", "a"), ("node-away", "c")]));
        assert!(is_in_doubt(&[("node-away", "a"), ("disk-silent", "b:/v")]));
        assert!(is_in_doubt(&[("findings-outdated", "")]));
    }
}
