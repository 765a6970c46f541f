//! The records with which a pool begins on a coordination service, made of one node's files.

use super::reconcile::taken_volume;
use crate::membership::Identity;
use crate::mirror::{Loaded, options_state};
use crate::model::{OP_VERSION_MAX, Volume};
use crate::store::{Edit, Generation, VersionedView};

/// What a new pool does not know yet; an attempt that was cut short has written some of it.
pub(super) fn first_records(
    versioned: &VersionedView,
    identity: &Identity,
    loaded: &Loaded,
    generation: Generation,
) -> Vec<Edit> {
    let on_disk = &loaded.view;
    let mut edits = Vec::new();
    for (name, state) in &loaded.states {
        let Some(volume) = on_disk.volumes.get(name) else { continue };
        let there = versioned.view.volumes.get(name).map(|there| &**there);
        // Limits of quota have a version of their own, which a first start does not compare.
        let has_later_limits = |there: &Volume| {
            there.id == volume.id
                && there.version <= volume.version
                && there.quota.version < volume.quota.version
        };
        if there.is_none_or(has_later_limits) {
            edits.push(Edit::TakeVolume(Box::new(taken_volume(volume, there)), *state));
        }
    }
    for (name, snapshot) in on_disk.snapshots.iter() {
        if versioned.view.snapshots.get(name).is_none_or(|there| {
            (there.created_ms, there.volume.version)
                < (snapshot.created_ms, snapshot.volume.version)
        }) {
            edits.push(Edit::TakeSnapshot(Box::new((**snapshot).clone())));
        }
    }
    let peers = on_disk.others().filter(|peer| !versioned.view.peers.contains_key(&peer.id));
    edits.extend(peers.cloned().map(Edit::PutPeer));
    if !edits.is_empty() {
        tracing::info!(records = edits.len(), "taking over the configuration on disk");
    }
    let mut global = (*on_disk.global).clone();
    global.rejected = loaded.rejected.iter().copied().collect();
    if let Some(here) = identity.op_version.filter(|_| versioned.view.peers.len() <= 1) {
        global.op_version = here.min(OP_VERSION_MAX);
    }
    edits.push(Edit::PutGeneration(generation));
    let state = options_state(&global);
    edits.push(Edit::TakeGlobal(global, state));
    edits
}
