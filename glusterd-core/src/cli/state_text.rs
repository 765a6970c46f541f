//! The text of `get-state`: sections, keys and units as tools parse them.
//!
//! Pure: the view and what this node's processes report in, text out.
//! Facts: glusterd-handler.c:5020-5810, glusterd-utils.c:13800-13965 (v10.3), and stock's files.

use super::replication::StatusRow;
use super::snapshot::taken_at;
use super::stats::is_profiled;
use crate::model::{Counts, DefragStatus, Kind, Peer, Transport, Volume, VolumeName};
use crate::ops::{BrickStatus, NodeStatus, RebalanceState};
use crate::options::all_of_volume;
use crate::rpc::Dict;
use crate::store::View;
use crate::supervise::{BITD, BrickWorker, QUOTAD, SCRUB, SELF_HEAL, SNAPD};
use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};
use uuid::Uuid;

/// What this node's processes report.
#[derive(Debug, Default)]
pub struct ProcessReports {
    pub status: BTreeMap<VolumeName, NodeStatus>,
    /// Of running bricks, by volume and path; only with `detail`.
    pub clients: BTreeMap<(VolumeName, String), Dict>,
    /// Of volumes that are replicated to other sites.
    pub workers: BTreeMap<VolumeName, Vec<BrickWorker>>,
    /// Of volumes whose files are being moved.
    pub moving: BTreeMap<VolumeName, RebalanceState>,
}

/// `get-state`, with the bricks' clients as far as they are known.
pub fn state(view: &View, base_port: u16, reports: &ProcessReports) -> String {
    let mut text = format!("[Global]\nMYUUID: {}\nop-version: {}\n", view.me, view.op_version());
    text += "\n[Global options]\n";
    for (key, value) in view.global.options.iter() {
        text += &format!("{key}: {value}\n");
    }
    text += "\n[Peers]\n";
    for (i, peer) in view.others().enumerate() {
        text += &self::peer(i + 1, peer, view);
    }
    text += "\n[Volumes]\n";
    for (i, volume) in view.volumes.values().enumerate() {
        text += &self::volume(view, i + 1, volume, reports);
    }
    text += "\n[Services]\n";
    text += &services(view, reports);
    text += &format!("\n[Misc]\nBase port: {}\n", base_port);
    text
}

/// `get-state volumeoptions`: every option with its effective value, the last one first.
pub fn options(view: &View) -> String {
    let mut text = "[Volume Options]\n".to_owned();
    for (i, volume) in view.volumes.values().enumerate() {
        let (n, values) = (i + 1, all_of_volume(view.options(), volume, &view.global).pairs);
        text += &format!("Volume{n}.name: {}\n", volume.name);
        text += &format!("Volume{n}.options.count: {}\n", values.len());
        for (j, (key, value)) in values.iter().enumerate().rev() {
            let value = value.as_deref().unwrap_or("(null)");
            text += &format!("Volume{n}.options.value{}: {value}\n", j + 1);
            text += &format!("Volume{n}.options.key{}: {key}\n", j + 1);
        }
    }
    text
}

fn peer(n: usize, peer: &Peer, view: &View) -> String {
    let connected = if view.alive.contains(&peer.id) { "Connected" } else { "Disconnected" };
    let first = peer.hostnames.first().map_or("", String::as_str);
    let others: Vec<&str> =
        peer.hostnames.iter().map(String::as_str).filter(|name| *name != first).collect();
    format!(
        "Peer{n}.primary_hostname: {first}\nPeer{n}.uuid: {}\nPeer{n}.state: {}\n\
         Peer{n}.connected: {connected}\nPeer{n}.othernames: {}\n",
        peer.id,
        peer.state.text(),
        others.join(",")
    )
}

fn volume(view: &View, n: usize, volume: &Volume, reports: &ProcessReports) -> String {
    let none = NodeStatus::default();
    let status = reports.status.get(&volume.name).unwrap_or(&none);
    let mut text = String::new();
    let mut put = |key: &str, value: &dyn Display| {
        writeln!(text, "Volume{n}.{key}: {value}").expect("a String takes any text");
    };
    put("name", &volume.name);
    put("id", &volume.id);
    put("type", &type_text(volume));
    put("transport_type", &transport_text(volume.transport));
    put("status", &volume.status.text());
    put("profile_enabled", &u8::from(is_profiled(volume)));
    put("brickcount", &volume.bricks.len());
    for (i, brick) in volume.bricks.iter().enumerate() {
        let mut put = |key: &str, value: &dyn Display| {
            put(&format!("Brick{}.{key}", i + 1), value);
        };
        put("path", &format_args!("{}:{}", brick.host, brick.path));
        put("hostname", &brick.host);
        if volume.layout.is_arbiter(i) {
            put("is_arbiter", &1);
        }
        if brick.node != view.me {
            continue;
        }
        let none = BrickStatus::default();
        brick_rows(status.brick(brick).unwrap_or(&none), &mut put);
        if let Some(dict) = reports.clients.get(&(volume.name.clone(), brick.path.clone())) {
            client_rows(dict, &mut put);
        }
    }
    snapshots(view, volume, &mut put);
    counts(view, volume, &mut put);
    let shd = volume.layout.kind != Kind::Distribute && volume.start_epoch > 0;
    put("snapd_svc.online_status", &online_text(status.runs(&SNAPD)));
    put("snapd_svc.inited", &truth(volume.start_epoch > 0));
    rebalance(view, volume, reports.moving.get(&volume.name), &mut put);
    put("shd_svc.online_status", &online_text(status.runs(&SELF_HEAL)));
    put("shd_svc.inited", &truth(shd));
    sessions(view, volume, reports.workers.get(&volume.name), &mut put);
    for (key, value) in volume.options.iter() {
        put(&format!("options.{key}"), &value);
    }
    text.push('\n');
    text
}

type Put<'a> = dyn FnMut(&str, &dyn Display) + 'a;

fn brick_rows(row: &BrickStatus, put: &mut Put<'_>) {
    put("port", &row.port);
    put("rdma_port", &0);
    put("port_registered", &u8::from(row.online));
    let status = match (row.online, row.port) {
        (true, _) => "Started",
        (false, 0) => "Stopped",
        (false, _) => "Starting",
    };
    put("status", &status);
    let (free, total) = row.detail.as_ref().map_or((0, 0), |detail| (detail.free, detail.total));
    put("spacefree", &format_args!("{free}Bytes"));
    put("spacetotal", &format_args!("{total}Bytes"));
}

/// Clients count from 0 in the brick's answer and from 1 here.
fn client_rows(dict: &Dict, put: &mut Put<'_>) {
    let count: usize = dict.int("clientcount").unwrap_or(0);
    put("client_count", &count);
    for i in 0..count {
        let Some(hostname) = dict.str(&format!("client{i}.hostname")) else { return };
        put(&format!("Client{}.hostname", i + 1), &hostname);
        for key in ["bytesread", "byteswrite", "opversion"] {
            let Some(value) = dict.int::<u64>(&format!("client{i}.{key}")) else { return };
            put(&format!("Client{}.{key}", i + 1), &value);
        }
    }
}

fn snapshots(view: &View, volume: &Volume, put: &mut Put<'_>) {
    for (n, snapshot) in (1..).zip(view.snapshots_of(Some(volume.name.as_str()))) {
        let mut put = |key: &str, value: &dyn Display| put(&format!("snapshot{n}.{key}"), value);
        put("name", &snapshot.name);
        put("id", &snapshot.id);
        put("time", &taken_at(snapshot));
        if let Some(description) = &snapshot.description {
            put("description", description);
        }
        // Stock's other states are those of unfinished commands.
        put("status", &"in_use");
    }
}

/// Source: glusterd-server-quorum.c:306-330 (v10.3).
fn quorum_text(view: &View, volume: &Volume) -> &'static str {
    let is_under = view.under_server_quorum().any(|under| under.name == volume.name);
    match volume.is_started() && is_under {
        false => "not_applicable",
        true if view.blocked().contains(&volume.name) => "does_not_meet",
        true => "meets",
    }
}

fn counts(view: &View, volume: &Volume, put: &mut Put<'_>) {
    let layout = &volume.layout;
    put("snap_count", &view.snapshots_of(Some(volume.name.as_str())).len());
    put("stripe_count", &1);
    put("replica_count", &layout.replica);
    put("subvol_count", &layout.subvolumes(volume.bricks.len()));
    put("arbiter_count", &layout.arbiter);
    put("disperse_count", &layout.disperse);
    put("redundancy_count", &layout.redundancy);
    put("quorum_status", &quorum_text(view, volume));
}

/// `now`: what the process says that is at work.
fn rebalance(view: &View, volume: &Volume, now: Option<&RebalanceState>, put: &mut Put<'_>) {
    let id = volume.task.as_ref().filter(|task| !task.over).map_or(Uuid::nil(), |task| task.id);
    let here = volume.task.as_ref().and_then(|task| view.progress.get(&(task.id, view.me)));
    let ended = here.map_or_else(Counts::default, |here| here.counts);
    let counts = now.map_or(ended, |now| now.counts);
    put("rebalance.id", &id);
    put("rebalance.status", &rebalance_text(volume));
    put("rebalance.failures", &counts.failures);
    put("rebalance.skipped", &counts.skipped);
    put("rebalance.lookedup", &counts.scanned);
    put("rebalance.files", &counts.files);
    put("rebalance.data", &human(counts.bytes));
    put("time_left", &now.map_or(0, |now| now.seconds_left));
}

/// A pair is a brick of this node and the volume that it is replicated to.
fn sessions(view: &View, volume: &Volume, workers: Option<&Vec<BrickWorker>>, put: &mut Put<'_>) {
    let pairs = volume.sessions.iter().flat_map(|session| {
        volume.local_bricks(view.me).map(move |(_, brick)| {
            let is_its =
                |one: &&BrickWorker| one.session == session.number && one.brick == brick.path;
            let worker = workers.and_then(|workers| workers.iter().find(is_its));
            StatusRow::new(volume, session, brick, worker, &session.secondary.url())
        })
    });
    let pairs: Vec<StatusRow> = pairs.collect();
    put("gsync_count", &pairs.len());
    for (i, row) in pairs.iter().enumerate() {
        let [entry, data, meta, failures] = &row.counts;
        let values = [
            ("session_secondary", &row.session),
            ("primary_node", &row.node),
            ("primary_volume", &row.primary),
            ("primary_brick", &row.brick),
            ("secondary_user", &row.secondary_user),
            ("secondary", &row.secondary),
            ("secondary_node", &row.secondary_node),
            ("status", &row.status),
            ("crawl_status", &row.crawl_status),
            ("last_synced", &row.last_synced.local),
            ("entry", entry),
            ("data", data),
            ("meta", meta),
            ("failures", failures),
            ("checkpoint_time", &row.checkpoint_time.local),
            ("checkpoint_completed", &row.checkpoint_completed),
            ("checkpoint_completion_time", &row.checkpoint_completion_time.local),
        ];
        for (key, value) in values {
            put(&format!("pair{}.{key}", i + 1), value);
        }
    }
}

/// Source: libglusterfs/src/common-utils.c `gf_uint64_2human_readable` (v10.3).
fn human(bytes: u64) -> String {
    let units = [(50, "PB"), (40, "TB"), (30, "GB"), (20, "MB"), (10, "KB")];
    match units.into_iter().find(|(shift, _)| bytes >> shift > 0) {
        Some((shift, unit)) => format!("{:.1}{unit}", bytes as f64 / (1u64 << shift) as f64),
        None => format!("{bytes}Bytes"),
    }
}

fn rebalance_text(volume: &Volume) -> &'static str {
    // A removal that was committed leaves a task without an id behind.
    let task = volume.task.as_ref().filter(|task| !task.id.is_nil());
    match task.map_or(DefragStatus::NotStarted, |task| task.status) {
        DefragStatus::NotStarted => "not_started",
        DefragStatus::Started => "started",
        DefragStatus::Stopped => "stopped",
        DefragStatus::Complete => "completed",
        DefragStatus::Failed => "failed",
        DefragStatus::ResetByReplace | DefragStatus::ResetByReset => "reset",
    }
}

/// Stock lists its three pool-wide daemons once it has looked after them, which it first does when
/// a volume is started.
fn services(view: &View, reports: &ProcessReports) -> String {
    if view.volumes.values().all(|volume| volume.start_epoch == 0) {
        return String::new();
    }
    let row = |(i, service)| {
        let online = online_text(reports.status.values().any(|status| status.runs(service)));
        let n = i + 1;
        format!("svc{n}.name: {}\nsvc{n}.online_status: {online}\n\n", service.name)
    };
    [&BITD, &SCRUB, &QUOTAD].into_iter().enumerate().map(row).collect()
}

fn type_text(volume: &Volume) -> &'static str {
    let many = volume.bricks.len() > volume.layout.leaf();
    match (volume.layout.kind, many) {
        (Kind::Distribute, _) => "Distribute",
        (Kind::Replicate, false) => "Replicate",
        (Kind::Disperse, false) => "Disperse",
        (Kind::Replicate, true) => "Distributed-Replicate",
        (Kind::Disperse, true) => "Distributed-Disperse",
    }
}

fn transport_text(transport: Transport) -> &'static str {
    match transport {
        Transport::Tcp => "tcp",
        Transport::Rdma => "rdma",
        Transport::TcpRdma => "tcp_rdma_both",
    }
}

fn online_text(online: bool) -> &'static str {
    if online { "Online" } else { "Offline" }
}

fn truth(yes: bool) -> &'static str {
    if yes { "True" } else { "False" }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::FsDetail;
    use crate::model::{
        Brick, Layout, NodeId, SnapshotName, SnapshotOf, Status, VolumeId, VolumeSnapshot,
    };
    use crate::supervise::sample;
    use std::sync::Arc;

    const ME: NodeId = NodeId(Uuid::from_u128(7));

    fn plain() -> Volume {
        let name = VolumeName::parse("v2").unwrap();
        let bricks = vec![Brick::new(ME, "node1", "/srv/b/d1")];
        let new = Volume::new(name, VolumeId(Uuid::from_u128(5)), Layout::DISTRIBUTE, bricks);
        let mut volume = Volume { status: Status::Started, start_epoch: 1, ..new };
        volume.options.set("nfs.disable", "on");
        volume
    }

    fn reports(detail: bool) -> ProcessReports {
        let path = "/srv/b/d1".to_owned();
        let disk = FsDetail { free: 5, total: 9, ..FsDetail::default() };
        let row = BrickStatus {
            path: path.clone(),
            port: 50000,
            pid: Some(9),
            online: true,
            detail: Some(disk),
        };
        let status = NodeStatus { bricks: vec![row], services: vec![] };
        let mut clients = Dict::new();
        clients.set_int("clientcount", 1u32);
        clients.set_str("client0.hostname", "127.0.0.1:49146");
        for (key, value) in [("bytesread", 5156u64), ("byteswrite", 5820), ("opversion", 100000)] {
            clients.set_int(format!("client0.{key}"), value);
        }
        let name = plain().name;
        let clients = detail.then_some(((name.clone(), path), clients));
        let status = [(name, status)].into();
        let clients = clients.into_iter().collect();
        ProcessReports { status, clients, ..ProcessReports::default() }
    }

    /// As stock's daemon wrote it for such a volume, ids and numbers apart.
    const WANT: &str = "[Global]\nMYUUID: 00000000-0000-0000-0000-000000000007\n\
        op-version: 100000\n\n[Global options]\n\n[Peers]\n\n[Volumes]\nVolume1.name: v2\n\
        Volume1.id: 00000000-0000-0000-0000-000000000005\nVolume1.type: Distribute\n\
        Volume1.transport_type: tcp\nVolume1.status: Started\nVolume1.profile_enabled: 0\n\
        Volume1.brickcount: 1\nVolume1.Brick1.path: node1:/srv/b/d1\n\
        Volume1.Brick1.hostname: node1\nVolume1.Brick1.port: 50000\n\
        Volume1.Brick1.rdma_port: 0\nVolume1.Brick1.port_registered: 1\n\
        Volume1.Brick1.status: Started\nVolume1.Brick1.spacefree: 5Bytes\n\
        Volume1.Brick1.spacetotal: 9Bytes\nVolume1.Brick1.client_count: 1\n\
        Volume1.Brick1.Client1.hostname: 127.0.0.1:49146\n\
        Volume1.Brick1.Client1.bytesread: 5156\nVolume1.Brick1.Client1.byteswrite: 5820\n\
        Volume1.Brick1.Client1.opversion: 100000\nVolume1.snap_count: 0\n\
        Volume1.stripe_count: 1\nVolume1.replica_count: 1\nVolume1.subvol_count: 1\n\
        Volume1.arbiter_count: 0\nVolume1.disperse_count: 0\nVolume1.redundancy_count: 0\n\
        Volume1.quorum_status: not_applicable\nVolume1.snapd_svc.online_status: Offline\n\
        Volume1.snapd_svc.inited: True\n\
        Volume1.rebalance.id: 00000000-0000-0000-0000-000000000000\n\
        Volume1.rebalance.status: not_started\nVolume1.rebalance.failures: 0\n\
        Volume1.rebalance.skipped: 0\nVolume1.rebalance.lookedup: 0\n\
        Volume1.rebalance.files: 0\nVolume1.rebalance.data: 0Bytes\nVolume1.time_left: 0\n\
        Volume1.shd_svc.online_status: Offline\nVolume1.shd_svc.inited: False\n\
        Volume1.gsync_count: 0\nVolume1.options.nfs.disable: on\n\n\n[Services]\n\
        svc1.name: bitd\nsvc1.online_status: Offline\n\nsvc2.name: scrub\n\
        svc2.online_status: Offline\n\nsvc3.name: quotad\nsvc3.online_status: Offline\n\n\n\
        [Misc]\nBase port: 49152\n";

    #[test]
    fn the_text_is_stocks() {
        let mut view = View::alone(ME);
        let volume = plain();
        Arc::make_mut(&mut view.volumes).insert(volume.name.clone(), Arc::new(volume));
        assert_eq!(state(&view, 49152, &reports(true)), WANT);
        let client = |line: &&str| line.contains("lient");
        let plain: Vec<&str> = WANT.lines().filter(|line| !client(line)).collect();
        assert_eq!(state(&view, 49152, &reports(false)).lines().collect::<Vec<_>>(), plain);
        let options = options(&view);
        let mut lines = options.lines();
        assert_eq!(lines.next(), Some("[Volume Options]"));
        assert_eq!(lines.next(), Some("Volume1.name: v2"));
        assert!(lines.next().unwrap().starts_with("Volume1.options.count: "));
        assert_eq!(lines.next_back(), Some("Volume1.options.key1: cluster.lookup-unhashed"));
        assert_eq!(lines.next_back(), Some("Volume1.options.value1: on (DEFAULT)"));
    }

    /// What monitoring looks at.
    #[test]
    fn quorum_snapshots_and_the_time_that_is_left() {
        let mut volume = plain();
        volume.options.set("cluster.server-quorum-type", "server");
        let (v2, stopped) = (volume.name.clone(), Status::Stopped);
        let name = VolumeName::parse("v3").unwrap();
        let off = Volume { name: name.clone(), status: stopped, ..volume.clone() };
        let s = SnapshotName::parse("s").unwrap();
        let of = SnapshotOf { snapshot: s.clone(), parent: v2.clone() };
        let taken = Volume { snapshot: Some(of), ..plain() };
        let snapshot = VolumeSnapshot {
            name: s,
            id: Uuid::from_u128(8),
            description: Some("before".into()),
            created_ms: 1_700_000_000_000,
            tells_parent_id: false,
            volume: Arc::new(taken),
        };
        let mut view = sample::with_other(View::alone(ME));
        view.volumes = Arc::new([(v2.clone(), Arc::new(volume)), (name, Arc::new(off))].into());
        view.snapshots = Arc::new([(snapshot.name.clone(), Arc::new(snapshot))].into());
        let counts = Counts { files: 3, ..Counts::default() };
        let now = RebalanceState { counts, seconds_left: 70, ..RebalanceState::default() };
        let moving = [(v2, now)].into();
        let reports = ProcessReports { moving, ..reports(false) };
        let check = |view: &View, lines: &[&str]| {
            let text = state(view, 49152, &reports);
            for line in lines {
                assert!(text.lines().any(|known| known == *line), "{line} in\n{text}");
            }
        };
        check(
            &view,
            &[
                "Volume1.quorum_status: does_not_meet",
                "Volume2.quorum_status: not_applicable",
                "Volume1.snapshot1.name: s",
                "Volume1.snapshot1.id: 00000000-0000-0000-0000-000000000008",
                "Volume1.snapshot1.time: 2023-11-14 22:13:20 +0000",
                "Volume1.snapshot1.description: before",
                "Volume1.snapshot1.status: in_use",
                "Volume1.snap_count: 1",
                "Volume1.rebalance.files: 3",
                "Volume1.time_left: 70",
                "Volume2.time_left: 0",
            ],
        );
        view.alive.insert(sample::OTHER);
        check(&view, &["Volume1.quorum_status: meets"]);
    }
}
