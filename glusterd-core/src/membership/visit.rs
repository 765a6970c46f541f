//! Looks for the peers of this node at their daemons' port, whatever runs there.

use super::invite::{CallingEnd, RemoteDaemon};
use super::missing::{PeerPresence, Presence};
use crate::host::{Contact, Host};
use crate::model::{NodeId, Peer, daemon_port};
use crate::store::View;
use futures_util::{StreamExt, stream};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Nodes looked for at a time.
const VISITS: usize = 32;
/// Who is there takes a connection in this time; a start does not wait for machines that are off.
const AT_ONCE: Duration = Duration::from_secs(1);
/// A daemon that has taken a connection answers within so many times as long, if that is more than [`AT_ONCE`].
const ROUND_TRIPS_MAX: u32 = 8;

/// How long a peer is waited for once its addresses are known.
#[derive(Clone, Copy, Debug)]
enum VisitWait {
    Full,
    Short,
}

impl VisitWait {
    /// `None`: the wait is short, and the step has outlasted `limit`.
    async fn step<T>(self, limit: Duration, step: impl Future<Output = T>) -> Option<T> {
        match self {
            VisitWait::Full => Some(step.await),
            VisitWait::Short => timeout(limit, step).await.ok(),
        }
    }
}

/// A peer as this node finds it.
pub struct Visited {
    pub peer: PeerPresence,
    /// A daemon of this kind with the peer's uuid, and a built-in store.
    pub remote: Option<RemoteDaemon>,
    /// The pool is changed through the peer by another coordination service than the built-in store.
    pub has_moved: bool,
}

impl Visited {
    /// Whether the peer has a pool that it can change, by whichever service.
    pub fn has_begun(&self) -> bool {
        self.has_moved || self.peer.presence == Presence::Begun
    }
}

/// All peers of `view`, in the order of their uuids.
pub async fn visits(host: &Arc<dyn Host>, here: &CallingEnd, view: &View) -> Vec<Visited> {
    let (peers, here) = (Vec::from_iter(view.others().cloned()), &here.known_as_in(view));
    let visits = stream::iter(peers).map(|peer| visit(host, here, view.me, peer, VisitWait::Full));
    visits.buffered(VISITS).collect().await
}

/// The same for one of them; `None`: it is no peer.
pub async fn visit_of(
    host: &Arc<dyn Host>,
    here: &CallingEnd,
    view: &View,
    node: NodeId,
) -> Option<Visited> {
    let peer = view.others().find(|peer| peer.id == node)?.clone();
    Some(visit(host, &here.known_as_in(view), view.me, peer, VisitWait::Full).await)
}

/// The same for some of them; those that do not answer at once count as silent. A slow name service is waited for.
pub async fn visits_of(
    host: &Arc<dyn Host>,
    here: &CallingEnd,
    view: &View,
    is_meant: impl Fn(&NodeId) -> bool,
) -> Vec<Visited> {
    let peers: Vec<Peer> = view.others().filter(|peer| is_meant(&peer.id)).cloned().collect();
    let visits = stream::iter(peers).map(|peer| visit(host, here, view.me, peer, VisitWait::Short));
    visits.buffered(VISITS).collect().await
}

/// The daemon that invites is up. Stock's may be stopped, or be kept busy by a container that speaks for it.
///
/// # Errors
/// No daemon answers for the peer that seems to invite.
pub(super) fn refuse_absent(found: &[Visited], inviter: NodeId) -> Result<(), String> {
    let is_absent = |it: &&Visited| {
        it.peer.node == inviter && matches!(it.peer.presence, Presence::Silent | Presence::Refused)
    };
    match found.iter().find(is_absent) {
        Some(Visited { peer, .. }) => {
            Err(format!("it does not find the daemon of {}, which invites it", peer.name))
        }
        None => Ok(()),
    }
}

/// A container or a guest on a peer has that peer's address too, and may call from a port of root's.
///
/// # Errors
/// The peer that seems to call runs stock's daemon.
pub(super) fn refuse_stock(found: &[Visited], caller: NodeId) -> Result<(), String> {
    match found.iter().find(|it| it.peer.node == caller && it.peer.presence == Presence::Stock) {
        Some(Visited { peer, .. }) => {
            Err(format!("its peer {} runs stock's glusterd, which invites nobody", peer.name))
        }
        None => Ok(()),
    }
}

/// By the first of its names that leads to it; else by one that leads to stock's daemon, or as it is by the first one.
async fn visit(
    host: &Arc<dyn Host>,
    here: &CallingEnd,
    me: NodeId,
    peer: Peer,
    wait: VisitWait,
) -> Visited {
    let mut first = None;
    for name in &peer.hostnames {
        let (presence, remote) = look(host, here, me, (peer.id, name), wait).await;
        let is_elsewhere = presence == Presence::OtherService;
        let has_moved = is_elsewhere && remote.as_ref().is_some_and(|it| it.about.ready == 1);
        let seen = PeerPresence { node: peer.id, name: name.clone(), presence };
        let remote = remote.filter(|_| !is_elsewhere);
        let found = Visited { peer: seen, remote, has_moved };
        if found.remote.is_some() || is_elsewhere {
            return found;
        }
        if first.is_none() || found.peer.presence == Presence::Stock {
            first = Some(found);
        }
    }
    first.unwrap_or_else(|| {
        let (node, name) = (peer.id, peer.id.to_string());
        let peer = PeerPresence { node, name, presence: Presence::NoAddress };
        Visited { peer, remote: None, has_moved: false }
    })
}

async fn look(
    host: &Arc<dyn Host>,
    here: &CallingEnd,
    me: NodeId,
    (peer, name): (NodeId, &str),
    wait: VisitWait,
) -> (Presence, Option<RemoteDaemon>) {
    if host.last_addresses(name).await.unwrap_or_default().is_empty() {
        return (Presence::NoAddress, None);
    }
    let begun = Instant::now();
    let at = match wait
        .step(AT_ONCE, host.contact(name, daemon_port()))
        .await
        .unwrap_or(Contact::Silent)
    {
        Contact::Accepted(address) => address,
        Contact::Refused => return (Presence::Refused, None),
        Contact::Silent | Contact::Untried => return (Presence::Silent, None),
    };
    let limit = AT_ONCE.max(begun.elapsed() * ROUND_TRIPS_MAX);
    let remote = match wait.step(limit, RemoteDaemon::connect_to(at, me, here)).await {
        Some(Ok(Some(remote))) => remote,
        Some(Ok(None)) => return (Presence::Stock, None),
        Some(Err(_)) | None => return (Presence::Silent, None),
    };
    if remote.node() != Some(peer) {
        return (Presence::OtherNode(remote.about.node), None);
    }
    if remote.about.invitable != 1 {
        return (Presence::OtherService, Some(remote));
    }
    let presence = match remote.about.ready {
        1 if remote.is_free() => Presence::Waits,
        1 => Presence::Begun,
        _ => Presence::NotReady,
    };
    (presence, Some(remote))
}
