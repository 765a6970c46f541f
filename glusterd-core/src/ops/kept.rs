//! Volumes of which the store says less than the node knows.
//!
//! Pure. A volume is gone when it was deleted, and older only if somebody has changed it back. A store
//! that lacks it, or has an earlier state of it, was emptied, exchanged or set back: then its files,
//! its bricks and its daemons go on as last known until an administrator decides. A node without bricks of it keeps the
//! later state as well, since mounts get their volfiles there.

use crate::model::{CONFIRMATION_TIME, SnapshotName, Volume, VolumeId, VolumeName, VolumeSnapshot};
use crate::store::View;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// A master that has just started may be behind for a moment. Past this, only `volume start` decides for what the
/// store has, or an administrator whom the next start asks: versions that are counted on from an earlier state say nothing.
pub const CATCH_UP_TIME: Duration = Duration::from_secs(10);

#[derive(Clone, Debug)]
struct Kept {
    volume: Arc<Volume>,
    /// Id and version of what the store has under the name.
    found: Option<(VolumeId, u32)>,
    /// How often that had been started when it was found.
    starts: u64,
    since: Instant,
    /// When a start of the volume was last refused for it.
    warned_at: Option<Instant>,
}

/// The volumes that the node knows, and those among them that are kept against the store's word.
#[derive(Debug, Default)]
pub struct KeptVolumes {
    /// As they were last acted on.
    volumes: Arc<BTreeMap<VolumeName, Arc<Volume>>>,
    kept: BTreeMap<VolumeName, Kept>,
    /// As they were last acted on.
    snapshots: Arc<BTreeMap<SnapshotName, Arc<VolumeSnapshot>>>,
}

impl KeptVolumes {
    /// What the files of the last run say.
    pub fn remember(&mut self, view: &View) {
        self.volumes = view.volumes.clone();
        self.snapshots = view.snapshots.clone();
    }

    /// The node has left the pool. Volumes that it has kept against that pool's word are its own, and stay.
    pub fn forget_followed(&mut self) {
        Arc::make_mut(&mut self.volumes).retain(|name, _| self.kept.contains_key(name));
    }

    /// The view to act on, and the volumes that are kept from now on.
    pub fn take_in(&mut self, now: &Arc<View>, at: Instant) -> (Arc<View>, Vec<VolumeName>) {
        let kept = self.judged(now, at);
        let new = kept.keys().filter(|name| !self.kept.contains_key(*name)).cloned().collect();
        let view = self.with(now, &kept);
        self.kept = kept;
        self.remember(&view);
        (view, new)
    }

    /// Those that are to be kept against what the store says now.
    fn judged(&self, now: &View, at: Instant) -> BTreeMap<VolumeName, Kept> {
        let one = |known: &Arc<Volume>| Some((known.name.clone(), self.judge(known, now, at)?));
        self.volumes.values().filter_map(one).collect()
    }

    /// A view with the kept volumes in it, whether it has been acted on or not.
    pub fn over(&self, now: &Arc<View>, at: Instant) -> Arc<View> {
        self.with(now, &self.judged(now, at))
    }

    fn with(&self, now: &Arc<View>, kept: &BTreeMap<VolumeName, Kept>) -> Arc<View> {
        if kept.is_empty() {
            return now.clone();
        }
        let mut view = View::clone(now);
        let volumes = Arc::make_mut(&mut view.volumes);
        volumes.extend(kept.iter().map(|(name, kept)| (name.clone(), kept.volume.clone())));
        // A store that has lost the volume has lost its snapshots.
        let lost = self.snapshots.iter().filter(|(name, snapshot)| {
            kept.contains_key(snapshot.parent()) && !now.snapshots.contains_key(*name)
        });
        let lost: Vec<_> = lost.map(|(name, lost)| (name.clone(), lost.clone())).collect();
        if !lost.is_empty() {
            Arc::make_mut(&mut view.snapshots).extend(lost);
        }
        Arc::new(view)
    }

    fn judge(&self, known: &Arc<Volume>, now: &View, at: Instant) -> Option<Kept> {
        let found = now.volumes.get(&known.name);
        let is_later = match found {
            Some(found) if found.id == known.id => {
                !found.lacks(known.version) && found.start_epoch >= known.start_epoch
            }
            // A node that was sent away has no bricks there.
            _ if known.local_bricks(now.me).next().is_none() => return None,
            _ => now.deleted.has(known.id, known.name.as_str()),
        };
        let starts = found.map_or(0, |found| found.start_epoch);
        let state = found.map(|found| (found.id, found.version));
        match self.kept.get(&known.name) {
            None if is_later => None,
            None => Some(Kept {
                volume: known.clone(),
                found: state,
                starts,
                since: at,
                warned_at: None,
            }),
            Some(kept) => {
                let is_decided = match at - kept.since >= CATCH_UP_TIME {
                    true => {
                        starts > kept.starts || (is_later && found.is_none_or(|it| it == known))
                    }
                    false => is_later,
                };
                (!is_decided).then(|| Kept { found: state, ..kept.clone() })
            }
        }
    }

    /// Volumes that the store has not caught up with.
    pub fn lasting(&self, at: Instant) -> BTreeSet<VolumeName> {
        let lasting = self.kept.iter().filter(|(_, kept)| at - kept.since >= CATCH_UP_TIME);
        lasting.map(|(name, _)| name.clone()).collect()
    }

    /// Why the volume is not started now. A start decides for what the store has, and is also the advice for any brick that is down,
    /// so it has to be given twice.
    pub fn refuse_start(&mut self, name: &VolumeName, at: Instant) -> Option<String> {
        let kept = self.kept.get_mut(name).filter(|it| at - it.since >= CATCH_UP_TIME)?;
        let warned_at = kept.warned_at.replace(at);
        if warned_at.is_some_and(|it| at - it < CONFIRMATION_TIME) {
            return None;
        }
        let warning = self.warning(name)?;
        Some(format!(
            "On this node {warning}. To decide for the state that the service has, give this command again"
        ))
    }

    /// What the log says of a kept volume; `None`: it is not kept any more.
    pub fn warning(&self, name: &VolumeName) -> Option<String> {
        let kept = self.kept.get(name)?;
        let text = match kept.found {
            None => format!(
                "the coordination service has no volume {name}, and it was not deleted: its files and \
                 bricks stay as they are. Restart glusterd here: then 'glusterd coordinator keep' brings the volume \
                 back, or gives it up"
            ),
            Some((id, _)) if id != kept.volume.id => format!(
                "the coordination service has another volume {name} than the one that has bricks \
                 here: these stay as they are. 'gluster volume start {name} force', given twice, decides for the other"
            ),
            Some((_, version)) if version > kept.volume.version => format!(
                "volume {name} has changes here that the store lacked when it was restored, or forced to go on without this node: its \
                 bricks stay as they are, and commands for it have no effect here. Restart glusterd here: then 'glusterd \
                 coordinator keep' shows the differences, and decides"
            ),
            Some((_, version)) => format!(
                "the coordination service has an earlier state of volume {name} (version {version}, \
                 here {}): its bricks stay as they are, and commands for it have no effect here. Restart glusterd here: then \
                 'glusterd coordinator keep' decides. 'gluster volume start {name} force', given twice, makes the earlier state count, \
                 ends the bricks that it lacks, and starts those that were removed since, with their former files",
                kept.volume.version
            ),
        };
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Freshness;
    use crate::supervise::sample::{self, volume};

    fn seen(volumes: Vec<Volume>) -> Arc<View> {
        Arc::new(View { freshness: Freshness::Current, ..sample::view(volumes) })
    }

    fn at_version(version: u32) -> Volume {
        Volume { version, ..volume("v", &["/b"]) }
    }

    /// The version that is acted on, after the node knew version 5 and found `now`.
    fn check(now: Arc<View>, version: Option<u32>) {
        let mut known = KeptVolumes::default();
        known.remember(&seen(vec![at_version(5)]));
        let (view, kept) = known.take_in(&now, Instant::now());
        let acted_on = view.volume("v").map(|volume| volume.version);
        assert_eq!(acted_on, version);
        let is_kept = acted_on != now.volume("v").map(|volume| volume.version);
        assert_eq!(!kept.is_empty(), is_kept);
        assert_eq!(known.warning(&volume("v", &[]).name).is_some(), is_kept);
    }

    #[test]
    fn a_start_decides_only_when_it_is_repeated_soon() {
        let (mut known, now, name) = (KeptVolumes::default(), Instant::now(), sample::name("v"));
        known.remember(&seen(vec![at_version(5)]));
        assert_eq!(known.refuse_start(&name, now), None);
        known.take_in(&seen(vec![at_version(3)]), now);
        let refused = [20, 30, 900]
            .map(|s| known.refuse_start(&name, now + Duration::from_secs(s)).is_some());
        assert_eq!(refused, [true, false, true]);
    }

    #[test]
    fn only_a_deletion_makes_a_volume_go() {
        check(seen(vec![at_version(5)]), Some(5));
        check(seen(vec![at_version(6)]), Some(6));
        check(seen(vec![at_version(4)]), Some(5));
        check(seen(vec![]), Some(5));
        let mut deleted = View::clone(&seen(vec![]));
        let gone = at_version(5);
        let marker = deleted.deleted.with([(gone.id, &gone.name)].into_iter());
        deleted.deleted.read(&marker);
        check(Arc::new(deleted), None);
    }

    #[test]
    fn changes_beyond_a_forced_quorum_are_kept() {
        let forced = |version| {
            let mut volume = at_version(version);
            volume.note_forced_quorum();
            seen(vec![Volume { version: volume.version + 7, ..volume }])
        };
        check(forced(4), Some(5));
        check(forced(5), Some(1012));
        check(forced(6), Some(1013));
        let mut twice = at_version(4);
        twice.note_forced_quorum();
        twice.note_forced_quorum();
        check(seen(vec![twice.clone()]), Some(5));
        twice.accept_version(1005);
        check(seen(vec![twice.clone()]), Some(5));
        twice.accept_version(6);
        check(seen(vec![twice]), Some(2004));
    }

    /// What removes bricks may come before whoever acts on the view.
    #[test]
    fn what_is_kept_is_known_before_a_view_is_acted_on() {
        let mut known = KeptVolumes::default();
        known.remember(&seen(vec![at_version(5)]));
        assert!(known.over(&seen(vec![]), Instant::now()).volume("v").is_some());
        assert_eq!(known.over(&seen(vec![at_version(6)]), Instant::now()).volumes.len(), 1);
    }

    #[test]
    fn an_administrator_decides_for_the_earlier_state() {
        let (mut known, begun) = (KeptVolumes::default(), Instant::now());
        known.remember(&seen(vec![Volume { start_epoch: 2, ..at_version(9) }]));
        let mut acted_on = |version: u32, start_epoch: u64, after: Duration| {
            let found = Volume { start_epoch, ..at_version(version) };
            let (view, _) = known.take_in(&seen(vec![found]), begun + after);
            view.volume("v").unwrap().version
        };
        assert_eq!(acted_on(3, 1, Duration::ZERO), 9);
        assert_eq!(acted_on(4, 1, CATCH_UP_TIME / 2), 9, "a master that catches up");
        assert_eq!(acted_on(4, 1, CATCH_UP_TIME * 2), 9);
        assert_eq!(acted_on(5, 1, CATCH_UP_TIME * 2), 9, "an option was set");
        assert_eq!(acted_on(10, 1, CATCH_UP_TIME * 2), 9, "and more of them");
        assert_eq!(acted_on(11, 2, CATCH_UP_TIME * 2), 11, "it was started");
        assert_eq!(acted_on(12, 2, CATCH_UP_TIME * 2), 12);
    }

    #[test]
    fn a_start_decides_though_its_version_is_the_lower_one() {
        let (mut known, begun) = (KeptVolumes::default(), Instant::now());
        known.remember(&seen(vec![at_version(9)]));
        known.take_in(&seen(vec![at_version(3)]), begun);
        let started = seen(vec![Volume { start_epoch: 7, ..at_version(4) }]);
        let (view, _) = known.take_in(&started, begun + CATCH_UP_TIME);
        assert_eq!(view.volume("v").unwrap().version, 4);
    }

    /// Mounts that got an earlier volfile there would not see the files on later bricks.
    #[test]
    fn a_node_without_bricks_keeps_the_later_state_too() {
        let elsewhere = |version| {
            let mut volume = at_version(version);
            volume.bricks[0].node = sample::OTHER;
            seen(vec![volume])
        };
        let mut known = KeptVolumes::default();
        known.remember(&elsewhere(5));
        assert_eq!(known.take_in(&elsewhere(4), Instant::now()).0.volume("v").unwrap().version, 5);
    }

    /// The next start has to know of them.
    #[test]
    fn what_is_kept_for_good_is_noted() {
        let (mut known, begun) = (KeptVolumes::default(), Instant::now());
        known.remember(&seen(vec![at_version(9)]));
        known.take_in(&seen(vec![at_version(4)]), begun);
        assert!(known.lasting(begun + CATCH_UP_TIME / 2).is_empty());
        assert_eq!(known.lasting(begun + CATCH_UP_TIME).len(), 1);
        let started = Volume { start_epoch: 5, ..at_version(10) };
        known.take_in(&seen(vec![started]), begun + CATCH_UP_TIME);
        assert!(known.lasting(begun + CATCH_UP_TIME * 2).is_empty());
    }

    #[test]
    fn a_store_that_catches_up_is_followed() {
        let (mut known, begun) = (KeptVolumes::default(), Instant::now());
        known.remember(&seen(vec![at_version(9)]));
        for (version, after, want) in [(3, 0, 9), (9, 1, 9), (10, 30, 10)] {
            let at = begun + Duration::from_secs(after);
            let (view, _) = known.take_in(&seen(vec![at_version(version)]), at);
            assert_eq!(view.volume("v").unwrap().version, want);
        }
    }

    /// A node that was sent away has no bricks there.
    #[test]
    fn volumes_of_others_go_with_their_pool() {
        let mut known = KeptVolumes::default();
        let mut elsewhere = at_version(5);
        elsewhere.bricks[0].node = sample::OTHER;
        known.remember(&seen(vec![elsewhere]));
        assert!(known.take_in(&seen(vec![]), Instant::now()).0.volumes.is_empty());
    }
}
