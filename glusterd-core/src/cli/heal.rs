//! `volume heal` but for what `glfsheal` does itself (info, split-brain resolution).
//!
//! Facts: glusterd-volume-ops.c:645-756, 1560-1720; glusterd-op-sm.c `glusterd_bricks_select_heal_volume`;
//! glusterd-utils.c `_heal_volume_add_shd_rsp` (v10.3).

use super::common::{CommandArgs, PoolStatus, handler_volume, some_holders};
use super::set::SetVolume;
use super::unhealed::refuse_granular_healing;
use crate::model::{Brick, BrickSpec, Kind, NodeId, Refusal, Volume};
use crate::ops::{
    Access, CLI_LONG_TIMEOUT, CallService, Commit, NodeError, Operation, PlanContext,
};
use crate::rpc::Dict;
use crate::rpc::brick::BrickProc;
use crate::supervise::{SELF_HEAL, self_heal_enabled};
use async_trait::async_trait;
use std::time::Duration;

/// `gf_xl_afr_op_t` (libglusterfs/src/glusterfs/glusterfs.h).
pub mod op {
    pub const INDEX: u32 = 1;
    pub const FULL: u32 = 2;
    pub const INDEX_SUMMARY: u32 = 3;
    pub const HEALED: u32 = 4;
    pub const FAILED: u32 = 5;
    pub const SPLIT_BRAIN: u32 = 6;
    pub const STATISTICS: u32 = 7;
    pub const COUNT: u32 = 8;
    pub const COUNT_PER_REPLICA: u32 = 9;
    pub const ENABLE: u32 = 12;
    pub const DISABLE: u32 = 13;
    pub const GRANULAR_ENABLE: u32 = 15;
    pub const GRANULAR_DISABLE: u32 = 16;
}

/// In a request for granular healing that does not come from stock's CLI, which looks by itself whether files wait to be healed.
pub const IF_HEALED: &str = "if-healed";

/// HEAL_VOLUME.
pub struct Heal {
    volume: String,
    op: u32,
    /// Host and path of the brick whose replica set is asked about.
    replica_of: Option<BrickSpec>,
    request: Dict,
}

impl Heal {
    pub fn parse(dict: &Dict) -> Result<Heal, Refusal> {
        Ok(Heal {
            volume: CommandArgs(dict).text("volname", "Unable to find volume name")?,
            op: CommandArgs(dict).number("heal-op", "operation failed")?,
            replica_of: dict.str("per-replica-cmd-path").map(|path| BrickSpec {
                host: dict.str("per-replica-cmd-hostname").unwrap_or_default().to_owned(),
                path: path.to_owned(),
            }),
            request: dict.clone(),
        })
    }

    /// The option that the enable and disable forms set.
    fn switch(&self, volume: &Volume) -> Result<Option<(&'static str, &'static str)>, Refusal> {
        let option = match (self.op, volume.layout.kind) {
            (op::ENABLE | op::DISABLE, Kind::Replicate) => "cluster.self-heal-daemon",
            (op::ENABLE | op::DISABLE, Kind::Disperse) => "cluster.disperse-self-heal-daemon",
            (op::GRANULAR_ENABLE | op::GRANULAR_DISABLE, Kind::Replicate) => {
                "cluster.granular-entry-heal"
            }
            (op::ENABLE | op::DISABLE | op::GRANULAR_ENABLE | op::GRANULAR_DISABLE, _) => {
                return Err(Refusal::handler("operation failed"));
            }
            _ => return Ok(None),
        };
        let on = matches!(self.op, op::ENABLE | op::GRANULAR_ENABLE);
        Ok(Some((option, if on { "enable" } else { "disable" })))
    }

    fn check(&self, volume: &Volume) -> Result<(), Refusal> {
        let no = |text: String| Err(Refusal::staged(text));
        if !volume.is_started() {
            return no(format!("Volume {} is not started.", volume.name));
        }
        // Of a plain volume too: it has none.
        if !self_heal_enabled(volume) {
            return no(format!(
                "Self-heal-daemon is disabled. Heal will not be triggered on volume {}",
                volume.name
            ));
        }
        match self.op {
            op::INDEX | op::FULL => Ok(()),
            op::INDEX_SUMMARY
            | op::SPLIT_BRAIN
            | op::STATISTICS
            | op::COUNT
            | op::COUNT_PER_REPLICA => match volume.layout.kind {
                Kind::Replicate => Ok(()),
                _ => no(format!(
                    "This command is supported for only volume of replicated type. Volume {} is \
                     not of type replicate",
                    volume.name
                )),
            },
            op::HEALED | op::FAILED => no(format!(
                "Command not supported. Please use \"gluster volume heal {} info\" and logs to \
                 find the heal information.",
                volume.name
            )),
            _ => no("Invalid heal-op".to_owned()),
        }
    }

    /// Subvolumes that `node` is asked about. Stock's daemon has one brick of each crawled for `full`. That crawl finds only what its brick
    /// has, so all nodes are asked for it too.
    fn subvolumes(&self, volume: &Volume, node: NodeId) -> Vec<usize> {
        let leaf = volume.layout.leaf();
        let at = self.replica_of.as_ref().and_then(|spec| {
            // Stock takes the first path that begins like this one, on whatever host.
            let alike = |brick: &Brick| brick.path.starts_with(&spec.path);
            let exact = volume.position(&spec.host, &spec.path);
            exact.or_else(|| volume.bricks.iter().position(alike))
        });
        let is_asked = |(i, group): &(usize, &[Brick])| {
            let is_meant = self.op != op::COUNT_PER_REPLICA || at.is_some_and(|at| at / leaf == *i);
            is_meant && group.iter().any(|brick| brick.node == node)
        };
        volume.bricks.chunks(leaf).enumerate().filter(is_asked).map(|(i, _)| i).collect()
    }

    /// The call into a node's self-heal daemon, if it has anything to do with the form.
    fn call(&self, volume: &Volume, node: NodeId) -> Option<CallService> {
        let subvolumes = self.subvolumes(volume, node);
        if subvolumes.is_empty() {
            return None;
        }
        let kind = if volume.layout.kind == Kind::Disperse { "disperse" } else { "replicate" };
        let mut input = self.request.clone();
        add_bricks(volume, &mut input);
        input.set_str("vol-id", volume.id.to_string());
        for (i, subvolume) in subvolumes.iter().enumerate() {
            let xlator = format!("{}-{kind}-{subvolume}", volume.name);
            input.set_str(format!("xl-{i}"), &xlator);
            input.set_int(xlator, *subvolume as u64);
        }
        input.set_int("xl-op", self.op);
        input.set_int("count", subvolumes.len() as u64);
        Some(CallService {
            service: SELF_HEAL.name.to_owned(),
            volume: volume.name.to_string(),
            procedure: BrickProc::XLATOR_OP.0,
            name: String::new(),
            input: input.encode(),
        })
    }

    /// A daemon counts bricks by subvolume and child; users by place in the volume.
    fn reply_key(&self, volume: &Volume, node: NodeId, key: &str) -> Option<String> {
        let (head, rest) = match self.op {
            op::STATISTICS => key.split_once('-')?,
            _ => ("", key),
        };
        let (subvolume, rest) = rest.split_once('-')?;
        let (child, field) = rest.split_once('-')?;
        let subvolume: usize = subvolume.parse().ok()?;
        let child: usize = child.parse().ok()?;
        let index = subvolume.checked_mul(volume.layout.leaf())?.checked_add(child)?;
        let of_node = volume.bricks.get(index).is_some_and(|brick| brick.node == node);
        if !of_node && (self.op == op::STATISTICS || field == "status") {
            return None;
        }
        Some(match head {
            "" => format!("{index}-{field}"),
            head => format!("{head}-{index}-{field}"),
        })
    }
}

fn add_bricks(volume: &Volume, dict: &mut Dict) {
    for (i, brick) in volume.bricks.iter().enumerate() {
        dict.set_str(format!("{i}-hostname"), &brick.host);
        dict.set_str(format!("{i}-path"), &brick.path);
    }
}

#[async_trait]
impl Operation for Heal {
    fn patience(&self) -> Duration {
        CLI_LONG_TIMEOUT
    }

    fn access(&self) -> Access {
        Access::change_if(self.op >= op::ENABLE, &self.volume)
    }

    fn can_do_without_lost_node(&self) -> bool {
        self.op >= op::ENABLE
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let volume = handler_volume(cx.view, &self.volume)?;
        let switch = self.switch(volume)?;
        if self.request.contains(IF_HEALED) {
            refuse_granular_healing(cx, volume).await?;
        }
        let mut results = Vec::new();
        let commit = match switch {
            Some((key, value)) => {
                SetVolume::switch(&self.volume, key, value).run(cx, &mut Dict::new()).await?
            }
            None => {
                self.check(volume)?;
                let nodes = some_holders(cx.view, volume)?;
                results = self.heal(cx, volume, nodes).await?;
                None
            }
        };
        add_bricks(volume, reply);
        reply.set_int("count", volume.bricks.len() as u64);
        for (node, dict) in results {
            for (key, value) in dict.iter() {
                if let Some(key) = self.reply_key(volume, node, key) {
                    reply.set_bytes(key, value);
                }
            }
        }
        Ok(commit)
    }
}

impl Heal {
    /// What the self-heal daemons of the nodes answer. Stock refuses where that of the answering node is down.
    async fn heal(
        &self,
        cx: &PlanContext<'_>,
        volume: &Volume,
        nodes: Vec<NodeId>,
    ) -> Result<Vec<(NodeId, Dict)>, Refusal> {
        let me = cx.view.me;
        let status = PoolStatus::ask(cx, nodes.clone(), &self.volume, false).await?;
        if nodes.contains(&me) && !status.node(me).is_some_and(|rows| rows.runs(&SELF_HEAL)) {
            let text = "Self-heal daemon is not running. Check self-heal daemon log file.";
            return Err(Refusal::staged(text));
        }
        let mut calls = Vec::new();
        for node in nodes {
            calls.extend(self.call(volume, node).map(|call| (node, call)));
        }
        // Nobody else does what a full heal wants of a node.
        let is_left_out = |error: &NodeError| error.is_gone() && self.op != op::FULL;
        let answers = cx.ask_each(calls).await.into_iter();
        let answers = answers.filter(|(_, answer)| !answer.as_ref().is_err_and(is_left_out));
        let failed = |_| {
            Refusal::staged(
                "Glusterd Syncop Mgmt brick op 'Heal' failed. Please check glustershd log file for \
                 details.",
            )
        };
        answers.map(|(node, answer)| Ok((node, answer.map_err(failed)?))).collect()
    }
}
