//! `glusterd`: the program, which opens its coordination service.

use backend_local::SharedPort;
use coord_api::{Backend, Coordinator, OpenOpts};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use gluster_tls::Tls;
use glusterd_core::boot::{CoordinatorSettings, Settings};
use glusterd_core::daemon::{self, Opened};
use glusterd_core::membership::Identity;
use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

fn main() -> ExitCode {
    let words: Vec<OsString> = std::env::args_os().collect();
    match daemon::volfile(&words) {
        Some(Ok(text)) => {
            print!("{text}");
            return ExitCode::SUCCESS;
        }
        Some(Err(text)) => {
            eprintln!("{text}");
            return ExitCode::FAILURE;
        }
        None => {}
    }
    glusterd_core::boot::start(
        &words,
        |settings, lifecycle| daemon::run(settings, lifecycle, open),
        |settings, command| daemon::once(settings, command, open_url),
    )
}

/// A start does not wait longer for a service on the network: the mirror serves meanwhile.
const PATIENCE: Duration = Duration::from_secs(1);
/// Nor for the other masters of the built-in store: those that are there answer at once, and when a
/// whole pool comes up one node after the other, the first ones have nobody to wait for.
const PATIENCE_OWN: Duration = Duration::from_millis(500);

fn open(
    settings: Settings,
    identity: Identity,
    tls: Option<Tls>,
    port: SharedPort,
) -> BoxFuture<'static, coord_api::Result<Opened>> {
    async move {
        let url = daemon::address(&settings.coordinator)?;
        let connect_timeout = Duration::from_secs(settings.coordinator.connect_timeout_s.into());
        let opts = OpenOpts { connect_timeout, ..OpenOpts::default() };
        if url == "local:" {
            let place = settings.store_folder();
            let local = backend_local::LocalConfig {
                name: identity.node.to_string(),
                listen: Some(daemon::store_listens(&settings)),
                shared_port: (!daemon::has_own_port(&settings)).then_some(port),
                address: daemon::store_address(&settings).unwrap_or_default(),
                open: opts,
                tls,
                ..backend_local::LocalConfig::new(place)
            };
            let own = daemon::open_own_store(&settings, identity, local, PATIENCE_OWN).await?;
            let coordinator = own.handle();
            return Ok(Opened { coordinator, own_store: Some(Arc::new(own)) });
        }
        let backend = daemon::backend_of(&url)?;
        daemon::run_own_part(&url, &settings.workdir).await?;
        let coordinator = coord_api::late(backend, url, opts, PATIENCE).await?;
        Ok(Opened { coordinator, own_store: None })
    }
    .boxed()
}

/// For a command: a service that cannot be reached is an error, nothing to wait for.
fn open_url(
    settings: Settings,
    url: String,
) -> BoxFuture<'static, coord_api::Result<Arc<dyn Coordinator>>> {
    async move {
        let connect_timeout = Duration::from_secs(settings.coordinator.connect_timeout_s.into());
        let opts = OpenOpts { connect_timeout, ..OpenOpts::default() };
        if url == "local:" {
            let place = settings.store_folder();
            let local =
                backend_local::LocalConfig { open: opts, ..backend_local::LocalConfig::new(place) };
            return backend_local::offline(&local).await;
        }
        // The settings' certificates and user, unless the URL has its own.
        let url = match url.starts_with("local:") || url.contains('?') {
            true => url,
            false => daemon::address(&CoordinatorSettings { url, ..settings.coordinator })?,
        };
        let backend = daemon::backend_of(&url)?;
        daemon::run_own_part(&url, &settings.workdir).await?;
        backend.open(&url, opts).await
    }
    .boxed()
}
