//! Whom stock's rules trust: who stands in the bundle, or was signed by an authority that does.
//!
//! The standard verifiers refuse the first: a certificate that is its own authority may not be shown
//! by an end.

use crate::certificate;
use crate::revoked::Revoked;
use crate::verifier::{PROVIDER, PeerCheck};
use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use rustls::{CertificateError, Error};
use webpki::{EndEntityCert, KeyUsage};

#[derive(Debug)]
pub struct Trust {
    bundle: Vec<CertificateDer<'static>>,
    /// One for each certificate of the bundle. An anchor has neither dates nor says whether it may sign.
    anchors: Vec<TrustAnchor<'static>>,
    revoked: Revoked,
    /// The most certificates between the one that is shown and its authority in the bundle.
    depth: usize,
}

impl Trust {
    /// # Errors
    /// A certificate of the bundle that is none.
    pub fn new(
        bundle: Vec<CertificateDer<'static>>,
        revoked: Revoked,
        depth: usize,
    ) -> Result<Trust, String> {
        let anchor = |certificate: &CertificateDer<'static>| {
            webpki::anchor_from_trusted_cert(certificate).map(|anchor| anchor.to_owned())
        };
        let anchors: Result<Vec<_>, _> = bundle.iter().map(anchor).collect();
        let anchors = anchors.map_err(|error| error.to_string())?;
        Ok(Trust { bundle, anchors, revoked, depth })
    }

    /// Those of the bundle that may sign now.
    fn authorities(
        &self,
        now: UnixTime,
    ) -> impl Iterator<Item = (&CertificateDer<'static>, &TrustAnchor<'static>)> {
        self.bundle.iter().zip(&self.anchors).filter(move |(der, _)| {
            certificate::read(der).is_ok_and(|one| {
                certificate::is_authority(&one)
                    && certificate::check_dates(&one, now).is_ok()
                    && self.revoked.check(der).is_ok()
            })
        })
    }
}

impl PeerCheck for Trust {
    fn check(
        &self,
        shown: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        between.iter().chain([shown]).try_for_each(|one| self.revoked.check(one))?;
        if self.bundle.iter().any(|trusted| trusted == shown) {
            return certificate::check_dates(&certificate::read(shown)?, now);
        }
        let algorithms = &PROVIDER.signature_verification_algorithms;
        let (signers, authorities): (Vec<_>, Vec<_>) =
            self.authorities(now).map(|(der, anchor)| (der.clone(), anchor.clone())).unzip();
        let read = certificate::read(shown);
        if let Some(unusual) = read.as_ref().ok().filter(|it| certificate::is_unusual_end(it)) {
            let chain = certificate::Chain { between, authorities: &signers, depth: self.depth };
            return chain.check(unusual, algorithms, now);
        }
        let certificate = EndEntityCert::try_from(shown).map_err(refused)?;
        let path = |usage| {
            let (algorithms, authorities) = (algorithms.all, &authorities);
            certificate.verify_for_usage(algorithms, authorities, between, now, usage, None, None)
        };
        // One certificate serves both ends, whichever of them it was made for.
        let path = path(KeyUsage::server_auth()).or_else(|_| path(KeyUsage::client_auth()));
        match path.map_err(refused)?.intermediate_certificates().count() {
            certificates if certificates <= self.depth => Ok(()),
            _ => Err(CertificateError::UnknownIssuer.into()),
        }
    }
}

fn refused(error: webpki::Error) -> Error {
    let known = match error {
        webpki::Error::CertExpired { .. } => CertificateError::Expired,
        webpki::Error::CertNotValidYet { .. } => CertificateError::NotValidYet,
        webpki::Error::UnknownIssuer => CertificateError::UnknownIssuer,
        webpki::Error::BadDer => CertificateError::BadEncoding,
        // Its text says more than a kind of ours would.
        other => return Error::General(format!("the peer's certificate: {other}")),
    };
    known.into()
}
