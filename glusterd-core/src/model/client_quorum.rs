//! When GlusterFS's clients write to a set of bricks. Pure.
//!
//! Facts: xlators/cluster/afr/src/afr.c, afr-transaction.c, xlators/cluster/ec/src/ec-common.h (v10.3).

use super::{Kind, Layout, OptionList};

impl Layout {
    /// `up`: for each brick of one set, in their order, whether it runs. `options`: those of the volume.
    pub fn has_client_quorum(&self, options: &OptionList, up: &[bool]) -> bool {
        let running = up.iter().filter(|it| **it).count();
        let count = options.value("cluster.quorum-count").and_then(|it| it.parse().ok());
        match (self.kind, options.value("cluster.quorum-type")) {
            (Kind::Disperse, _) => {
                let wanted = options.value("disperse.quorum-count").and_then(|it| it.parse().ok());
                let least = self.disperse.saturating_sub(self.redundancy);
                running >= wanted.unwrap_or(0).clamp(least, self.disperse) as usize
            }
            (Kind::Distribute, _) | (Kind::Replicate, Some("none")) => running > 0,
            (Kind::Replicate, _) if self.thin_arbiter > 0 => running > 0,
            (Kind::Replicate, None) if up.len() < 3 => running > 0,
            (Kind::Replicate, Some("fixed")) => running >= count.unwrap_or(1),
            (Kind::Replicate, _) => {
                2 * running > up.len() || (2 * running == up.len() && up.first() == Some(&true))
            }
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
            layout.has_client_quorum(&list, &Vec::from_iter(up.chars().map(|it| it == 'Y')))
        };
        assert!(has(&[], "NY") && has(&[], "NYY") && has(&[], "YNNY"));
        assert!(!has(&[], "NN") && !has(&[], "YNN") && !has(&[], "NYYN"));
        let (auto, none) = ([("cluster.quorum-type", "auto")], [("cluster.quorum-type", "none")]);
        assert!(has(&auto, "YN") && !has(&auto, "NY") && has(&none, "NNY"));
        let fixed = [("cluster.quorum-type", "fixed"), ("cluster.quorum-count", "3")];
        assert!(has(&fixed, "YYY") && !has(&fixed, "YYN"));
    }
}
