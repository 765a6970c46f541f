//! Keeps the note of what is in the tree, and removes the folders that no volume has any more.

use super::backups::peer_digest;
use super::disk;
use super::load::load_volume;
use super::note::{NOTE, Note, names_digest};
use super::tree::{Mirror, Report};
use crate::model::{NodeId, Peer, Volume, VolumeId, VolumeName};
use crate::store::View;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;

const TRASH: &str = "trash";
/// Stock's daemon removes the whole trash with each deletion, and may make it again: for a snapshot with a replication session, or a
/// restore that fails (glusterd-store.c:1762-1830, glusterd-snapshot.c:640, v10.3). This file tells of that.
const TRASH_MARK: &str = "trash/.not-emptied";

impl Mirror {
    /// Without the note, all folders count as this daemon's: it is there as soon as one of them is. One that has an `info` and cannot be
    /// read does not: it may have been left out at the takeover, and would be deleted.
    pub(super) fn read_note(&self) -> Note {
        if self.is_note_lost() {
            let names = self.volume_folders().into_iter();
            return Note::without_states(names.filter(|name| !self.is_unreadable(name)).collect());
        }
        Note::parse(&String::from_utf8_lossy(&fs::read(self.work.join(NOTE)).unwrap_or_default()))
    }

    /// A power cut leaves this daemon's own `info` empty.
    fn is_unreadable(&self, name: &VolumeName) -> bool {
        let folder = self.folder(name);
        let has_info = fs::metadata(folder.join("info")).is_ok_and(|info| info.len() > 0);
        has_info && load_volume(&folder, name).is_err()
    }

    /// The note is flushed behind the answer to a command: a power cut before that can leave it empty, or with zeros. One that cannot be read is
    /// lost too.
    pub(super) fn is_note_lost(&self) -> bool {
        match fs::read(self.work.join(NOTE)) {
            Ok(text) => text.is_empty() || text.contains(&0),
            Err(error) => error.kind() != io::ErrorKind::NotFound,
        }
    }

    pub(super) fn has_note(&self) -> bool {
        self.work.join(NOTE).exists()
    }

    pub(super) fn write_note(&self, note: &Note, report: &mut Report) {
        self.put(&self.work.join(NOTE), &note.text(), report);
    }

    /// Notes which volumes go on as they were known, against the service's word.
    pub fn note_kept(&self, names: BTreeSet<VolumeName>) {
        let mut noted = self.note.lock();
        let note = noted.get_or_insert_with(|| self.read_note());
        if note.kept != names {
            note.kept = names;
            // What cannot be written is told with the next view.
            self.write_note(note, &mut Report::default());
        }
    }

    /// Every daemon deletes a volume by moving its folder there first, and stock's then removes the folder
    /// `trash` itself: 0.
    pub(super) fn trash_time(&self) -> u64 {
        let changed = |meta: fs::Metadata| {
            let nanoseconds = meta.mtime().checked_mul(1_000_000_000)? + meta.mtime_nsec();
            u64::try_from(nanoseconds).ok()
        };
        fs::metadata(self.work.join(TRASH)).ok().and_then(changed).unwrap_or(0)
    }

    /// Whether the trash has lost its mark by stock's daemon. A backup of a former build has none either. `view`: as the files say.
    pub(super) fn is_trash_made_by_stock(&self, view: &View) -> bool {
        let is_left = |name: &String| name.ends_with(".deleted");
        !self.has_trash_mark()
            && (disk::names(&self.work.join(TRASH)).iter().any(is_left)
                || view.volumes.values().any(|volume| self.was_served_by_stock(volume)))
    }

    fn has_trash_mark(&self) -> bool {
        // In doubt nothing was deleted.
        self.work.join(TRASH_MARK).try_exists().unwrap_or(true)
    }

    /// Notes the volumes' names, and discards what none of them has any more. Written before a folder
    /// is made and after one has gone: a crash between forgets none.
    pub(super) fn keep_names(
        &self,
        note: &mut Note,
        own: &BTreeSet<VolumeName>,
        view: &View,
        report: &mut Report,
    ) {
        let names: BTreeSet<VolumeName> = view.volumes.keys().cloned().collect();
        let own = &(own | &self.given_up(own, view));
        note.own = &names | own;
        self.write_note(note, report);
        let gone = own.difference(&names).cloned();
        let left: BTreeSet<VolumeName> = gone.filter(|name| !self.discard(name, report)).collect();
        note.own_only(&names | &left);
        let trash = self.work.join(TRASH);
        report.note(&trash, disk::make(&trash));
        note.has_trash_mark =
            self.has_trash_mark() || fs::write(self.work.join(TRASH_MARK), "").is_ok();
        note.trash = self.trash_time();
        self.write_note(note, report);
    }

    /// Folders of others whose volumes the pool has decided against. The next start would ask about them again, and
    /// start their bricks meanwhile.
    fn given_up(&self, own: &BTreeSet<VolumeName>, view: &View) -> BTreeSet<VolumeName> {
        let is_given_up = |name: &VolumeName| {
            !own.contains(name)
                && self
                    .volume_id(name)
                    .is_some_and(|id| view.deleted.has(VolumeId(id), name.as_str()))
        };
        self.volume_folders().into_iter().filter(is_given_up).collect()
    }

    pub(super) fn id_in_folder(&self, name: &VolumeName) -> Option<String> {
        let info = disk::read(&self.folder(name).join("info")).ok()?;
        info.lines().find_map(|line| line.strip_prefix("volume-id=")).map(str::to_owned)
    }

    /// Notes what is about to be written.
    pub(super) fn expect<'a>(
        &self,
        note: &mut Note,
        written: Option<&View>,
        view: &View,
        volumes: impl Iterator<Item = &'a Volume>,
        report: &mut Report,
    ) {
        let mut is_new = written.is_none_or(|old| old.global != view.global);
        let mut digests = Vec::from_iter(is_new.then(|| note.expect_options(&view.global)));
        digests.extend(volumes.map(|volume| note.expect_volume(volume, view.op_version())));
        is_new = !digests.is_empty();
        let stays = |peer: &NodeId| *peer != view.me && view.peers.contains_key(peer);
        is_new |= !note.peers.iter().all(stays);
        note.peers.retain(stays);
        if is_new {
            self.write_note(note, report);
            self.add_written_states(&digests, written.is_none());
        }
    }

    /// The files of all peers are there.
    pub(super) fn note_peers(
        &self,
        note: &mut Note,
        view: &View,
        is_start: bool,
        report: &mut Report,
    ) {
        let is_new =
            |peer: &&Peer| is_start || note.names.get(&peer.id) != Some(&names_digest(peer));
        let digests: Vec<u64> = view.others().filter(is_new).map(peer_digest).collect();
        self.add_written_states(&digests, is_start);
        let peers = view.others().map(|peer| peer.id).collect();
        let names = view.others().map(|peer| (peer.id, names_digest(peer))).collect();
        let without_vote = &view.global.without_vote;
        if note.peers != peers || note.names != names || note.without_vote != *without_vote {
            (note.peers, note.names, note.without_vote) = (peers, names, without_vote.clone());
            self.write_note(note, report);
        }
    }

    /// Removes the folders of deleted volumes and snapshots. It runs behind the answer to a command.
    pub(super) fn empty_trash(&self) -> io::Result<()> {
        // Whoever moves a folder there holds this lock.
        let _nothing_is_moved = self.note.lock();
        disk::clear(&self.work.join(TRASH))
    }

    /// Moves the volume's folder to the trash. Whether there is no such folder any more.
    fn discard(&self, name: &VolumeName, report: &mut Report) -> bool {
        let dir = self.folder(name);
        let id = self.id_in_folder(name);
        let trash = self.work.join(TRASH);
        let target = trash.join(format!("{}.deleted", id.as_deref().unwrap_or(name.as_str())));
        let gone = report.note(&dir, disk::move_to_trash(&dir, &target)).is_some();
        if gone {
            // The note forgets the volume next, and may lie on another file system.
            self.flush_later(&self.work.join("vols"), Ok(true), report);
            report.volumes.insert(name.clone());
        }
        gone
    }
}
