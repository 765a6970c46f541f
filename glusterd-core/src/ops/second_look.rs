//! Between a plan and its commit: the `pre` hook scripts, and a second look at bricks and clients if the plan has grown old.

use super::command::{Commit, Operation, PlanContext};
use super::engine::Engine;
use super::node_hooks::{CHECKS_VALID, PreHooksRun};
use crate::model::Refusal;
use tokio::time::Instant;

const NO_TIME: &str = "Disks or hook scripts have left no time to look at the bricks again, so the volume stays as it was. \
                       'gluster --timeout=SECONDS' gives the command more time";

impl Engine {
    /// Whether the plan still counts; otherwise the command is planned again. The command has `begun`, and this plan at `planned`.
    ///
    /// # Errors
    /// The second look refuses, or no time is left for it.
    pub(super) async fn confirm(
        &self,
        op: &dyn Operation,
        commit: &Commit,
        [begun, planned, until]: [Instant; 3],
        pre_hooks: &mut PreHooksRun,
    ) -> Result<bool, Refusal> {
        if !self.nodes.pre_hooks(commit.hooks.as_ref(), pre_hooks, until).await? {
            return Ok(false);
        }
        if commit.new_bricks.is_none() || planned.elapsed() <= CHECKS_VALID {
            return Ok(true);
        }
        let (mut view, mut cut_off_looks) = (self.store.view(), 0);
        loop {
            let mut cx =
                PlanContext::new(&view, self.node_info(), Default::default(), &*self.nodes, until);
            cx.begun = begun;
            let mut health = self.store.coordinator().health();
            health.mark_unchanged();
            op.look_again(&cx, commit).await?;
            // Nodes that have no time to answer, or cannot be asked, would pass for nodes that are away.
            let is_late = Instant::now() >= until;
            if !cx.was_cut_off(is_late || health.has_changed().unwrap_or(true)) {
                return Ok(true);
            }
            if is_late {
                return Err(Refusal::staged(NO_TIME));
            }
            cut_off_looks += 1;
            view = self.after_outage(cut_off_looks, until).await?.view;
        }
    }
}
