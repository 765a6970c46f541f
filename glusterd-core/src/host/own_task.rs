//! Work that must not be broken off half-way.
//!
//! A future is dropped when its command's time runs out or its caller hangs up.

use tracing::Instrument;

/// Does `work` in a task of its own, which goes on when the caller stops waiting. Where such work could pile up, the caller
/// takes a turn first and moves it into `work`.
pub async fn in_own_task<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> T {
    match tokio::spawn(work.in_current_span()).await.map_err(|error| error.try_into_panic()) {
        Ok(done) => done,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime ends, and the caller with it.
        Err(Err(_)) => std::future::pending().await,
    }
}
