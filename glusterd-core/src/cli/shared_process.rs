//! Refuses to give a volume its own value of an option that its bricks' process has once for all volumes.
//!
//! Stock takes such a change, which then squashes root on other volumes, and is lost at their next change.

use super::common::holders;
use crate::model::{NodeId, Refusal, Status};
use crate::ops::{FindNeighbours, NodeError, PlanContext};
use crate::options::{OptionChange, process_options_apart};
use std::collections::BTreeSet;

/// A node that does not answer, or does not know the question yet, has refused nothing.
///
/// # Errors
/// A volume would get another value of such an option than a volume in the same process has.
pub async fn check_shared_processes(
    cx: &PlanContext<'_>,
    change: &OptionChange,
) -> Result<(), Refusal> {
    // The bricks of a stopped volume may have yet to leave their processes.
    for after in change.volumes.iter().filter(|volume| volume.status != Status::Created) {
        let Some(before) = cx.view.volumes.get(&after.name) else { continue };
        let changed = process_options_apart(before, after);
        if changed.is_empty() {
            continue;
        }
        let name = &after.name;
        let planned = Some((before.id.0, before.version));
        let question = FindNeighbours { volume: name.to_string(), planned };
        let answers = cx.ask_all(holders(cx.view, after), question).await;
        let names_of = |(node, names): (NodeId, Result<BTreeSet<String>, NodeError>)| {
            let warn = |error: &NodeError| tracing::warn!(%node, why = error.text(), "a node does not say which volumes share a process with {name}");
            names.inspect_err(warn).ok()
        };
        for other in answers.into_iter().filter_map(names_of).flatten() {
            let Some(neighbour) = cx.view.any_volume(&other) else {
                return Err(Refusal::staged(format!(
                    "Bricks of {name} share a process with those of {other}, which this node does not know yet, or not any more. Try again, \
                     or stop {name}, change the option and start it"
                )));
            };
            let other =
                neighbour.snapshot.as_ref().map_or(other, |of| format!("snapshot {}", of.snapshot));
            let apart = process_options_apart(after, neighbour);
            if let Some(key) = changed.iter().find(|key| apart.contains(key)) {
                let advice = match after.is_started() {
                    true => format!(
                        "Stop {name}, change the option and start it again: then it gets a process that fits"
                    ),
                    false => {
                        "They have yet to leave it since the volume's stop. Try again".to_owned()
                    }
                };
                return Err(Refusal::staged(format!(
                    "Bricks of {name} share a process with those of {other}, which has one value of {key} for all. {advice}"
                )));
            }
        }
    }
    Ok(())
}
