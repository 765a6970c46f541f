//! Has bricks flush what a command has changed through a mount. They keep such changes in memory for up to half a minute, and do nothing
//! for a mount's `fsync` of a folder, so after a power cut the pool's record would be there without them.

use crate::model::Brick;
use crate::ops::{FlushFolders, PlanContext};

/// `folders`: paths in the brick, each empty or with a leading slash.
pub fn flush_request(brick: &Brick, folders: &[&str]) -> FlushFolders {
    FlushFolders { paths: folders.iter().map(|folder| format!("{}{folder}", brick.path)).collect() }
}

/// Sends [`flush_request`] for each brick. A failure is only logged: the change is made, and other bricks may have it.
pub async fn flush_on(cx: &PlanContext<'_>, bricks: &[&Brick], folders: &[&str]) {
    let flush = |brick: &&Brick| (brick.node, flush_request(brick, folders));
    let flushed = cx.ask_each(bricks.iter().map(flush).collect()).await;
    for (brick, (_, flushed)) in bricks.iter().zip(flushed) {
        if let Err(error) = flushed {
            tracing::warn!(brick = %brick.spec(), why = error.text(), "a change is not flushed, so a power cut could take it back");
        }
    }
}
