//! `snapshot` in all its forms, a file for each kind of work.
//!
//! A snapshot is made by one change, once all its bricks have one; what a command that fails or dies has made
//! until then is on record as nobody's, and removed. See docs/decisions/0110.

mod change;
mod clone;
mod config;
mod create;
mod lists;
mod restore;
mod status;
mod taking;

pub use config::{AUTO_DELETE, SNAPSHOT_SETTINGS, SnapshotLimits};
pub use create::auto_deleted;
pub use lists::taken_at;

use super::common::CommandArgs;
use crate::model::{Refusal, Volume, VolumeSnapshot, errno};
use crate::ops::Operation;
use crate::rpc::Dict;
use crate::store::View;
use change::{ChangeSnapshot, SnapshotChange};
use std::sync::Arc;

/// `GF_SNAP_OPTION_TYPE_*`.
pub mod form {
    pub const CREATE: u32 = 1;
    pub const DELETE: u32 = 2;
    pub const RESTORE: u32 = 3;
    pub const ACTIVATE: u32 = 4;
    pub const DEACTIVATE: u32 = 5;
    pub const LIST: u32 = 6;
    pub const STATUS: u32 = 7;
    pub const CONFIG: u32 = 8;
    pub const CLONE: u32 = 9;
    pub const INFO: u32 = 10;
}

/// "Invalid argument" in replies.
const EINVAL: i32 = 22;

/// SNAP.
pub fn parse(dict: &Dict) -> Result<Box<dyn Operation>, Refusal> {
    let args = CommandArgs(dict);
    let form: Result<u32, Refusal> = args.number("type", "Command type not found");
    let name = || args.text("snapname", "Failed to get snapname");
    let has_name = dict.contains("snapname");
    let volume = dict.str("volname").map(str::to_owned);
    let change = |change| -> Result<Box<dyn Operation>, Refusal> {
        Ok(Box::new(ChangeSnapshot { name: name()?, change }))
    };
    Ok(match form.map_err(|refusal| refusal.with_errno(errno::INTERNAL))? {
        form::CREATE => Box::new(create::CreateSnapshot::parse(dict)?),
        form::DELETE if has_name => change(SnapshotChange::Delete)?,
        form::RESTORE => Box::new(restore::RestoreSnapshot { name: name()? }),
        form::ACTIVATE => change(SnapshotChange::Activate { force: args.force() })?,
        form::DEACTIVATE => change(SnapshotChange::Deactivate)?,
        form::DELETE | form::LIST => Box::new(lists::ListSnapshots { volume }),
        form::STATUS => Box::new(status::SnapshotStatus { name: name().ok(), volume }),
        form::CONFIG => Box::new(config::SnapshotConfig { request: dict.clone() }),
        form::CLONE => Box::new(clone::CloneSnapshot::parse(dict)?),
        form::INFO => Box::new(lists::SnapshotInfo { name: name().ok(), volume }),
        _ => return Err(Refusal::staged("Operation failed")),
    })
}

/// `end`: what stands behind the text of some commands.
fn find<'v>(view: &'v View, name: &str, end: &str) -> Result<&'v Arc<VolumeSnapshot>, Refusal> {
    let text = || format!("Snapshot ({name}) does not exist{end}");
    let missing = || Refusal::staged(text()).with_errno(errno::NO_SNAPSHOT);
    view.snapshots.get(name).ok_or_else(missing)
}

/// The volume, if one is named. `end` as of [`find`]; `errno` differs among commands too.
fn named_volume<'v>(
    view: &'v View,
    name: Option<&str>,
    (end, errno): (&str, i32),
) -> Result<Option<&'v Volume>, Refusal> {
    let Some(name) = name else { return Ok(None) };
    let text = || format!("Volume ({name}) does not exist{end}");
    let missing = || Refusal::staged(text()).with_errno(errno);
    Ok(Some(&**view.volume(name).ok_or_else(missing)?))
}
