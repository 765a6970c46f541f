//! `snapshot create`.
//!
//! Facts: glusterd-snapshot.c:1600-2200 (checks), 5000-5400, 6560-6870 (limits) (v10.3).

use super::config::{ACTIVATE, AUTO_DELETE, SnapshotLimits};
use super::taking::{BrickRefusals, Writers, plan, take};
use crate::cli::common::CommandArgs;
use crate::cli::motion::refuse_former_task;
use crate::cli::unhealed::why_unhealed;
use crate::host::OperatorEvent;
use crate::model::{
    Brick, Credentials, OP_VERSION_11, Refusal, ReplicationState, SnapshotName, SnapshotOf, Status,
    Volume, VolumeId, VolumeName, VolumeSnapshot, errno, utf8_or_latin1,
};
use crate::ops::{Access, Commit, Operation, PlanContext, TellTime};
use crate::rpc::Dict;
use crate::store::{Edit, View};
use async_trait::async_trait;
use chrono::DateTime;
use std::sync::Arc;

/// Stock's CLI cuts a description there. A much longer one is a line that stock's daemon cannot read.
const DESCRIPTION_BYTES_MAX: usize = 1024;
/// Stock's daemon reads no longer name back at its start.
const NAME_BYTES_MAX: usize = 254;
const BARRIER: &str = "features.barrier";
const DOWN: &str = "One or more bricks are not running. Please run volume status command to see brick \
                    status.\nAll bricks have to be online to take a snapshot.Please start the stopped \
                    brick and then issue snapshot create command.";

/// SNAP, type 1.
pub struct CreateSnapshot {
    name: String,
    volume: String,
    description: Option<String>,
    has_timestamp: bool,
}

impl CreateSnapshot {
    pub fn parse(dict: &Dict) -> Result<CreateSnapshot, Refusal> {
        let args = CommandArgs(dict);
        Ok(CreateSnapshot {
            name: args.text("snapname", "Failed to get snapname")?,
            volume: args.text("volname1", "Failed to get volname")?,
            description: description(dict),
            has_timestamp: !dict.contains("no-timestamp"),
        })
    }

    fn name_at(&self, now_s: u64) -> Result<SnapshotName, Refusal> {
        let at = i64::try_from(now_s).ok().and_then(|now| DateTime::from_timestamp(now, 0));
        let name = match (self.has_timestamp, at) {
            (true, Some(at)) => format!("{}_GMT-{}", self.name, at.format("%Y.%m.%d-%H.%M.%S")),
            _ => self.name.clone(),
        };
        // Stock's CLI sends no dot, and the mirror takes a name that ends with `.tmp` for a file that is being written.
        let is_usual = !self.name.contains('.') && name.len() <= NAME_BYTES_MAX;
        SnapshotName::parse(&name).filter(|_| is_usual).ok_or_else(|| {
            match name.len() > NAME_BYTES_MAX {
                true => Refusal::staged("snapname cannot exceed 255 characters."),
                false => Refusal::staged(
                    "Snapname can contain only alphanumeric, \"-\" and \"_\" characters",
                ),
            }
        })
    }

    fn check<'v>(&self, view: &'v View, name: &SnapshotName) -> Result<&'v Arc<Volume>, Refusal> {
        let refused = |text: String, errno| Err(Refusal::staged(text).with_errno(errno));
        let wanted = &self.volume;
        if view.snapshots.contains_key(name) {
            return refused(format!("Snapshot {name} already exists"), errno::SNAPSHOT_EXISTS);
        }
        if self.description.as_ref().is_some_and(String::is_empty) {
            let text = "Snapshot cannot be created with empty description";
            return refused(text.to_owned(), errno::INTERNAL);
        }
        if self.description.as_ref().is_some_and(|text| text.len() > DESCRIPTION_BYTES_MAX) {
            let text = format!("A description cannot exceed {DESCRIPTION_BYTES_MAX} bytes");
            return refused(text, errno::INTERNAL);
        }
        let Some(volume) = view.volume(wanted) else {
            return refused(format!("Volume ({wanted}) does not exist "), errno::NO_VOLUME);
        };
        if !volume.is_started() {
            return refused(format!("volume {wanted} is not started"), errno::VOLUME_STOPPED);
        }
        if volume.is_moving() {
            let text = format!("rebalance process is running for the volume {wanted}");
            return refused(text, errno::REBALANCE_RUNNING);
        }
        // A paused one is in nobody's way: that is how a snapshot and its copy at the other site come to match.
        if volume.sessions.iter().any(|session| session.state == ReplicationState::Started) {
            let text = format!(
                "geo-replication session is running for the volume {wanted}. Session needs to be stopped \
                 before taking a snapshot."
            );
            return refused(text, errno::REPLICATION_RUNNING);
        }
        let (limits, taken) =
            (SnapshotLimits::of(view, volume), view.snapshots_of(Some(wanted)).len());
        if taken as u64 >= limits.hard {
            let text = format!(
                "The number of existing snaps has reached the effective maximum limit of {}, for the \
                 volume ({wanted}). Please delete few snapshots before taking further snapshots.",
                limits.hard
            );
            return refused(text, errno::HARD_LIMIT);
        }
        Ok(volume)
    }

    fn refusals(&self, view: &View) -> BrickRefusals {
        let volume = &self.volume;
        let stocks = match view.release.major {
            ..=10 => format!(
                "Snapshot is supported only for thin provisioned LV. Ensure that all bricks of {volume} are \
                 thinly provisioned LV."
            ),
            _ => format!("Snapshots not supported for all bricks in volume {volume}."),
        };
        let too = "Bricks on btrfs will do as well: mkfs.btrfs DEVICE, mount DEVICE DIR, btrfs subvolume create \
                   DIR/SUBVOLUME, and the brick at DIR/SUBVOLUME/BRICK.";
        BrickRefusals { down: Some(DOWN), unfit: format!("{stocks}\n{too}") }
    }
}

/// Stock's CLI sends any bytes, and may have cut them inside a character.
fn description(dict: &Dict) -> Option<String> {
    if let Some(text) = dict.str("description") {
        return Some(text.to_owned());
    }
    let mut text = utf8_or_latin1(dict.bytes("description")?.split(|byte| *byte == 0).next()?);
    text.truncate(text.floor_char_boundary(DESCRIPTION_BYTES_MAX));
    Some(text)
}

/// The thin arbiter's file is in no snapshot. After a restore, the copy that was behind would pass for whole while the other one is down.
async fn refuse_unhealed_thin(cx: &PlanContext<'_>, volume: &Volume) -> Result<(), Refusal> {
    if volume.thin_arbiter.is_none() {
        return Ok(());
    }
    let Some(why) = why_unhealed(cx, volume).await else { return Ok(()) };
    Err(Refusal::staged(format!(
        "In volume {0} {why}. A snapshot would lack what the thin arbiter knows of that, and clients could read old data after a restore. \
         Try again when 'gluster volume heal {0} info' lists nothing",
        volume.name
    )))
}

/// The volume as it is, under names and a login of its own.
fn snapshot_volume(cx: &PlanContext<'_>, of: SnapshotOf, volume: &Volume, id: VolumeId) -> Volume {
    let mut options = volume.options.clone();
    options.remove(BARRIER);
    let mut options = options.reversed();
    for key in ["features.quota", "features.inode-quota", "features.quota-deem-statfs"] {
        if !options.contains(key) {
            options.set(key, "off");
        }
    }
    let [_, user, password, _] = cx.fresh;
    let is_active = cx.view.global.options.is_on(ACTIVATE);
    let name = VolumeName::parse(&id.0.simple().to_string()).expect("hexadecimal digits");
    Volume {
        name,
        id,
        status: if is_active { Status::Started } else { Status::Stopped },
        options,
        credentials: Credentials { username: user.to_string(), password: password.to_string() },
        version: 2,
        restored_from_snap: Default::default(),
        snapshot: Some(of),
        start_epoch: 1,
        forced_at: Vec::new(),
        task: None,
        sessions: Vec::new(),
        ..volume.clone()
    }
}

/// The snapshot that `auto-delete` removes for the next one: the oldest, if there would be one too many.
pub fn auto_deleted<'v>(view: &'v View, volume: &Volume) -> Option<&'v Arc<VolumeSnapshot>> {
    let known = view.snapshots_of(Some(volume.name.as_str()));
    let is_too_many = known.len() as u64 + 1 > SnapshotLimits::of(view, volume).soft;
    let deletes = view.global.options.is_on(AUTO_DELETE);
    known.first().copied().filter(|_| deletes && is_too_many)
}

/// What operators hear, beside what the CLI tells them. `deleted`: to make room for the new one.
fn news(
    view: &View,
    volume: &Volume,
    snapshot: &VolumeSnapshot,
    deleted: Option<&Arc<VolumeSnapshot>>,
) -> Vec<OperatorEvent> {
    let limits = SnapshotLimits::of(view, volume);
    let taken = view.snapshots_of(Some(volume.name.as_str())).len() as u64 + 1;
    let limit = match taken {
        _ if taken >= limits.hard => Some(OperatorEvent::SnapshotHardLimit as fn(_, _) -> _),
        _ if taken >= limits.soft => Some(OperatorEvent::SnapshotSoftLimit as fn(_, _) -> _),
        _ => None,
    };
    let is_active = snapshot.is_active();
    let activated =
        is_active.then(|| OperatorEvent::SnapshotActivated(snapshot.name.clone(), snapshot.id));
    let limit = limit.map(|reached| reached(volume.name.clone(), volume.id));
    let deleted = deleted.map(|old| OperatorEvent::SnapshotDeleted(old.name.clone(), old.id));
    activated.into_iter().chain(limit).chain(deleted).collect()
}

fn fill_in(reply: &mut Dict, view: &View, snapshot: &VolumeSnapshot) {
    let (volume, parent) = (&snapshot.volume, snapshot.parent());
    reply.set_str("snapname", snapshot.name.as_str());
    reply.set_str("snapuuid", snapshot.id.to_string());
    reply.set_str("snap-volname1", volume.name.as_str());
    reply.set_int("snap-time", snapshot.created_ms / 1000);
    for number in 0..volume.bricks.len() {
        reply.set_int(format!("snap-vol1.brick{number}.status"), 1u32);
    }
    let Some(origin) = view.volumes.get(parent) else { return };
    let known = view.snapshots_of(Some(parent.as_str())).len() as u64;
    let deletes = view.global.options.is_on(AUTO_DELETE);
    if !deletes && known >= SnapshotLimits::of(view, origin).soft {
        reply.set_int("soft-limit-reach", 1u32);
    }
}

/// Snapshots that follow one another so closely are told apart by their order.
const SAME_MOMENT_MS: u64 = 2000;

#[async_trait]
impl Operation for CreateSnapshot {
    fn access(&self) -> Access {
        Access::Change(self.volume.clone())
    }

    /// Of two snapshots that hold writes back together, only the later one would hear that a brick has let them go on.
    fn locks(&self) -> Vec<String> {
        vec![self.volume.clone()]
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let view = cx.view;
        let now = cx.ask_here(TellTime).await.ok().and_then(|text| text.parse::<u64>().ok());
        let now = now.ok_or_else(|| Refusal::staged("This node has no clock"))?;
        let name = self.name_at(now)?;
        let volume = self.check(view, &name)?;
        refuse_former_task(cx, volume).await?;
        let new = plan(cx, volume, &self.refusals(view)).await?;
        refuse_unhealed_thin(cx, volume).await?;
        take(cx, volume, &new, Writers::Wait).await?;
        let of = SnapshotOf { snapshot: name.clone(), parent: volume.name.clone() };
        let copy = snapshot_volume(cx, of, volume, VolumeId(new.id));
        // Lists are in the order of these, also of snapshots of one second; a clock that was ahead once counts no more.
        let created = view.snapshots.values().map(|known| known.created_ms);
        let last = created.filter(|at| *at < now * 1000 + SAME_MOMENT_MS).max().unwrap_or(0);
        let snapshot = VolumeSnapshot {
            name,
            id: cx.fresh[0],
            description: self.description.clone(),
            created_ms: (now * 1000).max(last + 1),
            tells_parent_id: view.op_version() >= OP_VERSION_11 && !differ_in_dots(&new.bricks)
                || new.bricks.iter().any(Brick::is_read_only),
            volume: Arc::new(Volume { bricks: new.bricks, ..copy }),
        };
        fill_in(reply, view, &snapshot);
        // Written in any case: a volume that has got other bricks meanwhile has no such snapshot.
        let mut origin = (**volume).clone();
        let mut converge = vec![snapshot.volume.name.clone()];
        if origin.options.value(BARRIER) != Some("disable") {
            origin.options.set(BARRIER, "disable");
            origin.version += 1;
            crate::options::refresh_op_versions(&mut origin, view.options());
            converge.push(origin.name.clone());
        }
        let oldest = auto_deleted(view, volume);
        let events = news(view, volume, &snapshot, oldest);
        let mut edits = vec![
            Edit::OwnBricks(new.id),
            Edit::PutVolume(Box::new(origin)),
            Edit::PutSnapshot(Box::new(snapshot)),
        ];
        if let Some(oldest) = oldest {
            converge.push(oldest.volume.name.clone());
            edits.push(Edit::DeleteSnapshot(oldest.name.clone()));
        }
        Ok(Some(Commit { edits, converge, events, ..Commit::default() }))
    }
}

/// A brick is told its parent's id by an argument that begins with its path, and that GlusterFS splits at the first dot. So one with a dot
/// keeps the snapshot's id, and clients drop the bricks that differ from the first one that they reach.
fn differ_in_dots(bricks: &[Brick]) -> bool {
    bricks.windows(2).any(|pair| pair[0].path.contains('.') != pair[1].path.contains('.'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample::{session, view, volume, with_global};

    #[test]
    fn bricks_that_would_tell_different_ids_are_noticed() {
        let differ = |paths: &[&str]| differ_in_dots(&volume("v", paths).bricks);
        assert!(differ(&["/a", "/b", "/b.new"]));
        assert!(!differ(&["/a", "/b"]) && !differ(&["/a.1", "/a.2"]));
    }

    #[test]
    fn operators_hear_of_limits_and_of_what_goes_for_them() {
        let snapshot = |name: &str, status| {
            let name = SnapshotName::parse(name).unwrap();
            let parent = VolumeName::parse("v").unwrap();
            let of = Some(SnapshotOf { snapshot: name.clone(), parent });
            let volume = Arc::new(Volume { snapshot: of, status, ..volume("a", &["/a"]) });
            VolumeSnapshot {
                name,
                id: uuid::Uuid::nil(),
                description: None,
                created_ms: 1,
                tells_parent_id: false,
                volume,
            }
        };
        // A limit of four, of which 90 % are three.
        let check = |taken: usize, deletes: &str, status, want: &[&str]| {
            let of = Volume { snap_max_hard_limit: 4, ..volume("v", &["/a"]) };
            let mut pool = with_global(view(vec![of.clone()]), AUTO_DELETE, deletes);
            for number in 0..taken {
                let one = snapshot(&format!("s{number}"), Status::Stopped);
                Arc::make_mut(&mut pool.snapshots).insert(one.name.clone(), Arc::new(one));
            }
            let events = news(&pool, &of, &snapshot("new", status), auto_deleted(&pool, &of));
            let shown = |event: &OperatorEvent| match event {
                OperatorEvent::SnapshotActivated(name, _) => format!("{name} is active"),
                OperatorEvent::SnapshotDeleted(name, _) => format!("{name} is gone"),
                OperatorEvent::SnapshotSoftLimit(..) => "soft".to_owned(),
                OperatorEvent::SnapshotHardLimit(..) => "hard".to_owned(),
                other => format!("{other:?}"),
            };
            assert_eq!(events.iter().map(shown).collect::<Vec<_>>(), want, "{taken}");
        };
        check(1, "enable", Status::Stopped, &[]);
        check(1, "enable", Status::Started, &["new is active"]);
        check(2, "enable", Status::Stopped, &["soft"]);
        check(3, "disable", Status::Started, &["new is active", "hard"]);
        check(3, "enable", Status::Stopped, &["hard", "s0 is gone"]);
    }

    #[test]
    fn a_description_is_kept_whatever_its_bytes() {
        let kept = |bytes: &[u8]| {
            let mut request = Dict::new();
            request.set_bytes("description", [bytes, b"\0"].concat());
            description(&request).unwrap()
        };
        assert_eq!(kept(b"vor \xc4nderung"), "vor Änderung");
        let long = "x".repeat(DESCRIPTION_BYTES_MAX - 1);
        assert_eq!(kept(&[long.as_bytes(), b"\xc3"].concat()), long);
    }

    #[test]
    fn only_a_running_replication_is_in_the_way() {
        let check = |state, want| {
            let mut replicated = volume("v", &["/a"]);
            replicated.sessions = vec![session("there::sv")];
            replicated.sessions[0].state = state;
            let request: Dict = [("snapname", "s"), ("volname1", "v")].into_iter().collect();
            let (create, pool) = (CreateSnapshot::parse(&request).unwrap(), view(vec![replicated]));
            let refusal = create.check(&pool, &SnapshotName::parse("s").unwrap()).err();
            assert_eq!(refusal.map(|refusal| refusal.errno), want, "{state:?}");
        };
        check(ReplicationState::Started, Some(errno::REPLICATION_RUNNING));
        check(ReplicationState::Paused, None);
        check(ReplicationState::Stopped, None);
    }
}
