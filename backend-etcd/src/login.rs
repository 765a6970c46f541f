//! How a connection proves who this client is: certificates and a password, out of the files that the
//! address names.
//!
//! The files are read for each connection, so one that was renewed counts without a restart.

use crate::attempt::AttemptError;
use coord_api::{Result, ServiceUrl, addresses_if_slow, check_identity, connect_to_any};
use etcd_client::{Certificate, ConnectOptions, Identity, TlsOptions};
use std::net::SocketAddr;
use std::time::Duration;

/// For finding out which of a name's addresses answers.
const CHOICE_TIMEOUT: Duration = Duration::from_secs(1);
/// Firewalls forget a connection that is idle, as the second one to a server mostly is.
const KEEPALIVE: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub(crate) struct EtcdLogin {
    pub url: ServiceUrl,
    connect_timeout: Duration,
    /// `http://h:p` or `https://h:p` each.
    pub endpoints: Vec<String>,
}

impl EtcdLogin {
    /// # Errors
    /// Files that cannot be used now, and those of a wrong address.
    pub fn new(url: &ServiceUrl, connect_timeout: Duration) -> Result<EtcdLogin> {
        let scheme = if url.tls()?.is_some() { "https" } else { "http" };
        let endpoints = url.hosts.iter().map(|host| format!("{scheme}://{host}")).collect();
        let login = EtcdLogin { url: url.clone(), connect_timeout, endpoints };
        login.read(None)?;
        Ok(login)
    }

    /// The endpoint of the server number `at`, with what the files say now.
    pub async fn target(
        &self,
        at: usize,
    ) -> std::result::Result<(String, ConnectOptions), AttemptError> {
        let (server, endpoint) = (&self.url.hosts[at], &self.endpoints[at]);
        let (endpoint, name) = match address_if_slow(server).await {
            Some(address) => {
                let scheme = endpoint.strip_suffix(server.as_str()).unwrap_or_default();
                (format!("{scheme}{address}"), server.rsplit_once(':').map(|(name, _)| name))
            }
            None => (endpoint.clone(), None),
        };
        let options = self.read(name).map_err(|error| {
            AttemptError::new(error.kind, error.detail.as_deref().unwrap_or_default()).harmless()
        })?;
        Ok((endpoint, options))
    }

    /// `name`: what the server's certificate has to name, if that is not the endpoint's host.
    fn read(&self, name: Option<&str>) -> Result<ConnectOptions> {
        let mut options = ConnectOptions::new()
            .with_connect_timeout(self.connect_timeout)
            .with_tcp_keepalive(KEEPALIVE);
        if let Some(files) = self.url.tls()? {
            check_identity(&files)?;
            let mut tls = TlsOptions::new().ca_certificate(Certificate::from_pem(&files.ca));
            if let Some((certificate, key)) = &files.identity {
                tls = tls.identity(Identity::from_pem(certificate, key));
            }
            if let Some(name) = name {
                tls = tls.domain_name(name);
            }
            options = options.with_tls(tls);
        }
        Ok(match self.url.credentials()? {
            Some(credentials) => options
                .with_user(credentials.user, credentials.password)
                .with_auto_token_refresh(true),
            None => options,
        })
    }
}

/// What the crate is given in the place of `HOST:PORT` while the name service is slow or fails.
async fn address_if_slow(server: &str) -> Option<SocketAddr> {
    let found = addresses_if_slow(server).await?;
    if found.len() > 1
        && let Ok(Ok(stream)) = tokio::time::timeout(CHOICE_TIMEOUT, connect_to_any(server)).await
    {
        return stream.peer_addr().ok();
    }
    found.first().copied()
}
