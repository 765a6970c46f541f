//! `volume reset`.
//!
//! Decided in `options`. Facts: glusterd-handler.c:2020; glusterd-hooks.c:215 (v10.3).

use super::absent_daemons::names_of_away;
use super::common::{self, CommandArgs};
use super::exports::{EXPORT_STAYS, change_exports, ended_exports};
use super::graphs::VolumeGraphs;
use super::option_checks::{FileChecks, check_option_change};
use super::replication::{keep_hearing, refuse_deafness};
use super::set::{commit, lifts_quorum, pool, target};
use crate::model::Refusal;
use crate::ops::{Access, CommandHooks, Commit, Operation, PlanContext};
use crate::options::{Graphs, OptionChange, ResetRequest, Target, end_kept_values, reset};
use crate::rpc::Dict;
use async_trait::async_trait;

/// RESET_VOLUME.
pub struct ResetVolume {
    volume: String,
    key: String,
    force: bool,
}

impl ResetVolume {
    pub fn parse(dict: &Dict) -> Result<ResetVolume, Refusal> {
        Ok(ResetVolume {
            volume: CommandArgs(dict).text("volname", "Failed to get volume name")?,
            key: CommandArgs(dict).text("key", "Operation failed")?,
            force: dict.int::<i32>("force") == Some(1),
        })
    }

    /// An option that goes may leave another one alone that does not work without it.
    fn check_start(&self, cx: &PlanContext<'_>, change: &OptionChange) -> Result<(), Refusal> {
        let Some(before) = cx.view.volume(&self.volume) else { return Ok(()) };
        let after = change.volumes.iter().find(|after| after.name == before.name);
        let started = |after| VolumeGraphs::new(cx).will_start(before, after);
        after.map_or(Ok(()), started).map_err(Refusal::staged)
    }
}

#[async_trait]
impl Operation for ResetVolume {
    fn access(&self) -> Access {
        Access::Change(self.volume.clone())
    }

    fn ignores_quorum(&self) -> bool {
        lifts_quorum(&self.key)
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let request = ResetRequest {
            target: target(cx.view, &self.volume)?,
            key: (self.key != "all").then_some(self.key.as_str()),
            force: self.force,
        };
        let mut reset = reset(&pool(cx.view), &request)?;
        if let Target::Volume(volume) = request.target {
            let named = request.key.map(|key| (key.to_owned(), "off".to_owned()));
            refuse_deafness(cx.view.options(), volume, named.as_slice())?;
            for after in &mut reset.change.volumes {
                keep_hearing(volume, after);
                end_kept_values(volume, after, names_of_away(cx).next().is_some());
            }
        }
        common::put_id(cx.view, &self.volume, reply);
        self.check_start(cx, &reset.change)?;
        // Stock's answer to a reset of all advises `force`, and does not name the options that would go with it.
        let file_checks = if self.force && request.key.is_some() {
            FileChecks::Skipped
        } else {
            FileChecks::Made
        };
        check_option_change(cx, &reset.change, file_checks).await?;
        // As in stock, a reset stands whatever NFS-Ganesha says; but the administrator hears of it.
        let refused = change_exports(cx, &reset.change).await.err();
        let may_stay =
            refused.map(|no| format!("NFS-Ganesha may still export the volume: {}", no.text));
        Ok(Some(Commit {
            // Also where the option was not set and nothing changes, as in stock.
            hooks: Some(CommandHooks::reset(&self.volume, &cx.node.workdir)),
            note: may_stay.or(reset.note.map(str::to_owned)),
            first: ended_exports(cx, &reset.change),
            fatal: Some(EXPORT_STAYS),
            ..commit(cx, reset.change)
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::NodeResponse;
    use crate::ops::scripted::ScriptedNodes;
    use crate::store::Edit;
    use crate::supervise::sample;

    /// Its bricks would never see that value, and go on deleting the files of the former folder for good.
    #[test]
    fn a_value_without_effect_stays_while_a_member_is_away() {
        const KEY: &str = "features.trash-eliminate-path";
        let is_removed = |is_away: bool| {
            let mut volume = sample::volume("v", &["/b/v"]);
            volume.options.set(KEY, "/.trashcan");
            let mut view = sample::with_other(sample::view(vec![volume]));
            view.alive.retain(|it| *it != sample::OTHER);
            view.alive.extend((!is_away).then_some(sample::OTHER));
            let reset = ResetVolume::parse(&[("volname", "v"), ("key", KEY)].into_iter().collect());
            let nodes = ScriptedNodes::new(|_, _| NodeResponse::Done);
            let commit = nodes.run(&reset.unwrap(), &view, &mut Dict::new()).unwrap().unwrap();
            let lacks = |it: &Edit| matches!(it, Edit::PutVolume(it) if !it.options.contains(KEY));
            commit.edits.iter().any(lacks)
        };
        assert_eq!([false, true].map(is_removed), [true, false]);
    }
}
