//! Whether any copy of a volume is behind another one, by the bricks' own notes. It needs no process to run.

use super::last_copy::set_of;
use crate::model::{Kind, Volume};
use crate::ops::{FindUnhealed, PlanContext};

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
