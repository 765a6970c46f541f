//! Bricks in memory have no files, and their roots no owners.

use super::super::fs::BrickFs;
use super::super::{
    BrickEntry, BrickFiles, BrickRoot, EntryPage, FragmentVersions, RootAttributes,
};
use super::FakeHost;
use crate::host::metadata_set::MetadataMarks;
use async_trait::async_trait;
use std::collections::BTreeSet;
use std::io;
use uuid::Uuid;

#[async_trait]
impl BrickFiles for FakeHost {
    async fn file_of_volume(&self, at: &str, _: Option<&str>) -> io::Result<Option<String>> {
        self.fs.device(at).map(|_| None)
    }

    async fn entries_after(&self, brick: &str, _: &str) -> io::Result<EntryPage> {
        self.fs.device(brick).map(|_| EntryPage::default())
    }

    async fn first_conflict(&self, brick: &str, _: &[BrickEntry]) -> io::Result<Option<String>> {
        self.fs.device(brick).map(|_| None)
    }

    async fn present_entries(&self, brick: &str, _: &[BrickEntry]) -> io::Result<BTreeSet<String>> {
        self.fs.device(brick).map(|_| BTreeSet::new())
    }

    async fn first_lacking_attribute(
        &self,
        brick: &str,
        _: &[BrickEntry],
    ) -> io::Result<Option<String>> {
        self.fs.device(brick).map(|_| None)
    }

    async fn lacking_names(&self, path: &str, _: &[String]) -> io::Result<BTreeSet<String>> {
        self.fs.device(path).map(|_| BTreeSet::new())
    }

    async fn unhealed_file(&self, path: &str, _: &[String]) -> io::Result<Option<Uuid>> {
        self.fs.device(path).map(|_| None)
    }

    async fn corrupted_files(&self, path: &str) -> io::Result<BTreeSet<Uuid>> {
        self.fs.device(path).map(|_| BTreeSet::new())
    }

    async fn fragment_versions(
        &self,
        path: &str,
        _: Option<Vec<Uuid>>,
    ) -> io::Result<FragmentVersions> {
        self.fs.device(path).map(|_| Default::default())
    }

    async fn brick_root(&self, _: &str, _: Uuid) -> io::Result<BrickRoot> {
        Ok(BrickRoot::default())
    }

    async fn replace_root(
        &self,
        _: &str,
        _: Uuid,
        _: &RootAttributes,
    ) -> io::Result<RootAttributes> {
        Ok(RootAttributes::default())
    }

    async fn mark_metadata_set(&self, _: &MetadataMarks) -> io::Result<()> {
        Ok(())
    }

    async fn flush_folder(&self, _: &str) -> io::Result<()> {
        Ok(())
    }
}
