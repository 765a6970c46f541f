//! What this node's files say and the coordination service may not know, of a pool that has begun there.

use super::lineage::NewBeginning;
use super::reconcile::is_binding_option_apart;
use super::takeover::Takeover;
use crate::membership::is_free;
use crate::mirror::{Changed, ChangedSnapshot, Changes, options_state, volume_state};
use crate::model::{NodeId, OP_VERSION_MIN, Volume, VolumeId, VolumeName, VolumeSnapshot};
use crate::store::{VersionedView, View};
use coord_api::Result;
use std::sync::Arc;

impl Takeover {
    pub(super) async fn changes(
        &self,
        versioned: &VersionedView,
        has_rejoined: bool,
    ) -> Result<Changes> {
        let view = &versioned.view;
        let has_left = self.has_left_for_other_pool(versioned);
        let came_from = self.came_from().await?;
        let has_rejoined = has_rejoined || came_from.is_some();
        let mut changes = if versioned.pool == came_from.unwrap_or(self.identity.pool) && !has_left
        {
            let beginning = self.lineage.new_beginning(&self.store, versioned.pool).await?;
            let mut changes = self.changes_since(view, has_rejoined || beginning.is_some());
            if beginning == Some(NewBeginning::Files) {
                self.add_unchanged(view, &mut changes);
            }
            changes
        } else if has_rejoined || has_left || self.was_claimed().await? {
            // Files of one pool that come together, whoever wrote them.
            let volumes = self.loaded.all_by_others();
            let joined = self.loaded.view.others().map(|peer| peer.id).collect();
            let mut snapshots = self.loaded.changes.snapshots.clone();
            if !has_left {
                self.add_other_snapshots(view, &mut snapshots);
            }
            Changes {
                volumes,
                joined,
                snapshots,
                options: match self.begins_apart(versioned) {
                    true => Some(self.options_after(view)),
                    false => self.later_options(view),
                },
                unbefriended: self.loaded.changes.unbefriended.clone(),
                ..Changes::default()
            }
        } else {
            // It was moved while it was down, out of a pool that had begun: the files tell of that.
            if self.bootstrap.is_none() && is_free(view) {
                self.converger.forget_known();
            }
            return Ok(Changes::default());
        };
        changes.volumes.extend(self.missing(view));
        Ok(changes)
    }

    /// Whether another daemon has had this node in a pool, the same or another one: it has written volumes or taken peers in.
    pub(super) fn was_member_meanwhile(&self) -> bool {
        let (changes, backups) = (&self.loaded.changes, &self.loaded.backups);
        let is_written = |it: &Changed<_>| {
            it.now.is_some() && !it.is_set_back() && !backups.volumes.contains(&it.what)
        };
        changes.is_of_other_pool
            || changes.joined.iter().any(|peer| !backups.peers.contains(peer))
            || changes.volumes.iter().any(is_written)
    }

    /// Whether the files are of a life outside of the former pool, and the service has the node apart from that pool as well.
    fn has_left_for_other_pool(&self, versioned: &VersionedView) -> bool {
        let changes = &self.loaded.changes;
        // The node may have noted its new pool before it has taken its files over.
        changes.is_of_other_pool
            && (versioned.pool != self.identity.pool || versioned.view.others().next().is_none())
            && !changes.left.iter().any(|node| versioned.view.peers.contains_key(node))
    }

    /// Whether such a node is alone in the service. The record there is a copy of its former pool's, and its files say what counts now.
    pub(super) fn begins_apart(&self, versioned: &VersionedView) -> bool {
        self.has_left_for_other_pool(versioned) && versioned.view.others().next().is_none()
    }

    /// The op-version in the files, if it is meant for the pool in which the service has this node.
    pub(super) fn op_version_for(
        &self,
        versioned: &VersionedView,
        changes: &Changes,
    ) -> Option<u32> {
        let (files, view) = (&self.loaded.view, &versioned.view);
        // A node that is probed notes its pool before it writes that pool's op-version and peers.
        let is_named = |id: &NodeId| files.peers.contains_key(id) || changes.left.contains(id);
        let names_member = view.others().any(|it| is_named(&it.id));
        // A new installation with a neighbour's volumes has the highest op-version of its own release.
        let has_begun_blank = !files.volumes.is_empty()
            && (view.volumes.is_empty() || view.op_version() == OP_VERSION_MIN);
        let is_meant = match versioned.pool == self.identity.pool {
            true => names_member || view.others().next().is_none(),
            // The node that has begun the pool may have been installed anew, and have known neither volumes nor their op-version.
            false => names_member && has_begun_blank || self.begins_apart(versioned),
        };
        self.identity.op_version.filter(|_| is_meant)
    }

    /// The options in the files, as a change of those in `view` whatever their version is.
    fn options_after(&self, view: &View) -> Changed<()> {
        let mut now = options_state(&self.loaded.view.global);
        now.version = now.version.max(view.global.version);
        Changed { what: (), was: Some(options_state(&view.global)), now: Some(now) }
    }

    /// Adds the snapshots that only one side has, where the files are compared with a pool that has begun without them.
    fn add_other_snapshots(&self, view: &View, changed: &mut Vec<ChangedSnapshot>) {
        let files = &self.loaded.view;
        let is_whole = self.shows_deletions() && self.loaded.damage.is_empty();
        let is_missing = |it: &&Arc<VolumeSnapshot>| {
            is_whole
                && !files.snapshots.contains_key(&it.name)
                && files.volumes.contains_key(it.parent())
                && it.volume.local_bricks(view.me).next().is_some()
        };
        let own = files.snapshots.values().map(|it| (&it.name, Some(it.id)));
        let missing = view.snapshots.values().filter(is_missing).map(|it| (&it.name, None));
        for (name, now) in own.chain(missing) {
            if changed.iter().all(|known| known.name != *name) {
                changed.push(ChangedSnapshot { name: name.clone(), was: None, now });
            }
        }
    }

    /// Whether such a node is still in the former pool's built-in store, which is about to take it out. What it wrote there would be lost.
    pub(super) async fn awaits_removal(&self, versioned: &VersionedView) -> Result<bool> {
        match self.own_store.as_ref().filter(|_| self.has_left_for_other_pool(versioned)) {
            Some(own) => {
                Ok(own.members().await?.iter().any(|it| self.loaded.changes.left.contains(it)))
            }
            None => Ok(false),
        }
    }

    /// What others have changed in the files since this daemon wrote them; and what only the files know. `is_anew`: the
    /// pool has begun anew without this node, whose files may be later than those that it has begun with.
    fn changes_since(&self, view: &View, is_anew: bool) -> Changes {
        let mut changes = self.loaded.changes.clone();
        // Somebody has decided for a volume that was kept, or the service has caught up.
        changes.volumes.retain(|kept| !kept.is_set_back() || self.differs(view, kept));
        let mut later = self.loaded.later_than(view);
        later.retain(|later| !changes.volumes.iter().any(|known| known.what == later.what));
        changes.volumes.extend(later.into_iter().filter_map(|later| {
            if is_anew {
                return Some(later);
            }
            if self.loaded.without_note.contains(&later.what) {
                // A former build has kept no note of it.
                let is_known = view.volumes.contains_key(&later.what);
                return (is_known || self.loaded.is_note_lost).then_some(later);
            }
            // This daemon has written it as the service had it: that was set back.
            Some(Changed { was: later.now, ..later })
        }));
        if is_anew && changes.options.is_none() {
            changes.options = self.later_options(view);
        }
        changes
    }

    /// Adds the pool's options and all volumes that both sides know to `changes`, so that they are compared with the files that the
    /// pool has begun with.
    fn add_unchanged(&self, view: &View, changes: &mut Changes) {
        let mut others = self.loaded.all_by_others();
        others.retain(|it| {
            let there = view.volumes.get(&it.what);
            there.zip(it.now).is_some_and(|(there, now)| there.id.0 == now.id)
                && !changes.volumes.iter().any(|known| known.what == it.what)
        });
        changes.volumes.extend(others);
        let now = Some(options_state(&self.loaded.view.global));
        changes.options.get_or_insert(Changed { what: (), was: None, now });
    }

    fn differs(&self, view: &View, changed: &Changed<VolumeName>) -> bool {
        let state = |volume: &Arc<Volume>| volume_state(volume, view.op_version());
        let there = view.volumes.get(&changed.what);
        let is_deleted = changed
            .now
            .is_some_and(|now| view.deleted.has(VolumeId(now.id), changed.what.as_str()));
        match there {
            None => !is_deleted,
            Some(there) => {
                self.loaded.view.volumes.get(&changed.what).map(state) != Some(state(there))
            }
        }
    }

    /// Of stock's daemons that come together the later options count, too. Those of the same version may have been changed apart.
    fn later_options(&self, view: &View) -> Option<Changed<()>> {
        let files = &self.loaded.view.global;
        let now = Some(options_state(files));
        let is_by_others = !self.loaded.has_note || self.loaded.changes.options.is_some();
        let may_be_apart = is_by_others
            && files.version == view.global.version
            && is_binding_option_apart(&files.options, &view.global.options);
        (files.version > view.global.version || may_be_apart).then_some(Changed {
            what: (),
            was: None,
            now,
        })
    }

    /// Whether another daemon may have deleted what the files lack, and this one has no note of what it wrote, as after the package was
    /// purged. A node without any files has lost them.
    fn shows_deletions(&self) -> bool {
        let files = &self.loaded.view;
        let is_lost = files.volumes.is_empty() && files.others().next().is_none();
        !self.loaded.has_note && self.identity.generation.is_none() && !is_lost
    }

    /// Volumes with bricks here that another daemon may have deleted so.
    fn missing(&self, view: &View) -> Vec<Changed<VolumeName>> {
        let files = &self.loaded.view;
        if !self.shows_deletions() {
            return Vec::new();
        }
        let is_missing = |name: &&VolumeName| {
            !files.volumes.contains_key(*name) && !self.loaded.lost.contains(*name)
        };
        let here = view.volumes.values().filter(|it| it.local_bricks(view.me).next().is_some());
        let names = here.map(|volume| &volume.name).filter(is_missing);
        names.map(|name| Changed { what: name.clone(), was: None, now: None }).collect()
    }
}
