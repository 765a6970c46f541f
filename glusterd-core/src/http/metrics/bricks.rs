//! Figures of this node's own bricks and processes, as they were sampled last.

use super::text::{FigureOf, gauge};
use crate::health::{NodeSample, own_pid};
use crate::host::{BrickUsage, ProcessUsage};
use crate::http::api::model::layout_word;
use crate::http::context::HttpContext;
use crate::model::{Brick, Kind, Volume};
use crate::store::View;
use crate::supervise::{BrickKey, daemons_of};
use prometheus_client::encoding::DescriptorEncoder;
use std::fmt::Result;

/// A brick of this node with the place that it has in its volume.
struct OwnBrick<'v> {
    volume: &'v Volume,
    brick: &'v Brick,
    subvolume: String,
    usage: Option<BrickUsage>,
    pid: Option<i32>,
}

/// A process by the labels that gluster-prometheus gives it.
struct OwnProcess<'v> {
    name: &'static str,
    volume: &'v str,
    brick: &'v str,
    usage: ProcessUsage,
}

pub fn encode(context: &HttpContext, view: &View, encoder: &mut DescriptorEncoder<'_>) -> Result {
    let sample = context.sampler.latest();
    let bricks: Vec<OwnBrick<'_>> = view
        .volumes
        .values()
        .flat_map(|volume| volume.local_bricks(view.me).map(move |own| (volume, own)))
        .map(|(volume, (index, brick))| OwnBrick {
            volume,
            brick,
            subvolume: subvolume(volume, index),
            usage: sample.bricks.get(&BrickKey::new(&volume.name, &brick.path)).copied(),
            pid: context.supervisor.brick(&volume.name, &brick.path).map(|running| running.pid),
        })
        .collect();
    states(&bricks, encoder)?;
    room(&bricks, encoder)?;
    processes(&own_processes(context, view, &sample, &bricks), &view.me.to_string(), encoder)
}

/// As gluster-prometheus calls it.
fn subvolume(volume: &Volume, index: usize) -> String {
    format!("{}-{}-{}", volume.name, layout_word(volume.layout.kind), index / volume.layout.leaf())
}

fn states(bricks: &[OwnBrick<'_>], encoder: &mut DescriptorEncoder<'_>) -> Result {
    let started = bricks.iter().filter(|own| own.volume.is_started());
    let rows = started.map(|own| {
        let OwnBrick { volume, brick, pid, .. } = own;
        let (volume, host, path) =
            (volume.name.to_string(), brick.host.clone(), brick.path.clone());
        let process = pid.map(|pid| pid.to_string()).unwrap_or_default();
        ([volume, host, path, brick.node.to_string(), process], u32::from(pid.is_some()))
    });
    let labels = ["volume", "hostname", "brick_path", "peer_id", "pid"];
    gauge(encoder, "gluster_brick_up", "1: the brick runs", labels, rows)?;
    let copied = bricks.iter().filter(|own| own.volume.layout.kind != Kind::Distribute);
    let rows = copied.filter_map(|own| {
        let OwnBrick { volume, brick, usage, .. } = own;
        Some(([volume.name.as_str(), &brick.path, &brick.host], usage.as_ref()?.to_heal))
    });
    let help = "Files of which another copy of the brick lacks something";
    gauge(encoder, "gluster_volume_heal_count", help, ["volume", "brick_path", "host"], rows)
}

fn room(bricks: &[OwnBrick<'_>], encoder: &mut DescriptorEncoder<'_>) -> Result {
    let figures: [FigureOf<BrickUsage>; 6] = [
        ("gluster_brick_capacity_bytes_total", "Size of the brick's file system", |usage| {
            usage.total_bytes
        }),
        ("gluster_brick_capacity_free_bytes", "What is free of it", |usage| usage.free_bytes),
        ("gluster_brick_capacity_used_bytes", "What is used of it", |usage| {
            usage.total_bytes.saturating_sub(usage.free_bytes)
        }),
        ("gluster_brick_inodes_total", "Inodes of the brick's file system", |usage| {
            usage.total_inodes
        }),
        ("gluster_brick_inodes_free", "Those that are free", |usage| usage.free_inodes),
        ("gluster_brick_inodes_used", "Those that are used", |usage| {
            usage.total_inodes.saturating_sub(usage.free_inodes)
        }),
    ];
    for (name, help, value) in figures {
        let rows = bricks.iter().filter_map(|own| {
            let OwnBrick { volume, brick, subvolume, usage, .. } = own;
            let labels =
                [&*brick.host, &brick.id, &brick.path, volume.name.as_str(), subvolume.as_str()];
            Some((labels, value(usage.as_ref()?)))
        });
        let labels = ["host", "id", "brick_path", "volume", "subvolume"];
        gauge(encoder, name, help, labels, rows)?;
    }
    Ok(())
}

fn own_processes<'v>(
    context: &HttpContext,
    view: &'v View,
    sample: &NodeSample,
    bricks: &[OwnBrick<'v>],
) -> Vec<OwnProcess<'v>> {
    let usage = |pid: i32| sample.processes.get(&pid).copied();
    let of_brick = |own: &OwnBrick<'v>| {
        let (volume, brick) = (own.volume.name.as_str(), own.brick.path.as_str());
        Some(OwnProcess { name: "glusterfsd", volume, brick, usage: usage(own.pid?)? })
    };
    let mut found: Vec<OwnProcess<'v>> = bricks.iter().filter_map(of_brick).collect();
    let mut seen = Vec::new();
    for volume in view.started() {
        for kind in daemons_of(volume) {
            let Some(running) = context.supervisor.service(kind.name, &volume.name) else {
                continue;
            };
            let Some(usage) = usage(running.pid).filter(|_| !seen.contains(&running.pid)) else {
                continue;
            };
            // One process may serve many volumes.
            seen.push(running.pid);
            found.push(OwnProcess { name: kind.name, volume: "", brick: "", usage });
        }
    }
    let own = usage(own_pid());
    found.extend(own.map(|usage| OwnProcess { name: "glusterd", volume: "", brick: "", usage }));
    found
}

fn processes(
    processes: &[OwnProcess<'_>],
    me: &str,
    encoder: &mut DescriptorEncoder<'_>,
) -> Result {
    let figures: [FigureOf<ProcessUsage, f64>; 4] = [
        ("gluster_resident_memory_bytes", "Memory that the process uses", |usage| {
            usage.resident_bytes as f64
        }),
        ("gluster_virtual_memory_bytes", "Addresses that the process uses", |usage| {
            usage.virtual_bytes as f64
        }),
        ("gluster_elapsed_time_seconds", "Since the process was started", |usage| {
            usage.age.as_secs_f64()
        }),
        ("gluster_cpu_percentage", "Of its time, what it has used a processor for", |usage| {
            100.0 * usage.processor.as_secs_f64() / usage.age.as_secs_f64().max(1.0)
        }),
    ];
    for (name, help, value) in figures {
        let row = |process: &OwnProcess<'_>| {
            let OwnProcess { name, volume, brick, usage } = process;
            ([volume, me, brick, name].map(str::to_owned), value(usage))
        };
        let labels = ["volume", "peerid", "brick_path", "name"];
        gauge(encoder, name, help, labels, processes.iter().map(row))?;
    }
    Ok(())
}
