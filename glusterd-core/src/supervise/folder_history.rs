//! Which folders have run as a brick on this node, so that a disk which was replaced or removed is known when it comes up there.
//!
//! A folder that the history lacks is served: the history may be of an older backup than the disk. See docs/decisions/0137.

use crate::host::Host;
use crate::model::{Brick, Kind, Volume, hashed_if_long, strip_dash_path};
use crate::store::View;
use std::collections::BTreeSet;
use std::io;

/// Of one brick.
const FOLDERS_MAX: usize = 16;
const FILE_BYTES_MAX: u64 = 4 << 10;

/// The identities of the folders, as [`Host::folder_identity`] gives them; the latest is last.
#[derive(Debug)]
pub(super) struct FolderHistory {
    file: String,
    folders: Vec<String>,
}

fn directory(host: &dyn Host) -> String {
    format!("{}/coordination/folders", host.dirs().work)
}

fn file_name(volume: &Volume, path: &str) -> String {
    // The id and the ending of a file that is being written take 41 bytes.
    format!("{}-{}", volume.id, hashed_if_long(&strip_dash_path(path), 214))
}

/// For a brick that is added at `path` to a volume without copies: what ran there before its removal says nothing against the folder.
pub async fn forget_folders(host: &dyn Host, volume: &Volume, path: &str) {
    if volume.layout.kind == Kind::Distribute {
        let file = format!("{}/{}", directory(host), file_name(volume, path));
        let _most_have_none = host.unlink(&file).await;
    }
}

impl FolderHistory {
    /// `None` for a fragment: one that is behind is known by its version.
    pub async fn read(
        host: &dyn Host,
        volume: &Volume,
        brick: &Brick,
    ) -> io::Result<Option<FolderHistory>> {
        if volume.layout.kind == Kind::Disperse {
            return Ok(None);
        }
        let file = format!("{}/{}", directory(host), file_name(volume, &brick.path));
        let text = host.text_if_there(&file, FILE_BYTES_MAX).await?;
        Ok(Some(FolderHistory { file, folders: text.lines().map(String::from).collect() }))
    }

    pub fn has_several(&self) -> bool {
        self.folders.len() > 1
    }

    /// Whether `folder` has run, and another one since.
    pub fn has_replaced(&self, folder: &str) -> bool {
        self.folders.split_last().is_some_and(|(_, former)| former.iter().any(|it| it == folder))
    }

    /// Whether another folder than this one is known to have run last.
    pub fn ends_with_other(&self, folder: &str) -> bool {
        self.folders.last().is_some_and(|it| it != folder)
    }

    /// Whether folders are known to have run, and this one is none of them.
    pub fn has_only_others(&self, folder: &str) -> bool {
        !self.folders.is_empty() && self.folders.iter().all(|it| it != folder)
    }

    /// Notes that `folder` runs now.
    pub async fn add(mut self, host: &dyn Host, folder: &str) -> io::Result<()> {
        if self.folders.last().is_some_and(|it| it == folder) {
            return Ok(());
        }
        self.folders.retain(|it| it != folder);
        self.folders.push(folder.to_owned());
        let text = self.folders[self.folders.len().saturating_sub(FOLDERS_MAX)..].join("\n");
        host.make_dirs(&directory(host)).await?;
        // After a power cut an older history would keep down a folder that has come back.
        match self.has_several() {
            true => host.write_synced(&self.file, text.as_bytes()).await,
            false => host.write(&self.file, text.as_bytes()).await,
        }
    }

    /// Deletes the histories of bricks that this node does not have any more. `view` has to be current.
    pub async fn prune(host: &dyn Host, view: &View) {
        let of_volume = |volume: &Volume| {
            volume
                .local_bricks(view.me)
                .map(|(_, it)| file_name(volume, &it.path))
                .collect::<Vec<_>>()
        };
        let wanted: BTreeSet<String> = view.volumes.values().flat_map(|it| of_volume(it)).collect();
        let found = host.list(&directory(host)).await.unwrap_or_default();
        for name in found.iter().filter(|name| !wanted.contains(*name)) {
            let _kept_is_harmless = host.unlink(&format!("{}/{name}", directory(host))).await;
        }
    }
}
