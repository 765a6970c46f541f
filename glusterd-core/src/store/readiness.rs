//! Whether this node acts on what the coordination service says of its pool.
//!
//! Until it does, everybody is shown the configuration that the files held at the start: volfiles,
//! bricks and commands that read go by it. Commands that change something wait, or are refused. A node that is held
//! later goes by what it has acted on last.

use super::reachable_peers::ReachablePeers;
use super::view::{Freshness, View};
use super::view_builder::VersionedView;
use crate::model::NodeId;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// The files are being compared with the service, or taken over: changes wait for that.
    Comparing,
    /// The configuration cannot be changed now. The text is for users: it says why, and what they can
    /// do. Commands are refused with it at once.
    Held(Arc<str>),
    /// What the service says counts.
    Ready,
}

impl Readiness {
    pub fn held(why: impl Into<Arc<str>>) -> Readiness {
        Readiness::Held(why.into())
    }

    /// Why the configuration cannot be changed.
    pub fn why_held(&self) -> Option<String> {
        match self {
            Readiness::Held(why) => Some(why.to_string()),
            _ => None,
        }
    }
}

/// What a node finds while it runs that keeps it from changing the configuration, however the comparison of its files has
/// ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HoldCause {
    /// The coordination service has an earlier state than this node has acted on.
    SetBack,
    /// This node cannot read a record of a volume, a snapshot, a peer or the pool's options.
    Unreadable,
    /// This member changes the pool by another coordination service.
    OtherService(NodeId),
    /// Members change the pool in another built-in store, or in another copy of the service.
    OtherStore,
    /// This node is alone in its built-in store, and members have begun the pool together without it.
    BegunApart,
    /// This member is back at stock's daemon and has changed the pool there.
    StockMember(NodeId),
    /// Another machine is this node.
    Copy,
}

/// What [`Readiness`] follows from.
#[derive(Debug)]
pub(super) struct ReadinessCauses {
    /// How far the comparison of the files with the service is.
    pub compared: Readiness,
    pub holds: BTreeMap<HoldCause, Arc<str>>,
}

impl ReadinessCauses {
    pub fn readiness(&self) -> Readiness {
        match self.holds.values().next() {
            Some(why) => Readiness::Held(why.clone()),
            None => self.compared.clone(),
        }
    }
}

/// What is shown before the node is ready: the files, and who is up as far as that is known.
///
/// The service may name this node alone while the others have yet to come, so its count of members
/// stops no bricks: `reachable` are those in this node's reach.
pub(super) fn before_ready(
    files: &View,
    seen: &VersionedView,
    reachable: &ReachablePeers,
) -> VersionedView {
    let (me, release) = (seen.view.me, seen.view.release);
    let mut view = View { me, release, freshness: Freshness::Stale, ..files.clone() };
    view.alive.clone_from(&seen.view.alive);
    view.alive.retain(|node| *node == me || files.peers.contains_key(node));
    view.alive.insert(me);
    view.unconfirmed.clone_from(&seen.view.unconfirmed);
    reachable.put_into(&mut view);
    // With the service's versions a change that was planned from this view would pass its guards, and overwrite later ones.
    let (versions, member) = (Arc::default(), None);
    VersionedView { view: Arc::new(view), versions, member, behind: Arc::default(), ..seen.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Volume;
    use crate::store::{CommitError, Edit, Pool, Store};
    use crate::supervise::sample;
    use coord_api::Revision;
    use coord_api::mem::Mem;
    use std::time::Duration;
    use uuid::Uuid;

    /// The service knows nothing of the volume that the files hold.
    #[tokio::test]
    async fn the_files_are_shown_until_the_node_is_ready() {
        let files = sample::with_other(sample::view(vec![sample::volume("v", &["/b"])]));
        let store = Store::open(Mem::new().connect("a"), Pool(Uuid::from_u128(1)), files);
        store.set_readiness(Readiness::held("why"));
        let mut followed = store.followed();
        let current = followed.wait_for(|versioned| versioned.view.freshness == Freshness::Current);
        assert!(current.await.unwrap().view.volumes.is_empty());
        let view = store.view();
        assert_eq!(
            (view.freshness, view.volumes.len(), view.counted),
            (Freshness::Stale, 1, false)
        );
        assert!(store.caught_up(Duration::from_secs(9)).await.is_none());
        store.set_readiness(Readiness::Ready);
        assert!(store.view().volumes.is_empty());
        assert_eq!(store.view().freshness, Freshness::Current);
    }

    #[tokio::test]
    async fn no_change_is_made_from_the_view_of_a_node_that_is_held() {
        let put = |version| {
            let volume = Volume { version, ..sample::volume("v", &["/b"]) };
            [Edit::PutVolume(Box::new(volume))]
        };
        let store =
            Store::open(Mem::new().connect("a"), Pool(Uuid::from_u128(1)), sample::view(vec![]));
        let followed =
            async |revision| store.followed_to(revision, Duration::from_secs(60)).await.unwrap();
        store.set_readiness(Readiness::Ready);
        let first = store.commit(&followed(Revision(0)).await, &put(1)).await.unwrap();
        let seen = followed(first).await;
        store.set_readiness(Readiness::held("why"));
        followed(store.commit(&seen, &put(2)).await.unwrap()).await;
        let late = store.commit(&store.versioned_view(), &put(3)).await;
        assert!(matches!(late, Err(CommitError::Conflict)), "{late:?}");
    }

    /// Not by the files of its start, which may lack volumes that have been made since.
    #[tokio::test]
    async fn a_node_that_is_held_later_goes_by_what_it_has_acted_on_last() {
        let files = sample::view(vec![sample::volume("v", &["/b"])]);
        let store = Store::open(Mem::new().connect("a"), Pool(Uuid::from_u128(1)), files);
        let mut followed = store.followed();
        let current = followed.wait_for(|versioned| versioned.view.freshness == Freshness::Current);
        drop(current.await.unwrap());
        store.set_hold(HoldCause::OtherService(sample::OTHER), Some("why".into()));
        assert_eq!(store.readiness().borrow().why_held().as_deref(), Some("why"));
        assert_eq!((store.view().volumes.len(), store.view().freshness), (0, Freshness::Stale));
        // The end of a comparison does not end it.
        store.set_readiness(Readiness::Ready);
        assert!(store.readiness().borrow().why_held().is_some());
        store.set_hold(HoldCause::OtherService(sample::OTHER), None);
        assert_eq!(*store.readiness().borrow(), Readiness::Ready);
        assert_eq!(store.view().freshness, Freshness::Current);
    }
}
