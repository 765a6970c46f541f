//! The folders into which GlusterFS's processes write statistics at intervals.
//!
//! A brick makes them with mode 777 and follows links in them as root, so any user could have it make a file with mode 666 anywhere.
//! They are made for root alone before a process hears of the option.
//!
//! Facts: xlators/debug/io-stats/src/io-stats.c:3059-3120, storage/posix/src/posix-common.c:697 (v10.3).

use super::supervisor::Supervisor;
use crate::model::Volume;
use crate::store::View;
use std::time::Duration;
use tokio::time::timeout;

const INTERVAL: &str = "diagnostics.stats-dump-interval";
/// GlusterFS has these paths built in, whatever the settings say.
const FOLDERS: [&str; 2] = ["/var/lib/glusterd/stats", "/var/log/glusterfs/samples"];
/// Changes and bricks do not wait for a disk that hangs.
const DISK_TIMEOUT: Duration = Duration::from_secs(1);

impl Supervisor {
    /// Closes the folders to users if a volume or a snapshot has statistics written. Failures are logged.
    pub async fn close_statistics(&self, view: &View) {
        let has_them = |volume: &Volume| volume.options.value(INTERVAL).is_some();
        if !view.volumes.values().chain(view.snapshot_volumes()).any(|it| has_them(it)) {
            return;
        }
        for path in FOLDERS {
            let made = timeout(DISK_TIMEOUT, self.host.renew_folder_of_root(path)).await;
            if let Err(error) = made.unwrap_or_else(|late| Err(late.into())) {
                tracing::warn!(path, %error, "users may be able to have bricks overwrite files by links there; reset {INTERVAL}");
            }
        }
    }
}
