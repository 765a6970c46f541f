//! The Coordinator on etcd 3.4 and later: `etcd://h1:2379,h2:2379/prefix?ca=FILE&...`.
//!
//! What etcd gives natively: multi-key transactions, revisions, leases. What is added here: calls
//! that move on from a dead or silent server (`pool`), and one watch per space that finds its way
//! back after every loss (`follow`). Costs beyond the plain request: two compares in each
//! transaction and read (the cluster's identity), one more in those of a session; one small read each
//! detect/4 on each connection in use (`probe`).
//!
//! Parameters: `ca`, `cert`, `key` (PEM files), `credentials` (a file `USER:PASSWORD`).

mod attempt;
mod channel;
mod cluster_size;
mod core;
mod follow;
mod handle;
mod layout;
mod login;
mod members;
mod pool;
mod probe;
mod read;
mod resources;
mod session;
mod txn;

use async_trait::async_trait;
use coord_api::{Backend, Coordinator, ErrorKind, Limits, OpenOpts, Result, ServiceUrl, tls_or};
use std::sync::Arc;

/// The contract's; etcd's own are 128 compares, 128 operations and 1.5 MiB.
const LIMITS: Limits = Limits::CONTRACT;

/// The port of a server whose address names none.
const PORT: u16 = 2379;

/// Opens `etcd://` addresses.
#[derive(Clone, Copy, Debug, Default)]
pub struct Etcd;

#[async_trait]
impl Backend for Etcd {
    fn schemes(&self) -> &'static [&'static str] {
        &["etcd"]
    }

    async fn open(&self, url: &str, opts: OpenOpts) -> Result<Arc<dyn Coordinator>> {
        let url = ServiceUrl::parse(url, PORT)?;
        let layout = layout::EtcdLayout::new(&url.path);
        let access = channel::EtcdAccess {
            login: login::EtcdLogin::new(&url, opts.connect_timeout)?,
            connect_timeout: opts.connect_timeout,
            detect: opts.detect,
            probe_key: layout.id(),
        };
        match handle::EtcdHandle::open(access, layout, opts).await {
            Ok(handle) => Ok(Arc::new(handle)),
            Err(error) if matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Timeout) => {
                Err(tls_or(&url.hosts, url.tls()?.as_ref(), error).await)
            }
            Err(error) => Err(error),
        }
    }
}
