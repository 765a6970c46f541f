//! The kernel's list of the TCP sockets of this network namespace.
//!
//! Facts: Documentation/networking/proc_net_tcp.rst.

use std::io;
use std::net::{IpAddr, SocketAddr};

/// Addresses of IPv4 are shown as such also for a socket of IPv6.
#[derive(Clone, Copy, Debug)]
pub struct TcpSocket {
    pub local: SocketAddr,
    pub remote: SocketAddr,
    pub is_established: bool,
    pub is_listening: bool,
    /// Sent, or waiting to be sent, and not acknowledged by the other end.
    pub unacknowledged_bytes: u32,
    pub uid: u32,
    /// 0 if no process holds it.
    pub inode: u64,
}

/// # Errors
/// The kernel's table cannot be read.
pub fn tcp_sockets() -> io::Result<Vec<TcpSocket>> {
    // A `/proc` that shows processes alone has no `net` of its own.
    let mut text = std::fs::read_to_string("/proc/self/net/tcp")?;
    text += &std::fs::read_to_string("/proc/self/net/tcp6").unwrap_or_default();
    let socket = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        Some(TcpSocket {
            local: listed_address(fields.get(1)?)?,
            remote: listed_address(fields.get(2)?)?,
            is_established: *fields.get(3)? == "01",
            is_listening: *fields.get(3)? == "0A",
            unacknowledged_bytes: u32::from_str_radix(fields.get(4)?.split_once(':')?.0, 16)
                .ok()?,
            uid: fields.get(7)?.parse().ok()?,
            inode: fields.get(9)?.parse().ok()?,
        })
    };
    Ok(text.lines().filter_map(socket).collect())
}

/// `0100007F:1F90`: words in the machine's own order, and the port.
fn listed_address(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let word = |at: usize| Some(u32::from_str_radix(ip.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    let ip: IpAddr = match ip.len() {
        8 => word(0)?.into(),
        _ => {
            let words = [word(0)?, word(8)?, word(16)?, word(24)?];
            <[u8; 16]>::try_from(words.concat()).ok()?.into()
        }
    };
    Some(SocketAddr::new(ip.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}
