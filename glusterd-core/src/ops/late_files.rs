//! While the disk of the working directory takes no writes, volfiles are made of the view, and clients have to hear of them without
//! the files. See docs/decisions/0172.

use crate::mirror::{Mirror, WRITE_LATE};
use crate::store::Store;
use std::convert::Infallible;
use tokio::task::JoinError;

/// Runs `write` on a thread that may block, under the mirror's clock.
pub(super) async fn write_timed<T: Send + 'static>(
    mirror: &Mirror,
    write: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    let clock = mirror.write_clock.clone();
    tokio::task::spawn_blocking(move || clock.during(write)).await
}

/// Calls `announce` for each newer view while the files are late. `held`: the revision of one whose new sets are announced once they run.
pub(super) async fn announce_while_late(
    store: &Store,
    mirror: &Mirror,
    held: Option<u64>,
    announce: impl Fn(),
) -> Infallible {
    let mut last = held;
    loop {
        tokio::time::sleep(WRITE_LATE).await;
        let revision = Some(store.view().revision);
        if mirror.write_clock.is_late() && std::mem::replace(&mut last, revision) != revision {
            announce();
        }
    }
}
