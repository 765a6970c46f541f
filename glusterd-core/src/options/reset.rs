//! `volume reset`: back to defaults.
//!
//! Pure. Facts: glusterd_op_stage_reset_volume, glusterd_op_reset_volume,
//! glusterd_options_reset, xlators/mgmt/glusterd/src/glusterd-op-sm.c:1500-1620, 2040-2400;
//! glusterd_enable_default_options, glusterd-utils.c:12980 (v10.3).

use super::apply::OptionChange;
use super::creation::refresh_op_versions;
use super::ganesha::{CACHE_INVALIDATION, EXPORTED};
use super::lookup::suggestion;
use super::of_data::is_needed_by_files;
use super::opt::Reset;
use super::own::PROMISED;
use super::set::{PoolOptions, Target, scope};
use super::user_translator;
use crate::model::{Kind, Refusal, SCHEDULE, SHARDING, Status, Transport, Volume};

/// Nobody who puts options back to their defaults means to end snapshots, or to give the volume's room to others.
const NO_TUNING: [&str; 2] = [SCHEDULE, PROMISED];
/// The option with which healing looks only at the names that bricks have noted.
pub const GRANULAR: &str = "cluster.granular-entry-heal";
/// The family of the addresses by which clients reach the bricks.
pub const FAMILY: &str = "transport.address-family";

const PROTECTED: &str =
    "All unprotected fields were reset. To reset the protected fields, use 'force'.";
/// The first words are stock's.
const NEEDED: &str = "reset volume successful. Options that the files depend on were kept: 'gluster volume info' shows them, and each can be reset by its name.";

/// A request of `volume reset`.
#[derive(Clone, Copy, Debug)]
pub struct ResetRequest<'a> {
    pub target: Target<'a>,
    /// As typed; `None` for all of them.
    pub key: Option<&'a str>,
    pub force: bool,
}

/// What changes, and what is said although it succeeded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResetChange {
    pub change: OptionChange,
    pub note: Option<&'static str>,
}

/// # Errors
/// Unknown and misplaced keys, and a protected key that stands alone; op_errno 30800.
pub fn reset(pool: &PoolOptions<'_>, request: &ResetRequest<'_>) -> Result<ResetChange, Refusal> {
    let key = request.key.map(|typed| stage(pool, request.target, typed)).transpose()?;
    match request.target {
        Target::Pool => Ok(ResetChange { change: reset_pool(pool, key), note: None }),
        Target::Volume(volume) => reset_volume(pool, volume, key, request.force),
    }
}

/// The full key.
fn stage<'k>(
    pool: &PoolOptions<'_>,
    target: Target<'_>,
    typed: &'k str,
) -> Result<&'k str, Refusal> {
    // With stock's daemon only a reset of all options takes a site's translator out again.
    let is_set = matches!(target, Target::Volume(volume) if volume.options.contains(typed));
    if is_set && typed.starts_with(user_translator::PREFIX) {
        return Ok(typed);
    }
    let opt = pool.map.resolve(typed).map_err(|hint| {
        Refusal::staged(format!("Option {typed} does not exist{}", suggestion(hint)))
    })?;
    if opt.reset == Reset::Never {
        return Err(Refusal::staged(format!(
            "'gluster volume reset <VOLNAME> {}' is deprecated. Use 'gluster volume quota \
             <VOLNAME> disable' instead.",
            opt.key
        )));
    }
    scope(target, opt).map_err(Refusal::staged)?;
    Ok(opt.key)
}

fn reset_pool(pool: &PoolOptions<'_>, key: Option<&str>) -> OptionChange {
    let mut global = pool.global.clone();
    match key {
        Some(key) => drop(global.options.remove(key)),
        None => global.options = Default::default(),
    }
    global.version += 1;
    OptionChange { volumes: vec![], global: Some(global) }
}

fn reset_volume(
    pool: &PoolOptions<'_>,
    volume: &Volume,
    key: Option<&str>,
    force: bool,
) -> Result<ResetChange, Refusal> {
    let mut after = volume.clone();
    let keys: Vec<String> = match key {
        Some(key) if !volume.options.contains(key) => return Ok(ResetChange::default()),
        Some(key) => vec![key.to_owned()],
        None => {
            let all = volume.options.iter().map(|(key, _)| key);
            all.filter(|key| !NO_TUNING.contains(key) && !is_only_family(volume, key))
                .map(str::to_owned)
                .collect()
        }
    };
    let (needed, keys): (Vec<_>, Vec<_>) =
        keys.into_iter().partition(|it| key.is_none() && is_needed_by_files(volume, it));
    let (mut kept, mut removed) = (false, false);
    for key in &keys {
        match pool.map.find(key).map_or(Reset::Free, |opt| opt.reset) {
            Reset::Never => kept |= !force,
            Reset::Forced if !force => kept = true,
            Reset::Free if !force && may_hide_shards(volume, key) => kept = true,
            Reset::Free | Reset::Forced => {
                removed = true;
                after.options.remove(key);
                if key == EXPORTED && keys.len() == 1 {
                    after.options.set(CACHE_INVALIDATION, "off");
                }
                if key == "features.bitrot" {
                    after.options.remove("features.scrub");
                }
            }
        }
    }
    if kept && !removed {
        let shown = key.unwrap_or("all");
        return Err(Refusal::staged(format!("'{shown}' is protected. To reset use 'force'.")));
    }
    set_defaults(&mut after, pool.global.op_version, key);
    // `create` leaves it out on former bricks of which one is behind.
    if !volume.options.contains(GRANULAR) {
        after.options.remove(GRANULAR);
    }
    refresh_op_versions(&mut after, pool.map);
    after.version += 1;
    let note = kept.then_some(PROTECTED).or((!needed.is_empty()).then_some(NEEDED));
    Ok(ResetChange { change: OptionChange { volumes: vec![after], global: None }, note })
}

/// A volume on IPv6 may have no other addresses. Stock puts `inet` back, and all of its mounts fail.
fn is_only_family(volume: &Volume, key: &str) -> bool {
    key == FAMILY && volume.options.value(FAMILY) == Some("inet6")
}

/// Without the option clients see the first shard of each file alone. Stock resets it without a word.
fn may_hide_shards(volume: &Volume, key: &str) -> bool {
    key == SHARDING && volume.options.is_on(key) && !volume.is_new()
}

/// What a reset of `key`, or of all, puts back. Two of them come back after any reset, as stock
/// has it.
fn set_defaults(volume: &mut Volume, op_version: u32, key: Option<&str>) {
    let asked = |name: &str| key.is_none_or(|key| key == name);
    let quota = volume.options.is_on("features.quota");
    let tcp = volume.transport == Transport::Tcp && !is_only_family(volume, FAMILY);
    let young = volume.status == Status::Created && volume.layout.kind == Kind::Replicate;
    let rows = [
        (30_800, asked("nfs.disable"), "nfs.disable", "on"),
        (30_700, quota && asked("features.quota-deem-statfs"), "features.quota-deem-statfs", "on"),
        (30_900, tcp && asked(FAMILY), FAMILY, "inet"),
        (70_000, true, "storage.fips-mode-rchecksum", "on"),
        (90_000, young, GRANULAR, "on"),
    ];
    for (from, wanted, key, value) in rows {
        if wanted && op_version >= from {
            volume.options.set(key, value);
        }
    }
}
