//! What operators hear of as it happens: events for the daemon of `gluster-eventsapi`, which passes them on
//! to webhooks.
//!
//! One datagram each to a port of this machine, whether somebody listens there or not. A new event is a
//! variant and its row in `number_and_text`.
//!
//! Facts: libglusterfs/src/events.c:25-140, events/eventskeygen.py (v10.3; the same in v11.1).

use crate::model::{BrickSpec, NodeId, Pace, SnapshotName, VolumeId, VolumeName};
use parking_lot::Mutex;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Where `glustereventsd` listens, on both loopback addresses.
pub(super) const EVENTS_PORT: u16 = 55555;

/// Rejected peers that operators hear of at once; afterwards it is one in each interval. Anybody on the
/// network can cause these events, and each of them calls webhooks.
const REJECTIONS_AT_ONCE: u32 = 10;
const REJECTION_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperatorEvent {
    ServiceFailed(ServiceName),
    /// Its new volfile could not be written.
    ServiceNotReconfigured(ServiceName),
    ServiceConnected(ServiceName),
    ServiceDisconnected(ServiceName),
    /// Somebody from that address who is no member wanted to be one.
    PeerRejected(String),
    /// `state`: as `peer status` shows it.
    PeerDisconnected {
        host: String,
        node: NodeId,
        state: &'static str,
    },
    PeerConnected {
        host: String,
        node: NodeId,
    },
    BrickStartFailed(VolumeName, BrickSpec),
    BrickStopFailed(VolumeName, BrickSpec),
    BrickDisconnected(VolumeName, BrickSpec),
    BrickConnected(VolumeName, BrickSpec),
    QuorumLost(VolumeName),
    QuorumRegained(VolumeName),
    RebalanceStartFailed(VolumeName),
    /// By schedule: of others the CLI tells.
    SnapshotCreated {
        snapshot: SnapshotName,
        volume: VolumeName,
        id: Uuid,
    },
    /// `snapshot`: its name before the time of its making.
    SnapshotCreateFailed {
        snapshot: String,
        volume: VolumeName,
        why: String,
    },
    SnapshotActivated(SnapshotName, Uuid),
    SnapshotDeleted(SnapshotName, Uuid),
    SnapshotSoftLimit(VolumeName, VolumeId),
    SnapshotHardLimit(VolumeName, VolumeId),
}

/// Keeps strangers from flooding operators.
#[derive(Debug)]
pub(super) struct RejectionPace(Mutex<Pace>);

impl RejectionPace {
    pub fn new(now: Instant) -> RejectionPace {
        RejectionPace(Mutex::new(Pace::new(REJECTIONS_AT_ONCE, REJECTION_INTERVAL, now)))
    }

    pub fn admits(&self, event: &OperatorEvent, now: Instant) -> bool {
        !matches!(event, OperatorEvent::PeerRejected(_)) || self.0.lock().admits(now)
    }
}

/// A daemon beside the bricks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceName {
    pub name: &'static str,
    /// Of a daemon that serves one volume alone.
    pub volume: Option<String>,
}

impl OperatorEvent {
    fn number_and_text(&self) -> (u32, String) {
        match self {
            OperatorEvent::ServiceFailed(service) => (63, service.text()),
            OperatorEvent::ServiceNotReconfigured(service) => (64, service.text()),
            OperatorEvent::ServiceConnected(service) => (65, service.text()),
            OperatorEvent::ServiceDisconnected(service) => (66, service.text()),
            OperatorEvent::PeerRejected(from) => (69, format!("peer={from}")),
            OperatorEvent::PeerConnected { host, node } => (70, format!("host={host};uuid={node}")),
            OperatorEvent::PeerDisconnected { host, node, state } => {
                (71, format!("peer={host};uuid={node};state={state}"))
            }
            OperatorEvent::BrickStartFailed(volume, brick) => (74, brick_text(volume, brick)),
            OperatorEvent::BrickStopFailed(volume, brick) => (75, brick_text(volume, brick)),
            OperatorEvent::BrickDisconnected(volume, brick) => (76, brick_text(volume, brick)),
            OperatorEvent::BrickConnected(volume, brick) => (77, brick_text(volume, brick)),
            OperatorEvent::QuorumLost(volume) => (80, format!("volume={volume}")),
            OperatorEvent::QuorumRegained(volume) => (81, format!("volume={volume}")),
            OperatorEvent::RebalanceStartFailed(volume) => (82, format!("volume={volume}")),
            OperatorEvent::SnapshotCreated { snapshot, volume, id } => {
                let text =
                    format!("snapshot_name={snapshot};volume_name={volume};snapshot_uuid={id}");
                (35, text)
            }
            OperatorEvent::SnapshotCreateFailed { snapshot, volume, why } => {
                (36, format!("snapshot_name={snapshot};volume_name={volume};error={why}"))
            }
            OperatorEvent::SnapshotActivated(snapshot, id) => {
                (37, format!("snapshot_name={snapshot};snapshot_uuid={id}"))
            }
            OperatorEvent::SnapshotSoftLimit(volume, id) => {
                (41, format!("volume_name={volume};volume_id={id}"))
            }
            OperatorEvent::SnapshotHardLimit(volume, id) => {
                (42, format!("volume_name={volume};volume_id={id}"))
            }
            OperatorEvent::SnapshotDeleted(snapshot, id) => {
                (45, format!("snapshot_name={snapshot};snapshot_uuid={id}"))
            }
        }
    }

    /// `SECONDS NUMBER KEY=VALUE;KEY=VALUE`.
    fn datagram(&self, unix_time_s: u64) -> String {
        let (number, text) = self.number_and_text();
        format!("{unix_time_s} {number} {text}")
    }

    /// Never waits: what finds no room in the socket's buffer is lost.
    pub(super) fn send(&self, unix_time_s: u64, port: u16) -> io::Result<()> {
        let datagram = self.datagram(unix_time_s);
        let send = |loopback: IpAddr| {
            let socket = UdpSocket::bind((loopback, 0))?;
            socket.set_nonblocking(true)?;
            socket.send_to(datagram.as_bytes(), (loopback, port)).map(drop)
        };
        // A machine may have IPv6 alone.
        send(Ipv4Addr::LOCALHOST.into()).or_else(|_| send(Ipv6Addr::LOCALHOST.into()))
    }
}

impl ServiceName {
    fn text(&self) -> String {
        match &self.volume {
            Some(volume) => format!("volume={volume};svc_name={}", self.name),
            None => format!("svc_name={}", self.name),
        }
    }
}

fn brick_text(volume: &VolumeName, brick: &BrickSpec) -> String {
    format!("peer={};volume={volume};brick={}", brick.host, brick.path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whoever_listens_hears_it() {
        let listener = UdpSocket::bind("127.0.0.1:0").unwrap();
        let event = OperatorEvent::QuorumRegained(VolumeName::parse("v").unwrap());
        event.send(9, listener.local_addr().unwrap().port()).unwrap();
        let mut datagram = [0; 64];
        let length = listener.recv(&mut datagram).unwrap();
        assert_eq!(&datagram[..length], b"9 81 volume=v");
        // And it is nobody's fault when nobody does.
        let port = listener.local_addr().unwrap().port();
        drop(listener);
        event.send(9, port).unwrap();
    }

    #[test]
    fn strangers_cause_few_events() {
        let begin = Instant::now();
        let pace = RejectionPace::new(begin);
        let rejected = OperatorEvent::PeerRejected("10.0.0.1".into());
        let admitted = |at| (0..1000).filter(|_| pace.admits(&rejected, at)).count();
        assert_eq!(admitted(begin), 10);
        assert_eq!(admitted(begin + REJECTION_INTERVAL), 1);
        let lost = OperatorEvent::QuorumLost(VolumeName::parse("v").unwrap());
        assert!((0..1000).all(|_| pace.admits(&lost, begin)), "these are the pool's own");
    }

    #[test]
    fn datagrams_are_stocks() {
        let check = |event: OperatorEvent, want: &str| assert_eq!(event.datagram(7), want);
        let volume = VolumeName::parse("v").unwrap();
        let brick = BrickSpec::parse("n1:/b/v").unwrap();
        check(
            OperatorEvent::BrickDisconnected(volume.clone(), brick),
            "7 76 peer=n1;volume=v;brick=/b/v",
        );
        check(OperatorEvent::QuorumLost(volume), "7 80 volume=v");
        let node = NodeId(Uuid::from_u128(1));
        let (host, state) = ("n2".to_owned(), "Peer in Cluster");
        check(
            OperatorEvent::PeerDisconnected { host, node, state },
            "7 71 peer=n2;uuid=00000000-0000-0000-0000-000000000001;state=Peer in Cluster",
        );
        let snapd = ServiceName { name: "snapd", volume: Some("v".to_owned()) };
        check(OperatorEvent::ServiceConnected(snapd), "7 65 volume=v;svc_name=snapd");
        let snapshot = SnapshotName::parse("s").unwrap();
        check(
            OperatorEvent::SnapshotDeleted(snapshot, node.0),
            "7 45 snapshot_name=s;snapshot_uuid=00000000-0000-0000-0000-000000000001",
        );
        let volume = VolumeName::parse("v").unwrap();
        check(
            OperatorEvent::SnapshotHardLimit(volume, VolumeId(node.0)),
            "7 42 volume_name=v;volume_id=00000000-0000-0000-0000-000000000001",
        );
        let healer = ServiceName { name: "glustershd", volume: None };
        check(OperatorEvent::ServiceDisconnected(healer), "7 66 svc_name=glustershd");
    }
}
