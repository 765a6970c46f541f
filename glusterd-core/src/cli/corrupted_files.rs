//! Bricks that must not leave their set, because the scrubber has found files corrupted on those that stay. Stock's daemon does not look.
//!
//! Nothing waits to be healed for such a file. Once too few intact fragments are left, a dispersed file reads as empty. Seen on 11.1.

use super::common::{PoolStatus, set_of, unanswered};
use crate::model::{Brick, BrickSpec, Kind, Refusal, Volume};
use crate::ops::{FindCorrupted, PlanContext};
use std::collections::BTreeSet;

/// A brick with data that runs.
struct ScrubbedBrick<'v> {
    brick: &'v Brick,
    leaves: bool,
    /// Gfids; none if it leaves and cannot be read.
    corrupted: BTreeSet<String>,
}

/// `positions`: of the bricks that leave. One that is down may leave.
///
/// # Errors
/// A file has enough intact copies or fragments only with one of them, or a brick that stays cannot be looked at.
pub async fn refuse_last_intact(
    cx: &PlanContext<'_>,
    volume: &Volume,
    status: &PoolStatus,
    positions: &[usize],
) -> Result<(), Refusal> {
    let found = find_last_intact(cx, volume, status, positions).await?;
    let Some((leaving, harm)) = found else { return Ok(()) };
    Err(Refusal::staged(format!(
        "{harm}. To give them up, stop the brick by giving this twice: gluster volume reset-brick {} {leaving} start",
        volume.name
    )))
}

/// The brick of those at `positions` that such a file needs, with sentences that say so.
///
/// # Errors
/// A brick that stays cannot be looked at.
pub async fn find_last_intact(
    cx: &PlanContext<'_>,
    volume: &Volume,
    status: &PoolStatus,
    positions: &[usize],
) -> Result<Option<(BrickSpec, String)>, Refusal> {
    let layout = &volume.layout;
    let needed = match layout.kind {
        // What was found stays corrupted when the option is switched off.
        _ if volume.options.value("features.bitrot").is_none() => return Ok(None),
        Kind::Distribute => return Ok(None),
        Kind::Replicate => 1,
        Kind::Disperse => layout.needed_fragments(),
    };
    for first in BTreeSet::from_iter(positions.iter().map(|at| at - at % layout.leaf())) {
        let runs = |(at, brick): &(usize, &Brick)| {
            !layout.is_arbiter(*at) && status.is_online(brick) == Some(true)
        };
        let set: Vec<_> = set_of(volume, first).filter(runs).collect();
        let is_unseen = |it: &(usize, &Brick)| {
            !runs(it) && !layout.is_arbiter(it.0) && !positions.contains(&it.0)
        };
        let unseen = set_of(volume, first).filter(is_unseen).count();
        let leaving = set.iter().filter(|(at, _)| positions.contains(at)).count();
        if leaving == 0 || leaving == set.len() {
            continue;
        }
        let looks = set.iter().map(|(_, it)| (it.node, FindCorrupted { path: it.path.clone() }));
        let found = cx.ask_each(looks.collect()).await;
        let scrubbed =
            set.into_iter().zip(found).map(|((at, brick), (_, corrupted))| match corrupted {
                Err(error) if error.is_silence() && !positions.contains(&at) => {
                    Err(unanswered(brick, &error, ""))
                }
                Err(error) if !positions.contains(&at) && !error.is_of_older_build() => Err(Refusal::staged(format!(
                    "It is not known which files are corrupted on {}, which is to stay: {}. Put that right, or replace that brick \
                     first. To go on all the same, stop the brick that leaves by giving this twice: gluster volume reset-brick {} BRICK start",
                    brick.spec(),
                    error.text(),
                    volume.name
                ))),
                corrupted => Ok(ScrubbedBrick {
                    brick,
                    leaves: positions.contains(&at),
                    corrupted: corrupted.unwrap_or_default(),
                }),
            });
        let set = scrubbed.collect::<Result<Vec<_>, _>>()?;
        if let Some((staying, leaving, gfid)) = endangered(&set, unseen, needed) {
            let (staying, leaving) = (staying.spec(), leaving.spec());
            let harm = format!(
                "Brick {leaving} is needed for files that are corrupted on {staying}, as <gfid:{gfid}>. Have them healed first: \
                 'glusterd health' says how"
            );
            return Ok(Some((leaving, harm)));
        }
    }
    Ok(None)
}

/// A brick that stays, one that leaves, and a file that is corrupted on the first and cannot be read without the second.
/// `unseen`: how many further bricks stay that are down or silent. The file may be intact on those, so it is not lost yet.
fn endangered<'s>(
    set: &'s [ScrubbedBrick<'s>],
    unseen: usize,
    needed: usize,
) -> Option<(&'s Brick, &'s Brick, &'s str)> {
    let staying = set.iter().filter(|it| !it.leaves);
    let mut suspects = staying.flat_map(|it| it.corrupted.iter().map(|gfid| (it.brick, gfid)));
    suspects.find_map(|(brick, gfid)| {
        let intact = set.iter().filter(|it| !it.corrupted.contains(gfid));
        let (leaving, staying): (Vec<_>, Vec<_>) = intact.partition(|it| it.leaves);
        let is_lost = staying.len() < needed && staying.len() + leaving.len() + unseen >= needed;
        Some((brick, leaving.first().filter(|_| is_lost)?.brick, gfid.as_str()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample::{ME, brick};

    /// The first brick leaves. A letter for each corrupted file of each brick, `-` for a brick that does not answer.
    fn check(corrupted: &[&str], needed: usize, want: Option<&str>) {
        let brick = brick(ME, "/b");
        let scrubbed = |(at, files): (usize, &&str)| ScrubbedBrick {
            brick: &brick,
            leaves: at == 0,
            corrupted: files.chars().map(String::from).collect(),
        };
        let seen = corrupted.iter().filter(|it| **it != "-");
        let set = Vec::from_iter(seen.enumerate().map(scrubbed));
        let found = endangered(&set, corrupted.len() - set.len(), needed);
        assert_eq!(found.map(|(_, _, gfid)| gfid), want, "{corrupted:?}");
    }

    #[test]
    fn a_brick_stays_only_for_files_that_it_saves() {
        check(&["", "a"], 1, Some("a"));
        check(&["a", ""], 1, None);
        check(&["a", "a"], 1, None);
        check(&["", "a", "b"], 1, None);
        check(&["", "ab", "b"], 1, Some("b"));
        check(&["", "a", ""], 2, Some("a"));
        check(&["", "a", "a"], 2, None);
        check(&["", "a", "a", "", "", "-"], 4, Some("a"));
        check(&["", "a", "a", "a", "", "-"], 4, None);
    }
}
