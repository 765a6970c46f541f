//! Which machines have mounts at this node's bricks.

use super::node::{LocalNode, no_such_volume};
use crate::health::{MountsByBrick, mounting_machines};
use crate::model::Refusal;
use crate::volgen::{Spec, VolfileTarget, lookup};
use futures_util::future::join_all;
use std::collections::BTreeSet;

impl LocalNode {
    pub(super) async fn find_mounts(&self, volume: &str) -> Result<MountsByBrick, Refusal> {
        let view = self.store.view();
        let volume = view.volume(volume).ok_or_else(no_such_volume)?;
        let asked = volume.local_bricks(view.me).map(async |(_, brick)| {
            Some((brick.path.clone(), mounting_machines(&self.supervisor, volume, brick).await?))
        });
        Ok(join_all(asked).await.into_iter().flatten().collect())
    }

    /// Addresses, and this node's uuid for clients that come by its socket or by loopback.
    pub(super) fn find_served(&self, volume: &str) -> BTreeSet<String> {
        let view = self.store.view();
        let is_client = |id: &str| match lookup(&view.volumes, id, true) {
            Some(VolfileTarget::Volume { volume: of, spec: Spec::Client { .. }, .. }) => {
                of.name.as_str() == volume
            }
            _ => false,
        };
        let clients = self.clients.volfiles().into_iter().filter(|(id, _)| is_client(id));
        let addresses = clients.map(|(_, at)| at.filter(|at| !at.is_loopback()));
        addresses.map(|at| at.map_or_else(|| view.me.to_string(), |at| at.to_string())).collect()
    }
}
