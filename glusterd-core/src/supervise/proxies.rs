//! What `gfproxyd` needs beyond other services. It is a client of the bricks for all its mounts, and gets another graph only by a restart.

use super::service::{GFPROXYD, ServiceInstance};
use super::supervisor::Supervisor;
use crate::host::in_own_task;
use crate::model::{Volume, VolumeName};
use crate::store::View;
use std::sync::Arc;

/// The volume, if the service is its proxy.
fn proxied<'v>(view: &'v View, service: ServiceInstance<'_>) -> Option<&'v Arc<Volume>> {
    view.volume(service.volume.filter(|_| service.kind.name == GFPROXYD.name)?)
}

impl Supervisor {
    /// The proxy of a volume whose new sets have yet to start keeps its graph, as mounts do: no file could be made there. A later
    /// `version` ends that, since it may have a new copy.
    pub fn hold_proxy(&self, volume: &VolumeName, version: u32) {
        self.held_proxies.lock().insert(volume.clone(), version);
    }

    /// Ends [`Supervisor::hold_proxy`], and waits until the proxy has been replaced. Failures are logged and tried again.
    pub async fn release_proxy(self: &Arc<Supervisor>, volume: &VolumeName) {
        self.held_proxies.lock().remove(volume);
        let has_proxy =
            |view: &Arc<View>| view.volumes.get(volume).is_some_and(|it| (GFPROXYD.needs)(it));
        if let Some(view) = self.serving.newest().filter(has_proxy) {
            let this = self.clone();
            in_own_task(async move { this.serve(view).await }).await;
        }
    }

    pub(super) fn is_proxy_held(&self, view: &View, service: ServiceInstance<'_>) -> bool {
        proxied(view, service).is_some_and(|volume| {
            self.held_proxies.lock().get(&volume.name).is_some_and(|at| volume.version <= *at)
        })
    }

    /// # Errors
    /// The service is a proxy, and a member knows other bricks or rules of its volume (decision 0135).
    pub(super) async fn refuse_outdated_proxy(
        &self,
        view: &View,
        service: ServiceInstance<'_>,
    ) -> Result<(), String> {
        let Some(volume) = proxied(view, service) else {
            return Ok(());
        };
        match self.why_outdated(view.me, volume).await {
            Some(why) => {
                Err(format!("{why} Its proxy starts once this node follows the pool again."))
            }
            None => Ok(()),
        }
    }
}
