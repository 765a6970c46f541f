//! What a restore makes of a volume that the backup and the node's files both have, with the same bricks.
//!
//! Pure. It is the volume as it is, with the options of the backup: its task, limits of quota and replication sessions tell how
//! things are on the bricks, which no restore sets back.

use super::reconcile::taken_volume;
use crate::model::{OptionList, ReplicationSession, ReplicationState, Volume, VolumeName};
use crate::options::{
    end_kept_values, is_bound_to_data, is_needed_by_files, is_of_protection, may_crash,
};
use serde::Serialize;
use std::collections::BTreeSet;

const FIXED_FILES: [&str; 3] = ["features.read-only", "features.worm", "features.worm-file-level"];

/// What has become of the backup's volumes.
#[derive(Debug, Default)]
pub struct RestoredVolumes {
    /// They have other bricks by now, and stay as they are.
    pub kept: BTreeSet<VolumeName>,
    pub options: Vec<OptionDifference>,
    /// They were stopped, and the backup has them started.
    pub started: Vec<VolumeName>,
    /// With the secondary. The backup has them stopped, and may be later than the files; or the volume was deleted since.
    pub stopped_sessions: Vec<(VolumeName, String)>,
}

/// An option that the backup has otherwise than the pool had it; `None`: it is not set.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct OptionDifference {
    /// `all` for an option of the pool.
    pub volume: String,
    pub key: String,
    pub before: Option<String>,
    pub backup: Option<String>,
    /// Whether the value of before still counts.
    pub stays: bool,
}

impl RestoredVolumes {
    /// `known` is of the files, and its version is not lower than that of `saved`.
    pub fn merge(&mut self, saved: &Volume, known: &Volume) -> Volume {
        let (version, status) = (known.version, saved.status);
        let mut volume =
            started_like(Volume { version, status, ..taken_volume(known, Some(saved)) }, known);
        if volume.is_started() && !known.is_started() {
            self.started.push(known.name.clone());
        }
        volume.op_version = volume.op_version.max(saved.op_version);
        volume.client_op_version = volume.client_op_version.max(saved.client_op_version);
        // A volume that takes no changes stays so, and no volfile can be made with both ways to say it.
        let is_fixed = FIXED_FILES.iter().any(|key| known.options.is_on(key));
        let stays = |key: &str| {
            (is_fixed && FIXED_FILES.contains(&key))
                || is_bound_to_data(key)
                || is_of_protection(&known.options, key)
                || is_needed_by_files(known, key)
                || may_crash(known, saved, key)
        };
        let (options, mut found) =
            merged_options(known.name.as_str(), &known.options, &saved.options, stays);
        volume.options = options;
        // Nothing says here which members have heard of a reset.
        end_kept_values(known, &mut volume, true);
        for it in &mut found {
            it.stays |= volume.options.value(&it.key) == it.before.as_deref();
        }
        self.options.extend(found);
        // Limits and sessions change without a new version, so the node may have missed what the backup has.
        if known.version == saved.version {
            if saved.quota.version > known.quota.version {
                volume.quota = saved.quota.clone();
            }
            self.stop_sessions(&mut volume, |session| {
                let saved = saved.sessions.iter().find(|it| it.secondary == session.secondary);
                saved.is_some_and(|it| {
                    matches!(it.state, ReplicationState::Stopped | ReplicationState::Paused)
                })
            });
        }
        volume
    }

    /// Stops the started sessions that may have been stopped for a failover: they would overwrite the site that is in use.
    pub fn stop_sessions(
        &mut self,
        volume: &mut Volume,
        may_be_over: impl Fn(&ReplicationSession) -> bool,
    ) {
        for session in &mut volume.sessions {
            if session.state == ReplicationState::Started && may_be_over(session) {
                session.state = ReplicationState::Stopped;
                self.stopped_sessions.push((volume.name.clone(), session.secondary.to_string()));
            }
        }
    }
}

/// A volume that is started stays started.
pub fn started_like(mut volume: Volume, known: &Volume) -> Volume {
    if known.is_started() {
        (volume.status, volume.start_epoch) = (known.status, volume.start_epoch.max(1));
    }
    volume
}

/// The options of `backup` but for those whose key `stays` as `before`, and all that differ.
pub fn merged_options(
    volume: &str,
    before: &OptionList,
    backup: &OptionList,
    stays: impl Fn(&str) -> bool,
) -> (OptionList, Vec<OptionDifference>) {
    let keys: BTreeSet<&str> = before.iter().chain(backup.iter()).map(|(key, _)| key).collect();
    let (mut options, mut found) = (backup.clone(), Vec::new());
    for key in keys.into_iter().filter(|key| before.value(key) != backup.value(key)) {
        let stays = stays(key);
        match before.value(key) {
            _ if !stays => {}
            Some(value) => options.set(key, value),
            None => drop(options.remove(key)),
        }
        let [before, backup] = [before, backup].map(|list| list.value(key).map(str::to_owned));
        found.push(OptionDifference {
            volume: volume.to_owned(),
            key: key.to_owned(),
            before,
            backup,
            stays,
        });
    }
    (options, found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample;

    #[test]
    fn squashing_stays_and_so_does_what_files_need() {
        let saved = sample::volume("v", &["/b"]);
        let mut known = saved.clone();
        let kept = ["server.root-squash", "features.worm", "features.auto-commit-period"];
        kept.iter().chain(&["performance.io-cache"]).for_each(|key| known.options.set(*key, "1"));
        let options = RestoredVolumes::default().merge(&saved, &known).options;
        assert!(kept.iter().all(|key| options.contains(key)), "{options:?}");
        assert!(!options.contains("performance.io-cache"));
    }

    #[test]
    fn at_the_same_version_the_backup_may_be_the_later_one() {
        let mut saved = Volume { version: 3, ..sample::volume("v", &["/b"]) };
        let mut known = saved.clone();
        saved.quota.version = 2;
        let session = |state| ReplicationSession { state, ..sample::session("h::w") };
        saved.sessions.push(session(ReplicationState::Stopped));
        known.sessions.push(session(ReplicationState::Started));
        let check = |version, want: (u32, ReplicationState, usize)| {
            let mut done = RestoredVolumes::default();
            let volume = done.merge(&saved, &Volume { version, ..known.clone() });
            assert_eq!(
                (volume.quota.version, volume.sessions[0].state, done.stopped_sessions.len()),
                want
            );
        };
        check(3, (2, ReplicationState::Stopped, 1));
        check(4, (0, ReplicationState::Started, 0));
    }
}
