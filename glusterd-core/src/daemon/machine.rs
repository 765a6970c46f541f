//! This machine with the folders that the settings name.

use crate::boot::Settings;
use crate::host::{Dirs, Host, RealHost, installed_release, volfile_filters_here};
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
    mirror.of_release(installed_release(host).await)
}

/// What a site has to know that has filters for the volfiles of stock's daemon.
pub fn filter_warning() -> Option<String> {
    let filters = volfile_filters_here();
    (!filters.is_empty()).then(|| {
        format!(
            "This daemon does not run filters of volfiles, and writes the volfiles without their changes: {}. Set what \
             they change with 'gluster volume set', and remove them",
            filters.join(", ")
        )
    })
}
