//! This node's files against the coordination service, record by record, after another daemon or an
//! administrator has changed the files: what is taken over, and what somebody has to decide.

use super::added_peers::without_added_peers;
use super::decision::risk_line;
use super::differences::{difference, risk_of_deletion, risks};
use super::readdressed::{
    drop_superseded_renames, is_readdressed, is_readdressed_in_use, renamed_hosts,
    renamed_snapshots,
};
use super::reconcile::{
    Sides, Verdict, has_diverged, has_missed_limits, has_other_session, judge, may_be_in_use,
    sessions_of_stock, taken_volume,
};
use crate::boot::Side;
use crate::mirror::{Changed, ChangedBesideInfo, Changes, OutOfBackup, text, volume_state};
use crate::model::{FileState, NodeId, ReplicationSession, Status, Volume, VolumeId, VolumeName};
use crate::store::{Edit, VersionedView, View, records};
use coord_api::{Coordinator, CoordinatorExt, Error, ErrorKind, Key, ReadOpts, Result};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) struct Comparison<'a> {
    pub coordinator: &'a Arc<dyn Coordinator>,
    pub versioned: &'a VersionedView,
    pub files: &'a View,
    /// What others have changed of the volumes beside their `info`.
    pub beside: &'a BTreeMap<VolumeName, ChangedBesideInfo>,
    pub backups: &'a OutOfBackup,
    /// The peers that the files have as rejected.
    pub rejected: &'a [NodeId],
    /// Whether the files have lost peers. The node may have been on the side that was detached, which loses the pool's volumes.
    pub has_lost_peers: bool,
    /// What counts where both sides were changed, if an administrator has said so.
    pub decided: Option<Side>,
}

#[derive(Default)]
pub(super) struct Compared {
    pub edits: Vec<Edit>,
    /// Where both sides were changed: a text for each.
    pub undecided: Vec<String>,
}

impl Comparison<'_> {
    /// `op_version`: as this node's files say it.
    pub async fn compare(&self, changes: &Changes, op_version: Option<u32>) -> Result<Compared> {
        let mut found = Compared::default();
        // Stock's daemon removes the volumes of others from a node that it detaches.
        // Those that it had in another pool are not of this one.
        let is_of_pool = |changed: &Changed<_>| {
            changed.now.is_some() && (changed.was.is_some() || changes.joined.is_empty())
        };
        let tells = |changed: &&Changed<_>| !changes.is_detached || is_of_pool(changed);
        let volumes = changes.volumes.iter().filter(tells);
        match self.decided {
            None if changes.is_detached => {
                found.undecided.push(DETACHED.to_owned() + self.risk_for_foreign(changes).as_str());
                for changed in volumes {
                    if self.verdict(changed).await? == Verdict::Undecided {
                        found.undecided.push(self.differences(&changed.what));
                    }
                }
                return Ok(found);
            }
            Some(Side::Service) if changes.is_detached || changes.is_of_other_pool => {
                found.edits = self.refuse_foreign(changes);
                return Ok(found);
            }
            _ => {}
        }
        for changed in volumes {
            match self.renaming(&changed.what) {
                Some(renaming) => self.renamed(&renaming, changed, &mut found),
                None => self.volume(changed, &mut found).await?,
            }
        }
        self.snapshots(changes, &mut found).await?;
        drop_superseded_renames(&mut found.edits);
        self.global(changes, op_version, &mut found).await?;
        if changes.is_of_other_pool && !found.undecided.is_empty() {
            let effect = "takes none of the other volumes and peers of these files into the pool";
            let risks = risk_line(Side::Service, effect) + self.risk_for_foreign(changes).as_str();
            found.undecided.push(OF_OTHER_POOL.to_owned() + risks.as_str());
        }
        let left = changes.left.iter().filter(|_| found.undecided.is_empty());
        for peer in left.filter_map(|id| self.versioned.view.peers.get(id)) {
            let name = peer.hostnames.first().map_or("", String::as_str);
            tracing::warn!(
                "{name} was detached by another glusterd and is still a member of this pool: 'gluster \
                 peer detach {name}' takes it out"
            );
        }
        Ok(found)
    }

    async fn verdict(&self, changed: &Changed<VolumeName>) -> Result<Verdict> {
        let Changed { what: name, was, now } = changed;
        let view = &self.versioned.view;
        let state = |volume: &Arc<Volume>| volume_state(volume, view.op_version());
        let (files, there) = (self.files.volumes.get(name), view.volumes.get(name));
        let beside = |volume: &Arc<Volume>| self.beside.get(name).map(|it| it.digest(volume));
        let is_same =
            files.map(state) == there.map(state) && files.map(beside) == there.map(beside);
        let sides = Sides {
            was: *was,
            now: *now,
            there: if is_same { *now } else { there.map(state) },
            taken: self.taken(&self.versioned.pool.taken(name)).await?,
        };
        let is_deleted = |state: FileState| view.deleted.has(VolumeId(state.id), name.as_str());
        if now.is_some_and(|now| !is_deleted(now)) && self.is_version_no_proof(name, sides) {
            return Ok(Verdict::Undecided);
        }
        if self.is_divergence_in_doubt(name, sides) {
            return Ok(Verdict::Undecided);
        }
        let is_doubtful = |(files, there): (&Arc<Volume>, &Arc<Volume>)| {
            has_missed_limits(files, there)
                || self.beside.get(name).is_some_and(|it| it.may_revive_session(files, there))
                || (is_readdressed(files, there) && is_readdressed_in_use(self.files, view))
                || (files.id != there.id
                    && (self.has_lost_peers || self.backups.volumes.contains(name)))
        };
        Ok(match judge(sides, is_deleted) {
            // Somebody may have removed the folders by hand, or restored a backup.
            Verdict::Delete if self.files.volumes.is_empty() || self.backups.may_lack_volumes => {
                Verdict::Undecided
            }
            Verdict::Delete if self.has_lost_peers => Verdict::Undecided,
            Verdict::Take if files.zip(there).is_some_and(is_doubtful) => Verdict::Undecided,
            Verdict::Take if !self.lost_settings(name).is_empty() => Verdict::Undecided,
            Verdict::Keep | Verdict::Older
                if !is_same && files.zip(there).is_some_and(went_apart) =>
            {
                Verdict::Undecided
            }
            Verdict::Keep if self.is_session_disputed(name, sides) => Verdict::Undecided,
            Verdict::Older if self.backups.volumes.contains(name) => Verdict::Older,
            // Stock's daemon counts on from the version of a backup.
            Verdict::Older if files.zip(there).is_some_and(|(a, b)| may_be_in_use(a, b)) => {
                Verdict::Undecided
            }
            verdict => verdict,
        })
    }

    /// Whether the volume [`has_diverged`], and somebody has to decide. What the pool has changed since says nothing against the files,
    /// so then only a risk for data or clients counts.
    fn is_divergence_in_doubt(&self, name: &VolumeName, sides: Sides) -> bool {
        let view = &self.versioned.view;
        let both = self.files.volumes.get(name).zip(view.volumes.get(name));
        let Some(((files, there), (now, taken))) = both.zip(sides.now.zip(sides.taken)) else {
            return false;
        };
        // Limits and sessions change without a version.
        let of_info = now.digest ^ self.beside.get(name).map_or(0, |it| it.digest(files));
        let files = &without_added_peers(files, there, view, sides);
        let state = |volume: &Volume| volume_state(volume, view.op_version());
        if !has_diverged(sides)
            || files.id != there.id
            || of_info == taken.digest
            || state(files) == state(there)
            || self.backups.volumes.contains(name)
        {
            return false;
        }
        if there.version == taken.version || !risks(files, there).is_empty() {
            return true;
        }
        let lost = self.differences(name).replace('\n', " ");
        tracing::warn!(
            "the pool may have gone on from another state of the files' version: {lost}"
        );
        false
    }

    fn is_session_disputed(&self, name: &VolumeName, sides: Sides) -> bool {
        let view = &self.versioned.view;
        // Another node with the same changes has come first.
        let is_taken = sides.taken.map(|it| it.digest) == sides.now.map(|it| it.digest);
        let changed = self.beside.get(name).filter(|_| !is_taken).map(|it| it.sessions.clone());
        let both = self.files.volumes.get(name).zip(view.volumes.get(name));
        both.filter(|(files, there)| files.id == there.id).is_some_and(|(files, there)| {
            has_other_session(files, there, view.me, &changed.unwrap_or_default())
        })
    }

    /// A line for each replication session that only the files have, and whose settings they have lost.
    fn lost_settings(&self, name: &VolumeName) -> String {
        let Some((beside, files)) = self.beside.get(name).zip(self.files.volumes.get(name)) else {
            return String::new();
        };
        let there = self.versioned.view.volumes.get(name).map(|there| &**there);
        let line = |session: &ReplicationSession| {
            format!(
                "\n  geo-replication/{}/gsyncd.conf cannot be used: by the files the session gets the default settings, with which it \
                 deletes files at the other site. Put that file right by a backup or another node's, or choose the defaults by a line \
                 [vars] in it, and restart glusterd",
                session.secondary.folder(name)
            )
        };
        beside.without_settings(files, there).into_iter().map(line).collect()
    }

    /// Whether stock's daemon on this node had rejected a peer, or was rejected by one.
    fn was_apart(&self) -> bool {
        let view = &self.versioned.view;
        !self.rejected.is_empty() || view.global.rejected.contains(&view.me)
    }

    /// Stock's daemons that have rejected each other count versions without hearing of each other's changes, so the higher one need
    /// not be the later one. It decides nothing then that puts data or clients at risk.
    fn is_version_no_proof(&self, name: &VolumeName, sides: Sides) -> bool {
        let Some((files, now)) = self.files.volumes.get(name).zip(sides.now) else { return false };
        let view = &self.versioned.view;
        let is_risky = |it| !risks(&without_added_peers(files, it, view, sides), it).is_empty();
        self.was_apart()
            && sides.taken.is_none_or(|taken| taken.digest != now.digest)
            && view.volumes.get(name).map(|it| &**it).is_none_or(is_risky)
    }

    async fn volume(&self, changed: &Changed<VolumeName>, found: &mut Compared) -> Result<()> {
        let Changed { what: name, now, .. } = changed;
        let (files, there) = (self.files.volumes.get(name), self.versioned.view.volumes.get(name));
        let decided = match (self.verdict(changed).await?, self.decided) {
            (Verdict::Undecided, None) => {
                found.undecided.push(self.differences(name));
                return Ok(());
            }
            (Verdict::Undecided, Some(Side::Files)) if now.is_some() => Verdict::Take,
            (Verdict::Undecided, Some(Side::Files)) => Verdict::Delete,
            (Verdict::Undecided, Some(Side::Service)) => {
                found.edits.extend(now.iter().flat_map(|now| as_service(name, there, files, *now)));
                return Ok(());
            }
            (verdict, _) => verdict,
        };
        match (decided, files, now) {
            (Verdict::Take, Some(files), Some(now)) => {
                let text = "taken over as another glusterd has left it";
                tracing::info!(volume = name.as_str(), version = now.version, text);
                let mut volume = taken_volume(files, there.map(|there| &**there));
                if let (Some(beside), Some(there)) = (self.beside.get(name), there) {
                    beside.keep_sessions(&mut volume, there);
                }
                if changed.is_set_back() {
                    start_anew(&mut volume);
                }
                let renames = there.map(|there| renamed_hosts(there, files)).unwrap_or_default();
                // First: once the volume is taken over, nothing tells of the former names.
                found.edits.extend(renamed_snapshots(&self.versioned.view, name, &renames));
                found.edits.push(Edit::TakeVolume(Box::new(volume), *now));
            }
            (Verdict::Older, ..) => {
                let lost = self.differences(name).replace('\n', " ");
                tracing::warn!(
                    "files of an earlier version, as out of a backup, are written anew: {lost}"
                );
            }
            (Verdict::Delete, ..) => {
                tracing::info!(volume = name.as_str(), "it was deleted by another glusterd");
                found.edits.push(Edit::ForgetVolume(name.clone()));
            }
            _ => {}
        }
        Ok(())
    }

    fn differences(&self, name: &VolumeName) -> String {
        let view = &self.versioned.view;
        let (files, there) = (self.files.volumes.get(name), view.volumes.get(name));
        let mut beside = self.beside.get(name).cloned().unwrap_or_default();
        let of_stock = files.into_iter().flat_map(|files| sessions_of_stock(files, view.me));
        beside.sessions.extend(of_stock.map(|session| session.number));
        let info = |volume: Option<&Arc<Volume>>| match volume {
            Some(volume) => text::info(volume, view.op_version()) + &beside.text(volume),
            None => "(there is none)\n".to_owned(),
        };
        let risks = match (files, there) {
            (Some(files), Some(there)) => Some(risks(files, there)),
            (Some(files), None) => Some(risk_of_deletion(files, Side::Service)),
            (None, there) => there.map(|there| risk_of_deletion(there, Side::Files)),
        };
        let rejected = if self.was_apart() { REJECTED } else { "" };
        difference(&format!("volume {name}"), &info(files), &info(there))
            + rejected
            + &self.lost_settings(name)
            + &risks.unwrap_or_default()
    }

    /// The state of the files that was taken over last.
    ///
    /// # Errors
    /// The errors of a read. `Unavailable` if the view lacks that takeover: a verdict without edits has no guard that would find out.
    pub(super) async fn taken(&self, key: &Key) -> Result<Option<FileState>> {
        let (entry, _) = self.coordinator.get(key, ReadOpts::default()).await?;
        if entry.as_ref().map(|it| &it.version) != self.versioned.versions.get(key) {
            let why = "another node has just taken over its files";
            return Err(Error::none(ErrorKind::Unavailable).because(why));
        }
        Ok(entry.and_then(|entry| records::decode(&entry.value).ok()))
    }
}

const REJECTED: &str =
    "\n  stock's daemons had rejected each other: the versions do not say which side is right";

const DETACHED: &str = "this node's files name none of its peers any more: another glusterd has \
                        detached them. Volumes that they do not have stay in any case, and this node is a \
                        member of their pool until it is detached again\n  If all nodes were emptied to start over, neither answer \
                        is the right one: stop glusterd on each, and delete glusterd.info too";

const OF_OTHER_POOL: &str = "this node's files have lost peers and all volumes of their pool, and have others\n  If another glusterd has \
                             detached this node, neither answer is the right one: 'gluster peer detach' of it, on a node of its former \
                             pool, lets both go on apart";

/// Whether the files have changes that were made beyond a forced quorum, though their version is the lower one.
fn went_apart((files, there): (&Arc<Volume>, &Arc<Volume>)) -> bool {
    files.id == there.id && files.version < there.version && there.lacks(files.version)
}

/// What makes the service's state of a volume later than the `files`, so that no node takes them up again.
pub(super) fn as_service(
    name: &VolumeName,
    there: Option<&Arc<Volume>>,
    in_files: Option<&Arc<Volume>>,
    files: FileState,
) -> Vec<Edit> {
    // Also where the service has another volume of the name: nodes would go on with the one that they know.
    let is_unknown = there.is_none_or(|there| there.id.0 != files.id);
    let deleted = is_unknown.then(|| Edit::NoteDeleted(VolumeId(files.id), name.clone()));
    let Some(there) = there else { return Vec::from_iter(deleted) };
    let mut volume = Volume::clone(there);
    let removal = |volume: &Arc<Volume>| volume.open_removal().map(|task| task.id);
    // Its bricks may have got files again since: a commit would take these out of the volume.
    if there.lacks(files.version)
        && removal(there).is_some_and(|id| in_files.and_then(removal) != Some(id))
    {
        tracing::warn!(
            volume = name.as_str(),
            "a removal of bricks that has ended since is not taken up again"
        );
        volume.stop_removal();
    }
    volume.version = volume.version.max(files.version) + 1;
    volume.accept_version(files.version);
    volume.sessions.iter_mut().for_each(|session| session.may_be_incomplete = false);
    start_anew(&mut volume);
    deleted.into_iter().chain([Edit::TakeVolume(Box::new(volume), files)]).collect()
}

/// Nodes that run on with a later state than the service had take this one up: by that it was started since.
fn start_anew(volume: &mut Volume) {
    volume.start_epoch += u64::from(volume.status != Status::Created);
}
