//! How this node and the pool are, for those who look after them.
//!
//! Looks and judges; puts nothing right. Nobody who serves data waits for anything here.

mod certificates;
mod clients;
mod finding;
mod follow;
mod keyless;
mod misplaced;
mod mounts;
mod register;
mod report;
mod risks;
mod rollback;
mod rules;
mod sampler;
mod servers;
mod stalls;
mod symptoms;
mod trend;
mod workdir;

pub use certificates::OwnCertificate;
pub use clients::{
    ClientCounter, MountsByBrick, mount_count, mounting_machines, rebalancing_machines,
};
pub use finding::{Finding, HEAL_WAITS, PoolHealth, Severity};
pub use follow::HealthView;
pub use keyless::KeylessMember;
pub use misplaced::{MisplacedMember, look_for_members};
pub use mounts::{NodeMount, stay_disconnected};
pub use register::{ReportSource, keep_registered};
pub use report::{NodeReport, Symptom};
pub use rollback::{COUNTER_FILE, RollbackWatch, is_set_back};
pub use rules::{CLOCK_AHEAD_MAX_S, LateSnapshot, PoolFacts, findings, median_clock_s};
pub use sampler::{NodeSample, SampledWorker, Sampler, own_bricks, own_pid};
pub use servers::{ServerFacts, call_servers};
pub use trend::{BrickTrend, Trends};
