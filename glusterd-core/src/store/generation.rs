//! Which of a pool's configurations came after which, when it moves between coordination services.
//!
//! Every service holds the generation of what it has, every node notes the one that it follows. Copying a
//! pool to another service makes the next generation there, and notes here where the pool has gone. So a
//! service that was left, or emptied, is not believed again because a setting was lost.

use super::view::View;
use crate::model::COUNTER_MAX;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use uuid::Uuid;
use xxhash_rust::xxh64::xxh64;

/// Two that went on from the same one have the same number and different ids.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GenerationId {
    pub number: u32,
    pub id: Uuid,
}

/// Pools begun by earlier daemons are of generation 0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Generation {
    #[serde(flatten)]
    pub is: GenerationId,
    #[serde(default)]
    pub parent: Uuid,
    /// The URL of the service that the pool was copied to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved_to: Option<String>,
    /// The latest restores of a backup, and copies from another service, that have led to it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restores: Vec<BackupRestore>,
    /// The latest quorums of the built-in store that were forced on the way to it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub forced: Vec<ForcedQuorum>,
    /// The last changes that somebody has decided on, of forced stores that have gone on beside it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub given_up: Vec<LastChange>,
    /// The latest new beginning on the way to it with one node's files, since the service had nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_files: Option<BackupRestore>,
    /// The records are being replaced in several changes, or that was cut off. The next generation is written last, and ends it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unfinished: bool,
}

/// Nodes stay away for fewer restores than that, and for fewer forced quorums.
const RESTORES_MAX: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupRestore {
    /// The number of the generation that it has made.
    pub into: u32,
    /// The last change that the restoring node had followed, or that was copied, or that somebody has decided on since.
    pub after: LastChange,
}

impl BackupRestore {
    fn has_missed(&self, seen: &LastChange) -> bool {
        let order = |change: &LastChange| (change.generation.number, change.revision);
        seen.generation.number < self.into && order(&self.after) < order(seen)
    }
}

/// One node went on with its copy of the built-in store. The others may have gone on with theirs. See docs/decisions/0138.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForcedQuorum {
    /// The last change in that copy, or one of the others that somebody has decided on since.
    pub after: LastChange,
    /// What [`unversioned_digest`] gave for that copy.
    pub digest: u64,
}

impl ForcedQuorum {
    fn has_missed(&self, seen: &LastChange) -> bool {
        let store = |change: &LastChange| (change.generation, change.forced);
        store(seen) == store(&self.after) && self.after.revision < seen.revision
    }
}

/// Of what changes without raising a volume's version: options of the pool, limits of quota, replication sessions and snapshots.
fn unversioned_digest(view: &View) -> u64 {
    let options = view.global.options.iter().map(|(key, value)| format!("{key}={value}\n"));
    let limits = view.volumes.values().flat_map(|volume| {
        volume
            .quota
            .limits
            .iter()
            .map(|limit| format!("{} {}\n", volume.name, String::from(*limit)))
    });
    let sessions = view.volumes.values().flat_map(|volume| {
        volume.sessions.iter().map(|it| format!("{} {}\n", volume.name, it.summary()))
    });
    let snapshots = view.snapshots.values().map(|snapshot| format!("{}\n", snapshot.id));
    let lines: BTreeSet<String> = options.chain(limits).chain(sessions).chain(snapshots).collect();
    xxh64(lines.into_iter().collect::<String>().as_bytes(), 0)
}

/// Why a service's configuration does not count for a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outdated {
    /// See [`Generation::is_unfinished`].
    Unfinished,
    MovedTo(String),
    /// The node has followed a later one.
    Older {
        here: u32,
        noted: u32,
    },
    /// Two services have gone on from the same one.
    Apart,
}

impl Generation {
    /// What comes after all of these. A number that only a damaged file can have is passed over.
    pub fn after(known: impl IntoIterator<Item = GenerationId>) -> Generation {
        let known = known.into_iter().filter(|known| known.number <= COUNTER_MAX);
        let last = known.max_by_key(|known| known.number);
        let number = last.map_or(0, |last| last.number) + 1;
        Generation {
            is: GenerationId { number, id: Uuid::new_v4() },
            parent: last.map_or(Uuid::nil(), |last| last.id),
            moved_to: None,
            restores: Vec::new(),
            forced: Vec::new(),
            given_up: Vec::new(),
            from_files: None,
            is_unfinished: false,
        }
    }

    /// That of a pool which begins with the files of a node that has followed `noted` up to the change `last`.
    pub fn of_files(noted: Option<GenerationId>, last: Option<LastChange>) -> Generation {
        let next = Generation::after(noted);
        let beginning = BackupRestore { into: next.is.number, after: last.unwrap_or_default() };
        Generation { from_files: noted.map(|_| beginning), ..next }
    }

    /// What stands in its place while the records are being replaced.
    pub fn unfinished(self) -> Generation {
        Generation { is_unfinished: true, ..self }
    }

    /// Nodes that were away during the restores and forced quorums of `earlier` have to ask here too.
    pub fn continuing(self, earlier: &Generation) -> Generation {
        let Generation { restores, forced, given_up, from_files, .. } = earlier.clone();
        Generation { restores, forced, given_up, from_files, ..self }
    }

    /// How many quorums were forced on the way to it.
    pub fn forced_count(&self) -> u32 {
        self.forced.last().map_or(0, |last| last.after.forced + 1)
    }

    /// A quorum was forced for a store that has `view`, and `after` as its last change.
    pub fn note_forced_quorum(&mut self, after: LastChange, view: &View) {
        self.forced.push(ForcedQuorum { after, digest: unversioned_digest(view) });
        self.forced.drain(..self.forced.len().saturating_sub(RESTORES_MAX));
    }

    /// Whether a node that knows `known`, up to the change `seen`, would lose options of the pool, limits of quota or snapshots
    /// by following `there`, because a restore or a forced quorum has missed their change.
    pub fn lacks_unversioned(&self, there: &View, seen: &LastChange, known: &View) -> bool {
        let is_changed_beyond = |forced: &ForcedQuorum| {
            forced.has_missed(seen) && forced.digest != unversioned_digest(known)
        };
        (self.was_restored_without(seen) || self.forced.iter().any(is_changed_beyond))
            && unversioned_digest(known) != unversioned_digest(there)
    }

    /// Whether `seen` was made in a forced store that is neither `own_store` nor on the way to it. Both sides have counted the versions of
    /// volumes on from the same ones, so a higher one says nothing.
    pub fn is_forced_apart(&self, seen: &LastChange, own_store: Option<Uuid>) -> bool {
        // Former builds did not note from which store a pool has gone on.
        let is_same_store =
            |it: &LastChange| it.own_store.is_none_or(|_| it.own_store == seen.own_store);
        let forced = self.forced.iter().map(|it| &it.after).filter(|it| it.forced == seen.forced);
        let restores = self.restores.iter().chain(&self.from_files);
        let restored = restores.filter(|it| it.into > seen.generation.number).map(|it| &it.after);
        let decided = self.given_up.iter().filter(|it| it.revision >= seen.revision);
        seen.forced > 0
            && seen.own_store.is_some_and(|it| Some(it) != own_store)
            && !forced.chain(restored).chain(decided).any(is_same_store)
    }

    /// Somebody has decided on the changes up to `seen` of a store that [is apart](Generation::is_forced_apart).
    pub fn note_given_up(&mut self, seen: LastChange) {
        self.given_up.push(seen);
        self.given_up.drain(..self.given_up.len().saturating_sub(RESTORES_MAX));
    }

    /// The latest changes that a node may know which has followed `noted`, and has lost the note of its last change: one for each store.
    pub fn latest_possible(&self, noted: GenerationId) -> Vec<LastChange> {
        let latest = |generation, forced| LastChange {
            generation,
            forced,
            revision: u64::MAX,
            ..LastChange::default()
        };
        let forced = self.forced.iter().map(|it| it.after).filter(|it| it.generation == noted);
        forced.map(|it| latest(noted, it.forced)).chain([latest(noted, 0)]).collect()
    }

    /// Whether it has begun with files that lack the change `seen`, and `there` has other limits of quota, replication sessions or
    /// snapshots than are `known`. The pool's options are compared by their version.
    pub fn has_begun_without(&self, there: &View, seen: &LastChange, known: &View) -> bool {
        let digest =
            |view: &View| unversioned_digest(&View { global: Default::default(), ..view.clone() });
        self.from_files.is_some_and(|it| it.has_missed(seen)) && digest(known) != digest(there)
    }

    /// It comes from a backup, restored by a node that had followed the pool up to `after`.
    pub fn note_restore(&mut self, after: LastChange) {
        self.restores.push(BackupRestore { into: self.is.number, after });
        self.restores.drain(..self.restores.len().saturating_sub(RESTORES_MAX));
    }

    /// Whether it was restored without knowing of the change `seen`.
    pub fn was_restored_without(&self, seen: &LastChange) -> bool {
        self.restores.iter().any(|restore| restore.has_missed(seen))
    }

    /// Somebody has decided on the changes up to `seen`. Nodes that know later ones still have to ask.
    pub fn accept(&mut self, seen: LastChange) {
        let restores = self.restores.iter_mut().chain(&mut self.from_files);
        restores.filter(|it| it.has_missed(&seen)).for_each(|it| it.after = seen);
        let missed = self.forced.iter_mut().filter(|forced| forced.has_missed(&seen));
        missed.for_each(|forced| forced.after = seen);
    }

    /// `noted`: what the node has followed last, of this pool.
    pub fn outdated(&self, noted: Option<GenerationId>) -> Option<Outdated> {
        if self.is_unfinished {
            return Some(Outdated::Unfinished);
        }
        if let Some(url) = &self.moved_to {
            return Some(Outdated::MovedTo(url.clone()));
        }
        let (here, noted) = (self.is, noted?);
        if noted.number > here.number {
            return Some(Outdated::Older { here: here.number, noted: noted.number });
        }
        (noted.number == here.number && noted.id != here.id).then_some(Outdated::Apart)
    }
}

/// The last change of a pool in a service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastChange {
    pub generation: GenerationId,
    /// 0: the service has no such pool.
    pub revision: u64,
    /// [`Generation::forced_count`]: a forced store counts its revisions on, and so may the one that it has left.
    #[serde(default)]
    pub forced: u32,
    /// The last one whose node is known; former builds do not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<NodeChange>,
    /// The id of the built-in store that has it. A forced quorum, a probe and a new beginning each lead into another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own_store: Option<Uuid>,
}

/// A change, by the node that has made it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeChange {
    pub node: Uuid,
    pub revision: u64,
}

impl LastChange {
    /// Revisions of different generations may be of different services, and are not compared.
    pub fn is_before(&self, seen: &LastChange) -> bool {
        let is_earlier = match self.generation == seen.generation {
            true => self.revision < seen.revision,
            false => self.generation.number < seen.generation.number,
        };
        is_earlier && self.revision != 0
    }

    /// Whether the service has gone on from a state before `seen`, as a copy of it does, or a backup that was restored. Its revisions may
    /// have passed any number by now, but the node that has made `seen` has changed nothing there since. `of_its_node`: the revision of that
    /// node's last change in the service, 0 for none.
    pub fn is_apart_from(&self, seen: &LastChange, of_its_node: u64) -> bool {
        let is_missing = seen.by.is_some_and(|by| of_its_node < by.revision);
        is_missing && self.generation == seen.generation && self.revision != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_number_does_not_set_the_generation_back() {
        let known = [3, u32::MAX].map(|number| GenerationId { number, id: Uuid::nil() });
        assert_eq!(Generation::after(known).is.number, 4);
    }

    #[test]
    fn a_forced_store_that_has_not_led_here_is_apart() {
        let change = |forced, store| LastChange {
            forced,
            own_store: (store > 0).then(|| Uuid::from_u128(store)),
            ..LastChange::default()
        };
        // The stores that were forced on the way to store 9; 0: one that was not noted.
        let check = |forced_stores: &[u128], seen: LastChange, is_apart| {
            let mut there = Generation::default();
            for (count, store) in (0..).zip(forced_stores) {
                there.note_forced_quorum(
                    change(count, *store),
                    &crate::supervise::sample::view(vec![]),
                );
            }
            let own = Some(Uuid::from_u128(9));
            assert_eq!(there.is_forced_apart(&seen, own), is_apart, "{forced_stores:?} {seen:?}");
        };
        check(&[1], change(0, 1), false);
        check(&[1], change(1, 9), false);
        check(&[1], change(1, 2), true);
        check(&[], change(1, 2), true);
        check(&[1, 2], change(1, 2), false);
        check(&[1, 3], change(1, 2), true);
        check(&[0, 0], change(1, 2), false);

        // The pool has moved on from store 3 to another service, and somebody decides on store 2.
        let mut there = Generation::after([GenerationId::default()]);
        there.note_restore(change(1, 3));
        let at = |revision| LastChange { revision, ..change(1, 2) };
        assert!(there.is_forced_apart(&at(7), None) && !there.is_forced_apart(&change(1, 3), None));
        there.note_given_up(at(7));
        let there = Generation::after([there.is]).continuing(&there);
        assert!(!there.is_forced_apart(&at(7), None) && there.is_forced_apart(&at(8), None));
    }

    #[test]
    fn what_a_restore_has_missed_outlasts_others_and_decisions_on_less() {
        let change = |number, revision| LastChange {
            generation: GenerationId { number, id: Uuid::nil() },
            revision,
            ..LastChange::default()
        };
        let mut first = Generation::after([change(1, 0).generation]);
        first.note_restore(change(1, 10));
        let mut second = Generation::after([first.is]).continuing(&first);
        second.note_restore(change(2, 50));
        let seen = [change(1, 10), change(1, 11), change(1, 12), change(2, 50), change(3, 60)];
        assert_eq!(
            seen.map(|it| second.was_restored_without(&it)),
            [false, true, true, false, false]
        );
        second.accept(change(1, 11));
        assert_eq!(
            seen.map(|it| second.was_restored_without(&it)),
            [false, false, true, false, false]
        );
    }

    #[test]
    fn only_what_was_changed_beyond_a_forced_quorum_is_lacking() {
        let with = |value: &str| {
            let mut view = View::alone(crate::model::NodeId::fresh());
            std::sync::Arc::make_mut(&mut view.global).options.set("key", value);
            view
        };
        let at = |forced, revision| LastChange { revision, forced, ..LastChange::default() };
        let mut generation = Generation::default();
        generation.note_forced_quorum(at(0, 10), &with("common"));
        assert_eq!(generation.forced_count(), 1);
        let lacks = |generation: &Generation, seen, known| {
            generation.lacks_unversioned(&with("forced"), &seen, &with(known))
        };
        assert!(lacks(&generation, at(0, 11), "beyond"));
        assert!(!lacks(&generation, at(0, 9), "behind"));
        assert!(!lacks(&generation, at(0, 11), "common"), "it has changed something else");
        assert!(!lacks(&generation, at(0, 11), "forced"), "both have made the same change");
        assert!(!lacks(&generation, at(1, 11), "earlier"), "it has come over before");
        generation.accept(at(0, 11));
        assert!(!lacks(&generation, at(0, 11), "beyond") && lacks(&generation, at(0, 12), "later"));
    }

    #[test]
    fn only_the_latest_counts() {
        let first = Generation::default();
        let second = Generation::after([first.is]);
        let other = Generation::after([first.is]);
        assert_eq!((second.is.number, second.parent), (1, first.is.id));
        let check = |there: &Generation, noted: Option<&Generation>, want: Option<Outdated>| {
            assert_eq!(there.outdated(noted.map(|noted| noted.is)), want);
        };
        check(&first, None, None);
        check(&second, Some(&first), None);
        check(&second, Some(&second), None);
        check(&first, Some(&second), Some(Outdated::Older { here: 0, noted: 1 }));
        check(&other, Some(&second), Some(Outdated::Apart));
        let left = Generation { moved_to: Some("etcd://h".into()), ..second.clone() };
        check(&left, None, Some(Outdated::MovedTo("etcd://h".into())));
        assert_eq!(Generation::after([first.is, second.is, first.is]).is.number, 2);
    }

    #[test]
    fn revisions_count_within_a_generation() {
        let at = |number: u32, revision: u64| {
            let generation = GenerationId { number, id: Uuid::from_u128(number.into()) };
            LastChange { generation, revision, ..LastChange::default() }
        };
        let is_before = |number, revision| at(number, revision).is_before(&at(2, 50));
        assert!(is_before(2, 49) && is_before(1, 90));
        assert!(!is_before(2, 50) && !is_before(3, 7));
        assert!(
            !is_before(0, 0),
            "the records of a pool go when its last node is taken into another"
        );
    }
}
