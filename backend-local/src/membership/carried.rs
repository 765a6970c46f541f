//! Records that a node carries from one store into another.

use crate::membership::repeat::until_known;
use crate::membership::store::LocalStore;
use coord_api::{
    CarriedRecords, CoordinatorExt, Error, ErrorKind, ReadOpts, Result, SpaceKind, Txn, if_declared,
};
use std::collections::BTreeSet;

fn changed_meanwhile() -> Error {
    Error::none(ErrorKind::PermissionDenied).because("it has joined another pool meanwhile")
}

/// Checks that it is the store that the node has decided to leave, and that it has nothing that would be lost if only these records
/// were carried on.
///
/// # Errors
/// `PermissionDenied` if not; those of a read.
pub async fn check_complete(carried: &CarriedRecords, store: &LocalStore) -> Result<()> {
    let c = store.handle();
    if c.info().cluster_id != carried.from {
        return Err(changed_meanwhile());
    }
    for prefix in &carried.must_be_empty {
        let (held, _) = if_declared(c.list_page(prefix, None, 1, ReadOpts::default()).await)?;
        if let Some(entry) = held.entries.first() {
            let text = format!("{} would be lost", entry.key.name());
            return Err(Error::none(ErrorKind::PermissionDenied).because(text));
        }
    }
    c.close().await
}

/// [`check_complete`] and the condition of [`leave_with`], for a node whose sessions still run: a request that is refused here ends none
/// of them. What it finds may change until they have ended.
///
/// # Errors
/// As [`check_complete`].
pub async fn check_beforehand(carried: &CarriedRecords, store: &LocalStore) -> Result<()> {
    check_complete(carried, store).await?;
    let has_others = store.has_others().await?;
    let Some((key, version)) = carried.unchanged.as_ref().filter(|_| has_others) else {
        return Ok(());
    };
    let c = store.handle();
    let (entry, _) = c.get(key, ReadOpts::default()).await?;
    c.close().await?;
    match entry.is_some_and(|entry| entry.version == *version) {
        true => Ok(()),
        false => Err(changed_meanwhile()),
    }
}

/// Removes the records from the store, where they would look as if the node were still there, and then does `leave`.
///
/// # Errors
/// `PermissionDenied` if the record that has to be unchanged is not. Those of a write to the store and of `leave`: the records
/// are put back.
pub async fn leave_with(
    carried: &CarriedRecords,
    store: &LocalStore,
    leave: impl Future<Output = Result<()>>,
) -> Result<()> {
    let c = store.handle();
    let txn = carried.unchanged.iter().fold(Txn::new(), |txn, (key, at)| txn.version(key, *at));
    let txn = carried.records.iter().fold(txn, |txn, (key, _)| txn.delete(key));
    let removed = c.txn(txn).await;
    let closed = c.close().await;
    let left = match removed {
        Ok(outcome) if outcome.committed().is_none() => return Err(changed_meanwhile()),
        Ok(_) if closed.is_ok() => leave.await,
        removed => removed.and(closed),
    };
    if left.is_err()
        && let Err(error) = write_to(carried, store).await
    {
        tracing::warn!(%error, "this node stays in the store without its own records");
    }
    left
}

/// Writes the records into the next store, except for those that are there.
///
/// # Errors
/// The errors of a write to the store.
pub async fn write_to(carried: &CarriedRecords, store: &LocalStore) -> Result<()> {
    let c = store.handle();
    let spaces: BTreeSet<_> = carried.records.iter().map(|(key, _)| key.space().clone()).collect();
    for space in spaces {
        until_known(|| c.ensure_space(&space, SpaceKind::Persistent)).await?;
    }
    for (key, value) in &carried.records {
        let put = || Txn::new().absent(key).put(key, value.clone());
        until_known(|| async { c.txn(put()).await.map(drop) }).await?;
    }
    c.close().await
}
