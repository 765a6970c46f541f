//! `volume delete V`.
//!
//! Facts: glusterd-volume-ops.c:1474-1560, 2508 (v10.3).

use super::absent_daemons::first_with_daemon;
use super::common::{self, CommandArgs};
use super::exports::deleted_export;
use crate::model::{Refusal, Volume};
use crate::ops::{Access, CommandHooks, Commit, Operation, PlanContext};
use crate::rpc::Dict;
use crate::store::Edit;
use async_trait::async_trait;
use std::collections::BTreeSet;

/// DELETE_VOLUME.
pub struct DeleteVolume {
    volume: String,
}

impl DeleteVolume {
    pub fn parse(dict: &Dict) -> Result<DeleteVolume, Refusal> {
        Ok(DeleteVolume { volume: CommandArgs(dict).volname()? })
    }
}

/// Whether a daemon listens on a machine with bricks of the volume. One without a session, as stock's is, would serve it on.
async fn has_daemon(cx: &PlanContext<'_>, volume: &Volume) -> bool {
    let hosts = BTreeSet::from_iter(volume.bricks.iter().map(|brick| &brick.host));
    first_with_daemon(cx, hosts).await.is_some()
}

#[async_trait]
impl Operation for DeleteVolume {
    fn access(&self) -> Access {
        Access::Change(self.volume.clone())
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let volume = common::volume(cx.view, &self.volume)?;
        if volume.is_started() {
            return Err(Refusal::staged(format!(
                "Volume {} has been started.Volume needs to be stopped before deletion.",
                self.volume
            )));
        }
        let snapshots = cx.view.snapshots_of(Some(&self.volume)).len();
        if snapshots > 0 {
            return Err(Refusal::staged(format!(
                "Cannot delete Volume {} ,as it has {snapshots} snapshots. To delete the volume, first \
                 delete all the snapshots under it.",
                self.volume
            )));
        }
        let is_any_down = cx.view.others().any(|peer| !cx.view.alive.contains(&peer.id));
        if is_any_down && (!cx.view.is_out_of_reach(volume) || has_daemon(cx, volume).await) {
            return Err(Refusal::staged("Some of the peers are down"));
        }
        common::put_id(cx.view, &self.volume, reply);
        Ok(Some(Commit {
            edits: vec![Edit::DeleteVolume(volume.name.clone())],
            converge: vec![volume.name.clone()],
            then: deleted_export(cx, volume).into_iter().collect(),
            hooks: Some(CommandHooks::plain("delete", &volume.name)),
            ..Commit::default()
        }))
    }
}
