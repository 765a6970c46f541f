//! Where a directory that is to become a brick lies, and what it holds from a former time as one.

use super::brick_dir::{mount_dir, mount_root};
use super::brick_root::{RootAttributes, attributes_at};
use super::files;
use super::former_files::{
    FormerContents, former_contents, former_id, has_fragments, may_have_data,
};
use super::fs::{BrickFs, RealFs};
use super::heal_index::blamed_copies;
use super::mount_table::{INFO_TABLE, also_shown_below, read_table};
use crate::model::{SNAPSHOT_MOUNTS, is_in_snapshot_mounts};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io;

/// What a node knows about a directory found fit for a brick, and the pool keeps. Nodes send it to each other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrickPlace {
    pub real_path: String,
    /// Path inside its file system, with a leading slash.
    pub mount_dir: String,
    pub fsid: u64,
    /// What would have refused it without force.
    pub warning: Option<String>,
    /// The name of one of the files that it holds from its time as a brick, unless an administrator vouches for them.
    #[serde(default)]
    pub former_file: Option<String>,
    #[serde(default)]
    pub contents: FormerContents,
    /// Whether those files are fragments of a dispersed volume's. `None`: it has none that tells.
    #[serde(default)]
    pub has_fragments: Option<bool>,
    /// An administrator vouches for its files, and none with data was found among them.
    #[serde(default)]
    pub is_vouched_without_data: bool,
    /// The brick id, `VOLUME-client-N`, under which it has run last, if it has noted one.
    #[serde(default)]
    pub former_id: Option<String>,
    /// The N of that id, which former builds send alone.
    #[serde(default)]
    pub former_number: Option<usize>,
    /// The ids of the former copies that lack changes of its files.
    #[serde(default)]
    pub blamed: BTreeSet<String>,
    /// Why there may be more of those.
    #[serde(default)]
    pub blame_doubt: Option<String>,
    /// It is a copy of the volume already, and in an earlier state than one in which it has run.
    #[serde(default)]
    pub is_set_back: bool,
    /// The node cannot tell by itself that the brick's host name leads to it from elsewhere.
    #[serde(default)]
    pub is_host_in_doubt: bool,
    /// `None` from a former build, and if they cannot be read.
    #[serde(default)]
    pub attributes: Option<RootAttributes>,
}

/// The daemon removes the file system of a snapshot, a clone or a restored volume together with that. `path`: as it was given. One that
/// names the daemon's own mount is judged by the command, which knows whose brick it is.
///
/// # Errors
/// The brick would lie on such a file system, by a link or a second mount.
pub(super) fn refuse_snapshot_file_system(path: &str, place: &BrickPlace) -> Result<(), String> {
    if is_in_snapshot_mounts(path) {
        return Ok(());
    }
    let info =
        read_table(INFO_TABLE).map_err(|error| format!("{INFO_TABLE} cannot be read: {error}"))?;
    match also_shown_below(&info, &place.real_path, SNAPSHOT_MOUNTS) {
        None => Ok(()),
        Some(mount) => Err(format!(
            "{path} would lie on the file system of a snapshot ({mount}), which belongs to the volume that it was made for"
        )),
    }
}

/// Where a directory of this machine lies.
pub(super) fn place(path: &str) -> io::Result<BrickPlace> {
    let root = mount_root(&RealFs, path)?;
    let (contents, former_file) = former_contents(path)?;
    let is_vouched = contents == FormerContents::Data && former_file.is_none();
    let former_id = former_id(path)?;
    let has_files = former_file.is_some() || is_vouched;
    let (blamed, blame_doubt) = if has_files { blamed_copies(path)? } else { Default::default() };
    Ok(BrickPlace {
        real_path: files::real_path(path)?,
        mount_dir: mount_dir(path, &root),
        fsid: RealFs.fsid(path)?,
        warning: None,
        former_file,
        contents,
        has_fragments: if has_files { has_fragments(path)? } else { None },
        is_vouched_without_data: is_vouched && !may_have_data(path)?,
        former_number: former_id.as_ref().and_then(|id| id.rsplit_once("-client-")?.1.parse().ok()),
        former_id,
        blamed,
        blame_doubt,
        is_set_back: false,
        is_host_in_doubt: false,
        attributes: attributes_at(path).ok(),
    })
}
