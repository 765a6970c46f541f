//! From what `glusterd check` has seen to what it says.
//!
//! Pure. A finding wants something done and makes the command fail; a note only tells.

use crate::health::CLOCK_AHEAD_MAX_S;
use crate::model::daemon_port;
use crate::store::View;

/// The store, the mirror and the logs of a daemon need room; less is a full disk soon.
const FREE_BYTES_MIN: u64 = 256 << 20;

/// How a peer of the files was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerFinding {
    NoAddress,
    NoAnswer,
    /// Somebody takes connections there, and no call over TLS is answered.
    NoHandshake,
    /// A daemon with another uuid has its address.
    OtherNode,
    /// Stock's daemon, or an earlier build of this one.
    OtherDaemon,
    /// `machine` is `None` if the peer does not tell this node of it.
    Present {
        op_version_max: u32,
        machine: Option<PeerMachine>,
    },
}

/// A peer's machine, compared with this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerMachine {
    /// Negative if it is behind.
    pub clock_ahead_s: i64,
    /// On the disk under its working directory.
    pub free_bytes: Option<u64>,
}

/// What was seen from one node.
#[derive(Clone, Debug)]
pub struct CheckedNode<'a> {
    /// What its files say.
    pub view: &'a View,
    pub workdir: String,
    pub free_bytes: Option<u64>,
    /// The coordination service of its settings, and the one that it has used last.
    pub url: &'a str,
    pub last_url: Option<String>,
    pub has_built_in_store: bool,
    /// Volumes whose files another daemon has changed since this one ran.
    pub changed_by_others: Vec<String>,
    pub peers: &'a [(String, PeerFinding)],
}

impl CheckedNode<'_> {
    pub fn findings(&self) -> Vec<String> {
        let mut found: Vec<String> =
            self.peers.iter().flat_map(|(name, found)| self.of_peer(name, *found)).collect();
        found.extend(self.of_op_version("this node", self.view.release.op_version_max()));
        found.extend(self.of_server_quorum());
        found.extend(self.of_other_service());
        found.extend(self.of_bricks_without_member());
        if self.free_bytes.is_some_and(|free| free < FREE_BYTES_MIN) {
            found.push(format!("{}: nearly full", self.workdir));
        }
        found
    }

    /// Stock's daemon goes by the host's name then, so it may have been so for years.
    fn of_bricks_without_member(&self) -> impl Iterator<Item = String> {
        let is_foreign = |node| node != self.view.me && !self.view.peers.contains_key(&node);
        self.view.volumes.values().filter_map(move |volume| {
            let brick = volume.bricks.iter().find(|brick| is_foreign(brick.node))?;
            Some(format!(
                "{} of {} is noted with the uuid {}, which is no member's, so no node starts it. If {} has got another uuid, write that \
                 behind 'uuid=' into the files of its bricks in vols/{1}/bricks, on all nodes",
                brick.spec(),
                volume.name,
                brick.node,
                brick.host
            ))
        })
    }

    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        let untold = self.peers_that(|found| {
            matches!(found, PeerFinding::OtherDaemon | PeerFinding::Present { machine: None, .. })
        });
        if !untold.is_empty() {
            notes.push(format!(
                "Clock and disk of {untold} were not looked at: the glusterd there does not tell of them."
            ));
        }
        if !self.changed_by_others.is_empty() {
            notes.push(format!(
                "Another daemon has changed {} since this one ran. That is taken over at the next start; if the \
                 pool has changed the same, 'glusterd coordinator keep' decides.",
                self.changed_by_others.join(", ")
            ));
        }
        if self.has_built_in_store && !self.url.starts_with("local:") {
            notes.push(format!(
                "{}/coordination/local holds a built-in store that is not in use. It can be removed once the pool \
                 works with {}.",
                self.workdir, self.url
            ));
        }
        notes
    }

    fn of_peer(&self, name: &str, found: PeerFinding) -> Vec<String> {
        match found {
            PeerFinding::NoAddress => {
                vec![format!("{name}: the name has no address here (/etc/hosts, DNS)")]
            }
            PeerFinding::NoAnswer => vec![format!(
                "{name}: no glusterd answers at port {}; if it runs there, a firewall is in the way",
                daemon_port()
            )],
            PeerFinding::NoHandshake => vec![format!(
                "{name}: port {} is open, and no glusterd answers there over TLS; see that each node has secure-access, and the \
                 other's certificate or its authority in glusterfs.ca",
                daemon_port()
            )],
            PeerFinding::OtherNode => vec![format!(
                "{name}: a node with another uuid answers there; see where the name leads, and \
                 'gluster system:: uuid get' on that machine"
            )],
            PeerFinding::OtherDaemon => Vec::new(),
            PeerFinding::Present { op_version_max, machine } => {
                let of_machine = machine.iter().flat_map(|machine| machine.findings(name));
                self.of_op_version(name, op_version_max).into_iter().chain(of_machine).collect()
            }
        }
    }

    fn of_op_version(&self, name: &str, op_version_max: u32) -> Option<String> {
        let op_version = self.view.op_version();
        (op_version_max < op_version).then(|| {
            format!(
                "{name}: its GlusterFS knows op-version {op_version_max} at most, and the pool is at {op_version}: \
                 install a later release there"
            )
        })
    }

    /// Stock's daemon ends the bricks of such volumes as soon as it misses too many peers.
    fn of_server_quorum(&self) -> Option<String> {
        let stock = self.peers_that(|found| found == PeerFinding::OtherDaemon);
        let volumes: Vec<&str> =
            self.view.under_server_quorum().map(|volume| volume.name.as_str()).collect();
        if stock.is_empty() || volumes.is_empty() {
            return None;
        }
        let answers = |found: &PeerFinding| {
            matches!(found, PeerFinding::OtherDaemon | PeerFinding::Present { .. })
        };
        let running = self.peers.iter().filter(|(_, found)| answers(found)).count();
        let advice = match running >= self.view.server_quorum() {
            true => {
                "exchange one node at a time, and the next one when 'gluster peer status' there shows all as connected"
            }
            false => {
                "the other nodes that run are no quorum while this one is exchanged, and writes would fail. Until all are \
                 exchanged: 'gluster volume set VOLUME cluster.server-quorum-type none'"
            }
        };
        Some(format!(
            "cluster.server-quorum-type is server for {}, and the glusterd of GlusterFS still runs on {stock}: {advice}",
            volumes.join(", ")
        ))
    }

    fn of_other_service(&self) -> Option<String> {
        let has_pool = self.view.others().next().is_some() || !self.view.volumes.is_empty();
        let (url, last) = (self.url, self.last_url.as_deref()?);
        (has_pool && last != url).then(|| {
            format!(
                "this node has used {last} last, and its settings name {url}: unless the pool was moved there \
                 ('glusterd coordinator copy'), put 'url' in glusterd.toml right"
            )
        })
    }

    /// Their names, with commas between them.
    fn peers_that(&self, is_meant: impl Fn(PeerFinding) -> bool) -> String {
        let meant = self.peers.iter().filter(|(_, found)| is_meant(*found));
        meant.map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(", ")
    }
}

impl PeerMachine {
    fn findings(&self, name: &str) -> Vec<String> {
        let mut found = Vec::new();
        let seconds = self.clock_ahead_s.unsigned_abs();
        if seconds > CLOCK_AHEAD_MAX_S {
            let side = if self.clock_ahead_s > 0 { "ahead of" } else { "behind" };
            found.push(format!(
                "{name}: its clock is {seconds} s {side} this node's: 'timedatectl set-ntp true' on both"
            ));
        }
        if self.free_bytes.is_some_and(|free| free < FREE_BYTES_MIN) {
            found.push(format!("{name}: the disk under its working directory is nearly full"));
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample::{view, volume};

    fn node<'a>(view: &'a View, peers: &'a [(String, PeerFinding)]) -> CheckedNode<'a> {
        CheckedNode {
            view,
            workdir: "/w".to_owned(),
            free_bytes: Some(FREE_BYTES_MIN),
            url: "local:",
            last_url: None,
            has_built_in_store: true,
            changed_by_others: Vec::new(),
            peers,
        }
    }

    #[track_caller]
    fn check(said: Vec<String>, parts: &[&str]) {
        assert_eq!(said.len(), parts.len(), "{said:?}");
        assert!(said.iter().zip(parts).all(|(text, part)| text.contains(part)), "{said:?}");
    }

    #[test]
    fn what_is_wrong_with_a_peer_is_named() {
        let view = view(vec![]);
        let of =
            |found, parts: &[&str]| check(node(&view, &[("b".into(), found)]).findings(), parts);
        let present = |op_version_max, clock_ahead_s, free_bytes| PeerFinding::Present {
            op_version_max,
            machine: Some(PeerMachine { clock_ahead_s, free_bytes }),
        };
        of(PeerFinding::NoAnswer, &["b: no glusterd answers"]);
        of(PeerFinding::NoAddress, &["b: the name has no address"]);
        of(PeerFinding::OtherNode, &["b: a node with another uuid"]);
        of(PeerFinding::OtherDaemon, &[]);
        let now = view.op_version();
        of(present(now, 2, None), &[]);
        of(present(now, -3, Some(1)), &["3 s behind", "nearly full"]);
        of(present(now - 1, 0, None), &["b: its GlusterFS knows op-version"]);
    }

    #[test]
    fn server_quorum_matters_while_stocks_daemon_runs_somewhere() {
        let mut with_quorum = volume("v", &["/b"]);
        with_quorum.options.set("cluster.server-quorum-type", "server");
        let (with_quorum, without) = (view(vec![with_quorum]), view(vec![volume("v", &["/b"])]));
        let stock = [("b".to_owned(), PeerFinding::OtherDaemon)];
        check(node(&with_quorum, &stock).findings(), &["server for v, and the glusterd of"]);
        check(node(&with_quorum, &stock).notes(), &["Clock and disk of b were not"]);
        check(node(&with_quorum, &[]).findings(), &[]);
        check(node(&without, &stock).findings(), &[]);
        let of_two = crate::supervise::sample::with_other(with_quorum.clone());
        check(node(&of_two, &stock).findings(), &["are no quorum while this one is exchanged"]);
        check(node(&with_quorum, &stock).findings(), &["one node at a time"]);
    }

    #[test]
    fn a_brick_of_no_member_is_named() {
        let mut foreign = volume("v", &["/b"]);
        foreign.bricks[0].node = crate::supervise::sample::OTHER;
        check(node(&view(vec![foreign]), &[]).findings(), &["which is no member's"]);
    }

    #[test]
    fn former_stores_are_named() {
        let (in_use, empty) = (view(vec![volume("v", &["/b"])]), view(vec![]));
        let moved = |view, last: &str| CheckedNode {
            url: "etcd://h",
            last_url: Some(last.to_owned()),
            ..node(view, &[])
        };
        check(moved(&in_use, "local:").findings(), &["has used local: last"]);
        check(moved(&empty, "local:").findings(), &[]);
        check(moved(&in_use, "etcd://h").findings(), &[]);
        check(moved(&in_use, "etcd://h").notes(), &["/w/coordination/local holds"]);
        let changed = CheckedNode { changed_by_others: vec!["v".into()], ..node(&in_use, &[]) };
        check(changed.notes(), &["Another daemon has changed v"]);
    }
}
