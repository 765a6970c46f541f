//! Figures of long work on this node, as they were sampled last: rebalance, and replication to another site.

use super::text::{FigureOf, gauge};
use crate::health::{NodeSample, SampledWorker};
use crate::model::Counts;
use crate::supervise::WorkerReport;
use prometheus_client::encoding::DescriptorEncoder;
use std::fmt::Result;

const TASK_FIGURES: [FigureOf<Counts>; 5] = [
    ("glusterd_rebalance_scanned_files", "Files that this node has looked at", |it| it.scanned),
    ("glusterd_rebalance_moved_files", "Files that this node has moved", |it| it.files),
    ("glusterd_rebalance_moved_bytes", "Their size", |it| it.bytes),
    ("glusterd_rebalance_failed_files", "Files that could not be moved", |it| it.failures),
    ("glusterd_rebalance_skipped_files", "Files that were left where they are", |it| it.skipped),
];

const WORKER_FIGURES: [FigureOf<WorkerReport>; 3] = [
    (
        "glusterd_replication_synced_seconds",
        "The other site has the brick's changes up to this time, in seconds since 1970",
        |it| it.last_synced,
    ),
    ("glusterd_replication_pending_changes", "Changes that the worker has yet to send", |it| {
        it.entry.saturating_add(it.data).saturating_add(it.meta)
    }),
    ("glusterd_replication_failures", "Changes that the worker could not make", |it| it.failures),
];

pub fn encode(sample: &NodeSample, encoder: &mut DescriptorEncoder<'_>) -> Result {
    for (name, help, value) in TASK_FIGURES {
        let rows = sample.tasks.iter().map(|(volume, counts)| ([volume.as_str()], value(counts)));
        gauge(encoder, name, help, ["volume"], rows)?;
    }
    let rows = sample.workers.iter().map(|one| {
        let [volume, secondary, brick] = place(one);
        ([volume, secondary, brick, one.worker.state()], 1)
    });
    let (help, labels) =
        ("The state of a brick's worker", ["volume", "secondary", "brick_path", "state"]);
    gauge(encoder, "glusterd_replication_worker", help, labels, rows)?;
    for (name, help, value) in WORKER_FIGURES {
        // The file of a passive worker tells of the time when it was active.
        let active = sample.workers.iter().filter(|one| one.worker.state() == "Active");
        let rows = active.map(|one| (place(one), value(&one.worker.report)));
        gauge(encoder, name, help, ["volume", "secondary", "brick_path"], rows)?;
    }
    Ok(())
}

fn place(one: &SampledWorker) -> [&str; 3] {
    [one.volume.as_str(), &one.secondary, &one.worker.brick]
}
