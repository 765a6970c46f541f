//! Daemons beside the bricks, one row each: everything that commands, dumps and processes need of them.
//!
//! Pure. The self-heal daemon serves many volumes in one process, which `shd` decides on. A new daemon is a
//! row here.
//!
//! Facts: xlators/mgmt/glusterd/src/glusterd-svc-mgmt.c:145-250, glusterd-{quotad,bitd,scrub,snapd,
//! gfproxyd}-svc.c (v10.3).

use super::launch::{GLUSTERFS, GLUSTERFSD, LaunchContext};
use super::record::State;
use crate::host::{Command, Dirs};
use crate::model::{Kind, NodeId, Volume, VolumeId, server_port};
use crate::store::View;
use xxhash_rust::xxh64::xxh64;

/// Name of the daemon and of its volume, empty for one that serves all.
pub type ServiceKey = (&'static str, String);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServiceScope {
    /// One process on the node for all volumes that need it; a new daemon replaces it.
    Node,
    /// One process per volume, with a port; a new daemon adopts it.
    Volume,
    /// One process on the node to which volumes are attached (`shd`).
    Attached,
}

#[derive(Debug)]
pub struct ServiceKind {
    pub name: &'static str,
    /// Its row in `volume status`; empty where it has none.
    pub title: &'static str,
    /// Of `volume status V NAME`; cli1-xdr.x `gf_cli_status_type`.
    pub status_flag: u32,
    /// Whether `volume status` has a row for it.
    pub is_listed: fn(&Volume) -> bool,
    /// What `volume status V NAME` says of a volume that has none.
    pub missing: fn(&Volume) -> String,
    pub scope: ServiceScope,
    /// Whether a started volume needs it.
    pub needs: fn(&Volume) -> bool,
    /// Whether it works on bricks of its own node alone, and has nothing to do on one without any.
    pub is_for_local_bricks: bool,
    /// Whether clients' writes wait for it, so that it is started again when it has died.
    pub holds_up_writes: bool,
    /// Node scope: below the working directory. Volume scope: after the volume's name.
    pub volfile: &'static str,
    pub pid_file: &'static str,
    /// Last words of the command line.
    pub tail: &'static [&'static str],
}

pub static SNAPD: ServiceKind = ServiceKind {
    name: "snapd",
    title: "Snapshot Daemon",
    status_flag: 0x4000,
    is_listed: has_snapshot_access,
    missing: |volume| format!("Volume {} does not have uss enabled", volume.name),
    scope: ServiceScope::Volume,
    needs: has_snapshot_access,
    is_for_local_bricks: false,
    holds_up_writes: false,
    volfile: "-snapd.vol",
    pid_file: "-snapd.pid",
    tail: &["--no-mem-accounting"],
};

pub static SELF_HEAL: ServiceKind = ServiceKind {
    name: "glustershd",
    title: "Self-heal Daemon",
    status_flag: 0x1000,
    is_listed: self_heal_enabled,
    missing: |volume| match volume.layout.kind {
        Kind::Distribute => format!("Volume {} is not Self-heal compatible", volume.name),
        _ => format!("Self-heal Daemon is disabled for volume {}", volume.name),
    },
    scope: ServiceScope::Attached,
    needs: |volume| volume.layout.kind != Kind::Distribute,
    is_for_local_bricks: false,
    holds_up_writes: false,
    volfile: "",
    pid_file: "",
    tail: &[],
};

pub static QUOTAD: ServiceKind = ServiceKind {
    name: "quotad",
    title: "Quota Daemon",
    status_flag: 0x2000,
    is_listed: has_quota,
    missing: |volume| format!("Volume {} does not have quota enabled", volume.name),
    scope: ServiceScope::Node,
    needs: has_quota,
    is_for_local_bricks: false,
    holds_up_writes: true,
    volfile: "quotad/quotad.vol",
    pid_file: "quotad.pid",
    tail: &["--process-name", "quotad"],
};

pub static BITD: ServiceKind = ServiceKind {
    name: "bitd",
    title: "Bitrot Daemon",
    status_flag: 0x8000,
    is_listed: has_bitrot,
    missing: |volume| format!("Volume {} does not have bitrot enabled", volume.name),
    scope: ServiceScope::Node,
    needs: has_bitrot,
    is_for_local_bricks: true,
    holds_up_writes: false,
    volfile: "bitd/bitd-server.vol",
    pid_file: "bitd.pid",
    tail: &["--global-timer-wheel", "--process-name", "bitd"],
};

pub static SCRUB: ServiceKind = ServiceKind {
    name: "scrub",
    title: "Scrubber Daemon",
    status_flag: 0x10000,
    is_listed: has_bitrot,
    missing: |volume| {
        format!(
            "Volume {} does not have bitrot enabled. Scrubber will be enabled automatically if bitrot \
             is enabled",
            volume.name
        )
    },
    scope: ServiceScope::Node,
    needs: has_bitrot,
    is_for_local_bricks: true,
    holds_up_writes: false,
    volfile: "scrub/scrub-server.vol",
    pid_file: "scrub.pid",
    tail: &["--global-timer-wheel", "--process-name", "scrub"],
};

pub(super) static GFPROXYD: ServiceKind = ServiceKind {
    name: "gfproxyd",
    title: "",
    status_flag: 0,
    is_listed: |_| false,
    missing: |_| String::new(),
    scope: ServiceScope::Volume,
    needs: |volume| volume.options.flag("config.gfproxyd") == Some(true),
    is_for_local_bricks: false,
    holds_up_writes: true,
    volfile: ".gfproxyd.vol",
    pid_file: ".gfproxyd.pid",
    tail: &[],
};

/// In the order in which `volume status` lists them.
pub static SERVICES: [&ServiceKind; 6] = [&SNAPD, &SELF_HEAL, &QUOTAD, &BITD, &SCRUB, &GFPROXYD];

fn has_snapshot_access(volume: &Volume) -> bool {
    volume.options.flag("features.uss") == Some(true)
}

fn has_quota(volume: &Volume) -> bool {
    volume.options.flag("features.quota") == Some(true)
}

pub(super) fn has_bitrot(volume: &Volume) -> bool {
    volume.options.flag("features.bitrot") == Some(true)
}

/// Whether the self-heal daemon heals the volume while it is started.
pub fn self_heal_enabled(volume: &Volume) -> bool {
    let option = match volume.layout.kind {
        Kind::Distribute => return false,
        Kind::Replicate => "cluster.self-heal-daemon",
        Kind::Disperse => "cluster.disperse-self-heal-daemon",
    };
    volume.options.flag(option) != Some(false)
}

/// Daemons beside the bricks that a volume needs, on every node.
pub fn daemons_of(volume: &Volume) -> impl Iterator<Item = &'static ServiceKind> {
    SERVICES.into_iter().filter(|kind| volume.is_started() && (kind.needs)(volume))
}

/// One daemon: a row, and its volume where it has one.
#[derive(Clone, Copy, Debug)]
pub struct ServiceInstance<'a> {
    pub kind: &'static ServiceKind,
    pub volume: Option<&'a str>,
}

impl ServiceInstance<'_> {
    pub fn volfile(&self, dirs: &Dirs) -> String {
        match self.volume {
            Some(name) => format!("{}/vols/{name}/{name}{}", dirs.work, self.kind.volfile),
            None => format!("{}/{}", dirs.work, self.kind.volfile),
        }
    }

    /// By which it asks for its volfile.
    pub fn volfile_id(&self) -> String {
        match self.volume {
            Some(volume) => format!("{}/{volume}", self.kind.name),
            None => format!("gluster/{}", self.kind.name),
        }
    }

    pub fn pid_file(&self, dirs: &Dirs) -> String {
        match self.volume {
            Some(name) => format!("{}/vols/{name}/{name}{}", dirs.run, self.kind.pid_file),
            None => format!("{}/{}/{}", dirs.run, self.kind.name, self.kind.pid_file),
        }
    }

    /// Folders that must exist before it starts.
    pub fn folders(&self, dirs: &Dirs) -> Vec<String> {
        match self.volume {
            Some(name) => {
                vec![
                    format!("{}/vols/{name}", dirs.run),
                    format!("{}/{}/{name}", dirs.log, log_folder(self.kind.name)),
                ]
            }
            None => vec![format!("{}/{}", dirs.run, self.kind.name)],
        }
    }

    pub fn socket(&self, dirs: &Dirs, me: NodeId) -> String {
        match self.volume.and_then(crate::model::VolumeName::parse) {
            Some(volume) => dirs.volume_service_socket(&volume, self.kind.name, me),
            None => dirs.node_service_socket(self.kind.name, me),
        }
    }

    /// `port` is for daemons of a volume.
    pub fn command(&self, cx: LaunchContext<'_>, port: u16) -> Command {
        let LaunchContext { dirs, view, .. } = cx;
        let name = self.kind.name;
        let (pid_file, socket) = (self.pid_file(dirs), self.socket(dirs, view.me));
        let log = format!("{}/{}", dirs.log, service_log(name, self.volume));
        let Some(volume) = self.volume else {
            return cx
                .program(GLUSTERFS, &format!("valgrind-{name}.log"))
                .args(["-s", cx.server(), "--volfile-id", &self.volfile_id()])
                .args(server_port())
                .args(["-p", &pid_file, "-l", &log, "-S", &socket])
                .args(cx.global_threading())
                .args(cx.localtime())
                .args(cx.log_level())
                .args(cx.io_engine())
                .args(self.kind.tail.iter().copied());
        };
        let process_name: &[&str] = if name == "snapd" { &["--process-name", name] } else { &[] };
        cx.program(GLUSTERFSD, &format!("valgrind-{volume}-{name}.log"))
            .args(["-s", cx.server(), "--volfile-id", &self.volfile_id()])
            .args(server_port())
            .args(["-p", &pid_file, "-l", &log, "--brick-name", &format!("{name}-{volume}")])
            .args(["-S", &socket])
            .args(process_name.iter().copied())
            .args(cx.localtime())
            .args(["--brick-port", &port.to_string()])
            .xlator_options([format!("{volume}-server.listen-port={port}")])
            .args(self.kind.tail.iter().copied())
    }
}

/// Folder of the logs of a volume's daemon.
fn log_folder(service: &str) -> &'static str {
    if service == SNAPD.name { "snaps" } else { "gfproxy" }
}

/// The log of a daemon, below the folder of logs.
pub fn service_log(service: &str, volume: Option<&str>) -> String {
    match volume {
        Some(volume) => format!("{}/{volume}/{service}.log", log_folder(service)),
        None => format!("{service}.log"),
    }
}

/// Versions of the volumes a daemon serves: a dead one is started again when this changes.
pub type Stamp = Vec<(VolumeId, u32, u64)>;

pub fn stamp<'a>(volumes: impl IntoIterator<Item = &'a Volume>) -> Stamp {
    volumes.into_iter().map(|v| (v.id, v.version, v.start_epoch)).collect()
}

/// The volumes that need this daemon now; none, and it must not run.
pub fn wanted(view: &View, service: ServiceInstance<'_>) -> Stamp {
    let kind = service.kind;
    let has_work = |volume: &Volume| {
        !kind.is_for_local_bricks || volume.local_bricks(view.me).next().is_some()
    };
    let needs = |volume: &&Volume| volume.is_started() && (kind.needs)(volume) && has_work(volume);
    match service.volume {
        Some(name) => stamp(view.volume(name).map(AsRef::as_ref).filter(needs)),
        None => stamp(view.volumes.values().map(AsRef::as_ref).filter(needs)),
    }
}

/// What a volfile is made of, without option values: daemons reload those by themselves.
///
/// Where a client connects counts as shape: a replaced brick is another brick. So does the number of threads that sign
/// files, which is read at the start alone.
pub fn topology(text: &[u8]) -> u64 {
    let shape = |line: &&[u8]| {
        let line = line.trim_ascii_start();
        const WORDS: [&[u8]; 7] = [
            b"volume ",
            b"type ",
            b"subvolumes ",
            b"end-volume",
            b"option remote-host ",
            b"option remote-subvolume ",
            b"option signer-threads ",
        ];
        WORDS.iter().any(|word| line.starts_with(word))
    };
    let lines: Vec<&[u8]> = text.split(|byte| *byte == b'\n').filter(shape).collect();
    xxh64(&lines.join(&b'\n'), 0)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceRecord {
    pub state: State,
    pub stamp: Stamp,
    pub topology: u64,
    pub pid_file: String,
    /// It is dead because its launch has failed.
    pub has_not_started: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServiceMove {
    Nothing,
    /// Runs and may go on; note the new versions.
    Note,
    /// End what runs, if anything does, then start.
    Replace,
    /// Take over what runs, else start.
    Adopt,
    Start,
    Stop,
}

/// `topology` is that of the volfile on disk.
pub fn decide(
    scope: ServiceScope,
    stamp: &Stamp,
    topology: u64,
    record: Option<&ServiceRecord>,
) -> ServiceMove {
    use ServiceMove::*;
    let state = record.map(|record| &record.state);
    if stamp.is_empty() {
        return if state == Some(&State::Stopped) { Nothing } else { Stop };
    }
    match (record, state) {
        (Some(record), Some(State::Running(_))) if record.topology != topology => Replace,
        (Some(_), Some(State::Running(_))) => Note,
        (Some(record), Some(State::Dead)) if record.stamp == *stamp => Nothing,
        (Some(_), _) => Start,
        (None, _) if scope == ServiceScope::Volume => Adopt,
        (None, _) => Replace,
    }
}

#[cfg(test)]
#[path = "service_tests.rs"]
mod tests;
