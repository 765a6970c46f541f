//! Who is up, as this node has found out without the coordination service.

use super::view::View;
use crate::model::NodeId;
use std::collections::BTreeSet;

/// Members in this node's reach, as it has counted itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReachablePeers {
    pub up: BTreeSet<NodeId>,
    /// The members that were out of reach at the end of an outage, and have not answered since.
    pub missed: BTreeSet<NodeId>,
    /// `false`: others may be up, or about to be.
    pub are_certain: bool,
    /// The coordinator has no say in it now.
    pub are_all: bool,
    /// Members that do not count though they have sessions. Only [`Store::set_cut_off`](super::Store::set_cut_off) changes it.
    pub cut_off: BTreeSet<NodeId>,
}

impl ReachablePeers {
    /// Beside those that have a session, for server quorum.
    pub(super) fn put_into(&self, view: &mut View) {
        view.reached = self.up.iter().copied().filter(|up| view.peers.contains_key(up)).collect();
        view.unconfirmed.retain(|node| self.missed.contains(node));
        // Members that are cut off leave no doubt, unless a count of `up` is under way.
        let is_cut_off = !self.cut_off.is_empty() && self.up.is_empty();
        view.unconfirmed.extend(&self.cut_off);
        view.counted = self.are_certain
            || is_cut_off
            || view.is_server_quorum(&(&view.alive - &view.unconfirmed));
    }
}
