//! With bitrot detection a brick has a thread that signs files, and one that lists the corrupted ones. Whenever the brick loads a changed
//! volfile it ends both if they run, and starts them if they do not. So a brick that has lost them is made to load its volfile once more.
//!
//! Pure; `signer_work` acts. See docs/decisions/0139. Source: seen on 10.3 and 11.1.

use super::record::BrickKey;
use std::collections::{BTreeMap, BTreeSet};

/// A process that lacks signers at so many looks in a row is named.
const LOOKS_BEFORE_FINDING: u32 = 4;
/// From then on it is tried at every so many looks: it may have been frozen, or without its connection to the daemon.
const LOOKS_BETWEEN_RETRIES: u32 = 30;

/// The bricks with bitrot detection of one process, each with a hash of its volfile.
pub(super) type BrickVolfiles = BTreeMap<BrickKey, u64>;

/// What the looks at one process have shown.
#[derive(Clone, Debug, Default)]
pub(super) struct SignerRecord {
    /// At the last look.
    last: BrickVolfiles,
    /// At two looks in a row at which no signer was missing, so that the bricks have had the time to load these volfiles.
    confirmed: BrickVolfiles,
    /// Looks in a row at which signers were missing, since the last change of a volfile.
    misses: u32,
    /// The bricks that may be without a signer.
    suspects: BTreeSet<BrickKey>,
}

impl SignerRecord {
    /// Notes that the process has so many `signers`. Gives the bricks that are to load their volfiles: none if it is not known which
    /// ones lack theirs, since a thread that runs would be cancelled in the middle of its work.
    pub fn note(&mut self, bricks: BrickVolfiles, signers: usize) -> BTreeSet<BrickKey> {
        let missing = bricks.len().saturating_sub(signers);
        let is_unchanged = std::mem::replace(&mut self.last, bricks.clone()) == bricks;
        let misses = std::mem::take(&mut self.misses);
        if missing == 0 {
            if is_unchanged && misses == 0 {
                self.confirmed = bricks;
            }
            return BTreeSet::new();
        }
        let changed = bricks.iter().filter(|(key, now)| self.confirmed.get(key) != Some(now));
        self.suspects = changed.map(|(key, _)| key.clone()).collect();
        // A brick that has joined the process since has begun with its signer, as after `add-brick`.
        let former: BTreeSet<BrickKey> =
            self.suspects.iter().filter(|it| self.confirmed.contains_key(it)).cloned().collect();
        if former.len() == missing {
            self.suspects = former;
        }
        if self.suspects.len() < missing {
            self.suspects = bricks.into_keys().collect();
        }
        self.misses = if is_unchanged { misses.saturating_add(1) } else { 1 };
        let is_due =
            self.misses < LOOKS_BEFORE_FINDING || self.misses.is_multiple_of(LOOKS_BETWEEN_RETRIES);
        // A brick that has not been seen with its signer may be about to load the volfile that starts it. A further load would end it.
        let may_be_loading =
            self.misses == 1 && self.suspects.iter().any(|it| !self.confirmed.contains_key(it));
        match is_due && !may_be_loading && self.suspects.len() == missing {
            true => self.suspects.clone(),
            false => BTreeSet::new(),
        }
    }

    /// The bricks that may be without a signer, if the process has lacked some for long.
    pub fn lasting_suspects(&self) -> impl Iterator<Item = &BrickKey> {
        self.suspects.iter().filter(|_| self.misses >= LOOKS_BEFORE_FINDING)
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::name;
    use super::*;

    /// The process has a brick of `a` and one of `b`. Gives the volumes whose bricks are to load their volfiles.
    fn look(record: &mut SignerRecord, versions: [u64; 2], signers: usize) -> String {
        let keys = ["a", "b"].map(|volume| BrickKey::new(&name(volume), "/b"));
        let reloaded = record.note(keys.into_iter().zip(versions).collect(), signers);
        reloaded.iter().map(|key| key.volume.as_str()).collect()
    }

    #[test]
    fn a_brick_is_reloaded_only_if_it_is_known_to_lack_its_signer() {
        type Looks = &'static [([u64; 2], usize)];
        let cases: [(&str, Looks, &str); 8] = [
            ("all are missing at the start", &[([1, 1], 0), ([1, 1], 0)], "ab"),
            ("one is missing at the start", &[([1, 1], 1), ([1, 1], 1)], ""),
            ("detection has just been enabled", &[([1, 1], 0)], ""),
            ("its volfiles have just been written", &[([1, 1], 0), ([2, 2], 0)], ""),
            ("one volfile was changed", &[([1, 1], 2), ([1, 1], 2), ([1, 2], 1)], "b"),
            ("its brick was slow", &[([1, 1], 2), ([1, 1], 2), ([1, 2], 2), ([1, 2], 1)], "b"),
            ("both were changed", &[([1, 1], 2), ([1, 1], 2), ([2, 2], 1)], ""),
            ("none was changed", &[([1, 1], 2), ([1, 1], 2), ([1, 1], 0)], "ab"),
        ];
        for (what, looks, expected) in cases {
            let mut record = SignerRecord::default();
            let last = looks.iter().map(|(versions, count)| look(&mut record, *versions, *count));
            assert_eq!(last.collect::<Vec<_>>().pop().unwrap(), expected, "{what}");
        }
    }

    #[test]
    fn a_brick_that_has_joined_is_not_suspected_beside_one_that_was_changed() {
        let mut record = SignerRecord::default();
        for _ in 0..2 {
            record.note([(BrickKey::new(&name("a"), "/b"), 1)].into(), 1);
        }
        assert_eq!(look(&mut record, [2, 1], 1), "a");
    }

    #[test]
    fn reloads_that_do_not_help_become_rare() {
        let mut record = SignerRecord::default();
        for _ in 0..2 {
            look(&mut record, [1, 1], 2);
        }
        let tried = (1..=70).filter(|_| !look(&mut record, [1, 1], 0).is_empty());
        assert_eq!(tried.collect::<Vec<_>>(), [1, 2, 3, 30, 60]);
        let mut after_changes = (2..20).map(|version| look(&mut record, [version; 2], 0));
        assert!(after_changes.all(|reloaded| reloaded == "ab"));
    }
}
