//! `volume status` in all its forms; its rows are in `status_rows`.
//!
//! Facts: glusterd-op-sm.c:1730-1935 (staging), :3508-3760 (rows), glusterd-utils.c:10480-10700
//! (merging), cli1-xdr.x `gf_cli_status_type` (v10.3).

use super::common::{self, CommandArgs, PoolStatus};
use super::hosts::find_brick;
use super::status_rows::{Shown, add_clients, add_tasks};
use crate::model::{NodeId, Refusal, Release, Volume};
use crate::ops::{CallBrick, CallService, Commit, Operation, PlanContext};
use crate::rpc::Dict;
use crate::rpc::brick::BrickProc;
use crate::supervise::{SERVICES, ServiceKind};
use async_trait::async_trait;
use std::collections::BTreeMap;

pub mod flag {
    pub const MEM: u32 = 0x1;
    pub const CLIENTS: u32 = 0x2;
    pub const INODE: u32 = 0x4;
    pub const FD: u32 = 0x8;
    pub const CALLPOOL: u32 = 0x10;
    pub const DETAIL: u32 = 0x20;
    pub const TASKS: u32 = 0x40;
    pub const CLIENT_LIST: u32 = 0x80;
    pub const FORM: u32 = 0xff;
    pub const ALL: u32 = 0x200;
    pub const BRICK: u32 = 0x400;
    pub const NFS: u32 = 0x800;
    /// Answered by the processes themselves.
    pub const LIVE: u32 = MEM | CLIENTS | INODE | FD | CALLPOOL | CLIENT_LIST;
}

/// STATUS_VOLUME.
pub struct VolumeStatus {
    flags: u32,
    /// `None`: the names of all volumes.
    volume: Option<String>,
    brick: Option<String>,
}

impl VolumeStatus {
    pub fn parse(dict: &Dict) -> Result<VolumeStatus, Refusal> {
        let args = CommandArgs(dict);
        let flags: u32 = args.number("cmd", "Unable to get status type")?;
        let volume = match flags & flag::ALL {
            0 => Some(args.volname()?),
            _ => None,
        };
        let brick = match flags & flag::BRICK {
            0 => None,
            _ => Some(args.text("brick", "Unable to get brick")?),
        };
        Ok(VolumeStatus { flags, volume, brick })
    }

    fn has(&self, flags: u32) -> bool {
        self.flags & flags != 0
    }

    /// The one service that is asked about.
    fn service(&self) -> Option<&'static ServiceKind> {
        SERVICES.into_iter().find(|service| self.has(service.status_flag))
    }

    fn check(&self, volume: &Volume, release: Release) -> Result<(), Refusal> {
        if !volume.is_started() {
            return Err(Refusal::staged(format!("Volume {} is not started", volume.name)));
        }
        // Without that server the word means nothing, as in stock: all processes are shown.
        if self.has(flag::NFS) && release.has_nfs_server {
            let text = format!("NFS server is disabled for volume {}", volume.name);
            return Err(Refusal::staged(text));
        }
        match self.service() {
            Some(service) if !(service.is_listed)(volume) => {
                Err(Refusal::staged((service.missing)(volume)))
            }
            _ => Ok(()),
        }
    }

    /// The processes to show.
    fn shown<'v>(&self, volume: &'v Volume, brick: Option<usize>) -> Shown<'v> {
        let listed = |service: &&ServiceKind| (service.is_listed)(volume);
        let all = || volume.bricks.iter().enumerate().collect();
        let (bricks, services) = match (self.service(), brick) {
            (Some(service), _) => (vec![], vec![service]),
            (None, Some(at)) => (vec![(0, &volume.bricks[at])], vec![]),
            // Only the plain table has rows of services.
            (None, None) if self.has(flag::FORM) => (all(), vec![]),
            (None, None) => (all(), SERVICES.into_iter().filter(listed).collect()),
        };
        Shown { bricks, services }
    }

    /// Asks the running ones what the form is about: on which node, at which row, what. `begins`: the rows of each
    /// node's services.
    async fn ask_processes(
        &self,
        cx: &PlanContext<'_>,
        volume: &Volume,
        shown: &Shown<'_>,
        status: &PoolStatus,
        begins: &BTreeMap<NodeId, usize>,
    ) -> Vec<(NodeId, usize, Dict)> {
        let mut input = Dict::new();
        input.set_int("cmd", self.flags);
        input.set_str("volname", volume.name.as_str());
        input.set_str("vol-id", volume.id.to_string());
        if let Some(brick) = &self.brick {
            input.set_str("brick", brick);
        }
        if let Some(service) = self.service() {
            let call = CallService {
                service: service.name.to_owned(),
                volume: volume.name.to_string(),
                procedure: BrickProc::NODE_STATUS.0,
                name: String::new(),
                input: input.encode(),
            };
            let mut nodes = cx.alive();
            nodes.retain(|node| status.node(*node).is_some_and(|rows| rows.runs(service)));
            let responses = cx.ask_all(nodes, call).await.into_iter();
            let row = |node: &NodeId| begins.get(node).copied();
            return responses
                .filter_map(|(node, dict)| Some((node, row(&node)?, dict.ok()?)))
                .collect();
        }
        let mut rows = Vec::new();
        let mut calls = Vec::new();
        for (row, brick) in &shown.bricks {
            if status.is_online(brick) == Some(true) {
                input.set_str("brick-name", &brick.path);
                let call = CallBrick::new(volume, brick, BrickProc::STATUS, &input);
                calls.push((brick.node, CallBrick { name: String::new(), ..call }));
                rows.push(*row);
            }
        }
        let responses = rows.into_iter().zip(cx.ask_each(calls).await);
        responses.filter_map(|(row, (node, dict))| Some((node, row, dict.ok()?))).collect()
    }

    async fn add_rows(
        &self,
        cx: &PlanContext<'_>,
        volume: &Volume,
        brick: Option<usize>,
        reply: &mut Dict,
    ) -> Result<(), Refusal> {
        let detail = self.has(flag::DETAIL);
        let status = PoolStatus::ask(cx, cx.alive(), volume.name.as_str(), detail).await?;
        // As in stock the reply then has no counts, by which the CLI exits with an error.
        if brick.is_some_and(|at| status.node(volume.bricks[at].node).is_none()) {
            return Ok(());
        }
        let shown = self.shown(volume, brick);
        let (mut count, begins) = shown.add(cx, &status, reply);
        if self.has(flag::LIVE) {
            let answers = self.ask_processes(cx, volume, &shown, &status, &begins).await;
            let here = answers.iter().filter(|(node, ..)| *node == cx.view.me).count() as u64;
            for (_, row, answer) in answers {
                if self.has(flag::CLIENT_LIST) {
                    add_clients(&answer, reply);
                    continue;
                }
                for (key, value) in answer.iter() {
                    reply.set_bytes(format!("brick{row}.{key}"), value);
                }
            }
            // Stock counts the processes of the answering node twice, all but the first.
            if !self.has(flag::CLIENT_LIST) {
                count += here.saturating_sub(1);
            }
        }
        reply.set_int("count", count);
        Ok(())
    }
}

/// Refuses the forms that can take memory without end; for TCP, where nobody says who he is.
///
/// # Errors
/// The request is for one of them.
pub fn refuse_costly_status(request: &Dict) -> Result<(), Refusal> {
    let has = |flags: u32| request.int::<u32>("cmd").unwrap_or_default() & flags != 0;
    // Whoever may mount a volume makes these as long as he likes, by opening files.
    if has(flag::INODE | flag::FD | flag::CALLPOOL) {
        return Err(Refusal::handler(
            "Open files, inodes and pending calls are shown on the nodes of the pool alone",
        ));
    }
    // A service of release 10 never frees its answer (glusterfsd-mgmt.c:1579, :1642, v10.3).
    if has(flag::LIVE) && SERVICES.into_iter().any(|service| has(service.status_flag)) {
        return Err(Refusal::handler(
            "The memory and the clients of a service are shown on the nodes of the pool alone",
        ));
    }
    Ok(())
}

#[async_trait]
impl Operation for VolumeStatus {
    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let Some(name) = &self.volume else {
            for (i, name) in cx.view.volumes.keys().enumerate() {
                reply.set_str(format!("vol{i}"), name.as_str());
            }
            reply.set_int("vol_count", cx.view.volumes.len() as u64);
            return Ok(None);
        };
        let volume = common::volume(cx.view, name)?;
        self.check(volume, cx.view.release)?;
        let brick = match &self.brick {
            None => None,
            Some(text) => {
                let unknown = || Refusal::staged(format!("No brick {text} in volume {name}"));
                Some(find_brick(cx, volume, text).await?.ok_or_else(unknown)?)
            }
        };
        reply.set_str("vol-id", volume.id.to_string());
        if !self.has(flag::TASKS) {
            self.add_rows(cx, volume, brick, reply).await?;
        }
        let is_whole =
            !self.has(flag::FORM | flag::NFS) && self.service().is_none() && brick.is_none();
        if is_whole || self.has(flag::TASKS) {
            add_tasks(volume, reply);
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::scripted::ScriptedNodes;
    use crate::ops::{NodeRequest, NodeResponse, NodeStatus, ServiceRow};
    use crate::supervise::SELF_HEAL;
    use crate::supervise::sample::{self, ME, OTHER};

    /// `status v shd mem`: what each daemon says stands in the row of its node.
    #[test]
    fn every_nodes_daemon_has_its_own_answer() {
        let mut view = sample::with_other(sample::view(vec![sample::volume("v", &["/a", "/b"])]));
        view.alive.insert(OTHER);
        let nodes = ScriptedNodes::new(|node, request| match request {
            NodeRequest::Status(_) => {
                let title = SELF_HEAL.title.to_owned();
                let shd = ServiceRow { title, online: true, ..ServiceRow::default() };
                NodeResponse::Status(NodeStatus { bricks: vec![], services: vec![shd] })
            }
            _ => {
                let mut answer = Dict::new();
                answer.set_str("mallinfo.arena", node.to_string());
                NodeResponse::Dict(answer.encode())
            }
        });
        let cmd = (SELF_HEAL.status_flag | flag::MEM).to_string();
        let request: Dict = [("volname", "v"), ("cmd", &*cmd)].into_iter().collect();
        let mut reply = Dict::new();
        nodes.run(&VolumeStatus::parse(&request).unwrap(), &view, &mut reply).unwrap();
        for (row, node) in [ME, OTHER].into_iter().enumerate() {
            let value = |key: &str| reply.str(&format!("brick{row}.{key}"));
            let id = node.to_string();
            assert_eq!((value("peerid"), value("mallinfo.arena")), (Some(&*id), Some(&*id)));
        }
    }
}
