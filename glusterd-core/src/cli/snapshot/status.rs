//! `snapshot status`: names first, then each snapshot's bricks.
//!
//! Facts: glusterd-snapshot.c:7350-7900 (v10.3); keys as recorded.

use super::{find, named_volume};
use crate::cli::common::{PoolStatus, holders};
use crate::model::{Brick, Refusal, VolumeSnapshot, errno};
use crate::ops::{BrickSpace, Commit, GetSnapshotSpace, Operation, PlanContext};
use crate::rpc::Dict;
use async_trait::async_trait;

/// SNAP, type 7.
pub struct SnapshotStatus {
    pub name: Option<String>,
    pub volume: Option<String>,
}

/// The CLI ends the line with what comes, and wants the end of line with it.
fn put_space(reply: &mut Dict, key: impl Fn(&str) -> String, space: &BrickSpace) {
    reply.set_str(key("vgname"), &space.group);
    if let Some(used) = &space.used {
        reply.set_str(key("data"), used);
    }
    if let Some(size) = &space.size {
        reply.set_str(key("lvsize"), format!("{size}\n"));
    }
}

async fn describe(
    cx: &PlanContext<'_>,
    snapshot: &VolumeSnapshot,
    reply: &mut Dict,
) -> Result<(), Refusal> {
    let volume = &snapshot.volume;
    let (name, nodes) = (volume.name.as_str(), holders(cx.view, volume));
    let status = PoolStatus::ask(cx, nodes.clone(), name, false).await?;
    let spaces = match snapshot.is_active() {
        true => cx.ask_all(nodes, GetSnapshotSpace { volume: name.to_owned() }).await,
        false => vec![],
    };
    let space = |brick: &Brick| {
        let (_, spaces) = spaces.iter().find(|(node, _)| *node == brick.node)?;
        spaces.as_ref().ok()?.iter().find(|space| space.path == brick.path)
    };
    for (number, brick) in volume.bricks.iter().enumerate() {
        // Of a node that is away there is nothing to say.
        let Some(node) = status.node(brick.node) else { continue };
        let key = |field: &str| format!("status.snap0.vol0.brick{number}.{field}");
        let row = node.brick(brick).filter(|row| row.online);
        reply.set_str(key("path"), brick.spec().to_string());
        reply.set_str(key("status"), if row.is_some() { "Yes" } else { "No" });
        if let Some(pid) = row.and_then(|row| row.pid) {
            reply.set_int(key("pid"), pid);
        }
        match space(brick) {
            Some(space) => put_space(reply, key, space),
            None if !snapshot.is_active() => {
                reply.set_str(key("vgname"), "N/A (Deactivated Snapshot)");
            }
            None => {}
        }
    }
    reply.set_int("status.snap0.vol0.brickcount", volume.bricks.len() as u64);
    reply.set_str("status.snap0.snapname", snapshot.name.as_str());
    reply.set_str("status.snap0.uuid", snapshot.id.to_string());
    reply.set_int("status.snap0.volcount", 1u32);
    reply.set_int("status.snapcount", 1u32);
    Ok(())
}

#[async_trait]
impl Operation for SnapshotStatus {
    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        if let Some(name) = &self.name {
            describe(cx, find(cx.view, name, "")?, reply).await?;
            return Ok(None);
        }
        named_volume(cx.view, self.volume.as_deref(), ("", errno::NO_VOLUME))?;
        let snapshots = cx.view.snapshots_of(self.volume.as_deref());
        for (number, snapshot) in snapshots.iter().enumerate() {
            reply.set_str(format!("status.snap{number}.snapname"), snapshot.name.as_str());
        }
        reply.set_int("status.snapcount", snapshots.len() as u64);
        Ok(None)
    }
}
