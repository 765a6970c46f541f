//! A volume's graphs on trial: built with one option laid over the stored ones, then judged.
//!
//! Pure. Stock tries every brick, the untrusted client and the self-heal daemon, in this order.
//! Facts: glusterd_validate_reconfopts, xlators/mgmt/glusterd/src/glusterd-volgen.c:6300-6600
//! (v10.3).

use crate::model::{Kind, Volume, daemon_port};
use crate::ops::PlanContext;
use crate::options::{Graphs, OptionMap, TABLE, check_conversion, check_nodes, start_faults};
use crate::volgen::{Facts, Spec, VolgenError, Wire, graph, specs, trial};

pub struct VolumeGraphs<'a> {
    facts: Facts<'a>,
}

/// What volgen needs to know of this node.
pub fn facts<'a>(cx: &PlanContext<'a>) -> Facts<'a> {
    Facts {
        me: cx.view.me,
        release: cx.view.release,
        op_version: cx.view.op_version(),
        bind_address: cx.node.bind_address.as_deref(),
        workdir: &cx.node.workdir,
        daemon_port: daemon_port(),
    }
}

impl<'a> VolumeGraphs<'a> {
    pub fn new(cx: &PlanContext<'a>) -> VolumeGraphs<'a> {
        VolumeGraphs { facts: facts(cx) }
    }

    fn map(&self) -> &'static OptionMap {
        OptionMap::of(self.facts.release)
    }

    /// Judges what clients and the self-heal daemon are given once a volume has further bricks: options that meant nothing
    /// to one set, or to a volume of another kind, are read then.
    ///
    /// # Errors
    /// Why the volfile cannot be built, or the text of the translator that would refuse to start.
    pub fn try_bricks(&self, before: &Volume, after: &Volume) -> Result<(), String> {
        let Err(why) = self.try_clients(after) else { return Ok(()) };
        if after.layout.kind != before.layout.kind {
            return Err(why);
        }
        // What is wrong already keeps no disk from being added.
        if self.try_clients(before).is_err() {
            return Ok(());
        }
        let is_cause = |key: &&str| {
            let mut without = after.clone();
            without.options.remove(key);
            self.try_clients(&without).is_ok()
        };
        let causes = Vec::from_iter(after.options.iter().map(|(key, _)| key).filter(is_cause));
        let advice = match causes.is_empty() {
            true => String::new(),
            false => format!(". Reset one of: {}", causes.join(", ")),
        };
        Err(format!("The volume could not be mounted with these bricks: {why}{advice}"))
    }

    fn try_clients(&self, volume: &Volume) -> Result<(), String> {
        clients(volume).try_for_each(|spec| {
            let graph = graph(volume, spec, &self.facts).map_err(shown)?;
            check_nodes(self.map(), graph.nodes())?;
            start_faults(graph.nodes()).into_iter().next().map_or(Ok(()), Err)
        })
    }

    /// Why processes of the volume would not start if each of its options were written to their graphs.
    fn start_faults(&self, volume: &Volume) -> Vec<String> {
        let options = Vec::from_iter(volume.options.iter().rev());
        let of_graph = |spec| match trial(volume, &options, spec, &self.facts) {
            Ok(graph) => {
                let invalid = check_nodes(self.map(), graph.nodes()).err();
                invalid.into_iter().chain(start_faults(graph.nodes())).collect()
            }
            Err(error) => vec![shown(error)],
        };
        // Options reach every brick alike.
        let graphs = std::iter::once(Spec::Brick(0)).chain(clients(volume));
        graphs.flat_map(of_graph).chain(faults_of_signer(volume)).collect()
    }

    fn try_one(&self, volume: &Volume, more: &[(&str, &str)], spec: Spec) -> Result<(), String> {
        let graph = trial(volume, more, spec, &self.facts).map_err(shown)?;
        check_nodes(self.map(), graph.nodes())
    }
}

/// The signer has one graph for all volumes, and signs no file of any of them if it does not start.
fn faults_of_signer(volume: &Volume) -> impl Iterator<Item = String> {
    TABLE.iter().filter(|opt| opt.xlator == "features/bit-rot").filter_map(|opt| {
        let value = volume.options.value(opt.key)?;
        let expected = check_conversion(opt.xlator, opt.option, value).err()?;
        Some(format!("option {} {value}: expected {expected}", opt.option))
    })
}

/// The untrusted client, and the self-heal daemon where there is one.
fn clients(volume: &Volume) -> impl Iterator<Item = Spec> {
    let wire = Wire::first_of(volume.transport);
    let healed = volume.layout.kind != Kind::Distribute;
    [Spec::Client { trusted: false, wire }].into_iter().chain(healed.then_some(Spec::Shd))
}

impl Graphs for VolumeGraphs<'_> {
    fn try_option(&self, stored: &Volume, key: &str, value: &str) -> Result<(), String> {
        let bricks = (0..stored.bricks.len()).map(Spec::Brick);
        bricks
            .chain(clients(stored))
            .try_for_each(|spec| self.try_one(stored, &[(key, value)], spec))
    }

    fn can_build(&self, volume: &Volume) -> bool {
        specs(volume).into_iter().all(|spec| graph(volume, spec, &self.facts).is_ok())
    }

    fn will_start(&self, before: &Volume, after: &Volume) -> Result<(), String> {
        let faults = self.start_faults(after);
        // What is wrong already must not keep anybody from mending it step by step, nor hide what else is wrong.
        let known = if faults.is_empty() { Vec::new() } else { self.start_faults(before) };
        faults.into_iter().find(|fault| !known.contains(fault)).map_or(Ok(()), Err)
    }
}

fn shown(error: VolgenError) -> String {
    if error.shown { error.reason } else { String::new() }
}
