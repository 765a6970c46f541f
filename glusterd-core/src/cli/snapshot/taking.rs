//! Takes snapshots of a volume's bricks on every node, for `create`, `clone` and, where snapshots cannot be written, `restore`.

use crate::cli::common::{COMMIT, PRE_VALIDATION, all_done, holders};
use crate::host::Dirs;
use crate::model::{Brick, BrickMount, NodeId, Refusal, UnownedBricks, Volume, errno};
use crate::ops::{
    ClaimBricks, HoldWrites, NodeError, PlanContext, PlanSnapshot, PlannedBrick, TakeSnapshot,
};
use crate::store::records;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;
use xxhash_rust::xxh64::xxh64;

/// Bricks of a volume to come.
pub(super) struct NewBricks {
    /// Of the volume, too.
    pub id: Uuid,
    pub bricks: Vec<Brick>,
}

/// What a command says of bricks that cannot take part.
pub(super) struct BrickRefusals {
    /// `None`: they need not run.
    pub down: Option<&'static str>,
    pub unfit: String,
}

/// Nothing is made yet.
pub(super) async fn plan(
    cx: &PlanContext<'_>,
    source: &Volume,
    refusals: &BrickRefusals,
) -> Result<NewBricks, Refusal> {
    let nodes: BTreeSet<NodeId> = source.bricks.iter().map(|brick| brick.node).collect();
    let away = || Refusal::staged("One or more bricks may be down.").with_errno(errno::BRICK_DOWN);
    if !nodes.is_subset(&cx.view.alive) {
        return Err(away());
    }
    // Another one in each attempt: what the one before has left may still be on its way out.
    let id = Uuid::new_v4();
    let name = id.simple().to_string();
    let ask = PlanSnapshot { volume: source.name.to_string(), name: name.clone() };
    let planned = cx.ask_all(holders(cx.view, source), ask).await;
    // It has gone a moment ago.
    if planned.iter().any(|(_, response)| matches!(response, Err(NodeError::NoResponse(_)))) {
        return Err(away());
    }
    let from: Vec<NodeId> = planned.iter().map(|(node, _)| *node).collect();
    let planned = all_done(cx.view, planned, PRE_VALIDATION)?;
    let found: BTreeMap<(NodeId, &str), &PlannedBrick> = from
        .iter()
        .zip(&planned)
        .flat_map(|(node, bricks)| bricks.iter().map(|brick| ((*node, brick.path.as_str()), brick)))
        .collect();
    let planned = |brick: &Brick| found.get(&(brick.node, brick.path.as_str())).copied();
    let all_run = source.bricks.iter().all(|brick| planned(brick).is_some_and(|found| found.runs));
    if let Some(down) = refusals.down.filter(|_| !all_run) {
        return Err(Refusal::staged(down).with_errno(errno::BRICK_DOWN));
    }
    let new = |(index, brick): (usize, &Brick)| snapshot_of(brick, index, &name, planned(brick)?);
    let bricks: Option<Vec<Brick>> = source.bricks.iter().enumerate().map(new).collect();
    // All bricks of a snapshot are restored in the same way.
    let bricks =
        bricks.filter(|all| all.iter().all(|it| it.is_read_only() == all[0].is_read_only()));
    let unfit = || Refusal::staged(&refusals.unfit).with_errno(errno::NOT_THIN);
    Ok(NewBricks { id, bricks: bricks.ok_or_else(unfit)? })
}

/// `None`: it lies on nothing that a snapshot can be taken of.
fn snapshot_of(brick: &Brick, index: usize, name: &str, planned: &PlannedBrick) -> Option<Brick> {
    let mut mount = planned.brick_mount()?;
    // A snapshot is not always mounted; what it was taken of is. On ZFS stock finds a snapshot by its very dataset.
    let source = brick.mount.as_ref().filter(|it| !it.origin.is_empty() && !mount.is_read_only());
    if let Some(source) = source {
        mount.origin.clone_from(&source.origin);
    }
    let inside = planned.mount_dir.trim_end_matches('/');
    let path = match mount.is_zfs() {
        true => format!("{}{inside}", mount.device),
        false => format!("{}{inside}", Dirs::snapshot_mount(name, index + 1)),
    };
    Some(Brick {
        id: brick.id.clone(),
        mount_dir: planned.mount_dir.clone(),
        fsid: fsid_of(&mount),
        mount: Some(mount),
        ..Brick::new(brick.node, brick.host.clone(), path)
    })
}

/// Bricks share space where they share a device.
pub(super) fn fsid_of(mount: &BrickMount) -> u64 {
    xxh64(mount.device.as_bytes(), 0)
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Writers {
    /// So that all bricks show the same moment.
    Wait,
    /// There are none.
    None,
}

/// Takes them on all nodes. What a failure leaves is removed.
pub(super) async fn take(
    cx: &PlanContext<'_>,
    source: &Volume,
    new: &NewBricks,
    writers: Writers,
) -> Result<(), Refusal> {
    let (id, volume) = (new.id, source.name.to_string());
    let (maker, bricks) = (Some(cx.view.me), new.bricks.clone());
    let made = UnownedBricks { maker, ..UnownedBricks::new(id, bricks) };
    let claimed = cx.ask_here(ClaimBricks { id, record: records::encode(&made) }).await;
    claimed.map_err(|error| Refusal::staged(error.text()))?;
    let nodes = holders(cx.view, source);
    let take = TakeSnapshot { id, volume: volume.clone() };
    if writers == Writers::None {
        return all_done(cx.view, cx.ask_all(nodes, take).await, COMMIT).map(drop);
    }
    let hold = |on| HoldWrites { volume: volume.clone(), snapshot: id, on };
    let held = all_done(cx.view, cx.ask_all(nodes.clone(), hold(true)).await, COMMIT);
    let taken = match held {
        Ok(_) => all_done(cx.view, cx.ask_all(nodes.clone(), take).await, COMMIT).map(drop),
        Err(refusal) => Err(refusal),
    };
    let let_go = all_done(cx.view, cx.ask_all(nodes, hold(false)).await, COMMIT);
    taken.and(let_go.map(drop))
}
