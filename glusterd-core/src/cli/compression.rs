//! Where `network.compression` would corrupt files. Stock's daemon refuses none of it. Seen on 10.3.
//!
//! A brick that runs keeps its translators while mounts change theirs, so one side takes compressed data for plain ones. The self-heal daemon
//! and rebalance processes have no such translator, and write what the brick has compressed for them. Writes to a dispersed volume hang.

use crate::model::{Brick, Refusal, Status, Volume};
use crate::options::{COMPRESSION, OptionChange};
use crate::store::View;

/// # Errors
/// The change switches compression on or off under bricks that run, or on for a volume that heals or moves files.
pub fn check_compression(view: &View, change: &OptionChange) -> Result<(), Refusal> {
    for (before, after) in change.before_and_after(&view.volumes) {
        let is_on = after.options.is_on(COMPRESSION);
        if before.options.is_on(COMPRESSION) == is_on {
            continue;
        }
        if is_on && (before.layout.leaf() > 1 || before.is_moving()) {
            return Err(Refusal::staged(format!(
                "With {COMPRESSION} GlusterFS corrupts the files that it heals or moves. It is only for volumes without copies or \
                 fragments, while no rebalance or removal runs."
            )));
        }
        if is_on && after.options.is_on("features.bitrot") {
            return Err(beside_bitrot());
        }
        if before.is_started() {
            return Err(Refusal::staged(format!(
                "Bricks that run do not follow a change of {COMPRESSION}, and mounts do: what they read or write would be corrupted. \
                 First: gluster volume stop {}, and unmount it everywhere",
                before.name
            )));
        }
        let is_away = |brick: &&Brick| !view.alive.contains(&brick.node);
        if let Some(brick) =
            before.bricks.iter().find(is_away).filter(|_| is_on && before.status == Status::Stopped)
        {
            return Err(Refusal::staged(format!(
                "The brick {} may still run, since its node is away. It would store compressed data as they come.",
                brick.spec()
            )));
        }
    }
    Ok(())
}

/// For a start of the volume without `force`.
///
/// # Errors
/// It has compression, with which this release corrupts what is written.
pub fn refuse_compressed_writes(view: &View, volume: &Volume) -> Result<(), Refusal> {
    if !(volume.options.is_on(COMPRESSION) && view.release.corrupts_compressed_writes()) {
        return Ok(());
    }
    Err(Refusal::staged(format!(
        "With {COMPRESSION} this release of GlusterFS corrupts files that are written. First: gluster volume reset {} {COMPRESSION}",
        volume.name
    )))
}

/// For a command after which files are healed or moved.
///
/// # Errors
/// The volume has compression.
pub fn refuse_compression(volume: &Volume) -> Result<(), Refusal> {
    if !volume.options.is_on(COMPRESSION) {
        return Ok(());
    }
    Err(Refusal::staged(format!(
        "With {COMPRESSION} GlusterFS corrupts the files that it heals or moves. Stop the volume, give 'gluster volume reset {} \
         {COMPRESSION}', and start it again first.",
        volume.name
    )))
}

/// The signer and the scrubber hash what the brick has compressed for them (`volgen/services.rs`); by reading alone.
pub fn beside_bitrot() -> Refusal {
    Refusal::staged(format!(
        "Bitrot detection and {COMPRESSION} cannot be used together: sound files would count as corrupted."
    ))
}
