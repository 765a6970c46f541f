//! Bricks that a change gives to a running volume, and that do not start. Mounts that hear of a set which cannot be written fail
//! to make files and folders.
//!
//! Pure.

use crate::model::{Brick, Volume};
use crate::options::takes_writes;
use std::collections::BTreeSet;

/// The bricks without which a command has not succeeded.
#[derive(Clone, Debug)]
pub struct JoiningBricks {
    /// With them.
    pub volume: Volume,
    /// Their positions in it.
    pub positions: BTreeSet<usize>,
}

/// What becomes of a change of which not all new bricks run.
#[derive(Debug)]
pub(super) struct DownBricks<'a> {
    /// The change is taken back if these bricks have no files. `None`: it stays.
    pub must_be_empty: Option<Vec<&'a Brick>>,
    /// For the user, if the change stays.
    pub advice: String,
}

impl JoiningBricks {
    /// Those with ids that `before` lacks.
    pub fn between(before: &Volume, after: &Volume) -> JoiningBricks {
        let is_new = |at: &usize| before.bricks.iter().all(|old| old.id != after.bricks[*at].id);
        let positions = (0..after.bricks.len()).filter(is_new).collect();
        JoiningBricks { volume: after.clone(), positions }
    }

    pub fn bricks(&self) -> impl Iterator<Item = &Brick> {
        self.positions.iter().filter_map(|at| self.volume.bricks.get(*at))
    }

    /// `runs`: `None` for a brick whose node does not say. Returns `None` if all are known to run.
    pub(super) fn down(&self, runs: impl Fn(&Brick) -> Option<bool>) -> Option<DownBricks<'_>> {
        let listed = |state: Option<bool>| {
            let bricks = self.bricks().filter(|brick| runs(brick) == state);
            bricks.map(|brick| brick.spec().to_string()).collect::<Vec<_>>().join(", ")
        };
        let name = &self.volume.name;
        let advice = match (listed(Some(false)), listed(None)) {
            (down, _) if !down.is_empty() => format!(
                "The change was made, and these new bricks do not run: {down}. Put the cause right and run 'gluster volume start \
                 {name} force'. Taking them out by 'remove-brick' with 'force' gives up the files that their sets have got."
            ),
            (_, unknown) if !unknown.is_empty() => format!(
                "The change was made, and it is not known whether these new bricks run: {unknown}. 'gluster volume status {name}' \
                 shows it once their glusterd answers."
            ),
            _ => return None,
        };
        let must_be_empty = self.beside_unwritable_set(|brick| runs(brick) != Some(false));
        Some(DownBricks { must_be_empty, advice })
    }

    /// The bricks that may run in the new sets that can be written. `None`: all new sets can, or the new bricks are no whole sets.
    fn beside_unwritable_set(&self, may_run: impl Fn(&Brick) -> bool) -> Option<Vec<&Brick>> {
        let leaf = self.volume.layout.leaf();
        let numbers: BTreeSet<usize> = self.positions.iter().map(|at| at / leaf).collect();
        let sets = numbers.iter().filter_map(|at| self.volume.bricks.chunks(leaf).nth(*at));
        let (writable, unwritable): (Vec<_>, Vec<_>) =
            sets.partition(|set| takes_writes(&self.volume, set, &may_run));
        let are_whole_sets = numbers.len() * leaf == self.positions.len();
        (are_whole_sets && !unwritable.is_empty())
            .then(|| writable.into_iter().flatten().filter(|brick| may_run(brick)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Kind, Layout};
    use crate::supervise::sample::volume;
    use std::ops::Range;

    /// Three sets of three copies; bricks go by their numbers. `want`: a part of the advice, and the bricks that have to be empty.
    fn check(new: Range<usize>, down: &str, silent: &str, want: Option<(&str, Option<&str>)>) {
        let layout = Layout { kind: Kind::Replicate, replica: 3, ..Layout::DISTRIBUTE };
        let paths = ["/0", "/1", "/2", "/3", "/4", "/5", "/6", "/7", "/8"];
        let volume = Volume { layout, ..volume("v", &paths) };
        let joining = JoiningBricks { volume, positions: new.collect() };
        let is_in = |numbers: &str, brick: &Brick| numbers.contains(&brick.path[1..]);
        let found = joining.down(|it| (!is_in(silent, it)).then(|| !is_in(down, it)));
        assert_eq!(found.is_some(), want.is_some(), "{down} {silent}");
        if let Some((found, (advice, empty))) = found.zip(want) {
            let numbers = |all: Vec<&Brick>| all.iter().map(|it| &it.path[1..]).collect::<String>();
            assert!(found.advice.contains(advice), "{}", found.advice);
            assert_eq!(found.must_be_empty.map(numbers).as_deref(), empty, "{down} {silent}");
        }
    }

    #[test]
    fn new_sets_go_again_only_if_one_cannot_be_written_and_the_others_are_empty() {
        const DOWN: &str = "do not run";
        check(6..9, "", "", None);
        check(6..9, "0", "1", None);
        check(6..9, "6", "", Some((DOWN, None)));
        check(6..9, "67", "", Some((DOWN, Some(""))));
        check(3..9, "678", "", Some((DOWN, Some("345"))));
        check(3..9, "3678", "4", Some((DOWN, Some("45"))));
        check(3..9, "3478", "", Some((DOWN, Some(""))));
        check(7..9, "78", "", Some((DOWN, None)));
    }

    #[test]
    fn a_brick_whose_node_does_not_say_counts_neither_as_running_nor_as_down() {
        check(6..9, "", "678", Some(("it is not known whether", None)));
        check(6..9, "6", "7", Some(("do not run", None)));
    }
}
