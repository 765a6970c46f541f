//! Keeps a volume from sharing a process with further ones while a command changes an option that a process has once for all its volumes.
//!
//! The command first asks which volumes share a process (decision 0144). A guard in its transaction cannot keep that answer true, since
//! bricks are also attached without any change of the pool.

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

    /// Whether a planned change may still be made to this version. A later version has the change already, or makes its commit fail.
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
