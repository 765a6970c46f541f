//! `glusterd --xlator-option '*.upgrade=on' -N`: writes the volfiles anew and ends.
//!
//! Package scripts of RPM systems run it before they start the new daemon. It needs no coordination service:
//! what the files say is enough, and nothing but volfiles is written.
//!
//! Facts: stock ends by a TERM to itself, with exit status 15; with 1 beside a running daemon (v10.3).

use super::machine::installed_mirror;
use crate::boot::{Lifecycle, Settings};
use crate::host::Host;
use crate::membership;
use crate::serve::Listener;

/// # Errors
/// Another daemon serves this working directory's socket: it keeps the files right itself.
pub async fn regenerate(
    settings: &Settings,
    lifecycle: &Lifecycle,
    host: &dyn Host,
) -> anyhow::Result<()> {
    let _nobody_else = Listener::unix(&settings.sockfile).await?;
    let identity = membership::load_or_create(host).await?;
    let mirror = installed_mirror(settings, host).await;
    let report = tokio::task::spawn_blocking(move || {
        let loaded = mirror.load(identity.node);
        let mut report = mirror.regenerate(&loaded.view);
        report.damage.extend(loaded.damage);
        report
    });
    let report = report.await?;
    for damage in &report.damage {
        tracing::warn!(path = %damage.path.display(), reason = damage.reason, "unusable file");
    }
    tracing::info!(volumes = report.volumes.len(), "volfiles are written anew, ending as asked");
    lifecycle.terminate()?;
    lifecycle.stop.cancelled().await;
    Ok(())
}
