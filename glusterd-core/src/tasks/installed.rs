//! Notices that other GlusterFS programs are installed: files and answers are then made for those.

use crate::host::{
    Host, VolfileFilters, certificate_folder, certificate_folder_here, found_release,
    installed_filters,
};
use crate::store::Store;
use std::sync::Arc;
use std::time::Duration;

/// A package manager exchanges the daemon as well, as a rule, so that nobody waits for this.
const LOOK: Duration = Duration::from_secs(10);

/// Looks again and again, for ever. `filters`: those with which volfiles are written; each release has a folder for them.
pub async fn follow_release(store: Arc<Store>, host: Arc<dyn Host>, filters: VolfileFilters) {
    loop {
        tokio::time::sleep(LOOK).await;
        let was = store.view().release;
        if let Some(release) = found_release(&*host).await.filter(|release| *release != was) {
            tracing::info!(%was, now = %release, "another GlusterFS release is installed");
            filters.replace_with(&installed_filters(&*host).await);
            store.set_release(release);
            let certificates = certificate_folder(&*host).await;
            let own = certificate_folder_here().to_string_lossy();
            if certificates != own {
                tracing::warn!(
                    "its programs read certificates in {certificates}, and glusterd reads those in {own} until it is restarted"
                );
            }
        }
    }
}
