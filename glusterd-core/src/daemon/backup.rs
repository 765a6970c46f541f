//! Volumes of a backup that is restored, beside the ones that run.
//!
//! Pure. Nodes keep a volume as they know it when the store has an earlier state of it (docs/decisions/0065), since
//! nobody may have wanted that. Here somebody does: the backup's volumes get versions that no node has seen. But nobody
//! wants bricks to end that clients use: a started volume stays started, one that has other bricks by now stays as it
//! is, and so does one that the backup does not have. Nor do the bricks' contents go back, so that all stays which tells of
//! them. A node that knows of later changes than the restoring one asks about them. See docs/decisions/0081.

use super::reconcile::taken_volume;
use super::restored_volume::{OptionDifference, RestoredVolumes, merged_options, started_like};
use crate::model::{
    Brick, BrickRef, Global, HostRename, NodeId, Peer, SnapshotName, UnownedBricks, Volume,
    VolumeName, VolumeSnapshot,
};
use crate::options::{is_bound_to_data, rename_master};
use crate::store::keys::{CONFIG, RecordKind};
use crate::store::records::{self, Record, decode_volume, encode_volume};
use crate::store::transfer::Records;
use crate::store::{Pool, View};
use coord_api::Key;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Bricks keep the host names that they have got since the backup: the former ones may lead nowhere by now, and clients
/// would lose those bricks. Returns the nodes that were renamed as a whole. To be done before versions are changed.
pub fn keep_names(records: &mut Records, files: &View) -> Vec<HostRename> {
    let mut renames = Vec::new();
    for known in files.volumes.values() {
        let key = records.pool.volume(&known.name).name().to_owned();
        let saved = records.values.get(&key).and_then(|value| decode_volume(value).ok());
        // The files may be older than the backup.
        let is_earlier = |saved: &Volume| saved.id == known.id && saved.version < known.version;
        let Some((mut saved, swept)) = saved.filter(|(saved, _)| is_earlier(saved)) else {
            continue;
        };
        for brick in &mut saved.bricks {
            let now = known.bricks.iter().find(|now| now.reference() == brick.reference());
            let Some(now) = now.filter(|now| now.host != brick.host) else { continue };
            let rename =
                HostRename { node: brick.node.0, from: brick.host.clone(), to: now.host.clone() };
            if is_in_use(files, brick) {
                brick.host = rename.to;
            } else if !renames.contains(&rename) {
                renames.push(rename);
            }
        }
        records.values.insert(key, encode_volume(&saved, swept).into());
    }
    renames.iter().for_each(|rename| rename_node(records, rename));
    renames
}

/// Whether the brick's node still has the brick's host name. Then the brick alone has moved, as to another network.
fn is_in_use(files: &View, former: &Brick) -> bool {
    let mut bricks = files.volumes.values().flat_map(|volume| &volume.bricks);
    let is_former = |host: &String| host.eq_ignore_ascii_case(&former.host);
    bricks.any(|brick| brick.node == former.node && is_former(&brick.host))
        || files.peers.get(&former.node).is_some_and(|peer| peer.hostnames.iter().any(is_former))
}

fn rename_node(saved: &mut Records, rename: &HostRename) {
    let pool = saved.pool;
    for (name, value) in &mut saved.values {
        let Ok(key) = Key::new(&CONFIG, name) else { continue };
        let renamed = match pool.holds(&key) {
            RecordKind::Peer => {
                let peer = records::decode::<Peer>(value).ok().filter(|it| it.id.0 == rename.node);
                peer.map(|peer| {
                    records::encode(&Peer { hostnames: rename.names(&peer.hostnames), ..peer })
                })
            }
            RecordKind::Global => {
                let global = records::decode::<Global>(value).ok();
                global.and_then(|it| rename_master(&it, rename)).map(|it| records::encode(&it))
            }
            RecordKind::Volume => decode_volume(value).ok().and_then(|(mut volume, swept)| {
                rename.apply(&mut volume).then(|| encode_volume(&volume, swept))
            }),
            RecordKind::Snapshot => {
                records::decode(value).ok().and_then(|mut it: VolumeSnapshot| {
                    rename.apply(Arc::make_mut(&mut it.volume)).then(|| records::encode(&it))
                })
            }
            _ => None,
        };
        if let Some(renamed) = renamed {
            *value = renamed.into();
        }
    }
}

/// `known`: the volumes as this node last acted on them.
pub fn count_as_newer(
    records: &mut Records,
    known: &BTreeMap<VolumeName, Arc<Volume>>,
) -> RestoredVolumes {
    let mut done = RestoredVolumes::default();
    for (saved, swept) in volumes(records) {
        let name = saved.name.clone();
        let mut volume = match known.get(&name).filter(|known| known.id == saved.id) {
            Some(known) if known.version >= saved.version && !has_same_bricks(&saved, known) => {
                keep(records, known, Some(&saved));
                done.kept.insert(name);
                continue;
            }
            Some(known) if known.version >= saved.version => done.merge(&saved, known),
            // The node's files are older than the backup.
            Some(known) => started_like(saved, known),
            None if saved.open_removal().is_some() => saved,
            None => continue,
        };
        volume.note_forced_quorum();
        put_volume(records, &volume, swept);
    }
    done
}

/// Stops the open removals of bricks, and returns their volumes. The records may have missed that one was stopped: its bricks
/// have got files again then, which a commit would take out of the volume.
pub fn stop_removals(records: &mut Records) -> Vec<VolumeName> {
    let mut open = volumes(records);
    open.retain(|(volume, _)| volume.open_removal().is_some());
    for (volume, swept) in &mut open {
        volume.stop_removal();
        put_volume(records, volume, *swept);
    }
    open.into_iter().map(|(volume, _)| volume.name).collect()
}

/// Stops the replication of the `revived` volumes, which were deleted since the backup: the other site may be in use by now.
pub fn stop_replication(records: &mut Records, revived: &[VolumeName], done: &mut RestoredVolumes) {
    for (mut volume, swept) in volumes(records) {
        if revived.contains(&volume.name) && volume.is_replicating() {
            done.stop_sessions(&mut volume, |_| true);
            put_volume(records, &volume, swept);
        }
    }
}

/// What to tell of a volume that [`stop_removals`] has returned.
pub fn told_removal(name: &VolumeName) -> String {
    format!(
        "volume {name}: a removal of bricks was open, and is stopped, since they may have got files again; 'gluster volume \
         remove-brick {name} BRICK start' begins it anew\n"
    )
}

/// The pool's options of the backup count as newer than `known`. Returns those that differ.
pub fn count_pool_options_as_newer(records: &mut Records, known: &Global) -> Vec<OptionDifference> {
    let Some(saved) = global(records).filter(|saved| saved.version < known.version) else {
        return Vec::new();
    };
    let (options, found) = merged_options("all", &known.options, &saved.options, is_bound_to_data);
    let newer = Global { version: known.version.saturating_add(1), options, ..saved };
    records.values.insert(records.pool.global().name().to_owned(), records::encode(&newer).into());
    found
}

/// Takes the snapshots out whose bricks have become a volume's since, by `snapshot restore`. Returns the others that `files` lack.
pub fn drop_restored_snapshots(records: &mut Records, files: &View) -> Vec<SnapshotName> {
    let bricks = files.volumes.values().flat_map(|volume| &volume.bricks);
    let in_use: BTreeSet<BrickRef> = bricks.map(Brick::reference).collect();
    drop_snapshots_on(records, &in_use);
    let saved = decoded::<VolumeSnapshot>(records, RecordKind::Snapshot).map(|it| it.name);
    saved.filter(|name| !files.snapshots.contains_key(name)).collect()
}

/// Bricks that volumes have left since the backup stay on record, unless a volume of the backup has them. Takes out the snapshots
/// whose bricks they were, and returns those: deleting one would delete what was written after its restore. `replaced`: the
/// records that the backup takes the place of.
pub fn keep_unused_bricks(records: &mut Records, replaced: &Records) -> Vec<SnapshotName> {
    let bricks = volumes(records).into_iter().flat_map(|(volume, _)| volume.bricks);
    let in_use: BTreeSet<BrickRef> = bricks.map(|brick| brick.reference()).collect();
    let mut unused = BTreeSet::new();
    for mut left in decoded::<UnownedBricks>(replaced, RecordKind::Unowned) {
        left.bricks.retain(|brick| !in_use.contains(&brick.reference()));
        if left.left_by.is_some() && !left.bricks.is_empty() {
            unused.extend(left.bricks.iter().map(Brick::reference));
            let key = records.pool.unowned(&left).name().to_owned();
            records.values.insert(key, records::encode(&left).into());
        }
    }
    drop_snapshots_on(records, &unused)
}

/// Returns the names of those that it has taken out.
fn drop_snapshots_on(records: &mut Records, bricks: &BTreeSet<BrickRef>) -> Vec<SnapshotName> {
    let has_one = |saved: &VolumeSnapshot| {
        saved.volume.bricks.iter().any(|brick| bricks.contains(&brick.reference()))
    };
    let saved = decoded(records, RecordKind::Snapshot).filter(has_one);
    let names = Vec::from_iter(saved.map(|saved| saved.name));
    for name in &names {
        records.values.remove(records.pool.snapshot(name).name());
    }
    names
}

/// The records of one kind that can be read.
fn decoded<T: Record>(records: &Records, kind: RecordKind) -> impl Iterator<Item = T> {
    let is_meant =
        move |name: &str| Key::new(&CONFIG, name).is_ok_and(|key| records.pool.holds(&key) == kind);
    let values = records.values.iter().filter(move |(name, _)| is_meant(name));
    values.filter_map(|(_, value)| records::decode(value).ok())
}

/// Nodes that are still beyond a quorum which was forced since the backup have to ask when they return. `replaced`: the
/// records that the backup takes the place of.
pub fn keep_forced_quorums(records: &mut Records, replaced: &Records) {
    for (former, _) in volumes(replaced) {
        let key = records.pool.volume(&former.name).name().to_owned();
        let saved = records.values.get(&key).and_then(|value| decode_volume(value).ok());
        let Some((mut volume, swept)) = saved.filter(|(saved, _)| saved.id == former.id) else {
            continue;
        };
        let is_missing = |at: &&u32| **at < volume.version && !volume.forced_at.contains(at);
        let missing: Vec<u32> = former.forced_at.iter().filter(is_missing).copied().collect();
        if !missing.is_empty() {
            volume.forced_at.extend(missing);
            put_volume(records, &volume, swept);
        }
    }
}

fn put_volume(records: &mut Records, volume: &Volume, swept: u64) {
    let key = records.pool.volume(&volume.name).name().to_owned();
    records.values.insert(key, encode_volume(volume, swept).into());
}

/// With the sweeps that they hold. A record of a newer glusterd cannot be read, and is left out.
pub fn volumes(records: &Records) -> Vec<(Volume, u64)> {
    let volumes = records.values.iter().filter(|(name, _)| is_volume(records.pool, name));
    volumes.filter_map(|(_, value)| decode_volume(value).ok()).collect()
}

/// What to mind when the daemons are started again; empty without such volumes.
pub fn told_server_quorum(records: &Records) -> String {
    let needs_quorum = |(it, _): &(Volume, u64)| it.is_started() && it.wants_server_quorum();
    let names =
        volumes(records).into_iter().filter(needs_quorum).map(|(it, _)| it.name.to_string());
    let names = Vec::from_iter(names).join(", ");
    match names.is_empty() || records.nodes().len() <= 1 {
        true => String::new(),
        false => format!(
            "Server quorum is on for {names}: a node ends those bricks if too few others have started within 30 seconds after it\n"
        ),
    }
}

/// Whether a volume or a snapshot of the records has a brick on the node.
pub fn has_bricks_on(records: &Records, node: NodeId) -> bool {
    let has_one = |volume: &Volume| volume.local_bricks(node).next().is_some();
    volumes(records).iter().any(|(volume, _)| has_one(volume))
        || decoded::<VolumeSnapshot>(records, RecordKind::Snapshot).any(|it| has_one(&it.volume))
}

fn global(records: &Records) -> Option<Global> {
    records::decode(records.values.get(records.pool.global().name())?).ok()
}

/// Of the volumes that can be read.
pub fn volume_names(records: &Records) -> impl Iterator<Item = VolumeName> {
    volumes(records).into_iter().map(|(volume, _)| volume.name)
}

fn is_volume(pool: Pool, name: &str) -> bool {
    Key::new(&CONFIG, name).is_ok_and(|key| matches!(pool.holds(&key), RecordKind::Volume))
}

/// The records are those of a store that was forced to go on. Records of a newer glusterd stay as they are.
pub fn note_forced_quorum(records: &mut Records) {
    let pool = records.pool;
    for (name, value) in &mut records.values {
        if is_volume(pool, name)
            && let Ok((mut volume, swept)) = decode_volume(value)
        {
            volume.note_forced_quorum();
            *value = encode_volume(&volume, swept).into();
        }
    }
}

/// Volumes of the same pool that the backup does not have, or has another one in the place of. Returns their names.
pub fn keep_others<'a>(
    records: &mut Records,
    known: impl Iterator<Item = &'a Arc<Volume>>,
) -> BTreeSet<VolumeName> {
    let mut kept = BTreeSet::new();
    for known in known {
        let key = records.pool.volume(&known.name);
        let saved = records.values.get(key.name()).map(|value| decode_volume(value));
        let is_other = match saved {
            None => true,
            Some(Ok((saved, _))) => saved.id != known.id,
            Some(Err(_)) => false,
        };
        if is_other {
            keep(records, known, None);
            kept.insert(known.name.clone());
        }
    }
    kept
}

/// The snapshots of the same pool stay as they are: their data is there. Returns those that were made since the backup.
pub fn keep_snapshots<'a>(
    records: &mut Records,
    known: impl Iterator<Item = &'a Arc<VolumeSnapshot>>,
) -> BTreeSet<SnapshotName> {
    let mut kept = BTreeSet::new();
    for known in known {
        let key = records.pool.snapshot(&known.name).name().to_owned();
        // One that the backup has may have been activated since, or be another one of its name.
        if records.values.insert(key, records::encode(&**known).into()).is_none() {
            kept.insert(known.name.clone());
        }
    }
    kept
}

fn keep(records: &mut Records, known: &Volume, saved: Option<&Volume>) {
    let mut volume = Volume { version: known.version, ..taken_volume(known, saved) };
    volume.note_forced_quorum();
    put_volume(records, &volume, global(records).map_or(0, |global| global.swept));
}

/// The same ones in the same order: others have other data.
fn has_same_bricks(saved: &Volume, known: &Volume) -> bool {
    saved.bricks.iter().map(Brick::reference).eq(known.bricks.iter().map(Brick::reference))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{DefragStatus, Status, Task, TaskKind, VolumeId};
    use crate::store::Pool;
    use crate::supervise::sample;
    use uuid::Uuid;

    const POOL: Pool = Pool(Uuid::from_u128(1));

    fn key(name: &str) -> String {
        POOL.volume(&VolumeName::parse(name).unwrap()).name().to_owned()
    }

    fn backup(saved: &[&Volume]) -> Records {
        let value = |volume: &&Volume| (key(volume.name.as_str()), encode_volume(volume, 7).into());
        let mut records = Records { pool: POOL, values: saved.iter().map(value).collect() };
        records.values.insert("x".into(), "y".into());
        records
    }

    /// What becomes of the only volume of a backup, and whether it is named.
    fn check(saved: &Volume, known: Volume, want: (Status, &[&str], bool)) {
        let mut records = backup(&[saved]);
        let version = known.version.max(saved.version);
        let kept = count_as_newer(&mut records, &sample::view(vec![known]).volumes).kept;
        let (restored, _) = decode_volume(&records.values[&key("v")]).unwrap();
        assert!(restored.version > version, "{restored:?}");
        assert_eq!(restored.start_epoch > 0, restored.status != Status::Created);
        let paths: Vec<&str> = restored.bricks.iter().map(|brick| brick.path.as_str()).collect();
        assert_eq!((restored.status, &paths[..], !kept.is_empty()), want);
        assert_eq!(records.values["x"], "y");
    }

    #[test]
    fn a_node_keeps_the_name_that_it_has_got_since() {
        let check = |version: u32, want: &str| {
            let saved = Volume { version: 3, ..sample::volume("v", &["/b"]) };
            let mut known = Volume { version, ..saved.clone() };
            known.bricks[0].host = "new".into();
            let (id, state) = (sample::ME, crate::model::PeerState::Befriended);
            let peer = records::encode(&Peer { id, hostnames: vec!["h".into()], state });
            let mut records = backup(&[&saved]);
            records.values.insert(POOL.peer(id).name().to_owned(), peer.into());
            let told = keep_names(&mut records, &sample::view(vec![known]));
            assert_eq!(Vec::from_iter(&records.nodes()[&id]), [want]);
            assert_eq!(told.len(), usize::from(want == "new"));
        };
        check(4, "new");
        check(2, "h");
    }

    #[test]
    fn a_brick_that_has_moved_to_another_network_renames_no_other() {
        let saved = Volume { version: 3, ..sample::volume("v", &["/a", "/b"]) };
        let mut known = Volume { version: 4, ..saved.clone() };
        known.bricks[0].host = "storage".into();
        let mut records = backup(&[&saved]);
        assert_eq!(keep_names(&mut records, &sample::view(vec![known.clone()])), []);
        assert_eq!(decode_volume(&records.values[&key("v")]).unwrap().0.bricks, known.bricks);
    }

    #[test]
    fn a_restored_volume_ends_no_brick() {
        let saved = Volume { version: 3, ..sample::volume("v", &["/b"]) };
        let created = Volume { status: Status::Created, start_epoch: 0, ..saved.clone() };
        // As files are read: what only the service knows is missing.
        let known = Volume { version: 9, start_epoch: 0, ..saved.clone() };
        let stopped = Volume { status: Status::Stopped, ..known.clone() };
        check(&saved, known.clone(), (Status::Started, &["/b"], false));
        check(&saved, stopped, (Status::Started, &["/b"], false));
        check(&created, known.clone(), (Status::Started, &["/b"], false));
        check(
            &created,
            Volume { version: 1, ..created.clone() },
            (Status::Created, &["/b"], false),
        );
        let grown = Volume { bricks: sample::volume("v", &["/b", "/c"]).bricks, ..known };
        check(&saved, grown, (Status::Started, &["/b", "/c"], true));
    }

    fn restored(saved: &Volume, known: &[&Volume]) -> (Volume, Vec<VolumeName>) {
        let mut records = backup(&[saved]);
        count_as_newer(
            &mut records,
            &sample::view(known.iter().copied().cloned().collect()).volumes,
        );
        let stopped = stop_removals(&mut records);
        (volumes(&records).remove(0).0, stopped)
    }

    #[test]
    fn a_volume_that_comes_back_replicates_to_no_site() {
        let mut saved = sample::volume("v", &["/a"]);
        saved.sessions.push(sample::session("far::sv"));
        saved.sessions[0].state = crate::model::ReplicationState::Started;
        let (mut records, mut done) = (backup(&[&saved]), RestoredVolumes::default());
        stop_replication(&mut records, &[], &mut done);
        assert!(volumes(&records)[0].0.is_replicating());
        stop_replication(&mut records, &[saved.name], &mut done);
        assert!(!volumes(&records)[0].0.is_replicating() && done.stopped_sessions.len() == 1);
    }

    #[test]
    fn no_removal_of_bricks_comes_back() {
        let mut saved = Volume { version: 3, ..sample::volume("v", &["/a", "/b"]) };
        let plain = saved.clone();
        saved.bricks[1].decommissioned = true;
        saved.task = Some(Task {
            id: Uuid::from_u128(5),
            kind: TaskKind::RemoveBrick,
            command: 5,
            commit_hash: 0,
            status: DefragStatus::Complete,
            bricks: vec![saved.bricks[1].spec().to_string()],
            over: false,
        });
        let check = |known: &[&Volume], is_told: bool| {
            let (volume, stopped) = restored(&saved, known);
            assert!(volume.open_removal().is_none() && !volume.bricks[1].decommissioned);
            assert!(volume.version > 4 && stopped.len() == usize::from(is_told));
        };
        check(&[&saved], true);
        check(&[&Volume { version: 4, ..plain.clone() }], false);
        check(&[&Volume { version: 2, ..plain }], true);
        check(&[], true);
    }

    #[test]
    fn a_snapshot_whose_bricks_are_a_volumes_does_not_come_back() {
        let mut saved = sample::snapshot("s", "v");
        Arc::make_mut(&mut saved.volume).bricks = vec![sample::brick(sample::ME, "/snaps/b")];
        let saved = Arc::new(saved);
        let check = |volume: Volume, is_back: bool| {
            let mut records = backup(&[]);
            keep_snapshots(&mut records, [&saved].into_iter());
            let told = drop_restored_snapshots(&mut records, &sample::view(vec![volume]));
            let is_there = records.values.contains_key(POOL.snapshot(&saved.name).name());
            assert_eq!((is_there, told.len()), (is_back, usize::from(is_back)));
        };
        let volume = sample::volume("v", &["/other"]);
        check(Volume { bricks: saved.volume.bricks.clone(), ..volume.clone() }, false);
        check(volume, true);
    }

    #[test]
    fn files_that_are_older_than_the_backup_take_no_brick_away() {
        let saved = Volume { version: 3, ..sample::volume("v", &["/a", "/b"]) };
        let known = Volume { version: 2, ..sample::volume("v", &["/a"]) };
        assert_eq!(restored(&saved, &[&known]).0.bricks, saved.bricks);
    }

    #[test]
    fn nodes_that_know_more_than_the_restoring_one_ask() {
        let saved = Volume { version: 3, ..sample::volume("v", &["/a"]) };
        let mut forced = Volume { version: 5, ..saved.clone() };
        forced.note_forced_quorum();
        let mut records = backup(&[&saved]);
        let known = Volume { forced_at: Vec::new(), ..forced.clone() };
        count_as_newer(&mut records, &sample::view(vec![known]).volumes);
        keep_forced_quorums(&mut records, &backup(&[&forced]));
        let asks = |version| volumes(&records)[0].0.lacks(version);
        let now = forced.version;
        assert_eq!([3, 5, 6, now, now + 1].map(asks), [false, false, true, false, true]);
    }

    #[test]
    fn volumes_that_the_backup_does_not_know_stay() {
        let (v, w) = (sample::volume("v", &["/b"]), sample::volume("w", &["/w"]));
        let another = Volume { id: VolumeId(Uuid::from_u128(99)), ..sample::volume("v", &["/n"]) };
        let known = [Arc::new(another), Arc::new(w)];
        let mut records = backup(&[&v]);
        let by_name = known.iter().map(|it| (it.name.clone(), it.clone())).collect();
        assert!(count_as_newer(&mut records, &by_name).kept.is_empty());
        assert_eq!(records, backup(&[&v]));
        let names = keep_others(&mut records, known.iter());
        assert!(names.iter().map(VolumeName::as_str).eq(["v", "w"]));
        let (restored, _) = decode_volume(&records.values[&key("v")]).unwrap();
        assert_eq!(restored.id, known[0].id);
        assert!(records.values.contains_key(&key("w")));
        let same = keep_others(&mut backup(&[&v]), [&Arc::new(v.clone())].into_iter());
        assert!(same.is_empty());
    }
    #[test]
    fn snapshots_that_the_backup_does_not_know_stay() {
        let known = ["s", "t"].map(|name| Arc::new(sample::snapshot(name, "v")));
        let mut records = backup(&[]);
        let names = keep_snapshots(&mut records, known[..1].iter());
        assert!(names.iter().map(SnapshotName::as_str).eq(["s"]));
        let names = keep_snapshots(&mut records, known.iter());
        assert!(names.iter().map(SnapshotName::as_str).eq(["t"]));
        let key = POOL.snapshot(&known[1].name).name().to_owned();
        assert_eq!(records::decode::<VolumeSnapshot>(&records.values[&key]).unwrap(), *known[1]);
    }
}
