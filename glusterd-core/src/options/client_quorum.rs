//! When GlusterFS's clients write to a set of bricks. Pure.
//!
//! Facts: xlators/cluster/afr/src/afr.c, afr-transaction.c, xlators/cluster/ec/src/ec-common.h (v10.3).

use super::number::unsigned32;
use crate::model::{Brick, Kind, Layout, OptionList, Refusal, Volume};

/// Whether clients write to this set of the volume while those of its bricks are up for which `runs` holds.
pub fn takes_writes(volume: &Volume, set: &[Brick], runs: impl Fn(&Brick) -> bool) -> bool {
    has_client_quorum(&volume.layout, &volume.options, &Vec::from_iter(set.iter().map(runs)))
}

/// `cluster.quorum-count` is compared with the copies when it is set. The copies and `cluster.quorum-type` can change afterwards.
///
/// # Errors
/// After the change no set would have a quorum, even with all its bricks.
pub fn refuse_unreachable_quorum(before: &Volume, after: &Volume) -> Result<(), Refusal> {
    let is_reachable = |it: &Volume| {
        // A damaged file can give a set billions of bricks.
        let all_up = vec![true; it.layout.leaf().min(it.bricks.len())];
        has_client_quorum(&it.layout, &it.options, &all_up)
    };
    if is_reachable(after) || !is_reachable(before) {
        return Ok(());
    }
    Err(Refusal::staged(format!(
        "cluster.quorum-count is more than the {} copies, so that every write would fail. First lower it, or: gluster volume reset {} \
         cluster.quorum-count",
        after.layout.leaf(),
        after.name
    )))
}

/// `up`: for each brick of one set, in their order, whether it runs. `options`: those of the volume. A thin arbiter does not count:
/// clients need this quorum besides its word.
pub fn has_client_quorum(layout: &Layout, options: &OptionList, up: &[bool]) -> bool {
    let running = up.iter().filter(|it| **it).count();
    let count = |key| options.value(key).and_then(unsigned32);
    match (layout.kind, options.value("cluster.quorum-type")) {
        (Kind::Disperse, _) => {
            let least = layout.disperse.saturating_sub(layout.redundancy);
            running
                >= count("disperse.quorum-count").unwrap_or(0).clamp(least, layout.disperse)
                    as usize
        }
        (Kind::Distribute, _) | (Kind::Replicate, Some("none")) => running > 0,
        (Kind::Replicate, None) if up.len() < 3 => running > 0,
        (Kind::Replicate, Some("fixed")) => {
            running >= count("cluster.quorum-count").unwrap_or(1) as usize
        }
        (Kind::Replicate, _) => {
            2 * running > up.len() || (2 * running == up.len() && up.first() == Some(&true))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_have_a_quorum_as_the_options_say() {
        let has = |options: &[(&str, &str)], up: &str| {
            let mut list = OptionList::default();
            options.iter().for_each(|(key, value)| list.set(*key, *value));
            let layout =
                Layout { kind: Kind::Replicate, replica: up.len() as u32, ..Layout::DISTRIBUTE };
            has_client_quorum(&layout, &list, &Vec::from_iter(up.chars().map(|it| it == 'Y')))
        };
        assert!(has(&[], "NY") && has(&[], "NYY") && has(&[], "YNNY"));
        assert!(!has(&[], "NN") && !has(&[], "YNN") && !has(&[], "NYYN"));
        let (auto, none) = ([("cluster.quorum-type", "auto")], [("cluster.quorum-type", "none")]);
        assert!(has(&auto, "YN") && !has(&auto, "NY") && has(&none, "NNY"));
        let fixed = [("cluster.quorum-type", "fixed"), ("cluster.quorum-count", "3")];
        assert!(has(&fixed, "YYY") && !has(&fixed, "YYN"));
        assert!(!has(&[fixed[0], ("cluster.quorum-count", "0x3")], "YYN"));
    }
}
