//! What a machine in memory has beside its folders.

use super::super::{Command, HookRun, OperatorEvent, Process, Signal};
use super::Faults;
use std::collections::{BTreeMap, BTreeSet};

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
}
