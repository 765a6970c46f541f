//! What happens to bricks and clients when one of two states of a volume is chosen.

use super::volume::Volume;

/// What choosing `kept` does where `other` has been in use. Each text goes on a sentence whose subject is the command that chooses.
pub fn effects_on_bricks(kept: &Volume, other: &Volume) -> Vec<String> {
    let mut told = Vec::new();
    let left_out = other.bricks.iter().filter(|brick| !kept.has_brick_at(brick));
    let gone = Vec::from_iter(left_out.map(|it| it.spec().to_string())).join(", ");
    if !gone.is_empty() {
        told.push(format!("takes {gone} out of the volume, with all files that only they have"));
    }
    let further = further_copies(kept, other).join(", ");
    if !further.is_empty() {
        told.push(format!(
            "has {further} among the copies. A brick that the other side has removed is not healed of what it missed: clients \
             can read former contents until 'gluster volume reset-brick' has given it an empty folder"
        ));
    }
    if other.is_started() && !kept.is_started() {
        told.push("stops the volume, and its clients fail".to_owned());
    }
    told
}

/// Bricks of `kept` whose sets `other` has without them. They were added here or removed there: versions do not say which, since
/// both sides may have gone on.
fn further_copies(kept: &Volume, other: &Volume) -> Vec<String> {
    let sets = kept.bricks.chunks(kept.layout.leaf());
    let shared = sets.filter(|set| set.iter().any(|brick| other.has_brick_at(brick)));
    let left = shared.flatten().filter(|brick| !other.has_brick_at(brick));
    left.map(|brick| brick.spec().to_string()).collect()
}
