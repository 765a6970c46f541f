//! Checksums of log entries, by which members find out that entries with the same id differ (`node/reused_ids.rs`).

use crate::consensus::log::RaftLog;
use crate::consensus::raft_types::{EntryForm, LogId, LogIdForm, VoteForm, weight};
use serde::{Deserialize, Serialize};
use std::io;
use xxhash_rust::xxh64::xxh64;

/// Entries in one comparison. Logs that have gone apart differ in nearly every later entry.
pub const COMPARED_ENTRIES_MAX: u64 = 64;
const COMPARED_BYTES_MAX: usize = 2 << 20;

pub type Checksum = (LogIdForm, u64);

/// What a member says of a part of its log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LogChecksums {
    /// Its vote, if it leads.
    pub leader: Option<VoteForm>,
    pub last: Option<LogIdForm>,
    /// In the log's order.
    pub entries: Vec<Checksum>,
}

pub fn checksum(entry: &EntryForm) -> io::Result<Checksum> {
    let bytes = postcard::to_vec(&entry.payload).map_err(io::Error::other)?;
    Ok((entry.id, xxh64(&bytes, 0)))
}

/// Of the last entries up to the index `upto` that the log still has.
///
/// # Errors
/// The log cannot be read.
pub fn checksums_upto(log: &RaftLog, upto: u64) -> io::Result<Vec<Checksum>> {
    let end = log.last().map_or(0, |last| last.index.min(upto) + 1);
    let (mut found, mut bytes) = (Vec::new(), 0);
    for index in (end.saturating_sub(COMPARED_ENTRIES_MAX)..end).rev() {
        let Some(entry) = log.entry_at(index)? else { break };
        found.push(checksum(&EntryForm::from(&entry))?);
        bytes += weight(&entry);
        if bytes >= COMPARED_BYTES_MAX {
            break;
        }
    }
    found.reverse();
    Ok(found)
}

/// The first of another member's entries that the log has with the same id and another content.
///
/// # Errors
/// The log cannot be read.
pub fn first_reused(log: &RaftLog, others: &[Checksum]) -> io::Result<Option<LogId>> {
    for (id, sum) in others {
        let own = log.entry_at(id.index)?.filter(|own| own.log_id == LogId::from(*id));
        if let Some(own) = own
            && checksum(&EntryForm::from(&own))?.1 != *sum
        {
            return Ok(Some(own.log_id));
        }
    }
    Ok(None)
}
