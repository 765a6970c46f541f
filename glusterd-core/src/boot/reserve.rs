//! `glusterd reserve-ports`, which `glusterd-ports.service` runs: systemd keeps the reservations from then on.
//!
//! Facts: sd_notify(3), `FDSTORE` and `FDPOLL`; docs/decisions/0131.

use super::settings::Settings;
use crate::host::reserve_port;
use sd_notify::{NotifyState, notify_with_fds};
use std::os::fd::AsFd;

/// Reserves the daemon's port and that of HTTP. One that cannot be had does not keep the other from being reserved, and is an
/// error only if it is the daemon's: systemd closes all that a failed unit has given it.
///
/// # Errors
/// A sentence for the journal.
pub fn reserve_ports(settings: &Settings) -> Result<(), String> {
    if std::env::var_os("NOTIFY_SOCKET").is_none() {
        return Err("systemd has to keep the ports: systemctl start glusterd-ports".to_owned());
    }
    reserve(settings.listen_port)?;
    if let Some(Err(why)) = settings.http.listen.map(|address| reserve(address.port())) {
        eprintln!("glusterd: {why}");
    }
    Ok(())
}

fn reserve(port: u16) -> Result<(), String> {
    // A socket without a connection polls as hung up, for which systemd would close it.
    let keep = [NotifyState::FdStore, NotifyState::Custom("FDPOLL=0")];
    let kept = reserve_port(port).and_then(|socket| notify_with_fds(&keep, &[socket.as_fd()]));
    kept.map_err(|error| format!("port {port} is not reserved: {error}"))
}
