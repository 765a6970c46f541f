//! Members of the pool and what holds for all of them.

use super::names::NodeId;
use super::op_version::OP_VERSION_10;
use super::option_list::OptionList;
use super::rename::HostRename;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU16, Ordering};

/// Where every daemon listens for its peers, clients and mounts, unless a setting says otherwise.
pub const DAEMON_PORT: u16 = 24007;

static LISTEN_PORT: AtomicU16 = AtomicU16::new(DAEMON_PORT);

/// The port of this pool's daemons. No record tells it: all nodes have the same setting, so it is the one
/// that this daemon listens on itself.
pub fn daemon_port() -> u16 {
    LISTEN_PORT.load(Ordering::Relaxed)
}

/// For programs that fetch their volfile from this daemon.
pub fn server_port() -> Option<String> {
    let port = daemon_port();
    (port != DAEMON_PORT).then(|| format!("--volfile-server-port={port}"))
}

/// To be called once, before anything connects.
pub fn set_daemon_port(port: u16) {
    LISTEN_PORT.store(port, Ordering::Relaxed);
}

/// Numbers and texts of `peer status`; xlators/mgmt/glusterd/src/glusterd-sm.c (v10.3).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "bool", into = "bool")]
pub enum PeerState {
    #[default]
    Befriended = 3,
    Detaching = 7,
}

/// Whether a member is being detached, as its record says.
impl From<PeerState> for bool {
    fn from(state: PeerState) -> bool {
        state == PeerState::Detaching
    }
}

impl From<bool> for PeerState {
    fn from(is_detaching: bool) -> PeerState {
        if is_detaching { PeerState::Detaching } else { PeerState::Befriended }
    }
}

impl PeerState {
    pub fn code(self) -> u32 {
        self as u32
    }

    pub fn text(self) -> &'static str {
        match self {
            PeerState::Befriended => "Peer in Cluster",
            PeerState::Detaching => "Peer detach in progress",
        }
    }
}

/// A member record. The first host name is the one shown; the others are further names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    pub id: NodeId,
    pub hostnames: Vec<String>,
    #[serde(default, rename = "detaching")]
    pub state: PeerState,
}

impl Peer {
    /// Sentences for users, about a `name` that is taken for this peer and does not lead to it.
    pub fn advice_on_wrong_name(&self, name: &str) -> String {
        let correct = "Correct the name in DNS or /etc/hosts.";
        let other = self.hostnames.iter().find(|known| *known != name);
        match other.filter(|_| self.hostnames.iter().any(|known| known == name)) {
            Some(other) => format!(
                "{correct} If it is not that node's any more: 'glusterd node rename {name} {other} --yes'"
            ),
            None => correct.to_owned(),
        }
    }
}

/// What `volume set all` changes, and the pool's op-version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Global {
    pub op_version: u32,
    /// `global-option-version` of the options file: grows by one at every change.
    pub version: u32,
    pub options: OptionList,
    /// Number of the last sweep that was made.
    #[serde(default)]
    pub swept: u64,
    /// Sweeps that some volume's record may lack, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sweeps: Vec<Sweep>,
    /// The peers that stock's daemon had rejected on some node, until their files are taken over. Those files cannot say it:
    /// stock's daemon forgets a rejection when it meets this daemon.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub rejected: BTreeSet<NodeId>,
    /// Members that stock's daemon did not count for server quorum, and that have not taken part in the pool since: it has detached or
    /// rejected them, or their probe was never finished.
    #[serde(default, rename = "detached", skip_serializing_if = "BTreeSet::is_empty")]
    pub without_vote: BTreeSet<NodeId>,
}

/// A change of every volume of the pool in one record, however many volumes there are: whoever
/// reads a volume's record puts the sweeps on top that it has not taken in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sweep {
    pub number: u64,
    #[serde(flatten)]
    pub change: SweepChange,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SweepChange {
    /// Options set in this order.
    Set(Vec<(String, String)>),
    /// What a risen op-version of the pool brings into volumes.
    OpVersion(u32),
    /// A node has another name.
    Rename(HostRename),
}

impl Global {
    /// Adds a sweep.
    pub fn sweep(&mut self, change: SweepChange) {
        self.swept += 1;
        self.sweeps.push(Sweep { number: self.swept, change });
    }
}

impl Default for Global {
    fn default() -> Global {
        Global {
            op_version: OP_VERSION_10,
            version: 0,
            options: OptionList::default(),
            swept: 0,
            sweeps: Vec::new(),
            rejected: BTreeSet::new(),
            without_vote: BTreeSet::new(),
        }
    }
}
