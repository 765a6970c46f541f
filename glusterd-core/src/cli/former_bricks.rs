//! Folders that have been bricks before, and whose contents would reach clients as wrong data. Stock's daemon takes them with `force`.
//!
//! Pure. The nodes say what a folder has (`host/former_files.rs`).

use super::bricks::PlacedBrick;
use crate::health::COUNTER_FILE;
use crate::host::{BRICK_ID_FILE, FILES_ARE_CURRENT, FormerContents};
use crate::model::{BrickSpec, Kind, Layout, Refusal, Volume};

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
    copies.iter().try_for_each(|copy| refuse_unhealed(copy, "clients would read them"))
}

/// The same for a brick that takes another one's place in a dispersed set. Clients pass old fragments over, but nothing lists them for
/// healing, so that the set only seems to have its redundancy.
pub fn refuse_former_fragments(brick: &PlacedBrick) -> Result<(), Refusal> {
    refuse_unhealed(brick, "files would be lost with the next brick")
}

fn refuse_unhealed(brick: &PlacedBrick, harm: &str) -> Result<(), Refusal> {
    let PlacedBrick { spec, checked, .. } = brick;
    let Some(file) = checked.former_file.as_deref().map(crate::host::shown_name) else {
        return Ok(());
    };
    Err(Refusal::staged(format!(
        "{spec} holds files from its time as a brick ({file:?} is one). They would not be healed, and {harm}. \
         Take an empty folder. Only if it is the very disk of the brick that it replaces, or nothing was written since it \
         left: create the file {}/{FILES_ARE_CURRENT} there and repeat the command.",
        spec.path
    )))
}

/// Refuses to reset a copy onto an earlier state of its own files, with force too. Healing passes over the files that it has,
/// and the finding `brick-set-back` would end.
pub fn refuse_set_back(copy: &PlacedBrick) -> Result<(), Refusal> {
    let PlacedBrick { spec, checked, .. } = copy;
    if !checked.is_set_back || checked.former_file.is_none() {
        return Ok(());
    }
    Err(Refusal::staged(format!(
        "{spec} was set back to an earlier state, as from a backup. Files that were changed since would not be healed, and clients \
         would read them. Move {0} aside, keep it until healing is over, and repeat the command. If its files are up to date: \
         remove {0}/{COUNTER_FILE} there and repeat the command.",
        spec.path
    )))
}

/// Refuses `copies` without data that would be full copies in `after`, also if an administrator vouches for them: what he says
/// of their age may be true of an arbiter too.
pub fn refuse_arbiters_as_copies(after: &Volume, copies: &[PlacedBrick]) -> Result<(), Refusal> {
    let is_full_copy =
        |new: &PlacedBrick| position(after, new).is_some_and(|at| !after.layout.is_arbiter(at));
    let found = copies.iter().find(|it| it.checked.is_vouched_without_data && is_full_copy(it));
    let Some(PlacedBrick { spec, .. }) = found else { return Ok(()) };
    Err(Refusal::staged(format!(
        "{spec} seems to have only empty files, like an arbiter. As a full copy it would give clients empty files. Take an empty folder."
    )))
}

fn position(after: &Volume, new: &PlacedBrick) -> Option<usize> {
    after.bricks.iter().position(|it| it.node == new.node && it.path == new.spec.path)
}

/// Refuses whole `sets` in which a copy is or may be behind another one, and gets another id in `after`, with force too. The others have noted
/// what it lacks under its former id: nothing would heal it, or its old contents would be healed over the new ones.
pub fn refuse_lost_heal_marks(after: &Volume, sets: &[PlacedBrick]) -> Result<(), Refusal> {
    let keeps_id = |brick: &PlacedBrick| {
        position(after, brick).map(|at| &after.bricks[at].id) == brick.checked.former_id.as_ref()
    };
    for set in sets.chunks(after.layout.leaf()).filter(|_| after.layout.kind == Kind::Replicate) {
        let renumbered =
            || set.iter().filter(|it| it.checked.former_file.is_some() && !keeps_id(it));
        for copy in renumbered() {
            // No copy blames itself, which is all that is known of one without a note.
            let is_meant = |id: &&String| match &copy.checked.former_id {
                Some(own) => own == *id,
                None => !copy.checked.blamed.contains(*id),
            };
            let blame = |other: &PlacedBrick| {
                Some((other.spec.clone(), other.checked.blamed.iter().find(is_meant)?.clone()))
            };
            if let Some((other, id)) = set.iter().find_map(blame) {
                return Err(lost_heal_marks(copy, &other, &id));
            }
        }
        // The copies that blame another one often have long indexes, so doubts come last.
        for copy in renumbered() {
            let mut others = set.iter().filter(|other| !std::ptr::eq(*other, copy));
            others.try_for_each(|other| refuse_unread_heal_marks(copy, other))?;
        }
    }
    Ok(())
}

fn refuse_unread_heal_marks(copy: &PlacedBrick, other: &PlacedBrick) -> Result<(), Refusal> {
    let Some(why) = &other.checked.blame_doubt else { return Ok(()) };
    let spec = &copy.spec;
    Err(Refusal::staged(format!(
        "It is not known whether {spec} lacks changes that {} has: {why}. Under another brick id they would not be healed, and \
         clients would read old data. Create the volume under its former name with all bricks in their former order, or of a single \
         copy. Only if {spec} is up to date, or gets its former id: create the file {}/{FILES_ARE_CURRENT} there and repeat the command. \
         Its names are then not compared with those of other sets.",
        other.spec, spec.path
    )))
}

/// `other` has noted that the copy `id` lacks changes.
fn lost_heal_marks(copy: &PlacedBrick, other: &BrickSpec, id: &str) -> Refusal {
    let PlacedBrick { spec, checked, .. } = copy;
    // With a note it is known that the id changes.
    let when = match checked.former_id {
        Some(_) => "its files are up to date".to_owned(),
        None => format!(
            "its files are up to date, or it was {id} and gets that id again (ids count from 0 in the order of the command)"
        ),
    };
    Refusal::staged(format!(
        "{spec} seems to lack changes that {other} has: files were waiting to be healed on the copy {id} when these were bricks. \
         Under another id they are not healed, and clients would read old data. Leave {spec} out, and add an empty folder as a \
         copy later; keep its files, of which some may be the newest. Only if {when}: create the file {}/{FILES_ARE_CURRENT} \
         there and repeat the command.",
        spec.path
    ))
}

/// [`refuse_other_fragments`] for each brick of whole `sets`.
pub fn refuse_reordered_fragments(layout: &Layout, sets: &[PlacedBrick]) -> Result<(), Refusal> {
    sets.iter().enumerate().try_for_each(|(at, brick)| refuse_other_fragments(layout, at, brick))
}

/// Refuses a brick for position `at` of a dispersed volume if it has the fragments of another place, with force too: clients would
/// put them together wrongly, without an error. A brick without a note does not say, so an administrator has to. Refuses fragments for
/// the other types of volumes too, and whole files for a dispersed one.
pub fn refuse_other_fragments(
    layout: &Layout,
    at: usize,
    brick: &PlacedBrick,
) -> Result<(), Refusal> {
    let PlacedBrick { spec, checked, .. } = brick;
    // Only the first files were looked at, so a brick with names alone may have fragments too.
    let has_files = matches!(checked.contents, FormerContents::Names | FormerContents::Data);
    if has_files && checked.has_fragments == Some(layout.kind != Kind::Disperse) {
        let (has, needs) = match layout.kind {
            Kind::Disperse => ("whole files", "fragments"),
            _ => ("fragments of a dispersed volume's files", "whole files"),
        };
        return Err(Refusal::staged(format!(
            "{spec} holds {has} from its time as a brick, and this volume's clients would take them for {needs}. Take an empty \
             folder. To get at the files, create a volume of the former type on the former bricks."
        )));
    }
    if layout.kind != Kind::Disperse || !has_files {
        return Ok(());
    }
    // Bricks are numbered set by set, and one that replaces another keeps its number.
    let was = checked.former_number.map(|it| it % layout.leaf() + 1);
    let (now, path) = (at % layout.leaf() + 1, &spec.path);
    let why = match was {
        Some(was) if was != now => format!(
            "{spec} holds files from its time as brick {was} of a set, and is named as brick {now}. Clients would read wrong data. Name \
             the bricks in their former order and number, or take empty folders. If its files were put there from the right brick: remove \
             {path}/{BRICK_ID_FILE} there, create the file {FILES_ARE_CURRENT} in each new brick that has files, and repeat the command."
        ),
        None if checked.former_file.is_some() => format!(
            "{spec} holds files from its time as a brick, and nothing says which brick of its set it was. In another order clients would \
             read wrong data, without an error. Take empty folders, or find the former order: it is in the line that has created the \
             volume in cmd_history.log, and in the volfile in the log of each mount. If it is this one: create the file \
             {FILES_ARE_CURRENT} in each new brick that has files, and repeat the command. Their names are then not compared with those of \
             other sets."
        ),
        _ => return Ok(()),
    };
    Err(Refusal::staged(why))
}

/// Refuses a new volume's `sets` of copies or fragments unless in each one all bricks or none hold files of their time as a brick, with force too.
/// Nothing says which are empty: clients that read from those see no files or empty ones, and healing can delete the files.
pub fn refuse_partly_empty(layout: &Layout, sets: &[PlacedBrick]) -> Result<(), Refusal> {
    let for_copies = "Create the volume of its full copies alone, start it, and add the empty bricks and the arbiters with \
                      'gluster volume add-brick'. The folder of a former arbiter has to be removed first.";
    sets.chunks(layout.leaf()).try_for_each(|set| refuse_partly_empty_set(layout, set, for_copies))
}

/// The same for sets that join a volume.
pub fn refuse_partly_empty_addition(layout: &Layout, sets: &[PlacedBrick]) -> Result<(), Refusal> {
    let for_copies = "Take empty folders, and copy the files that you need into a mount.";
    sets.chunks(layout.leaf()).try_for_each(|set| refuse_partly_empty_set(layout, set, for_copies))
}

/// Whether the folder holds names from its time as a brick.
pub fn has_former_contents(brick: &PlacedBrick) -> bool {
    matches!(brick.checked.contents, FormerContents::Names | FormerContents::Data)
}

/// `for_copies`: the advice unless the volume is dispersed.
fn refuse_partly_empty_set(
    layout: &Layout,
    set: &[PlacedBrick],
    for_copies: &str,
) -> Result<(), Refusal> {
    let kind = layout.kind;
    let has_files = |PlacedBrick { checked, .. }: &&PlacedBrick| match checked.contents {
        FormerContents::Links if set.iter().any(has_former_contents) => false,
        // Fragments for which an administrator vouches are healed to the empty bricks.
        FormerContents::Data if kind != Kind::Disperse => true,
        _ => checked.former_file.is_some(),
    };
    let Some(filled) = set.iter().find(has_files) else { return Ok(()) };
    if set.iter().all(|it| has_files(&it)) {
        return refuse_former_arbiter(layout, set);
    }
    // Copies that are not blamed pass for whole, and a client may read an empty one before 'heal full' has filled it.
    let advice = match kind {
        Kind::Disperse => format!(
            "Create the file {FILES_ARE_CURRENT} in each brick with files, repeat the command with the bricks in their former order, and let 'gluster volume heal \
             VOLUME full' fill the empty bricks before anybody uses the volume."
        ),
        _ => for_copies.to_owned(),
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
