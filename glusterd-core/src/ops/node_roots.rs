//! What room this node has for bricks that the pool makes by itself.

use super::node::LocalNode;
use super::roots::{NodeRoots, RootSpace};
use crate::host::reason;
use std::time::Duration;

/// A disk that takes longer does not answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

impl LocalNode {
    pub(super) async fn brick_roots(&self) -> NodeRoots {
        let addresses = self.host.own_addresses().unwrap_or_default();
        let address = addresses.into_iter().find(|address| !address.is_loopback());
        let mut found = NodeRoots {
            zone: self.roots.zone.clone(),
            address: address.map(|address| address.to_string()).unwrap_or_default(),
            ..NodeRoots::default()
        };
        for path in &self.roots.folders {
            match self.disk_reads.usage(&self.host, path, ANSWER_TIMEOUT).await {
                Some(Ok(usage)) => found.roots.push(RootSpace {
                    path: path.clone(),
                    total: usage.total_bytes,
                    free: usage.free_bytes,
                }),
                Some(Err(error)) => found.unusable.push(format!("{path}: {}", reason(&error))),
                None => found.unusable.push(format!("{path}: its disk does not answer")),
            }
        }
        found
    }
}
