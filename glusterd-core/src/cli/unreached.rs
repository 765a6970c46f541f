//! Nodes that have a session and cannot be reached by the others: etcd or ZooKeeper may have a network of their own.
//!
//! Such a node answers every request by the mailbox, while mounts may reach none of its bricks. Stock's daemon has it as disconnected.

use super::common::holders;
use crate::model::{NodeId, Refusal, Volume, daemon_port};
use crate::ops::{ContactPort, PlanContext};
use futures_util::future::try_join_all;
use std::collections::BTreeSet;

/// Members that try to reach a host.
const WITNESSES_MAX: usize = 3;

/// `bricks`: the node and the host name of each. With the built-in store a node that is cut off has no session, and nothing is tried.
///
/// # Errors
/// One of these hosts takes no connection at the daemons' port from any of the members that try. Those with bricks of the volume come first.
pub async fn refuse_unreached<'b>(
    cx: &PlanContext<'_>,
    volume: &Volume,
    bricks: impl Iterator<Item = (NodeId, &'b str)>,
) -> Result<(), Refusal> {
    let (holders, mut members, port) = (holders(cx.view, volume), cx.alive(), daemon_port());
    members.sort_by_key(|node| !holders.contains(node));
    let check = async |(node, host): (NodeId, &str)| {
        let others = members.iter().copied().filter(|it| *it != node).take(WITNESSES_MAX);
        let answers =
            cx.ask_all(others.collect(), ContactPort { host: host.to_owned(), port }).await;
        let found = Vec::from_iter(answers.into_iter().filter_map(|(_, answer)| answer.ok()));
        // A single witness against this node may be the one that is cut off, and whose brick is to be replaced.
        match found.len() > usize::from(node == cx.view.me) && found.iter().all(Option::is_none) {
            false => Ok(()),
            true => Err(Refusal::staged(format!(
                "Host {host} not connected: it reaches the coordination service, and takes no connection from other nodes at port \
                 {port}. Mounts may not reach its bricks either"
            ))),
        }
    };
    let bricks = BTreeSet::from_iter(bricks.filter(|_| !cx.node.built_in_store));
    try_join_all(Vec::from_iter(bricks.into_iter().map(check))).await.map(drop)
}
