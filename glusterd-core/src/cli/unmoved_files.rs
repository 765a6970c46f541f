//! Files that are still on the bricks which leave, though the rebalance says that it has moved all. Stock's daemon does not look.
//!
//! Each node of a set moves its share of the files. One whose own brick is down when its process starts, as after a reboot without that disk,
//! leaves its share out, and reports no failure. Seen on 11.1.

use super::leaving_sets::{BrickListing, healed_copy, reachable};
use crate::host::BrickEntry;
use crate::model::{Brick, Kind, Refusal, Volume};
use crate::ops::{FindPresent, PlanContext};
use futures_util::future::try_join_all;
use std::collections::BTreeSet;

/// Files that are looked for at a time on the bricks that stay. Mostly the first ones tell.
const LOOKED_FOR_MAX: usize = 100;

/// `leaving`: positions of bricks. What is not listed in ten seconds passes, and so does a set of which no healed brick can be read.
///
/// # Errors
/// A set has a file that no brick which stays has, or a node stops responding.
pub async fn refuse_unmoved_files(
    cx: &PlanContext<'_>,
    volume: &Volume,
    leaving: &[usize],
) -> Result<(), Refusal> {
    let sets: BTreeSet<usize> = leaving.iter().map(|at| at / volume.layout.leaf()).collect();
    let look = async |set: usize| {
        let set = reachable(cx, volume, set);
        let listed = match volume.layout.kind {
            // They do not blame each other by name. One of so many has each file that can be read.
            Kind::Disperse => {
                set.iter().copied().take(volume.layout.redundancy as usize + 1).collect()
            }
            _ => Vec::from_iter(healed_copy(cx, volume, &set).await?),
        };
        try_join_all(listed.into_iter().map(|brick| refuse_files_of(cx, volume, &set, brick))).await
    };
    try_join_all(sets.into_iter().map(look)).await.map(drop)
}

async fn refuse_files_of(
    cx: &PlanContext<'_>,
    volume: &Volume,
    set: &[&Brick],
    brick: &Brick,
) -> Result<(), Refusal> {
    let stays = |it: &&Brick| !it.decommissioned && cx.view.alive.contains(&it.node);
    let staying = Vec::from_iter(volume.bricks.iter().filter(stays));
    let mut listing = BrickListing::of(brick);
    while let Some(mut files) = listing.next_page(cx).await? {
        files.retain(|it| it.folder.is_none());
        if volume.layout.kind == Kind::Disperse {
            // A brick that was down for a while still has fragments of files that have moved.
            let found = present_on(cx, set, &files).await;
            let lacking =
                |file: &BrickEntry| found.iter().filter(|it| !it.contains(&file.path)).count();
            files.retain(|file| lacking(file) <= volume.layout.redundancy as usize);
        }
        for files in files.chunks(LOOKED_FOR_MAX) {
            // A process that is killed at the end of a move leaves the file on both sets, and no later one removes it.
            let moved = present_on(cx, &staying, files).await;
            if let Some(file) =
                files.iter().find(|file| !moved.iter().any(|it| it.contains(&file.path)))
            {
                return Err(refusal(volume, brick, file));
            }
        }
    }
    Ok(())
}

/// For each brick that says so, the paths of the files that it has.
async fn present_on(
    cx: &PlanContext<'_>,
    bricks: &[&Brick],
    files: &[BrickEntry],
) -> Vec<BTreeSet<String>> {
    if files.is_empty() {
        return Vec::new();
    }
    let look =
        |it: &&Brick| (it.node, FindPresent { path: it.path.clone(), entries: files.to_vec() });
    let found = cx.ask_each(bricks.iter().map(look).collect()).await;
    found.into_iter().filter_map(|(_, it)| it.ok()).collect()
}

fn refusal(volume: &Volume, brick: &Brick, file: &BrickEntry) -> Refusal {
    Refusal::staged(format!(
        "Files have not been moved off the brick {}, as \"/{}\". Start all bricks (gluster volume start {} force), give this command with \
         'stop' and then with 'start', and repeat it when they have moved; 'force' in the place of 'commit' gives them up. Files do not move \
         out of folders that the volume's first brick lacks: 'stat' on such a folder through a new mount makes it there.",
        brick.spec(),
        file.shown_path(),
        volume.name
    ))
}
