//! The pool as commands reach it: this node by a call, the others by messages, or directly (`direct`).
//!
//! Every member that is up acts on a change; a command waits for those that it concerns. One that
//! goes away meanwhile has not failed; it converges when it comes back.

use super::command::{Commit, NodeRequests};
use super::committed::{CommittedChange, NodeFailed};
use super::mailbox::Mailbox;
use super::node::LocalNode;
use super::request::{AnnounceGrowth, ConvergeTo, NodeRequest, RemoteHooks};
use super::response::{GONE, NodeResponse};
use crate::model::{NodeId, VolumeName};
use crate::store::Edit;
use async_trait::async_trait;
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// A command may have used up its time for a node that does not answer. The CLI waits ten seconds longer.
const UNDO_TIME_MIN: Duration = Duration::from_secs(8);

#[derive(Debug)]
pub struct PoolNodes {
    pub local: Arc<LocalNode>,
    pub mailbox: Arc<Mailbox>,
}

#[async_trait]
impl NodeRequests for PoolNodes {
    async fn send(&self, requests: &[(NodeId, NodeRequest)], until: Instant) -> Vec<NodeResponse> {
        let me = self.local.me();
        let own = requests.iter().filter(|(node, _)| *node == me);
        let own = join_all(own.map(|(_, request)| self.local.respond_within(request, until)));
        let others = requests.iter().filter(|(node, _)| *node != me);
        let others: Vec<_> = others.map(|(node, request)| (*node, request)).collect();
        let (own, others) = tokio::join!(own, self.ask_others(&others, until));
        let (mut own, mut others) = (own.into_iter(), others.into_iter());
        let response = |(node, _): &(NodeId, _)| {
            let next = if *node == me { own.next() } else { others.next() };
            next.expect("one for each request")
        };
        requests.iter().map(response).collect()
    }
}

impl PoolNodes {
    /// Sends requests that are carried out or not; returns the failures.
    pub(super) async fn send_all(
        &self,
        requests: &[(NodeId, NodeRequest)],
        until: Instant,
    ) -> Vec<NodeFailed> {
        let responses = self.send(requests, until).await;
        let nodes = requests.iter().map(|(node, _)| *node);
        nodes.zip(responses).filter_map(|(node, one)| Some((node, one.failure()?))).collect()
    }

    /// Sends requests that take back what nodes have done for a command, also when its time is over.
    pub(super) async fn undo(&self, undo: &[(NodeId, NodeRequest)], until: Instant) {
        let until = until.max(Instant::now() + UNDO_TIME_MIN);
        for (node, why) in self.send_all(undo, until).await {
            tracing::warn!(?node, why, "what was done for a change that was not made stays");
        }
    }

    /// Waits until every node that is concerned and up has acted on the change; all other nodes than
    /// this one run the hooks as well.
    pub(super) async fn converge(
        &self,
        change: &CommittedChange<'_>,
        until: Instant,
    ) -> Vec<NodeFailed> {
        let view = self.local.store.view();
        let busy: BTreeSet<NodeId> = change.first.iter().map(|(node, _)| *node).collect();
        let others = self.others(&(&change.concerned.among(&view.alive) | &busy));
        let request = NodeRequest::from(ConvergeTo {
            revision: change.revision.0,
            volumes: change.volumes.iter().map(ToString::to_string).collect(),
            hooks: change.hooks.map(|hooks| RemoteHooks {
                event: hooks.event.to_owned(),
                pre: hooks.pre.clone(),
                is_pre_done: change.are_pre_hooks_done,
                post: hooks.post.clone(),
                change_stays: change.stays,
            }),
            first: change.first.iter().map(|(node, first)| (node.0, first.clone())).collect(),
        });
        let responses = async {
            // Nobody else is there, or would do more than it does of itself.
            let nobody = others.is_empty() && (change.hooks.is_none() || view.alive.len() < 2);
            if nobody { vec![] } else { self.mailbox.tell(&request, others.clone(), until).await }
        };
        let me = self.local.me();
        let own = change.first.iter().filter(|(node, _)| *node == me).map(|(_, first)| first);
        let own = self.local.converge(change.revision, change.volumes, own, until);
        let (mut failed, responses) = tokio::join!(own, responses);
        let alive = &self.local.store.view().alive;
        for (node, response) in others.into_iter().zip(responses) {
            match response {
                NodeResponse::Refused { text, .. } => failed.push((node, text)),
                NodeResponse::Silent(why) if busy.contains(&node) => failed.push((node, why)),
                NodeResponse::Silent(why) if alive.contains(&node) && !why.ends_with(GONE) => {
                    tracing::warn!(why, "a node has not acted on a change in time");
                    failed.push((node, "Please check log file for details.".to_owned()));
                }
                _ => {}
            }
        }
        failed
    }

    /// Bricks that joined run on every node that is up: now clients hear of them, whichever node they
    /// listen to. A node that does not hear this announces them a while later.
    pub(super) async fn announce_growth(&self, commit: &Commit, until: Instant) {
        // This node holds nothing if it has lost the coordination service for a moment, and the others do.
        let committed = |name: &VolumeName| {
            commit.edits.iter().find_map(|edit| match edit {
                Edit::PutVolume(it) if it.name == *name && commit.new_bricks.is_some() => {
                    Some(it.version)
                }
                _ => None,
            })
        };
        let held = |name: &VolumeName| {
            Some((
                name.to_string(),
                self.local.converger.held_at(name).or_else(|| committed(name))?,
            ))
        };
        let volumes: Vec<(String, u32)> = commit.converge.iter().filter_map(held).collect();
        if volumes.is_empty() {
            return;
        }
        let others = self.others(&self.local.store.view().alive);
        let request = AnnounceGrowth { volumes: volumes.clone() }.into();
        let here = tokio::time::timeout_at(until, self.local.announce_growth(&volumes));
        let _announced_either_way = tokio::join!(here, self.mailbox.tell(&request, others, until));
    }

    pub(super) fn others(&self, nodes: &BTreeSet<NodeId>) -> Vec<NodeId> {
        let me = self.local.me();
        nodes.iter().copied().filter(|node| *node != me).collect()
    }
}
