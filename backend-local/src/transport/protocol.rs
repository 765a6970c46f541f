//! The messages on the store's connections, between masters as well as between clients and masters.
//!
//! The dialing end sends [`Hello`], the listening end [`HelloReply`]; afterwards the dialing end sends
//! [`ClientMessage`]s, and the listening end [`ServerMessage`]s. All are serialized by postcard: only append variants,
//! never reorder.

use crate::consensus::peer_protocol::{ErrorForm, PeerRequest, PeerResponse};
use crate::consensus::raft_types::{ClusterStatus, MemberInfo};
use crate::transport::keys::{Certificates, PublicKey};
use coord_api::{Change, Entry, Key, LostReason, Prefix, Revision, Snapshot, WatchEvent};
use replicated_state::ReadFreshness;
use replicated_state::command::{CommandReply, Proposal};
use replicated_state::store_state::{ChangeDump, EntryDump};
use serde::{Deserialize, Serialize};

/// The longest message that a master accepts from a client: a transaction.
pub const REQUEST_MAX: usize = 2 << 20;
/// The longest message between masters and to a client: a snapshot, a whole listing.
pub const MESSAGE_MAX: usize = 1 << 30;
/// Batches of events that may be sent on a stream before the client confirms one.
pub const WINDOW: u32 = 4;

/// The longest [`Hello`] and [`HelloReply`].
pub const HELLO_MAX: usize = 4 << 10;

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// Requests between masters.
    Raft,
    /// Requests of clients, their sessions and their streams.
    Client,
}

/// The dialer's first message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    pub purpose: Purpose,
    pub cluster: [u8; 16],
    /// As its configuration names the node.
    pub name: String,
}

/// The listener's first message. Unless it is `Welcome`, the connection is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HelloReply {
    Welcome,
    /// This master belongs to another cluster.
    OtherCluster,
    /// This master's cluster has replaced the one that was asked for.
    Successor([u8; 16]),
    /// The dialer's key is no member's, as far as this master knows.
    NotMember,
    /// The dialer was removed from the pool.
    Removed,
    /// Too many connections.
    Full,
}

/// From the dialing end.
#[derive(Debug, Serialize, Deserialize)]
pub enum ClientMessage {
    Call {
        id: u64,
        request: StoreRequest,
    },
    Watch {
        id: u64,
        watch: WatchForm,
    },
    /// The consumer has taken this many batches of events.
    Credit {
        id: u64,
        batches: u32,
    },
    Unwatch {
        id: u64,
    },
    Ping,
}

/// From the listening end.
#[derive(Debug, Serialize, Deserialize)]
pub enum ServerMessage {
    Response {
        id: u64,
        response: StoreResponse,
    },
    Events {
        id: u64,
        events: Vec<EventForm>,
    },
    Pong,
    /// Sent first, and whenever it changes.
    Status(ClusterStatus),
}

/// `timeout_ms` is what is left of the caller's time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum StoreRequest {
    /// For the member `to`; another one that listens at its address by now must not answer.
    Peer {
        to: u64,
        request: PeerRequest,
    },
    Propose {
        command: Proposal,
        timeout_ms: u64,
    },
    Read {
        keys: Vec<Key>,
        freshness: ReadFreshness,
        timeout_ms: u64,
    },
    List {
        prefix: Prefix,
        after: Option<Key>,
        limit: u64,
        freshness: ReadFreshness,
        timeout_ms: u64,
    },
    /// A heartbeat that is not logged.
    Heartbeat {
        session: u64,
        timeout_ms: u64,
    },
    /// A heartbeat in the log.
    LoggedHeartbeat {
        session: u64,
        timeout_ms: u64,
    },
    /// Takes a running, empty member in, or records a known one's new name and address.
    Admit {
        node: u64,
        member: MemberInfo,
        voter: bool,
    },
    /// Removes a member.
    Dismiss {
        node: u64,
    },
    /// Certificates of the present authority for the caller's own key.
    Certify,
    /// Makes this key a member's, and returns certificates for it.
    Enroll {
        name: String,
        key: PublicKey,
    },
    /// A new authority for the pool.
    RenewAuthority,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum StoreResponse {
    Peer(PeerResponse),
    Proposed(Result<CommandReply, ErrorForm>),
    Read(Result<SnapshotForm, ErrorForm>),
    HeartbeatDone(Result<(), ErrorForm>),
    Changed(Result<(), ErrorForm>),
    Certified(Result<Certificates, ErrorForm>),
    /// The request is not served on this connection.
    Refused(ErrorForm),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchForm {
    pub prefix: Prefix,
    /// The stream must not begin with an older state (W7).
    pub floor: u64,
    pub start_after: Option<u64>,
    pub keys_only: bool,
    pub progress_ms: Option<u64>,
    pub buffer: Option<u32>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotForm {
    pub entries: Vec<EntryDump>,
    pub revision: u64,
    pub more: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum EventForm {
    Snapshot {
        entries: Vec<EntryDump>,
        more: bool,
    },
    Synced {
        revision: u64,
        resumed: bool,
    },
    Changes {
        revision: u64,
        changes: Vec<ChangeDump>,
    },
    Progress {
        revision: u64,
    },
    Compacted,
    Overflow,
    UnknownSpace,
    /// The master stops: the client has to go to another.
    Leaving,
}

impl From<(Snapshot, bool)> for SnapshotForm {
    fn from((snapshot, more): (Snapshot, bool)) -> SnapshotForm {
        let entries = snapshot.entries.iter().map(EntryDump::from).collect();
        SnapshotForm { entries, revision: snapshot.revision.0, more }
    }
}

impl From<SnapshotForm> for (Snapshot, bool) {
    fn from(form: SnapshotForm) -> (Snapshot, bool) {
        let entries = form.entries.into_iter().map(Entry::from).collect();
        (Snapshot { entries, revision: Revision(form.revision) }, form.more)
    }
}

impl From<&WatchEvent> for EventForm {
    fn from(event: &WatchEvent) -> EventForm {
        match event {
            WatchEvent::Snapshot { entries, more } => EventForm::Snapshot {
                entries: entries.iter().map(EntryDump::from).collect(),
                more: *more,
            },
            WatchEvent::Synced { revision, resumed } => {
                EventForm::Synced { revision: revision.0, resumed: *resumed }
            }
            WatchEvent::Changes { revision, changes } => EventForm::Changes {
                revision: revision.0,
                changes: changes.iter().map(ChangeDump::from).collect(),
            },
            WatchEvent::Progress { revision } => EventForm::Progress { revision: revision.0 },
            WatchEvent::Lost { reason: LostReason::Compacted } => EventForm::Compacted,
            WatchEvent::Lost { .. } => EventForm::Overflow,
            WatchEvent::Closed(error) if error.kind == coord_api::ErrorKind::UnknownSpace => {
                EventForm::UnknownSpace
            }
            WatchEvent::Closed(_) => EventForm::Leaving,
        }
    }
}

impl EventForm {
    /// The event for the consumer; `None` for [`EventForm::Leaving`], upon which the client changes masters.
    pub fn event(self) -> Option<WatchEvent> {
        Some(match self {
            EventForm::Snapshot { entries, more } => WatchEvent::Snapshot {
                entries: entries.into_iter().map(Entry::from).collect(),
                more,
            },
            EventForm::Synced { revision, resumed } => {
                WatchEvent::Synced { revision: Revision(revision), resumed }
            }
            EventForm::Changes { revision, changes } => WatchEvent::Changes {
                revision: Revision(revision),
                changes: changes.into_iter().map(Change::from).collect(),
            },
            EventForm::Progress { revision } => {
                WatchEvent::Progress { revision: Revision(revision) }
            }
            EventForm::Compacted => WatchEvent::Lost { reason: LostReason::Compacted },
            EventForm::Overflow => WatchEvent::Lost { reason: LostReason::Overflow },
            EventForm::UnknownSpace => {
                WatchEvent::Closed(coord_api::ErrorKind::UnknownSpace.into())
            }
            EventForm::Leaving => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use coord_api::Space;

    fn bytes<T: Serialize>(value: &T) -> Vec<u8> {
        postcard::to_vec(value).unwrap()
    }

    /// Every message cut at every byte is an error, never half of one.
    #[test]
    fn cut_messages_are_errors() {
        let space = Space::new("config").unwrap();
        let key = Key::new(&space, "k").unwrap();
        let prefix = Prefix::all(&space);
        let watch = WatchForm {
            prefix: prefix.clone(),
            floor: 3,
            start_after: Some(2),
            keys_only: true,
            progress_ms: Some(500),
            buffer: None,
        };
        let freshness = ReadFreshness::NotOlderThan(9);
        let asks = [
            StoreRequest::Read { keys: vec![key.clone()], freshness, timeout_ms: 300 },
            StoreRequest::List { prefix, after: Some(key), limit: 7, freshness, timeout_ms: 300 },
            StoreRequest::Heartbeat { session: 5, timeout_ms: 300 },
            StoreRequest::Admit { node: 1, member: MemberInfo::default(), voter: true },
        ];
        let mut all: Vec<ClientMessage> =
            asks.into_iter().map(|request| ClientMessage::Call { id: 1, request }).collect();
        all.extend([
            ClientMessage::Watch { id: 2, watch },
            ClientMessage::Credit { id: 2, batches: 1 },
        ]);
        for message in all {
            let whole = bytes(&message);
            let back: ClientMessage = postcard::from_bytes(&whole).unwrap();
            assert_eq!(bytes(&back), whole, "{message:?}");
            for cut in 0..whole.len() {
                assert!(
                    postcard::from_bytes::<ClientMessage>(&whole[..cut]).is_err(),
                    "{message:?} at {cut}"
                );
            }
        }
    }

    #[test]
    fn a_name_no_space_can_have_is_refused() {
        assert!(postcard::from_bytes::<Prefix>(&[1, b'A', 0]).is_err());
        let long = bytes(&("s", "x".repeat(300)));
        assert!(postcard::from_bytes::<Prefix>(&long).is_err());
    }
}
