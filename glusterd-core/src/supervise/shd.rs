//! The self-heal daemon: one process per node that serves every started replicate and disperse volume.
//!
//! Pure. The first volume launches it, further ones are attached; the process ends with its last.
//!
//! Facts: xlators/mgmt/glusterd/src/glusterd-shd-svc.c:265-785, glusterd-svc-helper.c:473-1060,
//! glusterd-utils.c:8898-8912 (v10.3).

use super::launch::{GLUSTERFS, LaunchContext};
use super::record::State;
use super::service::{SELF_HEAL, Stamp, stamp};
use crate::host::Command;
use crate::model::{NodeId, Volume, VolumeName, server_port};
use crate::store::View;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// A process that crashes at the same file each time would fill the disk with core files.
const RESTARTS_MAX: usize = 3;
const RESTARTS_TIME: Duration = Duration::from_secs(3600);

/// Every node heals for every such volume, with or without bricks of it. The volume options that
/// switch healing off work inside the process. A volume that it cannot load would end it for all.
pub fn is_served(volume: &Volume) -> bool {
    volume.is_started() && (SELF_HEAL.needs)(volume) && !volume.layout.has_too_many_fragments()
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShdRecord {
    pub state: State,
    /// Attached volumes and the shape of the volfile each was attached with.
    pub served: BTreeMap<VolumeName, u64>,
    pub stamp: Stamp,
}

impl ShdRecord {
    /// Whether it is dead because its launch has failed. One that ran has had a volume.
    pub fn has_not_started(&self) -> bool {
        self.state == State::Dead && self.served.is_empty()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShdMove {
    /// Ends the process of a former daemon; the first thing a new daemon does.
    EndOld,
    /// Starts the process for this volume.
    Launch(VolumeName),
    Attach(VolumeName),
    Detach(VolumeName),
    /// Ends the process; nobody needs it any more.
    Stop,
}

/// `topologies`: the volfile shapes of all volumes to be served, in name order.
pub fn decide(
    topologies: &BTreeMap<VolumeName, u64>,
    stamp: &Stamp,
    record: Option<&ShdRecord>,
) -> Vec<ShdMove> {
    let mut moves = Vec::new();
    match record.map(|record| (record, &record.state)) {
        None => moves.push(ShdMove::EndOld),
        Some((record, State::Running(_))) => return changes(topologies, record),
        Some((record, State::Dead)) if record.stamp == *stamp => return moves,
        Some(_) => {}
    }
    let mut names = topologies.keys().cloned();
    moves.extend(names.next().map(ShdMove::Launch));
    moves.extend(names.map(ShdMove::Attach));
    moves
}

/// For a process that runs.
fn changes(topologies: &BTreeMap<VolumeName, u64>, record: &ShdRecord) -> Vec<ShdMove> {
    if topologies.is_empty() {
        return vec![ShdMove::Stop];
    }
    let current = |name: &VolumeName, topology: &u64| topologies.get(name) == Some(topology);
    let stale = record.served.iter().filter(|(name, topology)| !current(name, topology));
    let detach = stale.map(|(name, _)| name.clone());
    let missing =
        topologies.iter().filter(|(name, topology)| record.served.get(*name) != Some(*topology));
    let attach = missing.map(|(name, _)| name.clone());
    // Attach first where that keeps the process from losing its last volume, unless it is the same
    // volume in a new shape: the process knows it by name.
    let (renewed, added): (Vec<_>, Vec<_>) =
        attach.partition(|name| record.served.contains_key(name));
    let detach: Vec<VolumeName> = detach.collect();
    if detach.len() == record.served.len() && added.is_empty() {
        // A process without a volume is no use; its successor starts with the new shape.
        let launch = renewed.split_first().map(|(first, rest)| {
            let rest = rest.iter().cloned().map(ShdMove::Attach);
            std::iter::once(ShdMove::Launch(first.clone())).chain(rest)
        });
        return std::iter::once(ShdMove::Stop).chain(launch.into_iter().flatten()).collect();
    }
    let added = added.into_iter().map(ShdMove::Attach);
    let detach = detach.into_iter().map(ShdMove::Detach);
    added.chain(detach).chain(renewed.into_iter().map(ShdMove::Attach)).collect()
}

/// When the process was started again after a crash.
#[derive(Debug, Default)]
pub struct ShdRestarts(Vec<Instant>);

impl ShdRestarts {
    /// Counts a further one, unless there were three in the last hour.
    pub fn admit(&mut self, now: Instant) -> bool {
        self.0.retain(|at| now - *at < RESTARTS_TIME);
        let is_admitted = self.0.len() < RESTARTS_MAX;
        self.0.extend(is_admitted.then_some(now));
        is_admitted
    }
}

pub fn served_stamp(view: &View) -> Stamp {
    stamp(view.volumes.values().map(AsRef::as_ref).filter(|volume| is_served(volume)))
}

pub fn command(cx: LaunchContext<'_>, volume: &VolumeName) -> Command {
    let LaunchContext { dirs, view, .. } = cx;
    cx.program(GLUSTERFS, "valgrind-glustershd.log")
        .args(["-s", cx.server(), "--volfile-id", &format!("shd/{volume}")])
        .args(server_port())
        .args(["-p", &dirs.shd_pid_file(volume), "-l", &dirs.shd_log()])
        .args(["-S", &dirs.shd_socket(volume, view.me)])
        .args(cx.global_threading())
        .args(cx.localtime())
        .args(cx.log_level())
        .args(cx.io_engine())
        .xlator_options([node_option(view.me)])
        .args(["--process-name", "glustershd", "--client-pid=-6"])
}

/// The argument that tells the process which node it heals for.
pub fn node_option(me: NodeId) -> String {
    format!("*replicate*.node-uuid={me}")
}

#[cfg(test)]
#[path = "shd_tests.rs"]
mod tests;
