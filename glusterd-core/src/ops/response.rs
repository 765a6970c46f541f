//! What nodes respond with. As of requests, names of variants and fields stay: other builds read them.

use super::clients::MountConnections;
use super::machine::MachineFacts;
use super::quota::QuotaUsage;
use super::request::SharedFile;
use super::roots::NodeRoots;
use super::session_settings::SettingCheck;
use crate::health::{BrickTrend, MountsByBrick};
use crate::host::{BrickPlace, BrickRoot, EntryPage, FragmentVersions, FsDetail, PlannedSnapshot};
use crate::model::{Brick, BrickMount, Counts, DefragStatus, errno};
use crate::options::NodeFacts;
use crate::rpc::Dict;
use crate::supervise::{BrickWorker, ServiceKind, VolumeBricks};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use uuid::Uuid;

/// Any response, as it travels.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum NodeResponse {
    Done,
    Text(String),
    /// A serialized dict.
    Dict(Vec<u8>),
    Located(Vec<HostFacts>),
    File(SharedFile),
    Places(Vec<String>),
    Candidate(PeerCandidate),
    Bricks(Vec<BrickPlace>),
    Status(NodeStatus),
    OptionFacts(NodeFacts),
    Moving(RebalanceState),
    Planned(Vec<PlannedBrick>),
    Space(Vec<BrickSpace>),
    Roots(NodeRoots),
    Trend(Vec<BrickTrend>),
    QuotaUsage(Vec<QuotaUsage>),
    Workers(Vec<BrickWorker>),
    Setting(SettingCheck),
    Machine(MachineFacts),
    Fragments(FragmentVersions),
    Mounts(MountsByBrick),
    Machines(BTreeSet<String>),
    Volumes(Vec<VolumeBricks>),
    Entries(EntryPage),
    Root(BrickRoot),
    Time(std::time::Duration),
    Connections(MountConnections),
    /// The node says no, in stock's words.
    Refused {
        text: String,
        errno: i32,
    },
    /// The node did not respond in time, or its response could not be read.
    Silent(String),
}

/// How the reason ends where a node has not answered because it went away. It brings itself in line when it returns.
pub(super) const GONE: &str = "is not connected any more";
/// The reason where a node cannot read the request. Other builds send the same words.
pub(super) const OLDER_BUILD: &str =
    "This node runs an older glusterd, which does not know the request";
/// In the reason where there is no way to a node that may be up.
pub(super) const UNASKED: &str = "cannot be asked";

/// Why a node has not done what it was asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeError {
    /// It says no, in stock's words.
    Refused { text: String, errno: i32 },
    /// Nothing was heard of it, and why.
    NoResponse(String),
}

impl NodeError {
    pub fn text(&self) -> &str {
        match self {
            NodeError::Refused { text, .. } | NodeError::NoResponse(text) => text,
        }
    }

    /// Whether there is no way to the node, which may be up.
    pub fn is_unasked(&self) -> bool {
        matches!(self, NodeError::NoResponse(why) if why.contains(UNASKED))
    }

    /// Whether this node could not use the coordination service to ask.
    pub(super) fn is_own_outage(&self) -> bool {
        self.is_unasked() && self.text().contains("the coordination service")
    }

    /// Whether nothing was heard of the node, not even that it does not know the request.
    pub fn is_silence(&self) -> bool {
        matches!(self, NodeError::NoResponse(_)) && !self.is_of_older_build()
    }

    pub fn is_of_older_build(&self) -> bool {
        matches!(self, NodeError::NoResponse(why) if why == OLDER_BUILD)
    }

    /// Whether the node went away.
    pub fn is_gone(&self) -> bool {
        matches!(self, NodeError::NoResponse(why) if why.ends_with(GONE))
    }

    pub fn errno(&self) -> i32 {
        match self {
            NodeError::Refused { errno, .. } => *errno,
            NodeError::NoResponse(_) => errno::INTERNAL,
        }
    }
}

/// What a request's response holds.
pub trait ResponseBody: Send + Sized {
    fn into_response(self) -> NodeResponse;
    /// `None`: the response belongs to another request.
    fn from_response(response: NodeResponse) -> Option<Self>;
}

impl NodeResponse {
    /// Why the request was not carried out, if so.
    pub fn failure(self) -> Option<String> {
        match self {
            NodeResponse::Refused { text, .. } | NodeResponse::Silent(text) => Some(text),
            _ => None,
        }
    }

    pub fn read<T: ResponseBody>(self) -> Result<T, NodeError> {
        match self {
            NodeResponse::Refused { text, errno } => Err(NodeError::Refused { text, errno }),
            NodeResponse::Silent(text) => Err(NodeError::NoResponse(text)),
            other => {
                let odd = || NodeError::NoResponse("The node responds with something else".into());
                T::from_response(other).ok_or_else(odd)
            }
        }
    }
}

macro_rules! bodies {
    ($($variant:ident($type:ty)),*) => {$(
        impl ResponseBody for $type {
            fn into_response(self) -> NodeResponse { NodeResponse::$variant(self) }
            fn from_response(response: NodeResponse) -> Option<$type> {
                match response {
                    NodeResponse::$variant(body) => Some(body),
                    _ => None,
                }
            }
        }
    )*};
}

bodies!(
    Text(String),
    Located(Vec<HostFacts>),
    File(SharedFile),
    Candidate(PeerCandidate),
    Status(NodeStatus),
    OptionFacts(NodeFacts),
    Moving(RebalanceState),
    Planned(Vec<PlannedBrick>),
    Space(Vec<BrickSpace>),
    Roots(NodeRoots),
    Trend(Vec<BrickTrend>),
    QuotaUsage(Vec<QuotaUsage>),
    Workers(Vec<BrickWorker>),
    Setting(SettingCheck),
    Machine(MachineFacts),
    Fragments(FragmentVersions),
    Mounts(MountsByBrick),
    Machines(BTreeSet<String>),
    Volumes(Vec<VolumeBricks>),
    Entries(EntryPage),
    Root(BrickRoot),
    Time(std::time::Duration),
    Connections(MountConnections)
);

impl ResponseBody for () {
    fn into_response(self) -> NodeResponse {
        NodeResponse::Done
    }

    fn from_response(response: NodeResponse) -> Option<()> {
        (response == NodeResponse::Done).then_some(())
    }
}

impl ResponseBody for Option<String> {
    fn into_response(self) -> NodeResponse {
        self.map_or(NodeResponse::Done, NodeResponse::Text)
    }

    fn from_response(response: NodeResponse) -> Option<Option<String>> {
        match response {
            NodeResponse::Done => Some(None),
            other => String::from_response(other).map(Some),
        }
    }
}

impl ResponseBody for Dict {
    fn into_response(self) -> NodeResponse {
        NodeResponse::Dict(self.encode())
    }

    fn from_response(response: NodeResponse) -> Option<Dict> {
        match response {
            NodeResponse::Dict(bytes) => Dict::decode_or_empty(&bytes).ok(),
            _ => None,
        }
    }
}

/// What a node found of paths that are to become bricks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckedBricks {
    Fit(Vec<BrickPlace>),
    /// Nothing was looked at further: as far as the node knows one of them lies in another brick. Real paths
    /// of all, in the order asked; a part that does not exist yet stands as given.
    Overlap(Vec<String>),
}

impl ResponseBody for CheckedBricks {
    fn into_response(self) -> NodeResponse {
        match self {
            CheckedBricks::Fit(bricks) => NodeResponse::Bricks(bricks),
            CheckedBricks::Overlap(places) => NodeResponse::Places(places),
        }
    }

    fn from_response(response: NodeResponse) -> Option<CheckedBricks> {
        match response {
            NodeResponse::Bricks(bricks) => Some(CheckedBricks::Fit(bricks)),
            NodeResponse::Places(places) => Some(CheckedBricks::Overlap(places)),
            _ => None,
        }
    }
}

/// A rebalance or brick removal as one node sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RebalanceState {
    /// `gf_defrag_status_t`.
    pub status: u32,
    #[serde(flatten)]
    pub counts: Counts,
    pub seconds_left: u64,
}

impl RebalanceState {
    /// What a rebalance process says of itself.
    pub fn read(report: &Dict) -> RebalanceState {
        let number = |key: &str| report.int::<u64>(key).unwrap_or(0);
        let seconds = report.str("run-time").and_then(|text| text.parse::<f64>().ok());
        RebalanceState {
            status: report.int("status").unwrap_or(0),
            counts: Counts {
                files: number("files"),
                bytes: number("size"),
                scanned: number("lookups"),
                failures: number("failures"),
                skipped: number("skipped"),
                seconds: seconds.filter(|s| s.is_finite() && *s >= 0.0).unwrap_or(0.0),
            },
            seconds_left: number("time-left"),
        }
    }

    pub fn new(status: DefragStatus, counts: Counts) -> RebalanceState {
        RebalanceState { status: status.code(), counts, seconds_left: 0 }
    }
}

/// A brick that a snapshot is to be taken of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedBrick {
    pub path: String,
    pub runs: bool,
    /// Driver, device, file system and options; `None`: it lies on nothing that a snapshot can be taken of.
    pub mount: Option<[String; 4]>,
    pub mount_dir: String,
}

impl PlannedBrick {
    pub fn new(path: &str, runs: bool, planned: Option<PlannedSnapshot>) -> PlannedBrick {
        let mount_dir = planned.as_ref().map(|planned| planned.mount_dir.clone());
        let mount = planned.map(|planned| {
            let BrickMount { driver, device, fs_name, options, .. } = planned.mount;
            [driver, device, fs_name, options]
        });
        let mount_dir = mount_dir.unwrap_or_default();
        PlannedBrick { path: path.to_owned(), runs, mount, mount_dir }
    }

    pub fn brick_mount(&self) -> Option<BrickMount> {
        let [driver, device, fs_name, options] = self.mount.clone()?;
        Some(BrickMount { driver, device, fs_name, options, origin: self.path.clone() })
    }
}

/// Of a snapshot's brick; see `host::SnapshotSpace`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrickSpace {
    pub path: String,
    pub group: String,
    pub used: Option<String>,
    pub size: Option<String>,
}

/// A host as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostFacts {
    pub name: String,
    pub is_me: bool,
    /// Empty when the name does not resolve.
    pub addresses: Vec<String>,
}

/// What is known of a host that is to become a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerCandidate {
    pub is_me: bool,
    /// Empty when the name does not resolve.
    pub addresses: Vec<String>,
    /// Whether a daemon takes connections there; what follows is looked at only then.
    pub reached: bool,
    /// This node's address on the way there.
    pub my_address: Option<String>,
    /// What that address is called, if it has a name.
    pub my_name: Option<String>,
    /// Daemons of this coordination service that run at these addresses: one, if all is well.
    pub found: Vec<FoundDaemon>,
    /// This node was a member there that had lost its store, and has been fetched.
    pub has_rejoined: bool,
}

/// A running daemon and the pool it is in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundDaemon {
    pub node: Uuid,
    pub pool: Uuid,
    pub op_version_max: u32,
    /// Version of its member record.
    pub member: [u64; 3],
    /// Other members of its pool. Unless this and `volumes` are both 0, either may be too low.
    pub peers: usize,
    pub volumes: usize,
    /// Names and versions of its pool's records: all of them if it is alone and has no volumes.
    pub records: Vec<(String, [u64; 3])>,
}

/// What a node shows of a volume's processes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeStatus {
    pub bricks: Vec<BrickStatus>,
    pub services: Vec<ServiceRow>,
}

impl NodeStatus {
    pub fn brick(&self, brick: &Brick) -> Option<&BrickStatus> {
        self.bricks.iter().find(|row| row.path == brick.path)
    }

    pub fn service(&self, kind: &ServiceKind) -> Option<&ServiceRow> {
        self.services.iter().find(|row| row.title == kind.title)
    }

    pub fn runs(&self, kind: &ServiceKind) -> bool {
        self.service(kind).is_some_and(|row| row.online)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct BrickStatus {
    pub path: String,
    /// 0 when not running.
    pub port: u16,
    /// `None` when not running.
    pub pid: Option<u32>,
    pub online: bool,
    pub detail: Option<FsDetail>,
}

/// A service of a node as a row of `volume status`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceRow {
    /// [`ServiceKind::title`].
    pub title: String,
    pub port: u16,
    pub pid: Option<u32>,
    pub online: bool,
}
