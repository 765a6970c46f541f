//! Leaving a cluster that has ended for this node, as masters report.
//!
//! - The cluster was replaced: one of its members was forced to go on alone (`forced.rs`), and kept the pool's authority
//!   and its members' keys. This node goes over to that member's cluster.
//! - This node was removed from its pool while it was away. It goes on alone, with an empty store.
//!
//! A report is a vote: whoever has the disk of a member that was removed while this node was away can send one, and this
//! node still knows that member's key. So all masters are asked first, and one that serves the cluster decides: it knows
//! whose keys count. Then the end is written down as a decided exchange of the directory's store, which the next
//! opening carries out.

use crate::consensus::directory::replace_file;
use crate::membership::exchange::{self, JOINED};
use crate::membership::pool_file::PoolFile;
use crate::transport::StoreConnection;
use crate::transport::credentials::KnownKeys;
use crate::transport::dial::{
    ClusterEnd, ClusterEndReport, DialConfig, DialError, present_address,
};
use crate::transport::keys::PublicKey;
use crate::transport::own_records::own_space;
use crate::transport::protocol::{Purpose, StoreRequest, StoreResponse};
use async_trait::async_trait;
use coord_api::{ClusterId, Prefix, Snapshot};
use futures_util::future::join_all;
use replicated_state::ReadFreshness;
use std::collections::HashSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// How long a master may take to answer; all are asked at the same time.
const MASTER_TIMEOUT: Duration = Duration::from_secs(2);
/// A report that was found wrong comes again with every attempt to connect. The masters are asked at most this often.
const CHECK_PERIOD: Duration = Duration::from_secs(2);
/// Keys that are read at a time, and how many times: more than a pool has.
const PAGE: u64 = 1000;
const PAGES_MAX: usize = 100;

/// The store that takes the place of the present one in a directory.
#[derive(Debug)]
pub struct NextStore {
    dir: PathBuf,
    reopen: CancellationToken,
    /// This node removes itself from the pool.
    is_leaving: AtomicBool,
    /// When a report was last found wrong; locked while one is checked.
    refuted: tokio::sync::Mutex<Option<Instant>>,
}

/// What a master says of the cluster when it is asked.
enum MasterAnswer {
    /// It serves this node, and these keys count.
    Serves(KnownKeys),
    /// This node was removed.
    Removed,
    /// It is away, has no quorum, or belongs to another cluster.
    Nothing,
}

impl NextStore {
    pub fn for_dir(dir: PathBuf) -> Arc<dyn ClusterEnd> {
        let (reopen, is_leaving) = (CancellationToken::new(), AtomicBool::new(false));
        Arc::new(NextStore { dir, reopen, is_leaving, refuted: tokio::sync::Mutex::default() })
    }

    /// Asks all masters that this node knows, but for the one at `except`.
    async fn ask_masters(&self, dial: &DialConfig, except: &str) -> Vec<MasterAnswer> {
        let known = PoolFile::read(&self.dir).ok().flatten().map(|pool| pool.masters);
        let at = |address: &str| present_address(address, dial.shared_port);
        let mut masters: Vec<String> = known.iter().flatten().map(|address| at(address)).collect();
        masters.retain(|address| *address != at(except));
        join_all(masters.iter().map(|address| ask_master(dial, address))).await
    }

    fn decide_for(&self, pool: &PoolFile) -> io::Result<()> {
        if exchange::is_decided(&self.dir) {
            return Ok(());
        }
        let next = exchange::prepare(&self.dir)?;
        pool.write(&next)?;
        replace_file(&next, JOINED, b"")?;
        exchange::decide(&self.dir)
    }

    fn go_over(&self, dial: &DialConfig, address: &str, successor: ClusterId) {
        let certificates = dial.credentials.certificates();
        let pool = PoolFile::new(successor.0, vec![address.to_owned()], certificates);
        match self.decide_for(&pool) {
            Ok(()) => {
                tracing::warn!(
                    address, old = %dial.cluster, new = %successor,
                    "the store was forced to go on without this node, which goes over to it"
                );
                self.reopen.cancel();
            }
            Err(error) => {
                tracing::error!(%error, "the store that took this one's place is not noted");
            }
        }
    }

    fn go_on_alone(&self) {
        match exchange::decide_for_none(&self.dir) {
            Ok(()) => {
                tracing::warn!("this node was taken out of its pool while it was away");
                self.reopen.cancel();
            }
            Err(error) => tracing::error!(%error, "a store of this node's own cannot be begun"),
        }
    }
}

#[async_trait]
impl ClusterEnd for NextStore {
    async fn check(&self, dial: &DialConfig, address: &str, report: ClusterEndReport) {
        let mut refuted = self.refuted.lock().await;
        let is_expected =
            report == ClusterEndReport::Removed && self.is_leaving.load(Ordering::SeqCst);
        let is_early = refuted.is_some_and(|at| at.elapsed() < CHECK_PERIOD);
        if self.reopen.is_cancelled() || is_expected || is_early {
            return;
        }
        let answers = self.ask_masters(dial, address).await;
        for answer in &answers {
            if let MasterAnswer::Serves(known) = answer
                && !known.members.is_empty()
                && let Err(error) = dial.credentials.learn_for_good(known.clone(), &self.dir)
            {
                tracing::debug!(%error, "the members' keys are not written down yet");
            }
        }
        match report {
            _ if !is_right(&report, &answers) => {
                tracing::warn!(address, ?report, "the pool's masters do not confirm this: ignored");
                *refuted = Some(Instant::now());
            }
            ClusterEndReport::Replaced { successor, .. } => self.go_over(dial, address, successor),
            ClusterEndReport::Removed => self.go_on_alone(),
        }
    }

    fn expect_removal(&self, is_expected: bool) {
        self.is_leaving.store(is_expected, Ordering::SeqCst);
    }

    fn reopen(&self) -> &CancellationToken {
        &self.reopen
    }
}

/// Whether the cluster has ended for this node, by what its other masters say. A forced store counts also while the
/// replaced one has a quorum (decision 40), but only if its node is still a member there.
fn is_right(report: &ClusterEndReport, others: &[MasterAnswer]) -> bool {
    let mut serving = others.iter().filter_map(|answer| match answer {
        MasterAnswer::Serves(known) => Some(known),
        MasterAnswer::Removed | MasterAnswer::Nothing => None,
    });
    match report {
        ClusterEndReport::Removed => serving.next().is_none(),
        ClusterEndReport::Replaced { key, .. } => {
            let is_removed = others.iter().any(|answer| matches!(answer, MasterAnswer::Removed));
            !is_removed && serving.all(|known| known.members.contains(key))
        }
    }
}

async fn ask_master(dial: &DialConfig, address: &str) -> MasterAnswer {
    let dialing = StoreConnection::dial(dial, address, Purpose::Client, MASTER_TIMEOUT);
    let connection = match dialing.await {
        Ok(connection) => connection,
        Err(DialError::Ended(ClusterEndReport::Removed)) => return MasterAnswer::Removed,
        Err(_) => return MasterAnswer::Nothing,
    };
    let status = connection.status().borrow().clone();
    if status.problem.is_some() || status.leader.is_none() {
        return MasterAnswer::Nothing;
    }
    // Half of an answer would make this node forget keys that it knows.
    let known = async {
        let members = read_keys(&connection, "key/").await?;
        Some(KnownKeys { members, removed: read_keys(&connection, "removed/").await? })
    };
    MasterAnswer::Serves(known.await.unwrap_or_default())
}

/// The keys of one kind; `None` if they are not told.
async fn read_keys(connection: &StoreConnection, kind: &str) -> Option<HashSet<PublicKey>> {
    let prefix = Prefix::new(&own_space(), kind).ok()?;
    let (mut keys, mut after) = (HashSet::new(), None);
    for _ in 0..PAGES_MAX {
        let request = StoreRequest::List {
            prefix: prefix.clone(),
            after,
            limit: PAGE,
            freshness: ReadFreshness::Linearizable,
            timeout_ms: MASTER_TIMEOUT.as_millis() as u64,
        };
        let response = connection.call(request, MASTER_TIMEOUT).await.ok()?;
        let StoreResponse::Read(Ok(page)) = response else { return None };
        let (Snapshot { entries, .. }, has_more): (Snapshot, bool) = page.into();
        let names = entries.iter().filter_map(|entry| entry.key.name().strip_prefix(kind));
        keys.extend(names.filter_map(PublicKey::parse));
        after = entries.last().map(|entry| entry.key.clone());
        if !has_more || after.is_none() {
            return Some(keys);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_masters_word_is_not_enough() {
        let key = |digit: &str| PublicKey::parse(&digit.repeat(64)).unwrap();
        let (member, stranger) = (key("1"), key("2"));
        let serves = || {
            let members = [member].into();
            MasterAnswer::Serves(KnownKeys { members, removed: HashSet::new() })
        };
        let replaced = |key| ClusterEndReport::Replaced { successor: ClusterId([1; 16]), key };
        let nothing = || MasterAnswer::Nothing;
        let check = |report, others: &[MasterAnswer], is_so| {
            assert_eq!(is_right(&report, others), is_so, "{report:?}");
        };
        check(replaced(stranger), &[], true);
        check(replaced(stranger), &[nothing(), nothing()], true);
        check(replaced(stranger), &[nothing(), serves()], false);
        check(replaced(stranger), &[nothing(), MasterAnswer::Removed], false);
        check(replaced(member), &[serves(), nothing()], true);
        check(ClusterEndReport::Removed, &[MasterAnswer::Removed, nothing()], true);
        check(ClusterEndReport::Removed, &[MasterAnswer::Removed, serves()], false);
    }
}
