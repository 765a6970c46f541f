//! Bricks that a change gives to a running volume, and that do not start. Mounts that hear of a set which cannot be written fail
//! to make files and folders.
//!
//! Pure.

use crate::model::{Brick, Kind, Volume};
use std::collections::BTreeSet;

/// The bricks without which a command has not succeeded.
#[derive(Clone, Debug)]
pub struct JoiningBricks {
    /// With them.
    pub volume: Volume,
    /// Their positions in it.
    pub positions: BTreeSet<usize>,
}

#[derive(Debug)]
pub(super) struct DownBricks {
    /// They are of new sets, none of which can be written: nothing is lost if the sets go again.
    pub took_no_files: bool,
    /// For the user, if the change stays.
    pub advice: String,
}

/// Whether a client could write to a set of which `up` bricks run. In doubt it could.
fn is_writable(volume: &Volume, up: usize) -> bool {
    let layout = &volume.layout;
    let needs_half = volume.options.value("cluster.quorum-type").is_none_or(|kind| kind == "auto");
    match layout.kind {
        Kind::Disperse => up >= layout.disperse.saturating_sub(layout.redundancy) as usize,
        Kind::Replicate if needs_half => 2 * up >= layout.leaf(),
        Kind::Replicate | Kind::Distribute => up > 0,
    }
}

impl JoiningBricks {
    /// `is_down`: known not to run. `None`: none of them is.
    pub(super) fn down(&self, is_down: impl Fn(&Brick) -> bool) -> Option<DownBricks> {
        let JoiningBricks { volume, positions } = self;
        let down =
            positions.iter().filter_map(|at| volume.bricks.get(*at)).filter(|it| is_down(it));
        let down: Vec<String> = down.map(|brick| brick.spec().to_string()).collect();
        let leaf = volume.layout.leaf();
        let took_no_files = positions.iter().all(|at| {
            let mut set = at / leaf * leaf..(at / leaf + 1) * leaf;
            let up =
                volume.bricks.iter().skip(set.start).take(leaf).filter(|it| !is_down(it)).count();
            set.all(|other| positions.contains(&other)) && !is_writable(volume, up)
        });
        let advice = format!(
            "The change was made, and these new bricks do not run: {}. Put the cause right and run 'gluster volume start {} force', \
             or take them out again.",
            down.join(", "),
            volume.name
        );
        (!down.is_empty()).then_some(DownBricks { took_no_files, advice })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Layout;
    use crate::supervise::sample::volume;

    #[test]
    fn new_sets_go_again_only_if_none_can_have_taken_files() {
        let check = |new: std::ops::Range<usize>, down: &str, want: Option<bool>| {
            let layout = Layout { kind: Kind::Replicate, replica: 3, ..Layout::DISTRIBUTE };
            let paths = ["/0", "/1", "/2", "/3", "/4", "/5", "/6", "/7", "/8"];
            let volume = Volume { layout, ..volume("v", &paths) };
            let found = JoiningBricks { volume, positions: new.collect() }
                .down(|it| down.contains(&it.path[1..]));
            assert_eq!(found.map(|it| it.took_no_files), want, "{down}");
        };
        check(6..9, "", None);
        check(6..9, "0", None);
        check(6..9, "6", Some(false));
        check(6..9, "67", Some(true));
        check(3..9, "678", Some(false));
        check(3..9, "3478", Some(true));
        check(7..9, "78", Some(false));
    }
}
