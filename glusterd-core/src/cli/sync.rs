//! `volume sync HOST [VOLUME]`: there is nothing to fetch from anybody.
//!
//! Every node follows the coordinator, so what the command is for has happened already; it still refuses what
//! stock refuses. Facts: glusterd-handler.c:2092-2190, glusterd-op-sm.c:1655 (v10.3).

use super::common::{self, CommandArgs};
use super::hosts::HostTable;
use super::set::of_node;
use crate::model::Refusal;
use crate::ops::{Commit, Operation, PlanContext};
use crate::rpc::Dict;
use async_trait::async_trait;

/// SYNC_VOLUME.
pub struct SyncVolume {
    host: String,
    /// `None`: all of them.
    volume: Option<String>,
}

impl SyncVolume {
    pub fn parse(dict: &Dict) -> Result<SyncVolume, Refusal> {
        let host = CommandArgs(dict).text("hostname", "Failed to get hostname")?;
        if !dict.contains("volname") && !dict.contains("flags") {
            return Err(Refusal::handler("Failed to get volume name or flags"));
        }
        Ok(SyncVolume { host, volume: dict.str("volname").map(str::to_owned) })
    }
}

#[async_trait]
impl Operation for SyncVolume {
    async fn run(&self, cx: &PlanContext<'_>, _: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let hosts = HostTable::look_up(cx, std::slice::from_ref(&self.host)).await?;
        match hosts.node_at(cx.view, &self.host) {
            Some(node) if node == cx.view.me => {
                Err(Refusal::handler("sync from localhost not allowed"))
            }
            None => Err(Refusal::staged(format!("{}, is not a friend", self.host))),
            Some(node) if !cx.view.alive.contains(&node) => {
                Err(Refusal::staged(format!("{}, is not connected at the moment", self.host)))
            }
            Some(node) => {
                let named = self.volume.as_ref().map(|name| common::volume(cx.view, name));
                named.transpose().map(|_| None).map_err(|no| of_node(cx, node, no))
            }
        }
    }
}
