//! Counts the signers in processes of bricks, and makes those bricks load their volfiles that `signers` names.

use super::record::{BrickKey, Running};
use super::service::has_bitrot;
use super::signers::{BrickVolfiles, SignerRecord};
use super::supervisor::Supervisor;
use crate::store::View;
use std::collections::{BTreeSet, HashMap};
use tracing::{info, warn};
use xxhash_rust::xxh64::xxh64;

const SIGNER_THREAD: &str = "glfs_brssign";

impl Supervisor {
    /// Looks at the processes of bricks with bitrot detection, and gives them their signers back. To be called every few seconds.
    pub async fn restart_signers(&self, view: &View) {
        let named = self.bricks_without_signer();
        let mut records = HashMap::new();
        for (process, bricks) in self.processes_with_bitrot(view).await {
            let Some(signers) = self.host.threads(process.pid, SIGNER_THREAD).await else {
                continue;
            };
            let mut record = self.signers.lock().get(&process).cloned().unwrap_or_default();
            let has_barrier = bricks.keys().any(|key| self.has_barrier(&key.path));
            let due =
                if has_barrier { Default::default() } else { record.note(bricks, signers.len()) };
            for key in due {
                let Some((of, at)) = key.find(view) else { continue };
                let (volume, brick) = (key.volume.as_str(), key.path.as_str());
                info!(volume, brick, "a brick loads its volfile again to get its signer back");
                if let Err(error) = self.reload_brick(of, at, &process).await {
                    warn!(volume, brick, %error, "a brick was not told to load its volfile");
                }
            }
            records.insert(process, record);
        }
        *self.signers.lock() = records;
        if self.bricks_without_signer() != named {
            self.processes_changed();
        }
    }

    /// Bricks whose process has not got all of its signers back. With multiplexing some of them may have theirs.
    pub fn bricks_without_signer(&self) -> BTreeSet<BrickKey> {
        self.signers.lock().values().flat_map(SignerRecord::lasting_suspects).cloned().collect()
    }

    async fn processes_with_bitrot(&self, view: &View) -> HashMap<Running, BrickVolfiles> {
        let mut processes = HashMap::<Running, BrickVolfiles>::new();
        for volume in view.volumes.values().filter(|it| it.is_started() && has_bitrot(it)) {
            for (at, brick) in volume.local_bricks(view.me) {
                let Some(process) = self.brick(&volume.name, &brick.path) else { continue };
                let key = BrickKey::new(&volume.name, &brick.path);
                let text = self.brick_volfile(volume, at).await.unwrap_or_default();
                processes.entry(process).or_default().insert(key, xxh64(&text, 0));
            }
        }
        processes
    }
}
