//! The findings of the pool as this node has heard of them last.

use super::finding::{Finding, PoolHealth, Severity, finding};
use crate::host::Host;
use crate::store::Store;
use crate::store::keys::HEALTH;
use coord_api::{BoxStream, Change, Entry, Health, Prefix, WatchEvent, WatchOpts};
use futures_util::StreamExt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// Before a watch that has ended is begun again.
const REOPEN: Duration = Duration::from_secs(5);
/// The elected node writes at least every other minute.
const FINDINGS_AGE_MAX: Duration = Duration::from_secs(150);

/// Follows the record that the elected node writes.
#[derive(Debug)]
pub struct HealthView {
    store: Arc<Store>,
    host: Arc<dyn Host>,
    latest: watch::Sender<Arc<PoolHealth>>,
    clock: parking_lot::Mutex<ClockDifference>,
    /// When findings have come last, or the watch on them has begun.
    heard: parking_lot::Mutex<Instant>,
}

impl HealthView {
    pub fn new(store: Arc<Store>, host: Arc<dyn Host>) -> Arc<HealthView> {
        let (latest, clock) = (watch::Sender::default(), Default::default());
        Arc::new(HealthView { store, host, latest, clock, heard: Instant::now().into() })
    }

    /// With what this node alone can know: that it does not hear of the others. `trouble`: why not.
    pub fn now(&self, trouble: Option<String>) -> PoolHealth {
        let judged = self.latest.borrow().clone();
        match (self.store.away_for(), trouble) {
            (Some(away), trouble) => {
                let since = self.host.unix_time_s().saturating_sub(away.as_secs());
                without_service(&judged, trouble.unwrap_or_default(), since)
            }
            (None, Some(why)) => without_service(&judged, why, self.host.unix_time_s()),
            (None, None) => with_first(self.own_finding(), &judged),
        }
    }

    /// What is wrong though the service answers.
    fn own_finding(&self) -> Option<Finding> {
        let now = self.host.unix_time_s();
        if let Some(why) = self.store.readiness().borrow().why_held() {
            let reason = "The configuration cannot be changed on this node".to_owned();
            let remedy = why.trim_end_matches('.').to_owned();
            let held = finding("changes-held", Severity::Error, "", reason, remedy);
            return Some(Finding { since: now, ..held });
        }
        let age = self.heard.lock().elapsed();
        (age > FINDINGS_AGE_MAX).then(|| {
            let reason = format!("For {} s nobody has written how the pool is: other findings may be missing or over", age.as_secs());
            let remedy = "'glusterd coordinator status' says whether the coordination service takes changes".to_owned();
            let outdated = finding("findings-outdated", Severity::Error, "", reason, remedy);
            Finding { since: now.saturating_sub(age.as_secs()), ..outdated }
        })
    }

    pub fn subscribe(&self) -> watch::Receiver<Arc<PoolHealth>> {
        self.latest.subscribe()
    }

    /// Of this node, against the clock of the one that judges.
    pub fn clock_ahead_s(&self) -> i64 {
        self.clock.lock().stated
    }

    /// Of this node, against the clock that most nodes agree with: that of the node that judges may be the wrong one.
    pub fn clock_ahead_of_pool_s(&self) -> i64 {
        self.clock_ahead_s().saturating_sub(self.latest.borrow().pool_clock_ahead_s)
    }

    /// Until the coordinator is closed.
    pub async fn follow(self: Arc<HealthView>) {
        let mut places = self.store.membership();
        loop {
            let pool = places.borrow_and_update().pool;
            let prefix = Prefix::new(&HEALTH, &pool.0.to_string()).expect("a uuid");
            let events = self.store.coordinator().watch(prefix, WatchOpts::default());
            // A space that nobody has declared yet ends the watch.
            tokio::select! {
                () = self.take_in(events) => sleep(REOPEN).await,
                Ok(()) = places.changed() => drop(self.latest.send_replace(Arc::default())),
            }
            if *self.store.coordinator().health().borrow() == Health::Closed {
                return;
            }
        }
    }

    async fn take_in(&self, mut events: BoxStream<WatchEvent>) {
        while let Some(event) = events.next().await {
            match event {
                WatchEvent::Synced { .. } => *self.heard.lock() = Instant::now(),
                WatchEvent::Snapshot { entries, .. } => {
                    for entry in &entries {
                        self.read(entry);
                    }
                }
                WatchEvent::Changes { changes, .. } => {
                    for change in changes {
                        let Change::Put(entry) = change else { continue };
                        let Some(at) = self.read(&entry) else { continue };
                        *self.heard.lock() = Instant::now();
                        self.clock.lock().hear(at, self.host.unix_time_s());
                    }
                }
                _ => {}
            }
        }
    }

    /// When it was written.
    fn read(&self, entry: &Entry) -> Option<u64> {
        match serde_json::from_slice::<PoolHealth>(&entry.value) {
            Ok(health) => {
                let at = health.at;
                self.latest.send_replace(Arc::new(health));
                Some(at)
            }
            Err(error) => {
                tracing::warn!(%error, "the findings of the pool cannot be read");
                None
            }
        }
    }
}

fn without_service(judged: &PoolHealth, why: String, since: u64) -> PoolHealth {
    let reason = format!("The configuration cannot be changed here; volumes are served. {why}");
    let remedy = "'glusterd coordinator status' names the servers that are missing".to_owned();
    let away = Finding {
        code: "coordination-away".to_owned(),
        severity: Severity::Error,
        reason: reason.trim_end().to_owned(),
        remedy,
        since,
        ..Finding::default()
    };
    with_first(Some(away), judged)
}

fn with_first(own: Option<Finding>, judged: &PoolHealth) -> PoolHealth {
    // The node that judges tells the same of this one.
    let is_own = |other: &Finding| {
        own.as_ref()
            .is_some_and(|own| own.code == other.code && other.remedy.ends_with(&own.remedy))
    };
    let others = judged.findings.iter().filter(|other| !is_own(other));
    let findings = own.iter().chain(others).cloned().collect();
    PoolHealth { findings, ..judged.clone() }
}

/// This node's clock against another one's, from messages that take their time: one that came late says
/// nothing of the clock, so two in a row have to agree. Those that a node has missed come together and agree
/// too; the first one in time takes that back, since no message comes early.
#[derive(Debug, Default)]
struct ClockDifference {
    last: Option<i64>,
    stated: i64,
}

impl ClockDifference {
    /// A message that was written at `at` there has come at `now` here.
    fn hear(&mut self, at: u64, now: u64) {
        let ahead = now.cast_signed().saturating_sub_unsigned(at);
        let is_confirmed = self.last.is_some_and(|last| last.abs_diff(ahead) <= 1);
        // Within a second it is the same difference: a report is not written anew for it.
        if is_confirmed && self.stated.abs_diff(ahead) > 1 {
            self.stated = ahead;
        } else if self.stated > ahead.max(0) + 1 {
            self.stated = ahead.max(0);
        }
        self.last = Some(ahead);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_message_is_no_wrong_clock() {
        let mut clock = ClockDifference::default();
        let mut hear = |at, now| {
            clock.hear(at, now);
            clock.stated
        };
        assert_eq!([hear(100, 100), hear(160, 190), hear(220, 221)], [0; 3]);
        assert_eq!([hear(280, 240), hear(340, 300), hear(400, 361)], [0, -40, -40]);
        assert_eq!([hear(460, 460), hear(520, 520)], [-40, 0]);
        assert_eq!([hear(530, 548), hear(530, 548), hear(549, 549)], [0, 18, 0]);
    }

    /// As under an etcd that is full: it answers, and takes no writes.
    #[tokio::test(start_paused = true)]
    async fn findings_that_nobody_renews_are_outdated() {
        use crate::store::Pool;
        let files = crate::supervise::sample::view(vec![]);
        let store =
            Store::open(coord_api::mem::Mem::new().connect("a"), Pool(uuid::Uuid::nil()), files);
        let health = HealthView::new(store, Arc::new(crate::host::fake::FakeHost::new(1)));
        assert_eq!(health.now(None).findings, []);
        sleep(FINDINGS_AGE_MAX * 2).await;
        assert_eq!(health.now(None).findings[0].code, "findings-outdated");
    }

    #[test]
    fn an_outage_is_the_first_finding() {
        let old = Finding { code: "brick-down".into(), ..Finding::default() };
        let judged = PoolHealth { findings: vec![old], at: 5, ..PoolHealth::default() };
        let now = without_service(&judged, "h2 is down.".into(), 7);
        let codes: Vec<&str> = now.findings.iter().map(|finding| &*finding.code).collect();
        assert_eq!((codes, now.at), (vec!["coordination-away", "brick-down"], 5));
        assert!(now.findings[0].reason.ends_with("served. h2 is down."));
    }
}
