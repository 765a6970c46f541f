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
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::metrics::RaftServerMetrics;
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest,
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

impl RaftNetworkV2<Types> for PeerClient {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<AppendEntriesResponse<Types>> {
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
        match self.call(request, limit).await? {
            PeerResponse::Append(reply) => Ok(match reply {
                AppendReply::Success => AppendEntriesResponse::Success,
                AppendReply::Partial(upto) => {
                    AppendEntriesResponse::PartialSuccess(upto.map(LogId::from))
                }
                AppendReply::Conflict => AppendEntriesResponse::Conflict,
                AppendReply::HigherVote(vote) => AppendEntriesResponse::HigherVote(vote.into()),
            }),
            other => unexpected(&other),
        }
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
            transfer: rpc.leadership_transfer,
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
            let reply = raft.append_entries(rpc).await.map_err(text)?;
            Ok(PeerResponse::Append(match reply {
                AppendEntriesResponse::Success => AppendReply::Success,
                AppendEntriesResponse::PartialSuccess(upto) => {
                    AppendReply::Partial(upto.as_ref().map(LogIdForm::from))
                }
                AppendEntriesResponse::Conflict => AppendReply::Conflict,
                AppendEntriesResponse::HigherVote(vote) => AppendReply::HigherVote((&vote).into()),
            }))
        }
        PeerRequest::Vote { vote, last, transfer, pre } => {
            let mut rpc = VoteRequest::new(vote.into(), last.map(LogId::from));
            rpc.leadership_transfer = transfer;
            let asked = if pre { raft.pre_vote(rpc).await } else { raft.vote(rpc).await };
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

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}
