//! [`BrickFiles`] of the machine itself.

use super::brick_entries::{self, BrickEntry, EntryPage};
use super::brick_files::BrickFiles;
use super::brick_root::{self, BrickRoot, RootAttributes};
use super::files::blocking;
use super::former_files;
use super::heal_index::{self, FragmentVersions};
use super::metadata_set::{self, MetadataMarks};
use super::quarantine;
use super::real::RealHost;
use async_trait::async_trait;
use std::collections::BTreeSet;
use std::io;
use uuid::Uuid;

#[async_trait]
impl BrickFiles for RealHost {
    async fn file_of_volume(&self, folder: &str, but: Option<&str>) -> io::Result<Option<String>> {
        let (folder, but) = (folder.to_owned(), but.map(str::to_owned));
        blocking(move || former_files::file_of_volume(&folder, but.as_deref())).await
    }

    async fn entries_after(&self, brick: &str, after: &str) -> io::Result<EntryPage> {
        let (brick, after) = (brick.to_owned(), after.to_owned());
        blocking(move || brick_entries::entries_after(&brick, &after)).await
    }

    async fn first_conflict(&self, brick: &str, of: &[BrickEntry]) -> io::Result<Option<String>> {
        let (brick, entries) = (brick.to_owned(), of.to_vec());
        blocking(move || brick_entries::first_conflict(&brick, &entries)).await
    }

    async fn present_entries(
        &self,
        brick: &str,
        of: &[BrickEntry],
    ) -> io::Result<BTreeSet<String>> {
        let (brick, entries) = (brick.to_owned(), of.to_vec());
        blocking(move || brick_entries::present(&brick, &entries)).await
    }

    async fn first_lacking_attribute(
        &self,
        brick: &str,
        of: &[BrickEntry],
    ) -> io::Result<Option<String>> {
        let (brick, folders) = (brick.to_owned(), of.to_vec());
        blocking(move || brick_entries::first_lacking_attribute(&brick, &folders)).await
    }

    async fn lacking_names(&self, path: &str, ids: &[String]) -> io::Result<BTreeSet<String>> {
        let (path, ids) = (path.to_owned(), ids.to_vec());
        blocking(move || heal_index::lacking_names(&path, &ids)).await
    }

    async fn unhealed_file(&self, path: &str, ids: &[String]) -> io::Result<Option<Uuid>> {
        let (path, ids) = (path.to_owned(), ids.to_vec());
        blocking(move || heal_index::unhealed_file(&path, &ids)).await
    }

    async fn corrupted_files(&self, path: &str) -> io::Result<BTreeSet<Uuid>> {
        let path = path.to_owned();
        blocking(move || quarantine::corrupted_files(&path)).await
    }

    async fn fragment_versions(
        &self,
        path: &str,
        gfids: Option<Vec<Uuid>>,
    ) -> io::Result<FragmentVersions> {
        let path = path.to_owned();
        blocking(move || heal_index::fragment_versions(&path, gfids)).await
    }

    async fn brick_root(&self, path: &str, volume_id: Uuid) -> io::Result<BrickRoot> {
        let path = path.to_owned();
        blocking(move || brick_root::read(&path, volume_id)).await
    }

    async fn replace_root(
        &self,
        at: &str,
        id: Uuid,
        to: &RootAttributes,
    ) -> io::Result<RootAttributes> {
        let (path, wanted) = (at.to_owned(), to.clone());
        blocking(move || brick_root::replace(&path, id, &wanted)).await
    }

    async fn flush_folder(&self, path: &str) -> io::Result<()> {
        let path = path.to_owned();
        blocking(move || brick_root::flush(&path)).await
    }

    async fn mark_metadata_set(&self, marks: &MetadataMarks) -> io::Result<()> {
        let marks = marks.clone();
        blocking(move || metadata_set::mark(&marks)).await
    }
}
