//! Requests to other nodes and their responses, as messages in the coordinator.
//!
//! A message is one or more chunks: keys bound to the writer's session, so that nothing of it
//! outlives writer and reader. It goes to one node, or to all of the pool, some of which are asked
//! for a response; messages of one round are sent in one change. The response to a message that was
//! withdrawn is not written. Used messages are deleted behind the responses, many in one change.

use super::expired_keys::ExpiredKeys;
use super::message::{Message, ReceivedChunks, keys, read, send_messages, send_response};
use super::node::LocalNode;
use super::request::{ConvergeTo, NodeRequest};
use super::response::{GONE, NodeResponse, OLDER_BUILD};
use super::silence::{bounded, silent};
use crate::membership::Announced;
use crate::model::NodeId;
use crate::store::keys::{REQUESTS, RESPONSES, messages_to};
use crate::store::{Freshness, Store};
use coord_api::{ErrorKind, Key, PrefixView, Session, SessionId, Space, ViewDiff};
use futures_util::future::join_all;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::IgnoredAny;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::Instant;
use uuid::Uuid;

/// Requests acted on at a time; more are left unanswered.
const ANSWERING_MAX: usize = 1024;
const RETRY: Duration = Duration::from_millis(500);
/// Between two sessions of this node.
pub(super) const SESSION_BOUND: Duration = Duration::from_secs(5);

#[derive(derive_more::Debug)]
#[debug("Mailbox({} waiting)", self.waiting.lock().len())]
pub struct Mailbox {
    store: Arc<Store>,
    announced: Arc<Announced>,
    waiting: Mutex<HashMap<Uuid, oneshot::Sender<NodeResponse>>>,
    /// Responses that lie with their readers.
    answered: Mutex<HashMap<Uuid, Vec<Key>>>,
    expired: ExpiredKeys,
    answering: Arc<Semaphore>,
}

/// A message that has been written; however it ends, nobody waits for responses then and its chunks go.
struct SentMessage<'a> {
    mailbox: &'a Mailbox,
    keys: Vec<Key>,
    replies: Vec<ExpectedResponse>,
}

/// The response that a node owes.
struct ExpectedResponse {
    node: NodeId,
    id: Uuid,
    received: oneshot::Receiver<NodeResponse>,
}

impl Drop for SentMessage<'_> {
    fn drop(&mut self) {
        let mut waiting = self.mailbox.waiting.lock();
        self.replies.iter().for_each(|reply| drop(waiting.remove(&reply.id)));
        drop(waiting);
        self.mailbox.expired.delete(self.keys.drain(..));
    }
}

impl Mailbox {
    pub fn new(store: Arc<Store>, announced: Arc<Announced>) -> Arc<Mailbox> {
        Arc::new(Mailbox {
            expired: ExpiredKeys::new(store.clone()),
            store,
            announced,
            waiting: Mutex::default(),
            answered: Mutex::default(),
            answering: Arc::new(Semaphore::new(ANSWERING_MAX)),
        })
    }

    /// Asks other nodes, in one change; [`NodeResponse::Silent`] for one that goes, or does not respond in
    /// time. The responses are in the order of the requests.
    pub async fn ask(&self, asks: &[(NodeId, &NodeRequest)], until: Instant) -> Vec<NodeResponse> {
        let alive = self.store.view().alive.clone();
        let is_up = |(node, _): &&(NodeId, &NodeRequest)| alive.contains(node);
        let up = asks.iter().filter(is_up);
        let messages = up.map(|(node, request)| (node.0, *request, vec![*node])).collect();
        let mut responses = self.write(messages, until).await.into_iter();
        let response = |ask: &(NodeId, &NodeRequest)| match is_up(&ask) {
            true => responses.next().expect("one for each that is up"),
            false => silent(ask.0, GONE),
        };
        asks.iter().map(response).collect()
    }

    /// Sends a request to all of the pool, and waits for the responses of some.
    pub async fn tell(
        &self,
        request: &NodeRequest,
        of: Vec<NodeId>,
        until: Instant,
    ) -> Vec<NodeResponse> {
        self.write(vec![(self.store.pool().0, request, of)], until).await
    }

    /// Writes messages: addressee, request, and who is to respond.
    async fn write(
        &self,
        messages: Vec<(Uuid, &NodeRequest, Vec<NodeId>)>,
        until: Instant,
    ) -> Vec<NodeResponse> {
        if messages.is_empty() {
            return vec![];
        }
        let asked: Vec<NodeId> = messages.iter().flat_map(|(.., of)| of.clone()).collect();
        let alike = |why| asked.iter().map(|node| silent(*node, why)).collect();
        let in_time = until.min(Instant::now() + SESSION_BOUND);
        let Some(session) = self.session(None, in_time).await else {
            return alike("cannot be asked: no session with the coordination service");
        };
        let (mut chunks, mut sent) = (VecDeque::new(), Vec::with_capacity(messages.len()));
        for (addressee, request, of) in messages {
            let until = bounded(request, until);
            let prepared = self.prepare(addressee, request, &of, until, &*session);
            let prepared = prepared.map(|(message, text)| {
                let number = sent.len();
                chunks.extend(message.keys.iter().cloned().zip(text).map(|(k, s)| (number, k, s)));
                message
            });
            sent.push((prepared, of, until));
        }
        // Not longer than the most patient of them is waited for.
        let last = sent.iter().map(|(.., until)| *until).max().unwrap_or(until);
        let unsent = send_messages(&*session, chunks, last).await;
        let responses = sent.into_iter().enumerate().map(async |(number, (message, of, until))| {
            let message = message.and_then(|message| match unsent.contains(&number) {
                true => Err("cannot be asked: the coordination service took no message"),
                false => Ok(message),
            });
            match message {
                Ok(message) => self.responses(message, &*session, until).await,
                Err(why) => of.into_iter().map(|node| silent(node, why)).collect(),
            }
        });
        join_all(responses).await.into_iter().flatten().collect()
    }

    /// The message's keys and the responses it will have, and the text of its chunks.
    fn prepare(
        &self,
        addressee: Uuid,
        request: &NodeRequest,
        of: &[NodeId],
        until: Instant,
        session: &dyn Session,
    ) -> Result<(SentMessage<'_>, Vec<Vec<u8>>), &'static str> {
        let id = Uuid::new_v4();
        let waits = of.iter().map(|node| {
            let (deliver, received) = oneshot::channel();
            (deliver, ExpectedResponse { node: *node, id: Uuid::new_v4(), received })
        });
        let (deliveries, replies): (Vec<_>, Vec<_>) = waits.unzip();
        let names = replies.iter().map(|reply| (reply.node.0, reply.id)).collect();
        let text = self.chunks(request, names, until);
        let text = text.ok_or("cannot be asked: the request is too long")?;
        let keys = keys(&REQUESTS, addressee, id, text.len(), session).ok_or("cannot be asked")?;
        self.waiting.lock().extend(replies.iter().map(|reply| reply.id).zip(deliveries));
        Ok((SentMessage { mailbox: self, keys, replies }, text))
    }

    async fn responses(
        &self,
        mut message: SentMessage<'_>,
        session: &dyn Session,
        until: Instant,
    ) -> Vec<NodeResponse> {
        let replies = message.replies.iter_mut();
        join_all(replies.map(|reply| self.reply(reply, session, until))).await
    }

    async fn reply(
        &self,
        reply: &mut ExpectedResponse,
        session: &dyn Session,
        until: Instant,
    ) -> NodeResponse {
        let node = reply.node;
        let mut views = self.store.subscribe();
        let mut announced = self.announced.subscribe();
        let other =
            |now: &Option<Arc<dyn Session>>| now.as_ref().map(|s| s.id()) != Some(session.id());
        tokio::select! {
            biased;
            response = &mut reply.received => {
                response.unwrap_or_else(|_| silent(node, "did not answer"))
            }
            _ = views.wait_for(|versioned| !versioned.view.alive.contains(&node)) => {
                silent(node, GONE)
            }
            _ = announced.wait_for(other) => {
                silent(node, "cannot be asked: the session with the coordination service was lost")
            }
            () = tokio::time::sleep_until(until) => silent(node, "did not answer in time"),
        }
    }

    fn chunks<T: Serialize>(
        &self,
        body: &T,
        replies: Vec<(Uuid, Uuid)>,
        until: Instant,
    ) -> Option<Vec<Vec<u8>>> {
        let here = *self.store.membership().borrow();
        let left = until.saturating_duration_since(Instant::now());
        let left_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
        Message { from: here.node.0, pool: here.pool.0, left_ms, replies, body }.chunks()
    }

    /// The session under which this node is announced, once that is another one than the `lost` one.
    pub(super) async fn session(
        &self,
        lost: Option<SessionId>,
        until: Instant,
    ) -> Option<Arc<dyn Session>> {
        let mut announced = self.announced.subscribe();
        let some = announced.wait_for(|now| now.as_ref().is_some_and(|s| Some(s.id()) != lost));
        tokio::time::timeout_at(until, some).await.ok()?.ok()?.clone()
    }

    /// Reads what comes in for ever: requests to `local`, and responses to this node's own.
    pub async fn run(self: Arc<Self>, local: Arc<LocalNode>) {
        let mut places = self.store.membership();
        let mut views = self.store.followed();
        let current = |versioned: &crate::store::VersionedView| {
            versioned.view.freshness == Freshness::Current || self.store.lacks_records()
        };
        // A copy of the machine would answer for it, and is never announced.
        if self.announced.subscribe().wait_for(Option::is_some).await.is_err() {
            return;
        }
        while views.wait_for(current).await.is_ok() {
            let here = *places.borrow_and_update();
            let (me, pool) = (here.node.0, here.pool.0);
            let open = async |space: &Space, addressee| {
                let messages = messages_to(space, addressee);
                PrefixView::open(self.store.coordinator(), &messages, SESSION_BOUND).await
            };
            let opened =
                tokio::try_join!(open(&REQUESTS, me), open(&REQUESTS, pool), open(&RESPONSES, me));
            match opened {
                Ok((mine, all, responses)) => {
                    tokio::select! {
                        () = self.read(&local, [&mine, &all, &responses]) => {}
                        _ = places.wait_for(|place| *place != here) => continue,
                    }
                }
                Err(error) => tracing::warn!(%error, "other nodes cannot ask this one"),
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    async fn read(self: &Arc<Self>, local: &Arc<LocalNode>, boxes: [&PrefixView; 3]) {
        let (mut requests, mut received) = (ReceivedChunks::default(), ReceivedChunks::default());
        let [mut mine, mut all, mut responses] = boxes.map(PrefixView::follow);
        loop {
            let (diff, is_request) = tokio::select! {
                diff = mine.next() => (diff, true),
                diff = all.next() => (diff, true),
                diff = responses.next() => (diff, false),
            };
            let Some(diff) = diff else { return };
            match is_request {
                true => self.take_requests(local, &mut requests, diff),
                false => self.take_responses(&mut received, diff),
            }
        }
    }

    fn take_requests(
        self: &Arc<Self>,
        local: &Arc<LocalNode>,
        received: &mut ReceivedChunks,
        diff: ViewDiff,
    ) {
        for entry in &diff.removed {
            if let Some(id) = received.remove(&entry.key) {
                let response = self.answered.lock().remove(&id);
                self.expired.delete(response.into_iter().flatten());
            }
        }
        for entry in diff.added {
            if let Some((id, first, bytes)) = received.add(entry) {
                self.clone().begin(local.clone(), id, first, bytes);
            }
        }
    }

    fn take_responses(&self, received: &mut ReceivedChunks, diff: ViewDiff) {
        for entry in &diff.removed {
            received.remove(&entry.key);
        }
        for entry in diff.added {
            if let Some((id, _, bytes)) = received.add(entry) {
                self.deliver(id, &bytes);
            }
        }
    }

    fn deliver(&self, id: Uuid, bytes: &[u8]) {
        let Some(sender) = self.waiting.lock().remove(&id) else { return };
        let response = read::<NodeResponse>(bytes).map(|message| message.body);
        let unread = || NodeResponse::Silent("A node's answer cannot be read".to_owned());
        let _nobody_waits = sender.send(response.unwrap_or_else(unread));
    }

    fn begin(self: Arc<Self>, local: Arc<LocalNode>, id: Uuid, request: Key, bytes: Vec<u8>) {
        let Ok(permit) = self.answering.clone().try_acquire_owned() else {
            return tracing::warn!("too many requests at a time; one stays unanswered");
        };
        tokio::spawn(async move {
            match read::<NodeRequest>(&bytes) {
                Some(message) => self.respond(&local, id, &request, message).await,
                None => self.refuse_unknown(id, &request, &bytes).await,
            }
            drop(permit);
        });
    }

    /// Of a newer daemon: whoever waits for the response hears at once that there is none.
    async fn refuse_unknown(&self, id: Uuid, request: &Key, bytes: &[u8]) {
        let Some(message) = read::<IgnoredAny>(bytes) else { return };
        let Some(reply) = message.reply_of(self.store.membership().borrow().node.0) else { return };
        let response = NodeResponse::Silent(OLDER_BUILD.to_owned());
        self.send_back((message.from, reply), id, request, response, message.end()).await;
    }

    async fn respond(
        &self,
        local: &LocalNode,
        id: Uuid,
        request: &Key,
        message: Message<NodeRequest>,
    ) {
        let me = self.store.membership().borrow().node.0;
        if message.from == me {
            // To all of the pool, and this node has seen to itself.
            return;
        }
        let reply = message.reply_of(me);
        if reply.is_none()
            && matches!(&message.body, NodeRequest::Settle(ConvergeTo { hooks: None, .. }))
        {
            // It converges by itself.
            return;
        }
        let until = message.end();
        let response = match message.pool == self.store.pool().0 && message.body.may_travel() {
            true => local.respond_unless_late(&message.body, request, until).await,
            false => NodeResponse::Silent("This node does not answer that to others".to_owned()),
        };
        let Some(reply) = reply else { return };
        self.send_back((message.from, reply), id, request, response, until).await;
    }

    /// `to`: who asked, and the message that the response will be.
    async fn send_back(
        &self,
        to: (Uuid, Uuid),
        id: Uuid,
        request: &Key,
        response: NodeResponse,
        until: Instant,
    ) {
        let long = NodeResponse::Silent("The answer is too long".to_owned());
        let text = |response| self.chunks(response, vec![], until);
        let chunks = text(&response).or_else(|| text(&long)).expect("one line fits");
        let mut lost = None;
        while let Some(session) = self.session(lost, until).await {
            let Some(keys) = keys(&RESPONSES, to.0, to.1, chunks.len(), &*session) else {
                return;
            };
            self.answered.lock().insert(id, keys.clone());
            match send_response(&*session, &keys, chunks.clone(), request, until).await {
                Ok(true) => return,
                Ok(false) => {
                    // An attempt of which nothing was heard may have left some.
                    let keys = self.answered.lock().remove(&id);
                    return self.expired.delete(keys.into_iter().flatten());
                }
                // The next session may begin before the service has ended this one: whoever asked never sees this node go.
                Err(error) if error.kind == ErrorKind::SessionLost => lost = Some(session.id()),
                Err(error) => return tracing::warn!(%error, "a response was not sent"),
            }
        }
    }
}
