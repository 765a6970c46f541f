//! Turns for answers that ask other nodes or read much of the coordination service.
//!
//! Everybody on the machine may ask for them. Of one caller's looks one is made at a time, and the next one waits for as
//! long again as it took, as with commands from the network (`serve/connection.rs`): so nobody keeps others waiting.
//!
//! Questions to other nodes are messages in the coordination service, which keeps their former revisions. So those who may only read get
//! few of them, and further questions go from daemon to daemon, as those of strangers do (`ops/direct.rs`).

use super::access::Caller;
use super::tokens::Right;
use crate::model::Pace;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// After [`LookGate::BY_SERVICE_MAX`] looks, one in this time goes by the coordination service.
const BY_SERVICE_PAUSE: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub struct LookGate {
    all: Arc<Semaphore>,
    /// Of callers that look, wait or rest.
    callers: Mutex<HashMap<Caller, Weak<Semaphore>>>,
    /// For all callers without a token together, since a user can have many ids; and for all with one.
    by_service: Mutex<[Pace; 2]>,
}

/// Lets one look be made until it is dropped.
#[derive(Debug)]
pub struct LookTurn {
    /// Other nodes are to be asked without the coordination service.
    pub is_direct: bool,
    begun: Instant,
    own: Option<OwnedSemaphorePermit>,
    _of_all: OwnedSemaphorePermit,
}

impl LookGate {
    /// How many looks are made at a time.
    pub const TURNS: usize = 2;
    /// How many looks in a row go by the coordination service, which also works where nodes do not reach each other.
    pub const BY_SERVICE_MAX: u32 = 100;

    pub fn new(turns: usize) -> Arc<LookGate> {
        let by_service =
            [(); 2].map(|()| Pace::new(LookGate::BY_SERVICE_MAX, BY_SERVICE_PAUSE, Instant::now()));
        Arc::new(LookGate {
            all: Arc::new(Semaphore::new(turns)),
            callers: Mutex::default(),
            by_service: by_service.into(),
        })
    }

    pub async fn turn(&self, caller: &Caller) -> LookTurn {
        // The caller's own first: meanwhile others have the rest.
        let own = self.of(caller).acquire_owned().await.expect("turns are never closed");
        let of_all = self.all.clone().acquire_owned().await.expect("turns are never closed");
        let begun = Instant::now();
        let kind = usize::from(caller.name.is_some());
        let is_direct = caller.right < Right::Change && !self.by_service.lock()[kind].admits(begun);
        LookTurn { is_direct, begun, own: Some(own), _of_all: of_all }
    }

    fn of(&self, caller: &Caller) -> Arc<Semaphore> {
        let mut callers = self.callers.lock();
        if let Some(known) = callers.get(caller).and_then(Weak::upgrade) {
            return known;
        }
        callers.retain(|_, known| known.strong_count() > 0);
        let own = Arc::new(Semaphore::new(1));
        callers.insert(caller.clone(), Arc::downgrade(&own));
        own
    }
}

impl Drop for LookTurn {
    /// Also when the caller has hung up before the answer.
    fn drop(&mut self) {
        let (own, took) = (self.own.take(), self.begun.elapsed());
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn(async move {
                tokio::time::sleep(took).await;
                drop(own);
            });
        }
    }
}
