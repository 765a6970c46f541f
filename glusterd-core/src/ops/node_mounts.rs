//! Which machines have mounts at this node's bricks.

use super::node::{LocalNode, no_such_volume};
use crate::health::{MountsByBrick, mounting_machines};
use crate::model::Refusal;
use futures_util::future::join_all;

impl LocalNode {
    pub(super) async fn find_mounts(&self, volume: &str) -> Result<MountsByBrick, Refusal> {
        let view = self.store.view();
        let volume = view.volume(volume).ok_or_else(no_such_volume)?;
        let asked = volume.local_bricks(view.me).map(async |(_, brick)| {
            Some((brick.path.clone(), mounting_machines(&self.supervisor, volume, brick).await?))
        });
        Ok(join_all(asked).await.into_iter().flatten().collect())
    }
}
