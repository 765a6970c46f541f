//! Brick snapshots that a change takes from volumes and gives to none.
//!
//! Pure. Whoever changes a volume need not think of them: every change that leaves some behind says so in a
//! record of its own, and each node removes its own, also when it was away. Nothing is orphaned.
//!
//! The bricks of a deleted volume, and those that a volume is relieved of, may have files that are nowhere else: these stay, as on
//! any other disk.

use super::edit::Edit;
use super::view::View;
use crate::model::{Brick, BrickRef, UnownedBricks, Volume, VolumeName};
use std::collections::BTreeSet;
use uuid::Uuid;
use xxhash_rust::xxh64::xxh64;

/// `None`: `edits` leave none behind.
pub fn abandoned(view: &View, edits: &[Edit]) -> Option<UnownedBricks> {
    let (mut before, mut after): (Vec<&Volume>, Vec<&Volume>) = Default::default();
    for edit in edits {
        match edit {
            Edit::PutVolume(volume) => {
                before.extend(view.volumes.get(&volume.name).map(|volume| &**volume));
                after.push(volume);
            }
            Edit::TakeVolume(volume, _) => after.push(volume),
            Edit::DeleteVolume(name) => before.extend(view.volumes.get(name).map(|v| &**v)),
            Edit::PutSnapshot(snapshot) | Edit::TakeSnapshot(snapshot) => {
                after.push(&snapshot.volume)
            }
            Edit::DeleteSnapshot(name) => {
                before.extend(view.snapshots.get(name).map(|snapshot| &*snapshot.volume));
            }
            _ => {}
        }
    }
    // Whatever a volume has stays, also where a snapshot has it as well: another daemon may have restored that.
    let volumes = view.volumes.values().chain(view.snapshot_volumes()).map(|volume| &**volume);
    let stays = volumes.filter(|volume| !before.iter().any(|old| std::ptr::eq(*old, *volume)));
    let kept: BTreeSet<BrickRef> = after
        .iter()
        .copied()
        .chain(stays)
        .flat_map(|volume| &volume.bricks)
        .map(Brick::reference)
        .collect();
    let bricks = before.iter().flat_map(|volume| &volume.bricks);
    let is_left = |brick: &&Brick| brick.mount.is_some() && !kept.contains(&brick.reference());
    let bricks: Vec<Brick> = bricks.filter(is_left).cloned().collect();
    let first = bricks.first()?;
    let left_by = edits.iter().find_map(|edit| left_by(view, edit, &bricks));
    // The path has the id of the snapshot in it, so that no other change leaves the same behind.
    let hash = |seed| u128::from(xxh64(first.path.as_bytes(), seed));
    let id = Uuid::from_u128(hash(0) << 64 | hash(1));
    let mut had_them = before.iter().filter(|volume| volume.bricks.iter().any(|it| is_left(&it)));
    let discards_files = left_by.is_none() && had_them.all(|volume| volume.snapshot.is_none());
    Some(UnownedBricks { left_by, discards_files, ..UnownedBricks::new(id, bricks) })
}

/// The volume that had one of the bricks, if it is deleted or has lost them in another way than by a restore.
fn left_by(view: &View, edit: &Edit, left: &[Brick]) -> Option<VolumeName> {
    let before = match edit {
        Edit::DeleteVolume(name) => view.volumes.get(name)?,
        Edit::PutVolume(after) => view.volumes.get(&after.name).filter(|before| {
            before.id == after.id && before.restored_from_snap == after.restored_from_snap
        })?,
        _ => return None,
    };
    before.bricks.iter().any(|brick| left.contains(brick)).then(|| before.name.clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{BrickMount, SnapshotName, SnapshotOf, VolumeSnapshot};
    use crate::supervise::sample;
    use std::sync::Arc;

    fn snapshot_brick(number: u32) -> Brick {
        let mount = BrickMount {
            driver: "btrfs".into(),
            device: "/dev/x".into(),
            fs_name: "btrfs".into(),
            options: format!("subvol=/a_{number}"),
            origin: String::new(),
        };
        let path = format!("/run/gluster/snaps/a/brick{number}/b");
        Brick { mount: Some(mount), ..Brick::new(sample::ME, "h", path) }
    }

    fn volume(name: &str, numbers: &[u32]) -> Volume {
        let bricks = numbers.iter().map(|number| snapshot_brick(*number)).collect();
        Volume { bricks, ..sample::volume(name, &[]) }
    }

    fn snapshot() -> VolumeSnapshot {
        let name = SnapshotName::parse("s").unwrap();
        let parent = VolumeName::parse("v").unwrap();
        let snapshot = Some(SnapshotOf { snapshot: name.clone(), parent });
        let volume = Arc::new(Volume { snapshot, ..volume("a", &[1, 2]) });
        VolumeSnapshot {
            name,
            id: Uuid::from_u128(7),
            description: None,
            created_ms: 0,
            tells_parent_id: false,
            volume,
        }
    }

    /// A pool with volume `c` on bricks 3 and 4, and snapshot `s` with bricks 1 and 2. `want`: what is left
    /// behind, and whether it stays.
    fn check(edits: &[Edit], want: &[u32], stays: bool) {
        let mut view = View::alone(sample::ME);
        let clone = volume("c", &[3, 4]);
        Arc::make_mut(&mut view.volumes).insert(clone.name.clone(), Arc::new(clone));
        let snapshot = Arc::new(snapshot());
        Arc::make_mut(&mut view.snapshots).insert(snapshot.name.clone(), snapshot);
        let left = abandoned(&view, edits);
        let is_kept = left.as_ref().is_some_and(|unowned| !unowned.are_to_go());
        assert_eq!(is_kept, stays, "{edits:?}");
        let left = left.map_or(vec![], |unowned| unowned.bricks);
        let want: Vec<Brick> = want.iter().map(|number| snapshot_brick(*number)).collect();
        assert_eq!(left, want, "{edits:?}");
    }

    /// Stock's daemon has restored the snapshot, and the volume was taken over as its files say.
    #[test]
    fn what_a_volume_has_is_not_removed_with_a_snapshot() {
        let mut view = View::alone(sample::ME);
        let (restored, snapshot) = (volume("v", &[1, 2]), Arc::new(snapshot()));
        let name = snapshot.name.clone();
        Arc::make_mut(&mut view.volumes).insert(restored.name.clone(), Arc::new(restored.clone()));
        Arc::make_mut(&mut view.snapshots).insert(name.clone(), snapshot);
        assert_eq!(abandoned(&view, &[Edit::DeleteSnapshot(name)]), None);
        let forget = Edit::ForgetVolume(restored.name);
        assert_eq!(abandoned(&view, &[forget]), None, "another daemon has deleted it");
    }

    #[test]
    fn what_no_volume_has_any_more_is_left_behind() {
        let (clone, snapshot) = (volume("c", &[3, 4]), snapshot());
        let put = |volume: Volume| Edit::PutVolume(Box::new(volume));
        let drop = Edit::DeleteSnapshot(snapshot.name.clone());
        let restored =
            |numbers: &[u32]| Volume { restored_from_snap: snapshot.id, ..volume("c", numbers) };
        check(std::slice::from_ref(&drop), &[1, 2], false);
        check(&[put(clone)], &[], false);
        check(&[Edit::PutSnapshot(Box::new(snapshot.clone()))], &[], false);
        // Restored: what the volume had is left, what the snapshot had is the volume's.
        check(&[put(restored(&[1, 2])), drop.clone()], &[3, 4], false);
        check(&[drop.clone(), put(volume("d", &[1, 2]))], &[], false);
        // The oldest snapshot goes for a new one, which changes an option of the volume.
        check(&[put(volume("c", &[3, 4])), drop], &[1, 2], false);
    }

    /// Removing a brick snapshot removes its whole file system.
    #[test]
    fn a_brick_is_used_while_another_one_lies_on_its_file_system() {
        let brick = Brick { mount_dir: "/b".into(), ..snapshot_brick(1) };
        let is_used = |path: &str| sample::view(vec![sample::volume("w", &[path])]).is_used(&brick);
        assert!(is_used("/run/gluster/snaps/a/brick1/w"));
        assert!(!is_used("/run/gluster/snaps/a/brick10/w"));
    }

    #[test]
    fn the_bricks_of_a_deleted_volume_stay() {
        check(&[Edit::DeleteVolume(sample::name("c"))], &[3, 4], true);
    }

    /// `remove-brick`, and `replace-brick`.
    #[test]
    fn bricks_that_a_volume_is_relieved_of_stay() {
        let put = |volume: Volume| Edit::PutVolume(Box::new(volume));
        check(&[put(volume("c", &[3]))], &[4], true);
        check(&[put(volume("c", &[3, 5]))], &[4], true);
    }
}
