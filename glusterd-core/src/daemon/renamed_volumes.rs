//! Volumes that somebody has renamed in the files, as users of stock's daemon do: the same id under another name.

use super::changes::{Compared, Comparison};
use super::reconcile::taken_volume;
use crate::boot::Side;
use crate::mirror::{Changed, volume_state};
use crate::model::{Brick, Kind, Volume, VolumeName};
use crate::store::Edit;

const OTHER_IDS: &str = ". Its bricks have other ids there (brick-id), so what waited to be healed under the former ones would never be";

/// One volume. Neither side has the other one's name.
pub(super) struct Renaming<'a> {
    files: &'a Volume,
    there: &'a Volume,
}

impl Comparison<'_> {
    /// `name`: the former or the new one.
    pub(super) fn renaming(&self, name: &VolumeName) -> Option<Renaming<'_>> {
        let (ours, theirs) = (&self.files.volumes, &self.versioned.view.volumes);
        let id = ours.get(name).or(theirs.get(name))?.id;
        let files = ours.values().find(|it| it.id == id && !theirs.contains_key(&it.name))?;
        let there = theirs.values().find(|it| it.id == id && !ours.contains_key(&it.name))?;
        [&files.name, &there.name].contains(&name).then_some(Renaming { files, there })
    }

    pub(super) fn renamed(
        &self,
        renaming: &Renaming<'_>,
        changed: &Changed<VolumeName>,
        found: &mut Compared,
    ) {
        // The former name may be told as deleted too; the new one stands for both.
        let Some(now) = changed.now else { return };
        let Renaming { files, there } = *renaming;
        let (new, former) = (&files.name, &there.name);
        match (self.decided, self.doubt(renaming)) {
            (None, Some(doubt)) => found.undecided.push(format!(
                "volume {former} of the coordination service is called {new} in this node's files, and {doubt}{}",
                if has_other_ids(&self.renamed_volume(renaming), there) { OTHER_IDS } else { "" }
            )),
            (Some(Side::Service), _) => found.edits.push(Edit::NoteDeleted(files.id, new.clone())),
            (None, None) | (Some(Side::Files), _) => {
                tracing::info!("volume {former} was renamed to {new} in the files");
                let volume = self.renamed_volume(renaming);
                found.edits.push(Edit::ForgetVolume(former.clone()));
                found.edits.push(Edit::TakeVolume(Box::new(volume), now));
                let known = &self.versioned.view.snapshots;
                let snapshots = self.files.snapshots.iter();
                let moved = snapshots.filter(|(name, it)| it.parent() == new && known.get(*name).is_some_and(|there| there.id == it.id));
                found.edits.extend(moved.map(|(_, it)| Edit::TakeSnapshot(Box::new((**it).clone()))));
            }
        }
    }

    /// Copies note by brick id what others lack, and whoever replaces the name in all files changes the ids too. So they stay, unless another
    /// daemon may have run the volume with the new ones.
    fn renamed_volume(&self, renaming: &Renaming<'_>) -> Volume {
        let Renaming { files, there } = *renaming;
        let mut volume = taken_volume(files, Some(there));
        if !there.is_started() && self.has_same_info(renaming) {
            let pairs = volume.bricks.iter_mut().zip(&there.bricks);
            pairs.for_each(|(brick, former)| brick.id.clone_from(&former.id));
        }
        volume
    }

    fn has_same_info(&self, Renaming { files, there }: &Renaming<'_>) -> bool {
        let state = |volume| volume_state(volume, self.versioned.view.op_version());
        state(files) == state(there)
    }

    /// Why the new name is not simply taken.
    fn doubt(&self, renaming: &Renaming<'_>) -> Option<&'static str> {
        let (view, Renaming { files, there }) = (&self.versioned.view, renaming);
        let has_snapshots = view.snapshots.values().any(|it| *it.parent() == there.name);
        if view.deleted.has(files.id, files.name.as_str()) {
            Some("the pool has given that name up")
        } else if there.is_started() {
            Some(
                "it is started: under the new name its bricks start anew, and clients have to mount again",
            )
        } else if !self.has_same_info(renaming) || files.quota != there.quota {
            Some("more than the name differs")
        } else if has_snapshots || !there.sessions.is_empty() {
            Some("it has snapshots or replication sessions, whose files must have the new name too")
        } else if there.layout.thin_arbiter > 0 {
            Some(
                "its thin arbiter would forget which copy is behind, so nothing may wait to be healed",
            )
        } else {
            None
        }
    }
}

fn has_other_ids(volume: &Volume, former: &Volume) -> bool {
    let is_renumbered = |brick: &Brick| {
        former.bricks.iter().any(|it| it.reference() == brick.reference() && it.id != brick.id)
    };
    volume.layout.kind == Kind::Replicate && volume.bricks.iter().any(is_renumbered)
}
