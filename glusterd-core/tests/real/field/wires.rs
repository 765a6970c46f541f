//! The wires of a field: one from each machine to the router in the middle.
//!
//! The router forwards, so it can drop what it likes: nobody is told, and a connection that is cut
//! off just falls silent.

use super::Sandbox;
use std::process::Child;
use std::time::Duration;

pub const CENTER: usize = 100;
pub const CLIENT: usize = 200;
/// An address that moves from node to node.
pub const FLOATING: &str = "10.9.250.2";

pub struct Wires {
    router: Sandbox,
}

/// Of the machine with this number.
pub fn address(machine: usize) -> String {
    format!("10.9.{machine}.2")
}

pub fn address_inet6(machine: usize) -> String {
    format!("fd00:9:{machine}::2")
}

/// The text of /etc/hosts on every machine.
pub fn hosts(nodes: usize) -> String {
    let node = |n| format!("{0} node{n}\n{0} other{n}\n", address(n));
    let nodes: String = (1..=nodes).map(node).collect();
    let (client, center) = (address(CLIENT), address(CENTER));
    // The documents call the servers of a coordination service host1 and host2.
    format!("127.0.0.1 localhost\n{nodes}{client} client\n{center} center host1 host2\n")
}

impl Wires {
    pub fn new(router: Sandbox) -> Wires {
        let done = router.sh("echo 1 > /proc/sys/net/ipv4/ip_forward");
        assert_eq!(done.exit, 0, "{done:?}");
        Wires { router }
    }

    /// The machine around all others.
    pub fn router(&self) -> &Sandbox {
        &self.router
    }

    /// Replaces the wire of a machine that has ended.
    pub fn lay(&self, number: usize, machine: &Sandbox) {
        let done = self.router.sh(&format!(
            "ip link del w{number} 2> /dev/null; ip link add w{number} type veth peer name eth0 netns {} && \
             ip addr add 10.9.{number}.1/24 dev w{number} && ip link set w{number} up",
            machine.init_outside()
        ));
        assert_eq!(done.exit, 0, "{done:?}");
        let done = machine.sh(&format!(
            "ip addr add {}/24 dev eth0 && ip link set eth0 up && \
             ip route add default via 10.9.{number}.1",
            address(number)
        ));
        assert_eq!(done.exit, 0, "{done:?}");
    }

    /// An IPv6 address beside the one that the machine has.
    pub fn add_inet6(&self, number: usize, machine: &Sandbox) {
        let done = self.router.sh(&format!(
            "echo 1 > /proc/sys/net/ipv6/conf/all/forwarding && \
             ip addr add fd00:9:{number}::1/64 dev w{number} nodad"
        ));
        assert_eq!(done.exit, 0, "{done:?}");
        let done = machine.sh(&format!(
            "ip addr add {}/64 dev eth0 nodad && ip -6 route add default via fd00:9:{number}::1",
            address_inet6(number)
        ));
        assert_eq!(done.exit, 0, "{done:?}");
    }

    /// All packets of the family are dropped without a word.
    pub fn drop_inet6(&self) {
        let done = self.router.sh("ip -6 rule add pref 10 from all blackhole");
        assert_eq!(done.exit, 0, "{done:?}");
    }

    /// The old address is gone at once; connections that used it fall silent.
    pub fn readdress(&self, number: usize, machine: &Sandbox, new: &str) {
        let done = machine.sh(&format!(
            "ip addr del {}/24 dev eth0; ip addr add {new}/24 dev eth0 && \
             ip route replace default via 10.9.{number}.1",
            address(number)
        ));
        assert_eq!(done.exit, 0, "{done:?}");
    }

    /// Leads [`FLOATING`] to the machine with this number.
    pub fn route_floating_address(&self, number: usize) {
        let done = self.router.sh(&format!("ip route replace {FLOATING} via {}", address(number)));
        assert_eq!(done.exit, 0, "{done:?}");
    }

    /// Leads the address of one machine to another one, or no longer.
    pub fn route_address(&self, of: usize, to: Option<usize>) {
        let done = self.router.sh(&match to {
            Some(to) => format!("ip route add {}/32 via {}", address(of), address(to)),
            None => format!("ip route del {}/32", address(of)),
        });
        assert_eq!(done.exit, 0, "{done:?}");
    }

    pub fn cut_off(&self, number: usize) {
        let done = self.router.sh(&format!(
            "ip rule add pref 10 from 10.9.{number}.0/24 blackhole && \
             ip rule add pref 10 to 10.9.{number}.0/24 blackhole"
        ));
        assert_eq!(done.exit, 0, "{done:?}");
    }

    pub fn cut_between(&self, one: usize, other: usize) {
        for (from, to) in [(one, other), (other, one)] {
            let rule =
                format!("ip rule add pref 10 from 10.9.{from}.0/24 to 10.9.{to}.0/24 blackhole");
            assert_eq!(self.router.sh(&rule).exit, 0, "{rule}");
        }
    }

    /// For what this machine sends to others.
    pub fn close_port(&self, port: u16, from: usize) {
        let done = self.router.sh(&format!(
            "ip rule add pref 10 from 10.9.{from}.0/24 ipproto tcp dport {port} blackhole"
        ));
        assert_eq!(done.exit, 0, "{done:?}");
    }

    /// For what one machine sends to another.
    pub fn close_port_between(&self, port: u16, from: usize, to: usize) {
        let done = self.router.sh(&format!(
            "ip rule add pref 10 from 10.9.{from}.0/24 to 10.9.{to}.0/24 ipproto tcp dport {port} blackhole"
        ));
        assert_eq!(done.exit, 0, "{done:?}");
    }

    /// Packets to the machine with more than 700 bytes are dropped without a word, or no longer.
    pub fn drop_large_packets(&self, number: usize, is_on: bool) {
        let done = self.router.sh(&match is_on {
            true => format!("tc qdisc add dev w{number} root tbf rate 100mbit burst 700 limit 1m"),
            false => format!("tc qdisc del dev w{number} root"),
        });
        assert_eq!(done.exit, 0, "{done:?}");
    }

    /// The same for those with more than 1,400 bytes that come from one machine.
    pub fn drop_large_packets_from(&self, from: usize, number: usize, is_on: bool) {
        let (from, to, verb) = (address(from), address(number), if is_on { "add" } else { "del" });
        let done = self.router.sh(&format!(
            "ip rule {verb} pref 20 iif lo to {from} blackhole && \
             ip route {verb} {to} dev w{number} mtu lock 1400 table 7 && \
             ip rule {verb} pref 20 from {from} to {to} table 7"
        ));
        assert_eq!(done.exit, 0, "{done:?}");
    }

    /// What is sent to the machine passes a link of so many kilobits a second, whose queue holds a fifth of a second.
    pub fn narrow(&self, number: usize, kilobits: u32) {
        let done = self.router.sh(&format!(
            "tc qdisc replace dev w{number} root tbf rate {kilobits}kbit burst 4k latency 200ms"
        ));
        assert_eq!(done.exit, 0, "{done:?}");
    }

    pub fn record(&self, program: &str) -> Child {
        let running = self.router.spawn(&format!("python3 - <<'E'\n{program}\nE"));
        let there = "test -e /run/packets";
        self.router.until("the recording", Duration::from_secs(20), |at| at.sh(there).exit == 0);
        running
    }

    pub fn heard(&self) -> Vec<u8> {
        std::fs::read(self.router.path("/run/packets")).unwrap()
    }

    /// Packets between the machines of each pair take `round_trip` there and back, until [`Wires::heal`].
    pub fn delay(&self, pairs: &[(usize, usize)], round_trip: Duration) {
        let (ms, relay) = (
            round_trip.as_millis(),
            concat!(env!("CARGO_MANIFEST_DIR"), "/tests/real/field/delay.py"),
        );
        let rule =
            |from, to| format!("ip rule add pref 10 iif w{from} to {} table 1{ms}", address(to));
        let rules =
            Vec::from_iter(pairs.iter().flat_map(|&(a, b)| [rule(a, b), rule(b, a)])).join("\n");
        let done = self.router.sh(&format!(
            "set -e; /usr/bin/python3 {relay} slow{ms} {} > /dev/null 2>&1
             for device in all slow{ms}; do echo 0 > /proc/sys/net/ipv4/conf/$device/rp_filter; done
             ip link set slow{ms} up; ip route add default dev slow{ms} table 1{ms}
             {rules}",
            round_trip.as_secs_f64() / 2.0
        ));
        assert_eq!(done.exit, 0, "{done:?}");
    }

    pub fn heal(&self) {
        self.router.sh("while ip rule del pref 10 2> /dev/null; do :; done");
    }
}
