//! The watch of one space: consistent cuts from events that carry no content and no revision.
//!
//! One persistent recursive watch per space and handle. Events name paths only; so changed keys
//! are read again, and the cut is taken when the events that came during the reading name no key
//! that was not read:
//! 1. D = keys named by events; read D and the space's node in one multi-read;
//! 2. E = keys named by events up to the answer. If E is within D the answer is a cut: events of a
//!    transaction are queued before any answer that shows it, a multi-read is answered between two
//!    commits, so keys outside D and E were unchanged when the answer was formed. D := E, because
//!    E may be younger than the answer. Otherwise D := D + E and again;
//! 3. while somebody creates keys without a pause, E is never within D. But the next reading tells
//!    by their zxids what the keys of E outside D were at the former one, which makes that a cut.
//!
//! A reconnect ends the watch for good: ZooKeeper loses what happens meanwhile (ZOOKEEPER-4698),
//! also if the client renews the watch. So it is set anew, before reading.

use crate::conn::Conn;
use crate::core::{ZkCore, ZkNode};
use crate::revisions;
use coord_api::{
    Change, Entry, Error, ErrorKind, Hub, Key, LostReason, Result, Revision, SNAPSHOT_TIMEOUT,
    Space, SpaceWatch, Ticket,
};
use futures_util::FutureExt;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::{Instant, sleep_until};
use zookeeper_client::{AddWatchMode, EventType, PersistentWatcher, WatchedEvent};

/// Readings for one cut before all keys of the space are read.
const ROUNDS: usize = 4;
const ROUNDS_MAX: usize = 64;

/// Runs the watch of `space` until no stream is left or the hub is closed.
pub(crate) async fn follow(core: Arc<ZkCore>, space: Space, hub: Hub) {
    let watch = ZkWatch { core, space, hub: hub.clone(), old: None };
    hub.keep(watch).await;
}

struct ZkWatch {
    core: Arc<ZkCore>,
    space: Space,
    hub: Hub,
    /// Kept until the next watch is set: its end must not take the server's watch with it.
    old: Option<PersistentWatcher>,
}

impl SpaceWatch for ZkWatch {
    async fn run(&mut self) -> Result<Option<LostReason>> {
        let (core, space) = (&self.core, &self.space);
        let (mut follower, entries, revision) = begin(core, space, &mut self.old).await?;
        core.seen.raise(revision);
        self.hub.reset(entries, revision);
        let ended = follower.run(core, space, &self.hub).await;
        self.old = Some(follower.watcher);
        match ended {
            Err(error) if !error.ends_watches() => {
                tracing::debug!(%space, %error, "watch of ZooKeeper ended");
                Ok(Some(LostReason::Disconnected))
            }
            ended => ended,
        }
    }
}

/// Sets the watch, then reads, in this order.
async fn begin(
    core: &ZkCore,
    space: &Space,
    old: &mut Option<PersistentWatcher>,
) -> Result<(ZkFollower, BTreeMap<Key, Entry>, Revision)> {
    let deadline = core.deadline(None);
    core.kind_of(space, deadline).await?;
    // A write first: the state shown is then as new as any this handle has shown (W4, W7).
    let (conn, now) = core.client.barrier(deadline).await?;
    let mut follower = ZkFollower::watch(core, conn.clone(), space, deadline).await?;
    *old = None;
    let reading = follower.snapshot(core, space, Instant::now() + SNAPSHOT_TIMEOUT);
    let (entries, revision) = while_connected(&conn, reading).await?;
    Ok((follower, entries, revision.max(now)))
}

/// For reads that may take minutes on a narrow link. The crate ends a connection on which no bytes arrive. It sends no further
/// ping while one waits behind a long answer; the requests of `watch_health` keep the session meanwhile.
async fn while_connected<T>(conn: &Conn, reading: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::select! {
        biased;
        read = reading => read,
        _ = conn.disconnected() => Err(ErrorKind::Unavailable.into()),
    }
}

impl ZkCore {
    /// A whole space as of one state when one answer cannot hold it.
    pub async fn watched_snapshot(
        &self,
        conn: &Arc<Conn>,
        space: &Space,
        deadline: Instant,
    ) -> Result<(BTreeMap<Key, Entry>, Revision)> {
        let mut follower = ZkFollower::watch(self, conn.clone(), space, deadline).await?;
        follower.snapshot(self, space, deadline).await
    }
}

struct ZkFollower {
    conn: Arc<Conn>,
    watcher: PersistentWatcher,
    /// Keys named by events and not read since.
    dirty: BTreeSet<Key>,
    /// Keys whose deletion an event has told since the present cut was begun.
    deleted: BTreeSet<Key>,
    /// The connection was lost: nothing more may be concluded.
    lost: bool,
}

/// Keys with their nodes, `None` for those that do not exist.
type KeyStates = BTreeMap<Key, Option<ZkNode>>;

/// A reading during which events named keys that it lacks.
struct PartialCut {
    states: KeyStates,
    revision: Revision,
    /// All keys that those events named.
    named: BTreeSet<Key>,
}

impl PartialCut {
    /// The whole cut, if a `later` reading tells the state of each key that it lacks.
    fn completed(mut self, later: &KeyStates, deleted: &BTreeSet<Key>) -> Option<PartialCut> {
        for key in &self.named {
            if self.states.contains_key(key) {
                continue;
            }
            let node = later.get(key)?.as_ref().filter(|_| !deleted.contains(key))?;
            if revisions::revision(node.stat.mzxid) <= self.revision {
                self.states.insert(key.clone(), Some(node.clone()));
            } else if revisions::revision(node.stat.czxid) <= self.revision {
                // It existed, and what it held then is overwritten.
                return None;
            }
        }
        Some(self)
    }
}

impl ZkFollower {
    async fn watch(
        core: &ZkCore,
        conn: Arc<Conn>,
        space: &Space,
        deadline: Instant,
    ) -> Result<ZkFollower> {
        let path = core.client.layout.space(space);
        let setting = async { conn.client.watch(&path, AddWatchMode::PersistentRecursive).await };
        let watcher = Conn::read(deadline, ErrorKind::UnknownSpace, setting).await?;
        let (dirty, deleted) = Default::default();
        Ok(ZkFollower { conn, watcher, dirty, deleted, lost: false })
    }

    /// Everything as of one state: read in parts, then what changed meanwhile until nothing does.
    async fn snapshot(
        &mut self,
        core: &ZkCore,
        space: &Space,
        deadline: Instant,
    ) -> Result<(BTreeMap<Key, Entry>, Revision)> {
        let (keys, _) = core.keys(&self.conn, space, deadline).await?;
        let (mut entries, mut revision) = core.read_in_parts(&self.conn, &keys, deadline).await?;
        self.drain(core, space);
        let (cut, at) = self.cut(core, space, deadline, || keys.clone()).await?;
        revision = revision.max(at);
        for (key, node) in cut {
            match node {
                Some(node) => drop(entries.insert(key.clone(), node.entry(key))),
                None => drop(entries.remove(&key)),
            }
        }
        Ok((entries, revision))
    }

    async fn run(&mut self, core: &ZkCore, space: &Space, hub: &Hub) -> Result<Option<LostReason>> {
        let mut last_proof = Instant::now();
        loop {
            let wants = hub.wants();
            if hub.is_closed() || wants.idle && hub.retire(ErrorKind::Closed.into()) {
                return Ok(None);
            }
            if !self.dirty.is_empty() {
                self.publish(core, space, hub, None).await?;
                continue;
            }
            if self.lost {
                return Ok(Some(LostReason::Disconnected));
            }
            let due = match (wants.proof, wants.progress) {
                (Some(_), _) => Some(Instant::now()),
                (None, Some(every)) => Some(last_proof + every),
                (None, None) => None,
            };
            let event = tokio::select! {
                biased;
                event = self.watcher.changed() => Some(event),
                () = hub.changed() => continue,
                () = until(due) => None,
            };
            match event {
                Some(event) => {
                    self.note(core, space, event);
                    self.drain(core, space);
                }
                None => {
                    last_proof = Instant::now();
                    self.prove(core, space, hub, wants.proof).await?;
                }
            }
        }
    }

    /// Finds out the present revision and brings the copy up to it.
    async fn prove(
        &mut self,
        core: &ZkCore,
        space: &Space,
        hub: &Hub,
        ticket: Option<Ticket>,
    ) -> Result<()> {
        let (conn, now) = match core.client.barrier(core.deadline(None)).await {
            // It waits behind a long answer. No event is lost while the connection lasts, so the next proof will do.
            Err(error) if error.kind == ErrorKind::Timeout && self.conn.is_connected() => {
                return Ok(());
            }
            answered => answered?,
        };
        if !Arc::ptr_eq(&conn, &self.conn) {
            self.lost = true;
            return Ok(());
        }
        // Events of everything up to `now` were queued before its answer.
        self.drain(core, space);
        if self.lost {
            return Ok(());
        }
        core.seen.raise(now);
        if self.dirty.is_empty() {
            hub.proven(ticket, now);
            return Ok(());
        }
        self.publish(core, space, hub, Some((ticket, now))).await
    }

    async fn publish(
        &mut self,
        core: &ZkCore,
        space: &Space,
        hub: &Hub,
        proof: Option<(Option<Ticket>, Revision)>,
    ) -> Result<()> {
        let conn = self.conn.clone();
        let reading = self.cut(core, space, Instant::now() + SNAPSHOT_TIMEOUT, || hub.keys());
        let (cut, revision) = while_connected(&conn, reading).await?;
        if self.lost {
            return Ok(());
        }
        let changes = cut.into_iter().filter_map(|(key, node)| change(hub, key, node)).collect();
        core.seen.raise(revision);
        hub.changes(revision, changes);
        if let Some((ticket, now)) = proof {
            hub.proven(ticket, now.max(revision));
        }
        Ok(())
    }

    /// The dirty keys' states in one cut with all others unchanged; leaves dirty what may be
    /// younger. `all` gives the space's keys when a few readings do not suffice.
    async fn cut(
        &mut self,
        core: &ZkCore,
        space: &Space,
        deadline: Instant,
        all: impl Fn() -> Vec<Key>,
    ) -> Result<(KeyStates, Revision)> {
        let mut wanted = std::mem::take(&mut self.dirty);
        let mut former: Option<PartialCut> = None;
        self.deleted.clear();
        for round in 1..=ROUNDS_MAX {
            let keys: Vec<Key> = wanted.iter().cloned().collect();
            let (nodes, revision) =
                core.read_with_space(&self.conn, space, &keys, deadline).await?;
            self.drain(core, space);
            if self.lost {
                return Err(ErrorKind::Unavailable.into());
            }
            let states: KeyStates = keys.into_iter().zip(nodes).collect();
            if self.dirty.is_subset(&wanted) {
                return Ok((states, revision));
            }
            if let Some(mut cut) = former.and_then(|cut| cut.completed(&states, &self.deleted)) {
                self.dirty.append(&mut cut.named);
                return Ok((cut.states, cut.revision));
            }
            former = Some(PartialCut { states, revision, named: self.dirty.clone() });
            wanted.append(&mut self.dirty);
            if round == ROUNDS {
                wanted.extend(all());
            }
        }
        Err(Error::none(ErrorKind::Overloaded).because("the space never comes to rest"))
    }

    /// Takes every event that is there.
    fn drain(&mut self, core: &ZkCore, space: &Space) {
        while !self.lost {
            let Some(event) = self.watcher.changed().now_or_never() else { return };
            self.note(core, space, event);
        }
    }

    fn note(&mut self, core: &ZkCore, space: &Space, event: WatchedEvent) {
        if event.event_type == EventType::Session {
            // Whatever the new state is: between two connections events are lost. After a
            // terminal one the watcher must not be asked again.
            self.lost = true;
            return;
        }
        let key = core.client.layout.parse(space, &event.path);
        if event.event_type == EventType::NodeDeleted {
            self.deleted.extend(key.clone());
        }
        self.dirty.extend(key);
    }
}

fn change(hub: &Hub, key: Key, node: Option<ZkNode>) -> Option<Change> {
    match node {
        Some(node) => {
            let entry = node.entry(key);
            let same = hub.entry(&entry.key).is_some_and(|old| old.version == entry.version);
            (!same).then_some(Change::Put(entry))
        }
        None => Some(Change::Delete { key }),
    }
}

async fn until(due: Option<Instant>) {
    match due {
        Some(due) => sleep_until(due).await,
        None => std::future::pending().await,
    }
}
