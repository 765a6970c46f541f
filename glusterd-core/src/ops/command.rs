//! A command under way: what it is given while it decides, and the change it decides on.

use super::command_hooks::CommandHooks;
use super::new_bricks::JoiningBricks;
use super::patience::CLI_TIMEOUT;
use super::request::{NodeRequest, Request};
use super::response::{NodeError, NodeResponse};
use crate::host::OperatorEvent;
use crate::model::{NodeId, Refusal, Volume, VolumeName};
use crate::rpc::Dict;
use crate::store::{Edit, View};
use async_trait::async_trait;
use parking_lot::Mutex;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// What this daemon was started with, as far as commands show it.
#[derive(Clone, Debug)]
pub struct NodeInfo {
    pub workdir: PathBuf,
    pub rundir: PathBuf,
    pub logdir: PathBuf,
    /// `transport.socket.bind-address`, if set.
    pub bind_address: Option<String>,
    /// `transport.address-family`, if set.
    pub address_family: Option<String>,
    /// First port for bricks.
    pub base_port: u16,
    /// Whether the nodes keep the coordination service themselves.
    pub built_in_store: bool,
    /// The hosts whose daemons run another coordination service, as its URL names them: those with the bricks of `gfapi://`.
    pub service_hosts: Vec<String>,
}

/// Carries requests to nodes: the pool does, and scripts in tests.
#[async_trait]
pub trait NodeRequests: Send + Sync {
    /// All at the same time; responses in the order of the requests.
    async fn send(&self, requests: &[(NodeId, NodeRequest)], until: Instant) -> Vec<NodeResponse>;
}

/// What nodes respond to one request, in the order in which they were asked.
pub type Responses<T> = Vec<(NodeId, Result<T, NodeError>)>;

/// What a command may look at, and whom it may ask. The same view and the same responses give the same plan.
pub struct PlanContext<'a> {
    pub view: &'a View,
    pub node: &'a NodeInfo,
    /// Fresh random ids, the same in every attempt of one command.
    pub fresh: [Uuid; 4],
    /// When the command's first attempt began.
    pub begun: Instant,
    nodes: &'a dyn NodeRequests,
    until: Instant,
    /// What takes back the effects of requests, should the change not be made.
    undo: Mutex<Vec<(NodeId, NodeRequest)>>,
    /// Why nodes have not responded.
    silences: Mutex<Vec<NodeError>>,
}

impl<'a> PlanContext<'a> {
    pub fn new(
        view: &'a View,
        node: &'a NodeInfo,
        fresh: [Uuid; 4],
        nodes: &'a dyn NodeRequests,
        until: Instant,
    ) -> PlanContext<'a> {
        PlanContext {
            view,
            node,
            fresh,
            begun: Instant::now(),
            nodes,
            until,
            undo: Mutex::default(),
            silences: Mutex::default(),
        }
    }

    /// Sends each node a request of its own.
    pub async fn ask_each<R: Request>(&self, requests: Vec<(NodeId, R)>) -> Responses<R::Response> {
        let requests: Vec<(NodeId, NodeRequest)> =
            requests.into_iter().map(|(node, request)| (node, request.into())).collect();
        let undo = requests.iter().filter_map(|(node, request)| Some((*node, request.undo()?)));
        self.undo.lock().extend(undo);
        let responses = self.nodes.send(&requests, self.until).await;
        let nodes = requests.into_iter().map(|(node, _)| node);
        let responses = Vec::from_iter(nodes.zip(responses.into_iter().map(NodeResponse::read)));
        let errors = responses.iter().filter_map(|(_, response)| response.as_ref().err());
        self.silences.lock().extend(errors.filter(|it| it.is_silence()).cloned());
        responses
    }

    /// Sends all of the nodes the same request.
    pub async fn ask_all<R: Request>(
        &self,
        nodes: Vec<NodeId>,
        request: R,
    ) -> Responses<R::Response> {
        self.ask_each(nodes.into_iter().map(|node| (node, request.clone())).collect()).await
    }

    /// # Errors
    /// The node refuses, or does not respond.
    pub async fn ask<R: Request>(
        &self,
        node: NodeId,
        request: R,
    ) -> Result<R::Response, NodeError> {
        let response = self.ask_each(vec![(node, request)]).await.pop();
        response.map_or_else(|| Err(NodeError::NoResponse(String::new())), |(_, response)| response)
    }

    /// Asks this node itself.
    ///
    /// # Errors
    /// As [`PlanContext::ask`].
    pub async fn ask_here<R: Request>(&self, request: R) -> Result<R::Response, NodeError> {
        self.ask(self.view.me, request).await
    }

    /// Members that are up, this node first.
    pub fn alive(&self) -> Vec<NodeId> {
        let me = self.view.me;
        let others = self.view.alive.iter().copied().filter(|node| *node != me);
        std::iter::once(me).chain(others).collect()
    }

    /// Whether a response was missed because this node had lost the coordination service. Checks pass over nodes that are away, so
    /// such a plan has not been checked. `had_outage`: the connection to the service was not sound all the time.
    pub(super) fn was_cut_off(&self, had_outage: bool) -> bool {
        self.silences.lock().iter().any(|it| had_outage || it.is_own_outage())
    }

    /// Whether a response was missed because its node has gone, and there is time for a plan from the view `now`, which lacks a node.
    pub(super) fn has_lost_node(&self, now: &View) -> bool {
        self.silences.lock().iter().any(NodeError::is_gone)
            && !self.view.alive.is_subset(&now.alive)
            && Instant::now() < self.until
    }

    pub(super) fn into_undo(self) -> Vec<(NodeId, NodeRequest)> {
        self.undo.into_inner()
    }
}

/// What this node does when the others have converged.
#[derive(Debug)]
pub struct LastStep {
    /// A refusal fails the command, though the change stands.
    pub request: NodeRequest,
    /// Goes before the node's refusal.
    pub text: String,
    /// What makes its effect survive a power cut. A failure is only logged.
    pub flushes: Vec<(NodeId, NodeRequest)>,
}

/// The one moment at which a command becomes true.
#[derive(Debug, Default)]
pub struct Commit {
    pub edits: Vec<Edit>,
    /// What this node waits for before it asks any to converge. A refusal counts only if it has the `fatal` text.
    pub then: Vec<NodeRequest>,
    /// What nodes do first as they converge; a refusal counts as a failure.
    pub first: Vec<(NodeId, NodeRequest)>,
    /// Volumes whose processes and files the nodes must have brought in line before the reply.
    pub converge: Vec<VolumeName>,
    pub last: Option<LastStep>,
    /// What nodes do once all have converged, beside the `post` hook scripts. A failure is only logged, as theirs is.
    pub afterwards: Vec<(NodeId, NodeRequest)>,
    pub hooks: Option<CommandHooks>,
    /// Committed instead when a node reports a failure: `volume start` whose brick does not come up leaves the
    /// volume as it was.
    pub if_failed: Vec<Edit>,
    /// The command fails if one of these does not start. `if_failed` is committed only if a new set cannot be written, and no
    /// new brick has a file.
    pub new_bricks: Option<JoiningBricks>,
    /// Sent after a change was taken back.
    pub after_take_back: Vec<(NodeId, NodeRequest)>,
    /// A failure with this text in it fails the command, though the change stands.
    pub fatal: Option<&'static str>,
    /// What operators hear once the nodes have converged.
    pub events: Vec<OperatorEvent>,
    /// Text that goes into op_errstr although the command succeeds (stock does so for a few).
    pub note: Option<String>,
}

impl Commit {
    /// Nothing changes, and something is said.
    pub fn note(text: impl Into<String>) -> Commit {
        Commit { note: Some(text.into()), ..Commit::default() }
    }

    /// Whether there is nothing to commit, nor for any node to do.
    pub(super) fn is_note(&self) -> bool {
        let is_idle = self.then.is_empty() && self.first.is_empty() && self.converge.is_empty();
        self.edits.is_empty() && self.hooks.is_none() && is_idle
    }

    /// The volume's new state.
    pub fn volume(after: Volume) -> Commit {
        let converge = vec![after.name.clone()];
        Commit { edits: vec![Edit::PutVolume(Box::new(after))], converge, ..Commit::default() }
    }

    /// The volume's new state, with its version increased by one.
    pub fn next_version(mut after: Volume) -> Commit {
        after.version += 1;
        Commit::volume(after)
    }

    /// With further edits in the same transaction.
    pub fn and(mut self, edits: Vec<Edit>) -> Commit {
        self.edits.extend(edits);
        self
    }
}

/// What a command needs while it runs. Commands with the same name here wait for each other instead of racing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Access {
    /// It only looks: also at the last known state, while the coordinator is away.
    Read,
    /// It works on processes or files.
    Exclusive(String),
    /// It changes the configuration: refused while the coordinator cannot be reached.
    Change(String),
}

impl Access {
    /// `Read`, unless the command changes something of that name.
    pub fn change_if(changes: bool, name: &str) -> Access {
        if changes { Access::Change(name.to_owned()) } else { Access::Read }
    }
}

/// One command, parsed.
#[async_trait]
pub trait Operation: Send + Sync {
    fn access(&self) -> Access {
        Access::Read
    }

    /// Done even while the volume is without server quorum: it is how an administrator gets out.
    fn ignores_quorum(&self) -> bool {
        false
    }

    /// It changes on which bricks files are: a client that does not hear of it writes to the wrong ones.
    fn moves_files(&self) -> bool {
        false
    }

    /// Of a command that moves files: a node that has gone since it was given still counts as up, so that its silence is refused.
    fn needs_node_that_has_just_gone(&self) -> bool {
        false
    }

    /// If it is refused after a node's session has ended while that node was asked, it is planned again without the node. What it has
    /// asked until then must be harmless to ask again.
    fn can_do_without_lost_node(&self) -> bool {
        false
    }

    /// For a command that acts on bricks before its commit, or relies on which of them run: its volume's name, and the paths
    /// that it marks. No other command of the pool that locks one of them runs meanwhile.
    fn locks(&self) -> Vec<String> {
        Vec::new()
    }

    /// A further request of a command whose first one has waited for the changes of other nodes: it does not ask the
    /// coordination service again.
    fn is_continuation(&self) -> bool {
        false
    }

    /// The command is run again after a pause: it has met the same one on another node. It must have left the reply as it was.
    fn tries_again(&self, _: &Refusal) -> bool {
        false
    }

    /// How long the `gluster` program waits for it, if it is not told otherwise.
    fn patience(&self) -> Duration {
        CLI_TIMEOUT
    }

    /// Repeats the checks of what clients and bricks do. It is called before a commit with new bricks whose plan began more than
    /// three seconds ago, as with slow disks or hook scripts.
    ///
    /// # Errors
    /// The text for the user; the change is not made then.
    async fn look_again(&self, _: &PlanContext<'_>, _: &Commit) -> Result<(), Refusal> {
        Ok(())
    }

    /// Decides what is to change, if anything, and adds the results to `reply`, which starts as an echo of the
    /// request. Begins anew after a lost race.
    ///
    /// # Errors
    /// The text for the user.
    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal>;
}
