//! Drives one command: ask and decide, commit, converge.
//!
//! Bounded throughout: retries after a lost race, and the whole command by the time that the CLI waits.

use super::brick_lock::BrickLock;
use super::command::{Access, NodeInfo, NodeRequests, Operation, PlanContext};
use super::direct::DirectNodes;
use super::mailbox::SESSION_BOUND;
use super::node_hooks::PreHooksRun;
use super::patience::time_for;
use super::pool_nodes::PoolNodes;
use super::refusals::{
    Away, busy, refuse_beside_stock, refuse_without_quorum, refused, unreachable, with_exchange,
};
use crate::membership::Trouble;
use crate::model::Refusal;
use crate::rpc::Dict;
use crate::store::history::ChangeAuthor;
use crate::store::{CommitError, Store, VersionedView};
use crate::supervise::Turns;
use coord_api::Retry;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;
use uuid::Uuid;

const CUT_OFF_PLANS_MAX: usize = 3;
/// For commands that meet the same one on another node: see [`Operation::tries_again`].
const COLLISION_TIMEOUT: Duration = Duration::from_secs(30);
const COLLISION_PAUSE_MAX: Duration = Duration::from_secs(1);
/// At getting the lock on bricks from a service that fails now and then.
const LOCK_ATTEMPTS: usize = 4;

#[derive(derive_more::Debug)]
#[debug("Engine({node:?})")]
pub struct Engine {
    pub(super) store: Arc<Store>,
    pub(super) nodes: Arc<PoolNodes>,
    node: NodeInfo,
    queues: Turns<String>,
    trouble: Option<Trouble>,
    before_changes: Option<BeforeChanges>,
    pub(super) is_closed: AtomicBool,
}

/// What has to be done on this node before anything is changed.
pub type BeforeChanges = Box<dyn Fn() -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

impl Engine {
    pub fn new(store: Arc<Store>, nodes: Arc<PoolNodes>, node: NodeInfo) -> Engine {
        let (queues, is_closed) = Default::default();
        Engine { store, nodes, node, queues, is_closed, trouble: None, before_changes: None }
    }

    /// Changes nothing before `act` is done.
    pub fn before_changes(self, act: BeforeChanges) -> Engine {
        Engine { before_changes: Some(act), ..self }
    }

    /// With more to say when the coordination service cannot be used.
    pub fn explained_by(self, trouble: Trouble) -> Engine {
        Engine { trouble: Some(trouble), ..self }
    }

    pub(super) fn away(&self) -> Away {
        let time = self.store.away_for();
        let own = self.trouble.as_ref().and_then(|why| why());
        let refusal = self.store.refusal();
        let is_there = time.is_none() || own.is_none() && refusal.is_some();
        let stopped = self.store.view().blocked().iter().map(ToString::to_string).collect();
        Away { time, why: own.or(refusal), is_there, stopped }
    }

    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }

    pub fn node_info(&self) -> &NodeInfo {
        &self.node
    }

    /// Runs to the end; `reply` holds the echoed request and receives the results. Returns the text for
    /// op_errstr of a success, mostly empty.
    ///
    /// # Errors
    /// [`Refusal`]: the text for the user; nothing was changed, or the text says what was.
    pub async fn run(&self, op: &dyn Operation, reply: &mut Dict) -> Result<String, Refusal> {
        self.run_for(&ChangeAuthor::default(), op, reply).await
    }

    /// The same; the history says who wanted it.
    ///
    /// # Errors
    /// As [`Engine::run`].
    // Boxed, so that the compiler does not walk through all steps of a command again for each handler that awaits one.
    pub fn run_for<'a>(
        &'a self,
        author: &'a ChangeAuthor,
        op: &'a dyn Operation,
        reply: &'a mut Dict,
    ) -> BoxFuture<'a, Result<String, Refusal>> {
        Box::pin(async move {
            let until = Instant::now() + COLLISION_TIMEOUT;
            let mut outcome = self.run_to_end(author, op, reply).await;
            while outcome.as_ref().is_err_and(|no| op.tries_again(no)) && Instant::now() < until {
                // The pause is random, so that the two commands do not meet again.
                let chance = (self.nodes.local.host.random() % 1000) as f64 / 1000.0;
                tokio::time::sleep(COLLISION_PAUSE_MAX.mul_f64(chance)).await;
                outcome = self.run_to_end(author, op, reply).await;
            }
            outcome.map_err(|refusal| {
                let stock = self.store.stock_members.names(&self.store.view());
                with_exchange(refusal, &stock, self.store.away_for().is_some())
            })
        })
    }

    async fn run_to_end(
        &self,
        author: &ChangeAuthor,
        op: &dyn Operation,
        reply: &mut Dict,
    ) -> Result<String, Refusal> {
        let until = Instant::now() + time_for(op.patience(), reply);
        let _turn = self.await_turn(&op.access(), until).await?;
        let _lock = self.lock_bricks(&op.locks(), until).await?;
        let fresh = std::array::from_fn(|_| Uuid::new_v4());
        let direct = DirectNodes(&self.nodes);
        let nodes: &dyn NodeRequests = if author.is_anybody { &direct } else { &*self.nodes };
        let mut newest = self.first_view(op, until).await?;
        let (mut pre_hooks, begun, mut cut_off_plans) = (PreHooksRun::default(), Instant::now(), 0);
        loop {
            let versioned = self.admitted(op, newest.take(), until).await?;
            let mut cx = PlanContext::new(&versioned.view, &self.node, fresh, nodes, until);
            cx.begun = begun;
            let (mut filled, planned) = (reply.clone(), Instant::now());
            let mut health = self.store.coordinator().health();
            health.mark_unchanged();
            let decided = op.run(&cx, &mut filled).await;
            let was_cut_off = cx.was_cut_off(health.has_changed().unwrap_or(true));
            let (has_lost_node, undo) = (cx.has_lost_node(&self.store.view()), cx.into_undo());
            let commit = match decided {
                Ok(Some(commit)) if !commit.is_note() => commit,
                other => {
                    self.nodes.undo(&undo, until).await;
                    if other.is_err() && has_lost_node && op.can_do_without_lost_node() {
                        continue;
                    }
                    *reply = filled;
                    return other.map(|commit| commit.and_then(|it| it.note).unwrap_or_default());
                }
            };
            if was_cut_off && !commit.edits.is_empty() {
                self.nodes.undo(&undo, until).await;
                cut_off_plans += 1;
                newest = Some(self.after_outage(cut_off_plans, until).await?);
                continue;
            }
            let plan = (&*versioned.view, &commit);
            let is_valid = self.confirm(op, plan, [begun, planned, until], &mut pre_hooks).await;
            if !matches!(is_valid, Ok(true)) {
                self.nodes.undo(&undo, until).await;
                is_valid?;
                continue;
            }
            let now = self.nodes.local.host.unix_time_s();
            match self.store.commit_noted(&versioned, &commit.edits, author, now).await {
                Ok(revision) => {
                    *reply = filled;
                    return self
                        .converge(author, revision, commit, &versioned, &pre_hooks, until)
                        .await;
                }
                Err(CommitError::Conflict) => {
                    self.nodes.undo(&undo, until).await;
                    self.after_conflict(&versioned, until).await?;
                }
                Err(error) => {
                    if matches!(error, CommitError::Refused(_)) {
                        self.nodes.undo(&undo, until).await;
                    }
                    return Err(refused(&error, self.away()));
                }
            }
        }
    }

    /// Waits for the change with which a commit has conflicted.
    async fn after_conflict(&self, seen: &VersionedView, until: Instant) -> Result<(), Refusal> {
        if Instant::now() >= until {
            return Err(busy());
        }
        self.newer_than(seen, until).await;
        Ok(())
    }

    /// The view for another plan, after so many whose questions to nodes were cut off.
    pub(super) async fn after_outage(
        &self,
        cut_off_plans: usize,
        until: Instant,
    ) -> Result<VersionedView, Refusal> {
        let mut current = None;
        if cut_off_plans < CUT_OFF_PLANS_MAX && Instant::now() < until {
            // A session that is lost takes a moment to be replaced.
            tokio::time::sleep(COLLISION_PAUSE_MAX).await;
            self.current_again(until).await;
            current = self.caught_up(until).await;
        }
        current.ok_or_else(|| unreachable(self.away()))
    }

    /// Waits until the command may begin; others on its volume wait while the result lives.
    async fn await_turn(
        &self,
        access: &Access,
        until: Instant,
    ) -> Result<Option<OwnedMutexGuard<()>>, Refusal> {
        if let (Access::Change(_), Some(act)) = (access, &self.before_changes) {
            act().await.map_err(Refusal::staged)?;
        }
        let (Access::Exclusive(name) | Access::Change(name)) = access else { return Ok(None) };
        let turn = tokio::time::timeout_at(until, self.queues.take(name)).await;
        turn.map(Some).map_err(|_| busy())
    }

    /// Waits for other commands that lock one of `names`, for half of the time that is left: this one needs time too.
    async fn lock_bricks(
        &self,
        names: &[String],
        until: Instant,
    ) -> Result<Option<BrickLock>, Refusal> {
        // On a node that is alone, the commands of one volume wait for each other as it is.
        if names.is_empty() || self.store.view().others().next().is_none() {
            return Ok(None);
        }
        let last_look = until - until.saturating_duration_since(Instant::now()) / 2;
        for _ in 0..LOCK_ATTEMPTS {
            self.changeable(self.store.versioned_view(), until).await?;
            let soon = until.min(Instant::now() + SESSION_BOUND);
            let Some(session) = self.nodes.mailbox.session(None, soon).await else { break };
            let number = self.nodes.local.host.random();
            let lock = BrickLock::acquire(&self.store, session, (names, number), last_look);
            match tokio::time::timeout_at(until, lock).await {
                Ok(Ok(lock)) => return lock.map(Some),
                Ok(Err(error))
                    if matches!(error.retry(), Retry::SameHandle | Retry::NewSession) =>
                {
                    tracing::debug!(%error, "a lock on bricks is asked for again");
                }
                Ok(Err(error)) => return Err(refused(&CommitError::Refused(error), self.away())),
                Err(_) => break,
            }
            tokio::time::sleep(COLLISION_PAUSE_MAX).await;
        }
        Err(unreachable(self.away()))
    }

    /// The view for a plan, unless the state of the pool's members does not allow the command. `newest`: one that was just read.
    async fn admitted(
        &self,
        op: &dyn Operation,
        mut newest: Option<VersionedView>,
        until: Instant,
    ) -> Result<VersionedView, Refusal> {
        let access = op.access();
        loop {
            let mut versioned = newest.take().unwrap_or_else(|| self.store.versioned_view());
            if matches!(access, Access::Change(_)) {
                versioned = self.changeable(versioned, until).await?;
            }
            let view = &versioned.view;
            refuse_without_quorum(op, &access, view)?;
            if !op.moves_files() {
                return Ok(versioned);
            }
            refuse_beside_stock(&self.store.stock_members.names(view))?;
            self.nodes.refuse_beside_members_behind(view, until).await?;
            // A node may have gone while it was waited for, and such commands have checks of their own for nodes that are away.
            let are_all_up = view.alive.is_subset(&self.store.view().alive);
            if are_all_up || op.needs_node_that_has_just_gone() || Instant::now() >= until {
                return Ok(versioned);
            }
        }
    }
}
