//! Messages of other members' Raft cores, checked before the core of this member gets them.
//!
//! The core assumes that no disk forgets. If one did (`voting.rs`), this refuses votes for logs that lack
//! committed entries, and entries that would replace committed ones.

use super::RaftNode;
use crate::consensus::network;
use crate::consensus::peer_protocol::{
    AppendReply, OTHER_HISTORY, PeerRequest, PeerResponse, TrafficClass,
};
use crate::consensus::raft_types::{
    EntryForm, LeaderId, LogId, LogIdForm, MemberInfo, Vote, VoteForm,
};
use crate::consensus::voting_note::MemberReport;
use coord_api::SNAPSHOT_TIMEOUT;
use openraft::async_runtime::watch::WatchReceiver;
use std::io;

/// What a follower answers whose log has other entries than the master's. Older builds send the same words.
const DIVERGED: &str = "the entries before differ";

impl RaftNode {
    /// Serves a message of another member's Raft core.
    pub(super) async fn serve_raft(&self, request: PeerRequest) -> PeerResponse {
        match &request {
            PeerRequest::Vote { vote, last, .. } => {
                let vote = Vote::from(*vote);
                if !self.voting.may_lead(&vote, last.map(LogId::from))
                    || self.leader_contact.refuses(vote.leader_id.node_id)
                    || last.is_some_and(|last| self.comparison.refuses(&vote, last.into()))
                {
                    let last = self.voting.report(None).and_then(|known| known.last);
                    return PeerResponse::Vote { vote: self.own_vote(), granted: false, last };
                }
                network::serve(&self.raft, request).await
            }
            PeerRequest::Append { vote, prev, entries, commit } => {
                // A leader that was cut off sends its own entries until it hears of its successor. The core's
                // response tells it.
                if self.voting.is_outdated(&(*vote).into()) {
                    return network::serve(&self.raft, request).await;
                }
                let leader = Vote::from(*vote).leader_id.node_id;
                self.leader_contact.hear(leader);
                if self.leader_contact.refuses(leader) {
                    return PeerResponse::Failed("this member cannot reach the leader".into());
                }
                let (vote, commit) = (Vote::from(*vote), commit.map(LogId::from));
                let ids = prev.iter().chain(entries.iter().map(|entry| &entry.id));
                let checked = async {
                    self.check_history(ids.map(|id| LogId::from(*id))).await?;
                    self.check_contents(vote, commit, entries).await?;
                    self.refuse_if_diverged()
                };
                if let Err(why) = checked.await {
                    return PeerResponse::Failed(why);
                }
                let matched = entries.last().map(|entry| entry.id).or(*prev).map(LogId::from);
                let reply = network::serve(&self.raft, request).await;
                if matches!(reply, PeerResponse::Append(AppendReply::Success))
                    && self.voting.follow(&vote, commit, matched)
                {
                    self.write_note().await;
                }
                reply
            }
            PeerRequest::Snapshot { vote, .. }
                if self.voting.is_diverged()
                    || self.comparison.lacking_at(&(*vote).into()).is_some() =>
            {
                PeerResponse::Failed(OTHER_HISTORY.to_owned())
            }
            _ => network::serve(&self.raft, request).await,
        }
    }

    pub(super) fn own_vote(&self) -> VoteForm {
        (&self.raft.server_metrics().borrow_watched().vote).into()
    }

    /// Refuses entries that would replace committed ones: this member cannot know which of them count.
    async fn check_history(&self, ids: impl Iterator<Item = LogId>) -> Result<(), String> {
        if let Some(at) = self.voting.contradicts(ids).map_err(|error| error.to_string())? {
            self.diverge(at).await;
        }
        self.refuse_if_diverged()
    }

    /// Notes that the others have gone on without this member's entries from the index `at` on.
    pub(super) async fn diverge(&self, at: u64) {
        if self.voting.mark_diverged(at) {
            self.write_note().await;
            tracing::error!("{}", self.voting.problem().unwrap_or_default());
        }
    }

    /// Such a member keeps what it has until an administrator has decided.
    fn refuse_if_diverged(&self) -> Result<(), String> {
        if !self.voting.is_diverged() {
            return Ok(());
        }
        self.mark_without_quorum();
        Err(OTHER_HISTORY.to_owned())
    }

    pub(super) fn own_report(&self) -> PeerResponse {
        match self.voting.report(Some(self.own_vote())) {
            Some(known) => PeerResponse::Report(known),
            None => PeerResponse::Failed("the member has stopped".into()),
        }
    }

    /// The entries after `after`, for a master that has lost them.
    pub(super) async fn entries_after(&self, after: Option<LogIdForm>) -> PeerResponse {
        if self.voting.is_diverged() {
            return PeerResponse::Failed(DIVERGED.to_owned());
        }
        let read = || -> io::Result<Option<Vec<EntryForm>>> {
            let log = self.voting.log()?;
            let next = after.map_or(0, |id| id.index + 1);
            if log.purged().is_some_and(|purged| purged.index >= next) {
                return Ok(None);
            }
            if let Some(after) = after.map(LogId::from)
                && log.id_at(after.index)? != Some(after)
            {
                return Err(io::Error::other(DIVERGED));
            }
            Ok(Some(log.page(next)?.iter().map(EntryForm::from).collect()))
        };
        match read() {
            Ok(Some(entries)) => PeerResponse::Entries(entries),
            Ok(None) => match self.raft.get_snapshot().await {
                Ok(Some(snapshot)) => PeerResponse::FullSnapshot(snapshot.snapshot),
                Ok(None) => PeerResponse::Failed("no snapshot".into()),
                Err(error) => PeerResponse::Failed(error.to_string()),
            },
            Err(error) => PeerResponse::Failed(error.to_string()),
        }
    }

    /// Takes a follower's entries as if the follower led. Only for a sole voter that does not lead yet.
    pub(super) async fn recover_from(
        &self,
        id: u64,
        member: &MemberInfo,
        report: &MemberReport,
    ) -> io::Result<()> {
        let last = || self.voting.report(None).and_then(|known| known.last).map(LogId::from);
        let (begin, end) = (last(), report.last.map(LogId::from));
        if end <= begin {
            return Ok(());
        }
        // This member waits for confirmed entries, however long they take. Others are lost by any power cut.
        if report.committed.map(LogId::from) > begin && self.voting.distrust_folder() {
            self.write_note().await;
        }
        // No wait mends that. The follower keeps its entries, and says how to decide.
        let give_up = async || {
            if self.voting.withdraw_distrust() {
                self.write_note().await;
            }
            Err(io::Error::other(DIVERGED))
        };
        if let Some(begin) = begin
            && self.has_reused_ids(id, member, begin.index).await
        {
            return give_up().await;
        }
        let term = self.own_vote().term.max(report.vote.map_or(0, |vote| vote.term)) + 1;
        let vote = Vote { leader_id: LeaderId { term, node_id: id }, committed: true };
        let vote = VoteForm::from(&vote);
        while last() < end {
            let prev = last().as_ref().map(LogIdForm::from);
            let ask = PeerRequest::EntriesAfter { after: prev };
            let given =
                self.transport.call(id, member, TrafficClass::Reports, ask, SNAPSHOT_TIMEOUT).await;
            let request = match given.map_err(io::Error::other)? {
                PeerResponse::Entries(entries) if entries.is_empty() => break,
                PeerResponse::Entries(entries) => {
                    PeerRequest::Append { vote, prev, entries, commit: None }
                }
                PeerResponse::FullSnapshot(image) => PeerRequest::Snapshot { vote, image },
                PeerResponse::Failed(why) if why == DIVERGED => return give_up().await,
                other => return Err(io::Error::other(format!("{other:?}"))),
            };
            match network::serve(&self.raft, request).await {
                PeerResponse::Append(AppendReply::Success) | PeerResponse::Snapshot { .. } => {}
                other => return Err(io::Error::other(format!("{other:?}"))),
            }
        }
        let index = |id: Option<LogId>| id.map_or(0, |id| id.index);
        tracing::warn!(
            from = member.name,
            "this node's data were older than its follower's: took back changes {} to {}",
            index(begin) + 1,
            index(last())
        );
        Ok(())
    }
}
