//! When the nodes run a command's hook scripts: the `pre` ones before the commit, the `post` ones when they have acted on it.

use super::command_hooks::CommandHooks;
use super::node::LocalNode;
use super::pool_nodes::PoolNodes;
use super::request::RunPreHooks;
use super::response::NodeResponse;
use crate::host::{HOOK_EVENTS, HookRun, Phase, has_scripts};
use crate::model::NodeId;
use tokio::time::Instant;

/// Events that start or end bricks, or delete a volume's files. The others would take longer by a message to all nodes, and few
/// sites have `pre` scripts for them.
const AWAITED_EVENTS: [&str; 5] = ["start", "stop", "delete", "add-brick", "remove-brick"];

/// The `pre` scripts that have run for a command, which may be planned several times.
#[derive(Debug, Default)]
pub(super) struct PreHooksRun {
    hooks: Option<CommandHooks>,
    /// Whether the other nodes have run theirs; otherwise they do when they hear of the change.
    pub is_everywhere: bool,
}

impl PoolNodes {
    /// Runs the `pre` scripts unless `done` has the same ones. For other than [`AWAITED_EVENTS`] the other nodes are asked only if this one has
    /// such scripts: sites install theirs on all nodes.
    pub(super) async fn pre_hooks(
        &self,
        hooks: &CommandHooks,
        done: &mut PreHooksRun,
        until: Instant,
    ) {
        if done.hooks.as_ref() == Some(hooks) {
            return;
        }
        let (local, event) = (&self.local, hooks.event);
        local.pre_hooks(event, &hooks.pre, true).await;
        let others: Vec<NodeId> = self.others(&local.store.view().alive);
        let is_everywhere = !others.is_empty()
            && (AWAITED_EVENTS.contains(&event)
                || has_scripts(&*local.host, event, Phase::Pre).await);
        if is_everywhere {
            let request = RunPreHooks { event: event.to_owned(), arguments: hooks.pre.clone() };
            // A script that fails or hangs stops no command, as in stock. An older build runs them after the commit.
            let responses = self.mailbox.tell(&request.into(), others, until).await;
            for why in responses.into_iter().filter_map(NodeResponse::failure) {
                tracing::warn!(event, why, "a node may not have run its pre hook scripts");
            }
        }
        *done = PreHooksRun { hooks: Some(hooks.clone()), is_everywhere };
    }
}

impl LocalNode {
    /// `is_own`: the command was given to this node.
    pub(super) async fn pre_hooks(&self, event: &str, args: &[String], is_own: bool) {
        if let Some(run) = self.hook_run(event, Phase::Pre, args, is_own) {
            self.host.run_hooks(&run).await;
        }
    }

    pub(super) fn post_hooks(&self, event: &str, args: &[String], is_own: bool) {
        if let Some(run) = self.hook_run(event, Phase::Post, args, is_own) {
            self.post_hooks.push(run);
        }
    }

    /// `None` for an event that has no folder: the name comes from another node.
    fn hook_run(
        &self,
        event: &str,
        phase: Phase,
        args: &[String],
        is_own: bool,
    ) -> Option<HookRun> {
        let event = HOOK_EVENTS.iter().find(|known| **known == event)?;
        let run = HookRun { event, phase, args: args.to_vec() };
        Some(run.on_node(is_own, self.store.view().own_name()))
    }
}
