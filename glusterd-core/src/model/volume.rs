//! A volume as the pool knows it.

use super::brick::Brick;
use super::folder_lookup::{FolderLookup, LookupDepth};
use super::layout::Layout;
use super::names::{NodeId, SHARED_STORAGE, VolumeId, VolumeName};
use super::option_list::OptionList;
use super::quota::QuotaList;
use super::replication::ReplicationSession;
use super::snapshot_origin::SnapshotOf;
use super::task::{DefragStatus, Task, TaskKind};
use serde::{Deserialize, Serialize};
use serde_repr::{Deserialize_repr, Serialize_repr};
use std::collections::BTreeSet;
use uuid::Uuid;

/// The option with which clients cut large files into shards.
pub const SHARDING: &str = "features.shard";
/// An option of our own: files are moved as under stock's daemon, see [`Volume::suspends_lookup_optimize`].
pub const OPTIMIZE_IN_REBALANCE: &str = "user.lookup-optimize-in-rebalance";
/// An option of our own: bricks that run may be given other translators, since the administrator restarts them.
pub const RESTART_BY_HAND: &str = "user.restart-bricks-by-hand";
/// Mounts make new files on a brick of their own machine.
pub const NUFA: &str = "cluster.nufa";
/// Mounts make new files on the sets that a pattern names.
pub const SWITCH: &str = "cluster.switch";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize_repr, Deserialize_repr)]
#[repr(u32)]
pub enum Status {
    Created = 0,
    Started = 1,
    Stopped = 2,
}

impl Status {
    pub fn code(self) -> u32 {
        self as u32
    }

    pub fn from_code(code: u32) -> Option<Status> {
        [Status::Created, Status::Started, Status::Stopped].into_iter().find(|s| s.code() == code)
    }

    pub fn text(self) -> &'static str {
        match self {
            Status::Created => "Created",
            Status::Started => "Started",
            Status::Stopped => "Stopped",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize_repr, Deserialize_repr)]
#[repr(u32)]
pub enum Transport {
    Tcp = 0,
    Rdma = 1,
    TcpRdma = 2,
}

impl Transport {
    /// Number in `info` files and dicts.
    pub fn code(self) -> u32 {
        self as u32
    }

    pub fn from_code(code: u32) -> Option<Transport> {
        [Transport::Tcp, Transport::Rdma, Transport::TcpRdma].into_iter().find(|t| t.code() == code)
    }

    pub fn parse(text: &str) -> Option<Transport> {
        match text {
            "tcp" => Some(Transport::Tcp),
            "rdma" => Some(Transport::Rdma),
            "tcp,rdma" | "rdma,tcp" => Some(Transport::TcpRdma),
            _ => None,
        }
    }

    pub fn text(self) -> &'static str {
        match self {
            Transport::Tcp => "tcp",
            Transport::Rdma => "rdma",
            Transport::TcpRdma => "tcp,rdma",
        }
    }
}

/// Random at create, in trusted volfiles and bricks' volfiles; they never change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credentials {
    pub username: String,
    pub password: String,
}

impl Credentials {
    /// Volumes that were created before GlusterFS 3.3 have none, and no later release gives them any.
    pub fn exist(&self) -> bool {
        !self.username.is_empty() && !self.password.is_empty()
    }
}

/// The thin arbiter's brick; one serves every subvolume. It is no brick of the volume's list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "(String, String)")]
pub struct ThinArbiter {
    pub host: String,
    pub path: String,
}

impl From<ThinArbiter> for (String, String) {
    fn from(arbiter: ThinArbiter) -> (String, String) {
        (arbiter.host, arbiter.path)
    }
}

/// Changes of a volume that other nodes may have seen, and one has missed while it was away.
pub const MISSED_VERSIONS_MAX: u32 = 1000;

fn is_left_out(version: u32, forced_at: u32) -> bool {
    version > forced_at && version - forced_at < MISSED_VERSIONS_MAX
}

/// A volume as it is stored.
#[derive(Serialize, Deserialize)]
pub struct SweptVolume<V> {
    #[serde(flatten)]
    pub volume: V,
    /// Number of the last sweep of the pool that it holds.
    #[serde(default)]
    pub swept: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    pub name: VolumeName,
    pub id: VolumeId,
    #[serde(flatten)]
    pub layout: Layout,
    pub status: Status,
    pub transport: Transport,
    pub bricks: Vec<Brick>,
    #[serde(rename = "ta_brick")]
    pub thin_arbiter: Option<ThinArbiter>,
    /// Newest key first.
    pub options: OptionList,
    #[serde(flatten)]
    pub credentials: Credentials,
    /// `version` of the info file: grows by one at every change.
    pub version: u32,
    /// Its version each time that the built-in store was forced to go on without other nodes; see [`Volume::note_forced_quorum`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub forced_at: Vec<u32>,
    /// Earlier values of `cluster.extra-hash-regex` and `cluster.rsync-hash-regex`, by which files may still lie where they do.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_expressions: Vec<[String; 2]>,
    /// Until it has come through, mounts may not list all folders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder_lookup: Option<FolderLookup>,
    pub op_version: u32,
    pub client_op_version: u32,
    /// Times quota was enabled.
    pub quota_version: u32,
    pub snap_max_hard_limit: u64,
    #[serde(default)]
    pub restored_from_snap: Uuid,
    /// That snapshot's name, if stock's daemon of release 11 has noted it. Its peers reject a node whose `info` has another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_from_name: Option<String>,
    /// It is a snapshot's.
    #[serde(default, rename = "snapshot_of", skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<SnapshotOf>,
    /// Grows with every start and start force. A node launches missing bricks when it sees a
    /// number it has not acted on; a brick that dies under a number it knows stays dead, as in
    /// stock (users.md row 16).
    #[serde(default)]
    pub start_epoch: u64,
    /// The last rebalance or brick removal, if any.
    pub task: Option<Task>,
    #[serde(default)]
    pub quota: QuotaList,
    /// With volumes of other sites, by their numbers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sessions: Vec<ReplicationSession>,
}

impl Volume {
    /// As `volume create` begins it, without options and login.
    pub fn new(name: VolumeName, id: VolumeId, layout: Layout, bricks: Vec<Brick>) -> Volume {
        Volume {
            name,
            id,
            layout,
            status: Status::Created,
            transport: Transport::Tcp,
            bricks,
            thin_arbiter: None,
            options: OptionList::default(),
            credentials: Credentials::default(),
            version: 1,
            op_version: 1,
            client_op_version: 1,
            quota_version: 0,
            quota: QuotaList::default(),
            snap_max_hard_limit: 256,
            restored_from_snap: Uuid::nil(),
            restored_from_name: None,
            snapshot: None,
            start_epoch: 0,
            forced_at: Vec::new(),
            former_expressions: Vec::new(),
            folder_lookup: None,
            task: None,
            sessions: Vec::new(),
        }
    }

    pub fn is_started(&self) -> bool {
        self.status == Status::Started
    }

    /// Whether it has never been started, and has not got the files of a snapshot either.
    pub fn is_new(&self) -> bool {
        self.status == Status::Created && self.restored_from_snap.is_nil()
    }

    /// Whether it is the shared storage or a snapshot of it, which take nobody without their login.
    pub fn is_shared_storage(&self) -> bool {
        self.snapshot.as_ref().map_or(&self.name, |of| &of.parent).as_str() == SHARED_STORAGE
    }

    /// Whether the bricks turn some machines away. Otherwise whoever can fetch the volfile can change all files.
    pub fn restricts_clients(&self) -> bool {
        let is_set = |key: &str| self.options.client_list(key).is_some();
        ["auth.allow", "auth.reject"].into_iter().any(is_set) || self.options.is_on("server.ssl")
    }

    pub fn wants_server_quorum(&self) -> bool {
        self.options.value("cluster.server-quorum-type") == Some("server")
    }

    /// Whether its bricks or its clients use TLS.
    pub fn is_encrypted(&self) -> bool {
        self.options.is_on("server.ssl") || self.options.is_on("client.ssl")
    }

    /// The folders with lists of revoked certificates, separated by colons, as OpenSSL takes them.
    pub fn revocation_folders(&self) -> Option<&str> {
        self.options.value("ssl.crl-path").filter(|path| !path.eq_ignore_ascii_case("NULL"))
    }

    pub fn local_bricks(&self, node: NodeId) -> impl Iterator<Item = (usize, &Brick)> {
        self.bricks.iter().enumerate().filter(move |(_, brick)| brick.node == node)
    }

    /// Leaves out the versions that nodes beyond a forced quorum may have given to their own changes. A restore
    /// forces one too.
    pub fn note_forced_quorum(&mut self) {
        self.forced_at.push(self.version);
        self.version = self.version.saturating_add(MISSED_VERSIONS_MAX);
    }

    /// Whether a node that knows the volume in `version` has changes that this state lacks.
    pub fn lacks(&self, version: u32) -> bool {
        version > self.version || self.forced_at.iter().any(|at| is_left_out(version, *at))
    }

    /// Whether it has a brick at that node and path.
    pub fn has_brick_at(&self, brick: &Brick) -> bool {
        self.bricks.iter().any(|it| it.reference() == brick.reference())
    }

    /// The brick that has taken the place of one of the `former` state, as a copy in a set that has kept another brick.
    pub fn replacement_of(&self, former: &Volume, old: &Brick) -> Option<&Brick> {
        let has = |brick: &Brick| self.has_brick_at(brick);
        let set = former.bricks.chunks(former.layout.leaf()).find(|set| set.contains(old))?;
        self.bricks.iter().find(|it| it.id == old.id).filter(|_| !has(old) && set.iter().any(has))
    }

    /// Somebody has decided between this state and one of `version`. Nodes beyond other forced quorums still have to ask.
    pub fn accept_version(&mut self, version: u32) {
        self.forced_at.retain(|at| !is_left_out(version, *at));
    }

    /// A thin arbiter decides between two copies. With any other number clients would take a brick for it, or it for a
    /// brick, so the volume goes on without it.
    pub fn set_layout(&mut self, layout: Layout) {
        self.layout = layout;
        if layout.replica != 2 {
            (self.layout.thin_arbiter, self.thin_arbiter) = (0, None);
        }
    }

    /// The host and the port at which clients call the thin arbiter. `usual_port`: that of the daemons.
    pub fn thin_arbiter_address(&self, usual_port: u16) -> Option<(&str, u16)> {
        let port = self.options.value("client.ta-brick-port").and_then(|it| it.parse().ok());
        Some((&self.thin_arbiter.as_ref()?.host, port.unwrap_or(usual_port)))
    }

    /// What a node compares to tell whether it has acted on the last start of a brick.
    pub fn epoch_of(&self, brick: &Brick) -> u64 {
        self.start_epoch + brick.resets
    }

    /// Whether it is being replicated to another site, be it paused.
    pub fn is_replicating(&self) -> bool {
        self.sessions.iter().any(|session| session.state.is_active())
    }

    /// The task, if it is a removal of bricks that was neither committed nor stopped.
    pub fn open_removal(&self) -> Option<&Task> {
        self.task.as_ref().filter(|task| task.is_open_removal())
    }

    /// Ends an open removal as `remove-brick … stop` does: its bricks stay, and take files again.
    pub fn stop_removal(&mut self) {
        let Some(task) = self.task.as_mut().filter(|task| task.is_open_removal()) else { return };
        (task.over, task.status) = (true, DefragStatus::Stopped);
        self.bricks.iter_mut().for_each(|brick| brick.decommissioned = false);
    }

    /// Lets bricks that have replaced others since `before`, or joined their sets, leave with the set if that is being removed. The sets
    /// of `before` must have kept their places.
    pub fn carry_removal(&mut self, before: &Volume) {
        let Some(task) = self.task.as_mut().filter(|task| task.is_open_removal()) else { return };
        let spec = |brick: &Brick| brick.spec().to_string();
        let former_sets = before.bricks.chunks(before.layout.leaf());
        for (set, former) in self.bricks.chunks_mut(self.layout.leaf()).zip(former_sets) {
            if set != former
                && former.iter().any(|it| it.decommissioned && task.bricks.contains(&spec(it)))
            {
                task.bricks.retain(|named| former.iter().all(|it| spec(it) != *named));
                task.bricks.extend(set.iter().map(spec));
                set.iter_mut().for_each(|brick| brick.decommissioned = true);
            }
        }
    }

    /// Notes that folders have to be looked up. The depth of an earlier lookup that has not come through counts too.
    pub fn need_folder_lookup(&mut self, depth: LookupDepth) {
        let depth = self.folder_lookup.map_or(depth, |earlier| earlier.depth.max(depth));
        self.folder_lookup = Some(FolderLookup { after_version: self.version, depth });
    }

    /// For a volume out of a snapshot of `original`. No file has these, so a snapshot that stock's daemon has taken lacks them.
    pub fn add_former_expressions(&mut self, original: &Volume) {
        for former in &original.former_expressions {
            if !self.former_expressions.contains(former) {
                self.former_expressions.push(former.clone());
            }
        }
    }

    /// Data is being moved, or a layout fixed.
    pub fn is_moving(&self) -> bool {
        self.task.as_ref().is_some_and(Task::is_running)
    }

    /// The option by which clients choose a set for a new file whatever the folder's layout says. Their translator then gets none of the
    /// options of `cluster/distribute`, as in stock.
    pub fn own_placement(&self) -> Option<&'static str> {
        [NUFA, SWITCH].into_iter().find(|key| self.options.is_set_unless_off(key))
    }

    /// Whether files are moved with `cluster.lookup-optimize` off, which from then on has no effect in the folders that are there (decision
    /// 0146). Setting it counts only where there is one rebalance process.
    pub fn suspends_lookup_optimize(&self) -> bool {
        let is_on_one_node = self.bricks.array_windows().all(|[one, next]| one.node == next.node);
        let is_asked_for = is_on_one_node && self.options.is_on("cluster.lookup-optimize");
        !is_asked_for && !self.options.is_on(OPTIMIZE_IN_REBALANCE)
    }

    /// The nodes that work on `task`: those with bricks that are to be emptied, or with any.
    pub fn nodes_of_task(&self, task: &Task) -> BTreeSet<NodeId> {
        let concerned = |brick: &&Brick| match task.kind {
            TaskKind::Rebalance | TaskKind::FixLayout => true,
            TaskKind::RemoveBrick => task.bricks.contains(&brick.spec().to_string()),
        };
        self.bricks.iter().filter(concerned).map(|brick| brick.node).collect()
    }

    /// Index of `host:path`, or `None`.
    pub fn position(&self, host: &str, path: &str) -> Option<usize> {
        self.bricks.iter().position(|b| b.host == host && b.path == path)
    }
}
