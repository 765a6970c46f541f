//! What a member does for handles and for other members: changes, reads, and heartbeats of sessions.
//!
//! What only the leader can do is forwarded to the leader. A command is proposed again only if the first attempt
//! certainly had no effect (X3).

use super::RaftNode;
use crate::consensus::peer_protocol::{
    ErrorForm, ErrorKindForm, PeerCallError, PeerRequest, PeerResponse, TrafficClass,
};
use coord_api::{Error, ErrorKind, Result};
use openraft::ReadPolicy;
use openraft::errors::{ClientWriteError, LinearizableReadError, RaftError};
use replicated_state::command::{CommandReply, Proposal, StoreCommand};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// Pause before a request is tried again because there was no leader.
pub(super) const LEADER_PAUSE: Duration = Duration::from_millis(50);

/// With more bytes of commands pending, new ones are refused (X8).
const PENDING_BYTES_MAX: usize = 64 << 20;

/// What only the leader can do. `Err`: this member does not lead, and has certainly not done it; who leads instead.
type IfLeading<T> = std::result::Result<T, Option<u64>>;

impl RaftNode {
    /// Logs a command, here or at the leader, and waits until it is applied there.
    ///
    /// # Errors
    /// The effect is None until a leader may have the command, and Unknown afterwards.
    pub async fn propose(&self, command: StoreCommand, deadline: Instant) -> Result<CommandReply> {
        let command = Proposal(Arc::new(command));
        let here = || self.propose_here(command.clone(), deadline);
        let request = |timeout_ms| PeerRequest::Propose { command: command.clone(), timeout_ms };
        let expected = |response| match response {
            PeerResponse::Proposed(done) => Some(done),
            _ => None,
        };
        self.at_leader(deadline, true, here, request, expected).await
    }

    /// Does something `here` if this member leads, else sends the `request` to the leader, until that has a result.
    /// `writes`: whether the request must not be sent again when its response is lost. `expected` takes the result out
    /// of the response.
    async fn at_leader<T, F: Future<Output = Result<IfLeading<T>>>>(
        &self,
        deadline: Instant,
        writes: bool,
        here: impl Fn() -> F,
        request: impl Fn(u64) -> PeerRequest,
        expected: fn(PeerResponse) -> Option<std::result::Result<T, ErrorForm>>,
    ) -> Result<T> {
        loop {
            // A reader would get this member's own data for those of the leader.
            if let Some(why) = self.divergence() {
                return Err(Error::none(ErrorKind::Unavailable).because(why));
            }
            let leader = match here().await? {
                Ok(done) => return Ok(done),
                Err(leader) => leader,
            };
            let request = request(left(deadline).as_millis() as u64);
            let response = self.ask_leader(leader, request, deadline, writes).await?;
            match response.and_then(expected) {
                Some(Ok(done)) => return Ok(done),
                Some(Err(error)) if error.kind != ErrorKindForm::NotLeader || error.unknown => {
                    return Err(error.into());
                }
                _ => self.pause_for_leader(deadline).await?,
            }
        }
    }

    /// Logs a command if this member leads.
    async fn propose_here(
        &self,
        proposal: Proposal,
        deadline: Instant,
    ) -> Result<IfLeading<CommandReply>> {
        if self.stopping.is_cancelled() {
            return Err(Error::none(ErrorKind::Closed));
        }
        if self.disk.is_full() {
            return Err(Error::none(ErrorKind::StorageFull));
        }
        let _pending = self.count_pending(proposal.0.weight())?;
        let mut full = self.disk.full();
        let written = tokio::select! {
            written = self.raft.client_write(proposal.clone()) => written,
            _ = full.wait_for(|full| *full) => {
                return Err(Error::unknown(ErrorKind::StorageFull));
            }
            () = tokio::time::sleep_until(deadline.into()) => {
                return Err(Error::unknown(ErrorKind::Timeout));
            }
        };
        match written {
            Ok(response) => {
                self.confirm_heartbeat(&proposal, &response.data);
                Ok(Ok(response.data))
            }
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to))) => {
                Ok(Err(to.leader_id))
            }
            Err(RaftError::APIError(error)) => {
                Err(Error::unknown(ErrorKind::Unavailable).because(error))
            }
            Err(RaftError::Fatal(fatal)) => Err(self.broken(&fatal)),
        }
    }

    /// Moves the deadlines of the sessions in a logged heartbeat.
    fn confirm_heartbeat(&self, proposal: &Proposal, reply: &CommandReply) {
        let (StoreCommand::Heartbeat { ids }, CommandReply::HeartbeatDone { gone }) =
            (&*proposal.0, reply)
        else {
            return;
        };
        let state = self.applied.state.read();
        for id in ids.iter().filter(|id| !gone.contains(id)) {
            if let Some(session) = state.session(*id) {
                let ttl = Duration::from_millis(session.ttl_ms);
                self.deadlines.confirm(*id, ttl, Instant::now());
            }
        }
    }

    fn count_pending(&self, bytes: usize) -> Result<PendingBytes<'_>> {
        let before = self.pending_bytes.fetch_add(bytes, Ordering::SeqCst);
        let pending = PendingBytes(&self.pending_bytes, bytes);
        if before > PENDING_BYTES_MAX {
            return Err(Error::none(ErrorKind::Overloaded));
        }
        Ok(pending)
    }

    /// The entry that a reader must have applied to see everything that completed before the call.
    pub async fn read_index(&self, deadline: Instant) -> Result<u64> {
        if self.is_alone() {
            return self.applied_revision();
        }
        let here = || self.read_index_here(deadline);
        let request = |timeout_ms| PeerRequest::ReadIndex { timeout_ms };
        // If the leader cannot tell, the next one may.
        let expected = |response| match response {
            PeerResponse::ReadIndex(Ok(index)) => Some(Ok(index)),
            _ => None,
        };
        let index = self.at_leader(deadline, false, here, request, expected).await?;
        // The leader has asked a quorum for this answer, whichever member it is.
        self.mark_healthy();
        Ok(index)
    }

    fn applied_revision(&self) -> Result<u64> {
        if self.stopping.is_cancelled() {
            return Err(Error::none(ErrorKind::Closed));
        }
        Ok(self.applied.state.read().applied)
    }

    async fn read_index_here(&self, deadline: Instant) -> Result<IfLeading<u64>> {
        let read = self.raft.get_read_log_id(ReadPolicy::ReadIndex);
        let read = tokio::time::timeout_at(deadline.into(), read).await;
        let Ok(read) = read else {
            self.mark_without_quorum();
            return Err(Error::none(ErrorKind::Timeout));
        };
        if let Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) = &read {
            self.mark_without_quorum();
        }
        match read {
            Ok((read, _)) => {
                self.mark_healthy();
                Ok(Ok(read.index()))
            }
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(to))) => {
                Ok(Err(to.leader_id))
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => Ok(Err(None)),
            Err(RaftError::Fatal(fatal)) => {
                Err(Error { effect: coord_api::Effect::None, ..self.broken(&fatal) })
            }
        }
    }

    /// Waits until this member has applied a revision.
    ///
    /// # Errors
    /// `Timeout`, effect None.
    pub async fn wait_applied(&self, revision: u64, deadline: Instant) -> Result<()> {
        let mut applied = self.applied.revision();
        let reached = applied.wait_for(|applied| *applied >= revision);
        match tokio::time::timeout_at(deadline.into(), reached).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(Error::none(ErrorKind::Closed)),
            Err(_) => Err(Error::none(ErrorKind::Timeout)),
        }
    }

    /// A heartbeat that is not logged: the leader makes sure that it still leads, and moves the deadline.
    pub async fn renew_session(&self, session: u64, deadline: Instant) -> Result<()> {
        let here = || self.renew_session_here(session, deadline);
        let request = |timeout_ms| PeerRequest::Heartbeat { session, timeout_ms };
        let expected = |response| match response {
            PeerResponse::HeartbeatDone(done) => Some(done),
            _ => None,
        };
        self.at_leader(deadline, false, here, request, expected).await
    }

    async fn renew_session_here(&self, session: u64, deadline: Instant) -> Result<IfLeading<()>> {
        let index = match self.is_alone() {
            true => Ok(self.applied_revision()?),
            false => self.read_index_here(deadline).await?,
        };
        let index = match index {
            Ok(index) => index,
            Err(leader) => return Ok(Err(leader)),
        };
        self.wait_applied(index, deadline).await?;
        let ttl = self.applied.state.read().session(session).map(|s| s.ttl_ms);
        let ttl = ttl.map(Duration::from_millis).ok_or(ErrorKind::SessionLost)?;
        if !self.deadlines.heartbeat(session, ttl, Instant::now()) {
            self.log_heartbeat(session, deadline).await?;
        }
        Ok(Ok(()))
    }

    /// A heartbeat in the log: once it is applied, the session certainly lived (S17).
    pub async fn log_heartbeat(&self, session: u64, deadline: Instant) -> Result<()> {
        let ids = vec![session];
        match self.propose(StoreCommand::Heartbeat { ids }, deadline).await? {
            CommandReply::HeartbeatDone { gone } if gone.is_empty() => Ok(()),
            CommandReply::HeartbeatDone { .. } => Err(Error::none(ErrorKind::SessionLost)),
            _ => Err(Error::none(ErrorKind::Internal)),
        }
    }

    /// Asks the leader. `None`: it is unknown or has not answered, and may be asked again.
    pub(super) async fn ask_leader(
        &self,
        leader: Option<u64>,
        request: PeerRequest,
        deadline: Instant,
        writes: bool,
    ) -> Result<Option<PeerResponse>> {
        let Some(leader) = leader.filter(|leader| *leader != self.identity.node) else {
            return Ok(None);
        };
        let Some(member) = self.member(leader) else { return Ok(None) };
        let call =
            self.transport.call(leader, &member, TrafficClass::Forward, request, left(deadline));
        match call.await {
            Ok(PeerResponse::Failed(why)) | Err(PeerCallError::Lost(why)) if writes => {
                Err(Error::unknown(ErrorKind::Unavailable).because(why))
            }
            Ok(PeerResponse::Failed(_)) | Err(_) => Ok(None),
            Ok(reply) => Ok(Some(reply)),
        }
    }

    pub(super) async fn pause_for_leader(&self, deadline: Instant) -> Result<()> {
        if left(deadline).is_zero() {
            // The leader that this member knows of has not answered all the time.
            self.mark_without_quorum();
            return Err(Error::none(ErrorKind::Unavailable).because("no leader"));
        }
        let pause = LEADER_PAUSE.min(left(deadline));
        tokio::time::sleep(pause).await;
        Ok(())
    }

    /// Serves another member.
    pub async fn serve(&self, request: PeerRequest) -> PeerResponse {
        let until = |ms: u64| Instant::now() + Duration::from_millis(ms.min(60_000));
        match request {
            PeerRequest::Propose { command, timeout_ms } => {
                let done = self.propose_here(command, until(timeout_ms)).await;
                PeerResponse::Proposed(led(done))
            }
            PeerRequest::ReadIndex { timeout_ms } => {
                PeerResponse::ReadIndex(led(self.read_index_here(until(timeout_ms)).await))
            }
            PeerRequest::Heartbeat { session, timeout_ms } => {
                let done = self.renew_session_here(session, until(timeout_ms)).await;
                PeerResponse::HeartbeatDone(led(done))
            }
            PeerRequest::Admit { node, member, voter } => {
                let admitted = self.admit_here(node, member, voter).await;
                PeerResponse::Changed(admitted.map_err(|error| (&error).into()))
            }
            PeerRequest::Dismiss { node } => {
                let dismissed = self.dismiss_here(node).await;
                PeerResponse::Changed(dismissed.map_err(|error| (&error).into()))
            }
            PeerRequest::Report => self.own_report(),
            PeerRequest::EntriesAfter { after } => self.entries_after(after).await,
            PeerRequest::Checksums { upto } => self.own_checksums(upto).await,
            PeerRequest::Incarnation => PeerResponse::Incarnation(self.incarnation),
            raft => self.serve_raft(raft).await,
        }
    }
}

/// The bytes of a pending command, counted until this is dropped.
struct PendingBytes<'a>(&'a AtomicUsize, usize);

impl Drop for PendingBytes<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Ordering::SeqCst);
    }
}

/// The response to a member that asked this one because it took it for the leader.
fn led<T>(done: Result<IfLeading<T>>) -> std::result::Result<T, ErrorForm> {
    match done {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(_)) => {
            Err(ErrorForm { kind: ErrorKindForm::NotLeader, unknown: false, detail: String::new() })
        }
        Err(error) => Err((&error).into()),
    }
}

pub(super) fn left(deadline: Instant) -> Duration {
    deadline.saturating_duration_since(Instant::now())
}
