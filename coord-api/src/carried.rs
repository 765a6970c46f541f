//! What a node carries from one cluster into another.

use crate::names::{Key, Prefix};
use crate::{ClusterId, Version};
use bytes::Bytes;

/// The records that go along when a node leaves a cluster for another one, see [`crate::SwitchableCoordinator`].
#[derive(Clone, Debug)]
pub struct CarriedRecords {
    /// The cluster that the node has decided to leave. It stays if it is in another one by now.
    pub from: ClusterId,
    /// One of `records`, with the version at which it was read. The node stays if it has another one by now. It is deleted in the same
    /// step, so that whoever is about to change it fails.
    pub unchanged: Option<(Key, Version)>,
    /// The node stays if the cluster has anything under these prefixes: it would be lost.
    pub must_be_empty: Vec<Prefix>,
    /// Written into the other cluster, except for those that are there.
    pub records: Vec<(Key, Bytes)>,
}
