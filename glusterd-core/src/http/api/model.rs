//! What the API shows of the pool. Fields are added, never renamed.

use crate::model::{BrickSpec, DefragStatus, Kind, NodeId, TaskKind, Volume, VolumeSnapshot};
use crate::store::View;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;
use uuid::Uuid;

#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct ShownVolume {
    pub name: String,
    pub id: Uuid,
    /// `Created`, `Started` or `Stopped`.
    pub status: &'static str,
    /// `distribute`, `replicate` or `disperse`.
    pub kind: &'static str,
    /// Bricks of one subvolume; files are spread over the subvolumes.
    pub subvolume_bricks: usize,
    /// Of those, how many hold no data (arbiters), or may be missing (disperse).
    pub arbiters: u32,
    pub redundancy: u32,
    pub bricks: Vec<BrickInfo>,
    /// Those that were set.
    pub options: BTreeMap<String, String>,
    /// Grows with every change of status, bricks or options; the ETag begins with it.
    pub version: u32,
    pub task: Option<TaskInfo>,
}

#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct BrickInfo {
    pub host: String,
    pub path: String,
    pub node: Uuid,
}

/// Long work: moving files.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct TaskInfo {
    pub id: Uuid,
    pub volume: String,
    /// `rebalance`, `fix-layout` or `remove-brick`.
    pub kind: &'static str,
    /// `running`, `done`, `failed` or `stopped`.
    pub status: &'static str,
    /// Bricks that go, `HOST:/PATH`.
    pub bricks: Vec<String>,
    /// Bricks that go are the volume's until that is committed or stopped.
    pub awaits_commit: bool,
}

/// What a node has done of a task.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct NodeWork {
    pub node: Uuid,
    /// `running`, `done`, `failed` or `stopped`.
    pub status: &'static str,
    /// Files that were moved, and their bytes.
    pub files: u64,
    pub bytes: u64,
    /// Files that were looked at.
    pub scanned: u64,
    pub failures: u64,
    pub skipped: u64,
    pub seconds: f64,
}

#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct TaskProgress {
    pub task: TaskInfo,
    /// Those that have anything to do with it.
    pub nodes: Vec<NodeWork>,
}

#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct ShownSnapshot {
    pub name: String,
    pub id: Uuid,
    /// It was taken of this one.
    pub volume: String,
    pub description: Option<String>,
    /// Seconds since 1970.
    pub created: u64,
    /// Whether it can be mounted.
    pub active: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct NodeInfoRow {
    pub id: Uuid,
    /// The name that is shown comes first.
    pub names: Vec<String>,
    /// Whether its daemon is up.
    pub connected: bool,
    /// Whether it is the node that answers.
    pub local: bool,
}

/// A brick as its node sees it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, ToSchema)]
pub struct BrickState {
    pub host: String,
    pub path: String,
    /// `null`: its node has not answered.
    pub online: Option<bool>,
    pub pid: Option<u32>,
    pub port: Option<u16>,
    /// Of its file system, in bytes.
    pub total: Option<u64>,
    pub free: Option<u64>,
}

/// `HOST:/PATH`, without spaces.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[schema(pattern = "^[!-9;-~][!-~]*:/[!-~]*$")]
#[serde(try_from = "String")]
pub struct BrickName(pub String);

impl TryFrom<String> for BrickName {
    type Error = &'static str;

    /// A command that takes several bricks parts them by spaces.
    fn try_from(text: String) -> Result<BrickName, &'static str> {
        let is_brick =
            BrickSpec::parse(&text).is_some() && text.chars().all(|c| c.is_ascii_graphic());
        if is_brick { Ok(BrickName(text)) } else { Err("a brick is HOST:/PATH, without spaces") }
    }
}

/// As one text; the command parts them by spaces.
pub fn joined(bricks: &[BrickName]) -> String {
    let names: Vec<&str> = bricks.iter().map(|brick| brick.0.as_str()).collect();
    names.join(" ")
}

#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewVolume {
    #[schema(min_length = 1, max_length = 255, pattern = "^[A-Za-z0-9_][A-Za-z0-9_-]*$")]
    pub name: String,
    /// `HOST:/PATH`, in the order of the subvolumes. Left out, the pool chooses them: for that it has to know the size.
    #[serde(default)]
    pub bricks: Vec<BrickName>,
    /// Bytes that the volume is to hold, where the pool chooses the bricks.
    #[serde(default, deserialize_with = "super::input::size")]
    #[schema(minimum = 1, maximum = 9007199254740992i64)]
    pub size: Option<u64>,
    /// Where the pool chooses the bricks: those of nodes of this zone alone.
    #[serde(default)]
    pub zone: Option<String>,
    /// Copies of each file, the arbiter included.
    #[serde(default, deserialize_with = "super::input::count")]
    #[schema(maximum = 1000)]
    pub replica: Option<u32>,
    /// 1: the last copy of each has names and attributes alone.
    #[serde(default, deserialize_with = "super::input::count")]
    #[schema(maximum = 1000)]
    pub arbiter: Option<u32>,
    /// Bricks over which each file is dispersed, and how many of them may be missing.
    #[serde(default, deserialize_with = "super::input::count")]
    #[schema(maximum = 1000)]
    pub disperse: Option<u32>,
    #[serde(default, deserialize_with = "super::input::count")]
    #[schema(maximum = 1000)]
    pub redundancy: Option<u32>,
    /// As 'force' of the `gluster` command.
    #[serde(default)]
    pub force: bool,
}

impl ShownVolume {
    pub fn of(volume: &Volume) -> ShownVolume {
        let brick = |brick: &crate::model::Brick| BrickInfo {
            host: brick.host.clone(),
            path: brick.path.clone(),
            node: brick.node.0,
        };
        let option = |(key, value): (&str, &str)| (key.to_owned(), value.to_owned());
        ShownVolume {
            name: volume.name.to_string(),
            id: volume.id.0,
            status: volume.status.text(),
            kind: layout_word(volume.layout.kind),
            subvolume_bricks: volume.layout.leaf(),
            arbiters: volume.layout.arbiter,
            redundancy: volume.layout.redundancy,
            bricks: volume.bricks.iter().map(brick).collect(),
            options: volume.options.iter().map(option).collect(),
            version: volume.version,
            task: TaskInfo::of(volume),
        }
    }
}

impl TaskInfo {
    /// Of a removal that was committed only traces are left: it is no task any more.
    pub fn of(volume: &Volume) -> Option<TaskInfo> {
        let task = volume.task.as_ref().filter(|task| !task.id.is_nil())?;
        Some(TaskInfo {
            id: task.id,
            volume: volume.name.to_string(),
            kind: task_word(task.kind),
            status: word(task.status),
            bricks: task.bricks.clone(),
            awaits_commit: task.is_open_removal(),
        })
    }
}

/// Here and in the labels of figures.
pub fn layout_word(kind: Kind) -> &'static str {
    match kind {
        Kind::Distribute => "distribute",
        Kind::Replicate => "replicate",
        Kind::Disperse => "disperse",
    }
}

/// Here and in the labels of figures.
pub fn task_word(kind: TaskKind) -> &'static str {
    match kind {
        TaskKind::Rebalance => "rebalance",
        TaskKind::FixLayout => "fix-layout",
        TaskKind::RemoveBrick => "remove-brick",
    }
}

pub fn word(status: DefragStatus) -> &'static str {
    match status {
        DefragStatus::NotStarted | DefragStatus::Started => "running",
        DefragStatus::Complete => "done",
        DefragStatus::Failed => "failed",
        DefragStatus::Stopped | DefragStatus::ResetByReplace | DefragStatus::ResetByReset => {
            "stopped"
        }
    }
}

impl ShownSnapshot {
    pub fn of(snapshot: &VolumeSnapshot) -> ShownSnapshot {
        ShownSnapshot {
            name: snapshot.name.to_string(),
            id: snapshot.id,
            volume: snapshot.parent().to_string(),
            description: snapshot.description.clone(),
            created: snapshot.created_ms / 1000,
            active: snapshot.is_active(),
        }
    }
}

/// This node first.
pub fn nodes(view: &View) -> Vec<NodeInfoRow> {
    let row = |id: NodeId, names: Vec<String>| NodeInfoRow {
        id: id.0,
        names,
        connected: id == view.me || view.alive.contains(&id),
        local: id == view.me,
    };
    let own = view.peers.get(&view.me).map(|peer| peer.hostnames.clone()).unwrap_or_default();
    let others = view.others().map(|peer| row(peer.id, peer.hostnames.clone()));
    std::iter::once(row(view.me, own)).chain(others).collect()
}
