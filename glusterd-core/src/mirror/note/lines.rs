//! The note as text.
//!
//! | line | says |
//! |---|---|
//! | `volume=NAME` | the folder is ours; others' folders are never touched |
//! | `written=NAME ID VERSION DIGEST BEFORE` | its `info` |
//! | `kept=NAME` | the service had an earlier state of the volume, or none: versions that are counted on from there say nothing |
//! | `quota=NAME DIGEST BEFORE` | its list of directories with limits |
//! | `task=NAME ID` | its last rebalance or removal of bricks |
//! | `copy=NAME ID` | somebody's copy of the folder of a volume that was deleted since |
//! | `options=VERSION DIGEST BEFORE` | the pool's options |
//! | `snapshot=NAME` | likewise, of a snapshot |
//! | `snapshot-id=NAME ID` | which snapshot has the name |
//! | `peer=UUID` | |
//! | `names=UUID DIGEST` | the names in a peer's file |
//! | `without-vote=UUID` | server quorum does not wait for this peer |
//! | `trash=TIME` | of the folder by which every daemon deletes volumes; stock's then removes it |
//! | `trash-mark=1` | that folder has a file by which it is told from one that stock's daemon has made anew |

use super::{Note, Written};
use crate::model::{FileState, NodeId, SnapshotName, VolumeName};
use std::fmt::Write;
use uuid::Uuid;

impl Note {
    pub fn text(&self) -> String {
        let mut out = String::new();
        for name in &self.own {
            let _ = writeln!(out, "volume={name}");
        }
        for name in &self.snapshots {
            let _ = writeln!(out, "snapshot={name}");
        }
        for (name, id) in &self.snapshot_ids {
            let _ = writeln!(out, "snapshot-id={name} {id}");
        }
        for (name, (last, before)) in &self.quotas {
            let _ = writeln!(out, "quota={name} {last:016x} {before:016x}");
        }
        for (name, Written { state, before }) in &self.volumes {
            let FileState { id, version, digest } = state;
            let _ = writeln!(out, "written={name} {id} {version} {digest:016x} {before:016x}");
        }
        for (name, id) in &self.tasks {
            let _ = writeln!(out, "task={name} {id}");
        }
        for (name, id) in &self.copies {
            let _ = writeln!(out, "copy={name} {id}");
        }
        for name in &self.kept {
            let _ = writeln!(out, "kept={name}");
        }
        if let Some(Written { state, before }) = &self.options {
            let _ = writeln!(out, "options={} {:016x} {before:016x}", state.version, state.digest);
        }
        for peer in &self.peers {
            let _ = writeln!(out, "peer={peer}");
        }
        for (peer, digest) in &self.names {
            let _ = writeln!(out, "names={peer} {digest:016x}");
        }
        for peer in &self.without_vote {
            let _ = writeln!(out, "without-vote={peer}");
        }
        if self.trash != 0 {
            let _ = writeln!(out, "trash={}", self.trash);
        }
        if self.has_trash_mark {
            out.push_str("trash-mark=1\n");
        }
        out
    }

    /// Lines that cannot be read say nothing.
    pub fn parse(text: &str) -> Note {
        let mut note = Note::default();
        for (key, value) in text.lines().filter_map(|line| line.split_once('=')) {
            match key {
                "volume" => note.own.extend(VolumeName::parse(value)),
                "snapshot" => note.snapshots.extend(SnapshotName::parse(value)),
                "snapshot-id" => note.snapshot_ids.extend(with_id(value, SnapshotName::parse)),
                "task" => note.tasks.extend(with_id(value, VolumeName::parse)),
                "copy" => note.copies.extend(with_id(value, VolumeName::parse)),
                "quota" => note.quotas.extend(quota(value)),
                "kept" => note.kept.extend(VolumeName::parse(value)),
                "written" => note.volumes.extend(volume(value)),
                "options" => note.options = written(Uuid::nil(), value),
                "peer" => note.peers.extend(NodeId::parse(value)),
                "names" => note.names.extend(names(value)),
                "without-vote" => note.without_vote.extend(NodeId::parse(value)),
                "trash-mark" => note.has_trash_mark = true,
                "trash" => note.trash = value.parse().unwrap_or(0),
                _ => {}
            }
        }
        note
    }
}

fn volume(text: &str) -> Option<(VolumeName, Written)> {
    let (name, rest) = text.split_once(' ')?;
    let (id, rest) = rest.split_once(' ')?;
    Some((VolumeName::parse(name)?, written(Uuid::try_parse(id).ok()?, rest)?))
}

fn with_id<T>(text: &str, parse: fn(&str) -> Option<T>) -> Option<(T, Uuid)> {
    let (name, id) = text.split_once(' ')?;
    Some((parse(name)?, Uuid::try_parse(id).ok()?))
}

fn names(text: &str) -> Option<(NodeId, u64)> {
    let (peer, digest) = text.split_once(' ')?;
    Some((NodeId::parse(peer)?, u64::from_str_radix(digest, 16).ok()?))
}

fn quota(text: &str) -> Option<(VolumeName, (u64, u64))> {
    let (name, digests) = text.split_once(' ')?;
    let (last, before) = digests.split_once(' ')?;
    let digest = |text| u64::from_str_radix(text, 16).ok();
    Some((VolumeName::parse(name)?, (digest(last)?, digest(before)?)))
}

fn written(id: Uuid, text: &str) -> Option<Written> {
    let mut words = text.split(' ');
    let version = words.next()?.parse().ok()?;
    let mut digest = || u64::from_str_radix(words.next()?, 16).ok();
    Some(Written { state: FileState { id, version, digest: digest()? }, before: digest()? })
}
