//! TLS as GlusterFS's own programs speak it when management is encrypted: its files, its rules.
//!
//! Both ends show a certificate ([`verifier`]). Trusted is one that stands in `glusterfs.ca` itself, as upstream's
//! own set-up has it, or one that an authority in there has signed; names are not compared. TLS 1.2
//! and 1.3, no tickets, no resumption. Nothing here knows what is said over it.
//! Certificates of X.509 version 1 are taken like those of version 3.
//!
//! Facts: rpc/rpc-transport/socket/src/socket.c:49-60, 4180-4420; tests/ssl.rc (v10.3).

mod certificate;
mod trust;
mod verifier;
mod web;

use parking_lot::Mutex;
use rustls::DEFAULT_VERSIONS;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::CertifiedKey;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};
use trust::Trust;

pub use verifier::{PROVIDER, PeerCheck, client_config, server_config};
pub use web::{WebTls, valid_until};

/// Whether management is encrypted is whether this file is there, whatever the working directory.
pub const SWITCH: &str = "/var/lib/glusterd/secure-access";
/// Certificates above the one that is shown, unless the switch's file says otherwise.
const DEPTH: usize = 1;
/// Longer is none of ours.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Why there can be no encryption.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("{}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{}: {why}", path.display())]
    Unusable { path: PathBuf, why: String },
}

/// Both ends of encrypted connections; clones share what was read. New connections use the files as they are by then, so
/// that a renewed certificate needs no restart. While they cannot be used, those from before count.
#[derive(Clone, derive_more::Debug)]
#[debug("Tls")]
pub struct Tls {
    folder: PathBuf,
    depth: usize,
    /// What is in use, and the files as they were last looked at.
    current: Arc<Mutex<(TlsEnds, FileStamps)>>,
}

#[derive(Clone)]
struct TlsEnds {
    acceptor: TlsAcceptor,
    connector: TlsConnector,
}

/// Inode, length and time of the last change of each file that is there.
type FileStamps = [Option<(u64, u64, i64, i64)>; 3];

/// The certificate, its key, and those that are trusted.
fn files_in(folder: &Path) -> [PathBuf; 3] {
    ["pem", "key", "ca"].map(|end| folder.join(format!("glusterfs.{end}")))
}

fn stamps(folder: &Path) -> FileStamps {
    files_in(folder).map(|path| {
        let about = std::fs::metadata(path).ok()?;
        Some((about.ino(), about.len(), about.ctime(), about.ctime_nsec()))
    })
}

/// Whether management is to be encrypted.
pub fn is_switched_on() -> bool {
    Path::new(SWITCH).exists()
}

impl Tls {
    /// Reads stock's files in the folder where its programs look for them, and the depth of chains from the switch's.
    ///
    /// # Errors
    /// A file that cannot be read, or holds nothing that can be used.
    pub fn of_stock(folder: &Path) -> Result<Tls, TlsError> {
        let depth = std::fs::read_to_string(SWITCH).ok().and_then(|text| depth_in(&text));
        Tls::load(folder, depth.unwrap_or(DEPTH))
    }

    /// Reads `glusterfs.pem`, `glusterfs.key` and `glusterfs.ca` in a folder.
    ///
    /// # Errors
    /// As [`Tls::of_stock`].
    pub fn load(folder: &Path, depth: usize) -> Result<Tls, TlsError> {
        let stamps = stamps(folder);
        let current = Arc::new(Mutex::new((TlsEnds::load(folder, depth)?, stamps)));
        Ok(Tls { folder: folder.to_owned(), depth, current })
    }

    fn ends(&self) -> TlsEnds {
        let (mut current, now) = (self.current.lock(), stamps(&self.folder));
        if current.1 != now {
            current.1 = now;
            match TlsEnds::load(&self.folder, self.depth) {
                Ok(ends) => {
                    tracing::info!(folder = %self.folder.display(), "certificates were read anew");
                    current.0 = ends;
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot be used: the former certificates stay in use")
                }
            }
        }
        current.0.clone()
    }

    /// The listening end.
    ///
    /// # Errors
    /// The stream has failed; `InvalidData` for a peer that is not trusted or speaks no TLS.
    pub async fn accept<S>(&self, stream: S) -> io::Result<server::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        self.ends().acceptor.accept(stream).await
    }

    /// The dialing end.
    ///
    /// # Errors
    /// As [`Tls::accept`].
    pub async fn connect<S>(&self, stream: S) -> io::Result<client::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        // Names are not compared and not sent.
        let name = ServerName::try_from("glusterd").expect("a legal name");
        self.ends().connector.connect(name, stream).await
    }
}

impl TlsEnds {
    fn load(folder: &Path, depth: usize) -> Result<TlsEnds, TlsError> {
        let [pem, key, ca] = files_in(folder);
        let chain = certificates(&pem)?;
        let trusted = certificates(&ca)?;
        let secret = PrivateKeyDer::from_pem_slice(&read(&key)?)
            .map_err(|error| unusable(&key, text(&error)))?;
        let trust = Arc::new(Trust::new(trusted, depth).map_err(|why| unusable(&ca, why))?);
        let wrong = |error: rustls::Error| unusable(&pem, error.to_string());
        let own = Arc::new(own_certificate(chain, secret).map_err(wrong)?);
        let server = server_config(DEFAULT_VERSIONS, trust.clone(), own.clone());
        let client = client_config(DEFAULT_VERSIONS, trust, own);
        Ok(TlsEnds {
            acceptor: Arc::new(server.map_err(wrong)?).into(),
            connector: Arc::new(client.map_err(wrong)?).into(),
        })
    }
}

/// The certificate that this end shows, and its key.
///
/// # Errors
/// The key cannot be used, or is another certificate's.
fn own_certificate(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<CertifiedKey, rustls::Error> {
    // `CertifiedKey::keys_match` reads certificates of version 3 only.
    let key = PROVIDER.key_provider.load_private_key(key)?;
    let shown = chain.first().ok_or(rustls::Error::NoCertificatesPresented)?;
    let certificate = certificate::read(shown)?;
    match key.public_key() {
        Some(public) if public.as_ref() != certificate.public_key().raw => {
            Err(rustls::InconsistentKeys::KeyMismatch.into())
        }
        _ => Ok(CertifiedKey::new(chain, key)),
    }
}

/// `option transport.socket.ssl-cert-depth N`.
fn depth_in(text: &str) -> Option<usize> {
    let words = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    words
        .filter_map(|words| match words.as_slice() {
            ["option", "transport.socket.ssl-cert-depth", depth] => depth.parse().ok(),
            _ => None,
        })
        .next_back()
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let bytes = read(path)?;
    let found: Result<Vec<_>, pem::Error> = CertificateDer::pem_slice_iter(&bytes).collect();
    match found {
        Ok(found) if found.is_empty() => {
            Err(unusable(path, "there is no certificate in it".into()))
        }
        Ok(found) => Ok(found),
        Err(error) => Err(unusable(path, text(&error))),
    }
}

fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    let failed = |source| TlsError::Unreadable { path: path.to_owned(), source };
    let file = std::fs::File::open(path).map_err(failed)?;
    let mut bytes = Vec::new();
    io::Read::read_to_end(&mut io::Read::take(file, FILE_BYTES_MAX), &mut bytes).map_err(failed)?;
    Ok(bytes)
}

fn text(error: &pem::Error) -> String {
    error.to_string()
}

fn unusable(path: &Path, why: String) -> TlsError {
    TlsError::Unusable { path: path.to_owned(), why }
}

#[cfg(test)]
mod tests;
