//! Mounts that get their volfiles through a proxy on a machine which has a mount of its own.
//!
//! The daemons see one machine and the bricks several, as if the others were cut off. So the connections are counted.

use crate::health::MountsByBrick;
use crate::model::{NodeId, Volume};
use crate::ops::{CountMounts, MountConnections, PlanContext};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// The numbers have to agree for so long: `heal info` and a mount that is just being made have a volfile too.
const AGREEMENT_TIME: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub struct RelayedMounts {
    agree_since: Option<Instant>,
}

impl RelayedMounts {
    /// Whether the daemons have had a connection for each mount in all looks of the last five seconds. Never so for a volume that
    /// restricts its clients, where anybody could make up the number. `mounts`: the bricks that have to answer.
    pub async fn look(
        &mut self,
        cx: &PlanContext<'_>,
        volume: &Volume,
        mounts: &BTreeMap<NodeId, MountsByBrick>,
    ) -> bool {
        if volume.restricts_clients() {
            return false;
        }
        let counts = cx.ask_all(cx.alive(), CountMounts { volume: volume.name.to_string() }).await;
        let counts = counts.into_iter().filter_map(|(node, it)| Some((node, it.ok()?))).collect();
        let since = self.agree_since.unwrap_or_else(Instant::now);
        self.agree_since = serve_each_mount(&counts, mounts).then_some(since);
        self.agree_since.is_some() && since.elapsed() >= AGREEMENT_TIME
    }
}

fn serve_each_mount(
    counts: &BTreeMap<NodeId, MountConnections>,
    mounts: &BTreeMap<NodeId, MountsByBrick>,
) -> bool {
    let at_daemons = counts.values().map(|it| it.at_daemon).fold(0, usize::saturating_add);
    mounts.iter().all(|(node, bricks)| {
        let count = |path| counts.get(node)?.at_bricks.get(path);
        bricks.keys().all(|path| count(path).is_some_and(|count| *count <= at_daemons))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample::{ME, OTHER};

    /// For each of two nodes the connections to its daemon, and to its brick if that answers.
    fn check(nodes: [(usize, Option<usize>); 2], want: bool) {
        let count = |(at_daemon, at_brick): (usize, Option<usize>)| MountConnections {
            at_daemon,
            at_bricks: at_brick.map(|count| ("/b".to_owned(), count)).into_iter().collect(),
        };
        let counts = [ME, OTHER].into_iter().zip(nodes.map(count)).collect();
        let mounts = [ME, OTHER].map(|node| (node, [("/b".to_owned(), [].into())].into())).into();
        assert_eq!(serve_each_mount(&counts, &mounts), want, "{nodes:?}");
    }

    #[test]
    fn no_brick_has_more_mounts_than_all_daemons_serve() {
        check([(2, Some(3)), (1, Some(3))], true);
        check([(2, Some(3)), (1, Some(4))], false);
        check([(2, Some(3)), (1, None)], false);
    }
}
