//! The HTTP listener, put together from the settings and the daemon's parts.

use super::parts::DaemonParts;
use crate::boot::HttpSettings;
use crate::http::{self, AccessRules, HttpContext, HttpEndpoint, LookGate};
use crate::serve::Commands;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// Begins to serve, if the settings want it.
pub async fn serve(
    settings: &HttpSettings,
    parts: &DaemonParts,
    commands: Arc<Commands>,
    stop: &CancellationToken,
) {
    let Some(address) = settings.listen else { return };
    let context = HttpContext {
        store: parts.store.clone(),
        supervisor: parts.supervisor.clone(),
        sampler: parts.sampler.clone(),
        health: parts.health.clone(),
        trouble: Arc::from(parts.trouble()),
        commands,
        looks: LookGate::new(LookGate::TURNS),
        awaited: Arc::default(),
    };
    let access = AccessRules {
        host: parts.local.host.clone(),
        token_file: settings.token_file.clone(),
        is_local: address.ip().is_loopback(),
    };
    let endpoint = HttpEndpoint { address, tls: settings.tls.clone() };
    http::serve(endpoint, http::router(context, access), stop.clone()).await;
}
