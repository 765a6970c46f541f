//! The listening end for programs that show no certificate: browsers, Prometheus, scripts.
//!
//! Here the server proves itself, with any certificate in PEM; who the other end is, is asked otherwise.

use crate::verifier::PROVIDER;
use crate::{TlsError, certificate, certificates, own_certificate, read, text, unusable};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{DEFAULT_VERSIONS, ServerConfig};
use std::io;
use std::path::Path;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{TlsAcceptor, server};

/// When the first certificate of a file in PEM ends, in seconds since 1970. `None`: there is none in it.
pub fn valid_until(pem: &[u8]) -> Option<i64> {
    let first = CertificateDer::pem_slice_iter(pem).next()?.ok()?;
    let certificate = certificate::read(&first).ok()?;
    Some(certificate.validity().not_after.timestamp())
}

/// Whether the key does not belong to the first certificate; both are files in PEM. `false` also for forms that are not known here, which
/// other programs may know.
pub fn is_key_of_another(certificate: &[u8], key: &[u8]) -> bool {
    let shown = CertificateDer::from_pem_slice(certificate).ok();
    let both = shown.zip(PrivateKeyDer::from_pem_slice(key).ok());
    both.is_some_and(|(shown, key)| {
        matches!(own_certificate(vec![shown], key), Err(rustls::Error::InconsistentKeys(_)))
    })
}

/// A certificate and its key, ready for HTTP/1.1; clones share them.
#[derive(Clone, derive_more::Debug)]
#[debug("WebTls")]
pub struct WebTls(TlsAcceptor);

impl WebTls {
    /// `certificate`: with those above it, if others have signed it.
    ///
    /// # Errors
    /// A file that cannot be read, or holds nothing that can be used.
    pub fn load(certificate: &Path, key: &Path) -> Result<WebTls, TlsError> {
        let chain = certificates(certificate)?;
        let secret = PrivateKeyDer::from_pem_slice(&read(key)?)
            .map_err(|error| unusable(key, text(&error)))?;
        let wrong = |error: rustls::Error| unusable(certificate, error.to_string());
        let own = own_certificate(chain, secret).map_err(wrong)?;
        let versions = ServerConfig::builder_with_provider(PROVIDER.clone())
            .with_protocol_versions(DEFAULT_VERSIONS)
            .map_err(wrong)?;
        let mut config = versions
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(rustls::sign::SingleCertAndKey::from(own)));
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(WebTls(Arc::new(config).into()))
    }

    /// # Errors
    /// The stream has failed, or the other end speaks no TLS.
    pub async fn accept<S>(&self, stream: S) -> io::Result<server::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        self.0.accept(stream).await
    }
}
