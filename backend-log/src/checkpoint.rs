//! Where a new handle begins, and which records nobody needs any more.
//!
//! Checkpoints are numbered without gaps and stay for ever; they are small. The data of the last two stay, and the
//! records since the last but one.

use crate::core::LogCore;
use crate::driver::Creation;
use crate::items::{Checkpoint, CheckpointParts, decode, encode};
use bytes::Bytes;
use coord_api::{Effect, Error, ErrorKind, Result};
use replicated_state::codec::{seal, unseal};
use replicated_state::store_state::{StateDump, StoreState};
use std::sync::Arc;

/// Records between two checkpoints.
pub const EVERY: u64 = 1000;
const PART_BYTES: usize = 1 << 20;
/// Attempts to read a checkpoint, each after a newer one has come meanwhile.
const ATTEMPTS: usize = 5;

/// The number of the newest checkpoint, what it says, and the data; `known`: one that exists, or 0.
///
/// # Errors
/// As [`crate::LogDriver::read`], `Corrupt`, `Incompatible`.
pub async fn load_newest(
    core: &LogCore,
    mut known: u64,
) -> Result<((u64, Option<Checkpoint>), StoreState)> {
    for _ in 0..ATTEMPTS {
        known = newest(core, known).await?;
        if known == 0 {
            return Ok(((0, None), StoreState::default()));
        }
        let name = core.names.checkpoint(known);
        let Some(content) = core.read(&name).await? else { continue };
        let checkpoint: Checkpoint = decode(&content, &name)?;
        if let Some(state) = data(core, &checkpoint.parts).await? {
            return Ok(((known, Some(checkpoint)), state));
        }
    }
    Err(Error::none(ErrorKind::Corrupt).because(format_args!("checkpoint {known} has no data")))
}

/// Searches by doubling, then by halving: there are no gaps.
async fn newest(core: &LogCore, known: u64) -> Result<u64> {
    let exists = async |number: u64| {
        Ok::<_, Error>(core.read(&core.names.checkpoint(number)).await?.is_some())
    };
    let (mut there, mut step) = (known, 1);
    while exists(there + step).await? {
        there += step;
        step *= 2;
    }
    let mut absent = there + step;
    while absent - there > 1 {
        let middle = there + (absent - there) / 2;
        if exists(middle).await? {
            there = middle;
        } else {
            absent = middle;
        }
    }
    Ok(there)
}

/// `None` if the parts were removed, because there is a newer checkpoint.
async fn data(core: &LogCore, parts: &CheckpointParts) -> Result<Option<StoreState>> {
    let mut bytes = Vec::new();
    for at in 0..parts.count {
        let Some(part) = core.read(&core.names.part(parts, at)).await? else { return Ok(None) };
        bytes.extend_from_slice(&part);
    }
    let corrupt = |why: String| Error::none(ErrorKind::Corrupt).because(why);
    let dump: StateDump =
        unseal(&bytes, "checkpoint").map_err(|error| corrupt(error.to_string()))?;
    StoreState::restore(dump).map(Some).map_err(corrupt)
}

/// Writes the checkpoint after `last`, and removes what no handle needs once it is there.
///
/// # Errors
/// As [`crate::LogDriver::create`].
pub async fn write(
    core: Arc<LogCore>,
    last: (u64, Option<Checkpoint>),
    upto: u64,
    state: StoreState,
) -> Result<()> {
    let (number, last) = (last.0 + 1, last.1);
    let content = tokio::task::spawn_blocking(move || seal(&state.dump())).await;
    let internal = |error: String| Error::none(ErrorKind::Internal).because(error);
    let content = content.map_err(|error| internal(error.to_string()))?;
    let content = Bytes::from(content.map_err(|error| internal(error.to_string()))?);
    let pieces: Vec<Bytes> = (0..content.len())
        .step_by(PART_BYTES)
        .map(|from| content.slice(from..content.len().min(from + PART_BYTES)))
        .collect();
    let attempt = uuid::Uuid::new_v4().as_u64_pair().0;
    let parts = CheckpointParts { checkpoint: number, attempt, count: pieces.len() as u32 };
    let checkpoint = Checkpoint {
        upto,
        kept_from: last.as_ref().map_or(1, |last| last.upto + 1),
        removed_from: last.as_ref().map_or(1, |last| last.kept_from),
        parts: parts.clone(),
        former_parts: last.as_ref().map(|last| last.parts.clone()),
    };
    match create(&core, &checkpoint, pieces).await {
        Ok(Creation::Exists) => remove_parts_if_unused(&core, &parts).await,
        Err(error) => {
            // Without a checkpoint nobody reads the parts. One that stays is in nobody's way.
            if !error.is_unknown() {
                remove_parts(&core, &parts).await.ok();
            }
            Err(error)
        }
        Ok(Creation::Done) => {
            tracing::debug!(number, upto, "a checkpoint is written");
            if let Some(last) = last {
                remove_records(&core, &last, &checkpoint).await?;
                if let Some(parts) = &last.former_parts {
                    remove_parts(&core, parts).await?;
                }
            }
            Ok(())
        }
    }
}

/// Creates a checkpoint once its parts are there.
async fn create(core: &LogCore, checkpoint: &Checkpoint, pieces: Vec<Bytes>) -> Result<Creation> {
    for (at, piece) in pieces.into_iter().enumerate() {
        let created = core.create(&core.names.part(&checkpoint.parts, at as u32), piece).await;
        // Whether the part was written or not: there is certainly no checkpoint.
        created.map_err(|error| Error { effect: Effect::None, ..error })?;
    }
    core.create(&core.names.checkpoint(checkpoint.parts.checkpoint), encode(checkpoint)?).await
}

/// Newest first: while the oldest one of a range is there, its removal is not finished.
async fn remove_records(core: &LogCore, last: &Checkpoint, now: &Checkpoint) -> Result<()> {
    let is_unfinished = last.removed_from < last.kept_from
        && core.exists(&core.names.record(last.removed_from)).await?;
    let from = if is_unfinished { last.removed_from } else { now.removed_from };
    for number in (from..now.kept_from).rev() {
        core.driver.remove(&core.names.record(number)).await?;
    }
    Ok(())
}

/// Of two checkpoints that were created at once, the service may still keep ours.
async fn remove_parts_if_unused(core: &LogCore, parts: &CheckpointParts) -> Result<()> {
    let name = core.names.checkpoint(parts.checkpoint);
    let Some(content) = core.read(&name).await? else { return Ok(()) };
    if decode::<Checkpoint>(&content, &name)?.parts.attempt == parts.attempt {
        return Ok(());
    }
    remove_parts(core, parts).await
}

async fn remove_parts(core: &LogCore, parts: &CheckpointParts) -> Result<()> {
    for at in 0..parts.count {
        core.driver.remove(&core.names.part(parts, at)).await?;
    }
    Ok(())
}
