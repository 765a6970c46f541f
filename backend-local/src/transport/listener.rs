//! The listener of a master: admits members, and no more connections than it can serve.
//!
//! Connections that have not proven a key yet are few, and shared out by where they come from. Members' addresses
//! have a share of their own, so that connections from elsewhere do not keep members out, and ports that only root can
//! use have their own shares, so that users of a machine do not keep its daemon out.

use crate::consensus::node::RaftNode;
use crate::transport::admission::ListenerIdentity;
use crate::transport::credentials::{CallerIdentity, NodeCredentials};
use crate::transport::dial::{ByteStream, HANDSHAKE_TIMEOUT, MessageHalves};
use crate::transport::frames;
use crate::transport::keys::FormerSecret;
use crate::transport::own_records;
use crate::transport::protocol::{HELLO_MAX, Hello, HelloReply};
use crate::transport::server_connection;
use crate::transport::shared_port::{IncomingConnection, SharedPort};
use coord_api::is_root_port;
use futures_util::future::join_all;
use gluster_tls::Tls;
use parking_lot::Mutex;
use replicated_state::codec::read_message;
use std::collections::{HashMap, HashSet};
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_util::sync::CancellationToken;

/// Connections that have not proven a key yet, in all and from one source; as many again from ports of root's.
const UNPROVEN_MAX: usize = 256;
const UNPROVEN_PER_SOURCE: usize = 16;
/// The same from a member's address.
const UNPROVEN_PER_MEMBER: usize = 64;
/// Addresses of members that are remembered.
const MEMBER_ADDRESSES_MAX: usize = 10_000;
/// Connections in all.
const CONNECTIONS_MAX: usize = 4096;
/// Pause after the system has refused a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// Pause before members' names are looked up again if one of them is not known.
const LOOKUP_PAUSE: Duration = Duration::from_secs(30);

/// What a listener needs beside its address.
#[derive(Clone, Debug)]
pub struct ListenerConfig {
    pub credentials: Arc<NodeCredentials>,
    pub former_secret: Option<FormerSecret>,
    /// Stock's certificates, which both ends show as well where management is encrypted.
    pub tls: Option<Tls>,
    /// The daemon's port, if it passes the store's connections on.
    pub shared_port: Option<SharedPort>,
}

/// Listens on `address` (`host:port`, port 0 for any), or receives the connections of a shared port. It runs on the
/// member's own threads until the member stops, or cannot serve any more because its disk fails.
///
/// # Errors
/// The address cannot be resolved, or is not free.
pub async fn listen(
    address: &str,
    node: &Arc<RaftNode>,
    config: ListenerConfig,
) -> io::Result<SocketAddr> {
    let ListenerConfig { credentials, former_secret, tls, shared_port } = config;
    let (address, listener) = match &shared_port {
        Some(_) => {
            let found = tokio::net::lookup_host(address).await?.next();
            (found.ok_or(io::ErrorKind::AddrNotAvailable)?, None)
        }
        None => {
            let listener = TcpListener::bind(address).await?;
            (listener.local_addr()?, Some(listener.into_std()?))
        }
    };
    let cluster = node.identity.cluster;
    let acceptor = ConnectionAcceptor {
        node: Arc::downgrade(node),
        identity: Arc::new(ListenerIdentity { cluster, credentials, former_secret }),
        tls,
        closing: node.child_token(),
        unproven: Arc::default(),
        connections: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
    };
    let incoming = shared_port.as_ref().map(SharedPort::listen);
    node.spawn(async move {
        // Registered with this runtime: the caller's may end before the member.
        let source = match (listener, incoming) {
            (Some(listener), _) => TcpListener::from_std(listener).map(ConnectionSource::Own),
            (None, Some(incoming)) => Ok(ConnectionSource::Shared(incoming)),
            (None, None) => Err(io::ErrorKind::NotConnected.into()),
        };
        match source {
            Ok(source) => acceptor.run(source).await,
            Err(error) => tracing::error!(%error, "the store's listener"),
        }
    });
    Ok(address)
}

/// Where connections come from.
enum ConnectionSource {
    Own(TcpListener),
    Shared(mpsc::Receiver<IncomingConnection>),
}

impl ConnectionSource {
    async fn next(&mut self) -> io::Result<(TcpStream, SocketAddr)> {
        match self {
            ConnectionSource::Own(listener) => listener.accept().await,
            ConnectionSource::Shared(incoming) => match incoming.recv().await {
                Some((stream, from)) => Ok((TcpStream::from_std(stream)?, from)),
                // Another listener receives the port's connections by now.
                None => std::future::pending().await,
            },
        }
    }
}

/// Connections that have not proven a key yet, by where they come from.
#[derive(Debug, Default)]
struct UnprovenConnections {
    counts: HashMap<UnprovenGroup, usize>,
    /// From other ports, and from those of root's.
    strangers: [usize; 2],
    members: HashSet<IpAddr>,
}

/// Where a connection comes from, and whether from a port that only root can use.
type UnprovenGroup = (ConnectionOrigin, bool);

/// Connections that are counted together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum ConnectionOrigin {
    Member(IpAddr),
    /// An address of IPv4, or all of a /64 of IPv6, of which one host may use any address.
    Stranger(IpAddr),
}

impl UnprovenConnections {
    fn origin(&self, from: IpAddr) -> ConnectionOrigin {
        match from.to_canonical() {
            address if self.members.contains(&address) => ConnectionOrigin::Member(address),
            IpAddr::V6(ip) => {
                let network = ip.to_bits() & !u128::from(u64::MAX);
                ConnectionOrigin::Stranger(Ipv6Addr::from_bits(network).into())
            }
            address => ConnectionOrigin::Stranger(address),
        }
    }

    fn learn(&mut self, members: impl IntoIterator<Item = IpAddr>) {
        for address in members {
            if self.members.len() < MEMBER_ADDRESSES_MAX {
                self.members.insert(address.to_canonical());
            }
        }
    }
}

/// Counts one connection until it has proven a key.
struct UnprovenSlot {
    table: Arc<Mutex<UnprovenConnections>>,
    group: UnprovenGroup,
}

impl UnprovenSlot {
    /// `None` if there are too many from there, or from strangers in all.
    fn take(table: &Arc<Mutex<UnprovenConnections>>, from: SocketAddr) -> Option<UnprovenSlot> {
        let mut counted = table.lock();
        let (origin, is_root) = (counted.origin(from.ip()), is_root_port(from.port()));
        let (group, kind) = ((origin, is_root), usize::from(is_root));
        let is_stranger = matches!(origin, ConnectionOrigin::Stranger(_));
        let limit = if is_stranger { UNPROVEN_PER_SOURCE } else { UNPROVEN_PER_MEMBER };
        let here = counted.counts.get(&group).copied().unwrap_or(0);
        if here >= limit || (is_stranger && counted.strangers[kind] >= UNPROVEN_MAX) {
            return None;
        }
        counted.counts.insert(group, here + 1);
        counted.strangers[kind] += usize::from(is_stranger);
        Some(UnprovenSlot { table: table.clone(), group })
    }
}

impl Drop for UnprovenSlot {
    fn drop(&mut self) {
        let mut table = self.table.lock();
        let (origin, is_root) = self.group;
        let is_stranger = matches!(origin, ConnectionOrigin::Stranger(_));
        table.strangers[usize::from(is_root)] -= usize::from(is_stranger);
        if let Some(count) = table.counts.get_mut(&self.group) {
            *count -= 1;
            if *count == 0 {
                table.counts.remove(&self.group);
            }
        }
    }
}

#[derive(Clone)]
struct ConnectionAcceptor {
    node: Weak<RaftNode>,
    identity: Arc<ListenerIdentity>,
    tls: Option<Tls>,
    /// Ends the listener with its connections.
    closing: CancellationToken,
    unproven: Arc<Mutex<UnprovenConnections>>,
    connections: Arc<Semaphore>,
}

impl ConnectionAcceptor {
    async fn run(self, source: ConnectionSource) {
        let closing = self.closing.clone();
        tokio::select! {
            () = self.accept(source) => {}
            () = self.learn_members() => {}
            () = self.disk_failure() => {}
            () = closing.cancelled() => {}
        }
        closing.cancel();
    }

    /// Completes when the member's disk fails and others have the data: clients, the one in this process among them,
    /// and other masters then do not wait for this one.
    async fn disk_failure(&self) {
        let Some(mut failure) = self.node.upgrade().map(|node| node.disk.failure()) else { return };
        let has_failed = failure.wait_for(Option::is_some).await.is_ok();
        let is_alone = self.node.upgrade().is_some_and(|node| node.is_alone());
        if has_failed && is_alone {
            std::future::pending().await
        }
    }

    /// Looks up the members' addresses whenever there may be new ones; ends with the member.
    async fn learn_members(&self) {
        loop {
            let Some(node) = self.node.upgrade() else { return };
            let mut changes = node.leadership();
            let mut members: Vec<String> =
                node.members().into_iter().map(|member| member.info.address).collect();
            members.extend(own_records::node_addresses(&node.applied.state.read()));
            drop(node);
            let (found, is_complete) = look_up(&members).await;
            self.unproven.lock().learn(found);
            tokio::select! {
                () = changes.changed() => {}
                () = tokio::time::sleep(LOOKUP_PAUSE), if !is_complete => {}
            }
        }
    }

    async fn accept(&self, mut source: ConnectionSource) {
        loop {
            match source.next().await {
                Ok((stream, from)) => {
                    let Some(slot) = UnprovenSlot::take(&self.unproven, from) else {
                        continue;
                    };
                    let (acceptor, closing) = (self.clone(), self.closing.clone());
                    tokio::spawn(async move {
                        tokio::select! {
                            () = acceptor.serve(stream, from, slot) => {}
                            () = closing.cancelled() => {}
                        }
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "the store's listener");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    async fn serve(self, stream: TcpStream, from: SocketAddr, slot: UnprovenSlot) {
        stream.set_nodelay(true).ok();
        let handshake =
            tokio::time::timeout(HANDSHAKE_TIMEOUT, self.handshake(stream, from.ip())).await;
        match handshake.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            Ok(HandshakeResult::Admitted { hello, caller, halves, permit }) => {
                self.unproven.lock().learn([from.ip()]);
                drop(slot);
                if let Some(node) = self.node.upgrade() {
                    server_connection::serve(node, &self.identity, hello, caller, *halves).await;
                }
                drop(permit);
            }
            Ok(HandshakeResult::Refused(reply, hello)) => {
                let name: String = hello.name.chars().take(64).collect();
                tracing::info!(%from, ?name, ?reply, "refused a connection to the store");
            }
            Err(error) => tracing::debug!(%from, %error, "a connection to the store"),
        }
    }

    async fn handshake(&self, stream: TcpStream, from: IpAddr) -> io::Result<HandshakeResult> {
        let (stream, caller) = self.identity.credentials.accept(stream).await?;
        let stream: Box<dyn ByteStream> = match &self.tls {
            Some(tls) => Box::new(tls.accept(stream).await?),
            None => Box::new(stream),
        };
        let (mut reader, mut writer) = frames::split(stream);
        let hello = reader.message(HELLO_MAX, || ()).await?.ok_or(io::ErrorKind::UnexpectedEof)?;
        let hello: Hello = read_message(&hello)?;
        let node = self.node.upgrade().ok_or(io::ErrorKind::NotConnected)?;
        let permit = self.connections.clone().try_acquire_owned();
        let reply = match &permit {
            Ok(_) => self.identity.admit(&node, &hello, &caller, from).await,
            Err(_) => HelloReply::Full,
        };
        writer.message(postcard::to_vec(&reply).map_err(io::Error::other)?, || ()).await?;
        writer.flush().await?;
        Ok(match permit {
            Ok(permit) if reply == HelloReply::Welcome => HandshakeResult::Admitted {
                hello,
                caller,
                halves: Box::new((reader, writer)),
                permit,
            },
            _ => HandshakeResult::Refused(reply, hello),
        })
    }
}

/// The addresses behind each `host:port`, and whether all of them are known.
async fn look_up(members: &[String]) -> (Vec<IpAddr>, bool) {
    let known = members.iter().filter(|member| !member.is_empty());
    let found = join_all(known.map(|member| coord_api::last_socket_addresses(member))).await;
    let is_complete = found.iter().all(Result::is_ok);
    (found.into_iter().flatten().flatten().map(|address| address.ip()).collect(), is_complete)
}

enum HandshakeResult {
    Admitted {
        hello: Hello,
        caller: CallerIdentity,
        halves: Box<MessageHalves>,
        permit: OwnedSemaphorePermit,
    },
    Refused(HelloReply, Hello),
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From a port that every user has.
    fn take(table: &Arc<Mutex<UnprovenConnections>>, from: IpAddr) -> Option<UnprovenSlot> {
        UnprovenSlot::take(table, (from, 40_000).into())
    }

    #[test]
    fn users_of_a_machine_leave_room_for_its_daemon() {
        let unproven = Arc::new(Mutex::new(UnprovenConnections::default()));
        let address = |n: usize| IpAddr::from([10, 0, 0, n as u8]);
        unproven.lock().learn([address(0)]);
        let held: Vec<_> =
            (0..=20).flat_map(|n| [n; 100]).filter_map(|n| take(&unproven, address(n))).collect();
        assert_eq!(held.len(), UNPROVEN_PER_MEMBER + UNPROVEN_MAX);
        // A node that is probed is a stranger yet.
        for caller in [0, 1, 99] {
            let slot = UnprovenSlot::take(&unproven, (address(caller), 700).into());
            assert!(slot.is_some(), "{caller}");
        }
    }

    #[test]
    fn strangers_leave_room_for_members() {
        let unproven = Arc::new(Mutex::new(UnprovenConnections::default()));
        let from = |n: usize| IpAddr::from([10, 0, (n / 256) as u8, (n % 256) as u8]);
        let member = from(9999);
        unproven.lock().learn([member]);
        let mut slots = Vec::new();
        while let Some(slot) = take(&unproven, from(0)) {
            slots.push(slot);
        }
        assert_eq!(slots.len(), UNPROVEN_PER_SOURCE);
        for address in 1..=UNPROVEN_MAX {
            slots.extend(take(&unproven, from(address)));
        }
        assert_eq!(slots.len(), UNPROVEN_MAX);
        assert!(take(&unproven, member).is_some());
        drop(slots);
        assert!(take(&unproven, from(0)).is_some());
        assert!(unproven.lock().counts.is_empty());
    }

    #[test]
    fn a_network_of_ipv6_is_one_stranger_and_a_member_in_it_is_none() {
        let unproven = Arc::new(Mutex::new(UnprovenConnections::default()));
        let address = |text: &str| text.parse::<IpAddr>().unwrap();
        unproven.lock().learn([address("2001:db8::ffff"), address("10.0.0.1")]);
        let from = |n: usize| address(&format!("2001:db8::{n:x}"));
        let held: Vec<_> = (1..=100).filter_map(|n| take(&unproven, from(n))).collect();
        assert_eq!(held.len(), UNPROVEN_PER_SOURCE);
        assert!(take(&unproven, address("2001:db8::ffff")).is_some());
        assert!(take(&unproven, address("2001:db8:0:1::1")).is_some());
        // As a listener for both kinds of addresses names it.
        let mapped = unproven.lock().origin(address("::ffff:10.0.0.1"));
        assert_eq!(mapped, ConnectionOrigin::Member(address("10.0.0.1")));
    }

    #[tokio::test]
    async fn members_are_known_by_name() {
        let members = ["localhost:24007", "10.0.0.1:24007", ""].map(str::to_owned);
        let (found, is_complete) = look_up(&members).await;
        assert!(is_complete && found.iter().any(IpAddr::is_loopback), "{found:?}");
        assert!(found.contains(&IpAddr::from([10, 0, 0, 1])), "{found:?}");
        assert!(!look_up(&["host.invalid:1".to_owned()]).await.1);
    }
}
