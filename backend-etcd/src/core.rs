//! What a handle, its sessions and its watches share: connections, names, identity, and the
//! newest revision seen.

use crate::attempt::AttemptError;
use crate::layout::EtcdLayout;
use crate::pool::{CallKind, ConnectionPool};
use bytes::Bytes;
use coord_api::{
    ClusterId, Entry, Error, ErrorKind, Key, OpenOpts, Result, Revision, SeenRevision, SessionId,
    Space, SpaceKind, Version,
};
use etcd_client::proto::{PbKeyValue, PbTxnOpResponse};
use etcd_client::{Compare, CompareOp, GetOptions, Txn, TxnOp, TxnResponse};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

pub(crate) struct EtcdCore {
    pub pool: Arc<ConnectionPool>,
    pub layout: EtcdLayout,
    pub opts: OpenOpts,
    /// Where the identity is, and its record; compared by every transaction and read.
    pub id_key: String,
    id_record: PbKeyValue,
    pub cluster: ClusterId,
    spaces: Mutex<HashMap<Space, SpaceKind>>,
    /// The newest revision this handle has shown to anybody (R3, W11).
    pub seen: SeenRevision,
}

/// The present keys of one range of an answer.
pub(crate) type KeyValues = Vec<PbKeyValue>;

impl EtcdCore {
    /// Finds the cluster's identity, or draws one, and keeps it. A user who may not go beyond the
    /// namespace has the namespace's own instead.
    pub async fn open(
        pool: Arc<ConnectionPool>,
        layout: EtcdLayout,
        opts: OpenOpts,
    ) -> Result<EtcdCore> {
        let deadline = Instant::now() + opts.connect_timeout;
        let mut id_key = EtcdLayout::cluster_id();
        let mut identity = identify(&pool, &id_key, deadline).await;
        let denied = |error: &Error| error.kind == ErrorKind::PermissionDenied;
        if identity.as_ref().is_err_and(denied) {
            id_key = layout.id();
            identity = identify(&pool, &id_key, deadline).await;
        }
        let (cluster, id_record) = identity?;
        let (spaces, seen) = Default::default();
        let core = EtcdCore { pool, layout, opts, id_key, id_record, cluster, spaces, seen };
        core.learn_spaces(deadline).await?;
        Ok(core)
    }

    /// Looks up every declared space, so that calls need not.
    async fn learn_spaces(&self, deadline: Instant) -> Result<()> {
        let (start, end) = self.layout.spaces();
        let all = TxnOp::get(start.clone(), Some(GetOptions::new().with_range(end)));
        let (ranges, revision) = self.read(CallKind::Read, vec![all], deadline).await?;
        let mut spaces = self.spaces.lock();
        for kv in ranges.into_iter().flatten() {
            let name = kv.key.strip_prefix(start.as_bytes()).map(String::from_utf8_lossy);
            let space = name.and_then(|name| Space::new(&name).ok());
            if let (Some(space), Some(kind)) = (space, SpaceKind::parse(&kv.value)) {
                spaces.insert(space, kind);
            }
        }
        self.seen.raise(revision);
        Ok(())
    }

    pub fn deadline(&self, timeout: Option<Duration>) -> Instant {
        Instant::now() + timeout.unwrap_or(self.opts.request_timeout)
    }

    /// Holds while the servers are the ones this handle was opened on (G6). The identity is often a cluster's first key,
    /// so another cluster may have its own at the same revision; a copy has the same one at another revision.
    pub fn same_cluster(&self) -> Vec<Compare> {
        let (key, PbKeyValue { create_revision, value, .. }) = (&self.id_key, &self.id_record);
        vec![
            Compare::create_revision(key.clone(), CompareOp::Equal, *create_revision),
            Compare::value(key.clone(), CompareOp::Equal, value.clone()),
        ]
    }

    /// The same for what a read of [`EtcdCore::id_key`] has found.
    pub fn is_own_identity(&self, found: Option<&PbKeyValue>) -> bool {
        let own = &self.id_record;
        found.is_some_and(|kv| kv.create_revision == own.create_revision && kv.value == own.value)
    }

    /// Holds in this handle's cluster while there is no such key.
    pub fn same_cluster_without(&self, key: &str) -> Vec<Compare> {
        let mut compares = self.same_cluster();
        compares.push(Compare::create_revision(key, CompareOp::Equal, 0));
        compares
    }

    /// Runs a read-only transaction: all ranges at one revision.
    ///
    /// # Errors
    /// `ClusterReplaced`; a [`CallKind::Local`] read of a server that lags behind
    /// the namespace's creation gives `Unavailable`.
    pub async fn read(
        &self,
        kind: CallKind,
        ranges: Vec<TxnOp>,
        deadline: Instant,
    ) -> Result<(Vec<KeyValues>, Revision)> {
        let txn = Txn::new().when(self.same_cluster()).and_then(ranges);
        let (succeeded, revision, responses) =
            take_apart(self.pool.txn(kind, deadline, &txn).await?)?;
        if !succeeded {
            let replaced = kind != CallKind::Local;
            let kind = if replaced { ErrorKind::ClusterReplaced } else { ErrorKind::Unavailable };
            return Err(kind.into());
        }
        Ok((responses.into_iter().map(Response::range).collect(), revision))
    }

    /// The kind of a declared space.
    ///
    /// # Errors
    /// `UnknownSpace`, or those of a read.
    pub async fn kind_of(&self, space: &Space, deadline: Instant) -> Result<SpaceKind> {
        if let Some(kind) = self.spaces.lock().get(space) {
            return Ok(*kind);
        }
        let range = TxnOp::get(self.layout.space(space), None);
        let (ranges, _) = self.read(CallKind::Read, vec![range], deadline).await?;
        let kv = ranges.into_iter().flatten().next().ok_or(ErrorKind::UnknownSpace)?;
        let kind = SpaceKind::parse(&kv.value).ok_or(ErrorKind::Corrupt)?;
        self.spaces.lock().insert(space.clone(), kind);
        Ok(kind)
    }

    /// Declares a space; repeated until the outcome is known, which a declaration allows.
    pub async fn ensure_space(&self, space: &Space, kind: SpaceKind) -> Result<()> {
        let deadline = self.deadline(None);
        match self.kind_of(space, deadline).await {
            Ok(found) if found == kind => return Ok(()),
            Ok(_) => return Err(ErrorKind::WrongSpaceKind.into()),
            Err(error) if error.kind == ErrorKind::UnknownSpace => {}
            Err(error) => return Err(error),
        }
        let key = self.layout.space(space);
        let txn = Txn::new().when(self.same_cluster_without(&key)).and_then([TxnOp::put(
            key,
            kind.name(),
            None,
        )]);
        self.pool.txn(CallKind::Read, deadline, &txn).await?;
        match self.kind_of(space, deadline).await? {
            found if found == kind => Ok(()),
            _ => Err(ErrorKind::WrongSpaceKind.into()),
        }
    }

    /// The entry of a key-value pair; `None` for keys this layer did not write.
    pub fn entry(&self, space: &Space, kv: PbKeyValue) -> Option<Entry> {
        let key = self.layout.parse(space, &kv.key)?;
        Some(entry_of(key, kv))
    }
}

/// The entry a key-value pair is.
pub(crate) fn entry_of(key: Key, kv: PbKeyValue) -> Entry {
    Entry {
        key,
        value: Bytes::from(kv.value),
        version: version(kv.mod_revision),
        created: revision(kv.create_revision),
        modified: revision(kv.mod_revision),
        owner: (kv.lease != 0).then(|| SessionId(kv.lease.cast_unsigned())),
    }
}

pub(crate) fn version(mod_revision: i64) -> Version {
    Version([mod_revision.cast_unsigned(), 0, 0])
}

pub(crate) fn revision(raw: i64) -> Revision {
    Revision(raw.cast_unsigned())
}

/// Etcd counts from 1 in an i64; what is beyond it cannot have come from there.
pub(crate) fn raw(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

/// One part of a transaction's answer.
pub(crate) enum Response {
    KeyValues(KeyValues),
    Write,
}

impl Response {
    pub fn range(self) -> KeyValues {
        match self {
            Response::KeyValues(range) => range,
            Response::Write => KeyValues::new(),
        }
    }
}

/// Whether it succeeded, at which revision, with which answers.
pub(crate) fn take_apart(answer: TxnResponse) -> Result<(bool, Revision, Vec<Response>)> {
    let answer = answer.0;
    let header = answer.header.ok_or_else(|| corrupt("an answer without header"))?;
    let part = |response: Option<PbTxnOpResponse>| match response {
        Some(PbTxnOpResponse::ResponseRange(range)) => Response::KeyValues(range.kvs),
        _ => Response::Write,
    };
    let parts = answer.responses.into_iter().map(|r| part(r.response)).collect();
    Ok((answer.succeeded, revision(header.revision), parts))
}

pub(crate) fn corrupt(what: &str) -> Error {
    Error::none(ErrorKind::Corrupt).because(what)
}

/// The identity under `key` and its record; drawn now if there is none.
async fn identify(
    pool: &ConnectionPool,
    key: &str,
    deadline: Instant,
) -> Result<(ClusterId, PbKeyValue)> {
    if let Some(found) = read_id(pool, key, deadline).await? {
        return Ok(found);
    }
    draw_id(pool, key, deadline).await?;
    read_id(pool, key, deadline).await?.ok_or_else(|| corrupt("no identity after writing one"))
}

async fn read_id(
    pool: &ConnectionPool,
    key: &str,
    deadline: Instant,
) -> Result<Option<(ClusterId, PbKeyValue)>> {
    let read = |mut client: etcd_client::Client| async move {
        client.get(key, Some(GetOptions::new())).await.map_err(AttemptError::from)
    };
    let answer = pool.call(CallKind::Read, deadline, read).await?;
    let Some(kv) = answer.0.kvs.into_iter().next() else { return Ok(None) };
    let text = std::str::from_utf8(&kv.value).ok();
    let id = text.and_then(|text| uuid::Uuid::try_parse(text).ok());
    let id = id.ok_or_else(|| corrupt("the identity is no UUID"))?;
    Ok(Some((ClusterId(*id.as_bytes()), kv)))
}

/// Several openers may do this at once and again: the first one's identity stays.
async fn draw_id(pool: &ConnectionPool, key: &str, deadline: Instant) -> Result<()> {
    let txn = Txn::new()
        .when([Compare::create_revision(key, CompareOp::Equal, 0)])
        .and_then([TxnOp::put(key, uuid::Uuid::new_v4().to_string(), None)]);
    pool.txn(CallKind::Read, deadline, &txn).await.map(drop)
}
