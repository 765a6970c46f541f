//! `volume set`: what changes once nothing was refused.
//!
//! Pure. All pairs are laid over the stored options at once; versions are counted up here.
//!
//! Facts: glusterd_op_set_volume, glusterd_op_set_all_volume_options,
//! xlators/mgmt/glusterd/src/glusterd-op-sm.c:2400-3100 (v10.3).

use super::creation::refresh_op_versions;
use super::ganesha::{CACHE_INVALIDATION, EXPORTED, SWITCH, set_export, wants_export};
use super::map::OptionMap;
use super::number;
use super::opt::{Opt, Scope};
use super::set::{Graphs, PoolOptions, Set, Target};
use super::sweep::{fit_one_change, raise};
use crate::model::{Global, Refusal, SweepChange, Transport, Volume, VolumeName, boolean};
use std::collections::BTreeMap;
use std::sync::Arc;

const COMMIT_FAILED: &str =
    "Commit failed on localhost. Please check the log file for more details.";

/// Outcome of a change: records to replace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OptionChange {
    /// With their versions counted up.
    pub volumes: Vec<Volume>,
    pub global: Option<Global>,
}

impl OptionChange {
    /// Each volume that changes: as it is among `present`, and as it will be.
    pub fn before_and_after<'a>(
        &'a self,
        present: &'a BTreeMap<VolumeName, Arc<Volume>>,
    ) -> impl Iterator<Item = (&'a Volume, &'a Volume)> {
        self.volumes.iter().filter_map(|after| Some((&**present.get(&after.name)?, after)))
    }
}

/// What a staged request makes true.
///
/// # Errors
/// What stock finds only now: odd values of four odd keys, graphs that cannot be built.
pub fn apply_set(
    pool: &PoolOptions<'_>,
    set: &Set<'_>,
    graphs: &dyn Graphs,
) -> Result<OptionChange, Refusal> {
    match set.target {
        Target::Volume(volume) => apply_to_volume(pool, set, volume, graphs),
        Target::Pool => apply_to_pool(pool, set),
    }
}

fn apply_to_volume(
    pool: &PoolOptions<'_>,
    set: &Set<'_>,
    volume: &Volume,
    graphs: &dyn Graphs,
) -> Result<OptionChange, Refusal> {
    let mut volumes = vec![volume.clone()];
    // Bitrot's options do not raise the pool's when they are set; the next `volume set` does.
    let mut op_version = pool.global.op_version.max(volume.op_version);
    for (typed, value) in set.pairs {
        let opt = find_any(pool.map, typed);
        let key = opt.map_or(typed.as_str(), |opt| opt.key);
        let target = &mut volumes[0];
        match key {
            "config.memory-accounting" | "config.gfproxyd" if boolean(value).is_none() => {
                return Err(Refusal::staged(COMMIT_FAILED));
            }
            "config.transport" => target.transport = transport(value, target.transport),
            EXPORTED => set_export(pool.global, target, value)?,
            _ => {}
        }
        let is_for_all = opt.is_some_and(|opt| opt.scope == Scope::EveryVolume);
        if is_for_all && volumes.len() == 1 {
            let others = pool.volumes.values().filter(|other| other.name != volume.name);
            volumes.extend(others.map(|other| Volume::clone(other)));
        }
        let reached = if is_for_all { volumes.len() } else { 1 };
        for volume in &mut volumes[..reached] {
            volume.options.set(key, value.as_str());
        }
        op_version = op_version.max(opt.map_or(0, |opt| opt.op_version));
    }
    volumes.retain(|after| after.name == volume.name || moved(pool, after));
    for volume in &mut volumes {
        refresh_op_versions(volume, pool.map);
        volume.version += 1;
        if !graphs.can_build(volume) {
            return Err(Refusal::staged(COMMIT_FAILED));
        }
    }
    let named = volumes.iter().find(|after| after.name == volume.name);
    named.map_or(Ok(()), |after| graphs.will_start(volume, after)).map_err(Refusal::staged)?;
    let raised = op_version > pool.global.op_version;
    let mut global = raised.then(|| Global { op_version, ..pool.global.clone() });
    if !fit_one_change(&volumes) {
        volumes.truncate(1);
        let global = global.get_or_insert_with(|| pool.global.clone());
        global.sweep(SweepChange::Set(everywhere(pool.map, set)));
    }
    Ok(OptionChange { volumes, global })
}

/// The pairs that every volume takes.
fn everywhere(map: &OptionMap, set: &Set<'_>) -> Vec<(String, String)> {
    let pair = |(typed, value): &(String, String)| {
        let opt = find_any(map, typed).filter(|opt| opt.scope == Scope::EveryVolume)?;
        Some((opt.key.to_owned(), value.clone()))
    };
    set.pairs.iter().filter_map(pair).collect()
}

/// A volume that stays as it is needs no record: one change has room for a hundred.
fn moved(pool: &PoolOptions<'_>, after: &Volume) -> bool {
    pool.volumes.get(&after.name).is_none_or(|before| before.options != after.options)
}

fn find_any(map: &OptionMap, typed: &str) -> Option<&'static Opt> {
    map.find(typed).or_else(|| map.resolve(typed).ok())
}

fn transport(value: &str, now: Transport) -> Transport {
    Transport::parse(&value.to_ascii_lowercase()).unwrap_or(now)
}

/// Only the first pair counts; the others have been judged.
fn apply_to_pool(pool: &PoolOptions<'_>, set: &Set<'_>) -> Result<OptionChange, Refusal> {
    let (typed, value) = set.pairs.first().ok_or_else(|| Refusal::staged(COMMIT_FAILED))?;
    let opt = find_any(pool.map, typed).ok_or_else(|| Refusal::staged(COMMIT_FAILED))?;
    let mut global = pool.global.clone();
    if opt.key == "cluster.op-version" {
        global.op_version = number::unsigned32(value).unwrap_or(global.op_version);
        let volumes = pool.volumes.values().map(|v| raised(v, global.op_version));
        let mut volumes: Vec<Volume> = volumes.filter(|after| moved(pool, after)).collect();
        if !fit_one_change(&volumes) {
            volumes.clear();
            global.sweep(SweepChange::OpVersion(global.op_version));
        }
        return Ok(OptionChange { volumes, global: Some(global) });
    }
    global.options.set(opt.key, value.as_str());
    global.version += 1;
    Ok(OptionChange { volumes: vec![], global: Some(global) })
}

/// A volume as it is after the pool's op-version was raised.
fn raised(volume: &Volume, op_version: u32) -> Volume {
    let mut volume = volume.clone();
    raise(&mut volume, op_version);
    volume.version += 1;
    volume
}

/// A change has room for a hundred records, of which some are of no volume.
const EXPORTS_MAX: usize = 90;

/// The pool with NFS-Ganesha, or without it and its exports.
///
/// # Errors
/// It is so already; or the exports are too many for one change, which would be refused only after the servers were stopped.
pub fn switch_ganesha(pool: &PoolOptions<'_>, on: bool) -> Result<OptionChange, Refusal> {
    let value = if on { "enable" } else { "disable" };
    if pool.global.options.value(SWITCH).unwrap_or("disable") == value {
        return Err(Refusal::staged(format!("nfs-ganesha is already {value}d.")));
    }
    let mut global = pool.global.clone();
    global.options.set(SWITCH, value);
    global.version += 1;
    let exported = pool.volumes.values().filter(|volume| !on && wants_export(volume));
    if exported.clone().count() > EXPORTS_MAX {
        return Err(Refusal::staged(format!(
            "More than {EXPORTS_MAX} volumes are exported. Take the others out first: 'gluster volume set VOLUME ganesha.enable off'."
        )));
    }
    let closed = exported.map(|volume| {
        let mut volume = Volume::clone(volume);
        volume.options.set(EXPORTED, "off");
        volume.options.set(CACHE_INVALIDATION, "off");
        refresh_op_versions(&mut volume, pool.map);
        volume.version += 1;
        volume
    });
    Ok(OptionChange { volumes: closed.collect(), global: Some(global) })
}
