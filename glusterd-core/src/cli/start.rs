//! `volume start V [force]`.
//!
//! Facts: glusterd-volume-ops.c:1189-1385, 2306 (v10.3).

use super::brick_needs::check_needs;
use super::common::{self, CommandArgs, PRE_VALIDATION, all_done, holders};
use super::compression::refuse_compressed_writes;
use super::exports::export_after_start;
use crate::model::{Brick, Refusal, Status, Volume};
use crate::ops::{Access, CheckStart, CommandHooks, Commit, Operation, PlanContext};
use crate::rpc::Dict;
use crate::store::{Edit, View};
use crate::supervise::LOST_DISK;
use async_trait::async_trait;

/// START_VOLUME.
pub struct StartVolume {
    volume: String,
    force: bool,
}

impl StartVolume {
    pub fn parse(dict: &Dict) -> Result<StartVolume, Refusal> {
        let args = CommandArgs(dict);
        Ok(StartVolume { volume: args.volname()?, force: args.force() })
    }

    fn commit(&self, cx: &PlanContext<'_>, volume: &Volume) -> Commit {
        let mut after = volume.clone();
        after.start_epoch += 1;
        if !volume.is_started() {
            after.status = Status::Started;
            after.version += 1;
        }
        // An earlier version would look like a store that was set back, whose bricks run on.
        let back = Volume {
            start_epoch: after.start_epoch + 1,
            version: after.version + 1,
            ..volume.clone()
        };
        let others = cx.view.started().filter(|v| v.name != volume.name).count();
        let first = [others == 0 && !volume.is_started(), others == 0];
        Commit {
            hooks: Some(CommandHooks::start(&volume.name, first, &cx.node.workdir)),
            afterwards: export_after_start(cx, volume),
            if_failed: if self.force { vec![] } else { vec![Edit::PutVolume(Box::new(back))] },
            // Forced on a volume that runs, it is there to bring missing bricks back. As in stock it succeeds when
            // one stays down, but for a brick that no start can help.
            fatal: (self.force && volume.is_started()).then_some(LOST_DISK),
            ..Commit::volume(after)
        }
    }
}

#[async_trait]
impl Operation for StartVolume {
    fn access(&self) -> Access {
        Access::Change(self.volume.clone())
    }

    fn can_do_without_lost_node(&self) -> bool {
        true
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let volume = common::volume(cx.view, &self.volume)?;
        if volume.is_started() && !self.force {
            return Err(Refusal::staged(format!("Volume {} already started", self.volume)));
        }
        refuse_served_bricks(cx.view, volume)?;
        let check = CheckStart { volume: self.volume.clone(), force: self.force };
        let checked = cx.ask_all(holders(cx.view, volume), check).await;
        all_done(cx.view, checked, PRE_VALIDATION)?;
        if !self.force {
            refuse_compressed_writes(cx.view, volume)?;
            check_needs(cx, volume).await?;
        }
        common::put_id(cx.view, &self.volume, reply);
        let mut commit = self.commit(cx, volume);
        // As they were, so that this change conflicts with a start of one of them.
        let others = under_other_names(cx.view, volume);
        commit.edits.extend(others.map(|it| Edit::PutVolume(Box::new(it.clone()))));
        Ok(Some(commit))
    }
}

/// A volume whose folder was copied in the files is in the pool under both names.
fn under_other_names<'a>(view: &'a View, volume: &'a Volume) -> impl Iterator<Item = &'a Volume> {
    let is_own = |brick: &Brick| {
        volume.bricks.iter().any(|own| (own.node, &own.path) == (brick.node, &brick.path))
    };
    let others = view.volumes.values().map(|it| &**it).filter(|it| it.name != volume.name);
    others.filter(move |other| other.id == volume.id && other.bricks.iter().any(is_own))
}

/// Two processes on one folder share no locks, and the mark of the folder does not keep them apart, since both volumes have the same id.
fn refuse_served_bricks(view: &View, volume: &Volume) -> Result<(), Refusal> {
    match under_other_names(view, volume).find(|other| other.is_started()) {
        None => Ok(()),
        Some(other) => Err(Refusal::staged(format!(
            "Volume {} has the same id and bricks as {}, and is started. Only one of them can run: stop \
             {0} first.",
            other.name, volume.name
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::NodeResponse;
    use crate::ops::scripted::ScriptedNodes;
    use crate::supervise::sample;

    #[test]
    fn one_volume_with_two_names_runs_once() {
        let former = sample::volume("former", &["/a"]);
        let renamed = Volume { name: sample::name("renamed"), ..former.clone() };
        let is_refused = |status| {
            let view = sample::view(vec![Volume { status, ..former.clone() }, renamed.clone()]);
            refuse_served_bricks(&view, &renamed).is_err()
        };
        assert_eq!([is_refused(Status::Started), is_refused(Status::Stopped)], [true, false]);
    }

    #[test]
    fn a_start_writes_the_record_of_the_volumes_other_name() {
        let former = Volume { status: Status::Stopped, ..sample::volume("former", &["/a"]) };
        let renamed = Volume { name: sample::name("renamed"), ..former.clone() };
        let view = sample::view(vec![former.clone(), renamed, sample::volume("w", &["/b"])]);
        let nodes = ScriptedNodes::new(|_, _| NodeResponse::Done);
        let start = StartVolume { volume: "renamed".to_owned(), force: true };
        let edits = nodes.run(&start, &view, &mut Dict::new()).unwrap().unwrap().edits;
        assert!(matches!(&edits[..], [_, Edit::PutVolume(it)] if **it == former), "{edits:?}");
    }
}
