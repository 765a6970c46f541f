//! The first start on a coordination service: what this node's files say and the service does not
//! know is taken over, as of stock's daemon or of another service that was used before.
//!
//! The nodes of one pool do so at about the same time, and one of them begins for all. On a shared
//! service it claims the others in the change by which it begins, so that only one can. Of built-in
//! stores every node has its own: one stays, the others come to it ([`PoolBootstrap`]).

use super::changes::Comparison;
use super::decision::{Decisions, Question, waits_for_pool_of};
use super::file_systems::unknown_fsids;
use super::first_records::first_records;
use super::lineage::Lineage;
use super::restored_snapshots::without_restored;
use super::unversioned::FoundAtStart;
use crate::boot::Side;
use crate::membership::{
    BeginOrder, CallingEnd, Identity, OwnStore, PoolBootstrap, is_free, noted_change,
};
use crate::mirror::{Changed, Changes, Loaded};
use crate::model::Peer;
use crate::ops::{CATCH_UP_TIME, Converger};
use crate::store::{CommitError, Edit, Generation, Readiness, Store, VersionedView};
use coord_api::{Health, Result, Retry, Revision};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

/// A small local store answers in milliseconds; a distant one may take longer than a start should.
const FIRST_VIEW: Duration = Duration::from_secs(10);
/// Out of reach for so long, the coordination service is not waited for any more.
const AWAY: Duration = Duration::from_millis(50);
/// Between attempts to take over what is on disk.
const RETRY: Duration = Duration::from_secs(1);
/// What the service refuses for good it may take after an update or another setting.
const REFUSED_AGAIN: Duration = Duration::from_secs(60);

pub(super) struct Takeover {
    pub store: Arc<Store>,
    pub identity: Identity,
    /// What the files say, and what others have changed in them.
    pub loaded: Loaded,
    pub decisions: Decisions,
    pub lineage: Lineage,
    /// With the built-in store.
    pub bootstrap: Option<PoolBootstrap>,
    pub own_store: Option<Arc<dyn OwnStore>>,
    pub converger: Arc<Converger>,
    pub bind_address: Option<String>,
    pub calling_end: CallingEnd,
}

/// What came of an attempt.
pub(super) enum Attempt {
    Done,
    Again,
    Undecided(Question),
}

/// What takes in the nodes that the files name.
#[derive(Default)]
pub(super) struct Claims {
    pub edits: Vec<Edit>,
    /// A text for each node that is in another pool, and what takes it out of there.
    pub undecided: Vec<String>,
    pub forced: Vec<Edit>,
}

/// What earlier attempts have found.
struct EarlierAttempts {
    begun: Instant,
    has_rejoined: bool,
    /// Since when the service has been without something that this node knows from there.
    behind_since: Option<Instant>,
}

impl EarlierAttempts {
    /// Whether the service may yet catch up: a master of the built-in store that has just started may be behind.
    fn is_behind_for_now(&mut self, changes: &Changes) -> bool {
        if !changes.volumes.iter().any(Changed::is_set_back) {
            self.behind_since = None;
            return false;
        }
        self.behind_since.get_or_insert_with(Instant::now).elapsed() < CATCH_UP_TIME
    }
}

impl Takeover {
    /// Begins, and waits until the pool agrees with the files. Not while the coordination service is
    /// not there, nor while other nodes are looked for, which may have to find this one: then the last
    /// known configuration is served meanwhile.
    pub async fn begin(self) {
        let mut readiness = self.store.readiness();
        let health = self.store.coordinator().health();
        let searching = Arc::new(Notify::new());
        let search = searching.clone();
        tokio::spawn(async move { self.run(&search).await });
        tokio::select! {
            biased;
            _ = readiness.wait_for(|now| *now != Readiness::Comparing) => return,
            () = searching.notified() => return,
            () = away(health) => {}
            () = tokio::time::sleep(FIRST_VIEW) => {}
        }
        tracing::info!("the coordination service has not answered; serving the last known state");
    }

    async fn run(mut self, searching: &Notify) {
        let health = self.store.coordinator().health();
        let mut earlier =
            EarlierAttempts { begun: Instant::now(), has_rejoined: false, behind_since: None };
        loop {
            if !self.settle_noted_pool().await && *health.borrow() != Health::Closed {
                continue;
            }
            match self.attempt(searching, &mut earlier).await {
                Ok(Attempt::Done) if self.added_unversioned().await => break,
                Ok(Attempt::Done | Attempt::Again) => {}
                Ok(Attempt::Undecided(question)) => {
                    let why = self.decisions.ask(&question).await;
                    self.store.set_readiness(Readiness::held(why));
                }
                Err(error) => tracing::warn!(%error, "the files are not taken over yet"),
            }
            if *health.borrow() == Health::Closed {
                return;
            }
            tokio::time::sleep(RETRY).await;
        }
        // Before any change is taken: the next start has to know which service has it.
        if !self.store.is_set_back() {
            self.lineage.note(&self.store).await;
        }
        self.forget_noted_store().await;
        self.store.set_readiness(Readiness::Ready);
        let forget_votes = async {
            let Some(bootstrap) = &self.bootstrap else { return };
            // Also one that was given before a restart.
            bootstrap.bootstrap_state.vote.forget().await;
            bootstrap.bootstrap_state.vote.forget_in_each_pool(&self.store).await;
        };
        // The question goes only now, since `coordinator keep` says that it is done then.
        tokio::join!(self.decisions.settled(), forget_votes, self.lineage.follow(&self.store));
    }

    async fn attempt(&self, searching: &Notify, earlier: &mut EarlierAttempts) -> Result<Attempt> {
        let Some(mut versioned) = self.versioned_view().await else { return Ok(Attempt::Again) };
        if let Some(own) = self.own_store.as_ref().filter(|own| own.was_removed()) {
            if !self.was_member_meanwhile() {
                // The files are of the pool that it was taken out of, and from before that.
                self.converger.forget_known();
                return Ok(Attempt::Done);
            }
            // Its store is empty now, and the files are taken over as at a first start.
            own.forget_removal()?;
            return Ok(Attempt::Again);
        }
        if self.awaits_removal(&versioned).await? {
            return Ok(Attempt::Again);
        }
        // Another daemon has taken a node into a pool that was alone and empty here.
        let was_taken_in = is_free(&versioned.view) && !self.loaded.changes.joined.is_empty();
        if (is_new(&versioned) || was_taken_in) && self.loaded.view.others().next().is_some() {
            if let Some(question) = self.find_others(searching, earlier).await {
                return Ok(Attempt::Undecided(question));
            }
            let Some(newer) = self.versioned_view().await else { return Ok(Attempt::Again) };
            versioned = newer;
        }
        if self.may_be_copy(&versioned).await? {
            return Ok(Attempt::Again);
        }
        if self.bootstrap.is_none()
            && (is_new(&versioned) || was_taken_in)
            && let Some(peer) = self.awaited(&versioned).await?
        {
            let question = waits_for_pool_of(peer);
            if self.decisions.made(&question).await == Some(Side::Files) {
                let claims = self.claim_all(&versioned).await?;
                return Ok(self.commit(versioned, &claims).await.err().unwrap_or(Attempt::Again));
            }
            searching.notify_one();
            return Ok(match earlier.begun.elapsed() >= FIRST_VIEW {
                true => Attempt::Undecided(question),
                false => Attempt::Again,
            });
        }
        if let Some(instead) = self.doubt(&versioned, earlier.has_rejoined).await? {
            return Ok(instead);
        }
        if is_new(&versioned) {
            let mut edits = self.claims(&versioned).await?;
            let last = noted_change(&*self.lineage.host, self.identity.pool).await;
            let generation = Generation::of_files(self.identity.generation, last);
            edits.extend(first_records(&versioned, &self.identity, &self.loaded, generation));
            // What an attempt has written before it was cut short is compared with the files, which stock's daemon may have changed since.
            let then =
                if versioned.view.volumes.is_empty() { Attempt::Done } else { Attempt::Again };
            return Ok(self.commit(versioned, &edits).await.err().unwrap_or(then));
        }
        let changes = self.changes(&versioned, earlier.has_rejoined).await?;
        if earlier.is_behind_for_now(&changes) {
            searching.notify_one();
            return Ok(Attempt::Again);
        }
        let (edits, undecided) = self.edits(&versioned, &changes).await?;
        Ok(match self.commit(versioned, &edits).await {
            Ok(()) if undecided.is_empty() => Attempt::Done,
            Ok(()) => Attempt::Undecided(Question::Differences(undecided)),
            Err(instead) => instead,
        })
    }

    /// With the built-in store: comes together with the nodes that the files name, or returns what has to be decided first.
    async fn find_others(
        &self,
        searching: &Notify,
        earlier: &mut EarlierAttempts,
    ) -> Option<Question> {
        let bootstrap = self.bootstrap.as_ref()?;
        self.lineage.files.expect_other_pool();
        let mut is_decided = false;
        if let Some(question) = self.with_damage(self.against_beginning().await) {
            is_decided = self.decisions.made(&question).await == Some(Side::Files);
            if !is_decided && !bootstrap.has_begun(&self.loaded.view).await {
                searching.notify_one();
                return Some(question);
            }
        }
        tracing::info!("looking for the other nodes that the files name");
        searching.notify_one();
        let Loaded { view: files, rejected, .. } = &self.loaded;
        let turn = match is_decided {
            true => BeginOrder::First,
            false if 2 * rejected.len() > files.peers.len() => BeginOrder::Last,
            false => BeginOrder::ByUuid,
        };
        self.note_own_store().await;
        earlier.has_rejoined |= bootstrap.run(files, turn).await;
        None
    }

    /// Before the node is ready: from then on it starts and stops rebalance processes as the service says.
    async fn added_unversioned(&self) -> bool {
        let (files, host) = (&self.loaded.view, &self.lineage.host);
        let mut moving = BTreeSet::new();
        for volume in files.volumes.values().filter(|volume| volume.task.is_some()) {
            let (name, dirs) = (&volume.name, host.dirs());
            let process = host.process_of(&dirs.rebalance_pid_file(name, files.me)).await;
            if process.is_some_and(|it| it.has(&dirs.rebalance_socket(name, files.me))) {
                moving.insert(name.clone());
            }
        }
        let Some(versioned) = self.versioned_view().await else { return false };
        let by_others = &self.loaded.written_by_others();
        let fsids = &unknown_fsids(&**host, files, &versioned.view, by_others).await;
        // Names out of a backup are no edits.
        let mut written_names = self.loaded.written_names.clone();
        for peer in &self.loaded.backups.peers {
            if written_names.remove(peer).is_some() {
                tracing::warn!(%peer, "a peer's file has former names, as out of a backup, and is written anew. 'glusterd node rename' changes a name");
            }
        }
        let written_names = &written_names;
        let (moving, served_by_stock) = (&moving, &self.loaded.served_by_stock);
        let found =
            FoundAtStart { files, written_names, moving, served_by_stock, fsids, by_others };
        let edits = found.edits(&versioned.view);
        for edit in &edits {
            if let Edit::PutPeer(Peer { id, hostnames, .. }) = edit {
                tracing::info!(peer = %id, ?hostnames, "the names that were edited in this node's files count");
            }
        }
        self.commit(versioned, &edits).await.is_ok()
    }

    /// The error says what to do instead of going on.
    pub(super) async fn commit(
        &self,
        versioned: VersionedView,
        edits: &[Edit],
    ) -> std::result::Result<(), Attempt> {
        let edits = &without_restored(&versioned.view, edits);
        match self.store.commit_in_parts(versioned, edits, FIRST_VIEW).await {
            Ok(()) => return Ok(()),
            Err(CommitError::Refused(error)) if error.retry() == Retry::Never => {
                let held = Readiness::held(format!(
                    "The coordination service does not take what this node's files say ({error}). \
                     Volumes go on as the files say, and nothing can be changed here. 'glusterd check' names \
                     volumes and snapshots that are too large."
                ));
                if *self.store.readiness().borrow() != held {
                    tracing::error!(%error, "the configuration on disk cannot be taken over");
                    self.store.set_readiness(held);
                }
                tokio::time::sleep(REFUSED_AGAIN).await;
            }
            Err(error) => {
                tracing::warn!(%error, "the configuration on disk is not taken over yet");
            }
        }
        Err(Attempt::Again)
    }

    pub(super) async fn versioned_view(&self) -> Option<VersionedView> {
        self.store.followed_to(Revision(0), FIRST_VIEW).await
    }

    /// Also differences that somebody has to decide.
    async fn edits(
        &self,
        versioned: &VersionedView,
        changes: &Changes,
    ) -> Result<(Vec<Edit>, Vec<String>)> {
        let mut edits = self.unnamed(versioned).await?;
        let coordinator = self.store.coordinator();
        let Loaded { view: files, beside, backups, rejected, .. } = &self.loaded;
        let op_version = self.op_version_for(versioned, changes);
        let has_lost_peers = !changes.left.is_empty();
        let mut comparison = Comparison {
            coordinator,
            versioned,
            files,
            beside,
            backups,
            rejected,
            has_lost_peers,
            decided: None,
        };
        // Another pool may have taken in a node that was detached.
        let claims = match changes.is_detached {
            true => Claims::default(),
            false => self.joined(versioned, &changes.joined).await?,
        };
        let mut found = comparison.compare(changes, op_version).await?;
        found.undecided.extend(claims.undecided);
        if !found.undecided.is_empty() {
            let question = Question::Differences(found.undecided.clone());
            comparison.decided = self.decisions.made(&question).await;
            if comparison.decided.is_some() {
                found = comparison.compare(changes, op_version).await?;
            }
        }
        // The other peers and volumes of such files may be of another pool as well.
        let is_of_other_pool = self.loaded.changes.is_of_other_pool;
        if (has_lost_peers || is_of_other_pool) && !found.undecided.is_empty() {
            return Ok((Vec::new(), found.undecided));
        }
        if !(changes.is_of_other_pool && comparison.decided == Some(Side::Service)) {
            edits.extend(claims.edits);
        }
        if comparison.decided == Some(Side::Files) {
            edits.extend(claims.forced);
        }
        edits.extend(found.edits);
        Ok((edits, found.undecided))
    }
}

/// Completes when the coordination service is out of reach for longer than a moment.
async fn away(mut health: watch::Receiver<Health>) {
    // A master of the built-in store that finds no quorum is degraded.
    let is_away =
        |health: &Health| matches!(health, Health::Unreachable { .. } | Health::Degraded { .. });
    loop {
        if health.wait_for(is_away).await.is_err() {
            return;
        }
        let back = health.wait_for(|health| !is_away(health));
        if timeout(AWAY, back).await.is_err() {
            return;
        }
    }
}

/// A pool without its global record, which is written last, has not taken over all that its nodes
/// know; with it the pool is right and the files follow.
pub(super) fn is_new(versioned: &VersionedView) -> bool {
    !versioned.versions.contains_key(&versioned.pool.global())
}
