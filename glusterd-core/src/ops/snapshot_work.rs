//! What this node keeps in mind of snapshots that are being made.

use crate::model::VolumeId;
use crate::supervise::Turns;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use tokio::time::Instant;
use uuid::Uuid;

/// A volume whose writers wait for a snapshot.
#[derive(Clone, Copy, Debug)]
struct HeldVolume {
    volume: VolumeId,
    /// Since when all of its bricks here hold writes back; `None`: they have not all said so.
    since: Option<Instant>,
}

/// What commands on snapshots have under way on this node.
#[derive(Debug, Default)]
pub struct SnapshotWork {
    /// By the snapshot that is being taken.
    held: Mutex<BTreeMap<Uuid, HeldVolume>>,
    /// Brick snapshots that commands are making, and when these are over at the latest.
    making: Mutex<BTreeMap<Uuid, Instant>>,
    /// The daemon is about to end, and could not let writers go on.
    pub(super) is_closed: AtomicBool,
    /// The same brick snapshots are taken and removed by one task at a time.
    pub(super) turns: Turns<Uuid>,
    /// The space of a volume is looked at by one task at a time. Held writers must not wait behind these looks.
    pub(super) looks: Turns<Uuid>,
}

impl SnapshotWork {
    pub(super) fn begin(&self, id: Uuid, until: Instant) {
        let mut making = self.making.lock();
        making.retain(|_, until| *until > Instant::now());
        making.insert(id, until);
    }

    pub(super) fn end(&self, id: Uuid) {
        self.making.lock().remove(&id);
    }

    /// Notes that the volume's writers wait for a snapshot. Since when they do, if they do so for another one already.
    pub(super) fn hold(&self, snapshot: Uuid, volume: VolumeId) -> Option<Instant> {
        let mut held = self.held.lock();
        let since = held.values().filter(|other| other.volume == volume).find_map(|it| it.since);
        held.insert(snapshot, HeldVolume { volume, since });
        since
    }

    /// All bricks hold writes back.
    pub(super) fn confirm(&self, snapshot: Uuid) {
        if let Some(held) = self.held.lock().get_mut(&snapshot) {
            held.since = Some(Instant::now());
        }
    }

    /// The snapshots that writers wait for, each with its volume.
    pub(super) fn all_held(&self) -> Vec<(Uuid, VolumeId)> {
        self.held.lock().iter().map(|(snapshot, held)| (*snapshot, held.volume)).collect()
    }

    pub(super) fn is_held(&self, snapshot: Uuid) -> bool {
        self.held.lock().contains_key(&snapshot)
    }

    /// Whether writers still waited for the snapshot, and whether they may go on: they wait while another one of the
    /// volume is taken.
    pub(super) fn release(&self, snapshot: Uuid, volume: VolumeId) -> (bool, bool) {
        let mut held = self.held.lock();
        let was_held = held.remove(&snapshot).is_some();
        (was_held, !held.values().any(|other| other.volume == volume))
    }

    /// Whether a command of this process is still at it.
    pub fn is_making(&self, id: Uuid) -> bool {
        self.making.lock().get(&id).is_some_and(|until| *until > Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writers_wait_until_the_last_snapshot_is_taken() {
        let work = SnapshotWork::default();
        let [a, b, c] = [1, 2, 3].map(Uuid::from_u128);
        let [v, w] = [8, 9].map(|id| VolumeId(Uuid::from_u128(id)));
        assert_eq!(work.hold(a, v), None);
        assert_eq!(work.hold(b, v), None, "a brick may not have held writes back for the first");
        work.confirm(a);
        assert!(work.hold(b, v).is_some() && work.hold(c, w).is_none());
        assert_eq!(work.release(a, v), (true, false));
        assert_eq!(work.release(a, v), (false, false));
        assert_eq!(work.release(b, v), (true, true));
        assert!(work.is_held(c) && !work.is_held(b));
    }
}
