//! Volumes that were deleted lately, kept in the pool's brick marker.
//!
//! A node that finds no record of a volume whose bricks it runs looks here: it ends them only if the
//! volume was deleted. A store that was emptied, exchanged or set back says nothing of the kind.

use crate::model::{VolumeId, VolumeName};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use xxhash_rust::xxh64::xxh64;

/// Deletions that the marker tells of. Few happen while a member is down, so nodes are behind by
/// a few at most.
const KEPT: usize = 100;
/// Deletions that a daemon remembers while it runs.
const REMEMBERED: usize = 10_000;

/// Oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Deleted(Arc<Vec<Trace>>);

/// Hashes of the id and of the name: short, since every change of the set of bricks writes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Trace(u64, u64);

#[derive(Default, Serialize, Deserialize)]
struct Marker {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    deleted: Vec<Trace>,
}

impl Trace {
    fn of(id: VolumeId, name: &str) -> Trace {
        Trace(xxh64(id.0.as_bytes(), 0), xxh64(name.as_bytes(), 0))
    }
}

impl Deleted {
    /// The id alone does not tell: a volume that was renamed in the files goes on with it.
    pub fn has(&self, id: VolumeId, name: &str) -> bool {
        self.0.contains(&Trace::of(id, name))
    }

    /// Whether some volume of this name was deleted.
    pub fn has_name(&self, name: &str) -> bool {
        let name = xxh64(name.as_bytes(), 0);
        self.0.iter().any(|trace| trace.1 == name)
    }

    /// The marker's text, with these volumes deleted as well.
    pub fn with<'a>(&self, more: impl Iterator<Item = (VolumeId, &'a VolumeName)>) -> Vec<u8> {
        let mut deleted = self.0.to_vec();
        deleted.extend(more.map(|(id, name)| Trace::of(id, name.as_str())));
        let surplus = deleted.len().saturating_sub(KEPT);
        serde_json::to_vec(&Marker { deleted: deleted.split_off(surplus) }).expect("numbers only")
    }

    /// These volumes are known as deleted as well.
    pub fn add<'a>(&mut self, more: impl Iterator<Item = (VolumeId, &'a VolumeName)>) {
        let marker = self.with(more);
        self.read(&marker);
    }

    /// Takes in what a marker says.
    pub fn read(&mut self, marker: &[u8]) {
        // Markers of earlier daemons are empty.
        let said: Marker = serde_json::from_slice(marker).unwrap_or_default();
        let new: Vec<Trace> =
            said.deleted.into_iter().filter(|trace| !self.0.contains(trace)).collect();
        if new.is_empty() {
            return;
        }
        let known = Arc::make_mut(&mut self.0);
        known.extend(new);
        known.drain(..known.len().saturating_sub(REMEMBERED));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    #[test]
    fn a_marker_tells_of_the_last_deletions() {
        let name = VolumeName::parse("v").unwrap();
        let id = |number: usize| VolumeId(Uuid::from_u128(number as u128));
        let mut deleted = Deleted::default();
        deleted.read(b"{}");
        for number in 0..KEPT + 1 {
            let marker = deleted.with([(id(number), &name)].into_iter());
            deleted.read(&marker);
        }
        // A daemon that runs knows them all, one that starts the last ones.
        assert!(deleted.has(id(0), "v") && !deleted.has(id(0), "w"));
        assert!(deleted.has_name("v") && !deleted.has_name("w"));
        let mut fresh = Deleted::default();
        fresh.read(&deleted.with(std::iter::empty()));
        assert!(!fresh.has(id(0), "v") && fresh.has(id(1), "v") && fresh.has(id(KEPT), "v"));
    }
}
