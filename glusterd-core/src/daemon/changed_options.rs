//! The pool's options and op-version as another daemon has left them in this node's files, against those of the coordination service.

use super::changes::{Compared, Comparison};
use super::differences::difference;
use super::reconcile::{
    Sides, Verdict, has_diverged, has_own_binding_option, is_binding_option_apart, judge,
    taken_options,
};
use crate::boot::Side;
use crate::mirror::{Changed, Changes, options_state, text};
use crate::model::{Global, OP_VERSION_MAX};
use crate::store::{Edit, View};
use coord_api::Result;

impl Comparison<'_> {
    /// The pool's options, its op-version and the rejected peers that have yet to come are one record.
    pub(super) async fn global(
        &self,
        changes: &Changes,
        op_version: Option<u32>,
        found: &mut Compared,
    ) -> Result<()> {
        let there = &self.versioned.view.global;
        let mut global = (**there).clone();
        let mut taken = None;
        if let Some(Changed { was, now: Some(now), .. }) = &changes.options {
            let taken_before = self.taken(&self.versioned.pool.taken_options()).await?;
            let there_state = Some(options_state(there));
            let sides =
                Sides { was: *was, now: Some(*now), there: there_state, taken: taken_before };
            match (self.options_verdict(sides), self.decided) {
                (Verdict::Take, _) | (Verdict::Undecided, Some(Side::Files)) => {
                    tracing::info!(
                        "the pool's options are taken over as another glusterd left them"
                    );
                    global = taken_options(&self.files.global, there);
                    taken = Some(*now);
                }
                (Verdict::Undecided, Some(Side::Service)) => {
                    global.version = global.version.max(now.version) + 1;
                    taken = Some(*now);
                }
                (Verdict::Undecided, None) => {
                    let texts = [&self.files.global, there].map(|global| text::options(global));
                    found.undecided.push(difference("the pool's options", &texts[0], &texts[1]));
                }
                _ => {}
            }
        }
        if let Some(here) = op_version.map(|here| here.min(OP_VERSION_MAX)) {
            // An administrator may lower that of a node that is alone.
            if self.versioned.view.peers.len() <= 1 || here > global.op_version {
                global.op_version = here;
            } else if here < global.op_version {
                let pool = global.op_version;
                tracing::warn!(
                    "glusterd.info has op-version {here}, and the pool's {pool} counts. Either it was raised \
                     while this node was away, or the file was edited, which lowers it only on a node that is alone"
                );
            }
        }
        let View { me, peers, .. } = &*self.versioned.view;
        global.rejected.extend(self.rejected);
        let is_settled = found.undecided.is_empty();
        global.rejected.retain(|node| peers.contains_key(node) && !(node == me && is_settled));
        global.without_vote.extend(changes.left.iter().chain(&changes.unbefriended));
        global.without_vote.retain(|node| peers.contains_key(node));
        found.edits.extend(match taken {
            Some(state) => Some(Edit::TakeGlobal(global, state)),
            None => (global != Global::clone(there)).then_some(Edit::PutGlobal(global)),
        });
        Ok(())
    }

    fn options_verdict(&self, sides: Sides) -> Verdict {
        let (files, there) = (&self.files.global.options, &self.versioned.view.global.options);
        match judge(sides, |_| false) {
            verdict if self.backups.has_options => verdict,
            Verdict::Older if has_own_binding_option(files, there) => Verdict::Undecided,
            Verdict::Keep if has_diverged(sides) && is_binding_option_apart(files, there) => {
                Verdict::Undecided
            }
            verdict => verdict,
        }
    }
}
