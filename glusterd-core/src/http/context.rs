//! What answers are made of.

use super::looks::LookGate;
use super::replacement::AwaitedSince;
use crate::health::{HealthView, PoolHealth, Sampler};
use crate::serve::Commands;
use crate::store::Store;
use crate::supervise::Supervisor;
use std::sync::Arc;

/// The daemon's parts that answer. Clones are the same.
#[derive(Clone, derive_more::Debug)]
#[debug("HttpContext")]
pub struct HttpContext {
    pub store: Arc<Store>,
    pub supervisor: Arc<Supervisor>,
    pub sampler: Arc<Sampler>,
    pub health: Arc<HealthView>,
    /// Why the coordination service cannot be used.
    pub trouble: Arc<dyn Fn() -> Option<String> + Send + Sync>,
    pub commands: Arc<Commands>,
    pub looks: Arc<LookGate>,
    pub awaited: Arc<AwaitedSince>,
}

impl HttpContext {
    /// The findings, with what this node alone can know.
    pub fn pool_health(&self) -> PoolHealth {
        self.health.now((self.trouble)())
    }
}
