//! Members that run stock's daemon, as long as they are connected to this one.

use super::View;
use crate::model::{NodeId, OptionList, VolumeId};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use tokio::sync::watch;

#[derive(Debug, Default)]
pub struct StockMembers {
    /// By the number of the connection, with the address that it comes from.
    connected: watch::Sender<BTreeMap<u64, (NodeId, IpAddr)>>,
    /// Members that have a session, though this daemon does not answer at their port.
    exchanged: Mutex<BTreeSet<NodeId>>,
    /// What they have said last, until they use the coordination service again.
    volumes: watch::Sender<BTreeMap<NodeId, StockVolumes>>,
}

/// What such a member says that it has, and from where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StockVolumes {
    pub at: IpAddr,
    pub volumes: Vec<StockVolume>,
}

/// A volume as such a member has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StockVolume {
    pub name: String,
    pub id: VolumeId,
    pub version: u32,
    /// Id, node and path of each brick, in the volume's order. Empty if the member has not told all of that.
    pub bricks: Vec<(String, NodeId, String)>,
    /// `None`: the member has not told all of them.
    pub options: Option<OptionList>,
}

impl StockMembers {
    pub fn connected(&self, connection: u64, node: NodeId, at: IpAddr) {
        self.connected.send_if_modified(|known| known.insert(connection, (node, at)).is_none());
    }

    pub fn disconnected(&self, connection: u64) {
        self.connected.send_if_modified(|known| known.remove(&connection).is_some());
    }

    pub fn connections(&self) -> watch::Receiver<BTreeMap<u64, (NodeId, IpAddr)>> {
        self.connected.subscribe()
    }

    /// At the ports of these members this daemon does not answer, though their sessions have not ended.
    pub fn set_exchanged(&self, members: BTreeSet<NodeId>) {
        *self.exchanged.lock() = members;
    }

    /// How the members of `view` among them are called, each once. Any user of a member can say what stock's daemon says, so
    /// a member with a session counts only when its port has been asked.
    pub fn names(&self, view: &View) -> Vec<String> {
        let is_credible =
            |node| !view.alive.contains(&node) || self.exchanged.lock().contains(&node);
        let peers = view.others().filter(|peer| self.is_connected(peer.id) && is_credible(peer.id));
        peers.filter_map(|peer| peer.hostnames.first().cloned()).collect()
    }

    pub fn is_connected(&self, node: NodeId) -> bool {
        self.connected.borrow().values().any(|(known, _)| *known == node)
    }

    /// The member has these volumes; `None`: it runs stock's daemon no more.
    pub fn set_volumes(&self, node: NodeId, volumes: Option<StockVolumes>) {
        self.volumes.send_modify(|known| match volumes {
            Some(volumes) => drop(known.insert(node, volumes)),
            None => drop(known.remove(&node)),
        });
    }

    pub fn volumes(&self) -> watch::Receiver<BTreeMap<NodeId, StockVolumes>> {
        self.volumes.subscribe()
    }
}
