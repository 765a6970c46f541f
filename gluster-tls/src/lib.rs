//! TLS as GlusterFS's own programs speak it when management is encrypted: its files, its rules.
//!
//! Both ends show a certificate ([`verifier`]). Trusted is one that stands in `glusterfs.ca` itself, as upstream's
//! own set-up has it, or one that an authority in there has signed; names are not compared. TLS 1.2
//! and 1.3, no tickets, no resumption. Nothing here knows what is said over it.
//! Certificates of X.509 version 1 are taken like those of version 3.
//!
//! Facts: rpc/rpc-transport/socket/src/socket.c:49-60, 4180-4420; tests/ssl.rc (v10.3).

mod certificate;
mod revoked;
mod trust;
mod verifier;
mod web;

use parking_lot::Mutex;
use revoked::Revoked;
use rustls::DEFAULT_VERSIONS;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::sign::CertifiedKey;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};
use trust::Trust;

pub use revoked::{ListPeriod, list_periods};
pub use verifier::{PROVIDER, PeerCheck, client_config, server_config};
pub use web::{WebTls, is_key_of_another, valid_until};

/// Whether management is encrypted is whether this file is there, whatever the working directory.
pub const SWITCH: &str = "/var/lib/glusterd/secure-access";
/// Certificates between the one that is shown and its authority, as OpenSSL counts, unless the switch's file says otherwise.
const DEPTH: usize = 1;
/// What else OpenSSL takes for a certificate in PEM.
const OTHER_LABELS: [&str; 2] = [" TRUSTED CERTIFICATE-----", " X509 CERTIFICATE-----"];
/// Which authorities are shown depends on the time, so the files are read again in each such period of the clock.
const REREAD_S: u64 = 600;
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

impl TlsError {
    /// Whether it can end without a change of the files, as a shortage of descriptors does.
    fn may_pass(&self) -> bool {
        let TlsError::Unreadable { source, .. } = self else { return false };
        !matches!(source.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied)
    }
}

/// Both ends of encrypted connections; clones share what was read. New connections use the files as they are by then, so
/// that a renewed certificate needs no restart. While they cannot be used, those from before count.
#[derive(Clone, derive_more::Debug)]
#[debug("Tls")]
pub struct Tls {
    listening: Arc<CertificateFiles>,
    dialing: Arc<CertificateFiles>,
    depth: usize,
    current: Arc<Mutex<LoadedEnds>>,
}

/// What is in use.
struct LoadedEnds {
    ends: TlsEnds,
    /// The files as they were last looked at: none if one could not be read.
    stamps: FileStamps,
    /// When that was, in periods of [`REREAD_S`] since 1970.
    period: u64,
}

#[derive(Clone)]
struct TlsEnds {
    acceptor: TlsAcceptor,
    connector: TlsConnector,
}

/// Inode, length and time of the last change of each file that is there.
type FileStamps = Vec<Option<(u64, u64, i64, i64)>>;

/// What one end of a connection shows and believes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateFiles {
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// The certificates that are trusted.
    pub bundle: PathBuf,
    /// A folder with revocation lists.
    pub revoked: Option<PathBuf>,
}

impl CertificateFiles {
    /// `glusterfs.pem`, `glusterfs.key` and `glusterfs.ca`.
    pub fn in_folder(folder: &Path) -> CertificateFiles {
        let [certificate, key, bundle] =
            ["pem", "key", "ca"].map(|end| folder.join(format!("glusterfs.{end}")));
        CertificateFiles { certificate, key, bundle, revoked: None }
    }

    fn paths(&self) -> Vec<PathBuf> {
        let lists = self.revoked.iter().flat_map(|folder| revoked::lists_in(folder)).flatten();
        [&self.certificate, &self.key, &self.bundle].into_iter().cloned().chain(lists).collect()
    }

    fn load(
        &self,
        depth: usize,
        now: UnixTime,
    ) -> Result<(Arc<Trust>, Arc<CertifiedKey>), TlsError> {
        let CertificateFiles { certificate, key, bundle, revoked } = self;
        let (mut chain, trusted) = (certificates(certificate)?, certificates(bundle)?);
        // OpenSSL does so too, and sites rely on it unknowingly where other machines have the root alone.
        if let [own] = &chain[..] {
            let algorithms = &PROVIDER.signature_verification_algorithms;
            // Those that end before the files are read again give way to their successors.
            let later = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs() + REREAD_S));
            chain.extend(certificate::issuers_below_root(own, &trusted, algorithms, now, later));
        }
        let secret = PrivateKeyDer::from_pem_slice(&read(key)?)
            .map_err(|error| unusable(key, text(&error)))?;
        let revoked = revoked.as_deref().map(|folder| Revoked::load(folder, bundle));
        let revoked = revoked.transpose()?.unwrap_or_default();
        let trust = Trust::new(trusted, revoked, depth).map_err(|why| unusable(bundle, why))?;
        let own = own_certificate(chain, secret)
            .map_err(|error| unusable(certificate, error.to_string()))?;
        Ok((Arc::new(trust), Arc::new(own)))
    }
}

fn stamps(ends: [&CertificateFiles; 2]) -> FileStamps {
    let stamp = |path| {
        let about = std::fs::metadata(path).ok()?;
        Some((about.ino(), about.len(), about.ctime(), about.ctime_nsec()))
    };
    ends.into_iter().flat_map(CertificateFiles::paths).map(stamp).collect()
}

/// Whether management is to be encrypted.
///
/// # Errors
/// The disk does not tell. A user other than root may lack the right to look, for whom it is off.
pub fn is_switched_on() -> Result<bool, TlsError> {
    use io::ErrorKind::{NotADirectory, PermissionDenied};
    match Path::new(SWITCH).try_exists() {
        Err(error) if matches!(error.kind(), NotADirectory | PermissionDenied) => Ok(false),
        found => found.map_err(|source| TlsError::Unreadable { path: SWITCH.into(), source }),
    }
}

impl Tls {
    /// Reads the files of both ends, and the depth of chains from the switch's.
    ///
    /// # Errors
    /// A file that cannot be read, or holds nothing that can be used.
    pub fn of_stock(
        listening: CertificateFiles,
        dialing: CertificateFiles,
    ) -> Result<Tls, TlsError> {
        let depth = std::fs::read_to_string(SWITCH).ok().and_then(|text| depth_in(&text));
        Tls::load(listening, dialing, depth.unwrap_or(DEPTH))
    }

    fn load(
        listening: CertificateFiles,
        dialing: CertificateFiles,
        depth: usize,
    ) -> Result<Tls, TlsError> {
        let stamps = stamps([&listening, &dialing]);
        let now = UnixTime::now();
        let ends = TlsEnds::load(&listening, &dialing, depth, now)?;
        let current =
            Arc::new(Mutex::new(LoadedEnds { ends, stamps, period: now.as_secs() / REREAD_S }));
        Ok(Tls { listening: listening.into(), dialing: dialing.into(), depth, current })
    }

    /// # Errors
    /// This end would refuse the certificate that the node's own bricks and mounts show; the text says why.
    pub fn check_own_certificate(&self) -> Result<(), TlsError> {
        let (trust, _) = self.listening.load(self.depth, UnixTime::now())?;
        let path = &self.dialing.certificate;
        let chain = certificates(path)?;
        let (own, between) = chain.split_first().expect("an empty file is an error");
        let checked = trust.check(own, between, UnixTime::now());
        checked.map_err(|error| unusable(path, error.to_string()))
    }

    /// Whether a handshake may have failed with this error for the dates of a certificate. An authority that has ended makes others look
    /// like strangers, and this node too. So any refusal counts while this end would refuse its own certificate.
    pub fn may_fail_for_dates(&self, error: &io::Error) -> bool {
        use rustls::CertificateError::{Expired, NotValidYet};
        use rustls::Error::{AlertReceived, InvalidCertificate};
        match error.get_ref().and_then(|it| it.downcast_ref()) {
            Some(InvalidCertificate(Expired | NotValidYet)) => true,
            Some(InvalidCertificate(_) | AlertReceived(_)) => self.check_own_certificate().is_err(),
            _ => false,
        }
    }

    fn ends(&self, now: UnixTime) -> TlsEnds {
        let mut current = self.current.lock();
        let (stamps, period) = (stamps([&self.listening, &self.dialing]), now.as_secs() / REREAD_S);
        let has_changed = current.stamps != stamps;
        if has_changed || current.period != period {
            current.period = period;
            let was_unreadable = std::mem::replace(&mut current.stamps, stamps).is_empty();
            match TlsEnds::load(&self.listening, &self.dialing, self.depth, now) {
                Ok(ends) => {
                    if has_changed {
                        tracing::info!("certificates were read anew");
                    }
                    current.ends = ends;
                }
                Err(error) => {
                    if error.may_pass() {
                        current.stamps.clear();
                    }
                    if !(error.may_pass() && was_unreadable) {
                        tracing::warn!(%error, "cannot be used: the former certificates stay in use")
                    }
                }
            }
        }
        current.ends.clone()
    }

    /// The listening end.
    ///
    /// # Errors
    /// The stream has failed; `InvalidData` for a peer that is not trusted or speaks no TLS.
    pub async fn accept<S>(&self, stream: S) -> io::Result<server::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        self.ends(UnixTime::now()).acceptor.accept(stream).await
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
        self.ends(UnixTime::now()).connector.connect(name, stream).await
    }
}

impl TlsEnds {
    fn load(
        listening: &CertificateFiles,
        dialing: &CertificateFiles,
        depth: usize,
        now: UnixTime,
    ) -> Result<TlsEnds, TlsError> {
        let wrong = |files: &CertificateFiles, error: rustls::Error| {
            unusable(&files.certificate, error.to_string())
        };
        let (trust, own) = listening.load(depth, now)?;
        let server =
            server_config(DEFAULT_VERSIONS, trust, own).map_err(|error| wrong(listening, error))?;
        let (trust, own) = dialing.load(depth, now)?;
        let client =
            client_config(DEFAULT_VERSIONS, trust, own).map_err(|error| wrong(dialing, error))?;
        Ok(TlsEnds { acceptor: Arc::new(server).into(), connector: Arc::new(client).into() })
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

/// `option transport.socket.ssl-cert-depth N`. The first line counts, and stock takes 0 for its default (libglusterfs/src/graph.c:119, v10.3).
fn depth_in(text: &str) -> Option<usize> {
    let mut words = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    words
        .find_map(|words| match words.as_slice() {
            ["option", "transport.socket.ssl-cert-depth", depth, ..] => depth.parse().ok(),
            _ => None,
        })
        .filter(|depth| *depth > 0)
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let text_with_labels = String::from_utf8_lossy(&read(path)?).into_owned();
    let plain =
        OTHER_LABELS.iter().fold(text_with_labels, |all, it| all.replace(it, " CERTIFICATE-----"));
    let found = CertificateDer::pem_slice_iter(plain.as_bytes());
    let found: Result<Vec<_>, pem::Error> =
        found.filter_map(|it| it.map(certificate::without_trust_settings).transpose()).collect();
    match found {
        Ok(found) if found.is_empty() => {
            Err(unusable(path, "there is no certificate in it".into()))
        }
        Ok(found) => Ok(found),
        Err(error) => Err(unusable(path, text(&error))),
    }
}

/// Without the byte order marks of files that were saved on Windows, which OpenSSL passes over.
fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    let failed = |source| TlsError::Unreadable { path: path.to_owned(), source };
    let file = std::fs::File::open(path).map_err(failed)?;
    let mut bytes = Vec::new();
    io::Read::read_to_end(&mut io::Read::take(file, FILE_BYTES_MAX), &mut bytes).map_err(failed)?;
    Ok(String::from_utf8_lossy(&bytes).replace('\u{feff}', "").into_bytes())
}

fn text(error: &pem::Error) -> String {
    error.to_string()
}

fn unusable(path: &Path, why: String) -> TlsError {
    TlsError::Unusable { path: path.to_owned(), why }
}

#[cfg(test)]
mod tests;
