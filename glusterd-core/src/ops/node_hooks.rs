//! When the nodes run a command's hook scripts: the `pre` ones before the commit, the `post` ones when they have acted on it.

use super::command_hooks::CommandHooks;
use super::node::LocalNode;
use super::pool_nodes::PoolNodes;
use super::request::RunPreHooks;
use super::response::NodeResponse;
use crate::host::{HOOK_EVENTS, HookRun, Phase, has_scripts};
use crate::model::{NodeId, Refusal};
use std::time::Duration;
use tokio::time::Instant;

/// Events that start or end bricks, or delete a volume's files. The others would take longer by a message to all nodes, and few
/// sites have `pre` scripts for them.
const AWAITED_EVENTS: [&str; 5] = ["start", "stop", "delete", "add-brick", "remove-brick"];

/// Its command looks for files that only the leaving bricks have. `add-brick` only looks again, since its first plan
/// uses up an administrator's word that former files are current.
const CHECKED_EVENT: &str = "remove-brick";
/// What a command has found at the bricks counts for so long.
pub(super) const CHECKS_VALID: Duration = Duration::from_secs(3);
const NO_TIME: &str = "Hook scripts have left no time to look at the bricks again, so nothing has been changed. \
                       'gluster --timeout=SECONDS' gives the command more time";

/// The `pre` scripts that have run for a command, which may be planned several times.
#[derive(Debug, Default)]
pub(super) struct PreHooksRun {
    hooks: Option<CommandHooks>,
    /// Whether the other nodes have run theirs; otherwise they do when they hear of the change.
    pub is_everywhere: bool,
    /// They have outlasted the checks of a plan.
    was_slow: bool,
}

impl PreHooksRun {
    /// Nodes that have no time to answer would pass for nodes that are away, beside which bricks can be removed.
    fn refuse_without_time(&self, until: Instant) -> Result<(), Refusal> {
        match self.was_slow && Instant::now() >= until {
            true => Err(Refusal::staged(NO_TIME)),
            false => Ok(()),
        }
    }
}

impl PoolNodes {
    /// Runs the `pre` scripts unless `done` has the same ones. For other than [`AWAITED_EVENTS`] the other nodes are asked only if this one has
    /// such scripts: sites install theirs on all nodes.
    ///
    /// Returns whether the plan's checks still count; otherwise the command is planned again.
    ///
    /// # Errors
    /// No time is left for that.
    pub(super) async fn pre_hooks(
        &self,
        hooks: Option<&CommandHooks>,
        done: &mut PreHooksRun,
        until: Instant,
    ) -> Result<bool, Refusal> {
        let Some(hooks) = hooks.filter(|hooks| done.hooks.as_ref() != Some(hooks)) else {
            return done.refuse_without_time(until).map(|()| true);
        };
        let (local, event, begun) = (&self.local, hooks.event, Instant::now());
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
        let was_slow = event == CHECKED_EVENT && begun.elapsed() > CHECKS_VALID;
        *done = PreHooksRun { hooks: Some(hooks.clone()), is_everywhere, was_slow };
        done.refuse_without_time(until).map(|()| !was_slow)
    }
}

impl LocalNode {
    /// `is_own`: the command was given to this node.
    pub(super) async fn pre_hooks(&self, event: &str, args: &[String], is_own: bool) {
        if let Some(run) = self.hook_run(event, Phase::Pre, args, is_own) {
            self.hooks.run_now(run).await;
        }
    }

    pub(super) fn post_hooks(&self, event: &str, args: &[String], is_own: bool) {
        if let Some(run) = self.hook_run(event, Phase::Post, args, is_own) {
            self.hooks.push(run);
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
        Some(run.on_node(is_own, self.store.view().own_name(), &self.host.dirs().work))
    }
}
