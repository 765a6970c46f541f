//! A new brick that clients could not tell from one that its volume has: the same path, on a machine that has got the address of a
//! member that is away. One process would then serve as two bricks, and healing of one set would delete the files of the other.

use super::hosts::HostTable;
use crate::model::{Brick, BrickRef, BrickSpec, NodeId, Refusal};
use crate::ops::PlanContext;

/// `wanted`: the new bricks of `volume` with their nodes. `leaving`: a brick that the same change takes out.
///
/// # Errors
/// The host name of such a brick of the volume leads to the machine of a wanted one, with force too.
pub async fn refuse_second_names(
    cx: &PlanContext<'_>,
    volume: &str,
    wanted: &[(&BrickSpec, NodeId)],
    leaving: Option<&BrickRef>,
) -> Result<(), Refusal> {
    let known = cx.view.volume(volume).into_iter().flat_map(|volume| &volume.bricks);
    let away = known.filter(|it| it.node != cx.view.me && !cx.view.alive.contains(&it.node));
    let staying = away.filter(|it| leaving != Some(&it.reference()));
    let mut pairs: Vec<(&Brick, &BrickSpec)> = Vec::new();
    for old in staying {
        let alike = wanted.iter().filter(|(new, node)| new.path == old.path && *node != old.node);
        pairs.extend(alike.map(|(new, _)| (old, *new)));
    }
    let names = pairs.iter().flat_map(|(old, new)| [old.host.clone(), new.host.clone()]);
    let hosts = HostTable::look_up(cx, &Vec::from_iter(names)).await?;
    match pairs.iter().find(|(old, new)| hosts.are_same(&old.host, &new.host)) {
        None => Ok(()),
        Some((old, new)) => Err(Refusal::staged(format!(
            "The name {} of a member that is away leads to the machine {}, so clients would take {new} for the brick {} as well. \
             Replace or remove that brick first, or choose another path.",
            old.host,
            new.host,
            old.spec()
        ))),
    }
}
