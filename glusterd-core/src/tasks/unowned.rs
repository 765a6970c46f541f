//! Removes brick snapshots that no volume has, here and when this node was away; and gives up those that a
//! command was making which is no more.

use crate::model::Brick;
use crate::ops::{LocalNode, given_up};
use crate::store::{Edit, Freshness, View};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// What could not be removed is tried again after this: a disk may be back then.
const AGAIN: Duration = Duration::from_secs(60);

/// What a node is to do about brick snapshots that no volume has.
#[derive(Debug, Default, PartialEq, Eq)]
struct Duties {
    /// Those whose files are to go come first. A backup may have brought another record of the same brick, by which it would be kept.
    remove: Vec<Uuid>,
    /// Commands of this node were making them, and it knows nothing of them.
    give_up: BTreeSet<Uuid>,
}

fn duties(view: &View, is_making: impl Fn(Uuid) -> bool) -> Duties {
    let mut duties = Duties::default();
    for unowned in view.unowned.values() {
        match unowned.maker {
            None if unowned.are_to_go() && unowned.are_on(view.me) => {
                duties.remove.push(unowned.id)
            }
            Some(maker) if maker == view.me && !is_making(unowned.id) => {
                duties.give_up.insert(unowned.id);
            }
            _ => {}
        }
    }
    duties.remove.sort_by_key(|id| !view.unowned[id].discards_files);
    duties
}

/// Whose maker has gone, for whoever leads; and those of nodes that are no members any more, which nobody can
/// remove. One at a time, each is a change of two records.
pub(super) fn orphaned(view: &View) -> Vec<Edit> {
    let is_stranger =
        |brick: &&Brick| brick.node != view.me && !view.peers.contains_key(&brick.node);
    for unowned in view.unowned.values().filter(|unowned| unowned.maker.is_none()) {
        let Some(brick) = unowned.bricks.iter().find(is_stranger) else { continue };
        return vec![match unowned.without(brick.node) {
            Some(left) => Edit::PutUnowned(left),
            None => Edit::DeleteUnowned((**unowned).clone()),
        }];
    }
    let is_gone = |maker| view.counted && !view.alive.contains(&maker);
    let orphan = view.unowned.values().find(|unowned| unowned.maker.is_some_and(is_gone));
    orphan.map_or(Vec::new(), |unowned| given_up(unowned).to_vec())
}

/// Runs for ever.
pub async fn remove_unowned(node: Arc<LocalNode>) {
    let mut views = node.store.subscribe();
    loop {
        let view = views.borrow_and_update().view.clone();
        let mut is_done = view.unowned.is_empty();
        if view.freshness == Freshness::Current && !is_done {
            node.supervisor.note_unused_bricks(&view).await;
            let due = duties(&view, |id| node.snapshot_work.is_making(id));
            is_done = true;
            for id in due.give_up {
                node.give_up_bricks(id).await;
            }
            for id in due.remove {
                if let Err(why) = node.clean_up(id).await {
                    tracing::warn!(why, "a snapshot's brick is not removed yet");
                    is_done = false;
                }
            }
            // A command may end without a word.
            is_done &= !view.unowned.values().any(|unowned| unowned.maker == Some(view.me));
        }
        let again = if is_done { Duration::MAX } else { AGAIN };
        if let Ok(Err(_)) = tokio::time::timeout(again, views.changed()).await {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{NodeId, UnownedBricks};
    use crate::supervise::sample::{self, ME, OTHER};

    fn view(maker: Option<NodeId>, on: NodeId) -> View {
        let mut view = View::alone(ME);
        let bricks = vec![Brick::new(on, "h", "/b")];
        let unowned = UnownedBricks { maker, ..UnownedBricks::new(Uuid::from_u128(5), bricks) };
        Arc::make_mut(&mut view.unowned).insert(unowned.id, Arc::new(unowned));
        view
    }

    #[test]
    fn each_node_removes_its_own_and_gives_up_its_own() {
        let check = |maker, on, makes: bool, (remove, give_up): (usize, usize)| {
            let due = duties(&view(maker, on), |_| makes);
            assert_eq!((due.remove.len(), due.give_up.len()), (remove, give_up), "{maker:?}");
        };
        check(None, ME, false, (1, 0));
        check(None, OTHER, false, (0, 0));
        check(Some(ME), ME, true, (0, 0));
        check(Some(ME), OTHER, false, (0, 1));
        check(Some(OTHER), ME, false, (0, 0));
    }

    #[test]
    fn what_an_administrator_has_deleted_is_removed_first() {
        let mut view = view(None, ME);
        let bricks = vec![Brick::new(ME, "h", "/b")];
        let deleted = UnownedBricks {
            discards_files: true,
            ..UnownedBricks::new(Uuid::from_u128(6), bricks)
        };
        Arc::make_mut(&mut view.unowned).insert(deleted.id, Arc::new(deleted));
        assert_eq!(duties(&view, |_| false).remove, [6, 5].map(Uuid::from_u128));
    }

    #[test]
    fn what_a_node_has_taken_along_is_forgotten() {
        let gone = orphaned(&view(None, OTHER));
        assert!(matches!(&gone[..], [Edit::DeleteUnowned(_)]), "{gone:?}");
        assert!(orphaned(&sample::with_other(view(None, OTHER))).is_empty());
    }

    #[test]
    fn what_may_hold_files_stays() {
        let mut view = view(None, ME);
        let left = Arc::make_mut(&mut view.unowned).values_mut().next().unwrap();
        Arc::make_mut(left).left_by = Some(sample::name("v"));
        assert_eq!(duties(&view, |_| false), Duties::default());
    }

    #[test]
    fn a_maker_that_has_gone_makes_no_more() {
        assert_eq!(orphaned(&view(Some(OTHER), ME)).len(), 2);
        assert!(orphaned(&view(Some(ME), ME)).is_empty() && orphaned(&view(None, ME)).is_empty());
        let uncounted = View { counted: false, ..view(Some(OTHER), ME) };
        assert!(orphaned(&uncounted).is_empty());
    }
}
