//! How this node's processes are started, as far as the settings say.

use crate::boot::{self, Settings};
use crate::host::Host;
use crate::supervise::ports::Ports;
use crate::supervise::{self, ProcessClient, Supervisor};
use std::sync::Arc;

pub fn supervisor(
    settings: &Settings,
    host: &Arc<dyn Host>,
    process_client: Arc<dyn ProcessClient>,
    ports: &Ports,
) -> Arc<Supervisor> {
    let shown = supervise::LaunchSettings {
        bind_address: settings.bind_address.clone(),
        address_family: settings.address_family.map(|family| family.name().to_owned()),
        ports: settings.base_port..=settings.max_port,
        global_threading: settings.global_threading,
        io_engine: settings.io_engine.clone(),
        syslog: settings.logger == boot::Logger::Syslog,
        valgrind: settings.valgrind,
    };
    Supervisor::new(host.clone(), process_client, ports.clone(), shown)
}
