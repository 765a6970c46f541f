//! Options that must not change while files move between sets. Pure.
//!
//! Stock's daemon refuses only to set `performance.parallel-readdir` then, and not to reset it.

use crate::model::Refusal;
use crate::options::{OptionChange, changes_expressions};
use crate::store::View;

/// It gives the sets other names, and a file that is being moved notes its destination by name.
/// Facts: xlators/cluster/dht/src/dht-rebalance.c:1218, dht-helper.c:1639 (v10.3).
const PARALLEL_READDIR: &str = "performance.parallel-readdir";

/// # Errors
/// Writes to a file that is being moved would fail, mounts would make files on bricks that leave, or files would be moved to
/// where clients do not look.
pub fn refuse_options_in_motion(view: &View, change: &OptionChange) -> Result<(), Refusal> {
    for (before, after) in change.before_and_after(&view.volumes) {
        let renames_sets =
            before.options.is_on(PARALLEL_READDIR) != after.options.is_on(PARALLEL_READDIR);
        if renames_sets && before.is_moving() {
            return Err(Refusal::staged(format!(
                "{PARALLEL_READDIR} option should be reset after rebalance is complete"
            )));
        }
        if let (None, Some(key), Some(_)) =
            (before.own_placement(), after.own_placement(), before.open_removal())
        {
            return Err(Refusal::staged(format!(
                "With {key} mounts would make files on the bricks that leave, and these would be lost. First commit or stop the \
                 remove-brick task of {}",
                before.name
            )));
        }
        if changes_expressions(before, after) && before.is_moving() {
            return Err(Refusal::staged(format!(
                "Files of {} are being moved by the present expressions for hashing. First stop that, or wait until it has completed",
                before.name
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{DefragStatus, Task, TaskKind, Volume};
    use crate::supervise::sample;

    #[test]
    fn sets_keep_their_names_until_the_files_have_moved() {
        check_reset(PARALLEL_READDIR, "on");
    }

    #[test]
    fn names_keep_their_hashes_until_the_files_have_moved() {
        check_reset("cluster.extra-hash-regex", "a");
    }

    fn check_reset(key: &str, value: &str) {
        for (status, is_taken) in [(DefragStatus::Started, false), (DefragStatus::Complete, true)] {
            let (id, kind, bricks) = (Default::default(), TaskKind::Rebalance, Vec::new());
            let task = Task { id, kind, command: 1, commit_hash: 1, status, bricks, over: false };
            let after = Volume { task: Some(task), ..sample::volume("v", &["/a", "/b"]) };
            let mut before = after.clone();
            before.options.set(key, value);
            let change = OptionChange { volumes: vec![after], ..OptionChange::default() };
            let checked = refuse_options_in_motion(&sample::view(vec![before]), &change);
            assert_eq!(checked.is_ok(), is_taken);
        }
    }
}
