//! A thin arbiter notes which copy of a set is behind, in a file that is named after the set's position in the volume.
//!
//! When a set leaves, those behind it get other files, which note nothing of them. Clients would then read from a copy that
//! is behind while the other one is down. Stock's daemon does not look.

use super::common::{self, PoolStatus};
use crate::model::{Brick, Refusal, Volume};
use crate::ops::{FindUnhealed, GetStatus, PlanContext};

/// `positions`: of the bricks that leave.
///
/// # Errors
/// Of a set that moves up, a brick is down or may have files that the other one lacks.
pub async fn refuse_lost_votes(
    cx: &PlanContext<'_>,
    volume: &Volume,
    positions: &[usize],
) -> Result<(), Refusal> {
    let sets = sets_that_move_up(volume, positions);
    if sets.is_empty() {
        return Ok(());
    }
    let asked = GetStatus { volume: volume.name.to_string(), detail: false };
    let status = PoolStatus::of(cx.ask_all(common::holders(cx.view, volume), asked).await);
    for (brick, other) in sets.into_iter().flat_map(|[one, other]| [(one, other), (other, one)]) {
        let runs = status.is_online(brick);
        if runs.is_none() || volume.is_started() && runs == Some(false) {
            return Err(refusal(volume, brick, "is down, or its glusterd is"));
        }
        let asked = FindUnhealed { path: brick.path.clone(), ids: vec![other.id.clone()] };
        let why = match cx.ask(brick.node, asked).await {
            Ok(None) => continue,
            Ok(Some(_)) => format!("has files that are not healed on {} yet", other.spec()),
            Err(error) => format!("cannot be examined ({})", error.text()),
        };
        return Err(refusal(volume, brick, &why));
    }
    Ok(())
}

/// Those that stay whole behind a set that leaves whole.
fn sets_that_move_up<'a>(volume: &'a Volume, positions: &[usize]) -> Vec<&'a [Brick; 2]> {
    if volume.thin_arbiter.is_none() || volume.layout.leaf() != 2 {
        return Vec::new();
    }
    let leaves = |set: usize| positions.contains(&(2 * set)) && positions.contains(&(2 * set + 1));
    let sets = volume.bricks.as_chunks().0.iter().enumerate();
    let behind = sets.skip_while(|(set, _)| !leaves(*set));
    behind.filter(|(set, _)| !leaves(*set)).map(|(_, bricks)| bricks).collect()
}

fn refusal(volume: &Volume, brick: &Brick, why: &str) -> Refusal {
    let (name, brick) = (&volume.name, brick.spec());
    Refusal::staged(format!(
        "Brick {brick} {why}. After this removal the thin arbiter would not know which copy of that set is behind. \
         Start all bricks (gluster volume start {name} force) or replace those that are lost, and wait until 'gluster \
         volume heal {name} info' lists nothing"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Kind, Layout, ThinArbiter};
    use crate::supervise::sample;

    #[test]
    fn only_sets_behind_one_that_leaves_move_up() {
        let mut volume = sample::volume("v", &["/0", "/1", "/2", "/3", "/4", "/5"]);
        volume.layout = Layout { kind: Kind::Replicate, replica: 2, ..Layout::DISTRIBUTE };
        assert!(sets_that_move_up(&volume, &[0, 1]).is_empty(), "it has no thin arbiter");
        volume.thin_arbiter = Some(ThinArbiter { host: "t".into(), path: "/t".into() });
        let check = |positions: &[usize], want: &[&str]| {
            let sets = sets_that_move_up(&volume, positions);
            assert_eq!(sets.iter().map(|set| &set[0].path).collect::<Vec<_>>(), want);
        };
        check(&[0, 1], &["/2", "/4"]);
        check(&[1, 0, 4, 5], &["/2"]);
        check(&[4, 5], &[]);
        check(&[0, 2, 4], &[]);
    }
}
