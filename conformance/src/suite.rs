//! The suite as a test program of a backend's crate.

use crate::case::Case;
use crate::harness::Harness;
use crate::run::{CaseOutcome, Runner, log_to_stderr, seed};
use libtest_mimic::{Arguments, Failed, Trial};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

/// Cases mostly wait, so more of them run at once than there are processors.
const SIDE_BY_SIDE: usize = 8;

/// The whole of a backend's test file: every case as a test of its own, with libtest's options.
/// A case without its hook shows as ignored, with the reason as its kind. With
/// `CONFORMANCE_HISTORIES=N` in the environment so many random histories under faults instead.
pub fn main(harness: impl Harness) -> ExitCode {
    log_to_stderr();
    let mut args = Arguments::from_args();
    let runner = Runner::new(Arc::new(harness), seed());
    if let Some(count) = crate::soak::wanted().filter(|_| !args.list) {
        return crate::soak::histories(&runner, count, args.test_threads);
    }
    args.test_threads.get_or_insert(SIDE_BY_SIDE);
    let mut trials: Vec<Trial> = crate::registry().map(|case| trial(&runner, case)).collect();
    let probe = runner.clone();
    trials.push(Trial::test("suite::undeclared_hooks_are_refused", move || {
        to_result(probe.undeclared_hooks_are_refused())
    }));
    let begun = Instant::now();
    let conclusion = libtest_mimic::run(&args, trials);
    if !args.list {
        eprintln!(
            "{}: {} of {} cases skipped, {:.1} s, seed {}",
            runner.harness_name(),
            conclusion.num_ignored,
            crate::registry().count(),
            begun.elapsed().as_secs_f64(),
            runner.seed(),
        );
    }
    conclusion.exit_code()
}

fn trial(runner: &Runner, case: &'static Case) -> Trial {
    let obstacle = runner.obstacle(case);
    let runner = runner.clone();
    let trial = Trial::test(case.name, move || to_result(runner.run(case)));
    match obstacle {
        // `--ignored` must not turn a skipped case into a passed one either.
        Some(why) => trial.with_kind(why).with_ignored_flag(true),
        None => trial,
    }
}

fn to_result(outcome: CaseOutcome) -> Result<(), Failed> {
    match outcome {
        CaseOutcome::Passed => Ok(()),
        CaseOutcome::Failed(why) => Err(why.into()),
        CaseOutcome::Skipped(why) => Err(format!("skipped: {why}").into()),
    }
}
