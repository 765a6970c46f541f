//! Keeps the owners and modes of folders when a volume with one set gets another one.
//!
//! With several sets, each folder has a mark on the set whose owner and mode count. A single set makes folders without it. A client that
//! makes such a folder on a new set, and looks it up again, gives it the owner 0:0 and mode 000 on all sets. So the old set's folders are
//! marked before clients hear of the new one. Stock's daemon does not do that.
//!
//! Facts: `dht_revalidate_cbk` in xlators/cluster/dht/src/dht-common.c, `dht_selfheal_dir_mkdir` in dht-selfheal.c (v10.3 and v11.1).

use crate::host::MetadataMarks;
use crate::model::{Brick, NodeId, Refusal, Volume};
use crate::ops::{MarkMetadataSet, NodeRequest, PlanContext};
use crate::options::layout_attribute;

pub fn gets_second_set(before: &Volume, after: &Volume) -> bool {
    before.bricks.len() == before.layout.leaf() && after.bricks.len() > after.layout.leaf()
}

/// For a volume with one set. A brick that cannot be marked is only logged: its disk or its node may be lost.
///
/// # Errors
/// A node is not through yet, or does not respond.
pub async fn mark_only_set(cx: &PlanContext<'_>, volume: &Volume) -> Result<(), Refusal> {
    let (up, away): (Vec<_>, Vec<_>) =
        volume.bricks.iter().partition(|it| cx.view.alive.contains(&it.node));
    let warn = |brick: &Brick, why: &str| tracing::warn!(brick = %brick.spec(), why, "folders may lose their owner and mode at the second set");
    away.iter().for_each(|brick| warn(brick, "its node is away"));
    let asked = up.iter().map(|brick| request(volume, brick, true));
    for (brick, (_, marked)) in up.iter().zip(cx.ask_each(asked.collect()).await) {
        let why = match &marked {
            Ok(None) => continue,
            Ok(Some(why)) => why.as_str(),
            Err(error) if error.is_silence() && !error.is_of_older_build() => error.text(),
            Err(error) => {
                warn(brick, error.text());
                continue;
            }
        };
        return Err(Refusal::staged(format!(
            "The folders of brick {} have to be prepared for a second set, or they would lose their owners and modes: {why}. Give the \
             command again later.",
            brick.spec()
        )));
    }
    Ok(())
}

/// For after the change: what marks the folders that these bricks have got while their set was the only one.
pub fn marks_afterwards<'v>(
    cx: &PlanContext<'_>,
    volume: &Volume,
    bricks: impl Iterator<Item = &'v Brick>,
) -> Vec<(NodeId, NodeRequest)> {
    let up = bricks.filter(|it| cx.view.alive.contains(&it.node));
    up.map(|brick| request(volume, brick, false)).map(|(node, it)| (node, it.into())).collect()
}

fn request(volume: &Volume, brick: &Brick, is_only_set: bool) -> (NodeId, MarkMetadataSet) {
    let marks = MetadataMarks {
        brick: brick.path.clone(),
        volume_id: volume.id.0,
        layout_attribute: layout_attribute(volume).to_owned(),
        is_only_set,
    };
    (brick.node, MarkMetadataSet { marks })
}
