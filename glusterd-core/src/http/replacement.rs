//! Since when the bricks of a node's replacement have everything.
//!
//! A brick that has just joined has nothing to heal at first, so that nothing is to be healed has to last.

use crate::health::{HEAL_WAITS, PoolHealth};
use crate::serve::replace_node::AwaitedBricks;
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// Disks are looked at every quarter of a minute, and healing begins within that.
const LASTING: Duration = Duration::from_secs(40);

/// Of the replacement that somebody asks for.
#[derive(Debug, Default)]
pub struct AwaitedSince(Mutex<Option<(AwaitedBricks, Instant)>>);

impl AwaitedSince {
    /// Bricks, `HOST:PATH`, that are not known to have everything.
    pub fn unhealed(&self, awaited: &AwaitedBricks, health: &PoolHealth) -> Vec<String> {
        let all = [&awaited.leaving[..], &awaited.joined[..]].concat();
        let is_unknown = health.may_omit_warning(HEAL_WAITS) || awaited.doubt(health).is_some();
        let is_waiting = |brick: &String| {
            is_unknown
                || health.findings.iter().any(|it| it.code == HEAL_WAITS && it.about == *brick)
        };
        let waiting: Vec<String> = all.iter().filter(|brick| is_waiting(brick)).cloned().collect();
        let mut known = self.0.lock();
        let now = Instant::now();
        let since = match &*known {
            Some((bricks, since)) if bricks == awaited && waiting.is_empty() => *since,
            _ => now,
        };
        *known = Some((awaited.clone(), since));
        match now - since < LASTING && waiting.is_empty() {
            true => all,
            false => waiting,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::{Finding, Severity};
    use tokio::time::advance;

    #[tokio::test(start_paused = true)]
    async fn a_new_brick_is_whole_when_that_lasts() {
        let since = AwaitedSince::default();
        let bricks = |names: &[&str]| -> Vec<String> {
            names.iter().map(|name| (*name).to_owned()).collect()
        };
        let sources = vec![vec![("h:/a".to_owned(), "h".to_owned())]];
        let joined = AwaitedBricks { joined: bricks(&["h:/a", "h:/b"]), sources, leaving: vec![] };
        let (code, about) = ("heal-waits".to_owned(), "h:/b".to_owned());
        let findings = vec![Finding { code, about, ..Finding::default() }];
        let (found, none) =
            (PoolHealth { findings, ..PoolHealth::default() }, PoolHealth::default());
        assert!(since.unhealed(&AwaitedBricks::default(), &found).is_empty());
        assert_eq!(since.unhealed(&joined, &none), joined.joined);
        advance(LASTING).await;
        assert_eq!(since.unhealed(&joined, &found), ["h:/b"]);
        advance(LASTING / 2).await;
        assert_eq!(since.unhealed(&joined, &none), joined.joined);
        advance(LASTING).await;
        assert!(since.unhealed(&joined, &none).is_empty());
        let (code, about) = ("disk-silent".to_owned(), "h:/a".to_owned());
        let silent = PoolHealth {
            findings: vec![Finding { code, about, ..Finding::default() }],
            ..PoolHealth::default()
        };
        assert_eq!(since.unhealed(&joined, &silent), joined.joined);
        // Otherwise the bricks would be awaited for that finding alone.
        advance(LASTING).await;
        let error = Finding { severity: Severity::Error, ..Finding::default() };
        let cut = PoolHealth { findings: vec![error], more: 1, ..none };
        assert_eq!(since.unhealed(&joined, &cut), joined.joined);
    }
}
