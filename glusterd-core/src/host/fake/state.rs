//! What a machine in memory has beside its folders, and what it has at first.

use super::super::{Command, Dirs, HookRun, OperatorEvent, Process, Signal};
use super::{FakeHost, Faults, MemFs, MemNode, MemSnapshots};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::watch;

#[derive(Debug, Default)]
pub(super) struct FakeState {
    pub processes: BTreeMap<i32, Process>,
    pub files: BTreeMap<String, Vec<u8>>,
    pub open: BTreeSet<(i32, String)>,
    pub ports: BTreeSet<u16>,
    pub last_pid: i32,
    pub chance: u64,
    pub faults: Faults,
    pub launched: Vec<Command>,
    pub signals: Vec<(i32, Signal)>,
    pub hooks: Vec<HookRun>,
    pub events: Vec<OperatorEvent>,
    pub local: BTreeSet<String>,
    pub reachable: BTreeSet<String>,
    /// Reads and writes that have begun below [`Faults::hung_folder`].
    pub hung_calls: usize,
}

impl FakeHost {
    /// A machine with `/`, `/tmp` and a mount on `/bricks`. `seed` decides everything random.
    pub fn new(seed: u64) -> FakeHost {
        let fs = MemFs::default();
        fs.put("/bricks", MemNode { dev: 2, ..MemNode::default() });
        fs.put("/tmp", MemNode::default());
        let files = [("/proc/self/mountinfo".to_owned(), Vec::new())].into();
        let state = FakeState { last_pid: 1000, chance: seed, files, ..FakeState::default() };
        FakeHost {
            dirs: Dirs::default(),
            snapshots: MemSnapshots::of(fs.clone()),
            fs,
            state: Mutex::new(state),
            changed: watch::Sender::new(0),
            held: watch::Sender::new(false),
        }
    }
}
