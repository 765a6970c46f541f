//! TLS of the store's connections: always version 1.3, with the certificates of the pool.
//!
//! The dialing end trusts a listener whose key is a member's, or whose certificate leads to an authority of the
//! pool, but never a node that was removed. The listening end accepts every certificate whose key the caller proves
//! to hold; whether that key is a member's is decided afterwards (`admission.rs`). Certificates can be replaced at
//! any time; connections that exist go on.

use crate::consensus::directory::replace_file;
use crate::transport::keys::{Certificates, NodeKey, PublicKey, SERVER_NAME, is_of_former_secret};
use coord_api::{Error, ErrorKind, Result};
use gluster_tls::{PROVIDER, PeerCheck, client_config, server_config};
use parking_lot::RwLock;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{CertificateError, RootCertStore};
use std::collections::HashSet;
use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

/// The protocol's name in the first bytes of a connection (ALPN). It identifies the store's connections at a port
/// that others use as well.
pub const PROTOCOL: &[u8] = b"glusterd-store/2";

/// The time for which certificates are checked: they do not expire, and a machine's clock may begin in 1970.
const CHECKED_AT: Duration = Duration::from_secs(1_700_000_000);

/// The node's key with its certificates, and whom it trusts.
#[derive(derive_more::Debug)]
#[debug("Credentials({})", self.key())]
pub struct NodeCredentials {
    key: NodeKey,
    now: RwLock<TlsConfigs>,
    known: Arc<RwLock<KnownKeys>>,
}

/// In the directory: the [`KnownKeys`] of the last time, one a line. Without them, a removed node could pass for a
/// master to a node that has just started.
pub const KNOWN_KEYS: &str = "known-keys";

/// Keys of members and of removed nodes, as this node has last seen them in the store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownKeys {
    pub members: HashSet<PublicKey>,
    pub removed: HashSet<PublicKey>,
}

impl KnownKeys {
    /// Reads what was noted; nothing if that is not possible, since certificates are checked as well.
    pub fn load(dir: &Path) -> KnownKeys {
        let text = std::fs::read_to_string(dir.join(KNOWN_KEYS)).unwrap_or_default();
        let keys = |kind: &str| {
            let named = text.lines().filter_map(|line| line.strip_prefix(kind));
            named.filter_map(PublicKey::parse).collect()
        };
        KnownKeys { members: keys("member "), removed: keys("removed ") }
    }

    fn text(&self) -> String {
        let member = self.members.iter().map(|key| format!("member {key}\n"));
        let mut lines: Vec<String> = member.collect();
        lines.extend(self.removed.iter().map(|key| format!("removed {key}\n")));
        lines.sort_unstable();
        lines.concat()
    }
}

struct TlsConfigs {
    certificates: Certificates,
    connector: TlsConnector,
    acceptor: TlsAcceptor,
    verifier: Arc<WebPkiServerVerifier>,
    /// Of the present authority alone; `None` while that is one that strangers may have the key of.
    present: Option<Arc<WebPkiServerVerifier>>,
}

/// Which authority of the pool has signed a key at some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Certification {
    None,
    /// A former one, or one that is derived from the secret of a former build. Strangers may have its key.
    Former,
    Present,
}

/// What the handshake proves about a caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallerIdentity {
    /// The key that it holds.
    pub key: PublicKey,
    pub certification: Certification,
}

impl NodeCredentials {
    /// # Errors
    /// `Corrupt` for certificates that are none, or belong to another key.
    pub fn new(key: NodeKey, certificates: &Certificates) -> Result<Arc<NodeCredentials>> {
        let known = Arc::default();
        let now = RwLock::new(TlsConfigs::new(&key, certificates, &known)?);
        Ok(Arc::new(NodeCredentials { key, now, known }))
    }

    /// Replaces the certificates, from the next connection on.
    ///
    /// # Errors
    /// As [`NodeCredentials::new`]; nothing has changed.
    pub fn replace(&self, certificates: &Certificates) -> Result<()> {
        let next = TlsConfigs::new(&self.key, certificates, &self.known)?;
        *self.now.write() = next;
        Ok(())
    }

    /// Replaces what is known of members' keys.
    pub fn learn(&self, known: KnownKeys) {
        *self.known.write() = known;
    }

    /// The same, and notes it in the directory.
    ///
    /// # Errors
    /// The file system's; the keys count all the same.
    pub fn learn_for_good(&self, known: KnownKeys, dir: &Path) -> io::Result<()> {
        if *self.known.read() == known {
            return Ok(());
        }
        let text = known.text();
        self.learn(known);
        replace_file(dir, KNOWN_KEYS, text.as_bytes())
    }

    pub fn key(&self) -> PublicKey {
        self.key.public()
    }

    pub fn certificates(&self) -> Certificates {
        self.now.read().certificates.clone()
    }

    /// The dialing end.
    ///
    /// # Errors
    /// The stream has failed; `InvalidData` with a `rustls::Error` for a listener of another pool.
    pub async fn connect<S>(&self, stream: S) -> io::Result<client::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let connector = self.now.read().connector.clone();
        connector.connect(server_name(), stream).await
    }

    /// The listening end.
    ///
    /// # Errors
    /// The stream has failed; `InvalidData` for a caller that speaks no TLS or proves no key.
    pub async fn accept<S>(&self, stream: S) -> io::Result<(server::TlsStream<S>, CallerIdentity)>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let acceptor = self.now.read().acceptor.clone();
        let stream = acceptor.accept(stream).await?;
        let shown = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let caller = self.caller(shown).ok_or(io::ErrorKind::InvalidData)?;
        Ok((stream, caller))
    }

    fn caller(&self, shown: &[CertificateDer<'_>]) -> Option<CallerIdentity> {
        let (own, others) = shown.split_first()?;
        let (present, all) = {
            let now = self.now.read();
            (now.present.clone(), now.verifier.clone())
        };
        let now = UnixTime::since_unix_epoch(CHECKED_AT);
        let is_signed = |verifier: &WebPkiServerVerifier| {
            verifier.verify_server_cert(own, others, &server_name(), &[], now).is_ok()
        };
        let certification = match present {
            Some(present) if is_signed(&present) => Certification::Present,
            _ if is_signed(&all) => Certification::Former,
            _ => Certification::None,
        };
        Some(CallerIdentity { key: PublicKey::of_certificate(own)?, certification })
    }
}

fn server_name() -> ServerName<'static> {
    ServerName::try_from(SERVER_NAME).expect("a legal name")
}

impl TlsConfigs {
    fn new(
        key: &NodeKey,
        certificates: &Certificates,
        known: &Arc<RwLock<KnownKeys>>,
    ) -> Result<TlsConfigs> {
        let corrupt = |error: &dyn fmt::Display| {
            Error::none(ErrorKind::Corrupt).because(format!("certificates of the pool: {error}"))
        };
        let verifier = verifier(&certificates.authorities).map_err(|error| corrupt(&error))?;
        let present = certificates.authorities.first().filter(|first| !is_of_former_secret(first));
        let present = present.map(|first| self::verifier(std::slice::from_ref(first)));
        let present = present.transpose().map_err(|error| corrupt(&error))?;
        let chain: Vec<_> = certificates.chain.iter().cloned().map(CertificateDer::from).collect();
        if chain.first().and_then(PublicKey::of_certificate) != Some(key.public()) {
            return Err(corrupt(
                &"they belong to another node's key. If this node's key is lost, stop glusterd, move the folder away, \
                 start it, and run 'gluster peer probe' for this node on another one",
            ));
        }
        let own = CertifiedKey::from_der(chain, key.private_der(), &PROVIDER);
        let own = Arc::new(own.map_err(|error| corrupt(&error))?);
        let members = MemberCheck { known: known.clone(), verifier: verifier.clone() };
        let dialing = client_config(&[&TLS13], Arc::new(members), own.clone());
        let listening = server_config(&[&TLS13], Arc::new(AnyCertificate), own);
        let mut dialing = dialing.map_err(|error| corrupt(&error))?;
        let mut listening = listening.map_err(|error| corrupt(&error))?;
        dialing.alpn_protocols = vec![PROTOCOL.to_vec()];
        listening.alpn_protocols = vec![PROTOCOL.to_vec()];
        Ok(TlsConfigs {
            certificates: certificates.clone(),
            connector: Arc::new(dialing).into(),
            acceptor: Arc::new(listening).into(),
            verifier,
            present,
        })
    }
}

/// Trusts whoever these authorities have signed.
fn verifier(
    authorities: &[Vec<u8>],
) -> std::result::Result<Arc<WebPkiServerVerifier>, Box<dyn std::error::Error>> {
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority.clone().into())?;
    }
    Ok(WebPkiServerVerifier::builder_with_provider(roots.into(), PROVIDER.clone()).build()?)
}

/// Trusts members by their keys, and others by their certificates.
#[derive(Debug)]
struct MemberCheck {
    known: Arc<RwLock<KnownKeys>>,
    verifier: Arc<WebPkiServerVerifier>,
}

impl PeerCheck for MemberCheck {
    fn check(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> std::result::Result<(), rustls::Error> {
        let key = PublicKey::of_certificate(certificate).ok_or(CertificateError::BadEncoding)?;
        {
            let known = self.known.read();
            if known.removed.contains(&key) {
                return Err(CertificateError::Revoked.into());
            }
            if known.members.contains(&key) {
                return Ok(());
            }
        }
        let (name, now) = (server_name(), UnixTime::since_unix_epoch(CHECKED_AT));
        self.verifier.verify_server_cert(certificate, intermediates, &name, &[], now).map(drop)
    }
}

/// Trusts every certificate: the caller has proven that it holds the key, and whose key that is says the
/// store.
#[derive(Debug)]
struct AnyCertificate;

impl PeerCheck for AnyCertificate {
    fn check(
        &self,
        _certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> std::result::Result<(), rustls::Error> {
        Ok(())
    }
}

#[cfg(test)]
#[path = "credentials_tests.rs"]
mod tests;
