//! What a member keeps in writing about its votes, and what it reports to others.

use crate::consensus::marker::FolderMarker;
use crate::consensus::raft_types::{LogId, LogIdForm, VoteForm};
use serde::{Deserialize, Serialize};
use std::path::Path;

/// Kept in the log's file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VotingNote {
    /// The files that the folder's marker may be: two while it is being replaced.
    pub markers: Vec<FolderMarker>,
    /// The machine's boot id when the folder was last opened.
    pub boot: String,
    /// The folder is a copy, which may lack entries that this member has confirmed.
    pub copied: bool,
    /// A candidate whose log ends before this entry gets no vote.
    pub floor: Option<LogIdForm>,
    /// A candidate with an earlier vote than this one gets none.
    pub vote: Option<VoteForm>,
    /// From this entry on a leader has others than the ones that this member knows to be committed.
    pub diverged_at: Option<u64>,
}

impl VotingNote {
    /// Why a member with this note, whose log ends with `last`, does not vote; for people.
    pub fn problem(&self, dir: &Path, last: Option<LogId>) -> Option<String> {
        let (dir, upto) = (dir.display(), last.map_or(0, |last| last.index));
        let floor = self.floor.map(LogId::from);
        if let Some(at) = self.diverged_at {
            return Some(format!(
                "the other masters went on without changes {at} to {upto}, which this node has and which \
                 were confirmed: they may have been restored from a backup. This copy is kept as it is. If a node asks which \
                 configuration counts, decide that first with 'glusterd coordinator keep'. Then stop glusterd here, move \
                 {dir}/store.redb aside and start it. To go on with this copy instead, without all that the others have changed \
                 since, stop glusterd here and run 'glusterd coordinator force-new-quorum'"
            ));
        }
        if self.copied {
            return Some(format!(
                "{dir} is a copy (restored or moved) and may lack the latest changes: this node does not vote \
                 until the other masters have answered"
            ));
        }
        (floor > last).then(|| {
            format!(
                "this node's data end with change {upto}, and another master knew of change {}: waiting for a \
                 master that has it",
                floor.map_or(0, |floor| floor.index)
            )
        })
    }
}

/// What a member reports about its log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    pub committed: Option<LogIdForm>,
    pub last: Option<LogIdForm>,
    pub vote: Option<VoteForm>,
    /// Its folder is a copy, so it may have forgotten entries itself.
    pub copied: bool,
}
