//! Model edits as one guarded change.
//!
//! Whoever plans an edit has read a [`VersionedView`]; the change holds only if nothing it relied on has
//! moved since: each record written is guarded by the version it was read at, and a change of the
//! set of bricks, of the members or of the op-version by the pool's brick marker as well.

use super::abandoned::abandoned;
use super::edit::{Adoption, Edit};
use super::keys::{Pool, RecordKind, member};
use super::records;
use super::records::MemberRecord;
use super::view_builder::VersionedView;
use crate::model::{BrickRef, FileState, Volume, VolumeName};
use coord_api::{Key, Limits, Op, Txn};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// Of a transaction, less what is added to it on its way.
const CHANGE_BYTES_MAX: usize = Limits::CONTRACT.txn_bytes - (4 << 10);
/// Shorter records stay legible in a change that is too long.
const COMPRESSED_FROM_BYTES: usize = 4 << 10;

/// The transaction for `edits` as seen from `versioned`.
pub fn guarded(pool: Pool, versioned: &VersionedView, edits: &[Edit]) -> Txn {
    let mut txn = uncompressed(pool, versioned, edits);
    if txn.bytes() <= CHANGE_BYTES_MAX {
        return txn;
    }
    // Former builds cannot read what is compressed, and can do without a snapshot better than without a volume.
    let mut order = Vec::from_iter(0..txn.ops.len());
    order.sort_by_key(|at| {
        let op = &txn.ops[*at];
        (matches!(pool.holds(op.key()), RecordKind::Volume), Reverse(op.value_len()))
    });
    for at in order {
        if txn.bytes() <= CHANGE_BYTES_MAX {
            break;
        }
        if let Op::Put { key, value } = &mut txn.ops[at]
            && value.len() >= COMPRESSED_FROM_BYTES
            && pool.holds(key) != RecordKind::Bricks
        {
            *value = records::compressed(value).into();
        }
    }
    txn
}

/// Whether [`guarded`] compresses records only because they are in one change.
pub(super) fn needs_compression(versioned: &VersionedView, edits: &[Edit]) -> bool {
    uncompressed(versioned.pool, versioned, edits).bytes() > CHANGE_BYTES_MAX
}

fn uncompressed(pool: Pool, versioned: &VersionedView, edits: &[Edit]) -> Txn {
    let me = member(versioned.view.me);
    let mut txn = match versioned.member {
        Some(version) => Txn::new().version(&me, version),
        None => Txn::new().absent(&me),
    };
    let mut bricks_move = false;
    // A volume was planned from a view that has taken in every sweep of its pool.
    let of_edits = edits.iter().filter_map(|edit| match edit {
        Edit::PutGlobal(global) | Edit::TakeGlobal(global, _) => Some(global.swept),
        _ => None,
    });
    let swept = of_edits.chain([versioned.view.global.swept]).max().unwrap_or(0);
    for edit in edits {
        bricks_move |= match edit {
            Edit::PutVolume(volume) | Edit::TakeVolume(volume, _) => {
                moves_bricks(versioned, &volume.name, Some(volume))
            }
            Edit::DeleteVolume(name) | Edit::ForgetVolume(name) => {
                moves_bricks(versioned, name, None)
            }
            // Against a volume that gets bricks there at the same time.
            Edit::Release { .. } | Edit::NoteDeleted(..) => true,
            // Against a detach that takes this node for the last one, and an op-version that the new member lacks.
            Edit::Adopt(adoption) => adoption.node != versioned.view.me,
            Edit::PutGlobal(global) => global.op_version != versioned.view.global.op_version,
            _ => false,
        };
        txn = written(pool, txn, versioned, edit, swept);
    }
    if bricks_move {
        let key = pool.bricks();
        let known = &versioned.view.volumes;
        let deleted = edits.iter().filter_map(|edit| match edit {
            Edit::DeleteVolume(name) | Edit::ForgetVolume(name) => {
                known.get(name).map(|volume| (volume.id, name))
            }
            Edit::NoteDeleted(id, name) => Some((*id, name)),
            // Another one of the same name.
            Edit::TakeVolume(new, _) => {
                let old = known.get(&new.name).filter(|old| old.id != new.id);
                old.map(|old| (old.id, &new.name))
            }
            _ => None,
        });
        txn = as_seen(txn, versioned, &key).put(&key, versioned.view.deleted.with(deleted));
    }
    if let Some(left) = abandoned(&versioned.view, edits) {
        let key = pool.unowned(&left);
        txn = as_seen(txn, versioned, &key).put(&key, records::encode(&left));
    }
    txn.put(&pool.changed(), "{}")
}

fn written(pool: Pool, txn: Txn, versioned: &VersionedView, edit: &Edit, swept: u64) -> Txn {
    let taken = match edit {
        Edit::TakeVolume(volume, state) => Some((pool.taken(&volume.name), *state)),
        Edit::TakeGlobal(_, state) => Some((pool.taken_options(), *state)),
        // Of nodes that have the same files, one may come when it has been deleted again.
        Edit::TakeSnapshot(snapshot) | Edit::RefuseSnapshot(snapshot) => {
            let state = FileState { id: snapshot.id, version: 0, digest: 0 };
            Some((pool.taken(&snapshot.volume.name), state))
        }
        _ => None,
    };
    let txn = match taken {
        Some((key, state)) => as_seen(txn, versioned, &key).put(&key, records::encode(&state)),
        None => txn,
    };
    let (key, value) = match edit {
        Edit::PutVolume(volume) | Edit::TakeVolume(volume, _) => {
            (pool.volume(&volume.name), Some(records::encode_volume(volume, swept)))
        }
        Edit::DeleteVolume(name) | Edit::ForgetVolume(name) => (pool.volume(name), None),
        Edit::PutGlobal(global) | Edit::TakeGlobal(global, _) => {
            (pool.global(), Some(records::encode(global)))
        }
        Edit::PutGeneration(generation) => (pool.generation(), Some(records::encode(generation))),
        Edit::PutPeer(peer) => (pool.peer(peer.id), Some(records::encode(peer))),
        Edit::DeletePeer(node) => (pool.peer(*node), None),
        Edit::PutProgress(progress) => {
            let key = pool.progress(progress.task, progress.node);
            (key, Some(records::encode(progress)))
        }
        Edit::DeleteProgress { task, node } => (pool.progress(*task, *node), None),
        Edit::PutSnapshot(snapshot) | Edit::TakeSnapshot(snapshot) => {
            (pool.snapshot(&snapshot.name), Some(records::encode(&**snapshot)))
        }
        Edit::DeleteSnapshot(name) | Edit::ForgetSnapshot(name) => (pool.snapshot(name), None),
        Edit::PutUnowned(bricks) => (pool.unowned(bricks), Some(records::encode(bricks))),
        Edit::DeleteUnowned(bricks) => (pool.unowned(bricks), None),
        Edit::OwnBricks(id) => {
            let key = pool.made(*id);
            return txn.exists(&key).delete(&key);
        }
        // The marker of deletions says so, and nothing else.
        Edit::NoteDeleted(..) => return txn,
        Edit::RefuseSnapshot(_) => return txn,
        Edit::Adopt(adoption) => return adopted(pool, txn, adoption),
        Edit::Release { node, to, global } => {
            let (record, global) =
                (records::encode(&MemberRecord { pool: *to }), records::encode(global));
            return txn.put(&member(*node), record).put(&to.global(), global);
        }
    };
    let txn = as_seen(txn, versioned, &key);
    match value {
        Some(value) => txn.put(&key, value),
        None => txn.delete(&key),
    }
}

/// Guarded by what every change of the pool it leaves would touch: each of its records, and those
/// that its beginning, a first volume and a first peer would write.
fn adopted(pool: Pool, txn: Txn, adoption: &Adoption) -> Txn {
    let record = member(adoption.node);
    let txn = txn.put(&record, records::encode(&MemberRecord { pool }));
    let Some(version) = adoption.member else { return txn.absent(&record) };
    let mut txn = txn.version(&record, version);
    if adoption.from == pool {
        // A copy of a machine of this pool: there is nothing to leave.
        return txn;
    }
    for (key, version) in &adoption.leaves {
        txn = txn.version(key, *version).delete(key);
    }
    let known = |key: &Key| adoption.leaves.iter().any(|(left, _)| left == key);
    let from = adoption.from;
    for key in [from.global(), from.bricks(), from.peer(adoption.node)] {
        if !known(&key) {
            txn = txn.absent(&key);
        }
    }
    txn
}

fn as_seen(txn: Txn, versioned: &VersionedView, key: &Key) -> Txn {
    match versioned.versions.get(key) {
        Some(version) => txn.version(key, *version),
        None => txn.absent(key),
    }
}

fn moves_bricks(versioned: &VersionedView, name: &VolumeName, after: Option<&Volume>) -> bool {
    let set = |volume: Option<&Volume>| -> BTreeSet<BrickRef> {
        volume.into_iter().flat_map(|v| v.bricks.iter().map(|b| b.reference())).collect()
    };
    set(versioned.view.volumes.get(name).map(|v| &**v)) != set(after)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Global, NodeId};
    use crate::store::{CommitError, Store, View};
    use crate::supervise::sample::{ME, OTHER, volume};
    use coord_api::Revision;
    use coord_api::mem::Mem;
    use std::time::Duration;
    use uuid::Uuid;

    /// Both are planned from one view, and the later one has to be planned again.
    async fn check_conflict(first: &Edit, second: &Edit) {
        let store = Store::open(Mem::new().connect("a"), Pool(Uuid::from_u128(1)), View::alone(ME));
        let seen = store.followed_to(Revision(0), Duration::from_secs(20)).await.unwrap();
        store.commit(&seen, std::slice::from_ref(first)).await.unwrap();
        let late = store.commit(&seen, std::slice::from_ref(second)).await;
        assert!(matches!(late, Err(CommitError::Conflict)), "{first:?}, {second:?}: {late:?}");
    }

    /// As when a snapshot of a large volume is taken.
    #[tokio::test]
    async fn records_that_fit_one_by_one_fit_into_one_change() {
        let store = Store::open(Mem::new().connect("a"), Pool(Uuid::from_u128(1)), View::alone(ME));
        let patience = Duration::from_secs(20);
        let seen = store.followed_to(Revision(0), patience).await.unwrap();
        let brick_bytes = records::encode_volume(&volume("a", &["/b"; 100]), 0).len() / 100;
        let large = |name: &str| volume(name, &vec!["/b"; (450 << 10) / brick_bytes]);
        let edits = ["a", "b"].map(|name| Edit::PutVolume(Box::new(large(name))));
        assert!(needs_compression(&seen, &edits));
        let revision = store.commit(&seen, &edits).await.unwrap();
        let now = store.followed_to(revision, patience).await.unwrap();
        assert_eq!(now.view.volume("b").unwrap().bricks, large("b").bricks);
    }

    #[tokio::test]
    async fn a_probe_meets_a_detach_and_another_op_version() {
        let (node, elsewhere) = (NodeId(Uuid::from_u128(77)), Pool(Uuid::from_u128(2)));
        let probe = Edit::Adopt(Adoption { node, member: None, from: elsewhere, leaves: vec![] });
        let global = Global::clone(&View::alone(ME).global);
        let raise = Edit::PutGlobal(Global { op_version: global.op_version + 1, ..global.clone() });
        for other in [raise, Edit::Release { node: OTHER, to: elsewhere, global }] {
            check_conflict(&probe, &other).await;
            check_conflict(&other, &probe).await;
        }
    }
}
