//! Whether an option may be switched on again whose attributes of files have not been kept up meanwhile. Stock's daemon does not ask.

use super::shards::has_shards;
use crate::model::{Brick, Refusal, SHARDING, Volume};
use crate::ops::{FindAnyFile, PlanContext};
use crate::options::{OptionChange, with_stale_attributes};

/// # Errors
/// The change switches such an option on or forgets that it was switched off, and the volume may have files.
pub async fn refuse_stale_attributes(
    cx: &PlanContext<'_>,
    change: &OptionChange,
) -> Result<(), Refusal> {
    for (before, after) in change.before_and_after(&cx.view.volumes) {
        for key in
            with_stale_attributes(before).filter(|key| after.options.flag(key) != Some(false))
        {
            // Large files are read cut short until it is on again.
            let is_repair = key == SHARDING && has_shards(cx, before).await;
            if !is_repair && may_have_files(cx, before).await {
                return Err(refusal(before, key));
            }
        }
    }
    Ok(())
}

/// A brick whose node does not say may have some.
pub async fn may_have_files(cx: &PlanContext<'_>, volume: &Volume) -> bool {
    let ask = |brick: &Brick| (brick.node, FindAnyFile { path: brick.path.clone() });
    let found = cx.ask_each(volume.bricks.iter().map(ask).collect()).await;
    found.iter().any(|(_, file)| !matches!(file, Ok(None)))
}

fn refusal(volume: &Volume, key: &str) -> Refusal {
    let (harm, then) = match key {
        SHARDING => (
            "sizes back, and lose what was appended. Replace such files by copies first, unless they have shards",
            ", before it is set on",
        ),
        _ => (
            "times back, so that backups miss them and the retention of WORM may end. Replace such files by copies first",
            "",
        ),
    };
    Refusal::staged(format!(
        "{key} was switched off. Files that were made while it was on, and have been changed since, would get their former {harm}. If \
         there are none: gluster volume reset {} {key} force{then}",
        volume.name
    ))
}
