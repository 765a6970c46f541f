//! Whose session has ended.
//!
//! A holder creates empty items, one beat after the other. Whoever has looked for the next beat and has not found it for
//! a whole TTL writes the session's end into the log. The holder trusts its session for less than that after it has
//! sent a beat (`replicated-state`), so no clocks are compared. After some beats the holder writes one into the log:
//! that begins a new epoch, whose beats are counted from 0, and the old ones are removed.
//!
//! Not everybody looks after everybody: the holders of the first three sessions do, and all others look after these
//! three, until one of them is late.

use crate::core::{BeatCount, LogConnection, LogCore};
use crate::driver::Creation;
use bytes::Bytes;
use coord_api::{Error, ErrorKind, Result};
use replicated_state::command::{CommandReply, StoreCommand};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Beats of one epoch.
const BEATS: u64 = 32;
/// Sessions that everybody looks after.
const WATCHED_BY_ALL: usize = 3;
/// Between two looks at the table.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// For the end of a session to get into the log.
const END_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends one beat of a session that this handle holds.
///
/// # Errors
/// `SessionLost` if it has ended; `Timeout` and others if the service did not answer.
pub async fn beat(core: &Arc<LogCore>, session: u64, deadline: Instant) -> Result<()> {
    let epoch = core.applied.state.read().session(session).map(|record| record.epoch);
    let epoch = epoch.ok_or(ErrorKind::SessionLost)?;
    let mut count = core.beats.lock().get(&session).copied().unwrap_or_default();
    if count.epoch != epoch {
        count = BeatCount { epoch, next: 0 };
    }
    if count.next >= BEATS {
        let command = StoreCommand::Heartbeat { ids: vec![session] };
        let reply = core.queue.execute(command, deadline).await?;
        if matches!(reply, CommandReply::HeartbeatDone { gone } if gone.contains(&session)) {
            return Err(ErrorKind::SessionLost.into());
        }
        forget(core, session, count);
        return Ok(());
    }
    loop {
        let name = core.names.beat(session, epoch, count.next);
        let created = tokio::time::timeout_at(deadline.into(), core.create(&name, Bytes::new()));
        let created = created.await.map_err(|_| Error::none(ErrorKind::Timeout))??;
        // There are no gaps. One that exists is from an attempt whose answer was lost, and no sign of now.
        count.next += 1;
        core.beats.lock().insert(session, count);
        if created == Creation::Done {
            return Ok(());
        }
    }
}

/// Removes a session's beats of one epoch, beside everything else.
pub fn forget(core: &Arc<LogCore>, session: u64, beats: BeatCount) {
    let core = core.clone();
    tokio::spawn(async move {
        for number in 0..beats.next {
            // One that stays is an empty item without meaning.
            core.driver.remove(&core.names.beat(session, beats.epoch, number)).await.ok();
        }
    });
}

/// When a session has last been seen alive.
#[derive(Clone, Copy, Debug)]
struct SeenBeat {
    beats: BeatCount,
    at: Instant,
}

/// A session that exists.
#[derive(Clone, Copy, Debug)]
struct WatchedSession {
    id: u64,
    epoch: u64,
    ttl: Duration,
}

/// Looks after sessions until the handle is closed.
pub async fn watch_sessions(core: Arc<LogCore>) {
    let mut seen = HashMap::new();
    loop {
        tokio::select! {
            () = core.closed.cancelled() => return,
            () = tokio::time::sleep(LOOK_EVERY) => {}
        }
        if *core.connection.borrow() != LogConnection::Up {
            continue;
        }
        if let Err(error) = look(&core, &mut seen).await {
            tracing::debug!(%error, "sessions were not looked after");
        }
    }
}

/// The sessions that this handle looks after now.
fn wards(
    sessions: &[WatchedSession],
    seen: &HashMap<u64, SeenBeat>,
    is_ours: impl Fn(u64) -> bool,
) -> usize {
    let first = &sessions[..sessions.len().min(WATCHED_BY_ALL)];
    let is_late = |session: &WatchedSession| {
        seen.get(&session.id).is_some_and(|seen| seen.at.elapsed() > session.ttl * 2 / 3)
    };
    let all = first.iter().any(|session| is_ours(session.id) || is_late(session));
    if all { sessions.len() } else { first.len() }
}

async fn look(core: &Arc<LogCore>, seen: &mut HashMap<u64, SeenBeat>) -> Result<()> {
    let sessions: Vec<WatchedSession> = {
        let state = core.applied.state.read();
        let session = |(id, record): (u64, &replicated_state::store_state::SessionRecord)| {
            WatchedSession { id, epoch: record.epoch, ttl: Duration::from_millis(record.ttl_ms) }
        };
        state.sessions().map(session).collect()
    };
    seen.retain(|id, _| sessions.iter().any(|session| session.id == *id));
    let count = wards(&sessions, seen, |id| core.beats.lock().contains_key(&id));
    let mut ended = Vec::new();
    for session in &sessions[..count] {
        if is_over(core, session, seen).await? {
            ended.push((session.id, session.epoch));
        }
    }
    if ended.is_empty() {
        return Ok(());
    }
    tracing::debug!(sessions = ?ended, "sessions without a beat end");
    let end = StoreCommand::Expire { sessions: ended.clone() };
    core.queue.execute(end, Instant::now() + END_TIMEOUT).await?;
    for (id, _) in ended {
        if let Some(seen) = seen.remove(&id) {
            forget(core, id, seen.beats);
        }
    }
    Ok(())
}

/// Whether a look that began a whole TTL after the last sign of life has found no other.
async fn is_over(
    core: &LogCore,
    session: &WatchedSession,
    seen: &mut HashMap<u64, SeenBeat>,
) -> Result<bool> {
    let now = Instant::now();
    let first = SeenBeat { beats: BeatCount { epoch: session.epoch, next: 0 }, at: now };
    let last = seen.entry(session.id).or_insert(first);
    if last.beats.epoch != session.epoch {
        *last = first;
    }
    if last.at.elapsed() < session.ttl / 3 && last.beats.next > 0 {
        return Ok(false);
    }
    while core.exists(&core.names.beat(session.id, session.epoch, last.beats.next)).await? {
        last.beats.next += 1;
        last.at = Instant::now();
    }
    Ok(now >= last.at + session.ttl)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_look_after_all_and_all_after_these_few() {
        let ttl = Duration::from_secs(9);
        let sessions: Vec<_> = (1..=5).map(|id| WatchedSession { id, epoch: 0, ttl }).collect();
        let mut seen = HashMap::new();
        let count = |seen: &_, ours: u64| wards(&sessions, seen, |id| id == ours);
        assert_eq!([count(&seen, 1), count(&seen, 3), count(&seen, 4)], [5, 5, 3]);
        let Some(late) = Instant::now().checked_sub(Duration::from_secs(7)) else { return };
        seen.insert(2, SeenBeat { beats: BeatCount::default(), at: late });
        assert_eq!(count(&seen, 4), 5, "one of them is late");
    }
}
