//! Folders that have been bricks before, and whose contents would reach clients as wrong data. Stock's daemon takes them with `force`.
//!
//! Pure. The nodes say what a folder has (`host/former_files.rs`).

use super::bricks::PlacedBrick;
use crate::host::{BRICK_ID_FILE, FILES_ARE_CURRENT, FormerContents};
use crate::model::{Kind, Layout, Refusal, Volume};

/// Refuses bricks for a volume that were emptied with `rm -r *`, with force too.
pub fn refuse_left_links(bricks: &[PlacedBrick]) -> Result<(), Refusal> {
    let emptied = bricks.iter().find(|it| it.checked.contents == FormerContents::Links);
    let Some(emptied @ PlacedBrick { spec, .. }) = emptied else { return Ok(()) };
    // Names with a dot may be all that the volume has had, so nobody is told to remove anything beside them.
    refuse_former_files(std::slice::from_ref(emptied))?;
    Err(Refusal::staged(format!(
        "{spec} still holds files from its time as a brick in its folder .glusterfs. Healing or a rebalance could take them for up to \
         date, and clients would read them. Run 'rm -r {}/.glusterfs' there and repeat the command.",
        spec.path
    )))
}

/// Refuses further copies that hold files of their time as a brick, with force too: healing would pass these files over,
/// and clients would read them. Stock takes such a brick.
pub fn refuse_former_files(copies: &[PlacedBrick]) -> Result<(), Refusal> {
    let found =
        |brick: &PlacedBrick| Some((brick.spec.clone(), brick.checked.former_file.clone()?));
    let Some((brick, file)) = copies.iter().find_map(found) else { return Ok(()) };
    Err(Refusal::staged(format!(
        "{brick} holds files from its time as a brick ({file:?} is one). They would not be healed, and clients would \
         read them. Take an empty folder. Only if it is the very disk of the brick that it replaces, or nothing was \
         written since it left: create the file {}/{FILES_ARE_CURRENT} there and repeat the command.",
        brick.path
    )))
}

/// Refuses `copies` without data that would be full copies in `after`, also if an administrator vouches for them: what he says
/// of their age may be true of an arbiter too.
pub fn refuse_arbiters_as_copies(after: &Volume, copies: &[PlacedBrick]) -> Result<(), Refusal> {
    let is_full_copy = |new: &PlacedBrick| {
        let at = after.bricks.iter().position(|it| it.node == new.node && it.path == new.spec.path);
        at.is_some_and(|at| !after.layout.is_arbiter(at))
    };
    let found = copies.iter().find(|it| it.checked.is_vouched_without_data && is_full_copy(it));
    let Some(PlacedBrick { spec, .. }) = found else { return Ok(()) };
    Err(Refusal::staged(format!(
        "{spec} seems to have only empty files, like an arbiter. As a full copy it would give clients empty files. Take an empty folder."
    )))
}

/// Refuses whole sets of a dispersed volume in which a brick has the fragments of another place, with force too: clients would put
/// them together wrongly, without an error. Bricks that have never run under this daemon do not say.
pub fn refuse_reordered_fragments(layout: &Layout, sets: &[PlacedBrick]) -> Result<(), Refusal> {
    if layout.kind != Kind::Disperse {
        return Ok(());
    }
    let with_data =
        sets.iter().enumerate().filter(|(_, it)| it.checked.contents == FormerContents::Data);
    for (at, PlacedBrick { spec, checked, .. }) in with_data {
        // Bricks are numbered set by set, and one that replaces another keeps its number.
        let (now, was) = (at % layout.leaf(), checked.former_number.map(|it| it % layout.leaf()));
        if let Some(was) = was.filter(|was| *was != now) {
            return Err(Refusal::staged(format!(
                "{spec} holds files from its time as brick {} of a set, and is named as brick {}. Clients would read wrong data. Name \
                 the bricks in their former order and number, or take empty folders. If its files were put there from the right \
                 brick: remove {}/{BRICK_ID_FILE} there and repeat the command.",
                was + 1,
                now + 1,
                spec.path
            )));
        }
    }
    Ok(())
}

/// Refuses a new volume's `set` of copies or fragments unless all or none hold files of their time as a brick, with force too.
/// Nothing says which are empty: clients that read from those see no files or empty ones, and healing can delete the files.
pub fn refuse_partly_empty(layout: &Layout, set: &[PlacedBrick]) -> Result<(), Refusal> {
    let kind = layout.kind;
    let is_full = |it: &PlacedBrick| {
        matches!(it.checked.contents, FormerContents::Names | FormerContents::Data)
    };
    let has_files = |PlacedBrick { checked, .. }: &&PlacedBrick| match checked.contents {
        FormerContents::Links if set.iter().any(is_full) => false,
        // Fragments for which an administrator vouches are healed to the empty bricks.
        FormerContents::Data if kind != Kind::Disperse => true,
        _ => checked.former_file.is_some(),
    };
    let Some(filled) = set.iter().find(has_files) else { return Ok(()) };
    if set.iter().all(|it| has_files(&it)) {
        return refuse_former_arbiter(layout, set);
    }
    // Of copies, 'heal full' crawls a single one, which may be empty.
    let advice = match kind {
        Kind::Disperse => format!(
            "Create the file {FILES_ARE_CURRENT} in each brick with files, repeat the command, and let 'gluster volume heal \
             VOLUME full' fill the empty bricks before anybody uses the volume."
        ),
        _ => "Create the volume of its full copies alone, start it, and add the empty bricks and the arbiters with 'gluster \
              volume add-brick'."
            .to_owned(),
    };
    Err(Refusal::staged(format!(
        "{} holds files from its time as a brick, and not all bricks of its set seem to. Clients may list no files, and healing \
         could delete them. {advice}",
        filled.spec
    )))
}

/// An arbiter has all names and no data, and nothing on it says so.
fn refuse_former_arbiter(layout: &Layout, set: &[PlacedBrick]) -> Result<(), Refusal> {
    let full_copies = set.iter().enumerate().filter(|(at, _)| !layout.is_arbiter(*at));
    let mut full_copies = full_copies.map(|(_, brick)| brick);
    let empty = full_copies.find(|it| it.checked.contents == FormerContents::Names);
    let filled = set.iter().find(|it| it.checked.contents == FormerContents::Data);
    let Some((empty, filled)) = empty.zip(filled) else { return Ok(()) };
    Err(Refusal::staged(format!(
        "{} seems to have only empty files, like an arbiter, and {} has files with data. Clients would read empty files. Name an \
         arbiter last in its set, with 'replica 3 arbiter 1'. If it is a full copy: create the file {}/{FILES_ARE_CURRENT} there \
         and repeat the command.",
        empty.spec, filled.spec, empty.spec.path
    )))
}
