//! Keeps the daemon's ports from other users while it is down.
//!
//! The ports are above 1023, so anybody may listen there, and bricks load the libraries that a volfile from there names.
//! A reservation is a socket that is bound and does not listen: callers are refused at once, and the kernel lets only
//! sockets of the same user with `SO_REUSEPORT` have the port beside it.
//!
//! Facts: socket(7); docs/decisions/0131.

use super::tcp_table::tcp_sockets;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, listen, socket_with, sockopt};
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::OwnedFd;
use tokio::net::{TcpListener, TcpSocket};

const BACKLOG: u32 = 1024;

/// What could be had of a port.
#[derive(Debug, Default)]
pub struct PortReservation {
    /// They count for as long as some process keeps them.
    pub sockets: Vec<OwnedFd>,
    /// Why the addresses of a family are not among them.
    pub missing: Option<io::Error>,
}

/// Reserves `port` on all addresses. Each family has its own socket: whoever has an address of one must not keep the
/// other from being reserved.
pub fn reserve_port(port: u16) -> PortReservation {
    let mut reservation = PortReservation::default();
    for any in any_addresses(port) {
        match reserve(any) {
            Ok(socket) => reservation.sockets.push(socket),
            // The kernel lacks the family, for all users.
            Err(Errno::AFNOSUPPORT) => {}
            Err(error) => reservation.missing = Some(naming_user(error.into(), any)),
        }
    }
    reservation
}

fn any_addresses(port: u16) -> [SocketAddr; 2] {
    [(Ipv4Addr::UNSPECIFIED, port).into(), (Ipv6Addr::UNSPECIFIED, port).into()]
}

/// No program that is started meanwhile keeps it.
fn tcp_socket(family: AddressFamily) -> Result<OwnedFd, Errno> {
    socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC, None)
}

/// For the family of `any` alone, and for a port that this user's sockets share.
fn sharing_socket(any: SocketAddr) -> Result<OwnedFd, Errno> {
    let family = if any.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket = tcp_socket(family)?;
    if any.is_ipv6() {
        sockopt::set_ipv6_v6only(&socket, true)?;
    }
    sockopt::set_socket_reuseport(&socket, true)?;
    Ok(socket)
}

fn reserve(any: SocketAddr) -> Result<OwnedFd, Errno> {
    let reservation = sharing_socket(any)?;
    match bind(&reservation, &any) {
        // Connections of a daemon that has ended keep the port for a minute. The option must not stay: it lets others in.
        Err(Errno::ADDRINUSE) => {
            sockopt::set_socket_reuseaddr(&reservation, true)?;
            bind(&reservation, &any)?;
            let _listener = end_reuse(any)?;
            sockopt::set_socket_reuseaddr(&reservation, false)?;
        }
        bound => bound?,
    }
    Ok(reservation)
}

/// While all sockets of a port were bound with `SO_REUSEADDR`, the kernel lets further ones in unchecked, and with `SO_REUSEPORT` they can
/// listen. That ends once any socket has listened. Beside the daemon it has ended, and a second listener would take some of its callers.
/// The listener has to stay until a socket without that option has the port.
fn end_reuse(any: SocketAddr) -> Result<Option<OwnedFd>, Errno> {
    let own = rustix::process::geteuid().as_raw();
    if listeners_at(any).is_ok_and(|listeners| listeners.iter().any(|(_, uid)| *uid == own)) {
        return Ok(None);
    }
    let socket = sharing_socket(any)?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    bind(&socket, &any)?;
    listen(&socket, 0)?;
    Ok(Some(socket))
}

/// Listens at `address`, also if its port is reserved, and not beside another listener.
///
/// # Errors
/// Those of bind(2); of a port that somebody listens at, with that user's number.
pub fn listen_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let listen = |shares_port| {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.set_reuseport(shares_port)?;
        socket.bind(address)?;
        socket.listen(BACKLOG)
    };
    match listen(false) {
        Ok(listener) => {
            // The port can then be reserved while the daemon runs.
            sockopt::set_socket_reuseport(&listener, true)?;
            Ok(listener)
        }
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            if listeners_at(address).is_ok_and(|others| others.is_empty()) {
                let listener = listen(true)?;
                // Another daemon may have looked at the same moment.
                if listeners_at(address)?.len() < 2 {
                    return Ok(listener);
                }
            }
            Err(naming_user(error, address))
        }
        Err(error) => Err(error),
    }
}

/// Where users other than root and this process's own listen at `port`, each with its uid.
pub fn foreign_listeners(port: u16) -> Vec<(SocketAddr, u32)> {
    let own = [0, rustix::process::geteuid().as_raw()];
    let all = listeners_at((Ipv6Addr::UNSPECIFIED, port).into()).unwrap_or_default();
    all.into_iter().filter(|(_, uid)| !own.contains(uid)).collect()
}

/// The listeners that have `address`, or all addresses of its port, each with its uid.
fn listeners_at(address: SocketAddr) -> io::Result<Vec<(SocketAddr, u32)>> {
    let (ip, port) = (address.ip().to_canonical(), address.port());
    let overlaps = |other: SocketAddr| {
        let is_any = ip.is_unspecified() || other.ip().is_unspecified();
        other.port() == port && (other.ip() == ip || is_any && !are_apart(address, other))
    };
    let listeners = tcp_sockets()?.into_iter().filter(|socket| socket.is_listening);
    let found = listeners.filter(|socket| overlaps(socket.local));
    // The kernel may list a socket twice while others come and go.
    let once: BTreeMap<_, _> = found.map(|it| (it.inode, (it.local, it.uid))).collect();
    Ok(once.into_values().collect())
}

/// Whether two addresses are of different families; all addresses of IPv6 include those of IPv4.
fn are_apart(one: SocketAddr, other: SocketAddr) -> bool {
    let has_both = |address: SocketAddr| address.ip() == Ipv6Addr::UNSPECIFIED;
    one.is_ipv4() != other.is_ipv4() && !has_both(one) && !has_both(other)
}

fn naming_user(error: io::Error, address: SocketAddr) -> io::Error {
    let listeners = listeners_at(address).unwrap_or_default();
    // Root's own may be this daemon, at the addresses of the other family.
    let Some(uid) = listeners.into_iter().map(|(_, uid)| uid).max() else { return error };
    let look = format!("'ss -ltnp sport = :{}' names it", address.port());
    io::Error::new(error.kind(), format!("{error}, by a process of user {uid}: {look}"))
}

/// Whether a brick could listen there.
pub(super) fn is_free(port: u16) -> bool {
    let Ok(fd) = tcp_socket(AddressFamily::INET) else { return false };
    // As bricks do: connections that have ended keep a port for a minute otherwise.
    let is_set = sockopt::set_socket_reuseaddr(&fd, true).is_ok();
    let any = std::net::SocketAddrV4::new(std::net::Ipv4Addr::UNSPECIFIED, port);
    is_set && bind(&fd, &any).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpStream;

    fn reserved() -> (OwnedFd, SocketAddr) {
        let reservation = reserve(any_addresses(0)[0]).unwrap();
        let any = SocketAddr::try_from(rustix::net::getsockname(&reservation).unwrap()).unwrap();
        (reservation, (Ipv4Addr::LOCALHOST, any.port()).into())
    }

    #[tokio::test]
    async fn a_reserved_port_refuses_callers_and_other_listeners() {
        let (_reservation, address) = reserved();
        let refused = TcpStream::connect(address).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        assert_eq!(TcpListener::bind(address).await.unwrap_err().kind(), io::ErrorKind::AddrInUse);
    }

    #[test]
    fn a_user_who_was_bound_before_the_reservation_cannot_listen() {
        const NOBODY: u32 = 65534;
        let of_nobody = |any| -> Result<OwnedFd, Errno> {
            let socket = sharing_socket(any)?;
            std::os::unix::fs::fchown(&socket, Some(NOBODY), None).unwrap();
            sockopt::set_socket_reuseaddr(&socket, true)?;
            bind(&socket, &any).map(|()| socket)
        };
        let first = of_nobody(any_addresses(0)[0]).unwrap();
        let any = SocketAddr::try_from(rustix::net::getsockname(&first).unwrap()).unwrap();
        let _reservation = reserve(any).unwrap();
        assert_eq!(of_nobody(any).and_then(|second| listen(second, 1)), Err(Errno::ADDRINUSE));
        assert_eq!(listen(&first, 1), Err(Errno::ADDRINUSE));
    }

    /// The kernel would let a second daemon share the port, and give each of them half of the callers.
    #[tokio::test]
    async fn one_daemon_listens_at_a_reserved_port() {
        let (_reservation, address) = reserved();
        let any = SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port()));
        let first = listen_tcp(address).unwrap();
        TcpStream::connect(address).unwrap();
        for second in [address, any] {
            let error = listen_tcp(second).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
            assert!(error.to_string().contains("by a process of user"), "{error}");
        }
        listen_tcp(([127, 0, 0, 2], address.port()).into()).unwrap();
        drop(first);
    }

    #[test]
    fn of_daemons_that_start_together_one_listens_at_most() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        for _ in 0..20 {
            let ((_reservation, address), begin) = (reserved(), std::sync::Barrier::new(2));
            let start = || {
                let _entered = runtime.enter();
                begin.wait();
                listen_tcp(address)
            };
            let both = std::thread::scope(|scope| {
                [scope.spawn(start), scope.spawn(start)].map(|thread| thread.join().unwrap())
            });
            assert!(both.iter().any(Result::is_err));
        }
    }

    #[tokio::test]
    async fn a_port_is_reserved_beside_a_daemon_that_runs() {
        let listener = listen_tcp(any_addresses(0)[0]).unwrap();
        let address = listener.local_addr().unwrap();
        let _connection = (TcpStream::connect(address).unwrap(), listener.accept().await.unwrap());
        let _reservation = reserve(address).unwrap();
        drop(listener);
        assert_eq!(TcpListener::bind(address).await.unwrap_err().kind(), io::ErrorKind::AddrInUse);
    }

    #[test]
    fn http_listens_at_all_addresses_of_ipv4_and_at_the_loopback_of_ipv6() {
        let at = |text: &str| text.parse().unwrap();
        assert!(are_apart(at("0.0.0.0:1"), at("[::1]:1")));
        assert!(!are_apart(at("127.0.0.1:1"), at("[::]:1")));
    }
}
