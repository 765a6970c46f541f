//! What a brick has noted about files that other bricks lack. Looking changes nothing.
//!
//! Facts: the index translator links a file by its gfid into `.glusterfs/indices/xattrop` while a copy of it lacks
//! something, beside one called `xattrop-UUID`. The file's attribute `trusted.afr.ID` counts the changes that the
//! brick with that id has missed (xlators/features/index, xlators/cluster/afr, v10.3).

use super::former_files::file_of_volume;
use std::io;
use uuid::Uuid;

/// Where a brick notes what has to be healed.
pub(super) const INDEX: &str = ".glusterfs/indices/xattrop";
/// Files of the index that one question looks at.
const EXAMINED_MAX: usize = 100_000;
const ROOT: Uuid = Uuid::from_u128(1);

/// The gfids in the index. Bricks without copies have none.
pub(super) fn indexed(brick: &str) -> io::Result<impl Iterator<Item = Uuid> + use<>> {
    let entries = match std::fs::read_dir(format!("{brick}/{INDEX}")) {
        Ok(entries) => Some(entries),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(error),
    };
    let gfid = |entry: std::fs::DirEntry| Uuid::try_parse(entry.file_name().to_str()?).ok();
    Ok(entries.into_iter().flatten().filter_map(Result::ok).filter_map(gfid))
}

/// A hard link to a file, or a symbolic link to a folder.
pub(super) fn path_of(brick: &str, gfid: Uuid) -> String {
    let [first, second, ..] = gfid.into_bytes();
    format!("{brick}/.glusterfs/{first:02x}/{second:02x}/{gfid}")
}

/// A file or folder of which all the bricks with these ids have missed a change.
pub(super) fn unhealed_file(brick: &str, ids: &[String]) -> io::Result<Option<Uuid>> {
    let is_unhealed = |gfid: &Uuid| {
        // A new copy is marked as lacking everything, also if there is nothing.
        let is_empty = *gfid == ROOT && file_of_volume(brick).is_none();
        !is_empty && ids.iter().all(|id| has_missed(&path_of(brick, *gfid), id))
    };
    Ok(indexed(brick)?.take(EXAMINED_MAX).find(is_unhealed))
}

fn has_missed(path: &str, id: &str) -> bool {
    let (name, mut counters) = (format!("trusted.afr.{id}"), [0u8; 12]);
    // Only the link to a folder has no id and is followed. A client's link may lead anywhere.
    let has_own_id = rustix::fs::lgetxattr(path, "trusted.gfid", &mut [0u8; 16][..]).is_ok();
    let read = match has_own_id {
        true => rustix::fs::lgetxattr(path, &name, &mut counters[..]),
        false => rustix::fs::getxattr(path, &name, &mut counters[..]),
    };
    read.is_ok() && counters != [0; 12]
}
