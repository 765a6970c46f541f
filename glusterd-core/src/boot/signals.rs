//! Signals: TERM and INT stop, HUP opens logs anew, USR1 dumps state, USR2 and PIPE do nothing.
//!
//! Facts: glusterfsd/src/glusterfsd.c:2266-2286 (v10.3). Exit status is the signal's number.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

use super::lifecycle::Lifecycle;

/// For a wait before [`Signals::install`]: the signals that do not stop the daemon do not end the process either. Rotation of logs sends one.
///
/// # Errors
/// What sigaction gave.
pub fn outlast_harmless() -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let _entered = runtime.enter();
    // A handler stays when its receiver is gone.
    let kinds = [SignalKind::hangup(), SignalKind::user_defined1(), SignalKind::user_defined2()];
    kinds.into_iter().try_for_each(|kind| signal(kind).map(drop))
}

/// The handlers, in force from creation on.
pub struct Signals {
    term: Signal,
    int: Signal,
    hup: Signal,
    usr1: Signal,
    usr2: Signal,
    pipe: Signal,
}

impl Signals {
    /// Takes the signals over; needs a runtime.
    ///
    /// # Errors
    /// What sigaction gave.
    pub fn install() -> io::Result<Signals> {
        Ok(Signals {
            term: signal(SignalKind::terminate())?,
            int: signal(SignalKind::interrupt())?,
            hup: signal(SignalKind::hangup())?,
            usr1: signal(SignalKind::user_defined1())?,
            usr2: signal(SignalKind::user_defined2())?,
            pipe: signal(SignalKind::pipe())?,
        })
    }

    /// Serves signals until one says stop; its number.
    pub async fn serve(&mut self, lifecycle: &Lifecycle) -> u8 {
        loop {
            tokio::select! {
                _ = self.term.recv() => return 15,
                _ = self.int.recv() => return 2,
                _ = self.hup.recv() => lifecycle.log.reopen(),
                _ = self.usr1.recv() => lifecycle.dump.notify_one(),
                _ = self.usr2.recv() => tracing::info!("SIGUSR2: there is no metrics file to write"),
                _ = self.pipe.recv() => {}
            }
        }
    }
}
