//! Whether any copy of a volume is behind another one, by the bricks' own notes. It needs no process to run.

use super::common::set_of;
use super::stale_attributes::may_have_files;
use crate::model::{Kind, Refusal, Status, Volume};
use crate::ops::{FindUnhealed, PlanContext};
use crate::options::{GRANULAR, OptionChange};

/// A clause for a refusal that names a copy which lacks changes, or a brick that does not say. `None`: no brick has noted such a
/// copy. One that `reset-brick` has stopped, or whose disk is not mounted, has no notes.
pub async fn why_unhealed(cx: &PlanContext<'_>, volume: &Volume) -> Option<String> {
    if volume.layout.kind != Kind::Replicate {
        return None;
    }
    let (mut hosts, mut asked) = (Vec::new(), Vec::new());
    for (at, brick) in volume.bricks.iter().enumerate() {
        for (_, other) in set_of(volume, at).filter(|(other, _)| *other != at) {
            let (path, ids) = (brick.path.clone(), vec![other.id.clone()]);
            asked.push((brick.node, FindUnhealed { path, ids }));
            hosts.push((&brick.host, &other.host));
        }
    }
    let mut answers = hosts.into_iter().zip(cx.ask_each(asked).await);
    answers.find_map(|((host, other), (_, answer))| match answer {
        Ok(gfid) => Some(format!("the copy on {other} lacks changes of <gfid:{}>", gfid?)),
        Err(error) => {
            Some(format!("{host} does not say whether a copy lacks changes ({})", error.text()))
        }
    })
}

/// # Errors
/// A copy is behind, or may be.
pub async fn refuse_granular_healing(cx: &PlanContext<'_>, volume: &Volume) -> Result<(), Refusal> {
    let Some(why) = why_unhealed(cx, volume).await else { return Ok(()) };
    let name = &volume.name;
    let way = match volume.status {
        Status::Created => format!(
            "Start the volume, and give 'gluster volume heal {name} granular-entry-heal enable' when"
        ),
        _ => "Wait until".to_owned(),
    };
    Err(Refusal::staged(format!(
        "In volume {name} {why}. Granular healing would pass over names that changed before it was on. {way} 'gluster volume heal \
         {name} info' lists nothing."
    )))
}

/// `volume set` takes the option, and a reset puts it back, before a volume's first start, when only former bricks can have files.
///
/// # Errors
/// The change switches granular healing on over former bricks of which one is behind.
pub async fn check_former_bricks(
    cx: &PlanContext<'_>,
    change: &OptionChange,
) -> Result<(), Refusal> {
    for (before, after) in change.before_and_after(&cx.view.volumes) {
        let is_switched_on = after.options.is_on(GRANULAR) && !before.options.is_on(GRANULAR);
        if after.status == Status::Created && is_switched_on && may_have_files(cx, after).await {
            refuse_granular_healing(cx, after).await?;
        }
    }
    Ok(())
}
