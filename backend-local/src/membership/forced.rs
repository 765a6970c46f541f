//! The last resort when the majority of the masters is lost for good: one node goes on alone with the data it has.
//!
//! Its directory then holds a new cluster, of which it is the only member under a new id. The data include entries at
//! the end of its log that it does not know to be committed: it cannot ask, and without one of them a change might be
//! undone that was reported as done. The new store keeps the authority and the members' keys, so that other nodes come
//! over to it when they return (`next_store.rs`).

use crate::consensus::directory::{StoreDirectory, StoreIdentity, storage_error};
use crate::consensus::disk::StoreDisk;
use crate::consensus::log::RaftLog;
use crate::consensus::peer_protocol::{PeerRequest, PeerResponse};
use crate::consensus::raft_types::{LeaderId, LogId, MemberInfo, Vote};
use crate::consensus::state_machine::DirectoryContent;
use crate::consensus::voting_note::VotingNote;
use crate::membership::config::LocalConfig;
use crate::membership::exchange;
use crate::membership::members::StoreMember;
use crate::membership::next_store::NextStore;
use crate::membership::open::finish_exchange;
use crate::membership::pool_file::PoolFile;
use crate::membership::start::{dial_config, read_pool};
use crate::transport::own_records::{own_key, own_space, replaced_cluster_key};
use crate::transport::protocol::{Purpose, StoreRequest, StoreResponse};
use crate::transport::{DialError, StoreConnection};
use bytes::Bytes;
use coord_api::{ClusterId, Error, ErrorKind, Op, Result, SpaceKind};
use replicated_state::command::StoreCommand;
use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// How long another master may take to answer.
const MASTER_TIMEOUT: Duration = Duration::from_secs(3);

/// The store that a directory has after [`force_new_quorum`].
#[derive(Clone, Debug)]
pub struct ForcedStore {
    /// The cluster whose majority is lost.
    pub former: ClusterId,
    /// Its members, as this node knows them.
    pub members: Vec<StoreMember>,
    /// This node's name among them.
    pub me: String,
    /// Whether this node voted.
    pub voted: bool,
    /// How many changes it has.
    pub changes: u64,
    /// When its data were last written.
    pub written: Option<SystemTime>,
    /// Masters that answer, although they are too few.
    pub reached: Vec<String>,
    /// Names of masters at whose addresses another store answers.
    pub elsewhere: Vec<String>,
    /// It was the only master before: nothing has to be forced.
    pub is_sole: bool,
    /// Why its data may lack committed changes, or have some that the others lack; `None`: nothing hints at it.
    pub doubt: Option<String>,
}

/// A store of several nodes, as the directory of one of them has it.
pub struct StoppedStore {
    pub pool: PoolFile,
    pub identity: StoreIdentity,
    pub content: DirectoryContent,
    pub vote: Option<Vote>,
    pub note: VotingNote,
}

impl StoppedStore {
    /// Whether this node is the only one with a vote.
    pub fn is_sole(&self) -> bool {
        let members = self.content.members.membership();
        members.voter_ids().eq([self.identity.node])
    }

    /// This node as a member.
    pub fn own_info(&self) -> MemberInfo {
        let members = self.content.members.membership();
        members.get_node(&self.identity.node).cloned().unwrap_or_default()
    }
}

/// What [`force_new_quorum`] would do; changes nothing. Nobody may have the directory open.
///
/// # Errors
/// `Unavailable` while a process has the directory; `Unsupported` if it holds no data of a store of
/// several nodes; `PermissionDenied` if the store has its quorum; `Corrupt`.
pub async fn preview_new_quorum(config: &LocalConfig) -> Result<ForcedStore> {
    let (_lock, stopped) = read_stopped(config).await?;
    preview(config, &stopped).await
}

/// Makes this node the only master of a store with its data. Nobody may have the directory open.
///
/// # Errors
/// As [`preview_new_quorum`]; the directory is as it was.
pub async fn force_new_quorum(config: &LocalConfig) -> Result<ForcedStore> {
    let (lock, stopped) = read_stopped(config).await?;
    let forced = preview(config, &stopped).await?;
    if forced.is_sole {
        return Ok(forced);
    }
    let next = exchange::prepare(&config.dir).map_err(storage_error)?;
    let lock = Arc::new(lock);
    write_forced(&next, lock.clone(), stopped, &config.address).await.map_err(storage_error)?;
    exchange::decide(&config.dir).map_err(storage_error)?;
    exchange::finish(&config.dir).map_err(storage_error)?;
    drop(lock);
    Ok(forced)
}

/// Whether other nodes know the directory's store, or one that it has replaced: they use it by themselves when they return.
///
/// # Errors
/// `Unavailable` while a process has the directory; `Corrupt`.
pub async fn is_known_to_others(config: &LocalConfig) -> Result<bool> {
    finish_exchange(config).await?;
    Ok(read_pool(config)?.is_some())
}

/// Whether this node is the only master of a store that other nodes know, as after [`force_new_quorum`]. Asks no other node.
///
/// # Errors
/// `Unavailable` while a process has the directory; `Corrupt`.
pub async fn is_sole_master(config: &LocalConfig) -> Result<bool> {
    match read_stopped(config).await {
        Ok((_lock, stopped)) => Ok(stopped.is_sole()),
        Err(error) if matches!(error.kind, ErrorKind::Unsupported(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Reads a directory that nobody has open, and locks it.
///
/// # Errors
/// As [`preview_new_quorum`], but for the quorum.
pub async fn read_stopped(config: &LocalConfig) -> Result<(File, StoppedStore)> {
    let directory = StoreDirectory::new(&config.dir);
    if !config.dir.is_dir() {
        return Err(Error::none(ErrorKind::Unsupported("no store is there")));
    }
    let lock = directory.lock(config.lock_timeout).await?;
    exchange::finish(&config.dir).map_err(storage_error)?;
    let Some(pool) = read_pool(config)? else {
        return Err(Error::none(ErrorKind::Unsupported("a store that never had other nodes")));
    };
    if !directory.has_store().map_err(storage_error)? {
        return Err(Error::none(ErrorKind::Unsupported("a node that keeps no data of the store")));
    }
    let lock = Arc::new(lock);
    let identity = || Err(io::ErrorKind::InvalidData.into());
    let opened = RaftLog::open(&directory.store(), lock.clone(), StoreDisk::new(), identity);
    let (log, identity, thread) = opened.map_err(storage_error)?;
    let content = DirectoryContent::read(&config.dir, &log).map_err(storage_error);
    let content =
        content.and_then(|content| match content.members.membership().voter_ids().count() {
            0 => Err(Error::none(ErrorKind::Unsupported("a node that has no data yet"))),
            _ => Ok(content),
        });
    let (vote, note) = (log.vote(), log.note().unwrap_or_default());
    drop(log);
    let joined = tokio::task::spawn_blocking(move || thread.join()).await;
    joined.map_err(|error| Error::none(ErrorKind::Internal).because(error))?.ok();
    let lock = Arc::into_inner(lock).ok_or(ErrorKind::Internal)?;
    Ok((lock, StoppedStore { pool, identity, content: content?, vote, note }))
}

async fn preview(config: &LocalConfig, stopped: &StoppedStore) -> Result<ForcedStore> {
    let members = stopped.content.members.membership();
    let voters: Vec<u64> = members.voter_ids().collect();
    let me = stopped.identity.node;
    let voted = voters.contains(&me);
    let doubt = stopped.note.problem(&config.dir, stopped.content.last);
    let MastersReached { reached, voting, elsewhere } =
        reach_masters(config, stopped, &voters).await?;
    // With this one they would be a majority, which only has to be started.
    let is_majority = |set: &BTreeSet<u64>| {
        set.iter().filter(|id| **id == me || voting.contains(id)).count() * 2 > set.len()
    };
    // In the middle of a change of the masters both the former and the new ones need one.
    let has_quorum = members.get_joint_config().iter().all(is_majority);
    if voted && doubt.is_none() && has_quorum && voters.len() > 1 {
        let text = format!(
            "{} of {} masters are within reach with this one, which is a majority: start glusterd",
            voting.len() + 1,
            voters.len()
        );
        return Err(Error::none(ErrorKind::PermissionDenied).because(text));
    }
    let member = |(id, member): (&u64, &MemberInfo)| StoreMember {
        name: member.name.clone(),
        address: member.address.clone(),
        master: voters.contains(id),
        leader: false,
    };
    let own = members.get_node(&me).map(|member| member.name.clone());
    let written = std::fs::metadata(StoreDirectory::new(&config.dir).store());
    Ok(ForcedStore {
        former: stopped.identity.cluster_id(),
        members: members.nodes().map(member).collect(),
        me: own.unwrap_or_else(|| config.name.clone()),
        voted,
        changes: stopped.content.state.applied,
        written: written.and_then(|about| about.modified()).ok(),
        reached,
        elsewhere,
        // With a doubt it waits for its followers until an administrator decides.
        is_sole: voters == [me] && doubt.is_none(),
        doubt,
    })
}

/// What is found at the addresses of the other masters.
#[derive(Default)]
struct MastersReached {
    /// Addresses of those that answer.
    reached: Vec<String>,
    /// The ids of those of them that vote.
    voting: BTreeSet<u64>,
    /// Names of those that have another store by now, or whose address another machine has.
    elsewhere: Vec<String>,
}

async fn reach_masters(
    config: &LocalConfig,
    stopped: &StoppedStore,
    voters: &[u64],
) -> Result<MastersReached> {
    let dial = dial_config(config, &stopped.pool, &NextStore::for_dir(config.dir.clone()))?;
    let mut found = MastersReached::default();
    for (id, member) in stopped.content.members.membership().nodes() {
        if *id == stopped.identity.node || !voters.contains(id) {
            continue;
        }
        let dialing = StoreConnection::dial(&dial, &member.address, Purpose::Raft, MASTER_TIMEOUT);
        let connection = match dialing.await {
            Ok(connection) => connection,
            Err(DialError::OtherCluster) => {
                found.elsewhere.push(member.name.clone());
                continue;
            }
            Err(_) => continue,
        };
        let status = connection.status().borrow().clone();
        let serves = status.problem.is_none() && status.leader.is_some();
        if serves && stopped.note.diverged_at.is_none() {
            let text = format!("{} serves the store: nothing has to be forced", member.address);
            return Err(Error::none(ErrorKind::PermissionDenied).because(text));
        }
        let request = StoreRequest::Peer { to: *id, request: PeerRequest::Report };
        let votes = match connection.call(request, MASTER_TIMEOUT).await {
            Ok(StoreResponse::Peer(PeerResponse::Report(report))) => !report.copied,
            // It has lost its data and has another id now, which only a leader could give a vote.
            Ok(StoreResponse::Refused(_)) => false,
            _ => true,
        };
        found.voting.extend(votes.then_some(*id));
        found.reached.push(member.address.clone());
    }
    Ok(found)
}

/// Writes the new store's files into an empty folder.
async fn write_forced(
    folder: &Path,
    lock: Arc<File>,
    stopped: StoppedStore,
    address: &str,
) -> io::Result<()> {
    let own = stopped.own_info();
    let StoppedStore { pool, mut content, vote, .. } = stopped;
    let mut index = content.last.map_or(0, |last| last.index);
    let chosen = own_key("wish", "masters").map_err(io::Error::other)?;
    let replaced = replaced_cluster_key(&pool.cluster);
    let ops = vec![Op::Put { key: replaced, value: Bytes::new() }, Op::Delete { key: chosen }];
    for command in [
        StoreCommand::EnsureSpace { space: own_space(), kind: SpaceKind::Persistent },
        StoreCommand::Txn { session: None, compares: Vec::new(), ops },
    ] {
        index += 1;
        content.state.apply(index, &command);
        content.state.applied = index;
    }
    let address = if address.is_empty() { own.address.clone() } else { address.to_owned() };
    let new = write_store(folder, lock, content, vote, own, index).await?;
    PoolFile::new(new.cluster, vec![address], pool.certificates).write(folder)
}

/// Writes a store with this content, up to entry `index`, into an empty folder: a new cluster with one member.
///
/// # Errors
/// The file system's.
pub async fn write_store(
    folder: &Path,
    lock: Arc<File>,
    mut content: DirectoryContent,
    vote: Option<Vote>,
    own: MemberInfo,
    index: u64,
) -> io::Result<StoreIdentity> {
    let new = StoreIdentity::draw(None);
    let term = vote.map_or(0, |vote| vote.leader_id.term);
    let term = term.max(content.last.map_or(0, |last| last.leader_id.term)) + 1;
    let leader = LeaderId { term, node_id: new.node };
    let last = LogId { leader_id: leader, index };
    content.last = Some(last);
    content.state.applied = index;
    content.elect(new.node, own, last);
    content.write(folder)?;
    let identity = || Ok(new);
    let (log, _, thread) =
        RaftLog::open(&folder.join("store.redb"), lock, StoreDisk::new(), identity)?;
    log.begin_after(last, Vote { leader_id: leader, committed: true }).await?;
    drop(log);
    tokio::task::spawn_blocking(move || thread.join()).await.map_err(io::Error::other)?.ok();
    Ok(new)
}
