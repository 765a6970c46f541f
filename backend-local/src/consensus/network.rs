//! The Raft crate's network: its messages, converted to our forms, go over a [`PeerTransport`].

use crate::consensus::peer_protocol::{
    AppendReply, OTHER_HISTORY, PeerCallError, PeerRequest, PeerResponse, PeerTransport,
    TrafficClass, transfer_timeout,
};
use crate::consensus::raft_types::{
    EntryForm, LogEntry, LogId, LogIdForm, MemberInfo, Types, Vote,
};
use crate::consensus::state_machine::{Raft, RaftSnapshot, SnapshotMeta};
use crate::consensus::voting::Voting;
use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{
    NetworkError, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable,
};
use openraft::metrics::RaftServerMetrics;
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use std::future::Future;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Time for another member to write entries that it has received.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause after a snapshot that a member has refused. It says so only when all of it has come.
const REFUSED_SNAPSHOT_PAUSE: Duration = Duration::from_secs(60);

type RpcResult<T> = Result<T, RPCError<Types>>;

/// The members as they are now. It is set once the Raft core is there.
pub type CurrentMembers = Arc<OnceLock<WatchReceiverOf<Types, RaftServerMetrics<Types>>>>;

pub struct PeerNetwork {
    transport: Arc<dyn PeerTransport>,
    voting: Arc<Voting>,
    pub members: CurrentMembers,
}

/// Sends the requests of one class to one member.
pub struct PeerClient {
    transport: Arc<dyn PeerTransport>,
    voting: Arc<Voting>,
    id: u64,
    /// As it was when this client was made.
    member: MemberInfo,
    members: CurrentMembers,
    class: TrafficClass,
}

impl PeerNetwork {
    pub fn new(transport: Arc<dyn PeerTransport>, voting: Arc<Voting>) -> PeerNetwork {
        PeerNetwork { transport, voting, members: Arc::default() }
    }

    fn peer(&self, id: u64, member: &MemberInfo, class: TrafficClass) -> PeerClient {
        let (transport, voting) = (self.transport.clone(), self.voting.clone());
        let (member, members) = (member.clone(), self.members.clone());
        PeerClient { transport, voting, id, member, members, class }
    }
}

impl RaftNetworkFactory<Types> for PeerNetwork {
    type Network = PeerClient;

    async fn new_client(&mut self, target: u64, node: &MemberInfo) -> PeerClient {
        self.peer(target, node, TrafficClass::Entries)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &MemberInfo) -> PeerClient {
        self.peer(target, node, TrafficClass::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &MemberInfo) -> PeerClient {
        self.peer(target, node, TrafficClass::Snapshot)
    }
}

impl PeerClient {
    /// A leader keeps its clients when a member gets another address.
    fn member(&self) -> MemberInfo {
        let now = self.members.get().and_then(|metrics| {
            metrics.borrow_watched().membership_config.get_node(&self.id).cloned()
        });
        now.unwrap_or_else(|| self.member.clone())
    }

    async fn call(&self, request: PeerRequest, timeout: Duration) -> RpcResult<PeerResponse> {
        let member = self.member();
        let call = self.transport.call(self.id, &member, self.class, request, timeout);
        match call.await {
            Ok(PeerResponse::Failed(why)) => Err(NetworkError::from_string(why).into()),
            Ok(reply) => Ok(reply),
            Err(PeerCallError::NotSent(why)) => Err(Unreachable::from_string(why).into()),
            Err(PeerCallError::Lost(why)) => Err(NetworkError::from_string(why).into()),
        }
    }
}

/// Just before the Raft crate gives the call up, so that the transport notes who was not reached. The crate's own margin is a quarter.
fn answer_timeout(option: &RPCOption) -> Duration {
    option.hard_ttl() * 19 / 20
}

fn unexpected<T>(reply: &PeerResponse) -> RpcResult<T> {
    Err(NetworkError::from_string(format!("an answer to another question: {reply:?}")).into())
}

/// What `reply` says about the entries after `prev` up to `last`. A reply that cannot be meant for them is an error of the network.
fn append_result(
    reply: &PeerResponse,
    prev: Option<LogId>,
    last: Option<LogId>,
) -> RpcResult<AppendResult<Types>> {
    let PeerResponse::Append(answer) = reply else { return unexpected(reply) };
    match (answer, prev) {
        (AppendReply::Success, _) => Ok(Ok(last)),
        (AppendReply::Partial(upto), _) if (prev..=last).contains(&upto.map(LogId::from)) => {
            Ok(Ok(upto.map(LogId::from)))
        }
        (AppendReply::Conflict, Some(log_id)) => {
            Ok(Err(AppendError::Conflict { log_id, hint: None }))
        }
        (AppendReply::HigherVote(vote), _) => Ok(Err(AppendError::HigherVote((*vote).into()))),
        (AppendReply::Partial(_) | AppendReply::Conflict, _) => unexpected(reply),
    }
}

impl RaftNetworkV2<Types> for PeerClient {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<AppendResult<Types>> {
        let request = PeerRequest::Append {
            vote: (&rpc.vote).into(),
            prev: rpc.prev_log_id.as_ref().map(LogIdForm::from),
            entries: rpc.entries.iter().map(EntryForm::from).collect(),
            commit: rpc.leader_commit.as_ref().map(LogIdForm::from),
        };
        let bytes: usize = rpc.entries.iter().map(crate::consensus::raft_types::weight).sum();
        // The Raft crate allows the time for a heartbeat's answer, in which a large entry would never get through a slow
        // network.
        let extra = if bytes == 0 { Duration::ZERO } else { REPLICATION_TIMEOUT };
        let limit = answer_timeout(&option) + extra + transfer_timeout(bytes);
        let reply = self.call(request, limit).await?;
        append_result(&reply, rpc.prev_log_id, rpc.last_log_id())
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<Types>> {
        self.ask_vote(rpc, false, option).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<Types>> {
        self.ask_vote(rpc, true, option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: RaftSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let limit = option.hard_ttl() + transfer_timeout(snapshot.snapshot.len());
        let request = PeerRequest::Snapshot { vote: (&vote).into(), image: snapshot.snapshot };
        let send = async {
            let reply = self.call(request, limit).await;
            if reply.as_ref().is_err_and(|error| error.to_string().contains(OTHER_HISTORY)) {
                tokio::time::sleep(REFUSED_SNAPSHOT_PAUSE).await;
            }
            reply
        };
        let reply = tokio::select! {
            closed = cancel => return Err(closed.into()),
            reply = send => reply?,
        };
        match reply {
            PeerResponse::Snapshot { vote } => Ok(SnapshotResponse::new(vote.into())),
            other => Ok(unexpected(&other)?),
        }
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<Types>> {
        let request = PeerRequest::TransferLeader {
            from: req.from_leader().into(),
            to: *req.to_node_id(),
            last: req.last_log_id().map(LogIdForm::from),
        };
        match self.call(request, answer_timeout(&option)).await? {
            // The leader tries again by its own timing, as if there were no response.
            PeerResponse::Transferred(true) => Ok(Ok(())),
            PeerResponse::Transferred(false) => {
                Err(NetworkError::from_string("leadership was not taken over").into())
            }
            other => unexpected(&other),
        }
    }
}

impl PeerClient {
    async fn ask_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        pre: bool,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<Types>> {
        if !self.voting.may_lead(&rpc.vote, rpc.last_log_id) {
            return Err(Unreachable::from_string("this member does not stand for election").into());
        }
        let request = PeerRequest::Vote {
            vote: (&rpc.vote).into(),
            last: rpc.last_log_id.as_ref().map(LogIdForm::from),
            transfer: rpc.leadership_transfer_from.is_some(),
            pre,
        };
        match self.call(request, answer_timeout(&option)).await? {
            PeerResponse::Vote { vote, granted, last } => {
                Ok(VoteResponse::new(Vote::from(vote), last.map(LogId::from), granted))
            }
            other => unexpected(&other),
        }
    }
}

/// Serves a message of the Raft crate of another member.
pub async fn serve(raft: &Raft, request: PeerRequest) -> PeerResponse {
    match serve_consensus(raft, request).await {
        Ok(reply) => reply,
        Err(why) => PeerResponse::Failed(why),
    }
}

async fn serve_consensus(raft: &Raft, request: PeerRequest) -> Result<PeerResponse, String> {
    match request {
        PeerRequest::Append { vote, prev, entries, commit } => {
            let entries: Result<Vec<LogEntry>, String> =
                entries.into_iter().map(LogEntry::try_from).collect();
            let rpc = AppendEntriesRequest {
                vote: vote.into(),
                prev_log_id: prev.map(LogId::from),
                entries: entries?,
                leader_commit: commit.map(LogId::from),
            };
            let last = rpc.last_log_id();
            Ok(PeerResponse::Append(match raft.append_entries(rpc).await.map_err(text)? {
                Ok(upto) if upto == last => AppendReply::Success,
                Ok(upto) => AppendReply::Partial(upto.as_ref().map(LogIdForm::from)),
                Err(AppendError::Conflict { log_id: _, hint: _ }) => AppendReply::Conflict,
                Err(AppendError::HigherVote(vote)) => AppendReply::HigherVote((&vote).into()),
            }))
        }
        PeerRequest::Vote { vote, last, transfer, pre } => {
            let mut rpc = VoteRequest::new(vote.into(), last.map(LogId::from));
            if transfer {
                let own = raft.with_raft_state(|state| *state.vote_ref()).await.map_err(text)?;
                rpc.leadership_transfer_from = transferring_leader(own, &rpc.vote);
            }
            let asked = if pre { pre_vote(raft, rpc).await } else { raft.vote(rpc).await };
            let reply = asked.map_err(text)?;
            Ok(PeerResponse::Vote {
                vote: (&reply.vote).into(),
                granted: reply.vote_granted,
                last: reply.last_log_id.as_ref().map(LogIdForm::from),
            })
        }
        PeerRequest::Snapshot { vote, image } => {
            let meta: SnapshotMeta =
                crate::consensus::state_machine::meta_of(&image).map_err(text)?;
            let snapshot = RaftSnapshot { meta, snapshot: image };
            let reply = raft.install_full_snapshot(vote.into(), snapshot).await.map_err(text)?;
            Ok(PeerResponse::Snapshot { vote: (&reply.vote).into() })
        }
        PeerRequest::TransferLeader { from, to, last } => {
            let request = TransferLeaderRequest::new(from.into(), to, last.map(LogId::from));
            let taken = raft.handle_transfer_leader(request).await.map_err(text)?;
            Ok(PeerResponse::Transferred(taken.is_ok()))
        }
        PeerRequest::Propose { .. }
        | PeerRequest::ReadIndex { .. }
        | PeerRequest::Heartbeat { .. }
        | PeerRequest::Admit { .. }
        | PeerRequest::Dismiss { .. }
        | PeerRequest::Report
        | PeerRequest::Incarnation
        | PeerRequest::Checksums { .. }
        | PeerRequest::EntriesAfter { .. } => Err("not a message of consensus".into()),
    }
}

async fn pre_vote(
    raft: &Raft,
    rpc: VoteRequest<Types>,
) -> Result<VoteResponse<Types>, RaftError<Types>> {
    let mut reply = raft.pre_vote(rpc.clone()).await?;
    reply.vote_granted |= may_lead_again(&rpc, &reply);
    Ok(reply)
}

/// Whether the candidate is the leader that this member follows, and has all its entries; `own` holds the member's vote and last entry.
///
/// A member keeps its leader's lease for a while, also after a restart. The Raft crate grants that leader's vote during the lease, but
/// not its pre-vote, so after a restart of all members nobody could stand until the leases end (decision 0179).
fn may_lead_again(candidate: &VoteRequest<Types>, own: &VoteResponse<Types>) -> bool {
    let (asking, followed) = (candidate.vote.leader_id, own.vote.leader_id);
    asking.node_id == followed.node_id
        && asking.term > followed.term
        && candidate.last_log_id >= own.last_log_id
}

/// The leader that has asked `candidate` to take over. The request does not name it, but it led in the term before the candidate's.
/// A member whose `own` vote is for a leader of another term treats the request as an ordinary one.
fn transferring_leader(own: Vote, candidate: &Vote) -> Option<Vote> {
    let is_next_term = own.leader_id.term.checked_add(1) == Some(candidate.leader_id.term);
    (own.committed && is_next_term).then_some(own)
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn form(index: u64) -> LogIdForm {
        LogIdForm { term: 3, node: 1, index }
    }

    /// What `reply` means for the entries 5 to 7.
    fn result_of(reply: AppendReply) -> RpcResult<AppendResult<Types>> {
        append_result(&PeerResponse::Append(reply), Some(form(4).into()), Some(form(7).into()))
    }

    #[test]
    fn a_reply_acknowledges_only_entries_that_were_sent() {
        assert_eq!(result_of(AppendReply::Success).unwrap(), Ok(Some(form(7).into())));
        for upto in 4..=7 {
            let result = result_of(AppendReply::Partial(Some(form(upto))));
            assert_eq!(result.unwrap(), Ok(Some(form(upto).into())));
        }
        for upto in [None, Some(form(3)), Some(form(8))] {
            assert!(result_of(AppendReply::Partial(upto)).is_err(), "{upto:?}");
        }
    }

    #[test]
    fn a_conflict_is_about_the_entry_before_those_that_were_sent() {
        let conflict = AppendError::Conflict { log_id: form(4).into(), hint: None };
        assert_eq!(result_of(AppendReply::Conflict).unwrap(), Err(conflict));
        let from_the_start = PeerResponse::Append(AppendReply::Conflict);
        assert!(append_result(&from_the_start, None, Some(form(7).into())).is_err());
    }

    #[test]
    fn only_the_own_leader_with_all_entries_may_stand_during_its_lease() {
        let own = VoteResponse::new(Vote::new_committed(3, 1), Some(form(7).into()), false);
        let may = |term, node, last| {
            may_lead_again(&VoteRequest::new(Vote::new(term, node), Some(form(last).into())), &own)
        };
        assert!(may(4, 1, 7) && may(4, 1, 8));
        assert!(!may(4, 2, 7) && !may(3, 1, 7) && !may(4, 1, 6));
    }

    #[test]
    fn only_the_leader_of_the_term_before_hands_over() {
        let (leader, candidate) = (Vote::new_committed(3, 1), Vote::new(4, 2));
        assert_eq!(transferring_leader(leader, &candidate), Some(leader));
        for own in [Vote::new(3, 1), Vote::new_committed(2, 1), Vote::new_committed(4, 3)] {
            assert_eq!(transferring_leader(own, &candidate), None, "{own}");
        }
    }
}
