//! A pool's records on the move: all of them as one value, its text as a backup, and the changes
//! that make another store equal to it.
//!
//! What is bound to sessions stays behind, and so do receipts: they mean nothing in another store.
//! Nothing here knows what a record says; a newer daemon's records move as they are.

mod followed;
mod nodes;
mod pools;

pub use nodes::{alive, forget_other_members, set_members};
pub use pools::{followed_pools, has_pool, pools};

use super::generation::Generation;
use super::keys::{ALIVE, CONFIG, Pool, RecordKind};
use super::records;
use super::view::Freshness;
use super::view_builder::{VersionedView, ViewBuilder};
use crate::model::{FILE_COUNTER_MAX, Global, NodeId, Peer, VolumeSnapshot};
use bytes::Bytes;
use coord_api::{
    Coordinator, CoordinatorExt, Entry, ErrorKind, Key, Prefix, ReadOpts, SNAPSHOT_TIMEOUT,
    Snapshot, SpaceKind, Txn, TxnOutcome, WatchOpts, if_declared,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// What a dump calls itself.
const FORMAT: &str = "glusterd coordinator dump";
const VERSION: u32 = 1;
/// Records, and bytes of their values, in one change: each record is a guard and a write.
const TXN_RECORDS: usize = 50;
const TXN_BYTES: usize = 384 << 10;
/// A change whose fate is unknown is found out by reading and planning again.
const ATTEMPTS: usize = 5;

/// What to say of a generation that is unfinished.
pub const UNFINISHED: &str = "A 'glusterd coordinator restore', 'copy' or 'keep' has not finished, and the coordination service may have \
     only a part of what it was to write. Giving that command again finishes it; the first two need glusterd stopped on all nodes.";

/// Everything a pool has, by the keys' names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Records {
    pub pool: Pool,
    pub values: BTreeMap<String, Bytes>,
}

/// Why records were not moved.
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    #[error(transparent)]
    Service(#[from] coord_api::Error),
    #[error("the target has other records of this pool, {0} first; --replace overwrites them")]
    Differs(String),
    #[error("somebody else changes the pool at the same time")]
    Moving,
    #[error("not a dump: {0}")]
    NoDump(String),
    #[error("the dump is of version {0}, this glusterd knows {VERSION}")]
    Newer(u32),
}

#[derive(Serialize, Deserialize)]
struct Header {
    format: String,
    version: u32,
}

#[derive(Serialize, Deserialize)]
struct Dump {
    format: String,
    version: u32,
    pool: String,
    records: Vec<RecordText>,
}

/// One of `value` and `hex`, which is for bytes that are no text.
#[derive(Serialize, Deserialize)]
struct RecordText {
    key: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    hex: Option<String>,
}

impl Records {
    /// The pool's records as of one revision; none where the store has never heard of it.
    ///
    /// # Errors
    /// The records cannot be listed.
    pub async fn read(store: &dyn Coordinator, pool: Pool) -> coord_api::Result<Records> {
        Ok(Records::of(pool, &records_of(store, pool).await?))
    }

    /// The same for a backup or a copy, which would not say that they are only a part.
    ///
    /// # Errors
    /// The records cannot be listed; `Corrupt` while the generation is unfinished.
    pub async fn read_whole(store: &dyn Coordinator, pool: Pool) -> coord_api::Result<Records> {
        refuse_unfinished(store, pool).await?;
        Records::read(store, pool).await
    }

    /// As [`Records::read_whole`], for a daemon that follows the pool: etcd and ZooKeeper do not send it the records again.
    ///
    /// # Errors
    /// The records cannot be watched; `Corrupt` while the generation is unfinished.
    pub async fn read_followed(store: &dyn Coordinator, pool: Pool) -> coord_api::Result<Records> {
        refuse_unfinished(store, pool).await?;
        let mut found = followed::snapshot(store, pool.prefix(), WatchOpts::default()).await?;
        found.entries.retain(|entry| is_moved(pool, &entry.key));
        Ok(Records::of(pool, &found))
    }

    /// The pool's nodes with their names, as far as records of peers and bricks tell.
    pub fn nodes(&self) -> BTreeMap<NodeId, BTreeSet<String>> {
        let mut nodes: BTreeMap<NodeId, BTreeSet<String>> = BTreeMap::new();
        for (name, value) in &self.values {
            let Ok(key) = Key::new(&CONFIG, name) else { continue };
            match self.pool.holds(&key) {
                RecordKind::Peer => {
                    if let Ok(peer) = records::decode::<Peer>(value) {
                        nodes.entry(peer.id).or_default().extend(peer.hostnames);
                    }
                }
                RecordKind::Volume => {
                    let volume = records::decode_volume(value);
                    for brick in volume.into_iter().flat_map(|(volume, _)| volume.bricks) {
                        nodes.entry(brick.node).or_default().insert(brick.host);
                    }
                }
                _ => {}
            }
        }
        nodes
    }

    /// Records that cannot be read pass.
    ///
    /// # Errors
    /// A sentence that names a counter which further changes would make overflow.
    pub fn check_counters(&self) -> Result<(), String> {
        self.values.iter().try_for_each(|(name, value)| {
            let Ok(key) = Key::new(&CONFIG, name) else { return Ok(()) };
            let checked = match self.pool.holds(&key) {
                RecordKind::Volume => {
                    records::decode_volume(value).map(|it| it.0.check_counters(FILE_COUNTER_MAX))
                }
                RecordKind::Snapshot => records::decode(value)
                    .map(|it: VolumeSnapshot| it.volume.check_counters(FILE_COUNTER_MAX)),
                RecordKind::Global => {
                    records::decode(value).map(|it: Global| it.check_counters(FILE_COUNTER_MAX))
                }
                _ => return Ok(()),
            };
            checked.unwrap_or(Ok(()))
        })
    }

    fn of(pool: Pool, found: &Snapshot) -> Records {
        let value = |entry: &Entry| (entry.key.name().to_owned(), entry.value.clone());
        Records { pool, values: found.entries.iter().map(value).collect() }
    }

    /// Says in the store that its configuration does not count until the next generation is written, if [`Records::write`] would change
    /// any record there.
    ///
    /// # Errors
    /// [`TransferError`]; `Differs` before anything is written.
    pub async fn mark_unfinished(
        &self,
        store: &dyn Coordinator,
        replace: bool,
    ) -> Result<(), TransferError> {
        if self.changes(&records_of(store, self.pool).await?, replace)?.is_empty() {
            return Ok(());
        }
        store.ensure_space(&CONFIG, SpaceKind::Persistent).await?;
        let there = generation(store, self.pool).await?;
        Ok(set_generation(store, self.pool, &there.unfinished()).await?)
    }

    /// Makes the store's records of the pool equal to these; says how many it changed. What is
    /// equal already is left alone, so an attempt that broke off may be repeated.
    ///
    /// # Errors
    /// [`TransferError`]; changes made before it stay.
    pub async fn write(
        &self,
        store: &dyn Coordinator,
        replace: bool,
    ) -> Result<usize, TransferError> {
        store.ensure_space(&CONFIG, SpaceKind::Persistent).await?;
        store.ensure_space(&ALIVE, SpaceKind::Ephemeral).await?;
        let mut differing = None;
        'attempts: for _ in 0..ATTEMPTS {
            let there = records_of(store, self.pool).await?;
            let txns = self.changes(&there, replace)?;
            // A later attempt does not see what was written without an answer.
            let written = *differing.get_or_insert(txns.iter().map(|it| it.ops.len()).sum());
            for txn in txns {
                match store.txn(txn).await {
                    Ok(TxnOutcome::Committed { .. }) => {}
                    Ok(TxnOutcome::Conflict { .. }) => return Err(TransferError::Moving),
                    Err(error) if error.is_unknown() => continue 'attempts,
                    Err(error) => return Err(error.into()),
                }
            }
            return Ok(written);
        }
        Err(coord_api::Error::unknown(ErrorKind::Unavailable).into())
    }

    fn changes(&self, there: &Snapshot, replace: bool) -> Result<Vec<Txn>, TransferError> {
        let mut changes = PendingTxns::default();
        for (name, value) in &self.values {
            let key = Key::new(&CONFIG, name)?;
            match there.entry(&key) {
                Some(entry) if entry.value == *value => {}
                Some(_) if !replace => return Err(TransferError::Differs(name.clone())),
                found => {
                    let put = |txn: Txn| txn.as_read(&key, found).put(&key, value.clone());
                    changes.add(value.len(), put);
                }
            }
        }
        for entry in there.entries.iter().filter(|e| !self.values.contains_key(e.key.name())) {
            if !replace {
                return Err(TransferError::Differs(entry.key.name().to_owned()));
            }
            changes.add(0, |txn| txn.unchanged(entry).delete(&entry.key));
        }
        Ok(changes.txns)
    }

    /// The text of a backup: JSON, one object, readable by people.
    pub fn to_json(&self) -> String {
        let row = |(key, value): (&String, &Bytes)| match std::str::from_utf8(value) {
            Ok(text) => RecordText { key: key.clone(), value: Some(text.to_owned()), hex: None },
            Err(_) => RecordText { key: key.clone(), value: None, hex: Some(hex::encode(value)) },
        };
        let dump = Dump {
            format: FORMAT.to_owned(),
            version: VERSION,
            pool: self.pool.0.to_string(),
            records: self.values.iter().map(row).collect(),
        };
        serde_json::to_string_pretty(&dump).expect("text and numbers only") + "\n"
    }

    /// # Errors
    /// `NoDump` and `Newer`.
    pub fn from_json(text: &str) -> Result<Records, TransferError> {
        let wrong = |what: &dyn std::fmt::Display| TransferError::NoDump(what.to_string());
        let header: Header = serde_json::from_str(text).map_err(|error| wrong(&error))?;
        if header.format != FORMAT {
            return Err(wrong(&format!("it calls itself {:?}", header.format)));
        }
        if header.version != VERSION {
            return Err(TransferError::Newer(header.version));
        }
        let dump: Dump = serde_json::from_str(text).map_err(|error| wrong(&error))?;
        let pool = Uuid::try_parse(&dump.pool).map_err(|error| wrong(&error))?;
        let mut records = Records { pool: Pool(pool), values: BTreeMap::new() };
        for RecordText { key, value, hex } in dump.records {
            let bytes = match (value, hex) {
                (Some(text), None) => Some(text.into_bytes()),
                (None, Some(digits)) => hex::decode(digits).ok(),
                _ => None,
            };
            let Some(bytes) =
                bytes.filter(|bytes| bytes.len() <= coord_api::Limits::CONTRACT.value)
            else {
                return Err(wrong(&format!("no value for {key}")));
            };
            let legal =
                Key::new(&CONFIG, &key).ok().filter(|key| records.pool.prefix().matches(key));
            let Some(legal) = legal else {
                return Err(wrong(&format!("{key:?} is no key of the pool")));
            };
            // Former builds put these into their dumps.
            if records.pool.writer_of(&legal).is_some() {
                continue;
            }
            if records.values.insert(key.clone(), bytes.into()).is_some() {
                return Err(wrong(&format!("{key} twice")));
            }
        }
        Ok(records)
    }
}

/// Transactions being filled.
#[derive(Default)]
struct PendingTxns {
    txns: Vec<Txn>,
    bytes: usize,
}

impl PendingTxns {
    fn add(&mut self, bytes: usize, change: impl FnOnce(Txn) -> Txn) {
        let full = |txn: &Txn| txn.ops.len() >= TXN_RECORDS;
        let txn = match self.txns.pop() {
            Some(txn) if full(&txn) || self.bytes + bytes > TXN_BYTES => {
                self.txns.push(txn);
                None
            }
            other => other,
        };
        self.bytes = bytes + if txn.is_some() { self.bytes } else { 0 };
        self.txns.push(change(txn.unwrap_or_default()));
    }
}

async fn records_of(store: &dyn Coordinator, pool: Pool) -> coord_api::Result<Snapshot> {
    let mut found = listed(store, &pool.prefix()).await?;
    found.entries.retain(|entry| is_moved(pool, &entry.key));
    Ok(found)
}

/// Whether a backup or a copy has the key. They leave out the generation and the nodes' last changes, which each service has for itself.
fn is_moved(pool: Pool, key: &Key) -> bool {
    *key != pool.generation() && pool.writer_of(key).is_none()
}

/// # Errors
/// `Corrupt` while the generation is unfinished, and the errors of a read.
async fn refuse_unfinished(store: &dyn Coordinator, pool: Pool) -> coord_api::Result<()> {
    match generation(store, pool).await?.is_unfinished {
        true => Err(coord_api::Error::none(ErrorKind::Corrupt).because(UNFINISHED)),
        false => Ok(()),
    }
}

/// The generation of the pool's configuration in a store.
///
/// # Errors
/// The errors of a read from the store.
pub async fn generation(store: &dyn Coordinator, pool: Pool) -> coord_api::Result<Generation> {
    let (entry, _) = if_declared(store.get(&pool.generation(), ReadOpts::default()).await)?;
    Ok(entry.and_then(|entry| records::decode(&entry.value).ok()).unwrap_or_default())
}

/// # Errors
/// The errors of a write to the store.
pub async fn set_generation(
    store: &dyn Coordinator,
    pool: Pool,
    generation: &Generation,
) -> coord_api::Result<()> {
    store.txn(Txn::new().put(&pool.generation(), records::encode(generation))).await.map(drop)
}

/// Notes in the pool's generation what a store has whose quorum has just been forced. `former`: the id that it had before.
///
/// # Errors
/// The errors of reads and writes.
pub async fn note_forced_store(
    store: &dyn Coordinator,
    pool: Pool,
    former: Uuid,
) -> coord_api::Result<()> {
    let (state, mut generation) = read_state(store, pool).await?;
    let after = super::LastChange { own_store: Some(former), ..state.last_change };
    generation.note_forced_quorum(after, &state.view);
    set_generation(store, pool, &generation).await
}

/// The pool as a node would see it that followed the store now.
///
/// # Errors
/// The errors of a read.
pub async fn read_state(
    store: &dyn Coordinator,
    pool: Pool,
) -> coord_api::Result<(VersionedView, Generation)> {
    let found = listed(store, &pool.prefix()).await?;
    let mut builder = ViewBuilder::new(pool, NodeId::fresh());
    // A record that cannot be read makes returning nodes ask more often, not less.
    found.entries.iter().for_each(|entry| drop(builder.put(entry)));
    let state = builder.versioned_view(found.revision, Freshness::Current, None);
    Ok((state, builder.generation().clone()))
}

async fn listed(store: &dyn Coordinator, prefix: &Prefix) -> coord_api::Result<Snapshot> {
    // A service that is away is found out in the usual time.
    store.barrier(None).await?;
    if_declared(store.list(prefix, ReadOpts::default().within(SNAPSHOT_TIMEOUT)).await)
}

#[cfg(test)]
mod tests {
    use super::*;
    use coord_api::mem::Mem;

    fn pool() -> Pool {
        Pool(Uuid::from_u128(7))
    }

    fn records(values: &[(&str, &[u8])]) -> Records {
        let pair = |(name, value): &(&str, &[u8])| {
            (format!("{}.{name}", pool().0), Bytes::copy_from_slice(value))
        };
        Records { pool: pool(), values: values.iter().map(pair).collect() }
    }

    #[test]
    fn a_dump_is_read_as_it_was_written() {
        let all = records(&[("global", b"{\"a\": 1}"), ("volume.v", b"\xff\x00"), ("bricks", b"")]);
        let text = all.to_json();
        assert_eq!(Records::from_json(&text).unwrap(), all);
        let check = |from: &str, to: &str, complaint: &str| {
            assert!(text.contains(from), "{from}");
            let error = Records::from_json(&text.replace(from, to)).unwrap_err().to_string();
            assert!(error.contains(complaint), "{error}");
        };
        check("\"version\": 1", "\"version\": 2", "of version 2");
        check("coordinator dump", "x", "calls itself");
        check("ff00", "ff0", "no value for");
        check("ff00", "f\u{fc}0", "no value for");
        check(".bricks", ".global", "twice");
        check("\"pool\": \"00", "\"pool\": \"10", "no key of the pool");
        assert!(Records::from_json(&text[..text.len() / 2]).is_err());
    }

    #[tokio::test]
    async fn another_store_becomes_equal() {
        let store = Mem::new().connect("a");
        let other = Pool(Uuid::from_u128(8));
        let many: Vec<(String, Vec<u8>)> =
            (0..130).map(|i| (format!("volume.v{i}"), vec![b'x'; 9000])).collect();
        let many: Vec<(&str, &[u8])> = many.iter().map(|(n, v)| (n.as_str(), &v[..])).collect();
        let all = records(&many);
        assert_eq!(all.write(&*store, false).await.unwrap(), 130);
        assert_eq!(Records::read(&*store, pool()).await.unwrap(), all);
        assert_eq!(all.write(&*store, false).await.unwrap(), 0);
        assert!(Records::read(&*store, other).await.unwrap().values.is_empty());
        assert_eq!(pools(&*store).await.unwrap(), [(pool().0, true)].into());
        set_generation(&*store, pool(), &Generation::default()).await.unwrap();
        assert_eq!(Records::read_followed(&*store, pool()).await.unwrap(), all);
        assert_eq!(followed_pools(&*store).await.unwrap(), [(pool().0, true)].into());
        assert!(has_pool(&*store, pool()).await.unwrap());
        assert!(!has_pool(&*store, other).await.unwrap());

        let fewer = records(&[("volume.v1", b"new"), ("global", b"g")]);
        let error = fewer.write(&*store, false).await.unwrap_err();
        assert!(matches!(error, TransferError::Differs(_)), "{error}");
        assert_eq!(Records::read(&*store, pool()).await.unwrap(), all);
        assert_eq!(fewer.write(&*store, true).await.unwrap(), 131);
        assert_eq!(Records::read(&*store, pool()).await.unwrap(), fewer);
    }

    /// An answer that is lost leaves a doubt, which reading ends.
    #[tokio::test]
    async fn lost_answers_are_found_out() {
        use coord_api::OpenOpts;
        use coord_api::mem::TxnFault;
        let mem = Mem::new();
        let store = mem.open("a", 3, &OpenOpts::default());
        store.ensure_space(&CONFIG, SpaceKind::Persistent).await.unwrap();
        mem.fail_next_txns(3, [TxnFault::ReplyLost, TxnFault::RequestLost]);
        let all = records(&[("global", b"g")]);
        assert_eq!(all.write(&*store, false).await.unwrap(), 1);
        assert_eq!(Records::read(&*store, pool()).await.unwrap(), all);
    }
}
