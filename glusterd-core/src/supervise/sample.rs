//! Small pools for tests: volumes from a few words, and processes in memory that answer calls.

use super::process_client::{ProcessCall, ProcessClient};
use crate::host::fake::FakeHost;
use crate::model::{
    Brick, Kind, Layout, NodeId, Peer, PeerState, ReplicationSession, ReplicationState,
    SecondaryVolume, SnapshotName, SnapshotOf, Status, Volume, VolumeId, VolumeName,
    VolumeSnapshot,
};
use crate::rpc::Dict;
use crate::rpc::brick::{BrickAnswer, BrickProc};
use crate::rpc::client::CallError;
use crate::store::View;
use async_trait::async_trait;
use parking_lot::Mutex;
use std::sync::Arc;
use uuid::Uuid;

pub const ME: NodeId = NodeId(Uuid::from_u128(1));
pub const OTHER: NodeId = NodeId(Uuid::from_u128(2));

pub fn name(text: &str) -> VolumeName {
    VolumeName::parse(text).unwrap()
}

pub fn brick(node: NodeId, path: &str) -> Brick {
    Brick::new(node, "h", path)
}

/// A started volume under start 1; its id follows from its name. More than one brick: replicated.
pub fn volume(text: &str, paths: &[&str]) -> Volume {
    let id = text.bytes().fold(100u128, |sum, byte| sum * 256 + u128::from(byte));
    let layout = match paths.len() {
        0 | 1 => Layout::DISTRIBUTE,
        n => Layout { kind: Kind::Replicate, replica: n as u32, ..Layout::DISTRIBUTE },
    };
    let bricks = paths.iter().map(|path| brick(ME, path)).collect();
    let new = Volume::new(name(text), VolumeId(Uuid::from_u128(id)), layout, bricks);
    Volume { status: Status::Started, start_epoch: 1, ..new }
}

/// The volume `v`, whose bricks have their ids by their positions, as after `replace-brick`.
pub fn numbered(paths: &[&str]) -> Volume {
    let mut volume = volume("v", paths);
    for (position, brick) in volume.bricks.iter_mut().enumerate() {
        brick.id = format!("v-client-{position}");
    }
    volume
}

/// A snapshot of the volume `parent`, without bricks; taken in 1970.
pub fn snapshot(text: &str, parent: &str) -> VolumeSnapshot {
    let taken = SnapshotName::parse(text).unwrap();
    let of = SnapshotOf { snapshot: taken.clone(), parent: name(parent) };
    VolumeSnapshot {
        name: taken,
        id: Uuid::nil(),
        description: None,
        created_ms: 0,
        tells_parent_id: false,
        volume: Arc::new(Volume { snapshot: Some(of), ..volume("a", &[]) }),
    }
}

/// Created at [`ME`], with the volume of that name.
pub fn session(secondary: &str) -> ReplicationSession {
    ReplicationSession {
        number: 1,
        owner: ME,
        secondary: SecondaryVolume::parse(secondary).unwrap(),
        remote_id: VolumeId(Uuid::from_u128(3)),
        state: ReplicationState::Created,
        starts: 0,
        settings: Vec::new(),
        may_be_incomplete: false,
    }
}

pub fn view(volumes: Vec<Volume>) -> View {
    let mut view = View::alone(ME);
    let named = volumes.into_iter().map(|v| (v.name.clone(), Arc::new(v)));
    view.volumes = Arc::new(named.collect());
    view
}

/// With [`OTHER`] as a member.
pub fn with_other(mut view: View) -> View {
    let (hostnames, state) = (vec!["other".to_owned()], PeerState::Befriended);
    Arc::make_mut(&mut view.peers).insert(OTHER, Peer { id: OTHER, hostnames, state });
    view
}

pub fn with_global(mut view: View, key: &str, value: &str) -> View {
    Arc::make_mut(&mut view.global).options.set(key, value);
    view
}

/// Answers every call with success and does what it asks of the fake machine.
#[derive(Debug)]
pub struct FakeProcessClient {
    pub host: Arc<FakeHost>,
    pub calls: Mutex<Vec<(BrickProc, String)>>,
    /// `op_ret` of the answers.
    pub answer: Mutex<i32>,
}

impl FakeProcessClient {
    pub fn new(host: Arc<FakeHost>) -> FakeProcessClient {
        FakeProcessClient { host, calls: Mutex::default(), answer: Mutex::new(0) }
    }

    pub fn calls(&self) -> Vec<(BrickProc, String)> {
        std::mem::take(&mut *self.calls.lock())
    }
}

#[async_trait]
impl ProcessClient for FakeProcessClient {
    async fn listener(&self, _socket: &str) -> Option<i32> {
        None
    }

    async fn call(&self, socket: &str, call: ProcessCall) -> Result<BrickAnswer, CallError> {
        use crate::host::Host;
        let processes = self.host.processes();
        let Some(process) = processes.into_iter().find(|process| process.has(socket)) else {
            return Err(CallError::Connect(std::io::ErrorKind::ConnectionRefused.into()));
        };
        self.calls.lock().push((call.procedure, call.name.clone()));
        let op_ret = *self.answer.lock();
        if op_ret == 0 && call.procedure == BrickProc::SVC_ATTACH {
            assert!(!call.input.is_empty());
            let pid_file = call.dict.str("pidfile").unwrap();
            let text = format!("{}\n", process.pid);
            self.host.write(pid_file, text.as_bytes()).await.unwrap();
        }
        let mut output = Dict::new();
        if op_ret == 0 && call.procedure == BrickProc::XLATOR_DEFRAG {
            output.set_int("status", crate::model::DefragStatus::Stopped.code());
        }
        Ok(BrickAnswer { op_ret, op_errno: 0, op_errstr: String::new(), output })
    }
}
