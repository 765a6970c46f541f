//! The watch of one space: a snapshot at a revision, then everything after it, for all streams of
//! the handle.
//!
//! One etcd watch per space and handle, from the revision after the snapshot's. Etcd 3.4 can
//! neither tell reliably how far a watch has come (progress notifications before 3.4.25) nor name
//! a reason when history is compacted; so progress is proven by a read that finds nothing newer
//! than the copy, and everything that ends the watch means a new snapshot.

use crate::attempt::AttemptError;
use crate::channel::EtcdChannel;
use crate::core::{EtcdCore, raw, revision};
use crate::pool::{ANSWER_MAX, CallKind};
use coord_api::{
    Change, Entry, Error, ErrorKind, Hub, Key, LostReason, Prefix, Result, Revision, Space,
    SpaceWatch, Ticket,
};
use etcd_client::proto::{PbEvent, PbWatchResponse};
use etcd_client::{GetOptions, TxnOp, WatchOptions, WatchStream};
use futures_util::future::BoxFuture;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout_at};

/// Between two proofs while events are under way.
const PROOF_PAUSE: Duration = Duration::from_millis(20);

/// Runs the watch of `space` until no stream is left or the hub is closed.
pub(crate) async fn follow(core: Arc<EtcdCore>, space: Space, hub: Hub) {
    let watch = EtcdWatch { core, space, hub: hub.clone(), junk: HashSet::new() };
    hub.keep(watch).await;
}

struct EtcdWatch {
    core: Arc<EtcdCore>,
    space: Space,
    hub: Hub,
    /// Keys in our range that this layer did not write; they count on the server.
    junk: HashSet<Vec<u8>>,
}

/// A read that asks whether anything is newer than the copy.
struct Proof {
    ticket: Option<Ticket>,
    /// Revision of the copy when it was begun.
    base: Revision,
    begun: Instant,
}

/// What it found: the store's revision, the number of keys, whether any is newer.
type ProofResult = (Revision, usize, bool);

impl SpaceWatch for EtcdWatch {
    async fn run(&mut self) -> Result<Option<LostReason>> {
        let (entries, start) = self.snapshot().await?;
        // Only now, since the snapshot may have moved on to another server.
        let connection = self.core.pool.connection().await.map_err(AttemptError::of_read)?;
        let mut stream = self.open(&connection, start).await?;
        self.core.seen.raise(start);
        self.hub.reset(entries, start);
        let mut watch = EventsByRevision::new(start);
        let mut proofs = Proofs::new(self.core.pool.detect());
        loop {
            let wants = self.hub.wants();
            if wants.idle && self.hub.retire(ErrorKind::Closed.into()) || self.hub.is_closed() {
                return Ok(None);
            }
            proofs.plan(wants.proof, wants.progress, &self.hub);
            let message = tokio::select! {
                message = stream.message() => message,
                () = connection.broken() => return Ok(Some(LostReason::Disconnected)),
                () = self.hub.changed() => continue,
                found = proofs.next(&self.core, &self.space) => {
                    if self.judge(&mut proofs, found)? {
                        continue;
                    }
                    return Ok(Some(LostReason::Disconnected));
                }
            };
            match message {
                Ok(Some(message)) => {
                    connection.note_answer();
                    if let Some(reason) = self.take(&mut watch, message.0)? {
                        return Ok(Some(reason));
                    }
                }
                Ok(None) => return Ok(Some(LostReason::Disconnected)),
                Err(error) => {
                    tracing::debug!(space = %self.space, %error, "watch of etcd ended");
                    return Ok(Some(LostReason::Disconnected));
                }
            }
        }
    }
}

impl EtcdWatch {
    async fn snapshot(&mut self) -> Result<(BTreeMap<Key, Entry>, Revision)> {
        let (snapshot, junk) = self.core.snapshot(&self.space).await?;
        let entries = snapshot.entries.into_iter().map(|e| (e.key.clone(), e)).collect();
        self.junk = junk;
        Ok((entries, snapshot.revision))
    }

    /// A watch on everything after `start`, acknowledged by the server.
    async fn open(&self, connection: &EtcdChannel, start: Revision) -> Result<WatchStream> {
        let (from, end) = self.core.layout.range(&Prefix::all(&self.space));
        let options = WatchOptions::new()
            .with_range(end)
            .with_start_revision(raw(start.0).saturating_add(1))
            .with_fragment();
        let mut client = connection.leading.watch_client().max_decoding_message_size(ANSWER_MAX);
        let opening = async {
            let mut stream = client.watch(from, Some(options)).await.map_err(AttemptError::from)?;
            let first = stream.message().await.map_err(AttemptError::from)?;
            Ok::<_, AttemptError>((stream, first))
        };
        let until = Instant::now() + self.core.pool.detect();
        let opened = tokio::select! {
            opened = timeout_at(until, opening) => opened.unwrap_or_else(|_| Err(AttemptError::timeout())),
            () = connection.broken() => Err(AttemptError::silence()),
        };
        let (stream, first) = opened.map_err(AttemptError::of_read)?;
        match first.map(|first| first.0) {
            Some(first) if first.created && !first.canceled => Ok(stream),
            Some(first) if first.cancel_reason.contains("permission denied") => {
                Err(Error::none(ErrorKind::PermissionDenied).because(first.cancel_reason))
            }
            _ => Err(AttemptError::silence().of_read()),
        }
    }

    /// One message of the watch; `Some` when it is the last useful one.
    fn take(
        &mut self,
        watch: &mut EventsByRevision,
        message: PbWatchResponse,
    ) -> Result<Option<LostReason>> {
        if message.canceled || message.compact_revision > 0 {
            let denied = message.cancel_reason.contains("permission denied");
            if denied {
                return Err(Error::none(ErrorKind::PermissionDenied).because(message.cancel_reason));
            }
            // The compacted revision is the sole sign, the reason is empty.
            let compacted = message.compact_revision > 0;
            let reason = if compacted { LostReason::Compacted } else { LostReason::Disconnected };
            return Ok(Some(reason));
        }
        for (revision, events) in watch.complete(message.events, message.fragment) {
            let changes = events.into_iter().filter_map(|event| self.change(event)).collect();
            self.core.seen.raise(revision);
            self.hub.changes(revision, changes);
        }
        Ok(None)
    }

    fn change(&mut self, event: PbEvent) -> Option<Change> {
        // Types: 0 put, 1 delete (mvccpb, kv.proto).
        let is_delete = event.r#type == 1;
        let kv = event.kv?;
        match self.core.layout.parse(&self.space, &kv.key) {
            Some(key) if is_delete => Some(Change::Delete { key }),
            Some(_) => self.core.entry(&self.space, kv).map(Change::Put),
            None if is_delete => {
                self.junk.remove(&kv.key);
                None
            }
            None => {
                self.junk.insert(kv.key);
                None
            }
        }
    }

    /// Whether the watch is sound as far as the finished proof can tell.
    fn judge(&mut self, proofs: &mut Proofs, found: Result<(Proof, ProofResult)>) -> Result<bool> {
        let (proof, (now, count, newer)) = match found {
            Ok(found) => found,
            Err(error) if error.ends_watches() => return Err(error),
            Err(_) => {
                proofs.again(Instant::now() + PROOF_PAUSE * 5);
                return Ok(true);
            }
        };
        let Some((copy, known)) = self.hub.extent() else { return Ok(false) };
        let known = known + self.junk.len();
        if now <= copy {
            self.hub.proven(proof.ticket, copy);
            proofs.done();
        } else if copy == proof.base && !newer && count == known {
            self.core.seen.raise(now);
            self.hub.proven(proof.ticket, now);
            proofs.done();
        } else if proofs.overdue(copy) {
            // The server has changes that it does not tell: do not trust this watch.
            tracing::warn!(space = %self.space, "watch of etcd lags behind; beginning anew");
            return Ok(false);
        } else {
            proofs.again(Instant::now() + PROOF_PAUSE);
        }
        Ok(true)
    }
}

/// When to prove, and the proof under way.
struct Proofs {
    running: Option<(Proof, BoxFuture<'static, Result<ProofResult>>)>,
    due: Option<Instant>,
    /// When a proof that has not succeeded is tried again.
    retry_at: Option<Instant>,
    last: Instant,
    patience: Duration,
    /// The copy's revision at the first of a row of unsuccessful proofs, and when that was.
    waiting: Option<(Revision, Instant)>,
    base: Revision,
    ticket: Option<Ticket>,
}

impl Proofs {
    fn new(patience: Duration) -> Proofs {
        Proofs {
            running: None,
            due: None,
            retry_at: None,
            last: Instant::now(),
            patience,
            waiting: None,
            base: Revision(0),
            ticket: None,
        }
    }

    fn plan(&mut self, ticket: Option<Ticket>, progress: Option<Duration>, hub: &Hub) {
        self.base = hub.extent().map_or(Revision(0), |(revision, _)| revision);
        self.ticket = ticket;
        // A stream that waits for its first state does not wait for the next report of progress.
        let for_progress = progress.map(|every| self.last + every);
        self.due = self.retry_at.or(ticket.map(|_| self.last)).or(for_progress);
    }

    /// Completes with the next finished proof; never if none is wanted.
    async fn next(&mut self, core: &Arc<EtcdCore>, space: &Space) -> Result<(Proof, ProofResult)> {
        if self.running.is_none() {
            match self.due {
                Some(due) => sleep_until(due).await,
                None => std::future::pending().await,
            }
            let proof = Proof { ticket: self.ticket, base: self.base, begun: Instant::now() };
            let read = look(core.clone(), space.clone(), self.base);
            self.running = Some((proof, Box::pin(read)));
        }
        let Some((_, read)) = &mut self.running else { return std::future::pending().await };
        let found = read.await;
        let (proof, _) = self.running.take().expect("a proof is running");
        self.last = proof.begun;
        Ok((proof, found?))
    }

    fn done(&mut self) {
        self.retry_at = None;
        self.waiting = None;
    }

    fn again(&mut self, at: Instant) {
        self.retry_at = Some(at);
    }

    /// Nothing has come in for long although there is something.
    fn overdue(&mut self, copy: Revision) -> bool {
        match self.waiting {
            Some((since, at)) if since == copy => at.elapsed() > self.patience,
            _ => {
                self.waiting = Some((copy, Instant::now()));
                false
            }
        }
    }
}

/// Reads how many keys the space has and whether any is newer than `base`.
async fn look(core: Arc<EtcdCore>, space: Space, base: Revision) -> Result<ProofResult> {
    let (start, end) = core.layout.range(&Prefix::all(&space));
    let options = GetOptions::new()
        .with_range(end)
        .with_keys_only()
        .with_limit(1)
        .with_min_mod_revision(raw(base.0).saturating_add(1));
    let get = TxnOp::get(start, Some(options));
    let txn = etcd_client::Txn::new().when(core.same_cluster()).and_then([get]);
    let answer = core.pool.txn(CallKind::Read, core.deadline(None), &txn).await?.0;
    if !answer.succeeded {
        return Err(ErrorKind::ClusterReplaced.into());
    }
    let now = answer.header.map_or(Revision(0), |header| revision(header.revision));
    let range = answer.responses.into_iter().find_map(|response| match response.response {
        Some(etcd_client::proto::PbTxnOpResponse::ResponseRange(range)) => Some(range),
        _ => None,
    });
    let range = range.unwrap_or_default();
    Ok((now, usize::try_from(range.count).unwrap_or(0), !range.kvs.is_empty()))
}

/// Puts the events of a watch together by revision.
///
/// A large answer comes in fragments, which may end within a transaction: the newest revision is
/// held back until it is complete (W3). Revisions told before are dropped.
struct EventsByRevision {
    last: Revision,
    held: Vec<PbEvent>,
}

impl EventsByRevision {
    fn new(start: Revision) -> EventsByRevision {
        EventsByRevision { last: start, held: Vec::new() }
    }

    fn complete(&mut self, events: Vec<PbEvent>, fragment: bool) -> Vec<(Revision, Vec<PbEvent>)> {
        let mut groups: Vec<(Revision, Vec<PbEvent>)> = Vec::new();
        for event in self.held.drain(..).chain(events) {
            let at = event.kv.as_ref().map_or(Revision(0), |kv| revision(kv.mod_revision));
            match groups.last_mut() {
                _ if at <= self.last => {}
                Some((revision, group)) if *revision == at => group.push(event),
                _ => groups.push((at, vec![event])),
            }
        }
        if fragment {
            self.held = groups.pop().map(|(_, group)| group).unwrap_or_default();
        }
        if let Some((revision, _)) = groups.last() {
            self.last = *revision;
        }
        groups
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use etcd_client::proto::PbKeyValue;

    fn event(revision: i64) -> PbEvent {
        let kv = PbKeyValue { mod_revision: revision, ..PbKeyValue::default() };
        PbEvent { kv: Some(kv), ..PbEvent::default() }
    }

    fn check(
        events: &mut EventsByRevision,
        message: &[i64],
        fragment: bool,
        expected: &[(u64, usize)],
    ) {
        let groups = events.complete(message.iter().map(|at| event(*at)).collect(), fragment);
        let got: Vec<_> = groups.into_iter().map(|(at, group)| (at.0, group.len())).collect();
        assert_eq!(got, expected);
    }

    #[test]
    fn a_transaction_comes_whole_and_once() {
        let mut events = EventsByRevision::new(Revision(4));
        check(&mut events, &[4, 5, 5, 6], false, &[(5, 2), (6, 1)]);
        check(&mut events, &[6, 7, 8, 8], true, &[(7, 1)]);
        check(&mut events, &[8, 8], true, &[]);
        check(&mut events, &[8, 9], false, &[(8, 5), (9, 1)]);
        check(&mut events, &[], false, &[]);
    }
}
