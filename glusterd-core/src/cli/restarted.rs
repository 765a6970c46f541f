//! Mounts outlive a stop of their volume, and come back to its bricks some seconds after its start. Until then no brick lists them.

use super::common::holders;
use crate::model::Volume;
use crate::ops::{GetRunningTime, PlanContext};
use std::time::Duration;

/// A mount tries every three seconds to reach a brick.
const RETURN_TIME: Duration = Duration::from_secs(5);

/// Waits until a brick of a volume that has run before has been up for five seconds.
pub async fn await_returning_mounts(cx: &PlanContext<'_>, volume: &Volume) {
    if !volume.is_started() || volume.start_epoch <= 1 {
        return;
    }
    let asked = GetRunningTime { volume: volume.name.to_string() };
    let times = cx.ask_all(holders(cx.view, volume), asked).await;
    if let Some(longest) = times.into_iter().filter_map(|(_, time)| time.ok()).max() {
        tokio::time::sleep(RETURN_TIME.saturating_sub(longest)).await;
    }
}
