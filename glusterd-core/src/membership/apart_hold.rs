//! Holds a node that is alone in its store, once it finds members that have begun the pool together without it.
//!
//! Those go on, since `coordinator begin` brings the nodes together by a change of theirs.

use super::invite::BegunApart;
use super::missing::Presence;
use super::own_store::OwnStore;
use super::visit::Visited;
use crate::model::NodeId;
use crate::store::{HoldCause, Pool, Store, View};
use std::collections::BTreeMap;

/// Whether members change the pool with others. One that is silent, or has no quorum just now, is not among them.
type Answers = BTreeMap<NodeId, bool>;

#[derive(Debug, Default)]
pub(super) struct ApartHold {
    /// The member for which this node is held.
    member: Option<NodeId>,
}

impl ApartHold {
    /// `found`: the members without a session.
    pub async fn update(
        &mut self,
        store: &Store,
        own: &dyn OwnStore,
        view: &View,
        found: &[Visited],
    ) {
        let is_held = store.holds().contains(&HoldCause::BegunApart);
        if !store.is_ready_but_for(HoldCause::BegunApart) || (found.is_empty() && !is_held) {
            return;
        }
        let Ok(members) = own.members().await else { return };
        self.member = match members.iter().all(|member| *member == view.me) {
            true => {
                let answers = answers(found, view.me, store.pool()).await;
                held_for(self.member.filter(|_| is_held), &answers)
            }
            false => None,
        };
        let name = self.member.and_then(|node| view.peers.get(&node)?.hostnames.first());
        let why = name.map(|name| why_held(name));
        match &why {
            Some(why) if !is_held => tracing::error!("{why}"),
            None if is_held => tracing::warn!("no other store of the pool takes changes any more"),
            _ => {}
        }
        if is_held || why.is_some() {
            store.set_hold(HoldCause::BegunApart, why.map(Into::into));
        }
    }
}

async fn answers(found: &[Visited], me: NodeId, pool: Pool) -> Answers {
    let mut answers = Answers::new();
    for Visited { peer, remote, .. } in found {
        let answer = match (&peer.presence, remote) {
            (Presence::Begun, Some(remote)) => remote.begun_apart(me).await,
            (Presence::Waits, _) => Some(BegunApart::No),
            _ => None,
        };
        // Beside another store under their own id, as after a restore, they hold still themselves (`ops/other_stores.rs`).
        let goes_on = |it| matches!(it, BegunApart::WithOthers(there) if there != Some(pool));
        answers.extend(answer.map(|it| (peer.node, goes_on(it))));
    }
    answers
}

/// A member that does not answer may have made changes, and may make more.
fn held_for(before: Option<NodeId>, answers: &Answers) -> Option<NodeId> {
    let first = || answers.iter().find(|(_, goes_on)| **goes_on).map(|(node, _)| *node);
    before.filter(|node| answers.get(node) != Some(&false)).or_else(first)
}

fn why_held(name: &str) -> String {
    format!(
        "{name} and others have begun the pool apart from this node. Volumes go on as this node knows them, and nothing can be changed \
         here: 'glusterd coordinator begin' on {name} shows how the nodes come together. If they will not come back, restart glusterd here."
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    #[test]
    fn only_the_member_itself_ends_the_hold() {
        let node = |number: u128| NodeId(Uuid::from_u128(number));
        let check = |before: Option<u128>, answers: &[(u128, bool)], want: Option<u128>| {
            let answers = answers.iter().map(|(number, it)| (node(*number), *it)).collect();
            assert_eq!(held_for(before.map(node), &answers), want.map(node), "{answers:?}");
        };
        check(None, &[(1, false)], None);
        check(None, &[(1, false), (2, true)], Some(2));
        check(Some(2), &[], Some(2));
        check(Some(2), &[(1, false)], Some(2));
        check(Some(2), &[(2, false)], None);
        check(Some(2), &[(2, false), (3, true)], Some(3));
    }
}
