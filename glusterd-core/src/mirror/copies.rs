//! Copies of a volume's folder beside it, as an administrator makes before an edit. They are no volumes: each brick would get a second
//! process, or a deleted volume would come back. Their volfiles still have the name of the original.

use super::disk;
use super::note::Note;
use super::tree::{Mirror, Report};
use crate::model::{Volume, VolumeName};
use crate::store::View;
use uuid::Uuid;

impl Mirror {
    /// Whether the folder that `volume` was read from is such a copy.
    pub(super) fn is_copy(&self, note: &Note, volume: &Volume) -> bool {
        let (name, id) = (&volume.name, volume.id.0);
        if note.own.contains(name) || !self.has_volfiles_of_other(name) {
            return false;
        }
        // The original may have been renamed since, or spoilt by the edit.
        let is_original = |other: &VolumeName| {
            self.volume_id(other).or(note.volume_id(other)) == Some(id)
                && !self.has_volfiles_of_other(other)
        };
        let is_copy =
            note.copies.get(name) == Some(&id) || self.volume_folders().iter().any(is_original);
        if is_copy {
            tracing::warn!(
                "vols/{name} is a copy of another volume's folder, and no volume. Move it out of vols: stock's daemon would load it"
            );
        }
        is_copy
    }

    /// Before the folders of volumes that `view` lacks are discarded or written over: afterwards nothing would tell their copies from
    /// volumes that were renamed by hand.
    pub(super) fn note_copies(&self, note: &mut Note, view: &View, report: &mut Report) {
        let leaving = |name: &VolumeName| {
            note.volume_id(name).filter(|id| view.volumes.get(name).is_none_or(|it| it.id.0 != *id))
        };
        let ids = Vec::from_iter(note.own.iter().filter_map(leaving));
        if ids.is_empty() {
            return;
        }
        let copy = |name: VolumeName| {
            let id = self.volume_id(&name)?;
            (ids.contains(&id) || note.copies.get(&name) == Some(&id)).then_some((name, id))
        };
        let others = self.volume_folders().into_iter().filter(|name| !note.own.contains(name));
        note.copies = others.filter_map(copy).collect();
        self.write_note(note, report);
    }

    fn has_volfiles_of_other(&self, name: &VolumeName) -> bool {
        let files = disk::names(&self.folder(name));
        let named = Vec::from_iter(files.iter().filter_map(|it| it.strip_suffix(".tcp-fuse.vol")));
        !named.is_empty() && !named.contains(&name.as_str())
    }

    /// The names in `vols`.
    pub(super) fn volume_folders(&self) -> Vec<VolumeName> {
        disk::names(&self.work.join("vols")).iter().filter_map(|it| VolumeName::parse(it)).collect()
    }

    /// As the folder's `info` has it.
    pub(super) fn volume_id(&self, name: &VolumeName) -> Option<Uuid> {
        Uuid::try_parse(&self.id_in_folder(name)?).ok()
    }
}
