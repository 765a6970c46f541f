//! `volume set`: what is refused.
//!
//! Pure. Pairs are judged one after the other, each against the stored options alone, as stock
//! does. The graphs and the node come in as `Graphs` and `NodeFacts`. What changes is in `apply`.
//!
//! Facts: glusterd_op_stage_set_volume, glusterd_op_set_volume,
//! glusterd_op_set_all_volume_options, xlators/mgmt/glusterd/src/glusterd-op-sm.c:960-1500,
//! 2520-3100 (v10.3).

use super::facts::NodeFacts;
use super::ganesha::{EXPORTED, ganesha_is_on, wants_export};
use super::lookup::suggestion;
use super::map::OptionMap;
use super::number;
use super::opt::{Opt, Scope};
use super::other_commands::{bitrot_key, quota_key};
use super::own::is_own_key;
use super::pair_text::check_pair_text;
use super::pool_keys::POOL_KEYS;
use super::rule::{RuleContext, check_rule, client_op_version, clients_understand, ruled, unless};
use super::user_translator::user_translator;
use super::value::check_value;
use crate::model::{
    Global, OP_VERSION_10, OPTIMIZE_IN_REBALANCE, RESTART_BY_HAND, Refusal, SCHEDULE,
    SHARED_STORAGE, SnapshotSchedule, Status, Transport, Volume, VolumeName, boolean,
};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The pool's configuration as far as options depend on it.
#[derive(Clone, Copy, Debug)]
pub struct PoolOptions<'a> {
    /// Of the release on this node.
    pub map: &'a OptionMap,
    pub volumes: &'a BTreeMap<VolumeName, Arc<Volume>>,
    pub global: &'a Global,
    /// Members with a live session, this one included.
    pub nodes_up: usize,
}

/// Which options.
#[derive(Clone, Copy, Debug)]
pub enum Target<'a> {
    Volume(&'a Volume),
    Pool,
}

/// The translator graphs an option ends up in.
pub trait Graphs {
    /// Builds every graph of `stored` with one option laid over it and judges all nodes.
    ///
    /// # Errors
    /// The text for the user, empty where stock has none.
    fn try_option(&self, stored: &Volume, key: &str, value: &str) -> Result<(), String>;

    /// Whether every volfile of the volume can be made.
    fn can_build(&self, volume: &Volume) -> bool;

    /// Whether bricks, mounts and the self-heal daemon would start with all options of `after`, where
    /// they did with those of `before`.
    ///
    /// # Errors
    /// The text of the translator that would refuse.
    fn will_start(&self, before: &Volume, after: &Volume) -> Result<(), String>;
}

/// A request of `volume set`.
#[derive(Clone, Copy, Debug)]
pub struct Set<'a> {
    pub target: Target<'a>,
    /// Keys as typed, in order.
    pub pairs: &'a [(String, String)],
    /// Sent by `volume heal V granular-entry-heal`, for which the key is free.
    pub special: bool,
}

const OP_VERSION: &str = "cluster.op-version";
const NO_TEXT: &str = "Error, Validation Failed";

/// What has to be asked of the nodes before `stage_set`, if anything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Needs {
    pub directories: Vec<String>,
    pub trash_dir: Option<String>,
    pub client_op_version: Option<u32>,
    /// Names of the site's own translators that running bricks are to load.
    pub translators: Vec<String>,
    /// Something else of `NodeFacts`.
    pub other: bool,
}

impl Set<'_> {
    pub fn needs(&self, pool: &PoolOptions<'_>) -> Option<Needs> {
        use super::opt::Rule;
        let mut needs = Needs::default();
        let mut clients = self.volume().map_or(0, |volume| volume.client_op_version);
        let known = clients;
        for (key, value) in self.pairs {
            match ruled(pool.map, key).map(|(_, rule)| rule) {
                Some(Rule::Directory) => needs.directories.push(value.clone()),
                Some(Rule::CacheSize | Rule::RebalanceThrottle) => needs.other = true,
                Some(rule) => clients = clients.max(client_op_version(rule, value).unwrap_or(0)),
                None => {}
            }
            if self.volume().is_some_and(Volume::is_started) {
                needs.translators.extend(user_translator(key).map(str::to_owned));
            }
            let Ok(opt) = pool.map.resolve(key) else { continue };
            // Every node has to understand what the pool's op-version rises to.
            needs.other |= opt.key == OP_VERSION || opt.op_version > pool.global.op_version;
            needs.other |= opt.key == "config.transport" && is_rdma(value);
            match opt.key {
                "features.trash-dir" => needs.trash_dir = Some(value.clone()),
                "cluster.enable-shared-storage" => needs.other = true,
                _ if opt.client => clients = clients.max(opt.op_version),
                _ => {}
            }
        }
        let newer = self.volume().is_some() && clients > known;
        needs.client_op_version = newer.then_some(clients);
        (needs != Needs::default()).then_some(needs)
    }

    fn volume(&self) -> Option<&Volume> {
        match self.target {
            Target::Volume(volume) => Some(volume),
            Target::Pool => None,
        }
    }
}

/// Judges every pair as one node does.
///
/// # Errors
/// The first refusal; op_errno 30800.
pub fn stage_set(
    pool: &PoolOptions<'_>,
    set: &Set<'_>,
    facts: &NodeFacts,
    graphs: &dyn Graphs,
) -> Result<(), Refusal> {
    if set.pairs.is_empty() {
        return Err(Refusal::staged("Options not specified"));
    }
    let mut clients = set.volume().map_or(0, |volume| volume.client_op_version);
    for (at, (key, value)) in set.pairs.iter().enumerate() {
        let staged = stage_pair(pool, set, facts, graphs, (at, key, value)).map_err(refused)?;
        match staged {
            Staged::Pair(Some(opt)) if opt.client => clients = clients.max(opt.op_version),
            Staged::Pair(_) => {}
            Staged::ClusterVersion => return Ok(()),
        }
    }
    match set.target {
        Target::Volume(_) => clients_understand(facts, clients).map_err(refused),
        Target::Pool => Ok(()),
    }
}

fn is_rdma(transport: &str) -> bool {
    transport.eq_ignore_ascii_case("rdma")
}

fn refused(text: String) -> Refusal {
    Refusal::staged(if text.is_empty() { NO_TEXT.to_owned() } else { text })
}

enum Staged {
    /// Without a row for a `user.` key.
    Pair(Option<&'static Opt>),
    ClusterVersion,
}

fn stage_pair(
    pool: &PoolOptions<'_>,
    set: &Set<'_>,
    facts: &NodeFacts,
    graphs: &dyn Graphs,
    (at, key, value): (usize, &str, &str),
) -> Result<Staged, String> {
    check_pair_text(key, value)?;
    of_another_command(set, pool, key, value)?;
    if key.starts_with("user.") {
        if key == SCHEDULE {
            SnapshotSchedule::parse(value)?;
        }
        if [OPTIMIZE_IN_REBALANCE, RESTART_BY_HAND].contains(&key) && boolean(value).is_none() {
            return Err(format!("{key} takes on or off"));
        }
        // Stock's daemon takes it, and running bricks crash at one of the next changes.
        let is_missing = |name: &&str| facts.missing_translators.iter().any(|it| it == name);
        if let Some(name) = user_translator(key).filter(is_missing) {
            return Err(format!(
                "Bricks could not load the translator: xlator/user/{name}.so is missing among GlusterFS's libraries"
            ));
        }
        return Ok(Staged::Pair(None));
    }
    let context = RuleContext { map: pool.map, volume: set.volume(), global: pool.global, facts };
    check_rule(&context, key, value)?;
    let opt = pool
        .map
        .resolve(key)
        .map_err(|hint| format!("option : {key} does not exist{}", suggestion(hint)))?;
    let key = opt.key;
    if let Target::Volume(volume) = set.target {
        in_this_state(set, volume, key)?;
    }
    if key == OP_VERSION {
        return cluster_version(pool, set, facts, (at, value)).map(|()| Staged::ClusterVersion);
    }
    scope(set.target, opt)?;
    if opt.op_version > pool.global.op_version {
        understood(facts, opt.op_version)?;
    }
    if matches!(key, "cluster.server-quorum-type" | "cluster.server-quorum-ratio")
        && let Some(declared) = &opt.declared
    {
        check_value(&declared.value, opt.option, value, &|_| false)?;
    }
    match (key, set.target) {
        ("cluster.enable-shared-storage", _) => shared_storage(pool, facts, value)?,
        ("cluster.localtime-logging", _) => enable_or_disable(value)?,
        ("config.transport", _) if is_rdma(value) => facts.check_rdma()?,
        ("cluster.daemon-log-level", _) => daemon_log_level(value)?,
        ("features.trash-dir", Target::Volume(volume)) => trash_dir(volume, facts, value)?,
        _ => {}
    }
    match (opt.scope, set.target) {
        (Scope::EveryVolume, Target::Volume(_)) => {
            pool.volumes.values().try_for_each(|v| graphs.try_option(v, key, value))?;
        }
        (_, Target::Volume(volume)) => graphs.try_option(volume, key, value)?,
        (_, Target::Pool) => {}
    }
    Ok(Staged::Pair(Some(opt)))
}

/// Keys that look like options and are commands of their own, and the odd three before them.
fn of_another_command(
    set: &Set<'_>,
    pool: &PoolOptions<'_>,
    key: &str,
    value: &str,
) -> Result<(), String> {
    match key {
        "config.memory-accounting" => Ok(()),
        "config.transport" if Transport::parse(&value.to_ascii_lowercase()).is_some() => Ok(()),
        "config.transport" => Err(format!("transport-type {value} does not exist")),
        EXPORTED if value == "off" => match set.volume().is_some_and(wants_export) {
            true => ganesha_is_on(pool.global),
            false => Err("ganesha.enable is already 'off'.".into()),
        },
        EXPORTED => Ok(()),
        _ => bitrot_key(key).and_then(|()| quota_key(key, value)),
    }
}

fn in_this_state(set: &Set<'_>, volume: &Volume, key: &str) -> Result<(), String> {
    if key == "storage.linux-aio" && volume.is_started() {
        return Err("Changing 'storage.linux-aio' is not supported when the volume is in started \
                    state. Please stop the volume first."
            .into());
    }
    if key == "cluster.granular-entry-heal" && volume.status != Status::Created && !set.special {
        return Err(format!(
            " 'gluster volume set <VOLNAME> {key} {{enable, disable}}' is not supported. Use \
             'gluster volume heal <VOLNAME> granular-entry-heal {{enable, disable}}' instead."
        ));
    }
    Ok(())
}

/// A node that does not understand an op-version keeps the pool from rising to it.
fn understood(facts: &NodeFacts, wanted: u32) -> Result<(), String> {
    let most = facts.op_version_max.max(OP_VERSION_10);
    unless((1..=most).contains(&wanted), || {
        format!(
            "Required op_version ({wanted}) is not supported. Max supported op version is {most}"
        )
    })
}

fn cluster_version(
    pool: &PoolOptions<'_>,
    set: &Set<'_>,
    facts: &NodeFacts,
    (at, value): (usize, &str),
) -> Result<(), String> {
    let key = OP_VERSION;
    let now = pool.global.op_version;
    if set.volume().is_some() {
        return Err(format!("Option \"{key}\" is not valid for a single volume"));
    }
    if at != 0 {
        return Err(format!("Option \"{key}\" cannot be set along with other options"));
    }
    match number::unsigned32(value) {
        None => Err(format!("invalid number format \"{value}\" in option \"{key}\"")),
        Some(wanted) if wanted != 0 && wanted <= now => Err(format!(
            "Required op-version ({wanted}) should not be equal or lower than current cluster \
             op-version ({now})."
        )),
        Some(wanted) => understood(facts, wanted),
    }
}

/// Whether the option belongs to what it is set, or reset, on.
pub fn scope(target: Target<'_>, opt: &Opt) -> Result<(), String> {
    let of_pool = is_own_key(opt.key) || POOL_KEYS.iter().any(|(key, _)| *key == opt.key);
    match target {
        _ if opt.key == "cluster.max-op-version" => Err("Not a valid option to set".into()),
        Target::Pool if !of_pool => Err("Not a valid option for all volumes".into()),
        Target::Volume(_) if of_pool => Err("Not a valid option for single volume".into()),
        _ => Ok(()),
    }
}

fn enable_or_disable(value: &str) -> Result<(), String> {
    unless(matches!(value, "enable" | "disable"), || {
        format!("Invalid option({value}). Valid options are 'enable' and 'disable'")
    })
}

fn shared_storage(pool: &PoolOptions<'_>, facts: &NodeFacts, value: &str) -> Result<(), String> {
    enable_or_disable(value)?;
    if let Some(script) = &facts.shared_storage_hook_missing {
        return Err(format!(
            "The hook-script ({script}) required for this operation is not present. Please \
             install the hook-script and retry"
        ));
    }
    let there = pool.volumes.contains_key(SHARED_STORAGE);
    let enabled = pool.global.options.value("cluster.enable-shared-storage");
    match value {
        "disable" if matches!(enabled, None | Some("disable")) => {
            Err("Shared storage volume does not exist. Please enable shared storage for creating \
             shared storage volume."
                .into())
        }
        "disable" => Ok(()),
        _ if there => Err(format!("Shared storage volume({SHARED_STORAGE}) already exists.")),
        _ if pool.nodes_up <= 1 => {
            Err("More than one node should be up/present in the cluster to enable this option"
                .into())
        }
        _ => Ok(()),
    }
}

fn daemon_log_level(value: &str) -> Result<(), String> {
    match value {
        "INFO" | "WARNING" | "ERROR" | "DEBUG" | "TRACE" => Ok(()),
        _ => Err(format!(
            "Invalid option({value}). Valid options are 'INFO' or 'WARNING' or 'ERROR' or 'DEBUG' \
             or  'TRACE'"
        )),
    }
}

fn trash_dir(volume: &Volume, facts: &NodeFacts, value: &str) -> Result<(), String> {
    if !volume.options.is_on("features.trash") {
        return Err(format!(
            "Trash translator is not enabled. Use volume set {} trash on",
            volume.name
        ));
    }
    if value.contains('/') {
        return Err("Path is not allowed as option".into());
    }
    if facts.trash_dir_exists {
        return Err(format!("Path {value} exists"));
    }
    if volume.is_started() && facts.brick_down {
        return Err("One or more bricks are down".into());
    }
    Ok(())
}
