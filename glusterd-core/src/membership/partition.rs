//! Finds members that have a session and are out of this node's reach: etcd or ZooKeeper may have a network of their own.
//!
//! Server quorum is there to keep both sides of a partition from taking writes, so such members must not count for it. Any sign of a
//! member's machine speaks for it, since bricks end for the lack of one. See docs/decisions/0169.

use super::members::Members;
use crate::host::{Contact, Host};
use crate::model::{NodeId, Peer, Volume, daemon_port};
use crate::store::{Store, View};
use coord_api::Health;
use futures_util::future::{BoxFuture, join_all};
use futures_util::{StreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Between two looks while all members answer.
const SAMPLE_PAUSE: Duration = Duration::from_secs(5);
/// Members of such a look. Where half of all are out of reach, eight miss that once in 256 times, and the next look takes others.
const SAMPLE_MAX: usize = 8;
/// Between two looks at all members, while one is missed.
const PAUSE: Duration = Duration::from_secs(1);
/// A member is out of reach when it has been missed for so long. A switch restarts in 20 seconds, and clients give a brick up after 42.
const SILENCE: Duration = Duration::from_secs(25);
/// Members that are tried at a time.
const DIALS_MAX: usize = 64;

/// Asks a member by the coordination service at which ports some of its bricks run. Empty if it does not say.
pub type BrickPorts = Arc<dyn Fn(NodeId) -> BoxFuture<'static, Vec<u16>> + Send + Sync>;

/// What looks for the members.
pub struct PartitionWatch {
    pub store: Arc<Store>,
    pub host: Arc<dyn Host>,
    pub members: Arc<Members>,
    pub brick_ports: BrickPorts,
}

/// What the looks so far have found.
#[derive(Default)]
struct MissedMembers {
    /// Since when a member has not answered. It stays when the member loses its session: its bricks may run on.
    since: BTreeMap<NodeId, Instant>,
    /// At the last look. Those without a session count too: they may run stock's daemon, or have lost only the service.
    answering: BTreeSet<NodeId>,
    /// As each member has said them last: the service may be slow when they are needed.
    ports: BTreeMap<NodeId, Vec<u16>>,
}

impl MissedMembers {
    /// Whether a member that has a session is missed. Others may be off for weeks.
    fn has_any_with_session(&self, view: &View) -> bool {
        self.since.keys().any(|node| view.alive.contains(node))
    }
}

impl PartitionWatch {
    /// Runs until the store is closed.
    pub async fn run(self) {
        let (mut missed, mut cut_off) = (MissedMembers::default(), BTreeSet::new());
        for round in 0.. {
            let is_urgent = missed.has_any_with_session(&self.store.view());
            sleep(if is_urgent { PAUSE } else { SAMPLE_PAUSE }).await;
            if self.store.health_of_service() == Health::Closed {
                return;
            }
            let view = self.store.view();
            if self.store.is_counting() {
                // `reachability.rs` counts meanwhile.
                missed.since.retain(|node, _| cut_off.contains(node));
                continue;
            }
            match guarded(&view).next() {
                Some(_) => self.look(&view, &mut missed, round).await,
                None => missed = MissedMembers::default(),
            }
            // Members without a session may not have been looked for here.
            let reached = &cut_off - &self.store.cut_off();
            missed.since.retain(|node, _| !reached.contains(node));
            let lasting = missed.since.iter().filter(|(_, since)| since.elapsed() >= SILENCE);
            let mut found =
                without_vote(&view, lasting.map(|(node, _)| *node).collect(), &missed.answering);
            // Members without a session are for `reachability.rs`. Those that were cut off stay so, should their sessions return.
            found.retain(|node| view.alive.contains(node) || cut_off.contains(node));
            if cut_off.is_empty() && !found.is_empty() {
                let names = Vec::from_iter(
                    found.iter().flat_map(|it| view.peers.get(it)?.hostnames.first()),
                );
                tracing::warn!(
                    ?names,
                    "these members reach the coordination service, and this node reaches neither their glusterd nor their bricks: it has no server quorum"
                );
            }
            cut_off = found;
            self.store.set_cut_off(&cut_off);
        }
    }

    async fn look(&self, view: &View, missed: &mut MissedMembers, round: usize) {
        let mut peers = Vec::from_iter(view.others());
        if !missed.has_any_with_session(view) {
            peers.retain(|peer| view.alive.contains(&peer.id));
            let first = (round * SAMPLE_MAX).checked_rem(peers.len()).unwrap_or(0);
            peers.rotate_left(first);
            peers.truncate(SAMPLE_MAX);
        }
        let (begun, before) = (Instant::now(), &*missed);
        let look = async |peer: &Peer| {
            let known = before.ports.get(&peer.id).cloned().unwrap_or_default();
            let asked = async {
                let is_missed =
                    before.since.contains_key(&peer.id) && view.alive.contains(&peer.id);
                if is_missed { (self.brick_ports)(peer.id).await } else { Vec::new() }
            };
            let (is_there, ports) = tokio::join!(self.is_there(view, peer, &known), asked);
            (peer.id, is_there, if ports.is_empty() { known } else { ports })
        };
        let looks = stream::iter(Vec::from_iter(peers.into_iter().map(look)));
        let found: Vec<_> = looks.buffer_unordered(DIALS_MAX).collect().await;
        missed.since.retain(|node, _| view.peers.contains_key(node));
        missed.answering.clear();
        for (node, is_there, ports) in found {
            missed.ports.insert(node, ports);
            if is_there {
                missed.answering.insert(node);
                missed.since.remove(&node);
            } else {
                missed.since.entry(node).or_insert(begun);
            }
        }
    }

    /// Whether the member's daemon or one of its bricks takes a connection; or whether this node cannot tell.
    async fn is_there(&self, view: &View, peer: &Peer, brick_ports: &[u16]) -> bool {
        let former = self.members.former_addresses(peer).await;
        let names = view.names_of(peer.id).into_iter().cloned();
        let hosts = Vec::from_iter(names.chain(former.iter().map(ToString::to_string)));
        let ports = Vec::from_iter(brick_ports.iter().copied().chain([daemon_port()]));
        let dials =
            hosts.iter().flat_map(|host| ports.iter().map(|port| self.host.contact(host, *port)));
        let lookups = hosts.iter().map(|host| self.host.last_addresses(host));
        // A machine whose firewall has no room for further connections finds itself silent as well.
        let own = self.host.contact("127.0.0.1", daemon_port());
        let (found, addresses, own) = tokio::join!(join_all(dials), join_all(lookups), own);
        found.iter().any(|contact| matches!(contact, Contact::Accepted(_) | Contact::Untried))
            || own == Contact::Silent
            || addresses.iter().flatten().all(Vec::is_empty)
    }
}

/// The started volumes with bricks here that want server quorum.
fn guarded(view: &View) -> impl Iterator<Item = &Arc<Volume>> {
    view.under_server_quorum()
        .filter(|it| it.is_started() && it.local_bricks(view.me).next().is_some())
}

/// The members that are out of reach, if the others are no quorum. None while this node reaches all bricks of its volumes: nobody
/// writes to those apart from it then.
fn without_vote(
    view: &View,
    mut out_of_reach: BTreeSet<NodeId>,
    answering: &BTreeSet<NodeId>,
) -> BTreeSet<NodeId> {
    let is_split =
        guarded(view).flat_map(|it| &it.bricks).any(|it| out_of_reach.contains(&it.node));
    if !is_split || view.is_server_quorum(&(&(&view.alive - &out_of_reach) | answering)) {
        out_of_reach.clear();
    }
    out_of_reach
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample::{self, ME, OTHER};

    #[test]
    fn members_lose_their_votes_only_where_a_volume_is_split_and_too_few_are_left() {
        let [third, fourth] = [3, 4].map(|id| NodeId(uuid::Uuid::from_u128(id)));
        let mut volume = sample::volume("v", &["/a", "/b"]);
        volume.bricks[1].node = OTHER;
        volume.options.set("cluster.server-quorum-type", "server");
        let mut view = sample::view(vec![volume]);
        let peer = |id| (id, Peer { id, hostnames: Vec::new(), state: Default::default() });
        view.peers = Arc::new([ME, OTHER, third, fourth].map(peer).into());
        view.alive = view.peers.keys().copied().collect();
        let check = |view: &View, missed: &[NodeId], answering: &[NodeId], want: usize| {
            let [missed, answering] = [missed, answering].map(|it| it.iter().copied().collect());
            assert_eq!(without_vote(view, missed, &answering).len(), want, "{answering:?}");
        };
        check(&view, &[OTHER], &[], 0);
        check(&view, &[third, fourth], &[], 0);
        check(&view, &[OTHER, third], &[], 2);
        view.alive.remove(&fourth);
        check(&view, &[OTHER], &[], 1);
        check(&view, &[OTHER], &[fourth], 0);
    }
}
