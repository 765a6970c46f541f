//! Many edits as several changes, each as large as the coordination service takes it.

use super::edit::Edit;
use super::guard::needs_compression;
use super::live::{CommitError, Store};
use super::transfer::generation;
use super::view_builder::VersionedView;
use coord_api::{ErrorKind, Key};
use std::collections::HashSet;
use std::time::Duration;

/// Most fit into one change; those with long lists of quota limits do not.
const EDITS_AT_ONCE: usize = 20;

impl Store {
    /// The first change is guarded by `versioned`, each other one by what the one before it has made, as long as nobody else has
    /// changed the volumes, snapshots or options that are still to be written. If the edits end one generation with another, the
    /// service says from the first change to the last that it is unfinished.
    ///
    /// # Errors
    /// As of [`Store::commit`]; the changes before it stay.
    pub async fn commit_in_parts(
        &self,
        mut versioned: VersionedView,
        edits: &[Edit],
        patience: Duration,
    ) -> Result<(), CommitError> {
        let (mut left, mut at_once) = (edits, EDITS_AT_ONCE);
        let planned = versioned.clone();
        let has_begun = planned.versions.contains_key(&planned.pool.global());
        let is_generation = |edit: &Edit| matches!(edit, Edit::PutGeneration(_));
        while !left.is_empty() {
            let (some, rest) = left.split_at(at_once.min(left.len()));
            // Former builds cannot read compressed records.
            if some.len() > 1 && needs_compression(&versioned, some) {
                at_once = some.len() / 2;
                continue;
            }
            let mut part = some.to_vec();
            if left.len() == edits.len() && rest.iter().any(is_generation) && has_begun {
                let there = generation(&**self.coordinator(), versioned.pool).await;
                part.push(Edit::PutGeneration(there.map_err(CommitError::Refused)?.unfinished()));
            }
            match self.commit(&versioned, &part).await {
                Ok(revision) => {
                    let newer = self.followed_to(revision, patience).await;
                    versioned = newer.ok_or(CommitError::Refused(ErrorKind::Timeout.into()))?;
                    left = rest;
                    let done = &edits[..edits.len() - left.len()];
                    if is_overtaken(&planned, &versioned, done, left) {
                        return Err(CommitError::Conflict);
                    }
                }
                Err(CommitError::Refused(error)) if some.len() > 1 && is_too_much(&error) => {
                    at_once = some.len() / 2;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// Whether a record that `left` writes, and `done` has not, is another one `now` than when they were planned.
fn is_overtaken(
    planned: &VersionedView,
    now: &VersionedView,
    done: &[Edit],
    left: &[Edit],
) -> bool {
    let pool = planned.pool;
    let key_of = |edit: &Edit| match edit {
        Edit::PutVolume(volume) | Edit::TakeVolume(volume, _) => Some(pool.volume(&volume.name)),
        Edit::DeleteVolume(name) | Edit::ForgetVolume(name) => Some(pool.volume(name)),
        Edit::PutSnapshot(it) | Edit::TakeSnapshot(it) => Some(pool.snapshot(&it.name)),
        Edit::DeleteSnapshot(name) | Edit::ForgetSnapshot(name) => Some(pool.snapshot(name)),
        Edit::PutGlobal(_) | Edit::TakeGlobal(..) => Some(pool.global()),
        _ => None,
    };
    let written: HashSet<Key> = done.iter().filter_map(key_of).collect();
    let mut to_write = left.iter().filter_map(key_of).filter(|key| !written.contains(key));
    to_write.any(|key| planned.versions.get(&key) != now.versions.get(&key))
}

fn is_too_much(error: &coord_api::Error) -> bool {
    matches!(error.kind, ErrorKind::TooLarge { .. } | ErrorKind::TooManyOps { .. })
}

#[cfg(test)]
mod tests {
    use super::super::transfer::Records;
    use super::*;
    use crate::model::{LimitKind, QuotaLimit};
    use crate::store::{Generation, Pool, View};
    use crate::supervise::sample;
    use coord_api::Revision;
    use coord_api::mem::Mem;
    use uuid::Uuid;

    #[tokio::test]
    async fn a_later_part_overwrites_no_change_of_another_node() {
        let (pool, patience) = (Pool(Uuid::from_u128(1)), Duration::from_secs(20));
        let store = Store::open(Mem::new().connect("a"), pool, View::alone(sample::ME));
        let edit = |n: usize| Edit::PutVolume(Box::new(sample::volume(&format!("v{n}"), &[])));
        let edits: Vec<Edit> = (0..=EDITS_AT_ONCE).map(edit).collect();
        let planned = store.followed_to(Revision(0), patience).await.unwrap();
        store.commit(&planned, &edits[EDITS_AT_ONCE..]).await.unwrap();
        let late = store.commit_in_parts(planned, &edits, patience).await;
        assert!(matches!(late, Err(CommitError::Conflict)), "{late:?}");
    }

    #[tokio::test]
    async fn a_generation_that_is_written_in_parts_is_unfinished_until_the_last_one() {
        let (pool, patience) = (Pool(Uuid::from_u128(1)), Duration::from_secs(20));
        let store = Store::open(Mem::new().connect("a"), pool, View::alone(sample::ME));
        let followed = async |revision| store.followed_to(revision, patience).await.unwrap();
        let there = async || generation(&**store.coordinator(), pool).await.unwrap();
        let empty = followed(Revision(0)).await;
        let global = Edit::PutGlobal((*empty.view.global).clone());
        let planned = followed(store.commit(&empty, &[global]).await.unwrap()).await;
        let edit = |n: usize| Edit::PutVolume(Box::new(sample::volume(&format!("v{n}"), &[])));
        let next = Generation::after(None);
        let mut edits: Vec<Edit> = (0..=EDITS_AT_ONCE).map(edit).collect();
        edits.push(Edit::PutGeneration(next.clone()));
        // It cuts them off after the first part.
        store.commit(&planned, &[edit(EDITS_AT_ONCE)]).await.unwrap();
        store.commit_in_parts(planned, &edits, patience).await.unwrap_err();
        assert_eq!(there().await, Generation::default().unfinished());
        store.commit_in_parts(followed(Revision(0)).await, &edits, patience).await.unwrap();
        assert_eq!(there().await, next);
    }

    #[tokio::test]
    async fn what_is_too_large_for_one_change_goes_in_several() {
        let (pool, patience) = (Pool(Uuid::from_u128(1)), Duration::from_secs(20));
        let store = Store::open(Mem::new().connect("a"), pool, View::alone(sample::ME));
        let limits =
            (0..8_000).map(|n| QuotaLimit { gfid: Uuid::from_u128(n), kind: LimitKind::Usage });
        let limits: Vec<QuotaLimit> = limits.collect();
        let edit = |n: u32| {
            let mut volume = sample::volume(&format!("v{n}"), &["/b"]);
            volume.quota.limits.clone_from(&limits);
            Edit::PutVolume(Box::new(volume))
        };
        let edits: Vec<Edit> = (0..5).map(edit).collect();
        let versioned = store.followed_to(Revision(0), patience).await.unwrap();
        assert!(needs_compression(&versioned, &edits));
        store.commit_in_parts(versioned, &edits, patience).await.unwrap();
        assert_eq!(store.view().volumes.len(), edits.len());
        let records = Records::read(&**store.coordinator(), pool).await.unwrap();
        assert!(!records.to_json().contains("zlib"), "former builds can read them");
    }
}
