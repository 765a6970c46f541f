//! What keeps the answer to a command, which volumes share a process, true until its change is made.
//!
//! The command changes an option that a process has once for all its volumes (decision 0144). Bricks are attached meanwhile, also without
//! any change of the pool, so no guard of its transaction would do.

use super::record::BrickKey;
use crate::model::Volume;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use uuid::Uuid;

#[derive(Debug, Default)]
pub(super) struct Sharing {
    /// By the volume's id, its last version from which such a change was planned.
    planned: BTreeMap<Uuid, u32>,
    /// The bricks that are being attached, each with the pid of its process.
    pub attaching: BTreeMap<BrickKey, i32>,
}

impl Sharing {
    /// Notes that a change is planned from this version of the volume with that id.
    pub fn note_plan(&mut self, id: Uuid, version: u32) {
        let noted = self.planned.entry(id).or_default();
        *noted = version.max(*noted);
    }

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
