//! Gives real-time priority to the thread by which a brick connects to those who follow its changes: the bitrot daemon, and workers of replication.
//!
//! If the connection is up before that thread has queued it, the brick never sends anything on it, and no file is signed. On a busy machine the
//! thread loses its processor at just that moment. It sleeps at all other times. See docs/decisions/0148.
//! Facts: xlators/features/changelog/src/changelog-ev-handle.c:221-238 (v11.1).

use super::record::Running;
use super::service::has_bitrot;
use super::supervisor::Supervisor;
use crate::host::Command;
use crate::model::{Volume, VolumeId};
use crate::store::View;
use std::collections::HashMap;
use std::time::Duration;

const CONNECTOR_THREAD: &str = "glfs_clogecon";
/// A brick starts the thread when it loads its new volfile, and a shared process may have such threads of other bricks.
const LOOKS_AFTER_CHANGE: u32 = 10;
const CHRT_BOUND: Duration = Duration::from_secs(10);

/// What is known of the processes of such bricks from the last look.
#[derive(Debug, Default)]
pub struct Connectors(HashMap<Running, ProcessConnectors>);

#[derive(Debug, Default)]
struct ProcessConnectors {
    /// Id and version of the volume of each brick that should have such a thread.
    bricks: Vec<(VolumeId, u32)>,
    threads: Vec<i32>,
    /// Since `bricks` have changed.
    looks: u32,
}

fn is_followed(volume: &Volume) -> bool {
    volume.is_started() && (has_bitrot(volume) || !volume.sessions.is_empty())
}

impl Connectors {
    /// To be called every second: followers wait two seconds before they ask a brick to connect.
    pub async fn prefer_new(&mut self, supervisor: &Supervisor, view: &View) {
        let mut processes = HashMap::<Running, Vec<(VolumeId, u32)>>::new();
        for volume in view.volumes.values().filter(|it| is_followed(it)) {
            let running = volume
                .local_bricks(view.me)
                .filter_map(|(_, it)| supervisor.brick(&volume.name, &it.path));
            running
                .for_each(|it| processes.entry(it).or_default().push((volume.id, volume.version)));
        }
        self.0.retain(|process, _| processes.contains_key(process));
        for (process, bricks) in processes {
            let pid = process.pid;
            let known = self.0.entry(process).or_default();
            let looks = if known.bricks == bricks { known.looks.saturating_add(1) } else { 1 };
            if looks > LOOKS_AFTER_CHANGE && known.threads.len() >= bricks.len() {
                continue;
            }
            let threads = supervisor.host.threads(pid, CONNECTOR_THREAD).await.unwrap_or_default();
            for thread in threads.iter().filter(|it| !known.threads.contains(it)) {
                let chrt = Command::new("/usr/bin/chrt").args([
                    "--fifo",
                    "--reset-on-fork",
                    "--pid",
                    "1",
                    &thread.to_string(),
                ]);
                match supervisor.host.run(&chrt, CHRT_BOUND).await {
                    Ok(exit) if exit.is_success() => {}
                    outcome => tracing::warn!(
                        pid,
                        ?outcome,
                        "a thread of a brick gets no real-time priority, so its files may not be signed"
                    ),
                }
            }
            *known = ProcessConnectors { bricks, threads, looks };
        }
    }
}
