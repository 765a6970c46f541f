//! The cluster view: everything the daemon decides from, as of one revision.
//!
//! Immutable and cheap to share; a change makes a new view, which has in common with the last one
//! what did not change. Built by the follower from the
//! coordinator (or, while that is away, from the local mirror: see `Freshness`).

use super::deleted::Deleted;
use crate::model::{
    Brick, BrickRef, Global, NodeId, Peer, Progress, Release, SnapshotName, UnownedBricks, Volume,
    VolumeId, VolumeName, VolumeSnapshot, overlaps,
};
use crate::options::OptionMap;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

/// Where a view comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// As of `View::revision` of the coordinator, with a live watch.
    Current,
    /// Last known: the coordinator cannot be reached, or has not been yet.
    Stale,
}

#[derive(Clone, Debug)]
pub struct View {
    /// The coordinator's revision; only ever compared within one cluster.
    pub revision: u64,
    pub freshness: Freshness,
    /// This node.
    pub me: NodeId,
    /// Of the GlusterFS programs on it.
    pub release: Release,
    /// All members, this node included.
    pub peers: Arc<BTreeMap<NodeId, Peer>>,
    /// Members with a live session; while the coordinator is away, those in this node's reach.
    pub alive: BTreeSet<NodeId>,
    /// Members whose daemon answers at its port, as this node has found out where sessions alone are
    /// no quorum. They count for server quorum and for nothing else: they may run stock's daemon, or be
    /// on their way to the coordination service.
    pub reached: BTreeSet<NodeId>,
    /// Members that were out of reach during an outage of the coordination service and have only a session from before
    /// it. No session ends during an outage, so this one proves nothing: they do not count for server quorum.
    /// Nor do members with a session while this node is cut off from most of them.
    pub unconfirmed: BTreeSet<NodeId>,
    /// `false`: it is not certain yet who is up.
    pub counted: bool,
    /// In name order, as every listing shows them.
    pub volumes: Arc<BTreeMap<VolumeName, Arc<Volume>>>,
    pub snapshots: Arc<BTreeMap<SnapshotName, Arc<VolumeSnapshot>>>,
    /// Brick snapshots that no volume has.
    pub unowned: Arc<BTreeMap<Uuid, Arc<UnownedBricks>>>,
    /// Volumes that were deleted lately.
    pub deleted: Deleted,
    pub global: Arc<Global>,
    /// How tasks have ended, by task and node; a node that still works on one has no row.
    pub progress: BTreeMap<(Uuid, NodeId), Progress>,
}

impl View {
    /// A pool of this node alone, without volumes.
    pub fn alone(me: NodeId) -> View {
        View {
            revision: 0,
            freshness: Freshness::Stale,
            me,
            release: Release::default(),
            peers: Arc::default(),
            alive: BTreeSet::from([me]),
            reached: BTreeSet::new(),
            unconfirmed: BTreeSet::new(),
            counted: true,
            volumes: Arc::default(),
            snapshots: Arc::default(),
            unowned: Arc::default(),
            deleted: Deleted::default(),
            global: Arc::new(Global::default()),
            progress: BTreeMap::new(),
        }
    }

    /// Whether it comes from this node's files, which the coordination service has not confirmed. They may be weeks old, so they begin
    /// no rebalance and no replication.
    pub fn is_from_files(&self) -> bool {
        self.freshness == Freshness::Stale && self.revision == 0
    }

    pub fn volume(&self, name: &str) -> Option<&Arc<Volume>> {
        self.volumes.get(name)
    }

    /// A volume, or that of a snapshot: everything that has bricks.
    pub fn any_volume(&self, name: &str) -> Option<&Arc<Volume>> {
        let of_snapshot = || self.snapshot_volumes().find(|volume| volume.name.as_str() == name);
        self.volumes.get(name).or_else(of_snapshot)
    }

    /// The id with which the volume's bricks on this node are marked. Stock's daemon starts no brick with another one.
    pub fn mark_of(&self, volume: &Volume) -> VolumeId {
        let taken = volume.snapshot.as_ref().filter(|_| self.release.keeps_marks_in_snapshots());
        taken.and_then(|of| self.volumes.get(&of.parent)).map_or(volume.id, |parent| parent.id)
    }

    /// The id that the volume's bricks tell their clients, on all nodes.
    pub fn told_id_of(&self, volume: &Volume) -> VolumeId {
        let snapshot = volume.snapshot.as_ref().and_then(|of| self.snapshots.get(&of.snapshot));
        let parent = snapshot.filter(|it| it.tells_parent_id).map(|it| it.parent());
        parent.and_then(|name| self.volumes.get(name)).map_or(volume.id, |parent| parent.id)
    }

    pub fn snapshot_volumes(&self) -> impl Iterator<Item = &Arc<Volume>> {
        self.snapshots.values().map(|snapshot| &snapshot.volume)
    }

    /// Snapshots of one volume, or of all, oldest first.
    pub fn snapshots_of(&self, volume: Option<&str>) -> Vec<&Arc<VolumeSnapshot>> {
        let is_meant = |snapshot: &&Arc<VolumeSnapshot>| {
            volume.is_none_or(|name| snapshot.parent().as_str() == name)
        };
        let mut found: Vec<_> = self.snapshots.values().filter(is_meant).collect();
        found.sort_by_key(|snapshot| snapshot.created_ms);
        found
    }

    /// Whether the volume may be deleted while nodes are away: none of its nodes has a session. If they are lost for good, they cannot
    /// be detached before.
    pub fn is_out_of_reach(&self, volume: &Volume) -> bool {
        let is_up = |node| node == self.me || self.alive.contains(&node);
        volume.bricks.iter().all(|brick| !is_up(brick.node))
    }

    /// Whether a volume has the brick, or another one on its file system.
    pub fn is_used(&self, brick: &Brick) -> bool {
        let mut bricks = self.volumes.values().flat_map(|volume| &volume.bricks);
        bricks.any(|other| brick.carries(other))
    }

    /// Whether a brick of these volumes is on this node.
    pub fn has_own_bricks(&self, names: &[VolumeName]) -> bool {
        let mut volumes = names.iter().filter_map(|name| self.any_volume(name.as_str()));
        volumes.any(|volume| volume.local_bricks(self.me).next().is_some())
    }

    /// What can be set by commands that this node answers.
    pub fn options(&self) -> &'static OptionMap {
        OptionMap::of(self.release)
    }

    pub fn op_version(&self) -> u32 {
        self.global.op_version
    }

    /// As the other members call this node; empty while it is alone.
    pub fn own_name(&self) -> &str {
        let own = self.peers.get(&self.me).and_then(|peer| peer.hostnames.first());
        own.map_or("", String::as_str)
    }

    /// The names of a member and the hosts of its bricks. The files of stock's daemon name their own node by its bricks alone.
    pub fn names_of(&self, node: NodeId) -> BTreeSet<&String> {
        let bricks = self.volumes.values().flat_map(|volume| volume.local_bricks(node));
        let names = self.peers.get(&node).into_iter().flat_map(|peer| &peer.hostnames);
        names.chain(bricks.map(|(_, brick)| &brick.host)).collect()
    }

    /// Members other than this node, in id order.
    pub fn others(&self) -> impl Iterator<Item = &Peer> {
        self.peers.values().filter(|peer| peer.id != self.me)
    }

    /// The member of this name. A machine that was installed anew may be a member twice: then the one that is up.
    pub fn peer_called(&self, name: &str) -> Option<&Peer> {
        self.peers_called(name).min_by_key(|peer| !self.alive.contains(&peer.id))
    }

    /// All members of this name, this node too.
    pub fn peers_called(&self, name: &str) -> impl Iterator<Item = &Peer> {
        self.peers.values().filter(move |peer| peer.hostnames.iter().any(|known| known == name))
    }

    /// Whether enough members are up: more than half of them, or the pool's own ratio.
    ///
    /// Source: glusterd-server-quorum.c:200-330 (v10.3).
    pub fn has_server_quorum(&self) -> bool {
        self.is_server_quorum(&self.up())
    }

    /// The members that count for server quorum.
    pub fn up(&self) -> BTreeSet<NodeId> {
        &(&self.alive - &self.unconfirmed) | &self.reached
    }

    /// The same, were these members up.
    pub fn is_server_quorum(&self, up: &BTreeSet<NodeId>) -> bool {
        up.iter().filter(|node| self.has_vote(**node, up)).count() >= self.server_quorum_with(up)
    }

    /// Server quorum does not wait for a member that stock's daemon did not count, while it is away and has no bricks.
    fn has_vote(&self, node: NodeId, up: &BTreeSet<NodeId>) -> bool {
        let is_up =
            self.alive.contains(&node) || self.reached.contains(&node) && up.contains(&node);
        node == self.me || is_up || self.is_awaited(node)
    }

    /// Whether server quorum waits for the member also while it is away.
    pub fn is_awaited(&self, node: NodeId) -> bool {
        !self.global.without_vote.contains(&node)
            || self.volumes.values().any(|volume| volume.local_bricks(node).next().is_some())
    }

    /// How many members have to be up for server quorum.
    pub fn server_quorum(&self) -> usize {
        self.server_quorum_with(&self.up())
    }

    fn server_quorum_with(&self, up: &BTreeSet<NodeId>) -> usize {
        let members = self.others().filter(|it| self.has_vote(it.id, up)).count() + 1;
        let ratio = self.global.options.value("cluster.server-quorum-ratio");
        let percent = ratio.and_then(|text| text.trim_end_matches('%').trim().parse::<f64>().ok());
        match percent {
            Some(percent) => (members as f64 * percent / 100.0).ceil() as usize,
            None => members / 2 + 1,
        }
    }

    /// Volumes that want server quorum while there is none: their bricks stop, and they are not
    /// changed. Before anybody has `counted`, what runs is left alone and nothing starts.
    pub fn blocked(&self) -> BTreeSet<VolumeName> {
        if self.has_server_quorum() {
            return BTreeSet::new();
        }
        self.under_server_quorum().map(|volume| volume.name.clone()).collect()
    }

    /// Volumes that want server quorum.
    pub fn under_server_quorum(&self) -> impl Iterator<Item = &Arc<Volume>> {
        self.volumes.values().filter(|volume| volume.wants_server_quorum())
    }

    /// The first of these real paths that contains, equals or lies inside a brick of its node, but
    /// for `instead_of`, or one before it.
    pub fn in_the_way(
        &self,
        places: &[(NodeId, &str)],
        instead_of: Option<&BrickRef>,
    ) -> Option<usize> {
        let bricks = || self.volumes.values().flat_map(|volume| &volume.bricks);
        let meets = |(node, place): (NodeId, &str), before: &[(NodeId, &str)]| {
            let taken = bricks().any(|brick| {
                brick.node == node
                    && overlaps(brick.place(), place)
                    && instead_of != Some(&brick.reference())
            });
            taken || before.iter().any(|(other, path)| *other == node && overlaps(path, place))
        };
        (0..places.len()).find(|i| meets(places[*i], &places[..*i]))
    }

    pub fn started(&self) -> impl Iterator<Item = &Arc<Volume>> {
        self.volumes.values().filter(|volume| volume.is_started())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::PeerState;
    use crate::supervise::sample;

    #[test]
    fn places_that_meet() {
        let (me, other) = (sample::ME, sample::OTHER);
        let mut volume = sample::volume("v", &["/link"]);
        volume.bricks[0].real_path = "/b".into();
        let brick = volume.bricks[0].reference();
        let view = sample::view(vec![volume]);
        let check = |places: &[(NodeId, &str)], instead_of: Option<&BrickRef>, want| {
            assert_eq!(view.in_the_way(places, instead_of), want, "{places:?}");
        };
        check(&[(me, "/a"), (me, "/b/c")], None, Some(1));
        check(&[(me, "/link"), (other, "/b")], None, None);
        check(&[(me, "/b")], Some(&brick), None);
        check(&[(other, "/a/b"), (me, "/a"), (other, "/a")], None, Some(2));
    }

    /// It may run stock's daemon still, and be the third of three for the others.
    #[test]
    fn a_member_without_a_vote_counts_while_it_is_reached() {
        let mut view = sample::with_other(sample::view(vec![]));
        let third = Peer { id: NodeId::fresh(), hostnames: vec![], state: PeerState::Befriended };
        Arc::make_mut(&mut view.global).without_vote.insert(third.id);
        Arc::make_mut(&mut view.peers).insert(third.id, third.clone());
        view.alive = [sample::ME].into();
        assert!(!view.has_server_quorum());
        view.reached = [third.id].into();
        assert!(view.has_server_quorum() && !view.is_server_quorum(&view.alive));
    }

    #[test]
    fn quorum_is_a_majority_or_the_ratio() {
        let check = |members: usize, up: usize, ratio: Option<&str>, want: bool| {
            let nodes: Vec<NodeId> = (0..members).map(|_| NodeId::fresh()).collect();
            let mut view = View::alone(nodes[0]);
            for id in &nodes {
                let hostnames = vec![id.to_string()];
                let peer = Peer { id: *id, hostnames, state: PeerState::Befriended };
                Arc::make_mut(&mut view.peers).insert(*id, peer);
            }
            view.alive = nodes.iter().copied().take(up).collect();
            if let Some(ratio) = ratio {
                let mut global = Global::default();
                global.options.set("cluster.server-quorum-ratio", ratio);
                view.global = Arc::new(global);
            }
            assert_eq!(view.has_server_quorum(), want, "{members} {up} {ratio:?}");
        };
        check(1, 1, None, true);
        check(2, 1, None, false);
        check(3, 2, None, true);
        check(4, 2, None, false);
        check(4, 2, Some("50"), true);
        check(2, 1, Some("52"), false);
        check(3, 2, Some("80%"), false);
        check(3, 3, Some("100"), true);
    }
}
