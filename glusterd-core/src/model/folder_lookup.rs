//! The note in a volume's record that its folders have yet to be looked up; `ops/lost_folders.rs` says why, and does it.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FolderLookup {
    /// The volume's version before the change that has called for it. It tells one lookup from the next.
    pub after_version: u32,
    pub depth: LookupDepth,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum LookupDepth {
    /// The folders in the root. A volume with one set gives a layout to all but the root.
    Top,
    All,
}
