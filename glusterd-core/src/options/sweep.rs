//! One change of all volumes: what it makes of each.
//!
//! Pure. A pool may have more volumes than one change of the coordinator has room for, so the change
//! is one record beside them: see docs/decisions/0022.

use super::creation::refresh_op_versions;
use super::map::OptionMap;
use crate::model::{Release, Sweep, SweepChange, Transport, Volume};

/// Volumes that are written themselves when all change; from here on a sweep is made.
pub const RECORDS_MAX: usize = 40;
/// Of their records together, as [`record_bytes`] estimates them.
const RECORDS_BYTES_MAX: usize = 512 << 10;

/// An estimate that is seldom too low.
fn record_bytes(volume: &Volume) -> usize {
    let options: usize = volume.options.iter().map(|(key, value)| key.len() + value.len()).sum();
    volume.bricks.len() * 700 + volume.quota.limits.len() * 36 + options
}

/// Whether all of them are written in one change. One volume always is.
pub fn fit_one_change(volumes: &[Volume]) -> bool {
    let bytes: usize = volumes.iter().map(record_bytes).sum();
    volumes.len() <= 1 || volumes.len() <= RECORDS_MAX && bytes <= RECORDS_BYTES_MAX
}

/// Puts the sweeps after number `level` on top. Whether the volume has changed.
pub fn take_in(volume: &mut Volume, level: u64, sweeps: &[Sweep]) -> bool {
    // Every node comes to the same numbers, whatever is installed there.
    let map = OptionMap::of(Release::default());
    let mut changed = false;
    for sweep in sweeps.iter().filter(|sweep| sweep.number > level) {
        let before = volume.options.clone();
        let mut is_renamed = false;
        match &sweep.change {
            SweepChange::Set(pairs) => {
                for (key, value) in pairs {
                    volume.options.set(key, value);
                }
                if volume.options != before {
                    refresh_op_versions(volume, map);
                }
            }
            SweepChange::OpVersion(op_version) => raise(volume, *op_version),
            SweepChange::Rename(rename) => is_renamed = rename.apply(volume),
        }
        if is_renamed || volume.options != before {
            volume.version += 1;
            changed = true;
        }
    }
    changed
}

/// What stock sets in volumes that have not made up their mind, when the pool's op-version rises.
pub fn raise(volume: &mut Volume, op_version: u32) {
    if op_version < 30_900 {
        return;
    }
    if volume.options.flag("nfs.disable") != Some(false) {
        volume.options.set("nfs.disable", "on");
    }
    let family = "transport.address-family";
    if volume.transport == Transport::Tcp && !volume.options.contains(family) {
        volume.options.set(family, "inet");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_large_volumes_need_a_sweep() {
        let of = |bricks: usize, volumes: usize| {
            vec![crate::supervise::sample::volume("v", &vec!["/b"; bricks]); volumes]
        };
        assert!(fit_one_change(&of(3, RECORDS_MAX)) && fit_one_change(&of(1500, 1)));
        assert!(!fit_one_change(&of(3, RECORDS_MAX + 1)) && !fit_one_change(&of(1500, 2)));
    }
}
