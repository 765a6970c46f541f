//! A change that is committed, for the nodes that have to bring themselves in line with it.

use super::command_hooks::CommandHooks;
use super::concerned::Concerned;
use super::request::NodeRequest;
use crate::model::{NodeId, VolumeName};
use coord_api::Revision;

/// What nodes bring themselves in line with after a commit.
#[derive(Debug)]
pub(super) struct CommittedChange<'a> {
    pub revision: Revision,
    pub volumes: &'a [VolumeName],
    /// Who is waited for, beside those that have something to do `first`.
    pub concerned: Concerned,
    pub first: &'a [(NodeId, NodeRequest)],
    pub hooks: Option<&'a CommandHooks>,
    /// Whether the other nodes have run the `pre` scripts.
    pub are_pre_hooks_done: bool,
    /// Whether it stays also if a node cannot carry it out.
    pub stays: bool,
}

/// A node that could not bring itself in line.
pub type NodeFailed = (NodeId, String);

/// How the failure of a node begins that is held.
pub(super) const HELD: &str = "That node does not follow the pool's configuration now.";
/// How the note of a change ends that such a node does not follow.
pub const MADE_ELSEWHERE: &str = "The change was made, and counts on the other nodes.";
