//! How bricks combine: kind, counts, arithmetic.
//!
//! Facts: `type` and counts of vols/V/info; xlators/mgmt/glusterd/src/glusterd-store.c:765 (v10.3).

use serde::{Deserialize, Serialize};
use serde_repr::{Deserialize_repr, Serialize_repr};

/// What a subvolume is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize_repr, Deserialize_repr)]
#[repr(u32)]
pub enum Kind {
    Distribute = 0,
    Replicate = 2,
    Disperse = 4,
}

impl Kind {
    /// Number in `info` files and dicts (`type`).
    pub fn code(self) -> u32 {
        self as u32
    }

    pub fn from_code(code: u32) -> Option<Kind> {
        [Kind::Distribute, Kind::Replicate, Kind::Disperse].into_iter().find(|k| k.code() == code)
    }

    /// The translator that makes a subvolume of bricks; plain ones have none.
    pub fn translator(self) -> Option<&'static str> {
        match self {
            Kind::Distribute => None,
            Kind::Replicate => Some("replicate"),
            Kind::Disperse => Some("disperse"),
        }
    }
}

/// Counts per subvolume. `replica` is 1 unless replicate and includes the arbiter, but not a thin
/// arbiter; `disperse` and `redundancy` are 0 unless disperse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    pub kind: Kind,
    pub replica: u32,
    pub arbiter: u32,
    pub thin_arbiter: u32,
    pub disperse: u32,
    pub redundancy: u32,
}

impl Layout {
    pub const DISTRIBUTE: Layout = Layout {
        kind: Kind::Distribute,
        replica: 1,
        arbiter: 0,
        thin_arbiter: 0,
        disperse: 0,
        redundancy: 0,
    };

    /// Fragments that it takes to read a file of a dispersed volume.
    pub fn needed_fragments(&self) -> usize {
        self.disperse.saturating_sub(self.redundancy) as usize
    }

    /// Whether GlusterFS's translator refuses to start with it. Stock's daemon creates such a volume.
    /// Source: xlators/cluster/ec/src/ec.c:56 (v10.3, v11.1).
    pub fn has_too_many_fragments(&self) -> bool {
        self.kind == Kind::Disperse && self.needed_fragments() > 16
    }

    /// Bricks in one subvolume.
    pub fn leaf(&self) -> usize {
        match self.kind {
            Kind::Distribute => 1,
            Kind::Replicate => self.replica.max(1) as usize,
            Kind::Disperse => self.disperse.max(1) as usize,
        }
    }

    /// `sub_count` of the info file and `dist_count` of the reply: 0 for a plain distribute volume.
    pub fn sub_count(&self) -> usize {
        match self.leaf() {
            1 => 0,
            n => n,
        }
    }

    pub fn subvolumes(&self, bricks: usize) -> usize {
        bricks / self.leaf()
    }

    /// Stock's CLI sends no other counts; the HTTP API may.
    ///
    /// # Errors
    /// GlusterFS would lose writes with these counts, or not mount the volume.
    pub fn check_counts(&self) -> Result<(), &'static str> {
        if self.arbiter > 0 && (self.arbiter, self.replica) != (1, 3) {
            return Err(
                "For arbiter configuration, replica count must be 3 and arbiter count must be 1",
            );
        }
        // Source: xlators/cluster/afr/src/afr-common.c:1108 (v10.3). With more, reads fail.
        if self.replica > 16 {
            return Err("a replicated set can have 16 bricks at most");
        }
        if self.has_too_many_fragments() {
            return Err("a dispersed set can have 16 data bricks at most");
        }
        let fits = (1..self.disperse.div_ceil(2)).contains(&self.redundancy);
        match self.kind != Kind::Disperse || fits {
            true => Ok(()),
            false => Err("redundancy must be at least 1, and less than half of the disperse count"),
        }
    }

    /// Whether brick number `index` (from 0) is an arbiter.
    pub fn is_arbiter(&self, index: usize) -> bool {
        self.arbiter > 0 && (index + 1).is_multiple_of(self.leaf())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arithmetic() {
        let r3a1 = Layout { kind: Kind::Replicate, replica: 3, arbiter: 1, ..Layout::DISTRIBUTE };
        assert_eq!((r3a1.leaf(), r3a1.sub_count(), r3a1.subvolumes(6)), (3, 3, 2));
        assert!(r3a1.is_arbiter(2) && r3a1.is_arbiter(5) && !r3a1.is_arbiter(3));
        let plain = Layout::DISTRIBUTE;
        assert_eq!((plain.leaf(), plain.sub_count(), plain.subvolumes(4)), (1, 0, 4));
    }
}
