//! Whether a change of the history has renamed a node, and whether renaming it back undoes just that.
//!
//! Pure.

use crate::model::{Brick, Refusal};
use crate::options::MASTERS;
use crate::store::View;
use crate::store::history::{Difference, HistoryEntry};

/// The names of a node before and after, if the change has given it another one: bricks and masters follow.
pub(super) fn renaming(entry: &HistoryEntry) -> Option<(&str, &str)> {
    let of_node = |one: &&Difference| one.volume.is_empty() && one.what == "peer";
    let named = entry.differences.iter().find(of_node)?;
    let follows = |one: &Difference| ["bricks", MASTERS].contains(&&*one.what) || one == named;
    let names = named.before.as_deref().zip(named.after.as_deref());
    names.filter(|_| entry.differences.iter().all(follows))
}

/// # Errors
/// A brick has the `new` name of its node, and not from the change `entry`. Its clients may not reach the `old` one.
pub(super) fn refuse_other_bricks(
    view: &View,
    entry: &HistoryEntry,
    old: &str,
    new: &str,
) -> Result<(), Refusal> {
    for volume in view.volumes.values() {
        let is_own = |it: &&Difference| it.volume == volume.name.as_str() && it.what == "bricks";
        let before = entry.differences.iter().find(is_own).and_then(|it| it.before.as_deref());
        let was_renamed = |brick: &Brick| {
            let former = format!("{old}:{}", brick.path);
            before.is_some_and(|all| all.split(' ').any(|it| it.eq_ignore_ascii_case(&former)))
        };
        let mut named = volume.bricks.iter().filter(|it| it.host.eq_ignore_ascii_case(new));
        if let Some(brick) = named.find(|it| !was_renamed(it)) {
            return Err(Refusal::staged(format!(
                "Brick {} of {} has not got its name by this change, and would lose it too. If that is wanted: glusterd node rename {new} {old}",
                brick.spec(),
                volume.name
            )));
        }
    }
    Ok(())
}
