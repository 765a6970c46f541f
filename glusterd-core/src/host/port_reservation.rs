//! Keeps the daemon's ports from other users while it is down.
//!
//! The ports are above 1023, so anybody may listen there, and bricks load the libraries that a volfile from there names.
//! A reservation is a socket that is bound and does not listen: callers are refused at once, and the kernel lets only
//! sockets of the same user with `SO_REUSEPORT` have the port beside it.
//!
//! Facts: socket(7); docs/decisions/0131.

use super::tcp_table::tcp_sockets;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketType, bind, socket, sockopt};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::OwnedFd;
use tokio::net::{TcpListener, TcpSocket};

const BACKLOG: u32 = 1024;

/// Reserves `port` on all addresses of both families, for as long as some process keeps the socket.
///
/// # Errors
/// Somebody has the port.
pub fn reserve_port(port: u16) -> io::Result<OwnedFd> {
    let stream = |family| socket(family, SocketType::STREAM, None);
    let (reservation, any): (OwnedFd, SocketAddr) = match stream(AddressFamily::INET6) {
        Ok(both) => {
            sockopt::set_ipv6_v6only(&both, false)?;
            (both, (Ipv6Addr::UNSPECIFIED, port).into())
        }
        Err(_) => (stream(AddressFamily::INET)?, (Ipv4Addr::UNSPECIFIED, port).into()),
    };
    sockopt::set_socket_reuseport(&reservation, true)?;
    match bind(&reservation, &any) {
        // Connections of a daemon that has ended keep the port for a minute. The option must not stay: it lets others in.
        Err(Errno::ADDRINUSE) => {
            sockopt::set_socket_reuseaddr(&reservation, true)?;
            bind(&reservation, &any).map_err(|error| naming_user(error.into(), any))?;
            sockopt::set_socket_reuseaddr(&reservation, false)?;
        }
        bound => bound?,
    }
    Ok(reservation)
}

/// Listens at `address`, also if its port is reserved, and never beside another listener.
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
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => match listening_user(address) {
            Ok(None) => listen(true),
            Ok(Some(_)) | Err(_) => Err(naming_user(error, address)),
        },
        other => other,
    }
}

/// The uid of a listener that has `address`, or all addresses of its port.
fn listening_user(address: SocketAddr) -> io::Result<Option<u32>> {
    let (ip, port) = (address.ip().to_canonical(), address.port());
    let overlaps = |other: SocketAddr| {
        let is_any = ip.is_unspecified() || other.ip().is_unspecified();
        other.port() == port && (other.ip() == ip || is_any && !are_apart(address, other))
    };
    let mut listeners = tcp_sockets()?.into_iter().filter(|socket| socket.is_listening);
    Ok(listeners.find(|socket| overlaps(socket.local)).map(|socket| socket.uid))
}

/// Whether two addresses are of different families; all addresses of IPv6 include those of IPv4.
fn are_apart(one: SocketAddr, other: SocketAddr) -> bool {
    let has_both = |address: SocketAddr| address.ip() == Ipv6Addr::UNSPECIFIED;
    one.is_ipv4() != other.is_ipv4() && !has_both(one) && !has_both(other)
}

fn naming_user(error: io::Error, address: SocketAddr) -> io::Error {
    match listening_user(address) {
        Ok(Some(uid)) => {
            let look = format!("'ss -ltnp sport = :{}' names it", address.port());
            io::Error::new(error.kind(), format!("{error}, by a process of user {uid}: {look}"))
        }
        Ok(None) | Err(_) => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpStream;

    fn reserved() -> (OwnedFd, SocketAddr) {
        let reservation = reserve_port(0).unwrap();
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
    fn http_listens_at_all_addresses_of_ipv4_and_at_the_loopback_of_ipv6() {
        let at = |text: &str| text.parse().unwrap();
        assert!(are_apart(at("0.0.0.0:1"), at("[::1]:1")));
        assert!(!are_apart(at("127.0.0.1:1"), at("[::]:1")));
    }
}
