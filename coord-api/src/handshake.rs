//! Why TLS does not come about. The client crates keep the reason to themselves: one tries server
//! after server, another writes to a server that has said no and sees a closed connection only. So
//! after a failure we shake hands ourselves, once, and listen to what is said.

use crate::{Error, ErrorKind, TlsFiles, connect_to_any};
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore};

/// Longest wait for one server, for each step of the handshake.
const SERVER_TIMEOUT: Duration = Duration::from_secs(1);

/// Why none of these `HOST:PORT` could be used: `TlsFailed` if the first server that answers at all
/// has something against us or we against it, else `other`. Takes four seconds for each server at most.
pub async fn tls_or(hosts: &[String], files: Option<&TlsFiles>, other: Error) -> Error {
    let Some(files) = files else { return other };
    match obstacle(hosts, files).await {
        Some(why) => Error::none(ErrorKind::TlsFailed).because(why),
        None => other,
    }
}

/// Looks at this node's certificate and key as the client crates do before they connect.
///
/// # Errors
/// `TlsFailed` with the reason if they cannot be used.
pub fn check_identity(files: &TlsFiles) -> crate::Result<()> {
    let Some(Err(error)) = config(files) else { return Ok(()) };
    let why = format!("this node's certificate and key: {}", with_advice(&error));
    Err(Error::none(ErrorKind::TlsFailed).because(why))
}

async fn obstacle(hosts: &[String], files: &TlsFiles) -> Option<String> {
    let connector = TlsConnector::from(Arc::new(config(files)?.ok()?));
    for host in hosts {
        if let Ok(Some(Err(error))) = timeout(SERVER_TIMEOUT * 3, shake(host, &connector)).await {
            return Some(format!("{host}: {}", with_advice(&error)));
        }
    }
    None
}

/// OpenSSL takes such certificates, so that `etcdctl` or `openssl s_client` may show no fault. rustls tells them by text alone.
fn with_advice(error: &dyn Display) -> String {
    let text = error.to_string();
    let kinds = ["UnsupportedCertVersion", "CaUsedAsEndEntity", "not valid for name"];
    match kinds.iter().any(|kind| text.contains(kind)) {
        true => format!(
            "{text}; a certificate has to be of version 3 and no authority's, and a server's has to name it in subjectAltName: \
             sign it with 'openssl x509 -req -extfile FILE'"
        ),
        false => text,
    }
}

/// `None` if the server is not there.
async fn shake(host: &str, connector: &TlsConnector) -> Option<std::io::Result<()>> {
    let stream = timeout(SERVER_TIMEOUT, connect_to_any(host)).await.ok()?.ok()?;
    let mut secure = match connector.connect(server_name(host)?, stream).await {
        Ok(secure) => secure,
        Err(error) => return Some(Err(error)),
    };
    // In TLS 1.3 the server judges our certificate after we are done; it says nothing else unasked.
    match timeout(SERVER_TIMEOUT, secure.read_u8()).await {
        Ok(Err(error)) => Some(Err(error)),
        Ok(Ok(_)) | Err(_) => Some(Ok(())),
    }
}

/// A connection to `HOST:PORT` for a question that the client crate cannot ask; `None` if there is none. The caller
/// bounds the time.
pub async fn connect_with_tls(
    host: &str,
    files: &TlsFiles,
) -> Option<impl AsyncRead + AsyncWrite + Unpin + use<>> {
    let connector = TlsConnector::from(Arc::new(config(files)?.ok()?));
    connector.connect(server_name(host)?, connect_to_any(host).await.ok()?).await.ok()
}

fn server_name(host: &str) -> Option<ServerName<'static>> {
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    ServerName::try_from(name.trim_start_matches('[').trim_end_matches(']').to_owned()).ok()
}

/// `None`: the files are not PEM, which the client crates say themselves.
fn config(files: &TlsFiles) -> Option<Result<ClientConfig, rustls::Error>> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates(&files.ca)?);
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().ok()?.with_root_certificates(roots);
    match &files.identity {
        None => Some(Ok(builder.with_no_client_auth())),
        Some((certificate, key)) => {
            let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).ok()?;
            Some(builder.with_client_auth_cert(certificates(certificate)?, key))
        }
    }
}

fn certificates(pem: &str) -> Option<Vec<CertificateDer<'static>>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().ok()
}
