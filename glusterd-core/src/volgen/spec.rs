//! Which volfiles there are, what they are called, and which one an id asks for.
//!
//! Names and choices only; the graphs are the builders'. Nothing is looked for on disk: what a
//! file's existence decides in stock is decided here from the volume.
//!
//! Facts: glusterd-handshake.c:203-515 (ids), glusterd-volgen.c:5158 (names), 6200 (which are
//! written) (v10.3). Differences from stock: services' files go when nothing needs them any more
//! (docs/differences.md).

use crate::model::{
    Brick, Kind, NodeId, SnapshotName, Status, Transport, Volume, VolumeName, VolumeSnapshot,
    strip_dash_path,
};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A volfile of one volume. Bricks are given by their position in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spec {
    Brick(usize),
    Client { trusted: bool, wire: Wire },
    GfproxyClient,
    Gfproxyd,
    Rebalance,
    Shd,
    Snapd,
    ClientPerBrick(usize),
}

/// What client nodes connect over; a volume with both transports has a set of files for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wire {
    Tcp,
    Rdma,
}

impl Wire {
    pub fn text(self) -> &'static str {
        match self {
            Wire::Tcp => "tcp",
            Wire::Rdma => "rdma",
        }
    }

    /// The one that ids without a transport mean.
    pub fn first_of(transport: Transport) -> Wire {
        Wire::of(transport)[0]
    }

    /// The wires of a volume, the one that ids without a transport mean first.
    pub fn of(transport: Transport) -> &'static [Wire] {
        match transport {
            Transport::Tcp => &[Wire::Tcp],
            Transport::Rdma => &[Wire::Rdma],
            Transport::TcpRdma => &[Wire::Tcp, Wire::Rdma],
        }
    }
}

/// A volfile over all volumes: one such process a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServiceVolfile {
    Quotad,
    Bitd,
    Scrub,
}

impl ServiceVolfile {
    pub const ALL: [ServiceVolfile; 3] =
        [ServiceVolfile::Quotad, ServiceVolfile::Bitd, ServiceVolfile::Scrub];

    pub fn name(self) -> &'static str {
        match self {
            ServiceVolfile::Quotad => "quotad",
            ServiceVolfile::Bitd => "bitd",
            ServiceVolfile::Scrub => "scrub",
        }
    }

    /// Below the working directory.
    pub fn path(self) -> &'static str {
        match self {
            ServiceVolfile::Quotad => "quotad/quotad.vol",
            ServiceVolfile::Bitd => "bitd/bitd-server.vol",
            ServiceVolfile::Scrub => "scrub/scrub-server.vol",
        }
    }

    /// Whether the service works for this volume.
    pub fn serves(self, volume: &Volume) -> bool {
        let key = match self {
            ServiceVolfile::Quotad => "features.quota",
            ServiceVolfile::Bitd | ServiceVolfile::Scrub => "features.bitrot",
        };
        // A volume that quotad cannot load would end it for all.
        let is_loadable = self != ServiceVolfile::Quotad || !volume.layout.has_too_many_fragments();
        volume.is_started() && volume.options.is_on(key) && is_loadable
    }
}

/// Every volfile that the volume should have now.
pub fn specs(volume: &Volume) -> Vec<Spec> {
    let shared = volume.is_shared_storage();
    let bricks = 0..volume.bricks.len();
    let mut all: Vec<Spec> = bricks.clone().map(Spec::Brick).collect();
    for &wire in Wire::of(volume.transport) {
        all.push(Spec::Client { trusted: true, wire });
        if !shared {
            all.push(Spec::Client { trusted: false, wire });
        }
    }
    if volume.snapshot.is_some() {
        // Nobody heals, rebalances or proxies it.
        return all;
    }
    if !shared {
        all.push(Spec::GfproxyClient);
    }
    all.push(Spec::Gfproxyd);
    if volume.bricks.len() > volume.layout.leaf() {
        all.push(Spec::Rebalance);
    }
    if volume.layout.kind != Kind::Distribute {
        all.push(Spec::Shd);
    }
    if volume.options.is_on("features.uss") && volume.status != Status::Created {
        all.push(Spec::Snapd);
    }
    // Quota's crawl needs them both when it is enabled and when it is disabled.
    if volume.quota_version > 0 {
        all.extend(bricks.map(Spec::ClientPerBrick));
    }
    all
}

/// File name inside the volume's directory.
pub fn file_name(volume: &Volume, spec: Spec) -> String {
    let name = &volume.name;
    let brick = |at: usize, infix: &str| match volume.bricks.get(at) {
        Some(Brick { host, path, .. }) => {
            format!("{name}{infix}.{host}.{}.vol", strip_dash_path(path))
        }
        None => String::new(),
    };
    match spec {
        Spec::Brick(at) => brick(at, ""),
        Spec::ClientPerBrick(at) => brick(at, ".client"),
        Spec::Client { trusted, wire } => {
            let prefix = if trusted { "trusted-" } else { "" };
            format!("{prefix}{name}.{}-fuse.vol", wire.text())
        }
        Spec::GfproxyClient => {
            let wire = Wire::first_of(volume.transport).text();
            format!("trusted-{name}.{wire}-gfproxy-fuse.vol")
        }
        Spec::Gfproxyd => format!("{name}.gfproxyd.vol"),
        Spec::Rebalance => format!("{name}-rebalance.vol"),
        Spec::Shd => format!("{name}-shd.vol"),
        Spec::Snapd => format!("{name}-snapd.vol"),
    }
}

/// What an id asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolfileTarget {
    Service(ServiceVolfile),
    /// `bare`: the id is nothing but a volume's name, so the caller's op-versions count.
    Volume {
        volume: Arc<Volume>,
        spec: Spec,
        bare: bool,
    },
}

/// What ids of helper daemons begin with, in the order in which they are looked for.
const PREFIXES: [(&str, Spec); 3] =
    [("gfproxy-client/", Spec::GfproxyClient), ("gfproxyd/", Spec::Gfproxyd), ("shd/", Spec::Shd)];

type Volumes = BTreeMap<VolumeName, Arc<Volume>>;
type Snapshots = BTreeMap<SnapshotName, Arc<VolumeSnapshot>>;

/// Resolves `/snaps/SNAPSHOT/VOLUME`, where the volume may be the one that the snapshot was taken of, and a
/// file of it may follow. Of an inactive snapshot there is only the volfile for clients.
pub fn lookup_in_snapshot(snapshots: &Snapshots, id: &str, trusted: bool) -> Option<VolfileTarget> {
    let mut parts = id.split_once("snaps/")?.1.splitn(3, '/');
    let snapshot = snapshots.get(parts.next()?)?;
    let (name, volume) = (parts.next()?, &snapshot.volume);
    if name != volume.name.as_str() && name != snapshot.parent().as_str() {
        return None;
    }
    let only = BTreeMap::from([(volume.name.clone(), volume.clone())]);
    // As with stock a client may come before the bricks, and waits for them.
    let rest = match parts.next() {
        Some(_) if !snapshot.is_active() => return None,
        rest => rest.unwrap_or(volume.name.as_str()),
    };
    by_rest(&only, rest, trusted)
}

/// Resolves a GETSPEC id; `None` where stock answers ENOENT. `trusted`: the caller sits on this node.
///
/// Prefixes are found anywhere in the id, in this order, as stock does.
pub fn lookup(volumes: &Volumes, id: &str, trusted: bool) -> Option<VolfileTarget> {
    let after = |prefix: &str| {
        id.find(prefix).and_then(|at| id[at..].split_once('/')).map(|(_, argument)| argument)
    };
    let of = |name: &str, spec: Spec| {
        let volume = volumes.get(name)?;
        let known = specs(volume).contains(&spec);
        known.then(|| VolfileTarget::Volume { volume: volume.clone(), spec, bare: false })
    };
    if let Some(name) = after("snapd/") {
        return of(name, Spec::Snapd);
    }
    if let Some(name) = after("gluster/") {
        let service = ServiceVolfile::ALL.into_iter().find(|service| service.name() == name)?;
        let serves = volumes.values().any(|volume| service.serves(volume));
        return serves.then_some(VolfileTarget::Service(service));
    }
    for (prefix, spec) in PREFIXES {
        if let Some(name) = after(prefix) {
            return of(name, spec);
        }
    }
    if id.contains("/snaps/") {
        return None;
    }
    if let Some(name) = after("rebalance/") {
        return of(name, Spec::Rebalance);
    }
    if let Some(file) = after("client_per_brick/") {
        let volume = volumes.get(file.split('.').next()?)?;
        return by_file(volume, file, false);
    }
    by_rest(volumes, id.strip_prefix('/').unwrap_or(id), trusted)
}

/// The volfile of a brick that runs since its node had another name, which is in the id yet. Of the bricks that the
/// node has now, the path tells which one it is.
pub fn lookup_of_former_name(
    volume: &Arc<Volume>,
    id: &str,
    node: NodeId,
) -> Option<VolfileTarget> {
    let rest = id.rsplit('/').next()?.strip_prefix(volume.name.as_str())?.strip_prefix('.')?;
    let is_meant = |(_, brick): &(usize, &Brick)| {
        let host = rest.strip_suffix(&strip_dash_path(&brick.path));
        host.and_then(|host| host.strip_suffix('.')).is_some_and(|host| !host.is_empty())
    };
    // Names have dots in them, and so may paths: the longer path leaves less to a name.
    let meant = volume.local_bricks(node).filter(is_meant);
    let (at, _) = meant.max_by_key(|(_, brick)| brick.path.len())?;
    Some(VolfileTarget::Volume { volume: volume.clone(), spec: Spec::Brick(at), bare: false })
}

/// Bricks and mounts: a file's name without `.vol`, or a volume's name.
fn by_rest(volumes: &Volumes, rest: &str, trusted: bool) -> Option<VolfileTarget> {
    let whole = volumes.get(rest);
    let volume = whole.or_else(|| volumes.get(rest.split('.').next()?))?;
    if let Some(found) = by_file(volume, &format!("{rest}.vol"), whole.is_some()) {
        return Some(found);
    }
    let prefix = if trusted { "trusted-" } else { "" };
    let wire = Wire::first_of(volume.transport).text();
    let suffix = if rest.contains('.') { String::new() } else { format!(".{wire}") };
    by_file(volume, &format!("{prefix}{rest}{suffix}-fuse.vol"), whole.is_some())
}

fn by_file(volume: &Arc<Volume>, file: &str, bare: bool) -> Option<VolfileTarget> {
    let spec = specs(volume).into_iter().find(|&spec| file_name(volume, spec) == file)?;
    Some(VolfileTarget::Volume { volume: volume.clone(), spec, bare })
}
