//! The files of a brick that the scrubber has found corrupted. Looking changes nothing.
//!
//! Facts: the brick links each by its gfid into `.glusterfs/quarantine`, and gives the file `trusted.bit-rot.bad-file`. The link may outlast
//! the file (xlators/features/bit-rot/src/stub, v11.1).

use super::heal_index::path_of;
use rustix::io::Errno;
use std::collections::BTreeSet;
use std::io;
use uuid::Uuid;

/// Links that one question looks at.
const EXAMINED_MAX: usize = 1000;

/// Their gfids.
pub(super) fn corrupted_files(brick: &str) -> io::Result<BTreeSet<Uuid>> {
    let links = match std::fs::read_dir(format!("{brick}/.glusterfs/quarantine")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeSet::new()),
        links => links?.take(EXAMINED_MAX).collect::<io::Result<Vec<_>>>()?,
    };
    // A file whose mark cannot be read is no intact copy either.
    let is_marked = |gfid: &Uuid| {
        let mark =
            rustix::fs::lgetxattr(path_of(brick, *gfid), "trusted.bit-rot.bad-file", &mut [0; 0]);
        !matches!(mark, Err(Errno::NODATA | Errno::NOENT))
    };
    let gfids = links.iter().filter_map(|link| Uuid::try_parse(link.file_name().to_str()?).ok());
    Ok(gfids.filter(is_marked).collect())
}
