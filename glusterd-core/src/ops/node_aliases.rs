//! Folders that are bricks of this node under another path, which the pool's records do not show.
//!
//! Stock's daemon notes a brick's path as it was typed, and so nothing says where a brick that was taken over lies. With `force` a new
//! brick in its place would get another volume's mark.

use super::node::LocalNode;
use super::request::CheckBricks;
use crate::host::VOLUME_ID;
use crate::model::{Refusal, overlaps};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use tokio::time::timeout;

/// A disk that hangs must not keep bricks from being made on the others.
const DISK_TIMEOUT: Duration = Duration::from_secs(5);

/// Where the folders really lie that bricks are in, as far as they were looked up. A brick is no link itself.
type RealParents<'a> = BTreeMap<&'a str, Option<String>>;

impl LocalNode {
    /// # Errors
    /// A new brick contains, is or lies in a brick that is reached through a link, or it is or lies in one through another mount.
    pub(super) async fn refuse_aliases(&self, asked: &CheckBricks) -> Result<(), Refusal> {
        // The sender knows of a deleted volume whose bricks this node has found in the way.
        if asked.compared {
            self.catch_up().await;
        }
        let (view, mut parents) = (self.store.view(), RealParents::new());
        for (host, path) in &asked.bricks {
            let place = self.real_place(path, &mut parents).await;
            let marked = self.marked_folder(path).await;
            for volume in view.volumes.values() {
                let marked = marked.as_ref().filter(|(_, mark)| mark == volume.id.0.as_bytes());
                let bricks = volume.local_bricks(view.me).map(|(_, brick)| brick);
                for brick in bricks.filter(|brick| Some(&brick.path) != asked.instead_of.as_ref()) {
                    let real = self.real_place(&brick.path, &mut parents).await;
                    let mut is_in_the_way = real
                        .zip(place.as_ref())
                        .is_some_and(|(real, place)| overlaps(&real, place));
                    if let Some((folder, _)) = marked {
                        let same =
                            timeout(DISK_TIMEOUT, self.host.is_same_folder(folder, &brick.path));
                        is_in_the_way |= matches!(same.await, Ok(Ok(true)));
                    }
                    if is_in_the_way {
                        return Err(Refusal::staged(format!(
                            "Brick: {host}:{path} not available. Brick may be containing or be contained by an existing brick. That \
                             is {} of volume {}.",
                            brick.spec(),
                            volume.name
                        )));
                    }
                }
            }
        }
        Ok(())
    }

    async fn real_place<'a>(&self, path: &'a str, parents: &mut RealParents<'a>) -> Option<String> {
        let (parent, name) = path.rsplit_once('/')?;
        if !parents.contains_key(parent) {
            let folder = if parent.is_empty() { "/" } else { parent };
            let real = timeout(DISK_TIMEOUT, self.host.real_path(folder)).await;
            parents.insert(parent, real.ok().and_then(Result::ok));
        }
        Some(format!("{}/{name}", parents[parent].as_ref()?.trim_end_matches('/')))
    }

    /// The nearest folder at or above `path` that has a volume's mark, and that mark.
    async fn marked_folder<'a>(&self, path: &'a str) -> Option<(&'a str, Vec<u8>)> {
        for folder in Path::new(path).ancestors().filter_map(Path::to_str) {
            if let Ok(mark) = self.host.xattr(folder, VOLUME_ID).await {
                return Some((folder, mark));
            }
        }
        None
    }
}
