//! What `webpki` does not tell of a certificate: when it is valid; and everything of one of version 1.
//!
//! `openssl x509 -req -CA` without a file of extensions makes certificates of version 1 up to OpenSSL
//! 3.1. They have no extensions, so nothing but the signature, the names and the dates can be
//! checked. `x509-parser` reads them, `webpki` and the provider verify signatures.
//!
//! Source: RFC 5280 sections 4.1 and 6.1.

use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer, UnixTime};
use rustls::{CertificateError, Error, PeerMisbehaved};
use rustls::{DigitallySignedStruct, crypto::WebPkiSupportedAlgorithms};
use webpki::RawPublicKeyEntity;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;
use x509_parser::prelude::FromDer;
use x509_parser::x509::X509Version;

/// # Errors
/// `BadEncoding`: it is no certificate.
pub fn read<'a>(der: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, Error> {
    match X509Certificate::from_der(der) {
        Ok(([], certificate)) => Ok(certificate),
        _ => Err(CertificateError::BadEncoding.into()),
    }
}

/// The certificate, if it is of version 1.
pub fn version_1<'a>(der: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    read(der).ok().filter(|certificate| certificate.version() == X509Version::V1)
}

/// # Errors
/// `NotValidYet`, `Expired`.
pub fn check_dates(certificate: &X509Certificate<'_>, now: UnixTime) -> Result<(), Error> {
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    let validity = certificate.validity();
    if now < validity.not_before.timestamp() {
        return Err(CertificateError::NotValidYet.into());
    }
    if now > validity.not_after.timestamp() {
        return Err(CertificateError::Expired.into());
    }
    Ok(())
}

/// Checks that one of `authorities` has signed a certificate of version 1.
///
/// # Errors
/// `UnknownIssuer`: none has; those of its dates.
pub fn check_issuer(
    certificate: &X509Certificate<'_>,
    authorities: &[CertificateDer<'_>],
    algorithms: &WebPkiSupportedAlgorithms,
    now: UnixTime,
) -> Result<(), Error> {
    check_dates(certificate, now)?;
    let signed = certificate.tbs_certificate.as_ref();
    for authority in authorities.iter().filter_map(|der| read(der).ok()) {
        if authority.subject().as_raw() != certificate.issuer().as_raw() {
            continue;
        }
        let verified = algorithms.all.iter().any(|algorithm| {
            verify(&authority, *algorithm, signed, &certificate.signature_value.data).is_ok()
        });
        if verified {
            return Ok(());
        }
    }
    Err(CertificateError::UnknownIssuer.into())
}

/// Whether it may sign others. Of version 1, only a certificate that names itself as its issuer may.
pub fn is_authority(certificate: &X509Certificate<'_>) -> bool {
    match certificate.version() {
        X509Version::V1 => certificate.subject().as_raw() == certificate.issuer().as_raw(),
        _ => {
            let constraints = certificate.basic_constraints().ok().flatten();
            let signs = certificate.key_usage().ok().flatten().map(|it| it.value.key_cert_sign());
            let of_netscape = certificate.extensions().iter().any(|it| {
                matches!(it.parsed_extension(), ParsedExtension::NSCertType(kind) if kind.ssl_ca())
            });
            // As OpenSSL has it: any extension may say so, and neither of the standard ones may deny it.
            let says = [constraints.map(|it| it.value.ca), signs];
            (of_netscape || says.contains(&Some(true))) && !says.contains(&Some(false))
        }
    }
}

/// Checks what the owner of a certificate has signed in a handshake of TLS 1.2.
///
/// # Errors
/// As `rustls::crypto::verify_tls12_signature`.
pub fn check_handshake(
    certificate: &X509Certificate<'_>,
    message: &[u8],
    signed: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<(), Error> {
    let known = algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
    let (_, known) = known.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
    let is_good =
        known.iter().any(|one| verify(certificate, *one, message, signed.signature()).is_ok());
    is_good.then_some(()).ok_or_else(|| CertificateError::BadSignature.into())
}

fn verify(
    signer: &X509Certificate<'_>,
    algorithm: &dyn rustls::pki_types::SignatureVerificationAlgorithm,
    message: &[u8],
    signature: &[u8],
) -> Result<(), webpki::Error> {
    let key = public_key(signer);
    RawPublicKeyEntity::try_from(&key)?.verify_signature(algorithm, message, signature)
}

pub fn public_key<'a>(certificate: &'a X509Certificate<'_>) -> SubjectPublicKeyInfoDer<'a> {
    SubjectPublicKeyInfoDer::from(certificate.public_key().raw)
}
