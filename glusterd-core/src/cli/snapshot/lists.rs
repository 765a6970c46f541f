//! `snapshot list` and `info`, and the names that `delete all` and `delete volume` go through one by one.
//!
//! Facts: glusterd-snapshot.c:4200-4470, 6050-6120 (v10.3); keys as recorded.

use super::config::SnapshotLimits;
use super::{find, named_volume};
use crate::model::{Refusal, VolumeSnapshot, errno};
use crate::ops::{Commit, Operation, PlanContext};
use crate::rpc::Dict;
use crate::store::View;
use async_trait::async_trait;
use chrono::DateTime;
use std::collections::BTreeMap;
use std::sync::Arc;

/// SNAP, type 6, and type 2 without a name.
pub struct ListSnapshots {
    pub volume: Option<String>,
}

#[async_trait]
impl Operation for ListSnapshots {
    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        named_volume(cx.view, self.volume.as_deref(), ("", errno::NO_VOLUME))?;
        let snapshots = cx.view.snapshots_of(self.volume.as_deref());
        for (number, snapshot) in (1..).zip(&snapshots) {
            reply.set_str(format!("snapname{number}"), snapshot.name.as_str());
        }
        reply.set_int("snapcount", snapshots.len() as u64);
        Ok(None)
    }
}

/// SNAP, type 10.
pub struct SnapshotInfo {
    pub name: Option<String>,
    pub volume: Option<String>,
}

/// How many more can be taken of a volume that has `taken` snapshots.
fn available(view: &View, volume: &str, taken: u64) -> u64 {
    let Some(volume) = view.volume(volume) else { return 0 };
    SnapshotLimits::of(view, volume).hard.saturating_sub(taken)
}

/// When the snapshot was taken, as stock shows it.
pub fn taken_at(snapshot: &VolumeSnapshot) -> String {
    let at = i64::try_from(snapshot.created_ms).ok().and_then(DateTime::from_timestamp_millis);
    at.unwrap_or_default().format("%Y-%m-%d %H:%M:%S +0000").to_string()
}

/// `number` counts from 1. `with_origin`: the list is not of one volume. `taken`: how many snapshots its volume has.
fn describe(
    view: &View,
    snapshot: &VolumeSnapshot,
    number: usize,
    with_origin: bool,
    taken: u64,
    reply: &mut Dict,
) {
    let key = |field: &str| format!("snap{number}.{field}");
    reply.set_str(key("snapname"), snapshot.name.as_str());
    reply.set_str(key("snap-id"), snapshot.id.to_string());
    reply.set_str(key("snap-time"), taken_at(snapshot));
    if let Some(description) = &snapshot.description {
        reply.set_str(key("snap-desc"), description);
    }
    reply.set_str(key("snap-status"), "In-use");
    reply.set_int(key("vol-count"), 1u32);
    let parent = snapshot.parent().as_str();
    let state = if snapshot.is_active() { "Started" } else { "Stopped" };
    reply.set_str(key("vol1.volname"), snapshot.volume.name.as_str());
    reply.set_str(key("vol1.vol-id"), snapshot.volume.id.to_string());
    reply.set_str(key("vol1.vol-status"), state);
    reply.set_int(key("vol1.snapcount"), taken);
    reply.set_int(key("vol1.snaps-available"), available(view, parent, taken));
    if with_origin {
        reply.set_str(key("vol1.origin-volname"), parent);
    }
}

#[async_trait]
impl Operation for SnapshotInfo {
    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let (view, volume) = (cx.view, self.volume.as_deref());
        named_volume(view, volume, ("", errno::INTERNAL))?;
        let snapshots: Vec<&Arc<VolumeSnapshot>> = match &self.name {
            Some(name) => {
                vec![find(view, name, "").map_err(|no| no.with_errno(errno::INTERNAL))?]
            }
            None => view.snapshots_of(volume),
        };
        let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
        for snapshot in view.snapshots.values() {
            *counts.entry(snapshot.parent().as_str()).or_default() += 1;
        }
        let taken = |volume: &str| counts.get(volume).copied().unwrap_or(0);
        for (number, snapshot) in (1..).zip(&snapshots) {
            let taken = taken(snapshot.parent().as_str());
            describe(view, snapshot, number, volume.is_none(), taken, reply);
        }
        if let Some(volume) = volume {
            reply.set_str("origin-volname", volume);
            reply.set_int("snaps-available", available(view, volume, taken(volume)));
        }
        reply.set_int("snapcount", snapshots.len() as u64);
        reply.set_int("snap-driven", u32::from(volume.is_none()));
        Ok(None)
    }
}
