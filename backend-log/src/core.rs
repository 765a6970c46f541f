//! What the tasks of a handle share.

use crate::driver::{Creation, LogDriver};
use crate::items::ItemNames;
use crate::queue::LogQueue;
use bytes::Bytes;
use coord_api::{ClusterId, Error, ErrorKind, Health, Result};
use parking_lot::Mutex;
use replicated_state::applied::{AppliedChanges, AppliedState};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// A creation may take so many times as long as a service may be silent, if the service answers others meanwhile.
const SLOW_CREATION: u32 = 10;

#[derive(Debug)]
pub struct LogCore {
    pub driver: Arc<dyn LogDriver>,
    pub names: ItemNames,
    pub cluster: ClusterId,
    /// The name of the item that exists for as long as the cluster does.
    pub cluster_mark: String,
    /// Tells the records of this handle from those of others.
    pub writer: u64,
    pub applied: Arc<AppliedState>,
    pub queue: LogQueue,
    pub connection: watch::Sender<LogConnection>,
    pub health: watch::Sender<Health>,
    pub closed: CancellationToken,
    /// A service that does not answer for so long counts as lost.
    pub detect: Duration,
    /// The beats of this handle's sessions.
    pub beats: Mutex<HashMap<u64, BeatCount>>,
}

/// Whether the log can be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogConnection {
    Up,
    Down {
        since: Instant,
    },
    /// For good.
    Ended(Error),
}

/// How far a session's beats have come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BeatCount {
    pub epoch: u64,
    /// The next beat of that epoch.
    pub next: u64,
}

impl LogCore {
    /// As [`LogDriver::read`], with an end, for items that have a content. A service that is healing may show one without.
    pub async fn read(&self, name: &str) -> Result<Option<Bytes>> {
        match self.in_time(self.driver.read(name)).await? {
            Some(content) if content.is_empty() => {
                Err(Error::none(ErrorKind::Unavailable).because(format_args!("{name} is empty")))
            }
            content => Ok(content),
        }
    }

    /// As [`LogDriver::exists`], with an end.
    pub async fn exists(&self, name: &str) -> Result<bool> {
        self.in_time(self.driver.exists(name)).await
    }

    async fn in_time<T>(&self, reading: impl Future<Output = Result<T>>) -> Result<T> {
        match tokio::time::timeout(self.detect, reading).await {
            Ok(read) => read,
            Err(_) => Err(Error::none(ErrorKind::Timeout).because("the service is silent")),
        }
    }

    /// As [`LogDriver::create`], with an end. A slow disk is no silent service.
    pub async fn create(&self, name: &str, content: Bytes) -> Result<Creation> {
        let mut creating = self.driver.create(name, content);
        for _ in 0..SLOW_CREATION {
            if let Ok(created) = tokio::time::timeout(self.detect, &mut creating).await {
                return created;
            }
            if let Err(error) = self.exists(&self.cluster_mark).await {
                return Err(Error::unknown(error.kind).because("the service is silent"));
            }
        }
        Err(Error::unknown(ErrorKind::Timeout))
    }

    pub fn connected(&self) {
        if *self.connection.borrow() != LogConnection::Up {
            self.change(LogConnection::Up);
        }
        Health::Ok.show(&self.health, self.driver.describe().backend);
    }

    pub fn disconnected(&self, error: &Error) {
        let since = match &*self.connection.borrow() {
            LogConnection::Up => Instant::now(),
            LogConnection::Down { since } => *since,
            LogConnection::Ended(_) => return,
        };
        if *self.connection.borrow() == LogConnection::Up {
            self.change(LogConnection::Down { since });
        }
        Health::after(error, since).show(&self.health, self.driver.describe().backend);
    }

    /// Nothing of the handle works any more.
    pub fn end(&self, error: Error) {
        tracing::error!(%error, "the log cannot be used any more");
        Health::after(&error, Instant::now()).show(&self.health, self.driver.describe().backend);
        self.queue.end(error.clone());
        self.change(LogConnection::Ended(error));
    }

    fn change(&self, now: LogConnection) {
        self.connection.send_replace(now);
        // Sessions look whether they can be renewed.
        self.applied.notify(&AppliedChanges { sessions: true, ..AppliedChanges::default() });
    }
}
