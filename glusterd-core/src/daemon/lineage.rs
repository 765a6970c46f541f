//! Whether the coordination service has the pool's latest configuration, or one that was left behind when
//! the pool moved to another service. See docs/decisions/0071.

use super::changes::as_service;
use super::decision::{FORCED_APART, MISSED_BY_FILES, MISSED_BY_FORCE, MISSED_BY_RESTORE};
use super::differences::{difference, risk_of_deletion, risks};
use super::reconcile::{taken_options, taken_volume};
use crate::boot::Side;
use crate::host::Host;
use crate::membership::{IdentityFiles, note_change, noted_change};
use crate::mirror::{Loaded, beside_info, options_state, text, volume_state};
use crate::model::{FileState, Global, Volume, VolumeName, VolumeSnapshot};
use crate::store::transfer::{UNFINISHED, generation};
use crate::store::{Edit, Generation, GenerationId, Outdated, Pool, Store, VersionedView, View};
use coord_api::{ErrorKind, Result, without_parameters};
use std::sync::Arc;

const ONLY_HERE: &str = "only in this node's files: 'keep service' deletes it";
const ONLY_THERE: &str = "only in the coordination service: 'keep files' deletes it";

pub(super) struct Lineage {
    /// The pool that the node was in last, and which generation of its configuration it followed.
    pub pool: Pool,
    pub noted: Option<GenerationId>,
    pub files: Arc<IdentityFiles>,
    pub host: Arc<dyn Host>,
    /// Of the service.
    pub url: String,
}

/// What a pool has begun anew with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NewBeginning {
    /// A copy, a backup, or a decision between two states.
    Records,
    /// One node's files, which may have been behind. Versions are counted on from those, so a higher one need not be the later one.
    Files,
}

impl Lineage {
    /// Why the service's configuration does not count, for people.
    pub async fn outdated(&self, store: &Store, pool: Pool) -> Result<Option<String>> {
        let there = generation(&**store.coordinator(), pool).await?;
        let url = &self.url;
        let noted = self.noted.filter(|_| pool == self.pool);
        if there.outdated(noted).is_none() && self.is_set_back(store).await? {
            return Ok(Some(format!(
                "{url} was set back to an earlier state of the pool than this node has used, or is a copy that has gone on from one."
            )));
        }
        Ok(there.outdated(noted).map(|why| match why {
            Outdated::Unfinished => UNFINISHED.to_owned(),
            Outdated::MovedTo(other) => {
                format!("The pool's configuration has moved from {url} to {other}.")
            }
            Outdated::Older { here, noted } => format!(
                "{url} has an older configuration of the pool (generation {here}) than this node has \
                 used since (generation {noted})."
            ),
            Outdated::Apart => format!(
                "The configuration in {url} and the one that this node has used last have both gone on \
                 from the same one."
            ),
        }))
    }

    /// Whether the service lacks the last change of the node's pool that the node has noted.
    pub async fn is_set_back(&self, store: &Store) -> Result<bool> {
        match noted_change(&*self.host, self.pool).await {
            Some(noted) => store.lacks_change(self.pool, &noted).await,
            None => Ok(false),
        }
    }

    /// Why a configuration that was restored, or forced to go on, may lack what this node's `files` say, for people.
    pub async fn missed(
        &self,
        store: &Store,
        versioned: &VersionedView,
        files: &View,
    ) -> Result<Option<String>> {
        let there = generation(&**store.coordinator(), versioned.pool).await?;
        let seen = match noted_change(&*self.host, versioned.pool).await {
            Some(seen) => vec![seen],
            None => {
                let noted = self.noted.filter(|_| versioned.pool == self.pool);
                noted.map(|it| there.latest_possible(it)).unwrap_or_default()
            }
        };
        let why = |seen| match () {
            () if there.is_forced_apart(seen, store.own_store_id()) => Some(FORCED_APART),
            () if there.was_restored_without(seen) => Some(MISSED_BY_RESTORE),
            () if there.has_begun_without(&versioned.view, seen, files) => Some(MISSED_BY_FILES),
            // Other changes beyond a forced quorum are asked about volume by volume.
            () => there.lacks_unversioned(&versioned.view, seen, files).then_some(MISSED_BY_FORCE),
        };
        Ok(seen.iter().find_map(why).map(str::to_owned))
    }

    /// Whether the service has the pool that this node was in last as it was then, or a later configuration of it.
    pub async fn is_there(&self, store: &Store) -> Result<bool> {
        let there = generation(&**store.coordinator(), self.pool).await?;
        Ok(there.outdated(self.noted).is_none())
    }

    /// How the pool has begun anew since this node was there last, if it has.
    pub async fn new_beginning(&self, store: &Store, pool: Pool) -> Result<Option<NewBeginning>> {
        let Some(noted) = self.noted.filter(|_| pool == self.pool) else { return Ok(None) };
        let there = generation(&**store.coordinator(), pool).await?;
        Ok(match there.from_files.is_some_and(|it| it.into > noted.number) {
            true => Some(NewBeginning::Files),
            false => (there.is.number > noted.number).then_some(NewBeginning::Records),
        })
    }

    /// Whether the pool was copied or restored since this node was there last, by a node that knew all that this one does.
    pub async fn has_gone_on_whole(&self, store: &Store, pool: Pool) -> Result<bool> {
        let Some(noted) = noted_change(&*self.host, pool).await else { return Ok(false) };
        Ok(self.new_beginning(store, pool).await? == Some(NewBeginning::Records)
            && !generation(&**store.coordinator(), pool).await?.was_restored_without(&noted))
    }

    /// Makes what the service has, or what this node's files say, the latest configuration.
    pub async fn go_on(
        &self,
        store: &Store,
        versioned: &VersionedView,
        files: &Loaded,
        side: Side,
    ) -> Result<Vec<Edit>> {
        let there = generation(&**store.coordinator(), versioned.pool).await?;
        let mut next =
            Generation::after([there.is].into_iter().chain(self.noted)).continuing(&there);
        let seen = noted_change(&*self.host, versioned.pool).await;
        if let Some(seen) = seen {
            next.accept(seen);
            if there.is_forced_apart(&seen, store.own_store_id()) {
                next.note_given_up(seen);
            }
        }
        // Nothing says which changes a service lacks that was set back, left, or written in part. So nodes that know later ones
        // than this node have to ask; or, where a move is given up, later ones than the service has.
        let is_set_back = self.is_set_back(store).await?;
        if there.outdated(self.noted).is_some() || is_set_back {
            let is_whole = there.moved_to.is_some() && !there.is_unfinished && !is_set_back;
            let has_last = is_whole && side == Side::Service && self.noted == Some(there.is);
            next.note_restore(if has_last {
                versioned.last_change
            } else {
                seen.unwrap_or_default()
            });
        }
        let mut edits = match side {
            Side::Files => as_files(versioned, files),
            Side::Service => as_there(versioned, files),
        };
        edits.push(Edit::PutGeneration(next));
        Ok(edits)
    }

    /// Notes what the node goes by, also when it comes into another store; until that is closed.
    pub async fn follow(&self, store: &Store) {
        let mut views = store.followed();
        let (mut noted, mut written_change) = (None, None);
        loop {
            let versioned = views.borrow_and_update().clone();
            // The next start has to find the notes of the later state.
            if store.is_set_back() {
                return;
            }
            let (pool, cluster) = (versioned.pool, store.coordinator().info().cluster_id);
            let now = (cluster, pool, versioned.versions.get(&pool.generation()).copied());
            if noted != Some(now) {
                self.note(store).await;
                noted = Some(now);
            }
            let change = (pool.0, versioned.last_change);
            if written_change != Some(change) {
                match note_change(&*self.host, pool, versioned.last_change).await {
                    Ok(()) => written_change = Some(change),
                    // A node that nobody knows yet has no folder for its notes.
                    Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                    Err(error) => {
                        tracing::warn!(%error, "the pool's last change is not noted: the next start may not see that the service was set back")
                    }
                }
            }
            drop(versioned);
            if views.changed().await.is_err() {
                return;
            }
        }
    }

    /// Writes down which service and which generation of the configuration the node goes by. Failures are logged.
    pub async fn note(&self, store: &Store) {
        let place = *store.membership().borrow();
        let written = match generation(&**store.coordinator(), place.pool).await {
            Ok(there) => {
                let url = without_parameters(&self.url);
                self.files.follow_generation(&*self.host, place, there.is, url).await
            }
            // The daemon stops, or the service is away, which is told elsewhere.
            Err(error) if matches!(error.kind, ErrorKind::Closed | ErrorKind::Unavailable) => {
                return;
            }
            Err(error) => {
                tracing::warn!(%error, "the generation of the configuration is not known");
                return;
            }
        };
        if let Err(error) = written {
            tracing::warn!(%error, "the generation of the configuration is not written down");
        }
    }
}

/// What would become of everything that the service and the files do not have alike.
pub(super) fn differences(versioned: &VersionedView, files: &Loaded) -> Vec<String> {
    let (view, op_version) = (&versioned.view, versioned.view.op_version());
    let whole = |volume: &Volume| text::info(volume, op_version) + &beside_info(volume);
    let mut told = Vec::new();
    for (name, there) in view.volumes.iter() {
        match files.view.volumes.get(name) {
            // A restore raises the version, and may leave all else.
            Some(here)
                if is_alike(
                    &Volume { version: here.version.max(there.version), ..(**here).clone() },
                    there,
                    op_version,
                ) => {}
            Some(here) => told.push(
                difference(&format!("volume {name}"), &whole(here), &whole(there))
                    + &risks(here, there),
            ),
            None if files.lost.contains(name) => {}
            None => told.push(format!("volume {name}\n  {ONLY_THERE}")),
        }
    }
    let only_here = files.view.volumes.values().filter(|it| !view.volumes.contains_key(&it.name));
    told.extend(only_here.map(|it| {
        format!("volume {}\n  {ONLY_HERE}{}", it.name, risk_of_deletion(it, Side::Service))
    }));
    told.extend(
        snapshots_beyond(&files.view, view)
            .map(|it| format!("snapshot {}\n  {ONLY_HERE}", it.name)),
    );
    told.extend(
        deleted_snapshots(view, files).map(|it| format!("snapshot {}\n  {ONLY_THERE}", it.name)),
    );
    if files.view.global.options != view.global.options {
        let [here, there] = [&files.view, view].map(|view| text::options(&view.global));
        told.push(difference("the pool's options", &here, &there));
    }
    let unknown = files.view.others().filter(|peer| !view.peers.contains_key(&peer.id));
    told.extend(unknown.filter_map(|peer| peer.hostnames.first()).map(|name| {
        format!("node {name}\n  only in this node's files: 'keep files' makes it a member")
    }));
    told
}

fn is_alike(one: &Volume, other: &Volume, op_version: u32) -> bool {
    volume_state(one, op_version) == volume_state(other, op_version)
        && beside_info(one) == beside_info(other)
}

/// The snapshots of `one` that `other` lacks.
fn snapshots_beyond<'a>(
    one: &'a View,
    other: &'a View,
) -> impl Iterator<Item = &'a VolumeSnapshot> {
    let is_there =
        |it: &VolumeSnapshot| other.snapshots.get(&it.name).is_some_and(|there| there.id == it.id);
    one.snapshots.values().map(|it| &**it).filter(move |it| !is_there(it))
}

/// Those of the service that the files lack. Where files are damaged they may only seem to.
fn deleted_snapshots<'a>(
    there: &'a View,
    files: &'a Loaded,
) -> impl Iterator<Item = &'a VolumeSnapshot> {
    let is_whole = files.damage.is_empty() && files.lost.is_empty();
    let is_gone =
        move |it: &&VolumeSnapshot| is_whole && !files.view.snapshots.contains_key(&it.name);
    snapshots_beyond(there, &files.view).filter(is_gone)
}

/// What the files have otherwise counts as the service has it, on every node.
fn as_there(versioned: &VersionedView, files: &Loaded) -> Vec<Edit> {
    let (view, op_version) = (&versioned.view, versioned.view.op_version());
    let differs = |(name, _): &(&VolumeName, &FileState)| {
        let both = files.view.volumes.get(*name).zip(view.volumes.get(*name));
        !both.is_some_and(|(here, there)| is_alike(here, there, op_version))
    };
    let states = files.states.iter().filter(differs);
    let volumes = states.flat_map(|(name, state)| {
        as_service(name, view.volumes.get(name), files.view.volumes.get(name), *state)
    });
    let refuse = |snapshot: &VolumeSnapshot| Edit::RefuseSnapshot(Box::new(snapshot.clone()));
    let mut edits = Vec::from_iter(snapshots_beyond(&files.view, view).map(refuse).chain(volumes));
    let here = &files.view.global;
    if here.version > view.global.version {
        let global = Global { version: here.version + 1, ..Global::clone(&view.global) };
        edits.push(Edit::TakeGlobal(global, options_state(here)));
    }
    edits
}

fn as_files(versioned: &VersionedView, files: &Loaded) -> Vec<Edit> {
    let (view, op_version) = (&versioned.view, versioned.view.op_version());
    let mut edits: Vec<Edit> =
        deleted_snapshots(view, files).map(|it| Edit::ForgetSnapshot(it.name.clone())).collect();
    for (name, state) in &files.states {
        let (Some(volume), there) = (files.view.volumes.get(name), view.volumes.get(name)) else {
            continue;
        };
        if !there.is_some_and(|there| is_alike(volume, there, op_version)) {
            let volume = taken_volume(volume, there.map(|there| &**there));
            edits.push(Edit::TakeVolume(Box::new(volume), *state));
        }
    }
    let is_gone =
        |name: &&VolumeName| !files.view.volumes.contains_key(*name) && !files.lost.contains(*name);
    edits.extend(view.volumes.keys().filter(is_gone).cloned().map(Edit::ForgetVolume));
    edits.extend(
        snapshots_beyond(&files.view, view).map(|it| Edit::TakeSnapshot(Box::new(it.clone()))),
    );
    let (here, there) = (&files.view.global, &view.global);
    if here.options != there.options || here.op_version > there.op_version {
        let op_version = here.op_version.max(there.op_version);
        edits.push(Edit::TakeGlobal(
            Global { op_version, ..taken_options(here, there) },
            options_state(here),
        ));
    }
    edits
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mirror::Mirror;
    use crate::model::{LimitKind, QuotaLimit};
    use crate::supervise::sample;
    use uuid::Uuid;

    /// Neither raises the volume's version.
    #[tokio::test]
    async fn snapshots_and_limits_count_with_the_files() {
        let mut volume = sample::volume("v", &["/b"]);
        volume.options.set("features.quota", "on");
        let there = sample::view(vec![volume.clone()]);
        let dir = tempfile::tempdir().unwrap();
        let mut files = Mirror::new(dir.path(), None).load(there.me);
        volume.quota.add(QuotaLimit { gfid: Uuid::from_u128(1), kind: LimitKind::Usage });
        files.states.insert(volume.name.clone(), volume_state(&volume, there.op_version()));
        let snapshot = sample::snapshot("s", "v");
        files.view = sample::view(vec![volume]);
        Arc::make_mut(&mut files.view.snapshots).insert(snapshot.name.clone(), Arc::new(snapshot));
        let store = Store::open(coord_api::mem::Mem::new().connect("a"), Pool(Uuid::nil()), there);
        let versioned = store.versioned_view();
        let told = differences(&versioned, &files).join("\n");
        assert!(told.contains("limit=") && told.contains("snapshot s\n"), "{told}");
        let edits = as_files(&versioned, &files);
        assert!(matches!(edits[..], [Edit::TakeVolume(..), Edit::TakeSnapshot(_)]), "{edits:?}");
    }
}
