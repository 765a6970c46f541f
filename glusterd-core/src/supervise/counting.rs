//! Keeps what rebalance processes report, in a file of their volume.

use super::counters::TaskCounters;
use super::supervisor::Supervisor;
use crate::model::{Counts, NodeId, VolumeName};
use uuid::Uuid;

/// Of the file.
const BYTES_MAX: u64 = 4096;

impl Supervisor {
    /// Takes in what the process of a task reports, if it reported something, and returns what this node
    /// has counted for the task over all its processes. That is kept and never becomes less.
    pub async fn count(
        &self,
        me: NodeId,
        volume: &VolumeName,
        task: Uuid,
        reported: Option<Counts>,
    ) -> Counts {
        let heard = |known: TaskCounters| reported.map_or(known, |counts| known.heard(counts));
        self.counted(me, volume, task, heard).await
    }

    /// Changes the counters of a volume's task and keeps it. The file is the daemon's memory: it is
    /// read once, and a damaged one counts as none. Its folder is made with the first process.
    pub(super) async fn counted(
        &self,
        me: NodeId,
        name: &VolumeName,
        task: Uuid,
        change: impl FnOnce(TaskCounters) -> TaskCounters + Send,
    ) -> Counts {
        let mut all = self.counters.lock().await;
        let path = self.host.dirs().rebalance_counts_file(name, me);
        let known = match all.get(name) {
            Some(known) => Some(*known),
            None => TaskCounters::parse(&self.host.text_of(&path, BYTES_MAX).await),
        };
        let known = known.filter(|known| known.task == task);
        let after = change(known.unwrap_or(TaskCounters::new(task)));
        // Who only looks may name a former task, and must not displace the counters of the present one.
        if known.is_none() && after == TaskCounters::new(task) {
            return after.total();
        }
        if known != Some(after)
            && let Err(error) = self.host.write(&path, after.to_text().as_bytes()).await
        {
            tracing::warn!(path, %error, "what a rebalance has counted is not kept");
        }
        all.insert(name.clone(), after);
        after.total()
    }
}
