//! What follows a commit: the nodes bring themselves in line, and a change that they cannot carry out is taken back.

use super::command::{Commit, LastStep, NodeRequests};
use super::committed::{CommittedChange, HELD, MADE_ELSEWHERE, NodeFailed};
use super::concerned::Concerned;
use super::engine::Engine;
use super::new_bricks::{DownBricks, JoiningBricks};
use super::node_hooks::PreHooksRun;
use super::pool_nodes::PoolNodes;
use super::refusals::{not_taken_back, unconverged_text};
use super::request::{
    FindAnyFile, GetStatus, NodeRequest, RemoveUnowned, ResumeBrick, SuspendBrick,
};
use super::response::NodeStatus;
use crate::model::{Brick, NodeId, Refusal, Volume};
use crate::store::history::ChangeAuthor;
use crate::store::{CommitError, Edit, VersionedView, View, abandoned};
use coord_api::Revision;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// At taking back a change that a node could not carry out.
const TAKE_BACK_ATTEMPTS: usize = 4;
/// A node that stalls delays the answer no longer for a step whose failure is only logged.
const AFTERWARDS_TIMEOUT: Duration = Duration::from_secs(15);

/// Of a change that stays. Most failures of nodes pass, since these try again. One that is held does not, which the note says.
fn outcome(view: &View, commit: Commit, mut failed: Vec<NodeFailed>) -> Result<String, Refusal> {
    let fatal = |(_, text): &&NodeFailed| commit.fatal.is_some_and(|part| text.contains(part));
    if let Some((_, text)) = failed.iter().find(fatal) {
        return Err(Refusal::staged(text.clone()));
    }
    failed.retain(|(_, text)| text.starts_with(HELD));
    if failed.is_empty() {
        return Ok(commit.note.unwrap_or_default());
    }
    let text = unconverged_text(view, &failed);
    tracing::warn!(text, "a change has no effect on a node");
    Ok(format!("{text}\n{MADE_ELSEWHERE}"))
}

/// A node that cannot read a record does not know whether a change concerns it. If this node is held, neither view has the `edits`.
fn drop_unconcerned(
    failed: &mut Vec<NodeFailed>,
    change: &CommittedChange<'_>,
    views: [&View; 2],
    edits: &[Edit],
) {
    let volumes = || {
        let shown = views
            .iter()
            .flat_map(|view| change.volumes.iter().filter_map(|it| view.any_volume(it.as_str())));
        let written = edits.iter().filter_map(|edit| match edit {
            Edit::PutVolume(volume) if change.volumes.contains(&volume.name) => Some(&**volume),
            _ => None,
        });
        shown.map(|it| &**it).chain(written)
    };
    failed.retain(|(node, text)| {
        !text.starts_with(HELD)
            || change.first.iter().any(|(to, _)| to == node)
            || volumes().any(|it| it.local_bricks(*node).next().is_some())
    });
}

impl Engine {
    /// Returns the command's note.
    pub(super) async fn converge(
        &self,
        author: &ChangeAuthor,
        revision: Revision,
        commit: Commit,
        before: &VersionedView,
        pre_hooks: &PreHooksRun,
        until: Instant,
    ) -> Result<String, Refusal> {
        let me = before.view.me;
        let then: Vec<_> = commit.then.iter().map(|request| (me, request.clone())).collect();
        let refused = self.nodes.send_all(&then, until).await;
        let mut first = commit.first.clone();
        first.extend(removals(&before.view, &commit.edits, revision));
        let change = CommittedChange {
            revision,
            volumes: &commit.converge,
            concerned: match &commit.hooks {
                Some(hooks) if hooks.concern_all() => Concerned::All,
                _ => Concerned::by(&commit.edits, &before.view),
            },
            first: &first,
            hooks: commit.hooks.as_ref(),
            are_pre_hooks_done: pre_hooks.is_everywhere,
            stays: commit.if_failed.is_empty(),
        };
        let mut failed = self.nodes.converge(&change, until).await;
        drop_unconcerned(&mut failed, &change, [&before.view, &self.store.view()], &commit.edits);
        let down = match &commit.new_bricks {
            Some(new) if !failed.is_empty() => self.nodes.down_bricks(new, until).await,
            _ => None,
        };
        let writable = down.as_ref().and_then(|down| down.must_be_empty.as_deref());
        let goes_back = !commit.if_failed.is_empty()
            && match (&commit.new_bricks, writable) {
                (None, _) => !failed.is_empty(),
                (Some(new), Some(bricks)) => self.nodes.stop_if_empty(new, bricks, until).await,
                (Some(_), None) => false,
            };
        if !goes_back {
            self.nodes.announce_growth(&commit, until).await;
        }
        let left = until.saturating_duration_since(Instant::now());
        tokio::select! {
            _ = self.store.wait_for(revision, left) => {}
            _ = self.store.held() => {}
        }
        if goes_back {
            let mut text = unconverged_text(&self.store.view(), &failed);
            if let Err(why) = self.take_back(author, revision, &commit, until).await {
                tracing::warn!(why, "a change that a node could not carry out is not taken back");
                text += &not_taken_back(&why);
            }
            return Err(Refusal::staged(text));
        }
        let last = self.nodes.last_step(me, &commit, until).await;
        self.nodes.follow_up(&commit, until).await;
        if let Some(DownBricks { advice, .. }) = down {
            return Err(Refusal::staged(format!(
                "{}\n{advice}",
                unconverged_text(&before.view, &failed)
            )));
        }
        failed.extend(refused);
        last.and(outcome(&before.view, commit, failed))
    }

    /// Commits the plan's way back from the change at revision `made`. The error says why the change stays, or may stay.
    async fn take_back(
        &self,
        author: &ChangeAuthor,
        made: Revision,
        commit: &Commit,
        until: Instant,
    ) -> Result<(), String> {
        let mut now = self.store.versioned_view();
        if let Some(why) = self.store.readiness().borrow().why_held() {
            return Err(why);
        }
        if now.view.revision < made.0 {
            return Err("this node has not heard of it yet".to_owned());
        }
        let command = format!("{} (taken back: a node could not do it)", author.command);
        let author = ChangeAuthor { command, ..author.clone() };
        let mut attempts = 0;
        let revision = loop {
            if !is_as_made(&commit.edits, &now.view) {
                return Err("somebody has gone on from it".to_owned());
            }
            let at = self.nodes.local.host.unix_time_s();
            let error = match self.store.commit_noted(&now, &commit.if_failed, &author, at).await {
                Ok(revision) => break revision,
                Err(error @ CommitError::Unknown(_)) => {
                    return Err(format!("{error}, so it may have been after all"));
                }
                Err(error) => error,
            };
            attempts += 1;
            // What has failed on a node, as a full disk, may have cost the service its leader too.
            if attempts == TAKE_BACK_ATTEMPTS {
                return Err(error.to_string());
            }
            self.newer_than(&now, until).await;
            now = self.current_again(until).await.ok_or_else(|| error.to_string())?;
        };
        let change = CommittedChange {
            revision,
            volumes: &commit.converge,
            concerned: Concerned::by(&commit.if_failed, &now.view),
            first: &[],
            hooks: None,
            are_pre_hooks_done: false,
            stays: true,
        };
        self.nodes.converge(&change, until).await;
        self.nodes.announce_growth(commit, until).await;
        self.nodes.undo(&commit.after_take_back, until).await;
        Ok(())
    }
}

impl PoolNodes {
    /// What follows a change that stays, and cannot fail its command.
    async fn follow_up(&self, commit: &Commit, until: Instant) {
        if let Some(hooks) = &commit.hooks {
            self.local.post_hooks(hooks.event, &hooks.post, true);
        }
        for event in &commit.events {
            self.local.host.tell_operators(event);
        }
        let until = until.min(Instant::now() + AFTERWARDS_TIMEOUT);
        for (node, why) in self.send_all(&commit.afterwards, until).await {
            tracing::warn!(%node, why, "a step after a change has failed");
        }
    }

    async fn last_step(&self, me: NodeId, commit: &Commit, until: Instant) -> Result<(), Refusal> {
        let Some(LastStep { request, text, flushes }) = &commit.last else { return Ok(()) };
        if let Some((_, why)) = self.send_all(&[(me, request.clone())], until).await.first() {
            return Err(Refusal::staged(format!("{text} {why}")));
        }
        for (node, why) in self.send_all(flushes, until).await {
            tracing::warn!(%node, why, "a change is not flushed, so a power cut could take it back");
        }
        Ok(())
    }

    /// `None`: all run.
    async fn down_bricks<'a>(
        &self,
        new: &'a JoiningBricks,
        until: Instant,
    ) -> Option<DownBricks<'a>> {
        let volume = Some(&new.volume).filter(|volume| volume.is_started())?;
        let nodes: BTreeSet<NodeId> = new.bricks().map(|brick| brick.node).collect();
        let ask = GetStatus { volume: volume.name.to_string(), detail: false };
        let requests: Vec<_> = nodes.iter().map(|node| (*node, ask.clone().into())).collect();
        let answers = nodes.into_iter().zip(self.send(&requests, until).await);
        let status: BTreeMap<NodeId, NodeStatus> =
            answers.filter_map(|(node, it)| Some((node, it.read().ok()?))).collect();
        new.down(|brick| Some(status.get(&brick.node)?.brick(brick)?.online))
    }

    /// Whether these of the new bricks are stopped and have no files. Mounts have not been told of them, but one that was made
    /// meanwhile knows them, and can make a file until they are stopped. Bricks that stay start again by themselves.
    async fn stop_if_empty(&self, new: &JoiningBricks, bricks: &[&Brick], until: Instant) -> bool {
        let to_each = |request: &dyn Fn(String) -> NodeRequest| -> Vec<_> {
            bricks.iter().map(|brick| (brick.node, request(brick.path.clone()))).collect()
        };
        let volume = || new.volume.name.to_string();
        let look = to_each(&|path| FindAnyFile { path }.into());
        let stop = to_each(&|path| SuspendBrick { volume: volume(), path }.into());
        let resume = to_each(&|path| ResumeBrick { volume: volume(), path }.into());
        let are_empty = async || {
            let found = self.send(&look, until).await;
            found.into_iter().all(|file| matches!(file.read::<Option<String>>(), Ok(None)))
        };
        if !are_empty().await {
            return false;
        }
        let can_go = self.send_all(&stop, until).await.is_empty() && are_empty().await;
        if !can_go {
            self.undo(&resume, until).await;
        }
        can_go
    }
}

/// Whether nobody has changed what the edits have made.
fn is_as_made(edits: &[Edit], view: &View) -> bool {
    let (volumes, snapshots) = (&view.volumes, &view.snapshots);
    edits.iter().all(|edit| match edit {
        // A lookup of its folders may have come through meanwhile.
        Edit::PutVolume(made) => volumes.get(&made.name).is_some_and(|now| {
            **now == Volume { folder_lookup: now.folder_lookup, ..Volume::clone(made) }
        }),
        Edit::PutSnapshot(made) => snapshots.get(&made.name).is_some_and(|now| **now == **made),
        _ => true,
    })
}

/// Brick snapshots that the change has left without a volume go before the user is answered, where a node is
/// up; what stays is removed as upkeep.
fn removals(view: &View, edits: &[Edit], revision: Revision) -> Vec<(NodeId, NodeRequest)> {
    let unowned = abandoned(view, edits).filter(|unowned| unowned.are_to_go());
    let Some(unowned) = unowned else { return Vec::new() };
    let nodes: BTreeSet<NodeId> = unowned.bricks.iter().map(|brick| brick.node).collect();
    let remove = RemoveUnowned { id: unowned.id, since: revision.0 };
    nodes.intersection(&view.alive).map(|node| (*node, remove.clone().into())).collect()
}
