//! How many machines with mounts each brick of this node serves: one that some do not reach has fewer than the others
//! of its volume.
//!
//! Bricks are asked one after the other, so that many of them are no burst of work.

use crate::model::{Brick, Volume};
use crate::rpc::Dict;
use crate::rpc::brick::BrickProc;
use crate::store::Store;
use crate::supervise::{BrickKey, Supervisor};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// Between two rounds.
const INTERVAL: Duration = Duration::from_secs(15);
/// Mounts come and go, and reach their bricks one after the other: what counts has been so for several rounds.
const ROUNDS: usize = 3;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// `GF_CLI_STATUS_CLIENTS`.
const CLIENTS: u32 = 2;
/// What mounts and programs with the library call themselves; the pool's own daemons have other names. The third is a
/// mount that was made without `mount.glusterfs`.
const MOUNTS: &[&str] = &["fuse", "gfapi", "unknown"];

/// Machines with mounts, at a brick, during the last rounds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientRange {
    pub least: u32,
    pub most: u32,
}

/// For the path of each brick of one node that answers, the addresses of the machines that have mounts there.
pub type MountsByBrick = BTreeMap<String, BTreeSet<String>>;

pub type ClientRanges = BTreeMap<BrickKey, ClientRange>;

#[derive(Debug)]
pub struct ClientCounter {
    store: Arc<Store>,
    supervisor: Arc<Supervisor>,
    latest: watch::Sender<Arc<ClientRanges>>,
}

impl ClientCounter {
    pub fn new(store: Arc<Store>, supervisor: Arc<Supervisor>) -> Arc<ClientCounter> {
        Arc::new(ClientCounter { store, supervisor, latest: watch::Sender::default() })
    }

    pub fn subscribe(&self) -> watch::Receiver<Arc<ClientRanges>> {
        self.latest.subscribe()
    }

    /// Until the daemon ends.
    pub async fn run(self: Arc<ClientCounter>) {
        // A brick that was started anew is counted anew.
        let mut seen: BTreeMap<(BrickKey, i32), VecDeque<u32>> = BTreeMap::new();
        loop {
            sleep(INTERVAL).await;
            let view = self.store.view();
            let mut now = BTreeMap::new();
            for volume in view.started().filter(|volume| volume.bricks.len() > 1) {
                for (_, brick) in volume.local_bricks(view.me) {
                    let running = self.supervisor.brick(&volume.name, &brick.path);
                    let Some(running) = running else { continue };
                    let key = (BrickKey::new(&volume.name, &brick.path), running.pid);
                    let machines = mounting_machines(&self.supervisor, volume, brick).await;
                    let Some(machines) = machines else { continue };
                    let mut counts = seen.remove(&key).unwrap_or_default();
                    counts.push_back(u32::try_from(machines.len()).unwrap_or(u32::MAX));
                    counts.drain(..counts.len().saturating_sub(ROUNDS));
                    now.insert(key, counts);
                }
            }
            seen = now;
            let ranges =
                seen.iter().filter_map(|((key, _), counts)| Some((key.clone(), range(counts)?)));
            let ranges: ClientRanges = ranges.collect();
            self.latest.send_if_modified(|latest| {
                let is_new = **latest != ranges;
                if is_new {
                    *latest = Arc::new(ranges);
                }
                is_new
            });
        }
    }
}

/// The addresses of the machines that have mounts at a brick of this node. `None`: it does not run, or does not answer in two seconds.
pub async fn mounting_machines(
    supervisor: &Supervisor,
    volume: &Volume,
    brick: &Brick,
) -> Option<BTreeSet<String>> {
    Some(machines(&list_clients(supervisor, volume, brick).await?, MOUNTS))
}

/// How many connections of mounts a brick of this node has. `None`: as for [`mounting_machines`].
pub async fn mount_count(supervisor: &Supervisor, volume: &Volume, brick: &Brick) -> Option<usize> {
    Some(addresses(&list_clients(supervisor, volume, brick).await?, MOUNTS).len())
}

/// As [`mounting_machines`], for rebalance processes.
pub async fn rebalancing_machines(
    supervisor: &Supervisor,
    volume: &Volume,
    brick: &Brick,
) -> Option<BTreeSet<String>> {
    Some(machines(&list_clients(supervisor, volume, brick).await?, &["rebalance"]))
}

async fn list_clients(supervisor: &Supervisor, volume: &Volume, brick: &Brick) -> Option<Dict> {
    let running = supervisor.brick(&volume.name, &brick.path)?;
    let mut input = Dict::new();
    input.set_int("cmd", CLIENTS);
    input.set_str("volname", volume.name.as_str());
    input.set_str("vol-id", volume.id.to_string());
    input.set_str("brick-name", &brick.path);
    let call = supervisor.call(Some(running), &brick.path, BrickProc::STATUS, "", input);
    let answer = timeout(ANSWER_TIMEOUT, call).await.ok()?.ok()?;
    // A brick without any client answers with an error (seen on 10.3).
    Some(answer.output)
}

/// Not connections: a mount has two to some bricks while it has bricks from before a change and from after it.
fn machines(answer: &Dict, kinds: &[&str]) -> BTreeSet<String> {
    addresses(answer, kinds).into_iter().collect()
}

/// One for each connection. `kinds`: how the names of the clients begin.
fn addresses(answer: &Dict, kinds: &[&str]) -> Vec<String> {
    let count: u32 = answer.int("clientcount").unwrap_or(0);
    let client = |i: u32| {
        let name = answer.lossy_str(&format!("client{i}.name"))?;
        Some((name, answer.str(&format!("client{i}.hostname"))?))
    };
    (0..count)
        .map_while(client)
        .filter(|(name, _)| kinds.iter().any(|kind| name.starts_with(kind)))
        .map(|(_, at)| at.rsplit_once(':').map_or(at, |(machine, _)| machine).to_owned())
        .collect()
}

fn range(counts: &VecDeque<u32>) -> Option<ClientRange> {
    if counts.len() < ROUNDS {
        return None;
    }
    Some(ClientRange { least: *counts.iter().min()?, most: *counts.iter().max()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pools_own_daemons_are_no_mounts() {
        let mut answer = Dict::new();
        answer.set_int("clientcount", 5u32);
        let clients = [
            ("fuse", "10.0.0.1:49150"),
            ("glustershd", "10.0.0.2:1"),
            ("gfapi.smbd", "10.0.0.3:7"),
            ("rebalance", "10.0.0.4:7"),
            ("fuse", "10.0.0.1:49149"),
        ];
        for (i, (name, at)) in clients.into_iter().enumerate() {
            answer.set_str(format!("client{i}.name"), name);
            answer.set_str(format!("client{i}.hostname"), at);
        }
        assert_eq!(machines(&answer, MOUNTS).len(), 2);
        // A count alone makes nobody look for millions of names.
        answer.set_int("clientcount", u32::MAX);
        assert_eq!(machines(&answer, MOUNTS).len(), 2);
    }

    #[test]
    fn a_name_that_is_not_utf8_hides_no_client() {
        let mut answer = Dict::new();
        answer.set_int("clientcount", 2u32);
        for (i, name) in [&b"fuse.\xff\0"[..], b"fuse\0"].into_iter().enumerate() {
            answer.set_bytes(format!("client{i}.name"), name);
            answer.set_str(format!("client{i}.hostname"), format!("10.0.0.{i}:7"));
        }
        assert_eq!(machines(&answer, MOUNTS).len(), 2);
    }

    #[test]
    fn what_was_seen_once_does_not_count() {
        let range = |counts: &[u32]| range(&counts.iter().copied().collect());
        assert_eq!(range(&[1, 2]), None);
        assert_eq!(range(&[1, 2, 0]), Some(ClientRange { least: 0, most: 2 }));
    }
}
