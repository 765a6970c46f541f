//! The decoders of everything that comes from the network or a disk, as functions that take any bytes: for fuzzing, and
//! for the test with the inputs that fuzzing has found. They panic where the store would.

use crate::consensus::directory::StoreIdentity;
use crate::consensus::raft_types::{EntryForm, LogEntry, LogIdForm, VoteForm};
use crate::consensus::state_machine::check_snapshot;
use crate::consensus::voting_note::VotingNote;
use crate::membership::pool_file::{Invitation, PoolFile};
use crate::transport::frames;
use crate::transport::protocol::{ClientMessage, Hello, HelloReply, ServerMessage};
use crate::transport::shared_port::names_protocol;
use futures_util::FutureExt;
use replicated_state::codec::{envelope, seal, unseal};
use replicated_state::command::StoreCommand;
use replicated_state::store_state::StoreState;
use serde::{Serialize, de::DeserializeOwned};

/// The first bytes of a connection at the shared port.
pub fn tls_greeting(bytes: &[u8]) {
    let _ = names_protocol(bytes);
}

/// A connection's bytes after its handshake.
pub fn frames(bytes: &[u8]) {
    let (mut reader, _) = frames::split(tokio::io::join(bytes, tokio::io::sink()));
    while let Some(Ok(Some(message))) = reader.message(1 << 20, || ()).now_or_never() {
        assert!(message.len() <= bytes.len());
    }
}

fn decoded<T: Serialize + DeserializeOwned>(bytes: &[u8]) {
    if let Ok(value) = postcard::from_bytes::<T>(bytes) {
        let written = postcard::to_vec(&value).expect("what was read can be written");
        let again: T = postcard::from_bytes(&written).expect("what was written can be read");
        assert_eq!(postcard::to_vec(&again).ok(), Some(written));
    }
}

/// The first byte chooses the kind of message.
pub fn message(bytes: &[u8]) {
    let Some((which, bytes)) = bytes.split_first() else { return };
    match which % 5 {
        0 => decoded::<ClientMessage>(bytes),
        1 => decoded::<ServerMessage>(bytes),
        2 => decoded::<Hello>(bytes),
        3 => decoded::<HelloReply>(bytes),
        _ => drop(std::str::from_utf8(bytes).map(Invitation::parse)),
    }
}

/// A record of the log or a file of the directory, its checksum made to match; the first byte chooses.
pub fn file(bytes: &[u8]) {
    let Some((which, body)) = bytes.split_first() else { return };
    let record = envelope(body);
    match which % 7 {
        0 => {
            let entry = unseal::<EntryForm>(&record, "entry").map(LogEntry::try_from);
            if let Ok(Ok(entry)) = entry {
                seal(&EntryForm::from(&entry)).expect("what was read can be written");
            }
        }
        1 => drop(unseal::<VoteForm>(&record, "vote")),
        2 => drop(unseal::<LogIdForm>(&record, "mark")),
        3 => drop(unseal::<VotingNote>(&record, "note")),
        4 => drop(unseal::<StoreIdentity>(&record, "identity")),
        5 => drop(unseal::<PoolFile>(&record, "pool")),
        _ => drop(check_snapshot(&record)),
    }
    let _ = unseal::<PoolFile>(body, "pool");
}

/// Commands of the log, applied one after the other; the state can be written and read at the end.
pub fn commands(bytes: &[u8]) {
    let (mut state, mut rest) = (StoreState::default(), bytes);
    let mut index = 1;
    while let Ok((command, left)) = postcard::take_from_bytes::<StoreCommand>(rest) {
        // A mark costs a byte at least, so this ends.
        state.apply(index, &command);
        (index, rest) = (index + 1, left);
    }
    let written = postcard::to_vec(&state.dump()).expect("a state can be written");
    let dump = postcard::from_bytes(&written).expect("a state that was written can be read");
    let again = StoreState::restore(dump).expect("a state that was written is one");
    assert_eq!(postcard::to_vec(&again.dump()).ok(), Some(written));
}
