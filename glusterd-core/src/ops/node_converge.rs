//! A command waits for this node to act on a change.

use super::committed::{HELD, NodeFailed};
use super::node::{CATCH_UP, LocalNode};
use super::request::{ConvergeTo, NodeRequest};
use crate::model::{Refusal, VolumeName};
use coord_api::Revision;
use tokio::time::Instant;

const STALLED: &str =
    "The disk of its working directory takes no writes. It follows once that does.";

impl LocalNode {
    /// Does what is asked `first`, then waits until this node has acted on `revision` for these volumes.
    pub(super) async fn converge(
        &self,
        revision: Revision,
        volumes: &[VolumeName],
        mut first: impl Iterator<Item = &NodeRequest>,
        until: Instant,
    ) -> Vec<NodeFailed> {
        // Not with the lock in hand: whoever sets the state has the view's first.
        let held = self.store.readiness().borrow().why_held();
        if let Some(why) = held {
            let is_concerned = first.next().is_some()
                || self.store.lacks_records()
                || self.store.followed().borrow().view.has_own_bricks(volumes);
            return Vec::from_iter(is_concerned.then(|| (self.me(), format!("{HELD} {why}"))));
        }
        for request in first {
            if let Some(why) = Box::pin(self.respond_within(request, until)).await.failure() {
                return vec![(self.me(), why)];
            }
        }
        let mut progress = self.converger.progress();
        let reached = progress.wait_for(|p| p.reached(revision.0, volumes));
        let reached = tokio::select! {
            biased;
            reached = tokio::time::timeout_at(until, reached) => reached,
            // A node that still compares its files may be held in the end. It may not have the change yet, so whoever has made
            // that judges whether it is concerned.
            why = self.store.held() => return vec![(self.me(), format!("{HELD} {why}"))],
            () = self.converger.mirror().write_clock.stalled() => return vec![(self.me(), format!("{HELD} {STALLED}"))],
        };
        let failed = match reached {
            Ok(Ok(progress)) => {
                let failure = |name| progress.failure(revision.0, name);
                volumes.iter().filter_map(failure).map(|text| (self.me(), text)).collect()
            }
            _ => vec![(self.me(), "This node has not settled in time".to_owned())],
        };
        if failed.is_empty() {
            self.keep_marks(volumes);
        }
        failed
    }

    /// Waits until view and files have taken in what other nodes have finished; not for long.
    pub async fn catch_up(&self) {
        let Some(versioned) = self.store.caught_up(CATCH_UP).await else { return };
        let mut progress = self.converger.progress();
        let written = progress.wait_for(|progress| progress.files >= versioned.view.revision);
        let _either_way_there_is_an_answer = tokio::time::timeout(CATCH_UP, written).await;
    }

    /// As part of another node's command.
    pub(super) async fn converge_for(
        &self,
        request: &ConvergeTo,
        until: Instant,
    ) -> Result<(), Refusal> {
        if let Some(hooks) = request.hooks.as_ref().filter(|hooks| !hooks.is_pre_done) {
            self.pre_hooks(&hooks.event, &hooks.pre, false).await;
        }
        let volumes: Vec<VolumeName> =
            request.volumes.iter().filter_map(|name| VolumeName::parse(name)).collect();
        let me = self.me().0;
        let first = request.first.iter().filter(|(node, _)| *node == me).map(|(_, first)| first);
        let failed = self.converge(Revision(request.revision), &volumes, first, until).await;
        let has_files = self.converger.progress().borrow().files >= request.revision;
        if let Some(hooks) = &request.hooks
            && (failed.is_empty() || hooks.change_stays && has_files)
        {
            self.post_hooks(&hooks.event, &hooks.post, false);
        }
        let texts: Vec<String> = failed.into_iter().map(|(_, text)| text).collect();
        if texts.is_empty() { Ok(()) } else { Err(Refusal::staged(texts.join("\n"))) }
    }

    pub(super) async fn announce_growth(&self, volumes: &[(String, u32)]) {
        for (name, version) in volumes {
            if let Some(name) = VolumeName::parse(name) {
                self.converger.announce_growth(&name, *version).await;
            }
        }
    }

    /// Another node says that they run: the files of what grew may still be on their way here.
    pub(super) async fn announce_caught_up(&self, volumes: &[(String, u32)]) {
        self.catch_up().await;
        self.announce_growth(volumes).await;
    }
}
