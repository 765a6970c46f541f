//! What this node tells another member, for an administrator's command or the pool's upkeep: its clock, its disk, how far it has read.

use super::machine::MachineFacts;
use super::node::LocalNode;
use super::request::NodeRequest;
use crate::host::Contact;
use crate::model::{NodeId, daemon_port};
use crate::store::Readiness;
use std::time::Duration;
use tokio::time::Instant;

/// Longest wait for the disk under the working directory.
const DISK_TIMEOUT: Duration = Duration::from_secs(1);

impl LocalNode {
    /// Asks another member's daemon for its [`MachineFacts`], without the coordination service. `None`: it does not answer.
    pub(super) async fn facts_of(&self, node: NodeId, until: Instant) -> Option<MachineFacts> {
        self.ask_directly(node, &NodeRequest::GetMachine, until).await.read().ok()
    }

    /// The name, if the machine accepts or refuses a connection to the daemons' port.
    pub(super) async fn if_up(&self, name: &str) -> Option<String> {
        // The last address of a name that was given up may be another machine's by now.
        self.host.addresses(name).await.ok()?;
        (self.host.contact(name, daemon_port()).await >= Contact::Refused).then(|| name.to_owned())
    }

    /// The address at which the connection was accepted.
    pub(super) async fn if_accepted(&self, name: &str, port: u16) -> Option<String> {
        self.host.contact(name, port).await.address().map(|address| address.to_string())
    }

    pub(super) async fn machine_facts(&self) -> MachineFacts {
        let usage = self.disk_reads.usage(&self.host, &self.host.dirs().work, DISK_TIMEOUT);
        let (usage, pool_with_session) = tokio::join!(usage, self.pool_with_session());
        let is_comparing = *self.store.readiness().borrow() == Readiness::Comparing
            || self.converger.mirror().write_clock.is_late();
        MachineFacts {
            is_comparing,
            free_bytes: usage.and_then(Result::ok).map(|usage| usage.free_bytes),
            time_s: self.host.unix_time_s(),
            revision: self.store.view().revision,
            store: self.working_store(),
            pool_with_session,
            cluster: Some(self.cluster()),
            is_held: self.is_held() || !self.converger.kept().is_empty(),
        }
    }
}
