//! Reading the log, and appending to it: one task for each handle.

use crate::checkpoint;
use crate::core::{LogConnection, LogCore};
use crate::driver::Creation;
use crate::fairness::WriteStreak;
use crate::items::{Checkpoint, CommandRecord, decode, encode};
use coord_api::{Effect, Error, ErrorKind, Result, Retry};
use replicated_state::applied::AppliedChanges;
use replicated_state::command::{CommandReply, StoreCommand};
use replicated_state::store_state::StoreState;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};
use tokio::task::JoinHandle;

/// Everybody looks at the log at least so often: an announcement may be lost.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A longer pause between two looks counts as an outage: the machine was frozen or suspended.
const LOOK_PAUSE_MAX: Duration = Duration::from_secs(3);
/// Between two attempts to reach the service: the first pause, doubled up to the second.
const PAUSES: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(500));
/// Records and bytes that are read before they are applied.
const READ_AHEAD: (usize, usize) = (64, 4 << 20);

/// Whether nothing of the handle can work after this error.
fn ends_log(error: &Error) -> bool {
    use ErrorKind::{ClusterReplaced, Corrupt, Incompatible};
    matches!(error.kind, ClusterReplaced | Corrupt | Incompatible)
}

/// What tells a record from any other of its number: its writer, and the writer's numbers of its commands.
type RecordIdentity = (u64, Vec<u64>);

fn identity(record: &CommandRecord) -> RecordIdentity {
    (record.writer, record.commands.iter().map(|(number, _)| *number).collect())
}

/// How far a handle has come in the log.
#[derive(Debug)]
pub struct LogFollower {
    core: Arc<LogCore>,
    /// The number of the next record.
    next: u64,
    /// The number of the newest checkpoint known, 0 for none, and what it says.
    newest: (u64, Option<Checkpoint>),
    /// The record before `next`, unless the handle has just begun at a checkpoint.
    last: Option<RecordIdentity>,
    /// The last record before an outage, with its number, until it is found again.
    unconfirmed: Option<(u64, RecordIdentity)>,
    /// By the clock that goes on while the machine is suspended.
    looked_at: SystemTime,
    /// A record of ours may have been written at `next`.
    in_doubt: bool,
    streak: WriteStreak,
    checkpointing: Option<JoinHandle<()>>,
}

impl LogFollower {
    /// Begins at the newest checkpoint and reads to the end of the log.
    ///
    /// # Errors
    /// As [`crate::LogDriver::read`]; `Corrupt`, `Incompatible`, `ClusterReplaced`.
    pub async fn begin(core: Arc<LogCore>) -> Result<LogFollower> {
        let (newest, last, unconfirmed, in_doubt, streak, checkpointing) = Default::default();
        let mut follower = LogFollower {
            core,
            next: 1,
            newest,
            last,
            unconfirmed,
            looked_at: SystemTime::now(),
            in_doubt,
            streak,
            checkpointing,
        };
        follower.restore().await?;
        follower.catch_up().await?;
        follower.core.connected();
        Ok(follower)
    }

    /// Until the handle is closed or the log cannot be used any more.
    pub async fn run(mut self) {
        let core = self.core.clone();
        let mut pause = PAUSES.0;
        loop {
            let turn = tokio::select! {
                () = core.closed.cancelled() => break,
                turn = self.turn() => turn,
            };
            let Err(error) = turn else {
                pause = PAUSES.0;
                tokio::select! {
                    () = core.closed.cancelled() => break,
                    () = core.queue.filled() => {}
                    () = core.driver.announced(&core.names.namespace) => {}
                    () = tokio::time::sleep(LOOK_EVERY) => {}
                }
                continue;
            };
            tracing::debug!(%error, next = self.next, "the log cannot be reached");
            if ends_log(&error) {
                return core.end(Error { effect: Effect::None, ..error });
            }
            core.disconnected(&error);
            self.note_outage();
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSES.1);
        }
        core.queue.end(ErrorKind::Closed.into());
    }

    /// Writes what waits, and reads what is new.
    async fn turn(&mut self) -> Result<()> {
        loop {
            if let Some(end) = self.streak.pause_until(Instant::now()) {
                tokio::time::sleep_until(end.into()).await;
            }
            let reads = self.core.queue.take_reads();
            match self.advance(!reads.is_empty()).await {
                Ok(()) => reads.into_iter().for_each(|read| drop(read.send(Ok(())))),
                Err(error) => {
                    self.core.queue.put_back(reads);
                    return Err(error);
                }
            }
            if self.core.queue.is_empty() {
                return Ok(());
            }
        }
    }

    /// Comes to the end of the log: by a record of ours, which nothing else can precede, or by reading. `is_awaited`:
    /// somebody wants to see the end.
    async fn advance(&mut self, is_awaited: bool) -> Result<()> {
        self.has_paused();
        self.confirm_after_outage().await?;
        // After an error, whether the service answers is asked first.
        if *self.core.connection.borrow() == LogConnection::Up {
            let needs_record = |command: &_| self.reply_without_record(command).is_none();
            let commands = self.core.queue.next_record(needs_record);
            if !commands.is_empty() && self.append(commands).await? {
                return Ok(());
            }
        }
        // Who comes later may have seen newer data than those that are about to be read.
        let below = self.core.queue.next_number();
        if is_awaited || !self.core.queue.is_empty() {
            self.catch_up().await?;
        } else {
            let core = self.core.clone();
            tokio::select! {
                done = self.catch_up() => done?,
                // A look that nobody has asked for holds up nobody.
                () = core.queue.awaited() => return Ok(()),
            }
        }
        self.core.connected();
        self.core.queue.answer_idle(below, |command| self.reply_without_record(command));
        Ok(())
    }

    fn note_outage(&mut self) {
        let last = self.last.clone().map(|identity| (self.next - 1, identity));
        self.unconfirmed = self.unconfirmed.take().or(last);
    }

    /// Whether the last look was long ago, which is noted as an outage. The service may have been set back meanwhile, with no error here.
    fn has_paused(&mut self) -> bool {
        let before = std::mem::replace(&mut self.looked_at, SystemTime::now());
        let is_long = !before.elapsed().is_ok_and(|pause| pause < LOOK_PAUSE_MAX);
        if is_long {
            self.note_outage();
        }
        is_long
    }

    async fn confirm_after_outage(&mut self) -> Result<()> {
        match self.confirm_last_record().await {
            Ok(()) => self.unconfirmed = None,
            Err(error) if ends_log(&error) => return Err(error),
            // A service may go on while it cannot show an old record, as bricks do that were not healed. The next turn asks again.
            Err(error) => {
                tracing::debug!(%error, "a record from before the outage is not confirmed")
            }
        }
        Ok(())
    }

    /// After an outage: a record can be read a moment before it is on the disks, and a power cut of the service takes it back.
    /// To go on would leave this handle with other data than everybody else.
    async fn confirm_last_record(&mut self) -> Result<()> {
        let Some((number, applied)) = self.unconfirmed.clone() else { return Ok(()) };
        let core = self.core.clone();
        let name = core.names.record(number);
        let found = core.read(&name).await?.map(|content| decode(&content, &name)).transpose()?;
        if found.as_ref().map(identity) == Some(applied) {
            return Ok(());
        }
        self.is_kept().await?;
        if self.newest.1.as_ref().is_some_and(|newest| number < newest.kept_from) {
            return Ok(());
        }
        let lost = format!("the service has lost record {number}, which was read before");
        Err(Error::none(ErrorKind::ClusterReplaced).because(lost))
    }

    /// The reply to a command that would change nothing now.
    fn reply_without_record(&self, command: &StoreCommand) -> Option<CommandReply> {
        let state = self.core.applied.state.read();
        let done = CommandReply::Done { revision: state.applied };
        match command {
            StoreCommand::EnsureSpace { space, kind } => {
                Some(if state.kind(space)? == *kind { done } else { CommandReply::WrongSpaceKind })
            }
            StoreCommand::Txn { session, compares, ops } => {
                let objection = state.objection(*session, compares, ops);
                let held = CommandReply::Committed { revision: state.applied, written: vec![] };
                objection.or_else(|| ops.is_empty().then_some(held))
            }
            StoreCommand::CloseSession { id } => state.session(*id).is_none().then_some(done),
            StoreCommand::Heartbeat { .. }
            | StoreCommand::Expire { .. }
            | StoreCommand::OpenSession { .. } => None,
        }
    }

    /// Applies all records that were written before the call.
    async fn catch_up(&mut self) -> Result<()> {
        loop {
            let (mut records, mut bytes) = (Vec::new(), 0);
            let is_end = loop {
                let name = self.core.names.record(self.next + records.len() as u64);
                let Some(content) = self.core.read(&name).await? else { break true };
                bytes += content.len();
                records.push(decode::<CommandRecord>(&content, &name)?);
                if records.len() >= READ_AHEAD.0 || bytes >= READ_AHEAD.1 {
                    break false;
                }
            };
            if !self.is_kept().await? {
                tracing::info!(next = self.next, "older records are gone: beginning anew");
                self.restore().await?;
                continue;
            }
            if self.has_paused() {
                self.confirm_after_outage().await?;
            }
            records.into_iter().for_each(|record| self.apply(&record));
            if is_end {
                return Ok(());
            }
        }
    }

    /// Whether the record at `next` was never removed: only then does a free number mean the end of the log. To be
    /// asked after the log was read or written. Who removes records writes a checkpoint before.
    async fn is_kept(&mut self) -> Result<bool> {
        loop {
            let name = self.core.names.checkpoint(self.newest.0 + 1);
            let (cluster, newer) =
                tokio::join!(self.core.exists(&self.core.cluster_mark), self.core.read(&name));
            if !cluster? {
                return Err(ErrorKind::ClusterReplaced.into());
            }
            match newer? {
                Some(content) => {
                    self.newest = (self.newest.0 + 1, Some(decode(&content, &name)?));
                }
                None => {
                    let kept_from = self.newest.1.as_ref().map_or(1, |newest| newest.kept_from);
                    return Ok(self.next >= kept_from);
                }
            }
        }
    }

    /// Begins at the newest checkpoint.
    async fn restore(&mut self) -> Result<()> {
        let (newest, state) = checkpoint::load_newest(&self.core, self.newest.0).await?;
        if let (_, Some(checkpoint)) = &newest {
            (self.next, self.last) = (checkpoint.upto + 1, None);
            *self.core.applied.state.write() = state;
            let everything = AppliedChanges { everything: true, ..AppliedChanges::default() };
            self.core.applied.notify(&everything);
        }
        self.newest = newest;
        self.in_doubt = false;
        self.core.queue.give_up_sent();
        Ok(())
    }

    /// Writes the next record; returns whether it is the log's end now.
    async fn append(&mut self, commands: Vec<(u64, StoreCommand)>) -> Result<bool> {
        let (record, begun) =
            (CommandRecord { writer: self.core.writer, commands }, Instant::now());
        let name = self.core.names.record(self.next);
        match self.core.create(&name, encode(&record)?).await {
            // The number may be that of a record that was removed.
            Ok(Creation::Done) => {
                self.in_doubt = true;
                if !self.is_kept().await? {
                    return Ok(false);
                }
                self.apply(&record);
                let core = self.core.clone();
                tokio::spawn(async move { core.driver.announce(&core.names.namespace).await });
                self.write_checkpoint();
                self.streak.wrote(begun, Instant::now());
                Ok(true)
            }
            // Somebody was faster; the next look shows who.
            Ok(Creation::Exists) => Ok(false),
            Err(error) => {
                self.in_doubt |= error.is_unknown();
                if !self.in_doubt {
                    self.core.queue.none_written();
                }
                if ends_log(&error) || error.retry() == Retry::SameHandle {
                    return Err(error);
                }
                // The disks are full, for example. Others can still be read, so this is no lost connection.
                let effect = if self.in_doubt { Effect::Unknown } else { Effect::None };
                self.core.queue.refuse(&record.commands, &Error { effect, ..error });
                Ok(false)
            }
        }
    }

    fn apply(&mut self, record: &CommandRecord) {
        let (mut changes, mut replies) = (AppliedChanges::default(), Vec::new());
        let mut state = self.core.applied.state.write();
        for (number, command) in &record.commands {
            // Revisions count commands, so each has its own.
            let revision = state.applied + 1;
            let reply = state.apply(revision, command);
            changes.by(command, &state, revision);
            replies.push((*number, reply));
        }
        drop(state);
        self.next += 1;
        self.last = Some(identity(record));
        self.core.applied.notify(&changes);
        if record.writer == self.core.writer {
            self.core.queue.answer(replies);
        } else {
            self.streak = WriteStreak::default();
        }
        // The number is taken: whatever else we have sent for it was not written.
        self.in_doubt = false;
        self.core.queue.none_written();
    }

    fn write_checkpoint(&mut self) {
        let is_writing = self.checkpointing.as_ref().is_some_and(|task| !task.is_finished());
        let last = self.newest.1.as_ref().map_or(0, |newest| newest.upto);
        if is_writing || self.next - 1 < last + checkpoint::EVERY {
            return;
        }
        let state: StoreState = self.core.applied.state.read().clone();
        let writing =
            checkpoint::write(self.core.clone(), self.newest.clone(), self.next - 1, state);
        self.checkpointing = Some(tokio::spawn(async move {
            if let Err(error) = writing.await {
                tracing::warn!(%error, "no checkpoint was written");
            }
        }));
    }
}
