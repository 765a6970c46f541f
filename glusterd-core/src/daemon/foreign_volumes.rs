//! Volumes and snapshots that a node has got after stock's daemon had detached it, where an administrator lets the former pool count.
//!
//! The answer is noted for each of them. The next start would not know that the node was detached, and would take them into the pool.

use super::changes::Comparison;
use super::decision::risk_line;
use crate::boot::Side;
use crate::mirror::Changes;
use crate::model::Volume;
use crate::store::Edit;
use std::sync::Arc;

impl Comparison<'_> {
    /// What `keep service` writes.
    pub(super) fn refuse_foreign(&self, changes: &Changes) -> Vec<Edit> {
        let volumes = self.foreign_volumes(changes);
        let volumes = volumes.map(|volume| Edit::NoteDeleted(volume.id, volume.name.clone()));
        let snapshots =
            changes.snapshots.iter().filter_map(|it| self.files.snapshots.get(&it.name));
        volumes.chain(snapshots.map(|it| Edit::RefuseSnapshot(Box::new((**it).clone())))).collect()
    }

    /// Lines for the question, one for each volume that this answer gives up.
    pub(super) fn risk_for_foreign(&self, changes: &Changes) -> String {
        let line = |volume: &Arc<Volume>| {
            let effect = format!(
                "removes the configuration of volume {} from this node, and ends its bricks here, which keep their files",
                volume.name
            );
            risk_line(Side::Service, &effect)
        };
        self.foreign_volumes(changes).map(line).collect()
    }

    /// Those that this daemon has not written, and that the pool does not have.
    fn foreign_volumes(&self, changes: &Changes) -> impl Iterator<Item = &Arc<Volume>> {
        let there = &self.versioned.view.volumes;
        let new =
            changes.volumes.iter().filter(|it| it.was.map(|it| it.id) != it.now.map(|it| it.id));
        new.filter_map(|it| self.files.volumes.get(&it.what))
            .filter(move |volume| there.values().all(|known| known.id != volume.id))
    }
}
