//! Follows the coordinator: this node's pool, its members that are up, and whether the node still
//! belongs there.
//!
//! A node that finds itself in another pool begins anew in that one; the view of the old pool
//! stands until the new one is whole.

use super::keys::{
    ALIVE, CONFIG, MEMBERS, Pool, REGISTRY, REQUESTS, RESPONSES, member, member_prefix,
};
use super::live::{PoolMembership, Store};
use super::present::Present;
use super::readiness::HoldCause;
use super::records::MemberRecord;
use super::records::{self, RecordError};
use super::set_back::GapCheck;
use super::view::{Freshness, View};
use super::view_builder::{VersionedView, ViewBuilder};
use coord_api::{
    Change, Coordinator, CoordinatorExt, Entry, ErrorKind, Health, ReadOpts, Revision, Space,
    SpaceKind, Txn, Version, WatchEvent, WatchOpts,
};
use futures_util::StreamExt;
use futures_util::future::try_join_all;
use std::sync::Arc;
use std::time::Duration;

/// Pause before something is tried again; the coordinator itself paces reconnects.
const RETRY: Duration = Duration::from_millis(500);
/// How old the configuration may be without the service having confirmed it.
const PROOF: Duration = Duration::from_secs(60);
/// Pause before watches that have ended are begun again.
const REOPEN: Duration = Duration::from_secs(5);

impl Store {
    /// Declares the spaces and starts following the pool. `last_known` is served until the first
    /// snapshot has arrived.
    ///
    /// `pool` is where the node belongs as far as it knows itself: if the coordinator knows
    /// better, the store follows that one.
    pub fn open(coordinator: Arc<dyn Coordinator>, pool: Pool, last_known: View) -> Arc<Store> {
        let store = Store::new(coordinator, pool, last_known);
        tokio::spawn(follow(store.clone()));
        store
    }
}

/// What ends the following of one pool.
#[derive(PartialEq, Eq)]
enum FollowEnd {
    /// The node is somewhere else, or somebody else.
    Moved,
    /// A watch has ended.
    Closed,
}

/// A watch that ends while the handle is open (a missing permission, say) is begun again.
pub(super) async fn follow(store: Arc<Store>) {
    loop {
        declare_spaces(&store).await;
        let mut place = *store.membership().borrow();
        while follow_pool(&store, place).await == FollowEnd::Moved {
            place = *store.membership().borrow();
        }
        store.publish_stale();
        if *store.coordinator().health().borrow() == Health::Closed {
            return;
        }
        store.outage_causes.set_replaced(is_replaced(&store).await);
        tokio::time::sleep(REOPEN).await;
    }
}

/// Whether other servers answer by now, or the same ones without their data: a handle is of no use for them. The pool may
/// be unknown there, so it is not followed there before the next start has compared it with the files.
async fn is_replaced(store: &Store) -> bool {
    let read = store.coordinator().get(&store.pool().changed(), ReadOpts::default()).await;
    read.is_err_and(|error| error.kind == ErrorKind::ClusterReplaced)
}

async fn follow_pool(store: &Arc<Store>, place: PoolMembership) -> FollowEnd {
    let builder = ViewBuilder::new(place.pool, place.node);
    let mut records = FollowedRecords { builder, revision: None, beginning: false };
    let watch = |prefix| store.coordinator().watch(prefix, WatchOpts::default());
    let mut own = watch(member_prefix(place.node));
    // An event that got lost is found by the next proof.
    let proven = WatchOpts { progress_every: Some(PROOF), ..WatchOpts::default() };
    let mut config = store.coordinator().watch(place.pool.prefix(), proven);
    let mut alive = watch(place.pool.alive_prefix());
    let mut places = store.membership();
    let mut reachable = store.reachable();
    let mut present = Present::default();
    let mut belongs = Belongs::default();
    let mut check = GapCheck::new(store.clone(), place.pool);
    loop {
        let was_synced = records.revision.is_some();
        let open = tokio::select! {
            () = check.changed() => Some(()),
            event = own.next() => event.map(|event| belongs.fold(event)),
            event = config.next() => event.map(|event| records.fold(event)),
            event = alive.next() => event.map(|event| present.fold(event)),
            changed = reachable.changed() => changed.ok(),
            changed = places.wait_for(|now| *now != place) => {
                return changed.map_or(FollowEnd::Closed, |_| FollowEnd::Moved);
            }
        };
        if open.is_none() {
            return FollowEnd::Closed;
        }
        if was_synced && records.revision.is_none() {
            check.note_gap();
        }
        if reachable.borrow().are_all {
            present.note_outage();
        }
        if belongs.is_unsaid() && !say_where(store, place).await {
            return FollowEnd::Closed;
        }
        let Some((said, version)) = belongs.said else { continue };
        if belongs.is_set_back {
            store.hold_as_set_back();
        }
        if said.pool != place.pool && !store.is_set_back() {
            tracing::info!(from = %place.pool.0, to = %said.pool.0, "this node is in another pool now");
            // Nobody may take the former pool's view for the present one.
            store.publish_stale();
            store.move_to_pool(said.pool);
            return FollowEnd::Moved;
        }
        // While the node's own record is read again, it may be of a store that has been replaced.
        match records
            .revision
            .filter(|_| belongs.synced && check.permits_following(&records.builder))
        {
            None => store.publish_stale(),
            Some(revision) if present.synced && !reachable.borrow().are_all => {
                records.builder.set_alive(present.nodes(place.pool), place.node);
                let mut versioned =
                    records.builder.versioned_view(revision, Freshness::Current, Some(version));
                let view = Arc::make_mut(&mut versioned.view);
                if !reachable.borrow().missed.is_empty() {
                    view.unconfirmed = present.with_old_sessions(place.pool);
                }
                reachable.borrow().put_into(view);
                publish(store, versioned, &records.builder);
            }
            Some(_) => {}
        }
    }
}

/// While a record cannot be read the node is held. What it has followed last stays, as stale, but for who is up.
fn publish(store: &Store, mut versioned: VersionedView, records: &ViewBuilder) {
    versioned.last_change.own_store = store.own_store_id();
    let was_held = store.lacks_records();
    let Some((key, why)) = records.first_unreadable() else {
        store.hold_if_lacking(&versioned, records);
        store.publish(versioned);
        if was_held {
            store.set_hold(HoldCause::Unreadable, None);
        }
        return;
    };
    let why = format!(
        "This node cannot read the record {} of the coordination service: {why}. It serves its volumes as it knows them, and follows \
         no change. If other nodes have a newer glusterd, install that here. Otherwise stop glusterd on all nodes, and give a \
         backup from before to 'glusterd coordinator restore FILE URL --replace'.",
        key.name()
    );
    store.set_hold(HoldCause::Unreadable, Some(why.into()));
    store.change_view(|last| {
        let view = Arc::make_mut(&mut last.view);
        view.freshness = Freshness::Stale;
        view.alive.clone_from(&versioned.view.alive);
        view.unconfirmed.clone_from(&versioned.view.unconfirmed);
        true
    });
}

/// What the node's own record says.
#[derive(Default)]
struct Belongs {
    said: Option<(MemberRecord, Version)>,
    synced: bool,
    /// Of the record that was read last, and whether an earlier one has come after a later one.
    modified: Revision,
    is_set_back: bool,
}

impl Belongs {
    fn fold(&mut self, event: WatchEvent) {
        let mut read = |entry: &Entry| match records::decode::<MemberRecord>(&entry.value) {
            Ok(member) => {
                self.is_set_back = entry.modified < self.modified;
                self.modified = entry.modified;
                Some((member, entry.version))
            }
            Err(error) => {
                tracing::error!(key = entry.key.name(), %error, "where this node belongs cannot be read");
                None
            }
        };
        match event {
            WatchEvent::Snapshot { entries, .. } => self.said = entries.first().and_then(read),
            WatchEvent::Synced { .. } => self.synced = true,
            WatchEvent::Changes { changes, .. } => {
                for change in changes {
                    match change {
                        Change::Put(entry) => self.said = read(&entry).or(self.said),
                        Change::Delete { .. } => self.said = None,
                    }
                }
            }
            WatchEvent::Progress { .. } => {}
            WatchEvent::Lost { .. } | WatchEvent::Closed(_) => self.synced = false,
        }
    }

    /// The coordinator does not know the node.
    fn is_unsaid(&self) -> bool {
        self.synced && self.said.is_none()
    }
}

/// Until the coordinator has a record of the node, whoever wrote it: the watch tells what it says.
/// `false`: the coordinator is closed.
async fn say_where(store: &Store, place: PoolMembership) -> bool {
    let key = member(place.node);
    let record = records::encode(&MemberRecord { pool: place.pool });
    loop {
        let txn = Txn::new().absent(&key).put(&key, record.clone());
        match store.coordinator().txn(txn).await {
            Ok(_) => return true,
            Err(error) if error.kind == ErrorKind::Closed => return false,
            Err(error) => {
                tracing::warn!(%error, "this node is not known to the coordination service yet")
            }
        }
        tokio::time::sleep(RETRY).await;
    }
}

async fn declare_spaces(store: &Store) {
    use SpaceKind::{Ephemeral, Persistent};
    let spaces: [(&Space, SpaceKind); 6] = [
        (&CONFIG, Persistent),
        (&MEMBERS, Persistent),
        (&ALIVE, Ephemeral),
        (&REGISTRY, Ephemeral),
        (&REQUESTS, Ephemeral),
        (&RESPONSES, Ephemeral),
    ];
    let mut said = false;
    loop {
        let declare = |(space, kind)| store.coordinator().ensure_space(space, kind);
        match try_join_all(spaces.map(declare)).await {
            Ok(_) => return,
            Err(error) if error.kind == ErrorKind::Closed => return,
            Err(error) if !said => {
                tracing::info!(%error, "waiting for the coordination service");
                said = true;
            }
            Err(_) => {}
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// The pool's records as the watch tells them.
struct FollowedRecords {
    builder: ViewBuilder,
    /// `None` while the stream has a gap.
    revision: Option<Revision>,
    /// Parts of a snapshot are coming in.
    beginning: bool,
}

impl FollowedRecords {
    fn fold(&mut self, event: WatchEvent) {
        match event {
            WatchEvent::Snapshot { entries, .. } => {
                if !std::mem::replace(&mut self.beginning, true) {
                    self.builder.clear();
                }
                self.revision = None;
                entries.iter().for_each(|entry| self.put(entry));
            }
            // Resumed, what was known before the gap still holds.
            WatchEvent::Synced { revision, .. } => {
                self.beginning = false;
                self.revision = Some(revision);
            }
            WatchEvent::Changes { revision, changes } => {
                self.builder.change(&changes, unreadable);
                self.revision = Some(revision);
            }
            WatchEvent::Progress { revision } => self.revision = Some(revision),
            WatchEvent::Lost { reason } => {
                tracing::info!(?reason, "the watch on the configuration was interrupted");
                self.beginning = false;
                self.revision = None;
            }
            WatchEvent::Closed(error) => {
                // The daemon stops.
                if error.kind != ErrorKind::Closed {
                    tracing::warn!(%error, "the watch on the configuration ended");
                }
                self.revision = None;
            }
        }
    }

    fn put(&mut self, entry: &Entry) {
        if let Err(error) = self.builder.put(entry) {
            unreadable(entry, error);
        }
    }
}

fn unreadable(entry: &Entry, error: RecordError) {
    tracing::error!(key = entry.key.name(), %error, "a record cannot be read");
}

#[cfg(test)]
mod tests {
    use super::super::keys::Pool;
    use super::*;
    use crate::model::{Global, NodeId};
    use coord_api::LostReason;
    use uuid::Uuid;

    fn entry(key: coord_api::Key, value: Vec<u8>) -> Entry {
        let (created, modified) = (Revision(1), Revision(1));
        Entry { key, value: value.into(), version: Version([1; 3]), created, modified, owner: None }
    }

    /// A short loss of the connection must not look as if everything had been deleted.
    #[test]
    fn what_was_known_holds_through_a_resumption() {
        let (pool, me) = (Pool(Uuid::nil()), NodeId(Uuid::nil()));
        let builder = ViewBuilder::new(pool, me);
        let mut records = FollowedRecords { builder, revision: None, beginning: false };
        let global = Global { version: 7, ..Global::default() };
        let entries = vec![entry(pool.global(), records::encode(&global))];
        let mut present = Present::default();
        let name = format!("{}@1-0", pool.alive_name(me));
        let alive = vec![entry(coord_api::Key::new(&ALIVE, &name).unwrap(), vec![])];
        let synced = |resumed| WatchEvent::Synced { revision: Revision(1), resumed };
        let lost = || WatchEvent::Lost { reason: LostReason::Disconnected };
        let known = |records: &FollowedRecords| {
            let versioned = records.builder.versioned_view(Revision(1), Freshness::Current, None);
            versioned.view.global.version
        };
        let mut both = |config: WatchEvent, up: WatchEvent| {
            records.fold(config);
            present.fold(up);
            (known(&records), present.nodes(pool).len(), records.revision.is_some())
        };
        let first = |entries| WatchEvent::Snapshot { entries, more: false };
        both(first(entries), first(alive));
        assert_eq!(both(synced(false), synced(false)), (7, 1, true));
        assert_eq!(both(lost(), lost()), (7, 1, false));
        assert_eq!(both(synced(true), synced(true)), (7, 1, true));
        // What a new snapshot does not hold is gone.
        both(lost(), lost());
        both(first(vec![]), first(vec![]));
        assert_eq!(both(synced(false), synced(false)), (0, 0, true));
    }
}
