//! Shows who is in reach of this node, while the coordination service does not say who is up.

use super::live::Store;
use super::reachable_peers::ReachablePeers;
use super::view::{Freshness, View};
use crate::model::{NodeId, Peer};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Store {
    /// Shows who is in reach of this node: as those who are up, in a view that is not current, if they
    /// `are_all`, else beside those who have a session.
    pub fn count(&self, reachable: ReachablePeers) {
        self.set_reachable_peers(reachable);
        let reachable = self.reachable.borrow().clone();
        self.change_view(|versioned| {
            let known = &versioned.view;
            let mut view = View::clone(known);
            if reachable.are_all {
                (view.freshness, view.alive) = (Freshness::Stale, reachable.up.clone());
            }
            reachable.put_into(&mut view);
            let shown = |view: &View| {
                (view.freshness, view.counted, view.alive.clone(), view.reached.clone(), view.up())
            };
            let changed = shown(known) != shown(&view);
            if changed {
                versioned.view = Arc::new(view);
            }
            changed
        });
    }

    /// From here on it is again what the coordinator says, and with it whoever was counted last: they
    /// may be slower in coming back to it. Returns the members that were not counted.
    pub fn stop_counting(&self) -> Vec<Peer> {
        let up = self.reachable.borrow().up.clone();
        let view = self.view();
        let missed: Vec<Peer> = view.others().filter(|at| !up.contains(&at.id)).cloned().collect();
        self.reachable.send_modify(|reachable| {
            reachable.are_all = false;
            reachable.missed = missed.iter().map(|peer| peer.id).collect();
        });
        missed
    }

    /// A member that [`Store::stop_counting`] has returned answers again.
    pub fn confirm_peer(&self, node: NodeId) {
        self.reachable.send_modify(|reachable| {
            reachable.missed.remove(&node);
            reachable.up.insert(node);
        });
    }

    /// Nobody counts any more but whom the coordinator names.
    pub fn forget_reachable_peers(&self) {
        self.set_reachable_peers(ReachablePeers::default());
    }

    /// Whether this node goes by its own count alone, since it has no session.
    pub fn is_counting(&self) -> bool {
        self.reachable.borrow().are_all
    }

    /// These members do not count for server quorum from now on, whether they have sessions or not.
    pub fn set_cut_off(&self, members: &BTreeSet<NodeId>) {
        self.reachable.send_if_modified(|now| {
            std::mem::replace(&mut now.cut_off, members.clone()) != *members
        });
    }

    /// Those of them that no count has reached since.
    pub fn cut_off(&self) -> BTreeSet<NodeId> {
        self.reachable.borrow().cut_off.clone()
    }

    fn set_reachable_peers(&self, mut reachable: ReachablePeers) {
        self.reachable.send_if_modified(|now| {
            reachable.cut_off = &now.cut_off - &reachable.up;
            let changed = *now != reachable;
            *now = reachable;
            changed
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Pool;
    use crate::supervise::sample::{self, OTHER};
    use coord_api::mem::Mem;

    /// Otherwise its session, when that returns, would end the bricks that the count has started.
    #[tokio::test]
    async fn a_member_that_a_count_has_reached_is_not_cut_off() {
        let view = sample::with_other(sample::view(vec![]));
        let store = Store::open(Mem::new().connect("a"), Pool(uuid::Uuid::nil()), view);
        store.set_cut_off(&[OTHER].into());
        store.count(ReachablePeers::default());
        assert_eq!(store.cut_off(), [OTHER].into());
        store.count(ReachablePeers { up: [OTHER].into(), ..ReachablePeers::default() });
        store.forget_reachable_peers();
        assert_eq!(store.cut_off(), [].into());
    }
}
