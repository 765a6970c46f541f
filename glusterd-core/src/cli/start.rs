//! `volume start V [force]`.
//!
//! Facts: glusterd-volume-ops.c:1189-1385, 2306 (v10.3).

use super::common::{self, CommandArgs, PRE_VALIDATION, all_done, holders};
use super::encryption::check_encryption_of;
use crate::model::{Refusal, Status, Volume};
use crate::ops::{Access, CheckStart, CommandHooks, Commit, Operation, PlanContext};
use crate::rpc::Dict;
use crate::store::Edit;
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

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let volume = common::volume(cx.view, &self.volume)?;
        if volume.is_started() && !self.force {
            return Err(Refusal::staged(format!("Volume {} already started", self.volume)));
        }
        let check = CheckStart { volume: self.volume.clone(), force: self.force };
        let checked = cx.ask_all(holders(cx.view, volume), check).await;
        all_done(cx.view, checked, PRE_VALIDATION)?;
        if !self.force {
            check_encryption_of(cx, volume).await?;
        }
        common::put_id(cx.view, &self.volume, reply);
        Ok(Some(self.commit(cx, volume)))
    }
}
