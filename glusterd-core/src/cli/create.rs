//! `volume create`.
//!
//! Facts: glusterd-volume-ops.c:41-290, 864-1130, 1860-2190 (v10.3).

use super::bricks::{PlacedBrick, WantedBricks, overridden, parse_bricks};
use super::common::{CommandArgs, STAGING, blamed};
use super::conflicting_files::refuse_conflicts_of_created;
use super::former_bricks::{
    has_former_contents, refuse_lost_heal_marks, refuse_partly_empty, refuse_reordered_fragments,
};
use super::motion::by_node;
use super::root_attributes::align_roots;
use super::second_set::marks_afterwards;
use super::set::{of_node, question};
use crate::model::{
    Brick, BrickSpec, Credentials, Kind, Layout, LookupDepth, NodeId, Refusal, ThinArbiter,
    Transport, Volume, VolumeId, VolumeName, is_volfile_word,
};
use crate::ops::{
    Access, CommandHooks, Commit, MarkBricks, NodeRequest, Operation, PlanContext, UnmarkBricks,
};
use crate::options::Needs;
use crate::rpc::Dict;
use crate::store::Edit;
use async_trait::async_trait;

/// CREATE_VOLUME.
pub struct CreateVolume {
    volume: String,
    layout: Layout,
    transport: Transport,
    bricks: Vec<BrickSpec>,
    thin_arbiter: Option<ThinArbiter>,
    force: bool,
}

impl CreateVolume {
    pub fn parse(dict: &Dict) -> Result<CreateVolume, Refusal> {
        let args = CommandArgs(dict);
        let volume = args.volname()?;
        let missing = |what: &str| format!("Unable to get {what} volume {volume}");
        let count: usize = args.number("count", &missing("brick count for"))?;
        let kind: u32 = args.number("type", &missing("type of"))?;
        let transport = args.text("transport", &missing("transport-type of"))?;
        let bricks = args.text("bricks", &missing("bricks for"))?;
        if !dict.contains("force") {
            return Err(Refusal::handler("Operation failed"));
        }
        let bricks = parse_bricks(&bricks, count)?;
        let layout = parse_layout(dict, kind)?;
        layout.check_counts().map_err(Refusal::handler)?;
        Ok(CreateVolume {
            layout,
            transport: Transport::parse(&transport).unwrap_or(Transport::TcpRdma),
            thin_arbiter: parse_thin_arbiter(dict)?,
            force: args.force(),
            volume,
            bricks,
        })
    }

    fn volume(&self, cx: &PlanContext<'_>, placed: &[PlacedBrick]) -> Result<Volume, Refusal> {
        let name = VolumeName::parse_new(&self.volume)
            .ok_or_else(|| Refusal::staged(format!("Volume name {} is not valid", self.volume)))?;
        let [id, user, password, _] = cx.fresh;
        let mut volume = Volume {
            transport: self.transport,
            thin_arbiter: self.thin_arbiter.clone(),
            credentials: Credentials { username: user.to_string(), password: password.to_string() },
            ..Volume::new(name, VolumeId(id), self.layout, self.bricks_of(placed))
        };
        let family = cx.node.address_family.as_deref();
        let (op_version, map) = (cx.view.op_version(), cx.view.options());
        crate::options::set_creation_defaults(&mut volume, op_version, family, map);
        // The former volume may not have noted which names a copy lacks, and granular healing looks at no others.
        let may_blame =
            |it: &PlacedBrick| !it.checked.blamed.is_empty() || it.checked.blame_doubt.is_some();
        if placed.iter().any(may_blame) {
            volume.options.remove(crate::options::GRANULAR);
        }
        Ok(volume)
    }

    /// # Errors
    /// No brick would start on one of the nodes.
    async fn check_transport(
        &self,
        cx: &PlanContext<'_>,
        placed: &[PlacedBrick],
    ) -> Result<(), Refusal> {
        if self.transport != Transport::Rdma {
            return Ok(());
        }
        let nodes = by_node(placed).into_keys().collect();
        for (node, facts) in cx.ask_all(nodes, question(None, Needs::default())).await {
            let facts = facts.map_err(|error| blamed(cx.view, node, &error, STAGING))?;
            facts.check_rdma().map_err(|text| of_node(cx, node, Refusal::staged(text)))?;
        }
        Ok(())
    }

    /// Ids count from 0; a thin arbiter takes one number in each subvolume.
    fn bricks_of(&self, placed: &[PlacedBrick]) -> Vec<Brick> {
        let gap = self.thin_arbiter.is_some().then_some(self.layout.leaf() + 1);
        let mut number = 0;
        let mut bricks = Vec::with_capacity(placed.len());
        for brick in placed {
            if gap.is_some_and(|gap| (number + 1) % gap == 0) {
                number += 1;
            }
            bricks.push(brick.brick(format!("{}-client-{number}", self.volume)));
            number += 1;
        }
        bricks
    }
}

fn parse_layout(dict: &Dict, kind: u32) -> Result<Layout, Refusal> {
    let refused = || Refusal::handler("Operation failed");
    let kind = Kind::from_code(kind).ok_or_else(refused)?;
    let count = |key: &str| dict.int::<u32>(key);
    Ok(match kind {
        Kind::Distribute => Layout::DISTRIBUTE,
        Kind::Replicate => Layout {
            kind,
            replica: count("replica-count").filter(|n| *n > 0).ok_or_else(refused)?,
            arbiter: count("arbiter-count").unwrap_or(0),
            thin_arbiter: count("thin-arbiter-count").unwrap_or(0),
            ..Layout::DISTRIBUTE
        },
        Kind::Disperse => Layout {
            kind,
            disperse: count("disperse-count").filter(|n| *n > 0).ok_or_else(refused)?,
            redundancy: count("redundancy-count").ok_or_else(refused)?,
            ..Layout::DISTRIBUTE
        },
    })
}

fn parse_thin_arbiter(dict: &Dict) -> Result<Option<ThinArbiter>, Refusal> {
    if dict.int::<u32>("thin-arbiter-count").unwrap_or(0) == 0 {
        return Ok(None);
    }
    let text = dict.str("ta-brick").unwrap_or("").trim();
    let spec = BrickSpec::parse(text).ok_or_else(|| Refusal::handler("Operation failed"))?;
    if !is_volfile_word(&spec.host) || !is_volfile_word(&spec.path) {
        let text = format!("thin arbiter {spec} has a character that volume files cannot hold");
        return Err(Refusal::handler(text));
    }
    Ok(Some(ThinArbiter { host: spec.host, path: spec.path }))
}

#[async_trait]
impl Operation for CreateVolume {
    fn access(&self) -> Access {
        Access::Change(self.volume.clone())
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        if cx.view.volume(&self.volume).is_some() {
            return Err(Refusal::handler(format!("Volume {} already exists", self.volume)));
        }
        let spread = self.layout.kind.translator().map(|kind| (kind, self.layout.leaf()));
        let new = WantedBricks::new(&self.volume, &self.bricks, self.force, STAGING);
        let wanted = WantedBricks { spread, ..new };
        let hosts = wanted.check_hosts(cx).await?;
        let placed = wanted.place(cx, &hosts).await?;
        refuse_partly_empty(&self.layout, &placed)?;
        refuse_reordered_fragments(&self.layout, &placed)?;
        self.check_transport(cx, &placed).await?;
        let mut volume = self.volume(cx, &placed)?;
        refuse_lost_heal_marks(&volume, &placed)?;
        // This comes last: vouching for a set, as it advises, turns the checks above off.
        refuse_conflicts_of_created(cx, &self.layout, &placed).await?;
        // Stock finds this while it builds the volfiles.
        if volume.bricks.len() % self.layout.leaf() != 0 {
            return Err(Refusal::staged("Failed to create volume files"));
        }
        let afterwards = prepare_former_folders(cx, &mut volume, &placed);
        let aligned = align_roots(&volume, &placed, self.force)?;
        let aligned = aligned.into_iter().map(|(node, request)| (node, request.into()));
        reply.set_str("volume-id", volume.id.to_string());
        for (i, brick) in volume.bricks.iter().enumerate() {
            reply.set_str(format!("brick{}.mount_dir", i + 1), &brick.mount_dir);
        }
        reply.set_int("brick_count", volume.bricks.len() as u64);
        let (volume_id, force, bricks) = (volume.id.0, self.force, by_node(&placed));
        let unmark = bricks.clone().into_iter();
        let unmark = unmark.map(|(node, bricks)| (node, UnmarkBricks { volume_id, bricks }.into()));
        let mark = bricks.into_iter();
        let mark =
            mark.map(|(node, bricks)| (node, MarkBricks { volume_id, bricks, force }.into()));
        Ok(Some(Commit {
            first: mark.chain(aligned).collect(),
            hooks: Some(CommandHooks::plain("create", &volume.name)),
            afterwards,
            if_failed: vec![Edit::DeleteVolume(volume.name.clone())],
            after_take_back: unmark.collect(),
            note: overridden(&placed),
            ..Commit::volume(volume)
        }))
    }
}

/// For empty sets beside former bricks, which may have been their volume's only set. Returns what nodes do once the volume is there.
fn prepare_former_folders(
    cx: &PlanContext<'_>,
    volume: &mut Volume,
    placed: &[PlacedBrick],
) -> Vec<(NodeId, NodeRequest)> {
    let is_filled = |set: &[PlacedBrick]| set.iter().any(has_former_contents);
    if !is_filled(placed) || placed.chunks(volume.layout.leaf()).all(is_filled) {
        return Vec::new();
    }
    volume.need_folder_lookup(LookupDepth::All);
    let former = volume.bricks.iter().zip(placed).filter(|(_, it)| has_former_contents(it));
    marks_afterwards(cx, volume, former.map(|(brick, _)| brick))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::set::SetVolume;
    use crate::host::BrickPlace;
    use crate::model::Status;
    use crate::ops::scripted::ScriptedNodes;
    use crate::ops::{HostFacts, NodeResponse};
    use crate::options::NodeFacts;
    use crate::supervise::sample;

    /// As the HTTP API passes them on.
    #[test]
    fn counts_that_stocks_cli_refuses_are_refused() {
        let is_taken = |kind: &str, counts: [(&str, &str); 2]| {
            let pairs = [("volname", "v"), ("count", "1"), ("type", kind), ("transport", "tcp")];
            let pairs = pairs.into_iter().chain([("bricks", " h:/b"), ("force", "0")]);
            CreateVolume::parse(&pairs.chain(counts).collect()).is_ok()
        };
        let copies =
            |all, arbiters| is_taken("2", [("replica-count", all), ("arbiter-count", arbiters)]);
        assert!(copies("3", "1") && copies("2", "0"));
        assert!(!copies("2", "1") && !copies("1", "1") && !copies("4", "1") && !copies("3", "2"));
        let fragments =
            |all, spare| is_taken("4", [("disperse-count", all), ("redundancy-count", spare)]);
        assert!(fragments("3", "1") && fragments("5", "2"));
        assert!(!fragments("3", "0") && !fragments("3", "2") && !fragments("4", "2"));
        assert!(VolumeName::parse_new("all").is_none() && VolumeName::parse_new("all2").is_some());
    }

    /// Debian's GlusterFS has none, and no brick would start.
    #[test]
    fn a_transport_that_nodes_lack_is_refused() {
        let check = |lacks_rdma, transport: &str, want: bool| {
            let nodes = ScriptedNodes::new(|_, request| match request {
                NodeRequest::Locate(_) => NodeResponse::Located(vec![HostFacts {
                    name: "h1".into(),
                    is_me: true,
                    addresses: vec!["h1".into()],
                }]),
                NodeRequest::OptionFacts(_) => {
                    let op_version_max = 100_000;
                    let facts = NodeFacts { lacks_rdma, op_version_max, ..NodeFacts::default() };
                    NodeResponse::OptionFacts(facts)
                }
                _ => NodeResponse::Bricks(vec![BrickPlace {
                    real_path: "/b".into(),
                    mount_dir: "/b".into(),
                    fsid: 1,
                    ..BrickPlace::default()
                }]),
            });
            let pairs = [
                ("volname", "new"),
                ("count", "1"),
                ("type", "0"),
                ("transport", transport),
                ("bricks", " h1:/b"),
                ("force", "0"),
            ];
            let create = CreateVolume::parse(&pairs.into_iter().collect()).unwrap();
            let set = SetVolume::switch("v", "config.transport", transport);
            let stopped = Volume { status: Status::Stopped, ..sample::volume("v", &["/v"]) };
            let view = sample::view(vec![stopped]);
            for operation in [&create as &dyn Operation, &set] {
                let refused = nodes.run(operation, &view, &mut Dict::new()).err();
                let refused = refused.map(|no| no.text).unwrap_or_default();
                assert_eq!(refused.contains("has no transport-type rdma"), want, "{refused}");
                assert_eq!(refused.is_empty(), !want, "{transport}: {refused}");
            }
        };
        check(true, "rdma", true);
        check(true, "tcp,rdma", false);
        check(false, "rdma", false);
    }
}
