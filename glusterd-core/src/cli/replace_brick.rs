//! `volume replace-brick … commit force` and `volume reset-brick … start|commit [force]`.
//!
//! Both put a brick in another one's place: same position, same id. A reset puts it where it was,
//! on what is mounted there now. Every refusal that stock has too carries op_errno 0.
//!
//! Facts: glusterd-replace-brick.c:160-470, glusterd-reset-brick.c:30-370, glusterd-utils.c
//! `glusterd_brick_op_prerequisites` (v10.3).

use super::brick_needs::check_needs_of_new;
use super::bricks::{PlacedBrick, WantedBricks};
use super::common::{self, CommandArgs, PRE_VALIDATION, PoolStatus, handler_volume, set_of};
use super::compression::refuse_compression;
use super::corrupted_files::refuse_last_intact;
use super::former_bricks::{
    refuse_arbiters_as_copies, refuse_former_files, refuse_former_fragments, refuse_left_links,
    refuse_other_fragments, refuse_set_back,
};
use super::hosts::{HostTable, find_brick};
use super::last_copy::{
    refuse_last_copies, refuse_lost_quorum, refuse_needed_fragments, status_of_sets,
};
use super::missing_mounts::{
    await_stranded_mounts, refuse_mounts_of_old_brick, refuse_mounts_without_daemon,
};
use super::motion::refuse_former_task;
use super::remove_brick::carried_progress;
use super::replacement_marks::{is_set_lost, mark_replacement, mark_reset};
use super::replication::refuse_while_replicating;
use super::staying_bricks::await_mounts_at_sets;
use super::stopped_copy::stop_for_reset;
use crate::model::{Brick, BrickSpec, DefragStatus, Kind, LookupDepth, Refusal, Volume, overlaps};
use crate::ops::{Access, Commit, JoiningBricks, Operation, PlanContext};
use crate::rpc::Dict;
use crate::supervise::lost_disk;
use async_trait::async_trait;

/// Follows stock's refusal beside a session that runs. The new brick's worker has no changelog of the time before.
const DELETIONS_STAY: &str = "\nFiles that are deleted or renamed until the session runs again may keep their names at the other site. Pause \
    such writers meanwhile, or see 'Replicating to another site' in docs/operators.md of glusterd's sources.";

/// In a request whose new brick no administrator has chosen: it is refused on the system's file system, where stock's `force` allows it.
pub const REFUSES_ROOT_DEVICE: &str = "refuses-root-device";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReplaceAction {
    Replace,
    ResetStart,
    Reset,
    ResetForce,
}

/// REPLACE_BRICK, RESET_BRICK.
#[derive(Clone)]
pub struct ReplaceBrick {
    volume: String,
    action: ReplaceAction,
    /// As typed.
    source: String,
    target: String,
    any_device: bool,
    refuses_root_device: bool,
}

impl ReplaceBrick {
    pub fn parse(dict: &Dict) -> Result<ReplaceBrick, Refusal> {
        let args = CommandArgs(dict);
        let volume = args.text("volname", "Could not get volume name")?;
        let action = match args.text("operation", "Could not get operation")?.as_str() {
            "GF_REPLACE_OP_COMMIT_FORCE" => ReplaceAction::Replace,
            "GF_RESET_OP_START" => ReplaceAction::ResetStart,
            "GF_RESET_OP_COMMIT" => ReplaceAction::Reset,
            "GF_RESET_OP_COMMIT_FORCE" => ReplaceAction::ResetForce,
            _ => return Err(Refusal::handler("Operation failed")),
        };
        let source = args.text("src-brick", "Failed to get src brick")?;
        let target = match action {
            ReplaceAction::ResetStart => source.clone(),
            _ => args.text("dst-brick", "Failed to getdest brick")?,
        };
        let any_device = dict.int::<i32>("ignore-partition").is_some_and(|flag| flag != 0);
        let refuses_root_device = dict.contains(REFUSES_ROOT_DEVICE);
        Ok(ReplaceBrick { volume, action, source, target, any_device, refuses_root_device })
    }

    fn resets(&self) -> bool {
        self.action != ReplaceAction::Replace
    }

    fn force(&self) -> bool {
        matches!(self.action, ReplaceAction::Replace | ReplaceAction::ResetForce)
    }

    /// The position of the brick in question.
    fn source(&self, volume: &Volume, found: Option<usize>) -> Result<usize, Refusal> {
        if !volume.is_started() {
            return Err(Refusal::handler(format!("volume: {} is not started", volume.name)));
        }
        if volume.is_moving() {
            return Err(Refusal::handler(format!(
                "Volume name {} rebalance is in progress. Please retry after completion",
                volume.name
            )));
        }
        refuse_while_replicating(volume).map_err(|no| Refusal::staged(no.text + DELETIONS_STAY))?;
        if volume.layout.leaf() > 1 {
            refuse_compression(volume)?;
        }
        let at = found.ok_or_else(|| {
            let (source, name) = (&self.source, &volume.name);
            Refusal::handler(format!("brick: {source} does not exist in volume: {name}"))
        })?;
        if self.action == ReplaceAction::Replace && volume.layout.leaf() == 1 {
            return Err(Refusal::handler(
                "replace-brick is not permitted on distribute only volumes. Please use add-brick \
                 and remove-brick operations instead.",
            ));
        }
        Ok(at)
    }

    async fn place(
        &self,
        cx: &PlanContext<'_>,
        volume: &Volume,
        old: &Brick,
    ) -> Result<PlacedBrick, Refusal> {
        let wrong = || Refusal::handler("Operation failed");
        let target = [BrickSpec::parse(&self.target).ok_or_else(wrong)?];
        let old_place = old.reference();
        let wanted = WantedBricks {
            instead_of: self.resets().then_some(&old_place),
            leaving: Some(&old_place),
            any_device: self.any_device,
            refuses_root_device: self.refuses_root_device,
            ..WantedBricks::new(volume.name.as_str(), &target, self.force(), PRE_VALIDATION)
        };
        let hosts = wanted.check_hosts(cx).await?;
        let placed = wanted.place(cx, &hosts).await;
        let placed = placed.map_err(|no| self.unplaceable(&hosts, &target[0], no))?;
        let placed = placed.into_iter().next().ok_or_else(wrong)?;
        // A reset takes the brick's own directory; anything else is a replacement.
        let is_same = placed.node == old.node && overlaps(&placed.spec.path, &old.path);
        if self.resets() && !is_same {
            return Err(Refusal::handler(
                "When destination brick is new, please use gluster volume replace-brick <volname> \
                 <src-brick> <dst-brick> commit force",
            ));
        }
        Ok(placed)
    }

    /// Stock's other words for what is wrong with the target.
    fn unplaceable(&self, hosts: &HostTable, target: &BrickSpec, no: Refusal) -> Refusal {
        let host = hosts.host(&target.host);
        if host.is_some_and(|host| !host.is_me && host.addresses.is_empty()) {
            return Refusal::staged(
                "Pre-validation failed on localhost. Please check log file for details",
            );
        }
        if self.resets() && no.text.ends_with("is already part of a volume") {
            return Refusal::staged(
                "Brick not available.It may be containing or be contained by an existing \
                 brick.Use 'force' option to override this.",
            );
        }
        no
    }

    /// Asked before a reset: the brick that makes room must not run.
    async fn check_stopped(&self, cx: &PlanContext<'_>, old: &Brick) -> Result<(), Refusal> {
        if !self.resets() || !cx.view.alive.contains(&old.node) {
            return Ok(());
        }
        let status = PoolStatus::ask(cx, vec![old.node], &self.volume, false).await?;
        if status.is_online(old) == Some(true) {
            return Err(Refusal::handler(
                "Source brick must be stopped. Please use gluster volume reset-brick <volname> \
                 <dst-brick> start.",
            ));
        }
        Ok(())
    }

    /// The new brick gets its files from the others of its set, and clients are left with those meanwhile.
    fn check_sources(
        &self,
        volume: &Volume,
        status: &PoolStatus,
        at: usize,
    ) -> Result<(), Refusal> {
        let down = missing_sources(volume, at, |brick| status.is_online(brick) == Some(true));
        if down.is_empty() {
            return Ok(());
        }
        let (name, source) = (&self.volume, &self.source);
        let down: Vec<_> = down.iter().map(|brick| brick.spec().to_string()).collect();
        Err(Refusal::staged(format!(
            "The files of {source} could not be healed from other bricks. These are down, or their glusterd is: {}. \
             Start them first (gluster volume start {name} force), and let them be healed. If all bricks of this set are lost, \
             take them out with remove-brick force, or create the volume anew.",
            down.join(", ")
        )))
    }

    /// Refuses unless the set can do without the brick at `at`; returns how its bricks are.
    async fn check_set(
        &self,
        cx: &PlanContext<'_>,
        volume: &Volume,
        at: usize,
    ) -> Result<PoolStatus, Refusal> {
        let status = status_of_sets(cx, volume, &[at]).await?;
        self.check_sources(volume, &status, at)?;
        refuse_last_copies(cx, volume, &status, &[at]).await?;
        refuse_needed_fragments(cx, volume, &status, at).await?;
        refuse_last_intact(cx, volume, &status, &[at]).await?;
        refuse_lost_quorum(cx, volume, &status, at).await?;
        Ok(status)
    }

    /// Refuses a folder whose files from a former time as a brick would stay as they are.
    fn check_contents(&self, after: &Volume, at: usize, new: &PlacedBrick) -> Result<(), Refusal> {
        let (kind, alone) = (after.layout.kind, std::slice::from_ref(new));
        if kind == Kind::Replicate {
            refuse_left_links(alone)?;
        }
        refuse_set_back(new)?;
        // The folder of a brick that is reset may have its own files, also without a note of which brick it was.
        let is_of_other =
            new.checked.former_id.as_ref().is_some_and(|it| *it != after.bricks[at].id);
        if is_of_other || !self.resets() {
            refuse_other_fragments(&after.layout, at, new)?;
        }
        match kind {
            Kind::Replicate if self.resets() => refuse_arbiters_as_copies(after, alone),
            _ if self.resets() => Ok(()),
            Kind::Replicate => {
                refuse_former_files(alone).and(refuse_arbiters_as_copies(after, alone))
            }
            Kind::Disperse => refuse_former_fragments(new),
            Kind::Distribute => Ok(()),
        }
    }

    fn after(&self, volume: &Volume, at: usize, placed: &PlacedBrick) -> Volume {
        let mut after = volume.clone();
        let old = &volume.bricks[at];
        let new = placed.brick(old.id.clone());
        // A reset keeps the file system that the daemon mounts for the brick.
        let mount = old.mount.clone().filter(|_| new.reference() == old.reference());
        after.bricks[at] = Brick { resets: old.resets + 1, mount, ..new };
        after.carry_removal(volume);
        if let Some(task) = after.task.as_mut().filter(|t| t.status != DefragStatus::NotStarted) {
            task.status = match self.action {
                ReplaceAction::Replace => DefragStatus::ResetByReplace,
                _ => DefragStatus::ResetByReset,
            };
        }
        after
    }

    /// A brick that is down and is replaced by itself is reset. Stock's daemon takes that command on a node that was installed anew,
    /// and oVirt's playbooks rely on it.
    async fn as_reset(&self, cx: &PlanContext<'_>) -> Option<ReplaceBrick> {
        let is_asked = self.action == ReplaceAction::Replace && self.source == self.target;
        let volume = cx
            .view
            .volume(&self.volume)
            .filter(|it| is_asked && it.layout.kind != Kind::Distribute)?;
        let old = &volume.bricks[find_brick(cx, volume, &self.source).await.ok()??];
        let reset = ReplaceBrick { action: ReplaceAction::ResetForce, ..self.clone() };
        reset.check_stopped(cx, old).await.ok().map(|()| reset)
    }

    async fn plan(&self, cx: &PlanContext<'_>) -> Result<Option<Commit>, Refusal> {
        let volume = handler_volume(cx.view, &self.volume)?;
        let found = find_brick(cx, volume, &self.source).await?;
        let at = self.source(volume, found)?;
        let old = &volume.bricks[at];
        if self.action == ReplaceAction::ResetStart {
            return stop_for_reset(cx, volume, at).await.map(|()| None);
        }
        refuse_former_task(cx, volume).await?;
        await_stranded_mounts(cx, volume).await;
        self.check_stopped(cx, old).await?;
        let placed = self.place(cx, volume, old).await?;
        if self.resets() && has_lost_mount(old, &placed) {
            let why = lost_disk(volume, old);
            let text = format!("The file system of brick {} is not mounted. {why}", old.spec());
            return Err(Refusal::handler(text));
        }
        check_needs_of_new(cx, volume, std::slice::from_ref(&placed)).await?;
        let mut after = self.after(volume, at, &placed);
        self.check_contents(&after, at, &placed)?;
        // It may wait, so it comes before the look at the bricks. Its way around would switch the checks for lost files off, so it refuses last.
        let cut_off = refuse_mounts_without_daemon(cx, volume, old).await;
        await_mounts_at_sets(cx, volume, &[at]).await;
        let status = self.check_set(cx, volume, at).await?;
        cut_off?;
        if is_set_lost(volume, at, &status) {
            after.need_folder_lookup(LookupDepth::All);
        }
        if placed.node != old.node {
            refuse_mounts_of_old_brick(cx, volume, old).await?;
        }
        let last = match self.resets() {
            true => mark_reset(cx, &after, old, placed, self.force()).await.map(|()| None)?,
            false => {
                let look_again = async { refuse_last_copies(cx, volume, &status, &[at]).await };
                mark_replacement(cx, &after, old, placed, look_again).await?
            }
        };
        let new_bricks = Some(JoiningBricks { volume: after.clone(), positions: [at].into() });
        let progress = carried_progress(cx.view, volume, &after);
        Ok(Some(Commit { new_bricks, last, ..Commit::next_version(after) }.and(progress)))
    }
}

/// The other bricks with data of the same subvolume that do not run, if too few run to heal the one at `at`. Else none.
fn missing_sources(volume: &Volume, at: usize, runs: impl Fn(&Brick) -> bool) -> Vec<&Brick> {
    let layout = &volume.layout;
    let needed = match layout.kind {
        Kind::Replicate => 1,
        // A fragment that is down already is no loss, and one empty brick of such a set serves nobody.
        Kind::Disperse if runs(&volume.bricks[at]) => layout.needed_fragments(),
        Kind::Disperse | Kind::Distribute => 0,
    };
    let others = set_of(volume, at).filter(|(other, _)| *other != at && !layout.is_arbiter(*other));
    let (up, down): (Vec<_>, Vec<_>) =
        others.map(|(_, brick)| brick).partition(|brick| runs(brick));
    if up.len() < needed { down } else { Vec::new() }
}

/// The daemon mounts what the brick lies on. Where that is not there the same path is in memory: a brick made
/// there would be gone with the next reboot.
fn has_lost_mount(old: &Brick, placed: &PlacedBrick) -> bool {
    let is_where_it_was =
        placed.checked.mount_dir.trim_end_matches('/') == old.mount_dir.trim_end_matches('/');
    old.mount.is_some() && !is_where_it_was
}

#[async_trait]
impl Operation for ReplaceBrick {
    fn access(&self) -> Access {
        Access::Change(self.volume.clone())
    }

    fn locks(&self) -> Vec<String> {
        let target = BrickSpec::parse(&self.target).map(|target| target.path);
        let marked = target.filter(|_| self.action != ReplaceAction::ResetStart);
        marked.into_iter().chain([self.volume.clone()]).collect()
    }

    fn moves_files(&self) -> bool {
        !self.resets()
    }

    /// Its daemon may only be frozen, and is to stop the old brick.
    fn needs_node_that_has_just_gone(&self) -> bool {
        true
    }

    /// An old fragment runs until the commit. An old copy is stopped by the plan, which looks again then.
    async fn look_again(&self, cx: &PlanContext<'_>, commit: &Commit) -> Result<(), Refusal> {
        let volume = handler_volume(cx.view, &self.volume)?;
        let is_fragment = volume.layout.kind == Kind::Disperse && !self.resets();
        let at = commit.new_bricks.as_ref().and_then(|it| it.positions.first().copied());
        match at.filter(|at| is_fragment && *at < volume.bricks.len()) {
            Some(at) => {
                self.check_set(cx, volume, at).await.map(drop).map_err(|no| no.with_errno(0))
            }
            None => Ok(()),
        }
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let reset = self.as_reset(cx).await;
        let planned = reset.as_ref().unwrap_or(self).plan(cx).await;
        let commit = planned.map_err(|no| no.with_errno_if_certain(0))?;
        common::put_id(cx.view, &self.volume, reply);
        Ok(commit)
    }
}
