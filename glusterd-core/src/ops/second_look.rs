//! Between a plan and its commit: the `pre` hook scripts, and a second look at bricks and clients if the plan has grown old or a node has gone.

use super::command::{Commit, Operation, PlanContext};
use super::engine::Engine;
use super::node_hooks::{CHECKS_VALID, PreHooksRun};
use crate::model::Refusal;
use crate::store::View;
use std::sync::atomic::Ordering;
use tokio::time::Instant;

const ENDING: &str = "glusterd is stopping on this node, and has changed nothing";
const NO_TIME: &str = "Disks or hook scripts have left no time to look at the bricks again, so the volume stays as it was. \
                       'gluster --timeout=SECONDS' gives the command more time";

impl Engine {
    /// The daemon is about to end: no further plan is committed. Without its session it cannot wait for other nodes.
    pub fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
    }

    /// Whether the plan that was made of `view` still counts; otherwise the command is planned again. The command has `begun`, and
    /// this plan at `planned`.
    ///
    /// # Errors
    /// The second look refuses, or no time is left for it; or the daemon ends.
    pub(super) async fn confirm(
        &self,
        op: &dyn Operation,
        (view, commit): (&View, &Commit),
        [begun, planned, until]: [Instant; 3],
        pre_hooks: &mut PreHooksRun,
    ) -> Result<bool, Refusal> {
        if !self.nodes.pre_hooks(commit.hooks.as_ref(), pre_hooks, until).await? {
            return Ok(false);
        }
        if self.is_closed.load(Ordering::SeqCst) {
            return Err(Refusal::staged(ENDING));
        }
        // The mounts of a node that has gone since would not hear of the change, and the checks for them have not been made.
        let has_lost_node = op.moves_files()
            && !op.needs_node_that_has_just_gone()
            && !view.alive.is_subset(&self.store.view().alive);
        match &commit.new_bricks {
            None if has_lost_node && Instant::now() >= until => {
                return Err(Refusal::staged(NO_TIME));
            }
            None => return Ok(!has_lost_node),
            Some(_) if !has_lost_node && planned.elapsed() <= CHECKS_VALID => return Ok(true),
            Some(_) => {}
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
