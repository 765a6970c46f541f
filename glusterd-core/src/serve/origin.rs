//! Who is at the other end of a TCP connection, as far as addresses and the kernel tell.
//!
//! A connection between two addresses of one machine is asked of the kernel: it knows which user holds
//! the other end. Facts: linux/inet_diag.h, linux/netlink.h.

use crate::host::{Host, is_shortage, tcp_sockets};
use crate::membership::Members;
use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, recv, sendto, socket,
};
use parking_lot::Mutex;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// From the least to the most trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Origin {
    /// Another machine, or a user of this one who is not root.
    Foreign,
    /// A machine of the pool.
    Member,
    /// Root on this machine: bricks and the daemons beside them.
    Own,
}

/// What is known of whoever is at the other end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OtherEnd {
    pub origin: Origin,
    /// The user of this machine who holds it. `None`: it is on another one, or the kernel does not tell.
    pub user: Option<u32>,
    /// The inode of that user's socket.
    pub socket: Option<u64>,
    /// The address of this machine to which it has connected. `None` for the unix socket.
    pub called: Option<IpAddr>,
    /// Its address is one of this machine's. The kernel may name no user all the same, as for a socket that is bound to an interface.
    pub is_here: bool,
    /// The look at where it is, or at who holds it, has failed. It may be a brick or a user, for all that `origin` says.
    pub is_unknown: bool,
}

impl From<Origin> for OtherEnd {
    fn from(origin: Origin) -> OtherEnd {
        OtherEnd {
            origin,
            user: None,
            socket: None,
            called: None,
            is_here: false,
            is_unknown: false,
        }
    }
}

/// Decides by the address of the other end and our own one.
pub type OriginOf = Arc<dyn Fn(SocketAddr, SocketAddr) -> OtherEnd + Send + Sync>;

/// Interfaces are listed at most this often; a connection from the address it goes to needs no list.
const ADDRESSES_KEPT: Duration = Duration::from_secs(1);

/// This machine's addresses, and when they were listed.
#[derive(Default)]
struct OwnAddresses(Option<(Instant, Vec<IpAddr>)>);

impl OwnAddresses {
    /// `None`: a shortage has kept them from being listed so far. After any other failure of the first listing the list is empty.
    fn current(&mut self, list: impl FnOnce() -> io::Result<Vec<IpAddr>>) -> Option<&[IpAddr]> {
        if self.0.as_ref().is_none_or(|(at, _)| at.elapsed() >= ADDRESSES_KEPT) {
            let former = self.0.take().map(|(_, addresses)| addresses);
            let listed = match list() {
                Ok(listed) => Some(listed),
                Err(error) if is_shortage(&error) => former,
                Err(_) => Some(former.unwrap_or_default()),
            };
            self.0 = listed.map(|listed| (Instant::now(), listed));
        }
        self.0.as_ref().map(|(_, addresses)| addresses.as_slice())
    }
}

/// Knows this machine and the members of its pool.
pub struct Origins {
    host: Arc<dyn Host>,
    members: Arc<Members>,
    own: Mutex<OwnAddresses>,
}

impl Origins {
    pub fn new(host: Arc<dyn Host>, members: Arc<Members>) -> Origins {
        let mut own = OwnAddresses::default();
        // They are listed now, so that there are former ones in the first shortage.
        own.current(|| host.own_addresses());
        Origins { host, members, own: Mutex::new(own) }
    }

    pub fn of(&self, peer: SocketAddr, here: SocketAddr) -> OtherEnd {
        let (peer, here) = (canonical(peer), canonical(here));
        let is_plain = peer.ip().is_loopback() || peer.ip() == here.ip();
        match if is_plain { Some(true) } else { self.is_own(peer.ip()) } {
            Some(true) => local(peer, here),
            Some(false) if self.members.are_at(peer.ip()) => Origin::Member.into(),
            Some(false) => Origin::Foreign.into(),
            None => OtherEnd { is_unknown: true, ..Origin::Foreign.into() },
        }
    }

    fn is_own(&self, ip: IpAddr) -> Option<bool> {
        Some(self.own.lock().current(|| self.host.own_addresses())?.contains(&ip))
    }
}

/// Without a pool: loopback alone is this machine.
pub fn by_loopback(peer: SocketAddr, here: SocketAddr) -> OtherEnd {
    let (peer, here) = (canonical(peer), canonical(here));
    if peer.ip().is_loopback() {
        return local(peer, here);
    }
    // A user can call the loopback address from another one of the machine, and is the same user then.
    let user = here.ip().is_loopback().then(|| local(peer, here)).filter(|it| it.user.is_some());
    user.unwrap_or_else(|| Origin::Foreign.into())
}

/// An IPv4 address may come in the clothes of IPv6.
fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

/// A kernel that does not tell whose connection it is must not keep bricks from their daemon.
fn local(peer: SocketAddr, here: SocketAddr) -> OtherEnd {
    let found = match owner(peer, here) {
        Ok(Owner::User { uid, socket }) => {
            let is_own = uid == 0 || uid == nix::unistd::geteuid().as_raw();
            let origin = if is_own { Origin::Own } else { Origin::Foreign };
            OtherEnd { user: Some(uid), socket: Some(socket), ..origin.into() }
        }
        // It has hung up already. Whoever has something to say to us waits for the answer.
        Ok(Owner::Nobody) => Origin::Foreign.into(),
        Err(error) => {
            tracing::debug!(%error, %peer, "the kernel does not say whose connection it is");
            // A user can bring other errors about, as by using up descriptors.
            let never_tells =
                matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied);
            let unknown = OtherEnd { is_unknown: true, ..Origin::Foreign.into() };
            if never_tells { Origin::Own.into() } else { unknown }
        }
    };
    OtherEnd { is_here: true, ..found }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Owner {
    User { uid: u32, socket: u64 },
    Nobody,
}

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const TCP: u8 = 6;
const INET: u8 = 2;
const INET6: u8 = 10;
/// Of `nlmsghdr`, and of `inet_diag_msg` behind it.
const HEADER_BYTES: usize = 16;
const REMOTE_PORT_AT: usize = HEADER_BYTES + 6;
const UID_AT: usize = HEADER_BYTES + 64;
const INODE_AT: usize = UID_AT + 4;

/// Who holds the end of a connection that is bound to `peer` and leads to `here`, both of this machine.
fn owner(peer: SocketAddr, here: SocketAddr) -> io::Result<Owner> {
    static HAS_ANSWERED: AtomicBool = AtomicBool::new(false);
    confirmed(asked(peer, here), &HAS_ANSWERED, peer, here)
}

/// A kernel without `tcp_diag` says of every connection that there is none. Until it has found one, its list
/// of all connections is read, which takes longer.
fn confirmed(
    answer: nix::Result<Owner>,
    has_answered: &AtomicBool,
    peer: SocketAddr,
    here: SocketAddr,
) -> io::Result<Owner> {
    match answer {
        Ok(owner) => {
            has_answered.store(true, Ordering::Relaxed);
            Ok(owner)
        }
        Err(nix::errno::Errno::ENOENT) if has_answered.load(Ordering::Relaxed) => Ok(Owner::Nobody),
        Err(_) => listed(peer, here),
    }
}

fn listed(peer: SocketAddr, here: SocketAddr) -> io::Result<Owner> {
    let mut sockets = tcp_sockets()?.into_iter();
    Ok(match sockets.find(|socket| (socket.local, socket.remote) == (peer, here)) {
        Some(socket) if socket.inode != 0 => Owner::User { uid: socket.uid, socket: socket.inode },
        _ => Owner::Nobody,
    })
}

/// `ENOENT`: there is no such connection, or the kernel cannot look for it.
fn asked(peer: SocketAddr, here: SocketAddr) -> nix::Result<Owner> {
    let (kind, protocol) = (SockType::Datagram, SockProtocol::NetlinkSockDiag);
    let kernel = socket(AddressFamily::Netlink, kind, SockFlag::SOCK_CLOEXEC, protocol)?;
    let fd = kernel.as_raw_fd();
    sendto(fd, &question(peer, here), &NetlinkAddr::new(0, 0), MsgFlags::empty())?;
    let mut answer = [0u8; 1024];
    // The kernel has answered when sending returns.
    let length = recv(fd, &mut answer, MsgFlags::MSG_DONTWAIT)?;
    let word = |at: usize| {
        let bytes = answer[..length].get(at..at + 4)?;
        Some(u32::from_ne_bytes(bytes.try_into().ok()?))
    };
    let kind = u16::from_ne_bytes([answer[4], answer[5]]);
    // Where the kernel finds no connection, as for a socket that is bound to an interface, it answers with a socket that
    // listens on the same port. That one may be root's.
    let leads_here = answer[REMOTE_PORT_AT..][..2] == here.port().to_be_bytes();
    match (word(UID_AT), word(INODE_AT)) {
        (Some(uid), Some(inode)) if kind == SOCK_DIAG_BY_FAMILY => {
            Ok(if leads_here && inode != 0 {
                Owner::User { uid, socket: inode.into() }
            } else {
                Owner::Nobody
            })
        }
        // An error, a negative number behind the header.
        _ => {
            let number = word(HEADER_BYTES).map(|number| number.cast_signed().wrapping_neg());
            Err(nix::errno::Errno::from_raw(number.unwrap_or(0)))
        }
    }
}

/// `nlmsghdr` and `inet_diag_req_v2` for one socket.
fn question(peer: SocketAddr, here: SocketAddr) -> Vec<u8> {
    let address = |ip: IpAddr| match ip {
        IpAddr::V4(ip) => [&ip.octets()[..], &[0; 12]].concat(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    let family = if peer.is_ipv4() { INET } else { INET6 };
    let mut body = vec![family, TCP, 0, 0];
    body.extend(u32::MAX.to_ne_bytes());
    body.extend(peer.port().to_be_bytes());
    body.extend(here.port().to_be_bytes());
    body.extend(address(peer.ip()));
    body.extend(address(here.ip()));
    // Any interface, no cookie.
    body.extend([0; 4]);
    body.extend([0xff; 8]);
    let length = u32::try_from(HEADER_BYTES + body.len()).expect("72 bytes");
    let mut message = length.to_ne_bytes().to_vec();
    message.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    message.extend(NLM_F_REQUEST.to_ne_bytes());
    message.extend([0; 8]);
    message.extend(body);
    message
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::test_children::await_closed;
    use std::net::{TcpListener, TcpStream};

    fn inode_of(stream: &TcpStream) -> u64 {
        nix::sys::stat::fstat(stream).unwrap().st_ino
    }

    #[test]
    fn the_kernel_knows_the_other_end() {
        for here in ["127.0.0.1:0", "127.3.4.5:0", "[::1]:0"] {
            let Ok(listener) = TcpListener::bind(here) else {
                eprintln!("not here: {here}");
                continue;
            };
            let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            let (ours, peer) = listener.accept().unwrap();
            let here = ours.local_addr().unwrap();
            let me = nix::unistd::geteuid().as_raw();
            let socket = inode_of(&stream);
            assert_eq!(
                owner(peer, here).unwrap(),
                Owner::User { uid: me, socket },
                "{peer} {here}"
            );
            let own = OtherEnd { user: Some(me), socket: Some(socket), ..Origin::Own.into() };
            assert_eq!(by_loopback(peer, here), OtherEnd { is_here: true, ..own });
            drop(stream);
            await_closed(&peer.to_string(), || owner(peer, here).unwrap() == Owner::Nobody);
            assert!(by_loopback(peer, here).is_here, "also without a user");
        }
        let far = "10.1.2.3:1023".parse().unwrap();
        let known = by_loopback(far, "10.1.2.4:24007".parse().unwrap());
        assert_eq!(known, Origin::Foreign.into());
    }

    #[tokio::test]
    async fn a_user_is_known_whichever_address_he_calls_from() {
        let listed = nix::ifaddrs::getifaddrs().unwrap();
        let mut own = listed.filter_map(|it| Some(it.address?.as_sockaddr_in()?.ip()));
        let own = own.find(|it| !it.is_loopback()).expect("an address other than loopback");
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let here = listener.local_addr().unwrap();
        let caller = tokio::net::TcpSocket::new_v4().unwrap();
        caller.bind((own, 0).into()).unwrap();
        let _theirs = caller.connect(here).await.unwrap();
        let (_ours, peer) = listener.accept().unwrap();
        assert_eq!(by_loopback(peer, here).user, Some(nix::unistd::geteuid().as_raw()));
    }

    #[test]
    fn addresses_are_not_known_until_a_shortage_has_let_them_be_listed() {
        let failure = |errno: nix::errno::Errno| move || Err(errno.into());
        let (short, listed) = (failure(nix::errno::Errno::EMFILE), [IpAddr::from([10, 0, 0, 1])]);
        let mut own = OwnAddresses::default();
        assert_eq!(own.current(short), None);
        assert_eq!(own.current(|| Ok(listed.to_vec())), Some(&listed[..]));
        let mut old = OwnAddresses(Some((Instant::now() - ADDRESSES_KEPT, listed.to_vec())));
        assert_eq!(old.current(short), Some(&listed[..]));
        let forbidden = failure(nix::errno::Errno::EAFNOSUPPORT);
        assert_eq!(OwnAddresses::default().current(forbidden), Some(&[][..]));
    }

    #[test]
    fn who_listens_on_a_callers_port_is_not_the_caller() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let found = owner(listener.local_addr().unwrap(), "127.0.0.1:24007".parse().unwrap());
        assert_eq!(found.unwrap(), Owner::Nobody);
    }

    /// Its answer is always the same then.
    #[test]
    fn a_kernel_that_cannot_look_for_connections_lists_them() {
        use nix::errno::Errno::{ENOENT, EPROTONOSUPPORT};
        let me = nix::unistd::geteuid().as_raw();
        for (bound, dialed) in
            [("127.0.0.1:0", "127.0.0.1"), ("[::]:0", "127.0.0.1"), ("[::1]:0", "::1")]
        {
            let Ok(listener) = TcpListener::bind(bound) else {
                eprintln!("not here: {bound}");
                continue;
            };
            let to = (dialed, listener.local_addr().unwrap().port());
            let stream = TcpStream::connect(to).unwrap();
            let (ours, peer) = listener.accept().unwrap();
            let (peer, here) = (canonical(peer), canonical(ours.local_addr().unwrap()));
            for error in [ENOENT, EPROTONOSUPPORT] {
                let found = confirmed(Err(error), &AtomicBool::new(false), peer, here);
                assert_eq!(
                    found.unwrap(),
                    Owner::User { uid: me, socket: inode_of(&stream) },
                    "{peer} {here}"
                );
            }
            drop(stream);
            let found = || confirmed(Err(ENOENT), &AtomicBool::new(false), peer, here);
            await_closed(&peer.to_string(), || found().unwrap() == Owner::Nobody);
        }
    }
}
