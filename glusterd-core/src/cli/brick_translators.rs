//! Whether bricks that run may be given a volfile with other translators. Stock's daemon does not ask.
//!
//! A brick cannot load it, since its own port is taken. It keeps its graph, and takes no option from any later volfile either: `auth.*` and
//! `root-squash` have no effect from then on. Facts: libglusterfs/src/graph.c:928 (v10.3); seen on 10.3.

use super::graphs::facts;
use crate::model::{RESTART_BY_HAND, Refusal, Volume};
use crate::ops::PlanContext;
use crate::options::OptionChange;
use crate::volgen::{Spec, graph};

/// # Errors
/// The change adds a translator to the bricks of a started volume, or takes one out.
pub fn refuse_other_translators(
    cx: &PlanContext<'_>,
    change: &OptionChange,
) -> Result<(), Refusal> {
    // Options reach every brick alike.
    let translators = |volume: &Volume| {
        let graph = graph(volume, Spec::Brick(0), &facts(cx)).ok()?;
        Some(Vec::from_iter(graph.nodes().iter().map(|it| it.name.clone())))
    };
    for (before, after) in
        change.before_and_after(&cx.view.volumes).filter(|(_, it)| it.is_started())
    {
        let is_allowed =
            before.options.is_on(RESTART_BY_HAND) || after.options.is_on(RESTART_BY_HAND);
        if !is_allowed && translators(before).is_some_and(|it| Some(it) != translators(after)) {
            return Err(Refusal::staged(format!(
                "The bricks of {0} would get other translators. A brick that runs takes neither these nor any option that is set later, \
                 auth.allow and root-squash included. Stop the volume first. Or give 'gluster volume set {0} {RESTART_BY_HAND} on', \
                 and restart one brick after the other right after this change.",
                after.name
            )));
        }
    }
    Ok(())
}
