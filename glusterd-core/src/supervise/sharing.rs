//! Tells a command which volumes share a process, and keeps the answer true until the command's change is made.
//!
//! The command changes an option that a process has once for all its volumes (decision 0144). Bricks are attached meanwhile, also without
//! any change of the pool, so no guard of its transaction would do.

use super::record::BrickKey;
use super::supervisor::Supervisor;
use crate::model::Volume;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

#[derive(Debug, Default)]
pub(super) struct Sharing {
    /// By the volume's id, its last version from which such a change was planned.
    planned: BTreeMap<Uuid, u32>,
    /// The bricks that are being attached, each with the pid of its process.
    pub attaching: BTreeMap<BrickKey, i32>,
}

impl Sharing {
    /// A later version has the change, or has kept it from being made.
    pub fn may_change(&self, volume: &Volume) -> bool {
        self.planned.get(&volume.id.0).is_some_and(|version| volume.version <= *version)
    }
}

/// Takes the brick out of [`Sharing::attaching`] when its start is over, or is given up.
pub(super) struct StartingBrick<'a> {
    pub sharing: &'a Mutex<Sharing>,
    pub key: &'a BrickKey,
}

impl Drop for StartingBrick<'_> {
    fn drop(&mut self) {
        self.sharing.lock().attaching.remove(self.key);
    }
}

impl Supervisor {
    /// The other volumes that have a brick in a process with one of this volume. `planned`: its id and version. No further volume joins
    /// it, and it joins none, until it has a later version.
    pub fn neighbours(&self, volume: &str, planned: Option<(Uuid, u32)>) -> BTreeSet<String> {
        let mut sharing = self.sharing.lock();
        if let Some((id, version)) = planned {
            let noted = sharing.planned.entry(id).or_default();
            *noted = version.max(*noted);
        }
        let records = self.bricks.lock();
        let running = records.iter().filter_map(|(key, it)| Some((key, it.state.running()?.pid)));
        let attaching = sharing.attaching.iter().map(|(key, pid)| (key, *pid));
        let (own, others): (Vec<_>, Vec<_>) =
            running.chain(attaching).partition(|(key, _)| key.volume.as_str() == volume);
        let pids = BTreeSet::from_iter(own.into_iter().map(|(_, pid)| pid));
        let shared = others.into_iter().filter(|(_, pid)| pids.contains(pid));
        shared.map(|(key, _)| key.volume.to_string()).collect()
    }
}
