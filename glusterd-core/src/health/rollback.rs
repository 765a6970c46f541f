//! Bricks that were set back to an earlier state, as with the snapshot of a virtual machine or a backup of their disk.
//!
//! GlusterFS does not notice that: no copy blames such a brick, and clients read old contents from it. So a node raises a
//! counter on each brick that has copies, and then notes it in the coordination service. A brick whose counter is lower
//! than the noted one was set back. See docs/decisions/0132.

use crate::host::{Command, Host};
use crate::model::{Brick, Kind, Volume};
use crate::store::keys::{HEALTH, rollback_counters};
use crate::store::{Freshness, Store, View};
use crate::supervise::{BrickKey, Supervisor};
use coord_api::{CoordinatorExt, ReadOpts, Session, SpaceKind, Txn};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use xxhash_rust::xxh64::xxh64;

/// Below a brick's root, where clients do not see it and no healing copies it.
pub const COUNTER_FILE: &str = ".glusterfs/rollback_counter";
const COUNTER_BYTES_MAX: u64 = 32;
/// Between two raises: a brick that was set back by less may not be found.
const RAISE_INTERVAL: Duration = Duration::from_secs(300);
/// Between two comparisons, since a disk may be mounted later than the daemon starts.
const COMPARE_INTERVAL: Duration = Duration::from_secs(15);
/// A daemon that has just got a session may not have started its bricks yet.
const SESSION_DELAY: Duration = Duration::from_secs(2);
/// A record of the coordination service has room for so many counters.
const BRICKS_MAX: usize = 5000;
/// A disk that takes longer is left out until it has answered.
const DISK_TIMEOUT: Duration = Duration::from_secs(10);
/// Writes `$1` over the start of the file `$0`, and flushes it. A counter never gets shorter, and one sector is written as a whole.
const WRITE_COUNTER: &str =
    "exec dd of=\"$0\" conv=notrunc,fsync oflag=nofollow status=none <<END\n$1\nEND";

/// By [`CountedBrick::id`].
type Counters = BTreeMap<u64, u64>;

/// A brick of this node that has copies.
struct CountedBrick {
    key: BrickKey,
    /// It changes when the brick gets another disk.
    id: u64,
    /// `None`: the brick has no counter yet, or its disk is not there.
    counter: Option<u64>,
    /// The file is there and cannot be read just now. It may hold the only sign that the brick was set back.
    is_unreadable: bool,
}

impl CountedBrick {
    fn new(key: BrickKey, id: u64, read: io::Result<Vec<u8>>) -> CountedBrick {
        let is_unreadable =
            read.as_ref().is_err_and(|error| error.kind() != io::ErrorKind::NotFound);
        let number = |text: Vec<u8>| String::from_utf8_lossy(&text).lines().next()?.parse().ok();
        let counter = read.ok().and_then(number);
        CountedBrick { key, id, counter, is_unreadable }
    }

    fn is_set_back(&self, noted: &Counters) -> bool {
        self.counter.zip(noted.get(&self.id)).is_some_and(|(counter, noted)| counter < *noted)
    }

    /// `None`: it stays, so that the brick is found again after a restart.
    fn next_counter(&self, noted: &Counters) -> Option<u64> {
        let highest = self.counter.max(noted.get(&self.id).copied()).unwrap_or(0);
        (!self.is_set_back(noted) && !self.is_unreadable).then(|| highest.saturating_add(1))
    }
}

/// Reads and writes that a disk has not answered, by [`CountedBrick::id`]: one at most for each brick.
#[derive(Default)]
struct PendingIo(BTreeMap<u64, JoinHandle<io::Result<Vec<u8>>>>);

impl PendingIo {
    /// # Errors
    /// `TimedOut` if the brick's disk has yet to answer this call or an earlier one; otherwise those of `call`.
    async fn run(
        &mut self,
        brick: u64,
        call: impl Future<Output = io::Result<Vec<u8>>> + Send + 'static,
    ) -> io::Result<Vec<u8>> {
        self.0.retain(|_, earlier| !earlier.is_finished());
        if let Entry::Vacant(free) = self.0.entry(brick) {
            let mut call = tokio::spawn(call);
            if let Ok(ended) = timeout(DISK_TIMEOUT, &mut call).await {
                return ended?;
            }
            free.insert(call);
        }
        Err(io::ErrorKind::TimedOut.into())
    }
}

/// Finds the bricks of this node that were set back.
#[derive(Debug)]
pub struct RollbackWatch {
    store: Arc<Store>,
    host: Arc<dyn Host>,
    supervisor: Arc<Supervisor>,
    found: watch::Sender<BTreeSet<BrickKey>>,
}

impl RollbackWatch {
    pub fn new(
        store: Arc<Store>,
        host: Arc<dyn Host>,
        supervisor: Arc<Supervisor>,
    ) -> Arc<RollbackWatch> {
        Arc::new(RollbackWatch { store, host, supervisor, found: watch::Sender::default() })
    }

    pub fn subscribe(&self) -> watch::Receiver<BTreeSet<BrickKey>> {
        self.found.subscribe()
    }

    /// Runs until the daemon ends. `announced`: the session under which this node is announced. A machine that was set back
    /// gets a new one, also if it was resumed with its memory.
    pub async fn run(
        self: Arc<RollbackWatch>,
        mut announced: watch::Receiver<Option<Arc<dyn Session>>>,
    ) {
        let (mut noted, mut due) = (Counters::new(), Instant::now());
        let mut pending = PendingIo::default();
        loop {
            match timeout(COMPARE_INTERVAL, announced.changed()).await {
                Ok(Err(_)) => return,
                Ok(Ok(())) => {
                    sleep(SESSION_DELAY).await;
                    due = Instant::now();
                }
                Err(_) => {}
            }
            let view = self.store.view();
            let bricks = self.bricks(&view, &mut pending).await;
            // A copy of a member has no session, and must not raise the member's counters.
            let is_member = announced.borrow().is_some() && view.freshness == Freshness::Current;
            if is_member && !bricks.is_empty() && Instant::now() >= due {
                match self.raise(&view, &bricks, &mut noted, &mut pending).await {
                    Ok(()) => due = Instant::now() + RAISE_INTERVAL,
                    Err(error) => tracing::debug!(%error, "the bricks' counters are not noted yet"),
                }
            } else {
                self.tell(&bricks, &noted);
            }
        }
    }

    async fn bricks(&self, view: &View, pending: &mut PendingIo) -> Vec<CountedBrick> {
        let mut bricks = Vec::new();
        for volume in view.volumes.values().filter(|it| it.layout.kind != Kind::Distribute) {
            for (_, brick) in volume.local_bricks(view.me) {
                let key = BrickKey::new(&volume.name, &brick.path);
                let (id, host, file) =
                    (counter_id(volume, brick), self.host.clone(), counter_file(&key));
                let read = async move { host.read(&file, COUNTER_BYTES_MAX).await };
                bricks.push(CountedBrick::new(key, id, pending.run(id, read).await));
            }
        }
        bricks.truncate(BRICKS_MAX);
        bricks
    }

    fn tell(&self, bricks: &[CountedBrick], noted: &Counters) {
        let set_back = bricks.iter().filter(|brick| brick.is_set_back(noted));
        let now: BTreeSet<BrickKey> = set_back.map(|brick| brick.key.clone()).collect();
        self.found.send_if_modified(|known| {
            for BrickKey { path, .. } in now.difference(known) {
                tracing::error!(
                    "the brick {path} was set back to an earlier state: 'glusterd health' says what to do"
                );
            }
            std::mem::replace(known, now) != *known
        });
    }

    /// A counter is on its disk before it is noted, so that no power cut looks like a brick that was set back.
    async fn raise(
        &self,
        view: &View,
        bricks: &[CountedBrick],
        noted: &mut Counters,
        pending: &mut PendingIo,
    ) -> coord_api::Result<()> {
        let (coordinator, key) = (self.store.coordinator(), rollback_counters(view.me));
        coordinator.ensure_space(&HEALTH, SpaceKind::Persistent).await?;
        *noted = noted_counters(&self.store).await?;
        self.tell(bricks, noted);
        let mut next = Counters::new();
        for brick in bricks {
            let counter =
                self.raise_one(brick, noted, pending).await.or(noted.get(&brick.id).copied());
            next.extend(counter.map(|counter| (brick.id, counter)));
        }
        if next != *noted {
            let value = serde_json::to_vec(&next).expect("numbers");
            coordinator.txn(Txn::new().put(&key, value)).await?;
            *noted = next;
        }
        Ok(())
    }

    /// Only a brick that runs is known to lie on its disk. The other copies blame one that does not for what it misses.
    async fn raise_one(
        &self,
        brick: &CountedBrick,
        noted: &Counters,
        pending: &mut PendingIo,
    ) -> Option<u64> {
        self.supervisor.brick(&brick.key.volume, &brick.key.path)?;
        let (next, file) = (brick.next_counter(noted)?, counter_file(&brick.key));
        let written =
            pending.run(brick.id, write_counter(self.host.clone(), file.clone(), next)).await;
        written.inspect_err(|error| tracing::debug!(%error, file, "it is not raised")).ok()?;
        Some(next)
    }
}

/// Whether the folder of this node's `brick` is in an earlier state than one in which it has run. Waits as long as the disk does.
///
/// # Errors
/// The coordination service does not say, or a counter that was noted cannot be read. The text says which.
pub async fn is_set_back(
    store: &Store,
    host: &dyn Host,
    volume: &Volume,
    brick: &Brick,
) -> Result<bool, String> {
    let key = BrickKey::new(&volume.name, &brick.path);
    let file = counter_file(&key);
    let read = host.read(&file, COUNTER_BYTES_MAX).await;
    let counted = CountedBrick::new(key, counter_id(volume, brick), read);
    if counted.counter.is_none() && !counted.is_unreadable {
        return Ok(false);
    }
    let noted = noted_counters(store).await.map_err(|error| error.to_string())?;
    if counted.is_unreadable && noted.contains_key(&counted.id) {
        return Err(format!(
            "{file} cannot be read. Check the disk, or take an empty folder. Only if the brick was not set back: remove that file"
        ));
    }
    Ok(counted.is_set_back(&noted))
}

fn counter_id(volume: &Volume, brick: &Brick) -> u64 {
    xxh64(format!("{} {} {}", volume.id.0, brick.resets, brick.path).as_bytes(), 0)
}

async fn noted_counters(store: &Store) -> coord_api::Result<Counters> {
    let key = rollback_counters(store.view().me);
    let (entry, _) = store.coordinator().get(&key, ReadOpts::default()).await?;
    Ok(entry.and_then(|it| serde_json::from_slice(&it.value).ok()).unwrap_or_default())
}

/// Another process writes it: a thread that waits for a frozen file system would keep the daemon from ending.
async fn write_counter(host: Arc<dyn Host>, file: String, counter: u64) -> io::Result<Vec<u8>> {
    let write = Command::new("/bin/sh").args(["-c", WRITE_COUNTER, &file, &counter.to_string()]);
    match host.run(&write, RAISE_INTERVAL).await? {
        exit if exit.is_success() => Ok(Vec::new()),
        exit => Err(io::Error::other(format!("dd has ended with {exit:?}"))),
    }
}

fn counter_file(brick: &BrickKey) -> String {
    format!("{}/{COUNTER_FILE}", brick.path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample::name;

    fn brick(read: io::Result<Vec<u8>>) -> CountedBrick {
        CountedBrick::new(BrickKey::new(&name("v"), "/b"), 1, read)
    }

    #[test]
    fn a_counter_that_cannot_be_read_is_not_overwritten() {
        let unreadable = brick(Err(io::Error::other("the disk fails")));
        assert_eq!(unreadable.next_counter(&[(1, 5)].into()), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_disk_that_hangs_holds_up_no_other_and_is_asked_once() {
        let (mut pending, begun) = (PendingIo::default(), Instant::now());
        assert!(pending.run(1, std::future::pending()).await.is_err());
        assert!(pending.run(1, async { Ok(vec![]) }).await.is_err());
        assert_eq!(pending.run(2, async { Ok(vec![7]) }).await.unwrap(), [7]);
        assert_eq!(begun.elapsed(), DISK_TIMEOUT);
    }

    fn check(counter: Option<u64>, noted: Option<u64>, next: Option<u64>) {
        let text = counter.map(|counter| format!("{counter}\n").into_bytes());
        let brick = brick(text.ok_or(io::ErrorKind::NotFound.into()));
        let noted: Counters = noted.map(|noted| (1, noted)).into_iter().collect();
        assert_eq!((brick.next_counter(&noted), brick.is_set_back(&noted)), (next, next.is_none()));
    }

    #[test]
    fn only_a_counter_below_the_noted_one_tells_of_a_brick_that_was_set_back() {
        check(Some(4), Some(5), None);
        check(Some(5), Some(5), Some(6));
        // The power was cut before it was noted, or the service was set back.
        check(Some(6), Some(5), Some(7));
        // The pool has moved to another service.
        check(Some(6), None, Some(7));
        // The brick was emptied, or an administrator has deleted the file.
        check(None, Some(5), Some(6));
        check(None, None, Some(1));
    }
}
