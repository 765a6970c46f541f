//! Looks that fail because this process has run out of file descriptors or memory.
//!
//! Such a failure says nothing of what was looked for. If it counted as "not there", a brick would be started a second time, and a process that
//! is to end would be forgotten. So the look is repeated until it has an answer (decision 0159).

use super::files::blocking;
use nix::libc::{EMFILE, ENFILE, ENOMEM};
use std::io;
use std::time::Duration;

const LOOK_PAUSE: Duration = Duration::from_millis(100);
/// A shortage that outlasts so many looks is logged.
const QUIET_LOOKS: u64 = 50;

/// Descriptors or memory have run out.
#[derive(Debug)]
pub(super) struct ResourceShortage(io::Error);

impl From<ResourceShortage> for io::Error {
    fn from(ResourceShortage(error): ResourceShortage) -> io::Error {
        error
    }
}

/// The outcome of a call, unless a shortage made it fail.
pub(super) fn unless_short<T>(outcome: io::Result<T>) -> Result<io::Result<T>, ResourceShortage> {
    match outcome {
        Err(error) if is_shortage(&error) => Err(ResourceShortage(error)),
        known => Ok(known),
    }
}

/// Runs a blocking look until no shortage stops it. No thread is held in between, so a caller's time-out ends the wait.
pub(super) async fn outlast_shortage<T: Send + 'static>(
    look: impl FnOnce() -> Result<T, ResourceShortage> + Clone + Send + 'static,
) -> T {
    outlast_shortage_of(move || blocking(look.clone())).await
}

/// The same for a look that is awaited.
pub(super) async fn outlast_shortage_of<T, Look: Future<Output = Result<T, ResourceShortage>>>(
    mut look: impl FnMut() -> Look,
) -> T {
    let mut failures = 0;
    loop {
        let error = match look().await {
            Ok(found) => return found,
            Err(ResourceShortage(error)) => error,
        };
        count_failure(&mut failures, &error);
        tokio::time::sleep(LOOK_PAUSE).await;
    }
}

/// Repeats `work` on this thread, which may block, until no shortage stops it.
pub(super) fn block_in_shortage<T>(mut work: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut failures = 0;
    loop {
        match unless_short(work()) {
            Ok(outcome) => return outcome,
            Err(ResourceShortage(error)) => count_failure(&mut failures, &error),
        }
        std::thread::sleep(LOOK_PAUSE);
    }
}

fn count_failure(failures: &mut u64, error: &io::Error) {
    *failures += 1;
    if *failures == QUIET_LOOKS {
        tracing::error!(%error, "work waits until the daemon can open files again");
    }
}

/// Whether the process or the machine has run out of descriptors or memory.
pub fn is_shortage(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(EMFILE | ENFILE | ENOMEM))
}
