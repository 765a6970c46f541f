//! Another name for a node, and what it changes in volumes.

use super::volume::Volume;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Whatever names the node by the one name names it by the other. Bricks that are at a further name of it stay there:
/// that may be its address on another network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostRename {
    pub node: Uuid,
    pub from: String,
    pub to: String,
}

impl HostRename {
    /// Host names are the same in any case, and a brick's is kept as it was typed.
    fn is_former(&self, host: &str) -> bool {
        host.eq_ignore_ascii_case(&self.from) && host != self.to
    }

    /// Whether the volume has the former name in it, and has the new one now.
    pub fn apply(&self, volume: &mut Volume) -> bool {
        let Volume { bricks, task, thin_arbiter, .. } = volume;
        let mut is_changed = false;
        let is_meant = |host: &str, node: Uuid| node == self.node && self.is_former(host);
        for brick in bricks.iter_mut().filter(|brick| is_meant(&brick.host, brick.node.0)) {
            let former = brick.spec().to_string();
            brick.host.clone_from(&self.to);
            // A removal names the bricks that it is about.
            let named = task.iter_mut().flat_map(|task| &mut task.bricks);
            named
                .filter(|named| **named == former)
                .for_each(|named| *named = brick.spec().to_string());
            is_changed = true;
        }
        // It is at no node of the pool by its record, and may be at one by its name.
        for arbiter in thin_arbiter.iter_mut().filter(|arbiter| self.is_former(&arbiter.host)) {
            arbiter.host.clone_from(&self.to);
            is_changed = true;
        }
        is_changed
    }

    /// The names of the node, each once.
    pub fn names(&self, names: &[String]) -> Vec<String> {
        let mut after: Vec<String> = Vec::with_capacity(names.len());
        for name in names {
            let name = if self.is_former(name) { &self.to } else { name };
            if !after.contains(name) {
                after.push(name.clone());
            }
        }
        after
    }
}
