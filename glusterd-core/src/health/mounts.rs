//! A node's mounts that miss changes. Those that are connected to no daemon hear of no change of their volume: they miss the files on new
//! bricks, and create second ones of the same names.
//!
//! GlusterFS's client goes through its list of daemons once and stays with the last one. It also keeps the address that it has
//! called from. So a mount from `localhost` that stock's daemon has told of other nodes never connects again after that
//! daemon has ended.

use crate::host::{ClientMount, Host, LoadedFiles};
use crate::store::View;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A client tries a daemon every three seconds.
pub(super) const RECONNECT_TIME: Duration = Duration::from_secs(10);
const LOOK_AGAIN: Duration = Duration::from_millis(250);

/// A mount on a node, as findings name it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NodeMount {
    pub volume: String,
    pub folder: String,
    pub pid: i32,
}

impl From<ClientMount> for NodeMount {
    fn from(ClientMount { volume, folder, pid, .. }: ClientMount) -> NodeMount {
        NodeMount { volume, folder, pid }
    }
}

impl NodeMount {
    /// A sentence without its full stop.
    pub fn remedy(&self) -> String {
        let NodeMount { volume, folder, pid } = self;
        match folder.contains("gsyncd-aux-mount") {
            true => format!("Stop and start the replication sessions of {volume}"),
            false => format!("Unmount {folder}, so that process {pid} ends, and mount it again"),
        }
    }
}

/// Those among `mounts` that are of the pool's volumes, and connected to no daemon.
pub(super) async fn disconnected(
    host: &dyn Host,
    view: &View,
    mounts: Vec<ClientMount>,
) -> Vec<NodeMount> {
    let mut found = Vec::new();
    for mount in mounts {
        let is_lost = mount.daemon.is_none() && view.volume(&mount.volume).is_some();
        if is_lost && is_of_pool(host, view, &mount.server).await {
            found.push(mount.into());
        }
    }
    found
}

/// Mounts of the pool's volumes that cannot load further translators. Such a mount keeps its former
/// ones at a change that needs a new one, and stays connected.
pub(super) async fn of_removed_version(
    host: &dyn Host,
    view: &View,
    mounts: Vec<ClientMount>,
) -> Vec<NodeMount> {
    let mut found = Vec::new();
    for mount in mounts {
        if view.volume(&mount.volume).is_some()
            && host.loaded_files(mount.pid).await == LoadedFiles::Removed
            && is_of_pool(host, view, &mount.server).await
        {
            found.push(mount.into());
        }
    }
    found
}

/// A volume of another pool may have the same name.
async fn is_of_pool(host: &dyn Host, view: &View, server: &String) -> bool {
    let mut names = view.peers.values().flat_map(|peer| &peer.hostnames);
    if names.clone().any(|name| name == server) || host.is_local(server).await.unwrap_or(false) {
        return true;
    }
    let addresses = host.addresses(server).await.unwrap_or_default();
    while let Some(name) = names.next().filter(|_| !addresses.is_empty()) {
        let known = host.addresses(name).await.unwrap_or_default();
        if known.iter().any(|address| addresses.contains(address)) {
            return true;
        }
    }
    false
}

/// Those of one volume, or of all, that do not connect within ten seconds. Returns at once if all are connected.
pub async fn stay_disconnected(
    host: &dyn Host,
    view: &View,
    volume: Option<&str>,
) -> Vec<NodeMount> {
    let until = Instant::now() + RECONNECT_TIME;
    let mut found = disconnected(host, view, host.client_mounts().await).await;
    found.retain(|mount| volume.is_none_or(|volume| mount.volume == volume));
    while !found.is_empty() && Instant::now() < until {
        sleep(LOOK_AGAIN).await;
        let now = disconnected(host, view, host.client_mounts().await).await;
        found.retain(|mount| now.contains(mount));
    }
    found
}

/// Tells mounts that stay disconnected from those that are between two daemons, without waiting.
#[derive(Debug, Default)]
pub(super) struct MountWatch(Vec<(NodeMount, Instant)>);

impl MountWatch {
    /// Those of `found` that every look has found for [`RECONNECT_TIME`].
    pub fn note(&mut self, found: Vec<NodeMount>, now: Instant) -> Vec<NodeMount> {
        let with_time = |mount: NodeMount| {
            let known = self.0.iter().find(|(known, _)| *known == mount);
            (mount, known.map_or(now, |(_, since)| *since))
        };
        self.0 = found.into_iter().map(with_time).collect();
        let lasting = self.0.iter().filter(|(_, since)| now - *since >= RECONNECT_TIME);
        lasting.map(|(mount, _)| mount.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mount_between_two_daemons_is_not_named() {
        let mount = || vec![NodeMount { volume: "v".into(), folder: "/m".into(), pid: 7 }];
        let (mut watch, start) = (MountWatch::default(), Instant::now());
        let mut check = |at_s, found, named: usize| {
            assert_eq!(watch.note(found, start + Duration::from_secs(at_s)).len(), named, "{at_s}");
        };
        check(0, mount(), 0);
        check(5, vec![], 0);
        check(15, mount(), 0);
        check(30, mount(), 1);
        check(45, vec![], 0);
    }
}
