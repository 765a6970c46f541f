//! The commands that go through the log, and the replies to them.
//!
//! These types are stored and sent: only append variants, never reorder. A command holds everything that
//! applying it needs, so every member gets the same state without a clock or random numbers.

use coord_api::{Key, Op, Revision, Space, SpaceKind, TxnOutcome, Version};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A command, shared between log, network and state machine without copying.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, derive_more::Display)]
pub struct Proposal(pub Arc<StoreCommand>);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, derive_more::Display)]
pub enum StoreCommand {
    #[display("ensure-space")]
    EnsureSpace { space: Space, kind: SpaceKind },
    /// With `session`, refused unless that session exists.
    #[display("txn")]
    Txn { session: Option<u64>, compares: Vec<CompareForm>, ops: Vec<Op> },
    /// The session's id is [`session_id`] of the salt and this entry's index.
    #[display("open-session")]
    OpenSession { ttl_ms: u64, name: String, home: Option<SessionHome>, salt: u32 },
    #[display("close-session")]
    CloseSession { id: u64 },
    /// Raises the epoch of each, so that an expiry that was proposed before has no effect.
    #[display("heartbeat")]
    Heartbeat { ids: Vec<u64> },
    /// Ends each session that still has the epoch the proposer saw.
    #[display("expire")]
    Expire { sessions: Vec<(u64, u64)> },
}

/// The process that holds a session, when that process is a member itself: once the member runs
/// again under another incarnation, the session's holder is certainly gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionHome {
    pub node: u64,
    pub incarnation: u64,
}

/// [`coord_api::Compare`]; a version is the revision that wrote it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum CompareForm {
    Absent(Key),
    Exists(Key),
    Modified(Key, u64),
    Created(Key, u64),
    /// Never true: the version is none of this store's.
    Never(Key),
}

/// What a command did. The revision is the index of its entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CommandReply {
    Done {
        revision: u64,
    },
    Committed {
        revision: u64,
        written: Vec<bool>,
    },
    Conflict {
        failed: u32,
    },
    /// For `Heartbeat`: which of the sessions no longer exist.
    HeartbeatDone {
        gone: Vec<u64>,
    },
    SessionLost,
    UnknownSpace,
    WrongSpaceKind,
}

impl StoreCommand {
    /// Bytes of names and values, about what the entry costs in memory and on disk.
    pub fn weight(&self) -> usize {
        match self {
            StoreCommand::Txn { compares, ops, .. } => {
                compares.len() * 64 + ops.iter().map(weight).sum::<usize>() + 64
            }
            StoreCommand::Heartbeat { ids } => 64 + ids.len() * 8,
            StoreCommand::Expire { sessions } => 64 + sessions.len() * 16,
            _ => 128,
        }
    }
}

fn weight(op: &Op) -> usize {
    op.key().name().len() + op.value_len() + 64
}

impl CompareForm {
    pub fn key(&self) -> &Key {
        match self {
            CompareForm::Absent(key)
            | CompareForm::Exists(key)
            | CompareForm::Modified(key, _)
            | CompareForm::Created(key, _)
            | CompareForm::Never(key) => key,
        }
    }
}

/// The id of the session that the entry at `index` opens: 23 bits of a random salt, which keeps ids of
/// different clusters apart, and 40 bits of the index, which occurs once in a cluster.
pub fn session_id(salt: u32, index: u64) -> u64 {
    u64::from(salt & 0x7f_ffff) << 40 | index & 0xff_ffff_ffff
}

/// The version of a key written at a revision.
pub fn version(revision: u64) -> Version {
    Version([revision, 0, 0])
}

impl From<&coord_api::Compare> for CompareForm {
    fn from(compare: &coord_api::Compare) -> CompareForm {
        match compare {
            coord_api::Compare::Absent(key) => CompareForm::Absent(key.clone()),
            coord_api::Compare::Exists(key) => CompareForm::Exists(key.clone()),
            coord_api::Compare::Version(key, Version([revision, 0, 0])) => {
                CompareForm::Modified(key.clone(), *revision)
            }
            coord_api::Compare::Version(key, _) => CompareForm::Never(key.clone()),
        }
    }
}

impl CommandReply {
    /// As the caller of a transaction sees it; `None` for a reply no transaction has.
    pub fn outcome(&self) -> Option<coord_api::Result<TxnOutcome>> {
        use coord_api::ErrorKind;
        Some(match self {
            CommandReply::Committed { revision, written } => Ok(TxnOutcome::Committed {
                revision: Revision(*revision),
                versions: written.iter().map(|put| put.then(|| version(*revision))).collect(),
            }),
            CommandReply::Conflict { failed } => {
                Ok(TxnOutcome::Conflict { failed: Some(*failed as usize) })
            }
            CommandReply::SessionLost => Err(ErrorKind::SessionLost.into()),
            CommandReply::UnknownSpace => Err(ErrorKind::UnknownSpace.into()),
            CommandReply::WrongSpaceKind => Err(ErrorKind::WrongSpaceKind.into()),
            CommandReply::Done { .. } | CommandReply::HeartbeatDone { .. } => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Existing stores hold these bytes: a change needs a new version byte in `codec.rs`.
    #[test]
    fn the_form_on_disk_is_fixed() {
        let space = Space::new("config").unwrap();
        let key = Key::new(&space, "k").unwrap();
        let check = |command: StoreCommand, bytes: &[u8]| {
            assert_eq!(postcard::to_vec(&command).unwrap(), bytes, "{command:?}");
            assert_eq!(postcard::from_bytes::<StoreCommand>(bytes).unwrap(), command);
        };
        check(
            StoreCommand::EnsureSpace { space, kind: SpaceKind::Ephemeral },
            &[0, 6, b'c', b'o', b'n', b'f', b'i', b'g', 1],
        );
        check(
            StoreCommand::Txn {
                session: Some(3),
                compares: vec![CompareForm::Modified(key.clone(), 300)],
                ops: vec![Op::Put { key, value: "v".into() }],
            },
            b"\x01\x01\x03\x01\x02\x06config\x01k\xac\x02\x01\x00\x06config\x01k\x01v",
        );
        check(
            StoreCommand::OpenSession {
                ttl_ms: 1,
                name: "n".into(),
                home: Some(SessionHome { node: 2, incarnation: 3 }),
                salt: 4,
            },
            &[2, 1, 1, b'n', 1, 2, 3, 4],
        );
        check(StoreCommand::CloseSession { id: 5 }, &[3, 5]);
        check(StoreCommand::Heartbeat { ids: vec![5] }, &[4, 1, 5]);
        check(StoreCommand::Expire { sessions: vec![(5, 6)] }, &[5, 1, 5, 6]);
    }
}
