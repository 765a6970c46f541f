//! This machine with the folders that the settings name.

use crate::boot::Settings;
use crate::host::{Dirs, Host, RealHost, installed_filters, installed_release};
use crate::mirror::Mirror;
use crate::serve::listener::Family;

pub fn machine(settings: &Settings) -> RealHost {
    let mut machine = RealHost::new(Dirs {
        work: settings.workdir.display().to_string(),
        run: settings.rundir.display().to_string(),
        log: settings.logdir.display().to_string(),
    });
    machine.has_inet6 = settings.family() == Family::Inet6;
    machine
}

/// Its files, as the installed release of GlusterFS has them.
pub async fn installed_mirror(settings: &Settings, host: &dyn Host) -> Mirror {
    let mirror = Mirror::new(settings.workdir.clone(), settings.bind_address.clone());
    mirror.of_release(installed_release(host).await).with_filters(installed_filters(host).await)
}
