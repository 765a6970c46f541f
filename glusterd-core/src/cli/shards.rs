//! Whether a volume may be without sharding. Without it clients see the first shard of each file alone, and what they append there is lost
//! when it is switched on again. Stock's daemon does not ask.

use super::bricks::PlacedBrick;
use super::common::set_of;
use crate::host::FormerContents;
use crate::model::{Brick, Refusal, SHARDING, Volume};
use crate::ops::{FindShard, PlanContext, Responses};
use crate::options::OptionChange;

/// # Errors
/// The change switches sharding off on a volume that has shards, or may have some.
pub async fn check_shards(cx: &PlanContext<'_>, change: &OptionChange) -> Result<(), Refusal> {
    for (before, after) in change.before_and_after(&cx.view.volumes) {
        if before.options.is_on(SHARDING) && !after.options.is_on(SHARDING) {
            refuse_with_shards(cx, before).await?;
        }
    }
    Ok(())
}

/// For new sets, which may have been bricks of another volume.
///
/// # Errors
/// The volume has no sharding, and one of them has shards or cannot be asked for them.
pub async fn refuse_added_shards(
    cx: &PlanContext<'_>,
    volume: &Volume,
    placed: &[PlacedBrick],
) -> Result<(), Refusal> {
    if volume.options.is_on(SHARDING) {
        return Ok(());
    }
    let former = placed.iter().filter(|it| it.checked.contents != FormerContents::Nothing);
    let ask = |brick: &PlacedBrick| (brick.node, FindShard { path: brick.spec.path.clone() });
    let answers = cx.ask_each(former.clone().map(ask).collect()).await;
    for (PlacedBrick { spec, .. }, (_, answer)) in former.zip(answers) {
        let found = match answer {
            Ok(None) => continue,
            Ok(Some(_)) => "has shards".to_owned(),
            Err(error) => format!("cannot be asked for shards ({})", error.text()),
        };
        return Err(Refusal::staged(format!(
            "{spec} {found}. Without {SHARDING} clients would read large files cut short, and lose what they append. Create a volume \
             with sharding on the former bricks, and copy the files from there."
        )));
    }
    Ok(())
}

/// Whether a brick says that it has some.
pub async fn has_shards(cx: &PlanContext<'_>, volume: &Volume) -> bool {
    find_shards(cx, volume).await.iter().any(|(_, it)| matches!(it, Ok(Some(_))))
}

async fn find_shards(cx: &PlanContext<'_>, volume: &Volume) -> Responses<Option<String>> {
    let ask = |brick: &Brick| (brick.node, FindShard { path: brick.path.clone() });
    cx.ask_each(volume.bricks.iter().map(ask).collect()).await
}

async fn refuse_with_shards(cx: &PlanContext<'_>, volume: &Volume) -> Result<(), Refusal> {
    let answers = find_shards(cx, volume).await;
    let has_shards = |at: &usize| matches!(answers[*at].1, Ok(Some(_)));
    // The copy that does answer may be a new one.
    let is_silent = |at: usize| {
        cx.view.alive.contains(&answers[at].0)
            && answers[at].1.as_ref().is_err_and(|it| it.is_silence())
    };
    let is_unknown =
        |at: &usize| is_silent(*at) || set_of(volume, *at).all(|(at, _)| answers[at].1.is_err());
    let all = || 0..volume.bricks.len();
    let found = match (all().find(has_shards), all().find(is_unknown)) {
        (Some(at), _) => format!("{} has shards", volume.bricks[at].spec()),
        (None, Some(at)) => format!("{} cannot be asked for shards", volume.bricks[at].spec()),
        (None, None) => return Ok(()),
    };
    Err(Refusal::staged(format!(
        "{found}. Without {SHARDING} clients would read large files cut short, and lose what they append. Copy the files to a \
         volume without shards. To switch it off all the same, and not on again once files have changed: gluster volume reset {} {SHARDING} force",
        volume.name
    )))
}
