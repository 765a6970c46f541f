//! `glusterd reserve-ports`, which `glusterd-ports.service` runs: systemd keeps the reservations from then on.
//!
//! Facts: sd_notify(3), `FDSTORE`, `FDSTOREREMOVE` and `FDPOLL`; docs/decisions/0131.

use super::settings::Settings;
use crate::host::reserve_port;
use sd_notify::{NotifyState, notify, notify_with_fds};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

/// Between two attempts at a port of which somebody has an address.
const RETRY: Duration = Duration::from_millis(200);

/// Reserves the daemon's port and that of HTTP. Returns once it has all of the daemon's, which may be long after the unit
/// counts as started. That of HTTP is tried once, since another service may have it for good.
///
/// # Errors
/// A sentence for the journal.
pub fn reserve_ports(settings: &Settings) -> Result<(), String> {
    if std::env::var_os("NOTIFY_SOCKET").is_none() {
        return Err("systemd has to keep the ports: systemctl start glusterd-ports".to_owned());
    }
    reserve_all(settings).map_err(|error| format!("systemd does not take the ports: {error}"))
}

fn reserve_all(settings: &Settings) -> io::Result<()> {
    if let Some(port) = settings.http.listen.map(|address| address.port()) {
        let had = reserve_port(port);
        hand_over(port, &had.sockets)?;
        if let Some(error) = had.missing {
            eprintln!("glusterd: port {port} is not reserved: {error}");
        }
    }
    let (port, mut told) = (settings.listen_port, None);
    loop {
        let had = reserve_port(port);
        let status = match &had.missing {
            Some(error) => format!("port {port} is not reserved on all addresses yet: {error}"),
            None => format!("port {port} is reserved"),
        };
        let now = Some((had.sockets.len(), status.clone()));
        if told != now {
            hand_over(port, &had.sockets)?;
            eprintln!("glusterd: {status}");
            notify(&[NotifyState::Ready, NotifyState::Status(&status)])?;
            told = now;
        }
        if had.missing.is_none() {
            return Ok(());
        }
        std::thread::sleep(RETRY);
    }
}

/// They take the place of those that systemd has of this port. Other ports stay reserved: bricks that run still call them.
fn hand_over(port: u16, sockets: &[OwnedFd]) -> io::Result<()> {
    if sockets.is_empty() {
        return Ok(());
    }
    let name = format!("port-{port}");
    notify(&[NotifyState::FdStoreRemove, NotifyState::FdName(&name)])?;
    // A socket without a connection polls as hung up, for which systemd would close it.
    let keep = [NotifyState::FdStore, NotifyState::FdName(&name), NotifyState::Custom("FDPOLL=0")];
    notify_with_fds(&keep, &sockets.iter().map(AsFd::as_fd).collect::<Vec<_>>())
}
