//! Sets of bricks that bring files along whose names another set has, as when a brick was taken out by force and its files were
//! written anew. Clients would list such a name twice, and read either file. Stock's daemon does not look.

use super::bricks::PlacedBrick;
use crate::host::{BrickEntry, FILES_ARE_CURRENT};
use crate::model::{Brick, BrickSpec, Layout, NodeId, Refusal, Volume};
use crate::ops::{FindConflict, ListEntries, PlanContext};
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// For comparing the files of added sets, of the two minutes that the CLI waits.
const ADDED_TIME_MAX: Duration = Duration::from_secs(30);
/// For comparing those of a new volume. It is usually made of all bricks of a former one, which agree.
const CREATED_TIME_MAX: Duration = Duration::from_secs(3);

/// A brick that can say which names its set has.
struct NameSource {
    node: NodeId,
    spec: BrickSpec,
    /// Of a brick that is part of the volume already.
    volume_id: Option<Uuid>,
}

/// Why the files of a brick are not known to fit.
enum Misfit {
    Conflict { path: String, other: BrickSpec },
    NotCompared(String),
}

/// For whole sets that are to join `volume`.
///
/// # Errors
/// One of them has a file whose name another set has, or not all of its files could be compared.
pub async fn refuse_conflicts_of_added(
    cx: &PlanContext<'_>,
    volume: &Volume,
    placed: &[PlacedBrick],
) -> Result<(), Refusal> {
    let source =
        |it: &Brick| NameSource { node: it.node, spec: it.spec(), volume_id: Some(volume.id.0) };
    let present = volume.bricks.chunks(volume.layout.leaf());
    let present = present.map(|set| set.iter().map(source).collect()).collect();
    let found = first_misfit(cx, &volume.layout, present, placed, ADDED_TIME_MAX).await;
    found.map_err(|(brick, misfit)| refusal(&brick, &misfit))
}

/// For the sets of a new volume. Files that cannot be compared in a moment pass.
///
/// # Errors
/// Two of them have a file of the same name.
pub async fn refuse_conflicts_of_created(
    cx: &PlanContext<'_>,
    layout: &Layout,
    placed: &[PlacedBrick],
) -> Result<(), Refusal> {
    match first_misfit(cx, layout, Vec::new(), placed, CREATED_TIME_MAX).await {
        Ok(()) => Ok(()),
        Err((brick, Misfit::NotCompared(why))) => {
            tracing::warn!(%brick, why, "not all files of this brick were compared with those of the other sets");
            Ok(())
        }
        Err((brick, misfit)) => Err(refusal(&brick, &misfit)),
    }
}

/// Compares each new set that has files with the sets before it. Those for which an administrator vouches are left out.
async fn first_misfit(
    cx: &PlanContext<'_>,
    layout: &Layout,
    mut others: Vec<Vec<NameSource>>,
    placed: &[PlacedBrick],
    time_max: Duration,
) -> Result<(), (BrickSpec, Misfit)> {
    let (until, mut with_gaps) = (Instant::now() + time_max, None);
    for set in placed.chunks(layout.leaf()) {
        let filled = set.iter().filter(|it| it.checked.former_file.is_some());
        let source =
            |it: &PlacedBrick| NameSource { node: it.node, spec: it.spec.clone(), volume_id: None };
        let sources = Vec::from_iter(filled.map(source));
        let Some(first) = sources.first() else { continue };
        if !others.is_empty() {
            let is_whole = compare(cx, first, &mut others, until).await;
            if !is_whole.map_err(|it| (first.spec.clone(), it))? {
                with_gaps = Some(first.spec.clone());
            }
        }
        others.push(sources);
    }
    with_gaps
        .map_or(Ok(()), |it| Err((it, Misfit::NotCompared("some paths are too long".to_owned()))))
}

/// Returns whether all entries could be listed.
async fn compare(
    cx: &PlanContext<'_>,
    brick: &NameSource,
    others: &mut [Vec<NameSource>],
    until: Instant,
) -> Result<bool, Misfit> {
    let (mut next, mut has_gaps) = (Some(String::new()), false);
    while let Some(after) = next {
        if Instant::now() >= until {
            return Err(Misfit::NotCompared("there are too many".to_owned()));
        }
        let page = cx.ask(brick.node, ListEntries { path: brick.spec.path.clone(), after }).await;
        let page = page.map_err(|error| Misfit::NotCompared(error.text().to_owned()))?;
        let looks = others.iter_mut().map(|set| look_up(cx, set, &page.entries));
        futures_util::future::try_join_all(looks).await?;
        has_gaps |= page.has_gaps;
        next = page.last;
    }
    Ok(!has_gaps)
}

/// Asks one brick of `set`. Those that do not say are taken out of it, so that they hold up one page only.
async fn look_up(
    cx: &PlanContext<'_>,
    set: &mut Vec<NameSource>,
    entries: &[BrickEntry],
) -> Result<(), Misfit> {
    let mut why = String::new();
    while let Some(NameSource { node, spec, volume_id }) = set.first() {
        why = format!("the node of {spec} is not connected");
        if cx.alive().contains(node) {
            let (path, entries) = (spec.path.clone(), entries.to_vec());
            match cx.ask(*node, FindConflict { path, volume_id: *volume_id, entries }).await {
                Ok(None) => return Ok(()),
                Ok(Some(path)) => return Err(Misfit::Conflict { path, other: spec.clone() }),
                Err(error) => why = format!("{spec}: {}", error.text()),
            }
        }
        set.remove(0);
    }
    Err(Misfit::NotCompared(why))
}

fn refusal(brick: &BrickSpec, misfit: &Misfit) -> Refusal {
    let found = match misfit {
        Misfit::Conflict { path, other } => format!(
            "\"/{path}\" is one, and {other} has another file or folder of that name, or has renamed it. Clients would see both"
        ),
        Misfit::NotCompared(why) => format!(
            "They could not all be compared with those of the other bricks ({why}). Clients would see both files of a name that \
             was written anew since"
        ),
    };
    Refusal::staged(format!(
        "{brick} holds files from its time as a brick. {found}, and read either. Take an empty folder, and copy the files that \
         you need into a mount. To take the files as they are: create the file {FILES_ARE_CURRENT} in each brick of this set \
         that has files, and repeat the command."
    ))
}
