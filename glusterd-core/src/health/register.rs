//! Registers what this node sees of itself, under the session that announces it.
//!
//! Written again only when it says something else, so that a pool that is well writes nothing.

use super::clients::ClientCounter;
use super::follow::HealthView;
use super::report::{NodeReport, OwnState, report};
use super::rollback::RollbackWatch;
use super::sampler::Sampler;
use crate::membership::OwnStore;
use crate::model::VolumeName;
use crate::store::Store;
use crate::store::keys::REPORTS;
use crate::supervise::Supervisor;
use coord_api::{Key, Session, SessionId, SpaceKind, Txn};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

/// Several changes come together: a killed process takes its port, its socket and its volume with it.
const PAUSE: Duration = Duration::from_millis(200);
/// After a report that was not written.
const RETRY: Duration = Duration::from_secs(2);

/// Volumes that the node keeps against what the coordination service says, each with the reason.
pub type ListKept = Arc<dyn Fn() -> Vec<(String, String)> + Send + Sync>;

/// What a report is made of.
#[derive(Clone, derive_more::Debug)]
pub struct ReportSource {
    #[debug(skip)]
    pub kept: ListKept,
    /// As [`NodeReport::is_encrypted`].
    pub is_encrypted: bool,
    pub store: Arc<Store>,
    pub own_store: Option<Arc<dyn OwnStore>>,
    pub supervisor: Arc<Supervisor>,
    pub sampler: Arc<Sampler>,
    pub health: Arc<HealthView>,
    pub clients: Arc<ClientCounter>,
    pub rollbacks: Arc<RollbackWatch>,
    /// As [`OwnState::unreadable`].
    pub unreadable: Arc<[(VolumeName, String)]>,
}

impl ReportSource {
    fn report(&self) -> NodeReport {
        let view = self.store.view();
        let sample = self.sampler.latest();
        let held = self.store.readiness().borrow().why_held();
        report(OwnState {
            view: &view,
            is_encrypted: self.is_encrypted,
            clock_ahead_s: self.health.clock_ahead_s(),
            dead: &self.supervisor.dead(),
            sessions: &self.supervisor.troubled_sessions(&view),
            kept: &(self.kept)(),
            held: held.as_deref(),
            is_unreached: self.own_store.as_ref().is_some_and(|own| own.is_unreached()),
            data_problem: self.own_store.as_ref().and_then(|own| own.data_problem()).as_deref(),
            divergence: self.own_store.as_ref().and_then(|own| own.divergence()).as_deref(),
            set_back: &self.rollbacks.subscribe().borrow(),
            without_signer: &self.supervisor.bricks_without_signer(),
            unreadable: &self.unreadable,
            sample: &sample,
            clients: &self.clients.subscribe().borrow(),
        })
    }
}

/// Until the daemon ends. `announced`: the session under which this node is announced.
pub async fn keep_registered(
    source: ReportSource,
    mut announced: watch::Receiver<Option<Arc<dyn Session>>>,
) {
    let (mut views, mut processes) = (source.store.subscribe(), source.supervisor.changes());
    let (mut samples, mut judged) = (source.sampler.subscribe(), source.health.subscribe());
    let (mut clients, mut readiness) = (source.clients.subscribe(), source.store.readiness());
    let mut set_back = source.rollbacks.subscribe();
    let mut written: Option<(SessionId, NodeReport)> = None;
    loop {
        views.mark_unchanged();
        processes.mark_unchanged();
        samples.mark_unchanged();
        judged.mark_unchanged();
        clients.mark_unchanged();
        readiness.mark_unchanged();
        set_back.mark_unchanged();
        let session = announced.borrow_and_update().clone();
        if let Some(session) = session {
            let now = (session.id(), source.report());
            if written.as_ref() != Some(&now) {
                if let Err(error) = write(&source.store, &session, &now.1).await {
                    tracing::debug!(%error, "what this node sees of itself is not registered yet");
                    // The write may have been applied.
                    written = None;
                    sleep(RETRY).await;
                    continue;
                }
                written = Some(now);
            }
        }
        let changed = tokio::select! {
            changed = views.changed() => changed,
            changed = processes.changed() => changed,
            changed = samples.changed() => changed,
            changed = judged.changed() => changed,
            changed = clients.changed() => changed,
            changed = readiness.changed() => changed,
            changed = set_back.changed() => changed,
            changed = announced.changed() => changed,
        };
        if changed.is_err() {
            return;
        }
        sleep(PAUSE).await;
    }
}

async fn write(
    store: &Store,
    session: &Arc<dyn Session>,
    report: &NodeReport,
) -> coord_api::Result<()> {
    let place = *store.membership().borrow();
    // The service may be one that a daemon without this space has begun.
    store.coordinator().ensure_space(&REPORTS, SpaceKind::Ephemeral).await?;
    let key = Key::ephemeral(&REPORTS, &place.pool.alive_name(place.node), session.id(), 0)?;
    let value = serde_json::to_vec(report).expect("texts and numbers");
    session.txn(Txn::new().put_ephemeral(&key, value)).await.map(drop)
}
