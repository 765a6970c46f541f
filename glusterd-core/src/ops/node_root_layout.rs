//! A node's part in keeping owner and mode of a volume's root; `cli/root_layout.rs` says why.

use super::node::LocalNode;
use crate::host::{Command, reason};
use crate::model::Refusal;
use std::time::Duration;

const LAYOUT: &str = "trusted.glusterfs.dht";
/// Four big-endian numbers: no commit hash, the usual kind of hash, and the first and the last hash of names.
const ALL_NAMES: [u8; 16] = [0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff];
const STAT_BOUND: Duration = Duration::from_secs(10);
const STAT_BYTES_MAX: u64 = 256;

impl LocalNode {
    /// A text that is the same for folders with the same owner, group and mode.
    pub(super) async fn owner_and_mode(&self, path: &str) -> Result<String, Refusal> {
        let stat = Command::new("/usr/bin/stat").args(["--dereference", "--format=%u:%g %a", path]);
        match self.host.output(&stat, STAT_BOUND, STAT_BYTES_MAX).await {
            Ok((exit, text)) if exit.is_success() => {
                Ok(String::from_utf8_lossy(&text).into_owned())
            }
            _ => Err(Refusal::staged(format!("{path} cannot be examined"))),
        }
    }

    pub(super) async fn set_full_layout(&self, path: &str) -> Result<(), Refusal> {
        let set = self.host.set_xattr(path, LAYOUT, &ALL_NAMES).await;
        set.map_err(|error| Refusal::staged(format!("{path}: {}", reason(&error))))
    }
}
