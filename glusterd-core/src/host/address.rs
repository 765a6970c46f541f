//! Is this name or address ours?
//!
//! Ours: any loopback address, and any address of an interface. Not found by binding to it: hosts
//! that share a floating address allow binding to foreign ones.
//! Facts: libglusterfs/src/common-utils.c:3478-3660 (v10.3).

use super::shortage::is_shortage;
use super::{Command, process};
use coord_api::connect_from_root_port;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use nix::sys::socket::SockaddrStorage;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

/// A resolver that takes longer would hold up commands; its own default is several times this.
const RESOLVE_BOUND: Duration = Duration::from_secs(10);
/// Names of addresses are for people; many networks have none and let one wait.
const REVERSE_BOUND: Duration = Duration::from_secs(1);
/// A call waits so long for the addresses of this machine's own names.
const SOURCE_BOUND: Duration = Duration::from_millis(500);

pub(super) async fn is_local(host: &str) -> io::Result<bool> {
    let addresses = addresses(host).await?;
    if addresses.iter().any(is_loopback) {
        return Ok(true);
    }
    let own = own_addresses()?;
    Ok(addresses.iter().any(|address| own.contains(address)))
}

pub(super) async fn addresses(host: &str) -> io::Result<Vec<IpAddr>> {
    literal_or(host, coord_api::resolve(host)).await
}

pub(super) async fn last_addresses(host: &str) -> io::Result<Vec<IpAddr>> {
    literal_or(host, coord_api::last_addresses(host)).await
}

/// Asks the system's own tool: the standard library looks up names only.
pub(super) async fn name_of(address: IpAddr, env: &[(String, String)]) -> Option<String> {
    let ask = Command::new("/usr/bin/getent").args(["hosts".to_owned(), address.to_string()]);
    let said = process::run_and_read(&ask, env, REVERSE_BOUND, 4096).await;
    let text = said.ok().filter(|(exit, _)| exit.is_success())?.1;
    let text = String::from_utf8(text).ok()?;
    let name = text.split_whitespace().nth(1)?;
    let back = tokio::time::timeout(REVERSE_BOUND, addresses(name)).await.ok()?.ok()?;
    back.contains(&address).then(|| name.to_owned())
}

/// What a peer probe waits for before it says that nobody is there.
const CONNECT_BOUND: Duration = Duration::from_secs(5);
/// Addresses of one machine that are tried.
const ADDRESSES_MAX: usize = 8;

/// What became of an attempt to connect to a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Contact {
    /// Nothing came back, the name leads nowhere, or there is no way.
    Silent,
    /// This machine has no descriptor or memory for an attempt.
    Untried,
    /// The machine is there, and nobody listens at the port.
    Refused,
    /// By this one of its addresses.
    Accepted(IpAddr),
}

impl Contact {
    /// The address to call it by.
    pub fn address(self) -> Option<IpAddr> {
        match self {
            Contact::Accepted(address) => Some(address),
            Contact::Silent | Contact::Untried | Contact::Refused => None,
        }
    }
}

/// Tries all addresses at the same time, since a firewall may drop what is sent to some of them. Of those that answer the
/// first one in this daemon's own family counts: daemons of a pool listen in the same one. While the name service fails, the
/// name's last addresses are tried.
pub(super) async fn contact(host: &str, port: u16, has_inet6: bool) -> Contact {
    let mut found = last_addresses(host).await.unwrap_or_default();
    found.sort_by_key(|address| address.is_ipv6() != has_inet6);
    found.truncate(ADDRESSES_MAX);
    let family = found.first().map(IpAddr::is_ipv6);
    let dials =
        stream::iter(found).map(|address| async move { (address, dial(address, port).await) });
    let mut dials = std::pin::pin!(dials.buffered(ADDRESSES_MAX));
    let mut best = Contact::Silent;
    while let Some((address, contact)) = dials.next().await {
        if contact.address().is_some() {
            return contact;
        }
        // A daemon listens in one family: that it refuses connections in the other one says nothing.
        if Some(address.is_ipv6()) == family {
            best = best.max(contact);
        }
    }
    best
}

async fn dial(address: IpAddr, port: u16) -> Contact {
    let connecting = async {
        match tokio::net::TcpStream::connect((address, port)).await {
            // A user of this machine can take all ordinary ports towards an address.
            Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {
                connect_from_root_port((address, port).into(), None).await
            }
            done => done,
        }
    };
    match tokio::time::timeout(CONNECT_BOUND, connecting).await {
        Ok(Ok(_)) => Contact::Accepted(address),
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => Contact::Refused,
        Ok(Err(error)) if is_shortage(&error) => Contact::Untried,
        _ => Contact::Silent,
    }
}

async fn literal_or(
    host: &str,
    lookup: impl Future<Output = io::Result<Vec<IpAddr>>>,
) -> io::Result<Vec<IpAddr>> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(vec![address.to_canonical()]);
    }
    let late = |_| io::Error::new(io::ErrorKind::TimedOut, format!("resolving {host}"));
    tokio::time::timeout(RESOLVE_BOUND, lookup).await.map_err(late)?
}

fn is_loopback(address: &IpAddr) -> bool {
    address.to_canonical().is_loopback()
}

fn own_addresses() -> io::Result<Vec<IpAddr>> {
    let interfaces = nix::ifaddrs::getifaddrs().map_err(io::Error::from)?;
    Ok(interfaces.filter_map(|interface| ip_of(interface.address?)).collect())
}

fn ip_of(address: SockaddrStorage) -> Option<IpAddr> {
    let v4 = address.as_sockaddr_in().map(|v4| IpAddr::V4(v4.ip()));
    v4.or_else(|| address.as_sockaddr_in6().map(|v6| IpAddr::V6(v6.ip())))
}

pub(super) fn reachable() -> io::Result<Vec<IpAddr>> {
    let own = own_addresses()?;
    Ok(own.into_iter().filter(|address| !is_loopback(address)).collect())
}

/// Connecting a datagram socket sends nothing; the kernel picks the address.
pub(super) async fn towards(target: IpAddr) -> io::Result<IpAddr> {
    let any = match target {
        IpAddr::V4(_) => IpAddr::from([0u8; 4]),
        IpAddr::V6(_) => IpAddr::from([0u8; 16]),
    };
    let socket = tokio::net::UdpSocket::bind((any, 0)).await?;
    // The port is of no interest: discard.
    socket.connect((target, 9)).await?;
    Ok(socket.local_addr()?.ip())
}

/// The address from which to call `target` so that it knows this machine by one of `names`. `None`: the kernel's choice, which
/// may be a floating or a temporary address, is as good as any on its network.
pub async fn named_source(target: IpAddr, names: &BTreeSet<String>) -> Option<IpAddr> {
    if names.is_empty() {
        return None;
    }
    let chosen = towards(target).await.ok().filter(|chosen| !is_loopback(chosen))?;
    let others = Vec::from_iter(nix::ifaddrs::getifaddrs().ok()?.filter_map(|interface| {
        let (own, mask) = (ip_of(interface.address?)?, ip_of(interface.netmask?)?);
        (own != chosen && share_network(own, chosen, mask)).then_some(own)
    }));
    if others.is_empty() {
        return None;
    }
    let found = join_all(names.iter().map(|name| coord_api::last_addresses(name)));
    let found = tokio::time::timeout(SOURCE_BOUND, found).await.ok()?;
    let named = BTreeSet::from_iter(found.into_iter().flatten().flatten());
    others.into_iter().find(|own| named.contains(own) && !named.contains(&chosen))
}

fn share_network(one: IpAddr, other: IpAddr, mask: IpAddr) -> bool {
    match (one, other, mask) {
        (IpAddr::V4(one), IpAddr::V4(other), IpAddr::V4(mask)) => one & mask == other & mask,
        (IpAddr::V6(one), IpAddr::V6(other), IpAddr::V6(mask)) => one & mask == other & mask,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_are_told_by_their_masks() {
        let check = |texts: [&str; 3], want: bool| {
            let [one, other, mask] = texts.map(|text| text.parse().unwrap());
            assert_eq!(share_network(one, other, mask), want, "{texts:?}");
        };
        check(["10.0.1.2", "10.0.1.200", "255.255.255.0"], true);
        check(["10.0.1.2", "10.0.2.2", "255.255.255.0"], false);
        check(["fd00::2", "fd00::a:b:c:d", "ffff:ffff:ffff:ffff::"], true);
        check(["fe80::2", "fd00::2", "ffff:ffff:ffff:ffff::"], false);
        check(["10.0.1.2", "fd00::2", "0.0.0.0"], false);
    }

    #[tokio::test]
    async fn own_and_foreign() {
        let check = async |host: &str, want: bool| {
            assert_eq!(is_local(host).await.unwrap(), want, "{host}")
        };
        check("127.0.0.1", true).await;
        check("127.1.1.2", true).await;
        check("::1", true).await;
        check("localhost", true).await;
        check("192.0.2.1", false).await;
        check("2001:db8::1", false).await;
        for own in own_addresses().unwrap() {
            check(&own.to_string(), true).await;
            if let IpAddr::V4(own) = own {
                check(&own.to_ipv6_mapped().to_string(), true).await;
            }
        }
        assert!(is_local("no such name").await.is_err());
        assert!(reachable().unwrap().iter().all(|address| !is_loopback(address)));
        let loopback = IpAddr::from([127, 0, 0, 1]);
        assert_eq!(towards(loopback).await.unwrap(), loopback);
    }
}
