//! Messages as keys in the coordinator: how one is cut into chunks, written, and put together again.

use super::patience::TIME_MAX;
use crate::store::keys::{chunk, read_chunk};
use coord_api::{Effect, Entry, ErrorKind, Key, Retry, Session, Space, Txn, TxnOutcome};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use uuid::Uuid;

/// Well below the value limit of every coordinator.
const CHUNK_BYTES: usize = 256 << 10;
const CHUNKS_MAX: usize = 64;
/// Chunks, and bytes of them, in one change.
const CHUNKS_AT_ONCE: usize = 64;
const BYTES_AT_ONCE: usize = 512 << 10;
/// Messages that lie with a node or its pool; more are not looked at.
const MESSAGES_MAX: usize = 8192;

/// Between attempts to write a chunk of which it is not known whether it is there.
const AGAIN: Duration = Duration::from_millis(200);

/// What travels. `left_ms`: how long the writer will wait.
#[derive(Serialize, Deserialize)]
pub(super) struct Message<T> {
    pub from: Uuid,
    pub pool: Uuid,
    pub left_ms: u64,
    /// Nodes that are asked for a response, and the message that it will be. Whoever else gets this
    /// one acts on it without.
    pub replies: Vec<(Uuid, Uuid)>,
    pub body: T,
}

impl<T> Message<T> {
    /// The message that this node's response will be, if it owes one.
    pub fn reply_of(&self, node: Uuid) -> Option<Uuid> {
        self.replies.iter().find(|(of, _)| *of == node).map(|(_, reply)| *reply)
    }

    /// When whoever asked does not wait any more.
    pub fn end(&self) -> Instant {
        Instant::now() + Duration::from_millis(self.left_ms).min(TIME_MAX)
    }
}

impl<T: Serialize> Message<T> {
    /// `None`: too long.
    pub fn chunks(&self) -> Option<Vec<Vec<u8>>> {
        let bytes = serde_json::to_vec(self).expect("text, numbers and lists");
        let chunks: Vec<Vec<u8>> = bytes.chunks(CHUNK_BYTES).map(<[u8]>::to_vec).collect();
        (chunks.len() <= CHUNKS_MAX).then_some(chunks)
    }
}

pub(super) fn keys(
    space: &Space,
    addressee: Uuid,
    id: Uuid,
    of: usize,
    session: &dyn Session,
) -> Option<Vec<Key>> {
    let key = |at| Key::ephemeral(space, &chunk(addressee, id, at, of), session.id(), 0);
    (0..of).map(key).collect::<coord_api::Result<_>>().ok()
}

/// Chunks of any number of messages, each with its message's number, as many in a change as fit.
/// Returns the messages that were certainly not sent; one that may have been may yet be answered.
pub(super) async fn send_messages(
    session: &dyn Session,
    mut chunks: VecDeque<(usize, Key, Vec<u8>)>,
    until: Instant,
) -> BTreeSet<usize> {
    while !chunks.is_empty() {
        let (mut txn, mut bytes, mut count) = (Txn::new(), 0, 0);
        let mut messages = BTreeSet::new();
        while let Some((.., chunk)) = chunks.front()
            && (count == 0 || bytes + chunk.len() <= BYTES_AT_ONCE && count < CHUNKS_AT_ONCE)
        {
            let (message, key, chunk) = chunks.pop_front().expect("seen above");
            bytes += chunk.len();
            count += 1;
            txn = txn.put_ephemeral(&key, chunk);
            messages.insert(message);
        }
        match write(session, txn, Insist::OnceUnsure, until).await {
            Ok(_) => {}
            Err(error) if error.effect == Effect::Unknown => {
                tracing::warn!(%error, "requests may not have been sent");
            }
            Err(error) => {
                tracing::warn!(%error, "requests were not sent");
                messages.extend(chunks.iter().map(|(message, ..)| *message));
                return messages;
            }
        }
    }
    BTreeSet::new()
}

/// `false`: the request that it answers was withdrawn.
pub(super) async fn send_response(
    session: &dyn Session,
    keys: &[Key],
    chunks: Vec<Vec<u8>>,
    request: &Key,
    until: Instant,
) -> coord_api::Result<bool> {
    for (key, chunk) in keys.iter().zip(chunks) {
        let txn = Txn::new().put_ephemeral(key, chunk).exists(request);
        let written = write(session, txn, Insist::Always, until).await?;
        if let TxnOutcome::Conflict { .. } = written {
            return Ok(false);
        }
    }
    Ok(true)
}

/// A master of the built-in store whose disk is full gives way to the others sooner. A service that stays full fails a request then.
const FULL_DISK_TIME: Duration = Duration::from_secs(8);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Insist {
    Always,
    /// A first attempt that certainly failed is enough to know.
    OnceUnsure,
}

/// Tries again while the outcome is not known, until then: a chunk that is written twice is read once,
/// and one that nobody knows of would be waited for in vain.
async fn write(
    session: &dyn Session,
    txn: Txn,
    insist: Insist,
    until: Instant,
) -> coord_api::Result<TxnOutcome> {
    let (mut unsure, begun) = (false, Instant::now());
    loop {
        let mut error = match session.txn(txn.clone()).await {
            Ok(outcome) => return Ok(outcome),
            Err(error) => error,
        };
        unsure |= error.is_unknown();
        let again = Instant::now() + AGAIN;
        let insists = unsure || insist == Insist::Always;
        let may_pass = match error.kind {
            ErrorKind::StorageFull => insist == Insist::Always || begun.elapsed() < FULL_DISK_TIME,
            _ => insists && error.retry() == Retry::SameHandle,
        };
        if !may_pass || again >= until {
            error.effect = if unsure { Effect::Unknown } else { error.effect };
            return Err(error);
        }
        sleep_until(again).await;
    }
}

pub(super) fn read<T: DeserializeOwned>(bytes: &[u8]) -> Option<Message<T>> {
    let message = serde_json::from_slice(bytes);
    message.inspect_err(|error| tracing::warn!(%error, "a message cannot be read")).ok()
}

/// Chunks that have come in, by message.
#[derive(Default)]
pub(super) struct ReceivedChunks(HashMap<Uuid, Vec<Option<Entry>>>);

impl ReceivedChunks {
    /// The message, the name of its first chunk and its text, once it is complete.
    pub fn add(&mut self, entry: Entry) -> Option<(Uuid, Key, Vec<u8>)> {
        let (id, at, of) = read_chunk(entry.key.stem())?;
        if of > CHUNKS_MAX || (self.0.len() >= MESSAGES_MAX && !self.0.contains_key(&id)) {
            return None;
        }
        let chunks = self.0.entry(id).or_insert_with(|| vec![None; of]);
        *chunks.get_mut(at)? = Some(entry);
        let whole: Vec<&Entry> = chunks.iter().flatten().collect();
        if whole.len() < of {
            return None;
        }
        let first = whole[0].key.clone();
        let text = whole.iter().flat_map(|chunk| chunk.value.iter().copied()).collect();
        // The names stay, to see the message go; the text does not.
        chunks.iter_mut().flatten().for_each(|chunk| chunk.value = bytes::Bytes::new());
        Some((id, first, text))
    }

    pub fn remove(&mut self, key: &Key) -> Option<Uuid> {
        let (id, _, _) = read_chunk(key.stem())?;
        self.0.remove(&id).map(|_| id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::keys::REQUESTS;
    use async_trait::async_trait;
    use coord_api::{ErrorKind, Revision, SessionId, SessionState, Version};
    use parking_lot::Mutex;
    use tokio::sync::watch;

    /// Responses one change after the other as told, and is asked for nothing else.
    #[derive(Debug)]
    struct Scripted(Mutex<VecDeque<coord_api::Result<TxnOutcome>>>);

    #[async_trait]
    impl Session for Scripted {
        fn id(&self) -> SessionId {
            SessionId(1)
        }

        fn ttl(&self) -> Duration {
            unreachable!()
        }

        fn state(&self) -> watch::Receiver<SessionState> {
            unreachable!()
        }

        async fn txn(&self, _: Txn) -> coord_api::Result<TxnOutcome> {
            self.0.lock().pop_front().expect("nothing is sent any more")
        }

        async fn close(&self) -> coord_api::Result<()> {
            unreachable!()
        }
    }

    const SENT: coord_api::Result<TxnOutcome> =
        Ok(TxnOutcome::Committed { revision: Revision(1), versions: vec![] });

    fn failed(kind: ErrorKind, effect: Effect) -> coord_api::Result<TxnOutcome> {
        let mut error: coord_api::Error = kind.into();
        error.effect = effect;
        Err(error)
    }

    fn soon() -> Instant {
        Instant::now() + AGAIN * 10
    }

    /// The second goes out at the third attempt; of the third nobody knows; the fourth does not.
    #[tokio::test(start_paused = true)]
    async fn a_message_that_may_have_gone_out_is_waited_for() {
        let (unknown, none) = (Effect::Unknown, Effect::None);
        let outcomes = [
            failed(ErrorKind::StorageFull, none),
            SENT,
            failed(ErrorKind::Timeout, unknown),
            failed(ErrorKind::Unavailable, none),
            SENT,
            failed(ErrorKind::Timeout, unknown),
            failed(ErrorKind::SessionLost, none),
            failed(ErrorKind::Unavailable, none),
        ];
        let session = Scripted(Mutex::new(outcomes.into()));
        let message = |number: usize| {
            let key = entry(Uuid::new_v4(), 0, 1, "").key;
            (number, key, vec![0; BYTES_AT_ONCE])
        };
        let unsent = send_messages(&session, (0..5).map(message).collect(), soon()).await;
        assert_eq!((unsent, session.0.lock().len()), ([3, 4].into(), 0));
    }

    /// Whoever asked waits for it.
    #[tokio::test(start_paused = true)]
    async fn a_response_is_sent_until_it_is_there() {
        let request = entry(Uuid::new_v4(), 0, 1, "").key;
        let check = async |outcomes: Vec<_>, want: Option<bool>| {
            let session = Scripted(Mutex::new(outcomes.into()));
            let (keys, chunks) = ([request.clone()], vec![vec![0]]);
            let sent = send_response(&session, &keys, chunks, &request, soon()).await;
            assert_eq!((sent.ok(), session.0.lock().len()), (want, 0));
        };
        let lost = || failed(ErrorKind::Timeout, Effect::Unknown);
        let away = || failed(ErrorKind::Unavailable, Effect::None);
        check(vec![lost(), away(), SENT], Some(true)).await;
        check(vec![away(), lost(), SENT], Some(true)).await;
        let full = |effect| failed(ErrorKind::StorageFull, effect);
        check(vec![full(Effect::Unknown), full(Effect::None), SENT], Some(true)).await;
        check(vec![lost(), Ok(TxnOutcome::Conflict { failed: None })], Some(false)).await;
        check(vec![away(), failed(ErrorKind::SessionLost, Effect::None)], None).await;
        check((0..10).map(|_| away()).collect(), None).await;
    }

    fn entry(id: Uuid, at: usize, of: usize, text: &str) -> Entry {
        let stem = chunk(Uuid::max(), id, at, of);
        Entry {
            key: Key::ephemeral(&REQUESTS, &stem, SessionId(1), 0).unwrap(),
            value: text.to_owned().into(),
            version: Version([1; 3]),
            created: Revision(1),
            modified: Revision(1),
            owner: Some(SessionId(1)),
        }
    }

    #[test]
    fn a_message_is_whole_when_every_sheet_is_there() {
        let (mut inbox, id) = (ReceivedChunks::default(), Uuid::new_v4());
        assert_eq!(inbox.add(entry(id, 1, 2, "b")), None);
        let (whose, first, text) = inbox.add(entry(id, 0, 2, "a")).unwrap();
        assert_eq!((whose, text.as_slice()), (id, b"ab".as_slice()));
        assert_eq!(inbox.remove(&first), Some(id));
        assert_eq!(inbox.remove(&first), None);
        assert_eq!(inbox.add(entry(id, 0, CHUNKS_MAX + 1, "a")), None);
        // Two that disagree on the number of chunks.
        assert_eq!(inbox.add(entry(id, 0, 2, "a")), None);
        assert_eq!(inbox.add(entry(id, 3, 4, "a")), None);
    }
}
