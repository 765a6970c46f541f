//! What changes in a node's files without a new version: tasks, the list of quota limits, replication sessions, the file systems of its bricks,
//! and the names of peers.
//!
//! Pure. Stock's daemon notes on each node how a task stands there, and nothing of the other nodes; a node that was off has neither the task
//! nor the limits. So no node's files speak for the pool, and every node adds what its own say: a removal that is through
//! on one node may have left files on another.

use super::changed_snapshots::switched_snapshots;
use super::readdressed::renamed_hosts;
use super::reconcile::{has_missed_limits, sessions_of_stock};
use crate::mirror::names_digest;
use crate::model::{
    Brick, Counts, DefragStatus, NodeId, Peer, Progress, Task, TaskKind, Volume, VolumeName,
};
use crate::store::{Edit, View};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

/// What a node finds at its start.
#[derive(Clone, Copy)]
pub(super) struct FoundAtStart<'a> {
    pub files: &'a View,
    /// Digests of the peers' names as this daemon has written them.
    pub written_names: &'a BTreeMap<NodeId, u64>,
    /// Volumes whose rebalance process runs here.
    pub moving: &'a BTreeSet<VolumeName>,
    /// Volumes that stock's daemon has served since this one wrote their files, each with the task that it had then.
    pub served_by_stock: &'a BTreeMap<VolumeName, Option<Uuid>>,
    /// The file systems of this node's bricks, by their paths, where the service does not know them or may have former ones.
    pub fsids: &'a BTreeMap<String, u64>,
    /// Volumes whose files another daemon has written. The service may have their version from a node that lacks some of the rest.
    pub by_others: &'a BTreeSet<VolumeName>,
}

impl FoundAtStart<'_> {
    /// What the service (`there`) has yet to know.
    pub fn edits(&self, there: &View) -> Vec<Edit> {
        let volumes = there.volumes.values().flat_map(|volume| self.of_volume(there, volume));
        volumes
            .chain(self.edited_names(there))
            .chain(switched_snapshots(self.files, there))
            .collect()
    }

    /// Administrators give a pool other addresses by editing the files of volumes and peers. That shows where the service still
    /// has the names that this daemon wrote, or where bricks have a name that only the files have for their node. Otherwise the
    /// files may just be behind.
    fn edited_names(&self, there: &View) -> Vec<Edit> {
        // The service's hosts were decided for, against the same edit in the volumes.
        let is_refused = |volume: &Arc<Volume>| {
            let own = self.files.volumes.get(&volume.name);
            own.is_some_and(|own| !renamed_hosts(volume, own).is_empty())
        };
        if there.volumes.values().any(is_refused) {
            return Vec::new();
        }
        let knows = |view: &View, brick: &Brick| {
            view.peers.get(&brick.node).map(|peer| peer.hostnames.contains(&brick.host))
        };
        let mut bricks = there.volumes.values().flat_map(|volume| &volume.bricks);
        let is_edited = |brick: &Brick| {
            brick.node != there.me
                && (knows(self.files, brick), knows(there, brick)) == (Some(true), Some(false))
        };
        let are_all_edited = bricks.any(is_edited);
        let renamed = |own: &Peer| {
            let known =
                there.peers.get(&own.id).filter(|known| known.hostnames != own.hostnames)?;
            let is_as_written = self.written_names.get(&own.id) == Some(&names_digest(known));
            (are_all_edited || is_as_written)
                .then(|| Edit::PutPeer(Peer { hostnames: own.hostnames.clone(), ..known.clone() }))
        };
        self.files.others().filter_map(renamed).collect()
    }

    fn of_volume(&self, there: &View, volume: &Volume) -> Vec<Edit> {
        let own = self.files.volumes.get(&volume.name).filter(|own| own.id == volume.id);
        let Some(own) = own else { return Vec::new() };
        let mut after = volume.clone();
        let has_quota = |volume: &Volume| volume.options.is_on("features.quota");
        // Switching quota off ends the limits.
        if self.by_others.contains(&volume.name)
            && (has_quota(volume) || !has_quota(own))
            && own.quota_version == volume.quota_version
            && own.quota.version >= volume.quota.version
        {
            let is_later =
                own.quota.version > volume.quota.version && !has_missed_limits(own, volume);
            match is_later && has_quota(own) {
                true => after.quota = own.quota.clone(),
                false => after.quota.add_all(&own.quota),
            }
        }
        for own in sessions_of_stock(own, there.me) {
            let same = after.sessions.iter_mut().filter(|known| known.is_same_session(own));
            same.for_each(|known| known.complete_from(own));
        }
        // Bricks without one count as sharing a file system, and report only a part of its size.
        for brick in after.bricks.iter_mut().filter(|it| it.node == there.me) {
            brick.fsid = self.fsids.get(&brick.path).copied().unwrap_or(brick.fsid);
        }
        let is_outdated = self.is_task_outdated(own, volume);
        let is_stopped = |task: &&mut Task| {
            is_outdated
                && task.is_running()
                && task.kind != TaskKind::RemoveBrick
                && volume.nodes_of_task(task).contains(&there.me)
        };
        if let Some(task) = after.task.as_mut().filter(is_stopped) {
            (task.status, task.over) = (DefragStatus::Stopped, true);
        }
        let mut ended = None;
        if let Some(own) = own.task.as_ref().filter(|own| !own.id.is_nil())
            && !there.progress.contains_key(&(own.id, there.me))
            && volume.nodes_of_task(own).contains(&there.me)
            && let Some(task) = self.task_with(own, &after, is_outdated)
        {
            ended = self.files.progress.get(&(task.id, there.me)).copied();
            after.task = Some(task);
        } else if let Some(task) = self.forgotten_task(there, own, &after) {
            let (node, status) = (there.me, DefragStatus::Stopped);
            ended = Some(Progress { task: task.id, node, status, counts: Counts::default() });
            after.task = self.task_with(&Task { status, ..task.clone() }, &after, false);
        }
        let changed = (after != *volume).then(|| Edit::PutVolume(Box::new(after)));
        changed.into_iter().chain(ended.map(Edit::PutProgress)).collect()
    }

    /// The volume's rebalance, if another node's files have told of it and stock's daemon would not run it here. That forgets a rebalance
    /// at `stop`, except on nodes that are off or whose process has ended.
    fn forgotten_task<'v>(
        &self,
        there: &View,
        own: &Volume,
        volume: &'v Volume,
    ) -> Option<&'v Task> {
        let task = volume.task.as_ref().filter(|it| it.is_from_files() && !it.over)?;
        // Another task in the files says nothing of how this one has ended.
        let is_other = |own: &Task| own.id != task.id && task.is_running();
        (task.kind != TaskKind::RemoveBrick
            && self.by_others.contains(&volume.name)
            && !self.moving.contains(&volume.name)
            && own.task.as_ref().filter(|own| !own.id.is_nil()).is_none_or(is_other)
            && volume.nodes_of_task(task).contains(&there.me)
            && !there.progress.contains_key(&(task.id, there.me)))
        .then_some(task)
    }

    /// Whether stock's daemon has run here while the service's task of the volume was the last one, and has replaced or forgotten that.
    /// Neither raises the version. A node that was away when a task began has never had it.
    fn is_task_outdated(&self, own: &Volume, there: &Volume) -> bool {
        let id = |volume: &Volume| volume.task.as_ref().map(|task| task.id);
        self.served_by_stock.get(&there.name) == Some(&id(there)) && id(own) != id(there)
    }

    /// The volume's task, with how `own` stands here. `None`: that one is of the past. `is_later`: it is known to have begun after the volume's.
    fn task_with(&self, own: &Task, volume: &Volume, is_later: bool) -> Option<Task> {
        use DefragStatus::{Complete, Failed, NotStarted};
        match &volume.task {
            Some(task) if task.id == own.id => (!task.over).then(|| match task.status {
                // Stock's daemon notes no command on a node without bricks of the volume.
                NotStarted => Task {
                    status: DefragStatus::of_all(&[own.status]),
                    kind: own.kind,
                    command: own.command,
                    ..task.clone()
                },
                Complete | Failed => Task {
                    status: DefragStatus::of_all(&[task.status, own.status]),
                    ..task.clone()
                },
                _ => task.clone(),
            }),
            Some(task) if task.is_running() || task.is_open_removal() => None,
            // A removal raises the version.
            _ => (own.kind != TaskKind::RemoveBrick
                && (is_later || own.is_running() && self.moving.contains(&volume.name)))
            .then(|| own.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{LimitKind, PeerState, QuotaLimit};
    use crate::supervise::sample;
    use DefragStatus::*;

    fn with_task(id: u128, status: DefragStatus, is_noted: bool) -> View {
        let (id, kind, bricks) = (Uuid::from_u128(id), TaskKind::Rebalance, vec![]);
        let task = Task { id, kind, command: 1, commit_hash: 0, status, bricks, over: false };
        let mut view =
            sample::view(vec![Volume { task: Some(task), ..sample::volume("v", &["/a"]) }]);
        if is_noted {
            let progress = Progress { task: id, node: view.me, status, counts: Counts::default() };
            view.progress.insert((id, view.me), progress);
        }
        view
    }

    fn check(own: DefragStatus, there: &View, want: &[&str]) {
        check_with(&[], own, there, want);
    }

    fn check_with(moving: &[&str], own: DefragStatus, there: &View, want: &[&str]) {
        assert_eq!(said(&with_task(5, own, own.is_final()), there, moving), want, "{own:?}");
    }

    fn said(files: &View, there: &View, moving: &[&str]) -> Vec<String> {
        let said = |edit: &Edit| match edit {
            Edit::PutVolume(volume) => format!("all {:?}", volume.task.as_ref().unwrap().status),
            Edit::PutProgress(progress) => format!("here {:?}", progress.status),
            other => panic!("{other:?}"),
        };
        let moving = moving.iter().map(|it| sample::name(it)).collect();
        let edits = FoundAtStart {
            files,
            written_names: &BTreeMap::new(),
            fsids: &BTreeMap::new(),
            served_by_stock: &BTreeMap::new(),
            moving: &moving,
            by_others: &[sample::name("v")].into(),
        }
        .edits(there);
        edits.iter().map(said).collect()
    }

    #[test]
    fn every_node_adds_how_the_task_stands_with_it() {
        check(Complete, &with_task(5, Started, false), &["here Complete"]);
        check(Started, &with_task(5, Started, false), &[]);
        check(Started, &with_task(5, Complete, false), &["all Started"]);
        check(Failed, &with_task(5, Complete, false), &["all Failed", "here Failed"]);
        check(Started, &with_task(5, Stopped, false), &[]);
        // The node that has begun the pool has no brick of the volume.
        check(Started, &with_task(5, NotStarted, false), &["all Started"]);
    }

    #[test]
    fn a_rebalance_that_stock_has_forgotten_here_is_stopped_here() {
        let files = sample::view(vec![sample::volume("v", &["/a"])]);
        let check = |there: &View, moving: &[&str], want: &[&str]| {
            assert_eq!(said(&files, there, moving), want);
        };
        check(&with_task(5, Started, false), &[], &["here Stopped"]);
        check(&with_task(5, Complete, false), &[], &["all Stopped", "here Stopped"]);
        check(&with_task(5, Started, false), &["v"], &[]);
        check(&with_task(5, Complete, true), &[], &[]);
    }

    /// The node that has begun the pool was off when it was started.
    #[test]
    fn a_rebalance_that_runs_here_goes_on() {
        let without = sample::view(vec![sample::volume("v", &["/a"])]);
        check_with(&["v"], Started, &without, &["all Started"]);
        check_with(&["v"], Started, &with_task(6, Complete, false), &["all Started"]);
        check_with(&["v"], Started, &with_task(6, Started, false), &[]);
    }

    #[test]
    fn only_a_node_that_has_had_a_task_tells_what_stock_has_made_of_it() {
        let check =
            |had: Option<u128>, files: &View, there: &View, want: Option<(u128, DefragStatus)>| {
                let found = FoundAtStart {
                    files,
                    written_names: &BTreeMap::new(),
                    fsids: &BTreeMap::new(),
                    moving: &BTreeSet::new(),
                    served_by_stock: &[(sample::name("v"), had.map(Uuid::from_u128))].into(),
                    by_others: &BTreeSet::new(),
                };
                let task = found.edits(there).into_iter().find_map(|edit| match edit {
                    Edit::PutVolume(volume) => volume.task,
                    _ => None,
                });
                assert_eq!(task.map(|it| (it.id.as_u128(), it.status)), want, "{had:?}");
            };
        let (without, running) =
            (sample::view(vec![sample::volume("v", &["/a"])]), with_task(5, Started, false));
        check(Some(5), &without, &running, Some((5, Stopped)));
        check(None, &without, &running, None);
        check(Some(4), &with_task(4, Complete, true), &running, None);
        check(
            Some(5),
            &with_task(6, Failed, true),
            &with_task(5, Complete, false),
            Some((6, Failed)),
        );
        check(None, &with_task(6, Started, false), &without, Some((6, Started)));
        check(Some(4), &with_task(4, Failed, true), &with_task(5, Complete, false), None);
    }

    #[test]
    fn limits_do_not_return_once_quota_is_off() {
        let there = sample::volume("v", &["/a"]);
        let mut own = there.clone();
        own.options.set("features.quota", "on");
        own.quota.add(QuotaLimit { gfid: Uuid::from_u128(1), kind: LimitKind::Usage });
        let found = FoundAtStart {
            files: &sample::view(vec![own]),
            written_names: &BTreeMap::new(),
            fsids: &BTreeMap::new(),
            served_by_stock: &BTreeMap::new(),
            moving: &BTreeSet::new(),
            by_others: &[sample::name("v")].into(),
        };
        assert!(found.edits(&sample::view(vec![there])).is_empty());
    }

    #[test]
    fn limits_that_the_first_node_has_missed_are_added() {
        let with = |folders: u128| {
            let mut volume = sample::volume("v", &["/a"]);
            let limit =
                |folder| QuotaLimit { gfid: Uuid::from_u128(folder), kind: LimitKind::Usage };
            (0..folders).for_each(|folder| volume.quota.add(limit(folder)));
            sample::view(vec![volume])
        };
        let limits = |own, there, is_by_others: bool| {
            let found = FoundAtStart {
                files: &with(own),
                written_names: &BTreeMap::new(),
                fsids: &BTreeMap::new(),
                served_by_stock: &BTreeMap::new(),
                moving: &BTreeSet::new(),
                by_others: &is_by_others.then(|| sample::name("v")).into_iter().collect(),
            };
            match &found.edits(&with(there))[..] {
                [Edit::PutVolume(volume)] => Some(volume.quota.limits.len()),
                _ => None,
            }
        };
        assert_eq!(
            [limits(2, 1, true), limits(1, 2, true), limits(2, 1, false)],
            [Some(2), None, None]
        );
    }

    #[test]
    fn a_limit_whose_removal_the_first_node_has_missed_goes() {
        let limit = |folder| QuotaLimit { gfid: Uuid::from_u128(folder), kind: LimitKind::Usage };
        let with = |folders: &[u128], version| {
            let mut volume = sample::volume("v", &["/a"]);
            volume.options.set("features.quota", "on");
            folders.iter().for_each(|folder| volume.quota.add(limit(*folder)));
            volume.quota.version = version;
            sample::view(vec![volume])
        };
        let limits = |files: View| {
            let (written_names, fsids, moving) = &Default::default();
            let found = FoundAtStart {
                files: &files,
                written_names,
                fsids,
                moving,
                served_by_stock: &BTreeMap::new(),
                by_others: &[sample::name("v")].into(),
            };
            match &found.edits(&with(&[1, 2], 2))[..] {
                [Edit::PutVolume(volume)] => volume.quota.limits.len(),
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(limits(with(&[1], 3)), 1);
        assert_eq!(limits(with(&[1, 3, 4], 3)), 4, "each has missed limits of the other");
    }

    /// The node has no brick, or others have renamed all nodes with bricks before.
    #[test]
    fn a_name_that_is_edited_counts_and_one_that_is_behind_does_not() {
        let id = NodeId(Uuid::from_u128(77));
        let peer =
            |name: &str| Peer { id, hostnames: vec![name.into()], state: PeerState::Befriended };
        let with = |name: &str| {
            let mut view = sample::view(vec![]);
            Arc::make_mut(&mut view.peers).insert(id, peer(name));
            view
        };
        let is_taken = |written: &str, in_file: &str, there: &str| {
            let found = FoundAtStart {
                files: &with(in_file),
                written_names: &[(id, names_digest(&peer(written)))].into(),
                fsids: &BTreeMap::new(),
                served_by_stock: &BTreeMap::new(),
                moving: &BTreeSet::new(),
                by_others: &BTreeSet::new(),
            };
            matches!(&found.edits(&with(there))[..], [Edit::PutPeer(new)] if *new == peer(in_file))
        };
        assert!(is_taken("old", "new", "old"));
        assert!(!is_taken("old", "old", "new"));
        assert!(!is_taken("old", "new", "other"));
    }

    #[test]
    fn files_that_are_behind_the_service_add_nothing() {
        check(Started, &with_task(5, Complete, true), &[]);
        check(Started, &with_task(6, Complete, false), &[]);
    }
}
