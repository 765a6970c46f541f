//! Rows of `volume status`: keys as the stock CLI reads them.
//!
//! Facts: glusterd-op-sm.c:3508-3760, glusterd-utils.c:10480-10700 (v10.3).

use super::common::{PoolStatus, shown_host};
use crate::model::{Brick, NodeId, TaskKind, Volume};
use crate::ops::{BrickStatus, PlanContext};
use crate::rpc::Dict;
use crate::supervise::ServiceKind;
use std::collections::BTreeMap;

/// The processes that a form shows.
pub struct Shown<'v> {
    /// With the number of the row.
    pub bricks: Vec<(usize, &'v Brick)>,
    /// Of every node.
    pub services: Vec<&'static ServiceKind>,
}

impl Shown<'_> {
    /// Returns how many rows there are, and where those of each node's services begin. Nodes that did not respond
    /// have none.
    pub fn add(
        &self,
        cx: &PlanContext<'_>,
        status: &PoolStatus,
        reply: &mut Dict,
    ) -> (u64, BTreeMap<NodeId, usize>) {
        let mut count = 0;
        let mut last = -1;
        for (index, brick) in &self.bricks {
            last = last.max(*index as i64);
            if let Some(node) = status.node(brick.node) {
                let row = node.brick(brick);
                add_brick(brick, row.unwrap_or(&BrickStatus::default()), *index, reply);
                count += 1;
            }
        }
        reply.set_int("brick-index-max", last);
        let first = last + 1;
        let (mut index, mut begins) = (first, BTreeMap::new());
        for node in cx.alive() {
            let Some(rows) = status.node(node) else { continue };
            begins.insert(node, usize::try_from(index).expect("counted from 0"));
            for service in &self.services {
                let row = rows.service(service);
                let key = |field: &str| format!("brick{index}.{field}");
                reply.set_str(key("hostname"), service.title);
                reply.set_str(key("path"), shown_host(cx.view, node));
                reply.set_str(key("peerid"), node.to_string());
                reply.set_int(key("port"), row.map_or(0, |row| row.port));
                reply.set_int(key("pid"), row.and_then(|row| row.pid).map_or(-1, i64::from));
                reply.set_int(key("status"), u32::from(row.is_some_and(|row| row.online)));
                index += 1;
            }
        }
        reply.set_int("other-count", index - first);
        reply.set_int("hot_brick_count", -1);
        reply.set_int("type", -1);
        (count + (index - first) as u64, begins)
    }
}

fn add_brick(brick: &Brick, row: &BrickStatus, index: usize, reply: &mut Dict) {
    let key = |field: &str| format!("brick{index}.{field}");
    reply.set_str(key("hostname"), &brick.host);
    reply.set_str(key("path"), &brick.path);
    reply.set_str(key("peerid"), brick.node.to_string());
    reply.set_int(key("port"), row.port);
    reply.set_int(key("rdma_port"), 0);
    reply.set_int(key("pid"), row.pid.map_or(-1, i64::from));
    reply.set_int(key("status"), u32::from(row.online));
    let Some(detail) = &row.detail else { return };
    reply.set_int(key("block_size"), detail.block_size);
    reply.set_int(key("free"), detail.free);
    reply.set_int(key("total"), detail.total);
    for (field, count) in
        [("total_inodes", detail.total_inodes), ("free_inodes", detail.free_inodes)]
    {
        if count != 0 {
            reply.set_int(key(field), count);
        }
    }
    reply.set_str(key("device"), &detail.device);
    reply.set_str(key("mnt_options"), &detail.mount_options);
    reply.set_str(key("fs_name"), &detail.fs_name);
    // Without the key the CLI says N/A in text and nothing in XML.
    if !detail.inode_size.is_empty() {
        reply.set_str(key("inode_size"), &detail.inode_size);
    }
}

/// Names and counts by kind of client; the last brick's answer stands, as in stock.
pub fn add_clients(answer: &Dict, reply: &mut Dict) {
    let count: u32 = answer.int("clientcount").unwrap_or(0);
    reply.set_int("client-count", count);
    let mut kinds =
        ["fuse", "gfapi", "rebalance", "glustershd", "quotad", "snapd"].map(|kind| (kind, 0));
    for i in 0..count {
        let key = format!("client{i}.name");
        let Some(name) = answer.lossy_str(&key) else { return };
        if let Some(kind) = kinds.iter_mut().find(|(kind, _)| name.starts_with(kind)) {
            kind.1 += 1;
        }
        reply.set_str(key, &*name);
    }
    for (kind, count) in kinds.into_iter().filter(|(_, count)| *count > 0) {
        reply.set_int(format!("{kind}-count"), count);
    }
}

/// The rebalance or brick removal under way.
pub fn add_tasks(volume: &Volume, reply: &mut Dict) {
    let Some(task) = volume.task.as_ref().filter(|task| !task.over) else {
        reply.set_int("tasks", 0);
        return;
    };
    let removing = task.kind == TaskKind::RemoveBrick;
    reply.set_str("task0.type", if removing { "Remove brick" } else { "Rebalance" });
    reply.set_str("task0.id", task.id.to_string());
    reply.set_int("task0.status", task.status.code());
    if removing {
        reply.set_int("task0.count", task.bricks.len() as u64);
        for (i, brick) in task.bricks.iter().enumerate() {
            reply.set_str(format!("task0.brick{}", i + 1), brick);
        }
    }
    reply.set_int("tasks", 1);
}
