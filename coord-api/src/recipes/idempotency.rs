//! Transactions whose outcome can always be found out (X7).
//!
//! Each process owns a few slot keys. A transaction also writes a fresh id into a slot, guarded
//! by the slot's version. After an unknown outcome the slot is voided under the same guard: if
//! that commits, the transaction has not and never will; if it conflicts, the slot tells who won.

use crate::coordinator::CoordinatorExt;
use crate::entry::{Entry, ReadOpts};
use crate::error::{Error, ErrorKind};
use crate::names::{Key, Space, SpaceKind};
use crate::revision::{Revision, Version};
use crate::txn::{Txn, TxnOutcome};
use crate::{Coordinator, Result};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout_at};

const VOID: &str = "void ";
const RETRY_LEAST: Duration = Duration::from_millis(20);
const RETRY_MOST: Duration = Duration::from_secs(1);
/// One attempt to find out takes at most this part of the patience: its answer may be lost too,
/// and must not cost all the others.
const ATTEMPTS: u32 = 10;

/// The slots of one process, which alone may use that owner name.
#[derive(derive_more::Debug)]
#[debug("Receipts({} free)", self.free.available_permits())]
pub struct IdempotencyRecords {
    coordinator: Arc<dyn Coordinator>,
    /// How long a call goes on finding out.
    patience: Duration,
    free: Arc<Semaphore>,
    slots: Arc<Mutex<VecDeque<RecordSlot>>>,
}

/// A transaction's outcome, once known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resolved {
    Committed {
        revision: Revision,
    },
    /// Its request or its answer was lost, and it certainly has not and will not commit.
    NotCommitted,
    /// As [`TxnOutcome::Conflict`].
    Conflict {
        failed: Option<usize>,
    },
}

#[derive(Clone, Debug)]
struct RecordSlot {
    key: Key,
    /// `None`: not yet written, or not known since a call was given up.
    version: Option<Version>,
    /// The guard of the call given up; its transaction may yet commit.
    doubt: Option<Option<Version>>,
}

/// Puts the slot back however the call ends, also when its future is dropped (C3).
struct SlotLease<'a> {
    owner: &'a IdempotencyRecords,
    slot: RecordSlot,
}

impl Drop for SlotLease<'_> {
    fn drop(&mut self) {
        let mut slots = self.owner.slots.lock();
        // A slot in doubt is used last, when its doubt is oldest.
        if self.slot.doubt.is_some() {
            slots.push_back(self.slot.clone());
        } else {
            slots.push_front(self.slot.clone());
        }
        self.owner.free.add_permits(1);
    }
}

impl IdempotencyRecords {
    /// Takes over the slots `OWNER.0` to `OWNER.(slots - 1)` of the space, which is declared if
    /// need be. What an earlier process of that name still has in flight can no longer commit.
    ///
    /// # Errors
    /// The service cannot be read or written; effect None as far as the caller is concerned.
    pub async fn open(
        coordinator: &Arc<dyn Coordinator>,
        space: &Space,
        owner: &str,
        slots: usize,
        patience: Duration,
    ) -> Result<IdempotencyRecords> {
        coordinator.ensure_space(space, SpaceKind::Persistent).await?;
        let names = (0..slots.max(1)).map(|n| Key::new(space, &format!("{owner}.{n}")));
        let keys = names.collect::<Result<Vec<Key>>>()?;
        let receipts = IdempotencyRecords {
            coordinator: coordinator.clone(),
            patience,
            free: Arc::new(Semaphore::new(keys.len())),
            slots: Arc::default(),
        };
        let deadline = Instant::now() + patience;
        for key in keys {
            let mut slot = RecordSlot { key, version: None, doubt: None };
            receipts.take_over(&mut slot, deadline).await?;
            receipts.slots.lock().push_back(slot);
        }
        Ok(receipts)
    }

    /// Commits, and finds out whether it did. Takes one compare and one operation of the
    /// transaction's limits, so 99 of each are left. Waits for a free slot.
    ///
    /// # Errors
    /// Effect None: nothing was written. Effect Unknown: not found out within the patience given
    /// to [`IdempotencyRecords::open`]; the slot stays blocked until it is.
    pub async fn txn(&self, txn: Txn) -> Result<Resolved> {
        let id = uuid::Uuid::new_v4().to_string();
        let deadline = Instant::now() + self.patience;
        let mut lease = self.lease(deadline).await?;
        let slot = &mut lease.slot;
        let compares = txn.compares.len();
        let txn = guarded(txn, slot).put(&slot.key, id.clone());
        txn.check(&self.coordinator.info().limits, None)?;
        slot.doubt = Some(slot.version);
        match self.coordinator.txn(txn).await {
            Ok(TxnOutcome::Committed { revision, versions }) => {
                slot.settle(versions.last().copied().flatten());
                Ok(Resolved::Committed { revision })
            }
            Ok(TxnOutcome::Conflict { failed }) => {
                // Its own guard can only fail if somebody else uses the slot.
                slot.doubt = (failed == Some(compares)).then_some(slot.version);
                Ok(Resolved::Conflict { failed: failed.filter(|at| *at != compares) })
            }
            // A service may notice only after a change that it is full: what the slot says now is the truth.
            Err(error) if error.kind == ErrorKind::StorageFull => {
                let opts = ReadOpts::linearizable().within(self.patience);
                let read = self.coordinator.get(&slot.key, opts).await;
                let (entry, _) = read.map_err(|error| Error::unknown(error.kind))?;
                match entry.filter(|entry| entry.value == id.as_bytes()) {
                    Some(entry) => {
                        slot.settle(Some(entry.version));
                        Ok(Resolved::Committed { revision: entry.modified })
                    }
                    None => {
                        slot.doubt = None;
                        Err(error)
                    }
                }
            }
            Err(error) if !error.is_unknown() => {
                slot.doubt = None;
                Err(error)
            }
            // The transaction's own timeout does not count against the patience for finding out.
            Err(_) => self.find_out(slot, &id, Instant::now() + self.patience).await,
        }
    }

    async fn lease(&self, deadline: Instant) -> Result<SlotLease<'_>> {
        let timeout = || Error::none(ErrorKind::Timeout);
        let permit = timeout_at(deadline, self.free.acquire()).await.map_err(|_| timeout())?;
        permit.expect("the semaphore is never closed").forget();
        let slot = self.slots.lock().pop_front().expect("a permit is a slot");
        let mut lease = SlotLease { owner: self, slot };
        if lease.slot.doubt.is_some() {
            self.take_over(&mut lease.slot, deadline).await?;
        }
        Ok(lease)
    }

    /// Ends the doubt about transaction `id`.
    async fn find_out(
        &self,
        slot: &mut RecordSlot,
        id: &str,
        deadline: Instant,
    ) -> Result<Resolved> {
        match self.void(slot, deadline).await? {
            None => Ok(Resolved::NotCommitted),
            Some(entry) if entry.value == id.as_bytes() => {
                Ok(Resolved::Committed { revision: entry.modified })
            }
            Some(entry) if entry.value.starts_with(VOID.as_bytes()) => Ok(Resolved::NotCommitted),
            // Excluded by ownership of the slot.
            Some(_) => Err(Error::unknown(ErrorKind::Corrupt)),
        }
    }

    /// Makes the slot usable whatever is in flight.
    async fn take_over(&self, slot: &mut RecordSlot, deadline: Instant) -> Result<()> {
        if slot.doubt.is_none() {
            let (entry, _) = self.coordinator.get(&slot.key, ReadOpts::default()).await?;
            slot.doubt = Some(entry.map(|entry| entry.version));
        }
        let none = |error: Error| Error { effect: crate::Effect::None, ..error };
        self.void(slot, deadline).await.map(drop).map_err(none)
    }

    /// Writes a void under the guard in doubt, until an answer comes. `None`: the void stands.
    /// `Some`: something under that guard had won, and this is what the slot holds.
    async fn void(&self, slot: &mut RecordSlot, deadline: Instant) -> Result<Option<Entry>> {
        slot.version = slot.doubt.expect("only a slot in doubt is voided");
        let mark = format!("{VOID}{}", uuid::Uuid::new_v4());
        let mut pause = RETRY_LEAST;
        loop {
            let rest = deadline.saturating_duration_since(Instant::now());
            let rest = rest.min(self.patience / ATTEMPTS);
            let txn = guarded(Txn::new(), slot).put(&slot.key, mark.clone()).within(rest);
            match self.coordinator.txn(txn).await {
                Ok(TxnOutcome::Committed { versions, .. }) => {
                    slot.settle(versions.last().copied().flatten());
                    return Ok(None);
                }
                Ok(TxnOutcome::Conflict { .. }) => {
                    let opts = ReadOpts::default().within(rest);
                    if let Ok((entry, _)) = self.coordinator.get(&slot.key, opts).await {
                        let entry = entry.ok_or(Error::unknown(ErrorKind::Corrupt))?;
                        slot.settle(Some(entry.version));
                        let own = entry.value == mark.as_bytes();
                        return Ok((!own).then_some(entry));
                    }
                }
                Err(error) if error.retry() != crate::Retry::SameHandle => {
                    return Err(Error::unknown(error.kind));
                }
                Err(_) => {}
            }
            if Instant::now() + pause >= deadline {
                return Err(Error::unknown(ErrorKind::Timeout));
            }
            sleep(pause).await;
            pause = (pause * 2).min(RETRY_MOST);
        }
    }
}

impl RecordSlot {
    fn settle(&mut self, version: Option<Version>) {
        self.version = version;
        self.doubt = None;
    }
}

fn guarded(txn: Txn, slot: &RecordSlot) -> Txn {
    match slot.version {
        Some(version) => txn.version(&slot.key, version),
        None => txn.absent(&slot.key),
    }
}
