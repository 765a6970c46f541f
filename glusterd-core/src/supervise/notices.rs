//! Events for operators about this node's processes.

use super::record::BrickKey;
use super::service::ServiceKey;
use super::supervisor::Supervisor;
use crate::host::{OperatorEvent, ServiceName};
use crate::model::{BrickSpec, VolumeName};
use crate::volgen::ServiceVolfile;
use std::path::Path;

/// The self-heal daemon, which serves all volumes.
pub const HEALER: ServiceName = ServiceName { name: "glustershd", volume: None };

impl Supervisor {
    /// Tells of a file that could not be written, if it is the volfile of a service.
    pub fn notify_of_unwritten(&self, path: &Path) {
        let name = match ServiceVolfile::ALL.into_iter().find(|one| path.ends_with(one.path())) {
            // Stock has this name for it in this event alone.
            Some(ServiceVolfile::Scrub) => "scrubber",
            Some(service) => service.name(),
            None => return,
        };
        let service = ServiceName { name, volume: None };
        self.host.tell_operators(&OperatorEvent::ServiceNotReconfigured(service));
    }

    /// `host`: the brick's, as volumes show it.
    pub(super) fn notify_of_brick(
        &self,
        event: fn(VolumeName, BrickSpec) -> OperatorEvent,
        key: &BrickKey,
        host: &str,
    ) {
        let brick = BrickSpec { host: host.to_owned(), path: key.path.clone() };
        self.host.tell_operators(&event(key.volume.clone(), brick));
    }

    pub(super) fn notify_of_service(
        &self,
        event: fn(ServiceName) -> OperatorEvent,
        (name, volume): &ServiceKey,
    ) {
        let volume = (!volume.is_empty()).then(|| volume.clone());
        self.host.tell_operators(&event(ServiceName { name, volume }));
    }
}
