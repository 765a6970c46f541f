//! What a brick has noted about files that other bricks lack. Looking changes nothing.
//!
//! Facts: the index translator links a file by its gfid into `.glusterfs/indices/xattrop` while a copy of it lacks
//! something, beside one called `xattrop-UUID`. The file's attribute `trusted.afr.ID` counts the changes that the
//! brick with that id has missed. Of a dispersed file, `trusted.ec.version` counts the changes that this fragment has
//! got, in two big-endian numbers (xlators/features/index, xlators/cluster/afr, xlators/cluster/ec, v10.3).

use super::former_files::file_of_volume;
use super::reason;
use crate::model::ROOT_GFID;
use rustix::io::Errno;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use uuid::Uuid;

/// Where a brick notes what has to be healed.
pub(super) const INDEX: &str = ".glusterfs/indices/xattrop";
/// Files of the index that one question looks at.
const EXAMINED_MAX: usize = 100_000;
/// Fragments of the index that one answer has room for.
const FRAGMENTS_MAX: usize = 2000;
/// Files of the index that are looked at to find out which copies are behind.
const BLAME_EXAMINED_MAX: usize = 10_000;
/// Ids of copies that an answer has room for.
const BLAMED_MAX: usize = 16;

/// Ends the error of a look that has met more files than it examines. Other nodes tell by it that the disk can be read.
pub const TOO_MANY_UNHEALED: &str = "files wait to be healed";

/// By gfid. Fragments of a file can be put together only if their versions are the same.
pub type FragmentVersions = BTreeMap<Uuid, String>;

/// The gfids in the index. Bricks without copies have none.
pub(super) fn indexed(brick: &str) -> io::Result<impl Iterator<Item = io::Result<Uuid>> + use<>> {
    let entries = match std::fs::read_dir(format!("{brick}/{INDEX}")) {
        Ok(entries) => Some(entries),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(error),
    };
    let gfid = |entry: std::fs::DirEntry| Uuid::try_parse(entry.file_name().to_str()?).ok();
    Ok(entries.into_iter().flatten().filter_map(move |entry| entry.map(gfid).transpose()))
}

/// A hard link to a file, or a symbolic link to a folder.
pub(super) fn path_of(brick: &str, gfid: Uuid) -> String {
    let [first, second, ..] = gfid.into_bytes();
    format!("{brick}/.glusterfs/{first:02x}/{second:02x}/{gfid}")
}

/// A file or folder of which all the bricks with these ids may have missed a change. One that lacks names in a folder, as a new copy does
/// in the root, is not blamed for the files below yet, and counts as lacking any file. Without ids: the root, if it holds anything.
///
/// # Errors
/// None was found, and not all that wait to be healed could be looked at.
pub(super) fn unhealed_file(brick: &str, ids: &[String]) -> io::Result<Option<Uuid>> {
    if ids.is_empty() {
        return Ok(file_of_volume(brick, None)?.map(|_| ROOT_GFID));
    }
    let (mut none_found, mut lacks_names) = (Ok(None), vec![false; ids.len()]);
    // One file for each choice of bricks that are blamed together.
    let mut files: BTreeMap<Vec<bool>, Uuid> = BTreeMap::new();
    for (examined, gfid) in indexed(brick)?.enumerate() {
        if examined == EXAMINED_MAX {
            let why = format!("more than {EXAMINED_MAX} {TOO_MANY_UNHEALED}");
            return Err(io::Error::other(why));
        }
        let gfid = gfid?;
        // A new copy is marked as lacking everything, also if there is nothing.
        if gfid == ROOT_GFID && matches!(file_of_volume(brick, None), Ok(None)) {
            continue;
        }
        let path = path_of(brick, gfid);
        match ids.iter().map(|id| missed_changes(&path, id)).collect::<io::Result<Vec<_>>>() {
            Ok(missed) => {
                lacks_names.iter_mut().zip(&missed).for_each(|(lacks, it)| *lacks |= it.entries);
                files.insert(missed.iter().map(MissedChanges::any).collect(), gfid);
            }
            Err(error) => none_found = Err(error),
        }
        let all_lack = |blamed: &[bool]| {
            blamed.contains(&true)
                && blamed.iter().zip(&lacks_names).all(|(one, other)| *one || *other)
        };
        if let Some((_, gfid)) = files.iter().find(|(blamed, _)| all_lack(blamed)) {
            return Ok(Some(*gfid));
        }
    }
    none_found
}

/// Those of the ids whose bricks lack names in some folder, as far as the first 100,000 entries of the index tell.
pub(super) fn lacking_names(brick: &str, ids: &[String]) -> io::Result<BTreeSet<String>> {
    let mut lacking = BTreeSet::new();
    for gfid in indexed(brick)?.take(EXAMINED_MAX) {
        let gfid = gfid?;
        // A new copy is marked as lacking everything, also if there is nothing.
        if gfid == ROOT_GFID && matches!(file_of_volume(brick, None), Ok(None)) {
            continue;
        }
        let path = path_of(brick, gfid);
        lacking.extend(
            ids.iter().filter(|id| missed_changes(&path, id).is_ok_and(|it| it.entries)).cloned(),
        );
        if lacking.len() == ids.len() {
            break;
        }
    }
    Ok(lacking)
}

/// The ids of the copies that have missed a change of a file in the index, and why there may be more of them, if so.
pub(super) fn blamed_copies(brick: &str) -> io::Result<(BTreeSet<String>, Option<String>)> {
    let (mut blamed, mut doubt) = (BTreeSet::new(), None);
    let mut names = vec![0u8; 64 << 10];
    for (examined, gfid) in indexed(brick)?.enumerate() {
        if examined == BLAME_EXAMINED_MAX {
            doubt = Some(format!("more than {BLAME_EXAMINED_MAX} files wait to be healed"));
            break;
        }
        let path = path_of(brick, gfid?);
        match blamed_by_file(&path, &mut names) {
            Ok(ids) => blamed.extend(ids),
            Err(error) => doubt = Some(format!("{path} cannot be read: {}", reason(&error))),
        }
        while blamed.len() > BLAMED_MAX {
            blamed.pop_last();
            doubt = Some(format!("it blames more than {BLAMED_MAX} copies"));
        }
    }
    Ok((blamed, doubt))
}

/// `names`: room for the names of all attributes.
pub(super) fn blamed_by_file(path: &str, names: &mut [u8]) -> io::Result<Vec<String>> {
    let listed = match is_folder_link(path) {
        true => rustix::fs::listxattr(path, &mut names[..]),
        false => rustix::fs::llistxattr(path, &mut names[..]),
    };
    let length = match listed {
        // The index keeps entries of deleted files for a while.
        Err(Errno::NOENT) => 0,
        listed => listed?,
    };
    let names = String::from_utf8_lossy(&names[..length]);
    let ids = names.split('\0').filter_map(|name| name.strip_prefix("trusted.afr."));
    let mut blamed = Vec::new();
    for id in ids.filter(|id| *id != "dirty").map(str::to_owned) {
        if missed_changes(path, &id)?.any() {
            blamed.push(id);
        }
    }
    Ok(blamed)
}

/// Which changes of a file or folder a brick has missed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct MissedChanges {
    data: bool,
    pub(super) metadata: bool,
    /// Names in a folder.
    pub(super) entries: bool,
}

impl MissedChanges {
    fn any(&self) -> bool {
        self.data || self.metadata || self.entries
    }
}

/// What the file at `path` notes against the brick with that id: three counters of four bytes.
pub(super) fn missed_changes(path: &str, id: &str) -> io::Result<MissedChanges> {
    let mut counters = [0u8; 12];
    match read_attribute(path, &format!("trusted.afr.{id}"), &mut counters) {
        // The index keeps entries of deleted files for a while.
        Ok(_) | Err(Errno::NODATA | Errno::NOENT) => {
            let [data, metadata, entries] = [0, 4, 8].map(|at| counters[at..at + 4] != [0; 4]);
            Ok(MissedChanges { data, metadata, entries })
        }
        Err(error) => Err(error.into()),
    }
}

/// The versions of these fragments; without `gfids` of those in the index, and of the root. Those that the brick lacks
/// are left out.
pub(super) fn fragment_versions(
    brick: &str,
    gfids: Option<Vec<Uuid>>,
) -> io::Result<FragmentVersions> {
    let gfids = match gfids {
        Some(gfids) => gfids,
        None if file_of_volume(brick, None)?.is_none() => Vec::new(),
        // A brick that was replaced a moment ago lacks everything, and no index says so yet.
        None => {
            indexed(brick)?.take(FRAGMENTS_MAX).chain([Ok(ROOT_GFID)]).collect::<io::Result<_>>()?
        }
    };
    let version = |gfid: Uuid| {
        let mut version = [0u8; 16];
        match read_attribute(&path_of(brick, gfid), "trusted.ec.version", &mut version) {
            Ok(_) | Err(Errno::NODATA) => {
                Some(Ok((gfid, format!("{:x}", u128::from_be_bytes(version)))))
            }
            Err(Errno::NOENT) => None,
            Err(error) => Some(Err(error.into())),
        }
    };
    gfids.into_iter().filter_map(version).collect()
}

fn read_attribute(path: &str, name: &str, value: &mut [u8]) -> Result<usize, Errno> {
    match is_folder_link(path) {
        true => rustix::fs::getxattr(path, name, value),
        false => rustix::fs::lgetxattr(path, name, value),
    }
}

/// Only the link to a folder has no id and is followed. A client's link may lead anywhere.
fn is_folder_link(path: &str) -> bool {
    rustix::fs::lgetxattr(path, "trusted.gfid", &mut [0u8; 16][..]).is_err()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn an_entry_that_cannot_be_examined_hides_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let (brick, ids) = (dir.path().to_str().unwrap(), ["v-client-1".to_owned()]);
        std::fs::create_dir_all(dir.path().join(INDEX)).unwrap();
        let enter = |gfid: Uuid| {
            std::fs::write(format!("{brick}/{INDEX}/{gfid}"), "").unwrap();
            let path = path_of(brick, gfid);
            std::fs::create_dir_all(Path::new(&path).parent().unwrap()).unwrap();
            path
        };
        for path in (2..50).map(Uuid::from_u128).map(enter) {
            std::os::unix::fs::symlink(&path, &path).unwrap();
        }
        assert!(unhealed_file(brick, &ids).is_err());

        let (unhealed, flags) = (Uuid::from_u128(99), rustix::fs::XattrFlags::empty());
        let path = enter(unhealed);
        std::fs::write(&path, "").unwrap();
        rustix::fs::setxattr(&path, "trusted.afr.v-client-1", &[1; 12], flags).unwrap();
        assert_eq!(unhealed_file(brick, &ids).unwrap(), Some(unhealed));
        let (blamed, doubt) = blamed_copies(brick).unwrap();
        assert_eq!(blamed, BTreeSet::from(ids));
        assert!(doubt.unwrap().contains("cannot be read"));
    }

    #[test]
    fn an_index_that_is_too_long_leaves_a_doubt_and_deleted_files_none() {
        let dir = tempfile::tempdir().unwrap();
        let brick = dir.path().to_str().unwrap();
        std::fs::create_dir_all(dir.path().join(INDEX)).unwrap();
        let enter = |number: usize| {
            let gfid = Uuid::from_u128(number as u128);
            std::fs::write(format!("{brick}/{INDEX}/{gfid}"), "").unwrap();
        };
        (0..BLAME_EXAMINED_MAX).for_each(enter);
        assert_eq!(blamed_copies(brick).unwrap(), (BTreeSet::new(), None));
        enter(BLAME_EXAMINED_MAX);
        assert!(blamed_copies(brick).unwrap().1.unwrap().contains("more than"));
    }
}
