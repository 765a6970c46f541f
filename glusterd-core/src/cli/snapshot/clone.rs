//! `snapshot clone`: a new volume that begins as the snapshot is.
//!
//! Facts: glusterd-snapshot.c:2230-2420, 5060-5300 (v10.3).

use super::taking::{BrickRefusals, Writers, plan, take};
use crate::cli::common::CommandArgs;
use crate::cli::unhealed::why_unhealed;
use crate::model::{
    Credentials, OptionList, Refusal, SCHEDULE, Status, Volume, VolumeId, VolumeName,
    VolumeSnapshot, errno,
};
use crate::ops::{Access, Commit, Operation, PlanContext};
use crate::options::{end_export, keep_protection};
use crate::rpc::Dict;
use crate::store::{Edit, View};
use async_trait::async_trait;
use std::sync::Arc;

const DOWN: &str = "One or more bricks are not running. Please run snapshot status command to see brick \
                    status.\nPlease start the stopped brick and then issue snapshot clone command ";

/// SNAP, type 9.
pub struct CloneSnapshot {
    name: String,
    snapshot: String,
}

impl CloneSnapshot {
    pub fn parse(dict: &Dict) -> Result<CloneSnapshot, Refusal> {
        let args = CommandArgs(dict);
        Ok(CloneSnapshot {
            name: args.text("clonename", "Failed to get the clone name")?,
            snapshot: args.text("snapname", "Failed to get the snap name")?,
        })
    }

    fn check<'v>(&self, view: &'v View) -> Result<&'v Arc<VolumeSnapshot>, Refusal> {
        let CloneSnapshot { name, snapshot } = self;
        if view.volume(name).is_some() {
            let text = format!("Volume with name:{name} already exists");
            return Err(Refusal::staged(text).with_errno(errno::VOLUME_EXISTS));
        }
        let missing = || Refusal::staged(format!("Failed to find :{snapshot} snap"));
        let found = view.snapshots.get(snapshot.as_str()).ok_or_else(missing)?;
        if !found.is_active() {
            let text = format!("Snapshot {snapshot} is not activated");
            return Err(Refusal::staged(text).with_errno(errno::VOLUME_STOPPED));
        }
        Ok(found)
    }
}

fn options_of_clone(source: &Volume) -> OptionList {
    let mut options = source.options.reversed();
    options.remove(SCHEDULE);
    end_export(&mut options);
    options
}

/// Copies note by brick id which of them is behind, and a clone's bricks get ids of their own. With stock's daemon such a clone is
/// never healed, and clients read old contents from it.
async fn refuse_unhealed(cx: &PlanContext<'_>, snapshot: &VolumeSnapshot) -> Result<(), Refusal> {
    let Some(why) = why_unhealed(cx, &snapshot.volume).await else { return Ok(()) };
    let (name, volume) = (&snapshot.name, snapshot.parent());
    Err(Refusal::staged(format!(
        "In snapshot {name} {why}. A clone would not be healed, and clients would read old data from it. Take another snapshot when \
         'gluster volume heal {volume} info' lists nothing, or copy the files from a mount of this one: mount -t glusterfs \
         HOST:/snaps/{name}/{volume} /root/FOLDER"
    )))
}

/// The snapshot's volume without what has happened to the original.
fn inherited(snapshot: &VolumeSnapshot) -> Volume {
    Volume {
        status: Status::Created,
        version: 1,
        restored_from_snap: snapshot.id,
        snapshot: None,
        start_epoch: 0,
        forced_at: Vec::new(),
        task: None,
        // Stock's daemon notes them in its snapshots. A clone with them could be started to overwrite the original's copy at the other site.
        sessions: Vec::new(),
        ..(*snapshot.volume).clone()
    }
}

#[async_trait]
impl Operation for CloneSnapshot {
    fn access(&self) -> Access {
        Access::Change(self.name.clone())
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let snapshot = self.check(cx.view)?;
        let name = VolumeName::parse_new(&self.name)
            .ok_or_else(|| Refusal::staged(format!("Volume name {} is not valid", self.name)))?;
        let source = &snapshot.volume;
        let unfit = format!("No snapshot can be taken of all bricks of snapshot {}", snapshot.name);
        let mut new = plan(cx, source, &BrickRefusals { down: Some(DOWN), unfit }).await?;
        refuse_unhealed(cx, snapshot).await?;
        take(cx, source, &new, Writers::None).await?;
        for (number, brick) in new.bricks.iter_mut().enumerate() {
            brick.id = format!("{name}-client-{number}");
        }
        let [_, user, password, _] = cx.fresh;
        let mut clone = Volume {
            name: name.clone(),
            id: VolumeId(new.id),
            bricks: new.bricks,
            options: options_of_clone(source),
            credentials: Credentials { username: user.to_string(), password: password.to_string() },
            ..inherited(snapshot)
        };
        if let Some(parent) = cx.view.volumes.get(snapshot.parent()) {
            keep_protection(&parent.options, &mut clone.options);
            clone.add_former_expressions(parent);
        }
        reply.set_str("snapuuid", clone.id.to_string());
        for number in 0..clone.bricks.len() {
            reply.set_int(format!("clone1.brick{number}.status"), 1u32);
        }
        let edits = vec![
            Edit::OwnBricks(new.id),
            Edit::PutVolume(Box::new(clone)),
            // As it was: nothing comes of a snapshot that was deactivated or deleted meanwhile.
            Edit::PutSnapshot(Box::new((**snapshot).clone())),
        ];
        Ok(Some(Commit { edits, converge: vec![name], ..Commit::default() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample;

    #[test]
    fn a_clone_of_stocks_snapshot_replicates_nowhere() {
        let mut snapshot = sample::snapshot("s", "v");
        Arc::make_mut(&mut snapshot.volume).sessions.push(sample::session("far::sv"));
        assert_eq!(inherited(&snapshot).sessions, []);
    }

    #[test]
    fn a_clone_is_not_exported() {
        let mut volume = sample::volume("v", &["/b/v"]);
        assert!(!options_of_clone(&volume).contains("ganesha.enable"));
        volume.options.set("ganesha.enable", "on");
        assert_eq!(options_of_clone(&volume).value("ganesha.enable"), Some("off"));
    }
}
