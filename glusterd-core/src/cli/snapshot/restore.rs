//! `snapshot restore`: the volume lives on the snapshot's bricks from then on, on ZFS on clones of them, and the snapshot is gone.
//!
//! One change. The bricks from before stay where they are, unused, unless they came out of a snapshot themselves:
//! then they are removed, except on ZFS. Facts: glusterd-snapshot.c:640-1130 (v10.3).

use super::find;
use super::taking::{BrickRefusals, NewBricks, Writers, fsid_of, plan, take};
use crate::cli::absent_daemons::refuse_unstopped_sets;
use crate::cli::common::{PRE_VALIDATION, all_done, holders};
use crate::cli::exports::write_export;
use crate::cli::replication::keep_hearing;
use crate::model::{
    Brick, Refusal, ReplicationSession, ReplicationState, SCHEDULE, Volume, VolumeSnapshot, errno,
};
use crate::ops::{Access, Commit, GetSnapshotSpace, Operation, PlanContext};
use crate::options::{end_export, is_exported, keep_protection};
use crate::rpc::Dict;
use crate::store::Edit;
use async_trait::async_trait;

/// SNAP, type 3.
pub struct RestoreSnapshot {
    pub name: String,
}

/// Who the volume is stays; what it was is the snapshot's. When snapshots are taken, and who is kept out, are matters of today.
fn restored(volume: &Volume, snapshot: &VolumeSnapshot) -> Volume {
    let copy = &snapshot.volume;
    let mut options = copy.options.reversed();
    match volume.options.value(SCHEDULE) {
        Some(schedule) => options.set(SCHEDULE, schedule),
        None => drop(options.remove(SCHEDULE)),
    }
    keep_protection(&volume.options, &mut options);
    let mut after = Volume {
        name: volume.name.clone(),
        id: volume.id,
        // Whoever was let into the snapshot must not get the volume with it.
        credentials: volume.credentials.clone(),
        status: volume.status,
        version: volume.version + 1,
        start_epoch: volume.start_epoch,
        forced_at: volume.forced_at.clone(),
        options,
        restored_from_snap: snapshot.id,
        restored_from_name: None,
        snapshot: None,
        task: None,
        sessions: volume.sessions.iter().map(stopped).collect(),
        ..(**copy).clone()
    };
    // Stock's daemon leaves it out of its snapshots. No command adds one later, so the volume had it then.
    if volume.thin_arbiter.is_some() && copy.thin_arbiter.is_none() && copy.layout.replica == 2 {
        after.thin_arbiter.clone_from(&volume.thin_arbiter);
        after.layout.thin_arbiter = volume.layout.thin_arbiter;
    }
    // Nor does it note their file systems. A node's bricks would count as sharing one, and `df` would show only a part.
    for brick in after.bricks.iter_mut().filter(|brick| brick.fsid == 0) {
        brick.fsid = brick.mount.as_ref().map_or(0, fsid_of);
    }
    after.add_former_expressions(volume);
    after
}

/// Workers would overwrite the other site's files with the snapshot's older ones as soon as the volume is started.
fn stopped(session: &ReplicationSession) -> ReplicationSession {
    let state = if session.state.is_active() { ReplicationState::Stopped } else { session.state };
    ReplicationSession { state, ..session.clone() }
}

/// After the configuration was restored from a backup, a snapshot may be on record that was deleted since. Nodes that are away
/// cannot be asked.
async fn check_bricks(cx: &PlanContext<'_>, copy: &Volume) -> Result<(), Refusal> {
    let nodes = holders(cx.view, copy);
    let found = cx.ask_all(nodes.clone(), GetSnapshotSpace { volume: copy.name.to_string() }).await;
    let found = all_done(cx.view, found, PRE_VALIDATION)?.concat();
    let is_there =
        |brick: &Brick| found.iter().any(|it| it.path == brick.path && !it.group.is_empty());
    match copy.bricks.iter().find(|brick| nodes.contains(&brick.node) && !is_there(brick)) {
        Some(brick) => Err(Refusal::staged(format!(
            "The snapshot of brick {} does not exist any more",
            brick.spec()
        ))),
        None => Ok(()),
    }
}

/// Makes them, for which all nodes with bricks have to be there. `None`: the snapshot's own bricks can be written.
async fn writable_copies(
    cx: &PlanContext<'_>,
    snapshot: &VolumeSnapshot,
) -> Result<Option<NewBricks>, Refusal> {
    let source = &snapshot.volume;
    if !source.bricks.iter().any(Brick::is_read_only) {
        return Ok(None);
    }
    let unfit = format!("Not all bricks of snapshot {} can be cloned", snapshot.name);
    let copies = plan(cx, source, &BrickRefusals { down: None, unfit }).await?;
    take(cx, source, &copies, Writers::None).await?;
    Ok(Some(copies))
}

#[async_trait]
impl Operation for RestoreSnapshot {
    fn access(&self) -> Access {
        Access::Change(self.name.clone())
    }

    fn moves_files(&self) -> bool {
        true
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let snapshot = find(cx.view, &self.name, "")?;
        let name = snapshot.parent();
        let refused = |text: String, errno| Refusal::staged(text).with_errno(errno);
        let missing = || refused(format!("Volume ({name}) does not exist"), errno::NO_VOLUME);
        let volume = cx.view.volumes.get(name).ok_or_else(missing)?;
        if volume.is_started() {
            let text = format!(
                "Volume ({name}) has been started. Volume needs to be stopped before restoring a snapshot."
            );
            return Err(refused(text, errno::VOLUME_RUNNING));
        }
        // The others may be cut off, and their bricks may still take writes, which a restore would discard.
        // Only members with a session count, since no other one hears of it.
        if !cx.view.is_server_quorum(&cx.view.alive) {
            return Err(refused("glusterds are not in quorum".to_owned(), errno::NODE_DOWN));
        }
        refuse_unstopped_sets(cx, volume).await?;
        check_bricks(cx, &snapshot.volume).await?;
        reply.set_str("snapuuid", snapshot.id.to_string());
        reply.set_str("volname", name.as_str());
        // The CLI tells operators of it by this one.
        reply.set_str("volname1", name.as_str());
        reply.set_str("volid", volume.id.to_string());
        let mut after = restored(volume, snapshot);
        keep_hearing(volume, &mut after);
        let mut edits = Vec::new();
        if let Some(copies) = writable_copies(cx, snapshot).await? {
            after.bricks = copies.bricks;
            edits.push(Edit::OwnBricks(copies.id));
        }
        let exported = |one: &Volume| is_exported(&cx.view.global, one);
        let (before, now) = (exported(volume), exported(&after));
        if !now {
            end_export(&mut after.options);
        }
        let then = (before != now).then(|| write_export(volume, now));
        edits.extend([
            Edit::PutVolume(Box::new(after)),
            Edit::DeleteSnapshot(snapshot.name.clone()),
        ]);
        let converge = vec![name.clone(), snapshot.volume.name.clone()];
        let then = then.into_iter().collect();
        Ok(Some(Commit { edits, then, converge, ..Commit::default() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{
        BrickMount, Peer, PeerState, SnapshotName, SnapshotOf, Status, ThinArbiter,
    };
    use crate::ops::scripted::ScriptedNodes;
    use crate::ops::{BrickSpace, NodeResponse};
    use crate::supervise::sample;
    use std::sync::Arc;

    #[test]
    fn sessions_are_stopped_and_keep_what_their_workers_need() {
        let mut volume = Volume { status: Status::Stopped, ..sample::volume("v", &["/b"]) };
        let state = ReplicationState::Started;
        volume.sessions.push(ReplicationSession { state, ..sample::session("far::sv") });
        volume.options.set("changelog.changelog", "on");
        let (mut view, snapshot) = (sample::view(vec![volume]), sample::snapshot("s", "v"));
        Arc::make_mut(&mut view.snapshots).insert(snapshot.name.clone(), Arc::new(snapshot));
        let nodes = ScriptedNodes::new(|_, _| NodeResponse::Space(Vec::new()));
        let restore = RestoreSnapshot { name: "s".into() };
        let commit = nodes.run(&restore, &view, &mut Dict::new()).unwrap().unwrap();
        let Edit::PutVolume(after) = &commit.edits[0] else { panic!("{commit:?}") };
        assert!(after.options.is_on("changelog.changelog"));
        assert_eq!(after.sessions[0].state, ReplicationState::Stopped);
    }

    #[test]
    fn the_thin_arbiter_stays_that_stocks_snapshot_lacks() {
        let mut volume = sample::volume("v", &["/a", "/b"]);
        let snapshot =
            VolumeSnapshot { volume: Arc::new(volume.clone()), ..sample::snapshot("s", "v") };
        volume.thin_arbiter = Some(ThinArbiter { host: "t".into(), path: "/t".into() });
        volume.layout.thin_arbiter = 1;
        let after = restored(&volume, &snapshot);
        assert_eq!((after.thin_arbiter, after.layout), (volume.thin_arbiter, volume.layout));
    }

    #[test]
    fn devices_and_former_expressions_count_that_stocks_snapshot_lacks() {
        let (mut volume, mut copy) = (sample::volume("v", &[]), sample::volume("s", &["/a", "/b"]));
        volume.former_expressions.push(["(.+)x".into(), "none".into()]);
        for brick in &mut copy.bricks {
            let [driver, fs_name, options, origin] = Default::default();
            let mount = BrickMount { driver, device: brick.path.clone(), fs_name, options, origin };
            (brick.fsid, brick.mount) = (0, Some(mount));
        }
        let snapshot = VolumeSnapshot { volume: Arc::new(copy), ..sample::snapshot("s", "v") };
        let after = restored(&volume, &snapshot);
        assert_ne!(after.bricks[0].fsid, after.bricks[1].fsid);
        assert_eq!(after.former_expressions, volume.former_expressions);
    }

    #[test]
    fn a_minority_restores_nothing() {
        let volume = Volume { status: Status::Stopped, ..sample::volume("v", &["/b"]) };
        let (mut view, snapshot) = (sample::view(vec![volume]), sample::snapshot("s", "v"));
        Arc::make_mut(&mut view.snapshots).insert(snapshot.name.clone(), Arc::new(snapshot));
        let (id, state) = (sample::OTHER, PeerState::Befriended);
        Arc::make_mut(&mut view.peers).insert(id, Peer { id, hostnames: vec!["o".into()], state });
        let nodes = ScriptedNodes::new(|_, _| NodeResponse::Space(Vec::new()));
        let restore = RestoreSnapshot { name: "s".into() };
        let refused = nodes.run(&restore, &view, &mut Dict::new()).unwrap_err();
        assert_eq!((refused.text.as_str(), refused.errno), ("glusterds are not in quorum", 30804));
        let view = sample::with_global(view, "cluster.server-quorum-ratio", "50%");
        assert!(nodes.run(&restore, &view, &mut Dict::new()).is_ok());
    }

    #[test]
    fn an_export_is_the_snapshots_as_long_as_the_pool_has_exports() {
        let check = |switch: &str, now: &str, taken: &str, want: (&str, usize)| {
            let of = |name: &str, value: &str| {
                let mut volume =
                    Volume { status: Status::Stopped, ..sample::volume(name, &["/b"]) };
                volume.options.set("ganesha.enable", value);
                volume
            };
            let volume = of("v", now);
            let (name, parent) = (SnapshotName::parse("s").unwrap(), volume.name.clone());
            let snapshot = Some(SnapshotOf { snapshot: name.clone(), parent });
            let copy = Arc::new(Volume { snapshot, ..of("copy", taken) });
            let id = uuid::Uuid::nil();
            let snapshot = VolumeSnapshot {
                name,
                id,
                description: None,
                created_ms: 1,
                tells_parent_id: false,
                volume: copy,
            };
            let mut view = sample::with_global(sample::view(vec![volume]), "nfs-ganesha", switch);
            Arc::make_mut(&mut view.snapshots).insert(snapshot.name.clone(), Arc::new(snapshot));
            let space = BrickSpace { path: "/b".into(), group: "g".into(), used: None, size: None };
            let nodes = ScriptedNodes::new(|_, _| NodeResponse::Space(vec![space.clone()]));
            let restore = RestoreSnapshot { name: "s".into() };
            let commit = nodes.run(&restore, &view, &mut Dict::new()).unwrap().unwrap();
            let Edit::PutVolume(after) = &commit.edits[0] else { panic!("{commit:?}") };
            let found = (after.options.value("ganesha.enable").unwrap(), commit.then.len());
            assert_eq!(found, want, "{switch} {now} {taken}");
        };
        check("enable", "on", "on", ("on", 0));
        check("enable", "on", "off", ("off", 1));
        check("enable", "off", "off", ("off", 0));
        check("enable", "off", "on", ("on", 1));
        check("disable", "off", "on", ("off", 0));
    }
}
