//! Reads what sets hold, above all those that `remove-brick … commit` takes out of their volume.

use super::common::unanswered;
use crate::host::{BrickEntry, BrickRoot};
use crate::model::{Brick, Refusal, Volume};
use crate::ops::{FindUnhealed, GetBrickRoot, ListEntries, NodeError, PlanContext};
use std::time::Duration;
use tokio::time::Instant;

/// What is looked for is spread over many folders, so the first ones tell.
const TIME_MAX: Duration = Duration::from_secs(10);
pub const BY_FORCE: &str = " 'force' in the place of 'commit' does not look.";

/// The bricks of the set with that number whose nodes are up.
pub fn reachable<'v>(cx: &PlanContext<'_>, volume: &'v Volume, set: usize) -> Vec<&'v Brick> {
    let bricks = volume.bricks.chunks(volume.layout.leaf()).nth(set).unwrap_or_default();
    bricks.iter().filter(|brick| cx.view.alive.contains(&brick.node)).collect()
}

/// Those of the bricks whose disks are mounted.
///
/// # Errors
/// The node of one does not respond.
pub async fn mounted<'v>(
    cx: &PlanContext<'_>,
    volume: &Volume,
    bricks: &[&'v Brick],
) -> Result<Vec<&'v Brick>, Refusal> {
    let look =
        |it: &&Brick| (it.node, GetBrickRoot { path: it.path.clone(), volume_id: volume.id.0 });
    let mut found = Vec::new();
    for (brick, (_, root)) in
        bricks.iter().zip(cx.ask_each(bricks.iter().map(look).collect()).await)
    {
        match root {
            Err(error) if error.is_silence() => return Err(unanswered(brick, &error, BY_FORCE)),
            Err(NodeError::Refused { .. }) => {}
            _ => found.push(*brick),
        }
    }
    Ok(found)
}

/// The first brick of a set whose disk is mounted, and that no other one blames. `None`, which is logged: there is no such.
///
/// # Errors
/// The node of a brick does not respond that may be the healed one, or may blame it.
pub async fn healed_copy<'v>(
    cx: &PlanContext<'_>,
    volume: &Volume,
    set: &[&'v Brick],
) -> Result<Option<&'v Brick>, Refusal> {
    healed_copy_among(cx, volume, set, set).await
}

/// The same, of some of the set's bricks.
///
/// # Errors
/// As [`healed_copy`].
pub async fn healed_copy_among<'v>(
    cx: &PlanContext<'_>,
    volume: &Volume,
    set: &[&Brick],
    candidates: &[&'v Brick],
) -> Result<Option<&'v Brick>, Refusal> {
    let mut none_found = Ok(None);
    for brick in candidates {
        match cx
            .ask(brick.node, GetBrickRoot { path: brick.path.clone(), volume_id: volume.id.0 })
            .await
        {
            Err(error) if error.is_silence() => {
                none_found = Err(unanswered(brick, &error, BY_FORCE));
                continue;
            }
            Ok(BrickRoot { is_retired: true, .. }) | Err(NodeError::Refused { .. }) => continue,
            _ => {}
        }
        let others = Vec::from_iter(set.iter().filter(|it| it.id != brick.id));
        let looks = others.iter().map(|it| {
            (it.node, FindUnhealed { path: it.path.clone(), ids: vec![brick.id.clone()] })
        });
        let found = cx.ask_each(looks.collect()).await;
        if found.iter().any(|(_, it)| matches!(it, Ok(Some(_)))) {
            continue;
        }
        for (other, (_, answer)) in others.into_iter().zip(found) {
            if let Some(error) = answer.err().filter(NodeError::is_silence) {
                return Err(unanswered(other, &error, BY_FORCE));
            }
        }
        return Ok(Some(brick));
    }
    tracing::warn!(volume = %volume.name, "a set has no healed brick that can be read, and is not looked at");
    none_found
}

/// The files and folders of a brick, page by page, for ten seconds since the start or the last [`go_on_without`](Self::go_on_without).
pub struct BrickListing<'b> {
    brick: &'b Brick,
    after: Option<String>,
    until: Instant,
    has_last_page: bool,
    has_gaps: bool,
    has_failed: bool,
}

impl<'b> BrickListing<'b> {
    pub fn of(brick: &'b Brick) -> BrickListing<'b> {
        BrickListing {
            brick,
            after: Some(String::new()),
            until: Instant::now() + TIME_MAX,
            has_last_page: false,
            has_gaps: false,
            has_failed: false,
        }
    }

    /// Takes the bricks that have not answered about a page out of those that are `asked`, and begins the ten seconds anew: waiting for one
    /// can take as long.
    pub fn go_on_without(&mut self, asked: &mut Vec<&Brick>, silent: &[&Brick]) {
        if !silent.is_empty() {
            asked.retain(|it| !silent.contains(it));
            self.until = Instant::now() + TIME_MAX;
        }
    }

    /// Whether all entries have been returned.
    pub fn is_whole(&self) -> bool {
        self.has_last_page && !self.has_gaps
    }

    /// Whether the brick's node has answered with an error.
    pub fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// `None` after the last page, and where the rest cannot be listed, which is logged.
    ///
    /// # Errors
    /// The brick's node does not respond.
    pub async fn next_page(
        &mut self,
        cx: &PlanContext<'_>,
    ) -> Result<Option<Vec<BrickEntry>>, Refusal> {
        let Some(after) = self.after.take() else { return Ok(None) };
        let warn = |why: &str| tracing::warn!(brick = %self.brick.spec(), why, "not all files and folders of a brick were looked at");
        if Instant::now() >= self.until {
            warn("there are too many");
            return Ok(None);
        }
        match cx.ask(self.brick.node, ListEntries { path: self.brick.path.clone(), after }).await {
            Ok(page) => {
                if page.has_gaps {
                    warn("some paths are too long");
                }
                self.has_gaps |= page.has_gaps;
                self.has_last_page = page.last.is_none();
                self.after = page.last;
                Ok(Some(page.entries))
            }
            Err(error) if error.is_silence() => Err(unanswered(self.brick, &error, BY_FORCE)),
            Err(error) => {
                warn(error.text());
                self.has_failed = true;
                Ok(None)
            }
        }
    }
}
