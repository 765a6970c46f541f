//! Which authorities a node trusts. Unlike a store's id, which anybody can claim, they tell whether an invitation is from that store.

use super::StoreMembership;
use crate::membership::pool_file::{Invitation, PoolFile};
use std::collections::BTreeSet;

fn authorities(pool: &PoolFile) -> BTreeSet<String> {
    pool.certificates.authorities.iter().map(hex::encode).collect()
}

impl StoreMembership {
    /// Their certificates in hexadecimal; nothing secret. None of a node that has always been alone, or cannot read its files.
    /// Needs no quorum.
    pub fn authorities(&self) -> BTreeSet<String> {
        let pool = PoolFile::read(&self.0.config.dir).ok().flatten();
        pool.as_ref().map(authorities).unwrap_or_default()
    }
}

impl Invitation {
    /// As [`StoreMembership::authorities`], of a node that follows it.
    pub fn authorities(&self) -> BTreeSet<String> {
        authorities(&self.0)
    }
}
