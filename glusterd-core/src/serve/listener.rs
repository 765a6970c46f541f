//! Sockets that take connections in: the unix socket and TCP 24007.
//!
//! A listener is bound first and served later, so that a daemon that cannot have its sockets says so
//! before it does anything. Encryption is a [`Security`] between accepting and serving.
//!
//! Facts: rpc/rpc-transport/socket/src/socket.c:904-955, extras/glusterd.vol.in (v10.3).

use super::ListenerLimits;
use super::admission::Admission;
use super::connection;
use super::dispatch::Table;
use super::keepalive::Keepalive;
use super::origin::{Origin, OriginOf, OtherEnd, by_loopback};
use super::registry::{ConnectionPeer, Connections};
use crate::host::listen_tcp;
use async_trait::async_trait;
use rustix::net::sockopt;
use std::fs;
use std::io;
use std::io::ErrorKind::{ConnectionReset, NotConnected, WouldBlock};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixSocket, UnixStream, lookup_host};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

const BACKLOG: u32 = 1024;
const SOCKET_MODE: u32 = 0o755;
const BUSY_RETRY: Duration = Duration::from_secs(1);
/// Longest wait for a daemon that was killed to let go of its socket.
const PREDECESSOR_TIMEOUT: Duration = Duration::from_secs(3);
const PREDECESSOR_PAUSE: Duration = Duration::from_millis(50);
const USER_TIMEOUT_MS: u32 = 42_000;
/// After accepting failed for want of descriptors or memory.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Why a listener cannot be had.
#[derive(Debug, thiserror::Error)]
pub enum ListenError {
    #[error("another process serves {}", .0.display())]
    Live(PathBuf),
    #[error("cannot listen at {place}")]
    Io { place: String, source: io::Error },
}

impl ListenError {
    /// What the system says; `None`: another process serves there.
    pub fn cause(&self) -> Option<io::ErrorKind> {
        match self {
            ListenError::Live(_) => None,
            ListenError::Io { source, .. } => Some(source.kind()),
        }
    }
}

/// The address family to listen in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Family {
    #[default]
    Inet,
    Inet6,
}

impl Family {
    /// The word stock uses.
    pub fn name(self) -> &'static str {
        match self {
            Family::Inet => "inet",
            Family::Inet6 => "inet6",
        }
    }
}

/// Where and how to listen on TCP.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TcpEndpoint {
    /// An address or a host name; `None` is every address of `family`.
    pub bind_address: Option<String>,
    pub family: Family,
    /// 0 takes any, for tests.
    pub port: u16,
    pub keepalive: Keepalive,
}

/// A stream, whatever it is made of.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// What makes a TCP connection trustworthy before the first record: nothing, or TLS.
#[async_trait]
pub trait Security: Send + Sync + 'static {
    /// `None`: it was no connection of RPC, and somebody else has taken it.
    async fn secure(&self, stream: TcpStream) -> io::Result<Option<Box<dyn Stream>>>;
}

/// What a listener's connections are served with.
#[derive(Clone)]
pub struct ListenerService {
    pub table: Arc<Table>,
    pub connections: Arc<Connections>,
}

/// A bound socket. The unix socket's path is left behind when it goes, as in stock.
pub struct Listener {
    socket: Socket,
    origin_of: OriginOf,
}

enum Socket {
    Unix(UnixListener),
    Tcp(TcpListener, Keepalive, Arc<dyn Security>),
}

enum Accepted {
    Unix(UnixStream),
    Tcp(TcpStream, SocketAddr, Keepalive, Arc<dyn Security>),
}

impl Listener {
    /// Listens at `path`. A socket that nobody serves is replaced; one that someone serves, or any
    /// other file, is not.
    ///
    /// # Errors
    /// [`ListenError::Live`] if someone still serves it after some seconds.
    pub async fn unix(path: &Path) -> Result<Listener, ListenError> {
        let refused = timeout(PREDECESSOR_TIMEOUT, until_refused(path)).await;
        let refused = refused.map_err(|_| ListenError::Live(path.to_owned()))?;
        let kind = fs::symlink_metadata(path).map(|metadata| metadata.file_type());
        if refused == io::ErrorKind::ConnectionRefused && kind.is_ok_and(|kind| kind.is_socket()) {
            let _bind_will_tell = fs::remove_file(path);
        }
        let bound = bind_unix(path);
        let bound = bound.map_err(|source| failed(path.display().to_string(), source))?;
        Ok(Listener { socket: Socket::Unix(bound), origin_of: Arc::new(by_loopback) })
    }

    /// Listens on TCP; a busy port is tried once more after a second.
    ///
    /// # Errors
    /// [`ListenError::Io`], also for a name that does not resolve in the family.
    pub async fn tcp(
        endpoint: TcpEndpoint,
        security: Arc<dyn Security>,
    ) -> Result<Listener, ListenError> {
        let place =
            format!("{}:{}", endpoint.bind_address.as_deref().unwrap_or("*"), endpoint.port);
        let address = resolve(&endpoint).await.map_err(|source| failed(place.clone(), source))?;
        let bound = match listen_tcp(address) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                sleep(BUSY_RETRY).await;
                listen_tcp(address)
            }
            other => other,
        };
        let bound = bound.map_err(|source| failed(place, source))?;
        let socket = Socket::Tcp(bound, endpoint.keepalive, security);
        Ok(Listener { socket, origin_of: Arc::new(by_loopback) })
    }

    /// The same, where `origin_of` says who is at the other end of a TCP connection.
    pub fn knowing(self, origin_of: OriginOf) -> Listener {
        Listener { origin_of, ..self }
    }

    /// The TCP port; `None` for a unix socket.
    pub fn port(&self) -> Option<u16> {
        match &self.socket {
            Socket::Unix(_) => None,
            Socket::Tcp(listener, ..) => Some(listener.local_addr().ok()?.port()),
        }
    }

    /// Takes connections until `stop`; those taken live on.
    pub fn serve(
        self,
        table: Arc<Table>,
        connections: Arc<Connections>,
        limits: ListenerLimits,
        stop: CancellationToken,
    ) -> JoinHandle<()> {
        let (_always, service) = watch::channel(Some(ListenerService { table, connections }));
        self.serve_when_ready(service, limits, stop)
    }

    /// The same for a daemon that is still starting: connections wait until there is a service.
    pub fn serve_when_ready(
        self,
        service: watch::Receiver<Option<ListenerService>>,
        limits: ListenerLimits,
        stop: CancellationToken,
    ) -> JoinHandle<()> {
        tokio::spawn(async move {
            tokio::select! {
                () = self.accept_all(service, limits) => {}
                () = stop.cancelled() => {}
            }
        })
    }

    async fn accept_all(
        &self,
        service: watch::Receiver<Option<ListenerService>>,
        limits: ListenerLimits,
    ) {
        let admission = Admission::new(limits);
        loop {
            let accepted = match self.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    warn!(%error, "cannot accept a connection");
                    sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let ends = ends(&accepted);
            let origin_of = self.origin_of.clone();
            let Some(found) = other_end(&origin_of, ends, accepted.as_fd()) else { continue };
            let Some(place) = admission.enter(ends.0, found) else {
                warn!(peer = %ends.0, "too many connections, this one is closed");
                continue;
            };
            // Who belongs to the pool is known only when there is a service. Then the connection is looked at again.
            let waiting = service.borrow().is_none().then(|| accepted.as_fd().try_clone_to_owned());
            let opened = accepted.open(limits.first_record_time);
            let (mut service, admission) = (service.clone(), admission.clone());
            tokio::spawn(async move {
                let arriving = async {
                    let stream = opened.await?;
                    let ready = service.wait_for(Option::is_some).await.ok()?.clone();
                    Some((stream, ready?))
                };
                let arrived = tokio::select! {
                    arrived = arriving => arrived,
                    () = place.is_taken() => None,
                };
                let Some((stream, ListenerService { table, connections })) = arrived else {
                    return;
                };
                let mut place = place;
                if let Some(Ok(socket)) = waiting {
                    drop(place);
                    let found = other_end(&origin_of, ends, socket.as_fd());
                    match found.and_then(|found| admission.enter(ends.0, found)) {
                        Some(known) => place = known,
                        None => return,
                    }
                }
                let serving = connection::serve(stream, &place, table, connections, limits);
                tokio::select! { () = serving => {}, () = place.is_taken() => {} }
            });
        }
    }

    async fn accept(&self) -> io::Result<Accepted> {
        match &self.socket {
            Socket::Unix(listener) => Ok(Accepted::Unix(listener.accept().await?.0)),
            Socket::Tcp(listener, keepalive, security) => {
                let (stream, peer) = listener.accept().await?;
                Ok(Accepted::Tcp(stream, peer, *keepalive, security.clone()))
            }
        }
    }
}

impl AsFd for Accepted {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Accepted::Unix(stream) => stream.as_fd(),
            Accepted::Tcp(stream, ..) => stream.as_fd(),
        }
    }
}

impl Accepted {
    /// What is left to do before records flow; done in the connection's own task. It may wait for the client's
    /// first bytes, `patience` at most.
    async fn open(self, patience: Duration) -> Option<Box<dyn Stream>> {
        let (stream, address, keepalive, security) = match self {
            Accepted::Unix(stream) => return Some(Box::new(stream)),
            Accepted::Tcp(stream, peer, keepalive, security) => (stream, peer, keepalive, security),
        };
        if let Err(error) = tune(&stream, keepalive) {
            debug!(peer = %address, %error, "connection gone before it was served");
            return None;
        }
        match timeout(patience, security.secure(stream)).await.ok()? {
            Ok(stream) => stream,
            // A member that dials several masters at once hangs up on all but one.
            Err(error) if matches!(error.kind(), NotConnected | ConnectionReset) => None,
            Err(error) => {
                warn!(peer = %address, %error, "a connection could not be secured");
                None
            }
        }
    }
}

/// Connects until that fails, and returns how. A daemon that was killed may take connections a moment longer than it
/// holds its pid file: the kernel closes its files one by one, and a child that it has just forked has them too.
async fn until_refused(path: &Path) -> io::ErrorKind {
    loop {
        match UnixStream::connect(path).await {
            // A socket whose queue is full is held by somebody, and one that resets is just being closed.
            Err(error) if !matches!(error.kind(), WouldBlock | ConnectionReset) => {
                return error.kind();
            }
            _ => sleep(PREDECESSOR_PAUSE).await,
        }
    }
}

/// Who is at the other end, and our own address on TCP.
fn ends(accepted: &Accepted) -> (ConnectionPeer, Option<SocketAddr>) {
    match accepted {
        Accepted::Unix(_) => (ConnectionPeer::Unix, None),
        Accepted::Tcp(stream, peer, ..) => (ConnectionPeer::Tcp(*peer), stream.local_addr().ok()),
    }
}

/// `None`: the connection is to be closed. A brick that passed for a stranger would get no volfile for as long as it stays connected.
fn other_end(
    origin_of: &OriginOf,
    ends: (ConnectionPeer, Option<SocketAddr>),
    socket: BorrowedFd<'_>,
) -> Option<OtherEnd> {
    let found = match ends {
        // Nobody but root can open the socket.
        (ConnectionPeer::Unix, _) => OtherEnd { user: Some(0), ..Origin::Own.into() },
        (ConnectionPeer::Tcp(peer), Some(here)) => {
            let found = origin_of(peer, here);
            // What was sent before a reset can still be read, and a program of root's may have connected from that port since.
            let is_connected = rustix::net::getpeername(socket).is_ok();
            let found = if is_connected { found } else { Origin::Foreign.into() };
            OtherEnd { called: Some(here.ip().to_canonical()), ..found }
        }
        (ConnectionPeer::Tcp(_), None) => Origin::Foreign.into(),
    };
    if found.is_unknown {
        warn!(peer = %ends.0, "not known whose connection it is, so it is closed");
    }
    (!found.is_unknown).then_some(found)
}

fn failed(place: String, source: io::Error) -> ListenError {
    ListenError::Io { place, source }
}

/// Nobody can connect between binding and the mode being set: it does not listen yet.
fn bind_unix(path: &Path) -> io::Result<UnixListener> {
    let socket = UnixSocket::new_stream()?;
    socket.bind(path)?;
    fs::set_permissions(path, fs::Permissions::from_mode(SOCKET_MODE))?;
    socket.listen(BACKLOG)
}

async fn resolve(endpoint: &TcpEndpoint) -> io::Result<SocketAddr> {
    let TcpEndpoint { bind_address, family, port, .. } = endpoint;
    let Some(name) = bind_address else {
        return Ok(match family {
            Family::Inet => (Ipv4Addr::UNSPECIFIED, *port).into(),
            Family::Inet6 => (Ipv6Addr::UNSPECIFIED, *port).into(),
        });
    };
    let mut found = lookup_host((name.as_str(), *port)).await?;
    let fits = |address: &SocketAddr| address.is_ipv6() == (*family == Family::Inet6);
    found.find(fits).ok_or_else(|| io::ErrorKind::AddrNotAvailable.into())
}

fn tune(stream: &TcpStream, keepalive: Keepalive) -> io::Result<()> {
    stream.set_nodelay(true)?;
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, Duration::from_secs(keepalive.time_s.into()))?;
    sockopt::set_tcp_keepintvl(stream, Duration::from_secs(keepalive.interval_s.into()))?;
    sockopt::set_tcp_keepcnt(stream, keepalive.count)?;
    sockopt::set_tcp_user_timeout(stream, USER_TIMEOUT_MS)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The kernel names whoever has the port now, which may be root's next connection.
    #[tokio::test]
    async fn a_connection_that_was_reset_is_nobodys() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let caller = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, peer) = listener.accept().await.unwrap();
        let ends = (ConnectionPeer::Tcp(peer), stream.local_addr().ok());
        let root: OriginOf = Arc::new(|_, _| Origin::Own.into());
        assert_eq!(other_end(&root, ends, stream.as_fd()).unwrap().origin, Origin::Own);
        let unknown: OriginOf =
            Arc::new(|_, _| OtherEnd { is_unknown: true, ..Origin::Foreign.into() });
        assert_eq!(other_end(&unknown, ends, stream.as_fd()), None);
        sockopt::set_socket_linger(&caller, Some(Duration::ZERO)).unwrap();
        drop(caller);
        stream.readable().await.unwrap();
        assert_eq!(other_end(&root, ends, stream.as_fd()).unwrap().origin, Origin::Foreign);
    }
}
