//! Asks this node's self-heal daemon for an index heal once bricks of a volume have changed, or were started by force.
//!
//! The self-heal daemons of all nodes meet a new brick at the same moment. Each locks the root of the volume
//! on some of the bricks, none on all; they give up, and look again after ten minutes
//! (`cluster.heal-timeout`). Asked one node after the other, the first one heals. Asking where nothing is to
//! be healed is harmless.
//!
//! Facts: `_select_hxlators_with_local_bricks`, `GF_SHD_OP_HEAL_INDEX` (v10.3).

use super::process_client::ProcessCall;
use super::record::Watched;
use super::shd::is_served;
use super::supervisor::Supervisor;
use crate::model::{Kind, Volume, VolumeName};
use crate::rpc::Dict;
use crate::rpc::brick::BrickProc;
use crate::store::View;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio_util::task::AbortOnDropHandle;

/// Pauses before each request: the new brick may take its time to come up, or to be found.
const PAUSES: [Duration; 4] = [
    Duration::from_secs(3),
    Duration::from_secs(10),
    Duration::from_secs(30),
    Duration::from_secs(90),
];
/// From one node's request to the next one's: a crawl that finds little takes less.
const NODE_PAUSE: Duration = Duration::from_secs(2);
/// So many nodes take turns; a volume on more of them does not wait for all.
const TURNS: usize = 8;
const CALL_BOUND: Duration = Duration::from_secs(10);
/// `GF_SHD_OP_HEAL_INDEX`.
const HEAL_INDEX: u32 = 1;

/// What tells one brick from its successor: the place, and how often it was put in anew or started by force.
fn bricks(volume: &Volume) -> Vec<(String, u64)> {
    let place = |brick: &crate::model::Brick| format!("{}:{}", brick.node, brick.path);
    volume.bricks.iter().map(|brick| (place(brick), volume.epoch_of(brick))).collect()
}

/// Whether a brick is there that was not: one that only leaves needs no healing.
fn has_new(before: &[(String, u64)], now: &[(String, u64)]) -> bool {
    now.iter().any(|brick| !before.contains(brick))
}

/// How many nodes with bricks of the volume ask before this one.
fn turn(volume: &Volume, view: &View) -> usize {
    let nodes: BTreeSet<_> = volume.bricks.iter().map(|brick| brick.node).collect();
    nodes.iter().take_while(|node| **node != view.me).count() % TURNS
}

/// The request for the subvolumes that have bricks here; `None` if none has.
fn request(volume: &Volume, view: &View) -> Option<Dict> {
    let kind = match volume.layout.kind {
        Kind::Replicate => "replicate",
        Kind::Disperse => "disperse",
        Kind::Distribute => return None,
    };
    let sets = volume.bricks.chunks(volume.layout.leaf()).enumerate();
    let here = sets.filter(|(_, set)| set.iter().any(|brick| brick.node == view.me));
    let mut input = Dict::new();
    let mut count = 0u32;
    for (at, _) in here {
        let translator = format!("{}-{kind}-{at}", volume.name);
        input.set_str(format!("xl-{count}"), &translator);
        input.set_int(translator, at as u64);
        count += 1;
    }
    input.set_str("volname", volume.name.as_str());
    input.set_str("vol-id", volume.id.to_string());
    input.set_int("xl-op", HEAL_INDEX);
    input.set_int("count", count);
    (count > 0).then_some(input)
}

impl Supervisor {
    /// Notes the bricks of the started volumes, and plans requests where some are new since the last time. Volumes without copies
    /// count too: with their first ones the self-heal daemons of all nodes start at the same moment.
    pub(super) fn heal_after_changes(self: &Arc<Supervisor>, view: &View) {
        let mut watched = self.healing.lock();
        let mut left = std::mem::take(&mut *watched);
        for volume in view.volumes.values().filter(|volume| volume.is_started()) {
            let now = bricks(volume);
            let kept = match left.remove(&volume.name) {
                Some(known) if !has_new(&known.bricks, &now) => Watched { bricks: now, ..known },
                known => {
                    // Seen for the first time: the daemon that starts with it crawls by itself.
                    let changed = known.is_some() && is_served(volume);
                    let input = request(volume, view).filter(|_| changed);
                    let requests = input.map(|input| self.requests(volume, view, input));
                    Watched { bricks: now, _requests: requests }
                }
            };
            watched.insert(volume.name.clone(), kept);
        }
    }

    fn requests(
        self: &Arc<Supervisor>,
        volume: &Volume,
        view: &View,
        input: Dict,
    ) -> AbortOnDropHandle<()> {
        let (supervisor, name) = (Arc::downgrade(self), volume.name.clone());
        let turn = NODE_PAUSE * u32::try_from(turn(volume, view)).unwrap_or(0);
        AbortOnDropHandle::new(tokio::spawn(async move {
            tokio::time::sleep(turn).await;
            for pause in PAUSES {
                tokio::time::sleep(pause).await;
                let Some(supervisor) = Weak::upgrade(&supervisor) else { return };
                supervisor.request_heal(&name, &input).await;
            }
        }))
    }

    async fn request_heal(&self, name: &VolumeName, input: &Dict) {
        let Some(running) = self.running_shd() else { return };
        let call = ProcessCall::new(BrickProc::XLATOR_OP, "", input.clone(), CALL_BOUND);
        match self.process_client.call(&running.socket, call).await {
            Ok(answer) if answer.op_ret == 0 => tracing::debug!(%name, "index heal requested"),
            Ok(answer) => {
                tracing::debug!(%name, answer.op_ret, "the self-heal daemon refuses an index heal");
            }
            Err(error) => tracing::debug!(%name, %error, "no index heal requested"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample::{ME, OTHER, brick, view, volume};

    #[test]
    fn only_new_bricks_need_healing() {
        let check = |change: fn(&mut Volume), want: bool| {
            let before = volume("v", &["/a", "/b"]);
            let mut after = before.clone();
            change(&mut after);
            assert_eq!(has_new(&bricks(&before), &bricks(&after)), want, "{after:?}");
        };
        check(|_| (), false);
        check(|v| v.version += 1, false);
        check(|v| drop(v.bricks.pop()), false);
        check(|v| v.bricks.push(brick(OTHER, "/a")), true);
        check(|v| v.bricks[1].path = "/c".into(), true);
        // A reset puts an empty disk in the same place.
        check(|v| v.bricks[1].resets += 1, true);
        // Bricks come up one after the other, and a crawl that meets the first one may leave files.
        check(|v| v.start_epoch += 1, true);
    }

    #[test]
    fn a_request_names_the_sets_with_bricks_here() {
        let mut v = volume("v", &["/a", "/b"]);
        v.bricks = [(OTHER, "/a"), (OTHER, "/b"), (ME, "/a"), (OTHER, "/c")]
            .map(|(node, path)| brick(node, path))
            .to_vec();
        v.layout.replica = 2;
        let dict = request(&v, &view(vec![])).unwrap();
        assert_eq!(dict.int("count"), Some(1u32));
        assert_eq!(dict.str("xl-0"), Some("v-replicate-1"));
        assert_eq!(dict.int("v-replicate-1"), Some(1u32));
        v.bricks.truncate(2);
        assert!(request(&v, &view(vec![])).is_none());
    }
}
