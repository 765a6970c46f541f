//! The checks of a change of options, in the order in which they refuse. `volume set` and `volume reset` share them, and a further one goes here.

use super::absent_daemons::names_of_away;
use super::address_family::refuse_unreachable_family;
use super::brick_needs::{check_changed_needs, refuse_snapd_at_other_port};
use super::brick_translators::refuse_other_translators;
use super::compression::check_compression;
use super::options_in_motion::refuse_options_in_motion;
use super::rehashed_files::refuse_rehashed_files;
use super::replication::refuse_unreadable_changelog;
use super::shards::check_shards;
use super::shared_process::check_shared_processes;
use super::stale_attributes::refuse_stale_attributes;
use super::unhealed::check_former_bricks;
use crate::model::{OP_VERSION_10, Refusal};
use crate::ops::PlanContext;
use crate::options::{OptionChange, refuse_crash, refuse_unreachable_quorum};

/// Whether a change is compared with the files that volumes have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileChecks {
    Made,
    /// An administrator has forced the reset of one option.
    Skipped,
}

/// # Errors
/// The change would harm files, mounts or running processes; or a node cannot carry it out.
pub async fn check_option_change(
    cx: &PlanContext<'_>,
    change: &OptionChange,
    file_checks: FileChecks,
) -> Result<(), Refusal> {
    refuse_release_of_unknown(cx, change)?;
    check_compression(cx.view, change)?;
    refuse_other_translators(cx, change)?;
    refuse_options_in_motion(cx.view, change)?;
    for (before, after) in change.before_and_after(&cx.view.volumes) {
        refuse_unreachable_quorum(before, after)?;
        refuse_crash(before, after)?;
    }
    refuse_unreadable_changelog(cx.view, change)?;
    refuse_snapd_at_other_port(cx.view, change)?;
    refuse_unreachable_family(cx, change).await?;
    check_changed_needs(cx, change).await?;
    if file_checks == FileChecks::Made {
        check_shards(cx, change).await?;
        refuse_stale_attributes(cx, change).await?;
        refuse_rehashed_files(cx, change).await?;
    }
    check_former_bricks(cx, change).await?;
    check_shared_processes(cx, change).await
}

/// The op-version cannot be lowered again, and a node that is away does not say which release it has.
fn refuse_release_of_unknown(cx: &PlanContext<'_>, change: &OptionChange) -> Result<(), Refusal> {
    let known = cx.view.op_version().max(OP_VERSION_10);
    let rises = change.global.as_ref().map(|it| it.op_version).filter(|wanted| *wanted > known);
    match rises.zip(names_of_away(cx).next()) {
        Some((wanted, away)) => Err(Refusal::staged(format!(
            "{away} is not connected, and may have a GlusterFS that does not know op-version {wanted}. Start glusterd there, or detach it"
        ))),
        None => Ok(()),
    }
}
