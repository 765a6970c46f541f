//! When a TCP connection without traffic counts as broken.

/// `transport.socket.keepalive-*`, in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keepalive {
    pub time_s: u32,
    pub interval_s: u32,
    pub count: u32,
}

impl Default for Keepalive {
    /// As in the volfile that is shipped.
    fn default() -> Keepalive {
        Keepalive { time_s: 10, interval_s: 2, count: 9 }
    }
}
