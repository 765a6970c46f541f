//! Volumes that another member knows in a later version than this node does.
//!
//! A client with this node's volfile would write to a brick that has been replaced and note nothing for the one in its place, or
//! miss the files on new bricks, or see the first shard of a file alone. So a replaced brick is not started, and a volfile that would do harm is not handed out. What runs
//! goes on (decision 0135).

use crate::model::{Brick, NodeId, Volume};
use crate::options::storage_rules;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use tokio::sync::watch;
use uuid::Uuid;

/// A volume as one node knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeBricks {
    pub id: Uuid,
    pub version: u32,
    /// Id, node and path of each brick, in the volume's order. A brick that replaces another one has its id.
    pub bricks: Vec<(String, NodeId, String)>,
    /// See [`storage_rules`]. `None`: the node has not told them, as one of a former build.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_rules: Option<BTreeMap<String, String>>,
}

impl VolumeBricks {
    pub fn of(volume: &Volume) -> VolumeBricks {
        let bricks =
            volume.bricks.iter().map(|it| (it.id.clone(), it.node, it.path.clone())).collect();
        let storage_rules = Some(storage_rules(&volume.options));
        VolumeBricks { id: volume.id.0, version: volume.version, bricks, storage_rules }
    }

    pub(super) fn has(&self, brick: &Brick) -> bool {
        self.bricks.iter().any(|(_, node, path)| (node, path) == (&brick.node, &brick.path))
    }

    /// The `former` state with the copies that `later` has replaced, in the version of `later`. `None`: there are none.
    pub fn with_replacements(former: &Volume, later: &Volume) -> Option<VolumeBricks> {
        let now = |old: &Brick| later.replacement_of(former, old).unwrap_or(old).clone();
        let bricks: Vec<Brick> = former.bricks.iter().map(now).collect();
        let (id, version) = (later.id, later.version);
        (bricks != former.bricks)
            .then(|| VolumeBricks::of(&Volume { id, version, bricks, ..former.clone() }))
    }

    fn has_ids_of(&self, former: &Volume) -> bool {
        self.bricks.iter().map(|(id, ..)| id).eq(former.bricks.iter().map(|it| &it.id))
    }

    /// The key of an option by which the clients of the `former` version store or find files otherwise.
    pub(super) fn changed_rule(&self, former: &Volume) -> Option<String> {
        let (now, before) = (self.storage_rules.as_ref()?, storage_rules(&former.options));
        now.keys().chain(before.keys()).find(|key| now.get(*key) != before.get(*key)).cloned()
    }

    /// Whether the clients of the `former` version do harm by their bricks. They do none for a replaced brick that is down: they note what it
    /// lacks, which counts for the one in its place. A set of which no brick is left can have its ids too: a set that was added after its
    /// removal gets them again, and a restored snapshot keeps them.
    pub(super) fn forbids(&self, former: &Volume, runs: impl Fn(&Brick) -> bool) -> bool {
        let mut sets = former.bricks.chunks(former.layout.leaf());
        !self.has_ids_of(former)
            || sets.any(|set| !set.iter().any(|brick| self.has(brick)))
            || former.bricks.iter().any(|brick| !self.has(brick) && runs(brick))
    }
}

/// What a member has answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberVolumes {
    /// Its host name.
    pub name: String,
    pub volumes: Vec<VolumeBricks>,
}

/// The last answers of the members. `None`: they are being asked for the first time.
#[derive(Debug)]
pub struct NewerVolumes(watch::Sender<Option<BTreeMap<NodeId, MemberVolumes>>>);

impl Default for NewerVolumes {
    fn default() -> NewerVolumes {
        NewerVolumes(watch::Sender::new(Some(BTreeMap::new())))
    }
}

impl NewerVolumes {
    /// Has starts of bricks and volfiles of clients wait for the next [`NewerVolumes::set`].
    pub fn expect_answers(&self) {
        self.0.send_replace(None);
    }

    pub fn set(&self, answers: BTreeMap<NodeId, MemberVolumes>) {
        self.0.send_replace(Some(answers));
    }

    /// The latest version after this one, and the name of a member that has it.
    pub(super) async fn after(&self, volume: &Volume) -> Option<(String, VolumeBricks)> {
        let mut answers = self.0.subscribe();
        let answers = answers.wait_for(Option::is_some).await.ok()?;
        let members = answers.iter().flat_map(BTreeMap::values);
        let all = members.flat_map(|member| member.volumes.iter().map(|it| (&member.name, it)));
        let later = all.filter(|(_, it)| it.id == volume.id.0 && it.version > volume.version);
        // Not all answers have the options of their version: a former build tells none, and the service's has this node's own.
        let (name, newest) =
            later.max_by_key(|(_, it)| (it.version, it.changed_rule(volume).is_some()))?;
        Some((name.clone(), newest.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::{OTHER, numbered, volume};
    use super::*;

    #[test]
    fn former_clients_do_harm_beside_other_bricks_and_replaced_ones_that_run() {
        let check = |paths: &[&str], runs: bool, want: bool| {
            let found =
                VolumeBricks::of(&numbered(paths)).forbids(&numbered(&["/a", "/b"]), |_| runs);
            assert_eq!(found, want, "{paths:?} {runs}");
        };
        check(&["/a", "/b"], true, false);
        check(&["/c", "/b"], false, false);
        check(&["/c", "/b"], true, true);
        check(&["/a", "/b", "/c"], false, true);
        check(&["/a"], false, true);
        check(&["/c", "/d"], false, true);
        let replaced = |paths: &[&str]| {
            VolumeBricks::with_replacements(&numbered(&["/a", "/b"]), &numbered(paths))
        };
        assert_eq!(
            replaced(&["/c", "/b", "/d", "/e"]),
            Some(VolumeBricks::of(&numbered(&["/c", "/b"])))
        );
        assert_eq!((replaced(&["/c", "/d"]), replaced(&["/a", "/b", "/c"])), (None, None));
    }

    #[test]
    fn only_options_by_which_files_are_stored_or_found_set_clients_apart() {
        let (former, mut later) = (volume("v", &["/a"]), volume("v", &["/a"]));
        later.options.set("features.shard", "disable");
        later.options.set("performance.quick-read", "off");
        assert_eq!(VolumeBricks::of(&later).changed_rule(&former), None);
        later.options.set("features.shard", "enable");
        for (told, here) in [(&later, &former), (&former, &later)] {
            assert_eq!(VolumeBricks::of(told).changed_rule(here).unwrap(), "features.shard");
        }
        let of_former_build = format!(r#"{{"id": "{}", "version": 9, "bricks": []}}"#, later.id.0);
        let told: VolumeBricks = serde_json::from_str(&of_former_build).unwrap();
        assert_eq!(told.changed_rule(&later), None);
    }

    #[tokio::test]
    async fn only_a_later_version_counts() {
        let (newer, here) = (NewerVolumes::default(), volume("v", &["/a"]));
        let volumes = vec![VolumeBricks::of(&Volume { version: 6, ..here.clone() })];
        newer.set([(OTHER, MemberVolumes { name: "n2".into(), volumes })].into());
        assert!(newer.after(&Volume { version: 5, ..here.clone() }).await.is_some());
        assert!(newer.after(&Volume { version: 6, ..here }).await.is_none());
    }
}
