//! Files that are still on the bricks which leave, though the rebalance says that it has moved all. Stock's daemon does not look.
//!
//! Each node of a set moves its share of the files. One whose own brick is down when its process starts, as after a reboot without that disk,
//! leaves its share out, and reports no failure. Seen on 11.1.

use super::leaving_sets::{BY_FORCE, BrickListing, healed_copy_among, mounted, reachable};
use crate::host::BrickEntry;
use crate::model::{Brick, Kind, Refusal, Volume};
use crate::ops::{FindPresent, FindUnhealed, NodeError, PlanContext};
use futures_util::future::try_join_all;
use std::collections::BTreeSet;

/// Files that are looked for at a time on the bricks that stay. Mostly the first ones tell.
const LOOKED_FOR_MAX: usize = 100;

/// `leaving`: positions of bricks. What is not listed in ten seconds passes.
///
/// # Errors
/// A set has a file that no brick which stays has, or cannot be read, or a node stops responding.
pub async fn refuse_unmoved_files(
    cx: &PlanContext<'_>,
    volume: &Volume,
    leaving: &[usize],
) -> Result<(), Refusal> {
    let sets: BTreeSet<usize> = leaving.iter().map(|at| at / volume.layout.leaf()).collect();
    try_join_all(sets.into_iter().map(|set| refuse_files_of_set(cx, volume, set))).await.map(drop)
}

async fn refuse_files_of_set(
    cx: &PlanContext<'_>,
    volume: &Volume,
    number: usize,
) -> Result<(), Refusal> {
    let set = reachable(cx, volume, number);
    let is_read = match volume.layout.kind {
        Kind::Disperse => refuse_fragments(cx, volume, &mounted(cx, volume, &set).await?).await?,
        _ => refuse_copies(cx, volume, &set).await?,
    };
    is_read.then_some(()).ok_or_else(|| unreadable(&volume.bricks[number * volume.layout.leaf()]))
}

/// Returns whether a healed brick could be listed.
async fn refuse_copies(
    cx: &PlanContext<'_>,
    volume: &Volume,
    set: &[&Brick],
) -> Result<bool, Refusal> {
    let (mut unlisted, mut failed) = (set.to_vec(), Vec::<&Brick>::new());
    while let Some(brick) = healed_copy_among(cx, volume, set, &unlisted).await? {
        // A healed brick that cannot say whom it blames may be the only one with some files.
        let look = |it: &&Brick| {
            (it.node, FindUnhealed { path: it.path.clone(), ids: vec![brick.id.clone()] })
        };
        let blames = cx.ask_each(failed.iter().map(look).collect()).await;
        if blames.iter().any(|(_, it)| matches!(it, Err(NodeError::Refused { .. }))) {
            break;
        }
        if !refuse_files_of(cx, volume, set, brick).await?.has_failed() {
            return Ok(true);
        }
        unlisted.retain(|it| it.path != brick.path || it.node != brick.node);
        failed.push(brick);
    }
    Ok(false)
}

/// Returns whether enough bricks could be listed. They do not blame each other by name; one of `redundancy + 1` has each file that can be read.
async fn refuse_fragments(
    cx: &PlanContext<'_>,
    volume: &Volume,
    set: &[&Brick],
) -> Result<bool, Refusal> {
    let (mut unlisted, mut needed) = (set.to_vec(), volume.layout.redundancy as usize + 1);
    while (1..=unlisted.len()).contains(&needed) {
        let looks = unlisted.drain(..needed).map(|brick| refuse_files_of(cx, volume, set, brick));
        needed = try_join_all(looks).await?.iter().filter(|it| it.has_failed()).count();
    }
    Ok(needed == 0)
}

fn unreadable(first: &Brick) -> Refusal {
    Refusal::staged(format!(
        "It is not known whether all files have been moved off the set of the brick {}: its disks cannot be read, or none of its copies is \
         healed. Mount the disks and let them heal.{BY_FORCE}",
        first.spec()
    ))
}

async fn refuse_files_of<'b>(
    cx: &PlanContext<'_>,
    volume: &Volume,
    set: &[&Brick],
    brick: &'b Brick,
) -> Result<BrickListing<'b>, Refusal> {
    let stays = |it: &&Brick| !it.decommissioned && cx.view.alive.contains(&it.node);
    let mut staying = Vec::from_iter(volume.bricks.iter().filter(stays));
    let (mut set, mut listing) = (set.to_vec(), BrickListing::of(brick));
    while let Some(mut files) = listing.next_page(cx).await? {
        files.retain(|it| it.folder.is_none());
        if volume.layout.kind == Kind::Disperse {
            // A brick that was down for a while still has fragments of files that have moved.
            let found = present_on(cx, &mut listing, &mut set, &files).await;
            let lacking =
                |file: &BrickEntry| found.iter().filter(|it| !it.contains(&file.path)).count();
            files.retain(|file| lacking(file) <= volume.layout.redundancy as usize);
        }
        for files in files.chunks(LOOKED_FOR_MAX) {
            // A process that is killed at the end of a move leaves the file on both sets, and no later one removes it.
            let moved = present_on(cx, &mut listing, &mut staying, files).await;
            if let Some(file) =
                files.iter().find(|file| !moved.iter().any(|it| it.contains(&file.path)))
            {
                return Err(refusal(volume, brick, file));
            }
        }
    }
    Ok(listing)
}

/// For each brick that says so, the paths of the files that it has. A silent one is taken out of `bricks`.
async fn present_on(
    cx: &PlanContext<'_>,
    listing: &mut BrickListing<'_>,
    bricks: &mut Vec<&Brick>,
    files: &[BrickEntry],
) -> Vec<BTreeSet<String>> {
    if files.is_empty() {
        return Vec::new();
    }
    let look =
        |it: &&Brick| (it.node, FindPresent { path: it.path.clone(), entries: files.to_vec() });
    let found = cx.ask_each(bricks.iter().map(look).collect()).await;
    let answers = bricks.iter().zip(&found);
    let silent = answers.filter(|(_, (_, it))| it.as_ref().is_err_and(NodeError::is_silence));
    let silent = Vec::from_iter(silent.map(|(brick, _)| *brick));
    listing.go_on_without(bricks, &silent);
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
