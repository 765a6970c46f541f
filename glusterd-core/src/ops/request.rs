//! Requests from node to node, each with the response that it gets.
//!
//! Plain data: on the own node a request is a call, on others a message in the coordinator, which nodes of
//! other builds read too. So the names of variants and fields stay. A new request is a row below and an arm in
//! `LocalNode::respond`; ARCHITECTURE.md names the lists to look at. Nodes of former builds answer it with an error
//! (`NodeError::is_of_older_build`).

use super::ganesha::GaneshaStep;
use super::machine::MachineFacts;
use super::quota::{QuotaStep, QuotaUsage};
use super::response::{
    BrickSpace, CheckedBricks, HostFacts, NodeStatus, PeerCandidate, PlannedBrick, RebalanceState,
    ResponseBody,
};
use super::roots::NodeRoots;
use super::session_settings::SettingCheck;
use crate::health::{BrickTrend, MountsByBrick};
use crate::host::{
    BrickEntry, BrickRoot, EntryPage, FragmentVersions, MetadataMarks, RootAttributes,
};
use crate::model::{Brick, Volume};
use crate::options::NodeFacts;
use crate::rpc::Dict;
use crate::rpc::brick::BrickProc;
use crate::supervise::{BrickWorker, VolumeBricks};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// A request that names its response.
pub trait Request: Clone + Into<NodeRequest> + Send + Sync {
    type Response: ResponseBody;
}

/// `VARIANT: STRUCT { fields } -> response`, then requests without fields.
macro_rules! requests {
    (
        {$(
            $(#[$about:meta])*
            $variant:ident: $name:ident { $($(#[$field_about:meta])* $field:ident: $type:ty,)* }
                -> $response:ty;
        )*}
        {$($(#[$short_about:meta])* $short:ident -> $short_response:ty;)*}
    ) => {
        /// Any request, as it travels.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum NodeRequest { $($variant($name),)* $($short,)* }
        $(
            $(#[$about])*
            #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
            pub struct $name { $($(#[$field_about])* pub $field: $type,)* }
            impl Request for $name { type Response = $response; }
            impl From<$name> for NodeRequest {
                fn from(request: $name) -> NodeRequest { NodeRequest::$variant(request) }
            }
        )*
        $(
            $(#[$short_about])*
            #[derive(Clone, Copy, Debug)]
            pub struct $short;
            impl Request for $short { type Response = $short_response; }
            impl From<$short> for NodeRequest {
                fn from(_: $short) -> NodeRequest { NodeRequest::$short }
            }
        )*
    };
}

requests! {{
    /// Which of the hosts are this node, and at which addresses are they? In the order asked.
    Locate: LocateHosts { hosts: Vec<String>, } -> Vec<HostFacts>;
    /// Does a machine answer at this name, with a daemon or without? Gives the name if so.
    Contact: ContactHost { host: String, } -> Option<String>;
    /// Does something accept a connection at this port of the host? Gives its address if so.
    ContactPort: ContactPort { host: String, port: u16, } -> Option<String>;
    /// Which running daemon is that, and is it free to join?
    FindPeer: FindPeer { host: String, } -> PeerCandidate;
    /// To which member does that name lead from there? By its uuid.
    FindMember: FindMember { host: String, } -> String;
    /// The id of the pool in which the coordination service has that peer, if it is another one than this node's.
    FindOtherPool: FindOtherPool { node: Uuid, } -> Option<String>;
    /// Wait for a new member to show itself, but not for long.
    AwaitPeer: AwaitPeer { node: Uuid, } -> ();
    /// Wait for a former member to leave the built-in store, or take it out.
    AwaitGone: AwaitGone { node: Uuid, may_go: bool, } -> ();
    /// Run the `pre` hook scripts of a change that is about to be committed.
    PreHooks: RunPreHooks { event: String, arguments: Vec<String>, } -> ();
    /// Act on that revision for these volumes, after what the node is asked to do `first`, with the hook
    /// scripts before and after.
    Settle: ConvergeTo {
        revision: u64,
        volumes: Vec<String>,
        hooks: Option<RemoteHooks>,
        #[serde(default)]
        first: Vec<(Uuid, NodeRequest)>,
    } -> ();
    /// Every node has acted on what made these volumes grow, to that version: announce it to the clients.
    TellClients: AnnounceGrowth { volumes: Vec<(String, u32)>, } -> ();
    /// May these paths (host, path) become bricks? Creates missing directories; leaves no other mark.
    CheckBricks: CheckBricks {
        volume: String,
        bricks: Vec<(String, String)>,
        force: bool,
        any_device: bool,
        #[serde(default)]
        refuses_root_device: bool,
        /// A brick that makes room: overlapping it is fine.
        instead_of: Option<String>,
        /// The sender has compared the paths with the pool's bricks itself.
        compared: bool,
        /// What the bricks' host names lead to for the sender.
        #[serde(default)]
        addresses: BTreeMap<String, Vec<String>>,
    } -> CheckedBricks;
    /// Mark the brick roots as the volume's.
    MarkBricks: MarkBricks { volume_id: Uuid, bricks: Vec<(String, String)>, force: bool, } -> ();
    /// The change that marked them was taken back.
    UnmarkBricks: UnmarkBricks { volume_id: Uuid, bricks: Vec<(String, String)>, } -> ();
    /// Are the directories of the local bricks what the volume says?
    CheckStart: CheckStart { volume: String, force: bool, } -> ();
    /// Rows of `volume status`.
    Status: GetStatus { volume: String, detail: bool, } -> NodeStatus;
    /// A call into one brick process.
    BrickOp: CallBrick {
        volume: String,
        path: String,
        procedure: u32,
        name: String,
        input: Vec<u8>,
    } -> Dict;
    /// A call into a node's service of that name (`glustershd`, ...).
    ServiceOp: CallService {
        service: String,
        volume: String,
        procedure: u32,
        name: String,
        input: Vec<u8>,
    } -> Dict;
    /// SIGUSR1 with options to the local bricks, or to a service.
    Statedump: DumpState { volume: String, options: String, count: u32, } -> ();
    /// Rename the log of a brick (host, path), or of all, and have it opened anew.
    RotateLog: RotateLog { volume: String, brick: Option<(String, String)>, } -> ();
    /// Clear locks through a mount that ends at once; says how many.
    ClearLocks: ClearLocks {
        volume: String,
        path: String,
        kind: String,
        lock_type: String,
        opts: String,
    } -> String;
    /// What the check of an option's value needs from the node; only what is asked is looked at.
    OptionFacts: GetOptionFacts {
        volume: Option<String>,
        directories: Vec<String>,
        trash_dir: Option<String>,
        client_op_version: Option<u32>,
        /// Names of the site's own translators.
        #[serde(default)]
        translators: Vec<String>,
        /// Look for mounts of the volume that are connected to no daemon; ten seconds if there is one.
        #[serde(default)]
        mounts: bool,
    } -> NodeFacts;
    /// Write a state file; without a name it gets the time's. Returns its path.
    WriteState: WriteState { dir: String, file: Option<String>, text: String, } -> String;
    /// One step of a quota command.
    Quota: ChangeQuota { volume: String, ask: QuotaStep, } -> Option<String>;
    /// Read the volume's quota limits and their use through a mount that ends at once.
    QuotaUsage: GetQuotaUsage { volume: String, } -> Vec<QuotaUsage>;
    /// Run `glfsheal` on the volume; returns its output.
    HealTool: RunHealTool { volume: String, arguments: Vec<String>, } -> String;
    /// Be another node from now on.
    ChangeIdentity: ChangeIdentity { node: Uuid, } -> ();
    /// How far is the volume's rebalance process? With `stop` it ends after the file it moves.
    Rebalance: AskRebalance { volume: String, stop: bool, } -> RebalanceState;
    /// Stop this brick of a started volume until it is put back. With a `warning` the first request is refused in these words.
    RetireBrick: RetireBrick { volume: String, path: String, warning: Option<String>, } -> ();
    /// Stop this brick, whose place another one takes; if none does it starts again by itself.
    SuspendBrick: SuspendBrick { volume: String, path: String, } -> ();
    /// The brick that was suspended keeps its place: start it.
    ResumeBrick: ResumeBrick { volume: String, path: String, } -> ();
    /// Run a helper program of the installed release; returns its output.
    Execute: RunProgram { program: String, arguments: Vec<String>, } -> String;
    /// Can bricks and clients of this node encrypt with these files and ciphers? `None`: the usual ones of its GlusterFS.
    CheckEncryption: CheckEncryption {
        certificate: Option<String>,
        key: Option<String>,
        authorities: Option<String>,
        ciphers: Option<String>,
        revoked: Option<String>,
    } -> ();
    /// Whether the installed GlusterFS could run bricks of the volume.
    CheckRelease: CheckRelease {
        volume: String,
        /// The names of the site's own translators.
        translators: Vec<String>,
        is_compressed: bool,
    } -> ();
    /// Make the folder for changelogs, as a brick does at its start.
    MakeChangelogFolder: MakeChangelogFolder { path: String, } -> ();
    /// One step of what volumes or the pool have to do with NFS-Ganesha.
    Ganesha: StepGanesha { step: GaneshaStep, } -> ();
    /// Read a file of the working directory that all nodes are to have.
    ReadShared: ReadSharedFile { source: String, } -> SharedFile;
    /// A file that is the same on all nodes: write it.
    WriteShared: SharedFile {
        /// Below the working directory.
        path: String,
        mode: u32,
        bytes: Vec<u8>,
    } -> ();
    /// Mark these brick roots as copies that lack everything.
    MarkEmpty: MarkEmpty { paths: Vec<String>, } -> ();
    /// Flush these folders of bricks, as far as they exist.
    FlushFolders: FlushFolders { paths: Vec<String>, } -> ();
    /// Mark the folders of this brick for a second set. Says why if that is not through yet.
    MarkMetadataSet: MarkMetadataSet { marks: MetadataMarks, } -> Option<String>;
    /// What has the root of this brick that new bricks should have too? One without the mark of `volume_id` does not say.
    GetBrickRoot: GetBrickRoot { path: String, volume_id: Uuid, } -> BrickRoot;
    /// Give that to the root of this new brick, which has the mark.
    SetRootAttributes: SetRootAttributes { path: String, volume_id: Uuid, attributes: RootAttributes, } -> ();
    /// Give it back what it had before.
    RestoreRoot: RestoreRoot { path: String, volume_id: Uuid, } -> ();
    /// These bricks are about to start: let clients that ask for their ports wait for them.
    ExpectBricks: ExpectBricks { paths: Vec<String>, } -> ();
    /// Name a file of this brick of which the bricks with these ids all may lack something. None, if `reset-brick` has stopped it.
    FindUnhealed: FindUnhealed { path: String, ids: Vec<String>, } -> Option<String>;
    /// Name those of the ids whose bricks lack names in some folder of this brick.
    FindLackingNames: FindLackingNames { path: String, ids: Vec<String>, } -> BTreeSet<String>;
    /// Name the gfids of files of this brick that the scrubber has found corrupted.
    FindCorrupted: FindCorrupted { path: String, } -> BTreeSet<String>;
    /// Which versions do these fragments of a dispersed brick have? Without `gfids`: those that other bricks may lack.
    FragmentVersions: GetFragmentVersions { path: String, gfids: Option<Vec<Uuid>>, } -> FragmentVersions;
    /// Which machines have mounts at the volume's bricks here?
    FindMounts: FindMounts { volume: String, } -> MountsByBrick;
    /// For how long has the daemon here known a brick of the volume to run? Refused if none does.
    GetRunningTime: GetRunningTime { volume: String, } -> std::time::Duration;
    /// Which machines have their volfile of the volume from the daemon here?
    FindServed: FindServed { volume: String, } -> BTreeSet<String>;
    /// How many connections do the volume's mounts have to the daemon here, and to its bricks?
    CountMounts: CountMounts { volume: String, } -> super::MountConnections;
    /// Which other volumes have bricks in one process with those of this one? Let no further ones join while it has the `planned` id
    /// and version.
    FindNeighbours: FindNeighbours { volume: String, #[serde(default)] planned: Option<(Uuid, u32)>, } -> BTreeSet<String>;
    /// Which machines count as connected to the daemon here, for that volfile, and hear nothing from it?
    FindStranded: FindStranded { volume: String, } -> BTreeSet<String>;
    /// Name the pid of the volume's rebalance process here, also if its task was stopped.
    FindRebalance: FindRebalance { volume: String, } -> Option<String>;
    /// Which machines have a rebalance process at the volume's bricks here?
    FindRebalancing: FindRebalancing { volume: String, } -> BTreeSet<String>;
    /// Which of the volumes with these ids does the node know in a later version? None, if it uses the coordination service with the
    /// id `unless_in`.
    NewerVolumes: FindNewerVolumes { versions: BTreeMap<Uuid, u32>, unless_in: Option<Uuid>, } -> Vec<VolumeBricks>;
    /// Name a file that a client has open on this brick, or opens soon.
    FindOpenFile: FindOpenFile { volume: String, path: String, } -> Option<String>;
    /// Name a file or folder that a volume has made on this brick.
    FindAnyFile: FindAnyFile { path: String, } -> Option<String>;
    /// List a page of the files and folders of this brick: those after that path.
    ListEntries: ListEntries { path: String, after: String, } -> EntryPage;
    /// Name those of another brick's files that this one has too.
    FindPresent: FindPresent { path: String, entries: Vec<BrickEntry>, } -> BTreeSet<String>;
    /// Name one of another set's files and folders that cannot be in one volume with those of this brick. A brick without the mark
    /// of `volume_id` does not say.
    FindConflict: FindConflict { path: String, volume_id: Option<Uuid>, entries: Vec<BrickEntry>, } -> Option<String>;
    /// Name an attribute that one of another set's folders has, and the same folder of this brick lacks.
    FindLackingAttribute: FindLackingAttribute { path: String, folders: Vec<BrickEntry>, } -> Option<String>;
    /// Name a shard of a file on this brick.
    FindShard: FindShard { path: String, } -> Option<String>;
    /// Make the other copies remember, through a mount of `volfile`, that the bricks with these ids lack
    /// everything.
    BlameEmpty: BlameEmpty {
        volume: String,
        volfile: String,
        ids: Vec<String>,
        #[serde(default)]
        has_thin_arbiter: bool,
        replaced: bool,
    } -> ();
    /// Where would snapshots of the volume's bricks lie, called `name` and their number? Do the bricks run?
    PlanSnapshot: PlanSnapshot { volume: String, name: String, } -> Vec<PlannedBrick>;
    /// Write down brick snapshots that a command of this node is about to make.
    ClaimBricks: ClaimBricks { id: Uuid, record: Vec<u8>, } -> ();
    /// They are not to be.
    GiveUpBricks: GiveUpBricks { id: Uuid, } -> ();
    /// Have the volume's writers wait for that snapshot, or go on.
    HoldWrites: HoldWrites { volume: String, snapshot: Uuid, on: bool, } -> ();
    /// Take the snapshots with that id of the volume's bricks.
    TakeSnapshot: TakeSnapshot { id: Uuid, volume: String, } -> ();
    /// Remove brick snapshots that no volume has any more since that revision.
    RemoveBricks: RemoveUnowned { id: Uuid, since: u64, } -> ();
    /// What is known of the space that a snapshot takes.
    SnapshotSpace: GetSnapshotSpace { volume: String, } -> Vec<BrickSpace>;
    /// How full were the volume's bricks over the last hours?
    Trend: GetTrend { volume: String, } -> Vec<BrickTrend>;
    /// What do the workers say that replicate the volume's bricks to other sites?
    Workers: GetWorkers { volume: String, } -> Vec<BrickWorker>;
    /// What is to be said against replicating the volume to that one?
    VerifySecondary: VerifySecondary {
        volume: String,
        user: String,
        host: String,
        remote: String,
        port: u32,
    } -> Option<String>;
    /// The id of a volume of another site.
    FindRemoteVolume: FindRemoteVolume { host: String, volume: String, } -> String;
    /// Why do files not arrive there by rsync, if so?
    ProbeSync: ProbeSync { user: String, host: String, port: u32, volume: String, } -> Option<String>;
    /// Does the installed release know such a setting of sessions?
    CheckSetting: CheckSessionSetting { name: String, value: Option<String>, } -> SettingCheck;
    /// Forget how far that session of the volume has come.
    ResetSyncTime: ResetSyncTime {
        volume: String,
        session: u32,
        /// The secondary's id, if that was created anew since the session's last start.
        #[serde(default)]
        new_remote_id: Option<Uuid>,
    } -> ();
} {
    /// Seconds since 1970.
    TellTime -> String;
    /// Are the pool's keys there that another site is to be given, and the script that does it?
    CheckKeys -> ();
    /// Wait until clients of a daemon that has just gone have had time to find another one.
    AwaitClients -> ();
    /// Take away what the last shared storage volume has left in its brick here.
    ClearSharedStorage -> ();
    /// Where may the pool make bricks by itself, and what room is there?
    GetRoots -> NodeRoots;
    /// What does the clock say, how full is the working directory, and how far has the node read?
    GetMachine -> MachineFacts;
}}

/// Hook scripts for other nodes than the one that has the command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteHooks {
    pub event: String,
    pub pre: Vec<String>,
    /// The nodes were asked to run these before the commit.
    #[serde(default)]
    pub is_pre_done: bool,
    pub post: Vec<String>,
    /// The change is not taken back if a node fails, so that node runs `post` all the same.
    #[serde(default)]
    pub change_stays: bool,
}

impl CallBrick {
    pub fn new(volume: &Volume, brick: &Brick, procedure: BrickProc, input: &Dict) -> CallBrick {
        CallBrick {
            volume: volume.name.to_string(),
            path: brick.path.clone(),
            procedure: procedure.0,
            name: brick.path.clone(),
            input: input.encode(),
        }
    }

    /// Whether the brick's speed is tested first, for as long as the user wants.
    pub fn tests_speed(&self) -> bool {
        Dict::decode_or_empty(&self.input).is_ok_and(|input| input.contains("blk-cnt"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_of_other_builds_read_requests() {
        let check = |request: NodeRequest, text: &str| {
            assert_eq!(serde_json::to_string(&request).unwrap(), text);
            assert_eq!(serde_json::from_str::<NodeRequest>(text).unwrap(), request);
        };
        check(LocateHosts { hosts: vec!["h".into()] }.into(), r#"{"Locate":{"hosts":["h"]}}"#);
        let file = SharedFile { path: "events/x".into(), mode: 7, bytes: vec![1] };
        check(file.into(), r#"{"WriteShared":{"path":"events/x","mode":7,"bytes":[1]}}"#);
        check(ClearSharedStorage.into(), r#""ClearSharedStorage""#);
        let first = vec![(Uuid::nil(), ClearSharedStorage.into())];
        check(
            ConvergeTo { revision: 1, volumes: vec!["v".into()], hooks: None, first }.into(),
            r#"{"Settle":{"revision":1,"volumes":["v"],"hooks":null,"first":[["00000000-0000-0000-0000-000000000000","ClearSharedStorage"]]}}"#,
        );
        let gfids = QuotaStep::Gfids { path: "/d".into() };
        check(
            ChangeQuota { volume: "v".into(), ask: gfids }.into(),
            r#"{"Quota":{"volume":"v","ask":{"Gfids":{"path":"/d"}}}}"#,
        );
    }
}
