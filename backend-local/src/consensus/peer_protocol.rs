//! Requests between members and their responses, and the trait that carries them.
//!
//! These types are sent: only append variants, never reorder.

use crate::consensus::checksums::LogChecksums;
use crate::consensus::raft_types::{EntryForm, LogIdForm, MemberInfo, VoteForm};
use crate::consensus::voting_note::MemberReport;
use async_trait::async_trait;
use bytes::Bytes;
use replicated_state::command::{CommandReply, Proposal};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::{Duration, Instant, SystemTime};

/// What a member answers that takes nothing from this leader, since it has confirmed other changes.
pub const OTHER_HISTORY: &str = "other changes were confirmed here";

/// Bytes in a second. Less than this looks like silence, since TLS delivers 16 KiB at a time.
const RATE_MIN: u64 = 4000;

/// How long so many bytes may be under way. A message that is given up is sent again from its beginning, so this allows for the
/// narrowest link; a connection finds out by itself when nothing arrives any more.
pub fn transfer_timeout(bytes: usize) -> Duration {
    Duration::from_millis(bytes as u64 * 1000 / RATE_MIN)
}

/// Carries requests to other members, and their responses back.
#[async_trait]
pub trait PeerTransport: Send + Sync + fmt::Debug + 'static {
    /// Requests of one class wait for each other, and for no others.
    async fn call(
        &self,
        to: u64,
        member: &MemberInfo,
        class: TrafficClass,
        request: PeerRequest,
        timeout: Duration,
    ) -> Result<PeerResponse, PeerCallError>;

    /// Since when a member has not been reached; `None` if it was reached the last time.
    fn lost_contact(&self, of: u64) -> Option<LostContact>;
}

/// The moment of the first call that did not reach a member.
#[derive(Clone, Copy, Debug)]
pub struct LostContact {
    pub since: Instant,
    pub time: SystemTime,
}

/// Each class has a connection of its own, so that heartbeats do not wait behind a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TrafficClass {
    /// Log entries.
    Entries,
    Heartbeat,
    Snapshot,
    /// What only the leader can do.
    Forward,
    /// Members of older builds do not know these requests, and end the connection on which one comes.
    Reports,
}

/// Why a call has no response.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
pub enum PeerCallError {
    /// Certainly not delivered.
    NotSent(String),
    /// Perhaps delivered.
    Lost(String),
}

impl std::error::Error for PeerCallError {}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum PeerRequest {
    Append {
        vote: VoteForm,
        prev: Option<LogIdForm>,
        entries: Vec<EntryForm>,
        commit: Option<LogIdForm>,
    },
    Vote {
        vote: VoteForm,
        last: Option<LogIdForm>,
        transfer: bool,
        pre: bool,
    },
    Snapshot {
        vote: VoteForm,
        image: Bytes,
    },
    TransferLeader {
        from: VoteForm,
        to: u64,
        last: Option<LogIdForm>,
    },
    /// To the leader: log this command.
    Propose {
        command: Proposal,
        timeout_ms: u64,
    },
    /// To the leader: which entry must a member have applied to read linearizably?
    ReadIndex {
        timeout_ms: u64,
    },
    /// To the leader: the session's holder is there.
    Heartbeat {
        session: u64,
        timeout_ms: u64,
    },
    /// To the leader: take this running, empty member in, or note its new address.
    Admit {
        node: u64,
        member: MemberInfo,
        voter: bool,
    },
    /// To the leader: remove this member.
    Dismiss {
        node: u64,
    },
    /// Which entries does this member have, and know to be committed?
    Report,
    /// To a follower, from a master whose data are older: which entries follow this one?
    EntriesAfter {
        after: Option<LogIdForm>,
    },
    /// What is in this member's last entries up to this index?
    Checksums {
        upto: u64,
    },
    /// Which number has this member drawn at its start?
    Incarnation,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum PeerResponse {
    Append(AppendReply),
    Vote {
        vote: VoteForm,
        granted: bool,
        last: Option<LogIdForm>,
    },
    Snapshot {
        vote: VoteForm,
    },
    Transferred(bool),
    Proposed(Result<CommandReply, ErrorForm>),
    ReadIndex(Result<u64, ErrorForm>),
    HeartbeatDone(Result<(), ErrorForm>),
    /// The request could not be served at all.
    Failed(String),
    /// To `Admit` and `Dismiss`.
    Changed(Result<(), ErrorForm>),
    Report(MemberReport),
    /// The next entries; none after the last.
    Entries(Vec<EntryForm>),
    /// The snapshot, if the log does not reach back so far.
    FullSnapshot(Bytes),
    Checksums(LogChecksums),
    Incarnation(u64),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum AppendReply {
    Success,
    Partial(Option<LogIdForm>),
    Conflict,
    HigherVote(VoteForm),
}

/// A [`coord_api::Error`] as it is sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorForm {
    pub kind: ErrorKindForm,
    pub unknown: bool,
    pub detail: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErrorKindForm {
    Unavailable,
    Timeout,
    Overloaded,
    StorageFull,
    SessionLost,
    Closed,
    Internal,
    /// The member that was asked does not lead; ask the leader.
    NotLeader,
    UnknownSpace,
    FutureRevision,
    /// Not served on this connection.
    PermissionDenied,
}

impl From<&coord_api::Error> for ErrorForm {
    fn from(error: &coord_api::Error) -> ErrorForm {
        use coord_api::ErrorKind;
        let kind = match error.kind {
            ErrorKind::Unavailable => ErrorKindForm::Unavailable,
            ErrorKind::Timeout => ErrorKindForm::Timeout,
            ErrorKind::Overloaded => ErrorKindForm::Overloaded,
            ErrorKind::StorageFull => ErrorKindForm::StorageFull,
            ErrorKind::SessionLost => ErrorKindForm::SessionLost,
            ErrorKind::Closed => ErrorKindForm::Closed,
            ErrorKind::UnknownSpace => ErrorKindForm::UnknownSpace,
            ErrorKind::FutureRevision => ErrorKindForm::FutureRevision,
            ErrorKind::PermissionDenied => ErrorKindForm::PermissionDenied,
            _ => ErrorKindForm::Internal,
        };
        let detail = error.detail.as_deref().unwrap_or_default().to_owned();
        ErrorForm { kind, unknown: error.is_unknown(), detail }
    }
}

impl From<ErrorForm> for coord_api::Error {
    fn from(refusal: ErrorForm) -> coord_api::Error {
        use coord_api::{Error, ErrorKind};
        let kind = match refusal.kind {
            ErrorKindForm::Unavailable | ErrorKindForm::Closed | ErrorKindForm::NotLeader => {
                ErrorKind::Unavailable
            }
            ErrorKindForm::Timeout => ErrorKind::Timeout,
            ErrorKindForm::Overloaded => ErrorKind::Overloaded,
            ErrorKindForm::StorageFull => ErrorKind::StorageFull,
            ErrorKindForm::SessionLost => ErrorKind::SessionLost,
            ErrorKindForm::Internal => ErrorKind::Internal,
            ErrorKindForm::UnknownSpace => ErrorKind::UnknownSpace,
            ErrorKindForm::FutureRevision => ErrorKind::FutureRevision,
            ErrorKindForm::PermissionDenied => ErrorKind::PermissionDenied,
        };
        let error = if refusal.unknown { Error::unknown(kind) } else { Error::none(kind) };
        if refusal.detail.is_empty() { error } else { error.because(refusal.detail) }
    }
}
