//! The state machine for the Raft crate: it applies log entries, writes snapshots, and installs them.
//!
//! The state is in memory. It is rebuilt from the file `snapshot`, which holds one [`SnapshotImage`], and the
//! log after it. A snapshot is written beside the old one and renamed, so there is always a complete one.

use crate::consensus::directory::replace_file;
use crate::consensus::disk::StoreDisk;
use crate::consensus::log::RaftLog;
use crate::consensus::raft_types::{
    LeaderId, LogEntry, LogId, LogIdForm, MemberInfo, RaftMembership, StoredMembersForm,
    StoredRaftMembership, Types,
};
use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use parking_lot::Mutex;
use replicated_state::applied::{AppliedChanges, AppliedState};
use replicated_state::codec::{corrupt, seal, unseal};
use replicated_state::command::CommandReply;
use replicated_state::store_state::{StateDump, StoreState};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub type SnapshotMeta = openraft::SnapshotMeta<LeaderId, RaftMembership>;
pub type RaftSnapshot = openraft::Snapshot<LeaderId, RaftMembership, Bytes>;
pub type Raft = openraft::Raft<Types, StateMachine>;

/// Entries applied under one lock; readers get their turn in between.
const APPLY_BATCH: usize = 256;

pub struct StateMachine {
    applied: Arc<AppliedState>,
    files: Arc<SnapshotFiles>,
    last: Option<LogId>,
    members: StoredRaftMembership,
}

/// The snapshot on disk.
struct SnapshotFiles {
    dir: PathBuf,
    /// Held until a snapshot is written, also when the store closes meanwhile.
    _lock: Arc<File>,
    disk: Arc<StoreDisk>,
    current: Mutex<Option<SnapshotMeta>>,
}

/// What the snapshot file holds.
#[derive(Serialize, Deserialize)]
struct SnapshotImage {
    last: Option<LogIdForm>,
    members: StoredMembersForm,
    state: StateDump,
}

impl StateMachine {
    /// An empty state machine. The Raft crate asks for the directory's snapshot and installs it before anything else.
    ///
    /// # Errors
    /// `InvalidData` for a damaged snapshot.
    pub fn open(
        dir: &Path,
        lock: Arc<File>,
        applied: Arc<AppliedState>,
        disk: Arc<StoreDisk>,
    ) -> io::Result<StateMachine> {
        let files =
            SnapshotFiles { dir: dir.to_owned(), _lock: lock, disk, current: Mutex::new(None) };
        let image = match std::fs::read(files.dir.join("snapshot")) {
            Ok(bytes) => Some(unseal::<SnapshotImage>(&bytes, "snapshot")?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        *files.current.lock() = image.as_ref().map(SnapshotImage::meta).transpose()?;
        Ok(StateMachine {
            applied,
            files: Arc::new(files),
            last: None,
            members: Default::default(),
        })
    }

    /// Up to where the snapshot on disk goes.
    pub fn snapshot_last(&self) -> Option<LogId> {
        self.files.current.lock().as_ref().and_then(|meta| meta.last_log_id)
    }

    fn apply_batch(&mut self, batch: Vec<(LogEntry, Option<ApplyResponder<Types>>)>) {
        let mut changed = AppliedChanges::default();
        let mut replies = Vec::with_capacity(batch.len());
        let mut state = self.applied.state.write();
        for (entry, responder) in batch {
            let index = entry.log_id.index;
            self.last = Some(entry.log_id);
            let reply = match &entry.payload {
                EntryPayload::Normal(proposal) => {
                    let reply = state.apply(index, &proposal.0);
                    changed.by(&proposal.0, &state, index);
                    reply
                }
                EntryPayload::Blank => CommandReply::Done { revision: index },
                EntryPayload::Membership(members) => {
                    self.members = StoredRaftMembership::new(Some(entry.log_id), members.clone());
                    CommandReply::Done { revision: index }
                }
            };
            state.applied = index;
            replies.extend(responder.map(|responder| (responder, reply)));
        }
        drop(state);
        self.applied.notify(&changed);
        replies.into_iter().for_each(|(responder, reply)| responder.send(reply));
    }
}

impl SnapshotImage {
    fn meta(&self) -> io::Result<SnapshotMeta> {
        let members = StoredRaftMembership::try_from(self.members.clone()).map_err(corrupt)?;
        Ok(SnapshotMeta { last_log_id: self.last.map(LogId::from), last_membership: members })
    }
}

impl SnapshotFiles {
    /// The latest snapshot. It blocks.
    fn read(&self) -> io::Result<Option<RaftSnapshot>> {
        let current = self.current.lock();
        let Some(meta) = current.clone() else { return Ok(None) };
        let read = self.disk.with_descriptor(|| std::fs::read(self.dir.join("snapshot")));
        let bytes = read.inspect_err(|error| self.disk.fail(&self.dir, error))?;
        Ok(Some(RaftSnapshot { meta, snapshot: bytes.into() }))
    }

    /// Puts the snapshot in place of an older one.
    fn replace(&self, meta: &SnapshotMeta, bytes: &[u8]) -> io::Result<()> {
        let mut current = self.current.lock();
        if current.as_ref().is_some_and(|c| c.last_log_id >= meta.last_log_id) {
            return Ok(());
        }
        let aside = self.dir.join("snapshot.new");
        let written = self.disk.with_room(|| {
            let mut file = self.disk.with_descriptor(|| File::create(&aside))?;
            file.write_all(bytes)?;
            file.sync_all()
        });
        let placed = written.and_then(|()| {
            std::fs::rename(&aside, self.dir.join("snapshot"))?;
            self.disk.with_descriptor(|| File::open(&self.dir))?.sync_all()
        });
        if let Err(error) = placed {
            std::fs::remove_file(&aside).ok();
            self.disk.fail(&self.dir, &error);
            return Err(error);
        }
        *current = Some(meta.clone());
        Ok(())
    }
}

/// The state between two entries, of which a snapshot is made.
pub struct SnapshotBuilder {
    image: Option<SnapshotImage>,
    meta: SnapshotMeta,
    files: Arc<SnapshotFiles>,
}

impl RaftSnapshotBuilder<Types> for SnapshotBuilder {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> io::Result<RaftSnapshot> {
        let image = self.image.take().ok_or_else(|| io::Error::other("snapshot built twice"))?;
        let (files, meta) = (self.files.clone(), self.meta.clone());
        let write = move || -> io::Result<Bytes> {
            let bytes = Bytes::from(seal(&image)?);
            files.replace(&meta, &bytes)?;
            Ok(bytes)
        };
        let bytes = tokio::task::spawn_blocking(write).await.map_err(io::Error::other)??;
        Ok(RaftSnapshot { meta: self.meta.clone(), snapshot: bytes })
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredRaftMembership)> {
        Ok((self.last, self.members.clone()))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + OptionalSend,
    {
        let mut batches = entries.ready_chunks(APPLY_BATCH);
        while let Some(batch) = batches.next().await {
            self.apply_batch(batch.into_iter().collect::<io::Result<Vec<_>>>()?);
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let state = self.applied.state.read().dump();
        let meta = SnapshotMeta { last_log_id: self.last, last_membership: self.members.clone() };
        let last = self.last.as_ref().map(LogIdForm::from);
        let image = SnapshotImage { last, members: (&self.members).into(), state };
        SnapshotBuilder { image: Some(image), meta, files: self.files.clone() }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, bytes: Bytes) -> io::Result<()> {
        let (files, meta) = (self.files.clone(), meta.clone());
        let work = move || -> io::Result<(SnapshotMeta, StoreState)> {
            let image: SnapshotImage = unseal(&bytes, "snapshot")?;
            let found = image.meta()?;
            if found.last_log_id != meta.last_log_id {
                return Err(corrupt("snapshot: not the one it is said to be".into()));
            }
            files.replace(&found, &bytes)?;
            let state = StoreState::restore(image.state).map_err(corrupt)?;
            Ok((found, state))
        };
        let (meta, state) = tokio::task::spawn_blocking(work).await.map_err(io::Error::other)??;
        self.last = meta.last_log_id;
        self.members = meta.last_membership;
        *self.applied.state.write() = state;
        self.applied.notify(&AppliedChanges { everything: true, ..AppliedChanges::default() });
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<RaftSnapshot>> {
        let files = self.files.clone();
        tokio::task::spawn_blocking(move || files.read()).await.map_err(io::Error::other)?
    }
}

/// What a directory's snapshot and log hold, read while no member runs on it.
#[derive(Default)]
pub struct DirectoryContent {
    pub last: Option<LogId>,
    pub members: StoredRaftMembership,
    pub state: StoreState,
}

impl DirectoryContent {
    /// Makes this the only member.
    pub fn elect(&mut self, id: u64, member: MemberInfo, at: LogId) {
        let nodes = std::collections::BTreeMap::from([(id, member)]);
        let voters = vec![std::collections::BTreeSet::from([id])];
        let members = openraft::Membership::new(voters, nodes).expect("the voter is a member");
        self.members = StoredRaftMembership::new(Some(at), members);
    }

    /// Applies all entries of the log, whether they are known to be committed or not.
    fn replay(&mut self, log: &RaftLog) -> io::Result<()> {
        let mut next = self.last.map_or(0, |last| last.index + 1);
        loop {
            let entries = log.page(next)?;
            let Some(last) = entries.last().map(|entry| entry.log_id.index) else { return Ok(()) };
            for entry in entries {
                self.apply(&entry);
            }
            next = last + 1;
        }
    }

    fn apply(&mut self, entry: &LogEntry) {
        let index = entry.log_id.index;
        match &entry.payload {
            EntryPayload::Normal(proposal) => drop(self.state.apply(index, &proposal.0)),
            EntryPayload::Membership(members) => {
                self.members = StoredRaftMembership::new(Some(entry.log_id), members.clone());
            }
            EntryPayload::Blank => {}
        }
        self.state.applied = index;
        self.last = Some(entry.log_id);
    }

    /// Reads snapshot and log of a directory.
    ///
    /// # Errors
    /// `InvalidData` for damaged ones.
    pub fn read(dir: &Path, log: &RaftLog) -> io::Result<DirectoryContent> {
        let mut content = match std::fs::read(dir.join("snapshot")) {
            Ok(bytes) => {
                let image: SnapshotImage = unseal(&bytes, "snapshot")?;
                let meta = image.meta()?;
                let state = StoreState::restore(image.state).map_err(corrupt)?;
                DirectoryContent { last: meta.last_log_id, members: meta.last_membership, state }
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => DirectoryContent::default(),
            Err(error) => return Err(error),
        };
        if log.purged() > content.last {
            return Err(corrupt("the log begins after the end of the snapshot".into()));
        }
        content.replay(log)?;
        Ok(content)
    }

    /// Writes it as the snapshot of a directory that has none.
    ///
    /// # Errors
    /// The file system's.
    pub fn write(&self, dir: &Path) -> io::Result<()> {
        let image = SnapshotImage {
            last: self.last.as_ref().map(LogIdForm::from),
            members: (&self.members).into(),
            state: self.state.dump(),
        };
        replace_file(dir, "snapshot", &seal(&image)?)
    }
}

/// Which state a snapshot holds.
///
/// # Errors
/// `InvalidData` for bytes that are none.
pub fn meta_of(image: &[u8]) -> io::Result<SnapshotMeta> {
    unseal::<SnapshotImage>(image, "snapshot")?.meta()
}

/// Reads a snapshot and drops it; for fuzzing.
///
/// # Errors
/// What is wrong with it.
pub fn check_snapshot(image: &[u8]) -> io::Result<()> {
    let image: SnapshotImage = unseal(image, "snapshot")?;
    image.meta()?;
    StoreState::restore(image.state).map(drop).map_err(corrupt)
}
