//! `snapshot config`: limits and switches.
//!
//! Facts: glusterd-snapshot.c:238-440, 1131-1480, 6874-7090 (v10.3).

use super::{EINVAL, named_volume};
use crate::model::{Global, Refusal, Volume, boolean, errno};
use crate::ops::{Access, Commit, Operation, PlanContext};
use crate::rpc::Dict;
use crate::store::{Edit, View};
use async_trait::async_trait;

const CONFIG_SET: u32 = 1;

const HARD: &str = "snap-max-hard-limit";
const SOFT: &str = "snap-max-soft-limit";
pub const AUTO_DELETE: &str = "auto-delete";
pub(super) const ACTIVATE: &str = "snap-activate-on-create";

const HARD_MAX: u64 = 256;
const SOFT_DEFAULT: u64 = 90;
const SOFT_MAX: u64 = 100;

/// What the command sets for the pool: the option, its word in the command, and its value while it is not set.
pub const SNAPSHOT_SETTINGS: [(&str, &str, &str); 4] = [
    (HARD, HARD, "256"),
    (SOFT, SOFT, "90"),
    (AUTO_DELETE, "auto-delete", "disable"),
    (ACTIVATE, "activate-on-create", "disable"),
];

/// Most snapshots of a volume, and how many are one too many with `auto-delete`.
#[derive(Clone, Copy, Debug)]
pub struct SnapshotLimits {
    pub hard: u64,
    pub soft: u64,
}

impl SnapshotLimits {
    pub fn of(view: &View, volume: &Volume) -> SnapshotLimits {
        let hard = volume.snap_max_hard_limit.min(pool_limit(view, HARD, HARD_MAX));
        SnapshotLimits {
            hard,
            soft: pool_limit(view, SOFT, SOFT_DEFAULT).saturating_mul(hard) / 100,
        }
    }
}

/// SNAP, type 8.
pub struct SnapshotConfig {
    pub request: Dict,
}

impl SnapshotConfig {
    fn is_set(&self) -> bool {
        self.request.int("config-command") == Some(CONFIG_SET)
    }

    fn number(&self, key: &str) -> u64 {
        self.request.int(key).unwrap_or(0)
    }

    fn config(&self, view: &View) -> Result<Commit, Refusal> {
        let volume = named_volume(view, self.request.str("volname"), (".", errno::NO_VOLUME))?;
        let (hard, soft) = (self.number(HARD), self.number(SOFT));
        check_limits(view, volume, hard, soft)?;
        let mut commit = Commit::default();
        let mut global = (*view.global).clone();
        if let (Some(volume), 1..) = (volume, hard) {
            let mut after = Volume::clone(volume);
            after.snap_max_hard_limit = hard;
            commit = Commit::next_version(after);
        }
        let mut set = |key: &str, value: &str| {
            global.options.set(key, value);
            global.version += 1;
        };
        if hard > 0 && volume.is_none() {
            set(HARD, &hard.to_string());
        }
        if soft > 0 {
            set(SOFT, &soft.to_string());
        }
        if hard == 0 && soft == 0 {
            let (key, value) = self.switch(&view.global)?;
            set(key, &value);
        }
        if global != *view.global {
            commit.edits.push(Edit::PutGlobal(global));
        }
        Ok(commit)
    }

    /// The switch that is set, and to what.
    fn switch(&self, global: &Global) -> Result<(&'static str, String), Refusal> {
        let refused = |text: String| Refusal::staged(text).with_errno(EINVAL);
        let [.., auto_delete, activate] = SNAPSHOT_SETTINGS;
        let given = [auto_delete, activate]
            .iter()
            .find_map(|(key, name, _)| Some((*key, *name, self.request.str(key)?.to_owned())));
        let (key, name, value) = given.ok_or_else(|| refused("Invalid option".to_owned()))?;
        let wanted = boolean(&value)
            .ok_or_else(|| refused(format!("Please enter a valid boolean value for {name}")))?;
        if global.options.flag(key).unwrap_or(false) == wanted {
            let state = if wanted { "enabled" } else { "disabled" };
            return Err(refused(format!("{name} is already {state}")));
        }
        Ok((key, value))
    }
}

fn check_limits(view: &View, volume: Option<&Volume>, hard: u64, soft: u64) -> Result<(), Refusal> {
    let refused = |text: String| Err(Refusal::staged(text).with_errno(EINVAL));
    let max = if volume.is_some() { pool_limit(view, HARD, HARD_MAX) } else { HARD_MAX };
    if hard > max {
        return refused(format!("Invalid {HARD} {hard}. Expected range 1 - {max}"));
    }
    if soft > SOFT_MAX {
        return refused(format!("Invalid {SOFT} {soft}. Expected range 1 - {SOFT_MAX}"));
    }
    Ok(())
}

fn pool_limit(view: &View, key: &str, default: u64) -> u64 {
    view.global.options.value(key).and_then(|value| value.parse().ok()).unwrap_or(default)
}

/// SnapshotLimits of the pool and of one volume, or of all.
fn show_config(view: &View, name: Option<&str>, reply: &mut Dict) -> Result<(), Refusal> {
    let (hard, soft) = (pool_limit(view, HARD, HARD_MAX), pool_limit(view, SOFT, SOFT_DEFAULT));
    let one = named_volume(view, name, ("", errno::INTERNAL))?;
    let shown = view.volumes.values().filter(|v| one.is_none_or(|one| one.name == v.name));
    let mut count = 0u64;
    for volume in shown {
        let limits = SnapshotLimits::of(view, volume);
        reply.set_str(format!("volume{count}-volname"), volume.name.as_str());
        reply.set_int(format!("volume{count}-{HARD}"), volume.snap_max_hard_limit);
        reply.set_int(format!("volume{count}-active-hard-limit"), limits.hard);
        reply.set_int(format!("volume{count}-{SOFT}"), limits.soft);
        count += 1;
    }
    reply.set_int("voldisplaycount", count);
    reply.set_int(HARD, hard);
    reply.set_int(SOFT, soft);
    for key in [AUTO_DELETE, ACTIVATE] {
        reply.set_str(key, view.global.options.value(key).unwrap_or("disable"));
    }
    Ok(())
}

#[async_trait]
impl Operation for SnapshotConfig {
    fn access(&self) -> Access {
        Access::change_if(self.is_set(), "all")
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        if self.is_set() {
            return self.config(cx.view).map(Some);
        }
        show_config(cx.view, self.request.str("volname"), reply)?;
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample;

    /// With `auto-delete` each new snapshot would delete the oldest one.
    #[test]
    fn a_huge_soft_limit_in_a_file_does_not_become_zero() {
        let view = sample::with_global(sample::view(vec![]), SOFT, &(1_u64 << 56).to_string());
        let limits = SnapshotLimits::of(&view, &sample::volume("v", &["/b"]));
        assert!(limits.soft >= limits.hard, "{limits:?}");
    }
}
