//! What goes wrong on a machine in memory.

use super::FakeHost;
use crate::host::BrickUsage;
use std::collections::{BTreeMap, VecDeque};

/// Of a brick of which nothing else is said.
pub const ROOMY: BrickUsage = BrickUsage {
    total_bytes: 2 << 30,
    free_bytes: 1 << 30,
    total_inodes: 1000,
    free_inodes: 900,
    to_heal: 0,
    corrupted: 0,
    is_read_only: false,
    checked_at: None,
};

/// What goes wrong, and how often.
#[derive(Clone, Debug, Default)]
pub struct Faults {
    /// Exit codes of the next launches; 0 lets one pass. Afterwards the percentage decides.
    pub next_exits: VecDeque<i32>,
    /// Launches out of a hundred that fail with code 1.
    pub launch_fails_percent: u64,
    /// Processes do not end on TERM.
    pub ignores_term: bool,
    /// Lookups of names fail.
    pub lacks_names: bool,
    /// Reads and overwrites of files and attributes below this folder never end.
    pub hung_folder: Option<&'static str>,
    /// Of bricks that are not roomy.
    pub usage: BTreeMap<String, BrickUsage>,
}

impl FakeHost {
    pub fn set_faults(&self, faults: Faults) {
        self.state.lock().faults = faults;
    }

    /// How many reads and writes have begun below [`Faults::hung_folder`]. On a real machine each would keep a thread.
    pub fn hung_calls(&self) -> usize {
        self.state.lock().hung_calls
    }

    pub(super) async fn await_disk(&self, path: &str) {
        if self.state.lock().faults.hung_folder.is_some_and(|it| path.starts_with(it)) {
            self.state.lock().hung_calls += 1;
            std::future::pending().await
        }
    }

    pub(super) fn look_up_name(&self) -> std::io::Result<()> {
        match self.state.lock().faults.lacks_names {
            true => Err(std::io::ErrorKind::TimedOut.into()),
            false => Ok(()),
        }
    }

    /// Whether somebody takes connections there.
    pub fn set_reachable(&self, host: &str, reachable: bool) {
        let known = &mut self.state.lock().reachable;
        known.retain(|name| name != host);
        known.extend(reachable.then(|| host.to_owned()));
    }
}
