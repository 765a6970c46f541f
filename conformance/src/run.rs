//! Running cases: which of them, side by side or alone, and what became of them.

use crate::case::{Case, CaseContext, CaseVerdict, namespace};
use crate::harness::{Fault, Harness, Need};
use coord_api::ErrorKind;
use parking_lot::RwLock;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// Longest life of one case: this, or that of so many requests if the harness gives them more time than is usual. Some cases
/// write hundreds of times in a row, beside seven other cases.
const CASE_LIMIT: (Duration, u32) = (Duration::from_secs(180), 18);

/// What became of one case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CaseOutcome {
    Passed,
    Failed(String),
    Skipped(String),
}

/// A harness with what is needed to run cases on it, from any thread.
#[derive(Clone)]
pub struct Runner {
    harness: Arc<dyn Harness>,
    runtime: Arc<tokio::runtime::Runtime>,
    /// Cases whose faults everybody feels run alone.
    alone: Arc<RwLock<()>>,
    seed: u64,
}

impl Runner {
    pub fn new(harness: Arc<dyn Harness>, seed: u64) -> Runner {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(4)
            .enable_all()
            .build()
            .expect("a runtime can be started");
        Runner { harness, runtime: Arc::new(runtime), alone: Arc::default(), seed }
    }

    /// The same harness, with other random choices.
    pub(crate) fn with_seed(&self, seed: u64) -> Runner {
        Runner { seed, ..self.clone() }
    }

    pub(crate) fn seed(&self) -> u64 {
        self.seed
    }

    pub(crate) fn harness_name(&self) -> &'static str {
        self.harness.name()
    }

    /// Why the case cannot run here.
    pub fn obstacle(&self, case: &Case) -> Option<String> {
        let hooks = self.harness.hooks();
        let missing: Vec<&str> = case
            .needs
            .iter()
            .filter(|need| !need.met_by(&hooks))
            .map(|need| need.lacking())
            .collect();
        (!missing.is_empty()).then(|| missing.join("; "))
    }

    /// Runs one case; blocks.
    pub fn run(&self, case: &Case) -> CaseOutcome {
        if let Some(why) = self.obstacle(case) {
            return CaseOutcome::Skipped(why);
        }
        let global = case.needs.iter().any(|need| need.is_global());
        let _alone = global.then(|| self.alone.write());
        let _beside = (!global).then(|| self.alone.read());
        let cx = CaseContext::new(self.harness.clone(), &namespace(case), self.seed);
        let future = (case.run)(cx.clone());
        let limit = CASE_LIMIT.0.max(cx.timing.request * CASE_LIMIT.1);
        let outcome = self.runtime.block_on(async {
            let task = tokio::spawn(tokio::time::timeout(limit, future));
            let outcome = match task.await {
                Ok(Ok(verdict)) => judge(verdict),
                Ok(Err(_)) => CaseOutcome::Failed(format!("still running after {limit:?}")),
                Err(error) => CaseOutcome::Failed(panic_text(error)),
            };
            cx.clean_up(global).await;
            outcome
        });
        match outcome {
            CaseOutcome::Failed(why) => {
                let repeat = "repeat with CONFORMANCE_SEED=";
                CaseOutcome::Failed(format!(
                    "{why}\n{repeat}{} and --exact {}",
                    self.seed, case.name
                ))
            }
            outcome => outcome,
        }
    }

    /// Faults the harness does not declare must be refused: a hook that works but is not declared
    /// would let cases be skipped that could run.
    pub(crate) fn undeclared_hooks_are_refused(&self) -> CaseOutcome {
        let hooks = self.harness.hooks();
        // A connection number no case has, so that nobody is hurt.
        let probes = [
            (Need::Proxy, Fault::CutClient(usize::MAX)),
            (Need::Compact, Fault::Compact),
            (Need::Clock, Fault::ClockStep(usize::MAX, 0)),
        ];
        for (need, fault) in probes.into_iter().filter(|(need, _)| !need.met_by(&hooks)) {
            let answer = self.runtime.block_on(self.harness.inject(&fault));
            let refused =
                answer.as_ref().is_err_and(|error| matches!(error.kind, ErrorKind::Unsupported(_)));
            if !refused {
                let text = format!("{need:?} is not declared, yet {fault:?} gives {answer:?}");
                return CaseOutcome::Failed(text);
            }
        }
        CaseOutcome::Passed
    }
}

fn judge(verdict: CaseVerdict) -> CaseOutcome {
    match verdict {
        Ok(()) => CaseOutcome::Passed,
        Err(crate::case::CaseEnd::Failed(why)) => CaseOutcome::Failed(why),
        Err(crate::case::CaseEnd::Skipped(why)) => CaseOutcome::Skipped(why),
    }
}

fn panic_text(error: tokio::task::JoinError) -> String {
    let Ok(payload) = error.try_into_panic() else { return "cancelled".into() };
    let text = payload.downcast_ref::<String>().cloned();
    text.or_else(|| payload.downcast_ref::<&str>().map(|text| (*text).to_owned()))
        .unwrap_or_else(|| "a panic without text".into())
}

/// The seed of this run: `CONFORMANCE_SEED`, else drawn from the clock.
pub fn seed() -> u64 {
    let given = std::env::var("CONFORMANCE_SEED").ok().and_then(|text| text.parse().ok());
    given.unwrap_or_else(|| {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        now.map_or(1, |now| now.as_nanos() as u64)
    })
}

/// With `CONFORMANCE_LOG=debug` in the environment (or another level) everything logged goes to stderr. For
/// servers that a harness runs in processes of their own, too.
pub fn log_to_stderr() {
    let level: Option<tracing::Level> =
        std::env::var("CONFORMANCE_LOG").ok().and_then(|text| text.parse().ok());
    if let Some(level) = level {
        tracing_subscriber::fmt().with_max_level(level).with_writer(std::io::stderr).init();
    }
}
