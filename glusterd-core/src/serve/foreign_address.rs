//! Addresses of this machine that belong to another node's brick, as after two machines have swapped theirs.
//!
//! A client asks for a brick's port by its path alone, and a brick checks only path and volume. With the same path on each node, the
//! client would take this node's brick for the other one: it would write one copy twice, or fragments to the wrong places. See decision 0164.

use super::specs::CurrentView;
use crate::host::Host;
use crate::model::{Brick, Volume};
use crate::store::View;
use futures_util::future::join_all;
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout};

/// A client waits no longer for a lookup. A name that is not resolved keeps nobody from a brick.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(750);
/// All clients of all bricks ask at once after a restart.
const LOOKUP_LIFE: Duration = Duration::from_secs(5);
/// A lookup that gets no answer holds a thread for long.
const FAILED_LOOKUP_LIFE: Duration = Duration::from_secs(60);

type Lookup = Arc<OnceCell<Vec<IpAddr>>>;

#[derive(derive_more::Debug)]
#[debug("ForeignAddresses")]
pub struct ForeignAddresses {
    host: Arc<dyn Host>,
    view: CurrentView,
    /// By name, each with the time at which it began.
    lookups: Mutex<HashMap<String, (Instant, Lookup)>>,
    /// The bricks' paths and the addresses that the log has named.
    named: Mutex<BTreeSet<(String, IpAddr)>>,
}

/// This node's brick at `path`, and those of its volume that have the same path on other nodes.
fn with_same_path<'a>(view: &'a View, path: &str) -> Option<(&'a Brick, Vec<&'a Brick>)> {
    let of_volume = |volume: &'a Arc<Volume>| {
        let (_, own) = volume.local_bricks(view.me).find(|(_, it)| it.path == path)?;
        let others = volume.bricks.iter().filter(|it| it.path == path && it.node != view.me);
        Some((own, others.collect()))
    };
    view.volumes.values().find_map(of_volume)
}

impl ForeignAddresses {
    pub fn new(host: Arc<dyn Host>, view: CurrentView) -> Self {
        ForeignAddresses { host, view, lookups: Mutex::default(), named: Mutex::default() }
    }

    /// Whether a client that has `called` this address for the brick at `path` means another node's brick. The log says so once.
    pub(super) async fn means_other_brick(&self, path: &str, called: IpAddr) -> bool {
        let (view, called) = ((self.view)(), called.to_canonical());
        let Some((own, others)) = with_same_path(&view, path) else { return false };
        let key = (path.to_owned(), called);
        let Some(other) = self.brick_at(called, own, &others).await else {
            self.named.lock().remove(&key);
            return false;
        };
        if self.named.lock().insert(key) {
            tracing::error!(
                "Clients ask at {called} for the brick {path}. The name {} leads there, and {} does not: they would take this node's brick \
                 for the other one, and are not told its port. Give each machine its own address, or put the names right, also on this node",
                other.host,
                own.host
            );
        }
        true
    }

    /// The one of `others` whose name leads to `called`, if that of `own` is known to lead elsewhere.
    async fn brick_at<'a>(
        &self,
        called: IpAddr,
        own: &Brick,
        others: &[&'a Brick],
    ) -> Option<&'a Brick> {
        if called.is_loopback() || others.is_empty() {
            return None;
        }
        let own = self.addresses(&own.host).await;
        if own.is_empty() || own.contains(&called) {
            return None;
        }
        let found = join_all(others.iter().map(|it| self.addresses(&it.host))).await;
        others.iter().zip(found).find(|(_, at)| at.contains(&called)).map(|(brick, _)| *brick)
    }

    /// None if the name is not resolved in time. What it has led to before does not count: it may have followed its machine since.
    async fn addresses(&self, name: &str) -> Vec<IpAddr> {
        let lookup = {
            let (mut lookups, now) = (self.lookups.lock(), Instant::now());
            let is_fresh = |(begun, lookup): &(Instant, Lookup)| {
                let has_failed = lookup.get().is_some_and(Vec::is_empty);
                now - *begun < if has_failed { FAILED_LOOKUP_LIFE } else { LOOKUP_LIFE }
            };
            if !lookups.get(name).is_some_and(is_fresh) {
                lookups.retain(|_, it| is_fresh(it));
            }
            lookups.entry(name.to_owned()).or_insert_with(|| (now, Lookup::default())).1.clone()
        };
        let look = async || {
            let found = timeout(LOOKUP_TIMEOUT, self.host.addresses(name)).await;
            found.into_iter().flatten().flatten().map(|it| it.to_canonical()).collect()
        };
        lookup.get_or_init(look).await.clone()
    }
}
