//! A member that has just started stands for election early: after a restart of all members, nobody would serve
//! for an election timeout otherwise.
//!
//! It first waits for the others' reports (`peer_reports.rs`). The election begins with a pre-vote, which members
//! refuse while they hear from a leader, so it does not replace a leader that works.
//!
//! A follower that starts renews the lease of its former leader. Until that ends only the former leader can be elected.

use super::RaftNode;
use coord_api::Health;
use std::sync::Weak;
use std::time::{Duration, Instant};

/// Before the first attempt: if there is a leader, its heartbeat may arrive by then.
const FIRST_PAUSE: Duration = Duration::from_millis(30);
/// The longest random addition to a pause, so that members which start together do not ask together.
const JITTER_MS: u64 = 60;
/// The pause after the first attempt, doubled after each further one.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// So many attempts come at growing pauses. One more follows when the lease has ended.
const ATTEMPTS: u32 = 5;

/// `random` spreads the attempts of several members.
pub async fn run(node: Weak<RaftNode>, random: u64) {
    let Some((voting, timing)) = node.upgrade().map(|node| (node.voting.clone(), node.timing))
    else {
        return;
    };
    let lease_end = Instant::now() + Duration::from_millis(timing.election_ms.1);
    voting.wait_for_reports().await;
    for attempt in 0..=ATTEMPTS {
        let pause = match attempt {
            0 => FIRST_PAUSE,
            ATTEMPTS => lease_end.saturating_duration_since(Instant::now()) + FIRST_PAUSE,
            _ => RETRY_PAUSE * (1 << (attempt - 1)),
        };
        // Other bits of the random number each time.
        let jitter = (random >> (8 * attempt)) % JITTER_MS;
        tokio::time::sleep(pause + Duration::from_millis(jitter)).await;
        let Some(node) = node.upgrade().filter(|node| !node.is_stopping()) else { return };
        let has_leader = *node.health().borrow() == Health::Ok;
        if has_leader || node.raft.trigger().elect(true).await.is_err() {
            return;
        }
    }
}
