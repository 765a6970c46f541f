//! `volume add-brick`.
//!
//! Facts: glusterd-brick-ops.c:33-120, 126-470, 965-1340 (v10.3).

use super::brick_needs::check_needs_of_new;
use super::bricks::{PlacedBrick, WantedBricks, overridden, parse_bricks};
use super::common::{self, CommandArgs, PRE_VALIDATION, PoolStatus};
use super::compression::refuse_compression;
use super::conflicting_files::refuse_conflicts_of_added;
use super::former_bricks::{
    refuse_arbiters_as_copies, refuse_former_files, refuse_left_links, refuse_lost_heal_marks,
    refuse_partly_empty_addition, refuse_reordered_fragments,
};
use super::graphs::VolumeGraphs;
use super::missing_mounts::{
    FORCE_GOES_ON, await_stranded_mounts, refuse_cut_off_mounts, refuse_mounts_without_server,
};
use super::motion::{blame_new, by_node, expect_new, mark_new, refuse_former_task};
use super::remove_brick::carried_progress;
use super::root_attributes::copy_root_attributes;
use super::second_set::{gets_second_set, mark_only_set, marks_afterwards};
use super::shards::refuse_added_shards;
use super::stale_attributes::may_have_files;
use super::unreached::refuse_unreached;
use crate::model::{Brick, BrickSpec, Kind, Layout, LookupDepth, Refusal, Status, Volume};
use crate::ops::{
    Access, AwaitClients, CommandHooks, Commit, FindOpenFile, JoiningBricks, Operation,
    PlanContext, UnmarkBricks,
};
use crate::options::{has_client_quorum, refuse_unreachable_quorum, set_client_threads};
use crate::rpc::Dict;
use crate::store::Edit;
use async_trait::async_trait;

const NOT_STARTED: &str =
    " Volume must not be in stopped state when replica-count needs to  be increased.";

/// ADD_BRICK.
pub struct AddBrick {
    volume: String,
    bricks: Vec<BrickSpec>,
    replica: u32,
    arbiter: u32,
    force: bool,
}

impl AddBrick {
    pub fn parse(dict: &Dict) -> Result<AddBrick, Refusal> {
        let args = CommandArgs(dict);
        let volume = args.volname()?;
        let count = args.number("count", "Unable to get volume brick count")?;
        let bricks = args.text("bricks", "Unable to get volume bricks")?;
        Ok(AddBrick {
            volume,
            bricks: parse_bricks(&bricks, count)?,
            replica: dict.int("replica-count").unwrap_or(0),
            arbiter: dict.int("arbiter-count").unwrap_or(0),
            force: args.force(),
        })
    }

    /// The layout with the new bricks, or why the numbers do not fit.
    fn layout(&self, volume: &Volume) -> Result<Layout, Refusal> {
        let no = |text: String| Err(Refusal::handler(text));
        let (old, new) = (volume.bricks.len(), self.bricks.len());
        let (layout, replica) = (volume.layout, self.replica);
        if replica == 0 {
            return whole_sets(layout, new);
        }
        match layout.kind {
            Kind::Disperse => no(format!(
                "Volume {} cannot be converted from dispersed to replicated-dispersed",
                volume.name
            )),
            Kind::Distribute if old * replica as usize != old + new => no(format!(
                "Incorrect number of bricks ({new}) supplied for replica count ({replica})."
            )),
            Kind::Replicate if replica < layout.replica => no(format!(
                "Incorrect replica count ({replica}) supplied. Volume already has ({})",
                layout.replica
            )),
            Kind::Replicate if replica == layout.replica => {
                if self.arbiter > 0 && layout.arbiter == 0 {
                    return no("Cannot convert replica 3 volume to arbiter volume.".to_owned());
                }
                whole_sets(layout, new)
            }
            Kind::Replicate if (old + new) * layout.leaf() != old * replica as usize => {
                let needed = old / layout.leaf() * (replica - layout.replica) as usize;
                no(format!(
                    "Incorrect number of bricks ({new}) supplied for replica count ({replica}): the \
                     subvolumes need {needed}."
                ))
            }
            _ => {
                let after =
                    Layout { kind: Kind::Replicate, replica, arbiter: self.arbiter, ..layout };
                after.check_counts().map(|()| after).map_err(Refusal::handler)
            }
        }
    }

    fn check(&self, volume: &Volume, layout: &Layout, op_version: u32) -> Result<(), Refusal> {
        let raises = layout.replica > volume.layout.replica;
        let copies = volume.layout.kind == Kind::Replicate;
        if raises && copies && volume.status == Status::Stopped {
            return Err(Refusal::staged(NOT_STARTED));
        }
        if raises && copies && layout.arbiter == 1 && layout.replica == 3 && op_version < 30_800 {
            return Err(Refusal::staged(
                "Cluster op-version must be >= 30800 to add arbiter brick to a replica 2 volume.",
            ));
        }
        if raises && volume.layout.arbiter > 0 {
            let text = "Increasing replica count for arbiter volumes is not supported.";
            return Err(Refusal::staged(text));
        }
        if volume.is_moving() {
            return Err(Refusal::staged(format!(
                "Volume name {} rebalance is in progress. Please retry after completion",
                volume.name
            )));
        }
        Ok(())
    }

    fn after(
        &self,
        volume: &Volume,
        layout: Layout,
        placed: &[PlacedBrick],
        op_version: u32,
    ) -> Volume {
        let mut after = volume.clone();
        let (old_leaf, new_leaf) = (volume.layout.leaf(), layout.leaf());
        for (k, brick) in new_bricks(volume, placed).into_iter().enumerate() {
            let at = match new_leaf > old_leaf {
                true => place(k, old_leaf, new_leaf),
                false => after.bricks.len(),
            };
            after.bricks.insert(at.min(after.bricks.len()), brick);
        }
        after.set_layout(layout);
        after.carry_removal(volume);
        if volume.layout.kind != Kind::Replicate && layout.kind == Kind::Replicate {
            set_client_threads(&mut after, false, op_version);
        }
        after
    }

    /// The checks of what clients and bricks do at this moment.
    async fn check_running(
        &self,
        cx: &PlanContext<'_>,
        volume: &Volume,
        layout: &Layout,
    ) -> Result<(), Refusal> {
        let raises = layout.replica > volume.layout.replica;
        refuse_cut_off_mounts(cx, volume, (!self.force).then_some(FORCE_GOES_ON)).await?;
        if raises && !self.force {
            self.check_up(cx, volume).await?;
        }
        if raises && !volume.is_started() {
            refuse_unserved_files(cx, volume).await?;
        }
        refuse_mounts_without_server(cx, volume, self.force).await?;
        if outgrows_quorum(volume, layout) {
            refuse_open_files(cx, volume).await?;
        }
        Ok(())
    }

    /// A copy that is down now would not learn that the new ones are empty.
    async fn check_up(&self, cx: &PlanContext<'_>, volume: &Volume) -> Result<(), Refusal> {
        let down = match volume.is_started() {
            false => volume.bricks.first(),
            true => {
                let holders = common::holders(cx.view, volume);
                let status = PoolStatus::ask(cx, holders, &self.volume, false).await?;
                // Of one whose node is away nothing is known.
                volume.bricks.iter().find(|brick| status.is_online(brick) != Some(true))
            }
        };
        match down {
            None => {
                refuse_unreached(
                    cx,
                    volume,
                    volume.bricks.iter().map(|it| (it.node, it.host.as_str())),
                )
                .await
            }
            Some(brick) => Err(Refusal::staged(format!(
                "Brick {} is down, changing replica count needs all the bricks to be up to avoid \
                 data loss",
                brick.path
            ))),
        }
    }

    /// How the bricks are to be checked. A volume that has copies already wants the new ones on
    /// other hosts.
    fn wanted<'a>(
        &'a self,
        volume: &Volume,
        layout: &Layout,
        hosts: &'a [String],
    ) -> WantedBricks<'a> {
        let raises = layout.replica > volume.layout.replica;
        let spread = volume.layout.kind.translator().map(|kind| (kind, layout.leaf()));
        let copies = volume.layout.kind == Kind::Replicate && raises && !self.force;
        let beside = if copies { hosts } else { &[] };
        let new = WantedBricks::new(&self.volume, &self.bricks, self.force, PRE_VALIDATION);
        WantedBricks { spread, beside, ..new }
    }
}

/// Whether clients need more copies of a file than the volume has had, before any is healed.
fn outgrows_quorum(volume: &Volume, layout: &Layout) -> bool {
    let had_files = Vec::from_iter((0..layout.leaf()).map(|at| at < volume.layout.leaf()));
    let raises = layout.replica > volume.layout.replica;
    raises && volume.is_started() && !has_client_quorum(layout, &volume.options, &had_files)
}

/// Clients open their files anew on the new bricks, and lose those that too few copies have. Stock's daemon does not look.
async fn refuse_open_files(cx: &PlanContext<'_>, volume: &Volume) -> Result<(), Refusal> {
    let name = &volume.name;
    let ask = |brick: &Brick| {
        (brick.node, FindOpenFile { volume: name.to_string(), path: brick.path.clone() })
    };
    // Of a node that does not answer nothing is known.
    let found = cx.ask_each(volume.bricks.iter().map(ask).collect()).await;
    match found.into_iter().find_map(|(_, file)| file.ok()?) {
        None => Ok(()),
        Some(file) => Err(Refusal::staged(format!(
            "Clients have files of {name} open, such as {file}. They would fail with 'Bad file descriptor', since too few \
             copies have them for a quorum. Close them; or add one copy at a time, and wait in between until 'gluster \
             volume heal {name} info' lists nothing; or do without a quorum until then: gluster volume set {name} \
             cluster.quorum-type none"
        ))),
    }
}

/// Only bricks that run can note that new copies are empty. Without that note clients list the empty ones, and healing may
/// delete the files. Stock's daemon refuses only a stopped volume that has copies already.
async fn refuse_unserved_files(cx: &PlanContext<'_>, volume: &Volume) -> Result<(), Refusal> {
    match may_have_files(cx, volume).await {
        false => Ok(()),
        true => Err(Refusal::staged(format!(
            "{NOT_STARTED} The new copies would hide the files of {0}, and healing could delete them. First: gluster volume \
             start {0}",
            volume.name
        ))),
    }
}

/// Bricks that make up further subvolumes like those that are there.
fn whole_sets(layout: Layout, new: usize) -> Result<Layout, Refusal> {
    match new % layout.leaf() {
        0 => Ok(layout),
        _ => Err(Refusal::handler(format!(
            "Incorrect number of bricks supplied {new} with count {}",
            layout.leaf()
        ))),
    }
}

/// Where the k-th new brick goes, so that each subvolume gets its share in turn.
fn place(k: usize, old: usize, new: usize) -> usize {
    let added = new - old;
    (k / added) * new + old + k % added
}

/// With ids that no brick of the volume has had while a higher one exists.
fn new_bricks(volume: &Volume, placed: &[PlacedBrick]) -> Vec<Brick> {
    let prefix = format!("{}-client-", volume.name);
    let number = |brick: &Brick| brick.id.strip_prefix(&prefix)?.parse::<u32>().ok().map(u64::from);
    let first = volume.bricks.iter().filter_map(number).max().map_or(0, |max| max + 1);
    // Only a damaged file has a number beyond 32 bits, and it is not counted on from.
    let ids = (first..).map(|n| format!("{prefix}{n}"));
    let free = ids.filter(|id| volume.bricks.iter().all(|brick| brick.id != *id));
    placed.iter().zip(free).map(|(placed, id)| placed.brick(id)).collect()
}

#[async_trait]
impl Operation for AddBrick {
    fn access(&self) -> Access {
        Access::Change(self.volume.clone())
    }

    fn locks(&self) -> Vec<String> {
        self.bricks.iter().map(|brick| &brick.path).chain([&self.volume]).cloned().collect()
    }

    fn moves_files(&self) -> bool {
        true
    }

    async fn look_again(&self, cx: &PlanContext<'_>, commit: &Commit) -> Result<(), Refusal> {
        let Some(joining) = &commit.new_bricks else { return Ok(()) };
        let (volume, layout) = (common::volume(cx.view, &self.volume)?, &joining.volume.layout);
        self.check_running(cx, volume, layout).await?;
        if outgrows_quorum(volume, layout) {
            expect_new(cx, joining).await;
        }
        Ok(())
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let missing =
            || Refusal::handler(format!("Unable to get volinfo for volume name {}", self.volume));
        let volume = cx.view.volume(&self.volume).ok_or_else(missing)?;
        let layout = self.layout(volume)?;
        self.check(volume, &layout, cx.view.global.op_version)?;
        refuse_former_task(cx, volume).await?;
        let raises = layout.replica > volume.layout.replica;
        if raises {
            refuse_compression(volume)?;
        }
        let hosts: Vec<String> = volume.bricks.iter().map(|brick| brick.host.clone()).collect();
        let wanted = self.wanted(volume, &layout, &hosts);
        let found = wanted.check_hosts(cx).await?;
        await_stranded_mounts(cx, volume).await;
        self.check_running(cx, volume, &layout).await?;
        let placed = wanted.place(cx, &found).await?;
        check_needs_of_new(cx, volume, &placed).await?;
        refuse_left_links(&placed)?;
        refuse_reordered_fragments(&layout, &placed)?;
        let after = self.after(volume, layout, &placed, cx.view.op_version());
        if raises {
            refuse_former_files(&placed)?;
            refuse_arbiters_as_copies(&after, &placed)?;
        } else {
            refuse_partly_empty_addition(&layout, &placed)?;
            refuse_lost_heal_marks(&after, &placed)?;
            refuse_added_shards(cx, volume, &placed).await?;
            refuse_conflicts_of_added(cx, volume, &placed).await?;
        }
        refuse_unreachable_quorum(volume, &after)?;
        VolumeGraphs::new(cx).try_bricks(volume, &after).map_err(Refusal::staged)?;
        if gets_second_set(volume, &after) {
            mark_only_set(cx, volume).await?;
        }
        let joining = JoiningBricks::between(volume, &after);
        let empty: Vec<String> = match raises && volume.is_started() {
            true => joining.bricks().map(|brick| brick.id.clone()).collect(),
            false => vec![],
        };
        if !empty.is_empty() {
            // What a client writes that does not know the new copy would be missing on it, and nobody remember.
            let _late_at_worst = cx.ask_here(AwaitClients).await;
        }
        mark_new(cx, &after, &placed, !empty.is_empty(), self.force).await?;
        if !empty.is_empty() {
            blame_new(cx, &after, empty, false).await?;
        }
        if !raises {
            copy_root_attributes(cx, volume, &placed, self.force).await?;
        }
        // The mount of `blame_new` must not wait for the new bricks, so this comes after it.
        if outgrows_quorum(volume, &layout) {
            expect_new(cx, &joining).await;
        }
        common::put_id(cx.view, &self.volume, reply);
        Ok(Some(commit(cx, volume, joining, &placed)))
    }
}

fn commit(
    cx: &PlanContext<'_>,
    before: &Volume,
    joining: JoiningBricks,
    placed: &[PlacedBrick],
) -> Commit {
    let mut after = joining.volume.clone();
    let mut afterwards = Vec::new();
    if gets_second_set(before, &after) {
        after.need_folder_lookup(LookupDepth::Top);
        afterwards = marks_afterwards(cx, before, before.bricks.iter());
    }
    // An earlier version would look like a store that was set back.
    let back = Volume { version: before.version + 2, ..before.clone() };
    let unmark = |(node, bricks)| (node, UnmarkBricks { volume_id: before.id.0, bricks }.into());
    let progress = carried_progress(cx.view, before, &after);
    Commit {
        note: overridden(placed),
        hooks: Some(CommandHooks::add_brick(&after.name, &cx.node.workdir)),
        new_bricks: Some(joining),
        afterwards,
        if_failed: vec![Edit::PutVolume(Box::new(back))],
        after_take_back: by_node(placed).into_iter().map(unmark).collect(),
        ..Commit::next_version(after).and(progress)
    }
}

#[cfg(test)]
mod tests {
    use super::place;

    #[test]
    fn each_subvolume_gets_its_share_in_turn() {
        let grow = |old: usize, new: usize, volumes: usize| {
            let mut list: Vec<String> = (0..old * volumes).map(|n| format!("b{n}")).collect();
            for k in 0..(new - old) * volumes {
                list.insert(place(k, old, new), format!("n{k}"));
            }
            list.join(" ")
        };
        assert_eq!(grow(2, 3, 2), "b0 b1 n0 b2 b3 n1");
        assert_eq!(grow(1, 2, 3), "b0 n0 b1 n1 b2 n2");
        assert_eq!(grow(1, 3, 2), "b0 n0 n1 b1 n2 n3");
    }
}
