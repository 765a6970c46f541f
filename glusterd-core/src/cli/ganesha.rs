//! `nfs-ganesha enable|disable`.
//!
//! Facts: xlators/mgmt/glusterd/src/glusterd-ganesha.c (v10.3).

use super::exports::{everywhere, here, in_cluster};
use super::set::{commit, pool};
use crate::model::Refusal;
use crate::ops::{Access, CLI_LONG_TIMEOUT, Commit, GaneshaStep, Operation, PlanContext};
use crate::options::switch_ganesha;
use crate::rpc::Dict;
use async_trait::async_trait;
use std::time::Duration;

/// GANESHA.
pub struct Ganesha {
    enable: bool,
}

impl Ganesha {
    pub fn parse(dict: &Dict) -> Result<Ganesha, Refusal> {
        Ok(Ganesha { enable: dict.str("value") != Some("disable") })
    }
}

#[async_trait]
impl Operation for Ganesha {
    fn access(&self) -> Access {
        Access::Change("all".to_owned())
    }

    /// A cluster is set up on one node after the other.
    fn patience(&self) -> Duration {
        CLI_LONG_TIMEOUT
    }

    async fn run(&self, cx: &PlanContext<'_>, _: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let on = self.enable;
        let change = switch_ganesha(&pool(cx.view), on)?;
        if on {
            here(cx, GaneshaStep::FindCluster).await?;
        }
        everywhere(cx, GaneshaStep::Service { on }).await?;
        if on {
            here(cx, GaneshaStep::Cluster { on }).await?;
        } else {
            in_cluster(cx, GaneshaStep::Cluster { on }).await?;
            if let Err(refusal) = everywhere(cx, GaneshaStep::CleanUp).await {
                tracing::warn!(refusal.text, "the cluster of NFS servers has left something");
            }
        }
        Ok(Some(commit(cx, change)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{reset::ResetVolume, set::SetVolume, stop::StopVolume};
    use crate::model::{NodeId, Status, Volume};
    use crate::ops::scripted::ScriptedNodes;
    use crate::ops::{NodeRequest, NodeResponse, StepGanesha};
    use crate::store::{Edit, View};
    use crate::supervise::sample::{self, ME, OTHER};
    use std::sync::Arc;

    fn pool_with(switch: &str, export: &str) -> View {
        let mut volume = sample::volume("v", &["/b/v"]);
        volume.options.set("ganesha.enable", export);
        let view = sample::with_global(sample::view(vec![volume]), "nfs-ganesha", switch);
        let mut view = sample::with_other(view);
        view.alive.insert(OTHER);
        view
    }

    fn export(on: bool) -> GaneshaStep {
        GaneshaStep::Export { volume: "v".into(), on }
    }

    fn write(on: bool) -> GaneshaStep {
        GaneshaStep::WriteExport { volume: "v".into(), on }
    }

    /// What is asked of NFS-Ganesha before the change, then what is decided. This node refuses one step.
    fn run(
        operation: &dyn Operation,
        view: &View,
        refuses: Option<GaneshaStep>,
    ) -> (Vec<(NodeId, GaneshaStep)>, Result<Commit, String>) {
        let nodes = ScriptedNodes::new(|node, request| match request {
            NodeRequest::Ganesha(asked) if node == ME && refuses.as_ref() == Some(&asked.step) => {
                NodeResponse::Refused { text: "no".into(), errno: 0 }
            }
            _ => NodeResponse::Done,
        });
        let decided = nodes.run(operation, view, &mut Dict::new());
        let steps = nodes.asked().into_iter().filter_map(|(node, request)| match request {
            NodeRequest::Ganesha(asked) => Some((node, asked.step)),
            _ => None,
        });
        (steps.collect(), decided.map(Option::unwrap).map_err(|no| no.text))
    }

    fn first(commit: &Commit) -> Vec<(NodeId, NodeRequest)> {
        commit.first.clone()
    }

    #[test]
    fn no_server_is_stopped_for_a_change_that_would_not_fit() {
        let mut view = pool_with("enable", "on");
        let exported = view.volumes.values().next().unwrap().clone();
        for number in 0..100 {
            let name = crate::model::VolumeName::parse(&format!("v{number}")).unwrap();
            let volume = Volume { name: name.clone(), ..Volume::clone(&exported) };
            Arc::make_mut(&mut view.volumes).insert(name, Arc::new(volume));
        }
        let (steps, commit) = run(&Ganesha { enable: false }, &view, None);
        assert!(steps.is_empty() && commit.unwrap_err().contains("ganesha.enable off"));
    }

    #[test]
    fn an_export_begins_and_ends_with_its_option() {
        let set = |value| SetVolume::switch("v", "ganesha.enable", value);
        let (steps, commit) = run(&set("on"), &pool_with("enable", "off"), None);
        assert_eq!(steps, [(ME, write(true)), (ME, export(true)), (OTHER, export(true))]);
        let commit = commit.unwrap();
        assert_eq!(first(&commit), []);
        let Edit::PutVolume(after) = &commit.edits[0] else { panic!("{commit:?}") };
        assert_eq!(after.options.value("features.cache-invalidation"), Some("on"));

        let ends = [(ME, export(false)), (OTHER, export(false))];
        let forgets = [(ME, StepGanesha { step: write(false) }.into())];
        let exported = pool_with("enable", "on");
        let (steps, commit) = run(&set("off"), &exported, None);
        assert_eq!((&steps[..], first(&commit.unwrap())), (&ends[..], forgets.to_vec()));
        let refused = run(&set("off"), &exported, Some(export(false))).1;
        assert_eq!(refused.unwrap_err(), "no");

        let request = [("volname", "v"), ("key", "all")].into_iter().collect();
        let reset = ResetVolume::parse(&request).unwrap();
        let (steps, commit) = run(&reset, &exported, Some(export(false)));
        let commit = commit.unwrap();
        assert_eq!((&steps[..], first(&commit)), (&ends[..], forgets.to_vec()));
        assert!(commit.note.unwrap().contains("may still export"));

        let mut stopped = exported.clone();
        let volume = Volume { status: Status::Stopped, ..sample::volume("v", &["/b/v"]) };
        let mut with = |value| {
            let mut volume = volume.clone();
            volume.options.set("ganesha.enable", value);
            Arc::make_mut(&mut stopped.volumes).insert(volume.name.clone(), Arc::new(volume));
            stopped.clone()
        };
        let (steps, commit) = run(&set("off"), &with("on"), None);
        assert_eq!((steps, first(&commit.unwrap())), (vec![], forgets.to_vec()));
        assert_eq!(run(&set("on"), &with("off"), None).0, [(ME, write(true))]);

        let stop = StopVolume::parse(&[("volname", "v")].into_iter().collect()).unwrap();
        assert_eq!(run(&stop, &exported, None).0, ends);
        assert_eq!(run(&stop, &pool_with("disable", "on"), None).0, []);
    }

    #[test]
    fn the_pool_is_switched_on_the_nodes_of_the_cluster() {
        let switch = |value| Ganesha::parse(&[("value", value)].into_iter().collect()).unwrap();
        let (off, on) = (pool_with("disable", "off"), pool_with("enable", "on"));
        let (steps, commit) = run(&switch("enable"), &off, None);
        let service = |on| [ME, OTHER].map(|node| (node, GaneshaStep::Service { on }));
        let [mine, others] = service(true);
        let setup = GaneshaStep::Cluster { on: true };
        assert_eq!(steps, [(ME, GaneshaStep::FindCluster), mine, others, (ME, setup)]);
        let [Edit::PutGlobal(global)] = &commit.unwrap().edits[..] else { panic!() };
        assert_eq!(global.options.value("nfs-ganesha"), Some("enable"));

        let (steps, refused) = run(&switch("enable"), &off, Some(GaneshaStep::FindCluster));
        assert_eq!((steps.len(), refused.unwrap_err().as_str()), (1, "no"));
        let refused = run(&switch("enable"), &on, None).1.unwrap_err();
        assert_eq!(refused, "nfs-ganesha is already enabled.");

        let (steps, commit) = run(&switch("disable"), &on, None);
        assert_eq!(steps[..2], service(false));
        assert_eq!(steps[2..4], [ME, OTHER].map(|node| (node, GaneshaStep::FindCluster)));
        assert_eq!(steps[4], (ME, GaneshaStep::Cluster { on: false }));
        let (steps, _) = run(&switch("disable"), &on, Some(GaneshaStep::FindCluster));
        assert_eq!(steps[4], (OTHER, GaneshaStep::Cluster { on: false }), "this node is not of it");
        let [Edit::PutVolume(volume), Edit::PutGlobal(_)] = &commit.unwrap().edits[..] else {
            panic!()
        };
        assert_eq!(volume.options.value("ganesha.enable"), Some("off"));
    }
}
