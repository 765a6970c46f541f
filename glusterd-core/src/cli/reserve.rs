//! Whether `storage.reserve` may be switched off.
//!
//! A brick stops looking at its disk then, and keeps what it has found last. One that was full takes no files until it is restarted, however
//! much room is made. Facts: xlators/storage/posix/src/posix-common.c:429 (v10.3); seen on 10.3.

use super::common::holders;
use crate::host::FsDetail;
use crate::model::{Refusal, Volume};
use crate::ops::{GetStatus, PlanContext};
use crate::options::OptionChange;
use crate::options::number::{PercentOrSize, percent_or_size};

/// Below this a number without a unit is a percentage.
const BYTES_MIN: f64 = 100.0;

/// A percentage, or bytes from [`BYTES_MIN`] on.
fn reserve(volume: &Volume) -> f64 {
    match volume.options.value("storage.reserve").and_then(percent_or_size) {
        Some(PercentOrSize::Percent(number) | PercentOrSize::Size(number)) => number,
        None => 1.0,
    }
}

fn is_used_up(reserve: f64, disk: &FsDetail) -> bool {
    let bytes = if reserve < BYTES_MIN { disk.total as f64 * reserve / 100.0 } else { reserve };
    disk.free as f64 <= bytes
}

/// # Errors
/// The change takes the reserve from a started volume, and one of its bricks has no more room than that.
pub async fn refuse_lasting_fullness(
    cx: &PlanContext<'_>,
    change: &OptionChange,
) -> Result<(), Refusal> {
    for (before, after) in change.before_and_after(&cx.view.volumes) {
        if !after.is_started() || reserve(after) > 0.0 || reserve(before) == 0.0 {
            continue;
        }
        let asked = GetStatus { volume: after.name.to_string(), detail: true };
        let found = cx.ask_all(holders(cx.view, before), asked).await;
        let bricks = found.iter().filter_map(|(_, it)| it.as_ref().ok()).flat_map(|it| &it.bricks);
        if bricks.filter_map(|it| it.detail.as_ref()).any(|disk| is_used_up(reserve(before), disk))
        {
            return Err(Refusal::staged(format!(
                "A brick of {0} has used up its reserve. With a reserve of 0 it would take no files until it is restarted, also after \
                 room is made. 'gluster volume set {0} storage.reserve 1KB' opens it",
                after.name
            )));
        }
    }
    Ok(())
}
