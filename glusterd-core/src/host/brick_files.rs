//! The part of [`Host`](super::Host) that looks into bricks: their files, what waits to be healed, and the attributes of their roots.

use super::brick_entries::{BrickEntry, EntryPage};
use super::brick_root::{BrickRoot, RootAttributes};
use super::heal_index::FragmentVersions;
use super::metadata_set::MetadataMarks;
use async_trait::async_trait;
use std::collections::BTreeSet;
use std::io;
use uuid::Uuid;

/// Each method reads the folder itself, whether or not the brick runs.
#[async_trait]
pub trait BrickFiles {
    /// The name of a file or folder that a volume has made in `folder` of a brick, other than `but`.
    async fn file_of_volume(&self, folder: &str, but: Option<&str>) -> io::Result<Option<String>>;

    /// A page of the files and folders of a brick: those after the path `after`, which is empty for the first page.
    async fn entries_after(&self, brick: &str, after: &str) -> io::Result<EntryPage>;

    /// The path of the first of another set's files and folders that cannot be in one volume with those of this brick.
    async fn first_conflict(&self, brick: &str, of: &[BrickEntry]) -> io::Result<Option<String>>;

    /// The paths of those of another brick's files and folders whose names this one has, other than as link files.
    async fn present_entries(&self, brick: &str, of: &[BrickEntry])
    -> io::Result<BTreeSet<String>>;

    /// Words for the first attribute that one of another set's folders has, and the same folder of this brick lacks.
    async fn first_lacking_attribute(
        &self,
        brick: &str,
        of: &[BrickEntry],
    ) -> io::Result<Option<String>>;

    /// The gfid of a file or folder of a brick of which all the bricks with these ids may lack something. An error also if too many
    /// files wait to be healed to look at all of them.
    async fn unhealed_file(&self, path: &str, ids: &[String]) -> io::Result<Option<Uuid>>;

    /// Those of the ids whose bricks lack names in some folder of this brick.
    async fn lacking_names(&self, path: &str, ids: &[String]) -> io::Result<BTreeSet<String>>;

    /// The gfids of up to 1,000 files that the scrubber has found corrupted.
    async fn corrupted_files(&self, path: &str) -> io::Result<BTreeSet<Uuid>>;

    /// Of a brick of a dispersed volume: those of `gfids` that it has, or else those that other bricks may lack.
    async fn fragment_versions(
        &self,
        path: &str,
        gfids: Option<Vec<Uuid>>,
    ) -> io::Result<FragmentVersions>;

    /// Of a folder with the volume's mark.
    async fn brick_root(&self, path: &str, volume_id: Uuid) -> io::Result<BrickRoot>;

    /// Gives them to a folder with the volume's mark, flushed, and returns its former ones.
    async fn replace_root(
        &self,
        path: &str,
        volume_id: Uuid,
        to: &RootAttributes,
    ) -> io::Result<RootAttributes>;

    /// Returns when the attributes and the names of a folder are on its disk. A link at the end of the path is not followed.
    async fn flush_folder(&self, path: &str) -> io::Result<()>;

    /// Notes in the brick's folders that the owner and mode count which they have on its set. It walks the whole brick.
    async fn mark_metadata_set(&self, marks: &MetadataMarks) -> io::Result<()>;
}
