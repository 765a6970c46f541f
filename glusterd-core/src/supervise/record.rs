//! What this daemon knows of its processes: started, found, stopped, dead.

use crate::host::ProcessRef;
use crate::model::{Brick, Volume, VolumeId, VolumeName};
use crate::store::View;
use std::collections::BTreeMap;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

/// A brick of this node.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct BrickKey {
    pub volume: VolumeName,
    pub path: String,
}

impl BrickKey {
    pub fn new(volume: &VolumeName, path: &str) -> BrickKey {
        BrickKey { volume: volume.clone(), path: path.to_owned() }
    }

    /// The brick of this node, with its volume.
    pub fn find<'v>(&self, view: &'v View) -> Option<(&'v Volume, &'v Brick)> {
        let volume = view.any_volume(self.volume.as_str())?;
        let (_, brick) = volume.local_bricks(view.me).find(|(_, brick)| brick.path == self.path)?;
        Some((volume, brick))
    }
}

/// A live process. Multiplexed bricks share one, and all of this.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Running {
    pub pid: i32,
    /// 0 for daemons without one.
    pub port: u16,
    /// Also the argument by which the process is recognised.
    pub socket: String,
    /// Whether it was started so that it takes in more bricks.
    pub is_multiplexing: bool,
}

impl Running {
    /// One that listens on no port, and is nobody's to share.
    pub fn portless(pid: i32, socket: String) -> Running {
        Running { pid, port: 0, socket, is_multiplexing: false }
    }

    pub fn reference(&self) -> ProcessRef {
        ProcessRef { pid: self.pid, marker: self.socket.clone() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    Running(Running),
    /// It ended by itself, or could not be started. Stays so until something changes.
    Dead,
    /// Not wanted, and seen not to run.
    Stopped,
}

impl State {
    pub fn running(&self) -> Option<&Running> {
        match self {
            State::Running(running) => Some(running),
            State::Dead | State::Stopped => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrickRecord {
    pub volume_id: VolumeId,
    /// This node's name in the brick.
    pub host: String,
    pub pid_file: String,
    /// The last start of the volume that was acted on.
    pub epoch: u64,
    pub state: State,
    /// When it was started or adopted, or that has failed.
    pub since: Instant,
    /// Of one that has not come up under this start, or whose process is to be adopted.
    pub retry: Option<BrickRetry>,
    /// `reset-brick` has stopped it since that start: an administrator gives up what only this brick has.
    pub is_retired: bool,
}

/// When a brick that has not come up is tried again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrickRetry {
    pub(super) failures: u32,
    pub(super) again: Instant,
    /// What was wrong the last time.
    pub(super) why: String,
    /// `replace-brick` has stopped it, and has not said what became of its change.
    pub(super) is_suspended: bool,
}

/// A brick's leaving of a shared process.
#[derive(Debug)]
pub struct Detach {
    pub(super) at: Instant,
    /// The path of the process's log.
    pub(super) log: String,
}

pub type BrickRecords = BTreeMap<BrickKey, BrickRecord>;

/// How many bricks the process carries.
pub fn bricks_of(records: &BrickRecords, process: &Running) -> usize {
    records.values().filter(|record| record.state.running() == Some(process)).count()
}

/// Which bricks a volume had when it was last looked at, and the requests that are still to come.
#[derive(Debug)]
pub struct Watched {
    pub(super) bricks: Vec<(String, u64)>,
    pub(super) _requests: Option<AbortOnDropHandle<()>>,
}

pub type WatchedVolumes = BTreeMap<VolumeName, Watched>;

/// A request to serve a brick, which a shared process has yet to answer.
#[derive(Debug)]
pub struct UnansweredAttach {
    pub volume: VolumeName,
    pub pid: i32,
    /// The brick was to be stopped meanwhile.
    pub is_unwanted: bool,
}
