//! Sessions of services that know sessions themselves, such as etcd and ZooKeeper.
//!
//! A backend says how its service takes a heartbeat and how it ends a session ([`SessionService`]).
//! When heartbeats are sent, how long an answer can be relied on and what the owner is told is
//! written here once.

use crate::Result;
use crate::error::{Error, ErrorKind};
use crate::names::SessionId;
use crate::session::{Session, SessionState};
use crate::txn::{Txn, TxnOutcome};
use crate::worker::{Worker, time_asleep};
use async_trait::async_trait;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Between a heartbeat without answer and the next one.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Longest sleep until `valid_until`: a suspend of the machine moves that moment nearer meanwhile.
const EXPIRY_CHECK: Duration = Duration::from_secs(1);
/// A shorter suspend of the machine is the time between two readings of its clocks.
const SUSPEND_MIN: Duration = Duration::from_millis(50);

/// What one session needs of its service.
///
/// ```
/// use async_trait::async_trait;
/// use coord_api::{RequestTime, Result, Revision, SessionId, SessionService, SessionThread};
/// use coord_api::{Txn, TxnOutcome};
/// use std::time::Duration;
///
/// /// A service that is always there.
/// struct Reliable;
///
/// #[async_trait]
/// impl SessionService for Reliable {
///     async fn heartbeat(&self) -> Result<()> {
///         Ok(())
///     }
///     async fn disconnected(&self) {
///         std::future::pending().await
///     }
///     async fn txn(&self, _: Txn) -> Result<TxnOutcome> {
///         Ok(TxnOutcome::Committed { revision: Revision(1), versions: vec![] })
///     }
///     async fn end(&self) -> Result<()> {
///         Ok(())
///     }
///     async fn abandon(&self) {}
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<()> {
/// let thread = SessionThread::start("sessions")?;
/// let (ttl, opened) = (Duration::from_secs(6), RequestTime::now());
/// let session = thread.keep_alive(Reliable, SessionId(1), ttl, opened);
/// assert!(!session.state().borrow().is_lost());
/// session.close().await
/// # }
/// ```
#[async_trait]
pub trait SessionService: Send + Sync + 'static {
    /// Sends one heartbeat and waits for its answer.
    ///
    /// # Errors
    /// `SessionLost` if the servers have ended the session. After any other error the next
    /// heartbeat follows soon.
    async fn heartbeat(&self) -> Result<()>;

    /// Completes when the connection that heartbeats take is lost.
    async fn disconnected(&self);

    /// As [`Session::txn`]; it is not called once the session is lost.
    async fn txn(&self, txn: Txn) -> Result<TxnOutcome>;

    /// Ends the session at the servers; completes when its keys are gone.
    async fn end(&self) -> Result<()>;

    /// Lets go of a session that was lost or dropped. Nobody waits for it.
    async fn abandon(&self);
}

/// When a request was sent, on a clock that counts the time for which the machine is suspended (G4).
#[derive(Clone, Copy, Debug)]
pub struct RequestTime {
    at: Instant,
    asleep: Duration,
}

impl RequestTime {
    pub fn now() -> RequestTime {
        RequestTime { at: Instant::now(), asleep: time_asleep() }
    }

    /// Until when a session of this TTL may be relied on that was renewed by the request. One per
    /// cent is left for clocks of different speed.
    fn valid_until(&self, ttl: Duration) -> Instant {
        let slept = time_asleep().saturating_sub(self.asleep);
        let slept = if slept < SUSPEND_MIN { Duration::ZERO } else { slept };
        (self.at + ttl * 99 / 100).checked_sub(slept).unwrap_or(self.at)
    }
}

/// The thread on which a handle's sessions send their heartbeats: whatever else the process does,
/// they are in time (S16).
#[derive(Debug)]
pub struct SessionThread {
    worker: Worker,
    tasks: TaskTracker,
    /// Cancelled when the handle is closed, and with it every session's own token.
    closed: CancellationToken,
}

impl SessionThread {
    /// # Errors
    /// As [`Worker::start`].
    pub fn start(name: &str) -> Result<SessionThread> {
        let (tasks, closed) = (TaskTracker::new(), CancellationToken::new());
        Ok(SessionThread { worker: Worker::start(name)?, tasks, closed })
    }

    /// For connections that heartbeats use.
    pub fn runtime(&self) -> &Handle {
        self.worker.handle()
    }

    /// The session that the servers opened on a request sent at `opened`. Its heartbeats begin now.
    pub fn keep_alive<S: SessionService>(
        &self,
        service: S,
        id: SessionId,
        ttl: Duration,
        opened: RequestTime,
    ) -> Arc<dyn Session> {
        let service = Arc::new(service);
        let valid_until = opened.valid_until(ttl).into_std();
        let (states, state) = watch::channel(SessionState::Alive { valid_until });
        let over = self.closed.child_token();
        let heartbeats =
            Heartbeats { service: service.clone(), ttl, last: Mutex::new(opened), states };
        self.worker.spawn(self.tasks.track_future(heartbeats.run(id, over.clone())));
        Arc::new(KeptSession { id, ttl, service, state, over })
    }

    /// Ends every session, waits `at_most` so long for the servers to hear of it, and ends the thread.
    pub async fn stop(&self, at_most: Duration) {
        self.closed.cancel();
        self.tasks.close();
        // Sessions that the servers have not heard of end by their TTL.
        let _ = timeout(at_most, self.tasks.wait()).await;
        self.worker.stop().await;
    }
}

/// What the heartbeats' task knows of its session.
struct Heartbeats<S> {
    service: Arc<S>,
    ttl: Duration,
    /// When the last heartbeat was sent that was answered.
    last: Mutex<RequestTime>,
    states: watch::Sender<SessionState>,
}

impl<S: SessionService> Heartbeats<S> {
    /// Until the session is lost, closed or dropped.
    async fn run(self, id: SessionId, over: CancellationToken) {
        let reason = tokio::select! {
            biased;
            () = over.cancelled() => "closed",
            () = self.expired() => "no heartbeat was answered in time",
            () = self.send_heartbeats() => "the servers have ended it",
        };
        tracing::debug!(session = %id, reason, "the session is over");
        let service = self.service.clone();
        // The owner is told first (S9).
        drop(self);
        service.abandon().await;
    }

    async fn send_heartbeats(&self) {
        let mut pause = self.ttl / 3;
        loop {
            tokio::select! {
                () = sleep(pause) => {}
                () = self.service.disconnected() => self.suspend(),
            }
            let sent = RequestTime::now();
            match timeout(self.ttl / 3, self.service.heartbeat()).await {
                Ok(Ok(())) => {
                    *self.last.lock() = sent;
                    self.tell(SessionState::Alive { valid_until: self.valid_until().into_std() });
                    pause = self.ttl / 3;
                }
                Ok(Err(error)) if error.kind == ErrorKind::SessionLost => return,
                unanswered => {
                    tracing::debug!(?unanswered, "a heartbeat without answer");
                    self.suspend();
                    pause = RETRY_DELAY;
                }
            }
        }
    }

    async fn expired(&self) {
        loop {
            let (now, valid_until) = (Instant::now(), self.valid_until());
            if valid_until <= now {
                return;
            }
            sleep_until(valid_until.min(now + EXPIRY_CHECK)).await;
        }
    }

    fn valid_until(&self) -> Instant {
        self.last.lock().valid_until(self.ttl)
    }

    fn suspend(&self) {
        self.tell(SessionState::Suspended { valid_until: self.valid_until().into_std() });
    }
}

impl<S> Heartbeats<S> {
    fn tell(&self, now: SessionState) {
        self.states.send_if_modified(|state| {
            let is_news = *state != now && !state.is_lost();
            if is_news {
                *state = now;
            }
            is_news
        });
    }
}

/// Without heartbeats there is no session, whatever has ended them: the thread's end too (S8).
impl<S> Drop for Heartbeats<S> {
    fn drop(&mut self) {
        self.tell(SessionState::Lost);
    }
}

/// The owner's end of a session.
#[derive(derive_more::Debug)]
#[debug("Session({}, {:?})", self.id, *self.state.borrow())]
struct KeptSession<S> {
    id: SessionId,
    ttl: Duration,
    service: Arc<S>,
    state: watch::Receiver<SessionState>,
    /// Ends the heartbeats.
    over: CancellationToken,
}

impl<S> KeptSession<S> {
    fn is_lost(&self) -> bool {
        self.state.borrow().is_lost()
    }
}

#[async_trait]
impl<S: SessionService> Session for KeptSession<S> {
    fn id(&self) -> SessionId {
        self.id
    }

    fn ttl(&self) -> Duration {
        self.ttl
    }

    fn state(&self) -> watch::Receiver<SessionState> {
        self.state.clone()
    }

    async fn txn(&self, txn: Txn) -> Result<TxnOutcome> {
        if self.is_lost() {
            return Err(ErrorKind::SessionLost.into());
        }
        match self.service.txn(txn).await {
            // The owner may have been told of the loss, and must not hear of a success after it (S8).
            Ok(TxnOutcome::Committed { .. }) if self.is_lost() => {
                Err(Error::unknown(ErrorKind::SessionLost))
            }
            outcome => outcome,
        }
    }

    async fn close(&self) -> Result<()> {
        if self.is_lost() {
            return Ok(());
        }
        self.over.cancel();
        let ended = self.service.end().await;
        // An error is the end of the heartbeats' task, which means the same.
        let _ = self.state.clone().wait_for(SessionState::is_lost).await;
        ended
    }
}

impl<S> Drop for KeptSession<S> {
    fn drop(&mut self) {
        self.over.cancel();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering};

    /// A service that answers so many heartbeats and falls silent then.
    #[derive(Default)]
    struct Scripted {
        answers: AtomicUsize,
        abandoned: CancellationToken,
        is_ended: bool,
    }

    #[async_trait]
    impl SessionService for Arc<Scripted> {
        async fn heartbeat(&self) -> Result<()> {
            let left = |answers: usize| answers.checked_sub(1);
            match self.answers.try_update(Ordering::SeqCst, Ordering::SeqCst, left) {
                Ok(_) => Ok(()),
                Err(_) if self.is_ended => Err(ErrorKind::SessionLost.into()),
                Err(_) => std::future::pending().await,
            }
        }

        async fn disconnected(&self) {
            std::future::pending().await
        }

        async fn txn(&self, _: Txn) -> Result<TxnOutcome> {
            Ok(TxnOutcome::Committed { revision: crate::Revision(1), versions: vec![] })
        }

        async fn end(&self) -> Result<()> {
            Ok(())
        }

        async fn abandon(&self) {
            self.abandoned.cancel();
        }
    }

    /// A busy machine must not hold a heartbeat up for two thirds of it.
    const TTL: Duration = Duration::from_secs(4);

    /// How long it lives, from its last answered heartbeat at the latest.
    async fn life(answers: usize, is_ended: bool) -> Duration {
        let service =
            Arc::new(Scripted { answers: answers.into(), is_ended, ..Scripted::default() });
        let thread = SessionThread::start("test-session").unwrap();
        let (begun, opened) = (Instant::now(), RequestTime::now());
        let session = thread.keep_alive(service.clone(), SessionId(1), TTL, opened);
        assert!(session.txn(Txn::new()).await.is_ok());
        session.state().wait_for(SessionState::is_lost).await.unwrap();
        let life = begun.elapsed();
        let late = session.txn(Txn::new()).await.unwrap_err();
        assert_eq!(late, Error::none(ErrorKind::SessionLost));
        service.abandoned.cancelled().await;
        thread.stop(TTL).await;
        life
    }

    #[tokio::test]
    async fn a_session_outlives_its_last_answer_by_its_ttl_and_no_more() {
        assert!(life(0, false).await >= TTL * 98 / 100);
        assert!(life(4, false).await >= TTL * 2);
    }

    #[tokio::test]
    async fn the_servers_word_ends_it_at_once() {
        assert!(life(0, true).await < TTL);
    }

    #[tokio::test]
    async fn closing_and_stopping_end_a_session() {
        let thread = SessionThread::start("test-session").unwrap();
        let service = || Arc::new(Scripted { answers: 1000.into(), ..Scripted::default() });
        let keep = || thread.keep_alive(service(), SessionId(1), TTL, RequestTime::now());
        let (one, two) = (keep(), keep());
        one.close().await.unwrap();
        assert!(one.state().borrow().is_lost() && !two.state().borrow().is_lost());
        thread.stop(TTL).await;
        assert!(two.state().borrow().is_lost());
    }
}
