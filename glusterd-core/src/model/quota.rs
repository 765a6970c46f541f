//! Which directories of a volume have a quota limit.
//!
//! The limits themselves are extended attributes on the bricks; here is the list that `quota list`
//! walks, in the order in which limits were set.

use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use uuid::Uuid;

/// No limit is added to a list of so many. It is part of its volume's record, and one change has to hold it twice when a snapshot is taken.
pub const QUOTA_LIMITS_MAX: usize = 14_000;

/// With their numbers in `quota.conf`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LimitKind {
    Usage = 1,
    Objects = 2,
}

/// A directory by its GlusterFS id. Stored as `u` or `o`, then the id in hexadecimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct QuotaLimit {
    pub gfid: Uuid,
    pub kind: LimitKind,
}

impl From<QuotaLimit> for String {
    fn from(limit: QuotaLimit) -> String {
        let kind = match limit.kind {
            LimitKind::Usage => 'u',
            LimitKind::Objects => 'o',
        };
        format!("{kind}{}", limit.gfid.simple())
    }
}

impl TryFrom<String> for QuotaLimit {
    type Error = &'static str;

    fn try_from(text: String) -> Result<QuotaLimit, &'static str> {
        let limit = match text.split_at_checked(1) {
            Some(("u", gfid)) => Some((LimitKind::Usage, gfid)),
            Some(("o", gfid)) => Some((LimitKind::Objects, gfid)),
            _ => None,
        };
        let limit = limit.and_then(|(kind, gfid)| Some((kind, Uuid::try_parse(gfid).ok()?)));
        limit.map(|(kind, gfid)| QuotaLimit { gfid, kind }).ok_or("no limit of a quota")
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaList {
    /// Grows with every limit added or removed; disabling quota starts it anew.
    pub version: u32,
    pub limits: Vec<QuotaLimit>,
}

impl QuotaList {
    pub fn contains(&self, limit: QuotaLimit) -> bool {
        self.limits.contains(&limit)
    }

    /// A limit that is there keeps its place.
    pub fn add(&mut self, limit: QuotaLimit) {
        if !self.contains(limit) {
            self.limits.push(limit);
            self.version += 1;
        }
    }

    /// The limits of `other` that this list lacks, in their order and each one once.
    pub fn lacking(&self, other: &QuotaList) -> Vec<QuotaLimit> {
        let mut known: HashSet<QuotaLimit> = self.limits.iter().copied().collect();
        other.limits.iter().copied().filter(|limit| known.insert(*limit)).collect()
    }

    /// As [`add`](Self::add) for each limit of `other`.
    pub fn add_all(&mut self, other: &QuotaList) {
        let lacking = self.lacking(other);
        self.version += lacking.len() as u32;
        self.limits.extend(lacking);
    }

    pub fn remove(&mut self, limit: QuotaLimit) {
        let before = self.limits.len();
        self.limits.retain(|known| *known != limit);
        self.version += u32::from(self.limits.len() != before);
    }
}
