//! Notes in a brick's folders that its set is the one whose owner and mode count; `cli/second_set.rs` says why. All calls block.

use super::brick_entries::is_gone;
use super::brick_root::open_marked;
use rustix::fs::{XattrFlags, lgetxattr, lsetxattr, syncfs};
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// A counter of changes that other sets may lack.
const NO_CHANGES: [u8; 4] = [0; 4];
/// The end of a layout by which the set has all names of its folder.
const WHOLE_RANGE: [u8; 8] = [0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff];

/// Nodes send it to each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetadataMarks {
    pub brick: String,
    pub volume_id: Uuid,
    /// The attribute that has a folder's layout. The mark is that name with `.mds`.
    pub layout_attribute: String,
    /// Otherwise only folders are marked that were made while it was: those with a layout over the whole range.
    pub is_only_set: bool,
}

/// Marks all folders but the root. A mark that is there stays as it is.
///
/// # Errors
/// The brick lacks the volume's id; or the first folder that cannot be read or marked, after all others are done.
pub(super) fn mark(asked: &MetadataMarks) -> io::Result<()> {
    // The slash follows a link in the place of the root, as the brick's process does.
    let root = open_marked(&format!("{}/", asked.brick), asked.volume_id)?;
    let (mut waiting, mut outcome) = (vec![PathBuf::from(&asked.brick)], Ok(()));
    while let Some(folder) = waiting.pop() {
        outcome = outcome.and(unless_gone(mark_children(asked, &folder, &mut waiting)));
    }
    syncfs(root)?;
    outcome
}

fn mark_children(
    asked: &MetadataMarks,
    folder: &Path,
    waiting: &mut Vec<PathBuf>,
) -> io::Result<()> {
    let (name, mut outcome) = (format!("{}.mds", asked.layout_attribute), Ok(()));
    let own_files = Path::new(&asked.brick).join(".glusterfs");
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let path = entry.path();
        if !entry.file_type().is_ok_and(|it| it.is_dir()) || path == own_files {
            continue;
        }
        let mut layout = [0; 16];
        let is_due = asked.is_only_set
            || lgetxattr(&path, &asked.layout_attribute, &mut layout[..]).is_ok()
                && layout.ends_with(&WHOLE_RANGE);
        if is_due {
            let marked = lsetxattr(&path, &name, &NO_CHANGES, XattrFlags::CREATE);
            outcome = outcome.and(unless_gone(marked.map_err(io::Error::from)));
        }
        waiting.push(path);
    }
    outcome
}

/// Clients delete and rename folders meanwhile, and any user can nest them deeper than Linux takes a path. A mark may be there already.
fn unless_gone(done: io::Result<()>) -> io::Result<()> {
    match done {
        Err(error) if is_gone(&error) || error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        done => done,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::VOLUME_ID;

    #[test]
    fn beside_other_sets_only_folders_from_the_time_of_one_set_are_marked() {
        let (dir, volume_id) = (tempfile::tempdir().unwrap(), Uuid::from_u128(1));
        let folders =
            ["", ".glusterfs", "later", "later/early", "counted"].map(|it| dir.path().join(it));
        folders.iter().for_each(|it| std::fs::create_dir_all(it).unwrap());
        let put = |at: usize, name, value: &[u8]| {
            lsetxattr(&folders[at], name, value, XattrFlags::empty()).unwrap()
        };
        put(0, VOLUME_ID, volume_id.as_bytes());
        put(3, "trusted.x", &[[0; 8], WHOLE_RANGE].concat());
        put(4, "trusted.x.mds", &[7; 4]);
        let marks = |is_only_set| {
            let (brick, layout_attribute) =
                (dir.path().display().to_string(), "trusted.x".to_owned());
            mark(&MetadataMarks { brick, volume_id, layout_attribute, is_only_set }).unwrap();
            folders.each_ref().map(|it| {
                let mut value = [0; 4];
                lgetxattr(it, "trusted.x.mds", &mut value[..]).ok().map(|_| value[0])
            })
        };
        assert_eq!(marks(false), [None, None, None, Some(0), Some(7)]);
        assert_eq!(marks(true), [None, None, Some(0), Some(0), Some(7)]);
    }
}
